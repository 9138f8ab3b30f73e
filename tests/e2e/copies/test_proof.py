# SPDX-License-Identifier: Apache-2.0
"""Promised rows are deleted only on proof that an active part has them."""

import pathlib
import re

import pytest

import stored
from advised import Operator
from rest import until
from tool import Tool
from two_replicas import COLUMNS, ROWS, Replicas, pair, rows  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
PARTS = 3  # two in the table, and one of its view


def tell(replicas, place, statement):
    for table in (replicas.table, replicas.sums):
        replicas[place].engine.query(statement.format(table))


def committed_alone(replicas, xid="x", first=0):
    """No other replica fetches it. Returns its copy."""
    for place in range(1, len(replicas.machines)):
        tell(replicas, place, "SYSTEM STOP FETCHES {}")
    copy = replicas.prepared(xid, first)["copy"]
    replicas[0].client.commit(xid).ok()
    return copy


def number_at(machine, what, table, condition="1"):
    where = f"database = '{machine.shards.database}' AND {condition}"
    return int(machine.engine.value(f"SELECT {what} FROM system.{table} WHERE {where}"))


def remove_znodes(machine, *folders):
    """The children of these folders of each table; or, without any, the tables themselves."""
    query = f"SELECT zookeeper_path FROM system.replicas WHERE database = '{machine.shards.database}'"
    with stored.opened(machine.node.store) as store:
        for (path,) in machine.engine.rows(query):
            inner = [f"{path}/{one}/{name}" for one in folders for name in store.zk.get_children(f"{path}/{one}")]
            for each in inner if folders else [path]:
                store.zk.delete(each, recursive=True)


def restore(replicas, *places):
    for statement in ("SYSTEM RESTART REPLICA {}", "SYSTEM RESTORE REPLICA {}"):
        for place in places:
            tell(replicas, place, statement)


def say_anew(machine):
    """Does what a plain `chxa list` says, until it is empty."""
    chxa, said = Tool(machine.node.url), set()

    def is_empty():
        listed = chxa.json("list")["transactions"]
        for path, line in set(re.findall(r"the file (\S+/journal)\. .* If not: '([^']*)'", str_of(listed))) - said:
            said.add((path, line))
            with pathlib.Path(path).open("a") as journal:
                journal.write(f"\n{line}\n")
        return said and not listed

    until(is_empty, lambda: chxa("list", "--branches").out, seconds=150, pause=1)


def str_of(listed):
    return "\n".join(record["why"] for record in listed)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("empty_part", ["stays", "is dropped", "is merged"])
@pytest.mark.parametrize("n_replicas", [2, 3])
def test_an_offer_that_comes_after_the_empty_part_proves_nothing(start_machines, n_replicas, empty_part):
    """The copy's node is frozen until ClickHouse has gone through it, so it cannot change the order."""
    replicas = Replicas(start_machines(1, n_replicas, commit_retry_ms=100))
    for place in range(n_replicas):
        tell(replicas, place, "ALTER TABLE {} MODIFY SETTING remove_empty_parts = 0")
    owner, keeper = replicas[0], replicas.machines.named(committed_alone(replicas)["node"])
    replicas.unlock(0, disks=True)
    until(lambda: len(keeper.engine.detached("t_local") + keeper.engine.detached("sums_local")) == PARTS, "the offers")
    keeper.node.freeze()
    if n_replicas == 2:
        loser = owner
        owner.replace("n1")
    else:
        loser = replicas[3 - keeper.place]
        owner.drop_replica()
        tell(replicas, loser.place, "SYSTEM START FETCHES {}")
    until(lambda: number_at(loser, "count()", "parts", "active AND rows = 0") == PARTS, seconds=200, pause=0.5)
    loser.engine.query(f"INSERT INTO {replicas.table} FORMAT TSV\n{rows(ROWS).decode()}")
    if empty_part == "is dropped":
        query = f"SELECT table, name FROM system.parts WHERE database = '{replicas.shards.database}' AND rows = 0"
        for table, name in loser.engine.rows(query):
            loser.engine.query(f"ALTER TABLE {replicas.shards.table(table)} DROP PART '{name}'")
    elif empty_part == "is merged":
        tell(replicas, loser.place, "OPTIMIZE TABLE {} FINAL")
    refusals = "SELECT sum(value) FROM system.errors WHERE name = 'CHECKSUM_DOESNT_MATCH'"
    before = int(keeper.engine.value(refusals))
    tell(replicas, keeper.place, "SYSTEM START FETCHES {}")
    if empty_part == "stays":
        until(lambda: int(keeper.engine.value(refusals)) >= before + PARTS, "ClickHouse to refuse the offers")
    keeper.node.thaw()
    for machine in (keeper, loser):
        replicas.has(2 * ROWS, machine.place)
    replicas.is_clean(keeper.place)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("fate", ["restored", "restored alone", "queue emptied", "detached"])
