# SPDX-License-Identifier: Apache-2.0
"""Overwrite on one node: what it replaces, what readers see, and what it refuses."""

import concurrent.futures
import contextlib
import json
import shutil
import threading
import urllib.parse

import pytest

from days import COLUMNS, LAYOUT, begin, deleter, held, insert, make, old, rows, slow_reader, staged, waits
from rest import Client, until
from sql_session import Session

KINDS = ("MergeTree", "ReplicatedMergeTree")
pytestmark = pytest.mark.usefixtures("only_26")


@pytest.fixture
def client(node):
    return deleter(node.url)


def resolve(client, xid, action):
    body = json.dumps({"action": action, "reason": "a test"}).encode()
    return client.request("POST", client.path(xid, "resolve"), body)


def assert_clean(engine, client):
    until(lambda: not engine.staged(), engine.staged)
    assert client.request("GET", "/v1/fsck").ok()["findings"] == []


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.sample(1)
def test_the_three_values(engine, client, kind):
    table = make(engine, "t", kind, days=(1, 2, 3, 4))
    xid = begin(client)
    client.write(xid, insert(table), rows(1, 1)).ok()  # it applies to earlier and later writes too
    assert client.write(xid, insert(table), overwrite="9,2,1,2", allow_empty=1).ok()["overwrite"] == "1,2,9"
    client.write(xid, insert(table), rows(1, 1, first=3)).ok()
    assert client.prepare(xid).ok()["overwrites"] is True
    assert held(engine, table) == old(1, 2, 3, 4)
    client.commit(xid).ok()
    assert held(engine, table) == {(1, 1): 6, **old(3, 4)}

    engine.query(f"INSERT INTO {table} VALUES (1, 7, 0)")
    assert client.commit(xid).ok()["replay"]
    client.rollback(staged(client, table, "all", rows(2, 1))).ok()
    client.commit(staged(client, table, "written")).ok()
    assert held(engine, table) == {(1, 1): 6, (1, 7): 1, **old(3, 4)}

    for _ in range(2):  # the same rows again are no duplicates
        client.commit(staged(client, table, "written", rows(2, 3, 5))).ok()
        assert held(engine, table) == {(1, 1): 6, (1, 7): 1, (3, 2): 3, (5, 2): 3, **old(4)}
    client.commit(staged(client, table, "all", rows(3, 4, 6))).ok()
    assert held(engine, table) == {(4, 3): 3, (6, 3): 3}
    xid = staged(client, table, "all")
    client.prepare(xid).ok()
    client.commit(xid).ok()
    assert held(engine, table) == {}
    assert engine.detached("t") == []
    assert_clean(engine, client)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("kind", KINDS)
def test_a_reader_sees_a_partition_old_or_new(engine, client, kind):
    table = make(engine, "t", kind, days=(1, 2))
    seen, stop = set(), threading.Event()

    def poll():
        while not stop.is_set():
            now = held(engine, table)
            seen.update(tuple(sorted((run, n) for (of, run), n in now.items() if of == day)) for day in (1, 2))

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        reader = pool.submit(poll)
        try:
            for run in range(1, 7):
                until(lambda before=run - 1: any(state and state[0][0] == before for state in set(seen)))
                xid = staged(client, table, ("1,2", "written", "all")[run % 3])
                for k in range(3):
                    client.write(xid, insert(table), rows(run, 1, 2, n=1, first=k)).ok()
                client.commit(xid).ok()
            until(lambda: ((6, 3),) in seen)
        finally:
            stop.set()
        reader.result()
    assert seen == {((run, 3),) for run in range(7)}


