# SPDX-License-Identifier: Apache-2.0
"""A removal takes the rows that were there when it was sent, or when its job first read the table. If others have since
added, changed or removed such rows, the commit fails. No other row counts."""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

import pytest

import days
from deleting import PLAIN, REPLICATED
from jobs import Job, StatementError
from moving import ADDED, COLUMNS, DELETE, LAYOUT, MOVE, Inbox, inbox  # noqa: F401
from native_clients import start_native  # noqa: F401
from rest import until

pytestmark = pytest.mark.usefixtures("only_26")

MERGE = "OPTIMIZE TABLE inbox FINAL"
COUNT = "SELECT count() FROM inbox WHERE day = 1"
TRUNCATE, DROP = "TRUNCATE inbox", "ALTER TABLE inbox DROP PARTITION 0"
PATCHES = "SETTINGS enable_block_number_column = 1, enable_block_offset_column = 1"
UNMERGED = "SETTINGS max_bytes_to_merge_at_max_space_in_pool = 1"
LARGE = 40_000  # a DELETE keeps the parts of so many rows, and does not hash them
on_25_8 = pytest.mark.parametrize("engine_name", ["25.8"])


def rows(inbox: Inbox, name: str = "inbox") -> str:
    return inbox.engine.value(f"SELECT arraySort(groupArray((day, k))) FROM {inbox.engine.table(name)}")


@pytest.mark.sample(1)
@pytest.mark.parametrize("port", ["http", "native"])
def test_a_removal_without_a_read_takes_no_later_row(engine, start_native, port: str) -> None:
    inbox = Inbox(engine, start_native(), REPLICATED if port == "http" else PLAIN, port)
    with contextlib.closing(inbox.job) as job:
        for k, removal in enumerate((DELETE, "ALTER TABLE inbox DELETE WHERE day = 1", TRUNCATE, DROP), 2):
            job.run("BEGIN", removal, "INSERT INTO inbox SELECT 1, 9")
            inbox.add(1, k)
            job.fails("COMMIT", *ADDED, "after the removal was sent")
        assert inbox.keys() == [["1", "2", "3", "4", "5"], []]
        job.run("BEGIN", DELETE, "INSERT INTO inbox SELECT 1, 9", "COMMIT")
    assert inbox.keys() == [["9"], []]


def test_a_read_that_chxad_overlooks(inbox: Inbox) -> None:
    function = f"keys_of_{inbox.engine.database}"
    inbox.directly(f"CREATE FUNCTION {function} AS () -> (SELECT groupArray(k) FROM {inbox.table})")
    try:
        inbox.job.run("BEGIN", f"INSERT INTO archive SELECT 1, arrayJoin({function}())", TRUNCATE)
        inbox.add(1, 2)
        inbox.job.fails("COMMIT", *ADDED)
    finally:
        inbox.directly(f"DROP FUNCTION {function}")
    assert inbox.keys() == [["1", "2"], []]


def test_the_delete_of_an_older_client(inbox: Inbox) -> None:
    client = days.deleter(inbox.node.url)
    client.begin("x").ok(201)
    spelled = f"INSERT INTO {inbox.table} SETTINGS chxa_delete = 'day = 1' FORMAT TabSeparated\n"
    client.request("POST", "/?chxa_txn=x&chxa_views=skip&chxa_allow_empty=1", spelled.encode()).ok()
    inbox.add(1, 2)
    assert ADDED[0] in client.commit("x").fails("BLOCKED").error["message"]
    client.rollback("x").ok()
    assert inbox.keys() == [["1", "2"], []]


@pytest.mark.parametrize("option", ["chxa_delete = 'day = 1'", "chxa_overwrite = '0'"], ids=["delete", "overwrite"])
def test_an_option_replaces_whatever_is_there_unless_the_job_has_read_it(inbox: Inbox, option: str) -> None:
    replace = f"INSERT INTO inbox SETTINGS {option} VALUES (1, 9)"
    for job in (COUNT, replace), (replace, f"{COUNT} SETTINGS chxa_committed_reads = 1"):
        inbox.job.run("BEGIN", *job)
        inbox.add(1, 2)
        inbox.job.fails("COMMIT", *ADDED)
    inbox.job.run("BEGIN", replace)
    inbox.add(1, 3)
    inbox.job.run("COMMIT")
    assert inbox.keys() == [["9"], []]


