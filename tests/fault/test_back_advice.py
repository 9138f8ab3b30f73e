# SPDX-License-Identifier: Apache-2.0
"""After a restore, whoever follows the advice gets every row once."""
import re
import shutil

import pytest

from life import Life
from resolving import convert
from rest import until
from restored_store import ROWS, SinkTransaction, follow_advice, make_world, restore_lost  # noqa: F401

pytestmark = pytest.mark.slow


class Spread(SinkTransaction):
    """A transaction over two shards, begun at n1. With `far`, all its rows go to n2."""

    def __init__(self, world, number, xid):
        super().__init__(world, number, "", "")
        self.xid, self.branch, self.member = xid, None, world.shards.clients[1]
        if xid.startswith("far"):
            self.keys = range(100 * number + 1, 100 * number + 2 * ROWS, 2)

    def prepared(self, client):
        self.branch = client.prepare(self.xid).ok()["branches"][-1]["xid"]

    def block_at_member(self):
        """The commit is decided, and the branch has attached the rows of one table."""
        self.go_to("prepared")
        self.obstacle = self.world.shards.engines[1].obstruct("u_local", self.member.get(self.branch).ok())
        self.world.client.commit(self.xid).fails("BLOCKED")

    def restore_root(self):
        return self.world.tool("restore", f"t-{self.xid}", "--node", "n1", "--yes").out

    def restore_branch(self):
        """Returns all that the tool says about it."""
        tool = self.world.tool
        return tool("restore", f"t-{self.branch}", "--node", "n2", "--yes").out + tool("show", self.branch).out

    def look(self):
        return self.member.request("POST", f"/v1/branches/{self.branch}/look").ok()["state"]

    def reaches(self, state):
        client = self.world.client
        until(lambda: client.get(self.xid).ok()["state"] == state, lambda: str(client.get(self.xid)))
        return client.get(self.xid).ok()

    def is_whole(self):
        assert (self.reaches("Committed")["heuristic"], self.rows()) == (None, 2 * ROWS)

    def commits(self):
        client = self.world.client
        until(lambda: client.commit(self.xid).status == 200, lambda: str(client.get(self.xid)))
        self.is_whole()

    def refuses_rollback(self):
        assert "hazard" in self.world.client.rollback(self.xid).fails("WRONG_STATE").error["message"]

    def is_rolled_back_by_a_person(self):
        until(lambda: "chxa rollback" in self.world.tool.json("show", self.xid)["transactions"][0]["next"])
        follow_advice(self.world, self.xid, -1)
        assert self.reaches("Aborted")["heuristic"] == "hazard"


def spread(world, *xids):
    return [Spread(world, number, xid) for number, xid in enumerate(xids)]


def test_forgotten_transactions_over_shards(make_world):  # noqa: F811
    world = make_world("25.8", "zookeeper", 2)
    client, tool = world.client, world.tool
    stories = spread(world, "root-first", "branch-first", "far", "by-hand", "far-decided", "finished")
    root_first, branch_first, far, by_hand, decided, finished = stories
    world.back_up_store()
    for story in (root_first, branch_first, far, by_hand):
        story.go_to("prepared")
    decided.block_at_member()
    finished.go_to("half")
    until(lambda: finished.look() == "Committed")
    world.restart_nodes(world.replace_store, restart=True)

    found = tool("fsck", "--node", "n2", "--node", "n1", exit=7).out
    assert ["t-branch." in path for path in re.findall(r"/chxa/lost/(\S+)", found)] == [False] * 6 + [True] * 5

    root_first.restore_root()
    assert "chxa commit" not in root_first.restore_branch()
    root_first.commits()

    for story in (branch_first, far):
        assert "chxa commit" not in story.restore_branch()
        assert story.look() == "Prepared"
        for _ in range(2):
            story.restore_root()
        assert story.look() == "Prepared"
        story.member.commit(story.branch).fails("WRONG_STATE")
        story.commits()

    # Its root may be lost for good. If that does come back, it follows its branch.
    by_hand.restore_branch()
    until(lambda: by_hand.member.commit(by_hand.branch).status == 200)
    assert by_hand.rows() == ROWS
    by_hand.restore_root()
    by_hand.commits()

    # Only the branch knows of the decision.
    decided.free()
    decided.restore_root()
    decided.restore_branch()
    decided.refuses_rollback()
    decided.is_whole()

    finished.free()
    finished.restore_root()
    until(lambda: "may have finished" in (client.get(finished.xid).ok()["reason"] or ""))
    assert "load only the others" in tool.json("show", finished.xid)["transactions"][0]["next"]
    tool("resolve", finished.xid, "--discard", "--reason", "they are there", "--force")
    assert (finished.reaches("Committed")["heuristic"], finished.rows()) == ("hazard", 2 * ROWS)

    def findings():
        return [found for each in world.shards.clients for found in each.request("GET", "/v1/fsck").ok()["findings"]]

    until(lambda: findings() == [], findings)


