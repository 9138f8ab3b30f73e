# SPDX-License-Identifier: Apache-2.0
"""An ALTER that loses no value blocks no commit. The twin of each prepared row was inserted before the ALTER."""

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from meddling_proxy import Proxy
from rest import Client, until
from two_replicas import ROWS, pair  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

KINDS = {"plain": "MergeTree", "replicated": "ReplicatedMergeTree('/auto/{database}/{table}', 'r')"}
WIDEN = "MODIFY COLUMN b Int64"
each_kind = pytest.mark.parametrize("kind", KINDS)

WIDER = [  # the old type, the new one, and a value at the old one's edge
    ("Enum8('a' = -1, 'b, c' = 2)", "Enum16('a' = -1, 'x' = 0, 'b, c' = 2, 'z' = 300)", "'b, c'"),
    ("Enum8('a' = 1)", "LowCardinality(String)", "'a'"),
    ("UInt32", "Int64", "4294967295"),
    ("Int32", "Nullable(Int256)", "-2147483648"),
    ("Int32", "Float64", "2147483647"),
    ("UInt64", "Decimal(22, 2)", "18446744073709551615"),
    ("Float32", "Float64", "0.1"),
    ("Decimal(9, 2)", "Decimal(20, 4)", "-9999999.99"),
    ("Date", "Date32", "'2149-06-06'"),
    ("Date", "DateTime64(9, 'Asia/Tokyo')", "'2149-06-06'"),
    ("DateTime('Europe/Berlin')", "DateTime64(3, 'UTC')", "'2106-01-01 01:02:03'"),
    ("DateTime64(3)", "DateTime64(6)", "'2299-01-01 01:02:03.456'"),
    ("String DEFAULT 'x'", "LowCardinality(Nullable(String))", "''"),
    ("Nullable(String) DEFAULT 'x'", "LowCardinality(Nullable(String))", "NULL"),
    ("LowCardinality(String)", "String", "'x\\0'"),
    ("Array(Int8)", "Array(Nullable(Int16))", "[-128, 0]"),
    ("Array(Nullable(String))", "Array(LowCardinality(Nullable(String)))", "[NULL, '']"),
    ("Map(String, UInt8)", "Map(LowCardinality(String), Nullable(UInt16))", "{'a': 255}"),
    ("Tuple(x Int8, `y z` Array(Int8))", "Tuple(x Int16, `y z` Array(Int64))", "(1, [2])"),
    ("SimpleAggregateFunction(max, Int8)", "SimpleAggregateFunction(max, Int64)", "7"),
]


def make(engine, kind, columns="b Int32", name="t", more=""):
    return engine.make(name, f"k UInt8, {columns}", f"ENGINE = {KINDS[kind]} ORDER BY k {more}")


def prepare_twins(engine, client, xid, table, values="7", **fields):
    """The row with k = 1 is in the table, and that with k = 2 is prepared."""
    engine.query(f"INSERT INTO {table} VALUES (1, {values})")
    client.prepared(xid, f"INSERT INTO {table} FORMAT Values", f"(2, {values})".encode(), **fields)


def alter(engine, table, *commands):
    for command in commands:
        engine.query(f"ALTER TABLE {table} {command} SETTINGS alter_sync = 2, mutations_sync = 2")


def assert_twins(engine, table):
    first, second = engine.rows(f"SELECT * EXCEPT k FROM {table} ORDER BY k")
    assert second == first


def assert_converted(record, *causes):
    assert (record["state"], record["heuristic"], record["causes"]) == ("Committed", None, ["auto_converted", *causes])
    assert record["converted_to"] == record["xid"] + ":converted"


def assert_clean(engine, client):
    until(lambda: not engine.staged() and not client.list(unfinished=1, branches=1).ok()["transactions"])
    assert not [path for root in engine.roots() for path in (root / "chxa" / "lost").glob("*")]


@each_kind
def test_wider_types(engine, node, client, xid, kind):
    table = make(engine, kind, ", ".join(f"c{i} {old}" for i, (old, _, _) in enumerate(WIDER)))
    prepare_twins(engine, client, xid, table, ", ".join(value for _, _, value in WIDER))
    alter(engine, table, ", ".join(f"MODIFY COLUMN c{i} {new}" for i, (_, new, _) in enumerate(WIDER)))
    assert_converted(client.commit(xid).ok())
    assert_twins(engine, table)
    assert client.metrics('conversions_total{by="chxad",result="ok"}') == [1]
    assert "staged rows converted" in node.log_tail(100) and "commit blocked" not in node.log_tail(100)
    assert_clean(engine, client)


