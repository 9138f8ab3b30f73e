# SPDX-License-Identifier: Apache-2.0
"""Prepared means that it can commit: what ClickHouse would hold against an ATTACH is found before."""

import pytest

import servers
from fixtures import sqlite as store_name  # noqa: F401
from kazoo.client import KazooClient
from rest import Client, until
from tables import Engine
from versions import CHOSEN, skip_unless_users

pytestmark = [pytest.mark.parametrize("engine_name", ["26.12"]), pytest.mark.versions]
limits_size = pytest.mark.versions(since="26.9")

COLUMNS, PLAIN = "k UInt32, s String", "ENGINE = MergeTree ORDER BY k"


def rows(*keys):
    return b"".join(b"%d\tx\n" % key for key in keys)


def refuses_insert(engine, table):
    with pytest.raises(servers.ClickHouseError) as refused:
        engine.query(f"INSERT INTO {table} FORMAT TSV", rows(0))
    return str(refused.value)


@pytest.mark.sample(2)
@limits_size
@pytest.mark.parametrize(
    "limit",
    ["max_table_size_rows = 3", "max_table_size_bytes_compressed = 100", "max_table_size_bytes_uncompressed = '1Ki'"],
)
@pytest.mark.parametrize("behind_a_view", [False, True])
def test_over_its_size_limit(engine, client, xid, limit, behind_a_view):
    other, table = engine.make("o", COLUMNS, PLAIN), engine.make("t", COLUMNS, f"{PLAIN} SETTINGS {limit}")
    if behind_a_view:
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {table} AS SELECT * FROM {other}")
    client.written(xid, [other] if behind_a_view else [other, table], rows(1))
    engine.query(f"INSERT INTO {table} FORMAT TSV", rows(*range(500)))
    assert "1016" in refuses_insert(engine, table)
    for end in (client.commit, client.prepare):
        assert limit.split()[0] in end(xid).fails("CLICKHOUSE_REJECTED").error["message"]
    assert (engine.count(other), engine.count(table)) == (0, 500)
    engine.query(f"ALTER TABLE {table} RESET SETTING {limit.split()[0]}")
    client.commit(xid).ok()
    assert (engine.count(other), engine.count(table)) == (1, 501)


@limits_size
def test_only_the_last_part_may_pass_the_limit(engine, client, xid):
    table = engine.make("t", COLUMNS, f"{PLAIN} SETTINGS max_table_size_rows = 3")
    client.written(f"{xid}.two", [table, table], rows(1, 2, 3, 4))
    client.prepare(f"{xid}.two").fails("CLICKHOUSE_REJECTED")
    client.prepared(xid, table, rows(1, 2, 3, 4))
    client.written(f"{xid}.late", table, rows(5))
    client.commit(f"{xid}.late").fails("BUSY")
    client.commit(xid).ok()
    client.commit(f"{xid}.late").fails("CLICKHOUSE_REJECTED")
    assert engine.count(table) == 4


@limits_size
def test_staged_parts_count_uncompressed(engine, client, xid):
    table = engine.make("t", COLUMNS, f"{PLAIN} SETTINGS max_table_size_bytes_uncompressed = '100K'")
    client.written(xid, [table, table], b"1\t" + b"x" * 200_000 + b"\n")
    client.prepare(xid).fails("CLICKHOUSE_REJECTED")


@limits_size
def test_the_copy_has_no_size_limit(engine, client, xid):
    table = engine.make("t", COLUMNS, f"{PLAIN} SETTINGS max_table_size_rows = 3")
    for number in range(5):
        client.written(f"{xid}.{number}", table, rows(1, 2))
        client.commit(f"{xid}.{number}").ok()
        assert engine.count(table) == 2
        engine.query(f"TRUNCATE TABLE {table}")


@pytest.mark.versions(since="26.7")
def test_a_table_that_is_set_read_only(engine, client, xid):
    table = engine.make("t", COLUMNS, PLAIN)
    client.written(xid, table, rows(1))
    engine.query(f"ALTER TABLE {table} MODIFY SETTING table_readonly = true")
    assert "readonly" in refuses_insert(engine, table)
    client.begin(f"{xid}.new").ok(201)
    for answer in (client.prepare(xid), client.write(f"{xid}.new", f"INSERT INTO {table} FORMAT TSV", rows(2))):
        assert "table_readonly" in answer.fails("TARGET_UNSUPPORTED").error["message"]
    engine.query(f"ALTER TABLE {table} RESET SETTING table_readonly")
    client.prepare(xid).ok()
    engine.query(f"ALTER TABLE {table} MODIFY SETTING table_readonly = true")
    assert "nothing of it is visible" in client.commit(xid).fails("BLOCKED").error["message"]
    engine.query(f"ALTER TABLE {table} RESET SETTING table_readonly")
    client.commit(xid).ok()
    assert engine.count(table) == 1


