# SPDX-License-Identifier: Apache-2.0
"""Each cause that can stop a commit, and each action of an operator: once with the owner, and once without it.

A story runs twice on the same cluster. The second time, the owner's chxad is lost where the story says. The state,
`blocked`, the causes and the advice must then be the same, unless EXCEPTIONS says how they differ and why.
"""

import re
import shutil

import pytest

import servers
import stored
from operator_calls import post
from rest import until
from tool import Tool

STORIES = {}  # by name: its function, and the outcome with the owner

NO_STORY = {
    "the commit has ended": "table_recreated parts_unproven column_renamed alter_missed",
    "it stops no commit": "auto_converted column_dropped view_dropped",
    "the transaction is rolled back": "timed_out left_empty left_with_rows",
    "a restored transaction has no copy, so nobody stands in": "restoring restored before_root",
    "only an error has it, and no record": "clickhouse_away table_read_only table_unshown replicas_lacking "
    "still_open",
    "a transaction with a DELETE has no copy": "mutation_awaited mutation_gone superseded overtaken rows_changed "
    "replace_later",
    "it changes nothing": "show",
    "each of its actions has a story": "resolve",
}

# Why an outcome differs without the owner. Then by story: the fields that differ, and of the advice some words.
WAITS = {"state": "Prepared", "blocked": True, "advice": "It continues by itself when the reason is gone"}
EXCEPTIONS = {
    "only the owner can convert or discard rows; the reason says what to do instead": {
        "table_altered": {"causes": [], "advice": WAITS["advice"]},
        "convert": WAITS,
        "discard": WAITS,
    },
    "before the decision, a stand-in stores no obstacle but a changed table; only its answer has the others": {
        "parts_unexplained": {"blocked": False, "causes": [], "advice": "any node can commit it"},
        "folder_gone": {"blocked": False, "causes": ["folder_gone"], "advice": "Start node n1 again"},
        "branch_unsure": {"causes": [], "advice": "any node can commit it"},
        "disk_lost": {"blocked": False},
        "files_gone": {"blocked": False, "causes": ["files_gone"], "advice": "roll the transaction back"},
    },
    "after the decision, the copy is blocked; the reason names it, and it has the cause and the advice": {
        "parts_gone": {"causes": ["attach_unknown"], "advice": WAITS["advice"]},
    },
    "a transaction whose owner runs cannot be abandoned": {"abandon": {"state": "Aborted", "advice": ""}},
}
DIFFERENCES = {name: fields for stories in EXCEPTIONS.values() for name, fields in stories.items()}


