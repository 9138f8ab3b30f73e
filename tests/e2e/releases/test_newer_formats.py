# SPDX-License-Identifier: Apache-2.0
"""A node that meets a newer format says so, and touches nothing of it."""

import json

import pytest

import servers
import stored
from rest import Client, until

COLUMNS = "n UInt64"
DEFINITION = "ENGINE = MergeTree ORDER BY n"


@pytest.mark.parametrize("upgraded", [True, False])
@pytest.mark.parametrize("damage", ["newer", "cut"])
@pytest.mark.sample(2)
def test_one_record_stops_only_its_own_sink(damage, upgraded, engine, table, node, client):
    for sink in ("a", "ab"):
        client.prepared(f"{sink}:1", table, b"1\n", sink=sink, epoch=1)
    node.stop()
    with stored.opened(node.store) as store:
        text = store.text("ab:1")
        text = json.dumps({**json.loads(text), "format": 9}) if damage == "newer" else text[:-5]
        store.set_text("ab:1", text)
        if not upgraded and isinstance(store, stored.ZooKeeper):  # a node of 0.1.0 has run, so no index is complete
            store.zk.create(f"{store.base}/epochs/old")
            store.set("epochs/old", "http://127.0.0.1:1")
        staged = [path for path in engine.staged() if path.startswith("t-ab:1")]
        node.start()

        assert client.recover("a", 2, ["a:1"]).ok()["complete"]
        assert client.sink("a").ok()["open"] == []
        client.recover("ab", 2).fails("INVALID_RECORD")
        for answer in (client.get("ab:1"), client.commit("ab:1"), client.rollback("ab:1"), client.forget("ab:1")):
            message = answer.fails("INVALID_RECORD").error["message"]
            assert ("has format 9, but this chxad reads formats up to 8" in message) == (damage == "newer")
        client.begin("ab:1").fails("INVALID_RECORD")
        assert store.text("ab:1") == text
    until(lambda: engine.staged() == staged, engine.staged)
    assert engine.count(table) == 1


@pytest.mark.parametrize(("engine_name", "store_name"), [("18.16", "sqlite"), ("25.8", "sqlite")])
def test_a_newer_file(node):
    node.stop()
    with stored.opened(node.store) as store:
        store.sql("PRAGMA user_version = 7")
        before = store.dump()
        with pytest.raises(servers.ServerFailed, match="schema version 7, but this chxad reads versions up to 6"):
            node.start()
        assert store.dump() == before
        store.sql("PRAGMA user_version = 6")
    node.start()


@pytest.mark.parametrize(("engine_name", "store_name"), [("18.16", "zookeeper"), ("25.8", "zookeeper")])
def test_a_newer_tree(node):
    """While the node runs, and at its next start."""
    client = Client(node.url)

    def refuses():
        try:
            return b"has format 3, but this chxad reads formats up to 2" in client.request("GET", "/readyz").body
        except OSError:
            return False

    with stored.opened(node.store) as store:
        store.set("format", "3")
        before = store.dump()
        until(refuses, node.log_tail)
        client.begin("x").fails("NOT_READY")
        node.stop()
        node.spawn()
        until(refuses, node.log_tail)
        assert store.dump() == before
        assert store.zk.get_children(f"{store.base}/nodes") == []
        store.set("format", "2")
    node.wait_up()
    client.begin("x").ok(201)
