# SPDX-License-Identifier: Apache-2.0
"""What a job costs at ten times its size, or when it is repeated: nothing may grow with the square."""

import concurrent.futures
import gzip
import json
import pathlib
import random
import resource
import subprocess
import time

from backfill import connected
from files import CHXA
from lab import LoadFailed
from overwrite import post
from rounds import Cell


def seconds_of(node):
    """The processor time of chxad. Ticks would be too coarse."""
    threads = pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/schedstat")
    return sum(int(path.read_text().split()[0]) for path in threads) / 1e9


def run_tool(node, *words):
    """Returns the tool's processor time."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run([CHXA, *words, "--url", node.url], check=False, capture_output=True, text=True)
    if done.returncode:
        raise LoadFailed(done.stdout + done.stderr)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def listed(pattern, count):
    return ", ".join(pattern.format(number) for number in range(count))


class Jobs:
    """Each method prepares a job, and returns the function that runs it once and gives its cost."""

    def __init__(self, lab, engine, store):
        self.lab, self.engine = lab, engine
        self.node, self.clickhouse = lab.node(engine, store), lab.clickhouse(engine)

    def table(self, width, more=""):
        return self.lab.table(self.engine, listed("c{} Int32", width) + more, "c0")

    def view(self, target, select):
        self.clickhouse.query(f"CREATE MATERIALIZED VIEW bench.v{next(self.lab.names)} TO {target.name} AS {select}")

    def transactions(self, statement, body, count, writes, **options):
        def run():
            before = seconds_of(self.node)
            with connected(self.node) as connection:
                for _ in range(count):
                    path = f"/v1/transactions/growth-{next(self.lab.names)}"
                    post(connection, path, json.dumps(options).encode(), method="PUT")
                    for _ in range(writes):
                        post(connection, f"{path}/writes", body, query=statement)
                    post(connection, f"{path}/commit")
            return seconds_of(self.node) - before

        run()  # it makes the scratch tables
        return run

    def batched(self, width):
        return self.transactions(self.table(width).insert("CSV"), ",".join("1" * width) + "\n", 1, 50, batch=True)

    def joined_view(self, width):
        source, other = self.table(width), self.table(1)
        self.view(self.table(width), f"SELECT {listed('e.c{0} AS c{0}', width)} FROM {source.name} AS e "
                                     f"LEFT JOIN {other.name} AS o ON e.c0 = o.c0")  # fmt: skip
        return self.transactions(f"INSERT INTO {source.name} (c0) FORMAT CSV", "1\n", 3, 1)

    def alias_view(self, width):
        source = self.table(1, ", " + listed("a{0} Int32 ALIAS c0 + {0}", width // 2))
        self.view(self.table(width // 2), f"SELECT {listed('a{0} AS c{0}', width // 2)} FROM {source.name}")
        return self.transactions(source.insert("CSV"), "1\n", 3, 1)

    def write_files(self, suffix, texts):
        paths = [self.lab.folder / f"{next(self.lab.names)}.{suffix}" for _ in texts]
        for path, text in zip(paths, texts, strict=True):
            path.write_text(text)
        return paths

    def load(self, width, suffix, texts):
        table, paths = self.table(width), self.write_files(suffix, texts)
        return lambda: run_tool(self.node, "load", "--table", table.name, *paths)

    def csv(self, width, least=0, most=10**6):
        draw, header = random.Random(1).randint, listed("c{}", width).replace(" ", "")
        rows = (",".join(str(draw(least, most)) for _ in range(width)) for _ in range(200))
        return self.load(width, "csv", ["\n".join([header, *rows, ""])] * 5)

    def signs(self, width):
        return self.csv(width, -1, 1)

    def shuffled(self, width):
        sample = random.Random(1).sample
        rows = (json.dumps({f"c{number}": 1 for number in sample(range(width), width)}) for _ in range(500))
        return self.load(width, "jsonl", ["\n".join(rows)])

    def named_loads(self, count):
        """Returns the functions for a repeat, and for a first run."""
        table, paths = self.table(1), self.write_files("csv", [f"c0\n{number}\n" for number in range(count)])

        def run(name):
            before = seconds_of(self.node)
            run_tool(self.node, "load", "--txn", name, "--table", table.name, *paths)
            return seconds_of(self.node) - before

        run("growth-again")
        return lambda: run("growth-again"), lambda: run(f"growth-{next(self.lab.names)}")

    def doctor(self, count, is_chain):
        database = f"growth{next(self.lab.names)}"
        self.clickhouse.query(f"CREATE DATABASE {database}")
        for number in range(count):
            self.clickhouse.query(f"CREATE TABLE {database}.t{number} (k Int8) ENGINE = MergeTree ORDER BY k")
            if is_chain and number:
                self.clickhouse.query(f"CREATE MATERIALIZED VIEW {database}.v{number} TO {database}.t{number} "
                                      f"AS SELECT k FROM {database}.t{number - 1}")  # fmt: skip

        def statements():
            with connected(self.node) as connection:
                connection.request("GET", "/metrics")
                lines = connection.getresponse().read().decode().splitlines()
            return sum(int(line.split()[-1]) for line in lines if line.startswith("chxa_clickhouse_statements_total"))

        def run():
            before = statements()
            run_tool(self.node, "doctor", database)
            return statements() - before

        return run

    def packed_repeat(self, mebibytes):
        """The cost is the longest wait of another request, as a share of the repeat's time."""
        table = self.lab.table(self.engine, "s String", "tuple()")
        body = gzip.compress(b"x" * ((1 << 20) - 1) + b"\n") * mebibytes
        path, headers = "/v1/transactions/growth-packed", {"Content-Encoding": "gzip"}

        def write():
            with connected(self.node) as connection:
                post(connection, path, method="PUT")
                post(connection, f"{path}/writes", body, headers=headers, query=table.insert(), write_id="w")

        def run():
            started, longest = time.monotonic(), 0
            with concurrent.futures.ThreadPoolExecutor() as pool, connected(self.node) as connection:
                repeat = pool.submit(write)
                while not repeat.done():
                    asked = time.monotonic()
                    post(connection, "/readyz", method="GET")
                    longest = max(longest, time.monotonic() - asked)
                repeat.result()
            return longest / (time.monotonic() - started)

        write()
        return run


