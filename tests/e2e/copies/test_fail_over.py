# SPDX-License-Identifier: Apache-2.0
"""A node that cannot write sends clients elsewhere, and a transaction without writes moves."""

import itertools
import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from rest import Client, until
from sickness import sick
from takeover import engine_name, pair  # noqa: F401


def begin(client, xid, choice="last", **fields):
    return client.request("PUT", client.path(xid), json.dumps(fields).encode(), {"X-Chxa-Fail-Over": choice})


def move(client, xid, give_up=0):
    return client.request("POST", f"/v1/transactions/{xid}/move?give_up={give_up}")


def final(request):
    """Repeats it as a client does."""
    return until(lambda: (answer := request()).status not in (202, 503) and answer)


def write(client, xid, table, n=0):
    return final(lambda: client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"%d\n" % n))


@pytest.mark.parametrize("sickness", ["read-only", pytest.param("missing", marks=pytest.mark.slow)])
def test_a_transaction_without_writes_moves(pair, sickness):  # noqa: F811
    table, first, second = pair.make(), pair.gone.client, pair.survivor.client
    options = {"sink": "job", "epoch": 7, "copies": 2, "copies_min": 1, "meta": [1], "batch": True, "timeout_ms": 10**6}
    begin(first, "x", "first").fails("INVALID_REQUEST")
    before = begin(first, "x", "next", **options).ok(201)
    begin(first, "later", **options).ok(201)
    move(second, "x", give_up=1).fails("NOT_OWNER")
    write(first, "x", f"{pair.database}.nowhere").fails("TARGET_NOT_FOUND")
    with sick(pair.gone, sickness, table):
        assert "another node can write" in write(first, "x", table).fails("WRONG_STATE").error["message"]
        move(first, "x").fails("WRONG_STATE")
        with ThreadPoolExecutor() as pool:
            answers = list(pool.map(move, [second] * 4, "xxxx"))
        assert sorted(answer.status for answer in answers) == [200, 200, 200, 201]
        for name in (*options, "sink_number", "user", "address"):
            assert answers[0][name] == before[name], name
        write(first, "x", table).fails("NOT_OWNER")
        write(second, "x", table).ok()
        second.commit("x").ok()

        write(first, "later", table).fails("WRONG_STATE")
        second.recover("job", 8).ok()
        move(second, "later").fails("FENCED")

        assert table in begin(first, "y", "next").fails("NOT_READY").error["message"]
        first.begin("of-one-address").ok(201)
        assert first.write("of-one-address", f"INSERT INTO {table} (n) FORMAT TSV", b"1\n").status >= 400
        assert first.rollback("of-one-address").ok()["replay"] is False
        move(second, "of-one-address").fails("WRONG_STATE")
    pair.has_once(1)
    assert second.list(unfinished=1).ok()["transactions"] == []
    names = itertools.count()
    until(lambda: begin(first, f"well-{next(names)}", "next").status == 201)


def test_one_with_writes_is_rolled_back(pair):  # noqa: F811
    """Also if the read-only table is behind a view."""
    table, first, second = pair.make(), pair.gone.client, pair.survivor.client
    pair.machines.shards.query_all("CREATE TABLE {db}.source (n UInt64) ENGINE = Null")
    pair.machines.shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.t AS SELECT n FROM {db}.source")
    for xid in ("prepare", "commit", "write"):
        begin(first, xid).ok(201)
        write(first, xid, table).ok()
    with sick(pair.gone, "read-only", table):
        final(lambda: first.prepare("prepare", wait_ms=0)).fails("WRONG_STATE")
        final(lambda: first.commit("commit")).fails("WRONG_STATE")
        write(first, "write", f"{pair.database}.source").fails("WRONG_STATE")
        for xid in ("prepare", "commit", "write"):
            assert "write them again" in move(second, xid).fails("WRONG_STATE").error["message"]
    until(lambda: not pair.machines.shards.staged())
    pair.has_once(0)


@pytest.mark.slow
def test_prepared_rows_leave_a_server_without_zookeeper(pair):  # noqa: F811
    """Left to itself, ClickHouse retries each read of its ZooKeeper for longer than this test waits."""
    table, first = pair.make(), pair.gone.client
    first.prepared("x", table, b"0\n", copies=2)
    with sick(pair.gone, "without ZooKeeper", table):
        assert final(lambda: first.commit("x", wait_ms=1000)).ok()["picked"] == "unsent"
        pair.has_once(1)
        stranger = Client(pair.gone.node.url, headers={"X-ClickHouse-User": "admin"})
        stranger.begin("new").ok(201)
        stranger.write("new", f"INSERT INTO {table} FORMAT TSV", b"2\n").fails("CLICKHOUSE_UNAVAILABLE")
    until(lambda: pair.gone.engine.count(table) == 1)


@pytest.mark.slow
def test_an_owner_without_its_lock(pair):  # noqa: F811
    """Without copies. Prepared rows are never given up."""
    table, first, second = pair.make(), pair.gone.client, pair.survivor.client
    first.begin("empty").ok(201)
    first.written("written", table, b"9\n")
    first.prepared("prepared", table, b"1\n")
    pair.gone.crash()
    until(lambda: move(second, "empty").status == 201)
    write(second, "empty", table).ok()
    move(second, "written").fails("NOT_OWNER")
    assert move(second, "written", give_up=1).fails("WRONG_STATE")["state"] == "Aborted"
    assert move(second, "prepared", give_up=1).fails("WRONG_STATE")["state"] == "Prepared"
    move(second, "unknown").fails("TXN_NOT_FOUND")
    pair.gone.start()
    pair.survivor.node.stop()
    pair.survivor.node.spawn()
    pair.survivor.node.wait_up()
    second.commit("empty").ok()
    until(lambda: first.commit("prepared").status == 200)
    pair.has_once(2)


@pytest.mark.slow
def test_a_transaction_that_has_read_does_not_move(pair):  # noqa: F811
    """The other node would not know of the read, and could remove rows that have arrived since."""
    table, first, second = pair.make(), pair.gone.client, pair.survivor.client
    for xid in "read", "empty":
        first.begin(xid, copies=2, copies_min=1).ok(201)
    first.request("POST", "/?chxa_txn=read", f"SELECT count() FROM {table}".encode()).ok()
    pair.gone.crash()
    until(lambda: move(second, "empty").status == 201)
    move(second, "read").fails("WRONG_STATE")


@pytest.mark.slow
def test_many_writers_move_it_at_once(pair):  # noqa: F811
    """Each starts a stand-in. The later ones find that the transaction has moved, and must leave it alone."""
    table, second, xids = pair.make(), pair.survivor.client, [f"x{n}" for n in range(10)]
    for xid in ("first", *xids):
        pair.gone.client.begin(xid, copies=2, copies_min=1).ok(201)
    pair.gone.crash()
    until(lambda: move(second, "first").status == 201)

    def move_and_write(xid, n):
        if n % 2 or write(second, xid, table, n).status != 200:
            assert (moved := move(second, xid)).status in (200, 201), moved
            write(second, xid, table, n).ok()

    with ThreadPoolExecutor(8) as pool:
        for place, xid in enumerate(xids):
            list(pool.map(move_and_write, [xid] * 8, range(8 * place, 8 * place + 8)))
            final(lambda xid=xid: second.commit(xid)).ok()
    pair.has_once(80)
