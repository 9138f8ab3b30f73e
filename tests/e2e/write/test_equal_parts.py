# SPDX-License-Identifier: Apache-2.0
"""From 26.7 on, ClickHouse compares the rows that were sent, and a table's parts may show more or less than those.

Whatever it decides, chxad must store the same. test_own_ids.py has the pairs for all versions."""

import contextlib
import urllib.error
import urllib.parse
import urllib.request

import pytest

from callers import new_name
from inbox_users import engine  # noqa: F401
from jobs import Job, StatementError
from native_clients import start_native  # noqa: F401

COLUMNS = "k UInt32, v Int8"
TABLES = {
    "plain": (COLUMNS, "MergeTree"),
    "materialized": (f"{COLUMNS}, m UInt32 MATERIALIZED abs(k)", "MergeTree"),
    "clock": (f"{COLUMNS}, at DateTime64(6) DEFAULT now64(6)", "MergeTree"),
    "ephemeral": ("k UInt32, v Int8 EPHEMERAL, m Bool DEFAULT v > 0", "MergeTree"),
    "ephemeral in two steps": ("k UInt32, v Int8 EPHEMERAL, w Int8 EPHEMERAL abs(v), m Int8 DEFAULT w", "MergeTree"),
    "summing": (COLUMNS, "SummingMergeTree"),
    "summing with a default": (f"{COLUMNS}, m UInt32 DEFAULT abs(k)", "SummingMergeTree(v)"),
    "aggregating": ("k UInt32, v SimpleAggregateFunction(min, Int8)", "AggregatingMergeTree"),
}
QUERY = "SELECT k, v FROM {source} ORDER BY ALL"
FEW, OTHERS = "(1, 1), (1, 2), (1, 4)", "(1, 1), (1, 3), (1, 3)"  # with the same sum and minimum
# Each INSERT with the rows that its source has.
PAIRS = {
    "another format": [(f"VALUES {FEW}", FEW), ("FORMAT CSV\n1,1\n1,2\n1,4", FEW)],
    "another source": [(QUERY, FEW), (QUERY, OTHERS)],
    "another subquery": [("VALUES (1, (SELECT max(v) FROM {source})), (1, (SELECT 7 - max(v) FROM {source}))", one)
                         for one in (FEW, OTHERS)],
}


def rows_after(engine, job, kind, inserts, between=()):  # noqa: F811
    """Returns the rows in the parts, or None if the second INSERT is refused."""
    columns, merging = TABLES[kind]
    name, arguments = merging.partition("(")[::2]
    replicated = f"Replicated{name}('/equal/{{database}}/{{table}}', 'r'{', ' + arguments if arguments else ')'}"
    no_merges = "SETTINGS max_replicated_merges_in_queue = 0"
    table = engine.make(new_name(), columns, f"ENGINE = {replicated} ORDER BY k {no_merges}")
    try:
        job.run(*between[-1:])
        for number, (rest, rows) in enumerate(inserts):
            source = engine.table("source")
            engine.query(f"CREATE OR REPLACE TABLE {source} ({COLUMNS}) ENGINE = Memory")
            engine.query(f"INSERT INTO {source} VALUES {rows}")
            job.run(*between[:-1] * number, f"INSERT INTO {table} (k, v) {rest.format(source=source)}")
        job.run(*["COMMIT"] * bool(between))
    except StatementError as error:
        if "looks like a repeat" not in str(error):
            raise
        with contextlib.suppress(StatementError):
            job.run("ROLLBACK")
        return None
    return engine.count(table)


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
@pytest.mark.parametrize("pair", PAIRS)
def test_as_directly(engine, start_native, pair):  # noqa: F811
    node, wrong = start_native(), []
    ways = {"one transaction": (["BEGIN"], 0), "two": (["COMMIT", "BEGIN", "BEGIN"], 0), "implicit": ([], 1)}
    for kind in TABLES:
        right = rows_after(engine, Job(engine.server, "http", engine.database, async_insert=0), kind, PAIRS[pair])
        for way, (between, is_implicit) in ways.items():
            job = Job(node, "http", engine.database, async_insert=0, implicit_transaction=is_implicit)
            rows = rows_after(engine, job, kind, PAIRS[pair], between)
            if rows != right:
                wrong.append(f"{kind}, {way}: {rows} rows, but {right} directly")
    assert not wrong


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
def test_what_needs_no_refusal(engine, start_native):  # noqa: F811
    job = Job(start_native(), "http", engine.database, implicit_transaction=1)
    for kind in "plain", "materialized", "clock":
        assert rows_after(engine, job, kind, [(QUERY, FEW)] * 2) == 3, kind
    for kind in TABLES:
        retry = PAIRS["another format"][1:]
        assert rows_after(engine, job, kind, retry * 2) == rows_after(engine, job, kind, retry) > 0, kind
    assert rows_after(engine, job, "ephemeral in two steps", PAIRS["another source"]) == 6


