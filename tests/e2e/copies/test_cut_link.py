# SPDX-License-Identifier: Apache-2.0
"""A copy whose upload stalls goes to another node."""

import pytest

import servers
from proxy import Proxy
from two_replicas import ROWS, Replicas

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine_name", ["25.8"])]


@pytest.fixture
def links():
    """{the port of a node: the relay before it}"""
    made = {port: Proxy(port) for port in (servers.free_port(), servers.free_port())}
    yield made
    for link in made.values():
        link.stop()


def test_a_link_is_cut_during_the_upload(start_machines, links):
    each = {
        place: {"listen": f"127.0.0.1:{port}", "advertise": link.url}
        for place, (port, link) in enumerate(links.items(), 1)
    }
    replicas = Replicas(start_machines(1, 3, each=each, session_timeout_ms=10_000, clickhouse_timeout_ms=3_600_000))
    usual = replicas.machines.named(replicas.prepared("x")["copy"]["node"]).place
    link = list(links.values())[usual - 1]
    link.tell("drop-on /parts?")
    assert replicas.prepared("y", ROWS)["copy"]["node"] == replicas[3 - usual].node.node
    link.tell("refuse")
    link.tell("pass")
    for xid in "xy":
        replicas[0].client.commit(xid).ok()
    replicas.has(2 * ROWS, usual)
    replicas.is_clean(0, 1, 2)
