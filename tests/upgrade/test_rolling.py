# SPDX-License-Identifier: Apache-2.0
"""Nodes of a released revision and of today on one ZooKeeper store."""

import pytest

import days
import old_data
import released
import sharded_days
import stored
from clickhouse_http import ask
from node import Node
from old_data import begun, keys
from rest import until
from tables import Engine

pytestmark = pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "zookeeper")])


@pytest.fixture
def other(lab, engine):
    """A second ClickHouse, for the second node. Both have the tables."""
    other = Engine(lab.clickhouse("18.16"), engine.database)
    other.clean_staged()
    other.create()
    for each in (engine, other):
        old_data.make_tables(each)
    yield other
    other.clean_staged()
    other.drop()


@pytest.fixture
def tree(store):
    with stored.opened(store) as tree:
        yield tree


def committed(client, engine, xid, key, **fields):
    begun(client, engine, xid, [("t", [key])], **fields)
    client.commit(xid).ok()


def versions(client):
    return {node["node"]: node["version"] for node in client.request("GET", "/v1/nodes").ok()["nodes"]}


def test_one_node_after_the_other(engine, other, node_of, tree):
    n1, n2 = node_of(engine), node_of(other, "n2")
    one, two = n1.run("7a0c8d8"), n2.run("7a0c8d8")
    for client, server, xid in ((one, engine, "job:1"), (two, other, "job:2")):
        begun(client, server, xid, [("t", [1])], sink="job", epoch=1)
        client.prepare(xid, meta=xid).ok()

    one = n1.run()
    assert versions(one)["n1"] is not None
    assert versions(one)["n2"] is None
    committed(one, engine, "by-new", 2)
    committed(two, other, "by-old", 2)
    begun(one, engine, "job:3", [("t", [3])], sink="job", epoch=1)
    assert {stored.record(tree, xid)["format"] for xid in ("by-new", "job:3")} == {1}
    assert len(two.get("by-new").ok()["writes"][0]["parts"]) == 1
    assert one.get("by-old").ok()["rows"] == 1
    assert len(old_data.listed(two)) == 5
    for client in (one, two):
        assert [record["xid"] for record in client.sink("job").ok()["open"]] == ["job:1", "job:3", "job:2"]
    assert [client.recover("job", 2, ["job:1", "job:2"]).ok()["complete"] for client in (two, one)] == [False, True]
    begun(two, other, "job:4", [("t", [4])], sink="job", epoch=2)

    # The old node has only crashed: it must find nothing that it cannot read.
    n2.kill()
    until(lambda: not one.request("GET", "/v1/nodes").ok()["nodes"][1]["live"])
    committed(one, engine, "meanwhile", 5)
    assert n2.run("7a0c8d8").get("meanwhile").ok()["state"] == "Committed"
    assert tree.get("format") == "1"

    two = n2.run()
    for client in (one, two):
        old_data.wait_upgraded(client)
    assert tree.get("format") == "2"
    assert [record["xid"] for record in one.sink("job").ok()["open"]] == ["job:4"]
    two.commit("job:4").ok()
    assert {stored.record(tree, xid)["format"] for xid in old_data.listed(one)} == {4}
    assert (keys(engine, "t"), keys(other, "t")) == ([1, 2, 5], [1, 2, 4])


def test_beside_a_node_that_reads_no_lists_in_summaries(engine, other, node_of, tree):
    n1, n2 = node_of(engine), node_of(other, "n2")
    two, one = n2.run("7470137"), n1.run()
    committed(one, engine, "beside", 1)
    begun(one, engine, "open", [("t", [2])])
    n1.stop()
    one = n1.run()
    n2.kill()
    until(lambda: not one.request("GET", "/v1/nodes").ok()["nodes"][1]["live"])
    committed(one, engine, "meanwhile", 3)
    two = n2.run("7470137")
    assert two.get("open").ok()["state"] == "Initialized"
    for xid in ("beside", "meanwhile"):
        assert len(two.get(xid).ok()["writes"][0]["parts"]) == 1

    two = n2.run()
    until(lambda: len(set(versions(one).values())) == 1)
    one.commit("open").ok()
    assert [stored.record(tree, xid)["format"] for xid in ("beside", "meanwhile", "open")] == [3, 3, 4]
    assert len(two.get("open").ok()["writes"][0]["parts"]) == 1
    assert keys(engine, "t") == [1, 2, 3]


