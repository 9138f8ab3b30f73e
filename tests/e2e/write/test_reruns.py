# SPDX-License-Identifier: Apache-2.0
"""An implicit INSERT with an earlier query id is a retry while its rows are there, and a new run when they are gone."""

import pytest

import versions
from callers import new_name
from clickhouse_http import ask
from rest import Client, until

BY_HALVES = "PARTITION BY k % 2 ORDER BY k"
PLAIN = f"ENGINE = MergeTree {BY_HALVES}"
REPLICATED = f"ENGINE = ReplicatedMergeTree('/reruns/{{database}}/{{table}}', 'r') {BY_HALVES}"
KINDS = pytest.mark.parametrize("definition", [PLAIN, REPLICATED], ids=["plain", "replicated"])
MERGE = "OPTIMIZE TABLE {t} FINAL"
OTHERS = "INSERT INTO {t} (k) VALUES (10), (11)"

pytestmark = pytest.mark.usefixtures("only_26")


@pytest.fixture
def node(engine, start_node, store_name):
    return start_node(engine, store_name, implicit_transactions="true")


class Job:
    def __init__(self, engine, node, definition, columns="k UInt32", source="VALUES (1), (2), (4)"):
        self.engine, self.node, self.source, self.id = engine, node, source, new_name()
        self.table = engine.make(new_name(), columns, definition)
        self.create = f"CREATE TABLE {self.table} ({columns}) {definition}"

    def run(self, **settings):
        return ask(self.node.url, body=f"INSERT INTO {self.table} (k) {self.source}", query_id=self.id, **settings)

    def then(self, *statements):
        for statement in statements:
            self.engine.query(statement.replace("{t}", self.table), settings={"mutations_sync": 2})
        return self

    def keys(self):
        return [int(key) for (key,) in self.engine.rows(f"SELECT k FROM {self.table} WHERE k < 10 ORDER BY k")]

    def stores(self, keys=(1, 2, 4), **settings):
        assert self.run(**settings).ok().headers.get("X-Chxa-Replay") != "true"
        self.repeats(keys, **settings)

    def repeats(self, keys=(1, 2, 4), **settings):
        assert self.run(**settings).ok().headers["X-Chxa-Replay"] == "true"
        assert self.keys() == list(keys)

    def is_refused(self, words="neither a retry nor a new run", **settings):
        before, reply = self.keys(), self.run(**settings)
        assert reply.status == 409 and words in reply.body.decode(), reply
        assert self.keys() == before
        assert not Client(self.node.url).list(unfinished=1).ok()["transactions"]


def test_truncate_and_load(engine, node):
    job = Job(engine, node, PLAIN)
    for _ in range(3):
        job.stores()
        job.then("TRUNCATE TABLE {t}")
    job.source = "VALUES (1), (2), (6)"
    job.is_refused("another INSERT had the query id")


@pytest.mark.slow
@pytest.mark.both_pairs
@KINDS
def test_each_way_to_remove_the_rows(engine, node, definition):
    job = Job(engine, node, definition)
    job.stores()
    for steps in (
        ["TRUNCATE TABLE {t}"],
        [OTHERS, MERGE, "TRUNCATE TABLE {t}", OTHERS, "INSERT INTO {t} (k) VALUES (12), (13)", MERGE],
        ["ALTER TABLE {t} DROP PARTITION 0", "ALTER TABLE {t} DROP PARTITION 1"],
        ["DELETE FROM {t} WHERE 1"],
        [OTHERS, MERGE, "DELETE FROM {t} WHERE k < 10"],
        [MERGE, "ALTER TABLE {t} DELETE WHERE k < 10"],
        ["DROP TABLE {t} SYNC", job.create],
        ["DROP TABLE {t} SYNC", job.create, OTHERS],
        ["DROP TABLE {t} SYNC", job.create, OTHERS, "INSERT INTO {t} (k) VALUES (12), (13)", MERGE],
    ):
        job.then(*steps).stores()


@pytest.mark.slow
@pytest.mark.both_pairs
@KINDS
def test_rows_that_are_left(engine, node, definition):
    job = Job(engine, node, definition, "k UInt32, v UInt8")
    job.stores()
    for step in OTHERS, MERGE, "DELETE FROM {t} WHERE k = 10", "ALTER TABLE {t} DELETE WHERE k = 11":
        job.then(step).repeats()
    job.then("DELETE FROM {t} WHERE k = 2").is_refused()
    job.then("TRUNCATE TABLE {t}").stores()
    job.then("ALTER TABLE {t} DROP PARTITION 0").is_refused()


