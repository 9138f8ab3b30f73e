# SPDX-License-Identifier: Apache-2.0
"""A large job sends the checkpoints of all its subtasks at one instant. They share scratch tables and queries."""

import collections
import contextlib
import re
import threading
import time
import types
from concurrent.futures import ThreadPoolExecutor

import pytest

from recorder import Recorder
from rest import LENT_TABLES, Client, at_once, read_response, until
from skipping import Skipping

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

SUBTASKS = 64
COPIES = 24  # ENOUGH_COPIES of scratch.c


class Holder(Recorder):
    """Holds back the answers to queries of system tables, so that the writes behind them have to wait."""

    def __init__(self, port):
        self.is_open, self.holds, self.delay_s = threading.Event(), threading.Event(), 0
        self.is_open.set()
        super().__init__(port)

    def passed(self, way, data, source, to):
        request = self.last.get(to, b"") if way == "down" else b""
        if b"system.tables" in request and not self.is_open.is_set():
            self.holds.set()
            self.is_open.wait()
        if b"system." in request and data.startswith(b"HTTP/"):
            time.sleep(self.delay_s)
        return super().passed(way, data, source, to)


class Job:
    def __init__(self, engine, start_node, replicated=True):
        self.engine, self.replicated, self.bursts = engine, replicated, 0
        self.table = self.make("t")
        self.proxy = Holder(engine.server.http_port)
        behind = types.SimpleNamespace(url=self.proxy.url, account=engine.server.account)
        self.node = start_node(behind, "sqlite", kind=Skipping)
        self.client = Client(self.node.url)

    def make(self, name):
        path = f"/bursts/{self.engine.database}/{name}"
        kind = f"ReplicatedMergeTree('{path}', 'r')" if self.replicated else "MergeTree"
        return self.engine.make(name, "k UInt32", f"ENGINE = {kind} ORDER BY k")

    def add_view(self):
        view, target = self.engine.table("v"), self.make("copy")
        self.engine.query(f"CREATE MATERIALIZED VIEW {view} TO {target} AS SELECT k FROM {self.table}")
        return target

    def keys(self, table):
        return [int(key) for key in self.engine.query(f"SELECT k FROM {table} ORDER BY k").split()]

    def burst_needs(self, most):
        """Checks the requests for each subtask in one checkpoint of all."""
        first, self.bursts = SUBTASKS * self.bursts, self.bursts + 1
        self.proxy.take()
        at_once(SUBTASKS, lambda i: self.client.prepared(f"x{first + i}", self.table, b"%d\n" % (first + i)))
        at_once(SUBTASKS, lambda i: self.client.commit(f"x{first + i}").ok())
        sent = self.proxy.take()
        kinds = collections.Counter(re.sub(r"s_\w+|\d+", "", statement)[:70] for statement in sent)
        print(f"{len(sent) / SUBTASKS:.2f} requests for each subtask: {kinds}")
        assert len(sent) <= most * SUBTASKS
        assert count("CREATE MATERIALIZED VIEW", sent) <= COPIES


def count(words, statements):
    return sum(words in statement for statement in statements)


@pytest.mark.slow
@pytest.mark.parametrize(("pause_s", "most"), [(0, 4.1), pytest.param(360, 9, marks=pytest.mark.slow)])
def test_the_requests_of_two_bursts(engine, start_node, pause_s, most):
    job = Job(engine, start_node)
    copy = job.add_view()
    time.sleep(0.1)  # a younger definition file proves nothing
    job.node.stop_clock()  # so that a busy machine makes no loan a long one
    job.proxy.delay_s = 0.2  # … and the subtasks meet there, however slowly their threads start

    job.burst_needs(9)
    if pause_s:
        job.node.idle(pause_s)
        until(lambda: sum(job.client.metrics("scratch_tables{")) == 0)
    job.burst_needs(most)
    assert job.keys(job.table) == job.keys(copy) == list(range(2 * SUBTASKS))

    job.node.idle(15)
    checks = until(job.proxy.take)
    until(lambda: job.client.metrics('scratch_tables{condition="creating"') == [0])
    assert count("CHECK GRANT", checks + job.proxy.take()) == 1