@pytest.mark.sample(1)
@each_kind
def test_rules_and_what_is_dropped(engine, client, xid, kind):
    columns = "b Int32 DEFAULT 1, c Int32, n Nested(x Int8), `d e` String, m UInt64 MATERIALIZED rand64(7) % 1 + b"
    parts = "INDEX i c TYPE minmax GRANULARITY 1, PROJECTION p (SELECT sum(b))"
    table = make(engine, kind, f"{columns}, {parts}", more="TTL toDate('2100-01-01') + k")
    prepare_twins(engine, client, xid, table, "DEFAULT, 3, [4], 'x'")
    drops = ("DROP INDEX i", "DROP PROJECTION p", "DROP COLUMN n", "DROP COLUMN IF EXISTS `d e`")
    alter(engine, table, *drops, "MODIFY COLUMN b DEFAULT 2", "MODIFY TTL toDate('2099-01-01') + k")
    assert_converted(client.commit(xid).ok(), "column_dropped")
    assert engine.rows(f"SELECT b, c, m FROM {table}") == [["1", "3", "1"]] * 2


@each_kind
def test_another_materialized_expression_keeps_the_values(engine, client, xid, kind):
    """The row must stay in its partition, and replace the older one with its key."""
    computed = ", ".join(f"{name} UInt64 MATERIALIZED length(s)" for name in "pomr")
    clause = f"ENGINE = {KINDS[kind].replace('Merge', 'ReplacingMerge')} PARTITION BY p ORDER BY o"
    table = engine.make("t", f"k UInt8, s String, b Int32, {computed}", clause)
    prepare_twins(engine, client, xid, table, "'äö', 7")
    changes = [f"{name} MATERIALIZED lengthUTF8(s)" for name in "pom"] + ["r REMOVE MATERIALIZED", "b MATERIALIZED 5"]
    alter(engine, table, ", ".join(f"MODIFY COLUMN {change}" for change in changes))
    assert_converted(client.commit(xid).ok())
    assert engine.rows(f"SELECT k, b, p, o, m, r, _partition_id FROM {table} FINAL") == [["2", "7", *"44444"]]


def test_the_older_name_of_a_harmless_setting(engine, client, xid):
    table = make(engine, "plain")
    prepare_twins(engine, client, xid, table)
    engine.query(f"ALTER TABLE {table} MODIFY SETTING allow_experimental_block_number_column = 1")
    assert client.commit(xid).ok()["converted_to"] is None
    assert_twins(engine, table)


def test_a_new_column_beside_a_wider_type(engine, client, xid):
    table = make(engine, "plain")
    prepare_twins(engine, client, xid, table)
    alter(engine, table, WIDEN, "ADD COLUMN f String DEFAULT 'f'")
    assert_converted(client.commit(xid).ok())
    assert engine.rows(f"SELECT b, f FROM {table}") == [["7", "f"]] * 2


@pytest.mark.parametrize(
    "commands",
    [
        ["MODIFY COLUMN b Int16"],
        ["MODIFY COLUMN b UInt64"],
        ["RENAME COLUMN b TO x"],
        ["RENAME COLUMN b TO x", "ADD COLUMN b Int64"],
        ["DROP COLUMN c", "RENAME COLUMN b TO c"],
        ["MODIFY COLUMN b Int16 MATERIALIZED 5"],
        [WIDEN, "MODIFY ORDER BY k"],
    ],
    ids=" ".join,
)
@pytest.mark.sample(2)
def test_other_changes_wait_for_an_operator(engine, client, xid, commands):
    table = engine.make("t", "k UInt8, b Int32, c Int32, o Int8", "ENGINE = MergeTree PRIMARY KEY k ORDER BY (k, o)")
    prepare_twins(engine, client, xid, table, "7, 8, 9")
    alter(engine, table, *commands)
    client.commit(xid).fails("BLOCKED")
    assert (client.get(xid)["state"], engine.count(table), client.metrics("conversions_total")) == ("Prepared", 1, [])


def test_a_replaced_table_waits(engine, client, xid):
    table = make(engine, "plain")
    prepare_twins(engine, client, xid, table)
    engine.query(f"CREATE OR REPLACE TABLE {table} (k UInt8, b Int64) ENGINE = MergeTree ORDER BY k")
    client.commit(xid).fails("BLOCKED")
    assert engine.count(table) == 0


def test_a_rename_that_clickhouse_has_forgotten(engine, client, xid):
    table = make(engine, "plain", "b Int32, c Int32", more="SETTINGS finished_mutations_to_keep = 1")
    prepare_twins(engine, client, xid, table, "7, 8")
    alter(engine, table, "RENAME COLUMN b TO x", "UPDATE c = 8 WHERE 1")
    engine.query(f"DETACH TABLE {table} SYNC")
    engine.query(f"ATTACH TABLE {table}")  # its first cleanup comes at once
    listed = f"SELECT count() FROM system.mutations WHERE database = '{engine.database}'"
    until(lambda: engine.value(listed) == "1")
    assert "may have been renamed" in client.commit(xid).fails("BLOCKED").error["message"]
    assert engine.count(table) == 1


