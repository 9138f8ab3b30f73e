# SPDX-License-Identifier: Apache-2.0
"""The tier spark: the values of test_flink_values.py through Spark, and as JSONEachRow straight into ClickHouse.

Both store the same row, or both refuse it. CHXA_SEED chooses other types and values.
"""

import decimal
import json
import random
import re

import pytest

import servers
import spark_session
from flink_kinds import NESTED_COLUMNS, ROWS, SEED, Kind, nested, same, scalars, timestamp, whole_columns
from request_wire import Wire
from spark_fixtures import Target, engine, fails, forwarding, spark  # noqa: F401

pytestmark = pytest.mark.only_in("spark")
IN_SPARK = {"ROW<": "STRUCT<", "BYTES": "BINARY", "TIMESTAMP(6)": "TIMESTAMP_NTZ", "TIMESTAMP_LTZ(6)": "TIMESTAMP"}
ZERO_UUID = "00000000-0000-0000-0000-000000000000"


def spark_type(kind):
    return re.sub("|".join(map(re.escape, IN_SPARK)), lambda found: IN_SPARK[found[0]], kind.field)


def is_binary(kind):
    return not re.search(r"JSON|Variant|Dynamic|BFloat", kind.column)


def all_kinds(rng):
    """Without TIME, which Spark 3.5 lacks."""
    point = same(lambda rng: {"x": rng.random(), "y": -1.5})
    more = [
        timestamp("DateTime64(3, 'UTC')", 1900, 1971, "Z"), timestamp("DateTime64(0)", 1970, 2299, "Z"),
        timestamp("DateTime64(6)", 1900, 2299, "Z"),
        Kind("UInt8", "BOOLEAN", same(lambda rng: rng.random() < 0.5)),
        Kind("Int256", "BIGINT", same(lambda rng: rng.randint(-(2**63), 2**63 - 1))),
        Kind("UInt64", "BIGINT", same(lambda rng: rng.getrandbits(63))),
        Kind("Decimal(20, 5)", "DECIMAL(4, 2)", same(lambda rng: f"-{rng.randrange(99)}.25")),
        Kind("Float64", "FLOAT", same(lambda rng: rng.randrange(1000) / 8)),
        Kind("Float64", "DOUBLE", lambda rng: rng.choice([("NaN", "nan"), ("-Infinity", "-inf"), (-0.0, -0.0)])),
        Kind("LowCardinality(Nullable(String))", "STRING", same(lambda rng: rng.choice([None, "", "a"]))),
        Kind("SimpleAggregateFunction(max, Int32)", "INT", same(lambda rng: rng.randrange(9))),
        Kind("Point", "ROW<x DOUBLE, y DOUBLE>", lambda rng: (value := point(rng)[0], list(value.values()))),
    ]
    deep = [nested(rng, rng.randint(1, 3)) for _ in range(10 * NESTED_COLUMNS)]
    flat, deep = ([kind for kind in kinds if not re.search(r"\bTIME\b", kind.field)]
                  for kinds in (scalars() + whole_columns() + more, deep))
    return flat, [kind for kind in deep if is_binary(kind)][:NESTED_COLUMNS] + deep[:NESTED_COLUMNS]


def is_recent(engine):
    return tuple(map(int, engine.server.version.split(".")[:2])) >= (26, 7)


def as_json(value, recent):
    """Older servers misread the shortest text of a float, and a fraction of a second before 1970."""
    if isinstance(value, dict):
        fields = (f"{json.dumps(key)}: {as_json(field, recent)}" for key, field in value.items())
        return "{" + ", ".join(fields) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(as_json(element, recent) for element in value) + "]"
    if isinstance(value, float) and value != 0 and not recent:
        return format(decimal.Context(prec=40).create_decimal(value if 1e-10 < abs(value) < 1e38 else 0.5), "f")
    if isinstance(value, str) and re.fullmatch(r"19[-\d]+ [:.\d]+Z?", value) and value < "1970-01-02" and not recent:
        return json.dumps(re.sub(r"[.]\d+", "", value))  # test_early_fractions has these
    return json.dumps(value)


