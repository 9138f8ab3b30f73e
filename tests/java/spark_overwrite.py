# SPDX-License-Identifier: Apache-2.0
"""The tier spark: each way to overwrite replaces what it says, and no more."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext

import pytest

from proxies import Relay
from rest import split_url
from spark_fixtures import Target, add_file, engine, fails, forwarding, spark  # noqa: F401
from spark_session import run_stream, stream_of

pytestmark = pytest.mark.only_in("spark")
MODE = "spark.sql.sources.partitionOverwriteMode"
OLD = [["1", "old"], ["2", "old"]]
ALL = [["1", "new"]]
WRITTEN = [["1", "new"], ["2", "old"]]


class Days(Target):
    """Its partitions 1 and 2 have an old row each."""

    def __init__(self, engine, node, name="t"):
        super().__init__(engine, node, name, clauses="PARTITION BY n ORDER BY n")
        self.refill()

    def refill(self):
        self.engine.query(f"TRUNCATE TABLE {self.table}")
        self.engine.query(f"INSERT INTO {self.table} VALUES (1, 'old'), (2, 'old')")


@pytest.fixture
def days(engine, node):
    days = Days(engine, node)
    yield days
    assert days.open() == []


@pytest.fixture
def new(spark):
    return spark.sql("SELECT 1L n, 'new' s")


def test_refused_before_the_first_task(spark, days):
    """Also before the tasks of an earlier stage."""
    from pyspark.sql.functions import col

    rows = spark.range(1).selectExpr("id n", "string(raise_error('a task has run')) s").repartition(2)
    with fails(f"cannot overwrite {days.table}"):
        days.save(rows, "overwrite", user="appender")
    with fails("takes no condition", "option overwrite"):
        rows.writeTo(days.in_catalog(spark)).overwrite(col("n") == 1)
    with fails("contradicts"):
        rows.writeTo(days.in_catalog(spark)).option("overwrite", "all").overwritePartitions()
    assert days.rows() == OLD and days.staged_rows() == 0


def test_modes(spark, days, new):
    table, none = days.in_catalog(spark), new.where("false")
    ways = {
        "save": (lambda: days.save(new, "overwrite", allow_empty="true"), ALL, WRITTEN),
        "SQL": (lambda: spark.sql(f"INSERT OVERWRITE {table} VALUES (1, 'new')"), ALL, WRITTEN),
        "insertInto": (lambda: new.write.option("allow-empty", "true").insertInto(table, overwrite=True), ALL, WRITTEN),
        "overwritePartitions": (lambda: new.writeTo(table).overwritePartitions(), WRITTEN, WRITTEN),
        "dynamic option": (lambda: days.save(new, "overwrite", partitionOverwriteMode="DYNAMIC"), WRITTEN, WRITTEN),
        "static": (lambda: days.save(new, "overwrite", partitionOverwriteMode="static", allow_empty="true"), ALL, ALL),
        "all": (lambda: days.save(new, "overwrite", overwrite="all"), ALL, ALL),
        "named": (lambda: days.save(new, "overwrite", overwrite="1"), WRITTEN, WRITTEN),
        "no rows": (lambda: days.save(none, "overwrite", allow_empty="true"), [], OLD),
        "named, no rows": (lambda: days.save(none, "overwrite", overwrite="2", allow_empty="true"), OLD[:1], OLD[:1]),
    }
    for name, (write, *results) in ways.items():
        for mode, result in zip(("static", "dynamic"), results):
            spark.conf.set(MODE, mode)
            days.refill()
            write()
            assert days.rows() == result, (name, mode)


def test_no_partition_is_emptied_by_mistake(spark, days, new):
    spark.conf.set(MODE, "static")
    with fails("EMPTY_RELOAD", "allow-empty=true"):
        spark.sql(f"INSERT OVERWRITE {days.in_catalog(spark)} SELECT 1, '' WHERE false")
    for rows, ids in ((new.where("false"), "1"), (new, "1,2"), (new.where("false"), "all")):
        with fails("EMPTY_RELOAD", "allow-empty=true"):
            days.save(rows, "overwrite", overwrite=ids)
    with fails("would empty partition 2", "overwrite=all"):
        days.save(new, "overwrite")
    assert days.rows() == OLD
    days.save(new, "overwrite", overwrite="1,9")
    assert days.rows() == WRITTEN
    days.save(new.union(new.selectExpr("2L n", "s")), "overwrite")
    assert days.rows() == [["1", "new"], ["2", "new"]]


def test_a_lost_option_empties_nothing_through_the_catalog(spark, days, new):
    """PySpark 4.3 drops an option that is None."""
    from pyspark.sql.functions import lit

    table = days.in_catalog(spark)
    spark.sql(f"DESCRIBE {table}")  # insertInto finds only a catalog that was used
    for rows in new, spark.range(1, 2).selectExpr("id n", "'new' s"):
        for write in (
            lambda rows, **options: rows.write.options(**options).insertInto(table, overwrite=True),
            lambda rows, **options: rows.writeTo(table).options(**options).overwrite(lit(True)),  # noqa: FBT003
        ):
            days.refill()
            with fails("would empty partition 2", "overwrite=all"):
                write(rows)
            assert days.rows() == OLD
            write(rows, overwrite="all")
            assert days.rows() == ALL


def test_failure_keeps_the_old_rows(spark, days, new):
    with fails("OUTSIDE_OVERWRITE"):
        days.save(new, "overwrite", overwrite="2")
    half = spark.range(1, 3, 1, 2).selectExpr("id n", "if(id = 1, 'new', raise_error('planned')) s")
    with fails("planned"):
        days.save(half, "overwrite")
    assert days.rows() == OLD


def test_replay_replaces_nothing(days, new):
    days.save(new, "overwrite", name="day", overwrite="all")
    days.refill()
    days.save(new, "overwrite", name="day", accept_deleted="true")
    for mode, more in ("overwrite", {"overwrite": "1"}), ("append", {}):
        with fails("once:day has overwritten all", "another name"):
            days.save(new, mode, name="day", accept_deleted="true", **more)
    assert days.rows() == OLD


def test_another_overwrite_is_no_repeat_of_the_batch(days, new):
    for ids in "1,3", "3,1":
        days.save(new, "overwrite", name="loop", batch_id=0, overwrite=ids)
    for mode, more in ("overwrite", {"overwrite": "2"}), ("append", {}):
        with fails("once:loop has overwritten 1,3 as batch 0", "its own name"):
            days.save(new.limit(0), mode, name="loop", batch_id=0, **more)
    assert days.rows() == WRITTEN
    days.save(new.limit(0), "overwrite", name="loop", batch_id=1, overwrite="2", allow_empty="true")
    assert days.rows() == ALL


def test_a_batch_that_overwrites_day_by_day(spark, days, tmp_path):
    """Under one name, the second day fails, also after a restart. The program's own retry of a day is skipped.

    Each write but the first has a thread of its own.
    """

    def run(name):
        def load(rows, number):
            def save(day):
                chosen = rows.where("n = 1").selectExpr(f"{day} n", "if(rand() < 2, 'new', uuid()) s")
                chosen = chosen.where("rand() < 2 AND exists(array(n), x -> x > 0)")
                days.save(chosen, "overwrite", partitionOverwriteMode="dynamic", name=name.format(day), batch_id=number)
                saved.append(day)

            save(1)
            for day in 1, 2:
                with ThreadPoolExecutor() as pool:
                    pool.submit(save, day).result()

        writer = stream_of(spark, tmp_path / "source").writeStream.foreachBatch(load).trigger(availableNow=True)
        writer.option("checkpointLocation", str(tmp_path / "checkpoint")).start().awaitTermination()

    saved = []
    add_file(tmp_path / "source", 1, 2)
    for _ in range(2):
        with fails("once:days belongs to another write", "its own name"):
            run("days")
    assert saved == [1] * 4 and days.rows() == WRITTEN
    run("day-{}")
    assert days.rows() == [["1", "new"], ["2", "new"]]


def test_two_inserts_of_a_statement_under_one_name(spark, days):
    table = days.in_catalog(spark)
    spark.conf.set(f"spark.sql.catalog.{table.split('.')[0]}.name", "both")
    for _ in range(2):
        with fails("once:both belongs to another write"):
            spark.sql(f"FROM (SELECT 1) INSERT INTO {table} SELECT 3, 'new' INSERT INTO {table} SELECT 4, 'new'")
    for _ in range(2):
        spark.sql(f"INSERT INTO {table} SELECT 3, 'new'")
    assert days.rows() == [*OLD, ["3", "new"]]


class NeverForgets(Relay):
    """Answers a DELETE as a node does while a shard is still rolling back."""

    refused = 0

    def passed(self, way, data, source, to):
        if way != "up" or not data.startswith(b"DELETE "):
            return super().passed(way, data, source, to)
        self.refused += 1
        body = b'{"error": {"code": "WRONG_STATE", "message": "it cannot be forgotten yet"}}'
        source.sendall(b"HTTP/1.1 409 Conflict\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
        return True


def test_a_rehearsal_that_cannot_be_forgotten_yet(engine, forwarding, new):
    days = Days(engine, forwarding)
    with closing(NeverForgets(split_url(forwarding.url))) as relay:
        days.save(new, "overwrite", url=relay.url, overwrite="1")
    assert relay.refused == 1 and days.rows() == WRITTEN


def test_views(days, new):
    copy = Days(days.engine, days.node, "copy")
    days.engine.query(f"CREATE MATERIALIZED VIEW {days.table}_view TO {copy.table} AS SELECT * FROM {days.table}")
    with fails("TARGET_HAS_VIEWS"):
        days.save(new, "overwrite", overwrite="1")
    for views, result in ("overwrite", WRITTEN), ("skip", OLD), ("apply", sorted(ALL + OLD)):
        days.refill()
        copy.refill()
        days.save(new, "overwrite", overwrite="1", views=views)
        assert (days.rows(), sorted(copy.rows())) == (WRITTEN, result), views


def test_a_view_that_cannot_see_what_the_job_changes(days, new):
    copy = Days(days.engine, days.node, "copy")
    select = f"SELECT * FROM {days.table} WHERE n IN (SELECT n FROM {copy.table})"
    days.engine.query(f"CREATE MATERIALIZED VIEW {days.table}_view TO {copy.table} AS {select}")
    with fails("TARGET_HAS_VIEWS", "committed_reads"):
        days.save(new, "overwrite", overwrite="written", views="overwrite")
    days.save(new, "overwrite", overwrite="written", views="overwrite", **{"committed-reads": "true"})
    assert days.rows() == copy.rows() == WRITTEN


def test_complete_stream(spark, days, tmp_path):
    spark.conf.set(MODE, "dynamic")  # which is for batches
    for first in 0, 100:
        add_file(tmp_path / "source", first)
    counts = stream_of(spark, tmp_path / "source").groupBy().count().selectExpr("count n", "'rows' s")
    run_stream(counts, tmp_path / "checkpoint", "complete", **days.options)
    assert days.rows() == [["200", "rows"]]
    days.refill()
    run_stream(counts, tmp_path / "dynamic", "complete", partitionOverwriteMode="dynamic", **days.options)
    assert days.rows() == [*OLD, ["100", "rows"], ["200", "rows"]]


def test_the_advised_cast_of_a_text_keeps_its_day(spark, engine, node):
    layout = "PARTITION BY toDate(at) ORDER BY n"
    target = Target(engine, node, columns="n Int64, at DateTime('Asia/Tokyo')", clauses=layout)
    engine.query(f"INSERT INTO {target.table} VALUES (1, '2026-12-01 12:00:00'), (2, '2026-12-02 12:00:00')")
    rows = spark.sql("SELECT 1L n, '2026-12-01 23:30:00' at")
    with fails("cast it to TIMESTAMP_NTZ"):
        target.save(rows, "overwrite", overwrite="written")
    target.save(rows.withColumn("at", rows.at.cast("TIMESTAMP_NTZ")), "overwrite", overwrite="written")
    assert target.rows("at") == [["2026-12-01 23:30:00"], ["2026-12-02 12:00:00"]]


def test_a_set_that_foreach_batch_misses_deletes_nothing(spark, days, tmp_path):
    table = days.in_catalog(spark)
    overwrite, name = (f"spark.sql.catalog.{table.split('.')[0]}.{key}" for key in ("overwrite", "name"))
    # What the stream's copy of the session has, what the user's session has, the write's options, and the result.
    cases = [
        ({}, {overwrite: "1"}, {}, OLD),
        ({overwrite: "1,2"}, {overwrite: "1"}, {}, OLD),
        ({}, {MODE: "dynamic"}, {}, OLD),
        ({name: "monday"}, {name: "tuesday"}, {}, OLD),
        ({}, {overwrite: "2", MODE: "dynamic"}, {"overwrite": "1"}, WRITTEN),
        ({overwrite: "1"}, {overwrite: "1"}, {}, WRITTEN),
        ({overwrite: "1"}, {name: "another job"}, {}, WRITTEN),
        ({}, {}, {"allow-empty": "true"}, ALL),
    ]
    found = []

    def load(batch, _):
        rows = batch.selectExpr("1L n", "'new' s")
        batch.sparkSession.sql(f"DESCRIBE {table}")  # another thread finds only a catalog that was used
        for copy, origin, own, result in cases:
            for session, settings in (batch.sparkSession, copy), (spark, origin):
                for key in overwrite, name, MODE:
                    session.conf.unset(key)
                for key, value in settings.items():
                    session.conf.set(key, value)
            days.refill()
            with fails("does not see a SET") if result == OLD else nullcontext(), ThreadPoolExecutor(1) as pool:
                pool.submit(rows.write.options(**own).insertInto, table, overwrite=True).result()
            found.append(days.rows())
        spark.conf.set(overwrite, "2")
        with fails("does not see a SET"):
            batch.sparkSession.sql(f"INSERT OVERWRITE {table} VALUES (2, 'new')")
        rows.writeTo(table).append()

    add_file(tmp_path / "source", 0, 1)
    writer = stream_of(spark, tmp_path / "source").writeStream.option("checkpointLocation", str(tmp_path / "point"))
    writer.foreachBatch(load).trigger(availableNow=True).start().awaitTermination()
    assert found == [case[-1] for case in cases]
    assert days.rows() == ALL * 2


def test_the_advised_text_of_none_is_refused(days, new):
    with fails("overwrite", "INVALID_REQUEST"):
        days.save(new, "overwrite", overwrite=str(None))
    assert days.rows() == OLD
