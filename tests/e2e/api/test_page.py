# SPDX-License-Identifier: Apache-2.0
"""The web page, in a real browser: what it shows, what its forms do, and what an attacker may have put into it.

CHXA_SHOTS=FOLDER keeps pictures of the pages there.
"""
import json
import os
import signal
import urllib.parse
import urllib.request

import pytest
from rest import Client
from web_page import COLUMNS, DEFINITION, ROWS, browser, each, page, shoot  # noqa: F401


once = pytest.mark.parametrize("engine_name, store_name", [("26.12", "sqlite")])


def prepared(client, xid, table, rows=ROWS, **fields):
    client.prepared(xid, table, rows, **fields)
    return xid


def many_rows(n):
    return b"".join(b"2024-01-01\t%d\n" % i for i in range(n))


def fetch(node, method, path, body=None, **headers):
    """(status, text) of a page, also of one that says what is wrong."""
    connection = Client(node.url).connect()
    connection.request(method, path, body, headers)
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    assert answer.headers["Content-Type"] == "text/html; charset=utf-8"
    return answer.status, text


def form(*ids, **fields):
    return urllib.parse.urlencode([("xid", xid) for xid in ids] + list(fields.items()))


# ---- who gets it ----


def test_clients_get_what_they_got(client, engine):
    """Only a browser gets the page: ClickHouse's clients ask "/" whether somebody is there."""
    theirs = {path: Client(engine.server.url).request("GET", path) for path in ("/", "/ping")}
    java = "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"  # HttpURLConnection's own
    newer_java = "text/html, image/gif, image/jpeg, */*; q=0.2"
    for accept in (None, "*/*", "", "application/json", "text/plain, text/html", "text/html;q=0.1", java, newer_java):
        for path, wanted in theirs.items():
            answer = client.request("GET", path, headers={} if accept is None else {"Accept": accept})
            assert (answer.status, answer.body) == (200, b"Ok.\n") == (wanted.status, wanted.body), (accept, path)
            assert answer.headers["Content-Type"] == wanted.headers["Content-Type"]
    browser = {"Accept": "text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8"}
    assert client.request("GET", "/?query=SELECT%2042", headers=browser).ok().body == b"42\n"
    assert client.request("GET", "/ping", headers=browser).ok().body == b"Ok.\n"
    assert client.request("POST", "/", b"SELECT 42", browser).ok().body == b"42\n"
    for accept in (browser["Accept"], "text/html"):
        answer = client.request("GET", "/", headers={"Accept": accept}).ok()
        assert answer.headers["Content-Type"] == "text/html; charset=utf-8" and b"<h2>In doubt</h2>" in answer.body
        assert "default-src 'none'" in answer.headers["Content-Security-Policy"]
        assert b"<script" not in answer.body and b"style=" not in answer.body


# ---- what it shows ----


@pytest.mark.slow
@each
@pytest.mark.sample(1)
def test_what_is_in_doubt(engine, client, page, browser, node):
    clicks, orders = engine.make("clicks", COLUMNS, DEFINITION), engine.make("orders", COLUMNS, DEFINITION)
    assert "Nothing is in doubt." in page()
    for number in range(64):
        prepared(client, f"clicks-job-{number}-cp7", clicks, many_rows(100), sink=f"clicks-job.{number}", epoch=1)
    prepared(client, "orders-2024-01-01", orders, many_rows(12000))
    prepared(client, "orders-2024-01-02", orders)
    engine.query(f"RENAME TABLE {orders} TO {engine.table('orders_old')}")
    client.commit("orders-2024-01-02").fails("BLOCKED")
    client.begin("being-written").ok(201)
    text = page()
    assert "66 transactions in doubt, 1 blocked" in text
    assert "64 transactions of clicks-job.*" in text and "6 400 rows" in text
    assert "12 000 rows" in text and f"{engine.database}.clicks" in text
    assert "being-written" not in text
    # The same words as the API's and the tool's; and what needs somebody comes first.
    assert client.get("orders-2024-01-02")["reason"] in text
    # Who has a browser has no manual: it says what the manual says.
    assert "man chxa" not in text and "If it resumes after these rows, commit" in text and "that were given up from their source" in text
    # What loses rows is not beside the cure.
    assert "Try again now…" in text and "Commit…" in text and "Roll back…" not in text and "Give up" not in text
    assert text.index("orders-2024-01-02") < text.index("orders-2024-01-01") < text.index("Nodes")
    assert "staged rows" in text and ("the store" in text) == node.store.startswith("sqlite")
    shoot(browser, "overview")
    browser.click("Being written")
    assert "being-written" in browser.text()
    browser.click("Blocked")
    assert "orders-2024-01-02" in browser.text() and "orders-2024-01-01" not in browser.text()
    engine.query(f"RENAME TABLE {engine.table('orders_old')} TO {orders}")


