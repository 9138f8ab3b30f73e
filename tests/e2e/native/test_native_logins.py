# SPDX-License-Identifier: Apache-2.0
"""Who gets in at the native port, on a server that checks addresses and what clients say of themselves."""

import contextlib
import re
import socket

import pytest

import servers
from callers import user
from clickhouse_http import ask
from native_clients import PLAIN, driver, keys, port_of, refusal, start_native  # noqa: F401
from native_packets import NEWEST, hello, number, text
from proxies import Relay
from rest import Client, split_url, until
from tables import Engine

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine_name", ["25.8"])]


@pytest.fixture
def engine(lab, engine_name, home):
    def make():
        server = servers.clickhouse(engine_name, lab.folder / "logins", lab.zookeeper)
        server.users = user("keeper", more="<access_management>1</access_management>")
        names = ("auth_use_forwarded_address", "validate_tcp_client_information")
        server.settings = "".join(f"<{name}>1</{name}>" for name in names)
        return server

    engine = Engine(lab._once("logins", make), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    return engine


@pytest.fixture
def node(start_native):  # noqa: F811
    return start_native(access_cache_ms=0)


def manage(engine, *statements):
    for statement in statements:
        ask(engine.server.url, body=statement, user="keeper").ok()


def test_a_dropped_user_ends_no_transaction(engine, node):
    table = engine.make("t", "k UInt32", PLAIN)

    def connections(password, count):
        manage(engine, f"CREATE USER gone IDENTIFIED BY '{password}'", "GRANT INSERT ON *.* TO gone")
        sessions = [driver(port_of(node), engine, user="gone", password=password) for _ in range(count)]
        for session in sessions:
            session.execute("SELECT 1")
        sessions[0].execute(f"BEGIN TRANSACTION '{password}'")
        sessions[0].execute("INSERT INTO t VALUES (1)")
        return sessions

    writer, *idle = connections("old", 4)
    manage(engine, "DROP USER gone")
    assert "does not let user gone in" in refusal(writer, "COMMIT").message
    connections("new", 1)[0].execute("PREPARE TRANSACTION 'new'")
    for session, statement in zip(idle, ("ROLLBACK PREPARED 'new'", "COMMIT PREPARED 'new'", "BEGIN"), strict=True):
        assert "does not let user gone in" in refusal(session, statement).message
    until(lambda: Client(node.url).get("old")["state"] == "Aborted")
    assert (Client(node.url).get("new")["state"], keys(engine, table)) == ("Prepared", [])


class FromAfar(Relay):
    """ClickHouse takes all loopback addresses for one. So this names another in the header of the client's."""

    def passed(self, way, data, source, to):
        return super().passed(way, data.replace(b"Forwarded-For: 127.0.0.1", b"Forwarded-For: 192.0.2.7"), source, to)


def test_a_user_of_another_host_is_told_what_to_do(engine, start_native):  # noqa: F811
    manage(engine, "CREATE USER far IDENTIFIED BY 'right' HOST IP '192.0.2.7'")
    with contextlib.closing(FromAfar(split_url(engine.server.url))) as relay:
        node = start_native(clickhouse=relay.url)
        right, wrong = (driver(port_of(node), engine, user="far", password=word) for word in ("right", "wrong"))
        assert "Authentication failed" in refusal(wrong, "SELECT 1").message
        manage(engine, re.search("ALTER USER .* LOCAL", refusal(right, "SELECT 1").message).group())
        assert right.execute("SELECT 1") == [(1,)]
        node.stop()


def test_a_newer_client(node):
    """Its Hello and its Query both have its own revision."""
    nothing, newer = text(b""), NEWEST + 3
    info = b"\1" + nothing * 2 + text(b"0.0.0.0:0") + bytes(8) + b"\1" + nothing * 2 + text(b"test") + b"\1\1"
    info += number(newer) + bytes(10)
    query = b"\1" + nothing + info + nothing * 3 + b"\2\0" + text(b"SELECT upper('welcome')") + nothing
    no_rows = b"\2" + nothing + b"\1\0\2\xff\xff\xff\xff\0\0\0"
    with socket.create_connection(("127.0.0.1", port_of(node)), 300) as link:
        link.sendall(hello(newer) + nothing + text(b"notchunked") * 2 + b"\4" + query + no_rows)
        answer = b""
        while b"WELCOME" not in answer:
            answer += (more := link.recv(65536))
            assert more and b"Exception" not in answer, answer
