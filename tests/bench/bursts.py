# SPDX-License-Identifier: Apache-2.0
"""A large job's checkpoint: all subtasks write and prepare at one instant, and then all commit.

The table is replicated and has a view. The other side sends as many INSERTs at one instant. Merges are stopped.
"""

import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import statistics
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from aged import processor_ms
from backfill import connected
from lab import Lab
from replicated import TIME, Site, Target
from rounds import Cell

SETTLE_S = 0.5


@dataclasses.dataclass
class Cost:
    ms: float
    processor_ms: float  # of ClickHouse, ZooKeeper and chxad
    requests: float  # to ClickHouse, for each subtask


class Job:
    """Has a new table, which it writes through chxad or directly."""

    def __init__(self, site: Site, subtasks: int, is_direct: bool) -> None:
        self.site, self.subtasks, self.is_direct = site, subtasks, is_direct
        self.target = Target(site, views=1)
        self.tables = [self.target.table.name, *self.target.sums]
        for table in self.tables:
            site.clickhouse.query(f"SYSTEM STOP MERGES {table}")

    def burst(self) -> Cost:
        site, target = self.site, self.target
        bodies, sinks = target.new_bodies(self.subtasks), [f"job.{number}" for number in range(self.subtasks)]
        with contextlib.ExitStack() as stack:
            pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(self.subtasks))
            links = [stack.enter_context(connected(site.clickhouse if self.is_direct else site.node)) for _ in sinks]
            list(pool.map(lambda link: (link.connect(), time.sleep(SETTLE_S)), links))  # it also starts the threads

            def send() -> None:
                if self.is_direct:
                    list(pool.map(target.insert, links, bodies))
                else:
                    paths = list(pool.map(target.prepare, links, bodies, sinks))
                    list(pool.map(target.commit, links, paths))

            os.sync()  # what the other side left unwritten is not this one's to wait for
            queries, started = site.queries(), time.monotonic()
            used = sum(processor_ms(site, send))
            cost = Cost(1000 * (time.monotonic() - started), used, (site.queries() - queries - 1) / self.subtasks)
        target.check()
        return cost

    def drop(self) -> None:
        for table in (f"{self.target.sums[0]}_view", *self.tables):
            self.site.clickhouse.query(f"DROP TABLE {table} SYNC")


class Side:
    """One side's jobs of a size: a new one in each round."""

    def __init__(self, site: Site, subtasks: int, is_direct: bool) -> None:
        self.site, self.subtasks, self.is_direct = site, subtasks, is_direct

    def first(self) -> Cost:
        """The node starts anew, so that it knows no table and has no scratch tables."""
        self.site.node.stop()
        self.site.node.start()
        self.job = Job(self.site, self.subtasks, self.is_direct)
        return self.job.burst()

    def later(self, count: int) -> Cost:
        costs = [dataclasses.astuple(self.job.burst()) for _ in range(count)]
        self.job.drop()
        return Cost(*map(statistics.median, zip(*costs, strict=True)))


def cells(
    place: tuple[str, str, str, int], sides: Iterable[Callable[[], Cost]], reach: tuple[float, float, float] | None
) -> Iterator[Cell]:
    """The first cell runs the bursts, and the others read their costs. reach: time, processor time and requests."""
    last: dict[int, Cost] = {}

    def run(number: int, side: Callable[[], Cost]) -> float:
        last[number] = side()
        return last[number].ms

    timed = (functools.partial(run, number, side) for number, side in enumerate(sides))
    most_ms, most_used, most_requests = reach or (None, None, None)
    yield Cell("bursts", *place, *timed, reach=most_ms, **TIME)
    used = lambda: last[0].processor_ms, lambda: last[1].processor_ms
    yield Cell("bursts-cpu", *place, *used, reach=most_used, **TIME)
    yield Cell("bursts-requests", *place, lambda: last[0].requests, unit="requests", reach=most_requests, more=False)


FIRST_REACH, LATER_REACH = (6, 6, 9), (3.8, 3.3, 4.1)  # with 64 subtasks


def running(lab: Lab, engine: str, store: str, size: Any) -> Iterator[Cell]:
    """The first and later checkpoints of 16, 64 and 256 subtasks, against as many INSERTs at once."""
    site = Site(lab, store)
    Job(site, 4, is_direct=False).burst()  # whatever ClickHouse makes at a first use is made now
    for subtasks in size.pick(smoke=[4], short=[16, 64, 256], full=[16, 64, 256]):
        sides = [Side(site, subtasks, is_direct) for is_direct in (False, True)]
        has_reach = subtasks == 64
        firsts = (side.first for side in sides)
        yield from cells((engine, store, f"{subtasks}, first", subtasks), firsts, FIRST_REACH if has_reach else None)
        laters = (functools.partial(side.later, 3 if subtasks <= 64 else 1) for side in sides)
        yield from cells((engine, store, f"{subtasks}, later", subtasks), laters, LATER_REACH if has_reach else None)


def paused(lab: Lab, engine: str, store: str, size: Any) -> Iterator[Cell]:
    """The same for 64 subtasks, after a pause of six minutes. Each round has its own job, and all pause together."""
    site = Site(lab, store)
    subtasks, pause_s = size.pick(smoke=(4, 1), short=(64, 360), full=(64, 360))
    ours, direct = ([Job(site, subtasks, way) for _ in range(size.rounds("bursts-paused"))] for way in (False, True))
    for job in (*direct, *ours):
        job.burst()
    print(f"  pausing for {pause_s} s", flush=True)
    time.sleep(pause_s)
    sides = (lambda jobs=jobs: jobs.pop().burst() for jobs in (ours, direct))
    yield from cells((engine, store, f"{subtasks}, after a pause", subtasks), sides, FIRST_REACH)
