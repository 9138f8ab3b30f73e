# SPDX-License-Identifier: Apache-2.0
"""A DELETE that a release has stored is committed whole. 0.4.0 knows none, and must never commit the rows alone."""

import pytest

import days
import released
from deleting import month, reload, reloaded
from rest import until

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