@pytest.mark.versions(since="26.7")
def test_a_retry_beside_a_clock_with_any_type(engine, start_native):  # noqa: F811
    values = {
        "JSON": """'{"a": 1, "b": [{"c": "d"}]}'""",
        "Dynamic": "[1]",
        "Variant(String, UInt8)": "1",
        "AggregateFunction(count)": r"'\x01'",
        "Map(LowCardinality(String), Tuple(a Nullable(Float32)))": "{'a': (nan)}",
        "QBit(Float32, 2)": "[1, 2]",
    }
    columns = ", ".join(f"c{number} {kind}" for number, kind in enumerate(values))
    definition = "ENGINE = ReplicatedMergeTree('/equal/{database}/{table}', 'r') ORDER BY ()"
    table = engine.make("t", f"{columns}, n Nested(a UInt8), at DateTime64(6) MATERIALIZED now64(6)", definition)
    insert = f"INSERT INTO {table} VALUES ({', '.join(values.values())}, [1])"
    Job(start_native(), "http", engine.database, implicit_transaction=1).run(insert, insert)
    assert engine.count(table) == 1


CLOCK = "at DateTime64(6) DEFAULT now64(6)"
PARSED = "raw String EPHEMERAL{}, at DateTime64(6) DEFAULT coalesce(parseDateTime64BestEffortOrNull(raw), now64(6))"
# The columns besides k, the engine, the rest of the INSERT, and whether its retry may be refused.
RETRIES = [
    ("m Map(String, String)", "", "VALUES (1, {'a': 'b'}), (2, {'a': 'c'})", False),
    ("v UInt32 DEFAULT 5", "Summing", "VALUES (1, DEFAULT), (2, DEFAULT)", False),
    (CLOCK, "", "(* EXCEPT (at)) VALUES (1), (2)", False),
    (CLOCK, "", "(* EXCEPT (at)) SELECT number FROM numbers(2) ORDER BY ALL", True),
    (f"n Nested(a UInt8), {CLOCK}", "", "(k, n.a) VALUES (1, [1]), (2, [2])", False),
    (PARSED.format(" ''"), "", "(k, raw) VALUES (1, ''), (2, '')", False),
    (PARSED.format(""), "", "(k, raw) VALUES (1, ''), (2, '')", False),
    (PARSED.format(" ''"), "", "(k, raw) SELECT number, '' FROM numbers(2) ORDER BY ALL", False),
    (f"raw String EPHEMERAL '', {CLOCK}, s String DEFAULT concat(raw, toString(at))", "",
     "(k, raw) SELECT number, '' FROM numbers(2) ORDER BY ALL", False),
    ("raw Array(UInt8) EPHEMERAL [], a Array(UInt8) DEFAULT arrayShuffle(raw)", "",
     f"(k, raw) VALUES (1, {list(range(20))}), (2, [])", False),
    (f"s String DEFAULT toString(k), {CLOCK}", "Replacing", "(k, s) SELECT arrayJoin([1, 2]), '' ORDER BY ALL", False),
]


