# SPDX-License-Identifier: Apache-2.0
"""The steps of server/op/dedup: each is in a story, and the matrix repeats the stories with a fault in each step.

test_retried_crash.py has the crashes in the begins and commits that these steps start.
"""

import collections
import concurrent.futures
import functools
import http.client
import secrets

import pytest

from callers import new_name
from clickhouse_http import ask
from crash_matrix import KINDS, assert_visited, faults_of
from fixtures import renew_time_limit, store_uri
from life import Chxad, Life
from native_clients import driver, port_of
from rest import Client, until
from sql_session import Session, insert, keys
from steps import steps_in_code

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

STEPS = steps_in_code("FOR_DEDUP")
SHARD_STEPS = {
    "kept_rows_nodes.owner",
    "kept_rows_nodes.nodes",
    "kept_rows_nodes.other",
}
OPTIONS = {"implicit_transactions": "true"}
PLAIN = "ENGINE = MergeTree ORDER BY k"
WINDOW = f"{PLAIN} SETTINGS non_replicated_deduplication_window = 100"
REPLICATED = "ENGINE = ReplicatedMergeTree('/dedup/{database}/{table}', 'r') ORDER BY k"
DELETE = "ALTER TABLE {} DELETE WHERE k = {} SETTINGS mutations_sync = 2"


@pytest.fixture
def life(engine, home):
    started = Life(home, f"sqlite:{home}/chxa.db", engine, **OPTIONS)
    yield started
    started.stop()


def ship(life, table, values, **settings):
    """Sends an INSERT until it gets a final response, and restarts a node that has died."""

    def is_answered():
        try:
            reply = ask(life.server.url, body=f"INSERT INTO {table} VALUES {values}", **settings)
        except (OSError, http.client.HTTPException):
            life.buried()
            return False
        assert reply.status in (200, 503), reply
        return reply.status == 200

    until(is_answered, life.server.log_tail)


def story_batch(life, engine):
    """A repeat is dropped while the rows are there, and stored after their DELETE."""
    table = engine.make(new_name(), "k UInt32", REPLICATED)
    for _ in range(2):
        ship(life, table, "(1)")
        assert keys(engine, table) == [1]
    engine.query(f"INSERT INTO {table} VALUES (2)")
    engine.query(f"SYSTEM SYNC REPLICA {table}")  # or the OPTIMIZE may wait 30 seconds for the queue
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    engine.query(DELETE.format(table, 1))
    ship(life, table, "(1)")
    assert keys(engine, table) == [1, 2]


def story_token(life, engine):
    """The first try went directly to ClickHouse."""
    table = engine.make(new_name(), "k UInt32", REPLICATED)
    engine.query(f"INSERT INTO {table} VALUES (1)", settings={"insert_deduplication_token": "a"})
    ship(life, table, "(1)", insert_deduplication_token="a")
    assert keys(engine, table) == [1]


def story_renamed(life, engine):
    """A token is known under another table's name."""
    table, renamed = engine.make(new_name(), "k UInt32", WINDOW), engine.table(new_name())
    ship(life, table, "(1)", insert_deduplication_token="a")
    engine.query(f"RENAME TABLE {table} TO {renamed}")
    ship(life, renamed, "(1)", insert_deduplication_token="a")
    assert keys(engine, renamed) == [1]
    engine.query(f"TRUNCATE TABLE {renamed}")
    ship(life, renamed, "(1)", insert_deduplication_token="a")
    assert keys(engine, renamed) == [1]


def story_views(life, engine):
    """A view deduplicates by itself, behind a table that does so too, and behind one that does not."""
    for definition, tries in (WINDOW, 2), (PLAIN, 1):
        source, target = (engine.make(new_name(), "k UInt32", own) for own in (definition, WINDOW))
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} TO {target} AS SELECT k FROM {source}")
        for _ in range(tries):
            ship(life, source, "(1)", deduplicate_blocks_in_dependent_materialized_views=1)
        assert keys(engine, target) == [1]


def story_truncated(life, engine):
    """A table whose merges can cancel rows takes a batch again after a TRUNCATE."""
    table = engine.make(new_name(), "k UInt32", WINDOW.replace("Merge", "SummingMerge"))
    ship(life, table, "(1)")
    engine.query(f"TRUNCATE TABLE {table}")
    ship(life, table, "(1)")
    assert keys(engine, table) == [1]


