# SPDX-License-Identifier: Apache-2.0
"""The tier spark: one DataFrame stores the same values through every call, in any thread, session and zone.

Each value has a column of its own in one wide row, so one job tries them all.
"""

import itertools
import math
import random
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

import spark_session
from flink_kinds import SEED
from spark_fixtures import Target, add_file, engine, fails, spark  # noqa: F401
from spark_overwrite import ALL, OLD, WRITTEN, days  # noqa: F401
from spark_session import stream_of

pytestmark = pytest.mark.only_in("spark")
ZONES = ["America/New_York", "Pacific/Kiritimati"]
NINES = "9" * 38
UUID = "'00112233-4455-6677-8899-aabbccddeeff'"


def clock(column, text):
    return column, f"timestamp_ntz'{text}'", f"'{text}'"


def instant(column, text):
    return column, f"timestamp'{text}Z'", f"toDateTime64('{text}', 6, 'UTC')"


def day(column, text):
    return column, f"date'{text}'", f"'{text}'"


# The column, the value in Spark, and the same value in ClickHouse.
FITTING = [
    ("Int8", "-128Y", "-128"), ("UInt8", "255S", "255"), ("UInt8", "true", "1"), ("Bool", "false", "false"),
    ("Int16", "32767S", "32767"), ("UInt16", "65535", "65535"), ("Int32", "-2147483648", "-2147483648"),
    ("UInt32", "4294967295L", "4294967295"), ("Int64", f"{-2**63}L", -2**63), ("UInt64", f"{2**64 - 1}BD", 2**64 - 1),
    ("Int128", f"-{NINES}BD", f"'-{NINES}'"), ("UInt256", f"{NINES}BD", f"'{NINES}'"),
    ("Float32", "float('3.4028235E38')", "3.4028234663852886e38"), ("Float32", "float('NaN')", "nan"),
    ("Float64", "1.7976931348623157E308D", "1.7976931348623157e308"), ("Float64", "0.1F", "toFloat32(0.1)"),
    ("Decimal(9, 2)", "-9999999.99", "'-9999999.99'"), ("Decimal(76, 38)", "15", "15"),
    ("Decimal(76, 38)", "1.5", "'1.5'"), ("Decimal(76, 38)", f"{NINES}BD", f"'{NINES}'"),
    ("Decimal(76, 38)", f"0.{NINES}", f"'0.{NINES}'"),
    ("String", "x'00ff22'", "unhex('00ff22')"), ("FixedString(3)", "'ü'", "'ü'"),
    ("Nullable(Int8)", "tinyint(NULL)", "NULL"),
    day("Date", "1970-01-01"), day("Date", "2149-06-06"), day("Date32", "1900-01-01"), day("Date32", "2299-12-31"),
    instant("DateTime", "1970-01-01 00:00:00"), instant("DateTime('Asia/Tokyo')", "2106-02-07 06:28:15"),
    instant("DateTime64(3, 'Europe/Oslo')", "1900-01-01 00:00:00"),
    instant("DateTime64(6)", "2299-12-31 23:59:59.999999"),
    ("Tuple(a Int32, b Int32)", "named_struct('b', 2, 'a', 1)", "(1, 2)"),
    ("Tuple(Int32, String)", "named_struct('x', 1, 'y', 'z')", "(1, 'z')"),
]
CAST = [
    ("Int8", "127L", "127"), ("Int32", "-2.0D", "-2"), ("UInt64", "2.0", "2"), ("UInt64", f"{2**63}D", 2**63),
    ("Float32", "0.1D", "0.1"), ("Float32", "double('-Infinity')", "-inf"), ("Float64", "3L", "3"),
    ("Decimal(9, 2)", "19.99D", "'19.99'"), ("Decimal(9, 2)", "-1.005", "'-1.01'"), ("Decimal(2, 2)", "0D", "0"),
    ("Decimal(76, 38)", "1E30D", f"'{10**30}'"), ("String", "12L", "'12'"), ("Nullable(Date)", "NULL", "NULL"),
    ("Array(Array(Int8))", "array()", "[]"), ("Map(UInt8, Float32)", "map(255L, 0.5D)", "map(255, 0.5)"),
    ("Date", "timestamp_ntz'2026-12-25 23:59:59'", "'2026-12-25'"), clock("String", "2026-03-08 02:30:00"),
]
# With one of these, the whole row travels as JSON.
FITTING_AS_TEXT = [
    clock("DateTime", "1970-01-01 00:00:00"), clock("DateTime", "2106-02-07 06:28:15"),
    clock("DateTime", "2026-03-08 02:30:00"),  # New York skips it
    clock("DateTime('Asia/Tokyo')", "1970-01-01 09:00:00"), clock("DateTime('Asia/Almaty')", "2026-12-25 23:00:00"),
    ("DateTime('America/New_York')", "timestamp_ntz'1969-12-31 19:00:01'", "1"),
    clock("DateTime('Europe/Berlin')", "2026-03-29 02:30:00"),
    clock("Nullable(DateTime('Europe/Berlin'))", "2026-10-25 02:30:00"),
    *(clock(f"DateTime64(3, '{zone}')", text + fraction) for fraction in (".0", ".25") for zone, text in (
        ("Europe/Berlin", "1900-01-01 00:00:00"), ("Europe/Oslo", "1960-06-01 12:00:00"),
        ("Europe/Oslo", "1960-03-20 01:59:59"), ("Europe/Oslo", "1960-03-20 03:00:00"),
        ("Europe/Amsterdam", "1930-06-01 12:00:00"), ("America/New_York", "2299-12-31 23:59:59"))),
    clock("DateTime64(9)", "2262-04-11 23:47:16.854775"),
    ("Map(DateTime, Int32)", "map(timestamp_ntz'2026-12-25 23:00:00', 1)", "map('2026-12-25 23:00:00', 1)"),
    ("UUID", UUID, UUID), ("IPv6", "'::1'", "'::1'"), ("Enum8('a' = -128)", "'a'", "'a'"), ("BFloat16", "1.5F", "1.5"),
    ("Dynamic", "5L", "toInt64(5)"), ("Variant(Int64, String)", "5L", "toInt64(5)"),
    ("JSON", "named_struct('a', 1)", """'{"a": 1}'"""),
]
CAST_AS_TEXT = [day("DateTime", "2026-12-25"), day("DateTime64(3, 'Asia/Tokyo')", "1900-01-01")]
UNFIT = [
    ("Float32", "1E39D"), ("BFloat16", "-1E39D"), ("Array(Float32)", "array(1E39D)"),
    ("Nullable(Decimal(9, 2))", "double('NaN')"), ("Map(Int32, Nullable(Decimal(9, 2)))", "map(1, float('Infinity'))"),
    ("Nullable(UInt64)", "double('NaN')"), ("Int64", f"{2**63}D"), ("Nullable(Int8)", "128"),
    ("Decimal(4, 2)", "99.995"), ("Decimal(76, 38)", "1E38D"), ("Map(Decimal(2, 0), Int32)", "map(1.1D, 1, 1.2D, 2)"),
    ("Int32", "2.7D"), ("UInt64", "2.7"), ("Nullable(UInt8)", "-0.5F"), ("Array(Int64)", "array(1D, 1E-9D)"),
    ("DateTime('Asia/Tokyo')", "timestamp_ntz'1970-01-01 08:59:59'"), ("DateTime", "date'2106-02-08'"),
    ("Nullable(DateTime64(9))", "timestamp_ntz'2262-04-12 00:00:00'"),
    ("Nullable(DateTime64(9))", "timestamp'2262-04-12 00:00:00Z'"),
]


