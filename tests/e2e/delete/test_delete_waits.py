# SPDX-License-Identifier: Apache-2.0
"""A commit that waits for its mutation, and one that runs beside other writers."""

import re
import threading

import pytest

import days
from clickhouse_http import ask
from days import held, old
from deleting import LAYOUT, PLAIN, REPLICATED, client, eraser, month, mutations, reload, reloaded, replace  # noqa: F401
from inbox_users import engine, node  # noqa: F401
from operator_calls import post
from proxies import Relay
from rest import at_once, read_response, until
from sql_session import Session
from tool import Tool

kinds = pytest.mark.parametrize("kind", [PLAIN, REPLICATED])


def waiting(engine, client, table):
    engine.query(f"SYSTEM STOP MERGES {table}")
    xid = reload(client, table)
    days.waits(client, xid, "waiting for the mutation")
    return xid


@pytest.mark.sample(1)
@kinds
def test_operators_see_the_wait_and_appends_go_on(engine, node, client, kind):
    table, chxa = month(engine, kind=kind), Tool(node.url)
    xid = waiting(engine, client, table)
    assert (client.get(xid)["state"], client.get(xid)["causes"]) == ("Committing", ["mutation_awaited"])
    assert "KILL MUTATION" in " ".join(chxa("show", xid).out.split())
    assert b"waiting for the mutation" in ask(node.url, "GET", headers={"Accept": "text/html"}).ok().body
    checks = client.request("GET", "/v1/doctor").ok()["checks"]
    assert [xid in one["message"] for one in checks if one["name"] == "delete"] == [True]
    client.commit(days.appended(client, table, days.rows(7, 1))).ok()
    engine.query(f"SYSTEM START MERGES {table}")
    assert client.commit(xid, wait_ms=120000).ok()["heuristic"] is None
    assert held(engine, table) == {**reloaded(), (1, 7): 3}


@pytest.mark.sample(1)
@kinds
@pytest.mark.versions(since="25.8")
def test_a_killed_mutation_is_a_hazard(engine, node, client, kind):
    table = month(engine, kind=kind)
    xid = waiting(engine, client, table)
    engine.query(f"KILL MUTATION WHERE database = '{engine.database}'")
    record = client.commit(xid).ok()
    assert (record["heuristic"], record["causes"]) == ("hazard", ["mutation_gone"])
    assert held(engine, table) == {(1, 1): 3, **old(1, 2, 3)}
    assert "run the job again" in " ".join(Tool(node.url)("show", xid).out.split())
    assert "committed as hazard" in Tool(node.url)("commit", xid, exit=5).err
    engine.query(f"SYSTEM START MERGES {table}")
    client.commit(reload(client, table), wait_ms=120000).ok()
    assert held(engine, table) == reloaded()


@pytest.mark.sample(1)
@pytest.mark.parametrize("kind,returns", [(REPLICATED, True), (PLAIN, False)])
@pytest.mark.versions(since="25.8")
def test_a_detached_table_proves_nothing(engine, node, client, kind, returns):
    table = month(engine, kind=kind)
    xid = waiting(engine, client, table)
    engine.query(f"DETACH TABLE {table} SYNC")
    assert "detached" in client.commit(xid, wait_ms=120000).fails("BLOCKED").error["message"]
    if not returns:
        post(days.deleter(node.url), xid, "resolve", {"action": "discard", "reason": "test"}).ok()
    engine.query(f"ATTACH TABLE {table}")
    until(lambda: client.commit(xid).status == 200)
    assert client.get(xid)["heuristic"] == (None if returns else "hazard")
    until(lambda: held(engine, table) == reloaded())


class Withholder(Relay):
    """Keeps the first DELETE of a commit to itself, and closes its connection."""

    request = None

    def passed(self, way, data, source, to):
        if way == "up" and self.request is None and re.search(b"chxa(:|%3A)delete.* HTTP/1", data):
            while not data.endswith(b"))"):
                data += source.recv(65536)
            self.request = data
            return False
        return super().passed(way, data, source, to)


@pytest.mark.sample(1)
@kinds
@pytest.mark.versions(since="25.8")
def test_a_late_delete_takes_no_new_row(engine, eraser, start_node, kind):
    proxy = Withholder(("127.0.0.1", engine.server.http_port))
    table, client = month(engine, kind=kind), eraser.client(start_node(engine, "sqlite", clickhouse=proxy.url))
    client.commit(reload(client, table)).ok()
    with proxy.connect() as late:
        late.sendall(proxy.request)
        assert b"UNKNOWN_TABLE" in read_response(late).body
    assert (held(engine, table), mutations(engine)) == (reloaded(), 1)


def test_two_nodes_beside_a_direct_writer(start_shards, only_26):
    pair, stop, written = start_shards(1, 2), threading.Event(), []
    table, clients = pair.table("t"), [days.deleter(one.url) for one in pair.nodes]
    kind = f"{REPLICATED}('/delete/{pair.database}', '{{replica}}')"
    pair.query_all(f"CREATE TABLE {table} ({days.COLUMNS}) ENGINE = {kind} {LAYOUT}")

    def write():
        while not stop.wait(0.2):
            written.append(pair.engines[len(written) % 2].query(f"INSERT INTO {table} VALUES (2, 0, {len(written)})"))

    def seen(day):
        return [{run: n for (its, run), n in held(one, table).items() if its == day} for one in pair.engines]

    def race(first):
        xids = [replace(one, table, first + place, quorum=2) for place, one in enumerate(clients)]
        at_once(2, lambda place: clients[place].commit(xids[place], wait_ms=120000).ok())
        until(lambda: seen(1) in ([{first: 3}] * 2, [{first + 1: 3}] * 2), lambda: seen(1))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for first in 10, 20, 30:
            race(first)
    finally:
        stop.set()
        writer.join()
    for more in {}, {"chxa_txn_required": 1}:  # a balancer sends the DELETE to the other node
        session = Session(pair.nodes[0], user="admin", **more).begin()
        Session(pair.nodes[1], **session.parameters).fails(f"DELETE FROM {table} WHERE 1", "BEGIN went to node")
    until(lambda: seen(2) == [{0: len(written)}] * 2, lambda: seen(2))
