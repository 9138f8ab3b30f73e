# SPDX-License-Identifier: Apache-2.0
"""A write that waits behind slow ones shows for which limit it waits."""

import contextlib

import pytest

from advised import Operator
from rest import Client, read_response, until

COLUMNS, DEFINITION = "k UInt32", "ENGINE = MergeTree ORDER BY k"

pytestmark = pytest.mark.usefixtures("only_26")


@pytest.mark.parametrize("connections, uploads", [(4, 3), pytest.param(64, 48, marks=pytest.mark.slow)])
def test_the_limit_is_named(engine, start_node, table, connections, uploads):
    node = start_node(engine, "sqlite", clickhouse_connections_max=connections)
    client, tool = Client(node.url), Operator(node.url)
    limit = f"waits for one of {uploads} uploads (clickhouse_connections_max)"
    with contextlib.ExitStack() as stack:
        streams = {}
        for xid in (f"x{number}" for number in range(uploads + 2)):
            client.begin(xid).ok(201)
            streams[xid] = stack.enter_context(client.raw())
            target = client.path(xid, "writes", query=f"INSERT INTO {table} FORMAT TSV")
            streams[xid].sendall(f"POST {target} HTTP/1.1\r\nHost: n1\r\nContent-Length: 4\r\n\r\n1\n".encode())

        def waiting():
            return [xid for xid in streams if limit in (client.get(xid)["progress"] or "")]

        until(lambda: len(waiting()) == 2)
        first, second = waiting()
        assert limit in " ".join(tool("show", first).out.split()) and client.metrics("uploads_waiting") == [2]
        assert limit in " ".join(tool("doctor", exit=7).out.split())
        assert node.log_tail(1000).count("a write waits for others to end") == 1

        client.rollback(second).ok()
        assert read_response(streams.pop(second)).status == 409
        running = next(xid for xid in streams if xid != first)
        streams[running].sendall(b"2\n")
        read_response(streams[running]).ok()
        until(lambda: not waiting())
        others = [stream for xid, stream in streams.items() if xid != running]
        for stream in others:  # all at once, for ClickHouse gives up rows that pause for 30 seconds
            stream.sendall(b"2\n")
        for stream in others:
            read_response(stream).ok()
        for xid in streams:
            client.commit(xid).ok()
    assert engine.count(table) == 2 * (uploads + 1) and client.metrics("uploads_waiting") == [0]
    tool("doctor")
