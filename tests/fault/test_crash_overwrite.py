# SPDX-License-Identifier: Apache-2.0
"""The matrices of test_crash.py, test_crash_shards.py and test_power.py for an overwrite, and what only it can meet.

At the end each replaced partition must have the new rows once and no old row, and every other one what it had.
"""

import contextlib
import http.client
import itertools
import operator
import shutil

import pytest

import days
import versions
from altered import ALTERED_STEPS, alter_after_decision
from crash_matrix import KINDS, ONLY_THESE, assert_visited, faults_of, sample_of, tell_all, visited_by
from crash_stories import (
    OneNode,
    life,  # noqa: F401
    rows_of,
    serial,
)
from fixtures import renew_time_limit, store_uri
from life import PLACES
from power_machine import machine  # noqa: F401
from rest import until
from shard_stories import ROLES, pair  # noqa: F401
from steps import steps_in_code

PLAIN, REPLICATED = "MergeTree", "ReplicatedMergeTree('PATH', '{replica}')"
STEPS = (*steps_in_code("FOR_OVERWRITE"), "carrier.", "write.record", "commit.decide", "commit.record", "commit.clear")
DROP_STEPS = (
    *(f"write.{step}" for step in ("profile", "size", "overwrite")),
    *(f"commit.{step}" for step in "check list decide replace seal move send attach settle record".split()),
)

pytestmark = pytest.mark.own_account
serial = itertools.count(1)


# ---- one node ----


def until_promised(call, write, xid, verbs):
    """Writes and ends it; and all of it again if a node died while it made the rows durable."""
    for attempt in (xid, f"{xid}:again"):
        call(operator.methodcaller("begin", attempt)).ok((200, 201))
        write(attempt)
        for verb in verbs:
            answer = call(operator.methodcaller(verb, attempt))
            if answer.code == "PARTS_LOST" and "chxad ended while" in answer.error["message"]:
                call(operator.methodcaller("rollback", attempt)).ok()
                break
            assert answer.ok()["heuristic"] is None, answer
        else:
            return
    raise AssertionError(f"{xid}: rows are lost each time")


def story_overwrite(world, fault):
    """Both tables lose three months to new rows, and a fourth one to none."""
    first = next(serial) * 20
    for table in world.tables:
        world.engine.query(f"INSERT INTO {table} VALUES ('2024-01-01', 1, 'old'), ('2024-04-01', 2, 'old')")
    days.mutate_twice(world.engine, world.tables[0])

    def write(xid):
        for number, value in enumerate(("202401,202402,202403,202404", "all")):
            statement, rows = f"INSERT INTO {world.tables[number]} FORMAT CSV", rows_of(first, 20)
            options = {"overwrite": value, "allow_empty": 1}
            world.life.call(operator.methodcaller("write", xid, statement, rows, f"w{number}", **options)).ok()

    world.life.arm(fault)
    until_promised(world.life.call, write, f"overwrite:{first}", ("prepare", "commit"))
    world.expected = []
    world.expect(first)


def story_drops(world, fault):
    """Both tables lose a month to new rows and one to none, and get rows for two more months."""
    first = next(serial) * 20
    for table in world.tables:
        world.engine.query(f"TRUNCATE TABLE {table}")
        world.engine.query(f"INSERT INTO {table} VALUES ('2024-01-01', 1, 'old'), ('2024-04-01', 2, 'old')")

    def write(xid):
        for number, table in enumerate(world.tables):
            drop = f"ALTER TABLE {table} DROP PARTITION"
            insert = f"INSERT INTO {table} FORMAT CSV", rows_of(first, 20)
            job = (f"{drop} 202401", b""), insert, (f"{drop} 202404", b"")
            for place, (statement, rows) in enumerate(job):
                world.life.call(operator.methodcaller("write", xid, statement, rows, f"w{number}{place}")).ok()

    world.life.arm(fault)
    until_promised(world.life.call, write, f"drops:{first}", ("prepare", "commit"))
    world.expected = []
    world.expect(first)


def story_altered(world, fault):
    """One table is overwritten, and the other one loses two months. Both are altered after the decision."""
    first = next(serial) * 20
    xid, (plain, replicated), rows = f"altered:{first}", world.tables, rows_of(first, 20)
    for table in world.tables:
        world.engine.query(f"TRUNCATE TABLE {table}")
        world.engine.query(f"INSERT INTO {table} VALUES ('2024-01-01', 1, 'old'), ('2024-04-01', 2, 'old')")
    world.life.arm("")
    world.begin(xid)
    for request in (
        lambda c: c.write(xid, f"INSERT INTO {plain} FORMAT CSV", rows, "w0", overwrite="all"),
        lambda c: c.write(xid, f"ALTER TABLE {replicated} DROP PARTITION 202401, DROP PARTITION 202404", b"", "w1"),
        lambda c: c.write(xid, f"INSERT INTO {replicated} FORMAT CSV", rows, "w2"),
        lambda c: c.prepare(xid),
    ):
        world.life.call(request).ok()
    alter_after_decision(world.life, xid, fault, world.engine.query, world.tables)
    assert world.life.call(lambda c: c.commit(xid)).ok()["heuristic"] is None
    world.expected = []
    world.expect(first)


