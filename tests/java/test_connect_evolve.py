# SPDX-License-Identifier: Apache-2.0
"""With auto.evolve, the Connect sink adds a column for each new field, and still writes every record once."""

import random

import pytest

from connect_driver import BY_N, DEAD_LETTERS, Connect, connect  # noqa: F401
from connect_schemas import struct, typed, with_schema
from proxies import Relay
from rest import until
from whole_cluster import as_boss, cluster  # noqa: F401

pytestmark = pytest.mark.usefixtures("only_26")

DATA = "org.apache.kafka.connect.data."
EVOLVE = {"auto.evolve": "true", "test.converter": "schema", "username": "admin"}
TEXT, NUMBER = typed("string", None, "x"), typed("int32", None, 7)
POINT = struct(x=NUMBER, label=TEXT)


def record(n, **fields):
    return with_schema(struct(n=typed("int64", None, n), **fields))


def union(chosen, *others):
    unset = {f"other{i}": ({**schema, "optional": True}, None) for i, (schema, _) in enumerate(others)}
    return struct("io.confluent.connect.avro.Union", chosen=chosen, **unset)


def array(element):
    return typed("array", None, [element[1]], items=element[0])


def columns(engine, name="t"):
    where = f"database = '{engine.database}' AND table = '{name}'"
    return dict(engine.rows(f"SELECT name, type FROM system.columns WHERE {where} ORDER BY position"))


# A field, its column, and what ClickHouse shows for a record with it, and for one without it.
TYPES = [
    *((typed(f"int{bits}", None, -5), f"Nullable(Int{bits})", "-5", "\\N") for bits in (8, 16, 32, 64)),
    (typed("float", None, 0.5), "Nullable(Float32)", "0.5", "\\N"),
    (typed("double", None, 0.1), "Nullable(Float64)", "0.1", "\\N"),
    (typed("boolean", None, value=True), "Nullable(Bool)", "true", "\\N"),
    (TEXT, "Nullable(String)", "x", "\\N"),
    (typed("string", None, None, optional=True), "Nullable(String)", "\\N", "\\N"),
    (typed("bytes", None, "aGk="), "Nullable(String)", "hi", "\\N"),
    (typed("bytes", DATA + "Decimal", "BNI=", parameters={"scale": "2"}), "Nullable(Decimal(38, 2))", "12.34", "\\N"),
    (typed("int32", DATA + "Date", 19884), "Nullable(Date32)", "2024-06-10", "\\N"),
    (typed("int32", DATA + "Time", 45296000), "Nullable(Int64)", "45296000", "\\N"),
    (typed("int64", DATA + "Timestamp", 1718000000123), "Nullable(DateTime64(3))", "2024-06-10 06:13:20.123", "\\N"),
    (array(NUMBER), "Array(Nullable(Int32))", "[7]", "[]"),
    (array(typed("double", None, 0.5)), "Array(Nullable(Float64))", "[0.5]", "[]"),
    (array(typed("boolean", None, value=True)), "Array(Nullable(Bool))", "[true]", "[]"),
    (array(array(TEXT)), "Array(Array(Nullable(String)))", "[['x']]", "[]"),
    (typed("map", None, {"k": 7}, keys=TEXT[0], values=NUMBER[0]), "Map(String, Nullable(Int32))", "{'k':7}", "{}"),
    (union(TEXT, typed("bytes", None, "")), "Nullable(String)", "x", "\\N"),
    (union(typed("bytes", None, "aGk="), TEXT), "Nullable(String)", "hi", "\\N"),
    (union(NUMBER, typed("int64", None, 0)), "Nullable(String)", "7", "\\N"),
    (union(NUMBER, TEXT), "Variant(Int32, String)", "7", "\\N"),
    (POINT, "Nullable(JSON)", '{"label":"x","x":7}', "\\N"),
]


@pytest.mark.both_pairs
@pytest.mark.versions(since="25.8")
def test_types(engine, node, connect):
    """Old records come before and after the new one, in the same batch, and in an earlier one."""
    table = engine.make("t", "n Int64", BY_N)
    connect.append([record(0)])
    task = connect.start(node, {**EVOLVE, "auto.evolve.struct.to.json": "true"})
    task.finish()
    connect.append([record(1), record(2, **{f"f{i}": case[0] for i, case in enumerate(TYPES)}), record(3)])
    task.finish()
    assert list(columns(engine).values())[1:] == [case[1] for case in TYPES]
    assert engine.rows(f"SELECT * FROM {table} ORDER BY n") == [
        [str(n), *(case[2 if n == 2 else 3] for case in TYPES)] for n in range(4)
    ]


