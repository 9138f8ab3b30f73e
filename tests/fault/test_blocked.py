# SPDX-License-Identifier: Apache-2.0
"""A commit that died half way and finds its table altered or replaced: it stays Committing with the reason, is never
reported as Committed, survives kill -9 in each step of being blocked, and ends once the table is put right.
"""
import shutil

import pytest

from fixtures import store_uri
from life import Life
from rest import Client, until
from crash_matrix import PAIRS
from crash_stories import rows_of, three_are_lost
from half_committed import COLUMNS, DEFINITION, Half, _numbers, forgets_soon
from resolving import convert


@pytest.fixture
def half(engine, store, home):
    half = Half(engine, store, home)
    yield half
    half.life.server.kill()
    for root in engine.roots():  # what stays blocked is not the next test's
        for path in (root / "chxa").glob("t-*"):
            shutil.rmtree(path)


REPLACED = {
    "altered": ("other String", "ENGINE = MergeTree PARTITION BY other ORDER BY other"),
    "the same structure": (COLUMNS, DEFINITION),
}


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", PAIRS)
@pytest.mark.parametrize("how", REPLACED)
def test_another_table_under_the_name(half, how):
    """The parts are in the other table's detached/: nowhere to be seen here, and yet not attached."""
    half.replace(*REPLACED[how])
    half.start()
    half.life.client.commit(half.xid).fails("BLOCKED")
    record = half.life.client.get(half.xid).ok()
    assert record["state"] == "Committing" and record["blocked"] and record["reason"]
    half.put_back()
    if half.engine.is_old:  # there, a RENAME could hide a dropped column
        until(lambda: "written anew" in half.life.client.commit(half.xid).fails("BLOCKED")["error"]["message"])
        convert(half.life.client, half.xid).ok()
        three_are_lost(half.engine, half.xid)
    half.ends_well()


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_deleted_from_detached_while_nobody_runs(half):
    """Moved, and never given to ClickHouse: what is gone is not merged away. If the staged part is gone, too, it is lost
    until that is put back."""
    detached = next(path / "detached" for path in half.engine.paths(half.name))
    shutil.rmtree(detached / min(path.name for path in detached.iterdir()))
    part = half.engine.roots()[0] / "chxa" / half.engine.staged_parts()[0]
    part.rename(half.life.server.folder / part.name)
    for _ in range(2):
        half.start()
        half.life.client.commit(half.xid).fails("BLOCKED")
        record = half.life.client.get(half.xid).ok()
        assert record["state"] == "Committing" and "hazard: 1 staged parts" in record["reason"]
        half.life.stop()
    (half.life.server.folder / part.name).rename(part)
    half.start()
    half.ends_well()


