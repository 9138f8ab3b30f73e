# SPDX-License-Identifier: Apache-2.0
"""A server or a node that is slow, or partly out of order, is not taken for broken."""

import threading
import time

import pytest

import stored
from proxies import Relay
from replicas import INSERT, ROW, TwoReplicas, waits
from rest import Client, split_url, until

COLUMNS = "k UInt64"
BOTH = b"0\n1\n2\n"
one_engine = pytest.mark.parametrize("engine_name", ["18.16", "25.8"])


class Gate(Relay):
    """Holds back the requests that have `word`, while it is shut."""

    def __init__(self, url):
        self.word, self.held = b"", []
        self.opened = threading.Event()
        self.opened.set()
        super().__init__(split_url(url))

    def shut(self, word):
        self.word, self.held = word, []
        self.opened.clear()

    def passed(self, way, data, source, to):
        if way == "up" and self.word in data and not self.opened.is_set():
            self.held.append(data)
            self.opened.wait()
        return super().passed(way, data, source, to)


@pytest.fixture
def gate_at():
    """gate_at(node): puts a gate between the node and its ClickHouse."""
    gates = []

    def put(node):
        gates.append(Gate(node.clickhouse.url))
        node.stop()
        node.options["clickhouse"] = gates[-1].url
        node.start()
        return gates[-1]

    yield put
    for gate in gates:
        gate.opened.set()


@pytest.mark.slow
@one_engine
@pytest.mark.parametrize("quorum", [None, pytest.param(2, marks=pytest.mark.slow)])
def test_a_slow_check_is_joined(shards, gate_at, quorum):
    table, owner = shards.make("t", COLUMNS, engine="ReplicatedMergeTree"), shards.client
    for place, engine in enumerate(shards.engines if quorum else ()):
        path = f"/shards/{shards.home.name}/{shards.database}/t_local/{place + 1}"
        engine.make("twin", COLUMNS, f"ENGINE = ReplicatedMergeTree('{path}', 'twin') ORDER BY k")
    gate = gate_at(shards.nodes[1])
    owner.begin("x").ok(201)
    until(lambda: owner.write("x", f"INSERT INTO {table} FORMAT TSV", BOTH).code != "MEMBER_UNAVAILABLE")
    owner.prepare("x").ok()
    gate.shut(b"system.replicas")

    def commit(wait_ms):
        return owner.request("POST", owner.path("x", "commit", wait_ms=wait_ms, quorum=quorum))

    commit(0).ok(202)
    until(lambda: owner.metrics(r'branch_requests_total\{[^}]*"check"[^}]*"ok"') == [1])
    waiting = commit(0).ok(202)
    assert (waiting["state"], waiting["blocked"]) == ("Prepared", False) and "shard 2" in waiting["reason"]
    assert quorum or len(gate.held) == 1
    gate.opened.set()
    commit(30000).ok()
    assert shards.counts("t_local") == [2, 1]
    assert "commit blocked" not in shards.nodes[0].log_tail(100)


@pytest.mark.slow
def test_the_tables_of_a_commit_are_checked_together(only_26, engine, start_node, gate_at, xid):
    path = f"/together/{engine.server.folder.name}/{engine.database}"
    tables = [
        engine.make(f"t{i}", COLUMNS, f"ENGINE = ReplicatedMergeTree('{path}/{i}', 'a') ORDER BY k") for i in range(4)
    ]
    node = start_node(engine, "sqlite")
    gate, client = gate_at(node), Client(node.url)
    client.prepared(xid, tables, BOTH)
    gate.shut(b"replica_path")
    client.commit(xid, wait_ms=0).ok(202)
    until(lambda: all(b"'t%d'" % i in b"".join(gate.held) for i in range(4)), lambda: gate.held)
    assert len(gate.held) == 1
    gate.opened.set()
    client.commit(xid).ok()
    assert [engine.count(table) for table in tables] == [3] * 4


@one_engine
@pytest.mark.slow
def test_waiting_commits_share_their_looks(engine, start_node):
    class Counter(Relay):
        listings = 0

        def passed(self, way, data, source, to):
            self.listings += way == "up" and b"AS replica, name" in data
            return super().passed(way, data, source, to)

    counter, pair = Counter(split_url(engine.server.url)), TwoReplicas(engine)
    client = Client(start_node(engine, "sqlite", clickhouse=counter.url).url)
    xids = [f"x{i}" for i in range(6)]
    for number, xid in enumerate(xids):
        client.prepared(xid, INSERT.format(pair.here), ROW.replace(b"-01-", b"-0%d-" % (number + 1)), quorum=2)
        waits(client, xid)
    time.sleep(1)  # until then, a commit looks by itself
    before, began = counter.listings, time.monotonic()
    client.wait_for_more(r'step_seconds_count\{op="commit",step="quorum"', 3 * len(xids))
    assert counter.listings - before <= 2 + time.monotonic() - began
    pair.fetch()
    for xid in xids:
        client.commit(xid).ok()
    assert engine.count(pair.there) == len(xids)


@pytest.mark.slow
@one_engine
def test_a_deleted_lock_is_taken_again(shards):
    table, owner = shards.make("t", COLUMNS), shards.client
    owner.prepared("before", table, BOTH)
    with stored.opened(shards.store) as store:
        store.zk.delete(f"{store.base}/nodes/n2")
    until(lambda: shards.nodes[1].log_tail(100).count('msg="recovered"') == 2, shards.nodes[1].log_tail)
    assert "deleted this node's lock" in shards.nodes[1].log_tail(100)
    owner.begin("after").ok(201)
    until(lambda: owner.write("after", f"INSERT INTO {table} FORMAT TSV", BOTH).code != "MEMBER_UNAVAILABLE")
    for xid in ("before", "after"):
        owner.commit(xid).ok()
    assert shards.counts("t_local") == [4, 2]
