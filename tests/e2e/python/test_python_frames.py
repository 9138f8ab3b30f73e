# SPDX-License-Identifier: Apache-2.0
"""client/python encodes whole columns of pandas, Arrow and Polars. The expected rows are those of a direct INSERT.

CHXA_SEEDS=1-20 tests/run tests/e2e/python/test_python_frames.py
"""

import contextlib
import hashlib
import importlib
import os
import pickle
import subprocess

import pytest

from drawn_columns import LOW, ROWS, TYPES, Columns
from python_package import PACKAGE, chxa, connect, engine_name, environment, library, store_name  # noqa: F401
from servers import ROOT
from tenants import fixture_tenants  # noqa: F401

RANGES = [text.split("-") for text in os.environ.get("CHXA_SEEDS", "1").split(",")]
SEEDS = [seed for ends in RANGES for seed in range(int(ends[0]), int(ends[-1]) + 1)]
MANY = 20_000  # rows, enough for the fast way
PLAIN = "ENGINE = MergeTree ORDER BY id"
errors = chxa.errors


def module(name):
    library("pyarrow")
    return importlib.import_module(f"chxa.{name}")


def type_of(name):
    return library("clickhouse_connect.datatypes.registry").get_from_name(name)


class Twins:
    """Two tables: `direct` gets its rows straight from clickhouse-connect, and `staged` through a transaction."""

    def __init__(self, engine, node, types, rule=""):
        self.engine, self.types = engine, types
        columns = ", ".join(f"{name} {kind}" for name, kind in types.items())
        for name in "direct", "staged":
            engine.make(name, f"id UInt32, {columns} {rule}", PLAIN)
        self.direct, self.client = connect(engine.server.url, engine), connect(node.url, engine)

    def insert(self, method, data, **options):
        getattr(self.direct, method)("direct", data, **options)
        with chxa.transaction(self.client) as txn:
            getattr(txn, method)("staged", data, **options)

    def differing(self):
        """The columns whose values differ."""
        hashes = "* APPLY(x -> sum(cityHash64(id, toString(tuple(x)))))"
        tables = map(self.engine.table, ("direct", "staged"))
        direct, staged = (self.engine.rows(f"SELECT {hashes} FROM {table}")[0] for table in tables)
        return [name for name, *both in zip(["id", *self.types], direct, staged) if len(set(both)) > 1]


@pytest.fixture
def formats(monkeypatch):
    """The formats of the inserts that the package has sent."""
    sent, write = [], chxa.Node.write

    def noting(node, rows, parameters):
        if rows.query is None:
            sent.append(next(rows.chunks()).partition(b"\n")[0].split()[-1].decode())
        write(node, rows, parameters)

    monkeypatch.setattr(chxa.Node, "write", noting)
    return sent


# ---- every pair of a column and a type that takes the fast way ----


@pytest.fixture
def any_size(monkeypatch):
    for name, limit in ("_pandas", "ROWS_MIN"), ("_arrow", "ROWS_MIN"), ("_arrow", "BATCH_ROWS_MIN"):
        monkeypatch.setattr(module(name), limit, 1)


def fast_pairs(sources, is_fast):
    """Returns the columns and the types, by name."""
    kinds = {name: type_of(name) for name in TYPES}
    pairs = [(source, name) for source in sources for name, kind in kinds.items() if is_fast(source, kind)]
    return tuple({f"c{i}": pair[side] for i, pair in enumerate(pairs)} for side in (0, 1))


def fits_arrow(column, kind):
    return module("_arrow").fits(library("pyarrow").table({"c": column}), [kind])


def converted(arrays, convert):
    for array in arrays:
        with contextlib.suppress(Exception):  # that library cannot hold it
            yield convert(array)


@pytest.mark.both_pairs
@pytest.mark.versions
@pytest.mark.parametrize("seed", SEEDS)
def test_drawn_columns_of_arrow(engine, node, any_size, formats, seed):
    pa, drawn = library("pyarrow"), Columns(seed)
    columns, types = fast_pairs(drawn.chunked(drawn.all()), fits_arrow)
    twins = Twins(engine, node, types)
    twins.insert("insert_arrow", pa.table({"id": range(ROWS), **columns}), settings={"session_timezone": "Asia/Kabul"})
    assert [(columns[name].type, types[name]) for name in twins.differing()] == []
    assert formats == ["Native"] and len(set(types.values())) == 60


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("seed", SEEDS)
def test_drawn_columns_of_polars(engine, node, any_size, formats, seed):
    polars, drawn = library("polars"), Columns(seed)
    valid = [array for array in drawn.all() if list(converted([array], lambda array: array.validate(full=True)))]
    sources = converted(drawn.chunked(valid), lambda array: polars.from_arrow(array, rechunk=False))
    columns, types = fast_pairs(sources, lambda series, kind: fits_arrow(series.to_frame().to_arrow()[0], kind))
    twins = Twins(engine, node, types)
    twins.insert("insert_df_arrow", polars.DataFrame({"id": range(ROWS), **columns}).rechunk())
    assert [(columns[name].dtype, types[name]) for name in twins.differing()] == []
    assert formats == ["Native"] and len(set(types.values())) == 60


