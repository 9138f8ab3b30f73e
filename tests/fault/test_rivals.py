# SPDX-License-Identifier: Apache-2.0
"""Removals of the same partitions through two nodes take turns, and no fault ends a wait early."""

import collections

import pytest

from crash_matrix import KINDS, faults_of
from days import COLUMNS, LAYOUT, begin, deleter, insert, rows, staged, waits
from life import Life, abandon
from rest import until
from sharded_days import held_by

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def start(start_shards):
    """Returns the cluster, the table to write into, and its nodes, which take faults."""
    lives = []

    def start(n_shards, n_replicas=None):
        shards = start_shards(n_shards, n_replicas or 2 // n_shards)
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
    runs = [(client, begin(client)) for client in (deleter(life.server.url) for life in lives)]
    for day in (1, 2):  # so they overlap at each node: a branch begins with its first write
        for run, (client, xid) in enumerate(runs):
            client.write(xid, insert(table), rows(run, day, n=2), overwrite="written").ok()
    for client, xid in runs:
        client.prepare(xid).ok()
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


@pytest.mark.sample(1)
@pytest.mark.parametrize("place", ["commit.decide:after", "commit.block:before", "commit.block:sent"])
def test_a_kill_while_a_prepared_run_is_overtaken(start, place):
    """The table is not replicated, so only the old run's record can tell of the later one."""
    shards, _, (life, _) = start(1)
    table = shards.engines[0].make("plain", COLUMNS, f"ENGINE = MergeTree {LAYOUT}")
    (client, old), (_, later) = (prepared(life, table, run, 1) for run in (1, 2))
    life.arm(place)
    with pytest.raises(OSError):
        client.commit(later)
    life.dead()
    life.server.bury()
    life.start()
    client = deleter(life.server.url)
    until(lambda: client.commit(later).status == 200, lambda: client.get(later))
    assert later in client.commit(old).fails("BLOCKED").error["message"]
    assert shards.engines[0].rows(f"SELECT DISTINCT run FROM {table}") == [["2"]]


# ---- an abandoned root ----

DELETE, DROP = "DELETE FROM {} WHERE day = 1", "ALTER TABLE {} DROP PARTITION 1"


def reloading(life, removal, table, run):
    client = deleter(life.server.url)
    xid = begin(client)
    client.write(xid, removal).ok()
    client.write(xid, insert(table), rows(run, 1, n=2)).ok()
    client.prepare(xid).ok()
    return client, xid


def replacing(life, table, run, **option):
    """A later run that takes the rows of an unfinished one too."""
    client = deleter(life.server.url)
    xid = begin(client)
    client.write(xid, insert(table), rows(run, 1, n=2), **option).ok()
    client.prepare(xid).ok()
    return client, xid


def test_only_a_removal_from_its_table_repeats_a_check(start):
    """Another node takes the serial between the check and the decision."""
    shards, table, (slow, quick) = start(1)
    shards.make("u", COLUMNS, LAYOUT, engine="ReplicatedMergeTree")

    def commit_beside(theirs, run):
        other, first = prepared(quick, theirs, 9, 1)
        client, second = reloading(slow, DELETE.format(table), table, run)
        slow.arm(f"commit.added:after:delay={4000 + run}")  # the same text would not fire again
        client.commit(second, wait_ms=0).ok(202)
        until(slow.fired)
        other.commit(first).ok()
        return client.commit(second)

    commit_beside(shards.table("u_local"), 1).ok()
    undecided = slow.trace.read_text().rpartition("commit.decide:before")[0]
    assert (undecided.count("commit.rivals:before"), undecided.count("added_rows.notes:before")) == (2, 1)
    assert "Roll back" in commit_beside(table, 2).fails("BLOCKED").error["message"]


def die_together(owner, member, client, xid, member_dies="before"):
    """The root is decided, and the branch has changed no row."""
    owner.arm("commit.decide:after")
    member.arm(f"commit.decide:{member_dies}")
    with pytest.raises(OSError):
        client.commit(xid)
    for life in owner, member:
        life.dead()
        life.server.bury()


def waits_through_faults(life, xid, step):
    """Gives the step in which the commit waits each of its faults."""

    def looks():
        deleter(life.server.url).commit(xid, wait_ms=0)
        life.arm("")
        until(lambda: life.visits()[f"{step}:before"] > 1, lambda: life.server.log_tail(20))
        return collections.Counter({name for name in life.visits() if name.startswith(f"{step}:")})

    visits = looks()
    for fault in (fault for kind in KINDS for fault in faults_of(visits, kind)):
        if fault.startswith(f"{step}:after:") and "lost" not in fault:
            continue  # a step that waits does not get there
        life.arm(fault)
        until(life.fired, fault)
        if "crash" in fault:
            life.dead()
            life.server.bury()
            life.start()
        looks()


@pytest.mark.sample(1)
@pytest.mark.parametrize("member_dies,branch_is", [("before", "back"), ("after", "back"), ("after", "abandoned")])
def test_an_abandoned_run_keeps_its_turn_for_its_branch(start, start_node, engine, member_dies, branch_is):
    shards, table, (owner, member) = start(1)
    far = shards.table("far")
    shards.query_all(f"CREATE TABLE {far} ({COLUMNS}) ENGINE = Distributed('last', {{db}}, t_local)")
    operator = deleter(start_node(engine, "zookeeper", "n3", store=shards.store).url)
    client, first = reloading(owner, DELETE.format(far), far, 1)
    [branch] = [line["xid"] for line in client.get(first)["branches"] if line["node"] == "n2"]
    die_together(owner, member, client, first, member_dies)
    assert abandon(operator, first).ok()["heuristic"] == "hazard"
    owner.start()

    other = shards.make("other", COLUMNS, LAYOUT, cluster="first", engine="ReplicatedMergeTree")
    client, beside = reloading(owner, DELETE.format(other), other, 3)
    client.commit(beside).ok()
    client, second = replacing(owner, table, 2, delete="day = 1")
    waits(client, second, f"transaction {branch}, a branch of the abandoned transaction {first}")
    if branch_is == "abandoned":
        abandon(operator, branch).ok()
        until(lambda: client.commit(second).status == 200, lambda: client.get(second))
    member.start()
    until(lambda: client.commit(second).status == 200, lambda: client.get(second))
    until(lambda: not client.list(unfinished=1, branches=1)["transactions"])
    until(lambda: held_by(shards, "t") == [{(1, 2): 2}] * 2, lambda: held_by(shards, "t"))


@pytest.mark.slow
@pytest.mark.parametrize("removal", [DELETE, DROP])
def test_all_shards_end_with_the_run_after_an_abandoned_one(start, removal):
    shards, table, lives = start(2, 2)
    removal = removal.format(f"{shards.table('t_local')} ON CLUSTER 'all'")
    client, first = reloading(lives[2], removal, table, 1)
    nodes = [line["node"] for line in client.get(first)["branches"]]
    member, other = lives[:2] if "n1" in nodes else lives[1::-1]
    die_together(lives[2], member, client, first)
    abandon(deleter(other.server.url), first).ok()

    option = {"delete": "day = 1"} if removal.startswith("DELETE") else {"overwrite": "1"}
    client, second = replacing(other, table, 2, **option)
    waits(client, second, f"If node {member.server.node} is down")
    if removal.startswith("DELETE"):
        waits_through_faults(other, second, "commit.rivals")
    member.start()
    until(lambda: client.commit(second).status == 200, lambda: client.get(second))
    until(lambda: not client.list(unfinished=1, branches=1)["transactions"])
    until(lambda: held_by(shards, "t") == [{(1, 2): 1}] * 4, lambda: held_by(shards, "t"))


@pytest.mark.slow
@pytest.mark.parametrize("removal,lag", [(DELETE, "MERGES"), (DROP, "REPLICATION QUEUES")])
def test_no_fault_ends_the_wait_for_an_active_replica(start, removal, lag):
    shards, table, (life, _) = start(1)
    shards.engines[0].query(f"{insert(table)}\n{rows(0, 1).decode()}")
    shards.query_all(f"SYSTEM SYNC REPLICA {table}")
    shards.engines[1].query(f"SYSTEM STOP {lag} {table}")
    client, xid = reloading(life, f"{removal.format(table)} SETTINGS mutations_sync = 2", table, 1)
    waits(client, xid, "is active")
    waits_through_faults(life, xid, "commit.quorum")
    shards.engines[1].query(f"SYSTEM START {lag} {table}")
    until(lambda: deleter(life.server.url).commit(xid).status == 200)
    assert held_by(shards, "t") == [{(1, 1): 2}] * 2
