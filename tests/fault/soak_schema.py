# SPDX-License-Identifier: Apache-2.0
"""The tables of soak_migrations.py: their routine migrations, the records for them, and what they must hold.

A team changes `events`, and `seen`, into which a view copies each row. As soon as a migration is done, the records
use it: they have the new field, or a value that only the wider type takes. A column must hold what a direct INSERT
of the same records stores. That is checked before it is dropped, and at the end.

A second view fills `local`, which is not replicated. Only that table loses a projection: if the DROP overtakes an
ATTACH on a replicated table, ClickHouse can lose the part, so deploy/docs/alter.md says to pause the writers.
"""

import dataclasses
import json
import random
import threading

from operator_calls import post
from rest import Client, until

WRITERS = ("connect", "flink")
REPLICATED = ("seen", "events")  # in the order in which they get a column, or a wider type
TABLES = (*REPLICATED, "local")
COLUMNS = (
    "writer String DEFAULT 'connect', n UInt64, day Date, note String, tier UInt32 DEFAULT 0, tier_when_sent UInt32,"
    " arrived DateTime64(6) DEFAULT now64(6)"
)
FIXED = "writer, n, day, note, tier, tier_when_sent, arrived"
FIELDS_MAX = 6


def enum(bits, count):
    names = ", ".join(f"'v{number}' = {number}" for number in range(1, count + 1))
    return f"Enum{bits}({names})", lambda n: f"v{n % count + 1}"


def moment(year, digits):
    return lambda n: f"{year}-05-01 10:{n // 60 % 60:02}:{n % 60:02}.{n * 7919 % 10**digits:0{digits}}"


def at_times_null(value):
    return lambda n: value(n) if n % 3 else None


# The types that a column has one after the other, each with its value for record n.
LADDERS = {
    "signed": [
        ("Int8", lambda n: n % 256 - 128),
        ("Int32", lambda n: -1000 * n),
        ("Nullable(Int64)", at_times_null(lambda n: n << 33)),
    ],
    "unsigned": [
        ("UInt8", lambda n: n % 256),
        ("UInt32", lambda n: 2**32 - 1 - n),
        ("Int64", lambda n: -n << 33),
    ],
    "float": [
        ("Float32", lambda n: n % 1000 / 8),
        ("Float64", lambda n: 2**30 + n / 8),
        ("Nullable(Float64)", at_times_null(lambda n: n / 8)),
    ],
    "amount": [
        ("Decimal(9, 2)", lambda n: f"{n}.{n % 100:02}"),
        ("Decimal(18, 4)", lambda n: f"{n}000000.{n % 10_000:04}"),
        ("Nullable(Decimal(38, 6))", at_times_null(lambda n: f"-{n}000000000000.{n % 10**6:06}")),
    ],
    "time": [
        ("DateTime", lambda n: moment(2024, 1)(n)[:19]),
        ("DateTime64(3)", moment(2200, 3)),
        ("DateTime64(6)", moment(2024, 6)),
        ("Nullable(DateTime64(6))", at_times_null(moment(2024, 6))),
    ],
    "date": [
        ("Date", lambda n: f"{1971 + n % 170}-05-01"),
        ("Date32", lambda n: f"{1901 + n % 390}-05-01"),
    ],
    "text": [
        ("String", lambda n: f"t{n % 50}"),
        ("LowCardinality(String)", lambda n: f"u{n % 50}"),
        ("LowCardinality(Nullable(String))", at_times_null(lambda n: f"w{n % 50}")),
    ],
    "state": [enum(8, 2), enum(8, 3), enum(8, 4), enum(16, 130)],
    "numbers": [
        ("Array(Int16)", lambda n: [n % 1000] * (n % 3)),
        ("Array(Int64)", lambda n: [n << 33, -n]),
        ("Array(Nullable(Int64))", lambda n: [n, None]),
    ],
    "tags": [
        ("Array(String)", lambda n: [f"t{n % 7}"] * (n % 3)),
        ("Array(LowCardinality(String))", lambda n: [f"u{n % 7}", ""]),
    ],
    "counts": [
        ("Map(String, Int32)", lambda n: {f"k{n % 7}": n}),
        ("Map(LowCardinality(String), Int64)", lambda n: {f"k{n % 7}": n << 33}),
        ("Map(LowCardinality(String), Nullable(Int64))", lambda n: {f"k{n % 7}": n if n % 3 else None}),
    ],
}

