# SPDX-License-Identifier: Apache-2.0
"""Seeded values of every type, also nested: through Flink's SQL, and as JSONEachRow straight into ClickHouse.

Both store the same row, or both refuse it. CHXA_SEED chooses other types and values.
"""

import contextlib
import json
import random
import re

import pytest

import servers
from conftest import NEWEST, OLDEST, options, with_options
from flink_kinds import NESTED_COLUMNS, ROWS, SEED, Kind, nested, scalars, whole_columns
from request_wire import Wire


def in_array(kind):
    """With its odd values, too."""
    return Kind(f"Array({kind.column})", f"ARRAY<{kind.field}>", lambda rng: tuple([value] for value in kind.draw(rng)),
                tuple([value] for value in kind.odd))


@pytest.mark.parametrize("version", [pytest.param(OLDEST, marks=pytest.mark.slow), NEWEST])
@pytest.mark.parametrize("way", ["JSONEachRow", pytest.param("RowBinary", marks=pytest.mark.slow)])
@pytest.mark.versions(since="26.7")  # 25.8 reads no Time beside a DateTime
def test_same_as_direct(engine, store_name, start_node, sql, tmp_path, version, way):
    """Half way through the job, a column gets another type."""
    rng = random.Random(SEED)
    kinds = scalars() + whole_columns()
    kinds += [in_array(kind) for kind in kinds if kind.odd]
    kinds += [nested(rng, rng.randint(1, 3)) for _ in range(NESTED_COLUMNS)]
    if way == "RowBinary":
        kinds = [kind for kind in kinds if not re.search(r"JSON|Variant|Dynamic|BFloat|\bTime", kind.column)]
    kinds = {f"c{i}": kind for i, kind in enumerate(kinds)}
    odd = [{name: (value, value)} for name, kind in kinds.items() for value in kind.odd]
    rows = [{"n": (n, n), **{name: kind.draw(rng) for name, kind in kinds.items()}, **special}
            for n, special in enumerate([{}] * ROWS + odd)]

    columns = ", ".join(f"{name} {kind.column}" for name, kind in kinds.items())
    for table in ("t", "direct"):
        engine.query(f"CREATE TABLE {engine.table(table)} (n Int32, {columns}) ENGINE = MergeTree ORDER BY n",
                     settings={"enable_time_time64_type": 1})
    insert = f"INSERT INTO {engine.table('direct')} FORMAT JSONEachRow"
    lines = [[json.dumps({name: pair[side] for name, pair in row.items()}) + "\n" for row in rows] for side in (0, 1)]
    engine.query(insert, "".join(lines[1][:ROWS]).encode())
    for line in lines[1][ROWS:]:
        with contextlib.suppress(servers.ClickHouseError):
            engine.query(insert, line.encode())

    source = tmp_path / "rows.json"
    source.write_text("".join(lines[0]))
    fields = "n INT, " + ", ".join(f"{name} {kind.field}" for name, kind in kinds.items())
    wire = Wire(start_node(engine, store_name, forward="true"))
    given = {"sink.nulls": "default", "sink.bad-rows": "skip", "sink.batch-rows": ROWS}
    alter = f"'{engine.server.url}/?user=admin', 'ALTER TABLE {engine.table('t')} MODIFY COLUMN c1 Int32'"
    status, output = sql([
        f"CREATE TABLE s ({fields}) {with_options({'connector': 'filesystem', 'path': source, 'format': 'json'})}",
        f"CREATE TABLE t ({fields}) {options(engine, wire, 't', **given)}",
        "CREATE TEMPORARY SYSTEM FUNCTION change AS 'Alter'",
        f"INSERT INTO t SELECT * FROM s WHERE change(COALESCE(n, 0), {ROWS // 2}, {alter}) >= 0",
    ], version, mode="batch", restart="fixed-delay")
    wire.close()
    assert status == 0 and "was Int8, and is Int32 now" in output, output[-6000:]
    assert any(f"FORMAT+{way}" in head for head in wire.heads)

    def stored(table):
        lines = engine.query(f"SELECT * FROM {engine.table(table)} ORDER BY n FORMAT TSV").split("\n")[:-1]
        return {(cells[0], name, kind.column): cell for cells in (line.split("\t") for line in lines)
                for (name, kind), cell in zip(kinds.items(), cells[1:], strict=True)}

    assert ROWS < engine.count(engine.table("direct")) < len(rows)
    ours, theirs = stored("t"), stored("direct")
    assert {n for n, *_ in ours} == {n for n, *_ in theirs}, output[-6000:]
    assert {place: (cell, theirs[place]) for place, cell in ours.items() if cell != theirs[place]} == {}


@pytest.mark.slow
def test_fractions_before_1970(engine, node, sql):
    table = engine.make("t", "a DateTime64(3, 'Asia/Tokyo'), b Array(DateTime64(6))", "ENGINE = MergeTree ORDER BY a")
    status, output = sql([
        f"CREATE TABLE t (a TIMESTAMP(3) NOT NULL, b ARRAY<TIMESTAMP_LTZ(3)> NOT NULL) {options(engine, node, 't')}",
        "INSERT INTO t SELECT TIMESTAMP '1957-11-13 12:35:55.973', ARRAY[TO_TIMESTAMP_LTZ(-750, 3)]",
    ])
    assert status == 0, output[-6000:]
    assert engine.rows(f"SELECT * FROM {table}") == [["1957-11-13 12:35:55.973", "['1969-12-31 23:59:59.250000']"]]
