# SPDX-License-Identifier: Apache-2.0
"""Flink CDC copies the snapshot of a table in MySQL, without the sink's shuffle and with it. Needs conda."""

import subprocess

import servers
from conftest import JAVA, OLDEST, options, resolve, with_options
from flink_jobs import UPDATES
from flink_sessions import Session
from page import table as text_table
from sink_lab import DATABASE, Events, Meter, heap_option
from source_servers import MySql
from tables import Engine

SINKS = {"unshuffled": "NONE", "shuffled": "AUTO"}  # table.exec.sink.keyed-shuffle
MODULES = ("flink",)
ROWS = 400_000
# In MySQL, Flink and ClickHouse, and the value for the number n.
COLUMNS = {
    "id": ("bigint PRIMARY KEY", "BIGINT", "Int64", "n"),
    "customer": ("bigint", "BIGINT", "Int64", "crc32(n) % 50000"),
    "quantity": ("int", "INT", "Int32", "n % 7"),
    "amount": ("decimal(12, 2)", "DECIMAL(12, 2)", "Decimal(12, 2)", "crc32(n) % 100000 / 100"),
    "weight": ("double", "DOUBLE", "Float64", "sqrt(n)"),
    "paid": ("boolean", "BOOLEAN", "Bool", "n % 2"),
    "due": ("date", "DATE", "Date", "date '2024-01-01' + interval n % 900 day"),
    "made": ("datetime(3)", "TIMESTAMP(3)", "DateTime64(3)", "timestamp '2024-01-01 00:00:00' + interval n second"),
    "status": ("varchar(10)", "STRING", "LowCardinality(String)", "elt(n % 3 + 1, 'new', 'paid', 'sent')"),
    "note": ("varchar(100)", "STRING", "String", "sha2(n, 256)"),
}


def settings(wanted):
    return [{"parallelism": count, "interval": seconds} for count in wanted.parallelism for seconds in wanted.interval]


class Mirror(Events):
    def __init__(self, site):
        self.clickhouse, self.name, self.sums = site.clickhouse, f"mirror{next(site.lab.names)}", None
        self.table = f"{DATABASE}.{self.name}"
        columns = "".join(f"{name} {column[2]}, " for name, column in COLUMNS.items()) + "version UInt64, deleted UInt8"
        engine = f"ReplicatedReplacingMergeTree('/bench/{self.name}', 'r1', version, deleted)"
        self.clickhouse.query(f"CREATE TABLE {self.table} ({columns}) ENGINE = {engine} ORDER BY id")


class Jvm(Session):
    """With the JVM's own compilers and collector."""

    def __init__(self, folder):
        jar = max((JAVA / "flink" / "target").glob("flink-connector-*.jar"), key=lambda jar: jar.stat().st_mtime)
        super().__init__(folder, OLDEST, jar, resolve("flink_cdc.xml", "flink-cdc"))
        self.gc_log = self.folder / "gc.log"
        self.java = ["java", "-Xms1g", "-Xmx1g", heap_option(self.gc_log)]

    def start(self):
        self.spawn()
        return self


class Runner:
    def __init__(self, site, _):
        subprocess.run([servers.ROOT / "tests" / "lib" / "install", "cdc"], check=True)
        self.site, self.warm = site, set()
        self.mysql = site.lab.program("mysql", lambda: MySql(site.lab.folder / "mysql"))
        self.jvm = site.lab.program("flink", lambda: Jvm(site.lab.folder / "flink"))
        self.mysql.query(
            f"SET cte_max_recursion_depth = {ROWS}; CREATE DATABASE shop; "
            f"CREATE TABLE shop.orders ({', '.join(f'{name} {column[0]}' for name, column in COLUMNS.items())}); "
            f"INSERT INTO shop.orders WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers "
            f"WHERE n < {ROWS}) SELECT {', '.join(column[3] for column in COLUMNS.values())} FROM numbers"
        )

    def run(self, sink, setting):
        """From the job's submission until all rows are visible. The job ends after the snapshot."""
        if sink not in self.warm:
            self.warm.add(sink)
            self.run(sink, setting)
        fields = "".join(f"{name} {column[1]} NOT NULL, " for name, column in COLUMNS.items())
        fields += "PRIMARY KEY (id) NOT ENFORCED"
        source = {"connector": "mysql-cdc", "hostname": "127.0.0.1", "port": self.mysql.port, "username": "root"}
        source |= {"password": "", "database-name": "shop", "table-name": "orders", "scan.startup.mode": "snapshot"}
        job = {"parallelism.default": setting["parallelism"], "table.exec.sink.keyed-shuffle": SINKS[sink]}
        job |= {"execution.checkpointing.interval": f"{setting['interval']} s", "restart-strategy.type": "none"}
        with Mirror(self.site) as table:
            target = options(Engine(self.site.clickhouse, DATABASE), self.site.node, table.name, **UPDATES)
            tables = [f"CREATE TABLE s ({fields}) {with_options(source)}", f"CREATE TABLE t ({fields}) {target}"]
            self.jvm.run([*tables, "INSERT INTO t SELECT * FROM s"], job)
            meter = Meter(self.site, self.jvm, self.jvm.gc_log)
            self.jvm.until(lambda: table.count() >= ROWS, seconds=900, pause=0.25)
            figures = meter.figures(table, ROWS)
            self.jvm.until(lambda: "-- the job has ended" in self.jvm.log())
            return figures


def speeds(results):
    def seconds(sink, setting):
        return f"{sum(results.median(sink, setting, f'{name}_s') for name in ('jvm', 'clickhouse', 'chxad')):.0f} s"

    rows = (
        (
            f"{setting['parallelism']} subtasks, {setting['interval']} s",
            results.rate("unshuffled", setting),
            f"{results.speed('shuffled', 'unshuffled', setting):.2f}",
            *(seconds(sink, setting) for sink in SINKS),
        )
        for setting in results.settings()
    )
    return text_table(("job", "without the shuffle", "with it", "CPU for a million rows, without", "with"), *rows)


SECTIONS = {"mirror": speeds}
