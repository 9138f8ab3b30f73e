# SPDX-License-Identifier: Apache-2.0
"""A backfill misses staged rows. So a commit leaves out a dropped column only if none may have taken its values."""

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from rest import until

pytestmark = [pytest.mark.usefixtures("only_26"), pytest.mark.versions(since="25.8")]

KINDS = {"plain": "MergeTree", "replicated": "ReplicatedMergeTree('/dropped/{database}/{table}', 'r')"}
ALTER = "ALTER TABLE @t"
ADD = f"{ALTER} ADD COLUMN amount Int64 DEFAULT cents * 2"
RULE, FREE = f"{ALTER} MODIFY COLUMN amount DEFAULT cents * 2", f"{ALTER} MODIFY COLUMN amount REMOVE DEFAULT"
MERGE, DROP = "OPTIMIZE TABLE @t FINAL", f"{ALTER} DROP COLUMN cents"
UPDATE, LIGHT_UPDATE = f"{ALTER} UPDATE amount = cents * 2 WHERE 1", "UPDATE @t SET amount = cents * 2 WHERE 1"
LIGHT = "enable_block_number_column = 1, enable_block_offset_column = 1"
AMOUNT = ", amount Int64"
BACKFILLS = {  # the table's further columns, its settings, and the migration up to the DROP
    "an UPDATE through a default": ("", "", ADD, f"{ALTER} UPDATE amount = amount WHERE 1", FREE),
    "a merge": ("", "", ADD, MERGE, FREE),
    "a lightweight UPDATE": (AMOUNT, LIGHT, LIGHT_UPDATE, MERGE),
    "a lightweight UPDATE of a new column": ("", LIGHT, f"{ALTER} ADD COLUMN amount Int64", LIGHT_UPDATE, MERGE),
    "an UPDATE that a script has computed": (AMOUNT, "", f"{ALTER} UPDATE amount = 2500 WHERE id = 1"),
    "a merge after a CLEAR": (AMOUNT, "", RULE, f"{ALTER} CLEAR COLUMN amount", MERGE, FREE),
    "a merge after a column came again": (AMOUNT, "", f"{ALTER} DROP COLUMN amount", ADD, MERGE, FREE),
    "MATERIALIZE COLUMN": ("", "", ADD, f"{ALTER} MATERIALIZE COLUMN amount", FREE),
    "an UPDATE": (AMOUNT, "", UPDATE),
}
each_kind = pytest.mark.parametrize("kind", KINDS)


def run(engine, table, *statements):
    settings = {"alter_sync": 2, "mutations_sync": 2, "allow_experimental_lightweight_update": 1}
    for statement in statements:
        engine.query(statement.replace("@t", table), settings=settings)


def prepare_twins(engine, client, xid, kind, columns="", settings="", before=()):
    """The row with id = 1 is in the table, and that with id = 2 is prepared."""
    clause = f"ENGINE = {KINDS[kind]} ORDER BY id" + f" SETTINGS {settings}" * bool(settings)
    table = engine.make("t", f"id UInt32, cents Int64{columns}", clause)
    run(engine, table, "INSERT INTO @t (id, cents) VALUES (1, 1250)", *before)
    client.prepared(xid, f"INSERT INTO {table} (id, cents) FORMAT Values", b"(2, 1250)")
    return table


def assert_waits(engine, client, xid, table):
    """Also follows the advice, which gives the twins the same values."""
    assert engine.value(f"SELECT amount FROM {table}") == "2500"
    error = client.commit(xid).fails("BLOCKED").error
    assert error["causes"] == ["table_altered"]
    assert all(words in error["message"] for words in ("add cents again", "only for this transaction", "--convert"))
    assert (client.get(xid)["state"], engine.count(table)) == ("Prepared", 1)
    run(engine, table, f"{ALTER} ADD COLUMN cents Int64")
    client.request("POST", client.path(xid, "resolve"), b'{"action": "convert"}').ok()
    run(engine, table, f"{ALTER} UPDATE amount = cents * 2 WHERE cents != 0", DROP)
    assert engine.rows(f"SELECT id, amount FROM {table} ORDER BY id") == [["1", "2500"], ["2", "2500"]]


def listed(engine):
    return engine.rows(f"SELECT command FROM system.mutations WHERE database = '{engine.database}'")


def kept_parts(engine, xid):
    folders = [folder for root in engine.roots() for folder in (root / "chxa" / "lost").glob(f"t-{xid}*")]
    return [part for folder in folders for part in folder.iterdir() if part.name.isdigit()]


