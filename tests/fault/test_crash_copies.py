# SPDX-License-Identifier: Apache-2.0
"""The matrix of test_crash.py for a transaction with copies: the faults are at the owner, at the copy's node, or at the
node that stands in. And the owner is lost or frozen at each step, while the client goes on at another node.

At the end every replica must have each committed row once, and no node anything staged, offered or unfinished.
"""

import collections
import concurrent.futures
import itertools

import pytest

from copy_cluster import Cluster
from crash_matrix import KINDS, ONLY_THESE, assert_visited, faults_of, tell_all, visited_by
from fixtures import renew_time_limit
from rest import until
from shards import ClickHouses, Shards
from steps import steps_in_code

OWNER, SECOND, MEMBER, MEMBERS_SECOND = range(4)

_numbers = itertools.count(1)


def story_commit(cluster, fault):
    with cluster.fault(fault):
        cluster.transaction("two-phase", "prepare", "commit")
        cluster.transaction("one-phase", "commit")


def story_rollback(cluster, fault):
    with cluster.fault(fault):
        cluster.transaction("rolled-back", "prepare", "rollback")


def story_takeover(cluster, fault):
    """The owner is away when the commit comes. It returns with its parts."""
    xid, keys = cluster.transaction("taken", "prepare")
    cluster.take_away(cluster.owner)
    with cluster.fault(fault):
        answer = cluster.commit_at(cluster.second, xid, keys)
        assert (answer["picked"], answer["ended_by_node"]) == ("unsent", "n2"), answer
        cluster.assert_rows(cluster.second)
        cluster.bring_back(cluster.owner)


def story_sink(cluster, fault):
    """A writer comes back at the second node. It keeps one prepared transaction, and not another, nor an open one."""
    name = f"sink:{next(_numbers)}"
    (xid, keys), *others = (
        cluster.transaction("sink", *verbs, sink=name, epoch=1) for verbs in (["prepare"], ["prepare"], [])
    )
    cluster.take_away(cluster.owner)
    with cluster.fault(fault):
        until(lambda: cluster.call(cluster.second, lambda c: c.recover(name, 2, [xid])).ok()["complete"], cluster.log)
        assert cluster.call(cluster.second, lambda c: c.sink(name)).ok()["checkpoint"]["xid"] == xid
        cluster.expected += keys
        cluster.assert_rows(cluster.second)
        for other, _ in others:
            assert cluster.call(cluster.second, lambda c, other=other: c.get(other)).ok()["state"] == "Aborted"
        cluster.bring_back(cluster.owner)


def story_move(cluster, fault):
    """The owner is away. A transaction without writes moves, and commits. One with writes must not move."""
    second, name = cluster.second, f"moved:{next(_numbers)}"
    written, _ = cluster.transaction("unmoved")
    begun = cluster.call(cluster.owner, lambda c: c.begin(name, copies=2, sink=name, epoch=1, meta=[7])).ok(201)
    cluster.take_away(cluster.owner)

    def move(xid):
        return cluster.call(second, lambda c: c.request("POST", f"{c.path(xid)}/move"))

    with cluster.fault(fault):
        moved = move(name).ok((200, 201))
        assert (moved["state"], moved["owner"]) == ("Initialized", "n2"), moved
        assert all(moved[field] == begun[field] for field in ("copies", "sink", "sink_number", "meta")), moved
        assert move(written).fails("WRONG_STATE")["state"] == "Aborted"
        key = 10**9 + next(_numbers)
        for number, table in enumerate(cluster.tables):
            insert = f"INSERT INTO {table} (k, s) FORMAT CSV"
            cluster.call(second, lambda c, s=insert, n=number: c.write(name, s, b"%d,x\n" % key, write_id=f"w{n}")).ok()
        move(name).ok(200)
        cluster.bring_back(cluster.owner)
        cluster.commit_at(second, name, [key])
        move(name).fails("WRONG_STATE")


def story_covered(cluster, fault):
    """The owner dies when it has attached all parts."""
    xid, keys = cluster.transaction("covered", "prepare")
    cluster.dies_at(cluster.owner, "commit.record:before", xid)
    with cluster.fault(fault):
        assert "picked" not in cluster.commit_at(cluster.second, xid, keys).json
        cluster.assert_rows(cluster.second)
        cluster.bring_back(cluster.owner)