def drawn_frame(seed):
    """With an index that repeats, and a column for clickhouse-connect's own encoder at each end."""
    pa, pandas, drawn = library("pyarrow"), library("pandas"), Columns(seed)
    arrays = drawn.chunked([*drawn.numbers(), *drawn.times(), *drawn.texts()])
    masked = {pa.int64(): pandas.Int64Dtype(), pa.uint64(): pandas.UInt64Dtype(), pa.string(): pandas.StringDtype()}
    with_na = [array for array in arrays if array.null_count and array.type in masked]
    categories = [pandas.Index([odd, "a"], dtype=object) for odd in ("1", "\ud800", b"1", 1)]
    sources = [
        *converted(arrays, lambda array: array.to_pandas()),
        *converted(with_na, lambda array: array.to_pandas(types_mapper=masked.get)),
        *(pandas.Series(pandas.arrays.ArrowExtensionArray(array)) for array in arrays if array.type == pa.string()),
        *(pandas.Series(pandas.Categorical.from_codes([1, 0] * (ROWS // 2), labels)) for labels in categories),
    ]
    columns, types = fast_pairs(sources, lambda series, kind: module("_pandas")._fitting(series, kind) is not None)
    columns, types = {"first": [[1]] * ROWS, **columns, "last": 2.5}, {"first": "Array(Int8)", **types, "last": "Int8"}
    return pandas.DataFrame({"id": range(ROWS), **columns}).set_axis([7, 3, 5] * (ROWS // 3)), types


@pytest.mark.both_pairs
@pytest.mark.parametrize("seed", SEEDS)
def test_drawn_columns_of_pandas(engine, node, any_size, monkeypatch, seed):
    frame, types = drawn_frame(seed)
    twins = Twins(engine, node, types)
    twins.insert("insert_df", frame)
    assert [(frame[name].dtype, types[name]) for name in twins.differing()] == []
    assert_same_body(twins.client, frame, monkeypatch)
    assert len(set(types.values())) == 45


def assert_same_body(client, frame, monkeypatch):
    def digest():
        rows = module("_rows").native(client, "staged", frame, column_names=list(frame))
        return hashlib.sha256(b"".join(rows.chunks())).hexdigest()

    fast = digest()
    monkeypatch.setattr(library("clickhouse_connect.driver.options"), "arrow", None)
    assert fast == digest()


# ---- whole inserts ----


def words(rows=MANY, first=0):
    ids = range(first, first + rows)
    return library("pyarrow").table({"id": ids, "word": [f"word {n}" for n in ids]})


@pytest.mark.slow
def test_many_blocks_and_wide_dictionaries(engine, node, formats, monkeypatch):
    table = words(140_000)
    table = table.append_column("text", table["word"]).append_column("label", table["word"].dictionary_encode())
    twins = Twins(engine, node, {"word": LOW, "text": "String", "label": "Nullable(String)"})
    twins.insert("insert_df", frame := table.to_pandas()[::-2])
    twins.insert("insert_arrow", table[5:])
    twins.insert("insert_df_arrow", library("polars").from_arrow(table))
    assert (twins.differing(), formats) == ([], ["Native"] * 3)
    assert_same_body(twins.client, frame, monkeypatch)


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_view_sees_the_blocks_of_a_direct_insert(engine, node, formats):
    twins = Twins(engine, node, {"word": LOW})
    for name in "direct", "staged":
        sizes = engine.make(f"{name}_sizes", "n UInt64", "ENGINE = MergeTree ORDER BY n")
        select = f"SELECT count() AS n FROM {engine.table(name)}"
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(name + '_view')} TO {sizes} AS {select}")
    table = library("pyarrow").concat_tables([words(1_200_000), words(3000, 1_200_000), words(9000, 1_203_000)])
    twins.insert("insert_arrow", table, settings={"async_insert": 0})
    direct, staged = (sorted(engine.rows(f"SELECT n FROM {engine.table(t + '_sizes')}")) for t in ("direct", "staged"))
    assert (staged, formats) == (direct, ["Native"])


def test_what_needs_a_rule_of_clickhouse_goes_as_a_file(engine, node, formats):
    pa, table = library("pyarrow"), words()
    twins = Twins(engine, node, {"word": "String", "n": "UInt8"}, "DEFAULT id % 7")
    twins.insert("insert_arrow", table)
    for value in None, 256:
        twins.insert("insert_arrow", table.append_column("n", pa.array([1] * (MANY - 1) + [value])))
    twins.insert("insert_arrow", table.to_batches()[0])
    twins.insert("insert_arrow", pa.Table.from_batches(table.to_batches(500)))
    assert (twins.differing(), formats) == ([], ["Native"] + ["Arrow"] * 4)


def test_what_fails_directly_stores_nothing(engine, node):
    pa, pandas, table = library("pyarrow"), library("pandas"), words()
    twins = Twins(engine, node, {"word": "String", "n": "UInt8", "label": "Enum8('a' = 1)"})

    def ending(name, usual, last, dtype=None):
        return table.to_pandas().assign(**{name: pandas.Series([usual] * (MANY - 1) + [last], dtype=dtype)})

    two_dictionaries = pa.chunked_array([pa.array([word] * (MANY // 2)).dictionary_encode() for word in "ab"])
    for method, data in (
        ("insert_df", ending("n", 1, 256)),
        ("insert_df", ending("word", "a", None)),
        ("insert_df", ending("word", "a", "\ud800", object)),
        ("insert_df", ending("unknown", 1, 1)),
        ("insert_arrow", pa.table(ending("label", "a", "b"))),
        ("insert_arrow", pa.table(ending("unknown", 1, 1))),
        ("insert_arrow", table.set_column(1, "word", two_dictionaries)),
    ):
        with pytest.raises(Exception) as direct:
            getattr(twins.direct, method)("direct", data)
        with chxa.transaction(twins.client) as txn, pytest.raises((direct.type, chxa.Error)):
            getattr(txn, method)("staged", data)
    with engine.server.without_foreign_database(), chxa.transaction(twins.client) as txn:
        with pytest.raises(errors.TargetNotFound):
            txn.insert_arrow("nowhere", table)
    assert engine.count(engine.table("staged")) == 0


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_user_who_may_not_see_the_types(tenants, formats):
    table = tenants.engine.make("t", "id UInt32, word String, secret String", PLAIN)
    tenants.run("CREATE USER OR REPLACE ann", "GRANT INSERT(id, word) ON {db}.t TO ann")
    with chxa.transaction(connect(tenants.node.url, tenants.engine, username="ann")) as txn:
        txn.insert_arrow("t", words())
    assert (tenants.engine.count(table), formats) == (MANY, ["Arrow"])


@pytest.mark.parametrize("setting", ["describe_compact_output", "describe_include_subcolumns", "max_result_rows"])
def test_a_setting_that_hides_the_types(engine, node, setting):
    table, client = engine.make("t", f"id UInt32, word {LOW}", PLAIN), connect(node.url, engine)
    client.set_client_setting(setting, 1)
    with chxa.transaction(client) as txn:
        txn.insert_arrow("t", words())
    assert engine.count(table) == MANY


@pytest.mark.slow
def test_an_insert_beside_a_stream_of_the_same_client(engine, node):
    table, client = engine.make("t", f"id UInt32, word {LOW}", PLAIN), connect(node.url, engine)
    with chxa.transaction(client) as txn, client.query_arrow_stream("SELECT rand64() FROM numbers(3e7)") as stream:
        next(stream)
        txn.insert_arrow("t", words())
    assert engine.count(table) == MANY


@pytest.mark.slow
def test_an_insert_that_names_another_session(engine, node):
    other = f"{engine.database}_other"
    engine.make("t", "id UInt32, x Float32", PLAIN)
    engine.query(f"CREATE DATABASE {other}")
    try:
        engine.query(f"CREATE TABLE {other}.t (id UInt32, x Float64) {PLAIN}")
        table = library("pyarrow").table({"id": range(MANY), "x": [0.1] * MANY})
        get_client = library("clickhouse_connect").get_client
        get_client(dsn=node.url, session_id=other).command(f"USE {other}")
        (client := get_client(dsn=node.url)).command(f"USE {engine.database}")
        with chxa.transaction(client) as txn:
            txn.insert_arrow("t", table, settings={"session_id": other})
        assert engine.rows(f"SELECT DISTINCT x FROM {other}.t") == [["0.1"]]
    finally:
        engine.query(f"DROP DATABASE {other}")


# ---- second runs ----


def load(client, *name, first=0, **options):
    """Inserts with each method, and through a worker."""
    tables = [words(first=first + i * MANY) for i in range(4)]
    with chxa.transaction(client, *name, **options) as txn:
        txn.insert_df("t", tables[0].to_pandas())
        txn.insert_arrow("t", tables[1])
        txn.insert_df_arrow("t", library("polars").from_arrow(tables[2]))
        pickle.loads(pickle.dumps(txn)).insert_arrow("t", tables[3])
    return txn


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
def test_a_named_load_is_replayed(engine, node, formats, batch):
    table, client = engine.make("t", f"id UInt32, word {LOW}", PLAIN), connect(node.url, engine)
    assert [load(client, "day-1", batch=option).replay for option in (batch, batch, not batch)] == [False, True, True]
    with pytest.raises(errors.WriteIdReused, match="other rows"):
        load(client, "day-1", first=1)
    assert (engine.count(table), formats) == (4 * MANY, ["Native"] + ["Arrow" if batch else "Native"] * 3)


OLD_RUNS = """
import pickle, sys, chxa, clickhouse_connect, polars, pyarrow
assert chxa.__version__ == "0.9.0"
client, tables = clickhouse_connect.get_client(dsn=sys.argv[1], database=sys.argv[2]), pickle.load(sys.stdin.buffer)
for name, end in ("committed", "commit"), ("prepared", "prepare"), ("begun", None):
    txn = chxa.transaction(client, name)
    txn.insert_df("t", tables[0].to_pandas())
    txn.insert_arrow("t", tables[1])
    txn.insert_df_arrow("t", polars.from_arrow(tables[2]))
    txn.insert_arrow("t", tables[3])
    end and getattr(txn, end)()
"""


@pytest.mark.slow
def test_a_named_load_of_0_9_0_is_replayed(engine, node, home):
    table, client = engine.make("t", f"id UInt32, word {LOW}", PLAIN), connect(node.url, engine)
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", "9bb90780:client/python", "chxa"])
    subprocess.run(["tar", "-x", "-C", home], input=archive, check=True)
    tables = pickle.dumps([words(first=i * MANY) for i in range(4)])
    command = [environment() / "bin" / "python", "-c", OLD_RUNS, node.url, engine.database]
    subprocess.run(command, input=tables, cwd=home, check=True)
    for name in "committed", "prepared":
        with pytest.raises(errors.WriteIdReused, match="other rows"):
            load(client, name, first=1)
    assert [load(client, name).replay for name in ("committed", "prepared", "begun")] == [True, True, False]
    assert engine.count(table) == 3 * 4 * MANY


@pytest.mark.both_pairs
def test_an_unnamed_load_is_a_repeat(engine, node):
    table = engine.make("t", f"id UInt32, word {LOW}", f"{PLAIN} SETTINGS non_replicated_deduplication_window = 9")
    client = connect(node.url, engine)
    assert [load(client).repeats for _ in range(2)] == [0, 4]
    assert engine.count(table) == 4 * MANY


@pytest.mark.slow
@pytest.mark.parametrize("missing", ["pyarrow polars", "numpy pandas"])
def test_one_library_is_enough(engine, node, missing):
    script = f"""
import sys
sys.modules.update(dict.fromkeys({missing.split()}))
import chxa, clickhouse_connect, {"pandas" if "polars" in missing else "polars"} as library
with chxa.transaction(clickhouse_connect.get_client(dsn="{node.url}", database="{engine.database}")) as txn:
    insert = txn.insert_df if library.__name__ == "pandas" else txn.insert_df_arrow
    insert("t", library.DataFrame({{"id": range({MANY}), "word": ["a", "b"] * {MANY // 2}}}))
"""
    table = engine.make("t", f"id UInt32, word {LOW}", PLAIN)
    subprocess.run([environment() / "bin" / "python", "-B", "-c", script], cwd=PACKAGE, check=True)
    assert engine.rows(f"SELECT count() FROM {table} WHERE word = ['a', 'b'][id % 2 + 1]") == [[str(MANY)]]
