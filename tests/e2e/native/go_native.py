# SPDX-License-Identifier: Apache-2.0
"""clickhouse-go on the native port: a program in a transaction stores what it stores directly.

Like go_client.py, this file runs only in the tier go.
"""

import json
import subprocess

import pytest

import type_samples
from all_types import cells, exactly, source_of_all_types
from go_compiler import go_programs
from native_clients import PLAIN, keys, node, port_of, start_native  # noqa: F401
from rest import Client

pytestmark = [pytest.mark.only_in("go"), pytest.mark.big, pytest.mark.parametrize("engine_name", ["25.8"])]

# clickhouse-go knows only this form of Dynamic and JSON.
FLAT = {"output_format_native_use_flattened_dynamic_and_json_serialization": 1}
UNWRITABLE = ("AggregateFunction", "Interval")
# It misreads this one, and then waits for more bytes.
MISREAD = "LowCardinality(SimpleAggregateFunction(anyLast, Nullable("


def run(engine, port, **job):
    job = {"Address": f"127.0.0.1:{port}", "Database": engine.database, "Compression": "lz4", **job}
    program = go_programs() / "native_client"
    done = subprocess.run([program], input=json.dumps(job), capture_output=True, text=True, timeout=1500, check=False)
    assert done.returncode == 0, done.stderr[-3000:]
    return json.loads(done.stdout)


def test_database_sql(engine, node):
    table = engine.make("t", "k UInt32, CONSTRAINT lucky CHECK k != 13", PLAIN)
    seen = run(engine, port_of(node), Do="script")
    assert "lucky" in seen["bad_row"] and seen["commit_after_error"] is False
    assert "has no transaction" in seen["outside"]
    assert keys(engine, table) == [1, 2, 3]


@pytest.mark.parametrize("method", ["none", "lz4", "zstd"])
def test_batches(engine, start_native, method):
    table, node = engine.make("t", "k UInt32", PLAIN), start_native(batch_body_bytes_max=2000)
    run(engine, port_of(node), Do="batch", Compression=method)
    assert keys(engine, table) == list(range(1153))
    assert Client(node.url).metrics("batched_writes_total") == [2]


def in_any_order(column, sample):
    """Go walks through a map in a random order."""
    if sample.family == "Map":
        return rf"toString(arraySort(extractAll(toString({column}), '\'[^\']*\':(?:\\[[^]]*]|[^,}}]*)')))"
    return exactly(column, sample)


def test_every_type_that_it_can_write(engine, node):
    """ClickHouse alone decides which those are. A view takes the rows through a plain inbox."""
    samples, settings = source_of_all_types(engine)
    columns = {f"c{place}": sample for place, sample in enumerate(samples) if not sample.type.startswith(MISREAD)}
    source = engine.table("source")
    job = {"Settings": {name: str(value) for name, value in (settings | FLAT).items()}}
    engine.query(f"CREATE TABLE {engine.table('nowhere')} AS {source} ENGINE = Null", settings=settings)
    problems = run(engine, engine.server.tcp_port, Do="try", Table="nowhere", Columns=list(columns), **job)
    for name, problem in problems.items():
        print(f"not with clickhouse-go: {columns[name].type}: {problem[:200]}")
    job["Columns"] = [name for name in columns if name not in problems]
    written = {columns[name].family for name in job["Columns"] if columns[name].type.startswith(columns[name].family)}
    print(f"{len(job['Columns'])} of {len(samples)} types")
    assert written == {sample.family for sample in samples if not sample.family.startswith(UNWRITABLE)}
    seen = engine.make("seen", "k UInt8", PLAIN)

    def stored(name, port, has_view=False, **how):
        table = engine.table(name)
        definitions = ", ".join(f"{column} {columns[column].type}" for column in job["Columns"])
        engine.query(f"CREATE TABLE {table} (k UInt8, {definitions}) {PLAIN}", settings=settings)
        if has_view:
            engine.query(f"CREATE MATERIALIZED VIEW {engine.table(f'{name}_view')} TO {seen} AS SELECT k FROM {table}")
        run(engine, port, Do="copy", Table=name, **job, **how)
        return cells(engine, table, {column: columns[column] for column in job["Columns"]}, settings, in_any_order)

    direct = stored("direct", engine.server.tcp_port)
    for method in ("none", "lz4", "zstd"):
        assert stored(method, port_of(node), Compression=method, InTransaction=True) == direct, method
    assert stored("viewed", port_of(node), has_view=True, InTransaction=True) == direct
    assert engine.count(seen) == type_samples.N_VALUES