def story_dropped(cluster, fault):
    """The owner dies between its two tables, with clones in detached/. An operator drops its replica."""
    xid, keys = cluster.transaction("dropped", "prepare")
    cluster.dies_at(cluster.owner, "commit.attach:before:2", xid)
    with cluster.fault(fault):
        assert cluster.commit_at(cluster.second, xid, keys, may_drop=True)["picked"] == "dropped"
        assert len(cluster.dropped) == 1
        cluster.assert_rows(cluster.second)
        cluster.bring_back(cluster.owner)
    cluster.replace_dropped()


def story_offer(cluster, fault):
    """The owner's machine goes when the commit has ended, and the second replica has fetched nothing."""
    owner, second = cluster.owner, cluster.second
    cluster.tell_tables(second, "SYSTEM STOP FETCHES")
    cluster.tell_tables(owner, "SYSTEM STOP REPLICATED SENDS")
    cluster.transaction("offered", "prepare", "commit")
    cluster.take_away(owner)

    def offers():
        return [len(cluster.shards.engines[SECOND].detached(f"{name}_local")) for name in cluster.names]

    with cluster.fault(fault):
        until(lambda: cluster.nudge() and offers() == [2, 2], cluster.log, pause=0.2)
        cluster.tell_tables(second, "SYSTEM START FETCHES")
    cluster.assert_rows(second)
    cluster.tell_tables(owner, "SYSTEM START REPLICATED SENDS")
    cluster.bring_back(owner)


def story_merged(cluster, fault):
    """The second replica gets the rows inside merged parts. Until then the copy must stay."""
    cluster.tell_tables(cluster.second, "SYSTEM STOP FETCHES")
    cluster.transaction("merged", "prepare", "commit")
    for table in cluster.locals:
        cluster.server_of(cluster.owner).query(f"OPTIMIZE TABLE {table} FINAL")
    with cluster.fault(fault):
        until(
            lambda: cluster.nudge(wait_ms=100) and cluster.second.visits()["cover.queue:after"] >= 2,
            cluster.log,
            pause=0.2,
        )
        assert len(cluster.shards.engines[SECOND].staged_parts()) == 4
        cluster.tell_tables(cluster.second, "SYSTEM START FETCHES")
        cluster.settle(wait_ms=100)
        cluster.assert_rows(cluster.second)


def story_yield(cluster, fault):
    """The owner runs, but has lost its parts."""
    xid, keys = cluster.transaction("yielded", "prepare")
    cluster.lose_parts(cluster.owner)
    with cluster.fault(fault):
        assert cluster.commit_at(cluster.owner, xid, keys)["picked"] == "unsent"
        cluster.assert_rows(cluster.second)


def story_empty_copy(cluster, fault):
    """The copy's node runs, has looked at its parts, and then loses them."""
    xid, keys = cluster.transaction("empty-copy", "prepare")
    cluster.lose_parts(cluster.second)
    with cluster.fault(fault):
        assert "picked" not in cluster.commit_at(cluster.owner, xid, keys).json


def story_renewed(cluster, fault):
    """The copy's node loses its parts, and gets them again."""
    xid, keys = cluster.transaction("renewed", "prepare")

    def copy():
        return cluster.call(cluster.owner, lambda c: c.get(xid)).ok()["copy"]["id"]

    old = copy()
    with cluster.fault(fault):
        cluster.lose_parts(cluster.second)
        until(lambda: copy() != old, cluster.log, pause=0.2)
        assert "picked" not in cluster.commit_at(cluster.owner, xid, keys).json


def story_altered(cluster, fault):
    """After an ALTER the owner commits without its copy, and waits for the second replica."""
    xid, keys = cluster.transaction("altered", "prepare")
    cluster.server_of(cluster.owner).query(
        f"ALTER TABLE {cluster.locals[0]} ADD COLUMN c{next(_numbers)} UInt8 SETTINGS alter_sync = 2"
    )
    with cluster.fault(fault):
        assert cluster.commit_at(cluster.owner, xid, keys)["copy"] is None


def story_release(cluster, fault):
    """The copy's node is away at the rollback. The owner ends the copy's record."""
    xid, _ = cluster.transaction("released", "prepare")
    cluster.away.add(cluster.second)
    cluster.second.server.freeze()
    cluster.call(cluster.owner, lambda c: c.rollback(xid)).ok()
    with cluster.fault(fault):
        cluster.take_away(cluster.second, frozen=True)
        until(lambda: not cluster.unfinished(), cluster.log)
        cluster.bring_back(cluster.second)


