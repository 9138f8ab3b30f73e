# SPDX-License-Identifier: Apache-2.0
"""chxa load checks a file against the table that it writes to, with the role that writes."""

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from loading import Loader
from tenants import engine_name, fixture_tenants  # noqa: F401

COLUMNS = "id UInt8, note String"


def by_bare_name(engine, node, folder, name):
    loader = Loader(engine, node, folder, name, COLUMNS)
    loader.words = ("load", "--table", name, "--setting", f"database={engine.database}")
    return loader


def test_the_database_of_the_settings(engine, node, tmp_path):
    by_bare_name(engine, node, tmp_path, "notes").loads("a.csv", "note,id\nx,1\n", [[1, "x"]])


@pytest.mark.own_account
def test_a_namesake_in_the_default_database(engine, node, tmp_path):
    name = f"{engine.database}_notes"
    notes = by_bare_name(engine, node, tmp_path, name)
    engine.query(f"CREATE TABLE default.{name} (id UInt32, note String) ENGINE = MergeTree ORDER BY id")
    try:
        notes.loads("a.csv", "id,note\n1,x\n", [[1, "x"]])
        notes.refuses("b.csv", "id,note\n300,x\n", 2, "column id")
    finally:
        engine.query(f"DROP TABLE default.{name} SYNC")


def test_a_role_that_is_not_a_default(tenants, tmp_path):
    notes = Loader(tenants.engine, tenants.node, tmp_path, "notes", COLUMNS)
    tenants.run(
        "CREATE USER OR REPLACE ann DEFAULT ROLE NONE", "GRANT INSERT ON {db}.notes TO staff", "GRANT staff TO ann"
    )
    assert "ACCESS_DENIED" in notes.run("a.csv", "1,x\n", ("--user", "ann"), 1).err
    notes.loads("a.csv", "1,x\n", [[1, "x"]], "--user", "ann", "--setting", "role=staff")

    tenants.run("GRANT SELECT, ALTER DELETE ON {db}.notes TO staff", "INSERT INTO notes VALUES (1, 'x'), (2, 'y')")
    options = ("--user", "ann", "--setting", "role=staff", "--overwrite", "all")
    (partition,) = notes.tool.json(*notes.words, *options, notes.file("b.csv", "3,z\n"))["partitions"]
    assert (partition["old_rows"], notes.take_rows()) == (2, [[3, "z"]])


def test_a_role_that_may_write_only_some_columns(tenants, tmp_path):
    notes = by_bare_name(tenants.engine, tenants.node, tmp_path, "notes")
    tenants.run("GRANT INSERT ON {db}.notes TO tenants", "GRANT INSERT(id) ON {db}.notes TO staff")
    tenants.run("CREATE USER OR REPLACE ann", "GRANT tenants, staff TO ann")
    options = ("--user", "ann", "--setting", "role=staff")
    notes.loads("a.csv", "id\n1\n", [[1, ""]], *options)
    assert "ACCESS_DENIED" in notes.run("b.csv", "id,note\n1,x\n", options, 1).err
    assert notes.take_rows() == []
