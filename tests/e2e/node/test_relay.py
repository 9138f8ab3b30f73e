# SPDX-License-Identifier: Apache-2.0
"""forward = true: clients that reach only a load balancer."""
import gzip
import socket

import pytest

import servers
from balancer import Balancer
from clickhouse_http import ask
from proxies import Relay
from rest import Client, read_response, split_url, until
from tables import Engine
from tool import Tool

COLUMNS = "day Date, key UInt32"
DEFINITION = "ENGINE = MergeTree PARTITION BY day ORDER BY key"
ROWS = b"2024-01-01\t1\n2024-01-02\t2\n"
INSERT = "INSERT INTO relayed.t FORMAT TabSeparated"
USER = """<{name}><password>aw</password><networks><ip>127.0.0.1</ip></networks><profile>default</profile>
    <quota>default</quota><allow_databases><database>{database}</database></allow_databases></{name}>"""


@pytest.fixture(scope="module")
def engines(folder):
    """Two servers with the same table. Anna may write to it on the second only."""
    made = []
    for number, allowed in enumerate(("other", "relayed")):
        server = servers.ClickHouse18(folder / f"relayed-{number}")
        server.users = USER.format(name="anna", database=allowed) + USER.format(name="bert", database="relayed")
        made.append(Engine(server.start(), "relayed"))
        made[-1].create()
    yield made
    for engine in made:
        engine.server.stop()


@pytest.fixture
def nodes(engines, start_node):
    for engine in engines:
        engine.clean_staged()
        engine.server.query("DROP TABLE IF EXISTS relayed.t")
        engine.make("t", COLUMNS, DEFINITION)
    options = {"forward": "true", "implicit_transactions": "true"}
    started = [start_node(engine, "zookeeper", f"n{number}", **options) for number, engine in enumerate(engines, 1)]
    until(lambda: Client(started[0].url).request("GET", "/v1/nodes")["nodes"][-1]["node"] == "n2")
    return started


def counts(engines):
    return [engine.count("relayed.t") for engine in engines]


def test_every_request_reaches_the_owner(engines, nodes, xid):
    owner, other = (Client(node.url) for node in nodes)
    assert owner.begin(xid).ok(201)["owner_url"] is None
    assert other.begin(xid).ok(200)["owner"] == "n1"
    assert other.write(xid, INSERT, ROWS, "a").ok()["rows"] == 2
    assert other.write(xid, INSERT, ROWS, "a").ok()["replay"] is True
    other.write(xid, INSERT, gzip.compress(ROWS), headers={"Content-Encoding": "gzip"}).ok()
    assert other.write(xid, INSERT, iter([b"2024-01-01\t1\n" * 100_000] * 8)).ok()["rows"] == 800_000
    other.write(xid, INSERT, b"no date\t1\n" + ROWS * 300_000).fails("CLICKHOUSE_REJECTED")
    ask(nodes[1].url, body=INSERT.encode() + b"\n" + ROWS, chxa_txn=xid).ok()
    assert other.get(xid).ok()["rows"] == 800_006
    assert other.prepare(xid, meta={"offset": 7}).ok()["meta"] == {"offset": 7}
    assert [found["owner_url"] for found in other.list().ok()["transactions"]] == [None]
    assert other.commit(xid).ok()["state"] == "Committed"
    assert counts(engines) == [800_006, 0]

    owner.written(xid + "b", INSERT, ROWS)
    assert other.rollback(xid + "b").ok()["state"] == "Aborted"
    assert engines[0].staged() == []


def test_a_cut_body_writes_nothing(engines, nodes, xid):
    owner, other = (Client(node.url) for node in nodes)
    owner.begin(xid).ok(201)
    with other.raw() as connection:
        target = Client.path(xid, "writes", query=INSERT)
        head = f"POST {target} HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
        connection.sendall(head.encode() + b"%x\r\n%s\r\n" % (len(ROWS), ROWS))
        connection.shutdown(socket.SHUT_WR)
        read_response(connection).fails("BODY_TRUNCATED")
    other.commit(xid).ok()
    assert counts(engines) == [0, 0]


