# SPDX-License-Identifier: Apache-2.0
"""The recipes of deploy/docs/maintenance.md."""

import itertools
import signal

import whole_cluster
from rest import until
from shards import cluster_xml
from tool import Tool
from whole_cluster import as_boss, by_shard, cluster, holds, rows

__all__ = ["cluster"]
pytestmark = whole_cluster.pytestmark

K = "k UInt64"
OURS = "SELECT count() FROM system.parts WHERE database LIKE 'chxa%'"
_numbers = itertools.count()


def commit(client, table, keys):
    xid = f"x{next(_numbers)}"
    client.prepared(xid, table, rows(keys))
    return client.commit(xid).ok()


def open_at(cluster, node):
    listed = Tool(cluster.nodes[0].url).json("list", "--branches", "--owner", node)
    return [found["xid"] for found in listed["transactions"]]


def redefine(cluster, shards, **options):
    cluster.clickhouses.configure(cluster_xml("changing", shards, **options))
    cluster.query_all("SYSTEM RELOAD CONFIG")


def test_back_up_and_restore(cluster, home):
    node = cluster.nodes[0]
    node.stop()
    node.options["scratch_rows_idle_ms"] = 5000  # BACKUP ALL must wait for that
    node.start()
    engine, client, database = cluster.engines[0], cluster.client, cluster.database
    table, copy = (engine.make(name, K, "ENGINE = MergeTree ORDER BY k") for name in ("t", "copy"))
    engine.query(f"CREATE MATERIALIZED VIEW {database}.v TO {copy} AS SELECT k FROM {table}")
    commit(client, [table, copy], [1])
    client.prepared("undone", table, rows([2]))
    client.rollback("undone").ok()
    for number, what in enumerate((f"DATABASE {database}", "ALL EXCEPT DATABASES system")):
        client.prepared(f"kept{number}", table, rows([10 + number]))
        until(lambda: engine.value(OURS) == "0")
        engine.query(f"BACKUP {what} TO File('{home}/backup{number}')")
        engine.query(f"DROP DATABASE {database} SYNC")
        engine.query(f"RESTORE {what} FROM File('{home}/backup{number}')")
        if client.commit(f"kept{number}").code == "BLOCKED":
            Tool(cluster.nodes[0].url)("resolve", f"kept{number}", "--convert", "--yes")
        commit(client, table, [20 + number])
    assert engine.value(f"SELECT k FROM {table} ORDER BY k").split() == ["1", "10", "11", "20", "21"]
    assert engine.value(f"SELECT k FROM {copy} ORDER BY k").split() == ["1", "1", "10", "11", "20", "21"]


def test_change_the_password(cluster, home):
    table, keys = cluster.make("t", K, engine="ReplicatedMergeTree"), itertools.count()

    def everybody_writes():
        for client in cluster.clients:
            commit(client, table, [next(keys), next(keys)])

    as_boss(cluster, "ALTER USER node ADD IDENTIFIED BY 'new'")
    (home / "password").write_text("new")
    for node in cluster.nodes:
        node.process.send_signal(signal.SIGHUP)
        until(lambda node=node: "password" in node.log_tail(5), node.log_tail)
        everybody_writes()
    as_boss(cluster, "ALTER USER node RESET AUTHENTICATION METHODS TO NEW")
    everybody_writes()
    holds(cluster, "t_local", by_shard(range(next(keys))))


def test_a_password_that_differs_is_not_the_clients_fault(cluster, home):
    table, client = cluster.make("t", K, cluster="last"), cluster.client
    client.written("open", table, rows([1]))
    client.begin("new").ok(201)
    cluster.nodes[3].stop()
    cluster.servers[3].query("ALTER USER node IDENTIFIED BY 'new'", settings={"user": "boss"})
    (home / "password").write_text("new")
    cluster.nodes[3].start()
    for ask in (lambda: client.write("new", f"INSERT INTO {table} FORMAT TSV", b"2\n"), lambda: client.prepare("open")):
        refusal = until(lambda ask=ask: "clickhouse_password_file" in (answer := ask()).error["message"] and answer)
        assert refusal.fails("MEMBER_UNAVAILABLE").error["retryable"]
    cluster.servers[0].query("ALTER USER node IDENTIFIED BY 'new'", settings={"user": "boss"})
    cluster.nodes[0].process.send_signal(signal.SIGHUP)
    until(lambda: client.commit("open").status == 200, lambda: client.get("open"))
    holds(cluster, "t_local", [[], [], [], [1]])


def test_make_a_table_replicated(cluster):
    engine, client = cluster.engines[0], cluster.client
    table = engine.make("t", K, "ENGINE = MergeTree ORDER BY k")
    commit(client, table, [1])
    for xid in ("a", "b"):
        client.prepared(xid, [table, table], rows([1]))
    for statement in ("DETACH TABLE {}", "ATTACH TABLE {} AS REPLICATED", "SYSTEM RESTORE REPLICA {}"):
        engine.query(statement.format(table))
    for xid in ("a", "b"):
        assert client.commit(xid).fails("BLOCKED") and client.get(xid).ok()["state"] == "Prepared"
        Tool(cluster.nodes[0].url)("resolve", xid, "--convert", "--yes")
    commit(client, [table, table], [1])
    assert engine.count(table) == 7


