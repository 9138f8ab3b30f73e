# SPDX-License-Identifier: Apache-2.0
"""views=overwrite where a source and its view's table are not replicated alike."""

import pytest

from days import COLUMNS, LAYOUT, begin, deleter, held, insert, old, rows, staged
from rest import until

pytestmark = pytest.mark.usefixtures("only_26")


@pytest.fixture
def shards(start_shards):
    return start_shards(connect=deleter)


def engine_of(shards, name, kind):
    path = f"'/mixed/{shards.home.name}/{shards.database}/{name}', '{{replica}}'"
    return {"shared": f"ReplicatedMergeTree({path}) {LAYOUT}", "own": f"MergeTree {LAYOUT}", "Null": "Null"}[kind]


def chain(shards, *kinds):
    """Tables on both servers, of which each fills the next."""
    names = [f"t{place}" for place in range(len(kinds))]
    for name, kind in zip(names, kinds, strict=True):
        shards.query_all(f"CREATE TABLE {{db}}.{name} ({COLUMNS}) ENGINE = {engine_of(shards, name, kind)}")
    for source, target in zip(names, names[1:], strict=False):
        shards.query_all(
            f"CREATE MATERIALIZED VIEW {{db}}.to_{target} TO {{db}}.{target} AS SELECT * FROM {{db}}.{source}"
        )
    return [shards.table(name) for name in names]


def fill(shards, table):
    """Day 1 comes through the first server, and day 2 through the second."""
    for day, engine in enumerate(shards.engines, 1):
        engine.query(f"{insert(table)}\n{rows(0, day).decode()}")


def overwrite(shards, table, value, body):
    xid = staged(shards.client, table, value, body, views="overwrite")
    return xid, shards.client.commit(xid)


def assert_refused(shards, table, value, words):
    xid, reply = overwrite(shards, table, value, rows(2, 2))
    message = reply.fails("OUTSIDE_OVERWRITE").error["message"]
    assert "n2" in message and words in message, message
    shards.client.rollback(xid).ok()


# The tables, the one that is in the way, and what would happen to its rows.
MIXED = {
    "only the source is replicated": (("shared", "own"), 1, "leave them"),
    "only the view's table is": (("own", "shared"), 0, "they would stay"),
    "the middle is not": (("shared", "own", "shared"), 1, "leave them"),
    "the end is not": (("Null", "shared", "own"), 2, "leave them"),
}


@pytest.mark.slow
@pytest.mark.parametrize("case", MIXED)
@pytest.mark.sample(1)
def test_rows_that_came_through_another_server(shards, case):
    kinds, place, words = MIXED[case]
    tables = chain(shards, *kinds)
    fill(shards, tables[0])
    overwrite(shards, tables[0], "1", rows(1, 1))[1].ok()
    for value in ["2", "1,2", "all"] + ["written"] * (kinds[0] != "Null"):
        assert_refused(shards, tables[0], value, words)
    assert_refused(shards, tables[0], "2", f"{shards.database}.t{place} has rows in the partition 2")
    for table, kind in zip(tables, kinds, strict=True):
        for engine, own in zip(shards.engines, ({(1, 1): 3}, old(2)), strict=True):
            wanted = {"shared": {(1, 1): 3, **old(2)}, "own": own, "Null": {}}[kind]
            until(lambda engine=engine, table=table, wanted=wanted: held(engine, table) == wanted)
    shards.engines[1].query(f"ALTER TABLE {tables[place]} DROP PARTITION 2")
    overwrite(shards, tables[0], "2", rows(2, 2))[1].ok()
    assert held(shards.engines[0], tables[-1]) == {(1, 1): 3, (2, 2): 3}


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("kinds", [("shared", "shared"), ("Null", "shared"), ("own", "own")], ids="-".join)
def test_tables_that_are_replicated_alike(shards, kinds):
    source, target = chain(shards, *kinds)
    fill(shards, source)
    overwrite(shards, source, "all", rows(1, 2))[1].ok()
    assert held(shards.engines[0], target) == {(2, 1): 3}
    until(lambda: held(shards.engines[1], target) == ({(2, 1): 3} if "shared" in kinds else old(2)))


