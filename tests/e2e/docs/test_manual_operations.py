# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of operations.md, alter.md, cluster.md, copies.md and keeper.md."""

import re
import shutil
import subprocess

import pytest

import servers
from clickhouse_http import ask
from manual_pages import blocks, shell
from replicas import INSERT, ROW, TwoReplicas, waits
from rest import until
from tool import Tool

pytestmark = pytest.mark.own_account

COLUMNS = "id UInt64, cents UInt64"


def block(page, words):
    [found] = [text for text in blocks(page) if words in text]
    return found


def run(node, script, *, check=True, cwd=None):
    """Returns what a terminal would show. --force replaces the confirmation that a person would type."""
    script = re.sub(r"chxa (abandon|retire)|--discard", r"\g<0> --force", script)
    script = "exec 2>&1\n" + script.replace("http://127.0.0.1:8124", node.url)
    done = shell(node, script, cwd)
    assert not check or done.returncode == 0, done
    return done.stdout


def stable(text):
    """The words of an output, without what differs between runs."""
    varying = r"\d{4}-\S+ \S+ UTC|\b\d+s\b|[\d.]+ k?B\b|http://\S+|\S*[0-9a-f]{16}\S*|(?<=tries) .*"
    return " ".join(re.sub(varying, "_", text).split())


def replay(node, page):
    """Runs the page's console blocks, and compares their output. In the page, … stands for omitted text."""
    steps = re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", "".join(blocks(page, "console")), re.M)
    assert steps
    for command, shown in steps:
        printed = run(node, command, check=False)
        assert re.fullmatch(re.escape(stable(shown)).replace("…", ".*"), stable(printed)), (command, printed)


def wait_until_down(node, name):
    until(lambda: re.search(rf"^{name} .*DOWN", run(node, "chxa nodes", check=False), re.M))


@pytest.fixture
def engine_name():
    return "25.8"


@pytest.fixture
def store_name():
    return "sqlite"


@pytest.fixture
def prepared(engine, node):
    """A node with the transaction pay-1 of how-it-works.md."""
    write, prepare, _ = blocks("how-it-works.md", "sh")
    run(node, write + prepare)
    yield node
    for name in "payments", "payments_old":
        engine.query(f"DROP TABLE IF EXISTS {name} SYNC")


@pytest.mark.parametrize("page", ["operations.md", "alter.md"])
def test_a_blocked_commit(engine, prepared, page):
    replay(prepared, page)
    assert engine.value("SELECT sum(cents) FROM payments") == "1240"


def test_the_checks_and_settings_leave_the_commit_possible(engine, prepared):
    assert "pay-1" in run(prepared, block("operations.md", "readyz"))
    forgotten = block("operations.md", "--older-than")
    assert "pay-1" not in run(prepared, forgotten)
    until(lambda: "pay-1" in run(prepared, forgotten.replace("1h", "1s")))
    run(prepared, block("operations.md", "--self-test"))
    engine.query(block("operations.md", "MODIFY SETTING"))
    run(prepared, "chxa commit pay-1")
    assert engine.count("payments") == 2
    assert "pay-1" not in run(prepared, block("operations.md", "--state Committing"))
    engine.query("SYSTEM STOP MERGES payments")
    engine.query("ALTER TABLE payments DELETE WHERE id = 1 SETTINGS mutations_sync = 0")
    assert "payments\tmutation_" in engine.query(block("operations.md", "system.mutations"))


def test_a_replaced_table(engine, prepared):
    replace, commit, convert = block("alter.md", "OR REPLACE").splitlines()
    assert run(prepared, replace) == ""
    assert "blocked" in run(prepared, commit, check=False).lower()
    run(prepared, convert)
    assert engine.count("payments") == 2


