# SPDX-License-Identifier: Apache-2.0
"""chxa load refuses bad values and totals that only the whole file shows."""

import datetime
import decimal
import io
import math
import random
import struct
import sys

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from loading import Loader
from python_package import library

pytestmark = pytest.mark.usefixtures("only_26")


def parquet(values, **options):
    file = io.BytesIO()
    library("pyarrow.parquet").write_table(library("pyarrow").table({"x": values}), file, **options)
    return file.getvalue()


@pytest.mark.slow
def test_totals_on_top(engine, node, tmp_path):
    sales = Loader(engine, node, tmp_path, "sales", "region String, amount UInt32")
    report = "region,amount\nTotal,60\nNorth,10\nSouth,20\nWest,30\n"
    sales.refuses("a.csv", report, 2, "looks like totals")
    sales.loads("a.csv", report, [["North", 10], ["South", 20], ["Total", 60], ["West", 30]], "--all-rows")
    many = "shop,2\n" * 30000
    sales.refuses("a.csv", f"region,amount\nTotal,60000\n{many}", 2, "looks like totals")
    sales.loads("a.csv", f"region,amount\nTotal,5\n{many}", [["Total", 5]] + [["shop", 2]] * 30000)


@pytest.mark.slow
def test_doubles_beyond_float32(engine, node, tmp_path):
    table = Loader(engine, node, tmp_path, "narrow", "x Nullable(Float32)")
    for values in [1, 1e39], [-sys.float_info.max, None], [math.inf, 1e39, math.nan, 0]:
        table.refuses("a.parquet", parquet(values), 0, "is out of range")
    table.loads("a.parquet", parquet([3.4028235e38, math.inf]), [[3.4028235e38], [None]])  # JSON has no inf
    Loader(engine, node, tmp_path, "lists", "x Array(Float32)").refuses("a.parquet", parquet([[1e39]]), 0, "1e+39")
    Loader(engine, node, tmp_path, "wide", "x Float64").loads("a.parquet", parquet([1e39]), [[1e39]])


@pytest.mark.slow
@pytest.mark.parametrize(
    "options", [{}, {"use_dictionary": False}, {"use_dictionary": False, "data_page_version": "2.0"}]
)
def test_values_that_no_extreme_shows(engine, node, tmp_path, options):
    table = Loader(engine, node, tmp_path, "numbers", "x Nullable(UInt8)")
    table.refuses("a.parquet", parquet(["1", None, "2x", "3"], **options), 0, '"2x"')
    table.loads("a.parquet", parquet(["1", None, "3"], **options), [[1], [3], [None]])
    options = {**options, "write_statistics": False}
    table.refuses("a.parquet", parquet([1, None, 256], **options), 0, "256 is out of range")
    table.loads("a.parquet", parquet([1, None, 255], **options), [[1], [255], [None]])
    options["use_deprecated_int96_timestamps"] = True
    times = Loader(engine, node, tmp_path, "times", "x DateTime('UTC')")
    first, late = map(datetime.datetime.fromisoformat, ("1970-01-01 00:00:01", "2200-12-31 10:00:00"))
    times.refuses("a.parquet", parquet([first, late], **options), 0, "2200-12-31 is out of range")
    times.loads("a.parquet", parquet([first], **options), [["1970-01-01 00:00:01"]])


@pytest.mark.slow
def test_totals_in_the_middle_of_a_long_file(engine, node, tmp_path):
    sales = Loader(engine, node, tmp_path, "sales", "region String, shop String, amount Float64")
    above, below = "region,shop,amount\n" + "North,a,2.5\n" * 5000, "South,b,1\n" * 3000
    for line in "Total,,12500", "North Total,,12500", "North,Total,12500", ",,12500", "All,,15500", "South Total,,3000":
        sales.refuses("a.csv", f"{above}{line}\n{below}", 5002, "looks like totals")
    rows = [["North", "a", 2.5]] * 5000 + [["South", "b", 1]] * 3000
    sales.loads("a.csv", f"{above}Total,Paris,77\n{below}", [*rows, ["Total", "Paris", 77]])
    sales.loads("a.csv", f"{above}West,,12500\n{below}", [*rows, ["West", "", 12500]])


@pytest.mark.slow
@pytest.mark.parametrize("version", ["1.0", "2.0"])
def test_each_encoding_is_read(engine, node, tmp_path, version):
    good = random.Random(1).choices([-90, 11, 12, 90], k=700)
    names = Loader(engine, node, tmp_path, "names", "x Nullable(Enum8('-90' = -90, '11' = 11, '12' = 12, '90' = 90))")
    numbers = Loader(engine, node, tmp_path, "numbers", "x Nullable(Int8)")
    for table, encoding, kind, bad in (
        (names, "DELTA_BINARY_PACKED", int, "37"),
        (numbers, "DELTA_LENGTH_BYTE_ARRAY", str, "1x"),
        (numbers, "DELTA_BYTE_ARRAY", str, "1x"),
        (numbers, "BYTE_STREAM_SPLIT", float, "2.5"),
        (numbers, "PLAIN", lambda n: decimal.Decimal(n) + decimal.Decimal("0.0"), "2.5"),
    ):
        options = {"use_dictionary": False, "column_encoding": encoding, "data_page_version": version}
        values = [None, *map(kind, good)]
        table.refuses("a.parquet", parquet([*values, kind(bad)], **options), 0, bad)
        stored = [[str(n) if table is names else n] for n in sorted(good)]
        table.loads("a.parquet", parquet(values, **options), [*stored, [None]])


