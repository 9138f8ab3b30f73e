# SPDX-License-Identifier: Apache-2.0
"""client/python: each way to begin a transaction takes `compact`."""

import asyncio

from python_package import chxa, connect, engine_name, store_name  # noqa: F401


def test_each_begin_takes_it(engine, node, client):
    table = engine.make("t", "k UInt64", "ENGINE = MergeTree ORDER BY k")
    ours, aio, name = connect(node.url, engine), chxa.aio, engine.database

    def parts_after(txn):
        with txn:
            for key in (1, 2):
                txn.insert("t", [[key]], column_names=["k"])
        return client.get(txn.xid).ok()["parts"]

    async def begun_in_asyncio():
        sink = await aio.sink(ours, f"{name}.aio")
        for beginning in (aio.transaction(ours, f"{name}-aio", compact=True), sink.transaction(compact=True)):
            async with beginning as txn:
                assert client.get(txn.xid).ok()["compact"] is True

    assert parts_after(chxa.transaction(ours, f"{name}-plain")) == 2
    assert parts_after(chxa.transaction(ours, f"{name}-compact", compact=True)) == 1
    assert parts_after(chxa.Sink(ours, name).transaction(compact=True)) == 1
    asyncio.run(begun_in_asyncio())
    assert engine.count(table) == 6
