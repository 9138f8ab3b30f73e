# SPDX-License-Identifier: Apache-2.0
"""chxad dies after an ATTACH into a replica, and the part leaves the table before it is back."""

import shutil

import pytest

from life import Life
from rest import until


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8", "26.12"])
@pytest.mark.parametrize("fate", ["merged", "truncated", "lost", "lost and dropped"])
def test_a_published_part_that_is_gone_needs_proof(engine, home, fate):
    definition = f"ENGINE = ReplicatedMergeTree('/lost-part/{home.name}', 'r') ORDER BY k"
    settings = (
        "old_parts_lifetime = 0, remove_empty_parts = 0, cleanup_delay_period = 1, max_cleanup_delay_period = 1, "
        "cleanup_delay_period_random_add = 0"
    )
    table = engine.make("t", "k UInt64", f"{definition} SETTINGS {settings}")
    parts = f"FROM system.parts WHERE database = '{engine.database}' AND table = 't'"
    life = Life(home, f"sqlite:{home}/store", engine)
    try:
        life.client.prepared("x", table, b"1\n2\n")
        life.arm("commit.attach:after")
        with pytest.raises(ConnectionError):
            life.client.commit("x")
        life.dead()
        name = engine.value(f"SELECT name {parts}")
        if fate == "merged":
            engine.query(f"OPTIMIZE TABLE {table} FINAL")
        elif fate == "truncated":
            engine.query(f"TRUNCATE TABLE {table}")
        else:
            folder = engine.paths("t")[0] / name
            engine.query(f"DETACH TABLE {table} SYNC")
            shutil.rmtree(folder)
            engine.query(f"ATTACH TABLE {table}")
        if fate == "lost and dropped":
            until(lambda: engine.value(f"SELECT count() {parts} AND active AND rows = 0") == "1", pause=0.5)
            engine.query(f"ALTER TABLE {table} DROP PART '{name}'")
        outdated = f"SELECT count() {parts} AND NOT active AND name = '{name}'"
        until(lambda: engine.value(outdated) == "0", pause=0.5)
        life.start()
        until(lambda: life.client.commit("x").status == 200, lambda: life.client.get("x"), pause=0.5)
        assert life.client.get("x")["heuristic"] is None
        assert engine.count(table) == (0 if fate == "truncated" else 2)
    finally:
        life.server.kill()
