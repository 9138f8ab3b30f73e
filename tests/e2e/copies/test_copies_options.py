# SPDX-License-Identifier: Apache-2.0
"""How ClickHouse's own clients ask for copies, and what chxa doctor says about them."""

import pytest

from clickhouse_http import ask
from native_clients import driver, port_of, refusal, run_script
from sql_session import Session
from tool import Tool
from two_replicas import pair  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def restart(machine, **options):
    assert machine.node.stop() == 0
    machine.node.options |= options
    machine.node.start()


def copies_of(client, xid):
    record = client.get(xid).ok().json
    return record.get("copies"), record.get("copies_min"), (record.get("copy") or {}).get("node")


NONE, TWO, AT_LEAST_ONE = (None, None, None), (2, 2, "n2"), (2, 1, "n2")


@pytest.mark.slow
def test_over_http(pair):  # noqa: F811
    owner, insert = pair[0], f"INSERT INTO {pair.table} {{}} VALUES (rand(), 'v1')"
    session = Session(owner.node)
    for statement, parameters, expected in (
        ("BEGIN TRANSACTION SETTINGS chxa_copies = 2", {}, TWO),
        ("BEGIN 'x' SETTINGS chxa_copies_min=1, chxa_compact = true, CHXA_COPIES = 2;", {}, AT_LEAST_ONE),
        ("BEGIN TRANSACTION", {"chxa_copies": 2}, TWO),
        ("BEGIN SETTINGS chxa_copies_min = 1", {"headers": {"X-Chxa-Copies": "2"}}, AT_LEAST_ONE),
        ("BEGIN SETTINGS chxa_copies = 1", {"chxa_copies": 1}, NONE),
    ):
        xid = session.send(statement, **parameters).ok().headers["X-Chxa-Transaction"]
        session.send(insert.format(""), **parameters).ok()
        session.run("COMMIT")
        assert copies_of(owner.client, xid) == expected, statement
    for settings, parameters, words in (
        *((f"chxa_copies = {value}", {}, "1 or 2") for value in ("0", "3", "22", "true", "'2'", "")),
        ("chxa_copies_min = 3", {}, "1 or 2"),
        ("chxa_copies = 2, chxa_copies = 1", {}, "twice"),
        ("chxa_copies = 1", {"chxa_copies": 2}, "twice"),
        ("chxa_copies = 2,", {}, "only settings"),
        ("chxa_copies = 1, chxa_copies_min = 2", {}, "above copies"),
    ):
        assert words.encode() in session.send(f"BEGIN SETTINGS {settings}", **parameters).body, settings
        session.run("ROLLBACK")
    for begun, clause, parameters, words in (
        ("chxa_copies = 1", "", {"chxa_copies": 2}, "fewer copies"),
        ("chxa_copies = 1", "SETTINGS chxa_copies = 2", {}, "fewer copies"),
        ("chxa_copies = 2, chxa_copies_min = 1", "SETTINGS chxa_copies_min = 2", {}, "fewer copies"),
        ("chxa_copies = 2", "SETTINGS chxa_copies = 1", {"chxa_copies": 2}, "twice"),
        ("chxa_copies = 2", "SETTINGS chxa_copies = 3", {}, "1 or 2"),
    ):
        session.run(f"BEGIN SETTINGS {begun}")
        assert words.encode() in session.send(insert.format(clause), **parameters).body
        session.run("ROLLBACK")
    assert b"requires a transaction" in session.send(insert.format(""), chxa_copies=2).body
    owner.client.begin("rest").ok(201)
    for value in ("2", "x"):
        owner.client.write("rest", insert.format(""), headers={"X-Chxa-Copies": value}).fails("INVALID_REQUEST")
    assert owner.engine.count(pair.table) == 5

    restart(owner, implicit_transactions="true", copies=2)
    for clause, headers, expected in (
        ("", {}, TWO),
        ("", {"X-Chxa-Copies-Min": "1"}, AT_LEAST_ONE),
        ("SETTINGS chxa_copies = 1", {}, NONE),
    ):
        reply = ask(owner.node.url, body=insert.format(clause), headers=headers).ok()
        assert copies_of(owner.client, reply.headers["X-Chxa-Transaction"]) == expected


@pytest.mark.slow
def test_on_the_native_port(pair, home):  # noqa: F811
    owner = pair[0]
    restart(owner, native_listen="127.0.0.1:0", clickhouse_native=owner.server.address, implicit_transactions="true")
    script = "SET chxa_begin = 'script'; INSERT INTO t_local VALUES (1, 'v1'); COMMIT"
    flags = "--param_chxa_copies=2", "--param_chxa_txn_required=1"
    result = run_script(port_of(owner.node), owner.engine, home, script, *flags)
    assert result.returncode == 0, result.stderr
    assert copies_of(owner.client, "script") == TWO

    session = driver(port_of(owner.node), owner.engine)
    session.execute("INSERT INTO t_local SETTINGS chxa_copies = 2, chxa_copies_min = 1 VALUES", [(2, "v2")])
    [implicit] = owner.client.list(prefix="insert:").ok()["transactions"]
    assert copies_of(owner.client, implicit["xid"]) == AT_LEAST_ONE
    owner.client.begin("plain").ok(201)
    for settings, words in (("chxa_txn = 'plain', chxa_copies = 2", "fewer copies"), ("chxa_copies = 0", "1 or 2")):
        assert words in refusal(session, f"INSERT INTO t_local SETTINGS {settings} VALUES (3, 'v3')").message
    pair.has(2, 1)


@pytest.mark.slow
def test_the_doctor(pair):  # noqa: F811
    owner, shards = pair[0], pair.shards
    lonely = f"ReplicatedMergeTree('/lonely/{shards.database}', 'r')"
    owner.server.query(f"CREATE TABLE {shards.table('lonely')} (k UInt64) ENGINE = {lonely} ORDER BY k")
    shards.make("plain", "k UInt64")
    shards.make("fed", "k UInt64", engine="ReplicatedMergeTree")
    feeds = f"TO {shards.table('plain_local')} AS SELECT k FROM {shards.table('fed_local')}"
    owner.server.query(f"CREATE MATERIALIZED VIEW {shards.table('w')} {feeds}")

    def says(table, status, possible, words, *, is_printed=True):
        target = f"/v1/doctor/table?database={shards.database}&table={table}"
        finding = owner.client.request("POST", target).ok().json
        assert (finding["status"], finding["copies"]["possible"]) == (status, possible), finding
        assert words in finding["copies"]["message"] and (words in finding["message"]) == is_printed, finding

    says("t_local", "ok", True, "can have copies, at node n2")
    says("lonely", "ok", False, "lonely cannot have copies: it has one replica")
    says("plain_local", "ok", False, "it is not replicated", is_printed=False)
    says("fed_local", "ok", False, "plain_local cannot have copies")
    [report] = Tool(owner.node.url).json("doctor", shards.table("t"))["nodes"]
    assert "can have copies, at node n1" in report["tables"][0]["shards"][0]["message"]

    assert pair[1].node.stop() == 0
    restart(owner, copies=2)
    says("t_local", "failed", False, "no running node")
    says("plain_local", "failed", False, "it is not replicated")
    restart(owner, copies_min=1)
    says("t_local", "warning", False, "no running node")
    says("plain_local", "failed", False, "it is not replicated")
