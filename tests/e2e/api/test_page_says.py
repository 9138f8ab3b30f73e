# SPDX-License-Identifier: Apache-2.0
"""The page and the tool say the same, and that is what happened."""

import json
import re

import pytest

from advised import Operator
from machines import start_machines  # noqa: F401
from rest import Client, until
from web_page import browser, page, press, shoot  # noqa: F401

pytestmark = pytest.mark.usefixtures("only_26")

COLUMNS, DEFINITION = "k UInt32, v Int32", "ENGINE = MergeTree ORDER BY k"
ADMIN = {"X-ClickHouse-User": "admin"}


@pytest.mark.slow
def test_an_operator_converts_once(engine, node, client, table, page, browser):  # noqa: F811
    admin, tool = Client(node.url, headers=ADMIN), Operator(node.url)
    admin.prepared("x", table, b"1\t5\n2\t6\n")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
    admin.commit("x").fails("BLOCKED")
    assert re.search(r"Prepared for \d+s, blocked", page("/ui/transactions/x"))
    assert re.search(r"since .*\(Prepared for \d+s\)", tool("show", "x").out)
    browser.click("Convert rows…")
    shoot(browser, "convert")
    browser.fill("reason", "a test")
    browser.click("Convert the rows of x")
    shoot(browser, "results")
    text = page("/ui/transactions/x")
    shoot(browser, "converted")
    assert "Begun by user admin" in text and "Converted" in text and "Committed by user default" in text
    assert re.search("ended by +default", tool("show", "x").out) and engine.count(table) == 2
    assert page("/ui/?show=commits").count(" ago\t") == 1 and tool("list", "--all", "-q").out == "x\n"
    assert tool("list", "--all", "--branches", "-q").out == "x\nx:converted\n"


def test_a_failed_conversion_names_no_operator(engine, node, table):
    admin = Client(node.url, headers=ADMIN)
    admin.prepared("x", table, b"1\t500000\n")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
    admin.commit("x").fails("BLOCKED")
    Operator(node.url)("resolve", "x", "--convert", exit=3)
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int32")
    assert admin.commit("x").ok()["ended_by"] == "admin" and engine.count(table) == 1


@pytest.mark.slow
def test_a_node_whose_clickhouse_has_stopped(start_machines, browser):  # noqa: F811
    machines = start_machines(1, 2, session_timeout_ms=4000, clickhouse_down_ms=1000)
    one, two = machines.shards.nodes
    machines.shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    machines.shards.clients[1].prepared("x", machines.shards.table("t_local"), b"1\n", copies=2)
    machines[1].server.kill()

    def shown():
        node = Operator(one.url).json("nodes")["nodes"][1]
        browser.open(one.url)
        return node, browser.text()

    until(lambda: not shown()[0]["live"], pause=0.5)
    node, text = shown()
    shoot(browser, "aside")
    assert "ClickHouse" in node["why"] and node["why"].split(": ")[1] in text and "does not run" not in text
    assert "comes back by itself" in node["next"] and node["next"] in text
    assert browser.run("document.querySelector('section:nth-of-type(2) article.alarm h3').textContent") == "n2"
    two.stop()
    node, text = shown()
    assert "chxad does not run there" in node["why"] and node["why"] in text and node["next"] in text
    assert browser.run("document.querySelectorAll('section:nth-of-type(2) article.calm').length") == 1


def test_counts_of_a_part_of_the_list(engine, client, table, page):  # noqa: F811
    for xid in "a", "b", "c":
        client.prepared(xid, table, b"1\t1\n")
    engine.query(f"RENAME TABLE {table} TO {engine.table('old')}")
    client.commit("b").fails("BLOCKED")
    assert "3 transactions in doubt, 1 blocked" in page() and "1 transaction blocked" in page("/ui/?show=blocked")
    assert "2 transactions in doubt on this page" in page(f"/ui/?page={client.list(limit=1)['next']}")


def test_meta_is_json(client, table, page, browser):  # noqa: F811
    meta = {"a.b": 1, "a": {"b": 2}, "none": None, "large": 2**64 - 1}
    client.prepared("alone", table, b"1\t1\n", meta=meta)
    client.prepared("first", table, b"1\t1\n", meta=meta, sink="s", epoch=1)
    client.commit("first").ok()
    for path in "/ui/transactions/alone", "/ui/transactions/first", "/ui/sinks/s":
        page(path)
        assert json.loads(browser.run("[...document.querySelectorAll('section > pre')].at(-1).textContent")) == meta


def test_what_is_being_written(engine, node, client, table, page, browser):  # noqa: F811
    admin, other = Client(node.url, headers=ADMIN), engine.make("other", COLUMNS, DEFINITION)
    admin.written("x", table, b"1\t1\n2\t2\n")
    admin.write("x", f"TRUNCATE TABLE {other}").ok()
    text = page("/ui/?show=open")
    shoot(browser, "open")
    for words in f"{engine.database}.t,", "2 rows", "user admin", f"removes all rows of {engine.database}.other":
        assert words in text