def story_member(cluster, fault):
    """Two shards. The member is away when the commit comes."""
    xid, keys = cluster.transaction("member", "prepare")
    cluster.take_away(cluster.lives[MEMBER])
    with cluster.fault(fault):
        cluster.commit_at(cluster.owner, xid, keys)
        cluster.assert_rows(cluster.owner, cluster.lives[MEMBERS_SECOND])
        cluster.bring_back(cluster.lives[MEMBER])


def story_both(cluster, fault):
    """Two shards. The owner and the member are away."""
    xid, keys = cluster.transaction("both", "prepare")
    for place in (OWNER, MEMBER):
        cluster.take_away(cluster.lives[place])
    with cluster.fault(fault):
        cluster.commit_at(cluster.second, xid, keys)
        cluster.assert_rows(cluster.second, cluster.lives[MEMBERS_SECOND])
        for place in (OWNER, MEMBER):
            cluster.bring_back(cluster.lives[place])


def story_members_parts(cluster, fault):
    """Two shards. The member runs, but has lost its parts."""
    xid, keys = cluster.transaction("empty-member", "prepare")
    cluster.lose_parts(cluster.lives[MEMBER])
    with cluster.fault(fault):
        cluster.commit_at(cluster.owner, xid, keys)
        cluster.assert_rows(cluster.owner, cluster.lives[MEMBERS_SECOND])


# Which steps a look visits depends on how fast ClickHouse fetches. So each story names those that it is sure to visit.
Story = collections.namedtuple("Story", "tell place steps n_shards", defaults=[1])
DECISION = ("commit.decide", "commit.attach", "commit.record")
STREAM = ("write.head", "write.replica", "write.unpack", "write.enter")
STORIES = {
    "owner": Story(
        story_commit, OWNER, ("copy_make.", "copy_send.", "prepare.copy", "prepare.record", "commit.vet", *DECISION)
    ),
    "copy": Story(
        story_commit,
        SECOND,
        ("begin.", *STREAM, "prepare.", "copy_look.", "cover.read", "cover.find", "cover.note", "commit."),
    ),
    "copy-rollback": Story(story_rollback, SECOND, ("copy_look.", "rollback.")),
    "takeover": Story(story_takeover, SECOND, ("stand_in.", "copy_look.", "cover.", "commit.")),
    "return": Story(story_takeover, OWNER, ("commit.", "cover.read", "cover.find", "cover.note")),
    "sink": Story(story_sink, SECOND, ("sink_recover.", "stand_in.")),
    "move": Story(story_move, SECOND, ("stand_in.", "begin.", "write.announce")),
    "covered": Story(story_covered, SECOND, ("stand_in.", "copy_look.obey", "cover.note", "commit.")),
    "covered-return": Story(story_covered, OWNER, ("commit.",)),
    "dropped": Story(
        story_dropped,
        SECOND,
        ("stand_in.", "cover.source", "cover.counts", "cover.traces", "cover.gap", "cover.note", "commit."),
    ),
    "dropped-return": Story(story_dropped, OWNER, ("commit.", "cover.")),
    "offer": Story(story_offer, SECOND, ("cover.table", "cover.offer", "cover.note", "copy_look.obey")),
    "merged": Story(story_merged, SECOND, ("cover.log", "cover.queue", "cover.prove", "cover.losses", "cover.note")),
    "yield": Story(story_yield, OWNER, ("commit.yield", "stand_in.", "commit.outlast", "commit.clear")),
    "empty-copy": Story(story_empty_copy, SECOND, ("copy_look.obey", "rollback.")),
    "renewed": Story(story_renewed, OWNER, ("copy_audit.", "copy_make.")),
    "altered": Story(story_altered, OWNER, ("commit.vet", "commit.part", "commit.quorum", *DECISION)),
    "release": Story(story_release, OWNER, ("stand_in.",)),
    "member": Story(story_member, OWNER, ("commit.ask", "commit.decide", "commit.gather", "commit.record"), 2),
    "members-copy": Story(story_member, MEMBERS_SECOND, ("copy_look.obey", "cover.gap", *DECISION), 2),
    "both": Story(story_both, SECOND, ("stand_in.read", "stand_in.ask", "stand_in.gather", "stand_in.record"), 2),
    "members-parts": Story(story_members_parts, MEMBER, ("commit.yield", "stand_in."), 2),
}
POLLING = (
    "stand_in.",
    "copy_look.",
    "cover.",
    "sink_recover.",
    "commit.yield",
    "commit.outlast",
    "commit.gather",
    "commit.quorum",
)
# The ordinary run
VISITED = ("sink", "dropped", "offer", "merged", "yield", "renewed", "altered", "release")
SAMPLE = {
    "sink": "stand_in.record:after:lost:1",
    "dropped": "commit.attach:sent:crash:1",
    "renewed": "copy_audit.record:before:crash:1",
    "altered": "commit.part:sent:crash:1",
}


