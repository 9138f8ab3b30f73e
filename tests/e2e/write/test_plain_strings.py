# SPDX-License-Identifier: Apache-2.0
"""A large body is parsed into plain strings only where that stores the rows of a direct INSERT."""
import contextlib
import gzip
import itertools
import random
import re
import socket

import pytest

import servers
from callers import user
from clickhouse_http import ask
from profiled import accounts, fixed, settings
from rest import Client, until
from tables import Engine
from tool import Tool

pytestmark = pytest.mark.versions(since="25.8")

REPLICATED = "ENGINE = ReplicatedMergeTree('/plain/{database}/{table}', 'r1') ORDER BY k"
PLAIN = "ENGINE = MergeTree ORDER BY k"
COLUMNS = "k UInt32, l LowCardinality(String), pad String"
PAD = "p" * 1000
TSV = "".join(f"{k}\t{['a', '', 'b'][k % 3]}\t{PAD}\n" for k in range(1200)).encode()
CSV = TSV.replace(b"\t", b",")
_numbers = itertools.count()


def n_plain(client):
    return sum(client.metrics("plain_string_writes_total"))


def funnel(engine):
    """The names of the one view and the one Null table that chxad has made."""
    return [row[0] for row in engine.rows(
        "SELECT concat(database, '.', name) FROM system.tables WHERE database LIKE 'chxa%' "
        "AND match(name, '^s_[0-9a-f]+_[0-9]+_[12]$') ORDER BY name DESC")]  # fmt: skip


class Twins:
    """A table for direct INSERTs, and an equal one for transactions."""

    def __init__(self, engine, client, columns=COLUMNS, definition=PLAIN):
        self.engine, self.client, self.is_replicated = engine, client, "Replicated" in definition
        self.direct, self.ours = (engine.make(f"t{next(_numbers)}", columns, definition) for _ in range(2))
        self.run("SYSTEM STOP MERGES {}")

    def run(self, statement, **parameters):
        for table in self.direct, self.ours:
            self.engine.query(statement.format(table), settings=parameters)

    def content(self, table):
        parts = self.engine.rows(
            f"SELECT hash_of_uncompressed_files FROM system.parts WHERE database = '{self.engine.database}' "
            f"AND table = '{table.split('`')[3]}' AND active ORDER BY partition_id, min_block_number"
        )
        select = f"SELECT * FROM {table} ORDER BY k, cityHash64(pad) SETTINGS asterisk_include_materialized_columns = 1"
        return sorted(self.engine.query(select, raw=True).splitlines()), parts

    def load(self, tail, body, sent=None, headers=None, write_id=None, **parameters):
        """Sends the rows both ways, and compares them. Returns "plain", or else why they were parsed slowly."""
        xid, before = f"plain:{next(_numbers)}", n_plain(self.client)
        self.engine.query(f"INSERT INTO {self.direct} {tail}", body, settings={"async_insert": 0, **parameters})
        self.client.begin(xid).ok(201)
        parameters |= {"write_id": write_id} if write_id else {}
        answer = self.client.write(xid, f"INSERT INTO {self.ours} {tail}", sent or body, headers=headers, **parameters)
        reason = answer.ok().json.get("slow_parsing", "")
        self.client.commit(xid).ok()
        (rows, parts), (direct_rows, direct_parts) = self.content(self.ours), self.content(self.direct)
        is_same = rows == direct_rows != []  # too long for pytest to explain
        assert is_same, (tail, parameters)
        if n_plain(self.client) == before:
            return reason
        assert reason == ""
        assert parts == direct_parts or self.is_replicated  # there chxad adds a file to each part
        return "plain"


# ---- drawn tables ----

