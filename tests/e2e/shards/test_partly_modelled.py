# SPDX-License-Identifier: Apache-2.0
"""A write is refused if chxad knows too little of a setting's type, of the cluster's user or of the replicas."""

import pytest

from callers import PLAIN
from jobs import Job
from shards import cluster_xml
from tenants import BOSS

pytestmark = pytest.mark.usefixtures("only_26")
whole = pytest.mark.parametrize("engine_name", ["25.8"])  # only that server has custom settings

TYPED = "t String DEFAULT toTypeName(getSettingOrDefault('SQL_n', 0))"
STRING = "Set it to the string '5'"


@pytest.mark.slow
@whole
def test_a_custom_setting_that_is_no_string(engine, node):
    table, (plain, fed) = engine.table("t"), (engine.make(name, "k UInt8", PLAIN) for name in ("plain", "fed"))
    engine.query(f"CREATE TABLE {table} (k UInt8, {TYPED}) {PLAIN}")
    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {fed} AS SELECT k FROM {engine.make('u', 'k UInt8', PLAIN)}"
        " WHERE toTypeName(getSettingOrDefault('SQL_n', 0)) = 'String'",
    )
    job = Job(node, "http", engine.database, "default").run("SET SQL_n = 5")
    job.run("BEGIN").fails("INSERT INTO t (k) VALUES (1)", STRING)
    job.run("BEGIN").fails("INSERT INTO u VALUES (1)", STRING)
    job.run("BEGIN", "INSERT INTO plain VALUES (2)", "INSERT INTO t (k) SETTINGS SQL_n = 5 VALUES (2)", "COMMIT")
    job.run("SET SQL_n = '5'", "BEGIN", "INSERT INTO t (k) VALUES (3)", "INSERT INTO u VALUES (3)", "COMMIT")
    stored = [engine.query(f"SELECT * FROM {name} ORDER BY k").split() for name in (table, plain, fed)]
    assert stored == [["2", "UInt8", "3", "String"], ["2"], ["3"]]


@whole
def test_a_custom_setting_that_only_a_shard_reads(start_shards):
    shards = start_shards()
    shards.make("t", "k UInt8")
    for server in shards.servers:
        server.query(f"ALTER TABLE {shards.table('t_local')} ADD COLUMN {TYPED}")
    job = Job(shards.nodes[0], "http", shards.database, "default")
    job.run("BEGIN").fails("INSERT INTO t SETTINGS SQL_n = 5, max_threads = 1 VALUES (1)", STRING)
    job.run("SET SQL_n = 5", "BEGIN").fails("INSERT INTO t VALUES (1)", STRING)
    job.run("SET SQL_n = '5'", "BEGIN", "INSERT INTO t SETTINGS max_threads = 1 VALUES (1)", "COMMIT")
    assert shards.query_all("SELECT t FROM {db}.t_local") == ["", "String"]


@pytest.mark.slow
@whole
def test_a_clusters_user_that_the_shard_does_not_list(start_shards):
    shards = start_shards(users=BOSS)
    here, there = shards.engines
    shards.clickhouses.define(cluster_xml("far", [[there.server]]).replace("</port>", "</port><user>unseen</user>"))
    there.make("t", "k UInt8, hour UInt8 DEFAULT toHour(toDateTime(k))", PLAIN)
    here.make("t", "k UInt8", f"ENGINE = Distributed(far, {shards.database}, t)")
    job = Job(shards.nodes[0], "http", shards.database, "default")
    job.run("BEGIN").fails("INSERT INTO t VALUES (1)", "user unseen, whose settings chxad cannot see")
    there.query("CREATE USER unseen SETTINGS session_timezone = 'Asia/Tokyo'", settings={"user": "boss"})
    try:
        job.run("BEGIN", "INSERT INTO t VALUES (1)", "COMMIT")
    finally:
        there.query("DROP USER unseen", settings={"user": "boss"})
    assert there.query(f"SELECT * FROM {there.table('t')}").split() == ["1", "9"]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_servers_whose_replicas_are_elsewhere(start_shards):
    """Each server's table has a path of its own, and as many replicas as the shard has servers."""
    shards = start_shards()

    def make(engine, name, path, replica):
        path = f"/apart/{shards.home.name}/{shards.database}/{path}"
        engine.make(name, "k UInt8", f"ENGINE = ReplicatedMergeTree('{path}', '{replica}') ORDER BY k")

    for place, engine in enumerate(shards.engines):
        for name in "apart", "spare":
            make(engine, name, place, name)
        make(engine, "joined", "joined", place)
    for name in "apart", "joined":
        shards.engines[0].make(f"to_{name}", "k UInt8", f"ENGINE = Distributed(copies, {shards.database}, {name})")
    job = Job(shards.nodes[0], "http", shards.database, "default")
    job.run("BEGIN").fails("INSERT INTO to_apart VALUES (1)", shards.servers[1].address, "the same path")
    job.run("BEGIN", "INSERT INTO to_joined VALUES (1)", "INSERT INTO to_joined VALUES (2)", "COMMIT")
    shards.query_all("SYSTEM SYNC REPLICA {db}.joined")
    assert (shards.counts("apart"), shards.counts("joined")) == ([0, 0], [2, 2])
