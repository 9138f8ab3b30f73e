# SPDX-License-Identifier: Apache-2.0
"""The released revisions, built from git history once and kept in the tests' cache."""

import fcntl
import shutil
import subprocess

import servers

REVISIONS = ("8f42924", "7a0c8d8")


def checkout(revision):
    """The revision's source folder, with chxad, chxa and libchxa built in its build/."""
    folder = servers.CACHE / f"released-{revision}"
    servers.CACHE.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / ".complete").exists():
            _build(revision, folder)
    return folder


def _build(revision, folder):
    archive = subprocess.run(["git", "-C", servers.ROOT, "archive", revision], capture_output=True, check=False)
    assert archive.returncode == 0, f"this tier needs the git history with {revision}: {archive.stderr.decode()}"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    for command in (["cmake", "-S.", "-Bbuild", "-GNinja", "-DCHXA_TESTS=OFF"], ["ninja", "-Cbuild"]):
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{revision} does not build:\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    (folder / ".complete").touch()


def chxad(revision):
    return checkout(revision) / "build" / "chxad"


def kind(revision):
    """A servers.Chxad that runs this revision, for start_node(kind=…)."""
    program = chxad(revision)

    class Released(servers.Chxad):
        def command(self):
            return [program, *super().command()[1:]]

    return Released
