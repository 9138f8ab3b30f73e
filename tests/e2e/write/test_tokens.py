# SPDX-License-Identifier: Apache-2.0
"""With insert_deduplication_token, an implicit transaction stores as often as a direct INSERT."""

import pytest

from callers import PLAIN, engine, insert, new_name, node, refused  # noqa: F401
from clickhouse_http import ask
from rest import at_once

pytestmark = [pytest.mark.versions, pytest.mark.usefixtures("only_26")]

WINDOW = "SETTINGS non_replicated_deduplication_window = 2"
ASYNC = {"async_insert": 1}
# A step is a token, with more parameters or other rows; or a statement.
STORIES = {
    "repeats": ["a", "a", "b", "a", "b"],
    "other rows": ["a", ("a", {"rows": b"2\n"})],
    "truncated": ["a", "b", "TRUNCATE TABLE {t}", "a", "b", "a"],
    "merged": ["a", "b", "OPTIMIZE TABLE {t} FINAL", "a"],
    "switched off": ["a", ("a", {"insert_deduplicate": 0, "deduplicate_insert": "disable"}), "a"],
    "asynchronous": [("a", ASYNC), ("a", ASYNC), ("a", ASYNC | {"rows": b"2\n"}), ("b", ASYNC)],
    "asynchronous, switched off": [("a", ASYNC | {"insert_deduplicate": 0, "deduplicate_insert": "disable"})] * 2,
}


def counts(way, engine, node, definition, steps):
    table = engine.make(new_name(), "k UInt8", definition.replace("{path}", f"/tokens/{engine.database}/{new_name()}"))
    knows = engine.value("SELECT count() FROM system.settings WHERE name = 'deduplicate_insert'") == "1"
    found = []
    for step in steps:
        token, more = (step, {}) if isinstance(step, str) else step
        more = {name: value for name, value in more.items() if knows or name != "deduplicate_insert"}
        if "{t}" in token:
            engine.query(token.format(t=table))
        else:
            parameters = {"rows": b"1\n", "user": "ann", "insert_deduplication_token": token, **more}
            insert(way, engine, node, f"INSERT INTO {table} FORMAT TSV", **parameters).ok()
        found.append(engine.count(table))
    return found


@pytest.mark.parametrize(
    "definition",
    [
        pytest.param(PLAIN, id="none", marks=pytest.mark.slow),
        pytest.param(f"{PLAIN} {WINDOW}", id="window"),
        pytest.param("ENGINE = ReplicatedMergeTree('{path}', 'r') ORDER BY k", id="replicated", marks=pytest.mark.slow),
    ],
)
def test_as_often_as_directly(engine, node, definition):
    stories = STORIES | ({"window has moved": ["a", "b", "c", "a", "c"]} if WINDOW in definition else {})
    for name, steps in stories.items():
        assert counts("implicit", engine, node, definition, steps) == counts(
            "direct", engine, node, definition, steps
        ), name


def test_wherever_the_token_stands(engine, node):
    table = engine.make("t", "k UInt8", f"{PLAIN} {WINDOW}")
    ask(node.url, body="SET insert_deduplication_token = 'a'", session_id="token").ok()
    ask(node.url, body=f"INSERT INTO {table} SETTINGS insert_deduplication_token = 'a' VALUES (1)").ok()
    ask(node.url, body=f"INSERT INTO {table} VALUES (1)", session_id="token").ok()
    ask(node.url, body=f"INSERT INTO {table} VALUES (1)", insert_deduplication_token="a", query_id=new_name()).ok()
    assert engine.count(table) == 1
    reply = insert(
        "clickhouse", engine, node, f"INSERT INTO {table} SETTINGS insert_deduplication_token = 'a' VALUES (1)"
    )
    refused(reply, "give the write an id")


@pytest.mark.slow
def test_partitions(engine, node):
    table = engine.make("t", "k UInt8", f"ENGINE = MergeTree PARTITION BY k ORDER BY k {WINDOW}0")

    def send(rows):
        return ask(node.url, body=f"INSERT INTO {table} VALUES {rows}", insert_deduplication_token="a")

    send("(1), (2)").ok()
    send("(1), (2)").ok()
    refused(send("(2), (3)"), "New rows need a new one")
    engine.query(f"ALTER TABLE {table} DROP PARTITION 1")
    refused(send("(1), (2)"), "looks like a repeat")
    assert engine.count(table) == 1
    engine.query(f"DROP TABLE {table} SYNC")
    engine.make("t", "k UInt8", f"ENGINE = MergeTree PARTITION BY k ORDER BY k {WINDOW}0")
    engine.query(f"INSERT INTO {table} VALUES (1), (2)")
    send("(1), (2)").ok()
    assert engine.count(table) == 4


@pytest.mark.slow
def test_at_once_after_a_restart(engine, node):
    table, behind = engine.make("t", "k UInt8", f"{PLAIN} {WINDOW}"), engine.make("u", "k UInt8", f"{PLAIN} {WINDOW}")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {behind} AS SELECT k FROM {table}")

    def send(number=0):
        return ask(
            node.url, body=f"INSERT INTO {table} VALUES (1)", insert_deduplication_token="a", query_id=f"q{number}"
        )

    assert {reply.status for reply in at_once(6, send)} <= {200, 503}
    node.kill()
    node.start()
    send(7).ok()
    assert (engine.count(table), engine.count(behind)) == (1, 1)


@pytest.mark.slow
def test_at_another_replica_and_over_shards(start_shards):
    shards = start_shards(2, 2, implicit_transactions="true")
    table = shards.make("t", "k UInt8", engine="ReplicatedMergeTree")
    local = shards.table("t_local")
    for target, rows, expected in ((table, "(0), (1)", [1, 1, 1, 1]), (local, "(2)", [2, 2, 1, 1])):
        for one in (shards.nodes[0], shards.nodes[0], shards.nodes[1]):
            ask(one.url, body=f"INSERT INTO {target} VALUES {rows}", insert_deduplication_token=target).ok()
            shards.query_all(f"SYSTEM SYNC REPLICA {local}")
        assert shards.counts("t_local") == expected
