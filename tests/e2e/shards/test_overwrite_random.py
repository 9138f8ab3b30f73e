# SPDX-License-Identifier: Apache-2.0
"""Seeded mixes of appends, overwrites and mutations on two shards, compared with a model of each partition.

The commits of a round run at the same time. One order of them must explain the table and its view's, on both shards.
CHXA_OVERWRITE_SEEDS sets the number of seeds.
"""

import collections
import concurrent.futures
import datetime
import itertools
import os
import random

import pytest

from days import begin, deleter, insert

ROUNDS = 4
DAYS = [datetime.date(2026, 11, 29) + datetime.timedelta(n) for n in range(4)]  # a week and a month begin
KEYS = {
    "{day}": lambda row: f"{row.day:%Y%m%d}",
    "toYYYYMM({day})": lambda row: f"{row.day:%Y%m}",
    "toMonday({day})": lambda row: f"{row.day - datetime.timedelta(row.day.weekday()):%Y%m%d}",
    "(toStartOfMonth({day}), k % 3)": lambda row: f"{row.day:%Y%m}01-{row.k % 3}",
    "tuple()": lambda row: "all",
}
ENGINES = (
    "SummingMergeTree",
    "MergeTree",
    "ReplicatedMergeTree",
    "CollapsingMergeTree(v)",
    "ReplicatedSummingMergeTree",
    "ReplacingMergeTree",
)

Row = collections.namedtuple("Row", "day k v")
Job = collections.namedtuple("Job", "xid rows replaces views")


class Mix:
    """A model has the rows of the table, and those of its view's table. Rows that cancel are left out."""

    def __init__(self, shards, seed):
        self.shards, self.client, self.random = shards, shards.client, random.Random(seed)
        key, engine = list(KEYS)[seed % len(KEYS)], ENGINES[seed % len(ENGINES)]
        view_key = key if self.random.random() < 0.7 else self.random.choice(list(KEYS))
        self.id_of, self.is_alike, self.may_cancel = KEYS[key], view_key == key, "Replacing" not in engine
        self.numbers, self.model = itertools.count(), (set(), set())
        layout = "PARTITION BY {} ORDER BY k"
        self.table = shards.make("t", "day Date, k UInt32, v Int8", layout.format(key.format(day="day")), engine=engine)
        shards.make("behind", "d Date, k UInt32, v Int8", layout.format(view_key.format(day="d")), engine=ENGINES[0])
        shards.query_all(
            "CREATE MATERIALIZED VIEW {db}.v TO {db}.behind_local AS SELECT day AS d, k, v FROM {db}.t_local"
        )

    def new_rows(self, n):
        return [Row(self.random.choice(DAYS), next(self.numbers), 1) for _ in range(n)]

    def stage(self, xid):
        choose = self.random.choice
        kind, views = choose([None, None, "ids", "ids", "written", "written", "all"]), "apply"
        rows, cancelled = (
            self.new_rows(choose([0, 1, 2, 4] if kind else [3, 8])),
            self.new_rows(choose([0, self.may_cancel])),
        )
        replaces = set(map(self.id_of, rows + cancelled + self.new_rows(kind == "ids"))) if kind else set()
        if kind:
            value = ",".join(sorted(replaces)) if kind == "ids" else kind
            views = choose(["overwrite", "overwrite", "apply", "skip"])
            answer = self.client.write(xid, insert(self.table), overwrite=value, views=views, allow_empty=1)
            if views == "overwrite" and value != "all" and not self.is_alike:
                answer.fails("OUTSIDE_OVERWRITE")
                return Job(xid, [], set(), views)
            answer.ok()
            replaces = None if value == "all" else replaces
        for part in (rows[:1], rows[1:] + cancelled + [row._replace(v=-1) for row in cancelled]):
            body = "".join("{}\t{}\t{}\n".format(*row) for row in part).encode()
            self.client.write(xid, insert(self.table), body, views="skip" if views == "skip" else None).ok()
        if choose([False, True]):
            self.client.prepare(xid).ok()
        return Job(xid, rows, replaces, views)

    def after(self, jobs):
        def kept(rows, job):
            return {row for row in rows if job.replaces is not None and self.id_of(row) not in job.replaces}

        table, behind = self.model
        for job in jobs:
            table = kept(table, job) | set(job.rows)
            behind = kept(behind, job) if job.views == "overwrite" else behind
            behind = behind if job.views == "skip" else behind | set(job.rows)
        return table, behind

    def mutate(self):
        rest = self.random.randrange(7)
        statement = self.random.choice(
            ["DELETE FROM {} WHERE {}", "ALTER TABLE {} DELETE WHERE {} SETTINGS mutations_sync = 1"]
        )
        self.shards.query_all(statement.format("{db}.t_local", f"k % 7 = {rest}"))
        self.model = {row for row in self.model[0] if row.k % 7 != rest}, self.model[1]

    def read(self, name, day):
        found = set()
        for shard, engine in enumerate(self.shards.engines):
            for text, k, v in engine.rows(
                f"SELECT {day}, k, sum(v) AS s FROM {engine.table(name)} GROUP BY ALL HAVING s != 0"
            ):
                assert int(k) % 2 == shard
                found.add(Row(datetime.date.fromisoformat(text), int(k), int(v)))
        return found

    def stored(self):
        return self.read("t_local", "day"), self.read("behind_local", "d")

    def play_round(self):
        options = self.random.choices([{}, {}, {"batch": True}, {"compact": True}], k=self.random.randint(2, 4))
        xids = [begin(self.client, **one) for one in options]  # they overlap, so that any order is right
        jobs = [self.stage(xid) for xid in xids]
        for _ in range(self.random.choice([0, 2])):
            self.mutate()
        with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
            list(pool.map(lambda job: deleter(self.shards.nodes[0].url).commit(job.xid).ok(), jobs))
        stored = self.stored()
        assert stored in map(self.after, itertools.permutations(jobs)), (self.model, jobs)
        self.model = stored


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(int(os.environ.get("CHXA_OVERWRITE_SEEDS", "6"))))
def test_each_partition_has_what_the_model_says(start_shards, only_26, seed):
    mix = Mix(start_shards(connect=deleter), seed)
    for _ in range(ROUNDS):
        mix.play_round()
    for statement in ("DETACH TABLE {db}.t_local SYNC", "ATTACH TABLE {db}.t_local"):  # as in a restart
        mix.shards.query_all(statement)
    assert mix.stored() == mix.model
