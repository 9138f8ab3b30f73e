# SPDX-License-Identifier: Apache-2.0
"""Overwrite, and chxad's other settings, in the SETTINGS clause of a native INSERT."""

import pytest

import days
from days import held, old
from native_clients import PLAIN, driver, keys, node, port_of, refusal, run_script, start_native  # noqa: F401
from rest import Client
from sql_session import Session


def test_a_script_replaces_days(engine, node, home):
    """clickhouse-client also sends a clause's settings beside the statement. They must not outlast it."""
    table, log = days.make(engine, "t", days=(1, 2, 3, 4, 5)), days.make(engine, "log", days=(1,))
    home.joinpath("day.tsv").write_bytes(days.rows(1, 2, n=5))
    script = """
        BEGIN TRANSACTION; INSERT INTO t SETTINGS chxa_overwrite = 'all' VALUES (1, 9, 0); ROLLBACK;
        BEGIN TRANSACTION;
        INSERT INTO t SETTINGS chxa_overwrite = '1,5', chxa_allow_empty = 1 VALUES (1, 1, 0);
        INSERT INTO log VALUES (1, 1, 0);
        SELECT count() FROM t SETTINGS chxa_committed_reads = 1;
        COMMIT;
        BEGIN TRANSACTION;
        INSERT INTO t FROM INFILE 'day.tsv' SETTINGS max_threads = 1, chxa_overwrite = 2 FORMAT TSV;
        COMMIT;
        BEGIN TRANSACTION;
        INSERT INTO {t:Identifier} SELECT day, 1, k FROM t WHERE day = 3 AND k > 0 SETTINGS chxa_overwrite = 'written';
        COMMIT;
    """
    result = run_script(port_of(node), engine, home, script, "--user", "admin", "--param_t=t")
    assert (result.returncode, result.stdout) == (0, "15\n"), result.stderr
    assert held(engine, table) == {(1, 1): 1, (2, 1): 5, (3, 1): 2, **old(4)}
    assert held(engine, log) == {(1, 1): 1, **old(1)}


def test_an_overwrite_that_only_the_begin_has_is_refused(engine, node):
    native, http = driver(port_of(node), engine, user="admin"), Session(node, user="admin", database=engine.database)
    ways = {
        "native": lambda statement, **settings: native.execute(statement, settings=settings),
        "http": lambda statement, **settings: http.send(statement, **settings).ok(),
    }
    for name, run in ways.items():
        table, insert = days.make(engine, name, days=(1,)), f"INSERT INTO {name} {{}} SELECT 1, 1, 0"
        run("BEGIN TRANSACTION", chxa_overwrite="1")
        run(insert.format(""))
        with pytest.raises(Exception, match="the BEGIN had chxa_overwrite"):
            run("COMMIT")
        assert held(engine, table) == old(1)
        for statement in "BEGIN TRANSACTION", "COMMIT", "BEGIN TRANSACTION", insert.format(""), "COMMIT":
            run(statement, chxa_overwrite="1")
        run("BEGIN TRANSACTION", chxa_overwrite="1")
        run(insert.format("SETTINGS chxa_overwrite = '1'"))
        run("COMMIT")
        assert held(engine, table) == {(1, 1): 1}


@pytest.mark.slow
def test_views_and_empty_writes(engine, start_native):
    node = start_native(implicit_transactions="true")
    table, behind = days.make(engine, "t"), days.make(engine, "behind")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {behind} AS SELECT * FROM {table}")
    session = driver(port_of(node), engine, user="admin")
    insert = "INSERT INTO t SETTINGS chxa_overwrite = '{}', chxa_views = '{}', chxa_allow_empty = 1 VALUES"
    session.execute(insert.format(1, "overwrite"), [(1, 1, 0)])
    session.execute("INSERT INTO t VALUES", [(2, 1, 0)], settings={"chxa_overwrite": "2", "chxa_views": "apply"})
    session.execute(insert.format(3, "skip"), [])
    assert held(engine, table) == {(1, 1): 1, (2, 1): 1}
    assert held(engine, behind) == {(1, 1): 1, (2, 1): 1, **old(2, 3)}
    assert (
        "must say what happens"
        in refusal(session, "INSERT INTO t SETTINGS chxa_overwrite = '1' SELECT 1, 2, 0").message
    )


def test_refusals_change_nothing(engine, node):
    table = days.make(engine, "t")
    insert = "INSERT INTO t SETTINGS {} VALUES (1, 1, 0)"
    cases = [
        ("default", insert.format("chxa_overwrite = '1'"), {}, "ALTER DELETE"),
        ("admin", insert.format("chxa_overwrite = '2'"), {}, "partition"),
        ("admin", insert.format("chxa_overwrite = '1'"), {"chxa_overwrite": "all"}, "two values"),
        ("admin", insert.format("chxa_overwrite = '1 2'"), {}, "must be all, written"),
        ("admin", insert.format("chxa_views = 'overwrite'"), {}, "needs chxa_overwrite"),
        ("admin", insert.format("chxa_overwrit = '1'"), {}, "not a setting"),
        ("admin", insert.format("chxa_txn = 'other'"), {}, "transaction"),
        ("admin", "SET chxa_overwrite = '1'", {}, "SET does not take"),
        ("admin", "SET max_threads = 1, `param_chxa_overwrite` = '1'", {}, "SET does not take"),
    ]
    for user, statement, settings, words in cases:
        session = driver(port_of(node), engine, user=user)
        session.execute("BEGIN TRANSACTION")
        assert words in refusal(session, statement, settings=settings).message
        refusal(session, "COMMIT")
    assert held(engine, table) == old(1, 2, 3)


@pytest.mark.slow
def test_compact(engine, start_native, home):
    node, table = start_native(implicit_transactions="true"), engine.make("t", "k UInt32", PLAIN)
    engine.query(f"SYSTEM STOP MERGES {table}")
    parts = (
        f"SELECT rows FROM system.parts WHERE database = '{engine.database}' AND table = 't' AND active ORDER BY rows"
    )
    script = "BEGIN TRANSACTION; INSERT INTO t VALUES (1); INSERT INTO t VALUES (2); COMMIT"
    result = run_script(port_of(node), engine, home, script, "--param_chxa_compact=1", "--param_chxa_txn_required=1")
    assert result.returncode == 0, result.stderr
    session = driver(port_of(node), engine)
    session.execute("INSERT INTO t SETTINGS chxa_compact = 1 SELECT number FROM numbers(2200000)")
    assert engine.query(parts).split() == ["2", "2200000"]
    Client(node.url).begin("plain").ok(201)
    assert (
        "compact" in refusal(session, "INSERT INTO t SETTINGS chxa_txn = 'plain', chxa_compact = 1 VALUES (3)").message
    )


@pytest.mark.slow
def test_a_clause_names_the_transaction_and_the_write(engine, node, home):
    table, client = engine.make("t", "k UInt32", PLAIN), Client(node.url)
    client.begin("named").ok(201)
    insert = "INSERT INTO t SETTINGS chxa_txn = 'named', chxa_write_id = '{}' VALUES ({});"
    result = run_script(port_of(node), engine, home, insert.format("a", 1) * 2 + insert.format("b", 2))
    assert result.returncode == 0 and keys(engine, table) == [], result.stderr
    client.commit("named").ok()
    assert keys(engine, table) == [1, 2]
