# SPDX-License-Identifier: Apache-2.0
"""A node of an earlier release refuses the DELETE of today's clients. It neither drops it, nor runs it at once."""

import pytest

import days
import released
from python_package import chxa
from tool import Tool

pytestmark = pytest.mark.own_account  # whose statements a node checks least


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("revision", released.REVISIONS[1:5])
def test_an_older_node_refuses(engine, start_node, revision):
    node, table = start_node(engine, "sqlite", kind=released.kind(revision)), days.make(engine, "t")
    for batch in (False, True):  # JDBC sends the same statement
        txn = chxa.transaction(chxa.Node(node.url), f"old-{batch}", batch=batch)
        with pytest.raises(chxa.Error, match="chxa_delete"), txn:
            txn.delete(table, "day = 1")
            txn.raw_insert(table, None, days.rows(1, 1), fmt="TSV")
    load = ("load", "-t", table, "--format", "TSV", "--delete", "day = 1")
    assert "--delete: INVALID_QUERY" in Tool(node.url)(*load, input=days.rows(1, 1), exit=1).err
    assert days.held(engine, table) == days.old(1, 2, 3)
