# SPDX-License-Identifier: Apache-2.0
"""What the connectors' benchmarks share: the servers, the tables, and the figures of one run.

A suite is a module with these names:

    SINKS                   the sinks that it compares; speeds are multiples of the first one's
    MODULES                 what Maven must build
    settings(wanted)        its cells: dicts, such as those of matrix(); each also gets a "clickhouse" and a "table"
    Runner(site, wanted)    run(sink, setting) returns Meter.figures(); kill(sink) returns Events.damage()
    SECTIONS                for each mark <!-- connectors: NAME --> of the manual, a function from Results to text
"""

import itertools
import re
import statistics
import time

import page
import replicated
from lab import TICKS, LoadFailed, cpu_ticks

DATABASE = "dbbench"
# Each row has another id.
WIDE = {
    **dict.fromkeys(("at", "received"), "DateTime64(3)"),
    **dict.fromkeys(("id", "user_id", "session_id"), "Int64"),
    **dict.fromkeys(("product_id", "quantity", "duration_ms", "status"), "Int32"),
    **dict.fromkeys(("kind", "country", "device", "browser", "currency", "campaign"), "LowCardinality(String)"),
    **dict.fromkeys(("url", "referrer", "title", "trace"), "String"),
    "amount": "Decimal(18, 2)",
    **dict.fromkeys(("latitude", "longitude"), "Float64"),
    "is_new": "Bool",
    "tags": "Array(String)",
    "properties": "Map(String, String)",
}
NARROW = {"at": "DateTime64(3)", "id": "Int64", "user_id": "Int64", "kind": "String", "country": "String",
          "url": "String", "amount": "Decimal(18, 2)"}
TABLES = {"wide": WIDE, "narrow": NARROW}
COLLECTION = re.compile(rb"Pause .* \d+M->(\d+)M")


def matrix(wanted, **more):
    """Every combination of the command's --parallelism, --interval and --view, and of further lists."""
    axes = {"parallelism": wanted.parallelism, "interval": wanted.interval, "view": wanted.view, **more}
    return [dict(zip(axes, values, strict=True)) for values in itertools.product(*axes.values())]


class Site(replicated.Site):
    """ClickHouse, ZooKeeper and chxad. A client that names no user is an ordinary one."""

    def __init__(self, lab, version):
        super().__init__(lab, "zookeeper", version)

    def switch_to(self, version):
        """Replaces ClickHouse and chxad, so that the sinks' JVMs can stay warm."""
        if version != self.version:
            self.node.stop()
            self.clickhouse.stop()
            super().__init__(self.lab, "zookeeper", version)


class Events:
    """A new replicated table with daily partitions, perhaps with a view that sums by the hour. `with` drops it."""

    def __init__(self, site, has_view, shape="wide", left_out=()):
        self.clickhouse, self.name = site.clickhouse, f"{shape}{next(site.lab.names)}"
        self.table = f"{DATABASE}.{self.name}"
        self.sums = f"{self.table}_sums" if has_view else None
        columns = ", ".join(f"{name} {kind}" for name, kind in TABLES[shape].items() if name not in left_out)
        self._create(self.table, columns, "", "PARTITION BY toDate(at) ORDER BY (kind, user_id, at)")
        if has_view:
            columns = "hour DateTime, kind String, country String, events UInt64, amount Decimal(38, 2)"
            self._create(self.sums, columns, "Summing", "ORDER BY (hour, kind, country)")
            self.clickhouse.query(
                f"CREATE MATERIALIZED VIEW {self.table}_view TO {self.sums} AS SELECT toStartOfHour(at) AS hour, kind, "
                f"country, count() AS events, sum(amount) AS amount FROM {self.table} GROUP BY hour, kind, country"
            )

    def _create(self, name, columns, kind, keys):
        engine = f"Replicated{kind}MergeTree('/bench/{name}', 'r1')"
        self.clickhouse.query(f"CREATE TABLE {name} ({columns}) ENGINE = {engine} {keys}")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """Its merges must not slow down the next run."""
        for name in (f"{self.table}_view", self.sums, self.table) if self.sums else (self.table,):
            self.clickhouse.query(f"DROP TABLE {name} SYNC")

    def count(self):
        return int(self.clickhouse.value(f"SELECT count() FROM {self.table}"))

    def parts(self):
        """How many it was given. ClickHouse lists a merged part for eight more minutes."""
        mine = f"database = '{DATABASE}' AND table = '{self.name}' AND min_block_number = max_block_number"
        return int(self.clickhouse.value(f"SELECT count() FROM system.parts WHERE {mine}"))

    def damage(self, rows):
        """How it differs from a source of so many rows."""
        count, distinct = map(int, self.clickhouse.rows(f"SELECT count(), uniqExact(id) FROM {self.table}")[0])
        summed = int(self.clickhouse.value(f"SELECT sum(events) FROM {self.sums}")) if self.sums else rows
        return {"rows": rows, "lost": rows - distinct, "doubled": count - distinct, "view_excess": summed - rows}


