# SPDX-License-Identifier: Apache-2.0
"""Profiles and databases that a plain INSERT accepts."""
import re

import pytest

import servers
from profiled import NEWER, engine  # noqa: F401
from replicas import COLUMNS, INSERT, ROW, TwoReplicas
from rest import Client, until


@pytest.mark.parametrize("user", ["empty", "extreme", "short", "cached", "paged", "careful", "stable", "verbose"])
@pytest.mark.sample(1)
def test_the_profile_of_the_node(engine, start_node, xid, user):
    if engine.is_old and user in NEWER:
        pytest.skip("18.16 lacks these settings")
    source = engine.make("source", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    pair = TwoReplicas(engine)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {pair.here} AS SELECT * FROM {source}")
    client = Client(start_node(engine, "sqlite", clickhouse_user=user).url, headers={"X-ClickHouse-User": user})
    client.prepared(xid, INSERT.format(source), ROW)
    client.commit(xid).ok()
    assert (engine.count(source), engine.count(pair.here)) == (1, 1)


@pytest.mark.parametrize("user", ["threaded", "parallel"])
def test_settings_that_only_save_time_give_way_to_a_constraint(only_26, engine, start_node, xid, user):
    table = engine.make("t", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    client = Client(start_node(engine, "sqlite", clickhouse_user=user).url, headers={"X-ClickHouse-User": user})
    client.prepared(xid, INSERT.format(table), ROW)
    client.commit(xid).ok()
    assert engine.count(table) == 1


@pytest.mark.slow
def test_the_accounts_limit_on_parts_spares_scratch_tables(only_26, engine, start_node, xid):
    table = engine.make("t", "k UInt8", "ENGINE = MergeTree ORDER BY k")
    node = start_node(engine, "sqlite", clickhouse_user="crowded")
    client = Client(node.url, headers={"X-ClickHouse-User": "default"})
    client.written(xid, [table] * 3, b"1\n")
    client.commit(xid).ok()
    assert engine.count(table) == 3


def test_a_small_write_has_one_thread_unless_its_client_says_otherwise(only_26, engine, start_node, xid):
    columns = "k UInt8, pad String, parallel UInt8 MATERIALIZED getSetting('input_format_parallel_parsing')"
    table = engine.make("t", columns, "ENGINE = MergeTree ORDER BY k")
    client, insert = Client(start_node(engine, "sqlite").url), f"INSERT INTO {table} FORMAT TSV"
    client.written(xid, insert, b"1\t\n")
    client.write(xid, insert, b"2\t\n", input_format_parallel_parsing=1).ok()
    client.write(xid, insert, b"3\t" + b"x" * (1 << 20) + b"\n").ok()
    client.commit(xid).ok()
    assert engine.server.rows(f"SELECT parallel FROM {table} ORDER BY k") == [["0"], ["1"], ["1"]]


@pytest.mark.both_pairs
@pytest.mark.parametrize("kind", ["Time", pytest.param("Array(Nullable(Time64(3)))", marks=pytest.mark.slow)])
def test_a_time_of_day_at_the_end_of_a_buffer(only_26, engine, client, xid, kind):
    """With one thread, ClickHouse rejects such a value. The padding moves each of its bytes to that place."""
    table, value = engine.table("t"), "12:34:56" if kind == "Time" else "['12:34:56.789']"
    create = f"CREATE TABLE {table} (pad String, c {kind}) ENGINE = MergeTree ORDER BY tuple()"
    engine.query(create, settings={"enable_time_time64_type": 1})
    row = f"\t{value}\n".encode()
    client.begin(xid).ok(201)
    for padding in range(len(row)):
        client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"x" * padding + row * 50_000).ok()
    client.commit(xid).ok()
    assert engine.server.rows(f"SELECT c, count() FROM {table} GROUP BY c") == [[value, str(len(row) * 50_000)]]


def test_a_time_limit_is_named(engine, start_node, xid):
    table = engine.make("t", "k UInt64", "ENGINE = MergeTree ORDER BY k")
    client = Client(start_node(engine, "sqlite", clickhouse_user="hasty").url, headers={"X-ClickHouse-User": "hasty"})
    client.begin(xid).ok(201)
    slow = f"INSERT INTO {table} SELECT number + sleep(0.4) FROM numbers(8)"
    # On a busy machine, the look at the table may already take that long.
    answer = until(lambda: (answer := client.write(xid, slow, max_block_size=1)).status != 503 and answer)
    assert "Code: 159" in answer.fails("CLICKHOUSE_REJECTED").error["message"]


def test_a_constraint_is_reported_at_the_start(only_26, engine, home):
    node = servers.Chxad(home, "n1", f"sqlite:{home}/chxa.db", engine.server, {"clickhouse_user": "asynchronous"})
    node.spawn()
    try:
        until(lambda: re.search("needs a profile of its own.*async_insert", node.log_tail()), node.log_tail)
        assert not node.is_up()
    finally:
        node.kill()


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    ("account", "caller", "batch"),
    [("quorate", "quorate", False), ("quorate", "default", False), ("default", "quorate", True)],
)
def test_a_quorum_in_a_profile(engine, start_node, xid, account, caller, batch):
    pair = TwoReplicas(engine)
    client = Client(start_node(engine, "sqlite", clickhouse_user=account).url, headers={"X-ClickHouse-User": caller})
    assert client.written(xid, INSERT.format(pair.here), ROW, batch=batch).json.get("batched", False) == batch
    pair.holds_up(client, xid)