@pytest.mark.slow
@once
def test_a_long_list_comes_in_pages(client, page, browser):
    ids = [f"txn-{number:03}" for number in range(600)]
    for xid in ids:
        client.begin(xid).ok(201)
        client.prepare(xid).ok()
    assert "512 or more transactions in doubt" in page()
    seen = browser.run("[...document.querySelectorAll('h3 a')].map(e => e.textContent)")
    browser.click("More transactions")
    rest = browser.run("[...document.querySelectorAll('h3 a')].map(e => e.textContent)")
    assert len(seen) == 512 and sorted(seen + rest) == ids


@pytest.mark.slow
@once
def test_a_transaction(engine, client, page, browser):
    table = engine.make("clicks", COLUMNS, DEFINITION)
    offsets = {"topic": "clicks", "offsets": {"0": 4711, "1": 8}}
    prepared(client, "job-cp6", table, sink="job.1", epoch=3, meta=offsets)
    client.commit("job-cp6").ok()
    prepared(client, "job-cp7", table, many_rows(500), sink="job.1", epoch=3, meta={"topic": "clicks", "offsets": {"0": 5011, "1": 8}})
    engine.query(f"RENAME TABLE {table} TO {engine.table('old')}")
    client.commit("job-cp7").fails("BLOCKED")
    text = page("/ui/transactions/job-cp7")
    for wanted in ("Begun by user default from 127.0.0.1 by sink job.1, epoch 3", "Written 500 rows", "Prepared", "Commit asked for", "Waiting after", "Next try in",
                   "Committed up to", "This one goes up to", '"0": 4711', '"0": 5011'):
        assert wanted in text, (wanted, text)
    shoot(browser, "transaction")
    browser.click("job.1")
    assert "Sink job.1" in browser.text() and "job-cp6" in browser.text()
    shoot(browser, "sink")
    engine.query(f"RENAME TABLE {engine.table('old')} TO {table}")


# ---- forms ----


@pytest.mark.slow
@each
def test_an_operator_ends_a_transaction(engine, client, page, browser):
    table = engine.make("clicks", COLUMNS, DEFINITION)
    keep, drop = prepared(client, "keep", table, sink="job.1", epoch=1), prepared(client, "drop", table)
    page(f"/ui/transactions/{drop}")
    assert "These rows are deleted" not in browser.text()
    browser.click("End without its rows")
    browser.click("Roll back…")
    text = browser.text()
    assert "2 rows, " in text and f"{engine.database}.clicks" in text and "These rows are deleted" in text
    shoot(browser, "confirm")
    browser.run("document.querySelector('.end[open] button').click()")
    assert client.get(drop)["state"] == "Prepared"  # the browser insists on a reason, and so does the node
    assert browser.run("document.querySelector('.end[open] [name=reason]').checkValidity()") is False
    browser.fill("reason", 'wrong file "a.csv" <b>')
    browser.click("Roll back drop")
    assert "Aborted" in browser.text()
    record = client.get(drop)
    assert record["state"] == "Aborted" and record["given_reason"] == 'wrong file "a.csv" <b>'
    assert 'wrong file "a.csv" <b>' in page(f"/ui/transactions/{drop}")
    page(f"/ui/transactions/{keep}")
    browser.click("Commit…")
    browser.fill("reason", "its checkpoint has completed")
    browser.click("Commit keep")
    assert client.get(keep)["state"] == "Committed" and engine.count(table) == 2


