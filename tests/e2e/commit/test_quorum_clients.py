# SPDX-License-Identifier: Apache-2.0
"""A quorum through libchxa, its sink, XA and the command chxa, while the second replica fetches nothing."""
import pytest

from c_driver import FIRST, driver  # noqa: F401
from replicas import INSERT, ROW, TwoReplicas, waits
from tool import Tool
from xa_manager import Tm, no_tm_left, work  # noqa: F401


@pytest.fixture
def pair(engine):
    return TwoReplicas(engine)


def answered(call, is_lost=lambda answer: answer["name"] == "LOST"):
    """Repeats a call whose answer came too late. libchxa leaves the node only 250 ms after its wait."""
    for _ in range(3):
        if not is_lost(answer := call()):
            break
    return answer


def test_commit(driver, engine, node, client, pair, xid):  # noqa: F811
    client.prepared(xid, INSERT.format(pair.here), ROW)
    driver("open", node.url, FIRST, 20000).ok()
    driver("commit", xid, None, False, 0, 3).fails("SETTING_REFUSED")
    answered(lambda: driver("commit", xid, None, False, 1500, 2)).fails("PENDING")
    pair.fetch()
    driver("commit", xid, None, False, 0, 2).ok()
    assert engine.count(pair.there) == 1


def test_a_sink_waits_also_when_it_restarts(driver, engine, node, pair):  # noqa: F811
    query = f"INSERT INTO {pair.here} (k) FORMAT TSV"
    driver("open", node.url, FIRST, 20000).ok()
    driver("sink_open", 0, "job", query, None, None, None, 2).ok()
    driver("sink_write", 0, 1, 3).ok()
    state = driver("sink_snapshot", 0, 1).ok()["state_bytes"]
    driver("sink_close", 0).ok()
    answered(lambda: driver("sink_open", 0, "job", query, state, None, 1500, 2)).fails("PENDING")
    pair.fetch()
    driver("sink_open", 0, "job", query, state, None, None, 2).ok()
    assert engine.count(pair.there) == 3
    driver("sink_close", 0).ok()


def test_xa(engine, node, pair):
    tm = Tm()
    tm.ok("open", f"url={node.url} quorum=2 nowait_ms=5000")
    work(tm, f"{pair.here}(k)", "g")
    tm.ok("prepare", "g", "b", "0")
    assert answered(lambda: tm("commit", "g", "b", "TMNOWAIT"), lambda code: code == "XAER_RMFAIL") == "XA_RETRY"
    pair.fetch()
    tm.ok("commit", "g", "b", "0")
    assert engine.count(pair.there) == 3


@pytest.mark.slow
def test_the_tool(engine, node, client, pair, xid):
    tool = Tool(node.url)
    client.prepared(xid, INSERT.format(pair.here), ROW)
    assert "quorum must be" in tool("commit", xid, "--quorum", 1001, exit=2).err
    assert "not finished yet" in tool("commit", xid, "--quorum", 2, "--deadline", "5s", exit=3).err
    assert "quorum    2 replicas" in tool("show", xid).out
    pair.fetch()
    tool("commit", xid, "--quorum", 2)
    assert engine.count(pair.there) == 1


def test_the_tool_waives_it(engine, node, client, pair, xid):
    tool = Tool(node.url)
    client.prepared(xid, INSERT.format(pair.here), ROW, quorum=2)
    tool("resolve", xid, "--waive-quorum", "--reason", "too early", exit=5)
    waits(client, xid)
    tool("resolve", xid, "--waive-quorum", exit=2)
    assert "would waive its quorum" in tool("resolve", xid, "--waive-quorum", "-r", "gone", "--dry-run").out
    assert tool.json("resolve", xid, "--waive-quorum", "-r", "gone")["results"][0]["state"] == "Committed"
    assert (engine.count(pair.here), engine.count(pair.there)) == (1, 0)
