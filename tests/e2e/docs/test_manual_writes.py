# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of views.md, distributed.md, tables.md, supported.md, requests.md, proxy.md, batching.md and
quorum.md. That with a row policy is in tables/test_view_readers.py."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from manual_pages import blocks, shell
from replicas import TwoReplicas
from rest import Client, until
from sql_session import Session
from tiered_tables import Tiered
from tool import Tool


@pytest.fixture
def engine_name():
    return "25.8"


@pytest.fixture
def examples(engine):
    """Like blocks, in the test's own database."""
    return lambda page, kind="sql": blocks(page, kind, engine.database)


def options(page):
    return [dict(line.split(" = ") for line in block.splitlines()) for block in blocks(page, "ini")]


def run(engine, node, script):
    """Sends the statements in one session. Each must print what its comment says."""
    session = Session(node)
    statements = re.findall(r"\s*([^;]+);(?: +-- (.*))?", script)
    assert statements
    for statement, printed in statements:
        if statement.startswith("CREATE"):  # the ordinary user may only read and write
            engine.query(statement)
        else:
            assert session.run(statement).body.decode().strip() == printed, statement


def test_views(engine, examples, node):
    totals, skip, join, _ = examples("views.md")
    run(engine, node, totals + skip + join)
    assert engine.count(engine.table("orders")) == 4


@pytest.mark.parametrize("configured", [{}, *options("distributed.md")], ids=["default", "shard_access"])
def test_distributed(start_shards, configured):
    shards = start_shards(**configured)
    create, write = blocks("distributed.md", "sql", database=shards.database)
    for statement in create.split(";")[:-1]:
        shards.query_all(statement)
    run(shards.engines[0], shards.nodes[0], write)


def test_tiered_storage(lab, home, start_node):
    server = Tiered(home / "tiered", lab.zookeeper).start()
    try:
        server.query("CREATE DATABASE shop")
        node = start_node(server, "sqlite")
        run(server, node, *blocks("tables.md", "sql"))
        server.query("SYSTEM START MOVES shop.history")  # ends the pause of an idle table's mover
        disk = "SELECT disk_name FROM system.parts WHERE database = 'shop' AND active"
        until(lambda: server.value(disk) == "cold", pause=0.2)
        node.stop()
    finally:
        server.stop()


@pytest.mark.own_account  # others have no grants on shop
def test_the_doctor(engine, node):
    [block] = blocks("supported.md", "")
    command, *shown = block.removeprefix("$ ").split("…\n")
    engine.query("CREATE DATABASE shop")
    try:
        run(engine, node, blocks("views.md", "sql")[0] + "CREATE TABLE shop.cache (k UInt8) ENGINE = Memory;")
        printed = shell(node, command).stdout
    finally:
        engine.query("DROP DATABASE shop SYNC")
    assert shown and all(piece in printed for piece in shown), printed


def test_the_projection_and_the_index_are_used(engine, examples, node):
    run(engine, node, *examples("supported.md"))
    table = engine.table("clicks")
    assert engine.value(f"SELECT count() FROM {table} GROUP BY page SETTINGS force_optimize_projection = 1") == "1"
    assert "Granules: 0/1" in engine.query(f"EXPLAIN indexes = 1 SELECT * FROM {table} WHERE page = '/'")


def test_a_session_and_a_token(engine, examples, start_node):
    session, token = examples("requests.md")
    run(engine, start_node(engine, "sqlite", implicit_transactions="true"), session + token)


def test_only_reads_are_passed_on(engine, start_node):
    table = engine.make("t", "k UInt8", "ENGINE = MergeTree ORDER BY k")
    session = Session(start_node(engine, "sqlite", **options("proxy.md")[0]))
    for statement in f"INSERT INTO {table} VALUES (1)", f"DROP TABLE {table}":
        assert session.send(statement).status >= 400
    assert session.run(f"SELECT count() FROM {table}").body == b"0\n"


def test_a_retried_batch_and_a_query_id(engine, examples, start_node):
    node = start_node(engine, "sqlite", **options("proxy.md")[1])
    run(engine, node, examples("proxy.md")[0])
    done = shell(node, *examples("proxy.md", "sh"))
    assert (done.returncode, done.stdout, engine.count(engine.table("logs"))) == (0, "", 2)


def test_batching(engine, examples, start_node):
    node = start_node(engine, "sqlite", batch_idle_ms=20000, batch_age_ms=600000)  # a busy machine closes no batch
    run(engine, node, *examples("batching.md"))
    assert Client(node.url).metrics("batched_writes_total") == [2]
    columns = "k UInt8, updated DateTime DEFAULT now()"
    table = engine.make("t", columns, "ENGINE = ReplacingMergeTree(updated) ORDER BY k")
    reply = Session(node).run("BEGIN TRANSACTION SETTINGS chxa_batch = 1", f"INSERT INTO {table} (k) VALUES (1)")
    name, reason = examples("batching.md", "")[0].strip().split(": ")
    assert reply.headers[name] == reason


def test_a_quorum(engine, examples, node):
    pair = TwoReplicas(engine)
    engine.query(f"RENAME TABLE {pair.here} TO {engine.database}.ledger")
    with ThreadPoolExecutor() as pool:
        script = pool.submit(run, engine, node, *examples("quorum.md"))
        try:
            until(lambda: script.done() or "waiting for a quorum" in Tool(node.url)("list", "--json").out)
            assert (script.done(), engine.count(engine.table("ledger"))) == (False, 1)
        finally:
            pair.fetch()
        script.result()
    assert engine.count(pair.there) == 1
