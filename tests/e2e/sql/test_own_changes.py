# SPDX-License-Identifier: Apache-2.0
"""No statement reads the old rows of a table that its transaction has changed, unless it asks for them."""

import gzip
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from clickhouse_http import ask
from inbox_users import engine  # noqa: F401
from jobs import Job
from native_clients import start_native  # noqa: F401
from recorder import Recorder
from rest import Client

NEW = "INSERT INTO t VALUES (3, 10)"
OLD_ROWS = "SETTINGS chxa_committed_reads = 1"
MISSES = "would miss"

ports = pytest.mark.parametrize("port", ["http", "native"])


@pytest.fixture
def node(engine, start_native) -> Iterator:
    """`t` has (1, 1) and (2, 2). `total` sums it up through a second function. The option is only for views."""
    for name in "t", "sums":
        engine.make(name, "d UInt8, v UInt32", "ENGINE = MergeTree ORDER BY d")
    for statement in (
        "INSERT INTO t VALUES (1, 1), (2, 2)",
        "CREATE VIEW shown AS SELECT * FROM t",
        "CREATE OR REPLACE FUNCTION inner_total AS () -> (SELECT sum(v) FROM t)",
        "CREATE OR REPLACE FUNCTION total AS () -> inner_total() + 0",
        "CREATE OR REPLACE FUNCTION twice AS (x) -> 2 * x",
    ):
        engine.query(statement, settings={"database": engine.database})
    yield start_native(committed_reads="true")
    for name in "total", "inner_total", "twice":
        engine.query(f"DROP FUNCTION {name}")


@ports
def test_an_insert_that_reads_its_own_table(engine, node, port: str) -> None:
    job = Job(node, port, engine.database)
    insert = "INSERT INTO t SELECT max(d) + 1, 0 FROM t"
    job.run("BEGIN", insert, insert, f"{insert} {OLD_ROWS}", "COMMIT")
    assert job.select("SELECT d FROM t ORDER BY d") == ["1", "2", "3", "3", "4"]


@pytest.mark.slow
@ports
@pytest.mark.both_pairs
def test_a_read_through_a_function(engine, node, port: str) -> None:
    job = Job(node, port, engine.database)
    reads = ["INSERT INTO sums SELECT 0, total()", "DELETE FROM sums WHERE v = total()"]
    reads += ["CREATE TEMPORARY TABLE tmp AS SELECT total() AS v"]
    for read in reads + ["INSERT INTO sums VALUES (0, total())"] * (port == "http"):
        job.run("BEGIN", NEW).fails(read, MISSES)
    job.run("BEGIN", NEW, "INSERT INTO sums SELECT 1, twice(1)", f"{reads[0]} {OLD_ROWS}")
    job.run(f"{reads[2]} {OLD_ROWS}", "INSERT INTO sums SELECT 2, v FROM tmp", "COMMIT")
    assert job.select("SELECT v FROM sums ORDER BY d") == ["3", "2", "3"]


@pytest.mark.slow
def test_a_repeated_statement_asks_again_only_after_a_change(engine, node, start_node) -> None:
    recorder = Recorder(engine.server.http_port)
    node.stop()
    node = start_node(SimpleNamespace(url=recorder.url, account=engine.server.account), "sqlite")
    job = Job(node, "http", engine.database)
    inserts = ["INSERT INTO sums SELECT d, length(concat('a', 'b')) FROM shown"] * 3
    job.run("BEGIN", *inserts)
    recorder.take()
    job.run(*inserts)
    assert [text for text in recorder.take() if "system.tables" in text or "system.functions" in text] == []
    job.run(NEW).fails(inserts[0], MISSES)

    job.run("BEGIN", *inserts)
    engine.query("CREATE OR REPLACE VIEW shown AS SELECT * FROM sums", settings={"database": engine.database})
    job.fails(inserts[0], MISSES)

    live, spare = f"{engine.database}_live", f"{engine.database}_spare"
    for database, source in (live, "t"), (spare, "sums"):
        engine.query(f"CREATE DATABASE {database}")
        engine.query(f"CREATE VIEW {database}.v AS SELECT d FROM {engine.table(source)}")
    swapped = f"INSERT INTO sums SELECT d, 1 FROM {live}.v"
    job.run("BEGIN", *[swapped] * 3)
    engine.query(f"DROP DATABASE {live}")
    engine.query(f"RENAME DATABASE {spare} TO {live}")
    job.fails(swapped, MISSES)
    engine.query(f"DROP DATABASE {live}")

    # Through REST, a transaction outlives a write that calls an unknown function.
    client = Client(node.url, headers={"X-ClickHouse-User": "twin"})
    call = f"INSERT INTO {engine.table('sums')} SELECT 0, late_total()"
    client.begin("x").ok(201)
    client.write("x", f"INSERT INTO {engine.table('t')} SELECT 3, 10").ok()
    assert b"UNKNOWN_FUNCTION" in client.write("x", call).body
    engine.query(f"CREATE FUNCTION late_total AS () -> (SELECT sum(v) FROM {engine.table('t')})")
    try:
        assert MISSES.encode() in client.write("x", call).body
    finally:
        engine.query("DROP FUNCTION late_total")
    client.rollback("x").ok()
    recorder.close()


