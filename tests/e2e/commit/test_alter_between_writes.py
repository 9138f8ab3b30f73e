# SPDX-License-Identifier: Apache-2.0
"""A table is altered between two writes of a transaction. Each goes by the table as it is then, like an INSERT."""
import time

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from rest import until

PLAIN = "ENGINE = MergeTree ORDER BY a"
SETTLED_SECONDS = 0.1  # a newer definition is loaded for each write anyway

REPLICATED = "ReplicatedMergeTree('/tables/DATABASE/t', '{replica}')"

batch_or_not = pytest.mark.parametrize("batch", [False, True], ids=["alone", "batched"])


def write(client, xid, table, row):
    return client.write(xid, f"INSERT INTO {table} FORMAT JSONEachRow", row.encode())


@pytest.mark.versions
@batch_or_not
@pytest.mark.parametrize("kind", ["MergeTree", REPLICATED], ids=["plain", "replicated"])
@pytest.mark.parametrize("pause", [0, SETTLED_SECONDS], ids=["at once", "later"])
@pytest.mark.sample(2)
@pytest.mark.usefixtures("only_26")
def test_an_added_column_gets_its_values(engine, client, xid, batch, kind, pause):
    table = engine.make("t", "a UInt8", f"ENGINE = {kind.replace('DATABASE', engine.database)} ORDER BY a")
    time.sleep(pause)
    client.begin(xid, batch=batch).ok(201)
    write(client, xid, table, '{"a":1}').ok()
    engine.query(f"ALTER TABLE {table} ADD COLUMN n UInt8")
    time.sleep(pause)
    write(client, xid, table, '{"a":2,"n":5}').ok()
    write(client, xid, table, '{"a":3,"n":6}').ok()
    client.commit(xid).ok()
    assert engine.rows(f"SELECT a, n FROM {table} ORDER BY a") == [["1", "0"], ["2", "5"], ["3", "6"]]


@batch_or_not
@pytest.mark.parametrize("source_engine", [PLAIN, "ENGINE = Null"], ids=["MergeTree", "Null"])
@pytest.mark.sample(2)
def test_behind_a_view(only_26, engine, client, xid, batch, source_engine):
    """First the source gets the column, and then the view's target."""
    source, target = engine.make("source", "a UInt8", source_engine), engine.make("target", "a UInt8", PLAIN)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS SELECT * FROM {source}")
    client.begin(xid, batch=batch).ok(201)
    for number, altered in enumerate((None, source, target)):
        if altered:
            engine.query(f"ALTER TABLE {altered} ADD COLUMN n UInt8")
        time.sleep(SETTLED_SECONDS)
        engine.server.query(f"INSERT INTO {source} FORMAT JSONEachRow", f'{{"a":{number},"n":5}}'.encode())
        write(client, xid, source, f'{{"a":{10 + number},"n":5}}').ok()
    client.commit(xid).ok()
    values = engine.rows(f"SELECT n FROM {target} ORDER BY a")
    assert values[3:] == values[:3] == [["0"], ["0"], ["5"]]


def test_a_new_constraint_holds(only_26, engine, client, xid):
    table = engine.make("t", "a UInt8", PLAIN)
    time.sleep(SETTLED_SECONDS)
    client.begin(xid).ok(201)
    write(client, xid, table, '{"a":1}').ok()
    engine.query(f"ALTER TABLE {table} ADD CONSTRAINT small CHECK a < 2")
    assert "small" in write(client, xid, table, '{"a":2}').fails("CLICKHOUSE_REJECTED").error["message"]
    assert client.commit(xid).ok()["rows"] == 1


@pytest.mark.usefixtures("only_26")
def test_rows_from_before_and_after_are_converted_together(engine, client, xid):
    table = engine.make("t", "a UInt8, b UInt8", PLAIN)
    client.begin(xid).ok(201)
    write(client, xid, table, '{"a":1,"b":1}').ok()
    engine.query(f"ALTER TABLE {table} ADD COLUMN n UInt16 DEFAULT a + 6")
    write(client, xid, table, '{"a":2,"b":2,"n":5}').ok()
    engine.query(f"ALTER TABLE {table} ADD COLUMN s String")
    write(client, xid, table, '{"a":3,"b":3,"n":4,"s":"x"}').ok()
    client.prepare(xid).ok()
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN b String")
    client.commit(xid, wait_ms=100)
    until(lambda: client.get(xid).ok()["blocked"])
    client.request("POST", client.path(xid, "resolve"), b'{"action": "convert"}').ok((200, 202))
    until(lambda: client.get(xid).ok()["state"] == "Committed")
    expected = [["1", "1", "7", ""], ["2", "2", "5", ""], ["3", "3", "4", "x"]]
    assert engine.rows(f"SELECT a, b, n, s FROM {table} ORDER BY a") == expected


@batch_or_not
@pytest.mark.versions(since="26.7")
def test_an_alias_that_points_elsewhere(only_26, engine, client, xid, batch):
    blue, green = (engine.make(name, "a UInt8", PLAIN) for name in ("blue", "green"))
    alias = engine.table("current")
    client.begin(xid, batch=batch).ok(201)
    for number, name in enumerate(("blue", "green", "blue")):
        engine.query(f"CREATE OR REPLACE TABLE {alias} ENGINE = Alias('{engine.database}', '{name}')")
        time.sleep(SETTLED_SECONDS)
        write(client, xid, alias, f'{{"a":{number}}}').ok()
    client.commit(xid).ok()
    assert [engine.rows(f"SELECT a FROM {table} ORDER BY a") for table in (blue, green)] == [[["0"], ["2"]], [["1"]]]
