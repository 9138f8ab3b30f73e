# SPDX-License-Identifier: Apache-2.0
"""DELETE and TRUNCATE in a transaction, through each entrance, as an ordinary user."""

import pytest

import days
from clickhouse_http import ask
from days import held, old
from deleting import PLAIN, REPLICATED, client, eraser, month, mutations, reload, reloaded  # noqa: F401
from inbox_users import engine, node  # noqa: F401
from native_clients import driver, port_of, refusal, run_script, start_native  # noqa: F401
from rest import Client, until
from sql_session import Session


@pytest.mark.versions(since="25.8")
def test_a_day_is_loaded_again(engine, client):
    table = month(engine)
    client.rollback(reload(client, table)).ok()
    xid = reload(client, table)
    assert client.write(xid, f"DELETE FROM {table} WHERE day = 1", write_id="delete").ok()["replay"]
    assert client.prepare(xid).ok()["deletes"]
    assert b"day = 1" in client.get(xid).body
    assert (held(engine, table), mutations(engine)) == (old(1, 2, 3), 0)
    engine.query(f"INSERT INTO {table} VALUES (2, 7, 0)")
    assert client.commit(xid).ok()["heuristic"] is None
    assert held(engine, table) == {**reloaded(), (2, 7): 1}
    assert b"day = 1" not in client.get(xid).body
    client.commit(reload(client, table)).ok()  # the same rows, which a direct INSERT would deduplicate
    assert (held(engine, table), mutations(engine)) == ({**reloaded(), (2, 7): 1}, 2)


@pytest.mark.versions(since="25.8")
def test_in_a_session(engine, eraser, node):
    table, other = month(engine, kind=PLAIN), month(engine, "other")
    session = Session(node, user=eraser.name, database=engine.database)
    session.run("CREATE TEMPORARY TABLE chosen ENGINE = Memory AS SELECT 2 AS day", "SET param_k = 0")
    session.begin().run("DELETE FROM t WHERE day IN (SELECT day FROM chosen) AND k > {k:UInt8};")
    session.send("AND day = {day:UInt8}", query="DELETE FROM {t:Identifier} WHERE 1", param_t="t", param_day=1).ok()
    session.run("TRUNCATE TABLE other", "INSERT INTO t VALUES (1, 1, 0)", "INSERT INTO other VALUES (21, 1, 0)")
    assert held(engine, table) == held(engine, other) == old(1, 2, 3)
    session.run("COMMIT")
    assert (held(engine, table), held(engine, other)) == ({(1, 1): 1, (2, 0): 1, **old(3)}, {(21, 1): 1})


def test_on_the_native_port(engine, eraser, start_native, home):
    table, other, port = month(engine), month(engine, "other"), port_of(start_native())
    script = """
        BEGIN TRANSACTION; DELETE FROM t WHERE 1; TRUNCATE TABLE other; ROLLBACK;
        BEGIN TRANSACTION;
        DELETE FROM {t:Identifier} WHERE day IN (SELECT day FROM other WHERE day = {day:UInt8})
            SETTINGS lightweight_deletes_sync = 2;
        TRUNCATE TABLE IF EXISTS other;
        INSERT INTO t VALUES (1, 1, 0);
        SELECT count() FROM t SETTINGS chxa_committed_reads = 1;
        COMMIT;
        BEGIN TRANSACTION;
        INSERT INTO t SELECT day, 1, k FROM t WHERE day = 2 SETTINGS chxa_delete = 'toString(day) = ''2''';
        COMMIT;
    """
    result = run_script(port, engine, home, script, "--user", eraser.name, "--param_t=t", "--param_day=1")
    assert (result.returncode, result.stdout) == (0, "9\n"), result.stderr
    assert (held(engine, table), held(engine, other)) == ({(1, 1): 1, (2, 1): 3, **old(3)}, {})
    native = driver(port, engine, user=eraser.name)
    native.execute("BEGIN TRANSACTION")
    native.execute("DELETE FROM t WHERE day = %(day)s", {"day": 1})
    native.execute("INSERT INTO t VALUES", [(3, 2, 0)], settings={"chxa_delete": "'3' = toString(day) AND '' = ''"})
    native.execute("COMMIT")
    assert held(engine, table) == {(2, 1): 3, (3, 2): 1}


