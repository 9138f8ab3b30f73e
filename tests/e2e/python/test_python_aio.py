# SPDX-License-Identifier: Apache-2.0
"""client/python with asyncio and clickhouse-connect's AsyncClient."""
import asyncio
import pickle
import threading

import pytest

from certificates import Authority
from python_package import chxa, engine_name, library, shop, store_name  # noqa: F401

errors = chxa.errors


def run(script, url, engine, **options):
    async def main():
        connect = library("clickhouse_connect").get_async_client
        async with await connect(dsn=url, database=engine.database, **options) as client:
            await script(client)

    asyncio.run(main())


def row(number):
    return [[number, f"row {number}"]]


@pytest.mark.slow
@pytest.mark.versions
def test_tasks_share_a_transaction(shop, engine, node):
    async def script(client):
        with pytest.raises(errors.Misuse, match="chxa.aio"):
            chxa.transaction(client, "day-1")
        with pytest.raises(KeyError):
            async with chxa.aio.transaction(client, "day-1") as txn:
                await txn.insert("orders", row(99))
                await txn.prepare()
                raise KeyError
        for replay in (False, True):
            async with chxa.aio.transaction(client, "day-1") as txn:
                counts = await asyncio.gather(
                    *(txn.insert("orders", row(n)) for n in range(10)),
                    txn.insert_df("orders", shop.frame([10])),
                    txn.insert_arrow("orders", library("pyarrow").Table.from_pandas(shop.frame([11]))),
                    chxa.aio.join(client, txn.ticket).insert("orders", row(12)),
                    asyncio.to_thread(pickle.loads(pickle.dumps(txn)).insert, "orders", row(13)),
                )
                await txn.raw_insert("orders", insert_block="14;row 14\n", fmt="CSV")
            assert (counts, txn.replay, txn.rows) == ([1] * 14, replay, 15)

    run(script, node.url, engine, settings={"format_csv_delimiter": ";"}, session_id="one")
    assert shop.column("orders") == list(range(15))


@pytest.mark.sample(1)
@pytest.mark.parametrize("cancelled", [False, True])
def test_an_insert_that_has_not_returned_is_never_committed(shop, engine, node, client, cancelled):
    reading, go_on = threading.Event(), threading.Event()

    def chunks():
        reading.set()
        assert go_on.wait(60)
        yield b"1,row 1\n"

    async def script(async_client):
        with pytest.raises(errors.FailedBefore):
            async with chxa.aio.transaction(async_client, "day-1") as txn:
                await txn.insert("orders", row(2))
                task = asyncio.create_task(txn.raw_insert("orders", insert_block=chunks(), fmt="CSV"))
                while not reading.is_set():  # the loop runs meanwhile
                    await asyncio.sleep(0.01)
                if cancelled:
                    task.cancel()
                    await asyncio.wait([task])
                    go_on.set()
        go_on.set()
        await asyncio.gather(task, return_exceptions=True)

    run(script, node.url, engine)
    assert client.get("day-1").ok()["state"] == "Aborted" and shop.numbers() == []


def test_a_sink_over_tls(engine, start_node, home):
    authority = Authority(home)
    certificate, key = authority.issue()
    node = start_node(engine, "sqlite", tls_certificate=certificate, tls_key=key)
    table = engine.make("orders", "n UInt64, text String", "ENGINE = MergeTree ORDER BY n")

    async def decide(xid, offsets):
        await asyncio.sleep(0)
        return offsets == 2

    async def script(client):
        sink = await chxa.aio.sink(client, "job")
        async with sink.transaction() as txn:
            await txn.insert("orders", row(1))
            txn.offsets = 1
        assert sink.offsets == 1
        for offsets in (2, 3):
            txn = await sink.transaction(offsets)
            await txn.insert("orders", row(offsets))
            with pytest.raises(errors.Misuse, match="ticket"):
                pickle.dumps(txn)
            await txn.prepare()
            sink = await chxa.aio.sink(client, "job", prepared=decide)
            assert sink.offsets == 2

    run(script, node.url, engine, secure=True, ca_cert=authority.certificate, username="chxa", password="secret")
    assert engine.rows(f"SELECT n FROM {table} ORDER BY n") == [["1"], ["2"]]