def in_thread(call, *arguments):
    """Its active session is the JVM's first one, and not the test's."""
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(call, *arguments).result()


def used_catalog(spark, target):
    """The table's name, and the prefix of its catalog's options."""
    table = target.in_catalog(spark)
    spark.sql(f"DESCRIBE {table}")  # other calls would look for a new catalog in the active session
    return table, f"spark.sql.catalog.{table.split('.')[0]}."


def batch_calls(spark, target):
    """Those that go by name get the columns backwards, and those that go by position get the names backwards."""
    table, _ = used_catalog(spark, target)

    def moved(rows):
        return rows.selectExpr(*rows.columns[::-1])

    def renamed(rows):
        return rows.toDF(*rows.columns[::-1])

    def sql(clause, rows):
        rows.createOrReplaceTempView("source")
        spark.sql(f"INSERT INTO {table} {clause} SELECT * FROM source")

    return {
        "format": lambda rows: target.save(moved(rows)),
        "writeTo": lambda rows: moved(rows).writeTo(table).append(),
        "overwritePartitions": lambda rows: moved(rows).writeTo(table).overwritePartitions(),
        "saveAsTable": lambda rows: moved(rows).write.mode("append").saveAsTable(table),
        "insertInto": lambda rows: renamed(rows).write.insertInto(table),
        "INSERT": lambda rows: sql("", renamed(rows)),
        "BY NAME": lambda rows: sql("BY NAME", moved(rows)),
        "a list of columns": lambda rows: sql(f"({', '.join(rows.columns[::-1])})", moved(rows)),
    }