@pytest.mark.sample(1)
@pytest.mark.parametrize("kind", [PLAIN, REPLICATED, "ReplacingMergeTree"])
def test_a_reload_beside_a_writer_of_another_day(engine, start_native, kind: str) -> None:
    """Both days are in one partition. In a ReplacingMergeTree, a merge also combines rows of the reload."""
    inbox = Inbox(engine, start_native(), kind)
    inbox.directly("SYSTEM STOP MERGES inbox", "INSERT INTO inbox SETTINGS insert_deduplicate = 0 VALUES (1, 1)")
    inbox.job.run("BEGIN")
    for k, statement in enumerate((COUNT, DELETE, "INSERT INTO inbox VALUES (1, 9)"), 2):
        inbox.job.run(statement)
        inbox.add(5, k)
        inbox.directly("SYSTEM START MERGES inbox", MERGE)
    inbox.directly("DELETE FROM inbox WHERE k = 3")
    inbox.job.run("COMMIT")
    assert rows(inbox) == "[(1,9),(5,2),(5,4)]"


def test_the_old_parts_may_go_after_the_delete(inbox: Inbox) -> None:
    inbox.job.run("BEGIN", MOVE, DELETE)
    inbox.add(5, 2)
    forget_old_parts(inbox)
    inbox.job.run("COMMIT")
    assert inbox.keys() == [["2"], ["1"]]


def forget_old_parts(inbox: Inbox) -> None:
    inbox.directly("ALTER TABLE inbox MODIFY SETTING old_parts_lifetime = 0", MERGE)
    # 26.12 would look for them only after half a minute.
    inbox.directly("ALTER TABLE inbox MODIFY SETTING cleanup_delay_period = 1, max_cleanup_delay_period = 1")
    inbox.directly("ALTER TABLE inbox MODIFY SETTING cleanup_delay_period_random_add = 0")
    inbox.directly("DETACH TABLE inbox SYNC", "ATTACH TABLE inbox", "SYSTEM WAIT LOADING PARTS inbox")
    where = f"database = '{inbox.engine.database}' AND table = 'inbox' AND NOT active AND rows > 0"
    until(lambda: inbox.engine.count(f"system.parts WHERE {where}") == 0)


def test_old_parts_that_are_gone_prove_nothing(inbox: Inbox) -> None:
    inbox.job.run("BEGIN", MOVE)
    inbox.add(5, 2)
    forget_old_parts(inbox)
    inbox.job.run(DELETE).fails("COMMIT", *ADDED, "no longer has the old parts")
    assert inbox.keys() == [["1", "2"], []]


def test_rows_that_merges_have_combined(engine, start_native) -> None:
    """Their number stays the same."""
    engine.make("sums", "k UInt8, n UInt64", "ENGINE = SummingMergeTree ORDER BY k")
    inbox = Inbox(engine, start_native(), PLAIN)
    inbox.directly("INSERT INTO sums VALUES (1, 1)")
    inbox.job.run("BEGIN", "DELETE FROM sums WHERE k = 1")
    inbox.directly("INSERT INTO sums VALUES (1, 1)", "OPTIMIZE TABLE sums FINAL")
    inbox.job.fails("COMMIT", *ADDED)


