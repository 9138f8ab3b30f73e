# SPDX-License-Identifier: Apache-2.0
"""An ordinary user's script that loads files and notes the load: all or nothing, wherever a node is killed.

The files are read with file(), or with CHXA_TEST_S3=1 from a real S3 server. The client is as simple as can be: once
its BEGIN has succeeded, it sends each further statement whatever became of the last. After a failed COMMIT, it
rolls back.
"""

import concurrent.futures
import http.client
import itertools
import os
import signal

import pytest

import s3
import servers
from callers import user
from clickhouse_http import ask
from fixtures import renew_time_limit
from life import Life
from rest import until
from shards import ClickHouses, Shards
from steps import steps_in_code
from tables import literal

ROWS = 100
GRANTS = ("SELECT, INSERT ON db*.*", "CREATE TEMPORARY TABLE, FILE, S3 ON *.*", "INSERT ON chxa_s_by_ann.*")

_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def cluster(lab):
    own = {
        "users": user("ann", GRANTS),
        "ordinary": True,
        "settings": "<s3><use_environment_credentials>0</use_environment_credentials></s3>",
        "environment": lambda: s3.without_cloud(servers.ENVIRONMENT),
    }
    cluster = ClickHouses(lab.folder / "script", lab.zookeeper, "25.8", **own).start()
    yield cluster
    cluster.stop()


@pytest.fixture(scope="module")
def source(cluster, lab):
    """The table function that reads two Parquet files."""
    store = s3.Seaweed(lab.folder / "script-s3").start() if os.environ.get("CHXA_TEST_S3") else None

    def function(name):
        if store is None:
            return f"file('orders/{name}.parquet')"
        return f"s3({literal(f'{store.bucket}/orders/{name}.parquet')}, '{s3.KEY}', '{s3.SECRET}')"

    try:
        for half in range(2):
            rows = f"SELECT number AS k, toString(k) AS s FROM numbers({half * ROWS // 2}, {ROWS // 2})"
            cluster.servers[0].query(f"INSERT INTO FUNCTION {function(half)} {rows}")
        yield function("*")
    finally:
        if store:
            store.stop()


