# SPDX-License-Identifier: Apache-2.0
"""Records of which the Connect sink would lose a part, or store another value: it refuses them, and says why."""

import pytest

from connect_driver import BY_N, DEAD_LETTERS, DriverError, connect  # noqa: F401
from servers import ClickHouseError

DEBEZIUM = {"sink.envelope": "debezium"}


def event(op, lsn, **row):
    return {"op": op, "before" if op == "d" else "after": row, "source": {"lsn": lsn}, "test.key": {"n": row["n"]}}


def test_delete_without_its_key(engine, node, connect):
    """It would delete the row whose key has the defaults."""
    table = engine.make(
        "t",
        "`a shop` Int8, at DateTime, n Int8, twice Int8 DEFAULT n * 2, toDate Int8, _version UInt64, is_deleted UInt8",
        "ENGINE = ReplacingMergeTree(_version, is_deleted) ORDER BY (`a shop`, toDate(at), n, twice)",
    )
    rows = [{"a shop": shop, "at": 0, "n": 1} for shop in range(3)]
    events = [event("c", 1, **row) for row in rows]
    events += [event("d", 2, at=0, n=1), event("d", 3, **{**rows[1], "at": None}), event("d", 4, **rows[2])]
    dead = connect.load(node, events, DEBEZIUM)
    assert list(dead) == [3, 4]
    assert "the delete lacks a shop," in dead[3]
    assert "the delete lacks at," in dead[4]
    assert engine.query(f"SELECT `a shop` FROM {table} FINAL ORDER BY 1") == "0\n1\n"


def test_source_has_is_deleted(engine, node, connect):
    """Refused, until the engine names other columns. The connector then fills those."""
    events = [event("u", 9, n=1, is_deleted=1), event("c", 5, n=1, is_deleted=0)]
    events += [event("c", 6, n=2, is_deleted=0), event("d", 7, n=2, is_deleted=None)]
    columns = "n Int64, _version UInt64, is_deleted UInt8"
    engine.make("t", columns, "ENGINE = ReplacingMergeTree(_version, is_deleted) ORDER BY n")
    dead = connect.load(node, events, DEBEZIUM)
    assert list(dead) == [0, 1, 2, 3]
    assert "ReplacingMergeTree(_version, _deleted)" in dead[0]

    definition = f"ReplicatedReplacingMergeTree('/{engine.database}/a, b)', 'r1', place, `is gone`) ORDER BY n"
    table = engine.make("other", "n Int64, is_deleted UInt8, place UInt64, `is gone` UInt8", f"ENGINE = {definition}")
    connect.append(events, to="other-0")
    connect.start(node, DEBEZIUM, ["other-0"]).finish()
    assert engine.query(f"SELECT * FROM {table} FINAL") == "1\t1\t9\t0\n"


def test_source_has_the_version(engine, node, connect):
    definition = "ENGINE = ReplacingMergeTree(revision, is_deleted) ORDER BY n"
    table = engine.make("t", "n Int64, revision UInt32, is_deleted UInt8", definition)
    assert connect.load(node, [event("c", 70, n=1, revision=3)], DEBEZIUM) == {}
    assert engine.query(f"SELECT * FROM {table}") == "1\t3\t0\n"


@pytest.mark.parametrize("unknown", ["fail", "skip"])
def test_fields_without_a_place(engine, node, connect, unknown):
    table = engine.make("t", "n Int64, items Nested(a Int8), m Int8 MATERIALIZED 1", BY_N)
    records = [{"n": 0, "items": [{"a": 1}]}, {"n": 1, "items": [{"a": 1}, {"a": 2, "b": 3}]}]
    records += [{"n": 2, "items": {"a": [1], "b": [2]}}, {"n": 3, "m": 2}, [{"n": 4}]]
    dead = connect.load(node, records, {"sink.unknown.fields": unknown})
    assert "the value is a list" in dead.pop(4)
    if unknown == "skip":
        assert dead == {}
        assert engine.query(f"SELECT * FROM {table} ORDER BY n") == "0\t[1]\n1\t[1,2]\n2\t[1]\n3\t[]\n"
    else:
        assert engine.query(f"SELECT * FROM {table}") == "0\t[1]\n"
        assert all("no column for [items.b]" in dead[offset] for offset in (1, 2))
        assert "ClickHouse computes the columns [m] itself" in dead[3]


