# SPDX-License-Identifier: Apache-2.0
"""After a removal on shards, no query reads the removed rows, whatever name it has for them.

Nor may a DELETE on shards take its keys from one of them.
"""

import contextlib

import pytest

import versions
from days import COLUMNS, deleter, old
from deleting import REPLICATED
from jobs import Job
from sharded_days import held_by, make

pytestmark = [pytest.mark.usefixtures("only_26"), pytest.mark.versions(since="25.8")]

REMOVALS = (
    "DELETE FROM t_local ON CLUSTER 'all' WHERE day >= 3",
    "ALTER TABLE t_local ON CLUSTER 'all' DROP PARTITION 3",
    "TRUNCATE t_local ON CLUSTER 'all'",
    "INSERT INTO t SETTINGS chxa_delete = 'day >= 3' VALUES (9, 1, 0)",
)
NAMES = ("t_read", "over_t", "over_t_local", "over_t_read", "merged", "cluster('all', currentDatabase(), t_local)")
MISSES = "chxa_committed_reads = 1"
LOAD = "INSERT INTO t SELECT number + 3 AS new, 1, 0 FROM numbers(2) WHERE new > (SELECT max(day) FROM {})"


def test_each_name_of_the_shards_table(start_shards):
    shards = start_shards(connect=deleter)
    make(shards, "t", engine=REPLICATED)
    for statement in (
        f"TABLE {{db}}.t_read ({COLUMNS}) ENGINE = Distributed('all', {{db}}, t_local)",
        f"TABLE {{db}}.merged ({COLUMNS}) ENGINE = Merge({{db}}, '^t_local$')",
        *(f"VIEW {{db}}.over_{name} AS SELECT * FROM {{db}}.{name}" for name in ("t", "t_local", "t_read")),
    ):
        shards.query_all(f"CREATE {statement}")
    job = Job(shards.nodes[0], "http", shards.database, "admin")
    for number, name in enumerate(NAMES):
        for removal in REMOVALS if number == 0 else REMOVALS[:1]:
            job.run("BEGIN", removal).fails(LOAD.format(name), MISSES)
    job.run("BEGIN", REMOVALS[0]).fails("DELETE FROM t WHERE day IN (SELECT max(day) FROM t_read)", MISSES)
    assert held_by(shards, "t") == [old(1, 2, 3)] * 2

    advised = LOAD.format("t_read WHERE day < 3") + " SETTINGS chxa_committed_reads = 1"
    job.run("BEGIN", REMOVALS[0], advised, "COMMIT")
    assert held_by(shards, "t") == [{**old(1, 2), (3, 1): 1, (4, 1): 1}, old(1, 2)]
    rewrite = "INSERT INTO t SELECT day, 2, k FROM t_read WHERE day = 4 SETTINGS chxa_delete = 'day = 4'"
    job.run("BEGIN", rewrite, "COMMIT")
    assert held_by(shards, "t") == [{**old(1, 2), (3, 1): 1, (4, 2): 1}, old(1, 2)]


def with_native_port(shards):
    node = shards.nodes[0]
    node.stop()
    node.options.update(native_listen="127.0.0.1:0", clickhouse_native=shards.servers[0].address)
    return node.start()


