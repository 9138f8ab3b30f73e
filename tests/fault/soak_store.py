# SPDX-License-Identifier: Apache-2.0
"""Three nodes commit and roll back while their store changes its leader. Each node has another server of the store.

  --proxy     one ZooKeeper behind three proxies with all of Keeper's habits (tests/lib/like_keeper.py)
  --ensemble  three ZooKeepers, whose leader is killed again and again
  --store     servers that somebody else runs. The soak leaves them alone: restart them yourself meanwhile

Now and then a node is killed, too. Every committed row must arrive once, and no other. No node's answer may contradict
one that any node gave before; only a 202 or a 503 may have a state that is over.
No node may end by itself, or take more sessions than it has lost connections.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import pathlib
import random
import signal
import sys
import threading
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "e2e" / "fixtures")]

import given_store  # noqa: E402
import like_keeper  # noqa: E402
import servers  # noqa: E402
from ensemble import Ensemble  # noqa: E402
from rest import Client, until  # noqa: E402

NODES, WRITERS, ROWS = 3, 6, 5
PATIENCE_S = 180
LIVES = (
    ("Unknown", "Initialized", "Prepared", "Committing", "Committed"),
    ("Unknown", "Initialized", "Prepared", "Aborting", "Aborted"),
)


def may_follow(earlier, later):
    return any(earlier in life and later in life[life.index(earlier) :] for life in LIVES)


class Proxies:
    def __init__(self, stack, folder, seed):
        zookeeper = servers.ZooKeeper(folder / "zookeeper").start()
        stack.callback(zookeeper.stop)
        self.keepers = [like_keeper.LikeKeeper(zookeeper, like_keeper.ALL, seed + n) for n in range(NODES)]
        stack.callback(lambda: print("habits:", dict(sum((k.seen for k in self.keepers), collections.Counter()))))
        self.places = [f"{keeper.address}/soak" for keeper in self.keepers]

    def disturb(self, chance):
        """Returns what it did, and how many sessions that may cost."""
        what = chance.choice(("election", "election", "cut", "cut off", "full"))
        keepers = [chance.choice(self.keepers)] if what.startswith("cut") else self.keepers
        if what == "cut":
            keepers[0].cut()
            return what, 1
        for keeper in keepers:
            keeper.is_full, keeper.is_leaderless = what == "full", what != "full"
        time.sleep(15 if what == "cut off" else chance.uniform(0.5, 2))
        for keeper in keepers:
            keeper.is_full = keeper.is_leaderless = False
        return what, int(what == "cut off")


class Members:
    def __init__(self, stack, folder):
        self.ensemble = Ensemble(folder)
        stack.callback(self.ensemble.stop)
        self.places = [f"{member.address}/soak" for member in self.ensemble.start().members]

    def disturb(self, chance):
        until(self.ensemble.leader, "no leader").kill()
        time.sleep(chance.choice((0, 1, 3, 13)))  # the last one outlasts a session
        self.ensemble.start()
        return "leader killed", NODES


class Given:
    def __init__(self, stack, hosts):
        root = stack.enter_context(given_store.own_path(hosts))
        self.places = [host + root for host in itertools.islice(itertools.cycle(hosts), NODES)]

    def disturb(self, _):
        return "pause", NODES


class Soak:
    def __init__(self, stack, folder, store, seed):
        self.store, self.seed, self.nodes = store, seed, []
        for number, place in enumerate(store.places):
            clickhouse = servers.clickhouse("25.8", folder / f"clickhouse{number}").start()
            stack.callback(clickhouse.kill)
            clickhouse.query("CREATE DATABASE db")
            clickhouse.query("CREATE TABLE db.t (xid String, n UInt8) ENGINE = MergeTree ORDER BY xid")
            node = servers.Chxad(folder / f"n{number}", f"n{number}", f"zookeeper:{place}", clickhouse)
            node.address = f"127.0.0.1:{servers.free_port()}"
            stack.callback(node.stop)
            self.nodes.append(node.start())
        self.told = collections.defaultdict(list)  # xid: the states in all answers
        self.current = {}  # writer: xid
        self.counts = collections.Counter()
        self.sessions_max = NODES
        self.hurries, self.ends = threading.Event(), threading.Event()

    # ---- clients ----

    def try_once(self, node, xid, send):
        """Returns the answer, unless the request is to be repeated."""
        before = set(self.told[xid])
        try:
            answer = send(Client(node.url, follow=True))
        except (OSError, http.client.HTTPException):
            return None
        self.counts[answer.code or "answers"] += 1
        state = "Unknown" if answer.code == "TXN_NOT_FOUND" else answer.json.get("state")
        if xid and state:
            may_lag = answer.status in (202, 503)
            if not all(may_follow(each, state) or (may_lag and may_follow(state, each)) for each in before):
                print(f"contradiction: {xid} at {node.node}: {answer} after {before}", flush=True)
                self.counts["contradictions"] += 1
            self.told[xid].append(state)
        again = answer.status == 202 or answer.code == "NOT_OWNER" or (answer.code and answer.error["retryable"])
        return None if again else answer

    def ask(self, node, xid, send):
        told = lambda: f"no answer about {xid}:\n{node.log_tail()}"  # noqa: E731
        return until(lambda: self.try_once(node, xid, send), told, PATIENCE_S, 0.3)

    def transact(self, node, xid, sink, commits):
        """Returns whether it is committed. Until it is prepared, a node that was away may roll it back."""
        rows = "".join(f"{xid}\t{n}\n" for n in range(ROWS)).encode()
        process = node.process
        for send in (
            lambda c: c.begin(xid, sink=sink, epoch=1),
            lambda c: c.write(xid, "INSERT INTO db.t FORMAT TSV", rows, write_id="w"),
            lambda c: c.prepare(xid),
        ):
            if (answer := self.ask(node, xid, send)).code:
                # A kill may have hidden an error of the prepare's fsync.
                was_syncing = process.poll() is not None and "made the staged parts" in answer.error["message"]
                assert answer.code == ("PARTS_LOST" if was_syncing else "WRONG_STATE"), answer
                assert "Prepared" not in self.told[xid], answer
                commits = False
                break
        state = self.ask(node, xid, lambda c: c.commit(xid) if commits else c.rollback(xid)).ok()["state"]
        assert state == ("Committed" if commits else "Aborted"), (xid, state)
        self.counts[state] += 1
        return commits

    def write(self, writer):
        chance, sink, committed = random.Random(self.seed + writer), f"s{writer}", []
        for number in itertools.count():
            xid = self.current[writer] = f"{sink}-{number}"
            self.hurries.wait(chance.uniform(0, 3))
            if self.ends.is_set():
                return committed
            owner, other, third = chance.sample(self.nodes, 3)
            if self.transact(owner, xid, sink, chance.random() < 0.8):
                committed.append(xid)
            self.try_once(other, xid, lambda c: c.get(xid))
            if committed and (answer := self.try_once(third, None, lambda c: c.sink(sink))):
                assert answer.ok()["checkpoint"]["xid"] == committed[-1], (answer, committed[-1])

    def watch(self):
        chance = random.Random(self.seed)
        while not self.ends.wait(0.02 if self.hurries.is_set() else 0.2):
            xid = self.current.get(chance.randrange(WRITERS), "none")
            self.try_once(chance.choice(self.nodes), xid, lambda c: c.get(xid))
        return []

    # ---- trouble ----

    def check_alive(self):
        for node in self.nodes:
            assert node.process.poll() is None, f"{node.node} ended with {node.process.returncode}:\n{node.log_tail()}"

    def disturb(self, chance):
        """The writers make no pauses around its start, so that it meets requests in flight."""
        self.hurries.set()
        threading.Timer(0.8, self.hurries.clear).start()
        time.sleep(0.4)
        self.check_alive()
        if chance.random() < 0.1:
            node = chance.choice(self.nodes)
            node.kill()
            node.start()
            what, sessions = "node killed", 1
        else:
            what, sessions = self.store.disturb(chance)
        self.counts[what] += 1
        self.sessions_max += sessions

    def run(self, seconds):
        """Returns the xids that are committed."""
        chance, deadline = random.Random(self.seed), time.monotonic() + seconds
        with concurrent.futures.ThreadPoolExecutor(WRITERS + 1) as pool:
            clients = [*(pool.submit(self.write, writer) for writer in range(WRITERS)), pool.submit(self.watch)]
            try:
                while time.monotonic() < deadline and not any(client.done() for client in clients):
                    time.sleep(chance.uniform(5, 12))
                    self.disturb(chance)
            finally:
                self.ends.set()
            return [xid for client in clients for xid in client.result()]

    def check(self, committed):
        self.check_alive()
        rows = collections.Counter(tuple(row) for n in self.nodes for row in n.clickhouse.rows("SELECT * FROM db.t"))
        wanted = collections.Counter((xid, str(n)) for xid in committed for n in range(ROWS))
        assert rows and rows == wanted, f"missing: {list(wanted - rows)}; too many: {list(rows - wanted)}"
        for xid, node in zip(list(filter(None, self.told)), itertools.cycle(self.nodes)):
            self.ask(node, xid, lambda c: c.get(xid))
        left = self.ask(self.nodes[0], None, lambda c: c.list(unfinished=1)).ok()
        assert left["transactions"] == [], left
        nodes = self.ask(self.nodes[0], None, lambda c: c.request("GET", "/v1/nodes")).ok()["nodes"]
        self.counts["epochs"] = sum(node["epoch"] for node in nodes)
        assert not self.counts["contradictions"], self.counts
        assert self.counts["epochs"] <= self.sessions_max, f"over {self.sessions_max} sessions: {dict(self.counts)}"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    where = parser.add_mutually_exclusive_group(required=True)
    where.add_argument("--proxy", action="store_true")
    where.add_argument("--ensemble", action="store_true")
    where.add_argument("--store", type=given_store.addresses, metavar="HOST:PORT,…")
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    wanted = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    folder = servers.Folder("chxa-soak-").path
    print(f"seed {wanted.seed}", flush=True)
    with contextlib.ExitStack() as stack:
        if wanted.store:
            store = Given(stack, wanted.store)
        else:
            store = Proxies(stack, folder, wanted.seed) if wanted.proxy else Members(stack, folder)
        soak = Soak(stack, folder, store, wanted.seed)
        soak.check(soak.run(wanted.minutes * 60))
    print(f"passed: {wanted.minutes:g} minutes:", ", ".join(f"{n} {what}" for what, n in soak.counts.most_common()))


if __name__ == "__main__":
    main()