def test_an_empty_queue_proves_nothing(pair, fate):  # noqa: F811
    other = pair[1]
    tell(pair, 0, "SYSTEM STOP REPLICATED SENDS {}")
    copy = committed_alone(pair)["id"]
    until(lambda: number_at(other, "count()", "replication_queue") == PARTS)
    if fate == "restored alone":
        pair.unlock(0, disks=True)
    if fate == "queue emptied":
        remove_znodes(other, f"replicas/{other.server.replica}/queue")
        tell(pair, 1, "SYSTEM RESTART REPLICA {}")
    elif fate == "detached":
        tell(pair, 1, "ALTER TABLE {} DETACH PARTITION ALL")
    else:
        remove_znodes(other)
        restore(pair, *((1,) if fate == "restored alone" else (1, 0)))
        other.engine.query(f"INSERT INTO {pair.table} FORMAT TSV\n{rows(ROWS).decode()}")  # under the old names
        tell(pair, 1, "OPTIMIZE TABLE {} FINAL")
    until(lambda: "waits for an operator" in (other.client.get("x")["reason"] or ""), lambda: other.client.get(copy))
    shown = Operator(other.node.url).follows("x", "see what is left of them").out
    assert copy in shown and "Do what the reason says" in shown
    assert copy in other.client.request("GET", "/ui/").ok().body.decode()
    assert len(other.engine.staged_parts()) == PARTS
    if fate.startswith("restored"):
        say_anew(other)
        pair.has(2 * ROWS, 1)
        pair.is_clean(1)
        assert other.client.get("x")["reason"] is None


