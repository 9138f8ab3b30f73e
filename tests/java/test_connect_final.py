# SPDX-License-Identifier: Apache-2.0
"""Debezium's events into mirrors of many shapes. Each one shows the source under FINAL, or the task stops."""

import itertools
import random

import pytest

from connect_driver import DEAD_LETTERS, Connect, connect  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

DEBEZIUM = {"sink.envelope": "debezium"}
TOLERANT = {**DEBEZIUM, **DEAD_LETTERS}
COLUMNS = (
    "shop UInt8, id UInt8, born UInt16, status UInt8, note String, _version UInt64, is_deleted UInt8, "
    "parity UInt8 MATERIALIZED status % 2"
)
MIRROR = "ENGINE = ReplacingMergeTree(_version, is_deleted)"
CLEANUP = "SETTINGS allow_experimental_replacing_merge_with_cleanup = 1"
BY_KEY = ["ORDER BY (id, shop)", "PARTITION BY shop > length(' PARTITION BY born ') ORDER BY (shop, id)"]
ORDERS = ["(shop, id)", "(status, shop, id)", "(shop, id, status)", "(shop, id, parity)"]
PARTITIONS = ["", "PARTITION BY born", "PARTITION BY (shop, status)", "PARTITION BY parity"]
SHAPES = [f"{partition} ORDER BY {order}" for order, partition in itertools.product(ORDERS, PARTITIONS)]


def story(seed, *, has_old_rows, has_deletes=True):
    """Returns PostgreSQL's events, and the source's rows after them. No update changes born."""
    chance, source, events = random.Random(seed), {}, []
    for lsn in range(1, 121):
        key = (chance.randint(1, 2), chance.randint(1, 10))
        fields = {"shop": key[0], "id": key[1]}
        event, old = {"source": {"lsn": lsn}, "test.key": fields}, source.pop(key, None)
        if old and has_deletes and chance.random() < 0.3:
            only_key = {**fields, "born": 0, "status": 0, "note": ""}
            events.append({**event, "op": "d", "before": old if has_old_rows else only_key})
            continue
        born = old["born"] if old else chance.randint(1, 2)
        source[key] = {**fields, "born": born, "status": chance.randint(1, 3), "note": f"note {lsn}"}
        before = old if has_old_rows else None
        events.append({**event, "op": "u" if old else "c", "before": before, "after": source[key]})
    return events, [[str(value) for value in row.values()] for _, row in sorted(source.items())]


def load(sink, nodes, events, options=None):
    """In several commits, of which the third has events that Debezium sends again."""
    task = sink.start(nodes, {**DEBEZIUM, **(options or {})})
    for first, end in (0, 40), (40, 80), (20, 80), (80, 120):
        sink.append(events[first:end])
        task.finish()
    task.send("kill")


def finals(engine, name):
    """As the table is, within its partitions, and after a cleanup."""
    select = f"SELECT shop, id, born, status, note FROM {engine.table(name)} FINAL ORDER BY ALL"
    found = [engine.rows(select), engine.rows(f"{select} SETTINGS do_not_merge_across_partitions_select_final = 1")]
    engine.query(f"OPTIMIZE TABLE {engine.table(name)} FINAL CLEANUP")
    return [*found, engine.rows(select)]


def make(engine, name, clauses, where=""):
    table = engine.make(name, COLUMNS, f"{MIRROR} {clauses} {CLEANUP}")
    if name != "t":
        view = engine.table(f"to_{name}")
        engine.query(f"CREATE MATERIALIZED VIEW {view} TO {table} AS SELECT * FROM {engine.table('t')} {where}")
    return table


def failure(sink, node, events, options=None):
    """The task must stop, even though it has a dead letter queue."""
    sink.append(events)
    task = sink.start(node, {**TOLERANT, **(options or {})})
    text = task.failure()
    task.send("kill")
    assert sink.dead() == {}
    return text


