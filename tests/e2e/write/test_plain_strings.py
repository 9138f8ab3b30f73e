# SPDX-License-Identifier: Apache-2.0
"""A large body is parsed into plain strings only where that stores the rows of a direct INSERT."""
import contextlib
import gzip
import itertools
import re
import socket

import pytest

import servers
import versions
from callers import user
from profiled import accounts, settings
from rest import Client, until
from tables import Engine
from tool import Tool

# On the engine 26.12, input() may need one more grant: see versions.input_grants.
pytestmark = [pytest.mark.versions(since="25.8"), pytest.mark.own_account]

PLAIN = "ENGINE = MergeTree ORDER BY k"
COLUMNS = "k UInt32, l LowCardinality(String), pad String"
PAD = "p" * 1000
TSV = "".join(f"{k}\t{['a', '', 'b'][k % 3]}\t{PAD}\n" for k in range(1200)).encode()
CSV = TSV.replace(b"\t", b",")
_numbers = itertools.count()


@pytest.fixture(autouse=True)
def with_ports(engine_name):
    """input() reads the body of a request."""
    if engine_name == versions.USUAL:
        versions.skip_unless_ports(versions.CHOSEN)


def n_plain(client):
    return sum(client.metrics("plain_string_writes_total"))


class Twins:
    """A table for direct INSERTs, and an equal one for transactions."""

    def __init__(self, engine, client, columns=COLUMNS, definition=PLAIN):
        self.engine, self.client = engine, client
        self.direct, self.ours = (engine.make(f"t{next(_numbers)}", columns, definition) for _ in range(2))

    def rows(self, table):
        return self.engine.query(f"SELECT * FROM {table} ORDER BY ALL", raw=True)

    def load(self, tail, body, sent=None, headers=None, **parameters):
        """Sends the rows both ways, and compares them. True if they were parsed as plain strings."""
        xid, before = f"plain:{next(_numbers)}", n_plain(self.client)
        self.engine.query(f"INSERT INTO {self.direct} {tail}", body, settings=parameters)
        self.client.begin(xid).ok(201)
        self.client.write(xid, f"INSERT INTO {self.ours} {tail}", sent or body, headers=headers, **parameters).ok()
        self.client.commit(xid).ok()
        is_same = self.rows(self.ours) == self.rows(self.direct) != b""  # too long for pytest to explain
        assert is_same, (tail, parameters)
        return n_plain(self.client) > before


@pytest.mark.both_pairs
def test_every_large_body_is_taken(engine, client):
    replicated = "ENGINE = ReplicatedMergeTree('/plain/{database}/{table}', 'r1') ORDER BY k"
    twins = Twins(engine, client, definition=replicated + " SETTINGS replicated_deduplication_window = 0")
    assert twins.load("FORMAT TSV", TSV)
    assert twins.load("FORMAT TSV", TSV, iter([TSV[:10], TSV[10:]]))
    assert twins.load("FORMAT TSV", TSV, gzip.compress(TSV), {"Content-Encoding": "gzip"})
    assert twins.load("(k, pad, l) SETTINGS async_insert = 0, format_csv_delimiter = ',' FORMAT CSV", CSV)
    assert twins.load("FORMAT TSV", b"k\tpad\tl\n" + TSV)
    assert not twins.load("FORMAT TSV", TSV[: TSV.index(b"\n") + 1])
    assert not twins.load("FORMAT TSV", b"1\ta\tb\n", iter([b"1\ta\tb\n"]))
    for first in b"\n \t;":  # of the number k
        assert twins.load("FORMAT RowBinary", (bytes([first, 10, 0, 0]) + b"\1a\x7f" + b"p" * 127) * 8000)


@pytest.mark.both_pairs
def test_absent_values_get_their_defaults(engine, client):
    fields = ["", ', "l": null', ', "l": "a"']
    rows = "".join(f'{{"k": {k}, "pad": "{PAD}"{fields[k % 3]}}}\n' for k in range(1200)).encode()
    twins = Twins(engine, client, "k UInt32, l LowCardinality(String) DEFAULT 'none', pad String")
    assert not twins.load("FORMAT JSONEachRow", rows)
    assert not twins.load("FORMAT CSV", CSV)
    assert twins.load("FORMAT RowBinary", (b"\1\0\0\0\0\x7f" + b"p" * 127) * 8000)
    zeros = "k UInt32 DEFAULT 0, l LowCardinality(String) DEFAULT '', pad String, e Enum8('x(' = 3), n Nullable(Int8)"
    twins = Twins(engine, client, f"{zeros}, d String DEFAULT concat(l, '!'), m UInt64 MATERIALIZED length(d)")
    assert not twins.load("FORMAT JSONEachRow", rows)
    assert twins.load("(k, l, pad, e, n) FORMAT JSONEachRow", rows)