@pytest.mark.both_pairs
@pytest.mark.parametrize("way", ["RowBinary", "JSONEachRow", "catalog"])
def test_same_as_direct(spark, engine, forwarding, tmp_path, way):
    rng = random.Random(SEED)
    flat, deep = all_kinds(rng)
    kinds = [kind for kind in flat + deep if way != "RowBinary" or is_binary(kind)]
    kinds = {f"c{i}": kind for i, kind in enumerate(kinds)}
    rows = [{"n": (n, n), **{name: kind.draw(rng) for name, kind in kinds.items()}} for n in range(ROWS)]
    lines = ["".join(as_json({name: pair[side] for name, pair in row.items()}, is_recent(engine)) + "\n"
                     for row in rows) for side in (0, 1)]
    columns = "n Int32, " + ", ".join(f"{name} {kind.column}" for name, kind in kinds.items())
    ours, direct = (Target(engine, forwarding, name, columns) for name in ("t", "direct"))
    engine.query(f"INSERT INTO {direct.table} FORMAT JSONEachRow", lines[1].encode(),
                 settings={"date_time_input_format": "best_effort"})

    (tmp_path / "rows.json").write_text(lines[0])
    fields = "n INT, " + ", ".join(f"{name} {spark_type(kind)}" for name, kind in kinds.items())
    source = spark.read.json(str(tmp_path / "rows.json"), fields, mode="FAILFAST")
    if way == "catalog":
        source.writeTo(ours.in_catalog(spark)).append()
    else:
        wire = Wire(forwarding)
        ours.save(source, url=wire.url)
        wire.close()
        assert any(f"FORMAT+{way}" in head for head in wire.heads)

    def stored(target):
        lines = engine.query(f"SELECT * FROM {target.table} ORDER BY n FORMAT TSV").split("\n")[:-1]
        assert len(lines) == ROWS
        return {(cells[0], name, kind.column): cell for cells in (line.split("\t") for line in lines)
                for (name, kind), cell in zip(kinds.items(), cells[1:], strict=True)}

    theirs = stored(direct)
    differences = [(place, cell, theirs[place]) for place, cell in stored(ours).items() if cell != theirs[place]]
    assert not differences, "\n".join(map(str, differences[:20]))


def test_odd_texts(spark, engine, node):
    """ClickHouse takes some of these, and refuses others."""
    kinds = {f"c{i}": kind for i, kind in enumerate(kind for kind in scalars() + whole_columns() if kind.odd)}
    columns = "n Int32, " + ", ".join(f"{name} {kind.column}" for name, kind in kinds.items())
    ours, direct = (Target(engine, node, name, columns) for name in ("t", "direct"))
    cases = [(name, text) for name, kind in kinds.items() for text in kind.odd]
    for n, (name, text) in enumerate(cases):
        row = spark.sql(f"SELECT {n} n, string(x'{text.encode().hex()}') {name}")
        try:
            engine.query(f"INSERT INTO {direct.table} (n, {name}) FORMAT JSONEachRow",
                         json.dumps({"n": n, name: text}).encode())
        except servers.ClickHouseError:
            with fails("CLICKHOUSE_REJECTED" if "Fixed" not in kinds[name].column else "do not fit"):
                ours.save(row)
        else:
            ours.save(row)
    assert 0 < len(direct.rows()) < len(cases) and ours.rows() == direct.rows()


def test_values_that_do_not_fit(spark, engine, node):
    """ClickHouse would store another value for most of them. A UUID beside them makes the rows JSON."""
    beyond = "10000-01-01" if engine.value("SELECT toDate32('9999-12-31')") == "9999-12-31" else "2300-01-01"
    cases = [
        ("UInt8", "256S", "256 does not fit"), ("UInt32", "-1L", "-1 does not fit"), ("UInt64", "-1L", "does not fit"),
        ("UInt64", "18446744073709551616BD", "does not fit"), ("Int32", "4294967301L", "OVERFLOW"),
        ("Decimal(4, 2)", "100.5", "OVERFLOW"), ("Int32", "'1'", "CANNOT_SAFELY_CAST"),
        ("Int32", "2.7D", "2.7 has a fraction"), ("Tuple(a Int8)", "named_struct('a', 0.5)", "Round the field"),
        ("Date", "date'1960-01-01'", "1960-01-01"), ("Date32", f"date'{beyond}'", beyond),
        ("DateTime", "timestamp'1960-01-01'", "1960-01-01"), ("DateTime64(3)", f"timestamp'{beyond}'", beyond),
        ("Int64", "bigint(NULL)", "not Nullable"), ("Array(String)", "array('a', NULL)", "not Nullable"),
        ("Tuple(a Int32)", "named_struct('a', int(NULL))", "not Nullable"),
        ("Map(String, UInt8)", "map('a', -1Y)", "-1 does not fit"),
        ("AggregateFunction(sum, Int8)", "x'00'", "does not fit into AggregateFunction"),
    ]
    columns = ", ".join(f"c{i} {column}" for i, (column, *_) in enumerate(cases))
    target = Target(engine, node, columns=f"n Int32, u UUID, {columns}")
    for i, (_, value, phrase) in enumerate(cases):
        for beside in "", f", '{ZERO_UUID}' u":
            with fails(phrase):
                target.save(spark.sql(f"SELECT {value} c{i}{beside}"))
    assert engine.count(target.table) == 0 and target.open() == []


