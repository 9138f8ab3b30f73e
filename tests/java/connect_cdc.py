# SPDX-License-Identifier: Apache-2.0
"""The tier cdc: PostgreSQL, Debezium, Kafka, two distributed workers, chxad, ClickHouse."""

import json
import random
import shutil

import pytest

import servers
from conftest import resolve
from connect_worker import DistributedWorker, sink
from rest import Client, until
from source_servers import Postgres

pytestmark = pytest.mark.only_in("cdc")

# A column: its type in PostgreSQL and in ClickHouse, a value made of a random number r, and how each prints it.
COLUMNS = {
    "id": ("bigint PRIMARY KEY", "Int64", None, "id", "id"),
    "price": ("numeric(12, 2)", "Decimal(12, 2)", "r * 1e9", "trim_scale(price)", "price"),
    "ratio": ("numeric", "Decimal(38, 20)", "round(r::numeric - 0.5, (r * 15)::int)", "trim_scale(ratio)", "ratio"),
    "real": (
        "float8",
        "Float64",
        "r / 3e7",
        "encode(float8send(real), 'hex')",
        "lower(hex(reverse(reinterpretAsFixedString(real))))",
    ),
    "name": ("text", "String", "E'Grüße \"😀\" \\\\ \\n' || r", "name", "name"),
    "maybe": ("int DEFAULT 5", "Nullable(Int32)", "CASE WHEN r < 0.5 THEN (r * 100)::int END", "maybe", "maybe"),
    "flag": ("boolean", "Bool", "r < 0.5", "flag", "flag"),
    "day": ("date", "Date32", "date '1950-01-01' + (r * 40000)::int", "day", "day"),
    "clock": (
        "time",
        "Time64(6)",
        "time '00:00' + r * interval '23 hours'",
        "to_char(clock, 'HH24:MI:SS.US')",
        "clock",
    ),
    "local": (
        "timestamp",
        "DateTime64(6)",
        "timestamp '1960-01-01' + r * interval '30000 days'",
        "to_char(local, 'YYYY-MM-DD HH24:MI:SS.US')",
        "local",
    ),
    "millis": (
        "timestamp(3)",
        "DateTime64(6)",
        "timestamp '2024-01-01' + r * interval '300 days'",
        "to_char(millis, 'YYYY-MM-DD HH24:MI:SS.US')",
        "millis",
    ),
    "zoned": (
        "timestamptz",
        "DateTime64(6, 'Asia/Tokyo')",
        "now() - r * interval '300 days'",
        "to_char(zoned AT TIME ZONE 'Asia/Tokyo', 'YYYY-MM-DD HH24:MI:SS.US')",
        "zoned",
    ),
    "token": ("uuid", "UUID", "md5(r::text)::uuid", "token", "token"),
    "raw": ("bytea", "String", "decode(md5(r::text), 'hex')", "encode(raw, 'hex')", "lower(hex(raw))"),
    "doc": ("jsonb", "JSON", "jsonb_build_object('k', (r * 100)::int)", "doc->>'k'", "doc.k"),
    "list": (
        "int[]",
        "Array(Int32)",
        "ARRAY[1, (r * 100)::int]",
        "array_to_string(list, ',')",
        "arrayStringConcat(list, ',')",
    ),
}
ADDED = {"added": ("text", "Nullable(String)", "'new ' || r", "added", "added")}


@pytest.fixture
def postgres():
    folder = servers.Folder("chxa-postgres-")
    server = Postgres(folder.path).start()
    yield server
    server.stop()
    folder.remove()


@pytest.fixture
def workers(home, broker, jars):
    workers = [DistributedWorker(home / f"worker{n}", broker, jars["connect"], "cdc") for n in range(2)]
    for worker in workers:
        (worker.plugins / "debezium").mkdir()
        for jar in resolve("connect_cdc.xml", "debezium").split(":"):
            shutil.copy(jar, worker.plugins / "debezium")
        worker.spawn()
    try:
        for worker in workers:
            worker.wait_up()
        yield workers
    finally:
        for worker in workers:
            worker.kill()


