# SPDX-License-Identifier: Apache-2.0
"""The matrix of test_crash.py for a transaction over two shards: each story once with the faults at the owner, and once
with them at the member. A node that dies is started again, and the client repeats its request.

At the end each shard must have exactly its own rows and their aggregates, and no node anything staged or unfinished.
"""

import collections

import pytest

from crash_matrix import KINDS, assert_visited, faults_of, sample_of, tell_all, visited_by
from rest import until
from shard_stories import ROLES, ROWS, STORIES, pair  # noqa: F401
from steps import steps_in_code

# The ordinary run: the steps that only shards have, if they have an effect, and the decision.
ENDING = ("prepare.keep", "prepare.branches", "commit.ask", "commit.decide", "commit.gather")
SAMPLE = {
    "owner": {
        "shards": ("write.root", "write.forward", "share.branch", "share.send", *ENDING),
        "shards-rollback": "rollback.branches",
        "shards-convert": "convert.branches",
        "shards-quorum": "quorum_request.branches",
    },
    "member": {"shards": ("look.", "commit.decide"), "shards-discard": "restore.root"},
}


@pytest.mark.parametrize("engine_name", ["18.16", "25.8"])
@pytest.mark.parametrize("role", ROLES)
@pytest.mark.sample(1)
def test_sample(pair, engine_name, role):
    """Every step FOR_SHARDS is visited at the owner or at the member. Those of SAMPLE get a fault."""
    visits = {story: visited_by(pair, story, (engine_name, role)) for story in SAMPLE[role]}
    at_member = ("look.", "restore.root")
    steps = [
        step
        for step in steps_in_code("FOR_SHARDS")
        if step.startswith(at_member) == (role == "member")
    ]
    assert_visited(sum(visits.values(), collections.Counter()), steps)
    for story, heads in SAMPLE[role].items():
        tell_all(pair, story, sample_of(visits[story], heads))
        pair.life.start()


@pytest.mark.big
@pytest.mark.parametrize(
    "engine_name,kind", [*(("25.8", kind) for kind in KINDS), ("18.16", "crash"), ("26.12", "crash")]
)
@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("story", STORIES)
def test_matrix(pair, engine_name, role, story, kind):
    tell_all(pair, story, faults_of(visited_by(pair, story, (engine_name, role)), kind))


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,role", [("25.8", "owner")])
@pytest.mark.parametrize("prepared", [False, True])
def test_a_second_rollback_waits_while_the_first_reads_the_branches(pair, prepared):
    """The delay lets both requests arrive before the root asks the store."""
    pair.transaction("x", *["prepare"] * prepared)
    pair.owner.twice = True
    with pair.fault("rollback.drain:before:delay=300"):
        assert pair.call(lambda c: c.rollback("x")).ok()["state"] == "Aborted"
    assert pair.owner.visits()["rollback.branches:before"] < 20
    pair.check()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,role", [("18.16", "member")])
@pytest.mark.parametrize("verb", ["commit", "rollback"])
def test_a_prepare_that_the_store_may_have_lost(pair, verb):
    """A folder without a record tells the member that the store was set back. Its rows may have been promised."""
    area = pair.engine.roots()[0] / "chxa"
    keys = pair.write("x")
    branch = pair.call(lambda c: c.get("x")).ok()["branches"][1]["xid"]
    pair.member.arm("prepare.record:before")
    pair.owner.client.prepare("x").fails("MEMBER_UNAVAILABLE")
    pair.member.dead()
    (area / "t-nobody").mkdir()
    (area / "t-nobody" / "format").write_text("2\n")
    pair.member.start()
    assert pair.member.client.get(branch).ok()["state"] == "Initialized"  # only the root knows which shares count
    pair.call(lambda c: getattr(c, verb)("x")).ok()
    if verb == "commit":
        pair.expected += keys
    else:
        until(lambda: pair.member.client.get(branch).ok()["state"] == "Aborted", pair.log)
        assert pair.member.client.request("POST", f"/v1/lost?name=t-{branch}").ok()["rows"] >= ROWS // 2
    pair.check_rows()
