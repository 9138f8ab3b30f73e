# SPDX-License-Identifier: Apache-2.0
"""The Connect sink goes on after what passes, and fails at once at what does not."""

import contextlib
import http.client
import threading

import pytest

import servers
from blocked_commits import Blockade
from conftest import OUT
from connect_driver import BY_N, DEAD_LETTERS, DriverError, connect  # noqa: F401
from rest import until
from tables import Engine

SIX = [f"t-{p}" for p in range(6)]


@pytest.mark.parametrize("count", [64, pytest.param(500, marks=pytest.mark.big)])
@pytest.mark.slow
def test_many_busy_partitions(engine, node, connect, count):
    """The JVM has a heap of 512 MB."""
    table = engine.make("t", "p Int32, n Int64, s String", BY_N)
    partitions = [f"t-{p}" for p in range(count)]
    connect.send("fill", partitions=partitions, count=800)
    status = connect.start(node, {"sink.commit.interval.ms": 2000}, partitions).finish(700)
    assert engine.rows(f"SELECT count(), uniqExact(p, n) FROM {table}") == [[str(count * 800)] * 2]
    assert status["longest_ms"] < 10_000


def test_blocked_commit_is_loud(engine, node, connect):
    table, blockade = engine.make("t", "n Int64", BY_N), Blockade(engine, node)
    blockade.begin()
    connect.append([{"n": 1}])
    task = connect.start(node)

    def blocked():
        task.run(0.2)
        return connect.send("metrics")["chxa:type=sink-task,connector=orders,task=0"]["BlockedPartitions"]

    until(blocked, lambda: connect.send("metrics"), 100)
    connect.append([{"n": 2}])
    blockade.end()
    task.finish()
    assert (blocked(), engine.rows(f"SELECT n FROM {table} ORDER BY n")) == (0, [["1"], ["2"]])
    (record,) = blockade.records
    (error,) = (line for line in (OUT / "driver.log").read_text().splitlines() if f"show {record['xid']}" in line)
    assert "ERROR" in error and record["reason"] in error


@pytest.mark.parametrize("meanwhile", ["waits", "is stopped"])
def test_discarded_rows_are_loud(engine, node, connect, meanwhile):
    """The position moves on with the commit, so only the task can say that records were left out."""
    table, blockade = engine.make("t", "n Int64", BY_N), Blockade(engine, node)
    blockade.begin()
    connect.append([{"n": 1}])
    task = connect.start(node)

    def metric(name):
        task.run(0.2)
        return connect.send("metrics")["chxa:type=sink-task,connector=orders,task=0"][name]

    until(lambda: metric("BlockedPartitions"), lambda: connect.send("metrics"), 100)
    if meanwhile == "is stopped":
        task.send("kill")
    engine.query(f"CREATE OR REPLACE TABLE {table} (n Int64) {BY_N}")  # now the rows can never be attached
    operator = blockade.client
    (xid,) = (record["xid"] for record in operator.list(blocked=1).ok()["transactions"])
    operator.request("POST", operator.path(xid, "resolve"), b'{"action": "discard", "reason": "not needed"}').ok()
    if meanwhile == "is stopped":
        task = connect.start(node)
    connect.append([{"n": 2}])
    task.finish()
    assert (metric("HeuristicCommits"), engine.rows(f"SELECT n FROM {table}")) == (1, [["2"]])
    (error,) = (line for line in (OUT / "driver.log").read_text().splitlines() if f"of {xid} may be missing" in line)
    assert "ERROR" in error and "not needed" in error


@pytest.fixture
def mortal(home, engine):
    """A second ClickHouse, which a test may kill, with the same database. It also has a user with a password."""
    server = servers.clickhouse(engine.name, home / "mortal")
    server.users = (
        "<ada><password>grüße</password><networks><ip>::/0</ip></networks>"
        "<profile>default</profile><quota>default</quota></ada>"
    )
    mortal = Engine(server.start(), engine.database)
    mortal.create()
    yield mortal
    server.kill()


@pytest.mark.parametrize(
    "fault",
    [
        "clickhouse dies",
        pytest.param("chxad dies", marks=pytest.mark.slow),
        pytest.param("chxad hangs", marks=pytest.mark.slow),
        pytest.param("clickhouse hangs", marks=pytest.mark.slow),
    ],
)
def test_other_node_takes_over(engine, mortal, start_node, connect, fault):
    tables = [one.make("t", "p Int32, n Int64", BY_N) for one in (mortal, engine)]
    nodes = [start_node(one, "zookeeper", name) for one, name in ((mortal, "n1"), (engine, "n2"))]
    victim = nodes[0] if fault.startswith("chxad") else mortal.server
    assert "need replicas of one table" in connect.start(nodes, {"sink.envelope": "debezium"}).failure()
    task = connect.start(nodes, {"sink.write.mode": "first"}, SIX)

    def produce(n):
        for p, partition in enumerate(SIX):
            connect.append([{"p": p, "n": n}], partition)

    produce(0)
    task.finish()
    assert mortal.count(tables[0]) == 6
    victim.kill() if fault.endswith("dies") else victim.freeze()
    try:
        produce(1)
        assert task.finish(10)["longest_ms"] < 10_000
        assert engine.rows(f"SELECT p, n FROM {tables[1]} ORDER BY p") == [[str(p), "1"] for p in range(6)]
    finally:
        if fault.endswith("hangs"):
            victim.thaw()
        elif victim is nodes[0]:
            victim.start()


