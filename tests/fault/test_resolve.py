# SPDX-License-Identifier: Apache-2.0
"""kill -9 in each step of what an operator does to a blocked commit, and of an owner that comes back to obey: what is given
up is in no table and in no detached/, what is not is there once, and the rows that were given up are set aside.
"""
import concurrent.futures
import contextlib
import itertools
import sqlite3

import pytest

import servers
from rest import Client, until
from tables import Engine
from half_committed import COLUMNS, DEFINITION, Half, forgets_soon
from life import Life, abandon
from crash_matrix import PAIRS
from crash_stories import dies, rows_of
from resolving import convert, discard, lost_parts

_numbers = itertools.count(1)


@pytest.fixture
def home(engine, home):
    yield home
    engine.clean_staged()


@pytest.fixture
def other(lab, engine_name, folder):
    """A second node's ClickHouse."""
    other = Engine(lab.beside(engine_name), f"dbother{next(_numbers)}")
    other.clean_staged()
    yield other
    other.clean_staged()


REPLICATED = "ENGINE = ReplicatedMergeTree('/tables/resolve%d', '{replica}') PARTITION BY toYYYYMM(d) ORDER BY a"


@pytest.mark.sample(6)
@pytest.mark.parametrize(
    "engine_name,store_name,replicated",
    [("18.16", "zookeeper", False), ("18.16", "zookeeper", True), ("26.12", "zookeeper", False), ("26.12", "zookeeper", True)],
)
@pytest.mark.parametrize(
    "fault", [None, "commit.look:after", "commit.retreat:before", "commit.retreat:sent", "commit.retreat:after",
              "commit.clear:before", "commit.clear:sent", "commit.clear:after"],
)
def test_owner_returns_with_parts_in_detached(engine, store, replicated, other, home, fault):
    """It died in a commit when its parts stood in detached/; an operator gave it up; it comes back, and dies again."""
    definition = REPLICATED % next(_numbers) if replicated else DEFINITION
    half = Half(engine, store, home, definition)
    n2 = servers.Chxad(home / "n2", "n2", store, other.server, {"session_timeout_ms": 1000})
    n2.start()
    try:
        answer = abandon(Client(n2.url), half.xid).ok()
        assert answer["state"] == "Committed" and answer["heuristic"] == "hazard", answer
        assert len(engine.detached(half.name)) == 3
        if fault:
            half.start(fault)
        half.start()
        until(lambda: len(lost_parts(engine)) == 3, half.life.server.log_tail)
        assert engine.staged_parts() == [], half.life.server.log_tail(40)
        assert engine.detached(half.name) == [] and engine.count(half.table) == 0
        assert half.life.client.commit(half.xid).ok()["heuristic"] == "hazard"
        half.life.restart()
        assert engine.count(half.table) == 0 and len(lost_parts(engine)) == 3
        half.life.stop()
    finally:
        n2.stop()


@pytest.mark.sample(2)
@pytest.mark.parametrize("engine_name,store_name", PAIRS)
@pytest.mark.parametrize("replicated", [False, True])
@pytest.mark.parametrize("restarted", [False, True])
def test_discard_when_a_half_filled_table_is_gone(engine, store, home, replicated, restarted):
    """One of three parts is attached, by this process or an earlier one. Then the table is renamed."""
    name = f"half{next(_numbers)}"
    table = engine.make(name, COLUMNS, REPLICATED % next(_numbers) if replicated else DEFINITION)
    away = engine.table(f"{name}_away")
    life = Life(home / "chxad", store, engine, attach_parts_max=1)
    life.client.prepared(name, f"INSERT INTO {table} FORMAT CSV", rows_of(0, 21))
    if restarted:
        life.arm("commit.attach:after")
        dies(life, lambda client: client.commit(name))
    life.arm(f"commit.move:before:delay=2000:{1 if restarted else 2}")
    if restarted:
        life.start()
    life.client.commit(name, wait_ms=0).ok(202)
    until(life.fired, pause=0.01)
    engine.query(f"RENAME TABLE {table} TO {away}")
    life.client.commit(name).fails("BLOCKED")
    answer = discard(life.client, name).ok()
    assert answer["state"] == "Committed" and engine.count(away) == 7
    assert answer["heuristic"] == "hazard" or (answer["heuristic"], answer["discarded_rows"]) == ("mixed", 14), answer
    life.stop()


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
@pytest.mark.parametrize("step,heuristic,rows", [("decide", "rolled_back", 0), ("attach", "hazard", 20)])
def test_discard_does_not_deny_rows_that_may_be_attached(engine, store, home, step, heuristic, rows):
    """The table is renamed while chxad is down. A client that hears "rolled_back" writes all rows again."""
    half = Half(engine, store, home, fault=f"commit.{step}:after")
    away = engine.table(f"{half.name}_away")
    engine.query(f"RENAME TABLE {half.table} TO {away}")
    half.start()
    half.life.client.commit(half.xid).fails("BLOCKED")
    assert (discard(half.life.client, half.xid).ok()["heuristic"], engine.count(away)) == (heuristic, rows)
    half.life.stop()


