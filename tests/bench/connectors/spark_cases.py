# SPDX-License-Identifier: Apache-2.0
"""The Spark connector, without a job's name and with one, beside Spark's JDBC writer with ClickHouse's driver."""

import os
import pathlib

import old_jdk
import servers
from conftest import JAVA, compile_programs, resolve
from connect_cases import built_jar
from flink_cases import Jvm
from lab import NO_MERGES
from sink_lab import TABLES, Events, Meter
from test_spark import OPENS

SINKS = {"plain": "JDBC", "chxa": "chxa", "named": "chxa with a name"}
MODULES = ("spark",)
ROWS = {"wide": 2_000_000, "narrow": 6_000_000}
WARM_UP_ROWS = 800_000
LEFT_OUT = ("tags", "properties")  # the JDBC writer knows no arrays and maps


def settings(wanted):
    return [{"parallelism": count, "view": view} for count in wanted.parallelism for view in wanted.view]


class Runner:
    def __init__(self, site, _):
        os.environ.update(SPARK_LOCAL_IP="127.0.0.1", SPARK_LOCAL_HOSTNAME="127.0.0.1")
        sources = (pathlib.Path(__file__).parent / "spark/SparkJobs.java", servers.ROOT / "tests/java/spark/Local.java")
        libraries = f"{built_jar(JAVA / 'spark')}:{resolve('spark.xml', 'spark')}"
        classpath = compile_programs("bench-spark", libraries, *sources)
        self.site, self.warm = site, set()
        program = [*OPENS, "SparkJobs"]
        self.jvm = site.lab.program("spark", lambda: Jvm(site.lab.folder / "spark", classpath, program, old_jdk.JAVA))

    def run(self, sink, setting):
        """From the job's start until its rows are visible."""
        if (sink, setting["table"]) not in self.warm:
            self.warm.add((sink, setting["table"]))
            self.write(sink, {**setting, "parallelism": 1}, WARM_UP_ROWS)
        return self.write(sink, setting, ROWS[setting["table"]])

    def write(self, sink, setting, rows):
        url = self.site.clickhouse.url if sink == "plain" else self.site.node.url
        columns = ",".join(name for name in TABLES[setting["table"]] if name not in LEFT_OUT)
        with Events(self.site, setting["view"] == "yes", setting["table"], LEFT_OUT) as table:
            # Only JDBC would pay for merges, because ours begin after the commit.
            self.site.clickhouse.query(f"ALTER TABLE {table.table} MODIFY SETTING {NO_MERGES}")
            job = {"table": table.table, "columns": columns, "rows": rows, "parallelism": setting["parallelism"]}
            self.jvm.begin(sink=sink, url=url, **job)
            return Meter(self.site, self.jvm, self.jvm.gc_log).figures(table, self.jvm.end())


def speeds(results):
    peer, *ours = measured = [sink for sink in SINKS if any(run["sink"] == sink for run in results.runs)]
    return results.table(("job", *map(SINKS.get, measured)), lambda setting: (
        f"{setting['parallelism']} tasks",
        results.rate(peer, setting),
        *(f"{results.speed(sink, peer, setting):.2f}" if results.of(sink, setting) else "" for sink in ours),
    ))


SECTIONS = {"spark": speeds}
