# SPDX-License-Identifier: Apache-2.0
"""A materialized view is created or altered while a transaction is prepared. Its commit feeds that view, or blocks."""

import time

import pytest

import days
import versions
from operator_calls import post
from rest import Client, until
from two_replicas import ROWS, pair  # noqa: F401

pytestmark = pytest.mark.usefixtures("only_26")

PLAIN = "ENGINE = MergeTree ORDER BY k"
NEW = f"CREATE MATERIALIZED VIEW {{db}}.new {PLAIN} POPULATE AS SELECT k, v + 100 AS v FROM {{db}}"
TIMES_TEN = "SELECT k, v * 10 AS v FROM {db}.t"
PRICED = "SELECT k, v * (SELECT max(rate) FROM {db}.rates) AS v FROM {db}"
REFILL = f"TRUNCATE TABLE {{db}}.d; INSERT INTO {{db}}.d {TIMES_TEN}"
ALTERED = f"ALTER TABLE {{db}}.mv MODIFY QUERY {TIMES_TEN}; {REFILL}"
REBUILT = (
    f"DROP VIEW {{db}}.mv; DROP TABLE {{db}}.d SYNC; CREATE TABLE {{db}}.d (k UInt8, v Int64) {PLAIN}; "
    f"CREATE MATERIALIZED VIEW {{db}}.mv TO {{db}}.d AS {TIMES_TEN}; {REFILL}"
)
CONVERT = {"action": "convert"}


def run(engine, statements):
    for statement in statements.replace("{db}", engine.database).split("; "):
        engine.query(statement)


def values(engine, name):
    return [int(value) for value in engine.query(f"SELECT v FROM {engine.table(name)} ORDER BY v").split()]


def make(engine, clause=PLAIN, columns="k UInt8, v Int32"):
    """The table t with the row (1, 1), which its view mv has copied into d."""
    table = engine.make("t", columns, clause)
    engine.make("d", "k UInt8, v Int32", clause if "Replicated" in clause else PLAIN)
    run(engine, "CREATE MATERIALIZED VIEW {db}.mv TO {db}.d AS SELECT k, v FROM {db}.t")
    engine.query(f"INSERT INTO {table} (k, v) VALUES (1, 1)")
    return table


def blocked(client, xid):
    error = client.commit(xid).fails("BLOCKED").error
    assert error["causes"] == ["table_altered"] and "was created or altered" in error["message"], error
    return error["message"]


MIGRATIONS = {  # the statements, and the values that the tables must end with
    "new": (f"{NEW}.t", {"d": [1, 3], "new": [101, 103]}),
    "further on": (f"{NEW}.d", {"d": [1, 3], "new": [101, 103]}),
    "altered": (ALTERED, {"d": [10, 30]}),
    "rebuilt": (REBUILT, {"d": [10, 30]}),
    "new and wider": (f"ALTER TABLE {{db}}.t MODIFY COLUMN v Int64; {NEW}.t", {"d": [1, 3], "new": [101, 103]}),
}


@pytest.mark.sample(2)
@pytest.mark.parametrize("migration", MIGRATIONS)
def test_the_commit_feeds_the_views_of_now(engine, client, xid, migration):
    statements, expected = MIGRATIONS[migration]
    client.prepared(xid, make(engine), b"3\t3\n")
    run(engine, statements)
    record = client.commit(xid).ok()
    assert (record["heuristic"], record["causes"]) == (None, ["auto_converted"]), record
    assert {name: values(engine, name) for name in ("t", *expected)} == {"t": [1, 3], **expected}
    until(lambda: not engine.staged(), engine.staged)


@pytest.mark.slow
@pytest.mark.both_pairs
def test_replicated_tables_and_a_restart(engine, node, client, xid):
    clause = f"ENGINE = ReplicatedMergeTree('/new/{engine.name}/{{database}}/{{table}}', 'r') ORDER BY k"
    client.prepared(xid, make(engine, clause), b"3\t3\n")
    node.kill()
    run(engine, f"{ALTERED}; {NEW}.t")
    assert Client(node.start().url).commit(xid).ok()["heuristic"] is None
    assert [values(engine, name) for name in ("t", "d", "new")] == [[1, 3], [10, 30], [101, 103]]


