# SPDX-License-Identifier: Apache-2.0
"""A write into a Distributed table, from its outbox to the members: all shards get their rows once, or none does."""

import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from clickhouse_http import ask
from days import insert
from rest import LENT_TABLES, Client, at_once, until
from sharded_rows import COLUMNS, rows

MB = 1 << 20


def assert_settled(shards):
    until(lambda: not shards.staged(), shards.staged)
    for client in shards.clients:
        assert client.metrics(LENT_TABLES) == [0]


def add_view(shards, source, target, select="SELECT k, v"):
    shards.query_all(
        f"CREATE MATERIALIZED VIEW {{db}}.{source}_{target} TO {{db}}.{target} AS {select} FROM {{db}}.{source}"
    )


def refuse_sevens(shards, place):
    """From now on, a view on this server fails for a row with v = 7."""
    engine = shards.engines[place]
    engine.make("picky", "k UInt64", "ENGINE = MergeTree ORDER BY k")
    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table('picks')} TO {engine.table('picky')} "
        f"AS SELECT k + throwIf(v = 7) AS k FROM {engine.database}.t_local"
    )


@pytest.mark.slow
def test_the_own_shard_needs_no_other_node_and_no_zookeeper(shards, start_node, xid):
    own, far = shards.make("t", COLUMNS, cluster="first"), shards.make("far", COLUMNS)
    shards.nodes[0].stop()
    node = start_node(shards.engines[0], "sqlite")
    client = Client(node.url)
    client.begin(xid).ok(201)
    answer = until(
        lambda: (tried := client.write(xid, insert(own), rows(range(10)), "w")).code != "MEMBER_UNAVAILABLE" and tried
    ).ok()
    assert (answer["rows"], answer["parts"], answer["table"]) == (10, 1, "t") and answer["bytes"] > 0
    message = client.write(xid, insert(far), rows(range(10))).fails("TARGET_UNSUPPORTED").error["message"]
    assert "SQLite" in message and "shard 2" in message
    node.kill()
    node.start()
    assert client.write(xid, insert(own), rows(range(10)), "w").ok().json == {**answer.json, "replay": True}
    assert client.prepare(xid).ok()["rows"] == 10
    assert shards.counts("t_local") == [0, 0]
    client.commit(xid).ok()
    assert (shards.counts("t_local"), shards.counts("far_local")) == ([10, 0], [0, 0])
    assert shards.staged() == []
    node.stop()


def test_a_write_that_fails_on_one_shard_leaves_nothing_on_any(shards, xid):
    table = shards.make("t", COLUMNS)
    refuse_sevens(shards, 1)
    client = shards.client
    client.written(xid, table, rows(range(4)))
    error = client.write(xid, insert(table), rows(range(100), 7), "w").fails("CLICKHOUSE_REJECTED").error["message"]
    assert error.startswith("Code: 395") and "shard 2 of cluster all, node n2" in error
    assert client.write(xid, insert(table), rows(range(4, 10)), "w").ok()["rows"] == 6
    assert client.commit(xid).ok()["rows"] == 10
    assert shards.query_all("SELECT arraySort(groupArray(k)) FROM {db}.t_local") == ["[0,2,4,6,8]", "[1,3,5,7,9]"]
    assert_settled(shards)


def test_a_repeated_write_counts_once_with_a_random_key(shards, xid):
    table = shards.make("t", COLUMNS, key="rand()")
    client = shards.client
    client.begin(xid).ok(201)
    first = client.write(xid, insert(table), rows(range(200)), "w").ok()
    assert (first["rows"], first["parts"], first["replay"]) == (200, 2, False)
    assert client.write(xid, insert(table), rows(range(200)), "w").ok().json == {**first.json, "replay": True}
    client.write(xid, insert(table), rows(range(201)), "w").fails("WRITE_ID_REUSED")
    assert client.write(xid, insert(table), b"").ok()["rows"] == 0
    client.commit(xid).ok()
    assert client.write(xid, insert(table), rows(range(200)), "w").ok()["rows"] == 200
    assert sum(shards.counts("t_local")) == 200 and 0 not in shards.counts("t_local")
    assert client.metrics("write_rows_total") == [200] and shards.clients[1].metrics("write_rows_total") == [0]


