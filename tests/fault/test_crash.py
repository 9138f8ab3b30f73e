# SPDX-License-Identifier: Apache-2.0
"""Everything goes wrong once: each step of every operation × before, sent, after × crash, error, lost, delay.

Each story below is run without a fault first: that tells which places of which steps it visits, how often, and which
of them start an effect. Held against the tables of steps in server/op, none may be missing. Then the story is told
again for each fault; chxad dies there and is started again, or does not get its effect, or not the answer, and the
client does what any client does: it sends the same request again. At the end every committed row must be there once,
every rolled-back row nowhere, nothing staged, nothing detached, nothing unfinished; and one more restart changes nothing.

test_crash_shards.py and test_crash_copies.py have the stories of several nodes.
The whole matrix is marked big; CHXA_FAULT_ONLY takes a part of it, CHXA_FAULT_CELLS notes what ran. The ordinary run has one fault for each step of one pair (test_sample).
"""
import collections
import concurrent.futures
import http.client
import itertools
import operator
import os
import re
import shutil
import time

import pytest
from kazoo.client import KazooClient

from rest import until
import servers
from fixtures import renew_time_limit, store_uri
from life import EFFECTS, Life, PLACES, abandon
from steps import steps_in_code

KINDS = ("crash", "error", "lost", "delay")
DELAY_MS = 40
PARTS_OF_AN_ALTER = 4  # of three for a write: a second one needs another ALTER
CASES_PER_TABLE = 40
PROBLEMS_MAX = 8
VISITS_MAX = 200
# These have their faults in test_retention.c, tests/upgrade and test_crash_sql.py.
ELSEWHERE = steps_in_code("FOR_RETENTION", "FOR_UPGRADE", "FOR_SQL")

_numbers = itertools.count(1)


def rows_of(first, n):
    return "".join(f"2024-0{1 + i % 3}-01,{first + i},x\n" for i in range(n)).encode()


class World:
    """Two tables of one ClickHouse, what should be in them, and a chxad."""

    COLUMNS = "d Date, a UInt64, s String"

    def __init__(self, engine, home, make_store, second):
        self.engine = engine
        self.home = home
        self.make_store = make_store
        self.second = second
        self.life = None
        self.zookeeper = KazooClient(engine.server.zookeeper.address)
        self.zookeeper.start(timeout=60)
        self.stories, self.only, self.dies = STORIES, ONLY, DIES
        self.make_tables()
        self.new_life()

    def new_life(self):
        home = self.home / f"chxad-{next(_numbers)}"
        home.mkdir()
        self.life = Life(home, self.make_store(home), self.engine, attach_parts_max=PARTS_OF_AN_ALTER)

    def end_life(self):
        """Whatever state it is in; what it left is not the next one's."""
        if self.life:
            self.life.server.kill()
        for root in self.engine.roots():
            for path in [*(root / "chxa").glob("t-*"), root / "chxa" / "lost"]:
                shutil.rmtree(path, ignore_errors=True)

    def log(self):
        """The lines that tell what went wrong."""
        lines = self.life.server.log_tail(400).splitlines()
        return "\n".join([line for line in lines if "level=info" not in line][-12:] + lines[-12:])

    def make_tables(self):
        run = next(_numbers)
        self.names = [f"a{run}", f"b{run}"]
        second = self.second.replace("PATH", f"/tables/{self.engine.name}/{self.engine.database}/b{run}")
        self.tables = [
            self.engine.make(self.names[0], self.COLUMNS, "ENGINE = MergeTree PARTITION BY toYYYYMM(d) ORDER BY a"),
            self.engine.make(self.names[1], self.COLUMNS, f"ENGINE = {second} PARTITION BY toYYYYMM(d) ORDER BY a"),
        ]
        self.detached = [path / "detached" for name in self.names for path in self.engine.paths(name)]
        self.expected = []

    def fresh_tables(self):
        for table in self.tables:
            self.engine.query(f"DROP TABLE {table}")
        self.make_tables()

    def begin(self, xid, **fields):
        self.life.call(lambda c: c.begin(xid, **fields)).ok((200, 201))

    def write(self, xid, tables=None, again=False, another="", epoch=None):
        """20 rows into each table; returns the first row's number. another: a word for each write but the first."""
        first = next(_numbers) * 20
        for table in tables or self.tables:
            statement, write_id = f"INSERT INTO {table} FORMAT CSV", table.replace("`", "")
            for _ in range(2 if again else 1):
                self.life.call(lambda c: c.write(xid, statement, rows_of(first, 20), write_id=write_id + another, epoch=epoch)).ok()
        return first

    def end(self, xid, first, *verbs):
        for verb in verbs:
            self.life.call(lambda c: getattr(c, verb)(xid)).ok()
        if "commit" in verbs:
            self.expect(first)

    def transaction(self, xid, *verbs, **write):
        """Begun, written and ended; and all of it again if chxad died while it made the rows durable."""
        self.begin(xid)
        first = self.write(xid, **write)
        for verb in verbs:
            answer = self.life.call(operator.methodcaller(verb, xid))
            if answer.code == "PARTS_LOST" and "chxad ended while" in answer.error["message"]:
                self.life.call(lambda c: c.rollback(xid)).ok()
                self.transaction(f"{xid}:again", *verbs, **write)
                return
            answer.ok()
        if "commit" in verbs:
            self.expect(first)

    def expect(self, first, tables=None):
        """These 20 rows, in both tables."""
        self.expected.append((first, tuple(tables or self.tables)))

    def check(self):
        log = self.log()
        for name, table in zip(self.names, self.tables):
            numbers = [n for first, tables in self.expected if table in tables for n in range(first, first + 20)]
            want = [str(v) for v in (len(numbers), sum(numbers), len(numbers))]
            got = self.engine.value(f"SELECT count(), sum(a), uniqExact(a) FROM {table}").split()
            assert got == want, f"{table}: {got}, not {want}\n{log}"
            if name == self.names[1] and "Replicated" in self.second:
                self.check_replica(name)
        assert [entry for folder in self.detached for entry in folder.iterdir()] == [], log
        assert not self.engine.staged(), f"staged: {self.engine.staged()}\n{log}"
        assert self.life.call(lambda c: c.list(unfinished=1)).ok()["transactions"] == [], log

    def check_replica(self, name):
        """Every part that this replica shows is known to ZooKeeper, so the others have it too."""
        path = f"/tables/{self.engine.name}/{self.engine.database}/{name}/replicas/r1/parts"
        for _ in range(100):
            here = self.engine.query(f"SELECT name FROM system.parts WHERE active AND table = '{name}'").split()
            there = self.zookeeper.retry(self.zookeeper.get_children, path)  # system.zookeeper would read each child
            missing = set(here) - set(there)
            if not missing:
                return
            time.sleep(0.05)  # a merge between the two questions
        raise AssertionError(f"{name}: {missing} are not in ZooKeeper\n{self.log()}")


