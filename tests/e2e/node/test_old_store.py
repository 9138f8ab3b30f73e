# SPDX-License-Identifier: Apache-2.0
"""The upkeep of a store that is a year old reads only what is due."""

import pytest

import stored
from old_store import (
    HOUR_MS,
    YEAR_MS,
    add_names,
    add_records,
    await_rounds,
    bytes_per_round,
    bytes_read,
    metered,
    set_age,
)
from rest import Client, until

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
both_stores = pytest.mark.parametrize("store_name", ["zookeeper", "sqlite"])
WEEK_MS = 7 * 24 * HOUR_MS
COLUMNS = "n UInt64"
DEFINITION = "ENGINE = MergeTree ORDER BY n"


@pytest.fixture
def node(engine, store_name, start_node):
    with metered(start_node(engine, store_name)) as node:
        yield node


def all_sinks(client):
    names, page = [], {}
    while True:
        answer = client.sinks(limit=100, **page).ok().json
        names += [sink["sink"] for sink in answer["sinks"]]
        if not answer["next"]:
            return names
        page = {"page": answer["next"]}


@pytest.mark.slow
@both_stores
@pytest.mark.parametrize("count", [2000, pytest.param(20_000, marks=pytest.mark.slow)])
def test_names_cost_a_round_nothing(node, store_name, count):
    client = Client(node.url)
    without = bytes_per_round(node)
    with stored.opened(node.store) as store:
        names = add_names(store, count)
        before = bytes_read(node)
        set_age(store, YEAR_MS)
        await_rounds(node, 3)
        once = bytes_read(node) - before
        assert once < 600 * count
        if store_name == "zookeeper":
            assert store.zk.get_children(f"{store.base}/by-sink") == []
    with_names = min(bytes_per_round(node) for _ in range(2))  # a busy machine may add part of a round
    print(f"{count} names: {with_names:.0f} bytes a round, {without:.0f} without them, {once} once")
    assert with_names <= 2 * without

    before = bytes_read(node)
    assert all_sinks(client) == names
    assert 100 * count < bytes_read(node) - before < 600 * count
    client.begin("late", sink="once:z", epoch=1).ok(201)
    assert client.sinks(prefix="once:z").ok()["sinks"]
    assert client.sink(names[0]).ok()["checkpoint"]


@pytest.mark.slow
@both_stores
def test_a_retired_sink_goes_when_it_is_due(engine, store_name, start_node):
    node = start_node(engine, store_name, sink_retention_ms=1000)
    client = Client(node.url)

    def epochs(*names):
        await_rounds(node, 3)
        return [client.sink(name).ok()["epoch"] for name in names]

    with stored.opened(node.store) as store:
        due = add_names(store, 120, "due", forgotten_age_ms=5)
        later = add_names(store, 220, "later", forgotten_age_ms=YEAR_MS - 24 * HOUR_MS)
        set_age(store, YEAR_MS)
        assert epochs(*due, *later) == [0] * 120 + [1] * 220
        for name in ("retired", "revived", "once:used"):
            client.begin(name, sink=name, epoch=7).ok(201)
            client.commit(name).ok()
        for name in ("retired", "revived"):
            client.forget_sink(name).ok()
        client.recover("revived", 8).ok()
        set_age(store, YEAR_MS + WEEK_MS - 600_000)
        assert epochs("retired", *later) == [7] + [0] * 220
        set_age(store, YEAR_MS + WEEK_MS + HOUR_MS)
        assert epochs("retired", "revived", "once:used") == [0, 8, 7]
        if store_name == "zookeeper":
            until(lambda: not any(store.zk.get_children(f"{store.base}/{index}") for index in ("retired", "by-sink")))


@pytest.mark.slow
@pytest.mark.parametrize("store_name", ["zookeeper"])
def test_a_crowded_span_is_listed_once(node):
    client = Client(node.url)
    client.begin("job").ok(201)
    client.commit("job").ok()
    with stored.opened(node.store) as store:
        add_records(store, "job", range(1, 5001))
        await_rounds(node)
        before = bytes_read(node)
        set_age(store, YEAR_MS)
    until(lambda: client.metrics("store_records") == [0], pause=0.5)
    assert bytes_read(node) - before < 1600 * 5000  # the names for each page would add 1500


def test_the_size_is_estimated_from_samples(engine, table, start_node):
    """A few large records among many small ones, which this process has not written."""
    node = start_node(engine, "zookeeper", sink_retention_ms=1000)
    client = Client(node.url)
    client.written("small", table, b"1\n")
    client.written("large", table, b"1\n", meta="x" * 1000)
    for xid in ("small", "large"):
        client.commit(xid).ok()
    node.stop()  # or it would sample old spans that are still being filled
    with stored.opened(node.store) as store:
        add_records(store, "small", range(1, 20 * HOUR_MS, 90_000))
        add_records(store, "large", range(24 * HOUR_MS - 100, 24 * HOUR_MS))
        set_age(store, 24 * HOUR_MS)
        small, large = (
            len(store.text(xid)) + store.zk.exists(f"{store.path(xid)}/writes").dataLength + 3 * 390
            for xid in ("small", "large")
        )
    node.start()
    await_rounds(node, 6)
    assert client.metrics("store_bytes") == [pytest.approx(800 * small + 100 * large, rel=0.1)]
    assert client.metrics("store_forecast_bytes") == [pytest.approx(7 * (800 * small + 100 * large), rel=0.1)]
