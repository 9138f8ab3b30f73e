# SPDX-License-Identifier: Apache-2.0
"""What a streaming job's checkpoint costs: an ordinary user's begin, one write, prepare and commit on ClickHouse 25.8.

A replicated table drops a block that it has seen, so every write has new rows. Tables are never emptied, because a
job's table is not either.
"""

import collections
import concurrent.futures
import itertools
import json
import os
import re
import statistics
import time
import urllib.request

from backfill import connected
from lab import COLUMNS, MANY_PARTS, LoadFailed, Table, servers
from overwrite import post
from rounds import Cell

ROWS = 1000
REST_OF_ROWS = [f"\t2026-01-01 00:{row // 60:02}:{row % 60:02}\tname {row}\t{row}.25\n" for row in range(ROWS)]
STEP = re.compile(r'^chxa_step_seconds_sum\{op="(.*?)",step="(.*?)"\} (\S+)', re.M)
STEPS_SHOWN = 12


class Site:
    """The whole server 25.8, or another ClickHouse, with its chxad."""

    def __init__(self, lab, store, version="25.8"):
        self.lab, self.version = lab, version
        name = f"site{next(lab.names)}"
        self.clickhouse = lab.program(f"ch-{name}", lambda: self._server(lab.folder / f"ch-{name}", lab.zookeeper))
        for database in ("dbbench", "dbapart"):
            self.clickhouse.query(f"CREATE DATABASE {database}")
        options = {"log_level": "warn", "implicit_transactions": "true", **servers.PATIENT}
        node = servers.Chxad(lab.folder / name, name, lab.store(store, name), self.clickhouse, options)
        self.node = lab.program(name, lambda: node)

    def _server(self, folder, zookeeper):
        server = servers.clickhouse(self.version, folder, zookeeper)
        server.has_extras = False  # so that a release can be measured too
        server.settings = "<allow_zookeeper_write>1</allow_zookeeper_write>"  # to fill a deduplication window
        return server

    def table(self, columns=COLUMNS, kind="ReplicatedMergeTree", order="key", database="dbbench", partition=""):
        name = f"{database}.t{next(self.lab.names)}"
        arguments = f"('/bench/{name}', 'r1')" if kind.startswith("Replicated") else ""
        arguments += f" PARTITION BY {partition}" if partition else ""
        self.clickhouse.query(
            f"CREATE TABLE {name} ({columns}) ENGINE = {kind}{arguments} ORDER BY {order} SETTINGS {MANY_PARTS}"
        )
        return Table(self.clickhouse, name)

    def queries(self):
        return int(self.clickhouse.value("SELECT sum(value) FROM system.events WHERE event = 'InitialQuery'"))

    def step_seconds(self):
        with urllib.request.urlopen(f"{self.node.url}/metrics") as answer:
            page = answer.read().decode()
        return collections.Counter({f"{op}.{step}": float(seconds) for op, step, seconds in STEP.findall(page)})


class Profile:
    """Where chxad's time goes, from now on. The queries include those that a node sends when it is idle."""

    def __init__(self, site):
        self.site, self.steps, self.queries = site, site.step_seconds(), site.queries()

    def show(self, writes):
        queries = self.site.queries() - self.queries - 1
        steps = (self.site.step_seconds() - self.steps).most_common(STEPS_SHOWN)
        slowest = ", ".join(f"{step} {1000 * seconds / writes:.1f}" for step, seconds in steps)
        print(f"    for each write: {queries / writes:.1f} queries; ms in {slowest}", flush=True)


