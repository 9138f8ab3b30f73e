# SPDX-License-Identifier: Apache-2.0
"""client/java/examples/pipeline: each stage ends at its worst place, and everything is counted once."""
import concurrent.futures
import http.client
import json
import os
import pathlib
import re
import signal
import subprocess
import time

import pytest
import servers
from conftest import JAVA, JVM, JavaServer, compile_programs, run, sources_in
from rest import Client, until
from tables import Engine

README = JAVA / "examples" / "pipeline" / "README.md"

pytestmark = pytest.mark.own_account  # as after the quickstart


class Program(JavaServer):
    """The gateway or the job, with places for faults."""

    def __init__(self, name, folder, classpath, *arguments):
        self.name = name
        super().__init__(folder, classpath)
        self.arguments = arguments
        self.faults = {}

    def command(self):
        java, *rest = self.java("pipeline.Faulty", self.name, *self.arguments)
        return [java, *(f"-D{key}={value}" for key, value in self.faults.items()), *rest]

    def is_up(self):
        return self.name == "job" or super().is_up()

    def start(self, **faults):
        self.faults = faults
        return super().start()

    def wait_halted(self):
        assert self.process.wait(60) == 137, self.log_tail(40)

    def listens_on(self):
        """The IPv4 addresses, as the kernel prints them: 0100007F is 127.0.0.1."""
        proc = pathlib.Path(f"/proc/{self.process.pid}")
        own = {os.path.basename(os.path.realpath(file)) for file in (proc / "fd").iterdir()}
        rows = [row.split() for table in ("tcp", "tcp6") for row in (proc / "net" / table).read_text().splitlines()]
        return {row[1].partition(":")[0][-8:] for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in own}


class Pipeline:
    """The gateway, Kafka, the job, chxad and ClickHouse. Kafka keeps the events of all tests, and each test's job starts with the first."""

    def __init__(self, engine, node, broker, classpath, folder):
        self.engine = engine
        self.node = node
        self.broker = broker
        self.gateway = Program("gateway", folder / "gateway", classpath)
        self.gateway.arguments = [self.gateway.port, broker.address]
        self.job = Program("job", folder / "job", classpath, broker.address, node.url, folder / "checkpoints")
        self.lost = []

    def deliver(self, event):
        """As a sender does: again and again, until the answer is 2xx."""
        headers = {"X-GitHub-Delivery": f"event-{event}", "X-GitHub-Event": ("push", "issues", "star")[event % 3]}
        deadline = time.monotonic() + 100
        while True:
            assert time.monotonic() < deadline, self.gateway.log_tail(40)
            connection = http.client.HTTPConnection("127.0.0.1", self.gateway.port, timeout=10)
            try:
                connection.request("POST", "/github", json.dumps({"sender": {"login": "ada"}}), headers)
                status = connection.getresponse().status
                if status == 202:
                    return
                assert status == 503
                self.lost.append(status)
            except (OSError, http.client.HTTPException) as error:
                self.lost.append(error)
                time.sleep(0.1)
            finally:
                connection.close()

    def send(self, events):
        with concurrent.futures.ThreadPoolExecutor(8) as senders:
            list(senders.map(self.deliver, events))

    def new(self, count):
        """Events that nobody has sent yet."""
        first, self.broker.events = self.broker.events, self.broker.events + count
        return range(first, self.broker.events)

    def seen(self):
        """How many there are, at this moment and without FINAL. Never is one there twice."""
        count, distinct = self.engine.rows("SELECT count(), uniqExact(id) FROM events")[0]
        assert count == distinct
        return int(count)

    def wait_for(self, what):
        until(what, self.job.log_tail, 100)

    def check(self):
        """Every event is counted once. The last ones are behind all repeats, in every partition."""
        self.send(self.new(30))
        self.wait_for(lambda: self.seen() == self.broker.events)
        self.wait_for(lambda: Client(self.node.url).list(unfinished=1).ok()["transactions"] == [])
        assert self.seen() == self.broker.events
        hours = self.engine.rows("SELECT hour, type, sum(events) FROM hourly GROUP BY hour, type ORDER BY hour, type")
        assert hours == self.engine.rows("SELECT toStartOfHour(time) AS hour, type, count() FROM events GROUP BY hour, type ORDER BY hour, type")
        assert sum(int(count) for *_, count in hours) == self.broker.events


