# SPDX-License-Identifier: Apache-2.0
"""Roots and branches: how a transaction over two shards ends, also when a node, a table or a record is missing.

The kills at every step are in tests/fault/test_crash_shards.py.
"""

import json

import pytest

from life import abandon
from rest import Client, until
from tool import Tool

pytestmark = pytest.mark.parametrize("engine_name", ["18.16", "25.8"])

COLUMNS = "k UInt64, s String"
BOTH = b"0\ta\n1\tb\n2\tc\n3\td\n4\te\n"  # three rows for n1, two for n2
SECOND = b"1\tb\n3\td\n"
QUICK = {"commit_retry_ms": 50}


@pytest.fixture
def shards(start_shards):
    cluster = start_shards(**QUICK)
    cluster.make("t", COLUMNS)
    return cluster


def branch_of(record):
    return next(branch["xid"] for branch in record["branches"] if branch["node"] == "n2")


def state(client, xid):
    return client.get(xid).ok()["state"]


def reaches(client, xid, wanted):
    until(lambda: client.get(xid).json.get("state") == wanted, f"{xid} to be {wanted}")


def to_branch(client, xid, verb="", **body):
    method, path = ("POST", f"/v1/branches/{xid}/{verb}") if verb else ("PUT", f"/v1/branches/{xid}")
    return client.request(method, path, json.dumps(body).encode() if body else None)


def stray(client, xid, table, token, name="stray"):
    """A share that no write names, as a failed write leaves it."""
    statement = f"INSERT INTO {table} FORMAT TabSeparated"
    client.write(xid, statement, b"99\tstray\n", write_id=f"share.{token}.{name}", share_hop=1).ok()
    return f"share.{token}.{name}"


def resolve(client, xid, action, **fields):
    return client.request(
        "POST", client.path(xid, "resolve"), json.dumps({"action": action, "reason": "a test", **fields}).encode()
    )


def findings(client):
    return {(finding["kind"], finding.get("xid")) for finding in client.request("GET", "/v1/fsck").ok()["findings"]}


def rename(shards, place, old, new):
    shards.servers[place].query(f"RENAME TABLE {shards.table(old)} TO {shards.table(new)}")


def decided_without_n2(shards, xid, rows=BOTH):
    """The root is Committing, and its branch is Prepared at a dead node."""
    owner = shards.client
    branch = branch_of(owner.prepared(xid, shards.table("t"), rows))
    shards.nodes[1].bury()
    owner.commit(xid).fails("BLOCKED")
    body = b'{"action": "discard"}'  # decides without the branch's word; nothing is unattachable
    owner.request("POST", owner.path(xid, "resolve", reason="go on", wait_ms=0), body).ok(202)
    reaches(owner, xid, "Committing")
    return branch


