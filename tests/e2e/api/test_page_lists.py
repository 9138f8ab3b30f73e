# SPDX-License-Identifier: Apache-2.0
"""The page's lists of recent commits and of sinks, in a real browser."""
import re

import pytest

from tool import Tool
from web_page import COLUMNS, DEFINITION, ROWS, browser, each, page, shoot  # noqa: F401

SHOWN = 50


@each
@pytest.mark.slow
def test_recent_commits_and_sinks(table, client, page, browser):  # noqa: F811
    assert "Nothing was committed lately." in page("/ui/?show=commits")
    assert "No sink is in use." in page("/ui/?show=sinks")
    # The later a commit, the earlier its id in the store's order.
    for number in range(SHOWN + 5, 0, -1):
        client.begin(f"load-{number:03}").ok(201)
        client.commit(f"load-{number:03}").ok()
    client.written("job-cp1", table, ROWS, sink="job.0", epoch=3)
    client.commit("job-cp1").ok()
    client.prepared("idle-cp1", table, ROWS, sink="job.1", epoch=3)
    client.begin("gone", sink="retired", epoch=1).ok(201)
    client.rollback("gone").ok()
    client.forget_sink("retired").ok()

    page()
    browser.click("Recent commits")
    lines = [line for line in browser.text().splitlines() if " ago\t" in line]
    assert re.fullmatch(r"job-cp1\t\S+ ago\tdb\d+\.t\t2\tn1\tjob\.0", lines[0]), lines
    assert sorted(line.split("\t")[0] for line in lines[1:]) == [f"load-{number:03}" for number in range(1, SHOWN)]
    shoot(browser, "commits")

    browser.click("Sinks")
    lines = [line for line in browser.text().splitlines() if "\t" in line][1:]
    assert len(lines) == 2 and re.fullmatch(r"job\.0\t3\t\S+ ago\tjob-cp1", lines[0]), lines
    assert lines[1].startswith("job.1\t3\tnever")
    shoot(browser, "sinks")
    browser.click("job.0")
    assert "Sink job.0" in browser.text()


@pytest.mark.parametrize(
    "engine_name, store_name", [("26.12", "sqlite"), pytest.param("25.8", "zookeeper", marks=pytest.mark.slow)]
)
@pytest.mark.slow
def test_named_loads_stand_apart(table, client, page, browser):  # noqa: F811
    assert "No load of Python or Spark has a name." in page("/ui/?show=loads")
    name = "scheduled__2026-06-11T04:40:00+00:00 <b>"
    client.begin("mapped", sink="once:a_.0123", epoch=812345, meta={"sha256": "00", "name": name}).ok(201)
    client.commit("mapped").ok()
    client.prepared("day-1", table, ROWS, sink="once:day-1", epoch=812345)
    for sink in ("job.0", "zeta", *(f"once:more-{number:03}" for number in range(200))):
        client.request("POST", f"/v1/sinks/{sink}/recover", b'{"epoch": 812345678}').ok()
    client.begin("zeta:812345678:" + "1" * 60, sink="zeta", epoch=812345678).ok(201)
    client.commit("zeta:812345678:" + "1" * 60).ok()

    def first_cells():
        return [line.split("\t")[0] for line in browser.text().splitlines() if "\t" in line][1:]

    assert "the next run of its script commits it" in page() and "checkpoint" not in browser.text()
    shoot(browser, "prepared-load")
    browser.click("Sinks")
    assert first_cells() == ["job.0", "zeta"] and "More sinks" not in browser.text()
    browser.looks(500)
    assert browser.run("""{ const range = document.createRange();
        range.selectNodeContents(document.querySelectorAll('td')[1]); range.getClientRects().length }""") == 1
    shoot(browser, "sinks-beside-loads")
    browser.click("Loads")
    assert first_cells()[:3] == [name, "day-1", "more-000"]
    shoot(browser, "loads")
    browser.click("More loads")
    assert first_cells() == ["more-198", "more-199"]
    assert f"Load {name}" in page("/ui/sinks/once:a_.0123") and "chxa retire once:a_.0123" in browser.text()
    shoot(browser, "load")


@pytest.mark.parametrize("engine_name, store_name", [("25.8", "sqlite"), ("25.8", "zookeeper")])
def test_claims_are_listed_only_on_request(engine, node, client):
    definition = "ENGINE = MergeTree PARTITION BY k ORDER BY k SETTINGS non_replicated_deduplication_window = 1000"
    table, tool = engine.make("t", "k UInt32", definition), Tool(node.url)
    for job in range(3):
        insert = f"INSERT INTO {table} VALUES " + ",".join(f"({30 * job + k})" for k in range(30))
        for statement in "BEGIN TRANSACTION", insert, "COMMIT":
            client.request("POST", "/?session_id=s", statement.encode()).ok()
    client.begin("part:mine").ok(201)
    client.commit("part:mine").ok()
    ids = tool("list", "--all", "-q").out.split()
    assert len(ids) == 4 and "part:mine" in ids
    recent = client.request("GET", "/ui/?show=commits").ok().body.decode()
    assert sorted(re.findall('href="/ui/transactions/([^"]+)"', recent)) == sorted(ids)
    claims = {record["xid"] for record in client.list(prefix="part:", limit=1000).ok()["transactions"]} - {"part:mine"}
    assert len(claims) >= 90 and set(tool("list", "--all", "--branches", "-q").out.split()) == {*claims, *ids}
