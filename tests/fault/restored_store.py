# SPDX-License-Identifier: Apache-2.0
"""Nodes whose store is restored from a backup, and transactions that meet it."""

import itertools
import re
import shutil

import pytest

import servers
from power import Disk, run
from rest import Client, until
from shards import ClickHouses, Shards
from tool import Tool

ROWS = 8  # in each of two tables, and half of them on each shard
STEPS = ("unknown", "begun", "written", "prepared", "half", "committed")
PAIRS = [
    *itertools.combinations_with_replacement(STEPS, 2),
    *((before, "aborted") for before in ("begun", "written", "prepared", "aborted")),
][1:]


class SinkTransaction:
    """One transaction of its own sink. `half`: the commit is decided, and the second table blocks it."""

    def __init__(self, world, number, before, after):
        self.world, self.before, self.after = world, before, after
        self.xid = f"{before}-{after}"
        self.keys = range(100 * number, 100 * number + ROWS)
        self.now = "unknown"
        self.obstacle = None

    def go_to(self, goal):
        if goal == "aborted" and self.now != goal:
            self.go_to("written" if self.now == "unknown" else self.now)
            self.world.client.rollback(self.xid).ok()
            self.now = goal
        while self.now != goal:
            self.now = STEPS[STEPS.index(self.now) + 1]
            if self.now != "half" or goal == "half":
                getattr(self, self.now)(self.world.client)

    def begun(self, client):
        client.begin(self.xid, sink=self.xid, epoch=1).ok(201)

    def written(self, client):
        for table in self.world.targets:
            client.write(self.xid, f"INSERT INTO {table} FORMAT CSV", b"".join(b"%d\n" % key for key in self.keys)).ok()

    def prepared(self, client):
        client.prepare(self.xid).ok()

    def half(self, client):
        self.obstacle = self.world.shards.engines[0].obstruct("u_local", client.get(self.xid).ok())
        client.commit(self.xid).fails("BLOCKED")

    def committed(self, client):
        self.free()
        until(lambda: client.commit(self.xid).status == 200)

    def free(self):
        if self.obstacle and self.obstacle.exists():
            self.obstacle.rmdir()

    def rows(self, engines=None):
        """In both tables. None of them is there twice."""
        where = f"WHERE k BETWEEN {self.keys[0]} AND {self.keys[-1]}"
        total = 0
        for engine, name in itertools.product(engines or self.world.shards.engines, ("t_local", "u_local")):
            rows, different = engine.value(f"SELECT count(), uniqExact(k) FROM {engine.table(name)} {where}").split()
            assert rows == different, self.xid
            total += int(rows)
        return total

    def restart_sink(self):
        """Returns the error of the recover, if any."""

        def ended():
            answer = self.world.client.recover(self.xid, 2, []).ok()
            errors = [txn["error"] for txn in answer["transactions"] if txn.get("error")]
            return (answer["complete"] or errors) and [errors[0] if errors else None]

        return until(ended)[0]


