# SPDX-License-Identifier: Apache-2.0
"""The caller's max_partition_size_to_drop holds, as in a direct REPLACE PARTITION."""

import pytest

import servers
from callers import user
from clickhouse_http import ask
from days import COLUMNS, LAYOUT, begin, deleter, held, insert, make, old, rows, staged
from native_clients import driver, port_of, refusal
from rest import Client
from sql_session import Session
from tables import Engine

pytestmark = pytest.mark.slow

LIMIT = "max_partition_size_to_drop"
PROFILES = f"<careful><{LIMIT}>1</{LIMIT}><constraints><{LIMIT}><readonly/></{LIMIT}></constraints></careful>"
USERS = user("ann", ["SELECT, INSERT, ALTER DELETE ON *.*"]).replace("<profile>default", "<profile>careful")
ANN = {"X-ClickHouse-User": "ann"}


@pytest.fixture
def guarded(lab, home):
    server = servers.clickhouse("25.8", home / "clickhouse", lab.zookeeper)
    server.users, server.profiles = USERS, PROFILES
    engine = Engine(server.start(), "db")
    engine.create()
    yield engine
    server.kill()


def assert_blocked(client, xid, limit):
    assert f"{LIMIT} is {limit} for the write" in client.commit(xid).fails("BLOCKED").error["message"]
    client.rollback(xid).ok()


def test_that_of_a_profile_at_each_entrance(guarded, start_node):
    native = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{guarded.server.tcp_port}"}
    node = start_node(guarded, "sqlite", implicit_transactions="true", **native)
    table, other = make(guarded, "t"), make(guarded, "other")
    assert (
        ask(guarded.server.url, body=f"ALTER TABLE {table} REPLACE PARTITION 1 FROM {other}", user="ann").exception
        == 359
    )
    client = Client(node.url, headers=ANN)
    for value in ("1", "written", "all"):
        assert_blocked(client, staged(client, table, value, rows(1, 1)), 1)
    client.write(begin(client), insert(table), overwrite="1", **{LIMIT: 0}).fails("CLICKHOUSE_REJECTED")
    statement = f"INSERT INTO {table} SETTINGS chxa_overwrite = '1' VALUES"
    session = Session(node, user="ann")
    assert LIMIT.encode() in session.send(f"{statement} (1, 1, 0)").body
    session.begin().run(f"{statement} (1, 1, 0)")
    assert LIMIT.encode() in session.send("COMMIT").body
    assert LIMIT in refusal(driver(port_of(node), guarded, user="ann"), statement, [(1, 1, 0)]).message
    client.commit(staged(client, table, "4", rows(1, 4))).ok()  # it drops nothing
    assert held(guarded, table) == {**old(1, 2, 3), (4, 1): 3}
    node.stop()


def test_that_of_a_write_lasts_until_the_commit(engine, store_name, start_node, only_26):
    node = start_node(engine, store_name)
    client, table, behind = deleter(node.url), make(engine, "t"), make(engine, "behind")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {behind} AS SELECT * FROM {table}")
    client.commit(staged(client, table, "1", rows(1, 1), views="overwrite", **{LIMIT: 5000})).ok()
    in_url, in_clause = staged(client, table, "2", views="overwrite", **{LIMIT: 5000}), begin(client)
    statement = f"INSERT INTO {table} SETTINGS {LIMIT} = '5Ki' FORMAT TSV"
    client.write(in_clause, statement, overwrite="2", views="overwrite", allow_empty=1).ok()
    session = Session(node, user="admin")
    session.run(f"SET {LIMIT} = 6000")
    in_session = staged(client, table, "2", views="overwrite", session_id=session.parameters["session_id"])
    client.prepare(in_url).ok()
    node.stop()

    engine.query(f"INSERT INTO {behind} SELECT 2, 9, rand64() FROM numbers(2000)")
    client = deleter(start_node(engine, store_name).url)
    for xid, limit in ((in_url, 5000), (in_clause, 5120), (in_session, 6000)):
        assert_blocked(client, xid, limit)
    assert held(engine, table) == {(1, 1): 3, **old(2, 3)}


def test_on_another_shard(start_shards, only_26):
    shards = start_shards(users=USERS, profiles=PROFILES)
    client, table = Client(shards.nodes[0].url, headers=ANN), shards.make("t", COLUMNS, LAYOUT)
    shards.engines[1].query(insert(shards.table("t_local")), rows(0, 1))
    for prepares in (False, True):
        xid = staged(client, table, "written", rows(1, 1, n=1))
        if prepares:
            client.prepare(xid).ok()
        assert_blocked(client, xid, 1)
    assert shards.counts("t_local") == [0, 3]
