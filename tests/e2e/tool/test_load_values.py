# SPDX-License-Identifier: Apache-2.0
"""chxa load with values that ClickHouse misreads or refuses, each version in its own way; as an ordinary user."""

import datetime
import gzip
import io
import json
import random
import types

import pytest

import servers
import versions
from loading import PEOPLE, Loader
from python_package import library
from tables import Engine
from tapping import Tap

pytestmark = pytest.mark.versions
modern = pytest.mark.usefixtures("only_26")

USER = """<ann><password>pw</password><networks><ip>::/0</ip></networks>
<profile>default</profile><quota>default</quota>{}</ann>"""
LEVEL = "Enum8('low' = 1, 'high' = 2)"
PERSON = "Tuple(name String, age UInt8)"
BASIC = ("--setting", "date_time_input_format=basic")
FREELY = ("--setting", "date_time_input_format=best_effort")
UUID = "01234567-89ab-cdef-0123-456789abcdef"


@pytest.fixture(scope="module")
def guarded(folder):
    """Servers on which ann may only insert."""
    started = {}

    def get(name):
        if name not in started:
            is_old = name == "18.16"
            server = servers.KINDS[name](folder / f"values-{name}")
            rights = "<allow_databases><database>dbvalues</database></allow_databases>"
            server.users = USER.format(
                rights if is_old else "<grants><query>GRANT INSERT ON dbvalues.*</query></grants>"
            )
            started[name] = server.start()
        return started[name]

    yield get
    for server in started.values():
        server.stop()


@pytest.fixture
def engine(guarded, engine_name):
    engine = Engine(guarded(engine_name), "dbvalues")
    engine.clean_staged()
    engine.create()
    yield engine
    engine.drop()


@pytest.fixture
def make(engine, start_node, tmp_path):
    has_users = versions.has_users(engine.server.version)
    (tmp_path / "password").write_text("secret")
    account = {"clickhouse_user": "chxa", "clickhouse_password_file": tmp_path / "password"}
    node = start_node(engine, "sqlite", **(account if has_users and not engine.is_old else {}))

    def make(name, columns=None):
        loader = Loader(engine, node, tmp_path, name, columns)
        if has_users:
            loader.tool.environment.update(CHXA_USER="ann", CHXA_PASSWORD="pw")
        return loader

    return make


def in_all_formats(values):
    """Files with the columns id and v, by name."""
    rows = list(enumerate(values))
    return {
        "a.csv": "".join(f'{i},"{value}"\n' if "," in value else f"{i},{value}\n" for i, value in rows),
        "quoted.csv": "".join(f'"{i}","{value}"\n' for i, value in rows),
        "a.tsv": "".join(f"{i}\t{value}\n" for i, value in rows),
        "a.json": "".join(json.dumps({"id": i, "v": value}) + "\n" for i, value in rows),
    }


def stores(loader, cases, *options):
    """Each text in `cases` becomes its value, in every format."""
    files = in_all_formats(cases)
    paths = [loader.file(name, content) for name, content in files.items()]
    loader.tool(*loader.words, "--all-rows", *options, *paths)
    texts, rows = list(cases), loader.take_rows()
    assert len(rows) == len(files) * len(cases)
    assert {(texts[i], str(value)) for i, value in rows if value != cases[texts[i]]} == set()


def refuses(loader, good, bad, cause, advice=""):
    for name, content in in_all_formats([good, bad]).items():
        loader.refuses(name, content, 2, cause, advice=advice)


def parquet(**columns):
    data = io.BytesIO()
    library("pyarrow.parquet").write_table(library("pyarrow").table(columns), data)
    return data.getvalue()


