# SPDX-License-Identifier: Apache-2.0
"""The writes of chxa load: very many files, resuming, an overloaded node, and what the node says about a target."""

import json
import urllib.parse

import pytest

from fixtures import sqlite as store_name  # noqa: F401 (a fixture)
from loading import GOOD, NAMED, PEOPLE, SALES, Loader
from proxies import Relay
from rest import Client, split_url

once = pytest.mark.usefixtures("only_26")


@pytest.mark.slow
def test_more_files_than_a_transaction_may_have_parts(engine, start_node, tmp_path):
    node = start_node(engine, "sqlite", parts_per_partition_max=30)
    table = Loader(engine, node, tmp_path, "t", "id UInt32, code FixedString(3)")
    forms = ("id,code\n{},abc\n", "Code;ID\r\nabc;{}", "\ufeff{},abc\n\n")
    paths = [table.file(f"{i:02}.csv", forms[i % 3].format(i)) for i in range(50)]
    load = (*table.words, "--txn", "many")
    paths[40].write_text("id,code\n\n40,too long\n")
    assert "40.csv, line 3: column code" in table.tool(*load, *paths, exit=1).err
    assert "another order" in table.tool(*load, *reversed(paths), exit=5).err
    assert "other files" in table.tool(*load, *paths[:-1], exit=5).err
    paths[40].write_text("40,abc\n")
    files = table.tool.json(*load, *paths)["files"]
    assert [(file["rows"], file["replay"]) for file in files] == [(1, True)] * 34 + [(1, False)] * 16
    assert len(Client(node.url).get("many")["writes"]) == 3
    assert "nothing was loaded again" in table.tool(*load, *paths).out
    paths[20].write_text("99,abc\n")
    assert "differs" in table.tool(*load, *paths, exit=5).err
    assert sorted(table.take_rows()) == [[i, "abc"] for i in range(50)]


@once
def test_many_files_stay_apart_where_they_could_be_repeats(engine, start_node, tmp_path):
    table = Loader(engine, start_node(engine, "sqlite", parts_per_partition_max=6), tmp_path, "t", "id UInt8")
    paths = [table.file(f"{i}.csv", f"{i}\n") for i in range(7)]
    table.tool(*table.words, *paths)
    assert len(table.take_rows()) == 7
    engine.query(f"ALTER TABLE {engine.table('t')} MODIFY SETTING non_replicated_deduplication_window = 100")
    assert "with --txn" in table.tool(*table.words, *paths, exit=5).err
    table.tool(*table.words, *paths[1:5])
    assert table.tool(*table.words, *paths[:5]).err.count("is skipped") == 4
    assert sorted(table.take_rows()) == [[i] for i in range(5)]
    table.tool(*table.words, "--txn", "all", *paths)
    assert len(table.take_rows()) == 7


@once
def test_files_that_cannot_share_a_write_get_advice_that_works(engine, start_node, tmp_path):
    table = Loader(engine, start_node(engine, "sqlite", parts_per_partition_max=2), tmp_path, "t", "id UInt8")
    paths = [table.file(f"{i}.bin", bytes([i])) for i in range(3)]
    done = table.tool(*table.words, "--txn", "x", *paths, exit=5)
    assert "several transactions" in done.err
    assert "resumes" not in done.err


@once
def test_rows_that_were_staged_unchecked_are_not_committed(engine, node, tmp_path):
    sales = Loader(engine, node, tmp_path, "sales")
    load = (*sales.words, *NAMED, "--txn", "old", sales.file("a.csv", GOOD.replace(",", ";")))
    sales.tool(*load, "--as-is", "--prepare-only")
    assert "a.csv differs" in sales.tool(*load, exit=5).err
    assert sales.take_rows() == []


class Overloaded(Relay):
    """Before a node: answers the first writes with 503, when their whole body has arrived."""

    def __init__(self, refusals):
        self.refusals, self.swallowed = refusals, {}
        super().__init__()

    def passed(self, way, data, source, to):
        if way == "up" and self.refusals and b"/writes?" in data[:200]:
            self.refusals -= 1
            self.swallowed[source] = b""
        if source not in self.swallowed:
            return super().passed(way, data, source, to)
        self.swallowed[source] = self.swallowed[source][-10:] + data
        if not self.swallowed[source].endswith(b"\r\n0\r\n\r\n"):
            return True
        error = {"code": "BUSY", "message": "too many queries", "retryable": True, "outcome": "known"}
        body = json.dumps({"error": error})
        head = f"HTTP/1.1 503 Busy\r\nRetry-After: 0\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n"
        source.sendall((head + body).encode())
        return False


@pytest.mark.slow
@once
def test_a_load_waits_for_an_overloaded_node(engine, start_node, tmp_path):
    relay = Overloaded(0)
    try:
        node = start_node(engine, "sqlite", advertise=relay.url)
        relay.target = split_url(node.url)
        sales = Loader(engine, relay, tmp_path, "sales")
        for name in ("a.csv", "-"):
            relay.refusals = 2
            sales.loads(name, (GOOD + "\n" * 300_000).encode("utf-16"), SALES, *NAMED)
            assert relay.refusals == 0
    finally:
        relay.close()


class Listening(Relay):
    """Before a node: keeps what its clients send."""

    heard = b""

    def passed(self, way, data, source, to):
        if way == "up":
            self.heard += data
        return super().passed(way, data, source, to)


@once
def test_a_load_states_its_writes(engine, start_node, tmp_path):
    relay = Listening()
    try:
        relay.target = split_url(start_node(engine, "sqlite", advertise=relay.url).url)
        people = Loader(engine, relay, tmp_path, "people")
        paths = people.file("a.csv", "Ann,Oslo\n"), people.file("b.csv", "Bo\n")
        load = (*people.words, "--no-header", "--txn", "x", *paths)
        people.tool(*load, exit=1)
        people.file("b.csv", "Bo,Rome\n")
        people.tool(*load)
        assert people.take_rows() == PEOPLE
        prepare = relay.heard.partition(b"/x/prepare")[2].partition(b"\r\n\r\n")[0]
        assert b"X-Chxa-Writes: 2" in prepare.split(b"\r\n")
    finally:
        relay.close()


def test_the_node_describes_a_target(engine, client):
    table = engine.make("t", "id UInt32, note String DEFAULT 'x'", "ENGINE = MergeTree ORDER BY id")

    def ask(query):
        return client.request("GET", "/v1/target?" + urllib.parse.urlencode({"query": query}))

    target = ask(f"INSERT INTO {table} FORMAT CSV").ok()
    assert [list(column.values()) for column in target["columns"]] == [
        ["id", "UInt32", "", ""],
        ["note", "String", "DEFAULT", "'x'"],
    ]
    assert target["clickhouse"].startswith(engine.name)
    assert target["settings"]["format_csv_delimiter"] == ","
    assert target["limits"]["parts_per_partition_max"] == 1000
    ask(f"INSERT INTO {engine.table('other')} FORMAT CSV").fails("TARGET_NOT_FOUND")
    ask(f"INSERT INTO {table} SELECT 1, 'a'").fails("INVALID_QUERY")
    client.request("GET", "/v1/target").fails("INVALID_REQUEST")


@once
def test_the_quorum_is_passed_on(engine, node, client, tmp_path):
    people = Loader(engine, node, tmp_path, "people")
    assert "not replicated" in people.run("a.csv", "name,city\nAnn,Oslo\n", ("--txn", "x", "--quorum", "2"), 1).err
    assert client.get("x")["quorum"] == 2
    client.rollback("x").ok()