# ---- the stories; each arms the fault at its proper moment ----

def story_commit(world, fault):
    run = next(_numbers)
    world.life.arm(fault)
    for xid, verbs in ((f"two-phase:{run}", ("prepare", "commit")), (f"one-phase:{run}", ("commit",))):
        world.transaction(xid, *verbs, again=True)
        world.tables.reverse()
        world.names.reverse()


def story_chunks(world, fault):
    """Several ALTERs for each table, and the tables' parts have numbers in turn: no marker may have those of both."""
    xid, tables = f"chunks:{next(_numbers)}", sorted(world.tables, reverse=True)
    world.life.arm(fault)
    world.begin(xid)
    firsts = [world.write(xid, tables, another=another) for another in ("", "2", "3")]
    world.end(xid, firsts[0], "prepare", "commit")
    for first in firsts[1:]:
        world.expect(first)


def story_promise(world, fault):
    """The client does not wait for its commit, and asks again and again."""
    xid = f"hasty:{next(_numbers)}"
    world.begin(xid)
    first = world.write(xid)
    world.end(xid, first, "prepare")
    world.life.arm(fault)
    world.life.call(lambda c: c.commit(xid, wait_ms=0)).ok()
    world.end(xid, first, "commit")


def story_rollback(world, fault):
    run = next(_numbers)
    world.life.arm(fault)
    for xid, verbs in ((f"rolled-back:{run}", ("rollback",)), (f"prepared:{run}", ("prepare", "rollback"))):
        world.transaction(xid, *verbs)


def story_views(world, fault):
    """A materialized view reads from one of the tables: its own table gets what that one gets, or neither does."""
    run, engine, source = next(_numbers), world.engine, min(world.tables)
    path = f"/tables/{engine.name}/{engine.database}/sums{run}"
    sums = engine.make(f"sums{run}", "d Date, a UInt64", f"ENGINE = {world.second.replace('PATH', path)} PARTITION BY toYYYYMM(d) ORDER BY a")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table(f'view{run}')} TO {sums} AS SELECT d, a FROM {source}")
    try:
        world.life.arm(fault)
        world.transaction(f"views:{run}", "prepare", "commit", again=True)
        world.transaction(f"no-views:{run}", "rollback")
        first, _ = world.expected[-1]
        want = [str(value) for value in (20, sum(range(first, first + 20)), 20)]
        got = engine.value(f"SELECT count(), sum(a), uniqExact(a) FROM {sums}").split()
        assert got == want, f"behind the view: {got}, not {want}\n{world.log()}"
        assert engine.detached(f"sums{run}") == [], world.log()
    finally:
        engine.query(f"DROP TABLE {engine.table(f'view{run}')}")
        engine.query(f"DROP TABLE {sums}")