@pytest.mark.parametrize("batch", [1, 100])
def test_versions_in_any_order(engine, node, connect, batch):
    """Two partitions have versions that add and drop fields. The names need quotes."""
    odd = "a` Int8, DROP COLUMN `kept\\"
    table = engine.make("t", "n Int64, kept Int8, twice Int64 MATERIALIZED 2 * n", BY_N)
    versions = [{}, {"city": TEXT, "age": NUMBER}, {"city": TEXT, odd: TEXT}, {"größe 1": NUMBER, "twice": NUMBER}, {}]
    task = connect.start(node, EVOLVE, ["t-0", "t-1"])
    for n, fields in enumerate(versions * 2):
        connect.append([record(n, **fields)], f"t-{n % 2}")
        if batch == 1:
            task.finish()
    task.finish()
    assert len(columns(engine)) == 7
    quoted = odd.replace("\\", "\\\\").replace("`", "\\`")
    shown = engine.rows(f"SELECT twice, city, age, `{quoted}`, `größe 1` FROM {table} ORDER BY n")
    assert shown == [
        [str(2 * n), *(str(fields.get(name, (0, "\\N"))[1]) for name in ("city", "age", odd, "größe 1"))]
        for n, fields in enumerate(versions * 2)
    ]


@pytest.mark.parametrize(
    ("options", "new", "message"),
    [
        ({}, record(1, s=POINT), "auto.evolve.struct.to.json"),
        ({"auto.evolve.struct.to.json": "false"}, record(1, s=array(POINT)), "auto.evolve.struct.to.json"),
        ({"test.converter": "json"}, {"n": 1, "s": "x"}, "needs a field with a schema"),
        ({"test.converter": "string"}, {"n": 1, "s": "x"}, "Unknown field"),
        ({"username": None, **DEAD_LETTERS}, record(1, s=TEXT), "ALTER ADD COLUMN"),
        ({"clusterName": "it's none", **DEAD_LETTERS}, record(1, s=TEXT), "auto.evolve cannot run"),
    ],
)
def test_field_that_gets_no_column(engine, node, connect, options, new, message):
    """The record is not stored without it, and comes when somebody has added the column."""
    table = engine.make("t", "n Int64", BY_N)
    connect.append([new])
    assert message in connect.start(node, {**EVOLVE, **options}).failure()
    assert (list(columns(engine)), engine.count(table), connect.dead()) == (["n"], 0, {})
    engine.query(f"ALTER TABLE {table} ADD COLUMN s String")
    connect.start(node, {**EVOLVE, **options}).finish()
    assert engine.rows(f"SELECT n, s != '' FROM {table}") == [["1", "1"]]


@pytest.mark.parametrize(("options", "field"), [({"auto.evolve": "false"}, TEXT), ({}, POINT)])
def test_field_that_is_skipped(engine, node, connect, options, field):
    table = engine.make("t", "n Int64", BY_N)
    assert not connect.load(node, [record(1, s=field)], {**EVOLVE, **options, "sink.unknown.fields": "skip"})
    assert engine.query(f"SELECT * FROM {table}") == "1\n"


def test_dropped_table(engine, node, connect):
    table = engine.make("t", "n Int64", BY_N)
    task = connect.start(node, EVOLVE)
    engine.query(f"DROP TABLE {table}")
    connect.append([record(1, s=TEXT)])
    assert "does not exist" in task.failure()


def test_change_events(engine, node, connect):
    engine_clause = "ENGINE = ReplacingMergeTree(_version, is_deleted) ORDER BY n"
    table = engine.make("t", "n Int64, _version UInt64, is_deleted UInt8", engine_clause)

    def update(lsn, **row):
        source = struct(lsn=typed("int64", None, lsn))
        return with_schema(struct(op=typed("string", None, "u"), after=struct(n=NUMBER, **row), source=source))

    keyless = {"sink.envelope": "debezium", "sink.immutable.columns": "n"}
    assert not connect.load(node, [update(1), update(2, s=TEXT)], {**EVOLVE, **keyless})
    assert engine.query(f"SELECT * FROM {table} FINAL") == "7\t2\t0\tx\n"


def test_busy_topic(engine, node, connect):
    """The records before the new field wait as rows, so the task reads them again."""
    table = engine.make("t", "n Int64", BY_N)
    connect.append([record(n, **({"late": typed("int64", None, n)} if n >= 400 else {})) for n in range(500)])
    connect.start(node, {**EVOLVE, "sink.buffer.bytes": 1 << 16}).finish()
    assert engine.rows(f"SELECT count(), uniqExact(n), countIf(late = n) FROM {table}") == [["500", "500", "100"]]


