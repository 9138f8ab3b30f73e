# SPDX-License-Identifier: Apache-2.0
"""The matrices of test_crash.py, test_crash_shards.py and test_power.py for a transaction with `compact`.

At the end every row must be there once, and each partition must have got its rows in one part.
"""

import contextlib
import http.client
import itertools
import operator
import shutil

import pytest

import days
import versions
from crash_matrix import KINDS, ONLY_THESE, assert_visited, faults_of, tell_all, visited_by  # noqa: F401
from crash_stories import (  # noqa: F401
    life,  # noqa: F401
    rows_of,
    second,
    serial,
    world,
)
from fixtures import renew_time_limit
from life import PLACES
from power_machine import machine  # noqa: F401
from rest import until
from shard_stories import ROLES, pair  # noqa: F401
from steps import steps_in_code

STEPS = (*steps_in_code("FOR_COMPACT"), "carrier.", "prepare.sync", "prepare.record")

pytestmark = pytest.mark.own_account
serial = itertools.count(1)


def committed(call, write, xid):
    """Returns the record. Only a node that dies while it makes the rows durable may lose them."""
    for attempt in (xid, f"{xid}:again"):
        call(operator.methodcaller("begin", attempt, compact=True)).ok((200, 201))
        write(attempt)
        answer = call(operator.methodcaller("prepare", attempt))
        if answer.code != "PARTS_LOST" or "chxad ended while" not in answer.error["message"]:
            answer.ok()
            assert call(operator.methodcaller("commit", attempt)).ok()["heuristic"] is None
            return call(operator.methodcaller("get", attempt)).ok()
        call(operator.methodcaller("rollback", attempt)).ok()
    raise AssertionError(f"{xid}: rows are lost each time")


# ---- one node ----


def story_compact(world, fault):  # noqa: F811
    """A plain and a replicated table get two parts in each of three months."""
    firsts = [next(serial) * 20 for _ in range(2)]

    def write(xid):
        for (number, table), first in itertools.product(enumerate(world.tables), firsts):
            statement, rows = f"INSERT INTO {table} FORMAT CSV", rows_of(first, 20)
            world.life.call(operator.methodcaller("write", xid, statement, rows, f"w{number}.{first}")).ok()

    world.life.arm(fault)
    record = committed(world.life.call, write, f"compact:{firsts[0]}")
    assert (record["parts"], record["rows"]) == (6, 80), record
    for first in firsts:
        world.expect(first)


def visits_of(world, key):  # noqa: F811
    world.stories, world.only = {"compact": story_compact}, {"compact": STEPS}
    visits = visited_by(world, "compact", key)
    assert_visited(visits, (step for step in steps_in_code() if step.startswith(STEPS)))
    return visits


@pytest.mark.parametrize("engine_name,store_name,second", [(versions.USUAL, "sqlite", "MergeTree")])
def test_sample(world, engine_name, store_name, second):  # noqa: F811
    visits_of(world, (engine_name, store_name, second))
    faults = ["compact.link:after:crash:1", "compact.note:after:crash:2", "compact.note:after:lost:1"]
    tell_all(world, "compact", faults)


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name", [(versions.WHOLE, "sqlite"), (versions.USUAL, "zookeeper")])
@pytest.mark.parametrize("kind", KINDS)
def test_matrix(world, engine_name, store_name, kind):  # noqa: F811
    tell_all(world, "compact", faults_of(visits_of(world, (engine_name, store_name)), kind))


# ---- two shards ----


def story_shards(pair, fault):  # noqa: F811
    run = next(serial)
    keys = range(run * 100, run * 100 + 8)

    def write(xid):
        for half in (keys[:4], keys[4:]):
            statement, rows = f"INSERT INTO {pair.table} FORMAT CSV", "".join(f"{k},x\n" for k in half).encode()
            pair.call(operator.methodcaller("write", xid, statement, rows, f"w{half[0]}")).ok()

    with pair.fault(fault):
        record = committed(pair.call, write, f"compact:{run}")
        pair.expected += keys
        pair.check_rows()
    for branch in record["branches"]:
        own = pair.call(operator.methodcaller("get", branch["xid"])).ok()["writes"]
        assert sum(len(entry["parts"]) for entry in own) == 2, own  # of the table, and of the view's


@pytest.mark.big
@pytest.mark.parametrize("engine_name", [versions.USUAL])
@pytest.mark.parametrize("role", ROLES)
def test_shards(pair, engine_name, role):  # noqa: F811
    pair.stories = {"shards-compact": story_shards}
    pair.only = {"shards-compact": ("prepare.keep", "compact.merge", "compact.note", "compact.clear", "prepare.record")}
    tell_all(pair, "shards-compact", faults_of(visited_by(pair, "shards-compact", (engine_name, role)), "crash"))


# ---- power cuts ----


