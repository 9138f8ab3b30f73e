# SPDX-License-Identifier: Apache-2.0
"""The Connect sink's task without a worker and a broker: connect_task/Driver.java runs it, in one JVM for all tests."""

import functools
import itertools
import json
import subprocess

import pytest

from conftest import JVM, OUT, compile_programs, resolve

DEAD_LETTERS = {
    "errors.tolerance": "all",
    "errors.deadletterqueue.topic.name": "dead",
    "sink.unknown.fields": "fail",
    "sink.exact.numbers": "true",
}
BY_N = "ENGINE = MergeTree ORDER BY n"

_numbers = itertools.count()
_processes = {}  # by the connector's jar


class DriverError(Exception):
    """An exception of the connector, outside of put."""


@functools.cache
def _classpath(jar):
    return compile_programs("connect_task", f"{jar}:{resolve('connect.xml', 'connect')}")


def _process(jar):
    """It ends with its input, when pytest does."""
    if jar in _processes:
        return _processes[jar]
    command = [*JVM, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", _classpath(jar), "Driver"]
    with open(OUT / "driver.log", "a") as log:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
        _processes[jar] = subprocess.Popen(command, encoding="utf-8", **pipes)
    return _processes[jar]


class Connect:
    """Topics and tasks. A partition is "topic-0"."""

    def __init__(self, jar, database):
        self.jar, self.process = jar, _process(jar)
        self.base = {"name": "orders", "database": database, "sink.commit.interval.ms": 100}

    def send(self, do, **arguments):
        try:
            print(json.dumps({"do": do, **arguments}), file=self.process.stdin, flush=True)
            answer = json.loads(self.process.stdout.readline())
        except BaseException:
            self.crash()  # its next answer would be this one
            self.process = _process(self.jar)
            raise
        if "error" in answer:
            raise DriverError(answer["error"])
        return answer["value"]

    def crash(self):
        self.process.kill()
        self.process.wait()
        del _processes[self.jar]

    def config(self, nodes, options=None):
        """An option that is None is left out."""
        urls = ",".join(node.url for node in (nodes if isinstance(nodes, list) else [nodes]))
        config = {**self.base, "chxa.url": urls, **(options or {})}
        return {key: str(value) for key, value in config.items() if value is not None}

    def append(self, records, to="t-0"):
        """Text as it is, None as a tombstone, everything else as JSON."""
        self.send("append", to=to, values=[r if r is None or isinstance(r, str) else json.dumps(r) for r in records])

    def start(self, nodes, options=None, partitions=("t-0",)):
        task = Task(self)
        task.send("start", config=self.config(nodes, options))
        task.open(partitions)
        return task

    def load(self, nodes, records, options=None):
        """Appends the records, runs a task to the end, and returns the dead letters: {offset: reason}."""
        self.append(records)
        task = self.start(nodes, {**DEAD_LETTERS, **(options or {})})
        task.finish()
        task.send("kill")
        return self.dead()

    def dead(self):
        letters = self.send("dead")
        by_offset = {offset: reason for _, offset, reason in letters}
        assert len(by_offset) == len(letters), letters
        return by_offset


class Task:
    def __init__(self, connect):
        self.send = functools.partial(connect.send, task=str(next(_numbers)))

    def open(self, partitions):
        return self.send("open", partitions=list(partitions))

    def run(self, seconds):
        """It must not fail meanwhile."""
        status = self.send("run", seconds=seconds)
        assert not status["failure"], status["failure"]
        return status

    def finish(self, seconds=100):
        status = self.run(seconds)
        assert status["done"], status
        return status

    def failure(self):
        status = self.send("run", seconds=60)
        assert status["failure"], status
        return status["failure"]


@pytest.fixture
def connect(jars, engine, start_node):
    """It asks for start_node, so that the tasks stop before the nodes."""
    connect = Connect(jars["connect"], engine.database)
    before = (OUT / "driver.log").stat().st_size
    yield connect
    connect.send("reset")
    print((OUT / "driver.log").read_bytes()[before:][-4000:].decode(errors="replace"))
