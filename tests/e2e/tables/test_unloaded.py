# SPDX-License-Identifier: Apache-2.0
"""A table of a lazy database has no parts and no mutations in the system tables until its first use."""

import pytest

from clickhouse_http import ask
from fixtures import sqlite as store_name  # noqa: F401
from meddling_proxy import Proxy
from rest import Client, split_url, until

pytestmark = [pytest.mark.usefixtures("only_26", "lazy"), pytest.mark.versions(since="26.7")]

COLUMNS, PLAIN = "k UInt64", "ENGINE = MergeTree ORDER BY k"


@pytest.fixture
def lazy(engine):
    engine.drop()
    engine.query(f"CREATE DATABASE {engine.database} ENGINE = Atomic SETTINGS lazy_load_tables = 1")


def reattach(engine):
    """As after a restart of ClickHouse."""
    engine.query(f"DETACH DATABASE {engine.database}")
    engine.query(f"ATTACH DATABASE {engine.database}")


def has_parts(engine):
    return engine.value(f"SELECT count() FROM system.parts WHERE database = '{engine.database}'") != "0"


def unload(engine):
    """A moment after a commit, chxad wakes the table's merges, which loads it again."""

    def stays_unloaded():
        reattach(engine)
        return not has_parts(engine)

    until(stays_unloaded, "an unloaded table", seconds=20)


def lists_parts(engine, table):
    """26.7 does not, even after the first use."""
    engine.count(table)
    return has_parts(engine)


def keys(engine, table):
    return engine.value(f"SELECT arraySort(groupArray(k)) FROM {table}")


@pytest.mark.sample(2)
@pytest.mark.parametrize("repeats", [{"query_id": "unloaded"}, {"insert_deduplication_token": "one"}, {}], ids=str)
def test_a_retried_insert_is_stored_once(engine, start_node, repeats):
    table = engine.make("t", COLUMNS, f"{PLAIN} SETTINGS non_replicated_deduplication_window = 9")
    options = {"implicit_transactions": "true", "access_cache_ms": 600_000}
    node = start_node(engine, "sqlite", **options)
    ask(node.url, body=f"INSERT INTO {table} VALUES (1)", **repeats).ok()
    for _ in range(2):
        unload(engine)
        reply = ask(node.url, body=f"INSERT INTO {table} VALUES (1)", **repeats)
        assert reply.status == 200 or not lists_parts(engine, table), reply
    assert keys(engine, table) == "[1]"


def test_it_is_unloaded_while_a_retry_is_judged(engine, start_node):
    """Between the query of its window and that of its parts."""
    table = engine.make("t", COLUMNS, f"{PLAIN} SETTINGS non_replicated_deduplication_window = 9")
    proxy = Proxy(split_url(engine.server.url)[1], b"toUInt32(remove_time)", lambda: reattach(engine))
    node = start_node(engine, "sqlite", implicit_transactions="true", clickhouse=proxy.url)
    replies = [ask(node.url, body=f"INSERT INTO {table} VALUES (1)") for _ in range(3)]
    assert proxy.hook is None
    assert keys(engine, table) == "[1]"
    assert replies[-1].status == 200 or not lists_parts(engine, table), replies
    engine.query(f"TRUNCATE TABLE {table}")
    ask(node.url, body=f"INSERT INTO {table} VALUES (1)").ok()
    assert keys(engine, table) == "[1]"


def test_a_view_joins_the_committed_rows(engine, client, xid):
    known, events, out = (engine.make(name, COLUMNS, PLAIN) for name in ("known", "events", "out"))
    engine.query(f"INSERT INTO {known} VALUES (1)")
    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {out} AS SELECT k FROM {events} JOIN {known} USING k"
    )
    client.written(xid, known, b"2\n")
    client.write(xid, f"INSERT INTO {events} FORMAT TSV", b"3\n").ok()
    unload(engine)
    answer = client.write(xid, f"INSERT INTO {events} FORMAT TSV", b"1\n2\n")
    if lists_parts(engine, known):
        answer.ok()
        client.commit(xid).ok()
        assert keys(engine, out) == "[1,2]"
    else:
        assert "lazy_load_tables" in answer.fails("TARGET_HAS_VIEWS").error["message"]


@pytest.mark.parametrize("removal", [{"overwrite": "all"}, {"delete": "k < 3"}], ids=str)
def test_a_removal_is_refused(engine, node, xid, removal):
    table = engine.make("t", COLUMNS, f"{PLAIN} PARTITION BY k")
    unload(engine)
    client = Client(node.url, headers={"X-ClickHouse-User": "admin"})
    client.begin(xid).ok(201)
    refusal = client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"2\n", **removal)
    assert "lazy_load_tables" in refusal.fails("TARGET_UNSUPPORTED").error["message"]
