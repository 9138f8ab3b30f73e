# SPDX-License-Identifier: Apache-2.0
"""No outcome without evidence: a part or a journal that is missing proves nothing, and a 202 outlives the process."""
import contextlib
import operator
import shutil
import sqlite3

import pytest

import servers
from crash_matrix import PAIRS
from crash_stories import (
    dies,
    life,  # noqa: F401
    rows_of,
)
from evidence import answer_doubts, empty, folder_of, insert_and_merge, kinds, restart, until_only_merged_parts
from half_committed import COLUMNS, DEFINITION, Half, forgets_soon
from life import Life
from power import BOOT_ID, EARLIER_BOOT_ID
from resolving import discard, lost_parts
from rest import until
from tables import Engine

ONE_PAIR = [("18.16", "sqlite"), ("25.8", "sqlite")]
BOTH_ENGINES = [("18.16", "sqlite"), ("26.12", "sqlite")]


@pytest.fixture
def own(home, engine_name):
    """A ClickHouse that the test may kill."""
    server = servers.clickhouse(engine_name, home / "clickhouse").start()
    engine = Engine(server, "dbown")
    engine.create()
    yield engine
    server.kill()


def each_partition(half, action):
    for month in (202401, 202402, 202403):
        half.engine.query(f"ALTER TABLE {half.table} {action} PARTITION {month}")


@pytest.mark.parametrize("engine_name,store_name", BOTH_ENGINES)
@pytest.mark.parametrize("others_write", [False, True])
def test_the_clones_are_lost_in_a_reboot(own, store, home, others_write):
    """Every block number since belongs to another part, so the table does not have ours. They are sent again."""
    half = Half(own, store, home, fault="commit.send:after")
    empty(own.paths(half.name)[0] / "detached")
    restart(half, machine=True)
    if others_write:
        insert_and_merge(half)
    half.start()
    half.ends_well()


@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
@pytest.mark.parametrize("attached", [False, True])
@pytest.mark.sample(1)
def test_a_restart_of_clickhouse_alone_loses_no_part(own, store, home, attached):
    """So somebody has emptied detached/, or truncated the table. Both look the same."""
    half = Half(own, store, home, fault="commit.attach:after" if attached else "commit.send:after")
    own.query(f"TRUNCATE TABLE {half.table}")
    empty(own.paths(half.name)[0] / "detached")
    until_only_merged_parts(half)
    restart(half, machine=False)
    half.start()
    answer_doubts(half, "done" if attached else "back")
    until(lambda: half.state() == "Committed")
    assert own.count(half.table) == (0 if attached else 20)
    half.life.stop()


@pytest.mark.sample(2)
@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
@pytest.mark.parametrize("machine,back_early", [(False, True), (True, True), (True, False)])
def test_the_partitions_are_detached_over_a_restart(own, store, home, machine, back_early):
    half = Half(own, store, home, fault="commit.attach:after")
    each_partition(half, "DETACH")
    until_only_merged_parts(half)
    restart(half, machine)
    if back_early:
        each_partition(half, "ATTACH")
    half.start()
    answer_doubts(half, "done")
    if not back_early:
        each_partition(half, "ATTACH")
    half.ends_well()


@pytest.mark.parametrize("engine_name,store_name", BOTH_ENGINES)
@pytest.mark.parametrize("settings", ["", " SETTINGS old_parts_lifetime = 5"])
def test_a_mutation_is_no_room(engine, store, home, settings):
    """With so short a lifetime, it proves nothing that the parts are missing."""
    half = Half(engine, store, home, DEFINITION + settings, fault="commit.send:after")
    empty(engine.paths(half.name)[0] / "detached")
    engine.query(f"INSERT INTO {half.table} FORMAT CSV", body=rows_of(2000, 3))
    engine.query(f"ALTER TABLE {half.table} DELETE WHERE a = 999")
    until(lambda: engine.value(f"SELECT min(is_done) FROM system.mutations WHERE table = '{half.name}'") == "1")
    insert_and_merge(half)
    half.start()
    answer_doubts(half, "back")
    half.ends_well()


