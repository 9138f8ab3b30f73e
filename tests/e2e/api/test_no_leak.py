# SPDX-License-Identifier: Apache-2.0
"""No table that chxad makes lets a user read what is hidden from them, and no policy blinds chxad."""

import re
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from types import SimpleNamespace

import pytest

import servers
import versions
from callers import insert, refused, user
from recorder import Recorder
from rest import Client, until
from skipping import Skipping
from sql_session import Session
from tables import Engine
from tool import Tool

pytestmark = [pytest.mark.both_pairs, pytest.mark.usefixtures("only_26")]

EVEN = "<databases><dbleak><guarded><filter>k % 2 = 0</filter></guarded></dbleak></databases>"


def writer(name, *grants, more=""):
    """A user with the documented grants."""
    own = f"SELECT, INSERT ON chxa_s_by_{name}.*", f"ALTER DELETE ON chxa_s_by_{name}.chxad_dry_*"
    return user(name, [*grants, *own], more)


# ben may move partitions. tom may delete from `twin`, but not insert there.
BEN = writer("ben", "SELECT, INSERT, ALTER MOVE PARTITION ON dbleak.*", more=EVEN)
BEN += writer("tom", "SELECT ON dbleak.*", "ALTER DELETE ON dbleak.twin", more=EVEN)
ANN = writer("ann", "SELECT, INSERT, ALTER DELETE ON db*.*")
COLUMNS = "k UInt32, s String"
SHAPES = {
    "keyed": "MergeTree ORDER BY k",
    "like a plain inbox": "MergeTree ORDER BY tuple()",
    "descending": "MergeTree ORDER BY k DESC SETTINGS allow_experimental_reverse_key = 1",
}


def reader(name, *statements):
    return user(name, more=servers.grants_xml(statements))


BOSS = reader("boss", "GRANT ALL ON *.* WITH GRANT OPTION")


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


def read(node, name, table):
    """Reads from the user's transaction x."""
    return Session(node, user=name, chxa_txn="x").send(f"SELECT s FROM dbleak.{table}")


def audit(client):
    client.write("x", "INSERT INTO dbleak.twin FORMAT TSV", "4\town\n").ok()
    client.prepare("x").ok()
    client.audit("x").ok()


WAYS = {
    "inbox": lambda client: fill_inbox(client, "guarded"),
    "inbox of a twin": lambda client: fill_inbox(client, "twin"),
    "inbox that feeds a view": lambda client: fill_inbox(client, "source"),
    "plain inbox": lambda client: client.write("x", "INSERT INTO dbleak.source VALUES (4, (SELECT 'own'))").ok(),
    "audit of a twin": audit,
}


def guarded_shop(serve, shape):
    engine = serve("leaks", BEN + ANN)
    for name in "guarded", "twin", "source", "target":
        engine.make(name, COLUMNS, f"ENGINE = {shape}")
    engine.query("CREATE MATERIALIZED VIEW dbleak.v TO dbleak.target AS SELECT * FROM dbleak.source")
    engine.query("INSERT INTO dbleak.guarded VALUES (1, 'hidden'), (2, 'shown')")
    return engine


def assert_takes_no_parts(run, table, why="Tables have different"):
    for statement in (
        f"ALTER TABLE {table} ATTACH PARTITION tuple() FROM dbleak.guarded",
        f"ALTER TABLE {table} REPLACE PARTITION tuple() FROM dbleak.guarded",
        f"ALTER TABLE dbleak.guarded MOVE PARTITION tuple() TO TABLE {table}",
    ):
        answer = run(statement)
        assert "hidden" not in run(f"SELECT s FROM {table}"), statement
        assert re.search(f"{why}|Not enough privileges", answer), answer


@pytest.mark.sample(1)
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
        for mutation in f"ALTER TABLE {table} DELETE", f"DELETE FROM {table}":
            assert "ACCESS_DENIED" in attempt(engine, "ben", f"{mutation} WHERE s IN (SELECT s FROM dbleak.guarded)")
    client.rollback("x").ok()

    client.begin("chxad_dry").ok(201)
    client.write("chxad_dry", "INSERT INTO dbleak.twin FORMAT TSV", "4\town\n").ok()
    client.prepare("chxad_dry").ok()
    client.audit("chxad_dry").fails("INVALID_REQUEST")
    client.rollback("chxad_dry").ok()


