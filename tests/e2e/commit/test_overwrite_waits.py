# SPDX-License-Identifier: Apache-2.0
"""What an overwrite waits for on a server that would load replaced parts again, and who waits for it."""

import pytest

from days import LAYOUT, appended, deleter, held, insert, make, old, rows, slow_reader, staged, waits
from rest import Client, until

pytestmark = pytest.mark.usefixtures("only_26")
on_25_8 = pytest.mark.parametrize("engine_name,store_name", [("25.8", "sqlite")])

CHANGES = {
    "deletes": ["DELETE FROM {} WHERE day = 3 AND k = 7"] * 2,
    "deletes that empty a part": [
        "ALTER TABLE {} MODIFY SETTING remove_empty_parts = 0",  # as if the cleanup had not run yet
        *(f"ALTER TABLE {{}} DELETE WHERE day = 1 AND k {k} SETTINGS mutations_sync = 1" for k in ("= 1", "!= 1")),
    ],
    "deletes and a drop": [*["DELETE FROM {} WHERE day = 3 AND k = 7"] * 2, "ALTER TABLE {} DROP PARTITION 1"],
    "update and merge": [
        "ALTER TABLE {} UPDATE run = 0 WHERE 1 SETTINGS mutations_sync = 1",
        "OPTIMIZE TABLE {} FINAL",
    ],
}


@pytest.fixture
def client(node):
    return deleter(node.url)


def overwrite_after(engine, client, changes, settings=""):
    table = make(engine, "t", layout=f"{LAYOUT} SETTINGS old_parts_lifetime = 100000{settings}")
    for change in changes:
        engine.query(change.format(table))
    client.commit(staged(client, table, "1,2", rows(1, 1))).ok()
    return table


@on_25_8
@pytest.mark.parametrize("changes", CHANGES)
@pytest.mark.sample(1)
def test_mutated_parts_neither_delay_it_nor_come_back(engine, client, changes):
    table = overwrite_after(engine, client, CHANGES[changes])
    engine.query(f"DETACH TABLE {table} SYNC")
    engine.query(f"ATTACH TABLE {table}")
    assert held(engine, table) == {(1, 1): 3, **old(3)}
    assert engine.detached("t") == []
    assert not list(engine.paths("t")[0].glob("delete_tmp_[12]_*"))


@pytest.mark.slow
@pytest.mark.versions
@pytest.mark.both_pairs
@pytest.mark.own_account  # the only one that may overwrite on 24.8
def test_clickhouse_removes_mutated_parts_when_they_are_due(engine, node):
    table = overwrite_after(engine, Client(node.url), CHANGES["deletes"], ", min_bytes_for_wide_part = 0")
    ours = f"database = '{engine.database}' AND table = 't'"
    for listing in ("parts", "parts_columns"):
        engine.query(f"SELECT * FROM system.{listing} WHERE {ours} FORMAT Null")
    engine.query(f"ALTER TABLE {table} MODIFY SETTING old_parts_lifetime = 0")

    def is_clean():
        engine.query(f"ALTER TABLE {table} DROP PARTITION 99")  # cleans up at once
        return engine.value(f"SELECT count() FROM system.parts WHERE {ours} AND NOT active AND rows > 0") == "0"

    until(is_clean)
    until(lambda: not list(engine.paths("t")[0].glob("delete_tmp_*")))
    assert held(engine, table) == {(1, 1): 3, **old(3)}


@on_25_8
def test_only_commits_into_its_partitions_wait(engine, client):
    table = make(engine, "t")
    engine.query(CHANGES["deletes"][0].format(table))
    first, both = staged(client, table, "1", rows(1, 1)), appended(client, table, rows(2, 1, 2))
    everything = staged(client, table, "all")
    with slow_reader(engine, table):
        read = list(engine.paths("t")[0].glob("1_*_*_*_*"))
        engine.query(CHANGES["deletes"][0].format(table))
        waits(client, first, "A running SELECT")
        waits(client, both, first)
        waits(client, everything, first)
        client.commit(appended(client, table, rows(3, 2))).ok()
        beside = staged(client, table, "written", rows(4, 4))
        waits(client, beside, everything)  # which would otherwise replace this later run
        client.rollback(everything).ok()
        client.commit(beside).ok()
        assert any(folder.exists() for folder in read)
    client.commit(first).ok()
    client.commit(both).ok()
    assert held(engine, table) == {(1, 1): 3, (1, 2): 3, (2, 2): 3, (2, 3): 3, (4, 4): 3, **old(2, 3)}


@on_25_8
@pytest.mark.slow
def test_the_reason_names_a_running_mutation(engine, client):
    table = make(engine, "t", layout=f"{LAYOUT} SETTINGS index_granularity = 1")
    engine.query(insert(table), rows(0, 9, n=150))
    xid, other = staged(client, table, "1", rows(1, 1)), appended(client, table, rows(2, 2))
    engine.query(
        f"ALTER TABLE {table} UPDATE run = sleepEachRow(0.1) IN PARTITION 9 WHERE 1 SETTINGS mutations_sync = 0"
    )
    running = f"SELECT count() FROM system.merges WHERE database = '{engine.database}' AND rows_read > 3"
    until(lambda: engine.value(running) == "1")
    waits(client, xid, "A running mutation")
    client.commit(other).ok()
    client.commit(xid).ok()
    assert held(engine, table) == {(1, 1): 3, (2, 2): 3, (9, 0): 150, **old(2, 3)}
