# SPDX-License-Identifier: Apache-2.0
"""A write takes only the parts that its own INSERT has made, whatever else comes into its scratch table."""

import queue
from concurrent.futures import ThreadPoolExecutor

import pytest

import servers
from rest import LENT_TABLES, Client, until
from tables import Engine, quoted

pytestmark = [pytest.mark.parametrize("engine_name", ["26.12"]), pytest.mark.versions]

COLUMNS = "k UInt32, n UInt32"
# The table t, and where its rows end up. Only the first keeps each row that it gets.
SCHEMAS = {
    "plain": ([f"CREATE TABLE @t ({COLUMNS}) ENGINE = MergeTree ORDER BY k"], "t"),
    "replacing": ([f"CREATE TABLE @t ({COLUMNS}) ENGINE = ReplacingMergeTree ORDER BY k"], "t"),
    "null": (
        [
            f"CREATE TABLE @t ({COLUMNS}) ENGINE = Null",
            f"CREATE TABLE @u ({COLUMNS}) ENGINE = MergeTree ORDER BY k",
            "CREATE MATERIALIZED VIEW @v TO @u AS SELECT DISTINCT k, n FROM @t",
        ],
        "u",
    ),
}


@pytest.fixture
def engine(lab, engine_name, home):
    def make():
        server = servers.ClickHouse26(lab.folder / "with-backups", lab.zookeeper)
        server.settings = f"<backups><allowed_path>{lab.folder}/backups/</allowed_path></backups>"
        return server

    engine = Engine(lab._once("with backups", make), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    return engine


def rows(keys, times=1):
    return "".join(f"{key}\t1\n" for key in keys).encode() * times


def copies(engine):
    listed = engine.rows("SELECT DISTINCT database, table FROM system.parts WHERE database LIKE 'chxa%' AND active")
    assert listed
    return [f"{quoted(database)}.{quoted(table)}" for database, table in listed]


class Spoiled:
    """Scratch tables that hold the rows of a rolled-back and a committed transaction, and a backup of them."""

    def __init__(self, engine, start_node, schema, home):
        statements, kept_in = SCHEMAS[schema]
        for statement in statements:
            engine.query(statement.replace("@", f"{engine.database}."))
        self.engine, self.kept_in = engine, engine.table(kept_in)
        self.insert = f"INSERT INTO {engine.table('t')} FORMAT TabSeparated"
        self.client = Client(start_node(engine, "sqlite", scratch_rows_idle_ms=3_600_000).url)
        self.client.written("rolled-back", self.insert, rows(range(100, 110)))
        self.client.rollback("rolled-back").ok()
        self.client.written("committed", self.insert, rows(range(10)))
        self.client.commit("committed").ok()
        self.tables = copies(engine)
        self.listed = ", ".join(f"TABLE {table}" for table in self.tables)
        self.backup = f"File('{engine.server.folder.parent}/backups/{home.name}')"
        engine.query(f"BACKUP {self.listed} TO {self.backup}")
        self.client.begin("next").ok(201)

    def restore(self):
        self.engine.query(f"RESTORE {self.listed} FROM {self.backup} SETTINGS allow_non_empty_tables = 1")

    def insert_by_hand(self):
        for table in self.tables:
            self.engine.query(f"INSERT INTO {table} VALUES (666, 1)")

    def keys(self):
        return sorted(int(key) for (key,) in self.engine.rows(f"SELECT k FROM {self.kept_in}"))


@pytest.mark.parametrize("how", ["restore", "insert_by_hand"])
@pytest.mark.parametrize("schema", SCHEMAS)
@pytest.mark.sample(1)
def test_parts_that_came_between_two_writes(engine, start_node, home, schema, how):
    spoiled = Spoiled(engine, start_node, schema, home)
    getattr(spoiled, how)()
    spoiled.client.write("next", spoiled.insert, rows(range(20, 24))).ok()
    spoiled.client.commit("next").ok()
    assert spoiled.keys() == [*range(10), *range(20, 24)]


@pytest.mark.sample(1)
@pytest.mark.parametrize("schema", ["replacing", "null"])
def test_a_restore_during_a_write(engine, start_node, home, schema):
    """The write has more rows than it stores, so no count shows the restored ones."""
    spoiled = Spoiled(engine, start_node, schema, home)
    client, body, pieces = spoiled.client, rows(range(20, 24), times=50), queue.Queue()
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(client.write, "next", spoiled.insert, iter(pieces.get, None), "w")
        pieces.put(body)
        until(
            lambda: (
                client.metrics(LENT_TABLES) == [1]
                and client.metrics(r'step_seconds_count\{op="write",step="scratch"') == [3]
            )
        )
        spoiled.restore()
        pieces.put(None)
    assert "added parts to" in running.result().fails("IO_FAILED").error["message"]
    client.write("next", spoiled.insert, body, "w").ok()
    client.commit("next").ok()
    assert spoiled.keys() == [*range(10), *range(20, 24)]