def story_quorum(world, fault):
    """Each time that a commit with a quorum succeeds, the other replica has the rows. The last quorum comes too late."""
    run, engine, life = next(_numbers), world.engine, world.life
    definition = f"ENGINE = ReplicatedMergeTree('/tables/{engine.name}/{engine.database}/q{run}', '{{}}') ORDER BY a"
    here, there = (engine.make(f"{name}{run}", world.COLUMNS, definition.format(name)) for name in ("here", "there"))
    life.arm(fault)
    try:
        for number, how in enumerate(("begin", "commit", "late"), 1):
            xid = f"quorum-{how}:{run}"
            world.begin(xid, quorum=2 if how == "begin" else 0)
            world.write(xid, [here])
            if how != "commit":
                life.call(lambda c: c.commit(xid)).ok()
            if how != "begin":
                life.call(lambda c: c.request("POST", c.path(xid, "commit", quorum=2))).ok()
            # ZooKeeper lists a fetched part a moment before queries see it.
            parts = f"/tables/{engine.name}/{engine.database}/q{run}/replicas/there/parts"
            listed = engine.query(f"SELECT name FROM system.zookeeper WHERE path = '{parts}'").split()
            last = engine.value(f"SELECT max(max_block_number) FROM system.parts WHERE table = 'here{run}'")
            assert last in {name.split("_")[2] for name in listed}, world.log()
            until(lambda: engine.count(here) == engine.count(there) == 20 * number, world.log)
    finally:
        for table in (here, there):
            engine.query(f"DROP TABLE {table}")


def story_batch(world, fault):
    """Small writes that are batched; when some of them are lost the client rolls back, and writes them into a new transaction."""
    run, life = next(_numbers), world.life
    life.arm(fault)
    for verbs in (("prepare", "commit"), ("commit",), ("rollback",)):
        first = next(_numbers) * 20
        for attempt in range(4):
            xid = f"batch-{'-'.join(verbs)}:{run}:{attempt}"
            if batches(world, xid, first, verbs):
                break
            life.call(lambda c: c.rollback(xid)).ok()
        else:
            raise AssertionError(f"{xid}: rows are lost each time")
        if "commit" in verbs:
            world.expect(first)


def batches(world, xid, first, verbs):
    """These 20 rows in two writes for each table. False: some of them are lost, as we were told."""
    calls = [lambda c: c.begin(xid, batch=True)]
    for table in world.tables:
        for half in (first, first + 10):
            statement, write_id = f"INSERT INTO {table} FORMAT CSV", f"{table}{half}".replace("`", "")
            calls.append(operator.methodcaller("write", xid, statement, rows_of(half, 10), write_id))
    calls += [operator.methodcaller(verb, xid) for verb in verbs]
    for call in calls:
        answer = world.life.call(call)
        if answer.code in ("ROLLBACK_ONLY", "PARTS_LOST"):
            return False
        answer.ok((200, 201))
    return True


def story_sink(world, fault):
    """A writer that prepared two transactions, left one open, and comes back with a newer epoch. It writes once more, and is
    forgotten."""
    run = next(_numbers)
    name, life = f"sink:{run}", world.life
    for number, (xid, verbs) in enumerate((("yes", ["prepare"]), ("no", ["prepare"]), ("open", []))):
        world.begin(f"{xid}:{run}", sink=name, epoch=1, meta={"number": number})
        first = world.write(f"{xid}:{run}")
        world.end(f"{xid}:{run}", first, *verbs)
        if xid == "yes":
            world.expect(first)
    life.arm(fault)
    for _ in range(20):
        answer = life.call(lambda c: c.recover(name, 2, [f"yes:{run}"])).ok()
        if answer["complete"]:
            break
    assert answer["complete"] is True and answer["epoch"] == 2, answer
    assert answer["checkpoint"]["xid"] == f"yes:{run}" and answer["checkpoint"]["meta"] == {"number": 0}, answer
    life.call(lambda c: c.begin(f"late:{run}", sink=name, epoch=1)).fails("FENCED")
    for xid, state in (("yes", "Committed"), ("no", "Aborted"), ("open", "Aborted")):
        assert life.call(lambda c: c.get(f"{xid}:{run}")).ok()["state"] == state
    world.begin(f"last:{run}", sink=name, epoch=2)
    first = world.write(f"last:{run}", epoch=2)
    world.end(f"last:{run}", first, "rollback")
    assert life.call(lambda c: c.forget_sink(name)).ok().json == {"sink": name, "epoch": 2, "checkpoint": None}


