# SPDX-License-Identifier: Apache-2.0
"""The faults of soak_copies.py, and how the operator mends each.

Most strike at the moment when the machine's node logs a prepare or a commit. The other replica may lag until then.
"""

import contextlib
import random
import re
import shutil
import threading
import time

import stored
from rest import Client
from soak_network import BOTH_WAYS, ONE_WAY
from tables import is_ours
from tool import Tool

SESSION_SECONDS = 15  # of ClickHouse, in ZooKeeper
AIM_SECONDS = 20
LAG_SECONDS = (1, 3, 3, 25)
PARTITION_SECONDS = (2, 8, 20, 30)
MOMENTS = (None, "to=Prepared", "to=Committing", "to=Committing", "to=Committed")
ADVICE = re.compile(r"SYSTEM DROP REPLICA '[^']+' FROM TABLE `[^`]+`\.`[^`]+`")
KINDS = {}


def kind(method):
    KINDS[method.__name__.replace("_", "-")] = method
    return method


def delete_tree(zk, root):
    """A level at a time: a table has thousands of znodes."""
    levels = [[root]]
    while levels[-1]:
        asked = [(path, zk.get_children_async(path)) for path in levels[-1]]
        for _, children in asked:
            children.wait()
        levels.append([f"{path}/{child}" for path, children in asked for child in children.value or ()])
    for deletion in [zk.delete_async(path) for level in reversed(levels) for path in level]:
        deletion.wait()
    zk.delete(root, recursive=True)


def remove_old_parts(engine, table):
    """Those that an earlier restore has left. The next one would attach them in place of active parts of that name."""
    for path in engine.paths(table):
        for part in path.glob("detached/*"):
            if not is_ours(part.name):
                shutil.rmtree(part)


