# SPDX-License-Identifier: Apache-2.0
"""ClickHouse Keeper never continues a session. A proxy makes ZooKeeper behave the same."""

import socket

import pytest

from proxies import Relay
from rest import Client, until

CONNECT_BYTES = 48  # length, version, zxid, timeout, session, length of the password, password


class NoSecondConnection(Relay):
    """Spoils the password with which a client asks to continue. The old session lives on, with its lock."""

    def __init__(self, target):
        self.clients = set()
        super().__init__(target)

    def passed(self, way, data, source, to):
        if way == "up" and source not in self.clients:
            self.clients.add(source)
            data += source.recv(CONNECT_BYTES - len(data), socket.MSG_WAITALL) if len(data) < CONNECT_BYTES else b""
            if any(data[20:28]):
                data = data[:32] + bytes(16) + data[48:]
        return super().passed(way, data, source, to)

    def cut(self):
        for client in [client for client in self.clients if client.fileno() >= 0]:
            client.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
def test_a_node_does_not_wait_for_its_own_old_lock(lab, engine, home, start_node):
    table = engine.make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    proxy = NoSecondConnection(("127.0.0.1", lab.zookeeper.port))
    store = f"zookeeper:{proxy.url.removeprefix('http://')}/{home.name}"
    node = start_node(engine, "zookeeper", store=store, session_timeout_ms=60_000)
    client = Client(node.url)
    client.prepared("x", table, b"1\n")
    proxy.cut()
    until(lambda: node.log_path.read_text().count('msg="recovered"') == 2, node.log_tail)
    assert [(each["epoch"], each["live"]) for each in client.request("GET", "/v1/nodes")["nodes"]] == [(2, True)]
    client.commit("x").ok()
    assert engine.count(table) == 1