@pytest.mark.sample(2)
@pytest.mark.both_pairs
@pytest.mark.parametrize(
    "kind, condition, later",
    [
        ("SummingMergeTree", "n < 0", "(1, -5)"),
        ("SummingMergeTree", "n < 0", "(2, 1)"),
        ("ReplacingMergeTree(n)", "n < 0", "(1, -5)"),
        ("ReplacingMergeTree(n)", "k = 1", "(1, -5)"),
        ("AggregatingMergeTree", "n < 0", "(1, -5)"),
    ],
)
def test_a_later_row_that_is_not_merged_yet(inbox: Inbox, kind: str, condition: str, later: str) -> None:
    """A DELETE tests the stored rows, and a merge may come before it."""
    columns = "k UInt8, n SimpleAggregateFunction(sum, Int64)"
    table = inbox.engine.make("sums", columns, f"ENGINE = {kind} ORDER BY k {UNMERGED}")
    inbox.directly("INSERT INTO sums VALUES (1, 100), (2, -3)")
    inbox.job.run("BEGIN", f"DELETE FROM sums WHERE {condition}")
    inbox.directly(f"INSERT INTO sums VALUES {later}")
    inbox.job.fails("COMMIT", *ADDED)
    assert inbox.engine.count(table) == 3


@pytest.mark.sample(2)
@pytest.mark.both_pairs
@pytest.mark.parametrize("n_rows", [1, LARGE])
@pytest.mark.parametrize("kind", ["SummingMergeTree", "ReplacingMergeTree"])
def test_a_reload_by_its_key_beside_merges_of_its_rows(inbox: Inbox, kind: str, n_rows: int) -> None:
    """The merge leaves two rows of each key."""
    layout = f"ORDER BY (day, k) {UNMERGED}"
    table = inbox.engine.make("sums", "day UInt8, k UInt32, n UInt64", f"ENGINE = {kind} {layout}")
    inbox.directly(*[f"INSERT INTO sums SELECT 1, number, 1 FROM numbers({n_rows})"] * 3)
    inbox.job.run("BEGIN", "DELETE FROM sums WHERE day IN (1, 3) AND k >= 0", "INSERT INTO sums VALUES (1, 0, 9)")
    inbox.directly("ALTER TABLE sums DETACH PART 'all_3_3_1'", "OPTIMIZE TABLE sums FINAL")
    inbox.directly("ALTER TABLE sums ATTACH PART 'all_3_3_1'", "INSERT INTO sums VALUES (2, 0, 5)")
    assert inbox.engine.count(table) == 2 * n_rows + 1
    inbox.job.run("COMMIT")
    assert inbox.engine.value(f"SELECT arraySort(groupArray(n)) FROM {table}") == "[5,9]"


@pytest.mark.sample(1)
@pytest.mark.both_pairs
@pytest.mark.parametrize("kind", [PLAIN, REPLICATED])
def test_a_large_reload_that_outlasts_the_old_parts(engine, start_native, kind: str) -> None:
    inbox = Inbox(engine, start_native(), kind)
    inbox.directly(f"INSERT INTO inbox SELECT 1, number % 7 FROM numbers({LARGE})")
    inbox.add(2, 2)
    inbox.add(11, 3)
    client = days.deleter(inbox.node.url)
    client.begin("x").ok(201)
    for statement in MOVE, DELETE, "INSERT INTO inbox SELECT 1, 9":
        client.write("x", statement, database=engine.database).ok()
    client.prepare("x").ok()
    inbox.node.bury()
    inbox.add(5, 4)
    inbox.directly("DELETE FROM inbox WHERE day = 2", "ALTER TABLE inbox DROP PARTITION 1")
    if kind == PLAIN:
        forget_old_parts(inbox)
    days.deleter(inbox.node.start().url).commit("x").ok()
    assert rows(inbox) == "[(1,9),(5,4)]"
    until(lambda: not engine.staged(), engine.staged)


