# SPDX-License-Identifier: Apache-2.0
"""The tables of soak_together.py, with the migrations of soak_schema.py, and the rows that they must hold.

    events    all clients but one share it
    seen      a view copies each row of events into it
    sums      a view counts them; it is never altered
    snapshot  one job replaces all its rows; it is altered with events

On shards, each has a Distributed table, such as events_all.
"""

import collections
import dataclasses
import json
import time

import servers
from rest import at_once, until
from soak_schema import COLUMNS, FIELDS_MAX, FIXED, LADDERS, Field, Schema

# The places of the servers that have the tables, shard by shard.
LAYOUTS = {"shards": [[0, 1], [2]], "replicas": [[0, 1]], "plain": [[2]]}
WITH_VIEWS = {"events": ("events", "seen", "sums"), "snapshot": ("snapshot",)}
TABLES = (*WITH_VIEWS["events"], "snapshot")
KEY = "writer, day, note"
SUMS = "writer String, day Date, note String, rows UInt64, total UInt64"
# A killed replica would refuse to load a table this small, if ZooKeeper lacks one of its parts.
REPLICA_SETTINGS = "SETTINGS replicated_max_ratio_of_wrong_parts = 1"


@dataclasses.dataclass(frozen=True)
class Batch:
    """Rows that are written and removed together."""

    table: str
    writer: str
    day: str
    numbers: range

    @property
    def note(self):
        return f"batch {self.numbers[0]}"


