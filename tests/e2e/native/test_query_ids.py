# SPDX-License-Identifier: Apache-2.0
"""A client's query id guards its INSERT against a second run, and KILL QUERY finds it. On both ports."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from callers import PLAIN, engine  # noqa: F401
from clickhouse_driver.errors import ServerException
from clickhouse_http import ask
from native_clients import driver, keys, port_of, start_native  # noqa: F401
from rest import Client, until
from sql_session import Session

COLUMNS, DEFINITION = "k UInt32", PLAIN
ENDLESS = "SELECT 30 + sleepEachRow(0.05) FROM numbers(10000) SETTINGS max_block_size = 1"
KILL = "KILL QUERY WHERE query_id = 'nightly'"
BUSY, ALREADY_RUNNING, CANCELLED = 202, 216, 394

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def node(start_native):  # noqa: F811
    return start_native(implicit_transactions="true")


@pytest.fixture
def pool():
    pool = ThreadPoolExecutor(1)
    yield pool
    pool.shutdown(wait=False)


def run(engine, node, port, statement, query_id="nightly", user="ann", **settings):
    """Returns the number of its exception, or 0."""
    if port == "http":
        reply = ask(node.url, body=statement, query_id=query_id, user=user, **settings)
        return 0 if reply.status == 200 else reply.exception
    try:
        driver(port_of(node), engine, user=user).execute(statement, query_id=query_id, settings=settings)
    except ServerException as error:
        return error.code
    return 0


def runs_as(engine):
    return engine.query("SELECT user FROM system.processes WHERE query_id = 'nightly'").strip()


@pytest.mark.sample(1)
@pytest.mark.parametrize("port", ["http", "native"])
@pytest.mark.parametrize("slow_part", ["select", pytest.param("view", marks=pytest.mark.slow)])
def test_a_second_run_and_kill_query(engine, node, table, pool, port, slow_part):
    statement = f"INSERT INTO {table} {ENDLESS if slow_part == 'select' else 'SELECT 1'}"
    if slow_part == "view":
        select = f"SELECT k FROM {table} WHERE k NOT IN ({ENDLESS})"
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} {PLAIN} AS {select}")
    first = pool.submit(run, engine, node, port, statement)
    until(lambda: runs_as(engine) == ("ann" if slow_part == "select" else "default"), node.log_tail)
    assert run(engine, node, "native", statement) == ALREADY_RUNNING
    assert run(engine, node, "http", statement) == (BUSY if port == "http" else ALREADY_RUNNING)
    assert run(engine, node, port, KILL, "", user="rob") != 0 and runs_as(engine)
    assert run(engine, node, port, KILL, "") == 0
    assert (first.result(), keys(engine, table)) == (CANCELLED, [])
    assert run(engine, node, port, f"INSERT INTO {table} SELECT 2", chxa_views="skip") == 0
    assert keys(engine, table) == [2]


def test_an_upload_of_plain_rows(engine, node, table):
    session = Session(node, user="ann", query_id="nightly").begin()
    with session.inserting(table) as finish:
        assert run(engine, node, "http", f"INSERT INTO {table} VALUES (3)") == ALREADY_RUNNING
        Client(node.url).begin("named").ok(201)
        assert run(engine, node, "http", f"INSERT INTO {table} VALUES (4)", chxa_txn="named") == 0
        assert run(engine, node, "http", f"{KILL} SYNC;", "") == 0
        assert finish().exception == CANCELLED
    session.fails("COMMIT", "Aborted")
    assert keys(engine, table) == []


@pytest.mark.slow
def test_replace_running_query(engine, node, table, pool):
    first = pool.submit(run, engine, node, "native", f"INSERT INTO {table} {ENDLESS}")
    until(lambda: runs_as(engine))
    assert run(engine, node, "native", f"INSERT INTO {table} SELECT 1", replace_running_query=1) == 0
    assert (first.result(), keys(engine, table)) == (CANCELLED, [1])
    until(lambda: not runs_as(engine))


@pytest.mark.slow
def test_a_restart_still_stops_the_statements_of_its_account(engine, node, table, pool):
    pool.submit(run, engine, node, "http", f"INSERT INTO {table} {ENDLESS}", user="default")
    until(lambda: runs_as(engine))
    node.bury()
    node.start()
    until(lambda: not runs_as(engine))


@pytest.mark.parametrize("place", ["default", pytest.param("view", marks=pytest.mark.slow)])
def test_each_insert_of_a_batch_stores_its_own_id(engine, node, table, place):
    ids = engine.make("ids", "k UInt32, id String DEFAULT query_id()", PLAIN)
    if place == "view":
        select = f"SELECT k, initialQueryID() AS id FROM {table}"
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {ids} AS {select}")
    insert = f"INSERT INTO {table if place == 'view' else ids} (k) VALUES"
    Client(node.url).begin("load", batch=True).ok(201)
    native = driver(port_of(node), engine, settings={"chxa_txn": "load"})
    for k in range(3):
        native.execute(insert, [(k,)], query_id=f"id{k}")
    for k in range(3, 6):
        assert run(engine, node, "http", f"{insert} ({k})", f"id{k}", "default", chxa_txn="load") == 0
    reply = ask(node.url, body=f"{insert} (9)", query_id="id9", user="ann", chxa_txn="load", replace_running_query=1)
    assert b"leave that setting out" in reply.body
    Client(node.url).commit("load").ok()
    assert engine.rows(f"SELECT * FROM {ids} ORDER BY k") == [[str(k), f"id{k}"] for k in range(6)]
