# SPDX-License-Identifier: Apache-2.0
"""client/python: several addresses, copies, and the loss of an owner."""

import asyncio
import pickle

import pytest

from python_package import chxa, connect
from takeover import FAULTS, engine_name, pair  # noqa: F401

COPIES = {"copies": 2, "copies_min": 1}


def node_of(pair):  # noqa: F811
    return chxa.Node(connect(pair.urls[0], pair.machines[0].engine), others=pair.urls[1:])


def insert(txn, first):
    txn.insert("t", [[n] for n in range(first, first + 10)], column_names=["n"])


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_a_prepared_load_is_committed_by_the_other_node(pair, fault):  # noqa: F811
    pair.make()
    node = node_of(pair)

    async def in_asyncio():
        sink = await chxa.aio.sink(node, "aio", **COPIES)
        for beginning in (chxa.aio.transaction(node, "aio", **COPIES), sink.transaction()):
            async with beginning as txn:
                assert [node.find(txn.xid)[name] for name in COPIES] == [2, 1]

    asyncio.run(in_asyncio())
    with chxa.transaction(node, "day", **COPIES) as txn:
        insert(txn, 0)
        txn.prepare()
        pair.fail(fault)
    pair.has_once(10)
    assert node.find("day")["ended_by_node"] == "n2"
    with chxa.transaction(node, "day", **COPIES) as txn:
        insert(txn, 0)
        assert txn.replay
    with chxa.transaction(node, "next day", **COPIES) as txn:
        insert(txn, 10)
        insert(pickle.loads(pickle.dumps(txn)), 20)
    pair.has_once(30)


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "step"), [("lost", "write"), ("frozen", "write"), ("lost", "commit")])
def test_a_sink_goes_on_after_its_open_transaction(pair, fault, step):  # noqa: F811
    table = pair.make()
    node = chxa.Node(pair.urls, retry_seconds=300)

    def write(txn):
        txn.raw_insert(table, None, "".join(f"{txn.offsets + n}\n" for n in range(10)), fmt="TSV")
        txn.offsets += 10

    sink = chxa.Sink(node, "feed", **COPIES)
    with sink.transaction(0) as txn:
        write(txn)
    pair.has_once(10)
    with pytest.raises(chxa.errors.WrongState), sink.transaction() as txn:
        write(txn)
        pair.fail(fault)
        if step == "write":
            write(txn)
    sink = chxa.Sink(node, "feed", **COPIES)
    with sink.transaction() as txn:
        write(txn)
    assert sink.offsets == 20
    pair.has_once(20)
