# SPDX-License-Identifier: Apache-2.0
"""Two shards, and the stories that crash_matrix.py tells there."""

import contextlib
import itertools
import operator
import shutil
import signal
import threading

import pytest

from crash_stories import skip_on_18
from life import Life
from rest import until
from shards import ClickHouses, Shards
from steps import steps_in_code

ROLES = ("owner", "member")
COLUMNS = "k UInt64, s String"
ROWS = 10

_numbers = itertools.count(1)


class TwoShards:
    """What crash_stories.OneNode is for one node. `life` is the node that gets the faults.

    The Distributed table places rows by k % 2. A view on each shard writes into a second one, which places
    them the other way round.
    """

    dies = ()

    def __init__(self, shards, role):
        self.shards, self.role = shards, role
        self.engine = shards.engines[ROLES.index(role)]
        self.stories, self.only = STORIES, ONLY
        self.lives = []
        self.fresh_tables()
        self.new_life()

    def new_life(self):
        run = next(_numbers)
        home, store = self.shards.home / f"chxad-{run}", f"{self.shards.store}-{run}"
        self.lives = [
            Life(home, store, engine, node=f"n{place + 1}") for place, engine in enumerate(self.shards.engines)
        ]
        self.owner, self.member = self.lives
        self.life = self.lives[ROLES.index(self.role)]

    def end_life(self):
        for life in self.lives:
            life.server.kill()
        for engine in self.shards.engines:
            engine.clean_staged()

    def fresh_tables(self):
        run = next(_numbers)
        self.name, self.sums = f"t{run}", f"sums{run}"
        self.table = self.shards.make(self.name, COLUMNS)
        self.shards.make(self.sums, "k UInt64", key="k + 1")
        select = f"SELECT k FROM {{db}}.{self.name}_local"
        self.shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.view{run} TO {{db}}.{self.sums} AS {select}")
        self.expected = []

    def log(self):
        tails = (life.server.log_tail(400).splitlines() for life in self.lives)
        return "\n--\n".join(
            "\n".join([line for line in lines if "level=info" not in line][-8:] + lines[-8:]) for lines in tails
        )

    @contextlib.contextmanager
    def fault(self, fault):
        """The client only sees the owner die, so somebody else must start the member again."""
        over = threading.Event()

        def watch():
            while not over.wait(0.02):
                if self.member.server.process.poll() == -signal.SIGKILL:
                    self.member.buried()

        watcher = threading.Thread(target=watch)
        self.life.arm(fault)
        self.owner.twice, self.owner.refused = self.life.twice, self.life.refused
        watcher.start()
        try:
            yield
            until(
                lambda: self.call(lambda c: c.list(unfinished=1, branches=1)).ok()["transactions"] == [],
                self.log,
                seconds=30,
            )
            until(lambda: not self.shards.staged(), self.log)
        finally:
            over.set()
            watcher.join()
            self.owner.twice = self.owner.refused = False
        self.member.settle()

    def call(self, do):
        answer = self.owner.call(do)
        refused = self.life.refused and answer.code and "a_setting_that_a_test_made_up" in answer.error["message"]
        return self.owner.call(do) if refused else answer

    def write(self, xid, table=None, deletes=(), **fields):
        """Begins, and writes the same rows twice under one id. Returns their keys."""
        first = next(_numbers) * ROWS
        keys = range(first, first + ROWS)
        rows = "".join(f"{k},x\n" for k in keys).encode()
        self.call(lambda c: c.begin(xid, **fields)).ok((200, 201))
        for number, statement in enumerate(deletes):
            self.call(operator.methodcaller("write", xid, statement, write_id=f"delete{number}")).ok()
        for _ in range(2):
            self.call(
                lambda c: c.write(xid, f"INSERT INTO {table or self.table} FORMAT CSV", rows, write_id="rows")
            ).ok()
        return keys

    def transaction(self, xid, *verbs, **fields):
        """All of it again if a node died while it made the rows durable."""
        keys = self.write(xid, **fields)
        for verb in verbs:
            answer = self.call(lambda c, verb=verb: getattr(c, verb)(xid))
            if answer.code == "PARTS_LOST" and "chxad ended while" in answer.error["message"]:
                self.call(lambda c: c.rollback(xid)).ok()
                return self.transaction(f"{xid}:again", *verbs, **fields)
            assert answer.ok()["heuristic"] is None, answer
        if "commit" in verbs:
            self.expected += keys
            self.check_rows()  # the answer promises all shards
        return xid

    def check_rows(self):
        for place, engine in enumerate(self.shards.engines):
            for name, shift in ((self.name, 0), (self.sums, 1)):
                got = [
                    int(k) for k in engine.query(f"SELECT k FROM {engine.table(name + '_local')} ORDER BY k").split()
                ]
                assert got == sorted(k for k in self.expected if (k + shift) % 2 == place), (
                    f"{name} at shard {place + 1}: {got}\n{self.log()}"
                )

    def check(self):
        self.check_rows()
        for engine in self.shards.engines:
            assert engine.detached(f"{self.name}_local") == engine.detached(f"{self.sums}_local") == [], self.log()
        assert not self.shards.staged(), f"staged: {self.shards.staged()}\n{self.log()}"
        assert self.call(lambda c: c.list(unfinished=1, branches=1)).ok()["transactions"] == [], self.log()


