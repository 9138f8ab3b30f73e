# SPDX-License-Identifier: Apache-2.0
"""A password may be a token with fewer grants than its user. Such a user cannot use transactions.

No whole server of the tests has tokens. So a proxy logs such a password in as a user who may only read,
and shows chxad a system.users with the column for tokens.
"""

import contextlib
import re

import pytest

import servers
from callers import PLAIN
from guarded_server import basic
from inbox_users import KEEPER, engine  # noqa: F401
from native_clients import driver, port_of, refusal
from recorder import Recorder
from rest import Client
from sql_session import Session, insert, keys

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
ACCESS_DENIED = 497
LIMITED = "has a token with limited grants"
TOKEN = re.compile(rb"X-ClickHouse-User: \w+\r\nX-ClickHouse-Key: token\r\n")


class Tokens(Recorder):
    def passed(self, way, data, source, to):
        if way == "up":
            data = TOKEN.sub(b"X-ClickHouse-User: reading\r\nX-ClickHouse-Key: token\r\n", data)
            data = data.replace(b"system.users", b"dbtokens.all")
        else:
            data = data.replace(b"25.8.2.1", b"26.9.2.1").replace(b"as reading", b"as account")  # see currentUser()
        return super().passed(way, data, source, to)


@pytest.fixture
def proxy(engine, table):
    for statement in (
        "CREATE USER OR REPLACE account, wanda IDENTIFIED BY 'first', BY 'second'",
        "CREATE USER OR REPLACE reading IDENTIFIED BY 'first', BY 'token'",
        *(f"{grant} TO account" for grant in servers.documented_grants()),
        "GRANT SELECT, INSERT, ALTER DELETE ON db*.* TO wanda",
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


def give_token(engine, name):
    engine.query(f"ALTER USER {name} ADD IDENTIFIED BY 'token'", settings=KEEPER)


def test_a_token_of_the_account_is_not_the_node(engine, node, table):
    Session(node, user="account", password="second").begin().run(insert(table, 2), "COMMIT")
    give_token(engine, "account")
    prepared(login(node, "account", "first"), "nodes", table, 3)
    Session(node, user="account", password="token").fails("BEGIN", number=ACCESS_DENIED)
    login(node, "account", "token").rollback("nodes").fails("ACCESS_DENIED")
    login(node, "account", "first").commit("nodes").ok()
    assert keys(engine, table) == [1, 2, 3]


def test_a_token_changes_nothing(engine, node, table):
    first, token = (login(node, "wanda", password) for password in ("first", "token"))
    prepared(first, "waits", table, 2, sink="job", epoch=1)
    first.begin("empty").ok(201)
    job = Session(node, user="wanda", password="first").begin()
    job.run(insert(table, 3))
    give_token(engine, "wanda")

    token.forget_sink("job").fails("ACCESS_DENIED")
    token.recover("job", 2).fails("ACCESS_DENIED")
    token.begin("fences", sink="job", epoch=2).fails("ACCESS_DENIED")
    for request in token.prepare, token.commit, token.rollback, token.forget:
        assert LIMITED in request("waits").fails("ACCESS_DENIED").error["message"]
    for statement in "SELECT nonsense", insert(table, 9), "BEGIN", "COMMIT", "ROLLBACK":
        job.fails(statement, number=ACCESS_DENIED, password="token")
    free = Session(node, user="wanda", password="token")
    free.fails("ROLLBACK PREPARED 'waits'", LIMITED, number=ACCESS_DENIED)
    free.fails(insert(table, 9), LIMITED, number=ACCESS_DENIED, chxa_txn="empty")
    assert free.run(f"SELECT count() FROM {table}").body == b"1\n"
    native = driver(port_of(node), engine, user="wanda", password="token")
    assert LIMITED in str(refusal(native, "SET chxa_rollback = 'waits'"))
    assert LIMITED in str(refusal(native, f"INSERT INTO {table} (k) VALUES", [(9,)], settings={"chxa_txn": "empty"}))
    assert (token.get("empty")["state"], token.sink("job")["epoch"]) == ("Initialized", 1)

    job.run("COMMIT")  # its password was checked while the user had no token
    first.commit("waits").ok()
    assert keys(engine, table) == [1, 2, 3]


def test_prepared_rows_of_a_user_with_a_token_can_be_ended(engine, node, table):
    """No password of that user can be told from the token."""
    first, second = (login(node, "wanda", password) for password in ("first", "second"))
    for key in 2, 3:
        prepared(first, f"x{key}", table, key)
    give_token(engine, "wanda")
    assert LIMITED in second.begin("new").fails("ACCESS_DENIED").error["message"]
    second.commit("x2").fails("ACCESS_DENIED")
    engine.query("GRANT INSERT ON chxa.operators TO reading", settings=KEEPER)
    login(node, "reading", "first").commit("x2").ok()
    engine.query("ALTER USER wanda IDENTIFIED BY 'first', BY 'second'", settings=KEEPER)
    second.commit("x3").ok()
    assert keys(engine, table) == [1, 2, 3]


def test_an_account_that_may_not_read_the_users(engine, node):
    engine.query("REVOKE SELECT ON system.users FROM account", settings=KEEPER)
    wanda = login(node, "wanda", "first")
    message = wanda.recover("job", 1).fails("ACCESS_DENIED").error["message"]
    for grant in re.search("GRANT .*", message).group().split(";"):
        engine.query(grant, settings=KEEPER)
    wanda.recover("job", 1).ok()


def test_a_password_is_checked_once(proxy, node):
    for epoch in 1, 2:
        login(node, "wanda", "first").recover("job", epoch).ok()
        assert sum("auth_grants" in statement for statement in proxy.take()) == (epoch == 1)
