# SPDX-License-Identifier: Apache-2.0
"""'connector' = 'chxa': every type, tables that do not fit, a topic of Kafka with aborted transactions, updates and deletes."""
import re

import pytest
from conftest import JAVA, NEWEST, OLDEST, options, with_options

# ClickHouse's type, Flink's type, a value in Flink's SQL, and what ClickHouse shows then
TYPES = """
Bool | BOOLEAN | TRUE | true
UInt8 | BOOLEAN | TRUE | 1
Int8 | TINYINT | CAST(-128 AS TINYINT) | -128
Int16 | SMALLINT | CAST(-32768 AS SMALLINT) | -32768
Int32 | INT | -2147483648 | -2147483648
Int64 | BIGINT | -9223372036854775807 | -9223372036854775807
Int64 | TINYINT | CAST(-1 AS TINYINT) | -1
Int128 | DECIMAL(38, 0) | CAST('-12345678901234567890123456789012345678' AS DECIMAL(38, 0)) | -12345678901234567890123456789012345678
Int256 | BIGINT | CAST(-5 AS BIGINT) | -5
UInt8 | SMALLINT | CAST(255 AS SMALLINT) | 255
UInt16 | INT | 65535 | 65535
UInt32 | BIGINT | 4294967295 | 4294967295
UInt64 | DECIMAL(20, 0) | CAST('18446744073709551615' AS DECIMAL(20, 0)) | 18446744073709551615
UInt128 | DECIMAL(38, 0) | CAST('99999999999999999999999999999999999999' AS DECIMAL(38, 0)) | 99999999999999999999999999999999999999
UInt256 | BIGINT | CAST(7 AS BIGINT) | 7
Float32 | FLOAT | CAST(1.5 AS FLOAT) | 1.5
Float64 | DOUBLE | CAST(-0.1 AS DOUBLE) | -0.1
Decimal(9, 2) | DECIMAL(9, 2) | CAST('-1234567.89' AS DECIMAL(9, 2)) | -1234567.89
Decimal(18, 4) | DECIMAL(10, 2) | CAST('12345678.91' AS DECIMAL(10, 2)) | 12345678.91
Decimal(38, 10) | DECIMAL(38, 10) | CAST('-1234567890123456789012345678.0123456789' AS DECIMAL(38, 10)) | -1234567890123456789012345678.0123456789
Decimal(76, 20) | DECIMAL(20, 20) | CAST('0.00000000000000000001' AS DECIMAL(20, 20)) | 0.00000000000000000001
String | STRING | 'Grüße' | Grüße
String | BYTES | x'0a41' | \\nA
LowCardinality(String) | VARCHAR(10) | 'low' | low
FixedString(4) | STRING | 'four' | four
UUID | STRING | '61f0c404-5cb3-11e7-907b-a6006ad3dba0' | 61f0c404-5cb3-11e7-907b-a6006ad3dba0
IPv4 | STRING | '10.0.0.255' | 10.0.0.255
IPv6 | STRING | '2001:db8::1' | 2001:db8::1
IPv6 | STRING | '10.1.2.3' | ::ffff:10.1.2.3
Enum8('a' = 1, 'it\\'s' = -2) | STRING | 'it''s' | it\\'s
Enum16('x' = 1000) | STRING | 'x' | x
Date | DATE | DATE '2149-06-06' | 2149-06-06
Date32 | DATE | DATE '1925-01-01' | 1925-01-01
DateTime | TIMESTAMP(0) | TIMESTAMP '2026-12-18 17:00:01' | 2026-12-18 17:00:01
DateTime('Asia/Tokyo') | TIMESTAMP(3) | TIMESTAMP '2026-12-18 17:00:01.999' | 2026-12-18 17:00:01
DateTime('Asia/Tokyo') | TIMESTAMP_LTZ(3) | TO_TIMESTAMP_LTZ(0, 3) | 1970-01-01 09:00:00
DateTime64(3) | TIMESTAMP(3) | TIMESTAMP '1969-12-31 23:59:59.123' | 1969-12-31 23:59:59.123
DateTime64(6, 'Europe/Berlin') | TIMESTAMP(6) | TIMESTAMP '2026-07-01 12:00:00.123456' | 2026-07-01 12:00:00.123456
DateTime64(9) | TIMESTAMP_LTZ(3) | TO_TIMESTAMP_LTZ(1, 3) | 1970-01-01 00:00:00.001000000
Time | TIME | TIME '23:59:58' | 23:59:58
Time64(3) | TIME(3) | CAST('01:02:03.456' AS TIME(3)) | 01:02:03.456
Nullable(Int32) | INT | CAST(NULL AS INT) | \\N
Nullable(Int32) | INT | 5 | 5
LowCardinality(Nullable(String)) | STRING | CAST(NULL AS STRING) | \\N
Array(Int64) | ARRAY<BIGINT> | ARRAY[CAST(1 AS BIGINT), 2] | [1,2]
Array(Nullable(String)) | ARRAY<STRING> | ARRAY['a', CAST(NULL AS STRING)] | ['a',NULL]
Array(Array(UInt8)) | ARRAY<ARRAY<SMALLINT>> | ARRAY[ARRAY[CAST(1 AS SMALLINT)]] | [[1]]
Map(String, Int32) | MAP<STRING, INT> | MAP['k', 1] | {'k':1}
Map(String, Array(Int32)) | MAP<STRING, ARRAY<INT>> | MAP['k', ARRAY[1, 2]] | {'k':[1,2]}
Tuple(a Int32, b String) | ROW<a INT, b STRING> | ROW(1, 'x') | (1,'x')
Tuple(Int32, Nullable(String)) | ROW<f0 INT, f1 STRING> | ROW(1, CAST(NULL AS STRING)) | (1,NULL)
Point | ROW<x DOUBLE, y DOUBLE> | ROW(CAST(1 AS DOUBLE), CAST(2 AS DOUBLE)) | (1,2)
SimpleAggregateFunction(sum, Int64) | BIGINT | CAST(3 AS BIGINT) | 3
JSON | STRING | '{"a": {"b": 1}}' | {"a":{"b":1}}
"""
TYPES = [[cell.strip() for cell in line.split(" | ")] for line in TYPES.strip().splitlines()]


