# SPDX-License-Identifier: Apache-2.0
"""A column is dropped and added again after the write, so the table's structure looks unchanged."""

import time

import pytest

import days
from operator_calls import post
from rest import Client

pytestmark = pytest.mark.usefixtures("only_26")

CLAUSES = {
    "plain": "ENGINE = MergeTree ORDER BY k",
    "replicated": "ENGINE = ReplicatedMergeTree('/again/{server_uuid}/{database}/{table}', 'r') ORDER BY k",
}
REASON = "the column v was dropped and added again"


def add_again(engine, table, kind="Int32"):
    for command in "DROP COLUMN v", f"ADD COLUMN v {kind}":
        engine.query(f"ALTER TABLE {table} {command}", settings={"alter_sync": 2, "mutations_sync": 2})


def make(engine, clause="plain"):
    table = engine.make("t", "k UInt8, v Int32", CLAUSES[clause].replace("{server_uuid}", engine.name))
    engine.query(f"INSERT INTO {table} VALUES (1, 1)")
    return table


def rows(engine, table):
    return engine.query(f"SELECT k, v FROM {table} ORDER BY k").split()


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "clause,kind,way_out",
    [("plain", "Int32", "convert"), ("replicated", "Int32", "again"), ("replicated", "Int64", "convert")],
)
def test_the_commit_blocks_also_after_a_restart(engine, node, client, xid, clause, kind, way_out):
    table = make(engine, clause)
    client.prepared(xid, table, b"3\t3\n")
    node.kill()
    add_again(engine, table, kind)
    client = Client(node.start().url)
    error = client.commit(xid).fails("BLOCKED").error
    assert error["causes"] == ["table_altered"]
    assert all(words in error["message"] for words in (REASON, "Roll back and write", "--convert")), error
    assert rows(engine, table) == ["1", "0"]
    if way_out == "convert":
        assert post(client, xid, "resolve", {"action": "convert"}).ok()["heuristic"] is None
    else:
        client.rollback(xid).ok()
        client.prepared("again", table, b"3\t3\n")
        client.commit("again").ok()
    assert rows(engine, table) == ["1", "0", "3", "3"]


def test_it_is_refused_before_the_prepare(engine, client, xid):
    table = make(engine)
    client.written(xid, table, b"3\t3\n")
    add_again(engine, table)
    for answer in client.prepare(xid), client.commit(xid):
        assert REASON in answer.fails("SCHEMA_CHANGED").error["message"]


@pytest.mark.slow
@pytest.mark.parametrize("clause", CLAUSES)
def test_a_delete_without_new_rows(engine, node, xid, clause):
    table, client = make(engine, clause), days.deleter(node.url)
    client.begin(xid).ok(201)
    client.write(xid, f"DELETE FROM {table} WHERE v = 0").ok()
    client.prepare(xid).ok()
    add_again(engine, table)
    assert REASON in client.commit(xid).fails("BLOCKED").error["message"]
    client.rollback(xid).ok()
    assert rows(engine, table) == ["1", "0"]


@pytest.mark.parametrize("clause", CLAUSES)
def test_a_drop_before_the_write_does_not_count(engine, client, xid, clause):
    table = make(engine, clause)
    client.begin(xid).ok(201)
    add_again(engine, table)
    time.sleep(1.1)  # system.mutations has whole seconds
    client.write(xid, f"INSERT INTO {table} VALUES (3, 3)").ok()
    client.prepare(xid).ok()
    engine.query(f"ALTER TABLE {table} ADD COLUMN more UInt8")
    assert client.commit(xid).ok()["converted_to"] is None
    assert rows(engine, table) == ["1", "0", "3", "3"]


@pytest.mark.slow
def test_one_of_two_shards(shards):
    shards.client.prepared("x", shards.make("t", "k UInt8, v Int32"), b"2\t2\n3\t3\n")
    local = shards.table("t_local")
    add_again(shards.engines[1], local)
    assert REASON in shards.client.commit("x").fails("BLOCKED").error["message"]
    assert shards.counts("t_local") == [0, 0]
    assert post(shards.client, "x", "resolve", {"action": "convert"}).ok()["heuristic"] is None
    assert [rows(engine, local) for engine in shards.engines] == [["2", "2"], ["3", "3"]]
