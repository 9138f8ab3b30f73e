# SPDX-License-Identifier: Apache-2.0
"""Notes on which code each tier of tests/tiers.txt has passed, for tests/run.

A tier's code is the content of the files that it reads, committed or not. The notes are in $CHXA_BUILD/passes.
"""

from __future__ import annotations

import argparse
import dataclasses
import fnmatch
import functools
import hashlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("CHXA_BUILD", ROOT / "build-tests"))
LEVELS = {"short": ["short"], "full": ["short", "full"], "release": ["short", "full", "release"], "long": ["long"]}

# A file has the first kind that matches, so a new one counts as the server's. Every tier reads the runner.
KINDS = [
    ("runner", "tests/run tests/tiers.txt tests/lib/*.sh tests/lib/install"),
    ("project", ".ci/* .github/* .clang-* .mypy.ini .ruff.toml CHANGELOG.md server/README.md tests/README.md"),
    ("project", "tests/lint/*"),
    ("server", "deploy/docs/security.md"),  # the tests' servers take their grants from it
    ("manual", "*.md deploy/docs/*"),
    ("java", "client/java/* tests/java/*"),
    ("model", "tests/model/*"),
    ("server", "*"),
]


@dataclasses.dataclass(frozen=True)
class Tier:
    name: str
    level: str
    reads: list[str]


@dataclasses.dataclass
class Run:
    """A run of a tier."""

    code: str  # a hash; empty if the code changed before the run ended
    commit: str  # at its start; empty outside a checkout
    started: float
    seconds: int = 0
    skipped: int = 0


def read_tiers(root: pathlib.Path = ROOT) -> dict[str, Tier]:
    """Those that have a level."""
    lines = (root / "tests" / "tiers.txt").read_text(encoding="utf-8").splitlines()
    rows = [line.split() for line in lines if line[:1].isalpha()]
    return {row[0]: Tier(row[0], row[1], row[5].split(",")) for row in rows if row[1] != "-"}


def git(*words: str) -> str:
    """Empty if git fails."""
    return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()


def source_files() -> list[bytes]:
    """All that .gitignore lets through. An empty repository lists them, because a source archive has none."""
    with tempfile.TemporaryDirectory() as empty:
        subprocess.run(["git", "init", "--quiet", "--bare", empty], check=True)
        command = ["git", f"--git-dir={empty}", "--work-tree=.", "ls-files", "-z", "--others", "--exclude-standard"]
        return sorted(subprocess.check_output(command, cwd=ROOT).split(b"\0")[:-1])


def kind_of(path: str) -> str:
    return next(kind for kind, patterns in KINDS if any(fnmatch.fnmatchcase(path, one) for one in patterns.split()))


@functools.cache
def hashes() -> dict[str, str]:
    """For each kind of file."""
    sums = {kind: hashlib.sha256() for kind, _ in KINDS}
    for name in source_files():
        path = ROOT / os.fsdecode(name)
        if path.is_file() and BUILD not in path.parents:
            mode = b"x" if path.stat().st_mode & 0o100 else b"-"
            sums[kind_of(os.fsdecode(name))].update(name + b"\0" + mode + hashlib.sha256(path.read_bytes()).digest())
    return {kind: total.hexdigest() for kind, total in sums.items()}


def code_of(tier: Tier) -> str:
    kinds = list(hashes()) if tier.reads == ["all"] else ["runner", *tier.reads]
    return hashlib.sha256("".join(hashes()[kind] for kind in kinds).encode()).hexdigest()


def note_of(tier: Tier, event: str) -> pathlib.Path:
    """event: began, passed or failed."""
    return BUILD / "passes" / f"{tier.name}.{event}"


def load(tier: Tier, event: str) -> Run | None:
    try:
        return Run(**json.loads(note_of(tier, event).read_text()))
    except (OSError, ValueError, TypeError):  # a note that was cut short proves nothing
        return None