class Load:
    """`orders` and `loads` on one node, or Distributed over two."""

    def __init__(self, shards, n_nodes, source):
        self.shards, self.source = shards, source
        self.suffix = "_local" if n_nodes == 1 else ""
        shards.make("orders", "k UInt64, s String")
        shards.make("loads", "name String, at DateTime", order="ORDER BY at", key="1")
        store = shards.store if n_nodes > 1 else f"sqlite:{shards.home}/chxa.db"
        self.lives = [
            Life(shards.home, store, shards.engines[i], node=f"n{i + 1}", scratch_rows_idle_ms=5000)
            for i in range(n_nodes)
        ]
        self.owner = self.lives[0]

    def revive(self, lives=None):
        for life in self.lives if lives is None else lives:
            if life.server.process.poll() == -signal.SIGKILL:
                life.server.bury()
                life.buried()

    def send(self, statement, session):
        """True if it has succeeded. The owner may wait for a member that has died."""
        parameters = {"user": "ann", "session_id": session, "database": self.shards.database}
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            sent = pool.submit(ask, self.owner.server.url, body=statement, **parameters)
            while concurrent.futures.wait([sent], 0.05).not_done:
                self.revive(self.lives[1:])
        try:
            is_done = sent.result().status == 200
        except (OSError, http.client.HTTPException):
            self.owner.server.process.wait(30)
            is_done = False
        self.revive()
        return is_done

    def end_unused(self):
        """A BEGIN that got no answer may leave an empty transaction, which would wait for its time-out."""
        for record in self.owner.call(lambda client: client.list(unfinished=1)).ok()["transactions"]:
            assert self.owner.client.get(record["xid"]).ok()["writes"] == [], record
            self.owner.call(lambda client, xid=record["xid"]: client.rollback(xid)).ok()

    def run(self):
        """True if the script was told that it has committed."""
        session = f"script-{next(_numbers)}"
        if not self.send("BEGIN TRANSACTION;", session):
            self.end_unused()
            return False
        script = (
            f"INSERT INTO orders{self.suffix} SELECT * FROM {self.source};",
            f"INSERT INTO loads{self.suffix} VALUES ('orders', now());",
            "COMMIT;",
        )
        is_committed = [self.send(statement, session) for statement in script][-1]
        if not is_committed:
            self.send("ROLLBACK;", session)
        return is_committed

    def has_settled(self):
        self.revive()
        try:
            answer = self.owner.client.list(unfinished=1, branches=1)
        except (OSError, http.client.HTTPException):
            return False
        # A session whose COMMIT got no answer keeps its marker.
        staged = [path for path in self.shards.staged() if not path.startswith("sessions")]
        return answer.status == 200 and not answer["transactions"] and not staged

    def log(self):
        return "\n--\n".join(life.server.log_tail(30) for life in self.lives)

    def take(self):
        """True if all rows are there, each on its shard, and False if none are. The tables are empty afterwards."""
        until(self.has_settled, self.log, seconds=60)
        counts = "count(), sum(k), (SELECT count() FROM {db}.loads_local)"
        found = self.shards.query_all(f"SELECT {counts} FROM {{db}}.orders_local WHERE s = toString(k)")
        if found == ["0\t0\t0"] * 2:
            return False
        keys = (range(ROWS), ()) if self.suffix else (range(0, ROWS, 2), range(1, ROWS, 2))
        notes = (1, 0) if self.suffix else (0, 1)
        assert found == [f"{len(k)}\t{sum(k)}\t{n}" for k, n in zip(keys, notes, strict=True)], self.log()
        for name in ("orders", "loads"):
            self.shards.query_all(f"TRUNCATE TABLE {{db}}.{name}_local")
        return True

    def places(self, life):
        """Where the script has passed in this node each time: before each step, and while its effect is under way."""
        seen = []
        for _ in range(2):
            life.arm("")
            assert self.run(), self.log()
            assert self.take()
            seen.append(life.visits())
        background = ("retention.", "look.")
        return [
            one for one in seen[0] & seen[1] if one.endswith((":before", ":sent")) and not one.startswith(background)
        ]

    def kill_at(self, life, places):
        outcomes, deaths_before = set(), life.deaths
        for place in places:
            renew_time_limit()
            deaths = life.deaths
            life.arm(f"{place}:crash:1")
            is_told, is_there = self.run(), self.take()
            assert is_there or not is_told, f"{place}: the rows of a commit are missing\n{self.log()}"
            if life.deaths > deaths:
                outcomes.add(is_there)
            else:
                assert is_told, f"{place}\n{self.log()}"
            life.arm("")
        print(f"killed at {life.deaths - deaths_before} of {len(places)} places")
        assert life.deaths - deaths_before >= len(places) * 9 // 10, "some visits depend on timing, but not so many"
        inboxes = "SELECT count() FROM system.tables WHERE database = 'chxa_s_by_ann'"
        until(lambda: self.shards.servers[0].value(inboxes) == "0", "an inbox is left", seconds=60)
        return outcomes


@pytest.fixture
def load(cluster, source, lab, home, n_nodes):
    shards = Shards(cluster, home, f"zookeeper:{lab.zookeeper.address}/{home.name}-script")
    load = Load(shards, n_nodes, source)
    yield load
    for life in load.lives:
        life.server.kill()
    shards.close()


@pytest.mark.slow
@pytest.mark.parametrize("n_nodes", [pytest.param(1, marks=pytest.mark.slow), 2])
def test_killed_before_each_step(load, n_nodes):
    """Over two shards, only before the steps that one node lacks, and around the decision."""
    places = load.places(load.owner)
    assert "write.fill:sent" in places
    assert ("write.count:before" in places) == (n_nodes == 2), "only rows for shards pass through chxad"
    heads = "" if n_nodes == 1 else (*steps_in_code("FOR_SHARDS"), "write.count", "commit.decide", "commit.attach")
    chosen = [place for place in places if place.startswith(heads) and place.endswith(":before")]
    assert load.kill_at(load.owner, [*chosen, "write.fill:sent"]) == {False, True}


@pytest.mark.big
@pytest.mark.parametrize(("n_nodes", "victim"), [(1, 0), (2, 0), (2, 1)])
def test_killed_before_and_within_each_step(load, n_nodes, victim):
    life = load.lives[victim]
    assert load.kill_at(life, load.places(life)) == {False, True}
