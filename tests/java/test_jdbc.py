# SPDX-License-Identifier: Apache-2.0
"""chxa-jdbc over the official driver, and below Flink 1.20's own XA sink."""
import pytest
from conftest import JVM, OLDEST, OPENS, compile_readme, run
from rest import Client
from jdbc_program import jdbc  # noqa: F401


@pytest.fixture
def tables(engine):
    return [engine.make(name, "n Int64, s String", "ENGINE = MergeTree ORDER BY n") for name in "ab"]


def nothing_open(node):
    assert Client(node.url).list(unfinished=1).ok()["transactions"] == []


@pytest.mark.slow
def test_readme(engine, node, jars, flink):
    orders = engine.make("orders", "id Int64, name String", "ENGINE = MergeTree ORDER BY id")
    items = engine.make("items", "id Int64, name String, n Int64", "ENGINE = MergeTree ORDER BY id")
    classpath = compile_readme(
        "jdbc", f"{jars['jdbc']}:{jars['core']}:{flink(OLDEST)}", ["chxa.jdbc.ChxaDataSource", "java.sql.*"],
        {"http://127.0.0.1:8124": node.url, "INTO orders": f"INTO {orders}", "INTO items": f"INTO {items}"},
    )
    run([*JVM, "-cp", classpath, "Readme"])
    assert engine.query(f"SELECT name, n FROM {items}") == "apples\t3\n" and engine.count(orders) == 1
    nothing_open(node)


def test_local_transactions(engine, node, tables, jdbc):
    run([*JVM, "-cp", jdbc, "Jdbc", "local", node.url, engine.database])
    assert [engine.rows(f"SELECT count(), uniqExact(n), max(n) FROM {table}")[0] for table in tables] == [["170", "170", "169"], ["10", "10", "9"]]
    nothing_open(node)


@pytest.mark.slow
def test_a_missing_table_at_several_nodes(shards, jdbc):
    shards.make("t", "k UInt64")
    url = f"jdbc:chxa:http://{','.join(node.address for node in shards.nodes)}/{shards.database}"
    assert "UNKNOWN_TABLE" in run([*JVM, "-cp", jdbc, "Typo", url])
    assert sum(shards.counts("t_local")) == 1


def test_xa(engine, node, tables, jdbc):
    source = engine.make("source", "n Int64, s String", "ENGINE = Null")
    kept = engine.make("kept", "n Int64", "ENGINE = MergeTree ORDER BY n")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {kept} AS SELECT n FROM {source}")
    foreign = "app.xa4294967297::"  # of a C program, where a format id may be larger
    assert Client(node.url).begin(foreign).ok(201) and Client(node.url).prepare(foreign).ok()
    run([*JVM, "-cp", jdbc, "Jdbc", "xa", node.url, engine.database])
    Client(node.url).rollback(foreign).ok()
    assert engine.rows(f"SELECT count(), uniqExact(n), max(n) FROM {tables[0]}") == [["200", "200", "199"]]
    assert engine.count(kept) == 5
    # The name is the one that libchxa gives to the same branch.
    assert Client(node.url).get("app.xa201:6a6f62:30").ok()["state"] == "Committed"
    nothing_open(node)


@pytest.mark.slow
def test_flinks_xa_sink(engine, node, tables, jdbc):
    options = ["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-DfailSnapshot=3", "-DfailComplete=7"]
    run([*JVM, *OPENS, *options, "-cp", jdbc, "XaJob", node.url, engine.database, 50_000])
    assert engine.rows(f"SELECT count(), uniqExact(n), sum(n) FROM {tables[0]}") == [["50000", "50000", str(sum(range(50_000)))]]
    nothing_open(node)
