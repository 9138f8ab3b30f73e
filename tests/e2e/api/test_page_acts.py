# SPDX-License-Identifier: Apache-2.0
"""A button or a command acts on exactly what was shown, in the right order, and says what it removes."""

import contextlib
import pathlib
import re
import shutil

import pytest

import servers
from advised import Operator
from certificates import Authority
from real_balancers import HAProxy, start_balancer  # noqa: F401
from rest import Client, until
from tool import Terminal
from web_page import browser, page, press, shoot  # noqa: F401

pytestmark = pytest.mark.usefixtures("only_26")

COLUMNS, DEFINITION = "k UInt32, v Int32", "ENGINE = ReplacingMergeTree PARTITION BY k ORDER BY k"
ADMIN = {"X-ClickHouse-User": "admin"}


def prepare_values(client, table, values):
    for value in values:
        client.prepared(f"s-{value}", table, b"1\t%d\n" % value, sink="s", epoch=1)


@pytest.mark.parametrize("way", ["page", "tool"])
def test_a_sink_commits_in_its_order(engine, node, client, table, page, browser, way):  # noqa: F811
    prepare_values(client, table, range(1, 13))
    if way == "page":
        page()
        assert press(browser, "Commit", "Commit 12 transactions").count("Committed") == 12
    else:
        Operator(node.url)("commit", *sorted(f"s-{value}" for value in range(1, 13)))
    assert engine.rows(f"SELECT v FROM {table} FINAL") == [["12"]]


@pytest.mark.slow
@pytest.mark.parametrize("way", ["page", "tool"])
def test_none_passes_a_blocked_commit(engine, node, client, table, page, browser, way):  # noqa: F811
    prepare_values(client, table, [9])
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
    prepare_values(client, table, [10, 11, 12])
    if way == "page":
        page()
        text = press(browser, "Commit", "Commit 4 transactions")
    else:
        text = Operator(node.url)("commit", "s-10", "s-11", "s-12", "s-9", exit=3).err
    assert text.count("s-9 must be committed first") == 3 and engine.count(table) == 0


def test_blocked_commits_go_on_in_their_order(engine, client, table):
    prepare_values(client, table, range(1, 5))
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
    for value in range(1, 5):
        client.commit(f"s-{value}").fails("BLOCKED")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int32")
    for value in (4, 3, 2, 1):
        client.commit(f"s-{value}").ok()
    assert engine.rows(f"SELECT v FROM {table} FINAL") == [["4"]]


@pytest.mark.slow
@pytest.mark.parametrize("way", ["page", "tool"])
def test_none_passes_one_that_was_not_named(engine, node, client, table, page, browser, way):  # noqa: F811
    prepare_values(client, table, [1, 2, 3])

    def commit(xid, status=0):
        if way == "tool":
            return Operator(node.url)("commit", xid, exit=status).err
        page(f"/ui/transactions/{xid}")
        return press(browser, "Commit", f"Commit {xid}")

    assert "s-1 must be committed first, or rolled back" in commit("s-3", 5) and engine.count(table) == 0
    commit("s-1")
    assert "s-2 must be committed first" in commit("s-3", 5)
    client.rollback("s-2").ok()
    commit("s-3")
    assert engine.rows(f"SELECT v FROM {table} FINAL") == [["3"]]


def test_an_old_page_ends_no_newer_transaction(engine, client, table, page, browser):  # noqa: F811
    client.prepared("x", table, b"1\t1\n")
    page("/ui/transactions/x")
    client.rollback("x").ok()
    client.forget("x").ok()
    client.prepared("x", table, b"2\t2\n3\t3\n")
    browser.click("End without its rows")
    assert "begun again" in press(browser, "Roll back", "Roll back x")
    client.commit("x").ok()
    assert engine.count(table) == 2


def test_a_command_takes_no_other_job(engine, node, client, table, page):  # noqa: F811
    ids = [f"{sink}-{number}" for sink in ("pay", "payroll") for number in (1, 2)]
    for key, xid in enumerate(ids):
        client.prepared(xid, table, b"%d\t5\n" % key, sink=xid[:-2], epoch=1)
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
    for xid in ids:
        client.commit(xid).fails("BLOCKED")
    Operator(node.url).types(re.search("chxa resolve .* --convert", page("/ui/sinks/pay"))[0])
    assert engine.rows(f"SELECT k FROM {table} ORDER BY k") == [["0"], ["1"]]