@pytest.mark.parametrize("engine_name", ["18.16"])
@pytest.mark.slow
def test_readme(engine, node, sql, tmp_path):
    """What people copy has to run, with the oldest ClickHouse too."""
    engine.make("orders", "id Int64, amount Decimal(18, 2), note Nullable(String)", "ENGINE = MergeTree ORDER BY id")
    text = (JAVA / "flink" / "README.md").read_text()
    example = text.split("```sql\n", 1)[1].split("```", 1)[0].replace("/var/lib/flink", str(tmp_path))
    example = example.replace("http://127.0.0.1:8124", node.url).replace("'table-name'", f"'database-name' = '{engine.database}', 'table-name'")
    for mode in ("streaming", "batch"):
        status, output = sql(example.split(";\n"), OLDEST, mode)
        assert status == 0, output[-3000:]
        assert engine.query(f"SELECT * FROM {engine.table('orders')} ORDER BY id") == "1\t9.99\tfirst\n2\t0.50\t\\N\n"
        engine.query(f"TRUNCATE TABLE {engine.table('orders')}")


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
@pytest.mark.versions(since="26.7")  # 25.8 reads no Time beside a DateTime
@pytest.mark.slow
def test_types(engine, node, sql, version):
    columns = ", ".join(f"c{i} {row[0]}" for i, row in enumerate(TYPES))
    settings = {"enable_time_time64_type": 1, "allow_suspicious_low_cardinality_types": 1}
    engine.query(f"CREATE TABLE {engine.table('t')} ({columns}) ENGINE = MergeTree ORDER BY tuple()", settings=settings)
    nullable = ("Nullable", "LowCardinality(Nullable")
    mine = ", ".join(f"c{i} {row[1]}{'' if row[0].startswith(nullable) else ' NOT NULL'}" for i, row in enumerate(TYPES))
    values = ", ".join(row[2] for row in TYPES)
    status, output = sql([f"CREATE TABLE t ({mine}) {options(engine, node, 't')}", f"INSERT INTO t SELECT {values}"], version)
    assert status == 0, output[-6000:]
    seen = engine.query(f"SELECT * FROM {engine.table('t')} FORMAT TSV", settings={"output_format_json_quote_64bit_integers": 0})
    assert dict(enumerate(seen.rstrip("\n").split("\t"))) == {i: row[3] for i, row in enumerate(TYPES)}