@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite"), ("18.16", "zookeeper")])
def test_convert_what_a_replica_lacks(engine, store, home):
    """The first of three parts was attached, the second could not be cloned; then came an ALTER."""
    name = f"half{next(_numbers)}"
    table = engine.make(name, COLUMNS, REPLICATED % next(_numbers) + forgets_soon(engine))
    life = Life(home / "chxad", store, engine, attach_parts_max=1)
    client = life.client
    client.prepared(name, f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    life.arm("commit.clone:before:delay=2000:2,commit.clone:before:error:2")
    client.commit(name, wait_ms=0).ok(202)
    until(lambda: life.visits()["commit.clone:before"] >= 2, seconds=60, pause=0.01)
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN s FixedString(3)")
    client.commit(name).fails("BLOCKED")
    until(lambda: "was altered" in client.get(name).ok()["reason"])  # the first reason is the failed clone
    assert 0 < engine.count(table) < 20
    until(lambda: engine.value(f"SELECT count() FROM system.parts WHERE table = '{name}' AND NOT active") == "0", seconds=60)
    assert convert(client, name).ok()["state"] == "Committed"
    assert engine.value(f"SELECT count(), uniqExact(a), sum(a) FROM {table}").split() == ["20", "20", "190"]
    life.stop()
    engine.clean_staged()


@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
def test_a_rollback_goes_before_a_conversion(engine, store, home):
    """It was answered 202: what it was for must not appear later."""
    name = f"late{next(_numbers)}"
    table = engine.make(name, COLUMNS, DEFINITION)
    life = Life(home / "chxad", store, engine)
    client = life.client
    client.prepared(name, f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN s FixedString(3)")
    client.commit(name).fails("BLOCKED")
    life.arm("convert.write:before:delay=1000")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        converted = pool.submit(convert, client, name)
        until(life.fired, pause=0.01)
        client.rollback(name, wait_ms=0).ok(202)
        converted.result(60).fails("BLOCKED")
    assert client.rollback(name).ok()["state"] == "Aborted" and engine.count(table) == 0
    life.stop()


@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
def test_a_table_is_gone_after_its_conversion(engine, store, home):
    """The converted rows are in it, so the commit has no use for the table any more."""
    half = Half(engine, store, home)
    engine.query(f"ALTER TABLE {half.table} MODIFY COLUMN s FixedString(3)")
    half.life.server.extra = {"CHXA_FAULT": "commit.follow:after"}
    half.life.start()
    half.life.client.commit(half.xid).fails("BLOCKED")
    half.die(lambda: convert(half.life.client, half.xid))
    assert engine.count(half.table) == 20
    engine.query(f"DROP TABLE {half.table}")
    half.start()
    assert half.life.client.commit(half.xid).ok()["state"] == "Committed"
    half.life.stop()


@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
def test_restored_rows_get_the_whole_retention(engine, store, home):
    """It counts from the end of the restored transaction, not from the end of the old one."""
    half = Half(engine, store, home, fault="commit.decide:after")
    half.replace(COLUMNS, DEFINITION)
    half.life.server.extra = {"CHXA_FAULT": "commit.clear:before"}
    half.life.start()
    half.life.client.commit(half.xid).fails("BLOCKED")
    half.die(lambda: discard(half.life.client, half.xid))
    half.put_back()
    half.start()
    half.life.client.request("POST", f"/v1/lost?name=t-{half.xid}").ok()
    half.life.client.commit(f"{half.xid}:restored").ok()
    half.life.stop()
    with contextlib.closing(sqlite3.connect(store.split(":", 1)[1])) as db:
        ages = dict(db.execute("SELECT xid, json_extract(record, '$.finished_age_ms') FROM txns"))
    assert ages[f"{half.xid}:restored"] != ages[half.xid]


@pytest.mark.sample(2)
@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite"), ("18.16", "zookeeper")])
@pytest.mark.parametrize("place", ["create:before", "write:sent", "drop:after"])
def test_killed_in_the_second_round_of_a_conversion(engine, store, home, place):
    """The first round's rows are staged already. The next conversion neither doubles nor reorders them."""
    name = f"rounds{next(_numbers)}"
    table = engine.make(name, "k UInt8, n Int32", "ENGINE = ReplacingMergeTree ORDER BY k")
    engine.query(f"SYSTEM STOP MERGES {table}")
    life = Life(home / "chxad", store, engine, auto_convert="false")
    life.client.begin(name).ok(201)
    for n in (1, 2, 3):
        life.client.write(name, f"INSERT INTO {table} FORMAT CSV", f"1,{n}\n".encode()).ok()
    life.client.prepare(name).ok()
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN n Int64")
    life.client.commit(name).fails("BLOCKED")
    life.arm(f"convert.{place}:crash:2")
    assert life.call(lambda client: convert(client, name)).ok()["state"] == "Committed"
    assert life.fired()
    assert engine.count(table) == 3 and engine.rows(f"SELECT n FROM {table} FINAL") == [["3"]]
    life.stop()
