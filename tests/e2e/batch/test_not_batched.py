# SPDX-License-Identifier: Apache-2.0
"""A write that is not batched costs only time, and its answer says why."""

import pytest

from native_clients import driver, port_of, start_native  # noqa: F401
from rest import Client, until
from sql_session import Session
from twins import Twins, tables

LIMIT = 3
VERSIONED = "k UInt32, v UInt32, at DateTime DEFAULT now()"
NEWEST_WINS = "ReplacingMergeTree(at) ORDER BY k"

# Columns besides k and v, the engine, the end of the statement, a row, and words of the reason.
CASES = [
    ("at DateTime DEFAULT now()", NEWEST_WINS, "(k, v) FORMAT JSONEachRow", '{"k":%d,"v":%d}', "in the column at"),
    ("tags Array(String)", "MergeTree ORDER BY k", "VALUES", "(%d, %d, ['a'])", "plain literals"),
    ("e Enum8('a' = 1)", "SummingMergeTree ORDER BY k", "VALUES", "(%d, %d, 'a')", "plain literals"),
    ("j JSON", "MergeTree ORDER BY k", "FORMAT JSONEachRow", '{"k":%d,"v":%d,"j":{"a":1}}', "the other rows"),
]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_more_parts_than_the_limit_are_merged(only_26, engine, store_name, start_node, xid):
    client = Client(start_node(engine, store_name, parts_per_partition_max=LIMIT).url)
    client.begin(xid, batch=True).ok(201)
    checks = []
    for column, layout, rest, row, reason in CASES:
        twins = Twins([engine], client, [f"CREATE TABLE @t (k UInt32, v UInt32, {column}) ENGINE = {layout}"])
        writes = [(rest, (row % (n % 2, n)).encode()) for n in range(LIMIT + 2)]
        assert all(reason in answer["not_batched"] for answer in twins.write_each(xid, "@t", writes))
        checks.append((twins, "SELECT k, v FROM @t" + ("" if layout.startswith("MergeTree") else " FINAL")))
    assert client.prepare(xid).ok()["parts"] == len(CASES)
    client.commit(xid).ok()
    for twins, select in checks:
        twins.same(select)


@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "zookeeper")])
def test_only_crowded_partitions_are_merged_also_behind_views(engine, store_name, start_node, xid):
    client = Client(start_node(engine, store_name, parts_per_partition_max=LIMIT).url)
    replicated = "ReplicatedMergeTree('/crowded/{database}/{table}', 'r')"
    twins = Twins(
        [engine],
        client,
        [
            f"CREATE TABLE @t (k UInt32, v UInt32) ENGINE = {replicated} PARTITION BY k ORDER BY v",
            "CREATE TABLE @first (k UInt32, v UInt32) ENGINE = MergeTree ORDER BY v",
            "CREATE MATERIALIZED VIEW @v TO @first AS SELECT * FROM @t LIMIT 1",
        ],
    )
    client.begin(xid, batch=True).ok(201)
    writes = [("FORMAT CSV", f"{int(n < LIMIT)},{n}\n".encode()) for n in range(2 * LIMIT + 1)]
    assert twins.fill("the view @v may give other rows") in twins.write_each(xid, "@t", writes)[-1]["not_batched"]
    client.prepare(xid).ok()
    entries = client.get(xid)["writes"]
    parts = sorted((part["partition_id"], part["rows"]) for entry in entries for part in entry["parts"])
    assert parts == [("0", LIMIT + 1), *[("1", 1)] * LIMIT, ("all", 2 * LIMIT + 1)]
    client.commit(xid).ok()
    twins.same("SELECT * FROM @t")
    twins.same("SELECT * FROM @first")


