# SPDX-License-Identifier: Apache-2.0
"""A job that reads what it has written gets the same answers, and stores the same rows, as without chxa."""

from collections.abc import Iterator

import pytest

from inbox_users import engine  # noqa: F401
from jobs import Job
from native_clients import start_native  # noqa: F401
from rest import Client

COLUMNS = "(day UInt8, id UInt32, v Int32)"
SCHEMA = (
    f"TABLE t {COLUMNS} ENGINE = ReplicatedMergeTree('/own/{{db}}/t', 'r') PARTITION BY day ORDER BY id",
    f"TABLE stage {COLUMNS} ENGINE = MergeTree ORDER BY id",
    f"TABLE latest {COLUMNS} ENGINE = ReplacingMergeTree ORDER BY id",
    "TABLE marks (id UInt32) ENGINE = MergeTree ORDER BY id",
    "TABLE sums (day UInt8, v Int64) ENGINE = SummingMergeTree ORDER BY day",
    "MATERIALIZED VIEW summed TO sums AS SELECT day, sum(v) AS v FROM latest GROUP BY day",
    "MATERIALIZED VIEW ids ENGINE = MergeTree ORDER BY id AS SELECT id FROM latest",
)
OLD = "VALUES (1, 1, 10), (1, 2, 20), (2, 3, 30)"
NEW = "INSERT INTO t VALUES (2, 4, 40), (3, 5, 50)"
IDS = "SELECT id FROM t ORDER BY id"
CONTENTS = [
    f"SELECT toString(tuple(*)) AS row FROM {table} ORDER BY row"
    for table in ("t", "stage", "latest FINAL", "marks", "sums FINAL", "ids")
]

JOBS = {
    "count": (NEW, "SELECT count() FROM t", "INSERT INTO t VALUES (3, 6, 60)", IDS),
    "watermark": (NEW, "INSERT INTO marks SELECT max(id) FROM t", "SELECT max(id) FROM marks"),
    "own table": (NEW, *["INSERT INTO t SELECT 4, max(id) + 1, 0 FROM t"] * 2, IDS),
    "staging table": (
        "INSERT INTO stage VALUES (1, 2, 21), (3, 7, 70)",
        "DELETE FROM t WHERE id IN (SELECT id FROM stage)",
        IDS,
        "INSERT INTO t SELECT * FROM stage",
        "SELECT sum(v) FROM t",
    ),
    "missing keys": (
        "DELETE FROM t WHERE day = 1",
        "INSERT INTO t SELECT 1, number, 0 FROM numbers(5) WHERE number NOT IN (SELECT id FROM t)",
        "DELETE FROM marks WHERE id < (SELECT count() FROM t)",
        IDS,
    ),
    "partitions": ("ALTER TABLE t DROP PARTITION 1", IDS, NEW, IDS, "TRUNCATE marks", "SELECT count() FROM marks"),
    "views": (
        "INSERT INTO latest VALUES (1, 2, 22), (3, 9, 90)",
        "SELECT sum(v) FROM latest FINAL",
        "SELECT v FROM sums FINAL ORDER BY day",
        "SELECT sum(v) FROM summed",
        "INSERT INTO marks SELECT ids.id FROM ids JOIN t ON ids.id = t.id",
    ),
    "temporary table": (
        NEW,
        "CREATE TEMPORARY TABLE tmp AS SELECT id FROM t",
        "INSERT INTO tmp SELECT max(id) + 1 FROM t",
        "WITH 1 AS one INSERT INTO marks SELECT id + one FROM tmp WHERE id NOT IN (SELECT id FROM t)",
    ),
}


class Twins:
    """Two equal databases: one for chxa, and one for direct statements."""

    def __init__(self, engine, node) -> None:
        self.engine, self.node, self.twin = engine, node, f"{engine.database}_twin"
        self.client = Client(node.url, headers={"X-ClickHouse-User": "twin"})
        engine.query(f"CREATE DATABASE {self.twin}")
        for database in engine.database, self.twin:
            fills = f"INSERT INTO t {OLD}", f"INSERT INTO latest {OLD}", "INSERT INTO marks VALUES (3), (9)"
            for statement in *(f"CREATE {one.format(db=database)}" for one in SCHEMA), *fills:
                engine.query(statement, settings={"database": database})
        self.direct = Job(engine.server, "http", self.twin, "keeper", allow_nondeterministic_mutations=1)
        self.outside = self.job()

    def job(self, port: str = "http", **settings: str) -> Job:
        return Job(self.node, port, self.engine.database, **settings)

    def run(self, job: Job, *statements: str) -> None:
        for statement in statements:
            if statement.startswith("SELECT"):
                assert job.select(statement) == self.direct.select(statement), statement
            else:
                job.run(statement)
                self.direct.run(statement)

    def compare(self) -> None:
        self.run(self.outside, *CONTENTS)


@pytest.fixture
def twins(engine, start_native) -> Iterator[Twins]:
    yield Twins(engine, start_native())
    engine.query(f"DROP DATABASE {engine.database}_twin SYNC")