@pytest.mark.both_pairs
def test_a_large_delete_notices_any_change_of_its_rows(inbox: Inbox) -> None:
    """The last one finds a patch, so it must hash at once."""
    inbox.engine.make("tasks", "id UInt32, state String, note UInt8", f"ENGINE = MergeTree ORDER BY id {PATCHES}")
    many = f"INSERT INTO tasks SELECT number + 1, if(number = 1, 'open', 'done'), 0 FROM numbers({LARGE})"
    delete = "DELETE FROM tasks WHERE state = 'done'"
    swap = "DELETE FROM tasks WHERE id = 1", "INSERT INTO tasks VALUES (1, 'done', 1)", "OPTIMIZE TABLE tasks FINAL"
    for changes in swap, *zip(CHANGES.values()):
        inbox.directly("TRUNCATE tasks", many)
        inbox.job.run("BEGIN", delete)
        inbox.directly(*changes)
        inbox.job.fails("COMMIT", *ADDED, "the removal matches them")
    inbox.directly(many, CHANGES["patch into"])
    inbox.job.run("BEGIN", delete)
    inbox.directly("INSERT INTO tasks VALUES (0, 'open', 0)")
    inbox.job.run("COMMIT")
    assert inbox.engine.count(inbox.engine.table("tasks")) == 1


@pytest.mark.sample(1)
@pytest.mark.both_pairs
@pytest.mark.parametrize("n_rows", [1, LARGE])
def test_a_default_that_differs_at_each_read(inbox: Inbox, n_rows: int) -> None:
    def begin() -> None:
        inbox.directly(
            f"CREATE OR REPLACE TABLE t (day UInt8) ENGINE = MergeTree ORDER BY day {UNMERGED}",
            f"INSERT INTO t SELECT 1 FROM numbers({n_rows})",
            "ALTER TABLE t ADD COLUMN at DateTime64(6) DEFAULT now64(6), ADD COLUMN copy DateTime64(6) DEFAULT at",
        )
        inbox.job.run("BEGIN")
        for statement in "SELECT count() FROM t", "DELETE FROM t WHERE day = 1":
            inbox.job.run(statement)
            inbox.directly("INSERT INTO t (day) VALUES (2)")

    for others in (), ("OPTIMIZE TABLE t FINAL",):
        begin()
        inbox.directly(*others)
        inbox.job.run("COMMIT")
        assert inbox.engine.count(inbox.engine.table("t") + " WHERE day = 1") == 0
    begin()
    inbox.directly("ALTER TABLE t UPDATE at = 0 WHERE day = 1")
    inbox.job.fails("COMMIT", ADDED[0])


def test_a_row_is_replaced_but_for_such_a_default(inbox: Inbox) -> None:
    inbox.engine.make("t", "k UInt8", "ENGINE = ReplacingMergeTree ORDER BY k")
    inbox.directly("INSERT INTO t VALUES (1)", "ALTER TABLE t ADD COLUMN at DateTime64(6) DEFAULT now64(6)")
    inbox.job.run("BEGIN", "DELETE FROM t WHERE k = 1")
    inbox.directly("INSERT INTO t VALUES (1, 7)", "OPTIMIZE TABLE t FINAL")
    inbox.job.fails("COMMIT", "MATERIALIZE COLUMN", *ADDED)
    inbox.directly("ALTER TABLE t MATERIALIZE COLUMN at")
    inbox.job.run("BEGIN", "DELETE FROM t WHERE k = 1")
    inbox.directly("INSERT INTO t (k) VALUES (2)", "OPTIMIZE TABLE t FINAL")
    inbox.job.run("COMMIT")


@pytest.mark.both_pairs
@pytest.mark.parametrize("columns, added", [("k UInt8", "DEFAULT k + 1"), ("k UInt8, n UInt32 DEFAULT rand()", "")])
def test_any_other_default_counts(inbox: Inbox, columns: str, added: str) -> None:
    """The first is the same at each read, and the second is stored."""
    inbox.engine.make("t", columns, "ENGINE = ReplacingMergeTree ORDER BY k")
    inbox.directly("INSERT INTO t (k) VALUES (1)", f"ALTER TABLE t ADD COLUMN IF NOT EXISTS n UInt32 {added}")
    inbox.job.run("BEGIN", "DELETE FROM t WHERE k = 1")
    inbox.directly("INSERT INTO t VALUES (1, 7)", "OPTIMIZE TABLE t FINAL")
    inbox.job.fails("COMMIT", *ADDED)


