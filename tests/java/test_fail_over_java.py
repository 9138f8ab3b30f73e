# SPDX-License-Identifier: Apache-2.0
"""Flink, Connect, JDBC and the Java client leave a node that cannot write."""

import contextlib

import pytest

from conftest import converse
from connect_driver import Connect
from flink_jobs import Jobs
from jdbc_servers import calls_classes  # noqa: F401
from sickness import SICKNESSES, sick
from takeover import engine_name, pair  # noqa: F401

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("sickness", SICKNESSES)]


def test_flink(pair, flink, classes, tmp_path, sickness):  # noqa: F811
    """The open transaction has rows. The deadline is longer than a test may take."""
    table = pair.make("n Int64, s String")
    jobs = Jobs(flink, classes, pair.survivor.engine, [machine.node for machine in pair.machines], tmp_path)
    options = {"rows": 60_000, "rate": 100_000, "batchRows": 10_000, "parallelism": 1, "deadline": 3600}
    job = jobs.start(pause="row 25000", noCheckpoints="true", copies=2, copiesMin=1, **options)
    try:
        output = ""
        while not (line := job.stdout.readline()).startswith("paused "):
            assert line, output[-6000:]
            output += line
        assert pair.only("Initialized")["owner"] == "n1"
        with sick(pair.gone, sickness, table):
            output += job.communicate("\n")[0]
        assert job.returncode == 0, output[-6000:]
    finally:
        job.kill()
    pair.has_once(60_000)
    assert pair.survivor.client.list(unfinished=1).ok()["transactions"] == []


def test_connect(pair, jars, sickness):  # noqa: F811
    table, connect = pair.make(), Connect(jars["connect"], pair.database)
    options = {"sink.copies": 2, "sink.copies.min": 1, "sink.write.mode": "first"}
    try:
        task = connect.start([machine.node for machine in pair.machines], options)
        connect.append([{"n": n} for n in range(10)])
        task.finish()
        pair.has_once(10)
        with sick(pair.gone, sickness, table):
            connect.append([{"n": n} for n in range(10, 20)])
            task.finish(200)
    finally:
        connect.send("reset")
    pair.has_once(20)


@pytest.mark.own_account  # which may read system.replicas
def test_jdbc_and_the_core(pair, calls_classes, sickness):  # noqa: F811
    table = pair.make()
    given = {"nodes": ",".join(pair.urls), "database": pair.database, "org.slf4j.simpleLogger.defaultLogLevel": "off"}
    command = [*(f"-D{name}={value}" for name, value in given.items()), "-cp", calls_classes, "FailOver"]
    with contextlib.ExitStack() as stack:
        converse(command, [], {"the owner falls sick": lambda: stack.enter_context(sick(pair.gone, sickness, table))})
    pair.has_once(3)
