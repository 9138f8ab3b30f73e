# SPDX-License-Identifier: Apache-2.0
"""A job reads a table and removes its rows. Its node dies after the decision, and a neighbour inserts meanwhile."""

import functools

import pytest

import days
import life as lives
from crash_stories import life  # noqa: F401
from operator_calls import post
from rest import until
from shard_stories import pair  # noqa: F401
from sql_session import keys

pytestmark = [pytest.mark.own_account, pytest.mark.parametrize("engine_name", ["25.8"])]

REWRITE = "INSERT INTO {0} SETTINGS chxa_overwrite = 'all' SELECT k + 10 FROM {0}"
DISCARD = {"action": "discard", "reason": "new rows"}
one_node = pytest.mark.parametrize("store_name", ["sqlite"])


@pytest.fixture(autouse=True)
def as_deleter(monkeypatch):
    monkeypatch.setattr(lives, "Client", functools.partial(lives.Client, headers=days.DELETER))


def prepare(client, *statements, xid="x"):
    client.begin(xid).ok(201)
    for number, statement in enumerate(statements):
        client.write(xid, statement, b"", str(number)).ok()
    client.prepare(xid).ok()


def start_move(life, engine, removal, place):  # noqa: F811
    inbox, archive = (engine.make(name, "k UInt32", "ENGINE = MergeTree ORDER BY k") for name in ("inbox", "archive"))
    engine.query(f"INSERT INTO {inbox} VALUES (1)")
    prepare(life.client, f"INSERT INTO {archive} SELECT k FROM {inbox}", removal.format(inbox))
    life.dies_in(place, lambda client: client.commit("x"))
    return inbox, archive


def give_up_when_blocked(client, xid):
    until(lambda: "rows were added" in (client.get(xid).ok()["reason"] or ""), lambda: client.get(xid))
    assert "chxa resolve --discard" in client.get(xid)["reason"]
    post(client, xid, "resolve", DISCARD).ok((200, 202))
    until(lambda: client.get(xid).ok()["state"] == "Committed")
    assert client.get(xid)["heuristic"] == "hazard"


@pytest.mark.sample(2)
@one_node
@pytest.mark.parametrize(
    "removal,place,left",
    [
        ("DELETE FROM {} WHERE k < 5", "commit.decide:after", [1, 2]),
        ("TRUNCATE TABLE {}", "commit.decide:after", [1, 2]),
        ("TRUNCATE TABLE {}", "commit.seal:before", [2]),
        (REWRITE, "commit.mark:after", [1, 2]),
        (REWRITE, "commit.seal:before", [2, 11]),
    ],
)
def test_the_new_row_stays(life, engine, removal, place, left):  # noqa: F811
    inbox, archive = start_move(life, engine, removal, place)
    engine.query(f"INSERT INTO {inbox} VALUES (2)")
    life.start()
    give_up_when_blocked(life.client, "x")
    assert (keys(engine, inbox), keys(engine, archive)) == (left, [1])


@pytest.mark.sample(2)
@one_node
@pytest.mark.parametrize(
    "removal,place,added,left",
    [
        ("DELETE FROM {} WHERE k < 5", "commit.decide:after", [7], [7]),
        ("DELETE FROM {} WHERE k < 5", "commit.enter:before", [2], [2]),
        (REWRITE, "commit.seal:before", [], [11]),
    ],
)
def test_other_rows_do_not_stop_it(life, engine, removal, place, added, left):  # noqa: F811
    inbox, archive = start_move(life, engine, removal, place)
    for key in added:
        engine.query(f"INSERT INTO {inbox} VALUES ({key})")
    life.start()
    assert life.call(lambda client: client.commit("x")).ok()["heuristic"] is None
    assert (keys(engine, inbox), keys(engine, archive)) == (left, [1])


@pytest.mark.sample(2)
@one_node
@pytest.mark.parametrize("kind", ["ReplacingMergeTree", "ReplicatedReplacingMergeTree('/moves/{database}', 'r')"])
@pytest.mark.parametrize("upserts", [False, True])
def test_new_parts_that_were_merged(life, engine, kind, upserts):  # noqa: F811
    """The number of rows shows neither that these are the commit's own, nor that they are not."""
    table = engine.make("t", "k UInt32, v UInt32", f"ENGINE = {kind} ORDER BY k")
    engine.query(f"INSERT INTO {table} VALUES (1, 1)")
    rewrite = f"INSERT INTO {table} SETTINGS chxa_overwrite = 'all' SELECT k, 2 FROM {table}"
    prepare(life.client, rewrite, *[] if upserts else [f"INSERT INTO {table} VALUES (1, 3)"])
    life.dies_in("commit.seal:before", lambda client: client.commit("x"))
    if upserts:
        engine.query(f"INSERT INTO {table} VALUES (1, 3)")
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    life.start()
    if upserts:
        give_up_when_blocked(life.client, "x")
    else:
        assert life.call(lambda client: client.commit("x")).ok()["heuristic"] is None
    assert engine.value(f"SELECT v FROM {table} FINAL") == "3"