def cut_at(machine, replicated, place, names_first):  # noqa: F811
    """place: a fault point, or the request whose answer has just come. Returns what was visited."""
    print(f"cut at {place}, {names_first=}")
    engine, life, xid = machine.engine, machine.life, f"t{next(serial)}"  # noqa: F811
    name = f"{xid}_{machine.folder.name}"
    table = days.make(engine, name, "ReplicatedMergeTree" if replicated else "MergeTree")
    engine.query(f"INSERT INTO {table} SELECT 4, 0, number FROM numbers(100)")  # so that a replica still loads
    machine.disk.sync()
    life.arm(place if ":" in place else "")
    answered, client = [], life.client
    with contextlib.suppress(OSError, http.client.HTTPException):
        client.begin(xid, compact=True).ok(201)
        for body in (days.rows(1, 1, 2), days.rows(1, 1, first=3)):
            client.write(xid, days.insert(table), body).ok()
        for verb in ("prepare", "commit")[: 1 if place == "prepare" else 2]:
            getattr(client, verb)(xid).ok()
            answered.append(verb)
    assert place in answered or life.fired(), f"{place} was not visited"
    visits = life.visits()
    machine.cut(names_first)
    state = life.call(lambda c: c.get(xid)).ok()["state"]
    assert state == "Committed" or "commit" not in answered
    want = {**days.old(1, 2, 3), (4, 0): 100}
    if state in ("Initialized", "Aborting", "Aborted"):
        assert not answered
        life.call(lambda c: c.rollback(xid)).ok()
    else:
        answer = life.call(lambda c: c.commit(xid)).ok()
        assert (answer["heuristic"], answer["parts"]) == (None, 2)
        want |= {(1, 1): 6, (2, 1): 3}
    assert days.held(engine, table) == want, life.server.log_tail()
    until(lambda: not engine.staged(), engine.staged)
    assert engine.detached(name) == []
    return visits


@pytest.mark.parametrize("engine_name,store_name,replicated", [(versions.USUAL, "sqlite", False)])
def test_power_sample(machine, replicated):  # noqa: F811
    cut_at(machine, replicated, "prepare", names_first=True)


@pytest.mark.big
@pytest.mark.parametrize("engine_name", [versions.WHOLE, versions.USUAL])
@pytest.mark.parametrize("store_name,names_first", [("sqlite", True), ("zookeeper", False)])
@pytest.mark.parametrize("replicated", [False, True])
def test_power(machine, replicated, names_first):  # noqa: F811
    visits = cut_at(machine, replicated, "commit", names_first)
    places = [name for name in visits if name.startswith(STEPS) and name.endswith(PLACES[1:])]
    for place in filter(ONLY_THESE.match, ("prepare", *places)):
        renew_time_limit()
        cut_at(machine, replicated, place, names_first)


# ---- what only a compaction can meet ----


def written(client, table):
    xid = days.begin(client, compact=True)
    for run in (1, 2):
        client.write(xid, days.insert(table), days.rows(run, 1)).ok()
    return xid


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [(versions.USUAL, "sqlite")])
def test_after_the_store_has_lost_the_prepare(engine, life, home):  # noqa: F811
    """The journal lists the merged parts, so the node prepares them again."""
    table = days.make(engine, "t", days=(1,))
    xid = written(life.client, table)
    life.stop()
    shutil.copy(home / "chxa.db", home / "backup")
    life.start()
    life.call(lambda c: c.prepare(xid)).ok()
    life.stop()
    shutil.copy(home / "backup", home / "chxa.db")
    life.start()
    until(lambda: life.call(lambda c: c.get(xid))["state"] == "Prepared", life.server.log_tail)
    assert life.client.commit(xid).ok()["parts"] == 1
    assert days.held(engine, table) == {(1, 0): 3, (1, 1): 3, (1, 2): 3}


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [(versions.WHOLE, "sqlite")])
def test_a_restart_of_clickhouse_does_not_let_the_merge_apply_a_ttl(engine, life):  # noqa: F811
    definition = "ENGINE = ReplacingMergeTree ORDER BY k TTL t SETTINGS max_number_of_merges_with_ttl_in_pool = 0"
    table, xid = engine.make("t", "k UInt8, t Date", definition), days.begin(life.client, compact=True)
    for body in (b"1\t2000-01-01\n", b"2\t2100-01-01\n"):
        life.client.write(xid, days.insert(table), body).ok()
    until(lambda: int(engine.value("SELECT uptime()")) > 1)
    life.arm("compact.count:before:delay=3000")
    life.client.prepare(xid, wait_ms=0).ok(202)
    until(life.fired)
    life.server.freeze()
    engine.server.kill()
    engine.server.spawn()
    engine.server.wait_up()
    life.server.thaw()
    life.call(lambda c: c.prepare(xid)).ok()
    assert [part["rows"] for write in life.client.get(xid)["writes"] for part in write["parts"]] == [2]
    life.client.rollback(xid).ok()
