# SPDX-License-Identifier: Apache-2.0
"""A value that its column cannot hold is refused, where ClickHouse would store another. The core checks it for all."""

import pytest

from conftest import options
from connect_driver import BY_N, connect  # noqa: F401
from connect_schemas import struct, typed, with_schema
from flink_jobs import succeed

pytestmark = [pytest.mark.versions, pytest.mark.usefixtures("only_26")]

SATURATE = {"sink.settings.date_time_overflow_behavior": "saturate"}
ENUM = "Enum8('paid' = 1, 'open' = 2)"


def is_wide(engine):
    """Whether the server has the years up to 9999."""
    return engine.value("SELECT toYear(toDateTime64('9999-12-31 00:00:00', 0, 'UTC'))") == "9999"


def load(engine, node, sink, cases, more=None, record=lambda n, column, value: {"n": n, column: value}):
    """cases: a column's type, and a value. Returns for each what ClickHouse shows, or why the sink has refused it."""
    names = {kind: f"c{i}" for i, kind in enumerate(dict.fromkeys(kind for kind, *_ in cases))}
    table = engine.make("t", f"n Int64, {', '.join(f'{name} {kind}' for kind, name in names.items())}", BY_N)
    dead = sink.load(node, [record(n, names[kind], value) for n, (kind, value, *_) in enumerate(cases)], more)
    rows = {int(row[0]): dict(zip(names, row[1:], strict=True)) for row in engine.rows(f"SELECT * FROM {table}")}
    return [dead[n] if n in dead else rows[n][kind] for n, (kind, *_) in enumerate(cases)]


def with_its_schema(n, column, value):
    return with_schema(struct(n=typed("int64", None, n), **{column: value}))


def beyond(wide):
    """A type, a value that it cannot hold, and the nearest one that it can."""
    last = "9999-12-31" if wide else "2299-12-31"
    cases = [
        ("Date", "1965-03-04", "1970-01-01"),
        ("Date", "21500101", "2149-06-06"),
        ("Date", -1, "1970-01-01"),
        ("Array(Nullable(Date))", [None, "9999-12-31"], "[NULL,'2149-06-06']"),
        ("Map(Date, Int8)", {"1965-3-4": 1}, "{'1970-01-01':1}"),
        ("DateTime", "1965-03-04T10:00:00Z", "1970-01-01 00:00:00"),
        ("DateTime", "2106-02-07 23:00:00", "2106-02-07 06:28:15"),
        ("DateTime", "9999-12-31", "2106-02-07 06:28:15"),
        ("DateTime", 1718000000000, "2106-02-07 06:28:15"),
        ("DateTime('Asia/Tokyo')", "1970-01-01 08:59:59", "1970-01-01 09:00:00"),
        ("Tuple(at DateTime)", {"at": "4 March 1965"}, "('1970-01-01 00:00:00')"),
        ("Variant(DateTime, UUID)", "1965-03-04 10:00:00", "1970-01-01 00:00:00"),
        ("DateTime64(3)", 1718000000123456, f"{last} 06:15:23.456"),  # microseconds
        ("DateTime64(3)", "9999-12-31T23:59:59-05:00", f"{last} 04:59:59.000"),
        ("DateTime64(3, 'Asia/Tokyo')", f"{last}T23:00:00Z", f"{last} 08:00:00.000"),
        ("DateTime64(9)", "2262-04-12 00:00:00", "2262-04-11 23:47:16.854775807"),
    ]
    narrow = [
        ("Date32", "9999-12-31", "2299-12-31"),
        ("Date32", "1899-12-31", "1900-01-01"),
        ("DateTime64(3)", "9999-12-31 00:00:00", "2299-12-31 00:00:00.000"),
        ("DateTime64(3)", "0001-01-01T10:00:00.5Z", "1900-01-01 10:00:00.500"),
    ]
    return cases if wide else cases + narrow


@pytest.mark.both_pairs
def test_times_beyond_the_range(engine, node, connect):  # noqa: F811
    cases = beyond(is_wide(engine))
    answers = zip(cases, load(engine, node, connect, cases), strict=True)
    assert [one for one in answers if "date_time_overflow_behavior=saturate" not in one[1]] == []


@pytest.mark.both_pairs
def test_saturate(engine, node, connect):  # noqa: F811
    cases = beyond(is_wide(engine))
    assert load(engine, node, connect, cases, SATURATE) == [nearest for *_, nearest in cases]


@pytest.mark.both_pairs
def test_edges_that_fit(engine, node, connect):  # noqa: F811
    last = "9999-12-31" if is_wide(engine) else "2299-12-31"
    same = [("Date", "1970-01-01"), ("Date", "2149-06-06"), ("Date", "2024-02-29"), ("Date32", "1900-01-01")]
    same += [("Date32", last), ("DateTime", "2106-02-07 06:28:15"), ("DateTime('Asia/Tokyo')", "1970-01-01 09:00:00")]
    same += [("DateTime64(3)", f"{last} 23:59:59.999"), ("DateTime64(3, 'Asia/Tokyo')", "1900-01-01 00:00:00.000")]
    cases = [(kind, text, text) for kind, text in same]
    cases += [
        ("DateTime64(3)", 157766400000, "1975-01-01 00:00:00.000"),  # as seconds, it would be in the year 6969
        ("DateTime64(3)", -31536000000, "1969-01-01 00:00:00.000"),
        ("DateTime", "2024-12-31T24:00:00", "2025-01-01 00:00:00"),
        ("DateTime", "2016-12-31T23:59:60Z", "2017-01-01 00:00:00"),
        ("Date", "0000-00-00", "1970-01-01"),
    ]
    assert load(engine, node, connect, cases) == [shown for *_, shown in cases]


