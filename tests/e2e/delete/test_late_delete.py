# SPDX-License-Identifier: Apache-2.0
"""A DELETE after an INSERT passes if it matches no staged row, and gives the rows of the direct statements."""

import pytest

import days
from days import held, old
from deleting import PLAIN, REPLICATED, client, eraser, month  # noqa: F401
from inbox_users import engine, node  # noqa: F401
from sql_session import Session

MATCHES = "matches rows that its transaction has inserted"


def refusal(client, xid, statement, body=b"", **parameters):
    return client.write(xid, statement, body, **parameters).fails("INVALID_REQUEST").error["message"]


@pytest.mark.sample(1)
@pytest.mark.both_pairs
@pytest.mark.parametrize("batch", [False, True])
def test_a_backfill_goes_day_by_day(engine, client, batch):
    table, xid = month(engine), days.begin(client, batch=batch)
    client.write(xid, f"DELETE FROM {table} WHERE day = 1").ok()
    client.write(xid, days.insert(table), days.rows(1, 1, 11)).ok()
    client.write(xid, days.insert(table), days.rows(1, 2), delete="day = 2").ok()
    for matching in "WHERE day = 1", "WHERE day = 2 AND k = 2", "IN PARTITION 1 WHERE 1":
        assert MATCHES in refusal(client, xid, f"DELETE FROM {table} {matching}")
    assert MATCHES in refusal(client, xid, days.insert(table), days.rows(2, 2), delete="day = 2")
    client.write(xid, f"DELETE FROM {table} IN PARTITION 0 WHERE day > 3").ok()
    client.write(xid, f"DELETE FROM {table} WHERE day IN (SELECT 3) AND k < 2").ok()
    client.write(xid, days.insert(table), days.rows(1, 3, n=1)).ok()
    client.commit(xid).ok()
    assert held(engine, table) == {(1, 1): 3, (2, 1): 3, (3, 0): 1, (3, 1): 1, (11, 1): 3}


def test_a_restart_before_and_after_it(engine, node, eraser):
    table = month(engine, kind=PLAIN)
    xid = days.appended(eraser.client(node), table, days.rows(1, 4))
    for step in (
        lambda client: client.write(xid, f"ALTER TABLE {table} DELETE WHERE day < 3"),
        lambda client: client.prepare(xid),
        lambda client: client.commit(xid),
    ):
        node.kill()
        node.start()
        step(eraser.client(node)).ok()
    assert held(engine, table) == {**old(3), (4, 1): 3}


def test_the_stored_rows_count_and_not_the_final_ones(engine, client):
    """Directly, the DELETE takes the later version, and the earlier one is back."""
    table = engine.make("t", days.COLUMNS, "ENGINE = ReplacingMergeTree ORDER BY k")
    xid = days.appended(client, table, days.rows(1, 1))
    client.write(xid, days.insert(table), days.rows(2, 1)).ok()
    for run in 1, 2:
        assert MATCHES in refusal(client, xid, f"DELETE FROM {table} WHERE run = {run}")


def test_the_rows_of_a_view_count_and_stay_secret(engine, client):
    table, copy, view = month(engine, kind=PLAIN), month(engine, "copy", PLAIN), engine.table("v")
    engine.query(f"CREATE MATERIALIZED VIEW {view} TO {copy} AS SELECT day, 770077 AS run, k FROM {table}")
    xid = days.appended(client, table, days.rows(1, 4))
    assert MATCHES in refusal(client, xid, f"DELETE FROM {copy} WHERE run > 9")
    message = refusal(client, xid, f"DELETE FROM {copy} WHERE toUInt32(concat('x', toString(run))) > 1")
    assert "cannot tell" in message and "770077" not in message
    client.write(xid, f"DELETE FROM {copy} WHERE day < 3").ok()
    client.commit(xid).ok()
    assert held(engine, copy) == {**old(3), (4, 770077): 3}


def test_a_second_run_doubles_no_row(engine, node, eraser):
    """Directly, its INSERT is dropped as a repeat. Its DELETE does not make room for those rows."""
    table = month(engine, kind=REPLICATED)
    job = "BEGIN", f"INSERT INTO {table} VALUES (4, 1, 0)", f"DELETE FROM {table} WHERE day < 3"
    Session(node, user=eraser.name).run(*job, "COMMIT")
    again = Session(node, user=eraser.name)
    again.run(*job)
    answer = again.send("COMMIT")
    assert answer.status == 200 or b"repeat" in answer.body
    assert held(engine, table) == {**old(3), (4, 1): 1}


def test_earlier_rows_do_not_excuse_an_empty_reload(engine, client):
    table, xid = month(engine, kind=PLAIN), days.begin(client)
    client.write(xid, days.insert(table), days.rows(1, 1), delete="day = 1").ok()
    client.write(xid, days.insert(table), b"", delete="day = 2").ok()
    client.commit(xid).fails("EMPTY_RELOAD")
    assert held(engine, table) == old(1, 2, 3)


def test_its_query_misses_no_earlier_row(engine, client):
    table = month(engine, kind=PLAIN)
    xid = days.appended(client, table, days.rows(1, 4))
    client.write(xid, f"INSERT INTO {table} SELECT 1, 2, k FROM {table} WHERE day = 4", delete="day = 1").ok()
    client.commit(xid).ok()
    assert held(engine, table) == {(1, 2): 3, **old(2, 3), (4, 1): 3}
