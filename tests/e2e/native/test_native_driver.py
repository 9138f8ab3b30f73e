# SPDX-License-Identifier: Apache-2.0
"""Transactions on the native port, with clickhouse-driver. It hangs up after every error, and reconnects unasked."""

import random

import pytest

from clickhouse_driver.block import RowOrientedBlock
from clickhouse_driver.errors import Error
from clickhouse_driver.protocol import ServerPacketTypes
from native_clients import PLAIN, driver, keys, node, port_of, refusal, start_native  # noqa: F401
from proxies import Relay
from rest import Client, until
from skipping import Skipping

INSERT = "INSERT INTO t VALUES"


def rows(*numbers):
    return [(k,) for k in numbers]


@pytest.fixture
def table(engine):
    return engine.make("t", "k UInt32, CONSTRAINT lucky CHECK k != 13", PLAIN)


def settle(engine, node):
    until(lambda: not Client(node.url).list(unfinished=1).ok()["transactions"] and not engine.staged(), node.log_tail)


@pytest.mark.both_pairs
def test_transactions_in_sql(engine, node, table):
    session = driver(port_of(node), engine, settings={"insert_block_size": 2})
    session.execute("BEGIN TRANSACTION")
    session.execute(INSERT, rows(1, 2, 3))
    session.execute("INSERT INTO t VALUES (4)")
    session.execute("INSERT INTO t SELECT 5 + number FROM numbers(2)")
    assert session.execute("SELECT count() FROM t SETTINGS chxa_committed_reads = 1") == [(0,)]
    session.execute("COMMIT")
    assert keys(engine, table) == [1, 2, 3, 4, 5, 6]

    for statement in ("BEGIN", "INSERT INTO t VALUES (7)", "ROLLBACK"):
        session.execute(statement)
    for statement in ("BEGIN TRANSACTION 'two'", "INSERT INTO t VALUES (8)", "PREPARE TRANSACTION 'two'"):
        session.execute(statement)
    session.disconnect()
    session.execute("BEGIN TRANSACTION 'left'")
    session.execute(INSERT, rows(9))
    session.disconnect()
    until(lambda: Client(node.url).get("left").ok()["state"] == "Aborted", node.log_tail)
    assert keys(engine, table) == [1, 2, 3, 4, 5, 6]
    session.execute("COMMIT PREPARED 'two'")
    assert keys(engine, table) == [1, 2, 3, 4, 5, 6, 8]
    settle(engine, node)


def test_a_refused_setting_is_named(engine, node, table):
    session = driver(port_of(node), engine)
    for settings, cause in (({"session_timezone": "Mars/Base"}, "Mars/Base"), ({"readonly": 1}, "has readonly = 1")):
        session.execute("BEGIN TRANSACTION")
        assert cause in refusal(session, INSERT, rows(1), settings=settings).message


@pytest.mark.both_pairs
def test_the_rest_of_a_failed_script_stores_nothing(engine, node, table):
    session = driver(port_of(node), engine, settings={"insert_block_size": 1000})
    assert "has no transaction" in refusal(session, INSERT, rows(1)).message
    failing = [
        ((INSERT, rows(*range(50_000))), 469),
        (("INSERT INTO t SELECT throwIf(number = 3) FROM numbers(9)",), 395),
        (("INSERT INTO missing VALUES (1)",), None),
        (("ALTER TABLE t UPDATE k = 1 WHERE 1",), 649),
        (("INSERT INTO FUNCTION null('k UInt8') VALUES (1)",), None),
    ]
    for arguments, code in failing:
        session.execute("BEGIN TRANSACTION")
        session.execute(INSERT, rows(1))
        error = refusal(session, *arguments)
        assert code in (None, error.code) and "chxa_s_by" not in error.message, error
        assert "(version chxa" not in error.message
        assert "has no transaction" in refusal(session, INSERT, rows(2)).message
        assert "may have succeeded" in refusal(session, "COMMIT").message
    settle(engine, node)
    assert keys(engine, table) == []