@pytest.mark.parametrize("entrance", ["http", "native", "named", "batch"])
@pytest.mark.parametrize("name", JOBS)
@pytest.mark.sample(4)
def test_a_job(twins: Twins, name: str, entrance: str) -> None:
    is_bound = entrance in ("http", "native")
    job = twins.job(entrance) if is_bound else twins.job(chxa_txn="x")
    job.run("BEGIN") if is_bound else twins.client.begin("x", batch=entrance == "batch").ok(201)
    twins.run(job, *JOBS[name])
    assert twins.outside.select(IDS) == ["1", "2", "3"]
    job.run("COMMIT") if is_bound else twins.client.commit("x").ok()
    twins.compare()


@pytest.mark.slow
def test_a_subquery_in_values(twins: Twins) -> None:
    job = twins.job().run("BEGIN")
    twins.run(job, NEW, "INSERT INTO marks VALUES ((SELECT max(id) FROM t)), (7)")
    twins.run(job, "CREATE TEMPORARY TABLE tmp (n UInt8)", "INSERT INTO tmp VALUES ((SELECT count() FROM t))")
    twins.run(job, "SELECT n FROM tmp")
    job.run("COMMIT")
    twins.compare()


@pytest.mark.slow
def test_an_overwrite_reads_the_old_rows_of_its_own_table(twins: Twins) -> None:
    job = twins.job().run("BEGIN", "INSERT INTO marks VALUES (1)")
    for ending in "IN", "NOT IN":
        rows = f"SELECT day, id + 10, v FROM t WHERE day = 1 AND id {ending} (SELECT id FROM marks)"
        job.run(f"INSERT INTO t {rows} SETTINGS chxa_overwrite = '1'")
    assert job.select(IDS) == ["3", "11", "12"]
    job.run("COMMIT")
    assert job.select(IDS) == ["3", "11", "12"]
    again = "INSERT INTO t SELECT day, id + 10, v FROM t WHERE day = 1 SETTINGS "
    job.run("BEGIN", "ALTER TABLE t DROP PARTITION 1").fails(f"{again} chxa_overwrite = '1'", "Leave out either")
    job.run("BEGIN", "DELETE FROM t WHERE id = 11", f"{again} chxa_delete = 'day = 1'", "COMMIT")
    assert job.select(IDS) == ["3", "22"]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_repeat_is_read_once(twins: Twins) -> None:
    """The second run's first INSERT is dropped at the commit."""
    job = twins.job()
    for run in 6, 7:
        job.run("BEGIN")
        twins.run(job, NEW, f"INSERT INTO t VALUES (3, {run}, 0)", IDS, "INSERT INTO marks SELECT count() FROM t")
        job.run("COMMIT")
        twins.compare()
    assert job.select(IDS) == list("1234567")


@pytest.mark.slow
def test_a_repeat_of_a_job_that_commits_between_two_reads(twins: Twins) -> None:
    first, second = (twins.job().run("BEGIN", NEW) for _ in range(2))
    assert second.select(IDS) == list("12345")
    first.run("COMMIT")
    assert second.select(IDS) == list("12345")
    assert second.run("COMMIT").select(IDS) == list("12345")


def test_a_move_keeps_its_protection(twins: Twins) -> None:
    job = twins.job().run("BEGIN", "DELETE FROM t WHERE day = 9", "INSERT INTO stage SELECT * FROM t WHERE day = 1")
    twins.outside.run("INSERT INTO t VALUES (1, 8, 80)")
    assert job.select(IDS) == ["1", "2", "3", "8"]
    job.run("DELETE FROM t WHERE day = 1").fails("COMMIT", "rows were added")
    assert twins.outside.select(IDS) == ["1", "2", "3", "8"]


def test_a_retry_is_known_by_the_text_that_was_sent(twins: Twins) -> None:
    twins.client.begin("x").ok(201)
    job = twins.job(chxa_txn="x").run(NEW)
    job.run(*["INSERT INTO t SELECT 4, max(id) + 1, 0 FROM t"] * 2, chxa_write_id="a")
    assert job.select(IDS) == list("123456")


def test_the_error_of_a_write_names_the_real_table(twins: Twins) -> None:
    twins.job().run("BEGIN", NEW).fails("INSERT INTO marks SELECT typo FROM t", f"FROM {twins.engine.database}.t")


@pytest.mark.parametrize("loss", ["rollback", "kill"])
def test_no_read_hides_that_the_transaction_is_lost(twins: Twins, loss: str) -> None:
    job = twins.job().run("BEGIN TRANSACTION 'x'", NEW)
    assert job.select(IDS) == list("12345")
    if loss == "kill":
        twins.node.kill()
        twins.client = Client(twins.node.start().url, headers={"X-ClickHouse-User": "twin"})
    twins.client.rollback("x").ok()
    assert "was rolled back" in job.refusal_of(IDS)
    assert job.select(f"{IDS} SETTINGS chxa_committed_reads = 1") == job.run("SELECT 1", "ROLLBACK").select(IDS)
