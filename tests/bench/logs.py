# SPDX-License-Identifier: Apache-2.0
"""The processor time of large bodies in row formats, where LowCardinality columns make most of it."""
import http.client
import itertools
import urllib.parse

from lab import MANY_PARTS, NO_MERGES, LoadFailed
from rounds import Cell

FORMATS = ("RowBinary", "TSV", "CSV", "JSONEachRow")
ROWS_PER_WRITE = 200_000


def one_of(count, text):
    return f"concat('{text}', toString(intHash32(number + {count}) % {count}))"


LOW = "LowCardinality(String)"
# Each column's name, type and value.
LOGS = [
    ("at", "DateTime", "1700000000 + intDiv(number, 100)"),
    ("service", LOW, one_of(40, "service-")),
    ("host", LOW, one_of(300, "host-")),
    ("region", LOW, one_of(8, "eu-")),
    ("level", LOW, "['info', 'debug', 'warning', 'error'][intHash32(number) % 4 + 1]"),
    ("method", LOW, "['GET', 'POST', 'PUT'][intHash32(number) % 3 + 1]"),
    ("path", LOW, one_of(200, "/api/v1/items/")),
    ("status", "UInt16", "[200, 404, 500][intHash32(number + 1) % 3 + 1]"),
    ("duration_ms", "UInt32", "intHash32(number) % 5000"),
    ("message", "String", one_of(1_000_000, "the request has ended for customer ")),
]
NARROW = [("at", "DateTime", LOGS[0][2]), ("name", "String", one_of(1000, "name-")), ("value", "Float64", "number / 8")]
_numbers = itertools.count(1)


def post(url, method, path, body=None, **parameters):
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=300)
    connection.request(method, f"{path}?{urllib.parse.urlencode(parameters)}", body)
    response = connection.getresponse()
    answer = response.read()
    connection.close()
    if response.status >= 300:
        raise LoadFailed(answer.decode(errors="replace"))


class Writes:
    """Each side returns the servers' processor seconds for so many bodies."""

    def __init__(self, lab, engine, store, columns, format_, rows, count):
        self.lab, self.url, self.rows, self.count = lab, lab.node(engine, store).url, rows, count
        definition = ", ".join(f"{name} {type_}" for name, type_, _ in columns)
        self.table = lab.table(engine, definition, "at", f"{MANY_PARTS}, {NO_MERGES}")
        values = ", ".join(f"CAST({value} AS {type_}) AS {name}" for name, type_, value in columns)
        self.body = self.table.clickhouse.query(f"SELECT {values} FROM numbers({rows}) FORMAT {format_}", raw=True)
        self.insert = self.table.insert(format_)

    def measure(self, load):
        before = self.lab.cpu_seconds()
        load()
        took = self.lab.cpu_seconds() - before
        self.table.must_hold(self.rows * self.count)
        self.table.empty()
        return max(took, 0.01)  # the clock's step

    def transaction(self):
        path = f"/v1/transactions/logs:{next(_numbers)}"
        post(self.url, "PUT", path)
        for _ in range(self.count):
            post(self.url, "POST", f"{path}/writes", self.body, query=self.insert)
        post(self.url, "POST", f"{path}/commit")

    def inserts(self):
        for _ in range(self.count):
            self.table.clickhouse.query(self.insert, self.body, settings={"async_insert": 0})

    def sides(self):
        return lambda: self.measure(self.transaction), lambda: self.measure(self.inserts)


def logs(lab, engine, store, size):
    """Large bodies into a table of logs, and a narrow one without LowCardinality: CPU time, with the commit."""
    rows, count = size.pick(smoke=(20_000, 1), short=(ROWS_PER_WRITE, 3), full=(ROWS_PER_WRITE, 10))
    for case, columns, more, reach in (("logs", LOGS, 1, 0.5), ("logs-narrow", NARROW, 3, None)):
        for number, format_ in enumerate(size.pick(smoke=FORMATS[:1], short=FORMATS, full=FORMATS)):
            writes = Writes(lab, engine, store, columns, format_, rows * more, count)
            yield Cell(case, engine, store, format_, number, *writes.sides(), unit="s", reach=reach, more=False,
                       processor=False)  # fmt: skip
