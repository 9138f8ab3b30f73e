# SPDX-License-Identifier: Apache-2.0
"""A copy goes only to a replica of its table, and not to a table with the same path in another ZooKeeper."""

import contextlib

import pytest

import stored
from shards import ClickHouses, Shards
from two_replicas import COLUMNS, rows


@pytest.fixture(params=["25.8"])
def engine_name(request):
    return request.param


def make(shards, server, path, replicas):
    """The table t, and a second replica of it on the same server."""
    for table, replica in zip(("t", "twin"), replicas, strict=True):
        engine = f"ReplicatedMergeTree('{path}', '{replica}')"
        server.query(f"CREATE TABLE {shards.table(table)} ({COLUMNS}) ENGINE = {engine} ORDER BY k")


def check_no_copy(shards):
    client, table = shards.client, shards.table("t")
    finding = client.request("POST", f"/v1/doctor/table?database={shards.database}&table=t").ok()["copies"]
    assert not finding["possible"] and "same ZooKeeper" in finding["message"], finding
    client.begin("x", copies=2).ok(201)
    client.write("x", f"INSERT INTO {table} FORMAT TSV", rows()).ok()
    assert "same name and ZooKeeper" in client.prepare("x").fails("MEMBER_UNAVAILABLE").error["message"]
    assert client.prepared("y", table, rows(), copies=2, copies_min=1)["copy"] is None
    client.commit("y").ok()
    assert shards.counts("t") == [100, 0]


@pytest.mark.slow
def test_an_auxiliary_zookeeper(start_shards):
    shards = start_shards(1, 2)
    path = f"/place/{shards.home.name}"
    with stored.opened(shards.store) as store:
        store.zk.ensure_path("/second")
    make(shards, shards.servers[0], path, "ab")
    make(shards, shards.servers[1], f"second:{path}", "cd")
    check_no_copy(shards)
    shards.query_all(
        f"CREATE TABLE {shards.table('shared')} ({COLUMNS}) "
        f"ENGINE = ReplicatedMergeTree('second:{path}-shared', '{{replica}}') ORDER BY k"
    )
    assert shards.client.prepared("z", shards.table("shared"), rows(), copies=2)["copy"]["node"] == "n2"


@pytest.mark.slow
@pytest.mark.parametrize("names", ["cd", "ba"])
def test_each_shard_has_its_own_zookeeper(lab, home, engine_name, names):
    """With "ba", the other ZooKeeper even has a replica with the owner's name."""
    root = f"/{home.name}-own"
    store = f"zookeeper:{lab.zookeeper.address}/{home.name}-shards"
    with stored.opened(store) as opened:
        opened.zk.ensure_path(root)
    clickhouses = ClickHouses(home / "servers", lab.zookeeper, engine_name, ordinary=True)
    config = clickhouses.servers[1].folder / "config.xml"
    config.write_text(config.read_text().replace("<zookeeper>", f"<zookeeper><root>{root}</root>", 1))
    with contextlib.ExitStack() as stack:
        stack.callback(clickhouses.stop)
        shards = Shards(clickhouses.start(), home, store)
        stack.callback(shards.close)
        shards.start_nodes()
        for server, replicas in zip(shards.servers, ("ab", names), strict=True):
            make(shards, server, f"/place/{home.name}", replicas)
        check_no_copy(shards)
