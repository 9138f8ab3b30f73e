# SPDX-License-Identifier: Apache-2.0
"""JDBC, Connect and Flink write to a Distributed table, and an update or a delete reaches the shard of its key."""

import contextlib

import pytest

from balancer import Balancer
from conftest import JVM, options, run
from connect_driver import Connect
from flink_jobs import UPDATES, Jobs, refuse, succeed
from jdbc_program import jdbc  # noqa: F401

CHANGES = "n Int64, s String, _version UInt64, is_deleted UInt8"
REPLACING = "ReplacingMergeTree(_version, is_deleted)"
DEBEZIUM = {"sink.envelope": "debezium"}


@pytest.fixture
def connect(jars, shards):
    connect = Connect(jars["connect"], shards.database)
    yield connect
    connect.send("reset")


def event(op, lsn, **row):
    key = {"n": row["n"]}
    return {"op": op, "before" if op == "d" else "after": row, "source": {"lsn": lsn}, "test.key": key}


def on_shards(shards, what, table="t_local"):
    return [
        text.replace("\t", " ").splitlines()
        for text in shards.query_all(f"SELECT {what} FROM {{db}}.{table} ORDER BY n")
    ]


def test_change_events(shards, connect):
    """Either node may get a transaction, and a delete has only the key."""
    shards.make("t", CHANGES, "ORDER BY n", "n", engine=REPLACING)
    created = [event("c", n, n=n, s="old") for n in range(6)]
    assert connect.load(shards.nodes, created, DEBEZIUM) == {}
    changed = [event("u", 10, n=0, s="new"), event("u", 11, n=1, s="new"), event("d", 12, n=2), event("d", 13, n=3)]
    assert connect.load(shards.nodes[::-1], changed, DEBEZIUM) == {}
    assert on_shards(shards, "n, s", "t_local FINAL") == [["0 new", "4 old"], ["1 new", "5 old"]]
    assert "the delete lacks n" in connect.load(shards.nodes, [event("d", 14, n=None, s="old")], DEBEZIUM)[10]


def test_tombstones(shards, connect):
    shards.make("t", CHANGES, "ORDER BY n", "n", engine=REPLACING)
    dead = connect.load(shards.nodes, [{"n": 1}, None, {"n": 2}], {"test.tombstone.key": "1"})
    assert list(dead) == [1] and "it is a tombstone" in dead[1]
    assert on_shards(shards, "n") == [["2"], ["1"]]


@pytest.mark.slow
def test_keys_that_change_events_may_have(shards, connect):
    computed = f"{CHANGES}, by_n UInt64 MATERIALIZED cityHash64(n), "
    computed += "by_s UInt64 MATERIALIZED length(s), luck UInt32 MATERIALIZED rand()"
    good = [
        ("cityHash64(n, 's')", "n"),
        ("by_n", "n"),
        ("cityHash64(s)", "(cityHash64(s), n)"),
        ("sipHash64(s)", "(n, s)"),
    ]
    bad = [
        ("rand()", "n"),
        ("n + rand()", "n"),
        ("cityHash64(n, s)", "n"),
        ("by_s", "n"),
        ("luck", "n"),
        ("n", "intDiv(n, 10)"),
    ]
    connect.append([event("c", 1, n=1, s="a")])
    for i, (key, order) in enumerate(bad + good):
        shards.make(f"t{i}", computed, f"ORDER BY {order}", key, engine=REPLACING)
        task = connect.start(shards.nodes, {**DEBEZIUM, "table": f"t{i}", "name": f"t{i}"})
        if (key, order) in bad:
            assert f"is sharded by {key}, which does not follow from the ORDER BY" in task.failure()
        else:
            connect.append([event("c", 1, n=1, s="a")])
            task.finish()
        task.send("kill")
        assert any(shards.counts(f"t{i}_local")) == ((key, order) in good)


@pytest.mark.slow
def test_where_the_key_does_not_matter(shards, connect):
    shards.make("log", CHANGES, "ORDER BY n", "rand()")
    shards.make("one", CHANGES, "ORDER BY n", "rand()", "last", REPLACING)
    shards.make("copies", CHANGES, "ORDER BY n", "n", "replicas", REPLACING)
    for table in ("log", "one"):
        assert connect.load(shards.nodes, [event("c", 1, n=1, s="a")], {**DEBEZIUM, "table": table}) == {}
        assert sum(shards.counts(f"{table}_local")) == 1
    connect.append([event("c", 1, n=1, s="a")])
    assert "whose tables do not replicate" in connect.start(shards.nodes, {**DEBEZIUM, "table": "copies"}).failure()


