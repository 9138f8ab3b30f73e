# SPDX-License-Identifier: Apache-2.0
"""The claims and tokens that 0.9.0 has stored stop their repeats after the upgrade."""

import pytest

import released
from clickhouse_http import ask
from jobs import Job
from sql_session import keys

RELEASE = "9bb90780"
REPLICATED = "ENGINE = ReplicatedMergeTree('/claims/{database}/{table}', 'r') PARTITION BY k % 2 ORDER BY k"
WINDOW = "ENGINE = MergeTree ORDER BY k SETTINGS non_replicated_deduplication_window = 9"
REPEAT = "looks like a repeat"


def send(node, table, rows, **settings):
    return ask(node.url, body=f"INSERT INTO {table} VALUES {rows}", implicit_transaction=1, **settings)


@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite")])
def test_the_claims_of_parts(engine, node_of):
    node, table = node_of(engine), engine.make("t", "k UInt32", REPLICATED)
    node.run(RELEASE)
    for rows in "(1)", "(2), (3)":
        send(node, table, rows).ok()
    node.run()
    send(node, table, "(1)").ok()
    assert REPEAT.encode() in send(node, table, "(2), (3)").body
    assert keys(engine, table) == [1, 2, 3]
    engine.query(f"TRUNCATE TABLE {table}")
    for rows in "(1)", "(2), (3)":
        send(node, table, rows).ok()
    assert keys(engine, table) == [1, 2, 3]


@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite"), ("26.12", "sqlite")])
@pytest.mark.parametrize("definition", [REPLICATED, WINDOW], ids=["replicated", "window"])
def test_tokens(engine, node_of, definition):
    node, table = node_of(engine), engine.make("t", "k UInt32, at DateTime64(6) MATERIALIZED now64(6)", definition)

    def job():
        return Job(node, "http", engine.database, user="default", insert_deduplication_token="b").run("BEGIN")

    node.run(RELEASE)
    send(node, table, "(1), (2)", insert_deduplication_token="a").ok()
    job().run(f"INSERT INTO {table} VALUES (3)", "COMMIT")
    node.run()
    send(node, table, "(1), (2)", insert_deduplication_token="a").ok()
    job().run(f"INSERT INTO {table} VALUES (3)").fails("COMMIT", REPEAT)
    assert keys(engine, table) == [1, 2, 3]
    engine.query(f"TRUNCATE TABLE {table}")
    for _ in range(2):
        send(node, table, "(1), (2)", insert_deduplication_token="a").ok()
    assert keys(engine, table) == [1, 2]


@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite")])
def test_a_shard_of_that_release_names_no_claims(engine_name, store_name, start_shards):
    shards = start_shards()
    shards.nodes[1].stop()
    shards.nodes[1].__class__ = released.kind(RELEASE)
    shards.nodes[1].start()
    plain, replicated = shards.make("plain", "k UInt32"), shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    send(shards.nodes[0], plain, "(1), (2)").ok()
    reply = send(shards.nodes[0], replicated, "(1), (2)")
    assert (reply.status, b"older chxad" in reply.body) == (503, True)
    assert (shards.counts("plain_local"), shards.counts("t_local")) == ([1, 1], [0, 0])


@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite")])
def test_a_root_of_that_release_stores_no_repeat(engine_name, store_name, start_shards):
    """It asks its members about a token, by a route that they no longer have."""
    shards = start_shards()
    root = shards.nodes[0]
    root.stop()
    root.__class__ = released.kind(RELEASE)
    root.start()
    table = shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    assert [send(root, table, "(1), (2)").status for _ in range(2)] == [200, 422]
    assert send(root, table, "(3), (4)", insert_deduplication_token="a").status == 503
    assert shards.counts("t_local") == [1, 1]
