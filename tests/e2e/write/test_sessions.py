# SPDX-License-Identifier: Apache-2.0
"""A write gets what its caller's session holds, as a direct INSERT does, or is refused."""

import threading
import time

import pytest

import versions
from callers import PLAIN, WAYS, engine, insert, new_name, node, refused, taken  # noqa: F401
from clickhouse_http import ask
from rest import Client, at_once, until

pytestmark = pytest.mark.versions


def session(url, *statements, user="ann"):
    """The URL parameters of a new session that has run these."""
    parameters = {"user": user, "session_id": new_name()}
    for statement in statements:
        ask(url, body=statement, **parameters).ok()
    return parameters


def selects(node):
    return sum(Client(node.url).metrics('clickhouse_statement_seconds_count{.*"select"'))


@pytest.mark.parametrize("user, access", [("ann", "clickhouse"), ("default", "clickhouse"), ("ann", "none")])
@pytest.mark.sample(1)
def test_settings_and_the_database(engine, start_node, user, access):
    node = start_node(engine, "sqlite", implicit_transactions="true", access=access)
    table = engine.make("t", "k UInt8, s String", PLAIN)
    held = (f"USE {engine.database}", "SET format_csv_delimiter = ';'")
    for way in WAYS:
        # It makes no difference whether chxad has seen the session's statements.
        parameters = session(engine.server.url if way == "writes" else node.url, *held, user=user)
        insert(way, engine, node, "INSERT INTO t FORMAT CSV", b"1;a,b\n", **parameters).ok()
        insert(way, engine, node, "INSERT INTO t FORMAT CSV", b"2,a;b\n", format_csv_delimiter=",", **parameters).ok()
        ask(engine.server.url, body="SET format_csv_delimiter = '|'", **parameters).ok()
        insert(way, engine, node, "INSERT INTO t FORMAT CSV", b"3|a;b\n", **parameters).ok()
        assert taken(engine, table) == [b"1\ta,b", b"2\ta;b", b"3\ta;b"], way


@pytest.mark.slow
def test_the_time_zone_and_a_profile(only_26, engine, node):
    table = engine.make("t", "k UInt8, at DateTime, day Date DEFAULT toDate(at - 1)", PLAIN)
    for held in (
        ["SET session_timezone = 'Asia/Tokyo'"],
        ["SET session_timezone = 'Asia/Tokyo', offset = 1, max_rows_to_read = 1, use_query_cache = 1"],
        ["SET compatibility = '22.1'", "SET session_timezone = 'Asia/Tokyo'"],
        ["SET session_timezone = 'Asia/Tokyo'", "SET session_timezone = DEFAULT"],
    ):
        stored = []
        for way in ("direct", "clickhouse", "batch"):
            parameters = session(node.url, *held)
            statement = f"INSERT INTO {table} (k, at) FORMAT CSV"
            insert(way, engine, node, statement, b"1,2030-01-01 09:00:00\n", **parameters).ok()
            stored.append(taken(engine, table))
        assert stored[0] and stored == [stored[0]] * 3, held


def test_another_compatibility_than_the_sessions(only_26, engine, node):
    table = engine.make("t", "k UInt8, s String DEFAULT 'd'", PLAIN)
    statement, row = f"INSERT INTO {table} FORMAT TSV", b"1\t\\N\n"
    parameters = session(node.url, "SET compatibility = '20.8'")
    for way in WAYS:
        insert(way, engine, node, statement, row, compatibility="20.8", **parameters).ok()
        assert taken(engine, table) == [b"1\t"], way
    insert("direct", engine, node, statement, row, compatibility="24.1", **parameters).ok()
    assert taken(engine, table) == [b"1\td"]
    for way in WAYS[1:]:
        for version in ("24.1", ""):
            refused(insert(way, engine, node, statement, row, compatibility=version, **parameters), "one place only")
    assert taken(engine, table) == []


