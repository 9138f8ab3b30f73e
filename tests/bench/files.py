# SPDX-License-Identifier: Apache-2.0
"""What the checks of chxa load cost, beside a load that sends the same file unchecked."""

import os
import resource
import subprocess
import time

from lab import LoadFailed, servers
from rounds import Cell

CHXA = servers.BUILD / "chxa"
# The other side. CHXA_BENCH_UNCHECKED may name the tool of a release that did not check files.
UNCHECKED = [os.environ["CHXA_BENCH_UNCHECKED"], "load"] if "CHXA_BENCH_UNCHECKED" in os.environ else None
FORMATS = {"csv": "CSVWithNames", "tsv": "TSVWithNames", "jsonl": "JSONEachRow"}
COLUMNS = "name String, id UInt32, day Date, amount Float64, city String"
ROWS = """
    SELECT concat('customer ', toString(intHash32(number) % 100000)) AS name, toUInt32(number) AS id,
        toDate('2024-01-01') + number % 365 AS day, intHash32(number) % 100000 / 100 AS amount,
        ['Oslo', 'Köln', 'Rome', 'San Francisco'][number % 4 + 1] AS city
    FROM system.numbers LIMIT 200000"""


class Loads:
    """One clean file of about so many bytes."""

    def __init__(self, lab, engine, store, suffix, size):
        self.lab, self.url = lab, lab.node(engine, store).url
        self.table = lab.table(engine, COLUMNS, "id")
        self.format = FORMATS[suffix]
        self.path = lab.folder / f"rows.{suffix}"
        self.size = size
        self.rows = 0

    def write_file(self):
        text = self.table.clickhouse.query(f"{ROWS} FORMAT {self.format}", raw=True)
        header = b"" if self.format == "JSONEachRow" else text[: text.index(b"\n") + 1]
        with self.path.open("wb") as file:
            file.write(header)
            while file.tell() < self.size:
                file.write(text[len(header) :])
                self.rows += 200_000

    def cpu_seconds(self):
        tools = resource.getrusage(resource.RUSAGE_CHILDREN)
        return tools.ru_utime + tools.ru_stime + self.lab.cpu_seconds()

    def run(self, command, clock):
        if not self.rows:
            self.write_file()
        os.sync()
        words = [*command, "--url", self.url, "--table", self.table.name, "--format", self.format, self.path]
        before = clock()
        done = subprocess.run(words, check=False, capture_output=True, text=True)
        took = clock() - before
        if done.returncode:
            raise LoadFailed(done.stderr)
        self.table.must_hold(self.rows)
        self.table.empty()
        return took

    def sides(self, clock):
        unchecked = UNCHECKED or [CHXA, "load", "--as-is"]
        return lambda: self.run([CHXA, "load"], clock), lambda: self.run(unchecked, clock)


def files(lab, engine, store, size):
    """chxa load of a clean file against the same load unchecked: time, and CPU time of tool and servers."""
    size_bytes = size.pick(smoke=1, short=100 << 20, full=1 << 30)
    for number, suffix in enumerate(size.pick(smoke=("csv",), short=FORMATS, full=FORMATS)):
        loads = Loads(lab, engine, store, suffix, size_bytes)
        for case, clock in (("files", time.monotonic), ("files-cpu", loads.cpu_seconds)):
            label = f"{size_bytes >> 20} MiB of {loads.format}"
            yield Cell(case, engine, store, label, number, *loads.sides(clock), unit="s", reach=1.1, more=False,
                       processor=False)  # fmt: skip
