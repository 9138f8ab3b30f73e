# SPDX-License-Identifier: Apache-2.0
"""What each interface costs on the tables of public_tables.py: an ordinary user's transaction beside the direct job.

A figure is rows for each second of processor time, which other programs on the machine disturb less than the clock.
"""

import contextlib
import ctypes
import dataclasses
import functools
import re
import resource
import subprocess
import time

import clickhouse_driver
from backfill import connected
from lab import ENGINES, MANY_PARTS, NO_MERGES, Lab, LoadFailed, servers
from native_clients import port_of
from overwrite import post
from public_tables import PROFILES, SHAPES
from python_package import chxa, library
from rounds import Cell, run_rounds

SMALL_ROWS = 100  # of each small INSERT
SINGLE_ROWS = 1000  # of a small file or frame
MEMORY_MB_MAX = 64
# What ClickHouse writes into Arrow as bare numbers, or not at all.
AS_ARROW = {r"DateTime\b": "DateTime64(3, 'UTC')", r"Date\b": "Date32", r"UUID|IPv4|Enum8\(.*\)|JSON": "String"}


def processor_seconds(server):
    """Finer than the ticks of /proc, which are a tenth of a small job."""
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(server.process.pid, ctypes.byref(clock)):
        raise LoadFailed(f"{server.name} has ended")
    return time.clock_gettime(clock.value)


def client_seconds():
    tools = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + tools.ru_utime + tools.ru_stime


class Site:
    """A ClickHouse with one profile, and its chxad."""

    def __init__(self, lab, zookeeper, engine, store, profile):
        self.lab, self.zookeeper = lab, zookeeper
        self.clickhouse = servers.clickhouse(ENGINES[engine], lab.folder / "clickhouse", zookeeper)
        # An INSERT that waits for other INSERTs would flatter every transaction.
        self.clickhouse.flags = [f"--{name}={value}" for name, value in {**profile, "async_insert": 0}.items()]
        lab.program("clickhouse", lambda: self.clickhouse).query("CREATE DATABASE dbbench")
        ports = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{self.clickhouse.tcp_port}"}
        options = {"log_level": "warn", **ports, **servers.PATIENT}
        self.node = servers.Chxad(lab.folder / "node", "bench", lab.store(store, "bench"), self.clickhouse, options)
        lab.program("chxad", lambda: self.node)

    def seconds(self):
        return sum(map(processor_seconds, (self.clickhouse, self.node, self.zookeeper)))

    def new_name(self):
        return f"dbbench.t{next(self.lab.names)}"

    @functools.cached_property
    def python_clients(self):
        library("pyarrow")
        connect = library("clickhouse_connect").get_client
        return {server: connect(dsn=server.url) for server in (self.node, self.clickhouse)}


class Target:
    """A table of some shape, perhaps with a view that counts its rows by day and kind."""

    def __init__(self, site, shape, *, has_view=False, is_replicated=False):
        self.site, self.is_replicated, self.tables = site, is_replicated, []
        self.name = self._create(shape.definition, shape.engine, shape.keys)
        self.insert = f"INSERT INTO {self.name} ({shape.names})"
        steady = (column for column in shape.columns if column.value or "now" not in column.more)
        values = (f"toString(`{one.name}`)" if one.type == "JSON" else f"`{one.name}`" for one in steady)
        self.digests = [f"SELECT count(), sum(cityHash64(tuple({', '.join(values)}))) FROM {self.name}"]
        if has_view:
            sums = self._create("d Date, k String, n UInt64", "SummingMergeTree()", "ORDER BY (d, k)")
            counts = f"SELECT toDate({shape.time}) AS d, toString({shape.kind}) AS k, count() AS n FROM {self.name}"
            view = f"{counts} GROUP BY d, k"
            site.clickhouse.query(f"CREATE MATERIALIZED VIEW {sums}_view TO {sums} AS {view}")
            self.digests.append(f"SELECT sum(n), sum(n * cityHash64(d, k)) FROM {sums}")

    def _create(self, definition, engine, keys):
        name = self.site.new_name()
        if self.is_replicated:
            place = f"'/{self.site.lab.folder.name}/{name}', 'r1'"
            engine = "Replicated" + engine.replace("(", f"({place}, ").replace(", )", ")")
        settings = f"{MANY_PARTS}, {NO_MERGES}"
        self.site.clickhouse.query(f"CREATE TABLE {name} ({definition}) ENGINE = {engine} {keys} SETTINGS {settings}")
        self.tables.append(name)
        return name

    def take(self):
        """Empties the tables, and returns the count and the digest of the rows that each had."""
        found = [self.site.clickhouse.rows(query)[0] for query in self.digests]
        for name in self.tables:
            self.site.clickhouse.query(f"TRUNCATE TABLE {name} SYNC")
        return found


