# SPDX-License-Identifier: Apache-2.0
"""A node or a ClickHouse gets a new address under its old name, and an error tells of each node that was tried."""

import pytest

import servers
from own_names import Names
from proxy import Proxy
from rest import until
from two_replicas import ROWS, Replicas, rows

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

OLD, NEW = "127.0.0.2", "127.0.0.3"
SOON_SECONDS = 40  # libcurl by itself keeps an address for 60, and a busy connection for ever


@pytest.fixture
def names(home):
    names = Names(home / "names")
    names.point("pod.test", OLD)
    return names


@pytest.fixture
def start_proxy():
    started = []

    def start(*arguments, **options):
        started.append(Proxy(*arguments, **options))
        return started[-1]

    yield start
    for proxy in started:
        proxy.stop()


def message(answer, code="MEMBER_UNAVAILABLE"):
    return answer.fails(code).error["message"]


@pytest.mark.slow
@pytest.mark.parametrize("old_address", ["closed", "taken by another node"])
def test_a_peer_moves(start_machines, names, start_proxy, old_address):
    port = servers.free_port()
    second = {"listen": f"{OLD}:{port}", "advertise": f"http://pod.test:{port}"}
    pair = Replicas(start_machines(kind=names.chxad, each={1: second}, forward="true"))
    client, moved = pair[0].client, pair[1].node
    pair[1].client.prepared("theirs", pair.table, rows(ROWS))
    assert moved.stop() == 0
    moved.options["listen"] = f"{NEW}:{port}"
    moved.start()
    until(lambda: "n2" in pair.live_at(pair[0]))

    client.written("ours", pair.table, rows(), copies=2)
    if old_address == "closed":
        cause = f"does not answer: Failed to connect to pod.test port {port}"
        assert f"node n2 at http://pod.test:{port} {cause}" in message(client.prepare("ours"))
        assert f"node n2, which {cause}" in message(client.commit("theirs"), "OWNER_UNAVAILABLE")
    else:
        start_proxy(client.port, listen=f"{OLD}:{port}")
        assert "node n2: its URL leads to node n1" in message(client.prepare("ours"))

    names.point("pod.test", NEW)
    until(lambda: client.commit("theirs").status == 200, "the relay", SOON_SECONDS)
    until(lambda: client.prepare("ours").status == 200, "the copy", SOON_SECONDS)
    assert client.commit("ours").ok()["copy"]["node"] == "n2"
    pair.has(2 * ROWS, 1)


@pytest.mark.slow
def test_clickhouse_moves_while_its_old_address_answers(start_machines, names, start_proxy):
    machine = start_machines(kind=names.chxad)[0]
    port = servers.free_port()
    old, new = (start_proxy(machine.server.http_port, listen=f"{host}:{port}") for host in (OLD, NEW))
    assert machine.node.stop() == 0
    machine.node.options["clickhouse"] = f"http://pod.test:{port}"
    machine.node.start()
    reader = servers.ClickHouse(machine.node.folder)
    reader.http_port = machine.client.port

    def asks_at_the_new_one():
        try:
            assert reader.value("SELECT 'whither'", timeout=5) == "whither"
        except TimeoutError:
            return new.ask("stat") == "ok stat swallow"

    new.tell("swallow-on whither")
    assert not asks_at_the_new_one()
    names.point("pod.test", NEW)
    until(asks_at_the_new_one, "a request at the new address", SOON_SECONDS)
    for command in ("refuse", "pass"):
        new.tell(command)
    old.stop()
    assert reader.value("SELECT 1") == "1"


@pytest.mark.slow
def test_a_request_to_a_lost_process_ends_when_the_next_has_its_lock(start_machines, start_proxy):
    port = servers.free_port()
    front = start_proxy(port)
    second = {"listen": f"127.0.0.1:{port}", "advertise": front.url}
    pair = Replicas(start_machines(each={1: second}, session_timeout_ms=60000))
    client = pair[0].client
    client.written("x", pair.table, rows(), copies=2)
    front.tell("swallow-on /parts")
    client.prepare("x", wait_ms=0).ok(202)
    front.wait_for_trigger("swallow")
    front.freeze()  # a lost machine closes no connection

    pair[0].node.freeze()  # so it never sees the lock free
    pair[1].node.bury()
    pair[1].node.start()
    pair[0].node.thaw()
    until(lambda: "node n2 stopped before it answered" in pair[0].node.log_tail(), pair[0].node.log_tail)
    front.thaw()
    front.tell("pass")
    assert client.commit("x").ok()["copy"]["node"] == "n2"
    pair.has(ROWS, 1)


@pytest.mark.slow
def test_the_error_names_each_node(start_machines, names):
    ports = {place: servers.free_port() for place in (1, 2)}
    each = {at: {"listen": f"{OLD}:{port}", "advertise": f"http://pod.test:{port}"} for at, port in ports.items()}
    pair = Replicas(start_machines(2, 2, kind=names.chxad, each=each))
    client = pair[0].client
    assert pair.prepared("x")["copy"]["node"] == "n2"
    names.remove("pod.test")

    def doctor():
        target = f"/v1/doctor/table?database={pair.shards.database}&table=t_local"
        return client.request("POST", target).ok()["copies"]["message"]

    def tells_all(text):
        lost = "node n{} at http://pod.test:{} does not answer: Could not resolve host"
        facts = [lost.format(place + 1, port) for place, port in ports.items()] + ["node n4 does not have another"]
        return all(fact in text for fact in facts) and "no running node" not in text

    until(lambda: tells_all(doctor()), doctor, pause=1)
    client.written("y", pair.table, rows(), copies=2)
    for _ in ("it tries the last copy's node first", "it asks all at once"):
        assert tells_all(text := message(client.prepare("y"))), text

    names.point("pod.test", OLD)
    pair[1].server.query(f"DROP TABLE {pair.sums} SYNC")
    text = message(client.prepare("y"))
    assert all(words in text for words in ("no running node", "n2", "n3", "n4", "the same name")), text
