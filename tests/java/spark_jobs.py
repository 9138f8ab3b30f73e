# SPDX-License-Identifier: Apache-2.0
"""The tier spark: appends, names, SQL, streams and options, in a Spark that runs in one JVM."""

import base64
import os
import re
import shutil
import subprocess
import time

import pytest

import servers
import spark_session
from clients import projects_python
from conftest import JAVA
from spark_fixtures import LOGIN, PASSWORD, Target, add_file, engine, fails, spark, target  # noqa: F401
from spark_session import numbers, run_stream, stream_of, troubled
from tool import Tool

pytestmark = pytest.mark.only_in("spark")


def test_readme(spark, engine, node, tmp_path):
    """All its examples, in the order of the page."""
    text = (JAVA / "spark" / "README.md").read_text()
    columns = re.search(r"`CREATE TABLE shop.orders \((.*)\)\s+ENGINE", text, re.S)[1]
    orders = Target(engine, node, "orders", columns, "PARTITION BY day ORDER BY id")
    examples = re.findall(r"```(?:python|sql)\n(.*?)```", text, re.S)
    assert all("http://127.0.0.1:8124" in example for example in examples)
    append, overwrite, sql, stream, each_batch = (
        example.replace("http://127.0.0.1:8124", node.url)
        .replace("shop.", f"{engine.database}.")
        .replace("/data", str(tmp_path))
        for example in examples
    )

    def has_exactly(rows):
        assert engine.rows(f"SELECT count(), uniqExact(id) FROM {orders.table}") == [[str(rows)] * 2]

    def events(first):
        add_file(tmp_path / str(first), first)
        return stream_of(spark, tmp_path / str(first)).selectExpr("n id", "date'2026-12-27' day", "1.00 amount")

    def finish(query):
        query.processAllAvailable()
        query.stop()

    names = {"spark": spark, "events": events(2000)}
    for _ in range(2):
        exec(append, names)
    has_exactly(1000)
    names["orders"] = names["orders"].where("id < 600")
    exec(overwrite.replace(".save()", ".options(**login).save()"), {**names, "login": LOGIN})  # has ALTER DELETE
    has_exactly(600)
    for statement in filter(str.strip, sql.split(";")):
        spark.sql(statement)
    has_exactly(601)
    finish(eval(stream, names))
    has_exactly(701)
    exec(each_batch, names)
    writer = events(3000).writeStream.option("checkpointLocation", str(tmp_path / "each"))
    finish(writer.foreachBatch(names["load"]).start())
    has_exactly(801)


def test_failed_attempts(spark, target):
    def fail_twice(task, attempt):
        assert attempt >= task % 3, "planned"

    view = Target(target.engine, target.node, "copy")
    target.engine.query(f"CREATE MATERIALIZED VIEW {target.table}_view TO {view.table} AS SELECT * FROM {target.table}")
    target.save(troubled(spark, 80_000, 4, fail_twice), write_bytes=100_000)
    target.has_exactly(80_000)
    view.has_exactly(80_000)
    assert target.staged_rows() > 80_000
    target.save(numbers(spark, 10, first=80_000), views="skip")
    target.has_exactly(80_010)
    view.has_exactly(80_000)


def test_failed_job(spark, target):
    def fail_last(task, _):
        assert task < 3, "planned"

    with fails("planned"):
        target.save(troubled(spark, 80_000, 4, fail_last), name="day", write_bytes=100_000)
    assert target.staged_rows() > 40_000 and target.open() == []
    target.has_exactly(0)
    target.save(numbers(spark, 100), name="day")
    target.has_exactly(100)


def test_no_rows(spark, target):
    target.save(numbers(spark, 0))
    target.save(numbers(spark, 10).where("n < 0").repartition(3))
    assert [record["state"] for record in target.client.list()["transactions"]] == ["Committed"] * 2


def test_slow_tasks(spark, engine, store_name, start_node):
    """No task writes for longer than the node's idle time-out."""
    target = Target(engine, start_node(engine, store_name, idle_timeout_ms=6000))
    target.save(troubled(spark, 10, 1, lambda *_: time.sleep(8)))
    target.has_exactly(10)


