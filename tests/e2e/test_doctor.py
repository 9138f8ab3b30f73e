# SPDX-License-Identifier: Apache-2.0
"""chxa doctor: its verdict on a table is what a write gets, its grants help, and it leaves nothing behind."""
import json
import re
import subprocess

import pytest

import servers
import versions
from kazoo.client import KazooClient
from rest import Client, until
from tables import Engine
from tool import Tool

COLUMNS = "k UInt32, s String"
PLAIN = "ENGINE = MergeTree ORDER BY k"


def by_name(checks):
    return {check["name"]: check for check in checks}


def examine(node, *words, exit=0):
    [report] = Tool(node.url).json("doctor", *words, exit=exit)["nodes"]
    return report


def assert_nothing_left(engine, node):
    assert Client(node.url).request("GET", "/v1/transactions").ok()["transactions"] == []
    assert engine.staged() == []
    copies = "SELECT database, name FROM system.tables WHERE database LIKE 'chxa%' AND name != 'operators'"
    until(lambda: not engine.rows(copies), lambda: engine.rows(copies))


@pytest.mark.versions
def test_the_verdict_is_that_of_a_write(engine, node, client, xid):
    for name in ("plain", "fed", "feeds", "feeds memory", "odd.`name"):
        engine.make(name, COLUMNS, PLAIN)
    for kind in ("Memory", "Log", "Null"):
        engine.make(kind.lower(), COLUMNS, f"ENGINE = {kind}")
    for source, target in (("feeds", "fed"), ("feeds memory", "memory")):
        view, select = engine.table(f"into {target}"), f"SELECT * FROM {engine.table(source)}"
        engine.query(f"CREATE MATERIALIZED VIEW {view} TO {engine.table(target)} AS {select}")

    report = examine(node, engine.database, exit=7)
    assert {check["status"] for check in report["checks"] if check["name"] != "disk"} == {"ok"}
    assert {"node", "clickhouse", "grants", "profile", "store", "disk"} == set(by_name(report["checks"]))
    assert "a tested version" in by_name(report["checks"])["clickhouse"]["message"]
    tables = {name.split(".", 1)[1]: check for name, check in by_name(report["tables"]).items()}
    assert len(tables) == 8
    assert {name for name, check in tables.items() if check["status"] == "ok"} == {"plain", "fed", "feeds", "odd.`name"}
    assert_nothing_left(engine, node)
    assert "write failed" not in node.log_tail(200)

    client.begin(xid).ok(201)
    for name, check in tables.items():
        answer = client.write(xid, f"INSERT INTO {engine.table(name)} FORMAT CSV", "1,a\n")
        if check["status"] == "ok":
            answer.ok()
        else:
            assert (check["code"], check["message"]) == (answer.code, answer.error["message"])
    client.rollback(xid).ok()


@pytest.mark.any_pair
def test_operands_and_text(engine, node):
    engine.make("t", COLUMNS, PLAIN)
    tool, database = Tool(node.url), engine.database
    for operand in (f"{database}.t", f"`{database}`.`t`", database):
        out = tool("doctor", operand).out
        assert re.search(rf"^ok +{database}\.t +writable$", out, re.M), out
        assert out.endswith("Writable tables: 1 of 1.\n")
    assert f"{database}.t" in tool("doctor").out
    assert "does not exist" in tool("doctor", f"{database}.missing", exit=7).out
    assert "sees no tables in a database missing" in tool("doctor", "missing").out
    for words in ([".t"], ["a."], ["`a"], ["`a`b"], [""], ["a", "b"]):
        tool("doctor", *words, exit=2)


@pytest.mark.versions
def test_self_test(engine, store_name, start_node, lab):
    node = start_node(engine, store_name, proxy="none")
    if not versions.replicates(engine.server.version):
        pytest.skip("its second half needs replication")
    report = examine(node, engine.database, "--self-test")
    assert [(test["name"], test["status"]) for test in report["self_test"]] == [
        ("MergeTree", "ok"),
        ("ReplicatedMergeTree", "ok"),
    ]
    assert engine.rows(f"SHOW TABLES FROM {engine.database}") == []
    assert_nothing_left(engine, node)
    zookeeper = KazooClient(lab.zookeeper.address)
    zookeeper.start()
    try:
        assert [name for name in zookeeper.get_children("/") if "self-test" in name] == []
    finally:
        zookeeper.stop()


@pytest.mark.slow
@pytest.mark.any_pair
def test_a_self_test_removes_what_a_killed_one_left(engine, node, client):
    table, xid = engine.make("chxa_self_test_n1", "n UInt8", "ENGINE = MergeTree ORDER BY n"), "chxa-self-test:n1"
    client.begin(xid).ok(201)
    client.write(xid, f"INSERT INTO {table} FORMAT TSV", "1\n").ok()
    client.prepare(xid).ok()
    node.kill()
    node.start()
    assert examine(node, "--self-test")["self_test"][0]["message"].endswith(f"{engine.database}.chxa_self_test_n1")
    assert engine.rows(f"SHOW TABLES FROM {engine.database}") == []
    assert_nothing_left(engine, node)