def begin_rows(session):
    """Leaves an INSERT in the middle of its rows, of which ClickHouse keeps each block at once."""
    session.execute("BEGIN TRANSACTION 'half'")
    link = session.connection
    link.send_query(INSERT + " ")
    link.send_external_tables(None)
    session.receive_sample_block()
    for k in range(4):
        link.send_data(RowOrientedBlock([("k", "UInt32")], rows(k)))
    return link


def last_packet(link):
    try:
        while (packet := link.receive_packet()).type not in (
            ServerPacketTypes.EXCEPTION,
            ServerPacketTypes.END_OF_STREAM,
        ):
            pass
    except (Error, EOFError, OSError):
        return None
    return packet.type


@pytest.mark.both_pairs
@pytest.mark.parametrize("ending", ["cancel", "cancel, then the end", "close", "rollback"])
@pytest.mark.sample(1)
def test_an_unfinished_insert_stores_nothing(engine, node, table, ending):
    session = driver(port_of(node), engine)
    link = begin_rows(session)
    if ending == "close":
        session.disconnect()
    elif ending == "rollback":
        Client(node.url).rollback("half").ok()
    else:
        link.send_cancel()
    if ending == "cancel, then the end":
        link.send_data(RowOrientedBlock())
    if ending != "close":
        assert last_packet(link) == ServerPacketTypes.EXCEPTION
    until(lambda: Client(node.url).get("half").ok()["state"] == "Aborted", node.log_tail)
    session.disconnect()
    settle(engine, node)
    assert keys(engine, table) == []


def test_a_cancel_stops_reads_and_backfills(engine, node, table):
    slow = "SELECT 20 + sleepEachRow(0.05) FROM numbers(1000000) SETTINGS max_block_size = 1"
    running = "SELECT count() FROM system.processes WHERE match(query, '20 [+] sleepEachRow')"
    session = driver(port_of(node), engine)
    assert next(session.execute_with_progress(slow))
    session.cancel()
    session.execute("BEGIN TRANSACTION")
    assert next(session.execute_with_progress(f"INSERT INTO t {slow}"))
    session.connection.send_cancel()
    assert last_packet(session.connection) == ServerPacketTypes.EXCEPTION
    until(lambda: engine.value(running) == "0")
    session.disconnect()
    settle(engine, node)
    assert keys(engine, table) == []


@pytest.mark.slow
def test_slow_readers_get_their_own_bytes(engine, node):
    """Their sockets are full most of the time, and all results pass through one pipe."""
    select = "SELECT repeat(concat('{}', toString(number)), 500) FROM numbers(20000) SETTINGS max_block_size = 100"
    leaver = driver(port_of(node), engine)
    assert next(leaver.execute_iter(select.format("c")))
    leaver.disconnect()
    readers = [driver(port_of(node), engine).execute_iter(select.format(letter)) for letter in "ab"]
    for k, *found in zip(range(20000), *readers, strict=True):
        assert found == [(f"{letter}{k}" * 500,) for letter in "ab"]


ENDLESS = "SELECT 30 + sleepEachRow(0.05) FROM numbers(1000000) SETTINGS max_block_size = 1"


@pytest.mark.slow
@pytest.mark.parametrize("way", ["sql", "implicit", "named"])
def test_a_cancel_counts_until_the_rows_are_staged(engine, start_native, table, way):
    """The client's statement has ended, and chxad's copy of its rows runs into the view."""
    node, seen = (
        start_native(implicit_transactions=str(way == "implicit").lower()),
        engine.make("seen", "k UInt32", PLAIN),
    )
    select = f"SELECT k FROM {table} WHERE k NOT IN ({ENDLESS})"
    security = "DEFINER = admin SQL SECURITY DEFINER"  # or the client's own statement would run the view
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {seen} {security} AS {select}")
    client, session = (
        Client(node.url),
        driver(port_of(node), engine, settings={"chxa_txn": "named"} if way == "named" else {}),
    )
    client.begin("named").ok(201)
    session.execute("BEGIN TRANSACTION" if way == "sql" else "SELECT 1")
    session.connection.send_query("INSERT INTO t SELECT 1")
    session.connection.send_external_tables(None)
    copies = "SELECT count() FROM system.processes WHERE user = 'chxa' AND query_id LIKE 'chxa:write:%'"
    until(lambda: engine.value(copies) == "1", node.log_tail)
    session.connection.send_cancel()
    assert last_packet(session.connection) == ServerPacketTypes.EXCEPTION
    session.disconnect()
    client.commit("named").ok()
    settle(engine, node)
    until(lambda: engine.value(copies) == "0")
    assert keys(engine, table) == keys(engine, seen) == []