@pytest.mark.slow
def test_a_missing_shard_is_named_and_fails_only_the_writes_that_need_it(shards, xid):
    table = shards.make("t", COLUMNS)
    client = shards.client
    client.written(xid, table, rows([0, 1]), batch=False)
    client.begin(f"{xid}.batch", batch=True).ok(201)
    shards.nodes[1].stop()
    until(lambda: not client.request("GET", "/v1/nodes")["nodes"][1]["live"])
    for one in (xid, f"{xid}.batch"):
        error = client.write(one, insert(table), rows([2, 3]), "w").fails("MEMBER_UNAVAILABLE").error
        assert error["retryable"] and "shard 2 of cluster all" in error["message"] and "n2" in error["message"]
        client.write(one, insert(table), rows([4])).ok()
    shards.nodes[1].start()
    for one in (xid, f"{xid}.batch"):
        until(lambda one=one: client.write(one, insert(table), rows([2, 3]), "w").code is None)
        client.commit(one).ok()
    assert shards.query_all("SELECT arraySort(groupArray(k)) FROM {db}.t_local") == ["[0,2,2,4,4]", "[1,3,3]"]
    assert_settled(shards)


@pytest.mark.slow
def test_members_forward_what_their_views_make_under_the_same_root(start_shards, xid):
    """With the lowest limits, so that each hop has one turn."""
    shards = start_shards(clickhouse_connections_max=2, scratch_tables_max=8, clickhouse_timeout_ms=30000)
    table = shards.make("t", COLUMNS)
    shards.make("by_v", COLUMNS, key="v")
    add_view(shards, "t_local", "by_v")
    body = b"".join(f"{k}\t{k // 2}\n".encode() for k in range(40))

    def run(n):
        client = shards.clients[n % 2]
        assert client.written(f"{xid}.{n}", table, body)["rows"] == 40
        return (client.rollback if n == 5 else client.commit)(f"{xid}.{n}").ok()

    assert [answer["rows"] for answer in at_once(6, run)] == [40] * 6
    assert shards.counts("t_local") == [100, 100]
    assert shards.query_all("SELECT count(), groupUniqArray(v % 2) FROM {db}.by_v_local") == ["100\t[0]", "100\t[1]"]
    assert_settled(shards)


@pytest.mark.slow
def test_a_loop_of_views_ends_at_the_hop_limit(shards, xid):
    table = shards.make("t", COLUMNS)
    add_view(shards, "t_local", "t", "SELECT k + 1 AS k, v")
    shards.client.begin(xid).ok(201)
    error = shards.client.write(xid, insert(table), rows([1])).fails("TARGET_UNSUPPORTED").error
    assert "passed 5 Distributed tables" in error["message"]
    shards.client.write(xid, insert(table), rows([0, 1]), views="skip").ok()
    shards.client.commit(xid).ok()
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.sample(1)
def test_the_last_write_of_a_key_wins(shards, xid, batch):
    table = shards.make("t", COLUMNS, engine="ReplacingMergeTree")
    shards.client.begin(xid, batch=batch).ok(201)
    for value in range(9):
        body = rows(range(12 - value), value)  # without its last newline, it is not batched
        answer = shards.client.write(xid, insert(table), body if value % 4 else body[:-1]).ok()
        assert ("batched" in answer.json) == (batch and value % 4 > 0)
    shards.client.write(xid, insert(table), rows([0, 1], 99)).ok()
    shards.client.commit(xid).ok()
    assert shards.query_all("SELECT groupArray(v) FROM (SELECT v FROM {db}.t_local FINAL ORDER BY k)") == [
        "[99,8,7,5,3,1]",
        "[99,8,6,4,2,0]",
    ]


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.sample(1)
@pytest.mark.usefixtures("only_26")
def test_a_column_is_added_between_two_writes(shards, xid, batch):
    table = shards.make("t", COLUMNS)
    shards.client.begin(xid, batch=batch).ok(201)
    shards.client.write(xid, insert(table), rows([0, 1])).ok()
    shards.query_all("ALTER TABLE {db}.t_local ADD COLUMN c UInt8")
    shards.query_all("ALTER TABLE {db}.t ADD COLUMN c UInt8")
    shards.client.write(xid, f"INSERT INTO {table} FORMAT JSONEachRow", b'{"k":2,"c":5}{"k":3,"c":6}').ok()
    shards.client.commit(xid).ok()
    assert shards.query_all("SELECT groupArray(c) FROM (SELECT c FROM {db}.t_local ORDER BY k)") == ["[0,5]", "[0,6]"]


