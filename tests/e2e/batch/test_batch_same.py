# SPDX-License-Identifier: Apache-2.0
"""`batch` changes speed and nothing else: the same writes batched, unbatched and straight into ClickHouse."""
import gzip
import json
import os
import random
import struct

import pytest

import servers
import versions
from fixtures import sqlite as store_name  # noqa: F401

COLUMNS = "k UInt32, s String"
PLAIN = "ENGINE = MergeTree ORDER BY k"
LAST_WINS = "ENGINE = ReplacingMergeTree ORDER BY k"
ROUNDS = int(os.environ.get("CHXA_BATCH_ROUNDS", "1"))


@pytest.fixture
def node(engine, start_node):
    """Only what a test does ends a batch."""
    return start_node(engine, "sqlite", batch_idle_ms=20000, batch_age_ms=60000)


def view(engine, name, target, select):
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table(name)} TO {target} AS {select}")


def inserts(client, xid):
    """How many INSERTs the writes have become."""
    client.prepare(xid).ok()
    return sum(not write.get("view") for write in client.get(xid).ok()["writes"])


# ---- bodies ----


def counted(text):
    return bytes([len(text)]) + text.encode()


TYPES = {"k": "UInt32", "s": "String"}
BINARY = {"k": struct.Struct("<I").pack, "s": counted}


def body_of(kind, names, rows):
    """rows: dictionaries. names: the columns, in the body's order."""
    head = [names, [TYPES[name] for name in names]][: kind.count("Names") + kind.count("Types")]
    values = [[row[name] for name in names] for row in rows]
    if kind == "Native":
        columns = (counted(n) + counted(TYPES[n]) + b"".join(BINARY[n](row[n]) for row in rows) for n in names)
        return bytes([len(names), len(rows)]) + b"".join(columns)
    if kind.startswith("RowBinary"):
        header = bytes([len(names)] if head else []) + b"".join(counted(text) for line in head for text in line)
        return header + b"".join(BINARY[name](row[name]) for row in rows for name in names)
    if kind == "JSONEachRow":
        return "".join(json.dumps(row) for row in rows).encode()
    if kind.startswith("JSONCompact"):
        return "".join(json.dumps(line) + "\n" for line in head + values).encode()
    separator = "," if kind.startswith("CSV") else "\t"
    return "".join(separator.join(map(str, line)) + "\n" for line in head + values).encode()


BOTH = ["TSV", "CSV", "JSONEachRow", "RowBinary", "Native", "CSVWithNames", "TSVWithNamesAndTypes"]
NEWER = ["RowBinaryWithNames", "RowBinaryWithNamesAndTypes", "JSONCompactEachRowWithNamesAndTypes"]


def random_write(chance, engine, number, kind):
    rows = [{"k": chance.randrange(4), "s": f"w{number}r{n}"} for n in range(chance.randrange(1, 4))]
    named = kind == "Native" or ("Names" in kind and not engine.is_old)
    body = body_of(kind, ["s", "k"] if named and chance.randrange(4) == 0 else ["k", "s"], rows)
    if chance.randrange(6) == 0:
        return body[: -chance.randrange(1, 4)]
    if kind == "CSV" and not engine.is_old and chance.randrange(4) == 0:  # as pandas writes it
        return body_of("CSVWithNames", ["s", "k"], rows).replace(b"s,k\n", b",s,k\n").replace(b"\nw", b"\n0,w")
    return body


# ---- random sequences ----


def make_tables(engine):
    """The tables to write into, and the queries that show what they and their views' tables have."""
    x, y, twice, counts, first = (engine.make(name, COLUMNS, PLAIN) for name in ("x", "y", "twice", "counts", "first"))
    last = engine.make("last", COLUMNS, LAST_WINS)
    sums = engine.make("sums", "k UInt32, n UInt64", "ENGINE = SummingMergeTree ORDER BY k")
    groups = engine.make("groups", "k UInt32, n UInt64", PLAIN)
    view(engine, "vx", last, f"SELECT k, s FROM {x}")
    view(engine, "vy", last, f"SELECT k, s FROM {y}")
    view(engine, "vsums", sums, f"SELECT k, count() AS n FROM {y} GROUP BY k")
    view(engine, "veven", last, f"SELECT k, s FROM {twice} WHERE length(s) % 2 = 0 AND s LIKE '%r0'")
    view(engine, "vodd", last, f"SELECT k, s FROM {twice} WHERE length(s) % 2 = 1 AND s LIKE '%r0'")
    view(engine, "vgroups", groups, f"SELECT toUInt32(0) AS k, count() AS n FROM {counts}")
    view(engine, "vfirst", x, f"SELECT k, s FROM {first} LIMIT 1")
    shown = {table: table for table in (x, y, twice, counts, first, groups)} | {t: f"{t} FINAL" for t in (last, sums)}
    return [x, x, x, y, y, y, last, last, twice, counts, first], shown


