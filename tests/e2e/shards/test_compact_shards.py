# SPDX-License-Identifier: Apache-2.0
"""`compact` over a Distributed table: each shard merges its own shares."""

import pytest

from days import COLUMNS, LAYOUT, begin, held, insert, rows
from rest import until


@pytest.mark.slow
def test_each_shard_gets_one_part_for_each_partition(shards):
    client, table = shards.client, shards.make("t", COLUMNS, LAYOUT, engine="ReplacingMergeTree")
    shards.make("copy", COLUMNS, LAYOUT, key="k + 1")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.copy AS SELECT * FROM {db}.t_local")
    shards.query_all("SYSTEM STOP MERGES {db}.t_local")
    shards.query_all("SYSTEM STOP MERGES {db}.copy_local")
    xid = begin(client, compact=True)
    for run in (1, 2, 3):
        client.write(xid, insert(table), rows(run, 1, 2, n=4), f"w{run}").ok()
    assert client.prepare(xid, writes=["w1", "w2"]).ok()["rows"] == 16
    client.commit(xid).ok()
    for engine in shards.engines:
        assert held(engine, engine.table("t_local")) == {(1, 2): 2, (2, 2): 2}
        assert held(engine, engine.table("copy_local")) == {(day, run): 2 for day in (1, 2) for run in (1, 2)}
    for name in ("t_local", "copy_local"):
        assert shards.query_all(f"SELECT uniqExact(_part) FROM {{db}}.{name}") == ["2", "2"]
    until(lambda: not shards.staged(), shards.staged)


def test_a_write_that_a_branch_has_merged_cannot_be_left_out(shards):
    client, table = shards.client, shards.make("t", COLUMNS, LAYOUT, cluster="last")
    xid = begin(client, compact=True)
    for run in (1, 2):
        client.write(xid, insert(table), rows(run, 1), f"w{run}").ok()
    shards.query_all("CREATE TABLE {db}.other_local AS {db}.t_local")
    other = shards.engines[0].make("other", COLUMNS, f"ENGINE = Distributed('last', {shards.database}, other_local)")
    client.write(xid, insert(other), rows(1, 1), "other").ok()
    shards.query_all("RENAME TABLE {db}.other_local TO {db}.away")
    client.prepare(xid).fails("SCHEMA_CHANGED")
    shards.query_all("RENAME TABLE {db}.away TO {db}.other_local")
    refusal = client.prepare(xid, writes=["w1", "other"]).fails("PARTS_LOST")
    assert "has merged the rows of a failed write" in refusal.error["message"]
    client.rollback(xid).ok()
    until(lambda: not shards.staged(), shards.staged)