@pytest.mark.sample(1)
@pytest.mark.both_pairs
@pytest.mark.parametrize("database", ["Atomic", "Memory"])
def test_the_first_view_is_in_another_database(engine, client, xid, database):
    """A database with the engine Memory keeps no file of it."""
    table, target = (engine.make(name, "k UInt8, v Int32", PLAIN) for name in ("t", "d"))
    run(engine, f"CREATE DATABASE {{db}}_more ENGINE = {database}")
    try:
        client.prepared(xid, table, b"3\t3\n")
        run(engine, f"CREATE MATERIALIZED VIEW {{db}}_more.mv TO {target} AS {TIMES_TEN}")
        client.commit(xid).ok()
        assert values(engine, "d") == [30]
    finally:
        run(engine, "DROP DATABASE {db}_more")


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_each_insert_is_repeated_in_its_turn_and_with_its_settings(engine, client, xid):
    if not versions.is_whole(engine.server.version):
        pytest.skip("only a whole server shows the writer's grants to the account")
    table, names = make(engine), engine.make("names", "k UInt8, n Int32", PLAIN)
    client.begin(xid).ok(201)
    client.write(xid, f"INSERT INTO {table} SETTINGS join_use_nulls = 1 VALUES (3, 3)").ok()
    client.write(xid, f"INSERT INTO {names} VALUES (3, 7)").ok()
    client.write(xid, f"INSERT INTO {engine.table('d')} VALUES (9, 9)").ok()
    client.write(xid, f"INSERT INTO {table} VALUES (3, 4), (5, 5)").ok()
    client.prepare(xid).ok()
    joined = "SELECT k, ifNull(n, -1) AS v FROM {db}.t LEFT JOIN {db}.names USING k"
    run(engine, f"CREATE MATERIALIZED VIEW {{db}}.new (k UInt8, v Int32) {PLAIN} AS {joined}")
    client.commit(xid).ok()
    assert [values(engine, name) for name in ("t", "d", "new")] == [[1, 3, 4, 5], [1, 3, 4, 5, 9], [-1, 0, 7]]


STATES = b"1\tnew\n1\tpaid\n1\tdelivered\n"  # their table sorts them the other way
COUNTER = "CREATE MATERIALIZED VIEW {db}.counter ENGINE = MergeTree ORDER BY () AS SELECT count() AS v FROM {db}"
FILL = "CREATE MATERIALIZED VIEW {db}.fill TO {db}.latest AS SELECT * FROM {db}"
LATEST = "SELECT state FROM {}.latest FINAL"
HARMLESS = {
    "new": f"{COUNTER}.events",
    "same again": f"DROP VIEW {{db}}.fill; {FILL}.events",
    "renamed": "RENAME TABLE {db}.fill TO {db}.renamed",
    "commented": "ALTER TABLE {db}.fill MODIFY COMMENT 'the last state'",
}


@pytest.mark.sample(2)
@pytest.mark.parametrize("kind,change", [("Replicated", "new"), *(("", change) for change in HARMLESS)])
def test_an_unchanged_view_keeps_the_order_of_its_rows(engine, client, xid, kind, change):
    place = f"('/new/{engine.name}/{{database}}/{{table}}', 'r')" if kind else ""
    table = engine.make("events", "id UInt32, state String", f"ENGINE = {kind}MergeTree{place} ORDER BY (state, id)")
    engine.make("latest", "id UInt32, state String", f"ENGINE = {kind}ReplacingMergeTree{place} ORDER BY id")
    run(engine, f"{FILL}.events")
    client.prepared(xid, table, STATES)
    run(engine, HARMLESS[change])
    assert client.commit(xid).ok()["heuristic"] is None
    assert engine.query(LATEST.format(engine.database)).split() == ["delivered"]
    assert change != "new" or values(engine, "counter") == [3]
    until(lambda: not engine.staged(), engine.staged)