def test_a_batch_that_a_shard_refuses_ends_the_transaction(shards, xid):
    table = shards.make("t", COLUMNS)
    shards.engines[1].query(f"ALTER TABLE {shards.table('t_local')} ADD COLUMN c UInt8 DEFAULT throwIf(v = 7)")
    assert shards.client.written(xid, table, rows([0, 1]), batch=True)["rows"] == 2
    assert shards.client.write(xid, insert(table), rows(range(10), 7)).ok()["batched"]
    assert "shard 2" in shards.client.prepare(xid).fails("ROLLBACK_ONLY").error["message"]
    shards.client.rollback(xid).ok()
    assert_settled(shards)
    assert shards.counts("t_local") == [0, 0]


def test_a_view_on_a_shard_that_sees_the_whole_block_stops_batches(shards, xid):
    table, client = shards.make("t", COLUMNS), shards.client
    client.written(f"{xid}.before", table, rows([0, 1]))
    far = shards.engines[1]
    far.make("sizes", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    far.query(
        f"CREATE MATERIALIZED VIEW {far.table('size')} TO {far.table('sizes')} "
        f"AS SELECT count() AS n FROM {far.database}.t_local"
    )
    client.begin(f"{xid}.late", batch=True).ok(201)
    for _ in range(2):
        assert client.write(f"{xid}.late", insert(table), rows([0, 1])).ok()["batched"]
    assert "treats a batch differently" in client.prepare(f"{xid}.late").fails("ROLLBACK_ONLY").error["message"]
    client.begin(xid, batch=True).ok(201)
    for keys in ([0], [1], [1, 3]):
        assert "batched" not in client.write(xid, insert(table), rows(keys)).ok().json
    client.commit(xid).ok()
    assert far.value(f"SELECT arraySort(groupArray(n)) FROM {far.table('sizes')}") == "[1,2]"


@pytest.mark.slow
def test_a_batch_has_the_partitions_that_its_writes_could_have_on_a_shard(shards, only_26, xid):
    table, client = shards.make("t", COLUMNS, "PARTITION BY k ORDER BY k"), shards.client
    client.written(xid, table, rows([1]), batch=True)
    for first in (1, 121):
        assert client.write(xid, insert(table), rows(range(first, first + 120, 2))).ok()["batched"]
    client.commit(xid).ok()
    assert client.written(f"{xid}.wide", table, rows(range(1, 240, 2)), batch=True)["batched"]
    assert "Too many partitions" in client.prepare(f"{xid}.wide").fails("ROLLBACK_ONLY").error["message"]
    assert shards.counts("t_local") == [0, 121]


@pytest.mark.slow
def test_the_documented_grants_are_enough_for_the_nodes_account(start_shards, only_26, home, xid):
    (home / "password").write_text("secret")
    shards = start_shards(clickhouse_user="chxa", clickhouse_password_file=home / "password")
    table = shards.make("t", COLUMNS)
    shards.make("by_v", COLUMNS, key="v")
    add_view(shards, "t_local", "by_v")
    shards.client.prepared(xid, table, rows(range(4), 1))
    shards.client.commit(xid).ok()
    assert (shards.counts("t_local"), shards.counts("by_v_local")) == ([2, 2], [0, 4])


@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.slow
def test_a_members_limit_refuses_the_write_and_keeps_the_earlier_ones(start_shards, xid, batch):
    limit = "parts_per_transaction_max" if batch else "parts_per_partition_max"
    shards = start_shards(each={1: {limit: 3}}, batch_age_ms=10)
    table = shards.make("t", COLUMNS)
    shards.client.begin(xid, batch=batch).ok(201)
    accepted = 0
    while (answer := shards.client.write(xid, insert(table), rows([0, 1]))).code is None:
        accepted += 1
        until(lambda: shards.client.get(xid)["rows"] == 2 * accepted)
    assert "shard 2" in answer.fails("TOO_MANY_PARTS").error["message"]
    shards.client.commit(xid).ok()
    assert shards.counts("t_local") == [accepted, accepted] == [3, 3]


@pytest.mark.slow
def test_clickhouses_interface_and_implicit_transactions(start_shards):
    shards = start_shards(implicit_transactions="true")
    table = shards.make("t", COLUMNS)
    refuse_sevens(shards, 1)
    url = shards.nodes[0].url
    for _ in range(2):
        reply = ask(url, body=rows(range(10)), query=insert(table), query_id="once").ok()
        assert json.loads(reply.headers["X-ClickHouse-Summary"])["written_rows"] == "10"
    assert ask(url, body=rows(range(10), 7), query=insert(table)).exception == 395
    assert shards.counts("t_local") == [5, 5]
    assert_settled(shards)


def test_the_callers_settings_reach_the_members(shards, only_26, xid):
    table = shards.make("t", "k UInt64, v Nullable(UInt64)")
    shards.query_all("DROP TABLE {db}.t_local SYNC")
    shards.query_all(f"CREATE TABLE {{db}}.t_local ({COLUMNS}) ENGINE = MergeTree PARTITION BY v ORDER BY k")
    client, three = shards.client, b"1\t1\n3\t2\n5\t3\n"
    client.begin(xid).ok(201)
    limit = "max_partitions_per_insert_block"
    assert (
        "node n2" in client.write(xid, insert(table), three, **{limit: 2}).fails("CLICKHOUSE_REJECTED").error["message"]
    )
    client.write(xid, f"INSERT INTO {table} SETTINGS {limit} = 2 FORMAT TSV", three).fails("CLICKHOUSE_REJECTED")
    client.write(xid, f"INSERT INTO {table} SETTINGS {limit} = 3 FORMAT TSV", three, **{limit: 2}).ok()
    client.write(xid, insert(table), three, insert_shard_id=1).fails("SETTING_REFUSED")
    for key in (0, 1):  # as in a direct INSERT, a NULL does not become the shard's default
        client.write(xid, insert(table), rows([key], "\\N"), input_format_null_as_default=1).fails(
            "CLICKHOUSE_REJECTED"
        )
    client.commit(xid).ok()
    assert shards.counts("t_local") == [0, 3]


@pytest.mark.parametrize(
    "end, code", [("rollback", "WRONG_STATE"), pytest.param("fence", "FENCED", marks=pytest.mark.slow)]
)
def test_a_write_that_waits_for_a_member_is_cancelled(start_shards, xid, end, code):
    shards = start_shards(session_timeout_ms=30000)
    table = shards.make("t", COLUMNS)
    client = shards.client
    client.written(xid, table, rows([0, 1]), sink="s", epoch=1)
    shards.nodes[1].freeze()
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(client.write, xid, insert(table), rows([2, 3]))
        until(lambda: len(shards.engines[0].staged_parts()) == 2)
        (client.rollback(xid) if end == "rollback" else client.begin(f"{xid}.next", sink="s", epoch=2)).ok((200, 201))
        waiting.result(10).fails(code)
    shards.nodes[1].thaw()
    client.rollback(xid).ok()
    assert_settled(shards)


@pytest.mark.slow
def test_a_prepare_waits_for_a_stream_and_its_shares(shards, xid):
    table = shards.make("t", COLUMNS)
    shards.make("by_v", COLUMNS, key="v")
    add_view(shards, "t_local", "by_v")
    client, go = shards.client, threading.Event()
    client.begin(xid).ok(201)

    def body():
        yield rows([0, 1], 0)
        go.wait()
        yield rows([2, 3], 1)

    with ThreadPoolExecutor(1) as pool:
        stream = pool.submit(client.write, xid, insert(table), body())
        until(lambda: client.metrics(LENT_TABLES) == [1])
        client.prepare(xid, wait_ms=0).ok(202)
        go.set()
        assert stream.result().ok()["rows"] == 4
    client.commit(xid).ok()
    assert shards.counts("t_local") == shards.counts("by_v_local") == [2, 2]


def test_no_client_writes_where_the_prepare_would_drop_its_rows(shards, xid):
    table, local = shards.make("t", COLUMNS), shards.table("t_local")
    client = shards.client
    client.written(xid, table, rows([0, 1]))
    share = next(write["write_id"] for write in client.get(xid)["writes"] if write["table"] == "t_local")
    client.write(xid, insert(local), rows([2]), f"{share}x").fails("INVALID_REQUEST")
    client.write(xid, insert(local), rows([2]), share, share_hop=1).fails("WRITE_ID_REUSED")
    client.write(xid, insert(local), rows([2]), "w", share_hop=1).fails("INVALID_REQUEST")
    client.write(xid, insert(local), rows([2]), f"{share}x", share_hop=6).fails("INVALID_REQUEST")
    assert client.write(xid, insert(local), rows([2]), f"{share}x", share_hop=1).ok()["parts"] == 1  # no write names it
    branch = f"branch.{share.split('.')[1]}.n2"
    assert xid in shards.clients[1].write(branch, insert(local), rows([3])).fails("WRONG_STATE").error["message"]
    client.commit(xid).ok()
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.slow
def test_a_share_is_no_write_of_the_client_for_its_limits(start_shards, xid):
    shards = start_shards(writes_per_transaction_max=3, body_bytes_max=10)
    table = shards.make("t", COLUMNS)
    shards.client.begin(xid).ok(201)
    for _ in range(3):
        shards.client.write(xid, insert(table), rows([0, 1])).ok()
    shards.client.write(xid, insert(table), rows([0, 1])).fails("TOO_MANY_PARTS")


@pytest.mark.slow
def test_a_frozen_member_holds_a_write_until_its_session_ends(shards, xid):
    table = shards.make("t", COLUMNS)
    shards.client.written(xid, table, rows([0, 1]))
    shards.nodes[1].freeze()
    assert (
        "shard 2"
        in shards.client.write(xid, insert(table), rows([2, 3]), "w").fails("MEMBER_UNAVAILABLE").error["message"]
    )
    shards.nodes[1].thaw()
    until(lambda: shards.client.write(xid, insert(table), rows([2, 3]), "w").code is None)
    shards.client.commit(xid).ok()
    assert shards.counts("t_local") == [2, 2]


@pytest.mark.slow
@pytest.mark.memory
def test_a_gigabyte_keeps_its_order_and_takes_little_memory(shards, xid):
    columns = ", ".join(f"c{i} UInt64" for i in range(14))
    table = shards.make("t", f"{COLUMNS}, {columns}", engine="ReplacingMergeTree")
    client, peak, done = Client(shards.nodes[0].url, timeout=600), [0, 0], threading.Event()
    n_blocks, n_keys = 1024, MB // 128
    block = bytearray(b"".join(key.to_bytes(8, "little") + bytes(120) for key in range(n_keys)))

    def body():
        for n in range(n_blocks):
            block[8::128], block[9::128] = bytes([n % 256]) * n_keys, bytes([n // 256]) * n_keys
            yield bytes(block)

    def sample():
        while not done.is_set():
            peak[:] = [max(most, node.memory_bytes()) for most, node in zip(peak, shards.nodes, strict=True)]
            time.sleep(0.05)

    client.begin(xid).ok(201)
    with ThreadPoolExecutor(1) as pool:
        pool.submit(sample)
        try:
            assert client.write(xid, f"INSERT INTO {table} FORMAT RowBinary", body()).ok()["rows"] == n_blocks * n_keys
        finally:
            done.set()
    client.commit(xid).ok()
    print(f"resident at most: {[most // MB for most in peak]} MB")
    assert max(peak) < 64 * MB
    assert shards.query_all("SELECT count(), min(v) FROM {db}.t_local FINAL") == [f"{n_keys // 2}\t{n_blocks - 1}"] * 2
