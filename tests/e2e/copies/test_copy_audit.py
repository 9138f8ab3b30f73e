# SPDX-License-Identifier: Apache-2.0
"""A copy counts only if its files are there, and a missing one is made again."""

import pytest

import stored
from rest import until
from tool import Tool
from two_replicas import ROWS, Replicas, pair  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def says_single(machine, count):
    """Waits until the metric, the tool and the page all count so many rows with one copy."""

    def said():
        page = machine.client.request("GET", "/ui/").ok().body.decode()
        listed = Tool(machine.node.url).json("list")["prepared_rows_one_copy"]
        return machine.client.metrics("prepared_rows_one_copy"), listed, f"<b>{count}</b> prepared rows with" in page

    until(lambda: said() == ([count], count, True), said, pause=0.5)


def renewed(machine, old):
    until(lambda: (machine.client.get("x")["copy"] or {"id": old})["id"] != old, lambda: machine.client.get("x"))
    says_single(machine, 0)
    return machine.client.get("x")["copy"]


def commits_without_its_owner(replicas, place=1):
    replicas.unlock(0, disks=True)
    assert replicas[place].client.commit("x").ok()["picked"] == "unsent"
    assert replicas.seen(place) == (ROWS,) * 3
    replicas.is_clean(place)


@pytest.mark.slow
def test_a_copy_on_a_new_volume_does_not_count_until_it_is_made_again(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    old = pair.prepared("x")["copy"]["id"]
    says_single(owner, 0)
    other.lose()
    other.drop_replica()
    other.start_empty_server()
    other.engine.query(f"DETACH TABLE {pair.sums}")
    other.start_new_node("n2")
    assert Tool(owner.node.url).json("list")["prepared_rows_one_copy"] == ROWS
    says_single(owner, ROWS)
    until(lambda: "node n2 has lost its files" in Tool(owner.node.url)("show", "x").out)
    other.engine.query(f"ATTACH TABLE {pair.sums}")
    renewed(owner, old)
    commits_without_its_owner(pair)


@pytest.mark.slow
def test_a_copy_that_loses_one_file_is_made_again(pair):  # noqa: F811
    old = pair.prepared("x")["copy"]["id"]
    next((pair[1].engine.roots()[0] / "chxa" / f"t-{old}").glob("*/data.bin")).unlink()
    renewed(pair[0], old)
    commits_without_its_owner(pair)


@pytest.mark.slow
def test_rows_that_were_prepared_with_one_copy_get_their_second(pair):  # noqa: F811
    pair.unlock(1)
    assert pair.prepared("x", copies_min=1)["copy"] is None
    pair[0].node.bury()
    pair[0].node.spawn()
    pair[0].node.wait_up()
    pair[1].start()
    renewed(pair[0], None)
    commits_without_its_owner(pair)


@pytest.mark.slow
def test_a_third_replica_takes_the_place_of_a_lost_copy(start_machines):
    replicas = Replicas(start_machines(1, 3, commit_retry_ms=100))
    old = replicas.prepared("x")["copy"]
    lost = replicas.machines.named(old["node"]).place
    replicas.unlock(lost, disks=True)
    assert renewed(replicas[0], old["id"])["node"] == replicas[3 - lost].node.node
    until(lambda: replicas[0].client.get(old["id"])["state"] == "Aborted")
    commits_without_its_owner(replicas, 3 - lost)


def test_a_restart_keeps_the_copy(pair):  # noqa: F811
    """The owner starts last: if it finds the other node away, it rightly makes a new copy."""
    old = pair.prepared("x")["copy"]["id"]
    for machine in pair.machines:
        machine.node.bury()
    for machine in reversed(pair.machines):
        machine.node.spawn()
        machine.node.wait_up()
    says_single(pair[0], 0)
    assert pair[1].client.get("x")["copy"] == {"id": old, "node": "n2", "files": "present"}


@pytest.mark.slow
def test_volumes_that_are_replaced_one_by_one(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    chxa = Tool(owner.node.url)
    pair.prepared("x")
    owner.lose()
    owner.replace("n1")
    says_single(owner, ROWS)
    until(lambda: "only node n2 has them now" in chxa.json("list")["transactions"][0]["why"])
    other.lose()
    other.replace("n2")
    until(lambda: "no other node has a copy" in chxa.json("list")["transactions"][0]["why"])
    message = owner.client.commit("x").fails("BLOCKED").error["message"]
    assert "empty disk" in message and "altered" not in message
    shown = chxa.json("list")["transactions"][0]["next"]
    assert "roll the transaction back" in shown and "--convert" not in shown
    chxa("rollback", "x", "--force")
    pair.is_clean(0, 1)


@pytest.mark.slow
def test_an_owner_never_shows_an_earlier_state_than_its_stand_in(pair):  # noqa: F811
    owner, other = pair[0], pair[1]
    pair.prepared("x")
    connection = owner.client.connect()
    connection.request("GET", owner.client.path("x"))
    connection.getresponse().read()
    owner.node.freeze()
    connection.request("GET", owner.client.path("x"))  # it waits in the socket, before the news of the lock
    with stored.opened(owner.node.store) as store:
        store.zk.delete(f"{store.base}/nodes/n1")
    until(lambda: other.client.rollback("x").status == 200)
    owner.node.thaw()
    answer = connection.getresponse()
    assert answer.status == 503 or b'"Aborted"' in answer.read()