@pytest.mark.slow
def test_values_change_only_on_request(engine, client, table, page, browser):  # noqa: F811
    client.prepared("x", table, b"1\t5\n2\t500000\n3\t500000\n")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v UInt16")
    client.commit("x").fails("BLOCKED")
    page("/ui/transactions/x")
    assert "2 rows have a value that does not fit" in press(browser, "Convert rows", "Convert the rows of x")
    assert engine.count(table) == 0
    page("/ui/transactions/x")
    browser.run("document.querySelector('[name=change_values]').click()")
    press(browser, "Convert rows", "Convert the rows of x")
    assert engine.rows(f"SELECT v FROM {table} ORDER BY k") == [["5"], ["41248"], ["41248"]]


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "old, new, fits, misfits",
    [
        ("UInt64", "Int64", "7", "18446744073709551615"),
        ("Array(Int8)", "Array(UInt8)", "[1,2]", "[1,-2]"),
        ("Float64", "Int32", "-3", "0.5"),
        ("Decimal(9, 3)", "Decimal(9, 2)", "1.25", "1.255"),
        ("DateTime", "Date", "2024-01-02 00:00:00", "2024-01-02 03:04:05"),
        ("Nullable(Int64)", "Nullable(Int8)", "\\N", "300"),
        ("String", "Nullable(UInt8)", "12", "twelve"),
    ],
)
def test_which_values_fit(engine, node, client, old, new, fits, misfits):
    table, tool = engine.make("t", f"k UInt8, v {old}", "ENGINE = MergeTree ORDER BY k"), Operator(node.url)
    client.prepared("fits", table, f"1\t{fits}\n".encode())
    client.prepared("misfits", table, f"2\t{misfits}\n".encode())
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v {new}")
    tool("commit", "fits", "misfits", exit=3)
    assert "--change-values" in tool("resolve", "fits", "misfits", "--convert", exit=3).err
    assert engine.rows(f"SELECT k FROM {table}") == [["1"]]
    tool("resolve", "misfits", "--convert", "--change-values")
    assert engine.count(table) == 2


@pytest.mark.slow
def test_a_value_on_another_shard(shards):
    tool = Operator(shards.nodes[0].url)
    shards.client.prepared("x", shards.make("t", "k UInt8, v Int32"), b"0\t1\n1\t500000\n")
    shards.query_all(f"ALTER TABLE {shards.table('t_local')} MODIFY COLUMN v Int16")
    tool("commit", "x", exit=3)
    assert "1 row has a value" in tool("resolve", "x", "--convert", exit=3).err
    assert shards.counts("t_local") == [0, 0]
    tool("resolve", "x", "--convert", "--change-values")
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "statement, removal, left",
    [
        ("TRUNCATE TABLE {}", "all rows of {}", 1),
        ("ALTER TABLE {} DROP PARTITION 1", "all rows of {} in partition 1", 3),
        ("DELETE FROM {} WHERE k < 3", "the rows of {} where k < 3", 2),
        ("ALTER TABLE {0} DELETE WHERE k IN (SELECT max(v) FROM {0})", "the rows of {} where k IN (SELECT …)", 3),
    ],
)
def test_a_removal_is_shown(engine, node, table, page, browser, statement, removal, left):  # noqa: F811
    engine.query(f"INSERT INTO {table} VALUES (1, 1), (2, 2), (3, 3)")
    admin, tool, removal = Client(node.url, headers=ADMIN), Operator(node.url), removal.format(f"{engine.database}.t")
    admin.begin("x").ok(201)
    admin.write("x", statement.format(table)).ok()
    admin.write("x", f"INSERT INTO {table} FORMAT TSV", b"4\t4\n").ok()
    admin.prepare("x").ok()
    for words in ("list",), ("show", "x"), ("commit", "--dry-run", "x"):
        assert removal in " ".join(tool(*words).out.split()), words
    assert f"removes {removal}" in page("/ui/transactions/x") and f"removes {removal}" in page()
    browser.click("Commit…")
    assert f"The commit removes {removal}." in browser.text()
    shoot(browser, "removal")
    browser.fill("reason", "a test")
    browser.click("Commit x")
    assert engine.count(table) == left and "removed" in page("/ui/?show=commits")


def test_a_long_condition_is_cut(engine, node, table):
    admin = Client(node.url, headers=ADMIN)
    admin.begin("x").ok(201)
    admin.write("x", f"DELETE FROM {table} WHERE toString(v) = '{'ü' * 5000}'").ok()
    admin.prepare("x").ok()
    node.stop()
    node.start()
    removal = Operator(node.url).shown("x")["removes"]
    assert "toString(v) = 'üüü" in removal and removal.endswith("…") and len(removal) < 400


@pytest.mark.slow
def test_a_condition_on_shards(shards):
    admin, tool = Client(shards.nodes[0].url, headers=ADMIN), Operator(shards.nodes[1].url)
    shards.make("t", "k UInt32")
    admin.begin("x").ok(201)
    admin.write("x", f"ALTER TABLE {shards.table('t_local')} ON CLUSTER all DELETE WHERE k < 3").ok()
    lines = admin.prepare("x").ok()["branches"]
    assert len(lines) == 2 and all(tool.shown(line["xid"])["removes"].endswith("where k < 3") for line in lines)


