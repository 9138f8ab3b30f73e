# SPDX-License-Identifier: Apache-2.0
"""A source that pauses: chxa load outlasts it, and other clients get an error that they retry."""

import gzip
import http.client
import json
import subprocess
import time

import pytest

from rest import split_url
from tool import CHXA, Tool

pytestmark = pytest.mark.usefixtures("only_26")


def lines(first, end):
    return "".join(f"{n}\n" for n in range(first, end)).encode()


def load(node, engine, pieces, pause, *options):
    words = [CHXA, "load", "-t", f"{engine.database}.t", "--format", "CSV", "--txn", "x", *options]
    with subprocess.Popen(words, env=Tool(node.url).environment, stdin=subprocess.PIPE) as tool:
        for number, piece in enumerate(pieces):
            time.sleep(pause * (number > 0))
            tool.stdin.write(piece)
            tool.stdin.flush()
    assert tool.returncode == 0


@pytest.mark.sample(1)
@pytest.mark.parametrize("way", ["text", "gzip", "as-is"])
def test_a_pause_within_a_row(engine, start_node, way):
    node = start_node(engine, "sqlite", http_body_idle_timeout_ms=2500)
    table, data = engine.make("t", "n UInt32", "ENGINE = MergeTree ORDER BY n"), lines(0, 300_000)
    data = gzip.compress(data) if way == "gzip" else data
    options = ["--as-is"] * (way == "as-is") + ["--deadline", "3s"]  # so it cannot send the rows again
    load(node, engine, [data[:-1003], data[-1003:]], 5, *options)
    load(node, engine, [data], 0, *options)
    assert engine.rows(f"SELECT count(), uniqExact(n), max(n) FROM {table}") == [["300000", "300000", "299999"]]


@pytest.mark.slow
def test_a_pause_beyond_the_time_out_of_clickhouse(engine, node, client):
    table, first = engine.make("t", "n UInt32", "ENGINE = MergeTree ORDER BY n"), lines(0, 1_000_000)
    client.begin("other").ok(201)
    other = http.client.HTTPConnection(*split_url(node.url))
    other.putrequest("POST", f"/v1/transactions/other/writes?query=INSERT+INTO+{engine.database}.t+FORMAT+CSV")
    other.putheader("Content-Length", str(len(first) + 2))
    other.endheaders(first)
    load(node, engine, [first, b"1\n"], 36, "--deadline", "3s")
    assert engine.count(table) == 1_000_001
    error = json.load(other.getresponse())["error"]
    assert (error["code"], error["retryable"]) == ("REQUEST_TIMEOUT", True)
    assert "http_receive_timeout" in error["message"]
    client.rollback("other").ok()
