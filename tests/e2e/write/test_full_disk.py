# SPDX-License-Identifier: Apache-2.0
"""ClickHouse cannot write. It then sends an answer that it could not buffer as a 200 without a body."""

import pytest

import servers
from full_disk import Disk
from rest import Client, until
from tables import Engine

pytestmark = [pytest.mark.parametrize("engine_name", ["26.7"]), pytest.mark.versions]


@pytest.fixture
def full(home, engine_name):
    server = servers.ClickHouse26(home / "clickhouse")
    disk = Disk(home / "full", server)
    engine = Engine(server.start(), "db_full")
    engine.create()
    yield engine, disk
    disk.free()
    server.kill()


def test_a_full_disk(full, start_node):
    engine, disk = full
    table = engine.make("t", "k UInt64", "ENGINE = MergeTree ORDER BY k")
    client, insert = Client(start_node(engine, "sqlite").url), f"INSERT INTO {table} FORMAT TSV"
    client.prepared("prepared", table, b"1\n")
    client.written("open", table, b"2\n")
    disk.fill(engine.server.folder / "data" / "tmp")
    client.commit("prepared").ok()
    client.write("open", insert, b"3\n").ok()
    disk.free()

    disk.fill(engine.server.folder / "data")
    refusal = client.write("open", insert, b"4\n")
    assert refusal.error["retryable"] and "disk is not full" in refusal.error["message"], refusal
    client.prepare("open").ok()
    assert client.commit("open")["state"] in ("Committed", "Committing")  # the ATTACH of 25.8 writes a small file
    disk.free()
    until(lambda: client.commit("open").status == 200, lambda: client.get("open"))
    assert engine.value(f"SELECT k FROM {table} ORDER BY k").split() == ["1", "2", "3"]
