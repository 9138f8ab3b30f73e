# SPDX-License-Identifier: Apache-2.0
"""ClickHouse cannot write. It then sends an answer that it could not buffer as a 200 without a body."""

import pytest

import servers
from full_disk import Disk
from rest import Client, until
from tables import Engine

pytestmark = pytest.mark.versions


@pytest.fixture
def full(home, lab, engine_name):
    kind = servers.ClickHouse18 if engine_name == "18.16" else servers.ClickHouse26
    server = kind(home / "clickhouse", lab.zookeeper if engine_name == "18.16" else None)
    disk = Disk(home / "full", server)
    engine = Engine(server.start(), "db_full")
    engine.create()
    yield engine, disk
    disk.free()
    server.kill()


@pytest.mark.parametrize("engine_name", ["26.12"])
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


@pytest.mark.slow
@pytest.mark.parametrize(
    ("engine_name", "kind", "fsync"),
    [
        ("18.16", "MergeTree", "false"),
        ("18.16", "ReplicatedMergeTree('/full/t', 'r')", "true"),
        ("26.12", "MergeTree", "true"),
    ],
)
def test_a_part_that_is_attached_on_a_full_disk(full, start_node, kind, fsync):
    """The ATTACH of 18.16 writes columns.txt anew, and succeeds if that fails. At its start, it removes such a part."""
    engine, disk = full
    table = engine.make("t", "k UInt64", f"ENGINE = {kind} ORDER BY k")
    client = Client(start_node(engine, "sqlite", fsync=fsync).url)
    client.prepared("prepared", table, b"1\n")
    disk.fill(engine.server.folder / "data")
    assert client.commit("prepared")["state"] in ("Committed", "Committing")
    disk.free()
    until(lambda: client.commit("prepared").status == 200, lambda: client.get("prepared"))
    engine.server.stop()
    engine.server.start()
    assert engine.value(f"SELECT k FROM {table}") == "1"


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["18.16"])
@pytest.mark.parametrize("place", ["metadata", "data"], ids=["scratch table", "rows"])
def test_a_write_on_a_full_disk_may_be_repeated(full, start_node, place):
    """This server reports a failed write, which the builds of chDB overlook."""
    engine, disk = full
    table = engine.make("t", "k UInt64", "ENGINE = MergeTree ORDER BY k")
    client, insert = Client(start_node(engine, "sqlite").url), f"INSERT INTO {table} FORMAT TSV"
    assert client.begin("open").status == 201
    disk.fill(engine.server.folder / "data" / place)
    refusal = client.write("open", insert, b"1\n", write_id="w")
    assert refusal.error["retryable"] and "No space left" in refusal.error["message"], refusal
    disk.free()
    client.write("open", insert, b"1\n", write_id="w").ok()
    client.commit("open").ok()
    assert engine.value(f"SELECT k FROM {table}") == "1"