class Scene:
    """A prepared transaction of node n1, with a table of its own. Requests go to n1, or once that is lost to n2."""

    def __init__(self, shards, xid, loses_owner):
        self.shards, self.xid, self.loses_owner = shards, xid, loses_owner
        self.is_replicated = len(shards.clickhouses.shards) == 1
        self.local = f"{xid}_local"
        self.client = shards.client
        self.obstacles = []

    def prepare(self, **fields):
        """With two replicas it has a copy. With two shards, all its rows are in a branch."""
        if self.is_replicated:
            self.shards.make(self.xid, "k UInt64, v String", engine="ReplicatedMergeTree")
            table, fields = self.shards.table(self.local), {"copies": 2, **fields}
        else:
            table = self.shards.make(self.xid, "k UInt64, v String", cluster="last")
        self.record = self.shards.client.prepared(self.xid, table, b"1\ta\n", **fields).json
        other = self.record["copy"]["id"] if self.is_replicated else self.record["branches"][-1]["xid"]
        self.ids = [self.xid, other]

    def lose_owner(self):
        if self.loses_owner:
            self.shards.nodes[0].bury()
            self.client = self.shards.clients[1]
            until(lambda: not self.client.request("GET", "/v1/nodes").ok()["nodes"][0]["live"])

    def folders(self):
        """The owner's, and that of its copy or branch."""
        pairs = zip(self.shards.engines, self.ids, strict=True)
        return [engine.roots()[0] / "chxa" / f"t-{xid}" for engine, xid in pairs]

    def while_stopped(self, harm):
        """The nodes that run find the harm when they start again, and no obstacle."""
        running = [node for node in self.shards.nodes if node.process.poll() is None]
        for node in running:
            node.bury()
        harm()
        self.remove_obstacles()
        for node in running:
            node.spawn()
        for node in running:
            node.wait_up()

    def alter(self):
        table = self.shards.table(self.local)
        self.shards.engines[0].query(f"ALTER TABLE {table} MODIFY COLUMN v Nullable(String) SETTINGS alter_sync = 2")

    def block_after_the_decision(self):
        record = self.shards.clients[1].get(self.ids[1])
        self.obstacles = [self.shards.engines[1].obstruct(self.local, record)]
        if self.loses_owner:
            self.lose_owner()
        else:
            self.obstacles.append(self.shards.engines[0].obstruct(self.local, self.shards.client.get(self.xid)))
        self.commit()
        self.wait_for(lambda record: record["state"] == "Committing" and record["blocked"])

    def remove_obstacles(self):
        while self.obstacles:
            self.obstacles.pop().rmdir()

    def wait_until_both_know(self):
        """That their files are gone."""
        self.wait_for(lambda record: record["causes"] and record["copy"]["files"] == "missing")

    def remove_parts(self):
        for folder in self.folders():
            for part in list(folder.glob("*/checksums.txt")):
                shutil.rmtree(part.parent)

    def commit(self, wait_ms=None):
        """As for all requests, the outcome counts, and not the answer."""
        print(self.client.commit(self.xid, wait_ms=wait_ms))

    def resolve(self, action):
        print(post(self.client, self.xid, "resolve", {"action": action, "reason": "why"}))

    def wait_for(self, condition):
        until(lambda: condition(self.client.get(self.xid)), lambda: self.client.get(self.xid))

    def outcome(self):
        """As an operator at n2 sees it."""
        if self.client.get(self.xid).status == 404:
            return {"state": "forgotten", "blocked": False, "causes": [], "advice": ""}
        (record,) = Tool(self.shards.nodes[1].url).json("show", self.xid)["transactions"]
        advice = re.sub(r" for \d[^.)]*(\.\d[^.)]*)?", "", record["next"]).replace(self.xid, "XID")
        return {"state": record["state"], "blocked": record["blocked"], "causes": record["causes"], "advice": advice}

    def ends_as(self, fields, words=""):
        """Waits for an outcome with these fields, whose advice has these words, and returns it."""

        def reached():
            found = self.outcome()
            return fields.items() <= found.items() and words in found["advice"] and found

        return until(reached, lambda: f"{self.xid} is {self.outcome()}, and not {fields}, {words!r}", pause=0.3)


def story(state, *causes, blocked=False):
    """The function has the name of a cause or an action. The arguments are the outcome with the owner."""

    def add(function):
        STORIES[function.__name__] = function, {"state": state, "blocked": blocked, "causes": list(causes)}
        return function

    return add


# ---- causes ----


@story("Prepared", "table_altered", blocked=True)
def table_altered(scene):
    scene.prepare()
    scene.alter()
    scene.lose_owner()
    scene.commit()


@story("Committing", "quorum_awaited")
def quorum_awaited(scene):
    scene.prepare(quorum=2)
    scene.shards.query_all(f"SYSTEM STOP FETCHES {scene.shards.table(scene.local)}")
    scene.lose_owner()
    scene.commit(wait_ms=200)
    scene.wait_for(lambda record: "quorum_awaited" in record["causes"])


@story("Committing", "attach_unknown", "parts_gone", blocked=True)
def parts_gone(scene):
    scene.prepare()
    scene.block_after_the_decision()
    scene.while_stopped(scene.remove_parts)
    scene.commit()


@story("Prepared", "parts_unexplained", blocked=True)
def parts_unexplained(scene):
    scene.prepare()
    for folder in scene.folders():
        shutil.copytree(next(folder.glob("*/checksums.txt")).parent, folder / "99")
    scene.lose_owner()
    scene.commit()


@story("Committed")
def commit_forgotten(scene):
    """The owner continues such a commit at once, so the cause does not stay."""

    def go_back():
        with stored.opened(scene.shards.store) as store:
            for xid, text in texts.items():
                store.set_text(xid, text)

    scene.prepare()
    with stored.opened(scene.shards.store) as store:
        texts = {xid: store.text(xid) for xid in scene.ids}
    scene.block_after_the_decision()
    scene.while_stopped(go_back)
    scene.commit()


