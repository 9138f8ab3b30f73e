# SPDX-License-Identifier: Apache-2.0
"""A DELETE that a release has stored is committed whole. 0.4.0 knows none, and must never commit the rows alone."""

import pytest

import days
import released
import servers
from deleting import month, reload, reloaded
from rest import until
from sharded_days import held_by, make

OLD = "b05027a"

pytestmark = pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "zookeeper")])


@pytest.mark.parametrize("is_prepared", [True, False], ids=["prepared", "open"])
@pytest.mark.parametrize("revision", released.REVISIONS[released.REVISIONS.index(OLD) + 1 :])
def test_the_delete_of_a_release(engine, node_of, revision, is_prepared):
    table, node = month(engine), node_of(engine)
    client = node.run(revision)
    xid = reload(client, table)
    if is_prepared:
        client.prepare(xid).ok()
    node.run().commit(xid).ok()
    assert days.held(engine, table) == reloaded()


def test_the_node_goes_back(engine, node_of):
    table, node = month(engine), node_of(engine)
    client = node.run()
    prepared, still_open = reload(client, table), reload(client, table, 2)
    client.prepare(prepared).ok()
    client = node.run(OLD)
    assert client.commit(prepared).code == "INVALID_RECORD"
    assert client.commit(still_open).status >= 400
    client.begin("old").ok(201)
    assert client.write("old", days.insert(table), days.rows(3, 1), delete="day = 1").status >= 400
    assert days.held(engine, table) == days.old(1, 2, 3)
    node.run().commit(prepared).ok()
    assert days.held(engine, table) == reloaded()


def test_a_delete_waits_for_the_last_old_node(lab, engine, node_of):
    beside = type(engine)(lab.clickhouse("18.16"), engine.database)
    beside.clean_staged()
    table, other = month(engine), node_of(beside, "n2")
    other.run(OLD)
    client = node_of(engine).run()
    xid, statement = days.begin(client), f"DELETE FROM {table} WHERE day = 1"
    assert "upgrade" in client.write(xid, statement).fails("NOT_READY").error["message"]
    other.run()
    until(lambda: client.write(xid, statement).code != "NOT_READY")
    client.commit(xid).ok()
    assert days.held(engine, table) == days.old(2, 3)


def test_a_shard_whose_node_knows_no_delete_on_shards(start_shards, store_name):
    """0.5.0 would take the share's rows alone."""
    shards = start_shards(kind=released.kind("c4d4f8c"), connect=days.deleter)
    table = make(shards, "t")

    def run(place, kind):
        node = shards.nodes[place]
        node.stop()
        shards.nodes[place] = kind(node.folder, node.node, shards.store, shards.servers[place], node.options).start()
        return days.deleter(shards.nodes[place].url)

    def write():
        return client.write(xid, days.insert(table), days.rows(1, 1, n=2), "rows", delete="day = 1")

    client = run(0, servers.Chxad)
    xid = days.begin(client)
    assert "upgrade" in write().fails("NOT_READY").error["message"]
    run(1, servers.Chxad)
    until(lambda: write().status == 200)
    client.prepare(xid).ok()
    run(1, released.kind("c4d4f8c"))
    assert client.commit(xid).status >= 400
    assert held_by(shards, "t") == [days.old(1, 2, 3)] * 2
    run(1, servers.Chxad)
    until(lambda: client.commit(xid).status == 200)
    assert held_by(shards, "t") == [{(1, 1): 1, **days.old(2, 3)}] * 2


def test_an_erasure_beside_a_node_that_only_hides_rows(start_shards, store_name):
    """0.6.0 takes the marked condition, and commits it as it did its own."""
    shards = start_shards(kind=released.kind("6897112c"), connect=days.deleter)
    table, old = make(shards, "t"), shards.nodes[0]
    old.stop()
    shards.nodes[0] = servers.Chxad(old.folder, old.node, shards.store, shards.servers[0], old.options).start()
    client = days.deleter(shards.nodes[0].url)
    xid = days.begin(client)
    client.write(xid, f"ALTER TABLE {table} DELETE IN PARTITION 1 WHERE k < 2").ok()
    client.commit(xid).ok()
    assert held_by(shards, "t") == [{(1, 0): 1, **days.old(2, 3)}] * 2
    unmasked = f"SELECT count() FROM {shards.table('t_local')} SETTINGS apply_deleted_mask = 0"
    assert [server.value(unmasked) for server in shards.servers] == ["7", "9"]