@pytest.mark.slow
def test_an_enum_never_gets_a_value_that_it_does_not_have(make, engine):
    levels = make("levels", f"id UInt8, v {LEVEL}")
    for bad in ("", "medium", "257"):
        refuses(levels, "high", bad, "column v (Enum8")
    levels.refuses("a.tsv", "1\thigh\n2\t\\N\n", 2, "is no value", advice="DEFAULT")
    levels.refuses("a.json", '{"id": 1, "v": "high"}\n{"id": 2, "v": null}\n', 2, "is no value")
    levels.loads("a.json", '{"id": 1}', [[1, "low"]])
    stores(make("defaults", f"id UInt8, v {LEVEL} DEFAULT 'high'"), {"low": "low", "": "high"})
    stores(make("nulls", f"id UInt8, v Nullable({LEVEL})"), {"low": "low", "": None, "NULL": None})
    stores(make("blanks", "id UInt8, v Enum8('' = 1, 'NULL' = 2, 'a,b' = 3)"), {"": "", "NULL": "NULL", "a,b": "a,b"})
    lists = make("lists", f"id UInt8, v Array({LEVEL})")
    lists.refuses("a.json", '{"id": 1, "v": ["low", null]}', 1, "is no value")
    lists.refuses("a.tsv", "1\t['low',NULL]\n", 1, "is no value")
    if not engine.is_old:
        levels.refuses(
            "a.csv", "1,high\n2,x\n", 2, "none of", "--setting", "input_format_csv_use_default_on_bad_values=1"
        )
        widths = ("--setting", "input_format_csv_allow_variable_number_of_columns=1")
        levels.refuses("a.csv", "1,high\n2\n", 2, "1 field", *widths)
        pairs = make("pairs", f"id UInt8, v Tuple(e {LEVEL}, n UInt8)")
        pairs.refuses("a.json", '{"id": 1, "v": {"n": 1}}', 1, "no value for the Enum")
        pairs.refuses("a.json", '{"id": 1, "v": null}', 1, "is no value")


@pytest.mark.slow
def test_an_empty_value_is_null_or_the_default(make, engine):
    types = ["Int32", "Float64", "Decimal(9, 2)", "Date", "DateTime", "UUID"] + (
        [] if engine.is_old else ["Bool", "IPv4"]
    )
    columns = [f"Nullable({name})" for name in types] + [
        "Int32 DEFAULT 7",
        "Float64 DEFAULT -1.5",
        "Date DEFAULT '2020-01-02'",
    ]
    columns += ["Int32", "Float64", "String"]
    gaps = make("gaps", "id UInt8, " + ", ".join(f"c{i} {column}" for i, column in enumerate(columns)))
    stored = [[1, *[None] * len(types), 7, -1.5, "2020-01-02", 0, 0, ""]]
    gaps.loads("quoted.csv", '"1"' + ',""' * len(columns) + "\n", stored)
    gaps.loads("a.csv", "1" + "," * len(columns) + "\n", stored)
    gaps.loads("a.tsv", "1" + "\t" * len(columns) + "\n", stored)
    gaps.loads("a.json", json.dumps({"id": 1, **{f"c{i}": "" for i in range(len(columns))}}), stored)
    gaps.loads("left-out.json", '{"id": 1}', stored)
    sums = make("sums", "id UInt8, v UInt32 DEFAULT id + 1")
    if engine.is_old:
        refuses(sums, "5", "", "would not use the default")
    else:
        stores(sums, {"": 1})
        both = make("both", "id UInt8, v Nullable(UInt8) DEFAULT 7")
        both.loads("a.csv", '1,\n2,""\n3,\\N\n', [[1, 7], [2, 7], [3, None]])
        stores(make("truths", "id UInt8, v Bool DEFAULT true"), {"False": False, "1": True, "": True})


@pytest.mark.slow
def test_the_zero_date_of_mysql(make, engine):
    zeros = {"0000-00-00 00:00:00": None, "0000-00-00": None, "0000-00-00 00:00:00.000000": None}
    for i, name in enumerate(["Date", "DateTime"] + ([] if engine.is_old else ["DateTime64(3)"])):
        stores(make(f"t{i}", f"id UInt8, v Nullable({name})"), zeros)
    first = "0000-00-00 00:00:00" if engine.is_old else "1970-01-01 00:00:00"
    stores(make("times", "id UInt8, v DateTime"), dict.fromkeys(zeros, first))