class Target:
    """A table with so many summing views, and the rows that they must hold."""

    def __init__(self, site, kind="ReplicatedMergeTree", views=0, has_definer=False, database="dbbench", partition=""):
        self.site, self.partition = site, partition
        self.table = site.table(kind=kind, database=database, partition=partition)
        self.sums = [self._view(kind, has_definer) for _ in range(views)]
        self.keys = itertools.count()
        self.stored = []  # a list, because several threads add to it

    def _view(self, kind, has_definer):
        summing = kind.replace("MergeTree", "SummingMergeTree")
        sums = self.site.table("day Date, n UInt64, total Float64", summing, "day").name
        security = "DEFINER = admin SQL SECURITY DEFINER" if has_definer else ""
        self.site.clickhouse.query(
            f"CREATE MATERIALIZED VIEW {sums}_view TO {sums} {security} AS "
            f"SELECT toDate(at) AS day, count() AS n, sum(value) AS total FROM {self.table.name} GROUP BY day"
        )
        return sums

    def new_bodies(self, count):
        return ["".join(f"{next(self.keys)}{rest}" for rest in REST_OF_ROWS).encode() for _ in range(count)]

    def check(self):
        rows = sum(self.stored)
        self.table.must_hold(rows)
        for sums in self.sums:
            counted = int(self.site.clickhouse.value(f"SELECT sum(n) FROM {sums}"))
            if counted != rows:
                raise LoadFailed(f"{sums} has counted {counted} rows, not {rows}")

    def insert(self, connection, body, **settings):
        post(connection, "/", body, query=self.table.insert(), **settings)
        self.stored.append(ROWS)

    def prepare(self, connection, body, sink=None):
        """Returns the transaction's path."""
        path = f"/v1/transactions/checkpoint-{next(self.site.lab.names)}"
        if sink:
            writer = {"sink": sink, "epoch": 1}
            post(connection, path, json.dumps(writer), "PUT", {"X-Chxa-Retention": "checkpoint"})
        else:
            writer = {}
            post(connection, path, method="PUT")
        post(connection, f"{path}/writes", body, query=self.table.insert(), **writer)
        post(connection, f"{path}/prepare")
        return path

    def commit(self, connection, path):
        """Returns its seconds."""
        started = time.monotonic()
        post(connection, f"{path}/commit")
        self.stored.append(ROWS)
        return time.monotonic() - started

    def checkpoint(self, connection, body, sink=None):
        """Returns the seconds of the commit."""
        return self.commit(connection, self.prepare(connection, body, sink))

    def median_ms(self, server, send, count):
        """Sends so many bodies in a steady stream. Returns the median milliseconds of one."""
        first, *bodies = self.new_bodies(1 + count)
        times = []
        os.sync()  # what the other side left unwritten is not this one's to wait for
        with connected(server) as connection:
            send(connection, first)  # whatever has expired since the last round is made now
            profile = Profile(self.site)
            for body in bodies:
                started = time.monotonic()
                send(connection, body)
                times.append(time.monotonic() - started)
        if server is self.site.node:
            profile.show(count)
        return 1000 * statistics.median(times)

    def side(self, server, send, count):
        """Returns a function that gives median_ms, and checks the rows."""

        def run():
            figure = self.median_ms(server, send, count)
            self.check()
            return figure

        return run

    def checkpoints(self, count):
        return self.side(self.site.node, self.checkpoint, count)

    def inserts(self, count):
        return self.side(self.site.clickhouse, self.insert, count)


TIME = {"unit": "ms", "more": False, "processor": False}


def replicated(lab, engine, store, size):
    """A checkpoint of 1000 rows into four kinds of table, against a direct INSERT into the same table."""
    site, count = Site(lab, store), size.pick(smoke=2, short=15, full=40)
    tables = [
        ("MergeTree", 7, {"kind": "MergeTree"}),
        ("ReplicatedMergeTree", 8, {}),
        ("replicated, with a summing view", 8, {"views": 1}),
        ("replicated, with a view that has a DEFINER", 8, {"views": 1, "has_definer": True}),
    ]
    for x, (label, reach, shape) in enumerate(tables):
        target = Target(site, **shape)
        sides = target.checkpoints(count), target.inserts(count)
        yield Cell("replicated", engine, store, label, x, *sides, reach=reach, **TIME)


def fanout(lab, engine, store, size):
    """The same into a replicated table with ten summing views."""
    target, count = Target(Site(lab, store), views=10), size.pick(smoke=1, short=4, full=20)
    yield Cell("fanout", engine, store, "10 views", 10, target.checkpoints(count), target.inserts(count), **TIME)


def neighbours(lab, engine, store, size):
    """A checkpoint on a server with 1000 other replicated tables, against one on a server without them."""
    others, count = size.pick(smoke=10, short=1000, full=1000), size.pick(smoke=2, short=10, full=40)
    crowded, empty = Site(lab, store), Site(lab, store)
    with concurrent.futures.ThreadPoolExecutor(16) as pool:  # so that ZooKeeper syncs many changes at once
        list(pool.map(lambda _: crowded.table(), range(others)))
    places = {
        "in another database": {"database": "dbapart"},
        "in its database": {},
        "in its database; with a view": {"views": 1},
    }
    for x, (label, shape) in enumerate(places.items()):
        sides = (Target(site, **shape).checkpoints(count) for site in (crowded, empty))
        yield Cell("neighbours", engine, store, f"{others} tables {label}", x, *sides, reach=1.2, **TIME)
