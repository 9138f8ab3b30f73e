#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The soak on shards: sinks and a Flink job write into Distributed tables while everything is killed and cut off.

    tests/fault/soak_shards.py [--minutes N] [--seed S] [--engines 26.12,18.16]

For each version in turn: ZooKeeper, 2 shards x 2 replicas, and a chxad beside each server. Proxies stand before each
node, and between it and its ClickHouse and its store. A member is slow, a disk is full, or a server gets another
password for the nodes' account, at times. The sinks are those of soak.py, and begin at all four nodes.

    events    sharded by n; a view on each shard sums its rows there
    spread    sharded by rand(); a view on each shard sends its sums on to the shard of their transaction
    copies    plain tables without internal_replication, so all four servers get rows (26.7 only)
    days      sharded by k; a job loads its days again, at one node after another (26.7 only)
    numbers   the Flink job's, a new one in each round; sharded by n, with a view like that of events

After each round everything is healed. Every row and every sum must then be there once, on its shard and on both of its
replicas. Nothing may be unfinished, staged or detached. A run that fails keeps its folder.
"""
import argparse
import faulthandler
import http.client
import os
import pathlib
import random
import re
import signal
import sys
import threading
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "e2e" / "fixtures"), str(TESTS / "fault")]

import servers  # noqa: E402
import soak  # noqa: E402
import soak_flink  # noqa: E402
from full_disk import Disk  # noqa: E402
from proxies import Relay  # noqa: E402
from proxy import Proxy  # noqa: E402
from rest import Client  # noqa: E402
from shards import ClickHouses, Shards  # noqa: E402
from soak import HEAL_SECONDS, wait_for  # noqa: E402
from soak_reloads import Reloads  # noqa: E402
from soak_sinks import COLUMNS, Ledger, NamedSink, Sink  # noqa: E402
from soak_strays import Strays  # noqa: E402
from tables import is_ours  # noqa: E402

SINKS = 6
# A transaction needs several servers at once. With more trouble than this, few would get far.
ROUND_SECONDS = 300
BROKEN_MAX = 2
EVENTS_SHARE = 0.5  # of those that soak.py would cause
SUMS = "txn UInt64, rows UInt64, total UInt64"
PARTED = "PARTITION BY toYYYYMM(d) ORDER BY n"
PEER_TRIGGERS = ("/writes", "/writes", "/prepare", "/check", "/look", "PUT")
FAILURES = (OSError, ValueError, AssertionError, servers.ClickHouseError, http.client.HTTPException)


ACCOUNT = "<node><password>{}</password><networks><ip>127.0.0.1</ip></networks><profile>default</profile>\
<quota>default</quota></node>"


class Delay(Relay):
    """Holds back each request."""

    seconds = 0

    def passed(self, way, data, source, to):
        time.sleep(self.seconds if way == "up" and data.startswith(b"POST ") else 0)
        return super().passed(way, data, source, to)


class ShardedCluster:
    """The servers, by the names that the chaos uses, and the tables. Each proxy is an attribute."""

    def __init__(self, folder, engine):
        self.folder = folder
        self.zookeeper = servers.ZooKeeper(folder / "zookeeper").start()
        self.clickhouses = ClickHouses(folder, self.zookeeper, engine, 2, 2, users=ACCOUNT.format("usual"))
        self.disks = {server: Disk(server.folder / "full", server) for server in self.clickhouses.servers}
        self.clickhouses.start()
        self.delays = {}
        self.shards = Shards(self.clickhouses, folder, None, database="soak")
        self.engine = self.shards.engines[0]
        self.servers = {"zookeeper": self.zookeeper}
        self.proxies = []
        self.make_tables()
        self.nodes = [self.make_node(number, server) for number, server in enumerate(self.shards.servers, 1)]
        for node in self.nodes:
            node.wait_up()

    def make_proxy(self, name, port, triggers):
        self.proxies.append(name)
        soak.TRIGGERS[name] = triggers
        setattr(self, name, Proxy(port))
        return getattr(self, name)

    def make_node(self, number, server):
        port = servers.free_port()
        front = self.make_proxy(f"front{number}", port, PEER_TRIGGERS)
        clickhouse = self.make_proxy(f"to_clickhouse{number}", server.http_port, soak.TRIGGERS["ch_proxy"])
        store = self.make_proxy(f"to_store{number}", self.zookeeper.port, soak.TRIGGERS["zk_proxy"])
        delay = self.delays[f"chxad{number}"] = Delay(("127.0.0.1", clickhouse.port))
        password = self.folder / f"password{number}"
        password.write_text("usual")
        options = {**soak.CHXAD, "listen": f"127.0.0.1:{port}", "advertise": front.url}
        options.update(clickhouse_user="node", clickhouse_password_file=password)
        uri = f"zookeeper:127.0.0.1:{store.port}/soak"
        node = servers.Chxad(self.folder / f"n{number}", f"n{number}", uri, delay, options)
        Disk(self.disks[server].link, node)
        self.servers.update({f"chxad{number}": node, f"clickhouse{number}": server})
        node.spawn()
        return node

    def make_summed(self, name, columns, order, key, sums_to="sums_local", txn="txn"):
        """A table, and a view from its local table into name_sums or name_sums_local."""
        self.shards.make(name, columns, order, key, engine="ReplicatedMergeTree")
        self.shards.make(f"{name}_sums", SUMS, "ORDER BY txn", "txn", engine="ReplicatedSummingMergeTree")
        self.shards.query_all(
            f"CREATE MATERIALIZED VIEW soak.{name}_view TO soak.{name}_{sums_to} AS "
            f"SELECT {txn} AS txn, count() AS rows, toUInt64(sum(n)) AS total FROM soak.{name}_local GROUP BY txn"
        )

    def make_tables(self):
        self.make_summed("events", COLUMNS, PARTED, "n")
        self.make_summed("spread", COLUMNS, PARTED, "rand()", sums_to="sums")
        self.names = ["events", "spread"]
        if not self.engine.is_old:
            self.shards.make("copies", COLUMNS, PARTED, "n", cluster="plain")
            self.names.append("copies")

    def make_numbers(self, name):
        self.make_summed(name, "n Int64, s String", "ORDER BY n", "n", txn="toUInt64(intDiv(n, 1000))")

    def start_job(self, jvm, number, seconds, **properties):
        name = f"numbers{number}"
        self.make_numbers(name)
        urls = [node.url for node in self.nodes]
        job = soak_flink.FlinkJob(self.folder / name, jvm, urls, f"soak.{name}", seconds, **properties)
        self.servers["flink"] = job
        job.spawn()
        return name

    def stop(self):
        for server in (*reversed(self.servers.values()), *(getattr(self, name) for name in self.proxies)):
            server.kill() if isinstance(server, servers.Server) else server.stop()


class ShardLedger(Ledger):
    def __init__(self, seed, log):
        super().__init__(seed, log)
        self.nodes = []
        self.parents = {}

    def thrown_away(self, xid):
        """The node that was killed within the prepare may have held a branch."""
        lines = [line for node in self.nodes for line in node.log_path.read_text(errors="replace").splitlines()]
        lost = {re.search(r"xid=(\S+)", line)[1] for line in lines if "chxad ended while" in line and "xid=" in line}
        return xid in lost or any(self.parent_of(one) == xid for one in lost if one.startswith("branch."))

    def parent_of(self, branch):
        def ask():
            self.parents[branch] = Client(random.choice(self.nodes).url, timeout=2).get(branch).ok()["parent"]
            return True

        if branch not in self.parents:
            wait_for(f"the record of {branch}", 60, ask)
        return self.parents[branch]


class Chaos(soak.Chaos):
    def __init__(self, world, seed, ledger):
        self.world = world
        self.random = random.Random(seed)
        self.ledger = ledger
        self.broken = set()
        self.mending = []
        self.next_look = 0
        self.servers = world.servers
        self.strays = {name: Strays(server) for name, server in self.named("clickhouse")}
        self.events = [(self.disturb, name) for name in world.proxies] * 2
        for name in self.servers:
            kills = 3 if name.startswith("chxad") else 1
            self.events += [(self.kill, name)] * kills + [(self.freeze, name)]
        for do in (self.kill_machine, self.slow_down, self.fill_disk, self.change_password):
            self.events += [(do, name) for name, _ in self.named("clickhouse")]
        self.events = [(self.unless_busy(do), name) for do, name in self.events]

    def named(self, kind):
        return [(name, server) for name, server in self.servers.items() if name.startswith(kind)]

    def unless_busy(self, do):
        def event(name):
            is_running = name not in self.servers or self.servers[name].process.poll() is None
            if len(self.broken) < BROKEN_MAX and is_running and self.random.random() < EVENTS_SHARE:
                do(name)

        return event

    def kill_machine(self, name):
        node = name.replace("clickhouse", "chxad")
        if node not in self.broken:
            self.kill(node)
            self.kill(name)

    def slow_down(self, name):
        delay = self.world.delays[name.replace("clickhouse", "chxad")]
        delay.seconds = self.random.choice((0.3, 1, 3))
        self.done(f"slow {name}")
        self.later(self.random.choice((3, 8, 20)), name, lambda: setattr(delay, "seconds", 0))

    def fill_disk(self, name):
        """chDB's builds overlook a failed write, and would damage their own tables. So only two folders get full."""
        server = self.servers[name]
        disk = self.world.disks[server]
        folders = ("data", "tmp") if self.world.engine.is_old else ("data/chxa", "data/tmp")
        disk.fill(server.folder / self.random.choice(folders))
        self.done(f"full disk of {name}")
        self.later(self.random.choice((1, 3, 8)), name, disk.free)

    def change_password(self, name):
        """For a while one server and its node have another one than the rest."""
        server, node = self.servers[name], self.servers[name.replace("clickhouse", "chxad")]

        def change(password):
            server.users = ACCOUNT.format(password)
            server.write_users()
            node.options["clickhouse_password_file"].write_text(password)
            for one in (server, node):
                if one.process.poll() is None:
                    one.kill()
                    one.spawn()

        change("other")
        self.done(f"password of {name}")
        self.later(self.random.choice((8, 15)), name, lambda: change("usual"))

    def done(self, what):
        self.ledger.count(re.sub(r"(?<=[a-z])\d\b| \S*/\S*$", "", what))
        self.ledger.note(what)

    def watch(self):
        """Mends what is due. A chxad may not end by itself; ClickHouse and Flink are started again."""
        while self.mending and self.mending[0][0] <= time.monotonic():
            self.mend_next()
        for name, server in self.servers.items():
            if name not in self.broken and server.process.poll() is not None and not getattr(server, "is_done", False):
                self.start_ended(name, server)
        if time.monotonic() > self.next_look:
            for name, server in self.named("clickhouse"):
                try:
                    self.look_after(name, server)
                except FAILURES as error:
                    self.ledger.note(f"looking after {name}: {error}"[:300])
            self.next_look = time.monotonic() + 5

    def start_ended(self, name, server):
        tail = server.log_tail(100)
        if name.startswith(("chxad", "zookeeper")):
            self.ledger.fault(f"{name} ended by itself with {server.process.returncode}: {tail}")
        self.done(f"{name} ended by itself")
        if "doesn't look like the set of parts in ZooKeeper" in tail:
            flags = server.folder / "data" / "flags"
            flags.mkdir(exist_ok=True)
            (flags / "force_restore_data").touch()
        self.later(0.3, name, server.spawn)

    def look_after(self, name, server):
        """The operator: restarts a ClickHouse that lacks a table, or whose node's reason asks for that."""
        node = name.replace("clickhouse", "chxad")
        if name in self.broken:
            return
        defined = len(list((server.folder / "data" / "metadata" / "soak").glob("*.sql")))
        parts = [] if self.world.engine.is_old else self.strays[name].find()
        if parts or int(server.value("SELECT count() FROM system.tables WHERE database = 'soak'", timeout=1)) < defined:
            self.kill(name)
            self.strays[name].set_aside(parts)
            self.done(f"{name} did not load a table")
        elif node not in self.broken and time.monotonic() - server.spawned > soak.STALE_REASON_SECONDS:
            client = Client(self.servers[node].url, timeout=1)
            waiting = client.list(unfinished=1, branches=1, owner=self.servers[node].node).ok()["transactions"]
            if any(re.search(r"^(?!.*\(node ).*not in its ZooKeeper", txn["reason"] or "") for txn in waiting):
                self.done("helped: a part that is not in ZooKeeper")
                self.kill(name)