@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
def test_what_was_gone_early_is_never_merged_away(engine, store, home):
    """The room that is left when the sources of merges are removed changes nothing."""
    settings = forgets_soon(engine).replace("lifetime = 1", "lifetime = 99")
    half = Half(engine, store, home, DEFINITION + settings, fault="commit.send:after")
    empty(engine.paths(half.name)[0] / "detached")
    half.start()
    half.life.client.commit(half.xid).fails("BLOCKED")
    engine.query(f"ALTER TABLE {half.table} MODIFY SETTING old_parts_lifetime = 0")
    engine.query(f"INSERT INTO {half.table} FORMAT CSV", body=rows_of(2000, 3))
    insert_and_merge(half)
    until_only_merged_parts(half)
    answer_doubts(half, "back")
    half.ends_well()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
def test_a_restart_and_merges_hide_what_happened(own, store, home):
    half = Half(own, store, home, DEFINITION + forgets_soon(own), fault="commit.send:after")
    [path] = own.paths(half.name)
    own.server.kill()
    empty(path / "detached")
    own.server.spawn()
    own.server.wait_up()
    half.engine.query(f"INSERT INTO {half.table} FORMAT CSV", body=rows_of(2000, 3))
    insert_and_merge(half)
    until_only_merged_parts(half)
    half.start()
    answer_doubts(half, "back")
    half.ends_well()


