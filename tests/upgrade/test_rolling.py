# SPDX-License-Identifier: Apache-2.0
"""Nodes of a released revision and of today on one ZooKeeper store. Only the previous release may run beside us."""

import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import days
import old_data
import released
import servers
import sharded_days
import stored
from old_data import begun, keys
from rest import Client, until
from tables import Engine
from tool import Tool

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


def restart_as(node, revision):
    """revision: None for today's build."""
    node.stop()
    node.__class__ = released.kind(revision) if revision else servers.Chxad
    node.start()


def readiness(node):
    with contextlib.suppress(OSError):
        return Client(f"http://{node.address}").request("GET", "/readyz").body.decode()
    return ""


def test_one_node_after_the_other_while_jobs_run(engine_name, store_name, start_shards):
    """A job at each node writes to both shards. It repeats each request until it has an outcome."""
    shards = start_shards(kind=released.kind(released.PREVIOUS))
    insert = f"INSERT INTO {shards.make('t', 'k UInt32')} FORMAT TSV"
    urls, done, stop = [node.url for node in shards.nodes], ([], []), threading.Event()

    def load(client, xid, key):
        with contextlib.suppress(OSError):
            if client.begin(xid).status == 201 or client.get(xid).json.get("state") == "Initialized":
                if client.write(xid, insert, f"{key}\n{key + 1}\n".encode(), "w").status == 200:
                    client.prepare(xid)
            else:
                client.commit(xid)
            return client.get(xid).json.get("state") == "Committed"
        return False

    def job(place):
        for key in itertools.count(2 * place, 4):
            if stop.is_set():
                return
            until(lambda key=key: load(old_data.PlainClient(urls[place]), f"x{key}", key), seconds=120)
            done[place].extend((key, key + 1))

    def await_loads():
        before = [len(each) for each in done]
        until(lambda: all(len(each) >= n + 6 for each, n in zip(done, before, strict=True)), seconds=120)

    with ThreadPoolExecutor() as pool:
        jobs = [pool.submit(job, place) for place in (0, 1)]
        try:
            await_loads()
            for node in shards.nodes:
                restart_as(node, None)
                await_loads()
        finally:
            stop.set()
    for each in jobs:
        each.result()
    assert sorted(key for each in shards.engines for key in keys(each, "t_local")) == sorted(done[0] + done[1])
    assert Client(urls[0]).list(unfinished=1).ok()["transactions"] == []


@pytest.mark.parametrize("place", [0, 1], ids=["old-owner", "old-member"])
def test_shards_of_two_releases(engine_name, store_name, start_shards, place):
    shards = start_shards(connect=days.deleter)
    restart_as(shards.nodes[place], released.PREVIOUS)
    client, table = old_data.PlainClient(shards.nodes[0].url), sharded_days.make(shards, "t")
    drop = f"ALTER TABLE {shards.table('t_local')} ON CLUSTER `all` DROP PARTITION"
    client.begin("x").ok(201)
    until(lambda: client.write("x", f"{drop} 1").code != "MEMBER_UNAVAILABLE")
    client.write("x", f"{drop} 2").ok()
    client.write("x", days.insert(table), days.rows(1, 1, n=2)).ok()
    client.prepare("x").ok()
    assert old_data.PlainClient(shards.nodes[1].url).get("x").ok()["state"] == "Prepared"
    client.commit("x").ok()
    assert sharded_days.held_by(shards, "t") == [{(1, 1): 1, **days.old(3)}] * 2


@pytest.mark.parametrize("revision", released.REVISIONS[2:])  # since 0.2.0, which brought shards
def test_the_shares_of_a_release(engine_name, store_name, start_shards, revision):
    """All nodes stop. One transaction is prepared then, and one is open."""
    shards = start_shards(kind=released.kind(revision))
    insert = f"INSERT INTO {shards.make('t', 'k UInt32')} FORMAT TSV"
    client = old_data.PlainClient(shards.nodes[0].url)
    for xid in ("prepared", "open"):
        client.begin(xid).ok(201)
        until(lambda xid=xid: client.write(xid, insert, b"0\n1\n2\n").status == 200)
    client.prepare("prepared").ok()
    shards.nodes[1].stop()
    for node in shards.nodes:
        restart_as(node, None)
    client = Client(shards.nodes[0].url)
    until(lambda: client.write("open", insert, b"3\n").code != "MEMBER_UNAVAILABLE")
    assert [client.commit(xid).ok()["rows"] for xid in ("prepared", "open")] == [3, 4]
    assert shards.counts("t_local") == [4, 3]


@pytest.mark.parametrize("revision", ["7a0c8d8", released.REVISIONS[-2]])
def test_a_node_does_not_join_an_older_one(revision, engine, other, node_of, tree):
    old, new = node_of(other, "old"), node_of(engine)
    two = old.run(revision)
    new.address = f"127.0.0.1:{servers.free_port()}"
    new.choose()
    new.spawn()
    until(lambda: "node old runs chxad 0." in readiness(new), new.log_tail)
    assert "node old runs chxad 0." in new.log_tail()
    assert tree.zk.get_children(f"{tree.base}/nodes") == ["old"]
    committed(two, other, "by-old", 1)
    old.stop()
    new.wait_up()
    one = Client(new.url)
    committed(one, engine, "by-new", 2)
    assert one.get("by-old").ok()["state"] == "Committed"


def test_an_older_node_that_starts_later_gets_no_rows(engine_name, store_name, start_shards):
    shards = start_shards()
    new, old = shards.nodes
    insert = f"INSERT INTO {shards.make('t', 'k UInt32')} FORMAT TSV"
    restart_as(old, released.REVISIONS[-2])
    named = f"node {old.node} runs chxad 0."
    until(lambda: named in new.log_tail(), new.log_tail)
    assert named in Tool(new.url)("doctor", exit=7).out
    for client, xid in ((shards.client, "x"), (old_data.PlainClient(old.url), "by-old")):
        client.begin(xid).ok(201)
        assert named in client.write(xid, insert, b"0\n1\n").fails("MEMBER_UNAVAILABLE").error["message"]
    restart_as(old, None)
    until(lambda: shards.client.write("x", insert, b"0\n1\n").code != "MEMBER_UNAVAILABLE")
    shards.client.commit("x").ok()
    assert shards.counts("t_local") == [1, 1]


def test_the_records_of_0_1_0_are_indexed_if_it_starts_later(engine, other, node_of, tree):
    one = node_of(engine, retention_ms=3000).run()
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
    n2.stop()
    one = node_of(engine).run()
    assert one.get("x").ok()["rows"] == 3
    assert one.request("POST", one.path("x", "abandon"), b'{"reason": "lost"}').ok()["state"] == "Aborted"
    old_data.wait_upgraded(one)
    assert one.get("x").ok()["rows"] == 3
    two = n2.run()
    two.commit(two.request("POST", "/v1/lost?name=t-x").ok()["xid"]).ok()
    assert keys(other, "t") == [1, 2, 3]
    assert tree.get("format") == "2"