LOW = "LowCardinality(String)"
WORD = "['', 'a', ' b ', 'NULL', 'x\\ty', 'ü\"'][1 + # % 6]"
PROJECTION = "PROJECTION by_l (SELECT l, count() GROUP BY l)"
# Each definition, with the values of its columns. # stands for a random number.
DRAWN = {
    f"env {LOW} DEFAULT 'prod' CODEC(ZSTD(1))": {"env": f"if(# % 3, {WORD}, NULL)"},
    "host LowCardinality(Nullable(String)) DEFAULT 'none'": {"host": f"if(# % 3, {WORD}, NULL)"},
    "code LowCardinality(FixedString(2))": {"code": "toFixedString(toString(# % 90), 2)"},
    "ts DateTime64(3), day Date DEFAULT toDate(ts)": {
        "ts": "toDateTime64(1.7e9 + # % 999999 / 7, 3)",
        "day": "if(# % 2, toDate(# % 9999), NULL)",
    },
    f"src {LOW}, seen String DEFAULT concat(toTypeName(src), src)": {"src": WORD, "seen": "if(# % 2, 'sent', NULL)"},
    f"tags Map({LOW}, String), tag {LOW} MATERIALIZED concat(tags['a'], toTypeName(tags))": {
        "tags": f"map({WORD}, 'v', 'a', {WORD})"
    },
    f"events Nested(name {LOW}, more Map({LOW}, UInt8))": {
        "`events.name`": f"[{WORD}, 'e']",
        "`events.more`": "[map('a', # % 9), map()]",
    },
    f"pair Tuple(`LowCardinality(` {LOW}, e Enum8('x(' = 3), b Bool, ip IPv6, "
    "f Array(LowCardinality(Nullable(String))))": {
        "pair": f"CAST(({WORD}, 3, # % 2, '::1', [NULL, 'f']) AS Tuple(`LowCardinality(` String, e Enum8('x(' = 3), "
        "b Bool, ip IPv6, f Array(Nullable(String))))"
    },
    f"doc JSON(a {LOW})": {"doc": f"""CAST(concat('{{"a": "x", "n', toString(# % 3), '": 1}}') AS JSON(a {LOW}))"""},
    f"choice Variant({LOW}, UInt64)": {"choice": f"CAST(toUInt64(# % 99) AS Variant({LOW}, UInt64))"},
    f"top SimpleAggregateFunction(max, {LOW})": {"top": WORD},
    "twice UInt64 ALIAS k * 2, CONSTRAINT small CHECK k < 5000, INDEX i l TYPE set(9) GRANULARITY 1": {},
    PROJECTION: {},
}
NEEDED = ("k", "l", "pad", "ts", "pair", "`events.name`", "`events.more`")  # or a direct INSERT fails
ENGINES = [
    PLAIN,
    "ENGINE = MergeTree PARTITION BY l ORDER BY (l, k)",
    "ENGINE = ReplacingMergeTree ORDER BY k SETTINGS deduplicate_merge_projection_mode = 'rebuild'",
    REPLICATED,
]
SETTINGS = [
    {"distributed_ddl_output_mode": "none", "connect_timeout_with_failover_ms": 1000, "parallel_view_processing": 1},
    {"max_memory_usage": 2_000_000_000, "max_block_size": 100, "max_query_size": 100_000},
    {"max_rows_to_read": 10, "max_bytes_to_read": 10, "max_columns_to_read": 1, "max_result_rows": 1},
    {"session_timezone": "Asia/Tokyo", "date_time_input_format": "best_effort"},
    {"enable_analyzer": 0},
    {"input_format_defaults_for_omitted_fields": 0},
    {},
]


