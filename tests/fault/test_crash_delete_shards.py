# SPDX-License-Identifier: Apache-2.0
"""The matrix of test_crash_shards.py for a DELETE on shards. Its condition also matches the new rows."""

import functools
import itertools

import pytest

import days
import life
from altered import alter_after_decision
from crash_matrix import KINDS, ONLY_THESE, assert_visited, faults_of, tell_all, visited_by
from fixtures import renew_time_limit
from rest import until
from shard_stories import ROLES, pair  # noqa: F401

# The other steps of a DELETE touch only one node, and have their faults in test_crash_delete.py.
STEPS = {
    "owner": ("write.cluster", "write.forward", "commit.decide", "commit.gather", "commit.place"),
    "member": ("freeze.zone", "write.record", "commit.place"),
}

pytestmark = [pytest.mark.parametrize("engine_name", ["25.8"]), pytest.mark.parametrize("role", ROLES)]
serial = itertools.count(1)


@pytest.fixture(autouse=True)
def as_deleter(monkeypatch):
    monkeypatch.setattr(life, "Client", functools.partial(life.Client, headers=days.DELETER))


def deletes_of(pair):
    return [f"DELETE FROM {pair.shards.table(f'{pair.name}_local')} ON CLUSTER 'all' WHERE k > (SELECT 0)"]


def forget_rows(pair):
    pair.shards.query_all(f"TRUNCATE TABLE {{db}}.{pair.sums}_local")
    pair.expected = []


def story_delete(pair, fault):
    """The member outlasts the owner's first look, so that commit.gather always sends a request of its own."""
    run = next(serial)
    forget_rows(pair)
    if pair.life is pair.owner:
        pair.member.arm(f"commit.attach:before:delay={300 + run}")  # an unchanged fault would not fire again
    with pair.fault(fault):
        pair.transaction(f"delete:{run}", "prepare", "commit", deletes=deletes_of(pair))


def story_one_phase(pair, fault):
    forget_rows(pair)
    with pair.fault(fault):
        pair.transaction(f"delete:{next(serial)}", "commit", deletes=deletes_of(pair))


@pytest.fixture
def visits(pair, role):
    pair.stories, pair.only = {"shards-delete": story_delete}, {"shards-delete": STEPS[role]}
    return visited_by(pair, "shards-delete", (role,))


def test_sample(pair, role, visits):
    assert_visited(visits, STEPS[role])
    tell_all(pair, "shards-delete", ["commit.place:sent:crash:1", "write.record:after:crash:1"])


@pytest.mark.big
@pytest.mark.parametrize("kind", KINDS)
def test_matrix(pair, visits, kind):
    tell_all(pair, "shards-delete", faults_of(visits, kind))


@pytest.mark.big
@pytest.mark.parametrize("kind", KINDS)
def test_matrix_of_the_only_dry_run(pair, role, kind):
    story = "shards-delete-one-phase"
    pair.stories, pair.only = {story: story_one_phase}, {story: ("prepare.try", "dry_run.", "commit.try")}
    tell_all(pair, story, faults_of(visited_by(pair, story, (role,)), kind))


@pytest.mark.slow
@pytest.mark.parametrize(
    "removal", ["DELETE FROM {} ON CLUSTER 'all' WHERE k > 0", "TRUNCATE TABLE {} ON CLUSTER 'all'"]
)
@pytest.mark.sample(2)
def test_an_alter_after_the_decision(pair, removal):
    """Both nodes convert, and one dies before its converted rows are committed."""
    local = pair.shards.table(f"{pair.name}_local")
    pair.transaction("first", "commit")
    forget_rows(pair)
    pair.expected += pair.write("x", deletes=[removal.format(local)])
    pair.owner.client.prepare("x").ok()
    pair.member.arm("commit.decide:before")  # it would otherwise follow its dead root before the ALTER
    faults = {one: "commit.follow:before" if one is pair.life else "" for one in pair.lives}
    alter_after_decision(pair.owner, "x", faults[pair.owner], pair.shards.query_all, [local])
    pair.member.dead()
    pair.member.arm(faults[pair.member])
    pair.member.start()
    if pair.life.deaths < 2:
        pair.life.buried()
    assert pair.call(lambda c: c.commit("x")).ok()["heuristic"] is None
    pair.check_rows()
    assert all("staged rows converted" in one.server.log_tail(400) for one in pair.lives), pair.log()


@pytest.mark.big
def test_the_machine_is_killed(pair):
    pair.transaction("first", "commit")
    for place in filter(ONLY_THESE.match, ("commit.queue:sent", "commit.attach:after", "commit.place:after")):
        renew_time_limit()
        forget_rows(pair)
        xid = f"killed:{next(serial)}"
        pair.expected += pair.write(xid, deletes=deletes_of(pair))
        pair.owner.client.prepare(xid).ok()
        pair.life.arm(place)
        pair.owner.client.commit(xid, wait_ms=0).ok(202)
        until(pair.life.fired, pair.log)
        pair.engine.server.kill()
        pair.life.dead()
        pair.shards.clickhouses.start()
        pair.life.start()
        assert pair.call(lambda c, xid=xid: c.commit(xid)).ok()["heuristic"] is None
        pair.check_rows()