def test_calendar(engine, node, connect):  # noqa: F811
    """No setting makes these a time."""
    cases = [(kind, "2026-02-31") for kind in ("Date", "Date32", "DateTime", "DateTime64(3)")]
    cases += [("Date", "2026-13-01"), ("DateTime", "2026-00-00 10:00:00"), ("DateTime", "31 April 2026")]
    cases += [("DateTime", "2026-01-01 25:00:00"), ("DateTime64(3)", "2026-01-01T10:61:00Z")]
    expected = [f"{text} is not a day of the calendar" for _, text in cases[:-2]]
    expected += [f"{text} is not a time of the day" for _, text in cases[-2:]]
    assert [why.split(": ", 1)[1] for why in load(engine, node, connect, cases, SATURATE)] == expected


def test_forms_that_only_clickhouse_reads(engine, node, connect):  # noqa: F811
    cases = [("DateTime", "12/31/9999 10:00:00"), ("DateTime64(3)", 1718000000123.5)]
    freely = {"sink.settings.date_time_input_format": "best_effort"}
    assert all("does not fit into DateTime" in why for why in load(engine, node, connect, cases, freely))


@pytest.mark.sample(2)
@pytest.mark.parametrize("more", [{}, SATURATE], ids=["refused", "saturated"])
def test_times_with_a_schema(engine, node, connect, more):  # noqa: F811
    last = "9999-12-31" if is_wide(engine) else "2299-12-31"
    cases = [
        ("Date", typed("int32", "org.apache.kafka.connect.data.Date", 2932896), "2149-06-06"),
        ("Date32", typed("int32", "org.apache.kafka.connect.data.Date", 2932897), last),
        ("DateTime", typed("int64", "org.apache.kafka.connect.data.Timestamp", -1000), "1970-01-01 00:00:00"),
        ("DateTime64(0)", typed("int64", "io.debezium.time.MicroTimestamp", 9223372036825200000), f"{last} 04:00:25"),
    ]
    given = {"test.converter": "schema", "exactlyOnce": "true", **more}
    answers = load(engine, node, connect, cases, given, with_its_schema)
    if more:
        assert answers == [nearest for *_, nearest in cases]
    else:
        assert [why for why in answers if "does not fit" not in why] == []


@pytest.mark.both_pairs
def test_end_date_where_the_type_is_inferred(engine, node, connect):  # noqa: F811
    end = typed("int64", "org.apache.kafka.connect.data.Timestamp", 253402214400000)
    cases = [("Dynamic", end), ("JSON", struct(at=end)), ("DateTime", typed("int64", None, 0))]
    answers = load(engine, node, connect, cases, {"test.converter": "schema"}, with_its_schema)
    assert [shown for shown in answers[:2] if "9999-12-31" not in shown] == []


def test_null_for_an_enum(engine, node, connect):  # noqa: F811
    """A field that is missing still gets the default."""
    refused = [(ENUM, None), (f"Array({ENUM})", ["open", None]), (f"Tuple(e {ENUM}, i Int8)", {"e": None})]
    stored = [(f"{ENUM} DEFAULT 'open'", None, "open"), (f"Nullable({ENUM})", None, "\\N")]
    stored += [(f"Tuple(e {ENUM}, i Int8)", {"i": 1}, "('paid',1)")]
    answers = load(engine, node, connect, refused + stored)
    assert all("null is no value of Enum8" in why for why in answers[:3]) and "DEFAULT" in answers[0]
    assert answers[3:] == [shown for *_, shown in stored]


def test_delete_with_a_null_for_an_enum(engine, node, connect):  # noqa: F811
    mirror = "ENGINE = ReplacingMergeTree(_version, is_deleted) ORDER BY n"
    table = engine.make("t", f"n Int64, e {ENUM}, _version UInt64, is_deleted UInt8", mirror)
    events = [{"op": "c", "after": {"n": 1, "e": "open"}}, {"op": "d", "before": {"n": 1, "e": None}}]
    events = [{**event, "source": {"lsn": n}, "test.key": {"n": 1}} for n, event in enumerate(events)]
    assert connect.load(node, events, {"sink.envelope": "debezium"}) == {}
    assert engine.count(f"{table} FINAL") == 0


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_end_date_in_flink(engine, node, sql):
    table = engine.make("t", "at DateTime64(3), day Date32", "ENGINE = MergeTree ORDER BY at")
    create = "CREATE TABLE t (`at` TIMESTAMP(3) NOT NULL, `day` DATE NOT NULL) "
    insert = "INSERT INTO t VALUES (TIMESTAMP '9999-12-31 00:00:00', DATE '9999-12-31')"
    status, output = sql([create + options(engine, node, "t"), insert])
    assert status == 1 and "9999-12-31T00:00 does not fit into DateTime64(3)" in output, output[-6000:]
    succeed(sql, create + options(engine, node, "t", **SATURATE), insert)
    assert engine.rows(f"SELECT * FROM {table}") == [["2299-12-31 00:00:00.000", "2299-12-31"]]
