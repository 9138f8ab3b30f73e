# SPDX-License-Identifier: Apache-2.0
"""One node with two tables, and the stories that crash_matrix.py tells there."""

import http.client
import itertools
import operator
import shutil
import time

import pytest

from fixtures import store_uri
from kazoo.client import KazooClient
from life import Life, abandon
from rest import until

PARTS_OF_AN_ALTER = 4  # of three for a write: a second one needs another ALTER

serial = itertools.count(1)


def skip_on_18(engine):
    if engine.is_old:
        pytest.skip("on 18.16, only an operator's conversion follows an ALTER or a RENAME")


def rows_of(first, n):
    return "".join(f"2024-0{1 + i % 3}-01,{first + i},x\n" for i in range(n)).encode()


class OneNode:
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
        home = self.home / f"chxad-{next(serial)}"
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
        run = next(serial)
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
        first = next(serial) * 20
        for table in tables or self.tables:
            statement, write_id = f"INSERT INTO {table} FORMAT CSV", table.replace("`", "")
            for _ in range(2 if again else 1):
                self.life.call(
                    lambda c: c.write(xid, statement, rows_of(first, 20), write_id=write_id + another, epoch=epoch)
                ).ok()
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


def story_commit(world, fault):
    run = next(serial)
    world.life.arm(fault)
    for xid, verbs in ((f"two-phase:{run}", ("prepare", "commit")), (f"one-phase:{run}", ("commit",))):
        world.transaction(xid, *verbs, again=True)
        world.tables.reverse()
        world.names.reverse()


def story_chunks(world, fault):
    """Several ALTERs for each table, and the tables' parts have numbers in turn: no marker may have those of both."""
    xid, tables = f"chunks:{next(serial)}", sorted(world.tables, reverse=True)
    world.life.arm(fault)
    world.begin(xid)
    firsts = [world.write(xid, tables, another=another) for another in ("", "2", "3")]
    world.end(xid, firsts[0], "prepare", "commit")
    for first in firsts[1:]:
        world.expect(first)


def story_promise(world, fault):
    """The client does not wait for its commit, and asks again and again."""
    xid = f"hasty:{next(serial)}"
    world.begin(xid)
    first = world.write(xid)
    world.end(xid, first, "prepare")
    world.life.arm(fault)
    world.life.call(lambda c: c.commit(xid, wait_ms=0)).ok()
    world.end(xid, first, "commit")


def story_rollback(world, fault):
    run = next(serial)
    world.life.arm(fault)
    for xid, verbs in ((f"rolled-back:{run}", ("rollback",)), (f"prepared:{run}", ("prepare", "rollback"))):
        world.transaction(xid, *verbs)


def story_views(world, fault):
    """A materialized view reads from one of the tables: its own table gets what that one gets, or neither does."""
    run, engine, source = next(serial), world.engine, min(world.tables)
    path = f"/tables/{engine.name}/{engine.database}/sums{run}"
    sums = engine.make(
        f"sums{run}",
        "d Date, a UInt64",
        f"ENGINE = {world.second.replace('PATH', path)} PARTITION BY toYYYYMM(d) ORDER BY a",
    )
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
    """Each time that a commit with a quorum succeeds, the other replica has the rows. The last quorum comes too
    late."""
    run, engine, life = next(serial), world.engine, world.life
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
    """Small writes that are batched; when some of them are lost the client rolls back, and writes them into a new
    transaction."""
    run, life = next(serial), world.life
    life.arm(fault)
    for verbs in (("prepare", "commit"), ("commit",), ("rollback",)):
        first = next(serial) * 20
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
    """A writer that prepared two transactions, left one open, and comes back with a newer epoch. It writes once more,
    and is forgotten."""
    run = next(serial)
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
    """chxad died within a commit, when all was attached, and within a rollback; two are prepared, one open, and there
    is nobody's rubbish."""
    run, life = next(serial), world.life
    half, prepared, dropped, opened, aborting = xids = [
        f"{name}:{run}" for name in ("half", "prepared", "dropped", "open", "aborting")
    ]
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
    """chxad died with parts in detached/, ClickHouse with them half attached, and the table is another one for a
    while."""
    skip_on_18(world.engine)
    run, life, engine = next(serial), world.life, world.engine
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
    skip_on_18(world.engine)
    run, life, engine = next(serial), world.life, world.engine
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
    run, life, engine = next(serial), world.life, world.engine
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


