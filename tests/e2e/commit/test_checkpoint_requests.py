# SPDX-License-Identifier: Apache-2.0
"""How many requests a streaming job's checkpoint sends to ClickHouse. A check that adds one must show here."""

import functools
import itertools
import time
import types

import pytest

from clickhouse_http import ask
from recorder import Recorder
from rest import Client, until
from skipping import Skipping

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

REPLICATED = {"replicated": True}
# The table, and its requests in a steady stream and after a pause.
TABLES = {
    "plain": ({}, 4, 8),
    "replicated": (REPLICATED, 7, 11),
    "a view": ({**REPLICATED, "views": 1}, 11, 15),
    "a definer": ({**REPLICATED, "views": 1, "security": "DEFINER = admin SQL SECURITY DEFINER"}, 11, 18),
    "ten views": ({**REPLICATED, "views": 10}, 20, 24),
}


class Job:
    """Writes through a node whose clock stands still, so that a busy machine changes no count."""

    def __init__(self, engine, start_node, replicated=False, views=0, security=""):
        def make(name, kind):
            clause = f"Replicated{kind}('/counted/{engine.database}/{name}', 'r')" if replicated else kind
            return engine.make(name, "k UInt32, n UInt64", f"ENGINE = {clause} ORDER BY k")

        self.engine, self.keys = engine, itertools.count()
        self.table = make("t", "MergeTree")
        self.sums = [make(f"sums{i}", "SummingMergeTree") for i in range(views)]
        for i, sums in enumerate(self.sums):
            select = f"SELECT 0 AS k, count() AS n FROM {self.table}"
            engine.query(f"CREATE MATERIALIZED VIEW {engine.table(f'v{i}')} TO {sums} {security} AS {select}")
        self.recorder = Recorder(engine.server.http_port)
        behind = types.SimpleNamespace(url=self.recorder.url, account=engine.server.account)
        self.node = start_node(behind, "sqlite", kind=Skipping, implicit_transactions="true")
        self.client = Client(self.node.url)
        time.sleep(0.1)  # a younger definition file proves nothing
        self.node.stop_clock()
        self.checkpoint()
        self.checkpoint()

    def checkpoint(self):
        key = next(self.keys)
        self.client.prepared(f"checkpoint-{key}", self.table, f"{key}\t1\n".encode())
        self.client.commit(f"checkpoint-{key}").ok()
        return self.recorder.take()

    def insert(self, url, key, **settings):
        ask(url, body=f"{key}\t1\n", query=f"INSERT INTO {self.table} FORMAT TSV", **settings).ok()
        return self.recorder.take()

    def has(self, rows):
        for table in (self.table, *self.sums):
            assert int(self.engine.value(f"SELECT sum(n) FROM {table}")) == rows


@pytest.mark.sample(2)
@pytest.mark.parametrize("case", TABLES)
def test_a_checkpoint(engine, start_node, case):
    shape, steady, after_a_pause = TABLES[case]
    job = Job(engine, start_node, **shape)
    sent = job.checkpoint()
    assert len(sent) == steady, "\n".join(sent)

    job.node.idle(15)
    (meanwhile,) = until(job.recorder.take)
    assert meanwhile.startswith("CHECK GRANT ")
    sent = job.checkpoint()
    assert len(sent) == after_a_pause, "\n".join(sent)
    job.has(4)


def test_an_implicit_insert(engine, start_node):
    job = Job(engine, start_node, replicated=True)
    job.insert(job.node.url, 100)
    sent = job.insert(job.node.url, 101)
    assert len(sent) == 6, "\n".join(sent)
    job.has(4)


def test_a_token_reads_the_whole_window_only_if_it_is_there(engine, start_node):
    def reads_window(key):
        sent = job.insert(job.node.url, key, insert_deduplication_token=f"batch_{key}")
        return any("/blocks'" in statement for statement in sent)

    job = Job(engine, start_node, replicated=True)
    job.insert(engine.server.url, 100, insert_deduplication_token="batch_100")
    assert not reads_window(101)
    assert reads_window(100)
    job.has(4)


# ---- old tables, slow commits and large jobs ----

DESCRIPTION = "create_table_query"


