# SPDX-License-Identifier: Apache-2.0
"""A repeat that the shards would drop is not stored twice. write/test_repeats.py has the cases of one server."""

import pytest

from callers import new_name
from jobs import Job

REPEAT = "looks like a repeat"


def test_shards(start_shards, only_26):
    shards = start_shards(2, 1)
    for name, kind in ("t", "ReplicatedMergeTree"), ("plain", "MergeTree"):
        shards.make(name, "k UInt32", engine=kind)
    first, second = (Job(one, "http", "default", user="default") for one in shards.nodes)
    insert, plain = (f"INSERT INTO {shards.table(name)} VALUES (1), (2)" for name in ("t", "plain"))
    first.run("BEGIN").run(insert, insert, chxa_write_id="a").run("ROLLBACK")
    first.run("BEGIN", insert, insert, "COMMIT")
    second.run("BEGIN", insert, "COMMIT")
    assert shards.counts("t_local") == [1, 1]
    shards.query_all("TRUNCATE TABLE {db}.t_local")
    second.run("BEGIN", insert, "COMMIT", *["BEGIN", plain, plain, "COMMIT"] * 2)
    assert (shards.counts("t_local"), shards.counts("plain_local")) == ([1, 1], [4, 4])


@pytest.mark.slow
def test_shards_on_which_only_a_view_deduplicates(start_shards, only_26):
    shards = start_shards(2, 1)
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    source = shards.make("source", "k UInt32", order="", engine="Null")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.view TO {db}.t_local AS SELECT k FROM {db}.source_local")
    job = Job(shards.nodes[0], "http", "default", user="default", deduplicate_blocks_in_dependent_materialized_views=1)
    insert = f"INSERT INTO {source} VALUES (1), (2)"
    job.run("BEGIN", insert, insert, "COMMIT", "BEGIN", insert, "COMMIT")
    assert shards.counts("t_local") == [1, 1]
    shards.query_all("TRUNCATE TABLE {db}.t_local")
    job.run("BEGIN", insert, "COMMIT")
    job.run("BEGIN").run(f"INSERT INTO {source} VALUES (3), (4)", insert_deduplication_token="a").run("COMMIT", "BEGIN")
    job.run(f"INSERT INTO {source} VALUES (4), (3)", insert_deduplication_token="a").fails("COMMIT", REPEAT)
    assert shards.counts("t_local") == [2, 2]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_an_insert_that_overlaps_on_shards(start_shards, only_26):
    """Even keys go to one shard. Older servers compare each partition, and newer ones all that a shard gets."""
    shards = start_shards(2, 1)
    first, second = (Job(one, "http", "default", user="default") for one in shards.nodes)
    plainly = Job(shards.servers[0], "http", "default", user="default", distributed_foreground_insert=1, async_insert=0)
    outcomes = []
    for rows in ("(1), (2)", "(2), (3)"), ("(2)", "(2), (4)"), ("(1), (2)", "(3), (4)"):
        direct, staged = (new_name() for _ in range(2))
        for name in direct, staged:
            shards.make(name, "k UInt32", engine="ReplicatedMergeTree", order="ORDER BY k PARTITION BY k")
        plainly.run(*(f"INSERT INTO {shards.table(direct)} VALUES {one}" for one in rows))
        earlier, later = (f"INSERT INTO {shards.table(staged)} VALUES {one}" for one in rows)
        outcomes.append(sum(shards.counts(f"{direct}_local")) == "".join(rows).count("("))
        if outcomes[-1]:
            first.run("BEGIN", earlier, later, "ROLLBACK", "BEGIN", earlier, "COMMIT")
            second.run("BEGIN", later, "COMMIT")
        else:
            first.run("BEGIN", earlier).fails(later, REPEAT)
            first.run("BEGIN", earlier, "COMMIT")
            second.run("BEGIN", later).fails("COMMIT", REPEAT, "only some rows")
            second.fails(later, REPEAT, implicit_transaction=1)
            shards.query_all(f"ALTER TABLE {{db}}.{staged}_local DROP PARTITION 2")
            second.run("BEGIN", later, "COMMIT")
        assert shards.counts(f"{staged}_local") == shards.counts(f"{direct}_local"), rows
    assert not outcomes[0] and outcomes[2]


