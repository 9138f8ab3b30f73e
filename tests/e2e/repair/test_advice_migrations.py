# SPDX-License-Identifier: Apache-2.0
"""After a migration, each advised choice does what it says. The tests take the choices by their numbers."""

import re
import subprocess
import threading
import urllib.request

import pytest

from advised import Operator
from meddling_proxy import Proxy
from rest import Client, until
from tool import CHXA, Terminal

pytestmark = pytest.mark.usefixtures("only_26")

KINDS = {"plain": "MergeTree", "replicated": "ReplicatedMergeTree('/advice/{database}/NAME', 'r')"}
ROW, OLD, BOTH = b"2\t20\n", [["1", "10"]], [["1", "10"], ["2", "20"]]
NARROW, RENAME, RENAME_BACK = "MODIFY COLUMN v Int16", "RENAME COLUMN v TO amount", "RENAME COLUMN amount TO v"
FINDINGS = 7  # the exit code of fsck
each_kind = pytest.mark.parametrize("kind", KINDS)


@pytest.fixture
def operator(node):
    return Operator(node.url)


def make(engine, kind="plain", name="t", key="k"):
    clause = KINDS[kind].replace("{database}", engine.database).replace("NAME", name)
    table = engine.make(name, "k UInt32, v Int32", f"ENGINE = {clause} ORDER BY {key}")
    engine.query(f"INSERT INTO {table} VALUES (1, 10)")
    return table


def alter(engine, table, command):
    engine.query(f"ALTER TABLE {table} {command} SETTINGS alter_sync = 2, mutations_sync = 2")


def rows(engine, table):
    return engine.rows(f"SELECT * FROM {table} ORDER BY k")


def choice(advice, number, *words):
    """Returns the command of this choice, which must have these words in this order."""
    text = re.split(r"^ *\d\. ", advice, flags=re.M)[number]
    assert re.search(".*".join(map(re.escape, words)), " ".join(text.split())), advice
    (command,) = re.findall(r"^ *(chxa .*)", text, re.M)
    return command


def advice_for(operator, xid):
    operator("commit", xid, exit=3)
    return operator.shown(xid)["next"]


def paste(operator, command):
    environment = {**operator.environment, "PATH": str(CHXA.parent)}
    subprocess.run(["/bin/sh", "-c", command], env=environment, stdin=subprocess.DEVNULL, check=True)


@pytest.mark.slow
@pytest.mark.sample(1)
@each_kind
def test_a_rebuilt_table(engine, client, operator, kind):
    for number in 1, 2, 3, 4:
        xid, table, other = f"x{number}", make(engine, kind, f"t{number}"), make(engine, kind, f"u{number}", "(v, k)")
        client.prepared(xid, table, ROW)
        engine.query(swap := f"EXCHANGE TABLES {table} AND {other}")
        advice = advice_for(operator, xid)
        if number == 1:
            operator.types(choice(advice, 1, "the table that has the name now"))
        elif number == 2:
            engine.query(swap)
            operator.types(choice(advice, 2, "for good", "its name again", "the new one never gets them"))
        else:
            operator.types(choice(advice, number, "write them again" if number == 3 else "load the rows"))
            operator.loads(table, ROW)
        assert (rows(engine, table), rows(engine, other)) == (BOTH, OLD), number


def test_the_old_table_is_dropped(engine, client, operator):
    table = make(engine)
    client.prepared("x", table, ROW)
    engine.query(f"DROP TABLE {table} SYNC")
    make(engine, key="v")
    operator.types(choice(advice_for(operator, "x"), 1, "the table that has the name now"))
    assert rows(engine, table) == BOTH


@pytest.mark.sample(1)
@each_kind
def test_a_renamed_column(engine, client, operator, kind):
    for number in 1, 2, 3:
        xid, table = f"x{number}", make(engine, kind, f"t{number}")
        client.prepared(xid, table, ROW)
        alter(engine, table, RENAME)
        advice = advice_for(operator, xid)
        assert "the column v was renamed to amount" in operator.shown(xid)["why"]
        if number == 1:
            command = choice(advice, 1, "its old name", "if the commit is still blocked", "repeat the RENAME")
            alter(engine, table, RENAME_BACK)
            if client.commit(xid).code:
                assert choice(operator.shown(xid)["next"], 1) == command
                operator.types(command)
            alter(engine, table, RENAME)
        else:
            operator.types(choice(advice, number, "write them again" if number == 2 else "load the rows"))
            operator.loads(table, ROW)
        assert rows(engine, table) == BOTH, number
        assert client.get(xid)["causes"] == []


def test_a_narrower_type(engine, client, operator):
    for number, words in (1, "Undo the ALTER"), (2, "convert the rows"):
        xid, table = f"x{number}", make(engine, name=f"t{number}")
        client.prepared(xid, table, ROW)
        alter(engine, table, NARROW)
        command = choice(advice_for(operator, xid), number, words)
        if number == 1:
            alter(engine, table, "MODIFY COLUMN v Int32")
        operator.types(command)
        assert rows(engine, table) == BOTH


