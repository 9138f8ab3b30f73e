# SPDX-License-Identifier: Apache-2.0
"""The node checks each reload: it may not empty what it names, or leave a view's old rows, unless it says so."""

import pytest

from days import COLUMNS, LAYOUT, begin, deleter, held, insert, make, old, rows, staged
from sql_session import Session

NO_ROWS = "SELECT 1, 1, 1 WHERE 0"


def refusal(session, *statements):
    """Runs the statements in a transaction whose COMMIT must fail, and returns the error."""
    session.run("BEGIN", *statements)
    reply = session.send("COMMIT")
    session.send("ROLLBACK")
    assert reply.status != 200, statements
    return f"{reply.headers['X-Chxa-Error']}: {reply.body.decode()}"


def add_view(engine, source, name="daily", where="1"):
    table = make(engine, name, days=(1,))
    view = engine.table(name + "_view")
    engine.query(f"CREATE MATERIALIZED VIEW {view} TO {table} AS SELECT * FROM {source} WHERE {where}")
    return table


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.both_pairs
@pytest.mark.parametrize("removal", ["chxa_overwrite = '1'", "chxa_delete = 'day = 1'"])
def test_an_empty_source_in_sql(engine, node, removal):
    table, session = make(engine, "t", "ReplicatedMergeTree"), Session(node, user="admin")
    reload = f"INSERT INTO {table} {NO_ROWS} SETTINGS {removal}"
    assert "chxa_allow_empty = 1" in refusal(session, reload)
    assert "chxa_allow_empty = 1" in refusal(session, f"{reload}, chxa_views = 'skip'")
    assert b"chxa_allow_empty = 1" in session.send(reload).body  # without BEGIN
    for kind in "CSV", "TabSeparated":
        empty_file = f"INSERT INTO {table} SETTINGS {removal}, chxa_views = 'skip' FORMAT {kind}\n"
        assert "chxa_allow_empty = 1" in refusal(session, empty_file)
    assert held(engine, table) == old(1, 2, 3)
    session.run("BEGIN", reload, f"INSERT INTO {table} VALUES (1, 1, 1)", "COMMIT")
    assert held(engine, table) == {(1, 1): 1} | old(2, 3)
    session.run(f"{reload}, chxa_allow_empty = 1")
    assert held(engine, table) == old(2, 3)
    session.run(reload.replace("1'", "9'"))  # it removes nothing
    assert held(engine, table) == old(2, 3)


@pytest.mark.slow
def test_statements_work_as_in_clickhouse_unless_they_ask(engine, node):
    table, session = make(engine, "t"), Session(node, user="admin")
    daily = add_view(engine, table)
    removals = f"DELETE FROM {table} WHERE day = 1", f"ALTER TABLE {table} DROP PARTITION 2", f"TRUNCATE {table}"
    for removal, left in zip(removals, (old(2, 3), old(3), {})):
        empty = f"INSERT INTO {table} {NO_ROWS}"
        skipping = f"{empty} SETTINGS chxa_views = 'skip'"
        assert "EMPTY_RELOAD" in refusal(session, f"{removal} SETTINGS chxa_allow_empty = 0", skipping)
        session.run("BEGIN", removal, empty, "COMMIT")
        assert held(engine, table) == left
    session.run("BEGIN", removals[0], f"INSERT INTO {table} VALUES (1, 1, 1)", "COMMIT")
    assert held(engine, daily) == old(1) | {(1, 1): 1}


@pytest.mark.slow
def test_rest_and_a_restart(engine, node):
    table, other, admin = make(engine, "t"), make(engine, "other"), deleter(node.url)
    xid = staged(admin, table, "1,2", rows(1, 1), allow_empty=None)
    admin.write(xid, insert(other), b"", delete="day = 1").ok()  # as from an empty file
    node.stop()
    admin = deleter(node.start().url)
    for end in admin.prepare, admin.commit:
        end(xid).fails("EMPTY_RELOAD")
    admin.write(xid, insert(table), b"", overwrite="1,2", allow_empty=1).ok()
    assert b"other, which gets no rows" in admin.commit(xid).body
    assert held(engine, table) == held(engine, other) == old(1, 2, 3)
    admin.write(xid, insert(other), rows(1, 1)).ok()
    admin.commit(xid).ok()
    assert [held(engine, table), held(engine, other)] == [{(1, 1): 3} | old(3), {(1, 1): 3} | old(2, 3)]


def lagging(engine, admin, condition):
    """Returns a replica that has yet to fetch a row of day 1, and a reload of it without rows."""
    path = f"ENGINE = ReplicatedMergeTree('/reload/{engine.name}/{engine.database}', '{{}}') {LAYOUT}"
    here, there = (engine.make(name, COLUMNS, path.format(name)) for name in ("here", "there"))
    engine.query(f"SYSTEM STOP FETCHES {here}")
    engine.query(f"INSERT INTO {there} VALUES (1, 0, 0)")
    engine.query(f"SYSTEM SYNC REPLICA {here} PULL")
    xid = begin(admin)
    admin.write(xid, insert(here), b"", delete=condition).ok()
    return here, xid


