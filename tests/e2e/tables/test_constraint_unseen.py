# SPDX-License-Identifier: Apache-2.0
"""A constraint's subquery sees only committed rows. The error or the log says when that may matter."""

import pytest

from fixtures import sqlite as store_name  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

ADVICE = "does not see what this transaction has written"
WARNING = "a constraint misses what its transaction has written"


def create(engine, check):
    for statement in (
        "CREATE TABLE dim (uid UInt64) ENGINE = MergeTree ORDER BY uid",
        f"CREATE TABLE ev (uid UInt64, CONSTRAINT small CHECK uid < 9, CONSTRAINT fk CHECK {check})"
        " ENGINE = MergeTree ORDER BY uid",
        "INSERT INTO dim VALUES (1)",
    ):
        engine.query(statement, settings={"database": engine.database})


def write(engine, client, xid, table, uid, **options):
    return client.write(xid, f"INSERT INTO {engine.table(table)} FORMAT CSV", b"%d\n" % uid, **options)


def test_the_error_says_what_to_do(engine, client):
    def refusal(answer):
        return answer.fails("CLICKHOUSE_REJECTED").error["message"]

    create(engine, f"uid IN (SELECT uid FROM {engine.table('dim')})")
    client.begin("x").ok(201)
    assert ADVICE not in refusal(write(engine, client, "x", "ev", 4))
    write(engine, client, "x", "dim", 4).ok()
    assert f"{ADVICE} to {engine.database}.dim: " in refusal(write(engine, client, "x", "ev", 4))
    assert ADVICE in refusal(client.write("x", f"INSERT INTO {engine.table('ev')} SELECT 4", b""))
    assert ADVICE not in refusal(write(engine, client, "x", "ev", 9))
    write(engine, client, "x", "ev", 1).ok()
    client.commit("x").ok()
    client.begin("y").ok(201)
    write(engine, client, "y", "ev", 4).ok()
    client.commit("y").ok()
    assert engine.count(engine.table("ev")) == 2


@pytest.mark.slow
def test_the_error_of_a_batch_says_so_too(engine, client):
    create(engine, "uid IN (SELECT uid FROM dim)")
    client.begin("x", batch=True).ok(201)
    write(engine, client, "x", "dim", 4).ok()
    write(engine, client, "x", "ev", 4).ok()
    assert client.prepare("x").error["message"].count(ADVICE) == 1


@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.sample(1)
def test_a_constraint_that_passes_is_logged_once(engine, client, node, batch):
    create(engine, "uid NOT IN (SELECT uid FROM dim)")
    for xid, tables, options in (
        ("alone", ["ev", "ev"], {}),
        ("meant", ["dim", "ev"], {"committed_reads": 1}),
        ("blind", ["dim", "ev", "ev"], {}),
    ):
        client.begin(xid, batch=batch).ok(201)
        for table in tables:
            write(engine, client, xid, table, 4 if table == "dim" else 5, **options).ok()
        client.commit(xid).ok()
    (line,) = (line for line in node.log_tail(200).splitlines() if WARNING in line)
    assert "xid=blind" in line and f"{engine.database}.dim" in line
    assert engine.count(engine.table("ev")) == 5