@each_kind
@pytest.mark.parametrize("name", BACKFILLS)
@pytest.mark.sample(2)
def test_a_backfill_blocks_the_commit(engine, client, xid, kind, name):
    columns, settings, *migration = BACKFILLS[name]
    if engine.server.version == "26.3" and name == "a lightweight UPDATE of a new column":
        migration[0] += " DEFAULT 0"  # without one, this version's merge itself loses the updated values
    table = prepare_twins(engine, client, xid, kind, columns, settings)
    run(engine, table, *migration, DROP)
    assert_waits(engine, client, xid, table)


@pytest.mark.slow
@each_kind
def test_an_update_that_clickhouse_has_forgotten(engine, client, xid, kind):
    soon = "cleanup_delay_period = 1, max_cleanup_delay_period = 1, cleanup_delay_period_random_add = 0"
    table = prepare_twins(engine, client, xid, kind, AMOUNT, f"finished_mutations_to_keep = 1, {soon}")
    run(engine, table, UPDATE, DROP)
    until(lambda: len(listed(engine)) == 1)
    assert_waits(engine, client, xid, table)


@each_kind
@pytest.mark.sample(1)
def test_an_update_that_was_killed_after_its_work(engine, client, xid, kind):
    """A replicated table numbers its mutations, so the gap shows. A plain one keeps no trace."""
    table = prepare_twins(engine, client, xid, kind, AMOUNT)
    run(engine, table, UPDATE, f"KILL MUTATION WHERE database = '{engine.database}' SYNC", DROP)
    until(lambda: len(listed(engine)) == 1)
    if kind == "replicated":
        assert_waits(engine, client, xid, table)
        return
    assert client.commit(xid).ok()["causes"] == ["auto_converted", "column_dropped"]
    (part,) = until(lambda: kept_parts(engine, xid))
    engine.make("old", f"id UInt32, cents Int64{AMOUNT}", "ENGINE = MergeTree ORDER BY id")
    where = f"database = '{engine.database}' AND name = 'old'"
    part.rename(engine.value(f"SELECT data_paths[1] FROM system.tables WHERE {where}") + "detached/all_1_1_0")
    run(engine, engine.table("old"), f"{ALTER} ATTACH PART 'all_1_1_0'")
    assert engine.rows(f"SELECT id, cents FROM {engine.table('old')}") == [["2", "1250"]]


@each_kind
@pytest.mark.sample(1)
def test_a_mere_drop_converts_and_keeps_the_old_parts(engine, node, client, xid, kind):
    """Deleted rows and an ALIAS give no column any values."""
    table = prepare_twins(engine, client, xid, kind, AMOUNT)
    deletes = "DELETE FROM @t WHERE id = 7", f"{ALTER} DELETE WHERE id = 8"
    run(engine, table, *deletes, f"{ALTER} ADD COLUMN twice Int64 ALIAS amount * 2", DROP)
    record = client.commit(xid).ok()
    assert (record["heuristic"], record["causes"]) == (None, ["auto_converted", "column_dropped"])
    assert engine.rows(f"SELECT * FROM {table} ORDER BY id") == [["1", "0"], ["2", "0"]]
    until(lambda: kept_parts(engine, xid))
    assert node.stop() == 0
    node.start()
    assert len(kept_parts(engine, xid)) == 1


@pytest.mark.slow
@each_kind
def test_mutations_that_were_forgotten_before_the_begin(engine, client, xid, kind):
    """One from before the begin is still listed, so no later one has been forgotten."""
    soon = "cleanup_delay_period = 1, max_cleanup_delay_period = 1, cleanup_delay_period_random_add = 0"
    before = *[UPDATE] * 3, "SELECT sleep(1.1)"  # the list has whole seconds
    table = prepare_twins(engine, client, xid, kind, AMOUNT, f"finished_mutations_to_keep = 2, {soon}", before)
    run(engine, table, DROP)
    until(lambda: len(listed(engine)) == 2)
    assert client.commit(xid).ok()["converted_to"]


@pytest.mark.slow
def test_an_operator_converts_beside_an_unrelated_column(engine, client, xid):
    table = prepare_twins(engine, client, xid, "replicated")
    run(engine, table, DROP, f"{ALTER} ADD COLUMN note String DEFAULT 'n'", f"{ALTER} UPDATE note = 'n' WHERE 1")
    assert "--convert" in client.commit(xid).fails("BLOCKED").error["message"]
    client.request("POST", client.path(xid, "resolve"), b'{"action": "convert"}').ok()
    assert engine.rows(f"SELECT * FROM {table} ORDER BY id") == [["1", "n"], ["2", "n"]]
