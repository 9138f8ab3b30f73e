# SPDX-License-Identifier: Apache-2.0
"""A prepare or a commit says which writes were answered, or how many. The transaction then has them, or is refused."""

import urllib.parse

import pytest

from days import insert
from rest import LENT_TABLES, read_response, until

COLUMNS = "k UInt64"
DEFINITION = "ENGINE = MergeTree ORDER BY k"


@pytest.fixture
def node(engine, store_name, start_node):
    return start_node(engine, store_name)


def write(client, xid, table, *keys):
    """Each write has the id of its key, and ten rows from ten times that key on."""
    return [client.write(xid, insert(table), body(key), f"w{key}").ok() for key in keys]


def body(key):
    return "".join(f"{10 * key + i}\n" for i in range(10)).encode()


def stored(engines, table):
    return sorted(int(row[0]) for engine in engines for row in engine.rows(f"SELECT k FROM {table}"))


def keys_of(*writes):
    return [int(key) for one in writes for key in body(one).split()]


def state(client, xid, verb, count, **parameters):
    return client.request("POST", client.path(xid, verb, **parameters), headers={"X-Chxa-Writes": str(count)})


def journal_of(engine, xid):
    return next(path for root in engine.roots() for path in root.glob(f"chxa/t-{xid}/journal"))


def test_a_disk_that_went_back_is_noticed(engine, table, node, client, xid):
    client.begin(xid).ok(201)
    write(client, xid, table, 1)
    journal = journal_of(engine, xid)
    snapshot = journal.read_bytes()
    write(client, xid, table, 2, 2)
    node.bury()
    journal.write_bytes(snapshot)
    node.start()
    assert (
        "has 1 writes, but its client got answers to 2"
        in client.prepare(xid, writes=2).fails("PARTS_LOST").error["message"]
    )
    assert "such as w2" in client.prepare(xid, writes=["w1", "w2"]).fails("PARTS_LOST").error["message"]
    state(client, xid, "prepare", 2).fails("PARTS_LOST")
    state(client, xid, "commit", 2).fails("PARTS_LOST")
    state(client, xid, "commit", 2, wait_ms=0).fails("PARTS_LOST")
    assert client.get(xid)["state"] == "Initialized"
    client.rollback(xid).ok()
    assert engine.count(table) == 0


@pytest.mark.slow
@pytest.mark.parametrize("goes_back", [False, True])
def test_a_node_that_was_stopped_notices_it_by_itself(engine, table, node, client, xid, goes_back):
    client.begin(xid).ok(201)
    write(client, xid, table, 1)
    journal = journal_of(engine, xid)
    snapshot = journal.read_bytes()
    write(client, xid, table, 2)
    assert node.stop() == 0
    if goes_back:
        journal.write_bytes(snapshot)
    node.start()
    if goes_back:
        assert "disk has gone back" in client.prepare(xid).fails("ROLLBACK_ONLY").error["message"]
        assert "has lost writes" in node.log_tail()
    getattr(client, "rollback" if goes_back else "commit")(xid).ok()
    assert stored([engine], table) == ([] if goes_back else keys_of(1, 2))


@pytest.mark.parametrize("batch", [False, True])
def test_a_count_is_a_lower_bound_on_different_writes(engine, table, client, xid, batch):
    client.begin(xid, batch=batch).ok(201)
    write(client, xid, table, 1, 2, 2)
    other = client.write(xid, f"INSERT INTO {table} (k) FORMAT TabSeparated", body(3)).ok()
    assert other.json.get("batched", False) == batch
    until(lambda: client.get(xid)["writes"])
    state(client, xid, "commit", 4).fails("PARTS_LOST")
    state(client, xid, "prepare", 3).ok()
    state(client, xid, "commit", 2).ok()
    state(client, xid, "commit", 3).ok()
    assert stored([engine], table) == keys_of(1, 2, 3)