@pytest.mark.both_pairs
@pytest.mark.sample(4)
@pytest.mark.parametrize("seed", range(60))
def test_a_drawn_table_gets_the_rows_and_parts_of_a_direct_insert(engine, client, seed):
    draw = random.Random(seed)
    chosen = draw.sample(list(DRAWN), 7)
    twins = Twins(engine, client, ", ".join([COLUMNS, *chosen]), draw.choice(ENGINES))
    values = {"k": "toUInt32(number % 1000)", "l": WORD, "pad": "repeat('p', 1000)"}
    values |= {name: value for definition in chosen for name, value in DRAWN[definition].items()}
    for place, format_ in enumerate(draw.sample(["JSONEachRow", "TSV", "CSVWithNames", "RowBinary"], 2)):
        sent = [name for name in values if name in NEEDED or draw.random() < 0.8]
        without_null = ("env", "day", "seen") if format_ == "RowBinary" else ()
        selected = ", ".join(
            (f"assumeNotNull({values[name]})" if name in without_null else values[name])
            .replace("#", f"cityHash64(number, {draw.randrange(9999)})") + f" AS {name}"
            for name in sent
        )  # fmt: skip
        format_ = "CSV" if format_ == "CSVWithNames" and "pair" in sent else format_
        body = engine.query(f"SELECT {selected} FROM numbers(1200) FORMAT {format_}", raw=True)
        columns = "" if format_ in ("JSONEachRow", "CSVWithNames") else f"({', '.join(sent)})"
        way = twins.load(f"{columns} FORMAT {format_}", body, write_id=f"w{place}", **draw.choice(SETTINGS))
        assert way == "plain" or ("_to_read" in way and PROJECTION in chosen)


# ---- which writes take it ----


@pytest.mark.slow
@pytest.mark.both_pairs
def test_every_large_body_is_taken(engine, client):
    twins = Twins(engine, client, definition=REPLICATED + " SETTINGS replicated_deduplication_window = 0")
    assert twins.load("FORMAT TSV", TSV) == "plain"
    assert twins.load("FORMAT TSV", TSV, iter([TSV[:10], TSV[10:]])) == "plain"
    assert twins.load("FORMAT TSV", TSV, gzip.compress(TSV), {"Content-Encoding": "gzip"}) == "plain"
    assert twins.load("(k, pad, l) SETTINGS async_insert = 0, format_csv_delimiter = ',' FORMAT CSV", CSV) == "plain"
    assert twins.load("FORMAT TSV", TSV, max_rows_to_read=1, max_bytes_to_read=1, max_columns_to_read=1) == "plain"
    assert twins.load("FORMAT TSV", b"k\tpad\tl\n" + TSV) == "plain"
    assert twins.load("FORMAT TSV", TSV[: TSV.index(b"\n") + 1]) == ""
    assert twins.load("FORMAT TSV", b"1\ta\tb\n", iter([b"1\ta\tb\n"])) == ""
    for first in b"\n \t;":  # of the number k
        assert twins.load("FORMAT RowBinary", (bytes([first, 10, 0, 0]) + b"\1a\x7f" + b"p" * 127) * 8000) == "plain"


