# SPDX-License-Identifier: Apache-2.0
"""The small inserts of the real clients share one INSERT, in their own formats and compressions."""
import pytest

from rest import Client
from small_inserts import COLUMNS, PROGRAMS, Inserter


@pytest.fixture(params=[pytest.param(name, marks=[pytest.mark.slow] * (name == "client-v2")) for name in PROGRAMS])
def inserter(request):
    inserter = Inserter(request.param).start()
    yield inserter
    inserter.stop()


@pytest.mark.sample(1)
def test_small_inserts_are_one(only_26, engine, start_node, inserter, xid):
    node = start_node(engine, "sqlite", batch_idle_ms=20000, batch_age_ms=60000)
    client = Client(node.url)
    # With a default, client-v2 sends RowBinaryWithDefaults.
    for name, columns in (("plain", COLUMNS), ("filled", f"{COLUMNS} DEFAULT 'x'")):
        table = engine.make(name, columns, "ENGINE = MergeTree ORDER BY n")
        for variant in inserter.variants:
            own = f"{xid}:{name}:{variant}"
            client.begin(own, batch=True).ok(201)
            inserter.insert(node.url, f"{engine.database}.{name}", own, writes=5, rows=20, variant=variant)
            client.prepare(own).ok()
            assert [write["rows"] for write in client.get(own).ok()["writes"]] == [100], own
            client.commit(own).ok()
        expected = [[str(n), f"name {n % 20}"] for n in range(100) for _ in inserter.variants]
        assert engine.rows(f"SELECT n, s FROM {table} ORDER BY n") == expected