TIMES = {
    "2024-03-04T10:00:00Z": "11:00:00",
    "2024-03-04T10:00:00+02": "09:00:00",
    "2024-03-04 10:00:00-0330": "14:30:00",
    "2024-03-04 10:00:00+00:00": "11:00:00",
    "2024-03-04T10:00:00.000000+0000": "11:00:00",
    "2024-03-04T10:00:00.000000000": "10:00:00",
    "2024-03-04 10:00:00 UTC": "11:00:00",
    "2024-03-04 10:00:00 +0300 MSK": "08:00:00",
    "2024-03-04T10:00+01:00[Europe/Paris]": "10:00:00",
    "2024-03-04t10:00:00,0z": "11:00:00",
    "20240304T100500Z": "11:05:00",
    "2024-W10-1T10Z": "11:00:00",
    "2024-064T10:05": "10:05:00",
    "2024-03-04 01:05:00 PM": "13:05:00",
    "2024-03-04 12:05 am": "00:05:00",
    "2024-03-04 10:05": "10:05:00",
    "2024/3/4 9:05": "09:05:00",
    "2024-03-04": "00:00:00",
    "20240304100500": "10:05:00",
    "1709546400": "11:00:00",
    "1709546400000": "11:00:00",
    "1709546400000000": "11:00:00",
    "1709546400000000000": "11:00:00",
}


@pytest.mark.slow
def test_times_keep_their_instant(make, engine):
    for scale in (0,) if engine.is_old else (0, 3, 6, 9):
        name = f"DateTime64({scale}, 'Europe/Berlin')" if scale else "DateTime('Europe/Berlin')"
        zeros = "." + "0" * scale if scale else ""
        times = make(f"t{scale}", f"id UInt8, v {name}")
        for options in (BASIC, FREELY):
            stores(times, {text: f"2024-03-04 {clock}{zeros}" for text, clock in TIMES.items()}, *options)


@pytest.mark.slow
def test_times_without_options(make):
    times = make("times", "id UInt8, v DateTime('Europe/Berlin')")
    stores(times, {text: f"2024-03-04 {clock}" for text, clock in TIMES.items()})
    refuses(times, "2024-03-04 10:05", "1970-01-01T00:00:00+02:00", "out of range")
    refuses(times, "2024-03-04 10:05", "253402300799", "several units")
    times.refuses("a.csv", "1,2024-03-04 10:00:00 CST\n", 1, '"2024-03-04 10:00:00 CST"')
    times.refuses("a.csv", "1,2024-03-04 10:00:00 CST\n", 1, "zone that is no offset", *BASIC)
    days = make("days", "id UInt8, v Date")
    stores(
        days, dict.fromkeys(["2024-03-04 00:00:00", "2024-03-04T00:00:00.000Z", "20240304", "2024-W10-1"], "2024-03-04")
    )
    refuses(days, "2024-03-04", "2024-03-04 10:05:00", "has a time of day")


@pytest.mark.slow
@modern
def test_random_instants(make):
    chance, cases = random.Random(1), {"1969-12-31T23:59:58.5Z": "1969-12-31 23:59:58.500000"}
    for _ in range(200):
        offset = datetime.timezone(datetime.timedelta(minutes=15 * chance.randint(-48, 56)))
        time = datetime.datetime(1901, 1, 1, tzinfo=datetime.UTC) + datetime.timedelta(
            microseconds=chance.randrange(125 * 10**14)
        )
        cases[time.astimezone(offset).isoformat(chance.choice("T "))] = time.strftime("%Y-%m-%d %H:%M:%S.%f")
    times = make("times", "id UInt8, v DateTime64(6, 'UTC')")
    stores(times, cases, *BASIC)
    if versions.numbers(times.engine.server.version) >= (26, 3):
        stores(times, cases, *FREELY)
    else:
        times.refuses("a.csv", "1,1969-12-31 23:59:58.25\n", 1, "before 1970", *FREELY, advice="=basic")