@pytest.mark.sample(1)
@pytest.mark.parametrize("fate", ["restored at the owner", "truncated", "renamed", "created again", "forgotten"])
def test_a_copy_ends_by_itself_on_proof(pair, fate):  # noqa: F811
    owner, other = pair[0], pair[1]
    tell(pair, 1, "SYSTEM STOP FETCHES {}")
    if fate == "forgotten":
        for place in range(2):
            tell(pair, place, "ALTER TABLE {} MODIFY SETTING old_parts_lifetime = 0, cleanup_delay_period = 1")
    copy = pair.prepared("x")["copy"]["id"]
    other.node.bury()
    owner.client.commit("x").ok()
    if fate == "restored at the owner":
        remove_znodes(other)
        restore(pair, 0, 1)
    elif fate == "truncated":
        tell(pair, 0, "TRUNCATE TABLE {}")
    elif fate == "created again":
        create = other.engine.query(f"SHOW CREATE TABLE {pair.sums} FORMAT TSVRaw")
        other.engine.query(f"DROP TABLE {pair.sums} SYNC")
        other.engine.query(create)
    elif fate == "forgotten":
        tell(pair, 0, "OPTIMIZE TABLE {} FINAL")
    tell(pair, 1, "SYSTEM START FETCHES {}")
    tell(pair, 1, "SYSTEM SYNC REPLICA {}")
    pair.has(0 if fate == "truncated" else ROWS, 1)
    if fate == "renamed":
        other.engine.query(f"RENAME TABLE {pair.table} TO {pair.shards.table('other_name')}")
    elif fate == "forgotten":
        remove_znodes(other, "log", "blocks")
        until(lambda: not any(number_at(one, "count()", "parts", "NOT active") for one in (owner, other)), pause=1)
    other.node.spawn()
    other.node.wait_up()
    until(lambda: other.client.get(copy)["state"] != "Prepared", lambda: other.client.get(copy), pause=0.5)
    until(lambda: other.engine.staged() == [], other.engine.staged)
    assert other.client.get(copy)["state"] == "Committed"


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("owner_is_lost", [False, True])
def test_rows_that_were_moved_keep_their_copy_until_they_arrive(pair, owner_is_lost):  # noqa: F811
    owner, other = pair[0], pair[1]
    pair.shards.make("final", COLUMNS, "PARTITION BY k % 2 ORDER BY k", key="k", engine="ReplicatedMergeTree")
    final = pair.shards.table("final_local")
    owner.engine.query(f"SYSTEM STOP REPLICATED SENDS {final}")
    copy = committed_alone(pair)["id"]
    other.engine.query(f"SYSTEM START FETCHES {pair.sums}")
    for partition in range(2):
        owner.engine.query(f"ALTER TABLE {pair.table} MOVE PARTITION {partition} TO TABLE {final}")
    other.client.wait_for_more(r'step_seconds_count\{op="cover",step="losses"', 4)
    assert other.client.get(copy)["state"] == "Prepared"
    if owner_is_lost:
        pair.unlock(0, disks=True)
        until(lambda: "moved to another table" in (other.client.get("x")["reason"] or ""))
        say_anew(other)
        pair.has(ROWS, 1)
    else:
        owner.engine.query(f"SYSTEM START REPLICATED SENDS {final}")
        pair.is_clean(1)
        assert (other.engine.count(final), other.engine.count(pair.table)) == (ROWS, 0)


DELETES = {
    "mutation": "ALTER TABLE {} DELETE WHERE k < 5 SETTINGS mutations_sync = 1",
    "patch": "DELETE FROM {} WHERE k < 5 SETTINGS lightweight_delete_mode = 'lightweight_update_force'",
}


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("way", DELETES)
def test_deleted_rows_do_not_come_back_unasked(pair, way):  # noqa: F811
    owner, other = pair[0], pair[1]
    if way == "patch":
        settings = "enable_block_number_column = 1, enable_block_offset_column = 1"
        pair.shards.query_all(f"ALTER TABLE {pair.table} MODIFY SETTING {settings}")
    committed_alone(pair)
    owner.engine.query(DELETES[way].format(pair.table))
    other.node.bury()
    owner.lose()
    owner.drop_replica()
    tell(pair, 1, "SYSTEM START FETCHES {}")
    until(lambda: number_at(other, "sum(lost_part_count)", "replicas") >= PARTS, seconds=200, pause=0.5)
    other.node.spawn()
    other.node.wait_up()
    until(lambda: "repeat each DELETE" in (other.client.get("x")["reason"] or ""), lambda: other.client.get("x"))
    assert other.engine.count(pair.table) == 0


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize(("engine", "final"), [("Replacing", "1\t-1"), ("Collapsing", "")])
def test_lost_rows_do_not_overtake_newer_ones_unasked(start_machines, engine, final):
    owner, other = machines = start_machines(1, 2, commit_retry_ms=100)
    shards, sign = machines.shards, ", s" if engine == "Collapsing" else ""
    table, path = shards.table("t"), f"/ordered/{shards.home.name}"
    shards.query_all(
        f"CREATE TABLE {table} (k UInt64, s Int8) "
        f"ENGINE = Replicated{engine}MergeTree('{path}', '{{replica}}'{sign}) ORDER BY k"
    )
    owner.engine.query(f"SYSTEM STOP REPLICATED SENDS {table}")
    owner.client.prepared("x", table, b"1\t1\n", copies=2)
    owner.client.commit("x").ok()
    other.node.bury()
    owner.lose()
    owner.drop_replica()
    other.engine.query(f"INSERT INTO {table} VALUES (1, -1)")
    until(lambda: number_at(other, "sum(lost_part_count)", "replicas"), seconds=200, pause=0.5)
    other.node.spawn()
    other.node.wait_up()
    until(lambda: "goes by that order" in (other.client.get("x")["reason"] or ""), lambda: other.client.get("x"))
    assert other.engine.value(f"SELECT * FROM {table} FINAL") == final
    say_anew(other)
    until(lambda: other.engine.value(f"SELECT * FROM {table} FINAL") == "1\t1")
    if engine == "Replacing":
        other.engine.query(f"INSERT INTO {table} SETTINGS insert_deduplicate = 0 VALUES (1, -1)")
        assert other.engine.value(f"SELECT * FROM {table} FINAL") == final