def story_query_id(life, engine):
    """An INSERT with a known query id is a retry while its rows are there, and a new run after their DELETE."""
    replica, table = (engine.make(new_name(), "k UInt32", own) for own in (REPLICATED, PLAIN))
    for target in replica, replica, table:
        ship(life, target, "(1)", query_id=target, insert_deduplicate=0)
        assert keys(engine, target) == [1]
    engine.query(f"INSERT INTO {table} VALUES (2)")
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    engine.query(DELETE.format(table, 1))
    ship(life, table, "(1)", query_id=table, insert_deduplicate=0)
    assert keys(engine, table) == [1, 2]


def story_load(life, engine):
    """The replay of a named load asks whether its rows are still there."""
    xid = new_name()
    table = engine.make(xid, "k UInt32", PLAIN)
    life.client.begin(xid).ok(201)
    life.client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"1\n").ok()
    life.client.commit(xid).ok()
    life.call(lambda c: c.request("POST", c.path(xid, "check-rows"))).ok()


def story_job(life, engine):
    """A load has a file that is stored already, a new one, and a copy of that."""
    table = engine.make(new_name(), "k UInt32", REPLICATED)
    for rows in [b"1\n"], [b"1\n", b"2\n", b"2\n"]:
        xid = f"load:files:{secrets.token_hex(8)}"
        life.call(lambda c, xid=xid: c.begin(xid))
        for place, body in enumerate(rows):
            life.call(functools.partial(Client.write, xid=xid, statement=f"INSERT INTO {table} FORMAT TSV", body=body,
                                        write_id=str(place))).ok()
        answer = life.call(lambda c, xid=xid: c.commit(xid)).ok()
    assert (answer["repeats"]["count"], keys(engine, table)) == (2, [1, 2])


STORIES = (story_job, story_batch, story_token, story_renamed, story_views, story_truncated, story_query_id, story_load)


def assert_reached(visits, steps):
    """A step that loads a table starts no effect here, because the write has just put that table into the cache."""
    cached = steps.intersection(steps_in_code("STEP_CACHED"))
    assert not [step for step in steps if not visits[f"{step}:before"]]
    assert_visited(visits, steps - cached)


def test_every_step_of_one_node_is_visited(life, engine):
    life.arm("retried_batch.commit:before:crash")  # it leaves a transaction open
    for story in STORIES:
        story(life, engine)
    assert life.deaths == 1
    assert_reached(life.visits(), set(STEPS) - SHARD_STEPS)


def test_a_drop_survives_a_kill(life, engine):
    """The first drop is that of the copy, and the second follows the store's refusal."""
    places = [f"{step}:{place}" for step in ("note", "clear") for place in ("before", "sent", "after")]
    for fault in [*(f"{place}:crash:2" for place in places), "note:after:crash:1", "note:after:lost:2",
                  "clear:before:error:2"]:
        life.arm(f"drop_repeats.{fault}")
        story_job(life, engine)
        assert life.fired(), fault


def test_racing_retries_beside_kills_are_stored_once(engine, lab, home):
    """Three clients send each job until it succeeds. It has a mark that all jobs share, and a view."""
    life = Life(home, store_uri("zookeeper", lab, home), engine, **OPTIONS)
    facts, marks = (engine.make(name, "k UInt32", REPLICATED) for name in ("facts", "marks"))
    seen = engine.make("seen", "k UInt32", PLAIN)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {seen} AS SELECT k FROM {facts}")
    faults = "commit.decide:sent", "commit.attach:sent", "drop_repeats.note:sent", "commit.record:before"

    def succeeds(key, is_implicit):
        statements = [insert(facts, key)] if is_implicit else ["BEGIN", insert(facts, key), insert(marks, 0), "COMMIT"]
        session = Session(life.server)
        try:
            return all(session.send(statement).status == 200 for statement in statements)
        except (OSError, http.client.HTTPException):
            return False

    try:
        for key, fault in enumerate(faults):
            life.arm(fault)
            with concurrent.futures.ThreadPoolExecutor(3) as pool:
                clients = [pool.submit(until, functools.partial(succeeds, key, place == 0)) for place in range(3)]
                life.buried()
            assert [client.exception() for client in clients] == [None] * 3, fault
        assert [keys(engine, table) for table in (facts, seen, marks)] == [list(range(len(faults)))] * 2 + [[0]]
    finally:
        life.server.kill()


