# SPDX-License-Identifier: Apache-2.0
"""The page's lists of recent commits and of sinks, in a real browser."""
import re

from test_page import COLUMNS, DEFINITION, ROWS, browser, each, page, shoot  # noqa: F401

SHOWN = 50


@each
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