def dies(life, do):
    """Sends the request that kills chxad; leaves it dead."""
    with pytest.raises((OSError, http.client.HTTPException)):
        do(life.client)
    life.dead()


def story_recover(world, fault, death="commit.attach:after:2"):
    """chxad died within a commit, when all was attached, and within a rollback; two are prepared, one open, and there is
    nobody's rubbish."""
    run, life = next(_numbers), world.life
    half, prepared, dropped, opened, aborting = xids = [f"{name}:{run}" for name in ("half", "prepared", "dropped", "open", "aborting")]
    first = {}
    for xid in xids:
        world.begin(xid)
        first[xid] = world.write(xid)
    for xid in (half, prepared, dropped):
        world.end(xid, first[xid], "prepare")
    life.arm(f"rollback.clear:before:delay=60000,{death}")
    # (503: a busy machine lost its session with ZooKeeper)
    until(lambda: (answer := life.client.rollback(aborting, wait_ms=0)).status != 503 and answer).ok(202)
    dies(life, lambda c: c.commit(half))
    rubbish = world.engine.roots()[0] / "chxa" / f"t-nobody:{run}"
    (rubbish / "17").mkdir(parents=True)
    (rubbish / "format").write_text("2\n")  # one of the first release might have been prepared, and is kept
    life.arm(fault)
    life.start()
    for xid in (half, prepared):
        world.end(xid, first[xid], "commit")
    for xid in (dropped, opened, aborting):
        world.end(xid, first[xid], "rollback")


def story_half(world, fault):
    """The same, but half of the parts stand in detached/."""
    story_recover(world, fault, "commit.move:after")


def story_blocked(world, fault):
    """chxad died with parts in detached/, ClickHouse with them half attached, and the table is another one for a while."""
    run, life, engine = next(_numbers), world.life, world.engine
    xid, name, table = f"blocked:{run}", *min(zip(world.names, world.tables))
    world.begin(xid)
    first = world.write(xid, sorted(world.tables))
    world.end(xid, first, "prepare")
    life.arm("commit.move:after")
    dies(life, lambda c: c.commit(xid))
    for path in engine.paths(name):
        for number, part in enumerate(sorted((path / "detached").iterdir())):
            part.rename(part.with_name(("attaching_", "ignored_")[number % 2] + part.name))
    engine.query(f"RENAME TABLE {table} TO {engine.table(name + '_away')}")
    engine.make(name, "other String", "ENGINE = MergeTree ORDER BY other")
    life.arm(fault)
    life.start()
    with life.impatient():
        for _ in range(2):
            life.call(lambda c: c.commit(xid)).fails("BLOCKED")
    engine.query(f"DROP TABLE {table}" + ("" if engine.is_old else " SYNC"))
    engine.query(f"RENAME TABLE {engine.table(name + '_away')} TO {table}")
    world.end(xid, first, "commit")


def story_undecided(world, fault):
    """One of the tables is another one when the commit is asked for: nothing is visible until it is put right."""
    run, life, engine = next(_numbers), world.life, world.engine
    (name, table), (_, other) = min_and_max(world)
    xid = f"undecided:{run}"
    world.begin(xid)
    first = world.write(xid)
    world.end(xid, first, "prepare")
    before = engine.count(other)
    engine.query(f"RENAME TABLE {table} TO {engine.table(name + '_away')}")
    engine.make(name, "other String", "ENGINE = MergeTree ORDER BY other")
    life.arm(fault)
    with life.impatient():
        for _ in range(2):
            life.call(lambda c: c.commit(xid)).fails("BLOCKED")
    assert life.call(lambda c: c.get(xid)).ok()["state"] == "Prepared" and engine.count(other) == before
    engine.query(f"DROP TABLE {table}" + ("" if engine.is_old else " SYNC"))
    engine.query(f"RENAME TABLE {engine.table(name + '_away')} TO {table}")
    world.end(xid, first, "commit")


