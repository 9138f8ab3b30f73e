# SPDX-License-Identifier: Apache-2.0
"""The course of soak_copies.py. An episode strikes one machine, or one of each shard. Then the cluster must heal, and
every replica must have the answered rows. So a wrong row belongs to the last episode.
"""

import random
import threading
import time
import traceback

from soak_machines import Strike
from soak_operator import Operator
from soak_rows import Answered
from soak_shards import FAILURES
from soak_sinks import Ledger


class Failed(Exception):
    """The ledger has a fault already."""


class EpisodeLedger(Ledger):
    def __init__(self, seed, log, stuck_seconds):
        super().__init__(seed, log)
        self.stuck_seconds = stuck_seconds
        self.episodes = [[]]  # for each, what was done to the cluster
        self.kinds_left = []  # of fault; the next round goes on with them

    def tell(self, text):
        self.note(f"EPISODE {len(self.episodes) - 1} {text}")
        self.episodes[-1].append(f"{time.strftime('%T', time.gmtime())} {text}")

    def end_by(self, what, error):
        if not isinstance(error, Failed):
            self.note(traceback.format_exc())
            self.fault(f"{what}: {type(error).__name__}: {error}")


def prepares_with_one_copy(node):
    """From the log, which outlives the process."""
    return node.log_path.read_bytes().count(b"prepared with one copy")


class Chaos:
    """numbers: the table of the Flink job, if there is one."""

    def __init__(self, world, seed, ledger, kinds, feed, numbers):
        self.world = world
        self.machines = world.machines
        self.job = world.servers.get("flink")
        self.random = random.Random(seed)
        self.ledger = ledger
        self.operator = Operator(self.machines, ledger)
        self.kinds = kinds
        self.feed, self.numbers = feed, numbers
        self.strikes = []
        self.replicated = {}  # by node: how many of its prepares with one copy are on both replicas by now

    def writers(self):
        """{name: its table of numbers}"""
        has_job = self.job and not self.job.is_done
        return {"Python": self.feed.table, **({"the Flink job": self.numbers} if has_job else {})}

    def wait(self, what, is_so):
        """is_so() may fail meanwhile."""
        deadline, last = time.monotonic() + self.ledger.stuck_seconds, None
        while time.monotonic() < deadline:
            if threading.current_thread() is threading.main_thread():
                self.watch()
            if self.ledger.faults:
                raise Failed
            try:
                if is_so():
                    return
            except FAILURES as error:
                last = error
            time.sleep(1)
        raise AssertionError(f"{what}: not so after {self.ledger.stuck_seconds} s; {last}")

    def run(self, seconds):
        for writer, table in self.writers().items():
            self.wait(f"{writer} commits", lambda: self.world.engine.count(f"soak.{table}"))
        self.heal()
        ends = time.monotonic() + seconds
        while time.monotonic() < ends and not self.ledger.faults:
            self.episode()
            self.heal()

    def next_kind(self):
        """All of them, before one comes again."""
        self.ledger.kinds_left = self.ledger.kinds_left or self.random.sample(self.kinds, len(self.kinds))
        return self.ledger.kinds_left.pop()

    def episode(self):
        victims = [self.random.choice(self.machines[first : first + 2]) for first in (0, 2)]
        victims = self.random.sample(victims, self.random.choice((1, 2, 2)))
        delays = (0, self.random.choice((0, 0, 3, 10)))
        self.strikes = [Strike(self, one, self.next_kind(), delay) for one, delay in zip(victims, delays)]
        names = ", ".join(f"{strike.kind_name} {strike.name}" for strike in self.strikes)
        print(f"  episode {len(self.ledger.episodes)}: {names}", flush=True)
        self.ledger.episodes.append([])
        for strike in self.strikes:
            strike.start()
        while any(strike.is_alive() for strike in self.strikes) and not self.ledger.faults:
            self.watch()
            time.sleep(0.5)

    def watch(self):
        """No server may end by itself. Flink does when it has used up its restarts, and is started again."""
        for machine in self.machines:
            for server in (machine.node, machine.server):
                if self.is_spared(machine) and server.process.poll() is not None and not self.ledger.faults:
                    self.ledger.fault(f"{server.folder.name} ended by itself: {server.log_tail()}")
        if self.job and self.job.process.poll() not in (None, 0):
            self.ledger.count("Flink ended by itself")
            self.job.spawn()
        self.operator.look(self.strikes[0].other if self.strikes else self.machines[0])

    def is_spared(self, machine):
        return not any(strike.is_alive() and machine in strike.stopped for strike in self.strikes)

    # ---- healing ----

    def has_only_copy(self, machine):
        return prepares_with_one_copy(machine.node) > self.replicated[machine.node]

    def heal(self):
        """Until every promised row is on two machines again. Then it checks the rows."""
        for machine in self.machines:
            self.wait(f"{machine.node.node} is ready", lambda: machine.client.request("GET", "/readyz").ok())
        deadline = time.monotonic() + self.ledger.stuck_seconds
        while not (answered := self.settle()):
            assert time.monotonic() < deadline, "prepares still make one copy, or rows still move to lost/"
        self.ledger.tell("healed")
        answered.check()

    def settle(self):
        """Returns what the replicas must have now. None: it needs another turn."""
        self.replicated = {node: prepares_with_one_copy(node) for node in self.world.nodes}
        answered, lost = Answered(self.world, self.ledger, self.feed), self.operator.findings()
        self.wait_for_promises()
        self.wait_for_parts_without_files()
        self.sync_replicas()
        for machine, finding in lost:
            self.operator.settle_lost(machine, finding)
            self.sync_replicas()
        return None if self.operator.findings() or any(map(self.has_only_copy, self.machines)) else answered

    def wait_for_promises(self):
        """For the transactions, branches and copies that are prepared or decided by now."""
        old = None

        def have_ended():
            nonlocal old
            found = [txn for txn in self.unfinished() if txn["state"] != "Initialized"]
            old = {txn["xid"]: (txn["state"], txn["reason"]) for txn in found if old is None or txn["xid"] in old}
            assert not old, old
            return True

        self.wait("the transactions from before have ended", have_ended)

    def unfinished(self):
        return self.machines[0].client.list(unfinished=1, branches=1, limit=1000).ok()["transactions"]

    def wait_for_parts_without_files(self):
        """A known limit: after error 319, 25.8 lists such a part for five minutes, and cannot read its table."""
        listed = "SELECT count() FROM system.parts WHERE database = 'soak' AND active AND path LIKE '%/detached/%'"
        for server in self.world.shards.servers:
            if server.value(listed) != "0":
                self.ledger.count("waits for a part without files")
                self.wait(f"{server.replica} has the files of all its parts", lambda: server.value(listed) == "0")

    def sync_replicas(self):
        for server in self.world.shards.servers:
            for (table,) in server.rows("SELECT table FROM system.replicas WHERE database = 'soak'"):
                statement = f"SYSTEM SYNC REPLICA soak.{table} LIGHTWEIGHT"
                self.wait(f"{statement} on {server.replica}", lambda: server.query(statement, timeout=30) == "")
