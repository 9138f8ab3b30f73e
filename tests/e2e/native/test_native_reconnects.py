# SPDX-License-Identifier: Apache-2.0
"""With implicit transactions, a driver that reconnects unasked must not commit the rest of its transaction."""

import re

import pytest

from native_clients import PLAIN, driver, keys, port_of, refusal, start_native  # noqa: F401
from rest import Client, until
from skipping import Skipping

COLUMNS, DEFINITION = "k UInt32", PLAIN
INSERT, REQUIRED = "INSERT INTO t VALUES", {"chxa_txn_required": 1}
LOST = "between its BEGIN and its COMMIT"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def node(start_native):  # noqa: F811
    return start_native(kind=Skipping, implicit_transactions="true", idle_timeout_ms=600_000)


def begun(engine, node, key):
    session = driver(port_of(node), engine)
    session.execute("BEGIN", settings=REQUIRED)
    session.execute(INSERT, [(key,)])
    return session


def test_inserts_are_refused_until_the_rollback(engine, node, table):
    begun(engine, node, 1).execute("COMMIT")
    session = begun(engine, node, 90)
    refusal(session, "SELECT nothing")
    for _ in range(2):
        assert LOST in refusal(session, INSERT, [(91,)]).message
    driver(port_of(node), engine, user="admin").execute(INSERT, [(2,)])
    begun(engine, node, 3).execute("COMMIT")
    session.execute("ROLLBACK")
    session.execute(INSERT, [(4,)])
    for settings in ({}, {"chxa_typo": 1}):
        assert "ROLLBACK" in refusal(session, "BEGIN", settings=settings).message
        assert LOST in refusal(session, INSERT, [(92,)]).message
        session.execute("ROLLBACK")
    other = driver(port_of(node), engine)
    for _ in range(3):  # the lost transaction, and the two that were refused
        other.execute(re.search("SET chxa_rollback = '.*'", refusal(other, INSERT, [(93,)]).message)[0])
    other.execute(INSERT, [(5,)])
    until(lambda: Client(node.url).metrics("bound_sessions") == [0])
    assert (keys(engine, table), Client(node.url).metrics("unasked_rollbacks_total")) == ([1, 2, 3, 4, 5], [1])


def test_a_rollback_frees_only_its_own_connection(engine, node, table):
    older, newer = driver(port_of(node), engine), driver(port_of(node), engine)
    older.execute("ROLLBACK")
    session = begun(engine, node, 90)
    refusal(session, "SELECT nothing")
    for key, pooled in enumerate((older, newer)):
        pooled.execute("ROLLBACK")
        pooled.execute(INSERT, [(key,)])
        assert LOST in refusal(session, INSERT, [(91,)]).message
    assert keys(engine, table) == [0, 1]


def test_a_client_that_comes_back_at_another_node(start_pair, start_node, engine_name):
    engines, stopped = start_pair(engine_name)
    engine, tables, nodes = engines[1], [each.make("t", COLUMNS, DEFINITION) for each in engines], []
    for each, node, name in zip(engines, stopped, ("n1", "n2")):
        node.stop()
        native = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{each.server.tcp_port}"}
        nodes.append(start_node(each, "zookeeper", name, implicit_transactions="true", forward="true", **native))
    begun(engines[0], nodes[0], 1).execute("COMMIT")  # only the BEGIN has the setting
    refusal(begun(engines[0], nodes[0], 90), "SELECT nothing")
    session, other = driver(port_of(nodes[1]), engine), driver(port_of(nodes[1]), engine)
    assert LOST in refusal(session, INSERT, [(91,)]).message
    session.execute("ROLLBACK")
    session.execute(INSERT, [(2,)])
    way_out = re.search("(SET chxa_rollback = '.*') to node n1", refusal(other, INSERT, [(92,)]).message)[1]
    driver(port_of(nodes[0]), engines[0]).execute(way_out)
    other.execute(INSERT, [(3,)])

    refusal(driver(port_of(nodes[0]), engines[0]), "BEGIN")
    fresh = driver(port_of(nodes[1]), engine)
    assert LOST in refusal(fresh, INSERT, [(93,)]).message
    begun(engine, nodes[1], 4).execute("COMMIT")  # the retry of the refused BEGIN
    fresh.execute(INSERT, [(5,)])
    assert [keys(*each) for each in zip(engines, tables)] == [[1], [2, 3, 4, 5]]


def test_a_careful_client_holds_up_nobody(engine, node, table):
    careful = driver(port_of(node), engine, settings=REQUIRED)
    careful.execute("BEGIN")
    careful.execute(INSERT, [(90,)])
    careful.disconnect()
    driver(port_of(node), engine).execute(INSERT, [(1,)])
    assert keys(engine, table) == [1]


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["disconnect", "bury", "stop"])
def test_or_until_the_time_out_also_after_a_restart(engine, node, table, ending):
    lost = begun(engine, node, 90)
    if ending != "disconnect":
        getattr(node, ending)()
        node.start()
    lost.disconnect()
    session = driver(port_of(node), engine)
    assert LOST in refusal(session, INSERT, [(91,)]).message
    node.skip(601)
    until(lambda: Client(node.url).metrics("bound_sessions") == [0])
    session.execute(INSERT, [(1,)])
    assert keys(engine, table) == [1]


def test_a_refused_commit_is_rolled_back_when_the_driver_disconnects(engine, node, table):
    session = driver(port_of(node), engine, user="admin")
    for statement in ("BEGIN", "TRUNCATE t"):
        session.execute(statement, settings=REQUIRED)
    engine.query(f"INSERT INTO {table} VALUES (1)")
    assert "Nothing is committed" in refusal(session, "COMMIT").message
    until(lambda: not Client(node.url).list(unfinished=1).ok()["transactions"], seconds=30)
    assert keys(engine, table) == [1]
