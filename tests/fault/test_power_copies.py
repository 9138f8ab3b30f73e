# SPDX-License-Identifier: Apache-2.0
"""test_power.py for copies: the copy's machine loses power, and then the owner's is lost.

A prepared transaction can be committed from its copy. A copy that was released has left its rows on its replica's disk.
"""

import concurrent.futures
import contextlib

import pytest

from copy_cluster import Cluster
from crash_matrix import ONLY_THESE
from fixtures import renew_time_limit
from power import Disk
from rest import until
from shards import ClickHouses, Shards


class Machines(Cluster):
    """The second one is on a disk that can be cut."""

    def __init__(self, shards, disk):
        self.disk = disk
        super().__init__(shards, place=1)

    def cut(self, names_first):
        server = self.server_of(self.second)
        server.kill()
        self.second.server.kill()
        self.second.dead()
        self.disk.cut(names_first)
        self.disk.age_boot()
        server.spawn()
        server.wait_up()
        self.second.start()
        until(lambda: server.value("SELECT max(is_readonly) FROM system.replicas") == "0", "a replica is read-only")

    @contextlib.contextmanager
    def without_owner(self):
        """Its replica serves no part meanwhile."""
        self.tell_tables(self.owner, "SYSTEM STOP REPLICATED SENDS")
        self.take_away(self.owner)
        yield
        self.tell_tables(self.owner, "SYSTEM START REPLICATED SENDS")
        self.bring_back(self.owner)


@pytest.fixture
def machines(lab, home, engine_name):
    with contextlib.ExitStack() as stack:
        disk = Disk(home / "s1r2" / "data")
        stack.callback(disk.remove)
        clickhouses = ClickHouses(home, lab.zookeeper, engine_name, 1, 2)
        stack.callback(clickhouses.stop)
        config = clickhouses.servers[1].folder / "config.xml"  # a replica waits for the end of its old session
        config.write_text(config.read_text().replace("<session_timeout_ms>30000<", "<session_timeout_ms>6000<"))
        machines = Machines(
            Shards(clickhouses.start(), home, f"zookeeper:{lab.zookeeper.address}/{home.name}-power"), disk
        )
        stack.callback(lambda: [life.server.kill() for life in machines.lives])
        yield machines


def cut_when_prepared(machines, names_first):
    xid, keys = machines.transaction("prepared", "prepare")
    with machines.without_owner():
        machines.cut(names_first)
        machines.commit_at(machines.second, xid, keys)
        machines.assert_rows(machines.second)


def cut_when_released(machines, names_first):
    """ClickHouse has not synced what it fetched."""
    machines.transaction("released", "prepare", "commit")
    machines.settle()
    with machines.without_owner():
        machines.cut(names_first)
        machines.assert_rows(machines.second)


def cut_in_takeover(machines, names_first, place):
    xid, keys = machines.transaction("taken", "prepare")
    with machines.without_owner(), concurrent.futures.ThreadPoolExecutor(1) as pool:
        machines.second.arm(place)
        pool.submit(machines.attempt, machines.second, lambda c: c.commit(xid))
        until(machines.second.fired, f"{place} was not visited")
        machines.cut(names_first)
        machines.commit_at(machines.second, xid, keys)
        machines.assert_rows(machines.second)


def tell(machines, story, *arguments):
    print(story.__name__, *arguments)
    renew_time_limit()
    machines.fresh_tables()
    machines.disk.sync()
    story(machines, *arguments)
    machines.settle()
    machines.check()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("names_first", [False, pytest.param(True, marks=pytest.mark.big)])
def test_sample(machines, names_first):
    for story in (cut_when_prepared, cut_when_released):
        tell(machines, story, names_first)


@pytest.mark.big
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_within_a_takeover(machines):
    """A cut between an ATTACH and its sync is the same as for an owner: see test_power.py."""
    places = (
        "stand_in.record:after",
        "copy_look.obey:before",
        "commit.move:after",
        "commit.settle:after",
        "commit.clear:after",
    )
    for number, place in enumerate(filter(ONLY_THESE.match, places)):
        tell(machines, cut_in_takeover, number % 2 == 0, place)
