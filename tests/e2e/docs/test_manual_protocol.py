# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of the pages in proto/, and compares the responses with those that the pages show."""

import json
import os
import re
import subprocess
import sys

import pytest

import servers
from rest import Client

pytestmark = pytest.mark.own_account


@pytest.fixture
def engine_name():
    return "25.8"


def shortened(response, shown):
    """The response with only the fields that the page shows."""
    if isinstance(shown, dict):
        return {name: shortened(response[name], value) for name, value in shown.items()}
    if isinstance(shown, list):
        return [shortened(*pair) for pair in zip(response, shown, strict=True)]
    return response


def run_page(page, node, folder, database="shop"):
    """Runs all blocks in one shell. A block of JSON shows the last response before it; all others must be successes."""
    text = (servers.ROOT / "proto" / page).read_text().replace("shop.", f"{database}.")
    examples = re.findall(r"```sh\n(.*?)```\n(?:```json\n(.*?)```)?", text, re.S)
    script = 'curl() { command curl "$@"; echo; }\n' + "echo ====\n".join(commands for commands, _ in examples)
    output = subprocess.check_output(["sh", "-ec", script], env={**os.environ, "CHXA": node.url}, cwd=folder, text=True)
    print(output)  # pytest shows it if the test has failed
    for (commands, shown), printed in zip(examples, output.split("====\n"), strict=True):
        responses = [json.loads(line) for line in printed.splitlines() if line]
        if shown:
            assert shortened(responses.pop(), json.loads(shown)) == json.loads(shown), commands
        assert not any("error" in response for response in responses), commands


def test_the_requests_of_a_client(engine, start_node, tmp_path):
    node = start_node(engine, "sqlite")
    try:
        run_page("PROTOCOL.md", node, tmp_path)
        assert engine.server.value("SELECT arraySort(groupArray(id)) FROM visits") == "[1,2,4,5,6]"
        assert engine.server.value("SELECT page FROM visits WHERE id = 2") == "basket"
        (program,) = re.findall(r"```python\n(.*?)```", (servers.ROOT / "proto/PROTOCOL.md").read_text(), re.S)
        assert subprocess.check_output([sys.executable, "-c", program], env={"CHXA": node.url}) == b"Committed None\n"
        assert engine.count("visits") == 6
    finally:
        engine.query("DROP TABLE IF EXISTS visits SYNC")


def test_the_requests_of_an_operator(engine, start_node, tmp_path):
    table = engine.table("visits")
    engine.query(f"CREATE TABLE {table} (id UInt64, n UInt32) ENGINE = MergeTree ORDER BY id")
    gone = start_node(engine, "zookeeper", "n2")
    Client(gone.url).begin("load-3")
    gone.stop()
    engine.clean_staged()
    node = start_node(engine, "zookeeper", auto_convert="false")
    client = Client(node.url)
    for xid in "load-1", "load-2":
        client.begin(xid)
        client.write(xid, f"INSERT INTO {table} FORMAT CSV", b"1,2\n").ok()
        client.prepare(xid).ok()
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN n UInt64")
    for xid in "load-1", "load-2":
        client.commit(xid).fails("BLOCKED")
    run_page("OPERATORS.md", node, tmp_path)
    assert engine.count(table) == 1
    assert client.get("load-3").ok()["state"] == "Aborted"


def test_a_root_and_its_branches(shards, tmp_path):
    shards.make("events", "k UInt64")
    run_page("NODES.md", shards.nodes[0], tmp_path, shards.database)
    shards.client.commit("load-7").ok()
    assert shards.counts("events_local") == [1, 2]
