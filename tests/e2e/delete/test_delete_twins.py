# SPDX-License-Identifier: Apache-2.0
"""Drawn tables and conditions: a transaction must leave what the same user's direct statements leave in a twin."""

import random

import pytest

from inbox_users import engine, node  # noqa: F401
from sql_session import Session
from whole_cluster import as_boss, cluster  # noqa: F401

# name: its type, its value for the number n, and conditions on it
COLUMNS = {
    "huge": ("UInt128", "bitShiftLeft(toUInt128(n), 100) + 1", ["huge > toUInt128('9000000000000000000000000000000')"]),
    "day": ("Date", "toDate('2001-01-01') + n % 7 * 5000", ["day < today() - 3", "day IN (toDate('2001-01-01'))"]),
    "at": ("DateTime('America/New_York')", "1793503800 + n * 900", ["at >= '2026-11-01 01:30:00'", "toHour(at) = 1"]),
    "tick": ("DateTime64(6)", "fromUnixTimestamp64Micro(toInt64(n * 150000000000001))", ["tick < now64(6)"]),
    "cents": ("Decimal(30, 4)", "toDecimal128('90071992547409.9301', 4) * n", ["cents > '900719925474099.3010'"]),
    "ratio": ("Float32", "if(n % 9, n / 10, nan)", ["ratio <= 0.7", "NOT (ratio > 1e0)", "isNaN(ratio)"]),
    "word": ("String", r"['it''s', 'a\\_)', '\xff\0', '(SELECT'][n % 4 + 1]", [r"word LIKE '%\_)'", r"word= '\xff\0'"]),
    "tag": ("LowCardinality(String)", "toString(n % 5)", ["tag IN ('1', ' IN x', '(SELECT')", "tag = {tag:String}"]),
    "maybe": ("Nullable(Int16)", "nullIf(n % 4, 1)", ["maybe IS NULL", "maybe != 2", "maybe NOT IN (NULL, -1, 3)"]),
    "uid": ("UUID", "reinterpretAsUUID(sipHash128(n))", ["cityHash64(uid) % 3 = 0"]),
    "state": ("Enum8('new' = -1, 'paid' = 5)", "if(n % 3, 'new', 'paid')", ["state = 'paid'", "state::Int8 < 0"]),
    "items": ("Array(UInt8)", "range(n % 4)", ["arrayExists(x -> x > 1, items)", "items[2] = 1", "items = []"]),
    "pairs": ("Map(String, UInt8)", "map('a', n % 3)", ["pairs['a'] = 1"]),
}
ON_ANY_TABLE = (
    "k BETWEEN 4 AND 11",
    "k IN {keys:Array(UInt32)}",
    "doubled < 14 -- )\n",
    "k % 3",
    "CASE WHEN k > 20 THEN true ELSE false END",
    "k > (SELECT avg(k) FROM source)",
    "k IN (SELECT k FROM source WHERE 0)",
    "has((SELECT groupArray(k) FROM source), k)",
    "k in /* ( */ (with 1 as one select k + one from source where ')' != '')",
)
ON_ANY_COLUMN = ("@ IN (SELECT @ FROM source WHERE k < 9)", "(k, @) NOT IN (SELECT k, @ FROM source)")
PARAMETERS = {"param_tag": "3", "param_keys": "[1,8,21]"}


def draw_condition(draw, names):
    def term():
        name = draw.choice(names)
        return draw.choice(draw.choice((COLUMNS[name][2], ON_ANY_TABLE, ON_ANY_COLUMN))).replace("@", name)

    return draw.choice(("{} AND k < 25", "{} AND {}", "k % 2 AND ({} OR {})", "{} AND NOT ({})")).format(term(), term())


def draw_table(draw, names):
    columns = ", ".join(f"{name} {COLUMNS[name][0]}" for name in names)
    columns = f"k UInt32, run UInt8, {columns}, doubled UInt64 MATERIALIZED k * 2"
    family, is_replicated = draw.choice(("", "", "Replacing", "Summing")), draw.random() < 0.6
    layout = f"{draw.choice(('', 'PARTITION BY k % 2'))} ORDER BY (k, run)"
    layout += f" SETTINGS index_granularity = 4, min_bytes_for_wide_part = {draw.choice((0, 10**7))}"
    if not family and draw.random() < 0.4:
        columns += ", PROJECTION p (SELECT run, count() GROUP BY run)"
        layout += ", lightweight_mutation_projection_mode = 'rebuild'"
    return columns, f"{family}MergeTree", layout, is_replicated