def test_rebalance_in_an_outage(engine, node, connect):
    """The worker keeps a pause over a rebalance."""
    table = engine.make("t", "n Int64", BY_N)
    task = connect.start(node)
    node.kill()
    connect.append([{"n": 0}])
    until(lambda: task.run(0.1)["paused"])
    task.send("close", partitions=["t-0"], commit=True)
    assert task.open(["t-1"])["paused"] == 2
    connect.append([{"n": 1}], "t-1")
    node.start()
    task.open(["t-0"])
    task.finish()
    assert engine.rows(f"SELECT n FROM {table} ORDER BY n") == [["0"], ["1"]]


def test_start_in_an_outage(engine, node, connect):
    table = engine.make("t", "n Int64", BY_N)
    node.stop()
    connect.append([{"n": 0}])
    task = connect.start(node)
    assert task.run(0.2)["paused"]
    assert [bean["StalledPartitions"] for bean in connect.send("metrics").values()] == [1]
    node.start()
    task.finish()
    assert engine.count(table) == 1


def test_overload(engine, node, connect):
    """ClickHouse takes no third query while two run. No record becomes a dead letter for that."""
    table = engine.make("t", "n Int64", BY_N)

    def occupy(name):
        with contextlib.suppress(servers.ClickHouseError, http.client.IncompleteRead):
            engine.query(
                "SELECT sleepEachRow(0.1) FROM numbers(6000)",
                settings={"query_id": name, "max_block_size": 1, "user": "chxa", "password": "secret"},
            )

    threads = [threading.Thread(target=occupy, args=[name]) for name in ("busy 1", "busy 2")]
    for thread in threads:
        thread.start()
    until(lambda: engine.value("SELECT count() FROM system.processes WHERE query_id LIKE 'busy _'") == "2")
    connect.append([{"n": 0}])
    task = connect.start(node, {**DEAD_LETTERS, "sink.settings.max_concurrent_queries_for_user": 2})
    try:
        until(lambda: task.run(0.1)["paused"], seconds=60)
        assert engine.count(table) == 0
    finally:
        engine.query("KILL QUERY WHERE query_id LIKE 'busy _' SYNC")
        for thread in threads:
            thread.join()
    task.finish()
    assert (engine.count(table), connect.dead()) == (1, {})


def test_more_partitions_than_an_insert_may_have(engine, node, connect):
    table = engine.make("t", "n Int64, day Date", "ENGINE = MergeTree PARTITION BY day ORDER BY n")
    assert not connect.load(node, [{"n": n, "day": n // 50} for n in range(7500)], {"sink.commit.interval.ms": 1000})
    assert engine.rows(f"SELECT count(), uniqExact(n) FROM {table}") == [["7500", "7500"]]


@pytest.mark.parametrize("limit", [{"parts_per_transaction_max": 3}, {"body_bytes_max": 30}], ids=["parts", "bytes"])
def test_more_than_a_transaction_may_have(engine, start_node, connect, limit):
    table = engine.make("t", "n Int64", "ENGINE = MergeTree PARTITION BY n ORDER BY n")
    assert not connect.load(start_node(engine, "sqlite", **limit), [{"n": n} for n in range(10)])
    assert engine.rows(f"SELECT count(), uniqExact(n) FROM {table}") == [["10", "10"]]


def test_what_cannot_pass(engine, node, connect):
    """The task fails with the cause, and no record is blamed."""
    engine.make("t", "n Int64", BY_N)
    engine.make("memory", "n Int64", "ENGINE = Memory")
    for options, cause in (
        ({"table": "missing"}, "`missing` does not exist"),
        ({"table": "memory"}, "the engine Memory"),
    ):
        assert cause in connect.start(node, {**DEAD_LETTERS, **options}).failure()
    connect.append([{"n": 0}])
    assert "no_such_setting" in connect.start(node, {**DEAD_LETTERS, "sink.settings.no_such_setting": 1}).failure()
    with pytest.raises(DriverError, match="nobody"):
        connect.start(node, {"username": "nobody"})
    assert not connect.dead()


def test_password(mortal, start_node, connect):
    table = mortal.make("t", "n Int64", BY_N)
    node = start_node(mortal, "sqlite")
    with pytest.raises(DriverError, match="ada"):
        connect.start(node, {"username": "ada", "password": "gruesse"})
    connect.load(node, [{"n": 1}], {"username": "ada", "password": "grüße"})
    assert mortal.count(table) == 1


@pytest.mark.slow
def test_quorum(engine, node, connect):
    """The group's offset waits for the second replica, and the partition then goes on."""
    first, second = (
        engine.make(name, "n Int64", f"ENGINE = ReplicatedMergeTree('/{engine.database}/t', '{name}') ORDER BY n")
        for name in ("t", "copy")
    )
    engine.query(f"SYSTEM STOP FETCHES {second}")
    connect.append([{"n": 0}])
    task = connect.start(node, {"sink.quorum": 2})
    until(lambda: task.run(0.1)["paused"], seconds=60)
    assert (engine.count(first), engine.count(second), connect.send("group")) == (1, 0, {})
    engine.query(f"SYSTEM START FETCHES {second}")
    connect.append([{"n": 1}])
    task.finish()
    assert (engine.count(first), engine.count(second)) == (2, 2)
