# SPDX-License-Identifier: Apache-2.0
"""clickhouse-client on the native port, beside the same client straight to ClickHouse 25.8, as an ordinary user.

A time is the sum of what the client reports for its statements, so its own start does not count.
"""

import os
import re
import subprocess
import sys

from lab import COLUMNS, MANY_PARTS, NO_MERGES, LoadFailed, servers
from rounds import Cell

sys.path.insert(0, str(servers.ROOT / "tests" / "e2e" / "fixtures"))
from native_clients import client_command, port_of

VALUES = "number, toDateTime(number), leftPad(hex(sipHash64(number % 5000)), 16), number / 7"
ROW_BYTES = 37  # in the format Native
COMPRESSIONS = {"uncompressed": "--compression=0", "LZ4": "--compression=1"}


class Native:
    def __init__(self, lab, store):
        self.lab = lab
        self.clickhouse = lab.program("clickhouse 25", lambda: servers.clickhouse("25.8", lab.folder / "ch25"))
        self.clickhouse.query("CREATE DATABASE IF NOT EXISTS dbbench")
        self.node = lab.program(f"chxad 25 {store}", lambda: self._node(store))
        self.direct, self.ours = self.clickhouse.tcp_port, port_of(self.node)

    def _node(self, store):
        name = f"n{next(self.lab.names)}"
        options = {
            "log_level": "warn",
            "native_listen": "127.0.0.1:0",
            "clickhouse_native": f"127.0.0.1:{self.clickhouse.tcp_port}",
        }
        return servers.Chxad(self.lab.folder / name, name, self.lab.store(store, name), self.clickhouse, options)

    def table(self, *, syncs=False):
        name = f"dbbench.t{next(self.lab.names)}"
        settings = f"{MANY_PARTS}, {NO_MERGES}, fsync_after_insert = {int(syncs)}"
        self.clickhouse.query(f"CREATE TABLE {name} ({COLUMNS}) ENGINE = MergeTree ORDER BY key SETTINGS {settings}")
        return name

    def source(self, rows):
        """Returns a table and a file with the same rows."""
        table, path = self.table(), self.lab.folder / f"{next(self.lab.names)}.native"
        self.clickhouse.query(f"INSERT INTO {table} SELECT {VALUES} FROM numbers({rows})")
        self.run(self.direct, [f"SELECT * FROM {table} ORDER BY key INTO OUTFILE '{path}' FORMAT Native"])
        return table, path

    def run(self, port, statements, *flags):
        os.sync()  # what the other side left unwritten is not this one's to wait for
        command = [*client_command(port, "dbbench"), "--time", *flags, "--query", "; ".join(statements)]
        options = {"cwd": self.lab.folder, "env": {"HOME": str(self.lab.folder), "PATH": "/usr/bin:/bin"}}
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, **options)
        times = re.findall(r"^\d+\.\d+$", done.stderr, re.M)
        if done.returncode or len(times) != len(statements):
            raise LoadFailed(f"clickhouse-client: {done.stderr[-1000:]}")
        return sum(map(float, times))

    def empty(self, table, rows):
        found = int(self.clickhouse.value(f"SELECT count() FROM {table}"))
        if found != rows:
            raise LoadFailed(f"{table} holds {found} rows, not {rows}")
        self.clickhouse.query(f"TRUNCATE TABLE {table} SYNC")

    def insert(self, port, table, path, rows, *flags):
        statements = [f"INSERT INTO {table} FROM INFILE '{path}' FORMAT Native"]
        if port == self.ours:
            statements = ["BEGIN TRANSACTION", *statements, "COMMIT"]
        seconds = self.run(port, statements, *flags)
        self.empty(table, rows)
        return seconds

    def select(self, port, table, *flags):
        return self.run(port, [f"SELECT * FROM {table} INTO OUTFILE '/dev/null' APPEND FORMAT Native"], *flags)


def large(sides, cell, rows):
    (source, path), table = sides.source(rows), sides.table(syncs=True)
    ports, size = (sides.ours, sides.direct), f"{rows * ROW_BYTES / 1e9:.2g} GB"
    loads = (lambda port=port: sides.insert(port, table, path, rows, "--compression=0") for port in ports)
    yield cell("native", f"{size}, uncompressed", *loads, unit="s", more=False, reach=1.3)
    for name, flag in COMPRESSIONS.items():
        reads = (lambda port=port, flag=flag: sides.select(port, source, flag) for port in ports)
        yield cell("native-select", f"{size}, {name}", *reads, unit="s", more=False, reach=1.1)


def native(lab, engine, store, size):
    """On the native port: a load of 1 GB with its commit, and a SELECT of 1 GB."""
    if engine != "25":
        return
    sides = Native(lab, store)

    def cell(case, label, *functions, **more):
        return Cell(case, engine, store, label, 1, *functions, **more)

    def peak():
        return sides.node.memory_peak_bytes() / 1e6

    yield from large(sides, cell, size.pick(smoke=300_000, short=27_000_000, full=27_000_000))
    yield cell("native-memory", "these loads and SELECTs", peak, unit="MB", more=False, reach=64, processor=False)