def test_the_setting_turns_it_off(engine, start_node, xid):
    client = Client(start_node(engine, "sqlite", auto_convert="false").url)
    table = make(engine, "plain")
    prepare_twins(engine, client, xid, table)
    alter(engine, table, WIDEN)
    assert client.commit(xid).fails("BLOCKED").error["causes"] == ["table_altered"]


def test_a_conversion_that_fails_blocks_and_decides_nothing(engine, start_node, xid):
    client = Client(start_node(engine, "sqlite", commit_retry_ms=100).url)
    table = make(engine, "plain")
    prepare_twins(engine, client, xid, table)
    alter(engine, table, WIDEN, "ADD CONSTRAINT small CHECK b < 5")
    message = client.commit(xid).fails("BLOCKED").error["message"]
    assert "nothing of it is visible" in message and "small" in message
    alter(engine, table, "DROP CONSTRAINT small")
    until(lambda: client.get(xid)["state"] == "Committed")
    assert_twins(engine, table)
    assert_clean(engine, client)


def test_several_writes_into_engines_that_combine_rows(engine, client, xid):
    """Each write is a round of the conversion, also in the table that was not altered."""
    table = engine.make("t", "k UInt8, b Int32", "ENGINE = ReplacingMergeTree ORDER BY k")
    sums = engine.make("sums", "k UInt8, n AggregateFunction(count)", "ENGINE = AggregatingMergeTree ORDER BY k")
    select = f"SELECT k, countState() AS n FROM {table} GROUP BY k"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {sums} AS {select}")
    client.begin(xid).ok(201)
    for b in 3, 1, 2:
        client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"1\t%d\n" % b).ok()
    client.prepare(xid).ok()
    alter(engine, table, WIDEN)
    assert_converted(client.commit(xid).ok())
    assert engine.value(f"SELECT b FROM {table} FINAL") == "2"
    assert engine.value(f"SELECT countMerge(n) FROM {sums}") == "3"


def meddled(engine, start_node, words, hook):
    proxy = Proxy(engine.server.http_port, b"never", None)
    client = Client(start_node(engine, "sqlite", clickhouse=proxy.url).url)

    def arm():
        proxy.words, proxy.hook = words, hook

    return proxy, client, arm


@pytest.mark.parametrize("words", [b"SELECT count() FROM `chxa`", b"DROP TABLE IF EXISTS", b"`t` ATTACH PART"])
@pytest.mark.sample(1)
def test_the_next_alter_comes_during_the_conversion(engine, start_node, xid, words):
    """A migration alters a table, and then its view's."""
    table, target = make(engine, "replicated"), make(engine, "replicated", name="target")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS SELECT * FROM {table}")
    proxy, client, arm = meddled(engine, start_node, words, lambda: alter(engine, target, WIDEN))
    prepare_twins(engine, client, xid, table)
    alter(engine, table, WIDEN)
    arm()
    assert_converted(client.commit(xid).ok())
    assert proxy.hook is None
    assert_twins(engine, table)
    assert_twins(engine, target)
    assert_clean(engine, client)
    proxy.close()


def test_a_narrower_type_during_the_conversion(engine, start_node, xid):
    table = make(engine, "plain")
    words, narrow = b"SELECT count() FROM `chxa`", "MODIFY COLUMN b Int8"
    proxy, client, arm = meddled(engine, start_node, words, lambda: alter(engine, table, narrow))
    client.prepared(xid, table, b"2\t1000\n")
    alter(engine, table, WIDEN)
    arm()
    assert "is Int8" in client.commit(xid).fails("BLOCKED").error["message"]
    assert engine.count(table) == 0
    proxy.close()


def test_later_rows_of_a_sink_do_not_overtake(engine, client, xid):
    """The first has the most to convert, and the last nothing."""
    table = engine.make("t", "k UInt8, b Int32", "ENGINE = ReplacingMergeTree ORDER BY k")
    engine.query(f"SYSTEM STOP MERGES {table}")
    xids = [f"{xid}:{b}" for b in range(4)]
    for b, each in enumerate(xids):
        if b == 3:
            alter(engine, table, "MODIFY COLUMN b DEFAULT 9")
        client.begin(each, sink="s", epoch=1).ok(201)
        for _ in range(1 if b else 3):
            client.write(each, f"INSERT INTO {table} FORMAT TSV", b"1\t%d\n" % b).ok()
        client.prepare(each).ok()
    assert client.recover("s", 2, commit=xids, wait_ms=300000).ok()["complete"]
    assert engine.rows(f"SELECT b FROM {table} ORDER BY _block_number") == [[b] for b in "000123"]
    assert client.sink("s").ok()["checkpoint"]["xid"] == xids[-1]


