# SPDX-License-Identifier: Apache-2.0
"""kafka-connect-chxa in a real worker, with a real broker: killed workers, a node that is away, every kind of record."""

import pytest
from conftest import JAVA, JVM, JavaServer, compile_programs, resolve, run
from rest import Client, until


class Worker(JavaServer):
    """A standalone worker with one connector."""

    name = "connect"

    def __init__(self, folder, classpath, broker, jar, node, engine, **connector):
        super().__init__(folder, classpath)
        plugins = self.folder / "plugins"
        plugins.mkdir()
        (plugins / jar.name).symlink_to(jar)
        self.write("worker", {
            "bootstrap.servers": broker.address,
            "listeners": f"http://127.0.0.1:{self.port}",
            "plugin.path": plugins,
            "plugin.discovery": "service_load",  # scanning all classes takes longer than a test
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter.schemas.enable": "false",
            "offset.storage.file.filename": self.folder / "offsets",
            "consumer.session.timeout.ms": 6000,  # a killed worker's partitions are free after that
            "consumer.heartbeat.interval.ms": 1000,
        })
        self.write("connector", {
            "name": "orders",
            "connector.class": "chxa.connect.ChxaSinkConnector",
            "chxa.url": node.url,
            "database": engine.database,
            "sink.commit.interval.ms": 300,
            **{key.replace("__", "."): value for key, value in connector.items()},
        })

    def write(self, name, properties):
        (self.folder / f"{name}.properties").write_text("".join(f"{key}={value}\n" for key, value in properties.items()))

    def command(self):
        files = [self.folder / f"{name}.properties" for name in ("worker", "connector")]
        return self.java("org.apache.kafka.connect.cli.ConnectStandalone", *files)


@pytest.fixture(scope="session")
def classpath():
    return compile_programs("connect", resolve("connect.xml", "connect"))


@pytest.fixture
def start_worker(classpath, broker, jars, node, engine, tmp_path):
    started = []

    def start(**connector):
        started.append(Worker(tmp_path / "worker", classpath, broker, jars["connect"], node, engine, **connector))
        return started[-1].start()

    yield start
    for worker in started:
        worker.stop()


def unfinished(node):
    return {record["xid"] for record in Client(node.url).list(unfinished=1).ok()["transactions"]}


@pytest.mark.slow
def test_faults(engine, node, feed, start_worker):
    """The worker is killed while rows are staged, and after a commit; chxad is killed and comes back."""
    table = engine.make("t", "n Int64, s String", "ENGINE = MergeTree ORDER BY n")
    topic = f"faults{engine.database}"
    feed(topic, ({"n": n, "s": f"event {n}"} for n in range(20_000)))
    worker = start_worker(topics=topic, table="t", tasks__max=2)
    until(lambda: engine.count(table) > 0, worker.log_tail, 100)
    worker.kill()
    feed(topic, ({"n": n, "s": f"event {n}"} for n in range(20_000, 60_000)))
    left = unfinished(node)
    worker.start()
    # Its own transaction, not one that was left: Kafka lets a group wait for minutes for a member that died while it joined.
    until(lambda: unfinished(node) - left or engine.count(table) > 50_000, worker.log_tail, 100)
    worker.kill()
    worker.start()
    until(lambda: engine.count(table) >= 20_000, worker.log_tail, 100)
    node.kill()
    feed(topic, ({"n": n, "s": f"event {n}"} for n in range(60_000, 80_000)))
    node.start()
    until(lambda: engine.count(table) >= 80_000, worker.log_tail, 100)
    worker.stop()
    assert engine.rows(f"SELECT count(), uniqExact(n), sum(n) FROM {table}") == [["80000", "80000", str(sum(range(80_000)))]]
    offsets = [Client(node.url).sink(f"orders:{topic}:{i}").ok()["checkpoint"]["meta"]["next"] for i in range(3)]
    assert sum(offsets) == 80_000
    assert not unfinished(node)

# ClickHouse's type, a JSON value, and what ClickHouse shows then
TYPES = [
    ("Bool", True, "true"), ("UInt8", True, "1"), ("Int8", -128, "-128"), ("Int64", "-9223372036854775808", "-9223372036854775808"),
    ("UInt64", "18446744073709551615", "18446744073709551615"), ("Int128", 5, "5"), ("Float32", 1.5, "1.5"), ("Float64", 2, "2"),
    ("Decimal(18, 2)", 12.34, "12.34"), ("Decimal(38, 10)", "0.0000000001", "0.0000000001"), ("String", "Grüße", "Grüße"), ("String", 42, "42"),
    ("String", {"a": [1, None, "x\"y"]}, '{"a":[1,null,"x\\\\"y"]}'), ("LowCardinality(Nullable(String))", None, "\\N"), ("FixedString(3)", "abc", "abc"),
    ("UUID", "61f0c404-5cb3-11e7-907b-a6006ad3dba0", "61f0c404-5cb3-11e7-907b-a6006ad3dba0"), ("IPv4", "10.0.0.1", "10.0.0.1"),
    ("IPv6", "2001:db8::1", "2001:db8::1"), ("Enum8('a' = 1, 'b' = 2)", "b", "b"), ("Enum8('a' = 1, 'b' = 2)", 1, "a"),
    ("Date", "2026-12-18", "2026-12-18"), ("Date", 1, "1970-01-02"), ("Date32", "1925-01-01", "1925-01-01"),
    ("DateTime", 1, "1970-01-01 00:00:01"), ("DateTime('Asia/Tokyo')", "2026-12-18T00:00:00Z", "2026-12-18 09:00:00"),
    ("DateTime64(3, 'Asia/Tokyo')", "2026-12-18 09:00:00.123", "2026-12-18 09:00:00.123"), ("DateTime64(6)", 1_718_000_000_500_000, "2024-06-10 06:13:20.500000"),
    ("Array(Nullable(Int32))", [1, None], "[1,NULL]"), ("Map(String, Int64)", {"k": 1}, "{'k':1}"),
    ("Tuple(a Int32, b String)", {"b": "x", "a": 1}, "(1,'x')"), ("Tuple(Float64, Float64)", [1, 2], "(1,2)"),
    ("JSON", {"a": 1}, '{"a":1}'), ("Int32 DEFAULT 7", None, "7"),
]