def test_what_is_no_count_and_no_list_is_refused(client, xid):
    client.begin(xid, batch=True).ok(201)
    for writes in (-1, 1.5, "a", None, [1], ["a b"], {"a": 1}):
        assert "writes must be" in client.prepare(xid, writes=writes).fails("INVALID_REQUEST").error["message"]
    for count in ("-1", "x", "1.0"):
        state(client, xid, "commit", count).fails("INVALID_REQUEST")
    assert "give their number" in client.prepare(xid, writes=[]).fails("INVALID_REQUEST").error["message"]


def test_a_list_keeps_exactly_its_writes(engine, table, node, client, xid):
    behind = engine.make("behind", COLUMNS, DEFINITION)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {behind} AS SELECT k FROM {table}")
    client.begin(xid).ok(201)
    write(client, xid, table, 1, 2, 3)
    client.prepare(xid, writes=["w2", "w9", *(f"more{i}" for i in range(50000))]).fails("PARTS_LOST")
    with client.raw() as hanging:
        target = client.path(xid, "writes") + "?" + urllib.parse.urlencode({"query": insert(table)})
        hanging.sendall(f"POST {target} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 99\r\n\r\n7\n".encode())
        until(lambda: client.metrics(LENT_TABLES) == [1])
        assert client.prepare(xid, writes=["w2", "w3"]).ok()["rows"] == 20
        read_response(hanging).fails("WRONG_STATE")
    node.bury()
    node.start()
    assert client.prepare(xid, writes=["w3", "w2"]).ok()["replay"]
    client.prepare(xid, writes=["w2"]).fails("PARTS_LOST")
    client.prepare(xid, writes=["w1", "w2", "w3"]).fails("PARTS_LOST")
    state(client, xid, "commit", 3).fails("PARTS_LOST")
    for _ in ("Prepared", "Committed"):
        client.write(xid, insert(table), body(1), "w1").fails("WRONG_STATE")
        assert write(client, xid, table, 2)[0]["replay"]
        assert [entry["write_id"] for entry in client.get(xid)["writes"]] == ["w2", "w2", "w3", "w3"]
        assert client.commit(xid).ok()["rows"] == 20
    assert stored([engine], table) == stored([engine], behind) == keys_of(2, 3)
    assert client.request("GET", "/v1/fsck").ok()["findings"] == []


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_after_a_failed_prepare_with_a_list_only_that_list_will_do(engine, table, node, client, xid):
    client.begin(xid).ok(201)
    write(client, xid, table, 1, 2)
    engine.query(f"RENAME TABLE {table} TO {engine.table('away')}")
    client.prepare(xid, writes=["w2"]).fails("SCHEMA_CHANGED")
    engine.query(f"RENAME TABLE {engine.table('away')} TO {table}")
    client.write(xid, insert(table), body(1), "w1").fails("WRONG_STATE")
    for _ in ("in this process", "in the next"):
        client.prepare(xid).fails("PARTS_LOST")
        client.commit(xid).fails("PARTS_LOST")
        client.prepare(xid, writes=["w1", "w2"]).fails("PARTS_LOST")
        node.bury()
        node.start()
    client.prepare(xid, writes=["w2"]).ok()
    client.commit(xid).ok()
    assert stored([engine], table) == keys_of(2)


@pytest.mark.parametrize("kept", [(1, 3), ()])
@pytest.mark.sample(1)
def test_a_list_holds_on_every_shard(shards, xid, kept):
    table, client = shards.make("t", COLUMNS), shards.client
    client.begin(xid).ok(201)
    write(client, xid, table, 1, 2, 3)
    assert client.prepare(xid, writes=[f"w{key}" for key in kept]).ok()["rows"] == 10 * len(kept)
    client.commit(xid).ok()
    assert stored(shards.engines, shards.table("t_local")) == keys_of(*kept)
    until(lambda: not shards.staged(), shards.staged)
