# SPDX-License-Identifier: Apache-2.0
"""What the Connect sink makes of values: plain JSON as JSONEachRow does, and logical types by their names."""

import base64
import datetime
import json
import os
import random
import uuid

import pytest

import versions
from block_marks import IN_BLOCK
from connect_driver import BY_N, connect  # noqa: F401
from connect_schemas import struct, typed, with_schema
from servers import ClickHouseError

SEEDS = range(int(os.environ.get("CHXA_CONNECT_SEEDS", "1")))
MISSING = object()


def moment(rng):
    return datetime.datetime(1971, 1, 1) + datetime.timedelta(microseconds=rng.randrange(4 * 10**15))


def whole(low, high):
    """Connect's converter cuts a JSON number to 64 bits, so larger ones travel as strings."""

    def value(rng):
        number = rng.choice([low, high, 0, rng.randint(low, high)])
        return str(number) if not -(2**63) <= number < 2**63 or rng.random() < 0.2 else number

    return value


def text(rng):
    return "".join(rng.choices("ab ü😀\"\\/\n\t\0'{}", k=rng.randrange(6)))


def real(rng):
    return rng.choice([rng.random() * 10.0 ** rng.randint(-30, 30), 7, "nan", "-inf", "1.5"])


def time_text(rng):
    time = moment(rng)
    return rng.choice(
        [
            f"{time:%Y-%m-%d %H:%M:%S}",
            f"{time.isoformat()}Z",
            f"{time:%Y-%m-%dT%H:%M:%S}+0200",
            f"{time:%Y-%m-%d}",
            "1718000000",
            1718000000,
        ]
    )


SCALARS = {
    **{f"Int{bits}": whole(-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) for bits in (8, 16, 32, 64, 128, 256)},
    **{f"UInt{bits}": whole(0, 2**bits - 1) for bits in (8, 16, 32, 64, 128, 256)},
    **dict.fromkeys(["Float32", "Float64", "BFloat16"], real),
    **dict.fromkeys(["DateTime", "DateTime('EST')", "DateTime64(3)", "DateTime64(9, 'Asia/Tokyo')"], time_text),
    **dict.fromkeys(["Date", "Date32"], lambda rng: rng.choice([f"{moment(rng):%Y-%m-%d}", 19884])),
    **dict.fromkeys(["Time", "Time64(6)"], lambda rng: f"{moment(rng):%H:%M:%S}"),
    **dict.fromkeys(
        ["Decimal(9, 2)", "Decimal(38, 10)", "Decimal(76, 2)"],
        lambda rng: rng.choice([rng.randrange(-(10**8), 10**8) / 100, "0.25", 12, 12345678.5, 0.123456]),
    ),
    "Bool": lambda rng: rng.choice([True, False, 0, 1]),
    "String": lambda rng: rng.choice([text(rng), text(rng), 12345678.5, -3, True, [1, "a"], {"k": None}]),
    "FixedString(8)": text,
    "UUID": lambda rng: rng.choice([str, lambda u: u.hex])(uuid.UUID(int=rng.getrandbits(128))),
    "IPv4": lambda rng: f"10.0.{rng.randrange(256)}.1",
    "IPv6": lambda rng: rng.choice(["2001:db8::1", "10.0.0.1"]),
}
# These cannot be Nullable, or within every other type.
OTHERS = {
    "Enum8('a' = 1, 'b' = 2)": lambda rng: rng.choice(["a", "b", 2, "c", 3]),
    "LowCardinality(Nullable(String))": text,
    "Point": lambda rng: [rng.random(), 2],
    "Variant(Int64, String, Array(Int64))": lambda rng: rng.choice([1, "a", "1", [1, 2], 1.5]),
    "Dynamic": lambda rng: rng.choice([1, -1.5, "a", "2024-06-10", [1, 2], True, {"k": 1}]),
    "JSON(max_dynamic_paths = 16, k Int32)": lambda rng: {"k": rng.choice([1, "x"]), "a": {"b": [1, text(rng)]}},
}
ODD = ["oops", "", "61f0c404-5cb3-11e7-907b-a6006ad3", 2, 1.5, True, [], [1, 2, 3], {"k": 1}, None]


