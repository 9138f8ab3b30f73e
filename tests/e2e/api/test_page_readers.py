# SPDX-License-Identifier: Apache-2.0
"""The page and the tool for an ordinary user, a watcher and an operator, on two nodes and behind a load balancer."""

import functools
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from callers import user
from real_balancers import HAProxy, Nginx, start_balancer  # noqa: F401
from rest import Client, until
from tool import Tool
from web_page import browser, press, shoot  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

WORKS = ("SELECT, INSERT ON db*.*",)
USERS = user("ann", WORKS) + user("loader", WORKS) + user("wes", ("SELECT ON chxa.operators",))
COLUMNS = "k UInt32, v Int32"


def login(name):
    return {"X-ClickHouse-User": name}


@pytest.fixture
def visit(browser):  # noqa: F811
    """visit(name, url) opens the page as that user, and returns its text. `default` is an operator."""

    def visit(name, url):
        browser.call("Network.setExtraHTTPHeaders", headers=login(name))
        browser.open(url)
        return browser.text()

    browser.call("Network.enable")
    browser.looks(1000)
    return visit


@pytest.fixture
def start(start_shards):
    def start(**options):
        shards = start_shards(users=USERS, **options)
        shards.make("t", COLUMNS, engine="ReplacingMergeTree")
        return shards, shards.table("t_local")

    return start


def says(node, name, *words, **options):
    return " ".join(Tool(node.url)(*words, "--user", name, **options).out.split())


def buttons(browser):  # noqa: F811
    return browser.run("[...document.querySelectorAll('.end button')].map(e => e.value)")


@pytest.mark.slow
def test_a_dead_node_looks_idle_to_nobody(start, visit, browser):  # noqa: F811
    shards, table = start()
    one, two = shards.nodes
    for number in range(2):
        Client(two.url, headers=login("loader")).prepared(f"x{number}", table, b"1\t1\n")
    two.stop()
    until(lambda: "2 transactions in doubt wait for it" in visit("wes", one.url))
    assert buttons(browser) == [] and "For that, ask an operator." in browser.text()

    text = visit("ann", one.url)
    shoot(browser, "user-and-dead-node")
    assert "None of your transactions is in doubt" in text and "down · 0 of yours in doubt" in text
    assert browser.run("document.querySelectorAll('.summary.calm').length") == 0
    for said in text, says(one, "ann", "nodes"):
        assert "Transactions of other users may wait for it" in said and "Nothing" not in said and "0 of yours" in said
    assert "2 of your transactions in doubt wait for it" in visit("loader", one.url) and buttons(browser) == []
    for command in "nodes", "list", "sinks":
        for name in "ann", "wes", "default":
            assert ("You see only your own" in says(one, name, command)) == (name == "ann")
        assert Tool(one.url).json(command, "--user", "ann")["only_own"]
    two.start()
    Tool(one.url)("commit", "x0", "x1")