def taken(engine, shown):
    found = {table: sorted(engine.rows(f"SELECT * FROM {source}")) for table, source in shown.items()}
    for table in shown:
        engine.query(f"TRUNCATE TABLE {table}")
    return found


def directly(engine, writes):
    """Which writes ClickHouse accepts."""
    accepted = []
    for statement, body in writes:
        try:
            engine.server.query(statement, body, settings={} if engine.is_old else {"async_insert": 0})
            accepted.append(True)
        except servers.ClickHouseError:
            accepted.append(False)
    return accepted


@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.slow) for n in range(1, 4 * ROUNDS))])
def test_random_sequences(engine, client, xid, seed):
    chance = random.Random(f"{engine.name} {seed}")
    tables, shown = make_tables(engine)
    writes, kind, table = [], None, None
    for number in range(30):
        if kind is None or chance.randrange(4) == 0:
            kind = chance.choice(BOTH if engine.is_old else BOTH + NEWER)
        if table is None or chance.randrange(2) == 0:
            table = chance.choice(tables)
        writes.append((f"INSERT INTO {table} FORMAT {kind}", random_write(chance, engine, number, kind)))
    accepted, expected = directly(engine, writes), taken(engine, shown)
    for batch in (False, True):
        name = f"{xid}:{batch}"
        client.begin(name, batch=batch).ok(201)
        answers = [client.write(name, statement, body) for statement, body in writes]
        assert [answer.status == 200 for answer in answers] == accepted, (writes, answers)
        assert any("batched" in answer.json for answer in answers) == batch
        client.commit(name).ok()
        assert taken(engine, shown) == expected, (batch, writes)


# ---- order, views, headers ----


def test_writes_that_meet_behind_views(engine, client, xid):
    x, y = (engine.make(name, COLUMNS, PLAIN) for name in "xy")
    last = engine.make("t", COLUMNS, LAST_WINS)
    view(engine, "vx", last, f"SELECT * FROM {x}")
    view(engine, "vy", last, f"SELECT * FROM {y}")
    client.begin(xid, batch=True).ok(201)
    for table, body in ((x, b"1,first\n2,first\n"), (y, b"1,second\n2,second\n"), (x, b"1,third\n")):
        assert client.write(xid, f"INSERT INTO {table} FORMAT CSV", body).ok()["batched"]
    client.commit(xid).ok()
    assert engine.rows(f"SELECT * FROM {last} FINAL ORDER BY k") == [["1", "third"], ["2", "second"]]


def test_writes_whose_order_does_not_matter_stay_in_their_batches(engine, client, xid):
    x, y, both = (engine.make(name, COLUMNS, PLAIN) for name in ("x", "y", "both"))
    sums = engine.make("sums", "k UInt32, n UInt64", "ENGINE = SummingMergeTree ORDER BY k")
    view(engine, "vx", both, f"SELECT * FROM {x}")
    view(engine, "vy", both, f"SELECT * FROM {y}")
    view(engine, "vsums", sums, f"SELECT k, count() AS n FROM {y} GROUP BY k")
    client.begin(xid, batch=True).ok(201)
    for table in [x, y] * 3:
        client.write(xid, f"INSERT INTO {table} FORMAT CSV", b"1,a\n").ok()
    assert inserts(client, xid) == 2
    client.commit(xid).ok()
    assert (engine.count(both), engine.value(f"SELECT sum(n) FROM {sums}")) == (6, "3")


