# SPDX-License-Identifier: Apache-2.0
"""What an overwrite concludes from partition keys: which ids there can be, and which views cut the rows alike."""

import re

import pytest

from days import DELETER, begin, deleter, insert, staged
from jobs import Job
from rest import Client

pytestmark = pytest.mark.usefixtures("only_26")

HASH = "0123456789abcdef" * 2
COLUMNS = (
    "day Date, at DateTime, tokyo DateTime('Asia/Tokyo'), exact DateTime64(3), k UInt16, i Int32, s String, n UInt64, "
    "made Date MATERIALIZED toDate(at), given Date DEFAULT toDate(at), "
    "midnight DateTime MATERIALIZED toStartOfDay(at)"
)


def fill(table):
    return (
        f"INSERT INTO {table} (day, at, tokyo, exact, k, i, s, n) SELECT toDate('2026-11-29') + number, "
        "toDateTime('2026-11-29 20:00:00') + number * 80000 AS t, t, t, number * 101, 150 - number * 77, "
        "toString(number % 2), 1 FROM numbers(5)"
    )


@pytest.fixture
def client(node):
    return deleter(node.url)


# ---- ids ----

NO_IDS = {
    "day": ["2026-12-01", "202612", "20261301", "20260230", "020261201", "20788", "20261201-20261203", HASH],
    "toYYYYMM(day)": ["20261201", "2026-12", "202613", "2026"],
    "toYYYYMMDD(at)": ["202612", "20261232"],
    "toYear(day)": ["202612", "26"],
    "toStartOfMonth(day)": ["20261203", "202612"],
    "date_trunc('month', at)": ["20261203"],
    "date_trunc('week', at)": ["20261201"],
    "toStartOfInterval(at, INTERVAL 1 MONTH)": ["20261203"],
    "toStartOfInterval(at, INTERVAL 2 WEEK)": ["202612"],
    "toStartOfInterval(at, INTERVAL 1 MONTH, 'Europe/Berlin')": ["202612"],
    "toStartOfInterval(at, INTERVAL 1 DAY)": ["20261201"],
    "toStartOfInterval(toDateTime(k * 100000), INTERVAL 1 MONTH, 'Africa/Monrovia')": ["197001"],
    "date_trunc('day', at)": ["20261201"],
    "toStartOfQuarter(day)": ["20261201"],
    "toStartOfYear(day)": ["20261201"],
    "toLastDayOfMonth(day)": ["20261201"],
    "toMonday(day)": ["20261201"],
    "toStartOfWeek(day)": ["20261130"],
    "toStartOfWeek(day, 1)": ["20261201"],
    "toStartOfDay(at, 'Asia/Kathmandu')": ["20261201"],
    "toHour(at)": ["24"],
    "at": ["-1", "20261201000000"],
    "toDate32(day)": ["20261201"],
    "k": ["65536", "-1", "01", "1a"],
    "(k)": ["1-1"],
    "k % 4": ["4", "-1"],
    "i % 200": ["200"],
    "1 + k % 4": ["-1"],
    "cityHash64(k)": ["-1"],
    "(i, day, i)": ["1", "1-20261201", "1-2026-1", "1-20261201-1-"],
    "tuple(k, day)": ["1"],
    "toBool(k)": ["2"],
    "CAST(s, 'Enum8(''0'' = -3, ''1'' = 5)')": ["0"],
    "toIPv4(toUInt32(k))": ["1-2-3-4"],
    "nullIf(day, toDate('2026-12-01'))": ["2026-12-01"],
    "toLowCardinality(day)": ["2026-12-01"],
    "s": ["1", "eu-1", HASH[1:]],
    "(day, toLowCardinality(s))": ["20261201", "20261201-1"],
    "exact": ["1"],
    "toDecimal32(k, 0)": ["1"],
    "toUInt128(k)": ["1"],
    "made": ["1"],
    "midnight": ["20261201", "202612"],
    "tuple()": ["0", HASH],
}