@pytest.mark.sample(4)
@pytest.mark.parametrize("official", [{}, {"exactlyOnce": "true"}, {"auto.evolve": "false"}, {"auto.evolve": "true"}])
@pytest.mark.parametrize(
    ("fields", "cause", "way_out", "stored"),
    [
        ({"cents": 990}, "set sink.unknown.fields=skip", {"sink.unknown.fields": "skip"}, "0\t[]"),
        ({"amount": "19.999"}, "set sink.exact.numbers=false", {"sink.exact.numbers": "false"}, "19.99\t[]"),
        ({"places": [{"city": "a", "postcode": "1"}]}, "postcode", {"sink.unknown.fields": "skip"}, "0\t[('a','')]"),
    ],
    ids=["field", "digits", "tuple"],
)
def test_one_set_of_defaults(engine, node, connect, official, fields, cause, way_out, stored):
    table = engine.make("t", "n Int64, amount Decimal(9, 2), places Array(Tuple(city String, zip String))", BY_N)
    connect.append([{"n": 1, **fields}])
    task = connect.start(node, official)
    assert cause in task.failure() and engine.count(table) == 0
    task.send("kill")
    connect.start(node, {**official, **way_out}).finish()
    assert engine.value(f"SELECT amount, places FROM {table}") == stored


@pytest.mark.parametrize("unknown", ["fail", "skip"])
def test_tolerance_needs_a_choice_for_tuples(engine, node, connect, unknown):
    """By default, a record whose tuple has an unknown field would vanish."""
    table = engine.make("t", "n Int64, pair Tuple(a Int8)", BY_N)
    connect.append([{"n": 0, "pair": {"a": 1}}, {"n": 1, "pair": {"a": 1, "b": 2}}])
    task = connect.start(node, {**DEAD_LETTERS, "sink.unknown.fields": None})
    assert "Tuple of the column pair would drop its whole record. Set sink.unknown.fields=skip" in task.failure()
    task.send("kill")
    dead = connect.load(node, [], {"sink.unknown.fields": unknown})
    assert (list(dead), engine.count(table)) == (([1], 1) if unknown == "fail" else ([], 2))


def test_half_a_surrogate_pair(engine, node, connect):
    table, direct = (engine.make(name, "n Int64, s String", BY_N) for name in ("t", "direct"))
    texts = [r"\ud83d", r"a\ude00", r"\ud83d\ude00 \"\n", r"\ud83dx\ude00", "?"]
    records = [f'{{"n": {n}, "s": "{text}"}}' for n, text in enumerate(texts)]
    refused = []
    for n, record in enumerate(records):
        try:
            engine.query(f"INSERT INTO {direct} FORMAT JSONEachRow", body=record.encode())
        except ClickHouseError:
            refused.append(n)
    assert 0 in refused
    assert sorted(connect.load(node, records)) == refused
    select = "SELECT n, hex(s) FROM {} ORDER BY n"
    assert engine.query(select.format(table)) == engine.query(select.format(direct))


def test_time_formats(engine, node, connect):
    table = engine.make("t", "n Int64, day Date, at DateTime('UTC'), half DateTime('UTC')", BY_N)
    records = [{"day": "29.02.2024", "at": "2024-02-27 24"}, {"day": "29.02.2023"}, {"at": "2024-04-31 10"}]
    records += [{"half": "2024-01-01 10:30"}]
    formats = "day=dd.MM.yyyy;at=yyyy-MM-dd HH;half=yyyy-MM-dd hh:mm"
    dead = connect.load(node, records, {"dateTimeFormats": formats})
    assert engine.query(f"SELECT day, at FROM {table}") == "2024-02-29\t2024-02-28 00:00:00\n"
    assert all("is not a day of the calendar" in dead[offset] for offset in (1, 2))
    assert "Use HH" in dead[3]


@pytest.mark.parametrize(
    ("options", "keys"),
    [
        ({"sink.quorom": 2, "chxa.urls": "a", "ssl.ca": "b"}, ["chxa.urls", "sink.quorom", "ssl.ca"]),
        ({"hostname": "chxad", "sink.envelop": "debezium", "sink.settings.max_threads": 1}, ["sink.envelop"]),
        ({"hostname": "chxad", "errors.tolerance": "all"}, ["sink.exact.numbers", "sink.unknown.fields"]),
        ({"auto.evolve": "true", "errors.tolerance": "ALL", "sink.unknown.fields": "skip"}, ["sink.exact.numbers"]),
    ],
    ids=["misspelt", "misspelt beside official", "tolerant", "half stated"],
)
def test_refused_configuration(node, connect, options, keys):
    """Also by the task, because a worker does not validate again what it has stored."""
    errors = connect.send("validate", config=connect.config(node, options))
    assert [key for key, messages in errors.items() if messages and key in messages[0]] == keys
    with pytest.raises(DriverError, match=".*".join(keys)):
        connect.start(node, options)
