# SPDX-License-Identifier: Apache-2.0
"""Something goes back in time: the store, the owner's disk, or a member's.

The answers stay true, and no staged row is lost.
Each test has a transaction for every pair of states: the one at the backup, and a later one at the restore.
"""
import re
import traceback

import pytest

from rest import until
from restored_store import ROWS, SinkTransaction, follow_advice, make_world, restore_lost  # noqa: F401


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


def check_each(stories, check):
    problems = []
    for story in stories:
        try:
            check(story)
        except AssertionError:
            problems.append(f"{story.xid}: {traceback.format_exc(limit=-2)}")
    assert not problems, "\n".join(problems)


def check_store_story(story):
    world, client, xid = story.world, story.world.client, story.xid
    record = client.get(xid)
    if story.before == "unknown":
        until(lambda: client.get(xid).code == "TXN_NOT_FOUND")
        return
    was_visible = story.after in ("half", "committed")
    if was_visible:
        told = f"{record.json} {world.tool('show', xid).out}"
        assert not re.search("write the rows again|nothing of it is visible", told)
    story.free()
    error = story.restart_sink()
    if story.after == "half":  # the journal knows
        until(lambda: client.commit(xid).status in (200, 409))
        if client.get(xid).ok()["state"] != "Committed":  # its branch has finished, and has no folder any more
            assert len(world.shards.nodes) > 1
            client.rollback(xid).fails("WRONG_STATE")
            return
        assert story.rows() == 2 * ROWS
        return
    if (story.before, story.after) == ("begun", "prepared") and len(world.shards.nodes) > 1:
        assert "hazard" in error["message"]  # its branch is in lost/, but might have finished
        world.tool("restore", f"t-{client.get(xid).ok()['branches'][1]['xid']}", "--node", "n2", "--yes")
        error = story.restart_sink()
    has_ended = story.after in ("committed", "aborted") and story.before != story.after
    if not has_ended:
        assert client.get(xid).ok()["heuristic"] is None and (error is None or story.after == "begun")
        assert story.rows() == (2 * ROWS if was_visible else 0)
        return
    assert "hazard" in error["message"]
    assert "hazard" in world.shards.clients[-1].get(xid).ok()["reason"]
    if story.before != "half":
        client.rollback(xid).fails("WRONG_STATE")
    if was_visible and story.before in ("prepared", "half"):
        assert "nothing of it" not in client.commit(xid).fails("BLOCKED").error["message"]
        client.request("POST", client.path(xid, "resolve"), b'{"action": "discard", "reason": "they are there"}')
        until(lambda: client.get(xid).ok()["state"] == "Committed")
        assert client.sink(xid).ok()["checkpoint"]["xid"] == xid
    else:
        follow_advice(world, xid, -1)
    assert client.get(xid).ok()["heuristic"] == "hazard"
    assert story.restart_sink() is None
    assert story.rows() == (2 * ROWS if was_visible else 0)


@pytest.mark.parametrize(
    "engine_name,store_name,n_shards,restart",
    [
        ("18.16", "sqlite", 1, True),
        ("25.8", "sqlite", 1, True),
        slow("18.16", "zookeeper", 1, False),
        slow("26.12", "zookeeper", 2, False),
        slow("18.16", "zookeeper", 2, True),
    ],
)
def test_the_store_goes_back(make_world, engine_name, store_name, n_shards, restart):
    world = make_world(engine_name, store_name, n_shards)
    stories = world.tell(world.back_up_store, lambda: world.restart_nodes(world.replace_store, restart))
    check_each(stories, check_store_story)


