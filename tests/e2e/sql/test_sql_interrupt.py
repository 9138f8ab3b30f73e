# SPDX-License-Identifier: Apache-2.0
"""ROLLBACK works in its own session while a statement runs."""

import contextlib
import http.client
import subprocess
import threading
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from clients import python_client
from fixtures import sqlite as store_name  # noqa: F401
from meddling_proxy import Proxy
from rest import Client, at_once, read_response, split_url, until
from sql_session import INVALID_TRANSACTION, SESSION_IS_LOCKED, Session, insert, keys, markers

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY k"
ENDLESS = "SELECT number + sleepEachRow(0.1) AS endless FROM numbers(100000) SETTINGS max_block_size = 1"
RUNNING = "FROM system.processes WHERE query LIKE '%AS end' || 'less%'"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def assert_free(engine, session, table):
    assert (session.state, markers(engine)) == ("Aborted", [])
    session.run("BEGIN", insert(table, 7), "COMMIT")
    assert keys(engine, table) == [7]
    assert Client(session.node.url).metrics("unasked_rollbacks_total") == [0]


@pytest.mark.parametrize("statement", ["ROLLBACK", "ROLLBACK PREPARED 'job'"])
def test_an_upload_is_stopped(engine, node, table, statement):
    session = Session(node).begin("job")
    session.run(insert(table, 90))
    with session.inserting(table) as finish:
        session.fails("ROLLBACK PREPARED 'other'", number=SESSION_IS_LOCKED)
        session.fails("ROLLBACK", number=SESSION_IS_LOCKED, chxa_txn="other")
        session.run(statement)
        assert finish().exception == INVALID_TRANSACTION
    assert_free(engine, session, table)


def test_an_insert_select_is_stopped_by_several_at_once(engine, node, table):
    session = Session(node).begin()
    with ThreadPoolExecutor() as pool:
        running = pool.submit(session.fails, f"INSERT INTO {table} {ENDLESS}", "a ROLLBACK of its session")
        until(lambda: engine.rows(f"SELECT 1 {RUNNING}"))
        at_once(3, lambda _: session.run("ROLLBACK"))
        running.result()
    until(lambda: not engine.rows(f"SELECT 1 {RUNNING}"))
    assert_free(engine, session, table)


def test_a_read_whose_rows_have_begun_is_cut_off(engine, node, table):
    session = Session(node).begin()
    session.run(insert(table, 90))
    url = f"{node.url}/?{urllib.parse.urlencode(session.parameters)}"
    try:
        with urllib.request.urlopen(url, ENDLESS.encode(), timeout=90) as response:
            session.run("ROLLBACK")
            with pytest.raises(http.client.IncompleteRead):
                response.read()
    finally:
        engine.query("KILL QUERY WHERE query LIKE '%AS end' || 'less%' SYNC")
    assert_free(engine, session, table)


def test_a_read_is_not_waited_for(engine, node, table):
    session = Session(node).begin()
    session.run(insert(table, 90))
    with ThreadPoolExecutor() as pool:
        running = pool.submit(session.fails, f"SELECT sum(endless) FROM ({ENDLESS})", "a ROLLBACK of its session")
        until(lambda: engine.rows(f"SELECT 1 {RUNNING}"))
        try:
            session.run("ROLLBACK")
            running.result()
        finally:
            engine.query("KILL QUERY WHERE query LIKE '%AS end' || 'less%' SYNC")
    assert_free(engine, session, table)


def test_a_statement_that_has_not_arrived_is_not_waited_for(engine, node, table):
    session = Session(node).begin()
    target = urllib.parse.urlencode(session.parameters)
    with Client(node.url).raw() as stalled:
        head = f"POST /?{target} HTTP/1.1\r\nHost: x\r\nContent-Length: 99\r\nExpect: 100-continue\r\n\r\n"
        stalled.sendall(head.encode())
        assert stalled.recv(100).startswith(b"HTTP/1.1 100")
        session.run("ROLLBACK")
        assert b"a ROLLBACK of its session" in read_response(stalled).body
    assert_free(engine, session, table)


def test_a_commit_is_waited_for(engine, start_node, table):
    attaches, may_attach = threading.Event(), threading.Event()
    proxy = Proxy(split_url(engine.server.url)[1], b"ATTACH PART", lambda: (attaches.set(), may_attach.wait()))
    with contextlib.closing(proxy), ThreadPoolExecutor() as pool:
        node = start_node(engine, "sqlite", clickhouse=proxy.url)
        session = Session(node).begin()
        committing = pool.submit(session.run, insert(table, 1), "COMMIT")
        assert attaches.wait(90)
        target = urllib.parse.urlencode({**session.parameters, "query": "ROLLBACK", "send_progress_in_http_headers": 1})
        with Client(node.url).raw() as late:
            head = "Host: x\r\nUser-Agent: curl/8.5.0\r\nContent-Length: 0\r\n"
            late.sendall(f"POST /?{target} HTTP/1.1\r\n{head}\r\n".encode())
            is_waiting = late.recv(100).startswith(b"HTTP/1.1 100")
            may_attach.set()
            assert is_waiting and b"the rows are stored" in read_response(late).body
        committing.result()
        session.run("BEGIN", insert(table, 2), "COMMIT")
        node.stop()
    assert keys(engine, table) == [1, 2]


CONNECT = """
import sys, clickhouse_connect

def rows():
    yield b"90\\n" * 1500000
    raise OSError("the source failed")

client = clickhouse_connect.get_client(dsn=sys.argv[1], settings={"chxa_txn_required": 1})
for key in range(3):
    client.command("BEGIN TRANSACTION")
    try:
        client.raw_insert(sys.argv[2], ["k"], rows(), fmt="CSV")
    except Exception as error:
        assert "the source failed" in repr(error) + repr(error.__cause__), error
        client.command("ROLLBACK")
    for statement in ("BEGIN TRANSACTION", f"INSERT INTO {sys.argv[2]} VALUES ({key})", "COMMIT"):
        client.command(statement)
"""


@pytest.mark.slow
def test_a_source_that_fails_in_clickhouse_connect(engine, node, table):
    subprocess.run([python_client() / "venv" / "bin" / "python", "-c", CONNECT, node.url, table], check=True)
    assert keys(engine, table) == [0, 1, 2]