@modern
def test_a_number_without_quotes_is_the_same_time_on_every_version(make):
    times = make("times", "at DateTime64(3, 'UTC'), more Array(DateTime64(3, 'UTC'))")
    stored = [["2024-03-04 10:00:00.500", ["2024-03-04 10:00:00.500"]]]
    times.loads("a.json", '{"at": 1709546400500, "more": [1709546400.5]}', stored)
    times.loads("a.tsv", "1709546400.5\t[1709546400500]\n", stored)


@pytest.mark.slow
def test_numbers_and_identifiers(make):
    numbers = make("numbers", "id UInt8, v Nullable(Int32)")
    stores(
        numbers, {"03242": 3242, "-007": -7, "+7": 7, "1e+05": 100000, "1.5e+07": 15000000, "1.0E7": 10000000, "00": 0}
    )
    for bad, cause in (
        ("1.23457E+08", "may have lost digits"),
        ("1e+10", "out of range"),
        ("1.55e1", "not a whole"),
        ("True", '"True" is not'),
    ):
        refuses(numbers, "1", bad, cause)
    texts = make("texts", "id UInt8, v Nullable(Float64), s Nullable(String)")
    for suffix, rows in (("csv", "id,v,s\n1,NA,NA\n"), ("tsv", "id\tv\ts\n1\tNA\tNA\n")):
        setting = f"format_{suffix}_null_representation=NA"
        texts.refuses(f"r.{suffix}", rows, 2, '"NA" is not a number', advice=f"--setting {setting}")
        texts.loads(f"r.{suffix}", rows, [[1, None, None]], "--setting", setting)
    ids = make("ids", "id UInt8, v UUID")
    stores(ids, dict.fromkeys([UUID, UUID.upper(), UUID.replace("-", "")], UUID))
    for bad in ("xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx", "g" * 32):
        refuses(ids, UUID, bad, "is not a UUID")


@pytest.mark.slow
def test_elements_are_checked_like_columns(make):
    lists = make("lists", "n Array(Array(Nullable(UInt8))), at Array(DateTime('UTC')), s Array(String)")
    stored = [[[[1, None], [7]], ["2024-03-04 08:00:00"], ["a'],\"b"]]]
    lists.loads("a.tsv", "[[1.0, NULL], [007]]\t['2024-03-04T10:00:00+02']\t['a\\'],\"b']\n", stored)
    lists.loads("a.csv", '"[[1,NULL],[7]]",[\'2024-03-04T08:00Z\'],"[\'a\\\'],""b\']"\n', stored)
    lists.loads("a.json", json.dumps({"n": [[1.0, ""], [7]], "at": ["1709539200000"], "s": ["a'],\"b"]}), stored)
    lists.refuses("a.json", '{"n": [[1]]}\n{"n": [[1], [256]]}\n', 2, '"256" in the array is out of range')
    lists.refuses("a.tsv", "[]\t['2024-02-30 10:00:00']\t[]\n", 1, "not a day of the calendar")
    lists.refuses("a.csv", 'n,s\n[],"[""a"",""b""]"\n', 2, '["a","b"]" has double quotes', advice="['a','b']")


