# SPDX-License-Identifier: Apache-2.0
"""How many requests a streaming job's checkpoint sends to ClickHouse. A check that adds one must show here."""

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


@pytest.mark.parametrize("case", TABLES)
def test_a_checkpoint(engine, start_node, case):
    shape, steady, after_a_pause = TABLES[case]
    job = Job(engine, start_node, **shape)
    sent = job.checkpoint()
    assert len(sent) == steady, "\n".join(sent)

    job.node.skip(15)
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
