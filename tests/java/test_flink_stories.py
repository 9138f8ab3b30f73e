# SPDX-License-Identifier: Apache-2.0
"""What people do with SQL jobs: they run them on files, submit them again, and change them."""

import pytest

from conftest import JAVA
from flink_jobs import UPDATES
from flink_sites import *  # noqa: F403
from flink_sites import BATCH, CHECKPOINTS, COPY, GATED, ONLY_SAVEPOINTS, RESTARTS, Site
from rest import until

CORRECTION = "INSERT INTO t VALUES ({}, 7)"
UNCLAIMED = "prepared rows of an earlier job"


@pytest.mark.parametrize("mode", ["streaming", "batch"])
def test_a_failed_load_stores_nothing(site: Site, mode: str) -> None:
    settings = BATCH if mode == "batch" else {}
    site.write(range(100))
    site.write(range(100, 200), last="no number")
    job, gate = site.load_half(settings)
    gate.unlink()
    job.fails("no number")
    assert site.ids() == []
    if mode == "batch":
        site.follow((JAVA / "flink" / "README.md").read_text().replace("orders-job", "t"), "rollback")
    assert site.prepared() == []

    left = site.sinks()
    assert len(left) == (mode == "batch")
    site.write(range(100, 200))
    job = site.load(COPY, settings)
    job.finishes()
    site.gets(job, range(200))
    assert site.sinks() == left


@pytest.mark.slow
def test_a_batch_job_has_no_checkpoints(site: Site) -> None:
    """Even if the cluster's configuration has an interval for them."""
    site.write(range(100))
    site.write(range(100, 200))
    job, gate = site.load_half({**BATCH, "execution.checkpointing.interval": "1 s"})
    gate.unlink()
    job.finishes()
    site.gets(job, range(200))


def test_a_load_whose_rows_were_rolled_back(site: Site) -> None:
    site.write(range(100))
    site.write(range(100, 200))
    job, gate = site.load_half(RESTARTS)
    site.client.rollback(site.prepared()[0]["xid"]).ok()
    gate.unlink()
    job.fails("was rolled back, so this job cannot commit")
    site.gets(job, [])


def test_a_load_that_is_interrupted_while_it_commits(site: Site) -> None:
    """Neither Flink's restart nor the user's rerun writes the rows again."""
    site.write(range(100))
    site.write(range(100, 200))
    job, gate = site.load_half(RESTARTS, sink__deadline="3 s")
    obstacle = site.engine.obstruct("t", site.client.get(site.prepared()[0]["xid"]).ok())
    gate.unlink()
    job.fails("This job has written all its rows")
    error = site.load(COPY, {}, sink__deadline="1 s").fails("An earlier job has written all its rows")
    obstacle.rmdir()
    if site.prepared():
        site.follow(error, "commit")
    until(lambda: len(site.ids()) >= 200)
    site.gets(job, range(200))


@pytest.mark.slow
@pytest.mark.parametrize("way_out", ["commit", "rollback", "option"])
def test_a_start_without_state(site: Site, way_out: str) -> None:
    read = site.write(range(100))
    site.cancel_with_savepoint(100)
    job = site.stream()
    error = job.fails(UNCLAIMED)
    assert len(job.failures()) == 1 and sum(record["rows"] for record in site.prepared()) == 100
    if way_out == "commit":
        read.unlink()  # as with Kafka, where the job resumes at its group's offsets
    if way_out == "option":
        assert "'sink.unclaimed-rows' = 'rollback'" in error
    else:
        site.follow(error, way_out)
    site.write(range(100, 200))
    site.gets(site.stream(**({"sink.unclaimed-rows": "rollback"} if way_out == "option" else {})), range(200))


@pytest.mark.slow
@pytest.mark.parametrize("sink", [{}, {"sink.parallelism": "1"}], ids=["chained", "apart"])
def test_a_changed_query(site: Site, sink: dict[str, str]) -> None:
    """The source keeps its state, and the sink does not. The option is not for a source that has state."""
    site.write(range(100))
    state = site.cancel_with_savepoint(100, **sink)
    changed = {**CHECKPOINTS, **state, "execution.state-recovery.ignore-unclaimed-state": "true"}
    insert = "INSERT INTO t SELECT id, MAX(CAST(v AS INT)) OVER (PARTITION BY id ORDER BY PROCTIME()) FROM src"
    error = site.stream(changed, insert, **sink, **{"sink.unclaimed-rows": "rollback"}).fails(UNCLAIMED)
    assert "sink.unclaimed-rows" not in error
    site.write(range(100, 200))
    site.gets(site.stream({**CHECKPOINTS, **state, "parallelism.default": "3"}, **sink), range(200))


