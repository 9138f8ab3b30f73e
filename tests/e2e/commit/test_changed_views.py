# SPDX-License-Identifier: Apache-2.0
"""A materialized view is dropped between the prepare and the commit."""

import contextlib

import pytest

import days
from advised import Operator
from meddling_proxy import Proxy
from operator_calls import post
from rest import Client, until
from sql_session import Session
from two_replicas import ROWS, pair  # noqa: F401

pytestmark = pytest.mark.usefixtures("only_26")

RETIRE = "DROP VIEW {db}.mv; DROP TABLE {db}.d"
WIDEN = "ALTER TABLE {db}.e MODIFY COLUMN v Int64"
LATER = {"database_atomic_wait_for_drop_and_detach_synchronously": 0}


def run(engine, statements):
    for statement in statements.format(db=engine.database).split("; "):
        engine.query(statement, settings=LATER)


@pytest.fixture
def live(engine):
    """The table e, whose views mv and stays fill d and kept."""
    clause = f"ENGINE = ReplicatedMergeTree('/views/{engine.name}/{{database}}/{{table}}', 'r') ORDER BY k"
    table = engine.make("e", "k UInt8, v Int32", clause)
    for view, target in ("mv", "d"), ("stays", "kept"):
        engine.make(target, "k UInt8", clause)
        run(engine, f"CREATE MATERIALIZED VIEW {{db}}.{view} TO {{db}}.{target} AS SELECT k FROM {table}")
    return table


def assert_committed(engine, client, xid):
    record = client.commit(xid).ok()
    assert record["heuristic"] is None, record
    assert [engine.count(engine.table(name)) for name in ("e", "kept")] == [1, 1]
    return record


def parts_in_lost(engine):
    until(lambda: {path.split("/")[0] for path in engine.staged()} == {"lost"}, engine.staged)
    return len(list((engine.roots()[0] / "chxa" / "lost").glob("*/[0-9]*")))


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_retired_view_and_its_undrop(engine, node, client, xid, live):
    client.prepared(xid, live, b"1\t1\n")
    run(engine, RETIRE)
    Session(node).run(f"COMMIT PREPARED '{xid}'")
    record = assert_committed(engine, client, xid)
    assert record["causes"] == ["view_dropped"] and ".d was dropped" in record["reason"]
    assert parts_in_lost(engine) == 1
    assert b"a dropped view" in client.request("GET", "/v1/fsck").body
    run(engine, "UNDROP TABLE {db}.d")
    assert_committed(engine, client, Operator(node.url).restores(client, xid))
    assert engine.count(engine.table("d")) == 1


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "migration,kept",
    [(f"{RETIRE} SYNC", 1), (f"{RETIRE}; {WIDEN}", 3), ("RENAME TABLE {db}.d TO {db}.d_old; " + RETIRE + "_old", 1)],
    ids=["sync", "wider", "renamed first"],
)
def test_other_ways_to_retire_it(engine, client, xid, live, migration, kept):
    client.prepared(xid, live, b"1\t1\n")
    run(engine, migration)
    assert "view_dropped" in assert_committed(engine, client, xid)["causes"]
    assert parts_in_lost(engine) == kept


def test_a_view_with_an_inner_table(engine, client, xid, live):
    create = "CREATE MATERIALIZED VIEW {db}.own ENGINE = MergeTree ORDER BY k AS SELECT k FROM {db}.e"
    run(engine, create)
    client.prepared(xid, live, b"1\t1\n")
    run(engine, "DROP VIEW {db}.own")
    assert f"view {engine.database}.own," in assert_committed(engine, client, xid)["reason"]


@pytest.mark.slow
def test_an_operator_converts_the_rest(engine, client, xid, live):
    client.prepared(xid, live, b"1\t1\n")
    run(engine, RETIRE + "; ALTER TABLE {db}.e MODIFY COLUMN v Int8")
    client.commit(xid).fails("BLOCKED")
    post(client, xid, "resolve", {"action": "convert"}).ok()
    assert_committed(engine, client, xid)


@pytest.mark.slow
def test_it_is_retired_after_the_conversion(engine, start_node, xid, live):
    with contextlib.closing(Proxy(engine.server.http_port, b"`e` ATTACH PART", lambda: run(engine, RETIRE))) as proxy:
        client = Client(start_node(engine, "sqlite", clickhouse=proxy.url).url)
        client.prepared(xid, live, b"1\t1\n")
        run(engine, WIDEN)
        assert_committed(engine, client, xid)
        assert client.get(f"{xid}:converted")["causes"] == ["view_dropped"]