def story_commit(pair, fault):
    run = next(_numbers)
    with pair.fault(fault):
        pair.transaction(f"two-phase:{run}", "prepare", "commit")
        # After a write to a plain table, the token needs a change of its own.
        xid, plain = f"one-phase:{run}", f"INSERT INTO {pair.shards.table(pair.sums + '_local')} FORMAT CSV"
        pair.call(lambda c: c.begin(xid)).ok((200, 201))
        pair.call(lambda c: c.write(xid, plain, write_id="no-rows")).ok()
        pair.transaction(xid, "commit")


def story_rollback(pair, fault):
    run = next(_numbers)
    with pair.fault(fault):
        pair.transaction(f"open:{run}", "rollback")
        pair.transaction(f"prepared:{run}", "prepare", "rollback")


def story_batch(pair, fault):
    """Three small writes, of which at least two share a batch. If that is lost, the client writes them all again."""
    run = next(_numbers)
    keys = range(run * ROWS, run * ROWS + 6)
    statement = f"INSERT INTO {pair.table} FORMAT CSV"

    def commits(xid):
        pair.call(lambda c: c.begin(xid, batch=True)).ok((200, 201))
        calls = [lambda c, k=k: c.write(xid, statement, f"{k},x\n{k + 1},x\n".encode(), f"w{k}") for k in keys[::2]]
        for call in (*calls, lambda c: c.prepare(xid)):
            answer = pair.call(call)
            if answer.code in ("ROLLBACK_ONLY", "PARTS_LOST"):
                pair.call(lambda c: c.rollback(xid)).ok()
                return False
            answer.ok()
        return pair.call(lambda c: c.commit(xid)).ok()

    with pair.fault(fault):
        assert any(commits(f"batch:{run}:{attempt}") for attempt in range(4)), pair.log()
    pair.expected += keys


def story_strays(pair, fault):
    """Both nodes have a share that no write names."""
    xid = f"strays:{next(_numbers)}"
    keys = pair.write(xid)
    branches = pair.call(lambda c: c.get(xid)).ok()["branches"]
    token = branches[1]["xid"].split(".")[1]
    statement = f"INSERT INTO {pair.shards.table(pair.sums + '_local')} FORMAT CSV"
    for life, branch in zip(pair.lives, branches, strict=True):
        life.client.write(branch["xid"], statement, b"1\n", write_id=f"share.{token}.stray", share_hop=1).ok()
    with pair.fault(fault):
        pair.call(lambda c: c.prepare(xid)).ok()
        pair.call(lambda c: c.commit(xid)).ok()
    pair.expected += keys


