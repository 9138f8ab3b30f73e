# SPDX-License-Identifier: Apache-2.0
"""With a quorum, a commit succeeds only when that many replicas have the rows."""
import json
import shutil

import pytest

from replicas import COLUMNS, DEFINITION, INSERT, ROW, TwoReplicas, waits
from rest import Client, until


@pytest.fixture
def pair(engine):
    return TwoReplicas(engine)


def commit(client, xid, **parameters):
    return client.request("POST", client.path(xid, "commit", **parameters))


def test_the_begin_records_it(node, client, xid):
    for wrong in (-1, 1001, 1.5, "2", None, True):
        client.begin(xid, quorum=wrong).fails("INVALID_REQUEST")
    assert client.begin(xid, quorum=2).ok(201)["quorum"] == 2
    node.stop()
    node.start()
    assert client.begin(xid, quorum=2).ok()["quorum"] == 2
    client.begin(xid, quorum=3).fails("WRONG_STATE")
    assert client.begin(f"{xid}:none").ok(201)["quorum"] == 0


# ---- waiting ----


@pytest.mark.parametrize(
    "statement, settings",
    [
        (INSERT, {"insert_quorum": 2}),
        ("INSERT INTO {} SELECT toDate('2024-01-01'), 1 SETTINGS insert_quorum = 2", {}),
        ("INSERT INTO {} SETTINGS insert_quorum = '2' FORMAT CSV", {"insert_quorum": 0}),
        (INSERT, {"insert_quorum": "auto"}),
    ],
    ids=["url", "query", "statement", "auto"],
)
@pytest.mark.sample(1)
def test_insert_quorum(engine, client, pair, xid, statement, settings):
    if engine.is_old and ("'2'" in statement or "auto" in settings.values()):
        pytest.skip("18.16 has neither SETTINGS before FORMAT nor 'auto'")
    client.begin(xid).ok(201)
    client.write(xid, statement.format(pair.here), b"" if "SELECT" in statement else ROW, **settings).ok()
    pair.holds_up(client, xid)


def test_a_statement_may_turn_it_off(only_26, client, pair, xid):
    client.begin(xid).ok(201)
    client.write(xid, f"INSERT INTO {pair.here} SETTINGS insert_quorum = 0 FORMAT CSV", ROW, insert_quorum=2).ok()
    client.commit(xid).ok()


@pytest.mark.parametrize("batch", [False, True])
def test_quorum_of_the_begin(client, pair, xid, batch):
    client.prepared(xid, INSERT.format(pair.here), ROW, quorum=2, batch=batch)
    pair.holds_up(client, xid)


@pytest.mark.slow
@pytest.mark.parametrize("verb", ["written", "prepared"])
def test_quorum_of_the_commit(client, pair, xid, verb):
    getattr(client, verb)(xid, INSERT.format(pair.here), ROW)
    commit(client, xid, quorum=1001).fails("INVALID_REQUEST")
    assert "only 2 replicas" in commit(client, xid, quorum=3).fails("SETTING_REFUSED").error["message"]
    assert client.get(xid)["state"] != "Committing"
    commit(client, xid, quorum=2, wait_ms=0).ok(202)
    pair.holds_up(client, xid)
    assert commit(client, xid, quorum=2).ok()["quorum"] == 2


def test_a_quorum_after_the_commit(client, pair, xid):
    client.written(xid, INSERT.format(pair.here), ROW)
    client.commit(xid).ok()
    answer = commit(client, xid, quorum=2, wait_ms=200).ok(202)
    assert "on 1 of 2 replicas" in answer["reason"]
    pair.fetch()
    assert commit(client, xid, quorum=2).ok()["replay"]
    assert pair.engine.count(pair.there) == 1


