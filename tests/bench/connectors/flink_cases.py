# SPDX-License-Identifier: Apache-2.0
"""The three ways into the Flink sink, beside a plain sink that writes at least once."""

import pathlib
import subprocess
import time

import servers
from conftest import JAVA, NEWEST, OPENS, compile_programs, flink_classpath
from lab import LoadFailed
from page import table as text_table
from rest import until
from sink_lab import DATABASE, Events, Meter, heap_option, matrix, number

SINKS = {"plain": "plain", "sql": "SQL", "mapper": "mapper", "encoder": "encoder"}
MODULES = ("flink",)
WARM_UP_ROWS = 1_200_000  # until then, compiling takes up to a quarter of the JVM's time
KILLED_JOB = {"parallelism": 2, "interval": 5, "rows": 150_000, "paced": "yes", "batch": 4000}
KILL_AFTER_S = 2.5

settings = matrix


class Jvm(servers.Server):
    """Runs the jobs of a program such as WideJobs.java."""

    name = "jobs"

    def __init__(self, folder, classpath, program, launcher="java"):
        """program: its options for Java, and its class."""
        super().__init__(folder)
        self.program, self.classpath, self.gc_log = program, classpath, self.folder / "gc.log"
        self.launcher = launcher

    def start(self):
        options = ["-Xms1g", "-Xmx1g", heap_option(self.gc_log), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
        command = [self.launcher, *options, f"-Djava.io.tmpdir={self.folder}", "-cp", self.classpath, *self.program]
        with open(self.log_path, "ab") as log:
            self.process = servers.child(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        return self

    def begin(self, **job):
        """Returns at the job's first row."""
        print(*(f"{key}={value}" for key, value in job.items()), file=self.process.stdin, flush=True)
        self._answer()

    def end(self):
        """Waits for the job, and returns how many rows its source gave."""
        return int(self._answer())

    def _answer(self):
        line = self.process.stdout.readline()
        if not line:
            raise LoadFailed(f"the job has failed:\n{self.log_tail(100)}")
        return line


class Runner:
    def __init__(self, site, wanted):
        jar = max((JAVA / "flink" / "target").glob("flink-connector-*.jar"), key=lambda jar: jar.stat().st_mtime)
        sources = pathlib.Path(__file__).with_name("flink").glob("*.java")
        classpath = compile_programs("bench-flink", f"{jar}:{flink_classpath(NEWEST)}", *sources)
        self.site, self.intervals, self.warm = site, wanted.intervals, set()
        self.jvm = site.lab.program("flink", lambda: Jvm(site.lab.folder / "flink", classpath, [*OPENS, "WideJobs"]))

    def plain_url(self):
        return self.site.clickhouse.url

    def begin(self, sink, table, **job):
        url = self.plain_url() if sink == "plain" else self.site.node.url
        folder = (self.jvm.folder / table.name).as_uri()
        self.jvm.begin(sink=sink, url=url, database=DATABASE, table=table.name, folder=folder, **job)

    def run(self, sink, setting):
        """From the first row until the job has stopped with a savepoint."""
        if sink not in self.warm:
            with Events(self.site, has_view=False) as table:
                self.begin(sink, table, parallelism=1, interval=2, rows=WARM_UP_ROWS)
                self.jvm.end()
            self.warm.add(sink)
        with Events(self.site, setting["view"] == "yes", setting["table"]) as table:
            job = {"parallelism": setting["parallelism"], "interval": setting["interval"], "shape": setting["table"]}
            self.begin(sink, table, **job, millis=round(1000 * self.intervals * setting["interval"]))
            return Meter(self.site, self.jvm, self.jvm.gc_log).figures(table, self.jvm.end())

    def kill(self, sink):
        """Between two checkpoints. A new JVM restores the newest one."""
        with Events(self.site, has_view=True) as table:

            def checkpoints():
                return list((self.jvm.folder / table.name).glob("*/chk-*/_metadata"))

            self.begin(sink, table, **KILLED_JOB)
            until(lambda: checkpoints() and table.count(), self.jvm.log_tail, 120, 0.2)
            time.sleep(KILL_AFTER_S)
            self.jvm.kill()
            self.jvm.start()
            newest = max(checkpoints(), key=lambda path: path.stat().st_mtime)
            self.begin(sink, table, **KILLED_JOB, restore=newest.parent)
            self.jvm.end()
            return table.damage(KILLED_JOB["rows"])


def speeds(results):
    peer, *ours = SINKS
    return results.table(("job", *SINKS.values()), lambda setting: (
        f"{setting['parallelism']} subtasks, {setting['interval']} s",
        results.rate(peer, setting),
        *(f"{results.speed(sink, peer, setting):.2f}" if results.of(sink, setting) else "" for sink in ours),
    ))


def kills(results, names=SINKS):
    rows = (
        (name, *(number(results.damage(sink, figure)) for figure in ("rows", "lost", "doubled", "view_excess")))
        for sink, name in names.items()
        if results.damage(sink, "rows")
    )
    return text_table(("after a kill", "rows", "lost", "stored twice", "too many in the view"), *rows)


SECTIONS = {"flink": speeds, "flink-kills": kills}