@dataclasses.dataclass
class Job:
    target: Target
    rows: int
    run: object  # a function of the server: ClickHouse, or chxad for a transaction
    counts_client: bool = False
    is_series: bool = False  # of many statements, which even out among themselves, so that one round will do
    stored: list | None = None

    def speed(self, server):
        def seconds():
            return self.target.site.seconds() + (client_seconds() if self.counts_client else 0)

        before = seconds()
        self.run(server)
        took = seconds() - before
        found = self.target.take()
        self.stored = self.stored or found
        if found != self.stored or any(int(count) != self.rows for count, _ in found):
            raise LoadFailed(f"{server.name} stored {found} for {self.rows} rows, and the first run {self.stored}")
        return self.rows / took


class Jobs:
    """Makes the jobs for one shape. A method returns None if the client cannot write such a table even directly."""

    def __init__(self, site, shape, size):
        self.site, self.shape, self.query = site, shape, site.clickhouse.query
        self.inserts = size.pick(smoke=6, short=80, full=80)
        self.selects = size.pick(smoke=2, short=20, full=20)
        self.few = self._source(max(self.inserts * SMALL_ROWS, SINGLE_ROWS), SMALL_ROWS)
        row_bytes = len(self._body(self.few, SINGLE_ROWS, "RowBinary")) / SINGLE_ROWS
        self.large_rows = int((size.pick(smoke=2, short=16, full=128) << 20) / row_bytes)
        self.plain, self.viewed = Target(site, shape), Target(site, shape, has_view=True)

    @functools.cached_property
    def many(self):
        return self._source(self.large_rows, 8192)

    def _source(self, rows, granule):
        name, engine = self.site.new_name(), f"MergeTree ORDER BY number SETTINGS index_granularity = {granule}"
        self.query(f"CREATE TABLE {name} ENGINE = {engine} AS {self.shape.rows(rows)}", timeout=600)
        return name

    def _select(self, source, rows, names=None):
        return f"SELECT {names or self.shape.names} FROM {source} WHERE number < {rows} ORDER BY number"

    def _body(self, source, rows, format_):
        return self.query(f"{self._select(source, rows)} FORMAT {format_}", raw=True)

    def _sized(self, is_large):
        return (self.many, self.large_rows) if is_large else (self.few, SINGLE_ROWS)

    @contextlib.contextmanager
    def _transaction(self, server, say):
        if server is self.site.node:
            say("BEGIN TRANSACTION")
        yield
        if server is self.site.node:
            say("COMMIT")

    def _over_http(self, target, rows, requests, **options):
        """`requests` is a function that gives pairs of a statement and a body."""

        def run(server):
            with connected(server) as connection:
                send = functools.partial(post, connection, "/", session_id=f"bench{next(self.site.lab.names)}")
                with self._transaction(server, lambda statement: send(statement.encode())):
                    for statement, body in requests():
                        send(body, query=statement)

        return Job(target, rows, run, **options)

    def large_body(self, format_):
        request = f"{self.plain.insert} FORMAT {format_}", self._body(self.many, self.large_rows, format_)
        return self._over_http(self.plain, self.large_rows, lambda: [request])

    def small_bodies(self, is_replicated):
        target = Target(self.site, self.shape, has_view=True, is_replicated=True) if is_replicated else self.plain
        lines = self._body(self.few, self.inserts * SMALL_ROWS, "JSONEachRow").splitlines(keepends=True)

        def requests():
            lines.append(lines.pop(0))  # bodies that were sent before would count as repeats
            for first in range(0, len(lines), SMALL_ROWS):
                yield f"{target.insert} FORMAT JSONEachRow", b"".join(lines[first : first + SMALL_ROWS])

        return self._over_http(target, len(lines), requests, is_series=True)

    def small_blocks(self):
        if self.shape.count("JSON"):
            return None
        with clickhouse_driver.Client("127.0.0.1", self.site.clickhouse.tcp_port) as client:
            rows = client.execute(self._select(self.few, self.inserts * SMALL_ROWS))

        def run(server):
            port = port_of(server) if server is self.site.node else server.tcp_port
            with clickhouse_driver.Client("127.0.0.1", port) as client, self._transaction(server, client.execute):
                for first in range(0, len(rows), SMALL_ROWS):
                    client.execute(f"{self.plain.insert} VALUES", rows[first : first + SMALL_ROWS])

        return Job(self.plain, len(rows), run, is_series=True)

    def large_select(self):
        statement = f"{self.viewed.insert} SELECT {self.shape.names} FROM {self.many}"
        return self._over_http(self.viewed, self.large_rows, lambda: [(statement, b"")])

    def small_selects(self):
        head = f"{self.plain.insert} SELECT {self.shape.names} FROM {self.few}"
        requests = [(f"{head} WHERE intDiv(number, {SMALL_ROWS}) = {n}", b"") for n in range(self.selects)]
        return self._over_http(self.plain, self.selects * SMALL_ROWS, lambda: requests, is_series=True)

    def file(self, is_large):
        source, rows = self._sized(is_large)
        path = self.site.lab.folder / "rows.csv"
        path.write_bytes(self._body(source, rows, "CSVWithNames"))

        def run(server):
            if server is self.site.clickhouse:
                with connected(server) as connection:
                    post(connection, "/", path.read_bytes(), query=f"{self.plain.insert} FORMAT CSVWithNames")
                return
            command = [servers.BUILD / "chxa", "load", "--url", server.url, "--table", self.plain.name, path]
            done = subprocess.run(command, check=False, capture_output=True, text=True)
            if done.returncode:
                raise LoadFailed(done.stderr)

        return Job(self.plain, rows, run, counts_client=True)

    def _in_python(self, method, data):
        clients = self.site.python_clients

        def run(server):
            with contextlib.ExitStack() as stack:
                writer = clients[server]
                if server is self.site.node:
                    writer = stack.enter_context(chxa.transaction(writer, f"load-{next(self.site.lab.names)}"))
                getattr(writer, method)(self.plain.name, data)

        return Job(self.plain, len(data), run, counts_client=True)

    def frame(self, is_large):
        return self.site.python_clients[self.site.clickhouse].query_df(self._select(*self._sized(is_large)))

    def pandas(self, is_large):
        return self._in_python("insert_df", self.frame(is_large))

    @functools.cached_property
    def arrow_table(self):
        def converted(column):
            type_ = column.type
            for old, new in AS_ARROW.items():
                type_ = re.sub(old, new, type_)
            return f"CAST(`{column.name}` AS {type_}) AS `{column.name}`"

        select = self._select(self.many, self.large_rows, ", ".join(map(converted, self.shape.written)))
        return self.site.python_clients[self.site.clickhouse].query_arrow(select, use_strings=True).combine_chunks()

    def arrow(self):
        return self._in_python("insert_arrow", self.arrow_table)

    def polars(self):
        return self._in_python("insert_df_arrow", library("polars").from_arrow(self.arrow_table))