def stream_calls(spark, target, folder):
    table, _ = used_catalog(spark, target)
    checkpoints = (str(folder / f"checkpoint-{n}") for n in itertools.count())

    def writer(rows):
        return rows.writeStream.option("checkpointLocation", next(checkpoints)).trigger(availableNow=True)

    def load(batch, _):
        batch.write.insertInto(table)

    return {
        "stream": lambda rows: writer(rows).format("chxa").options(**target.options).start().awaitTermination(),
        "toTable": lambda rows: writer(rows).toTable(table).awaitTermination(),
        "foreachBatch": lambda rows: writer(rows).foreachBatch(load).start().awaitTermination(),
    }


@pytest.mark.both_pairs
@pytest.mark.parametrize("is_text", [False, True], ids=["binary", "text"])
@pytest.mark.parametrize("is_stream", [False, True], ids=["batch", "stream"])
def test_every_call_stores_the_same(spark, engine, node, tmp_path, is_stream, is_text):
    cases = FITTING + FITTING_AS_TEXT * is_text + (CAST + CAST_AS_TEXT * is_text) * (not is_stream)
    types, ours, theirs = map(list, zip(*cases, strict=True))
    theirs = [f"CAST({value} AS {column})" for value, column in zip(theirs, types, strict=True)]
    # The last column has them all again, two levels deep.
    types.append(f"Array(Tuple({', '.join(types)}))")
    ours.append(f"array(struct({', '.join(ours)}))")
    theirs.append(f"[({', '.join(theirs)})]")
    columns = "n Int32, " + ", ".join(f"c{i} {column}" for i, column in enumerate(types))
    target = Target(engine, node, columns=columns, clauses="PARTITION BY n ORDER BY n")
    engine.query(f"INSERT INTO {target.table} SELECT -1, {', '.join(theirs)}")

    add_file(tmp_path / "source", 0, 1)
    source = stream_of(spark, tmp_path / "source") if is_stream else spark.range(0, 1, 1, 1)
    values = source.selectExpr(*(f"{value} c{i}" for i, value in enumerate(ours)))
    calls = stream_calls(spark, target, tmp_path) if is_stream else batch_calls(spark, target)
    jobs = list(itertools.product(ZONES, calls))
    for n, (zone, call) in enumerate(jobs):
        spark.conf.set("spark.sql.session.timeZone", zone)
        spark.conf.set("spark.sql.ansi.enabled", zone == ZONES[0])
        rows = values.selectExpr(f"{n} n", "*")
        if zone == ZONES[0]:
            calls[call](rows)
        else:
            in_thread(calls[call], rows)

    shown = ", ".join(f"hex(c{i})" if column == "String" else f"c{i}" for i, column in enumerate(types[:-1]))
    direct, *stored = target.rows(f"{shown}, cityHash64(toString(c{len(cases)}))")
    for job, row in zip(jobs, stored, strict=True):
        differences = [one for one in zip([*cases, "deep"], row, direct, strict=True) if one[1] != one[2]]
        assert not differences, f"{job}: {differences}"


@pytest.mark.both_pairs
def test_values_that_fail_the_job(spark, engine, node):
    """The calls through the catalog take turns."""
    spark.conf.set("spark.sql.ansi.enabled", "false")
    for i, (column, value) in enumerate(UNFIT):
        target = Target(engine, node, f"t{i}", f"n Int32, c {column}")
        save, *others = batch_calls(spark, target).values()
        for call in save, others[i % len(others)]:
            with fails("overflow" if "DateTime64(9)" in column else "column c: "):
                call(spark.sql(f"SELECT 1 n, {value} c"))
        assert target.rows() == [] and target.open() == []


