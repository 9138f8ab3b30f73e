# SPDX-License-Identifier: Apache-2.0
"""The Connect sink beside a plain one. Each has a real worker, and reads a backlog."""

import collections
import time
import urllib.parse

import servers
from conftest import JAVA, JVM, OUT, Broker, compile_programs, resolve, run
from connect_worker import DistributedWorker
from flink_cases import kills
from lab import LoadFailed
from rest import Client, until
from sink_lab import DATABASE, Events, Meter, heap_option, matrix, number

SINKS = ("plain", "chxa")
MODULES = ("connect", "examples/pipeline")  # the example has a broker
SOURCES = servers.ROOT / "tests" / "bench" / "connectors" / "connect"
CONVERTERS = {"JSON": "org.apache.kafka.connect.json.JsonConverter", "Avro": "AvroClicks"}
PARTITIONS = 8
WARM_UP_ROWS = 800_000
KILL_ROWS = 60_000


def settings(wanted):
    return matrix(wanted, format=wanted.format)


def built_jar(module):
    jars = (jar for jar in module.glob("target/*.jar") if not jar.name.startswith("original-"))
    return max(jars, key=lambda jar: jar.stat().st_mtime)


def compile_plugins():
    """Returns the class path of a worker that has them."""
    libraries = f"{resolve('connect.xml', 'connect')}:{resolve(SOURCES / 'pom.xml', 'avro')}"
    classpath = compile_programs("bench-connect", libraries, *SOURCES.glob("*.java"))
    services = OUT / "bench-connect" / "META-INF" / "services"
    services.mkdir(parents=True, exist_ok=True)
    (services / "org.apache.kafka.connect.sink.SinkConnector").write_text("PlainConnector\n")
    (services / "org.apache.kafka.connect.storage.Converter").write_text("AvroClicks\n")
    return classpath


class Worker(DistributedWorker):
    """It runs standalone, so a connector's tasks have ended when its DELETE returns. The heap is Kafka's default."""

    def __init__(self, folder, broker, jar, classpath):
        super().__init__(folder, broker, jar, "bench")
        self.classpath, self.gc_log = classpath, self.folder / "gc.log"
        more = {
            "offset.storage.file.filename": self.folder / "offsets",
            "offset.flush.interval.ms": 60_000,
            "task.shutdown.graceful.timeout.ms": 60_000,
            "consumer.heartbeat.interval.ms": 200,  # all tasks get their partitions soon
        }
        with self.properties.open("a") as properties:
            properties.writelines(f"{key}={value}\n" for key, value in more.items())

    def command(self):
        words = self.java("org.apache.kafka.connect.cli.ConnectStandalone", self.properties)[len(JVM) :]
        return ["java", "-Xms256m", "-Xmx2g", "-XX:+UseG1GC", heap_option(self.gc_log), *words]


