# SPDX-License-Identifier: Apache-2.0
"""The matrix of test_crash.py for an ordinary user's INSERT … SELECT, and for batches on the native port."""

import datetime
import itertools
import operator

import pytest

import clickhouse_driver
from crash_matrix import KINDS, assert_visited, faults_of, sample_of, tell_all, visited_by  # noqa: F401
from crash_stories import world  # noqa: F401
from native_clients import driver, port_of
from rest import until
from steps import steps_in_code

_numbers = itertools.count(1)


def story_inbox(world, fault):
    """Each table gets two statements, each twice. A SELECT feeds the view of one, and VALUES are copied to it."""
    run, engine = next(_numbers), world.engine
    view, xid, first = engine.table(f"inbox_view{run}"), f"inbox:{run}", run * 20
    engine.query(f"CREATE MATERIALIZED VIEW {view} ENGINE = MergeTree ORDER BY a AS SELECT a FROM {min(world.tables)}")
    try:
        world.life.arm(fault)
        world.begin(xid)
        for table, half in itertools.product(sorted(world.tables) * 2, (first, first + 10)):
            statement = f"INSERT INTO {table} SELECT toDate('2024-01-01'), number + {half}, 'x' FROM numbers(10)"
            if half != first:
                values = ", ".join(f"('2024-01-01', (SELECT {half + n}), 'x')" for n in range(10))
                statement = f"INSERT INTO {table} VALUES {values}"
            write_id = f"{table}{half}".replace("`", "")
            world.life.call(operator.methodcaller("write", xid, statement, write_id=write_id)).ok()
        world.end(xid, first, "commit")
        assert engine.value(f"SELECT count(), min(a) FROM {view}").split() == ["20", str(first)], world.log()
        left = "SELECT name FROM system.tables WHERE database = 'chxa_s_by_default'"
        until(lambda: not engine.query(left), world.log, seconds=60)
    finally:
        engine.query(f"DROP TABLE {view}")


def writes_blocks(world, xid, first):
    """For each table: an INSERT into a new inbox, one into a batch, one too large for that, and one into a batch."""
    with driver(port_of(world.life.server), world.engine, settings={"chxa_txn": xid}) as session:
        for table, (place, size) in itertools.product(world.tables, enumerate((1, 1, 300, 1))):
            rows = [(datetime.date(2024, 1, 1), first + 5 * place + n, "x" * size) for n in range(5)]
            try:
                session.execute(f"INSERT INTO {table} VALUES", rows)
            except (clickhouse_driver.errors.Error, EOFError, OSError):
                return False
    return True


def story_native(world, fault):
    """After any error the client rolls back, and begins again."""
    run, life = next(_numbers), world.life
    life.arm(fault)
    for attempt in range(3):
        xid = f"native:{run}:{attempt}"
        world.begin(xid, batch=True)
        if writes_blocks(world, xid, run * 20) and life.call(operator.methodcaller("commit", xid)).status == 200:
            world.expect(run * 20)
            return
        life.call(operator.methodcaller("rollback", xid)).ok()
    raise AssertionError(f"{xid}: rows are lost each time")


@pytest.fixture
def second():
    return "MergeTree"


@pytest.fixture
def visits(world, engine_name, store_name):
    world.life.server.options |= {"scratch_rows_idle_ms": 300, "access_cache_ms": 0}
    world.life.restart()
    world.stories, world.only = (
        {"inbox": story_inbox},
        {"inbox": (*steps_in_code("FOR_INBOX"), "write.source", "write.insert", "write.link")},
    )
    return visited_by(world, "inbox", (engine_name, store_name))


@pytest.mark.parametrize(("engine_name", "store_name"), [("26.12", "sqlite")])
def test_sample(world, visits, engine_name, store_name):
    assert_visited(visits, steps_in_code("FOR_INBOX"))
    tell_all(world, "inbox", sample_of(visits, steps_in_code("FOR_INBOX")))


@pytest.mark.big
@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "zookeeper"), ("26.12", "sqlite")])
@pytest.mark.parametrize("kind", KINDS)
def test_matrix(world, visits, engine_name, store_name, kind):
    tell_all(world, "inbox", faults_of(visits, kind))


@pytest.mark.slow
@pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "sqlite")])
def test_kills_amid_native_batches(world, engine_name, store_name):
    world.life.server.options |= {
        "native_listen": "127.0.0.1:0",
        "clickhouse_native": f"127.0.0.1:{world.engine.server.tcp_port}",
        "batch_body_bytes_max": 1024,
    }
    world.life.restart()
    world.stories = {"native": story_native}
    world.only = {"native": ("write.batch", "write.fill", "write.insert", "write.record")}
    visits = visited_by(world, "native", (engine_name, store_name))
    assert world.life.client.metrics("batched_writes_total") == [8]
    tell_all(world, "native", faults_of(visits, "crash"))
    assert not world.engine.query("SELECT name FROM system.tables WHERE database = 'chxa_s_by_default'")
