# SPDX-License-Identifier: Apache-2.0
"""The matrix of test_crash.py for the audit of a prepared transaction, by an operator with ordinary grants.

An audit table is whole whenever it exists. It goes with its transaction, and the commit stores each row once.
"""

import functools
import itertools

import pytest

from crash_matrix import KINDS, assert_visited, faults_of, tell_all, visited_by
from crash_stories import second, world  # noqa: F401
from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from rest import until
from steps import steps_in_code

STEPS = steps_in_code("FOR_AUDIT")
_numbers = itertools.count(1)


def story_audit(ida, world, fault):
    """Audits a plain and a replicated table, and that of a view without rows. Commits and rolls back in turns."""
    run, engine = next(_numbers), world.engine
    xid, view = f"audit{run}", engine.table(f"v{world.names[0]}")
    select = f"SELECT a FROM {world.tables[0]} WHERE s = 'never'"
    engine.query(f"CREATE MATERIALIZED VIEW IF NOT EXISTS {view} TO {engine.table('empty')} AS {select}")

    def shown():
        found = ida.audit_tables()
        assert all(n == (0 if name.endswith("empty") else 20) for name, n in found.items()), f"{found}\n{world.log()}"
        return found

    def audit(client):
        try:
            return client.request("POST", client.path(xid, "audit"), headers=ida.headers)
        finally:
            shown()

    def is_cleared():
        world.life.call(lambda c: c.get(xid)).ok()  # restarts a node that has died in a DROP
        return not shown()

    world.begin(xid)
    first = world.write(xid)
    world.end(xid, first, "prepare")
    world.life.arm(fault)
    tables = world.life.call(audit).ok()["tables"]
    assert [one["table"] for one in tables] == [*world.names, "empty"]
    for one in tables[:2]:
        (got,) = ida.rows(f"SELECT uniqExact(a), min(a) FROM {ida.database}.{one['audit_table']}")
        assert list(got) == ["20", str(first)], world.log()
    world.end(xid, first, "commit" if run % 2 else "rollback")
    until(is_cleared, world.log)


@pytest.fixture
def visits(ida, world, engine_name, store_name):  # noqa: F811
    sealed_by_column = "ENGINE = MergeTree ORDER BY a DESC SETTINGS allow_experimental_reverse_key = 1"
    world.engine.make("empty", "a UInt64", sealed_by_column)
    ida.grant("INSERT ON chxa.operators")
    world.stories, world.only = {"audit": functools.partial(story_audit, ida)}, {"audit": (*STEPS, "fill.")}
    return visited_by(world, "audit", (engine_name, store_name))


@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite")])
def test_sample(world, visits, engine_name, store_name):  # noqa: F811
    assert_visited(visits, STEPS)
    tell_all(world, "audit", ["audit.name:after:lost:1", "audit_end.drop:before:crash:1"])


@pytest.mark.big
@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite")])
@pytest.mark.parametrize("kind", KINDS)
def test_matrix(world, visits, engine_name, store_name, kind):  # noqa: F811
    tell_all(world, "audit", faults_of(visits, kind))