def story_discard(world, fault):
    """Of two tables one is another one for good: an operator gives up what was for it, and the rest is committed."""
    run, life, engine = next(_numbers), world.life, world.engine
    (name, table), (_, other) = min_and_max(world)
    xid = f"given-up:{run}"
    world.begin(xid)
    first = world.write(xid, sorted(world.tables))
    world.end(xid, first, "prepare")
    life.arm("commit.decide:after")
    dies(life, lambda c: c.commit(xid))
    engine.query(f"RENAME TABLE {table} TO {engine.table(name + '_away')}")
    engine.make(name, "other String", "ENGINE = MergeTree ORDER BY other")
    life.start()
    with life.impatient():
        life.call(lambda c: c.commit(xid)).fails("BLOCKED")
    life.arm(fault)
    body, target = b'{"action": "discard"}', world.life.client.path(xid, "resolve", reason="for good")
    for _ in range(4):  # a first death may be of the blocked retry that the restart began with
        life.call(lambda c: c.request("POST", target, body))
    answer = life.call(lambda c: c.commit(xid)).ok()
    assert (answer["heuristic"], answer["discarded_parts"], answer["discarded_rows"]) == ("mixed", 3, 20), answer
    engine.query(f"DROP TABLE {table}" + ("" if engine.is_old else " SYNC"))
    engine.query(f"RENAME TABLE {engine.table(name + '_away')} TO {table}")
    world.expect(first, [other])
    three_are_lost(engine, xid)


def three_are_lost(engine, xid):
    """Parts in lost/; then none."""
    lost = [path for root in engine.roots() for path in (root / "chxa" / "lost").glob(f"t-{xid}*")]
    assert sum(part.name.isdigit() for path in lost for part in path.iterdir()) == 3, lost
    for path in lost:
        shutil.rmtree(path)
        path.parent.rmdir()


def story_convert(world, fault):
    """One of the tables was altered before the commit: an operator tries whether its rows can be converted, then has it done."""
    run, life, engine = next(_numbers), world.life, world.engine
    xid, table = f"altered:{run}", min(world.tables)
    world.begin(xid)
    first = world.write(xid)
    world.end(xid, first, "prepare")
    before = engine.count(table)
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN s FixedString({3 + len(world.expected)})")
    with life.impatient():
        life.call(lambda c: c.commit(xid)).fails("BLOCKED")
    life.arm(fault)
    for body in (b'{"action": "convert", "dry_run": true}', b'{"action": "convert"}'):
        assert engine.count(table) == before
        for _ in range(4):
            answer = life.call(lambda c: c.request("POST", c.path(xid, "resolve"), body))
            if answer.status == 200:
                break
        tried = b"dry_run" in body
        assert (answer.ok()["state"], answer["blocked"]) == (("Prepared", True) if tried else ("Committed", False)), answer
        assert answer["converted_to"] == (None if tried else f"{xid}:converted") and answer["heuristic"] is None, answer
    world.expect(first)
    three_are_lost(engine, xid)


def given_up(world, rows_back=True):
    """An operator gave up what was for a renamed table; the table is back. The transaction, and how to bring the rows back."""
    run, life, engine = next(_numbers), world.life, world.engine
    (name, table), _ = min_and_max(world)
    xid = f"back:{run}"
    world.begin(xid)
    first = world.write(xid, sorted(world.tables))
    world.end(xid, first, "prepare")
    engine.query(f"RENAME TABLE {table} TO {engine.table(name + '_away')}")
    with life.impatient():
        life.call(lambda c: c.commit(xid)).fails("BLOCKED")
    life.call(lambda c: c.request("POST", c.path(xid, "resolve", reason="gone"), b'{"action": "discard"}')).ok()
    engine.query(f"RENAME TABLE {engine.table(name + '_away')} TO {table}")
    world.expect(first, None if rows_back else [other for other in world.tables if other != table])
    return xid, lambda: life.call(lambda c: c.request("POST", f"/v1/lost?name=t-{xid}")).ok()


def nothing_is_lost(engine):
    for root in engine.roots():
        if (root / "chxa" / "lost").is_dir():
            (root / "chxa" / "lost").rmdir()


def story_restore(world, fault):
    """… and he brings them back."""
    xid, restore = given_up(world)
    world.life.arm(fault)
    answer = restore()
    assert (answer["xid"], answer["state"], answer["rows"]) == (f"{xid}:restored", "Prepared", 20), answer
    assert world.life.call(lambda c: c.commit(f"{xid}:restored")).ok()["state"] == "Committed"
    unwanted = world.engine.roots()[0] / "chxa" / "lost" / "t-unwanted" / "17"
    unwanted.mkdir(parents=True)
    world.life.twice = False  # the second finds nothing any more
    assert world.life.call(lambda c: c.request("DELETE", "/v1/lost?name=t-unwanted")).code in (None, "ROUTE_NOT_FOUND")
    assert not unwanted.exists()
    nothing_is_lost(world.engine)


def min_and_max(world):
    """((the first table's name, the first table), the same of the second)."""
    return min(zip(world.names, world.tables)), max(zip(world.names, world.tables))