def test_columns_of_many_types(inbox: Inbox) -> None:
    types = (
        "Nullable(String); Array(Nullable(UInt8)); Map(String, UInt8); Tuple(a UInt8); LowCardinality(String); JSON; "
        "Array(Decimal(40, 2)); Dynamic; Int256; IPv6; UUID; DateTime64(3); Enum('a'); FixedString(2); Bool; Point"
    )
    columns = ", ".join(f"`c {n}` {name}" for n, name in enumerate(types.split("; ")))
    states = "state AggregateFunction(uniqExact, UInt8), other ALIAS k + 1, noise MATERIALIZED rand()"
    inbox.engine.make("wide", f"k UInt8, {columns}, {states}", "ENGINE = ReplacingMergeTree ORDER BY k")
    inbox.directly("INSERT INTO wide (k) VALUES (1)")
    reload = "BEGIN", "DELETE FROM wide WHERE k = 1", "INSERT INTO wide (k) VALUES (1)"
    inbox.job.run(*reload)
    inbox.directly("INSERT INTO wide (k) VALUES (2)", "OPTIMIZE TABLE wide FINAL")
    inbox.job.run("COMMIT", *reload)
    inbox.directly("ALTER TABLE wide UPDATE `c 0` = '' WHERE 1")
    inbox.job.fails("COMMIT", *ADDED)


CHANGES = {
    "update into": "ALTER TABLE tasks UPDATE state = 'done' WHERE id = 2",
    "update out of": "ALTER TABLE tasks UPDATE state = 'open' WHERE id = 1",
    "update a value": "ALTER TABLE tasks UPDATE note = 1 WHERE id = 1",
    "patch into": "UPDATE tasks SET state = 'done' WHERE id = 2 SETTINGS allow_experimental_lightweight_update = 1",
    "delete": "DELETE FROM tasks WHERE id = 1",
    "truncate": "TRUNCATE tasks",
}


@pytest.mark.both_pairs
def test_a_move_notices_any_change_of_its_rows(inbox: Inbox) -> None:
    for name in "tasks", "finished":
        inbox.engine.make(name, "id UInt8, state String, note UInt8", f"ENGINE = MergeTree ORDER BY id {PATCHES}")
    copy = "INSERT INTO finished SELECT * FROM tasks WHERE state = 'done'"
    delete = "DELETE FROM tasks WHERE state = 'done'"
    for change in CHANGES.values():
        for before, after in ([copy], [delete]), ([copy, delete], []):
            inbox.directly("TRUNCATE tasks", "INSERT INTO tasks VALUES (1, 'done', 0), (2, 'open', 0)")
            inbox.job.run("BEGIN", *before)
            inbox.directly(change)
            inbox.job.run(*after).fails("COMMIT", *ADDED)
    inbox.directly("INSERT INTO tasks VALUES (1, 'done', 0), (2, 'open', 0)")
    for note, statement in enumerate(("BEGIN", copy, delete)):
        inbox.job.run(statement)
        inbox.directly(f"ALTER TABLE tasks UPDATE note = {note} WHERE id = 2")
    inbox.job.run("COMMIT")
    for name, left in ("tasks", "2"), ("finished", "1"):
        assert inbox.engine.value(f"SELECT groupArray(id) FROM {inbox.engine.table(name)}") == f"[{left}]"


def test_an_overwrite_brings_no_deleted_row_back(inbox: Inbox) -> None:
    inbox.add(2, 2)
    inbox.job.run("BEGIN", "INSERT INTO inbox SELECT * FROM inbox WHERE day != 1 SETTINGS chxa_overwrite = '0'")
    inbox.directly("DELETE FROM inbox WHERE day = 2")
    inbox.job.fails("COMMIT", *ADDED)
    assert inbox.keys() == [["1"], []]