class Shop:
    """The table in PostgreSQL, and seeded changes of it."""

    def __init__(self, postgres):
        self.postgres, self.columns, self.random, self.ids = postgres, dict(COLUMNS), random.Random(1), 0
        postgres.query(f"CREATE TABLE orders ({', '.join(f'{name} {c[0]}' for name, c in COLUMNS.items())})")

    def run(self, statement):
        self.postgres.query(f"SELECT setseed({self.random.random()}); {statement}")

    def insert(self, count):
        values = ", ".join(column[2] or "id" for column in self.columns.values())
        numbers = f"SELECT id, random() AS r FROM generate_series({self.ids}, {self.ids + count - 1}) id"
        self.run(f"INSERT INTO orders SELECT {values} FROM ({numbers}) numbers")
        self.ids += count

    def change(self):
        self.insert(300)
        values = ", ".join(f"{name} = {column[2]}" for name, column in self.columns.items() if column[2])
        numbers = "SELECT id AS chosen, random() AS r FROM orders WHERE random() < 0.2"
        self.run(f"UPDATE orders SET {values} FROM ({numbers}) numbers WHERE id = chosen")
        self.run("DELETE FROM orders WHERE random() < 0.05")
        self.run("UPDATE orders SET id = -id WHERE id > 0 AND random() < 0.02")

    def rows(self):
        texts = ", ".join(f"({column[3]})::text" for column in self.columns.values())
        return self.postgres.query(f"SELECT json_build_array({texts}) FROM orders ORDER BY id")

    def copy(self, engine, table):
        texts = ", ".join(f"toString({column[4]})" for column in self.columns.values())
        return engine.query(f"SELECT {texts} FROM {table} FINAL ORDER BY id FORMAT JSONCompactEachRow")


def source(postgres):
    return {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "plugin.name": "pgoutput",
        "database.hostname": "127.0.0.1",
        "database.port": postgres.port,
        "database.user": "postgres",
        "database.password": "unused",
        "database.dbname": "postgres",
        "topic.prefix": "shop",
        "topic.creation.default.partitions": 3,
        "topic.creation.default.replication.factor": 1,
        "tombstones.on.delete": "false",  # so that each record is a row
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.replace.null.with.default": "false",
    }


@pytest.mark.big
def test_change_data_capture(engine, node, postgres, workers):
    columns = ", ".join(f"{name} {column[1]}" for name, column in COLUMNS.items())
    table = engine.make(
        "orders",
        f"{columns}, _version UInt64, is_deleted UInt8",
        "ENGINE = ReplacingMergeTree(_version, is_deleted) ORDER BY id",
    )
    engine.query(f"SYSTEM STOP MERGES {table}")  # they would hide a row that is there twice
    shop = Shop(postgres)
    shop.insert(1000)
    workers[0].create("shop", source(postgres))
    workers[0].create(
        "orders",
        {
            **sink(node, engine, "shop.public.orders"),
            "tasks.max": 2,
            "sink.envelope": "debezium",
            "sink.settings.optimize_on_insert": 0,
            "sink.table.topic": "transformed",
            "value.converter.schemas.enable": "true",
            "value.converter.replace.null.with.default": "false",
            "transforms": "route",
            "transforms.route.type": "org.apache.kafka.connect.transforms.RegexRouter",
            "transforms.route.regex": r"shop\.public\.(.*)",
            "transforms.route.replacement": "$1",
            "consumer.override.metadata.max.age.ms": 2000,
        },
    )

    def told():
        return [
            (worker.log_tail(), worker.is_up() and worker.ok("GET", "/connectors?expand=status")) for worker in workers
        ]

    def parsed(text):
        return [json.loads(line) for line in text.splitlines()]

    def await_equal():
        expected = parsed(shop.rows())
        assert len(expected) >= 1000

        def difference():
            pairs = zip(expected, parsed(shop.copy(engine, table)))
            return next((pair for pair in pairs if pair[0] != pair[1]), None), told()

        until(lambda: parsed(shop.copy(engine, table)) == expected, difference, 200, 2)

    def streams():
        stored = workers[0].ok("GET", "/connectors/shop/offsets")["offsets"]
        return stored and ("snapshot" not in stored[0]["offset"] or stored[0]["offset"].get("snapshot_completed"))

    await_equal()
    # If Debezium dies before the end of its snapshot is stored, it takes another, and never sends the deletes between.
    shop.change()
    until(streams, told, 200, 1)
    for worker in workers:
        before = engine.count(table)
        shop.change()
        until(lambda: engine.count(table) > before, told, 200)
        shop.change()  # it dies while these are on their way
        worker.kill()
        if "added" not in shop.columns:
            engine.query(f"ALTER TABLE {table} ADD COLUMN added {ADDED['added'][1]}")
            postgres.query(f"ALTER TABLE orders ADD COLUMN added {ADDED['added'][0]}")
            shop.columns |= ADDED
        shop.change()
        worker.start()
    shop.change()
    await_equal()

    def offsets():
        sinks = [Client(node.url).sink(f"orders:shop.public.orders:{partition}").ok() for partition in range(3)]
        return sum(one["checkpoint"]["meta"]["next"] for one in sinks)

    until(lambda: engine.count(table) == offsets(), lambda: (engine.count(table), offsets()))
    assert [task["state"] for task in workers[0].tasks("orders")] == ["RUNNING"] * 2, told()
