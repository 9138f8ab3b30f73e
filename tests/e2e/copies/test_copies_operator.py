# SPDX-License-Identifier: Apache-2.0
"""A node that cannot become ready, and copies as fsck and restore see them."""

import pytest

import stored
from rest import until
from tool import Tool
from two_replicas import ROWS, Replicas, pair, rows  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def findings(machine):
    return machine.client.request("GET", "/v1/fsck").ok()["findings"]


@pytest.mark.slow
def test_a_node_without_its_clickhouse_steps_aside(start_machines):
    replicas = Replicas(start_machines(1, 2, commit_retry_ms=100, metrics_open="true"))
    owner, other = replicas[0], replicas[1]
    replicas.prepared("x")
    replicas.unlock(0)
    owner.node.spawn()
    until(lambda: "giving up the node's lock" in owner.node.log_tail(30))
    until(lambda: not owner.has_lock() and "n1" not in replicas.live_at(other))
    assert "ClickHouse" in owner.client.request("GET", "/readyz").fails("NOT_READY").error["message"]
    until(lambda: other.client.commit("x").status == 200)
    assert other.client.get("x")["ended_by_node"] == "n2" and not owner.has_lock()

    owner.server.spawn()
    owner.server.wait_up()
    owner.node.wait_up()
    replicas.has(ROWS, 0)
    replicas.is_clean(0, 1)


@pytest.mark.slow
def test_a_node_that_cannot_read_its_disk_steps_aside(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    pair.prepared("x")
    owner.client.written("open", pair.table, rows(ROWS))
    assert owner.node.stop() == 0
    journal = owner.engine.roots()[0] / "chxa" / "t-open" / "journal"
    text = journal.read_text()
    journal.unlink()
    journal.mkdir()
    owner.node.spawn()
    until(lambda: "giving up the node's lock" in owner.node.log_tail(30))
    until(lambda: not owner.has_lock() and "n1" not in pair.live_at(other))
    until(lambda: other.client.commit("x").status == 200)

    journal.with_name("mended").write_text(text)
    owner.node.freeze()  # it must not find the journal missing
    journal.rmdir()
    journal.with_name("mended").rename(journal)
    owner.node.thaw()
    owner.node.wait_up()
    owner.client.commit("open").ok()
    pair.has(2 * ROWS, 0)
    pair.is_clean(0, 1)


@pytest.mark.slow
def test_offers_and_covered_parts_are_no_finding(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    other.server.query(f"SYSTEM STOP FETCHES {pair.table}")
    copy = pair.prepared("x")["copy"]["id"]
    owner.client.commit("x").ok()
    journal = other.engine.roots()[0] / "chxa" / f"t-{copy}" / "journal"
    until(lambda: "\ndone " in journal.read_text(), "the view's part to be covered")
    pair.unlock(0)
    until(lambda: len(other.engine.detached("t_local")) == 2, "the offers")
    [finding] = findings(other)
    assert finding["kind"] == "missing_node" and "abandon" not in finding["mend"]


@pytest.mark.slow
def test_a_lost_copy_returns_only_by_force(pair):  # noqa: F811
    other = pair[1]
    copy = pair.prepared("x")["copy"]["id"]
    pair.unlock(0, disks=True)
    with stored.opened(other.node.store) as store:
        for path in (f"{store.base}/open/n1/x", store.path("x")):
            store.zk.delete(path, recursive=True)
    until(lambda: [finding["kind"] for finding in findings(other)] == ["set_aside"], lambda: findings(other))
    [finding], name, chxa = findings(other), f"t-{copy}", Tool(other.node.url)
    assert "a copy of transaction x" in finding["message"] and f"chxa restore --force {name}" in finding["mend"]

    other.client.request("POST", f"/v1/lost?name={name}&force=2").fails("INVALID_REQUEST")
    refused = other.client.request("POST", f"/v1/lost?name={name}").fails("WRONG_STATE")
    assert "a copy of transaction x" in refused.error["message"]
    chxa("restore", name, "--node", "n2", exit=5)
    assert f"{copy}:restored" in chxa("restore", "--force", name, "--node", "n2").out
    record = other.client.get(f"{copy}:restored").ok().json
    assert (record["state"], record["parent"], record["rows"]) == ("Prepared", None, ROWS)
    assert not {"copy_of", "copy", "picked", "ended_by_node"} & {name for name, value in record.items() if value}
    assert other.client.commit(record["xid"]).ok()["heuristic"] is None
    pair.has(ROWS, 1)
    until(lambda: other.engine.staged() == ["lost"], other.engine.staged)


@pytest.mark.slow
def test_the_copy_of_a_lost_owner_can_be_converted_after_an_alter(pair):  # noqa: F811
    other = pair[1]
    copy = pair.prepared("x")["copy"]["id"]
    pair.unlock(0, disks=True)
    other.engine.query(f"ALTER TABLE {pair.table} MODIFY COLUMN v Nullable(String)")
    assert "abandon the transaction" in other.client.commit("x").fails("BLOCKED").error["message"]

    chxa = Tool(other.node.url)
    (listed,) = chxa.json("list")["transactions"]
    assert listed["blocked"] and "abandon the transaction" in listed["why"], listed
    done = chxa("abandon", "x", "--reason", "lost", "--force")
    assert "the copy moves to lost/" in done.out + done.err
    until(lambda: any(f"restore --force t-{copy}" in finding["mend"] for finding in findings(other)))
    chxa("restore", "--force", f"t-{copy}", "--node", "n2")
    assert other.client.commit(f"{copy}:restored").ok()["converted_to"]
    assert pair.seen(1) == (ROWS,) * 3


@pytest.mark.slow
@pytest.mark.parametrize("cure", ["the change is undone", "the owner returns"])
def test_a_commit_that_is_blocked_at_a_stand_in_continues_by_itself(pair, cure):  # noqa: F811
    other, away = pair[1], pair.shards.table("away")
    pair.prepared("x")
    pair.prepared("y", ROWS)
    pair.unlock(0)
    other.engine.query(f"RENAME TABLE {pair.table} TO {away}")
    for xid in "xy":
        other.client.commit(xid).fails("BLOCKED")
    other.client.rollback("y").ok()
    if cure == "the owner returns":
        pair[0].start()
    else:
        other.engine.query(f"RENAME TABLE {away} TO {pair.table}")
    until(lambda: other.client.get("x")["state"] == "Committed", lambda: other.client.get("x"))
    assert not other.client.get("x")["blocked"]
    pair.has(ROWS, 0 if cure == "the owner returns" else 1)


@pytest.mark.slow
def test_a_copy_without_table_and_owner_is_set_aside_when_that_is_retired(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    owner.engine.query("SYSTEM STOP REPLICATED SENDS")
    copy = pair.prepared("x")["copy"]["id"]
    owner.client.commit("x").ok()
    other.engine.query(f"RENAME TABLE {pair.table} TO {pair.shards.table('other_name')}")
    pair.unlock(0, disks=True)
    until(lambda: "retire that node" in (other.client.get(copy)["reason"] or ""), seconds=150)
    assert other.engine.value(f"SELECT sum(n) FROM {pair.sums}") == str(ROWS)
    other.client.request("DELETE", "/v1/nodes?name=n1").ok()
    until(lambda: other.client.get(copy)["state"] == "Aborted", lambda: other.client.get(copy))
    assert f"lost/t-{copy}" in other.engine.staged()