@pytest.mark.slow
def test_aggregates_are_those_of_separate_inserts(only_26, engine, client, xid):
    simple = "v SimpleAggregateFunction({}, UInt64)".format
    cases = [
        ("count() AS v", simple("max"), "AggregatingMergeTree", False),
        ("max(u) AS v", simple("sum"), "AggregatingMergeTree", False),
        ("max(u) AS v", simple("max"), "AggregatingMergeTree", True),
        ("1 AS v", "v UInt64", "SummingMergeTree", False),
        ("sum(u) / count() AS v", "v Float64", "SummingMergeTree", False),
        ("count() AS v", "v UInt64, w UInt64 DEFAULT 1", "SummingMergeTree", False),
        ("count() AS v, sum(u) AS w", "v UInt64, w UInt64", "SummingMergeTree(w)", False),
        ("count() AS v, sum(u) AS w", "v UInt64, w UInt64", "SummingMergeTree", True),
    ]
    for number, (select, columns, kind, joins) in enumerate(cases):
        source = engine.make(f"t{number}", "k UInt32, u UInt64", "ENGINE = Null")
        groups = engine.make(f"g{number}", f"k UInt32, {columns}", f"ENGINE = {kind} ORDER BY k")
        view(engine, f"v{number}", groups, f"SELECT k, {select} FROM {source} GROUP BY k")
        client.begin(f"{xid}.{number}", batch=True).ok(201)
        for rows in ("{0},5\n{0},6\n", "{0},5\n", "{0},5\n"):
            engine.server.query(f"INSERT INTO {source} FORMAT CSV", rows.format(1).encode())
            answer = client.write(f"{xid}.{number}", f"INSERT INTO {source} FORMAT CSV", rows.format(2).encode()).ok()
            assert answer.json.get("batched", False) is joins, select
        client.commit(f"{xid}.{number}").ok()
        direct, ours = engine.rows(f"SELECT * EXCEPT k FROM {groups} FINAL ORDER BY k")
        assert ours == direct, select


SUMS = "v UInt64", "ENGINE = SummingMergeTree ORDER BY k"
LAST = "v SimpleAggregateFunction(anyLast, UInt8)", "ENGINE = AggregatingMergeTree ORDER BY k"
ALL, LATEST = ("v UInt8", PLAIN), ("v UInt8", LAST_WINS)
JOINED = "SELECT s.k AS k, s.u AS v FROM {t} AS s JOIN (SELECT u FROM {known} WHERE u < 50) AS j ON s.u = j.u"
# A view's SELECT; the column and the engine of its table; the write's settings; whether writes are batched.
WHOLE_BLOCKS = [
    ("SELECT k, sum(u / 2) AS v FROM {t} GROUP BY k", SUMS, "", False),
    (JOINED, LATEST, "max_threads = 8", False),
    ("WITH c AS (SELECT * FROM {t}) SELECT a.k AS k, b.u AS v FROM c AS a JOIN c AS b ON a.k = b.k", ALL, "", False),
    ("WITH c AS (SELECT * FROM {t}) SELECT k, u AS v FROM c", ALL, "", True),
    (JOINED, LATEST, "join_algorithm = 'full_sorting_merge'", False),
    (JOINED, ALL, "", True),
    (JOINED.replace("s.u = j.u", "s.k = j.u"), ALL, "join_default_strictness = 'ANY'", False),
    ("SELECT k, sum(u) AS v FROM {t} JOIN {known} USING u GROUP BY k", SUMS, "", True),
    ("SELECT k, anyLast(u) AS v FROM {t} GROUP BY k, u % 2", LAST, "", False),
    ("SELECT k, anyLast(u) AS v FROM {t} GROUP BY k", LAST, "", True),
    ("SELECT k, max(u) AS v FROM {t} GROUP BY k", ("v SimpleAggregateFunction(max, String)", LAST[1]), "", False),
    ("SELECT k, sum(u) AS v FROM {t} GROUP BY k", ("v UInt64, CONSTRAINT c CHECK v < 20", SUMS[1]), "", False),
    ("SELECT k, u AS v FROM {t}", ALL, "limit = 1", False),
    ("SELECT k, u AS v FROM {t} SETTINGS limit = 1", ALL, "", False),
    ("SELECT 1 AS k, `max(u)` AS v FROM (SELECT * APPLY max FROM {t})", ALL, "", False),
    ("SELECT 1 AS k, intervalLengthSum(u, toUInt8(u + 1)) AS v FROM {t}", ALL, "", False),
]


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    ("select", "target", "settings", "joins"),
    [*WHOLE_BLOCKS[:3], *(pytest.param(*case, marks=pytest.mark.slow) for case in WHOLE_BLOCKS[3:])],
)
def test_a_view_gives_the_rows_of_separate_inserts(only_26, engine, client, xid, select, target, settings, joins):
    if "SETTINGS limit" in select and versions.numbers(engine.server.version) >= (26, 8):
        pytest.skip("ClickHouse refuses such a view")
    source = engine.make("t", "k UInt32, u UInt8", "ENGINE = Null")
    known = engine.make("known", "u UInt8", "ENGINE = MergeTree ORDER BY u")
    seen = engine.make("seen", f"k UInt32, {target[0]}", target[1])
    engine.query(f"INSERT INTO {known} SELECT * FROM numbers(99)")
    view(engine, "v", seen, select.format(t=source, known=known))
    statement = f"INSERT INTO {source} {settings and 'SETTINGS ' + settings} FORMAT CSV"
    writes = [(statement, f"1,{u}\n".encode()) for u in (11, 8, 9, 4, 3, 2, 1)]
    shown = {seen: seen if target[1] == PLAIN else f"{seen} FINAL"}
    assert all(directly(engine, writes))
    expected = taken(engine, shown)
    client.begin(xid, batch=True).ok(201)
    answers = [client.write(xid, *write).ok() for write in writes]
    client.commit(xid).ok()
    assert taken(engine, shown) == expected
    assert {"batched" in answer.json for answer in answers} == {joins}