def test_more_than_the_heap(spark, engine, node):
    """One task writes twice as much as the JVM may have."""
    target = Target(engine, node)
    target.save(spark.range(0, 110_000, 1, 1).selectExpr("id n", "repeat(string(id % 10), 10000) s"))
    assert engine.rows(f"SELECT uniqExact(n), sum(length(s)) FROM {target.table}") == [["110000", "1100000000"]]


def test_many_partitions(spark, engine, store_name, start_node):
    """ClickHouse takes 100 in one INSERT."""
    node = start_node(engine, store_name, parts_per_partition_max=2)
    target = Target(engine, node, clauses="PARTITION BY n % 150 ORDER BY n")
    with fails("Too many partitions", "sortWithinPartitions"):
        target.save(numbers(spark, 10_000, 1))
    with fails("TOO_MANY_PARTS", "coalesce"):
        target.save(numbers(spark, 450, 3).where("n % 150 = 0"))
    target.has_exactly(0)
    target.save(numbers(spark, 150, 1))
    target.has_exactly(150)


def test_names(spark, target):
    name = "run 2026-12-25T04:40+00:00 😀"
    for _ in range(2):
        target.save(numbers(spark, 100), name=name)
    target.has_exactly(100)
    assert target.staged_rows() == 100

    in_python = "import sys; from chxa._names import as_id; print(as_id('', sys.argv[1], 250))"
    for other in name, "x" * 250, "x" * 251:
        target.save(numbers(spark, 0), name=other)
        its_id = subprocess.run([projects_python(), "-B", "-c", in_python, other], check=True, stdout=subprocess.PIPE,
                                cwd=servers.ROOT / "client" / "python", text=True).stdout.strip()
        meta = target.client.sink(f"once:{its_id}")["checkpoint"]["meta"]
        assert meta.pop("row_hashes") and meta == {"table": target.table, "rows": 100 if other == name else 0}

    second = Target(target.engine, target.node, "second")
    with fails(f"has loaded the table {target.table}", "chxa retire"):
        second.save(numbers(spark, 1), name=name)
    with fails("was used without batch-id"):
        target.save(numbers(spark, 1), name=name, batch_id=0)
    load = "import chxa, sys; chxa.transaction(chxa.Node(sys.argv[1]), 'by-python').commit()"
    subprocess.run([projects_python(), "-B", "-c", load, target.node.url], check=True,
                   cwd=servers.ROOT / "client" / "python")
    with fails("was committed by another client", "chxa retire"):
        target.save(numbers(spark, 1), name="by-python")

    for batch, first in (0, 100), (0, 100), (5, 110), (5, 110), (6, 120):
        target.save(numbers(spark, 10, first=first), name="each", batch_id=batch)
    target.has_exactly(130)


def test_another_write_under_one_name(spark, target, tmp_path):
    """Each query is built anew. In foreachBatch, it is a retry for the same n, and fails for another."""

    def local(spark, n):
        return spark.createDataFrame([(n, "row")], "n long, s string")

    def growing(spark, n):
        add_file(tmp_path / str(n), len(list(tmp_path.glob(f"{n}/*"))) + n, 1)
        return spark.read.text(str(tmp_path / str(n))).selectExpr("bigint(value) n")

    kinds = {
        "literal": lambda spark, n: spark.sql(f"WITH a AS (SELECT rand() r) SELECT {n} n, uuid() s FROM a WHERE r < 2"),
        "local": local,
        "local-with-time": lambda spark, n: local(spark, n).selectExpr("n", "string(now()) s").repartition(2),
        "growing": growing,
    }

    lax = {"growing": {"compare": False}}

    def load(batch, number):
        for name, make in kinds.items():
            for _ in range(2):
                target.save(make(batch.sparkSession, 1), name=name, batch_id=number, **lax.get(name, {}))
            with fails(f"once:{name} belongs to another write", "its own name"):
                target.save(make(batch.sparkSession, 2), name=name, batch_id=number, **lax.get(name, {}))
        with fails("once:growing belongs to another write", "compare=false"):  # only the query is the same
            target.save(growing(batch.sparkSession, 1), name="growing", batch_id=number)
        target.save(spark.sql("SELECT 1L n, 'row' s"), name="local", batch_id=number)  # only the rows are the same

    add_file(tmp_path / "source", 0)
    writer = stream_of(spark, tmp_path / "source").writeStream.foreachBatch(load).trigger(availableNow=True)
    writer.option("checkpointLocation", str(tmp_path / "c")).start().awaitTermination()
    assert target.rows("n") == [["1"]] * len(kinds)


