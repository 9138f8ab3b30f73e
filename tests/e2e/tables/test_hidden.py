# SPDX-License-Identifier: Apache-2.0
"""What ClickHouse hides for lack of a grant never counts as absent."""

import contextlib
import itertools

import pytest

import versions
from days import COLUMNS, LAYOUT, old
from jobs import Job
from narrow import SEE, start_as  # noqa: F401
from recorder import Recorder
from rest import Client, until
from sharded_days import held_by, make
from tool import Tool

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


def is_refused(shards, table):
    return SEE in write(shards, table)[1].fails("TARGET_HAS_VIEWS").error["message"]


def test_a_hidden_view_refuses_the_write(start_as):
    shards = start_as("narrow")
    shards.make("spread", "k UInt64", engine="ReplicatedMergeTree")
    shards.run(*tables("t", "first", "mid", "out"), view("known", "first", "mid"))
    shards.run("CREATE TABLE {db}.void (k UInt64) ENGINE = Null")
    for written, source in ("t", "t"), ("first", "first"), ("first", "mid"), ("void", "void"), ("spread", "spread"):
        shards.run(view("v", source, "out", "{hid}"))
        assert is_refused(shards, written), source
        shards.run("DROP TABLE {hid}.v SYNC")
    shards.servers[1].query(view("v", "spread_local", "out", shards.hidden).format(db=shards.database))
    assert is_refused(shards, "spread")
    commit(shards, "spread", views="skip")
    assert shards.counts("spread_local") == [1, 1]

    shards.run(view("w", "t", "out", "{hid}"))
    assert SEE in Tool(shards.nodes[0].url)("doctor", f"{shards.database}.t", exit=7).out
    assert shards.counts("out") == shards.counts("t") == [0, 0]


def test_a_hidden_view_that_comes_before_the_prepare(start_as):
    shards = start_as("narrow")
    shards.run(*tables("t", "first", "mid", "out"), view("known", "first", "mid"))
    shards.make("replicated", "k UInt64", engine="ReplicatedMergeTree")
    for written, source in ("t", "t"), ("first", "mid"), ("replicated_local", "replicated_local"):
        commit(shards, written)
        prepared, committed = write(shards, written)[0], write(shards, written)[0]
        shards.run(view("v", source, "out", "{hid}"))
        for answer in shards.client.prepare(prepared), shards.client.commit(committed):
            assert SEE in answer.fails("SCHEMA_CHANGED").error["message"]
        shards.run("DROP TABLE {hid}.v SYNC")
        assert shards.counts(written) == [2, 0]


def test_the_old_grants_write_every_table_without_one(start_as):
    """ClickHouse runs the view `last` twice, because rows reach its source on two ways."""
    shards = start_as("narrow")
    shards.make("spread", "k UInt64", engine="ReplicatedMergeTree")
    shards.run(*tables("t", "mid", "out"), view("last", "mid", "out"))
    shards.run(view("one", "spread_local", "mid"), view("two", "spread_local", "mid"))
    commit(shards, "t")
    commit(shards, "spread")
    assert [shards.counts(name) for name in ("t", "spread_local", "mid", "out")] == [[2, 0], [1, 1], [2, 2], [2, 2]]
    report = Tool(shards.nodes[0].url)("doctor", f"{shards.database}.spread").out
    assert f"{SEE} TO `narrow`" in report


@pytest.mark.versions(since="26.11")
def test_a_hidden_view_behind_an_alias(start_as):
    shards = start_as("narrow")
    alias = "CREATE TABLE {db}.alias ENGINE = Alias({db}, t) SETTINGS allow_experimental_alias_table_engine = 1"
    shards.run(*tables("first", "t", "out"), alias, view("known", "first", "alias"))
    commit(shards, "first")
    commit(shards, "alias")
    for source in "t", "alias":
        shards.run(view("v", source, "out", "{hid}"))
        assert is_refused(shards, "first") and is_refused(shards, "alias")
        shards.run("DROP TABLE {hid}.v SYNC")
    assert shards.counts("t") == [4, 0]


@pytest.mark.parametrize("account", ["chxa", "names"])
def test_the_grant_fills_the_view(start_as, account):
    """The account `names` has only SHOW TABLES, which was enough up to 26.9."""
    shards = start_as(account)
    shards.run(*tables("t", "out"), view("v", "t", "out", "{hid}"))
    if account == "names" and versions.numbers(shards.servers[0].version) >= (26, 10):
        assert is_refused(shards, "t")
    else:
        commit(shards, "t")
        assert shards.counts("out") == [2, 0]


