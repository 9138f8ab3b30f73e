# SPDX-License-Identifier: Apache-2.0
"""The root's answers tell what is wrong on another shard, and the way out works at the first try."""

import shutil

import pytest

from rest import until
from tool import Tool

ROWS = b"0\n1\n2\n"

pytestmark = pytest.mark.usefixtures("only_26")


def blocked_after_the_decision(shards):
    branch = shards.client.prepared("x", shards.make("t", "k UInt64"), ROWS)["branches"][1]["xid"]
    obstacle = shards.engines[1].obstruct("t_local", shards.clients[1].get(branch).ok().json)
    assert shards.client.commit("x").fails("BLOCKED")["state"] == "Committing"
    return obstacle


def lose_parts(engine):
    for part in engine.staged_parts():
        shutil.rmtree(engine.server.folder / "data" / "chxa" / part)


def test_a_discard_waits_for_the_branch(shards):
    blocked_after_the_decision(shards)
    lose_parts(shards.engines[1])
    shards.client.commit("x").fails("BLOCKED")
    Tool(shards.nodes[0].url)("resolve", "x", "--discard", "--force", "--reason", "lost")
    assert shards.client.get("x").ok()["state"] == "Committed"
    assert shards.counts("t_local") == [2, 0]


def test_a_refused_convert_is_in_the_answer(shards):
    blocked_after_the_decision(shards)
    done = Tool(shards.nodes[0].url)("resolve", "x", "--convert", "--yes", exit=3)
    assert "shard 2 (node n2)" in done.err and "nothing to convert" in done.err, done


@pytest.mark.slow
def test_a_wait_has_the_reason_of_the_branch(shards):
    client, sick = shards.client, shards.servers[1]
    client.prepared("x", shards.make("t", "k UInt64", engine="ReplicatedMergeTree"), ROWS)
    local = shards.table("t_local")
    path = sick.value(f"SELECT zookeeper_path FROM system.replicas WHERE database = '{shards.database}'")
    sick.query(f"DETACH TABLE {local} SYNC")
    sick.query(f"SYSTEM DROP REPLICA '{sick.replica}' FROM ZKPATH '{path}'")
    sick.query(f"ATTACH TABLE {local}")
    client.commit("x", wait_ms=0).ok(202)
    waiting = until(lambda: "read-only" in ((seen := client.get("x").ok())["reason"] or "") and seen)
    assert waiting["reason"].startswith("waiting for shard 2 (node n2): "), waiting
    sick.query(f"SYSTEM RESTORE REPLICA {local}")
    until(lambda: client.commit("x").status == 200)
    assert shards.counts("t_local") == [2, 1]
