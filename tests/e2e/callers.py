# SPDX-License-Identifier: Apache-2.0
"""A server with ordinary users and roles, and the ways to send one INSERT to it: directly, or through chxad."""

import itertools
import urllib.parse

import pytest

import servers
import versions
from clickhouse_http import ask
from tables import Engine

PLAIN = "ENGINE = MergeTree ORDER BY k"
WAYS = ("direct", "clickhouse", "writes", "batch", "implicit")
_numbers = itertools.count()


def user(name, grants=(), more=""):
    rights = "".join(f"<query>GRANT {grant}</query>" for grant in grants)
    return (
        f"<{name}><password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota>"
        f"{more}{f'<grants>{rights}</grants>' if grants else ''}</{name}>"
    )


def users(is_old):
    """ann is an ordinary user, and so is homer, who has a default database. rob has his rights from two roles."""
    if is_old:
        return user("ann")
    roles = {"writer": "INSERT, SELECT", "reader": "SELECT"}
    return (
        user("ann", ["INSERT, SELECT ON *.*", "CREATE TEMPORARY TABLE ON *.*", "TABLE ENGINE ON Memory"])
        + user("homer", ["INSERT ON *.*"], "<default_database>dbhome</default_database>")
        + user("rob", roles)
        + "</users><roles>"
        + "".join(f"<{name}><grants><query>GRANT {on} ON *.*</query></grants></{name}>" for name, on in roles.items())
        + "</roles><users>"
    )


@pytest.fixture
def engine(lab, engine_name, home):
    versions.skip_unless_users(versions.CHOSEN)

    def make():
        is_old = engine_name == "18.16"
        kind = servers.ClickHouse18 if is_old else servers.ClickHouse26
        server = kind(lab.folder / f"callers-{engine_name}", lab.zookeeper)
        server.users = users(is_old)
        return server

    engine = Engine(lab._once(f"callers {engine_name}", make), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    return engine


@pytest.fixture
def node(engine, start_node):
    return start_node(engine, "sqlite", implicit_transactions="true")


def new_name():
    return f"s{next(_numbers)}"


def post(url, path, body, parameters, headers=None):
    """A list stands for a parameter that is repeated."""
    return ask(url, path=f"{path}?{urllib.parse.urlencode(parameters, doseq=True)}", body=body, headers=headers)


def insert(way, engine, node, statement, rows=b"", headers=None, **parameters):
    """Sends one INSERT, and commits it if it succeeds. Returns its reply."""
    if way in ("direct", "implicit"):
        url = engine.server.url if way == "direct" else node.url
        return post(url, "/", statement.encode() + b"\n" + rows, parameters, headers)
    xid, login = new_name(), {"user": parameters.get("user", "default")}
    path = f"/v1/transactions/{xid}"
    assert ask(node.url, "PUT", path, b'{"batch": true}' if way == "batch" else None, **login).status == 201
    if way == "clickhouse":
        reply = post(node.url, "/", statement.encode() + b"\n" + rows, {"chxa_txn": xid, **parameters}, headers)
    else:
        reply = post(node.url, f"{path}/writes", rows, {"query": statement, **parameters}, headers)
    ask(node.url, path=f"{path}/{'commit' if reply.status == 200 else 'rollback'}", body=b"", **login).ok()
    return reply


def taken(engine, table):
    """The table's rows. It is empty afterwards."""
    rows = sorted(engine.server.query(f"SELECT * FROM {table}", raw=True).splitlines())
    engine.query(f"TRUNCATE TABLE {table}")
    return rows


def refused(reply, *phrases):
    assert reply.status >= 400 and all(phrase.encode() in reply.body for phrase in phrases), reply
    return reply