def three_are_lost(engine, xid, n_tables=1):
    """Parts of each table in lost/; then none."""
    lost = [path for root in engine.roots() for path in (root / "chxa" / "lost").glob(f"t-{xid}*")]
    assert sum(part.name.isdigit() for path in lost for part in path.iterdir()) == 3 * n_tables, lost
    for path in lost:
        shutil.rmtree(path)
        path.parent.rmdir()


VIEW_ROWS = {"kept": 20, "old": 20, "new": 20}
ADD_SPARE = "ADD COLUMN spare UInt8 MATERIALIZED toUInt8(1)"


def story_convert(world, fault):
    """One of the tables was altered before the commit: an operator tries whether its rows can be converted, then has
    it done."""
    run, life, engine = next(serial), world.life, world.engine
    xid, table = f"altered:{run}", min(world.tables)
    engine.query(f"ALTER TABLE {table} {ADD_SPARE}")
    world.begin(xid)
    first = world.write(xid)
    world.end(xid, first, "prepare")
    before = engine.count(table)
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN s FixedString({3 + len(world.expected)}), DROP COLUMN spare")
    with life.impatient():
        life.call(lambda c: c.commit(xid)).fails("BLOCKED")
    life.arm(fault)
    convert = b'{"action": "convert", "change_values": true'  # a longer FixedString pads them
    for body in (convert + b', "dry_run": true}', convert + b"}"):
        assert engine.count(table) == before
        for _ in range(4):
            answer = life.call(lambda c: c.request("POST", c.path(xid, "resolve"), body))
            if answer.status == 200:
                break
        tried = b"dry_run" in body
        assert (answer.ok()["state"], answer["blocked"]) == (("Prepared", True) if tried else ("Committed", False)), (
            answer
        )
        assert answer["converted_to"] == (None if tried else f"{xid}:converted") and answer["heuristic"] is None, answer
    world.expect(first)
    three_are_lost(engine, xid)


def story_new_view(world, fault):
    """One of two views is replaced while the transaction is prepared. Its commit feeds the views of now, once."""
    skip_on_18(world.engine)
    run, life, engine = next(serial), world.life, world.engine
    xid, source, views = f"new-view:{run}", min(world.tables), {}
    targets = {name: engine.make(f"{name}{run}", "a UInt64", "ENGINE = MergeTree ORDER BY a") for name in VIEW_ROWS}

    def create(name):
        views[name] = engine.table(f"{name}_view{run}")
        engine.query(f"CREATE MATERIALIZED VIEW {views[name]} TO {targets[name]} AS SELECT a FROM {source}")

    try:
        create("kept")
        create("old")
        world.begin(xid)
        first = world.write(xid)
        engine.query(f"ALTER TABLE {source} COMMENT COLUMN s '{run}'")  # so that its mutations are read
        life.arm(fault)
        world.end(xid, first, "prepare")
        engine.query(f"DROP TABLE {views.pop('old')}")
        create("new")
        answer = life.call(lambda c: c.commit(xid)).ok()
        assert (answer["converted_to"], answer["heuristic"]) == (f"{xid}:converted", None), answer
        world.expect(first)
        assert {name: engine.count(table) for name, table in targets.items()} == VIEW_ROWS, world.log()
        until(lambda: not engine.staged(), world.log)
    finally:
        for table in (*views.values(), *targets.values()):
            engine.query(f"DROP TABLE {table}")


def story_lossless(world, fault):
    """The same after ALTERs that lose no value, so nobody acts."""
    skip_on_18(world.engine)
    run, life, engine = next(serial), world.life, world.engine
    xid, table = f"lossless:{run}", min(world.tables)
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN s String, {ADD_SPARE}")
    world.begin(xid)
    first = world.write(xid)
    world.end(xid, first, "prepare")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN s String DEFAULT '{run}', DROP COLUMN spare")
    life.arm(fault)
    answer = life.call(lambda c: c.commit(xid)).ok()
    assert (answer["converted_to"], answer["heuristic"]) == (f"{xid}:converted", None), answer
    world.expect(first)
    # They have the only copy of its values.
    until(lambda: {path.split("/")[0] for path in engine.staged()} == {"lost"}, world.log)
    three_are_lost(engine, xid, len(world.tables))
    until(lambda: not engine.staged(), world.log)
    assert not [path for root in engine.roots() for path in (root / "chxa" / "lost").glob("*")], world.log()


def given_up(world, rows_back=True):
    """An operator gave up what was for a renamed table; the table is back. The transaction, and how to bring the rows
    back."""
    skip_on_18(world.engine)
    run, life, engine = next(serial), world.life, world.engine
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