@pytest.mark.both_pairs
def test_early_fractions(spark, engine, node):
    """As RowBinary, and as JSON."""
    target = Target(engine, node, columns="n Int32, u UUID, t Array(DateTime64(3)), z DateTime('Asia/Tokyo')")
    row = "1 n, array(timestamp'1957-11-13 12:35:55.973Z') t, timestamp'2024-01-01 00:00:00Z' z"
    target.save(spark.sql(f"SELECT {row}"))
    target.save(spark.sql(f"SELECT {row}, '{ZERO_UUID}' u"))
    assert target.rows("t, z") == [["['1957-11-13 12:35:55.973']", "2024-01-01 09:00:00"]] * 2


def test_casts(spark, engine, node):
    """Python's numbers are LONG and DOUBLE. A struct keeps its fields' names while they are cast."""
    target = Target(engine, node, columns="n Int8, d Decimal(9, 2), t Tuple(a Int16, b Float32), m Map(UInt8, Int32)")
    target.save(spark.sql("SELECT 1L n, 9.99D d, named_struct('b', 0.5D, 'a', 2L) t, map(3L, 4L, 1L, 2L) m"))
    assert target.rows() == [["1", "9.99", "(2,0.5)", "{3:4,1:2}"]]


def test_the_advised_cast_keeps_the_values(spark, engine, node):
    """Spark casts a struct by position, and a text to TIMESTAMP in the session's zone."""
    spark.conf.set("spark.sql.session.timeZone", "Asia/Tokyo")
    span = "named_struct('b', '2026-02-02 00:00:00', 'n', 1, 'a', '2026-01-01 00:00:00')"
    span_type = "Tuple(a DateTime('UTC'), b DateTime('UTC'), n Int8)"
    target = Target(engine, node, columns=f"n Int8, m Map(String, Array({span_type})), t Tuple(a Int8, b Int8)")
    advised = "MAP<STRING, ARRAY<STRUCT<b: TIMESTAMP_NTZ, n: INT, a: TIMESTAMP_NTZ>>>"
    with fails(f"cast it to {advised},"):
        target.save(spark.sql(f"SELECT map('x', array({span})) m"))
    target.save(spark.sql(f"SELECT CAST(map('x', array({span})) AS {advised}) m"))
    for fields in "'b', 2, 'x', 1", "'b', 2":
        with fails("build a struct with exactly the fields of Tuple(a Int8, b Int8)"):
            target.save(spark.sql(f"SELECT named_struct({fields}) t"))
    assert target.rows("m") == [["{'x':[('2026-01-01 00:00:00','2026-02-02 00:00:00',1)]}"]]


@pytest.mark.skipif(spark_session.VERSION < "4", reason="Spark 3.5 lacks these types")
def test_variant_and_time(spark, engine, node):
    spark.conf.set("spark.sql.timeType.enabled", "true")
    target = Target(engine, node, columns="n Int32, j JSON, s String, t Time64(6)")
    document = """parse_json('{"a": [1], "b": "ü"}')"""
    target.save(spark.sql(f"SELECT 1 n, {document} j, time'12:34:56.789012' t"))
    target.save(spark.sql(f"SELECT 2 n, {document} s"))
    assert target.rows("j.b, s, t") == [["ü", "", "12:34:56.789012"], ["\\N", '{"a":[1],"b":"ü"}', "00:00:00.000000"]]