@pytest.mark.slow
@modern
def test_keys_within_a_value(make):
    users = make("users", f"u {PERSON}, more Array({PERSON}), m Map(UInt8, UInt8), n Nested(x UInt8)")

    def stored():
        text = users.engine.query(f"SELECT toString((u, more, m, n.x)) FROM {users.table} FORMAT TSVRaw")
        users.take_rows()
        return text

    row = '{"u": {"Name": "Ann", "AGE": 3}, "more": [{"age": 4, "Name": "Bo", "spare": 1}], '
    row += '"m": {"1": 2}, "n": {"X": [5]}}\n'
    users.run("a.json", row * 2, (), 0)
    assert stored() == "(('Ann',3),[('Bo',4)],{1:2},[5])\n" * 2
    users.run("a.json", '{"u": {"name": "Ann", "x": 1}}\n{"u": {"age": 3, "x": 1}}\n', (), 0)
    assert stored() == "(('Ann',0),[],{},[])\n(('',3),[],{},[])\n"
    renamed = '{"u": {"name": "Ann", "age": 3}}\n{"u": {"name": "Bo", "years": 3}}\n'
    users.refuses("a.json", renamed, 2, '"years" is no column of u, and column age is missing')
    for bad in ('{"u": {"age": 256}}', '{"u": ["Ann", 256]}', '{"m": {"256": 1}}', '{"n": {"x": [256]}}'):
        users.refuses("a.json", bad, 1, "is out of range")
    data = parquet(u=[{"Name": "Ann", "_age": 3}], more=[[{"NAME": "Bo", "age": 4}]], n=[[{"X": 5}]])
    users.run("a.parquet", data, (), 0)
    assert stored() == "(('Ann',3),[('Bo',4)],{},[5])\n"
    users.refuses("a.parquet", parquet(u=[{"name": "Ann", "years": 3}]), 0, '"years" is no column of u')
    users.refuses("a.parquet", parquet(more=[[{"name": "Bo", "age": 256}]]), 0, "more.age (UInt8): 256 is out of range")


@pytest.mark.slow
@modern
def test_values_in_parquet(make):
    facts = make("facts", f"e {LEVEL}, id UUID, at Nullable(DateTime64(6, 'UTC')), n UInt8")
    for columns, cause in (
        ({"e": [2, 7]}, "7 is none of the Enum's values"),
        ({"e": [2, None]}, "NULL is no value"),
        ({"id": [UUID, UUID.replace("0", "x")]}, "is not a UUID"),
        ({"at": ["0000-00-00 00:00:00"]}, "does not convert"),
        ({"at": ["2024-03-04T10:00:00+02:00"]}, "does not convert"),
        ({"at": ["1709546400000"]}, "does not convert"),
        ({"at": [1709546400000]}, "takes it for seconds"),
        ({"n": ["1", "256"]}, "out of range"),
    ):
        facts.refuses("a.parquet", parquet(**columns), 0, cause)
    facts.loads("a.parquet", parquet(n=[7], id=[UUID]), [["low", UUID, None, 7]], says="2 columns left")
    good = parquet(e=["high"], id=[UUID], at=["2024-03-04 10:00:00.5"], n=["007"])
    facts.loads("a.parquet", good, [["high", UUID, "2024-03-04 10:00:00.500000", 7]], says="")


@pytest.mark.slow
@modern
def test_the_range_index_of_pandas(make):
    pandas = library("pandas")
    frame = pandas.DataFrame({"s": ["a", "b"]}, index=pandas.RangeIndex(1, 3, name="k"))
    keyed = make("keyed", "k Int32, s String")
    keyed.refuses("a.parquet", frame.to_parquet(), 0, "column k is pandas' range index", advice="index=True")
    keyed.loads("a.parquet", frame.to_parquet(index=True), [[1, "a"], [2, "b"]])
    unnamed = frame.reset_index(drop=True).to_parquet()
    keyed.loads("a.parquet", unnamed, [[0, "a"], [0, "b"]], says="1 column left to the default")


@pytest.mark.slow
def test_lines_that_are_no_rows(make):
    people, sums = make("people"), make("sums", "region String, shop String, n UInt32")
    sums.refuses(
        "a.csv", "region,shop,n\nN,a,1\nN,b,2\nN Total,,3\nS,c,4\nS,d,1\nS Total,,5\n", 4, "totals", advice="--all-rows"
    )
    people.loads(
        "sqlcmd.csv",
        "name,city\n----,----\nAnn,Oslo\nBo,Rome\n\n(2 rows affected)\n",
        PEOPLE,
        says="a rule under the header",
    )
    people.loads("markdown.csv", "| name | city |\n|:-----|------|\n| Ann  | Oslo |\n| Bo   | Rome |\n", PEOPLE)
    people.loads("hive.tsv", "p.city\tp.name\nOslo\tAnn\nRome\tBo\n", PEOPLE, says="a header in line 1")
    people.refuses("crash.csv", b"name,city\nAnn,Oslo\nBo,Ro" + bytes(8), 3, "NUL bytes")


