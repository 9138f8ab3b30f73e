#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The soak with migrations: connectors and then jobs write, while their tables are altered every few seconds.

    tests/fault/soak_migrations.py [--minutes N] [--seed S] [--only connectors|jobs] [--engines 25.8,26.12]

Each part takes N minutes. soak_together.py describes the jobs. The connectors are a Connect worker and a Flink job.

Two replicas of ClickHouse 25.8 have a chxad each. Both writers read one topic, and write it as an ordinary user into
the same table, each at its own replica. One of the two replicas answers its chxad slowly, and they swap every minute.
soak_schema.py has the migrations.

Nobody helps, unless a changed view blocks a commit.
No job may end or stand still, no commit may stay blocked or end as a hazard, and chxad must have
converted some. In the end, each record must be there once for each writer, also in the tables of the views.

The seed chooses the migrations; the machine decides which commits they meet. A run that fails keeps its folder.
"""

import argparse
import contextlib
import faulthandler
import os
import pathlib
import random
import signal
import subprocess
import sys
import threading
import time
import traceback

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / folder) for folder in ("lib", "e2e/fixtures", "java", "fault")]

import servers  # noqa: E402
import versions  # noqa: E402
from conftest import JVM, OPENS, Broker, JavaServer, build_jars, compile_programs, run, sources_in  # noqa: E402
from connect_worker import DistributedWorker, sink  # noqa: E402
from proxies import SlowProxy  # noqa: E402
from rest import Client, until  # noqa: E402
from soak import ended_early  # noqa: E402
from soak_schema import REPLICATED, TABLES, WRITERS, Schema, convert_for_view  # noqa: E402
from soak_sinks import Ledger  # noqa: E402
from soak_together import run_jobs  # noqa: E402
from tables import Engine, is_ours  # noqa: E402

TOPIC = "events"
RECORDS_A_SECOND = 100
# Seconds between two migrations. Most of them restart the job, which needs a long pause to commit at a slow server.
PAUSES = (1, 1, 2, 2, 3, 5, 8, 20)
SLOW_SECONDS = 0.15  # for each query
SWAP_SECONDS = 60
STUCK_SECONDS = 240  # without a new row, or for one blocked commit


class FlinkJob(JavaServer):
    name = "flink"

    def __init__(self, folder, classpath, broker, node, engine):
        super().__init__(folder, classpath)
        self.arguments = (broker.address, TOPIC, node.url, engine.database, "events", self.folder.as_uri())

    def command(self):
        return self.java(*OPENS, "FromKafka", *self.arguments)


class Site:
    """A writer's replica, and the chxad beside it."""

    def __init__(self, writer, folder, zookeeper, started):
        self.writer = writer
        server = started(servers.clickhouse(versions.WHOLE, folder / "clickhouse", zookeeper, writer).start())
        self.engine = Engine(server, "db")
        self.proxy = SlowProxy(server.url, 0)
        store, options = f"zookeeper:{zookeeper.address}/soak", {"clickhouse": self.proxy.url}
        self.node = started(servers.Chxad(folder / "chxad", writer, store, server, options).start())
        self.client = Client(self.node.url)
        self.rows, self.grew, self.longest_wait = 0, time.monotonic(), 0

    def look(self, records):
        """Counts its writer's rows. Returns whether they are all there."""
        rows = self.engine.count(f"{self.engine.table('events')} WHERE writer = '{self.writer}'")
        waited = time.monotonic() - self.grew
        assert waited < STUCK_SECONDS, f"{self.writer} stands still at {rows} rows"
        if rows > self.rows or rows >= records:
            self.longest_wait = max(self.longest_wait, waited if self.rows else 0)
            self.rows, self.grew = rows, time.monotonic()
        return rows >= records

    def transactions(self, **filters):
        """Those of both nodes, because they share the store."""
        while True:
            answer = self.client.list(limit=1000, **filters).ok()
            yield from answer["transactions"]
            if not answer["next"]:
                return
            filters["page"] = answer["next"]


