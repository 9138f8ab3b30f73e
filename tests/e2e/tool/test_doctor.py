# SPDX-License-Identifier: Apache-2.0
"""chxa doctor: its verdict on a table is what a write gets, its grants help, and it leaves nothing behind."""
import contextlib
import http.client
import http.server
import itertools
import json
import re
import subprocess
import threading

import pytest

import servers
import versions
from kazoo.client import KazooClient
from rest import Client, until
from tables import Engine
from tool import Tool

COLUMNS = "k UInt32, s String"
PLAIN = "ENGINE = MergeTree ORDER BY k"


def grants_of_writer(name):
    grants = [f"GRANT SELECT, INSERT ON `chxa_s_by_{name}`.* TO `{name}`;"]
    if versions.has_wildcards(versions.CHOSEN):
        grants.append(f"GRANT ALTER DELETE ON `chxa_s_by_{name}`.chxad_dry_* TO `{name}`;")
    return grants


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


@pytest.mark.slow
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
    checks = [check for check in report["checks"] if check["name"] not in ("disk", "inbox")]
    is_newer = versions.numbers(engine.server.version) > versions.numbers(versions.USUAL)  # only a binary can be
    warned = {check["name"]: check["status"] for check in checks if check["status"] != "ok"}
    assert checks and warned == ({"clickhouse": "warning"} if is_newer else {})
    assert set(report["grants"]) <= set(grants_of_writer("default"))
    of_a_user = {"inbox"} if engine.server.is_ordinary else set()
    of_a_user |= set() if engine.is_old or versions.is_whole(engine.server.version) else {"readers"}
    always = {"node", "clickhouse", "grants", "profile", "store", "disk"}
    assert always | of_a_user == set(by_name(report["checks"]))
    rank = "a tested version" if engine.server.version in versions.ALL else "the tested versions"
    assert rank in by_name(report["checks"])["clickhouse"]["message"]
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


def make_chain(engine, names):
    for source, target in itertools.pairwise(names):
        view, select = engine.table(f"into {target}"), f"SELECT k, s FROM {engine.table(source)}"
        engine.query(f"CREATE MATERIALIZED VIEW {view} TO {engine.table(target)} AS {select}")


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize("step", [1, -1], ids=["head first", "tail first"])
def test_a_view_is_tried_once(engine, node, step, only_26):
    def statements():
        before = sum(Client(node.url).metrics("clickhouse_statements_total"))
        checks = examine(node, engine.database)["tables"]
        return sum(Client(node.url).metrics("clickhouse_statements_total")) - before, checks

    names = [f"t{number:02}" for number in range(12)][::step]
    for name in names:
        engine.make(name, COLUMNS, PLAIN)
    alone, _ = statements()
    make_chain(engine, names)
    chained, checks = statements()
    assert chained < 3.5 * alone
    head, *middle, _ = checks[::step]
    assert head["message"].startswith("writable, with 11 materialized views") and "copies" in head
    assert all(check["message"].endswith(f"for its views, see {head['name']}") for check in middle)
    assert_nothing_left(engine, node)


@pytest.mark.slow
def test_a_broken_view_fails_only_the_tables_before_it(engine, node, only_26):
    for name in "abcde":
        engine.make(name, COLUMNS, PLAIN)
    make_chain(engine, "ab")
    make_chain(engine, "cde")
    prices = engine.make("prices", COLUMNS, PLAIN)
    select = f"SELECT k, p.s AS s FROM {engine.table('b')} AS b JOIN {prices} AS p USING k"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('broken')} TO {engine.table('c')} AS {select}")
    engine.query(f"DROP TABLE {prices} SETTINGS check_table_dependencies = 0")
    checks = examine(node, engine.database, exit=7)["tables"]
    assert [check["status"] == "failed" for check in checks] == [True, True, False, False, False]
    assert all("broken" in check["message"] for check in checks[:2])


@pytest.mark.slow
@pytest.mark.versions
def test_a_view_that_has_lost_a_column(engine, node):
    source, prices = engine.make("t", COLUMNS, PLAIN), engine.make("prices", "k UInt32, y UInt8", PLAIN)
    select = f"SELECT k, y FROM {source} ANY LEFT JOIN {prices} USING k"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} {PLAIN} AS {select}")
    examine(node, source)
    engine.query(f"ALTER TABLE {prices} DROP COLUMN y")
    with pytest.raises(servers.ClickHouseError):
        engine.query(f"INSERT INTO {source} VALUES (1, 'a')")
    [check] = examine(node, source, exit=7)["tables"]
    assert f"materialized view {engine.database}.v" in check["message"]