@pytest.mark.slow
def test_a_record_that_a_shard_refuses(shards, connect):
    shards.make("t", "n Int64", "ORDER BY n", "n")
    shards.query_all("ALTER TABLE {db}.t_local ADD CONSTRAINT lucky CHECK n NOT IN (4, 7)")
    dead = connect.load(shards.nodes[0], [{"n": n} for n in range(10)])
    assert list(dead) == [4, 7] and all("lucky" in reason for reason in dead.values())
    assert on_shards(shards, "n") == [["0", "2", "6", "8"], ["1", "3", "5", "9"]]


@pytest.mark.slow
def test_updates_of_flink(shards, sql):
    def job(name):
        both = options(
            shards.engines[0], shards.nodes[0], name, url=",".join(node.url for node in shards.nodes), **UPDATES
        )
        said = ", ".join(f"({n})" for n in (0, 1, 2, 3, 0, 1, 2, 3, 2, 3, 4, 5))
        return (
            f"CREATE TABLE t (n INT NOT NULL, c BIGINT NOT NULL, PRIMARY KEY (n) NOT ENFORCED) {both}",
            f"INSERT INTO t SELECT n, COUNT(*) FROM (VALUES {said}) AS said (n) GROUP BY n HAVING COUNT(*) < 3",
        )

    columns = "n Int32, c Int64, version UInt64, deleted UInt8"
    for name, key in (("t", "n"), ("random", "rand()"), ("by_count", "c")):
        shards.make(name, columns, "ORDER BY n", key, engine="ReplacingMergeTree(version, deleted)")
    shards.make("plain", columns, "ORDER BY n", "n")
    refuse(sql, "is sharded by rand(), which does not follow", *job("random"))
    refuse(sql, "is sharded by c, which does not follow", *job("by_count"))
    refuse(sql, "need ENGINE = ReplacingMergeTree(version, deleted)", *job("plain"))
    succeed(sql, *job("t"))
    assert on_shards(shards, "n, c", "t_local FINAL") == [["0 2", "4 1"], ["1 2", "5 1"]]


@pytest.mark.slow
def test_a_flink_job_that_fails(shards, flink, classes, tmp_path):
    shards.make("t", "n Int64, s String", "ORDER BY n", "n")
    jobs = Jobs(flink, classes, shards.engines[0], shards.nodes, tmp_path)
    assert "induced" in jobs.run(rows=200_000, failSnapshot=4, failComplete=9)
    assert shards.query_all("SELECT count(), uniqExact(n), groupUniqArray(n % 2) FROM {db}.t_local") == [
        "100000\t100000\t[0]",
        "100000\t100000\t[1]",
    ]


@pytest.mark.slow
def test_sinks_that_reach_only_a_load_balancer(start_shards, jars, flink, classes, tmp_path):
    shards = start_shards(forward="true")
    for name in ("t", "records"):
        shards.make(name, "n Int64, s String", "ORDER BY n", "n")
    with contextlib.closing(Balancer(shards.nodes)) as balancer:
        jobs = Jobs(flink, classes, shards.engines[0], [balancer], tmp_path)
        assert "induced" in jobs.run(rows=200_000, failSnapshot=4, failComplete=9)
        connect = Connect(jars["connect"], shards.database)
        try:
            for first in (0, 10):
                records = [{"n": n, "s": ""} for n in range(first, first + 10)]
                assert connect.load([balancer], records, {"table": "records"}) == {}
        finally:
            connect.send("reset")
    assert shards.query_all("SELECT count(), uniqExact(n) FROM {db}.t_local") == ["100000\t100000"] * 2
    assert shards.query_all("SELECT count(), uniqExact(n) FROM {db}.records_local") == ["10\t10"] * 2


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["all", "last"])
def test_jdbc(shards, jdbc, cluster):  # noqa: F811
    """On the cluster `last`, no branch of XA has rows at its own node."""
    for name in ("a", "b", "source"):
        shards.make(name, "n Int64, s String", "ORDER BY n", "n", cluster)
    run([*JVM, "-cp", jdbc, "Jdbc", "xa", shards.nodes[0].url, shards.database])
    assert [shards.counts(f"{name}_local") for name in ("a", "source")] == (
        [[100, 100], [3, 2]] if cluster == "all" else [[0, 200], [0, 5]]
    )
