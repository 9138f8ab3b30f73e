# SPDX-License-Identifier: Apache-2.0
"""spark-connector-chxa on the Spark of Maven: one quick job. The tier spark has the rest."""

import pytest

import servers
from conftest import JVM, compile_programs, resolve, run, sources_in
from rest import Client

# As Spark's own scripts open them.
OPENS = [f"--add-opens=java.base/{package}=ALL-UNNAMED"
         for package in ("java.lang", "java.lang.invoke", "java.net", "java.nio", "java.util", "sun.nio.ch",
                         "sun.util.calendar")]
ENVIRONMENT = {**servers.ENVIRONMENT, "SPARK_LOCAL_IP": "127.0.0.1", "SPARK_LOCAL_HOSTNAME": "127.0.0.1"}


@pytest.fixture
def classpath(jars):
    return compile_programs("spark", f"{jars['spark']}:{resolve('spark.xml', 'spark')}", *sources_in("spark"))


def test_quick_job(engine, node, classpath, tmp_path):
    table = engine.make("t", "n UInt32, s String, twice Int64 DEFAULT 2 * n", "ENGINE = MergeTree ORDER BY n")
    run([*JVM, *OPENS, "-cp", classpath, "QuickJob", tmp_path, node.url, table], env=ENVIRONMENT)
    right = "countIf(s = concat('row ', toString(n)) AND twice = 2 * n)"
    assert engine.rows(f"SELECT count(), uniqExact(n), {right} FROM {table}") == [["4000"] * 3]
    client = Client(node.url)
    assert client.metrics("write_rows_total")[0] > 4000, "the failed attempts have staged no rows"
    assert client.list(unfinished=1)["transactions"] == []
