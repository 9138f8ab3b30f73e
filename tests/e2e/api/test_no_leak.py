# SPDX-License-Identifier: Apache-2.0
"""No table that chxad makes lets a user read what is hidden from them, and no policy blinds chxad."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

import servers
import versions
from callers import insert, refused, user
from rest import Client, until
from tables import Engine
from tool import Tool

pytestmark = pytest.mark.both_pairs

OWN = "SELECT, INSERT, ALTER DELETE ON chxa_s_by_{}.*"
EVEN = "<databases><dbleak><guarded><filter>k % 2 = 0</filter></guarded></dbleak></databases>"
# ben has the documented grants, and may move partitions. tom may delete from `twin`, but not insert there.
BEN = user("ben", ["SELECT, INSERT, ALTER MOVE PARTITION ON dbleak.*", OWN.format("ben")], EVEN)
BEN += user("tom", ["SELECT ON dbleak.*", "ALTER DELETE ON dbleak.twin", OWN.format("tom")], EVEN)
ANN = user("ann", ["SELECT, INSERT, ALTER DELETE ON db*.*", OWN.format("ann")])
COLUMNS = "k UInt32, s String"
SHAPES = {
    "keyed": "MergeTree ORDER BY k",
    "like a plain inbox": "MergeTree ORDER BY tuple()",
    "descending": "MergeTree ORDER BY k DESC SETTINGS allow_experimental_reverse_key = 1",
}


def reader(name, *statements):
    return user(name, more=servers.grants_xml(statements))


@pytest.fixture
def serve(lab, engine_name, home):
    """Returns a server with these users, and the empty database dbleak."""
    versions.skip_unless_users(versions.CHOSEN)
    versions.skip_if_grants_widen(versions.CHOSEN)

    def serve(name, users):
        def make():
            server = servers.clickhouse(engine_name, lab.folder / f"{name}-{engine_name}", lab.zookeeper)
            server.users = users
            return server

        engine = Engine(lab._once(f"{name} {engine_name}", make), "dbleak")
        engine.drop()
        engine.clean_staged()
        engine.create()
        return engine

    return serve


def attempt(engine, name, statement, **settings):
    """Returns ClickHouse's answer to that user, or its error."""
    return insert("direct", engine, None, statement, user=name, **settings).body.decode()


# ---- a user's own database ----


def fill_inbox(client, table):
    client.write("x", f"INSERT INTO dbleak.{table} SELECT 4, 'own'").ok()


def audit(client):
    client.write("x", "INSERT INTO dbleak.twin FORMAT TSV", "4\town\n").ok()
    client.prepare("x").ok()
    client.audit("x").ok()


WAYS = {
    "inbox": lambda client: fill_inbox(client, "guarded"),
    "inbox of a twin": lambda client: fill_inbox(client, "twin"),
    "plain inbox": lambda client: fill_inbox(client, "source"),
    "audit of a twin": audit,
}


def guarded_shop(serve, shape):
    engine = serve("leaks", BEN + ANN)
    for name in "guarded", "twin", "source", "target":
        engine.make(name, COLUMNS, f"ENGINE = {shape}")
    engine.query("CREATE MATERIALIZED VIEW dbleak.v TO dbleak.target AS SELECT * FROM dbleak.source")
    engine.query("INSERT INTO dbleak.guarded VALUES (1, 'hidden'), (2, 'shown')")
    return engine


def assert_takes_no_parts(run, table):
    for statement in (
        f"ALTER TABLE {table} ATTACH PARTITION tuple() FROM dbleak.guarded",
        f"ALTER TABLE {table} REPLACE PARTITION tuple() FROM dbleak.guarded",
        f"ALTER TABLE dbleak.guarded MOVE PARTITION tuple() TO TABLE {table}",
    ):
        answer = run(statement)
        assert "hidden" not in run(f"SELECT s FROM {table}"), statement
        assert re.search("Tables have different|Not enough privileges", answer), answer


