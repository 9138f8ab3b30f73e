# SPDX-License-Identifier: Apache-2.0
"""A store that outgrows its budget warns, lets go of what nobody can need, and at last refuses new ids."""

import re

import pytest

from clickhouse_http import ask
from old_data import listed
from old_store import await_rounds
from rest import Client, until
from sql_session import Session, insert, keys
from store_budget import EAGER, await_window, kinds, pass_hours, short_window, table  # noqa: F401
from tool import Tool

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
both_stores = pytest.mark.parametrize("store_name", ["zookeeper", "sqlite"])

PLAIN = "ENGINE = MergeTree ORDER BY k"  # it needs no claims


def committed(node, *statements, xid=None):
    session = Session(node).begin(xid)
    session.run(*statements, "COMMIT")
    return session


@pytest.mark.slow
def test_the_warning_comes_early_and_names_a_retention_that_fits(engine, start_node):
    table = engine.make("t", "k UInt64", PLAIN)
    node = start_node(engine, "zookeeper", store_bytes_budget="2MB", sink_retention_ms=1000)
    client = Client(node.url)
    assert b"budget" not in ask(node.url, "GET", "/ui/").body
    for key in range(12):
        committed(node, insert(table, key))
    await_rounds(node, 3)
    assert client.metrics("store_bytes")[0] < 40_000
    assert kinds(client) == {"sql": 12}
    fits = r"retention_ms = (\d+)h would fit"
    assert re.search(fits, node.log_tail(1000))
    assert re.search(fits, ask(node.url, "GET", "/ui/").body.decode())
    hours = int(re.search(fits, " ".join(Tool(node.url)("doctor").out.split()))[1])
    for retention, warns in ((hours, False), (hours + 5, True)):
        node.stop()
        node.options["retention_ms"] = f"{retention}h"
        node.start()
        await_rounds(node, 1)
        assert (b"budget" in ask(node.url, "GET", "/ui/").body) == warns


@both_stores
def test_only_ids_that_nobody_can_ask_for_go_early(engine, store_name, start_node):
    table = engine.make("t", "k UInt64", PLAIN)
    node = start_node(engine, store_name, **EAGER)
    client = Client(node.url)
    history = client.get("x").json["history_starts_ms"]
    plain = committed(node, insert(table, 1))
    Session(node).begin().run(insert(table, 0), "ROLLBACK")
    ask(node.url, body=insert(table, 2)).ok()
    alike = "n1-1-0123456789abcdef-7"
    ask(node.url, body=insert(table, 3), query_id=alike).ok()
    kept = {f"insert:{alike}"}
    for xid in ("mine", f"sql:{alike}", "copy.mine", *(f"{kind}:{'a' * 64}" for kind in ("rows", "token"))):
        kept.add(committed(node, xid=xid).xid)
    prepared = Session(node).begin()
    prepared.run(insert(table, 4))
    client.prepare(prepared.xid).ok()
    prepared.run("COMMIT")
    bound = Session(node).begin()
    client.rollback(bound.xid).ok()
    kept |= {prepared.xid, committed(node, insert(table, 5)).xid}  # the last commit

    pass_hours(node, 1)
    until(lambda: set(listed(client, branches=1)) == kept | {bound.xid}, client.list)
    plain.run("COMMIT")
    bound.run("ROLLBACK")
    pass_hours(node, 4)
    until(lambda: set(listed(client, branches=1)) == kept, client.list)
    node.stop()
    node.start()
    assert client.get("x").json["history_starts_ms"] == history
    ask(node.url, body=insert(table, 3), query_id=alike).ok()
    assert keys(engine, table) == [1, 2, 3, 4, 5]


