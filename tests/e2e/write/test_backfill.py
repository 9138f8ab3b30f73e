# SPDX-License-Identifier: Apache-2.0
"""A statement that reads has only its transaction's time limit, shows its progress, and stops with its write."""

import concurrent.futures
import re
import socket

import pytest

from callers import PLAIN
from inbox_users import engine, inboxes, statements, wait_for_no_inbox  # noqa: F401
from rest import Client, split_url, until
from skipping import Skipping

OWN = "chxa"


def endless(table):
    return f"INSERT INTO {table} SELECT number FROM numbers(9000000) WHERE NOT sleep(0.2) SETTINGS max_block_size = 10"


def login(engine, user):
    if user != OWN:
        return {"X-ClickHouse-User": user}
    return {"X-ClickHouse-User": OWN, "X-ClickHouse-Key": "secret"} if engine.server.account else {}


def sent(node, headers, xid, statement, version="1.1"):
    """A connection with the write on it."""
    target = Client.path(xid, "writes", query=statement)
    fields = "".join(f"{name}: {value}\r\n" for name, value in {"Host": "a", "Content-Length": 0, **headers}.items())
    connection = socket.create_connection(split_url(node.url), timeout=120)
    connection.sendall(f"POST {target} HTTP/{version}\r\n{fields}\r\n".encode())
    return connection


def wait_for_end(engine):
    until(lambda: not statements(engine), "the statement still runs", seconds=60)
    wait_for_no_inbox(engine)


@pytest.mark.parametrize("user", ["ann", *(pytest.param(one, marks=pytest.mark.slow) for one in (OWN, "single"))])
def test_progress_and_rollback(engine, start_node, xid, user):
    if engine.is_old and user == "single":
        pytest.skip("18.16 has no such user")
    node, table = start_node(engine, "sqlite"), engine.make("t", "k UInt64", PLAIN)
    client = Client(node.url, headers=login(engine, user))
    assert client.begin(xid).ok(201)["state"] == "Initialized"
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        written = pool.submit(client.write, xid, endless(table), write_id="w")
        try:
            until(lambda: written.done() or client.get(xid).ok().json.get("progress"), seconds=60)
            assert re.fullmatch(
                r"write w: [\d ]+ (of about [\d ]+ )?rows read, [\d ]+ written, after .*", client.get(xid)["progress"]
            )
            assert "write w: " in client.list().ok()["transactions"][0]["progress"]
            assert b"rows read" in client.request("GET", f"/ui/transactions/{xid}").ok().body
        finally:
            assert client.rollback(xid).ok()["state"] == "Aborted"
        written.result().fails("WRONG_STATE")
    assert not client.get(xid).json.get("progress")
    wait_for_end(engine)


@pytest.mark.parametrize("user", ["ann", pytest.param(OWN, marks=pytest.mark.slow)])
def test_kill_query_is_not_a_reason_to_try_again(only_26, engine, start_node, xid, user):
    node, table = start_node(engine, "sqlite"), engine.make("t", "k UInt64", PLAIN)
    client = Client(node.url, headers=login(engine, user))
    client.begin(xid).ok(201)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        written = pool.submit(client.write, xid, endless(table))
        try:
            until(lambda: written.done() or client.get(xid).ok().json.get("progress"), seconds=60)
            engine.query("KILL QUERY WHERE query_id LIKE 'chxa:write:%' SYNC")
            error = written.result(60).fails("CLICKHOUSE_REJECTED").error
        finally:
            client.rollback(xid).ok()
    assert "Code: 394" in error["message"]
    assert not error["retryable"]
    wait_for_end(engine)


