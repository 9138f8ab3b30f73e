# SPDX-License-Identifier: Apache-2.0
"""An aggregate behind a sink that replays its source after a crash.

Events go into a ReplacingMergeTree, and a materialized view counts them by the hour. After a crash the sink reads on from its
last checkpoint, and writes again what came behind it. The table forgets the second copies when it merges; the aggregate has
counted them, and never hears of that. In transactions nothing is written twice.
"""
import pytest
from fixtures import sqlite as store_name
from sink_job import VICTIM, Job

BATCH = 15  # events between two checkpoints


@pytest.fixture
def events(engine):
    """The table of events; engine.table("hourly") has what the view makes of them."""
    table = engine.make("events", "id UInt64, employee UInt32, at DateTime, type String",
                        "ENGINE = ReplacingMergeTree PARTITION BY toYYYYMM(at) ORDER BY id")  # fmt: skip
    engine.make("hourly", "employee UInt32, hour DateTime, merged AggregateFunction(sum, UInt8), events AggregateFunction(sum, UInt8)",
                "ENGINE = AggregatingMergeTree PARTITION BY toYYYYMM(hour) ORDER BY (employee, hour)")  # fmt: skip
    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table('to_hourly')} TO {engine.table('hourly')} AS SELECT employee, "
        "toStartOfHour(at) AS hour, sumState(toUInt8(type = 'pr.merged')) AS merged, sumState(toUInt8(1)) AS events "
        f"FROM {table} GROUP BY employee, hour"
    )
    return table


def event(number):
    kind = "pr.merged" if number % 3 == 0 else "pr.opened"
    return f"{number}\t{number % 4}\t2024-01-{1 + number // 288 % 28:02d} {number // 12 % 24:02d}:{number % 12 * 5:02d}:00\t{kind}\n"


def hours(engine, events):
    """Of each employee and hour: what the table says, and what the aggregate says."""
    return (
        engine.query(
            f"SELECT employee, toStartOfHour(at) AS hour, sum(type = 'pr.merged'), count() FROM {events} FINAL "
            "GROUP BY employee, hour ORDER BY employee, hour"
        ),
        engine.query(
            f"SELECT employee, hour, sumMerge(merged), sumMerge(events) FROM {engine.table('hourly')} "
            "GROUP BY employee, hour ORDER BY employee, hour"
        ),
    )


def test_plain_inserts_count_twice(engine, events):
    """What this is all for: without transactions the table is right, and the aggregate is not."""
    rows, checkpoint, crashes = [event(number) for number in range(1, 151)], 0, {30, 90, 105}
    while checkpoint < len(rows):
        engine.query(f"INSERT INTO {events} FORMAT TSV", body="".join(rows[checkpoint : checkpoint + BATCH]).encode())
        if checkpoint in crashes:
            crashes.remove(checkpoint)  # behind the INSERT, before its checkpoint: the next start begins with it again
            continue
        checkpoint += BATCH
    table, aggregate = hours(engine, events)
    assert engine.value(f"SELECT count() FROM {events} FINAL") == "150"
    assert table != aggregate
    assert engine.value(f"SELECT sumMerge(events) FROM {engine.table('hourly')}") == str(150 + 3 * BATCH)


class Events(Job):
    """The example client/examples/file_sink.c, with events for rows."""

    def grow(self):
        with open(self.source, "a", encoding="ascii") as file:
            for _ in range(2 * BATCH):
                self.rows += 1
                file.write(event(self.rows))


@pytest.mark.slow
def test_transactions_count_once(folder, engine, events, start_node):
    """The same with a sink that is killed again and again, at any place of its code."""
    job = Events(folder, engine, events, start_node(engine, "sqlite"), VICTIM)
    job.grow()
    assert not job.start()
    places = int(job.log.read_text().split()[-1])
    for place in range(7, places, max(1, places // 15)):
        job.grow()
        job.start(CHXA_KILL_PLACE=str(place))
        table, aggregate = hours(engine, events)
        assert table == aggregate
    assert job.kills > 5
    assert not job.start()
    table, aggregate = hours(engine, events)
    assert table == aggregate
    assert engine.count(events) == job.rows
    assert engine.value(f"SELECT sumMerge(events) FROM {engine.table('hourly')}") == str(job.rows)