@pytest.mark.sample(1)
@pytest.mark.parametrize("removal", [TRUNCATE, DROP, DELETE], ids=["truncate", "drop", "delete"])
def test_two_runs_of_a_move(inbox: Inbox, removal: str) -> None:
    other = inbox.session()
    for statement in "BEGIN", MOVE, removal:
        inbox.job.run(statement)
        other.run(statement)
    other.run("COMMIT")
    inbox.job.fails("COMMIT", *ADDED)
    assert inbox.keys() == [[], ["1"]]


@pytest.mark.sample(1)
@pytest.mark.parametrize("removal", ["TRUNCATE t", "DELETE FROM t WHERE k = 1", "DELETE FROM t WHERE n > 0"])
def test_another_move_takes_an_older_version(inbox: Inbox, removal: str) -> None:
    """FINAL gives the same rows, as after a merge."""
    inbox.engine.make("t", "k UInt8, n UInt8", f"ENGINE = ReplacingMergeTree ORDER BY k {UNMERGED}")
    inbox.directly("INSERT INTO t VALUES (1, 1)", "INSERT INTO t VALUES (1, 2)")
    move = "BEGIN", "INSERT INTO archive SELECT * FROM t", removal
    inbox.job.run(*move)
    inbox.session().run("BEGIN", f"{move[1]} WHERE n = 1", "DELETE FROM t WHERE n = 1", "COMMIT")
    inbox.job.fails("COMMIT", *ADDED).run(*move, "COMMIT")
    assert rows(inbox, "archive") == "[(1,1),(1,2)]"
    inbox.directly("INSERT INTO t VALUES (1, 3)", "INSERT INTO t VALUES (1, 4)")
    inbox.job.run(*move)
    inbox.directly("OPTIMIZE TABLE t FINAL")
    inbox.job.run("COMMIT")


def test_another_move_takes_a_row_that_final_hides(inbox: Inbox) -> None:
    inbox.engine.make("t", "k UInt8, sign Int8", f"ENGINE = CollapsingMergeTree(sign) ORDER BY k {UNMERGED}")
    inbox.directly("INSERT INTO t VALUES (1, 1), (2, -1)")
    copy = "INSERT INTO archive SELECT 1, k FROM t"
    inbox.job.run("BEGIN", copy, "TRUNCATE t")
    inbox.session().run("BEGIN", f"{copy} WHERE k = 2", "DELETE FROM t WHERE k = 2", "COMMIT")
    inbox.job.fails("COMMIT", *ADDED).run("BEGIN", copy, "TRUNCATE t", "COMMIT")
    assert rows(inbox, "archive") == "[(1,1),(1,2)]"


@pytest.mark.sample(1)
@pytest.mark.parametrize("removal", [DROP, DELETE], ids=["drop", "delete"])
def test_moves_of_other_rows_both_commit(inbox: Inbox, removal: str) -> None:
    inbox.add(11, 2)
    inbox.add(21, 3)
    inbox.add(1, 4)
    inbox.job.run("BEGIN", MOVE, removal)
    inbox.session().run("BEGIN", MOVE + "1", "ALTER TABLE inbox DROP PARTITION 1", "COMMIT")
    inbox.session().run("BEGIN", MOVE.replace("= 1", "= 21"), DELETE.replace("= 1", "= 21"), "COMMIT")
    inbox.directly(MERGE)
    inbox.job.run("COMMIT")
    assert inbox.keys() == [[], ["1", "2", "3", "4"]]