@pytest.mark.slow
def test_corrections_beside_a_stream(site: Site) -> None:
    site.write(range(100))
    job = site.stream()
    site.gets(job, range(100))
    for number, settings in enumerate([{}, CHECKPOINTS, {**CHECKPOINTS, **BATCH}]):
        site.load(CORRECTION.format(200 + number), settings).finishes()
    site.write(range(100, 200))
    site.gets(job, range(203))
    assert job.failures() == []


def test_a_correction_of_a_mirror(site: Site) -> None:
    """It replaces the stream's row, and the stream's next change replaces it."""
    site.engine.query(f"DROP TABLE {site.table} SYNC")
    columns = "id Int64, v Int32, version UInt64, deleted UInt8"
    site.engine.make("t", columns, "ENGINE = ReplacingMergeTree(version, deleted) ORDER BY id")
    site.key = ", PRIMARY KEY (id) NOT ENFORCED"

    def value() -> list[list[str]]:
        return site.engine.rows(f"SELECT v FROM {site.table} FINAL WHERE id = 1")

    site.write(range(1, 2))
    job = site.stream(**UPDATES)
    job.until(lambda: value() == [["1"]])
    site.load(CORRECTION.format(1), {}, **UPDATES).finishes()
    assert value() == [["7"]]
    site.write(range(2), last="9")
    job.until(lambda: 0 in site.ids())
    job.stop(site.folder)
    assert value() == [["9"]]


@pytest.mark.slow
@pytest.mark.parametrize("settings", [{}, CHECKPOINTS], ids=["plain", "checkpoints"])
def test_two_loads_at_once(site: Site, settings: dict[str, str]) -> None:
    site.write(range(100))
    site.write(range(100, 200), "more")
    (gate,) = site.close_gates(50)
    first = site.load(GATED, settings)
    first.until(gate.read_text)
    site.load(COPY, settings, "more").finishes()
    gate.unlink()
    first.finishes()
    site.gets(first, range(200))
    assert first.failures() == []


def test_an_old_savepoint_beside_its_job(site: Site) -> None:
    """Only one subtask has committed since. The other one must leave the running job alone too."""
    job = site.stream()
    state = job.savepoint(site.folder)
    site.write(range(100))
    site.gets(job, range(100))
    epochs = [site.client.sink(f"t.{n}").ok()["epoch"] for n in (0, 1)]
    site.stream({**CHECKPOINTS, **state}).fails("is older than what t.")
    assert [site.client.sink(f"t.{n}").ok()["epoch"] for n in (0, 1)] == epochs
    site.write(range(100, 200))
    site.gets(job, range(200))
    assert job.failures() == []


@pytest.mark.slow
def test_a_savepoint_after_other_jobs(site: Site) -> None:
    """The proof of its last commit outlives a correction, but not a stream that has started without state."""
    read = site.write(range(100))
    one = {"sink.parallelism": "1", "sink.batch-rows": "100"}
    job = site.stream(ONLY_SAVEPOINTS, **one)
    job.until(lambda: site.client.list(unfinished=1).ok()["transactions"])
    state = {**CHECKPOINTS, **job.stop(site.folder)}
    site.load(CORRECTION.format(100), CHECKPOINTS).finishes()
    site.forget_commits()
    job = site.stream(state, **one)
    job.stop(site.folder)
    assert job.failures() == []

    read.unlink()
    other = site.write(range(101, 200))
    job = site.stream(**one)
    site.gets(job, range(200))
    job.stop(site.folder)
    other.unlink()
    job = site.stream(state, **one)
    job.fails("accept this state with 'sink.restore-older' = 'allow'")
    assert len(job.failures()) == 1
    site.write(range(200, 300))
    site.gets(site.stream(state, **one, **{"sink.restore-older": "allow"}), range(300))


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize(
    ("damage", "repair", "error"),
    [
        ("DETACH TABLE {}", "ATTACH TABLE {}", "TARGET_NOT_FOUND"),
        ("REVOKE INSERT ON {} FROM loader", "GRANT INSERT ON {} TO loader", "ACCESS_DENIED"),
        ("ALTER TABLE {} RENAME COLUMN v TO w", "ALTER TABLE {} RENAME COLUMN w TO v", "IllegalArgumentException"),
    ],
    ids=["table", "grant", "column"],
)
def test_a_stream_outlasts_a_repair(site: Site, damage: str, repair: str, error: str) -> None:
    def as_boss(statement: str) -> None:
        site.engine.query(statement.format(site.table), settings={"user": "boss"})

    if "loader" in damage:
        as_boss("CREATE USER OR REPLACE loader")
        as_boss("GRANT SELECT, INSERT ON {} TO loader")
    site.write(range(100))
    job = site.stream(username="loader" if "loader" in damage else "default")
    site.gets(job, range(100))
    as_boss(damage)
    site.write(range(100, 200))
    job.until(lambda: sum(error in failure for failure in job.failures()) > 1)
    as_boss(repair)
    site.gets(job, range(200))
