# SPDX-License-Identifier: Apache-2.0
"""Batched writes where things go wrong or are short: clients that go away, few connections, little memory, stops, time-outs, ClickHouse cut off."""
import gzip
import re
import socket
import threading
import time

import pytest
from clickhouse_http import ask
from fixtures import sqlite as store_name
from rest import Client, at_once, until
from skipping import Skipping

COLUMNS = "day Date, key UInt32, text String"
DEFINITION = "ENGINE = MergeTree PARTITION BY day ORDER BY key"


@pytest.fixture
def insert(table):
    return f"INSERT INTO {table} FORMAT TabSeparated"


def tsv(first, rows, text="value"):
    return "".join(f"2024-01-01\t{key}\t{text}\n" for key in range(first, first + rows)).encode()


def keys(engine, table):
    return engine.value(f"SELECT count(), uniqExact(key) FROM {table}").split()


def request_bytes(client, xid, insert, body, write_id, said=None):
    target = Client.path(xid, "writes", query=insert, write_id=write_id)
    return f"POST {target} HTTP/1.1\r\nHost: x\r\nContent-Length: {said or len(body)}\r\n\r\n".encode() + body


def test_clients_that_go_away(engine, client, xid, table, insert):
    """In the middle of a body: nothing of it. Behind it: all of it, once, and it is known again."""
    client.written(xid, insert, tsv(0, 10), batch=True)
    for n, (first, said) in enumerate(((100, 10**5), (200, None))):
        with socket.create_connection((client.host, client.port)) as connection:
            connection.sendall(request_bytes(client, xid, insert, tsv(first, 10), f"gone{n}", said))
            time.sleep(0.1)
    until(lambda: sum(client.metrics("batched_writes_total")) == 2)
    client.write(xid, insert, tsv(10, 10)).ok()
    again = client.write(xid, insert, tsv(200, 10), write_id="gone1").ok()
    assert again["replay"] is True
    assert client.write(xid, insert, tsv(100, 10), write_id="gone0").ok()["replay"] is False
    client.commit(xid).ok()
    assert keys(engine, table) == ["40", "40"]


def test_pipelined_and_chunked(engine, client, xid, table, insert):
    client.begin(xid, batch=True).ok(201)
    requests = b"".join(request_bytes(client, xid, insert, tsv(n * 10, 10), f"p{n}") for n in range(20))
    with socket.create_connection((client.host, client.port)) as connection:
        connection.sendall(requests)
        answer = b""
        while answer.count(b'"batched":true') < 20:
            piece = connection.recv(65536)
            assert piece, answer
            answer += piece
    chunks = [tsv(1000, 5), tsv(1005, 5)]
    assert client.write(xid, insert, iter(chunks)).ok()["batched"] is True
    coded = client.write(xid, insert, gzip.compress(tsv(2000, 5)), headers={"Content-Encoding": "gzip"}).ok()
    assert coded["batched"] is True
    client.prepare(xid).ok()
    client.commit(xid).ok()
    assert keys(engine, table) == ["215", "215"]


def test_the_clickhouse_endpoint(engine, node, client, xid, table, insert):
    client.begin(xid, batch=True).ok(201)
    ask(node.url, query=insert, chxa_txn=xid, body=tsv(0, 10)).ok()
    ask(node.url, chxa_txn=xid, body=(insert + "\n").encode() + tsv(10, 10)).ok()
    ask(node.url, chxa_txn=xid, body=f"INSERT INTO {table} VALUES ('2024-01-01', 20, 'x')").ok()
    ask(node.url, query=f"INSERT INTO {table} FORMAT JSONEachRow", chxa_txn=xid, body=b'{"day":"2024-01-01","key":21}').ok()
    assert ask(node.url, query=insert, body=tsv(22, 1)).ok()  # a transaction of its own
    client.commit(xid).ok()
    assert keys(engine, table) == ["23", "23"]


@pytest.mark.parametrize("most", [{"batches_max": 2}, {"clickhouse_connections_max": 2, "scratch_tables_max": 1}], ids=min)
@pytest.mark.slow
def test_little_room(engine, start_node, store_name, xid, most):
    """INSERTs that stay open must not keep the others out."""
    node = start_node(engine, store_name, batch_idle_ms=50, batch_age_ms=300, **most)
    client = Client(node.url)
    tables = [engine.make(f"few{n}", COLUMNS, DEFINITION) for n in range(3)]
    began = time.monotonic()

    def work(number):
        name = f"{xid}.{number}"
        client.begin(name, batch=number % 2 == 0).ok(201)
        for n in range(3):
            for table in tables:
                client.write(name, f"INSERT INTO {table} FORMAT TSV", tsv(number * 1000 + n * 10, 10)).ok()
        client.commit(name).ok()

    at_once(8, work)
    assert time.monotonic() - began < 60
    for table in tables:
        assert keys(engine, table) == ["240", "240"]


@pytest.mark.slow
def test_little_memory(engine, start_node, store_name, xid):
    """Bodies that wait for an INSERT leave it the memory to begin with."""
    node = start_node(engine, store_name, body_memory_bytes_max=16 << 20, batch_idle_ms=2000)
    client = Client(node.url)
    table = engine.make("t", COLUMNS, DEFINITION)
    text = "x" * 1000
    began = time.monotonic()

    def work(number):
        name = f"{xid}.{number}"
        client.begin(name, batch=True).ok(201)
        for n in range(2):
            client.write(name, f"INSERT INTO {table} FORMAT TSV", tsv(number * 10000 + n * 1000, 990, text)).ok()
        client.commit(name).ok()

    at_once(24, work)
    assert time.monotonic() - began < 40
    assert keys(engine, table) == ["47520", "47520"]
    answer = ask(node.url, method="GET", path="/metrics").ok().body.decode()
    assert re.search(r"^chxa_body_memory_bytes 0$", answer, re.M), re.findall(r"^chxa_body_memory.*", answer, re.M)


