# SPDX-License-Identifier: Apache-2.0
"""Replicas with a chxad each, for the stories of test_crash_copies.py and test_power_copies.py."""

import contextlib
import http.client
import itertools
import re
import shutil
import signal
import threading

import stored
from kazoo.exceptions import NoNodeError
from life import Life
from rest import until

COLUMNS = "k UInt64, s String"
ROWS = 12  # two parts in each table of each shard
ADVICE = re.compile(r"ClickHouse of node n(\d): ((?:(?:; )?SYSTEM DROP REPLICA \S+ FROM TABLE [^\s;]+)+)")

_numbers = itertools.count(1)


class Cluster:
    """What crash_stories.OneNode is for one node. `life` is the node that gets the faults: the one at `place`.

    The first node owns the transactions, and the second has its copies. With two shards, the third is the member, and
    the fourth has its copies. Each transaction writes the same keys into two tables.

    A node that dies of a fault is started again, unless the story has taken it away.
    """

    def __init__(self, shards, place=0):
        self.shards, self.place = shards, place
        self.n_shards = len(shards.clickhouses.shards)
        self.lives = []
        self.fresh_tables()
        self.new_life()

    @property
    def life(self):
        return self.lives[self.place]

    @property
    def engine(self):
        return self.shards.engines[self.place]

    def new_life(self):
        run = next(_numbers)
        home, self.store = self.shards.home / f"chxad-{run}", f"{self.shards.store}-{run}"
        self.lives, self.away = [], set()
        for place, engine in enumerate(self.shards.engines):
            self.lives.append(Life(home, self.store, engine, node=f"n{place + 1}"))
            self.lives[-1].stops = True
        self.owner, self.second = self.lives[:2]

    def end_life(self):
        for life, engine in zip(self.lives, self.shards.engines, strict=False):
            life.server.kill()
            engine.server.thaw()
            engine.clean_staged()

    def fresh_tables(self):
        run = next(_numbers)
        self.names = [f"a{run}", f"b{run}"]
        for name in self.names:
            self.shards.make(
                name, COLUMNS, "PARTITION BY k % 2 ORDER BY k", "intDiv(k, 2)", engine="ReplicatedMergeTree"
            )
        self.locals = [self.shards.table(f"{name}_local") for name in self.names]
        self.tables = self.locals if self.n_shards == 1 else [self.shards.table(name) for name in self.names]
        self.expected, self.dropped = [], set()

    def log(self):
        tails = (
            [line for line in life.server.log_tail(1000).splitlines() if "time=" in line and "/look" not in line]
            for life in self.lives
        )
        return "\n--\n".join(
            "\n".join([line for line in lines if "level=info" not in line][-8:] + lines[-8:]) for lines in tails
        )

    def server_of(self, life):
        return self.shards.servers[self.lives.index(life)]

    def here(self):
        return [life for life in self.lives if life not in self.away]

    # ---- nodes ----

    def revive(self):
        for life in self.here():
            if life.server.process.poll() == -signal.SIGKILL:
                life.buried()

    @contextlib.contextmanager
    def fault(self, fault):
        """It lasts until everything has ended."""
        over = threading.Event()

        def watch():
            while not over.wait(0.02):
                self.revive()

        watcher = threading.Thread(target=watch)
        self.life.arm(fault)
        for life in self.lives:
            life.twice, life.refused = self.life.twice, self.life.refused
        watcher.start()
        try:
            yield
            self.settle()
        finally:
            over.set()
            watcher.join()
            for life in self.lives:
                life.twice = life.refused = False
        self.revive()

    def remove_znode(self, path):
        with stored.opened(self.store) as store, contextlib.suppress(NoNodeError):
            store.zk.delete(path.format(base=store.base))

    def take_away(self, life, *, frozen=False):
        """Kills or freezes the node, and spares the wait for its session to end."""
        self.away.add(life)
        if frozen:
            life.server.freeze()
        else:
            life.server.kill()
        self.remove_znode(f"{{base}}/nodes/{life.server.node}")
        for other in self.here():
            until(lambda other=other: life.server.node not in self.live_at(other), self.log)

    def live_at(self, life):
        nodes = self.call(life, lambda c: c.request("GET", "/v1/nodes")).ok()["nodes"]
        return [node["node"] for node in nodes if node["live"]]

    def dies_at(self, life, place, xid):
        """The node dies in a commit that the owner is asked for, and stays away."""
        self.away.add(life)
        life.arm(place)
        until(lambda: self.attempt(self.owner, lambda c: c.commit(xid, wait_ms=100)) is None or life.fired(), self.log)
        life.dead()
        self.take_away(life)

    def bring_back(self, life):
        if life.server.process.poll() is None:
            life.server.thaw()
        else:
            life.start()
        self.away.remove(life)
        for other in self.here():
            until(lambda other=other: life.server.node in self.live_at(other), self.log)

    def lose_parts(self, life):
        """As if the node had a new disk. Its replica keeps its rows."""
        for root in self.shards.engines[self.lives.index(life)].roots():
            for folder in (root / "chxa").glob("t-*"):
                shutil.rmtree(folder)

    # ---- replicas ----

    def tell_tables(self, life, statement):
        for table in self.locals:
            self.server_of(life).query(f"{statement} {table}")

    def follow_advice(self, message):
        """Runs the statements of a blocked commit where it says. The replica's server may be running or frozen."""
        for node, statements in ADVICE.findall(message):
            server = self.shards.servers[int(node) - 1]
            for replica, table in re.findall(r"REPLICA '(\w+)' FROM TABLE ([^\s;]+)", statements):
                if (replica, table) not in self.dropped:
                    self.drop_replica(server, replica, table)

    def drop_replica(self, server, replica, table):
        name = table.split(".")[1].strip("`")
        path = server.value(f"SELECT zookeeper_path FROM system.replicas WHERE table = '{name}'")
        self.remove_znode(f"{path}/replicas/{replica}/is_active")
        server.query(f"SYSTEM DROP REPLICA '{replica}' FROM TABLE {table}")
        self.dropped.add((replica, table))

    def replace_dropped(self):
        for replica, table in self.dropped:
            server = next(server for server in self.shards.servers if server.replica == replica)
            create = server.query(f"SHOW CREATE TABLE {table} FORMAT TSVRaw")
            server.query(f"DROP TABLE {table} SYNC")
            server.query(create)
        self.dropped.clear()

    # ---- the client ----

    def call(self, life, do):
        answer = life.call(do)
        refused = life.refused and answer.code and "a_setting_that_a_test_made_up" in answer.error["message"]
        return life.call(do) if refused else answer

    @staticmethod
    def attempt(life, do):
        """One request. None: the node is dead."""
        try:
            return do(life.client)
        except (OSError, http.client.HTTPException):
            return None

    def written(self, name, **fields):
        """Returns the xid and the keys. None: the owner still avoids the third node, which has just restarted."""
        first = next(_numbers) * ROWS
        xid = f"{name}:{first}"
        keys = range(first, first + ROWS)
        rows = "".join(f"{k},x\n" for k in keys).encode()
        self.call(self.owner, lambda c: c.begin(xid, copies=2, **fields)).ok((200, 201))
        for number, table in enumerate(self.tables):
            statement = f"INSERT INTO {table} (k, s) FORMAT CSV"
            self.call(self.owner, lambda c, s=statement, n=number: c.write(xid, s, rows, write_id=f"w{n}")).ok()
        if self.n_shards == 1 or self.call(self.owner, lambda c: c.get(xid)).ok()["branches"][1]["node"] == "n3":
            return xid, keys
        self.call(self.owner, lambda c: c.rollback(xid)).ok()
        return None

    def transaction(self, name, *verbs, **fields):
        """At the owner; all of it again if a node died while it made the rows durable. Returns the xid and the keys."""
        xid, keys = until(lambda: self.written(name, **fields), self.log)
        for verb in verbs:
            answer = self.call(self.owner, lambda c, verb=verb: getattr(c, verb)(xid))
            if answer.code == "PARTS_LOST" and "chxad ended while" in answer.error["message"]:
                self.call(self.owner, lambda c: c.rollback(xid)).ok()
                return self.transaction(name, *verbs, **fields)
            assert answer.ok()["heuristic"] is None, answer
            if verb == "prepare":
                assert answer["copy"]["node"] == "n2", answer
                self.nudge()
        if "commit" in verbs:
            self.expected += keys
        return xid, keys

    def commit_at(self, life, xid, keys, *, may_drop=False):
        """The answer promises the rows on a running replica of each shard."""

        def commit():
            with life.impatient():
                answer = self.call(life, lambda c: c.commit(xid, wait_ms=500))
            if may_drop and answer.code == "BLOCKED":
                self.follow_advice(answer.error["message"])
            assert answer.code is None or answer.error["retryable"], answer
            return answer.status == 200 and answer

        life.twice, twice = False, life.twice  # two answers may differ while it waits
        try:
            if twice:
                self.attempt(life, lambda c: c.commit(xid, wait_ms=0))
            answer = until(commit, self.log, seconds=120)
        finally:
            life.twice = twice
        assert (answer["state"], answer["heuristic"]) == ("Committed", None), answer
        self.expected += keys
        return answer

    # ---- the end ----

    def unfinished(self):
        return self.call(self.here()[0], lambda c: c.list(unfinished=1, branches=1)).ok()["transactions"]

    def nudge(self, wait_ms=0):
        """Spares the copies the wait for their next look. Returns the open transactions of the running nodes."""
        lives = {life.server.node: life for life in self.here()}
        found = [txn for txn in self.unfinished() if txn["owner"] in lives]
        for txn in found:
            if "copy_of" in txn:
                target = f"/v1/branches/{txn['xid']}/look?wait_ms={wait_ms}"
                self.attempt(lives[txn["owner"]], lambda c, target=target: c.request("POST", target))
        return found

    def staged(self):
        return [path for life in self.here() for path in self.shards.engines[self.lives.index(life)].staged()]

    def clear_dropped(self):
        """A node whose replica was dropped has no proof, and keeps its parts in lost/."""
        for life, engine in zip(self.lives, self.shards.engines, strict=True):
            is_dropped = any(replica == engine.server.replica for replica, _ in self.dropped)
            if is_dropped and life not in self.away and all(path.startswith("lost") for path in engine.staged()):
                shutil.rmtree(engine.roots()[0] / "chxa" / "lost", ignore_errors=True)

    def settle(self, wait_ms=0):
        until(lambda: not self.nudge(wait_ms), self.log, pause=0.2)
        until(lambda: self.clear_dropped() or not self.staged(), lambda: f"staged: {self.staged()}\n{self.log()}")

    def keys_at(self, life):
        query = " UNION ALL ".join(f"SELECT k FROM {table} WHERE s = 'x'" for table in self.locals)
        return sorted(map(int, self.server_of(life).query(query).split()))

    def keys_for(self, life):
        shard = self.lives.index(life) // 2
        return sorted(k for k in 2 * self.expected if k // 2 % self.n_shards == shard)

    def assert_rows(self, *lives):
        for life in lives:
            assert self.keys_at(life) == self.keys_for(life), f"{life.server.node}: {self.keys_at(life)}\n{self.log()}"

    def check(self):
        self.replace_dropped()
        for life, engine in zip(self.lives, self.shards.engines, strict=True):
            self.tell_tables(life, "SYSTEM SYNC REPLICA")
            self.assert_rows(life)
            assert [engine.detached(f"{name}_local") for name in self.names] == [[], []], self.log()
        assert not self.staged(), f"staged: {self.staged()}\n{self.log()}"
        assert self.unfinished() == [], self.log()