def nested(rng, depth):
    """A type, and a function that makes values for it."""
    kind = rng.choice(["Array", "Map", "Tuple", "named"] if depth else ["scalar", "Nullable"])
    if not depth:
        name = rng.choice(list(SCALARS))
        make = SCALARS[name]
        return name if kind == "scalar" else f"Nullable({name})", lambda r: None if r.random() < 0.1 else make(r)
    (first, one), (second, other) = nested(rng, depth - 1), nested(rng, 0)
    return {
        "Array": (f"Array({first})", lambda r: [one(r) for _ in range(r.randrange(3))]),
        "Map": (f"Map(String, {first})", lambda r: {text(r): one(r)}),
        "Tuple": (f"Tuple({first}, {second})", lambda r: [one(r), other(r)]),
        "named": (f"Tuple(a {first}, b {second})", lambda r: r.choice([{"b": other(r), "a": one(r)}, {"a": one(r)}])),
    }[kind]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.versions(since="26.7")  # 25.8 refuses times with a zone
def test_same_as_direct_insert(engine, node, connect, seed):
    rng = random.Random(seed)
    types = [*SCALARS.items(), *OTHERS.items(), *(nested(rng, rng.randrange(3)) for _ in range(15))]
    lines, accepted, tables = [], [], []
    for i, (name, make) in enumerate(types):
        # Parts of a table with all these columns would be slow to make.
        if i % 12 == 0:
            columns = ", ".join(f"c{k} {types[k][0]}" for k in range(i, min(i + 12, len(types))))
            tables.append(
                (
                    engine.make(f"t{i}", f"n Int64, {columns}", BY_N),
                    engine.make(f"direct{i}", f"n Int64, {columns}", "ENGINE = Memory"),
                )
            )
        for value in [make(rng) for _ in range(4)] + [rng.choice(ODD)]:
            if value is None and name.startswith("Enum"):
                continue  # a direct INSERT would store the first name
            record = {"n": len(lines), f"c{i}": value}
            try:
                engine.query(
                    f"INSERT INTO {tables[-1][1]} FORMAT JSONEachRow",
                    json.dumps(record, separators=(",", ":"), ensure_ascii=False).encode(),
                )
                accepted.append(len(lines))
            except ClickHouseError:
                pass
            lines.append(({**record, "to": f"t{i // 12 * 12}"}, name))
    options = {
        "test.route": "to",
        "transforms": "route",
        "sink.table.topic": "transformed",
        "sink.exact.numbers": False,
        "sink.unknown.fields": "skip",
    }
    dead = connect.load(node, [record for record, _ in lines], options)
    assert [(lines[n], dead.get(n)) for n in range(len(lines)) if (n in dead) == (n in accepted)] == []
    assert len(accepted) > 3 * len(dead) > 0
    for table, direct in tables:
        seen, expected = (
            engine.query(f"SELECT * FROM {t} ORDER BY n FORMAT JSONEachRow", raw=True) for t in (table, direct)
        )
        assert seen.splitlines() == expected.splitlines()


def check(engine, node, connect, cases, record, options=None):
    """cases: the column's type, the input, and what ClickHouse shows; None for a dead letter."""
    names = {name: f"c{i}" for i, name in enumerate(dict.fromkeys(case[0] for case in cases))}
    table, columns = engine.table("t"), ", ".join(f"{column} {name}" for name, column in names.items())
    settings = {"enable_time_time64_type": 1} if "Time" in names else {}
    engine.query(f"CREATE TABLE {table} (n Int64, {columns}) {BY_N}", settings=settings)
    dead = connect.load(node, [record(n, names[case[0]], case[1]) for n, case in enumerate(cases)], options)
    rows = {int(row[0]): dict(zip(names, row[1:], strict=True)) for row in engine.rows(f"SELECT * FROM {table}")}
    assert sorted([*rows, *dead]) == list(range(len(cases)))
    seen = [(name, given, rows[n][name] if n in rows else None) for n, (name, given, _) in enumerate(cases)]
    assert [(one, dead.get(n)) for n, one in enumerate(seen) if one != cases[n]] == []


