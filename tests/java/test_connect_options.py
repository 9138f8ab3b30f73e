# SPDX-License-Identifier: Apache-2.0
"""The Connect sink's options, those of ClickHouse's own sink among them; its metrics; its archive."""

import io
import json
import re
import zipfile

import pytest

from certificates import Authority
from conftest import JAVA
from connect_driver import BY_N, DriverError, connect  # noqa: F401

# Of ClickHouse/clickhouse-kafka-connect 1.5.0, each with a value that asks for something.
OFFICIAL = {
    "hostname": "chxad",
    "port": 8124,
    "ssl": "false",
    "database": "shop",
    "username": "",
    "password": "",
    "topic2TableMap": "a=b, c = d",
    "clickhouseSettings": "max_threads=1,insert_quorum=2",
    "exactlyOnce": "true",
    "timeoutSeconds": 30,
    "retryCount": 3,
    "tableRefreshInterval": 60,
    "suppressTableExistenceException": "true",
    "customInsertFormat": "true",
    "insertFormat": "CSV",
    "proxyType": "HTTP",
    "proxyHost": "proxy",
    "proxyPort": 3128,
    "zkPath": "/k",
    "zkDatabase": "state",
    "keeperOnCluster": "c",
    "enableDbTopicSplit": "true",
    "dbTopicSplitChar": ".",
    "dateTimeFormats": "a=yyyy-MM-dd HH:mm;b=dd.MM.yyyy",
    "bypassRowBinary": "true",
    "bypassSchemaValidation": "true",
    "bypassFieldCleanup": "true",
    "ignorePartitionsWhenBatching": "true",
    "bufferCount": 1000,
    "bufferFlushTime": 500,
    "clickhouseClientInsertTimeoutMs": 1000,
    "reportInsertedOffsets": "true",
    "debeziumCDCEnabled": "true",
    "auto.evolve.ddl.refresh.retries": 3,
    "client_version": "V2",
    "auto.evolve": "true",
    "auto.evolve.struct.to.json": "",
    "clusterName": "c",
}
# With a word of what to do instead.
REFUSED = {
    "tolerateStateMismatch": ("true", "/offsets"),
    "jdbcConnectionProperties": ("?sslmode=NONE", "ssl.truststore.location"),
    "ssl_socket_sni": ("x", "chxa.url"),
}
WRONG = {
    "chxa.url": "nonsense",
    "sink.commit.interval.ms": -1,
    "name": "my orders",
    "topic2table": "a",
    "sink.quorum": -1,
    "sink.unknown.fields": "maybe",
    "hostname": "http://chxad",
    "proxyType": "SOCKS",
    "dateTimeFormats": "a={",
    "clickhouseSettings": "insert_quorum=auto",
    "ssl": "true",
    "auto.evolve": "yes",
    "sink.buffer.bytes": 1,
}


def test_validation(connect):
    def errors(config):
        found = connect.send(
            "validate", config={"name": "orders", **{key: str(value) for key, value in config.items()}}
        )
        assert set(config) <= set(found) | {"name"}
        return {key: messages for key, messages in found.items() if messages}

    assert errors(OFFICIAL) == {}
    for key, (value, instead) in REFUSED.items():
        assert instead in errors({**OFFICIAL, key: value})[key][0]
    for key, value in WRONG.items():
        assert list(errors({"chxa.url": "http://chxad:8124", key: value})) == [key]
    assert list(errors({})) == ["chxa.url"]


def test_manual_has_every_key(connect):
    manual = (JAVA / "connect" / "README.md").read_text()
    assert [key for key in connect.send("validate", config={}) if not re.search(f"`{re.escape(key)}[`=]", manual)] == []


