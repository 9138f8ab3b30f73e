# SPDX-License-Identifier: Apache-2.0
"""However long a statement is, chxad sees every table that it reads."""

import pytest

from jobs import Job
from native_clients import start_native  # noqa: F401

N_NAMES = 300
MANY = range(N_NAMES)
# Each gives the rows of {table}, and names it last.
QUERIES = {
    "calls": "SELECT id + 0 * (" + " + ".join(f"dictGet('d', 'v', id + {n})" for n in MANY) + ") FROM {table}",
    "columns": "SELECT id + 0 * length(concat("
    + ", ".join(f"trim(BOTH ' ' FROM c{n})" for n in MANY)
    + ")) FROM (SELECT id, "
    + ", ".join(f"'' AS c{n}" for n in MANY)
    + " FROM {table})",
    "subqueries": "WITH "
    + ", ".join(f"w{n} AS (SELECT id FROM t{n})" for n in MANY)
    + " SELECT id FROM {table}",
    "arguments": "SELECT id FROM merge(concat(currentDatabase()" + ", ''" * 20 + "), '^{table}$')",
}


@pytest.fixture
def job(engine, start_native) -> Job:
    for name, rows in ("features", "(1), (2)"), ("stage", None), ("other", "(3)"):
        table = engine.make(name, "id UInt64", "ENGINE = MergeTree ORDER BY id")
        if rows:
            engine.query(f"INSERT INTO {table} VALUES {rows}")
    engine.query(
        f"CREATE DICTIONARY {engine.database}.d (id UInt64, v UInt8) PRIMARY KEY id"
        " SOURCE(NULL()) LAYOUT(HASHED()) LIFETIME(0)"
    )
    node = start_native(batch_body_bytes_max=1024)
    return Job(node, "http", engine.database, "admin", input_format_values_interpret_expressions=1)


def ids(job: Job) -> list[str]:
    return job.select("SELECT id FROM features ORDER BY id")


@pytest.mark.sample(2)
@pytest.mark.parametrize("kind", QUERIES)
def test_the_last_name_counts(job: Job, kind: str) -> None:
    reload = "BEGIN", "INSERT INTO stage VALUES (1), (2)", "DELETE FROM features WHERE id < 3"
    insert = f"INSERT INTO features {QUERIES[kind]}"
    if kind == "arguments":
        job.run(*reload).fails(insert.format(table="stage"), ".stage", "would miss")
    else:
        job.run(*reload, insert.format(table="stage"), "COMMIT")
    assert ids(job) == ["1", "2"]
    job.run(*reload, insert.format(table="other"), "COMMIT")
    assert ids(job) == ["3"]


@pytest.mark.slow
@pytest.mark.parametrize("before", ["(7), " * 100_000, "(7 /* a /* nested */ comment */), "], ids=["long", "comment"])
def test_a_subquery_in_values_that_chxad_cannot_search(job: Job, before: str) -> None:
    begin = "BEGIN", "INSERT INTO stage VALUES (5)"
    last = "((SELECT max(id) + 10 FROM stage))"
    job.run(*begin).fails(f"INSERT INTO features VALUES {before}{last}", "may have a subquery", "of its own")
    job.run(*begin, f"INSERT INTO features VALUES {before}(8)", "INSERT INTO features VALUES ((SELECT id FROM other))")
    job.run(f"INSERT INTO features SETTINGS chxa_committed_reads = 1 VALUES {before}{last}", "COMMIT")
    assert job.select("SELECT DISTINCT id FROM features ORDER BY id") == ["1", "2", "3", "7", "8", "10"]