@pytest.mark.slow
def test_an_overwrite_of_the_views(engine, node, live):
    client = days.deleter(node.url)
    engine.query(f"INSERT INTO {live} VALUES (7, 7), (8, 8)")
    xid = days.staged(client, live, "all", b"1\t1\n", views="overwrite")
    client.prepare(xid).ok()
    run(engine, RETIRE)
    assert_committed(engine, client, xid)


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "away,back",
    [
        ("DROP VIEW {db}.mv; DETACH TABLE {db}.d PERMANENTLY SYNC", "ATTACH TABLE {db}.d"),
        ("DROP VIEW {db}.mv; RENAME TABLE {db}.d TO {db}.x", "RENAME TABLE {db}.x TO {db}.d"),
        ("DROP TABLE {db}.d", "UNDROP TABLE {db}.d"),
        ("DETACH VIEW {db}.mv SYNC; DROP TABLE {db}.d", "UNDROP TABLE {db}.d; ATTACH TABLE {db}.mv"),
    ],
    ids=["detached", "renamed", "the view stays", "the view is detached"],
)
def test_without_proof_the_commit_waits(engine, client, xid, live, away, back):
    client.prepared(xid, live, b"1\t1\n")
    run(engine, away)
    client.commit(xid).fails("BLOCKED")
    run(engine, back)
    until(lambda: client.commit(xid).status == 200)
    assert assert_committed(engine, client, xid)["causes"] == [] and engine.count(engine.table("d")) == 1


@pytest.mark.slow
def test_a_view_that_the_record_does_not_name(engine, client, xid, live):
    """The record names only the first views of a table."""
    names = [f"{'a' * 120}{number}" for number in range(2)]
    for name in names:
        run(engine, f"CREATE MATERIALIZED VIEW {{db}}.{name} TO {{db}}.d AS SELECT k FROM {live}")
    client.prepared(xid, live, b"1\t1\n")
    run(engine, "".join(f"DROP VIEW {{db}}.{name}; " for name in names) + "DROP TABLE {db}.d")
    client.commit(xid).fails("BLOCKED")
    run(engine, "UNDROP TABLE {db}.d")
    until(lambda: client.commit(xid).status == 200)
    assert engine.count(engine.table("d")) == 3


@pytest.mark.slow
def test_a_table_that_the_client_has_written_too(engine, client, xid, live):
    client.written(xid, live, b"1\t1\n")
    client.write(xid, f"INSERT INTO {engine.table('d')} VALUES (2)").ok()
    client.prepare(xid).ok()
    run(engine, RETIRE)
    client.commit(xid).fails("BLOCKED")
    assert engine.count(live) == 0


@pytest.mark.slow
def test_shards(shards):
    table = shards.make("e", "k UInt8")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.mv ENGINE = MergeTree ORDER BY k AS SELECT k FROM {db}.e_local")
    shards.client.prepared("x", table, b"0\n1\n")
    shards.query_all("DROP VIEW {db}.mv")
    assert shards.client.commit("x").ok()["heuristic"] is None
    assert shards.counts("e_local") == [1, 1]


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("then", ["repaired", "dropped everywhere"])
def test_a_view_is_dropped_on_one_replica(start_shards, then):
    shards = start_shards(n_shards=1, n_replicas=2)
    for name in "t", "sums":
        shards.make(name, "k UInt8", engine="ReplicatedMergeTree")
    here, there = shards.engines
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.sums_local AS SELECT k FROM {db}.t_local")
    created = [here.value(f"SHOW CREATE {shards.table(name)} FORMAT TSVRaw") for name in ("sums_local", "v")]
    shards.client.prepared("x", shards.table("t_local"), b"7\n")
    drop = "DROP VIEW {db}.v SYNC; DROP TABLE {db}.sums_local SYNC"
    run(here, drop)
    if then == "repaired":  # another view is back already, so the commit could convert
        run(here, "CREATE MATERIALIZED VIEW {db}.w ENGINE = MergeTree ORDER BY k AS SELECT k FROM {db}.t_local")
    shards.nodes[0].stop()
    client = Client(shards.nodes[0].start().url)
    assert "still lists its replica" in client.commit("x").fails("BLOCKED").error["message"]
    assert shards.counts("t_local") == [0, 0]
    if then == "repaired":
        for statement in created:
            here.query(statement)
    else:
        run(there, drop)
    until(lambda: client.commit("x").status == 200)
    assert ("view_dropped" in client.get("x")["causes"]) == (then != "repaired")
    for name in ("t_local", "sums_local") if then == "repaired" else ("t_local",):
        until(lambda name=name: shards.counts(name) == [1, 1])


@pytest.mark.slow
def test_copies_and_a_quorum(pair):  # noqa: F811
    pair.prepared("x")
    pair.shards.query_all("DROP VIEW {db}.v")
    pair.shards.query_all(f"DROP TABLE {pair.sums} SYNC")
    answer = pair[0].client.request("POST", Client.path("x", "commit", quorum=2, wait_ms=300000))
    assert answer.ok()["heuristic"] is None
    assert pair.shards.counts("t_local") == [ROWS] * 2
    until(lambda: not pair[0].client.list(unfinished=1, branches=1).ok()["transactions"], seconds=150, pause=0.5)