def test_a_stop_stages_what_was_answered(engine, start_node, store_name, xid, insert):
    node = start_node(engine, store_name, batch_idle_ms=20000, batch_age_ms=3_600_000)
    client = Client(node.url)
    client.written(xid, insert, tsv(0, 10), batch=True)
    began = time.monotonic()
    assert node.stop() == 0
    assert time.monotonic() - began < 19  # it did not wait for the batch to be idle
    node.start()
    client = Client(node.url)
    assert len(client.get(xid).ok()["writes"]) == 1
    client.prepare(xid).fails("ROLLBACK_ONLY")  # nobody knows that all of them are there
    client.rollback(xid).ok()


def test_its_time_is_over_while_an_insert_is_open(engine, start_node, store_name, xid, table, insert):
    node = start_node(engine, store_name, kind=Skipping)
    client = Client(node.url)
    client.written(xid, insert, tsv(0, 1), batch=True, timeout_ms=300_000)
    node.skip(301)
    n = 1
    while (answer := client.write(xid, insert, tsv(n, 1))).status == 200:
        n += 1
        time.sleep(0.02)
    answer.fails("WRONG_STATE")
    until(lambda: client.get(xid).ok()["state"] == "Aborted")
    assert engine.count(table) == 0 and engine.staged_parts() == []


def test_begun_again(engine, client, xid, table, insert):
    """The same id a second time: nothing of the first is known."""
    for first in (0, 100):
        client.begin(xid, batch=True).ok(201)
        answer = client.write(xid, insert, tsv(first, 10), write_id="same").ok()
        assert answer["replay"] is False
        client.rollback(xid).ok()
        client.request("DELETE", client.path(xid)).ok((200, 204))
    client.begin(xid, batch=False).ok(201)
    assert "batched" not in client.write(xid, insert, tsv(0, 10), write_id="same").ok().json
    client.commit(xid).ok()
    assert engine.count(table) == 10


def test_what_a_begin_may_say(client, xid):
    client.begin(xid, batch="yes").fails("INVALID_REQUEST")
    client.begin(xid, batch=None).fails("INVALID_REQUEST")
    assert client.begin(xid).ok(201).json.get("batch") in (None, False)
    assert client.begin(xid, batch=True).ok().json.get("batch") in (None, False)


def test_rolled_back_among_writes(engine, client, xid, table, insert):
    """Writers that do not know of it: each is answered, and nothing stays."""
    client.begin(xid, batch=True).ok(201)
    codes = []

    def work(number):
        if number == 0:
            time.sleep(0.05)
            client.rollback(xid).ok()
            return
        for n in range(40):
            answer = client.write(xid, f"{insert}{' ' * (number % 3)}", tsv(number * 1000 + n, 1))
            codes.append(answer.code)
            if answer.code:
                break

    at_once(6, work)
    assert set(codes) <= {None, "WRONG_STATE", "ROLLBACK_ONLY"}, codes
    assert engine.count(table) == 0 and engine.staged_parts() == []


def test_one_table_stays_in_order(engine, client, xid):
    """Statements that differ, ordinary writes and batched ones, one after the other: the last row of a key wins."""
    table = engine.make("r", COLUMNS, "ENGINE = ReplacingMergeTree PARTITION BY day ORDER BY key")
    client.begin(xid, batch=True).ok(201)
    heads = (f"INSERT INTO {table} FORMAT TSV", f"INSERT INTO {table} (day, key, text) FORMAT TSV", f"insert into {table} format CSV")
    for n in range(60):
        head = heads[n * 7 % 5 % 3]
        body = tsv(1, 1, f"n{n}")
        client.write(xid, head, body.replace(b"\t", b",") if "CSV" in head else body, max_threads=str(1 + n % 2)).ok()
        if n % 13 == 0:
            client.write(xid, f"INSERT INTO {table} VALUES", f"('2024-01-01', 1, 'n{n}')".encode()).ok()
    client.commit(xid).ok()
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    assert engine.value(f"SELECT text FROM {table}") == "n59"


def test_concurrent_mix_in_one_transaction(engine, start_node, store_name, xid, table, insert):
    """Ordinary writes come to their turn although others batch all the time, and no batch ends by itself."""
    client = Client(start_node(engine, store_name, batch_idle_ms=20000, batch_age_ms=3_600_000).url)
    client.begin(xid, batch=True).ok(201)
    stop = threading.Event()
    rows = []

    def work(number):
        if number:
            n = 0
            while not stop.is_set():
                client.write(xid, insert, tsv(number * 100000 + n, 1)).ok()
                rows.append(1)
                n += 1
            return
        try:
            for n in range(4):
                client.write(xid, f"INSERT INTO {table} VALUES", f"('2024-01-01', {n}, 'alone')".encode()).ok()
                rows.append(1)
        finally:
            stop.set()

    at_once(5, work)
    client.commit(xid).ok()
    assert keys(engine, table) == [str(len(rows))] * 2


def test_who_does_not_wait_hears_of_it(engine, client, xid, insert):
    """A commit that is answered 202 at once, and asked again: not 202 for ever."""
    client.written(xid, insert, b"2024-01-01\tno number\tx\n", batch=True)
    until(lambda: (answer := client.commit(xid, wait_ms=0)).status != 202 and answer).fails("ROLLBACK_ONLY")
    client.prepare(xid, wait_ms=0).fails("ROLLBACK_ONLY")
    client.rollback(xid).ok()