@pytest.mark.parametrize("story", [story_token, story_query_id])
def test_a_retry_is_compared_although_a_crash_has_taken_its_hashes(life, engine, story):
    life.arm("rows_left.table:before:crash")
    story(life, engine)
    assert life.deaths == 1


def test_such_a_retry_on_the_native_port(engine, home):
    ports = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{engine.server.tcp_port}"}
    life = Life(home, f"sqlite:{home}/chxa.db", engine, **ports, **OPTIONS)
    table, token = engine.make("t", "k UInt32", REPLICATED), {"insert_deduplication_token": "a"}

    def send():
        driver(port_of(life.server), engine).execute(f"INSERT INTO {table} VALUES", [(1,)], settings=token)

    try:
        engine.query(f"INSERT INTO {table} VALUES (1)", settings=token)
        life.arm("rows_left.table:before:crash")
        with pytest.raises((EOFError, OSError)):
            send()
        life.buried()
        send()
        assert keys(engine, table) == [1]
    finally:
        life.stop()


def test_every_step_of_shards_is_visited(start_shards, home, monkeypatch):
    trace = home / "trace"
    monkeypatch.setattr(Chxad, "extra", {"CHXA_FAULT_TRACE": str(trace)})
    shards = start_shards(kind=Chxad, **OPTIONS)
    table = shards.make("t", "k UInt32", order=WINDOW.removeprefix("ENGINE = MergeTree"))

    def send(query_id):
        return ask(shards.nodes[0].url, body=f"INSERT INTO {table} VALUES (1), (2)", query_id=query_id).status

    ask(shards.nodes[0].url, body=f"INSERT INTO {table} VALUES (3), (4)", insert_deduplication_token="a").ok()
    assert [send("first"), send("second"), send("first")] == [200, 200, 200]
    shards.nodes[1].stop()
    assert send("first") == 503
    assert shards.counts("t_local") == [2, 2]
    assert_reached(collections.Counter(trace.read_text().split()), SHARD_STEPS)


@pytest.mark.parametrize("patience_ms", [30_000, 50])
def test_told_to_stop_before_rows_are_compared(engine, home, patience_ms):
    """The scratch tables are closed while the request still runs. With little patience, it is cut off too."""
    life = Life(home, f"sqlite:{home}/chxa.db", engine, stop_timeout_ms=patience_ms, **OPTIONS)
    table = engine.make("t", "k UInt32", WINDOW)
    named = {"body": insert(table, 1), "query_id": table, "insert_deduplicate": 0}
    try:
        ask(life.server.url, **named).ok()
        for statement in insert(table, 2), f"OPTIMIZE TABLE {table} FINAL", DELETE.format(table, 2):
            engine.query(statement)
        life.arm("rows_left.table:before:delay=1500")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            sent = pool.submit(ask, life.server.url, **named)
            until(life.fired, pause=0.01)
            life.stop()
        assert sent.exception() or sent.result().status == 503
        assert keys(engine, table) == [1]
    finally:
        life.server.kill()


def test_a_token_is_known_after_a_slow_commit_and_a_rename(life, engine):
    """The part's time then lies a second before the end of its commit."""
    table, renamed = engine.make("t", "k UInt32", REPLICATED), engine.table("u")
    life.arm("commit.verify:before:delay=1100")
    ship(life, table, "(1)", insert_deduplication_token="a")
    assert life.fired()
    engine.query(f"RENAME TABLE {table} TO {renamed}")
    reply = ask(life.server.url, body=f"INSERT INTO {renamed} VALUES (1)", insert_deduplication_token="a")
    assert keys(engine, renamed) == [1]
    assert reply.status == 200


@pytest.mark.big
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("story", STORIES)
def test_matrix(life, engine, story, kind):
    story(life, engine)
    for fault in faults_of(life.visits(), kind):
        if fault.split(":")[0] in STEPS and fault.endswith(":1"):
            print(fault)
            renew_time_limit()
            life.arm(fault)
            story(life, engine)