@pytest.mark.slow
def test_a_replica_that_is_read_only(lab, engine, client, xid):
    """An ordinary user's write finds it out, as does the prepare. A client repeats both."""
    path = f"/will-commit/{engine.database}"
    table = engine.make("t", COLUMNS, f"ENGINE = ReplicatedMergeTree('{path}', 'r') ORDER BY k")

    def lose_znodes():
        engine.query(f"DETACH TABLE {table} SYNC")
        zookeeper = KazooClient(lab.zookeeper.address)
        zookeeper.start()
        zookeeper.delete(path, recursive=True)
        zookeeper.stop()
        engine.query(f"ATTACH TABLE {table}")
        assert "readonly" in refuses_insert(engine, table)

    lose_znodes()
    client.begin(f"{xid}-early").ok(201)
    early = client.write(f"{xid}-early", f"INSERT INTO {table} FORMAT TSV", rows(1))
    assert early.fails("CLICKHOUSE_UNAVAILABLE").error["retryable"]
    client.rollback(f"{xid}-early").ok()
    engine.query(f"SYSTEM RESTORE REPLICA {table}")
    client.written(xid, table, rows(1))
    lose_znodes()
    assert "read-only" in client.prepare(xid).fails("CLICKHOUSE_UNAVAILABLE").error["message"]
    engine.query(f"SYSTEM RESTORE REPLICA {table}")
    client.prepare(xid).ok()
    client.commit(xid).ok()
    assert engine.count(table) == 1


@pytest.mark.versions(since="26.7")
def test_a_replica_that_is_loaded_lazily_after_the_prepare(engine, client, xid):
    """Where ClickHouse does not list such a replica, as in 26.7, the blocked commit says what helps."""
    engine.drop()
    engine.query(f"CREATE DATABASE {engine.database} ENGINE = Atomic SETTINGS lazy_load_tables = 1")
    table = engine.make("t", COLUMNS, f"ENGINE = ReplicatedMergeTree('/will-commit/{engine.database}', 'r') ORDER BY k")
    client.prepared(xid, table, rows(1, 2, 3))
    engine.query(f"DETACH DATABASE {engine.database}")
    engine.query(f"ATTACH DATABASE {engine.database}")
    answer = client.commit(xid)
    if engine.rows(f"SELECT 1 FROM system.replicas WHERE database = '{engine.database}'"):
        answer.ok()
    else:
        assert "DETACH and ATTACH" in answer.fails("BLOCKED").error["message"]
        engine.query(f"DETACH TABLE {table} SYNC")
        engine.query(f"ATTACH TABLE {table}")
        until(lambda: client.commit(xid).status == 200, "the commit goes on")
    assert engine.count(table) == 3


class Stingy(servers.ClickHouse26):
    def with_own(self, users_xml):
        more = "<query>GRANT SELECT ON readable.*</query></grants>"
        return super().with_own(users_xml).replace("</grants>", more)


@pytest.mark.versions(since="25.8")
def test_the_account_may_not_insert(engine_name, home, start_node, xid):
    """It may copy the table, but its ATTACH would be denied."""
    skip_unless_users(CHOSEN)
    server = Stingy(home / "stingy").start()
    try:
        engine = Engine(server, "readable")
        engine.create()
        table = engine.make("t", COLUMNS, PLAIN)
        (home / "password").write_text("secret")
        node = start_node(engine, "sqlite", clickhouse_user="chxa", clickhouse_password_file=home / "password")
        client = Client(node.url)
        client.begin(xid).ok(201)
        answer = client.write(xid, f"INSERT INTO {table} FORMAT TSV", rows(1)).fails("TARGET_UNSUPPORTED")
        assert "GRANT SELECT, INSERT, dictGet ON `readable`.*" in answer.error["message"]
        node.stop()
    finally:
        server.stop()


class Limited(servers.ClickHouse26):
    def choose_ports(self):
        super().choose_ports()
        config, limit = self.folder / "config.xml", "<max_table_size_rows>3</max_table_size_rows>"
        config.write_text(config.read_text().replace("</merge_tree>", f"{limit}</merge_tree>"))


@limits_size
def test_a_size_limit_of_the_server(engine_name, home, start_node, xid):
    server = Limited(home / "limited").start()
    try:
        engine = Engine(server, "default")
        table, free = (engine.make(name, COLUMNS, PLAIN) for name in ("t", "free"))
        engine.query(f"ALTER TABLE {free} MODIFY SETTING max_table_size_rows = 0")
        node = start_node(engine, "sqlite")
        client = Client(node.url)
        client.written(xid, [table, table], rows(1, 2, 3, 4))
        client.prepare(xid).fails("CLICKHOUSE_REJECTED")
        client.written(f"{xid}.free", [free, free], rows(1, 2, 3, 4))
        client.commit(f"{xid}.free").ok()
        assert engine.count(free) == 8
        node.stop()
    finally:
        server.stop()