@pytest.mark.versions
def test_headers_that_clickhouse_detects(only_26, engine, client, xid):
    people = engine.make("people", "name String, city String", "ENGINE = MergeTree ORDER BY name")
    client.begin(xid, batch=True).ok(201)
    for kind, separator in (("CSV", b","), ("TSV", b"\t")):
        for body in (b",name,city\n0,Ann,Oslo\n", b",name,city\n0,Bo,Rome\n", b"Cy,Riga\n"):
            client.write(xid, f"INSERT INTO {people} FORMAT {kind}", body.replace(b",", separator)).ok()
    client.commit(xid).ok()
    expected = [["Ann", "Oslo"], ["Bo", "Rome"], ["Cy", "Riga"]] * 2
    assert sorted(engine.rows(f"SELECT * FROM {people}")) == sorted(expected)


@pytest.mark.versions
def test_equal_headers_share_an_insert(only_26, engine, client, xid):
    table = engine.make("t", COLUMNS, PLAIN)
    kinds = [kind for kind in BOTH + NEWER if kind == "Native" or "Names" in kind]
    client.begin(xid, batch=True).ok(201)
    for kind in kinds:
        for k, names in enumerate((["k", "s"], ["k", "s"], ["s", "k"], ["s", "k"])):
            body, headers = body_of(kind, names, [{"k": k, "s": kind}]), {}
            if k % 2:
                body, headers = gzip.compress(body), {"Content-Encoding": "gzip"}
            assert client.write(xid, f"INSERT INTO {table} FORMAT {kind}", body, headers=headers).ok()["batched"]
    assert inserts(client, xid) == 2 * len(kinds)
    client.commit(xid).ok()
    assert sorted(engine.rows(f"SELECT * FROM {table}")) == sorted([str(k), kind] for k in range(4) for kind in kinds)


# ---- values that ClickHouse reads beyond their line ----

# Columns, a format, and two bodies that ClickHouse would read as one row if they were joined.
HALVES = [
    ("a String", "TSVWithNames", b"a\nC:\\xp\n", b"a\nhello\n"),
    ("a String, b UInt8", "TSV", b"C:\\x\n", b"11\t2\n"),
    ("a String, b UInt8", "TSKV", b"a=\\x4\n", b"a=11\tb=2\n"),
    ("a Array(UInt8)", "TSVWithNames", b"a\n[1,\n", b"a\n2]\n"),
    ("a Array(String)", "TSKV", b"a=['x\n", b"y']\n"),
    ("a Date, b String", "CSVWithNames", b"a,b\n2024-01\n", b"a,b\n20,x\n"),
    ("a DateTime", "TSV", b"2024-01-01 1\n", b"170000\n"),
    ("a UUID", "CSV", b"0\n", b"0" * 34 + b"\n"),
    ("a Tuple(UInt8, UInt8)", "CSV", b"1,\n", b"2\n"),
    ("a UUID, b String", "JSONEachRow", b'{"a":"0"}', b'{"b":"' + b"0" * 27 + b'"}'),
]


