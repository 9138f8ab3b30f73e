# SPDX-License-Identifier: Apache-2.0
"""A table that ClickHouse still loads takes writes, although a CREATE with default settings would refuse it."""

import pytest

from fixtures import sqlite as store_name  # noqa: F401

pytestmark = [pytest.mark.versions(since="26.12"), pytest.mark.parametrize("engine_name", ["26.12"])]

VECTORS = "v Array(Float32) DEFAULT [k, 1], INDEX i v TYPE vector_similarity('hnsw', 'L2Distance', 2)"
# The setting of a query that lifts the check: the table's further columns.
BY_QUERY = {
    "allow_reserved_column_names": "_table String DEFAULT 'orders'",
    "enable_zxc_codec": "c UInt64 DEFAULT k CODEC(ZXC)",
    "enable_subcolumn_codecs": "c Tuple(a UInt64, b UInt8) DEFAULT (k, 1), CODEC c.a (ZSTD)",
}
# The setting of a table that lifts the check: its further columns, and its engine.
BY_TABLE = {
    "allow_vector_similarity_index_in_specialized_merge_tree": (VECTORS, "ReplacingMergeTree ORDER BY k"),
    "allow_floating_point_partition_key": ("f Float32 DEFAULT k / 2", "MergeTree PARTITION BY f ORDER BY k"),
    "allow_summing_columns_in_partition_or_order_key": ("n UInt8 DEFAULT k", "SummingMergeTree((k, n)) ORDER BY k"),
    "allow_minmax_index_for_json": ("j JSON, INDEX i j TYPE minmax", "MergeTree ORDER BY k"),
}
# A scratch table has these only if its target has.
COPIED = {
    "allow_tuple_element_aggregation": "it changes the rows",
    "allow_experimental_replacing_merge_with_cleanup": "it changes merges",
    "allow_remote_fs_zero_copy_replication": "it changes how parts are stored",
    "allow_nullable_key": "such a key has always needed it",
    "allow_commit_order_projection": "such a projection has always needed it",
}


def stores_as_directly(engine, client, xid, table):
    engine.query(f"INSERT INTO {table} (k) VALUES (1), (2)")
    right = engine.query(f"SELECT * FROM {table} ORDER BY k")
    engine.query(f"TRUNCATE TABLE {table}")
    client.written(xid, f"{table} (k)", b"1\n2\n")
    client.commit(xid).ok()
    return engine.count(table) == 2 and engine.query(f"SELECT * FROM {table} ORDER BY k") == right


@pytest.mark.sample(2)
@pytest.mark.parametrize("setting", BY_QUERY)
def test_a_check_that_a_query_lifts(engine, client, xid, setting):
    table = engine.table("t")
    create = f"CREATE TABLE {table} (k UInt8, {BY_QUERY[setting]}) ENGINE = MergeTree ORDER BY k"
    engine.query(create, settings={setting: 1})
    assert stores_as_directly(engine, client, xid, table)


@pytest.mark.sample(2)
@pytest.mark.parametrize("setting", BY_TABLE)
def test_a_check_that_a_table_lifts(engine, client, xid, setting):
    table, (columns, kind) = engine.table("t"), BY_TABLE[setting]
    engine.query(f"CREATE TABLE {table} (k UInt8, {columns}) ENGINE = {kind} SETTINGS {setting} = 1")
    engine.query(f"ALTER TABLE {table} RESET SETTING {setting}")
    assert stores_as_directly(engine, client, xid, table)


def test_each_check_of_a_table_is_lifted_or_known(engine, client, xid):
    table = engine.make("t", "k UInt8, later_checks UInt8", "ORDER BY k")
    client.written(xid, f"{table} (k)", b"1\n")
    scratch = engine.query(
        "SELECT engine_full FROM system.tables WHERE database LIKE 'chxa%' AND create_table_query LIKE '%later_checks%'"
    )
    off = engine.query(
        "SELECT name FROM system.merge_tree_settings WHERE name LIKE 'allow%' AND value = '0' AND NOT is_obsolete"
    )
    assert {name for name in off.split() if f"{name} = 1" not in scratch} == set(COPIED)
    client.rollback(xid).ok()