@pytest.mark.slow
def test_stalled_uploads_hold_up_no_other_write(engine, start_node):
    job, stalled = Job(engine, start_node), range(COPIES + 6)
    with contextlib.ExitStack() as stack:
        uploads = [stack.enter_context(job.client.raw()) for _ in stalled]
        for key, upload in enumerate(uploads):
            job.client.begin(f"x{key}").ok(201)
            path = job.client.path(f"x{key}", "writes", query=f"INSERT INTO {job.table} FORMAT TSV")
            upload.sendall(f"POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\n{key + 100}".encode())
        until(lambda: job.client.metrics(LENT_TABLES) == [len(stalled)])
        job.client.prepared("other", job.table, b"1\n")
        job.client.commit("other").ok()
        assert job.keys(job.table) == [1]

        for key, upload in enumerate(uploads):
            upload.sendall(b"\n")
            read_response(upload).ok()
            (job.client.commit if key % 2 else job.client.rollback)(f"x{key}").ok()
    assert job.keys(job.table) == [1, *(key + 100 for key in stalled[1::2])]


@pytest.mark.slow
def test_more_loans_may_last_longer(engine, start_node):
    job, most = Job(engine, start_node, replicated=False), 5 * COPIES  # so many may last 1.25 s
    waiting = 'scratch_tables{condition="waiting"'
    job.node.stop_clock()
    with contextlib.ExitStack() as stack:
        for key in range(most + 1):
            job.client.begin(f"x{key}").ok(201)
            path = job.client.path(f"x{key}", "writes", query=f"INSERT INTO {job.table} FORMAT TSV")
            upload = stack.enter_context(job.client.raw())
            upload.sendall(f"POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\n1".encode())
        for lent in (*range(COPIES, most + 1, COPIES), most, most + 1):
            until(lambda lent=lent: job.client.metrics(LENT_TABLES) == [lent])
            until(lambda lent=lent: job.client.metrics(waiting) == [most + 1 - lent])
            job.node.idle(1)
    job.node.start_clock()


@pytest.mark.parametrize("change", ["view", "column"])
@pytest.mark.parametrize(("replicated", "is_first"), [(True, True), (False, False), (True, False), (False, True)])
@pytest.mark.sample(2)
def test_a_write_shares_no_answer_from_before_a_change(engine, start_node, replicated, is_first, change):
    job = Job(engine, start_node, replicated)
    client = job.client
    time.sleep(0.1)  # a younger definition file proves nothing
    if not is_first:
        client.prepared("warm", job.table, b"0\n")
        client.rollback("warm").ok()
    client.begin("early").ok(201)
    client.begin("late").ok(201)
    job.proxy.is_open.clear()
    with ThreadPoolExecutor(2) as pool:
        try:
            early = pool.submit(client.write, "early", f"INSERT INTO {job.table} (k) FORMAT TSV", b"1\n")
            until(job.proxy.holds.is_set)
            if change == "view":
                filled, column, row = job.add_view(), "k", b"7\n"
            else:
                engine.query(f"ALTER TABLE {job.table} ADD COLUMN added UInt32")
                filled, column, row = job.table, "added", b"2\t7\n"
            late = pool.submit(client.write, "late", f"INSERT INTO {job.table} FORMAT TSV", row)
            time.sleep(0.3)  # nothing shows that it waits for the same query
        finally:
            job.proxy.is_open.set()
    late.result().ok()
    early.result()
    client.rollback("early").ok()
    client.prepare("late").ok()
    client.commit("late").ok()
    assert engine.value(f"SELECT groupArray({column}) FROM {filled}") == "[7]"
