# SPDX-License-Identifier: Apache-2.0
"""The processor time of an ordinary user's named loads in Python, beside the same calls straight to ClickHouse."""

import time

from lab import ENGINES, MANY_PARTS, NO_MERGES, Table, servers
from logs import LOGS, NARROW, one_of
from python_package import chxa, library
from rounds import Cell

# Each column's name, type and value.
ORDERS = [
    ("at", "DateTime", LOGS[0][2]),
    *((f"key_{n}", "Int32", f"intHash32(number + {n}) % 200000") for n in range(4)),
    *((f"price_{n}", "Decimal(15, 2)", f"intHash32(number + {n}) % 900000 / 100") for n in range(3)),
    *((f"day_{n}", "Date", f"19000 + intHash32(number + {n}) % 2500") for n in range(2)),
    ("state", "String", one_of(7, "state-")),
    ("comment", "String", one_of(1_000_000, "to be delivered at gate ")),
]
TEXTS = [(name, "String" if "String" in kind else kind, value) for name, kind, value in LOGS]
TABLES = {"logs": LOGS, "texts": TEXTS, "orders": ORDERS, "narrow": NARROW}
AS_ARROW = {"DateTime": "DateTime64(3, 'UTC')", "Date": "Date32"}  # these would be numbers
# label: (the method, its target, what makes its argument of an Arrow table)
WAYS = {
    "pandas": ("insert_df", 2, lambda table: table.to_pandas(date_as_object=False)),
    "Arrow": ("insert_arrow", 1, lambda table: table),
    "Polars": ("insert_df_arrow", 1, lambda table: library("polars").from_arrow(table)),
}


class Loads:
    """Each side returns the processor seconds of this process and the servers, for one insert."""

    def __init__(self, lab, engine, store):
        self.lab = lab
        self.clickhouse = lab.program("clickhouse", lambda: servers.clickhouse(ENGINES[engine], lab.folder / "ch"))
        self.clickhouse.query("CREATE DATABASE dbbench")
        place, options = lab.store(store, "frames"), {"log_level": "warn"}
        node = lab.program("chxad", lambda: servers.Chxad(lab.folder / "n", "frames", place, self.clickhouse, options))
        connect = library("clickhouse_connect").get_client
        self.direct, self.client = (
            connect(dsn=server.url, settings={"async_insert": 0}) for server in (self.clickhouse, node)
        )

    def table(self, columns):
        name, definition = f"dbbench.t{next(self.lab.names)}", ", ".join(f"{name} {kind}" for name, kind, _ in columns)
        engine = f"MergeTree ORDER BY at SETTINGS {MANY_PARTS}, {NO_MERGES}"
        self.clickhouse.query(f"CREATE TABLE {name} ({definition}) ENGINE = {engine}")
        return Table(self.clickhouse, name)

    def rows(self, columns, count):
        values = ", ".join(f"CAST({value} AS {AS_ARROW.get(kind, kind)}) AS {name}" for name, kind, value in columns)
        return self.direct.query_arrow(f"SELECT {values} FROM numbers({count})", use_strings=True).combine_chunks()

    def sides(self, table, method, data):
        def transaction():
            with chxa.transaction(self.client, f"load-{next(self.lab.names)}") as txn:
                getattr(txn, method)(table.name, data)

        def measure(load):
            before = self.lab.cpu_seconds() + time.process_time()
            load()
            took = self.lab.cpu_seconds() + time.process_time() - before
            table.must_hold(len(data))
            table.empty()
            return took

        measure(transaction)  # whatever is made at a first use is made now
        return lambda: measure(transaction), lambda: measure(lambda: getattr(self.direct, method)(table.name, data))


def frames(lab, engine, store, size):
    """insert_df, insert_arrow and insert_df_arrow of the Python package: CPU time, with the client's and the commit."""
    if engine == "18":
        return
    loads = Loads(lab, engine, store)
    for name, columns in TABLES.items():
        table, rows = loads.table(columns), loads.rows(columns, size.pick(smoke=20_000, short=500_000, full=2_000_000))
        for number, (label, (method, target, make)) in enumerate(WAYS.items()):
            sides = loads.sides(table, method, make(rows))
            options = {"unit": "s", "reach": 1 / target, "more": False, "processor": False}
            yield Cell("frames", engine, store, f"{name}, {label}", number, *sides, **options)