@pytest.mark.parametrize("key", NO_IDS)
@pytest.mark.sample(2)
def test_an_id_must_be_one_that_the_key_can_give(engine, client, key):
    layout = f"ENGINE = MergeTree PARTITION BY {key} ORDER BY k SETTINGS allow_nullable_key = 1"
    table, twin = (engine.make(name, COLUMNS, layout) for name in ("t", "twin"))
    engine.query(fill(twin))
    ids = ",".join(row[0] for row in engine.rows(f"SELECT DISTINCT _partition_id FROM {twin}"))
    xid = begin(client)
    for wrong in NO_IDS[key]:
        answer = client.write(xid, insert(table), overwrite=wrong).fails("OUTSIDE_OVERWRITE")
        assert f"never gives the id {wrong}." in answer.error["message"]
    client.write(xid, insert(table), overwrite=ids, allow_empty=1).ok()
    engine.query(fill(table))
    client.commit(xid).ok()
    assert engine.count(table) == 0


def test_an_odd_partition_can_be_named_if_it_exists(engine, client):
    table = engine.make("t", "day Date32", "ENGINE = MergeTree PARTITION BY toStartOfMonth(day) ORDER BY day")
    engine.query(f"INSERT INTO {table} VALUES ('2250-03-03')")
    client.commit(staged(client, table, engine.value(f"SELECT _partition_id FROM {table}"))).ok()
    assert engine.count(table) == 0


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_date_passes_beside_the_right_id_of_a_month(engine, client):
    month = "toStartOfInterval(at, INTERVAL 1 MONTH)"
    table = engine.make("t", "k UInt8, at DateTime", f"ENGINE = MergeTree PARTITION BY (k, {month}) ORDER BY at")
    engine.query(f"INSERT INTO {table} VALUES (1, '2026-12-03 10:00:00'), (1, '2026-11-03 10:00:00')")
    december = engine.value(f"SELECT max(_partition_id) FROM {table}")
    xid = begin(client)
    answer = client.write(xid, insert(table), overwrite="1-20261202,1-20261203").fails("OUTSIDE_OVERWRITE")
    query = re.search(r"To list the ids: (.*?')\. ", answer.error["message"])[1]
    assert december in [row[1] for row in engine.rows(query)]
    client.write(xid, insert(table), overwrite=f"1-20261201,{december}", allow_empty=1).ok()
    client.commit(xid).ok()
    assert engine.value(f"SELECT groupArray(toMonth(at)) FROM {table}") == "[11]"


@pytest.mark.both_pairs
def test_rows_prove_that_an_id_is_no_date(engine, client):
    """As seconds, 20261220 is a minute of August 1970."""
    minute = "toStartOfMinute(at)"
    layout = f"ENGINE = ReplicatedMergeTree('/tables/{engine.database}/t', 'r1') PARTITION BY {minute} ORDER BY at"
    table = engine.make("t", "at DateTime('UTC')", layout)
    xid, statement = begin(client), insert(table)
    answer = client.write(xid, statement, overwrite="20261220").fails("OUTSIDE_OVERWRITE")
    assert "as seconds since 1970" in answer.error["message"]
    answer = client.write(xid, statement, b"2026-12-20 00:00:00\n", overwrite="20261220").fails("OUTSIDE_OVERWRITE")
    assert "does not replace: 1797724800." in answer.error["message"]
    client.write(xid, statement, b"1970-08-23 12:07:00\n", overwrite="20261220").ok()
    client.commit(xid).ok()
    assert engine.rows(f"SELECT at, _partition_id FROM {table}") == [["1970-08-23 12:07:00", "20261220"]]


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("order", [1, -1])
def test_a_date_is_dropped_as_without_a_transaction(engine, node, order):
    """A later statement may name the right id, so no single one is refused."""
    day = "toStartOfInterval(at, INTERVAL 1 DAY)"
    table = engine.make("t", "k UInt8, at DateTime", f"ENGINE = MergeTree PARTITION BY {day} ORDER BY at")
    engine.query(f"INSERT INTO {table} VALUES (1, '2026-12-01 10:00:00'), (2, '2026-12-02 10:00:00')")
    ids = ["20261201", engine.value(f"SELECT min(_partition_id) FROM {table}")][::order]
    drops = [f"ALTER TABLE {table} DROP PARTITION ID '{one}'" for one in ids]
    job = Job(node, "http", engine.database, user=DELETER["X-ClickHouse-User"])
    job.run("BEGIN TRANSACTION", *drops, f"INSERT INTO {table} VALUES (3, '2026-12-01 11:00:00')", "COMMIT")
    assert engine.rows(f"SELECT k FROM {table} ORDER BY k") == [["2"], ["3"]]