@pytest.mark.both_pairs
def test_other_settings_headers_and_types_keep_the_statement(engine, client):
    twins = Twins(engine, client)
    assert not twins.load("FORMAT TSV", TSV, limit=2)
    assert not twins.load("SETTINGS offset = 2 FORMAT TSV", TSV)
    assert not twins.load("FORMAT CSV", CSV.replace(b",a,", b", a,"), input_format_csv_trim_whitespaces=0)
    assert not twins.load("FORMAT TSV", b"k\tl\tpad\nUInt32\tLowCardinality(String)\tString\n" + TSV)
    header = b'k,l,pad,"a\n\nb"\nUInt32,LowCardinality(String),String,UInt8\n'
    assert not twins.load("FORMAT CSV", header + CSV.replace(b"\n", b",1\n"))
    assert not Twins(engine, client, "k UInt32, l String, pad String").load("FORMAT TSV", TSV)
    suspicious = {"allow_suspicious_fixed_string_types": 1, "allow_suspicious_low_cardinality_types": 1}
    for change in "pad FixedString(1000)", "pad LowCardinality(FixedString(1000))", "l LowCardinality(Int8)":
        twins = Twins(engine, client)
        for table in twins.direct, twins.ours:
            engine.query(f"ALTER TABLE {table} MODIFY COLUMN {change}", settings=suspicious)
        assert not twins.load("FORMAT TSV", re.sub(rb"\t[ab]?\t", b"\t1\t", TSV))


@pytest.mark.both_pairs
def test_views_get_the_same_rows(engine, client):
    twins = Twins(engine, client)
    targets = [engine.make(name, "l String, kind String, n UInt64", "ENGINE = MergeTree ORDER BY l") for name in "ab"]

    def add_views(select):
        for source, target in zip((twins.direct, twins.ours), targets):
            view = engine.table(f"v{next(_numbers)}")
            engine.query(f"CREATE MATERIALIZED VIEW {view} TO {target} AS SELECT {select} FROM {source}")

    add_views("l, toTypeName(l) AS kind, k AS n")
    assert twins.load("FORMAT TSV", TSV)
    add_views("l, '' AS kind, rowNumberInBlock() AS n")
    assert not twins.load("FORMAT TSV", TSV)
    assert engine.fingerprint(targets[0]) == engine.fingerprint(targets[1]) and engine.count(targets[1]) == 3600


@pytest.mark.both_pairs
@pytest.mark.parametrize("format_", ["RowBinary", "TSV"])
@pytest.mark.slow
def test_several_blocks_become_the_same_parts_in_the_same_order(engine, client, xid, format_):
    twins = Twins(engine, client, definition="ENGINE = ReplacingMergeTree ORDER BY k")
    select = "SELECT toUInt32(number % 1000), toString(intHash32(number) % 300), '' FROM numbers(3500000)"
    for table in twins.direct, twins.ours:
        engine.query(f"SYSTEM STOP MERGES {table}")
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
    client.write(xid, f"INSERT INTO {twins.ours} FORMAT TSV", TSV).ok()
    client.commit(xid).ok()
    assert n_plain(client) == 2 and engine.count(twins.ours) == 1200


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
    table = engine.make("t", COLUMNS, PLAIN)
    (tmp_path / "rows.csv").write_bytes(b"k,l,pad\n" + CSV)
    Tool(node.url)("load", "--table", table, tmp_path / "rows.csv")
    assert n_plain(client) == 1 and engine.count(table) == 1200


@pytest.mark.slow
@pytest.mark.both_pairs
def test_the_account_needs_a_plain_profile_and_the_right_to_input(lab, engine_name, start_node):
    server = servers.KINDS[engine_name](lab.folder / f"plain-strings-{engine_name}", lab.zookeeper)
    profiles = {"zoned": settings(session_timezone="Asia/Tokyo"), "short": settings(max_rows_to_read=10)}
    vars(server).update(accounts(profiles | {"dated": settings(compatibility="23.3"), "plain": ""}))
    homely = servers.grants_xml(servers.documented_grants()) + "<default_database>db1</default_database>"
    server.users += user("homely", more=homely)
    engine = Engine(lab._once(f"plain strings {engine_name}", lambda: server), "db1")
    engine.create()
    logins = {account: {"clickhouse_user": account} for account in (*profiles, "dated", "plain", "homely")}
    logins["chxa"] = {"clickhouse_user": "chxa", "clickhouse_password_file": server.folder / "chxa.password"}
    taken = set()
    for account, login in logins.items():
        node = start_node(engine, "sqlite", **login)
        if Twins(engine, Client(node.url, headers={"X-ClickHouse-User": "default"})).load("FORMAT TSV", TSV):
            taken.add(account)
        if account == "plain":  # on 26.12, a user's default database is a setting
            assert Twins(engine, Client(node.url, headers={"X-ClickHouse-User": "homely"})).load("FORMAT TSV", TSV)
        node.stop()
    assert taken == {"plain", "homely"} | (set() if versions.input_grants(server.version) else {"chxa"})
