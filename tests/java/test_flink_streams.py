# SPDX-License-Identifier: Apache-2.0
"""The DataStream sink: tables that change, mistakes in encoders, mappers, bad rows, batches, several nodes."""

import os
import zipfile

import pytest

from blocked_commits import Blockade
from conftest import JAVA, NEWEST, OLDEST, OPENS, converse
from rest import Client
from tables import Engine


@pytest.fixture
def streams(classes, flink):
    """streams(nodes, engines, methods…): runs methods of Streams.java in one JVM."""

    def call(nodes, engines, *methods, steps=None, version=NEWEST):
        program = [*OPENS, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", f"{classes}:{flink(version)}"]
        urls = ",".join(node.url for node in nodes)
        return converse([*program, "Streams", urls, engines[0].database, *methods], engines, steps)

    return call


@pytest.mark.slow
@pytest.mark.big
@pytest.mark.parametrize("version", [OLDEST, NEWEST])
def test_one_node(streams, engine, node, version):
    streams([node], [engine], "encoderAndChangedType", "encoderAndHarmlessChanges", "encoderWithMistakes", "mapper",
            "mapperThatSkipsNames", "badRows", "lines", "manyBatches", "batchInterval", "whatCannotPass",
            version=version)
    assert Client(node.url).list(unfinished=1).ok()["transactions"] == []


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("version", [OLDEST, NEWEST])
def test_many_tables(streams, engine, node, version):
    streams([node], [engine], "missingTable", "manyTables", "tablesShareTheirBuffer", version=version)
    assert Client(node.url).list(unfinished=1).ok()["transactions"] == []


@pytest.mark.slow
@pytest.mark.parametrize("version", [OLDEST, NEWEST])
def test_automatic_mode(streams, engine, node, version):
    streams([node], [engine], "automaticMode", version=version)


@pytest.mark.slow
@pytest.mark.parametrize("version", [OLDEST, NEWEST])
def test_kept_records_count(streams, engine, node, version):
    streams([node], [engine], "largeRecordsWithHandler", version=version)


@pytest.mark.slow
@pytest.mark.parametrize("version", [OLDEST, NEWEST])
def test_blocked_commit_is_loud(streams, engine, node, version):
    blockade = Blockade(engine, node)
    steps = {"block": blockade.begin, "unblock": blockade.end}
    output = streams([node], [engine], "blockedCommit", steps=steps, version=version)
    errors = [line for line in output.splitlines() if "ERROR" in line and "is blocked" in line]
    assert len(errors) == len(blockade.records) == 2
    for line, record in zip(errors, blockade.records, strict=True):
        assert f"chxa show {record['xid']}" in line and record["reason"] in line


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["18.16"])
def test_node_without_proxy(streams, engine, start_node):
    streams([start_node(engine, "sqlite", proxy="none")], [engine], "withoutProxy")
    assert engine.count(engine.table("t")) == 20


@pytest.fixture
def pair(start_pair):
    """Two nodes whose servers have a database of the same name: (engines, nodes)."""
    started, nodes = start_pair()
    engines = [Engine(engine.server, "dbshared") for engine in started]
    for engine in engines:
        engine.create()
    yield engines, nodes
    for engine in engines:
        engine.drop()


@pytest.mark.slow
def test_dead_clickhouse(streams, pair):
    """The job goes on at the other node, without a restart."""
    engines, nodes = pair
    first = engines[0].server

    try:
        streams(nodes, engines, "deadClickHouse", steps={"kill clickhouse": first.kill})
    finally:
        if first.process.poll() is not None:
            first.spawn()
            first.wait_up()
    seen = [[int(n) for (n,) in engine.rows("SELECT n FROM dbshared.t ORDER BY n")] for engine in engines]
    assert seen[0] and seen[1] and seen[0] + seen[1] == list(range(50))


@pytest.mark.slow
def test_quorum(streams, pair):
    engines, nodes = pair
    for number, engine in enumerate(engines):
        path = f"/flink-quorum/{os.getpid()}"
        engine.make("t", "n Int64", f"ENGINE = ReplicatedMergeTree('{path}', 'r{number}') ORDER BY n")
    other = engines[1]
    other.query("SYSTEM STOP FETCHES")
    try:
        streams(nodes[:1], engines, "quorum", steps={"fetch": lambda: other.query("SYSTEM START FETCHES")})
    finally:
        other.query("SYSTEM START FETCHES")
    assert other.count("dbshared.t") == 5


def test_jars(jars):
    """Each has its version and licence. The sink uses a client of its own, and jobs still find the public one."""
    version = (JAVA / "pom.xml").read_text().split("<version>")[1].split("<")[0]
    for name in ("core", "flink", "jdbc", "connect", "pipeline"):
        with zipfile.ZipFile(jars[name]) as jar:
            assert f"Implementation-Version: {version}\r\n" in jar.read("META-INF/MANIFEST.MF").decode(), name
            assert jar.read("META-INF/LICENSE") == (JAVA.parents[1] / "LICENSE").read_bytes(), name
    with zipfile.ZipFile(jars["core"]) as core, zipfile.ZipFile(jars["flink"]) as bundle:
        assert {name for name in core.namelist() if name.endswith(".class")} <= set(bundle.namelist())
        writer = bundle.read("chxa/flink/ChxaWriter.class")
        assert b"chxa/flink/shaded/client/ChxaClient" in writer and b"chxa/client/" not in writer
        assert b"chxa/client/RowBinary" in bundle.read("chxa/flink/RowEncoder.class")