@pytest.mark.sample(2)
@pytest.mark.parametrize("engine_name,store_name", PAIRS)
@pytest.mark.parametrize(
    "fault",  # "block" ends in waiting: it has no after
    ["retreat:before", "retreat:sent", "retreat:after", "block:before", "block:sent"],
)
@pytest.mark.usefixtures("only_26")
def test_kill_while_blocked(half, fault):
    """A type changed under the staged parts; killed while the parts are moved back and the reason is recorded."""
    half.engine.query(f"ALTER TABLE {half.table} MODIFY COLUMN s FixedString(3)")
    half.start(f"commit.{fault}")
    half.start()
    half.life.client.commit(half.xid).fails("BLOCKED")
    assert half.state() == "Committing"
    assert half.engine.detached(half.name) == []  # where nobody else touches them
    assert len(half.engine.staged_parts()) == 3
    if half.engine.is_old:  # 26.7 remembers every ALTER of a column, also one that was undone
        half.engine.query(f"ALTER TABLE {half.table} MODIFY COLUMN s String")
        half.ends_well()


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_altered_right_before_the_attach(half):
    """The table suited the parts when it was looked at, and does not any more when they are about to be attached."""
    half.life.arm("commit.send:before:delay=3000")
    half.life.server.extra["CHXA_FAULT"] = f"@{half.life.faults}"
    half.life.start()
    until(lambda: half.life.visits()["commit.send:before"], seconds=60)
    half.engine.query(f"ALTER TABLE {half.table} MODIFY COLUMN s FixedString(3)")
    half.life.client.commit(half.xid).fails("BLOCKED")
    assert "s was String" in half.life.client.get(half.xid).ok()["reason"]
    assert half.engine.count(half.table) == 0 and len(half.engine.staged_parts()) == 3


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
@pytest.mark.usefixtures("only_26")
def test_the_reason_after_a_lost_answer(engine, store, home):
    """ClickHouse was away for a moment: then the reason is again what has to be mended, not ClickHouse."""
    life = Life(home, store, engine)
    name = home.name.replace("-", "_")
    table, away = engine.make(name, COLUMNS, DEFINITION), engine.table(f"{name}_away")
    life.client.prepared("a", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    engine.query(f"RENAME TABLE {table} TO {away}")
    life.client.commit("a").fails("BLOCKED")
    reason = life.client.get("a").ok()["reason"]
    assert name in reason
    life.arm("commit.check:after:lost")
    for expected in ("waiting for ClickHouse", reason):
        until(lambda: expected in life.client.get("a").ok()["reason"], lambda: life.client.get("a"), pause=0.01)
    engine.query(f"RENAME TABLE {away} TO {table}")
    life.client.commit("a").ok()
    life.stop()


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_the_record_changes_before_the_reason_is_stored(engine, store, home):
    """Whoever is told that the commit is blocked finds that in the record too, and may resolve it at once."""
    life = Life(home, store, engine, commit_retry_ms=30000)
    name = home.name.replace("-", "_")
    table, away = engine.make(name, COLUMNS, DEFINITION), engine.table(f"{name}_away")
    life.client.prepared("a", f"INSERT INTO {table} FORMAT CSV", rows_of(0, 20))
    engine.query(f"RENAME TABLE {table} TO {away}")
    life.arm("commit.block:sent:error")
    life.client.commit("a").fails("BLOCKED")
    assert life.fired()
    record = life.client.get("a").ok()
    assert record["blocked"] and name in record["reason"]
    life.client.rollback("a").ok()
    life.stop()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_attached_and_altered_since(engine, store, home):
    """A replica's parts are others after the ALTER, which the staged ones do not suit. They are in the table all the same."""
    definition = f"ENGINE = ReplicatedMergeTree('/tables/{home.name}', '{{replica}}') PARTITION BY toYYYYMM(d) ORDER BY a" + forgets_soon(engine)
    half = Half(engine, store, home, definition, fault="commit.attach:after")
    engine.query(f"ALTER TABLE {half.table} MODIFY COLUMN s FixedString(3)")
    engine.query(f"OPTIMIZE TABLE {half.table} FINAL")
    until(lambda: engine.value(f"SELECT count() FROM system.parts WHERE table = '{half.name}' AND NOT active") == "0", seconds=60)
    half.start()
    if engine.is_old:  # it was killed before it saw them in the table, and 18.16 keeps no trace of a merged part
        half.life.client.commit(half.xid).fails("BLOCKED")
        assert "no longer known" in half.life.client.get(half.xid).ok()["reason"]
        convert = Client.path(half.xid, "resolve", reason="altered")
        assert half.life.client.request("POST", convert, b'{"action": "convert"}').status != 200
        assert engine.count(half.table) == 20
    else:
        half.ends_well()


@pytest.mark.parametrize("engine_name,store_name", [("25.8", "zookeeper")])
def test_altered_just_before_and_merged_since(engine, store, home):
    """Only ZooKeeper still has the parts' names, which show that the ALTER has missed them."""
    definition = f"ENGINE = ReplicatedMergeTree('/tables/{home.name}', '{{replica}}') ORDER BY a"
    table = engine.make("t", "a UInt64, b UInt64", definition + forgets_soon(engine))
    engine.query(f"INSERT INTO {table} VALUES (1, 1)")
    life = Life(home / "chxad", store, engine)
    life.client.prepared("x", table, b"2\t7\n")
    life.arm("commit.attach:before:delay=5000,commit.attach:after")
    life.client.commit("x", wait_ms=0).ok(202)
    until(lambda: life.visits()["commit.attach:before"])
    engine.query(f"ALTER TABLE {table} RENAME COLUMN b TO c")
    life.dead()
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    until(lambda: engine.value(f"SELECT count() FROM system.parts WHERE database = '{engine.database}'") == "1")
    life.start()
    until(lambda: life.client.get("x").ok()["state"] == "Committed")
    assert engine.rows(f"SELECT a, c FROM {table} ORDER BY a") == [["1", "1"], ["2", "0"]]
    assert life.client.get("x").ok()["heuristic"] == "hazard"
    life.stop()


@pytest.mark.slow
@pytest.mark.versions
@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
@pytest.mark.parametrize("before", [5, 0])
def test_never_sent_and_much_has_happened_since(engine, store, home, before):
    """chxad died before the ATTACH went out, and ZooKeeper's log has forgotten that time. Its list of ids tells all the same;
    or, where that was empty, that no part is gone so soon."""
    path = f"/tables/{home.name}"
    definition = f"ENGINE = ReplicatedMergeTree('{path}', '{{replica}}') PARTITION BY toYYYYMM(d) ORDER BY a SETTINGS cleanup_delay_period = 1, max_cleanup_delay_period = 1, cleanup_delay_period_random_add = 0"
    half = Half(engine, store, home, definition, fault="commit.clone:before")
    others = [f"INSERT INTO {half.table} VALUES ('2024-01-01', {1000 + number}, 'x')" for number in range(40)]
    for insert in others[:before]:
        engine.query(insert)
    half.start("commit.send:after")
    for insert in others[before:]:
        engine.query(insert)
    until(lambda: int(engine.value(f"SELECT substring(min(name), 5) FROM system.zookeeper WHERE path = '{path}/log'")) >= 10, seconds=60)
    half.start()
    half.ends_well()


@pytest.mark.slow
@pytest.mark.versions
@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
@pytest.mark.parametrize("deduplicates", [True, False])
def test_attached_and_much_has_happened_since(engine, store, home, deduplicates):
    """The parts are merged away, and ZooKeeper's log has forgotten them. Without their ids, nothing is known."""
    path = f"/tables/{home.name}"
    definition = f"ENGINE = ReplicatedMergeTree('{path}', '{{replica}}') PARTITION BY toYYYYMM(d) ORDER BY a"
    definition += forgets_soon(engine) + ("" if deduplicates else ", replicated_deduplication_window = 0")
    half = Half(engine, store, home, definition, fault="commit.attach:after")
    engine.query(f"OPTIMIZE TABLE {half.table} FINAL")
    for number in range(40):
        engine.query(f"INSERT INTO {half.table} VALUES ('2024-06-01', {1000 + number}, 'x')")
    oldest = f"SELECT substring(min(name), 5) FROM system.zookeeper WHERE path = '{path}/log'"
    unmerged = f"SELECT countIf(match(name, '^20240[123]_.*_0$')) FROM system.zookeeper WHERE path = '{path}/replicas/r1/parts'"
    until(lambda: int(engine.value(oldest)) >= 10 and engine.value(unmerged) == "0", seconds=60)
    half.start()
    if deduplicates:
        half.ends_well()
    else:
        half.life.client.commit(half.xid).fails("BLOCKED")
        assert "no longer known" in half.life.client.get(half.xid).ok()["reason"]
        assert engine.count(half.table) == 60
        half.life.stop()


@pytest.fixture
def replicated(engine, store_name, lab, folder):
    """Makes a half-done commit into a replicated table."""
    halves = []

    def make(fault):
        home = folder / f"half-{next(_numbers)}"
        home.mkdir()
        definition = f"ENGINE = ReplicatedMergeTree('/tables/{home.name}', '{{replica}}') PARTITION BY toYYYYMM(d) ORDER BY a"
        halves.append(Half(engine, store_uri(store_name, lab, home), home, definition, fault))
        return halves[-1]

    yield make
    for half in halves:
        half.life.server.kill()


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_a_plain_table_under_a_replica_s_name(replicated, engine):
    """It says nothing about the parts of the other one, which are attached."""
    half = replicated("commit.attach:after")
    half.replace(COLUMNS, DEFINITION)
    half.start()
    half.life.client.commit(half.xid).fails("BLOCKED")
    assert engine.count(half.table) == 0
    half.put_back()
    half.ends_well()


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_a_part_that_a_person_calls_done(replicated, engine):
    """He found its rows in the table, as the reason had asked him to: its clone in detached/ is not attached again."""
    half = replicated("commit.send:after")
    staged = next(path for root in engine.roots() for path in (root / "chxa").glob("t-*/*") if path.name.isdigit())
    with open(staged.with_name("journal"), "a") as journal:
        journal.write(f"done {staged.name} ;\n")
    half.start()
    half.life.client.commit(half.xid).ok()
    assert 0 < engine.count(half.table) < 20
    assert len(engine.detached(half.name)) == 1


@pytest.mark.parametrize("engine_name,store_name", PAIRS)
def test_a_staged_folder_that_is_gone_before_the_attach(replicated, engine):
    """ClickHouse was never asked for its clone in detached/, so the table cannot have its rows: they are attached."""
    half = replicated("commit.move:after")
    staged = next(path for root in engine.roots() for path in (root / "chxa").glob("t-*/*") if path.name.isdigit())
    shutil.rmtree(staged)
    half.start()
    half.ends_well()