@pytest.mark.slow
def test_fractions_before_1970(engine, node, connect):
    time = "1957-11-13 12:35:55.973"
    cases = [
        ("DateTime64(3)", typed("int64", "org.apache.kafka.connect.data.Timestamp", -382879444027), time),
        ("DateTime64(3)", typed("string", "io.debezium.time.ZonedTimestamp", "1957-11-13T14:35:55.973+02:00"), time),
        ("DateTime64(3, 'Asia/Tokyo')", typed("string", None, time), time),
    ]
    check(
        engine,
        node,
        connect,
        cases,
        lambda n, column, value: with_schema(struct(n=typed("int64", None, n), **{column: value})),
        {"test.converter": "schema"},
    )


def test_plain_values(engine, node, connect):
    """Also where the sink differs from JSONEachRow: it changes no number, and takes some more that lose nothing."""
    enum = "Enum8('a' = 1, 'b' = 2)"
    reads_seconds = versions.numbers(engine.server.version) >= (26, 8)
    cases = [
        (enum, MISSING, "a"),
        ("Nullable(Int32) DEFAULT 5", MISSING, "5"),
        ("Nullable(Int32) DEFAULT 5", None, "\\N"),
        ("DateTime64(3)", 1718000000.123, "2024-06-10 06:13:20.123" if reads_seconds else None),
        ("UUID", "61f0c404-5cb3-11e7-907b-a6006ad3", None),
        ("UUID", "61f0c4045cb311e7907ba6006ad3dba0", "61f0c404-5cb3-11e7-907b-a6006ad3dba0"),
        ("Tuple(Int32, Int32)", [1, 2, 3], None),
        ("Bool", 2, None),
        ("String", 12345678.5, "12345678.5"),
        ("DateTime", "2024-06-10T08:13:20+0200", "2024-06-10 06:13:20"),
        ("DateTime", "1718000000", "2024-06-10 06:13:20"),
        ("DateTime", "2024-06-10", "2024-06-10 00:00:00"),
        ("DateTime('EST')", "2024-06-10 01:02:03", "2024-06-10 01:02:03"),
        ("Tuple(a Int32, b String)", {"a": 1}, "(1,'')"),
        ("Tuple(a Int32, b String)", [1, "x"], "(1,'x')"),
        ("Array(String)", ["a", None], "['a','']"),
        ("Variant(String, Int64)", 1, "1"),
        ("Dynamic", 1, "1"),
        ("Array(BFloat16)", [1.5], "[1.5]"),
        ("Float64", "nan", "nan"),
        ("JSON", "oops", None),
        ("JSON", '{"a": 1}', '{"a":1}'),
        ("Int8", 300, None),
        ("Int8", "300", None),
        ("Int8", 2.0, "2"),
        ("Int8", 2.5, None),
        ("Array(UInt8)", [256], None),
        ("Decimal(18, 2)", 12.345, None),
        ("Decimal(18, 2)", "1e999999999", None),
        ("Decimal(18, 2)", 1e15, "1000000000000000"),
        ("DateTime", 1718000000000, None),
        ("Map(Int32, Decimal(9, 1))", {"1": 0.5}, "{1:0.5}"),
    ]
    check(
        engine, node, connect, cases, lambda n, column, value: {"n": n} if value is MISSING else {"n": n, column: value}
    )


def encoded(raw):
    return base64.b64encode(raw).decode()