@pytest.mark.slow
@both_stores
def test_a_record_outlasts_the_claim_of_its_job(engine, table, store_name, start_node):
    node = start_node(engine, store_name, **EAGER)
    client = Client(node.url)
    job = Session(node).begin()
    job.send(insert(table, 1), insert_deduplication_token="a").ok()
    job.run("COMMIT")
    for hours in (1, 4):
        other = committed(node, "SELECT 1")
        committed(node, insert(table, 1 + hours))
        node.stop()
        node.start()
        pass_hours(node, hours)
        until(lambda xid=other.xid: client.get(xid).status == 404)
    again = Session(node).begin()
    again.send(insert(table, 1), insert_deduplication_token="a").ok()
    again.run("COMMIT")
    assert client.get(again.xid).ok()["repeats"]["writes"][0]["earlier"] == job.xid


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("token", [False, True])
def test_a_batch_is_remembered_while_it_is_in_the_window(engine, table, start_node, token):
    node = start_node(engine, "zookeeper", **EAGER)
    client = Client(node.url)

    def ship(key, **more):
        ask(node.url, body=insert(table, key), **more, **({"insert_deduplication_token": key} if token else {})).ok()

    ship(1)
    ship(2, query_id="mine")
    committed(node, insert(table, 3), xid="last")
    before = kinds(client)
    engine.query(f"RENAME TABLE {table} TO {engine.table('away')}")
    engine.make("t", "k UInt64", "ENGINE = MergeTree ORDER BY k")
    pass_hours(node, 1)
    engine.query(f"DROP TABLE {table} SYNC")
    engine.query(f"RENAME TABLE {engine.table('away')} TO {table}")
    pass_hours(node, 4)
    assert kinds(client) == before
    ship(1)
    assert keys(engine, table) == [1, 2, 3]

    for key in range(4, 10):
        engine.query(insert(table, key))
    await_window(engine, 5)
    pass_hours(node, 16)
    until(lambda: kinds(client) == {"last": 1, "insert": 1}, lambda: kinds(client))
    ship(2, query_id="mine")
    assert keys(engine, table) == list(range(1, 10))


@pytest.mark.slow
@both_stores
def test_claims_go_with_their_ids_whatever_their_partitions(engine, store_name, start_node):
    """No partition gets a window of later blocks, but the table does."""
    family = f"ReplicatedMergeTree('/{engine.database}/t', 'a') PARTITION BY k ORDER BY k"
    table = engine.make("t", "k UInt64", f"ENGINE = {family} SETTINGS {short_window(6)}")
    node = start_node(engine, store_name, store_bytes_budget="10kB", sink_retention_ms=1000)
    client = Client(node.url)
    jobs = [f"INSERT INTO {table} VALUES ({key}), ({key + 1}), ({key + 2})" for key in range(0, 36, 3)]
    for job in jobs:
        committed(node, job)
    await_window(engine, 6)
    pass_hours(node, 1)
    until(lambda: kinds(client)["sql"] == 2, lambda: kinds(client))
    assert 6 <= kinds(client)["part"] <= 8
    committed(node, *jobs[-2:])
    assert keys(engine, table) == list(range(36))


@pytest.mark.slow
def test_a_full_store_takes_no_claims_that_it_could_not_remove(start_shards):
    shards = start_shards(2, 1, store_bytes_max="200kB")
    table, node = shards.make("t", "k UInt32", engine="ReplicatedMergeTree"), shards.nodes[0]
    client, count = Client(node.url), 0
    committed(node, insert(table, 1))
    while client.begin(f"fill-{count}", meta="x" * 10_000).status == 201:
        client.commit(f"fill-{count}").ok()
        count += 1
    full = Session(node).begin()
    full.run(insert(table, 2))
    assert b"store_bytes_max" in full.send("COMMIT").body
    committed(node, insert(shards.table("t_local"), 4))
    assert shards.counts("t_local") == [1, 1]


@both_stores
def test_a_full_store_refuses_only_new_ids(engine, table, store_name, start_node):
    node = start_node(engine, store_name, store_bytes_max="200kB", sink_retention_ms=1000, implicit_transactions="true")
    client = Client(node.url)
    client.written("open", table, b"1\n")
    ask(node.url, body=insert(table, 2), query_id="early").ok()
    count = 0
    while (answer := client.begin(f"fill-{count}", meta="x" * 10_000)).status == 201:
        client.commit(f"fill-{count}").ok()
        count += 1
        assert count < 25
    assert count > 5
    assert b"store_bytes_max" in answer.fails("BUSY").body
    node.stop()
    node.options["store_bytes_max"] = "150kB"
    node.start()
    until(lambda: client.metrics("store_bytes"))
    client.begin("after-a-restart").fails("BUSY")
    refused = ask(node.url, body=insert(table, 0), query_id="late")
    assert (refused.status, b"store_bytes_max" in refused.body) == (503, True)

    client.begin("open").ok(200)
    client.begin("receipts.1", meta={"receipts_of": "open"}).ok(201)
    client.commit("open").ok()
    client.begin("open").fails("WRONG_STATE")
    ask(node.url, body=insert(table, 2), query_id="early").ok()
    committed(node, insert(table, 3))
    ask(node.url, body=insert(table, 4)).ok()
    client.request("PUT", client.path("s"), b'{"sink": "s", "epoch": 1}', {"X-Chxa-Retention": "checkpoint"}).ok(201)
    client.commit("s").ok()
    assert keys(engine, table) == [1, 2, 3, 4]
    assert "new ids are refused" in " ".join(Tool(node.url)("doctor", exit=7).out.split())

    pass_hours(node, 8 * 24)
    client.begin("at-last").ok(201)
