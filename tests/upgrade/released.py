# SPDX-License-Identifier: Apache-2.0
"""The released revisions, built from git history once and kept in the tests' cache."""

import fcntl
import shutil
import subprocess

import openapi_check
import servers

REVISIONS = (
    "8f42924",  # 0.1.0
    "7a0c8d8",  # 0.1.0 too
    "7470137",  # 0.2.0
    "78173cc",  # 0.3.0
    "b05027a",  # 0.4.0
    "c4d4f8c",  # 0.5.0
    "6897112c",  # 0.6.0
    "13e12d9e",  # 0.7.0
    "e5b44660",  # 0.8.0
    "9bb90780",  # 0.9.0
)
PREVIOUS = REVISIONS[-1]  # the only one that may run beside today's build


def _once(folder, make):
    servers.CACHE.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / ".complete").exists():
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            make()
            (folder / ".complete").touch()
    return folder


def _build(source, build, *options, target="all"):
    """Builds without optimization, which is several times faster."""
    configure = ["cmake", "-S.", f"-B{build}", "-GNinja", "-DCHXA_TESTS=OFF", "-DCMAKE_BUILD_TYPE=None", *options]
    for command in (configure, ["ninja", f"-C{build}", target]):
        done = subprocess.run(command, cwd=source, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{source} does not build:\n{done.stdout[-3000:]}{done.stderr[-3000:]}"


def checkout(revision):
    """The revision's source folder, with chxad, chxa and libchxa built in its build/."""
    folder = servers.CACHE / f"released-{revision}"

    def make():
        archive = subprocess.run(["git", "-C", servers.ROOT, "archive", revision], capture_output=True, check=False)
        assert archive.returncode == 0, f"this tier needs the git history with {revision}: {archive.stderr.decode()}"
        subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
        _build(folder, "build")

    return _once(folder, make)


def chxad(revision, faults=False):
    openapi_check.RETIRED.update(("gather", "gathered", "strict"))
    source = checkout(revision)
    if not faults:
        return source / "build" / "chxad"
    build = source / "build-fault"
    return _once(build, lambda: _build(source, build, "-DCHXA_FAULTS=ON", target="chxad")) / "chxad"


def kind(revision):
    """A servers.Chxad that runs this revision, for start_node(kind=…)."""
    program = chxad(revision)

    class Released(servers.Chxad):
        def command(self):
            return [program, *super().command()[1:]]

    return Released
