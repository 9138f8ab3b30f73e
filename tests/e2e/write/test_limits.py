# SPDX-License-Identifier: Apache-2.0
"""Input at and beyond the node's limits gets an answer that says which limit it is."""
import gzip
import json

import pytest

from rest import Client, at_once

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY k"


def test_the_size_of_a_body(engine, store_name, start_node, table, xid):
    node = start_node(engine, store_name, body_bytes_max=1000)
    client, insert, rows = Client(node.url), f"INSERT INTO {table} FORMAT CSV", b"1\n" * 1000
    client.begin(xid).ok(201)
    named = "larger than 1000 bytes (body_bytes_max)"
    assert named in client.write(xid, insert, rows).fails("BODY_TOO_LARGE").error["message"]
    packed = client.write(xid, insert, gzip.compress(rows), headers={"Content-Encoding": "gzip"})
    assert packed.ok()["rows"] == 1000
    connection = client.connect()
    connection.request("POST", "/", f"{insert}\n".encode() + rows, {"X-Chxa-Transaction": xid})
    assert named in connection.getresponse().read().decode()
    connection.close()
    refused = client.request("POST", client.path(xid, "rollback"), b" " * 20000).fails("BODY_TOO_LARGE")
    assert "larger than 16384 bytes" in refused.error["message"]


def test_a_large_zstd_window(client, table, xid):
    # RFC 8878: the magic number, no flags, a window of 2^(10 + 20) bytes, and a last raw block of two bytes.
    frame = bytes.fromhex("28b52ffd 00 a0 110000") + b"1\n"
    insert, headers = f"INSERT INTO {table} FORMAT CSV", {"Content-Encoding": "zstd"}
    client.begin(xid).ok(201)
    refused = client.write(xid, insert, frame, headers=headers).fails("UNSUPPORTED_ENCODING")
    assert refused.error["message"].startswith("decompressing the body needs too much memory")
    assert client.write(xid, insert, frame.replace(b"\xa0", b"\x50"), headers=headers).ok()["rows"] == 1


def test_the_depth_of_meta(client, xid):
    def nested(depth):
        return json.loads("[" * depth + "]" * depth)

    assert "90 levels" in client.begin(xid, meta=nested(91)).fails("INVALID_REQUEST").error["message"]
    assert client.begin(xid, meta=nested(90)).ok(201)["meta"] == nested(90)


def test_the_numbers_of_meta(client, xid):
    meta = b'{"offset":18446744073709551615,"share":0.1,"more":[1.0,1e999,-0,7]}'
    body = b'{"sink": "s", "epoch": 1, "meta": %s}' % meta
    answers = [client.request("PUT", client.path(xid), body).ok(201), client.list(), client.commit(xid)]
    for answer in [*answers, client.get(xid), client.sink("s"), client.sinks()]:
        assert b'"meta":' + meta in answer.body
    connection = client.connect()
    connection.request("GET", "/ui/sinks/s")
    assert b"<pre>%s</pre>" % meta.replace(b'"', b"&#34;") in connection.getresponse().read().replace(b" ", b"")
    connection.close()


@pytest.mark.memory
def test_the_memory_of_a_recover(engine, store_name, start_node):
    most = 32 << 20
    node = start_node(engine, store_name, body_memory_bytes_max=most)
    before = node.memory_peak_bytes()
    for value in (b"{}", b'""', b"0.1"):
        body = b'{"epoch": 1, "commit": [%s]}' % b",".join([value] * 1000000)
        Client(node.url).request("POST", "/v1/sinks/s/recover", body).fails("INVALID_REQUEST")
    assert node.memory_peak_bytes() - before < most


@pytest.mark.slow
def test_the_page_finds_one_among_thousands(engine, start_node):
    """More open transactions come first than the store scans for one page."""
    client = Client(start_node(engine, "sqlite", fsync="false", transactions_max=6000).url)

    def begin(writer):
        connection = client.connect()
        for number in range(1300):
            connection.request("PUT", client.path(f"open:{writer}:{number}"))
            response = connection.getresponse()
            assert (response.status, bool(response.read())) == (201, True)
        connection.close()

    at_once(4, begin)
    client.begin("zz:doubted").ok(201)
    client.prepare("zz:doubted").ok()
    assert b"zz:doubted" in client.request("GET", "/ui/").ok().body