@pytest.mark.versions(since="26.11")
def test_the_node_follows_its_grant(engine, start_node, xid):
    """A proxy makes it ask for a grant that it lacks, because our 26.12 has no users that SQL can change."""

    class Revoker(Recorder):
        is_revoked = False

        def passed(self, way, data, source, to):
            if way == "up" and self.is_revoked:
                data = data.replace(b"SHOW TABLES, SHOW COLUMNS", b"SHOW TABLES, CREATE TABLE")
            return super().passed(way, data, source, to)

    def counts_views():
        proxy.take()
        client.written(name := f"{xid}:{next(_numbers)}", table, b"1\n")
        client.commit(name).ok()
        return any(statement.startswith("EXPLAIN") for statement in proxy.take())

    table = engine.make("t", "k UInt64", "ENGINE = MergeTree ORDER BY k")
    with contextlib.closing(Revoker(engine.server.http_port)) as proxy:
        node = start_node(engine, "sqlite", clickhouse=proxy.url, clickhouse_down_ms=2000)
        client = Client(node.url)
        assert not counts_views()
        proxy.is_revoked = True
        until(counts_views)
        proxy.is_revoked = False
        until(lambda: not counts_views())
        node.stop()


def test_a_view_that_reads_hidden_tables_through_merge(start_as):
    shards = start_as("narrow")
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
    assert f"GRANT SELECT ON `{shards.hidden}`.`part_b`" in refusal.fails("TARGET_HAS_VIEWS").error["message"]
    shards.run("ATTACH TABLE {db}.part_detached")
    assert shards.run("SELECT arraySort(groupArray(k)) FROM {db}.out") == ["[10,11]", "[]"]


@pytest.mark.parametrize("account", ["narrow", "names", "chxa"])
@pytest.mark.sample(2)
def test_an_overwrite_keeps_the_rows_of_a_hidden_source(start_as, account):
    shards = start_as(account)
    shards.run(
        *(f"CREATE TABLE {name} ({COLUMNS}) ENGINE = MergeTree {LAYOUT}" for name in ("{db}.t", "{db}.out", "{hid}.t")),
        "CREATE MATERIALIZED VIEW {db}.v TO {db}.out AS SELECT * FROM {db}.t",
    )
    job = Job(shards.nodes[0], "http", shards.database, "wide")
    overwrite = "INSERT INTO t SETTINGS chxa_overwrite = 'written', chxa_views = 'overwrite' VALUES (1, 1, 1)"
    shards.run("CREATE DATABASE {db}_odd ENGINE = Dictionary")  # system.detached_tables fails for such an engine
    try:
        job.run("BEGIN", overwrite, "COMMIT")
    finally:
        shards.run("DROP DATABASE {db}_odd")
    shards.run("CREATE MATERIALIZED VIEW {hid}.v TO {db}.out AS SELECT * FROM {hid}.t")
    shards.run("INSERT INTO {hid}.t VALUES (1, 0, 7)")
    job.run("BEGIN", overwrite).fails("COMMIT", "also gets rows from", f"{shards.hidden}.v")
    assert shards.run("SELECT arraySort(groupArray(k)) FROM {db}.out") == ["[1,7]", "[7]"]


def test_a_reload_that_reads_through_a_hidden_view(start_as):
    shards = start_as("narrow")
    make(shards, "t", engine="ReplicatedMergeTree")
    shards.run(
        "CREATE VIEW {hid}.inner AS SELECT * FROM {db}.t",
        "CREATE VIEW {hid}.outer AS SELECT * FROM {hid}.inner",
        f"CREATE TABLE {{hid}}.source ({COLUMNS}) ENGINE = MergeTree {LAYOUT} AS SELECT 3, 1, 0",
    )
    job = Job(shards.nodes[0], "http", shards.database, "wide")
    removal = "DELETE FROM t_local ON CLUSTER 'all' WHERE day >= 3"
    load = f"INSERT INTO t SELECT * FROM {shards.hidden}.source"
    job.run("BEGIN", removal).fails(f"{load} WHERE day > (SELECT max(day) FROM {shards.hidden}.outer)", "still see")
    job.run("BEGIN", removal, load, "COMMIT")
    assert held_by(shards, "t") == [{**old(1, 2), (3, 1): 1}, old(1, 2)]


def test_a_delete_on_a_cluster_that_reads_a_hidden_table(start_as):
    """Each shard has other keys in `gone`, and only one shard's would be read."""
    shards = start_as("narrow")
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
    job.run("BEGIN").fails(removal.format("gone"), "Read a Distributed table over it")
    job.run("BEGIN", removal.format("all_gone"), "COMMIT")
    assert held_by(shards, "t") == [old(1, 2)] * 2


def test_a_delete_that_reads_a_view_whose_text_is_hidden(start_as):
    shards = start_as("chxa")
    shards.run(
        "CREATE DATABASE IF NOT EXISTS dbnarrow",
        f"CREATE OR REPLACE TABLE dbnarrow.keys {TABLE} AS SELECT number FROM numbers(2)",
        "CREATE OR REPLACE VIEW dbnarrow.kept AS SELECT k, 1 AS secret FROM dbnarrow.keys",
        f"CREATE TABLE {{db}}.t {TABLE} AS SELECT number FROM numbers(3)",
    )
    job = Job(shards.nodes[0], "http", shards.database, "una")
    job.run("BEGIN").fails("DELETE FROM t WHERE k NOT IN (SELECT k FROM dbnarrow.kept)", "the row policy")
    assert shards.counts("t") == [3, 3]
