# SPDX-License-Identifier: Apache-2.0
"""The store stays small, and its upkeep costs by what it changes."""

import json
import re

import pytest

import stored
import versions
from kazoo.exceptions import NoAuthError
from old_data import listed
from rest import Client, at_once, until

COLUMNS = "n UInt64"
DEFINITION = "ENGINE = MergeTree ORDER BY n"
zookeeper = pytest.mark.parametrize("engine_name", ["18.16", "25.8"])


def metric(client, pattern):
    found = re.search(rf"^chxa_{pattern} (\S+)$", client.request("GET", "/metrics").body.decode(), re.M)
    return float(found[1]) if found else 0


def begin_checkpointed(client, xid, sink="job"):
    body = json.dumps({"sink": sink, "epoch": 1}).encode()
    return client.request("PUT", client.path(xid), body, {"X-Chxa-Retention": "checkpoint"})


@pytest.mark.parametrize("checkpointed", [False, True])
@pytest.mark.parametrize("end", ["commit", "rollback"])
@pytest.mark.sample(2)
def test_a_finished_record_is_small(end, checkpointed, engine, node, client):
    columns = ", ".join(f"a_rather_long_name_{i} Nullable(String)" for i in range(105))
    table = engine.make("wide", f"n UInt64, {columns}", "ENGINE = MergeTree PARTITION BY n ORDER BY n")
    statement, rows = f"INSERT INTO {table} (n) FORMAT TSV", "".join(f"{n}\n" for n in range(10)).encode()
    if checkpointed:
        begin_checkpointed(client, "job.3:42", "job.3").ok(201)
    else:
        client.begin("job.3:42", sink="job.3", epoch=1).ok(201)
    client.write("job.3:42", statement, rows, "w").ok()
    before = client.prepare("job.3:42").ok().json
    parts = client.get("job.3:42").ok()["writes"][0]["parts"]
    getattr(client, end)("job.3:42").ok()
    with stored.opened(node.store) as store:
        assert store.bytes_of("job.3:42") <= 1024 + (0 if checkpointed else 20 * len(parts))
    node.stop()
    node.start()
    after = client.get("job.3:42").ok()
    assert all(after[name] == before[name] for name in ("rows", "bytes", "parts", "tables"))
    assert [(write["write_id"], write["rows"], write["part_count"]) for write in after["writes"]] == [("w", 10, 10)]
    assert len(parts) == 10 and after["writes"][0]["parts"] == ([] if checkpointed else parts)
    if end == "commit":
        replay = client.write("job.3:42", statement, rows, "w").ok()
        assert (replay["replay"], replay["parts"]) == (True, 10)
        client.write("job.3:42", statement, b"1\n", "w").fails("WRITE_ID_REUSED")


def test_a_finished_record_lists_parts_with_dates_in_their_names(only_18, engine, start_node, xid):
    table = engine.make("old", "d Date, n UInt8", "ENGINE = MergeTree(d, n, 8192)")
    client = Client(start_node(engine, "sqlite").url)
    client.prepared(xid, table, b"2024-01-02\t1\n2024-01-09\t2\n2024-03-01\t3\n")
    writes = client.get(xid).ok()["writes"]
    client.commit(xid).ok()
    assert writes[0]["parts"][0]["name"].startswith("20240102_20240109_")
    assert client.get(xid).ok()["writes"] == writes


