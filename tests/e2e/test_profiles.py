# SPDX-License-Identifier: Apache-2.0
"""Profiles and databases that a plain INSERT accepts. Each user of these servers has a profile of the same name."""
import re

import pytest

import servers
from replicas import COLUMNS, INSERT, ROW, Pair
from rest import Client, until
from tables import Engine


def fixed(name):
    return f"<constraints><{name}><readonly/></{name}></constraints>"


def settings(**values):
    return "".join(f"<{name}>{value}</{name}>" for name, value in values.items())


BOTH = {
    "quorate": settings(insert_quorum=2),
    "empty": settings(empty_result_for_aggregation_by_empty_set=1),
    "extreme": settings(extremes=1),
    "short": settings(max_result_rows=1, result_overflow_mode="break", max_rows_to_read=10),
    "hasty": settings(max_execution_time=1, timeout_overflow_mode="break"),
}
NEWER = {
    "cached": settings(use_query_cache=1, insert_quorum=0),
    "paged": settings(limit=1, offset=1),
    "verbose": settings(show_table_uuid_in_table_create_query_if_not_nil=1),
    "careful": fixed("max_table_size_to_drop"),
    "stable": fixed("allow_suspicious_codecs"),
    "asynchronous": settings(async_insert=1) + fixed("async_insert"),
    "sequential": settings(insert_quorum=2, insert_quorum_parallel=0),
}


@pytest.fixture(scope="module")
def profiled(lab, folder):
    started = {}

    def start(name):
        if name not in started:
            kind, profiles = (servers.ClickHouse18, BOTH) if name == "18.16" else (servers.ClickHouse26, BOTH | NEWER)
            server = kind(folder / f"profiled-{name}", lab.zookeeper)
            server.profiles = "".join(f"<{user}>{text}</{user}>" for user, text in profiles.items())
            server.users = "".join(
                f"<{user}><password/><networks><ip>127.0.0.1</ip></networks><profile>{user}</profile>"
                f"<quota>default</quota></{user}>"
                for user in profiles
            )
            started[name] = server.start()
        return started[name]

    yield start
    for server in started.values():
        server.kill()


@pytest.fixture
def engine(profiled, engine_name, home):
    engine = Engine(profiled(engine_name), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    return engine


@pytest.mark.parametrize("user", ["empty", "extreme", "short", "cached", "paged", "careful", "stable", "verbose"])
def test_the_profile_of_the_node(engine, start_node, xid, user):
    if engine.is_old and user in NEWER:
        pytest.skip("18.16 lacks these settings")
    source = engine.make("source", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    pair = Pair(engine)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {pair.here} AS SELECT * FROM {source}")
    client = Client(start_node(engine, "sqlite", clickhouse_user=user).url, headers={"X-ClickHouse-User": user})
    client.prepared(xid, INSERT.format(source), ROW)
    client.commit(xid).ok()
    assert (engine.count(source), engine.count(pair.here)) == (1, 1)


def test_a_time_limit_is_named(engine, start_node, xid):
    table = engine.make("t", "k UInt64", "ENGINE = MergeTree ORDER BY k")
    client = Client(start_node(engine, "sqlite", clickhouse_user="hasty").url, headers={"X-ClickHouse-User": "hasty"})
    client.begin(xid).ok(201)
    slow = f"INSERT INTO {table} SELECT number + sleep(0.4) FROM numbers(8)"
    assert "Code: 159" in client.write(xid, slow, max_block_size=1).fails("CLICKHOUSE_REJECTED").error["message"]


def test_a_constraint_is_reported_at_the_start(only_26, engine, home):
    node = servers.Chxad(home, "n1", f"sqlite:{home}/chxa.db", engine.server, {"clickhouse_user": "asynchronous"})
    node.spawn()
    try:
        until(lambda: re.search("needs a profile of its own.*async_insert", node.log_tail()), node.log_tail)
        assert not node.is_up()
    finally:
        node.kill()


@pytest.mark.parametrize(
    ("account", "caller", "batch"),
    [("quorate", "quorate", False), ("quorate", "default", False), ("default", "quorate", True)],
)
def test_a_quorum_in_a_profile(engine, start_node, xid, account, caller, batch):
    pair = Pair(engine)
    client = Client(start_node(engine, "sqlite", clickhouse_user=account).url, headers={"X-ClickHouse-User": caller})
    assert client.written(xid, INSERT.format(pair.here), ROW, batch=batch).json.get("batched", False) == batch
    pair.holds_up(client, xid)


def test_a_profile_in_the_url(engine, start_node, xid):
    pair, client = Pair(engine), Client(start_node(engine, "sqlite").url)
    client.begin(xid).ok(201)
    client.write(xid, INSERT.format(pair.here), ROW).ok()
    client.write(xid, INSERT.format(pair.here), ROW, profile="quorate").ok()
    pair.holds_up(client, xid, rows=2)
    client.begin(f"{xid}:others").ok(201)
    for profile in ["default", "unknown", "short", "extreme"] + ([] if engine.is_old else ["paged", "cached"]):
        client.write(f"{xid}:others", INSERT.format(pair.here), ROW, profile=profile).ok()


def test_other_profiles_of_callers(only_26, engine, start_node, xid):
    node, insert = start_node(engine, "sqlite"), INSERT.format(Pair(engine).here)
    for user in ("cached", "short"):
        Client(node.url, headers={"X-ClickHouse-User": user}).prepared(f"{xid}:{user}", insert, ROW)
    client = Client(node.url, headers={"X-ClickHouse-User": "sequential"})
    client.begin(xid).ok(201)
    client.write(xid, insert, ROW).fails("SETTING_REFUSED")
    client.write(xid, insert, ROW, insert_quorum_parallel=1).ok()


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
    for refused in (client.write(xid, INSERT.format(replicated), ROW), client.prepare(f"{xid}:before")):
        assert "lazy_load_tables" in refused.fails("TARGET_UNSUPPORTED").error["message"]
    client.commit(xid).ok()
    assert engine.count(plain) == 1