LAST = "SELECT id, anyLast(state) AS state"
ORDERED = {  # the engine of `latest`, and the query of its view before and after the migration
    "by the engine": ("ReplacingMergeTree", "SELECT * FROM {db}.events", "SELECT * FROM {db}.events"),
    "by the query": (
        "MergeTree",
        f"{LAST} FROM {{db}}.events GROUP BY id",
        f"{LAST}, max(note) AS note FROM {{db}}.events GROUP BY id",
    ),
}


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "order,way_out", [("by the engine", "convert"), ("by the engine", "write again"), ("by the query", "convert")]
)
def test_an_altered_view_keeps_the_order_of_its_rows(engine, client, xid, order, way_out):
    kind, before, after = ORDERED[order]
    place = f"('/new/{engine.name}/{{database}}/{{table}}', 'r')"
    columns = "id UInt32, state String"
    table = engine.make("events", columns, f"ENGINE = ReplicatedMergeTree{place} ORDER BY (state, id)")
    latest = engine.make("latest", columns, f"ENGINE = Replicated{kind}{place} ORDER BY id")
    run(engine, f"CREATE MATERIALIZED VIEW {{db}}.fill TO {latest} AS {before}")
    client.prepared(xid, table, STATES)
    run(engine, f"ALTER TABLE {table} ADD COLUMN note String; ALTER TABLE {latest} ADD COLUMN note String")
    run(engine, f"ALTER TABLE {{db}}.fill MODIFY QUERY {after}")
    assert "depend on the order" in blocked(client, xid)
    if way_out == "convert":
        assert post(client, xid, "resolve", CONVERT).ok()["heuristic"] is None
    else:
        client.rollback(xid).ok()
        client.prepared("again", table, STATES.replace(b"\n", b"\t\n"))
        client.commit("again").ok()
    assert (engine.count(table), engine.query(f"SELECT state FROM {latest}").split()) == (3, ["delivered"])


def test_an_altered_view_of_sums_and_a_new_one_of_last_values(engine, client, xid):
    table, sums = make(engine), "SELECT k, sum(t.v) * {} AS v FROM {{db}}.t AS t GROUP BY k".format
    engine.make("sums", "k UInt8, v Int32", "ENGINE = SummingMergeTree ORDER BY k")
    run(engine, f"CREATE MATERIALIZED VIEW {{db}}.sum TO {{db}}.sums AS {sums(1)}")
    client.prepared(xid, table, b"3\t3\n3\t4\n")
    run(engine, f"ALTER TABLE {{db}}.sum MODIFY QUERY {sums(10)}")
    run(engine, f"{NEW}.t LIMIT 5 BY k".replace("MergeTree", "ReplacingMergeTree"))
    client.commit(xid).ok()
    assert [values(engine, name) for name in ("sums", "new")] == [[70], [101, 104]]


@pytest.mark.slow
def test_an_unchanged_view_keeps_its_rows_on_shards(shards):
    table = shards.make("t", "k UInt8, v Int32")
    for engine in shards.engines:
        engine.make("rates", "rate Int32", "ENGINE = MergeTree ORDER BY ()")
        run(engine, "INSERT INTO {db}.rates VALUES (10)")
        run(engine, f"CREATE MATERIALIZED VIEW {{db}}.mv {PLAIN} AS {PRICED}.t_local")
    shards.client.prepared("x", table, b"2\t2\n3\t3\n")
    for engine in shards.engines:
        run(engine, f"INSERT INTO {{db}}.rates VALUES (15); {NEW}.t_local")
    assert shards.client.commit("x").ok()["heuristic"] is None
    assert [values(engine, name) for engine in shards.engines for name in ("mv", "new")] == [[20], [102], [30], [103]]


