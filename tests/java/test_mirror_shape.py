# SPDX-License-Identifier: Apache-2.0
"""The sink for Flink refuses a mirror in which an update could leave the old row visible."""

import pytest

from conftest import options
from flink_jobs import refuse, succeed

COLUMNS = "id Int32, made Date, v Int32, _version UInt64, is_deleted UInt8"
REPLACING = "ReplacingMergeTree(_version, is_deleted)"
MOVING = "PARTITION BY toYYYYMM(made) ORDER BY id"
OPTION = "if these columns never change, set 'sink.immutable-columns' = 'made'"
IMMUTABLE = {"sink.immutable-columns": "made"}


def job(engine, node, **more):
    """The key 1 gets two updates, and the key 2 a delete."""
    own = {"sink.version-column": "_version", "sink.deleted-column": "is_deleted", **more}
    fields = "id INT, made DATE NOT NULL, v INT NOT NULL, PRIMARY KEY (id) NOT ENFORCED"
    return [
        f"CREATE TABLE t ({fields}) {options(engine, node, 't', **own)}",
        "INSERT INTO t SELECT id, DATE '2024-01-01', CAST(COUNT(*) AS INT) "
        "FROM (VALUES (1), (2), (1), (2), (2)) AS s (id) GROUP BY id HAVING COUNT(*) < 3",
    ]


def make_view(engine, name, clauses):
    target = engine.make(name, COLUMNS, f"ENGINE = {clauses}")
    view = engine.table(f"to_{name}")
    engine.query(f"CREATE MATERIALIZED VIEW {view} TO {target} AS SELECT * FROM {engine.table('t')}")
    return target


@pytest.mark.parametrize("clauses", [MOVING, "ORDER BY (made, id)"], ids=["partitioned", "sorted"])
def test_a_column_outside_the_key(engine, node, sql, clauses):
    table = engine.make("t", COLUMNS, f"ENGINE = {REPLACING} {clauses}")
    refuse(sql, OPTION, *job(engine, node))
    succeed(sql, *job(engine, node, **IMMUTABLE))
    assert engine.rows(f"SELECT id, v FROM {table} FINAL WHERE made = '2024-01-01'") == [["1", "2"]]


@pytest.mark.slow
def test_the_targets_of_views(engine, node, sql):
    engine.make("t", COLUMNS, f"ENGINE = {REPLACING} PARTITION BY id % 2 ORDER BY id")
    make_view(engine, "history", "MergeTree ORDER BY made")
    make_view(engine, "latest", "ReplacingMergeTree(_version) ORDER BY made")
    succeed(sql, *job(engine, node))
    some = engine.make("some", COLUMNS, f"ENGINE = {REPLACING} ORDER BY id")
    select = f"SELECT * FROM {engine.table('t')} WHERE toYear(made) > 2000"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('to_some')} TO {some} AS {select}")
    refuse(sql, f"WHERE for {some} depends on [made]", *job(engine, node))
    moving = make_view(engine, "moving", f"{REPLACING} {MOVING}")
    refuse(sql, moving, *job(engine, node))
    succeed(sql, *job(engine, node, **IMMUTABLE))
    assert engine.rows(f"SELECT id, v FROM {moving} FINAL") == [["1", "2"]]
    keyless = make_view(engine, "keyless", f"{REPLACING} ORDER BY made")
    refuse(sql, f"ORDER BY of {keyless} lacks a column of the primary key [id]", *job(engine, node, **IMMUTABLE))
    succeed(sql, *job(engine, node, sink__views="skip"))


@pytest.mark.slow
def test_the_table_of_the_shards(shards, sql):
    shards.make("t", COLUMNS, MOVING, "id", engine=REPLACING)
    refuse(sql, OPTION, *job(shards.engines[0], shards.nodes[0]))
    succeed(sql, *job(shards.engines[0], shards.nodes[0], **IMMUTABLE))
    assert shards.query_all("SELECT id, v FROM {db}.t_local FINAL") == ["", "1\t2"]