@pytest.mark.slow
@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "zookeeper")])
def test_the_usual_limit(engine, client, xid):
    twins = Twins([engine], client, [f"CREATE TABLE @t ({VERSIONED}) ENGINE = {NEWEST_WINS}"])
    client.begin(xid, batch=True).ok(201)
    rows = [f"{n % 700},{n}\n".encode() for n in range(1005)]
    for row in rows:
        client.write(xid, twins.fill("INSERT INTO @t (k, v) FORMAT CSV"), row).ok()
    twins.insert("INSERT INTO @t (k, v) FORMAT CSV", b"".join(rows))
    until(lambda: client.commit(xid).ok((200, 202)).status == 200)
    twins.same("SELECT k, v FROM @t FINAL")


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_sql_and_the_native_port(engine, start_native):  # noqa: F811
    node = start_native(parts_per_partition_max=LIMIT)
    twins = Twins([engine], None, [f"CREATE TABLE @t ({VERSIONED}) ENGINE = {NEWEST_WINS}"])
    over_http, native = Session(node), driver(port_of(node), engine)
    over_http.run("BEGIN TRANSACTION SETTINGS chxa_batch = 1")
    native.execute("BEGIN TRANSACTION SETTINGS chxa_batch = 1")
    for n in range(LIMIT + 2):
        twins.insert("INSERT INTO @t (k, v) VALUES", f"(1, {n}), (2, {n})".encode())
        reply = over_http.run(twins.fill(f"INSERT INTO @t (k, v) VALUES (1, {n})"))
        assert "in the column at" in reply.headers["X-Chxa-Not-Batched"]
        native.execute(twins.fill("INSERT INTO @t (k, v) VALUES"), [(2, n)])
    over_http.run("COMMIT")
    native.execute("COMMIT")
    twins.same("SELECT k, v FROM @t FINAL")


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_each_shard_merges_by_its_own_limit(start_shards, xid):
    shards = start_shards(each={0: {"parts_per_partition_max": LIMIT}, 1: {"parts_per_partition_max": LIMIT - 1}})
    twins = Twins(shards.engines, shards.client, tables(columns=VERSIONED, cluster="all", engine=NEWEST_WINS))
    shards.client.begin(xid, batch=True).ok(201)
    twins.write_each(xid, "@d", [("(k, v) FORMAT CSV", f"0,{n}\n1,{n}\n".encode()) for n in range(LIMIT + 2)])
    shards.client.commit(xid).ok()
    twins.same("SELECT k, v FROM @t FINAL")
    assert shards.counts(twins.ours + "t") == [1, 1]
    until(lambda: not shards.staged(), shards.staged)


@pytest.mark.slow
def test_a_table_that_cannot_be_merged_keeps_the_limit(only_18, engine, store_name, start_node, xid):
    client = Client(start_node(engine, store_name, parts_per_partition_max=1).url)
    table = engine.make("t", "d Date, k UInt8", "ENGINE = MergeTree(d, k, 8192)")
    write = (xid, f"INSERT INTO {table} VALUES", b"('2024-01-01', 1 + 1)")
    client.begin(xid, batch=True).ok(201)
    client.write(*write).ok()
    message = client.write(*write).fails("TOO_MANY_PARTS").error["message"]
    assert "It was not batched, because its VALUES" in message and "batch or compact" not in message
    client.commit(xid).ok()
    assert engine.count(table) == 1


def test_the_answer_says_why(only_26, engine, store_name, start_node, xid):
    client = Client(start_node(engine, store_name, batch_body_bytes_max=1024, parts_per_transaction_max=7).url)
    table = engine.make("t", "k UInt32, s String", "ENGINE = MergeTree ORDER BY k")
    odd = engine.make("t\nä", "k UInt32, n UInt64 DEFAULT rowNumberInBlock()", "ENGINE = MergeTree ORDER BY k")
    client.begin(xid, batch=True).ok(201)
    for statement, body, reason in (
        (f"{table} FORMAT CSV", b"1,a", "next to another"),
        (f"{table} FORMAT CSV", b"1,a\n" * 300, "batch_body_bytes_max"),
        (f"{table} FORMAT JSON", b'{"data": [{"k": 1}]}', "the format JSON"),
        (f"{table} SETTINGS input_format_allow_errors_num = 1 FORMAT CSV", b"1,a\n", "input_format_allow_errors_num"),
        (f"{table} FORMAT CSV\n1,a", b"", "has rows"),
        (f"{table} SELECT 1, 'a'", b"", "SELECT"),
        (f"{odd} (k) FORMAT CSV", b"1\n", ".t??? depends on the other rows"),
    ):
        assert reason in client.write(xid, f"INSERT INTO {statement}", body).ok()["not_batched"]
    refusal = client.write(xid, f"INSERT INTO {table} FORMAT CSV", b"1,a").fails("TOO_MANY_PARTS")
    assert "It was not batched, because its body" in refusal.error["message"]
    client.rollback(xid).ok()
    assert "not_batched" not in client.written(f"{xid}:plain", f"INSERT INTO {table} FORMAT CSV", b"1,a").json
