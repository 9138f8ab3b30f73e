# SPDX-License-Identifier: Apache-2.0
"""The faults of soak_copies.py, and its operator.

An episode strikes one machine, or one of each shard, mostly at the moment when its node logs a prepare or a commit. The
other replica may lag at that moment. The next episode begins when the cluster has healed.

    freeze     for longer than the lock; then it wakes up
    restart    chxad alone is killed, and stays away for longer than the lock
    lose       with its disks; the writers must go on before it is replaced
    hurry      the same, but it is replaced at once, sooner than copies.md says
    give up    it freezes, the operator drops its replica, and it wakes up all the same; then it is replaced
"""

import random
import re
import threading
import time

from rest import Client, until
from soak import HEAL_SECONDS, wait_for
from soak_shards import FAILURES
from tool import Tool

LOCK_SECONDS = 6
SESSION_SECONDS = 15  # of ClickHouse, in ZooKeeper
AIM_SECONDS = 20
MOMENTS = (None, "to=Prepared", "to=Committing", "to=Committing", "to=Committed")
ADVICE = re.compile(r"SYSTEM DROP REPLICA '[^']+' FROM TABLE `[^`]+`\.`[^`]+`")
ONE_COPY = "prepares_with_one_copy_total"


class Strike(threading.Thread):
    """What happens to one machine in an episode."""

    def __init__(self, chaos, machine, kind, delay_seconds):
        super().__init__(name=machine.node.node, daemon=True)
        self.chaos = chaos
        self.ledger = chaos.ledger
        self.machine = machine
        self.kind = kind
        self.delay_seconds = delay_seconds
        self.random = random.Random(chaos.random.random())
        self.sibling = machine.sibling
        other = next(one for one in chaos.machines if one.server is self.sibling)
        self.client = Client(other.node.url, timeout=10, follow=True)
        self.tool = Tool(other.node.url)
        self.struck = None

    def run(self):
        try:
            time.sleep(self.delay_seconds)
            self.kind(self)
        except FAILURES as error:
            self.ledger.fault(f"{self.kind.__name__} {self.name}: {type(error).__name__}: {error}")

    def strike(self, how):
        lags = self.random.random() < 0.4
        if lags:
            self.sibling.query("SYSTEM STOP FETCHES")
            time.sleep(1.5)
        moment = self.wait_for_line(self.random.choice(MOMENTS))
        how()
        self.struck = time.monotonic()
        self.ledger.count(f"machines: {self.kind.__name__}")
        self.ledger.note(f"{self.kind.__name__} {self.name}, {'replica lags, ' if lags else ''}at {moment}")
        self.sibling.query("SYSTEM START FETCHES")

    def wait_for_line(self, words):
        ends = time.monotonic() + AIM_SECONDS
        with open(self.machine.node.log_path, encoding="utf-8", errors="replace") as log:
            log.seek(0, 2)
            while words and time.monotonic() < ends:
                if found := [line.strip() for line in log.readlines() if words in line and "xid=copy." not in line]:
                    time.sleep(self.random.choice((0, 0, 0.02, 0.1)))
                    return found[0]
                time.sleep(0.002)
        return "any moment"

    def stay_away(self):
        until(lambda: not self.machine.has_lock(), f"the lock of {self.name} ends", pause=1)
        time.sleep(self.random.choice((0, 1, 5, SESSION_SECONDS)))
        self.ledger.note(f"{self.name} comes back")

    # ---- the kinds ----

    def freeze(self):
        self.strike(self.machine.freeze)
        self.stay_away()
        self.machine.thaw()

    def restart(self):
        self.strike(self.machine.node.kill)
        self.stay_away()
        self.machine.node.start()

    def lose(self):
        self.strike(lambda: self.machine.lose(unlock=False))
        self.wait_for_writers()
        wait_for("ClickHouse has taken the copies' parts", HEAL_SECONDS, self.has_taken_offers)
        self.replace()

    def hurry(self):
        self.strike(lambda: self.machine.lose(unlock=False))
        self.replace()

    def give_up(self):
        self.strike(self.machine.freeze)
        self.machine.drop_replica()
        time.sleep(self.random.choice((0, 1, 5)))
        self.ledger.note(f"{self.name} wakes up without its replica")
        self.machine.thaw()
        time.sleep(10)
        assert self.machine.node.process.poll() is None, self.machine.node.log_tail()
        self.machine.lose(unlock=False)
        self.replace()

    # ---- the operator ----

    def held(self):
        """The unfinished transactions and branches of the lost node."""
        found = self.client.list(unfinished=1, branches=1, owner=self.name).ok()["transactions"]
        return [txn for txn in found if not txn["xid"].startswith("copy.")]

    def follow_advice(self, txn):
        """Runs what a blocked commit prints, and nothing else."""
        message = txn["reason"] or ""  # BLOCKED repeats it
        if not txn["blocked"]:
            answer = self.client.commit(txn.get("parent") or txn["xid"], wait_ms=1000)
            message = answer.error["message"] if answer.code == "BLOCKED" else ""
        for statement in ADVICE.findall(message):
            if f"'{self.machine.server.replica}'" in statement:  # the other shard's machine may only be frozen
                self.sibling.query(statement)
                self.ledger.count("the operator ran what BLOCKED says")
                self.ledger.note(f"{txn['xid']}: {message}")

    def help_commits(self):
        """Returns what the node still holds."""
        held = self.held()
        for txn in held:
            if txn["state"] == "Committing":
                self.follow_advice(txn)
        return held

    def has_ended_all(self):
        held = self.help_commits()
        assert not held, held[:3]
        return True

    def has_taken_offers(self):
        found = self.client.list(unfinished=1, branches=1).ok()["transactions"]
        return not any("waiting until ClickHouse takes" in (txn["reason"] or "") for txn in found)

    def wait_for_writers(self):
        """What the node had promised ends, and then each writer commits new rows on its shard."""

        def newest(table):
            return int(self.sibling.value(f"SELECT max(n) FROM soak.{table}_local"))

        def has_no_promise():
            promised = [txn for txn in self.help_commits() if txn["state"] != "Initialized"]
            assert not promised, promised[:3]
            return not self.machine.has_lock()

        wait_for(f"what {self.name} had promised has ended", HEAL_SECONDS, has_no_promise)
        before = {table: newest(table) for table in self.chaos.writers.values()}
        for writer, table in self.chaos.writers.items():
            wait_for(f"{writer} goes on", HEAL_SECONDS, lambda: newest(table) > before[table] or self.chaos.job.is_done)
        self.ledger.note(f"the writers went on {time.monotonic() - self.struck:.0f} s after the loss of {self.name}")

    def replace(self):
        """With a new node, or as a pod that comes back with an empty disk."""
        keeps_name = self.random.random() < 0.3
        self.machine.replace(self.name if keeps_name else None)
        self.ledger.note(f"{self.name} is replaced by {self.machine.node.node}")
        if not keeps_name:
            wait_for(f"what {self.name} held has ended", HEAL_SECONDS, self.has_ended_all)
            wait_for(f"{self.name} is retired", HEAL_SECONDS, lambda: self.tool("retire", "--node", self.name))