def test_temporary_tables(engine, node):
    table = engine.make("t", "k UInt8", PLAIN)
    made = ("CREATE TEMPORARY TABLE t (k UInt8)", "CREATE TEMPORARY TABLE alone (k UInt8)")
    parameters = session(node.url, f"USE {engine.database}", *made, user="default")
    for name in ("t", "alone"):
        reply = insert("writes", engine, node, f"INSERT INTO {name} VALUES", b"(1)", **parameters)
        refused(reply, "cannot write into a temporary table")
    insert("clickhouse", engine, node, "INSERT INTO alone VALUES", b"(1)", **parameters).ok()
    insert("writes", engine, node, f"INSERT INTO {table} SELECT * FROM alone", **parameters).ok()
    assert taken(engine, table) == [b"1"]
    reply = insert("writes", engine, node, f"INSERT INTO {table} VALUES", b"((SELECT count() FROM t))", **parameters)
    refused(reply, "temporary tables")
    insert("implicit", engine, node, "INSERT INTO t VALUES", b"(2)", **parameters).ok()
    assert ask(node.url, body="SELECT * FROM t", **parameters).ok().body == b"2\n"
    insert("writes", engine, node, f"INSERT INTO {table} VALUES", b"(length('abc'))", **parameters).ok()
    insert("writes", engine, node, f"INSERT INTO {table} SELECT k + 1 FROM {table}", **parameters).ok()
    assert taken(engine, table) == [b"3", b"4"]


def test_what_a_session_forbids(engine, node):
    table = engine.make("t", "k UInt8", PLAIN)
    statement = f"INSERT INTO {table} VALUES"
    for way in WAYS:
        refused(insert(way, engine, node, statement, b"(1)", **session(node.url, "SET readonly = 2")), "readonly")
        refused(insert(way, engine, node, statement, b"(1)", session_id=new_name(), session_check=1), "Code: 372")
        refused(insert(way, engine, node, statement, b"(1)", session_id="s", session_timeout="x"), "Code: 374")
    assert taken(engine, table) == []


@pytest.mark.both_pairs
def test_a_parameter_in_the_session_and_in_the_url(only_26, engine, node):
    table = engine.make("t", "k String", PLAIN)
    values, select = (f"INSERT INTO {table} {source} ({{x:String}})" for source in ("VALUES", "SELECT"))
    for way in WAYS:
        held = {**session(node.url, "SET param_x = 'a'"), "async_insert": 0}
        insert(way, engine, node, values, param_x="a", param_y="c", **held).ok()
        insert(way, engine, node, select, param_x="b", **held).ok()
        reply = insert(way, engine, node, values, param_x="b", **held)
        assert reply.ok() if way == "direct" else refused(reply, "another from SET param_NAME")
        assert taken(engine, table) == [b"a"] * (3 if way == "direct" else 2), way


def test_parameters_and_closing(only_26, engine, node):
    table = engine.make("t", "k UInt8", PLAIN)
    reply = insert(
        "clickhouse", engine, node, f"INSERT INTO {table} VALUES ({{x:UInt8}})", **session(node.url, "SET param_x = 1")
    )
    refused(reply, "give its value in the URL")
    closed = set()
    for way in WAYS:
        parameters = session(node.url, f"USE {engine.database}")
        insert(way, engine, node, "INSERT INTO t VALUES", b"(1)", close_session=1, **parameters).ok()
        closed.add(b"Code: 372" in ask(engine.server.url, body="SELECT 1", session_check=1, **parameters).body)
    assert closed == {not engine.server.version.startswith("24.8")}  # 24.8 keeps it after a direct INSERT too
    assert taken(engine, table) == [b"1"] * len(WAYS)


def test_a_session_cannot_read_with_the_nodes_account(only_26, engine, node):
    table, behind = engine.make("t", "k UInt8", PLAIN), engine.make("u", "k UInt8", PLAIN)
    statement = f"INSERT INTO {table} FORMAT TSV"
    parameters = session(node.url, "SET additional_table_filters = {'x': 'k > 1'}")
    insert("writes", engine, node, statement, b"1\n", **parameters).ok()
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {behind} AS SELECT k FROM {table}")
    for caller in (parameters, {"user": "ann", "additional_table_filters": "{'x': 'k > 1'}"}):
        refused(insert("writes", engine, node, statement, b"1\n", **caller), "additional_table_filters", "views=skip")