@pytest.mark.parametrize("engine_name,store_name", [*ONE_PAIR, pytest.param(*BOTH_ENGINES[1], marks=pytest.mark.slow)])
@pytest.mark.parametrize("attached", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_room_in_a_merged_part_proves_nothing(engine, store, home, attached):
    """Our part has left it, or another writer's."""
    fault = "commit.attach:after" if attached else "commit.send:after"
    half = Half(engine, store, home, DEFINITION + " SETTINGS old_parts_lifetime = 0", fault=fault)
    empty(engine.paths(half.name)[0] / "detached")
    engine.query(f"INSERT INTO {half.table} FORMAT CSV", body=rows_of(2000, 3))
    insert_and_merge(half)
    until_only_merged_parts(half)
    half.start()
    answer_doubts(half, "done" if attached else "back")
    half.ends_well()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
def test_moved_to_another_table_before_a_reboot(engine, store, home):
    """The table is as empty as after a power cut. But the other one links to the staged files."""
    half = Half(engine, store, home, DEFINITION + " SETTINGS old_parts_lifetime = 0", fault="commit.attach:after")
    other = engine.make("other", COLUMNS, DEFINITION)
    for month in (202401, 202402, 202403):
        engine.query(f"ALTER TABLE {half.table} MOVE PARTITION {month} TO TABLE {other}")
    until(lambda: not list(engine.paths(half.name)[0].glob("2024*")), seconds=60)
    journal = folder_of(half) / "journal"
    journal.write_bytes(journal.read_bytes().replace(BOOT_ID, EARLIER_BOOT_ID))
    half.start()
    answer_doubts(half, "done")
    until(lambda: half.state() == "Committed")
    assert (engine.count(half.table), engine.count(other)) == (0, 20)
    half.life.stop()


@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
def test_attached_and_dropped(engine, store, home):
    """It looks like an emptied detached/. The rows must not come back unless somebody says so."""
    half = Half(engine, store, home, fault="commit.attach:after")
    engine.query(f"TRUNCATE TABLE {half.table}")
    until_only_merged_parts(half)
    half.start()
    answer_doubts(half, "done")
    assert half.life.client.commit(half.xid).ok()["heuristic"] is None and engine.count(half.table) == 0
    half.life.stop()


@pytest.mark.sample(2)
@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
@pytest.mark.parametrize("lost", ["disk", "journal", "files"])
def test_the_journal_is_lost(engine, store, home, lost):
    """The parts are attached. They are neither sent again nor called rolled back."""
    definition = DEFINITION.replace("MergeTree", f"ReplicatedMergeTree('/tables/{home.name}', 'r1')")
    half = Half(engine, store, home, definition, fault="commit.attach:after")
    folder = folder_of(half)
    if lost == "disk":
        shutil.rmtree(folder)
    for file in folder.glob("journal" if lost == "journal" else "[a-z]*"):
        file.unlink()
    half.start()
    assert "hazard" in half.life.client.commit(half.xid).fails("BLOCKED").error["message"]
    assert discard(half.life.client, half.xid).ok()["heuristic"] == "hazard"
    assert engine.count(half.table) == 20
    half.life.stop()


@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
def test_the_staged_part_and_its_clone_are_gone(engine, store, home):
    definition = DEFINITION.replace("MergeTree", f"ReplicatedMergeTree('/tables/{home.name}', 'r1')")
    half = Half(engine, store, home, definition, fault="commit.send:after")
    empty(engine.paths(half.name)[0] / "detached")
    for part in folder_of(half).glob("[0-9]*"):
        shutil.rmtree(part)
    half.start()
    until(lambda: "gone from the disk" in half.life.client.commit(half.xid).fails("BLOCKED").error["message"])
    half.life.stop()


# ---- a commit that was answered 202 ----


@pytest.fixture
def life(engine, store, home):
    life = Life(home, store, engine)
    yield life
    life.stop()


def held_commit(life, engine, prepared):
    """The commit has got 202, and has not even looked at its table."""
    table = engine.make("t", COLUMNS, DEFINITION)
    (life.client.prepared if prepared else life.client.written)("a", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    life.arm("commit.check:before:delay=60000")
    life.client.commit("a", wait_ms=0, meta={"offset": 7}).ok(202)
    return table


def kill_and_start(life):
    life.server.kill()
    life.buried()


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
@pytest.mark.parametrize("prepared", [True, False])
def test_a_restart_continues_the_commit(life, engine, prepared):
    table = held_commit(life, engine, prepared)
    until(life.fired)
    kill_and_start(life)
    until(lambda: life.client.get("a").ok()["state"] == "Committed", life.server.log_tail)
    assert engine.count(table) == 20
    assert prepared or life.client.get("a")["meta"] == {"offset": 7}
    until(lambda: not engine.staged())


@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
def test_a_rollback_takes_the_commit_back(life, engine):
    """Who got 202 for a rollback must never find the rows in the table."""
    table = held_commit(life, engine, prepared=True)
    life.client.rollback("a", wait_ms=0).ok(202)
    kill_and_start(life)
    assert life.client.rollback("a").ok()["state"] == "Aborted" and engine.count(table) == 0


@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
def test_a_commit_that_failed_is_not_continued(life, engine):
    table, away = engine.make("t", COLUMNS, DEFINITION), engine.table("away")
    life.client.written("a", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    engine.query(f"RENAME TABLE {table} TO {away}")
    life.arm("prepare.check:before:delay=200")
    life.client.commit("a", wait_ms=0).ok(202)
    until(lambda: life.client.get("a").ok()["reason"])
    engine.query(f"RENAME TABLE {away} TO {table}")
    life.restart()
    assert life.client.rollback("a").ok()["state"] == "Aborted" and engine.count(table) == 0


@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
def test_a_spent_folder_is_removed_after_the_answer_or_at_the_next_start(life, engine):
    table, area = engine.make("t", COLUMNS, DEFINITION), engine.roots()[0] / "chxa"
    for xid in ("a", "b"):
        life.client.prepared(xid, f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    life.client.commit("a").ok(200)
    until(lambda: not any(area.glob("spent-*")))
    shutil.copytree(area / "t-b", area / "spent-7")  # as a power cut may leave it, with its record
    assert kinds(life) == []
    kill_and_start(life)
    until(lambda: not any(area.glob("spent-*")))
    assert life.client.commit("b").ok(200)["heuristic"] is None
    assert engine.count(table) == 40 and not engine.staged()


# ---- staged parts that the record does not name ----


@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
def test_what_a_crashed_write_leaves_is_harmless(life, engine):
    table = engine.make("t", COLUMNS, DEFINITION)
    write = operator.methodcaller("write", "a", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20), write_id="w")
    life.client.begin("a").ok(201)
    life.arm("write.link:after")
    dies(life, write)
    life.start()
    write(life.client).ok()
    life.client.prepare("a").ok()
    assert kinds(life) == ["unnamed_part"] * 3
    assert life.client.commit("a").ok()["heuristic"] is None
    assert engine.count(table) == 20 and not engine.staged()


@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
@pytest.mark.parametrize("death", ["", "commit.clear:before"])
def test_the_record_has_lost_its_writes(life, engine, store, death):
    """The commit would have nothing to attach, and would delete the rows."""
    table = engine.make("t", COLUMNS, DEFINITION)
    life.client.prepared("a", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    life.stop()
    with contextlib.closing(sqlite3.connect(store.partition(":")[2], isolation_level=None)) as db:
        db.execute("UPDATE txns SET record = json_remove(record, '$.has_writes')")
    life.start()
    assert kinds(life) == ["unexplained_part"] * 3
    assert "hazard" in life.client.commit("a").fails("BLOCKED").error["message"]
    assert life.client.get("a").ok()["state"] == "Prepared" and len(engine.staged_parts()) == 3
    life.arm(death)
    assert life.call(lambda client: discard(client, "a")).ok()["heuristic"] == "hazard"
    assert len(lost_parts(engine)) == 3
    restored = life.client.request("POST", "/v1/lost?name=t-a").ok()["xid"]
    life.client.commit(restored).ok()
    assert engine.count(table) == 20


@pytest.mark.parametrize("engine_name,store_name", ONE_PAIR)
@pytest.mark.parametrize("prepared", [True, False])
def test_a_part_from_nowhere(life, engine, prepared):
    table = engine.make("t", COLUMNS, DEFINITION)
    (life.client.prepared if prepared else life.client.written)("a", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    staged = engine.roots()[0] / "chxa" / engine.staged_parts()[0]
    stranger = shutil.copytree(staged, staged.with_name("17"))
    assert str(stranger) in life.client.commit("a").fails("BLOCKED" if prepared else "PARTS_LOST").error["message"]
    assert engine.count(table) == 0
    shutil.rmtree(stranger)
    assert until(lambda: (answer := life.client.commit("a")).status == 200 and answer)["heuristic"] is None
    assert engine.count(table) == 20


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize("engine_name,store_name", [("25.8", "sqlite")])
def test_an_attach_that_an_alter_has_held_back_needs_no_evidence(life, engine):  # noqa: F811
    """The journal says that the part was sent, and ZooKeeper's lists no longer reach back to that time."""
    forgetful = ("min_replicated_logs_to_keep = 1, max_replicated_logs_to_keep = 1, cleanup_delay_period = 1,"
                 " max_cleanup_delay_period = 1, cleanup_delay_period_random_add = 0")
    definition = "ReplicatedMergeTree('/held/{database}/{table}', 'r') PARTITION BY k ORDER BY k"
    table = engine.make("t", "k UInt32", f"ENGINE = {definition} SETTINGS {forgetful}")
    life.client.begin("x").ok(201)
    life.client.write("x", f"INSERT INTO {table} FORMAT TSV", b"1\n", "0").ok()
    life.arm("commit.send:before:delay=8000")
    life.client.commit("x", wait_ms=0)
    until(life.fired)
    engine.query(f"ALTER TABLE {table} ADD COLUMN v UInt8")
    for key in 2, 3, 4:
        engine.query(f"INSERT INTO {table} (k) VALUES ({key})")
        engine.query(f"ALTER TABLE {table} DROP PARTITION {key}")
    life.client.commit("x", wait_ms=60000).ok()
    assert engine.count(table) == 1