@pytest.mark.slow
def test_a_running_read_holds_off_the_idle_timeout(engine, start_native, table):
    node = start_native(kind=Skipping, idle_timeout_ms=600_000)
    client, session = Client(node.url), driver(port_of(node), engine)

    def expires(xid):
        node.skip(601)
        return client.get(xid).ok()["state"] == "Aborted"

    session.execute("BEGIN TRANSACTION 'reads'")
    session.execute(INSERT, rows(1))
    assert next(session.execute_with_progress(ENDLESS))
    client.begin("idle").ok(201)
    until(lambda: expires("idle"), node.log_tail)
    session.cancel()
    session.execute("COMMIT")
    assert keys(engine, table) == [1]

    session.execute("BEGIN TRANSACTION 'has-read'")
    session.execute("SELECT 1")
    until(lambda: expires("has-read"), node.log_tail, pause=1)


@pytest.mark.slow
@pytest.mark.parametrize("has_view", [False, True])
def test_the_session_may_allow_materialized_columns(engine, node, has_view):
    table = engine.make("t", "k UInt32, m UInt32 MATERIALIZED 5", PLAIN)
    if has_view:
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} {PLAIN} AS SELECT k FROM {table}")
    session = driver(port_of(node), engine)
    for statement in (
        "SET insert_allow_materialized_columns = 1",
        "BEGIN",
        "INSERT INTO t (k, m) VALUES (1, 9)",
        "COMMIT",
    ):
        session.execute(statement)
    assert engine.rows(f"SELECT k, m FROM {table}") == [["1", "9"]]
    session = driver(port_of(node), engine)
    session.execute("BEGIN")
    assert "MATERIALIZED" in refusal(session, "INSERT INTO t (k, m) VALUES (1, 9)").message


@pytest.mark.both_pairs
def test_the_session_and_views_apply(engine, node):
    """The database, SET and a statement's settings reach defaults and views, as in a direct INSERT."""
    columns = "k UInt32, hour UInt8 DEFAULT toHour(toDateTime(k))"
    for name in ("direct", "ours"):
        source, target = (
            engine.make(name, columns, PLAIN),
            engine.make(f"{name}_seen", "k UInt32, day Date, n Nullable(UInt8)", PLAIN),
        )
        join = "LEFT JOIN (SELECT 9::UInt32 AS k, 1 AS n) AS j USING k"
        select = f"SELECT k, toDate(toDateTime(k + 70000)) AS day, n FROM {source} {join}"
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(name + '_view')} TO {target} AS {select}")
    for name, port in (("direct", engine.server.tcp_port), ("ours", port_of(node))):
        session = driver(port, engine)
        session.execute("SET session_timezone = 'Asia/Tokyo'")
        session.execute("BEGIN TRANSACTION" if name == "ours" else "SELECT 1")
        session.execute(f"INSERT INTO {name} (k) VALUES", rows(0), settings={"join_use_nulls": 1})
        session.execute(f"INSERT INTO {name} (k) SELECT 1")
        session.execute("COMMIT" if name == "ours" else "SELECT 1")
    for suffix in ("", "_seen"):
        direct, ours = (
            engine.rows(f"SELECT * FROM {engine.table(name + suffix)} ORDER BY k") for name in ("direct", "ours")
        )
        assert ours == direct and len(ours) == 2
    assert [row[2] for row in ours] == ["\\N", "0"]