@pytest.fixture
def world(engine, store_name, lab, home, second):
    world = OneNode(engine, home, lambda folder: store_uri(store_name, lab, folder), second)
    world.stories = {"overwrite": story_overwrite, "drops": story_drops, "altered": story_altered}
    world.only = {"overwrite": STEPS, "drops": DROP_STEPS, "altered": ALTERED_STEPS}
    world.dies = ("altered",)
    yield world
    world.end_life()
    world.zookeeper.stop()
    world.zookeeper.close()


@pytest.mark.parametrize("engine_name,store_name,second", [(versions.WHOLE, "sqlite", REPLICATED)])
def test_sample(world, engine_name, store_name, second):
    visits = visited_by(world, "overwrite", (engine_name, store_name, second))
    assert_visited(
        visits, (*steps_in_code("FOR_OVERWRITE"), "carrier.create", "carrier.path", "carrier.fill", "carrier.attach")
    )
    faults = ["commit.replace:sent:crash:1", "commit.replace:after:lost:1", "commit.seal:after:crash:1"]
    steps = ("carrier.attach", "commit.unload", "commit.shed", "commit.flush")
    tell_all(world, "overwrite", faults + sample_of(visits, steps))


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name,second", [(versions.WHOLE, "sqlite", REPLICATED)])
def test_sample_of_drops(world, engine_name, store_name, second):
    tell_all(world, "drops", ["write.record:after:crash:4", "commit.attach:sent:crash:1", "commit.seal:after:crash:1"])


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name,second", [(versions.WHOLE, "sqlite", REPLICATED)])
def test_sample_with_an_alter(world, engine_name, store_name, second):
    tell_all(world, "altered", ["convert.record:sent:crash:1", "commit.replace:sent:crash:1"])


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name", [(versions.WHOLE, "sqlite"), (versions.USUAL, "zookeeper")])
@pytest.mark.parametrize("second", [REPLICATED])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("story", ["overwrite", "drops", "altered"])
def test_matrix(world, engine_name, store_name, second, kind, story):
    tell_all(world, story, faults_of(visited_by(world, story, (engine_name, store_name, second)), kind))


# ---- two shards ----


def story_shards(pair, fault):  # noqa: F811
    """One shard gets all new rows, so the other one is only emptied. They take turns."""
    run = next(serial)
    keys = range(run * 101, run * 101 + 10, 2)
    pair.shards.query_all(f"INSERT INTO {{db}}.{pair.name}_plain_local VALUES (1, 'old')")

    def write(xid):
        statement, rows = f"INSERT INTO {pair.plain} FORMAT CSV", "".join(f"{k},x\n" for k in keys).encode()
        pair.call(lambda c: c.write(xid, statement, rows, "rows", days.DELETER, overwrite="written")).ok()

    with pair.fault(fault):
        until_promised(pair.call, write, f"overwrite:{run}", ("prepare", "commit"))
        got = pair.shards.query_all(f"SELECT sum(k) FROM {{db}}.{pair.name}_plain_local")
        assert got == [str(sum(k for k in keys if k % 2 == place)) for place in (0, 1)], pair.log()


@pytest.mark.big
@pytest.mark.parametrize("engine_name", [versions.USUAL])
@pytest.mark.parametrize("role", ROLES)
def test_shards(pair, engine_name, role):  # noqa: F811
    def fresh_tables(make=pair.fresh_tables):
        make()
        pair.plain = pair.shards.make(f"{pair.name}_plain", "k UInt64, s String")

    pair.fresh_tables = fresh_tables
    pair.fresh_tables()
    steps = ("share.send", "write.record", "prepare.keep", "prepare.record", "commit.ask", "commit.decide")
    pair.stories = {"shards-overwrite": story_shards}
    pair.only = {"shards-overwrite": (*steps, "commit.replace", "commit.seal", "commit.gather", "commit.record")}
    tell_all(pair, "shards-overwrite", faults_of(visited_by(pair, "shards-overwrite", (engine_name, role)), "crash"))


# ---- power cuts ----


