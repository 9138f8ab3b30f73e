# SPDX-License-Identifier: Apache-2.0
"""A combination that chxad would get only partly right is refused, and its way out works."""

import contextlib

import pytest

from jobs import Job
from native_clients import start_native  # noqa: F401

pytestmark = pytest.mark.usefixtures("only_26")

PLAIN = "ENGINE = MergeTree ORDER BY k"


@pytest.mark.parametrize("engine_name", ["25.8"])  # later ones refuse to create it
@pytest.mark.parametrize("port", ["http", "native"])
def test_a_temporary_table_that_passes_its_rows_on(engine, start_native, port: str) -> None:
    table = engine.make("t", "k UInt8", PLAIN)
    create = f"CREATE TEMPORARY TABLE {{}} (k UInt8) ENGINE = Distributed('test', {engine.database}, t)"
    with contextlib.closing(Job(start_native(), port, engine.database, "admin")) as job:
        job.run(create.format("far"), "BEGIN").fails("INSERT INTO far SELECT 1", "passes its rows on", "Memory")
        job.run("BEGIN").fails(create.format("filled") + " AS SELECT 2 AS k", "passes its rows on")
        job.run("BEGIN", create.format("empty"), "DROP TABLE empty")
        job.run("CREATE TEMPORARY TABLE kept ENGINE = Memory AS SELECT 3 AS k", "INSERT INTO kept SELECT 4")
        job.run("INSERT INTO t SELECT * FROM kept", "COMMIT")
    assert engine.query(f"SELECT k FROM {table} ORDER BY k").split() == ["3", "4"]


def test_a_default_of_the_current_database_on_shards(shards) -> None:
    table = shards.make("t", "k UInt8")
    add = "ADD COLUMN here String DEFAULT currentDatabase()"
    shards.query_all(f"ALTER TABLE {{db}}.t_local {add}")
    job, insert = Job(shards.nodes[0], "http", shards.database, "admin"), "INSERT INTO t (k) VALUES (0), (1)"
    job.run("BEGIN").fails(insert, "currentDatabase()", "the same DEFAULT")
    shards.query_all(f"ALTER TABLE {table} {add}")
    job.run("BEGIN", insert, "COMMIT")
    stored = [engine.value(f"SELECT here FROM {shards.table('t_local')}") for engine in shards.engines]
    assert stored == [shards.database] * 2


def test_a_window_that_only_clickhouse_clears(engine, start_native) -> None:
    table = engine.make("t", "k UInt8", f"{PLAIN} SETTINGS non_replicated_deduplication_window = 9")
    engine.query(f"INSERT INTO {table} VALUES (1)")
    job = Job(start_native(), "http", engine.database, "admin")
    for removal in "TRUNCATE t", "ALTER TABLE t DROP PARTITION tuple()":
        job.run("BEGIN").fails(removal, "cannot clear", "Use DELETE or chxa_overwrite")
    job.run("BEGIN", "DELETE FROM t WHERE 1", "INSERT INTO t VALUES (2)", "COMMIT")
    assert job.select("SELECT k FROM t") == ["2"]
    job.run("BEGIN", "INSERT INTO t SETTINGS chxa_overwrite = 'all' VALUES (3)", "COMMIT")
    assert job.select("SELECT k FROM t") == ["3"]