@pytest.mark.sample(1)
@pytest.mark.parametrize("source,expected", [("t", 102), ("d", 120)])
def test_an_unchanged_view_keeps_what_it_has_looked_up(engine, client, xid, source, expected):
    """A new view behind it gets the same rows as its table."""
    table, _ = (engine.make(name, "k UInt8, v Int32", PLAIN) for name in ("t", "d"))
    engine.make("rates", "rate Int32", "ENGINE = MergeTree ORDER BY ()")
    run(engine, f"INSERT INTO {{db}}.rates VALUES (10); CREATE MATERIALIZED VIEW {{db}}.mv TO {{db}}.d AS {PRICED}.t")
    client.prepared(xid, table, b"2\t2\n")
    run(engine, f"INSERT INTO {{db}}.rates VALUES (15); {NEW}.{source}")
    client.commit(xid).ok()
    assert [values(engine, name) for name in ("t", "d", "new")] == [[2], [20], [expected]]


def test_the_views_behind_a_summing_table_and_behind_an_altered_view(engine, client, xid):
    table = make(engine)
    run(engine, "CREATE TABLE {db}.sums (k UInt8, v Int32) ENGINE = SummingMergeTree ORDER BY k")
    run(engine, "CREATE MATERIALIZED VIEW {db}.sum TO {db}.sums AS SELECT * FROM {db}.t")
    run(engine, f"{NEW}.d".replace(".new", ".behind").replace("POPULATE", ""))
    client.prepared(xid, table, b"3\t3\n3\t4\n")
    run(engine, f"ALTER TABLE {{db}}.mv MODIFY QUERY {TIMES_TEN}; {NEW}.sums")
    client.commit(xid).ok()
    expected = {"d": [1, 30, 40], "behind": [130, 140], "sums": [7], "new": [103, 104]}
    assert {name: values(engine, name) for name in expected} == expected


@pytest.mark.slow
@pytest.mark.parametrize("select", [TIMES_TEN, "SELECT k, v FROM {db}.t"], ids=["other", "twin"])
def test_a_table_of_a_new_view_and_an_unchanged_one(engine, client, xid, select):
    client.prepared(xid, make(engine), b"3\t3\n")
    run(engine, f"CREATE MATERIALIZED VIEW {{db}}.more TO {{db}}.d AS {select}")
    assert "also gets rows from another view" in blocked(client, xid)
    assert post(client, xid, "resolve", CONVERT).ok()["heuristic"] is None
    assert [values(engine, name) for name in ("t", "d")] == [[1, 3], [1, 3]]


def test_changes_that_need_no_conversion(engine, client, xid):
    table = make(engine)
    engine.make("other", "k UInt8, v Int32", PLAIN)
    client.prepared(xid, table, b"3\t3\n")
    client.begin("skips").ok(201)
    client.write("skips", f"INSERT INTO {table} VALUES (4, 4)", views="skip").ok()
    client.prepare("skips").ok()
    run(engine, f"{NEW}.other; ALTER TABLE {{db}}.mv MODIFY QUERY {TIMES_TEN}")
    assert client.commit("skips").ok()["converted_to"] is None
    run(engine, "DROP VIEW {db}.mv")
    assert client.commit(xid).ok()["converted_to"] is None
    assert [values(engine, name) for name in ("t", "d")] == [[1, 3, 4], [1, 3]]