@pytest.mark.both_pairs
def test_floats_as_text(spark, engine, node):
    """Any bits, and those around each power of two, beside a UUID and without one."""
    rng = random.Random(SEED)
    doubles = [math.nextafter(2.0**power, to) for power in range(-1074, 1024) for to in (0, 2.0**power, math.inf)]
    doubles += struct.unpack("20000d", rng.randbytes(160_000))
    doubles += [rng.random() * 10.0 ** rng.randint(-13, 22) for _ in range(20_000)]
    floats = struct.unpack(f"{len(doubles)}f", rng.randbytes(4 * len(doubles)))
    rows = spark.createDataFrame(list(zip(itertools.count(), doubles, floats)), "n int, d double, f float")
    binary, text = (Target(engine, node, name, "n Int32, d Float64, f Float32, u UUID") for name in "bt")
    binary.save(rows)
    text.save(rows.selectExpr("*", f"{UUID} u"))
    wrong = [(right, got) for right, got in zip(binary.rows("d, f"), text.rows("d, f"), strict=True) if right != got]
    assert not wrong, f"{len(wrong)}: {wrong[:5]} {wrong[-5:]}"


@pytest.mark.both_pairs
def test_a_fraction_does_not_move_an_early_clock_time(spark, engine, node):
    """Older servers get a number for it, and a text for a whole second."""
    zones = ["Europe/Oslo", "America/Sao_Paulo", "America/St_Johns", "Africa/Monrovia", "Pacific/Kwajalein"]
    columns = ", ".join(f"c{i} Array(DateTime64(3, '{zone}'))" for i, zone in enumerate(zones))
    target = Target(engine, node, columns=f"n Int64, {columns}")
    minutes = spark.range(0, 25_569 * 1440, 401, 2)
    times = minutes.selectExpr("id n", "timestamp_ntz'1900-01-01 00:00:00' + make_dt_interval(0, 0, int(id)) t")
    target.save(times.selectExpr("n", *(f"array(t, t + INTERVAL 0.25 SECONDS) c{i}" for i in range(len(zones)))))
    for i, zone in enumerate(zones):
        apart = f"toUnixTimestamp64Milli(c{i}[2]) - toUnixTimestamp64Milli(c{i}[1])"
        assert engine.rows(f"SELECT DISTINCT {apart} FROM {target.table}") == [["250"]], zone


def test_a_day_of_clock_times_replaces_only_that_day(spark, engine, node):
    target = Target(engine, node, columns="n DateTime, s String", clauses="PARTITION BY toDate(n) ORDER BY n")
    engine.query(f"INSERT INTO {target.table} SELECT toDateTime('2026-12-25') + 3600 * number, 'old' FROM numbers(48)")
    spark.conf.set("spark.sql.session.timeZone", "America/New_York")
    hours = spark.range(24).selectExpr("make_timestamp_ntz(2026, 12, 25, int(id), 0, 0) n", "'new' s")
    hours.writeTo(target.in_catalog(spark)).overwritePartitions()
    assert target.rows("toDayOfMonth(n), s") == [["25", "new"]] * 24 + [["26", "old"]] * 24


def test_shapes_of_statements(spark, engine, node):
    target = Target(engine, node, columns="n Int32, t Tuple(a Int32, b Int32), d Nullable(Int32) DEFAULT 7")
    table, _ = used_catalog(spark, target)
    spark.sql(f"FROM range(1) INSERT INTO {table} SELECT 1 d, (1, 2) t, 9 n "
              f"INSERT INTO {table} BY NAME SELECT 9 d, (1, 2) t, 2 n")
    spark.sql(f"WITH w AS (SELECT 3 x) INSERT INTO {table} SELECT w.x, (1, 2), 9 x FROM w JOIN w v DISTRIBUTE BY w.x")
    swapped = spark.sql("SELECT 4 n, named_struct('b', 1, 'a', 2) t, 9 d")
    swapped.withColumn("t", swapped.t.cast("struct<a: int, b: int>")).writeTo(table).append()
    spark.conf.set("spark.sql.storeAssignmentPolicy", "STRICT")
    for values, phrase in (("5, (1, 2)", "has 3: n, t, d"), ("5, (1, 2), 9, 9", "has 3: n, t, d"),
                           ("5L, (1, 2), 9", "CANNOT_SAFELY_CAST"), ("5, (1, 2), DEFAULT", "has a default")):
        with fails(phrase):
            spark.sql(f"INSERT INTO {table} VALUES ({values})")
    assert target.rows() == [[str(n), "(1,2)", "9"] for n in range(1, 5)]


