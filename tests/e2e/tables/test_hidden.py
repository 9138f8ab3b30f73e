# SPDX-License-Identifier: Apache-2.0
"""Views and tables count even where chxad's account may read no rows. See also test_account_grants.py."""

import itertools

import pytest

from days import COLUMNS, LAYOUT, old
from jobs import Job
from narrow import shards  # noqa: F401
from sharded_days import held_by, make

pytestmark = [
    pytest.mark.usefixtures("only_26"),
    pytest.mark.versions(since="25.8"),
    pytest.mark.both_pairs,
]

TABLE = "(k UInt64) ENGINE = MergeTree ORDER BY k"
WIDE = {"X-ClickHouse-User": "wide"}
_numbers = itertools.count()


def tables(*names):
    return [f"CREATE TABLE {{db}}.{name} {TABLE}" for name in names]


def view(name, source, target, database="{db}"):
    return f"CREATE MATERIALIZED VIEW {database}.{name} TO {{db}}.{target} AS SELECT k FROM {{db}}.{source}"


def write(shards, table, **parameters):
    """Returns the transaction, and the answer to its write of the rows 0 and 1."""
    xid = f"hidden:{next(_numbers)}"
    shards.client.begin(xid).ok(201)
    return xid, shards.client.write(xid, f"INSERT INTO {shards.table(table)} FORMAT TSV", b"0\n1\n", **parameters)


def commit(shards, table, **parameters):
    xid, answer = write(shards, table, **parameters)
    answer.ok()
    shards.client.commit(xid).ok()


def test_a_view_in_another_database_is_filled(shards):
    shards.run(*tables("t", "out"), view("v", "t", "out", "{hid}"))
    commit(shards, "t")
    assert shards.counts("out") == [2, 0]


def test_a_view_that_reads_hidden_tables_through_merge(shards):
    shards.run(
        *tables("t", "out", "part_a"),
        "INSERT INTO {db}.part_a VALUES (10)",
        "CREATE TABLE {db}.parts (k UInt64) ENGINE = Merge(REGEXP('{db}$'), '^part_')",
        "CREATE MATERIALIZED VIEW {db}.v TO {db}.out AS SELECT k + (SELECT sum(k) FROM {db}.parts) AS k FROM {db}.t",
        f"CREATE TABLE {{hid}}.other {TABLE}",
        *tables("part_detached"),
        "DETACH TABLE {db}.part_detached",
    )
    commit(shards, "t", headers=WIDE)
    shards.run(f"CREATE TABLE {{hid}}.part_b {TABLE} AS SELECT 100")
    refusal = write(shards, "t", headers=WIDE)[1]
    assert f"ON {shards.hidden}.part_b" in refusal.error["message"]
    shards.run("ATTACH TABLE {db}.part_detached")
    assert shards.run("SELECT arraySort(groupArray(k)) FROM {db}.out") == ["[10,11]", "[]"]


@pytest.mark.slow
def test_an_overwrite_keeps_the_rows_of_a_hidden_source(shards):
    shards.run(
        *(f"CREATE TABLE {name} ({COLUMNS}) ENGINE = MergeTree {LAYOUT}" for name in ("{db}.t", "{db}.out", "{hid}.t")),
        "CREATE MATERIALIZED VIEW {db}.v TO {db}.out AS SELECT * FROM {db}.t",
    )
    job = Job(shards.nodes[0], "http", shards.database, "wide")
    overwrite = "INSERT INTO t SETTINGS chxa_overwrite = 'written', chxa_views = 'overwrite' VALUES (1, 1, 1)"
    job.run("BEGIN", overwrite, "COMMIT")
    shards.run("CREATE MATERIALIZED VIEW {hid}.v TO {db}.out AS SELECT * FROM {hid}.t")
    shards.run("INSERT INTO {hid}.t VALUES (1, 0, 7)")
    job.run("BEGIN", overwrite).fails("COMMIT", "also gets rows from", f"{shards.hidden}.v")
    assert shards.run("SELECT arraySort(groupArray(k)) FROM {db}.out") == ["[1,7]", "[7]"]


@pytest.mark.slow
def test_a_reload_that_reads_through_a_hidden_view(shards):
    make(shards, "t", engine="ReplicatedMergeTree")
    shards.run(
        "CREATE VIEW {hid}.inner AS SELECT * FROM {db}.t",
        "CREATE VIEW {hid}.outer AS SELECT * FROM {hid}.inner",
        f"CREATE TABLE {{hid}}.source ({COLUMNS}) ENGINE = MergeTree {LAYOUT} AS SELECT 3, 1, 0",
    )
    job = Job(shards.nodes[0], "http", shards.database, "wide")
    removal = "DELETE FROM t_local ON CLUSTER 'all' WHERE day >= 3"
    load = f"INSERT INTO t SELECT * FROM {shards.hidden}.source"
    job.run("BEGIN", removal).fails(f"{load} WHERE day > (SELECT max(day) FROM {shards.hidden}.outer)", "would miss")
    job.run("BEGIN", removal, load, "COMMIT")
    assert held_by(shards, "t") == [{**old(1, 2), (3, 1): 1}, old(1, 2)]


@pytest.mark.slow
def test_a_delete_on_a_cluster_that_reads_a_hidden_table(shards):
    """Each shard has other keys in `gone`, and only one shard's would be read."""
    make(shards, "t")
    shards.run(
        f"CREATE TABLE {{hid}}.gone {TABLE}",
        *tables("gone"),
        "CREATE TABLE {hid}.all_gone AS {db}.gone ENGINE = Distributed('all', {db}, gone, k)",
    )
    for database in shards.hidden, shards.database:
        shards.servers[1].query(f"INSERT INTO {database}.gone VALUES (3)")
    job = Job(shards.nodes[0], "http", shards.database, "wide")
    removal = f"DELETE FROM t_local ON CLUSTER 'all' WHERE day IN (SELECT k FROM {shards.hidden}.{{}})"
    job.run("BEGIN").fails(removal.format("gone"), "read a Distributed table over it")
    job.run("BEGIN", removal.format("all_gone"), "COMMIT")
    assert held_by(shards, "t") == [old(1, 2)] * 2


def test_a_delete_that_reads_a_view_whose_text_is_hidden(shards):
    shards.run(
        "CREATE DATABASE IF NOT EXISTS dbnarrow",
        f"CREATE OR REPLACE TABLE dbnarrow.keys {TABLE} AS SELECT number FROM numbers(2)",
        "CREATE OR REPLACE VIEW dbnarrow.kept AS SELECT k, 1 AS secret FROM dbnarrow.keys",
        f"CREATE TABLE {{db}}.t {TABLE} AS SELECT number FROM numbers(3)",
    )
    job = Job(shards.nodes[0], "http", shards.database, "una")
    job.run("BEGIN").fails("DELETE FROM t WHERE k NOT IN (SELECT k FROM dbnarrow.kept)", "the row policy")
    assert shards.counts("t") == [3, 3]
