# SPDX-License-Identifier: Apache-2.0
"""DELETE … IN PARTITION, and a table's other mutations."""

import pytest

import days
from days import held, old
from deleting import LAYOUT, PLAIN, REPLICATED, client, eraser, month, mutations, reload, reloaded  # noqa: F401
from inbox_users import engine, node  # noqa: F401
from rest import until
from sql_session import Session

pytestmark = pytest.mark.versions(since="25.8")
DAYS = (1, 2, 11, 21)


def test_only_that_partition_is_mutated(engine, eraser, node):
    table = days.make(engine, "t", REPLICATED, DAYS, LAYOUT)
    session = Session(node, user=eraser.name, database=engine.database, param_p=0).begin()
    session.run(
        "DELETE FROM t IN PARTITION {p:UInt8} WHERE day = 1 OR day = 11",
        "ALTER TABLE t DELETE IN PARTITION ID '0' WHERE k IN (SELECT 0)",
        "INSERT INTO t VALUES (1, 1, 0), (31, 1, 0)",
        "COMMIT",
    )
    assert held(engine, table) == {(1, 1): 1, (2, 0): 2, **old(11, 21), (31, 1): 1}
    mutated = f"SELECT block_numbers.partition_id FROM system.mutations WHERE database = '{engine.database}'"
    assert engine.value(mutated) == "['0']"


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "kind,key,clauses",
    [
        (REPLICATED, "day", ["IN PARTITION 1 WHERE 1", "IN PARTITION '11' WHERE k = 1"]),
        (REPLICATED, "day", ["WHERE k = 0", "IN PARTITION 2 WHERE 1"]),
        (REPLICATED, "day", ["IN PARTITION 99 WHERE 1"]),
        (REPLICATED, "day", ["WHERE _partition_id = '1' AND (k = 0) OR (k = 1)"]),
        (PLAIN, "(day, toString(k))", ["IN PARTITION (2, '1') WHERE 1"]),
        (PLAIN, "tuple()", ["IN PARTITION tuple() WHERE day = 2"]),
    ],
)
def test_the_same_rows_go_as_directly(engine, client, kind, key, clauses):
    table, twin = (days.make(engine, name, kind, DAYS, f"PARTITION BY {key} ORDER BY k") for name in ("t", "twin"))
    xid = days.begin(client)
    for clause in clauses:
        client.write(xid, f"DELETE FROM {table} {clause}").ok()
        engine.query(f"DELETE FROM {twin} {clause}")
    client.commit(xid).ok()
    assert held(engine, table) == held(engine, twin)


def test_what_names_no_partition(engine, client):
    table, xid = month(engine), days.begin(client)
    for partition in "", "ALL", "tuple()", "(SELECT 0)", "ID 'all'", "ID '0,1'", r"ID '0\' OR 1'":
        client.write(xid, f"DELETE FROM {table} IN PARTITION {partition} WHERE 1").fails("INVALID_QUERY")
    client.write(xid, f"DELETE FROM {table} IN PARTITION 'x' WHERE 1").fails("CLICKHOUSE_REJECTED")
    assert "deletes" not in client.commit(xid).ok().json


def test_a_later_mutation_ends_first(engine, client):
    """ClickHouse then calls ours done. Meanwhile, only readers who apply it see the day once."""
    table, xid = month(engine), days.begin(client)
    engine.query(f"SYSTEM STOP MERGES {table}")
    client.write(xid, f"DELETE FROM {table} IN PARTITION 0 WHERE day = 1").ok()
    client.write(xid, days.insert(table), days.rows(1, 1)).ok()
    days.waits(client, xid, "waiting for the mutation")
    count = f"SELECT count() FROM {table} WHERE day = 1 SETTINGS use_query_condition_cache = 0, apply_mutations_on_fly"
    assert [engine.value(f"{count} = {on}") for on in (0, 1)] == ["6", "3"]
    engine.query(f"DELETE FROM {table} IN PARTITION 9 WHERE 1 SETTINGS lightweight_deletes_sync = 0")
    if engine.server.version == "25.8":
        until(lambda: "calls it done" in client.get(xid)["reason"], lambda: client.get(xid))
    assert (client.get(xid)["blocked"], client.get(xid)["causes"]) == (False, ["mutation_awaited"])
    engine.query(f"SYSTEM START MERGES {table}")
    assert client.commit(xid, wait_ms=120000).ok()["heuristic"] is None
    assert held(engine, table) == reloaded()


def test_too_many_mutations_fail_before_the_decision(engine, client):
    table = month(engine)
    engine.query(f"ALTER TABLE {table} MODIFY SETTING number_of_mutations_to_throw = 1")
    engine.query(f"SYSTEM STOP MERGES {table}")
    engine.query(f"ALTER TABLE {table} DELETE WHERE day = 9")
    until(lambda: mutations(engine) == 1)
    xid = reload(client, table)
    assert "number_of_mutations_to_throw" in client.commit(xid).fails("CLICKHOUSE_REJECTED").error["message"]
    client.commit(days.appended(client, table, days.rows(0, 4))).ok()
    client.rollback(xid).ok()
    assert held(engine, table) == old(1, 2, 3, 4)
