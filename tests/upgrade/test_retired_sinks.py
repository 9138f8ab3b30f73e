# SPDX-License-Identifier: Apache-2.0
"""0.5.0 retires sinks without an index, before and beside today's build."""

import pytest

import stored
from old_store import HOUR_MS, YEAR_MS, await_rounds, set_age
from rest import until
from tables import Engine

OLD = "c4d4f8c"
DAY_MS = 24 * HOUR_MS
pytestmark = pytest.mark.parametrize("engine_name", ["26.12"])


def load(client, name, epoch=1):
    client.begin(f"{name}:{epoch}", sink=f"once:{name}", epoch=epoch).ok(201)
    client.commit(f"{name}:{epoch}").ok()


def retire(client, name):
    load(client, name)
    client.forget_sink(f"once:{name}").ok()


def known(client, *names):
    return [name for name in names if client.sink(f"once:{name}").ok()["epoch"]]


def go_to_day(day, *nodes):
    with stored.opened(nodes[0].store) as store:
        set_age(store, YEAR_MS + day * DAY_MS)
    for node in nodes:
        await_rounds(node, 3)


def test_after_an_upgrade_and_a_way_back(engine, node_of):
    node = node_of(engine, sink_retention_ms=1000)
    for day in (0, 10):
        old = node.run(OLD)
        go_to_day(day, node)
        load(old, f"used-{day}")
        retire(old, "a")
        new = node.run()
        go_to_day(day + 6, node)
        assert known(new, "a") == ["a"]
        assert new.get("a:1").ok()["state"] == "Committed"
        go_to_day(day + 8, node)
        assert known(new, "a", "used-0") == ["used-0"]


@pytest.mark.parametrize("store_name", ["zookeeper"])
def test_beside_a_running_node(lab, engine, node_of, store):
    other = Engine(lab.clickhouse("18.16"), engine.database)
    other.clean_staged()
    n1, n2 = node_of(engine, sink_retention_ms=1000, store_bytes_budget=1), node_of(other, "n2", sink_retention_ms=1000)
    new = n1.run()
    go_to_day(0, n1)
    old = n2.run(OLD)
    for epoch, client in enumerate((new, old, new, old), 1):  # today's build removes the folder of its index
        load(client, "used", epoch)
    retire(old, "a")
    retire(new, "b")
    go_to_day(6, n1, n2)
    assert known(old, "a", "b") == known(new, "a", "b") == ["a", "b"]
    retire(old, "c")
    go_to_day(8, n1, n2)
    assert known(new, "a", "b", "c") == ["c"]
    n2.stop()
    go_to_day(14, n1)
    assert known(new, "c") == []
    assert new.sink("once:used").ok()["checkpoint"]["xid"] == "used:4"
    with stored.opened(store) as tree:
        until(lambda: not any(tree.zk.get_children(f"{tree.base}/{index}") for index in ("retired", "by-sink")))