def make_twins(engine, draw, names):
    columns, plain, layout, is_replicated = draw_table(draw, names)
    kind = f"Replicated{plain}('/twins/{engine.name}/{engine.database}', 'r1')" if is_replicated else plain
    for name, its_kind in ("staged", kind), ("direct", plain), ("source", plain):
        engine.make(name, columns, f"ENGINE = {its_kind} {layout}")


CENSUS = "SELECT k, run, hex(toString(tuple(*))) FROM @ ORDER BY k, run"


def insert(names, run, step=1):
    values = ", ".join(COLUMNS[name][1] for name in names)
    return f"INSERT INTO @ SELECT number * {step} AS n, {run}, {values} FROM numbers({30 // step})"


def reload_both(draw, names, run, directly, session, spellings=("@",)):
    """Draws a reload. spellings: of the table in a DELETE; ClickHouse gets the first."""
    conditions = [draw_condition(draw, names) for _ in range(draw.randint(1, 2))]
    for statement in (*(f"DELETE FROM {spellings[0]} WHERE {one}" for one in conditions), insert(names, run)):
        directly(statement, "direct")
    statements = [*(f"DELETE FROM {draw.choice(spellings)} WHERE {one}" for one in conditions), insert(names, run)]
    if draw.random() < 0.3:
        quoted = conditions[-1].replace("\\", "\\\\").replace("'", "''")
        statements[-2:] = [f"{insert(names, run)} SETTINGS chxa_delete = '{quoted}'"]
    print(statements)
    ends = draw.choice((["COMMIT"], [f"PREPARE TRANSACTION 'r{run}'", f"COMMIT PREPARED 'r{run}'"]))
    session.begin(f"r{run}").run(*(one.replace("@", "staged") for one in statements), *ends)


@pytest.mark.sample(1)
@pytest.mark.parametrize("seed", range(16))
@pytest.mark.versions(since="25.8")
def test_twins(engine, only_26, node, seed):
    draw = random.Random(seed)
    names = draw.sample(sorted(COLUMNS), 4)
    make_twins(engine, draw, names)
    login = {"user": "twin", "database": engine.database, **PARAMETERS}

    def directly(statement, table):
        return engine.query(statement.replace("@", table), settings=login)

    for table, step in ("staged", 1), ("direct", 1), ("source", 3):
        directly(insert(names, 0, step), table)
    for run in 1, 2, 3:
        reload_both(draw, names, run, directly, Session(node, **login))
        assert directly(CENSUS, "staged") == directly(CENSUS, "direct")


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("seed", range(6))
def test_twins_on_two_shards_of_two_replicas(cluster, seed):
    """The twin has plain tables, because ClickHouse refuses most of these conditions for a replicated one."""
    draw = random.Random(f"shards {seed}")
    names = draw.sample(sorted(COLUMNS), 4)
    columns, plain, layout, _ = draw_table(draw, names)
    path = f"/twins/{cluster.home.name}/{cluster.database}"
    sharded = f"Replicated{plain}('{path}/{{shard}}', '{{replica}}')"
    for name, kind in ("staged_local", sharded), ("direct_local", plain):
        cluster.query_all(f"CREATE TABLE {{db}}.{name} ({columns}) ENGINE = {kind} {layout}")
    for name, over in ("staged", "all"), ("direct", "plain"):
        spreads = f"Distributed('{over}', {{db}}, {name}_local, intDiv(k, 3))"
        cluster.query_all(f"CREATE TABLE {{db}}.{name} AS {{db}}.{name}_local ENGINE = {spreads}")
    everywhere = f"Replicated{plain}('{path}/source', '{{replica}}')"
    cluster.query_all(f"CREATE TABLE {{db}}.source ({columns}) ENGINE = {everywhere} {layout}")
    as_boss(cluster, "GRANT ALTER DELETE, ALTER UPDATE, CREATE TEMPORARY TABLE, CLUSTER ON *.* TO ann")
    login = {"user": "ann", "database": cluster.database, "distributed_foreground_insert": 1, **PARAMETERS}

    def directly(statement, table, place=0):
        return cluster.servers[place].query(statement.replace("@", table), settings=login)

    for table, step in ("staged", 1), ("direct", 1), ("source", 3):
        directly(insert(names, 0, step), table)
    cluster.query_all("SYSTEM SYNC REPLICA {db}.source")
    for run in 1, 2, 3:
        session = Session(draw.choice(cluster.nodes), **login, lightweight_deletes_sync=2)
        reload_both(draw, names, run, directly, session, ("@_local ON CLUSTER 'all'", "@"))
        for place in range(4):
            assert directly(CENSUS, "staged_local", place) == directly(CENSUS, "direct_local", place)