@pytest.mark.slow
def test_a_view_with_a_table_of_its_own(shards):
    (source,) = chain(shards, "shared")
    shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.v ENGINE = MergeTree {LAYOUT} AS SELECT * FROM {source}")
    fill(shards, source)
    overwrite(shards, source, "1", rows(1, 1))[1].ok()
    assert_refused(shards, source, "2", "leave them")


def test_another_source_on_another_server(shards):
    source, target = chain(shards, "shared", "shared")
    there = shards.engines[1]
    other = there.make("other", COLUMNS, "ENGINE = Null")
    there.query(f"CREATE MATERIALIZED VIEW {there.table('v')} TO {target} AS SELECT * FROM {other}")
    assert_refused(shards, source, "2", f"also gets rows from {shards.database}.other")


@pytest.mark.slow
def test_all_shards_empty_the_table_that_they_share(shards):
    source, target = chain(shards, "own", "shared")
    shards.query_all("CREATE TABLE {db}.spread AS {db}.t0 ENGINE = Distributed(all, {db}, t0, k)")
    fill(shards, source)
    overwrite(shards, shards.table("spread"), "2", b"")[1].ok()
    assert [held(engine, source) for engine in shards.engines] == [old(1), {}]
    until(lambda: [held(engine, target) for engine in shards.engines] == [old(1)] * 2)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["own", "shared"])
def test_a_replica_without_a_node(shards, kind):
    source, target = chain(shards, "shared", kind)
    shards.nodes[1].stop()
    overwrite(shards, source, "1", rows(1, 1))[1].ok()
    assert held(shards.engines[0], target) == {(1, 1): 3}
    assert ("views=overwrite cannot see a server" in shards.nodes[0].log_tail(100)) == (kind == "own")


@pytest.mark.slow
def test_a_view_that_only_another_server_has(shards):
    source, _ = chain(shards, "shared", "shared")
    there = shards.engines[1]
    extra = there.make("extra", COLUMNS, f"ENGINE = MergeTree {LAYOUT}")
    there.query(f"CREATE MATERIALIZED VIEW {there.table('v')} TO {extra} AS SELECT * FROM {source}")
    overwrite(shards, source, "3", rows(1, 3))[1].ok()
    fill(shards, source)
    assert_refused(shards, source, "2", f"{shards.database}.extra has rows")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["own", "replicated"])
def test_a_cluster_that_leaves_out_a_source(shards, kind):
    engine = "MergeTree" if kind == "own" else f"ReplicatedMergeTree('/{shards.home.name}/{{shard}}', '{{replica}}')"
    shards.query_all(f"CREATE TABLE {{db}}.s ({COLUMNS}) ENGINE = {engine} {LAYOUT}")
    (target,) = chain(shards, "shared")
    shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.v TO {target} AS SELECT * FROM {{db}}.s")
    for name in "first", "all":
        shards.query_all(f"CREATE TABLE {{db}}.by_{name} AS {{db}}.s ENGINE = Distributed('{name}', {{db}}, s, k)")
    fill(shards, shards.table("s"))
    assert_refused(shards, shards.table("by_first"), "2", "they would stay")
    overwrite(shards, shards.table("by_all"), "2", b"")[1].ok()
    until(lambda: [held(engine, target) for engine in shards.engines] == [old(1)] * 2)


@pytest.mark.slow
def test_a_source_that_has_views_only_on_another_server(shards):
    (source,) = chain(shards, "shared")
    there = shards.engines[1]
    there.query(f"CREATE MATERIALIZED VIEW {there.table('v')} ENGINE = MergeTree {LAYOUT} AS SELECT * FROM {source}")
    overwrite(shards, source, "3", rows(1, 3))[1].ok()
    fill(shards, source)
    reply = shards.client.write(begin(shards.client), insert(source), rows(1, 2), overwrite="2", views="overwrite")
    assert "leave them" in reply.fails("OUTSIDE_OVERWRITE").error["message"]
    shards.client.commit(staged(shards.client, source, "2", rows(1, 2), views="skip")).ok()
    assert (held(shards.engines[0], source)[2, 1], held(there, there.table("v"))) == (3, old(2))