@pytest.mark.sample(1)
@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
def test_a_preview_lends_nothing_and_a_limited_user_gets_none(serve, start_node, shape):
    engine = guarded_shop(serve, shape)
    node = start_node(engine, "sqlite")
    client = Client(node.url, headers={"X-ClickHouse-User": "ben"})
    client.begin("x").ok(201)
    for table in "guarded", "twin":
        client.write("x", f"INSERT INTO dbleak.{table} FORMAT TSV", "4\town\n").ok()
    refused(read(node, "ben", "guarded"), "ACCESS_DENIED", "row policy")
    assert engine.rows("SELECT name FROM system.tables WHERE database = 'chxa_s_by_ben'") == []
    assert read(node, "ben", "twin").ok().body == b"own\n"
    table = "chxa_s_by_ben." + attempt(engine, "ben", "SHOW TABLES FROM chxa_s_by_ben").strip()
    assert_takes_no_parts(partial(attempt, engine, "ben"), table)
    for mutation in f"ALTER TABLE {table} DELETE", f"DELETE FROM {table}":
        assert "ACCESS_DENIED" in attempt(engine, "ben", f"{mutation} WHERE s IN (SELECT s FROM dbleak.guarded)")
    assert "ACCESS_DENIED" in attempt(engine, "ann", f"SELECT s FROM {table}")
    client.rollback("x").ok()


WIDE = {
    "del": ["GRANT ALTER DELETE ON chxa_s_by_del.*"],
    "alt": ["GRANT ALTER ON chxa_s_by_alt.*"],
    "fam": ["GRANT ALTER UPDATE ON chxa_s_by_fa*.*"],
    "real": ["GRANT ALTER DELETE ON chxa_s_by_real.*", "GRANT ALTER DELETE ON dbleak.twin"],  # gains nothing
}


@pytest.mark.slow
def test_no_table_for_a_user_who_could_mutate_only_there(serve, start_node):
    def outcomes(server, advised):
        own = "GRANT SELECT, INSERT ON dbleak.*", "GRANT SELECT, INSERT ON chxa_s_by_{}.*"
        users = {name: [one.format(name) for one in own] + grants for name, grants in WIDE.items()}
        engine = serve(server, readers_xml(users, advised))
        engine.make("twin", COLUMNS, "ENGINE = MergeTree ORDER BY k")
        node = start_node(engine, "sqlite")
        replies = {}
        for name in WIDE:
            client = Client(node.url, headers={"X-ClickHouse-User": name})
            xid = f"{server}-{name}"
            client.begin(xid).ok(201)
            client.write(xid, "INSERT INTO dbleak.twin FORMAT TSV", "4\town\n").ok()
            filled = client.write(xid, "INSERT INTO dbleak.twin SELECT 4, 'own'")
            previewed = Session(node, user=name, chxa_txn=xid).send("SELECT s FROM dbleak.twin")
            assert previewed.status == 200 if filled.status == 200 else b"REVOKE ALTER DELETE" in previewed.body
            client.prepare(xid).ok()
            replies[name] = filled, client.audit(xid)
            client.rollback(xid).ok()
        found = finding(node, "dbleak.twin")
        node.stop()
        return replies, *found

    replies, check, advised = outcomes("wide", ())
    for reply in replies.pop("real"):
        reply.ok()
    for name, (filled, audited) in replies.items():
        revoke = f"REVOKE ALTER DELETE, ALTER UPDATE ON `chxa_s_by_{name}`.* FROM `{name}`"
        assert all(revoke in reply.fails("ACCESS_DENIED").error["message"] for reply in (filled, audited))
        assert f"{revoke};" in advised and name in check["message"]

    replies, check, _ = outcomes("narrowed", advised)
    assert check["status"] == "ok", check
    for filled, audited in replies.values():
        filled.ok()
        audited.ok()


class SlowAtDryRuns(servers.Chxad):
    def environment(self):
        return {**super().environment(), "CHXA_FAULT": "freeze.rehearse:after:delay=3000"}


@pytest.mark.sample(1)
@pytest.mark.parametrize("shape", ["keyed", "descending"])
def test_the_dry_run_of_a_delete_stays_empty(serve, start_node, shape):
    engine = guarded_shop(serve, SHAPES[shape])
    node = start_node(engine, "sqlite", kind=SlowAtDryRuns)
    client = Client(node.url, headers={"X-ClickHouse-User": "ann"})
    client.begin("y").ok(201)
    client.write("y", "INSERT INTO dbleak.twin FORMAT TSV", "4\town\n").ok()
    client.prepare("y").ok()
    client.audit("y").ok()
    client.begin("x").ok(201)
    with ThreadPoolExecutor() as pool:
        deletion = pool.submit(client.write, "x", "DELETE FROM dbleak.twin WHERE k = 1")
        listed = "SELECT name FROM system.tables WHERE database = 'chxa_s_by_ann' AND name LIKE 'chxad_dry_%'"
        table = "chxa_s_by_ann." + until(lambda: engine.query(listed).strip(), node.log_tail)
        assert_takes_no_parts(partial(attempt, engine, "ann"), table, "Tables have different|TOO_MANY_PARTS")
        attach = f"ALTER TABLE {table} ATTACH PARTITION tuple() FROM chxa_s_by_ann.y__dbleak__twin"
        assert "Tables have different" in attempt(engine, "ann", attach)
        move = f"ALTER TABLE chxa_s_by_ann.y__dbleak__twin MOVE PARTITION tuple() TO TABLE {table}"
        assert "ACCESS_DENIED" in attempt(engine, "ann", move)
        assert "TOO_MANY_PARTS" in attempt(engine, "ann", f"INSERT INTO {table} (k) SELECT 1")
        deletion.result().ok()
    client.rollback("y").ok()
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