def test_roots_that_were_open_in_the_backup(make_world):  # noqa: F811
    world = make_world("25.8", "zookeeper", 2)
    client, (owner, member) = world.client, world.shards.nodes
    stories = spread(world, "begun", "far-begun", "unwanted", "dropped", "early", "far-decided", "bereft")
    begun, far, unwanted, dropped, early, decided, bereft = stories
    for story in stories:
        story.go_to("prepared" if story in (decided, bereft) else "begun")
    world.back_up_store()
    for story in stories:
        story.go_to("prepared")
    decided.block_at_member()
    for node in (owner, member):
        assert node.stop() == 0
    world.replace_store()
    decided.free()
    shutil.rmtree(world.shards.engines[1].roots()[0] / "chxa" / f"t-{bereft.branch}")

    # No root can be prepared again while the member is away. A rollback keeps what was promised.
    owner.start()
    until(lambda: "n2" in (client.get(early.xid).json.get("reason") or ""))
    early.refuses_rollback()
    early.is_rolled_back_by_a_person()
    assert world.tool("restore", f"t-{early.xid}", "--node", "n1", "--yes").out.count("early:restored")
    until(lambda: client.commit("early:restored").status == 200)
    assert early.rows() == ROWS
    member.start()
    world.wait_ready()

    for story in (begun, far):
        story.reaches("Prepared")
        assert "restore it" in client.commit(story.xid).fails("BLOCKED").error["message"]
        story.restore_branch()
        story.commits()

    unwanted.reaches("Prepared")
    unwanted.refuses_rollback()
    unwanted.restore_branch()
    assert client.rollback(unwanted.xid).ok()["heuristic"] is None
    until(lambda: unwanted.look() == "Aborted")
    assert unwanted.rows() == 0

    dropped.reaches("Prepared")
    assert "hazard" in dropped.restart_sink()["message"]
    dropped.is_rolled_back_by_a_person()
    told = dropped.restore_branch()
    assert "written all rows again" in told and "chxa commit" not in told

    # The roots' own folders are untouched.
    for story in (decided, bereft):
        until(lambda story=story: "hazard" in (client.get(story.branch).ok()["reason"] or ""))
    found = world.shards.clients[1].request("GET", "/v1/fsck").ok()["findings"]
    mends = {each["xid"]: each["mend"] for each in found if each["kind"] == "missing_part"}
    assert "in its table already" in mends[decided.branch] and "A disk was restored" in mends[bereft.branch]
    decided.refuses_rollback()
    decided.is_whole()
    bereft.refuses_rollback()
    bereft.is_rolled_back_by_a_person()


def test_a_root_whose_branch_has_finished_cannot_be_prepared_again(make_world):  # noqa: F811
    world = make_world("25.8", "zookeeper", 2)
    client = world.client
    (story,) = spread(world, "half")
    story.go_to("written")
    world.back_up_store()
    story.go_to("half")
    until(lambda: story.look() == "Committed")
    world.restart_nodes(world.replace_store, restart=True)
    story.free()
    until(lambda: "may have been committed" in (client.get(story.xid).json.get("reason") or ""))
    assert story.rows() == 3 * ROWS // 2

    def mends():
        found = client.request("GET", "/v1/fsck").json.get("findings", [])
        return [each["mend"] for each in found if each["kind"] == "missing_part"]

    assert all("in its table already" in mend for mend in until(mends))
    story.is_rolled_back_by_a_person()
    until((world.shards.engines[0].roots()[0] / "chxa" / "lost" / f"t-{story.xid}").exists)
    restore_lost(world, 0)
    assert story.rows() == 2 * ROWS


@pytest.mark.parametrize("engine_name,store_name", [("25.8", "sqlite"), ("18.16", "sqlite")])
@pytest.mark.parametrize("how", ["waits", "restarts", "crashes", "converts"])
def test_a_table_is_restored_after_it_got_its_parts(engine, store, home, how):
    names = [f"{name}_{how}" for name in "tu"]

    def make(name):
        return engine.make(name, "k UInt32", "ENGINE = MergeTree ORDER BY k")

    life = Life(home, store, engine, commit_retry_ms=50)
    t, u = tables = [make(name) for name in names]
    life.client.prepared(how, tables, b"1\n2\n")
    obstacle = engine.obstruct(names[1], life.client.get(how).ok())
    life.client.commit(how).fails("BLOCKED")
    assert (engine.count(t), engine.count(u)) == (2, 0)
    if how != "waits":
        life.stop()
    for name in names if how == "converts" else names[:1]:
        old = engine.table(f"{name}_old")  # while it exists, the new folder cannot get its inode
        engine.query(f"RENAME TABLE {engine.table(name)} TO {old}")
        make(name)
        engine.query(f"DROP TABLE {old}" + ("" if engine.is_old else " SYNC"))
    if how != "converts":
        obstacle.rmdir()
    if how == "crashes":
        life.server.extra = {"CHXA_FAULT": "commit.clear:before"}
        life.server.spawn()
        assert life.server.process.wait(60) != 0
        life.server.extra = {}
    if how != "waits":
        life.start()
    if how == "converts":
        life.client.commit(how).fails("BLOCKED")
        convert(life.client, how)
    until(lambda: life.client.get(how).ok()["state"] == "Committed")
    record = life.client.get(how).ok()
    assert record["heuristic"] == "hazard" and f"{names[0]} was created again" in record["reason"]
    assert (engine.count(t), engine.count(u)) == (0, 2)
    lost = engine.roots()[0] / "chxa" / "lost" / f"t-{how}"
    until(lost.exists)
    assert len(list(lost.glob("*[0-9]/checksums.txt"))) == (2 if how == "converts" else 1)
    if how == "converts":
        refused = life.client.request("POST", "/v1/lost?name=t-converts").fails("WRONG_STATE")
        assert "from their source" in refused.error["message"]
    else:
        restored = life.client.request("POST", f"/v1/lost?name=t-{how}").ok()["xid"]
        life.client.commit(restored).fails("BLOCKED")  # the table is another one
        convert(life.client, restored)
        until(lambda: life.client.commit(restored).status == 200)
        assert (engine.count(t), engine.count(u)) == (2, 2)
    life.stop()
    engine.clean_staged()