class JobTables(Schema):
    migrated = ("seen", "events", "snapshot")

    def __init__(self, engines, layout, ledger):
        self.layout = layout
        self.shards = [[engines[place] for place in shard] for shard in LAYOUTS[layout]]
        self.is_sharded = len(self.shards) > 1
        self.database = engines[0].database
        self.batches = []  # those that the tables must hold
        self.attempts = {}  # when each client began its current one
        self.reshaped = 0  # when a column last came or went
        self.indexes = {}
        super().__init__([engine for shard in self.shards for engine in shard], ledger)

    def create(self):
        kinds = self.random.sample(sorted(LADDERS), FIELDS_MAX - self.random.randrange(2))
        self.fields = [Field(f"{kind}_0", LADDERS[kind], 0) for kind in kinds]
        columns = ", ".join([COLUMNS, *(f"{field.name} {field.ladder[0][0]}" for field in self.fields)])
        copy = self.select(field.name for field in self.fields)
        count = f"SELECT {KEY}, count() AS rows, sum(n) AS total FROM {self.events} GROUP BY {KEY}"
        for engine in self.engines:
            for table in self.migrated:
                self.make(engine, table, columns, "MergeTree", "n")
            self.make(engine, "sums", SUMS, "SummingMergeTree", KEY)
            engine.query(f"CREATE MATERIALIZED VIEW {self.view} TO {engine.table('seen')} AS {copy}")
            engine.query(f"CREATE MATERIALIZED VIEW {engine.table('count')} TO {engine.table('sums')} AS {count}")

    def make(self, engine, table, columns, kind, order):
        settings = ""
        if self.layout != "plain":
            kind, settings = f"Replicated{kind}('/{self.database}/{table}/{{shard}}', '{{replica}}')", REPLICA_SETTINGS
        engine.make(table, columns, f"ENGINE = {kind} PARTITION BY day ORDER BY ({order}) {settings}")
        if self.is_sharded:
            key = "total" if table == "sums" else "n"
            engine.make(f"{table}_all", columns, f"ENGINE = Distributed('all', {self.database}, {table}, {key})")

    # ---- for the clients ----

    def target(self, table):
        return f"{self.database}.{table}{'_all' if self.is_sharded else ''}"

    def everywhere(self, table):
        return f"{self.database}.{table}" + (" ON CLUSTER '{cluster}'" if self.is_sharded else "")

    def batch(self, table, writer, day, count):
        with self.lock:
            batch = Batch(table, writer, day, range(len(self.lines), len(self.lines) + count))
            self.lines += [self.record(n, writer=writer, day=day, note=batch.note) for n in batch.numbers]
        return batch

    def text(self, batch):
        return "".join(self.lines[n] for n in batch.numbers)

    def acknowledge(self, new, removes=lambda batch: False):
        with self.lock:
            self.batches = [*(batch for batch in self.batches if not removes(batch)), *new]

    # ---- migrations ----

    def migrate(self):
        others = [self.add_or_drop_column] * 2 + [self.change_extra, self.change_default, self.change_ttl]
        self.random.choice([self.widen] * 4 + others)()

    def alter(self, table, change):
        """A Distributed table gets a column last, and loses it first."""
        tables = ("events", "snapshot") if table == "events" else (table,)
        rounds = [[(self.random.choice(shard), name) for shard in self.shards for name in tables]]
        if self.is_sharded and " COLUMN " in change:
            rounds.append([(engine, f"{name}_all") for engine in self.engines for name in tables])
        for places in reversed(rounds) if change.startswith("DROP") else rounds:
            at_once(len(places), lambda i: until(lambda: self.try_alter(*places[i], change), change, 400, 0.5))
        self.ledger.count("ALTERs", len(tables))
        self.ledger.count(f"ALTER … {' '.join(change.split()[:2])}", len(tables))

    def try_alter(self, engine, table, change):
        self.ledger.note(f"{engine.server.replica}: ALTER TABLE {table} {change[:100]}")
        try:
            engine.query(f"ALTER TABLE {engine.table(table)} {change}", timeout=400, settings={"alter_sync": 2})
        except servers.ClickHouseError as error:
            if "CANNOT_ASSIGN_ALTER" not in str(error) and "is not finished yet" not in str(error):
                raise
            return False
        return True

    def add_or_drop_column(self):
        """Rows that meet both an ADD and a DROP need an operator, as deploy/docs/alter.md says."""
        if any(began < self.reshaped for began in list(self.attempts.values())):
            self.change_default()
            return
        super().add_or_drop_column()
        self.reshaped = time.monotonic()

    def await_rows_before(self, first):
        """add_or_drop_column has seen that there are none."""

    def change_extra(self):
        """Each index gets a new name, as the manual says."""
        table = self.random.choice(("seen", "events"))
        number, exists = divmod(self.indexes.get(table, 0), 2)
        self.alter(table, f"DROP INDEX i{number}" if exists else f"ADD INDEX i{number} note TYPE bloom_filter")
        self.indexes[table] = 2 * number + exists + 1

    def change_ttl(self):
        super().change_ttl(("seen", "events"))

    # ---- checks ----

    def differences(self, writer=None):
        """Between the acknowledged rows and each replica: a line for each table and kind."""
        batches = [batch for batch in self.batches if writer in (None, batch.writer)]
        where = f"writer = '{writer}'" if writer else "1"
        for place, shard in enumerate(self.shards):
            for table in self.migrated:
                numbers = (n for batch in batches if table in WITH_VIEWS[batch.table] for n in batch.numbers)
                wanted = {n for n in numbers if n % len(self.shards) == place}
                for engine in shard:
                    rows = engine.rows(f"SELECT n FROM {engine.table(table)} WHERE {where}")
                    found = collections.Counter(int(n) for (n,) in rows)
                    doubled = {n for n in found if found[n] > 1}
                    kinds = {"lost": wanted - set(found), "doubled": doubled, "unwanted": set(found) - wanted}
                    for kind, wrong in kinds.items():
                        if wrong:
                            yield f"{engine.server.replica}: {table} has {len(wrong)} {kind}: {self.named(wrong)}"

    def named(self, numbers):
        return ", ".join("row {n} of {writer}".format(**json.loads(self.lines[n])) for n in sorted(numbers)[:5])

    def check(self, engine):
        """The values and the views, when the replica has caught up."""
        self.check_values(engine)
        rows, copies = (f"SELECT {FIXED} FROM {engine.table(table)}" for table in ("events", "seen"))
        counted = f"SELECT {KEY}, count(), sum(n) FROM {self.events} GROUP BY {KEY}"
        sums = f"SELECT {KEY}, sum(rows), sum(total) FROM {engine.table('sums')} GROUP BY {KEY}"
        for table, source, view in (("seen", rows, copies), ("sums", counted, sums)):
            self.expect_none(engine, f"{table} lacks rows of events", f"SELECT * FROM ({source} EXCEPT {view})")
            self.expect_none(engine, f"{table} has rows that events lacks", f"SELECT * FROM ({view} EXCEPT {source})")