def test_own_numbers_and_a_new_checkpoint(spark, target, tmp_path):
    def run(folder):
        writer = stream_of(spark, tmp_path / folder).writeStream.trigger(availableNow=True)
        writer = writer.foreachBatch(lambda rows, number: target.save(rows, name="own", batch_id=number + 1))
        writer.option("checkpointLocation", str(tmp_path / f"{folder}-checkpoint")).start().awaitTermination()

    add_file(tmp_path / "old", 0)
    add_file(tmp_path / "new", 100)
    run("old")
    with fails("once:own with other rows"):
        run("new")
    target.has_exactly(100)


def test_a_restarted_batch_with_other_rows(spark, target, tmp_path):
    """A write in foreachBatch does not see the stream's query, and so not its source of chance."""
    add_file(tmp_path / "source", 0)
    for _ in range(2):
        rows = stream_of(spark, tmp_path / "source").selectExpr("n", "uuid() s")
        writer = rows.writeStream.foreachBatch(lambda batch, number: target.save(batch, name="ids", batch_id=number))
        writer.option("checkpointLocation", str(tmp_path / "c")).trigger(availableNow=True).start().awaitTermination()
        for name in "0", ".0.crc":
            os.remove(tmp_path / "c" / "commits" / name)
    assert len(target.rows()) == 100


def test_columns_by_name(spark, engine, node):
    columns = ("n UInt32, s String DEFAULT 'none', note Nullable(String) DEFAULT 'new', plain Nullable(Int8), "
               "twice Int64 MATERIALIZED 2 * n, items Nested(k String, v Int32)")
    target = Target(engine, node, columns=columns)
    target.save(spark.sql("SELECT 'a' S, 1L N"))
    target.save(spark.sql("SELECT 2 n, NULL note, array(named_struct('v', 7L, 'k', 'x')) items"))
    for select, phrase in ("1 n, 2 other", "no such column"), ("1 n, 2 twice", "computes"), ("1 n, 2 N", "too"):
        with fails(phrase):
            target.save(spark.sql(f"SELECT {select}"))

    # The catalog wants every column, and must not store a NULL in the place of a default.
    table = target.in_catalog(spark)
    for left_out in "s", "note":
        given = {"n": "3", "s": "'b'", "note": "'c'", "plain": "1", "`items.k`": "array()", "`items.v`": "array()"}
        del given[left_out]
        with fails(left_out if left_out == "s" or spark_session.VERSION < "4" else "ClickHouse has a default"):
            spark.sql(f"INSERT INTO {table} ({', '.join(given)}) VALUES ({', '.join(given.values())})")
    spark.sql(f"INSERT INTO {table} VALUES (3, 'b', NULL, 1, array('y'), array(8))")
    assert target.rows("*, twice") == [["1", "a", "new", "\\N", "[]", "[]", "2"],
                                       ["2", "none", "\\N", "\\N", "['x']", "[7]", "4"],
                                       ["3", "b", "\\N", "1", "['y']", "[8]", "6"]]