# What a table has at times: the table, its kind and name, and its definition.
EXTRAS = [
    *((table, "INDEX by_note", "note TYPE bloom_filter") for table in TABLES),
    ("local", "PROJECTION by_day", "(SELECT day, count() GROUP BY day)"),
    ("local", "PROJECTION by_tier", "(SELECT tier, n ORDER BY tier)"),
]


def convert_for_view(txn, ledger):
    """Does what the manual says if a changed view has blocked a commit. Ours only gains or loses a column."""
    if "chxad cannot feed the views again" in (txn["reason"] or "") and "--convert" in txn["reason"]:
        post(Client(txn["owner_url"], timeout=10), txn["xid"], "resolve", {"action": "convert"}, wait_ms=0)
        ledger.count("requests to convert after a changed view")


@dataclasses.dataclass
class Field:
    """A column that comes, gets wider, and goes."""

    name: str
    ladder: list  # from its type on
    first: int  # the first record that has it


class Schema:
    """One thread migrates and checks. Another one may ask for records."""

    migrated = REPLICATED  # the tables that have the fields

    def __init__(self, engines, ledger):
        self.engines, self.ledger = engines, ledger
        self.random = random.Random(ledger.seed)
        self.lock = threading.Lock()  # for the next three
        self.lines = []
        self.fields = []
        self.tier = 0
        self.fields_added = 0
        self.first_after_drop = 0  # the first record since the last DROP COLUMN
        self.extras = set()
        self.events, self.view = engines[0].table("events"), engines[0].table("copy")
        self.create()

    def create(self):
        for engine in self.engines:
            engine.create()
            for table in REPLICATED:
                replicated = f"ENGINE = ReplicatedMergeTree('/tables/{table}', '{{replica}}')"
                engine.make(table, COLUMNS, f"{replicated} PARTITION BY day ORDER BY (writer, n)")
            engine.query(f"CREATE MATERIALIZED VIEW {self.view} TO {engine.table('seen')} AS {self.select([])}")
            local = engine.make("local", COLUMNS, "ENGINE = MergeTree ORDER BY n")
            engine.query(f"CREATE MATERIALIZED VIEW {engine.table('local_copy')} TO {local} AS {self.select([])}")
        for extra in EXTRAS:
            self.toggle(extra)
        for _ in range(FIELDS_MAX):
            self.add_column()

    def record(self, n, **values):
        """As a line of JSON. The caller holds the lock."""
        fields = {field.name: field.ladder[0][1](n) for field in self.fields}
        return json.dumps({"n": n, **values, "tier_when_sent": self.tier, **fields}) + "\n"

    def records(self, count):
        """The next ones, as lines of JSON."""
        with self.lock:
            for n in range(len(self.lines), len(self.lines) + count):
                self.lines.append(self.record(n, day=f"2024-05-0{n % 2 + 1}", note=f"note {n}"))
            return "".join(self.lines[-count:])

    # ---- migrations ----

    def migrate(self):
        changes = [self.widen] * 6 + [self.add_or_drop_column] * 4 + [self.change_extra] * 3
        self.random.choice([*changes, self.change_default, self.change_ttl])()

    def alter(self, table, change):
        """Returns when both servers have carried it out."""
        for engine in [self.random.choice(self.engines)] if table in REPLICATED else self.engines:
            self.ledger.note(f"{engine.server.replica}: ALTER TABLE {table} {change[:100]}")
            engine.query(f"ALTER TABLE {engine.table(table)} {change}", timeout=400, settings={"alter_sync": 2})
        self.ledger.count(f"ALTER … {' '.join(change.split()[:2])}")

    def select(self, names):
        return f"SELECT {', '.join([FIXED, *names])} FROM {self.events}"

    def change_view(self, *more):
        for engine in self.engines:
            engine.query(f"ALTER TABLE {self.view} MODIFY QUERY {self.select([*(f.name for f in self.fields), *more])}")

    def widen(self):
        narrow = [field for field in self.fields if len(field.ladder) > 1]
        if not narrow:
            self.add_or_drop_column()
            return
        field = self.random.choice(narrow)
        for table in REPLICATED:
            self.alter(table, f"MODIFY COLUMN {field.name} {field.ladder[1][0]}")
        with self.lock:
            field.ladder = field.ladder[1:]

    def add_or_drop_column(self):
        if len(self.fields) < FIELDS_MAX:
            self.add_column()
        else:
            self.drop_column()

    def add_column(self):
        self.await_rows_before(self.first_after_drop)
        kind = self.random.choice(sorted(LADDERS))
        self.fields_added += 1
        name = f"{kind}_{self.fields_added}"
        for table in REPLICATED:
            self.alter(table, f"ADD COLUMN {name} {LADDERS[kind][0][0]}")
        self.change_view(name)
        with self.lock:
            self.fields.append(Field(name, LADDERS[kind], len(self.lines)))

    def await_rows_before(self, first):
        """Staged rows that meet both an ADD and a DROP COLUMN, in either order, do not convert by themselves."""
        older = f"SELECT uniqExact(writer, n) FROM {self.events} WHERE n < {first}"
        until(lambda: int(self.engines[0].value(older)) == first * len(WRITERS), "older rows are missing", 400, 1)

    def drop_column(self):
        self.await_rows_before(max(field.first for field in self.fields))
        field = min(self.fields, key=lambda field: len(field.ladder))
        for engine in self.engines:
            self.check_column(engine, field.name, field.ladder[0][0], field.first)
        with self.lock:
            self.fields.remove(field)
        self.change_view()
        for table in reversed(REPLICATED):
            self.alter(table, f"DROP COLUMN {field.name}")
        self.first_after_drop = len(self.lines)

    def change_extra(self):
        self.toggle(self.random.choice(EXTRAS))

    def toggle(self, extra):
        table, name, definition = extra
        self.alter(table, f"DROP {name}" if extra in self.extras else f"ADD {name} {definition}")
        self.extras ^= {extra}

    def change_default(self):
        self.alter("events", f"MODIFY COLUMN tier DEFAULT {self.tier + 1}")
        with self.lock:
            self.tier += 1

    def change_ttl(self, tables=TABLES):
        self.alter(self.random.choice(tables), f"MODIFY TTL day + INTERVAL {self.random.randrange(50, 80)} YEAR")

    # ---- checks ----

    def expect_none(self, engine, what, query):
        if found := engine.rows(f"{query} LIMIT 5"):
            self.ledger.fault(f"{engine.server.replica}: {what}: {found}")

    def check_column(self, engine, name, kind, first):
        """In the rows that have arrived, from record `first` on."""
        with self.lock:
            lines = self.lines[first:]
        direct = engine.make("direct", f"n UInt64, {name} {kind}", "ENGINE = Memory")
        engine.query(f"INSERT INTO {direct} FORMAT JSONEachRow", "".join(lines).encode())
        value = f"toString(tuple({name}))"  # NULL is a value too
        for table in self.migrated:
            self.expect_none(
                engine,
                f"{table}.{name} is not what a direct INSERT stores",
                f"SELECT writer, n, {name} FROM {engine.table(table)} WHERE n >= {first} AND n < {first + len(lines)}"
                f" AND (n, {value}) NOT IN (SELECT n, {value} FROM {direct})",
            )
        engine.query(f"DROP TABLE {direct}")
        self.ledger.count("columns compared with a direct INSERT")

    def check_values(self, engine):
        for name, kind in (("day", "Date"), ("note", "String"), ("tier_when_sent", "UInt32")):
            self.check_column(engine, name, kind, 0)
        for field in self.fields:
            self.check_column(engine, field.name, field.ladder[0][0], field.first)
        self.expect_none(engine, "a default is older than its record", f"{self.select([])} WHERE tier < tier_when_sent")

    def check(self, engine):
        """After the last record has arrived. A replica has the name of its writer."""
        count = str(len(self.lines))
        for table in TABLES:
            query = f"SELECT writer, count(), uniqExact(n) FROM {engine.table(table)} GROUP BY writer ORDER BY writer"
            found = engine.rows(query)
            writers = WRITERS if table in REPLICATED else [engine.server.replica]
            if found != [[writer, count, count] for writer in writers]:
                self.ledger.fault(f"{engine.server.replica}: {table} has {found} for {count} records")
        self.check_values(engine)
        rows = self.select([])
        for table in ("seen", "local"):  # a default that is computed a second time differs from the views' copies
            copies = f"SELECT {FIXED} FROM {engine.table(table)}"
            self.expect_none(engine, f"{table} differs from events", f"{copies} WHERE ({FIXED}) NOT IN ({rows})")
