# SPDX-License-Identifier: Apache-2.0
"""Transactions in SQL: the ways to send their statements, the node's settings, and real clients."""

import lzma
import os
import re
import subprocess

import pytest

import servers
from clickhouse_http import NATIVE, PACKINGS, ask, native, packed
from clients import python_client
from fixtures import sqlite as store_name  # noqa: F401
from rest import Client, read_response, until
from sql_session import Session, insert, keys, markers
from tables import Engine

COLUMNS = "k UInt32, s String"
DEFINITION = "ENGINE = MergeTree ORDER BY k"
BAD_ARGUMENTS, READONLY = 36, 164

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def script(engine, table, send):
    """Each statement has its effect when it is sent so."""
    for statement in ("BEGIN TRANSACTION", insert(table, 1), "ROLLBACK", "start transaction", insert(table, 2)):
        send(statement).ok()
    assert send("SELECT 5").ok().body == b"5\n"
    assert keys(engine, table) == []
    xid = send("Commit").ok().headers["X-Chxa-Transaction"]
    for statement in (f"SET chxa_begin = '{xid}:2'", insert(table, 3), f"PREPARE TRANSACTION '{xid}:2'"):
        send(statement).ok()
    assert keys(engine, table) == [2]
    send(f"COMMIT PREPARED '{xid}:2'").ok()
    send("BEGIN").ok()
    for statement in (f"DROP TABLE {table}", f"TRUNCATE TABLE {table}", insert(table, 4), "COMMIT"):
        assert send(statement).exception == 649
    assert keys(engine, table) == [2, 3]
    engine.query(f"TRUNCATE TABLE {table}")


@pytest.mark.slow
def test_compressed_bodies(engine, node, table):
    session = Session(node)

    def sender(name):
        def send(statement):
            if name in NATIVE:
                return session.send(native(engine.server, name, statement.encode()), decompress=1)
            headers, _, body = packed(name, statement.encode())
            return session.send(body, headers)

        return send

    for name in (*PACKINGS, NATIVE[0]):
        if name != "bare deflate":  # ClickHouse could not read the SELECT
            script(engine, table, sender(name))


@pytest.mark.slow
def test_the_url_the_body_and_what_stands_around(engine, node, table):
    session = Session(node)

    def ending(tail):
        return lambda text: session.send(text if text.startswith(("INSERT", "SELECT")) else text + tail)

    for send in (
        lambda text: session.send(None, query=text),
        lambda text: session.send(text.partition(" ")[2], query=text.partition(" ")[0]),
        lambda text: session.send(bytes([byte]) for byte in text.encode()),
        lambda text: session.send(f"-- COMMIT\n/* {'x' * 40_000} */\n{text}"),
        ending(" ; -- done"),
        ending("\n FORMAT Native"),
    ):
        script(engine, table, send)


def test_no_blank_hides_an_insert(engine, node, table):
    """ClickHouse says which characters are blanks."""
    candidates = map(chr, (*range(0x80, 0xA2), 0x1680, 0x180E, *range(0x2000, 0x2066), 0x3000, 0xFEFF))
    blanks = "".join(one for one in candidates if ask(engine.server.url, query=f"SELECT 1{one}AS{one}x").status == 200)
    assert len(blanks) >= 20
    session = Session(node).begin()
    session.run(f"WITH 1 AS x INSERT{blanks}INTO {table} (k) SELECT x".encode())
    session.run(insert(table, 2).replace(" ", blanks).encode())
    assert keys(engine, table) == []
    session.run("COMMIT")
    assert keys(engine, table) == [1, 2]


def test_what_chxad_cannot_read_passes_in_a_free_session(engine, start_node, table):
    node = start_node(engine, "sqlite", body_bytes_max=1000)
    session = Session(node)
    xz = lzma.compress(insert(table, 1).encode())
    session.send(xz, {"Content-Encoding": "xz"}).ok()
    session.send(f"/* /* */ */ {insert(table, 2)}").ok()
    session.send(f"/* {'x' * 1_500_000} */ {insert(table, 3)}", max_query_size=2_000_000).ok()
    assert "X-Chxa-Error" not in session.send(b"no gzip", {"Content-Encoding": "gzip"}).headers
    assert keys(engine, table) == [1, 2, 3]


def test_a_session_belongs_to_its_user(engine, node, table):
    mine = Session(node).begin()
    theirs = Session(node, **mine.parameters, user="admin")
    theirs.run("ROLLBACK", insert(table, 1))
    theirs.begin().run(insert(table, 2), f"PREPARE TRANSACTION '{theirs.xid}'")
    mine.run(insert(table, 3), "COMMIT")
    stranger = ask(node.url, body=f"ROLLBACK PREPARED '{theirs.xid}'", user="nobody")
    assert (stranger.status, keys(engine, table)) == (401, [1, 3])
    mine.run(f"COMMIT PREPARED '{theirs.xid}'")  # as an operator
    assert keys(engine, table) == [1, 2, 3]