def growth(lab, engine, store, size):
    """Wide tables against narrow ones, repeats against first runs, and chxa doctor with a chain of views."""
    jobs, how = Jobs(lab, engine, store), {"more": False, "processor": False}
    width, files, tables, mebibytes = size.pick(smoke=(4, 5, 3, 8), short=(100, 500, 31, 128), full=(100, 500, 31, 512))
    for x, (label, job, reach) in enumerate([
        ("chxad, batched writes", jobs.batched, 8),
        ("chxad, a view with a join", jobs.joined_view, 5),
        ("chxad, a view of ALIAS columns", jobs.alias_view, 5),
        ("chxa load, CSV", jobs.csv, 15),
        ("chxa load, CSV of -1, 0 and 1", jobs.signs, 15),
        ("chxa load, JSON with shuffled keys", jobs.shuffled, 15),
    ]):  # fmt: skip
        yield Cell("growth", engine, store, label, x, job(10 * width), job(width), unit="s", reach=reach, **how)
    yield Cell("growth-repeat", engine, store, f"{files} files", 0, *jobs.named_loads(files), unit="s", reach=2, **how)
    sides = jobs.doctor(tables, True), jobs.doctor(tables, False)
    yield Cell("growth-doctor", engine, store, f"{tables} tables", 0, *sides, unit="statements", reach=4, **how)
    pause = jobs.packed_repeat(mebibytes)
    yield Cell("growth-pause", engine, store, f"{mebibytes} MiB", 0, pause, unit="of it", reach=0.4, **how)
