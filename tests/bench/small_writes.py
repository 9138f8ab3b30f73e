# SPDX-License-Identifier: Apache-2.0
"""One writer's transaction of 1000-row writes, with its begin, prepare and commit: by format, by client, and
against the INSERTs that promise as much. 18.16 lacks those INSERTs, and the clients do not support it."""
import json
import os
import sys
import time
import urllib.request

from lab import MANY_PARTS, LoadFailed, load, servers, with_settings
from rounds import Cell

sys.path.insert(0, str(servers.ROOT / "tests" / "e2e" / "fixtures"))
import small_inserts  # noqa: E402

ROWS = 1000
FORMATS = ("TabSeparated", "Native", "RowBinaryWithNamesAndTypes", "CSVWithNames")
FSYNC = "fsync_after_insert = 1, fsync_part_directory = 1"


class Sides:
    """Each side returns rows a second."""

    def __init__(self, lab, engine, store, size):
        self.lab = lab
        self.clickhouse = lab.clickhouse(engine)
        self.node = lab.node(engine, store)
        self.table = lab.table(engine, small_inserts.COLUMNS, "n")
        self.durable = lab.table(engine, small_inserts.COLUMNS, "n", f"{MANY_PARTS}, {FSYNC}")
        self.at_once = with_settings(self.clickhouse.url, {"async_insert": 0})
        self.writes = size.pick(smoke=3, short=100, full=100)
        for side in (self.plain, self.fsync, self.unbatched, self.batched):
            side(batches=2)  # whatever is made at a first use is made now

    def body(self, text):
        path = self.lab.folder / f"rows.{text}"
        if not path.exists():
            select = f"SELECT number AS n, concat('name ', toString(number)) AS s FROM numbers({ROWS})"
            path.write_bytes(self.clickhouse.query(f"{select} FORMAT {text}", raw=True))
        return path

    def run(self, kind, url, table, text=FORMATS[0], **size):
        size = {"transactions": 1, "batches": self.writes, **size}
        rows = size["transactions"] * size["batches"] * ROWS
        body = self.body(text)
        table.empty()
        os.sync()
        seconds = load(kind, url, table.insert(text), body=body, **size)["seconds"]
        table.must_hold(rows)
        return rows / seconds

    def plain(self, **how):
        return self.run("direct", self.at_once, self.table, **how)

    def fsync(self, **how):
        return self.run("direct", self.at_once, self.durable, **how)

    def waiting(self, **how):
        url = with_settings(self.clickhouse.url, {"async_insert": 1, "wait_for_async_insert": 1})
        return self.run("direct", url, self.table, **how)

    def unbatched(self, **how):
        return self.run("write", self.node.url, self.table, **how)

    def batched(self, **how):
        return self.run("batched", self.node.url, self.table, **how)

    def ask(self, method, path, **fields):
        body = json.dumps(fields).encode() if fields else None
        request = urllib.request.Request(f"{self.node.url}/v1/transactions/{path}", body, method=method)
        urllib.request.urlopen(request).close()

    def by_client(self, inserter, xid=None):
        """Without an xid, straight into ClickHouse."""
        self.table.empty()
        os.sync()
        began = time.monotonic()
        if xid:
            self.ask("PUT", xid, batch=True)
        try:
            inserter.insert((self.node if xid else self.clickhouse).url, self.table.name, xid, self.writes, ROWS)
        except small_inserts.ClientFailed as error:
            raise LoadFailed(f"{error} has ended") from error
        for verb in ("prepare", "commit") if xid else ():
            self.ask("POST", f"{xid}/{verb}")
        seconds = time.monotonic() - began
        self.table.must_hold(self.writes * ROWS)
        return self.writes * ROWS / seconds


def formats(lab, engine, store, size):
    """One writer's 100 batched writes of 1000 rows, in four formats."""
    if engine == "18":
        return
    sides = Sides(lab, engine, store, size)
    for x, text in enumerate(FORMATS):
        ours, theirs = (lambda text=text, side=side: side(text=text) for side in (sides.batched, sides.plain))
        yield Cell("formats", engine, store, f"{text}, 1 writer", x, ours, theirs, reach=2.5)


def clients(lab, engine, store, size):
    """The same with clickhouse-connect, @clickhouse/client and client-v2, as they are by default."""
    if engine == "18":
        return
    sides = Sides(lab, engine, store, size)
    for x, name in enumerate(small_inserts.PROGRAMS):
        inserter = lab.program(name, lambda name=name: small_inserts.Inserter(name))

        def ours(inserter=inserter):
            return sides.by_client(inserter, f"bench{next(lab.names)}")

        def theirs(inserter=inserter):
            return sides.by_client(inserter)

        ours()  # connects, and warms the client up
        theirs()
        yield Cell("clients", engine, store, f"{name}, 1 writer", x, ours, theirs)


def peers(lab, engine, store, size):
    """One writer's writes of 1000 rows against plain INSERTs, INSERTs with fsync, and async_insert that waits."""
    if engine == "18":
        return
    sides = Sides(lab, engine, store, size)
    others = {"plain INSERTs": sides.plain, "INSERTs with fsync": sides.fsync, "async_insert, waiting": sides.waiting}
    for case, ours in (("peers", sides.unbatched), ("peers-batched", sides.batched)):
        for x, (label, theirs) in enumerate(others.items()):
            yield Cell(case, engine, store, label, x, ours, theirs, reach=0.8 if (case, x) == ("peers", 0) else None)

    def ms_each(side):
        return lambda: 1000 * ROWS / side(transactions=sides.writes, batches=1)

    ours, theirs = ms_each(sides.unbatched), ms_each(sides.fsync)
    yield Cell("peers-one", engine, store, "1000 rows", 0, ours, theirs, unit="ms", reach=3, more=False)
