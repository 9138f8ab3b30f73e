# SPDX-License-Identifier: Apache-2.0
"""A write is refused if a constraint's subquery would miss what its transaction has written."""

import pytest

from fixtures import sqlite as store_name  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


def create(engine, check):
    for statement in (
        "CREATE TABLE dim (uid UInt64) ENGINE = MergeTree ORDER BY uid",
        "CREATE VIEW shown AS SELECT * FROM dim",
        f"CREATE TABLE ev (uid UInt64, CONSTRAINT small CHECK uid < 9, CONSTRAINT fk CHECK {check})"
        " ENGINE = MergeTree ORDER BY uid",
        "INSERT INTO dim VALUES (1)",
    ):
        engine.query(statement, settings={"database": engine.database})


def write(engine, client, xid, table, uid, **options):
    return client.write(xid, f"INSERT INTO {engine.table(table)} FORMAT CSV", b"%d\n" % uid, **options)


@pytest.mark.parametrize("known", ["(SELECT uid FROM dim)", "(SELECT uid FROM shown)", "dim"])
@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.sample(2)
def test_a_forbidden_row_does_not_pass(engine, client, known, batch):
    create(engine, f"uid NOT IN {known}")
    client.begin("x", batch=batch).ok(201)
    for table, uid in ("ev", 2), ("ev", 3), ("dim", 4):
        write(engine, client, "x", table, uid).ok()
    message = write(engine, client, "x", "ev", 4).fails("TARGET_HAS_VIEWS").error["message"]
    assert f"reads {engine.database}.dim" in message and "commit that first" in message
    write(engine, client, "x", "ev", 5, committed_reads=1).ok()
    client.commit("x").ok()
    client.begin("y").ok(201)
    write(engine, client, "y", "ev", 4).fails("CLICKHOUSE_REJECTED")
    write(engine, client, "y", "ev", 6).ok()
    client.commit("y").ok()
    assert engine.rows(f"SELECT uid FROM {engine.table('ev')} ORDER BY uid") == [[uid] for uid in "2356"]
