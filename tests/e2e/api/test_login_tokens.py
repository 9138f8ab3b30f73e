# SPDX-License-Identifier: Apache-2.0
"""A login has the rights of its password, which may be a token with fewer grants than its user.

No whole server of the tests has tokens. So a proxy logs such a password in as a user who may only read,
and shows chxad a system.users with the column for tokens.
"""

import contextlib
import re

import pytest

import servers
from callers import PLAIN
from clickhouse_http import ask
from guarded_server import basic
from inbox_users import KEEPER, engine  # noqa: F401
from native_clients import driver, port_of, refusal
from recorder import Recorder
from rest import Client
from sql_session import Session, insert, keys

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
ACCESS_DENIED = 497
TOKEN = re.compile(rb"X-ClickHouse-User: \w+\r\nX-ClickHouse-Key: token\r\n")


class Tokens(Recorder):
    version = b"25.8.2.1"  # that the server reports

    def passed(self, way, data, source, to):
        if way == "up":
            data = TOKEN.sub(b"X-ClickHouse-User: reading\r\nX-ClickHouse-Key: token\r\n", data)
            data = data.replace(b"system.users", b"dbtokens.all")
        else:
            data = data.replace(b"25.8.2.1", self.version).replace(b"as reading", b"as account")  # see currentUser()
        return super().passed(way, data, source, to)


@pytest.fixture
def proxy(engine, table):
    for statement in (
        "CREATE USER OR REPLACE account, wanda IDENTIFIED BY 'first', BY 'second', BY 'token'",
        "CREATE USER OR REPLACE reading IDENTIFIED BY 'first', BY 'token'",
        "CREATE USER OR REPLACE narrow IDENTIFIED BY 'first'",
        *(f"{grant} TO account" for grant in servers.documented_grants()),
        "GRANT SELECT, INSERT, ALTER DELETE ON db*.* TO wanda",
        f"GRANT INSERT(k) ON {engine.table('t')} TO narrow",
        "GRANT SELECT ON *.* TO reading",
        "CREATE DATABASE IF NOT EXISTS dbtokens",
        "CREATE OR REPLACE VIEW dbtokens.all AS SELECT *,"
        " arrayMap(i -> if(i = 3, 'SELECT ON *.*', ''), arrayEnumerate(auth_type)) AS auth_grants FROM system.users",
    ):
        engine.query(statement, settings=KEEPER)
    with contextlib.closing(Tokens(engine.server.http_port)) as proxy:
        yield proxy


@pytest.fixture
def table(engine):
    table = engine.make("t", "k UInt64, note String", PLAIN)
    engine.query(f"INSERT INTO {table} (k) VALUES (1)")
    return table


@pytest.fixture
def node(engine, proxy, start_node, home):
    (home / "password").write_text("first")
    login = {"clickhouse_user": "account", "clickhouse_password_file": home / "password"}
    native = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{engine.server.tcp_port}"}
    return start_node(engine, "sqlite", clickhouse=proxy.url, **login, **native)


def login(node, user, password):
    return Client(node.url, headers=basic(user, password))


def write(client, xid, table, key):
    client.write(xid, f"INSERT INTO {table} (k) FORMAT TSV", b"%d\n" % key).ok()


def prepared(client, xid, table, key, **options):
    client.begin(xid, **options).ok(201)
    write(client, xid, table, key)
    client.prepare(xid).ok()


def test_a_token_of_the_account_is_not_the_node(engine, node, table):
    statements = (
        f"ALTER TABLE {table} DROP PARTITION tuple()",
        f"TRUNCATE TABLE {table}",
        f"INSERT INTO {table} (k) VALUES (2)",
    )
    for statement in statements:
        session = Session(node, user="account", password="token").begin()
        session.fails(statement, number=ACCESS_DENIED)
        session.run("ROLLBACK")
    prepared(login(node, "account", "first"), "nodes", table, 3)
    login(node, "account", "token").rollback("nodes").fails("ACCESS_DENIED")
    assert keys(engine, table) == [1]

    login(node, "account", "second").rollback("nodes").ok()
    Session(node, user="account", password="second").begin().run(*statements[1:], "COMMIT")
    assert keys(engine, table) == [2]


def test_a_token_of_a_writer_cannot_end_its_transaction(engine, node, table):
    first, second, token = (login(node, "wanda", password) for password in ("first", "second", "token"))
    first.begin("open", batch=True).ok(201)
    write(first, "open", table, 2)
    prepared(first, "waits", table, 3, sink="job", epoch=1)
    token.prepare("open").fails("ACCESS_DENIED")
    for xid in "open", "waits":
        token.commit(xid).fails("ACCESS_DENIED")
        assert "this password of user wanda" in token.rollback(xid, wait_ms=0).fails("ACCESS_DENIED").error["message"]
    for verb in "COMMIT", "ROLLBACK":
        refused = ask(node.url, body=f"{verb} PREPARED 'waits'", user="wanda", password="token")
        assert refused.exception == ACCESS_DENIED
    assert [one["error"]["code"] for one in token.recover("job", 2).ok()["transactions"]] == ["ACCESS_DENIED"]
    assert [token.get(xid)["state"] for xid in ("open", "waits")] == ["Initialized", "Prepared"]

    second.rollback("open").ok()
    second.commit("waits").ok()
    token.forget("waits").fails("ACCESS_DENIED")
    second.forget("waits").ok()
    assert keys(engine, table) == [1, 3]