def test_catalog(spark, target):
    table = target.in_catalog(spark)
    catalog, database, _ = table.split(".")
    assert [row.tableName for row in spark.sql(f"SHOW TABLES IN {catalog}.{database}").collect()] == ["t"]
    assert [tuple(row[:2]) for row in spark.sql(f"DESCRIBE {table}").collect()] == [("n", "bigint"), ("s", "string")]
    spark.sql(f"INSERT INTO {table} SELECT 0 s, 'row 0' n")  # by position
    numbers(spark, 1, first=1).select("s", "n").writeTo(table).append()
    numbers(spark, 1, first=2).write.mode("append").saveAsTable(table)
    for n in 3, 3, 4:
        spark.sql(f"SET spark.sql.catalog.{catalog}.name = load-{n}")
        spark.sql(f"INSERT INTO {table} VALUES ({n}, 'row {n}')")
    spark.sql(f"RESET spark.sql.catalog.{catalog}.name")
    spark.sql(f"INSERT INTO {table} VALUES (5, 'row 5')")

    rows = numbers(spark, 1)
    for refused in (
        lambda: spark.sql(f"DROP TABLE {table}"),
        lambda: spark.sql(f"CREATE TABLE {table}2 (n LONG)"),
        lambda: spark.sql(f"ALTER TABLE {table} ADD COLUMN x INT"),
        lambda: rows.write.mode("overwrite").saveAsTable(table),
        lambda: rows.writeTo(table).createOrReplace(),
    ):
        with fails("do that in ClickHouse"):
            refused()
    with fails("not a valid Spark SQL Data Source" if spark_session.VERSION < "4" else "cannot create a table"):
        rows.write.format("chxa").options(**target.options).saveAsTable("in_spark")
    with fails("TABLE_OR_VIEW_NOT_FOUND"):
        spark.sql(f"INSERT INTO {table}2 VALUES (1, '')")
    with fails("leave out the option table"):
        rows.writeTo(table).option("table", "other.t").append()
    target.has_exactly(6)


def test_wrong_options(spark, target):
    for options, phrase in (
        ({"overwite": "all"}, "no option overwite"), ({"overwrite": "all"}, 'needs mode("overwrite")'),
        ({"views": "overwrite"}, 'needs mode("overwrite")'), ({"views": "no"}, "apply, skip"),
        ({"compact": "yes"}, "true, false"), ({"quorum": -1}, "whole number"), ({"write_bytes": "1m"}, "whole number"),
        ({"batch_id": 1}, "needs the option name"), ({"name": " "}, "printable"), ({"quorum": 2}, "quorum"),
        ({"table": "a.b.c"}, "backticks"), ({"table": f"{target.table}2"}, "does not exist"),
        ({"url": f"http://loader:{PASSWORD}@127.0.0.1:1"}, "plain address"),
        ({"user": "nobody"}, "Authentication failed"),
    ):
        with fails(phrase):
            target.save(numbers(spark, 1), **options)
    target.has_exactly(0)


def test_compact(spark, target):
    target.save(numbers(spark, 100, 4), compact=True)
    assert target.engine.value(f"SELECT uniqExact(_part) FROM {target.table}") == "1"
    target.has_exactly(100)


def test_stream(spark, target, tmp_path):
    source, checkpoint = tmp_path / "source", tmp_path / "checkpoint"
    add_file(source, 0)
    add_file(source, 100)
    rows = stream_of(spark, source).dropDuplicates(["n"])
    query = run_stream(rows, checkpoint, **target.options)
    target.has_exactly(200)
    assert target.client.sink(f"spark.{query.id}")["checkpoint"]["meta"] == {"table": target.table, "batch": 1}

    # Spark repeats batch 1, whose state must then keep its rows out of batch 2.
    for name in "1", ".1.crc":
        os.remove(checkpoint / "commits" / name)
    add_file(source, 150, 150)
    run_stream(rows, checkpoint, **target.options)
    target.has_exactly(300)

    second = Target(target.engine, target.node, "second")
    stream = rows.writeStream.option("checkpointLocation", str(tmp_path / "second")).trigger(availableNow=True)
    table = second.in_catalog(spark)
    spark.sql(f"DESCRIBE {table}")  # toTable would look for the catalog in the JVM's first session
    stream.toTable(table).awaitTermination()
    second.has_exactly(300)


