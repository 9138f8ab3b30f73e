# SPDX-License-Identifier: Apache-2.0
"""Transactions in SQL: what each event does to a session and its transaction."""

import pytest

import servers
from clickhouse_http import ask
from fixtures import sqlite as store_name  # noqa: F401
from rest import Client, until
from skipping import Skipping
from sql_session import SESSION_IS_LOCKED, Session, insert, keys, markers

COLUMNS = "k UInt32, s String"
DEFINITION = "ENGINE = MergeTree ORDER BY k"
SYNTAX_ERROR, BAD_ARGUMENTS, UNKNOWN_STATUS, SETTING_REFUSED = 62, 36, 319, 452

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def assert_doomed(session, engine, table, ends="COMMIT"):
    """Its transaction is rolled back, the rest of its script is refused, and that statement frees it."""
    assert session.state == "Aborted"
    assert markers(engine)
    session.fails(insert(table, 90), session.xid, "Aborted", "ROLLBACK")
    session.fails(f"TRUNCATE TABLE {table}")
    assert session.run("SELECT 7").body == b"7\n"
    if ends == "ROLLBACK":
        session.run(ends)
    else:
        session.fails(ends, session.xid, "Aborted")
    session.fails("COMMIT", "no transaction")
    assert keys(engine, table) == []


def test_commit_and_rollback(engine, node, client, table):
    other = engine.make("u", COLUMNS, DEFINITION)
    session = Session(node).begin()
    assert session.xid.startswith("sql:") and len(markers(engine)) == 1
    session.run(insert(table, 1), f"INSERT INTO {other} FORMAT TSV\n")
    reply = session.run(f"INSERT INTO {other} FORMAT TSV\n2\tb\n")
    assert reply.headers["X-Chxa-Transaction"] == session.xid
    assert Session(node).run(f"SELECT count() FROM {table}").body == b"0\n"
    reply = session.run("COMMIT")
    assert (reply.body, reply.headers["X-Chxa-Transaction"], reply.headers["X-Chxa-Replay"]) == (b"", session.xid, None)
    assert (keys(engine, table), keys(engine, other), session.state) == ([1], [2], "Committed")

    for _ in range(2):  # after a lost answer
        reply = session.run("COMMIT")
        assert (reply.headers["X-Chxa-Transaction"], reply.headers["X-Chxa-Replay"]) == (session.xid, "true")
    session.run("SELECT 1")
    session.fails("COMMIT", "no transaction")
    assert "X-Chxa-Transaction" not in session.run("ROLLBACK").headers

    session.begin().run(insert(table, 3), "ROLLBACK")
    assert session.state == "Aborted"
    session.fails("COMMIT", "no transaction")
    session.run(insert(table, 4))  # it is free
    session.begin().run("COMMIT")
    assert (keys(engine, table), markers(engine), engine.staged()) == ([1, 4], [], [])
    assert client.request("GET", "/v1/fsck").ok()["findings"] == []


def test_reads_pass_and_their_errors_do_not_matter(engine, node, table):
    session = Session(node).begin()
    session.run(insert(table, 1), "SELECT 1", "(SELECT 1)", "WITH 1 AS x SELECT x", "SHOW DATABASES")
    session.run(f"DESCRIBE {table}", f"DESC {table}", f"EXISTS {table}", "EXPLAIN SELECT 1")
    session.run("SELECT 'INSERT INTO', 1 AS parallel GROUP BY parallel WITH TOTALS")
    for wrong in ("SELECT nothing", "SELECT 'open", "SHOW ME", "SET nothing = 1", "USE dbnothing", ""):
        assert session.send(wrong).status >= 400
    assert ask(node.url, "GET", query="SELECT 2", **session.parameters).ok().body == b"2\n"
    for method in ("GET", "PUT"):  # only a POST counts
        assert "X-Chxa-Error" not in ask(node.url, method, query="COMMIT", **session.parameters).headers
    assert session.send("ROLLBACK", password="wrong").status == 401
    assert session.state == "Initialized"
    session.run(insert(table, 2), "COMMIT")
    assert keys(engine, table) == [1, 2]


