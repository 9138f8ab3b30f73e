# SPDX-License-Identifier: Apache-2.0
"""A ClickHouse that is too slow for a sink's interval makes its transactions larger, not smaller."""

import contextlib
import statistics

import pytest

from conftest import NEWEST, OLDEST, options, with_options
from connect_driver import BY_N, connect  # noqa: F401
from flink_jobs import UPDATES, Jobs, succeed
from proxies import SlowProxy
from rest import Client


@pytest.fixture
def proxy(engine):
    with contextlib.closing(SlowProxy(engine.server.url, 0)) as proxy:
        yield proxy


@pytest.fixture
def slow_node(engine, store_name, proxy, start_node):
    node = start_node(engine, store_name, clickhouse=proxy.url)
    proxy.seconds = 0.08
    yield node
    proxy.seconds = 0


def sizes(node):
    """The rows of each commit, in their order."""
    records = Client(node.url).list(state="Committed").ok()["transactions"]
    return [record["rows"] for record in sorted(records, key=lambda record: record["sink_number"])]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("version", [pytest.param(OLDEST, marks=pytest.mark.slow), NEWEST])
def test_flink(flink, classes, engine, proxy, slow_node, tmp_path, version):
    """The source is chained to the sink. The job restarts from a checkpoint that was held, and is held again."""
    engine.make("t", "n Int64, s String", BY_N)
    jobs = Jobs(flink, classes, engine, [slow_node], tmp_path)
    output = jobs.run(version=version, rows=300_000, rate=1000, parallelism=1, failSnapshot=5, stopAfter=12)
    assert "induced in snapshot" in output
    assert "Raise execution.checkpointing.interval" in output
    assert statistics.median(sizes(slow_node)[-4:]) > 100, sizes(slow_node)
    proxy.seconds = 0
    savepoint = next(line for line in output.splitlines() if line.startswith("file:"))
    jobs.run(rows=300_000, rate=1_000_000, parallelism=2, **{"from": savepoint})
    jobs.check(300_000)


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_flink_sql_from_kafka(engine, slow_node, sql, broker, feed):
    """Two sinks share the source's thread, and a third one gets updates. The job fails once."""
    tables = [engine.make(name, "n Int64", BY_N) for name in "ab"]
    replacing = "ENGINE = ReplacingMergeTree(version, deleted) ORDER BY k"
    counts = engine.make("counts", "k Int64, n Int64, version UInt64, deleted UInt8", replacing)
    topic = f"slow{engine.database}"
    feed(topic, ({"n": n} for n in range(60_000)))
    kafka = {"connector": "kafka", "topic": topic, "properties.bootstrap.servers": broker.address, "format": "json"}
    kafka |= {"scan.startup.mode": "earliest-offset", "scan.bounded.mode": "latest-offset"}
    output = succeed(
        sql,
        f"CREATE TABLE events (n BIGINT NOT NULL) {with_options(kafka)}",
        *(f"CREATE TABLE {name} (n BIGINT NOT NULL) {options(engine, slow_node, name)}" for name in "ab"),
        "CREATE TABLE counts (k BIGINT NOT NULL, n BIGINT NOT NULL, PRIMARY KEY (k) NOT ENFORCED) "
        + options(engine, slow_node, "counts", **UPDATES),
        "CREATE TEMPORARY SYSTEM FUNCTION slowly AS 'Slowly'",
        "EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT slowly(n) FROM events; INSERT INTO b SELECT n FROM events; "
        "INSERT INTO counts SELECT MOD(n, 10), COUNT(*) FROM events GROUP BY MOD(n, 10); END",
        restart="fixed-delay",
    )
    assert "Raise execution.checkpointing.interval" in output
    for table in tables:
        assert engine.rows(f"SELECT count(), uniqExact(n) FROM {table}") == [["60000", "60000"]]
    assert engine.rows(f"SELECT n FROM {counts} FINAL") == [["6000"]] * 10
    assert len(sizes(slow_node)) < 3 * 20, sizes(slow_node)


def test_connect(engine, slow_node, connect):
    """The worker asks for a commit after each of its 200 polls."""
    table = engine.make("t", "p Int32, n Int64, s String", BY_N)
    connect.send("fill", partitions=["t-0"], count=25_000)
    connect.start(slow_node, {"sink.commit.interval.ms": 0}).finish()
    assert engine.rows(f"SELECT count(), uniqExact(n) FROM {table}") == [["25000", "25000"]]
    assert len(sizes(slow_node)) < 50