def test_official_configuration(engine, node, connect):
    """With its keys, the transformed topic names the table, and bad records are skipped without a queue."""
    table = engine.make("orders", "n Int64, at DateTime64(3), price Decimal(9, 1), s String DEFAULT 'none'", BY_N)
    host, port = node.address.split(":")
    options = {
        "chxa.url": None,
        "database": None,
        "sink.commit.interval.ms": None,
        "errors.deadletterqueue.topic.name": None,
        "sink.unknown.fields": "skip",
        "sink.exact.numbers": "false",
        "hostname": host,
        "port": port,
        "ssl": "false",
        "username": "",
        "exactlyOnce": "true",
        "bufferFlushTime": 100,
        "enableDbTopicSplit": "true",
        "dbTopicSplitChar": ".",
        "topic2TableMap": "sales = orders",
        "suppressTableExistenceException": "true",
        "dateTimeFormats": "at=dd.MM.yyyy HH:mm",
        "clickhouseSettings": "input_format_defaults_for_omitted_fields=0",
        "transforms": "route",
        "test.route": "to",
    }
    to = f"{engine.database}.sales"
    connect.load(
        node,
        [
            {"to": to, "n": 1, "at": "10.06.2024 06:13", "price": 1.25, "other": 1},
            {"to": to, "n": "bad"},
            {"to": f"{engine.database}.missing", "n": 2},
        ],
        options,
    )
    assert engine.query(f"SELECT * FROM {table}") == "1\t2024-06-10 06:13:00.000\t1.2\t\n"


def test_own_configuration(engine, node, connect):
    """The original topic names the table, and an unknown field is an error, unless options say otherwise."""
    table = engine.make("b", "n Int64", BY_N)
    options = {"topic2table": "t = b", "transforms": "route", "test.route": "to"}
    assert list(connect.load(node, [{"to": "x", "n": 0}, {"to": "x", "n": 1, "other": 1}], options)) == [1]
    connect.load(node, [{"to": "x", "n": 2, "other": 1}], {**options, "sink.unknown.fields": "skip"})
    assert engine.rows(f"SELECT n FROM {table} ORDER BY n") == [["0"], ["2"]]


def test_trust_store(engine, start_node, connect, home):
    table = engine.make("t", "n Int64", BY_N)
    authority = Authority(home)
    certificate, key = authority.issue()
    node = start_node(engine, "sqlite", tls_certificate=certificate, tls_key=key)
    with pytest.raises(DriverError, match="certification path"):
        connect.start(node)
    with pytest.raises(DriverError, match="cannot use the trust store"):
        connect.start(node, {"ssl.truststore.location": home / "missing.pem"})
    connect.load(node, [{"n": 1}], {"ssl.truststore.location": authority.certificate})
    assert engine.count(table) == 1


def test_metrics(engine, node, connect):
    engine.make("t", "n Int64", BY_N)
    connect.append([{"n": 1}, {"n": 2}, {"x": 1}, None])
    task = connect.start(node, {"errors.deadletterqueue.topic.name": "dead", "chxa.task": 3})
    task.finish()
    bean = connect.send("metrics")["chxa:type=sink-task,connector=orders,task=3"]
    assert bean.pop("CommitMillis") > 0
    assert bean.pop("Commits") > 0
    assert bean == {
        "ReceivedRecords": 4,
        "InsertedRecords": 2,
        "InsertedBytes": 18,  # as RowBinaryWithDefaults
        "FailedRecords": 1,
        "SkippedRecords": 1,
        "HeuristicCommits": 0,
        "Retries": 0,
        "Partitions": 1,
        "StalledPartitions": 0,
        "BlockedPartitions": 0,
        "BufferedBytes": 0,
    }
    task.send("kill")
    assert connect.send("metrics") == {}


def test_archive(jars):
    name = jars["connect"].stem
    with zipfile.ZipFile(jars["connect"].with_suffix(".zip")) as archive:
        files = {
            path.removeprefix(f"{name}/"): archive.read(path) for path in archive.namelist() if not path.endswith("/")
        }
    monitoring = {"etc/jmx-exporter.yml", "etc/alerts.yml"}
    assert set(files) == {"manifest.json", f"lib/{name}.jar", "doc/README.md", "doc/LICENSE", *monitoring}
    version = json.loads(files["manifest.json"])["version"]
    assert name == f"kafka-connect-chxa-{version}"
    with zipfile.ZipFile(io.BytesIO(files[f"lib/{name}.jar"])) as jar:
        assert f"Implementation-Version: {version}" in jar.read("META-INF/MANIFEST.MF").decode()
        assert jar.read("META-INF/LICENSE") == files["doc/LICENSE"]
        assert all(path.startswith("chxa/connect/") for path in jar.namelist() if path.endswith(".class"))