@pytest.mark.both_pairs
def test_absent_values_get_their_defaults(engine, client):
    fields = ["", ', "l": null', ', "l": "a"']
    rows = "".join(f'{{"k": {k}, "pad": "{PAD}"{fields[k % 3]}}}\n' for k in range(1200)).encode()
    twins = Twins(engine, client, f"k UInt32, l {LOW} DEFAULT 'none', pad String")
    assert twins.load("FORMAT JSONEachRow", rows) == "plain"
    assert twins.load("FORMAT CSV", CSV) == "plain"
    assert twins.load("FORMAT RowBinaryWithDefaults", (b"\0\1\0\0\0\1\0\x7f" + b"p" * 127) * 8000) == "plain"
    twins.run("ALTER TABLE {} MODIFY COLUMN l DEFAULT 'other', ADD COLUMN n UInt32 DEFAULT k + 1")
    assert twins.load("FORMAT JSONEachRow", rows) == "plain"


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_write_that_could_differ_takes_the_slow_way_and_says_why(engine, node, client, xid):
    twins = Twins(engine, client)
    assert "limit" in twins.load("FORMAT TSV", TSV, limit=2)
    assert "offset" in twins.load("SETTINGS offset = 2 FORMAT TSV", TSV)
    assert "max_memory_usage" in twins.load("FORMAT TSV", TSV, max_memory_usage=500_000_000)
    binary = (b"\1\0\0\0\1a\x7f" + b"p" * 127) * 8000
    assert "max_memory_usage" in twins.load("FORMAT RowBinary", binary, iter([binary]), max_memory_usage=2 * 10**9)
    assert "trim" in twins.load("FORMAT CSV", CSV.replace(b",a,", b", a,"), input_format_csv_trim_whitespaces=0)
    types = b"k\tl\tpad\nUInt32\tLowCardinality(String)\tString\n"
    assert "header" in twins.load("FORMAT TSV", types + TSV)
    assert "TSVWithNamesAndTypes" in twins.load("FORMAT TSVWithNamesAndTypes", types + TSV)
    assert "header" in twins.load("FORMAT TSV", b"#\n#\n" + types + TSV, input_format_tsv_skip_first_lines=2)
    assert "max_temporary_columns" in twins.load("FORMAT TSV", TSV, max_temporary_columns=1)
    header = b'k,l,pad,"a\n\nb"\nUInt32,LowCardinality(String),String,UInt8\n'
    assert "header" in twins.load("FORMAT CSV", header + CSV.replace(b"\n", b",1\n"))
    assert "list of columns" in twins.load("(* EXCEPT l, l) FORMAT TSV", TSV)
    assert Twins(engine, client, "k UInt32, l String, pad String").load("FORMAT TSV", TSV) == ""
    for more, reason in {
        "e String EPHEMERAL 'e', m String MATERIALIZED e": "EPHEMERAL",
        "m UInt32 MATERIALIZED k + 1, d UInt32 DEFAULT m": "MATERIALIZED",
        "d String DEFAULT toTypeName(l)": "read by a DEFAULT",
        "d UInt8 DEFAULT 1, m UInt8 MATERIALIZED isConstant(d)": "blocks",
    }.items():
        assert reason in Twins(engine, client, f"{COLUMNS}, {more}").load("(k, l, pad) FORMAT TSV", TSV)
    client.begin(xid).ok(201)
    reply = ask(node.url, query=f"INSERT INTO {twins.ours} FORMAT TSV", chxa_txn=xid, limit=1, body=TSV).ok()
    assert "limit" in reply.headers["X-Chxa-Slow-Parsing"]


@pytest.mark.both_pairs
@pytest.mark.parametrize("token", [{}, {"insert_deduplication_token": "t"}], ids=["rows", "token"])
def test_a_retry_is_recognized(engine, client, xid, token):
    twins = Twins(engine, client, definition=REPLICATED)
    client.begin(xid).ok(201)
    first, *retries = (
        client.write(xid, f"INSERT INTO {twins.ours} FORMAT TSV", TSV, write_id=False, **token, **more).ok()
        for more in ({}, {}, {} if token else {"max_memory_usage": 10**9})  # the last one takes the slow way
    )
    client.commit(xid).ok()
    assert all(retry["replay"] for retry in retries) and engine.count(twins.ours) == 1200
    assert n_plain(client) >= 2 or "deduplication ids" in first["slow_parsing"]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("store_name", ["sqlite"])
def test_a_retry_of_several_blocks_is_recognized_either_way(lab, engine_name, store_name, start_node):
    server = servers.KINDS[engine_name](lab.folder / "plain-strings-cut", lab.zookeeper)
    sizes = {"min_insert_block_size_bytes": 500_000, "min_chunk_bytes_for_parallel_parsing": 20_000, "max_threads": 2}
    vars(server).update(accounts({"cut": settings(**sizes)}))
    engine = Engine(lab._once("plain strings cut", lambda: server), "db1")
    engine.create()
    client = Client(start_node(engine, store_name, clickhouse_user="cut").url, headers={"X-ClickHouse-User": "cut"})
    body = "".join(f"{k}\t{'l' * 400}\t{PAD}\n" for k in range(1200)).encode()
    for more, n_taken in {"": 1, ", d String DEFAULT repeat('d', 300)": 0}.items():
        table, before = engine.make(f"t{next(_numbers)}", COLUMNS + more, REPLICATED), n_plain(client)
        xid, insert = f"cut:{n_taken}", f"INSERT INTO {table} (k, l, pad) FORMAT TSV"
        client.begin(xid).ok(201)
        assert client.write(xid, insert, iter([body])).ok()["parts"] > 1
        client.write(xid, insert, iter([body]), max_memory_usage=10**9).ok()
        client.commit(xid).ok()
        assert (engine.count(table), n_plain(client) - before) == (1200, n_taken)