def test_a_name_that_the_session_holds(start_shards):
    shards = start_shards(connect=deleter)
    versions.skip_unless_ports(shards.servers[0].version)
    for name in "t", "other":
        make(shards, name, engine=REPLICATED)
    node = with_native_port(shards)
    values = {"t": "t", "db": shards.database, "local": "t_local", "source": "other"}
    newest = "(SELECT max(day) FROM {t:Identifier})"
    # The native driver connects anew after an error.
    begin = "SET " + ", ".join(f"param_{name} = '{value}'" for name, value in values.items()), "BEGIN"
    for run, port in enumerate(("http", "native"), 1):
        with contextlib.closing(Job(node, port, shards.database, "admin")) as job:
            for name in (
                "{t:Identifier}",
                "{db:Identifier}.{local:Identifier}",
                "cluster('all', {db:String}, {local:Identifier})",
                "{source:Identifier} WHERE day IN (SELECT day FROM {t:Identifier})",
            ):
                job.run(*begin, REMOVALS[0]).fails(LOAD.format(name), MISSES)
            job.run(*begin, REMOVALS[0]).fails(f"CREATE TEMPORARY TABLE n AS SELECT {newest} AS day", MISSES)
            job.run(*begin, REMOVALS[0]).fails(f"DELETE FROM t WHERE day IN {newest}", MISSES)
            job.run(*begin, REMOVALS[0]).fails(LOAD.format("{unset:Identifier}"), "Substitution")
            job.run(*begin).fails("DELETE FROM t WHERE k IN (SELECT k FROM {local:Identifier})", "this shard's rows")
            job.run(*begin, "DELETE FROM t_local WHERE day >= 3")
            job.fails(LOAD.format("merge({local:String})").replace("INTO t", "INTO t_local"), MISSES)
            if port == "http":
                job.run(*begin, REMOVALS[0]).fails(f"INSERT INTO t VALUES ({newest}, 1, 0)", MISSES)

            keys = "CREATE TEMPORARY TABLE keys AS SELECT DISTINCT k FROM {source:Identifier}"
            load = f"INSERT INTO t SELECT DISTINCT day, {run}, k FROM {{source:Identifier}} WHERE day = 3 AND k IN keys"
            job.run(*begin, REMOVALS[0], keys, load, "COMMIT")
        assert held_by(shards, "t") == [{**old(1, 2), (3, run): 2}, {**old(1, 2), (3, run): 1}]


def test_keys_of_one_shard(start_shards):
    shards = start_shards(connect=deleter)
    versions.skip_unless_ports(shards.servers[0].version)
    for name, cluster in ("orders", "all"), ("stage", "{cluster}"):
        shards.make(name, "k UInt8, run UInt8", cluster=cluster, engine=REPLICATED)
    for statement in (
        "INSERT INTO {db}.orders_local SELECT number * 2 + toUInt8(getMacro('shard')) - 1, 0 FROM numbers(5)",
        "INSERT INTO {db}.stage_local SELECT k, 1 FROM {db}.orders_local",
        "CREATE TABLE {db}.stage_here (k UInt8, run UInt8) ENGINE = Distributed('first', {db}, stage_local)",
        "CREATE VIEW {db}.over_stage_local AS SELECT * FROM {db}.stage_local",
        "CREATE TABLE {db}.in_memory (k UInt8) ENGINE = Memory",
    ):
        shards.query_all(statement)
    delete, load = "DELETE FROM orders WHERE k IN (SELECT k FROM {})", "INSERT INTO orders SELECT k, {} FROM {}"
    job = Job(with_native_port(shards), "http", shards.database, "admin")
    job.run("SET param_keys = 'stage_local'")
    for keys in "stage_local", "over_stage_local", "{keys:Identifier}", "in_memory":
        job.run("BEGIN").fails(delete.format(keys), "read a Distributed table over it", "temporary table")
    both = load.format(1, "stage") + " SETTINGS chxa_delete = 'k IN (SELECT k FROM stage_local)'"
    job.run("BEGIN").fails(both, f"reads {shards.database}.stage_local")

    job.run("CREATE TABLE only_here ENGINE = Memory AS SELECT * FROM stage")
    job.run("CREATE TEMPORARY TABLE held AS SELECT * FROM stage_local")
    path = f"/keys/{shards.home.name}/{shards.database}"
    shards.query_all(f"CREATE TABLE {{db}}.whole (k UInt8) ENGINE = {REPLICATED}('{path}', '{{replica}}') ORDER BY k")
    job.run("INSERT INTO whole SELECT k FROM stage")
    runs = "SELECT groupArray(run) FROM (SELECT run FROM {db}.orders_local ORDER BY k)"
    for run, keys in enumerate(("held", "stage_here", "stage", "only_here", "whole"), 1):
        job.run("BEGIN", delete.format(keys), load.format(run, keys), "COMMIT")
        assert shards.query_all(runs) == [str([n] * 5).replace(" ", "") for n in (run, run * (run > 2))]
