# SPDX-License-Identifier: Apache-2.0
"""client/python: txn.delete, also in replays, workers and sinks."""

import asyncio

import pytest

from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from python_package import chxa, connect, engine_name, store_name  # noqa: F401
from reloading import OLD, cents  # noqa: F401

errors = chxa.errors


@pytest.fixture
def client(engine, ida, node):
    return connect(node.url, engine, username=ida.name)


def add(txn, amount):
    txn.raw_insert("orders", None, f"7,2026-12-25,{amount}\n", fmt="CSV")


def test_a_replay_deletes_nothing(client, cents):
    def load(name, amount, tenant=7):
        with chxa.transaction(client, name, batch=True) as txn:
            txn.delete("orders", "tenant = {tenant:UInt8} AND day = '2026-12-25'", {"tenant": tenant})
            add(txn, amount)
        return txn.replay, cents()

    assert load("first", 10) == (False, [1, 2, 10])
    assert load("second", 20) == (False, [1, 2, 20])
    assert load("first", 10) == (True, [1, 2, 20])
    with pytest.raises(errors.WriteIdReused):
        load("first", 10, tenant=8)
    assert cents() == [1, 2, 20]


@pytest.mark.slow
def test_a_condition_means_what_it_does_directly(engine, ida, client, cents):
    table = engine.make("texts", "s String", "ENGINE = MergeTree ORDER BY s")
    client.insert("texts", [[text] for text in ("it's", "a_b", "axb", "\\", "\n", "ü", "7", "stays")])
    many = ", ".join(f"'{n}'" for n in range(15000))
    conditions = ["s = 'it''s' -- why", r"s LIKE 'a\_b'", "s IN ('\\\\',\n'\\n', 'ü')", f"s IN ({many})"]
    for number, condition in enumerate(conditions):
        expected = ida.rows(f"SELECT s FROM {table} WHERE NOT ({condition}\n) ORDER BY s")
        with chxa.transaction(client, f"texts-{number}") as txn:
            txn.delete("texts", condition)
        assert ida.rows(f"SELECT s FROM {table} ORDER BY s") == expected
    assert expected == [["axb"], ["stays"]]


@pytest.mark.slow
def test_a_refused_delete_leaves_the_transaction_open(client, cents):
    with chxa.transaction(client, "refused") as txn:
        for wrong in ("", " ", None, True):
            with pytest.raises(errors.Misuse):
                txn.delete("orders", wrong)
        with pytest.raises(errors.InvalidQuery):
            txn.delete("orders", "rand() % 2")
        add(txn, 10)
        with pytest.raises(errors.InvalidRequest, match="first"):
            txn.delete("orders", "1")
    assert cents() == [*OLD, 10]


@pytest.mark.slow
def test_other_ways(engine, ida, node, client, cents):
    with chxa.transaction(client, "no-rows") as txn:
        txn.insert("orders", [], settings={"chxa_delete": "cents = 1"})
        txn.prepare()
        assert ([engine.count(name) for name in txn.audit().values()], cents()) == ([0], OLD)
    with chxa.transaction(client, "worker") as txn:
        chxa.join(client, txn.ticket).delete("orders", "cents IN (SELECT 2)")
        add(txn, 10)
    with chxa.Sink(client, "feed").transaction(1) as txn:
        txn.delete("orders", "cents = 3")

    async def delete():
        async with chxa.aio.transaction(chxa.Node(node.url, user=ida.name), "async") as txn:
            await txn.delete(engine.table("orders"), "cents = 4")

    asyncio.run(delete())
    assert cents() == [10]