def assert_apart(engine, client, xid, table, kind, bodies):
    """A transaction with batching stores what direct INSERTs do. Only a bad body may make it fail."""
    writes = [(f"INSERT INTO {table} FORMAT {kind}", body) for body in bodies]
    shown = {table: f"(SELECT hex(toString(tuple(*))) FROM {table})"}
    accepted, expected = directly(engine, writes), taken(engine, shown)
    client.begin(xid, batch=True).ok(201)
    answers = [client.write(xid, statement, body) for statement, body in writes]
    if client.commit(xid).code == "ROLLBACK_ONLY":
        client.rollback(xid).ok()
        assert not all(accepted), bodies
    else:
        assert [answer.status == 200 for answer in answers] == accepted, bodies
        assert taken(engine, shown) == expected, bodies


@pytest.mark.versions
def test_a_value_is_not_completed_by_the_next_body(engine, client, xid):
    for number, (columns, kind, *bodies) in enumerate(HALVES):
        table = engine.make(f"t{number}", columns, "ENGINE = MergeTree ORDER BY tuple()")
        assert_apart(engine, client, f"{xid}.{number}", table, kind, bodies)


# The same for bodies whose values would depend on the body before them.
NEIGHBOURS = [
    ("j JSON", "JSONEachRow", b'{"j":{"a":"x"}}', b'{"j":{"a":"2020-01-02T10:00:00+02:00"}}'),
    ("j Array(JSON)", "TSV", b"""['{"a":"2020-01-01 10:00:00"}']\n""" * 2, b"""['{"a":"2020-01-02"}']\n""" * 2),
    ("s String, j JSON DEFAULT s", "TSKV", b's={"a":"2020-01-01 10:00:00"}\n', b's={"a":"2020-01-02"}\n'),
    ("a UInt8, n UInt64 DEFAULT blockSerializedSize(a)", "TSKV", b"a=1\n", b"a=2\n"),
    ("a UInt8, n UInt64 DEFAULT lowCardinalityIndices(toLowCardinality(a))", "TSKV", b"a=1\n", b"a=2\n"),
    ("s String", "TSV", b"x\n", b"s\\N\nz\n"),
    # 25.8 computes d from a's default for all rows of a block, if one of them lacks a.
    ("a UInt8 DEFAULT 5, d UInt8 DEFAULT a * 2", "JSONEachRow", b'{"a":1}', b"{}"),
    ("a UInt8 DEFAULT 5, d UInt8 DEFAULT a * 2", "CSV", b"1,\n", b",\n"),
    ("k UInt8, a UInt8 DEFAULT k, `d d` UInt8 DEFAULT (`a` + 1)", "TSV", b"1\t7\t\\N\n", b"2\t\\N\t\\N\n"),
]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_value_does_not_depend_on_the_body_before(only_26, engine, client, xid):
    for number, (columns, kind, *bodies) in enumerate(NEIGHBOURS):
        table = engine.make(f"t{number}", columns, "ENGINE = MergeTree ORDER BY tuple()")
        assert_apart(engine, client, f"{xid}.{number}", table, kind, bodies)


@pytest.mark.both_pairs
def test_defaults_that_read_no_default_are_batched(only_26, engine, client, xid):
    columns = "a UInt8, plus UInt8 DEFAULT 1, d UInt8 DEFAULT plus(a, length('plus')), m UInt8 MATERIALIZED d"
    table = engine.make("t", columns, "ENGINE = MergeTree ORDER BY a")
    assert "batched" in client.written(xid, f"INSERT INTO {table} FORMAT JSONEachRow", b'{"a":1}', batch=True).json


def test_a_function_for_json_is_no_json_column(only_26, engine, client, xid):
    table = engine.make("t", "s String, n Int64 DEFAULT JSONExtractInt(s, 'n')", "ENGINE = MergeTree ORDER BY n")
    client.begin(xid, batch=True).ok(201)
    assert client.write(xid, f"INSERT INTO {table} (s) FORMAT TSV", b'{"n":1}\n').ok()["batched"]
    client.rollback(xid).ok()


