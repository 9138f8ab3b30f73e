# SPDX-License-Identifier: Apache-2.0
"""One writer's transaction with a one-phase commit, beside what people use without chxa.

Each side is a multiple of the same plain INSERTs, and all go through the same client.
"""

import json
import os
import time

from backfill import connected
from lab import ENGINES, MANY_PARTS, Table, servers
from overwrite import post
from rounds import Cell
from small_writes import FSYNC

COLUMNS = "n UInt64, s String"
# writes, rows of each: the speed that chxa is to reach without `batch`
SHAPES = {(1, 1000): 0.22, (100, 1000): 0.75, (10, 100_000): 0.85}
WRITES_MIN = 40  # in one run of a side, so that a small transaction is repeated


class Sides:
    """Each side sends one transaction."""

    def __init__(self, lab, engine, store):
        self.lab = lab
        name = f"rivals{next(lab.names)}"

        def make():
            server = servers.KINDS[ENGINES[engine]](lab.folder / f"ch-{name}", lab.zookeeper)
            server.settings = "<allow_experimental_transactions>1</allow_experimental_transactions>"
            return server

        self.clickhouse = lab.program(f"clickhouse {name}", make)
        self.clickhouse.query("CREATE DATABASE IF NOT EXISTS bench")
        place, options = lab.store(store, name), {"log_level": "warn"}
        self.node = lab.program(name, lambda: servers.Chxad(lab.folder / name, name, place, self.clickhouse, options))
        self.staging = self.table(MANY_PARTS)

    def table(self, settings):
        name = f"bench.t{next(self.lab.names)}"
        self.clickhouse.query(f"CREATE TABLE {name} ({COLUMNS}) ENGINE = MergeTree ORDER BY n SETTINGS {settings}")
        return Table(self.clickhouse, name)

    @staticmethod
    def plain(connection, table, bodies, **parameters):
        for body in bodies:
            post(connection, "/", body, query=table.insert(), async_insert=0, **parameters)

    def experimental(self, connection, table, bodies):
        post(connection, "/", b"BEGIN TRANSACTION", session_id="rivals")
        self.plain(connection, table, bodies, session_id="rivals")
        post(connection, "/", b"COMMIT", session_id="rivals")

    def moved(self, connection, table, bodies):
        self.plain(connection, self.staging, bodies)
        post(connection, "/", query=f"ALTER TABLE {self.staging.name} MOVE PARTITION tuple() TO TABLE {table.name}")

    def unbatched(self, connection, table, bodies, **fields):
        path = f"/v1/transactions/rivals-{next(self.lab.names)}"
        post(connection, path, json.dumps(fields).encode(), "PUT")
        for body in bodies:
            post(connection, f"{path}/writes", body, query=table.insert())
        post(connection, f"{path}/commit")

    def batched(self, connection, table, bodies):
        self.unbatched(connection, table, bodies, batch=True)

    def speed(self, send, writes, rows, settings=MANY_PARTS):
        """Returns a function that gives rows a second."""
        table = self.table(settings)
        select = f"SELECT number, concat('name ', toString(number)) FROM numbers({rows}) FORMAT TabSeparated"
        bodies = [self.clickhouse.query(select, raw=True)] * writes
        times = max(1, WRITES_MIN // writes)
        server = self.node if send in (self.unbatched, self.batched) else self.clickhouse

        def run():
            table.empty()
            os.sync()  # what the other side left unwritten is not this one's to wait for
            with connected(server) as connection:
                started = time.monotonic()
                for _ in range(times):
                    send(connection, table, bodies)
                took = time.monotonic() - started
            table.must_hold(times * writes * rows)
            return times * writes * rows / took

        run()  # whatever is made at a first use is made now
        return run


def rivals(lab, engine, store, size):
    """Experimental transactions, a staging table with MOVE PARTITION and chxa, each against plain INSERTs."""
    sides = Sides(lab, engine, store)
    for x, ((writes, rows), reach) in enumerate(SHAPES.items()):
        label = f"{writes} × {rows:,}".replace("0,000", "0 000").replace(",", "")
        shape = size.pick(smoke=(min(writes, 2), 10), short=(writes, rows), full=(writes, rows))
        plain = sides.speed(sides.plain, *shape)
        ways = {
            "INSERTs with fsync": sides.speed(sides.plain, *shape, f"{MANY_PARTS}, {FSYNC}"),
            "experimental transaction": sides.speed(sides.experimental, *shape),
            "staging table": sides.speed(sides.moved, *shape),
            "chxa": sides.speed(sides.unbatched, *shape),
            "chxa with batch": sides.speed(sides.batched, *shape),
        }
        for way, speed in ways.items():
            wanted = reach if way == "chxa" else None
            yield Cell("rivals", engine, store, f"{label}, {way}", x, speed, plain, reach=wanted)
