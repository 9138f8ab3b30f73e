# SPDX-License-Identifier: Apache-2.0
"""chxad depends on nothing of the server but the tables that it writes, and names a cause that its user can change."""
import concurrent.futures
import contextlib
import hashlib
import os

import pytest

import servers
from callers import user
from clickhouse_http import ask
from jobs import Job, StatementError
from native_clients import driver, port_of, refusal, start_native  # noqa: F401
from rest import Client, until
from sql_session import keys
from tables import Engine
from tool import Tool

COLUMNS, DEFINITION = "k UInt64", "ENGINE = MergeTree ORDER BY k"
LOADING = "ClickHouse is still loading its tables"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def store_name():
    return "sqlite"


# ---- a foreign database is away ----


def test_the_foreign_database_is_away(engine):
    """Else the tests on this server would not notice a query that needs it."""
    with pytest.raises(servers.ClickHouseError, match="mysql"):
        engine.query("SELECT count() FROM system.tables")


def test_fsck_and_the_doctor_check_the_tables(engine, table, node):
    stray = engine.paths("t")[0] / "detached" / "all_1000000000000001_1000000000000001_0"
    stray.mkdir()
    tool = Tool(node.url)
    assert stray.name in tool("fsck", exit=7).out
    assert f"{engine.database}.t" in tool("doctor", "--user", "admin").out


def test_a_commit_says_where_its_table_went(engine, table, client):
    client.prepared("x", table, b"1\n")
    engine.query(f"RENAME TABLE {table} TO {engine.table('u')}")
    assert f"it is now {engine.database}.u" in client.commit("x").error["message"]
    engine.query(f"RENAME TABLE {engine.table('u')} TO {table}")
    client.commit("x").ok()


def test_a_view_reads_tables_by_a_pattern(engine, table, client):
    fed = engine.make("fed", COLUMNS, DEFINITION)
    engine.query(f"INSERT INTO {engine.make('known', COLUMNS, DEFINITION)} VALUES (1)")
    known = f"SELECT k FROM merge('{engine.database}', '^known')"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {fed} AS SELECT k FROM {table} WHERE k IN ({known})")
    client.written("x", table, b"1\n2\n")
    client.commit("x").ok()
    assert keys(engine, fed) == [1]


# ---- a server of its own, with a log of its queries ----