@pytest.mark.any_pair
def test_what_would_stop_a_prepare(engine, node):
    table = engine.make("full", COLUMNS, f"{PLAIN} SETTINGS parts_to_throw_insert = 2, parts_to_delay_insert = 2")
    engine.query(f"SYSTEM STOP MERGES {table}")
    try:
        for k in range(2):
            engine.query(f"INSERT INTO {table} VALUES ({k}, 'a')")
        [check] = examine(node, engine.database, exit=7)["tables"]
    finally:
        engine.query(f"SYSTEM START MERGES {table}")
    assert (check["code"], "parts" in check["message"]) == ("BUSY", True)


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_without_clickhouse_and_without_chxad(lonely):
    for user in ((), ("--user", "stranger")):
        done = Tool(lonely.url)("doctor", "--self-test", *user, exit=7)
        assert re.search(r"^failed +node .*not ready: .*ClickHouse", done.out, re.M), done
        assert "No table was checked" in done.out
    lonely.kill()
    assert "journalctl" in Tool(lonely.url)("doctor", exit=6).err


def test_the_tested_versions_are_those_that_the_tests_run():
    header = (servers.ROOT / "server" / "ch" / "ch_version.h").read_text()
    tested = ", ".join(sorted(["18.16", versions.USUAL, *versions.VERSIONS], key=versions.numbers))
    assert f'#define CH_VERSIONS_TESTED "{tested}"' in header


# ---- grants ----

USERS = """<{name}><password>secret</password><networks><ip>::/0</ip></networks><profile>default</profile>
<grants><query>GRANT SHOW TABLES ON shop.*</query>{grants}</grants></{name}>"""


class Shop:
    """A ClickHouse whose users `node` and `etl` have only the grants that the doctor has asked for."""

    def __init__(self, folder):
        self.server = servers.ClickHouse26(folder)
        self.granted = []

    def start(self):
        def user(name):
            mine = [grant.removesuffix(f" TO `{name}`;") for grant in self.granted if grant.endswith(f"`{name}`;")]
            return USERS.format(name=name, grants="".join(f"<query>{grant}</query>" for grant in mine))

        self.server.users = user("node") + user("etl")
        self.server.settings = """<access_control_improvements>
            <select_from_system_db_requires_grant>true</select_from_system_db_requires_grant>
            <table_engines_require_grant>true</table_engines_require_grant></access_control_improvements>"""
        self.server.start()


@pytest.mark.slow
@pytest.mark.versions
def test_its_grants_are_enough(home):
    shop = Shop(home / "clickhouse")
    versions.skip_unless_users(shop.server.version)
    (home / "password").write_text("secret\n")
    options = {"clickhouse_user": "node", "clickhouse_password_file": home / "password"}
    node = servers.Chxad(home / "chxad", "n1", f"sqlite:{home}/chxa.db", shop.server, options)
    node.address = f"127.0.0.1:{servers.free_port()}"
    tool = Tool(node.url)
    words = ("doctor", "shop", "--self-test", "--user", "etl", "--password-file", home / "password", "--json")
    try:
        shop.start()
        engine = Engine(shop.server, "shop")
        engine.create()
        orders, totals = engine.make("orders", COLUMNS, PLAIN), engine.make("totals", COLUMNS, PLAIN)
        engine.query(f"CREATE MATERIALIZED VIEW shop.v TO {totals} AS SELECT * FROM {orders}")
        for _ in range(6):
            node.spawn()
            until(lambda: re.search(b"chxad ready|recovery waits", node.log_path.read_bytes()[node.seen :]), "a start")
            done = tool.start(*words, stdout=subprocess.PIPE).communicate()[0]
            document = json.loads(done)
            if document["exit"] == 0:
                break
            missing = [grant for grant in document["nodes"][0]["grants"] if grant not in shop.granted]
            assert missing, done.decode()
            shop.granted += missing
            node.stop()
            shop.server.stop()
            shop.start()
        assert document["exit"] == 0, shop.granted
        assert [test["status"] for test in document["nodes"][0]["self_test"]] == ["ok", "skipped"]
        client = Client(node.url, headers={"X-ClickHouse-User": "etl", "X-ClickHouse-Key": "secret"})
        client.begin("x").ok(201)
        client.write("x", f"INSERT INTO {orders} FORMAT CSV", "1,a\n").ok()
        client.commit("x").ok()
        assert engine.count(totals) == 1
    finally:
        node.stop()
        shop.server.stop()