class Check(soak.Check):
    def __init__(self, world, ledger, chaos):
        self.world = world
        self.ledger = ledger
        self.chaos = chaos
        self.watch = chaos.watch
        self.client = Client(world.nodes[0].url, timeout=30)

    def heal(self):
        for name, server in self.chaos.named("clickhouse"):
            self.restart_if_it_hangs(server)
            wait_for(f"{name} is up", HEAL_SECONDS, lambda server=server: self.watch() or server.is_up())
        for node in self.world.nodes:
            client = Client(node.url, timeout=5)
            wait_for(f"{node.node} is ready", HEAL_SECONDS, lambda client=client: client.request("GET", "/readyz").ok())

    def unfinished(self):
        self.watch()
        found = self.client.list(unfinished=1, branches=1).ok()["transactions"]
        assert not found, f"{len(found)} unfinished: {found[:3]}"
        return True

    def run(self, sinks, numbers):
        self.heal()
        job = self.world.servers["flink"]
        job.hurry()
        wait_for("the Flink job is done", 2 * HEAL_SECONDS, lambda: self.watch() or job.is_done)
        wait_for("no transaction is unfinished", HEAL_SECONDS, self.unfinished)
        for name in (*self.world.names, numbers):
            self.replicas(name, "count(), sum(n)")
        for name in ("events", "spread", numbers):
            self.replicas(f"{name}_sums", "sum(rows), sum(total)")
        for name in self.world.names:
            self.rows(self.world.engine, name)
        for name in ("events", "spread"):
            self.aggregate(name)
        self.numbers(numbers, job.rows)
        self.places(numbers)
        wait_for("nothing is staged", 30, self.nothing_staged)
        self.nothing_detached()
        for sink in sinks:
            if isinstance(sink, NamedSink):
                sink.check_checkpoint(self.client)
            elif isinstance(sink, Reloads):
                self.replicas(sink.table, "count(), sum(run)")
                sink.check()

    def wait_for_replicas(self, name, sums, seconds):
        def agree():
            self.watch()
            found = self.world.shards.query_all(f"SELECT {sums} FROM soak.{name}_local")
            assert found[0] == found[1] and found[2] == found[3], found
            return True

        wait_for(f"the replicas of {name} agree", seconds, agree)

    def replicas(self, name, sums):
        """Both replicas of a shard come to have the same rows. One that stands still gets a restart."""
        try:
            self.wait_for_replicas(name, sums, 60)
        except AssertionError as error:
            self.ledger.note(str(error))
            self.chaos.done("a replica stood still")
            for server, _ in self.chaos.named("clickhouse"):
                self.chaos.kill(server)
            self.wait_for_replicas(name, sums, HEAL_SECONDS)

    def numbers(self, name, rows, writer="the Flink job"):
        total = rows * (rows - 1) // 2
        wrong = "countIf(s != concat('row ', toString(n)))"
        found = self.world.engine.value(f"SELECT count(), uniqExact(n), sum(n), {wrong} FROM soak.{name}")
        if found != f"{rows}\t{rows}\t{total}\t0":
            self.ledger.fault(f"{writer} wrote {rows} rows, but {name} has (count, different, sum, wrong): {found}")
        self.ledger.count(f"rows of {writer}", rows)

    def places(self, numbers):
        """On each server: no row of the other shard, and the sums of its own rows."""
        keys = {"events": "n", numbers: "n", "spread_sums": "txn", "copies": "n"}
        for engine in self.world.shards.engines:
            where = f"on {engine.server.replica}"
            for name, key in keys.items():
                strays = f"SELECT count() FROM soak.{name}_local WHERE {key} % 2 != {engine.server.shard - 1}"
                if (name != "copies" or name in self.world.names) and engine.value(strays) != "0":
                    self.ledger.fault(f"{name} has rows of the other shard {where}")
            for name, txn in (("events", "txn"), (numbers, "intDiv(n, 1000)")):
                rows = engine.rows(f"SELECT {txn} AS t, count(), sum(n) FROM soak.{name}_local GROUP BY t ORDER BY t")
                sums = f"SELECT txn, sum(rows), sum(total) FROM soak.{name}_sums_local GROUP BY txn ORDER BY txn"
                if rows != engine.rows(sums):
                    self.ledger.fault(f"{name} and its aggregate differ {where}")

    def nothing_staged(self):
        staged = self.world.shards.staged()
        assert not staged, f"staged: {staged[:10]}"
        return True

    def nothing_detached(self):
        """A replica sets its own unexpected parts aside, but none with our numbers."""
        for engine in self.world.shards.engines:
            for (name,) in engine.rows("SELECT name FROM system.tables WHERE database = 'soak' AND name LIKE '%local'"):
                for entry in engine.detached(name):
                    if name == "copies_local" or is_ours(entry):
                        self.ledger.fault(f"{engine.server.replica}: {name}/detached/{entry}")


