# SPDX-License-Identifier: Apache-2.0
"""Whether Debezium's events reach their rows: in the table, in the shards' table, and in the targets of views."""

import pytest

from connect_driver import Connect, connect  # noqa: F401
from tenants import BOSS

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

DEBEZIUM = {"sink.envelope": "debezium"}
COLUMNS = "n Int64, s String, at DateTime, _version UInt64, is_deleted UInt8"
REPLACING = "ENGINE = ReplacingMergeTree(_version, is_deleted)"
BY_DAY = f"(id Int64, day Date, _version UInt64, is_deleted UInt8) {REPLACING} ORDER BY (day, id)"
TO_DAYS = "SELECT t.n AS id, toDate(at) AS day, _version, is_deleted FROM {db}.t"
JUNE, JULY = 1718000000, 1720000000


def row(n, at=JUNE, s="a"):
    return {"n": n, "s": s, "at": at}


def event(lsn, before, after, **more):
    op = "c" if before is None else "d" if after is None else "u"
    key = {"n": (after or before)["n"]}
    return {"op": op, "before": before, "after": after, "source": {"lsn": lsn}, "test.key": key, **more}


# Row 1 moves, row 2 is deleted with its whole row, and row 3 with PostgreSQL's default.
STORY = [event(n, None, row(n)) for n in (1, 2, 3)]
STORY += [event(10, row(1), row(1, JULY)), event(20, row(2), None), event(30, row(3, 0, ""), None)]


def immutable(columns):
    return {"sink.immutable.columns": columns}


def run_all(engine, *statements):
    for statement in statements:
        engine.query(statement.replace("{db}", engine.database))


def load_into(shards, jars, options):
    sink = Connect(jars["connect"], shards.database)
    try:
        return sink.load(shards.nodes, STORY, {**DEBEZIUM, **options})
    finally:
        sink.send("reset")


@pytest.mark.parametrize(
    ("engine_of_t", "view"),
    [
        (
            "ENGINE = Null",
            [f"CREATE TABLE {{db}}.days {BY_DAY}", f"CREATE MATERIALIZED VIEW {{db}}.v TO {{db}}.days AS {TO_DAYS}"],
        ),
        pytest.param(
            f"{REPLACING} PARTITION BY n ORDER BY n",
            [f"CREATE MATERIALIZED VIEW {{db}}.days {BY_DAY} AS {TO_DAYS} WHERE s != 'test'"],
            marks=pytest.mark.slow,
        ),
        pytest.param(
            "ENGINE = Null",
            [
                "CREATE TABLE {db}.`a b` AS {db}.t",
                "CREATE MATERIALIZED VIEW {db}.v TO {db}.`a b` AS SELECT * FROM {db}.t",
                "CREATE TABLE {db}.days " + BY_DAY.replace("day Date", "at DateTime, day Date MATERIALIZED at"),
                "CREATE MATERIALIZED VIEW {db}.w TO {db}.days AS SELECT * EXCEPT (n, s), n AS id FROM {db}.`a b` AS x",
            ],
            marks=pytest.mark.slow,
        ),
    ],
    ids=["null", "inner", "chain"],
)
def test_key_of_a_views_target(engine, node, connect, engine_of_t, view):
    table = engine.make("t", COLUMNS, engine_of_t)
    run_all(engine, *view)
    dead = connect.load(node, STORY, DEBEZIUM)
    assert engine.query(f"SELECT id, toMonth(day) FROM {engine.table('days')} FINAL ORDER BY id") == "1\t7\n3\t6\n"
    assert list(dead) == [5] and "the delete lacks at, on which" in dead[5]
    assert "Null" in engine_of_t or engine.query(f"SELECT n FROM {table} FINAL ORDER BY n") == "1\n3\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("clauses", "select", "options"),
    [
        (f"{REPLACING} ORDER BY (at, n)", "* FROM {db}.t WHERE NOT is_deleted", {}),
        (f"{REPLACING} ORDER BY (at, n)", "n, at, _version FROM {db}.t", {}),
        ("ENGINE = ReplacingMergeTree(_version) ORDER BY at", "* FROM {db}.t", {}),
        (f"{REPLACING} ORDER BY (n, _version)", "* FROM {db}.t", {}),
        ("ENGINE = ReplacingMergeTree(_version) ORDER BY (n, at)", "* FROM {db}.t", {}),
        (f"{REPLACING} ORDER BY (at, n)", "* FROM {db}.t", {"sink.views": "skip"}),
    ],
    ids=["no deletes", "no mark", "another key", "versions", "history", "skipped"],
)
def test_target_that_is_no_copy_of_the_source(engine, node, connect, clauses, select, options):
    table = engine.make("t", COLUMNS, "ENGINE = MergeTree ORDER BY n")
    engine.make("target", COLUMNS, clauses)
    run_all(engine, f"CREATE MATERIALIZED VIEW {{db}}.v TO {{db}}.target AS SELECT {select}")
    assert connect.load(node, STORY, {**DEBEZIUM, **options}) == {}
    assert engine.count(table) == len(STORY)