@pytest.mark.slow
def test_json_with_a_hole_is_refused_though_it_is_well_formed(make):
    people, hole = make("people"), bytes(4096)
    good = b'{"name": "Ann", "city": "Oslo"}\n{"name": "Bo", "city": "Rome"}\n'
    damaged = (
        b'{"name": "C' + hole + b'a", "city": "Bern"}\n',
        b'{"name": "Cy", "city": "Bern", "no' + hole + b'te": 1}\n',
        b'{"name": "Cy", "city": "Bern", "note": ["a' + hole + b'b"]}\n',
        b'{"name": "Cy", "city": "Bern", "note": 1' + bytes(4) + b"2}\n",
    )
    for row in damaged:
        people.refuses("crash.json", good + row, 3, "NUL bytes", advice="--encoding binary")
    allowed = ("--setting", "input_format_allow_errors_num=1")
    people.loads("crash.json", good + damaged[0], PEOPLE, *allowed, says="1 bad row skipped")
    own = b'{"name": "A\0\0\0\0n", "city": "Oslo"}\n'
    people.refuses("own.json", own, 1, "NUL bytes", advice="--encoding utf-8")
    people.loads("own.json", own, [["A\0\0\0\0n", "Oslo"]], "--encoding", "utf-8")


@pytest.mark.slow
def test_quotes_with_backslashes(make):
    people = make("people")
    rows = '"he said \\"hi\\"",Oslo\n"a\\\\b, \\"c\\"",Rome\n'
    stored = [['a\\b, "c"', "Rome"], ['he said "hi"', "Oslo"]]
    people.loads("spark.csv", "name,city\n" + rows, stored, says="backslashes")
    late = "name,city\n" + "Ann,Oslo\n" * 10_000 + rows
    assert (
        "allow_double_quotes"
        not in people.refuses("late.csv", late, 10_002, "closing quote", advice="--backslash-quotes").err
    )
    people.loads("late.csv", late, [PEOPLE[0]] * 10_000 + stored, "--backslash-quotes")
    people.loads("path.csv", '"C:\\dir\\",Oslo\n', [["C:\\dir\\", "Oslo"]], "--no-header")


@pytest.mark.slow
@modern
def test_numbers_between_the_extremes_of_parquet(make):
    grades = "Enum8('a' = -1, 'b' = 1, 'z' = 5)"
    facts = make("between", f"e {grades}, n Nullable(Int32), d Nullable(Decimal(9, 2)), es Array({grades})")
    arrow, polars = library("pyarrow"), library("polars")

    def written(options, **columns):
        data = io.BytesIO()
        library("pyarrow.parquet").write_table(arrow.table(columns), data, **options)
        return data.getvalue()

    ways = [{"compression": codec} for codec in ("none", "snappy", "gzip", "zstd", "lz4", "brotli")]
    ways += [{**way, "data_page_version": v, "use_dictionary": False} for way in ways[:2] for v in ("1.0", "2.0")]
    good = {"e": [-1, 5, 1], "n": [1.0, None, 2.0], "d": [0.5, None, 1.234], "es": [[1], [], [5, -1]]}
    paths = []
    for i, way in enumerate(ways):
        way |= {"data_page_size": 2000, "write_batch_size": 100}
        facts.refuses("a.parquet", written(way, e=[-1, 5] * 500 + [3]), 0, "3 is none of the Enum's")
        paths.append(facts.file(f"{i}.parquet", written(way, **{name: good[name] * 100 for name in good})))
    for way in ({}, {"use_dictionary": False}):
        for columns, cause in (
            ({"e": [-1, 0, 1]}, "0 is none of the Enum's"),
            ({"es": [[1], [], [3, 5]]}, "3 is none of the Enum's"),
            ({"n": [1.0, None, 1.5, 2.0]}, "1.5 is not a whole number"),
            ({"d": [1.0, None, 19.99, 20.0]}, "19.99 is a float"),
            ({"d": arrow.array([-1.0, -0.53, 1.0], arrow.float32())}, "-0.53 is a float"),
        ):
            facts.refuses("a.parquet", written(way, **columns), 0, cause)
    facts.tool(*facts.words, *paths)
    rows = [["a", 1, 0.5, ["b"]], ["b", 2, 1.23, ["z", "a"]], ["z", None, None, []]]
    assert facts.take_rows() == [row for row in rows for _ in range(100 * len(ways))]
    # The reason for the refusal: ClickHouse still loses the cent.
    facts.loads("a.parquet", parquet(e=["a"], d=[19.99]), [["a", None, 19.98, []]], "--as-is")
    # Polars keeps a value in memory where it has set a NULL.
    masked = make("masked", f"e Nullable({grades})")
    frame = polars.DataFrame({"e": [1, 3, 5] * 100})
    bad, good = io.BytesIO(), io.BytesIO()
    frame.write_parquet(bad)
    frame.select(polars.when(polars.col("e") != 3).then("e")).write_parquet(good)
    masked.refuses("a.parquet", bad.getvalue(), 0, "3 is none of the Enum's")
    masked.loads("a.parquet", good.getvalue(), [["b"]] * 100 + [["z"]] * 100 + [[None]] * 100)


