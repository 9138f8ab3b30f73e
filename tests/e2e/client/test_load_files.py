# SPDX-License-Identifier: Apache-2.0
"""client/examples/load_files.*, killed at any time and at each of their requests: every row of every file once.

A loader reaches chxad through a proxy that kills it at a piece of a request or an answer. The piece was forwarded before, or is
forwarded late, when the next start may have begun. CHXA_SINK_KILLS (tests/run sink: 500) visits every piece, and kills more
often at random.
"""
import itertools
import os
import random
import shutil
import signal
import subprocess
import sys
import threading
import time

import pytest
from clients import node_client
from proxies import Relay
from rest import Client, split_url
from servers import ROOT

EXAMPLES = ROOT / "client" / "examples"
KILLS = int(os.environ.get("CHXA_SINK_KILLS", "40"))
MANY = KILLS > 100
if MANY:
    pytestmark = pytest.mark.big
# Of the two files that each start finds. The second is sent in several pieces.
ROWS = (5, 12_000)

_numbers = itertools.count(1)


class KillingProxy(Relay):
    """Before a node, for one start of a loader. Places are counted from 0, two for each piece; None: kill nowhere."""

    def __init__(self, node, place):
        self.place, self.seen, self.victim = place, 0, None
        self.lock = threading.Lock()
        super().__init__(split_url(node.url))

    def passed(self, way, data, source, to):
        goes_on = self.goes_on()
        if not goes_on:
            time.sleep(random.uniform(0, 1.5))
        return super().passed(way, data, source, to) and goes_on and self.goes_on()

    def goes_on(self):
        """False: this was the place, and the loader is dead."""
        with self.lock:
            self.seen += 1
            if self.seen - 1 != self.place:
                return True
            self.victim.kill()
            return False


class Job:
    """A folder that gets more files, the program that loads it, and what must be true of the table at any time."""

    def __init__(self, folder, language, engine, table, node):
        self.folder = folder / f"loader{next(_numbers)}"
        self.files = self.folder / "incoming"
        self.files.mkdir(parents=True)
        self.engine, self.table, self.node = engine, table, node
        self.name = f"{language}-loader"
        self.rows = self.n_files = self.kills = 0
        if language == "python":
            self.program = [sys.executable, EXAMPLES / "load_files.py"]
        else:
            # Node looks for packages beside the program.
            (self.folder / "node_modules").symlink_to(node_client() / "node_modules")
            self.program = ["node", shutil.copy(EXAMPLES / "load_files.mjs", self.folder)]

    def loaded(self):
        """Files that are committed."""
        checkpoint = Client(self.node.url).sink(self.name).ok()["checkpoint"]
        return int(checkpoint["meta"]["file"].split(".")[0]) if checkpoint else 0

    def grow(self):
        """Two files wait for the next start, and no more: many starts never get far."""
        for rows in ROWS[self.n_files - self.loaded():]:
            self.n_files += 1
            numbers = range(self.rows + 1, self.rows + rows + 1)
            self.rows += rows
            (self.files / f"{self.n_files:06}.csv").write_text("n,text\n" + "".join(f'{n},"row {n}"\n' for n in numbers))

    def spawn(self, url):
        return subprocess.Popen(
            [*self.program, self.name, self.table, "CSVWithNames", self.files],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env={**os.environ, "CHXA": url},
        )

    def start(self, place=None):
        """True: it was killed there. False: it came to its end first. Nothing else may happen."""
        proxy = KillingProxy(self.node, place)
        proxy.victim = self.spawn(proxy.url)
        killed = self.ended(proxy.victim)
        proxy.close()
        return killed

    def ended(self, process):
        output, _ = process.communicate(timeout=100)
        assert process.returncode in (0, -signal.SIGKILL), output
        self.kills += process.returncode != 0
        return process.returncode != 0

    def check_no_row_twice(self):
        count, distinct = map(int, self.engine.rows(f"SELECT count(), uniqExact(n) FROM {self.table}")[0])
        assert count == distinct <= self.rows

    def check_end(self):
        """It runs to its end, and every row is there once."""
        assert not self.start()
        texts = "sum(text = concat('row ', toString(n)))"
        found = self.engine.rows(f"SELECT count(), uniqExact(n), sum(n), {texts} FROM {self.table}")[0]
        assert found == [str(number) for number in (self.rows, self.rows, self.rows * (self.rows + 1) // 2, self.rows)]
        assert Client(self.node.url).sink(self.name).ok()["open"] == []


@pytest.fixture(params=["python", "node"])
def job(request, folder, engine, start_node):
    table = engine.make("t", "n UInt64, text String", "ENGINE = MergeTree PARTITION BY n % 2 ORDER BY n")
    return Job(folder, request.param, engine, table, start_node(engine, "sqlite"))


@pytest.mark.slow
def test_killed_at_each_call(job):
    """An ordinary run visits every fifth place."""
    killed, place = True, 0
    while killed:
        job.grow()
        killed = job.start(place)
        job.check_no_row_twice()
        place += 1 if MANY else 5
    print(f"\n{job.kills} kills, {job.rows} rows")
    assert job.kills >= (24 if MANY else 5), "the proxy saw less than the loader must send"
    job.grow()
    job.check_end()


@pytest.mark.sample(1)
def test_killed_at_any_time(job):
    job.grow()
    started = time.monotonic()
    job.check_end()
    seconds = time.monotonic() - started
    rng = random.Random(1)
    for _ in range(max(1, KILLS // 8)):
        job.grow()
        process = job.spawn(job.node.url)
        time.sleep(rng.uniform(seconds / 3, seconds))
        process.kill()
        job.ended(process)
        job.check_no_row_twice()
    print(f"\n{job.kills} kills, {job.rows} rows")
    job.check_end()


@pytest.mark.slow
def test_two_at_once(job):
    """One of them goes on, or neither; the next start does the rest."""
    for _ in range(2):
        job.grow()
        for process in [job.spawn(job.node.url) for _ in range(2)]:
            process.communicate(timeout=100)
        job.check_no_row_twice()
    job.check_end()
