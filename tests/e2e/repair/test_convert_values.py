# SPDX-License-Identifier: Apache-2.0
"""A conversion keeps each staged value, in its own column. The twin row was inserted before the same ALTERs."""
import pytest

from fixtures import manual_node as node  # noqa: F401
from fixtures import sqlite as store_name  # noqa: F401
from rest import until

pytestmark = pytest.mark.versions

KINDS = {"plain": "MergeTree", "replicated": "ReplicatedMergeTree('/tables/DATABASE/t', '{replica}')"}
WIDEN = "MODIFY COLUMN b Int64"
each_kind = pytest.mark.parametrize("kind", KINDS)


def prepare_twins(engine, client, xid, kind, columns, values):
    """The row with k = 1 is in the table, and that with k = 2 is prepared."""
    clause = KINDS[kind].replace("DATABASE", engine.database)
    table = engine.make("t", f"k UInt8, {columns}", f"ENGINE = {clause} ORDER BY k")
    names = ", ".join(f"`{name}`" for name in values)
    statement, row = f"INSERT INTO {table} (k, {names}) FORMAT TSV", "\t".join(values.values())
    engine.server.query(statement, f"1\t{row}\n".encode())
    client.written(xid, statement, f"2\t{row}\n".encode())
    client.prepare(xid).ok()
    return table


def alter(engine, table, *commands):
    for command in commands:
        engine.query(f"ALTER TABLE {table} {command}")


def block(client, xid):
    client.commit(xid, wait_ms=100)
    until(lambda: client.get(xid).ok()["blocked"])


def convert(client, xid):
    return client.request("POST", client.path(xid, "resolve"), b'{"action": "convert"}')


def converted(engine, client, xid, table, columns):
    """The twin row and the converted one."""
    convert(client, xid).ok((200, 202))
    until(lambda: client.get(xid).ok()["state"] == "Committed")
    return engine.rows(f"SELECT {columns} FROM {table} ORDER BY k")


@each_kind
@pytest.mark.parametrize(
    "command", [WIDEN, "MODIFY COLUMN m UInt64 MATERIALIZED length(raw) + 0"], ids=["same", "new expression"]
)
@pytest.mark.sample(2)
def test_a_value_from_an_ephemeral_column(only_26, engine, client, xid, kind, command):
    columns = "b Int32, raw String EPHEMERAL, m UInt64 MATERIALIZED length(raw), twice UInt64 MATERIALIZED m * 2"
    table = prepare_twins(engine, client, xid, kind, columns, {"b": "7", "raw": "hello"})
    alter(engine, table, command)
    block(client, xid)
    assert converted(engine, client, xid, table, "b, m, twice") == [["7", "5", "10"]] * 2


@pytest.mark.slow
@pytest.mark.parametrize("ttl", ["", " TTL toDate('2100-01-01') + k"], ids=["another type", "a new TTL"])
def test_a_value_that_cannot_be_computed_again(engine, client, xid, ttl):
    if ttl and engine.is_old:
        pytest.skip("18.16 has no TTL")
    rule = "m UInt64 MATERIALIZED rand64()"
    table = engine.make("t", f"k UInt8, b Int32, {rule}", "ENGINE = MergeTree ORDER BY k")
    log = engine.make("log", "m UInt64", "ENGINE = MergeTree ORDER BY m")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {log} AS SELECT m FROM {table}")
    client.prepared(xid, table, b"1\t7\n")
    alter(engine, table, f"MODIFY COLUMN {rule}{ttl}" if ttl else WIDEN)
    block(client, xid)
    assert converted(engine, client, xid, table, "m") == engine.rows(f"SELECT m FROM {log}")


RENAMES = {  # the ALTERs, what is said, and the ALTERs that undo them
    "the old name is used again": (
        ["RENAME COLUMN a TO `a old`", "ADD COLUMN a Int32"],
        "a was renamed to a old",
        ["DROP COLUMN a", "RENAME COLUMN `a old` TO a"],
    ),
    "swapped": (
        ["RENAME COLUMN a TO x", "RENAME COLUMN b TO a", "RENAME COLUMN x TO b"],
        "a was renamed to b",
        ["RENAME COLUMN a TO x", "RENAME COLUMN b TO a", "RENAME COLUMN x TO b"],
    ),
    "over a dropped column": (
        ["DROP COLUMN c", "RENAME COLUMN IF EXISTS b TO c"],
        "b was renamed to c",
        ["RENAME COLUMN c TO b"],
    ),
    "a new column takes the name": (
        ["ADD COLUMN cents Int64", "DROP COLUMN a", "RENAME COLUMN cents TO a"],
        "cents was renamed to a",
        ["RENAME COLUMN a TO cents", "ADD COLUMN a Int32 DEFAULT 10"],
    ),
    "nested": (
        ["RENAME COLUMN n.x TO n.z", "RENAME COLUMN n.y TO n.x"],
        "n.x was renamed to n.z",
        ["RENAME COLUMN n.x TO n.y", "RENAME COLUMN n.z TO n.x"],
    ),
}


