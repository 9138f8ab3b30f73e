# SPDX-License-Identifier: Apache-2.0
"""Each parameter and header of a write is applied, or refused, or listed as having no effect."""

import re

import pytest

import servers
import versions
from callers import PLAIN, WAYS, engine, insert, new_name, node, post, refused, taken, users  # noqa: F401
from clickhouse_http import ask
from rest import Client

pytestmark = pytest.mark.versions


def listed(place):
    """The names that the manual lists as having no effect, without patterns."""
    page = (servers.ROOT / "deploy" / "docs" / "requests.md").read_text()
    rows = re.findall(rf"^\| {place} \| (.*) \| .* \|$", page, re.M)
    return [name for name in re.findall(r"`([^`]*)`", " ".join(rows)) if "…" not in name]


def test_all_of_the_list_is_accepted(engine, node):
    table = engine.make("t", "k UInt8", PLAIN)
    parameters = dict.fromkeys(listed("URL") + listed("setting"), "1")
    headers = dict.fromkeys([*listed("header"), "X-ClickHouse-Database*"], "1")
    assert len(parameters) > 20 and len(headers) > 10
    for way in ("clickhouse", "writes"):
        insert(way, engine, node, f"INSERT INTO {table} FORMAT TSV", b"1\n", headers, user="ann", **parameters).ok()
    assert engine.count(table) == 2


def test_the_unknown_is_refused(engine, node):
    table = engine.make("t", "k UInt8", PLAIN)
    statement = f"INSERT INTO {table} FORMAT TSV"
    for way in ("clickhouse", "writes", "implicit"):
        for name, value in (("X-ClickHouse-Tenant", "a"), ("X-ClickHouse-SSL-Certificate-Auth", "on")):
            refused(insert(way, engine, node, statement, b"1\n", {name: value}), name)
        for name in ("tenant", "Role", "SESSION_ID", "Wait_End_Of_Query", "readonly"):
            refused(insert(way, engine, node, statement, b"1\n", **{name: "1"}), name)
    refused(
        insert("writes", engine, node, statement, b"1\n", {"Content-Type": "multipart/form-data; boundary=x"}),
        "multipart",
    )
    refused(
        insert("writes", engine, node, statement, b"1\n", {"X-Chxa-Transaction": "other"}), "different transactions"
    )
    assert engine.count(table) == 0


def test_chxas_headers_at_writes(engine, node, xid):
    table, behind = engine.make("t", "k UInt8", PLAIN), engine.make("u", "k UInt8", PLAIN)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {behind} AS SELECT k FROM {table}")
    client = Client(node.url, headers={"X-Chxa-Write-Id": "w", "X-Chxa-Views": "skip"})
    client.written(xid, [table, table], b"1\n")
    client.commit(xid).ok()
    assert (engine.count(table), engine.count(behind)) == (1, 0)


def test_which_database(engine, node):
    here = engine.make("t", "k UInt8", PLAIN)
    engine.query("CREATE DATABASE IF NOT EXISTS dbhome")
    engine.query(f"CREATE TABLE IF NOT EXISTS dbhome.t AS {here}")
    callers = [({"X-ClickHouse-Database": "dbhome"}, {"database": engine.database})]
    if not engine.is_old:
        callers += [({}, {"user": "homer"}), ({}, {"user": "homer", "database": engine.database})]
        Client(node.url).request("GET", "/v1/target?user=homer&query=INSERT+INTO+t+FORMAT+TSV").ok()
    for headers, parameters in callers:
        stored = []
        for way in WAYS:
            insert(way, engine, node, "INSERT INTO t FORMAT TSV", b"1\n", headers, **parameters).ok()
            stored.append((taken(engine, here), taken(engine, "dbhome.t")))
        assert stored == [stored[0]] * len(WAYS), parameters


@pytest.mark.versions(since="26.11")
def test_the_database_as_a_setting(engine, node):
    table = engine.make("t", "k UInt8", PLAIN)
    for way in WAYS:
        insert(way, engine, node, f"INSERT INTO t SETTINGS database = '{engine.database}' FORMAT TSV", b"1\n").ok()
    assert engine.count(table) == len(WAYS)


