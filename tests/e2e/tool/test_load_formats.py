# SPDX-License-Identifier: Apache-2.0
"""chxa load with files as people save them: the right rows, or nothing and the file, the line and the cause."""
import gzip
import subprocess

import pytest

from fixtures import sqlite as store_name  # noqa: F401 (a fixture)
from loading import GOOD, HEADER, NAMED, PEOPLE, ROWS, SALES, Loader

OBJECTS = '{"name": "Ann", "city": "Oslo"}\n{"name": "Bo", "city": "Rome"}\n'


@pytest.fixture
def make(engine, node, tmp_path):
    return lambda name, columns=None: Loader(engine, node, tmp_path, name, columns)


def test_ordinary_files_just_load(make):
    sales, people = make("sales"), make("people")
    sales.loads("good.csv", GOOD, SALES, *NAMED, says="")
    sales.loads("semicolons.csv", GOOD.replace(",", ";"), SALES, *NAMED, says="semicolons")
    sales.loads("tabs.csv", ROWS.replace(",", "\t"), SALES, says="tabs")
    sales.loads("title-row.csv", "Sales report,,,,\n" + GOOD, SALES, *NAMED, says="header in line 2")
    sales.loads("cr-line-ends.csv", GOOD.replace("\n", "\r"), SALES, *NAMED, says="CR line ends")
    sales.loads("utf-16.csv", GOOD.encode("utf-16"), SALES, *NAMED, says="UTF-16")
    sales.loads("blank-last-line.csv", GOOD + "\n", SALES, *NAMED, says="1 empty line")
    sales.loads("unicode-text.tsv", GOOD.replace(",", "\t").replace("\n", "\r\n").encode("utf-16"), SALES)
    people.loads("bom-header.csv", "\ufeffname,city\r\nAnn,Oslo\r\nBo,Rome\r\n", PEOPLE, says="byte order mark")
    people.loads("header-case.csv", "Name,City\nAnn,Oslo\nBo,Rome\n", PEOPLE, says="header in line 1")
    people.loads("column-order.csv", "city,name\nOslo,Ann\nRome,Bo\n", PEOPLE, *NAMED, says="another order")
    people.loads("frame.csv", ",name,city\n0,Ann,Oslo\n1,Bo,Rome\n", PEOPLE)
    rows = [["Ann", "'s-Hertogenbosch"], PEOPLE[1]]
    people.loads("apostrophe.csv", "name,city\nAnn,'s-Hertogenbosch\nBo,Rome\n", rows, *NAMED, says="")
    people.loads("quoted.tsv", 'name\tcity\n"A ""n""\nn"\tOslo, N\n', [['A "n"\nn', "Oslo, N"]], says="quotes")
    people.loads("header-only.csv", "name,city\n", [], *NAMED, says="has no rows")
    people.loads("empty.csv", "", [], says="has no rows")


def test_ambiguous_files_are_refused_with_the_option_that_settles_it(make):
    sales = make("sales")
    renamed = GOOD.replace("amount", "Amount (EUR)")
    sales.refuses("renamed-column.csv", renamed, 1, '"Amount (EUR)" is no column', *NAMED, advice="--skip-lines 1")
    sales.loads("renamed-column.csv", renamed, SALES, *NAMED, "--no-header", "--skip-lines", "1")
    without = [[*row[:3], 0, row[4]] for row in SALES]
    sales.loads("renamed-column.csv", renamed, without, "--setting", "input_format_skip_unknown_fields=1")
    sales.refuses("no-header.csv", ROWS, 1, "names no column", *NAMED, advice="--no-header")
    page = "<html>\n<body>Please sign in</body>\n</html>\n"
    sales.refuses("sign-in-page.csv", page, 1, "names no column", *NAMED)
    sales.refuses("open-quote.csv", GOOD.replace("Köln", '"Köln'), 2, "quote never ends", *NAMED)
    sales.refuses("latin-1.csv", GOOD.encode("latin-1"), 2, "not UTF-8", *NAMED, advice="--encoding")
    sales.loads("latin-1.csv", GOOD.encode("latin-1"), SALES, *NAMED, "--encoding", "latin1")
    for encoding in ("utf-16le", "utf-16be", "utf-32le"):
        sales.refuses("no-mark.csv", GOOD.encode(encoding), 1, "no byte order mark", advice="--encoding utf-16le")
        sales.loads("no-mark.csv", GOOD.encode(encoding), SALES, "--encoding", encoding)
    commas = GOOD.replace(",", ";").replace(".", ",")
    sales.refuses("commas.csv", commas, 2, '"12,5" has a comma', advice="--decimal-comma")
    sales.loads("commas.csv", commas, SALES, "--decimal-comma")
    days = GOOD.replace("2024-03-04", "04/03/2024").replace("2024-11-25", "25/11/2024")
    sales.refuses("days.csv", days, 2, "day and month swapped", advice="--date-order")
    sales.loads("days.csv", days, SALES, "--date-order", "dmy")
    sales.refuses("days.csv", days, 3, "not a day of the calendar", "--date-order", "mdy")
    sales.refuses("totals.csv", GOOD + "Total,,,40.25,\n", 5, "looks like totals")
    sales.refuses("large.csv", GOOD.replace("Bo,2", "Bo,4294967297"), 3, "out of range")
    sales.refuses("early.csv", GOOD.replace("2024-03-04", "1965-03-04"), 2, "out of range")


