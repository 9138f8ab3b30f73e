# SPDX-License-Identifier: Apache-2.0
"""A tombstone deletes its key's row. The Connect sink cannot, so it refuses one where that row would look current."""

import pytest

from connect_driver import BY_N, connect  # noqa: F401

KEYED = {"test.tombstone.key": "1"}
REPLACING = "ENGINE = ReplacingMergeTree ORDER BY n"
RECORDS = [{"n": 1}, None, {"n": 2}]


def test_a_tombstone_stops_the_task(engine, node, connect):
    """The records before it are committed. So many of them wait as rows."""
    table = engine.make("t", "n Int64", REPLACING)
    connect.append([*({"n": n} for n in range(3000)), None, {"n": -1}])
    failure = connect.start(node, KEYED).failure()
    assert "offset 3000" in failure and "RecordIsTombstone" in failure and f"`{engine.database}`.`t`" in failure
    assert engine.rows(f"SELECT count(), min(n) FROM {table}") == [["3000", "0"]]


@pytest.mark.parametrize(("target", "options", "refused"), [
    (REPLACING, KEYED, [1]),
    (BY_N, KEYED, []),
    (REPLACING, {**KEYED, "sink.views": "skip"}, []),
    (REPLACING, {}, []),
], ids=["replacing", "plain", "skipped view", "no key"])
def test_a_tombstone_for_the_table_of_a_view(engine, node, connect, target, options, refused):
    table, latest = engine.make("t", "n Int64", BY_N), engine.make("latest", "n Int64", target)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.database}.fill TO {latest} AS SELECT * FROM {table}")
    dead = connect.load(node, RECORDS, options)
    assert list(dead) == refused and all("`latest`" in reason for reason in dead.values())
    assert engine.count(table) == 2


def test_the_tombstones_of_debezium_are_skipped(engine, node, connect):
    columns = "n Int64, _version UInt64, is_deleted UInt8"
    table = engine.make("t", columns, "ENGINE = ReplacingMergeTree(_version, is_deleted) ORDER BY n")
    events = [{"op": op, side: {"n": 1}, "source": {"lsn": lsn}, "test.key": {"n": 1}}
              for lsn, op, side in ((1, "c", "after"), (2, "d", "before"))]
    assert connect.load(node, [*events, None], {**KEYED, "sink.envelope": "debezium"}) == {}
    assert engine.count(f"{table} FINAL") == 0
