# SPDX-License-Identifier: Apache-2.0
"""What a transaction does not delete, and that a DELETE borrows no right of chxad's account."""

import re

import pytest

import days
from days import held, old
from deleting import LAYOUT, PLAIN, client, eraser, month, mutations, reload  # noqa: F401
from granted import ida  # noqa: F401
from inbox_users import engine, node  # noqa: F401
from sql_session import Session

UNPROVEN = (
    "rand() % 2 = 0",
    "arrayExists(x -> x = rand(x), [k])",
    "rowNumberInAllBlocks() < 3",
    "_part_offset = 0",
    "k IN {db}.listed",
    "k NOT IN (({db}.listed))",
    "nullIn(k, {db}.listed)",
    "k IN (FROM {db}.listed SELECT k)",
    "joinGet('{db}.joined', 'v', k) = 1",
    "dictHas('{db}.known', k)",
    "(k + 1 AS j) > 1",
    "0) OR (1",
    "0; SELECT 1",
    "-- nothing",
)


def refused(client, xid, statement, code, words="", body=b"", **parameters):
    assert words in client.write(xid, statement, body, **parameters).fails(code).error["message"]


@pytest.mark.both_pairs
def test_a_condition_that_depends_on_more_than_the_row(engine, client):
    table, db, xid = month(engine), engine.database, days.begin(client)
    engine.make("listed", "k UInt64", "ENGINE = Log")
    engine.make("joined", "k UInt64, v UInt8", "ENGINE = Join(ANY, LEFT, k)")
    engine.query(f"CREATE DICTIONARY {db}.known (k UInt64) PRIMARY KEY k SOURCE(NULL()) LAYOUT(FLAT) LIFETIME(0)")
    for condition in UNPROVEN:
        answer = client.write(xid, days.insert(table), days.rows(1, 1), delete=condition.format(db=db))
        assert answer.code == "INVALID_QUERY", (condition, answer)
    answer = client.write(xid, f"DELETE FROM {table} WHERE k IN merge('{db}', 'listed')", validate_mutation_query=0)
    assert answer.code in ("INVALID_QUERY", "CLICKHOUSE_REJECTED")
    assert any(words in answer.error["message"] for words in ("function merge", "name `merge` does not exist"))
    client.commit(xid).ok()
    assert (held(engine, table), mutations(engine)) == (old(1, 2, 3), 0)


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_the_callers_rights_decide(engine, ida, node):
    table, chosen, client = month(engine), month(engine, "chosen", PLAIN), ida.client(node)
    xid, condition = days.begin(client), "day IN (SELECT day FROM chosen)"
    statement = f"DELETE FROM {table} WHERE {condition}"
    refused(client, xid, f"TRUNCATE TABLE {table}", "ACCESS_DENIED", "GRANT ALTER DELETE")
    for right in f"ALTER DELETE ON {table}", f"ALTER DELETE ON `{ida.database}`.chxad_dry_*":
        refused(client, xid, statement, "ACCESS_DENIED", right)
        refused(client, xid, days.insert(table), "ACCESS_DENIED", right, delete=condition)
        ida.grant(right)
    ida.grant("CREATE TEMPORARY TABLE ON *.*")
    ida.revoke(f"SELECT ON {chosen}")
    refused(client, xid, statement, "CLICKHOUSE_REJECTED", "Not enough privileges")
    ida.grant(f"SELECT ON {chosen}")
    ida.revoke(f"INSERT ON {table}")
    ida.manage(f"CREATE ROW POLICY only ON {chosen} USING day = 2 TO {ida.name}")
    client.write(xid, statement).ok()
    ida.manage(f"DROP ROW POLICY only ON {chosen}")
    client.commit(xid).ok()
    assert held(engine, table) == old(1, 3)


def test_an_order_that_would_give_other_rows(engine, client):
    table, emptied, filled = month(engine), month(engine, "emptied", PLAIN), month(engine, "filled", PLAIN)
    xid = days.begin(client, batch=True)
    client.write(xid, f"DELETE FROM {table} WHERE day = 1").ok()
    client.write(xid, f"TRUNCATE {emptied}").ok()
    assert client.write(xid, days.insert(filled), days.rows(1, 1)).ok()["batched"]
    keys = f"SELECT k FROM merge('{engine.database}', '^filled$')"
    refused(client, xid, f"DELETE FROM {table} WHERE k IN ({keys})", "TARGET_UNSUPPORTED", "would miss")
    refused(client, xid, f"DELETE FROM {filled} WHERE 1", "INVALID_REQUEST", "send the DELETE first")
    refused(client, xid, f"TRUNCATE TABLE {filled}", "INVALID_REQUEST", "the TRUNCATE first")
    refused(client, xid, f"DELETE FROM {emptied} WHERE 1", "INVALID_REQUEST", "one of the two")
    refused(client, xid, days.insert(table), "INVALID_REQUEST", "one of the two", overwrite="all")
    for source in "t", "emptied":
        statement = f"INSERT INTO t SELECT * FROM merge('^{source}$')"
        refused(client, xid, statement, "TARGET_UNSUPPORTED", "would miss", database=engine.database)
    client.commit(xid).ok()
    assert [held(engine, one) for one in (table, emptied, filled)] == [old(2, 3), {}, {(1, 1): 3, **old(1, 2, 3)}]