@story("Prepared", "parts_gone", "folder_gone", blocked=True)
def folder_gone(scene):
    scene.prepare()
    scene.while_stopped(lambda: [shutil.rmtree(folder) for folder in scene.folders()])
    scene.wait_until_both_know()
    scene.lose_owner()
    scene.commit()


@story("Prepared", "branch_unsure")
def branch_unsure(scene):
    scene.prepare()
    scene.while_stopped(lambda: shutil.rmtree(scene.folders()[1]))
    until(lambda: scene.shards.clients[1].get(scene.ids[1])["causes"])
    scene.lose_owner()
    print(scene.client.rollback(scene.xid))


@story("Prepared", "disk_lost", blocked=True)
def disk_lost(scene):
    scene.prepare()
    scene.while_stopped(lambda: [engine.clean_staged() for engine in scene.shards.engines])
    scene.wait_until_both_know()
    scene.lose_owner()
    scene.commit()


@story("Prepared", "parts_gone", blocked=True)
def files_gone(scene):
    """The cause stays until the owner's commit finds the same."""
    scene.prepare()
    scene.remove_parts()
    scene.wait_until_both_know()
    assert scene.client.get(scene.xid)["causes"] == ["files_gone"]
    scene.lose_owner()
    scene.commit()


# ---- actions ----


@story("Committed")
def commit(scene):
    scene.prepare()
    scene.lose_owner()
    scene.commit()


@story("Aborted")
def rollback(scene):
    scene.prepare()
    scene.lose_owner()
    scene.client.rollback(scene.xid).ok()


@story("Committed")
def recover(scene):
    scene.prepare(sink=scene.xid, epoch=1)
    scene.lose_owner()
    scene.client.recover(scene.xid, 2, commit=[scene.xid]).ok()


@story("forgotten")
def forget(scene):
    rollback(scene)
    until(lambda: scene.client.forget(scene.xid).status < 300, "its copy to end")


@story("Prepared")
def abandon(scene):
    scene.prepare()
    scene.lose_owner()
    print(post(scene.client, scene.xid, "abandon", reason="why"))


@story("Committed")
def retry(scene):
    scene.prepare()
    scene.block_after_the_decision()
    scene.remove_obstacles()
    scene.resolve("retry")


@story("Committed")
def convert(scene):
    table_altered(scene)
    scene.resolve("convert")


@story("Committed")
def discard(scene):
    table_altered(scene)
    scene.resolve("discard")


@story("Committed")
def waive_quorum(scene):
    quorum_awaited(scene)
    scene.resolve("waive_quorum")


def listed(path, pattern):
    found = re.findall(pattern, (servers.ROOT / path).read_text(), re.MULTILINE)
    assert found, path
    return set(found)


def test_each_cause_and_action_has_a_story():
    causes = listed("proto/causes.def", r'^CAUSE\(\w+, "(\w+)"')
    commands = listed("client/tool/commands.def", r'^TOOL_COMMAND\((\w+), "(?:XID…|SINK)"')
    actions = listed("server/api/api_operator.c", r'\[COORD_RESOLVE_\w+\] = "(\w+)"')
    told = {name for story, (_, outcome) in STORIES.items() for name in (story, *outcome["causes"])}
    assert sorted(causes | commands | actions) == sorted([*told, *" ".join(NO_STORY.values()).split()])
    assert DIFFERENCES.keys() <= STORIES.keys()


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("name", STORIES)
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_the_outcome_does_not_depend_on_the_owner(start_shards, name):
    shards = start_shards(*((2, 1) if name == "branch_unsure" else (1, 2)), commit_retry_ms=200, auto_convert="false")
    tell, expected = STORIES[name]
    first, second = Scene(shards, "x1", loses_owner=False), Scene(shards, "x2", loses_owner=True)
    tell(first)
    with_owner = first.ends_as(expected)
    tell(second)
    differences = DIFFERENCES.get(name, {})
    fields = {**with_owner, **differences}
    without = second.ends_as(fields, fields.pop("advice") if "advice" in differences else "")
    assert [field for field in differences if without[field] == with_owner[field]] == [], "no exception any more"
    if without["state"] == "Committed":
        assert shards.counts(second.local)[1] == 1
