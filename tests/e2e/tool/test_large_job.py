# SPDX-License-Identifier: Apache-2.0
"""`chxa list` and the page begin with the blocked commit, however many healthy transactions there are."""

import re

import pytest

from tool import Tool
from web_page import COLUMNS, DEFINITION, ROWS, browser, page, shoot  # noqa: F401

pytestmark = [
    pytest.mark.slow,
    pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "zookeeper"), ("25.8", "sqlite")]),
]

BLOCKED = "zz-payments"
HEALTHY = "If the job is not running, start its client"


@pytest.fixture
def block(engine, client):
    """Makes the youngest transaction, which also has the last id."""

    def block():
        payments = engine.make("payments", COLUMNS, DEFINITION)
        client.prepared(BLOCKED, payments, ROWS)
        engine.query(f"RENAME TABLE {payments} TO {engine.table('payments_old')}")
        client.commit(BLOCKED).fails("BLOCKED")

    return block


def prepare_empty(client, xid, sink):
    client.begin(xid, sink=sink, epoch=1).ok(201)
    client.prepare(xid).ok()


def rows_of(listed):
    """The first cell of each row."""
    return re.findall(r"^(\S.*?) +Prepared", listed, re.MULTILINE)


def test_a_large_job_does_not_bury_a_blocked_commit(node, client, table, block, page, browser):  # noqa: F811
    tool, ids = Tool(node.url), [f"orders-{number:03}" for number in range(128)]
    for number, xid in enumerate(ids):
        client.prepared(xid, table, ROWS, sink=f"orders:topic:{number}", epoch=1)
    block()

    listed = tool("list").out
    assert rows_of(listed) == [BLOCKED, *ids]
    assert listed.count("next: ") == 2 and listed.count(HEALTHY) == 1
    assert listed.index(f"chxa commit {BLOCKED}\n") < listed.index(ids[0])
    assert "each of the 128 transactions above" in listed
    assert listed.index(ids[-1]) < listed.index(f"chxa commit {ids[0]}\n")
    assert listed.endswith("129 transactions, 129 in doubt, 1 blocked\n")
    assert rows_of(tool("list", "--all").out) == [BLOCKED, *ids]

    # Scripts get the oldest first, each with its own advice.
    records = tool.json("list")["transactions"]
    assert [record["xid"] for record in records] == [*ids, BLOCKED] == tool("list", "-q").out.split()
    assert all(f"\nchxa commit {record['xid']}\n" in record["next"] for record in records)

    text = page()
    shoot(browser, "large-job")
    assert "129 transactions in doubt, 1 blocked" in text and text.count(HEALTHY) == 1
    assert text.index(BLOCKED) < text.index("128 transactions\n") and "256 rows" in text and ids[-1] not in text
    assert browser.run("[...document.querySelectorAll('.next ol')].map(list => list.children.length)") == [3, 3]
    browser.click("Each of them")
    shoot(browser, "large-job-unfolded")
    assert all(xid in browser.text() for xid in ids) and browser.text().count(HEALTHY) == 1
    assert browser.text().count("Commit…") == 128


def test_the_blocked_commit_is_on_a_later_page(node, client, block, page, browser):  # noqa: F811
    for number in range(1010):
        prepare_empty(client, f"clicks-{number:04}", f"clicks.{number}")
    block()
    first = client.list(unfinished=1, limit=1000).ok()
    assert first["next"] and BLOCKED not in [record["xid"] for record in first["transactions"]]

    listed = Tool(node.url)("list").out
    assert rows_of(listed) == [BLOCKED, "1010 of clicks.*"] and listed.count(HEALTHY) == 1
    listed = Tool(node.url)("list", "--sink", "*").out
    assert rows_of(listed)[0] == BLOCKED and len(rows_of(listed)) == 1011 and listed.count(HEALTHY) == 1

    text = page()
    shoot(browser, "larger-job")
    assert "513 or more transactions in doubt, 1 blocked" in text
    assert text.index(BLOCKED) < text.index("512 transactions of clicks.*")
    browser.click("More transactions")
    assert "498 transactions of clicks.*" in browser.text()
