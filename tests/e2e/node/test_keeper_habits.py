# SPDX-License-Identifier: Apache-2.0
"""chxad on a store that answers as ClickHouse Keeper does: see tests/lib/like_keeper.py."""

import concurrent.futures
import math
import socket
import time

import pytest

import servers
from like_keeper import CHILDREN2, GET, LOGIN, MULTI, SYNC, LikeKeeper
from own_names import Names
from rest import Client, at_once, until

COLUMNS, DEFINITION = "n UInt64", "ENGINE = MergeTree ORDER BY n"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def keeper(lab):
    keeper = LikeKeeper(lab.zookeeper)
    yield keeper
    keeper.close()


@pytest.fixture
def store(keeper, home):
    return f"zookeeper:{keeper.address}/{home.name}"


@pytest.fixture
def node(engine, store, start_node):
    return start_node(engine, "zookeeper", store=store, session_timeout_ms=60_000)


@pytest.fixture
def other(lab, home, start_node):
    """A client of a second node, which is not behind the proxy."""
    store = f"zookeeper:{lab.zookeeper.address}/{home.name}"
    return Client(start_node(lab.beside("25.8"), "zookeeper", "n2", store=store).url)


@pytest.fixture
def spawn(engine, store, home):
    """Starts a node, and does not wait until it is ready."""
    node = servers.Chxad(home, "n1", store, engine.server)
    node.address = f"127.0.0.1:{servers.free_port()}"

    def spawn(login=None):
        if login:
            node.options["zookeeper_auth_file"] = path = home / "login"
            path.write_text(login)
            path.chmod(0o600)
        node.spawn()
        return node

    yield spawn
    assert node.stop() == 0, node.log_tail()


def wait_until_told(node, words):
    until(lambda: words in node.log_path.read_text(), node.log_tail)
    assert words in Client(node.url).request("GET", "/readyz").fails("NOT_READY").error["message"]


@pytest.mark.sample(1)
@pytest.mark.parametrize(
    "habit", ["failed_made", "failed_late", "straggling", "failed", pytest.param("vanished", marks=pytest.mark.slow)]
)
def test_a_change_of_leader_at_each_change(keeper, node, client, engine, table, habit):
    for state in (b"Initialized", b"Prepared", b"Committing", b"Committed"):
        keeper.plan(habit, MULTI, state)
    client.prepared("x", table, b"1\n")
    assert client.commit("x").ok()["state"] == "Committed"
    until(lambda: keeper.seen["answered twice"] == (0 if habit in ("failed", "vanished") else 4), keeper.seen)
    assert client.list(unfinished=1).ok()["transactions"] == []
    assert (engine.count(table), keeper.seen[habit], keeper.seen["session"]) == (1, 4, 1)


def test_a_change_that_was_not_found_is_never_made(keeper, engine, store, start_node):
    client = Client(start_node(engine, "zookeeper", store=store, store_timeout_ms=1000).url)
    keeper.late_s = 600
    keeper.plan("straggling", MULTI, b"latecomer", times=math.inf)
    keeper.plan("read_failed", GET, b"latecomer", times=math.inf)
    client.begin("latecomer").fails("STORE_UNKNOWN")
    assert "state" not in client.get("latecomer").fails("STORE_UNAVAILABLE").json
    keeper.plans = []
    until(lambda: client.get("latecomer").code == "TXN_NOT_FOUND")
    keeper.send_stragglers()
    until(lambda: keeper.seen["answered twice"] == keeper.seen["straggling"], keeper.seen)
    assert until(lambda: (answer := client.list(unfinished=1)).status == 200 and answer)["transactions"] == []


@pytest.mark.slow
def test_reads_that_overtake_cost_nothing(keeper, spawn, engine, table):
    keeper.chances = {"overtaken": 1}
    node = spawn()
    node.wait_up()
    client = Client(node.url)

    def work(number):
        for xid in (f"x{number}", f"y{number}"):
            client.prepared(xid, table, b"1\n", sink=f"s{number}", epoch=1)
            assert xid in [each["xid"] for each in client.list(unfinished=1).ok()["transactions"]]
            client.commit(xid, wait_ms=300_000).ok()
            assert client.get(xid).ok()["state"] == "Committed"

    at_once(4, work)
    assert (engine.count(table), keeper.seen["session"]) == (8, 1)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("habit", ["failed", "straggling"])
def test_no_read_follows_a_failed_sync(keeper, node, client, other, habit):
    keeper.lag_s = math.inf
    client.get("x").fails("TXN_NOT_FOUND")
    keeper.plan(habit, SYNC, times=math.inf)
    other.begin("x", sink="s", epoch=1).ok(201)
    other.commit("x").ok()
    for answer in (client.get("x"), client.commit("x"), client.list(), client.sink("s"), client.sinks()):
        answer.fails("STORE_UNAVAILABLE")
    keeper.plans = []
    until(lambda: keeper.seen["answered twice"] == keeper.seen["straggling"], keeper.seen)
    assert client.get("x").ok()["state"] == "Committed"
    assert keeper.seen["session"] == 1


