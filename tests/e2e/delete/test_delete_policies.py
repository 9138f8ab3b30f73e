# SPDX-License-Identifier: Apache-2.0
"""A DELETE never takes rows because a policy or a filter hides others from its subquery, or from chxad."""

import pytest

import days
from deleting import client, eraser, month  # noqa: F401
from granted import ida  # noqa: F401
from inbox_users import engine, node  # noqa: F401
from jobs import Job
from moving import ADDED, DELETE, MOVE
from rest import Client
from sql_session import Session

pytestmark = pytest.mark.versions(since="25.8")

TAKES_MORE = (
    "(k, day) NOT IN (SELECT k, max(day) FROM dbshared.tenants GROUP BY k)",
    "k IN (SELECT count() FROM `dbshared`.`tenants`)",
    "k NOT IN (SELECT k FROM dbshared.{name:Identifier})",
    "k NOT IN (SELECT k FROM merge('dbshared', '^ten'))",
    "k NOT IN (SELECT k FROM seen)",
    "k IN (SELECT k FROM missing)",
)


@pytest.fixture
def table(engine, only_26):
    """Each day has the keys 0 to 2, like dbshared.tenants, where tess does not see the 1."""
    db = engine.database
    rows = "SELECT number AS k, toUInt8(1) AS day FROM numbers(3)"
    engine.query(f"CREATE TABLE IF NOT EXISTS dbshared.tenants ENGINE = MergeTree ORDER BY k AS {rows}")
    engine.query(f"CREATE VIEW {db}.seen AS SELECT k FROM dbshared.tenants")
    engine.query(f"CREATE VIEW {db}.missing AS {rows} WHERE k NOT IN (SELECT k FROM {db}.seen)")
    return month(engine)


def left(engine, table):
    return engine.value(f"SELECT arraySort(groupArray(day * 10 + k)) FROM {table}")


def refusal(client, table, condition, **more):
    answer = client.write(days.begin(client), f"DELETE FROM {table} WHERE {condition}", **more)
    assert answer.code == "INVALID_QUERY", (condition, answer)
    return answer.error["message"]


@pytest.mark.both_pairs
def test_a_row_policy(engine, node, table):
    tess = Client(node.url, headers={"X-ClickHouse-User": "tess"})
    for condition in TAKES_MORE:
        assert "the row policy" in refusal(tess, table, condition, param_name="tenants")
    session = Session(node, user="tess", database=engine.database)
    session.run("CREATE TEMPORARY TABLE gone AS SELECT max(k) AS k FROM dbshared.tenants")
    session.begin().run(
        "DELETE FROM t WHERE day = 1 AND k IN (SELECT k FROM seen WHERE k = 0)",
        "DELETE FROM t WHERE day = 2 AND k IN (SELECT k FROM gone)",
        "DELETE FROM t WHERE day = 3 AND k NOT IN (SELECT k FROM gone)",
        "COMMIT",
    )
    assert left(engine, table) == "[11,12,20,21,32]"


def test_a_filter_and_a_user_without_either(engine, client, table):
    condition = "k NOT IN (SELECT k FROM seen WHERE k > 0)"
    filters = {"additional_table_filters": "{'dbshared.tenants':'k = 2'}"}
    assert "additional_table_filters" in refusal(client, table, condition, **filters)
    xid = days.begin(client)
    client.write(xid, f"DELETE FROM {table} WHERE {condition}").ok()
    client.commit(xid).ok()
    assert left(engine, table) == "[11,12,21,22,31,32]"


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_roles_policy_on_the_whole_database(engine, node, table, ida):
    db, client = engine.database, ida.client(node)
    condition = "(k, day) NOT IN (SELECT k, max(day) FROM t GROUP BY k)"
    ida.grant("ALTER DELETE ON db*.*", f"ALTER DELETE ON {ida.database}.*", "CREATE TEMPORARY TABLE ON *.*")
    ida.manage(f"CREATE ROLE {db}")
    ida.grant(db)
    try:
        ida.manage(f"CREATE ROW POLICY own ON {db}.* USING k = 1 TO {db}")
        assert "the row policy own" in refusal(client, table, condition)
        xid, own = days.begin(client), condition.replace("GROUP", "WHERE k = 1 GROUP")
        client.write(xid, f"DELETE FROM {table} WHERE k = 1 AND {own}").ok()
        client.commit(xid).ok()
        assert left(engine, table) == "[10,12,20,22,30,31,32]"
        ida.manage(f"CREATE ROW POLICY whole ON {db}.* USING 1 TO ALL")
        xid = days.begin(client)
        client.write(xid, f"DELETE FROM {table} WHERE {condition}").ok()
        client.commit(xid).ok()
        assert left(engine, table) == "[30,31,32]"
    finally:
        ida.manage(f"DROP ROW POLICY IF EXISTS own, whole ON {db}.*")
        ida.manage(f"DROP ROLE {db}")


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_policy_that_hides_the_same_rows_from_everybody(engine, client, table, ida):
    db, condition = engine.database, "k >= (SELECT max(k) FROM source)"
    engine.query(f"CREATE TABLE {db}.source ENGINE = MergeTree ORDER BY k AS SELECT number AS k FROM numbers(3)")

    def policy(name, text):
        ida.manage(f"CREATE ROW POLICY OR REPLACE {name} ON {db}.source {text}")

    try:
        for text in (
            "USING k < 2 TO ALL EXCEPT admin",
            "USING k < 2 OR currentUser() = 'admin' TO ALL",
            "USING k < getSetting('max_threads') TO ALL",
            "USING k IN (SELECT k FROM dbshared.tenants) TO ALL",
            "USING (k, 1) IN dbshared.tenants TO ALL",
        ):
            policy("live", text)
            assert "the row policy live" in refusal(client, table, condition), text
        policy("live", "USING k < 2 TO ALL")
        policy("other", "USING k = 2 TO admin")
        assert "the row policy live" in refusal(client, table, condition)
        policy("other", "USING k = 0 AS RESTRICTIVE TO tess")
        for unlike_directly in condition, "k IN (SELECT k FROM source)":
            assert "the row policy live" in refusal(client, table, unlike_directly)
        xid = days.begin(client)
        client.write(xid, f"DELETE FROM {table} WHERE {condition.replace('source', 'source WHERE k < 2')}").ok()
        client.commit(xid).ok()
        assert left(engine, table) == "[10,20,30]"
    finally:
        ida.manage(f"DROP ROW POLICY IF EXISTS live, other ON {db}.source")


