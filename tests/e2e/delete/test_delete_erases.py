# SPDX-License-Identifier: Apache-2.0
"""ALTER TABLE … DELETE takes its rows out of the parts, as it does directly. DELETE FROM only hides them."""

import pytest

import days
from deleting import PLAIN, REPLICATED, client, eraser, month  # noqa: F401
from inbox_users import engine, node  # noqa: F401
from sharded_days import make
from sql_session import Session

pytestmark = pytest.mark.versions(since="25.8")


def stored(engine, table):
    """The days that the parts have, hidden or not."""
    return engine.value(f"SELECT arraySort(groupUniqArray(day)) FROM {table} SETTINGS apply_deleted_mask = 0")


def prepare(client, *statements):
    xid = days.begin(client)
    for statement in statements:
        client.write(xid, statement).ok()
    client.prepare(xid).ok()
    return xid


@pytest.mark.parametrize("kind", [PLAIN, REPLICATED])
def test_the_commit_sends_the_kind_that_was_written(engine, node, client, kind):
    hidden, erased, both = (month(engine, name, kind) for name in ("hidden", "erased", "both"))
    xid = prepare(
        client,
        f"DELETE FROM {hidden} WHERE day = 1 /* 2: erase */",
        f"ALTER TABLE {erased} DELETE IN PARTITION 0 WHERE day IN (SELECT 1)",
        f"ALTER TABLE {both} DELETE WHERE day = 1",
        f"DELETE FROM {both} WHERE day = 2",
    )
    node.stop()
    node.start()
    client.commit(xid).ok()
    assert [stored(engine, table) for table in (hidden, erased, both)] == ["[1,2,3]", "[2,3]", "[3]"]
    assert days.held(engine, hidden) == days.held(engine, erased) == days.old(2, 3)


@pytest.mark.sample(1)
@pytest.mark.parametrize("mode", ["throw", "rebuild", "drop"])
def test_a_projection_stays_and_loses_the_rows(engine, client, mode):
    columns = f"{days.COLUMNS}, PROJECTION p (SELECT * ORDER BY run)"
    layout = f"ORDER BY k SETTINGS lightweight_mutation_projection_mode = '{mode}'"
    table = engine.make("t", columns, f"ENGINE = MergeTree {layout}")
    engine.query(f"{days.insert(table)}\n{days.rows(0, 1, 2).decode()}")
    client.commit(prepare(client, f"ALTER TABLE {table} DELETE WHERE day = 1")).ok()
    its = f"database = '{engine.database}' AND table = 't' AND active"
    assert engine.value(f"SELECT sum(rows) FROM system.projection_parts WHERE {its}") == "3"
    assert stored(engine, table) == "[2]"


def test_on_shards(start_shards, only_26):
    shards = start_shards(connect=days.deleter)
    make(shards, "t", engine=REPLICATED)
    job = Session(shards.nodes[0], user="admin", database=shards.database).begin()
    job.run("ALTER TABLE t_local ON CLUSTER 'all' DELETE WHERE day < 3", "INSERT INTO t VALUES (2, 1, 1)", "COMMIT")
    assert [stored(one, one.table("t_local")) for one in shards.engines] == ["[3]", "[2,3]"]