def test_no_request_shares_a_read_from_before_it(keeper, node, client, other):
    keeper.late_s = 0.8
    keeper.plan("read_slow", GET, b"shared")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(client.get, "shared")
        until(lambda: keeper.seen["read_slow"], pause=0.01)
        other.begin("shared").ok(201)
        other.commit("shared").ok()
        for later in [pool.submit(ask, "shared") for ask in (client.get, client.commit)]:
            assert later.result().ok()["state"] == "Committed"


def test_an_owner_is_not_behind_another_node(keeper, node, client, other):
    client.begin("behind").ok(201)
    keeper.plan("failed_made", MULTI, b"Prepared")
    keeper.plan("read_parked", GET, b"behind")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        prepared = pool.submit(client.prepare, "behind")
        until(lambda: other.get("behind").ok()["state"] == "Prepared")
        assert client.get("behind").ok()["state"] == "Prepared"
        prepared.result().ok()


def test_a_read_without_an_answer_is_repeated(keeper, node, client):
    keeper.plan("read_parked", GET, b"parked")
    client.get("parked").fails("TXN_NOT_FOUND")
    assert (keeper.seen["read_parked"], keeper.seen["session"]) == (1, 1)


def test_a_start_through_a_change_of_leader(keeper, spawn):
    keeper.plan("failed", LOGIN)
    keeper.plan("read_failed", CHILDREN2)
    keeper.plan("failed_made", MULTI, b"nodes/n1")
    node = spawn("chxa:secret")
    node.wait_up()
    assert keeper.plans == []
    assert "zookeeper_auth_file" not in node.log_path.read_text()


def test_a_node_does_not_wait_for_its_own_old_lock(keeper, node, client, engine, table):
    client.prepared("x", table, b"1\n")
    keeper.cut()
    until(lambda: node.log_path.read_text().count('msg="recovered"') == 2, node.log_tail)
    assert [(each["epoch"], each["live"]) for each in client.request("GET", "/v1/nodes")["nodes"]] == [(2, True)]
    client.commit("x").ok()
    assert engine.count(table) == 1


def test_a_refused_password_is_named(keeper, spawn):
    node = spawn("chxa:with:colon")
    wait_until_told(node, "zookeeper_auth_file. ClickHouse Keeper allows no colon")
    time.sleep(1)
    assert keeper.seen["session"] <= 1 + (time.monotonic() - node.spawned) / 5
    assert "with:colon" not in node.log_path.read_text()


def test_the_memory_limit_is_named(keeper, engine, table, store, start_node):
    node = start_node(engine, "zookeeper", store=store, store_timeout_ms=2000)
    client = Client(node.url)
    client.prepared("x", table, b"1\n")
    keeper.is_full, since = True, time.monotonic()
    assert "max_memory_usage_soft_limit" in client.begin("y").fails("STORE_UNAVAILABLE").error["message"]
    wait_until_told(node, "max_memory_usage_soft_limit")
    assert [each["xid"] for each in client.list(unfinished=1).ok()["transactions"]] == ["x"]
    assert keeper.seen["full"] < 10 * (time.monotonic() - since)
    keeper.is_full = False
    until(lambda: client.request("GET", "/readyz").status == 200, node.log_tail)
    client.commit("x").ok()
    assert (engine.count(table), keeper.seen["session"]) == (1, 1)


@pytest.mark.parametrize(("state", "words"), [("is_full", "memory_usage_soft_limit"), ("is_leaderless", "no leader")])
def test_a_start_waits_and_says_why(keeper, spawn, state, words):
    setattr(keeper, state, True)
    node = spawn()
    wait_until_told(node, words)
    assert keeper.seen["full"] + keeper.seen["refused"] <= 2 + 4 * (time.monotonic() - node.spawned)
    setattr(keeper, state, False)
    node.wait_up()
    assert keeper.seen["session"] == 1


@pytest.mark.slow
def test_a_node_leaves_a_server_that_has_lost_the_others(keeper, lab, engine, home, start_node):
    second = LikeKeeper(lab.zookeeper)
    second.is_leaderless = True
    store = f"zookeeper:{keeper.address},{second.address}/{home.name}"
    node = start_node(engine, "zookeeper", store=store, session_timeout_ms=4000)
    keeper.is_leaderless, second.is_leaderless = True, False
    until(lambda: Client(node.url).list(unfinished=1).status == 200, node.log_tail)
    assert node.stop() == 0
    second.close()


@pytest.mark.slow
def test_a_node_that_only_reads_keeps_its_session(keeper, engine, store, start_node):
    client = Client(start_node(engine, "zookeeper", store=store, session_timeout_ms=4000).url)
    client.begin("x").ok(201)
    client.prepare("x").ok()
    for _ in range(50):
        client.get("x").ok()
        time.sleep(0.2)
    assert keeper.seen["session"] == 1


def test_a_server_gets_another_address(keeper, engine, home):
    names = Names(home / "names")
    names.point("keeper.test", "127.0.0.2")
    store = f"zookeeper:keeper.test:{keeper.port}/{home.name}"
    node = names.chxad(home, "n1", store, engine.server, {"session_timeout_ms": 90_000})
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.2", keeper.port))
        node.spawn()
        try:
            until(lambda: "does not answer" in node.log_path.read_text(), node.log_tail)
            names.point("keeper.test", "127.0.0.1")
            node.wait_up()
        finally:
            node.stop()
