# SPDX-License-Identifier: Apache-2.0
"""The jobs of soak_migrations.py: sinks, named loads, reloads and erasures run beside migrations, kills and freezes.

There are two shards, the first with two replicas. A seed chooses where the tables are, the
jobs (soak_jobs.py), the migrations (soak_job_tables.py) and the strikes. The machine decides which of them meet.

Most strikes wait until a node reaches a drawn step. A killed process is only started again, and an operator acts only
if a changed view blocks a commit.
ClickHouse is never killed during an ALTER, because a replica can then need repair, with or without chxa.
"""

import collections
import contextlib
import itertools
import math
import os
import random
import re
import shutil
import threading
import time
import traceback

import life
import servers
from rest import Client, until
from shards import ClickHouses, Shards
from soak import wait_for
from soak_job_tables import LAYOUTS, TABLES, JobTables
from soak_jobs import CLIENTS, GRANTS, NO_ANSWER, USER, Stream
from soak_schema import convert_for_view
from soak_shards import ShardLedger
from steps import steps_in_code
from tables import is_ours

STRIKES = 12  # of a seed
STUCK_SECONDS = int(os.environ.get("CHXA_STUCK_SECONDS", 300))  # from the last strike on
AIM_SECONDS = 15  # then the strike comes at any step
HOLD_MS = 3000
AIMED_AT = ("commit.", "convert.", "carrier.", "prepare.")
HEADLINE = ("commits", "ALTERs", "conversions", "kills", "freezes")
ACCOUNT = (
    f"<{USER}><password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota>"
    f"{servers.grants_xml(GRANTS)}</{USER}>"
)


@contextlib.contextmanager
def cluster(folder, engine_name):
    with contextlib.ExitStack() as stack:
        zookeeper = servers.ZooKeeper(folder / "zookeeper").start()
        stack.callback(zookeeper.kill)
        clickhouses = ClickHouses(folder, zookeeper, engine_name, 2, 2, users=ACCOUNT, ordinary=True)
        stack.callback(clickhouses.stop)
        clickhouses.servers.remove(clickhouses.shards[1].pop())
        clickhouses.configure("")
        yield clickhouses.start()


class Node(life.Chxad):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.faults, self.trace = self.folder / "faults", self.folder / "trace"
        self.extra = {"CHXA_FAULT": f"@{self.faults}", "CHXA_FAULT_TRACE": str(self.trace)}

    def arm(self, fault):
        self.faults.with_suffix(".new").write_text(fault)
        self.faults.with_suffix(".new").rename(self.faults)


def within(seconds, condition):
    """Waits for the condition, but goes on without it."""
    deadline = time.monotonic() + seconds
    while not (found := condition()) and time.monotonic() < deadline:
        time.sleep(0.01)
    return found