def pasted(message):
    """The option that the message ends with."""
    return dict([message.rsplit(" set ", 1)[1].split()[0].split("=")])


@pytest.mark.sample(3)
@pytest.mark.parametrize("clauses", SHAPES)
def test_old_rows_are_deleted(engine, node, connect, clauses):  # noqa: F811
    make(engine, "t", clauses)
    events, source = story(SHAPES.index(clauses), has_old_rows=True)
    load(connect, node, events)
    assert finals(engine, "t") == [source] * 3


@pytest.mark.sample(2)
@pytest.mark.parametrize("clauses", SHAPES[2::4])
def test_target_of_a_view(engine, node, connect, clauses):  # noqa: F811
    """Only the target needs the delete of the old row, and it must do no harm in the table."""
    make(engine, "t", BY_KEY[1])
    make(engine, "target", clauses)
    events, source = story(1, has_old_rows=True)
    load(connect, node, events)
    assert finals(engine, "t") + finals(engine, "target") == [source] * 6


@pytest.mark.sample(1)
@pytest.mark.parametrize("clauses", [SHAPES[0], SHAPES[1], SHAPES[6]])
@pytest.mark.parametrize("where", ["status != 2", "parity = 1"])
def test_rows_that_leave_a_view(engine, node, connect, clauses, where):  # noqa: F811
    make(engine, "t", BY_KEY[0])
    make(engine, "target", clauses, f"WHERE {where}")
    events, source = story(10, has_old_rows=True)
    load(connect, node, events)
    assert finals(engine, "t") == [source] * 3
    assert finals(engine, "target") == [[row for row in source if row[3] != "2"]] * 3


@pytest.mark.slow
def test_a_view_that_needs_old_rows(engine, node, connect):  # noqa: F811
    """An update passes once the column is said to never change. A delete with only the key never does."""
    make(engine, "t", BY_KEY[0])
    make(engine, "target", BY_KEY[0], "WHERE born = 1")
    events, source = story(3, has_old_rows=False, has_deletes=False)
    option = pasted(failure(connect, node, events))
    assert option == {"sink.immutable.columns": "born"}
    task = connect.start(node, {**DEBEZIUM, **option})
    task.finish()
    task.send("kill")
    assert finals(engine, "target") == [[row for row in source if row[2] == "1"]] * 3
    delete = next(event for event in story(4, has_old_rows=False)[0] if event["op"] == "d")
    assert "the delete lacks born, on which a view's WHERE depends" in failure(connect, node, [delete], option)


@pytest.mark.sample(1)
@pytest.mark.parametrize("clauses", BY_KEY)
def test_mirror_by_the_key_needs_no_old_rows(engine, node, connect, clauses):  # noqa: F811
    make(engine, "t", clauses)
    events, source = story(2, has_old_rows=False)
    load(connect, node, events)
    assert finals(engine, "t") == [source] * 3


@pytest.mark.sample(2)
@pytest.mark.parametrize("name", ["t", "target"])
@pytest.mark.parametrize(
    "clauses", ["PARTITION BY born ORDER BY (shop, id)", "ORDER BY (born, shop, id)", "ORDER BY (shop, id, born % 2)"]
)
def test_update_without_its_old_row(engine, node, connect, name, clauses):  # noqa: F811
    """The task commits the events before it. With the option of the message, it continues there."""
    for each, its in {"t": BY_KEY[0], name: clauses}.items():
        make(engine, each, its)
    events, source = story(3, has_old_rows=False, has_deletes=False)
    message = failure(connect, node, events)
    assert "REPLICA IDENTITY FULL" in message and f".`{name}` depends on [born]" in message
    assert engine.count(engine.table(name)) == [event["op"] for event in events].index("u")
    assert pasted(message) == {"sink.immutable.columns": "born"}
    connect.start(node, {**DEBEZIUM, **pasted(message)}).finish()
    assert finals(engine, name) == [source] * 3


