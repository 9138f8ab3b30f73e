# SPDX-License-Identifier: Apache-2.0
"""A busy ClickHouse, and a table with too many parts, are reasons to try again."""
import contextlib
import threading

import pytest

import servers
import versions
from rest import Client, at_once, until

COLUMNS = "k UInt32, s String"
DEFINITION = "ENGINE = MergeTree ORDER BY k"


@contextlib.contextmanager
def slow_query(engine):
    """One query runs meanwhile."""

    def run():
        settings = {"query_id": "slow", "max_block_size": 1}
        if engine.server.is_ordinary:  # of chxad's account
            settings.update(user="chxa", password="secret")
        with contextlib.suppress(servers.ClickHouseError):
            engine.query("SELECT sum(sleep(0.1)) FROM numbers(6000)", settings=settings)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        until(lambda: engine.value("SELECT count() FROM system.processes WHERE query_id = 'slow'") == "1")
        yield
    finally:
        engine.query("KILL QUERY WHERE query_id = 'slow' SYNC")
        thread.join()


def test_too_many_queries(engine, client, table, xid):
    insert, limit = f"INSERT INTO {table} FORMAT CSV", {"max_concurrent_queries_for_user": 1}
    client.begin(xid).ok(201)
    with slow_query(engine):
        refused = client.write(xid, insert, b"1,a\n", write_id="w", **limit).fails("BUSY")
    assert "Code: 202" in refused.error["message"]
    if versions.is_patched(engine.server.version):  # an endless query of `default` keeps that engine running
        limit["max_concurrent_queries_for_user"] += 1
    until(lambda: client.write(xid, insert, b"1,a\n", write_id="w", **limit).status == 200)
    client.commit(xid).ok()
    assert engine.rows(f"SELECT * FROM {table}") == [["1", "a"]]


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    ("limit", "code"), [("max_memory_usage_for_user", "BUSY"), ("max_memory_usage", "CLICKHOUSE_REJECTED")]
)
def test_only_shared_memory_may_come_back(engine, client, table, xid, limit, code):
    rows = b"".join(b"%d,%s\n" % (k, b"x" * 1000) for k in range(20000))
    client.begin(xid).ok(201)
    refused = client.write(xid, f"INSERT INTO {table} FORMAT CSV", rows, **{limit: 5000000}).fails(code)
    assert "Code: 241" in refused.error["message"]


# ---- a table's limits of parts ----


def crowded(engine, limits, kind="MergeTree"):
    """A table that merges nothing."""
    arguments = f"('/crowded/{engine.name}/{engine.database}', 'r')" if "Replicated" in kind else ""
    unmerged = "max_bytes_to_merge_at_max_space_in_pool = 1, max_bytes_to_merge_at_min_space_in_pool = 1"
    definition = f"ENGINE = {kind}{arguments} PARTITION BY k % 2 ORDER BY k SETTINGS {unmerged}, {limits}"
    return engine.make("crowded", COLUMNS, definition)


@pytest.mark.sample(1)
@pytest.mark.parametrize("kind", ["MergeTree", "ReplicatedMergeTree"])
def test_too_many_parts(engine, client, xid, kind):
    table = crowded(engine, "parts_to_delay_insert = 3, parts_to_throw_insert = 3", kind)
    client.prepared(f"{xid}:promised", table, b"0\tpromised\n")
    for number in range(3):
        client.written(f"{xid}:{number}", table, b"0\t%d\n" % number)
        client.commit(f"{xid}:{number}").ok()
    with pytest.raises(servers.ClickHouseError, match="Code: 252"):
        engine.query(f"INSERT INTO {table} VALUES (1, 'direct')")
    client.written(xid, table, b"1\tlate\n")
    for refused in (client.prepare(xid), client.commit(xid)):
        assert "3 active parts in a partition" in refused.fails("BUSY").error["message"]
    assert client.get(xid)["state"] == "Initialized"
    client.commit(f"{xid}:promised").ok()
    assert engine.count(table) == 4
    engine.query(f"ALTER TABLE {table} DROP PARTITION 0")
    client.commit(xid).ok()
    assert engine.rows(f"SELECT * FROM {table}") == [["1", "late"]]