class Soak:
    def __init__(self, folder, ledger, stack):
        self.ledger = ledger
        self.servers = []
        self.blocked = {}  # since when, by XID
        self.is_over = threading.Event()

        def started(server):
            self.servers.append(server)
            stack.callback(server.stop)
            return server

        jars = build_jars()
        classpath = compile_programs("soak-migrations", jars["pipeline"], *sources_in("kafka", "soak"))
        zookeeper = started(servers.ZooKeeper(folder / "zookeeper").start())
        broker = started(Broker(folder / "kafka", classpath).start())
        self.sites = connect, flink = [Site(writer, folder / writer, zookeeper, started) for writer in WRITERS]
        self.schema = Schema([site.engine for site in self.sites], ledger)
        feed = [*JVM, "-cp", classpath, "Feed", broker.address, TOPIC]
        run(feed, input=self.schema.records(RECORDS_A_SECOND))  # Flink needs the topic
        self.feed = servers.child(feed, stdin=subprocess.PIPE, text=True)
        self.job = started(FlinkJob(folder / "flink", classpath, broker, flink.node, flink.engine))
        self.job.spawn()
        self.worker = started(DistributedWorker(folder / "connect", broker, jars["connect"], "soak").start())
        config = {**sink(connect.node, connect.engine, TOPIC), "tasks.max": 2, "sink.unknown.fields": "skip"}
        self.worker.create("connect", config)
        stack.callback(self.is_over.set)

    def in_background(self, step, pause):
        """Repeats the step until the soak is over."""

        def repeat():
            try:
                while not self.is_over.wait(pause()):
                    step()
            except Exception:
                self.ledger.fault(traceback.format_exc())

        thread = threading.Thread(target=repeat, daemon=True)
        thread.start()
        return thread

    def send(self):
        self.feed.stdin.write(self.schema.records(RECORDS_A_SECOND // 10))
        self.feed.stdin.flush()

    def watch(self):
        """Whether both writers have caught up."""
        now = time.monotonic()
        assert not self.ledger.faults, "the soak ends at its first fault"
        for server in self.servers:
            assert server.process.poll() is None, f"{server.log_path} ended:\n{server.log_tail(60)}"
        for task in self.worker.tasks("connect"):
            assert task["state"] != "FAILED", task["trace"]
        for txn in self.sites[0].transactions(blocked=1):
            convert_for_view(txn, self.ledger)
            since = self.blocked.setdefault(txn["xid"], now)
            assert now - since < STUCK_SECONDS, f"{txn['xid']} stays blocked: {txn['reason']}"
        caught_up = [site.look(len(self.schema.lines)) for site in self.sites]
        return all(caught_up)

    def run(self, seconds):
        until(self.watch, "the first rows", STUCK_SECONDS, 1)
        pauses = random.Random(f"{self.ledger.seed}/pauses")
        threads = [
            self.in_background(self.send, lambda: 0.1),
            self.in_background(self.schema.migrate, lambda: pauses.choice(PAUSES)),
        ]
        begin, fast, slow = time.monotonic(), *self.sites
        while (left := begin + seconds - time.monotonic()) > 0:
            fast.proxy.seconds, slow.proxy.seconds = 0, SLOW_SECONDS
            swap = time.monotonic() + min(left, SWAP_SECONDS)
            while time.monotonic() < swap:
                self.watch()
                time.sleep(1)
            rows = ", ".join(f"{site.writer} {site.rows}" for site in self.sites)
            print(f"  {slow.writer} was slow: {len(self.schema.lines)} records; rows of {rows}", flush=True)
            fast, slow = slow, fast
        self.is_over.set()
        for thread in threads:
            thread.join()
        self.feed.communicate()
        until(self.watch, "the last rows", 2 * STUCK_SECONDS, 1)

    def check(self):
        first = self.sites[0]
        until(lambda: not list(first.transactions(unfinished=1)), "transactions are unfinished", STUCK_SECONDS, 1)
        for txn in first.transactions():
            self.ledger.count(f"transactions {txn['state']}")
            if txn["heuristic"]:
                self.ledger.fault(f"{txn['xid']} ended as {txn['heuristic']}: {txn['reason']}")
        for site in self.sites:
            engine = site.engine
            for table in REPLICATED:
                engine.query(f"SYSTEM SYNC REPLICA {engine.table(table)}")
            for table in TABLES:
                assert not list(filter(is_ours, engine.detached(table))), engine.detached(table)
            self.schema.check(engine)
            # After a DROP COLUMN, the old parts are kept.
            until(lambda: all(path.split("/")[0] == "lost" for path in engine.staged()), engine.staged)
        self.watch()
        assert sum(self.conversions(site) for site in self.sites) > 0, "no commit was converted"

    @staticmethod
    def conversions(site, result="ok"):
        return int(sum(site.client.metrics(rf'conversions_total\{{by="chxad",result="{result}"')))

    def count(self):
        for site in self.sites:
            self.ledger.count(f"conversions for {site.writer}", self.conversions(site))
            self.ledger.count("conversions that failed, and were repeated", self.conversions(site, "failed"))
            self.ledger.count(f"seconds without a new row of {site.writer}, at most", round(site.longest_wait))
        self.ledger.count("commits that were seen blocked", len(self.blocked))
        self.ledger.count("restarts of Flink's subtasks", self.job.log_path.read_text().count("RUNNING to FAILED"))
        self.ledger.count("records", len(self.schema.lines))


def run_connectors(folder, seed, seconds):
    with open(folder / "soak.log", "w", encoding="utf-8") as log, contextlib.ExitStack() as stack:
        ledger = Ledger(seed, log)
        try:
            soak = Soak(folder, ledger, stack)
            stack.callback(soak.count)
            soak.run(seconds)
            soak.check()
        except Exception:
            ledger.fault(traceback.format_exc())
    print(f"{'failed' if ledger.faults else 'passed'}: migrations")
    for what, count in sorted(ledger.counts.items()):
        print(f"  {count:7} {what}")
    for text in ledger.faults[:20]:
        print(f"  FAULT {text[-4000:]}")
    return not ledger.faults


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=15)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1, 10**6))
    parser.add_argument("--only", choices=("connectors", "jobs"))
    parser.add_argument("--engines", default="25.8,26.12", help="of the jobs")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, ended_early)
    faulthandler.register(signal.SIGUSR1)  # where each thread is
    folder = servers.Folder("chxa-soak-")
    print(f"soak with migrations: {arguments.minutes} minutes, seed {arguments.seed}, in {folder.path}", flush=True)
    passed, seconds = True, arguments.minutes * 60
    if arguments.only != "jobs":
        passed &= run_connectors(folder.path, str(arguments.seed), seconds)
    if arguments.only != "connectors":
        passed &= run_jobs(folder.path, arguments.seed, seconds, arguments.engines.split(","))
    if not passed:
        os.environ["CHXA_TEST_KEEP"] = "1"
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