def heap_option(gc_log):
    """The JVM's option that lets a Meter see its heap."""
    return f"-Xlog:gc:file={gc_log}::filecount=0"


class Meter:
    """Measures from now on. `jvm` has the attribute `process`, and was started with heap_option(gc_log)."""

    def __init__(self, site, jvm, gc_log):
        self.programs = {"jvm": jvm, "clickhouse": site.clickhouse, "chxad": site.node, "zookeeper": site.lab.zookeeper}
        self.ticks = {name: cpu_ticks(program) for name, program in self.programs.items()}
        self.gc_log, self.logged, self.started = gc_log, gc_log.stat().st_size, time.monotonic()

    def figures(self, table, rows):
        """Call it when all rows are visible. Processor seconds and parts are for a million rows."""
        seconds, millions = time.monotonic() - self.started, rows / 1e6
        cpu = {f"{name}_s": (cpu_ticks(self.programs[name]) - at) / TICKS / millions for name, at in self.ticks.items()}
        heap = max(map(int, COLLECTION.findall(self.gc_log.read_bytes(), self.logged)), default=0)
        damage = table.damage(rows)
        if damage["lost"] or damage["doubled"] or damage["view_excess"]:
            raise LoadFailed(f"{table.table} does not hold each row once: {damage}")
        figures = {"rows": rows, "rate": rows / seconds, **cpu, "heap_mb": heap, "parts": table.parts() / millions}
        return {name: round(figure, 1) for name, figure in figures.items()}


class Results:
    """One suite's part of the result. A run or a kill has its `sink`; a run also its `setting` and `round`."""

    def __init__(self, stored):
        self.runs, self.kills = stored.get("runs", []), stored.get("kills", [])
        self.machine = stored.get("machine")

    def settings(self):
        return list({str(run["setting"]): run["setting"] for run in self.runs}.values())

    def of(self, sink, setting):
        return [run for run in self.runs if run["sink"] == sink and run["setting"] == setting]

    def median(self, sink, setting, figure):
        return statistics.median(run[figure] for run in self.of(sink, setting))

    def speed(self, sink, peer, setting):
        """The median of the rounds' ratios."""
        pairs = zip(self.of(sink, setting), self.of(peer, setting), strict=True)
        return statistics.median(ours["rate"] / theirs["rate"] for ours, theirs in pairs)

    def rate(self, sink, setting):
        return f"{number(round(self.median(sink, setting, 'rate'), -3))} rows/s"

    def table(self, heads, cells):
        """For the manual: a row for each setting, which ends with cells(setting), and then the machine."""
        settings = sorted(self.settings(), key=lambda setting: (setting["clickhouse"], setting["table"] != "wide"))
        rows = (
            (one["clickhouse"], one["table"] + ", a view" * (one["view"] == "yes"), *cells(one),
             str(len(self.of("plain", one))))
            for one in settings
        )
        text = page.table(("ClickHouse", "table", *heads, "rounds"), *rows)
        return f"{text}\n\nMeasured on {self.machine['cores']} cores ({self.machine['model']})."

    def damage(self, sink, figure):
        """The sum over all kills."""
        return sum(kill[figure] for kill in self.kills if kill["sink"] == sink)


def number(figure):
    """As the manual writes it."""
    return f"{figure:,.0f}".replace(",", " " if abs(figure) >= 10_000 else "")