@pytest.fixture
def own(lab, home, engine_name):
    def make():
        server = servers.clickhouse(engine_name, lab.folder / "logging", lab.zookeeper)
        server.users = user("ann", ["INSERT ON db*.*"])
        server.settings = "<query_log><database>system</database><table>query_log</table></query_log>"
        with_own, profile = server.with_own, "<profiles><default>"
        unsynced = "<fsync_metadata>0</fsync_metadata>"  # a pipe cannot be synced
        server.with_own = lambda text: with_own(text).replace(profile, profile + unsynced)
        return server

    engine = Engine(lab._once("logging", make), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    return engine


@contextlib.contextmanager
def loading(engine, *statements, drops=True):
    """Restarts ClickHouse. A table of another database loads until the block ends: it writes into a pipe."""
    other = Engine(engine.server, f"{engine.database}_other")
    other.create()
    slow = other.make("slow", COLUMNS, DEFINITION)
    for statement in statements:
        engine.query(statement.format(other=other.database))
    file = other.paths("slow")[0] / "format_version.txt"
    engine.server.kill()
    file.unlink()
    os.mkfifo(file)
    engine.server.spawn()
    engine.server.wait_up()
    try:
        yield
    finally:
        pipe = os.open(file, os.O_RDWR)
        other.count(slow)
        os.close(pipe)
        if drops:
            other.drop()


@pytest.mark.slow
def test_tables_are_still_loading(own, start_node):
    plain = own.make("plain", COLUMNS, DEFINITION)
    replicated = own.make("replicated", COLUMNS, f"ENGINE = ReplicatedMergeTree('/{own.database}/t', 'r1') ORDER BY k")
    node = start_node(own, "sqlite", clickhouse_down_ms=2000)
    client = Client(node.url)
    client.prepared("replicated", replicated, b"1\n")
    client.prepared("plain", plain, b"1\n")
    assert node.stop() == 0
    with loading(own):
        node.start()
        client.commit("plain").ok()
        client.written("new", plain, b"2\n")
        client.commit("new").ok()
        assert keys(own, plain) == [1, 2]
        client.commit("replicated", wait_ms=0).ok(202)
        until(lambda: LOADING in client.request("GET", "/readyz").body.decode(), node.log_tail)
        assert LOADING in Tool(node.url)("show", "replicated").out
        assert LOADING in node.log_tail()
    until(lambda: client.get("replicated").ok()["state"] == "Committed", node.log_tail)
    until(lambda: client.request("GET", "/readyz").status == 200)
    assert keys(own, replicated) == [1]


def test_a_view_that_is_still_loading_gets_its_rows(own, start_node):
    source, out = own.make("source", COLUMNS, DEFINITION), own.make("out", COLUMNS, DEFINITION)
    select = f"SELECT * FROM {source} WHERE k NOT IN {{other}}.slow"
    client = Client(start_node(own, "sqlite", clickhouse_down_ms=2000).url)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with loading(own, f"CREATE MATERIALIZED VIEW {{other}}.v TO {out} AS {select}", drops=False):
            writing = pool.submit(client.written, "x", source, b"1\n")
            until(lambda: writing.done() or LOADING in client.request("GET", "/readyz").body.decode())
        writing.result()
    client.commit("x").ok()
    assert keys(own, out) == [1]


def test_a_renamed_column_is_still_noticed(engine, client):
    """Only the table's list of mutations shows that two columns have swapped their names."""
    table = engine.make("t", "k UInt64, a UInt8, b UInt8", DEFINITION)
    engine.query(f"ALTER TABLE {table} DELETE WHERE k = 0 SETTINGS mutations_sync = 1")
    client.prepared("x", table, b"1\t2\t3\n")
    for old, new in ("ac", "ba", "cb"):
        engine.query(f"ALTER TABLE {table} RENAME COLUMN {old} TO {new}")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN a UInt8 AFTER k")
    assert "the column a was renamed to b" in client.commit("x").error["message"]
    assert engine.count(table) == 0


@pytest.mark.slow
def test_an_idle_node_is_not_in_the_query_log(own, start_node):
    def logged():
        own.query("SYSTEM FLUSH LOGS")
        return own.query("SELECT query FROM system.query_log WHERE user = 'chxa' ORDER BY event_time_microseconds")

    client = Client(start_node(own, "zookeeper", clickhouse_down_ms=2000).url)
    before = logged()
    client.wait_for_more("clickhouse_statement_seconds_count.*select", 14)  # a look at the addresses is among so many
    assert before and logged() == before


def test_the_log_shows_no_value_that_it_would_hide(own, start_node):
    secret = "Secret-7"
    table = own.make("t", "k UInt8, s String", "ENGINE = MergeTree ORDER BY k")
    own.make("far", "k UInt8, s String", "ENGINE = MergeTree ORDER BY k")
    job = Job(start_node(own, "zookeeper"), "http", own.database, "admin", async_insert=0).run("BEGIN")
    for source in (
        "VALUES (1, {pw:String})",
        "VALUES (2, hex(SHA256({pw:String})))",
        "VALUES (3, (SELECT 'x' FROM numbers(1) WHERE {pw:String} != ''))",
    ):
        job.run(f"INSERT INTO t {source}", param_pw=secret)
    job.run("COMMIT", "BEGIN", "INSERT INTO t VALUES (4, '')")
    remote = f"remote('127.0.0.1:{own.server.tcp_port}', {own.database}.far, 'admin', {{pw:String}})"
    with contextlib.suppress(StatementError):  # the password is wrong
        job.run(f"INSERT INTO t SELECT * FROM {remote}", param_pw=secret)
    job.run("ROLLBACK")
    assert own.count(table) == 3
    own.query("SYSTEM FLUSH LOGS")
    log = own.query("SELECT query FROM system.query_log")
    assert "chxa:unset" in log and "remote(" in log
    assert [line for line in log.splitlines() if secret in line] == []
    assert hashlib.sha256(secret.encode()).hexdigest() not in log


# ---- messages ----


def test_the_self_test_does_not_look_like_a_restore(engine, node):
    Tool(node.url)("doctor", engine.database, "--self-test", "--user", "admin")
    assert node.stop() == 0
    node.start()
    assert "old backup" not in node.log_path.read_text()


def test_a_table_without_a_grant_is_not_called_missing(engine, start_native, home):
    mart = Engine(engine.server, f"mart_{engine.database}")
    mart.create()
    table = mart.make("t", COLUMNS, DEFINITION)
    node = start_native(implicit_transactions="true")
    (home / "rows.csv").write_text("k\n1\n")
    messages = [
        ask(node.url, body=f"INSERT INTO {table} VALUES (1)", user="admin").body.decode(),
        refusal(driver(port_of(node), engine, user="admin"), f"INSERT INTO {table} VALUES", [(1,)]).message,
        Tool(node.url)("load", "--user", "admin", "--table", table, home / "rows.csv", exit=1).err,
    ]
    mart.drop()
    for message in messages:
        assert f"GRANT SELECT, INSERT, dictGet ON `{mart.database}`.* TO `chxa`" in " ".join(message.split())
        assert "does not exist" not in message
    assert b"does not exist" in ask(node.url, body=f"INSERT INTO {engine.table('none')} VALUES (1)").body


def test_an_implicit_transaction_names_clickhouses_port(engine, start_native):
    memory = engine.make("m", COLUMNS, "ENGINE = Memory")
    node = start_native(implicit_transactions="true")
    for statement in (f"INSERT INTO {memory} SELECT 1", "INSERT INTO FUNCTION null('k UInt64') SELECT 1"):
        native = refusal(driver(port_of(node), engine), statement).message
        for message in (ask(node.url, body=statement).body.decode(), native):
            assert "ClickHouse's own port" in message and "implicit_transactions" in message
    Client(node.url).begin("x").ok(201)
    named = ask(node.url, body=f"INSERT INTO {memory} VALUES (1)", chxa_txn="x").body
    assert b"use a MergeTree table" in named and b"implicit_transactions" not in named


def test_the_grant_for_a_select_names_users_xml(own, start_node):
    table = own.make("t", COLUMNS, DEFINITION)
    client = Client(start_node(own, "sqlite").url, headers={"X-ClickHouse-User": "ann"})
    client.begin("x").ok(201)
    message = client.write("x", f"INSERT INTO {table} SELECT 1").fails("ACCESS_DENIED").error["message"]
    assert "users.xml" in message and "<grants>" in message