def run_round(world, jvm, number, seconds, ledger):
    stop = threading.Event()
    numbers = world.start_job(jvm, number, seconds / 3)
    chaos = Chaos(world, f"{ledger.seed}/{number}", ledger)
    sinks = []
    for place in range(SINKS):
        # One server that is down stops every write into `copies`, so most sinks leave it alone.
        tables = [world.engine.table(name) for name in world.names if name != "copies" or place < 2]
        url = world.nodes[(number + place) % len(world.nodes)].url
        sinks.append((Sink, NamedSink)[place % 2](number * SINKS + place, url, tables, ledger, stop))
        sinks[-1].start()
    if not world.engine.is_old:
        sinks.append(Reloads(number, world, ledger, stop))
        sinks[-1].start()
    chaos.run(seconds)
    stop.set()
    try:
        Check(world, ledger, chaos).heal()
        wait_for("the sinks end", 300, lambda: chaos.watch() or not any(sink.is_alive() for sink in sinks))
        Check(world, ledger, chaos).run(sinks, numbers)
    except FAILURES as error:
        ledger.fault(f"the check ended by {type(error).__name__}: {error}")


def run_engine(folder, engine, jvm, seconds, ledger):
    print(f"{engine}: seed {ledger.seed}", flush=True)
    world = ShardedCluster(folder, engine)
    ledger.nodes = world.nodes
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