class Runner:
    def __init__(self, site, wanted):
        self.site, self.lab, self.intervals = site, site.lab, wanted.intervals
        self.classpath = compile_plugins()
        kafka = built_jar(JAVA / "examples" / "pipeline")
        self.broker = self.lab.program("kafka", lambda: Broker(self.lab.folder / "kafka", kafka))
        self.lengths = collections.Counter()  # of the topics
        self.best_rate = collections.Counter()  # by topic: a guess, until a run is faster
        self.warm = set()  # pairs of a sink and a topic

    def worker(self, sink):
        jar = built_jar(JAVA / "connect")
        name = f"worker-{sink}"
        return self.lab.program(name, lambda: Worker(self.lab.folder / name, self.broker, jar, self.classpath))

    def fill(self, topic, form, rows):
        if rows > self.lengths[topic]:
            arguments = (self.broker.address, topic, PARTITIONS, form, self.lengths[topic], rows)
            run(["java", "-XX:+UseSerialGC", "-cp", self.classpath, "Clicks", *arguments])
            self.lengths[topic] = rows

    def start(self, sink, table, topic, setting):
        config = {
            "tasks.max": setting["parallelism"],
            "topics": topic,
            "value.converter": CONVERTERS[setting["format"]],
            "value.converter.schemas.enable": "false",
            "sink.commit.interval.ms": setting["interval"] * 1000,
        }
        if sink == "plain":
            query = urllib.parse.quote(f"INSERT INTO {table.table} FORMAT JSONEachRow")
            config |= {"connector.class": "PlainConnector", "insert.url": f"{self.site.clickhouse.url}/?query={query}"}
        else:
            config |= {"connector.class": "chxa.connect.ChxaSinkConnector", "chxa.url": self.site.node.url}
            config |= {"database": DATABASE, "table": table.name}
        self.worker(sink).create(table.name, config)

    def stop(self, sink, table):
        if failed := [task["trace"] for task in self.worker(sink).tasks(table.name) if task["state"] == "FAILED"]:
            raise LoadFailed(failed[0])
        self.worker(sink).ok("DELETE", f"/connectors/{table.name}")
        # A commit that was on its way ends without its task, unless it is rolled back first.
        client = Client(self.site.node.url)
        for record in client.list(unfinished=1).ok()["transactions"]:
            client.rollback(record["xid"])
        until(lambda: not client.list(state="Committing").ok()["transactions"], seconds=100)

    def rows_read(self, table):
        """How many records the partitions have, up to the last one of each that is in the table."""
        ends = f"SELECT intDiv(max(id), {PARTITIONS}) + 1 AS n FROM {table.table} GROUP BY id % {PARTITIONS}"
        return int(self.site.clickhouse.value(f"SELECT sum(n) FROM ({ends})"))

    def warm_up(self, sink, topic, setting):
        """One task, so that Java's compiler has a core."""
        if (sink, topic) not in self.warm:
            self.warm.add((sink, topic))
            self.fill(topic, setting["format"], 2 * WARM_UP_ROWS)
            with Events(self.site, False, setting["table"]) as table:
                self.start(sink, table, topic, {**setting, "parallelism": 1, "interval": 1})
                until(table.count, self.worker(sink).log_tail, 300, 0.1)
                started, first = time.monotonic(), table.count()
                until(lambda: table.count() >= WARM_UP_ROWS, self.worker(sink).log_tail, 300, 0.1)
                rate = (table.count() - first) / (time.monotonic() - started)
                self.best_rate[topic] = max(self.best_rate[topic], 1.5 * rate)
                self.stop(sink, table)

    def run(self, sink, setting):
        """From the creation of a connector until it has stopped. A run that uses up the backlog does not count."""
        topic, seconds = f"{setting['table']}-{setting['format']}", self.intervals * setting["interval"]
        self.warm_up(sink, topic, setting)
        self.fill(topic, setting["format"], round(1.5 * self.best_rate[topic] * seconds))
        with Events(self.site, setting["view"] == "yes", setting["table"]) as table:
            meter = Meter(self.site, self.worker(sink), self.worker(sink).gc_log)
            self.start(sink, table, topic, setting)
            time.sleep(seconds)
            self.stop(sink, table)
            figures = meter.figures(table, self.rows_read(table))
        if figures["rows"] < 0.9 * self.lengths[topic]:
            return figures
        self.best_rate[topic] = 1.5 * figures["rows"] / seconds
        return self.run(sink, setting)

    def kill(self, sink):
        """The worker is killed when a third of the topic is in the table, and is started again."""
        setting, worker = {"parallelism": 2, "interval": 5, "format": "JSON"}, self.worker(sink)
        self.fill("killed", "JSON", KILL_ROWS)
        with Events(self.site, True) as table:
            self.start(sink, table, "killed", setting)
            until(lambda: table.count() >= KILL_ROWS / 3, worker.log_tail, 300, 0.1)
            worker.kill()
            before = table.count()
            worker.start()
            self.start(sink, table, "killed", setting)
            until(lambda: self.group_offsets(worker, table) == KILL_ROWS, worker.log_tail, 300, 1)
            self.stop(sink, table)
            return {**table.damage(KILL_ROWS), "rows_at_kill": before}

    @staticmethod
    def group_offsets(worker, table):
        offsets = worker.ok("GET", f"/connectors/{table.name}/offsets")["offsets"]
        return sum(one["offset"]["kafka_offset"] for one in offsets)


def speeds(results):
    return results.table(("records and job", "plain", "chxa", "rows in a part"), lambda setting: (
        f"{setting['format']}, {setting['parallelism']} tasks, {setting['interval']} s",
        results.rate("plain", setting),
        f"{results.speed('chxa', 'plain', setting):.2f}",
        number(round(1e6 / results.median("chxa", setting, "parts"), -3)),
    ))


SECTIONS = {"connect": speeds, "connect-kills": lambda results: kills(results, {sink: sink for sink in SINKS})}
