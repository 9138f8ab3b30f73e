# SPDX-License-Identifier: Apache-2.0
"""The matrix of test_crash.py for a view's join and a SELECT that read what their transaction has staged."""

import contextlib
import http.client
import itertools

import pytest

import versions
from crash_matrix import KINDS, assert_visited, faults_of, sample_of, tell_all, visited_by
from crash_stories import world  # noqa: F401
from inbox_users import KEEPER, engine  # noqa: F401
from rest import Client, until
from sql_session import Session
from steps import steps_in_code

STEPS = steps_in_code("FOR_PREVIEW")
OF_VIEWS = ("write.preview",)
OF_READS = tuple(step for step in STEPS if step not in OF_VIEWS)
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


def story_read(world, fault):
    """A read that succeeds is right, and a later one does succeed. The second finds a partition changed."""
    engine, life, xid = world.engine, world.life, f"read:{next(_numbers)}"
    table = engine.table("days")
    left = "SELECT name FROM system.tables WHERE database = 'chxa_s_by_twin'"

    def read(query):
        for _ in range(4):
            try:
                reply = Session(life.server, user="twin", chxa_txn=xid).send(query)
            except (OSError, http.client.HTTPException):
                life.buried()
                continue
            if reply.status == 200:
                return int(reply.body)
        raise AssertionError(f"{query} keeps failing\n{world.log()}")

    def committed():
        return int(engine.value(f"SELECT sum(a) FROM {table} WHERE d != 1"))

    client = Client(life.server.url, headers={"X-ClickHouse-User": "twin"})
    client.begin(xid).ok(201)
    client.write(xid, f"DELETE FROM {table} WHERE d = 1").ok()
    client.write(xid, f"INSERT INTO {table} VALUES (1, 100), (2, 1000)").ok()
    life.arm(fault)
    assert read(f"SELECT sum(a) FROM {table} WHERE d < 99") == committed() + 1100, world.log()
    engine.query(f"INSERT INTO {table} VALUES (2, 7)")
    assert read(f"SELECT sum(a) FROM {table}") == committed() + 1100, world.log()
    life.call(lambda c: c.rollback(xid)).ok()
    until(lambda: not engine.rows(left), world.log)


@pytest.fixture
def second():
    return "MergeTree"


@contextlib.contextmanager
def days(engine):  # noqa: F811
    """The table of story_read. Its row policy is for another user."""
    table = engine.make("days", "d UInt8, a UInt64", "ENGINE = MergeTree PARTITION BY d ORDER BY a")
    engine.query(f"INSERT INTO {table} SELECT number, number FROM numbers(18)")
    with contextlib.ExitStack() as later:
        if versions.is_whole(engine.server.version):
            engine.query(f"CREATE ROW POLICY other ON {table} USING 0 TO bob", settings=KEEPER)
            later.callback(engine.query, f"DROP ROW POLICY other ON {table}", settings=KEEPER)
        yield


@pytest.fixture
def visits(world, engine_name, store_name):  # noqa: F811
    """For each story."""
    world.stories = {"preview": story_preview, "read": story_read}
    world.only = {"preview": (*OF_VIEWS, "fill."), "read": OF_READS}
    with days(world.engine):
        yield {story: visited_by(world, story, (engine_name, store_name)) for story in world.stories}


@pytest.mark.slow
@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite")])
def test_sample(world, visits, engine_name, store_name):  # noqa: F811
    assert_visited(visits["preview"], OF_VIEWS)
    assert_visited(visits["read"], OF_READS)
    tell_all(world, "read", sample_of(visits["read"], OF_READS))
    world.life.start()
    tell_all(world, "preview", sample_of(visits["preview"], (*OF_VIEWS, "fill.attach")))


@pytest.mark.big
@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "zookeeper"), ("26.12", "sqlite")])
@pytest.mark.parametrize("story", ["preview", "read"])
@pytest.mark.parametrize("kind", KINDS)
def test_matrix(world, visits, engine_name, store_name, story, kind):  # noqa: F811
    tell_all(world, story, faults_of(visits[story], kind))