@pytest.mark.slow
def test_view_that_is_added_to_a_log(engine, node, connect):
    """The log would show a delete that the source never had."""
    engine.make("t", COLUMNS, "ENGINE = MergeTree ORDER BY n")
    connect.append(STORY[:3])
    task = connect.start(node, DEBEZIUM)
    task.finish()
    target = f"({COLUMNS}) {REPLACING} ORDER BY (at, n)"
    run_all(engine, f"CREATE MATERIALIZED VIEW {{db}}.v {target} AS SELECT * FROM {{db}}.t")
    connect.append(STORY[3:4])
    assert "keeps every event" in task.failure()


@pytest.mark.slow
def test_view_that_cannot_be_followed(engine, node, connect):
    engine.make("t", COLUMNS, "ENGINE = Null")
    select = TO_DAYS.replace("{db}.t", "(SELECT * FROM {db}.t) AS t")
    run_all(engine, f"CREATE MATERIALIZED VIEW {{db}}.days {BY_DAY} AS {select}")
    assert connect.load(node, STORY, DEBEZIUM) == {}
    assert engine.query(f"SELECT DISTINCT id FROM {engine.table('days')} ORDER BY id") == "1\n2\n3\n"


@pytest.mark.slow
def test_user_who_sees_only_the_table(start_shards, jars):
    shards = start_shards(1, 1, users=BOSS)
    engine = shards.engines[0]
    table = engine.make("t", COLUMNS, f"{REPLACING} ORDER BY n")
    target = engine.make("target", COLUMNS, f"{REPLACING} ORDER BY n")
    view = f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} DEFINER = boss SQL SECURITY DEFINER"
    grant = f"GRANT INSERT ON {table} TO narrow"
    for statement in (f"{view} AS SELECT * FROM {table}", "CREATE USER OR REPLACE narrow", grant):
        engine.query(statement, settings={"user": "boss"})
    assert load_into(shards, jars, {"username": "narrow"}) == {}
    assert engine.query(f"SELECT n FROM {target} FINAL") == "1\n"


@pytest.mark.slow
@pytest.mark.parametrize("how", ["MATERIALIZED", "DEFAULT", "view"])
def test_key_that_only_the_shards_have(shards, jars, how):
    more, key = ("", "n") if how == "view" else (f", day Date {how} toDate(at)", "(day, n)")
    shards.query_all(f"CREATE TABLE {{db}}.t_local ({COLUMNS}{more}) {REPLACING} ORDER BY {key}")
    shards.query_all(f"CREATE TABLE {{db}}.t ({COLUMNS}) ENGINE = Distributed(all, {{db}}, t_local, n)")
    final = "SELECT n, toMonth(day) FROM {db}.t_local FINAL ORDER BY n"
    if how == "view":
        shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.days {BY_DAY} AS {TO_DAYS}_local AS t")
        final = "SELECT id, toMonth(day) FROM {db}.days FINAL ORDER BY id"
    dead = load_into(shards, jars, {})
    assert shards.query_all(final) == ["", "1\t7\n3\t6"]
    assert list(dead) == [5] and "the delete lacks at, on which" in dead[5]


@pytest.mark.slow
@pytest.mark.parametrize(
    "key", ['{"n":3}', '{"schema":{"type":"struct"},"payload":{"n":3}}', "Struct{n=3}", 3, "3"], ids=repr
)
def test_key_without_fields(engine, node, connect, key):
    """As StringConverter and ExtractField leave it."""
    engine.make("t", COLUMNS, f"{REPLACING} ORDER BY (at, n)")
    dead = connect.load(node, [STORY[2], {**STORY[5], "test.key": key}], {**DEBEZIUM, **immutable("n")})
    assert list(dead) == [1] and "the delete lacks at, on which" in dead[1]


@pytest.mark.slow
@pytest.mark.parametrize("whole", [False, True])
def test_zero_beside_a_default_without_schemas(engine, node, connect, whole):
    """The deletes are the same. Only the update shows whether PostgreSQL logs whole rows."""
    table = engine.make("t", COLUMNS, f"{REPLACING} ORDER BY (at, n)")
    old = row(1, 0 if whole else JUNE)
    new = {**old, "s": "new"}
    update = {**event(2, old, new), "before": old if whole else None}
    events = [event(1, None, old), update, event(3, row(1, 0, "new"), None)]
    dead = connect.load(node, events, {**DEBEZIUM, **immutable("at")})
    assert (list(dead), engine.count(f"{table} FINAL")) == (([], 0) if whole else ([2], 1))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "key"), [(row(1, 0, ""), None), (row(1, 0, "new"), {"n": 1})], ids=["no key", "no update"]
)
def test_delete_that_may_be_whole(engine, node, connect, old, key):
    table = engine.make("t", COLUMNS, f"{REPLACING} ORDER BY (s, at, n)")
    events = [{**one, "test.key": key} for one in (event(1, None, old), event(2, old, None))]
    assert connect.load(node, events, {**DEBEZIUM, **immutable("n")}) == {}
    assert engine.count(f"{table} FINAL") == 0


@pytest.mark.slow
def test_table_with_the_latest_row_of_a_group(engine, node, connect):
    table = engine.make("t", COLUMNS, "ENGINE = ReplacingMergeTree(_version) ORDER BY s")
    assert connect.load(node, STORY[:3], DEBEZIUM) == {}
    assert engine.query(f"SELECT n FROM {table} FINAL") == "3\n"