@pytest.fixture
def start_cluster(lab, home, engine_name):
    started = []

    def start(n_shards=1):
        shape = (engine_name, n_shards, 2, "")
        if shape not in lab.running:
            folder = lab.folder / f"copies-{next(_numbers)}"
            lab.running[shape] = ClickHouses(folder, lab.zookeeper, engine_name, n_shards, 2, ordinary=True)
        store = f"zookeeper:{lab.zookeeper.address}/{home.name}-copies"
        cluster = Cluster(Shards(lab.running[shape].start(), home, store))
        cluster.stories = {name: story.tell for name, story in STORIES.items()}
        cluster.only = {name: story.steps for name, story in STORIES.items()}
        cluster.dies = ("covered-return", "dropped-return")
        started.append(cluster)
        return cluster

    yield start
    for cluster in started:
        cluster.end_life()
        cluster.shards.close()


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_sample(start_cluster):
    """Every step FOR_COPIES is visited at one of the nodes. The stories of SAMPLE have a fault."""
    cluster = start_cluster()
    visits = collections.Counter()
    for name in VISITED:
        for life in cluster.lives:
            life.arm("")
        cluster.place = STORIES[name].place
        STORIES[name].tell(cluster, SAMPLE.get(name, ""))
        assert cluster.life.fired() == (name in SAMPLE)
        visits += sum((life.visits() for life in cluster.lives), collections.Counter())
        cluster.check()
    assert_visited(visits, steps_in_code("FOR_COPIES"))


def steady_visits(cluster, name, engine_name):
    """A step that polls has no last visit that every run reaches, so its second visit takes that place."""
    visits = visited_by(cluster, name, (engine_name, "copies"))
    visits = {place: min(n, 1) if place.startswith("copy_audit.") else n for place, n in visits.items()}
    return collections.Counter({place: min(n, 2) if place.startswith(POLLING) else n for place, n in visits.items()})


@pytest.mark.big
@pytest.mark.parametrize("engine_name,kind", [*(("25.8", kind) for kind in KINDS), ("26.12", "crash")])
@pytest.mark.parametrize("name", STORIES)
def test_matrix(start_cluster, engine_name, name, kind):
    cluster = start_cluster(STORIES[name].n_shards)
    cluster.place = STORIES[name].place
    tell_all(cluster, name, faults_of(steady_visits(cluster, name, engine_name), kind))


# ---- the owner does not come back in time ----


def stop_at(cluster, life, place, *, frozen):
    """The node stops at that place of a prepare or a commit. It returns when the client has finished without it."""
    print(f"{life.server.node} stops at {place}, {frozen=}")
    renew_time_limit()
    xid, keys = cluster.transaction("stopped")
    cluster.away.add(life)
    life.arm(f"{place}:delay=1000" if frozen else place)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        told = pool.submit(ask_owner, cluster, xid)
        until(life.fired, f"{place} was not visited", pause=0.005)
        if not frozen:
            life.dead()
        cluster.take_away(life, frozen=frozen)
        try:
            at = cluster.second if life is cluster.owner else cluster.owner
            state = until(lambda: stored_state(cluster, at, xid, told), cluster.log)
            if state in ("Initialized", "Aborting", "Aborted"):
                cluster.call(at, lambda c: c.rollback(xid)).ok()
            else:
                cluster.commit_at(at, xid, keys, may_drop=True)
        finally:
            cluster.bring_back(life)
        assert state not in ("Initialized", "Aborting", "Aborted") or not told.result(60)
    life.arm("")
    cluster.settle()
    cluster.check()


def ask_owner(cluster, xid):
    """Returns whether the owner has promised anything."""
    answer = cluster.attempt(cluster.owner, lambda c: c.prepare(xid))
    if answer is None or answer.status != 200:
        return False
    cluster.attempt(cluster.owner, lambda c: c.commit(xid, wait_ms=0))
    return True


