# SPDX-License-Identifier: Apache-2.0
"""The way out of a ZooKeeper whose heap is full, by the steps of deploy/docs/store-size.md."""

import contextlib

import pytest

import servers
import stored
from kazoo.exceptions import KazooException
from old_store import HOUR_MS, add_records, await_rounds, set_age
from rest import Client, until
from tool import Tool


class SmallZooKeeper(servers.ApacheZooKeeper):
    heap_mb = 32

    def environment(self):
        usual = super().environment()
        return {**usual, "JVMFLAGS": f"{usual['JVMFLAGS']} -Xmx{self.heap_mb}m"}


def fill(node):
    """Adds records of yesterday until ZooKeeper fails. Returns the last size that the node has reported."""
    size = 0
    with stored.opened(node.store) as store, contextlib.suppress(KazooException):
        set_age(store, 24 * HOUR_MS)
        for age in range(1, 12 * HOUR_MS, 300_000):
            add_records(store, "model", range(age, age + 150))
            (size,) = Client(node.url).metrics("store_bytes")
    return size


def refusal(clickhouse):
    """Of a direct INSERT; "" if it is stored."""
    try:
        return clickhouse.query("INSERT INTO t SETTINGS insert_keeper_max_retries = 0 VALUES (0)")
    except servers.ClickHouseError as error:
        return str(error)


@pytest.mark.slow
def test_the_way_out(home):
    with contextlib.ExitStack() as stack:

        def started(server):
            stack.callback(server.kill)
            return server.start()

        zookeeper = started(SmallZooKeeper(home / "zookeeper"))
        clickhouse = started(servers.ClickHouse25(home / "ch", zookeeper, "r1"))
        clickhouse.query("CREATE TABLE t (k UInt64) ENGINE = ReplicatedMergeTree('/t', 'r1') ORDER BY k")
        uri = f"zookeeper:{zookeeper.address}/chxa"
        options = {"sink_retention_ms": 1000, "store_bytes_budget": "2MB"}
        node = started(servers.Chxad(home / "n1", "n1", uri, clickhouse, options))
        client = Client(node.url)
        client.written("model", "default.t", b"1\n", sink="job", epoch=1)
        client.commit("model").ok()
        client.prepared("waits", "default.t", b"2\n")
        await_rounds(node, 1)
        print(f"full at about {fill(node):.0f} bytes")
        until(lambda: "TABLE_IS_READ_ONLY" in refusal(clickhouse), lambda: refusal(clickhouse), pause=1)
        assert "OutOfMemoryError" in zookeeper.log_tail(1000)
        assert "outgrowing its budget" in node.log_tail(1000)

        node.stop()
        zookeeper.kill()
        zookeeper.heap_mb *= 2
        zookeeper.spawn()
        until(lambda: not refusal(clickhouse), "ClickHouse is still read-only", pause=1)
        node.options |= {"store_bytes_max": "4MB", "retention_ms": "6h"}
        node.start()
        print("restarted with", until(lambda: client.metrics("store_bytes|store_records")))
        client.begin("new").fails("BUSY")
        client.commit("waits").ok()
        until(lambda: client.metrics("store_records") == [1], seconds=300)
        await_rounds(node, 1)  # the forecast counts emptied folders of done/ until the next round removes them
        assert "budget" not in Tool(node.url)("doctor").out
        client.begin("new").ok(201)
        assert client.sink("job").ok()["checkpoint"]["xid"] == "model"
        assert clickhouse.query("SELECT k FROM t WHERE k > 0 ORDER BY k").split() == ["1", "2"]