def test_use_and_set_hold_for_the_insert(engine, node, table):
    session = Session(node).begin()
    session.run(insert(table, 1), insert(table, 2))  # now it is known to be empty
    for statement in (f"USE {engine.database}", "SET format_csv_delimiter = ';'", "SET offset = 1"):
        ask(engine.server.url, body=statement, **session.parameters).ok()
    session.run("INSERT INTO t FORMAT CSV\n3;a,b\n", "SET format_csv_delimiter = '|'")
    session.run("INSERT INTO t FORMAT CSV\n4|c;d", "COMMIT")
    assert engine.rows(f"SELECT k, s FROM {table} WHERE k > 2 ORDER BY k") == [["3", "a,b"], ["4", "c;d"]]

    session.begin().run("INSERT INTO t FORMAT CSV\n5|a\n")
    ask(engine.server.url, body="SELECT 1", close_session=1, **session.parameters).ok()
    session.fails(f"INSERT INTO {table} FORMAT CSV\n6|a,b\n", "session_timeout", number=SETTING_REFUSED)
    assert session.state == "Aborted"


def test_a_failed_statement_rolls_back_at_once(engine, node, client, table):
    client.begin("other").ok(201)
    form = {"Content-Type": "multipart/form-data; boundary=b"}
    field = f'--b\r\nContent-Disposition: form-data; name="query"\r\n\r\n{insert(table, 5)}\r\n--b--\r\n'
    failures = [
        lambda s: s.send(f"INSERT INTO {table} FORMAT TSV\nnot a number\tx\n"),
        lambda s: s.send(insert(engine.table("missing"), 5)),
        lambda s: s.send("INSERT INTO system.one VALUES (1)"),
        lambda s: s.send("INSERT INTO"),
        lambda s: s.send("INSERT INTO FUNCTION null('k UInt8') VALUES (1)"),
        lambda s: s.send(insert(table, 5), chxa_typo=1),
        lambda s: s.send(insert(table, 5), no_such_setting=1),
        lambda s: s.send(insert(table, 5), {"Content-Encoding": "gzip"}),
        lambda s: s.send(insert(table, 5), {"Content-Encoding": "snappy"}),
        lambda s: s.send(insert(table, 5), chxa_txn="other"),
        lambda s: s.send("SELECT 1", {"X-Chxa-Transaction": "other"}),
        lambda s: s.send(field, form),
        lambda s: s.send(insert(table, 5), path="/query"),
        lambda s: s.send(None, method="GET", query=insert(table, 5)),
        lambda s: s.send("BEGIN"),
        lambda s: s.send("SET chxa_begin = 'second'"),
        lambda s: s.send("COMMIT; SELECT 1"),
        lambda s: s.send("COMMIT PREPARED 'other'"),
        lambda s: s.send(f"COMMIT PREPARED '{s.xid}'"),
    ]
    failures += [lambda s: s.send(f"TRUNCATE TABLE {table}"), lambda s: s.send(f"DELETE FROM {table} WHERE 1")]
    irreversible = [
        f"UPDATE {table} SET k = 1 WHERE 1",
        f"ALTER TABLE {table} UPDATE k = 1 WHERE 1",
        f"DROP TABLE {table}",
        "CREATE TABLE x ORDER BY k AS SELECT 1 AS k",
        "SET DEFAULT ROLE NONE TO default",
        f"SET max_threads = 1 PARALLEL WITH {insert(table, 5)}",
        f"/* /* */ */ {insert(table, 5)}",
    ]
    failures += [lambda s, text=text: s.fails(text, "a rollback could not undo") for text in irreversible]
    session = Session(node)
    for number, fail in enumerate(failures):
        session.begin().run(insert(table, 1))
        assert fail(session).status >= 400, number
        endings = ("COMMIT", "ROLLBACK", f"PREPARE TRANSACTION '{session.xid}'")
        assert_doomed(session, engine, table, endings[number % 3])
    assert (client.get("other")["state"], client.get("other")["rows"], markers(engine)) == ("Initialized", 0, [])


