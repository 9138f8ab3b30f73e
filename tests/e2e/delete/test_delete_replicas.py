# SPDX-License-Identifier: Apache-2.0
"""Reloads that wait for replicas, at nodes with copies, and in a Replicated database."""

import concurrent.futures
import contextlib

import pytest

import days
import versions
from days import held, old
from deleting import LAYOUT, PLAIN, REPLICATED, mutations, reload, reloaded
from operator_calls import post
from rest import Client, until
from skipping import Skipping
from sql_session import Session
from tool import Tool

pytestmark = pytest.mark.usefixtures("only_26")
whole = pytest.mark.parametrize("engine_name", ["25.8"])
WAITS = "waiting for a quorum"


def deleter(shards):
    """A client of the first node. On 24.8, only chxad's account may remove rows."""
    server, url = shards.servers[0], shards.nodes[0].url
    if server.version != "24.8":
        return days.deleter(url)
    password = server.account["clickhouse_password_file"].read_text().strip()
    return Client(url, headers={"X-ClickHouse-User": "chxa", "X-ClickHouse-Key": password})


class Pair:
    """Two replicas. What the first node writes to `far` becomes a branch at the second."""

    def __init__(self, shards):
        self.shards, self.node, self.table = shards, shards.nodes[0], shards.table("t_local")
        self.client = deleter(shards)
        self.far = shards.make("t", days.COLUMNS, LAYOUT, cluster="last", engine=REPLICATED)
        shards.engines[0].query(f"{days.insert(self.table)}\n{days.rows(0, 1, 2, 3).decode()}")
        shards.query_all(f"SYSTEM SYNC REPLICA {self.table}")

    def both_hold(self, rows):
        assert [held(engine, self.table) for engine in self.shards.engines] == [rows] * 2

    @contextlib.contextmanager
    def stopped(self, what, place=1):
        self.shards.engines[place].query(f"SYSTEM STOP {what} {self.table}")
        yield
        self.shards.engines[place].query(f"SYSTEM START {what} {self.table}")

    def ask(self, xid, **parameters):
        return self.client.request("POST", self.client.path(xid, "commit", **parameters))

    def commit(self, xid, **more):
        assert self.ask(xid, wait_ms=120000, **more).ok()["heuristic"] is None


@pytest.fixture
def pair(start_shards):
    return Pair(start_shards(1, 2))


# ---- a request to wait ----


@pytest.mark.versions
def test_a_quorum_covers_the_delete(pair):
    with pair.stopped("MERGES"):
        xid = reload(pair.client, pair.table, quorum=2)
        days.waits(pair.client, xid, WAITS)
        until(lambda: (1, 1) in held(pair.shards.engines[1], pair.table))
        pair.node.bury()
        pair.node.start()
        pair.client.commit(xid, wait_ms=1500).ok(202)
    pair.commit(xid)
    pair.both_hold(reloaded())


@whole
@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "lines,left",
    [
        (["DELETE FROM t_local WHERE 1"], {}),
        (["SET mutations_sync = 2", "DELETE FROM t_local IN PARTITION 0 WHERE day = 1"], old(2, 3)),
        (["ALTER TABLE t_local DELETE WHERE day = 1 SETTINGS mutations_sync = 2"], old(2, 3)),
        (["INSERT INTO t_local SETTINGS chxa_delete = '1' VALUES (11, 1, 0)"], {(11, 1): 1}),
        (["TRUNCATE TABLE t_local SETTINGS alter_sync = 2"], {}),
        (["ALTER TABLE t_local DROP PARTITION 0 SETTINGS alter_sync = 2"], {}),
    ],
)
def test_a_removal_waits_as_it_does_directly(pair, lines, left):
    session = Session(pair.node, user="admin", database=pair.shards.database).begin()
    session.run(*lines)
    lag = "REPLICATION QUEUES" if "alter_sync" in lines[0] else "MERGES"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with pair.stopped(lag):
            commit = pool.submit(session.run, "COMMIT")
            until(lambda: commit.done() or WAITS in (pair.client.get(session.xid)["reason"] or ""))
            assert not concurrent.futures.wait([commit], 0.5).done
        commit.result()
    pair.both_hold(left)


