# SPDX-License-Identifier: Apache-2.0
"""chxa load with JSON and Parquet files that ClickHouse would misread without a word."""
import pytest

import versions
from fixtures import sqlite as store_name  # noqa: F401 (a fixture)
from loading import PEOPLE, Loader

pytestmark = pytest.mark.usefixtures("only_26")


@pytest.fixture
def make(engine, node, tmp_path):
    return lambda name, columns=None: Loader(engine, node, tmp_path, name, columns)


def parquet(engine, select):
    return engine.query(f"SELECT {select} FORMAT Parquet", raw=True)


@pytest.mark.slow
def test_a_document_is_not_taken_for_a_row(make):
    people = make("people")
    rows = '[{"name": "Ann", "city": "Oslo"}, {"name": "Bo", "city": "Rome"}]'
    people.loads("a.json", f'{{"name": "export", "data": {rows}}}', PEOPLE)
    both = f'{{"name": "Cy", "city": "Bern", "data": {rows}}}'
    people.refuses("a.json", both, 1, 'rows under "data"', advice="skip_unknown_fields")
    people.loads("a.json", both, [["Cy", "Bern"]], "--setting", "input_format_skip_unknown_fields=1")
    people.refuses("a.json", '{"name":{"0":"Ann","1":"Bo"},"city":{"0":"Oslo","1":"Rome"}}', 1, "whole columns")
    people.refuses("a.json", '{"name": ["Ann", "Bo"], "city": ["Oslo", "Rome"]}', 1, "whole columns")


def test_numbers_for_dates_in_json(make, engine):
    times = make("times", "at DateTime64(3, 'UTC')")
    times.loads("a.json", '{"at": 1735084800000}', [["2024-12-25 00:00:00.000"]])
    if versions.numbers(engine.server.version) < (26, 8):
        times.refuses("a.json", '{"at": 1735084800}', 1, "would be in 1970")
    else:  # ClickHouse reads seconds
        times.loads("b.json", '{"at": 1735084800}', [["2024-12-25 00:00:00.000"]])


@pytest.mark.slow
def test_values_in_parquet(make, engine):
    table = make("facts", "tags Array(UInt8), id UInt32, day Date, at DateTime('UTC')")
    good = "[1] AS tags, 4294967295. AS id, toDate32('2149-06-06') AS day, toDateTime64(1, 9) AS at"
    table.loads("a.parquet", parquet(engine, good), [[[1], 4294967295, "2149-06-06", "1970-01-01 00:00:01"]])
    for select, cause in (
        ("(1, 2) AS __index_level_0__, arrayJoin([1, -1]) AS id", "rows 1 to 2: column id (UInt32): -1 is out of"),
        ("4294967297 AS id", "4294967297 is out of range"),
        ("18446744073709551615 AS id", "18446744073709551615 is out of range"),
        ("1.7 AS id", "1.7 is not a whole number"),
        ("toDecimal128('-2', 3) AS id", "-2 is out of range"),
        ("toDate32('1965-03-04') AS day", "1965-03-04 is out of range"),
        ("toDateTime64('1965-12-25 10:00:00', 9, 'UTC') AS at", "1965-12-25 is out of range"),
        ("20241225 AS at", "looks like a date"),
    ):
        table.refuses("a.parquet", parquet(engine, select), 0, cause)
    early = parquet(engine, "toDate32('1965-03-04') AS day")
    table.refuses("a.parquet", early, 0, "out of range", "--setting", "date_time_overflow_behavior=throw")


@pytest.mark.own_account
def test_names_in_parquet(make, engine):
    orders = make("orders", "order_id UInt32, name String, unit_price UInt8")
    data = parquet(engine, "4294967295 AS `Order ID`, 'a' AS NAME, 2 AS `  UnitPrice `")
    orders.loads("a.parquet", data, [[4294967295, "a", 2]], says="names spelled differently")
    shown = orders.tool.json(*orders.words, "--dry-run", orders.folder / "a.parquet")
    assert shown["results"][0]["preview"][1] == ["4294967295", "a", "2"]
    orders.loads("a.parquet", parquet(engine, "-1 AS `Order ID`, 2 AS order_id"), [[2, "", 0]])
    orders.refuses("a.parquet", parquet(engine, "1 AS `Order ID`, 2 AS OrderId"), 0, "could be column order_id")


@pytest.mark.slow
def test_the_content_wins_over_the_suffix(make, engine):
    people = make("people")
    for name in ("a.parquet.gz", "a.parquet.gzip"):
        people.loads(name, parquet(engine, "'Ann' AS name, 'Oslo' AS city"), PEOPLE[:1])
    people.loads("a.txt", 'name\tcity\r\n"A, ""x""\nB"\tOslo\r\n'.encode("utf-16"), [['A, "x"\nB', "Oslo"]])
    people.loads("a.txt", "name,city\nAnn,Oslo\nBo,Rome\n", PEOPLE)