def test_a_sink_that_does_not_exist(client, table, page):  # noqa: F811
    client.prepared("x", table, b"1\t1\n", sink="s", epoch=0)
    assert "Sink s" in page("/ui/sinks/s") and "there is no sink named z" in page("/ui/sinks/z")


def test_a_long_id_on_a_phone(client, table, page, browser):  # noqa: F811
    sink = "s" * 100
    for number in 1, 2:
        client.prepared(f"{'x' * 200}{number}", table, b"1\t1\n", sink=sink, epoch=1, meta={"file": "f" * 200})
    client.commit(f"{'x' * 200}1").ok()
    browser.looks(360)
    paths = "", "?show=commits", "?show=sinks", f"sinks/{sink}", f"transactions/{'x' * 200}2", "?xid=x", "sinks/z"
    for number, path in enumerate(paths):
        page(f"/ui/{path}")
        assert browser.run("document.documentElement.scrollWidth") == 360, path
        assert browser.run("[...document.querySelectorAll('.wide')].every(e => e.scrollWidth <= e.clientWidth)"), path
        shoot(browser, f"long-{number}")
        browser.looks(360)


def test_the_longest_id(engine, node, client, table, page, browser):  # noqa: F811
    xid = "x" * 280
    client.prepared(xid, table, b"1\t1\n")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
    client.commit(xid).fails("BLOCKED")
    browser.looks(360)
    page(f"/ui/transactions/{xid}")
    browser.run("document.querySelectorAll('details').forEach(e => e.open = true)")
    assert browser.run("document.documentElement.scrollWidth") == 360
    assert "Try again now" in browser.text() and "onvert" not in browser.text() + Operator(node.url).shown(xid)["next"]
    shoot(browser, "longest-id")


def test_the_id_of_one_dash(node, client, table):
    tool = Operator(node.url)
    for xid in "-", "other":
        client.prepared(xid, table, b"1\t1\n")
    tool("commit", "--", "-", input=b"other\n")
    assert tool("list", "-q").out == "other\n"
    tool("commit", "-", input=b"other\n")


def test_a_reason_that_fits_the_field_is_taken(node, client, table, page, browser):  # noqa: F811
    client.prepared("x", table, b"1\t1\n")
    assert "not only spaces" in Operator(node.url)("commit", "x", "--reason", "  ", exit=2).err
    page("/ui/transactions/x")
    browser.click("Commit…")
    field = "document.querySelector('.end[open] [name=reason]')"
    browser.fill("reason", "  ")
    assert browser.run(f"{field}.checkValidity()") is False
    reason = "語" * browser.run(f"{field}.maxLength")
    browser.fill("reason", reason)
    browser.click("Commit x")
    assert client.get("x")["given_reason"] == reason


def test_a_stale_rollback_says_that_it_is_committed(client, table, page, browser):  # noqa: F811
    client.prepared("x", table, b"1\t1\n")
    page("/ui/transactions/x")
    client.commit("x").ok()
    browser.click("End without its rows")
    text = press(browser, "Roll back", "Roll back x")
    assert "nothing was done: it is Committed" in text and "0 of 1 done" in text


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "statement, removed",
    [("DELETE FROM {} WHERE k = 1", "the rows of a DELETE"), ("TRUNCATE TABLE {}", "some or all partitions")],
)
def test_a_removal_without_rows(engine, node, table, page, browser, statement, removed):  # noqa: F811
    admin = Client(node.url, headers=ADMIN)
    admin.begin("x").ok(201)
    admin.write("x", statement.format(table)).ok()
    admin.prepare("x").ok()
    page("/ui/transactions/x")
    browser.run("document.querySelectorAll('details').forEach(e => e.open = true)")
    shoot(browser, "lone-removal")
    assert "No rows are deleted" in browser.text() and "No rows are added" in browser.text()
    for text in browser.text(), Operator(node.url).shown("x")["next"]:
        assert "A rollback keeps the rows" in text and not re.search("These rows|publish|drops|rows survive", text)
    admin.commit("x").ok()
    assert f"removed {removed} in {engine.database}.t (its record no longer says which)" in page("/ui/transactions/x")


def test_a_branch_has_a_whole_sentence(shards, browser):  # noqa: F811
    shards.client.prepared("x", shards.make("t", "k UInt32"), b"0\n1\n")
    browser.open(f"{shards.nodes[0].url}/ui/transactions/x")
    shoot(browser, "root")
    browser.click("Prepared")
    shoot(browser, "branch")
    assert re.search(r"Begun by user default (from [\d.]+ )?at node n2", browser.text())


def test_a_shard_whose_rows_were_given_up(shards, browser):  # noqa: F811
    tool = Operator(shards.nodes[0].url)
    shards.client.prepared("x", shards.make("t", "k UInt32"), b"0\n1\n")
    shards.engines[1].query(f"RENAME TABLE {shards.table('t_local')} TO {shards.table('away')}")
    tool("commit", "x", exit=3)
    tool.follows("x", "As a last resort")
    browser.open(f"{shards.nodes[0].url}/ui/transactions/x")
    assert re.search(r"n2\sCommitted\sall its rows were given up", browser.text())
    assert "all its rows were given up" in " ".join(tool("show", "x").out.split())
