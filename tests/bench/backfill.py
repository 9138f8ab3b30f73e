# SPDX-License-Identifier: Apache-2.0
"""An ordinary user's INSERT … SELECT in a transaction, beside the same statement sent straight to ClickHouse."""

import contextlib
import http.client
import os
import time
import urllib.parse

from lab import COLUMNS, ENGINES, MANY_PARTS, NO_MERGES, LoadFailed, servers
from rounds import Cell

USER = (
    "<ann><password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota><grants>"
    "<query>GRANT SELECT, INSERT ON bench.*</query><query>GRANT INSERT ON chxa_s_by_ann.*</query></grants></ann>"
)
READS = 300
ROW_BYTES = 1000


def request(connection, method, path, body=b"", **parameters):
    connection.request(method, f"{path}?{urllib.parse.urlencode({'user': 'ann', **parameters})}", body)
    response = connection.getresponse()
    answer = response.read()
    if response.status not in (200, 201):
        raise LoadFailed(f"{path}: {answer.decode(errors='replace')}")
    return answer


def connected(server):
    return contextlib.closing(http.client.HTTPConnection(urllib.parse.urlsplit(server.url).netloc, timeout=600))


class Backfill:
    def __init__(self, lab, engine, store, rows):
        self.lab, self.store, self.rows = lab, store, rows
        self.clickhouse = lab.program(f"clickhouse {engine} with users", lambda: self._server(engine))
        self.clickhouse.query("CREATE DATABASE IF NOT EXISTS bench")
        self.source = self.table()
        values = "number, toDateTime(number), hex(sipHash64(number % 5000)), number / 7"
        self.clickhouse.query(f"INSERT INTO {self.source} SELECT {values} FROM numbers({rows})")

    def _server(self, engine):
        server = servers.KINDS[ENGINES[engine]](self.lab.folder / f"ch{engine}-users")
        server.users = USER
        return server

    def node(self, fresh=False):
        key, name = "chxad with users", f"n{next(self.lab.names)}"
        if key in self.lab.running and (fresh or self.lab.running[key].clickhouse is not self.clickhouse):
            self.lab.running.pop(key).stop()
        store, options = self.lab.store(self.store, name), {"log_level": "warn"}
        return self.lab.program(
            key, lambda: servers.Chxad(self.lab.folder / name, name, store, self.clickhouse, options)
        )

    def table(self, columns=COLUMNS, engine="MergeTree ORDER BY key", *, syncs=False):
        name = f"bench.t{next(self.lab.names)}"
        settings = f"{MANY_PARTS}, {NO_MERGES}, fsync_after_insert = {int(syncs)}"
        self.clickhouse.query(f"CREATE TABLE {name} ({columns}) ENGINE = {engine} SETTINGS {settings}")
        return name

    def target(self, views, columns=COLUMNS, *, syncs=False):
        """The table, and then its views' tables."""
        tables = [self.table(columns, syncs=syncs)]
        for _ in range(views):
            tables.append(self.table("day Date, n UInt64", "SummingMergeTree ORDER BY day", syncs=syncs))
            select = f"SELECT toDate(at) AS day, count() AS n FROM {tables[0]} GROUP BY day"
            self.clickhouse.query(f"CREATE MATERIALIZED VIEW {tables[-1]}_view TO {tables[-1]} AS {select}")
        return tables

    def _staged(self, statement):
        path = f"/v1/transactions/backfill-{next(self.lab.names)}"
        with connected(self.node()) as connection:
            request(connection, "PUT", path)
            request(connection, "POST", f"{path}/writes", query=statement)
            request(connection, "POST", f"{path}/commit")

    def _direct(self, statement):
        with connected(self.clickhouse) as connection:
            request(connection, "POST", "/", statement.encode())

    def _seconds(self, send, tables, select, rows):
        self.node()
        os.sync()  # what the other side left unwritten is not this one's to wait for
        started = time.monotonic()
        send(f"INSERT INTO {tables[0]} {select}")
        seconds = time.monotonic() - started
        for number, table in enumerate(tables):
            found = int(self.clickhouse.value(f"SELECT {'sum(n)' if number else 'count()'} FROM {table}"))
            if found != rows:
                raise LoadFailed(f"{table} holds {found} rows, not {rows}")
            self.clickhouse.query(f"TRUNCATE TABLE {table}")
        return seconds

    def sides(self):
        ours, theirs = self.target(0), self.target(0, syncs=True)
        select = f"SELECT * FROM {self.source}"
        return (
            lambda: self._seconds(self._staged, ours, select, self.rows),
            lambda: self._seconds(self._direct, theirs, select, self.rows),
        )

    def peak_megabytes(self, rows):
        """With a view, because only then may the rows pass through chxad."""
        node, tables = self.node(fresh=True), self.target(1, "key UInt64, at DateTime, name String")
        select = f"SELECT number, toDateTime(number), repeat('x', {ROW_BYTES}) FROM numbers({rows})"
        self._seconds(self._staged, tables, select, rows)
        return node.memory_peak_bytes() / 1e6

    def read_seconds(self, server):
        statement = f"SELECT * FROM {self.source} WHERE key < 1000 FORMAT Native".encode()
        with connected(server) as connection:
            started = time.monotonic()
            for _ in range(min(READS, self.rows // 1000)):
                request(connection, "POST", "/", statement)
            return time.monotonic() - started


def backfill(lab, engine, store, size):
    """An INSERT … SELECT of 2 million rows, from begin to commit, against a direct one with fsync_after_insert."""
    sides = Backfill(lab, engine, store, size.pick(smoke=10_000, short=2_000_000, full=2_000_000))
    wide = size.pick(smoke=10_000, short=1_000_000, full=1_000_000)

    def cell(case, label, *functions, unit="s", **more):
        return Cell(case, engine, store, label, 1, *functions, unit=unit, more=False, **more)

    ours, theirs = sides.sides()
    ours(), theirs()  # whatever is made at a first use is made now
    yield cell("backfill", "no views", ours, theirs, reach=1.2)
    peak = sides.peak_megabytes(wide)
    label = f"{wide * ROW_BYTES / 1e9:g} GB, 1 view"
    yield cell("backfill-memory", label, lambda: peak, unit="MB", reach=64, processor=False)


def proxied(lab, engine, store, size):
    """SELECTs of 1000 rows through chxad, against direct ones. CHXA_BUILD may name an earlier build, to compare."""
    sides = Backfill(lab, engine, store, size.pick(smoke=10_000, short=1_000_000, full=1_000_000))
    ours, theirs = (lambda: sides.read_seconds(sides.node())), (lambda: sides.read_seconds(sides.clickhouse))
    ours(), theirs()
    yield Cell("proxied", engine, store, "SELECTs of 1000 rows", 1, ours, theirs, unit="s", more=False)