def ask_in_vain(pair, xid):
    """Asks for a quorum, and skips the wait. A short wait_ms would also limit ClickHouse's time to answer."""
    checks = r'step_seconds_count\{op="quorum_request",step="check"'
    with concurrent.futures.ThreadPoolExecutor() as pool:
        answer = pool.submit(pair.ask, xid, quorum=2, wait_ms=60000)
        until(lambda: answer.done() or any(pair.client.metrics(checks)))
        pair.node.skip(60)
        return answer.result()


@whole
def test_nobody_waits_against_a_setting_or_for_an_inactive_replica(start_shards):
    pair = Pair(start_shards(1, 2, kind=Skipping))
    client, delete = pair.client, f"DELETE FROM {pair.table} WHERE day = "
    with pair.stopped("MERGES"):
        first, second, third = (days.begin(client) for _ in range(3))
        client.write(first, f"{delete} 1", lightweight_deletes_sync=1).ok()
        pair.commit(first)
        assert "finished the DELETE" in ask_in_vain(pair, first).ok(202)["reason"]
        client.write(second, f"{delete} 2", mutations_sync=2).ok()
        days.waits(client, second, WAITS)
        post(client, second, "resolve", {"action": "waive_quorum", "reason": "test"}).ok()
    pair.commit(first, quorum=2)
    pair.shards.engines[1].query(f"DETACH TABLE {pair.table} SYNC")
    client.write(third, f"{delete} 3", mutations_sync=2).ok()
    pair.commit(third)
    pair.shards.engines[1].query(f"ATTACH TABLE {pair.table}")


@whole
@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "statement,lag",
    [
        ("DELETE FROM {} WHERE 1 SETTINGS mutations_sync = 2", "MERGES"),
        ("DELETE FROM {} WHERE 1 SETTINGS lightweight_deletes_sync = 2", "MERGES"),
        ("TRUNCATE {} SETTINGS alter_sync = 2", "REPLICATION QUEUES"),
    ],
)
def test_a_setting_waits_for_a_replica_only_while_that_is_active(start_machines, statement, lag):
    machines = start_machines(1, 2)
    pair = Pair(machines.shards)
    machines[1].engine.query(f"SYSTEM STOP {lag} {pair.table}")
    xid = days.begin(pair.client)
    pair.client.write(xid, statement.format(pair.table)).ok()
    pair.client.write(xid, days.insert(pair.table), days.rows(1, 1)).ok()
    pair.client.prepare(xid).ok()
    pair.node.bury()
    pair.node.start()
    days.waits(pair.client, xid, WAITS)
    machines[1].crash()
    pair.commit(xid)
    assert held(machines[0].engine, pair.table) == {(1, 1): 3}


@pytest.mark.sample(1)
@whole
@pytest.mark.parametrize("fields,settings", [({}, {"insert_quorum": 2}), ({"copies": 2, "copies_min": 2}, {})])
def test_a_quorum_beside_such_a_setting_waits_on(pair, fields, settings):
    xid = days.begin(pair.client, **fields)
    pair.client.write(xid, f"DELETE FROM {pair.table} WHERE day = 1", mutations_sync=2).ok()
    pair.client.write(xid, days.insert(pair.table), days.rows(1, 1), **settings).ok()
    pair.shards.engines[1].query(f"DETACH TABLE {pair.table} SYNC")
    days.waits(pair.client, xid, "1 of 2 replicas")
    pair.client.commit(xid, wait_ms=500).ok(202)
    pair.shards.engines[1].query(f"ATTACH TABLE {pair.table}")
    pair.commit(xid)
    pair.both_hold(reloaded())