def having(words, statements):
    return [statement for statement in statements if words in statement]


def test_long_mutations_are_read_once(engine, start_node):
    job = Job(engine, start_node, replicated=True)
    engine.query(f"ALTER TABLE {job.table} DELETE WHERE k IN {tuple(range(1000, 2000))} SETTINGS mutations_sync = 1")
    assert len(having("system.mutations", job.checkpoint())) == 1
    sent = job.checkpoint()
    assert (len(sent), having("system.mutations", sent)) == (TABLES["replicated"][1], [])
    job.has(4)


@pytest.mark.slow
def test_many_parts_are_counted_once_until_others_fill_the_partition(engine, start_node):
    def add_parts(count):
        by_row = "max_block_size = 1, min_insert_block_size_rows = 1"
        engine.query(f"SYSTEM STOP MERGES {job.table}")
        engine.query(f"INSERT INTO {job.table} SELECT number, 1 FROM numbers({count}) SETTINGS {by_row}")

    job = Job(engine, start_node)
    add_parts(210)
    engine.query(f"SYSTEM START MERGES {job.table}")
    engine.query(f"OPTIMIZE TABLE {job.table} FINAL")
    engine.query(f"SYSTEM STOP MERGES {job.table}")
    engine.query(f"ALTER TABLE {job.table} MODIFY SETTING parts_to_throw_insert = 80")
    sent = []
    for _ in range(10):
        sent += job.checkpoint()
        job.node.idle(2)
    assert len(having("system.parts", sent)) == 1
    job.has(222)

    job.client.written("full", job.table, b"1\t1\n")
    add_parts(69)
    assert "80 active parts in a partition" in job.client.prepare("full").fails("BUSY").error["message"]
    job.client.rollback("full").ok()


@pytest.mark.parametrize("views", [2, pytest.param(63, marks=pytest.mark.slow)])
def test_a_slow_commit_checks_its_tables_together(engine, start_node, views):
    job = Job(engine, start_node, replicated=True, views=views)
    job.recorder.before_attach = lambda: job.node.idle(6)
    sent = job.checkpoint()
    after = sent[sent.index(having("ATTACH PART", sent)[-1]) + 1 :]
    assert len(having("SELECT", after)) == 2, "\n".join(after)
    job.has(3)


class WideJob(Job):
    """Writes to its tables in turn."""

    def __init__(self, engine, start_node, tables, **settings):
        self.tables = [engine.make(f"w{i}", "k UInt32", "ENGINE = MergeTree ORDER BY k") for i in range(tables)]
        time.sleep(2.1)  # the description of a younger table expires
        super().__init__(engine, functools.partial(start_node, **settings))

    def write(self):
        xid = f"checkpoint-{next(self.keys)}"
        self.client.begin(xid).ok(201)
        for table in self.tables:
            self.client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"1\n").ok()
        return xid

    def checkpoint(self):
        self.client.commit(self.write()).ok()
        return self.recorder.take()


def test_unchanged_tables_are_checked_together(engine, start_node):
    job = WideJob(engine, start_node, 5)
    job.node.idle(11)
    xid = job.write()
    assert having(DESCRIPTION, job.recorder.take()) == []
    for request in (job.client.prepare, job.client.commit):
        job.node.idle(11)
        request(xid).ok()
        (check,) = having("system.tables", job.recorder.take())
        assert DESCRIPTION not in check

    xid = job.write()
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('late')} TO {job.table} AS SELECT k FROM {job.tables[-1]}")
    job.client.prepare(xid).fails("SCHEMA_CHANGED")
    job.client.rollback(xid).ok()


@pytest.mark.slow
@pytest.mark.parametrize(("tables", "most"), [(12, 10), pytest.param(270, 256, marks=pytest.mark.slow)])
def test_more_tables_than_scratch_tables(engine, start_node, tables, most):
    job = WideJob(engine, start_node, tables, scratch_tables_max=most)
    assert len(having("CREATE TABLE", job.checkpoint())) <= tables - most + 2

    job.tables = job.tables[:4]  # the tables of an earlier job make room for these
    job.checkpoint()
    job.checkpoint()
    assert having("CREATE TABLE", job.checkpoint()) == []
