# SPDX-License-Identifier: Apache-2.0
"""A column whose type is behind a setting is committed, or else refused before the decision."""
import pytest

import servers
import versions
from fixtures import sqlite as store_name  # noqa: F401
from rest import Client
from tables import Engine

SETTING = "allow_experimental_time_series_aggregate_functions"
STATE = "AggregateFunction(timeSeriesLastTwoSamples, DateTime, Float64)"
FORBIDS = f"<forbids><constraints><{SETTING}><readonly/></{SETTING}></constraints></forbids>"
FORBIDDEN = "<forbidden><password/><networks><ip>::/0</ip></networks><profile>forbids</profile></forbidden>"

pytestmark = [pytest.mark.versions(since="25.8"), pytest.mark.parametrize("engine_name", ["26.12"])]


def make(engine, name, kind="MergeTree", state=STATE):
    table = engine.table(name)
    engine.query(f"CREATE TABLE {table} (k UInt8, a {state}) ENGINE = {kind} ORDER BY k", settings={SETTING: 1})
    return table


def insert(table):
    return f"INSERT INTO {table} (k) SETTINGS {SETTING} = 1 FORMAT TSV"


@pytest.mark.sample(1)
@pytest.mark.parametrize("replicated", [False, True], ids=["plain", "replicated"])
def test_it_is_committed_after_a_restart(engine, node, xid, replicated):
    kind = f"ReplicatedMergeTree('/gated/{engine.database}', 'r1')" if replicated else "MergeTree"
    table, target = make(engine, "t", state=f"Array({STATE})"), make(engine, "rollup", kind)
    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS SELECT k FROM {table}", settings={SETTING: 1}
    )
    Client(node.url).prepared(xid, insert(table), b"1\n")
    node.kill()
    Client(node.start().url).commit(xid).ok()
    assert (engine.count(table), engine.count(target)) == (1, 1)


def test_it_is_converted(engine, client, xid):
    table = make(engine, "t")
    engine.query(f"ALTER TABLE {table} ADD INDEX i k TYPE minmax", settings={SETTING: 1})
    client.prepared(xid, insert(table), b"1\n")
    engine.query(f"ALTER TABLE {table} DROP INDEX i", settings={SETTING: 1})
    assert client.commit(xid).ok()["converted_to"]
    assert engine.count(table) == 1


@pytest.mark.slow
def test_a_constraint_forbids_the_setting(engine_name, home, start_node, xid):
    versions.skip_unless_users(versions.CHOSEN)
    server = servers.ClickHouse26(home / "forbids")
    server.profiles, server.users = FORBIDS, FORBIDDEN
    try:
        engine = Engine(server.start(), "default")
        table = make(engine, "t")
        node = start_node(engine, "sqlite", clickhouse_user="forbidden")
        client = Client(node.url)
        if versions.numbers(server.version) >= (26, 12):  # it checks the scratch table's types too
            client.begin(xid).ok(201)
            refused = [client.write(xid, f"INSERT INTO {table} (k) FORMAT TSV", b"1\n")]
        else:
            client.written(xid, f"{table} (k)", b"1\n")
            refused = [client.prepare(xid), client.commit(xid)]
        for answer in refused:
            assert "time_series_aggregate_functions" in answer.fails("TARGET_UNSUPPORTED").error["message"]
        client.rollback(xid).ok()
        assert engine.count(table) == 0
        node.stop()
    finally:
        server.stop()
