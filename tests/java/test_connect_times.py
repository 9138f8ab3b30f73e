# SPDX-License-Identifier: Apache-2.0
"""Times and texts that look like times. The user's date_time_input_format decides whatever takes a guess."""

import json

import pytest

import versions
from connect_driver import BY_N, connect  # noqa: F401
from connect_schemas import struct, typed, with_schema
from servers import ClickHouseError

pytestmark = [pytest.mark.both_pairs, pytest.mark.versions, pytest.mark.usefixtures("only_26")]

# Stored as best_effort reads them, whatever the user's setting is.
CERTAIN = [
    *(f"2024-05-01T12:00:00{end}" for end in ("", "Z", ".250+02:00", "+0530", "-03", ".123456789012Z", " UTC")),
    *("2024-05-01 12:00:00.25", "2024-05-01T12:00Z", "2024-05-01 12:00", "2024-05-01T12", "2024-5-1 9:05:07"),
    *("2024/05/01 12:00:00 +0200", "20240501", "20240501T120000Z", "20240501120000", "13.11.2024 10:00"),
    *("Wed, 01 May 2024 12:00:00 GMT", "Wed May 01 12:00:00 UTC 2024", "01-May-2024 12:00 +2", "1 March 2024"),
    *("May 1, 2024 1:05:07 PM", "September 30, 2024 12:05 AM", "1714557600", "1714557600123"),
    *("2024-05-01 12:00:00 +0000 UTC", "2024-05-01 12:00:00 MSK", "2024-05-01+02:00", "13-11-2024"),
    *("1970-01-01T00:00:00Z", "1970-01-01T00:00:05.5Z", "1972-01-01T00:00:00Z"),
    *("2024-11-03T05:30:00Z", "2024-11-03T06:30:00Z", "2024-03-10T02:30:00"),
]
# No DateTime takes these.
FINE = [
    *("1714557600.25", "2286-11-20T17:46:39Z", "2290-07-01T12:00:00.5Z", "2299-12-31 23:59:59"),
    *("1969-10-26T05:30:00Z", "1969-10-26T06:30:00Z", "1931-01-01T00:00:00+01:00", "1969-12-31T10:00:00"),
]
# Only newer servers have these years.
WIDE = ["9999-12-31T23:59:59.999Z", "9999-12-31 23:59:59", "9999-12-31T23:59:59Z", "0001-01-02T00:00:00Z"]
GUESSED = ["03/04/2024 10:00:00", "03/14/2024 10:00:00", "10:30:00", "12", "1714557600123456", "May 1", "oops"]
TEXTS = {"due": "05/06/2024", "paid": "2024-05-01T12:00:00.250+02:00", "plain": "2024-05-01 12:00:00"}
FREELY = {"date_time_input_format": "best_effort"}
ROUTES = {"fields": {}, "strings": {"test.converter": "string"}}


def compare(engine, node, connect, columns, cases, options):
    """cases: a record, and the settings of the direct INSERT that must store or refuse the same."""
    table, direct = engine.make("t", f"n Int64, {columns}", BY_N), engine.make("direct", f"n Int64, {columns}", BY_N)
    records, refused = [{"n": n, **record} for n, (record, _) in enumerate(cases)], []
    start = 0
    while start < len(cases):  # one INSERT for a run of records that need no guess
        end = start + 1
        while end < len(cases) and cases[start][1] is cases[end][1] is FREELY:
            end += 1
        try:
            body = "\n".join(map(json.dumps, records[start:end])).encode()
            engine.query(f"INSERT INTO {direct} FORMAT JSONEachRow", body, settings=cases[start][1])
        except ClickHouseError:
            if cases[start][1] is FREELY:
                raise
            refused.append(start)
        start = end
    dead = connect.load(node, records, options)
    assert [(records[n], dead.get(n)) for n in set(dead) ^ set(refused)] == []
    select = "SELECT * FROM {} ORDER BY n SETTINGS date_time_output_format = 'iso' FORMAT JSONEachRow"
    seen, expected = (engine.query(select.format(one)).splitlines() for one in (table, direct))
    assert len(seen) == len(cases) - len(refused)
    pairs = zip(seen, expected, strict=True)
    assert [(records[int(json.loads(got)["n"])], got, wanted) for got, wanted in pairs if got != wanted] == []


@pytest.mark.parametrize("route", ROUTES)
def test_beside_inferred_types(engine, node, connect, route):
    columns = (
        "a DateTime, b DateTime64(6), c Array(Nullable(DateTime64(3, 'America/New_York'))), m Map(DateTime, Int8), "
        "j JSON(max_dynamic_paths = 8, at.utc DateTime64(3), s String), d Dynamic, v Variant(DateTime, String), "
        "w Variant(DateTime64(3), UUID), k Tuple(s String, t DateTime('Asia/Tokyo')), "
        "x Variant(DateTime, Int64), "
        "types String DEFAULT concat(toString(JSONAllPathsWithTypes(j)), dynamicType(d), toString(variantType(v)))"
    )
    cases = [
        ({"a": text, "b": text, "c": [None, text], "m": {text: 1}, "k": {"s": text, "t": text}, "w": text}, FREELY)
        for text in CERTAIN
    ]
    cases += [({"j": {"at": {"utc": text}, "s": text}}, FREELY) for text in CERTAIN[:8] + FINE[-4:-1]]
    cases += [({"x": text}, FREELY) for text in (CERTAIN[2], "1714557600", "20240501")]
    is_wide = engine.value("SELECT toYear(toDateTime64('9999-12-31 00:00:00', 0, 'UTC'))") == "9999"
    cases += [({"b": text, "c": [text]}, FREELY) for text in FINE + (WIDE if is_wide else [])]
    cases += [({column: text}, {}) for text in GUESSED for column in "ab"]
    cases += [({"j": TEXTS}, {}), *(({"d": text, "v": text}, {}) for text in TEXTS.values())]
    compare(engine, node, connect, columns, cases, ROUTES[route])