@whole
@pytest.mark.sample(1)
@pytest.mark.parametrize("removal,lag", [("DELETE FROM {} WHERE 1", "MERGES"), ("TRUNCATE {}", "REPLICATION QUEUES")])
def test_an_inactive_replica_does_not_count_for_an_active_one(pair, removal, lag):
    """The third replica is inactive at the write. The second one finishes, and then becomes inactive."""
    (first, second), third = pair.shards.engines, pair.shards.table("third")
    path = first.value(f"SELECT zookeeper_path FROM system.replicas WHERE database = '{first.database}'")
    first.query(f"CREATE TABLE {third} ({days.COLUMNS}) ENGINE = {REPLICATED}('{path}', 'third') {LAYOUT}")
    first.query(f"SYSTEM SYNC REPLICA {third}")
    first.query(f"DETACH TABLE {third} SYNC")
    xid = days.begin(pair.client)
    pair.client.write(xid, removal.format(pair.table), mutations_sync=2, alter_sync=2).ok()
    first.query(f"ATTACH TABLE {third}")
    first.query(f"SYSTEM SYNC REPLICA {third}")
    first.query(f"SYSTEM STOP {lag} {third}")
    days.waits(pair.client, xid, "the replica third is active")
    until(lambda: not held(second, pair.table))
    second.query(f"DETACH TABLE {pair.table} SYNC")
    pair.client.commit(xid, wait_ms=1500).ok(202)
    first.query(f"SYSTEM START {lag} {third}")
    pair.commit(xid)
    assert held(first, third) == {}
    second.query(f"ATTACH TABLE {pair.table}")


@whole
@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "fields,settings", [({"copies": 2}, {}), ({"copies": 2, "copies_min": 1}, {}), ({}, {"alter_sync": 2})]
)
def test_a_branch_waits(pair, fields, settings):
    xid = days.begin(pair.client, **fields)
    pair.client.write(xid, days.insert(pair.far), days.rows(1, 11), overwrite="all", **settings).ok()
    with pair.stopped("REPLICATION QUEUES", 0):
        days.waits(pair.client, xid, WAITS)
    pair.commit(xid)
    pair.both_hold({(11, 1): 3})


# ---- copies ----


@whole
@pytest.mark.slow
def test_a_shard_with_an_inactive_replica_refuses(start_shards):
    shards = start_shards(2, 2)
    table, client = shards.make("t", days.COLUMNS, LAYOUT, engine=REPLICATED), deleter(shards)
    shards.servers[2].stop()
    active = f"SELECT active_replicas FROM system.replicas WHERE database = '{shards.database}'"
    until(lambda: shards.engines[3].value(active) == "1")
    answer = client.write(days.begin(client, copies=2), f"DELETE FROM {table} WHERE 1")
    assert "cannot be reached now" in answer.error["message"]


@whole
def test_a_quorum_takes_the_place_of_the_copy(start_shards):
    pair = Pair(start_shards(1, 2, copies=2))
    xid = reload(pair.client, pair.table)
    assert "without a prepare" in pair.client.prepare(xid).fails("TARGET_UNSUPPORTED").error["message"]
    with pair.stopped("MERGES"):
        days.waits(pair.client, xid, WAITS)
        assert (pair.client.get(xid)["copy"], pair.shards.engines[1].staged()) == (None, [])
    pair.commit(xid)
    pair.both_hold(reloaded())

    chxa, load = Tool(pair.node.url), ("load", "--user", "admin", "-t", pair.table, "--format", "TSV")
    chxa(*load, "--delete", "day = 1", "-", input=days.rows(2, 1))
    pair.both_hold(reloaded(2))
    chxa(*load, "--overwrite", "all", "-", input=days.rows(3, 1))
    pair.both_hold({(1, 3): 3})

    pair.shards.engines[1].query(f"DETACH TABLE {pair.table} SYNC")
    pair.client.write(days.begin(pair.client), f"TRUNCATE {pair.table}").fails("BUSY")
    pair.shards.engines[1].query(f"ATTACH TABLE {pair.table}")


