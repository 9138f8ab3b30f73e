# SPDX-License-Identifier: Apache-2.0
"""Servers that a test kills, stops and cuts off: ClickHouse (or two replicas), ZooKeeper, and a chxad."""
import itertools
import time

from proxy import Proxy
import servers
from rest import Client, until
from tables import Engine

OPTIONS = {"commit_retry_ms": 50, "session_timeout_ms": 2000, "attach_parts_max": 200}

_numbers = itertools.count(1)


class Lab:
    """The first replica speaks to ZooKeeper through self.proxy; chxad is beside it."""

    def __init__(self, folder, engine_name, store_name, replicated, seed="", alone=False, flags=(), **options):
        self.folder = folder / f"lab-{next(_numbers)}"
        self.folder.mkdir()
        self.seed = seed
        self.servers = []
        self.zookeeper = self.second = None
        if replicated or store_name == "zookeeper":
            self.zookeeper = self.start(servers.ZooKeeper(self.folder / "zookeeper"))
        engine = servers.KINDS[engine_name]
        # The first replica speaks to ZooKeeper through a proxy.
        self.proxy = Proxy(self.zookeeper.port) if replicated else None
        self.clickhouse = engine(self.folder / "r1", self.proxy or self.zookeeper, "r1")
        self.clickhouse.flags = flags
        self.start(self.clickhouse)
        if replicated and not alone:
            self.second = self.start(engine(self.folder / "r2", self.zookeeper, "r2"))
            self.wait_for_zookeeper()
        store = f"sqlite:{self.folder}/chxa.db"
        if store_name == "zookeeper":
            store = f"zookeeper:{self.zookeeper.address}/kill"
        self.chxad = self.start(servers.Chxad(self.folder / "chxad", "n1", store, self.clickhouse, {**OPTIONS, **options}))
        self.engines = [Engine(server, "k") for server in (self.clickhouse, self.second) if server]
        for engine in self.engines:
            engine.create()
        self.client = Client(self.chxad.url, timeout=120)

    def wait_for_zookeeper(self):
        """It answers "imok" a little before it takes clients."""
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            try:
                self.second.query("SELECT count() FROM system.zookeeper WHERE path = '/'")
                return self.clickhouse.query("SELECT count() FROM system.zookeeper WHERE path = '/'")
            except servers.ClickHouseError:
                time.sleep(0.2)

    def start(self, server):
        self.servers.append(server)
        return server.start()

    def stop(self):
        for server in reversed(self.servers):
            if server.process is not None and server.process.poll() is None:
                server.thaw()
            server.stop()
        if self.proxy:
            self.proxy.stop()

    @staticmethod
    def insist(do):
        """A replica that has just lost ZooKeeper refuses for a while."""
        deadline = time.monotonic() + 30
        while True:
            try:
                return do()
            except servers.ClickHouseError as error:
                if time.monotonic() > deadline or "already exists" in str(error):
                    raise
                time.sleep(0.2)

    def back(self, *stopped):
        for server in stopped:
            server.spawn()
        for server in stopped:
            server.wait_up()

    def committed(self, xid, seconds=90, restarts=False):
        """By itself: nobody asks for the commit again, only for the state. With restarts, ClickHouse is started again when
        a part is not in ZooKeeper, which it finds out itself only after five minutes. (SYSTEM RESTART REPLICA beside an
        ATTACH loses parts on 18.16.)"""
        deadline = time.monotonic() + seconds
        answer, rest = None, 0
        while time.monotonic() < deadline:
            try:
                answer = self.client.get(xid)
            except OSError:
                answer = None
            if answer is not None and answer.status == 200 and answer["state"] == "Committed":
                return
            waits = answer is not None and answer.status == 200 and "not in its ZooKeeper" in (answer["reason"] or "")
            if restarts and waits and time.monotonic() > rest:
                self.clickhouse.kill()
                self.back(self.clickhouse)
                rest = time.monotonic() + 20  # the reason stands until the next try has found another one
            time.sleep(0.1)
        raise AssertionError(f"seed {self.seed}: {xid} is {answer!r}\n{self.chxad.log_tail(30)}")

    def reason_has(self, xid, text):
        """It stays Committing, and says so."""
        until(lambda: text in (self.client.get(xid).ok()["reason"] or ""), lambda: f"{self.client.get(xid)!r}\n{self.chxad.log_tail()}", 60)
        assert self.client.get(xid)["state"] == "Committing"

    def drop(self, table):
        for engine in self.engines:
            self.insist(lambda: engine.query(f"DROP TABLE IF EXISTS {table}"))