SOURCES = {  # whose parts lack rows or values of the INSERT
    "Null": ("ENGINE = Null", "k UInt8, v Int32"),
    "Summing": ("ENGINE = SummingMergeTree ORDER BY k", "k UInt8, v Int32"),
    "EPHEMERAL": (PLAIN, "k UInt8, v Int32, e UInt8 EPHEMERAL 0"),
}


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "source,way_out", [("Null", "convert"), ("Summing", "write again"), ("Summing", "convert"), ("EPHEMERAL", "undo")]
)
def test_the_commit_blocks_and_names_the_way_out(engine, client, xid, source, way_out):
    table = make(engine, *SOURCES[source])
    client.prepared(xid, table, b"3\t3\n3\t4\n")
    run(engine, f"{NEW}.t".replace("POPULATE", ""))
    message = blocked(client, xid)
    assert "Roll back and write the rows again" in message and "chxa resolve --convert" in message
    assert values(engine, "d") == [1]
    if way_out == "convert":
        assert post(client, xid, "resolve", CONVERT).ok()["heuristic"] is None
        assert values(engine, "new") == []
    elif way_out == "undo":
        run(engine, "DROP VIEW {db}.new")
        until(lambda: client.commit(xid).status == 200)
    else:
        client.rollback(xid).ok()
        client.prepared("again", table, b"3\t3\n3\t4\n")
        client.commit("again").ok()
        assert values(engine, "new") == [103, 104]
    assert values(engine, "d") == [1, 3, 4]


def test_a_null_table_whose_views_have_staged_nothing(engine, client, xid):
    table = make(engine, "ENGINE = Null")
    run(engine, "ALTER TABLE {db}.mv MODIFY QUERY SELECT k, v FROM {db}.t WHERE k > 5")
    client.prepared(xid, table, b"3\t3\n")
    run(engine, f"ALTER TABLE {{db}}.mv MODIFY QUERY {TIMES_TEN}")
    blocked(client, xid)
    assert post(client, xid, "resolve", CONVERT).ok()["state"] == "Committed"


def test_one_of_the_inserts_has_skipped_the_views(engine, client, xid):
    table = make(engine)
    client.written(xid, table, b"3\t3\n")
    client.write(xid, f"INSERT INTO {table} VALUES (4, 4)", views="skip").ok()
    client.prepare(xid).ok()
    run(engine, f"{NEW}.t")
    blocked(client, xid)


def test_a_view_that_cannot_take_the_rows(engine, client, xid):
    client.prepared(xid, make(engine), b"3\t3\n")
    run(engine, f"{NEW}.t WHERE NOT throwIf(k = 3)")
    assert "undo the change of the views" in blocked(client, xid)
    run(engine, "DROP VIEW {db}.new")
    until(lambda: client.commit(xid).status == 200)
    assert [values(engine, name) for name in ("t", "d")] == [[1, 3], [1, 3]]


@pytest.mark.slow
def test_an_operators_conversion_feeds_the_views_too(engine, client, xid):
    client.prepared(xid, make(engine), b"3\t3\n")
    run(engine, f"ALTER TABLE {{db}}.t MODIFY COLUMN v Int8; {NEW}.t")
    blocked(client, xid)
    post(client, xid, "resolve", CONVERT).ok()
    assert [values(engine, name) for name in ("t", "d", "new")] == [[1, 3], [1, 3], [101, 103]]


@pytest.mark.slow
def test_a_reload_runs_again(engine, node):
    table, client = make(engine), days.deleter(node.url)
    xid = days.staged(client, table, "all", b"3\t3\n", views="overwrite")
    client.prepare(xid).ok()
    run(engine, f"{NEW}.t")
    message = blocked(client, xid)
    assert "Roll back" in message and "--convert" not in message
    client.rollback(xid).ok()
    client.commit(days.staged(client, table, "all", b"3\t3\n", views="overwrite")).ok()
    assert [values(engine, name) for name in ("t", "d", "new")] == [[3], [3], [103]]


def test_a_view_changes_after_some_rows_are_attached(engine, client, xid):
    client.prepared(xid, make(engine), b"3\t3\n")
    obstacle = engine.paths("d")[0] / "detached" / client.get(xid)["writes"][1]["parts"][0]["name"]
    obstacle.mkdir()
    client.commit(xid).fails("BLOCKED")
    run(engine, f"ALTER TABLE {{db}}.mv MODIFY QUERY {TIMES_TEN}")
    obstacle.rmdir()
    until(lambda: "in their tables already" in client.commit(xid).fails("BLOCKED").error["message"])
    assert [values(engine, name) for name in ("t", "d")] == [[1, 3], [1]]
    assert post(client, xid, "resolve", CONVERT).ok()["heuristic"] is None
    assert [values(engine, name) for name in ("t", "d")] == [[1, 3], [1, 3]]