@pytest.fixture
def owner(engine, node, ida):
    """A session of ida, who may move the rows of inbox."""
    for name in "inbox", "archive":
        engine.make(name, "day UInt8, k UInt8", "ENGINE = MergeTree ORDER BY k")
    engine.query(f"INSERT INTO {engine.table('inbox')} VALUES (1, 1), (2, 2)")
    ida.grant("ALTER DELETE ON db*.*", f"ALTER DELETE ON {ida.database}.*")
    yield Job(node, "http", engine.database, ida.name)
    ida.manage(f"DROP ROW POLICY IF EXISTS own, whole ON {engine.table('inbox')}")


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_policy_that_hides_rows_from_chxad(engine, ida, owner):
    inbox = engine.table("inbox")
    ida.manage(f"CREATE ROW POLICY own ON {inbox} USING currentUser() IN ('admin', '{ida.name}') TO ALL")
    owner.run("BEGIN", MOVE, DELETE)
    engine.query(f"INSERT INTO {inbox} VALUES (1, 3)")
    owner.fails("COMMIT", *ADDED, "row policy own").run("BEGIN", MOVE, DELETE, "COMMIT")
    ida.manage(f"CREATE ROW POLICY whole ON {inbox} USING 1 TO {engine.server.account['clickhouse_user']}")
    owner.run("BEGIN", MOVE, DELETE)
    engine.query(f"INSERT INTO {inbox} VALUES (5, 4)")
    owner.run("COMMIT")
    assert (left(engine, inbox), left(engine, engine.table("archive"))) == ("[22,54]", "[11,13]")


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_an_overwrite_that_has_read_through_a_policy(engine, ida, owner):
    ida.manage(f"CREATE ROW POLICY own ON {engine.table('inbox')} USING k = 1 TO {ida.name}")
    keep = "INSERT INTO inbox SELECT * FROM inbox WHERE day != 5 SETTINGS chxa_overwrite = 'all'"
    owner.run("BEGIN").fails(keep, "row policy own", "a DELETE")
    owner.run("BEGIN", "SELECT * FROM inbox")
    owner.fails("INSERT INTO inbox SETTINGS chxa_overwrite = 'all' FORMAT CSV\n1,1", "row policy own")
    assert left(engine, engine.table("inbox")) == "[11,22]"


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_an_empty_reload_of_rows_that_a_policy_hides_from_the_node(engine, client, table, ida):
    def commit(day):
        xid = days.begin(client)
        client.write(xid, days.insert(table), delete=f"day = {day}").ok()
        return xid, client.commit(xid)

    engine.query(f"DELETE FROM {table} WHERE k = 0")  # so system.parts cannot tell whether rows are left
    before = left(engine, table)
    try:
        ida.manage(f"CREATE ROW POLICY hiding ON {table} USING day != 1 TO tess")
        commit(9)[1].ok()
        ida.manage(f"ALTER ROW POLICY hiding ON {table} TO ALL")
        xid, answer = commit(1)
        answer.fails("EMPTY_RELOAD")
        client.rollback(xid).ok()
        xid = days.staged(client, table, "all", allow_empty=None)
        ida.manage(f"ALTER ROW POLICY hiding ON {table} USING 0")
        client.commit(xid).fails("EMPTY_RELOAD")
        client.rollback(xid).ok()
    finally:
        ida.manage(f"DROP ROW POLICY IF EXISTS hiding ON {table}")
    assert left(engine, table) == before
