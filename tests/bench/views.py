# SPDX-License-Identifier: Apache-2.0
"""What materialized views cost a write, beside what they cost a plain INSERT."""
import functools
import os

from backfill import connected
from lab import MANY_PARTS, load
from overwrite import post
from replicated import TIME, Site, Target
from rounds import Cell

ROWS = 1000
ONE_VIEW_MAX = 1.7  # each write asks for the row policies


class Writes:
    """So many writes into a table that so many views read from: median milliseconds of one."""

    def __init__(self, lab, engine, store, views, writes):
        self.writes = writes
        self.clickhouse = lab.clickhouse(engine)
        self.node = lab.node(engine, store)
        self.table = lab.table(engine)
        self.sums = []
        for number in range(views):
            sums = f"{self.table.name}_sums{number}"
            self.clickhouse.query(
                f"CREATE TABLE {sums} (day Date, n UInt64, total Float64) ENGINE = SummingMergeTree "
                f"PARTITION BY tuple() ORDER BY day SETTINGS {MANY_PARTS}"
            )
            self.clickhouse.query(
                f"CREATE MATERIALIZED VIEW {self.table.name}_view{number} TO {sums} AS "
                f"SELECT toDate(at) AS day, count() AS n, sum(value) AS total FROM {self.table.name} GROUP BY day"
            )
            self.sums.append(sums)
        for side in (self.ours, self.theirs):  # whatever is made at a first use is made now
            side()

    def _run(self, kind, url):
        self.table.empty()
        for sums in self.sums:
            self.clickhouse.query(f"TRUNCATE TABLE {sums}")
        os.sync()  # what the other side left unwritten is not this one's to wait for
        times = load(kind, url, self.table.insert(), batches=self.writes, rows=ROWS)
        for sums in self.sums:
            counted = int(self.clickhouse.value(f"SELECT sum(n) FROM {sums}"))
            assert counted == self.writes * ROWS, f"{sums}: {counted}"
        return times["write"]["median_ms"]

    def ours(self):
        return self._run("write", self.node.url)

    def theirs(self):
        return self._run("direct", self.clickhouse.url)


def views(lab, engine, store, size):
    """A write of 1000 rows into a table with 0, 1, 3 and 10 materialized views, against a plain INSERT into the same table."""
    for number in size.pick(smoke=(2,), short=(0, 1, 3, 10), full=(0, 1, 3, 10)):
        sides = Writes(lab, engine, store, number, size.pick(smoke=3, short=100, full=100))
        yield Cell("views", engine, store, f"{number} view{'s' * (number != 1)}", number, sides.ours, sides.theirs, unit="ms",
                   reach={0: None, 1: ONE_VIEW_MAX}.get(number, 1.2), more=False, processor=False)  # fmt: skip


def write_ms(target, count):
    """Sends so many writes in one transaction. Returns the median milliseconds of one."""
    node, path = target.site.node, f"/v1/transactions/writes-{next(target.site.lab.names)}"

    def write(connection, body):
        post(connection, f"{path}/writes", body, query=target.table.insert())
        target.stored.append(ROWS)

    with connected(node) as connection:
        post(connection, path, method="PUT")
        figure = target.median_ms(node, write, count)
        post(connection, f"{path}/commit")
    target.check()
    return figure


def definer(lab, engine, store, size):
    """An ordinary user's write of 1000 rows into a table whose view has a DEFINER, against a plain INSERT."""
    site, count = Site(lab, store), size.pick(smoke=3, short=30, full=100)
    for has_definer, label in enumerate(("1 view", "1 view with a DEFINER")):
        target = Target(site, "MergeTree", 1, has_definer)
        yield Cell("definer", engine, store, label, has_definer, functools.partial(write_ms, target, count), target.inserts(count),
                   reach=ONE_VIEW_MAX, **TIME)  # fmt: skip
