# SPDX-License-Identifier: Apache-2.0
"""What the upkeep of a store costs with 100 000 transactions in it, beside 10 000. A tenth of them are open."""

import json
import re
import statistics
import time
import urllib.request

from lab import load
from rounds import Cell

WRITERS = 50


class Store:
    """A filled store with its node, which runs only while it is measured: a ClickHouse has one chxad."""

    def __init__(self, lab, engine, kind, count):
        self.lab, self.engine = lab, engine
        self.node = lab.make_node(engine, kind, sink_retention_ms=1000, transactions_max=count)
        self.epoch = 0
        self.run(lambda: self.fill(count))

    def run(self, measure):
        key = f"chxad {self.engine}"
        if key in self.lab.running:
            self.lab.running.pop(key).stop()
        self.node.start()
        try:
            return measure()
        finally:
            self.node.stop()

    def fill(self, count):
        load("empty", self.node.url, writers=WRITERS, transactions=count * 9 // 10 // WRITERS)
        load("prepared", self.node.url, writers=WRITERS, transactions=count // 10 // WRITERS)

    def ask(self, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        with urllib.request.urlopen(self.node.url + path, data) as answer:
            return answer.read().decode()

    def recover_ms(self):
        times = []
        for _ in range(20):
            self.epoch += 1
            started = time.monotonic()
            self.ask("/v1/sinks/job/recover", {"epoch": self.epoch})
            times.append((time.monotonic() - started) * 1000)
        return statistics.median(times)

    def retention_so_far(self, least):
        """Waits for so many rounds since the start. Returns their number, and their milliseconds."""
        while True:
            page = self.ask("/metrics")
            rounds = re.search(r'^chxa_step_seconds_count\{[^}]*"retention"[^}]*"count"[^}]*\} (\d+)', page, re.M)
            if rounds and int(rounds[1]) >= least:
                seconds = re.findall(r'^chxa_step_seconds_sum\{[^}]*"retention"[^}]*\} (\S+)', page, re.M)
                return int(rounds[1]), sum(map(float, seconds)) * 1000
            time.sleep(0.05)

    def retention_ms(self):
        """The mean of the first two rounds, in which nothing expires. Leaves that of the next in later_ms."""
        first, first_ms = self.retention_so_far(2)
        count, ms = self.retention_so_far(first + 1)
        self.later_ms = (ms - first_ms) / (count - first)
        return first_ms / first


def history(lab, engine, store, size):
    """A round of retention and a sink's recover, with 100 000 transactions in the store beside 10 000."""
    few = size.pick(smoke=500, short=10_000, full=10_000)
    many = size.pick(smoke=1000, short=100_000, full=100_000)
    small, large = Store(lab, engine, store, few), Store(lab, engine, store, many)
    for label, measure in (("a round of retention", Store.retention_ms), ("a sink's recover", Store.recover_ms)):

        def side(of, measure=measure):
            return lambda: of.run(lambda: measure(of))

        yield Cell("history", engine, store, label, 1, side(large), side(small), unit="ms", more=False, processor=False)
    later = lambda: large.later_ms, lambda: small.later_ms
    yield Cell("history", engine, store, "a later round", 1, *later, unit="ms", more=False, processor=False)