def test_views(engine, client):
    table, copy = make(engine, "t"), make(engine, "copy")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {copy} AS SELECT * FROM {table} WHERE day != 2")
    client.write(begin(client), insert(table), overwrite="1").fails("TARGET_HAS_VIEWS")
    client.commit(staged(client, table, "written", rows(1, 1, 2), views="overwrite")).ok()
    assert held(engine, table) == {(1, 1): 3, (2, 1): 3, **old(3)}
    assert held(engine, copy) == {(1, 1): 3, **old(3)}
    client.commit(staged(client, table, "1", rows(2, 1), views="apply")).ok()
    client.commit(staged(client, table, "3", rows(3, 3), views="skip")).ok()
    assert held(engine, table) == {(1, 2): 3, (2, 1): 3, (3, 3): 3}
    assert held(engine, copy) == {(1, 1): 3, (1, 2): 3, **old(3)}

    total = make(engine, "total", layout="ORDER BY k")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('w')} TO {total} AS SELECT * FROM {table}")
    answer = client.write(begin(client), insert(table), rows(4, 1), overwrite="1", views="overwrite")
    assert ".total would get rows" in answer.fails("OUTSIDE_OVERWRITE").error["message"]
    client.write(begin(client), insert(table), overwrite="written", views="overwrite").fails("OUTSIDE_OVERWRITE")
    assert held(engine, total) == old(1, 2, 3)
    client.commit(staged(client, table, "all", rows(5, 2), views="overwrite")).ok()
    assert [held(engine, one) for one in (table, copy, total)] == [{(2, 5): 3}, {}, {(2, 5): 3}]


def test_it_is_never_taken_for_an_append(engine, client):
    table = make(engine, "t")
    xid = begin(client)
    for wrong in ("", "ALL", "writen", "1,", "1 2", "1,all", "1_1_1_0", "1'"):
        client.write(xid, insert(table), overwrite=wrong).fails("INVALID_REQUEST")
    client.write(xid, insert(table), views="overwrite").fails("INVALID_REQUEST")
    client.write(xid, insert(table), overwrite="1", headers={"X-Chxa-Overwrite": "2"}).fails("INVALID_REQUEST")
    client.write(xid, insert(table), rows(1, 1, 2), overwrite="1").fails("OUTSIDE_OVERWRITE")
    client.write(xid, insert(table), rows(1, 2), "stray").ok()
    client.write(xid, insert(table), rows(1, 2), "stray", overwrite="2").fails("WRITE_ID_REUSED")
    client.write(xid, insert(table), rows(1, 1), "day", headers={"X-Chxa-Overwrite": "1"}).ok()
    assert client.write(xid, insert(table), rows(1, 1), "day", overwrite="1").ok()["replay"]
    for other in (None, "all"):
        client.write(xid, insert(table), rows(1, 1), "day", overwrite=other).fails("WRITE_ID_REUSED")
    client.write(xid, insert(table), overwrite="1,2").fails("INVALID_REQUEST")
    client.write(xid, insert(table), rows(1, 3)).fails("OUTSIDE_OVERWRITE")
    client.commit(xid).fails("OUTSIDE_OVERWRITE")
    client.prepare(xid, writes=["stray"]).fails("INVALID_REQUEST")
    assert held(engine, table) == old(1, 2, 3)
    client.prepare(xid, writes=["day"]).ok()
    client.commit(xid).ok()
    client.write(xid, insert(table), rows(1, 1), "day").fails("WRITE_ID_REUSED")
    assert held(engine, table) == {(1, 1): 3, **old(2, 3)}

    xid = begin(client, batch=True)
    for value in (None, "written", None):
        answer = client.write(xid, insert(table), rows(2, 2), overwrite=value).ok()
        assert answer.json.get("batched", False) is (value is None)
    client.commit(xid).ok()
    assert held(engine, table) == {(1, 1): 3, (2, 2): 9, **old(3)}
    assert_clean(engine, client)


def test_clickhouses_interface(engine, store_name, start_node):
    table = make(engine, "t")

    def send(body, headers=None, **parameters):
        connection = client.connect()
        target = "/?" + urllib.parse.urlencode({"query": insert(table), **parameters})
        connection.request("POST", target, body, {**client.headers, **(headers or {})})
        answer = connection.getresponse()
        connection.close()
        return answer.headers.get("X-Chxa-Error", answer.status)

    node = start_node(engine, store_name)
    client = deleter(node.url)
    assert send(rows(1, 1), chxa_overwrite="1", chxa_txn_required=1) == "INVALID_REQUEST"
    assert send(rows(1, 1), {"X-Chxa-Overwrite": "1"}, chxa_txn_required=1) == "INVALID_REQUEST"
    xid = begin(client)
    assert send(rows(1, 1), {"X-Chxa-Overwrite": "1"}, chxa_txn=xid) == 200
    node.stop()

    client = deleter(start_node(engine, store_name, implicit_transactions="true").url)
    client.commit(xid).ok()
    assert send(rows(2, 1, 2), chxa_overwrite="2") == "OUTSIDE_OVERWRITE"
    assert send(rows(2, 2), chxa_overwrite="2", insert_deduplication_token="a") == "SETTING_REFUSED"
    assert send(rows(2, 2), chxa_overwrite="2", query_id="job") == 200
    engine.query(f"INSERT INTO {table} VALUES (2, 7, 0)")
    assert send(rows(2, 2), chxa_overwrite="2", query_id="job") == 200
    assert send(rows(2, 2), query_id="job") == "WRITE_ID_REUSED"
    assert held(engine, table) == {(1, 1): 3, (2, 2): 3, (2, 7): 1, **old(3)}


