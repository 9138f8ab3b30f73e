# SPDX-License-Identifier: Apache-2.0
"""With forward = true, every command of chxa works through the one address that it was given."""

import contextlib
import re

import pytest

import servers
from balancer import Balancer
from proxies import Relay
from rest import Client, split_url, until
from sql_session import Session
from tool import Tool

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
COMMANDS = set(re.findall(r"^TOOL_COMMAND\((\w+)", (servers.ROOT / "client/tool/commands.def").read_text(), re.M))


class InnerAddress(Relay):
    """The address that a node advertises. It cuts off the tool, and with `is_cut` also the other nodes."""

    is_cut = False

    def passed(self, way, data, source, to):
        is_from_tool = b"User-Agent: chxa/" in data and b"X-Chxa-Relayed-By" not in data
        return not (self.is_cut or is_from_tool) and super().passed(way, data, source, to)


class CountingTool(Tool):
    used = frozenset()

    def __call__(self, *words, **options):
        self.used |= {words[0]}
        return super().__call__(*words, **options)


@pytest.fixture
def cluster(start_shards):
    with contextlib.closing(InnerAddress()) as first, contextlib.closing(InnerAddress()) as second:
        shards = start_shards(forward="true", each={0: {"advertise": first.url}, 1: {"advertise": second.url}})
        first.target, second.target = (split_url(node.url) for node in shards.nodes)
        shards.inner = second
        until(lambda: shards.client.request("GET", "/readyz?relay_to=n2").status == 200)
        yield shards


def set_aside(cluster, tool, xid):
    """Leaves a row in lost/ of n2, and returns the name of its folder."""
    engine, table = cluster.engines[1], cluster.table("t_local")
    cluster.clients[1].prepared(xid, table, b"7\n")
    engine.query(f"RENAME TABLE {table} TO {cluster.table('away')}")
    tool("commit", xid, exit=3)
    tool("resolve", xid, "--discard", "--reason", "no table", "--force")
    engine.query(f"RENAME TABLE {cluster.table('away')} TO {table}")
    first, second = tool.json("fsck", exit=7)["nodes"]
    assert (first["node"], first["findings"], second["node"]) == ("n1", [], "n2")
    return second["findings"][0]["path"].rsplit("/", 1)[1]


@pytest.mark.slow
def test_every_command(cluster):
    tool, far = CountingTool(cluster.nodes[0].url), cluster.clients[1]
    spread, table = cluster.make("t", "k UInt32"), cluster.table("t_local")
    Tool(cluster.inner.url)("list", "--deadline", "1s", exit=3)
    assert "--node" in tool("help", "fsck").out
    assert "GRANT" in tool("grants", "--database", "shop").out
    assert [(node["node"], node["ready"]) for node in tool.json("nodes")["nodes"]] == [("n1", True), ("n2", True)]
    assert "Writable tables: 2 of 2" in tool("doctor", cluster.database).out

    load = ("load", "--table", spread, "--format", "TSV")
    tool(*load, input=b"1\n2\n3\n")
    [partition] = tool.json(*load, "--overwrite", "all", "--dry-run", "--user", "admin", input=b"4\n")["partitions"]
    assert (partition["old_rows"], partition["new_rows"]) == (3, 1)

    far.written("open", table, b"5\n")
    far.prepared("job:1", table, b"5\n", sink="job", epoch=1)
    assert sorted(tool("list", "--quiet").out.split()) == ["job:1", "open"]
    assert tool.json("show", "open")["transactions"][0]["rows"] == 1
    tool("rollback", "open")
    tool("forget", "open", "--yes")
    assert tool.json("sinks")["sinks"][0]["in_doubt"] == 1
    assert "t_local" in tool("audit", "job:1", "--user", "admin").out
    tool("recover", "job", "--commit", "job:1", "--force")
    tool("retire", "job", "--force")

    session = Session(cluster.nodes[1], chxa_txn_required=1).begin()
    assert tool.json("sessions")["by_node"]["n2"]["sessions"][0]["xid"] == session.xid
    tool("rollback", session.xid)
    assert "n2: 1 freed" in tool("sessions", "default", "--free").out

    tool("clear", set_aside(cluster, tool, "cleared"), "--node", "n2", "--force")
    tool("restore", set_aside(cluster, tool, "kept"), "--node", "n2")
    tool("commit", "kept:restored")
    assert cluster.counts("t_local") == [1, 4]
    with contextlib.closing(Balancer(cluster.nodes)) as balancer:
        for _ in cluster.nodes:
            assert [node["node"] for node in Tool(balancer.url).json("fsck")["nodes"]] == ["n1", "n2"]

    # Only its jobs on shards need each node's own address.
    report = tool.json("trial", cluster.database, "--cluster", "all", "--user", "admin", exit=7, timeout=550)
    skipped = [job for job in report["jobs"] if job["status"] != "passed"]
    assert (report["passed"], len(skipped)) == (16, 8)
    assert all(job["tables"] == "shards" and "n2 cannot be reached" in job["message"] for job in skipped)

    far.prepared("left", table, b"9\n")
    cluster.nodes[1].stop()
    tool("abandon", "left", "--reason", "its disk is gone", "--force")
    tool("retire", "--node", "n2")
    assert tool.used == COMMANDS


def test_no_node_answers_for_another(cluster):
    ask = cluster.client.request
    ask("GET", "/v1/fsck?relay_to=n+2").fails("INVALID_REQUEST")
    ask("GET", "/v1/transactions?relay_to=n2").fails("INVALID_REQUEST")
    assert "n3 is not running" in ask("GET", "/v1/fsck?relay_to=n3").fails("MEMBER_UNAVAILABLE").error["message"]
    stranger = Client(cluster.nodes[0].url, headers={"X-ClickHouse-User": "nobody"})
    stranger.request("GET", "/readyz?relay_to=n2").fails("UNAUTHENTICATED")

    cluster.inner.is_cut = True
    ask("GET", "/v1/fsck?relay_to=n2").fails("MEMBER_UNAVAILABLE")
    ask("DELETE", "/v1/sessions?login=ann&relay_to=n2").fails("OWNER_UNAVAILABLE")
    assert "node n1 gets no answer from node n2" in Tool(cluster.nodes[0].url).json("nodes")["nodes"][1]["why"]


def test_without_forward_nothing_is_relayed(client):
    assert client.request("GET", "/v1/nodes").ok()["relays"] is False
    assert "forward = true" in client.request("GET", "/v1/fsck?relay_to=n2").fails("INVALID_REQUEST").error["message"]