class Round:
    """One seed, with nodes, a store and a database of its own."""

    def __init__(self, clickhouses, home, seed, log):
        self.ledger = ShardLedger(seed, log)
        self.ledger.stuck_seconds = math.inf
        self.random = random.Random(f"{seed}/strikes")
        self.layout = list(LAYOUTS)[seed % len(LAYOUTS)]
        self.shards = Shards(clickhouses, home, f"zookeeper:{clickhouses.servers[0].zookeeper.address}/{home.name}")
        self.stop = threading.Event()
        self.is_over = threading.Event()
        self.clients = []

    def start(self):
        self.shards.start_nodes(Node, commit_retry_ms=200, wait_ms_default=10_000)
        self.nodes = self.ledger.nodes = [self.shards.nodes[place] for shard in LAYOUTS[self.layout] for place in shard]
        self.tables = JobTables(self.shards.engines, self.layout, self.ledger)
        self.clients = [kind(name, self.nodes, self.tables, self.ledger, self.stop) for name, kind in CLIENTS.items()]
        for client in self.clients:
            client.start()
        threading.Thread(target=self.operate, daemon=True).start()
        until(lambda: self.ledger.counts.get("commits"), "the first commit", STUCK_SECONDS)

    def operate(self):
        while not self.is_over.wait(2):
            with contextlib.suppress(*NO_ANSWER):
                answer = Client(self.shards.nodes[0].url, timeout=10).list(blocked=1)
                for txn in answer["transactions"] if answer.status == 200 else ():
                    convert_for_view(txn, self.ledger)

    # ---- strikes ----

    def strike(self):
        ways = [self.migrate] * 4 + [self.kill_node] * 5 + [self.freeze_node] * 3
        way = self.random.choice([*ways, self.freeze_server, self.kill_server])
        enough = self.removals() + self.random.choice((0, 1, 2))  # on a busy machine, each would meet an ALTER
        within(AIM_SECONDS, lambda: self.removals() >= enough)
        node, step = self.aim()
        self.ledger.note(f"STRIKE {way.__name__} at {node.node}, {step or 'any step'}")
        self.ledger.count("strikes at a drawn step" if step else "strikes at any step")
        way(node)
        for server in (*self.shards.nodes, *self.shards.servers):
            assert server.process.poll() is None, f"{server.log_path} ended by itself:\n{server.log_tail(40)}"

    def removals(self):
        return self.ledger.counts.get("commits that remove rows", 0)

    def aim(self):
        """Returns the first node that reaches a drawn place, and that place. It stays there for a while."""
        steps = [step for step in steps_in_code() if step.startswith(AIMED_AT)]
        places = [f"{step}:{when}" for step in steps for when in ("before", "after")]
        random.Random(self.random.random()).shuffle(places)  # so that a new step changes no other draw
        anywhere = self.random.choice(self.nodes), None
        if self.random.random() < 0.2:
            return anywhere
        with contextlib.ExitStack() as stack:
            traces = {node: stack.enter_context(open(node.trace)) for node in self.nodes}
            visited = {line for trace in traces.values() for line in trace.read().split()}
            place = next(place for place in places if place in visited)
            for node in self.nodes:
                node.arm(f"{place}:delay={HOLD_MS}")
                stack.callback(node.arm, "")
            if place.startswith("convert."):
                self.tables.change_default()

            def reached():
                found = ((node, re.search(r"fired:(\S+):", trace.read())) for node, trace in traces.items())
                return next(((node, fired[1]) for node, fired in found if fired), None)

            return within(AIM_SECONDS, reached) or anywhere

    def migrate(self, _):
        self.tables.migrate()

    def meanwhile(self):
        for _ in range(self.random.choice((0, 1, 1, 1, 2))):
            self.tables.migrate()

    def count(self, what, victim):
        self.ledger.count(what)
        self.ledger.count(f"{what}: {victim}")

    def kill_node(self, node):
        node.bury()
        self.count("kills", "chxad")
        self.meanwhile()
        node.start()

    def freeze_node(self, node):
        """The longest freeze outlasts the node's lock."""
        node.freeze()
        self.count("freezes", "chxad")
        self.meanwhile()
        time.sleep(self.random.choice((0.2, 0.2, 1, 1, 3, 12)))
        node.thaw()

    def freeze_server(self, node):
        node.clickhouse.freeze()
        self.count("freezes", "ClickHouse")
        time.sleep(self.random.choice((1, 5)))
        node.clickhouse.thaw()

    def kill_server(self, node):
        node.clickhouse.kill()
        self.count("kills", "ClickHouse")
        self.shards.clickhouses.start()
        self.sync("PULL")
        self.meanwhile()

    def sync(self, mode=""):
        """Also waits until each replica is writable."""
        for engine, table in itertools.product(self.tables.engines, TABLES if self.layout != "plain" else ()):
            statement = f"SYSTEM SYNC REPLICA {engine.table(table)} {mode}"
            wait_for(f"{engine.server.replica}: {statement}", STUCK_SECONDS, lambda: engine.query(statement) == "")

    # ---- the end ----

    def end_clients(self, seconds):
        """Each one finishes its job. After that time, it reports its last answer as a fault."""
        self.stop.set()
        within(seconds, lambda: not any(client.is_alive() for client in self.clients))
        self.ledger.stuck_seconds = 0
        for client in self.clients:
            client.join(120)
            if client.is_alive():
                self.ledger.fault(f"{client.name} hangs")

    def transactions(self, **filters):
        while True:
            answer = self.shards.client.list(limit=1000, branches=1, **filters).ok()
            yield from answer["transactions"]
            if not answer["next"]:
                return
            filters["page"] = answer["next"]

    def leftovers(self):
        for txn in self.transactions(unfinished=1):
            yield f"{txn['xid']} stays {txn['state']} at {txn['owner']}: {txn['reason']}"
        for engine in self.tables.engines:
            left = [path for path in engine.staged() if path.split("/")[0] not in ("lost", "sessions")]
            left += [f"{table}/detached/{part}" for table in TABLES for part in filter(is_ours, engine.detached(table))]
            if left:
                yield f"{engine.server.replica}: left behind: {left[:5]}"

    def expect_nothing(self, find, seconds):
        deadline = time.monotonic() + (0 if self.ledger.faults else seconds)
        while (found := list(find())) and time.monotonic() < deadline:
            time.sleep(0.5)
        for text in found:
            self.ledger.fault(text)

    def check(self, seconds=STUCK_SECONDS):
        for client in self.shards.clients:
            wait_for("a node is ready", STUCK_SECONDS, lambda: client.request("GET", "/readyz").ok())
        self.expect_nothing(self.leftovers, seconds)
        self.expect_nothing(self.mutations, seconds)
        self.sync()
        self.expect_nothing(self.tables.differences, 0)
        for engine in self.tables.engines:
            self.tables.check(engine)
        for client in self.clients:
            if isinstance(client, Stream):
                client.check_checkpoint(self.shards.client)
        self.check_records()

    def mutations(self):
        self.sync("PULL")
        running = f"system.mutations WHERE database = '{self.shards.database}' AND NOT is_done"
        for engine in self.tables.engines:
            for row in engine.rows(f"SELECT table, command, latest_fail_reason FROM {running}"):
                yield f"{engine.server.replica}: a mutation does not end: {row}"

    def check_records(self):
        """Only a dropped column or an operator's conversion may leave parts in lost/."""
        kept = {path[len("lost/t-") :].split("/")[0] for path in self.shards.staged() if path.startswith("lost/")}
        for txn in self.transactions():
            if txn["heuristic"]:
                self.ledger.fault(f"{txn['xid']} ended as {txn['heuristic']}: {txn['reason']}")
            if txn["xid"].endswith(":converted") and txn["state"] == "Committed":
                self.ledger.count("conversions")
            causes = txn.get("causes") or ()
            if "column_dropped" in causes or (txn["converted_to"] and "auto_converted" not in causes):
                kept.discard(txn["xid"])
        if kept:
            self.ledger.fault(f"left behind in lost/: {sorted(kept)}")