def test_a_view_that_is_altered_and_altered_back_before_the_prepare(engine, client, xid):
    table = make(engine)
    time.sleep(0.1)  # lets the tables' files settle, so that the second write could go by the first one's views
    client.written(xid, table, b"3\t3\n")
    run(engine, f"ALTER TABLE {{db}}.mv MODIFY QUERY {TIMES_TEN}")
    client.write(xid, f"INSERT INTO {table} VALUES (4, 4)").ok()
    run(engine, "ALTER TABLE {db}.mv MODIFY QUERY SELECT k, v FROM {db}.t")
    assert "materialized view" in client.prepare(xid).fails("SCHEMA_CHANGED").error["message"]


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("kind", ["MergeTree", "SummingMergeTree"])
def test_shards(shards, kind):
    table = shards.make("t", "k UInt8, v Int32", engine=kind)
    shards.client.prepared("x", table, b"2\t2\n3\t3\n")
    for engine in shards.engines:
        run(engine, f"{NEW}.t_local")
    if kind == "MergeTree":
        assert shards.client.commit("x").ok()["heuristic"] is None
        assert [values(engine, "new") for engine in shards.engines] == [[102], [103]]
    else:
        blocked(shards.client, "x")
        assert shards.counts("t_local") == [0, 0]
        assert post(shards.client, "x", "resolve", CONVERT).ok()["heuristic"] is None
    assert [values(engine, "t_local") for engine in shards.engines] == [[2], [3]]


@pytest.mark.slow
def test_only_another_shard_has_the_new_view(shards):
    shards.client.prepared("x", shards.make("t", "k UInt8, v Int32"), b"2\t2\n3\t3\n")
    run(shards.engines[1], f"{NEW}.t_local")
    assert shards.client.commit("x").ok()["heuristic"] is None
    assert (shards.counts("t_local"), values(shards.engines[1], "new")) == ([1, 1], [103])


@pytest.mark.slow
def test_the_copy_of_a_lost_node_blocks(pair):  # noqa: F811
    pair.prepared("x")
    pair.shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.new {PLAIN} AS SELECT k FROM {pair.table}")
    pair.unlock(0)
    assert "was created or altered" in pair[1].client.commit("x").fails("BLOCKED").error["message"]
    pair[1].engine.query(f"DROP VIEW {pair.shards.table('new')}")
    until(lambda: pair[1].client.commit("x").status == 200, seconds=150, pause=0.5)
    pair.has(ROWS, 1)


def test_a_view_is_dropped_and_another_one_is_new(engine, client, xid):
    """As in the middle of a migration. The table of the dropped one gets its rows, as it would without the new one."""
    client.prepared(xid, make(engine), b"3\t3\n")
    run(engine, f"DROP VIEW {{db}}.mv; {NEW}.t")
    assert client.commit(xid).ok()["heuristic"] is None
    assert [values(engine, name) for name in ("t", "d", "new")] == [[1, 3], [1, 3], [101, 103]]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["mv", "other"])
def test_a_view_and_its_table_give_way_to_new_ones(engine, client, xid, name):
    client.prepared(xid, make(engine), b"3\t3\n")
    run(engine, "DROP VIEW {db}.mv; DROP TABLE {db}.d SYNC; " + f"{NEW}.t".replace(".new", f".{name}"))
    record = client.commit(xid).ok()
    assert (record["heuristic"], "view_dropped" in record["causes"]) == (None, name == "other"), record
    assert [values(engine, one) for one in ("t", name)] == [[1, 3], [101, 103]]
