# SPDX-License-Identifier: Apache-2.0
"""What the lints that run a standard checker share: which files it gets, and how it is run."""
import hashlib
import os
import pathlib
import posixpath
import subprocess
from concurrent.futures import ThreadPoolExecutor

HERE = pathlib.Path(__file__).resolve().parent
CACHE = pathlib.Path(
    os.environ.get("CHXA_CACHE")
    or pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "chxa-tests"
)


def new_files(lint, *endings):
    """The files that are not exempt. A file with the name of an exempt one that is gone has moved, and is exempt."""
    exempt = {line for line in lint.read("tests/lint/exempt").splitlines() if not line.startswith("#")}
    moved = {posixpath.basename(path) for path in exempt if not lint.exists(path)}
    return [path for path in lint.files(*endings) if path not in exempt and posixpath.basename(path) not in moved]


def new_python_files(lint):
    def is_python(path):
        with open(os.path.join(lint.root, path), "rb") as file:
            first = file.readline(100)
        return path.endswith(".py") or (first.startswith(b"#!") and b"python" in first)

    return [path for path in new_files(lint, "") if is_python(path)]


def python_tool(name):
    """Where tests/lib/install has put ruff or mypy."""
    versions = hashlib.sha256((HERE / "requirements.txt").read_bytes()).hexdigest()[:12]
    return CACHE / f"lint-{versions}" / "bin" / name


def check(lint, files, commands):
    """Runs the commands, one for each processor at a time, and ends the lint. One that fails has its say."""

    def run(command):
        try:
            done = subprocess.run(command, cwd=lint.root, capture_output=True, text=True)
        except FileNotFoundError:
            return f"{command[0]} is missing: run tests/lib/install tests"
        if done.returncode == 0:
            return None
        return (done.stdout + done.stderr).strip() or f"{command[0]} ended with {done.returncode}"

    if files:
        with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            lint.problems += dict.fromkeys(filter(None, pool.map(run, commands)))
    lint.finish(f"files: {len(files)}")
