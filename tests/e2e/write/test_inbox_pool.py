# SPDX-License-Identifier: Apache-2.0
"""An inbox serves many statements, and each of them stages its own rows only."""

import pytest

from callers import PLAIN, insert, refused, taken
from inbox_users import KEEPER, engine, inboxes, wait_for_no_inbox  # noqa: F401
from rest import Client
from skipping import Skipping

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def node(engine, start_node):
    return start_node(engine, "sqlite", kind=Skipping, scratch_rows_idle_ms=200_000, access_cache_ms=200_000)


@pytest.fixture(params=["full", "plain"])
def table(engine, request):
    table = engine.make("t", "k UInt32, s String DEFAULT 'a'", PLAIN)
    if request.param == "plain":
        seen = engine.make("seen", "k UInt32", PLAIN)
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {seen} AS SELECT k FROM {table}")
    return table


@pytest.fixture
def write(engine, node, table):
    return lambda text, user="ann": insert("writes", engine, node, f"INSERT INTO {table} {text}", user=user)


def the_inbox(engine):
    (inbox,) = inboxes(engine)
    return inbox.replace("\t", ".")


@pytest.mark.sample(1)
def test_rows_of_others_stay_out(engine, node, table, write, xid):
    client = Client(node.url, headers={"X-ClickHouse-User": "ann"})
    client.begin(xid).ok(201)
    client.write(xid, f"INSERT INTO {table} (k) SELECT 90").ok()
    client.rollback(xid).ok()
    inbox = the_inbox(engine)
    write("(k) SELECT 1").ok()
    assert the_inbox(engine) == inbox
    insert("direct", engine, node, f"INSERT INTO {inbox} (k) SELECT 91", user="ann").ok()
    write("(k) SELECT 2").ok()
    assert taken(engine, table) == [b"1\ta", b"2\ta"]
    node.skip(201)
    wait_for_no_inbox(engine)


def test_an_inbox_that_combines_rows_takes_no_others(engine, node):
    """Its count of rows could not show them."""
    table = engine.make("t", "k UInt32, n UInt32, CONSTRAINT small CHECK n < 9", "ENGINE = SummingMergeTree ORDER BY k")
    for k in 1, 2:
        insert("writes", engine, node, f"INSERT INTO {table} SELECT {k}, 1 FROM numbers(3)", user="ann").ok()
        stray = insert("direct", engine, node, f"INSERT INTO {the_inbox(engine)} SELECT 7, 7", user="ann")
        refused(stray, "only_chxad_inserts_here")
    assert engine.rows(f"SELECT * FROM {table} ORDER BY k") == [["1", "3"], ["2", "3"]]


@pytest.mark.slow
def test_a_failed_or_large_write_drops_its_inbox(engine, table, write):
    refused(write("(k) SELECT throwIf(number = 2500000) FROM numbers(3000000)"), "Code: 395")
    wait_for_no_inbox(engine)
    write("(k) SELECT * FROM numbers(100001)").ok()
    wait_for_no_inbox(engine)
    assert engine.count(table) == 100001


@pytest.mark.slow
def test_other_columns_users_and_definitions(engine, table, write):
    write("(k) SELECT 1").ok()
    write("(s, k) SELECT NULL, 2").ok()
    write("(k) SELECT 3", "quinn").ok()
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN s DEFAULT 'b'")
    write("(s, k) SELECT NULL, 4").ok()
    assert taken(engine, table) == [b"1\ta", b"2\ta", b"3\ta", b"4\tb"]
    for default in "bc":
        engine.query(f"DROP TABLE {table} SYNC")
        engine.query(f"CREATE TABLE {table} (k UInt32, s String DEFAULT '{default}') {PLAIN}")
        write("(s, k) SELECT NULL, 5").ok()
        assert taken(engine, table) == [f"5\t{default}".encode()]


@pytest.mark.slow
def test_a_remembered_grant_gives_no_right(engine, table, write):
    def make_user():
        engine.query("CREATE USER OR REPLACE una", settings=KEEPER)
        engine.query(f"GRANT INSERT ON {table} TO una", settings=KEEPER)

    grant = "GRANT SELECT, INSERT ON `chxa_s_by_una`.* TO `una`"
    make_user()
    for withdraw in (lambda: engine.query("REVOKE INSERT ON chxa_s_by_una.* FROM una", settings=KEEPER), make_user):
        engine.query(grant, settings=KEEPER)
        write("(k) SELECT 1", "una").ok()
        withdraw()
        refused(write("(k) SELECT 2", "una"), "ACCESS_DENIED", grant)
    assert taken(engine, table) == [b"1\ta"] * 2


@pytest.mark.slow
def test_a_dropped_inbox_and_a_restart(engine, table, write):
    write("(k) SELECT 1").ok()
    engine.query(f"DROP TABLE {the_inbox(engine)} SYNC")
    write("(k) SELECT 2").ok()
    engine.query(
        f"DROP TABLE {the_inbox(engine)}", settings={"database_atomic_wait_for_drop_and_detach_synchronously": 0}
    )
    with engine.server.without_foreign_database():
        refused(write("(k) SELECT 90"), "CLICKHOUSE_UNAVAILABLE", "try again")
    write("(k) SELECT 3").ok()
    engine.server.kill()
    engine.server.spawn()
    engine.server.wait_up()
    write("(k) SELECT 4").ok()
    assert taken(engine, table) == [b"1\ta", b"2\ta", b"3\ta", b"4\ta"]