def test_an_option_with_two_values_is_refused(engine, client):
    table, xid = make(engine, "t"), begin(client)
    entrances = {"": client.path(xid, "writes") + "?", "chxa_": f"/?chxa_txn={xid}&"}
    for prefix, target in entrances.items():
        for options, headers, clause in (
            ("overwrite=all overwrite=1", {}, ""),
            ("overwrite=all overwrite=", {}, ""),
            ("overwrite=all%00,1", {}, ""),
            ("overwrite=all", {"X-Chxa-Overwrite": "1"}, ""),
            ("overwrite=all", {}, "SETTINGS chxa_overwrite = '1'"),
            ("overwrite=all partitions=1", {}, ""),
            ("views=skip", {}, "SETTINGS chxa_overwrite = '1', chxa_overwrite = 'all'"),
            ("overwrite=1 views=overwrite views=skip", {}, ""),
            ("overwrite=1 views=overwrite", {"X-Chxa-Views": "skip"}, ""),
            ("overwrite=1 views=overwrite", {}, "SETTINGS chxa_views = 'skip'"),
        ):
            query = urllib.parse.urlencode({"query": f"INSERT INTO {table} {clause} FORMAT TSV"})
            given = "".join(f"&{prefix}{option}" for option in options.split())
            with contextlib.closing(client.connect()) as connection:
                connection.request("POST", target + query + given, rows(1, 1), {**client.headers, **headers})
                assert 400 <= connection.getresponse().status < 500, (given, headers, clause)
    client.commit(xid).ok()
    assert held(engine, table) == old(1, 2, 3)


def test_a_session_names_it_in_sql(engine, node):
    table, session = make(engine, "t"), Session(node, user="admin")

    def statement(settings, day):
        return f"INSERT INTO {table} SETTINGS {settings} VALUES ({day}, 1, 0)"

    assert session.send(statement("chxa_overwrite = 'all'", 1), chxa_txn_required=1).status >= 400  # no transaction
    session.begin().run(statement("chxa_overwrite = 'all'", 1), "ROLLBACK")
    assert session.begin().send(statement("chxa_overwrite = '1'", 1), chxa_overwrite="2").status >= 400
    session.run("ROLLBACK")
    assert held(engine, table) == old(1, 2, 3)
    settings = "chxa_views = 'skip', max_threads = 1, chxa_overwrite = '1,2', chxa_allow_empty = 1"
    session.begin().run(statement(settings, 1), "COMMIT")
    assert held(engine, table) == {(1, 1): 1, **old(3)}
    session.begin().send(f"INSERT INTO {table} VALUES (3, 1, 0)", chxa_overwrite="written").ok()
    session.run("COMMIT")
    assert held(engine, table) == {(1, 1): 1, (3, 1): 1}


def test_the_order_of_the_writes_and_an_added_column(engine, client):
    table = make(engine, "t", "ReplacingMergeTree", days=(1,))
    xid = staged(client, table, "1")
    for run in range(1, 12):
        client.write(xid, insert(table), rows(run, 1)).ok()
    client.prepare(xid).ok()
    engine.query(f"ALTER TABLE {table} ADD COLUMN more UInt8")
    client.commit(xid).ok()
    assert held(engine, f"{table} FINAL") == {(1, 11): 3}


@pytest.mark.slow
def test_more_partitions_than_one_alter_takes(engine, client):
    table = make(engine, "t", days=range(80))
    client.commit(staged(client, table, "all", rows(1, *range(60, 130), n=1))).ok()
    assert held(engine, table) == {(day, 1): 1 for day in range(60, 130)}


