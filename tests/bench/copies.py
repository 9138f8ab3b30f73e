# SPDX-License-Identifier: Apache-2.0
"""What a second copy of the prepared rows costs, and how long a writer stands still when its node's machine is lost."""

import logging
import os
import pathlib
import sys
import time

from backfill import connected
from lab import COLUMNS, ENGINES, MANY_PARTS, NO_MERGES, LoadFailed
from overwrite import post
from parts import MB
from rounds import Cell

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "e2e" / "fixtures"))
from machines import Machines  # noqa: E402
from python_package import chxa  # noqa: E402
from rest import until  # noqa: E402
from shards import ClickHouses, Shards  # noqa: E402

logging.getLogger("chxa").setLevel(logging.ERROR)  # not each retry at the lost node

# label: (the values of a row, about how many bytes it has in the format, the format)
BODIES = {
    "TSV": ("number, toDateTime(number), hex(sipHash64(number % 5000)), number / 7", 60, "TabSeparated"),
    "random bytes": ("number, toDateTime(number), randomString(979), number / 7", 1001, "RowBinary"),
}


class Replicas:
    """One shard of two replicas. The writer talks to the first, whose node has the default settings."""

    def __init__(self, lab, engine):
        self.lab = lab
        self.name = f"copies{next(lab.names)}"
        home = lab.folder / self.name
        clickhouses = ClickHouses(home, lab.zookeeper, ENGINES[engine], 1, 2).start()
        self.shards = Shards(clickhouses, home, lab.store("zookeeper", self.name), "bench")
        layout = f"ORDER BY key SETTINGS {MANY_PARTS}, {NO_MERGES}"
        self.shards.make("rows", COLUMNS, layout, "key", engine="ReplicatedMergeTree")
        self.machines = Machines(self.shards.start_nodes(log_level="warn"))
        self.enter()

    def enter(self):
        """The lab counts the CPU time of its servers, and stops them."""
        for place, one in enumerate((*self.shards.servers, *self.shards.nodes)):
            self.lab.running[f"{self.name} {place}"] = one

    def settle(self, rows):
        """Both replicas have the rows, and the copy is released. Then the table is emptied."""
        until(lambda: self.shards.counts("rows_local") == [rows, rows], lambda: self.shards.counts("rows_local"))
        until(lambda: not self.shards.staged(), self.shards.staged)
        self.shards.servers[0].query("TRUNCATE TABLE bench.rows_local", settings={"alter_sync": 2})

    def sides(self, label, bytes_):
        values, row_bytes, text = BODIES[label]
        rows = bytes_ // row_bytes
        body = self.shards.servers[0].query(f"SELECT {values} FROM numbers({rows}) FORMAT {text}", raw=True)
        return [lambda copies=copies: self.seconds(copies, body, text, rows) for copies in (2, 1)]

    def seconds(self, copies, body, text, rows):
        xid = f"copies-{next(self.lab.names)}"
        path = f"/v1/transactions/{xid}"
        os.sync()  # what the other side left unwritten is not this one's to wait for
        started = time.monotonic()
        with connected(self.machines[0].node) as connection:
            post(connection, path, b'{"copies": %d}' % copies, method="PUT")
            post(connection, f"{path}/writes", body, query=f"INSERT INTO bench.rows_local FORMAT {text}")
            post(connection, f"{path}/prepare")
            post(connection, f"{path}/commit")
        seconds = time.monotonic() - started
        if (self.shards.client.get(xid).json.get("copy") is not None) != (copies == 2):
            raise LoadFailed(f"{xid} has not {copies} copies")
        self.settle(rows)
        return seconds

    def peak_megabytes(self):
        return max(node.memory_peak_bytes() for node in self.shards.nodes) / MB

    def takeover_seconds(self, *, prepared):
        """A sink of the Python package loses its node's machine within a transaction, and then commits another."""
        name, owner = f"sink-{next(self.lab.names)}", self.machines[0]
        node = chxa.Node([one.url for one in self.shards.nodes])

        def start():
            return chxa.Sink(node, name, copies=2, copies_min=1)

        def write(sink):
            position = sink.offsets or 0
            txn = sink.transaction(position + 1)
            txn.raw_insert("bench.rows_local", insert_block=f"{position},2026-01-01 00:00:00,name,0\n", fmt="CSV")
            return txn

        sink = start()
        txn = write(sink)
        if prepared:
            txn.prepare()
        started = time.monotonic()
        owner.lose(unlock=False)
        try:
            txn.commit()
        except chxa.Error:
            if prepared:
                raise
            sink = start()
        write(sink).commit()
        seconds = time.monotonic() - started
        owner.unlock()
        owner.replace()
        self.enter()
        self.settle(1 + prepared)
        return seconds


def copies(lab, engine, store, size):
    """A transaction of 100 MB with two copies, against one; chxad's memory; the pause after the loss of a machine."""
    replicas = Replicas(lab, engine)
    bytes_ = size.pick(smoke=MB, short=100 * MB, full=100 * MB)

    def cell(case, label, *functions, unit="s", **more):
        return Cell(case, engine, store, label, 1, *functions, unit=unit, more=False, **more)

    for label in BODIES:
        ours, theirs = replicas.sides(label, bytes_)
        ours(), theirs()  # whatever is made at a first use is made now
        yield cell("copies", f"{bytes_ // MB} MB of {label}", ours, theirs, reach=1.5)
    yield cell("copies-memory", f"{bytes_ // MB} MB", replicas.peak_megabytes, unit="MB", reach=64)
    # A new machine's first transactions are slow, so the others above do not share these.
    mortal = Replicas(lab, engine)
    for label, prepared in (("before the prepare", False), ("after the prepare", True)):
        yield cell("copies-takeover", label, lambda p=prepared: mortal.takeover_seconds(prepared=p), reach=30)