@pytest.mark.slow
def test_an_empty_session_costs_two_looks_a_second(engine, node, xid):
    table = engine.make("t", "k UInt8, s String", PLAIN)
    client = Client(node.url)
    parameters = {"session_id": new_name(), "chxa_txn": xid}
    client.begin(xid).ok(201)

    def write(_):
        ask(node.url, query=f"INSERT INTO {table} FORMAT CSV", body=b"1,a;b\n", **parameters).ok()

    def cost(n_writes):
        before = selects(node)
        for k in range(n_writes):
            # As clickhouse-connect does; outside the transaction, chxad sees the statement later.
            ask(
                node.url,
                body=f"DESCRIBE TABLE {table}",
                **(parameters if k % 2 else {"session_id": parameters["session_id"]}),
            ).ok()
            write(k)
        return selects(node) - before

    write(0)
    began = time.monotonic()
    looks = cost(40)
    seconds = int(time.monotonic() - began) + 2
    assert 0 < looks <= 2 * seconds + seconds // 10 + 1
    at_once(8, write)
    ask(node.url, body="SET format_csv_delimiter = ';'", session_id=parameters["session_id"]).ok()
    at_once(8, lambda _: ask(node.url, query=f"INSERT INTO {table} FORMAT CSV", body=b"2;a,b\n", **parameters).ok())
    client.commit(xid).ok()
    assert taken(engine, table) == [b"1\ta;b"] * 49 + [b"2\ta,b"] * 8


@pytest.mark.slow
def test_writes_beside_a_query_of_the_session(engine, node):
    table = engine.make("t", "k UInt8", PLAIN)
    statement = f"INSERT INTO {table} VALUES"
    for url, held in ((node.url, ()), (engine.server.url, (f"USE {engine.database}",))):
        parameters, replies = session(url, *held), []
        insert("writes", engine, node, statement, b"(1)", **parameters).ok()
        query = threading.Thread(
            target=lambda url=url, parameters=parameters, replies=replies: replies.append(
                ask(url, body="SELECT sleep(1)", query_id=parameters["session_id"], **parameters)
            )
        )
        query.start()
        running = f"SELECT count() FROM system.processes WHERE query_id = '{parameters['session_id']}'"
        until(lambda running=running, replies=replies: replies or engine.value(running) == "1")
        insert("writes", engine, node, statement, b"(1)", **parameters).ok()
        query.join()
        replies[0].ok()
    assert engine.count(table) == 4


@pytest.mark.slow
def test_a_look_never_locks_out_a_proxied_query(only_26, engine, node):
    table = engine.make("t", "k UInt8", PLAIN)
    parameters = session(node.url, f"USE {engine.database}")

    def run(place):
        for _ in range(30):
            if place:
                insert("implicit", engine, node, "INSERT INTO t VALUES", b"(1)", **parameters).ok()
            else:
                assert ask(node.url, body="SELECT 1" + " " * 200_000, **parameters).ok().body == b"1\n"

    at_once(3, run)
    assert engine.count(table) == 60


@pytest.mark.slow
def test_sessions_on_shards_and_through_the_relay(start_shards, xid):
    shards = start_shards(forward="true")
    versions.skip_unless_ports(shards.servers[0].version)
    table = shards.make("t", "k UInt8, s String")
    owner, other = (node.url for node in shards.nodes)
    write = {"query": "INSERT INTO t FORMAT CSV", "chxa_txn": xid}
    held = (f"USE {shards.database}", "SET format_csv_delimiter = ';'")
    shards.client.begin(xid).ok(201)
    parameters = session(owner, *held, user="default")
    ask(owner, body=b"0;a,b\n1;a,b\n", **write, **parameters).ok()
    ask(other, body=b"2;a,b\n", **write, **parameters).ok()

    # The owner's ClickHouse has another session of this name.
    parameters = session(other, *held, user="default")
    refused(ask(other, body=b"9;a,b\n", **write, **parameters), "owns the transaction")
    reply = shards.clients[1].write(xid, f"INSERT INTO {table} FORMAT CSV", b"9;a,b\n", **parameters)
    reply.fails("SETTING_REFUSED")
    ask(other, body=b'3,"a,b"\n', database=shards.database, session_id=new_name(), **write).ok()
    shards.client.commit(xid).ok()
    assert shards.query_all("SELECT groupArray(s) FROM {db}.t_local") == ["['a,b','a,b']"] * 2
