# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of how-it-works.md, lost-store.md and security.md. Those with systemd are in tests/package."""

import pathlib
import re

import pytest

import servers
from clickhouse_http import ask
from manual_pages import blocks, output, shell
from rest import Client, until
from tables import Engine
from whole_cluster import BOSS


@pytest.fixture
def engine_name():
    return "25.8"


@pytest.fixture
def prepared(engine, start_node):
    """A node with the transaction pay-1 of how-it-works.md, and the script that commits it."""
    write, prepare, commit = blocks("how-it-works.md", "sh")
    node = start_node(engine, "sqlite")
    assert output(node, write + prepare) == "0\n"
    yield node, f"{write.splitlines()[0]}\n{commit}"
    engine.query("DROP TABLE payments SYNC")


@pytest.mark.own_account
def test_the_prepared_rows_outlive_a_kill(engine, prepared):
    node, commit = prepared
    node.process.kill()
    node.process.wait()
    assert engine.count("payments") == 0
    assert any((root / "chxa/t-pay-1/journal").exists() for root in engine.roots())
    assert output(node.start(), commit) == "2\n"


@pytest.mark.own_account
def test_the_recipe_for_a_lost_store(engine, prepared, home):
    node, _ = prepared
    confirm, look, restore, list_open, commit, _ = blocks("lost-store.md", "sh")
    node.stop()
    node.store = f"sqlite:{home}/empty.db"
    node.spawn()
    until(lambda: "this chxad uses another one" in node.log_tail(20))
    for root in engine.roots():
        if (root / "chxa/t-pay-1").exists():
            output(node, confirm.removeprefix("sudo ").replace("/var/lib/clickhouse", str(root)))
    node.wait_up()
    found = shell(node, look).stdout
    assert "set_aside" in found and "t-pay-1" in found
    output(node, f"{restore.strip()} --yes")
    assert "Prepared" in output(node, list_open)
    output(node, f"{commit.strip()} --yes")
    assert engine.count("payments") == 2


@pytest.mark.own_account
def test_the_recipe_with_a_backup_from_before_the_commit(engine, prepared, home):
    node, commit = prepared
    store = pathlib.Path(node.store.removeprefix("sqlite:"))
    [back_up] = re.findall(r"`(sqlite3 .*?)`", (servers.ROOT / "deploy" / "docs" / "maintenance.md").read_text())
    output(node, back_up.replace("/var/lib/chxa/chxa.db", str(store)).replace("FILE", f"{home}/backup"))
    assert output(node, commit) == "2\n"
    node.stop()
    for ending in "-wal", "-shm":
        pathlib.Path(f"{store}{ending}").unlink(missing_ok=True)
    (home / "backup").replace(store)
    node.start()
    until(lambda: "hazard" in output(node, "chxa show pay-1"))
    blocked, discard = blocks("lost-store.md", "sh")[-1].splitlines()
    assert shell(node, f"{blocked} --yes").returncode != 0
    output(node, f"{discard} --force")
    assert Client(node.url).get("pay-1")["state"] == "Committed"
    assert engine.count("payments") == 2


def test_the_grants_allow_what_the_page_says(home, start_node):
    server = servers.KINDS["25.8"](home / "clickhouse")
    server.users = BOSS
    server.start()
    try:
        engine = Engine(server, "shop")
        engine.create()
        engine.make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
        grants = re.sub("--.*", "", "".join(blocks("security.md", "sql"))).replace("TO chxa;", "TO node;")
        users = "CREATE USER node, ann, alice, bob IDENTIFIED BY 'secret'; GRANT SELECT ON *.* TO bob;"
        for statement in filter(str.strip, (users + grants).split(";")):
            server.query(statement, settings={"user": "boss"})
        (home / "password").write_text("secret")
        node = start_node(server, "sqlite", clickhouse_user="node", clickhouse_password_file=home / "password")

        def sql(user, statement):
            return ask(node.url, path=f"/?user={user}&password=secret&session_id=s", body=statement.encode()).status

        for statement in "BEGIN TRANSACTION 'x'", "INSERT INTO shop.t SELECT 1", "PREPARE TRANSACTION 'x'":
            assert sql("ann", statement) == 200
        assert sql("bob", "SELECT * FROM shop.t") == 200
        assert sql("bob", "SELECT * FROM chxa.operators") >= 400
        assert sql("bob", "COMMIT PREPARED 'x'") == 403
        assert sql("alice", "COMMIT PREPARED 'x'") == 200
        assert engine.count("shop.t") == 1
        node.stop()
    finally:
        server.stop()