def cut_at(machine, replicated, place, names_first):  # noqa: F811
    """place: a fault point, or the request whose answer has just come. Returns what was visited."""
    print(f"cut at {place}, {names_first=}")
    engine, life, xid = machine.engine, machine.life, f"t{next(serial)}"
    table = days.make(engine, f"{xid}_{machine.folder.name}", "ReplicatedMergeTree" if replicated else PLAIN)
    engine.query(f"INSERT INTO {table} SELECT 4, 0, number FROM numbers(100)")  # so that a replica still loads
    days.mutate_twice(engine, table)
    machine.disk.sync()
    life.arm(place if ":" in place else "")
    answered, client = [], days.deleter(life.server.url)
    with contextlib.suppress(OSError, http.client.HTTPException):
        client.begin(xid).ok(201)
        client.write(xid, days.insert(table), days.rows(1, 1), overwrite="1,2", allow_empty=1).ok()
        for verb in ("prepare", "commit")[: 1 if place == "prepare" else 2]:
            getattr(client, verb)(xid).ok()
            answered.append(verb)
    assert place in answered or life.fired(), f"{place} was not visited"
    visits = life.visits()
    machine.cut(names_first)
    state = life.call(lambda c: c.get(xid)).ok()["state"]
    assert state == "Committed" or "commit" not in answered
    want = {(1, 1): 3, **days.old(3), (4, 0): 100}
    if state in ("Initialized", "Aborting", "Aborted"):
        assert not answered
        life.call(lambda c: c.rollback(xid)).ok()
        want = {**days.old(1, 2, 3), (4, 0): 100}
    else:
        assert life.call(lambda c: c.commit(xid)).ok()["heuristic"] is None
    assert days.held(engine, table) == want, life.server.log_tail()
    until(lambda: not engine.staged(), engine.staged)
    return visits


@pytest.mark.parametrize("engine_name,store_name,replicated", [(versions.WHOLE, "sqlite", False)])
def test_power_sample(machine, replicated):  # noqa: F811
    for place, names_first in (("commit.replace:after", True), ("commit", False)):
        cut_at(machine, replicated, place, names_first)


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


# ---- what only an overwrite can meet ----


def dies_in(life, place, xid):
    life.dies_in(place, lambda c: c.commit(xid))


@pytest.mark.parametrize("engine_name,store_name", [(versions.WHOLE, "sqlite")])
def test_old_parts_come_back_when_clickhouse_restarts(engine, life):
    if versions.numbers(engine.server.version) >= (26, 6):
        pytest.skip("an empty part covers the replaced ones, so they cannot come back")
    table = days.make(engine, "t")
    engine.query(f"SYSTEM STOP MERGES {table}")
    xid = days.staged(life.client, table, "1,2", days.rows(1, 1))
    with days.slow_reader(engine, table):
        life.client.commit(xid, wait_ms=0).ok(202)
        until(lambda: "removes the replaced parts" in (life.client.get(xid)["reason"] or ""))
        life.server.freeze()
        engine.server.kill()
        engine.server.spawn()
        engine.server.wait_up()
    assert days.held(engine, table) == {(1, 1): 3, **days.old(1, 2, 3)}
    life.server.thaw()
    life.call(lambda c: c.commit(xid)).ok()
    assert days.held(engine, table) == {(1, 1): 3, **days.old(3)}


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [(versions.USUAL, "sqlite")])
def test_a_table_that_is_done_is_not_replaced_again(engine, life):
    table = days.make(engine, "t")
    for body in (days.rows(1, 1), b""):
        xid = days.staged(life.client, table, "1", body)
        dies_in(life, "commit.seal:after", xid)
        engine.query(f"INSERT INTO {table} VALUES (1, 7, 0)")
        life.start()
        life.call(operator.methodcaller("commit", xid)).ok()
        assert days.held(engine, table) == {**({(1, 1): 3} if body else {}), (1, 7): 1, **days.old(2, 3)}


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [(versions.USUAL, "sqlite")])
def test_a_decided_overwrite_is_given_up_only_whole(engine, life):
    table, area = days.make(engine, "t"), engine.roots()[0] / "chxa"
    xid = days.staged(life.client, table, "1,2", days.rows(1, 1, 2))
    dies_in(life, "commit.decide:after", xid)
    shutil.rmtree(area / min(engine.staged_parts()))
    life.start()
    client = life.client
    client.commit(xid).fails("BLOCKED")
    client.request("POST", client.path(xid, "resolve"), b'{"action": "convert", "reason": "test"}').fails("BLOCKED")
    answer = client.request("POST", client.path(xid, "resolve"), b'{"action": "discard", "reason": "test"}')
    assert (answer.ok()["heuristic"], answer["discarded_parts"]) == ("hazard", 2)
    until((area / "lost" / f"t-{xid}").is_dir)
    assert "overwrite" in client.request("POST", f"/v1/lost?name=t-{xid}").fails("WRONG_STATE").error["message"]
    assert days.held(engine, table) == days.old(1, 2, 3)


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [(versions.USUAL, "sqlite")])
def test_after_the_store_is_lost(engine, life, home):
    """A prepared overwrite is restored as one. One whose commit had begun is not restored."""
    table = days.make(engine, "t")
    prepared, begun = (days.staged(life.client, table, day, days.rows(1, day)) for day in (1, 2))
    life.client.prepare(prepared).ok()
    dies_in(life, "commit.mark:after", begun)
    for file in home.glob("chxa.db*"):
        file.unlink()
    (engine.roots()[0] / "chxa" / "owner").unlink()
    life.start()
    life.client.request("POST", f"/v1/lost?name=t-{begun}").fails("WRONG_STATE")
    assert life.client.request("POST", f"/v1/lost?name=t-{prepared}").ok()["overwrites"]
    life.client.commit(prepared).ok()
    assert days.held(engine, table) == {(1, 1): 3, **days.old(2, 3)}
