# SPDX-License-Identifier: Apache-2.0
"""chxa load --overwrite, and with it chxa_overwrite of libchxa."""

import pytest

from days import held, make, old, rows
from sharded_days import held_by
from sharded_days import make as make_distributed
from tool import Tool

pytestmark = [pytest.mark.usefixtures("only_26"), pytest.mark.own_account]


def partitions_of(document):
    found = document["partitions"]
    return [(one["table"].split(".")[1], one["partition_id"], one["old_rows"], one["new_rows"]) for one in found]


@pytest.mark.slow
def test_a_day_is_loaded_again(engine, node, client, tmp_path):
    table, chxa, file = make(engine, "t"), Tool(node.url), tmp_path / "day.tsv"
    load = ("load", "-t", f"{engine.database}.t", file)
    file.write_bytes(rows(1, 1, n=5))
    tried = chxa.json(*load, "--overwrite", "all", "--dry-run", "--txn", "day")
    assert partitions_of(tried) == [("t", "1", 3, 5), ("t", "2", 3, 0), ("t", "3", 3, 0)]
    assert "OUTSIDE_OVERWRITE" in chxa(*load, "--overwrite", "2", "--dry-run", exit=1).err
    chxa(*load, "--setting", "overwrite=all", exit=2)
    assert client.list(state="Committed").ok()["transactions"] == client.list(unfinished=1).ok()["transactions"] == []
    assert held(engine, table) == old(1, 2, 3)

    done = chxa(*load, "--overwrite", "1,2,7", "--min-rows", 0, "--txn", "day", "--prepare-only")
    assert [" ".join(line.split()[1:]) for line in done.out.splitlines()[1:4]] == ["1 3 5", "2 3 0", "7 0 0"]
    for other in ((), ("--overwrite", "1")):
        assert "was begun with" in chxa(*load, *other, "--txn", "day", exit=5).err
    for _ in range(2):
        chxa(*load, "--overwrite", "1,2,7", "--txn", "day")
        assert held(engine, table) == {(1, 1): 5, **old(3)}
    chxa(*load, "--txn", "append", "--prepare-only")
    assert "without --overwrite" in chxa(*load, "--overwrite", "1", "--txn", "append", exit=5).err

    copy = make(engine, "copy")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {copy} AS SELECT * FROM {table} WHERE k < 2")
    assert "--views-overwrite" in chxa(*load, "--overwrite", "written", exit=1).err
    chxa(*load, "--views-overwrite", exit=2)
    done = chxa.json(*load, "--overwrite", "written", "--views-overwrite")
    assert partitions_of(done) == [("t", "1", 5, 5), ("copy", "1", 3, 2)]
    chxa(*load, "--overwrite", "written", "--views-apply")
    assert held(engine, copy) == {(1, 1): 4, **old(2, 3)}


def test_an_option_that_is_repeated_empty_or_unknown(engine, node):
    table, chxa = make(engine, "t"), Tool(node.url)
    load = ("load", "-t", f"{engine.database}.t", "--format", "TSV")
    for more in ("--overwrite=2", "--overwrite all", "-t other", "--query a --query b", "--min-rows 9 --min-rows 0",
                 "--setting database=a --setting database=b"):
        assert "is given twice" in chxa(*load, "--overwrite", "1", *more.split(), exit=2).err
    for wrong in "--overwrite", "--overwrite=", "--overwrite=1,", "--overwrite=1,all", "--overwite=1", "--min-rows=":
        chxa(*load, wrong, input=rows(1, 1), exit=2)
    assert "chxa_overwrite" in chxa(*load, "--setting", "chxa_overwrite=1", input=rows(1, 1), exit=1).err
    assert held(engine, table) == old(1, 2, 3)

    chxa("--format", "CSV", *load, "--overwrite", "1", "--overwrite", "1", input=rows(1, 1))
    chxa("-t", "other", *load, input=rows(2, 1))
    assert held(engine, table) == {(1, 1): 3, (1, 2): 3, **old(2, 3)}


def test_the_table_is_in_the_database_of_the_settings(engine, node):
    name = f"{engine.database}_namesake"
    table = make(engine, name)
    engine.query(f"CREATE TABLE default.{name} AS {table}")
    try:
        engine.query(f"INSERT INTO default.{name} SELECT * FROM {table}")
        Tool(node.url)("load", "-t", name, "--format", "TSV", "--setting", f"database={engine.database}",
                       "--overwrite", "1", input=rows(1, 1))
        assert held(engine, table) == {(1, 1): 3, **old(2, 3)}
        assert held(engine, f"default.{name}") == old(1, 2, 3)
    finally:
        engine.query(f"DROP TABLE default.{name} SYNC")


@pytest.mark.slow
def test_a_distributed_table(shards, tmp_path):
    make_distributed(shards, "t")
    chxa, file = Tool(shards.nodes[0].url), tmp_path / "day.tsv"
    load = ("load", "-t", f"{shards.database}.t", file)
    file.write_bytes(rows(1, 1, n=1, first=1))
    assert "OUTSIDE_OVERWRITE" in chxa(*load, "--overwrite", "2", "--dry-run", exit=1).err
    assert partitions_of(chxa.json(*load, "--overwrite", "written")) == [("t_local", "1", 6, 1)]
    assert held_by(shards, "t") == [old(2, 3), {(1, 1): 1, **old(2, 3)}]


@pytest.mark.slow
def test_the_patches_of_an_update_are_not_listed(engine, node):
    blocks = "enable_block_number_column = 1, enable_block_offset_column = 1"
    table = make(engine, "t", days=[1], layout=f"PARTITION BY day ORDER BY k SETTINGS {blocks}")
    engine.query(f"UPDATE {table} SET run = 7 WHERE 1", settings={"allow_experimental_lightweight_update": 1})
    load = ("load", "-t", f"{engine.database}.t", "--format", "TSV", "--overwrite", "all")
    assert partitions_of(Tool(node.url).json(*load, input=rows(1, 1))) == [("t", "1", 3, 3)]
    assert held(engine, table) == {(1, 1): 3}
