# SPDX-License-Identifier: Apache-2.0
"""An overwrite of one partition, beside what people do without chxa: a staging table and REPLACE PARTITION."""

import os
import time
import urllib.parse

from backfill import connected
from lab import COLUMNS, ENGINES, LoadFailed, servers
from rounds import Cell

LAYOUT = "PARTITION BY toYYYYMM(at) ORDER BY key"
MONTH = "202612"
KINDS = ("MergeTree", "ReplicatedMergeTree")


def post(connection, path, body=b"", method="POST", headers=None, **parameters):
    connection.request(method, f"{path}?{urllib.parse.urlencode(parameters)}", body, headers or {})
    response = connection.getresponse()
    answer = response.read()
    if response.status not in (200, 201):
        raise LoadFailed(f"{path}: {answer.decode(errors='replace')}")


class Month:
    """The rows of one partition. Each side replaces them by the same number again."""

    def __init__(self, lab, engine, store, rows):
        self.lab, self.rows = lab, rows
        name = f"overwrite{next(lab.names)}"
        kind = servers.KINDS[ENGINES[engine]]
        self.clickhouse = lab.program(f"clickhouse {name}", lambda: kind(lab.folder / f"ch-{name}", lab.zookeeper))
        self.clickhouse.query("CREATE DATABASE IF NOT EXISTS bench")
        place, options = lab.store(store, name), {"log_level": "warn"}
        self.node = lab.program(name, lambda: servers.Chxad(lab.folder / name, name, place, self.clickhouse, options))
        values = "number, toDateTime('2026-12-15 00:00:00') + number % 86400, hex(sipHash64(number % 5000)), number / 7"
        self.body = self.clickhouse.query(f"SELECT {values} FROM numbers({rows}) FORMAT TabSeparated").encode()

    def table(self, kind):
        name = f"bench.t{next(self.lab.names)}"
        arguments = f"('/bench/{name}', 'r1')" if kind.startswith("Replicated") else ""
        self.clickhouse.query(f"CREATE TABLE {name} ({COLUMNS}) ENGINE = {kind}{arguments} {LAYOUT}")
        with connected(self.clickhouse) as connection:
            post(connection, "/", self.body, query=f"INSERT INTO {name} FORMAT TabSeparated")
        return name

    def overwrite(self, table):
        path = f"/v1/transactions/overwrite-{next(self.lab.names)}"
        statement = f"INSERT INTO {table} FORMAT TabSeparated"
        with connected(self.node) as connection:
            post(connection, path, method="PUT")
            post(connection, f"{path}/writes", self.body, query=statement, overwrite=MONTH)
            post(connection, f"{path}/commit")

    def replace(self, table):
        staging = f"bench.staging{next(self.lab.names)}"
        with connected(self.clickhouse) as connection:
            post(connection, "/", query=f"CREATE TABLE {staging} AS {table} ENGINE = MergeTree {LAYOUT}")
            post(connection, "/", self.body, query=f"INSERT INTO {staging} FORMAT TabSeparated")
            post(connection, "/", query=f"ALTER TABLE {table} REPLACE PARTITION ID '{MONTH}' FROM {staging}")
            post(connection, "/", query=f"DROP TABLE {staging}")

    def side(self, kind, send):
        table = self.table(kind)
        census = f"SELECT count(), any(_part) FROM {table}"

        def seconds():
            before = self.clickhouse.rows(census)[0]
            os.sync()  # what the other side left unwritten is not this one's to wait for
            started = time.monotonic()
            send(table)
            took = time.monotonic() - started
            rows, part = self.clickhouse.rows(census)[0]
            if int(rows) != self.rows or part == before[1]:
                raise LoadFailed(f"{table} holds {rows} rows in {part}, not {self.rows} new ones")
            return took

        seconds()  # whatever is made at a first use is made now
        return seconds


def overwrite(lab, engine, store, size):
    """A partition of a million rows, from begin to commit, against a staging table with REPLACE PARTITION."""
    month = Month(lab, engine, store, size.pick(smoke=10_000, short=1_000_000, full=1_000_000))
    for kind in KINDS:
        sides = month.side(kind, month.overwrite), month.side(kind, month.replace)
        label = f"{month.rows:,} rows, {kind}".replace(",000", " 000")
        yield Cell("overwrite", engine, store, label, 1, *sides, unit="s", reach=2, more=False)
