# SPDX-License-Identifier: Apache-2.0
"""A setting against stray INSERTs stops no read, and no INSERT gets past it."""

import itertools

import pytest

from clickhouse_http import ask
from clients import CLIENTS, java_client
from dashboards import USERS, check_driver, engine, node  # noqa: F401
from python_package import connect


def form(**fields):
    parts = (f'--B\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{text}\r\n' for name, text in fields.items())
    return {"headers": {"Content-Type": "multipart/form-data; boundary=B"}, "body": "".join(parts) + "--B--\r\n"}


@pytest.mark.slow
@pytest.mark.both_pairs
def test_python(engine, node):
    """The driver sends large parameters as a form."""
    for name, url in itertools.product(USERS, (engine.server.url, node.url)):
        client = connect(url, engine, username=name)
        for ids in ([7], list(range(5000))):
            assert client.query("SELECT n FROM t WHERE n IN {ids:Array(UInt32)}", {"ids": ids}).result_rows == [(7,)]
        assert ask(url, user=name, **form(query="SELECT 1")).ok().body == b"1\n"


@pytest.mark.slow
def test_java(engine, node):
    program = CLIENTS / "reader" / "Dashboard.java"
    check_driver(["java", "-cp", f"{java_client()}/target/dependency/*", program], engine, node)


def test_a_request_without_a_statement_needs_no_login(engine, node):
    for method, path in itertools.product(("GET", "HEAD"), ("/", "/replicas_status", "/play")):
        request = (method, path, None, {"X-ClickHouse-User": "nobody"})
        assert ask(node.url, *request).status == ask(engine.server.url, *request).status, request
    assert ask(node.url, "GET", query="SELECT 1", user="nobody").exception == 516


@pytest.mark.both_pairs
@pytest.mark.versions
def test_no_insert_gets_past(engine, node):
    table = engine.table("t")
    for name, clause in itertools.product(USERS, ("", "SETTINGS readonly = 0")):
        insert = f"INSERT INTO {table} {clause} VALUES (1)"
        for more in ({}, {"readonly": 0}, {"profile": "level0"}, {"session_id": "s"}):
            requests = [
                form(query=insert, **more),
                form(query=insert, user="level0") | more,
                form(param_a=1, **more) | {"query": insert},
                {"method": "GET", "query": insert} | more,
                {"method": "HEAD", "query": insert} | more,
            ]
            if "proxy" in node.options or name != "level0":  # or it is an implicit transaction
                requests.append({"body": insert} | more)
            for request in requests:
                reply = ask(node.url, user=name, **request)
                assert reply.status >= 400 and (b"readonly" in reply.body or not reply.body), (name, request, reply)
    assert engine.count(table) == 1
    ask(engine.server.url, user="level0", **form(query=insert)).ok()
    assert engine.count(table) == 2


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("access", ["clickhouse", "none"])
def test_a_reader_who_has_just_become_a_writer(engine, start_node, access):
    node = start_node(engine, "sqlite", proxy="reads", access=access, access_cache_ms=3_600_000)
    keeper = {"user": "keeper"}
    engine.query("CREATE USER OR REPLACE rita SETTINGS readonly = 1", settings=keeper)
    engine.query("GRANT INSERT ON db*.* TO rita", settings=keeper)
    ask(node.url, body="SELECT 1", user="rita").ok()
    ask(node.url, body="SELECT 1 SETTINGS max_threads = 7", user="level0").ok()
    engine.query("ALTER USER rita SETTINGS readonly = 0", settings=keeper)
    insert = {"body": f"INSERT INTO {engine.table('t')} VALUES (1)", "user": "rita"}
    assert ask(node.url, **insert).exception == 164
    ask(engine.server.url, **insert).ok()