@pytest.mark.slow
def test_operands_and_text(engine, node):
    engine.make("t", COLUMNS, PLAIN)
    tool, database = Tool(node.url), engine.database
    for operand in (f"{database}.t", f"`{database}`.`t`", database):
        out = tool("doctor", operand).out
        assert re.search(rf"^ok +{database}\.t +writable$", out, re.M), out
        assert out.endswith("Writable tables: 1 of 1.\n")
    assert f"{database}.t" in tool("doctor").out
    assert "does not exist" in tool("doctor", f"{database}.missing", exit=7).out
    assert "database missing does not exist" in tool("doctor", "missing", exit=7).out
    for words in ([".t"], ["a."], ["`a"], ["`a`b"], [""], ["a", "b"]):
        tool("doctor", *words, exit=2)


@pytest.mark.versions
@pytest.mark.own_account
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
@pytest.mark.own_account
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
    tested = ", ".join(versions.ALL)
    assert f'#define CH_VERSIONS_TESTED "{tested}"' in header
    page = (servers.ROOT / "deploy" / "docs" / "supported.md").read_text()
    rows = re.findall(r"^\| ([\d., ]+) \| .* \| `(?:versions|full|quick`, `full)` \|$", page, re.M)
    assert ", ".join(rows) == tested
    assert f"newer than {tested.split()[-1]}." in page


@pytest.mark.versions(since="26.9")
@pytest.mark.own_account  # another user gets the refusal of ClickHouse itself
def test_a_table_over_its_size_limit(engine, node):
    table = engine.make("t", COLUMNS, f"{PLAIN} SETTINGS max_table_size_rows = 1")
    engine.query(f"INSERT INTO {table} VALUES (1, 'a'), (2, 'b')")
    [check] = examine(node, engine.database, exit=7)["tables"]
    assert "max_table_size_rows is 1" in check["message"]


@contextlib.contextmanager
def renamed(clickhouse, version):
    """A proxy that makes the version 99.…"""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            connection = http.client.HTTPConnection("127.0.0.1", clickhouse.http_port)
            sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            connection.request("POST", self.path, sent, dict(self.headers))
            answer = connection.getresponse()
            body = answer.read().replace(version.encode(), b"99" + version[2:].encode())
            self.send_response(answer.status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_a_newer_clickhouse(only_26, engine, start_node):
    """18.16 cannot pass for a newer server, which must answer questions about grants."""
    node = start_node(engine, "sqlite")
    assert "newer than the tested" not in node.log_tail()
    node.stop()
    with renamed(engine.server, engine.value("SELECT version()")) as url:
        node = start_node(engine, "sqlite", clickhouse=url)
        assert re.search(r"level=warn .*newer than the tested.* version=99\.", node.log_tail())
        assert by_name(examine(node, engine.database)["checks"])["clickhouse"]["status"] == "warning"
        node.stop()


# ---- shards ----

def shard_lines(node, table, *words, exit=0):
    [check] = examine(node, table, *words, exit=exit)["tables"]
    return [(shard["name"], shard["status"], shard["message"]) for shard in check["shards"]]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["26.12"])
def test_a_line_for_each_shard(shards):
    table, local = shards.make("t", COLUMNS), f"{shards.database}.t_local"
    owner, member = shards.nodes
    places = [f"{local} at {server.address}" for server in shards.servers]
    assert shard_lines(owner, table) == [
        ("shard 1", "ok", f"{places[0]}, node n1: writable"),
        ("shard 2", "ok", f"{places[1]}, node n2: writable"),
    ]
    assert re.search(r"^ok +shard 2 +.* node n2: writable$", Tool(owner.url)("doctor", table).out, re.M)
    assert shards.staged() == [] and shards.client.request("GET", "/v1/transactions").ok()["transactions"] == []

    shards.servers[1].query(f"DROP TABLE {local}")
    first, second = shard_lines(owner, table, exit=7)
    assert (first[1], second[1], "does not exist" in second[2]) == ("ok", "failed", True)
    member.stop()
    first, second = shard_lines(owner, table, exit=7)
    assert (first[1], second[1], places[1] in second[2]) == ("ok", "failed", True)


GUEST = """<etl><password>secret</password><networks><ip>::/0</ip></networks><profile>default</profile>
<grants><query>GRANT SHOW TABLES ON *.*</query><query>GRANT INSERT ON db_guest.t</query></grants></etl>"""


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["26.12"])
def test_grants_on_the_shards(start_shards, home):
    cluster = start_shards(users=GUEST)
    cluster.query_all("CREATE DATABASE db_guest")
    cluster.query_all(f"CREATE TABLE db_guest.rows ({COLUMNS}) {PLAIN}")
    cluster.query_all(f"CREATE TABLE db_guest.t ({COLUMNS}) ENGINE = Distributed('all', db_guest, rows, k)")
    (home / "password").write_text("secret\n")
    report = examine(cluster.nodes[0], "db_guest.t", "--user", "etl", "--password-file", home / "password", exit=7)
    cluster.query_all("DROP DATABASE db_guest")
    on_shards = [f"GRANT INSERT ON `db_guest`.`rows` TO `etl`; -- on shard {n}" for n in (1, 2)]
    assert report["grants"] == [*grants_of_writer("etl"), *on_shards]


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