@pytest.mark.slow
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


def readers_xml(users, advised=()):
    def own(name):
        return [found[1] for one in advised if (found := re.fullmatch(f"(.*) (TO|FROM) `{name}`;", one))]

    return ANN + "".join(reader(name, *grants, *own(name)) for name, grants in users.items())


def finding(node, table):
    """Returns the doctor's check of the readers, and all statements that it advises."""
    [report] = Tool(node.url).json("doctor", "--user", "admin", table)["nodes"]
    return next(check for check in report["checks"] if check["name"] == "readers"), report["grants"]


def test_only_grants_close_the_scratch_databases(serve, start_node):
    closed, others = ("pay", "staff", "secret_1", "plans", "feeds_pay"), ("payments", "orders")

    def writes(engine):
        for name in closed + others:
            engine.make(name, COLUMNS, "ENGINE = MergeTree ORDER BY k")
        engine.query("CREATE MATERIALIZED VIEW dbleak.v TO dbleak.pay AS SELECT * FROM dbleak.feeds_pay")
        node = start_node(engine, "sqlite")
        statements = {name: f"INSERT INTO dbleak.{name} VALUES (1, 'x')" for name in closed + others}
        return node, {name: insert("writes", engine, node, text, user="ann") for name, text in statements.items()}

    engine = serve("readers", readers_xml(READERS))
    node, replies = writes(engine)
    for name in closed:
        assert b"bob" not in refused(replies[name], "ACCESS_DENIED", "REVOKE", "chxa doctor").body
    for name in others:
        replies[name].ok()
    check, advised = finding(node, "dbleak.orders")
    assert (check["status"], set(re.findall(r"(\w+) \(limited", check["message"]))) == ("warning", {*READERS}), check
    node.stop()

    engine = serve("revoked", readers_xml(READERS, advised))
    node, replies = writes(engine)
    for reply in replies.values():
        reply.ok()
    assert finding(node, "dbleak.orders")[0]["status"] == "ok"
    filled = engine.rows("SELECT DISTINCT database, table FROM system.parts WHERE database LIKE 'chxa%'")
    answers = [attempt(engine, "bob", f"SELECT * FROM mergeTreeIndex({one[0]}, {one[1]})") for one in filled]
    there = [answer for answer in answers if not re.search("UNKNOWN_(TABLE|DATABASE)", answer)]  # idle ones go
    assert there and all("ACCESS_DENIED" in answer for answer in there), answers


# Each name begins one of ours.
ALIKE = {
    "star": ["GRANT SELECT ON ch*.*"],
    "most": [EVERYTHING, "REVOKE SELECT ON chx.*", "REVOKE SELECT ON dbleak.t"],  # no such database exists
    "an": ["GRANT SELECT ON chxa_s_by_an*.*"],
    "exact": ["GRANT SELECT ON ch.*"],
}


def limited(node):
    check, advised = finding(node, "dbleak")
    return set(re.findall(r"(\w+) \(limited", check["message"])), advised