def test_only_the_transactions_time_limit_applies(engine, start_node, xid):
    node, table = start_node(engine, "sqlite", kind=Skipping), engine.make("t", "k UInt64", PLAIN)
    clients = {xid + user: Client(node.url, headers=login(engine, user)) for user in ("ann", OWN)}
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        for name, client in clients.items():
            client.begin(name).ok(201)
        writes = [pool.submit(client.write, name, endless(table)) for name, client in clients.items()]
        try:
            until(lambda: len(statements(engine)) == len(clients), seconds=60)
            node.skip(23 * 3600)
            for name, client in clients.items():
                until(lambda name=name, client=client: "after 23h" in (client.get(name)["progress"] or ""), seconds=60)
            assert len(statements(engine)) == len(clients)
        finally:
            node.skip(24 * 3600)
        for write in writes:
            write.result().fails("WRONG_STATE")
    for name, client in clients.items():
        until(lambda name=name, client=client: "transaction time-out" in (client.get(name)["reason"] or ""))
    wait_for_end(engine)


@pytest.mark.slow
def test_a_lost_client_stops_it(engine, start_node, xid):
    node, table = start_node(engine, "sqlite"), engine.make("t", "k UInt64", PLAIN)
    headers = login(engine, "ann")
    client = Client(node.url, headers=headers)
    client.begin(xid).ok(201)
    ways = [(headers, "1.1"), ({**headers, "Connection": "close"}, "1.1"), (headers, "1.0")]
    connections = [sent(node, fields, xid, endless(table), version) for fields, version in ways]
    until(lambda: len(statements(engine)) == len(ways), seconds=60)
    for connection in connections:
        connection.close()
    wait_for_end(engine)

    # One that has only shut its side still gets its answer.
    slow = f"INSERT INTO {table} SELECT number FROM numbers(3) WHERE NOT sleep(1) SETTINGS max_block_size = 1"
    with sent(node, headers, xid, slow) as connection, connection.makefile("rb") as answer:
        connection.shutdown(socket.SHUT_WR)
        assert b"HTTP/1.1 200 " in answer.read()
    client.commit(xid).ok()
    assert engine.count(table) == 3


@pytest.mark.slow
def test_a_stop_of_chxad_stops_it(engine, start_node, xid):
    node, table = start_node(engine, "sqlite", stop_timeout_ms=100), engine.make("t", "k UInt64", PLAIN)
    connections = []
    for user in ("ann", OWN):
        Client(node.url, headers=login(engine, user)).begin(xid + user).ok(201)
        connections.append(sent(node, login(engine, user), xid + user, endless(table)))
    until(lambda: len(statements(engine)) == 2, seconds=60)
    assert node.stop() == 0
    until(lambda: not statements(engine), "a statement still runs", seconds=60)
    for connection in connections:
        connection.close()
    node.start()
    assert inboxes(engine) == []


@pytest.mark.slow
def test_a_start_does_not_wait_for_the_statements_of_a_killed_chxad(engine, start_node, xid):
    node, table = start_node(engine, "sqlite"), engine.make("t", "k UInt64", PLAIN)
    connections = []
    for user in ("ann", OWN):
        Client(node.url, headers=login(engine, user)).begin(xid + user).ok(201)
        connections.append(sent(node, login(engine, user), xid + user, endless(table)))
    until(lambda: len(statements(engine)) == 2, seconds=60)
    node.kill()
    try:
        node.start()
        assert inboxes(engine) == []
        until(lambda: not any(OWN in one.split(":", 2)[2] for one in statements(engine)), seconds=60)
    finally:
        engine.query("KILL QUERY WHERE query_id LIKE 'chxa:write:%' SYNC")
        for connection in connections:
            connection.close()
    assert engine.count(table) == 0


@pytest.mark.slow
def test_relayed(start_pair, xid):
    """The other node passes on the rows' count, the progress, and the loss of its client."""
    (owners, _), (owner, other) = start_pair(forward="true")
    table, client = owners.make("t", "k UInt64", PLAIN), Client(other.url)
    Client(owner.url).begin(xid).ok(201)
    assert client.write(xid, f"INSERT INTO {table} SELECT * FROM numbers(3)").ok()["rows"] == 3
    with sent(other, {}, xid, endless(table)):
        until(lambda: client.get(xid).ok()["progress"], seconds=60)
    wait_for_end(owners)
    client.commit(xid).ok()
    assert owners.count(table) == 3