def test_a_part_is_read_and_lost(engine, prepared, client):
    [folder] = [path for root in engine.roots() for path in root.glob("chxa/t-pay-1/*") if path.name.isdigit()]
    name = re.search(r"all_\w+", run(prepared, "chxa show pay-1 --parts"))[0]
    table = engine.make("look", COLUMNS, "ENGINE = MergeTree ORDER BY id")
    shutil.copytree(folder, engine.paths("look")[0] / "detached" / name)
    engine.query(f"ALTER TABLE {table} ATTACH PART '{name}'")
    assert engine.count(table) == 2

    shutil.rmtree(folder)
    client.commit("pay-1").fails("BLOCKED")
    run(prepared, block("operations.md", "the disk is lost"))
    assert client.get("pay-1")["heuristic"] and engine.count("payments") == 0


def test_a_quorum_is_waived(engine, node, client):
    client.prepared("pay-1", INSERT.format(TwoReplicas(engine).here), ROW, quorum=2)
    waits(client, "pay-1")
    run(node, block("operations.md", "--waive-quorum"))
    assert client.get("pay-1")["state"] == "Committed"


def test_a_sink_is_retired(engine, node):
    table = engine.make("t", COLUMNS, "ENGINE = MergeTree ORDER BY id")
    Tool(node.url)("load", "--sink", "clicks-job.0", "-t", table, "--format", "CSV", input=b"1,2\n")
    assert "clicks-job.0" in run(node, block("operations.md", "chxa sinks"))
    assert "clicks-job.0" not in run(node, "chxa sinks --all")


def test_two_shards(shards, home):
    first, second = shards.nodes
    assert shards.servers[1].address in run(first, block("cluster.md", "/v1/nodes"))
    columns = "name String, version String, section String, k UInt64"
    table = shards.make("packages", columns)
    load = block("cluster.md", "food.csv").replace("chxa_quickstart", shards.database)
    assert run(first, load, cwd=home).endswith("\n3\n")

    insert, rows = f"INSERT INTO {table} FORMAT CSV", (home / "food.csv").read_bytes()
    shards.client.prepared("food-2", insert, rows)
    shards.clients[1].prepared("pay-1", insert, rows)
    second.stop()
    wait_until_down(first, "n2")
    replay(first, "cluster.md")

    listing, abandon, retire = block("operations.md", "chxa abandon").splitlines()
    for xid in run(first, f"{listing} --quiet").split():
        run(first, abandon.replace("pay-1", xid))
    run(first, retire)
    assert shards.client.get("pay-1")["state"] == "Aborted"
    assert [node["node"] for node in Tool(first.url).json("nodes")["nodes"]] == ["n1"]


def test_a_machine_with_copies_is_lost(start_machines, home):
    lost, other = machines = start_machines(1, 2)
    database = machines.shards.database
    machines.shards.make("payments", COLUMNS, "ORDER BY id", key="id", engine="ReplicatedMergeTree")
    table = f"{database}.payments_local"
    for statement in block("copies.md", "BEGIN").replace("payments", table).splitlines():
        assert ask(lost.node.url, path="/?session_id=s", body=statement.encode()).status == 200
    lost.lose()
    wait_until_down(other.node, "n1")
    replay(other.node, "copies.md")
    assert other.engine.count(table) == 2

    (home / "payments.csv").write_text("id,cents\n3,100\n")
    load = block("copies.md", "chxa load").replace("shop.payments", table)
    load = load.replace("http://ch1:8124", lost.node.url).replace("http://ch2:8124", other.node.url)
    assert "//ch" not in load
    run(other.node, load, cwd=home)
    assert other.engine.count(table) == 3

    lost.drop_replica()
    run(other.node, block("copies.md", "chxa retire"))
    assert [node["node"] for node in Tool(other.node.url).json("nodes")["nodes"]] == ["n2"]


@pytest.mark.parametrize("page", ["cluster.md", "keeper.md"])
def test_the_settings_are_valid(home, page):
    for name in "zookeeper", "password":
        (home / name).write_text("chxa:secret")
    (home / "chxad.conf").write_text("".join(blocks(page, "ini")).replace("/etc/chxa", str(home)))
    flags = ["--config", home / "chxad.conf", "--node", "ch1", "--check-config"]
    subprocess.run([servers.BUILD / "chxad", *flags], check=True)
