# SPDX-License-Identifier: Apache-2.0
"""A Flink job that was built against a release, with a savepoint of that release, runs on today's jar and chxad."""

import importlib.util
import os
import re

import pytest

import released
import servers
from rest import Client

_spec = importlib.util.spec_from_file_location("java_fixtures", servers.ROOT / "tests" / "java" / "conftest.py")
java = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(java)

ROWS = 100_000


def released_classes(revision, flink):
    """The release's client and Flink sink, as a class path."""
    modules = [released.checkout(revision) / "client" / "java" / name / "src" / "main" for name in ("core", "flink")]
    classes = java.OUT / f"flink-{revision}"
    sources = [source for module in modules for source in module.rglob("*.java")]
    options = ["-J-XX:TieredStopAtLevel=1", "--release", "11", "-proc:none"]  # 11, as in the release's jars
    java.run(["javac", *options, "-d", classes, "-cp", flink, *sources])
    return f"{classes}:{modules[1] / 'resources'}"


def todays_jar():
    if not os.environ.get("CHXA_JAVA_BUILT"):
        java.run(["mvn", "-B", "-q", "package", "-pl", "core,flink"], cwd=java.JAVA)
    return max(java.JAVA.glob("flink/target/flink-connector-chxa-*.jar"), key=lambda jar: jar.stat().st_mtime)


@pytest.mark.big
@pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "zookeeper")])
@pytest.mark.parametrize("revision", released.REVISIONS[1:])  # the first one had no Flink sink
def test_savepoint_with_pending_transactions(revision, engine, store_name, start_node, tmp_path):
    flink = java.resolve("flink.xml", f"flink-{java.NEWEST}", f"-Dflink.version={java.NEWEST}")
    old = released_classes(revision, flink)
    source = servers.ROOT / "tests" / "upgrade" / "Saved.java"
    program = java.compile_programs(f"saved-{revision}", f"{old}:{flink}", source).split(":")[0]
    tables = [engine.make(name, "n Int64, s String", "ENGINE = MergeTree ORDER BY n") for name in ("stream", "sql")]
    address = f"127.0.0.1:{servers.free_port()}"

    def job(sink, *arguments):
        classpath = f"{program}:{sink}:{flink}"
        return java.run([*java.JVM, *java.OPENS, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classpath,
                         "Saved", f"http://{address}", engine.database, ROWS, *arguments])

    node = start_node(engine, store_name, kind=released.kind(revision), listen=address)
    savepoint = job(old, "save", tmp_path.as_uri()).split()[-1]
    pending = Client(node.url).list(state="Prepared").ok()["transactions"]
    # From 0.9.0 on, the sinks of an SQL job with a bounded source have its lineage in their names.
    sinks = {re.sub(r"\.once-\w+", "", record["sink"]) for record in pending}
    assert sinks == {"stream.0", "stream.1", "sql.0", "sql.1"}
    assert [engine.count(table) for table in tables] == [0, 0]
    assert node.stop() == 0

    client = Client(start_node(engine, store_name, listen=address).url)
    job(todays_jar(), "restore", savepoint)
    assert {client.get(record["xid"]).ok()["state"] for record in pending} == {"Committed"}
    for table in tables:
        seen = engine.rows(f"SELECT count(), uniqExact(n), sum(n), countIf(s = 'row ' || toString(n)) FROM {table}")
        assert seen == [[str(ROWS), str(ROWS), str(sum(range(ROWS))), str(ROWS)]]
    assert client.list(unfinished=1).ok()["transactions"] == []