KEEPS_TIMES = "ENGINE = ReplacingMergeTree ORDER BY (k, at)"
STAMP = "at DateTime64(9) DEFAULT now64(9)"
# More columns and the engine of a table; a view's SELECT, into a table that keeps times; whether writes are batched.
CLOCKS = [
    (STAMP, KEEPS_TIMES, "", False),
    (STAMP, LAST_WINS, "", True),
    (f"{STAMP}, s String", "ENGINE = SummingMergeTree ORDER BY (k, at)", "", False),
    (f"{STAMP}, n UInt8 DEFAULT 1", "ENGINE = SummingMergeTree ORDER BY (k, at)", "", True),
    (STAMP, PLAIN, "SELECT k, at FROM {}", False),
    ("s String", PLAIN, "WITH now64(9) AS t SELECT k, t AS at FROM {}", False),
    (STAMP, "ENGINE = MergeTree ORDER BY (k, at)", "", True),
    ("`t t` DateTime64(9) DEFAULT now64(9), at String MATERIALIZED toString(`t t`)", KEEPS_TIMES, "", False),
    (STAMP, PLAIN, "SELECT * FROM {}", False),
    ("s String", PLAIN, "SELECT k, at FROM (SELECT k, greatest(now64(9), toDateTime64(0, 9)) AS at FROM {})", False),
    ("t DateTime DEFAULT now()", PLAIN, "SELECT k, t AS seen, toDateTime64(k, 9) AS at FROM {}", True),
]


@pytest.mark.sample(1)
@pytest.mark.parametrize(("columns", "layout", "select", "joins"), CLOCKS)
def test_the_time_keeps_rows_apart(only_26, engine, client, xid, columns, layout, select, joins):
    kept = table = engine.make("t", f"k UInt32, {columns}", layout)
    if select:
        kept = engine.make("kept", "k UInt32, at DateTime64(9), seen DateTime", KEEPS_TIMES)
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {kept} AS {select.format(table)}")
    client.begin(xid, batch=True).ok(201)
    for _ in range(3):
        assert ("batched" in client.write(xid, f"INSERT INTO {table} (k) FORMAT TSV", b"1\n").ok().json) == joins
    client.commit(xid).ok()
    assert joins or engine.value(f"SELECT count() FROM {kept} FINAL") == "3"


def test_a_version_has_the_time_of_its_write(only_26, engine, client, xid):
    table = engine.make("t", f"k UInt32, v UInt8, {STAMP}", "ENGINE = ReplacingMergeTree(at) ORDER BY k")
    client.begin(xid, batch=True).ok(201)
    client.write(xid, f"INSERT INTO {table} (k, v) FORMAT CSV", b"1,1\n").ok()
    engine.query(f"INSERT INTO {table} (k, v) VALUES (1, 2)")
    client.commit(xid).ok()
    assert engine.value(f"SELECT v FROM {table} FINAL") == "2"


def test_a_version_that_is_sent_needs_no_clock(only_26, engine, client, xid):
    table = engine.make("t", "k UInt8, at DateTime DEFAULT now()", "ENGINE = ReplacingMergeTree(at) ORDER BY k")
    key, time = b"\1k\5UInt8\1", b"\7\0\0\0"
    client.begin(xid, batch=True).ok(201)
    for statement, body, joins in (
        ("FORMAT RowBinary", b"\2" + time, True),
        ("(k) FORMAT RowBinary", b"\3", False),
        ("FORMAT RowBinaryWithDefaults", b"\0\4\1", False),
        ("FORMAT Native", b"\2\1" + key + b"\2at\10DateTime" + time, True),
        ("FORMAT Native", b"\2\1" + key + b"\2at\22Nullable(DateTime)\1" + time, False),
        ("FORMAT Native", b"\1\1" + key, False),
        ("FORMAT CSV", b"5,\n", False),
    ):
        reply = client.write(xid, f"INSERT INTO {table} {statement}", body).ok()
        assert ("batched" in reply.json) == joins, (statement, body)
    client.commit(xid).ok()
    assert engine.value(f"SELECT groupArray(k) FROM {table} FINAL WHERE at = 7") == "[2]"


