# SPDX-License-Identifier: Apache-2.0
"""DDL that stores and destroys nothing passes after BEGIN. Each refusal says what to do with that statement."""

import pytest

from inbox_users import engine  # noqa: F401
from jobs import Job, StatementError
from native_clients import start_native  # noqa: F401

PLAIN = "(id UInt32) ENGINE = MergeTree ORDER BY id"
VIEW = "CREATE MATERIALIZED VIEW IF NOT EXISTS feeds TO copy AS SELECT id FROM t"

pytestmark = pytest.mark.usefixtures("only_26")
ports = pytest.mark.parametrize("port", ["http", "native"])


@pytest.fixture
def job(engine, start_native, port):
    return Job(start_native(), port, engine.database, user="keeper")


@pytest.mark.slow
@pytest.mark.both_pairs
@ports
def test_a_loader_creates_its_tables(engine, job):
    schema = f"CREATE TABLE IF NOT EXISTS t {PLAIN}", "CREATE TABLE IF NOT EXISTS copy AS t", VIEW
    job.run("BEGIN", *schema, "INSERT INTO t VALUES (1)", "COMMIT")
    job.run("BEGIN", "INSERT INTO t VALUES (2)", *schema)
    job.run("CREATE TABLE IF NOT EXISTS t ORDER BY id AS SELECT 9 AS id", "CREATE VIEW shown AS SELECT * FROM t")
    for table in "t", engine.table("t"):
        job.run(f"ALTER TABLE {table} ADD COLUMN IF NOT EXISTS id UInt32")
    assert "already exists" in job.refusal_of(f"CREATE TABLE t {PLAIN}")
    job.run("CREATE TABLE later ORDER BY id EMPTY AS SELECT * FROM t", "INSERT INTO later VALUES (3)")
    assert engine.count(engine.table("t")) == 1
    job.run("COMMIT")
    held = [job.select(f"SELECT id FROM {table} ORDER BY id") for table in ("t", "copy", "shown", "later")]
    assert held == [["1", "2"]] * 3 + [["3"]]


@pytest.mark.slow
@ports
def test_a_refusal_speaks_of_its_statement(engine, job):
    job.run(f"CREATE TABLE t {PLAIN}", "CREATE TABLE copy AS t", "BEGIN", "INSERT INTO t VALUES (1)", "COMMIT")
    for statement, words in {
        "CREATE OR REPLACE TABLE t AS copy": "IF NOT EXISTS, TRUNCATE",
        "CREATE TABLE IF NOT EXISTS other ORDER BY id AS SELECT * FROM t": "new and empty",
        VIEW: "before its first write",
        "ALTER TABLE t ADD COLUMN IF NOT EXISTS more UInt8": "before the BEGIN",
        "ALTER TABLE t UPDATE id = 2 WHERE 1": "delete the rows and insert them again",
        "UPDATE t SET id = 2 WHERE 1": "delete the rows and insert them again",
        "ALTER TABLE t REPLACE PARTITION tuple() FROM copy": "DROP PARTITION, and then INSERT",
        "OPTIMIZE TABLE t FINAL": "after the COMMIT",
        "SYSTEM RELOAD DICTIONARIES": "after the COMMIT",
        "DROP TABLE copy": "DROP TEMPORARY TABLE",
        "SELCT 1": "Code: 62",
    }.items():
        job.run("BEGIN", "INSERT INTO t VALUES (2)")
        with pytest.raises(StatementError, match=words) as caught:
            job.run(statement)
        assert ("TEMPORARY" in str(caught.value)) == statement.startswith("DROP"), statement
        job.fails("COMMIT")
    assert job.select("SHOW TABLES") == ["copy", "t"] and job.select("SELECT toString(tuple(*)) FROM t") == ["(1)"]


@pytest.mark.parametrize("port", ["http"])
def test_no_view_begins_to_consume(engine, job):
    """Any engine that is not known to be idle counts as a queue."""
    job.run(f"CREATE TABLE copy {PLAIN}", "CREATE TABLE t (id UInt32) ENGINE = GenerateRandom")
    job.run("BEGIN").fails(VIEW, "could not undo")


@pytest.mark.parametrize("port", ["http"])
def test_two_inserts_with_one_query_id(engine, job):
    job.run(f"CREATE TABLE t {PLAIN}", "BEGIN").run("INSERT INTO t VALUES (1)", query_id="task")
    job.fails("INSERT INTO t VALUES (2)", "the query_id task", "its own query_id", query_id="task")