@pytest.mark.slow
@pytest.mark.parametrize(
    "command, question, answer",
    [("rollback x", "Type the id", "x"), ("commit x y", r"(?s)y: its commit removes all rows.*Type yes", "yes")],
)
def test_the_tool_ends_only_what_it_has_shown(engine, node, client, table, command, question, answer):
    other, admin = engine.make("other", COLUMNS, DEFINITION), Client(node.url, headers=ADMIN)
    client.prepared("x", table, b"1\t1\n")
    admin.begin("y").ok(201)
    admin.write("y", f"TRUNCATE TABLE {other}").ok()
    admin.prepare("y").ok()
    with contextlib.closing(Terminal(Operator(node.url))) as terminal:
        terminal.begin(f"chxa {command}")
        terminal.wait(question)
        client.rollback("x").ok()
        client.forget("x").ok()
        client.prepared("x", table, b"2\t2\n3\t3\n")
        terminal.type(answer)
        assert terminal.end() == 5 and "begun again" in terminal.screen()
    assert engine.count(table) == 0
    client.commit("x").ok()
    assert engine.count(table) == 2


def test_a_recover_rolls_back_only_its_plan(engine, node, client, table):
    prepare_values(client, table, [1])
    with contextlib.closing(Terminal(Operator(node.url))) as terminal:
        terminal.begin("chxa recover s")
        terminal.wait("1 prepared transaction would be rolled back")
        prepare_values(client, table, [2])
        terminal.type("s")
        assert terminal.end() == 5 and "s-2 was prepared meanwhile" in terminal.screen()
    assert [client.get(xid)["state"] for xid in ("s-1", "s-2")] == ["Aborted", "Prepared"]
    Operator(node.url)("recover", "s", "--commit", "s-2")
    assert engine.rows(f"SELECT v FROM {table}") == [["2"]]


class SlowAtItsFirstCommit(servers.Chxad):
    def environment(self):
        return {**super().environment(), "CHXA_FAULT": "commit.clone:before:delay=5000"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("button", "title"),
    [("Commit", "Commit 12 transactions"), ("Try again now", "Try again to commit 12 transactions")],
)
def test_a_button_waits_for_a_commit_under_way(engine, start_node, table, browser, button, title):  # noqa: F811
    node = start_node(engine, "sqlite", kind=SlowAtItsFirstCommit, commit_retry_ms=600_000)
    client = Client(node.url)
    prepare_values(client, table, range(1, 13))
    engine.query(f"RENAME TABLE {table} TO {engine.table('old')}")
    for value in range(1, 13) if button == "Try again now" else ():
        client.commit(f"s-{value}").fails("BLOCKED")
    browser.open(node.url)
    browser.click(f"{button}…")
    browser.fill("reason", "a test")
    engine.query(f"RENAME TABLE {engine.table('old')} TO {table}")
    client.commit("s-1", wait_ms=0).ok(202)
    until(lambda: client.get("s-1")["state"] == "Committing")
    browser.click(title)
    assert "12 of 12 done" in browser.text()
    assert engine.rows(f"SELECT v FROM {table} FINAL") == [["12"]]


@pytest.mark.slow
def test_530_commits_are_tried_again(engine, start_node, table, browser):  # noqa: F811
    node = start_node(engine, "sqlite", commit_retry_ms=600_000)  # so that only the button tries them
    client = Client(node.url)
    ids = [f"job-{number}" for number in range(530)]
    for number, xid in enumerate(ids):
        client.prepared(xid, table, b"%d\t%d\n" % (number % 10, number), sink=f"job.{number % 10}", epoch=1)
    engine.query(f"RENAME TABLE {table} TO {engine.table('old')}")
    for xid in ids:
        client.commit(xid).fails("BLOCKED")
    browser.open(node.url)
    assert "530 transactions of job.*" in browser.text()
    engine.query(f"RENAME TABLE {engine.table('old')} TO {table}")
    assert press(browser, "Try again now", "Try again to commit 530 transactions").count("Committed") == 530
    assert engine.rows(f"SELECT count(), min(v) FROM {table} FINAL") == [["10", "520"]]