NEWEST = "AggregateFunction(argMax, UInt8, DateTime64(9))"
# A column's type; what a view stores in it; how to read it; what that gives; whether writes are batched.
AGGREGATED_TIMES = [
    (NEWEST, "argMaxState(v, at)", "argMaxMerge(a)", "2", False),
    ("SimpleAggregateFunction(max, DateTime64(9))", "max(at)", "max(a) > 0", "1", True),
    (NEWEST, "initializeAggregation('argMaxState', v, now64(9))", "argMaxMerge(a)", "2", False),
    ("SimpleAggregateFunction(max, Tuple(DateTime64(9), UInt8))", "max((at, v))", "max(a).2", "2", False),
    ("AggregateFunction(uniqExact, DateTime64(9))", "uniqExactState(at)", "uniqExactMerge(a)", "3", False),
    (NEWEST, "argMaxState(v, toDateTime64(v, 9))", "argMaxMerge(a)", "3", True),
]


@pytest.mark.sample(1)
@pytest.mark.parametrize(("kind", "stored", "read", "value", "joins"), AGGREGATED_TIMES)
def test_an_aggregate_gets_the_time_of_each_write(only_26, engine, client, xid, kind, stored, read, value, joins):
    table = engine.make("t", f"k UInt32, v UInt8, {STAMP}", PLAIN)
    seen = engine.make("seen", f"k UInt32, a {kind}", "ENGINE = AggregatingMergeTree ORDER BY k")
    groups = "" if stored.startswith("initialize") else "GROUP BY k"
    view(engine, "v", seen, f"SELECT k, {stored} AS a FROM {table} {groups}")
    client.begin(xid, batch=True).ok(201)
    for row in (b"1,1\n", b"1,3\n", b"1,2\n"):
        assert ("batched" in client.write(xid, f"INSERT INTO {table} (k, v) FORMAT CSV", row).ok().json) == joins
    client.commit(xid).ok()
    assert engine.value(f"SELECT {read} FROM {seen}") == value


def test_a_null_that_spans_two_bodies(only_26, engine, client, xid):
    table = engine.make("t", "a UInt8, s Nullable(String)", "ENGINE = MergeTree ORDER BY a")
    statement = f"INSERT INTO {table} SETTINGS format_tsv_null_representation = 'x\\n2' FORMAT TSV"
    writes = [(statement, body) for body in (b"1\tx\n", b"2\n")]
    client.begin(xid, batch=True).ok(201)
    assert [client.write(xid, *write).status == 200 for write in writes] == directly(engine, writes)
    client.rollback(xid).ok()


OLD_TEXTS = {
    "Int32": "-12",
    "Float64": "-1.5e3",
    "Decimal(9, 2)": "-12.34",
    "String": "a\\x41\\\\b",
    "Date": "2024-10-15",
    "Nullable(DateTime)": "2024-10-15 12:34:56",
    "UUID": "61f0c404-5cb3-11e7-907b-a6006ad3dba0",
    "Array(Date)": "['2024-10-15']",
    "Array(Tuple(UInt8, String))": "[(1,'a')]",
}
NEW_TEXTS = {
    "Bool": "false",
    "IPv4": "10.20.30.40",
    "IPv6": "2001:db8::1",
    "Date32": "2024-10-15",
    "DateTime64(3)": "2024-10-15 12:34:56.789",
    "Map(String, UInt8)": "{'a':1}",
    "Point": "(1,2)",
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["TSV", "CSV", "TSKV"])
def test_a_value_that_a_newline_splits_anywhere(engine, client, xid, kind):
    """The newline comes between two bytes, or in the place of one."""
    chance = random.Random(f"{engine.name} {kind}")
    # A sparse column stores -0 as 0, and a part's other rows decide whether it is sparse.
    dense = "" if engine.is_old else "SETTINGS ratio_of_defaults_for_sparse_serialization = 1"
    for number, (type_name, text) in enumerate((OLD_TEXTS if engine.is_old else OLD_TEXTS | NEW_TEXTS).items()):
        table = engine.make(f"t{number}", f"a {type_name}", f"ENGINE = MergeTree ORDER BY tuple() {dense}")
        cuts = [(at, lost) for at in range(1, len(text)) for lost in (0, 1)]
        for at, lost in chance.sample(cuts, min(len(cuts), 3 * ROUNDS)):
            bodies = f"{'a=' * (kind == 'TSKV')}{text[:at]}\n".encode(), f"{text[at + lost :]}\n".encode()
            assert_apart(engine, client, f"{xid}.{number}.{at}.{lost}", table, kind, bodies)


