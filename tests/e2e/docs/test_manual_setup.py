# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of install.md, balancers.md, tuning.md, maintenance.md and metrics.md.

Those that need systemd or containers are in tests/package and tests/containers.
"""

import re
import signal
import subprocess

import pytest

import servers
from manual_pages import blocks, output
from real_balancers import HAProxy, start_balancer
from rest import Client, until
from shards import cluster_xml
from sql_session import Session
from whole_cluster import BOSS, cluster, rows

__all__ = ["cluster", "start_balancer"]
BACK_UP, RESTORE, ADD_PASSWORD, DROP_PASSWORD, REPLICATE, MOVE_ROWS = blocks("maintenance.md", "sql")


def run(server, script):
    for statement in filter(str.strip, re.sub("--.*", "", script).split(";")):
        server.query(statement, settings={"user": "boss"})


@pytest.fixture
def engine_name():
    return "25.8"


@pytest.fixture
def server(home):
    """A ClickHouse with the log settings of install.md, the user `node` and the table shop.t."""
    made = servers.KINDS["25.8"](home / "clickhouse")
    made.users = BOSS
    (made.folder / "config.d").mkdir(parents=True)
    (made.folder / "config.d" / "logs.xml").write_text(blocks("install.md", "xml")[0])
    made.start()
    try:
        run(made, "CREATE USER node; CREATE DATABASE shop; CREATE TABLE shop.t (k UInt64) ORDER BY k")
        yield made
    finally:
        made.stop()


def test_the_logs_are_turned_down(server):
    server.query("SELECT 'before'", settings={"user": "node"})
    run(server, blocks("install.md", "sql")[0].replace("TO chxa;", "TO node;"))
    server.query("SELECT 'after'", settings={"user": "node"})
    server.query("SYSTEM FLUSH LOGS")
    assert server.value("SELECT DISTINCT query LIKE '%before%' FROM system.query_log WHERE user = 'node'") == "1"
    for log in "query_log", "text_log":
        assert "toIntervalDay(30)" in server.value(f"SHOW CREATE system.{log}")


def test_a_restore_takes_back_the_rows_but_not_the_commit(server, start_node):
    node = start_node(server, "sqlite")
    client = Client(node.url)
    for key, script in enumerate((BACK_UP, RESTORE)):
        client.prepared(f"x{key}", "shop.t", rows([key]))
        client.commit(f"x{key}").ok()
        run(server, script)
    assert server.value("SELECT k FROM shop.t") == "0"
    assert client.get("x1")["state"] == "Committed"


@pytest.mark.own_account
def test_tuning_and_metrics(engine, start_node):
    (times,) = blocks("tuning.md", "sh")
    node = start_node(engine, "sqlite")
    table = engine.make("clicks", "id UInt64", "ENGINE = MergeTree ORDER BY id")
    Session(node).run("BEGIN", f"INSERT INTO {table} VALUES (1)", "COMMIT")
    assert len(set(re.findall(r"(?m)^\w+", output(node, times)))) == 3
    assert output(node, blocks("metrics.md", "sh")[0]) == "chxa_ready 1\n"


def test_the_shorter_retention_is_six_hours(home):
    (home / "chxad.conf").write_text(blocks("store-size.md", "ini")[0])
    check = [servers.BUILD / "chxad", "--config", home / "chxad.conf", "--node", "n1", "--check-config"]
    assert re.search(rf"(?m)^retention_ms += {6 * 3600 * 1000}\b", subprocess.check_output(check, text=True))


def test_a_named_transaction_passes_a_balancer_that_moves_sessions(cluster, start_balancer):
    cluster.make("orders", "k UInt64, cents UInt64")
    for node in cluster.nodes:
        node.stop()
        node.options["forward"] = "true"
        node.start()
    balancer = start_balancer(HAProxy, cluster.nodes, HAProxy.ROUND_ROBIN)
    output(balancer, blocks("balancers.md", "sh")[0].replace("orders", f"{cluster.database}.orders_local"))
    assert cluster.client.get("job-1")["state"] == "Committed"
    assert sum(cluster.counts("orders_local")) == 1


def test_a_table_becomes_replicated_and_the_password_changes(cluster, home):
    engine, node = cluster.engines[0], cluster.nodes[0]
    table = engine.make("t", "k UInt64", "ENGINE = MergeTree ORDER BY k")
    run(engine.server, REPLICATE.replace("shop.t", table) + ADD_PASSWORD.replace("chxa", "node"))
    (home / "password").write_text("new")
    node.process.send_signal(signal.SIGHUP)
    until(lambda: "password" in node.log_tail(5), node.log_tail)
    run(engine.server, DROP_PASSWORD.replace("chxa", "node"))
    cluster.client.prepared("x", table, rows([1]))
    cluster.client.commit("x").ok()
    assert engine.count(table) == 1
    assert "ReplicatedMergeTree" in engine.value(f"SHOW CREATE {table}")


def test_the_rows_leave_a_shard_without_weight(cluster):
    stays, leaves = cluster.servers[0], cluster.servers[2]
    cluster.clickhouses.configure(cluster_xml("changing", [[stays], [leaves]], weights=[1, 0]))
    cluster.query_all("SYSTEM RELOAD CONFIG")
    cluster.make("t", "k UInt64", cluster="changing")
    table = f"{cluster.database}.t"
    leaves.query(f"INSERT INTO {table}_local VALUES (1), (2)")
    run(leaves, MOVE_ROWS.replace("shop.t", table))
    assert stays.value(f"SELECT count() FROM {table}_local") == "2"
