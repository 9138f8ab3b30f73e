# SPDX-License-Identifier: Apache-2.0
"""Tells a story once for each fault in each step that it visits. test_crash.py says how."""

import collections
import os
import re
import time

import servers
from fixtures import renew_time_limit
from life import EFFECTS, PLACES
from steps import steps_in_code

KINDS = ("crash", "error", "lost", "delay")
DELAY_MS = 40
CASES_PER_TABLE = 40
PROBLEMS_MAX = 8
VISITS_MAX = 200
# These have their faults in test_retention.c, test_early_removal.py, tests/upgrade and test_crash_sql.py.
ELSEWHERE = steps_in_code("FOR_RETENTION", "FOR_UPGRADE", "FOR_SQL")

# A part of it: what these words match from the start, say CHXA_FAULT_ONLY='commit\.|.*:sent:'.
ONLY_THESE = re.compile(os.environ.get("CHXA_FAULT_ONLY", ""))
# A line for each cell that ran, and how it ended, is added to this file.
CELLS = os.environ.get("CHXA_FAULT_CELLS")


def faults_of(visits, kind):
    """Every fault of that kind in what a story visited: at its first occurrence, and at its last."""
    effects = collections.Counter()
    for name, count in visits.items():
        step, what = name.rsplit(":", 1)
        effects[step] += count if what in EFFECTS else 0
    found = []
    for name, count in visits.items():
        step, what = name.rsplit(":", 1)
        if kind == "crash" and what in PLACES:
            found.append((f"{name}:crash", count))
        elif kind == "delay" and what in PLACES:
            found.append((f"{name}:delay={DELAY_MS}", effects[step] if what == "sent" else count))
        elif kind == "error" and what in EFFECTS:
            found.append((f"{step}:before:error", effects[step]))
        elif kind == "lost" and what in EFFECTS:
            found += [(f"{step}:{place}:lost", effects[step]) for place in ("before", "after")]
        if kind in ("error", "lost") and what in ("clickhouse", "store") and visits[f"{step}:sent"]:
            found.append((f"{step}:sent:{kind}", effects[step]))
    return [
        f"{fault}:{nth}"
        for fault, count in sorted(set(found))
        if count and ONLY_THESE.match(fault)
        for nth in sorted({1, count})
    ]


_visited = {}


def visited_by(world, story, key):
    """What the story visits without a fault; told once for each pair."""
    if (story, key) not in _visited:
        told = []
        for _ in range(2):
            world.stories[story](world, "")
            told.append(world.life.visits())
            circles = {name: n for name, n in told[-1].items() if n > VISITS_MAX}
            assert not circles, f"a step that waits for something runs in circles: {circles}"
        # What happens each time, not what a busy machine brought once (a time-out, say); a table's first scratch table
        # is made in the first round only.
        visits = told[0] & told[1]
        visits.update(
            {name: n for name, n in told[0].items() if name.startswith("write.scratch:") and name not in visits}
        )
        heads = world.only.get(story, "")
        visits = collections.Counter(
            {name: n for name, n in visits.items() if name.startswith(heads) and not name.startswith(ELSEWHERE)}
        )
        _visited[story, key] = visits
        world.check()
    return _visited[story, key]


def tell(world, story, fault):
    """One case. True: the fault happened."""
    life, deaths = world.life, world.life.deaths
    life.twice = ":delay=" in fault
    life.refused = ":sent:error" in fault
    world.stories[story](world, fault)
    life.twice = life.refused = False
    fired = life.fired()
    at_most = fault.split(":")[0] in steps_in_code("STEP_CACHED") and re.search(":(error|lost):", fault)
    assert fired or at_most or not fault.endswith(":1"), f"{fault} was not visited"
    world.check()
    if life.deaths > deaths + (story in world.dies):
        life.restart()
        world.check()
    return fired


def note(world, story, fault, how):
    if CELLS:
        store = world.life.server.store.split(":")[0]
        with open(CELLS, "a", encoding="utf-8") as file:
            print(time.strftime("%H:%M:%S"), world.engine.name, store, story, fault, how, file=file)


def tell_all(world, story, faults):
    fired, problems = 0, []
    for number, fault in enumerate(faults, 1):
        renew_time_limit()
        if fault.startswith("write.scratch:"):
            world.fresh_tables()  # no scratch table for these is there yet
        try:
            happened = tell(world, story, fault)
            fired += happened
            note(world, story, fault, "passed" if happened else "not visited")
        except (AssertionError, OSError, servers.ServerFailed) as problem:
            note(world, story, fault, f"failed: {str(problem).splitlines()[:1]}")
            problems.append(f"\n---- {story} with {fault}: {problem}")
            assert len(problems) < PROBLEMS_MAX, "".join(problems)
            world.end_life()
            world.fresh_tables()
            world.new_life()
        if number % CASES_PER_TABLE == 0:
            world.fresh_tables()
    world.life.restart()
    world.check()
    print(f"{story}: {len(faults)} faults, {fired} happened")
    assert not problems, "".join(problems)
    assert fired >= len(faults) * 8 // 10  # the last visit of some is not the last every time
    world.life.stop()


PAIRS = [("18.16", "zookeeper"), ("25.8", "zookeeper"), ("26.12", "sqlite")]
ALL_PAIRS = [*PAIRS, ("18.16", "sqlite"), ("26.12", "zookeeper")]


def assert_visited(visits, steps):
    for step in sorted(steps):
        assert visits[f"{step}:before"], f"{step} is in no story"
        has_effect = any(visits[f"{step}:{effect}"] for effect in EFFECTS)
        assert has_effect or step in steps_in_code("STEP_LEADS"), f"{step} started no effect, and is not STEP_LEADS"
        assert visits[f"{step}:sent"] or step not in steps_in_code("STEP_SENDS"), f"{step} does not call op_sent"


def sample_of(visits, heads):
    """Each step once, and each kind at every fourth of them."""
    faults = {}
    for kind in KINDS:
        for fault in faults_of(visits, kind):
            faults.setdefault(fault.split(":")[0], []).append(fault)
    steps = sorted(step for step in faults if step.startswith(heads))
    return [faults[step][len(faults[step]) * (number % 4) // 4] for number, step in enumerate(steps)]
