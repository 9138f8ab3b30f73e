#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The soak of copies: writers with `copies = 2` go on while machines freeze, are cut off, or are lost with their disks.

ZooKeeper, 2 shards x 2 replicas of 25.8, and a chxad beside each server, with the documented grants. The writers know
all four addresses:

    events, spread   as in soak_shards.py, from the sinks of soak_roaming.py
    numbers          from the Flink job, a new table in each round
    feed             from a sink of the Python package, likewise

Each table has a view that sums its rows. After each episode of faults, every answered row and every sum must be there
once, on both replicas of its shard. Flink's are checked after each round, when nothing may be unfinished, staged or
detached. Where chxa asks for a person, soak_operator.py follows its advice, and the report counts that.

The seed chooses the faults and what each writer does, but not how they meet. A run that fails prints its last episode,
and keeps its folder: soak.log, and the logs and the last state of each server.
"""

import argparse
import contextlib
import faulthandler
import importlib
import os
import pathlib
import random
import signal
import sys
import threading
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "e2e" / "fixtures"), str(TESTS / "fault")]
importlib.import_module("clients").continue_on_projects_python()

import servers  # noqa: E402
import soak  # noqa: E402
import soak_flink  # noqa: E402
import soak_shards  # noqa: E402
from machines import Machines  # noqa: E402
from rest import Client  # noqa: E402
from shards import ClickHouses, Shards  # noqa: E402
from soak import HEAL_SECONDS  # noqa: E402
from soak_episodes import Chaos, EpisodeLedger  # noqa: E402
from soak_machines import KINDS, SESSION_SECONDS  # noqa: E402
from soak_network import Links  # noqa: E402
from soak_roaming import COPIES, Feed, RoamingNamedSink, RoamingSink  # noqa: E402
from soak_shards import FAILURES, PARTED, SUMS  # noqa: E402
from soak_sinks import COLUMNS  # noqa: E402

SINKS = 4
ROUND_SECONDS = 900
CHXAD = {"commit_retry_ms": 500, "idle_timeout_ms": 30000}


class ZooKeeper(servers.ApacheZooKeeper):
    """Shortens ClickHouse's sessions, because SYSTEM DROP REPLICA must wait for their end."""

    def choose_ports(self):
        super().choose_ports()
        with open(self.folder / "zoo.cfg", "a", encoding="utf-8") as config:
            config.write(f"maxSessionTimeout={SESSION_SECONDS * 1000}\n")


class MachineCluster(soak_shards.ShardedCluster):
    """`servers` has those that belong to no machine."""

    def __init__(self, folder):
        self.folder = folder
        zookeeper = ZooKeeper(folder / "zookeeper").start()
        self.servers = {"zookeeper": zookeeper}
        grants = servers.grants_xml(grant.replace("db*.*", "soak.*") for grant in servers.documented_grants())
        account = soak_shards.ACCOUNT.format("usual").replace("</node>", f"{grants}</node>")
        clickhouses = ClickHouses(folder, zookeeper, "25.8", 2, 2, users=account)
        self.links = [Links(server, zookeeper) for server in clickhouses.servers]
        clickhouses.start()
        self.shards = Shards(clickhouses, folder, f"zookeeper:{zookeeper.address}/soak", database="soak")
        self.engine = self.shards.engines[0]
        self.make_summed("events", COLUMNS, PARTED, "n")
        self.make_summed("spread", COLUMNS, PARTED, "rand()", sums_to="sums")
        self.names = ["events", "spread"]
        (folder / "password").write_text("usual")
        login = {"clickhouse_user": "node", "clickhouse_password_file": folder / "password"}
        each = {place: links.node_options("/soak") for place, links in enumerate(self.links)}
        self.nodes = self.shards.start_nodes(each=each, wait_ms_default=5000, **CHXAD, **login).nodes
        self.machines = Machines(self.shards)

    def make_summed(self, name, columns, order, key, sums_to="sums_local", txn="txn"):
        """No two sums are equal, and no merge adds them up, so that the operator can look for them."""
        self.shards.make(name, columns, order, key, engine="ReplicatedMergeTree")
        self.shards.make(f"{name}_sums", f"{SUMS}, first Int64", "ORDER BY txn", "txn", engine="ReplicatedMergeTree")
        self.shards.query_all(
            f"CREATE MATERIALIZED VIEW soak.{name}_view TO soak.{name}_{sums_to} AS SELECT {txn} AS txn, count() AS "
            f"rows, toUInt64(sum(n)) AS total, toInt64(min(n)) AS first FROM soak.{name}_local GROUP BY txn"
        )

    def save_state(self):
        """As far as the servers answer."""
        for machine in self.machines:
            with contextlib.suppress(*FAILURES):
                listed = Client(machine.node.url, timeout=3).list(unfinished=1, branches=1)
                (machine.node.folder / "unfinished.json").write_bytes(listed.body)
            with contextlib.suppress(*FAILURES):
                for table in ("replication_queue", "replicas", "parts"):
                    query = f"SELECT * FROM system.{table} WHERE database = 'soak' FORMAT JSONEachRow"
                    (machine.server.folder / f"{table}.json").write_text(machine.server.query(query, timeout=3))

    def stop(self):
        for server in (*self.nodes, *self.shards.servers, *self.servers.values()):
            server.kill()