def test_behind_a_view(engine, client, pair, xid):
    source = engine.make("source", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {pair.here} AS SELECT * FROM {source}")
    client.begin(xid).ok(201)
    client.write(xid, INSERT.format(source), ROW, insert_quorum=2).ok()
    pair.holds_up(client, xid)


def test_old_syntax(only_18, engine, client, xid):
    pair = TwoReplicas(engine, "ENGINE = ReplicatedMergeTree({}, d, k, 8192)")
    client.written(xid, INSERT.format(pair.here), ROW, quorum=2)
    pair.holds_up(client, xid)


def test_other_parts_do_not_count(engine, client, pair, xid):
    """The other replica has earlier and later parts of the partition."""
    engine.query(INSERT.format(pair.there), b"2024-01-01,7\n")
    client.written(xid, INSERT.format(pair.here), ROW, quorum=2)
    waits(client, xid)
    engine.query(INSERT.format(pair.there), b"2024-01-01,8\n")
    client.commit(xid, wait_ms=300).ok(202)
    pair.fetch()
    client.commit(xid).ok()


def test_restarts(engine, start_node, xid):
    """One before the prepare, and one in the wait, after the parts were merged into another."""
    eager = " SETTINGS old_parts_lifetime = 0, cleanup_delay_period = 1, cleanup_delay_period_random_add = 0"
    eager += "" if engine.is_old else ", max_cleanup_delay_period = 1"
    pair, node = TwoReplicas(engine, DEFINITION + eager), start_node(engine, "sqlite")
    client = Client(node.url)
    client.begin(xid).ok(201)
    for _ in range(2):
        client.write(xid, INSERT.format(pair.here), ROW, insert_quorum=2).ok()
    node.kill()
    node.start()
    waits(client, xid)
    node.kill()
    unwaited = {"replication_alter_partitions_sync": 0}
    engine.query(f"OPTIMIZE TABLE {pair.here} PARTITION 202401 FINAL", settings=unwaited)
    until(lambda: len(list(engine.paths("here")[0].glob("202401_*"))) == 1)
    node.start()
    pair.holds_up(client, xid, rows=2)


def test_a_sink_recovers(node, client, pair, xid):
    client.prepared(xid, INSERT.format(pair.here), ROW, quorum=2, sink="s", epoch=1, meta={"offset": 5})
    assert client.recover("s", 2, [xid], wait_ms=0).json["complete"] is False
    waits(client, xid)
    node.stop()
    node.start()
    assert client.recover("s", 3, wait_ms=300).json["complete"] is False
    assert client.sink("s").ok()["checkpoint"] is None
    pair.fetch()
    assert client.recover("s", 3).ok()["complete"]
    assert client.sink("s").ok()["checkpoint"]["meta"] == {"offset": 5}
    assert pair.engine.count(pair.there) == 1


def says(client, xid, words):
    until(lambda: words in (client.commit(xid, wait_ms=100).ok(202)["reason"] or ""))


@pytest.mark.parametrize("verb", ["DROP", "DETACH"])
@pytest.mark.sample(1)
def test_rows_that_leave_are_no_quorum(engine, client, pair, xid, verb):
    client.written(xid, INSERT.format(pair.here), ROW, quorum=2)
    waits(client, xid)
    engine.query(f"ALTER TABLE {pair.here} {verb} PARTITION 202401")
    says(client, xid, "rows have left the table")
    waiver = json.dumps({"action": "waive_quorum", "reason": "on purpose"})
    assert "rows have left" in client.request("POST", client.path(xid, "resolve"), waiver).ok()["reason"]


@pytest.mark.parametrize("restart", [False, True])
@pytest.mark.sample(1)
def test_a_lost_part_is_no_quorum(engine, start_node, pair, xid, restart):
    """Newer servers put an empty part in its place. The partition's other part reaches the quorum."""
    node = start_node(engine, "sqlite")
    client = Client(node.url)
    engine.query(f"INSERT INTO {pair.here} SELECT toDate('2024-01-01'), toUInt32(number) FROM numbers(100)")
    engine.query(f"SYSTEM STOP MERGES {pair.here}")
    client.written(xid, INSERT.format(pair.here), ROW, quorum=2)
    waits(client, xid)
    if restart:
        node.kill()
    folder = engine.paths("here")[0]
    engine.query(f"DETACH TABLE {pair.here}")
    shutil.rmtree(folder / "202401_1_1_0")
    engine.query(f"ATTACH TABLE {pair.here}")
    pair.fetch()
    until(lambda: engine.count(pair.there) == 100)
    if restart:
        node.start()
    says(client, xid, "rows have left the table")
    name = client.get(xid)["writes"][0]["parts"][0]["name"]
    (staged,) = (engine.server.folder / "data" / "chxa" / f"t-{xid}").glob("[0-9]*")
    rescue = engine.make("rescue", COLUMNS, "ENGINE = MergeTree PARTITION BY toYYYYMM(d) ORDER BY k")
    shutil.copytree(staged, engine.paths("rescue")[0] / "detached" / name)
    engine.query(f"ALTER TABLE {rescue} ATTACH PART '{name}'")
    assert engine.count(rescue) == 1


def test_rows_that_expire_at_once(only_26, engine, client, xid):
    expiring = " TTL d + INTERVAL 1 DAY SETTINGS remove_empty_parts = 0, old_parts_lifetime = 480"
    pair = TwoReplicas(engine, DEFINITION + expiring)
    client.written(xid, INSERT.format(pair.here), ROW, quorum=2)
    waits(client, xid)
    until(lambda: engine.count(pair.here) == 0)
    pair.fetch()
    client.commit(xid, wait_ms=30000).ok()


def test_the_table_goes_away(engine, client, pair, xid):
    client.written(xid, INSERT.format(pair.here), ROW, quorum=2)
    waits(client, xid)
    engine.query(f"DETACH TABLE {pair.here}")
    says(client, xid, "dropped or detached")
    engine.query(f"ATTACH TABLE {pair.here}")
    waits(client, xid)
    engine.query(f"RENAME TABLE {pair.here} TO {engine.table('renamed')}")
    pair.fetch()
    client.commit(xid, wait_ms=30000).ok()


def test_a_frozen_clickhouse_does_not_hold_the_request(engine, client, pair, xid):
    client.prepared(xid, INSERT.format(pair.here), ROW)
    engine.server.freeze()
    try:
        answer = commit(client, xid, quorum=2, wait_ms=200)
    finally:
        engine.server.thaw()
    assert "within wait_ms" in answer.fails("CLICKHOUSE_UNAVAILABLE").error["message"]
    client.rollback(xid).ok()


def test_an_operator_waives_it(client, pair, xid):
    def waive(**fields):
        return client.request("POST", client.path(xid, "resolve"), json.dumps({"action": "waive_quorum", **fields}))

    client.prepared(xid, INSERT.format(pair.here), ROW, quorum=2)
    waive(reason="too early").fails("WRONG_STATE")
    waits(client, xid)
    waive().fails("INVALID_REQUEST")
    answer = waive(reason="b is gone").ok()
    assert answer["state"] == "Committed"
    assert "waived the quorum (b is gone)" in answer["reason"]
    commit(client, xid, quorum=2).ok()


# ---- refusals ----


@pytest.mark.both_pairs
def test_what_cannot_be_reached(engine, client, pair, xid):
    plain = engine.make("plain", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    client.begin(xid, quorum=2).ok(201)
    assert "not replicated" in client.write(xid, INSERT.format(plain), ROW).fails("SETTING_REFUSED").error["message"]
    refused = client.write(xid, INSERT.format(pair.here), ROW, insert_quorum=3).fails("SETTING_REFUSED")
    assert "only 2 replicas" in refused.error["message"]
    engine.query(f"DETACH TABLE {pair.there}")
    assert "1 of the 2 replicas" in client.write(xid, INSERT.format(pair.here), ROW).fails("BUSY").error["message"]
    client.begin(f"{xid}:own").ok(201)
    for quorum in [2] if engine.is_old else [2, "auto"]:
        client.write(f"{xid}:own", INSERT.format(pair.here), ROW, insert_quorum=quorum).fails("BUSY")
    engine.query(f"ATTACH TABLE {pair.there}")
    assert client.get(xid)["writes"] == []


def test_a_plain_table_ignores_insert_quorum(engine, client, xid):
    plain = engine.make("plain", COLUMNS, "ENGINE = MergeTree ORDER BY k")
    client.begin(xid).ok(201)
    client.write(xid, INSERT.format(plain), ROW, insert_quorum=2).ok()
    commit(client, xid, quorum=2).fails("SETTING_REFUSED")
    client.commit(xid).ok()


def test_only_parallel_quorums(only_26, client, pair, xid):
    client.begin(xid).ok(201)
    refused = client.write(xid, INSERT.format(pair.here), ROW, insert_quorum=2, insert_quorum_parallel=0)
    assert "insert_quorum_parallel" in refused.fails("SETTING_REFUSED").error["message"]
    stated = f"INSERT INTO {pair.here} SETTINGS insert_quorum_parallel = false FORMAT CSV"
    client.write(xid, stated, ROW, insert_quorum=2).fails("SETTING_REFUSED")
    client.write(xid, stated, ROW).ok()
