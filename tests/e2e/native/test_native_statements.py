# SPDX-License-Identifier: Apache-2.0
"""How many statements ClickHouse runs for each small INSERT of a transaction."""

import statistics

import pytest

from clickhouse_http import ask
from native_clients import PLAIN, driver, port_of, start_native  # noqa: F401

INSERTS = 11


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_statements_for_each_insert(engine, start_native):
    node = start_native(access_cache_ms=600_000, scratch_rows_idle_ms=0, batch_idle_ms=20_000)
    plain, viewed, seen = (engine.make(name, "k UInt32", PLAIN) for name in ("plain", "viewed", "seen"))
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {seen} AS SELECT k FROM {viewed}")
    native = driver(port_of(node), engine).execute

    def http(statement):
        ask(node.url, body=statement, session_id=engine.database).ok()

    def so_far():
        return int(engine.value("SELECT value FROM system.events WHERE event = 'InitialQuery'"))

    def cost(send, begin, *insert):
        """The median, because chxad also sends statements by its clock."""
        send(begin)
        costs = []
        for _ in range(INSERTS):
            before = so_far()
            send(*insert)
            costs.append(so_far() - before - 1)
        send("COMMIT")
        return statistics.median(costs)

    assert cost(http, "BEGIN", f"INSERT INTO {plain} SELECT 1") == 1
    alone = "BEGIN SETTINGS chxa_batch = 0"
    assert cost(native, alone, f"INSERT INTO {plain} VALUES", [(1,)]) == 1
    assert cost(native, alone, f"INSERT INTO {viewed} VALUES", [(1,)]) == 3  # the policies, the inbox, the view
    assert cost(native, "BEGIN TRANSACTION SETTINGS chxa_batch = 1", f"INSERT INTO {plain} VALUES", [(1,)]) == 0
    assert (engine.count(plain), engine.count(seen)) == (3 * INSERTS, INSERTS)