def test_a_small_write_does_not_slow_the_next_one(engine, client, xid):
    table = engine.make("t", COLUMNS, PLAIN)
    sums = engine.make("sums", f"l {LOW}, n UInt64", "ENGINE = SummingMergeTree ORDER BY l")
    select = f"SELECT l, count() AS n FROM {table} GROUP BY l"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {sums} AS {select}")
    client.written(xid, table, b"1\ta\tb\n")
    client.write(xid, f"INSERT INTO {table} FORMAT TSV", TSV).ok()
    client.commit(xid).ok()
    assert n_plain(client) == 1 and engine.value(f"SELECT sum(n) FROM {sums}") == "1201"


@pytest.mark.both_pairs
def test_views_get_the_same_rows(engine, client):
    twins = Twins(engine, client)
    targets = [engine.make(name, "l String, kind String, n UInt64", "ENGINE = MergeTree ORDER BY l") for name in "ab"]

    def add_views(select):
        for source, target in zip((twins.direct, twins.ours), targets):
            view = engine.table(f"v{next(_numbers)}")
            engine.query(f"CREATE MATERIALIZED VIEW {view} TO {target} AS SELECT {select} FROM {source}")

    add_views("l, toTypeName(l) AS kind, k AS n")
    assert twins.load("FORMAT TSV", TSV) == "plain"
    assert "max_rows_to_read" in twins.load("FORMAT TSV", TSV, max_rows_to_read=3000)
    add_views("l, '' AS kind, rowNumberInBlock() AS n")
    assert "blocks" in twins.load("FORMAT TSV", TSV)
    assert engine.fingerprint(targets[0]) == engine.fingerprint(targets[1]) and engine.count(targets[1]) == 4800


@pytest.mark.both_pairs
def test_a_large_batch_is_taken(engine, client, xid):
    twins = Twins(engine, client, f"{COLUMNS}, n UInt32 DEFAULT k + 1")
    lines = TSV.splitlines(keepends=True)
    client.begin(xid, batch=True).ok(201)
    for at in range(0, 1200, 100):
        body = b"".join(lines[at : at + 100])
        assert client.write(xid, f"INSERT INTO {twins.ours} (k, l, pad) FORMAT TSV", body).ok()["batched"]
    client.commit(xid).ok()
    engine.query(f"INSERT INTO {twins.direct} (k, l, pad) FORMAT TSV", TSV)
    is_same = twins.content(twins.ours)[0] == twins.content(twins.direct)[0]
    assert is_same and n_plain(client) == 1


@pytest.mark.both_pairs
@pytest.mark.own_account
@pytest.mark.parametrize("analyzer", [0, 1])
def test_filters_still_reach_the_views(engine, client, xid, analyzer):
    """chxad gives a view its row policies through this setting."""
    table, lookup, target = (engine.make(name, COLUMNS, PLAIN) for name in ("t", "lookup", "target"))
    engine.query(f"INSERT INTO {lookup} (k) VALUES (1), (2)")
    select = f"SELECT * FROM {table} WHERE k IN (SELECT k FROM {lookup})"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS {select}")
    given = {"enable_analyzer": analyzer, "additional_table_filters": f"{{'{engine.database}.lookup':'k = 1'}}"}
    client.begin(xid).ok(201)
    client.write(xid, f"INSERT INTO {table} FORMAT TSV", TSV, **given).ok()
    client.commit(xid).ok()
    assert n_plain(client) == 1 and engine.rows(f"SELECT k FROM {target}") == [["1"]]


