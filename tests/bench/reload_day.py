# SPDX-License-Identifier: Apache-2.0
"""One day of a month is deleted and inserted again: in a transaction, and by the same two statements directly."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

from backfill import connected
from cluster import start_shards
from lab import ENGINES, LoadFailed, servers
from overwrite import KINDS, post
from rounds import Cell

# A row takes 100 bytes on disk, because its text cannot be compressed.
COLUMNS = "day Date, key UInt64, run UInt32, text String"
LAYOUT = "PARTITION BY toYYYYMM(day) ORDER BY (day, key)"
DAYS, DAY = 30, "2026-11-15"
READER_PAUSE_S = 0.02
SYNC = {"insert_distributed_sync": 1}
DDL_QUEUE = "<distributed_ddl><path>/ddl</path></distributed_ddl>"


class Month:
    """A table that both sides reload in turn. A row's `run` says which load wrote it."""

    def __init__(self, lab, clickhouse, node, kind, rows):
        self.lab, self.clickhouse, self.node = lab, clickhouse, node
        self.table, self.rows, self.run = f"bench.month{next(lab.names)}", rows // DAYS, 0
        self.stored = self.create(kind)
        values = f"toDate('2026-11-01') + intDiv(number, {self.rows}), number, 0, randomString(96)"
        clickhouse.query(f"INSERT INTO {self.table} SELECT {values} FROM numbers({self.rows * DAYS})", settings=SYNC)
        clickhouse.query(f"OPTIMIZE TABLE {self.stored} FINAL")

    def create(self, kind):
        """Returns the table as a DELETE names it."""
        arguments = f"('/bench/{self.table}', 'r1')" if kind.startswith("Replicated") else ""
        self.clickhouse.query(f"CREATE TABLE {self.table} ({COLUMNS}) ENGINE = {kind}{arguments} {LAYOUT}")
        return self.table

    def next_rows(self):
        self.run += 1
        values = f"'{DAY}', number, {self.run}, randomPrintableASCII(96)"
        body = self.clickhouse.query(f"SELECT {values} FROM numbers({self.rows}) FORMAT TabSeparated").encode()
        os.sync()  # what the other side left unwritten is not this one's to wait for
        return body

    def statements(self, connection, path, body):
        post(connection, path, query=f"DELETE FROM {self.stored} WHERE day = '{DAY}'")
        post(connection, path, body, query=f"INSERT INTO {self.table} FORMAT TabSeparated", **SYNC)

    def staged(self, body):
        path = f"/v1/transactions/reload-{next(self.lab.names)}"
        with connected(self.node) as connection:
            post(connection, path, method="PUT")
            self.statements(connection, f"{path}/writes", body)
            post(connection, f"{path}/commit", wait_ms=300_000)

    def direct(self, body):
        with connected(self.clickhouse) as connection:
            self.statements(connection, "/", body)

    def whole_run(self):
        """The run that a reader sees; None if it sees no rows, a part of them, or two runs."""
        seen = self.clickhouse.rows(f"SELECT run, count() FROM {self.table} WHERE day = '{DAY}' GROUP BY run")
        return int(seen[0][0]) if len(seen) == 1 and int(seen[0][1]) == self.rows else None

    def check(self):
        if self.whole_run() != self.run:
            raise LoadFailed(f"{self.table} does not hold exactly the rows of run {self.run}")

    def seconds(self, send):
        body = self.next_rows()
        started = time.monotonic()
        send(body)
        took = time.monotonic() - started
        self.check()
        return took

    def gap_seconds(self, send):
        """From the last read that sees only the old rows to the first that sees only the new ones."""
        with ThreadPoolExecutor(1) as pool:
            load, last_old = pool.submit(send, self.next_rows()), time.monotonic()
            while True:
                has_ended, asked, run = load.done(), time.monotonic(), self.whole_run()
                if run == self.run or has_ended:
                    break
                last_old = last_old if run is None else asked
                time.sleep(READER_PAUSE_S)
            load.result()
        self.check()
        return asked - last_old

    def sides(self, measure):
        return lambda: measure(self.staged), lambda: measure(self.direct)


class ShardedMonth(Month):
    """The same behind a Distributed table. Both sides delete ON CLUSTER."""

    def __init__(self, lab, shards, rows):
        self.shards = shards
        super().__init__(lab, shards.servers[0], shards.nodes[0], "ReplicatedMergeTree", rows)

    def create(self, kind):
        self.shards.make(self.table.removeprefix("bench."), COLUMNS, LAYOUT, "key", engine=kind)
        return f"{self.table}_local ON CLUSTER 'all'"


def reload_day(lab, engine, store, size):
    """One day of a month of 1 GB, from begin to commit, against a direct DELETE and INSERT."""
    name, rows = f"reload{next(lab.names)}", size.pick(smoke=30_000, short=10_000_000, full=10_000_000)
    server = servers.KINDS[ENGINES[engine]]
    clickhouse = lab.program(f"clickhouse {name}", lambda: server(lab.folder / f"ch-{name}", lab.zookeeper))
    clickhouse.query("CREATE DATABASE IF NOT EXISTS bench")
    place = lab.store(store, name)
    node = lab.program(name, lambda: servers.Chxad(lab.folder / name, name, place, clickhouse, {"log_level": "warn"}))

    def cell(case, label, *sides, **more):
        return Cell(case, engine, store, label, 1, *sides, more=False, processor=False, **more)

    for kind in KINDS:
        month, label = Month(lab, clickhouse, node, kind, rows), f"a day of {rows / 1e7:g} GB, {kind}"
        month.seconds(month.staged)  # whatever is made at a first use is made now
        yield cell("delete", label, *month.sides(month.seconds), unit="s", reach=1.3)
        yield cell("delete-gap", label, *month.sides(month.gap_seconds), unit="s")
    yield cell("delete-memory", "all these loads", lambda: node.memory_peak_bytes() / 1e6, unit="MB", reach=32)


def reload_shards(lab, engine, store, size):
    """The same on two shards, against a direct DELETE ON CLUSTER and a synchronous INSERT."""
    rows = size.pick(smoke=30_000, short=10_000_000, full=10_000_000)
    month = ShardedMonth(lab, start_shards(lab, engine, 2, lab.zookeeper, settings=DDL_QUEUE), rows)
    month.seconds(month.staged)  # whatever is made at a first use is made now
    label, sides = f"a day of {rows / 1e7:g} GB, 2 shards", month.sides(month.seconds)
    yield Cell("reload-shards", engine, store, label, 2, *sides, more=False, processor=False, unit="s", reach=1.5)