def story_sink(pair, fault):
    """A writer comes back with a newer epoch. It keeps one prepared transaction, and not another, nor an open one."""
    run = next(_numbers)
    name = f"sink:{run}"
    keys = pair.write(f"yes:{run}", sink=name, epoch=1)
    pair.call(lambda c: c.prepare(f"yes:{run}")).ok()
    pair.transaction(f"no:{run}", "prepare", sink=name, epoch=1)
    pair.transaction(f"open:{run}", sink=name, epoch=1)
    with pair.fault(fault):
        until(lambda: pair.call(lambda c: c.recover(name, 2, [f"yes:{run}"])).ok()["complete"], pair.log)
        pair.expected += keys
        pair.check_rows()


def story_discard(pair, fault):
    """The member's table is gone for a while. An operator discards its rows at the root, and later restores them."""
    skip_on_18(pair.shards.engines[0])
    run, shards = next(_numbers), pair.shards
    xid, name = f"given-up:{run}", f"plain{run}"
    local, away = shards.table(f"{name}_local"), shards.table(f"away{run}")
    pair.write(xid, shards.make(name, COLUMNS))
    branch = pair.call(lambda c: c.prepare(xid)).ok()["branches"][1]["xid"]
    shards.servers[1].query(f"RENAME TABLE {local} TO {away}")
    with pair.owner.impatient():
        pair.call(lambda c: c.commit(xid)).fails("BLOCKED")
    with pair.fault(fault):
        answer = pair.call(lambda c: c.request("POST", c.path(xid, "resolve", reason="gone"), b'{"action": "discard"}'))
        assert answer.ok()["heuristic"] == "mixed" and shards.engines[0].count(local) == ROWS // 2, answer
        until(lambda: not any(shards.engines[1].roots()[0].glob(f"chxa/t-{branch}")), pair.log)
        shards.servers[1].query(f"RENAME TABLE {away} TO {local}")
        restored = until(
            lambda: patiently(pair.member, lambda c: c.request("POST", f"/v1/lost?name=t-{branch}")), pair.log
        )
        assert (restored["parent"], restored["rows"]) == (None, ROWS // 2), restored
        until(lambda: patiently(pair.member, lambda c: c.commit(restored["xid"])), pair.log)
        shutil.rmtree(shards.engines[1].roots()[0] / "chxa" / "lost")
    assert shards.counts(f"{name}_local") == [ROWS // 2] * 2


def story_convert(pair, fault):
    """The member's table was altered after the prepare. An operator has the root convert the rows."""
    run, shards = next(_numbers), pair.shards
    xid, name = f"altered:{run}", f"altered{run}"
    pair.write(xid, shards.make(name, COLUMNS))
    pair.call(lambda c: c.prepare(xid)).ok()
    shards.servers[1].query(f"ALTER TABLE {shards.table(name + '_local')} MODIFY COLUMN s FixedString(3)")
    with pair.owner.impatient():
        pair.call(lambda c: c.commit(xid)).fails("BLOCKED")
    with pair.fault(fault):
        answer = pair.call(lambda c: c.request("POST", c.path(xid, "resolve"), b'{"action": "convert"}'))
        assert answer.ok()["heuristic"] is None and shards.counts(f"{name}_local") == [ROWS // 2] * 2, answer
        area = shards.engines[1].roots()[0] / "chxa"
        until(lambda: not any(area.glob("t-*")), pair.log)
        shutil.rmtree(area / "lost")


def story_lossless(pair, fault):
    """Both tables got a wider type after the prepare, so each node converts its rows by itself."""
    skip_on_18(pair.shards.engines[0])
    run, shards = next(_numbers), pair.shards
    xid, name = f"lossless:{run}", f"lossless{run}"
    pair.write(xid, shards.make(name, COLUMNS))
    pair.call(lambda c: c.prepare(xid)).ok()
    shards.query_all(f"ALTER TABLE {{db}}.{name}_local MODIFY COLUMN s Nullable(String)")
    with pair.fault(fault):
        answer = pair.call(lambda c: c.commit(xid))
        assert answer.ok()["heuristic"] is None and shards.counts(f"{name}_local") == [ROWS // 2] * 2, answer
        until(lambda: not shards.staged(), pair.log)
        assert not [path for engine in shards.engines for path in (engine.roots()[0] / "chxa" / "lost").glob("*")]


def patiently(life, do):
    """The answer if it is 200. The watcher starts a dead member again."""
    try:
        answer = do(life.client)
    except OSError:
        return None
    return answer if answer.status == 200 else None


def story_quorum(pair, fault):
    """A request for a quorum comes after the commit. The second replica of a shard is another table on its server."""
    run, shards = next(_numbers), pair.shards
    xid, name = f"late:{run}", f"q{run}"
    table = shards.make(name, COLUMNS, engine="ReplicatedMergeTree")
    path = f"/shards/{shards.home.name}/{shards.database}/{name}_local/{{shard}}"
    twin = f"ENGINE = ReplicatedMergeTree('{path}', 'twin') ORDER BY k"
    shards.query_all(f"CREATE TABLE {{db}}.{name}_twin ({COLUMNS}) {twin}")
    pair.write(xid, table)
    pair.call(lambda c: c.commit(xid)).ok()
    with pair.fault(fault):
        pair.call(lambda c: c.request("POST", c.path(xid, "commit", quorum=2))).ok()
    until(lambda: shards.counts(f"{name}_twin") == [ROWS // 2] * 2, pair.log)
    for suffix in ("", "_local", "_twin"):
        shards.query_all(f"DROP TABLE {{db}}.{name}{suffix}")


STORIES = {
    "shards": story_commit,
    "shards-rollback": story_rollback,
    "shards-batch": story_batch,
    "shards-strays": story_strays,
    "shards-sink": story_sink,
    "shards-discard": story_discard,
    "shards-convert": story_convert,
    "shards-lossless": story_lossless,
    "shards-quorum": story_quorum,
}
# The steps that only touch one node's files have their faults in test_crash.py.
DECISION = ("commit.decide", "commit.attach", "commit.record")
ONLY = {
    "shards": (*steps_in_code("FOR_SHARDS"), "begin.", "write.announce", "write.record", "prepare.record", *DECISION),
    "shards-rollback": ("rollback.", "look."),
    "shards-batch": ("write.shards", "write.batch", "write.forward", "write.record", "share.send"),
    "shards-strays": "prepare.keep",
    "shards-sink": ("sink_recover.", "commit.ask", "commit.decide", "commit.gather", "rollback.decide"),
    "shards-discard": (
        "commit.decide",
        "commit.gather",
        "commit.resolve",
        "commit.discard",
        "commit.record",
        "restore.",
    ),
    "shards-convert": ("convert.branches", "convert.begin", "convert.record", "commit.gather"),
    "shards-lossless": ("convert.write", "convert.undo", "convert.record", "commit.gather", "commit.follow"),
    "shards-quorum": "quorum_request.",
}


@pytest.fixture
def pair(lab, home, engine_name, role):
    shape = (engine_name, 2, 1, "")
    if shape not in lab.running:
        folder = lab.folder / f"pair-{next(_numbers)}"
        lab.running[shape] = ClickHouses(folder, lab.zookeeper, engine_name, ordinary=True)
    shards = Shards(lab.running[shape].start(), home, f"zookeeper:{lab.zookeeper.address}/{home.name}-pair")
    pair = TwoShards(shards, role)
    yield pair
    pair.end_life()
    shards.close()
