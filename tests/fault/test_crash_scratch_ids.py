# SPDX-License-Identifier: Apache-2.0
"""A scratch table that has got an id never drops the rows of a retry, whatever becomes of its TRUNCATE."""

import http.client

import pytest

from callers import new_name
from jobs import Job, StatementError
from life import Life
from rest import until
from sql_session import keys

pytestmark = [pytest.mark.both_pairs, pytest.mark.usefixtures("only_26")]

# This engine may combine rows, so no count would show a loss.
SUMS = "ENGINE = SummingMergeTree ORDER BY k SETTINGS non_replicated_deduplication_window = 100"
TOKEN = {"insert_deduplication_token": "a"}
FAULTS = "before:error", "before:lost", "sent:error", "sent:lost", "after:lost", "before:crash", "sent:crash"


@pytest.fixture
def life(engine, home):
    started = Life(home, f"sqlite:{home}/chxa.db", engine)
    yield started
    started.stop()


def run(life, engine, insert, end):
    Job(life.server, "http", engine.database, user="default").run("BEGIN").run(insert, **TOKEN).run(end)


def scratch_tables(engine):
    """Returns those that have a window."""
    where = "database LIKE 'chxa%' AND engine_full LIKE '%window = 1000000%'"
    found = f"SELECT database, name FROM system.tables WHERE {where}"
    return [".".join(row.split("\t")) for row in engine.query(found).splitlines()]


@pytest.mark.parametrize(
    "rest", ["VALUES (1, 1)", pytest.param("SELECT 1, 1", marks=pytest.mark.slow)], ids=["scratch", "inbox"]
)
def test_faults_of_the_truncate(life, engine, rest):
    for fault in FAULTS:
        table = engine.make(new_name(), "k UInt32, n UInt32", SUMS)
        life.arm(f"write.empty:{fault}")
        try:
            run(life, engine, f"INSERT INTO {table} {rest}", "ROLLBACK")
        except (OSError, http.client.HTTPException):
            life.buried()
        assert life.fired(), fault
        run(life, engine, f"INSERT INTO {table} {rest}", "COMMIT")
        assert keys(engine, table) == [1], fault


def test_an_emptied_table_serves_again_but_not_with_a_foreign_id(life, engine):
    table = engine.make("t", "k UInt32, n UInt32", SUMS)
    insert = f"INSERT INTO {table} VALUES (1, 1)"
    others = scratch_tables(engine)
    for _ in range(3):
        run(life, engine, insert, "ROLLBACK")
    (scratch,) = set(scratch_tables(engine)) - set(others)
    engine.query(f"INSERT INTO {scratch} VALUES (1, 1)", settings={"async_insert": 0, **TOKEN})
    run(life, engine, insert, "COMMIT")
    assert keys(engine, table) == [1]


def test_an_insert_that_fails_after_its_first_block(life, engine):
    table = engine.make("t", "k UInt32, n UInt32, CONSTRAINT c CHECK n != 2", SUMS)
    insert = f"INSERT INTO {table} SELECT number, if(number < 1100000, 1, {{}}) FROM numbers(1200000)"
    with pytest.raises(StatementError):
        run(life, engine, insert.format(2), "COMMIT")
    run(life, engine, insert.format(1), "COMMIT")
    assert engine.count(table) == 1200000


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])  # it soon removes the empty parts
def test_a_table_that_is_loaded_again_and_numbers_its_blocks_anew(life, engine):
    table = engine.make("t", "k UInt32, n UInt32", SUMS)
    insert = f"INSERT INTO {table} VALUES (1, 1)"
    others = scratch_tables(engine)
    for _ in range(3):
        run(life, engine, insert, "ROLLBACK")
    (scratch,) = set(scratch_tables(engine)) - set(others)
    parts = f"SELECT count() FROM system.parts WHERE concat(database, '.', table) = '{scratch}'"
    until(lambda: engine.value(parts) == "0")
    engine.query(f"DETACH TABLE {scratch} SYNC")
    engine.query(f"ATTACH TABLE {scratch}")
    run(life, engine, insert, "COMMIT")
    assert keys(engine, table) == [1]