@pytest.mark.slow
@pytest.mark.parametrize("removal", ["ALTER TABLE {} DROP PARTITION 1", "DELETE FROM {} WHERE k < 4"])
def test_one_insert_of_a_job_is_loaded_again_on_shards(start_shards, only_26, removal):
    shards = start_shards(2, 1)
    for name in "t", "other":
        shards.make(name, "k UInt32", engine="ReplicatedMergeTree", order="ORDER BY k PARTITION BY intDiv(k, 2)")
    job = Job(shards.nodes[0], "http", "default", user="default")
    gone, kept, other = (f"INSERT INTO {shards.table(name)} VALUES ({key}), ({key + 1})"
                         for name, key in (("t", 2), ("t", 4), ("other", 2)))
    job.run("BEGIN", gone, kept, other, "COMMIT")
    shards.query_all(removal.format("{db}.t_local"))
    job.run("BEGIN", gone, kept, "COMMIT", "BEGIN", gone, other, "COMMIT")
    assert (shards.counts("t_local"), shards.counts("other_local")) == ([2, 2], [1, 1])


@pytest.mark.slow
def test_a_retry_with_a_token_on_shards(start_shards, only_26):
    """The shards have staged the repeat before it is dropped."""
    shards = start_shards(2, 1)
    insert = f"INSERT INTO {shards.make('t', 'k UInt32', engine='ReplicatedMergeTree')} VALUES (1), (2)"
    job = Job(shards.nodes[0], "http", "default", user="default")
    job.run("BEGIN").run(insert, insert, insert_deduplication_token="a").run("COMMIT")
    assert shards.counts("t_local") == [1, 1]


def test_a_repeat_on_shards_does_not_move_the_window(start_shards, only_26):
    shards = start_shards(2, 1)
    order = "ORDER BY k PARTITION BY k SETTINGS non_replicated_deduplication_window = 2"
    insert = f"INSERT INTO {shards.make('t', 'k UInt32', order=order)} VALUES (1), (2), (3), (4)"
    job = Job(shards.nodes[0], "http", "default", user="default")
    job.run("BEGIN", insert, insert, "COMMIT")
    assert shards.counts("t_local") == [2, 2]


@pytest.mark.slow
def test_a_default_of_the_shards_that_chooses_another_partition(start_shards, only_26):
    shards = start_shards(2, 1)
    table = shards.make("t", "k UInt32, day UInt8", engine="ReplicatedMergeTree", order="ORDER BY k PARTITION BY day")
    shards.query_all("ALTER TABLE {db}.t DROP COLUMN day")
    job, insert = Job(shards.nodes[0], "http", "default", user="default"), f"INSERT INTO {table} VALUES (1), (2)"
    for day in 1, 2:
        shards.query_all(f"ALTER TABLE {{db}}.t_local MODIFY COLUMN day DEFAULT {day}")
        job.run("BEGIN", insert, "COMMIT")
    job.run("BEGIN", insert, "COMMIT")
    assert shards.counts("t_local") == [2, 2]


@pytest.mark.slow
def test_a_distributed_table_over_another(start_shards, only_26):
    shards = start_shards(2, 1, shard_access="node")
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    shards.query_all("CREATE TABLE {db}.outer (k UInt32) ENGINE = Distributed('all', {db}, 't', k)")
    job = Job(shards.nodes[0], "http", "default", user="default")
    insert = f"INSERT INTO {shards.table('outer')} VALUES (1), (2)"
    job.run("BEGIN", insert, insert, "COMMIT", "BEGIN", insert, "COMMIT")
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.both_pairs
@pytest.mark.parametrize("rows", ["(1), (2)", "(1)", "(2)"], ids=["both", "second", "first"])
def test_a_token_at_the_node_of_another_shard(start_shards, only_26, rows):
    shards = start_shards(2, 1)
    insert = f"INSERT INTO {shards.make('t', 'k UInt32', engine='ReplicatedMergeTree')} VALUES {rows}"
    settings = {"user": "default", "implicit_transaction": 1, "insert_deduplication_token": "a"}
    jobs = [Job(one, "http", "default", **settings) for one in shards.nodes]
    jobs[0].run(insert)
    jobs[1].run(insert)
    assert sum(shards.counts("t_local")) == rows.count("(")
    shards.query_all("TRUNCATE TABLE {db}.t_local")
    jobs[1].run(insert)
    assert sum(shards.counts("t_local")) == rows.count("(")


