# SPDX-License-Identifier: Apache-2.0
"""Connect and Flink beside views, replicas that lag, and tables that are replaced under a running sink."""

import pytest

from conftest import options
from connect_driver import DEAD_LETTERS, Connect
from flink_jobs import UPDATES, succeed

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

BY_N = "ENGINE = MergeTree ORDER BY n"
CHANGES = "n Int64, s String, version UInt64, deleted UInt8"
REPLACING = "ReplacingMergeTree(version, deleted)"
DEBEZIUM = {"sink.envelope": "debezium"}
BY_RAND = "CREATE OR REPLACE TABLE {db}.t AS {db}.t_local ENGINE = Distributed(all, {db}, t_local, rand())"
BY_BOTH = f"CREATE OR REPLACE TABLE {{db}}.t_local ({CHANGES}) ENGINE = {REPLACING} ORDER BY (n, s)"


@pytest.fixture
def connect_to(jars):
    """connect_to(database), once in a test. Ask for it after the nodes, so that the tasks stop before them."""
    made = []

    def make(database):
        made.append(Connect(jars["connect"], database))
        return made[0]

    yield make
    made[0].send("reset")


def update(lsn, **row):
    return {"op": "u", "after": row, "source": {"lsn": lsn}}


def job_with_change(engine, node, change, fields, values, **more):
    """Three rows; the statement runs before the second. A batch job has no checkpoints, so nothing is prepared then."""
    change = change.replace("{db}", engine.database)
    return [
        f"CREATE TABLE t ({fields}) {options(engine, node, 't', **more)}",
        "CREATE TEMPORARY SYSTEM FUNCTION change AS 'Alter'",
        f"INSERT INTO t SELECT change(n, 2, '{engine.server.url}/?user=admin', '{change}'), {values} "
        "FROM (VALUES (1), (2), (3)) AS s (n)",
    ]


@pytest.mark.slow
def test_null_table_with_a_view(engine, node, connect_to, sql):
    source, target = engine.make("t", "n Int64", "ENGINE = Null"), engine.make("twice", "n Int64", BY_N)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS SELECT n * 2 AS n FROM {source}")
    assert connect_to(engine.database).load(node, [{"n": 1}]) == {}
    succeed(sql, f"CREATE TABLE t (n BIGINT NOT NULL) {options(engine, node, 't')}", "INSERT INTO t VALUES (2)")
    assert engine.query(f"SELECT n FROM {target} ORDER BY n") == "2\n4\n"


@pytest.mark.slow
def test_view_that_lacks_its_joined_table(engine, node, connect_to):
    source, target, joined = (engine.make(name, "n Int64", BY_N) for name in ("t", "target", "joined"))
    select = f"SELECT t.n AS n FROM {source} LEFT JOIN {joined} ON t.n = joined.n"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS {select}")
    engine.query(f"DROP TABLE {joined}")
    connect = connect_to(engine.database)
    connect.append([{"n": 1}])
    failure = connect.start(node, DEAD_LETTERS).failure()
    assert "CLICKHOUSE_REJECTED: Code: 60" in failure and f"{engine.database}.joined" in failure
    assert not connect.dead()


@pytest.mark.slow
def test_change_events_after_the_table_was_replaced(shards, connect_to):
    shards.make("t", CHANGES, "ORDER BY n", "n", engine=REPLACING)
    connect = connect_to(shards.database)
    connect.append([update(1, n=1, s="old")])
    task = connect.start(shards.nodes, DEBEZIUM)
    task.finish()
    shards.query_all(BY_BOTH)
    connect.append([update(2, n=1, s="new")])
    task.finish()
    shards.query_all(BY_RAND)
    connect.append([update(3, n=1, s="new")])
    assert "is sharded by rand(), which does not follow" in task.failure()
    assert shards.query_all("SELECT s, version FROM {db}.t_local") == ["", "new\t2"]


@pytest.mark.slow
def test_delete_after_the_key_has_changed(engine, node, connect_to):
    table = engine.make("t", CHANGES, f"ENGINE = {REPLACING} ORDER BY n")
    connect = connect_to(engine.database)
    connect.append([update(1, n=1, s="old")])
    task = connect.start(node, DEBEZIUM)
    task.finish()
    engine.query(f"CREATE OR REPLACE TABLE {table} ({CHANGES}) ENGINE = {REPLACING} ORDER BY (n, s)")
    connect.append([{"op": "d", "before": {"n": 1}, "source": {"lsn": 2}}])
    assert "the delete lacks s" in task.failure()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "cause"), [(BY_RAND, "is sharded by rand()"), (BY_BOTH, "ORDER BY of the")], ids=["route", "key"]
)
def test_updates_after_the_table_was_replaced(shards, sql, change, cause):
    shards.make("t", CHANGES, "ORDER BY n", "n", engine=REPLACING)
    fields = "n BIGINT NOT NULL, s STRING NOT NULL, PRIMARY KEY (n) NOT ENFORCED"
    job = job_with_change(shards.engines[0], shards.nodes[0], change, fields, "'a'", **UPDATES)
    status, output = sql(job, mode="batch")
    assert status == 1 and cause in output, output[-6000:]
    assert shards.counts("t_local") == [0, 0]


@pytest.fixture
def lagging(start_shards):
    """Two replicas of t. The first has not carried out the ALTER that adds a column and a value of the Enum."""
    shards = start_shards(1, 2)
    path = f"/lagging/{shards.home.name}"
    replicated = f"ENGINE = ReplicatedMergeTree('{path}', '{{replica}}') ORDER BY n"
    shards.query_all(f"CREATE TABLE {{db}}.t (n Int64, e Enum8('a' = 1)) {replicated}")
    shards.engines[0].query(f"SYSTEM STOP REPLICATION QUEUES {shards.table('t')}")
    change = "ADD COLUMN late Int8, MODIFY COLUMN e Enum8('a' = 1, 'b' = 2)"
    shards.engines[1].query(f"ALTER TABLE {shards.table('t')} {change}")
    return shards


@pytest.mark.slow
@pytest.mark.parametrize(
    ("unknown", "record", "row"),
    [("skip", {"late": 7}, "a\t7"), ("fail", {"late": 7}, "a\t7"), ("fail", {"e": "b"}, "b\t0")],
    ids=["dropped field", "unknown field", "refused value"],
)
def test_records_for_a_replica_that_lags(lagging, connect_to, unknown, record, row):
    chosen = {"sink.write.mode": "first", "sink.unknown.fields": unknown}
    assert connect_to(lagging.database).load(lagging.nodes, [{"n": 1, **record}], chosen) == {}
    assert lagging.engines[1].value(f"SELECT e, late FROM {lagging.table('t')}") == row


@pytest.mark.slow
def test_rows_for_a_replica_that_lags(lagging, sql):
    """They are not skipped. The job restarts until it gets to another replica, or this one has caught up."""
    chosen = {"url": ",".join(node.url for node in lagging.nodes), "sink.write-mode": "first", "sink.bad-rows": "skip"}
    given = options(lagging.engines[0], lagging.nodes[0], "t", **chosen)
    table = f"CREATE TABLE t (n BIGINT NOT NULL, e STRING NOT NULL) {given}"
    status, output = sql([table, "INSERT INTO t VALUES (1, 'b')"])
    assert status == 1 and "SCHEMA_CHANGED: the column e" in output, output[-6000:]
