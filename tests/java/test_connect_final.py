# SPDX-License-Identifier: Apache-2.0
"""Seeded change events into generated tables. Each table gets the warning, or shows the source under FINAL.

The events are PostgreSQL's by default: an update has no old row, and a delete has only its key. Some come twice.
"""

import random
import re

import pytest

from conftest import OUT
from connect_driver import Connect, connect  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

DEBEZIUM = {"sink.envelope": "debezium"}
KEY = ("shop", "id")
CLEANUP = "SETTINGS allow_experimental_replacing_merge_with_cleanup = 1"
# In the order in which the warning looks at them: its words, some ways inside of the promise, and some outside.
CLAUSES = {
    "engine": (
        "its ENGINE",
        ["_version, is_deleted"],
        ["_version", "status, is_deleted", ""],
    ),
    "order": (
        "its ORDER BY",
        ["(shop, id)", "(id, shop)"],
        ["(status, shop, id)", "(shop, id, status)", "(shop, id, _version)", "(shop, intDiv(id, 2))", "id"],
    ),
    "partition": (
        "its PARTITION BY",
        ["", "PARTITION BY shop", "PARTITION BY (shop, id % 3)", "PARTITION BY shop > length(' TTL born ')"],
        ["PARTITION BY born", "PARTITION BY (shop, status)", "PARTITION BY parity"],
    ),
    "ttl": (
        "it has a TTL",
        [("", ""), ("COMMENT 'no TTL here'", "")],
        [("TTL toDate(born) + INTERVAL 1 DAY", ""), ("", "TTL toDate(born) + INTERVAL 1 DAY")],
    ),
}


def definition(engine, order, partition, ttl):
    columns = (
        f"shop UInt8, id UInt8, born UInt16, status UInt8, note String {ttl[0]}, _version UInt64, is_deleted UInt8, "
        "parity UInt8 MATERIALIZED status % 2"
    )
    return f"({columns}) ENGINE = ReplacingMergeTree({engine}) {partition} ORDER BY {order} {ttl[1]} {CLEANUP}"


def shape(chance, outside=(), **given):
    """Returns a definition, and the words of its warning or None."""
    chosen = {name: chance.choice(ways[2 if name in outside else 1]) for name, ways in CLAUSES.items()}
    words = next((ways[0] for name, ways in CLAUSES.items() if name in outside or name in given), None)
    return definition(**{**chosen, **given}), words


def story(chance):
    """Returns the events, and the source's rows after them."""
    source, events = {}, []
    for lsn in range(1, 121):
        key = (chance.randint(1, 2), chance.randint(1, 10))
        fields = dict(zip(KEY, key, strict=True))
        event = {"source": {"lsn": lsn}, "test.key": fields}
        if key in source and chance.random() < 0.3:
            del source[key]
            events.append({**event, "op": "d", "before": {**fields, "born": 0, "status": 0, "note": ""}})
            continue
        born = source[key]["born"] if key in source else chance.randint(1, 2)
        row = {**fields, "born": born, "status": chance.randint(1, 3), "note": f"note {lsn}"}
        events.append({**event, "op": "u" if key in source else "c", "after": row})
        source[key] = row
    return events, [[str(value) for value in row.values()] for _, row in sorted(source.items())]


def load(sink, nodes, events):
    """In several commits, of which the third has old events. Returns the warnings, as (table, reason)."""
    log = OUT / "driver.log"
    before = log.stat().st_size
    task = sink.start(nodes, {**DEBEZIUM, "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead"})
    for first, end in (0, 40), (40, 80), (20, 50), (80, 120):
        sink.append(events[first:end])
        task.finish()
    task.send("kill")
    text = log.read_bytes()[before:].decode()
    return re.findall(r"FINAL may not show the source in `\w+`\.`(\w+)`: (.*)", text)


def finals(engine, name):
    """As the table is, within its partitions, and after a cleanup."""
    select = f"SELECT shop, id, born, status, note FROM {engine.table(name)} FINAL ORDER BY ALL"
    found = [engine.rows(select), engine.rows(f"{select} SETTINGS do_not_merge_across_partitions_select_final = 1")]
    engine.query(f"OPTIMIZE TABLE {engine.table(name)} FINAL CLEANUP")
    return [*found, engine.rows(select)]


def check(warnings, expected):
    """expected: by table, the words of its one warning, or None."""
    assert sorted(name for name, _ in warnings) == sorted(name for name, words in expected.items() if words)
    assert all(reason.startswith(expected[name]) for name, reason in warnings), (warnings, expected)