# ---- views ----

# The source's key, the view's SELECT, and the columns (besides n) and the key of its table.
ALIKE = [
    ("day", "SELECT day AS d, sum(n) AS n FROM {t} GROUP BY d", "d Date", "d"),
    ("day", "SELECT * EXCEPT s FROM {t}", "day Date", "toYYYYMMDD(day)"),
    ("day", "SELECT x.day AS day, n FROM {t} AS x LEFT JOIN {other} AS o ON o.k = x.k", "day Date", "day"),
    ("day", "SELECT t.day, n FROM {t} ARRAY JOIN [1] AS one", "day Date", "day"),
    ("day", "SELECT e AS `the day`, n FROM (SELECT day AS e, n FROM {t})", "`the day` Date", "`the day`"),
    ("day", "WITH day AS e SELECT e, n FROM {t}", "e Date", "e"),
    ("day", "WITH q AS (SELECT day AS d, n FROM {t}) SELECT d, n FROM q", "d Date", "d"),
    ("toDate(at)", "SELECT toDate(at) AS d, n FROM {t}", "d Date", "d"),
    ("toDate(at)", "SELECT at::Date AS d, n FROM {t}", "d Date", "d"),
    ("toDate(at)", "SELECT toStartOfHour(at) AS at, n FROM {t}", "at DateTime", "toDate(at)"),
    ("toDate(at)", "SELECT toStartOfInterval(at, INTERVAL 5 MINUTE) AS m, n FROM {t}", "m DateTime", "toDate(m)"),
    ("toDate(at)", "SELECT at, n FROM {t}", "at DateTime, d Date DEFAULT at", "d"),
    ("toDate(tokyo)", "SELECT tokyo AS u, n FROM {t}", "u DateTime('UTC')", "toDate(u, 'Asia/Tokyo')"),
    ("toDate(tokyo)", "SELECT tokyo AS d, n FROM {t}", "d Date", "d"),
    ("toYYYYMM(at)", "SELECT toDate(at) AS d, n FROM {t}", "d Date", "toYYYYMM(d)"),
    ("toYYYYMM(at)", "SELECT toDate(at) AS d, n FROM {t}", "d DateTime", "toYYYYMM(d)"),
    ("toYYYYMM(day)", "SELECT toStartOfMonth(day) AS m, n FROM {t}", "m Date", "toYYYYMM(m)"),
    ("toYYYYMM(day)", "SELECT toYYYYMM(day) AS m, n FROM {t}", "m Int32", "m"),
    ("toYYYYMM(exact)", "SELECT date_trunc('hour', exact) AS h, n FROM {t}", "h DateTime", "toYYYYMM(h)"),
    ("toYYYYMM(toDate(k))", "SELECT toDate(k) AS d, n FROM {t}", "d Date", "toYYYYMM(d)"),
    ("toStartOfWeek(at, 1)", "SELECT toDate(at) AS d, n FROM {t}", "d Date", "toStartOfWeek(d, 1)"),
    ("made", "SELECT toDate(at) AS d, n FROM {t}", "d Date", "d"),
    ("made", "SELECT * FROM {t}", "at DateTime, made Date MATERIALIZED toDate(at)", "made"),
    ("given", "SELECT given, n FROM {t}", "given Date", "given"),
    ("k", "SELECT k, n FROM {t}", "k Int64", "k"),
    ("k % 4", "SELECT k % 4 AS b, n FROM {t}", "b UInt8", "b"),
    ("cityHash64(s) % 4", "SELECT s AS z, n FROM {t}", "z String", "cityHash64(z) % 4"),
    ("(s, toMonday(day))", "SELECT s, day, n FROM {t}", "s LowCardinality(String), day Date", "(s, toMonday(day))"),
    ("tuple()", "SELECT sum(n) AS n FROM {t}", "k UInt8", "tuple()"),
]
UNLIKE = [
    ("day", "SELECT day, sum(n) AS n FROM {t} GROUP BY day", "day Date", "toStartOfMonth(day)"),
    ("day", "SELECT day, n FROM {t}", "day Date", "toMonday(day)"),
    ("day", "SELECT day, n FROM {t}", "day Date", "toYYYYMM(day)"),
    ("day", "SELECT day, n FROM {t}", "day Date32", "day"),
    ("day", "SELECT day, k, n FROM {t}", "day Date, k UInt16", "(day, k)"),
    ("day", "SELECT toStartOfMonth(day) AS day, n FROM {t}", "day Date", "day"),
    ("day", "SELECT day AS d, given AS day, n FROM {t}", "d Date", "d"),
    ("day", "WITH given AS day SELECT day, n FROM {t}", "day Date", "day"),
    ("day", "SELECT day, n FROM {t} WHERE (given AS day) > '2000-01-01'", "day Date", "day"),
    ("day", "WITH (given AS day) + 1 AS e SELECT day, n FROM {t}", "day Date", "day"),
    ("toStartOfWeek(at)", "SELECT toDate(at) AS d, n FROM {t}", "d Date", "toStartOfWeek(d, 1)"),
    ("day", "SELECT * REPLACE (day + 1 AS day) FROM {t}", "day Date", "day"),
    ("day", "SELECT * EXCEPT day FROM {t}", "day Date", "day"),
    ("day", "SELECT * EXCEPT ('^d') FROM {t}", "day Date", "day"),
    ("day", "SELECT * FROM (SELECT day + 1 AS day, n FROM {t})", "day Date", "day"),
    ("day", "SELECT min(day) AS d, sum(n) AS n FROM {t}", "d Date", "d"),
    ("day", "SELECT day, sum(n) AS n FROM {t} GROUP BY day WITH ROLLUP", "day Date", "day"),
    ("day", "SELECT o.day AS day, n FROM {t} AS x LEFT JOIN {other} AS o ON o.k = x.k", "day Date", "day"),
    ("day", "SELECT day, n FROM {t} ARRAY JOIN [given, given + 1] AS day", "day Date", "day"),
    ("day", "SELECT n FROM {t}", "day Date DEFAULT today()", "day"),
    ("given", "SELECT toDate(at) AS given, n FROM {t}", "given Date", "given"),
    ("toDate(at)", "SELECT at, n FROM {t}", "at DateTime('Pacific/Fiji')", "toDate(at)"),
    ("toDate(tokyo)", "SELECT toStartOfDay(tokyo) AS u, n FROM {t}", "u DateTime('UTC')", "toDate(u)"),
    ("toDate(at)", "SELECT toStartOfInterval(at, INTERVAL 7 MINUTE) AS m, n FROM {t}", "m DateTime", "toDate(m)"),
    ("toYYYYMM(day)", "SELECT toMonday(day) AS w, n FROM {t}", "w Date", "toYYYYMM(w)"),
    ("toYYYYMM(day)", "SELECT day, n FROM {t}", "day Date", "toStartOfMonth(day)"),
    ("toStartOfMonth(day)", "SELECT day, n FROM {t}", "day Date", "day"),
    ("k", "SELECT k, n FROM {t}", "k UInt8", "k"),
    ("k % 4", "SELECT k, n FROM {t}", "k UInt16", "n % 4"),
    ("k % 4", "SELECT k, n FROM {t}", "k UInt16", "k % 2"),
    ("k % 300", "SELECT k % 300 AS b, n FROM {t}", "b UInt8", "b"),
]


