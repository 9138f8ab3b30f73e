# SPDX-License-Identifier: Apache-2.0
"""Many jobs at one node: each sink wants a checkpoint a second, into the same replicated table with a view."""

import concurrent.futures
import math
import statistics
import time

from backfill import connected
from lab import TICKS, cpu_ticks
from replicated import Profile, Site, Target
from rounds import Cell


class Jobs:
    """run() measures. It leaves the figures other than the rate in commit_p99_ms and cores."""

    def __init__(self, site, count):
        self.site, self.count = site, count
        self.target = Target(site, views=1)
        self.servers = {"ClickHouse": site.clickhouse, "ZooKeeper": site.lab.zookeeper, "chxad": site.node}
        self.run(1)  # whatever is made at a first use is made now

    def _job(self, number, bodies, started):
        """Returns the seconds of each commit. A job that is late goes on at once, and stops when the time is over."""
        commits, ends = [], started + len(bodies)
        with connected(self.site.node) as connection:
            for second, body in enumerate(bodies):
                if time.monotonic() >= ends:
                    break
                time.sleep(max(0, started + second + number / self.count - time.monotonic()))
                commits.append(self.target.checkpoint(connection, body, f"job.{number}"))
        return commits

    def run(self, seconds):
        """Returns checkpoints a second."""
        bodies = [self.target.new_bodies(seconds) for _ in range(self.count)]
        profile = Profile(self.site)
        before = {name: cpu_ticks(server) for name, server in self.servers.items()}
        started = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(self.count) as pool:
            jobs = [pool.submit(self._job, number, mine, started) for number, mine in enumerate(bodies)]
        took = max(seconds, time.monotonic() - started)
        self.cores = {name: (cpu_ticks(server) - before[name]) / TICKS / took for name, server in self.servers.items()}
        commits = sorted(commit for job in jobs for commit in job.result())
        self.commit_p99_ms = 1000 * commits[math.ceil(0.99 * len(commits)) - 1]
        profile.show(len(commits))
        self.target.check()
        return len(commits) / took


def sinks(lab, engine, store, size):
    """32 sinks with a checkpoint a second each, into one replicated table with a view."""
    jobs = Jobs(Site(lab, store), size.pick(smoke=4, short=32, full=32))
    seconds = size.pick(smoke=1, short=8, full=30)

    def cell(case, figure, unit, label=f"{jobs.count} sinks", **more):
        return Cell(case, engine, store, label, jobs.count, figure, unit=unit, **more)

    yield cell("sinks", lambda: jobs.run(seconds), "checkpoints/s")
    yield cell("sinks-commit", lambda: jobs.commit_p99_ms, "ms", more=False)
    for name in jobs.servers:
        yield cell("sinks-cpu", lambda name=name: 100 * jobs.cores[name], "% of a processor", name, more=False)


def steady(lab, engine, store, size):
    """The same for 15 minutes, in which the tables collect all the merged parts that ClickHouse keeps."""
    jobs = Jobs(Site(lab, store), size.pick(smoke=4, short=32, full=32))
    minutes, seconds = size.pick(smoke=(2, 1), short=(15, 60), full=(15, 60))
    rates = []

    def last():
        for minute in range(1, minutes + 1):
            rates.append(jobs.run(seconds))
            times = ", ".join(f"{name} {1000 * cores / rates[-1]:.0f}" for name, cores in jobs.cores.items())
            print(f"  minute {minute}: {rates[-1]:.1f} checkpoints/s; processor ms for each: {times}", flush=True)
        return statistics.mean(rates[-3:])

    label = f"{jobs.count} sinks"
    yield Cell("steady", engine, store, label, 0, last, lambda: rates[0], "checkpoints/s", reach=0.9, processor=False)
