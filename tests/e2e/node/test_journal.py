# SPDX-License-Identifier: Apache-2.0
"""Until the prepare the owner's disk has the only list of a transaction's writes: it outlives chxad, and is missed when it is gone."""
import shutil

import pytest
from days import insert
from rest import Client

ROWS = b"1\n2\n"


@pytest.fixture
def node(engine, store_name, start_node):
    return start_node(engine, store_name)


@pytest.fixture
def table(engine):
    return engine.make("t", "key UInt64", "ENGINE = MergeTree ORDER BY key PARTITION BY tuple()")


def remove_folders(engine, xid):
    folders = [root / "chxa" / f"t-{xid}" for root in engine.roots()]
    assert any(folder.exists() for folder in folders)
    for folder in folders:
        shutil.rmtree(folder, ignore_errors=True)


def test_an_open_transaction_is_read_back(engine, table, node, client, xid):
    client.begin(xid).ok(201)
    first = client.write(xid, insert(table), ROWS, write_id="a").ok()
    client.write(xid, insert(table), b"3\n", write_id="b").ok()
    before = client.get(xid).ok()["writes"]
    node.bury()
    node.start()
    assert client.get(xid).ok()["writes"] == before
    again = client.write(xid, insert(table), ROWS, write_id="a").ok()
    assert again.json | {"replay": False} == first.json and again["replay"] is True
    client.write(xid, insert(table), b"4\n", write_id="b").fails("WRITE_ID_REUSED")
    third = client.write(xid, insert(table), b"4\n", write_id="c").ok()
    assert third["seq"] == 3
    assert client.commit(xid).ok()["rows"] == 4
    assert engine.count(table) == 4
    assert engine.staged() == []


def test_altered_over_a_restart(engine, table, node, client, xid):
    """What is written after the restart has the table's structure of then, and is compared by that."""
    client.written(xid, insert(table), ROWS)
    node.bury()
    engine.query(f"ALTER TABLE {table} ADD COLUMN more UInt64")
    node.start()
    client.write(xid, insert(table), b"3\t4\n").ok()
    engine.query(f"ALTER TABLE {table} DROP COLUMN more")
    engine.query(f"ALTER TABLE {table} ADD COLUMN more String")
    assert "more was UInt64" in client.prepare(xid).fails("SCHEMA_CHANGED").error["message"]


@pytest.mark.sample(1)
@pytest.mark.parametrize("running", (False, True), ids=("while chxad is down", "while it runs"))
def test_the_folder_is_removed(engine, table, node, client, xid, running):
    """It does not look empty: that would commit nothing, and say that all is well."""
    client.begin(xid).ok(201)
    client.write(xid, insert(table), ROWS, write_id="a").ok()
    if running:
        remove_folders(engine, xid)
        for _ in range(2):
            client.write(xid, insert(table), b"3\n", write_id="b").fails("ROLLBACK_ONLY")
        client.prepare(xid).fails("ROLLBACK_ONLY")
        node.bury()
    else:
        node.bury()
        remove_folders(engine, xid)
    node.start()
    assert "journal" in client.get(xid).ok()["reason"]
    for request in (client.prepare, client.commit):
        assert "journal" in request(xid).fails("ROLLBACK_ONLY").error["message"]
    client.write(xid, insert(table), ROWS, write_id="a").fails("ROLLBACK_ONLY")
    assert client.rollback(xid).ok()["state"] == "Aborted"
    assert engine.count(table) == 0
    assert engine.staged() == []


def test_nothing_was_written(engine, node, client, xid):
    """Then there is no folder, and none is missed."""
    client.begin(xid).ok(201)
    assert engine.staged() == []
    node.bury()
    node.start()
    assert client.commit(xid).ok()["state"] == "Committed"


def test_another_node_does_not_know_the_writes(start_pair, xid):
    engines, nodes = start_pair()
    table = engines[0].make("t", "key UInt64", "ENGINE = MergeTree ORDER BY key")
    one, two = (Client(node.url) for node in nodes)
    one.begin(xid).ok(201)
    assert two.get(xid).ok()["writes"] == []
    one.write(xid, insert(table), ROWS).ok()
    shown = two.get(xid).ok()
    assert "writes" not in shown.json and "rows" not in shown.json and shown["owner_url"] == nodes[0].url
    assert one.get(xid).ok()["rows"] == 2
    one.prepare(xid).ok()
    assert two.get(xid).ok()["writes"] == one.get(xid).ok()["writes"]
    one.rollback(xid).ok()
