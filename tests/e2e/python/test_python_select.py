# SPDX-License-Identifier: Apache-2.0
"""client/python: insert_select."""

import datetime

import pytest

from callers import PLAIN
from python_package import chxa, connect, engine_name, store_name  # noqa: F401


def test_once_under_a_name(engine, node):
    table, url = engine.make("t", "k UInt8, s String, day Date", PLAIN), chxa.Node(node.url)
    select = "SELECT {s:String}, number, {day:Date} FROM numbers({n:UInt8})"

    def load(n):
        with chxa.transaction(url, "day") as txn:
            values = {"s": "a\\\t'b", "n": n, "day": datetime.date(2026, 1, 2)}
            return txn.insert_select(table, select, ["s", "k", "day"], values)

    assert (load(2), load(2)) == (2, None)
    with pytest.raises(chxa.errors.WriteIdReused):
        load(3)
    with pytest.raises(chxa.errors.Misuse, match="parameter n is a list"):
        load([1])
    assert engine.rows(f"SELECT k, hex(s), day FROM {table}") == [[k, "615C092762", "2026-01-02"] for k in "01"]


@pytest.mark.slow
def test_it_outlasts_the_clients_time_out(engine, node):
    table, client = engine.make("t", "k UInt8", PLAIN), connect(node.url, engine, send_receive_timeout=8)
    with chxa.transaction(client, "slow") as txn:
        assert (
            txn.insert_select("t", "SELECT * FROM numbers(10) WHERE NOT sleep(1)", settings={"max_block_size": 1}) == 10
        )
    assert engine.count(table) == 10