@pytest.mark.slow
def test_an_error_starts_with_one_short_line(make):
    wide = make("wide", ", ".join(f"measure_{i} UInt32" for i in range(80)))
    rows = ",".join(["1"] * 80) + "\n" + ",".join(["1"] * 70 + ["n/a"] + ["1"] * 9) + "\n"
    done = wide.refuses("wide.csv", rows, 2, 'measure_70 (UInt32): "n/a"')
    assert len(done.err) < 400
    refused = wide.tool.json(*wide.words, wide.folder / "wide.csv", exit=1)
    assert (refused["error"]["code"], refused["refused"]["line"]) == ("CLICKHOUSE_REJECTED", 2)
    # ClickHouse counts rows, and names the column at the end of a long text.
    codes = make("codes", ", ".join(f"code_{i} FixedString(1)" for i in range(80)))
    good = ",".join(["a"] * 80) + "\n"
    rows = "\n\n" + good + "\n" + ",".join(["a"] * 70 + ["too long"] + ["a"] * 9) + "\n" + good
    codes.refuses("codes.csv", rows, 5, 'code_70 (FixedString(1)): ', "--no-header")


@pytest.mark.slow
def test_a_fault_deep_in_a_file(make):
    lists = make("lists", "name String, id UInt32, tags Array(UInt8)")
    start = "name,id,tags\n" + '"two\nlines",1,[1]\n' + "Ann,2,[2]\n" * 60_000
    for name, last, cause in (
        ("a.csv", b"K\xf6ln,3,[]\n", "not UTF-8"),
        ("-", b'"Bo,3,[]\nCy,4,[]\n', "quote never ends"),
        ("a.csv", b"name,id,tags\n", "is a header"),
        ("-", b"Bo,3,[x]\n", "array"),
        ("-", b"Bo,3,[1 2]\n", "array"),
    ):
        lists.refuses(name, start.encode() + last, 60_004, cause, *NAMED)
    lists.refuses("a.csv.gz", gzip.compress(start.encode() + b"Bo,3"), 60_004, "2 fields")
    people = make("people")
    people.refuses("a.jsonl", OBJECTS * 20_000 + '{"name": "Cy", "town": "Bern"}\n', 40_001, '"town" is no column')


def test_json(make):
    people = make("people")
    people.loads("a.json", OBJECTS, PEOPLE, says="")
    array = '\ufeff[\r\n {\r\n  "CITY": "Oslo",\r\n  "Name": "Ann"\r\n },\r\n {"name": "Bo", "city": "Rome"}\r\n]'
    people.loads("array.json", array, PEOPLE)
    people.loads("spare.jsonl", OBJECTS.replace("}", ', "age": [1, {"a": "}"}]}'), PEOPLE, says='spare key "age"')
    export = people.engine.query("SELECT 'Ann' AS name, 'Oslo' AS city FORMAT JSON")
    people.loads("export.json", export, PEOPLE[:1])
    other = OBJECTS.replace("name", "fullName").replace("city", "town")
    people.refuses("other-keys.jsonl", other, 1, 'no column of people: "fullName"')
    people.refuses("cut.json", array[:-1], 1, "array never ends")


def parquet(engine, name, city):
    rows = f"SELECT * FROM values('`{name}` String, `{city}` String', ('Ann', 'Oslo'), ('Bo', 'Rome'))"
    return engine.query(f"{rows} FORMAT Parquet", raw=True)