@pytest.mark.slow
def test_csv_with_a_tuple_spread_over_fields(make, engine_name):
    spread = make("spread", f"id UInt8, t Tuple(Int8, String), v {LEVEL}")
    good = '1,-2,"a,\nb",low\n'
    spread.loads("a.csv", good, [[1, [-2, "a,\nb"], "low"]], says="unchecked")
    spread.refuses("a.csv", good + "2,3,x,\n", 3, "the Enum has none")
    spread.refuses("a.csv.gz", gzip.compress(good.encode() * 20000 + b"2,3,x,\\N"), 40001, "the Enum has none")
    spread.refuses("a.csv", "1;300;x;low\n", 1, '"300" is out of range', "--setting", "format_csv_delimiter=;")
    if engine_name != "18.16":
        named = ("--format", "CSVWithNames")
        spread.loads("a.csv", "v,t,id\nhigh,1,,200\n", [[200, [1, ""], "high"]], *named)
        spread.refuses("a.csv", "v,t,id\n,1,x,2\n", 2, "the Enum has none", *named)


@pytest.mark.slow
def test_the_totals_of_a_rollup_are_no_rows(make):
    sums = make("sums", "region Nullable(String), city Nullable(String), n Int32")
    rollup = "region,city,n\nN,a,1\nN,b,2\nN,NULL,3\nS,a,3\nS,b,7\nS,NULL,10\nNULL,NULL,13\n"
    for null in ("NULL", "\\N"):
        sums.refuses("a.csv", rollup.replace("NULL", null), 4, "looks like totals")
    sums.loads("a.csv", "N,a,1\nN,b,2\nN,\\N,4\n", [["N", "a", 1], ["N", "b", 2], ["N", None, 4]])


@pytest.mark.slow
@modern
def test_a_dry_run_asks_once_for_a_right_that_the_user_lacks(make):
    versions.skip_unless_users(versions.CHOSEN)
    people = make("people")
    tap = Tap(types.SimpleNamespace(url=people.tool.environment["CHXA_URL"]))
    try:
        path = people.file("a.csv", "name,city\nAnn,Oslo\n")
        done = people.tool(*people.words, "--dry-run", path, CHXA_URL=tap.url)
    finally:
        tap.close()
    assert "as they would be sent" in done.out
    assert tap.sent.count(b"CREATE TEMPORARY TABLE") == 1


def test_only_quotes_keep_the_spaces_around_a_csv_field(make):
    loader = make("t", "id UInt8, v String")
    loader.tool(*loader.words, "--all-rows", loader.file("a.csv", '1, a b\t\n2," a b "\n'))
    assert sorted(map(tuple, loader.take_rows())) == [(1, "a b"), (2, " a b ")]
