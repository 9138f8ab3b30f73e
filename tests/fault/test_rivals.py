# SPDX-License-Identifier: Apache-2.0
"""Overwrites of the same partitions through two nodes take turns."""

import pytest

from days import COLUMNS, LAYOUT, deleter, rows, staged, waits
from life import Life
from rest import until
from sharded_days import held_by

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def start(start_shards):
    """Returns the cluster, the table to write into, and two nodes that take faults."""
    lives = []

    def start(n_shards):
        shards = start_shards(n_shards, 2 // n_shards)
        for node, engine in zip(shards.nodes, shards.engines):
            node.stop()
            lives.append(Life(shards.home / "lives", shards.store, engine, node=node.node, session_timeout_ms=30_000))
        table = shards.make("t", COLUMNS, LAYOUT, engine="ReplicatedMergeTree")
        return shards, table if n_shards == 2 else shards.table("t_local"), lives

    yield start
    for life in lives:
        life.server.kill()


def prepared(life, table, run, *days):
    client = deleter(life.server.url)
    xid = staged(client, table, "written", rows(run, *days, n=2))
    client.prepare(xid).ok()
    return client, xid


@pytest.mark.parametrize("n_shards", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_only_one_of_two_at_once_is_decided(start, n_shards):
    """Both look for a rival before either decides. Then both nodes are killed."""
    shards, table, lives = start(n_shards)
    runs = [prepared(life, table, run, 1, 2) for run, life in enumerate(lives)]
    for life, (client, xid) in zip(lives, runs):
        life.arm("commit.rivals:after:delay=2000,commit.replace:before:delay=600000")
        client.commit(xid, wait_ms=0).ok(202)

    def shown():
        return [client.get(xid).ok() for client, xid in runs]

    # On shards, the later one may meet the other's branch at its own node first.
    [later] = until(lambda: [run for run, txn in enumerate(shown()) if "overwrites" in (txn["reason"] or "")], shown)
    assert [shown()[run]["state"] for run in (1 - later, later)] == ["Committing", "Prepared"]
    for life in lives:
        life.server.bury()
        life.arm("")
        life.start()
    if later == 0:  # the other run has superseded it, so its client must ask again
        client, xid = runs[0]
        until(lambda: client.commit(xid).status == 200, shown)
    until(lambda: all(txn["state"] == "Committed" for txn in shown()), shown)
    want = [{(day, later): 2 // n_shards for day in (1, 2)}] * 2
    until(lambda: held_by(shards, "t") == want, lambda: held_by(shards, "t"))


@pytest.mark.slow
def test_a_node_that_returns_does_not_undo_the_next_run(start):
    shards, table, (dying, other) = start(1)
    client, first = prepared(dying, table, 1, 1)
    dying.arm("commit.decide:after")
    with pytest.raises(OSError):
        client.commit(first)
    dying.dead()
    (client, unwanted), (_, second), (_, beside) = (prepared(other, table, *run) for run in ((2, 1), (3, 1), (4, 2)))
    for xid in unwanted, second:
        waits(client, xid, f"transaction {first}, which overwrites")
    client.rollback(unwanted).ok()
    client.commit(beside).ok()
    dying.server.bury()
    dying.start()
    until(lambda: client.get(second)["state"] == "Committed", lambda: client.get(second))
    until(lambda: held_by(shards, "t") == [{(1, 3): 2, (2, 4): 2}] * 2, lambda: held_by(shards, "t"))
