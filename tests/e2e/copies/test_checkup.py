# SPDX-License-Identifier: Apache-2.0
"""`chxa list` and `chxa nodes` show what needs an operator at another node, although no record says so."""

import pytest

from rest import until
from sickness import sick
from tool import Tool
from two_replicas import pair  # noqa: F401

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine_name", ["25.8"])]


def test_a_read_only_table_and_a_copy_in_lost(pair):  # noqa: F811
    owner, other, chxa = pair[0], pair[1], Tool(pair[0].node.url)

    def ready():
        return {node["node"]: node["ready"] for node in chxa.json("nodes")["nodes"]}

    with sick(other, "read-only", pair.table):
        assert ready() == {"n1": True, "n2": False}
        assert "1 replicated table is read-only" in chxa("nodes").out
    until(lambda: ready() == {"n1": True, "n2": True})

    other.engine.query(f"SYSTEM STOP FETCHES {pair.table}")
    copy = pair.prepared("x")["copy"]["id"]
    owner.client.commit("x").ok()
    pair.shards.query_all(f"DROP TABLE {pair.table} SYNC")
    until(lambda: f"lost/t-{copy}" in other.engine.staged(), seconds=150, pause=0.5)
    assert "node n2 has 1 folder in lost/" in chxa("list").out
    assert chxa.json("list")["lost_folders"] == {"n1": 0, "n2": 1}
    assert chxa("list", "--quiet").out == ""
    chxa("clear", "--node", "n2", "--force", f"t-{copy}")
    assert "lost/" not in chxa("list").out

    other.node.freeze()
    assert "node n2 did not say" in chxa("list").out