@pytest.mark.slow
def test_a_sink_lets_go_of_what_its_checkpoint_answers_for(engine, table, store_name, start_node):
    node = start_node(engine, store_name, sink_retention_ms=1000)
    client = Client(node.url)
    client.request("PUT", client.path("x"), None, {"X-Chxa-Retention": "checkpoint"}).fails("INVALID_REQUEST")
    history = client.get("x").json["history_starts_ms"]
    client.written("plain", table, b"1\n")
    client.written("of-another-client", table, b"1\n", sink="other", epoch=1)
    for xid in ("taken-back", "waits", "never-prepared", "committed"):
        begin_checkpointed(client, xid).ok(201)
        client.write(xid, f"INSERT INTO {table} FORMAT TSV", b"1\n").ok()
    for xid in ("taken-back", "waits"):
        client.prepare(xid).ok()
    for xid in ("taken-back", "never-prepared"):
        client.rollback(xid).ok()
    for xid in ("plain", "of-another-client", "committed"):
        client.commit(xid).ok()

    until(lambda: len(listed(client)) <= 4, client.list)
    until(lambda: metric(client, rf'store_records{{store="{store_name}"}}') == 4, client.list)
    assert sorted(listed(client)) == ["of-another-client", "plain", "taken-back", "waits"]
    gone = client.request("GET", client.path("committed", sink="job")).fails("TXN_NOT_FOUND")
    assert (gone["sink"]["checkpoint"]["xid"], gone["history_starts_ms"]) == ("committed", history)


@pytest.mark.slow
@zookeeper
def test_nothing_stays_of_an_expired_record(engine, table, start_node):
    node = start_node(engine, "zookeeper", retention_ms=4000, sink_retention_ms=1000)
    client = Client(node.url)
    client.written("txn-plain", table, b"1\n")
    begin_checkpointed(client, "txn-of-sink").ok(201)
    client.begin("txn-removed-by-an-older-node").ok(201)
    for xid in ("txn-plain", "txn-of-sink"):
        client.commit(xid).ok()
    client.forget_sink("job").ok()
    with stored.opened(node.store) as store:
        client.commit("txn-removed-by-an-older-node").ok()
        store.zk.delete(store.path("txn-removed-by-an-older-node"))
        until(lambda: not any("txn-" in path or "by-sink/" in path for path in store.dump()), store.dump)


@zookeeper
@pytest.mark.slow
def test_upkeep_reads_only_what_it_needs(engine, start_node):
    """A record that is read counts as a request in ZooKeeper's statistics of the node's session."""
    versions.skip_if_binary("ZooKeeper")
    node = start_node(engine, "zookeeper", sink_retention_ms=1000)
    client = Client(node.url)

    def fill(thread):
        for number in range(150):
            client.begin(f"open:{thread}:{number}", sink=f"other.{thread}", epoch=1).ok(201)
            client.begin(f"done:{thread}:{number}").ok(201)
            client.commit(f"done:{thread}:{number}").ok()

    at_once(4, fill)
    with stored.opened(node.store) as store:
        session = store.zk.exists(f"{store.base}/nodes/n1").ephemeralOwner

        def requests():
            return int(re.search(rf"recved=(\d+),[^\n]*sid={session:#x}", store.zk.command(b"cons"))[1])

        def rounds():
            return metric(client, r'store_operations_total{kind="count",result="ok"}')

        before, first = requests(), rounds()
        for _ in range(5):
            assert client.recover("mine", 1).ok()["complete"]
        until(lambda: rounds() >= first + 2)
        used = requests() - before
        # The count of each round asks the 256 buckets.
        assert used - 256 * (rounds() - first + 1) < 200


@zookeeper
def test_the_password_protects_no_parent(lab, engine, home, start_node):
    """ClickHouse may keep its own znodes beside the store's."""
    auth = home / "auth"
    auth.write_text("chxa:secret\n")
    auth.chmod(0o600)
    uri = f"zookeeper:{lab.zookeeper.address}/{home.name}/clickhouse/chxa"
    start_node(engine, "zookeeper", store=uri, zookeeper_auth_file=auth)
    engine.make("r", COLUMNS, f"ENGINE = ReplicatedMergeTree('/{home.name}/clickhouse/tables/r', 'a') ORDER BY n")
    with stored.opened(uri) as store, pytest.raises(NoAuthError):
        store.zk.get_children(f"/{home.name}/clickhouse/chxa")
