# SPDX-License-Identifier: Apache-2.0
"""Installs real ClickHouse clients, each by its own package manager, into ${CHXA_CACHE:-${XDG_CACHE_HOME:-~/.cache}/chxa-tests}/clients."""
import fcntl
import filecmp
import shutil
import subprocess

from servers import CACHE, ROOT

CLIENTS = ROOT / "tests" / "clients"


def install(name, *commands):
    """A folder with a copy of tests/clients/<name> in which the commands have run, once for each version of it."""
    source, folder = CLIENTS / name, CACHE / "clients" / name
    done = folder / ".complete"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(folder.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several test processes may want it at once
        if done.exists() and same_files(source, folder):
            return folder
        shutil.rmtree(folder, ignore_errors=True)
        shutil.copytree(source, folder)
        for command in commands:
            run = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=600)
            assert run.returncode == 0, f"{command}: {(run.stdout + run.stderr)[-1500:]}"
        done.touch()
    return folder


def same_files(source, folder):
    names = [path.relative_to(source) for path in source.rglob("*") if path.is_file()]
    return all((folder / name).is_file() and filecmp.cmp(source / name, folder / name, shallow=False) for name in names)


def node_client():
    """With @clickhouse/client in node_modules."""
    return install("node", ["npm", "install", "--no-audit", "--no-fund", "--silent"])


def java_client():
    """With clickhouse-java in target/dependency."""
    return install("java", ["mvn", "-q", "-B", "compile", "dependency:copy-dependencies"])


def python_client():
    """With clickhouse-connect, for venv/bin/python."""
    return install(
        "python",
        ["python3", "-m", "venv", "venv"],
        ["venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", "--requirement", "requirements.txt"],
    )