@pytest.fixture(scope="session")
def classpath(jars):
    return compile_programs("pipeline", jars["pipeline"], *sources_in("pipeline", "faults"))


@pytest.fixture
def engine(lab, engine_name):
    """The README makes its tables in the database that everybody has."""
    engine = Engine(lab.clickhouse(engine_name), "default")
    engine.clean_staged()
    yield engine
    for name in ("to_hourly", "hourly", "events"):
        engine.query(f"DROP TABLE IF EXISTS {name}")


@pytest.fixture
def pipeline(engine, node, broker, classpath, tmp_path):
    for statement in re.findall(r'-d "(CREATE [^"]+)"', README.read_text()):
        engine.query(statement)
    pipeline = Pipeline(engine, node, broker, classpath, tmp_path)
    yield pipeline
    pipeline.job.kill()
    pipeline.gateway.stop()


@pytest.mark.slow
def test_gateway(pipeline):
    """It ends when Kafka has an event and the sender has no answer. Later Kafka itself is killed."""
    with concurrent.futures.ThreadPoolExecutor(1) as senders:
        pipeline.gateway.start(halt="after send 50")
        pipeline.job.start()
        sent = senders.submit(pipeline.send, pipeline.new(200))
        pipeline.gateway.wait_halted()
        pipeline.gateway.start()
        sent.result()
        assert pipeline.lost
        pipeline.lost.clear()
        pipeline.broker.kill()
        sent = senders.submit(pipeline.send, pipeline.new(10))
        pipeline.wait_for(lambda: 503 in pipeline.lost)
        pipeline.broker.start()
        sent.result()
    pipeline.check()


@pytest.mark.slow
def test_job(pipeline):
    """It ends with rows that are prepared before the checkpoint is complete, and with rows that are committed behind its back."""
    pipeline.gateway.start()
    old = pipeline.new(100)
    pipeline.send(old)
    for place in ("after prepareCommit 3", "after commit 3"):
        pipeline.job.start(halt=place)
        while pipeline.job.process.poll() is None:
            pipeline.send(pipeline.new(10))
            time.sleep(0.1)
        pipeline.job.wait_halted()
    pipeline.job.start()
    pipeline.send(old)
    pipeline.check()
    assert pipeline.job.listens_on() == {"0100007F"}


@pytest.mark.slow
def test_view(pipeline):
    """The job ends between the complete checkpoint and its commit. Then chxad ends between the events and their aggregate."""
    pipeline.gateway.start()
    pipeline.send(pipeline.new(100))
    pipeline.job.start(halt="before commit 1")
    pipeline.job.wait_halted()
    chxad = Client(pipeline.node.url)
    prepared = [chxad.get(transaction["xid"]).ok().json for transaction in chxad.list(state="Prepared").ok()["transactions"]]
    obstacles = [pipeline.engine.obstruct("hourly", record) for record in prepared]
    pipeline.job.start()
    pipeline.wait_for(lambda: pipeline.seen() > int(pipeline.engine.value("SELECT sum(events) FROM hourly")))
    pipeline.node.kill()
    for obstacle in obstacles:
        obstacle.rmdir()
    pipeline.node.start()
    pipeline.check()


@pytest.mark.slow
def test_readme(engine, node, jars, tmp_path):
    """Its commands run as they are, with other ports and fewer webhooks."""
    setup, webhooks, _, count = re.findall(r"```sh\n(.*?)```", README.read_text(), re.S)
    commands = "\n".join(setup.splitlines()[2:]) + "\n" + webhooks
    for old in ("9092", "9093", "8080"):
        commands = commands.replace(old, str(servers.free_port()))
    assert "{1..1000}" in commands
    (tmp_path / "target").mkdir()
    for name in ("pipeline.jar", "lib"):
        (tmp_path / "target" / name).symlink_to(jars["pipeline"].with_name(name))
    environment = {**os.environ, "CHXA": node.url, "JAVA_TOOL_OPTIONS": " ".join(JVM[1:])}
    shell = subprocess.Popen(["bash", "-c", commands.replace("{1..1000}", "{1..50}") + "wait"], cwd=tmp_path, env=environment, start_new_session=True)
    try:
        counted = lambda: run(["bash", "-c", count], env=environment)
        until(lambda: counted() == "50\t50\npush\t50\n", counted, 100)
    finally:
        os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