@pytest.mark.slow
@pytest.mark.both_pairs
@KINDS
@pytest.mark.versions(since="25.8")
def test_long_after_merges_and_a_restart(engine, node, definition):
    eager = "old_parts_lifetime = 0, cleanup_delay_period = 1, max_cleanup_delay_period = 1"
    job = Job(engine, node, f"{definition} SETTINGS {eager}, cleanup_delay_period_random_add = 0")
    job.stores()
    job.then(OTHERS, MERGE)
    old = f"SELECT count() FROM system.parts WHERE database || '.' || table = '{job.table}' AND NOT active"
    until(lambda: engine.value(old) == "0", seconds=60)
    node.stop()
    node.start()
    job.repeats()
    versions.skip_unless_users(engine.server.version)  # chxad's account must be allowed to read system.row_policies
    job.then("DELETE FROM {t} WHERE k < 10").stores()


@pytest.mark.slow
@pytest.mark.both_pairs
def test_rows_that_differ_in_each_run(engine, node):
    job = Job(engine, node, PLAIN, "k UInt32, id UUID DEFAULT generateUUIDv4()")
    job.stores()
    job.then(OTHERS, "DELETE FROM {t} WHERE k = 10").repeats()
    job.then("DELETE FROM {t} WHERE k < 10").stores()
    job.then(MERGE, "DELETE FROM {t} WHERE k = 11").is_refused()


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_select_whose_source_has_changed(engine, node):
    source = engine.make("source", "k UInt32", PLAIN)
    job = Job(engine, node, PLAIN, source=f"SELECT k FROM {source}")
    job.run().ok()
    job.then(f"INSERT INTO {source} VALUES (1)").stores([1])
    job.then(f"INSERT INTO {source} VALUES (2)").is_refused("its rows were stored")
    job.then("TRUNCATE TABLE {t}").stores([1, 2])


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "options", [{}, {"chxa_overwrite": "all"}, {"chxa_delete": "k < 10"}], ids=["insert", "overwrite", "delete"]
)
def test_a_nightly_job_with_one_query_id(engine, node, options):
    options = {**options, "user": "admin"} if options else options  # an ordinary user may not delete
    source = engine.make("source", "k UInt32", PLAIN)
    job = Job(engine, node, REPLICATED, source=f"SELECT k FROM {source}")
    job.then(f"INSERT INTO {source} VALUES (1), (2)").stores([1, 2], **options)
    job.then(f"TRUNCATE TABLE {source}", f"INSERT INTO {source} VALUES (3), (4)")
    job.is_refused("its rows were stored", **options)
    job.repeats([1, 2], chxa_write_id=job.id, **options)
    job.id = new_name()
    job.stores([3, 4] if options else [1, 2, 3, 4], **options)


def test_a_loop_with_one_query_id(engine, node):
    source, client = engine.make("source", "k UInt32", PLAIN), Client(node.url)
    job = Job(engine, node, PLAIN, source=f"SELECT max(k) FROM {source}")
    client.begin("loop").ok(201)
    job.then(f"INSERT INTO {source} VALUES (1)").run(chxa_txn="loop").ok()
    reply = job.then(f"INSERT INTO {source} VALUES (2)").run(chxa_txn="loop")
    assert reply.status == 409 and b"is part of this transaction" in reply.body, reply
    job.repeats([], chxa_txn="loop", chxa_write_id=job.id)
    job.id = new_name()
    job.run(chxa_txn="loop").ok()
    client.commit("loop").ok()
    assert job.keys() == [1, 2]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_rows_that_a_merge_has_cancelled(engine, node):
    columns = "k UInt32, sign Int8 DEFAULT -1"
    job = Job(engine, node, "ENGINE = CollapsingMergeTree(sign) ORDER BY k", columns, "VALUES (1)")
    job.then("INSERT INTO {t} VALUES (1, 1)").run().ok()
    job.then(MERGE).repeats([])