@pytest.mark.both_pairs
@pytest.mark.parametrize("format_", ["RowBinary", "TSV"])
@pytest.mark.slow
def test_several_blocks_become_the_same_parts_in_the_same_order(engine, client, xid, format_):
    twins = Twins(engine, client, definition="ENGINE = ReplacingMergeTree ORDER BY k")
    select = "SELECT toUInt32(number % 1000), toString(intHash32(number) % 300), '' FROM numbers(3500000)"
    body = engine.query(f"{select} FORMAT {format_}", raw=True)
    engine.query(f"INSERT INTO {twins.direct} FORMAT {format_}", body, settings={"max_insert_threads": 1})
    client.begin(xid).ok(201)
    client.write(xid, f"INSERT INTO {twins.ours} FORMAT {format_}", body, max_insert_threads=4).ok()
    client.commit(xid).ok()
    direct, ours = (
        engine.rows(f"SELECT hash_of_uncompressed_files FROM system.parts WHERE database = '{engine.database}' "
                    f"AND table = '{table.split('`')[3]}' ORDER BY min_block_number")
        for table in (twins.direct, twins.ours)
    )  # fmt: skip
    assert n_plain(client) == 1 and len(direct) > 1 and ours == direct


@pytest.mark.both_pairs
def test_a_bad_row_is_named_and_nothing_is_kept(engine, client, xid):
    twins, body = Twins(engine, client), TSV + b"x\ta\tb\n"
    with pytest.raises(servers.ClickHouseError) as direct:
        engine.query(f"INSERT INTO {twins.direct} FORMAT TSV", body)
    client.begin(xid).ok(201)
    answer = client.write(xid, f"INSERT INTO {twins.ours} FORMAT TSV", body).fails("CLICKHOUSE_REJECTED")
    for part in re.search(r"(Code: \d+).*(at row 1201)", str(direct.value), re.S).groups():
        assert part in answer.error["message"]
    twins.run("ALTER TABLE {} ADD CONSTRAINT small CHECK k < 5000")
    body = TSV + b"5000\ta\tb\n"
    answer = client.write(xid, f"INSERT INTO {twins.ours} FORMAT TSV", body).fails("CLICKHOUSE_REJECTED")
    assert "violated at row 1201" in answer.error["message"]
    assert not re.search("chxa|view", answer.error["message"]), answer.error["message"]
    client.write(xid, f"INSERT INTO {twins.ours} FORMAT TSV", TSV).ok()
    client.commit(xid).ok()
    assert n_plain(client) == 3 and engine.count(twins.ours) == 1200


def test_a_body_that_is_cut_short_leaves_nothing(engine, client, xid):
    table = engine.make("t", COLUMNS, PLAIN)
    insert = f"INSERT INTO {table} FORMAT TSV"
    client.begin(xid).ok(201)
    for sent in TSV[:100_000], TSV:  # before chxad has chosen the statement, and after
        with contextlib.closing(client.connect()) as connection:
            connection.request("POST", client.path(xid, "writes", query=insert), sent, {"Content-Length": 2 * len(TSV)})
            if sent == TSV:
                until(lambda: n_plain(client), "the INSERT did not start")
            connection.sock.shutdown(socket.SHUT_WR)
            connection.sock.recv(1)
    client.write(xid, insert, TSV).ok()
    client.commit(xid).ok()
    assert n_plain(client) == 2 and engine.count(table) == 1200


def test_chxa_load_takes_it(engine, node, client, tmp_path):
    table = engine.make("t", f"{COLUMNS}, n UInt32 DEFAULT k + 1", PLAIN)
    (tmp_path / "rows.csv").write_bytes(b"k,l,pad\n" + CSV)
    Tool(node.url)("load", "--table", table, tmp_path / "rows.csv")
    assert n_plain(client) == 1 and engine.count(table) == 1200