def story_abandon(world, fault):
    """Another node began for a sink and is gone for good. Only it could commit that, so an operator ends it here."""
    run, life = next(_numbers), world.life
    xid, name = f"lost:{run}", f"lost-sink:{run}"
    life.stop()
    other = Life(life.server.folder, life.server.store, world.engine, node="n2")
    other.client.begin(xid, sink=name, epoch=1).ok(201)
    other.server.kill()
    life.arm(fault)
    life.start()
    answer = life.call(lambda c: c.recover(name, 2, [xid])).ok()
    assert not answer["complete"] and answer["transactions"][0]["error"]["code"] == "NOT_OWNER", answer
    assert life.call(lambda c: abandon(c, xid)).ok()["state"] == "Aborted"


def story_fsck(world, fault):
    """Somebody took a staged part away, and left a folder of his own; an operator asks what is wrong, and puts it right."""
    run, life = next(_numbers), world.life
    xid, area = f"checked:{run}", world.engine.roots()[0] / "chxa"
    world.begin(xid)
    first = world.write(xid)
    world.end(xid, first, "prepare")
    part = min(path for path in area.joinpath(f"t-{xid}").iterdir())
    taken, orphan = area.parent / f"taken-{run}", area / f"t-nobody:{run}"
    part.rename(taken)
    orphan.mkdir()
    life.arm(fault)
    answer = life.call(lambda c: c.request("GET", "/v1/fsck")).ok()
    # A chxad that died meanwhile has removed the folder when it was started again.
    kinds = {finding["kind"] for finding in answer["findings"]}
    if fault.startswith("fsck.tables:"):
        kinds -= {"not_looked_at"}  # it did not get the tables, and says so
    assert kinds == {"missing_part"} | ({"orphan_folder"} if orphan.is_dir() else set()), answer
    taken.rename(part)
    if orphan.is_dir():
        orphan.rmdir()
    world.end(xid, first, "commit")


STORIES = {
    "commit": story_commit,
    "chunks": story_chunks,
    "promise": story_promise,
    "rollback": story_rollback,
    "views": story_views,
    "quorum": story_quorum,
    "batch": story_batch,
    "sink": story_sink,
    "recover": story_recover,
    "half": story_half,
    "blocked": story_blocked,
    "undecided": story_undecided,
    "discard": story_discard,
    "convert": story_convert,
    "restore": story_restore,
    "abandon": story_abandon,
    "fsck": story_fsck,
}
DIES = ("recover", "half", "blocked", "discard")  # once without any fault
# Heads of the names of the steps for which a story is told: these differ from the others in them.
ONLY = {"quorum": ("write.quorum", "commit.quorum", "quorum_request."), "promise": "promise.", "chunks": "commit.", "views": ("write.", "prepare.", "commit."), "batch": ("begin.", "write.", "prepare.", "rollback."), "half": ("commit.", "rollback."), "blocked": "commit.", "undecided": "commit.", "discard": "commit.", "convert": ("convert.", "carrier.", "commit.follow"), "restore": "restore.", "abandon": ("abandon.", "sink_recover."), "fsck": "fsck."}


# ---- the matrix ----

# A part of it: what these words match from the start, say CHXA_FAULT_ONLY='commit\.|.*:sent:'.
ONLY_THESE = re.compile(os.environ.get("CHXA_FAULT_ONLY", ""))
# A line for each cell that ran, and how it ended, is added to this file.
CELLS = os.environ.get("CHXA_FAULT_CELLS")

def faults_of(visits, kind):
    """Every fault of that kind in what a story visited: at its first occurrence, and at its last."""
    effects = collections.Counter()
    for name, count in visits.items():
        step, what = name.rsplit(":", 1)
        effects[step] += count if what in EFFECTS else 0
    found = []
    for name, count in visits.items():
        step, what = name.rsplit(":", 1)
        if kind == "crash" and what in PLACES:
            found.append((f"{name}:crash", count))
        elif kind == "delay" and what in PLACES:
            found.append((f"{name}:delay={DELAY_MS}", effects[step] if what == "sent" else count))
        elif kind == "error" and what in EFFECTS:
            found.append((f"{step}:before:error", effects[step]))
        elif kind == "lost" and what in EFFECTS:
            found += [(f"{step}:{place}:lost", effects[step]) for place in ("before", "after")]
        if kind in ("error", "lost") and what in ("clickhouse", "store") and visits[f"{step}:sent"]:
            found.append((f"{step}:sent:{kind}", effects[step]))
    return [f"{fault}:{nth}" for fault, count in sorted(set(found)) if count and ONLY_THESE.match(fault) for nth in sorted({1, count})]


_visited = {}


@pytest.fixture
def second():
    """The engine of the second table."""
    return "ReplicatedMergeTree('PATH', '{replica}')"