@pytest.mark.slow
def test_buttons_behind_a_balancer(start_shards, start_balancer, browser, tmp_path):  # noqa: F811
    shards = start_shards(forward="true")
    shards.make("t", "k UInt32")
    certificate = tmp_path / "both.pem"
    certificate.write_text("".join(pathlib.Path(name).read_text() for name in Authority(tmp_path).issue()))
    tls = r"bind \S+", rf"\g<0> ssl crt {certificate}"
    url = start_balancer(HAProxy, shards.nodes, HAProxy.ROUND_ROBIN, tls).url.replace("http:", "https:")
    browser.call("Security.setIgnoreCertificateErrors", ignore=True)
    for number in range(4):
        shards.clients[number // 2].prepared(f"x{number}", shards.table("t_local"), b"1\n")
        for _ in range(1 + number % 2):
            browser.open(f"{url}/ui/transactions/x{number}")
        assert "Committed" in press(browser, "Commit", f"Commit x{number}")
    assert shards.counts("t_local") == [2, 2]


def test_a_second_click_says_what_is_true(engine, client, table, page, browser):  # noqa: F811
    client.prepared("x", table, b"1\t1\n")
    page("/ui/transactions/x")
    client.commit("x").ok()
    assert "Committed already" in press(browser, "Commit", "Commit x") and engine.count(table) == 1


def test_rows_that_were_given_up(engine, node, client, table, page, browser):  # noqa: F811
    client.prepared("x", table, b"1\t1\n")
    client.prepared("waits", table, b"2\t1\n")
    admin = Client(node.url, headers=ADMIN)
    admin.begin("removes").ok(201)
    admin.write("removes", f"DELETE FROM {table} WHERE v = 7").ok()
    admin.prepare("removes").ok()
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN v Int16")
    for xid in "x", "removes":
        admin.commit(xid).fails("BLOCKED")
    assert "2 transactions blocked" in page("/ui/?show=blocked")
    page("/ui/transactions/removes")
    browser.click("End without its removal")
    assert "Roll back…" in browser.text() and "Give up rows…" not in browser.text()
    page("/ui/transactions/x")
    browser.click("End without its rows")
    texts = press(browser, "Give up rows", "Give up rows of x"), page("/ui/transactions/x"), page("/ui/?show=commits")
    assert all("all its rows were given up" in text for text in texts) and engine.count(table) == 0


@pytest.mark.slow
def test_no_button_retries_a_superseded_run(engine, node, table, page, browser):  # noqa: F811
    admin, other = Client(node.url, headers=ADMIN), engine.make("other", COLUMNS, DEFINITION)
    for xid, rows in ("old", b"1\t1\n"), ("new", b"1\t2\n"):
        admin.begin(xid).ok(201)
        admin.write(xid, f"TRUNCATE TABLE {table}").ok()
        admin.write(xid, f"INSERT INTO {table} FORMAT TSV", rows).ok()
    admin.write("old", f"INSERT INTO {other} FORMAT TSV", b"1\t1\n").ok()
    admin.prepare("old").ok()
    engine.query(f"RENAME TABLE {other} TO {engine.table('away')}")
    admin.commit("old").fails("BLOCKED")
    page("/ui/transactions/old")
    admin.commit("new").ok()
    until(lambda: admin.get("old")["causes"] == ["superseded"])
    engine.query(f"RENAME TABLE {engine.table('away')} TO {other}")
    text = press(browser, "Try again now", "Try again to commit old")
    assert engine.rows(f"SELECT v FROM {table}") == [["2"]] and "nothing was done" in text
    assert "Try again now…" not in page("/ui/transactions/old")
    browser.click("End without its rows")
    assert "Aborted" in press(browser, "Roll back", "Roll back old")


def test_no_button_rolls_back_what_may_be_committed(engine, node, client, table, page):  # noqa: F811
    client.prepared("x", table, b"1\t1\n")
    node.stop()
    shutil.rmtree(engine.roots()[0] / "chxa" / "t-x")
    node.start()
    text = page("/ui/transactions/x")
    assert "may have been committed" in text and "End without its rows" not in text
    Operator(node.url).types(re.search("chxa rollback .*", text)[0])


def test_a_shared_command_can_be_pasted(engine, node, client, table):
    prepare_values(client, table, [9, 10])
    tool = Operator(node.url)
    tool.types(re.search("chxa commit .*", tool("list").out)[0])
    assert engine.rows(f"SELECT v FROM {table}") == [["9"]]


@pytest.mark.slow
def test_a_transaction_is_found(engine, node, client, table, page, browser):  # noqa: F811
    logs = engine.make("web-logs", COLUMNS, DEFINITION)
    client.prepared("load-17", logs, b"1\t1\n", sink="shipper", epoch=1)
    client.prepared("other", table, b"1\t1\n")
    for text in " load-17 ", "load-", "ship", "web-logs", f"{engine.database}.web-logs":
        page("/ui/transactions/none")
        browser.run(f"document.querySelector('header input').value = '{text}'")
        browser.click("Show")
        assert "load-17" in browser.text() and "chxa commit other" not in browser.text(), text
    assert "2 transactions in doubt" in page("/ui")
    client.prepared("named", table, b"1\t1\n", sink="once:orders-17", epoch=1)
    assert "chxa commit named" in page("/ui/?xid=orders")
    assert Operator(node.url)("list", "-q", "-t", f"`{engine.database}`.`web-logs`").out == "load-17\n"