# ---- the Null table and its view ----


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("kind", ["MergeTree", "ReplacingMergeTree"])
def test_rows_that_the_view_loses_fail_the_write(engine, client, xid, kind):
    twins = Twins(engine, client, definition=f"ENGINE = {kind} ORDER BY k")
    insert = f"INSERT INTO {twins.ours} FORMAT TSV"
    client.begin(xid).ok(201)
    assert twins.load("FORMAT TSV", TSV) == "plain"
    engine.query(f"DROP TABLE {funnel(engine)[0]}")
    client.write(xid, insert, TSV).fails("CLICKHOUSE_UNAVAILABLE")
    until(lambda: not funnel(engine), "the Null table has stayed")
    assert twins.load("FORMAT TSV", TSV) == "plain"
    view, table = funnel(engine)
    engine.query(f"ALTER TABLE {view} MODIFY QUERY SELECT * FROM {table} LIMIT 1198")
    assert "as many rows" in client.write(xid, insert, TSV).fails("IO_FAILED").error["message"]
    assert "miscounted" in twins.load("FORMAT TSV", TSV)
    client.commit(xid).ok()
    assert engine.count(twins.ours) == 3600


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.parametrize("has_view", [False, True])
def test_the_view_shows_no_rows_and_goes_after_a_kill(engine, node, client, xid, has_view):
    table = engine.make("t", COLUMNS, PLAIN)
    if has_view:
        target = engine.make("sums", f"l {LOW}, n UInt64", "ENGINE = SummingMergeTree ORDER BY l")
        select = f"SELECT l, count() AS n FROM {table} GROUP BY l"
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS {select}")
    client.begin(xid).ok(201)
    client.write(xid, f"INSERT INTO {table} FORMAT TSV", TSV).ok()
    view, _ = funnel(engine)
    assert b"ACCESS_DENIED" in ask(node.url, query=f"SELECT l FROM {view}").body
    if engine.count("system.row_policies"):
        with pytest.raises(servers.ClickHouseError, match="this is a table of chxad"):
            engine.query(f"SELECT l FROM {view}")
    node.kill()
    node.start()
    until(lambda: not funnel(engine), "they have stayed")
    client.commit(xid).ok()
    assert engine.count(table) == 1200


@pytest.mark.slow
@pytest.mark.both_pairs
def test_profiles_of_the_account(lab, engine_name, start_node):
    server = servers.KINDS[engine_name](lab.folder / f"plain-strings-{engine_name}", lab.zookeeper)
    profiles = {
        "zoned": settings(session_timezone="Asia/Tokyo"),
        "short": settings(max_rows_to_read=10),
        "dated": settings(compatibility="23.3"),
        "careful": settings(check_referential_table_dependencies=1),
        "bound": settings(max_columns_to_read=100) + fixed("max_columns_to_read"),
    }
    vars(server).update(accounts(profiles))
    homely = servers.grants_xml(servers.documented_grants()) + "<default_database>db1</default_database>"
    server.users += user("homely", more=homely)
    engine = Engine(lab._once(f"plain strings {engine_name}", lambda: server), "db1")
    engine.create()
    for account in *profiles, "homely":
        node = start_node(engine, "sqlite", clickhouse_user=account)
        twins = Twins(engine, Client(node.url, headers={"X-ClickHouse-User": "default"}))
        assert ("refused" if account == "bound" else "plain") in twins.load("FORMAT TSV", TSV)
        if account == "careful":
            server.kill()
            server.spawn()  # on the same ports
            server.wait_up()
            until(lambda: twins.client.request("GET", "/readyz").status == 200, "chxad is not ready")
            twins.run("SYSTEM STOP MERGES {}")
            assert twins.load("FORMAT TSV", TSV) == "plain"
            node.kill()
            node.start()
            until(lambda: not engine.scratch_tables(), engine.scratch_tables)
        node.stop()
        assert not funnel(engine)
