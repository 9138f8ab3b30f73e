# SPDX-License-Identifier: Apache-2.0
"""In a backlog, records wait as their rows. Whatever needs the records themselves reads them from Kafka again."""

import json

import pytest

from connect_driver import BY_N, DEAD_LETTERS, connect  # noqa: F401
from rest import until

# About 60 records wait as they are. The tests say when to commit.
SMALL = {"sink.buffer.bytes": 1 << 18, "sink.commit.interval.ms": 3_600_000}
BY_CONNECTOR, BY_CLICKHOUSE = {"x": 1}, {"n": -1}


@pytest.fixture
def table(engine):
    return engine.make("t", "n Int64, CONSTRAINT positive CHECK n >= 0", BY_N)


def records(*bounds):
    return [{"n": n} for n in range(*bounds)]


def numbers(engine, table):
    return [int(n) for (n,) in engine.rows(f"SELECT n FROM {table} ORDER BY n")]


def metric(connect, name):
    (bean,) = connect.send("metrics").values()
    return bean[name]


def start(connect, node, options):
    """Returns a task that takes records. After a slow recovery, its partition is paused until the next poll."""
    task = connect.start(node, options)

    def has_recovered():
        task.send("poll", records=1)
        return metric(connect, "StalledPartitions") == 0

    until(has_recovered)
    task.send("poll", records=1)
    return task


def give(connect, task, values):
    connect.append(values)
    task.send("poll", records=100_000)


def commit(task):
    """Until all is committed. Returns the task's failure."""
    for _ in range(600):
        task.send("commit")
        status = task.send("run", seconds=0.1)
        if status["done"] or status["failure"]:
            return status["failure"]
    raise AssertionError(status)


@pytest.mark.slow
def test_one_transaction_has_more_records_than_fit_into_the_buffer(engine, node, connect, table):
    task = start(connect, node, SMALL)
    for first in range(0, 3000, 500):
        give(connect, task, [*records(first, first + 500), None])
    assert 3000 * 8 < metric(connect, "BufferedBytes") < 3000 * 40
    assert not commit(task)
    assert numbers(engine, table) == list(range(3000))
    counts = [metric(connect, name) for name in ("Commits", "ReceivedRecords", "InsertedRecords", "SkippedRecords")]
    assert counts == [1, 3006, 3000, 6]


@pytest.mark.parametrize(("bad", "retries"), [(BY_CONNECTOR, 0), (BY_CLICKHOUSE, 1)])
def test_frequent_dead_letters_are_read_again_at_most_once(engine, node, connect, table, bad, retries):
    task = start(connect, node, {**SMALL, **DEAD_LETTERS})
    for first in (0, 200, 400):
        give(connect, task, [*records(first, first + 100), bad, *records(first + 101, first + 200)])
        assert not commit(task)
    assert list(connect.dead()) == [100, 300, 500]
    assert numbers(engine, table) == [n for n in range(600) if n % 200 != 100]
    assert metric(connect, "Retries") == retries


def test_dead_letters_of_a_converter_are_not_read_again(engine, node, connect, table):
    """The task sees only a gap in the offsets."""
    task = start(connect, node, {**SMALL, **DEAD_LETTERS})
    give(connect, task, records(100))
    give(connect, task, [*records(100, 110), "drop", *records(110, 200), BY_CLICKHOUSE])
    assert not commit(task)
    assert numbers(engine, table) == list(range(200))
    assert (list(connect.dead()), metric(connect, "ReceivedRecords")) == ([201], 201)


def test_few_records_are_not_read_again(node, connect, table):
    task = start(connect, node, {**SMALL, **DEAD_LETTERS})
    give(connect, task, [*records(10), BY_CLICKHOUSE])
    assert not commit(task)
    assert (list(connect.dead()), metric(connect, "ReceivedRecords")) == ([10], 11)


@pytest.mark.parametrize("bad", [BY_CONNECTOR, BY_CLICKHOUSE])
def test_records_before_a_bad_one_are_committed(engine, node, connect, table, bad):
    task = start(connect, node, SMALL)
    give(connect, task, [*records(150), bad, *records(151, 200)])
    assert "offset 150 of t-0" in commit(task)
    assert numbers(engine, table) == list(range(150))


@pytest.mark.parametrize(
    ("columns", "change", "options"),
    [
        ("n Int64", "ADD COLUMN x Int32", {}),
        ("n Int64", "ADD COLUMN x Int32", DEAD_LETTERS),
        ("n Int64", "ADD COLUMN x Int32", {"sink.unknown.fields": "skip"}),
        ("n Int64, x Int8", "MODIFY COLUMN x Int32", DEAD_LETTERS),
        ("n Int64, x Int32", "MODIFY COLUMN x Float32", {}),
    ],
)
def test_table_changes_while_rows_wait(engine, node, connect, columns, change, options):
    table = engine.make("t", columns, BY_N)
    task = start(connect, node, {**SMALL, **options, "sink.buffer.bytes": 1 << 20})
    give(connect, task, [*records(200, 500), *({"n": n, "x": n} for n in range(100, 200))])
    engine.query(f"ALTER TABLE {table} {change}")
    assert not commit(task)
    assert engine.rows(f"SELECT count(), uniqExact(n), countIf(x = n) FROM {table}") == [["400", "400", "100"]]
    assert (connect.dead(), metric(connect, "Retries")) == ({}, 1)


def test_rows_that_are_too_many_for_a_transaction(engine, start_node, connect, table):
    task = start(connect, start_node(engine, "sqlite", body_bytes_max=1000), SMALL)
    give(connect, task, records(400))
    assert not commit(task)
    assert numbers(engine, table) == list(range(400))


@pytest.mark.parametrize("first", [0, 1])
def test_fields_and_text_keep_their_order(engine, node, connect, first):
    table = engine.make("t", "n Int64, v Int64", "ENGINE = ReplacingMergeTree ORDER BY n")
    rows = [{"n": v // 3, "v": v} for v in range(300)]
    task = start(connect, node, SMALL)
    give(connect, task, [row if row["v"] % 2 == first else json.dumps(json.dumps(row)) for row in rows])
    assert not commit(task)
    assert engine.rows(f"SELECT count(), countIf(v = 3 * n + 2) FROM {table} FINAL") == [["100", "100"]]