@each
@pytest.mark.slow
def test_alike_transactions_are_ended_together(engine, client, page, browser):
    table = engine.make("clicks", COLUMNS, DEFINITION)
    ids = [prepared(client, f"job-{number}", table, sink=f"job.{number}", epoch=1) for number in range(5)]
    assert "5 transactions of job.*" in page() and "10 rows, " in browser.text()
    browser.click("End without its rows")
    browser.click("Roll back…")
    client.commit(ids[0]).ok()  # its client came back, while somebody read that
    browser.fill("reason", "the job is gone")
    browser.click("Roll back 5 transactions")
    text = browser.text()
    assert text.count("Aborted") == 4 and text.count("nothing was done") == 1
    assert [client.get(xid)["state"] for xid in ids] == ["Committed"] + 4 * ["Aborted"]
    assert client.get(ids[4])["given_reason"] == "the job is gone" and engine.count(table) == 2
    browser.click("Back to what is in doubt")
    assert "Nothing is in doubt." in browser.text()


@pytest.mark.slow
@once
def test_forms_that_no_page_sends(engine, client, node):
    table = engine.make("clicks", COLUMNS, DEFINITION)
    prepared(client, "a", table)
    client.written("open", table, ROWS)
    for body in (form("a", action="rollback"), form("a", action="rollback", reason=""), form("a", action="rollback", reason="a\nb"),
                 form("a", action="rollback", reason="  "),
                 form("a", action="rollback", reason="x" * 1025)):
        status, text = fetch(node, "POST", "/ui/end", body)
        assert status == 400 and "give a reason" in text
    # What is half written is not committed, whoever asks.
    assert "nothing was done" in fetch(node, "POST", "/ui/end", form("open", action="commit", reason="x"))[1]
    assert "does not exist" in fetch(node, "POST", "/ui/end", form("none", action="rollback", reason="x"))[1]
    for body in ("", "x", form(action="rollback"), form("a"), form("a", action="drop"), form("a", action="rollback", force=1),
                 form("<b>", action="rollback"), "xid=a&action=%zz", "xid=a%00b&action=rollback", form("a b", action="rollback")):
        assert fetch(node, "POST", "/ui/end", "reason=x&" + body)[0] == 400, body
    assert fetch(node, "POST", "/ui/end", "xid=" + 4300000 * "a")[0] == 413
    assert client.get("a")["state"] == "Prepared" and client.get("open")["state"] == "Initialized"
    for path, status in (("/ui/transactions/none", 404), ("/ui/transactions/<b>", 400), ("/ui/?xid=%3Cb%3E", 200), ("/ui/?color=red", 400),
                         ("/ui/sinks/a%20b", 400)):
        answer = fetch(node, "GET", urllib.parse.quote(path, safe="/?=%&"))
        assert answer[0] == status and "<b>b" not in answer[1] and "<h2>" in answer[1], (path, answer)


# ---- attacks ----


@once
def test_nothing_from_a_client_is_markup(engine, client, page, browser, node):
    """A table's name, meta, reasons: each tries to be an element, an attribute, or to turn the text around."""
    evil = "\"'><img src=x onerror=alert(1)><script>alert(2)</script></td>&lt;\u202egnp\x7f"
    table = engine.make(evil, COLUMNS, DEFINITION)
    meta = {evil: {evil: evil}}
    prepared(client, "first", table, sink="s", epoch=1, meta=meta)
    client.request("POST", client.path("first", "commit"), json.dumps({"reason": "<script>alert(3)</script>"}).encode()).ok()
    prepared(client, "second", table, sink="s", epoch=1, meta=[evil, {"a": evil}])
    client.request("POST", client.path("third", "writes", query="x")).fails("TXN_NOT_FOUND")
    engine.query(f"RENAME TABLE {table} TO {engine.table(evil + '2')}")
    client.commit("second").fails("BLOCKED")
    shown = evil.replace("\u202e", "\\u{202e}").replace("\x7f", "\\u{7f}")
    for path in ("/", "/ui/?show=blocked", "/ui/transactions/first", "/ui/transactions/second", "/ui/sinks/s"):
        text = page(path)
        assert shown in text, (path, text)
        assert browser.run("document.querySelectorAll('img, script, iframe, object, [onerror], [style]').length") == 0, path
        assert browser.run("document.querySelectorAll('html > body > main').length") == 1
    browser.click("second")
    browser.click("End without its rows")
    browser.click("Give up rows…")
    assert shown in browser.text() and browser.run("document.querySelectorAll('img, script').length") == 0
    engine.query(f"RENAME TABLE {engine.table(evil + '2')} TO {table}")


