# SPDX-License-Identifier: Apache-2.0
"""spark-connector-chxa on the Spark of Maven: one quick job, and a measurement. The tier spark has the rest.

To compare the connector with Spark's JDBC writer, on a quiet machine:

CHXA_RATE_ROUNDS=5 tests/run java-full -- -k spark_rate
"""

import os
import statistics
import subprocess
import sys

import pytest

import old_jdk
import servers
from block_marks import IN_BLOCK
from conftest import JVM, compile_programs, resolve, run, sources_in
from rest import Client

ROUNDS = int(os.environ.get("CHXA_RATE_ROUNDS", "0"))
ROWS = 1_000_000
# As Spark's own scripts open them.
OPENS = [f"--add-opens=java.base/{package}=ALL-UNNAMED"
         for package in ("java.lang", "java.lang.invoke", "java.net", "java.nio", "java.util", "sun.nio.ch",
                         "sun.util.calendar")]
ENVIRONMENT = {**servers.ENVIRONMENT, "SPARK_LOCAL_IP": "127.0.0.1", "SPARK_LOCAL_HOSTNAME": "127.0.0.1"}


@pytest.fixture
def classpath(jars):
    return compile_programs("spark", f"{jars['spark']}:{resolve('spark.xml', 'spark')}", *sources_in("spark"))


def test_quick_job(engine, start_node, classpath, tmp_path):
    node = start_node(engine, "sqlite")
    columns = f"n UInt32, s String, twice Int64 DEFAULT 2 * n, {IN_BLOCK}"
    table = engine.make("t", columns, "ENGINE = MergeTree ORDER BY n")
    job = ["QuickJob", tmp_path, node.url, table]
    run([old_jdk.JAVA, *JVM[1:], *OPENS, "-cp", classpath, *job], env=ENVIRONMENT)
    right = "countIf(s = concat('row ', toString(n)) AND twice = 2 * n)"
    assert engine.rows(f"SELECT count(), uniqExact(n), {right} FROM {table}") == [["4000"] * 3]
    assert engine.value(f"SELECT countIf(in_block) FROM {table}") == "4000"
    client = Client(node.url)
    assert client.metrics("write_rows_total")[0] > 4000, "the failed attempts have staged no rows"
    assert client.list(unfinished=1)["transactions"] == []


@pytest.mark.skipif(not ROUNDS, reason="a measurement: set CHXA_RATE_ROUNDS")
@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["26.12"])
def test_spark_rate(engine, node, classpath, tmp_path, capsys):
    """From the job's start to its commit, in a JVM that is warm. JDBC goes straight to ClickHouse."""
    table = engine.make("t", "id Int64, customer Int32, day Date, note String, amount Float64",
                        "ENGINE = MergeTree ORDER BY id")
    urls = {"chxa": node.url, "jdbc": engine.server.url}
    command = [old_jdk.JAVA, "-Xmx1g", *OPENS, "-cp", classpath, "SparkRate", tmp_path]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, env=ENVIRONMENT, **pipes) as spark:

        def seconds(writer):
            engine.query(f"TRUNCATE TABLE {table}")
            print(writer, urls[writer], f"{engine.database}.t", ROWS, file=spark.stdin, flush=True)
            took = float(spark.stdout.readline().removeprefix("seconds "))
            assert engine.rows(f"SELECT count(), uniqExact(id) FROM {table}") == [[str(ROWS)] * 2]
            return took

        try:
            rounds = [{writer: seconds(writer) for writer in sorted(urls, reverse=number % 2 == 1)}
                      for number in range(1 + ROUNDS)][1:]
        finally:
            spark.kill()
    ratios = sorted(took["jdbc"] / took["chxa"] for took in rounds)
    rates = {writer: round(ROWS / statistics.median(took[writer] for took in rounds)) for writer in urls}
    with capsys.disabled():
        print(f"\nrows a second {rates}; ratio {statistics.median(ratios):.2f} ({ratios[0]:.2f} … {ratios[-1]:.2f})",
              file=sys.stderr)  # xdist drops the other stream
    assert statistics.median(ratios) >= 2