@pytest.mark.sample(1)
@pytest.mark.parametrize("seed", range(4))
def test_targets_of_views(engine, node, connect, seed):  # noqa: F811
    chance = random.Random(seed)
    shapes = [shape(chance) for _ in range(4)]
    shapes += [shape(chance, chance.sample(list(CLAUSES), 2)) for _ in range(2)]
    shapes += [shape(chance, **{name: ways[2][seed % len(ways[2])]}) for name, ways in CLAUSES.items()]
    shapes.append((shape(chance)[0], "its view has a WHERE"))
    engine.query(f"CREATE TABLE {engine.table('t')} {shape(chance)[0]}")
    expected = {"t": None}
    for number, (text, words) in enumerate(shapes):
        name = f"target{number}"
        where = "WHERE status != 1" if number == len(shapes) - 1 else ""
        engine.query(f"CREATE TABLE {engine.table(name)} {text}")
        engine.query(
            f"CREATE MATERIALIZED VIEW {engine.table(f'v{number}')} TO {engine.table(name)} "
            f"AS SELECT * FROM {engine.table('t')} {where}"
        )
        expected[name] = words
    events, source = story(chance)
    # Refusals protect some of these targets, and would keep the deletes from all the others.
    rows = {}
    for event in events:
        key = tuple(event["test.key"].values())
        rows[key] = event.get("after") or rows[key]
        if event["op"] == "d":
            event["before"] = rows[key]
    check(load(connect, node, events), expected)
    assert connect.dead() == {}
    for name in (name for name, words in expected.items() if words is None):
        assert finals(engine, name) == [source] * 3, name


@pytest.mark.sample(2)
@pytest.mark.parametrize("seed", range(12))
def test_the_table_itself(engine, node, connect, seed):  # noqa: F811
    chance = random.Random(seed)
    text, words = shape(chance, [list(CLAUSES)[seed // 2 % 4]] if seed % 2 else [])
    if "ORDER BY id" in text or "intDiv" in text:  # two rows under one key would stop the task
        text, words = shape(chance, order="(shop, id, status)")
    engine.query(f"CREATE TABLE {engine.table('t')} {text}")
    events, source = story(chance)
    check(load(connect, node, events), {"t": words})
    assert words or (finals(engine, "t"), connect.dead()) == ([source] * 3, {})


@pytest.mark.slow
@pytest.mark.parametrize("outside", [[], ["partition"]], ids=["inside", "outside"])
def test_the_table_of_the_shards(shards, jars, outside):
    chance = random.Random(1)
    text, words = shape(chance, outside)
    shards.query_all(f"CREATE TABLE {{db}}.t_local {text}")
    shards.query_all("CREATE TABLE {db}.t AS {db}.t_local ENGINE = Distributed(all, {db}, t_local, shop - 1)")
    events, source = story(chance)
    sink = Connect(jars["connect"], shards.database)
    try:
        check(load(sink, shards.nodes, events), {"t_local": words})
    finally:
        sink.send("reset")
    first, second = (finals(engine, "t_local") for engine in shards.engines)
    assert ([a + b for a, b in zip(first, second, strict=True)] == [source] * 3) == (words is None)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("key", "clauses", "words"),
    [
        (None, "ReplacingMergeTree(_version, is_deleted)", "its ORDER BY cannot be compared"),
        ("7", "ReplacingMergeTree(_version, is_deleted)", "its ORDER BY cannot be compared"),
        ({"id": 7}, "MergeTree", "its ENGINE"),
    ],
    ids=["no key", "a single value", "a log"],
)
def test_other_reasons(engine, node, connect, key, clauses, words):  # noqa: F811
    engine.make("t", "id UInt8, _version UInt64, is_deleted UInt8", f"ENGINE = {clauses} ORDER BY id")
    events = [{"op": "u", "after": {"id": 7}, "source": {"lsn": lsn}, "test.key": key} for lsn in range(120)]
    check(load(connect, node, events), {"t": words})


@pytest.mark.slow
def test_a_ttl_that_is_added_later(engine, node, connect):  # noqa: F811
    table = engine.table("t")
    chance = random.Random(1)
    engine.query(f"CREATE TABLE {table} {shape(chance)[0]}")
    events = [event for event in story(chance)[0] if event["op"] != "d"]
    log = OUT / "driver.log"
    before = log.stat().st_size
    connect.append(events[:5])
    task = connect.start(node, DEBEZIUM)
    task.finish()
    assert b"FINAL may not" not in log.read_bytes()[before:]
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN note String TTL toDate(born) + INTERVAL 100 YEAR")
    connect.append(events[5:])
    task.finish()
    assert log.read_bytes()[before:].count(b": it has a TTL") == 1