def test_a_blocked_overwrite_is_neither_converted_nor_discarded(engine, client):
    table = make(engine, "t")
    xid = staged(client, table, "1", rows(1, 1))
    client.prepare(xid).ok()
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN run UInt64")
    client.commit(xid).fails("BLOCKED")
    for action in ("convert", "discard"):
        assert "overwrites partitions" in resolve(client, xid, action).fails("BLOCKED").error["message"]
    client.rollback(xid).ok()

    xid = staged(client, table, "all")
    client.prepare(xid).ok()
    shutil.rmtree(engine.roots()[0] / "chxa" / f"t-{xid}")  # as if a store from a backup had forgotten its commit
    assert "hazard" in client.commit(xid).fails("BLOCKED").error["message"]
    client.rollback(xid).ok()
    assert held(engine, table) == old(1, 2, 3)
    assert_clean(engine, client)


@pytest.mark.slow
@pytest.mark.versions
@pytest.mark.both_pairs
@pytest.mark.own_account  # the only one that may overwrite on 24.8
@pytest.mark.parametrize("key", ["day", "toString(day)", "tuple()"])
def test_it_does_not_wait_for_the_tables_next_cleanup(engine, node, key):
    client = Client(node.url)
    layout = f"PARTITION BY {key} ORDER BY k SETTINGS merge_tree_clear_old_parts_interval_seconds = 100000"
    table = make(engine, "t", layout=layout)
    engine.query(f"SYSTEM STOP MERGES {table}")
    client.commit(staged(client, table, "all", rows(1, 1))).ok()
    assert (held(engine, table), engine.detached("t")) == ({(1, 1): 3}, [])


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [("25.8", "sqlite")])
def test_it_cancels_no_merge_to_be_rid_of_old_parts(engine, client):
    settings = "merge_max_block_size = 1, max_bytes_to_merge_at_max_space_in_pool = 1"
    table = make(engine, "t", layout=f"{LAYOUT} SETTINGS {settings}")
    for _ in range(2):
        engine.query(insert(table), rows(0, 9, n=20_000))
    engine.query(f"ALTER TABLE {table} ADD INDEX i arraySum(range(k % 2 + 3000000)) TYPE minmax")  # for each block
    merges = f"SELECT count() FROM system.merges WHERE database = '{engine.database}' AND partition_id = '9'"
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        merge = pool.submit(engine.query, f"OPTIMIZE TABLE {table} PARTITION 9 FINAL")
        try:
            until(lambda: engine.value(merges) == "1" or merge.done())
            client.commit(staged(client, table, "1", rows(1, 1))).ok()
            assert not merge.done(), merge.exception()
        finally:
            engine.query(f"SYSTEM STOP MERGES {table}")


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [("25.8", "sqlite")])
def test_an_old_part_that_a_reader_holds(engine, client):
    """Before 26.6 it would come back with a restart. Other commits into its partition wait meanwhile."""
    table, other = make(engine, "t"), make(engine, "other")
    engine.query(f"OPTIMIZE TABLE {table} PARTITION 2 FINAL")
    xid = staged(client, table, "1,2", rows(1, 1))
    later, unwanted, elsewhere = (begin(client) for _ in range(3))
    for one, into in ((later, table), (unwanted, table), (elsewhere, other)):
        client.write(one, insert(into), rows(2, 1)).ok()
    with slow_reader(engine, table):
        client.commit(xid, wait_ms=0).ok(202)
        until(lambda: "removes the replaced parts" in (client.get(xid)["reason"] or ""), lambda: client.get(xid))
        for one in (later, unwanted):
            client.commit(one, wait_ms=0).ok(202)
            until(lambda one=one: xid in (client.get(one)["reason"] or ""))
        client.rollback(unwanted).ok()
        client.commit(elsewhere).ok()
        assert held(engine, table) == {(1, 1): 3, **old(3)}
        assert client.get(xid)["state"] == "Committing"
    client.commit(xid).ok()
    client.commit(later).ok()
    assert held(engine, table) == {(1, 1): 3, (1, 2): 3, **old(3)}
    assert not list(engine.paths("t")[0].glob("2_*"))


def test_it_waits_for_a_commit_that_is_decided(engine, client):
    table = make(engine, "t")
    first = begin(client)
    client.write(first, insert(table), rows(1, 1)).ok()
    obstacle = engine.obstruct("t", client.get(first).json)
    client.commit(first).fails("BLOCKED")
    xid = staged(client, table, "1", rows(2, 1))
    client.commit(xid, wait_ms=0).ok(202)
    until(lambda: first in (client.get(xid)["reason"] or ""))
    obstacle.rmdir()
    until(lambda: client.commit(first).status == 200)
    client.commit(xid).ok()
    assert held(engine, table) == {(1, 2): 3, **old(2, 3)}


