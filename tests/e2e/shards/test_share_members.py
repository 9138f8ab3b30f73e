# SPDX-License-Identifier: Apache-2.0
"""Which replicas of a shard get its rows."""

import pytest

from days import insert
from rest import until
from sharded_rows import COLUMNS, rows


def members(client, xid):
    return [branch["node"] for branch in client.get(xid).ok()["branches"]]


def make_replicated(shards, cluster):
    """One shard that has every server as a replica."""
    path = f"/members/{shards.home.name}/{shards.database}"
    shards.query_all(
        f"CREATE TABLE {{db}}.t_local ({COLUMNS}) ENGINE = ReplicatedMergeTree('{path}', '{{replica}}') ORDER BY k"
    )
    shards.query_all(f"CREATE TABLE {{db}}.t ({COLUMNS}) ENGINE = Distributed('{cluster}', {shards.database}, t_local)")
    return shards.table("t")


@pytest.mark.slow
def test_plain_replicas_get_the_rows_unless_the_cluster_replicates_them(shards, xid):
    every, one = shards.make("every", COLUMNS, cluster="copies"), shards.make("one", COLUMNS, cluster="replicas")
    client = shards.clients[1]
    client.begin(xid).ok(201)
    if shards.is_old:
        assert (
            "internal_replication"
            in client.write(xid, insert(every), rows(range(3))).fails("TARGET_UNSUPPORTED").error["message"]
        )
        client.commit(xid).ok()
        assert shards.counts("every_local") == [0, 0]
        return
    assert client.write(xid, insert(every), rows(range(3))).ok()["rows"] == 3
    client.write(xid, insert(one), rows(range(3))).ok()
    shards.nodes[0].stop()
    client.write(xid, insert(every), rows(range(3))).fails("MEMBER_UNAVAILABLE")
    shards.nodes[0].start()
    until(lambda: client.prepare(xid).code is None)
    assert client.commit(xid).ok()["rows"] == 6
    assert (shards.counts("every_local"), shards.counts("one_local")) == ([3, 3], [0, 3])


def test_a_replicated_table_gets_the_rows_at_one_member_and_with_its_quorum(shards, xid):
    table = make_replicated(shards, "copies")
    client = shards.client
    client.begin(xid).ok(201)
    error = client.write(xid, insert(table), rows(range(3)), insert_quorum=3).fails("SETTING_REFUSED").error
    assert "shard 1" in error["message"] and error["causes"] == ["replicas_lacking"]
    client.write(xid, insert(table), rows(range(3)), insert_quorum=2).ok()
    assert members(client, xid) == ["n1"]
    client.commit(xid).ok()
    assert shards.counts("t_local") == [3, 3]


@pytest.mark.slow
def test_a_transaction_keeps_its_member_and_a_new_one_takes_another(start_shards, xid):
    shards = start_shards(2, 2, session_timeout_ms=20000)
    table = shards.make("t", COLUMNS, engine="ReplicatedMergeTree")
    client = shards.client
    client.written(xid, table, rows([0, 1]))
    own, chosen = members(client, xid)
    assert own == "n1" and chosen in ("n3", "n4")
    member = shards.nodes[int(chosen[1]) - 1]
    shards.nodes[0].stop()
    shards.nodes[0].start()
    member.kill()  # it keeps its lock for now
    error = until(
        lambda: (
            (tried := client.write(xid, insert(table), rows([2, 3]), "w")).code
            and chosen in tried.error["message"]
            and tried
        )
    )
    assert "shard 2" in error.fails("MEMBER_UNAVAILABLE").error["message"]
    for n in range(8):  # some try the dead one first
        client.written(f"{xid}.{n}", table, rows([5]))
        assert members(client, f"{xid}.{n}") == [{"n3": "n4", "n4": "n3"}[chosen]]
        client.commit(f"{xid}.{n}").ok()
    member.start_seconds = 60
    member.start()
    until(lambda: client.write(xid, insert(table), rows([2, 3]), "w").code is None)
    assert members(client, xid) == [own, chosen]
    client.commit(xid).ok()
    until(lambda: shards.counts("t_local") == [2, 2, 10, 10], lambda: shards.counts("t_local"))