@pytest.mark.slow
def test_a_table_that_does_not_fit(engine, node, sql):
    """The submission fails, and says which columns would do. Those do."""
    columns = ", ".join(f"c{i} {row[0]}" for i, row in enumerate(TYPES))
    settings = {"enable_time_time64_type": 1, "allow_suspicious_low_cardinality_types": 1}
    engine.query(f"CREATE TABLE {engine.table('t')} ({columns}, m Int8 MATERIALIZED 1) ENGINE = MergeTree ORDER BY tuple()", settings=settings)
    wrong = "c2 INT NOT NULL, c4 INT, other STRING, m TINYINT NOT NULL, c8 DOUBLE NOT NULL"
    status, output = sql([f"CREATE TABLE t ({wrong}) {options(engine, node, 't')}", "INSERT INTO t SELECT 1, 2, 'x', CAST(1 AS TINYINT), 1e0"])
    assert status == 1
    problems = output.split("does not fit ClickHouse's")[1].split("These columns do:\n")[0]
    assert problems.splitlines()[1:] == [
        "    c2: INT does not fit into Int8",
        "    c4: is nullable here, and Int32 in ClickHouse",
        "    other: ClickHouse's table has no such column",
        "    m: ClickHouse's table has no such column",
        "    c8: DOUBLE does not fit into Int256",
        "With 'sink.nulls' = 'default', a NULL becomes the column's default.",
    ]
    fitting = output.split("These columns do:\n")[1].split("\n\t")[0]
    status, output = sql([f"CREATE TABLE t (\n{fitting}\n) {options(engine, node, 't')}", "CREATE TABLE s (i INT) WITH ('connector' = 'datagen')",
                          f"INSERT INTO t SELECT {', '.join(row[2] for row in TYPES)}"])
    assert "fit" not in output, output[-3000:]


@pytest.mark.slow
def test_address_of_clickhouse(engine, sql):
    """It knows the columns, too. The submission fails all the same."""
    engine.make("t", "n Int64", "ENGINE = MergeTree ORDER BY n")
    status, output = sql([f"CREATE TABLE t (n BIGINT NOT NULL) {options(engine, engine.server, 't')}", "INSERT INTO t VALUES (1)"])
    assert status == 1 and "it must be chxad's, not ClickHouse's" in output, output[-3000:]