def test_whole_values_of_such_types_are_batched(engine, client, xid):
    columns = "a Array(String), u UUID, n Nullable(Date), t DateTime"
    source, table = (engine.make(name, columns, "ENGINE = MergeTree ORDER BY t") for name in ("source", "t"))
    engine.query(f"INSERT INTO {source} SELECT ['[', 'a,b'], generateUUIDv4(), NULL, now()")
    kinds = ["TSV", "TSKV", "CSV", "TSVWithNames", "CSVWithNames", "JSONEachRow"]
    client.begin(xid, batch=True).ok(201)
    for kind in kinds:
        body = engine.query(f"SELECT * FROM {source} FORMAT {kind}", raw=True)
        for _ in range(2):
            assert client.write(xid, f"INSERT INTO {table} FORMAT {kind}", body).ok()["batched"], kind
    client.commit(xid).ok()
    assert engine.rows(f"SELECT * FROM {table}") == engine.rows(f"SELECT * FROM {source}") * 2 * len(kinds)


# ---- binary formats ----

# Types, and values of them for each `number`.
OLD_VALUES = {
    "UInt64": "number",
    "String": "substring('abc', 1, number % 4)",
    "FixedString(3)": "'abc'",
    "Nullable(Int16)": "if(number % 2, NULL, 5)",
    "Array(Array(Nullable(String)))": "arrayMap(x -> ['a', NULL], range(number % 3))",
    "Tuple(Date, Float32)": "(toDate(number), 1.5)",
    "DateTime('UTC')": "number",
    "Enum8('a)' = 1, 'b,(' = 2)": "'a)'",
    "Decimal(20, 2)": "number",
    "UUID": "'00000000-0000-0000-0000-000000000001'",
}
NEW_VALUES = {
    "LowCardinality(String)": "toString(number % 2)",
    "LowCardinality(Nullable(String))": "if(number % 2, NULL, 'a')",
    "Array(LowCardinality(String))": "[]",
    "Map(LowCardinality(String), Array(LowCardinality(String)))": "map('a', ['b'], 'c', [])",
    "Tuple(a Bool, `b c` Tuple(IPv4, IPv6))": "(true, ('1.2.3.4', '::1'))",
    "DateTime64(3, 'Asia/Tokyo')": "number",
    "Tuple(Date32, Int256, Decimal(9, 1), Decimal(18, 1), Decimal(76, 1))": "(1, 2, 3, 4, 5)",
    "SimpleAggregateFunction(max, UInt8)": "1",
    "MultiPolygon": "[[[(1, 2), (3, 4)]]]",
}


@pytest.mark.versions
def test_a_cut_body_is_not_completed_by_the_next(engine, client, xid):
    values = OLD_VALUES if engine.is_old else OLD_VALUES | NEW_VALUES
    values = values | {"Array(String)": "['last']"}  # 24.8 itself accepts a block whose last number is cut
    columns = ", ".join(f"c{n} {kind}" for n, kind in enumerate(values))
    source, table = (engine.make(name, columns, "ENGINE = MergeTree ORDER BY c0") for name in ("source", "t"))
    engine.query(f"INSERT INTO {source} SELECT {', '.join(values.values())} FROM numbers(6)")
    kinds = ["Native", "RowBinary"] + ([] if engine.is_old else ["RowBinaryWithNamesAndTypes"])
    client.begin(xid, batch=True).ok(201)
    for kind in kinds:
        statement = f"INSERT INTO {table} FORMAT {kind}"
        selects = (f"SELECT * FROM {source} WHERE c0 {half} FORMAT {kind}" for half in ("< 3", ">= 3"))
        first, second = (engine.query(select, raw=True) for select in selects)
        assert client.write(xid, statement, first).ok()["batched"]
        client.write(xid, statement, first[:-1]).fails("CLICKHOUSE_REJECTED")
        assert client.write(xid, statement, second).ok()["batched"]
    client.commit(xid).ok()
    assert sorted(engine.rows(f"SELECT * FROM {table}")) == sorted(engine.rows(f"SELECT * FROM {source}") * len(kinds))