def add_view(engine, source, name, select, columns, key):
    behind = engine.make(name, f"{columns}, n UInt64", f"ENGINE = MergeTree PARTITION BY {key} ORDER BY n")
    select = select.format(t=source, other=engine.table("other"))
    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table(f'to_{name}')} TO {behind} AS {select}",
        settings={"allow_materialized_view_with_bad_select": 1},
    )
    return behind


def with_view(engine, key, *view):
    table = engine.make("t", COLUMNS, f"ENGINE = MergeTree PARTITION BY {key} ORDER BY k")
    engine.make("other", "k UInt16, day Date", "ENGINE = MergeTree ORDER BY k")
    behind = add_view(engine, table, "behind", *view)
    engine.query(fill(table))
    return table, behind


def sums(engine, table):
    return dict(engine.rows(f"SELECT _partition_id, sum(n) FROM {table} GROUP BY _partition_id"))


def assert_refused(client, table, *values):
    xid = begin(client)
    for value in values:
        answer = client.write(xid, insert(table), overwrite=value, views="overwrite")
        assert "views=skip" in answer.fails("OUTSIDE_OVERWRITE").error["message"]
    client.commit(xid).ok()


@pytest.mark.parametrize("case", ALIKE, ids=" | ".join)
@pytest.mark.sample(1)
def test_a_view_that_cuts_the_rows_alike(engine, client, case):
    table, behind = with_view(engine, *case)
    left = sums(engine, table)
    assert sums(engine, behind) == left
    client.commit(staged(client, table, "written", views="overwrite")).ok()
    client.commit(staged(client, table, left.popitem()[0], views="overwrite")).ok()
    assert sums(engine, table) == sums(engine, behind) == left


