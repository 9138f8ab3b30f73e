# SPDX-License-Identifier: Apache-2.0
"""0.5.0 retired sinks without an index. Today's build still removes them."""

import pytest

import stored
from old_store import HOUR_MS, YEAR_MS, await_rounds, set_age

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


def go_to_day(day, node):
    with stored.opened(node.store) as store:
        set_age(store, YEAR_MS + day * DAY_MS)
    await_rounds(node, 3)


def test_after_an_upgrade(engine, node_of):
    node = node_of(engine, sink_retention_ms=1000)
    old = node.run(OLD)
    go_to_day(0, node)
    load(old, "used")
    retire(old, "a")
    new = node.run()
    go_to_day(6, node)
    assert known(new, "a") == ["a"]
    assert new.get("a:1").ok()["state"] == "Committed"
    go_to_day(8, node)
    assert known(new, "a", "used") == ["used"]
