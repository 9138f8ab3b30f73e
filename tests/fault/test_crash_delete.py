# SPDX-License-Identifier: Apache-2.0
"""The matrices of test_crash.py and test_power.py for a DELETE, and what only it can meet.

The condition also matches the new rows. At the end they must be there once, and no old row that matches.
"""

import contextlib
import functools
import http.client
import itertools
import operator
import shutil

import pytest

import days
import versions
from altered import ALTERED_STEPS, alter_after_decision
from clickhouse_http import ask
from crash_matrix import KINDS, ONLY_THESE, assert_visited, faults_of, sample_of, tell_all, visited_by
from crash_stories import OneNode, life, rows_of  # noqa: F401
from deleting import PLAIN, REPLICATED, month, mutations, reload, reloaded
from fixtures import renew_time_limit, store_uri
from operator_calls import post
from power_machine import machine  # noqa: F401
from rest import until
from steps import steps_in_code

STEPS = steps_in_code("FOR_DELETE")
BESIDE = {(14, 0): 100}  # in another partition
# The disk or the table has changed at each of these.
MOMENTS = [
    f"commit.{step}:after"
    for step in ("arm", "fence", "queue", "bar", "enter", "attach", "settle", "await", "persist")
]

# The tier `versions` names a version.
ENGINE = versions.WHOLE if not versions.IS_NAMED or versions.FOR_WHOLE == versions.CHOSEN else versions.USUAL

pytestmark = [pytest.mark.own_account, pytest.mark.parametrize("engine_name,store_name", [(ENGINE, "sqlite")])]
kinds = pytest.mark.parametrize("kind", [PLAIN, REPLICATED])
serial = itertools.count(1)


def select(xid, query):
    """A request for Life.call. It repeats the query itself, because its errors are text, as ClickHouse's are."""

    def send(client):
        for _ in range(4):
            reply = ask(f"http://{client.host}:{client.port}", body=query, chxa_txn=xid)
            if reply.status == 200:
                break
        return reply.ok()

    return send


def beside_a_read(engine, xid):
    """Requests that overwrite a table after reading it, and read another one after its DELETE, which then grows.
    So does a third, whose DELETE is large enough to keep its parts."""
    kept, read, large = map(engine.table, ("kept", "read_later", "large"))
    for table, n_rows in (kept, 1), (read, 1), (large, 40_000):
        rows = f"SELECT 1 AS k FROM numbers({n_rows})"
        engine.query(f"CREATE OR REPLACE TABLE {table} ENGINE = MergeTree ORDER BY k AS {rows}")
    yield lambda c: c.write(xid, f"DELETE FROM {large} WHERE k = 1", b"", "w5")
    engine.query(f"INSERT INTO {large} SELECT 2")
    yield lambda c: c.write(xid, f"INSERT INTO {read} FORMAT CSV", b"3", "w3", delete="k = 1")
    yield select(xid, f"SELECT 1 FROM {kept}, {read} SETTINGS chxa_committed_reads = 1")
    engine.query(f"INSERT INTO {read} SELECT 2")
    yield lambda c: c.write(xid, f"INSERT INTO {kept} FORMAT CSV", b"3", "w4", overwrite="all")


def story_delete(world, fault, alters=False):
    """The plain table loses the last story's rows by either kind of DELETE, and the replicated one by an option.
    A SELECT and the first DELETE read these tables, and a neighbour then adds a row that stays."""
    first = next(serial) * 20
    xid, rows, (plain, replicated) = f"delete:{first}", rows_of(first, 20), world.tables
    delete = f"ALTER TABLE {plain} ON CLUSTER test DELETE" if first % 40 else f"DELETE FROM {plain} ON CLUSTER test"
    world.life.arm("" if alters else fault)
    world.begin(xid)
    for request in (
        select(xid, f"SELECT count() FROM {replicated}"),
        lambda c: c.write(xid, f"{delete} WHERE a > (SELECT 0 * count() FROM {plain})", b"", "w0"),
        lambda c: c.write(xid, f"INSERT INTO {plain} FORMAT CSV", rows, "w1"),
        lambda c: c.write(xid, f"DELETE FROM {plain} WHERE a = {first + 1000}", b"", "late"),
        lambda c: c.write(xid, f"INSERT INTO {replicated} FORMAT CSV", rows, "w2", delete="abs(a) > 0"),
    ):
        world.life.call(request).ok()
    for request in [] if alters else beside_a_read(world.engine, xid):
        world.life.call(request).ok()
    world.life.call(lambda c: c.prepare(xid)).ok()
    world.engine.query(f"INSERT INTO {plain} VALUES ('2030-01-01', 0, '')")
    if alters:
        alter_after_decision(world.life, xid, fault, world.engine.query, world.tables)
    assert world.life.call(lambda c: c.commit(xid)).ok()["heuristic"] is None
    assert world.engine.value(f"SELECT count() FROM {plain} WHERE a = 0") == "1"
    assert alters or world.engine.value(f"SELECT min(k), max(k) FROM {world.engine.table('read_later')}") == "2\t3"
    assert alters or world.engine.count(world.engine.table("large")) == 1
    world.engine.query(f"ALTER TABLE {plain} DROP PARTITION 203001")
    world.expected = []
    world.expect(first)


