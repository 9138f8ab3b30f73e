# SPDX-License-Identifier: Apache-2.0
"""chxa audit, between chxa load --prepare-only and chxa commit."""

import pytest

import days
from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from tool import Tool


@pytest.mark.slow
def test_a_load_is_checked_before_its_commit(engine, ida, node):
    table, copy, chxa = days.make(engine, "t", "ReplicatedMergeTree"), days.make(engine, "copy"), Tool(node.url)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {copy} AS SELECT * FROM {table}")
    ida.revoke(f"SELECT ON {copy}")
    chxa.environment["CHXA_USER"] = ida.name
    chxa("audit", "day-4", exit=4)
    for wrong in ((), ("a", "b"), ("a b",)):
        chxa("audit", *wrong, exit=2)
    chxa("load", "-t", table, "--format", "TSV", "--txn", "day-4", "--prepare-only", input=days.rows(1, 4))
    done = chxa("audit", "day-4")
    assert ida.rows(f"SELECT day, count() FROM {done.out} GROUP BY day") == [["4", "3"]]
    assert f"{engine.database}.copy is left out" in done.err
    document = chxa.json("audit", "day-4")
    assert [[one["table"] for one in document[key]] for key in ("tables", "left_out")] == [["t"], ["copy"]]
    chxa("commit", "day-4")
    assert "only a prepared" in chxa("audit", "day-4", exit=5).err