@contextlib.contextmanager
def played(clickhouses, home, seed, strikes):
    """Yields the round after its check. One with faults leaves its tables, so its servers are of no further use."""
    home.mkdir()
    with open(home / "soak.log", "w", encoding="utf-8") as log:
        one = Round(clickhouses, home, seed, log)
        try:
            try:
                one.start()
                for _ in range(strikes):
                    one.strike()
                one.end_clients(STUCK_SECONDS)
                one.check()
            except Exception:
                one.ledger.fault(traceback.format_exc())
                one.end_clients(0)
            yield one
            if not one.ledger.faults:
                one.shards.close()
        finally:
            one.is_over.set()
            for node in one.shards.nodes:
                node.kill()


def headline(counts):
    return ", ".join(f"{counts.get(what, 0)} {what}" for what in HEADLINE)


def run_seed(clickhouses, home, seed, counts):
    """Prints its result, and returns whether it has passed."""
    faults, told = [], ""
    try:
        with played(clickhouses, home, seed, STRIKES) as one:
            faults, told = one.ledger.faults, f", {one.layout}: {headline(one.ledger.counts)}"
            counts.update(one.ledger.counts)
    except Exception:
        faults.append(traceback.format_exc())
    lines = [f"{'failed' if faults else 'passed'}: jobs of seed {seed} on {clickhouses.servers[0].version}{told}"]
    lines += [f"  FAULT {text[-2000:]}" for text in faults[:20]]
    print(*lines, *[f"  its logs are in {home}"] * bool(faults), sep="\n", flush=True)
    counts["seeds that failed" if faults else "seeds that passed"] += 1
    if not faults:
        shutil.rmtree(home)
    return not faults


def run_jobs(folder, seed, seconds, engines):
    """Runs seeds from this one on; the engines share the time. Returns whether all have passed."""
    counts, begin = collections.Counter(), time.monotonic()
    for number, engine_name in enumerate(engines, 1):
        deadline, has_time = begin + seconds * number / len(engines), True
        while has_time:
            place, passed = folder / f"from-{seed}", True
            with cluster(place, engine_name) as clickhouses:
                while passed and has_time:
                    passed = run_seed(clickhouses, place / f"seed-{seed}", seed, counts)
                    seed, has_time = seed + 1, time.monotonic() < deadline
    print(f"jobs, in {(time.monotonic() - begin) / 60:.0f} minutes: {headline(counts)}")
    for what, count in sorted(counts.items()):
        print(f"  {count:7} {what}")
    return not counts["seeds that failed"]