@pytest.mark.slow
@pytest.mark.parametrize("removal", ["TRUNCATE TABLE {}", "DELETE FROM {} WHERE k > 2"])
def test_files_of_one_partition_are_loaded_again(start_shards, only_26, removal):
    """The rows of the first file prove nothing about the others."""
    shards = start_shards(2, 1)
    table = shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    files = [f"INSERT INTO {table} VALUES ({key}), ({key + 1})" for key in (1, 3, 5)]
    job = Job(shards.nodes[0], "http", "default", user="default")
    for insert in files:
        job.run("BEGIN", insert, "COMMIT")
    shards.query_all("OPTIMIZE TABLE {db}.t_local FINAL")
    shards.query_all(removal.format("{db}.t_local"))
    for insert in files:
        job.run("BEGIN", insert, "COMMIT")
    job.run(files[-1], implicit_transaction=1)
    assert shards.counts("t_local") == [3, 3]


@pytest.mark.slow
def test_a_token_with_other_rows_on_shards(start_shards, only_26):
    shards = start_shards(2, 1)
    table = shards.make("t", "k UInt32, r UInt64", engine="ReplicatedMergeTree")
    job = Job(shards.nodes[0], "http", "default", user="default", insert_deduplication_token="a")
    insert = f"INSERT INTO {table} SELECT number, rand64() FROM numbers(2)"
    job.run("BEGIN", *[insert.replace("rand64()", "0")] * 2, "COMMIT", "BEGIN", insert).fails("COMMIT", REPEAT)
    job.run("BEGIN", f"INSERT INTO {table} VALUES (3, 0), (4, 0)").fails("COMMIT", "insert_deduplication_token")
    assert shards.counts("t_local") == [1, 1]


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
def test_a_default_of_the_distributed_table(start_shards, only_26):
    """The shards hash the rows before they add a MATERIALIZED column, or if they run the query, a DEFAULT."""
    shards = start_shards(2, 1)
    at_once = {"distributed_foreground_insert": 1, "async_insert": 0}
    job = Job(shards.nodes[0], "http", "default", user="default")
    source = shards.make("source", "k UInt32")
    shards.engines[0].query(f"INSERT INTO {source} VALUES (0), (1), (2), (3)", settings=at_once)
    query = f"SELECT k FROM {source} WHERE k < 2 ORDER BY ALL"
    json = 'FORMAT JSONEachRow {"k": 0} {"k": 1}'
    for kind, rest in ("MATERIALIZED", "(k) VALUES (0), (1)"), ("DEFAULT", f"(k) {query}"), ("MATERIALIZED", json):
        direct, staged = (new_name() for _ in range(2))
        columns = f"k UInt32, d UInt32 DEFAULT abs(k), t DateTime64(6) {kind} now64(6)"
        for name in direct, staged:
            shards.make(name, columns, engine="ReplicatedMergeTree")
        for _ in range(2):
            shards.engines[0].query(f"INSERT INTO {shards.table(direct)} {rest}", settings=at_once)
        insert = f"INSERT INTO {shards.table(staged)} {rest}"
        job.run("BEGIN", insert, "COMMIT", "BEGIN", insert)
        job.fails("COMMIT", REPEAT) if query in rest else job.run("COMMIT")
        assert shards.counts(f"{staged}_local") == shards.counts(f"{direct}_local")
        others = insert.replace("(0), (1)", "(2), (3)").replace("k < 2", "k > 1").replace(": 0}", ": 2}")
        job.run("BEGIN", others.replace(": 1}", ": 3}"), "COMMIT")


