# SPDX-License-Identifier: Apache-2.0
"""Whoever follows the advice for a transaction of one node gets every row once."""

import re
import shutil

import pytest

import replicas
from advised import Operator
from python_package import chxa, connect
from rest import until

pytestmark = [pytest.mark.slow, pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite")])]

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree PARTITION BY k ORDER BY tuple()"
ROWS = b"1\n2\n"
WIDEN = "ALTER TABLE {} MODIFY COLUMN k UInt64"


@pytest.fixture
def node(engine, store_name, start_node):
    return start_node(engine, store_name, commit_retry_ms=50, auto_convert="false")


@pytest.fixture
def operator(node):
    return Operator(node.url)


@pytest.fixture
def other(engine):
    return engine.make("other", COLUMNS, "ENGINE = MergeTree ORDER BY tuple()")


@pytest.fixture
def has_once(engine):
    def check(*tables):
        for table in tables:
            assert engine.rows(f"SELECT k FROM {table} ORDER BY k") == [["1"], ["2"]], table
            engine.query(f"TRUNCATE TABLE {table}")

    return check


def blocked_by_an_alter(client, engine, tables):
    client.prepared("x", tables, ROWS)
    engine.query(WIDEN.format(tables[-1]))
    client.commit("x").fails("BLOCKED")


@pytest.mark.parametrize(
    ("xid", "fields", "commit_if", "roll_back_if"),
    [
        ("plain", {}, "nobody will write the rows again", "will be written again"),
        ("xa1:0a:", {}, "the other databases have committed", "the other databases have rolled back"),
        ("day", {"sink": "once:day", "epoch": 1}, "To publish its rows now", "the rows are not wanted"),
        ("job", {"sink": "job", "epoch": 1}, "resumes after these rows", "resumes before these rows"),
    ],
)
def test_prepared_without_its_client(client, operator, table, has_once, xid, fields, commit_if, roll_back_if):
    client.prepared(f"{xid}01", table, ROWS, **fields)
    last = operator.reads(f"{xid}01", "It holds 2 rows").splitlines()[-1]
    assert last.startswith("3. Only if") and roll_back_if in last and "A rollback drops the rows" in last
    operator.types(f"chxa rollback {xid}01")
    client.prepared(f"{xid}02", table, ROWS, **fields)
    operator.follows(f"{xid}02", commit_if)
    has_once(table)


def test_the_next_run_of_a_script(engine, node, client, operator, table, has_once):
    for name in ("kept", "unwanted"):
        client.prepared(name, table, ROWS, sink=f"once:{name}", epoch=1)
        assert "The script can then load again" in operator.reads(name, "the next run of its script commits it")
        if name == "unwanted":
            operator.types(f"chxa rollback {name}")
        with chxa.transaction(connect(node.url, engine), name, compare=False) as txn:
            txn.raw_insert(table, insert_block=ROWS, fmt="TSV")
        has_once(table)


def test_a_sink_starts_again(client, operator, table, has_once):
    client.prepared("x", table, ROWS, sink="job", epoch=1)
    operator.reads("x", "start its client (sink job)")
    assert client.recover("job", 2, ["x"]).ok()["complete"]
    has_once(table)

    client.prepared("passed", table, b"1\n", sink="job", epoch=2)
    client.prepared("later", table, b"2\n", sink="job", epoch=2)
    client.commit("later").ok()
    operator.follows("passed", "Commit it before you start its client")
    assert client.recover("job", 3, ["later"]).ok()["complete"]
    has_once(table)


def test_a_batch_that_a_restart_has_lost(node, client, operator, table, has_once):
    client.written("x", table, ROWS, batch=True)
    node.kill()
    node.start()
    operator.reads("x", "its client rolls it back and writes the rows again")
    client.rollback("x").ok()
    operator.loads(table, ROWS)
    has_once(table)


@pytest.mark.parametrize("discards", [False, True])
def test_an_obstacle_is_removed(engine, client, operator, table, has_once, discards):
    client.prepared("x", table, ROWS)
    obstacle = engine.obstruct("t", client.get("x"))
    client.commit("x").fails("BLOCKED")
    advice = operator.reads("x", "To try at once")
    assert "chxa rollback" not in advice
    if discards:
        operator.follows("x", "give up the rest", status=3)
        advice = operator.reads("x", "an error of the disk gives up no rows")
    assert f"{obstacle.name} into or out of {obstacle.parent}" in operator.shown("x")["why"]
    obstacle.rmdir()
    operator.types(advice.splitlines()[1])
    has_once(table)


@pytest.mark.parametrize("way", ["convert the rows", "drop all its rows", "give up the rest"])
def test_a_table_was_altered(engine, client, operator, table, other, has_once, way):
    blocked_by_an_alter(client, engine, [table, other])
    operator.reads("x", "nothing of it is visible yet")
    assert engine.count(table) == engine.count(other) == 0
    operator.follows("x", way)
    if way == "drop all its rows":
        client.commit("x").fails("WRONG_STATE")
        for each in (table, other):
            operator.loads(each, ROWS)
    elif way == "give up the rest":
        parts = operator.follows("x", "load the rows that were given up").out
        assert len(re.findall(r"^.*_\d+_0 .*given up$", parts, re.MULTILINE)) == 1, parts
        operator.loads(other, ROWS)
    has_once(table, other)


def test_a_view_has_got_the_rows_that_its_source_has_not(engine, client, operator, table, other, has_once):
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {table} AS SELECT k FROM {other}")
    blocked_by_an_alter(client, engine, [other])
    operator.follows("x", "give up the rest")
    assert (engine.count(other), engine.count(table)) == (0, 2)
    operator.loads(other, ROWS, re.search(r"--[\w-]+", operator.reads("x", "has its rows already"))[0])
    has_once(table, other)


@pytest.mark.parametrize("was_loaded", [False, True])
def test_rows_that_were_given_up_are_restored(engine, client, operator, other, has_once, was_loaded):
    client.prepared("x", other, ROWS)
    engine.query(f"DETACH TABLE {other} SYNC")
    client.commit("x").fails("BLOCKED")
    assert "chxa fsck names their folders" in operator.follows("x", "give up the rest").out
    engine.query(f"ATTACH TABLE {other}")
    restored = operator.restores(client, "x")
    if was_loaded:
        operator.loads(other, ROWS)
        operator.reads(restored, "Only if they are all there, roll it back")
        operator.types(f"chxa rollback {restored}")
    else:
        operator.follows(restored, "If they are missing")
    operator.reads("x", "Unless they were restored or loaded since")
    has_once(other)


def test_converted_rows_wait_for_their_transaction(engine, client, operator, table, other, has_once):
    blocked_by_an_alter(client, engine, [table, other])
    obstacle = engine.obstruct("t", client.get("x"))
    operator.follows("x", "convert the rows", status=3)
    assert "Fix what the reason says" in operator.follows("x:converted", "Do not commit it").out
    obstacle.rmdir()
    operator.sees("x", "Committed")
    has_once(table, other)


def test_a_staged_part_is_gone(engine, client, operator, table, has_once):
    client.prepared("x", table, ROWS)
    shutil.rmtree(next((engine.roots()[0] / "chxa" / "t-x").glob("*/checksums.txt")).parent)
    client.commit("x").fails("BLOCKED")
    advice = operator.reads("x", "Fix what the reason says")
    assert "load only the others" in advice and "chxa rollback" not in advice
    operator.follows("x", "give up the rest")
    parts = operator.follows("x", "This command marks the parts").out
    (partition,) = re.findall(r"\b(\d)_\d+_\d+_0 .*given up$", parts, re.MULTILINE)
    operator.loads(table, f"{partition}\n".encode())
    has_once(table)


@pytest.mark.parametrize("end", ["fetched", "waived", "discarding"])
def test_a_quorum_is_awaited(engine, client, operator, table, end):
    pair = replicas.TwoReplicas(engine)
    client.begin("x").ok(201)
    client.write("x", replicas.INSERT.format(pair.here), replicas.ROW, insert_quorum=2).ok()
    client.write("x", replicas.INSERT.format(table), ROWS).ok()
    client.prepare("x").ok()
    if end == "discarding":
        engine.query(f"DROP TABLE {table} SYNC")
        client.commit("x").fails("BLOCKED")
        client.request("POST", client.path("x", "resolve", wait_ms=0), b'{"action": "discard", "reason": "r"}').ok(202)
        operator.reads("x", "An operator gave up the rows")
    replicas.waits(client, "x")
    if end == "waived":
        operator.follows("x", "If a replica never returns")
    else:
        command = operator.reads("x", "To wait for that").splitlines()[1]
        pair.fetch()
        operator.types(command, 5 if end == "discarding" else 0)
    assert client.get("x")["state"] == "Committed"
    assert (engine.count(pair.here), engine.count(pair.there)) == (1, end != "waived")


@pytest.mark.parametrize("state", ["Initialized", "Prepared"])
@pytest.mark.parametrize("was_committed", [False, True])
def test_the_store_has_forgotten_the_end(engine, node, client, operator, table, has_once, home, state, was_committed):
    def copy_store(source, target):
        assert node.stop() == 0
        shutil.copy(source, target)
        node.start()

    store, backup = node.store.removeprefix("sqlite:"), home / "backup"
    (client.prepared if state == "Prepared" else client.written)("x", table, ROWS, sink="job", epoch=1)
    copy_store(store, backup)
    (client.commit if was_committed else client.rollback)("x").ok()
    until(lambda: engine.staged() == [])
    copy_store(backup, store)

    operator.reads("x", "look for its rows in its tables")
    if state == "Prepared" and engine.count(table):
        first, second = operator.reads("x", "The first command reports a blocked commit").splitlines()[1:3]
        operator.types(first, 3)
        operator.types(second)
        operator.reads("x", "load only the others")
    else:
        operator.follows("x", "If none are there" if state == "Prepared" else "In either case")
        operator.reads("x", "Look there before anybody writes them again")
    if engine.count(table) == 0:
        operator.loads(table, ROWS)
    has_once(table)


def test_a_job_gets_its_advice_once(client, operator, table):
    for number in range(3):
        client.prepared(f"x{number}", table, ROWS, sink=f"job.{number}", epoch=1)
    for options in ((), ("--sink", "job.*")):
        listed = operator("list", *options).out
        assert (listed.count("start its client"), listed.count("each of the 3 transactions above")) == (1, 1)
        assert re.search(r"^x0 .*\nx1 .*\nx2 .*\n +next: ", listed, re.MULTILINE), listed
    assert all("start its client" in record["next"] for record in operator.json("list")["transactions"])


def test_forget_names_the_command_for_a_sink(client, operator, table):
    client.written("x", table, ROWS, sink="job.1", epoch=1)
    client.commit("x").ok()
    operator(*re.search(r"chxa (retire \S+)", operator("forget", "job.1", exit=4).err)[1].split(), "--force")
    assert "retire" not in operator("forget", "job.1", exit=4).err