@each_kind
@pytest.mark.parametrize("name", RENAMES)
@pytest.mark.sample(2)
def test_renamed_columns_must_get_their_names_back(only_26, engine, client, xid, kind, name):
    commands, reason, undo = RENAMES[name]
    values = {"a": "10", "b": "20", "c": "30", "n.x": "[1]", "n.y": "[2]"}
    table = prepare_twins(engine, client, xid, kind, "a Int32, b Int32, c Int32, n Nested(x Int8, y Int8)", values)
    alter(engine, table, *commands)
    block(client, xid)
    assert reason in convert(client, xid).fails("BLOCKED").error["message"]
    assert engine.value(f"SELECT count() FROM {table}") == "1"
    alter(engine, table, *undo)
    assert converted(engine, client, xid, table, "a, b, n.x, n.y") == [["10", "20", "[1]", "[2]"]] * 2


def test_a_column_for_another_may_be_a_rename(engine, client, xid):
    """Only ClickHouse's list of mutations can tell. 18.16 lists no DROP, and the others forget."""
    table = prepare_twins(engine, client, xid, "plain", "a Int32, b Int32", {"a": "10", "b": "20"})
    alter(engine, table, "DROP COLUMN a", "ADD COLUMN x Int32")
    block(client, xid)
    if not engine.is_old:
        assert converted(engine, client, xid, table, "b, x") == [["20", "0"]] * 2
        return
    assert "may have been renamed" in convert(client, xid).fails("BLOCKED").error["message"]
    alter(engine, table, WIDEN, "ADD COLUMN a Int32 DEFAULT 10")
    assert converted(engine, client, xid, table, "a, b") == [["10", "20"]] * 2


def test_a_column_that_becomes_materialized(engine, client, xid):
    table = prepare_twins(engine, client, xid, "plain", "b Int32", {"b": "99"})
    alter(engine, table, "MODIFY COLUMN b Int32 MATERIALIZED toInt32(7)")
    block(client, xid)
    assert converted(engine, client, xid, table, "b") == [["99"]] * 2


def test_a_new_expression_beside_an_ephemeral_column(only_26, engine, client, xid):
    columns = "b Int32, t String EPHEMERAL, m String MATERIALIZED 'old'"
    table = prepare_twins(engine, client, xid, "plain", columns, {"b": "7"})
    alter(engine, table, "MODIFY COLUMN m String MATERIALIZED toString(b)")
    block(client, xid)
    assert converted(engine, client, xid, table, "m") == [["old"], ["7"]]


def test_rows_that_were_added_up(engine, client, xid):
    table = engine.make("t", "k UInt8, b Int32, n UInt32 MATERIALIZED 1", "ENGINE = SummingMergeTree ORDER BY k")
    client.prepared(xid, table, b"1\t2\n" * 3)
    alter(engine, table, "MODIFY COLUMN n UInt64 MATERIALIZED toUInt64(1)")
    block(client, xid)
    assert converted(engine, client, xid, f"{table} GROUP BY k", "sum(b), sum(n)") == [["6", "3"]]


REPLACING = {
    "plain": "ReplacingMergeTree ORDER BY k",
    "partitions": "ReplacingMergeTree PARTITION BY k % 3 ORDER BY k",
    "replicated": "ReplicatedReplacingMergeTree('/tables/DATABASE/t', '{replica}') ORDER BY k",
    "old syntax": "ReplacingMergeTree(day, k, 8192)",
}


@pytest.mark.parametrize("kind", REPLACING)
@pytest.mark.parametrize("most", [50, 70000], ids=["small", "several blocks"])
@pytest.mark.sample(1)
def test_the_last_row_of_a_key_wins(engine, client, xid, kind, most):
    """Each write has fewer keys than the one before, and each key twice."""
    if kind == "old syntax" and not engine.is_old:
        pytest.skip("newer servers refuse it")
    clause = REPLACING[kind].replace("DATABASE", engine.database)
    table = engine.make("t", "k UInt32, b Int32, day Date", f"ENGINE = {clause}")
    client.begin(xid).ok(201)
    last = {}
    for number, n_keys in enumerate((most, 40, 30, 20, 10, 5)):
        rows = [(k, 2 * number + again) for again in (0, 1) for k in range(n_keys)]
        last.update(rows)
        body = "".join(f"{k}\t{b}\t2024-01-{20 - number}\n" for k, b in rows)
        client.write(xid, f"INSERT INTO {table} FORMAT TSV", body.encode()).ok()
    client.prepare(xid).ok()
    alter(engine, table, WIDEN)
    block(client, xid)
    assert converted(engine, client, xid, f"{table} FINAL", "k, b") == [[str(k), str(b)] for k, b in last.items()]