class Strike(threading.Thread):
    """What happens to one machine in an episode. `other` has the other replica."""

    def __init__(self, chaos, machine, kind_name, delay_seconds):
        super().__init__(name=machine.node.node, daemon=True)
        self.chaos = chaos
        self.ledger = chaos.ledger
        self.wait = chaos.wait
        self.machine = machine
        self.other = next(one for one in chaos.machines if one.server is machine.sibling)
        self.links, self.other_links = (chaos.world.links[one.place] for one in (machine, self.other))
        self.kind_name = kind_name
        self.delay_seconds = delay_seconds
        self.random = random.Random(chaos.random.random())
        self.client = Client(self.other.node.url, timeout=30, follow=True)
        self.stopped = [machine]  # their processes may be down
        self.struck = None

    def run(self):
        try:
            time.sleep(self.delay_seconds)
            KINDS[self.kind_name](self)
            self.ledger.count(f"fault: {self.kind_name}")
            self.tell("over")
        except Exception as error:
            self.ledger.end_by(f"{self.kind_name} {self.name}", error)

    def tell(self, text):
        self.ledger.tell(f"{self.kind_name} {self.name} ({self.machine.server.replica}): {text}")

    @contextlib.contextmanager
    def lagging(self):
        way = self.random.choice(("stop", "hold", "refuse", "refuse"))
        self.tell(f"the other replica lags ({way})")
        with contextlib.ExitStack() as stack:
            if way == "stop":
                self.other.server.query("SYSTEM STOP FETCHES")
                stack.callback(self.other.server.query, "SYSTEM START FETCHES")
            else:
                stack.enter_context(self.links.fetches.broken(way))
            self.wait_for_line("to=Committed")
            time.sleep(self.random.choice(LAG_SECONDS))
            yield

    def strike(self, how, lag_share=0.4):
        with self.lagging() if self.random.random() < lag_share else contextlib.nullcontext():
            words, late_seconds = self.random.choice(MOMENTS), self.random.choice((0, 0, 0.02, 0.1))
            moment = self.wait_for_line(words)
            time.sleep(late_seconds)
            how()
            self.struck = time.monotonic()
            self.tell(f"struck at {moment}")

    def wait_for_line(self, words):
        ends = time.monotonic() + AIM_SECONDS
        with open(self.machine.node.log_path, encoding="utf-8", errors="replace") as log:
            log.seek(0, 2)
            while words and time.monotonic() < ends:
                if found := [line.strip() for line in log.readlines() if words in line and "xid=copy." not in line]:
                    return found[0]
                time.sleep(0.005)
        return "any moment"

    def stay_away(self):
        self.wait(f"the lock of {self.name} ends", self.is_unlocked)
        time.sleep(self.random.choice((0, 1, 5, SESSION_SECONDS)))

    def is_unlocked(self):
        nodes = self.client.request("GET", "/v1/nodes").ok()["nodes"]
        return not any(node["live"] for node in nodes if node["node"] == self.name)

    def must_be_spared(self):
        """On a busy machine a copy may fail without a fault, and `copies_min` then lets the rows be on one disk."""
        if self.chaos.has_only_copy(self.machine):
            self.ledger.count("faults cut short, because rows had one copy")
            self.tell("spared: it has prepared rows with one copy")
            return True
        return False

    def destroy(self, **odds):
        """False if it was only restarted."""
        self.strike(lambda: self.machine.crash(unlock=False), **odds)
        if self.must_be_spared():
            self.machine.start()
            return False
        self.machine.lose(unlock=False)
        return True

    # ---- machines ----

    @kind
    def freeze(self):
        """the machine freezes for longer than its lock, and wakes up"""
        self.strike(self.machine.freeze)
        self.stay_away()
        self.machine.thaw()

    @kind
    def restart(self):
        """chxad is killed, and stays away for longer than its lock"""
        self.strike(self.machine.node.kill)
        self.stay_away()
        self.machine.node.start()

    @kind
    def lose(self):
        """the machine is lost with its disks; the writers must go on before it is replaced"""
        if self.destroy():
            self.wait(f"the lock of {self.name} ends", self.is_unlocked)
            self.wait(f"what {self.name} had promised has ended", lambda: self.has_ended(but="Initialized"))
            self.wait_for_writers()
            self.wait("ClickHouse has taken the copies' parts", self.has_taken_offers)
            self.replace()

    @kind
    def hurry(self):
        """the same, but it is replaced at once, sooner than the manual says"""
        if self.destroy():
            self.replace()

    @kind
    def return_empty(self):
        """the other replica lags; the pod returns empty, and its replica is dropped and created at once"""
        if self.destroy(lag_share=1):
            self.machine.node.spawn()
            self.machine.server.start()
            self.drop_replica()
            self.machine.node.freeze()  # like an INSERT, a write would skip a view that is not there yet
            self.machine.create_tables()
            self.machine.node.thaw()
            self.machine.node.wait_up()

    @kind
    def give_up(self):
        """the machine freezes, its replica is dropped, and it wakes up all the same; then it is replaced"""
        self.strike(self.machine.freeze)
        if self.must_be_spared():
            self.machine.thaw()
            return
        self.drop_replica()
        time.sleep(self.random.choice((0, 1, 5)))
        self.tell("wakes up without its replica")
        self.machine.thaw()
        time.sleep(10)
        assert self.machine.node.process.poll() is None, self.machine.node.log_tail()
        self.machine.crash(unlock=False)
        if self.must_be_spared():  # the freeze may have broken off a copy
            self.machine.start()
            self.restore_replicas(dict(self.all_tables()), self.machine)
            return
        self.machine.lose(unlock=False)
        self.replace()

    # ---- ClickHouse alone ----

    @kind
    def dead_server(self):
        """ClickHouse is killed; its chxad must step aside, and the writers go on"""
        self.strike(self.machine.server.kill)
        self.do_without_server()
        self.machine.server.start()

    @kind
    def frozen_server(self):
        """the same with a frozen ClickHouse, which wakes up"""
        self.strike(self.machine.server.freeze)
        self.do_without_server()
        self.machine.server.thaw()

    def do_without_server(self):
        """A commit that may still attach asks for the server to be started again."""
        self.stay_away()
        self.wait_for_writers(unless=lambda: any(map(self.advised_drops, self.held())))
        self.machine.client.request("GET", "/healthz").ok()
        self.machine.client.request("GET", "/readyz").fails("NOT_READY")

    # ---- the network ----

    @kind
    def lag(self):
        """the other replica cannot fetch for a while"""
        with self.lagging():
            time.sleep(self.random.choice(PARTITION_SECONDS))

    @kind
    def isolate(self):
        """the machine reaches neither ZooKeeper nor the other replica; its own clients still reach it"""
        self.cut(self.all_links(), [self.random.choice(BOTH_WAYS)])

    @kind
    def partial(self):
        """only some of those links are cut"""
        self.cut(self.some_links(), BOTH_WAYS)

    @kind
    def one_way(self):
        """on some of those links, requests arrive and their answers are lost"""
        self.cut(self.some_links(), [ONE_WAY])

    def all_links(self):
        return [*self.links, self.other_links.front, self.other_links.fetches]

    def some_links(self):
        return self.random.sample(self.all_links(), self.random.randint(1, 4))

    def cut(self, links, ways):
        plan = {link: self.random.choice(ways) for link in links}
        with contextlib.ExitStack() as stack:
            self.strike(lambda: [stack.enter_context(link.broken(way)) for link, way in plan.items()], lag_share=0)
            self.tell(", ".join(f"{link.name}: {way}" for link, way in plan.items()))
            time.sleep(self.random.choice(PARTITION_SECONDS))

    # ---- ZooKeeper loses tables ----

    @kind
    def restore(self):
        """ZooKeeper loses some tables of the shard; SYSTEM RESTORE REPLICA, first on the replica that lags"""
        tables = self.some_tables()
        with contextlib.ExitStack() as stack:
            keepers = (self.links.keeper, self.other_links.keeper)
            self.strike(lambda: [stack.enter_context(link.broken("refuse")) for link in keepers], lag_share=1)
            if self.must_be_spared():
                return
            self.erase(tables)
        self.restore_replicas(tables, self.other, self.machine)

    @kind
    def restore_alone(self):
        """the same, and the machine that had the rows is lost"""
        tables = self.some_tables()
        if self.destroy(lag_share=1):
            with self.other_links.keeper.broken("refuse"):
                self.erase(tables)
            self.restore_replicas(tables, self.other)
            self.replace()

    def all_tables(self):
        """Their names, and their paths in ZooKeeper."""
        query = "SELECT table, zookeeper_path FROM system.replicas WHERE database = 'soak' ORDER BY table"
        return self.other.server.rows(query)

    def some_tables(self):
        tables = self.all_tables()
        return dict(self.random.sample(tables, self.random.choice((len(tables) // 2, len(tables)))))

    def erase(self, tables):
        with stored.opened(self.machine.node.store) as store:
            for path in tables.values():
                delete_tree(store.zk, path)
        self.tell(f"ZooKeeper has lost {', '.join(tables)}")

    def restore_replicas(self, tables, *machines):
        """The manual asks for a restart of chxad first, and for a detached/ without old parts."""
        self.stopped += machines
        for machine in machines:
            machine.node.stop()
            machine.node.spawn()
        for machine in machines:
            for table in tables:
                remove_old_parts(machine.engine, table)
                for verb in ("RESTART", "RESTORE"):
                    machine.server.query(f"SYSTEM {verb} REPLICA soak.{table}", timeout=self.ledger.stuck_seconds)
            self.tell(f"{machine.server.replica} is restored")

    # ---- the operator ----

    def held(self):
        """The unfinished transactions and branches of the struck node."""
        found = self.client.list(unfinished=1, branches=1, owner=self.name).ok()["transactions"]
        return [txn for txn in found if not txn["xid"].startswith("copy.")]

    def advised_drops(self, txn):
        """The statements that a blocked commit prints for this machine. The other shard's may only be frozen."""
        if txn["state"] != "Committing":
            return []
        message = txn["reason"] or ""  # BLOCKED repeats it
        if not ADVICE.search(message):
            answer = self.client.commit(txn.get("parent") or txn["xid"], wait_ms=1000)
            message = answer.error["message"] if answer.code == "BLOCKED" else ""
        return [statement for statement in ADVICE.findall(message) if f"'{self.machine.server.replica}'" in statement]

    def has_ended(self, but=None):
        """For a machine that is gone for good."""
        held = [txn for txn in self.held() if txn["state"] != but]
        for txn in held:
            for statement in self.advised_drops(txn):
                self.other.server.query(statement)
                self.chaos.operator.did("dropped a replica for a blocked commit", f"{txn['xid']}: {statement}")
        assert not held, held[:3]
        return True

    def has_taken_offers(self):
        found = self.client.list(unfinished=1, branches=1).ok()["transactions"]
        return not any("waiting until ClickHouse takes" in (txn["reason"] or "") for txn in found)

    def wait_for_writers(self, unless=lambda: False):
        """Until each has committed new rows on this shard."""

        def newest(table):
            return int(self.other.server.value(f"SELECT max(n) FROM soak.{table}_local"))

        def go_on():
            stuck = [name for name, table in self.chaos.writers().items() if newest(table) <= before[table]]
            assert not stuck or unless(), stuck
            self.tell(f"{time.monotonic() - self.struck:.0f} s later, {'a commit waits' if stuck else 'writers go on'}")
            return True

        before = {table: newest(table) for table in self.chaos.writers().values()}
        self.wait(f"the writers go on without {self.name}", go_on)

    def drop_replica(self):
        self.wait("the replica is dropped", lambda: self.machine.drop_replica() or True)
        self.tell("its replica is dropped")

    def replace(self):
        """With a new node, or with one of the same name."""
        keeps_name = self.random.random() < 0.3
        self.drop_replica()
        self.machine.start_empty_server()
        self.machine.start_new_node(self.name if keeps_name else None)
        self.tell(f"replaced by {self.machine.node.node}")
        if not keeps_name:
            self.wait(f"what {self.name} held has ended", self.has_ended)
            self.wait(f"{self.name} is retired", lambda: Tool(self.other.node.url)("retire", "--node", self.name))
