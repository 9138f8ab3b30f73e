# SPDX-License-Identifier: Apache-2.0
"""How a node finds a server of its store, while servers or DNS fail."""

import contextlib
import select
import socket

import pytest

from like_keeper import LikeKeeper
from own_names import Names
from rest import Client, until

COLUMNS, DEFINITION = "n UInt64", "ENGINE = MergeTree ORDER BY n"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def keeper(lab):
    with contextlib.closing(LikeKeeper(lab.zookeeper)) as keeper:
        yield keeper


@pytest.fixture
def names(home):
    names = Names(home / "names")
    names.point("keeper.test", "127.0.0.1")
    return names


@pytest.mark.sample(1)
@pytest.mark.parametrize("count", [2, 3])
def test_all_servers_come_before_a_failed_one(engine, home, names, count):
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        hosts = ",".join(f"127.0.0.1:{each.getsockname()[1]}" for each in listeners)
        node = names.chxad(home, "n1", f"zookeeper:{hosts}", engine.server, {"session_timeout_ms": 30_000})
        node.spawn()
        stack.callback(node.stop)
        turns = []
        for _ in range(5 * count):
            (asked,) = select.select(listeners, [], [], 120)[0]
            turns.append(listeners.index(asked))
            asked.accept()[0].close()
    assert len(set(turns)) == count
    assert turns == turns[:count] * 5


def test_a_name_without_an_answer_holds_up_neither_start_nor_stop(keeper, engine, home, names, start_node):
    names.hold("slow.test")
    store = f"zookeeper:slow.test:{keeper.port},keeper.test:{keeper.port}/{home.name}"
    node = start_node(engine, "zookeeper", kind=names.chxad, store=store, stop_timeout_ms=300_000)
    assert node.stop() == 0


@pytest.mark.slow
@pytest.mark.parametrize("dns", ["silent", "down", "denies"])
def test_a_name_keeps_its_address_until_dns_denies_it(keeper, engine, table, home, names, start_node, dns):
    node = start_node(engine, "zookeeper", kind=names.chxad, store=f"zookeeper:keeper.test:{keeper.port}/{home.name}")
    client = Client(node.url)
    client.prepared("x", table, b"1\n")
    if dns == "silent":
        names.hold("keeper.test")
    elif dns == "down":
        names.point("keeper.test", "down")
    else:
        names.remove("keeper.test")
    keeper.cut()
    if dns == "denies":
        until(lambda: b"can be resolved" in client.request("GET", "/readyz").body, node.log_tail)
        names.point("keeper.test", "127.0.0.1")
    until(lambda: node.log_path.read_text().count('msg="recovered"') == 2, node.log_tail)
    client.commit("x").ok()
    assert engine.count(table) == 1
    assert "hazard" not in node.log_path.read_text()