# name: (the speed to reach, what makes the job)
WAYS = {
    "RowBinary": (2, lambda jobs: jobs.large_body("RowBinary")),
    "CSV": (2, lambda jobs: jobs.large_body("CSV")),
    "JSON": (2, lambda jobs: jobs.large_body("JSONEachRow")),
    "SELECT": (0.8, Jobs.large_select),
    "load": (None, lambda jobs: jobs.file(is_large=True)),
    "pandas": (2, lambda jobs: jobs.pandas(is_large=True)),
    "Arrow": (1, Jobs.arrow),
    "Polars": (1, Jobs.polars),
    "small-HTTP": (3, lambda jobs: jobs.small_bodies(is_replicated=False)),
    "small-native": (3, Jobs.small_blocks),
    "small-replicated": (3, lambda jobs: jobs.small_bodies(is_replicated=True)),
    "small-SELECT": (0.5, Jobs.small_selects),
    "small-load": (None, lambda jobs: jobs.file(is_large=False)),
    "small-pandas": (None, lambda jobs: jobs.pandas(is_large=False)),
}


def cells_of(site, name, size, make_cell, failures):
    """A cell runs all its rounds at once: its rows need much memory, and chxad drops scratch tables that are idle."""
    jobs = Jobs(site, SHAPES[name], size)
    for way in size.ways or WAYS:
        reach, make_job = WAYS[way]
        try:
            if job := make_job(jobs):
                sides = (functools.partial(job.speed, server) for server in (site.node, site.clickhouse))
                cell = make_cell("public", f"{name}, {way}", *sides, reach=reach)
                job.speed(site.node)  # whatever is made at a first use is made now
                run_rounds([cell], size.wanted or (1 if job.is_series else size.rounds("public")), site.seconds)
                job.run = None  # frees the rows
                yield cell
        except Exception as error:  # each client has its own kinds
            print(f"FAILED: {name}, {way}: {error!r:.2000}", flush=True)
            failures.append(f"{name}, {way}")
            jobs.plain.take()
            jobs.viewed.take()


def public(lab, engine, store, size):
    """Each interface on tables like those of public projects, in processor time. See --tables, --ways and --profile."""
    if engine == "18":
        return

    def make_cell(case, label, *sides, **options):
        return Cell(case, engine, store, label, 1, *sides, processor=False, **options)

    chosen = size.tables or size.pick(smoke=["traces"], short=SHAPES, full=SHAPES)
    for profile, settings in PROFILES.items():
        names = [name for name in chosen if profile == (size.profile or SHAPES[name].profile)]
        if not names:
            continue
        own = Lab(lab.folder / profile)
        try:
            site = Site(own, lab.zookeeper, engine, store, settings)
            for name in names:
                yield from cells_of(site, name, size, make_cell, lab.failures)
            peak = site.node.memory_peak_bytes() / 1e6
        finally:
            own.stop()
        yield make_cell("public-memory", profile, lambda peak=peak: peak, unit="MB", more=False, reach=MEMORY_MB_MAX)