@pytest.fixture
def world(engine, store_name, lab, home, second):
    world = World(engine, home, lambda folder: store_uri(store_name, lab, folder), second)
    yield world
    world.end_life()
    world.zookeeper.stop()
    world.zookeeper.close()


def visited_by(world, story, key):
    """What the story visits without a fault; told once for each pair."""
    if (story, key) not in _visited:
        told = []
        for _ in range(2):
            world.stories[story](world, "")
            told.append(world.life.visits())
            circles = {name: n for name, n in told[-1].items() if n > VISITS_MAX}
            assert not circles, f"a step that waits for something runs in circles: {circles}"
        # What happens each time, not what a busy machine brought once (a time-out, say); a table's first scratch table
        # is made in the first round only.
        visits = told[0] & told[1]
        visits.update({name: n for name, n in told[0].items() if name.startswith("write.scratch:") and name not in visits})
        heads = world.only.get(story, "")
        visits = collections.Counter(
            {name: n for name, n in visits.items() if name.startswith(heads) and not name.startswith(ELSEWHERE)}
        )
        _visited[story, key] = visits
        world.check()
    return _visited[story, key]


def tell(world, story, fault):
    """One case. True: the fault happened."""
    life, deaths = world.life, world.life.deaths
    life.twice = ":delay=" in fault
    life.refused = ":sent:error" in fault
    world.stories[story](world, fault)
    life.twice = life.refused = False
    fired = life.fired()
    at_most = fault.split(":")[0] in steps_in_code("STEP_CACHED") and re.search(":(error|lost):", fault)
    assert fired or at_most or not fault.endswith(":1"), f"{fault} was not visited"
    world.check()
    if life.deaths > deaths + (story in world.dies):
        life.restart()
        world.check()
    return fired


def note(world, story, fault, how):
    if CELLS:
        store = world.life.server.store.split(":")[0]
        with open(CELLS, "a", encoding="utf-8") as file:
            print(time.strftime("%H:%M:%S"), world.engine.name, store, story, fault, how, file=file)


def tell_all(world, story, faults):
    fired, problems = 0, []
    for number, fault in enumerate(faults, 1):
        renew_time_limit()
        if fault.startswith("write.scratch:"):
            world.fresh_tables()  # no scratch table for these is there yet
        try:
            happened = tell(world, story, fault)
            fired += happened
            note(world, story, fault, "passed" if happened else "not visited")
        except (AssertionError, OSError, servers.ServerFailed) as problem:
            note(world, story, fault, f"failed: {str(problem).splitlines()[:1]}")
            problems.append(f"\n---- {story} with {fault}: {problem}")
            assert len(problems) < PROBLEMS_MAX, "".join(problems)
            world.end_life()
            world.fresh_tables()
            world.new_life()
        if number % CASES_PER_TABLE == 0:
            world.fresh_tables()
    world.life.restart()
    world.check()
    print(f"{story}: {len(faults)} faults, {fired} happened")
    assert not problems, "".join(problems)
    assert fired >= len(faults) * 8 // 10  # the last visit of some is not the last every time
    world.life.stop()


PAIRS = [("18.16", "zookeeper"), ("25.8", "zookeeper"), ("26.7", "sqlite")]
ALL_PAIRS = [*PAIRS, ("18.16", "sqlite"), ("26.7", "zookeeper")]


def assert_visited(visits, steps):
    for step in sorted(steps):
        assert visits[f"{step}:before"], f"{step} is in no story"
        has_effect = any(visits[f"{step}:{effect}"] for effect in EFFECTS)
        assert has_effect or step in steps_in_code("STEP_LEADS"), f"{step} started no effect, and is not STEP_LEADS"
        assert visits[f"{step}:sent"] or step not in steps_in_code("STEP_SENDS"), f"{step} does not call op_sent"


@pytest.mark.parametrize("engine_name,store_name", [*PAIRS[:2], pytest.param(*PAIRS[2], marks=pytest.mark.slow)])
def test_every_step_of_the_tables_is_visited(world, engine_name, store_name):
    visits = collections.Counter()
    for story in STORIES:
        visits += visited_by(world, story, (engine_name, store_name))
    assert_visited(visits, steps_in_code("FOR_ALL", "FOR_SOME"))
    world.life.stop()


