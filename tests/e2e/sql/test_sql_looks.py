# SPDX-License-Identifier: Apache-2.0
"""One look at a bound session or a native connection serves many INSERTs, and none of them runs on a wrong one."""

import pytest

from clickhouse_http import ask
from native_clients import driver, port_of, refusal, start_native  # noqa: F401
from proxies import Relay
from rest import Client
from skipping import Skipping
from sql_session import Session, insert, keys

COLUMNS = "k UInt32, s String"
DEFINITION = "ENGINE = MergeTree ORDER BY k"
SETTING_REFUSED = 452

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def statements(node):
    """All that chxad has sent to ClickHouse over HTTP by itself, and the SELECTs among them."""
    pattern = "clickhouse_statement_seconds_count"
    return [sum(Client(node.url).metrics(pattern + kind)) for kind in ("", '{.*"select"')]


def test_a_bound_session(engine, start_node, table):
    # Without the address, the node would ask for it every few seconds, in the midst of a count.
    node = start_node(engine, "sqlite", kind=Skipping, clickhouse_addresses="127.0.0.1:9000")
    node.idle(1)  # its start may have changed ClickHouse's policies
    node.stop_clock()
    session = Session(node).begin()

    def cost(*script):
        before = statements(node)
        session.run(*script)
        return [now - then for now, then in zip(statements(node), before, strict=True)]

    ten, alone = [insert(table, 1)] * 10, "BEGIN SETTINGS chxa_batch = 0"
    session.run(ten[0], "COMMIT", alone)
    assert cost(*ten) == [13, 3]  # two looks, and the check of the table that each transaction makes
    assert cost("SELECT 1", f"DESCRIBE {table}", *ten) == [10, 0]
    session.run("COMMIT", alone)
    assert cost(ten[0]) == [3, 2]
    session.run(f"USE {engine.database}", *[insert("t", 2)] * 2)
    assert cost(*[insert("t", 2)] * 9) == [9, 0]
    session.run("SET format_csv_delimiter = ';'", "INSERT INTO t FORMAT CSV\n3;0\n")
    session.run("COMMIT", "BEGIN", *[insert("t", 5)] * 2)

    ask(engine.server.url, body="SELECT 1", close_session=1, **session.parameters).ok()  # as a restart would
    session.run(insert("t", 5))  # still what its sender means
    node.skip(1)
    session.fails(insert(table, 5), "has lost", number=SETTING_REFUSED)

    shared = Session(node).begin()
    for delimiter in "|;#":  # the first look finds out that it is used directly, too
        ask(engine.server.url, body=f"SET format_csv_delimiter = '{delimiter}'", **shared.parameters).ok()
        shared.run(f"INSERT INTO {table} FORMAT CSV\n4{delimiter}0\n")
    shared.run("COMMIT")
    assert keys(engine, table) == [1] * 22 + [2] * 11 + [3, 4, 4, 4]


@pytest.mark.sample(1)
@pytest.mark.parametrize("batch", [0, 1])
def test_a_direct_change_amid_a_loop(engine, start_node, table, batch):
    node = start_node(engine, "sqlite", kind=Skipping)
    node.stop_clock()
    row = f"INSERT INTO {table} FORMAT TSV\n1\tnil\n"
    begin = f"BEGIN TRANSACTION SETTINGS chxa_batch = {batch}"

    def loop_and_change(statement="SET format_tsv_null_representation = 'nil'", begin=begin):
        session = Session(node)
        session.xid = session.run(begin).headers["X-Chxa-Transaction"]
        session.run(*[row] * 3)
        ask(engine.server.url, body=statement, **session.parameters).ok()
        session.run(row)  # a direct INSERT would read it in another way
        return session

    def is_refused(session, statement):
        session.fails(statement, "changed directly", number=SETTING_REFUSED)
        return session.state == "Aborted"

    session = loop_and_change()
    assert is_refused(session, "COMMIT")
    assert is_refused(loop_and_change(begin="BEGIN TRANSACTION 'loop'"), "PREPARE TRANSACTION 'loop'")
    undone = loop_and_change()
    undone.run("SET format_tsv_null_representation = DEFAULT")
    assert is_refused(undone, "COMMIT")
    closed = loop_and_change()
    closed.send("SELECT 1", close_session=1).ok()
    assert is_refused(closed, "COMMIT")
    late = loop_and_change(f"USE {engine.database}")
    node.skip(1)
    assert is_refused(late, row)
    assert keys(engine, table) == []

    session.run(begin, *[row] * 3)  # from now on, each of its INSERTs looks
    ask(engine.server.url, body="SET format_tsv_null_representation = 'x'", **session.parameters).ok()
    session.run(row, "COMMIT")
    assert engine.rows(f"SELECT s, count() FROM {table} GROUP BY s ORDER BY s") == [["", "3"], ["nil", "1"]]

    loop_and_change("SELECT 1").run("SET max_threads = 1", row, "COMMIT")
    expired = Session(node)
    expired.run(f"USE {engine.database}", begin, *[insert("t", 2)] * 4)
    ask(engine.server.url, body="SELECT 1", close_session=1, **expired.parameters).ok()
    expired.run("COMMIT", begin)  # its INSERTs came before the loss
    expired.fails(insert(table, 3), "has lost", number=SETTING_REFUSED)
    assert keys(engine, table) == [1] * 9 + [2] * 4


@pytest.mark.slow
@pytest.mark.parametrize("batch", [0, 1])
def test_a_restart_of_clickhouse(engine, start_node, table, batch):
    node = start_node(engine, "sqlite", kind=Skipping, access_cache_ms=600_000)
    session = Session(node, chxa_batch=batch)
    session.run(f"USE {engine.database}", "BEGIN", insert("t", 1), insert("t", 2))
    engine.server.kill()
    engine.server.spawn()  # on the same ports
    engine.server.wait_up()
    node.skip(1)
    session.fails(insert("t", 3), "has lost", number=SETTING_REFUSED)
    session.fails("COMMIT")
    assert keys(engine, table) == []


class Counting(Relay):
    looks = 0

    def passed(self, way, data, source, to):
        self.looks += data.count(b"FROM system.settings") if way == "up" else 0
        return super().passed(way, data, source, to)


def test_a_native_connection(engine, start_native, table, request):  # noqa: F811
    relay = Counting(("127.0.0.1", engine.server.tcp_port))
    request.addfinalizer(relay.close)
    node = start_native(kind=Skipping, clickhouse_native=relay.url.removeprefix("http://"), access_cache_ms=600_000)
    session, row = driver(port_of(node), engine, user="admin"), "INSERT INTO t (k) SELECT 1"

    def looks(*script, **settings):
        before = relay.looks
        for statement in script:
            session.execute(statement, settings=settings)
        return relay.looks - before

    assert looks("BEGIN", row, row, "SELECT 1", row, "COMMIT", "BEGIN", row) == 1
    assert looks("SET max_threads = 3", row, row) == 1
    assert looks(row, row, max_threads=2) == 1
    assert looks(row, "COMMIT") == 1
    node.skip(601)
    assert looks("BEGIN", row, row, "COMMIT") == 1
    looks("CREATE TEMPORARY TABLE t (k UInt8)", "BEGIN")
    looks(row, "COMMIT")
    assert session.execute("SELECT count() FROM t") == [(1,)]
    looks("BEGIN", "DROP TABLE t", row, "USE default")
    assert "default.t" in refusal(session, row).message
    assert keys(engine, table) == [1] * 11
