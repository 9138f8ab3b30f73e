# SPDX-License-Identifier: Apache-2.0
"""test_power.py for two shards: the owner's machine, or the member's, loses power while the other one keeps running.

What was prepared can be committed, and is then on both shards once. Anything else is on both or on neither.
"""

import concurrent.futures
import contextlib
import http.client
import itertools
import operator

import pytest

from crash_matrix import ONLY_THESE
from fixtures import renew_time_limit
from life import PLACES, Life
from power import Disk
from rest import until
from shards import ClickHouses, Shards

ROLES = ("owner", "member")
ANSWERS = ("write", "prepare", "commit")
ROWS = 10

_numbers = itertools.count(1)


class Machines:
    """Two shards. The one of `role` is on a disk that can be cut."""

    def __init__(self, home, disk, clickhouses, zookeeper, role):
        self.disk, self.place = disk, ROLES.index(role)
        self.shards = Shards(clickhouses.start(), home, f"zookeeper:{zookeeper.address}/{home.name}-power")
        self.lives = []

    def start(self):
        for place, engine in enumerate(self.shards.engines):
            self.lives.append(Life(self.shards.home / "chxad", self.shards.store, engine, node=f"n{place + 1}"))
        self.owner, self.life = self.lives[0], self.lives[self.place]

    def cut(self, names_first):
        server = self.shards.servers[self.place]
        server.kill()
        self.life.server.kill()
        self.life.dead()
        self.disk.cut(names_first)
        self.disk.age_boot()
        server.spawn()
        server.wait_up()
        self.life.start()

    def log(self):
        return "\n--\n".join(life.server.log_tail(20) for life in self.lives)


class ShardedTransaction:
    """One transaction into a new Distributed table. The member also has a share that no write names."""

    def __init__(self, machines):
        self.machines, self.shards = machines, machines.shards
        self.xid = f"t{next(_numbers)}"
        self.table = self.shards.make(self.xid, "k UInt64")
        machines.disk.sync()
        self.answered = []

    def write(self, client):
        answer = client.write(
            self.xid, f"INSERT INTO {self.table} FORMAT CSV", "".join(f"{k}\n" for k in range(ROWS)).encode()
        )
        if answer.status == 200:
            branch = client.get(self.xid).ok()["branches"][1]["xid"]
            statement = f"INSERT INTO {self.shards.table(self.xid + '_local')} FORMAT CSV"
            self.machines.lives[1].client.write(
                branch, statement, b"99\n", write_id=f"share.{branch.split('.')[1]}.stray", share_hop=1
            )
        return answer

    def tell(self, last="commit"):
        """Until the answer to `last`, or until a request fails."""
        calls = {name: operator.methodcaller(name, self.xid) for name in ("begin", *ANSWERS)} | {"write": self.write}
        client = self.machines.owner.client
        for name, call in calls.items():
            with contextlib.suppress(OSError, http.client.HTTPException):
                if call(client).status in (200, 201):
                    self.answered.append(name)
            if name == last or name not in self.answered:
                return

    def check(self):
        machines, owner = self.machines, self.machines.owner
        answer = owner.call(lambda c: c.commit(self.xid)) if "write" in self.answered else None
        if answer and answer.status == 200:
            assert answer["heuristic"] is None, answer
            want = [list(range(place, ROWS, 2)) for place in range(2)]
        else:
            assert "prepare" not in self.answered, f"{answer}\n{machines.log()}"
            owner.call(lambda c: c.rollback(self.xid)).ok()
            want = [[], []]
        got = self.shards.query_all(f"SELECT k FROM {{db}}.{self.xid}_local ORDER BY k")
        assert [[int(k) for k in text.split()] for text in got] == want, machines.log()
        until(lambda: owner.call(lambda c: c.list(unfinished=1, branches=1)).ok()["transactions"] == [], machines.log)
        until(lambda: not self.shards.staged(), machines.log)
        assert all(engine.detached(f"{self.xid}_local") == [] for engine in self.shards.engines)


@pytest.fixture
def machines(lab, home, engine_name, role):
    with contextlib.ExitStack() as stack:
        disk = Disk(home / f"s{ROLES.index(role) + 1}r1" / "data")
        stack.callback(disk.remove)
        clickhouses = ClickHouses(home, lab.zookeeper, engine_name)
        stack.callback(clickhouses.stop)
        machines = Machines(home, disk, clickhouses, lab.zookeeper, role)
        stack.callback(lambda: [life.server.kill() for life in machines.lives])
        machines.start()
        yield machines


def cut_at(machines, place, names_first):
    """place: a fault point, or the request whose answer has just come.

    A commit waits for a dead member, so the story has a thread.
    """
    print(f"cut at {place}, {names_first=}")
    story = ShardedTransaction(machines)
    machines.life.arm("" if place in ANSWERS else place)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        told = pool.submit(story.tell, place)
        until(told.done if place in ANSWERS else machines.life.fired, f"{place} was not visited", pause=0.01)
        machines.cut(names_first)
        told.result(60)
    story.check()


SAMPLES = {
    "owner": ("write", "prepare.branches:after", "prepare", "commit.decide:after", "commit"),
    "member": ("write", "prepare.sync:after", "prepare", "look.obey:before", "commit.attach:after", "commit"),
}


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["18.16"])
@pytest.mark.parametrize("role", ROLES)
def test_sample(machines, role):
    for number, place in enumerate(SAMPLES[role]):
        cut_at(machines, place, names_first=number % 2 == 0)


@pytest.mark.big
@pytest.mark.parametrize("engine_name,names_first", [("18.16", False), ("26.12", True)])
@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("heads", [("write.", "share."), ("prepare.",), ("commit.", "look.")], ids=ANSWERS)
def test_matrix(machines, heads, names_first):
    """After each step. The other places differ only for the node's own files, which test_power.py cuts everywhere."""
    machines.life.arm("")
    ShardedTransaction(machines).tell()
    places = [name for name in machines.life.visits() if name.startswith(heads) and name.endswith(PLACES[-1])]
    assert len(places) > 3, places
    for place in filter(ONLY_THESE.match, places):
        renew_time_limit()
        cut_at(machines, place, names_first)
