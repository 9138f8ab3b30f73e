# SPDX-License-Identifier: Apache-2.0
"""Flink, Connect, JDBC and the Java client lose the owner of a transaction with copies. Spark is in spark_copies.py."""

import pytest

from conftest import converse
from connect_driver import Connect
from flink_jobs import Jobs
from jdbc_servers import calls_classes  # noqa: F401
from rest import until
from takeover import FAULTS, engine_name, pair  # noqa: F401

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("fault", "place"),
    [
        ("lost", "before commit 2"),
        ("frozen", "before commit 2"),
        ("lost", "before prepareCommit 3"),
        ("lost", "row 25000"),
        ("frozen", "row 25000"),
    ],
)
def test_flink(pair, flink, classes, tmp_path, fault, place):  # noqa: F811
    """The deadline is longer than a test may take."""
    pair.make("n Int64, s String")
    jobs = Jobs(flink, classes, pair.survivor.engine, [machine.node for machine in pair.machines], tmp_path)
    options = {"rows": 60_000, "parallelism": 1, "copies": 2, "copiesMin": 1, "batchRows": 2000, "deadline": 3600}
    if place.startswith("row"):  # a checkpoint just before that row would leave no open transaction
        options |= {"noCheckpoints": "true", "rate": 100_000, "batchRows": 10_000}
    job = jobs.start(pause=place, **options)
    try:
        output = ""
        while not (line := job.stdout.readline()).startswith("paused "):
            assert line, output[-6000:]
            output += line
        state = "Prepared" if place.startswith("before commit") else "Initialized"
        records = pair.survivor.client.list(state=state).ok()["transactions"]
        pair.fail(fault, min(records, key=lambda record: record["created_ms"])["owner"])
        output += job.communicate("\n")[0]
        assert job.returncode == 0, output[-6000:]
    finally:
        job.kill()
    pair.has_once(60_000)
    assert pair.survivor.client.list(unfinished=1).ok()["transactions"] == []
    assert any(record.get("ended_by_node") for record in pair.survivor.client.list().ok()["transactions"])


@pytest.mark.parametrize(("fault", "moment"), [("lost", "committed"), ("lost", "open"), ("frozen", "open")])
def test_connect(pair, jars, fault, moment):  # noqa: F811
    """It commits in one phase. So the owner goes when only the copy has its rows, or while it waits for the copy."""
    pair.make()
    connect, other = Connect(jars["connect"], pair.database), pair.survivor
    options = {"sink.copies": 2, "sink.copies.min": 1, "sink.write.mode": "first"}
    try:
        task = connect.start([machine.node for machine in pair.machines], options)
        if moment == "committed":
            other.server.query(f"SYSTEM STOP FETCHES {pair.table}")
        connect.append([{"n": n} for n in range(10)])
        task.finish()
        if moment == "open":
            pair.has_once(10)
            other.server.freeze()
            try:
                connect.append([{"n": n} for n in range(10, 20)])
                while not pair.gone.client.list(state="Initialized").ok()["transactions"]:
                    task.run(0.1)
                pair.fail(fault)
            finally:
                other.server.thaw()
        else:
            pair.fail(fault)
            other.server.query(f"SYSTEM START FETCHES {pair.table}")
            connect.append([{"n": n} for n in range(10, 20)])
        task.finish(200)
    finally:
        connect.send("reset")
    pair.has_once(20)


def lacks_a_replica(pair, columns):  # noqa: F811
    """Drops the second replica behind a Distributed table. Returns the function that creates it again."""
    shards, server = pair.machines.shards, pair.survivor.server
    shards.make("t", columns, "ORDER BY n", key="n", engine="ReplicatedMergeTree")
    create = server.query(f"SHOW CREATE TABLE {shards.table('t_local')} FORMAT TSVRaw")
    server.query(f"DROP TABLE {shards.table('t_local')} SYNC")
    return lambda: server.query(create)


def test_flink_outlasts_the_replacement_of_a_replica(pair, flink, classes, tmp_path):  # noqa: F811
    replace = lacks_a_replica(pair, "n Int64, s String")
    jobs = Jobs(flink, classes, pair.survivor.engine, [pair.gone.node], tmp_path)
    job = jobs.start(rows=10, parallelism=1, copies=2, noCheckpoints="true", pause="row 11")  # in its second attempt
    try:
        output = ""
        while not (line := job.stdout.readline()).startswith("paused "):
            assert line, output[-6000:]
            output += line
        assert "it has one replica" in output
        replace()
        output += job.communicate("\n")[0]
        assert job.returncode == 0, output[-6000:]
    finally:
        job.kill()
    pair.has_once(10)


@pytest.mark.parametrize("option", ["sink.copies", "sink.quorum"])
def test_connect_outlasts_the_replacement_of_a_replica(pair, jars, option):  # noqa: F811
    replace = lacks_a_replica(pair, "n UInt64")
    connect = Connect(jars["connect"], pair.database)
    try:
        connect.append([{"n": n} for n in range(10)])
        task = connect.start(pair.gone.node, {option: 2})
        until(lambda: task.run(0.1)["paused"], seconds=60)
        replace()
        task.finish()
    finally:
        connect.send("reset")
    pair.has_once(10)


@pytest.mark.parametrize("fault", FAULTS)
def test_jdbc_and_a_stream(pair, calls_classes, fault):  # noqa: F811
    pair.make()
    given = {"nodes": ",".join(pair.urls), "database": pair.database, "org.slf4j.simpleLogger.defaultLogLevel": "off"}
    command = [*(f"-D{name}={value}" for name, value in given.items()), "-cp", calls_classes, "Takeover"]
    converse(command, [], {"the owner fails": lambda: pair.fail(fault)})
    pair.has_once(2)
