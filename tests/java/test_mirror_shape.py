# SPDX-License-Identifier: Apache-2.0
"""The warnings of the sink for Flink about the shape of a mirror."""

import re

import pytest

from conftest import options
from flink_jobs import succeed

COLUMNS = "id Int32, made Date, _version UInt64, is_deleted UInt8"
REPLACING = "ReplacingMergeTree(_version, is_deleted)"
MOVING = "PARTITION BY toYYYYMM(made) ORDER BY id"
OUTSIDE = "its PARTITION BY names a column outside of the primary key [id]"
# The targets of views: their clauses, the view's condition, and the warning.
TARGETS = {
    "fine": (f"{REPLACING} PARTITION BY id % 2 ORDER BY id", "", None),
    "history": ("MergeTree ORDER BY made", "", None),
    "moving": (f"{REPLACING} {MOVING}", "", OUTSIDE),
    "sorted": (f"{REPLACING} ORDER BY (made, id)", "", "its ORDER BY is not just the primary key [id]"),
    "expiring": (f"{REPLACING} ORDER BY id TTL made + INTERVAL 100 YEAR", "", "it has a TTL"),
    "unmarked": (
        "ReplacingMergeTree(_version) ORDER BY id",
        "",
        "its ENGINE is not a ReplacingMergeTree with the connector's version and mark of a delete",
    ),
    "filtered": (
        f"{REPLACING} ORDER BY id",
        "WHERE id > 0",
        "its view has a WHERE, or writes into a Distributed table",
    ),
}


def warnings(log):
    return set(re.findall(r'FINAL may not show the source in `\w+`\.`(\w+)`: (.*)\. See "Mirror a database"', log))


def of_flink(sql, engine, node, **more):
    own = {"sink.version-column": "_version", "sink.deleted-column": "is_deleted", **more}
    fields = "id INT, made DATE NOT NULL, PRIMARY KEY (id) NOT ENFORCED"
    create = f"CREATE TABLE t ({fields}) {options(engine, node, 't', **own)}"
    output = succeed(sql, create, "INSERT INTO t VALUES (1, DATE '2024-01-01')")
    lines = output.splitlines()
    planned, running = ("\n".join(line for line in lines if line.startswith("[main]") == by) for by in (True, False))
    assert warnings(planned) == warnings(running), "those who submit a job may not read its log, and vice versa"
    return warnings(output)


def test_a_table_and_its_views(engine, node, sql):
    table = engine.make("t", COLUMNS, f"ENGINE = {REPLACING} {MOVING}")
    for name, (clauses, where, _) in TARGETS.items():
        target = engine.make(name, COLUMNS, f"ENGINE = {clauses}")
        engine.query(
            f"CREATE MATERIALIZED VIEW {engine.table(f'to_{name}')} TO {target} AS SELECT * FROM {table} {where}"
        )
    expected = {("t", OUTSIDE), *((name, target[2]) for name, target in TARGETS.items() if target[2])}
    assert of_flink(sql, engine, node) == expected
    assert engine.count(table) == 1
    assert of_flink(sql, engine, node, sink__views="skip") == {("t", OUTSIDE)}


@pytest.mark.slow
@pytest.mark.parametrize(("clauses", "expected"), [("ORDER BY id", set()), (MOVING, {("t_local", OUTSIDE)})])
def test_the_table_of_the_shards(shards, sql, clauses, expected):
    shards.make("t", COLUMNS, clauses, "id", engine=REPLACING)
    assert of_flink(sql, shards.engines[0], shards.nodes[0]) == expected
