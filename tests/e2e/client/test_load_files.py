# SPDX-License-Identifier: Apache-2.0
"""client/examples/load_files.*, killed at any time and at each of their requests: every row of every file once.

A loader reaches chxad through a proxy that kills it at a piece of a request or an answer. The piece was forwarded before, or is
forwarded late, when the next start may have begun. CHXA_SINK_KILLS (tests/run sink: 500) visits every piece, and kills more
often at random.
"""
import os
import random
import time

import pytest
from files_job import job  # noqa: F401

KILLS = int(os.environ.get("CHXA_SINK_KILLS", "40"))
MANY = KILLS > 100
if MANY:
    pytestmark = pytest.mark.big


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
