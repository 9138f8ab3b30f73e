# SPDX-License-Identifier: Apache-2.0
"""Tables of a database with the engine Replicated, whose statements go through its DDL queue."""

import pytest

import whole_cluster
from rest import until
from tool import Tool
from whole_cluster import by_shard, cluster, holds, rows

__all__ = ["cluster"]
pytestmark = whole_cluster.pytestmark

CREATE = "CREATE DATABASE {db} ENGINE = Replicated('/databases/{db}', '{shard}', '{replica}')"


def ddl(cluster, *statements, **settings):
    for statement in statements:
        cluster.servers[0].query(statement.replace("{db}", cluster.database), settings=settings)


@pytest.fixture
def table(cluster):
    """d is Distributed over t by the database's own cluster. t has a view with TO, and one without."""
    cluster.query_all("DROP DATABASE {db} SYNC")
    cluster.query_all(CREATE)
    ddl(
        cluster,
        "CREATE TABLE {db}.t (k UInt64) ENGINE = ReplicatedMergeTree ORDER BY k",
        "CREATE TABLE {db}.copy (k UInt64) ENGINE = ReplicatedMergeTree ORDER BY k",
        "CREATE MATERIALIZED VIEW {db}.to_copy TO {db}.copy AS SELECT k FROM {db}.t",
        "CREATE MATERIALIZED VIEW {db}.own ENGINE = ReplicatedMergeTree ORDER BY k AS SELECT k FROM {db}.t",
        "CREATE TABLE {db}.d AS {db}.t ENGINE = Distributed('{db}', {db}, t, k)",
    )
    # The database names its servers by their host name. Nodes publish new names within five seconds.
    until(lambda: all(len(node["addresses"]) == 2 for node in cluster.client.request("GET", "/v1/nodes")["nodes"]))
    return cluster.table("d")


def all_hold(cluster, keys):
    for name in ("t", "copy", "own"):
        holds(cluster, name, by_shard(keys))


def test_views_a_quorum_and_kills(cluster, table):
    client = cluster.client
    client.prepared("kept", table, rows(range(4)), quorum=2)
    client.prepared("undone", table, rows(range(4, 8)))
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start_seconds = 60
        node.start()
    all_hold(cluster, [])
    client.rollback("undone").ok()
    until(lambda: client.commit("kept").status == 200)
    assert cluster.counts("t") == [2] * 4
    all_hold(cluster, range(4))


def test_plain_tables_get_the_rows_on_every_replica(cluster, table):
    ddl(
        cluster,
        "CREATE TABLE {db}.plain (k UInt64) ENGINE = MergeTree ORDER BY k",
        "CREATE TABLE {db}.over AS {db}.plain ENGINE = Distributed('{db}', {db}, plain, k)",
    )
    cluster.client.prepared("x", cluster.table("over"), rows(range(4)))
    cluster.client.commit("x").ok()
    holds(cluster, "plain", by_shard(range(4)))


def test_statements_between_prepare_and_commit(cluster, table):
    client, tool = cluster.client, Tool(cluster.nodes[0].url)
    for number, xid in enumerate(("added", "replaced")):
        client.prepared(xid, table, rows([2 * number, 2 * number + 1]))
    ddl(cluster, "ALTER TABLE {db}.t ADD COLUMN more UInt8 DEFAULT 7")
    client.commit("added").ok()
    all_hold(cluster, range(2))
    ddl(cluster, "CREATE OR REPLACE TABLE {db}.copy (k UInt64) ENGINE = ReplicatedMergeTree ORDER BY k")
    client.commit("replaced").fails("BLOCKED")
    holds(cluster, "t", by_shard(range(2)))
    tool("resolve", "replaced", "--convert", "--yes")
    holds(cluster, "t", by_shard(range(4)))
    holds(cluster, "copy", by_shard(range(2, 4)))
    assert cluster.query_all("SELECT DISTINCT more FROM {db}.t") == ["7"] * 4


def test_a_replica_that_misses_a_statement(cluster, table):
    client = cluster.clients[1]
    client.prepared("x", cluster.table("t"), rows([0]))
    cluster.servers[1].stop()
    ddl(cluster, "ALTER TABLE {db}.t ADD COLUMN more UInt8", distributed_ddl_task_timeout=0)
    cluster.servers[1].start()
    until(lambda: client.commit("x").status == 200, lambda: client.get("x"), seconds=90)
    all_hold(cluster, [0])


def test_a_replica_of_the_database_is_made_again(cluster, table):
    cluster.client.prepared("before", table, rows(range(2)))
    for place in (1, 3):
        cluster.clients[place].prepared(f"at{place}", cluster.table("t"), rows([place * 2 + place // 2]))
    cluster.client.commit("before").ok()
    for statement in ("DROP DATABASE {db} SYNC", CREATE, "SYSTEM SYNC DATABASE REPLICA {db}"):
        cluster.servers[1].query(statement.replace("{db}", cluster.database))
    for place in (1, 3):
        until(lambda place=place: cluster.clients[place].commit(f"at{place}").status == 200)
    all_hold(cluster, [0, 1, 2, 7])


def test_the_self_test(cluster, table):
    [report] = Tool(cluster.nodes[0].url).json("doctor", cluster.database, "--self-test")["nodes"]
    assert [test["status"] for test in report["self_test"]] == ["ok", "ok"], report
    assert cluster.query_all("SHOW TABLES FROM {db} LIKE 'chxa%'") == [""] * 4