@one_node
@pytest.mark.parametrize("place,added,left", [("commit.mark:after", [2], [2]), ("commit.seal:before", [], [10])])
def test_a_table_that_was_empty(life, engine, place, added, left):  # noqa: F811
    table = engine.make("t", "k UInt32", "ENGINE = MergeTree ORDER BY k")
    prepare(life.client, f"INSERT INTO {table} SETTINGS chxa_overwrite = 'all' SELECT count() + 10 FROM {table}")
    life.dies_in(place, lambda client: client.commit("x"))
    for key in added:
        engine.query(f"INSERT INTO {table} VALUES ({key})")
    life.start()
    if added:
        give_up_when_blocked(life.client, "x")
    else:
        assert life.call(lambda client: client.commit("x")).ok()["heuristic"] is None
    assert keys(engine, table) == left


@one_node
@pytest.mark.parametrize("place,added", [("commit.mark:after", [3, 4]), ("commit.replace:after", [])])
def test_merged_parts_in_a_new_partition(life, engine, place, added):  # noqa: F811
    table = engine.make("t", "k UInt32", "ENGINE = MergeTree ORDER BY k")
    prepare(life.client, f"TRUNCATE TABLE {table}", *(f"INSERT INTO {table} VALUES ({key})" for key in (1, 2)))
    life.dies_in(place, lambda client: client.commit("x"))
    for key in added:
        engine.query(f"INSERT INTO {table} VALUES ({key})")
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    life.start()
    if added:
        give_up_when_blocked(life.client, "x")
    else:
        assert life.call(lambda client: client.commit("x")).ok()["heuristic"] is None
    assert keys(engine, table) == (added or [1, 2])


@one_node
def test_rows_that_are_converted_first(life, engine):  # noqa: F811
    table = engine.make("t", "k UInt32, v UInt32 DEFAULT 1", "ENGINE = MergeTree ORDER BY k")
    engine.query(f"INSERT INTO {table} (k) VALUES (1)")
    prepare(life.client, f"INSERT INTO {table} SETTINGS chxa_overwrite = 'all' SELECT k + 10, v FROM {table}")
    life.dies_in("commit.decide:after", lambda client: client.commit("x"))
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v UInt64 DEFAULT 2", settings={"mutations_sync": 1})
    engine.query(f"INSERT INTO {table} (k) VALUES (2)")
    life.start()
    until(lambda: "x:converted" in (life.client.get("x").ok()["reason"] or ""), lambda: life.client.get("x"))
    give_up_when_blocked(life.client, "x:converted")
    until(lambda: life.client.get("x").ok()["state"] == "Committed")
    assert (life.client.get("x")["heuristic"], keys(engine, table)) == ("hazard", [1, 2])


@one_node
def test_the_next_run_does_not_copy_the_rows_again(life, engine):  # noqa: F811
    inbox, archive = start_move(life, engine, "TRUNCATE TABLE {}", "commit.decide:after")
    engine.query(f"INSERT INTO {inbox} VALUES (2)")
    life.start()
    until(lambda: life.client.get("x").ok()["reason"])
    move = f"INSERT INTO {archive} SELECT k FROM {inbox}", f"TRUNCATE TABLE {inbox}"
    prepare(life.client, *move, xid="second")
    assert "end that commit first" in life.client.commit("second").fails("BLOCKED").error["message"]
    give_up_when_blocked(life.client, "x")
    life.client.commit("second").fails("BLOCKED")
    life.client.rollback("second").ok()
    engine.query(f"DELETE FROM {inbox} WHERE k = 1")
    prepare(life.client, *move, xid="third")
    life.client.commit("third").ok()
    assert (keys(engine, inbox), keys(engine, archive)) == ([], [1, 2])


@one_node
def test_a_removal_that_is_only_late(life, engine):  # noqa: F811
    table = engine.make("t", "k UInt32", "ENGINE = MergeTree ORDER BY k")
    prepare(life.client, f"DELETE FROM {table} WHERE k > (SELECT count() FROM {table})")
    life.arm("commit.bar:before:delay=3000")
    life.client.request("POST", life.client.path("x", "commit", wait_ms=0))
    until(lambda: life.client.get("x").ok()["state"] == "Committing")
    engine.query(f"INSERT INTO {table} VALUES (2)")
    give_up_when_blocked(life.client, "x")
    assert keys(engine, table) == [2]


@pytest.mark.parametrize("role", ["member"])
def test_a_shard_remembers_the_read(pair):  # noqa: F811
    shards = pair.shards
    inbox, archive = (shards.make(name, "k UInt32") for name in ("inbox", "archive"))
    local, there = shards.table("inbox_local"), shards.engines[1]
    shards.query_all(f"INSERT INTO {local} VALUES (2)")
    move = f"INSERT INTO {archive} SELECT k FROM {inbox}", f"DELETE FROM {local} ON CLUSTER 'all' WHERE k > 0"
    prepare(pair.owner.client, *move)
    pair.member.arm("commit.decide:after")
    pair.owner.client.request("POST", pair.owner.client.path("x", "commit", wait_ms=1000))
    pair.member.dead()
    there.query(f"INSERT INTO {local} VALUES (4)")
    pair.member.start()
    give_up_when_blocked(pair.owner.client, "x")
    assert keys(there, local) == [2, 4]
    assert (shards.counts("inbox_local"), sum(shards.counts("archive_local"))) == ([0, 2], 2)