def test_a_cancelled_insert_and_two_statements_at_once(engine, node, table):
    session = Session(node).begin()
    with session.inserting(table):
        pass  # its connection is closed
    until(lambda: session.state == "Aborted")
    until(lambda: session.send("SELECT 1").status == 200)
    assert_doomed(session, engine, table)

    with session.begin().inserting(table) as finish:
        session.fails(insert(table, 3), "Aborted", number=SESSION_IS_LOCKED)
        assert finish().status >= 400
    assert_doomed(session, engine, table)

    with session.begin().inserting(table) as finish:
        for statement in ("SELECT 1", "COMMIT", "BEGIN"):
            session.fails(statement, "SESSION_IS_LOCKED", number=SESSION_IS_LOCKED)
        Session(node).begin().run(insert(engine.make("u", COLUMNS, DEFINITION), 1), "COMMIT")
        finish().ok()
    session.run("COMMIT")
    assert keys(engine, table) == [1, 2]


def test_the_transaction_is_ended_from_outside(engine, node, client, table):
    session = Session(node).begin("job")
    session.run(insert(table, 1))
    Session(node).run("ROLLBACK PREPARED 'job'")
    assert_doomed(session, engine, table)

    client.forget("job").ok()
    for ends in ("COMMIT", "ROLLBACK"):  # its id then stands for another transaction
        session.begin("job").run(insert(table, 1))
        client.rollback("job").ok()
        client.forget("job").ok()
        client.written("job", table, b"2\tb\n")
        assert session.send(ends).status == (200 if ends == "ROLLBACK" else 409)
        assert (session.state, client.get("job")["rows"]) == ("Initialized", 1)
        client.rollback("job").ok()
        client.forget("job").ok()

    session.begin().run(insert(table, 3))
    client.commit(session.xid).ok()
    session.fails(insert(table, 4), "Committed")
    session.fails("COMMIT", "Committed")
    assert keys(engine, table) == [3]


def test_a_time_out(engine, store_name, start_node, table):
    session = Session(start_node(engine, store_name, idle_timeout_ms=100)).begin()
    until(lambda: session.state == "Aborted")
    session.fails(insert(table, 1), "idle time-out")
    assert_doomed(session, engine, table)


@pytest.mark.slow
def test_a_long_read_keeps_the_transaction_alive(engine, store_name, start_node):
    session = Session(start_node(engine, store_name, idle_timeout_ms=4000)).begin()
    session.run("SELECT sleepEachRow(1) FROM numbers(6) SETTINGS max_block_size = 1", "COMMIT")


def test_a_restart(engine, start_node, table):
    node = start_node(engine, "sqlite")
    for stop in (node.kill, node.stop):
        written, empty, refused, prepared, free = (Session(node) for _ in range(5))
        written.begin().run(insert(table, 1))
        empty.begin()
        refused.fails("BEGIN SOON", number=SYNTAX_ERROR)
        prepared.begin().run(insert(table, 2), f"PREPARE TRANSACTION '{prepared.xid}'")
        free.begin().run("ROLLBACK")
        stop()
        node.start()
        assert (written.state, empty.state, prepared.state) == ("Aborted", "Aborted", "Prepared")
        written.fails(insert(table, 3), "restarted")
        assert_doomed(written, engine, table)
        assert_doomed(empty, engine, table, "ROLLBACK")
        refused.fails(insert(table, 3), "BEGIN has failed")
        refused.run("ROLLBACK")
        assert markers(engine) == []
        prepared.run(f"COMMIT PREPARED '{prepared.xid}'")
        free.run(insert(table, 4))
        assert keys(engine, table) == [2, 4]
        engine.query(f"TRUNCATE TABLE {table}")