@pytest.mark.sample(2)
@ports
@pytest.mark.parametrize("is_bound", [True, False], ids=["begin", "named"])
def test_a_select_sees_the_new_row_or_is_refused(engine, node, port: str, is_bound: bool) -> None:
    client = Client(node.url, headers={"X-ClickHouse-User": "twin"})
    job = Job(node, port, engine.database, **{} if is_bound else {"chxa_txn": "x"})
    job.run("BEGIN") if is_bound else client.begin("x").ok(201)
    assert job.select("SELECT max(d) FROM t") == ["2"]
    job.run(NEW, "SET param_name = 't'")
    for source in "t", "{name:Identifier}":
        assert job.select(f"SELECT max(d) FROM {source}") == ["3"]
    for source, way_out in {
        "shown": "Name the table itself",
        f"merge('{engine.database}', '^t$')": "Name the table itself",
        "(SELECT total() AS d)": "commit first",
        "t WHERE (d, v) IN t": "not IN table",
    }.items():
        refusal = job.refusal_of(f"SELECT max(d) FROM {source}")
        assert all(words in refusal for words in (MISSES, way_out, "stays open", "chxa_committed_reads")), refusal
        assert "SYNTAX_ERROR" not in refusal
    job.run(f"CHECK GRANT SELECT ON {engine.database}.t")
    job.run("DESCRIBE t", "EXISTS t", "SELECT * FROM t LIMIT 0", "SELECT * FROM t WHERE 1=0")
    columns = "SELECT name FROM system.columns WHERE database = currentDatabase() AND table = 't'"
    assert job.select(columns) == ["d", "v"]
    assert job.select("SELECT count() FROM sums") == ["0"]
    assert job.select(f"SELECT max(d) FROM t {OLD_ROWS}, max_threads = 1") == ["2"]
    assert job.select("SELECT max(d) FROM t", chxa_committed_reads=1) == ["2"]
    assert Job(node, port, engine.database).select("SELECT max(d) FROM t") == ["2"]
    job.run("CREATE TEMPORARY TABLE t AS SELECT 7 AS d")
    assert job.select("SELECT d FROM t") == ["7"]
    job.run("DROP TEMPORARY TABLE t")
    job.run("COMMIT") if is_bound else client.commit("x").ok()
    assert job.select("SELECT max(d) FROM t") == ["3"]


def test_each_way_to_send_a_select(engine, node) -> None:
    named = {"user": "keeper", "database": engine.database, "chxa_txn": "x"}
    Client(node.url, headers={"X-ClickHouse-User": "keeper"}).begin("x").ok(201)
    ask(node.url, body="DELETE FROM t WHERE d = 2", **named).ok()
    select = "SELECT max(d) FROM t"
    for ending, said in ("", b"1\n"), (f" {OLD_ROWS}", b"2\n"):
        text = select + ending
        for reply in (
            ask(node.url, "GET", query=text, **named),
            ask(node.url, body=b"", query=text, **named),
            ask(node.url, body=text[6:], query="SELECT", **named),
            ask(node.url, body=gzip.compress(text.encode()), headers={"Content-Encoding": "gzip"}, **named),
        ):
            assert reply.ok().body == said
    assert MISSES.encode() in ask(node.url, body=f"CREATE TABLE copy ENGINE = Log AS {select}", **named).body
    form = f'--b\r\nContent-Disposition: form-data; name="query"\r\n\r\n{select}\r\n--b--\r\n'
    in_form = {"body": form, "headers": {"Content-Type": "multipart/form-data; boundary=b"}, **named}
    assert b"cannot tell" in ask(node.url, **in_form).body
    assert ask(node.url, **in_form, chxa_committed_reads=1).ok().body == b"2\n"
    in_form["body"] = '--b\r\nContent-Disposition: form-data; name="t"; filename="t"\r\n\r\n1\n2\n\r\n--b--\r\n'
    joined = f"SELECT max(d) FROM {engine.table('t')} WHERE d IN (SELECT d FROM e)"
    assert b"external table" in ask(node.url, **in_form, query=select, t_structure="d UInt8").body
    in_form["body"] = in_form["body"].replace('"t"', '"e"')
    assert ask(node.url, **in_form, query=joined, e_structure="d UInt8").ok().body == b"1\n"
    Client(node.url, headers={"X-ClickHouse-User": "keeper"}).prepare("x").ok()
    assert b"use an audit" in ask(node.url, body=select, **named).body


@pytest.mark.parametrize("forward", ["false", "true"])
@pytest.mark.sample(1)
def test_a_read_that_names_its_transaction_at_another_node(start_shards, forward: str) -> None:
    shards = start_shards(forward=forward)
    table = shards.make("t", "k UInt8")
    owner, other = shards.nodes
    select = f"SELECT count() FROM {table}"
    Client(owner.url).written("x", f"INSERT INTO {table} FORMAT TSV", b"1\n2\n")
    if forward == "true":
        assert MISSES.encode() in ask(other.url, body=select, chxa_txn="x").body
        Client(owner.url).prepare("x").ok()
        owner.stop()
    for statement in select, f"CREATE TEMPORARY TABLE tmp AS {select}":
        reply = ask(other.url, body=statement, chxa_txn="x", session_id="s")
        assert reply.status >= 400 and b"only that node can check" in reply.body, reply
    assert ask(other.url, body="SELECT 1", chxa_txn="x").ok().body == b"1\n"
    assert ask(other.url, body=select, chxa_txn="unknown").ok().body == b"0\n"
    if forward == "true":
        owner.start()
    Client(owner.url).prepare("x").ok()
    assert ask(other.url, body=f"{select} {OLD_ROWS}", chxa_txn="x").ok().body == b"0\n"
    Client(owner.url).commit("x").ok()
    assert ask(other.url, body=select, chxa_txn="x").ok().body == b"2\n"
