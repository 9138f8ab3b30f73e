# SPDX-License-Identifier: Apache-2.0
"""A power cut before, during and after each step of write, prepare, commit and conversion, and after each answer.

ClickHouse must start again. What was prepared can be committed, and what was committed is there once. Anything else is
rolled back, and leaves nothing. The whole matrix is marked big; the ordinary run has test_sample.
"""
import http.client
import itertools
import os
import re
import shutil

import pytest

from crash_matrix import ONLY_THESE
from crash_stories import rows_of
from fixtures import renew_time_limit
from life import PLACES
from power_machine import machine  # noqa: F401
from rest import until

ROWS = 20  # in three parts
OWN_ROWS = 100  # so that ClickHouse loads a replica although its ZooKeeper lacks one of our parts
ANSWERS = ("write", "prepare", "commit")

_numbers = itertools.count(1)


class TableTransaction:
    """One transaction into a new table."""

    def __init__(self, machine, replicated, partitions="toYYYYMM(d)", settings=""):
        self.machine, self.engine, self.replicated = machine, machine.engine, replicated
        self.name = self.xid = f"t{next(_numbers)}"
        kind = f"ReplicatedMergeTree('/tables/power-{os.getpid()}-{self.name}', 'r1')" if replicated else "MergeTree"
        definition = f"ENGINE = {kind} PARTITION BY {partitions} ORDER BY a {settings}"
        self.table = self.engine.make(self.name, "d Date, a UInt64, s String", definition)
        self.engine.query(f"INSERT INTO {self.table} SELECT toDate('2024-01-01'), 1000, '' FROM numbers({OWN_ROWS})")
        machine.disk.sync()
        self.answered = []

    def arm(self, fault):
        self.machine.life.arm(fault)

    def prepared(self):
        """Between the prepare and the commit."""

    def tell(self, last="commit"):
        """Until the answer to `last`, or until chxad dies."""
        client = self.machine.life.client
        calls = {
            "begin": lambda: client.begin(self.xid),
            "write": lambda: client.write(self.xid, f"INSERT INTO {self.table} FORMAT CSV", rows_of(0, ROWS)),
            "prepare": lambda: client.prepare(self.xid),
            "commit": lambda: client.commit(self.xid),
        }
        for name, call in calls.items():
            try:
                call().ok((200, 201))
            except (OSError, http.client.HTTPException):
                return
            self.answered.append(name)
            if name == "prepare":
                self.prepared()
            if name == last:
                return

    def commit_ends(self):
        """The cut can take away a part that a replica has published, and nobody knows whether another one has fetched
        it. The operator looks; this table has no other replica. 26.7 would drop an equal clone as a repeat."""
        answer = self.machine.life.client.commit(self.xid)
        asks = r"the first is (\d+)_.*the file (\S+)\. If .*'back (\d+) ;'"
        told = answer.code == "BLOCKED" and re.search(asks, answer.error["message"])
        if told and self.replicated:
            partition, path, number = told.groups()
            detached = self.engine.paths(self.name)[0] / "detached"
            for clone in {*detached.glob(f"*_{number}_0"), *detached.glob(f"broken*_{partition}_*")}:
                shutil.rmtree(clone)
            with open(path, "a") as journal:
                journal.write(f"{'back' if self.engine.is_old else 'anew'} {number} ;\n")
        return answer.status == 200 and answer

    def check(self):
        life = self.machine.life
        state = life.call(lambda c: c.get(self.xid)).ok()["state"]
        assert state == "Committed" or "commit" not in self.answered
        if state in ("Initialized", "Aborting", "Aborted"):
            assert "prepare" not in self.answered
            life.call(lambda c: c.rollback(self.xid)).ok()
            want = ["0", "0"]
        else:
            assert until(self.commit_ends, life.server.log_tail, seconds=60)["heuristic"] is None
            want = [str(ROWS), str(sum(range(ROWS)))]
        got = self.engine.value(f"SELECT countIf(a < 1000), sumIf(a, a < 1000), countIf(a = 1000) FROM {self.table}")
        assert got.split() == [*want, str(OWN_ROWS)], life.server.log_tail()
        until(lambda: not self.engine.staged(), self.engine.staged)
        assert self.engine.detached(self.name) == []


class Conversion(TableTransaction):
    """Its table gets a wider type after the prepare, so chxad converts the rows by itself."""

    def prepared(self):
        self.engine.query(f"ALTER TABLE {self.table} MODIFY COLUMN s Nullable(String)")
        self.machine.disk.sync()  # ClickHouse does not sync the parts of a mutation
        self.machine.life.arm(self.fault)

    def arm(self, fault):
        """Only the conversion's own write and prepare are to meet it."""
        self.fault = fault

    def check(self):
        super().check()
        assert self.machine.life.client.get(self.xid).ok()["converted_to"] == f"{self.xid}:converted"
        found = self.engine.query(f"SELECT * FROM {self.table} WHERE a < 1000 ORDER BY a FORMAT CSV", raw=True)
        assert found.replace(b'"', b"") == rows_of(0, ROWS)