class Check(soak_shards.Check):
    """After the writers have ended."""

    def run(self, sinks):
        wait, job, feed = self.chaos.wait, self.chaos.job, self.chaos.feed
        counted = {feed.table: (feed.rows, "the Python package")}
        if job:
            job.hurry()
            wait("the Flink job is done", lambda: job.is_done)
            counted[self.chaos.numbers] = (job.rows, "the Flink job")
        wait("no transaction is unfinished", self.unfinished)
        wait("nothing is staged", self.nothing_staged)
        self.chaos.heal()
        for name in self.world.names:
            self.rows(self.world.engine, name)
            self.aggregate(name)
        for name, written in counted.items():
            self.wait_for_replicas(name, "count(), uniqExact(n), sum(cityHash64(n, s))", HEAL_SECONDS)
            self.numbers(name, *written)
            self.places(name)
        assert set(self.world.shards.staged()) <= {"lost"}, self.world.shards.staged()
        self.nothing_detached()
        for sink in sinks:
            if isinstance(sink, RoamingNamedSink):
                sink.check_checkpoint(self.client)

    def nothing_staged(self):
        """The operator comes to lost/ afterwards."""
        staged = [path for path in self.world.shards.staged() if not path.startswith("lost")]
        assert not staged, f"staged: {staged[:10]}"
        return True


def run_round(world, jvm, number, seconds, kinds, ledger):
    stop = threading.Event()
    urls = [node.url for node in world.nodes]
    options = {"copies": COPIES["copies"], "copiesMin": COPIES["copies_min"], "deadline": 120, "gap": "2 s"}
    numbers = jvm and world.start_job(jvm, number, seconds, **options)
    feed = Feed(f"feed{number}", urls, ledger, stop)
    world.make_numbers(feed.table)
    tables = [world.engine.table(name) for name in world.names]
    classes = (RoamingSink, RoamingNamedSink)
    sinks = [classes[place % 2](number * SINKS + place, urls, tables, ledger, stop) for place in range(SINKS)]
    writers = [feed, *sinks]
    for writer in writers:
        writer.start()
    chaos = Chaos(world, f"{ledger.seed}/{number}", ledger, kinds, feed, numbers)
    chaos.run(seconds)
    stop.set()
    chaos.wait("the writers end", lambda: not any(writer.is_alive() for writer in writers))
    Check(world, ledger, chaos).run(sinks)


def run(world, jvm, seconds, kinds, ledger):
    rounds = max(1, round(seconds / ROUND_SECONDS))
    ends = time.monotonic() + seconds
    for number in range(rounds):
        run_round(world, jvm, number, max(1, ends - time.monotonic()) / (rounds - number), kinds, ledger)
        print(f"  round {number + 1}/{rounds}: {soak.summary(ledger)}", flush=True)
        if ledger.faults:
            return
    peaks = [node.memory_peak_bytes() >> 20 for node in world.nodes]
    print(f"  the nodes' peak memory since their last start: {peaks} MiB")


def parse_arguments():
    kinds = "\n".join(f"  {name:14} {method.__doc__}" for name, method in KINDS.items())
    parser = argparse.ArgumentParser(
        description=__doc__, epilog=f"kinds of fault:\n{kinds}", formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--minutes", type=float, default=5, help="no episode begins after these")
    parser.add_argument("--seed", default=str(random.SystemRandom().randrange(1, 10**6)))
    parser.add_argument("--faults", nargs="+", choices=KINDS, default=list(KINDS), metavar="KIND", help="only these")
    parser.add_argument("--no-flink", action="store_true", help="without the Flink job")
    parser.add_argument("--patience", type=int, default=600, metavar="SECONDS", help="when a wait counts as a hang")
    return parser.parse_args()


def main():
    arguments = parse_arguments()
    signal.signal(signal.SIGTERM, soak.ended_early)
    faulthandler.register(signal.SIGUSR1)  # where each thread is
    servers.Server.start_seconds = arguments.patience
    jvm = None if arguments.no_flink else soak_flink.build()
    if os.access("/dev/shm", os.W_OK):
        os.environ.setdefault("CHXA_TEST_TMP", "/dev/shm")
    folder = servers.Folder("chxa-soak-")
    print(f"soak of copies: {arguments.minutes} minutes, seed {arguments.seed}, in {folder.path}", flush=True)
    ledger = EpisodeLedger(arguments.seed, open(folder.path / "soak.log", "w", encoding="utf-8"), arguments.patience)
    world = MachineCluster(folder.path)
    try:
        run(world, jvm, arguments.minutes * 60, arguments.faults, ledger)
    except BaseException as error:  # also a signal
        ledger.end_by("the run", error)
    soak_shards.report("copies on 25.8", ledger)
    has_failed = bool(ledger.faults)
    if has_failed:
        os.environ["CHXA_TEST_KEEP"] = "1"
        print(f"  in episode {len(ledger.episodes) - 1}:", *ledger.episodes[-1], sep="\n    ", flush=True)
        world.save_state()
    world.stop()
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
