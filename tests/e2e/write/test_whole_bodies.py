# SPDX-License-Identifier: Apache-2.0
"""The end of the input is not the end of the rows: what breaks off inside its compression leaves nothing, whichever way it comes."""
import pytest
from clickhouse_http import PACKINGS, ask, packed
from fixtures import sqlite as store_name
from rest import Client

PACKED = [name for name in PACKINGS if name != "clear"]
MANY = 30_000


@pytest.fixture
def table(engine):
    return engine.make("t", "n UInt64, s String", "ENGINE = MergeTree ORDER BY n")


def rows(first, n):
    return b"".join(b"%d\trow %d\n" % (i, i) for i in range(first, first + n))


def by_v1(node, xid, statement, body, headers):
    return Client(node.url).write(xid, statement, body, headers=headers)


def by_clickhouse(node, xid, statement, body, headers):
    return ask(node.url, body=body, headers=headers, chxa_txn=xid, query=statement)


def in_chunks(node, xid, statement, body, headers):
    """As libchxa's streams and chxa load send it."""
    return Client(node.url).write(xid, statement, iter([body[:1000], body[1000:]] if body else []), headers=headers)


DOORS = {"v1": by_v1, "v1 in chunks": in_chunks, "clickhouse": by_clickhouse}


@pytest.mark.parametrize("batch", [False, True], ids=["plain", "batched"])
@pytest.mark.parametrize("door", DOORS)
@pytest.mark.sample(1)
def test_only_whole_bodies_are_taken(engine, node, client, table, xid, door, batch):
    client.begin(xid, batch=batch).ok(201)
    statement = f"INSERT INTO {table} FORMAT TSV"
    for number, name in enumerate(PACKED):
        headers, _, body = packed(name, rows(number * MANY, MANY))
        broken = {
            "one byte short": body[:-1],
            "half": body[: len(body) // 2],
            "nothing": b"",
            "rubbish behind": body + b"rubbish",
            "a second one, cut": body + body[:100],
        }
        for how, what in broken.items():
            answer = DOORS[door](node, xid, statement, what, headers)
            assert answer.status in (400, 415), (name, how, answer)
        DOORS[door](node, xid, statement, body, headers).ok()
    client.commit(xid).ok()
    wanted = MANY * len(PACKED)
    assert engine.rows(f"SELECT count(), uniqExact(n) FROM {table}") == [[str(wanted), str(wanted)]]
    assert engine.staged() == []


def test_frames_in_a_row(engine, node, client, table, xid):
    client.begin(xid).ok(201)
    for number, name in enumerate(("gzip", "zstd", "lz4")):
        headers, _, first = packed(name, rows(number * 20, 10))
        body = first + packed(name, rows(number * 20 + 10, 10))[2]
        client.write(xid, f"INSERT INTO {table} FORMAT TSV", body, headers=headers).ok()
    client.commit(xid).ok()
    assert engine.count(table) == 60


@pytest.mark.slow
def test_what_is_packed_is_judged_by_its_rows(client, table, xid):
    """The same rows packed in another way are the same write."""
    client.begin(xid).ok(201)
    for name in PACKINGS:
        headers, _, body = packed(name, rows(0, 100))
        answer = client.write(xid, f"INSERT INTO {table} FORMAT TSV", body, write_id="w", headers=headers).ok()
        assert answer["replay"] is (name != "clear")


@pytest.mark.slow
def test_a_length_is_needed(client, node, table, xid):
    client.begin(xid).ok(201)
    statement = f"INSERT INTO {table} FORMAT TSV"
    paths = [Client.path(xid, "writes", query=statement), Client.path(xid, "writes", query=statement).replace(f"/v1/transactions/{xid}/writes?", f"/?chxa_txn={xid}&")]
    for path in paths:
        with client.raw() as connection:
            connection.sendall(f"POST {path} HTTP/1.1\r\nHost: a\r\n\r\n1\ta\n".encode())
            assert connection.recv(100).startswith(b"HTTP/1.1 411"), path
