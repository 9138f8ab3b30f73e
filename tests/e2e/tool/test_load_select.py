# SPDX-License-Identifier: Apache-2.0
"""chxa load runs an INSERT … SELECT once under a name, however long it takes."""

import signal
import subprocess

import pytest

from callers import PLAIN
from fixtures import sqlite as store_name  # noqa: F401 (a fixture)
from rest import until
from tool import CHXA, Tool

pytestmark = pytest.mark.parametrize("engine_name", ["26.12"])


@pytest.mark.slow
@pytest.mark.own_account  # input() needs a grant
def test_once_under_a_name(engine, node):
    table, tool = engine.make("t", "k UInt8", PLAIN), Tool(node.url)
    load = ("load", "--txn", "day", "--query", f"INSERT INTO {table} SELECT * FROM numbers({{n:UInt8}})")
    assert "UNKNOWN_QUERY_PARAMETER" in tool(*load, exit=1).err
    assert "committed, 3 rows" in tool(*load, "--setting", "param_n=3").out
    assert "same statement; nothing was loaded again" in tool(*load, "--setting", "param_n=3").out
    assert tool.json(*load, "--setting", "param_n=3")["rows"] == 3
    assert "another statement" in tool(*load, "--setting", "param_n=4", exit=5).err
    assert "--dry-run is for files" in tool(*load, "--dry-run", exit=2).err
    rows = f"INSERT INTO {table} SELECT a + 1 FROM input('a UInt8') FORMAT CSV"
    assert "committed, 1 row" in tool("load", "--query", rows, input=b"7\n").out
    assert engine.query(f"SELECT k FROM {table} ORDER BY k").split() == ["0", "1", "2", "8"]


@pytest.mark.slow
def test_it_outlasts_the_deadline_and_ends_with_ctrl_c(engine, node, client):
    table, tool = engine.make("t", "k UInt64", PLAIN), Tool(node.url)
    endless = f"INSERT INTO {table} SELECT * FROM numbers(9000000) WHERE NOT sleep(0.2) SETTINGS max_block_size = 10"
    command = [CHXA, "load", "--txn", "long", "--deadline", "8s", "--query", endless]
    with subprocess.Popen(command, env=tool.environment, stderr=subprocess.PIPE) as process:
        try:
            lasts = "SELECT count() FROM system.processes WHERE query_id LIKE 'chxa:write:%' AND elapsed > 10"
            until(lambda: engine.value(lasts) == "1", seconds=90, pause=0.5)
            assert "rows read" in tool("show", "long").out
        finally:
            process.send_signal(signal.SIGINT)
        assert b"is rolled back" in process.communicate(timeout=60)[1]
    assert client.get("long")["state"] == "Aborted"
    until(lambda: engine.value(lasts) == "0")