@pytest.mark.usefixtures("only_26")
@pytest.mark.own_account
def test_parquet(make, engine):
    people = make("people")
    upper = parquet(engine, "NAME", "CITY")
    people.loads("good.parquet", parquet(engine, "name", "city"), PEOPLE, says="")
    people.loads("upper-case.parquet", upper, PEOPLE, says="names spelled differently")
    people.loads("-", gzip.compress(upper), PEOPLE, "--format", "Parquet")
    people.refuses("other.parquet", parquet(engine, "fullName", "town"), 0, '"fullName"')
    people.refuses("-", parquet(engine, "name", "town"), 0, '"town" is no column', "--format", "Parquet")
    people.refuses("cut.parquet", upper[:-9], 0, "cut short")
    people.refuses("parquet.csv", upper, 0, "Parquet")
    make("names", "name String").loads("spare.parquet", upper, [["Ann"], ["Bo"]])
    shown = people.tool.json(*people.words, "--dry-run", people.folder / "upper-case.parquet")
    assert shown["results"][0]["preview"] == [["name", "city"], *PEOPLE]


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_compression_is_known_by_content(make):
    sales = make("sales")
    data = GOOD.replace(",", ";").encode("utf-16")
    for command in ("gzip", "zstd", "lz4"):
        packed = subprocess.run([command, "-c"], input=data, capture_output=True, check=True).stdout
        sales.loads("-", packed, SALES, *NAMED, says=f"{command}, UTF-16LE, separated by semicolons")
    sales.loads("unpacked.csv.gz", GOOD, SALES)
    sales.refuses("book.csv", b"PK\3\4" + bytes(100), 0, "workbook")


@pytest.mark.slow
def test_what_loaded_before_still_loads(make, engine):
    notes = make("notes", "id UInt32, note String DEFAULT 'none', twice UInt64 MATERIALIZED id * 2")
    notes.loads("left-out.csv", "id\n1\n", [[1, "none"]], *NAMED, says="1 column left to the default")
    notes.loads("spare.csv", "id,note,age\n1,a,7\n", [[1, "a"]], *NAMED, says='spare column "age"')
    notes.loads("typed.tsv", "note\tid\nString\tUInt32\na\\tb\t1\n", [[1, "a\tb"]], "--format", "TSVWithNamesAndTypes")
    notes.loads("as-is.csv", "4294967297,a\n", [[1, "a"]], "--as-is")
    notes.loads("errors.csv", "1,a\nx,b\n2\n", [[1, "a"]], "--setting", "input_format_allow_errors_num=2")
    query = f"INSERT INTO {notes.table} (note, id) SETTINGS format_csv_delimiter = ';' FORMAT CSV"
    notes.tool("load", "--query", query, input=b"a,b;1\n")
    assert notes.take_rows() == [[1, "a,b"]]
    notes.tool("load", "--query", f"INSERT INTO {notes.table} VALUES", input=b"(1, 'a')")
    assert notes.take_rows() == [[1, "a"]]
    for name, content, options, stored in (
        ("hash.tsv", b"1\t\xff\x01\\0\n", (), "FF0100"),
        ("bytes.csv", b"1,\xff\xfe\n", ("--encoding", "binary"), "FFFE"),
        ("rows.bin", b"\1\0\0\0\1\xff", (), "FF"),
    ):
        notes.run(name, content, options, 0)
        assert engine.value(f"SELECT hex(note) FROM {notes.table}") == stored
        notes.take_rows()


@pytest.mark.both_pairs
@pytest.mark.usefixtures("only_26")
def test_a_value_that_does_not_fit_is_rounded_or_refused(make):
    prices = make("prices", "d Decimal(9, 2), ds Array(Decimal(9, 2))")
    rounded = [[1.1, []], [20, [-0.13]]]
    prices.loads("a.csv", '1.0999999999999999,[]\n19.999,[-0.125]\n', rounded)
    prices.loads("a.json", '{"d": 1.0999999999999999}\n{"d": "19.999", "ds": [-0.125]}\n', rounded)
    prices.loads("a.csv", "1.25,[]\n" * 9000 + "19.999,[]\n" + "1.25,[]\n" * 99, [[1.25, []]] * 9099 + [[20, []]])
    prices.run("a.csv", "9999999.999,[]\n", (), 1)

    def parquet(cast, *values):
        select = f"SELECT {cast.format('arrayJoin(' + repr(list(values)) + ')')} AS d FORMAT Parquet"
        return prices.engine.query(select, raw=True)

    for cast in ("toDecimal64({}, 3)", "toDecimal128({}, 18)", "toFloat64({})", "{}"):
        prices.refuses("a.parquet", parquet(cast, "1.25", "19.999", "30.5"), 0, "19.999")
        prices.loads("a.parquet", parquet(cast, "1.25", "2.504"), [[1.25, []], [2.5, []]])

    times, late = make("times", "at DateTime('UTC')"), "2106-02-07 23:00:00\n"
    times.refuses("a.csv", late, 1, "out of range", advice="DateTime64")
    times.loads("a.csv", "2106-02-07 06:28:15\n", [["2106-02-07 06:28:15"]])
    times.run("a.csv", late, ("--setting", "date_time_overflow_behavior=saturate"), 0)