@pytest.mark.sample(2)
@pytest.mark.parametrize("name", ALIKE)
def test_a_wildcard_is_told_from_a_name(serve, start_node, name):
    engine = serve(f"alike-{name}", readers_xml({name: ALIKE[name]}))
    for database in "ch", "chxa_s_by_an":
        engine.query(f"CREATE DATABASE IF NOT EXISTS {database}")
    engine.make("t", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    reply = insert("writes", engine, start_node(engine, "sqlite"), "INSERT INTO dbleak.t VALUES (1, 'x')", user="ann")
    if name == "exact":
        reply.ok()
    else:
        refused(reply, "ACCESS_DENIED", "REVOKE")


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_without_the_files_of_users_a_wildcard_is_assumed_or_asked_for(serve, start_node):
    account = reader("seeing", *servers.documented_grants(), "GRANT SHOW USERS, SHOW ROLES ON *.*")
    engine = serve("no files", readers_xml({name: ALIKE[name] for name in ("star", "exact")}) + account)
    engine.query("CREATE DATABASE IF NOT EXISTS ch")
    (engine.server.folder / "data/preprocessed_configs/users.xml").unlink()
    node = start_node(engine, "sqlite")
    users, advised = limited(node)
    assert users == {"star", "exact"} and any("SHOW USERS" in one for one in advised), advised
    node.stop()
    assert limited(start_node(engine, "sqlite", clickhouse_user="seeing"))[0] == {"star"}


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_new_reader_is_noticed_at_once_and_no_steady_write_asks(serve, start_node):
    engine = serve("clock", ANN + BOSS)
    table = engine.make("t", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    recorder = Recorder(engine.server.http_port)
    node = start_node(SimpleNamespace(url=recorder.url, account=engine.server.account), "sqlite", kind=Skipping)

    def write():
        return insert("writes", engine, node, f"INSERT INTO {table} FORMAT TSV", b"1\tx\n", user="ann")

    def surveys():
        return sum(b"is_partial_revoke" in request for request in recorder.requests)

    write().ok()
    node.idle(1)  # its start may have replaced the policies of an earlier node
    write().ok()
    first = surveys()
    for n in first + 1, first + 2:
        node.idle(50)
        until(lambda n=n: surveys() == n, node.log_tail)
        write().ok()
        assert surveys() == n
    node.stop_clock()
    engine.query(f"CREATE MATERIALIZED VIEW dbleak.v ENGINE = MergeTree ORDER BY k AS SELECT k FROM {table}")
    write().ok()  # its mirror gets policies
    write().ok()
    assert surveys() == n
    node.kill()
    node.start_clock()
    node.start()  # drops that mirror
    write().ok()
    node.idle(1)
    write().ok()
    assert surveys() == n + 1
    node.stop_clock()

    client = Client(node.url, headers={"X-ClickHouse-User": "ann"})
    client.written("x", table, b"2\town\n")
    read(node, "ann", "t").ok()
    for statement in "CREATE USER new", "GRANT SELECT ON chxa.* TO new":
        assert attempt(engine, "boss", statement) == ""
    for reply in write(), read(node, "ann", "t"), read(node, "ann", "t"):
        refused(reply, "ACCESS_DENIED", "REVOKE")
    node.stop()
    recorder.close()


# ---- policies on system tables ----


def with_policy(name, table, condition):
    policy = f"<databases><system><{table}><filter>{condition}</filter></{table}></system></databases>"
    return user(name, more=policy + servers.grants_xml(servers.documented_grants()))


HIDDEN = {"parts": "database != 'dbleak'", "mutations": "0", "tables": "name != 'v'", "row_policies": "0"}
HARMLESS = {"exempt": ("parts", "1"), "unread": ("query_log", "0")}
ACCOUNTS = "".join(with_policy(f"no_{table}", table, condition) for table, condition in HIDDEN.items())
ACCOUNTS += "".join(with_policy(name, *policy) for name, policy in HARMLESS.items())


@pytest.mark.slow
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


@pytest.mark.sample(2)
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("kind", ["MergeTree", "ReplicatedMergeTree('/blinded/{uuid}', 'r')"])
@pytest.mark.parametrize("removal", ["TRUNCATE TABLE dbleak.t", "DELETE FROM dbleak.t WHERE k > 0"])
def test_a_policy_that_comes_after_the_prepare_stops_a_removal(serve, start_node, kind, removal):
    engine = serve("late policy", ANN + BOSS)
    engine.make("t", COLUMNS, f"ENGINE = {kind.format(uuid=uuid.uuid4())} ORDER BY k")
    client = Client(start_node(engine, "sqlite").url, headers={"X-ClickHouse-User": "ann"})
    client.begin("x").ok(201)
    client.write("x", removal).ok()
    client.prepare("x").ok()
    engine.query("INSERT INTO dbleak.t VALUES (1, 'later')")
    assert attempt(engine, "boss", "CREATE ROW POLICY blind ON system.parts USING database != 'dbleak' TO chxa") == ""
    try:
        reply = client.commit("x")
    finally:
        assert attempt(engine, "boss", "DROP ROW POLICY blind ON system.parts") == ""
    assert engine.value("SELECT s FROM dbleak.t") == "later"
    assert "row policy on a system table" in reply.fails("BLOCKED").error["message"]
    assert "rows were added" in client.commit("x").fails("BLOCKED").error["message"]
    client.rollback("x").ok()


def test_every_system_table_that_chxad_reads_is_watched():
    sources = [path.read_text() for path in (servers.ROOT / "server").rglob("*.c")]
    read = {name for text in sources for name in re.findall(r"(?:FROM|JOIN) system\.(\w+)", text)}
    listed = (servers.ROOT / "server/tables/hidden/system_tables.def").read_text()
    assert read <= set(re.findall(r'"(\w+)"', listed))