@pytest.mark.slow
def test_a_replica_that_lacks_the_matching_rows(engine, node):
    admin = deleter(node.url)
    here, xid = lagging(engine, admin, "day = 1")
    assert "has not fetched" in admin.prepare(xid).fails("BUSY").error["message"]
    engine.query(f"SYSTEM START FETCHES {here}")
    engine.query(f"SYSTEM SYNC REPLICA {here}")
    admin.prepare(xid).fails("EMPTY_RELOAD")
    admin.rollback(xid).ok()


@pytest.mark.both_pairs
def test_a_replica_that_lacks_other_rows(engine, node):
    admin = deleter(node.url)
    here, xid = lagging(engine, admin, "day = 5")
    admin.commit(xid, wait_ms=300).ok(202)
    engine.query(f"SYSTEM START FETCHES {here}")
    admin.commit(xid).ok()
    assert held(engine, here) == {(1, 0): 1}


def test_the_old_rows_of_a_view_alone_count(engine, node):
    """The day has left the table, but not its sums."""
    table, session = make(engine, "t", days=(2,)), Session(node, user="admin")
    daily = add_view(engine, table)
    reload = f"DELETE FROM {daily} WHERE day = 1", f"INSERT INTO {table} {NO_ROWS} SETTINGS chxa_delete = 'day = 1'"
    assert "daily, which gets no rows" in refusal(session, *reload)
    assert held(engine, daily) == old(1)


@pytest.mark.slow
def test_a_view_that_gets_no_rows(engine, node):
    table, session = make(engine, "t"), Session(node, user="admin")
    daily = add_view(engine, table, where="k > 50")
    reload = f"INSERT INTO {table} SETTINGS chxa_delete = 'day = 1' VALUES (1, 1, 1)"
    assert f"materialized views: {engine.database}.daily." in refusal(session, reload)
    deleting = f"DELETE FROM {table} WHERE day = 1 SETTINGS chxa_allow_empty = 1"
    assert "TARGET_HAS_VIEWS" in refusal(session, deleting, f"INSERT INTO {table} {NO_ROWS}")
    session.run("BEGIN", f"DELETE FROM {daily} WHERE day = 1", reload, "COMMIT")
    assert [held(engine, table), held(engine, daily)] == [{(1, 1): 1} | old(2, 3), {}]


def prepared_for_nothing(admin, table, day, removal):
    """Returns a prepared reload without rows, of a day that has none."""
    xid = begin(admin)
    value = f"day = {day}" if removal == "delete" else str(day)
    admin.write(xid, insert(table), b"", **{removal: value}).ok()
    admin.prepare(xid).ok()
    return xid


def expect_late_rows(admin, xid):
    error = admin.commit(xid).fails("BLOCKED").error
    assert "allow_empty" in error["message"] and "rows_changed" in admin.get(xid)["causes"]
    admin.rollback(xid).ok()


@pytest.mark.slow
@pytest.mark.parametrize("removal", ["overwrite", "delete"])
def test_rows_that_arrive_after_the_prepare(engine, node, removal):
    table, admin = make(engine, "t", days=(2,)), deleter(node.url)
    late, harmless = (prepared_for_nothing(admin, table, day, removal) for day in (1, 5))
    node.stop()
    engine.query(f"INSERT INTO {table} VALUES (1, 1, 1)")
    admin = deleter(node.start().url)
    expect_late_rows(admin, late)
    admin.commit(harmless).ok()
    assert held(engine, table) == {(1, 1): 1} | old(2)