@pytest.mark.both_pairs
def test_a_run_that_starts_before_the_mutation_of_the_last_one_ends(inbox: Inbox) -> None:
    client, database = days.deleter(inbox.node.url), inbox.engine.database

    def start(xid: str, *statements: str) -> None:
        client.begin(xid).ok(201)
        for statement in statements:
            client.write(xid, statement, database=database).ok()

    inbox.add(2, 2)
    inbox.directly("SYSTEM STOP MERGES inbox")
    start("first", MOVE, DELETE)
    start("early", MOVE, DELETE)
    days.waits(client, "first", "waiting for the mutation")
    start("late", MOVE, DELETE)
    start("whole", MOVE, TRUNCATE)
    for xid in "early", "late", "whole":
        assert ADDED[0] in client.commit(xid).fails("BLOCKED").error["message"]
        client.rollback(xid).ok()
    start("other", MOVE.replace("= 1", "= 2"), DELETE.replace("= 1", "= 2"))
    start("reload", DELETE, "INSERT INTO inbox SELECT 1, 9")
    for xid in "other", "reload":
        days.waits(client, xid, "waiting for the mutation")
    inbox.directly("SYSTEM START MERGES inbox")
    for xid in "first", "other", "reload":
        client.commit(xid).ok()
    assert inbox.keys() == [["9"], ["1", "2"]]


@on_25_8
def test_a_mutation_whose_result_is_not_known_yet(inbox: Inbox) -> None:
    """ClickHouse cannot apply one with a subquery to a SELECT."""
    client = days.deleter(inbox.node.url)
    inbox.add(2, 2)
    inbox.directly("SYSTEM STOP MERGES inbox")
    inbox.engine.query(f"ALTER TABLE {inbox.table} DELETE WHERE k IN (SELECT 2)", settings={"mutations_sync": 0})
    for xid, day in ("other", 1), ("same", 2):
        client.begin(xid).ok(201)
        client.write(xid, f"DELETE FROM {inbox.table} WHERE day = {day}").ok()
    days.waits(client, "other", "an unfinished mutation")
    inbox.directly("SYSTEM START MERGES inbox")
    client.commit("other").ok()
    assert ADDED[0] in client.commit("same").fails("BLOCKED").error["message"]
    client.rollback("same").ok()


def race(jobs: list[Job], *statements: str) -> None:
    """All run the statements, and commit at once. Only one may succeed."""

    def commit(job: Job) -> bool:
        try:
            job.run("COMMIT")
        except StatementError as error:
            assert ADDED[0] in str(error)
            job.run("ROLLBACK")
            return False
        return True

    for job in jobs:
        job.run("BEGIN", *statements)
    with ThreadPoolExecutor(len(jobs)) as pool:
        assert sum(pool.map(commit, jobs)) == 1


def test_runs_that_commit_at_once(inbox: Inbox) -> None:
    for k, removal in enumerate((TRUNCATE, DELETE), 2):
        race([inbox.session() for _ in range(3)], MOVE, removal)
        inbox.add(1, k)
    assert inbox.keys() == [["3"], ["1", "2"]]


def test_runs_at_two_replicas(start_shards) -> None:
    shards = start_shards(n_shards=1, n_replicas=2)
    shards.make("inbox", COLUMNS, LAYOUT, engine=REPLICATED)
    shards.make("archive", COLUMNS, LAYOUT)
    jobs = [Job(node, "http", shards.database, "admin") for node in shards.nodes]
    for k, removal in enumerate((TRUNCATE, DELETE), 1):
        shards.engines[0].query(f"INSERT INTO {shards.table('inbox_local')} VALUES (1, {k})")
        until(lambda: shards.counts("inbox_local") == [1, 1])
        race(jobs, MOVE.replace("archive", "archive_local").replace("inbox", "inbox_local"),
             removal.replace("inbox", "inbox_local"))
        until(lambda: shards.counts("inbox_local") == [0, 0])
    assert sum(shards.counts("archive_local")) == 2


