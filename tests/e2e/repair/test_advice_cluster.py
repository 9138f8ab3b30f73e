# SPDX-License-Identifier: Apache-2.0
"""Whoever follows the advice for lost nodes, shards and copies gets every row once."""

import json
import re
import shutil

import pytest

import stored
from advised import Operator
from rest import until
from two_replicas import ROWS, Replicas, half_attached, rows

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine_name", ["25.8"])]

BOTH = b"0\n1\n"  # a row for each shard


@pytest.fixture
def pair(start_machines):
    return Replicas(start_machines(1, 2, commit_retry_ms=100, attach_parts_max=1))


def bury(shards, place):
    """Returns an operator at the other node."""
    shards.nodes[place].bury()
    until(lambda: not shards.clients[1 - place].request("GET", "/v1/nodes").ok()["nodes"][place]["live"])
    return Operator(shards.nodes[1 - place].url)


def remove_files(machine, xid):
    for part in (machine.engine.roots()[0] / "chxa" / f"t-{xid}").glob("*/checksums.txt"):
        shutil.rmtree(part.parent)


def block_halfway(replicas, xid, **fields):
    obstacle = half_attached(replicas, xid, **fields)
    until(lambda: replicas.seen(1) == (ROWS // 2, ROWS // 2, ROWS))
    return obstacle


# ---- shards ----


@pytest.fixture
def spread(start_shards):
    """Transaction x is prepared on both shards."""
    shards = start_shards(commit_retry_ms=50)
    prepared = shards.client.prepared("x", shards.make("t", "k UInt32", "ORDER BY tuple()"), BOTH)
    return shards, Operator(shards.nodes[0].url), prepared["branches"][-1]["xid"]


def test_a_member_is_slow(spread):
    shards, operator, branch = spread
    assert "chxa commit x" in operator.follows(branch, "part of a larger transaction").out
    shards.nodes[1].freeze()
    shards.client.commit("x", wait_ms=0).ok(202)
    command = operator.reads("x", "Look again later").splitlines()[1]
    shards.nodes[1].thaw()
    until(lambda: "Committed" in operator.types(command).out.split("SHARD")[0], pause=0.3)
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.parametrize("is_decided", [False, True])
def test_a_member_is_started_again(spread, is_decided):
    shards, operator, branch = spread
    obstacle = shards.engines[1].obstruct("t_local", shards.clients[1].get(branch))
    if is_decided:
        shards.client.commit("x").fails("BLOCKED")
    bury(shards, 1)
    obstacle.rmdir()
    operator.reads("x", "Start node n2 again")
    for text in (operator("list").out, shards.client.request("GET", "/ui/").body.decode()):
        assert "Start node n2 again" in text
    shards.nodes[1].start()
    if not is_decided:
        operator.follows("x", "publish them")
    operator.sees("x", "Committed")
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.parametrize("way", ["drop all its rows", "give up the rest"])
def test_a_member_is_lost(spread, way):
    shards, operator, branch = spread
    bury(shards, 1)
    shards.client.commit("x").fails("BLOCKED")
    assert "abandon the transaction" in operator.follows("x", "Only if that disk is lost").out
    command = operator.reads(branch, "see what the whole transaction needs").splitlines()[1]
    operator.types(f"chxa abandon {branch} --reason TEXT")
    page = shards.client.request("GET", "/ui/").body.decode()
    assert way in operator.types(command).out and way in operator("list").out and way in page
    operator.follows("x", way)
    shards.nodes[1].start()
    operator.loads(shards.table("t"), BOTH if way == "drop all its rows" else b"1\n")
    assert shards.counts("t_local") == [1, 1]


def test_a_branch_is_blocked(spread):
    shards, operator, branch = spread
    shards.engines[1].obstruct("t_local", shards.clients[1].get(branch))
    shards.client.commit("x").fails("BLOCKED")
    operator.follows(branch, "To try at once", status=3)
    shards.engines[1].query(f"DETACH TABLE {shards.table('t_local')} SYNC")
    operator.follows(branch, "give up the rest")
    shards.engines[1].query(f"ATTACH TABLE {shards.table('t_local')}")
    operator.reads("x", "Run it also for each branch that the reason names")
    assert branch in operator.shown("x")["why"] and "given up" in operator("show", branch, "--parts").out
    operator.loads(shards.table("t"), b"1\n")
    assert shards.counts("t_local") == [1, 1]


# ---- an owner without copies ----


def test_an_owner_is_started_again(pair):
    owner = pair[0]
    obstacle = block_halfway(pair, "decided", copies=1)
    for number, xid in enumerate(("prepared", "abandoned", "unwanted"), 1):
        pair.prepared(xid, number * ROWS, copies=1)
    owner.client.written("open", pair.table, rows(3 * ROWS))
    operator = bury(pair.shards, 0)
    obstacle.rmdir()
    with stored.opened(owner.node.store) as store:  # as if it had died within the rollback
        store.set_text("unwanted", json.dumps({**stored.record(store, "unwanted"), "state": "Aborting"}))
    operator.reads("unwanted", "Nothing needs to be done. It is rolled back")
    operator.reads("open", "Nothing needs to be done. Its client continues")
    operator.reads("decided", "the commit then continues by itself")
    operator.reads("prepared", "only that node can commit")
    assert "1. Start it again." in operator("nodes").out
    assert "when that node is back" in operator.types("chxa abandon abandoned --reason TEXT").out

    owner.node.start()
    owner.client.commit("open").ok()
    operator.follows("prepared", "publish them")
    operator.follows(operator.restores(owner.client, "abandoned"), "If they are missing")
    operator.sees("unwanted", "Aborted")
    pair.has(4 * ROWS, 1)


def test_an_owner_is_lost(pair):
    block_halfway(pair, "decided", copies=1)
    pair.prepared("prepared", ROWS, copies=1)
    operator = bury(pair.shards, 0)
    advice = operator.json("nodes")["nodes"][0]["next"]
    assert "lost for good" in advice and "abandon the transaction" in operator.types(advice.splitlines()[-1]).out
    assert "load only the others" in (advice := operator.reads("decided", "abandon the transaction"))
    assert "write all its rows again" in operator.reads("prepared", "abandon the transaction")
    operator.types("chxa abandon decided prepared --reason TEXT")
    there = pair[1].engine.value(f"SELECT * FROM {pair.table}").encode().splitlines()
    missing = b"".join(row + b"\n" for row in rows().splitlines() if row not in there)
    operator.loads(pair.table, missing, re.search(r"--[\w-]+", advice)[0])
    operator.loads(pair.table, rows(ROWS))
    assert "Nothing in doubt waits for it" in operator("nodes").out
    pair.has(2 * ROWS, 1)


# ---- copies ----


def test_another_node_stands_in(pair):
    copy = pair.prepared("x")["copy"]["id"]
    operator = bury(pair.shards, 0)
    assert "any node can commit it" in operator.follows(copy, "ends by itself").out
    operator.follows("x", "any node can commit it")
    pair.has(ROWS, 1)


def test_the_node_of_a_copy_is_retired(pair):
    copy = pair.prepared("x")["copy"]["id"]
    operator = bury(pair.shards, 1)
    operator.follows("x", "publish them")
    operator.types(operator.reads(copy, "gone for good").splitlines()[1])
    operator.sees(copy, "Aborted")
    pair.has(ROWS, 0)


def test_files_are_gone(pair):
    operator = Operator(pair[0].node.url)
    pair.prepared("one")
    remove_files(pair[1], pair.prepared("both", ROWS)["copy"]["id"])
    for xid in ("one", "both"):
        remove_files(pair[0], xid)
    operator.follows("one", "keep the disk of node n2")
    operator.follows("both", "the rows are lost")
    operator.loads(pair.table, rows(ROWS))
    pair.has(2 * ROWS, 1)


def test_a_replica_is_dropped(pair):
    block_halfway(pair, "x")
    pair.unlock(0, disks=True)
    operator = Operator(pair[1].node.url)
    command = operator.reads("x", "This command names that statement").splitlines()[1]
    for statement in re.findall(r"SYSTEM DROP REPLICA [^;\n]*", operator.types(command, 3).err):
        pair[1].engine.query(statement)
    operator.sees("x", "Committed")
    pair.has(ROWS, 1)


def test_owner_and_copy_are_down(start_machines):
    three = Replicas(start_machines(1, 3))
    keeper = three.machines.named(three.prepared("x")["copy"]["node"])
    operator = Operator(three[3 - keeper.place].node.url)
    for machine in (three[0], keeper):
        machine.node.bury()
    operator.reads("x", f"Start node n1 or node {keeper.node.node} again")
    keeper.node.start()
    operator.follows("x", "any node can commit it")
    three.has(ROWS, keeper.place)