@pytest.fixture
def world(engine, store_name, lab, home):
    world = OneNode(engine, home, lambda folder: store_uri(store_name, lab, folder), f"{REPLICATED}('PATH', 'r1')")
    world.stories = {"delete": story_delete, "altered-delete": functools.partial(story_delete, alters=True)}
    world.only = {"delete": (*STEPS, "write.record", "commit.attach"), "altered-delete": ALTERED_STEPS}
    world.dies = ("altered-delete",)
    yield world
    world.end_life()
    world.zookeeper.stop()
    world.zookeeper.close()


@pytest.mark.versions(since="25.8")
def test_sample(world):
    visits = visited_by(world, "delete", ())
    assert_visited(visits, set(STEPS) - set(steps_in_code("STEP_CACHED")))
    faults = ["commit.queue:sent:crash:1", "commit.queue:after:lost:2", "commit.attach:after:crash:1"]
    faults += ["save_reads.file:after:crash:1", "sight.keep:after:crash:4", "late_delete.match:after:crash:1"]
    faults += sample_of(visits, ("commit.recheck", "commit.enter", "commit.place", "same_rows.digest", "old_rows.drop"))
    tell_all(world, "delete", faults)


@pytest.mark.big
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    "heads",
    [
        "commit.",
        ("write.", "freeze.", "prepare.", "dry_run.", "added_rows.", "save_reads."),
        ("late_delete.", "sight.", "same_rows.", "old_rows."),
    ],
    ids=["commit", "before", "same-rows"],
)
def test_matrix(world, heads, kind):
    faults = faults_of(visited_by(world, "delete", ()), kind)
    tell_all(world, "delete", [fault for fault in faults if fault.startswith(heads)])


@pytest.mark.slow
def test_sample_with_an_alter(world):
    tell_all(world, "altered-delete", ["commit.queue:sent:crash:1", "commit.follow:after:crash:1"])


@pytest.mark.big
@pytest.mark.parametrize("kind", KINDS)
def test_matrix_with_an_alter(world, kind):
    tell_all(world, "altered-delete", faults_of(visited_by(world, "altered-delete", ()), kind))


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["before:error", "after:lost", "before:crash"])
def test_a_mutation_that_is_called_done_too_early(engine, life, fault):
    """Only then does "review" send its query."""
    table, xid = month(engine), days.begin(life.client)
    engine.query(f"SYSTEM STOP MERGES {table}")
    life.client.write(xid, f"DELETE FROM {table} IN PARTITION 0 WHERE day = 1").ok()
    life.client.write(xid, days.insert(table), days.rows(1, 1)).ok()
    days.waits(life.client, xid, "waiting for the mutation")
    life.arm(f"commit.review:{fault}:1")
    engine.query(f"DELETE FROM {table} IN PARTITION 9 WHERE 1")
    until(life.fired)
    life.settle()
    days.waits(life.client, xid, "calls it done")
    engine.query(f"SYSTEM START MERGES {table}")
    assert_finishes(engine, life, table, xid)


# ---- the machine or ClickHouse dies ----


def commit_until(life, table, place):
    """Prepares a reload, and lets chxad die at that place of its commit. Returns its id."""
    client = days.deleter(life.server.url)
    xid = reload(client, table)
    client.prepare(xid).ok()
    life.arm(place if ":" in place else "")
    with contextlib.suppress(OSError, http.client.HTTPException):
        while place != "prepare" and client.commit(xid).ok((200, 202)).status == 202:
            pass
    assert ":" not in place or life.fired(), f"{place} was not visited"
    return xid


def assert_finishes(engine, life, table, xid, more=()):
    assert life.call(operator.methodcaller("commit", xid)).ok()["heuristic"] is None
    assert days.held(engine, table) == {**reloaded(), **dict(more)}, life.server.log_tail()
    until(lambda: not engine.staged(), engine.staged)


def cut_at(machine, kind, place, names_first, syncs=False):
    """Returns the table and the transaction. syncs: ClickHouse itself syncs the parts that it mutates."""
    print(f"cut at {place}, {names_first=}")
    engine = machine.engine
    table = month(engine, f"t{next(serial)}_{machine.folder.name}", kind)
    engine.query(f"INSERT INTO {table} SELECT 14, 0, number FROM numbers(100)")  # so that a replica still loads
    if syncs:
        engine.query(f"ALTER TABLE {table} MODIFY SETTING min_rows_to_fsync_after_merge = 1, fsync_part_directory = 1")
    machine.disk.sync()
    xid = commit_until(machine.life, table, place)
    machine.cut(names_first)
    return table, xid


