# SPDX-License-Identifier: Apache-2.0
"""Writes that are sent again in bulk: many of a committed transaction, and one that unpacks to many MiB."""

import pytest

from clickhouse_http import packed

WRITES = 10


def reads(client):
    return sum(client.metrics('store_operations_total{kind="get",'))


@pytest.fixture
def insert(engine):
    return f"INSERT INTO {engine.make('t', 's String', 'ENGINE = MergeTree ORDER BY tuple()')} FORMAT TSV"


def load(client, xid, insert, text):
    client.begin(xid).ok(201)
    for number in range(WRITES):
        client.write(xid, insert, f"{text}\n" * (number + 1), f"w{number}").ok()
    client.commit(xid).ok()


@pytest.mark.both_pairs
def test_the_writes_are_read_once(engine, client, xid, insert):
    load(client, xid, insert, "old")
    before = reads(client)
    for number in range(WRITES):
        answer = client.write(xid, insert, "old\n" * (number + 1), f"w{number}").ok()
        assert (answer["replay"], answer["write_id"], answer["rows"]) == (True, f"w{number}", number + 1)
    assert reads(client) - before <= 2  # the commit's clean-up may still hold the transaction at first
    client.write(xid, insert, "new\n", "w0").fails("WRITE_ID_REUSED")
    client.write(xid, insert, "new\n", "unknown").fails("WRONG_STATE")

    client.forget(xid).ok()
    client.write(xid, insert, "old\n", "w0").fails("TXN_NOT_FOUND")
    load(client, xid, insert, "new")  # the same id, with as many versions
    client.write(xid, insert, "old\n", "w0").fails("WRITE_ID_REUSED")
    assert client.write(xid, insert, "new\n", "w0").ok()["replay"]
    assert engine.count(engine.table("t")) == WRITES * (WRITES + 1)


@pytest.mark.sample(2)
@pytest.mark.parametrize("packing", ["zstd", "gzip", "lz4"])
def test_a_compressed_body_is_compared_to_its_end(engine, client, xid, insert, packing):
    def write(last):
        headers, _, body = packed(packing, (b"x" * 4095 + b"\n") * 4096 + last)
        return client.write(xid, insert, body, "w", headers)

    client.begin(xid).ok(201)
    assert [write(b"a\n").ok()["replay"] for _ in range(2)] == [False, True]
    write(b"b\n").fails("WRITE_ID_REUSED")
    client.commit(xid).ok()
    assert engine.count(engine.table("t")) == 4097