def test_roles(only_26, engine, node):
    table = engine.make("t", "k UInt8", PLAIN)
    statement = f"INSERT INTO {table} FORMAT TSV"

    def in_session(role):
        name = new_name()
        ask(node.url, body=f"SET ROLE {role}", user="rob", session_id=name).ok()
        return {"session_id": name}

    for way in WAYS:
        # A success comes first, so that a cache without the role would show.
        for parameters in (
            {},
            {"role": "writer"},
            {"role": ["reader", "writer"]},
            {"role": "writer", **in_session("reader")},
        ):
            insert(way, engine, node, statement, b"1\n", user="rob", **parameters).ok()
        for parameters in ({"role": "reader"}, in_session("reader"), in_session("NONE"), {"role": "nobody"}):
            refused(insert(way, engine, node, statement, b"2\n", user="rob", **parameters))
        refused(insert(way, engine, node, statement, b"2\n", role="reader"))
        assert taken(engine, table) == [b"1"] * 4, way
    refused(insert("writes", engine, node, statement, b"2\n", user="rob", role="reader"), "chooses the roles reader")
    for role, status in (("writer", 200), ("reader", 403)):
        assert ask(node.url, "GET", "/v1/target", query=statement, user="rob", role=role).status == status


@pytest.mark.slow
def test_roles_on_shards_and_through_the_relay(only_26, start_shards, xid):
    """At the second shard, only the role `reader` may insert."""
    shards = start_shards(users=users(False), forward="true")
    versions.skip_unless_users(shards.servers[0].version)
    second = shards.servers[1]
    table = shards.make("t", "k UInt8")
    second.users = users(False).replace("writer>", "third>").replace("reader>", "writer>").replace("third>", "reader>")
    second.stop()
    second.write_users()
    second.spawn()
    second.wait_up()
    owner, other = (Client(node.url, headers={"X-ClickHouse-User": "rob"}) for node in shards.nodes)
    owner.begin(xid).ok(201)
    statement = f"INSERT INTO {table} FORMAT TSV"
    for client in (owner, other):
        client.write(xid, statement, b"0\n1\n").ok()
        for role in ("writer", "reader"):
            client.write(xid, statement, b"0\n1\n", role=role).fails("ACCESS_DENIED")
    owner.commit(xid).ok()
    assert shards.counts("t_local") == [2, 2]


@pytest.mark.slow
def test_query_parameters_wherever_the_statement_stands(only_26, engine, node):
    table = engine.make("t", "k Int32, s String", PLAIN)
    parameters = {"param_x": "1", "param_p": "it's (", "param_d": engine.database, "param_t": "t"}
    rows = "({x:Int32}, {p:String})"
    for way in WAYS:
        for user in ("default", "ann"):
            for target in (table, "{d:Identifier}.{t:Identifier}"):
                insert(way, engine, node, f"INSERT INTO {target} VALUES {rows}", user=user, **parameters).ok()
                insert(
                    way, engine, node, f"INSERT INTO {target} FORMAT Values", rows.encode(), user=user, **parameters
                ).ok()
        assert taken(engine, table) == [b"1\tit\\'s ("] * 8, way


def test_a_default_that_reads_a_header(only_26, engine, node):
    allowed = {"allow_get_client_http_header": 1}
    table = engine.table("t")
    columns = "k UInt8, s String DEFAULT getClientHTTPHeader('X-Tenant')"
    engine.server.query(f"CREATE TABLE {table} ({columns}) {PLAIN}", settings=allowed)
    reply = insert("writes", engine, node, f"INSERT INTO {table} (k) VALUES (1)", b"", {"X-Tenant": "a"}, **allowed)
    refused(reply, "column s", "reads a header")


def test_refusals_name_chxads_part(only_26, engine, node, xid):
    refused(ask(node.url, body="/* a /* b */ c */ SELECT 1"), "a comment inside a comment")

    table = engine.make(
        "t", "k UInt8", "ENGINE = MergeTree PARTITION BY k ORDER BY k SETTINGS parts_to_throw_insert = 1"
    )
    form = b'--b\r\nContent-Disposition: form-data; name="x"; filename="x"\r\n\r\n1\n\r\n--b--\r\n'
    external = {"query": f"INSERT INTO {table} SELECT * FROM x", "x_structure": "k UInt8"}
    reply = post(node.url, "/", form, external, {"Content-Type": "multipart/form-data; boundary=b"})
    assert refused(reply, "chxad has set readonly").exception == 164

    small = "max_partitions_per_insert_block = 2, max_block_size = 2, min_insert_block_size_rows = 2"
    reply = ask(node.url, body=f"INSERT INTO {table} SELECT number FROM numbers(4) SETTINGS {small}")
    refused(reply, "Too many partitions", "chxad leaves out the block sizes")

    engine.query(f"INSERT INTO {table} VALUES (1)")
    client = Client(node.url)
    client.written(xid, f"INSERT INTO {table} SETTINGS parts_to_throw_insert = 9 FORMAT TSV", b"1\n")
    assert "not a setting of the INSERT" in client.prepare(xid).fails("BUSY").error["message"]