def test_on_shards(start_shards) -> None:
    shards = start_shards(connect=days.deleter)
    for name in "inbox", "archive":
        shards.make(name, COLUMNS, LAYOUT)
    shards.query_all("INSERT INTO {db}.inbox_local VALUES (1, 0)")
    job, local = Job(shards.nodes[0], "http", shards.database, "admin"), shards.table("inbox_local")
    spelled = "INSERT INTO inbox SETTINGS chxa_delete = 'day = 1', chxa_views = 'skip'"
    spelled += ", chxa_allow_empty = 1 FORMAT TabSeparated"
    for removal in DELETE, spelled, "ALTER TABLE inbox_local ON CLUSTER 'all' DROP PARTITION 0":
        for engine in shards.engines:
            job.run("BEGIN", removal)
            engine.query(f"INSERT INTO {local} VALUES (1, 1)")
            job.fails("COMMIT", *ADDED)
    job.run("BEGIN")
    for statement in MOVE, DELETE:
        job.run(statement)
        shards.query_all("INSERT INTO {db}.inbox_local VALUES (5, 0)")
        shards.query_all("OPTIMIZE TABLE {db}.inbox_local FINAL")
    job.run("COMMIT", "BEGIN", "INSERT INTO inbox SETTINGS chxa_delete = 'day = 1' VALUES (1, 7)")
    shards.query_all("INSERT INTO {db}.inbox_local VALUES (1, 0)")
    job.run("COMMIT")
    assert (sum(shards.counts("archive_local")), sum(shards.counts("inbox_local"))) == (8, 5)


@pytest.mark.sample(1)
@pytest.mark.parametrize("n_rows", [1, LARGE])
def test_an_alter_that_keeps_the_rows(inbox: Inbox, n_rows: int) -> None:
    inbox.engine.make("t", "day UInt8, a UInt8", "ENGINE = MergeTree ORDER BY day")
    for alter in "ADD COLUMN c UInt8 DEFAULT rand()", "ADD INDEX i a TYPE minmax":
        inbox.directly(f"INSERT INTO t (day, a) SELECT 1, 1 FROM numbers({n_rows})")
        inbox.job.run("BEGIN", "DELETE FROM t WHERE day = 1")
        inbox.directly(f"ALTER TABLE t {alter}", "INSERT INTO t (day) VALUES (2)")
        inbox.job.run("COMMIT")
    assert inbox.engine.value(f"SELECT groupArray(day) FROM {inbox.engine.table('t')}") == "[2,2]"


@pytest.mark.sample(1)
@pytest.mark.both_pairs
@pytest.mark.parametrize(
    "kind, sign, kept, cancels",
    [
        ("CollapsingMergeTree(s)", "Int8", 1, -1),
        ("VersionedCollapsingMergeTree(s, v)", "Int8", 1, -1),
        ("ReplacingMergeTree(v, s)", "UInt8", 0, 1),
    ],
    ids=["collapsing", "versioned", "tombstone"],
)
def test_a_later_row_that_final_hides(inbox: Inbox, kind: str, sign: str, kept: int, cancels: int) -> None:
    """It cancels a row that an earlier run has moved."""
    table = inbox.engine.make("events", f"k UInt8, v UInt8, s {sign}", f"ENGINE = {kind} ORDER BY k")
    inbox.directly(f"INSERT INTO events VALUES (1, 1, {kept})")
    move = "BEGIN", "INSERT INTO archive SELECT 1, k FROM events WHERE k < 9", "DELETE FROM events WHERE k < 9"
    inbox.job.run(*move)
    inbox.directly(f"INSERT INTO events VALUES (2, 1, {cancels})")
    inbox.job.fails("COMMIT", *ADDED).run(*move)
    inbox.directly(f"INSERT INTO events VALUES (9, 1, {kept})", "OPTIMIZE TABLE events FINAL")
    inbox.job.run("COMMIT")
    assert (inbox.keys()[1], inbox.engine.value(f"SELECT groupArray(k) FROM {table}")) == (["1", "2"], "[9]")


def test_a_branch_takes_the_notes_of_many_parts(start_shards) -> None:
    """They list the parts of all shards."""
    client = days.deleter(start_shards().nodes[0].url)
    parts = [[f"1_{n}_{n}_0", "0" * 32] for n in range(20_000)]
    notes = {"d.t": {"nodes": {"n1": {"partitions": {"1": [len(parts), len(parts), parts]}}}}}
    client.request("POST", "/v1/branches/x/added", json.dumps({"tables": notes}).encode()).fails("TXN_NOT_FOUND")