def test_values_with_a_schema(engine, node, connect):
    time, connect_data = "io.debezium.time.", "org.apache.kafka.connect.data."
    millis = typed("int64", time + "Timestamp", 1718000000123)
    micros = typed("int64", time + "MicroTimestamp", 1718000000123456)
    zoned = typed("string", time + "ZonedTimestamp", "2024-06-10T08:13:20.123456+02:00")
    noon = typed("int32", connect_data + "Time", 45296000)
    scaled = struct(
        "io.debezium.data.VariableScaleDecimal", scale=typed("int32", None, 2), value=typed("bytes", None, "BNI=")
    )
    union = struct(
        "io.confluent.connect.avro.Union",
        string=typed("string", None, "hi", optional=True),
        bytes=typed("bytes", None, None, optional=True),
    )
    cases = [
        ("DateTime64(3)", micros, "2024-06-10 06:13:20.123"),
        ("DateTime64(6)", millis, "2024-06-10 06:13:20.123000"),
        ("DateTime", millis, "2024-06-10 06:13:20"),
        ("Date", millis, "2024-06-10"),
        ("Int64", micros, "1718000000123456"),
        ("DateTime64(9)", typed("int64", time + "NanoTimestamp", -1), "1969-12-31 23:59:59.999999999"),
        ("DateTime", typed("int64", time + "Timestamp", -1000), None),
        ("DateTime64(6)", typed("int64", time + "MicroTimestamp", 9223372036825200000), None),  # PostgreSQL's infinity
        ("DateTime64(6)", zoned, "2024-06-10 06:13:20.123456"),
        ("String", zoned, zoned[1]),
        ("DateTime64(3)", typed("int64", "timestamp-micros", 1718000000123456), "2024-06-10 06:13:20.123"),
        (
            "DateTime",
            typed("int64", None, 1718000000123456, parameters={"logicalType": "local-timestamp-micros"}),
            "2024-06-10 06:13:20",
        ),
        ("Int64", typed("int64", connect_data + "Timestamp", 1718000000123), "1718000000123"),
        ("String", typed("int64", connect_data + "Timestamp", 1718000000123), "2024-06-10T06:13:20.123Z"),
        ("Date32", typed("int32", time + "Date", -1), "1969-12-31"),
        ("Date", typed("int32", time + "Date", -1), None),
        ("Date", typed("string", time + "IsoDate", "2024-06-10Z"), "2024-06-10"),
        ("DateTime", typed("int32", connect_data + "Date", 19884), "2024-06-10 00:00:00"),
        ("String", typed("int32", connect_data + "Date", 19884), "2024-06-10"),
        ("String", noon, "12:34:56"),
        ("Time", noon, "12:34:56"),
        ("Int64", noon, "45296000"),
        ("Time64(6)", typed("int64", time + "MicroTime", 45296000000), "12:34:56.000000"),
        ("Time64(6)", typed("int64", time + "MicroTime", -90000000001), "-25:00:00.000001"),
        ("Time", typed("string", time + "ZonedTime", "14:34:56+02:00"), "12:34:56"),
        ("Decimal(18, 4)", scaled, "12.34"),
        ("Decimal(18, 1)", scaled, None),
        ("String", scaled, "12.34"),
        ("Float64", typed("bytes", connect_data + "Decimal", "BNI=", parameters={"scale": "2"}), "12.34"),
        ("Float64", typed("float", None, 0.5), "0.5"),
        ("Nullable(Int32)", typed("int32", None, None, optional=True, default=5), "\\N"),
        ("String", union, "hi"),
        ("Variant(String, Int64)", union, "hi"),
        ("Tuple(string String, bytes Nullable(String))", union, "('hi',NULL)"),
        ("String", typed("bytes", None, encoded('a"\\ü'.encode())), 'a"\\\\ü'),
        ("UInt16", typed("bytes", "io.debezium.data.Bits", encoded(b"\x01\x02")), "513"),
        ("JSON", typed("string", "io.debezium.data.Json", '{"a": [1]}'), '{"a":[1]}'),
        ("Array(String)", typed("string", "io.debezium.data.EnumSet", "a,b"), "['a','b']"),
        (
            "Point",
            struct(
                "io.debezium.data.geometry.Point",
                x=typed("double", None, 1),
                y=typed("double", None, 2),
                wkb=typed("bytes", None, ""),
            ),
            "(1,2)",
        ),
        ("Array(DateTime64(3))", typed("array", None, [micros[1]], items=micros[0]), "['2024-06-10 06:13:20.123']"),
        (
            "Map(Date, Decimal(9, 2))",
            typed("map", None, [[19884, scaled[1]]], keys=typed("int32", time + "Date", 0)[0], values=scaled[0]),
            "{'2024-06-10':12.34}",
        ),
        ("Tuple(b DateTime, a String)", struct(a=union, b=millis), "('2024-06-10 06:13:20','hi')"),
        ("String", struct(a=noon, b=scaled), '{"a":"12:34:56","b":12.34}'),
    ]
    check(
        engine,
        node,
        connect,
        cases,
        lambda n, column, value: with_schema(struct(n=typed("int64", None, n), **{column: value})),
        {"test.converter": "schema"},
    )


