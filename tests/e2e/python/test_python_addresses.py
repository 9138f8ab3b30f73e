# SPDX-License-Identifier: Apache-2.0
"""client/python with several addresses, and without copies."""

import pytest

from python_package import chxa, connect, engine_name, store_name  # noqa: F401
from tables import Engine

BY_N = "ENGINE = MergeTree ORDER BY n"


def test_what_is_no_list_of_nodes():
    assert chxa.Node("http://a:1/, http://b:1/x,y").urls == ["http://a:1", "http://b:1/x,y"]
    for wrong in ([], ["http://a:1", "b:1"], "http://a:1,b:1", ["https://a:1", "http://b:1"], [None]):
        with pytest.raises(chxa.errors.Misuse):
            chxa.Node(wrong)


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("fault", ["stop", pytest.param("freeze", marks=pytest.mark.slow)])
def test_a_write_finds_its_owner_and_a_load_leaves_a_node(start_pair, engine_name, fault):  # noqa: F811
    engines, (first, second) = start_pair(engine_name)
    table = engines[0].make("t", "n UInt64", BY_N)
    other_table = engines[1].make("t", "n UInt64", BY_N)
    node = chxa.Node(connect(first.url, engines[0]), others=[second.url])
    with chxa.transaction(node, "one") as txn:
        chxa.join(chxa.Node([second.url, first.url]), txn.ticket).raw_insert(table, None, "1\n", fmt="TSV")
    getattr(first, fault)()
    engines[1].query(f"CREATE DATABASE {engines[0].database}")
    try:
        with chxa.transaction(node, "two") as txn:
            txn.insert(other_table, [[2]], column_names=["n"])
    finally:
        first.thaw()
        engines[1].query(f"DROP DATABASE {engines[0].database}")
    assert [node.find(xid)["owner"] for xid in ("one", "two")] == ["n1", "n2"]
    assert [engines[0].count(table), engines[1].count(other_table)] == [1, 1]


@pytest.mark.slow
def test_nodes_must_share_their_store(lab, engine, node, start_node):
    other = start_node(Engine(lab.beside(engine.name), engine.database), "zookeeper", "n2")
    with pytest.raises(chxa.errors.Misuse, match="do not share a store"):
        chxa.Sink(chxa.Node([node.url, other.url]), "feed")