def test_records(engine, node, broker, feed, start_worker, classpath):
    """Maps without a schema. What does not fit goes to Connect's dead letter queue; a tombstone is nothing.

    A transform gives the records another topic. They stay with the partition that they are from.
    """
    columns = ", ".join(f"c{i} {row[0]}" for i, row in enumerate(TYPES))
    topic = f"records{engine.database}"
    table = engine.make(topic, f"{columns}, missing String DEFAULT 'none', n Int64", "ENGINE = MergeTree ORDER BY n")
    good = {f"c{i}": row[1] for i, row in enumerate(TYPES)}
    feed(topic, [{**good, "n": 1}, {"n": "one"}, "", {"n": 2, "other": 1}, {"n": 3}, '"text"', {"n": 4, "c8": 12.345}])
    worker = start_worker(
        topics=topic, errors__tolerance="all", errors__deadletterqueue__topic__name=f"{topic}-dead",
        errors__deadletterqueue__topic__replication__factor=1, errors__deadletterqueue__context__headers__enable="true",
        transforms="route", transforms__route__type="org.apache.kafka.connect.transforms.RegexRouter",
        transforms__route__regex=".*", transforms__route__replacement="elsewhere", sink__unknown__fields="fail",
    )
    until(lambda: engine.count(table) == 2, worker.log_tail, 100)
    seen = engine.query(f"SELECT * FROM {table} WHERE n = 1 FORMAT TSV").rstrip("\n").split("\t")
    assert dict(enumerate(seen)) == {**{i: row[2] for i, row in enumerate(TYPES)}, len(TYPES): "none", len(TYPES) + 1: "1"}
    worker.stop()
    dead = run([*JVM, "-cp", classpath, "Dead", broker.address, f"{topic}-dead", 4], timeout=60)
    for reason in ("column n, Int64", "column c8, Decimal(18, 2)", "the table has no column for [other]", "not a record with fields"):
        assert reason in dead, dead


@pytest.mark.slow
def test_the_manuals_way_to_drop_tombstones(engine, feed, start_worker):
    section = (JAVA / "connect" / "README.md").read_text().split("### Tombstones")[1]
    lines = section.split("```properties\n")[1].split("```")[0].splitlines()
    table, topic = engine.make("t", "n Int64", "ENGINE = ReplacingMergeTree ORDER BY n"), f"keyed{engine.database}"
    feed(topic, [record for n in range(20) for record in ("", {"n": n})])
    worker = start_worker(topics=topic, table="t", **dict(line.split("=") for line in lines))
    until(lambda: engine.count(table) == 20, worker.log_tail, 100)


@pytest.mark.slow
def test_records_with_a_schema(engine, node, feed, start_worker):
    """Structs, as Avro's converter makes them, into the table that a topic is given. What does not fit ends the task."""
    table = engine.make("t", "id Int64, price Decimal(10, 2), at DateTime64(3), tags Array(String), pos Tuple(y Float64, x Float64)",
                        "ENGINE = MergeTree ORDER BY id")
    topic = f"structs{engine.database}"
    fields = [
        {"field": "id", "type": "int32"}, {"field": "price", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}},
        {"field": "at", "type": "int64", "name": "org.apache.kafka.connect.data.Timestamp"},
        {"field": "tags", "type": "array", "items": {"type": "string"}},
        {"field": "pos", "type": "struct", "fields": [{"field": "x", "type": "double"}, {"field": "y", "type": "double"}]},
    ]
    payload = {"id": 1, "price": "BNI=", "at": 1500, "tags": ["a"], "pos": {"x": 1.0, "y": 2.0}}
    envelope = {"schema": {"type": "struct", "fields": fields}, "payload": payload}
    feed(topic, [envelope])
    worker = start_worker(
        topics=topic, topic2table=f"{topic}=t", value__converter="org.apache.kafka.connect.json.JsonConverter", value__converter__schemas__enable="true",
        sink__compression="gzip", sink__write__mode="first", sink__settings__max_insert_threads=1,
    )
    until(lambda: engine.count(table) == 1, worker.log_tail, 100)
    assert engine.query(f"SELECT * FROM {table}") == "1\t12.34\t1970-01-01 00:00:01.500\t['a']\t(2,1)\n"
    feed(topic, [{"schema": {"type": "struct", "fields": [{"field": "other", "type": "int32"}]}, "payload": {"other": 1}}])
    until(lambda: "the table has no column for [other]" in worker.log_tail(200), worker.log_tail, 100)
    assert engine.count(table) == 1
