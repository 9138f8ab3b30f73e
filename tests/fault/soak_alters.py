# SPDX-License-Identifier: Apache-2.0
"""ALTERs beside the soak's writes, and what every row of that table must be after them.

The rule is that of a direct INSERT at the time of the commit: an ALTER changes the rows that were committed before it,
and no others. Where a commit and an ALTER overlap, both are right.
"""
import http.client
import random
import threading
import time

import servers
from soak_sinks import COMMIT, WRONG_ROW

DEADLINE_SECONDS = 420  # for one statement: a round of chaos, and the time to heal


class Span:
    """When an ALTER was under way."""

    def __init__(self):
        self.begin, self.end = time.monotonic(), None

    def was_before(self, txn):
        return self.end is not None and txn.end_asked is not None and self.end < txn.end_asked

    def was_after(self, txn):
        return txn.end_known is not None and txn.end_known < self.begin


class Alters(threading.Thread):
    """One statement after the other, each repeated until ClickHouse has done it."""

    def __init__(self, engine, name, ledger):
        super().__init__(name="alters", daemon=True)
        self.engine, self.table_name, self.table = engine, name, engine.table(name)
        self.ledger = ledger
        self.random = random.Random(f"{ledger.seed}/alters")
        self.turn = threading.Lock()  # held while something is altered, or checked
        self.wipes, self.updates = [Span()], [Span()]
        self.wipes[0].end = self.updates[0].end = self.wipes[0].begin

    def columns(self, engine=None):
        return {name: kind for name, kind in (engine or self.engine).rows(
            f"SELECT name, type FROM system.columns WHERE database = '{self.engine.database}' AND table = '{self.table_name}'"
        )}  # fmt: skip

    def insist(self, what, do):
        """Repeats it until it succeeds. A table that stays read-only must end the run, not hang it."""
        deadline = time.monotonic() + DEADLINE_SECONDS
        while True:
            try:
                return do()
            except (OSError, http.client.HTTPException, servers.ClickHouseError) as error:
                told = f"{what}: {type(error).__name__} {str(error)[:300]}"
                assert time.monotonic() < deadline, f"not done after {DEADLINE_SECONDS} s: {told}"
                self.ledger.note(told)
                time.sleep(0.5)

    def alter(self, change, is_done=None):
        """Its answer may be lost: is_done(columns) tells whether it was done."""

        def once():
            if is_done is None or not is_done(self.columns()):
                self.engine.query(f"ALTER TABLE {self.table} {change}", timeout=20)

        self.insist(f"ALTER … {change}", once)
        self.ledger.count(f"ALTER … {' '.join(change.split()[:2])}")

    def run(self):
        changes = (self.rename, self.rename, self.retype, self.wipe, self.add, self.update, self.update, self.delete, self.delete)
        try:
            while True:
                time.sleep(self.random.choice((1, 3, 8)))
                with self.turn:
                    self.random.choice(changes)()
        except BaseException as error:  # noqa: B902 - whatever it is, the run must fail and say so
            self.ledger.fault(f"the ALTERs ended by {type(error).__name__}: {error}")
            raise

    def mutates(self):
        where = f"database = '{self.engine.database}' AND table = '{self.table_name}'"
        if self.engine.value(f"SELECT count() FROM system.replicas WHERE {where}") != "0":
            self.engine.query(f"SYSTEM SYNC REPLICA {self.table} PULL", timeout=20)  # after a start, it knows of none yet
        return self.engine.value(f"SELECT count() FROM system.mutations WHERE {where} AND NOT is_done") != "0"

    def rename(self):
        """Not beside a mutation: that may take the old column for dropped, and lose its values, also without chxa."""
        if self.insist("the mutations", self.mutates):
            self.ledger.count("renames left out beside a mutation")
            return
        self.alter("RENAME COLUMN v TO w", lambda columns: "w" in columns)
        time.sleep(self.random.random())
        self.alter("RENAME COLUMN w TO v", lambda columns: "v" in columns)

    def retype(self):
        kind = "UInt64" if self.insist("the columns", self.columns)["m"] == "UInt32" else "UInt32"
        self.alter(f"MODIFY COLUMN m {kind}", lambda columns: columns["m"] == kind)

    def wipe(self):
        """The column is gone, and with it what was in it."""
        self.wipes.append(Span())
        self.alter("DROP COLUMN p", lambda columns: "p" not in columns)
        self.alter("ADD COLUMN p UInt64", lambda columns: "p" in columns)
        self.wipes[-1].end = time.monotonic()

    def add(self):
        self.alter("DROP COLUMN IF EXISTS e")
        self.alter("ADD COLUMN IF NOT EXISTS e UInt64 DEFAULT 7 * n")

    def update(self):
        self.updates.append(Span())
        self.alter(f"UPDATE u = {len(self.updates) - 1} WHERE 1")
        self.updates[-1].end = time.monotonic()

    def delete(self):
        """Rows of transactions that are over."""
        with self.ledger.lock:
            over = [t for t in self.ledger.txns if t.fate == COMMIT and t.end_known and self.table in t.rows and not t.deleted_from]
        chosen = self.random.sample(over, min(3, len(over)))
        for txn in chosen:
            txn.deleted_from = self.table
        if chosen:
            self.alter(f"DELETE WHERE txn IN ({', '.join(str(txn.number) for txn in chosen)})")

    def is_settled(self, engine):
        """Every ALTER is done there; ClickHouse says why one is not."""
        assert self.columns(engine) == self.columns(), "its columns are not those of the other replica"
        waiting = engine.rows(
            "SELECT mutation_id, command, parts_to_do, latest_fail_reason FROM system.mutations"
            f" WHERE database = '{engine.database}' AND table = '{self.table_name}' AND NOT is_done"
        )
        assert not waiting, waiting[:3]
        return True

    def wrong_rows(self, engine, txns):
        """What is in this table against the rules, a line for each transaction."""
        found = {int(row[0]): [int(cell) for cell in row[1:]] for row in engine.rows(
            f"SELECT txn, countIf({WRONG_ROW} OR e != 7 * n), countIf(p = 0), countIf(p = 5 * n), count(), min(u), max(u)"
            f" FROM {self.table} GROUP BY txn"
        )}  # fmt: skip
        for txn in txns:
            if txn.number not in found:
                continue
            wrong, wiped, sent, count, least, most = found[txn.number]
            last = len(self.updates) - 1
            if wrong or wiped + sent != count:
                yield f"{txn.xid}: {wrong} rows have wrong values, {count - wiped - sent} a wrong p"
            if (wiped and self.wipes[-1].was_before(txn)) or (sent and self.wipes[-1].was_after(txn)):
                yield f"{txn.xid}: p was dropped {len(self.wipes) - 1} times, and {sent} of {count} rows have what was sent"
            if (most and self.updates[-1].was_before(txn)) or (least != last and self.updates[-1].was_after(txn)):
                yield f"{txn.xid}: u was updated to {last}, and is {least} to {most}"