@whole
def test_one_copy_will_do_while_a_replica_is_down(pair):
    xid = reload(pair.client, pair.table, copies=2, copies_min=1)
    assert pair.client.prepare(xid).ok()["copy"] is None
    pair.node.bury()
    assert days.deleter(pair.shards.nodes[1].url).commit(xid, wait_ms=0).status >= 300  # nobody stands in
    pair.both_hold(old(1, 2, 3))
    pair.node.start()
    pair.shards.engines[1].query(f"SYSTEM STOP MERGES {pair.table}")
    days.waits(pair.client, xid, WAITS)
    assert pair.client.commit(xid, wait_ms=500).ok(202)["copy"] is None
    pair.shards.engines[1].query(f"DETACH TABLE {pair.table} SYNC")
    pair.commit(xid)
    pair.shards.engines[1].query(f"ATTACH TABLE {pair.table}")
    until(lambda: held(pair.shards.engines[1], pair.table) == reloaded())


@whole
@pytest.mark.sample(1)
@pytest.mark.parametrize("removal", ["DELETE FROM {} WHERE 1", "TRUNCATE {}"])
def test_a_copy_whose_rows_are_removed_before_their_fetch(pair, removal):
    with pair.stopped("REPLICATION QUEUES"):
        appends, removes = (days.begin(pair.client, copies=2) for _ in range(2))
        pair.client.write(appends, days.insert(pair.table), days.rows(1, 11)).ok()
        pair.commit(appends)
        pair.client.write(removes, removal.format(pair.table)).ok()
        days.waits(pair.client, removes, WAITS)
    pair.commit(removes)
    pair.both_hold({})
    until(lambda: not pair.shards.staged(), pair.shards.staged)
    pair.both_hold({})


# ---- a Replicated database ----


@pytest.mark.versions
@pytest.mark.parametrize("engine_name", [versions.USUAL if versions.is_whole(versions.CHOSEN) else versions.WHOLE])
def test_a_replicated_database(start_shards):
    """Only a whole server runs the DDL of such a database."""
    shards = start_shards(1, 2)
    first, second = shards.engines
    db, table, client = shards.database, shards.table("t"), deleter(shards)
    create = f"CREATE DATABASE {db} ENGINE = Replicated('/reloads/{db}', '{{shard}}', '{{replica}}')"
    shards.query_all("DROP DATABASE {db} SYNC")
    shards.query_all(create)
    for name, kind in ("t", REPLICATED), ("plain", PLAIN):
        first.make(name, days.COLUMNS, f"ENGINE = {kind} {LAYOUT}")
    first.query(f"{days.insert(table)}\n{days.rows(0, 11).decode()}")
    entries = f"SELECT count() FROM system.zookeeper WHERE path = '/reloads/{db}/log'"
    before = first.value(entries)

    delete = f"DELETE FROM {table} IN PARTITION 0 WHERE day = 1"
    for removal, rows in (f"TRUNCATE {table}", days.rows(0, 1, 2, 3)), (delete, days.rows(1, 1)):
        xid = days.begin(client, quorum=2)
        client.write(xid, removal).ok()
        client.write(xid, days.insert(table), rows).ok()
        client.commit(xid).ok()
    assert (held(first, table), held(second, table), first.value(entries)) == (reloaded(), reloaded(), before)

    def refusal(statement):
        return client.write(days.begin(client), statement).fails("TARGET_UNSUPPORTED").error["message"]

    assert "Make it a Replicated" in refusal(f"DELETE FROM {db}.plain WHERE 1")
    xids = reload(client, table, 2), days.staged(client, table, "all")
    second.query(f"DROP DATABASE {db} SYNC")
    second.query(create.replace("{shard}", "other"))
    until(lambda: first.value(f"SELECT uniqExact(shard_num) FROM system.clusters WHERE cluster = '{db}'") == "2")
    assert "several shards" in refusal(f"TRUNCATE {table}")
    for xid in xids:
        assert "several shards" in client.commit(xid).error["message"]
        client.rollback(xid).ok()
    assert (held(first, table), mutations(first)) == (reloaded(), 1)