def test_a_line_is_dropped_or_kept_only_on_evidence(make):
    people = make("people")
    for quoted in ('"",""', ',""'):
        people.loads("p.csv", f"name,city\nAnn,Oslo\n{quoted}\n,\nBo,Rome\n", [["", ""], *PEOPLE], says="1 empty line")
    rows = "Ann,Oslo\nBo,Rome\n"
    people.refuses("p.csv", "Kunde,Ort\n" + rows, 1, "a header or a row", advice="--no-header --skip-lines 1")
    people.loads("p.csv", "Kunde,Ort\n" + rows, PEOPLE, "--no-header", "--skip-lines", "1")
    people.refuses("p.csv", rows, 1, "a header or a row")
    for way_out in (["--no-header"], ["--format", "CSV"]):
        people.loads("p.csv", rows, PEOPLE, *way_out)


def test_files_that_differ_from_each_other(make):
    people = make("people")
    paths = [
        people.file("a.csv", "name,city\nAnn,Oslo\n"),
        people.file("b.csv", "City;Name\nRome;Bo\n".encode("utf-16")),
        people.file("c.csv", ""),
    ]
    done = people.tool(*people.words, *NAMED, *paths)
    assert people.take_rows() == PEOPLE
    assert "b.csv: detected: UTF-16LE" in done.err
    assert "c.csv: it has no rows" in done.err
    done = people.tool(*people.words, *paths, people.file("d.csv", "name,town\nCy,Bern\n"), exit=1)
    assert "d.csv, line 1" in done.err.splitlines()[0]
    assert "named twice" in people.tool(*people.words, paths[0], f"{people.folder}/./a.csv", exit=1).err
    assert people.take_rows() == []


@pytest.mark.own_account
def test_a_dry_run_shows_the_rows_as_they_would_be_stored(make):
    sales = make("sales", "name String, id UInt32, day Date, amount Float64, city String, next UInt32 DEFAULT id + 1")
    path = sales.file("a.csv", GOOD.replace("12.5", "1.25e1").replace(",", ";") + ROWS.replace(",", ";") * 3)
    lines = sales.tool(*sales.words, "--dry-run", path).out.splitlines()
    assert "semicolons" in lines[1]
    assert lines[2].split() == ["12", "rows"]
    assert lines[4].split() == [*HEADER.strip().split(","), "next"]
    assert lines[5].split() == ["Zoë", "1", "2024-03-04", "12.5", "Köln", "2"]
    assert len(lines) == 10
    sales.refuses("a.csv", GOOD + ROWS * 3 + "Di,x,2024-01-01,1,Bern\n", 14, '"x" is not a number', "--dry-run")
    assert sales.tool.json("list", "--all")["transactions"] == []


@pytest.mark.usefixtures("only_26")
def test_files_are_checked_without_the_proxy(engine, start_node, tmp_path):
    sales = Loader(engine, start_node(engine, "sqlite", proxy="none"), tmp_path, "sales")
    sales.loads("a.csv", GOOD.replace(",", ";"), SALES, *NAMED)
    assert "as they would be sent" in sales.tool(*sales.words, "--dry-run", tmp_path / "a.csv").out


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_types_of_newer_servers(make):
    nested = make("nested", "id UInt8, n Nested(x UInt8)")
    nested.loads("a.json", '{"id": 1, "n": {"x": [2]}}', [[1, [2]]])
    tuples = make("tuples", "id UInt8, t Tuple(UInt8, String)")
    tuples.loads("a.csv", "1,2,a\n", [[1, [2, "a"]]], says="unchecked")
    tuples.refuses("a.csv", "id;t\n1;2;a\n", 0, "id;t", *NAMED)
    times = make("times", "day Date, at DateTime64(0)")
    if times.engine.server.version == "25.8":  # its years end with 2299
        times.refuses("a.csv", "2024-01-01,9999-12-31 00:00:00\n", 1, "out of range")
    else:
        times.loads("a.csv", "2024-01-01,9999-12-31 00:00:00\n", [["2024-01-01", "9999-12-31 00:00:00"]])


@pytest.mark.parametrize("engine_name", ["25.8"])  # its years end with 2299
def test_the_way_out_for_an_end_date(make):
    setting = "date_time_overflow_behavior=saturate"
    for name, kind in ("day", "Date"), ("wide", "Date32"), ("moment", "DateTime64(3, 'UTC')"):
        table = make(name, f"until {kind}")
        table.refuses("a.csv", "9999-12-31\n", 1, "out of range", advice=f"--setting {setting}")
        table.run("a.csv", "9999-12-31\n", ("--setting", setting), 0)
        assert table.take_rows()[0][0][:10] in ("2149-06-06", "2299-12-31")