def with_view(engine, columns, merging):  # noqa: F811
    """Returns a table, and one that gets all its rows."""
    definition = f"ENGINE = Replicated{merging}MergeTree('/equal/{{database}}/{{table}}', 'r') ORDER BY k"
    table, seen = engine.make(new_name(), columns, definition), engine.table(new_name())
    engine.query(f"CREATE MATERIALIZED VIEW {seen} ENGINE = MergeTree ORDER BY k AS SELECT * FROM {table}")
    return table, seen


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
def test_a_retry_adds_no_rows(engine, start_native):  # noqa: F811
    job = Job(start_native(), "http", engine.database, implicit_transaction=1)
    for columns, merging, rest, may_be_refused in RETRIES:
        table, seen = with_view(engine, f"k UInt32, {columns}", merging)
        refusal = job.run(f"INSERT INTO {table} {rest}").refusal_of(f"INSERT INTO {table} {rest}")
        assert not refusal or (may_be_refused and "looks like a repeat" in refusal), rest
        assert engine.count(seen) == 2, rest


UPPER = f"raw String EPHEMERAL '', m String DEFAULT upper(raw), {CLOCK}"
CSV, QUERIED = "FORMAT CSV\n1,a\n2,b", "SELECT arrayJoin([1, 2]), 'a' ORDER BY ALL"
LONGER = f"SETTINGS max_execution_time = 30 {CSV}", f"SETTINGS max_execution_time = 60 {CSV}"


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
def test_a_retry_in_other_words_adds_no_rows(engine, start_native):  # noqa: F811
    job = Job(start_native(), "http", engine.database, implicit_transaction=1)
    for columns, (first, retry) in (
        (UPPER, LONGER),
        (UPPER, ("VALUES (1, 'a'), (2, 'b')", CSV)),
        (UPPER, (QUERIED, f"/* again */ {QUERIED}")),
        (PARSED.format(" ''"), LONGER),
    ):
        table, seen = with_view(engine, f"k UInt32, {columns}", "")
        refusal = job.run(f"INSERT INTO {table} (k, raw) {first}").refusal_of(f"INSERT INTO {table} (k, raw) {retry}")
        assert not refusal or "looks like a repeat" in refusal, retry
        assert engine.count(seen) == 2, retry


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
def test_a_function_is_no_column_and_no_clock(engine, start_native):  # noqa: F811
    job = Job(start_native(), "http", engine.database, implicit_transaction=1)
    source = engine.make("source", "url String", "ENGINE = Memory")
    for column in "domain String DEFAULT domain(url)", "asked String DEFAULT queryString(url)":
        table, seen = with_view(engine, f"k UInt32, url String EPHEMERAL, {column}", "")
        for name in "ab":
            engine.query(f"TRUNCATE TABLE {source}")
            engine.query(f"INSERT INTO {source} VALUES ('http://{name}.example/?{name}')")
            job.run(f"INSERT INTO {table} (k, url) SELECT 1, url FROM {source} ORDER BY ALL")
        assert engine.count(seen) == 2, column


NESTED, ROWS = "k UInt32, n Nested(a UInt8)", "FORMAT CSV\n1,[1]\n2,[2]"


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_column_list_is_the_same_whatever_surrounds_it(engine, start_native):  # noqa: F811
    job = Job(start_native(), "http", engine.database, implicit_transaction=1,
              deduplicate_blocks_in_dependent_materialized_views=1)
    for retry in f"(k,n.a) /* again */ {ROWS}", f"(k, n.a)\nSETTINGS max_execution_time = 60 {ROWS}":
        (table, _), source = with_view(engine, NESTED, ""), engine.make(new_name(), NESTED, "ENGINE = Null")
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} TO {table} AS SELECT * FROM {source}")
        refusal = job.run(f"INSERT INTO {source} (k, n.a) {ROWS}").refusal_of(f"INSERT INTO {source} {retry}")
        assert not refusal or "looks like a repeat" in refusal, retry
        assert engine.count(table) == 2, retry


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.versions(since="26.7")
@pytest.mark.parametrize("columns", ["(k, n.a)", "(* EXCEPT (at))", "(COLUMNS('^[kn]'))"],
                         ids=["dotted", "except", "pattern"])
