# SPDX-License-Identifier: Apache-2.0
"""A newer replica loses ZooKeeper within an ATTACH, for longer than it tries (319): every row is there once in the end."""
import shutil
import time

import pytest

import servers
import versions
from kill_lab import Lab
from rest import until

ROWS = b"".join(b"%d\n" % n for n in range(10))


class Replica(Lab):
    """One replica, and a prepared transaction for its table."""

    def __init__(self, home, engine="26.12", flags=("--insert_keeper_max_retries=2",)):
        super().__init__(home, engine, "sqlite", True, alone=True, flags=flags, clickhouse_timeout_ms=60000)
        self.engine = self.engines[0]
        self.table = self.insist(lambda: self.engine.make("t", "a UInt64", "ENGINE = ReplicatedMergeTree('/lost/t', 'r1') ORDER BY a"))
        # Of its own, so that a part that is not in ZooKeeper is not most of the table.
        self.engine.query(f"INSERT INTO {self.table} SELECT 1000 + number FROM numbers(1000)")
        self.client.prepared("x", self.table, ROWS)
        self.part = self.client.get("x").ok()["writes"][0]["parts"][0]["name"]
        self.parts = self.engine.paths("t")[0]

    def commit_loses_zookeeper(self, mode, within=lambda: None):
        """The ATTACH has renamed the part into the table; its commit there, or the answer to it, is lost."""
        before = set(self.parts.iterdir())
        self.proxy.tell(f"{mode} /log/log-")
        self.client.commit("x", wait_ms=0).ok(202)
        until(lambda: set(self.parts.iterdir()) - before, self.chxad.log_tail, 60)
        time.sleep(0.5)
        within()
        self.proxy.tell("refuse")
        running = "SELECT count() FROM system.processes WHERE query LIKE 'ALTER%'"
        until(lambda: self.engine.value(running) == "0", self.clickhouse.log_tail, 60)
        self.proxy.tell("pass")

    def restart(self):
        """It compares its parts with ZooKeeper's then, as it does some minutes after it lost an answer."""
        self.clickhouse.kill()
        self.back(self.clickhouse)

    def ends_well(self):
        self.committed("x")
        assert self.engine.value(f"SELECT countIf(a < 1000), uniqExactIf(a, a < 1000) FROM {self.table}") == "10\t10"


@pytest.fixture
def replica(home):
    replica = Replica(home)
    yield replica
    replica.stop()


def test_served_but_not_published(replica):
    """The part stays in the table, as it does since 26.8: here because something is where it would go back to."""
    detached = replica.parts / "detached"

    def within():
        (detached / f"attaching_{replica.part}").mkdir()

    replica.commit_loses_zookeeper("drop-on", within)
    (detached / replica.part).rmdir()  # ClickHouse has renamed it
    replica.reason_has("x", "not in its ZooKeeper")
    replica.restart()
    replica.ends_well()


@pytest.mark.versions
def test_published_and_taken_from_detached(replica):
    """Its files are back in detached/, and somebody tidies up there before ClickHouse misses them."""
    replica.commit_loses_zookeeper("swallow-on")
    if versions.numbers(replica.clickhouse.version) >= (26, 8):  # it keeps the part in the table
        replica.ends_well()
        return
    replica.reason_has("x", "are published, but")
    shutil.rmtree(replica.parts / "detached" / replica.part)
    time.sleep(1)
    replica.reason_has("x", "are published, but")
    replica.restart()
    replica.ends_well()


@pytest.mark.big
def test_listed_without_files(home, monkeypatch):
    """It was not published, so chxad attaches it again. ClickHouse lists the first one until its check after five minutes."""
    no_retries = "<insert_keeper_max_retries>0</insert_keeper_max_retries>"  # as for a commit with a copy
    monkeypatch.setattr(servers, "USERS_26", servers.USERS_26.replace("{defaults}", "{defaults}" + no_retries))
    replica = Replica(home, "25.8", flags=())
    try:
        replica.commit_loses_zookeeper("drop-on")
        replica.committed("x")
        listed = "SELECT count() FROM system.parts WHERE active AND path LIKE '%/detached/%'"
        assert replica.engine.value(listed) == "1"
        until(lambda: replica.engine.value(listed) == "0", replica.clickhouse.log_tail, 420, pause=2)
        replica.ends_well()
    finally:
        replica.stop()
