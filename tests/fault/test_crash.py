# SPDX-License-Identifier: Apache-2.0
"""Everything goes wrong once: each step of every operation × before, sent, after × crash, error, lost, delay.

Each story of crash_stories.py is run without a fault first: that tells which places of which steps it visits, how often, and which
of them start an effect. Held against the tables of steps in server/op, none may be missing. Then the story is told
again for each fault; chxad dies there and is started again, or does not get its effect, or not the answer, and the
client does what any client does: it sends the same request again. At the end every committed row must be there once,
every rolled-back row nowhere, nothing staged, nothing detached, nothing unfinished; and one more restart changes nothing.

test_crash_shards.py and test_crash_copies.py have the stories of several nodes.
The whole matrix is marked big; CHXA_FAULT_ONLY takes a part of it, CHXA_FAULT_CELLS notes what ran. The ordinary run has one fault for each step of one pair (test_sample).
"""
import collections
import concurrent.futures

import pytest

from rest import until
from steps import steps_in_code
from crash_matrix import ALL_PAIRS, KINDS, PAIRS, assert_visited, faults_of, sample_of, tell_all, visited_by
from crash_stories import SAMPLE, STORIES, dies, given_up, nothing_is_lost, second, story_batch, story_commit, story_rollback, world  # noqa: F401


# ---- the stories; each arms the fault at its proper moment ----


# ---- the matrix ----


@pytest.mark.parametrize("engine_name,store_name", [PAIRS[1], pytest.param(*PAIRS[2], marks=pytest.mark.slow)])
def test_every_step_of_the_tables_is_visited(world, engine_name, store_name):
    visits = collections.Counter()
    for story in STORIES:
        visits += visited_by(world, story, (engine_name, store_name))
    assert_visited(visits, steps_in_code("FOR_ALL", "FOR_SOME"))
    world.life.stop()


COSTLY = ("convert", "undecided", "quorum")
MARKS = dict.fromkeys(COSTLY, pytest.mark.slow) | dict.fromkeys(("commit", "rollback", "views"), pytest.mark.versions)


@pytest.mark.parametrize("second", ["MergeTree"])
@pytest.mark.parametrize("story", [pytest.param(story, marks=MARKS.get(story, ())) for story in STORIES])
def test_sample(world, engine_name, store_name, second, story):
    """With plain tables only, which take a tenth of the time."""
    tell_all(world, story, sample_of(visited_by(world, story, (engine_name, store_name, second)), SAMPLE[story]))


@pytest.mark.slow
@pytest.mark.versions
@pytest.mark.parametrize("story", ["commit", "batch"])
def test_sample_with_a_replicated_table(world, engine_name, store_name, story):
    tell_all(world, story, sample_of(visited_by(world, story, (engine_name, store_name)), SAMPLE[story]))


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name", ALL_PAIRS)
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("story", STORIES)
def test_matrix(world, engine_name, store_name, story, kind):
    tell_all(world, story, faults_of(visited_by(world, story, (engine_name, store_name)), kind))


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_commit_within_a_restore(world, engine_name, store_name):
    """The transaction is there again and its rows are not: a commit must not be told that it is done."""
    xid, restore = given_up(world, rows_back=False)
    world.life.arm("restore.promise:before")
    dies(world.life, lambda c: c.request("POST", f"/v1/lost?name=t-{xid}"))
    world.life.start()
    world.life.client.commit(f"{xid}:restored").fails("NOT_READY")
    answer = restore()
    assert (answer["state"], answer["rows"]) == ("Prepared", 20)
    world.life.client.rollback(f"{xid}:restored").ok()
    nothing_is_lost(world.engine)
    world.check()


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_the_end_of_a_transaction_waits_for_its_restore(world, engine_name, store_name):
    """Its rows are promised, and not back yet."""
    for verb, state in (("commit", "Committed"), ("rollback", "Aborted")):
        xid, restore = given_up(world, rows_back=verb == "commit")
        world.life.arm("restore.move:before:delay=500")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            restored = pool.submit(restore)
            until(world.life.fired, pause=0.01)
            world.life.client.request("DELETE", f"/v1/lost?name=t-{xid}").fails("BUSY")
            assert getattr(world.life.client, verb)(f"{xid}:restored").ok()["state"] == state
            restored.result(60)
        world.life.arm("")  # the same fault again is another one
        nothing_is_lost(world.engine)
    world.check()


@pytest.mark.parametrize("engine_name,store_name", PAIRS[:2])
def test_a_commit_that_reads_its_end_from_the_store_clears_up(world, engine_name, store_name):
    """The stored record no longer names the disks, and no write has told this transaction of one."""
    xid, restore = given_up(world)
    restore()
    world.life.arm("commit.record:after:lost")
    world.life.call(lambda c: c.commit(f"{xid}:restored")).ok()
    assert world.life.fired()
    nothing_is_lost(world.engine)
    world.check()


@pytest.mark.big
@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_told_to_stop_within_a_step(world, engine_name, store_name):
    """SIGTERM while a step is under way: it ends in order, whatever the step, and what was asked for is done in the end."""
    visits = visited_by(world, "commit", (engine_name, store_name)) + visited_by(world, "rollback", (engine_name, store_name))
    steps = sorted({name.split(":")[0] for name in visits} - {"write.compare", "prepare.drain", "prepare.limits"})
    cases = [(story_rollback if step.startswith("rollback.") else story_commit, step) for step in steps]
    cases += [(story_batch, step) for step in steps if step.startswith(("write.", "prepare."))]
    life = world.life
    life.stops = True
    for number, (story, step) in enumerate(cases):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            told = pool.submit(story, world, f"{step}:{('before', 'after')[number % 2]}:delay=300")
            until(life.fired, f"{step} was not visited", pause=0.01)
            assert life.server.stop() == 0, life.server.log_tail(40)
            life.arm("")
            life.start()
            told.result(60)
        world.check()
    life.stops = False
    life.stop()
