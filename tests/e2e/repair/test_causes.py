# SPDX-License-Identifier: Apache-2.0
"""Causes come from what has happened. No table, column or reason gets one by its words."""

import json

import pytest

import stored
from fixtures import manual_node as node  # noqa: F401
from rest import until
from tool import Tool

PHRASES = [
    "hazard_reports",
    "hazard: its folder and journal are gone",
    "hazard: the store has forgotten that its commit was decided",
    "hazard: a branch may have been committed",
    "x; hazard: 1 staged parts of x",
    "was altered after rows were staged: ",
    "was created again after its parts were attached",
    "waiting for a quorum",
    "its node has started with an empty disk since",
    "being restored from lost/",
    "restored from lost/ before its root",
    "it had no write yet: write them again",
    "idle time-out",
]


@pytest.mark.sample(1)
@pytest.mark.parametrize("phrase", PHRASES)
def test_words_of_users(engine, node, client, phrase):
    tool = Tool(node.url)
    table = engine.make(phrase, f"k UInt32, `{phrase}` UInt32", "ENGINE = MergeTree ORDER BY k")
    client.prepared("x", table, b"1\t1\n")

    def blocked(causes):
        until(lambda: client.commit("x").fails("BLOCKED").error["causes"] == causes)
        (record,) = tool.json("list")["transactions"]
        assert record["causes"] == causes and phrase in record["reason"]
        for text in (record["next"], client.request("GET", "/ui/").ok().body.decode()):
            assert "nothing of it is visible yet" in text and "look in its tables" not in text
            assert ("--convert" in text) == bool(causes)
        assert "Nothing of it is visible" in client.request("GET", "/v1/fsck").ok().body.decode()

    engine.query(f"ALTER TABLE {table} DROP COLUMN `{phrase}`")
    blocked(["table_altered"])
    with stored.opened(node.store) as store:
        record = stored.record(store, "x")
    assert (record["format"], record["causes"]) == (8, ["table_altered"])
    engine.query(f"DROP TABLE {table}")
    blocked([])

    client.request("POST", client.path("x", "rollback"), json.dumps({"reason": phrase}).encode()).ok()
    (record,) = tool.json("list", "--all")["transactions"]
    assert (record["reason"], record["causes"], record["heuristic"], record["next"]) == (phrase, [], None, "")


def test_a_time_out(client):
    client.begin("x", timeout_ms=1).ok(201)
    until(lambda: client.get("x")["state"] == "Aborted")
    assert client.get("x")["causes"] == ["timed_out"]