@pytest.mark.parametrize("official", [True, False])
def test_values_of_the_official_sink(engine, node, connect, official):
    """It takes more than a direct INSERT, and so does this sink with one of its keys."""
    data = "org.apache.kafka.connect.data."
    ten, huge = typed("int32", data + "Time", 36_000_250), typed("int64", None, 10**19 - 2**64)
    zoned = typed("string", None, "2024-05-01T12:00:00+02:00[Europe/Berlin]")
    cases = [
        ("UInt64", huge, str(10**19)),
        ("Array(Nullable(UInt64))", typed("array", None, [-1, 1], items=huge[0]), f"[{2**64 - 1},1]"),
        ("DateTime64(3)", ten, "1970-01-01 10:00:00.250"),
        ("DateTime", ten, "1970-01-01 10:00:00"),
        ("DateTime64(3)", zoned, "2024-05-01 10:00:00.000"),
        ("DateTime", zoned, "2024-05-01 10:00:00"),
    ]
    cases = [(column, value, shown if official else None) for column, value, shown in cases]
    cases += [("UInt32", huge, None), ("DateTime", typed("string", None, "[]"), None), ("String", zoned, zoned[1])]
    check(
        engine,
        node,
        connect,
        cases,
        lambda n, column, value: with_schema(struct(n=typed("int64", None, n), **{column: value})),
        {"test.converter": "schema", "exactlyOnce": "true" if official else None},
    )


@pytest.mark.parametrize("has_schema", [False, True])
def test_blocks(engine, node, connect, has_schema):
    """Also around a bad record."""
    columns = "n Int64, s LowCardinality(String), at DateTime64(3), price Decimal(9, 2), tags Array(String)"
    table = engine.make("t", f"{columns}, {IN_BLOCK}, CONSTRAINT lucky CHECK n != 13", BY_N)

    def record(n):
        if not has_schema:
            return {"n": n, "s": f"s{n % 3}", "at": "2024-06-10T06:13:20.123Z", "price": 12.34}
        at = typed("int64", "org.apache.kafka.connect.data.Timestamp", 1718000000123)
        price = typed("bytes", "org.apache.kafka.connect.data.Decimal", "BNI=", parameters={"scale": "2"})
        return with_schema(struct(n=typed("int64", None, n), s=typed("string", None, f"s{n % 3}"), at=at, price=price))

    options = {"test.converter": "schema"} if has_schema else {}
    assert list(connect.load(node, [record(n) for n in range(300)], options)) == [13]
    wanted = [[str(n), f"s{n % 3}", "2024-06-10 06:13:20.123", "12.34", "[]"] for n in range(300) if n != 13]
    assert engine.rows(f"SELECT * FROM {table} ORDER BY n") == wanted
    assert engine.value(f"SELECT max(in_block) FROM {table}") == "true"


@pytest.mark.versions(since="26.7")  # 25.8 ignores e in all rows of a block if one lacks it
def test_nested_ephemeral_and_materialized(engine, node, connect):
    columns = (
        "n Int64, x Nested(a Int32, b String), e String EPHEMERAL, d String DEFAULT upper(e), m Int8 MATERIALIZED 1"
    )
    table = engine.make("t", columns, BY_N)
    dead = connect.load(
        node, [{"n": 0, "x": [{"a": 1, "b": "x"}], "e": "hi"}, {"n": 1, "x.a": [2], "x.b": ["y"]}, {"m": 2}]
    )
    assert engine.query(f"SELECT * FROM {table} ORDER BY n") == "0\t[1]\t['x']\tHI\n1\t[2]\t['y']\t\n"
    assert list(dead) == [2]