@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
def test_a_table_in_the_own_database_lends_nothing(serve, start_node, shape):
    engine = guarded_shop(serve, shape)
    node = start_node(engine, "sqlite")
    client = Client(node.url, headers={"X-ClickHouse-User": "ben"})
    client.begin("x").ok(201)
    for way in WAYS.values():
        way(client)
    tables = [f"chxa_s_by_ben.{name}" for name in attempt(engine, "ben", "SHOW TABLES FROM chxa_s_by_ben").split()]
    assert len(tables) >= len(WAYS)
    for table in tables:
        assert_takes_no_parts(lambda statement: attempt(engine, "ben", statement), table)

    # A mutation's subquery ignores row policies, so the row that goes would tell what is hidden.
    probe = "DELETE WHERE s IN (SELECT s FROM dbleak.guarded)"
    for name, table in *(("ben", table) for table in tables), ("tom", "dbleak.twin"):
        assert attempt(engine, "ben", f"INSERT INTO {table} (k, s) VALUES (0, 'hidden')") == ""
        assert attempt(engine, name, f"ALTER TABLE {table} {probe}") == ""
    until(lambda: engine.value("SELECT count() FROM dbleak.twin") == "0", "mutations run in a real table")
    for table in tables:
        assert attempt(engine, "ben", f"SELECT count() FROM {table} WHERE s = 'hidden'") == "1\n", table
    client.rollback("x").ok()


class SlowAtDryRuns(servers.Chxad):
    def environment(self):
        return {**super().environment(), "CHXA_FAULT": "freeze.rehearse:after:delay=3000"}


def test_the_dry_run_of_a_delete_takes_no_parts(serve, start_node):
    engine = guarded_shop(serve, SHAPES["keyed"])
    node = start_node(engine, "sqlite", kind=SlowAtDryRuns)
    client = Client(node.url, headers={"X-ClickHouse-User": "tom"})
    client.begin("x").ok(201)
    with ThreadPoolExecutor() as pool:
        deletion = pool.submit(client.write, "x", "DELETE FROM dbleak.twin WHERE k = 1")
        listed = "SELECT name FROM system.tables WHERE database = 'chxa_s_by_tom'"
        name = until(lambda: engine.query(listed).strip(), node.log_tail)
        assert_takes_no_parts(lambda statement: attempt(engine, "tom", statement), f"chxa_s_by_tom.{name}")
        deletion.result().ok()
    client.rollback("x").ok()


KEYS = (
    "MergeTree ORDER BY (k % 3, s)",
    "MergeTree PARTITION BY k % 2 PRIMARY KEY k ORDER BY (k, s) SAMPLE BY k TTL d + INTERVAL 9 YEAR",
    "MergeTree ORDER BY k TTL d + INTERVAL 9 YEAR GROUP BY k SET s = max(s)",
    "AggregatingMergeTree ORDER BY (k, s, d, sign)",
    "MergeTree ORDER BY (k + 1) * 2",
    "MergeTree ORDER BY ((k, s))",
    "MergeTree ORDER BY tuple(k)",
    "MergeTree ORDER BY (s DESC, k) SETTINGS allow_experimental_reverse_key = 1",
    "MergeTree ORDER BY k DESC SETTINGS allow_experimental_reverse_key = 1",
    "ReplacingMergeTree ORDER BY tuple()",
    "SummingMergeTree ORDER BY (k, d, s)",
    "VersionedCollapsingMergeTree(sign, d) ORDER BY k",
    "MergeTree(d, k, 8192)",
)


def test_a_seal_changes_no_part(serve, start_node):
    engine = serve("leaks", BEN + ANN)
    client = Client(start_node(engine, "sqlite").url, headers={"X-ClickHouse-User": "ann"})
    lenient = {"allow_deprecated_syntax_for_merge_tree": 1, "allow_suspicious_primary_key": 1}
    rows = "SELECT intHash32(number) % 50, toString(number % 7), '2030-01-01', 1 FROM numbers(500)"
    for i, key in enumerate(KEYS):
        for name in "direct", "staged":
            create = f"CREATE TABLE dbleak.{name}{i} ({COLUMNS}, d Date, sign Int8) ENGINE = {key}"
            engine.query(create, settings=lenient)
        engine.query(f"INSERT INTO dbleak.direct{i} {rows}", settings={"user": "ann"})
        client.begin(f"x{i}").ok(201)
        client.write(f"x{i}", f"INSERT INTO dbleak.staged{i} {rows}").ok()
        client.prepare(f"x{i}").ok()
        client.audit(f"x{i}").ok()
        read = "SELECT * FROM {} WHERE k != 7 ORDER BY ALL SETTINGS final = 1".format
        audited = engine.query(read(f"chxa_s_by_ann.x{i}__dbleak__staged{i}"), settings={"user": "ann"})
        assert audited == engine.query(read(f"dbleak.direct{i}")), key
        client.commit(f"x{i}").ok()
        files = "SELECT hash_of_all_files FROM system.parts WHERE table = '{}' ORDER BY 1".format
        assert engine.query(files(f"staged{i}")) == engine.query(files(f"direct{i}")) != "", key


# ---- chxad's own databases ----