def test_a_list_with_more_than_names_beside_a_clock(engine, start_native, columns):  # noqa: F811
    job = Job(start_native(), "http", engine.database, implicit_transaction=1)
    for retry in f"SETTINGS input_format_parallel_parsing = 0 {ROWS}", "VALUES (1, [1]), (2, [2])":
        table, seen = with_view(engine, f"{NESTED}, {CLOCK}", "")
        into = f"INSERT INTO {table} {columns}"
        refusal = job.run(f"{into} {ROWS}").refusal_of(f"{into} {retry}")
        assert not refusal or "looks like a repeat" in refusal, retry
        job.run(f"{into} VALUES (1, [2]), (2, [1])")
        for day, with_clock in enumerate(["(k, n.a, at)"] * 2 + ["(*)"] * 2, 1):
            job.run(f"INSERT INTO {table} {with_clock} VALUES (3, [3], '2026-01-0{day}')")
        assert engine.count(seen) == 8, retry


LOG = ("SETTINGS format_regexp_skip_unmatched = 1, format_regexp = '{} (.*)' FORMAT Regexp\n"
       "GET http://a.example/x\nPUT http://a.example/y\n")
READINGS = {
    "format": ['(raw) FORMAT TSV\n"a"', '(raw) FORMAT CSV\n"a"'],
    "settings": [f"(raw) {LOG.format(verb)}" for verb in ("GET", "PUT")],
    "columns": [f"(* EXCEPT ({name})) VALUES ('1')" for name in ("k", "raw")],
}


@pytest.mark.sample(2)
@pytest.mark.both_pairs
@pytest.mark.parametrize("reading", READINGS)
def test_the_same_bytes_read_as_other_rows_are_stored(engine, start_native, reading):  # noqa: F811
    job = Job(start_native(), "http", engine.database, implicit_transaction=1,
              deduplicate_blocks_in_dependent_materialized_views=1)
    (table, _), (behind, _) = (with_view(engine, "k UInt32, raw String", "") for _ in range(2))
    source = engine.make("source", "k UInt32, raw String", "ENGINE = Null")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table(new_name())} TO {behind} AS SELECT * FROM {source}")
    job.run(*(f"INSERT INTO {target} {rest}" for target in (table, source) for rest in READINGS[reading]))
    assert (engine.count(table), engine.count(behind)) == (2, 2)


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
@pytest.mark.parametrize("reading", ["format", "settings"])
def test_the_same_bytes_read_as_other_rows_are_never_dropped(engine, start_native, reading):  # noqa: F811
    job = Job(start_native(), "http", engine.database, implicit_transaction=1)
    first, second = READINGS[reading]
    for rest in "Bool DEFAULT raw != ''", f"Bool DEFAULT notEmpty(raw), {CLOCK}":
        table, seen = with_view(engine, f"k UInt32, raw String EPHEMERAL '', m {rest}", "")
        refusal = job.run(f"INSERT INTO {table} {first}").refusal_of(f"INSERT INTO {table} {second}")
        assert not refusal or "looks like a repeat" in refusal, rest
        assert engine.count(seen) == (1 if refusal else 2), rest


@pytest.mark.versions(since="26.7")
def test_a_default_may_name_a_dotted_column_without_quotes(engine, start_native):  # noqa: F811
    job = Job(start_native(), "http", engine.database, implicit_transaction=1)
    table, seen = with_view(engine, f"k UInt32, `u.id` String EPHEMERAL '', m String DEFAULT u.id, {CLOCK}", "")
    job.run(*(f"INSERT INTO {table} (k, `u.id`) VALUES (1, '{value}')" for value in "xyy"))
    assert engine.count(seen) == 2


@pytest.mark.both_pairs
def test_rows_in_the_url_count_beside_a_body(engine, start_native):  # noqa: F811
    node, (table, _) = start_native(), with_view(engine, COLUMNS, "Summing")

    def send(rows):
        query = urllib.parse.quote(f"INSERT INTO {table} VALUES {rows}")
        urllib.request.urlopen(f"{node.url}/?implicit_transaction=1&query={query}", b"\n").close()

    send("(1, 1), (1, 1)")
    send("(1, 1), (1, 1)")
    try:
        send("(1, 2)")
    except urllib.error.HTTPError as refusal:
        assert b"looks like a repeat" in refusal.read()
        assert engine.value(f"SELECT sum(v) FROM {table}") == "2"
    else:
        assert engine.value(f"SELECT sum(v) FROM {table}") == "4"
