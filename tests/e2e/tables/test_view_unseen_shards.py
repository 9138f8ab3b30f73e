# SPDX-License-Identifier: Apache-2.0
"""A write is refused if a view on a shard would miss staged rows, wherever those are."""

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine_name", ["25.8"])]
MISSES = "commit that first"


def make_view(shards, known, source="ev_local"):
    """`seen` gets the new rows, once `known` has any."""
    for name in "ev", "cust", "seen":
        shards.make(name, "k UInt32")
    shards.query_all(
        "CREATE TABLE {db}.common (k UInt32) ENGINE = ReplicatedMergeTree('/unseen/{db}', '{replica}') ORDER BY k"
    )
    shards.query_all(
        f"CREATE MATERIALIZED VIEW {{db}}.v TO {{db}}.seen_local AS SELECT k"
        f" FROM {{db}}.{source} WHERE 1 IN (SELECT 1 FROM {{db}}.{known})"
    )


def write(shards, txn, name, key):
    return shards.client.write(txn, f"INSERT INTO {shards.table(name)} FORMAT TSV", b"%d\n" % key)


@pytest.mark.parametrize(
    "known, filled, first, second",
    [
        ("cust_local", "cust", 0, 0),
        ("cust_local", "cust", 1, 1),
        ("cust", "cust", 0, 1),
        ("cust", "cust", 1, 0),
        ("cust", "cust_local", 0, 1),
        ("common", "common", 0, 1),
    ],
)
def test_the_rows_of_an_earlier_write(shards, xid, known, filled, first, second):
    make_view(shards, known)
    shards.client.begin(xid).ok(201)
    write(shards, xid, filled, first).ok()
    assert MISSES in write(shards, xid, "ev", second).fails("TARGET_HAS_VIEWS").error["message"]
    shards.client.commit(xid).ok()
    shards.query_all("SYSTEM SYNC REPLICA {db}.common")
    shards.client.begin("next").ok(201)
    write(shards, "next", "ev", second).ok()
    shards.client.commit("next").ok()
    assert shards.counts("seen_local") == shards.counts("ev_local") == [1 - second, second]


@pytest.mark.parametrize("source", ["ev_local", "ev"])
def test_rows_that_the_view_does_not_read(shards, xid, source):
    make_view(shards, "cust_local", source)
    shards.client.begin(xid).ok(201)
    for name, key in ("cust", 1), ("ev", 0), ("ev", 0), ("cust", 0):
        write(shards, xid, name, key).ok()
    shards.client.commit(xid).ok()
    assert (shards.counts("ev_local"), shards.counts("seen_local")) == ([2, 0], [0, 0])


@pytest.mark.parametrize(
    "known, names, key",
    [("cust_local", "cust ev", 1), ("cust_local", "cust ev_local", 0), ("seen_local", "ev ev", 1)],
)
def test_batches(start_shards, xid, known, names, key):
    shards = start_shards(batch_idle_ms=20_000, batch_age_ms=20_000)
    make_view(shards, known)
    shards.query_all("INSERT INTO {db}.seen_local VALUES (9)")
    shards.client.begin("trial").ok(201)  # it shows that the shards allow batches
    for name in "ev", "cust":
        write(shards, "trial", name, key).ok()
    shards.client.rollback("trial").ok()
    shards.client.begin(xid, batch=True).ok(201)
    first, second = (write(shards, xid, name, key) for name in names.split())
    assert first.ok()["batched"]
    end = shards.client.commit(xid)
    assert MISSES in (end if second.status == 200 else second).error["message"]
    assert shards.counts("ev_local") == [0, 0]


def test_a_sink_stops_until_committed_rows_are_enough(shards, xid):
    make_view(shards, "cust")
    shards.client.begin(xid, sink="stream", epoch=1).ok(201)
    write(shards, xid, "cust", 0).ok()
    assert "committed_reads" in write(shards, xid, "ev", 1).fails("TARGET_HAS_VIEWS").error["message"]
    shards.client.write(xid, f"INSERT INTO {shards.table('ev')} FORMAT TSV", b"1\n", committed_reads=1).ok()
    shards.client.commit(xid).ok()
    assert shards.counts("ev_local") == [0, 1]