def abandon_twice(client, xid):
    """At once, and when n2 has lost its lock. Asking in between would leave the number of visits to the clock."""

    def is_gone():
        answer = client.request("GET", "/v1/nodes")
        return answer.status == 200 and not any(each["live"] for each in answer.ok()["nodes"] if each["node"] == "n2")

    client.request("POST", client.path(xid, "abandon", reason="gone"))
    until(is_gone, seconds=30)
    return abandon(client, xid)


def story_abandon(world, fault):
    """Another node began for a sink and is gone for good. Only it could commit that, so an operator ends it here."""
    run, life = next(serial), world.life
    xid, name = f"lost:{run}", f"lost-sink:{run}"
    life.stop()
    other = Life(life.server.folder, life.server.store, world.engine, node="n2")
    other.client.begin(xid, sink=name, epoch=1).ok(201)
    other.server.kill()
    life.arm(fault)
    life.start()
    answer = life.call(lambda c: c.recover(name, 2, [xid])).ok()
    assert not answer["complete"] and answer["transactions"][0]["error"]["code"] == "NOT_OWNER", answer
    assert life.call(lambda c: abandon_twice(c, xid)).ok()["state"] == "Aborted"


def story_fsck(world, fault):
    """Somebody took a staged part away, and left a folder of his own; an operator asks what is wrong, and puts it
    right."""
    run, life = next(serial), world.life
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
    "lossless": story_lossless,
    "new_view": story_new_view,
    "restore": story_restore,
    "abandon": story_abandon,
    "fsck": story_fsck,
}
DIES = ("recover", "half", "blocked", "discard")  # once without any fault
# Heads of the names of the steps for which a story is told: these differ from the others in them.
ONLY = {
    "quorum": ("write.quorum", "commit.quorum", "quorum_request."),
    "promise": "promise.",
    "chunks": "commit.",
    "views": ("write.", "prepare.", "commit."),
    "batch": ("begin.", "write.", "prepare.", "rollback."),
    "half": ("commit.", "rollback."),
    "blocked": "commit.",
    "undecided": "commit.",
    "discard": "commit.",
    "convert": ("convert.", "carrier.", "commit.follow"),
    "lossless": ("convert.", "carrier.", "commit.block", "commit.follow", "commit.record", "commit.clear"),
    "new_view": ("prepare.columns", "convert.", "commit.views", "commit.columns", "commit.block", "commit.follow"),
    "restore": "restore.",
    "abandon": ("abandon.", "sink_recover."),
    "fsck": "fsck.",
}


@pytest.fixture
def second():
    """The engine of the second table."""
    return "ReplicatedMergeTree('PATH', '{replica}')"


@pytest.fixture
def world(engine, store_name, lab, home, second):
    world = OneNode(engine, home, lambda folder: store_uri(store_name, lab, folder), second)
    yield world
    world.end_life()
    world.zookeeper.stop()
    world.zookeeper.close()


SAMPLE = {  # heads of the names of steps
    "commit": "",
    "chunks": (
        "commit.check",
        "commit.look",
        "commit.clone",
        "commit.move",
        "commit.send",
        "commit.attach",
        "commit.verify",
    ),
    "promise": "",
    "rollback": "rollback.",
    "views": ("write.views", "write.scratch", "write.insert", "write.link", "write.record", "commit.attach"),
    "quorum": "",
    "batch": (
        "write.batch",
        "write.journal",
        "write.insert",
        "write.link",
        "write.record",
        "prepare.drain",
        "prepare.sync",
        "prepare.record",
    ),
    "sink": ("begin.", "write.fence", "sink_"),
    "recover": "recover",
    "half": ("commit.quiet", "commit.look", "rollback.clear"),
    "blocked": ("commit.retreat", "commit.block", "commit.mend"),
    "undecided": "",
    "discard": ("commit.resolve", "commit.discard"),
    "convert": "",
    "lossless": ("convert.drops", "convert.prepare", "convert.record", "commit.follow", "commit.clear"),
    "new_view": ("prepare.columns", "commit.views", "commit.columns", "convert.views", "convert.record"),
    "restore": "",
    "abandon": ("abandon.", "sink_recover.owners"),
    "fsck": "",
}


@pytest.fixture
def life(engine, store_name, home, lab):
    life = Life(home, store_uri(store_name, lab, home), engine)
    yield life
    life.server.kill()