@pytest.mark.parametrize("batches", [1, 2])
@pytest.mark.parametrize("way", ["format", "foreachBatch"])
def test_a_checkpoint_that_was_reset(spark, target, tmp_path, way, batches):
    """After a single batch, the new one even has the number that a repeat would have."""
    source, checkpoint = tmp_path / "source", tmp_path / "checkpoint"

    def run():
        if way == "format":
            return f"spark.{run_stream(stream_of(spark, source), checkpoint, **target.options).id}"
        name = "x" * 250
        writer = stream_of(spark, source).writeStream.option("checkpointLocation", str(checkpoint))
        writer = writer.foreachBatch(lambda rows, number: target.save(rows, name=name, batch_id=number))
        writer.trigger(availableNow=True).start().awaitTermination()
        return f"once:{name}"

    for n in range(batches):
        add_file(source, 100 * n)
    sink = run()
    for name in str(batches - 1), f".{batches - 1}.crc":
        os.remove(checkpoint / "commits" / name)
    run()  # repeats the last batch

    for folder in source, *(checkpoint / name for name in ("offsets", "commits", "sources")):
        shutil.rmtree(folder)
    add_file(source, 100 * batches)
    with fails("batch 0 is not a repeat", f"chxa retire {sink}"):
        run()
    target.has_exactly(100 * batches)
    Tool(target.node.url)("retire", "--force", sink)
    run()
    target.has_exactly(100 * batches + 100)


def test_foreach_batch_without_batch_id(spark, target, tmp_path):
    """The name alone would make a replay of each later batch. For rows that are not the batch's, that is right."""

    def run(load):
        writer = stream_of(spark, tmp_path / "source").writeStream.foreachBatch(load).trigger(availableNow=True)
        writer.option("checkpointLocation", str(tmp_path / "checkpoint")).start().awaitTermination()

    def forgetful(rows, _):
        target.save(spark.createDataFrame([(0, "row 0")], "n long, s string"), name="fixed-rows")
        target.save(rows.rdd.map(tuple).toDF(rows.schema).distinct(), name="forgetful")

    for first in 1, 101:
        add_file(tmp_path / "source", first)
    with fails("once:forgetful was committed by another micro-batch", "batch-id"):
        run(forgetful)
    with fails("once:forgetful was committed by another micro-batch"):
        run(lambda rows, _: target.save(rows, name="forgetful"))
    target.has_exactly(101)
    run(lambda rows, number: target.save(rows, name="numbered", batch_id=number))
    target.has_exactly(201)


def test_refused_streams(spark, target, tmp_path):
    add_file(tmp_path / "source", 0)
    rows = stream_of(spark, tmp_path / "source")
    with fails("n: DOUBLE does not fit into Int64; cast it to BIGINT"):
        run_stream(rows.selectExpr("n / 2 n"), tmp_path / "1", **target.options)
    with fails("Update mode"):
        run_stream(rows, tmp_path / "2", "update", **target.options)
    with fails("leave out the option name"):
        run_stream(rows, tmp_path / "3", name="x", **target.options)
    with fails("needs micro-batches"):
        rate = spark.readStream.format("rate").option("numPartitions", 1).load().selectExpr("value n")
        stream = rate.writeStream.format("chxa").options(checkpointLocation=str(tmp_path / "4"), **target.options)
        stream.trigger(continuous="1 second").start().awaitTermination()
    target.has_exactly(0)


def test_no_password(spark, target, folder, tmp_path, capsys):
    """Spark's listeners, and so its UI and event log, get the plans as texts."""
    table = target.in_catalog(spark)
    target.save(numbers(spark, 1))
    numbers(spark, 1).writeTo(table).options(**LOGIN).append()
    add_file(tmp_path / "source", 0)
    query = run_stream(stream_of(spark, tmp_path / "source"), tmp_path / "checkpoint", **target.options)
    query.explain(True)
    shown = [capsys.readouterr().out, str(query.lastProgress), (folder / "spark" / "spark.log").read_text()]
    for statement in f"EXPLAIN EXTENDED INSERT INTO {table} VALUES (1, '')", f"DESCRIBE EXTENDED {table}":
        shown.append(str(spark.sql(statement).collect()))
    spark._jsc.sc().listenerBus().waitUntilEmpty()
    executions = spark._jsparkSession.sharedState().statusStore().executionsList()
    for back in range(1, min(12, executions.size()) + 1):
        execution = executions.apply(executions.size() - back)
        shown += [execution.physicalPlanDescription(), execution.modifiedConfigs().toString()]
    text = "\n".join(shown)
    assert f"chxa {target.table}" in text and "committed spark." in text
    for secret in PASSWORD, base64.b64encode(f"loader:{PASSWORD}".encode()).decode():
        assert [line[:300] for line in text.splitlines() if secret in line] == []