@pytest.mark.slow
def test_a_table_that_is_rebuilt_on_another_shard(shards):
    operator, engine, table = Operator(shards.nodes[0].url), shards.engines[1], shards.table("t_local")
    shards.client.prepared("x", shards.make("t", "k UInt8, v Int32"), b"0\t1\n1\t2\n")
    engine.query(f"CREATE TABLE {shards.table('u')} AS {table} ENGINE = MergeTree ORDER BY v")
    engine.query(f"EXCHANGE TABLES {table} AND {shards.table('u')}")
    operator.types(choice(advice_for(operator, "x"), 1, "the table that has the name now"))
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.sample(1)
@pytest.mark.parametrize("removal", [("--delete", "k = 1"), ("--overwrite", "all")], ids=["delete", "overwrite"])
def test_a_reload_before_its_decision(engine, operator, removal):
    table = make(engine)
    operator.environment["CHXA_USER"] = "admin"
    operator.loads(table, ROW, *removal, "--txn", "x", "--prepare-only")
    alter(engine, table, NARROW)
    advice = advice_for(operator, "x")
    assert "run the job again" in advice and "chxa resolve" not in advice + operator("list").out
    operator.follows("x", "Roll it back")
    assert rows(engine, table) == OLD
    operator.types(re.search("chxa forget", advice)[0] + " x")
    operator.loads(table, ROW, *removal, "--txn", "x")
    assert rows(engine, table) == [["2", "20"]]


def test_a_job_gets_commands_to_paste(engine, client, operator):
    table = make(engine)
    for number in range(5):
        client.prepared(f"x{number}", table, ROW, sink=f"job.{number}", epoch=1)
    client.prepared("other", table, ROW, sink="other.1", epoch=1)
    alter(engine, table, NARROW)
    operator("commit", "x0", "x1", "x2", "x3", exit=3)
    found = operator("fsck", exit=FINDINGS).out
    assert "blocked  4 commits" in found and found.count("fix it:") == 1
    command = choice(operator.types(re.search("chxa list.*", found)[0]).out, 2, "convert the rows")
    terminal = Terminal(operator, columns=60, lines=80)
    try:
        terminal.run("chxa list --blocked")
        assert command in terminal.tmux("capture-pane", "-p", "-J")
    finally:
        terminal.close()

    operator("commit", "other", exit=3)
    paste(operator, command)
    assert engine.count(table) == 1 + 4
    assert operator("list", "-q").out.split() == ["x4", "other"]

    found = until(lambda: "4 folders" in (text := operator("fsck", exit=FINDINGS).out) and text)
    assert "chxa restore" not in found + client.request("GET", "/v1/fsck").body.decode()
    (command,) = re.findall("chxa clear.*", found)
    paste(operator, f"{command} --force")
    assert "set_aside" not in operator("fsck", exit=FINDINGS).out and engine.count(table) == 1 + 4


def test_no_command_takes_commits_that_need_other_advice(engine, client, operator):
    table, renamed = make(engine), make(engine, name="u")
    for number, each in enumerate((table, table, renamed)):
        client.prepared(f"x{number}", each, ROW, sink=f"job.{number}", epoch=1)
    alter(engine, table, NARROW)
    alter(engine, renamed, RENAME)
    operator("commit", "x0", "x1", exit=3)
    operator("commit", "x2", exit=3)
    assert sorted(re.findall("chxa resolve (.*) --convert", operator("list").out)) in (["x0 x1", "x2"], ["x1 x0", "x2"])


@pytest.mark.sample(1)
@pytest.mark.parametrize("by", ["chxad", "operator"])
def test_a_running_conversion_is_shown(engine, start_node, by):
    proxy, released = Proxy(engine.server.http_port, b"SELECT count() FROM `chxa`", None), threading.Event()
    node = start_node(engine, "sqlite", clickhouse=proxy.url)
    client, operator, table = Client(node.url), Operator(node.url), make(engine)
    client.prepared("x", table, ROW)
    alter(engine, table, "MODIFY COLUMN v Int64" if by == "chxad" else NARROW)
    proxy.hook = released.wait
    try:
        if by == "chxad":
            client.commit("x", wait_ms=0).ok(202)
        else:
            client.commit("x").fails("BLOCKED")
            client.request("POST", client.path("x", "resolve", wait_ms=0), b'{"action": "convert"}').ok(202)
        until(lambda: proxy.hook is None)
        with urllib.request.urlopen(f"{node.url}/ui/") as page:
            html = re.sub(r"</span> for <b>\w+</b><span[^>]*>", "", page.read().decode())
            texts = html, operator("list").out, operator("show", "x").out
    finally:
        released.set()
    for text in texts:
        assert "Prepared, converting" in text and "converting the staged rows" in text, text
        assert "--convert" not in text and "chxa rollback" not in text, text
    operator.sees("x", "Committed")
    assert rows(engine, table) == BOTH and not client.get("x")["progress"]
    proxy.close()