@pytest.mark.slow
def test_first_and_last_days_with_a_schema(engine, node, connect):
    """They arrive as objects of java.time. Only a server with the years 0 to 9999 stores them exactly."""
    is_wide = engine.value("SELECT toDate32('9999-12-31')") == "9999-12-31"
    table = engine.make("t", "n Int64, t DateTime64(3, 'UTC'), d Date32", BY_N)
    texts, days = ["0001-01-01T01:00:00+01:00", "9999-12-31T18:59:59-05:00"], [-719162, 2932896]
    fields = [{"t": typed("string", "io.debezium.time.ZonedTimestamp", text)} for text in texts]
    fields += [{"d": typed("int32", "org.apache.kafka.connect.data.Date", day)} for day in (*days, days[1] + 1)]
    records = [with_schema(struct(n=typed("int64", None, n), **one)) for n, one in enumerate(fields)]
    assert sorted(connect.load(node, records, {"test.converter": "schema"})) == ([4] if is_wide else [0, 1, 2, 3, 4])
    if not is_wide:
        return
    direct = engine.make("direct", "n Int64, t DateTime64(3, 'UTC'), d Date32", BY_N)
    values = [{"t": text} for text in texts] + [{"d": "0001-01-01"}, {"d": "9999-12-31"}]
    body = "\n".join(json.dumps({"n": n, **one}) for n, one in enumerate(values))
    engine.query(f"INSERT INTO {direct} FORMAT JSONEachRow", body.encode())
    ours, right = (engine.rows(f"SELECT toUnixTimestamp64Milli(t), d FROM {one} ORDER BY n") for one in (table, direct))
    assert ours == right


@pytest.mark.slow
@pytest.mark.parametrize("route", ROUTES)
def test_users_profile(start_shards, connect, route):
    setting = {"date_time_input_format": "best_effort_us"}
    profile = "<us><date_time_input_format>best_effort_us</date_time_input_format></us>"
    user = "<us><password/><networks><ip>127.0.0.1</ip></networks><profile>us</profile></us>"
    shards = start_shards(1, 1, users=user, profiles=profile)
    connect.base["database"] = shards.database
    cases = [({"a": text}, setting) for text in (*GUESSED[:2], "03.04.2024", CERTAIN[2])]
    compare(shards.engines[0], shards.nodes, connect, "a DateTime", cases, {"username": "us", **ROUTES[route]})
    connect.send("reset")


def test_instants_where_types_are_inferred(engine, node, connect):
    """Beside a column of times they are times, and a text beside them stays what a direct INSERT makes of it."""
    columns = "n Int64, t DateTime64(3), j JSON, d Dynamic, v Variant(DateTime64(3), Int64, String)"
    table = engine.make("t", columns, BY_N)
    instant = {"type": "int64", "name": "org.apache.kafka.connect.data.Timestamp"}
    fields = [{"field": name, **instant} for name in "tdv"]
    fields.append({"field": "j", "type": "struct", "fields": [{"field": "at", **instant}]})
    moments = [-86_400_000, 0, 1714557600000, 1714557600250, 5 * 10**12]
    schema = {"type": "struct", "fields": fields}
    records = [{"schema": schema, "payload": {**dict.fromkeys("tdv", ms), "j": {"at": ms}}} for ms in moments]
    assert not connect.load(node, records, {"test.converter": "schema"})
    names = ("t", "j.at", "d", "v.`DateTime64(3)`")
    milliseconds = ", ".join(f"toUnixTimestamp64Milli(toDateTime64({name}, 3))" for name in names)
    types = "dynamicType(j.at) LIKE 'DateTime%' AND dynamicType(d) LIKE 'DateTime%' AND variantType(v) LIKE 'Date%'"
    assert engine.rows(f"SELECT {milliseconds}, {types} FROM {table} ORDER BY t") == [
        [*[str(ms)] * 4, "1"] for ms in moments
    ]


@pytest.mark.parametrize("counts_ticks", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_numbers_in_the_columns_unit(engine, node, connect, counts_ticks):
    """From 26.8 on, a number that is a likely time as seconds stays that time, unless a setting says otherwise."""
    is_new = versions.numbers(engine.server.version) >= (26, 8)
    options = {"sink.settings.input_format_read_datetime_number_as_raw_value": 1} if is_new and counts_ticks else {}
    table = engine.make("t", "n Int64, a DateTime64(3), b Array(DateTime64(6)), c Nullable(DateTime64(9))", BY_N)
    large = [
        (1718000000123, 1718000000123456, 1718000000123456789),
        (-382879444027, -382879444027001, -382879444027000001),
        (10413792000, 10413792000, 10413792000),
        (-2208988801, -2208988801, -2208988801),
    ]
    small = [(10413791999, 1718000000, 1), (-2208988800, -1, 0)]
    records = [{"n": n, "a": a, "b": [b], "c": c} for n, (a, b, c) in enumerate(large + small)]
    assert not connect.load(node, records, options)
    if is_new and not counts_ticks:
        small = [(a * 10**3, b * 10**6, c * 10**9) for a, b, c in small]
    ticks = "toUnixTimestamp64Milli(a), toUnixTimestamp64Micro(b[1]), toUnixTimestamp64Nano(c)"
    assert [tuple(map(int, row)) for row in engine.rows(f"SELECT {ticks} FROM {table} ORDER BY n")] == large + small
