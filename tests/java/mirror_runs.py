# SPDX-License-Identifier: Apache-2.0
"""The tier cdc: each way of deploy/docs/mirror.md ends with every row of its source.

A run has a snapshot under steady writes, a kill, a restore at another parallelism, and a new column. For ten of each:

CHXA_SEEDS=1-10 tests/run cdc
"""

import functools
import os
import random

import pytest

from flink_sessions import newest_state
from mirror_columns import ADDED
from mirror_recipes import *  # noqa: F403
from mirror_recipes import Recipe, await_connectors
from mirror_shop import ROWS, Shop

pytestmark = [pytest.mark.only_in("cdc"), pytest.mark.big, pytest.mark.parametrize("engine_name", ["25.8"])]

RANGES = [text.split("-") for text in os.environ.get("CHXA_SEEDS", "1-2").split(",")]
SEEDS = [seed for ends in RANGES for seed in range(int(ends[0]), int(ends[-1]) + 1)]
PAGE_FIELDS = "customer STRING NOT NULL, amount DECIMAL(12, 2)"
REPLACING = "ReplacingMergeTree(_version, is_deleted)"
SMALL_CHUNKS = {"scan.incremental.snapshot.chunk.size": ROWS // 8}
PARTITIONS = {"topic.creation.default.partitions": 5, "topic.creation.default.replication.factor": 1}


@pytest.fixture(params=SEEDS)
def seed(request):
    return request.param


class FlinkMirror:
    """The page's job, with all of the shop's columns."""

    def __init__(self, session, shop, way, more, folder):
        self.session, self.shop, self.way, self.more, self.folder = session, shop, way, more, folder
        self.wait = functools.partial(session.until, seconds=300, pause=1)

    def statements(self):
        (source,) = self.shop.recipe.statements(self.way)
        interval, _, retention, mirror, insert = self.shop.recipe.statements("job")
        read, written, selected = [], [], ["id"]
        for name, one in self.shop.columns.items():
            kind, expression = self.way == "from_topic" and one.in_topic or (one.flink, one.selected)
            read.append(f"`{name}` {kind}")
            written.append(f"`{name}` {one.flink if one.selected == '{}' else 'STRING NOT NULL'}")
            selected.append(expression.format(f"`{name}`"))
        more = "".join(f"'{key}' = '{value}', " for key, value in self.more.items())
        return [
            interval.replace("5 s", "3 s"),
            retention,
            source.replace(PAGE_FIELDS, ", ".join(read)).replace("WITH (", f"WITH ({more}"),
            mirror.replace(PAGE_FIELDS, ", ".join(written)),
            insert.replace("*", ", ".join(selected)),
        ]

    def start(self, parallelism, state=()):
        settings = {
            "parallelism.default": parallelism,
            "table.local-time-zone": "UTC",
            "restart-strategy.type": "none",
            "execution.checkpointing.dir": self.folder.as_uri(),
        }
        self.session.run(self.statements(), {**settings, **dict(state)})

    def run(self, seed, engine, table, add_column):
        """Odd seeds kill the job after the source's first changes have arrived, and even ones at its first rows."""
        chance = random.Random(seed)
        first, second, third = 4, *chance.sample([2, 3], 2)

        def await_changes():
            newest = self.shop.last
            self.wait(lambda: int(engine.value(f"SELECT max(id) FROM {table}")) > newest and deletes() > 0)

        def deletes():
            return int(engine.value(f"SELECT countIf(is_deleted) FROM {table}"))

        try:
            with self.shop.busy():
                self.start(first)
                self.session.until(lambda: engine.count(table))
                if seed % 2:
                    await_changes()
                self.session.kill()
                print(f"killed with {engine.count(table)} rows in the mirror, and {ROWS} in the source")
                self.start(second, newest_state(self.folder))
                await_changes()
                state = self.session.savepoint(self.folder)
                add_column(f"ADD COLUMN added {ADDED.mirror}")
                self.shop.add_column()
                self.start(third, state)
            self.shop.await_equal(self.wait, engine, table)
        finally:
            self.session.cancel()


def make_mirror(engine, shop):
    table = engine.make("orders", shop.mirror_columns(), f"ENGINE = {REPLACING} ORDER BY id")
    return table, lambda change: engine.query(f"ALTER TABLE {table} {change}")


def test_flink_cdc_for_mysql(engine, node, mysql, cdc_flink, tmp_path, seed):
    shop = Shop(Recipe(mysql, engine.database, [node]), seed)
    FlinkMirror(cdc_flink, shop, "from_mysql", SMALL_CHUNKS, tmp_path).run(seed, engine, *make_mirror(engine, shop))


def test_flink_cdc_for_postgres_on_shards(shards, postgres, cdc_flink, tmp_path, seed):
    shop = Shop(Recipe(postgres, shards.database, shards.nodes), seed)
    table = shards.make("orders", shop.mirror_columns(), "ORDER BY id", "id", engine=REPLACING)

    def alter(change):
        for name in "orders_local", "orders":
            shards.query_all(f"ALTER TABLE {shards.table(name)} {change}")

    FlinkMirror(cdc_flink, shop, "from_postgres", SMALL_CHUNKS, tmp_path).run(seed, shards.engines[0], table, alter)
    shop.recipe.drop_slots()
    assert all(shards.counts("orders_local"))


def test_debeziums_topic_and_flink(engine, node, mysql, broker, worker, kafka_flink, tmp_path, seed):
    shop = Shop(Recipe(mysql, engine.database, [node]), seed)
    shop.recipe.uses(broker)
    name, source = shop.recipe.connector("mysql")
    readable = {"decimal.handling.mode": "string", "bigint.unsigned.handling.mode": "long"}
    more = {"debezium-json.timestamp-format.standard": "ISO-8601"}
    with shop.busy():
        worker.create(name, {**source, **PARTITIONS, **readable})
        await_connectors(worker, lambda: list(broker.folder.glob(f"log/{engine.database}.*.orders-4")))
    FlinkMirror(kafka_flink, shop, "from_topic", more, tmp_path).run(seed, engine, *make_mirror(engine, shop))


def test_debezium_for_mysql_and_connect(engine, node, mysql, broker, worker, seed):
    shop = Shop(Recipe(mysql, engine.database, [node]), seed)
    shop.recipe.uses(broker)
    table, alter = make_mirror(engine, shop)
    (source_name, source), (sink_name, sink) = (shop.recipe.connector(name) for name in ("mysql", "sink"))
    sink |= {"sink.commit.interval.ms": "1000", "consumer.override.metadata.max.age.ms": "2000"}
    wait = functools.partial(await_connectors, worker)

    def streams():
        stored = worker.ok("GET", f"/connectors/{source_name}/offsets")["offsets"]
        return stored and not stored[0]["offset"].get("snapshot")

    def await_changes():
        newest = shop.last
        wait(lambda: int(engine.value(f"SELECT max(id) FROM {table}")) > newest)

    with shop.busy():
        worker.create(source_name, {**source, **PARTITIONS})
        wait(lambda: list(broker.folder.glob(f"log/{engine.database}.*.orders-4")))
        worker.create(sink_name, {**sink, "tasks.max": 3})
        wait(streams)  # before that, a kill makes Debezium take another snapshot, and lose the deletes between
        await_changes()
        worker.kill()
        alter(f"ADD COLUMN added {ADDED.mirror}")
        shop.add_column()
        worker.start()
        wait(lambda: worker.rest("PUT", f"/connectors/{sink_name}/config", {**sink, "tasks.max": "2"})[0] == 200)
        wait(lambda: len(worker.tasks(sink_name)) == 2)
        await_changes()
    shop.await_equal(wait, engine, table)