@pytest.mark.parametrize(
    "engine_name,store_name,n_shards,place,how,restart",
    [
        ("18.16", "sqlite", 1, 0, "copy", True),
        ("25.8", "sqlite", 1, 0, "copy", True),
        slow("26.12", "sqlite", 1, 0, "copy", True),
        slow("18.16", "sqlite", 1, 0, "copy", False),
        slow("18.16", "sqlite", 1, 0, "snapshot", True),
        slow("26.12", "zookeeper", 2, 0, "copy", True),
        slow("18.16", "zookeeper", 2, 0, "snapshot", True),
        slow("18.16", "zookeeper", 2, 1, "copy", False),
        slow("18.16", "zookeeper", 2, 1, "snapshot", True),
    ],
)
def test_a_disk_goes_back(make_world, engine_name, store_name, n_shards, place, how, restart):
    world = make_world(engine_name, store_name, n_shards, place if how == "snapshot" else None)
    client, engine = world.client, world.shards.engines[place]
    stories = world.tell(
        lambda: world.move_disk(place, restores=False),
        lambda: world.restart_nodes(lambda: world.move_disk(place, restores=True), restart),
    )

    def ends(story):
        story.free()
        is_on_disk = story.before not in ("unknown", "begun")
        if story.after in ("prepared", "half") and is_on_disk:
            until(lambda: client.commit(story.xid).status == 200, lambda: str(client.get(story.xid)))
            assert client.get(story.xid)["heuristic"] is None
        elif story.after == "written":
            assert client.commit(story.xid).status == 200 or story.rows() == 0
        elif story.after == "prepared" or (story.after == "half" and place == 0):
            client.commit(story.xid).fails("BLOCKED")

    def has_its_rows(story):
        if story.before not in ("unknown", "begun") and story.after != "written":
            assert story.rows([engine]) == (0 if story.after == "aborted" else 2 * ROWS // n_shards), story.xid
        elif story.after == "written" and client.get(story.xid).ok()["state"] == "Committed":
            assert story.rows() == 2 * ROWS, story.xid

    check_each(stories, ends)
    world.restart_nodes(lambda: None, restart=True)
    restore_lost(world, place)
    check_each(stories, has_its_rows)


@pytest.mark.slow
@pytest.mark.parametrize("wiped", [True, False])
def test_zookeeper_forgets_the_epoch_of_a_running_node(make_world, wiped):
    world = make_world("18.16", "zookeeper", 1)
    world.back_up_store()
    for _ in range(2):
        world.restart_nodes(lambda: None, restart=True)
    story = SinkTransaction(world, 1, "unknown", "prepared")
    story.go_to("prepared")
    world.replace_store(wiped)
    if wiped:
        until(lambda: "uses another one" in str(world.client.request("GET", "/readyz").json), seconds=60)
        (world.shards.engines[0].roots()[0] / "chxa" / "owner").unlink()
    world.wait_ready()
    world.tool("restore", f"t-{story.xid}", "--yes")
    world.client.commit(story.xid).ok()
    assert story.rows() == 2 * ROWS
    assert world.shards.nodes[0].stop() == 0


@pytest.mark.slow
def test_a_running_node_without_open_transactions_notices_a_restore(make_world):
    world = make_world("25.8", "zookeeper", 1)
    world.back_up_store()
    for number in range(10):
        world.client.prepared(f"x{number}", world.targets[0], b"1\n")
        committed_ms = world.client.commit(f"x{number}").ok()["changed_ms"]
    until(lambda: world.shards.engines[0].staged() == [])
    world.restart_nodes(world.replace_store, restart=False)
    assert world.client.get("x9").fails("TXN_NOT_FOUND")["history_starts_ms"] > committed_ms


@pytest.mark.slow
@pytest.mark.parametrize("store_name", ["sqlite", "zookeeper"])
def test_a_node_without_open_transactions_notices_a_restore_at_its_start(make_world, store_name):
    world = make_world("25.8", store_name, 1)
    node = world.shards.nodes[0]

    def commit_and_die(*xids):
        for xid in xids:
            world.client.prepared(xid, world.targets[0], b"1\n")
            committed_ms = world.client.commit(xid).ok()["changed_ms"]
        until(lambda: world.shards.engines[0].staged() == [])
        node.kill()
        return committed_ms

    def history_ms():
        world.wait_ready()
        return world.client.get("x").fails("TXN_NOT_FOUND")["history_starts_ms"]

    before = history_ms()
    commit_and_die("long" * 70, "kept")
    node.start()
    assert history_ms() == before
    world.back_up_store()
    committed_ms = commit_and_die("lost" * 70, "x")
    world.replace_store()
    node.start()
    assert history_ms() > committed_ms
