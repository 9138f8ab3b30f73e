# SPDX-License-Identifier: Apache-2.0
"""Batching in a transaction in SQL, over HTTP."""

import types

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from rest import Client, until
from sql_session import Session, insert, keys

COLUMNS = "k UInt32, at DateTime DEFAULT 0, s String DEFAULT 'none'"
DEFINITION = "ENGINE = MergeTree ORDER BY k"
BEGIN = "BEGIN TRANSACTION SETTINGS chxa_batch = 1"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def is_batched(reply):
    return reply.ok().headers.get("X-Chxa-Batched") == "true"


def test_a_script_stores_what_it_stores_directly(engine, node, table, request):
    other = f"{engine.database}_other"
    engine.query(f"CREATE DATABASE {other}")
    request.addfinalizer(lambda: engine.query(f"DROP DATABASE {other} SYNC"))
    engine.query(f"CREATE TABLE {other}.t AS {table}")
    tsv = "INSERT INTO t FORMAT TSV\n1\t2026-01-01 00:00:00\tNIL\n"
    values = "INSERT INTO t VALUES (2, '2026-01-01 00:00:00', 'v')"
    alone = ["INSERT INTO t (k) VALUES (1 + 2)", "INSERT INTO t (k) SELECT 4"]
    changes = [f"USE {engine.database}", "SET format_tsv_null_representation = 'NIL'", f"USE {other}"]
    changes += ["SET session_timezone = 'Asia/Tokyo'", "SET session_timezone = DEFAULT", "SELECT 1"]
    script = [statement for change in changes for statement in (change, tsv, tsv)] + [values, *alone, values, values]

    def taken():
        rows = [engine.rows(f"SELECT * FROM {name} ORDER BY ALL") for name in (table, f"{other}.t")]
        for name in (table, f"{other}.t"):
            engine.query(f"TRUNCATE {name}")
        return rows

    Session(types.SimpleNamespace(url=engine.server.url)).run(*script)
    direct, session = taken(), Session(node)
    session.run(BEGIN)
    assert [is_batched(session.send(statement)) for statement in script] == [each in (tsv, values) for each in script]
    assert keys(engine, table) == []
    session.run("COMMIT")
    assert taken() == direct


@pytest.mark.sample(1)
@pytest.mark.parametrize("last", ["COMMIT", "PREPARE TRANSACTION '{xid}'", "INSERT INTO {table} (k) SELECT 3"])
def test_a_bad_row_fails_a_later_statement(engine, node, table, xid, last):
    session = Session(node, chxa_batch=1).begin(xid)
    for row in ("1", "two"):
        assert is_batched(session.send(f"INSERT INTO {table} (k) FORMAT TSV\n{row}\n"))
    reply = session.send(last.format(xid=xid, table=table))
    if last.startswith("INSERT") and reply.status == 200:  # it was admitted before the batch had failed
        reply = session.send("COMMIT")
    assert reply.headers["X-Chxa-Error"] == "ROLLBACK_ONLY" and b"Cannot parse" in reply.body, reply
    until(lambda: session.state == "Aborted")
    session.fails("COMMIT")
    session.run("BEGIN", insert(table, 4), "COMMIT")
    assert keys(engine, table) == [4]


def test_query_ids_and_temporary_tables(engine, node, table):
    session = Session(node, user="admin", database=engine.database)
    session.run(BEGIN)
    replies = [session.send(insert("t", 1), query_id=name) for name in "aab"]
    assert all(map(is_batched, replies)) and [reply.headers["X-ClickHouse-Query-Id"] for reply in replies] == [*"aab"]
    session.run("COMMIT", BEGIN)
    session.send(insert("t", 2), query_id="a").ok()
    assert session.send(insert("t", 3), query_id="a").headers["X-Chxa-Error"] == "WRITE_ID_REUSED"
    session.fails("COMMIT")
    session.run("CREATE TEMPORARY TABLE t AS SELECT 5 AS k", BEGIN, insert(table, 4))
    session.run(f"INSERT INTO {table} (k) SELECT k FROM t", "COMMIT", BEGIN, insert(table, 6))
    assert session.run(insert("t", 7), "ROLLBACK", "SELECT sum(k) FROM t").body == b"12\n"
    assert keys(engine, table) == [1, 1, 4, 5]


@pytest.mark.slow
def test_what_outlives_a_crash(engine, start_node, table):
    node = start_node(engine, "sqlite", implicit_transactions="true", batch_idle_ms=20_000, batch_age_ms=20_000)
    prepared, unprepared, implicit = (Session(node, chxa_batch="true") for _ in range(3))
    prepared.begin("p").run(*[insert(table, 1)] * 5, "PREPARE TRANSACTION 'p'")
    assert len(Client(node.url).get("p").ok()["writes"]) == 1
    assert is_batched(unprepared.begin().send(insert(table, 2)))
    assert not is_batched(implicit.send(insert(table, 3), query_id="once"))
    node.kill()
    node.start()
    assert implicit.send(insert(table, 3), query_id="once").ok().headers["X-Chxa-Replay"] == "true"
    unprepared.fails("COMMIT")
    prepared.run("COMMIT PREPARED 'p'")
    assert keys(engine, table) == [1] * 5 + [3]


def test_a_repeated_begin_may_ask_for_it(client, xid):
    client.begin(xid).ok(201)
    assert not client.begin(xid, batch=True).ok().json.get("batch")
    client.rollback(xid).ok()