@pytest.mark.parametrize("version", [b"26.9.2.1", b"whatever"])
def test_after_a_restart(engine, proxy, node, table, version):
    """The node no longer knows who has written. A user's only password needs no grant on the whole table."""
    prepared(login(node, "wanda", "first"), "wandas", table, 2)
    prepared(login(node, "narrow", "first"), "narrows", table, 3)
    node.stop()
    proxy.version = version
    node.start()
    login(node, "wanda", "token").rollback("wandas").fails("ACCESS_DENIED")
    login(node, "wanda", "second").rollback("wandas").ok()
    login(node, "narrow", "first").rollback("narrows").ok()


@pytest.fixture
def newer(proxy, node):
    """A node whose ClickHouse has tokens."""
    node.stop()
    proxy.version = b"26.9.2.1"
    node.start()
    return node


def test_a_token_that_only_reads_changes_nothing(engine, newer, table):
    first, second, token = (login(newer, "wanda", password) for password in ("first", "second", "token"))
    prepared(first, "done", table, 2, sink="job", epoch=1)
    first.commit("done").ok()
    token.forget_sink("job").fails("ACCESS_DENIED")
    token.recover("job", 2).fails("ACCESS_DENIED")
    token.begin("fences", sink="job", epoch=2).fails("ACCESS_DENIED")
    first.begin("empty", sink="job", epoch=1).ok(201)
    for request in token.prepare, token.commit, token.rollback:
        assert "may not insert into any table" in request("empty").fails("ACCESS_DENIED").error["message"]

    job = Session(newer, user="wanda", password="first").begin()
    job.run(insert(table, 3))
    for statement in "SELECT nonsense", insert(table, 9), "BEGIN", "COMMIT", "ROLLBACK":
        job.fails(statement, number=ACCESS_DENIED, password="token")
    job.run("COMMIT")

    free = Session(newer, user="wanda", password="token")
    free.fails("ROLLBACK PREPARED 'empty'", number=ACCESS_DENIED)
    free.fails(insert(table, 9), "any table", number=ACCESS_DENIED, chxa_txn="empty")
    assert free.run(f"SELECT count() FROM {table}").body == b"3\n"
    assert (token.get("empty")["state"], token.sink("job")["epoch"]) == ("Initialized", 1)

    second.recover("job", 2).ok()
    second.forget_sink("job").ok()
    assert keys(engine, table) == [1, 2, 3]


def test_a_token_that_only_reads_changes_nothing_on_the_native_port(engine, newer, table):
    login(newer, "wanda", "first").begin("empty").ok(201)
    named = {"settings": {"chxa_txn": "empty"}}
    token, second = (driver(port_of(newer), engine, user="wanda", password=one) for one in ("token", "second"))
    engine.query("GRANT INSERT ON chxa_s_by_wanda.* TO wanda", settings=KEEPER)
    second.execute(f"INSERT INTO {table} (k) VALUES", [(2,)], **named)
    assert "any table" in str(refusal(token, "SET chxa_rollback = 'empty'"))
    assert "any table" in str(refusal(token, f"INSERT INTO {table} (k) VALUES", [(9,)], **named))
    login(newer, "wanda", "first").commit("empty").ok()
    assert keys(engine, table) == [1, 2]


@pytest.mark.parametrize("grants", [
    ["GRANT INSERT(k) ON {table} TO wanda"],
    ["GRANT ALTER DELETE ON {table} TO wanda"],
    ["GRANT INSERT ON *.* TO wanda", "REVOKE INSERT ON system.* FROM wanda"],
    ["CREATE ROLE OR REPLACE loads", "GRANT INSERT ON db*.* TO loads", "GRANT loads TO wanda",
     "SET DEFAULT ROLE NONE TO wanda"],
], ids=["column", "delete", "partial revoke", "role"])
def test_any_right_to_write_is_enough_and_is_shown_once(engine, proxy, newer, table, grants):
    for statement in "REVOKE ALL ON *.* FROM wanda", *grants:
        engine.query(statement.format(table=table), settings=KEEPER)
    login(newer, "wanda", "second").recover("job", 1).ok()
    assert any("CHECK GRANT" in statement for statement in proxy.take())
    login(newer, "wanda", "second").recover("job", 2).ok()
    assert not any("GRANT" in statement.upper() for statement in proxy.take())


def test_an_account_that_may_not_read_the_users(engine, newer):
    engine.query("REVOKE SELECT ON system.users FROM account", settings=KEEPER)
    login(newer, "wanda", "first").recover("job", 1).ok()
    refusal = login(newer, "wanda", "token").recover("job", 2).fails("ACCESS_DENIED")
    assert "system.users" in refusal.error["message"]


def test_a_user_without_a_token_needs_no_right_to_write(newer):
    login(newer, "reading", "first").begin("reads").ok(201)


def test_the_password_that_has_written_is_not_asked_again(engine, proxy, node, table):
    clients = {2: login(node, "wanda", "first"), 3: login(node, "wanda", "second")}
    for key, client in clients.items():
        prepared(client, f"x{key}", table, key)
    engine.query("REVOKE INSERT, ALTER DELETE ON *.* FROM wanda", settings=KEEPER)
    for key, client in clients.items():
        client.commit(f"x{key}").ok()
    asked = [request for request in proxy.requests if b"User: wanda" in request]
    assert asked and not any(b"CHECK" in request for request in asked)
    assert keys(engine, table) == [1, 2, 3]
