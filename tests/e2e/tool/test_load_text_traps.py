# SPDX-License-Identifier: Apache-2.0
"""chxa load with CSV and TSV files that could be stored wrongly without any error."""
import pytest

from fixtures import sqlite as store_name  # noqa: F401 (a fixture)
from loading import PEOPLE, Loader

LENIENT = ("--setting", "input_format_allow_errors_num=5")


@pytest.fixture
def make(engine, node, tmp_path):
    return lambda name, columns=None: Loader(engine, node, tmp_path, name, columns)


@pytest.mark.slow
def test_bad_rows_are_skipped_aloud_and_never_stored(make):
    days = make("days", "id UInt32, day Date")
    rows = "4294967297,2024-01-01\n2,2024-02-30\n3,2024-01-31\n"
    options = (*LENIENT, "--txn", "days")
    days.loads("a.csv", rows, [[3, "2024-01-31"]], *options, says="2 bad rows skipped, the first in line 1")
    again = days.tool.json(*days.words, *options, "--accept-deleted", days.folder / "a.csv")  # `loads` has truncated
    assert (again["rows"], again["files"][0]["skipped"]) == (1, 2)
    days.refuses("a.csv", rows + "4,03/04/2024\n", 4, "swapped", *LENIENT)
    objects = '{"ID": 4294967297, "day": "2024-01-01"}\n{"id": 3, "day": "2024-01-31"}\n'
    assert "1 bad row skipped, in line 1" in days.loads("a.json", objects, [[3, "2024-01-31"]], *LENIENT).err
    days.refuses("a.json", '{"id": 2, "day": "2024-02-30"}', 1, "no row is good", *LENIENT)
    prices = make("prices", "id UInt32, price Float64")
    prices.refuses("a.csv", "id;price\n1;1,5\n", 2, "no row is good", *LENIENT, advice="--decimal-comma")
    lists = make("lists", "id UInt32, tags Array(UInt8)")
    lists.loads("a.tsv", "1\tx\n2\t[2]\n", [[2, [2]]], *LENIENT, says="ClickHouse kept 1 of 2 rows")
    lists.refuses("a.tsv", "1\tx\n", 0, "skipped every row", *LENIENT)


def test_the_way_out_for_totals_keeps_the_header(make):
    sums = make("sums", "name String, city String, amount UInt32")
    rows = "city,name,amount\nRome,Ann,1\n,Total,7\n"
    sums.refuses("a.csv", rows, 3, "looks like totals", advice="--all-rows")
    sums.loads("a.csv", rows, [["Ann", "Rome", 1], ["Total", "", 7]], "--all-rows")
    assert "--no-header" not in sums.refuses("a.csv", "town,name,amount\nRome,Ann,1\n", 1, "is no column").err


@pytest.mark.slow
def test_files_of_one_load_that_differ(make):
    def load(loader, first, second, *options, status=0):
        paths = loader.file("a.csv", first), loader.file("b.csv", second)
        return loader.tool(*loader.words, *options, *paths, exit=status).err

    people, prices = make("people"), make("prices", "name String, price Float64")
    said = load(people, "city,name\nOslo,Ann\n", "Rome,Bo\n", "--format", "CSV", status=1)
    assert "b.csv, line 1: it has no header" in said
    header = "name,city\nAnn,Oslo\n"
    assert "could be a header" in load(people, header, "Kunde,Stadt\nBo,Rome\n", "--dry-run", status=1)
    load(people, header, "Bo,Rome\n", "--all-rows")
    assert people.take_rows() == PEOPLE
    load(prices, "price,name\n1,a\n", "b,2\n")
    assert prices.take_rows() == [["a", 1], ["b", 2]]
    commas = "name;price\na;1,5\n"
    assert '"1.250" has a point' in load(prices, commas, "name,price\nb,1.250\n", "--decimal-comma", status=1)
    load(prices, commas, 'name,price\nb,1.250\nc,"2,5"\n', "--decimal-comma")
    assert prices.take_rows() == [["a", 1.5], ["b", 1250], ["c", 2.5]]


def test_the_encoding_of_one_file_does_not_spoil_another(make):
    people = make("people")
    text = "name,city\nZoë,Köln\n"
    legacy, utf8 = people.file("a.csv", text.encode("cp1252")), people.file("b.csv", text.encode())
    marked, plain = people.file("c.csv", text.encode("utf-8-sig")), people.file("d.csv", b"name,city\nAnn,Oslo\n")
    words = (*people.words, "--encoding", "windows-1252")
    said = people.tool(*words, legacy, utf8, exit=1).err
    assert "b.csv: it looks like UTF-8" in said and people.take_rows() == []
    people.tool(*words, legacy, marked, plain)
    people.tool(*people.words, utf8)
    assert people.take_rows() == [["Ann", "Oslo"], *[["Zoë", "Köln"]] * 3]
    people.tool(*words, utf8)  # the option can only mean this file
    assert people.take_rows() == [["ZoÃ«", "KÃ¶ln"]]


def test_gaps_as_pandas_and_databases_write_them(make):
    gaps = make("gaps", "id Nullable(UInt32), x Nullable(Float64), day Nullable(Date)")
    rows, stored = "id,x,day\n1.0,NULL,\n,,2024-01-31\n", [[1, None, None], [None, None, "2024-01-31"]]
    gaps.loads("a.csv", rows, stored)
    gaps.loads("a.tsv", rows.replace(",", "\t"), stored)


def test_backslashes_from_a_spreadsheet(make):
    people = make("people")
    text = "name\tcity\r\nsales\\tom\tOslo\r\n".encode("utf-16")
    people.refuses("a.tsv", text, 2, "backslashes", advice="--format CSV --delimiter tab")
    people.loads("a.tsv", text, [["sales\\tom", "Oslo"]], "--format", "CSV", "--delimiter", "tab")
