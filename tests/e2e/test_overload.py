# SPDX-License-Identifier: Apache-2.0
"""A busy ClickHouse, and a table with too many parts, are reasons to try again."""
import contextlib
import threading

import pytest

import servers
from rest import until

COLUMNS = "k UInt32, s String"
DEFINITION = "ENGINE = MergeTree ORDER BY k"


@contextlib.contextmanager
def slow_query(engine):
    """One query runs meanwhile."""

    def run():
        settings = {"query_id": "slow", "max_block_size": 1}
        with contextlib.suppress(servers.ClickHouseError):
            engine.query("SELECT sum(sleep(0.1)) FROM numbers(600)", settings=settings)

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
    until(lambda: client.write(xid, insert, b"1,a\n", write_id="w", **limit).status == 200)
    client.commit(xid).ok()
    assert engine.rows(f"SELECT * FROM {table}") == [["1", "a"]]


@pytest.mark.parametrize(
    ("limit", "code"), [("max_memory_usage_for_user", "BUSY"), ("max_memory_usage", "CLICKHOUSE_REJECTED")]
)
def test_only_shared_memory_may_come_back(engine, client, table, xid, limit, code):
    rows = b"".join(b"%d,%s\n" % (k, b"x" * 1000) for k in range(20000))
    client.begin(xid).ok(201)
    refused = client.write(xid, f"INSERT INTO {table} FORMAT CSV", rows, **{limit: 5000000}).fails(code)
    assert "Code: 241" in refused.error["message"]