def test_the_format_of_a_marker(engine, start_node, table):
    node = start_node(engine, "sqlite")
    sessions, paths = [], []
    for name in ("kept", "cut", "newer"):
        sessions.append(Session(node).begin(name))
        paths += set(markers(engine)) - set(paths)
    created_ms = Client(node.url).get("kept")["created_ms"]
    assert paths[0].read_text() == f"format 2\nkept {created_ms}\ndefault\n\n"
    node.stop()
    paths[0].write_text(f"format 1\nkept {created_ms}\n")
    paths[1].write_text("format 1\ncu")
    paths[2].write_text("format 3\nwho knows\n")
    node.start()
    assert_doomed(sessions[0], engine, table)
    sessions[1].fails(insert(table, 1), "BEGIN has failed")
    sessions[1].run("ROLLBACK")
    for statement in (insert(table, 1), "BEGIN", "COMMIT", "ROLLBACK"):
        reply = sessions[2].send(statement)
        assert reply.headers["X-Chxa-Error"] == "INVALID_RECORD" and b"newer chxad" in reply.body, reply
    assert [path.read_text() for path in markers(engine)] == ["format 3\nwho knows\n"]
    assert keys(engine, table) == []


def test_a_node_without_its_store_knows_its_sessions(engine, start_node, table):
    """The proxy works then, as it always did."""
    node = start_node(engine, "sqlite")
    bound = Session(node).begin()
    node.kill()
    store, node.store = node.store, f"zookeeper:127.0.0.1:{servers.free_port()}/nobody"
    node.spawn()

    def listens():
        try:
            return ask(node.url, "GET", "/ping")
        except ConnectionError:
            return None

    until(listens)
    for statement in (insert(table, 1), "COMMIT", "ROLLBACK", insert(table, 1)):
        assert bound.send(statement).headers["X-Chxa-Error"] == "NOT_READY"
    bound.run("SELECT 1")
    late = Session(node)
    late.run(insert(table, 2))
    assert late.send("BEGIN").headers["X-Chxa-Error"] == "NOT_READY"
    assert late.send(insert(table, 3)).headers["X-Chxa-Error"] == "NOT_READY"
    node.kill()
    node.store = store
    node.start()
    bound.fails("COMMIT", "Aborted")
    assert keys(engine, table) == [2]


def test_time_frees_no_session(engine, start_node, table):
    node = start_node(engine, "sqlite", kind=Skipping, retention_ms=600_000, sessions_per_user_max=2)
    oldest, paused = Session(node).begin(), Session(node).begin()
    node.skip(100_000)
    until(lambda: not Client(node.url).list(unfinished=1).ok()["transactions"])
    node.idle(601)
    for statement in f"TRUNCATE TABLE {table}", insert(table, 1):
        paused.fails(statement)
    assert len(markers(engine)) == 2
    assert Session(node).fails("BEGIN", "chxa sessions --free", number=202).status == 503
    oldest.fails(insert(table, 2))
    paused.fails(insert(table, 3))
    assert keys(engine, table) == []


def test_a_blocked_commit_keeps_the_session(engine, store_name, start_node, table):
    node = start_node(engine, store_name, commit_retry_ms=50)
    session = Session(node).begin()
    session.run(insert(table, 1))
    obstacle = engine.obstruct("t", Client(node.url).get(session.xid).json)
    for _ in range(2):
        reply = session.fails("COMMIT", session.xid, "again", number=UNKNOWN_STATUS)
        assert reply.headers["X-Chxa-Error"] == "BLOCKED"
        session.fails(insert(table, 2), "Committing")
    obstacle.rmdir()
    until(lambda: session.send("COMMIT").status == 200)
    assert (keys(engine, table), markers(engine)) == ([1], [])


def test_a_commit_that_is_refused_rolls_back(engine, node, table):
    session = Session(node).begin()
    session.run(insert(table, 1))
    engine.query(f"DROP TABLE {table}")
    assert session.send("COMMIT").status >= 400
    assert (session.state, markers(engine)) == ("Aborted", [])


