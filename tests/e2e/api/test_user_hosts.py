# SPDX-License-Identifier: Apache-2.0
"""A user who is limited to some hosts logs in only from those, although ClickHouse sees chxad's address.

All servers listen on loopback. A client seems to be on another machine because its connection starts at another
address of this one.
"""

import contextlib
import fcntl
import re
import socket

import pytest

from callers import user
from clickhouse_http import ask
from guarded_server import basic
from native_clients import driver, port_of, refusal
from proxies import Relay
from rest import Client, split_url
from tenants import engine_name, fixture_tenants  # noqa: F401

ANN = basic("ann", "secret")
LOOPBACK = "::/120"  # HOST LOCAL would stand for all addresses of this machine
SIOCGIFADDR = 0x8915
FORWARDED = "<auth_use_forwarded_address>1</auth_use_forwarded_address>"


def own_address():
    with socket.socket() as asking:
        for _, name in socket.if_nameindex():
            with contextlib.suppress(OSError):
                address = socket.inet_ntoa(fcntl.ioctl(asking, SIOCGIFADDR, name.encode().ljust(40, b"\0"))[20:24])
                if not address.startswith("127."):
                    return address
    return pytest.skip("this machine has only loopback addresses")


class Afar(Relay):
    def connect(self):
        return socket.create_connection(self.target, source_address=(self.address, 0))


@pytest.fixture
def afar():
    """Returns a relay to the port, whose connections start at own_address()."""
    with contextlib.ExitStack() as stack:

        def make(port=None):
            relay = stack.enter_context(contextlib.closing(Afar(("127.0.0.1", port))))
            relay.address = own_address()
            return relay

        yield make


@pytest.fixture
def node(tenants, start_node):
    """It takes its own address for one that other machines can reach."""
    tenants.node.stop()
    tenants.run(f"ALTER USER ann IDENTIFIED BY 'secret' HOST IP '{LOOPBACK}'")
    ports = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{tenants.engine.server.tcp_port}"}
    ports |= {"listen": "[::ffff:127.0.0.1]:0", "advertise": "http://127.0.0.1:1"}
    return start_node(tenants.engine, "sqlite", clickhouse_user="staging", **ports)


def http_port(node):
    return int(node.address.rsplit(":", 1)[1])


def test_a_user_of_clickhouses_own_machine(tenants, node, afar):
    server, url = afar(tenants.engine.server.http_port), afar(http_port(node)).url
    assert ask(server.url, headers=ANN, query="SELECT 1").exception == 516
    assert ask(url, headers=ANN, query="SELECT 1").exception == 516
    native = driver(split_url(afar(port_of(node)).url)[1], tenants.engine, user="ann", password="secret")
    assert "limited to some hosts" in refusal(native, "SELECT 1").message
    for claim in {"X-Forwarded-For": "127.0.0.1"}, {"X-Chxa-Relayed-By": "n2 " + "0" * 64}:
        message = Client(url, headers=ANN | claim).begin("x").fails("UNAUTHENTICATED").error["message"]
    Client(f"http://127.0.0.1:{http_port(node)}", headers=ANN).begin("near").ok(201)

    tenants.run(re.search("ALTER USER .*", message).group())
    ask(url, headers=ANN, query="SELECT 1").ok()
    assert native.execute("SELECT 1") == [(1,)]
    Client(url, headers=ANN).begin("x").ok(201)


@pytest.mark.slow
def test_each_kind_of_host_as_directly(tenants, node, afar):
    server, url = afar(tenants.engine.server.http_port), afar(http_port(node)).url
    a, b, c, d = map(int, server.address.split("."))
    hosts = ["ANY", "LOCAL", "IP '127.0.0.1'"]
    for network in f"{a}.{b}.{c}", f"{a}.{b}.{c ^ 1}":
        hosts += [f"IP '{network}.{end}'" for end in (d, "0/24", "0/23", f"{d}/255.0.255.255")]
        hosts += [f"LIKE '{network}.%'", f"IP '::ffff:{network}.{d}'"]
    seen = set()
    for number, host in enumerate([*hosts, "IP 'fd00::/8'"]):
        tenants.run(f"ALTER USER ann IDENTIFIED BY 'p{number}' HOST {host}")
        tenants.run(f"ALTER USER ann ADD HOST IP '{LOOPBACK}'")
        direct, ours = (ask(at, user="ann", password=f"p{number}", query="SELECT 1") for at in (server.url, url))
        assert (ours.status == 200) == (direct.status == 200), host
        seen.add(direct.status == 200)
    assert seen == {True, False}


@pytest.mark.slow
def test_an_account_that_may_not_read_the_users(tenants, node, afar):
    ann = Client(afar(http_port(node)).url, headers=ANN)
    tenants.run("ALTER USER ann HOST ANY", "REVOKE SELECT ON system.users FROM staging")
    message = ann.begin("x").fails("ACCESS_DENIED").error["message"]
    tenants.run(*re.search("GRANT .*", message).group().split(";"))
    ann.begin("x").ok(201)


@pytest.mark.slow
@pytest.mark.parametrize("tenants", [FORWARDED], ids=["forwarded"], indirect=True)
def test_a_server_that_checks_the_address_itself(tenants, node, afar):
    """So chxad need not find it among the user's hosts."""
    relay = afar(http_port(node))
    tenants.run("REVOKE SELECT ON system.users FROM staging")
    Client(relay.url, headers=ANN).begin("x").fails("UNAUTHENTICATED")
    tenants.run(f"ALTER USER ann HOST IP '{relay.address}'")
    Client(relay.url, headers=ANN).begin("x").ok(201)


@pytest.mark.slow
@pytest.mark.own_account
def test_other_nodes_need_not_be_among_the_hosts(start_shards, afar, home):
    """Neither for a forwarded request, nor for a shard's check of the grants, nor for chxad's own account."""
    users = user("ann") + user("staging")
    relays = [afar(), afar()]
    (home / "password").write_text("secret")
    shards = start_shards(
        users=users.replace("<password/>", "<password>secret</password>").replace("127.0.0.1", LOOPBACK),
        clickhouse_user="staging",
        clickhouse_password_file=home / "password",
        forward="true",
        each={place: {"advertise": relay.url} for place, relay in enumerate(relays)},
    )
    for relay, node in zip(relays, shards.nodes, strict=True):
        relay.target = split_url(node.url)
    table = shards.make("t", "k UInt8")
    owner, other = (Client(node.url, headers=ANN) for node in shards.nodes)
    owner.begin("x").ok(201)
    other.write("x", f"INSERT INTO {table} FORMAT TSV", b"1\n2\n").ok()
    other.commit("x").ok()
    assert shards.counts("t_local") == [1, 1]
    for relay in relays:
        Client(relay.url, headers=ANN).begin("y").fails("UNAUTHENTICATED")