def test_delete_without_its_partition(engine, node, connect):  # noqa: F811
    """It would go into the partition 0, also if the column never changes."""
    table = make(engine, "t", "PARTITION BY born ORDER BY (shop, id)")
    events, _ = story(4, has_old_rows=False)
    events = events[: [event["op"] for event in events].index("d") + 1]
    message = failure(connect, node, events, {"sink.immutable.columns": "born"})
    assert f"offset {len(events) - 1} of t-0: the delete lacks born, on which the table's PARTITION BY" in message
    assert engine.query(f"SELECT max(_version), max(is_deleted) FROM {table}") == f"{len(events) - 1}\t0\n"


@pytest.mark.sample(2)
@pytest.mark.parametrize("name", ["t", "target"])
@pytest.mark.parametrize("order", ["born", "id", "(shop, intDiv(id, 2))"])
def test_order_without_the_key(engine, node, connect, name, order):  # noqa: F811
    """The first event is refused. A table without the mark keeps the latest row of each group."""
    for each, its in {"t": BY_KEY[0], name: f"ORDER BY {order}"}.items():
        table = make(engine, each, its)
    events = story(5, has_old_rows=True)[0][:1]
    assert f".`{name}` lacks a column of the primary key" in failure(connect, node, events)
    assert engine.count(engine.table("t")) == 0
    engine.query(f"CREATE OR REPLACE TABLE {table} ({COLUMNS}) ENGINE = ReplacingMergeTree(_version) ORDER BY {order}")
    connect.start(node, DEBEZIUM).finish()
    assert engine.count(table) == 1


@pytest.mark.sample(1)
@pytest.mark.parametrize("key", [None, "7"], ids=["no key", "a single value"])
def test_key_without_fields(engine, node, connect, key):  # noqa: F811
    make(engine, "t", "ORDER BY (shop, id)")
    events, source = story(6, has_old_rows=True)
    message = failure(connect, node, [{**event, "test.key": key} for event in events])
    assert "the record's key names no fields" in message and pasted(message) == {"sink.immutable.columns": "shop,id"}
    connect.start(node, {**DEBEZIUM, **pasted(message)}).finish()
    assert finals(engine, "t") == [source] * 3


@pytest.mark.sample(1)
@pytest.mark.parametrize("column", ["loaded", "_version"])
def test_partition_that_no_field_decides(engine, node, connect, column):  # noqa: F811
    """A delete would go into another partition than its row."""
    engine.make("t", f"{COLUMNS}, loaded DateTime DEFAULT now()", f"{MIRROR} PARTITION BY {column} ORDER BY (shop, id)")
    assert f"depends on [{column}]" in failure(connect, node, story(7, has_old_rows=True)[0][:1])


@pytest.mark.slow
def test_move_without_a_position(engine, node, connect):  # noqa: F811
    """The delete and the new row would have one version, in two partitions."""
    make(engine, "t", "PARTITION BY status ORDER BY (shop, id)")
    events = [{**event, "source": {}} for event in story(8, has_old_rows=True)[0]]
    assert "the event has no position" in failure(connect, node, events)


@pytest.mark.slow
def test_the_table_of_the_shards(shards, jars):
    shards.query_all(f"CREATE TABLE {{db}}.t_local ({COLUMNS}) {MIRROR} {SHAPES[2]} {CLEANUP}")
    shards.query_all("CREATE TABLE {db}.t AS {db}.t_local ENGINE = Distributed(all, {db}, t_local, shop - 1)")
    events, source = story(9, has_old_rows=True)
    sink = Connect(jars["connect"], shards.database)
    try:
        load(sink, shards.nodes, events)
        update = next(event for event in events if event["op"] == "u")
        assert ".`t_local` depends on [status]" in failure(sink, shards.nodes, [{**update, "before": None}])
    finally:
        sink.send("reset")
    first, second = (finals(engine, "t_local") for engine in shards.engines)
    assert [a + b for a, b in zip(first, second, strict=True)] == [source] * 3