def restart_as(node, revision):
    node.stop()
    node.__class__ = released.kind(revision) if revision else type(node)
    node.start()
    return old_data.PlainClient(node.url)


@pytest.mark.parametrize("place", [0, 1], ids=["old-owner", "old-member"])
def test_an_overwrite_beside_a_node_that_knows_no_limits_or_keys(engine_name, store_name, start_shards, place):
    shards = start_shards()
    table, _ = (shards.make(name, days.COLUMNS, days.LAYOUT) for name in ("t", "behind"))
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.behind_local AS SELECT * FROM {db}.t_local")
    options = {"overwrite": "written", "views": "overwrite", "max_partition_size_to_drop": 10**6}

    def prepare(client, xid, run):
        client.begin(xid).ok(201)
        until(lambda: client.write(xid, days.insert(table), days.rows(run, 1), **options).code != "MEMBER_UNAVAILABLE")
        client.prepare(xid).ok()

    def commit(client, xid, run):
        client.commit(xid).ok()
        for name in ("t_local", "behind_local"):
            assert [days.held(each, each.table(name)) for each in shards.engines] == [{(1, run): 2}, {(1, run): 1}]

    prepare(shards.client, "before", 1)
    with stored.opened(shards.store) as tree:
        texts = "".join(tree.dump().values()).replace("\\", "")
    assert all(field in texts for field in ('"format":3,"indexes"', '"drop_limit":1000000', '"format":2,"views"'))
    assert restart_as(shards.nodes[place], "78173cc").get("before").ok()["state"] == "Prepared"
    client = old_data.PlainClient(shards.nodes[0].url)
    commit(client, "before", 1)
    prepare(client, "beside", 2)
    commit(client, "beside", 2)


@pytest.mark.parametrize("place", [0, 1], ids=["here", "shards"])
def test_drops_beside_a_node_that_cannot_add_them_up(engine_name, store_name, start_shards, place):
    shards = start_shards(connect=days.deleter)
    restart_as(shards.nodes[1], "6897112c")
    shards.nodes[0].stop()
    client, table = days.deleter(shards.nodes[0].start().url), sharded_days.make(shards, "t")
    local = shards.table("t_local")
    drop = f"ALTER TABLE {local}{' ON CLUSTER `all`' * place} DROP PARTITION"
    xid = days.begin(client)
    client.write(xid, f"{drop} 1").ok()
    second = client.write(xid, f"{drop} 2")
    if place:
        assert "one ALTER" in second.fails("INVALID_REQUEST").error["message"]
    else:
        other_day = client.write(xid, days.insert(local), days.rows(1, 3))
        assert "upgraded" in other_day.fails("OUTSIDE_OVERWRITE").error["message"]
    client.write(xid, days.insert(table if place else local), days.rows(1, 1, n=1)).ok()
    client.prepare(xid).ok()
    assert old_data.PlainClient(shards.nodes[1].url).get(xid).ok()["state"] == "Prepared"
    client.commit(xid).ok()
    here, there = (days.old(2, 3), days.old(2, 3)) if place else (days.old(3), days.old(1, 2, 3))
    assert sharded_days.held_by(shards, "t") == [{(1, 1): 1, **here}, there]


