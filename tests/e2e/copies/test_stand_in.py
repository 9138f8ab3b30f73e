# SPDX-License-Identifier: Apache-2.0
"""What a node does for an owner that is gone, without copies; and who may have copies."""

import pytest

import servers
from rest import at_once, until
from two_replicas import ROWS, pair, rows  # noqa: F401

on_25 = pytest.mark.parametrize("engine_name", ["25.8"])


def bury(shards, place):
    shards.nodes[place].bury()
    other = shards.clients[1 - place]
    until(lambda: not other.request("GET", "/v1/nodes").ok()["nodes"][place]["live"])
    return other


@pytest.mark.slow
@on_25
def test_a_recover_completes_without_the_owner(shards):
    owner = shards.client
    both = shards.make("t", "k UInt64, v String")
    remote = shards.make("far", "k UInt64, v String", cluster="last")
    job = {"sink": "job", "epoch": 1}
    owner.prepared("far", remote, rows(), meta={"offset": 1}, **job)
    owner.prepared("prepared", both, rows(), **job)
    owner.written("open", both, rows(), **job)
    owner.prepared("needed", both, rows())
    other = bury(shards, 0)

    answers = at_once(3, lambda _: other.recover("job", 2, commit=["far"]).ok())
    assert all(answer["complete"] and answer["checkpoint"]["meta"] == {"offset": 1} for answer in answers)
    records = [other.get(xid) for xid in ("far", "prepared", "open")]
    assert [(each["state"], each["ended_by_node"], each["heuristic"]) for each in records] == [
        ("Committed", "n2", None),
        ("Aborted", "n2", None),
        ("Aborted", "n2", None),
    ]
    assert shards.counts("far_local") == [0, ROWS]
    other.commit("needed").ok(307)
    other.rollback("far").fails("WRONG_STATE")
    assert other.request("POST", other.path("open", "abandon", reason="lost")).ok()["replay"]
    assert other.request("GET", "/v1/nodes").ok()["nodes"][0]["addresses"]

    shards.nodes[0].start()
    type(owner)(shards.nodes[0].url).commit("needed").ok()
    assert shards.counts("t_local") == [ROWS // 2] * 2
    until(lambda: shards.staged() == [], shards.staged)


@on_25
@pytest.mark.own_account
def test_what_copies_do_not_combine_with_is_refused(pair):  # noqa: F811
    client, engine = pair[0].client, pair[0].engine
    for fields in ({"copies": 3}, {"copies": "2"}, {"copies": 0}, {"copies": 1, "copies_min": 2}):
        client.begin("x", **fields).fails("INVALID_REQUEST")
    assert "copies" not in client.begin("one", copies=1).ok(201).json
    client.begin("one", copies=2).fails("WRONG_STATE")
    begun = client.begin("x", copies=2).ok(201)
    assert (begun["copies"], begun["copies_min"], begun["copy"]) == (2, 2, None)

    plain = engine.make("plain", "k UInt64, v String", "ENGINE = MergeTree ORDER BY k")
    path = f"/alone/{pair.shards.home.name}"
    alone = engine.make("alone", "k UInt64, v String", f"ENGINE = ReplicatedMergeTree('{path}', 'r') ORDER BY k")

    def refusal(table, **parameters):
        answer = client.write("x", f"INSERT INTO {table} FORMAT TSV", rows(), **parameters)
        return answer.fails("TARGET_UNSUPPORTED").error["message"]

    assert "it is not replicated" in refusal(plain)
    assert "it has one replica" in refusal(alone)
    try:
        engine.query(f"ALTER TABLE {alone} ADD PROJECTION `a/b` (SELECT * ORDER BY v)")
    except servers.ClickHouseError as error:  # newer versions refuse that name themselves
        assert "cannot contain '/'" in str(error)
    else:
        assert "a slash in its name" in refusal(alone)
        engine.query(f"ALTER TABLE {alone} DROP PROJECTION `a/b`")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('into_plain')} TO {plain} AS SELECT * FROM {pair.table}")
    assert "plain cannot have copies" in refusal(pair.table)
    assert client.commit("x").ok()["rows"] == 0

    assert client.prepared("y", alone, rows(), copies=2, copies_min=1)["copy"] is None
    assert client.metrics("prepares_with_one_copy_total") == [1]
    client.commit("y").ok()
    assert engine.count(alone) == ROWS


@pytest.mark.parametrize(
    "engine_name,store_name,why",
    [("26.12", "sqlite", "SQLite"), pytest.param("18.16", "zookeeper", "23.8 or newer", marks=pytest.mark.slow)],
)
def test_a_node_that_cannot_make_copies_refuses_the_begin(client, xid, why):
    message = client.begin(xid, copies=2).fails("INVALID_REQUEST").error["message"]
    assert why in message and "copies = 1" in message
    client.get(xid).fails("TXN_NOT_FOUND")