def test_more_partitions_than_one_insert_may_have(engine, client, xid):
    table = engine.make("t", "k UInt8, b Int32", "ENGINE = MergeTree PARTITION BY k ORDER BY k")
    client.begin(xid).ok(201)
    for keys in range(51), range(51, 102):
        client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"".join(b"%d\t1\n" % k for k in keys)).ok()
    client.prepare(xid).ok()
    alter(engine, table, WIDEN)
    assert_converted(client.commit(xid, wait_ms=300000).ok())
    assert engine.count(table) == 102


@pytest.mark.parametrize("altered", [(0, 1), (0,), (1,)])
@pytest.mark.sample(2)
def test_shards(shards, altered):
    shards.client.prepared("x", shards.make("t", "k UInt8, b Int32"), b"0\t1\n1\t2\n2\t3\n")
    for place in altered:
        alter(shards.engines[place], shards.table("t_local"), WIDEN)
    assert shards.client.commit("x").ok()["heuristic"] is None
    assert shards.query_all("SELECT arraySort(groupArray(b)) FROM {db}.t_local") == ["[1,3]", "[2]"]
    for engine in shards.engines:
        assert_clean(engine, shards.client)


@pytest.mark.parametrize("commands", [["MODIFY COLUMN b Int8"], [WIDEN, "ADD CONSTRAINT small CHECK b < 2"]])
@pytest.mark.sample(1)
def test_a_shard_that_cannot_follow_decides_nothing(shards, commands):
    shards.client.prepared("x", shards.make("t", "k UInt8, b Int32"), b"0\t1\n1\t2\n")
    alter(shards.engines[0], shards.table("t_local"), WIDEN)
    alter(shards.engines[1], shards.table("t_local"), *commands)
    assert "nothing of it is visible" in shards.client.commit("x").fails("BLOCKED").error["message"]
    shards.client.rollback("x").ok()
    assert shards.counts("t_local") == [0, 0]


@pytest.mark.slow
def test_copies(pair):  # noqa: F811
    pair.prepared("x")
    alter(pair[0].engine, pair.table, "MODIFY COLUMN v Nullable(String)")
    assert_converted(pair[0].client.commit("x").ok())
    assert pair.seen(1) == (ROWS,) * 3  # the answer has waited for the second machine
    pair.is_clean(0, 1)
    for place in 0, 1:
        assert_clean(pair[place].engine, pair[place].client)


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        "MODIFY COLUMN b Nullable(Int64)",
        "DROP COLUMN b",
        "DROP INDEX i",
        "DROP PROJECTION p",
        "MODIFY TTL toDate('2099-01-01') + k",
    ],
)
@pytest.mark.sample(1)
def test_an_alter_that_misses_the_attached_part(start_shards, change):
    """It comes between the last check and the ATTACH. Both replicas must have the row, also after a merge."""
    shards = start_shards(1, 2)
    columns = "k UInt8, b Int32, c Int32, INDEX i c TYPE minmax GRANULARITY 1, PROJECTION p (SELECT sum(c))"
    table, engine, node = shards.table("t"), shards.engines[0], shards.nodes[0]
    clause = f"ReplicatedMergeTree('/{shards.database}/t', '{{replica}}')"
    shards.query_all(f"CREATE TABLE {table} ({columns}) ENGINE = {clause} ORDER BY k")
    proxy = Proxy(engine.server.http_port, b"ATTACH PART", lambda: alter(engine, table, change))
    node.stop()
    node.options["clickhouse"] = proxy.url
    client = Client(node.start().url)
    prepare_twins(engine, client, "x", table, "7, 8")
    record = client.commit("x").ok()
    proxy.close()
    assert proxy.hook is None
    # ClickHouse loses such a part when another replica fetches it. A commit that sees this in time converts the rows.
    if change == "DROP PROJECTION p" and not record["converted_to"]:
        assert record["heuristic"] == "hazard"
        assert client.request("GET", "/v1/fsck").ok()["findings"]
        return
    assert record["heuristic"] is None
    for merges in False, True:
        if merges:
            engine.query(f"OPTIMIZE TABLE {table} FINAL SETTINGS alter_sync = 2")
        for replica in shards.engines:
            until(lambda replica=replica: replica.count(table) == 2)
            assert replica.value(f"CHECK TABLE {table} SETTINGS check_query_single_value_result = 1") == "1"
            assert_twins(replica, table)