def test_a_root_and_its_branch(shards):
    owner, member = shards.clients
    owner.written("x", shards.table("t"), BOTH)
    branch = branch_of(owner.get("x").ok())
    for client, xid in ((owner, "x"), (member, branch)):
        stray(client, xid, shards.table("t_local"), branch.split(".")[1])
    for verb in (member.prepare, member.commit, member.rollback):
        assert "Send the request to transaction x" in verb(branch).fails("WRONG_STATE").error["message"]

    root = owner.prepare("x").ok()
    assert (root["rows"], root["parts"], root["parent"]) == (5, 2, None)
    assert [(b["xid"], b["node"], b["shards"], b["rows"]) for b in root["branches"]] == [
        ("x", "n1", [1], 3),
        (branch, "n2", [2], 2),
    ]
    assert sum(write["rows"] for write in owner.get("x").ok()["writes"] if write["view"] is None) == 5
    held = owner.get(branch).ok()
    assert (held["state"], held["parent"], held["branches"], held["rows"]) == ("Prepared", "x", None, 2)
    for verb in (member.commit, member.rollback):
        verb(branch, wait_ms=0).fails("WRONG_STATE")
    for verb in ("check", "look"):
        assert to_branch(member, branch, verb).ok()["state"] == "Prepared"
        to_branch(owner, "x", verb).fails("WRONG_STATE")
    to_branch(member, branch, "prepare", keep="").fails("PARTS_LOST")
    assert shards.counts("t_local") == [0, 0] and member.metrics(r"branches\b") == [1]

    done = owner.commit("x").ok()
    assert (done["heuristic"], done["reason"], done["rows"]) == (None, None, 5)
    assert shards.counts("t_local") == [3, 2] and state(owner, branch) == "Committed" and not shards.staged()
    owner.forget(branch).ok()

    # Rows for the other shard only: the root must not look read-only.
    assert owner.prepared("y", shards.table("t"), SECOND)["parts"] == 1
    reaches(member, branch_of(owner.rollback("y").ok()), "Aborted")
    owner.written("z", shards.table("t"), SECOND)
    owner.commit("z").ok()
    assert shards.counts("t_local") == [3, 4] and not shards.staged()

    # A branch that nobody knows of.
    token = "f" * 32
    alone = f"branch.{token}.n2"
    for xid, fields in (
        (f"branch.{token}.n1", {}),
        ("plain", {}),
        (alone, {"parent": "?"}),
        (alone, {"quorum": -1}),
        (alone, {"user": 1}),
    ):
        to_branch(member, xid, **{"parent": "z", "parent_owner": "n1", **fields}).fails("INVALID_REQUEST")
    to_branch(member, alone, parent="z", parent_owner="n1").ok(201)
    share = stray(member, alone, shards.table("t_local"), token)
    to_branch(member, alone, "prepare", keep=f"{share} share.{token}.missing").fails("PARTS_LOST")
    to_branch(member, alone, "prepare", keep=share).ok()
    assert to_branch(member, alone, "look").ok()["state"] == "Aborted"  # z has another token
    restored = member.request("POST", f"/v1/lost?name=t-{alone}").ok()
    assert (restored["xid"], restored["parent"], restored["rows"]) == (f"{alone}:restored", None, 1)
    member.commit(restored["xid"]).ok()
    assert shards.counts("t_local") == [3, 5]


@pytest.mark.slow
def test_only_operators_may_speak_for_a_root(start_shards):
    ann = (
        "<ann><password>a</password><networks><ip>::/0</ip></networks><profile>default</profile><quota>default</quota>"
        "<allow_databases><database>default</database></allow_databases></ann>"
    )
    shards = start_shards(users=ann)
    branch = branch_of(shards.client.prepared("x", shards.make("t", COLUMNS), BOTH))
    user = Client(shards.nodes[1].url, headers={"X-ClickHouse-User": "ann", "X-ClickHouse-Key": "a"})
    user.request("GET", "/v1/nodes").ok()
    if shards.servers[1].account:  # on 18.16 it has no password, so anybody may see its transactions
        user.get(branch).fails("ACCESS_DENIED")
    to_branch(user, f"branch.{'f' * 32}.n2", parent="x", parent_owner="n1").fails("ACCESS_DENIED")
    for verb in ("prepare", "check", "try", "look"):
        to_branch(user, branch, verb).fails("ACCESS_DENIED")
    shards.client.commit("x").ok()


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_every_shard_is_checked_before_the_decision(shards):
    owner = shards.client
    owner.prepared("x", shards.table("t"), BOTH)
    owner.written("y", shards.table("t"), BOTH)
    rename(shards, 1, "t_local", "away")
    assert "shard 2 (node n2)" in owner.commit("y").fails("SCHEMA_CHANGED").error["message"]
    assert "shard 2 (node n2)" in owner.commit("x").fails("BLOCKED").error["message"]
    root = owner.get("x").ok()
    assert (root["state"], root["blocked"]) == ("Prepared", True) and "t_local" in root["reason"]
    until(lambda: owner.metrics('roots_waiting{node="n2"}') == [1])
    rename(shards, 1, "away", "t_local")
    reaches(owner, "x", "Committed")
    assert shards.counts("t_local") == [3, 2] and owner.metrics('roots_waiting{node="n2"}') == [0]
    owner.commit("y").ok()
    assert shards.counts("t_local") == [6, 4]