@pytest.mark.own_account
def test_too_many_parts_behind_a_view(only_26, engine, client, table, xid):
    target = crowded(engine, "max_parts_in_total = 2")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS SELECT * FROM {table}")
    engine.query(f"INSERT INTO {target} VALUES (0, 'a'), (1, 'b')")
    client.written(xid, table, b"1\tc\n")
    assert "max_parts_in_total is 2" in client.commit(xid).fails("BUSY").error["message"]
    assert (engine.count(table), engine.count(target)) == (0, 2)


def test_large_parts_may_be_many(only_26, engine, client, xid):
    table = crowded(engine, "parts_to_throw_insert = 1, max_avg_part_size_for_too_many_parts = 1")
    for _ in range(2):
        engine.query(f"INSERT INTO {table} VALUES (0, 'direct')")
    client.prepared(xid, table, b"0\ta\n")


@pytest.mark.parametrize("wait_ms", [0, 500])
@pytest.mark.own_account
def test_many_parts_delay_a_prepare(engine, client, xid, wait_ms):
    """The rollback comes while the parts are counted, or in the delay."""
    table = crowded(engine, "parts_to_delay_insert = 1, parts_to_throw_insert = 2, max_delay_to_insert = 600")
    # With several threads, one that starts late is delayed by the part of another.
    one_thread = {} if engine.is_old else {"max_insert_threads": 1}
    engine.query(f"INSERT INTO {table} VALUES (0, 'direct')", settings=one_thread)
    client.written(xid, table, b"0\ta\n")
    assert client.commit(xid, wait_ms=wait_ms).ok(202)["state"] == "Initialized"
    client.rollback(xid).ok()
    assert engine.count(table) == 1


# ---- the node's limits of parts ----


@pytest.mark.sample(1)
@pytest.mark.parametrize("batch", [False, True])
def test_the_write_that_passes_a_limit_is_refused(engine, store_name, start_node, table, xid, batch):
    limit = "parts_per_transaction_max" if batch else "parts_per_partition_max"
    client = Client(start_node(engine, store_name, **{limit: 3}).url)
    client.begin(xid, batch=batch).ok(201)

    def write(k):
        return client.write(xid, f"INSERT INTO {table} {' ' * k}FORMAT CSV", b"%d,a\n" % k)

    # Each statement differs, so it makes a batch of its own.
    answers = [write(k) for k in range(8)] if batch else at_once(8, write)
    kept = [k for k, answer in enumerate(answers) if answer.status == 200]
    refused = [answer.fails("TOO_MANY_PARTS") for answer in answers if answer.status != 200]
    assert len(kept) == 3
    assert f"{limit} is 3" in refused[0].error["message"]
    client.prepare(xid).ok()
    client.commit(xid).ok()
    assert engine.rows(f"SELECT k FROM {table} ORDER BY k") == [[str(k)] for k in kept]


def test_why_an_insert_makes_too_many_parts(engine, store_name, start_node, xid):
    client = Client(start_node(engine, store_name, parts_per_transaction_max=1).url)
    table = engine.make("t", "k UInt64", "ENGINE = MergeTree PARTITION BY k >= 10000000 ORDER BY tuple()")
    client.begin(xid).ok(201)
    large = client.write(xid, f"INSERT INTO {table} SELECT number FROM numbers(3000000)").fails("TOO_MANY_PARTS")
    assert "in 1 partition," in large.error["message"]
    assert "too many rows" in large.error["message"]
    wide = client.write(xid, f"INSERT INTO {table} FORMAT CSV", b"1\n10000000\n").fails("TOO_MANY_PARTS")
    assert "too many partitions" in wide.error["message"]