def test_replace_a_replica(cluster):
    first, _, old, new = cluster.servers
    redefine(cluster, [[first], [old]])
    table = cluster.make("t", K, cluster="changing", engine="ReplicatedMergeTree")
    local, create = cluster.table("t_local"), new.value(f"SHOW CREATE {cluster.table('t_local')} FORMAT TSVRaw")
    cluster.client.prepared("before", table, rows([0, 1]))
    redefine(cluster, [[first], [new]])
    assert len(open_at(cluster, "n3")) == 1
    commit(cluster.client, table, [2, 3])
    cluster.client.commit("before").ok()
    until(lambda: open_at(cluster, "n3") == [])
    new.query(f"SYSTEM SYNC REPLICA {local}")
    old.query(f"DROP TABLE {local} SYNC")

    redefine(cluster, [[first], [old, new]])
    for key in range(5, 25, 2):  # each would choose the replica without the table, half of the time
        commit(cluster.client, table, [key])
    old.query(create)
    even, odd = [0, 2], list(range(1, 25, 2))
    holds(cluster, "t_local", [even, even, odd, odd])


def test_a_write_passes_a_replica_that_is_read_only(cluster):
    table, sick = cluster.make("t", K, engine="ReplicatedMergeTree"), cluster.servers[2]
    local = cluster.table("t_local")
    for key in range(1, 17, 2):
        commit(cluster.client, table, [key])
    holds(cluster, "t_local", by_shard(range(1, 17, 2)))
    path = sick.value(f"SELECT zookeeper_path FROM system.replicas WHERE database = '{cluster.database}'")
    sick.query(f"DETACH TABLE {local} SYNC")
    sick.query(f"SYSTEM DROP REPLICA '{sick.replica}' FROM ZKPATH '{path}'")
    sick.query(f"ATTACH TABLE {local}")
    for key in range(17, 41, 2):
        commit(cluster.client, table, [key])
    sick.query(f"SYSTEM RESTORE REPLICA {local}")
    holds(cluster, "t_local", by_shard(range(1, 41, 2)))


def test_remove_a_shard(cluster):
    stays, leaves = cluster.servers[0], cluster.servers[2]
    redefine(cluster, [[stays], [leaves]])
    table = cluster.make("t", K, cluster="changing")
    cluster.client.prepared("before", table, rows([0, 1]))
    redefine(cluster, [[stays], [leaves]], weights=[1, 0])
    commit(cluster.client, table, [2, 3])
    assert len(open_at(cluster, "n3")) == 1
    cluster.client.commit("before").ok()
    until(lambda: open_at(cluster, "n3") == [])
    leaves.query(f"INSERT INTO {table} SELECT * FROM {cluster.table('t_local')} SETTINGS insert_distributed_sync = 1")
    redefine(cluster, [[stays]])
    cluster.nodes[2].stop()
    commit(cluster.client, table, [4, 5])
    assert stays.value(f"SELECT k FROM {table} ORDER BY k").split() == list("012345")


def test_retire_a_node(shards):
    client, tool, gone = shards.client, Tool(shards.nodes[0].url), shards.nodes[1]

    def live():
        return {node["node"]: node["live"] for node in client.request("GET", "/v1/nodes").ok()["nodes"]}

    def retire(query="name=n2"):
        return client.request("DELETE", f"/v1/nodes?{query}")

    table = shards.make("t", K)
    shards.clients[1].prepared("x", table, rows([0, 1]))
    retire().fails("OWNER_ALIVE")
    for query in ("", "name=a/b", "name=n2&dry_run=yes"):
        retire(query).fails("INVALID_REQUEST")
    tool("retire", "--node", "nobody", exit=4)
    tool("retire", "job", "--node", "n2", exit=2)
    gone.stop()
    until(lambda: not live()["n2"])
    assert "open transactions" in tool("retire", "--node", "n2", exit=5).err
    tool("abandon", "x", "--reason", "gone", "--force")
    until(lambda: not shards.engines[0].staged_parts())
    tool("retire", "--node", "n2", "--dry-run")
    assert "chxa retire --node n2" in tool("fsck", exit=6).err
    for _ in range(2):
        assert tool.json("retire", "--node", "n2")["results"][0]["xid"] == "n2"
        assert live() == {"n1": True}
    until(lambda: client.list(unfinished=1, branches=1).ok()["transactions"] == [])
    tool("fsck")

    gone.start()
    until(lambda: live() == {"n1": True, "n2": True})
    until(lambda: all(node["addresses"] for node in client.request("GET", "/v1/nodes").ok()["nodes"]))
    client.begin("y").ok(201)
    until(lambda: client.write("y", f"INSERT INTO {table} FORMAT TSV", rows([2, 3]), write_id="w").status == 200)
    client.commit("y").ok()
    assert shards.counts("t_local") == [1, 1]