def test_a_commit_states_its_writes(engine, node, table):
    """No public request can take a write away, so this one is disowned by a prepare."""
    session = Session(node).begin()
    for key in (1, 2):
        session.send(insert(table, key), query_id=f"w{key}").ok()
    Client(node.url).prepare(session.xid, writes=["w1"]).ok()
    assert session.fails("COMMIT", "has 1 writes", "got answers to 2").headers["X-Chxa-Error"] == "PARTS_LOST"
    assert keys(engine, table) == []


def test_an_insert_that_a_commit_has_overtaken_is_refused(engine, node, table):
    """Its statement is not there yet when the session is in use."""
    session = Session(node).begin()
    text = insert(table, 1).encode()
    name = session.parameters["session_id"]
    head = f"POST /?session_id={name} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(text)}\r\n"
    with Client(node.url).raw() as late:
        with session.inserting(table) as finish:
            late.sendall(f"{head}Expect: 100-continue\r\n\r\n".encode())
            assert late.recv(100).startswith(b"HTTP/1.1 100")
            finish().ok()
        session.run("COMMIT")
        late.sendall(text)
        assert read_response(late).headers["X-ClickHouse-Exception-Code"] == "373"
    assert keys(engine, table) == [1, 2]


def test_the_settings_of_the_proxy(engine, start_node, table):
    node = start_node(engine, "sqlite", proxy="reads")
    session = Session(node)
    script(engine, table, session.send)
    session.begin().run(f"USE {engine.database}", "INSERT INTO t (k) VALUES (1)", "COMMIT")
    assert session.send(insert(table, 2)).exception == READONLY
    node.stop()

    node.options = {"proxy": "none"}
    node.start()
    session.begin().fails("SELECT 1", "proxy = none", number=READONLY)
    session.run(insert(table, 3), "COMMIT")
    session.fails(insert(table, 4), "proxy = none", number=READONLY)
    assert keys(engine, table) == [1, 3]


def test_implicit_transactions(engine, start_node, table):
    node = start_node(engine, "sqlite", implicit_transactions="true")
    session = Session(node)
    script(engine, table, session.send)
    session.begin().run(insert(table, 1))
    node.kill()
    node.start()
    session.fails(insert(table, 2), "restarted")
    assert session.run("ROLLBACK", insert(table, 3)).headers["X-Chxa-Transaction"].startswith("insert:")
    assert keys(engine, table) == [3]


def test_behind_a_balancer(start_pair, engine_name):
    engines, nodes = start_pair(engine_name, forward="true")
    table = engines[0].make("t", COLUMNS, DEFINITION)
    until(lambda: len(Client(nodes[1].url).request("GET", "/v1/nodes")["nodes"]) == 2)
    Session(nodes[0]).fails("BEGIN", "chxa_txn_required=1", number=BAD_ARGUMENTS)

    here = Session(nodes[0], chxa_txn_required=1)
    there = Session(nodes[1], **here.parameters)
    script(engines[0], table, here.send)
    here.begin("far").run(insert(table, 1))
    there.fails(insert(table, 2), "requires a transaction", number=BAD_ARGUMENTS)
    there.fails("COMMIT", "no transaction")
    there.fails("COMMIT PREPARED 'far'", "Initialized")
    here.run("PREPARE TRANSACTION 'far'")
    headers, _, body = packed("gzip", b"COMMIT PREPARED 'far'")
    until(lambda: there.send(body, headers).status == 200)  # when the node knows its peer
    here.begin("gone").run(insert(table, 3), "PREPARE TRANSACTION 'gone'")
    ask(nodes[1].url, query="SET chxa_rollback = 'gone'").ok()
    assert (keys(engines[0], table), here.state) == ([1], "Aborted")

    here.begin("named")
    named = Session(nodes[1], **here.parameters, chxa_txn="named")
    assert named.run(insert(table, 4)).status == 200 != named.send(f"INSERT INTO {table} VALUES (").status
    named.run("ROLLBACK")  # reaches the owner, though the transaction is Aborted
    here.begin("done").run(insert(table, 5), "COMMIT")
    for node in nodes[1], nodes[0], nodes[0]:  # as after a lost answer
        done, undone = (Session(node, **here.parameters, chxa_txn=xid) for xid in ("done", "named"))
        done.run("COMMIT")
        undone.run("ROLLBACK")
        undone.fails("COMMIT", "named is Aborted")
        done.fails("ROLLBACK", "done is Committed")
    assert keys(engines[0], table) == [1, 5]


