# SPDX-License-Identifier: Apache-2.0
"""ClickHouse 18.16 does not list a DROP COLUMN, so any new definition of a table blocks its prepared rows."""

import pytest

from operator_calls import post

CHANGES = {
    "dropped and added": ("ALTER TABLE {t} DROP COLUMN v", "ALTER TABLE {t} ADD COLUMN v UInt8"),
    "renamed and back": ("RENAME TABLE {t} TO {away}", "RENAME TABLE {away} TO {t}"),
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_new_definition_blocks_the_commit(only_18, engine, client, xid, change):
    table = engine.make("t", "k UInt8, v UInt8", "ENGINE = MergeTree ORDER BY k")
    client.prepared(xid, table, b"1\t7\n")
    for statement in CHANGES[change]:
        engine.query(statement.format(t=table, away=engine.table("away")))
    assert "dropped and added again" in client.commit(xid).fails("BLOCKED").error["message"]
    assert engine.count(table) == 0
    assert post(client, xid, "resolve", {"action": "convert"}).ok()["heuristic"] is None
    assert engine.rows(f"SELECT * FROM {table}") == [["1", "7"]]


def test_a_write_right_after_an_alter(only_18, engine, client):
    table = engine.make("t", "k UInt8", "ENGINE = MergeTree ORDER BY k")
    for number in range(5):
        engine.query(f"ALTER TABLE {table} ADD COLUMN v{number} UInt8 MATERIALIZED k")
        client.prepared(f"after:{number}", table, b"1\n")
        client.commit(f"after:{number}").ok()
