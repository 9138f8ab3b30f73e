# SPDX-License-Identifier: Apache-2.0
"""An operator sees a transaction over several shards as one, with a line for each shard, and whom it waits for."""
import re

import pytest

from rest import Client, until
from tool import Tool
from web_page import browser, shoot  # noqa: F401

ROWS = b"".join(b"%d\n" % k for k in (0, 1, 2, 3, 4))

pytestmark = pytest.mark.usefixtures("only_26")


def lines(tool, xid):
    [root] = tool.json("show", xid)["transactions"]
    return [(line["shards"], line["node"], line["state"], line["rows"], line["node_live"]) for line in root["branches"]]


def listed(tool, *words):
    return tool("list", "--quiet", *words).out.split()


@pytest.mark.slow
def test_a_shard_that_is_down(shards, browser):  # noqa: F811
    owner, member = shards.nodes
    tool = Tool(owner.url)
    record = shards.client.prepared("load-1", shards.make("t", "k UInt32"), ROWS)
    branch = record["branches"][1]["xid"]
    assert lines(Tool(member.url), "load-1") == [([1], "n1", "Prepared", 3, True), ([2], "n2", "Prepared", 2, True)]
    assert (listed(tool), sorted(listed(tool, "--branches"))) == (["load-1"], [branch, "load-1"])
    assert re.search(r"^load-1 +Prepared +\S+ +5 +\S+( \+1)? +n1 \+1 ", tool("list").out, re.M), tool("list")
    assert re.search(r"^WRITE .*\n\S+ +\S+\.t +5 +- +- .*\n\Z", tool("show", "load-1").out, re.M)
    assert re.search(r"^branch of +load-1$.*^ +chxa show load-1$", tool("show", branch).out, re.M | re.S)
    browser.open(member.url + "/ui/")
    assert "1 transaction in doubt" in browser.text() and branch not in browser.text()
    browser.open(f"{member.url}/ui/transactions/{branch}")
    assert "a branch of load-1" in browser.text() and browser.run("document.querySelectorAll('.end').length") == 0

    member.stop()
    until(lambda: not lines(tool, "load-1")[1][4])
    assert "node n2 of shard 2 is down" in tool("list").out
    shards.client.commit("load-1").fails("BLOCKED")
    shown = tool("show", "load-1").out
    assert re.search(r"^2 +n2 +Prepared, node down +2 ", shown, re.M), shown
    assert "shard 2 (node n2)" in shown and "Start node n2 again" in tool("list").out
    assert [node["in_doubt"] for node in tool.json("nodes")["nodes"]] == [1, 1]
    until(lambda: shards.client.metrics('roots_waiting{node="n2"}') == [1])
    browser.open(owner.url + "/ui/")
    assert "1 transaction in doubt, 1 blocked" in browser.text()
    shoot(browser, "shard-down-list")
    browser.click("load-1")
    assert re.search(r"^1\tn1\tPrepared\t3\t.*\n2\tn2\tPrepared, node down\t2\t", browser.text(), re.M), browser.text()
    shoot(browser, "shard-down")

    member.start()
    tool("commit", "load-1")
    assert [line[2] for line in lines(tool, "load-1")] == ["Committed", "Committed"]
    assert shards.counts("t_local") == [3, 2] and shards.client.metrics('roots_waiting{node="n2"}') == [0]
    browser.open(member.url + "/ui/?show=commits")
    assert [line.split("\t")[0] for line in browser.text().splitlines() if " ago\t" in line] == ["load-1"]


def test_a_shard_that_is_blocked(shards):
    tool = Tool(shards.nodes[0].url)
    branch = shards.client.prepared("load-1", shards.make("t", "k UInt32"), ROWS)["branches"][1]["xid"]
    obstacle = shards.engines[1].obstruct("t_local", shards.clients[1].get(branch).ok().json)
    shards.client.commit("load-1").fails("BLOCKED")
    shown = tool("show", "load-1").out
    assert re.search(r"^2 +n2 +Committing, blocked .*\n +why: ", shown, re.M) and "shard 2 (node n2)" in shown, shown
    assert listed(tool, "--blocked") == ["load-1"]
    obstacle.rmdir()
    until(lambda: shards.client.commit("load-1").status == 200)
    assert shards.counts("t_local") == [3, 2]


def test_an_operator_recovers_a_sink_at_two_nodes(shards):
    """The first node releases the sink. At the second, only the transaction refuses."""
    shards.make("t", "k UInt32")
    loaders = [Client(node.url, headers={"X-ClickHouse-User": "admin"}) for node in shards.nodes]
    for number, loader in enumerate(loaders):
        loader.prepared(f"job:{number}", shards.table("t_local"), b"1\n", sink="job", epoch=1)
    Tool(shards.nodes[0].url)("recover", "job", "--force", "--commit", "job:0", "--commit", "job:1")
    assert [engine.count(shards.table("t_local")) for engine in shards.engines] == [1, 1]
    loaders[0].begin("job:2", sink="job", epoch=3).ok(201)