def report(subject, ledger):
    print(f"{'failed' if ledger.faults else 'passed'}: {subject}: {soak.summary(ledger)}")
    for what in sorted(ledger.counts):
        print(f"  {ledger.counts[what]:7} {what}")
    for text in ledger.faults[:20]:
        print(f"  FAULT {text[:2000]}")
    sys.stdout.flush()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--seed", default=str(random.SystemRandom().randrange(1, 10**6)))
    parser.add_argument("--engines", default="26.12,18.16")
    arguments = parser.parse_args()
    engines = arguments.engines.split(",")
    signal.signal(signal.SIGTERM, soak.ended_early)
    faulthandler.register(signal.SIGUSR1)  # where each thread is
    jvm = soak_flink.build()
    if os.access("/dev/shm", os.W_OK):  # a killed process leaves the same there, and five servers share no disk
        os.environ.setdefault("CHXA_TEST_TMP", "/dev/shm")
    folder = servers.Folder("chxa-soak-")
    print(f"soak on shards: {arguments.minutes} minutes, seed {arguments.seed}, in {folder.path}", flush=True)
    failed = False
    for engine in engines:
        with open(folder.path / f"{engine}.log", "w", encoding="utf-8") as log:
            ledger = ShardLedger(f"{arguments.seed}.{engine}", log)
            run_engine(folder.path / engine, engine, jvm, arguments.minutes * 60 / len(engines), ledger)
        report(f"shards on {engine}", ledger)
        if ledger.faults:
            failed = True
            os.environ["CHXA_TEST_KEEP"] = "1"
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
