# SPDX-License-Identifier: Apache-2.0
"""The matrix of test_crash.py for a write whose view reads what its transaction has staged."""

import itertools

import pytest

from crash_matrix import KINDS, assert_visited, faults_of, sample_of, tell_all, visited_by
from crash_stories import world  # noqa: F401
from steps import steps_in_code

STEPS = steps_in_code("FOR_PREVIEW")
_numbers = itertools.count(1)


def story_preview(world, fault):
    """The view of the second table keeps the rows that the first has, too."""
    run, engine = next(_numbers), world.engine
    view, xid, (known, source) = engine.table(f"preview{run}"), f"preview:{run}", sorted(world.tables)
    select = f"SELECT a FROM {source} WHERE a IN (SELECT a FROM {known})"
    engine.query(f"CREATE MATERIALIZED VIEW {view} ENGINE = MergeTree ORDER BY a AS {select}")
    try:
        world.life.arm(fault)
        world.begin(xid)
        first = world.write(xid, [known, source], again=True)
        world.end(xid, first, "commit")
        assert engine.value(f"SELECT count(), min(a) FROM {view}").split() == ["20", str(first)], world.log()
    finally:
        engine.query(f"DROP TABLE {view}")


@pytest.fixture
def second():
    return "MergeTree"


@pytest.fixture
def visits(world, engine_name, store_name):  # noqa: F811
    world.stories, world.only = {"preview": story_preview}, {"preview": STEPS}
    return visited_by(world, "preview", (engine_name, store_name))


@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite")])
def test_sample(world, visits, engine_name, store_name):  # noqa: F811
    assert_visited(visits, STEPS)
    tell_all(world, "preview", sample_of(visits, STEPS))


@pytest.mark.big
@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "zookeeper"), ("26.12", "sqlite")])
@pytest.mark.parametrize("kind", KINDS)
def test_matrix(world, visits, engine_name, store_name, kind):  # noqa: F811
    tell_all(world, "preview", faults_of(visits, kind))
