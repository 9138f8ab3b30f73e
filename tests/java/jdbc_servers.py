# SPDX-License-Identifier: Apache-2.0
"""Fixtures for the JDBC tests: chxad has an account of its own, and the programs log in as an ordinary user."""

import base64

import pytest

import servers
from conftest import OLDEST, compile_programs, converse
from rest import Client, until
from tables import Engine

DATABASE = "dbjdbc"
USER, PASSWORD = "app", "p&w d"
GRANTS = {
    USER: [f"SELECT, INSERT, ALTER, TRUNCATE ON {database}.*" for database in (DATABASE, f"{DATABASE}_other")]
    + [f"SELECT ON chxa_s_by_{USER}.*"],
    "narrow": [f"INSERT(n, at) ON {DATABASE}.times"],
}


def user_xml(name, grants):
    rights = "".join(f"<query>GRANT {grant}</query>" for grant in grants)
    return (
        f"<{name}><password>{PASSWORD.replace('&', '&amp;')}</password><networks><ip>::/0</ip></networks>"
        f"<profile>default</profile><quota>default</quota><grants>{rights}</grants></{name}>"
    )


@pytest.fixture
def secured_server(lab, engine_name):
    def make():
        server = servers.KINDS[engine_name](lab.folder / f"jdbc-{engine_name}")
        server.users = "".join(user_xml(name, grants) for name, grants in GRANTS.items())
        return server

    return lab._once(f"jdbc {engine_name}", make)


@pytest.fixture
def engine(secured_server):
    """With the tables a and b (n Int64, s String), in its database and in a second one."""
    engines = [Engine(secured_server, database) for database in (DATABASE, f"{DATABASE}_other")]
    for one in engines:
        one.drop()
        one.create()
        for name in "ab":
            one.make(name, "n Int64, s String", "ENGINE = MergeTree PARTITION BY intDiv(n, 1000000) ORDER BY n")
    engines[0].clean_staged()
    return engines[0]


@pytest.fixture
def secured_node(engine, home, start_node):
    """secured_node(store_name, **options): starts chxad."""
    (home / "password").write_text("secret")
    account = {"clickhouse_user": "chxa", "clickhouse_password_file": home / "password"}
    return lambda store_name="sqlite", **options: start_node(engine, store_name, **account, **options)


@pytest.fixture
def node(secured_node):
    return secured_node()


def as_user(node):
    pair = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    return Client(node.url, headers={"Authorization": f"Basic {pair}"})


def steps_at(node):
    client = as_user(node)

    def the_open_one():
        (record,) = client.list(state="Initialized").ok()["transactions"]
        return record["xid"]

    def roll_back():
        xid = the_open_one()
        client.request("POST", client.path(xid, "rollback", reason="a bad day")).ok()
        return xid

    def begin_anew():
        xid = roll_back()
        client.forget(xid).ok()
        client.begin(xid).ok(201)

    def wait_for_a_time_out():
        """Of two transactions, one after the other: the program's own would have been first."""
        for _ in range(2):
            xid = f"idle-{len(client.list().ok()['transactions'])}"
            client.begin(xid).ok(201)
            until(lambda xid=xid: client.get(xid)["state"] == "Aborted", "a time-out", pause=0.2)

    return {
        "roll back what is open": roll_back,
        "commit what is open": lambda: client.commit(the_open_one()).ok(),
        "begin anew what is open": begin_anew,
        "wait for an idle time-out": wait_for_a_time_out,
    }


def nothing_open(node):
    assert Client(node.url).list(unfinished=1).ok()["transactions"] == []


@pytest.fixture(scope="module")
def calls_classes(jars, flink):
    return compile_programs("jdbc_calls", f"{jars['jdbc']}:{jars['core']}:{flink(OLDEST)}")


@pytest.fixture
def calls(calls_classes, engine):
    """calls(nodes' addresses, class, word…): runs a program of jdbc_calls, and returns its output."""

    def run_program(nodes, *words, steps=None, zone="America/St_Johns"):
        given = {"nodes": nodes, "clickhouse": engine.server.url, "database": DATABASE, "user": USER}
        given |= {"password": PASSWORD, "user.timezone": zone, "org.slf4j.simpleLogger.defaultLogLevel": "off"}
        options = [f"-D{name}={value}" for name, value in given.items()]
        return converse([*options, "-cp", calls_classes, *map(str, words)], [engine], steps)

    return run_program