@pytest.mark.slow
@pytest.mark.both_pairs
def test_views_and_tokens(engine, node):
    job, seen = Job(engine, node, PLAIN), engine.make("seen", "k UInt32", PLAIN)
    job.then(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {seen} AS SELECT k FROM {{t}}").stores()
    job.then("TRUNCATE TABLE {t}").is_refused()
    job.then(f"TRUNCATE TABLE {seen}").stores()
    assert engine.count(seen) == 3

    job = Job(engine, node, REPLICATED)
    for _ in range(2):
        job.then("TRUNCATE TABLE {t}").stores(insert_deduplication_token="a")
    job.then("ALTER TABLE {t} DROP PARTITION 0").is_refused(insert_deduplication_token="a")


@pytest.mark.slow
def test_at_other_nodes(start_shards):
    shards = start_shards(2, 2, implicit_transactions="true")
    shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    local = shards.table("t_local")

    def run(at, table=local):
        return ask(shards.nodes[at].url, body=f"INSERT INTO {table} VALUES (1), (2), (3), (4)", query_id=table)

    def counts():
        shards.query_all(f"SYSTEM SYNC REPLICA {local}")
        return shards.counts("t_local")

    shards.query_all(f"SYSTEM STOP FETCHES {local}")
    for at in range(4):
        until(lambda at=at: run(at).status == 200)
    shards.query_all(f"SYSTEM START FETCHES {local}")
    assert counts() == [4, 4, 0, 0]
    shards.query_all(f"TRUNCATE TABLE {local} SETTINGS alter_sync = 2")
    for at in 1, 0:
        until(lambda at=at: run(at).status == 200)
    assert counts() == [4, 4, 0, 0]

    spread = shards.table("t")
    run(0, spread).ok()
    assert counts() == [6, 6, 2, 2]
    shards.nodes[0].stop()  # its replica's node answers for it
    until(lambda: run(2, spread).status == 200)
    assert counts() == [6, 6, 2, 2]
    shards.query_all(f"TRUNCATE TABLE {local} SETTINGS alter_sync = 2")
    until(lambda: run(2, spread).status == 200)
    assert counts() == [2, 2, 2, 2]


class Spread:
    """A job on two shards. Even keys go to the first."""

    def __init__(self, shards, table, keys, **settings):
        self.shards, self.settings = shards, {"query_id": new_name(), **settings}
        self.insert = f"INSERT INTO {shards.table(table)} VALUES " + ", ".join(f"({key})" for key in keys)
        shards.query_all("TRUNCATE TABLE {db}.t_local")

    def gives(self, at, status, counts):
        reply = ask(self.shards.nodes[at].url, body=self.insert, **self.settings)
        assert (reply.status, self.shards.counts("t_local")) == (status, counts), reply


@pytest.mark.slow
@pytest.mark.both_pairs
@pytest.mark.parametrize("kind", ["MergeTree", "ReplicatedMergeTree"])
def test_rows_on_other_shards(start_shards, kind):
    shards = start_shards(implicit_transactions="true")
    shards.make("t", "k UInt32", engine=kind)
    local, there = shards.table("t_local"), shards.engines[1]
    for keys, counts in ([1, 3], [0, 2]), ([1, 2, 3], [1, 2]):
        job = Spread(shards, "t", keys)
        for removal in "TRUNCATE TABLE {db}.t_local", "DELETE FROM {db}.t_local WHERE 1", "SELECT 1":
            for at in 0, 0, 1:
                job.gives(at, 200, counts)
            shards.query_all(removal)
        there.query(f"INSERT INTO {local} VALUES (5), (7)")
        there.query(f"OPTIMIZE TABLE {local} FINAL")
        there.query(f"DELETE FROM {local} WHERE k = 5")
        job.gives(0, 200, [counts[0], 3])
        there.query(f"DELETE FROM {local} WHERE k = 1")
        job.gives(0, 409, [counts[0], 2])
    there.query(f"TRUNCATE TABLE {local}")
    job.gives(0, 409, [1, 0])

    job = Spread(shards, "t", [1], insert_deduplication_token="a")
    for _ in range(2):
        there.query(f"TRUNCATE TABLE {local}")
        job.gives(0, 200, [0, 1])
        job.gives(0, 200, [0, 1])

    job = Spread(shards, "t_local", [1])
    job.gives(1, 200, [0, 1])
    job.gives(0, 200, [0, 1])
    there.query(f"TRUNCATE TABLE {local}")
    shards.nodes[1].stop()
    job.gives(0, 503, [0, 0])
    shards.nodes[1].start()
    until(lambda: ask(shards.nodes[0].url, body=job.insert, **job.settings).status == 200)
    job.gives(1, 200, [1, 0])
    assert not shards.client.list(unfinished=1).ok()["transactions"]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_token_that_only_some_shards_have_forgotten(start_shards):
    shards = start_shards(implicit_transactions="true")
    shards.make("t", "k UInt32", "ORDER BY k SETTINGS non_replicated_deduplication_window = 9")
    job = Spread(shards, "t", [1, 2], insert_deduplication_token="a")
    del job.settings["query_id"]
    for emptied, left in (0, [0, 1]), (1, [1, 0]):
        job.gives(0, 200, [1, 1])
        job.gives(0, 200, [1, 1])
        shards.engines[emptied].query(f"TRUNCATE TABLE {shards.table('t_local')}")
        job.gives(0, 422, left)
        shards.query_all("TRUNCATE TABLE {db}.t_local")


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_after_a_stand_in_has_committed(start_machines):
    owner, other = machines = start_machines(implicit_transactions="true")
    machines.shards.make("t", "k UInt32", engine="ReplicatedMergeTree")
    table = machines.shards.table("t_local")
    insert = f"INSERT INTO {table} FORMAT TSV"
    owner.client.begin("insert:job", copies=2).ok(201)  # an implicit one that its node did not finish
    owner.client.write("insert:job", insert, b"1\n", write_id="job").ok()
    owner.client.prepare("insert:job").ok()
    owner.crash()
    until(lambda: other.client.commit("insert:job", wait_ms=5000).status == 200, seconds=150)
    for step in "SELECT 1", f"TRUNCATE TABLE {table}", "SELECT 1":
        other.engine.query(step)
        until(lambda: ask(other.node.url, body=b"1\n", query=insert, query_id="job").status == 200)
        assert other.engine.count(table) == 1