def test_a_driver_that_has_reconnected_deletes_nothing(engine, start_native):
    table, node = month(engine), start_native(implicit_transactions="true")
    native = driver(port_of(node), engine, user="admin")
    guarded = "DELETE FROM t WHERE 1 SETTINGS chxa_txn_required = 1"
    assert "chxa_txn_required" in refusal(native, guarded).message
    native.execute("BEGIN TRANSACTION 'lost'", settings={"chxa_txn_required": 1})
    native.execute(guarded)
    native.execute("SELECT 1")
    native.disconnect()
    until(lambda: Client(node.url).get("lost")["state"] == "Aborted")
    for statement in "DELETE FROM t WHERE 1", "TRUNCATE TABLE t":
        assert "between its BEGIN and its COMMIT" in refusal(native, statement).message
    assert held(engine, table) == old(1, 2, 3)
    native.execute("ROLLBACK")
    native.execute("TRUNCATE TABLE t")
    assert held(engine, table) == {}


def test_a_job_that_deletes_before_its_begin_can_run_again(engine, start_native):
    table, node = month(engine), start_native(implicit_transactions="true")
    native = driver(port_of(node), engine, user="admin")
    native.execute("BEGIN TRANSACTION 'lost'", settings={"chxa_txn_required": 1})
    native.execute("INSERT INTO t VALUES", [(1, 1, 1)])
    native.disconnect()
    until(lambda: Client(node.url).get("lost")["state"] == "Aborted")
    native.execute("TRUNCATE TABLE t")
    assert held(engine, table) == {}


def test_an_implicit_insert_is_never_taken_for_a_repeat(engine, eraser, node):
    table = month(engine)
    options = {"user": eraser.name, "query": days.insert(table), "chxa_delete": "day = {d:UInt8}", "param_d": 1}
    for run in 1, 2, 1:
        ask(node.url, body=days.rows(run, 1), **options).ok()
        assert held(engine, table) == reloaded(run)
    for _ in range(2):
        ask(node.url, body=days.rows(3, 1), query_id="once", **options).ok()
    assert ask(node.url, body=b"bad", **options).status >= 400
    assert b"query_id" in ask(node.url, body=days.rows(4, 1), insert_deduplication_token="a", **options).body
    assert (held(engine, table), mutations(engine)) == (reloaded(3), 4)


def test_views_get_the_insert_but_not_the_delete(engine, client):
    table, kept, cleared = (month(engine, name) for name in ("t", "kept", "cleared"))
    for number, behind in enumerate((kept, cleared)):
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(f'v{number}')} TO {behind} AS SELECT * FROM {table}")
    xid = days.begin(client, batch=True, compact=True)
    client.write(xid, f"DELETE FROM {cleared} WHERE day = 1").ok()
    client.write(xid, days.insert(table), days.rows(1, 1, n=1), delete="day = 1", views="apply").ok()
    client.write(xid, days.insert(table), days.rows(1, 1, n=2, first=1)).ok()
    client.write(xid, f"DELETE FROM {kept} WHERE day = 1").fails("INVALID_REQUEST")
    client.commit(xid).ok()
    assert held(engine, table) == held(engine, cleared) == reloaded()
    xid = days.begin(client)
    for truncated in table, cleared:
        client.write(xid, f"TRUNCATE TABLE {truncated}").ok()
    client.write(xid, days.insert(table), days.rows(2, 1)).ok()
    client.commit(xid).ok()
    assert held(engine, table) == held(engine, cleared) == {(1, 2): 3}
    assert held(engine, kept) == {(1, 1): 3, (1, 2): 3, **old(1, 2, 3)}


@pytest.mark.sample(1)
@pytest.mark.parametrize("kind", [PLAIN, REPLICATED])
def test_as_many_keys_as_fit(engine, client, kind):
    table, xid = month(engine, kind=kind), days.begin(client)
    statement = f"DELETE FROM {table} WHERE k IN (SELECT number + 1 FROM numbers({{}}))"
    for count in 40_000, 3_000_000:
        assert "32000 keys" in client.write(xid, statement.format(count)).fails("INVALID_QUERY").error["message"]
    client.write(xid, statement.format(32_000)).ok()
    client.write(xid, statement.format(1000)).fails("INVALID_QUERY")
    client.commit(xid).ok()
    assert held(engine, table) == {(day, 0): 1 for day in (1, 2, 3)}