@pytest.mark.sample(1)
@pytest.mark.parametrize("rows,outcome,counts", [(BOTH, "mixed", [3, 0]), (SECOND, "rolled_back", [0, 0])])
def test_a_discard_at_the_root_reaches_the_branch(shards, rows, outcome, counts):
    owner = shards.client
    branch = branch_of(owner.prepared("x", shards.table("t"), rows))
    rename(shards, 1, "t_local", "away")
    owner.commit("x").fails("BLOCKED")
    resolve(owner, "x", "discard")
    reaches(owner, "x", "Committed")
    root = owner.get("x").ok()
    assert root["heuristic"] == outcome and branch in root["reason"]
    assert owner.get(branch).ok()["discarded_rows"] == 2
    rename(shards, 1, "away", "t_local")
    assert shards.counts("t_local") == counts


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("altered", [(0, 1), (0,), (1,)])
def test_a_conversion_at_the_root_reaches_the_branch(shards, altered):
    owner = shards.client
    owner.prepared("x", shards.table("t"), BOTH)
    for place in altered:
        shards.servers[place].query(f"ALTER TABLE {shards.table('t_local')} MODIFY COLUMN s FixedString(3)")
    owner.commit("x").fails("BLOCKED")
    assert resolve(owner, "x", "convert", dry_run=True).ok()["state"] == "Prepared"
    assert shards.counts("t_local") == [0, 0]
    done = resolve(owner, "x", "convert").ok()
    assert (done["state"], done["heuristic"]) == ("Committed", None) and shards.counts("t_local") == [3, 2]
    assert owner.list(unfinished=1, branches=1).ok()["transactions"] == []


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "change", ["ALTER TABLE {} MODIFY COLUMN s UInt8", "RENAME TABLE {} TO {}"]
)
def test_a_conversion_that_a_branch_cannot_follow_decides_nothing(shards, change):
    owner, local = shards.client, shards.table("t_local")
    owner.prepared("x", shards.table("t"), BOTH)
    shards.servers[0].query(f"ALTER TABLE {local} MODIFY COLUMN s FixedString(3)")
    shards.servers[1].query(change.format(local, shards.table("away")))
    owner.commit("x").fails("BLOCKED")
    for dry_run in (True, False):
        answer = resolve(owner, "x", "convert", dry_run=dry_run).fails("BLOCKED")
        assert "cannot convert the staged rows: shard 2 (node n2)" in answer.error["message"]
    owner.rollback("x").ok()
    until(lambda: owner.list(unfinished=1, branches=1).ok()["transactions"] == [] and not shards.staged())
    assert shards.engines[0].count(local) == 0


@pytest.mark.slow
@pytest.mark.parametrize("place", [0, 1])
def test_nothing_is_decided_while_a_clickhouse_is_down(shards, place):
    owner = shards.client
    for xid in ("x", "y"):
        owner.prepared(xid, shards.table("t"), BOTH)
    shards.servers[place].kill()
    for xid in ("x", "y"):
        answer = owner.commit(xid, wait_ms=1000 if place == 0 else None)
        assert (answer.status, answer["state"]) == ((202, 409)[place], "Prepared"), answer
        assert "ClickHouse" in owner.get(xid).ok()["reason"]
    assert shards.engines[1 - place].count(shards.table("t_local")) == 0
    owner.rollback("y").ok()
    shards.clickhouses.start()
    reaches(owner, "x", "Committed")
    assert shards.counts("t_local") == [3, 2]


def test_a_member_that_is_down(shards):
    owner = shards.client
    owner.written("open", shards.table("t"), BOTH)
    undone = branch_of(owner.prepared("undone", shards.table("t"), BOTH))
    branch = decided_without_n2(shards, "x")
    assert "shard 2 (node n2)" in owner.prepare("open").fails("MEMBER_UNAVAILABLE").error["message"]
    until(lambda: "waiting for shard 2 (node n2)" in owner.commit("x", wait_ms=0).ok(202)["reason"])
    until(lambda: ("missing_node", "x") in findings(owner))
    owner.rollback("undone").ok()
    assert undone in owner.forget("undone").fails("WRONG_STATE").error["message"]
    shards.nodes[1].start()
    for xid, wanted in ((branch, "Committed"), ("x", "Committed"), (undone, "Aborted")):
        reaches(owner, xid, wanted)
    owner.commit("open").ok()
    assert owner.get("x").ok()["heuristic"] is None and shards.counts("t_local") == [6, 4] and not shards.staged()
    owner.forget("undone").ok()


