# SPDX-License-Identifier: Apache-2.0
"""A folder that the quickstart of an earlier release made keeps its ClickHouse, its rows and its transactions."""
import json
import os
import re
import shutil
import subprocess
import urllib.request

import pytest

import released
import servers


def with_programs(source, build, root):
    """A copy of the quickstart in `source` that builds nothing, and runs the programs in `build`."""
    for folder in ("deploy", "tests/lib"):
        shutil.copytree(source / folder, root / folder)
    for folder in ("build-quickstart", "bin"):
        (root / folder).mkdir()
    for program in ("chxad", "chxa"):
        (root / "build-quickstart" / program).symlink_to((build / program).resolve())
    for tool in ("cmake", "ninja"):
        (root / "bin" / tool).write_text(f"#!/bin/sh\necho {tool} version 99.0\n")
        (root / "bin" / tool).chmod(0o755)
    return root


@pytest.fixture
def quickstart(tmp_path):
    """quickstart(revision, *words) runs that release's, or today's for None, in one folder. Returns chxad's address."""
    def run(revision, *words):
        root = tmp_path / (revision or "today")
        if not root.exists():
            source = released.checkout(revision) if revision else servers.ROOT
            with_programs(source, source / "build" if revision else servers.BUILD, root)
        environment = {name: value for name, value in os.environ.items() if not name.startswith("CLICKHOUSE_")}
        environment |= {"XDG_STATE_HOME": str(tmp_path), "PATH": f"{root}/bin:{os.environ['PATH']}"}
        command = [root / "deploy" / "quickstart", *words]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        found = re.search(r"^ +(?:shard 1 .*)?chxad +(?:n1 )?(http://\S+)", done.stdout, re.M)
        return found and found[1]

    yield run
    run(None, "stop")


def send(url, body="", method="POST"):
    with urllib.request.urlopen(urllib.request.Request(url, body.encode(), method=method), timeout=120) as answer:
        return answer.read().decode().strip()


@pytest.mark.parametrize(("revision", "words", "left_running"), [
    ("8f42924", "", True),
    ("7a0c8d8", "", False),
    ("7470137", "", False),
    ("7470137", "--modern", True),
    ("7470137", "cluster", False),
    ("7470137", "cluster --modern", True),
    ("78173cc", "", True),
    ("78173cc", "cluster", False),
    ("b05027a", "", True),
    ("b05027a", "cluster", False),
    ("c4d4f8c", "", True),
    ("c4d4f8c", "cluster", False),
    ("6897112c", "", True),
    ("6897112c", "cluster", False),
    ("13e12d9e", "", True),
    ("13e12d9e", "cluster", False),
    ("e5b44660", "", True),
    ("e5b44660", "cluster", False),
    ("9bb90780", "", True),
    ("9bb90780", "cluster", False),
])
def test_folder_keeps_its_engine_and_its_data(quickstart, revision, words, left_running):
    url = quickstart(revision, *words.split())
    version = send(url, "SELECT version()")
    send(url, "CREATE TABLE mine (n UInt8) ENGINE = MergeTree PARTITION BY tuple() ORDER BY n")
    for n, end in ((1, "commit"), (2, "prepare")):
        send(f"{url}/v1/transactions/t{n}", method="PUT")
        send(f"{url}/v1/transactions/t{n}/writes?query=INSERT+INTO+mine+FORMAT+CSV", f"{n}\n")
        send(f"{url}/v1/transactions/t{n}/{end}")
    if not left_running:
        quickstart(revision, "stop")

    command = words.replace("--modern", "").split()
    url = quickstart(None, *command)
    assert send(url, "SELECT version()") == version
    assert send(url, "SELECT n FROM mine") == "1"
    assert json.loads(send(f"{url}/v1/transactions/t2/commit?wait_ms=60000"))["state"] == "Committed"
    assert send(url, "SELECT n FROM mine ORDER BY n") == "1\n2"


def test_folder_changes_to_25_8_when_asked(quickstart):
    send(quickstart("7470137"), "CREATE TABLE mine ENGINE = Log AS SELECT 7 AS n")
    assert send(quickstart(None, "--25.8"), "SELECT version()").startswith("25.8.")
    assert send(quickstart(None), "SELECT version()").startswith("25.8.")
    assert send(quickstart(None, "--debian"), "SELECT n FROM mine") == "7"