def test_a_shard_whose_node_checks_no_overwrite_is_compared(engine_name, store_name, start_shards):
    shards = start_shards()
    restart_as(shards.nodes[1], "78173cc")
    client, far, columns = shards.client, shards.engines[1], "at DateTime, k UInt8, n Int8"

    def make(name, key="toDate(at)", zone=None, kind="MergeTree", **options):
        table = shards.make(name, columns, "PARTITION BY toDate(at) ORDER BY k", engine=kind, **options)
        local = shards.table(f"{name}_local")
        far.query(f"DROP TABLE {local} SYNC")
        create = f"CREATE TABLE {local} ({columns}) ENGINE = {kind} PARTITION BY {key} ORDER BY k"
        far.query(create, settings={"session_timezone": zone} if zone else {})
        shards.query_all(f"INSERT INTO {local} VALUES ('2026-12-01 12:00:00', 0, 1), ('2026-12-02 12:00:00', 1, 1)")
        return table

    def overwrite(table, value="20261201", **options):
        """Returns the refusal, or else an empty text."""
        xid = days.begin(client)
        answer = client.write(xid, days.insert(table), overwrite=value, **options)
        client.commit(xid).ok()
        return answer.error["message"] if answer.code else ""

    alike, sums = make("alike"), make("sums", kind="SummingMergeTree")
    until(lambda: "over max_partition_size_to_drop" in overwrite(alike, max_partition_size_to_drop=1))
    assert "differ" in overwrite(monthly := make("monthly", "toStartOfMonth(at)"))
    assert "differ" in overwrite(make("tokyo", zone="Asia/Tokyo"))
    assert "no shard has a newer node" in overwrite(make("alone", cluster="last"))
    assert "cancel" in overwrite(sums, "written")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.sums_local AS SELECT * FROM {db}.alike_local")
    far.query(f"CREATE MATERIALIZED VIEW {shards.table('other')} TO {sums} AS SELECT * FROM {monthly}")
    assert "differ" in overwrite(alike, views="overwrite")
    names = ("alike", "sums", "monthly", "tokyo", "alone")
    assert [shards.counts(f"{name}_local") for name in names] == [[2, 2]] * 5
    far.query(f"DROP TABLE {shards.table('other')}")
    assert overwrite(alike, views="overwrite") == overwrite(monthly, "all") == ""
    assert [shards.counts(f"{name}_local") for name in names[:3]] == [[1, 1], [1, 1], [0, 0]]


@pytest.mark.parametrize("first, status", [("cust", 422), ("feed", 422), ("other", 200)])
def test_the_views_on_a_shard_whose_node_tells_no_reads(engine_name, store_name, start_shards, first, status):
    shards = start_shards()
    restart_as(shards.nodes[1], "78173cc")
    tables = {name: shards.make(name, "k UInt32") for name in ("ev", "cust", "feed", "other", "seen")}
    for view in (
        "v TO {db}.seen_local AS SELECT k FROM {db}.ev_local WHERE k IN (SELECT k FROM {db}.cust_local)",
        "f TO {db}.cust_local AS SELECT k FROM {db}.feed_local",
    ):
        shards.query_all("CREATE MATERIALIZED VIEW {db}." + view)

    def write(xid, name):
        return shards.client.write(xid, f"INSERT INTO {tables[name]} FORMAT TSV", b"1\n")

    shards.client.begin("x").ok(201)
    until(lambda: write("x", first).code != "MEMBER_UNAVAILABLE")
    answer = write("x", "ev")
    assert answer.status == status and (status == 200 or "commit that first" in answer.error["message"])
    shards.client.commit("x").ok()
    shards.client.begin("y").ok(201)
    write("y", "ev").ok()
    shards.client.commit("y").ok()
    assert shards.counts("seen_local") == [0, int(first != "other")]


def test_a_shard_whose_older_node_has_no_proxy_takes_writes(engine_name, store_name, start_shards):
    shards = start_shards(proxy="none")
    restart_as(shards.nodes[1], "78173cc")
    statement = f"INSERT INTO {shards.make('ev', 'k UInt32')} FORMAT TSV"
    shards.client.begin("x").ok(201)
    until(lambda: shards.client.write("x", statement, b"1\n").code != "MEMBER_UNAVAILABLE")
    shards.client.commit("x").ok()
    assert shards.counts("ev_local") == [0, 1]