def test_prepare(engine, node, client, table):
    session = Session(node).begin("p1")
    session.run(insert(table, 1))
    Session(node).fails("COMMIT PREPARED 'p1'", "no prepared transaction", "Initialized")
    session.fails("PREPARE TRANSACTION 'p2'", "fixed at the begin", "p1")
    assert session.run("PREPARE TRANSACTION 'p1'", "PREPARE TRANSACTION 'p1'").headers["X-Chxa-Replay"] == "true"
    assert (session.state, markers(engine), keys(engine, table)) == ("Prepared", [], [])
    session.run("ROLLBACK")  # it is no longer the session's
    session.fails("COMMIT", "no transaction")
    session.fails("PREPARE TRANSACTION 'p2'", "no transaction")
    session.run("SET chxa_begin = 'p2'", insert(table, 2), "SET chxa_prepare = 'p2'")
    endings = ("COMMIT PREPARED 'p1'", "SET chxa_commit = 'p1'", "ROLLBACK PREPARED 'p2'", "SET chxa_rollback = 'p2'")
    for statement in endings:
        assert ask(node.url, body=statement).ok().headers["X-Chxa-Transaction"] == statement[-3:-1]
    assert session.fails("ROLLBACK PREPARED 'p1'", "Committed").body.count(b"Committed") == 1
    session.fails("COMMIT PREPARED 'p2'", "Aborted")
    for verb in ("COMMIT", "ROLLBACK"):
        session.fails(f"{verb} PREPARED 'p3'", "no prepared transaction")
    assert keys(engine, table) == [1]
    assert client.get("p3").status == 404


def test_a_script_that_runs_again_stores_nothing(engine, node, client, table):
    lasts = {"Committed": "COMMIT", "Prepared": "PREPARE TRANSACTION 'b'", "Initialized": "SELECT 1"}
    for name, (state, last) in zip("abc", lasts.items()):
        Session(node).begin(name).run(insert(table, 1), last)
        again = Session(node)
        again.fails(f"BEGIN TRANSACTION '{name}'", "exists already", state)
        again.fails(insert(table, 1), "BEGIN has failed")
        again.fails("COMMIT", "BEGIN has failed")
        again.fails(f"SET chxa_begin = '{name}'", state)
        again.run("ROLLBACK")
        assert (client.get(name)["state"], client.get(name)["rows"]) == (state, 1)
    again.fails("BEGIN TRANSACTION 'b'", "Prepared")
    again.run("COMMIT PREPARED 'b'")
    again.begin("d").run(insert(table, 2), "COMMIT")
    assert keys(engine, table) == [1, 1, 2]


def test_a_begin_that_is_refused(engine, node, client, table):
    for parameters in ({}, {"session_id": ""}):
        reply = ask(node.url, body="BEGIN TRANSACTION", **parameters)
        assert reply.exception == BAD_ARGUMENTS and b"session_id" in reply.body, reply
    assert ask(node.url, body="COMMIT").exception == 649
    ask(node.url, body="ROLLBACK").ok()
    assert Session(node, password="wrong").send("BEGIN").status == 401
    for statement, phrase in (
        (f"BEGIN; {insert(table, 1)}; COMMIT", "a request of its own"),
        ("BEGIN TRANSACTION 'a b'", "1-280 characters"),
        ("BEGIN TRANSACTION load", "expected BEGIN TRANSACTION"),
        ("SET max_threads = 1, chxa_begin = 'a'", "no other setting"),
    ):
        session = Session(node)
        session.fails(statement, phrase, number=SYNTAX_ERROR)
        session.fails(insert(table, 2), "BEGIN has failed")
    assert (client.list()["transactions"], keys(engine, table)) == ([], [])


def test_a_header_beside_the_statements(engine, node, client, table):
    client.begin("rest").ok(201)
    session = Session(node, chxa_txn="rest")
    for statement in ("BEGIN", "ROLLBACK", "COMMIT"):
        session.fails(statement, "not the session's")
        session.run(insert(table, 1))
    assert client.commit("rest").ok()["rows"] == 3

    session = Session(node, chxa_txn="mine").begin("mine")
    for _ in range(2):  # the COMMIT counts a repeated write once
        session.send(insert(table, 2), query_id="once").ok()
    client.write("mine", insert(table, 3)).ok()
    session.run("COMMIT", "COMMIT")
    assert keys(engine, table) == [1, 1, 1, 2, 3]
