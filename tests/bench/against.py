#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Time of transactions on ZooKeeper with the chxad of CHXA_BUILD ÷ with another one. Build both the same way."""

import argparse
import contextlib
import functools
import pathlib
import statistics
import sys

sys.dont_write_bytecode = True

from lab import COLUMNS, Lab, Table, load, servers  # noqa: E402
from rounds import Cell, run_rounds  # noqa: E402

SLOWER_MAX = 1.1
LOADS = {
    "empty, 1 at once": ("empty", {"writers": 1, "transactions": 200}),
    "empty, 16 at once": ("empty", {"writers": 16, "transactions": 60}),
    "empty, 64 at once": ("empty", {"writers": 64, "transactions": 20}),
    "1000 rows, 1 at once": ("write", {"writers": 1, "transactions": 25, "batches": 1, "rows": 1000}),
}


class Side:
    """A chxad with a ClickHouse of its own."""

    def __init__(self, lab, name, program):
        clickhouse = lab.program(f"ch {name}", lambda: servers.clickhouse("25.8", lab.folder / f"ch-{name}"))
        clickhouse.query("CREATE DATABASE db")
        clickhouse.query(f"CREATE TABLE db.t ({COLUMNS}) ENGINE = MergeTree ORDER BY key")
        self.table = Table(clickhouse, "db.t")
        node = servers.Chxad(lab.folder / name, name, lab.store("zookeeper", name), clickhouse, {"log_level": "warn"})
        node.program = program
        self.url = lab.program(name, lambda: node).url
        for kind, size in LOADS.values():
            self.seconds(kind, size)

    def seconds(self, kind, size):
        return load(kind, self.url, self.table.insert(), **size)["seconds"]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("chxad", type=pathlib.Path)
    parser.add_argument("--rounds", type=int, default=20)
    wanted = parser.parse_args()
    lab = Lab(servers.Folder("chxa-bench-").path)
    with contextlib.ExitStack() as stack:
        stack.callback(lab.stop)
        sides = Side(lab, "new", servers.BUILD / "chxad"), Side(lab, "old", wanted.chxad.resolve())
        cells = []
        for label, work in LOADS.items():
            ours, theirs = (functools.partial(side.seconds, *work) for side in sides)
            cells.append(Cell("against", "25", "zookeeper", label, 0, ours, theirs, "s", SLOWER_MAX, more=False))
        run_rounds(cells, wanted.rounds, lab.cpu_seconds)
    for cell in cells:
        ours, theirs = map(sum, zip(*cell.cpu))
        print(
            f"{cell.label}: {cell.median:.2f} ({cell.spread[0]:.2f} … {cell.spread[1]:.2f}), "
            f"CPU time {ours / theirs:.2f}, load average {statistics.mean(cell.loads):.1f}; "
            f"at most {SLOWER_MAX}: {cell.verdict}"
        )


if __name__ == "__main__":
    main()
