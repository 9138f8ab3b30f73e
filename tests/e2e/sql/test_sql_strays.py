# SPDX-License-Identifier: Apache-2.0
"""After a BEGIN that chxad could not take, no INSERT of the session goes straight into its table."""

import contextlib
import lzma
import subprocess

import pytest

from proxies import Relay
from rest import Client, split_url, until
from sql_session import Session, insert, keys

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY k"
XZ = {"Content-Encoding": "xz"}

pytestmark = [pytest.mark.parametrize("engine_name", ["25.8"]), pytest.mark.parametrize("implicit", ["false", "true"])]


def assert_bound(session, table):
    session.fails(insert(table, 90), "BEGIN has failed")
    session.run("ROLLBACK", insert(table, 1))


@pytest.mark.sample(1)
def test_a_begin_in_a_request_that_chxad_cannot_take(engine, start_node, table, implicit):
    node = start_node(engine, "sqlite", implicit_transactions=implicit)
    form = '--b\r\nContent-Disposition: form-data; name="query"\r\n\r\nBEGIN TRANSACTION\r\n--b--\r\n'
    texts = (b"BEGIN TRANSACTION", b"BEGIN", b"BEGIN TRANSACTION 'a'", b"SET chxa_begin = 'a'")
    requests = [
        *({"statement": lzma.compress(text), "headers": XZ} for text in texts),
        {"statement": lzma.compress(b""), "headers": XZ, "query": "BEGIN"},
        {"statement": "BEGIN", "chxa_typo": 1},
        {"statement": "BEGIN", "chxa_compact": 2},
        {"statement": f"/* {'x' * 1_500_000} */ BEGIN"},
        {"statement": "/* /* */ */ BEGIN TRANSACTION"},
        {"statement": None, "method": "GET", "query": "BEGIN TRANSACTION"},
        {"statement": form, "headers": {"Content-Type": "multipart/form-data; boundary=b"}},
    ]
    for number, request in enumerate(requests):
        session = Session(node)
        reply = session.send(**request)
        assert "X-Chxa-Error" in reply.headers and b"ROLLBACK" in reply.body, (number, reply)
        assert_bound(session, table)
    assert keys(engine, table) == [1] * len(requests)

    session = Session(node)
    session.fails(insert(table, 90), "chxa_typo", number=36, chxa_typo=1)
    assert session.send(lzma.compress(b"(("), XZ, query=f"INSERT INTO {table} VALUES").status >= 400
    session.fails(None, number=62, method="GET", query="SELECT (")
    session.run(insert(table, 2))


@pytest.mark.slow
def test_a_begin_without_memory(engine, start_node, table, implicit):
    """Each of these bodies needs 32 MiB to be unpacked."""
    node = start_node(engine, "sqlite", implicit_transactions=implicit, body_memory_bytes_max=48 << 20)
    client, session = Client(node.url), Session(node)
    comment, begin = (subprocess.check_output(["zstd", "-q", "--long=25"], input=text) for text in (b"/*", b"BEGIN"))
    with contextlib.closing(client.raw()) as hog:
        hog.sendall(b"POST / HTTP/1.1\r\nHost: x\r\nContent-Encoding: zstd\r\nContent-Length: 99\r\n\r\n")
        hog.sendall(comment[:-1])
        until(lambda: client.metrics("body_memory_bytes")[0] > 32 << 20)
        reply = session.send(begin, {"Content-Encoding": "zstd"})
    assert reply.status == 503 and b"body_memory_bytes_max" in reply.body, reply
    assert_bound(session, table)
    assert keys(engine, table) == [1]


class Outage(Relay):
    is_on = False

    def passed(self, way, data, source, to):
        return not self.is_on and super().passed(way, data, source, to)


@pytest.mark.slow
def test_a_begin_whose_login_cannot_be_checked(engine, start_node, table, implicit):
    with contextlib.closing(Outage(split_url(engine.server.url))) as outage:
        node = start_node(engine, "sqlite", implicit_transactions=implicit, clickhouse=outage.url)
        session = Session(node, user="admin")
        outage.is_on = True
        assert session.send("BEGIN").status == 503
        outage.is_on = False
        assert_bound(session, table)
        node.stop()
    assert keys(engine, table) == [1]
