# SPDX-License-Identifier: Apache-2.0
"""Through a Distributed table too, chxad stores and drops what direct INSERTs would."""

import pytest

from callers import new_name
from insert_pairs import OTHERS, REPEAT, SAMPLE, Judge, beside
from jobs import Job

pytestmark = [pytest.mark.versions, pytest.mark.usefixtures("only_26")]

WINDOW = "replicated_deduplication_window"
DIRECTLY = {"distributed_foreground_insert": 1, "prefer_localhost_replica": 0, "async_insert": 0}


class OnShards(Judge):
    def __init__(self, shards, way):
        self.shards = shards
        direct = Job(shards.servers[0], "http", "default", user="admin", **DIRECTLY)
        staged = Job(shards.nodes[0], "http", "default", user="default", **DIRECTLY)
        super().__init__(shards.engines[0], direct, staged, way)

    def make(self, pair):
        kind, order = pair.engine.format(window=WINDOW).split(" ", 1)
        return self.shards.make(new_name(), pair.columns, order, engine=f"Replicated{kind}")

    def between(self, pair, table):
        if pair.alter:
            self.shards.query_all(f"ALTER TABLE {beside(table, '_local')} {pair.alter.format(window=WINDOW)}")
        if pair.alter and "SETTING" not in pair.alter:
            self.shards.query_all(f"ALTER TABLE {table} {pair.alter}")
        self.shards.query_all(f"SYSTEM STOP MERGES {beside(table, '_local')}")

    def count(self, table):
        return sum(one.count(beside(table, "_local")) for one in self.shards.engines)

    def may_refuse(self, pair):
        """A token counts only with the same request, because other rows may go to other shards."""
        return super().may_refuse(pair) or pair.varies_token()


@pytest.mark.parametrize("way", ["implicit", pytest.param("job", marks=pytest.mark.slow)])
def test_a_sample_of_pairs(start_shards, way):
    assert OnShards(start_shards(2, 1), way).differences(SAMPLE) == {}


@pytest.mark.slow
def test_the_other_pairs(start_shards):
    """A Distributed table takes no EPHEMERAL column to its shards. test_shard_repeats.py has a query beside a clock."""
    pairs = {name: pair for name, pair in OTHERS.items() if "EPHEMERAL" not in pair.columns}
    del pairs["a sorted query beside a clock"]
    assert OnShards(start_shards(2, 1), "jobs").differences(pairs) == {}


@pytest.mark.slow
def test_a_token_is_known_whatever_shards_its_rows_take(start_shards):
    shards = start_shards(2, 1)
    table = shards.make("t", "k UInt32", key="rand()", engine="ReplicatedMergeTree")
    job = Job(shards.nodes[0], "http", "default", user="default", implicit_transaction=1)
    job.run(*[f"INSERT INTO {table} VALUES (1)"] * 8, insert_deduplication_token="a")
    assert sum(shards.counts("t_local")) == 1


@pytest.mark.slow
def test_a_direct_first_attempt_is_not_doubled(start_shards):
    shards = start_shards(2, 1)
    insert = f"INSERT INTO {shards.make('t', 'k UInt32', engine='ReplicatedMergeTree')} VALUES (1), (2)"
    judge = OnShards(shards, "jobs")
    settings = {} if judge.has_choice else {"insert_deduplication_token": "a"}
    judge.direct.run(insert, **settings)
    judge.staged.run("BEGIN").fails(insert, REPEAT, **settings)
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.slow
def test_a_token_is_new_to_other_tables_on_the_shards(start_shards):
    shards = start_shards(2, 1)
    table, other = (shards.make(name, "k UInt32", engine="ReplicatedMergeTree") for name in ("t", "next"))
    settings = {"implicit_transaction": 1, "insert_deduplication_token": "a"}
    job = Job(shards.nodes[0], "http", "default", user="default", **settings)
    job.run(f"INSERT INTO {table} VALUES (1), (2)")
    shards.query_all(f"EXCHANGE TABLES {table} AND {other}")
    job.run(*[f"INSERT INTO {table} VALUES (1), (2)"] * 2)
    assert shards.counts("t_local") == shards.counts("next_local") == [1, 1]


@pytest.mark.slow
@pytest.mark.parametrize("has_token", [False, True])
def test_a_repeat_is_not_kept_from_a_new_view_of_the_shards(start_shards, has_token):
    shards = start_shards(2, 1)
    table, _ = (shards.make(name, "k UInt32", engine="ReplicatedMergeTree") for name in ("t", "seen"))
    job = Job(shards.nodes[0], "http", "default", user="default")
    plainly = Job(shards.servers[0], "http", "default", user="admin", **DIRECTLY)

    def insert(into, key):
        token = {"insert_deduplication_token": str(key)} if has_token else {}
        return into.run(f"INSERT INTO {table} VALUES ({key}), ({key + 1})", **token)

    insert(job.run("BEGIN"), 1).run("COMMIT")
    insert(plainly, 5)
    shards.query_all("CREATE MATERIALIZED VIEW {db}.view TO {db}.seen_local AS SELECT k FROM {db}.t_local")
    insert(job.run("BEGIN"), 1).fails("COMMIT", REPEAT)
    for _ in range(2):
        insert(job.run("BEGIN"), 3).run("COMMIT")
    insert(plainly, 5)
    assert (shards.counts("t_local"), shards.counts("seen_local")) == ([3, 3], [2, 2])


@pytest.mark.slow
def test_a_job_that_moves_the_windows_of_its_shards(start_shards):
    shards = start_shards(2, 1)
    table = shards.make("t", "k UInt32", f"ORDER BY k SETTINGS non_{WINDOW} = 2")
    job = Job(shards.nodes[0], "http", "default", user="default", async_insert=0)
    first, second, third = (f"INSERT INTO {table} VALUES ({key})" for key in (1, 3, 5))
    job.run("BEGIN", first, "COMMIT", "BEGIN", second, third, first).fails("COMMIT", REPEAT, "window")
    job.run("BEGIN", second, first, "COMMIT")
    assert sum(shards.counts("t_local")) == 2
    shards.query_all("TRUNCATE TABLE {db}.t_local")
    job.run(*["BEGIN", second, third, "COMMIT"] * 2)
    assert sum(shards.counts("t_local")) == 2
    shards.query_all("TRUNCATE TABLE {db}.t_local")
    Job(shards.servers[0], "http", "default", user="admin", **DIRECTLY).run(first, second, third, first)
    assert sum(shards.counts("t_local")) == 4


@pytest.mark.slow
def test_a_reload_through_null_tables_on_the_shards(start_shards):
    shards = start_shards(2, 1)
    table = shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    source = shards.make("source", "k UInt32", order="", engine="Null")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.view TO {db}.t_local AS SELECT k FROM {db}.source_local")
    job = Job(shards.nodes[0], "http", "default", user="admin", deduplicate_blocks_in_dependent_materialized_views=1)
    job.run(*["BEGIN", f"DELETE FROM {table} WHERE k < 9", f"INSERT INTO {source} VALUES (1), (2)", "COMMIT"] * 2)
    assert shards.counts("t_local") == [1, 1]