@pytest.fixture
def replicated(kind):
    """For the fixture `machine`."""
    return kind == REPLICATED


@pytest.mark.parametrize("kind", [PLAIN])
def test_power_sample(machine, kind):
    assert_finishes(machine.engine, machine.life, *cut_at(machine, kind, "commit.attach:after", True), BESIDE)


@pytest.mark.big
@kinds
@pytest.mark.parametrize("names_first", [True, False])
def test_power(machine, kind, names_first):
    for place in filter(ONLY_THESE.match, ("prepare", *MOMENTS, "commit")):
        renew_time_limit()
        # Until "persist", a replica's mutated parts are only as durable as its merged ones: see the next test.
        syncs = kind == REPLICATED and place not in ("commit.persist:after", "commit")
        assert_finishes(machine.engine, machine.life, *cut_at(machine, kind, place, names_first, syncs), BESIDE)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [REPLICATED])
def test_a_replica_that_has_lost_the_mutated_parts(machine, kind):
    """ZooKeeper calls the mutation done, but the old rows are back, and there is no other replica."""
    table, xid = cut_at(machine, kind, "commit.await:after", False)
    client = machine.life.client
    until(lambda: "serves the old part" in (client.get(xid)["reason"] or ""), lambda: client.get(xid))
    assert days.held(machine.engine, table) == {**reloaded(), **days.old(1), **BESIDE}
    assert post(client, xid, "resolve", {"action": "discard", "reason": "test"}).ok()["heuristic"] == "hazard"


@pytest.mark.big
@kinds
def test_clickhouse_is_killed(engine, life, kind):
    for place in filter(ONLY_THESE.match, ("commit.queue:sent", *MOMENTS)):
        renew_time_limit()
        table = month(engine, f"t{next(serial)}", kind)
        xid = commit_until(life, table, place)
        engine.server.kill()
        life.dead()
        engine.server.spawn()
        engine.server.wait_up()
        life.start()
        assert_finishes(engine, life, table, xid)


# ---- files are lost ----


@pytest.mark.slow
@pytest.mark.parametrize("pattern", ["delete-*", "journal", "[0-9]*"])
def test_a_decided_delete_is_given_up_only_whole(engine, life, pattern):
    table = month(engine)
    xid = commit_until(life, table, "commit.decide:after")
    life.dead()
    (lost,) = (engine.roots()[0] / "chxa" / f"t-{xid}").glob(pattern)
    shutil.rmtree(lost) if lost.is_dir() else lost.unlink()
    life.start()
    life.client.commit(xid).fails("BLOCKED")
    post(life.client, xid, "resolve", {"action": "convert", "reason": "test"}).fails("BLOCKED")
    assert post(life.client, xid, "resolve", {"action": "discard", "reason": "test"}).ok()["heuristic"] == "hazard"
    assert (days.held(engine, table), mutations(engine)) == (days.old(1, 2, 3), 0)


@pytest.mark.parametrize("step", [pytest.param("settle", marks=pytest.mark.slow), "persist"])
def test_a_journal_that_has_gone_back_sends_no_second_delete(engine, life, step):
    """A replica would drop the second ATTACH as a repeat, so the day would be gone."""
    table = month(engine)
    xid = commit_until(life, table, f"commit.{step}:after")
    life.dead()
    journal = engine.roots()[0] / "chxa" / f"t-{xid}" / "journal"
    journal.write_text(journal.read_text().partition("\nsent ")[0])
    life.start()
    if step == "settle":
        assert "gone back" in life.client.commit(xid).fails("BLOCKED").error["message"]
    else:  # the record says that its rows were placed
        record = life.client.commit(xid).ok()
        assert record["heuristic"] == "hazard" and "gone back" in record["reason"]
    until(lambda: days.held(engine, table) == reloaded())
    assert mutations(engine) == 1


@pytest.mark.slow
def test_after_the_store_is_lost(engine, life, home):
    """A prepared transaction is restored with its DELETE. One whose commit had begun is not restored."""
    table = month(engine)
    prepared = reload(life.client, table)
    life.client.prepare(prepared).ok()
    begun = commit_until(life, table, "commit.arm:after")
    life.dead()
    for file in (*home.glob("chxa.db*"), engine.roots()[0] / "chxa" / "owner"):
        file.unlink()
    life.start()
    life.client.request("POST", f"/v1/lost?name=t-{begun}").fails("WRONG_STATE")
    assert life.client.request("POST", f"/v1/lost?name=t-{prepared}").ok()["deletes"]
    life.client.commit(prepared).ok()
    assert days.held(engine, table) == reloaded()