@pytest.mark.both_pairs
def test_a_partition_whose_rows_are_all_deleted(engine, node):
    table, session = make(engine, "t"), Session(node, user="admin")
    engine.query(f"ALTER TABLE {table} MODIFY SETTING max_bytes_to_merge_at_max_space_in_pool = 1")
    engine.query(f"DELETE FROM {table} WHERE day = 1 OR k = 0")
    reload = f"INSERT INTO {table} {NO_ROWS} SETTINGS chxa_overwrite = '{{}}'".format
    assert "partition 2" in refusal(session, reload("1,2"))
    session.run(reload("1"))
    assert set(held(engine, table)) == set(old(2, 3))


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("begin_with", ["BEGIN", "BEGIN TRANSACTION SETTINGS chxa_batch = 1"])
def test_views(engine, node, begin_with):
    table, log, session = make(engine, "t"), make(engine, "log"), Session(node, user="admin")
    daily, _ = add_view(engine, table), add_view(engine, log, "of_log")
    reload = f"INSERT INTO {table} SETTINGS chxa_delete = 'day = 1'{{}} VALUES (1, {{}}, 1)".format
    assert f"materialized views: {engine.database}.daily." in refusal(session, reload("", 1))
    assert [held(engine, table), held(engine, daily)] == [old(1, 2, 3), old(1)]
    for run in 1, 2:  # the view of a table that only gets rows needs no word
        deleting, logging = f"DELETE FROM {daily} WHERE day = 1", f"INSERT INTO {log} VALUES (1, {run}, 1)"
        session.run(begin_with, deleting, reload("", run), logging, "COMMIT")
        assert held(engine, daily) == {(1, run): 1}
    session.run(begin_with, reload(", chxa_views = 'skip'", 3), "COMMIT")
    session.run(begin_with, reload(", chxa_views = 'apply'", 4), "COMMIT")
    assert [held(engine, table), held(engine, daily)] == [{(1, 4): 1} | old(2, 3), {(1, 2): 1, (1, 4): 1}]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_on_shards(start_shards):
    """Only the other shard has rows, and only there does the view get any."""
    shards = start_shards()
    table, daily = (shards.make(name, COLUMNS, LAYOUT, key="k") for name in ("t", "daily"))
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.daily_local AS SELECT * FROM {db}.t_local")
    engine, session = shards.engines[0], Session(shards.nodes[0], user="admin")
    session.run("BEGIN", f"INSERT INTO {table} VALUES (1, 0, 1), (2, 0, 1)", "COMMIT")
    empty = f"INSERT INTO {table} {NO_ROWS} SETTINGS chxa_views = 'skip', "
    for removal in "chxa_overwrite = '1'", "chxa_delete = 'day = 1'":
        assert "EMPTY_RELOAD" in refusal(session, empty + removal)
        session.run(empty + removal.replace("1", "9"))
    reload = f"INSERT INTO {table} SETTINGS chxa_delete = 'day = 1' VALUES (1, 1, 1)"
    assert "daily_local" in refusal(session, reload)
    assert held(engine, table) == held(engine, daily) == {(1, 0): 1, (2, 0): 1}
    session.run("BEGIN", f"DELETE FROM {daily} WHERE day = 1", reload, "COMMIT")
    session.run(empty + "chxa_overwrite = '2', chxa_allow_empty = 1")
    assert [held(engine, table), held(engine, daily)] == [{(1, 1): 1}, {(1, 1): 1, (2, 0): 1}]
    admin = deleter(shards.nodes[0].url)
    xid = begin(admin)
    admin.write(xid, f"{insert(table)}\n1\t2\t1", delete="day = 1", views="skip").ok()  # rows, but no body
    engine.query(f"INSERT INTO {shards.table('t_local')} VALUES (1, 3, 0)")
    admin.commit(xid).ok()
    assert held(engine, table) == {(1, 2): 1}
    shards.query_all("ALTER TABLE {db}.v MODIFY QUERY SELECT * FROM {db}.t_local WHERE k = 0")
    assert "daily_local" in refusal(session, reload)  # although the view gets no rows
    assert "daily_local" in refusal(session, f"DELETE FROM {shards.table('daily_local')} WHERE day = 1", reload)
    session.run("BEGIN", f"DELETE FROM {daily} WHERE day = 1", reload, "COMMIT")
    assert held(engine, daily) == {(2, 0): 1}


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_the_other_shard_lags_or_gets_rows_late(start_shards):
    shards = start_shards()
    table, far, admin = shards.table("t"), shards.engines[1], deleter(shards.nodes[0].url)
    here, there = shards.table("here"), shards.table("there")
    replica = f"({COLUMNS}) ENGINE = ReplicatedMergeTree('/reload/{far.database}/{{}}', '{{}}') {LAYOUT}".format
    for shard, engine in enumerate(shards.engines):
        engine.query(f"CREATE TABLE {here} {replica(shard, 'here')}")
        engine.query(f"CREATE TABLE {table} AS {here} ENGINE = Distributed('all', {far.database}, here, k)")
    far.query(f"CREATE TABLE {there} {replica(1, 'there')}")
    for day, removal in enumerate(("overwrite", "delete"), 1):
        far.query(f"SYSTEM STOP FETCHES {here}")
        far.query(f"INSERT INTO {there} VALUES ({day}, 0, 1)")
        xid = begin(admin)
        admin.write(xid, insert(table), b"", **{removal: f"day = {day}" if removal == "delete" else str(day)}).ok()
        if removal == "overwrite":  # the replica's queue tells
            far.query(f"SYSTEM SYNC REPLICA {here} PULL")
            admin.prepare(xid).fails("EMPTY_RELOAD")
        else:
            admin.prepare(xid, wait_ms=300).ok(202)
        far.query(f"SYSTEM START FETCHES {here}")
        far.query(f"SYSTEM SYNC REPLICA {here}")
        admin.prepare(xid).fails("EMPTY_RELOAD")
        admin.rollback(xid).ok()
        xid = prepared_for_nothing(admin, table, day + 2, removal)
        far.query(f"INSERT INTO {here} VALUES ({day + 2}, 0, 1)")
        expect_late_rows(admin, xid)
    assert far.count(here) == 4
