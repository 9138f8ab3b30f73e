# SPDX-License-Identifier: Apache-2.0
"""Faults that the soak found, each made small."""
import time

import pytest

from life import Life
from proxy import Proxy
from rest import Client, until
import servers
from tables import Engine


@pytest.mark.parametrize("engine_name", ["26.12"])
def test_who_does_not_wait_learns_of_the_end(node, engine):
    """wait_ms=0 on a finished transaction, which is no longer in memory: 200, not for ever "no answer yet"."""
    table = engine.make("t", "d Date, a UInt64", "ENGINE = MergeTree ORDER BY a")
    client = Client(node.url)
    for xid, end in (("c", client.commit), ("r", client.rollback)):
        client.prepared(xid, f"INSERT INTO {table} FORMAT CSV", b"2024-01-01,1\n")
        end(xid, wait_ms=30000).ok()
        answer = end(xid, wait_ms=0).ok()
        assert answer["replay"] is True
    client.commit("nobody", wait_ms=0).fails("TXN_NOT_FOUND")


@pytest.mark.parametrize("engine_name", ["26.12"])
def test_the_store_away_is_no_idle_time(lab, engine, folder):
    """Longer away than idle_timeout_ms: nobody could be heard meanwhile, so nothing is idle when it is back."""
    table = engine.make("t", "a UInt64", "ENGINE = MergeTree ORDER BY a")
    proxy = Proxy(lab.zookeeper.port)
    options = {"idle_timeout_ms": 2000, "session_timeout_ms": 1500, "store_timeout_ms": 10000}
    store = f"zookeeper:127.0.0.1:{proxy.port}/away"
    node = servers.Chxad(folder / "away", "n1", store, engine.server, options).start()
    try:
        client = Client(node.url, timeout=20)
        client.begin("a").ok(201)
        client.write("a", f"INSERT INTO {table} FORMAT CSV", b"1\n", write_id="w1").ok()
        client.begin("left").ok(201)
        proxy.tell("refuse")
        time.sleep(4)
        proxy.tell("pass")
        write = lambda: client.write("a", f"INSERT INTO {table} FORMAT CSV", b"2\n", write_id="w2")
        until(lambda: (answer := write()).status != 503 and answer, seconds=30).ok()
        client.commit("a").ok()
        assert engine.count(table) == 2
        # And what nobody comes back for still ends.
        until(lambda: client.get("left").ok()["state"] == "Aborted", seconds=30)
        assert client.get("left").ok()["reason"] == "idle time-out: no request within idle_timeout_ms"
    finally:
        node.stop()
        proxy.stop()


def test_clickhouse_restarts_right_after_the_decision(home):
    """It does not know yet which ALTERs the table has seen when the commit looks again, and does when the part arrives. The part
    was staged before them, and says so: they would be applied to it."""
    zookeeper = servers.ZooKeeper(home / "zookeeper").start()
    server = servers.ClickHouse26(home / "ch26", zookeeper).start()
    life = None
    try:
        engine = Engine(server, "late")
        engine.create()
        definition = "ENGINE = ReplicatedMergeTree('/tables/late', 'r1') ORDER BY a SETTINGS initialization_retry_period = 1"
        table = engine.make("t", "a UInt64, b UInt64", definition)
        engine.query(f"INSERT INTO {table} VALUES (1, 1)")
        life = Life(home / "chxad", f"sqlite:{home}/chxa.db", engine)
        life.client.prepared("a", f"INSERT INTO {table} FORMAT CSV", b"2,777\n")
        for command in ("MODIFY COLUMN b UInt8", "MODIFY COLUMN b UInt64"):
            engine.query(f"ALTER TABLE {table} {command}", settings={"alter_sync": "2", "mutations_sync": "2"})
        life.arm("commit.decide:after:delay=12000,commit.attach:before:delay=15000")
        life.client.commit("a", wait_ms=0).ok(202)
        until(lambda: life.visits()["commit.decide:after"], seconds=30)
        zookeeper.stop()
        server.stop()
        server.spawn()
        server.wait_up()
        looks = life.visits()["commit.replica:before"]
        until(lambda: life.visits()["commit.attach:before"] or life.visits()["commit.replica:before"] > looks + 1, seconds=30)
        life.arm("")
        zookeeper.spawn()
        zookeeper.wait_up()
        until(lambda: engine.value("SELECT sum(is_readonly) FROM system.replicas") == "0", seconds=60)
        until(lambda: life.client.commit("a").status == 200, life.server.log_tail, 60)
        assert engine.query(f"SELECT b FROM {table} WHERE a = 2") == "777\n"
        life.stop()
    finally:
        if life:
            life.server.kill()
        server.stop()
        zookeeper.stop()