@pytest.mark.slow
def test_a_copy_whose_tables_are_created_again_everywhere_moves_to_lost(pair):  # noqa: F811
    copy = committed_alone(pair)["id"]
    for table in (pair.table, pair.sums):
        create = pair[0].engine.query(f"SHOW CREATE TABLE {table} FORMAT TSVRaw")
        pair.shards.query_all(f"DROP TABLE {table} SYNC")
        pair.shards.query_all(create)
    until(lambda: f"lost/t-{copy}" in pair[1].engine.staged(), lambda: pair[1].client.get(copy))
    assert pair.seen(1) == (0, 0, 0)


@pytest.mark.slow
def test_a_copy_that_its_commit_has_given_up_stays_until_that_has_ended(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    copy = pair.prepared("x")["copy"]["id"]
    owner.engine.query(f"ALTER TABLE {pair.table} ADD COLUMN w UInt8 SETTINGS alter_sync = 2")
    tell(pair, 1, "SYSTEM STOP FETCHES {}")
    owner.client.commit("x", wait_ms=0)
    until(lambda: "waiting for a quorum" in (owner.client.get("x")["reason"] or ""))
    other.client.wait_for_more(r'step_seconds_count\{op="copy_look",step="cover"', 2)
    assert other.client.get(copy)["state"] == "Prepared"
    pair.unlock(0, disks=True)
    other.client.request("POST", other.client.path("x", "abandon", reason="lost")).ok()
    until(lambda: f"lost/t-{copy}" in other.engine.staged(), other.engine.staged)


@pytest.mark.slow
@pytest.mark.parametrize("first", ["the owner", "the other"])
def test_a_commit_without_copies_notices_a_restore_while_it_waits(pair, first):  # noqa: F811
    owner, other = pair[0], pair[1]
    tell(pair, 1, "SYSTEM STOP FETCHES {}")
    pair.prepared("x", copies=1, quorum=2)
    owner.client.commit("x", wait_ms=0)
    until(lambda: "waiting for a quorum" in (owner.client.get("x")["reason"] or ""))
    waited = owner.client.get("x")["in_state_ms"]
    until(lambda: owner.client.get("x")["in_state_ms"] > max(waited + 1000, 5000), pause=0.3)
    remove_znodes(other)
    restore(pair, *((0, 1) if first == "the owner" else (1, 0)))
    other.engine.query(f"INSERT INTO {pair.table} FORMAT TSV\n{rows(ROWS).decode()}")  # under the old names
    until(lambda: owner.client.get("x")["state"] == "Committed", lambda: owner.client.get("x"))
    assert owner.client.get("x")["heuristic"] == (None if first == "the owner" else "hazard")
    if first == "the other":
        until(lambda: "lost/t-x" in owner.engine.staged(), owner.engine.staged)
        Tool(owner.node.url)("restore", "t-x", "--node", "n1")
        owner.client.commit("x:restored").ok()
    pair.has(2 * ROWS, 1)