@pytest.mark.slow
@pytest.mark.both_pairs
def test_another_name_of_a_table_that_changes_its_rows(start_shards, only_26):
    shards = start_shards(2, 1)
    job = Job(shards.nodes[0], "http", "default", user="default")
    plainly = Job(shards.servers[0], "http", "default", user="default", distributed_foreground_insert=1, async_insert=0)
    for more, kind in ("MATERIALIZED abs(k)", ""), ("DEFAULT abs(k)", ""), ("", "Summing"):
        direct, staged = (new_name() for _ in range(2))
        for name in direct, staged:
            shards.make(name, f"k UInt32, v UInt32, m UInt32 {more}", engine=f"Replicated{kind}MergeTree")
            shards.query_all(f"SYSTEM STOP MERGES {{db}}.{name}_local")
        for key, ends in (2, ("", "_local")), (4, ("_local", "")):
            insert = f"INSERT INTO {{}} (k, v) VALUES ({key}, 5)"
            plainly.run(*(insert.format(shards.table(direct + end)) for end in ends))
            first, second = (insert.format(shards.table(staged + end)) for end in ends)
            refusal = job.run("BEGIN", first, "COMMIT", "BEGIN", second).refusal_of("COMMIT")
            assert not refusal or (kind and REPEAT in refusal)  # a sum proves no equal rows
            job.run("ROLLBACK")
        assert shards.counts(f"{staged}_local") == shards.counts(f"{direct}_local")


@pytest.mark.slow
@pytest.mark.both_pairs
def test_the_same_rows_under_another_name(start_shards, only_26):
    """The first shard stores the even keys."""
    shards = start_shards(2, 1)
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree", order="ORDER BY k PARTITION BY k")
    shards.query_all("CREATE TABLE {db}.twin (k UInt32) ENGINE = Distributed('all', {db}, 't_local', k)")
    job = Job(shards.nodes[0], "http", "default", user="default")
    for names in ("t", "t_local"), ("t_local", "t"), ("t", "twin"):
        first, second = (f"INSERT INTO {shards.table(name)} VALUES" for name in names)
        job.run("BEGIN", f"{first} (2), (4)", f"{second} (2), (4)", "COMMIT", "BEGIN", f"{second} (2), (4)", "COMMIT")
        job.run("BEGIN").run(f"{first} (6)", insert_deduplication_token="a").run("COMMIT")
        job.run("BEGIN").run(f"{second} (6)", insert_deduplication_token="a").fails("COMMIT", REPEAT)
        assert shards.counts("t_local") == [3, 0]
        shards.query_all("TRUNCATE TABLE {db}.t_local")


@pytest.mark.slow
def test_local_inserts_are_judged_one_by_one(start_shards, only_26):
    shards = start_shards(2, 1)
    table = shards.make("t", "k UInt32", engine="ReplicatedMergeTree", order="ORDER BY k PARTITION BY k")
    log = shards.make("log", "k UInt32")
    first, second = (Job(one, "http", "default", user="default") for one in shards.nodes)
    local = f"INSERT INTO {shards.table('t_local')} VALUES"
    for dropped in 1, 2:
        for job, key in (first, 2), (second, 1):
            job.run("BEGIN", f"{local} ({key})", f"{local} (7{key})", f"INSERT INTO {log} VALUES (0), (1)", "COMMIT")
        shards.query_all(f"ALTER TABLE {{db}}.t_local DROP PARTITION {dropped}")
        first.run("BEGIN", f"INSERT INTO {table} VALUES (1), (2)").fails("COMMIT", REPEAT)
        first.run("BEGIN", f"INSERT INTO {table} VALUES ({dropped})", "COMMIT")
        assert shards.counts("t_local") == [2, 2]
        shards.query_all("TRUNCATE TABLE {db}.t_local")


@pytest.mark.slow
@pytest.mark.versions(since="26.7")
def test_a_token_that_fills_one_more_partition(start_shards, only_26):
    shards = start_shards(2, 1)
    table = shards.make("t", "k UInt32", engine="ReplicatedMergeTree", order="ORDER BY k PARTITION BY k")
    job = Job(shards.nodes[0], "http", "default", user="default", insert_deduplication_token="a")
    job.run("BEGIN", f"INSERT INTO {table} VALUES (2), (4)", "COMMIT")
    job.run("BEGIN", f"INSERT INTO {table} VALUES (2), (4), (6)").fails("COMMIT", REPEAT)
    job.run("BEGIN", f"INSERT INTO {table} VALUES (6)", "COMMIT")
    assert shards.counts("t_local") == [3, 0]