KINDS = (Strike.freeze, Strike.lose, Strike.freeze, Strike.lose, Strike.restart, Strike.hurry, Strike.give_up)


class Chaos:
    """writers: {name: its table of numbers}."""

    def __init__(self, world, seed, ledger, writers):
        self.world = world
        self.machines = world.machines
        self.job = world.servers["flink"]
        self.random = random.Random(seed)
        self.ledger = ledger
        self.writers = writers
        self.strikes = []
        self.kinds = []
        self.clients = [Client(node.url, timeout=10) for node in world.nodes]

    def run(self, seconds):
        ends = time.monotonic() + seconds
        for writer, table in self.writers.items():
            name = f"soak.{table}"
            wait_for(f"{writer} commits", HEAL_SECONDS, lambda: self.watch() or self.world.engine.count(name))
        self.heal()
        while time.monotonic() < ends and not self.ledger.faults:
            self.episode()
            if not self.ledger.faults:
                self.heal()

    def next_kind(self):
        """All of them, before one comes again."""
        self.kinds = self.kinds or self.random.sample(KINDS, len(KINDS))
        return self.kinds.pop()

    def episode(self):
        victims = [self.random.choice(self.machines[first : first + 2]) for first in (0, 2)]
        victims = self.random.sample(victims, self.random.choice((1, 2)))
        delays = (0, self.random.choice((0, 0, 3, 10)))
        self.strikes = [Strike(self, one, self.next_kind(), delay) for one, delay in zip(victims, delays)]
        for strike in self.strikes:
            strike.start()
        while any(strike.is_alive() for strike in self.strikes) and not self.ledger.faults:
            self.watch()
            time.sleep(0.2)

    def watch(self):
        """No server may end by itself. Flink does when it has used up its restarts, and is started again."""
        struck = [strike.machine for strike in self.strikes if strike.is_alive()]
        for machine in self.machines:
            for server in (machine.node, machine.server) if machine not in struck else ():
                if server.process.poll() is not None and not self.ledger.faults:
                    self.ledger.fault(f"{server.folder.name} ended by itself: {server.log_tail()}")
        if self.job.process.poll() not in (None, 0):
            self.ledger.count("Flink ended by itself")
            self.job.spawn()

    # ---- healing ----

    def heal(self):
        """Until every promised row is on two machines again. `copies_min` lets a prepare go on with one."""
        began = time.monotonic()
        for client in self.clients:
            wait_for("the nodes are ready", HEAL_SECONDS, lambda: self.watch() or client.request("GET", "/readyz").ok())
        wait_for("prepares make two copies", HEAL_SECONDS, self.settle)
        self.ledger.note(f"healed in {time.monotonic() - began:.0f} s")

    def settle(self):
        before = self.prepares_with_one_copy()
        old = set(self.decided_or_prepared())

        def have_ended():
            self.watch()
            left = [txn for xid, txn in self.decided_or_prepared().items() if xid in old]
            assert not left or self.ledger.faults, left[:3]
            return True

        wait_for("the transactions from before have ended", HEAL_SECONDS, have_ended)
        for server in self.world.shards.servers:
            for (table,) in server.rows("SELECT table FROM system.replicas WHERE database = 'soak'"):
                server.query(f"SYSTEM SYNC REPLICA soak.{table} LIGHTWEIGHT", timeout=HEAL_SECONDS)
        return self.prepares_with_one_copy() == before

    def decided_or_prepared(self):
        found = self.clients[0].list(unfinished=1, branches=1).ok()["transactions"]
        return {txn["xid"]: txn for txn in found if txn["state"] != "Initialized"}

    def prepares_with_one_copy(self):
        return [client.metrics(ONE_COPY)[0] for client in self.clients]
