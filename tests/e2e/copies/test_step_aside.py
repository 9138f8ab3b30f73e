# SPDX-License-Identifier: Apache-2.0
"""A node whose ClickHouse is dead or frozen lets the others stand in."""

import concurrent.futures
import contextlib
import signal

import pytest

from rest import Client, at_once, until
from servers import ClickHouseError
from two_replicas import ROWS, Replicas, rows

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
FAULTS = [pytest.param("dead", marks=pytest.mark.slow), "frozen"]
ADMIN = {"X-ClickHouse-User": "admin"}


def start(start_machines, **options):
    return Replicas(start_machines(1, 2, commit_retry_ms=100, session_timeout_ms=4000, metrics_open="true", **options))


def fail(machine, fault):
    if fault == "dead":
        machine.server.kill()
    else:
        machine.server.freeze()


def mend(machine, fault):
    if fault == "dead":
        machine.shards.clickhouses.start()
    else:
        machine.server.thaw()
    machine.node.wait_up()


@contextlib.contextmanager
def out_of_memory(machine):
    """Only the smallest queries succeed. Afterwards, ClickHouse is killed and started again."""
    config = machine.server.folder / "config.xml"
    before = config.read_text()
    limit = "<max_server_memory_usage>1</max_server_memory_usage>"
    config.write_text(before.replace("</clickhouse>", f"{limit}</clickhouse>"))
    try:
        with contextlib.suppress(ClickHouseError):
            machine.server.query("SYSTEM RELOAD CONFIG")
        yield
    finally:
        machine.server.kill()
        config.write_text(before)
        mend(machine, "dead")


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_others_stand_in_for_any_user(start_machines, fault):
    replicas = start(start_machines)
    owner, other = replicas[0], replicas[1]
    for number, xid in enumerate(("asked", "operators", "redirected")):
        replicas.prepared(xid, number * ROWS)
    replicas.prepared("sinks", 3 * ROWS, sink="job", epoch=1)
    replicas.prepared("alone", 4 * ROWS, copies=1)
    owner.client.begin("open", copies=2).ok(201)
    fail(owner, fault)

    asked, written = at_once(
        2,
        lambda number: owner.client.write("open", f"INSERT INTO {replicas.table} FORMAT TSV", rows(900))
        if number
        else owner.client.commit("asked", wait_ms=0),
    )
    asked.ok(202)
    assert written.error["retryable"], written
    until(lambda: "n1" not in replicas.live_at(other))
    assert "stepped aside" in owner.client.begin("new").fails("NOT_READY").error["message"]
    owner.client.request("GET", "/readyz").fails("NOT_READY")
    owner.client.request("GET", "/healthz").ok()
    assert owner.client.metrics("ready") + owner.client.metrics("clickhouse_up") == [0, 0]

    until(lambda: other.client.get("asked")["state"] == "Committed", lambda: other.client.get("asked"))
    assert Client(other.node.url, headers=ADMIN).commit("operators").ok()["ended_by_node"] == "n2"
    until(lambda: owner.client.commit("redirected").status == 307)
    redirect = owner.client.commit("redirected").ok(307)
    assert [redirect[field] for field in ("xid", "owner", "owner_url")] == ["redirected", "n2", other.node.url]
    until(lambda: Client(owner.node.url, follow=True, headers=ADMIN).commit("redirected").status == 200)
    assert other.client.recover("job", 2, commit=["sinks"]).ok()["complete"]
    other.client.rollback("open").ok()
    Client(other.node.url, follow=True).commit("alone").fails("NOT_READY")
    assert replicas.seen(1) == (4 * ROWS,) * 3

    mend(owner, fault)
    until(lambda: owner.client.commit("alone").status == 200)
    for place in range(2):
        replicas.has(5 * ROWS, place)
    replicas.is_clean(0, 1)


@pytest.mark.slow
def test_a_commit_that_the_copy_has_made_waits_for_nothing(start_machines):
    """The owner keeps its lock, for its ClickHouse answers the health checks."""
    replicas = start(start_machines)
    owner = replicas[0]
    replicas.prepared("x")
    # The commit must now describe the table anew, which takes more memory than its usual check.
    owner.server.query(f"ALTER TABLE {replicas.table} MODIFY COMMENT 'changed'")
    with out_of_memory(owner):
        record = until(lambda: (answer := owner.client.commit("x")).status == 200 and answer.json)
        assert (record["picked"], record["reason"]) == ("unsent", None)
    replicas.has(ROWS, 0)


@pytest.mark.slow
def test_a_commit_that_an_overloaded_owner_has_decided_ends_after_its_restart(start_machines):
    replicas = start(start_machines)
    owner = replicas[0]
    replicas.prepared("x")
    with out_of_memory(owner):
        until(lambda: owner.client.commit("x", wait_ms=6000).status in (200, 202))
    until(lambda: owner.client.commit("x").status == 200)
    replicas.has(ROWS, 1)
    replicas.has(ROWS, 0)


@pytest.mark.slow
def test_slow_statements_on_all_connections_are_no_silence(start_machines):
    replicas = start(start_machines, clickhouse_connections_max=2)
    owner = replicas[0]
    slow = f"INSERT INTO {replicas.table} SELECT number + sleepEachRow(1), '' FROM numbers(9) SETTINGS max_block_size=1"
    for number in range(2):
        owner.client.begin(f"x{number}").ok(201)
    at_once(2, lambda number: owner.client.write(f"x{number}", slow).ok())
    assert "giving up" not in owner.node.log_tail(200)


@pytest.mark.slow
def test_the_last_node_keeps_its_lock(start_machines):
    replicas = start(start_machines, clickhouse_down_ms=7000)
    owner = replicas[0]
    replicas.prepared("x")
    replicas[1].node.bury()
    fail(owner, "dead")
    until(lambda: owner.client.request("GET", "/readyz").status == 503)
    assert owner.has_lock() and owner.client.get("x").ok()["state"] == "Prepared"


@pytest.mark.slow
def test_a_node_that_stops_with_its_clickhouse_does_not_wait_for_a_quorum(start_machines):
    replicas = start(start_machines, stop_timeout_ms=600_000)
    owner, other = replicas[0], replicas[1]
    other.engine.query(f"SYSTEM STOP FETCHES {replicas.table}")
    replicas.prepared("x", quorum=2)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        answer = pool.submit(owner.client.commit, "x", wait_ms=300_000)
        until(lambda: "quorum" in (owner.client.get("x")["reason"] or ""))
        owner.node.process.send_signal(signal.SIGTERM)
        owner.server.kill()
        assert answer.result(60).ok(202)["state"] == "Committing"
    assert owner.node.process.wait(60) == 0 and not owner.has_lock()