def save(tier: Tier, event: str, run: Run) -> None:
    note_of(tier, event).parent.mkdir(parents=True, exist_ok=True)
    note_of(tier, event).write_text(json.dumps(dataclasses.asdict(run)))


def is_on_this_code(tier: Tier, event: str) -> bool:
    run = load(tier, event)
    return run is not None and run.code == code_of(tier)


def has_passed(tier: Tier) -> bool:
    return is_on_this_code(tier, "passed") and not is_on_this_code(tier, "failed")


def continues(tier: Tier) -> bool:
    """Whether it will leave out the tests that an earlier run has passed: see e2e/fixtures/resume.py."""
    return (BUILD / "logs" / f"{tier.name}.passed").exists()


def begin(tier: Tier) -> None:
    run = Run(code_of(tier), git("rev-parse", "HEAD"), time.time())
    if continues(tier):
        run = load(tier, "began") or Run("", "", run.started)
        if run.code != code_of(tier):
            run.code = ""
    save(tier, "began", run)


def end(tier: Tier, seconds: int, failed: int, skipped: int) -> None:
    run = load(tier, "began")
    if run is None:
        return
    run.seconds, run.skipped = seconds, skipped
    if failed:
        save(tier, "failed", dataclasses.replace(run, code=run.code or code_of(tier)))
        return
    if run.code != code_of(tier):
        run.code = ""
    save(tier, "passed", run)
    note_of(tier, "failed").unlink(missing_ok=True)


def due(tiers: dict[str, Tier], names: list[str]) -> list[str]:
    """Those that must run. The long ones come last, and of them the one with the oldest pass is first."""

    def place(name: str) -> tuple[bool, float]:
        if name not in tiers or tiers[name].level != "long":
            return False, 0
        run = load(tiers[name], "passed")
        return True, run.started if run else 0

    left = [name for name in dict.fromkeys(names) if name not in tiers or not has_passed(tiers[name])]
    return sorted(left, key=place)


def when(run: Run) -> str:
    """Of a pass on other code."""
    count = git("rev-list", "--count", f"{run.commit}..HEAD") if run.commit else ""
    return "on other code" if count in ("", "0") else f"{count} commit{'s' * (count != '1')} ago"


def describe(tier: Tier) -> str:
    run = load(tier, "passed")
    if is_on_this_code(tier, "failed"):
        return "FAILED on this code"
    if run is None:
        return "never passed"
    skipped = f"; {run.skipped} skipped" if run.skipped else ""
    commit = f", at {run.commit[:8]}" if run.commit else ""
    return f"passed {'on this code' if has_passed(tier) else when(run)}{commit} ({run.seconds} s{skipped})"


def status(tiers: dict[str, Tier], level: str | None) -> int:
    """With a level, the exit status says whether all of it has passed on this code."""
    shown = [tier for tier in tiers.values() if level is None or tier.level in LEVELS[level]]
    for tier in shown:
        print(f"{tier.level:8} {tier.name:19} {describe(tier)}")
    print()
    for name in [level] if level else LEVELS:
        passed = [has_passed(tier) for tier in shown if tier.level in LEVELS[name]]
        print(f"{name}: {sum(passed)} of {len(passed)} tiers have passed on this code")
    return int(level is not None and not all(map(has_passed, shown)))


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/run")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("status").add_argument("level", nargs="?", choices=LEVELS)
    for command in ("due", "begin"):
        commands.add_parser(command).add_argument("names", nargs="*")
    ending = commands.add_parser("end")
    ending.add_argument("name")
    ending.add_argument("numbers", nargs=3, type=int, help="the seconds, and the failed and skipped tests")
    wanted, tiers = parser.parse_args(), read_tiers()
    if wanted.command == "status":
        return status(tiers, wanted.level)
    if wanted.command == "due":
        print(*due(tiers, wanted.names), sep="\n")
    elif wanted.command == "begin":
        for name in tiers.keys() & wanted.names:
            begin(tiers[name])
    else:
        end(tiers[wanted.name], *wanted.numbers)
    return 0


if __name__ == "__main__":
    sys.exit(main())
