# SPDX-License-Identifier: Apache-2.0
"""chxa load --min-rows."""

import pytest

from days import held, make, old, rows
from tool import Tool

pytestmark = pytest.mark.usefixtures("only_26")


@pytest.mark.slow
def test_an_empty_pipe(engine, node, client):
    table, chxa = make(engine, "t"), Tool(node.url)
    load = ("load", "--user", "admin", "-t", f"{engine.database}.t", "--format", "TSV", "--overwrite")
    guarded = (*load, "1", "--min-rows", 3, "--txn", "day")
    assert "has 0 rows, but --min-rows is 3" in chxa(*guarded, exit=1).err
    assert "has 2 rows" in chxa.json(*guarded, input=rows(1, 1, n=2), exit=1)["error"]["message"]
    assert "has 0 rows" in chxa(*guarded, "--dry-run", exit=1).err
    assert held(engine, table) == old(1, 2, 3) and client.list(unfinished=1).ok()["transactions"] == []
    chxa(*guarded, input=rows(1, 1))
    assert held(engine, table) == {(1, 1): 3} | old(2, 3)


@pytest.mark.slow
def test_which_rows_count(engine, node, tmp_path):
    table, chxa = engine.make("t", "k UInt8, n Int8", "ENGINE = SummingMergeTree ORDER BY k"), Tool(node.url)
    texts = {"a.csv": "k,n\n1,5\n1,-5\n", "b.csv": "2,1\n", "bad.csv": "3,1\nx,y\n4,1\n", "values": "(5,1),(6,1)"}
    for name, text in texts.items():
        (tmp_path / name).write_text(text)
    a, b, bad, values = (tmp_path / name for name in texts)
    into = ("-t", f"{engine.database}.t")
    for count, *words in (
        (3, *into, a, b, "--dry-run"), (3, *into, a, b, "--txn", "again"), (2, *into, values, "--format", "Values"),
        (2, *into, bad, "--setting", "input_format_allow_errors_num=1"),
        (2, "--query", f"INSERT INTO {table} SELECT 7 + arrayJoin([0, 1]), 1"),
    ):
        assert f"has {count} rows" in chxa("load", *words, "--min-rows", count + 1, exit=1).err
        chxa("load", *words, "--min-rows", count)
    assert "not checked" in chxa("load", *into, values, "--format", "Values", "--dry-run", "--min-rows", 9).err

    resumed = ("load", *into, b, "--txn", "resumed")
    chxa(*resumed, "--prepare-only")
    assert "stays prepared" in chxa(*resumed, "--min-rows", 2, exit=1).err
    assert engine.value(f"SELECT sum(n) FROM {table}") == "7"
    chxa(*resumed, "--min-rows", 1)
    assert "nothing was loaded again" in chxa(*resumed, "--min-rows", 2).out
    assert engine.value(f"SELECT sum(n) FROM {table}") == "8"