def cut_at(machine, replicated, place, names_first, kind=TableTransaction, **table):
    """place: a fault point, or the request whose answer has just come."""
    print(f"cut at {place}, {names_first=}")
    story = kind(machine, replicated, **table)
    story.arm("" if place in ANSWERS else place)
    story.tell(place)
    assert place in ANSWERS or machine.life.fired(), f"{place} was not visited"
    machine.cut(names_first)
    story.check()


def places_of(machine, replicated, operation, kind=TableTransaction):
    story = kind(machine, replicated)
    story.arm("")
    story.tell()
    steps = ("convert.", "carrier.") if operation == "convert" else f"{operation}."
    visited = [name for name in machine.life.visits() if name.startswith(steps) and name.endswith(PLACES)]
    assert len(visited) > 10, visited
    answer = [operation] if operation in ANSWERS else []
    return [place for place in visited + answer if ONLY_THESE.match(place)]


SAMPLES = {
    ("18.16", "sqlite", False): ("write", "prepare", "commit.move:after", "commit.attach:after", "commit"),
    ("18.16", "zookeeper", True): ("commit.attach:after", "commit"),
    ("25.8", "sqlite", False): ("write", "prepare", "commit.move:after", "commit.attach:after", "commit"),
    ("25.8", "zookeeper", True): ("commit.attach:after", "commit"),
    ("26.12", "sqlite", False): ("commit.attach:after",),
}


@pytest.mark.parametrize("engine_name,store_name,replicated", SAMPLES)
def test_sample(machine, engine_name, store_name, replicated):
    for place in SAMPLES[engine_name, store_name, replicated]:
        cut_at(machine, replicated, place, names_first=True)


@pytest.mark.parametrize("engine_name,store_name,replicated", [("18.16", "sqlite", False)])
def test_many_broken_parts(machine, replicated):
    """More than max_suspicious_broken_parts, in the target and in the scratch table."""
    for place in ("write", "commit.attach:after"):
        cut_at(machine, replicated, place, names_first=True, partitions="a")


@pytest.mark.parametrize("engine_name,store_name,replicated", [("26.12", "sqlite", False)])
def test_a_scratch_table_loads_however_broken_it_is(machine, replicated):
    """It has its target's settings. This limit stands for the defaults: 100 parts, or 1 GiB."""
    cut_at(machine, replicated, "write", names_first=True, settings="SETTINGS max_suspicious_broken_parts = 2")


@pytest.mark.big
@pytest.mark.parametrize("engine_name", ["18.16", "26.12"])
@pytest.mark.parametrize("store_name,names_first", [("sqlite", True), ("zookeeper", False)])
@pytest.mark.parametrize("replicated", [False, True])
@pytest.mark.parametrize("operation", ANSWERS)
def test_matrix(machine, replicated, operation, names_first):
    """ZooKeeper's records never lose anything, so they are furthest ahead of a disk that got nothing by chance."""
    for place in places_of(machine, replicated, operation):
        renew_time_limit()
        cut_at(machine, replicated, place, names_first)


@pytest.mark.parametrize("engine_name,store_name,replicated", [("25.8", "zookeeper", False)])
def test_conversion_sample(machine, replicated):
    """Before and after the converted rows take the place of the old ones, and when both are gone from staging."""
    for place in ("convert.write:after", "commit.follow:before", "commit"):
        cut_at(machine, replicated, place, names_first=True, kind=Conversion)


@pytest.mark.big
@pytest.mark.parametrize(
    "engine_name,store_name,names_first,replicated",
    [("25.8", "zookeeper", False, True), ("26.12", "sqlite", True, False)],
)
@pytest.mark.parametrize("operation", ["convert", "prepare", "commit"])
def test_conversion_matrix(machine, replicated, operation, names_first):
    """The prepare, and the steps of the commit that attach, are those of the converted rows."""
    for place in places_of(machine, replicated, operation, Conversion):
        renew_time_limit()
        cut_at(machine, replicated, place, names_first, Conversion)


@pytest.mark.versions
@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
@pytest.mark.parametrize("replicated", [False, True])
def test_the_steps_that_touch_parts(machine, replicated):
    """For the tier versions: ATTACH writes other files into a part on each version."""
    for place in ("prepare", "commit.attach:after", "commit"):
        cut_at(machine, replicated, place, names_first=True)