@pytest.mark.slow
def test_an_id_is_freed_right_after_its_rollback(shards):
    for _ in range(10):
        shards.client.written("x", shards.table("t"), BOTH)
        shards.client.rollback("x").ok()
        shards.client.forget("x").ok()


def test_a_rollback_does_not_wait_for_a_frozen_member(shards):
    owner = shards.client
    owner.written("x", shards.table("t"), BOTH)
    shards.nodes[1].freeze()
    until(lambda: "shard 2 (node n2)" in (owner.prepare("x", wait_ms=0).ok(202)["reason"] or ""))
    branch = branch_of(owner.rollback("x", wait_ms=3000).ok())
    shards.nodes[1].thaw()
    reaches(owner, branch, "Aborted")
    assert not shards.staged()


def test_a_member_that_is_gone_for_good(shards):
    owner = shards.client
    undecided = branch_of(owner.prepared("y", shards.table("t"), BOTH))
    discarded = branch_of(owner.prepared("z", shards.table("t"), BOTH))
    branch = decided_without_n2(shards, "x")
    for xid in (branch, undecided, discarded):
        assert abandon(owner, xid).ok()["state"] == "Aborted"
    assert "its root y" in owner.forget(undecided).fails("WRONG_STATE").error["message"]
    reaches(owner, "x", "Committed")
    assert owner.get("x").ok()["heuristic"] == "mixed"
    owner.commit("y").fails("BLOCKED")
    owner.rollback("y").ok()
    assert shards.counts("t_local") == [3, 0]
    owner.commit("z").fails("BLOCKED")
    told = Tool(shards.nodes[0].url)("resolve", "z", "--discard", "--force", "--reason", "lost").out
    assert "its tables lack some of its rows" in told
    assert shards.counts("t_local") == [6, 0]


@pytest.mark.slow
def test_branches_follow_a_dead_owner(start_shards):
    shards = start_shards(**QUICK, retention_ms=1000, sink_retention_ms=1000)
    shards.make("t", COLUMNS)
    owner, member = shards.clients
    undecided = branch_of(owner.prepared("y", shards.table("t"), SECOND))
    branch = decided_without_n2(shards, "x", SECOND)
    shards.nodes[0].bury()
    shards.nodes[1].start()
    reaches(member, branch, "Committed")
    assert shards.counts("t_local") == [0, 2] and state(member, undecided) == "Prepared"

    until(lambda: findings(member) == {("missing_node", undecided)})
    member.begin("clock").ok(201)
    member.rollback("clock").ok()
    until(lambda: member.get("clock").status == 404, "retention")
    assert state(member, branch) == "Committed"  # its root still needs it
    assert abandon(member, "x").ok()["heuristic"] == "hazard"
    assert abandon(member, "y").ok()["state"] == "Aborted"
    until(lambda: member.get(branch).status == member.get(undecided).status == 404, "retention")
    assert shards.counts("t_local") == [0, 2] and not shards.engines[1].staged()


def test_only_the_root_is_ever_idle(start_shards):
    shards = start_shards(each={0: {"idle_timeout_ms": 3000}, 1: {"idle_timeout_ms": 300}})
    owner = shards.client
    owner.written("x", shards.make("t", COLUMNS), BOTH)
    branch = branch_of(owner.get("x").ok())
    reaches(owner, branch, "Aborted")
    assert owner.get(branch).ok()["reason"] == "its root x was rolled back"


def test_a_sink_is_fenced_and_recovered_through_its_roots(shards):
    owner, table = shards.client, shards.table("t")
    branches = {xid: branch_of(owner.prepared(xid, table, BOTH, sink="job", epoch=1)) for xid in ("yes", "no")}
    owner.written("late", table, BOTH, sink="job", epoch=1)
    branches["late"] = branch_of(owner.get("late").ok())
    shards.clients[1].begin("next", sink="job", epoch=2).ok(201)
    owner.prepare("late").fails("FENCED")
    answer = owner.recover("job", 2, ["yes"]).ok()
    assert answer["complete"] and answer["checkpoint"]["xid"] == "yes" and shards.counts("t_local") == [3, 2]
    assert {txn["xid"] for txn in answer["transactions"]} == {"yes", "no", "late", "next"}
    for xid in ("no", "late"):
        reaches(owner, branches[xid], "Aborted")
    assert not shards.staged()