# ---- options ----


def test_the_options_are_those_of_the_rows_session(spark, days):
    """Not those of the catalog's first use, nor those of the session that is active."""
    from pyspark.sql.functions import lit

    table = days.in_catalog(spark)
    prefix = f"spark.sql.catalog.{table.split('.')[0]}."
    spark.conf.set(prefix + "overwrite", "1")
    spark.conf.set(prefix + "name", "0")
    spark.conf.set(prefix + "allow-empty", "true")
    spark.sql(f"DESCRIBE {table}")
    spark.conf.set(prefix + "overwrite", "2")
    other = spark.newSession()
    other.conf.set(prefix + "overwrite", "all")
    nothing, names = spark.sql("SELECT 1L n, '' s WHERE false"), map(str, itertools.count())

    def beside_other(call):
        other._jvm.SparkSession.setActiveSession(other._jsparkSession)
        call()

    calls = [lambda: nothing.write.insertInto(table, overwrite=True),
             lambda: nothing.writeTo(table).overwrite(lit(True)),
             lambda: spark.sql(f"INSERT OVERWRITE {table} SELECT 1, '' WHERE false")]
    for call, place in itertools.product(calls, ([], [beside_other])):
        spark.conf.set(prefix + "name", next(names))
        in_thread(*place, call)
        assert days.rows() == OLD[:1]
        days.refill()

    spark.conf.unset(prefix + "overwrite")
    spark.conf.set(prefix + "name", next(names))
    with fails("not in the session of these rows"):
        in_thread(beside_other, calls[0])
    in_thread(beside_other, lambda: spark.sql("SELECT 3L n, 'new' s").write.mode("append").saveAsTable(table))
    assert days.rows() == [*OLD, ["3", "new"]]


def test_doubtful_options_of_a_catalog(spark, days):
    for key, value, phrase in (("Overwrite", "all", "is set twice"), ("overwite", "1", "no option overwite"),
                               ("overwrite", "", "is empty"), ("url", days.engine.server.url, "had another value"),
                               ("user", "appender", "had another value"), ("table", "t", "option table")):
        table, prefix = used_catalog(spark, days)
        spark.conf.set(prefix + "overwrite", "1")
        spark.conf.set(prefix + key, value)
        with fails(phrase):
            in_thread(spark.sql("SELECT 1L n, 'new' s").write.insertInto, table, True)
    assert days.rows() == OLD


def test_the_option_of_one_write(spark, days):
    from pyspark.sql.functions import lit

    table, prefix = used_catalog(spark, days)
    spark.conf.set(prefix + "overwrite", "all")
    new = spark.sql("SELECT 1L n, 'new' s")
    calls = [lambda: new.write.option("OverWrite", "1").insertInto(table, overwrite=True),
             lambda: new.writeTo(table).option("overwrite", "1").overwrite(lit(True))]
    if spark_session.VERSION >= "4":
        calls.append(lambda: spark.sql(f"INSERT OVERWRITE {table} WITH (overwrite = '1') VALUES (1, 'new')"))
    for call in calls:
        days.refill()
        in_thread(call)
        assert days.rows() == WRITTEN
    with fails("contradicts"):
        new.write.option("partitionOverwriteMode", "dynamic").insertInto(table, overwrite=True)
    new.write.insertInto(table, overwrite=True)
    assert days.rows() == ALL


def test_a_stream_keeps_the_options_of_its_start(spark, days, tmp_path):
    table, prefix = used_catalog(spark, days)
    spark.conf.set(prefix + "overwrite", "1")
    add_file(tmp_path / "source", 0)
    counts = stream_of(spark, tmp_path / "source").groupBy().count().selectExpr("1L n", "string(count) s")
    writer = counts.writeStream.outputMode("complete").option("checkpointLocation", str(tmp_path / "checkpoint"))
    query = in_thread(writer.toTable, table)
    spark.conf.unset(prefix + "overwrite")
    add_file(tmp_path / "later", 100)
    (tmp_path / "later" / "100.txt").rename(tmp_path / "source" / "100.txt")
    query.processAllAvailable()
    assert days.rows() == [["1", "200"], OLD[1]]
