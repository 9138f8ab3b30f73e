# SPDX-License-Identifier: Apache-2.0
"""client/python: a transaction without a name runs each time, and leaves none."""

import asyncio
import importlib
import pickle

import pytest

import python_tasks
from python_package import chxa, connect, engine_name, shop, store_name  # noqa: F401
from rest import Client, until


@pytest.mark.parametrize("batch", [False, True])
def test_each_run_stores_its_rows(shop, client, batch):  # noqa: F811
    sinks = client.sinks().ok()["sinks"]
    for prepares in (False, True):
        with chxa.transaction(shop.client, batch=batch) as txn:
            python_tasks.insert(txn, 1)
            python_tasks.insert(pickle.loads(pickle.dumps(txn)), 2)
            if prepares:
                txn.prepare()
        assert not txn.replay
    with pytest.raises(KeyError), chxa.transaction(shop.client, batch=batch) as failed:
        python_tasks.insert(failed, 3)
        raise KeyError
    assert client.get(failed.xid).ok()["state"] == "Aborted"
    assert shop.client.command("SELECT count() FROM orders") == 2 * txn.rows > 0
    assert client.sinks().ok()["sinks"] == sinks


def test_with_asyncio(shop, client):  # noqa: F811
    async def run():
        async with importlib.import_module("chxa.aio").transaction(shop.client) as txn:
            return txn.xid

    record = client.get(asyncio.run(run())).ok()
    assert (record["state"], record["sink"]) == ("Committed", None)


@pytest.mark.parametrize("name", [None, ""])
def test_a_name_that_went_missing_is_refused(shop, name):  # noqa: F811
    with pytest.raises(chxa.Error):
        chxa.transaction(shop.client, name)


def test_a_full_store_takes_it_and_lets_it_go_unless_it_was_prepared(engine, start_node):
    node = start_node(engine, "sqlite", store_bytes_max=1, sink_retention_ms=1000)
    rest, client = Client(node.url), connect(node.url, engine)
    until(lambda: rest.metrics("store_bytes"))
    with chxa.transaction(client) as prepared:
        prepared.prepare()
    with chxa.transaction(client) as unprepared:
        unprepared.rollback()
    chxa.transaction(client).commit()  # the node's last commit stays anyway
    until(lambda: rest.get(unprepared.xid).status == 404)
    assert rest.get(prepared.xid).ok()["state"] == "Committed"


def test_a_repeated_insert_is_dropped(engine, node, caplog):
    window = "ENGINE = MergeTree ORDER BY k SETTINGS non_replicated_deduplication_window = 9"
    table, client = engine.make("t", "k UInt32", window), connect(node.url, engine)
    for last in 1, 2:
        with chxa.transaction(client) as txn:
            for key in range(last):
                txn.insert("t", [[key]])
        assert (txn.rows, txn.repeats, engine.count(table)) == (1, last - 1, last)
    assert "drops 1 of its inserts as repeats" in caplog.text
