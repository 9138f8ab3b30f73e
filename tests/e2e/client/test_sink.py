# SPDX-License-Identifier: Apache-2.0
"""client/examples/file_sink.c, killed at every place of its code and of the library's: every source row once.

The program under test is the example itself, compiled with a call at each basic block (tests/lib/victim/kill_at.c). A
sweep kills a start at the K-th place that it comes to, for growing K; what is left goes on in the next start, whose source
has grown meanwhile. CHXA_SINK_KILLS (tests/run sink: 500) makes it visit every place, and more of the others.
"""
import os
import random
import re
import subprocess
import threading
import time

import pytest

from servers import ServerFailed
from sink_job import Job, VICTIM, VICTIM_ALL

COLUMNS = "n UInt64, text String"
DEFINITION = "ENGINE = MergeTree PARTITION BY n % 2 ORDER BY n"
KILLS = int(os.environ.get("CHXA_SINK_KILLS", "40"))
MANY = KILLS > 100
if MANY:
    pytestmark = pytest.mark.big


@pytest.fixture
def victim():
    return VICTIM_ALL


@pytest.fixture
def job(folder, engine, table, start_node, victim):
    job = Job(folder, engine, table, start_node(engine, "sqlite"), victim)
    job.grow()
    yield job


def lines(victim, places):
    """function and line of each address, as addr2line has them."""
    answer = subprocess.run(
        ["addr2line", "-f", "-e", victim, *places], check=True, capture_output=True, text=True
    ).stdout.splitlines()
    return set(zip(answer[::2], (re.sub(r" \(disc.*", "", place.rsplit("/", 1)[-1]) for place in answer[1::2])))


def say(job, what):
    where = lines(job.victim, job.places())
    functions = {function for function, _ in where}
    print(f"\n{what}: {job.kills} kills in {job.starts} starts, at {len(where)} lines of {len(functions)} functions, {job.rows} rows")
    return functions


def test_it_copies(job):
    job.check_end()
    assert job.checkpoint.read_bytes().startswith(b"2 ")
    # Nothing new: nothing happens. A line without its end is left for later.
    job.check_end()
    with open(job.source, "a", encoding="ascii") as file:
        file.write(f"{job.rows + 1}\trow")
    job.check_end()
    assert job.checkpoint.read_bytes().startswith(b"2 ")
    with open(job.source, "a", encoding="ascii") as file:
        file.write(f" {job.rows + 1}\n")
    job.rows += 1
    job.check_end()
    assert job.checkpoint.read_bytes().startswith(b"3 ")


def count_places(job):
    """Of a start that has something to restore."""
    assert not job.start()
    job.grow()
    assert not job.start()
    return int(job.log.read_text().split()[-1])


def random_place(rng, places):
    """Not only at the first visit, either."""
    return {"CHXA_KILL_PLACE": str(rng.randint(1, places)), "CHXA_KILL_VISIT": str(rng.choice((1, 1, 2, 3, 5, 9)))}


def sweep(job, places):
    for place in places:
        job.grow()
        job.start(CHXA_KILL_PLACE=str(place))
        job.check_no_row_twice()
    functions = say(job, "swept")
    assert job.kills >= len(places) * 0.7
    job.check_end()
    return functions


@pytest.mark.parametrize("victim", [VICTIM], ids=["near"])
def test_killed_at_every_place(job, engine_name):
    """All five stages. In an ordinary run each engine has its quarter of the places."""
    places = count_places(job)
    step = 1 if MANY else 4 if KILLS >= 40 else 16
    functions = sweep(job, range(1 + step // 2 * (engine_name == "26.12"), places + 1, step))
    stages = {"cx_sink_open", "recover", "chxa_sink_write", "chxa_sink_snapshot", "prepare", "save",
              "chxa_sink_notify_complete", "commit_one", "chxa_sink_close"}
    assert not MANY or stages <= functions, stages - functions


def test_killed_in_the_library(job):
    """With a request half sent, or an answer half read."""
    places = count_places(job)
    wanted = max(1, KILLS // 4)
    sweep(job, range(1 + places // wanted // 2, places + 1, places // wanted))


def test_killed_at_any_time(job):
    """Twice in a row without progress, at a later visit, and by the clock."""
    places = count_places(job)
    rng = random.Random(1)
    for index in range(max(1, KILLS // 4)):
        if rng.random() < 0.7:
            job.grow()
        if index % 4:
            job.start(**random_place(rng, places))
        else:
            process = job.spawn()
            time.sleep(rng.uniform(0, 0.3))
            process.kill()
            job.ended(process)
        job.check_no_row_twice()
    say(job, "at random")
    job.check_end()


class Killer(threading.Thread):
    """Kills chxad now and then, and starts it again."""

    def __init__(self, node, seed):
        super().__init__()
        self.node, self.rng = node, random.Random(seed)
        self.over = threading.Event()
        self.kills, self.failure = 0, None

    def run(self):
        try:
            while not self.over.wait(self.rng.uniform(0.1, 3)):
                self.node.kill()
                self.kills += 1
                self.over.wait(self.rng.uniform(0, 0.2))
                self.node.start()
        except ServerFailed as failure:
            self.failure = failure

    def stop(self):
        self.over.set()
        self.join()
        assert self.failure is None, self.failure
        # A server dies with the thread that started it: the last one is the main thread's.
        self.node.kill()
        self.node.start()


@pytest.mark.slow
def test_killed_with_its_server(job):
    """chxad dies, too."""
    places = count_places(job)
    rng = random.Random(2)
    killer = Killer(job.node, 3)
    killer.start()
    job.server_dies = True
    try:
        for _ in range(max(1, KILLS // 8)):
            job.grow()
            job.start(**random_place(rng, places))
    finally:
        killer.stop()
        job.server_dies = False
    say(job, f"with {killer.kills} kills of chxad")
    job.check_end()