SAMPLE = {  # heads of the names of steps
    "commit": "",
    "chunks": ("commit.check", "commit.look", "commit.clone", "commit.move", "commit.send", "commit.attach", "commit.verify"),
    "promise": "",
    "rollback": "rollback.",
    "views": ("write.views", "write.scratch", "write.insert", "write.link", "write.record", "commit.attach"),
    "quorum": "",
    "batch": ("write.batch", "write.journal", "write.insert", "write.link", "write.record", "prepare.drain", "prepare.sync", "prepare.record"),
    "sink": ("begin.", "write.fence", "sink_"),
    "recover": "recover",
    "half": ("commit.quiet", "commit.look", "rollback.clear"),
    "blocked": ("commit.retreat", "commit.block", "commit.mend"),
    "undecided": "",
    "discard": ("commit.resolve", "commit.discard"),
    "convert": "",
    "restore": "",
    "abandon": ("abandon.", "sink_recover.owners"),
    "fsck": "",
}


def sample_of(visits, heads):
    """Each step once, and each kind at every fourth of them."""
    faults = {}
    for kind in KINDS:
        for fault in faults_of(visits, kind):
            faults.setdefault(fault.split(":")[0], []).append(fault)
    steps = sorted(step for step in faults if step.startswith(heads))
    return [faults[step][len(faults[step]) * (number % 4) // 4] for number, step in enumerate(steps)]


COSTLY = ("convert", "undecided", "quorum")


@pytest.mark.parametrize("second", ["MergeTree"])
@pytest.mark.parametrize("story", [pytest.param(story, marks=[pytest.mark.slow] * (story in COSTLY)) for story in STORIES])
def test_sample(world, engine_name, store_name, second, story):
    """With plain tables only, which take a tenth of the time."""
    tell_all(world, story, sample_of(visited_by(world, story, (engine_name, store_name, second)), SAMPLE[story]))


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name", ALL_PAIRS)
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("story", STORIES)
def test_matrix(world, engine_name, store_name, story, kind):
    tell_all(world, story, faults_of(visited_by(world, story, (engine_name, store_name)), kind))


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_commit_within_a_restore(world, engine_name, store_name):
    """The transaction is there again and its rows are not: a commit must not be told that it is done."""
    xid, restore = given_up(world, rows_back=False)
    world.life.arm("restore.promise:before")
    dies(world.life, lambda c: c.request("POST", f"/v1/lost?name=t-{xid}"))
    world.life.start()
    world.life.client.commit(f"{xid}:restored").fails("NOT_READY")
    answer = restore()
    assert (answer["state"], answer["rows"]) == ("Prepared", 20)
    world.life.client.rollback(f"{xid}:restored").ok()
    nothing_is_lost(world.engine)
    world.check()


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_the_end_of_a_transaction_waits_for_its_restore(world, engine_name, store_name):
    """Its rows are promised, and not back yet."""
    for verb, state in (("commit", "Committed"), ("rollback", "Aborted")):
        xid, restore = given_up(world, rows_back=verb == "commit")
        world.life.arm("restore.move:before:delay=500")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            restored = pool.submit(restore)
            until(world.life.fired, pause=0.01)
            world.life.client.request("DELETE", f"/v1/lost?name=t-{xid}").fails("BUSY")
            assert getattr(world.life.client, verb)(f"{xid}:restored").ok()["state"] == state
            restored.result(60)
        world.life.arm("")  # the same fault again is another one
        nothing_is_lost(world.engine)
    world.check()


@pytest.mark.parametrize("engine_name,store_name", PAIRS[:2])
def test_a_commit_that_reads_its_end_from_the_store_clears_up(world, engine_name, store_name):
    """The stored record no longer names the disks, and no write has told this transaction of one."""
    xid, restore = given_up(world)
    restore()
    world.life.arm("commit.record:after:lost")
    world.life.call(lambda c: c.commit(f"{xid}:restored")).ok()
    assert world.life.fired()
    nothing_is_lost(world.engine)
    world.check()


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_told_to_stop_within_a_step(world, engine_name, store_name):
    """SIGTERM while a step is under way: it ends in order, whatever the step, and what was asked for is done in the end."""
    visits = visited_by(world, "commit", (engine_name, store_name)) + visited_by(world, "rollback", (engine_name, store_name))
    steps = sorted({name.split(":")[0] for name in visits} - {"write.compare", "prepare.drain", "prepare.limits"})
    cases = [(story_rollback if step.startswith("rollback.") else story_commit, step) for step in steps]
    cases += [(story_batch, step) for step in steps if step.startswith(("write.", "prepare."))]
    life = world.life
    life.stops = True
    for number, (story, step) in enumerate(cases):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            told = pool.submit(story, world, f"{step}:{('before', 'after')[number % 2]}:delay=300")
            until(life.fired, f"{step} was not visited", pause=0.01)
            assert life.server.stop() == 0, life.server.log_tail(40)
            life.arm("")
            life.start()
            told.result(60)
        world.check()
    life.stops = False
    life.stop()