def test_forms_tables_and_settings(engine, eraser, node, client):
    table, xid = month(engine), days.begin(client)
    spread = engine.make("spread", days.COLUMNS, f"ENGINE = Distributed(test, {engine.database}, t)")
    delete = f"DELETE FROM {table} WHERE day = 1"
    for clause in "ON CLUSTER a, b", "IN PARTITION 0, 1":
        refused(client, xid, f"DELETE FROM {table} {clause} WHERE 1", "INVALID_QUERY", "expected WHERE")
    for statement in f"TRUNCATE {table} ON test", f"TRUNCATE DATABASE {engine.database}", f"{delete}; {delete}":
        refused(client, xid, statement, "INVALID_QUERY")
    for value in r"= 'toString(k) LIKE ''\_'''", "= 1", ", max_threads = 1":
        refused(client, xid, f"INSERT INTO {table} SETTINGS chxa_delete {value} FORMAT TSV", "INVALID_QUERY", "quotes")
    refused(client, xid, f"TRUNCATE TABLE {spread}", "TARGET_UNSUPPORTED", "shards")
    refused(client, xid, delete, "INVALID_REQUEST", "no body", b" AND k = 0")
    refused(client, xid, delete, "INVALID_REQUEST", "one way", overwrite="all")
    refused(client, xid, f"{delete} SETTINGS session_timezone = 'Pacific/Apia'", "SETTING_REFUSED", "time zone")
    refused(client, xid, f"{delete} AND missing", "CLICKHOUSE_REJECTED", "missing")
    assert "deletes" not in client.commit(xid).ok().json

    xid = reload(client, table)
    assert "old rows would stay" in client.prepare(xid, writes=["insert"]).fails("INVALID_REQUEST").error["message"]
    Session(node, user=eraser.name).begin().fails(f"ALTER TABLE {table} UPDATE run = 1 WHERE 1", "insert them again")
    assert b"NUL" in Session(node, user=eraser.name).begin().send(f"{delete} -- \0\nAND k = 0").body
    assert held(engine, table) == old(1, 2, 3)


def test_a_view_reads_no_deleted_row(engine, client):
    table, source, behind = (month(engine, name, PLAIN) for name in ("t", "source", "behind"))
    select = f"SELECT * FROM {source} WHERE day IN (SELECT day FROM {table})"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {behind} AS {select}")
    xid, before = days.begin(client), held(engine, behind)
    client.write(xid, f"DELETE FROM {table} WHERE day = 1").ok()
    client.write(xid, days.insert(source), days.rows(1, 1, 2)).ok()
    client.commit(xid).ok()
    assert held(engine, behind) == before | {(2, 1): 3}


def test_a_mutation_that_would_fail_is_never_queued(engine, client):
    table, projected = month(engine), month(engine, "projected")
    engine.query(f"ALTER TABLE {projected} ADD PROJECTION p (SELECT * ORDER BY run)")
    for end in client.prepare, client.commit:
        answer = end(reload(client, projected)).fails("CLICKHOUSE_REJECTED")
        assert "lightweight_mutation_projection_mode" in answer.error["message"]
    xid = days.begin(client)
    client.write(xid, f"DELETE FROM {table} WHERE throwIf(run = 7, 'private') = 0 AND day = 1").ok()
    client.prepare(xid).ok()
    engine.query(f"INSERT INTO {table} VALUES (1, 7, 0)")
    client.commit(xid).fails("BLOCKED")
    record = client.get(xid)
    assert record["state"] == "Prepared" and "code 395" in record["reason"] and "private" not in record["reason"]
    client.rollback(xid).ok()
    assert mutations(engine) == 0


def test_the_advice_for_views_works(engine, node, eraser):
    table, view = month(engine), engine.table("v")
    engine.query(f"CREATE MATERIALIZED VIEW {view} ENGINE = {PLAIN} {LAYOUT} POPULATE AS SELECT * FROM {table}")
    client = eraser.client(node)
    xid = days.begin(client)
    message = client.write(xid, f"DELETE FROM {view} WHERE day = 1").fails("TARGET_UNSUPPORTED").error["message"]
    for name in table, re.search("`.*`", message)[0]:
        client.write(xid, f"DELETE FROM {name} WHERE day = 1").ok()
    client.commit(xid).ok()
    assert held(engine, table) == held(engine, view) == old(2, 3)

    xid = days.begin(client)
    message = client.write(xid, days.insert(table), overwrite="all").fails("TARGET_HAS_VIEWS").error["message"]
    session = Session(node, user=eraser.name).begin()
    session.run(f"TRUNCATE TABLE {table} {re.search('SETTINGS .*', message)[0]}")
    session.run("COMMIT")
    assert held(engine, table) == held(engine, view) == {}


@pytest.fixture
def account(only_26, engine, start_node):
    """A client with chxad's own account: on 24.8, no other may delete."""
    return days.deleter(start_node(engine, "sqlite", clickhouse_user="admin").url)


@pytest.mark.versions
def test_a_condition_that_zookeeper_could_not_hold(engine, account):
    """ClickHouse escapes each backslash once for its command, and again for ZooKeeper."""
    table, xid = month(engine), days.begin(account)
    statement = f"DELETE FROM {table} WHERE day = 1 OR toString(k) IN ({', '.join(['{text:String}'] * 10)})"
    for _ in range(2):
        account.write(xid, statement, param_text="\\\\" * 10_000).ok()
    refused(account, xid, statement, "INVALID_QUERY", "512 KiB", param_text="\\\\" * 6200)
    account.write(xid, statement, param_text="\\\\" * 5300).ok()
    account.commit(xid).ok()
    assert held(engine, table) == old(2, 3)


@pytest.mark.versions
def test_a_column_with_the_name_of_its_table(engine, account):
    answer = account.write(days.begin(account), f"DELETE FROM {month(engine)} WHERE t.day = 1")
    assert "without their table" in answer.error["message"]