@pytest.mark.slow
def test_each_is_offered_what_they_may_do(start, visit, browser):  # noqa: F811
    shards, table = start()
    node, ann = shards.nodes[0], Client(shards.nodes[0].url, headers=login("ann"))
    ann.prepared("x", table, b"1\t1\n")
    shards.query_all(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
    ann.commit("x").fails("BLOCKED")
    offers = {
        "wes": ([], []),
        "default": (["retry", "convert", "rollback", "discard"], ["commit", "resolve", "rollback", "resolve"]),
        "ann": (["retry", "rollback"], ["commit", "rollback"]),
    }
    for name, (actions, commands) in offers.items():
        text, advice = visit(name, f"{node.url}/ui/transactions/x"), Tool(node.url).json("show", "x", "--user", name)
        shoot(browser, f"blocked-for-{name}")
        advice = advice["transactions"][0]["next"]
        assert buttons(browser) == actions and re.findall(r"^chxa (\w+)", advice, re.M) == commands
        assert all(line.lstrip("1234. ") in text for line in advice.splitlines()[1:])
        assert ("Ask an operator to run: chxa resolve x --convert" in text) == (name != "default")
        assert ("Ask user ann or an operator to run: chxa commit x" in text) == (name == "wes")
    assert "only user ann or an operator may" in Tool(node.url)("rollback", "x", "-n", "--user", "wes", exit=1).err
    shards.query_all(f"ALTER TABLE {table} MODIFY COLUMN v Int32")
    assert "Committed" in press(browser, "Try again now", "Try again to commit x")
    assert shards.counts("t_local") == [1, 0]


@pytest.mark.slow
def test_a_retry_names_who_pressed_it(start, visit, browser):  # noqa: F811
    shards, table = start(commit_retry_ms=600_000)
    ann = Client(shards.nodes[0].url, headers=login("ann"))
    ann.prepared("x", table, b"1\t1\n")
    shards.engines[0].query(f"RENAME TABLE {table} TO {shards.table('away')}")
    ann.commit("x").fails("BLOCKED")
    shards.engines[0].query(f"RENAME TABLE {shards.table('away')} TO {table}")
    visit("default", shards.nodes[0].url)
    press(browser, "Try again now", "Try again to commit x")
    assert (ann.get("x")["ended_by"], ann.get("x")["given_reason"]) == ("default", "a test")


def test_an_old_run_that_nobody_has_asked_for(start, visit):
    shards, table = start()
    node = shards.nodes[0]
    admin = Client(node.url, headers=login("admin"))
    for xid, end in ("old", admin.prepare), ("later", admin.commit):
        admin.begin(xid).ok(201)
        admin.write(xid, f"TRUNCATE TABLE {table}").ok()
        admin.write(xid, f"INSERT INTO {table} FORMAT TSV", b"1\t%d\n" % len(xid)).ok()
        end(xid).ok()
    text = visit("default", f"{node.url}/ui/transactions/old")
    assert "Overtaken by a later run" in text and not re.search("Commit asked for|Next try", text)
    assert "but no DELETE or TRUNCATE" in text
    Tool(node.url)("resolve", "old", "--replace-later", "--reason", "a test", exit=3)
    text = visit("default", f"{node.url}/ui/transactions/old")
    assert "Roll back, and run the job again" in text and "Others have changed the rows" in text
    assert "Try again now" not in text
    admin.rollback("old").ok()
    assert shards.engines[0].rows(f"SELECT v FROM {table}") == [["5"]]


@pytest.mark.slow
def test_a_copy_that_is_given_up_costs_no_rows(start, visit, browser):  # noqa: F811
    shards, _ = start()
    (one, two), table = shards.nodes, shards.table("r")
    engine = f"ReplicatedMergeTree('/readers/{shards.home.name}/r', '{{replica}}')"
    shards.query_all(f"CREATE TABLE {table} ({COLUMNS}) ENGINE = {engine} ORDER BY k")
    copy = shards.client.prepared("x", table, b"1\t1\n", copies=2)["copy"]["id"]
    two.stop()
    shards.client.commit("x").ok()
    until(lambda: "node down" in visit("default", f"{one.url}/ui/transactions/{copy}"))
    assert "Only this second copy is given up" in browser.run("document.querySelector('.end').textContent")
    browser.click("End without its rows")
    text = press(browser, "Give up for lost node", f"Give up {copy}")
    assert "1 of 1 done" in text and not re.search("will not appear|Load them again", text)
    assert shards.engines[0].count(table) == 1


def test_a_group_has_one_user(start, visit, browser):  # noqa: F811
    shards, table = start()
    node = shards.nodes[0]
    for number, (name, sink) in enumerate([("loader", "etl.2024"), *3 * [("loader", "etl.2025")], ("ann", "etl.2026")]):
        Client(node.url, headers=login(name)).prepared(f"x{number}", table, b"1\t1\n", sink=sink, epoch=1)
    assert "user loader; sinks etl.2024, etl.2025" in says(node, "default", "list")
    assert "5 transactions of" not in visit("default", f"{node.url}/ui/?xid=etl.*")
    assert "sinks etl.2024, etl.2025 · user loader" in browser.text()
    shoot(browser, "group")
    press(browser, "Commit", "Commit 4 transactions")
    assert Tool(node.url)("list", "-q").out == "x4\n"
    shards.client.rollback("x4").ok()


@pytest.mark.slow
def test_a_search_finds_what_is_being_written(start, visit):
    shards, table = start()
    one, two = shards.nodes
    other = shards.engines[1].make("other", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    shards.client.begin("t_local").ok(201)
    shards.client.commit("t_local").ok()
    shards.clients[0].written("here", table, b"1\t1\n")
    shards.clients[1].written("there", table, b"1\t1\n")
    shards.clients[1].written("elsewhere", other, b"1\t1\n")
    tool, search = Tool(one.url), functools.partial(visit, "default", f"{one.url}/ui/?xid=t_local")
    assert tool("list", "-q", "-t", "t_local").out.split() == ["here", "there"]
    text = search()
    assert re.findall(r"^\w*here$", text, re.M) == ["here", "there"] and "a transaction with the id t_local" in text
    assert "may write to the table" not in text

    two.stop()
    assert tool("list", "-q", "-t", "t_local").out.split() == ["here", "there", "elsewhere"]
    assert all("may write to the table" in said for said in (search(), says(one, "default", "list", "-t", "t_local")))
    two.start()
    tool("rollback", "here", "there", "elsewhere")


def test_a_search_finds_rows_for_another_shard(start, visit):
    shards, _ = start()
    branch = shards.client.prepared("x", shards.table("t"), b"1\t1\n")["branches"][-1]
    assert branch["node"] == "n2"
    one = shards.nodes[0]
    for said in visit("default", f"{one.url}/ui/?xid=t_local"), says(one, "default", "list", "-t", "t_local"):
        assert "chxa show x" in said or "chxa commit x" in said
    shards.client.rollback("x").ok()


@pytest.mark.slow
def test_another_node_knows_of_a_waiting_commit(start, visit):
    shards, table = start()
    shards.client.prepared("x", table, b"1\t1\n")
    shards.engines[0].server.stop()
    try:
        shards.client.commit("x", wait_ms=500).ok(202)
        for path in "", "transactions/x":
            text = visit("default", f"{shards.nodes[1].url}/ui/{path}")
            assert "It continues by itself" in text and not re.search("nobody has asked|waits for its client", text)
    finally:
        shards.engines[0].server.start()
    until(lambda: shards.client.get("x")["state"] == "Committed")


@pytest.mark.slow
@pytest.mark.parametrize("kind", [HAProxy, pytest.param(Nginx, marks=pytest.mark.slow)])
def test_a_backlog_on_two_nodes_behind_a_balancer(start, start_balancer, visit, browser, kind):  # noqa: F811
    shards, table = start(forward="true")
    url = start_balancer(kind, shards.nodes, *[HAProxy.ROUND_ROBIN] * (kind is HAProxy)).url
    clients = [Client(node.url, headers=login("ann")) for node in shards.nodes]
    for value in range(11):
        clients[value % 2].prepared(f"s-{value}", table, b"1\t%d\n" % value, sink="s", epoch=1)
    clients[1].written("open", table, b"2\t2\n")
    for _ in shards.nodes:
        assert "1 row" in visit("ann", f"{url}/ui/transactions/open") and "Writes" in browser.text()
    for _ in shards.nodes:
        visit("ann", url)
        assert browser.run("[...document.links].every(link => link.origin === location.origin)")
    visit("ann", f"{url}/ui/sinks/s")
    shoot(browser, "backlog")
    assert "11 of 11 done" in press(browser, "Commit", "Commit 11 transactions")
    assert [engine.rows(f"SELECT v FROM {table} FINAL") for engine in shards.engines] == [[["10"]], [["9"]]]
    assert clients[0].sink("s")["checkpoint"]["xid"] == "s-10" and clients[0].get("s-9")["ended_by"] == "ann"

    repairs = ("ann", "Try again now", "Try again to commit"), ("default", "Convert rows", "Convert the rows of")
    for name, button, title in repairs:
        clients[1].prepared(f"by-{name}", table, b"3\t3\n")
        shards.query_all(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
        clients[1].commit(f"by-{name}").fails("BLOCKED")
        visit(name, f"{shards.nodes[0].url}/ui/transactions/by-{name}")
        if name == "ann":
            shards.query_all(f"ALTER TABLE {table} MODIFY COLUMN v Int32")
        assert "1 of 1 done" in press(browser, button, f"{title} by-{name}")
    clients[1].rollback("open").ok()


@pytest.mark.slow
def test_results_come_one_by_one(start, visit, browser):  # noqa: F811
    shards, table = start(wait_ms_default=60_000)
    client = shards.client
    for number in range(2):
        client.prepared(f"s-{number}", table, b"1\t1\n", sink="s", epoch=1)
    admin = Client(shards.nodes[0].url, headers=login("admin"))
    slow = shards.engines[0].make("slow", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    shards.engines[0].query(f"INSERT INTO {slow} VALUES (7, 7)")
    admin.begin("s-2", sink="late", epoch=1).ok(201)
    admin.write("s-2", f"ALTER TABLE {slow} DELETE WHERE k = 7").ok()
    admin.prepare("s-2").ok()
    shards.engines[0].query(f"SYSTEM STOP MERGES {slow}")
    visit("default", f"{shards.nodes[0].url}/ui/transactions/s-0")
    browser.click("Commit…")
    browser.fill("reason", "a test")
    browser.fill("xid", "s-0,s-1,s-2")
    browser.run("document.querySelector('.end[open] button').click()")
    until(lambda: browser.call("Page.getFrameTree")["frameTree"]["frame"]["url"].endswith("/ui/end"))
    until(lambda: "2 of 3 so far" in (browser.run("document.body?.innerText") or ""), browser.text, seconds=40)
    assert " done" not in browser.text()
    shoot(browser, "so-far")
    browser.open("about:blank")  # the work goes on
    shards.engines[0].query(f"SYSTEM START MERGES {slow}")
    until(lambda: client.get("s-2")["state"] == "Committed")


@pytest.mark.slow
def test_a_user_ends_what_has_a_copy(start_shards, visit, browser):  # noqa: F811
    shards = start_shards(1, 2, users=USERS)
    shards.make("t", COLUMNS, engine="ReplicatedMergeTree")
    one, two = shards.nodes
    ann = Client(two.url, headers=login("ann"))
    ann.prepared("copied", shards.table("t_local"), b"1\t1\n", copies=2)
    two.stop()
    until(lambda: "node n1 has a copy" in visit("wes", f"{one.url}/ui/transactions/copied"))
    assert buttons(browser) == [] and "Ask user ann or an operator to run: chxa commit copied" in browser.text()
    visit("ann", f"{one.url}/ui/transactions/copied")
    shoot(browser, "copied")
    assert buttons(browser) == ["commit", "rollback"] and "1 of 1 done" in press(browser, "Commit", "Commit copied")
    shoot(browser, "one-result")

    two.start()
    shards.engines[0].query(f"SYSTEM STOP FETCHES {shards.table('t_local')}")
    ann = Client(two.url, headers=login("ann"))
    ann.prepared("quorum", shards.table("t_local"), b"2\t2\n", quorum=2)
    ann.commit("quorum", wait_ms=0).ok(202)
    asks = "Ask an operator to run: chxa resolve quorum --waive-quorum"
    until(lambda: asks in visit("ann", f"{one.url}/ui/transactions/quorum"), browser.text, seconds=20)
    shoot(browser, "quorum")
    assert buttons(browser) == [] and "can end it" not in browser.text() and asks in says(one, "ann", "show", "quorum")
    shards.engines[0].query(f"SYSTEM START FETCHES {shards.table('t_local')}")
    Tool(one.url)("commit", "quorum")


@pytest.mark.slow
def test_one_press_ends_560(start, visit, browser):  # noqa: F811
    shards, _ = start()
    client = shards.client
    for number in range(560):
        client.begin(f"s-{number}", sink="s", epoch=1).ok(201)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: client.prepare(f"s-{number}").ok(), range(560)))
    for path in "sinks/s", "":
        assert "560 transactions of s" in visit("default", f"{shards.nodes[0].url}/ui/{path}")
        assert "commit" in buttons(browser)
    assert "560 transactions in doubt" in browser.text() and "More transactions" not in browser.text()
    assert "560 of 560 done" in press(browser, "Commit", "Commit 560 transactions")
    assert client.sink("s")["checkpoint"]["xid"] == "s-559"