@pytest.mark.parametrize("case", UNLIKE, ids=" | ".join)
@pytest.mark.sample(2)
def test_a_view_that_does_not(engine, client, case):
    table, behind = with_view(engine, *case)
    before = sums(engine, table), sums(engine, behind)
    assert_refused(client, table, "written", *before[0])
    assert (sums(engine, table), sums(engine, behind)) == before


def test_chains_of_views_behind_a_null_table(engine, client):
    """It has no key, so the tables behind it must agree with each other."""
    void = engine.make("void", "s String, n UInt64", "ENGINE = Null")
    parsed = add_view(
        engine, void, "parsed", "SELECT arrayMap(x -> toDate(x), [s])[1] AS day, n FROM {t}", "day Date", "day"
    )
    inner = engine.table("inner")
    engine.query(
        f"CREATE MATERIALIZED VIEW {inner} ENGINE = MergeTree PARTITION BY day ORDER BY n AS SELECT * FROM {parsed}"
    )
    daily = add_view(engine, parsed, "daily", "SELECT day AS d, n FROM {t}", "d Date", "d")
    engine.query(f"INSERT INTO {void} VALUES ('2026-12-01', 1), ('2026-12-02', 1)")
    client.commit(staged(client, void, "20261201", b"2026-12-01\t7\n", views="overwrite")).ok()
    assert [sums(engine, table) for table in (parsed, inner, daily)] == [{"20261201": "7", "20261202": "1"}] * 3

    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table('second')} TO {daily} AS SELECT day + 1 AS d, n FROM {parsed}"
    )
    assert_refused(client, void, "20261201")
    engine.query(f"DROP TABLE {engine.table('second')}")
    add_view(engine, daily, "monthly", "SELECT * FROM {t}", "d Date", "toStartOfMonth(d)")
    assert_refused(client, void, "20261201")


def test_two_sources_of_one_table_are_overwritten_together(engine, client):
    layout = "ENGINE = MergeTree PARTITION BY day ORDER BY n"
    both, xid = engine.make("both", "day UInt8, n UInt64", layout), begin(client)
    for name in ("web", "shop"):
        source = engine.make(name, "day UInt8, n UInt64", layout)
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(f'from_{name}')} TO {both} AS SELECT * FROM {source}")
        engine.query(f"INSERT INTO {source} VALUES (1, 1), (2, 1)")
        client.write(xid, insert(source), b"1\t10\n", overwrite="1", views="overwrite").ok()
    client.commit(xid).ok()
    assert sums(engine, both) == {"1": "20", "2": "2"}


@pytest.mark.versions
@pytest.mark.own_account  # the only one that may overwrite on 24.8
def test_a_time_has_the_zone_of_the_session_that_created_its_table(engine, node):
    client, table, behind = Client(node.url), engine.table("t"), engine.table("behind")
    definition = "(at DateTime, n UInt64) ENGINE = MergeTree PARTITION BY toDate(at) ORDER BY n"
    for name, zone in ((table, "UTC"), (behind, "Asia/Tokyo")):
        engine.query(f"CREATE TABLE {name} {definition}", settings={"session_timezone": zone})
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {behind} AS SELECT * FROM {table}")
    engine.query(f"INSERT INTO {table} SELECT toDateTime('2026-12-01 22:00:00', 'UTC'), 1")
    client.commit(staged(client, table, "20261201", views="skip")).ok()
    assert (sums(engine, table), sums(engine, behind)) == ({}, {"20261202": "1"})
    assert_refused(client, table, "written", "20261201")