def stored_state(cluster, life, xid, told):
    """None while a running owner may still prepare it."""
    if life is cluster.owner and not told.done():
        return None
    return cluster.call(life, lambda c: c.get(xid)).ok()["state"]


STOPS = (
    "copy_make.begin:sent",
    "copy_make.send:sent",
    "copy_make.prepare:after",
    "prepare.record:sent",
    "prepare.record:after",
    "commit.decide:before",
    "commit.decide:sent",
    "commit.decide:after",
    "commit.move:after",
    "commit.attach:before",
    "commit.attach:sent",
    "commit.attach:after",
    "commit.settle:after",
    "commit.record:before",
    "commit.record:sent",
    "commit.clear:before",
)


@pytest.mark.big
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("frozen", [False, True], ids=["killed", "frozen"])
@pytest.mark.parametrize("n_shards,who", [(1, OWNER), (2, OWNER), (2, MEMBER)], ids=["owner", "root", "member"])
def test_a_holder_stops_at_each_step(start_cluster, n_shards, who, frozen):
    cluster = start_cluster(n_shards)
    for place in filter(ONLY_THESE.match, STOPS):
        if not (frozen and place.endswith(":sent")):  # a delay there slows the effect, not the node
            stop_at(cluster, cluster.lives[who], place, frozen=frozen)


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_an_attach_that_waits_in_a_frozen_server_doubles_nothing(start_cluster):
    """The tables do not deduplicate, so only the dropped replica stops that ATTACH."""
    cluster = start_cluster()
    owner, server = cluster.owner, cluster.server_of(cluster.owner)
    for life, table in itertools.product(cluster.lives, cluster.locals):
        cluster.server_of(life).query(f"ALTER TABLE {table} MODIFY SETTING replicated_deduplication_window = 0")
    xid, keys = cluster.transaction("late", "prepare")
    owner.arm("commit.attach:before:delay=900")
    owner.client.commit(xid, wait_ms=0).ok(202)
    until(owner.fired, pause=0.005)
    server.freeze()
    until(lambda: owner.visits()["commit.attach:sent"], cluster.log)
    cluster.take_away(owner, frozen=True)
    cluster.commit_at(cluster.second, xid, keys, may_drop=True)
    cluster.assert_rows(cluster.second)
    server.thaw()
    cluster.bring_back(owner)
    cluster.settle()
    cluster.check()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("fate", ["is lost", "runs on"])
def test_an_owner_whose_replica_is_dropped_keeps_its_copy(start_cluster, fate):
    """The replica goes after the owner has found it writable. Only the copy can finish the commit then."""
    cluster = start_cluster()
    owner, other = cluster.owner, cluster.server_of(cluster.second)
    replica = cluster.server_of(owner).replica
    xid, keys = cluster.transaction("given-up", "prepare")
    owner.arm("commit.vet:before:delay=900")
    owner.client.commit(xid, wait_ms=0).ok(202)
    until(owner.fired, pause=0.005)
    owner.server.freeze()
    for table in cluster.locals:
        cluster.drop_replica(other, replica, table)
    owner.server.thaw()
    until(lambda: owner.visits()["commit.part:after"] or owner.client.get(xid)["tries"], cluster.log)
    assert owner.client.get(xid)["copy"], cluster.log()
    if fate == "is lost":
        cluster.take_away(owner)
    else:  # as after the expiry of its session, without which no replica can be dropped
        cluster.tell_tables(owner, "SYSTEM RESTART REPLICA")
    at = cluster.second if fate == "is lost" else owner
    assert cluster.commit_at(at, xid, keys)["picked"] == "dropped"
    cluster.assert_rows(cluster.second)
    cluster.replace_dropped()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_an_owner_whose_server_dies_does_not_settle_for_one_copy(start_cluster):
    cluster = start_cluster()
    owner = cluster.owner
    xid, keys = cluster.transaction("alone", copies_min=1)
    owner.arm("copy_make.begin:before:delay=900")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pool.submit(owner.client.prepare, xid, wait_ms=3000)
        until(owner.fired, pause=0.005)
        cluster.server_of(owner).kill()
    cluster.shards.clickhouses.start()
    prepared = until(lambda: (answer := owner.client.prepare(xid)).status == 200 and answer, cluster.log)
    assert owner.client.metrics("prepares_with_one_copy_total") in ([], [0])
    assert prepared["copy"]["node"] == "n2"
    cluster.commit_at(owner, xid, keys)
    cluster.settle()
    cluster.check()