def test_the_owner_checks_the_caller(engines, nodes, xid):
    login = {"X-ClickHouse-User": "anna", "X-ClickHouse-Key": "aw"}
    owner, other = (Client(node.url, headers=login) for node in nodes)
    owner.begin(xid).ok(201)
    other.write(xid, INSERT, ROWS).fails("ACCESS_DENIED")
    Client(nodes[0].url, headers={**login, "X-ClickHouse-User": "bert"}).prepared(xid + "b", INSERT, ROWS)
    other.commit(xid + "b").fails("ACCESS_DENIED")
    Client(nodes[1].url, headers={**login, "X-ClickHouse-Key": "wrong"}).commit(xid).fails("UNAUTHENTICATED")
    assert counts(engines) == [0, 0]


def test_an_implicit_transaction_is_finished_through_another_node(engines, nodes):
    Client(nodes[0].url).begin("insert:q1").ok(201)
    for node in (nodes[1], nodes[1], nodes[0]):
        ask(node.url, body=ROWS, query=INSERT, query_id="q1").ok()
    assert counts(engines) == [2, 0]


def test_one_recover_ends_a_sink_on_all_nodes(engines, nodes):
    first, second = (Client(node.url) for node in nodes)
    for xid, client in (("s:1", second), ("s:2", first)):
        client.prepared(xid, INSERT, ROWS, sink="s", epoch=1)
    first.written("s:3", INSERT, ROWS, sink="s", epoch=1)
    answer = second.recover("s", 2, ["s:1", "s:2"]).ok()
    assert answer["complete"] is True and answer["checkpoint"]["xid"] == "s:2"
    states = {line["xid"]: line["state"] for line in answer["transactions"]}
    assert states == {"s:1": "Committed", "s:2": "Committed", "s:3": "Aborted"}
    assert counts(engines) == [2, 2]


@pytest.mark.parametrize("how", ["kill", pytest.param("freeze", marks=pytest.mark.slow)])
def test_a_missing_owner_is_worth_a_retry(engines, nodes, xid, how):
    owner, other = (Client(node.url) for node in nodes)
    owner.prepared(xid, INSERT, ROWS, sink="s", epoch=1)
    getattr(nodes[0], how)()
    assert other.get(xid).ok()["state"] == "Prepared"
    assert "n1" in other.commit(xid).fails("OWNER_UNAVAILABLE").error["message"]
    other.write(xid, INSERT, ROWS).fails("OWNER_UNAVAILABLE")
    assert other.recover("s", 2, [xid], wait_ms=0).ok()["complete"] is False
    nodes[0].bury()
    nodes[0].start()
    until(lambda: other.commit(xid).status == 200)
    assert counts(engines) == [2, 0]


def test_the_tool_needs_only_the_balancer(engines, nodes, home):
    balancer = Balancer(nodes)
    chxa = Tool(balancer.url)
    (home / "rows.tsv").write_bytes(ROWS)
    chxa("load", "--txn", "by-tool", "--prepare-only", "--table", "relayed.t", home / "rows.tsv")
    assert "Prepared" in chxa("show", "by-tool").out
    chxa("commit", "--yes", "by-tool")
    Client(nodes[0].url).begin("resumed").ok(201)
    chxa("load", "--txn", "resumed", "--table", "relayed.t", home / "rows.tsv")
    balancer.close()
    assert sum(counts(engines)) == 4


@pytest.mark.slow
def test_a_silent_owner_is_not_waited_for(engines, start_node, xid):
    class Cut(Relay):
        is_cut = False

        def passed(self, way, data, source, to):
            return (self.is_cut and way == "down") or super().passed(way, data, source, to)

    engines[0].server.query("DROP TABLE IF EXISTS relayed.t")
    engines[0].make("t", COLUMNS, DEFINITION)
    cut = Cut()
    owner = start_node(engines[0], "zookeeper", "n1", forward="true", advertise=cut.url)
    cut.target = split_url(owner.url)
    node = start_node(engines[1], "zookeeper", "n2", forward="true", clickhouse_timeout_ms=2000)
    other = Client(node.url)
    Client(owner.url).begin(xid).ok(201)
    until(lambda: other.write(xid, INSERT, ROWS, "a").status == 200)
    long_query = b"SELECT sum(sleepEachRow(1)) FROM numbers(9) SETTINGS max_block_size = 1"
    ask(node.url, body=long_query, chxa_txn=xid).ok()
    cut.is_cut = True
    other.write(xid, INSERT, ROWS, "b").fails("OWNER_UNAVAILABLE")
    assert ask(node.url, body=b"SELECT 1", chxa_txn=xid).status == 503
    other.commit(xid, wait_ms=500).fails("OWNER_UNAVAILABLE")
    cut.is_cut = False
    assert other.commit(xid).ok()["rows"] == engines[0].count("relayed.t") == 4