def test_altered_table(engine, node, connect):
    """One task sees all changes, and no record becomes a dead letter because of the table's old structure."""
    table = engine.make("t", "n Int64, price Decimal(18, 2), unused String", BY_N)
    task = connect.start(node, {"errors.deadletterqueue.topic.name": "dead"})
    for n, (change, fields) in enumerate(
        [
            ("COMMENT COLUMN n 'as it was'", {"price": 12.34}),
            ("MODIFY COLUMN price Decimal(18, 4)", {"price": 12.34}),
            ("MODIFY COLUMN price Decimal(18, 6)", {"price": 12.345678}),
            ("ADD COLUMN added Int8", {"added": 1}),
            ("DROP COLUMN unused", {"added": 2}),
        ]
    ):
        engine.query(f"ALTER TABLE {table} {change}")
        connect.append([{"n": n, **fields}])
        task.finish()
    assert (
        engine.query(f"SELECT price, added FROM {table} ORDER BY n") == "12.34\t0\n12.34\t0\n12.345678\t0\n0\t1\n0\t2\n"
    )
    assert not connect.dead()


@pytest.mark.parametrize(
    ("name", "lines"),
    [
        (
            "json",
            [
                '{"n": 0, "s": "a"}',
                '{"n": 1, "s":',
                '"b"}',
                '[{"n": 3, "s": "}"}, {"n": 3}]',
                '{"n": 4, "x": 1}',
                '{"n": 5}',
            ],
        ),
        ("csv", ["0,a", '1,"b', "n,s", '3,"}"\n3,""\n', "4,a,b", "5,"]),
        ("tsv", ["0\ta", "1\tb\\", "n\ts", "3\t}\n3\t", "4\ta\tb", "5\t"]),
    ],
)
def test_strings(engine, node, connect, name, lines):
    """A record that ends within a row must not swallow the next one."""
    table = engine.make("t", "n Int64, s String", BY_N)
    assert list(connect.load(node, lines, {"test.converter": "string", "sink.string.format": name})) == [1, 2, 4]
    assert engine.query(f"SELECT * FROM {table} ORDER BY n, s") == "0\ta\n3\t\n3\t}\n5\t\n"


def test_change_events(engine, node, connect):
    table = engine.make(
        "t",
        "n Int64, s String, _version UInt128, is_deleted UInt8",
        "ENGINE = ReplacingMergeTree(_version, is_deleted) ORDER BY n",
    )

    def event(op, n, s, **source):
        row = {"before" if op == "d" else "after": {"n": n, "s": s}}
        return {"op": op, **row, "source": source, "test.key": {"n": n}}

    dead = connect.load(
        node,
        [
            event("r", 1, "old", lsn=5),
            event("u", 1, "new", lsn=9),
            event("u", 1, "sent again", lsn=7),
            event("c", 2, "gone", lsn=10),
            event("d", 2, None, lsn=11),
            None,
            event("u", 3, "new", file="bin.000002", pos=4),
            event("u", 3, "old", file="bin.000001", pos=900),
            event("u", 4, "new", commit_lsn="00000027:00000758:0005", change_lsn="00000027:00000758:0003"),
            event("r", 4, "old", commit_lsn="00000027:00000700:0001", change_lsn=None),
            event("u", 1, "__debezium_unavailable_value", lsn=12),
            {"op": "t", "source": {"lsn": 13}},
        ],
        {"sink.envelope": "debezium"},
    )
    assert engine.query(f"SELECT n, s FROM {table} FINAL ORDER BY n") == "1\tnew\n3\tnew\n4\tnew\n"
    assert list(dead) == [10, 11]
    assert "REPLICA IDENTITY FULL" in dead[10]
    engine.make("plain", "n Int64, s String", BY_N)
    connect.append([event("d", 1, None, lsn=14)])
    assert "cannot store a delete" in connect.start(node, {"sink.envelope": "debezium", "table": "plain"}).failure()