def test_a_retry_beside_a_node_that_judges_no_rows(engine_name, store_name, start_shards):
    shards = start_shards(implicit_transactions="true")
    restart_as(shards.nodes[1], "78173cc")
    insert = f"INSERT INTO {shards.make('ev', 'k UInt32')} VALUES (1), (2)"
    for name, nodes in ("by-new", shards.nodes), ("by-old", shards.nodes[::-1]):
        until(lambda url=nodes[0].url, name=name: ask(url, body=insert, query_id=name).status == 200)
        for node in nodes:
            assert ask(node.url, body=insert, query_id=name).ok().headers["X-Chxa-Replay"] == "true"
    assert shards.counts("ev_local") == [2, 2]


@pytest.mark.parametrize("revisions", [("7470137", None), (None, "7470137")], ids=["old-owner", "old-member"])
def test_shards_of_two_releases(engine_name, store_name, start_shards, revisions):
    shards = start_shards()
    for node, revision in zip(shards.nodes, revisions, strict=True):
        restart_as(node, revision)
    client = old_data.PlainClient(shards.nodes[0].url)
    insert = f"INSERT INTO {shards.make('t', 'k UInt32')} FORMAT TSV"
    client.begin("x").ok(201)
    until(lambda: client.write("x", insert, b"0\n1\n2\n").code != "MEMBER_UNAVAILABLE")
    client.request("POST", client.path("x", "commit"), headers={"X-Chxa-Writes": "1"}).ok()
    assert shards.counts("t_local") == [2, 1]


def test_an_old_node_joins_an_upgraded_store(engine, other, node_of, tree):
    """Its records are in no index, so the store must not count as upgraded."""
    one = node_of(engine, upgrade_wait_ms=0, retention_ms=3000).run()
    assert tree.get("format") == "2"
    n2 = node_of(other, "n2")
    two = n2.run("7a0c8d8")
    until(lambda: tree.get("format") == "1")
    committed(two, other, "done", 1)
    begun(two, other, "job:1", [("t", [2])], sink="job", epoch=1)
    assert [record["xid"] for record in one.sink("job").ok()["open"]] == ["job:1"]
    n2.stop()
    until(lambda: tree.get("format") == "2")
    assert [record["xid"] for record in one.sink("job").ok()["open"]] == ["job:1"]
    until(lambda: one.get("done").code == "TXN_NOT_FOUND", seconds=30)


@pytest.mark.parametrize("revision", released.REVISIONS)
def test_an_old_node_is_abandoned_and_comes_back(revision, engine, other, node_of, tree):
    n2 = node_of(other, "n2")
    two = n2.run(revision)
    begun(two, other, "x", [("t", [1, 2, 3])])
    two.prepare("x").ok()
    one = node_of(engine).run()
    assert one.get("x").ok()["rows"] == 3
    n2.stop()
    assert one.request("POST", one.path("x", "abandon"), b'{"reason": "lost"}').ok()["state"] == "Aborted"
    old_data.wait_upgraded(one)  # a node that was declared lost is not waited for
    assert one.get("x").ok()["rows"] == 3
    two = n2.run()
    two.commit(two.request("POST", "/v1/lost?name=t-x").ok()["xid"]).ok()
    assert keys(other, "t") == [1, 2, 3]
    assert tree.get("format") == "2"


def test_no_transaction_spans_nodes_beside_an_old_one(engine_name, store_name, start_shards, other, home):
    """It could not read a root or a branch, and might end one by itself."""
    shards = start_shards(upgrade_wait_ms=0)
    insert = f"INSERT INTO {shards.make('t', 'k UInt32')} FORMAT TSV"
    old = Node(home / "old", "old", shards.store, other.server, {"session_timeout_ms": 2000})
    with stored.opened(shards.store) as tree:
        try:
            old.run("7a0c8d8")
            until(lambda: tree.get("format") == "1")
            shards.client.begin("x").ok(201)
            refused = shards.client.write("x", insert, b"0\n1\n").fails("NOT_READY")
            assert "upgrade the nodes of older releases" in refused.error["message"]
            assert list(old_data.listed(shards.client)) == ["x"]
            old.stop()
        finally:
            old.kill()
        until(lambda: tree.get("format") == "2")
    until(lambda: shards.client.write("x", insert, b"0\n1\n").code != "NOT_READY")
    shards.client.commit("x").ok()
    assert shards.counts("t_local") == [1, 1]