@pytest.mark.slow
def test_options(engine, node, sql):
    """The other format, with a setting and compression; at least once; and a value that the column cannot hold."""
    engine.make("t", "u UInt8, at DateTime64(3), a Array(String) DEFAULT ['none']", "ENGINE = MergeTree ORDER BY u")
    fields = "u SMALLINT NOT NULL, `at` TIMESTAMP_LTZ(3) NOT NULL, a ARRAY<STRING>"
    json = options(engine, node, "t", sink__format="json", sink__compression="gzip", sink__json__timestamp_format__standard="ISO-8601",
                   sink__settings__date_time_input_format="best_effort",
                   sink__settings__input_format_null_as_default=1, sink__write_mode="round-robin").replace("_mode", "-mode").replace("timestamp_f", "timestamp-f")
    plain = options(engine, node, "t", **{"sink__delivery-guarantee": "at-least-once", "sink__restore-older": "allow", "sink__parallelism": 1})
    row = "CAST({} AS SMALLINT), TO_TIMESTAMP_LTZ({}, 3)"
    status, output = sql([
        f"CREATE TABLE j ({fields}) {json}",
        f"INSERT INTO j SELECT {row.format(1, 1001)}, CAST(NULL AS ARRAY<STRING>)",
        f"CREATE TABLE p (u SMALLINT NOT NULL, `at` TIMESTAMP_LTZ(3) NOT NULL) {plain}",
        f"INSERT INTO p SELECT {row.format(2, 1002)}",
        f"INSERT INTO p SELECT {row.format(256, 0)}",
    ])
    assert status == 1 and "column u: 256 does not fit into UInt8" in output, output[-3000:]
    assert engine.query(f"SELECT * FROM {engine.table('t')} ORDER BY u") == (
        "1\t1970-01-01 00:00:01.001\t['none']\n2\t1970-01-01 00:00:01.002\t['none']\n"
    )


@pytest.mark.slow
def test_kafka(engine, node, sql, broker, feed):
    """Half of the topic was aborted, and the job fails once in the middle."""
    engine.make("t", "n Int64, s String", "ENGINE = MergeTree ORDER BY n")
    topic = f"sql{engine.database}"
    feed(topic, ({"n": n, "s": f"event {n}"} for n in range(20_000)), "transactional")
    kafka = {"connector": "kafka", "topic": topic, "properties.bootstrap.servers": broker.address, "properties.isolation.level": "read_committed",
             "scan.startup.mode": "earliest-offset", "scan.bounded.mode": "latest-offset", "format": "json"}
    status, output = sql([
        f"CREATE TABLE events (n BIGINT NOT NULL, s STRING NOT NULL) {with_options(kafka)}",
        f"CREATE TABLE t (n BIGINT NOT NULL, s STRING NOT NULL) {options(engine, node, 't')}",
        "CREATE TEMPORARY SYSTEM FUNCTION slowly AS 'Slowly'",
        "INSERT INTO t SELECT slowly(n), s FROM events",
    ], restart="fixed-delay")
    assert status == 0 and output.count("induced") > 0, output[-6000:]
    assert len(re.findall("to=Committed", node.log_tail(10_000))) > 2, "it failed before the first checkpoint"
    assert engine.rows(f"SELECT count(), uniqExact(n), sum(n) FROM {engine.table('t')}") == [["20000", "20000", str(sum(range(20_000)))]]


@pytest.mark.slow
def test_updates(engine, node, sql):
    """The README's example. Then the rows of a later job replace those of the earlier one, and a table that replaces by another key is refused."""
    section = (JAVA / "flink" / "README.md").read_text().split("### Updates and deletes")[1]
    create = re.search(r"CREATE TABLE words \(word String[^`]*", section)[0].replace("\n", " ")
    for name, definition in ("words", create), ("other", create.replace("ORDER BY word", "ORDER BY n")):
        engine.query(definition.replace("words", engine.table(name), 1))
    example = section.split("```sql\n", 1)[1].split("```", 1)[0]
    example = example.replace("http://127.0.0.1:8124", node.url).replace("'table-name'", f"'database-name' = '{engine.database}', 'table-name'")
    words, insert, _ = example.split(";\n")
    status, output = sql([words, insert, "INSERT INTO words VALUES ('a', 1)", words.replace("words", "other"), "INSERT INTO other VALUES ('a', 1)"])
    assert status == 1 and "lacks a column of the primary key [word]" in output, output[-6000:]
    assert engine.rows(f"SELECT word, n FROM {engine.table('words')} FINAL ORDER BY word") == [["a", "1"], ["b", "1"]]
