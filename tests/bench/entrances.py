# SPDX-License-Identifier: Apache-2.0
"""An ordinary user's small INSERTs between BEGIN and COMMIT, beside the same INSERTs straight to ClickHouse 25.8."""

import contextlib
import os
import sys
import time

import clickhouse_driver
from backfill import connected
from lab import MANY_PARTS, LoadFailed, Table, servers
from overwrite import post
from rivals import COLUMNS
from rounds import Cell

sys.path.insert(0, str(servers.ROOT / "tests" / "e2e" / "fixtures"))
from native_clients import port_of

ROWS = 1000
SELECT = f"SELECT number, concat('name ', toString(number)) FROM numbers({ROWS})"
TRANSACTIONS = 5  # in one run of a side
MEMORY_MB_MAX = 32


class Entrances:
    """An entrance connects to a server, and gives two functions: one sends a statement, and one the INSERT."""

    def __init__(self, lab, store, inserts):
        self.lab, self.inserts = lab, inserts
        name = f"entrances{next(lab.names)}"
        self.clickhouse = lab.program(
            f"clickhouse {name}", lambda: servers.clickhouse("25.8", lab.folder / f"ch-{name}")
        )
        self.clickhouse.query("CREATE DATABASE dbbench")
        options = {
            "log_level": "warn",
            "native_listen": "127.0.0.1:0",
            "clickhouse_native": f"127.0.0.1:{self.clickhouse.tcp_port}",
        }
        place = lab.store(store, name)
        self.node = lab.program(name, lambda: servers.Chxad(lab.folder / name, name, place, self.clickhouse, options))

    def table(self):
        name = f"dbbench.t{next(self.lab.names)}"
        self.clickhouse.query(f"CREATE TABLE {name} ({COLUMNS}) ENGINE = MergeTree ORDER BY n SETTINGS {MANY_PARTS}")
        return Table(self.clickhouse, name)

    @contextlib.contextmanager
    def http(self, server, insert, body, settings):
        session = {"session_id": f"bench{next(self.lab.names)}"}
        with connected(server) as connection:
            yield (
                lambda statement: post(connection, "/", statement.encode(), **session, **settings),
                lambda: post(connection, "/", body, query=insert, **session),
            )

    def rows(self, server, table, settings):
        return self.http(server, table.insert(), self.clickhouse.query(SELECT, raw=True), settings)

    def select(self, server, table, settings):
        return self.http(server, f"INSERT INTO {table.name} {SELECT}", b"", settings)

    @contextlib.contextmanager
    def native(self, server, table, settings):
        port = port_of(server) if server is self.node else server.tcp_port
        columns = [list(range(ROWS)), [f"name {number}" for number in range(ROWS)]]
        try:
            with clickhouse_driver.Client("127.0.0.1", port) as client:
                client.connection.connect()
                yield (
                    lambda statement: client.execute(statement, settings=settings),
                    lambda: client.execute(f"INSERT INTO {table.name} VALUES", columns, columnar=True),
                )
        except clickhouse_driver.errors.Error as error:
            raise LoadFailed(f"clickhouse-driver: {error}") from error

    def speed(self, server, entrance, *, has_view=False, **settings):
        """Returns a function that gives rows a second."""
        tables = [self.table() for _ in range(1 + has_view)]
        if has_view:
            source, target = (table.name for table in tables)
            self.clickhouse.query(f"CREATE MATERIALIZED VIEW {source}_view TO {target} AS SELECT n, s FROM {source}")

        def run(transactions=TRANSACTIONS):
            rows = transactions * self.inserts * ROWS
            os.sync()  # what the other side left unwritten is not this one's to wait for
            with entrance(server, tables[0], settings) as (say, insert):
                started = time.monotonic()
                for _ in range(transactions):
                    if server is self.node:
                        say("BEGIN TRANSACTION")
                    for _ in range(self.inserts):
                        insert()
                    if server is self.node:
                        say("COMMIT")
                took = time.monotonic() - started
            for table in tables:
                table.must_hold(rows)
                table.empty()
            return rows / took

        run(1)  # whatever is made at a first use is made now
        return run


def entrances(lab, engine, store, size):
    """Transactions of 50 INSERTs of 1000 rows, in SQL over HTTP and on the native port."""
    if engine != "25":
        return
    sides = Entrances(lab, store, size.pick(smoke=2, short=50, full=50))
    ways = [
        ("BEGIN … COMMIT over HTTP", 0.5, sides.rows, {}),
        ("BEGIN, COMMIT and chxa_batch over HTTP", 3, sides.rows, {"chxa_batch": 1}),
        ("INSERT … SELECT", 0.4, sides.select, {}),
        ("the native port", 0.4, sides.native, {}),
        ("the native port, with one view", 0.3, sides.native, {"has_view": True}),
        ("the native port with chxa_batch", 1.2, sides.native, {"chxa_batch": 1}),
    ]
    for x, (label, reach, entrance, options) in enumerate(ways):
        speeds = (sides.speed(server, entrance, **options) for server in (sides.node, sides.clickhouse))
        yield Cell("entrances", engine, store, label, x, *speeds, reach=reach)

    def peak():
        return sides.node.memory_peak_bytes() / 1e6

    memory = {"unit": "MB", "more": False, "reach": MEMORY_MB_MAX, "processor": False}
    yield Cell("entrances-memory", engine, store, "small INSERTs on both ports", 1, peak, **memory)
