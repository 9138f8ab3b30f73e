# SPDX-License-Identifier: Apache-2.0
"""A job of the soak on shards: it loads one day after another again, each time at another node."""

import operator
import time

import days
from soak_sinks import ABORT, COMMIT, Died, Final, Sink, Txn

DAYS = 3


class Reloads(Sink):
    """Each day must end with the rows of its last committed run, on both shards."""

    timeouts = (3, 20)

    def __init__(self, number, world, ledger, stop):
        super().__init__(f"-reloads{number}", None, [], ledger, stop)
        self.world, self.table, self.runs, self.expected = world, f"days{number}", 0, {}
        world.shards.make(self.table, days.COLUMNS, engine="ReplicatedMergeTree")

    def ask(self, txn, verb, *arguments, **parameters):
        return self.call(txn, verb, operator.methodcaller(verb, txn.xid, *arguments, **parameters))

    def stage(self, txn, day, n):
        table, condition = f"soak.{self.table}", f"day = {day}"
        named = self.random.choice((table, f"{table}_local ON CLUSTER '{{cluster}}'", None))
        self.ask(txn, "begin")
        if named:
            self.ask(txn, "write", f"DELETE FROM {named} WHERE {condition}", b"", "delete")
        option = {} if named else {"delete": condition}
        self.ask(txn, "write", days.insert(table), days.rows(txn.number, day, n=n), "rows", **option)
        self.ask(txn, "prepare")

    def transaction(self):
        self.runs += 1
        self.url = self.random.choice(self.world.nodes).url
        txn = Txn(self.runs, f"reload:{self.ledger.seed}:{self.table}:{self.runs}", self.name)
        day, n = self.random.randrange(DAYS), self.random.choice((1, 2, 50))
        try:
            self.stage(txn, day, n)
            self.ledger.decide(txn, COMMIT if self.chance(0.8) else ABORT)
            if self.ask(txn, "commit" if txn.fate == COMMIT else "rollback")["heuristic"]:
                self.ledger.fault(f"{txn.xid} has a heuristic outcome")
        except Final as final:
            self.refused(txn, final.answer)
        except Died:  # it is stuck, which the ledger has as a fault
            return
        if txn.fate == COMMIT:
            self.expected[day] = (txn.number, n)
            self.ledger.count("days loaded again")
        time.sleep(self.random.random())

    def check(self):
        expected = {(day, run): n for day, (run, n) in self.expected.items()}
        found = days.held(self.world.engine, f"soak.{self.table}")
        if found != expected:
            self.ledger.fault(f"{self.table} has {found}, but its last runs wrote {expected}")
