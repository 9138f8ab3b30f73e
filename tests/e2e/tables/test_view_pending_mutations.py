# SPDX-License-Identifier: Apache-2.0
"""A view never misses a pending mutation that a direct INSERT would apply as it reads."""

import pytest

from callers import PLAIN, taken
from fixtures import sqlite as store_name  # noqa: F401


@pytest.mark.versions(since="25.8")
@pytest.mark.parametrize("engine_name", ["25.8", "26.12"])
@pytest.mark.parametrize("mutation", ["UPDATE v = 0", "DELETE"])
def test_a_joined_table_with_a_pending_mutation(engine, client, xid, mutation):
    events, joined, seen = (engine.make(name, "k UInt8, v UInt8", PLAIN) for name in ("events", "joined", "seen"))
    select = f"SELECT k, j.v AS v FROM {events} AS e LEFT JOIN {joined} AS j USING k"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {seen} AS {select}")
    engine.query(f"INSERT INTO {joined} VALUES (1, 7)")
    engine.query(f"SYSTEM STOP MERGES {joined}")
    engine.query(f"ALTER TABLE {joined} {mutation} WHERE k = 1 SETTINGS mutations_sync = 0")
    plain = f"INSERT INTO {events} (k) FORMAT TSV"
    on_fly = plain.replace("FORMAT", "SETTINGS apply_mutations_on_fly = 1 FORMAT")
    for statement in plain, on_fly:
        engine.query(f"{statement}\n1")
    assert taken(engine, seen) == [b"1\t0", b"1\t7"]
    client.written(xid, joined, b"2\t8\n")
    assert "has yet to change" in client.write(xid, on_fly, b"1\n").fails("TARGET_HAS_VIEWS").error["message"]
    client.write(xid, on_fly, b"1\n", committed_reads=1).ok()
    client.write(xid, plain, b"1\n2\n").ok()
    client.commit(xid).ok()
    assert taken(engine, seen) == [b"1\t0", b"1\t7", b"2\t8"]
    engine.query(f"SYSTEM START MERGES {joined}")