def test_a_profile_in_the_url(engine, start_node, xid):
    pair, client = TwoReplicas(engine), Client(start_node(engine, "sqlite").url)
    client.begin(xid).ok(201)
    client.write(xid, INSERT.format(pair.here), ROW).ok()
    client.write(xid, INSERT.format(pair.here), ROW, profile="quorate").ok()
    pair.holds_up(client, xid, rows=2)
    client.begin(f"{xid}:others").ok(201)
    for profile in ["default", "short", "extreme"] + ([] if engine.is_old else ["paged", "cached"]):
        client.write(f"{xid}:others", INSERT.format(pair.here), ROW, profile=profile).ok()


def test_other_profiles_of_callers(only_26, engine, start_node, xid):
    node, insert = start_node(engine, "sqlite"), INSERT.format(TwoReplicas(engine).here)
    for user in ("cached", "short"):
        Client(node.url, headers={"X-ClickHouse-User": user}).prepared(f"{xid}:{user}", insert, ROW)
    client = Client(node.url, headers={"X-ClickHouse-User": "sequential"})
    client.begin(xid).ok(201)
    client.write(xid, insert, ROW).fails("SETTING_REFUSED")
    client.write(xid, insert, ROW, insert_quorum_parallel=1).ok()


@pytest.mark.versions(since="26.7")
def test_a_database_that_loads_lazily(only_26, engine, start_node, xid):
    engine.drop()
    engine.query(f"CREATE DATABASE {engine.database} ENGINE = Atomic SETTINGS lazy_load_tables = 1")
    plain = engine.make("plain", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    replicated = engine.make("t", COLUMNS, f"ENGINE = ReplicatedMergeTree('/lazy/{engine.database}', 'r') ORDER BY k")
    client = Client(start_node(engine, "sqlite").url)
    client.written(f"{xid}:before", INSERT.format(replicated), ROW)
    engine.query(f"DETACH DATABASE {engine.database}")
    engine.query(f"ATTACH DATABASE {engine.database}")
    engine.count(replicated)
    client.written(xid, INSERT.format(plain), ROW)
    is_listed = engine.rows(f"SELECT 1 FROM system.replicas WHERE database = '{engine.database}'")  # not in 26.7
    for answer in (client.write(xid, INSERT.format(replicated), ROW), client.prepare(f"{xid}:before")):
        if is_listed:
            answer.ok()
        else:
            assert "lazy_load_tables" in answer.fails("TARGET_UNSUPPORTED").error["message"]
    client.commit(xid).ok()
    assert (engine.count(plain), engine.count(replicated)) == (1, 1 if is_listed else 0)
