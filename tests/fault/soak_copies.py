#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The soak of copies: writers with `copies = 2` go on while machines freeze, or are lost with their disks.

    tests/fault/soak_copies.py [--minutes N] [--seed S]

ZooKeeper, 2 shards x 2 replicas of 25.8, and a chxad beside each server, with the documented grants. The faults and the
operator are in soak_machines.py. The writers know all four addresses:

    events, spread   as in soak_shards.py, from the sinks of soak_roaming.py
    numbers          from the Flink job, a new table in each round
    feed             from a sink of the Python package, likewise

Each table has a view that sums its rows. After each round, every row and every sum must be there once, on both replicas
of its shard. Nothing may be unfinished, staged, detached or in lost/. A run that fails keeps its folder.
"""

import argparse
import faulthandler
import os
import pathlib
import random
import signal
import sys
import threading

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "e2e" / "fixtures"), str(TESTS / "fault")]

import servers  # noqa: E402
import soak  # noqa: E402
import soak_flink  # noqa: E402
import soak_shards  # noqa: E402
from machines import Machines  # noqa: E402
from shards import ClickHouses, Shards  # noqa: E402
from soak import HEAL_SECONDS, wait_for  # noqa: E402
from soak_machines import LOCK_SECONDS, SESSION_SECONDS, Chaos  # noqa: E402
from soak_roaming import COPIES, Feed, RoamingNamedSink, RoamingSink  # noqa: E402
from soak_shards import FAILURES, PARTED  # noqa: E402
from soak_sinks import COLUMNS, Ledger  # noqa: E402

SINKS = 4
ROUND_SECONDS = 900
CHXAD = {"session_timeout_ms": LOCK_SECONDS * 1000, "commit_retry_ms": 500, "idle_timeout_ms": 30000}


class ZooKeeper(servers.ZooKeeper):
    """Shortens ClickHouse's sessions, because SYSTEM DROP REPLICA must wait for their end."""

    def choose_ports(self):
        super().choose_ports()
        with open(self.folder / "zoo.cfg", "a", encoding="utf-8") as config:
            config.write(f"maxSessionTimeout={SESSION_SECONDS * 1000}\n")


class World(soak_shards.World):
    """Without proxies. `servers` has those that belong to no machine."""

    def __init__(self, folder):
        self.folder = folder
        zookeeper = ZooKeeper(folder / "zookeeper").start()
        self.servers = {"zookeeper": zookeeper}
        grants = servers.grants_xml(grant.replace("db*.*", "soak.*") for grant in servers.documented_grants())
        account = soak_shards.ACCOUNT.format("usual").replace("</node>", f"{grants}</node>")
        clickhouses = ClickHouses(folder, zookeeper, "25.8", 2, 2, users=account).start()
        self.shards = Shards(clickhouses, folder, f"zookeeper:{zookeeper.address}/soak", database="soak")
        self.engine = self.shards.engines[0]
        self.make_summed("events", COLUMNS, PARTED, "n")
        self.make_summed("spread", COLUMNS, PARTED, "rand()", sums_to="sums")
        self.names = ["events", "spread"]
        (folder / "password").write_text("usual")
        login = {"clickhouse_user": "node", "clickhouse_password_file": folder / "password"}
        ports = {place: {"listen": f"127.0.0.1:{servers.free_port()}"} for place in range(len(clickhouses.servers))}
        self.nodes = self.shards.start_nodes(each=ports, wait_ms_default=5000, **CHXAD, **login).nodes
        self.machines = Machines(self.shards)

    def stop(self):
        for server in (*self.nodes, *self.shards.servers, *self.servers.values()):
            server.kill()


class Check(soak_shards.Check):
    def heal(self):
        """The chaos has done so after its last fault."""

    def replicas(self, name, sums):
        """A replica that stands still gets no restart here: it may wait for a part that only a lost machine had."""
        self.wait_for_replicas(name, sums, HEAL_SECONDS)

    def feed(self, feed):
        self.replicas(feed.table, "count(), sum(n)")
        self.replicas(f"{feed.table}_sums", "sum(rows), sum(total)")
        self.numbers(feed.table, feed.rows, "the Python package")
        self.places(feed.table)


def run_round(world, jvm, number, seconds, ledger):
    stop = threading.Event()
    urls = [node.url for node in world.nodes]
    options = {"copies": COPIES["copies"], "copiesMin": COPIES["copies_min"], "deadline": 120, "gap": "2 s"}
    numbers = world.start_job(jvm, number, seconds, **options)
    feed = Feed(f"feed{number}", urls, ledger, stop)
    world.make_numbers(feed.table)
    tables = [world.engine.table(name) for name in world.names]
    kinds = (RoamingSink, RoamingNamedSink)
    sinks = [kinds[place % 2](number * SINKS + place, urls, tables, ledger, stop) for place in range(SINKS)]
    writers = [feed, *sinks]
    for writer in writers:
        writer.start()
    chaos = Chaos(world, f"{ledger.seed}/{number}", ledger, {"the Flink job": numbers, "Python": feed.table})
    try:
        chaos.run(seconds)
        stop.set()
        if not ledger.faults:
            wait_for("the writers end", 300, lambda: chaos.watch() or not any(one.is_alive() for one in writers))
            check = Check(world, ledger, chaos)
            check.run(sinks, numbers)
            check.feed(feed)
    except FAILURES as error:
        ledger.fault(f"the round ended by {type(error).__name__}: {error}")


def run(folder, jvm, seconds, ledger):
    world = World(folder)
    try:
        rounds = max(1, round(seconds / ROUND_SECONDS))
        for number in range(rounds):
            run_round(world, jvm, number, seconds / rounds, ledger)
            print(f"  round {number + 1}/{rounds}: {soak.summary(ledger)}", flush=True)
            if ledger.faults:
                break
        peaks = [node.memory_peak_bytes() >> 20 for node in world.nodes if node.process.poll() is None]
        print(f"  the nodes' peak memory since their last start: {peaks} MiB")
    finally:
        world.stop()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--seed", default=str(random.SystemRandom().randrange(1, 10**6)))
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, soak.ended_early)
    faulthandler.register(signal.SIGUSR1)  # where each thread is
    jvm = soak_flink.build()
    if os.access("/dev/shm", os.W_OK):
        os.environ.setdefault("CHXA_TEST_TMP", "/dev/shm")
    folder = servers.Folder("chxa-soak-")
    print(f"soak of copies: {arguments.minutes} minutes, seed {arguments.seed}, in {folder.path}", flush=True)
    ledger = Ledger(arguments.seed, open(folder.path / "soak.log", "w", encoding="utf-8"))
    run(folder.path, jvm, arguments.minutes * 60, ledger)
    soak_shards.report("copies on 25.8", ledger)
    if ledger.faults:
        os.environ["CHXA_TEST_KEEP"] = "1"
    return 1 if ledger.faults else 0


if __name__ == "__main__":
    sys.exit(main())