def test_a_session_that_moves_leaves_nothing_to_join(start_pair, engine_name):
    engines, nodes = start_pair(engine_name, forward="true")
    table = engines[0].make("t", COLUMNS, DEFINITION)
    here = Session(nodes[0], chxa_txn_required=1)
    there = Session(nodes[1], **here.parameters)
    here.begin("known").run("PREPARE TRANSACTION 'known'")
    until(lambda: there.send("COMMIT PREPARED 'known'").status == 200)  # when the node knows its peer

    for moves in (["ROLLBACK", "BEGIN"], ["BEGIN"], ["ROLLBACK"]):
        here.begin().run(insert(table, 90))
        there.run(*moves)
        here.fails(insert(table, 91), "at another node")
        here.fails("COMMIT", "Abort")
        here.run("ROLLBACK")
        there.run("ROLLBACK")

    careless = Session(nodes[0], session_id=here.parameters["session_id"])
    here.begin()
    careless.run(insert(table, 1), "COMMIT")  # only the BEGIN has the setting
    there.begin()
    here.fails("COMMIT", "no transaction")  # it is no repeat of the last one
    there.run("ROLLBACK")

    here.begin("named")
    named = Session(nodes[0], **here.parameters, chxa_txn="named")
    named.run(insert(table, 2))
    there.begin()
    named.run(insert(table, 3), "COMMIT")
    assert keys(engines[0], table) == [1, 2, 3]


@pytest.fixture
def engine_of_its_own(lab, engine_name, home):
    server = servers.clickhouse(engine_name, home / "clickhouse", lab.zookeeper, ordinary=False)
    server.settings = "<allow_experimental_transactions>1</allow_experimental_transactions>"
    engine = Engine(server.start(), "dbown")
    engine.create()
    yield engine
    server.stop()


@pytest.mark.slow
def test_transactions_of_clickhouse_still_pass(engine_of_its_own, start_node):
    engine = engine_of_its_own
    node, table = start_node(engine, "sqlite"), engine.make("t", COLUMNS, DEFINITION)
    count = f"SELECT count() FROM {table}"
    session = Session(node)
    for key, ending in ((1, "ROLLBACK"), (2, "COMMIT")):
        assert session.run("BEGIN TRANSACTION", insert(table, key), count).body == b"1\n"
        assert markers(engine) == [] and "X-Chxa-Transaction" not in session.run(ending).headers
    session.begin("ours").run(insert(table, 3))
    assert session.run(count).body == b"2\n"
    session.run("COMMIT", "COMMIT")
    Session(node, chxa_txn_required=1).begin().run(insert(table, 4), "COMMIT")
    assert "X-Chxa-Transaction" not in session.send(insert(table, 5), implicit_transaction=1).ok().headers
    assert keys(engine, table) == [2, 3, 4, 5]


CONNECT = """
import sys, clickhouse_connect
from clickhouse_connect.driver.exceptions import DatabaseError

def fails(call, *arguments):
    try:
        call(*arguments)
    except DatabaseError as error:
        return str(error)
    sys.exit(f"{arguments} has succeeded")

for key, compress in enumerate((True, "zstd", "gzip", False)):
    client = clickhouse_connect.get_client(dsn=sys.argv[1], compress=compress)
    client.command(f"USE {sys.argv[2]}")
    client.query("BEGIN TRANSACTION;")
    client.insert("t", [[key, "a"]], database=sys.argv[2])
    client.command("INSERT INTO t VALUES (%(key)s, 'b')", {"key": key + 10})
    assert client.query("SELECT count() FROM t").first_row[0] == 2 * key + 2
    assert client.query("SELECT count() FROM t SETTINGS chxa_committed_reads = 1").first_row[0] == 2 * key
    client.query("COMMIT")

client.command("BEGIN TRANSACTION %(id)s", {"id": "connect"})
client.insert("t", [[20, "a"]], database=sys.argv[2])
assert "code: 27" in fails(client.raw_insert, "t", None, "x,y", None, "CSV").lower()
assert "ROLLBACK" in fails(client.command, "INSERT INTO t VALUES (21, 'a')")
assert "Aborted" in fails(client.command, "COMMIT")
client.command("ROLLBACK")
"""


@pytest.mark.slow
def test_clickhouse_connect(engine, node, table):
    python = python_client() / "venv" / "bin" / "python"
    subprocess.run([python, "-c", CONNECT, node.url, engine.database], check=True, timeout=150)
    assert keys(engine, table) == [0, 1, 2, 3, 10, 11, 12, 13]


@pytest.mark.slow
@pytest.mark.own_account
def test_the_scripts_of_the_manual(engine, node):
    """As after the quickstart."""
    shell = re.search(r"```sh\n(sql\(\).*?)```", (servers.ROOT / "README.md").read_text(), re.S)[1]
    python = re.search(r"```python\n(.*?)```", (servers.ROOT / "deploy/docs/sql.md").read_text(), re.S)[1]
    commands = (["sh", "-ec", shell], [python_client() / "venv" / "bin" / "python", "-c", python])
    try:
        printed = [subprocess.check_output(command, env={**os.environ, "CHXA": node.url}) for command in commands]
        assert (printed, engine.count("loads")) == ([b"100000\n0\n100000\n", b"100002\n"], 2)
    finally:
        engine.query("DROP TABLE IF EXISTS orders, loads SYNC")