def test_a_transaction_that_a_setting_names(engine, node, table):
    client, session = Client(node.url), driver(port_of(node), engine)
    client.begin("named").ok(201)
    first, second = ({"chxa_txn": "named", "chxa_write_id": name} for name in "ab")
    for _ in range(2):
        session.execute(INSERT, rows(1, 2), settings=first)
        session.execute("INSERT INTO t SELECT 100 + rand() % 1000", settings=second)
    assert "another body" in refusal(session, INSERT, rows(3), settings=first).message
    assert refusal(session, INSERT, rows(13), settings={"chxa_txn": "named"}).code == 469
    assert "not a setting" in refusal(session, INSERT, rows(3), settings={"chxa_tnx": "named"}).message
    client.commit("named").ok()
    session.execute(INSERT, rows(1, 2), settings=first)
    assert keys(engine, table)[:2] == [1, 2] and engine.count(table) == 3
    settle(engine, node)


def test_implicit_transactions(engine, start_native, table):
    node = start_native(implicit_transactions="true")
    session = driver(port_of(node), engine, settings={"insert_block_size": 1, "min_insert_block_size_rows": 1})
    session.execute(INSERT, rows(1, 2))
    assert refusal(session, INSERT, rows(3, 4, 13)).code == 469
    assert "takes no" in refusal(session, INSERT, rows(5), settings={"chxa_write_id": "a"}).message
    assert "chxa_txn_required" in refusal(session, "BEGIN TRANSACTION").message
    careful = driver(port_of(node), engine, settings={"chxa_txn_required": 1})
    assert "has no transaction" in refusal(careful, INSERT, rows(6)).message
    for statement in ("BEGIN TRANSACTION", "INSERT INTO t VALUES (7)", "COMMIT"):
        careful.execute(statement)
    assert keys(engine, table) == [1, 2, 7]
    settle(engine, node)


def test_a_restart_rolls_back(engine, node, table):
    session = driver(port_of(node), engine)
    session.execute("BEGIN TRANSACTION 'open'")
    session.execute(INSERT, rows(1))
    node.bury()
    node.start()
    until(lambda: Client(node.url).get("open").ok()["state"] == "Aborted", node.log_tail)
    assert keys(engine, table) == []


class Cutter(Relay):
    """Ends the connection after so many of the client's bytes."""

    left = 0

    def passed(self, way, data, source, to):
        if way == "down":
            return super().passed(way, data, source, to)
        to.sendall(data[: self.left])
        self.left -= min(self.left, len(data))
        return self.left > 0


@pytest.mark.parametrize("n_cuts", [8, pytest.param(None, marks=[pytest.mark.slow, pytest.mark.big])])
def test_a_cut_at_any_byte_leaves_all_rows_or_none(engine, node, table, n_cuts):
    cutter, client = Cutter(("127.0.0.1", port_of(node))), Client(node.url)

    def stored_after(n_bytes):
        cutter.left = n_bytes
        session = driver(cutter.listener.getsockname()[1], engine, settings={"insert_block_size": 1})
        session.connection.ping = lambda: True  # or it would reconnect
        try:
            session.execute("BEGIN TRANSACTION")
            session.execute(INSERT, rows(1, 2))
            session.execute("INSERT INTO t VALUES (3)")
            session.execute("COMMIT")
        except (Error, EOFError, OSError):
            pass
        session.disconnect()
        until(lambda: client.metrics("native_connections") == [0], node.log_tail, pause=0.005)
        until(lambda: not client.list(unfinished=1).ok()["transactions"], node.log_tail, pause=0.005)
        stored = keys(engine, table)
        if stored:
            engine.query(f"TRUNCATE TABLE {table}")
        return stored

    assert stored_after(10**6) == [1, 2, 3]
    total = 10**6 - cutter.left
    for n_bytes in [*random.Random(1).sample(range(1, total - 1), n_cuts or total - 2), total - 1]:
        assert stored_after(n_bytes) == [], n_bytes
    assert stored_after(total) in ([], [1, 2, 3])
    cutter.close()
    settle(engine, node)