class AlterProxy(Relay):
    """Passes nothing on from the answer to the first ALTER on."""

    has_alter = has_answer = False

    def passed(self, way, data, source, to):
        self.has_answer |= self.has_alter and way == "down"
        if self.has_answer:
            return True
        self.has_alter |= b"ADD COLUMN" in data
        return super().passed(way, data, source, to)


@pytest.mark.slow
def test_kill_after_the_alter(engine, node, connect, jars):
    host, port = node.address.split(":")
    table, proxy = engine.make("t", "n Int64", BY_N), AlterProxy((host, int(port)))
    records = [record(0), record(1, s=TEXT)]
    try:
        connect.append(records[:1])
        task = connect.start(proxy, EVOLVE)
        task.finish()
        connect.append(records[1:])
        until(lambda: task.run(0.1) and proxy.has_answer)
        connect.crash()
        connect.process = Connect(jars["connect"], engine.database).process
    finally:
        proxy.close()
    assert (list(columns(engine)), engine.count(table)) == (["n", "s"], 1)
    assert not connect.load(node, records, EVOLVE)
    assert engine.query(f"SELECT * FROM {table} ORDER BY n") == "0\t\\N\n1\tx\n"


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_replicas_that_lag_behind_the_distributed_table(cluster, jars):
    """The task waits until they have carried out the ALTER."""
    cluster.make("t", "n Int64", "ORDER BY n", "n", engine="ReplicatedMergeTree")
    cluster.query_all("SYSTEM STOP REPLICATION QUEUES {db}.t_local")
    cluster.query_all("ALTER TABLE {db}.t ADD COLUMN s Nullable(String)")
    for engine in cluster.engines[::2]:
        engine.query(f"ALTER TABLE {cluster.table('t_local')} ADD COLUMN s Nullable(String) SETTINGS alter_sync = 0")
    connect = Connect(jars["connect"], cluster.database)
    try:
        connect.append([record(n, s=TEXT) for n in range(2)])
        task = connect.start(cluster.nodes, {**EVOLVE, **DEAD_LETTERS, "username": "ann"})
        assert not task.run(2)["done"]
        cluster.query_all("SYSTEM START REPLICATION QUEUES {db}.t_local")
        task.finish()
    finally:
        connect.send("reset")
    cluster.query_all("SYSTEM SYNC REPLICA {db}.t_local")
    assert cluster.engines[0].query(f"SELECT * FROM {cluster.table('t')} ORDER BY n") == "0\tx\n1\tx\n"


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("target", ["replicas", "shards"])
def test_tasks_that_race(cluster, jars, target):
    """Four tasks of an ordinary user bring the same new fields to different nodes, and some are killed."""
    as_boss(cluster, "GRANT ALTER ADD COLUMN, CLUSTER ON *.* TO ann")
    cluster.make("t", "n Int64", "ORDER BY n", "n", engine="ReplicatedMergeTree")
    name, nodes = ("t", cluster.nodes) if target == "shards" else ("t_local", cluster.nodes[:2])
    options = {**EVOLVE, "username": "ann", "table": name}
    connect, luck = Connect(jars["connect"], cluster.database), random.Random(1)
    try:
        if target == "shards":
            connect.append([record(-1, f0=typed("int64", None, -1))], "first-0")
            assert "set clusterName" in connect.start(nodes, options, ["first-0"]).failure()
            options["clusterName"] = "all"
        tasks = [connect.start(nodes, options, [f"t-{p}"]) for p in range(4)]
        for step in range(6):
            for p, task in enumerate(tasks):
                n = 4 * step + p
                connect.append([record(n, **{f"f{step}": typed("int64", None, n), f"own{p}": TEXT})], f"t-{p}")
                task.send("poll", records=100)
            for task in tasks:
                task.run(0.1)
            victim = luck.randrange(4)
            tasks[victim].send("kill")
            tasks[victim] = connect.start(nodes, options, [f"t-{victim}"])
        for task in tasks:
            task.finish()
    finally:
        connect.send("reset")
    replicas = cluster.engines if target == "shards" else cluster.engines[:2]
    for engine in replicas:
        engine.query(f"SYSTEM SYNC REPLICA {cluster.table('t_local')}")
    values = f"coalesce({', '.join(f'f{step}' for step in range(6))}), coalesce(own0, own1, own2, own3)"
    for engine in replicas:
        rows = engine.rows(f"SELECT n, {values} FROM {cluster.table(name)} ORDER BY n")
        assert rows == [[str(n), str(n), "x"] for n in range(24)]
