# SPDX-License-Identifier: Apache-2.0
"""A transaction with copies outlives its machine, in each state."""

import re

import pytest

import stored
from rest import until
from skipping import Skipping
from two_replicas import ROWS, Replicas, half_attached, pair, rows  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def ended(client, xid, send):
    """Repeats the request as a client does, until the transaction has ended."""

    def answer():
        found = send(xid, wait_ms=5000)
        return found.status == 200 and found

    return until(answer, lambda: client.get(xid), seconds=150, pause=0.2)


def advice_of(client, xid):
    def statements():
        answer = client.commit(xid, wait_ms=2000)
        return answer.status == 409 and re.findall(r"SYSTEM DROP REPLICA [^;]*", answer.error["message"])

    return until(statements, lambda: client.commit(xid, wait_ms=2000), seconds=150, pause=0.3)


def test_prepared_rows_outlive_their_machine(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    copy = pair.prepared("usual")["copy"]
    assert copy["node"] == "n2"
    assert other.client.get(copy["id"])["copy_of"] == "usual"
    assert [each["xid"] for each in other.client.list(unfinished=1).ok()["transactions"]] == ["usual"]
    assert "ended_by_node" not in owner.client.commit("usual").ok().json
    pair.prepared("undone", 500)
    owner.client.rollback("undone").ok()
    pair.has(ROWS, 1)
    pair.is_clean(0, 1)
    assert other.client.get(copy["id"])["state"] == "Committed"

    pair.prepared("promised", ROWS, sink="job", epoch=1, meta={"offset": 7})
    pair.prepared("unlisted", 600, sink="job", epoch=1)
    owner.client.written("open", pair.table, rows(700), copies=2, sink="job", epoch=1)
    for xid in ("written", "repeated"):
        owner.client.written(xid, pair.table, rows(700), copies=2)
    pair.unlock(0, disks=True)

    refused = other.client.write("written", f"INSERT INTO {pair.table} FORMAT TSV", rows())
    assert refused.fails("WRONG_STATE") and "node n1 is gone" in refused.error["message"]
    other.client.begin("repeated", copies=2).fails("WRONG_STATE")
    assert other.client.prepare("promised").ok()["state"] == "Prepared"
    recovered = other.client.recover("job", 2, commit=["promised"]).ok()
    assert recovered["complete"] and recovered["checkpoint"]["meta"] == {"offset": 7}
    record = other.client.get("promised")
    assert (record["state"], record["picked"], record["ended_by_node"]) == ("Committed", "unsent", "n2")
    assert [other.client.get(xid)["state"] for xid in ("unlisted", "open", "written", "repeated")] == ["Aborted"] * 4
    assert other.client.commit("promised").ok()["replay"]
    assert pair.seen(1) == (2 * ROWS,) * 3
    assert other.client.metrics(r'takeovers_total\{state="Committed"') == [1]
    pair.is_clean(1)

    other.client.written("alone", pair.table, rows(2 * ROWS), copies=2)
    assert "copies_min = 1" in other.client.prepare("alone").fails("MEMBER_UNAVAILABLE").error["message"]
    other.client.rollback("alone").ok()
    assert other.client.prepared("one", pair.table, rows(2 * ROWS), copies=2, copies_min=1)["copy"] is None
    assert other.client.metrics("prepared_rows_one_copy") == [ROWS]
    other.client.commit("one").ok()
    assert pair.seen(1) == (3 * ROWS,) * 3


def test_committed_rows_that_were_not_fetched_come_from_the_copy(pair):  # noqa: F811
    owner = pair[0]
    owner.engine.query("SYSTEM STOP REPLICATED SENDS")
    pair.prepared("x")
    owner.client.commit("x").ok()
    assert pair.seen(1) == (0, 0, 0)
    pair.unlock(0, disks=True)
    pair.has(ROWS, 1)
    pair.is_clean(1)


@pytest.mark.slow
def test_a_replica_that_is_dropped_before_the_offer_costs_no_row(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    owner.engine.query("SYSTEM STOP REPLICATED SENDS")
    pair.prepared("x")
    owner.client.commit("x").ok()
    other.node.bury()
    owner.lose()
    owner.drop_replica()
    losses = f"SELECT sum(lost_part_count) FROM system.replicas WHERE database = '{pair.shards.database}'"
    until(lambda: other.engine.value(losses) == "3", seconds=200, pause=0.5)
    other.node.spawn()
    other.node.wait_up()
    pair.has(ROWS, 1)
    pair.is_clean(1)


@pytest.mark.slow
def test_parts_that_arrive_merged_release_the_copy(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    other.engine.query("SYSTEM STOP FETCHES")
    for number in range(2):
        pair.prepared(f"x{number}", number * ROWS)
        owner.client.commit(f"x{number}").ok()
    for table in (pair.table, pair.sums):
        owner.engine.query(f"OPTIMIZE TABLE {table} FINAL SETTINGS alter_sync = 1")
    until(lambda: other.client.metrics("copy_oldest_uncovered_seconds")[0] > 4)
    assert len(other.client.list(unfinished=1, branches=1).ok()["transactions"]) == 2
    other.engine.query("SYSTEM START FETCHES")
    pair.has(2 * ROWS, 1)
    pair.is_clean(1)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("fate", ["lost", "wakes after the drop", "returns"])
def test_an_owner_that_dies_while_it_attaches(start_machines, fate):
    replicas = Replicas(start_machines(1, 2, commit_retry_ms=100, attach_parts_max=1))
    owner, other = replicas[0], replicas[1]
    obstacle = half_attached(replicas, "x")
    replicas.unlock(0, crash=fate == "returns", disks=fate == "lost")
    statements = advice_of(other.client, "x")
    assert other.client.get("x")["blocked"]
    if fate != "lost":
        obstacle.rmdir()
    if fate == "returns":
        owner.start()
    else:
        for statement in statements:
            other.engine.query(statement)
    until(lambda: other.client.get("x")["state"] == "Committed", lambda: other.client.get("x"))
    record = other.client.get("x")
    assert (record["heuristic"], record.json.get("picked")) == (None, None if fate == "returns" else "dropped")
    if fate == "wakes after the drop":
        owner.thaw()
        until(lambda: owner.client.request("GET", "/readyz").status == 200)
        until(lambda: "lost/t-x" in owner.engine.staged(), "its dropped replica to prove nothing")
    replicas.is_clean(*((0, 1) if fate == "returns" else (1,)))
    replicas.has(ROWS, 1)


@pytest.mark.slow
def test_the_youngest_replica_is_dropped_on_keeper(start_machines):
    """There, the drop leaves the pzxid of the table's replicas at the creation of this one."""
    replicas = Replicas(start_machines(1, 2, like_keeper=True, commit_retry_ms=100, attach_parts_max=1))
    other = replicas[0]
    half_attached(replicas, "x", place=1)
    path = other.engine.value("SELECT zookeeper_path FROM system.replicas WHERE table = 't_local'")
    changed = f"SELECT pzxid FROM system.zookeeper WHERE path = '{path}' AND name = 'replicas'"
    before = other.engine.value(changed)
    replicas.unlock(1, disks=True)
    for statement in advice_of(other.client, "x"):
        other.engine.query(statement)
    assert other.engine.value(changed) == before
    until(lambda: other.client.get("x")["state"] == "Committed", lambda: other.client.get("x"))
    assert (other.client.get("x")["heuristic"], other.client.get("x")["picked"]) == (None, "dropped")
    replicas.is_clean(0)
    replicas.has(ROWS, 0)


@pytest.mark.slow
def test_an_owner_that_wakes_up_keeps_its_parts_until_its_replica_has_the_rows(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    pair.prepared("x")
    pair.prepared("y", 500)
    other.engine.query("SYSTEM STOP REPLICATED SENDS")
    owner.node.freeze()
    with stored.opened(owner.node.store) as store:
        store.zk.delete(f"{store.base}/nodes/n1")
    assert ended(other.client, "x", other.client.commit)["picked"] == "unsent"
    other.client.rollback("y").ok()
    owner.node.thaw()
    assert ended(owner.client, "x", owner.client.commit)["ended_by_node"] == "n2"
    until(lambda: sum(owner.client.metrics(r'step_seconds_count\{op="cover",step="note"')) > 1)
    assert pair.seen(0) == (0, 0, 0) and "t-x" in owner.engine.staged()
    pair.unlock(1, disks=True)
    pair.has(ROWS, 0)
    pair.is_clean(0)


def commit_without_clickhouse(owner, other, xid):
    """The owner's clock stops within the few seconds for which it keeps its lock for a running commit."""

    def is_silent():
        owner.node.idle(1)
        return owner.client.metrics("clickhouse_up") == [0]

    owner.node.stop_clock()
    owner.server.kill()
    owner.client.commit(xid, wait_ms=0).ok(202)
    until(is_silent)
    owner.node.skip(1)  # without a running commit, it would now give up its lock
    until(lambda: other.client.get(xid)["state"] == "Committed", lambda: other.client.get(xid))
    owner.node.start_clock()


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("trouble", ["ClickHouse is down", "the disk is empty"])
def test_an_owner_that_cannot_attach_picks_its_copy(start_machines, trouble):
    replicas = Replicas(start_machines(1, 2, kind=Skipping, commit_retry_ms=100, session_timeout_ms=6000))
    owner = replicas[0]
    replicas.prepared("x")
    replicas.prepared("y", 500)
    if trouble == "ClickHouse is down":
        commit_without_clickhouse(owner, replicas[1], "x")
        owner.client.follow = True  # it steps aside
    else:
        owner.lose()
        owner.replace("n1")
        until(lambda: all("empty disk" in (replicas[1].client.get(xid)["reason"] or "") for xid in "xy"))
        owner.crash()
        owner.start()
    record = ended(owner.client, "x", owner.client.commit)
    assert (record["picked"], record["ended_by_node"], record["heuristic"]) == ("unsent", "n1", None)
    assert ended(owner.client, "y", owner.client.rollback)["heuristic"] is None
    assert replicas.seen(1) == (ROWS,) * 3
    replicas.shards.clickhouses.start()
    replicas.has(ROWS, 0)
    replicas.is_clean(0, 1)


@pytest.mark.slow
def test_an_idle_transaction_of_a_lost_node_times_out(start_machines):
    replicas = Replicas(start_machines(1, 2, idle_timeout_ms=8000))
    owner, other = replicas[0], replicas[1]
    replicas.prepared("promised")
    owner.client.written("open", replicas.table, rows(ROWS), copies=2)
    replicas.unlock(0, disks=True)
    assert other.client.get("open")["state"] == "Initialized"
    until(lambda: other.client.get("open")["state"] == "Aborted")
    assert "node n1 is gone" in other.client.get("open")["reason"]
    other.client.commit("promised").ok()
    assert replicas.seen(1) == (ROWS,) * 3


@pytest.mark.slow
def test_a_commit_after_an_alter_waits_for_a_quorum_instead(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    pair.prepared("x")
    owner.engine.query(f"ALTER TABLE {pair.table} ADD COLUMN w UInt8 SETTINGS alter_sync = 2")
    other.engine.query("SYSTEM STOP FETCHES")
    owner.client.commit("x", wait_ms=0)
    until(lambda: "waiting for a quorum" in (owner.client.get("x")["reason"] or ""))
    assert owner.client.get("x")["copy"] is None
    other.engine.query("SYSTEM START FETCHES")
    owner.client.commit("x").ok()
    assert pair.seen(1) == (ROWS,) * 3
    pair.is_clean(0, 1)


@pytest.mark.slow
def test_the_copies_of_a_lost_node_end_when_it_is_retired(pair):  # noqa: F811
    owner = pair[0]
    kept, unwanted = pair.prepared("x")["copy"]["id"], pair.prepared("y", 500)["copy"]["id"]
    pair.unlock(1, disks=True)
    assert owner.client.metrics("prepared_rows_one_copy") == [2 * ROWS]
    owner.client.commit("x").ok()
    owner.client.rollback("y").ok()
    until(lambda: owner.client.get(unwanted)["state"] == "Aborted")
    assert owner.client.get(kept)["state"] == "Prepared"
    owner.client.forget("x").fails("WRONG_STATE")
    owner.client.request("DELETE", "/v1/nodes?name=n2").ok()
    until(lambda: owner.client.get(kept)["state"] == "Aborted")
    assert pair.seen(0) == (ROWS,) * 3


@pytest.mark.slow
@pytest.mark.parametrize("lost", ["member", "owner", "both"])
def test_each_shard_outlives_a_machine(start_machines, lost):
    replicas = Replicas(start_machines(2, 2, commit_retry_ms=100))
    record = replicas.prepared("x", into=replicas.shards.table("t"))
    (branch,) = [each for each in record["branches"] if each["node"] != "n1"]
    member = replicas.machines.named(branch["node"]).place
    assert replicas[0].client.get(branch["xid"])["copy"]["node"] == f"n{5 - member + 1}"
    places = {"member": [member], "owner": [0], "both": [0, member]}[lost]
    replicas.unlock(*places, disks=True)
    client = replicas[0 if lost == "member" else 1].client
    assert client.commit("x").ok()["heuristic"] is None
    replicas.has(ROWS, 1, 5 - member)
    assert client.get(branch["xid"]).json.get("picked") == (None if lost == "owner" else "unsent")
    replicas.is_clean(*(place for place in range(4) if place not in places))


@pytest.mark.slow
def test_the_nodes_setting_gives_copies_to_every_kind_of_commit(start_machines):
    replicas = Replicas(start_machines(1, 2, copies=2, commit_retry_ms=100))
    owner, other = replicas[0], replicas[1]
    owner.engine.query("SYSTEM STOP REPLICATED SENDS")
    kinds = {"one-phase": {}, "batch": {"batch": True}, "compact": {"compact": True}}
    for number, (xid, fields) in enumerate(kinds.items()):
        owner.client.written(xid, replicas.table, rows(number * ROWS, ROWS // 2), **fields)
        rest = rows(number * ROWS + ROWS // 2, ROWS // 2)
        owner.client.write(xid, f"INSERT INTO {replicas.table} FORMAT TabSeparated", rest).ok()
        assert owner.client.commit(xid).ok()["copy"]["node"] == "n2"
    replicas.unlock(0, disks=True)
    replicas.has(len(kinds) * ROWS, 1)
    replicas.is_clean(1)
    assert other.client.metrics("copy_oldest_uncovered_seconds") == [0]


@pytest.mark.slow
def test_a_quorum_still_waits_after_a_takeover(pair):  # noqa: F811
    other = pair[1]
    pair.prepared("x", quorum=2)
    pair.unlock(0)
    until(lambda: "quorum" in other.client.commit("x", wait_ms=1000).ok(202)["reason"])
    assert pair.seen(1) == (ROWS,) * 3
    pair[0].start()
    until(lambda: other.client.get("x")["state"] == "Committed", lambda: other.client.get("x"))
    assert pair.seen(0) == (ROWS,) * 3
    pair.is_clean(0, 1)


@pytest.mark.slow
@pytest.mark.parametrize(("n_shards", "lost"), [(1, ["root"]), (2, ["member"]), (2, ["root", "member"])])
def test_a_quorum_that_a_lost_machine_has_made_impossible_is_shown_and_can_be_waived(start_machines, n_shards, lost):
    machines = start_machines(n_shards, 2)
    table = machines.shards.make("t", "k UInt64", engine="ReplicatedMergeTree")
    root = machines[0].client
    root.begin("x", copies=2, quorum=2).ok(201)
    root.write("x", f"INSERT INTO {table} FORMAT TSV", b"0\n1\n2\n3\n").ok()
    nodes = {"root": "n1", "member": root.prepare("x").ok()["branches"][-1]["node"]}
    gone = [machines.named(nodes[role]) for role in lost]
    for machine in gone:
        machine.lose()
    left = [machine for machine in machines if machine not in gone]
    client = left[0].client

    def is_shown():
        client.commit("x", wait_ms=500)
        return "quorum_awaited" in client.get("x")["causes"]

    def waive(xid, wait_ms):
        target = client.path(xid, "resolve", wait_ms=wait_ms)
        return client.request("POST", target, b'{"action": "waive_quorum", "reason": "lost"}')

    until(is_shown, lambda: client.get("x"))
    answer = ended(client, "x", waive)
    assert (answer["state"], answer["heuristic"]) == ("Committed", None)
    assert "an operator waived the quorum (lost)" in answer["reason"] and answer["causes"] == []
    for machine in left:
        until(lambda one=machine.engine: one.count(one.table("t_local")) == 4 // n_shards)


@pytest.mark.slow
def test_the_wait_for_a_quorum_is_shown_while_its_owner_is_away(start_machines):
    machines = start_machines(1, 3)
    table = machines.shards.make("t", "k UInt64", engine="ReplicatedMergeTree")
    owner = machines[0]
    owner.client.begin("x", copies=2, quorum=3).ok(201)
    owner.client.write("x", f"INSERT INTO {table} FORMAT TSV", b"0\n1\n").ok()
    holder = machines.named(owner.client.prepare("x").ok()["copy"]["node"])
    (late,) = (machine for machine in machines if machine not in (owner, holder))
    late.engine.query(f"SYSTEM STOP FETCHES {late.engine.table('t_local')}")
    until(lambda: "2 of 3" in (owner.client.commit("x", wait_ms=200).ok(202)["reason"] or ""))
    owner.crash()
    until(lambda: "quorum_awaited" in holder.client.get("x")["causes"], lambda: holder.client.get("x"))
    owner.start()
    late.engine.query(f"SYSTEM START FETCHES {late.engine.table('t_local')}")
    answer = ended(owner.client, "x", owner.client.commit)
    assert (answer["reason"], answer["causes"], answer["heuristic"]) == (None, [], None)
    assert machines.shards.counts("t_local") == [2, 2, 2]


@pytest.mark.slow
def test_rows_that_an_operator_abandons_stay_in_the_copy(pair):  # noqa: F811
    other = pair[1]
    copy = pair.prepared("x")["copy"]["id"]
    pair.unlock(0, disks=True)
    other.client.request("POST", other.client.path("x", "abandon", reason="lost")).ok()
    until(lambda: other.client.get(copy)["state"] == "Aborted")
    assert f"lost/t-{copy}" in other.engine.staged()
    assert pair.seen(1) == (0, 0, 0)


@pytest.mark.slow
def test_a_copy_whose_table_is_dropped_moves_to_lost(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    other.engine.query("SYSTEM STOP FETCHES")
    copy = pair.prepared("x")["copy"]["id"]
    owner.client.commit("x").ok()
    other.engine.query(f"DROP TABLE {pair.shards.table('v')}")
    other.engine.query(f"DROP TABLE {pair.sums} SYNC")
    until(lambda: other.client.metrics("copy_oldest_uncovered_seconds")[0] > 6)
    assert other.client.get(copy)["state"] == "Prepared"
    other.engine.query("SYSTEM START FETCHES")
    until(lambda: other.client.get(copy)["state"] == "Aborted")
    assert other.engine.count(pair.table) == ROWS
    until(lambda: f"lost/t-{copy}" in other.engine.staged(), other.engine.staged)
    assert "sums_local was dropped" in owner.client.get("x")["reason"]