@pytest.mark.slow
def test_a_quorum_has_lost_the_old_rows(engine, client):
    """An emptied partition has no part that could show it."""
    here = make(engine, "t", "ReplicatedMergeTree")
    path = f"/days/{engine.name}/{engine.database}/t"
    there = engine.make("there", COLUMNS, f"ENGINE = ReplicatedMergeTree('{path}', 'r2') {LAYOUT}")
    engine.query(f"SYSTEM SYNC REPLICA {there}")
    for day, body, is_late in ((1, b"", False), (2, rows(1, 2), False), (3, b"", True)):
        engine.query(f"SYSTEM STOP REPLICATION QUEUES {there}")
        xid = begin(client, quorum=0 if is_late else 2)
        client.write(xid, insert(here), body, overwrite=day, allow_empty=1).ok()
        if is_late:
            client.commit(xid).ok()

        def commit(wait_ms, xid=xid):
            return client.request("POST", client.path(xid, "commit", quorum=2, wait_ms=wait_ms))

        until(lambda: "on 1 of 2 replicas" in (commit(300).ok(202)["reason"] or ""))
        assert (day, 0) in held(engine, there)
        engine.query(f"SYSTEM START REPLICATION QUEUES {there}")
        commit(None).ok()
        assert held(engine, there) == held(engine, here)
    assert held(engine, there) == {(2, 1): 3}


@pytest.mark.slow
@pytest.mark.both_pairs
def test_replaced_rows_need_no_quorum(engine, client):
    """The REPLACE is what another node's overwrite sends. The append's other day still needs its quorum."""
    here = make(engine, "t", "ReplicatedMergeTree", days=(3,))
    path = f"/days/{engine.name}/{engine.database}/t"
    there = engine.make("there", COLUMNS, f"ENGINE = ReplicatedMergeTree('{path}', 'r2') {LAYOUT}")
    new = make(engine, "new")
    engine.query(f"SYSTEM SYNC REPLICA {there}")
    engine.query(f"SYSTEM STOP FETCHES {there}")
    one, both = (begin(client, quorum=2) for _ in range(2))
    for xid, body in ((one, rows(1, 1)), (both, rows(2, 1, 2))):
        client.write(xid, insert(here), body).ok()
        waits(client, xid, "on 1 of 2 replicas")
    engine.query(f"ALTER TABLE {there} REPLACE PARTITION 1 FROM {new}")
    client.commit(one, wait_ms=30_000).ok()
    waits(client, both, "on 1 of 2 replicas")
    engine.query(f"SYSTEM START FETCHES {there}")
    client.commit(both, wait_ms=30_000).ok()
    assert held(engine, here) == held(engine, there) == {(2, 2): 3, **old(1, 3)}


def test_an_insert_of_the_old_rows_after_it(engine, client):
    """The table still knows their block, as after a direct REPLACE PARTITION. A token lets them in."""
    table = make(engine, "t", layout=f"{LAYOUT} SETTINGS non_replicated_deduplication_window = 100")
    client.commit(staged(client, table, "1")).ok()
    engine.query(insert(table), rows(0, 1, n=1), settings={"insert_deduplication_token": "again"})
    assert held(engine, table) == {(1, 0): 1, **old(2, 3)}


@pytest.mark.versions(since="25.8")
def test_a_replica_that_lags(engine, client):
    here = make(engine, "t", "ReplicatedMergeTree")
    path = f"/days/{engine.name}/{engine.database}/t"
    there = engine.make("there", COLUMNS, f"ENGINE = ReplicatedMergeTree('{path}', 'r2') {LAYOUT}")
    engine.query(f"SYSTEM STOP FETCHES {here}")
    engine.query(f"INSERT INTO {there} VALUES (9, 0, 0)")
    client.commit(staged(client, here, "all", rows(1, 1))).ok()
    engine.query(f"SYSTEM START FETCHES {here}")
    for table in (here, there):
        engine.query(f"SYSTEM SYNC REPLICA {table}")
        assert held(engine, table) == {(1, 1): 3}
