# SPDX-License-Identifier: Apache-2.0
"""CHXA_CLICKHOUSE=PATH takes every server from that binary. Here it is a stand-in."""

import os
import pathlib
import subprocess
import sys

import pytest

from servers import ROOT

STAND_IN = pathlib.Path(__file__).with_name("stand_in_binary")
REPLICATES = """
ask() { curl -sS --fail-with-body "$CHXA_TEST_CLICKHOUSE" --data-binary "$1"; }
ask "CREATE TABLE t (n UInt8) ENGINE = ReplicatedMergeTree('/t', 'r') ORDER BY n"
ask "INSERT INTO t VALUES (7)"
ask "SELECT n FROM t"
"""


def with_servers(binary, engine, script):
    command = [sys.executable, "-B", ROOT / "tests/lib/servers.py", "--clickhouse", engine, "--zookeeper", "--"]
    environment = {**os.environ, "CHXA_CLICKHOUSE": str(binary)}
    return subprocess.run([*command, "sh", "-ec", script], env=environment, capture_output=True, text=True, check=False)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["25.8", "26.12"])
def test_each_engine_and_its_keeper_come_from_the_binary(tmp_path, name):
    binary = tmp_path / "clickhouse"
    binary.write_text(f'#!/bin/sh\necho "$1 ${{2%%=*}}" >> {tmp_path}/calls\nexec {STAND_IN} "$@"\n')
    binary.chmod(0o755)
    done = with_servers(binary, name, REPLICATES)
    assert done.stdout == "7\n", done.stderr
    calls = set((tmp_path / "calls").read_text().splitlines())
    assert calls == {"server --version", "keeper --config-file", "server --config-file"}


def test_another_program_is_refused():
    done = with_servers("/bin/true", "25.8", "true")
    assert done.returncode == 1 and "names no version of ClickHouse" in done.stderr
