# SPDX-License-Identifier: Apache-2.0
"""A recover commits in the order in which the sink began its transactions, so the newest value of a key wins."""

import pytest

from meddling_proxy import Proxy
from rest import until

pytestmark = [pytest.mark.usefixtures("only_26"), pytest.mark.versions(since="25.8")]

COLUMNS, REPLACING = "k UInt8, v Int32", "ReplicatedReplacingMergeTree"


def prepare(client, xid, table, rows):
    client.prepared(xid, f"INSERT INTO {table} FORMAT Values", rows.encode(), sink="s", epoch=1)


def outcomes(answer):
    return {line["xid"]: (line["state"], line.get("error", {}).get("code")) for line in answer["transactions"]}


def recover_fully(client, xids):
    until(lambda: client.recover("s", 2, xids).ok((200, 202))["complete"])


@pytest.mark.slow
@pytest.mark.parametrize("is_altered", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_while_the_node_of_a_shard_is_away(shards, is_altered):
    """Only the first transaction needs that node."""
    table = shards.make("t", COLUMNS, engine=REPLACING)
    prepare(shards.client, "s.1", table, "(0, 1), (1, 1)")
    if is_altered:
        shards.query_all("ALTER TABLE {db}.t_local MODIFY COLUMN v Int64")
        shards.query_all("ALTER TABLE {db}.t MODIFY COLUMN v Int64")
    prepare(shards.client, "s.2", table, "(0, 2)")
    shards.nodes[1].kill()
    answer = shards.client.recover("s", 2, ["s.1", "s.2"], wait_ms=1000).ok((200, 202))
    assert (answer["complete"], outcomes(answer)["s.2"][0], answer["checkpoint"]) == (False, "Prepared", None)
    shards.nodes[1].bury()
    shards.nodes[1].start()
    recover_fully(shards.client, ["s.1", "s.2"])
    assert shards.query_all("SELECT v FROM {db}.t_local FINAL") == ["2", "1"]


def test_behind_a_blocked_commit(engine, client):
    """The list has another order, and an id that can never be committed. Rollbacks wait for nothing."""
    table = engine.make("t", COLUMNS, "ENGINE = ReplacingMergeTree ORDER BY k")
    client.written("s.0", f"INSERT INTO {table} FORMAT Values", b"(0, 0)", sink="s", epoch=1)
    prepare(client, "s.1", table, "(0, 1)")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
    for number in 2, 3, 4:
        prepare(client, f"s.{number}", table, f"(0, {number})")
    answer = client.recover("s", 2, ["s.3", "s.0", "s.2", "s.1"]).ok(200)
    assert outcomes(answer) == {
        "s.0": ("Initialized", "FENCED"),
        "s.1": ("Prepared", "BLOCKED"),
        "s.2": ("Prepared", "BUSY"),
        "s.3": ("Prepared", "BUSY"),
        "s.4": ("Aborted", None),
    }
    assert "s.1" in answer["transactions"][0]["error"]["message"]
    client.request("POST", client.path("s.1", "resolve"), b'{"action": "convert"}').ok()
    assert client.recover("s", 2, ["s.3", "s.2", "s.1"]).ok(200)["complete"]
    assert engine.value(f"SELECT v FROM {table} FINAL") == "3"


@pytest.mark.slow
def test_at_two_replicas(start_shards):
    """Each answer has the status 200, so that a client reads it and turns to the owner."""
    shards = start_shards(1, 2)
    shards.make("t", COLUMNS, engine=REPLACING)
    xids, (one, two) = ["s.1", "s.2", "s.3"], shards.clients
    for number, client in enumerate((two, one, two), 1):
        prepare(client, f"s.{number}", shards.table("t_local"), f"(0, {number})")
    assert outcomes(one.recover("s", 2, xids).ok(200)) == {
        "s.1": ("Prepared", "NOT_OWNER"),
        "s.2": ("Prepared", "BUSY"),
        "s.3": ("Prepared", "BUSY"),
    }
    assert [client.recover("s", 2, xids).ok(200)["complete"] for client in (two, one, two)] == [False, False, True]
    shards.query_all("SYSTEM SYNC REPLICA {db}.t_local")
    assert shards.query_all("SELECT v FROM {db}.t_local FINAL") == ["3", "3"]


@pytest.mark.slow
def test_a_commit_that_waits_for_a_shard_holds_the_later_ones(shards):
    """The shard's node dies after the decision."""
    table, node = shards.make("t", COLUMNS, engine=REPLACING), shards.nodes[1]
    proxy = Proxy(shards.servers[1].http_port, b"ATTACH PART", node.kill)
    node.stop()
    node.options["clickhouse"] = proxy.url
    node.start()
    for number, rows in enumerate(("(0, 1), (1, 1)", "(2, 2)", "(0, 3)"), 1):
        prepare(shards.client, f"s.{number}", table, rows)
    shards.client.commit("s.1", wait_ms=0).ok(202)
    until(lambda: node.process.poll() is not None)
    assert "transaction s.1" in shards.client.commit("s.2", wait_ms=1000).ok(202)["reason"]
    lines = shards.client.recover("s", 2, ["s.2", "s.3"], wait_ms=300).ok(202)["transactions"]
    assert [(line["state"], line["pending"]) for line in lines] == [*[("Prepared", True)] * 2, ("Committing", True)]
    node.bury()
    node.start()
    recover_fully(shards.client, ["s.2", "s.3"])
    values = "SELECT groupArray(v) FROM (SELECT v FROM {db}.t_local FINAL ORDER BY k)"
    assert shards.query_all(values) == ["[3,2]", "[1]"]
    node.stop()
    proxy.close()