def with_codec(data, codec):
    """Of a file without compression. In the footer, the codec follows the column's name."""
    return data.replace(b"\x18\x01x\x15\x00\x16", b"\x18\x01x\x15%c\x16" % (2 * codec))


@pytest.mark.slow
def test_pages_are_read_or_refused(engine, node, tmp_path):
    table = Loader(engine, node, tmp_path, "numbers", "x Int8")
    plain = parquet([1, 2.5, 3, 3, 3], compression="none", use_dictionary=False, data_page_version="1.0")
    table.refuses("a.parquet", with_codec(plain, 3), 0, "a compression that this tool lacks")
    # Hadoop's frame, with the same size as the page: 28 literals, a copy of 13 bytes, and 5 literals.
    at = plain.index(struct.pack("<2d", 1, 2.5)) - 6
    page = plain[at : at + 46]
    block = b"\xf9\x0d" + page[:28] + b"\x08\x00\x50" + page[-5:]
    hadoop = plain.replace(page, struct.pack(">2I", len(page), len(block)) + block)
    table.refuses("a.parquet", with_codec(hadoop, 5), 0, "2.5")
    options = {"use_dictionary": False, "data_page_size": 1 << 30, "compression": "zstd"}
    table.refuses("a.parquet", parquet(["1", "2x", *["3" * (1 << 20)] * 65], **options), 0, '"2x"')
    table.refuses("a.parquet", parquet(["3" * (1 << 20)] * 257, **options), 0, "more than 256 MiB")


@pytest.mark.slow
@pytest.mark.parametrize("version", ["1.0", "2.0"])
@pytest.mark.parametrize("has_dictionary", [False, True])
def test_zeros_and_nulls_that_an_enum_lacks(engine, node, tmp_path, version, has_dictionary):
    options, kind = {"use_dictionary": has_dictionary, "data_page_version": version}, "Enum8('a' = -1, 'b' = 1)"
    gaps, plain, lists = (
        Loader(engine, node, tmp_path, f"t{i}", f"x {column}")
        for i, column in enumerate((f"Nullable({kind})", kind, f"Array({kind})"))
    )
    mixed = [-1, None, 1] * 7 + [None] * 300
    gaps.refuses("a.parquet", parquet([*mixed, 0], **options), 0, "0 is none of the Enum's values")
    gaps.loads("a.parquet", parquet(mixed, **options), [["a"]] * 7 + [["b"]] * 7 + [[None]] * 307)
    plain.refuses("a.parquet", parquet([1, None], write_statistics=False, **options), 0, "NULL is no value")
    lists.refuses("a.parquet", parquet([[], [1, None]], **options), 0, "NULL is no value")
    lists.loads("a.parquet", parquet([[], None, [1]], **options), [[["b"]], [[]], [[]]])


@pytest.mark.slow
def test_the_whole_footer_is_read(engine, node, tmp_path):
    table, file = Loader(engine, node, tmp_path, "numbers", "x UInt8"), io.BytesIO()
    rows = library("pyarrow").table({"x": [1] * 299 + [256], "spare" * 12000: [0] * 300})  # each group has the name
    library("pyarrow.parquet").write_table(rows, file, row_group_size=1)
    assert struct.unpack("<I", file.getvalue()[-8:-4])[0] > 17 << 20
    table.refuses("a.parquet", file.getvalue(), 0, "rows 300 to 300")


@pytest.mark.slow
@pytest.mark.both_pairs
def test_types_that_clickhouse_chooses_get_what_a_direct_insert_stores(engine, node, tmp_path):
    table = Loader(engine, node, tmp_path, "free", "j JSON, d Dynamic, v Variant(UInt8, Date32, String)")
    for value in "300", '"007"', '"2024-25-11"', '"1965-03-04"':
        row = f'{{"j": {{"a": {value}}}, "d": {value}, "v": {value}}}'
        engine.query(f"INSERT INTO {table.table} FORMAT JSONEachRow {row}")
        table.loads("a.jsonl", row, table.take_rows())
    advised = [word for kind in ("dates", "datetimes") for word in ("--setting", f"input_format_try_infer_{kind}=0")]
    table.loads("a.jsonl", row, [[{"a": "1965-03-04"}, "1965-03-04", "1965-03-04"]], *advised)