class OwnCluster:
    """ClickHouses, nodes and a store of a test's own."""

    def __init__(self, lab, home, engine_name, store_name, n_shards, on_image=None):
        self.home, self.keeper, self.disk, self.shards = home, None, None, None
        self.clickhouses = ClickHouses(home / "servers", lab.zookeeper, engine_name, n_shards, ordinary=True)
        self.store_name, self.on_image = store_name, on_image

    def start(self):
        (self.home / "store").mkdir()
        store = f"sqlite:{self.home}/store/chxa.db"
        if self.store_name == "zookeeper":
            self.keeper = servers.ZooKeeper(self.home / "store").start()
            store = f"zookeeper:{self.keeper.address}/back"
        if self.on_image is not None:
            self.disk = Disk(self.clickhouses.servers[self.on_image].folder / "data")
        self.shards = Shards(self.clickhouses.start(), self.home, store)
        if self.keeper:
            self.shards.start_nodes(commit_retry_ms=50, session_timeout_ms=4000)
        else:
            node = servers.Chxad(self.home / "n1", "n1", store, self.shards.servers[0], {"commit_retry_ms": 50}).start()
            self.shards.nodes, self.shards.clients = [node], [Client(node.url)]
        self.client, self.tool = self.shards.clients[0], Tool(self.shards.nodes[0].url)
        self.targets = [self.make_table(name) for name in "tu"]

    def make_table(self, name):
        if len(self.shards.nodes) > 1:
            return self.shards.make(name, "k UInt32")
        return self.shards.engines[0].make(f"{name}_local", "k UInt32", "ENGINE = MergeTree ORDER BY k")

    def remove(self):
        for node in self.shards.nodes if self.shards else ():
            print(f"---- log of {node.node}\n{node.log_tail(30)}")  # pytest shows it if the test has failed
        for server in (*(self.shards.nodes if self.shards else ()), *self.clickhouses.servers, self.keeper):
            if server:
                server.kill()
        if self.disk:
            self.disk.remove()

    def wait_ready(self):
        def ready(client):
            return client.request("GET", "/readyz").status == 200 and client.list().status == 200

        # What a node finds may start another recovery.
        for _ in range(5):
            until(lambda: all(map(ready, self.shards.clients)), seconds=60)

    def restart_nodes(self, meanwhile, restart):
        for node in self.shards.nodes if restart else ():
            assert node.stop() == 0, node.log_tail()
        meanwhile()
        for node in self.shards.nodes if restart else ():
            node.start()
        self.wait_ready()

    def tell(self, back_up, restore):
        stories = [SinkTransaction(self, number, *pair) for number, pair in enumerate(PAIRS)]
        for story in stories:
            story.go_to(story.before)
        back_up()
        for story in stories:
            story.go_to(story.after)
        restore()
        return stories

    # ---- the store ----

    def back_up_store(self):
        """Nothing changes it meanwhile."""
        run("cp", "-a", self.home / "store" / "data" if self.keeper else self.home / "store", self.home / "backup")

    def replace_store(self, wiped=False):
        folder = self.home / "store"
        if self.keeper:
            self.keeper.kill()
            folder /= "data"
            until(
                lambda: all(
                    node.process.poll() is not None or client.request("GET", "/readyz").status == 503
                    for node, client in zip(self.shards.nodes, self.shards.clients, strict=True)
                )
            )
        shutil.rmtree(folder)
        if not wiped:
            run("cp", "-a", self.home / "backup", folder)
        if self.keeper:
            self.keeper.spawn()
            self.keeper.wait_up()

    # ---- a disk ----

    def move_disk(self, place, restores):
        """ClickHouse is stopped meanwhile."""
        server = self.shards.servers[place]
        server.stop()
        live, backup = self.disk.image if self.disk else server.folder / "data", self.home / "backup"
        if self.disk and restores:
            run("umount", self.disk.path)
            run("cp", "--sparse=always", backup, live)
            self.disk.mount()
        elif self.disk:
            self.disk.sync()
            run("cp", "--sparse=always", live, backup)
        elif restores:
            live.rename(self.home / "replaced")
            run("cp", "-a", backup, live)
        else:
            run("cp", "-a", live, backup)
        self.clickhouses.start()


@pytest.fixture
def make_world(lab, home):
    worlds = []

    def make(*arguments):
        worlds.append(OwnCluster(lab, home, *arguments))
        worlds[0].start()
        return worlds[0]

    yield make
    for world in worlds:
        world.remove()


def follow_advice(world, xid, number):
    """Runs that command of those which `chxa show` prints."""
    command = re.findall(r"^chxa (.*)$", world.tool.json("show", xid)["transactions"][0]["next"], re.M)[number]
    world.tool(*command.split(), "--force")


def restore_lost(world, place):
    """Brings back what `chxa fsck` lists, with the command that it prints."""
    for finding in world.shards.clients[place].request("GET", "/v1/fsck").ok()["findings"]:
        if finding["kind"] == "set_aside":
            world.tool(*re.search(r"chxa (restore \S+ --node \S+)", finding["mend"])[1].split(), "--yes")
    for record in world.client.list(unfinished=1).ok()["transactions"]:
        if record["xid"].endswith(":restored"):
            until(lambda xid=record["xid"]: world.shards.clients[place].commit(xid).status == 200)
