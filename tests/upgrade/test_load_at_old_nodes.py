# SPDX-License-Identifier: Apache-2.0
"""Today's chxa load and Python package at a node of the previous release."""

import pytest

import released
from days import held, make, old, rows
from loading import Loader
from python_package import chxa
from tool import Tool

pytestmark = pytest.mark.own_account


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("revision", released.REVISIONS[-1:])
def test_a_database_among_the_settings(engine, start_node, tmp_path, revision):
    node = start_node(engine, "sqlite", kind=released.kind(revision))
    table = Loader(engine, node, tmp_path, "t", "id UInt8")
    table.loads("a.csv", "id\n1\n", [[1]], "--setting", f"database={engine.database}")


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_node_that_cannot_check_a_reload(engine, start_node):
    node, table = start_node(engine, "sqlite", kind=released.kind("e5b44660")), make(engine, "t")
    load = ("load", "-t", f"{engine.database}.t", "--format", "TSV", "--overwrite")
    assert "--min-rows 0" in Tool(node.url)(*load, "1,2", input=rows(1, 1), exit=1).err
    Tool(node.url)(*load, "1", input=rows(1, 1))

    def run(remove, data, **options):
        with chxa.transaction(chxa.Node(node.url), **options) as txn:
            remove(txn)
            txn.raw_insert(table, None, data, fmt="TSV")

    for remove in (lambda txn: txn.overwrite(table, [2]), lambda txn: txn.delete(table, "day = 2")):
        with pytest.raises(chxa.errors.RouteNotFound, match="upgrade it"):
            run(remove, b"")
    run(lambda txn: txn.delete(table, "day = 2"), rows(1, 2))
    assert held(engine, table) == {(1, 1): 3, (2, 1): 3} | old(3)
    run(lambda txn: txn.overwrite(table, [3]), b"", allow_empty=True)
    assert held(engine, table) == {(1, 1): 3, (2, 1): 3}