EVERYTHING = "GRANT SELECT ON *.*"
READERS = {
    "bob": [EVERYTHING, "REVOKE SELECT ON dbleak.pay"],
    "cleo": [EVERYTHING, "REVOKE SELECT(s) ON dbleak.staff"],
    "dora": [EVERYTHING, "REVOKE SELECT ON dbleak.secret_*"],
    "checker": ["GRANT SELECT ON chxa_s_by_ann.*", "GRANT SELECT ON dbleak.*", "REVOKE SELECT ON dbleak.plans"],
}


def readers_xml(advised=()):
    def own(name):
        return [found[1] for one in advised if (found := re.fullmatch(f"(.*) (TO|FROM) `{name}`;", one))]

    return ANN + "".join(reader(name, *grants, *own(name)) for name, grants in READERS.items())


def test_only_grants_close_the_scratch_databases(serve, start_node):
    closed, others = ("pay", "staff", "secret_1", "plans", "feeds_pay"), ("payments", "orders")

    def writes(engine):
        for name in closed + others:
            engine.make(name, COLUMNS, "ENGINE = MergeTree ORDER BY k")
        engine.query("CREATE MATERIALIZED VIEW dbleak.v TO dbleak.pay AS SELECT * FROM dbleak.feeds_pay")
        node = start_node(engine, "sqlite")
        statements = {name: f"INSERT INTO dbleak.{name} VALUES (1, 'x')" for name in closed + others}
        return node, {name: insert("writes", engine, node, text, user="ann") for name, text in statements.items()}

    def finding(node, name):
        [report] = Tool(node.url).json("doctor", "--user", name, "dbleak.orders")["nodes"]
        return next(check for check in report["checks"] if check["name"] == "readers"), report["grants"]

    engine = serve("readers", readers_xml())
    node, replies = writes(engine)
    for name in closed:
        assert b"bob" not in refused(replies[name], "ACCESS_DENIED", "REVOKE", "chxa doctor").body
    for name in others:
        replies[name].ok()
    check, advised = finding(node, "admin")
    assert (check["status"], set(re.findall(r"(\w+) \(limited", check["message"]))) == ("warning", {*READERS}), check
    node.stop()

    engine = serve("revoked", readers_xml(advised))
    node, replies = writes(engine)
    for reply in replies.values():
        reply.ok()
    assert finding(node, "admin")[0]["status"] == "ok"
    filled = engine.rows("SELECT DISTINCT database, table FROM system.parts WHERE database LIKE 'chxa%'")
    answers = [attempt(engine, "bob", f"SELECT * FROM mergeTreeIndex({one[0]}, {one[1]})") for one in filled]
    there = [answer for answer in answers if not re.search("UNKNOWN_(TABLE|DATABASE)", answer)]  # idle ones go
    assert there and all("ACCESS_DENIED" in answer for answer in there), answers


# ---- policies on system tables ----


def with_policy(name, table, condition):
    policy = f"<databases><system><{table}><filter>{condition}</filter></{table}></system></databases>"
    return user(name, more=policy + servers.grants_xml(servers.documented_grants()))


HIDDEN = {"parts": "database != 'dbleak'", "mutations": "0", "tables": "name != 'v'", "row_policies": "0"}
HARMLESS = {"exempt": ("parts", "1"), "unread": ("query_log", "0")}
ACCOUNTS = "".join(with_policy(f"no_{table}", table, condition) for table, condition in HIDDEN.items())
ACCOUNTS += "".join(with_policy(name, *policy) for name, policy in HARMLESS.items())


def test_a_policy_on_a_system_table_refuses_writes(serve, start_node):
    engine = serve("blinded", ANN + ACCOUNTS)
    engine.make("t", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    for account in *(f"no_{table}" for table in HIDDEN), *HARMLESS:
        node = start_node(engine, "sqlite", clickhouse_user=account)
        reply = insert("writes", engine, node, "INSERT INTO dbleak.t FORMAT TSV", b"1\tx\n", user="ann")
        if account in HARMLESS:
            reply.ok()
        else:
            refused(reply, "ACCESS_DENIED", f"system.{account.removeprefix('no_')}", "row policy")
        node.stop()
    assert engine.value("SELECT count() FROM dbleak.t") == str(len(HARMLESS))


def test_every_system_table_that_chxad_reads_is_watched():
    sources = [path.read_text() for path in (servers.ROOT / "server").rglob("*.c")]
    read = {name for text in sources for name in re.findall(r"(?:FROM|JOIN) system\.(\w+)", text)}
    listed = (servers.ROOT / "server/tables/hidden/system_tables.def").read_text()
    assert read <= set(re.findall(r'"(\w+)"', listed))