@pytest.mark.slow
@once
def test_a_link_runs_no_script_here(node, browser):
    """A URL may choose the Content-Type of ClickHouse's answer. A script in it would be one of this node's own page."""
    headers = urllib.parse.quote("{'Content-Type': 'text/html'}")
    browser.call("Emulation.setScriptExecutionDisabled", value=False)
    browser.open(f"{node.url}/?query=SELECT+'<script>document.title=1</script>rows'+FORMAT+TSVRaw&http_response_headers={headers}")
    assert (browser.text(), browser.run("document.title")) == ("rows", "")
    allow = urllib.parse.quote("{'Access-Control-Allow-Credentials': 'true', 'X-Other': 'true'}")
    told = urllib.request.urlopen(f"{node.url}/?query=SELECT+1&http_response_headers={allow}").headers
    assert told["X-Other"] and not told["Access-Control-Allow-Credentials"]  # to pages of other sites
    browser.open(node.url + "/play?database=default")
    assert browser.run("url_elem.value") == node.url  # ClickHouse's own page has its scripts
    browser.call("Emulation.setScriptExecutionDisabled", value=True)


# ---- several nodes, and one that is not well ----


@pytest.mark.slow
def test_a_node_that_is_down(start_pair, browser):
    (engine, _), (one, two) = start_pair()
    table = engine.make("clicks", COLUMNS, DEFINITION)
    for xid in ("a", "b"):
        prepared(Client(one.url), xid, table)
    browser.looks(1000)
    browser.open(two.url)
    text = browser.text()
    assert "Its owner knows more, and can end it: node n1" in text and "End without its rows" not in text
    assert browser.run("[...document.querySelectorAll('section .state')].filter(e => e.textContent === 'ready').length") == 2
    browser.click("node n1")
    assert "End without its rows" in browser.text()
    alike = [prepared(Client(one.url), f"job-{number}", table, sink=f"job.{number}") for number in range(4)]
    assert f'<a href="{one.url}/ui/">node n1</a>' in fetch(two, "GET", "/ui/")[1]  # of one entry for all of them
    for xid in alike:
        Client(one.url).rollback(xid).ok()
    one.bury()
    for _ in range(60):
        browser.open(two.url)
        if "node n1 is down" in browser.text():
            break
    text = browser.text()
    assert "2 transactions in doubt, 2 on a node that is down" in text
    assert "2 transactions in doubt wait for it" in text and "Start it again." in text
    shoot(browser, "down")
    browser.click("End without its rows")
    browser.click("Give up for lost node…")
    assert "Do this only if the disk of that node is lost for good" in browser.text()
    browser.fill("reason", "n1 burnt down")
    browser.click("Give up " + browser.run("document.querySelector('.end[open] [name=xid]').value").split()[0])
    assert "Aborted" in browser.text() and "2 rows in 1 transaction will not appear" in browser.text()
    # Nobody has to get up for a node that nothing waits for. What the other lists show is not all that may wait.
    for xid in ("a", "b"):
        two_client = Client(two.url)
        two_client.request("POST", two_client.path(xid, "abandon"), b'{"reason": "n1 burnt down"}').ok()
    for path, idle in (("/", True), ("/ui/?show=blocked", False), ("/ui/?show=open", False)):
        browser.open(two.url + path)
        assert ("Nothing in doubt waits for it" in browser.text()) == idle, path
        assert browser.run("document.querySelectorAll('article.alarm').length") == (0 if idle else 1), path
    one.start()


@pytest.mark.slow
def test_a_node_that_is_silent(start_pair, browser):
    """The page waits for no other node for long."""
    _, (one, two) = start_pair(session_timeout_ms=20000)
    os.kill(one.process.pid, signal.SIGSTOP)
    try:
        browser.open(two.url)
        assert "Why: it does not answer" in browser.text() and "Nothing is in doubt." in browser.text()
    finally:
        os.kill(one.process.pid, signal.SIGCONT)


def test_a_node_that_is_not_ready(lonely, browser):
    browser.looks(1000)
    browser.open(lonely.url)
    assert "This node is not ready: " in browser.text() and "Disks of this node" in browser.text()
    assert fetch(lonely, "GET", "/ui/transactions/a")[0] == 503