@pytest.mark.slow
def test_the_quorum_holds_on_each_shard(shards):
    """The second replica of a shard is another table on the same server."""
    owner, table = shards.client, shards.make("r", COLUMNS, engine="ReplicatedMergeTree")

    def add_replica(place):
        path = f"/shards/{shards.home.name}/{shards.database}/r_local/{place + 1}"
        shards.engines[place].make("twin", COLUMNS, f"ENGINE = ReplicatedMergeTree('{path}', 'twin') ORDER BY k")

    def commit(xid, **parameters):
        return owner.request("POST", owner.path(xid, "commit", quorum=2, **parameters))

    add_replica(0)
    owner.prepared("asked", table, BOTH)
    owner.written("at-once", table, BOTH)
    for xid, stays in (("asked", "Prepared"), ("at-once", "Initialized")):
        assert "shard 2 (node n2)" in commit(xid).fails("SETTING_REFUSED").error["message"]
        assert (state(owner, xid), owner.get(xid)["blocked"]) == (stays, False)

    add_replica(1)
    shards.servers[1].query(f"SYSTEM STOP FETCHES {shards.table('twin')}")
    for xid in ("begun", "waived"):
        owner.prepared(xid, table, BOTH, quorum=2)
    owner.prepared("late", table, BOTH)
    owner.commit("late").ok()
    until(lambda: "shard 2 (node n2): waiting for a quorum" in (commit("late", wait_ms=300).ok(202)["reason"] or ""))
    for xid in ("asked", "at-once", "begun", "waived"):
        until(
            lambda xid=xid: (
                "shard 2 (node n2): waiting for a quorum" in (commit(xid, wait_ms=300).ok(202)["reason"] or "")
            )
        )
    assert "waived the quorum" in resolve(owner, "waived", "waive_quorum").ok()["reason"]
    shards.servers[1].query(f"SYSTEM START FETCHES {shards.table('twin')}")
    for xid in ("asked", "at-once", "begun", "late"):
        until(lambda xid=xid: commit(xid).status == 200)
    until(lambda: shards.counts("twin") == [15, 10])


def test_a_full_shard_holds_the_prepare_back(shards):
    owner = shards.client
    table = shards.make(
        "full", COLUMNS, order="ORDER BY k SETTINGS parts_to_delay_insert = 2, parts_to_throw_insert = 2"
    )
    shards.servers[1].query(f"SYSTEM STOP MERGES {shards.table('full_local')}")
    owner.written("x", table, BOTH)  # later, ClickHouse would refuse even the check of the caller's grant
    for _ in range(2):
        shards.servers[1].query(f"INSERT INTO {shards.table('full_local')} VALUES (1, 'x')")
    assert "shard 2 (node n2)" in owner.prepare("x").fails("BUSY").error["message"]
    shards.servers[1].query(f"SYSTEM START MERGES {shards.table('full_local')}")
    shards.servers[1].query(f"OPTIMIZE TABLE {shards.table('full_local')} FINAL")
    until(lambda: owner.commit("x").status == 200)
    assert shards.counts("full_local") == [3, 4]


@pytest.mark.slow
def test_root_and_branch_are_restored_after_a_lost_store(shards):
    owner, member = shards.clients
    branch = branch_of(owner.prepared("x", shards.table("t"), BOTH))
    for node in shards.nodes:
        node.stop()
        node.store += "-new"
    for engine in shards.engines:
        (engine.roots()[0] / "chxa" / "owner").unlink()
    for node in shards.nodes:
        node.start()
    assert branch_of(owner.request("POST", "/v1/lost?name=t-x").ok()) == branch
    assert "shard 2 (node n2)" in owner.commit("x").fails("BLOCKED").error["message"]
    assert member.request("POST", f"/v1/lost?name=t-{branch}").ok()["parent"] == "x"
    reaches(owner, "x", "Committed")
    assert owner.get("x").ok()["heuristic"] is None and shards.counts("t_local") == [3, 2]
