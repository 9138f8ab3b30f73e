# SPDX-License-Identifier: Apache-2.0
"""A view sees what its transaction has staged. Each test compares with direct INSERTs into a twin database."""

import itertools

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from rest import until
from sql_session import Session
from tables import Engine
from tool import Tool

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])
_numbers = itertools.count(1)

EV = "TABLE ev (id UInt64, uid UInt64) ENGINE = {R}MergeTree{P} ORDER BY id"
DIM = (
    "TABLE dim (uid UInt64, name String, loud String MATERIALIZED upper(name), twice UInt64 ALIAS uid * 2)"
    " ENGINE = {R}ReplacingMergeTree{P} PARTITION BY uid % 2 ORDER BY uid"
)
OUT = "TABLE out (id UInt64, name String) ENGINE = {R}MergeTree{P} ORDER BY id"
JOIN = "SELECT id, name FROM ev LEFT JOIN dim FINAL ON ev.uid = dim.uid"
NEW_ONLY = "SELECT id, toString(uid) AS name FROM ev WHERE id NOT IN (SELECT id FROM out)"


class Twins:
    """Two equal databases. One gets its writes in a transaction, and the other directly, from the same user."""

    def __init__(self, engine, client):
        self.engine, self.client, self.twin = engine, client, Engine(engine.server, f"{engine.database}_twin")
        self.sides, self.user = (engine, self.twin), "default"

    def run(self, statement, sides=None):
        for side in sides or self.sides:
            side.query(statement.replace("{db}", side.database), settings={"database": side.database})

    def create(self, *definitions, replicated=False):
        for side, definition in itertools.product(self.sides, definitions):
            path = f"('/previews/{side.database}/{next(_numbers)}', 'r')" if replicated else ""
            self.run("CREATE " + definition.replace("{R}", "Replicated" * replicated).replace("{P}", path), [side])

    def usual(self, select, *more, replicated=False):
        self.create(EV, DIM, OUT, *more, f"MATERIALIZED VIEW v TO out AS {select}", replicated=replicated)
        self.run("SYSTEM STOP MERGES dim")
        self.run("INSERT INTO dim VALUES (1, 'old'), (2, 'old'), (4, 'old')")
        self.run("INSERT INTO dim VALUES (4, 'kept')")

    def begin(self, **fields):
        self.xid = f"x{next(_numbers)}"
        self.client.headers["X-ClickHouse-User"] = self.user
        self.client.begin(self.xid, **fields).ok(201)

    def stage(self, table, rows, **options):
        statement = f"INSERT INTO {table} FORMAT Values"
        return self.client.write(self.xid, statement, rows.encode(), database=self.engine.database, **options)

    def write(self, table, rows, **options):
        answer = self.stage(table, rows, **options).ok()
        self.twin.query(f"INSERT INTO {self.twin.table(table)} VALUES {rows}", settings={"user": self.user})
        return answer

    def commit(self, table="out"):
        """Returns the rows that both have."""
        self.client.commit(self.xid).ok()
        staged, direct = (sorted(map(" ".join, side.rows(f"SELECT * FROM {side.table(table)}"))) for side in self.sides)
        assert staged == direct
        return staged


@pytest.fixture
def twins(engine, client):
    twins = Twins(engine, client)
    twins.twin.create()
    yield twins
    twins.twin.drop()


def write_in_turns(twins, **fields):
    twins.begin(**fields)
    twins.write("ev", "(1, 1), (2, 3)")
    twins.write("dim", "(1, 'new'), (3, 'first')")
    twins.write("dim", "(3, 'second')")
    twins.write("ev", "(3, 1), (4, 2)")
    twins.write("ev", "(5, 3), (6, 4)")
    twins.write("dim", "(3, 'third')")
    twins.write("ev", "(7, 3), (8, 5)")


@pytest.mark.parametrize("replicated, batch", [(True, False), (False, True), (False, False), (True, True)])
@pytest.mark.sample(1)
def test_a_dimension_and_its_facts_commit_together(twins, replicated, batch):
    twins.usual(JOIN, replicated=replicated)
    write_in_turns(twins, batch=batch)
    assert twins.engine.count(twins.engine.table("dim")) == 4 and twins.engine.count(twins.engine.table("out")) == 0
    assert twins.commit() == ["1 old", "2 ", "3 new", "4 old", "5 second", "6 kept", "7 third", "8 "]
    assert twins.engine.detached("dim") == []


SHOWN = "VIEW shown AS SELECT uid, name FROM dim FINAL"
READS = {
    "an alias": ("SELECT e.id AS id, d.name AS name FROM ev e LEFT JOIN dim d ON e.uid = d.uid",),
    "full names": ("SELECT id, {db}.dim.name AS name FROM ev JOIN {db}.dim ON {db}.ev.uid = {db}.dim.uid",),
    "computed columns": ("SELECT id, concat(loud, toString(twice)) AS name FROM ev JOIN dim USING uid",),
    "IN": ("SELECT id, '' AS name FROM ev WHERE uid IN (SELECT uid FROM dim PREWHERE name != 'old')",),
    "a scalar": ("SELECT id, toString((SELECT count() FROM dim)) AS name FROM ev",),
    "WITH": ("WITH d AS (SELECT uid, max(name) name FROM dim GROUP BY uid) SELECT id, name FROM ev JOIN d USING uid",),
    "a plain view": ("SELECT id, name FROM ev JOIN shown USING uid", SHOWN),
    "nested views": (
        "SELECT id, name FROM ev JOIN `outer one` USING uid WHERE uid IN (SELECT uid FROM shown)",
        SHOWN,
        "VIEW `outer one` AS SELECT uid, concat(shown.name, dim.name) AS name FROM dim JOIN shown USING uid",
    ),
    "an earlier view's table": (
        "SELECT id, name FROM ev JOIN copied FINAL USING uid",
        "TABLE copied (uid UInt64, name String) ENGINE = {R}ReplacingMergeTree{P} ORDER BY uid",
        "MATERIALIZED VIEW copier TO copied AS SELECT uid, name FROM dim",
    ),
    "an earlier view by its name": (
        "SELECT id, name FROM ev JOIN latest FINAL USING uid",
        "MATERIALIZED VIEW latest (uid UInt64, name String, INDEX i name TYPE set(9)) ENGINE = ReplacingMergeTree"
        " ORDER BY uid AS SELECT uid, name FROM dim",
    ),
    "two tables": (
        "SELECT id, name FROM ev JOIN dim FINAL USING uid WHERE name NOT IN (SELECT name FROM out)",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("read", READS)
@pytest.mark.sample(1)
def test_the_ways_to_read_a_table(twins, read):
    twins.usual(*READS[read], replicated=True)
    write_in_turns(twins)
    assert any(row.startswith("7 ") for row in twins.commit())


@pytest.mark.parametrize("batch", [True, False])
@pytest.mark.sample(1)
def test_a_view_that_reads_its_own_target(twins, batch):
    twins.usual(NEW_ONLY, replicated=batch)
    twins.run("INSERT INTO ev VALUES (1, 0)")
    twins.begin(batch=batch)
    for uid in 1, 2, 3:
        twins.write("ev", f"({uid}, {uid}), ({uid + 1}, {uid})")
    assert twins.commit() == ["1 0", "2 1", "3 2", "4 3"]


def test_others_rows_show_once_they_are_committed(twins, client):
    """Two transactions take turns with one mirror."""
    twins.usual(JOIN)
    twins.begin()
    other = twins.xid
    twins.stage("dim", "(2, 'foreign')").ok()
    twins.stage("ev", "(9, 2)").ok()
    twins.begin()
    twins.write("dim", "(1, 'new')")
    twins.write("ev", "(1, 2)")
    client.rollback(other).ok()
    twins.stage("ev", "(2, 'no number')").fails("CLICKHOUSE_REJECTED")
    twins.run("INSERT INTO dim VALUES (2, 'direct')")
    twins.write("ev", "(2, 2), (3, 1)")
    assert twins.commit() == ["1 old", "2 direct", "3 new"]


def test_a_preview_is_kept_while_it_is_current(twins, client):
    def alters_for(rows):
        before = sum(client.metrics('clickhouse_statements_total.*"alter"'))
        twins.write("ev", rows)
        return sum(client.metrics('clickhouse_statements_total.*"alter"')) - before

    twins.usual(JOIN)
    twins.create(DIM.replace("TABLE dim", "TABLE next"))
    twins.begin()
    twins.write("dim", "(3, 'new')")
    assert [alters_for("(1, 3)"), alters_for("(2, 1)")] == [1, 0]
    preview = "SELECT database FROM system.tables WHERE name = 'dim' AND match(database, '^chxa_s_')"
    twins.engine.query(f"ALTER TABLE {twins.engine.value(preview)}.dim DROP PARTITION 1")
    assert alters_for("(3, 3)") == 1
    # The other table's parts have the same names and numbers of rows.
    twins.run("SYSTEM STOP MERGES next")
    twins.run("INSERT INTO next VALUES (1, 'next'), (2, 'next'), (4, 'next')")
    twins.run("INSERT INTO next VALUES (4, 'next')")
    twins.run("EXCHANGE TABLES dim AND next")
    twins.write("ev", "(4, 2)")
    twins.run("EXCHANGE TABLES dim AND next")
    assert twins.commit() == ["1 new", "2 old", "3 new", "4 next"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "overwrite, drop, names",
    [
        ("written", "ALTER TABLE dim DROP PARTITION 0", ["old", "new", ""]),
        ("0", "ALTER TABLE dim DROP PARTITION 0", ["old", "new", ""]),
        ("all", "TRUNCATE TABLE dim", ["", "new", ""]),
    ],
)
@pytest.mark.sample(1)
def test_a_dimension_that_is_overwritten(twins, overwrite, drop, names):
    twins.usual(JOIN, replicated=overwrite == "written")
    twins.run("SYSTEM START MERGES dim")
    twins.run(drop, [twins.twin])
    twins.user = "admin"  # who may delete rows
    twins.begin()
    twins.write("dim", "(2, 'new')", overwrite=overwrite)
    twins.write("ev", "(1, 1), (2, 2), (3, 4)")
    assert twins.commit() == [f"{n} {name}" for n, name in enumerate(names, 1)]


def test_a_dimension_after_a_delete(twins):
    twins.usual(JOIN)
    twins.run("SYSTEM START MERGES dim")
    twins.run("DELETE FROM dim WHERE uid IN (1, 2)", [twins.twin])
    twins.user = "admin"
    twins.begin()
    twins.client.write(twins.xid, f"DELETE FROM {twins.engine.table('dim')} WHERE uid IN (1, 2)").ok()
    twins.write("dim", "(2, 'new')")
    twins.write("ev", "(1, 1), (2, 2), (3, 4)")
    assert twins.commit() == ["1 ", "2 new", "3 kept"]


@pytest.mark.slow
def test_a_view_reads_the_table_that_its_write_overwrites(twins):
    twins.usual(NEW_ONLY)
    twins.run("INSERT INTO ev VALUES (1, 0)")
    twins.user = "admin"
    twins.begin()
    refused = twins.stage("ev", "(1, 1)", overwrite="written", views="overwrite").fails("TARGET_HAS_VIEWS")
    assert "overwrite=written does not tell" in refused.error["message"]
    twins.run("TRUNCATE TABLE out", [twins.twin])
    twins.write("ev", "(1, 1)", overwrite="all", views="overwrite")
    twins.write("ev", "(1, 2), (2, 2)")
    assert twins.commit() == ["1 1", "2 2"]


@pytest.mark.slow
@pytest.mark.parametrize("change", ["DELETE FROM dim WHERE uid = 2", "ALTER TABLE dim ADD COLUMN more UInt8 DEFAULT 7"])
@pytest.mark.parametrize("select", [JOIN, READS["a scalar"][0]])
def test_a_dimension_that_was_changed(twins, change, select):
    twins.usual(select.replace("count() FROM dim", "count() FROM dim FINAL") if "ADD" in change else select)
    twins.run("SYSTEM START MERGES dim")
    twins.run("OPTIMIZE TABLE dim FINAL")
    twins.begin()
    twins.write("dim", "(3, 'new')")
    twins.write("ev", "(1, 2)")
    twins.run(change)
    twins.write("ev", "(2, 2), (3, 3)")
    assert len(twins.commit()) == 3


@pytest.mark.slow
def test_a_select_in_sql_with_a_dimension_in_another_database(twins, node):
    """Only the staged side has the view here, and the twin's database has the dimension."""
    engine, dim = twins.engine, twins.twin.table("dim")
    twins.create(EV, DIM, OUT, replicated=True)
    twins.run(f"CREATE MATERIALIZED VIEW v TO out AS SELECT id, name FROM ev JOIN {dim} FINAL USING uid", [engine])
    session = Session(node, database=engine.database)
    for statement in (
        "BEGIN TRANSACTION SETTINGS chxa_compact = 1",
        f"INSERT INTO {dim} SELECT number, 'first' FROM numbers(3)",
        f"INSERT INTO {dim} VALUES (1, 'second')",
        "INSERT INTO ev SELECT number, number FROM numbers(2)",
        "COMMIT",
    ):
        session.send(statement).ok()
    assert engine.query(f"SELECT name FROM {engine.table('out')} ORDER BY id").split() == ["first", "second"]


@pytest.mark.slow
def test_a_restart_between_the_writes(twins, node):
    twins.usual(JOIN, replicated=True)
    twins.begin()
    twins.write("dim", "(1, 'new')")
    twins.write("ev", "(1, 1)")
    assert node.stop() == 0
    node.start()
    twins.write("ev", "(2, 1)")
    assert twins.commit() == ["1 new", "2 new"]


def test_a_prepare_cannot_drop_a_write_that_a_view_has_seen(twins, client):
    """The second attempt's row would be missing from `out`."""
    twins.usual(NEW_ONLY)
    twins.begin()
    for attempt in "first", "second":
        twins.stage("ev", "(1, 1)", write_id=attempt).ok()
    refused = client.prepare(twins.xid, writes=["second"]).fails("PARTS_LOST")
    assert "may have read its rows" in refused.error["message"]
    client.commit(twins.xid).fails("PARTS_LOST")
    twins.begin()
    twins.write("ev", "(1, 1)", write_id="first")
    twins.stage("ev", "(2, 2)", write_id="second").ok()
    client.prepare(twins.xid, writes=["first"]).ok()
    assert twins.commit() == ["1 1"]


@pytest.mark.slow
def test_a_write_that_reads_nothing_staged_pays_nothing(twins, client):
    twins.usual(JOIN, "TABLE other (k UInt8) ENGINE = MergeTree ORDER BY k")
    twins.begin()
    for table, rows in ("other", "(1)"), ("ev", "(1, 1)"), ("ev", "(2, 2)"), ("dim", "(1, 'new')"):
        twins.write(table, rows)
    assert client.metrics('step_seconds_count.*"preview"') == []
    assert twins.commit() == ["1 old", "2 old"]


# ---- where a view cannot see them ----

LIVE = (
    "DICTIONARY live (uid UInt64, name String) PRIMARY KEY uid"
    " SOURCE(CLICKHOUSE(TABLE 'dim' DB '{db}')) LAYOUT(DIRECT())"
)
UNSEEN = {
    "a dictionary": ("SELECT id, dictGet(live, 'name', uid) AS name FROM ev", LIVE),
    "merge()": ("SELECT id, name FROM ev LEFT JOIN merge('{db}', '^dim$') AS d USING uid",),
    "a view with a definer": (
        "SELECT id, name FROM ev LEFT JOIN shown USING uid",
        "VIEW shown DEFINER = admin SQL SECURITY DEFINER AS SELECT uid, name FROM dim",
    ),
    "a view with parameters": (
        "SELECT id, name FROM ev LEFT JOIN {db}.some(most = 9) AS d USING uid",
        "VIEW some AS SELECT uid, name FROM dim WHERE uid < {most:UInt8}",
    ),
}


@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.parametrize("read", UNSEEN)
@pytest.mark.sample(1)
def test_the_writer_can_say_that_committed_rows_are_enough(twins, read, batch):
    twins.usual(*UNSEEN[read])
    twins.user = "admin" if read == "a dictionary" else "default"
    twins.begin(batch=batch)
    twins.write("dim", "(3, 'new')")
    assert "chxa_committed_reads = 1" in twins.stage("ev", "(1, 1)").fails("TARGET_HAS_VIEWS").error["message"]
    twins.write("ev", "(1, 1)", committed_reads=1)
    assert twins.commit() == ["1 old"]


@pytest.mark.slow
def test_a_load_can_say_so(twins, node, home):
    again = "VIEW again AS SELECT id FROM ev"
    twins.usual("SELECT id, '' AS name FROM ev WHERE id > (SELECT min(id) FROM again)", again)
    twins.run("INSERT INTO ev VALUES (1, 1)")
    (home / "ev.csv").write_text("id,uid\n2,2\n")
    load = "load", "--table", f"{twins.engine.database}.ev", str(home / "ev.csv")
    Tool(node.url).json(*load, "--setting", "committed_reads=1")
    assert twins.engine.query(f"SELECT id FROM {twins.engine.table('out')}").split() == ["2"]
    overwrite = "--overwrite", "all", "--views-apply", "--setting", "committed_reads=1"
    Tool(node.url)(*load, *overwrite, CHXA_USER="admin")
    assert twins.engine.query(f"SELECT id FROM {twins.engine.table('ev')}").split() == ["2"]


def test_the_operator_can_say_so_and_joins_still_see_staged_rows(twins, node):
    assert node.stop() == 0
    node.options["committed_reads"] = "true"
    node.start()
    twins.user = "admin"  # who may ask dictionaries
    twins.usual("SELECT id, concat(name, dictGet(live, 'name', toUInt64(1))) AS name FROM ev JOIN dim USING uid", LIVE)
    twins.begin()
    twins.write("dim", "(3, 'new')")
    twins.write("ev", "(1, 3)")
    assert twins.commit() == ["1 newold"]


@pytest.mark.slow
def test_an_unfinished_rename_of_a_column(twins):
    """The parts still have the old name, and only the table itself knows of the new one."""
    twins.usual(JOIN)
    twins.run("ALTER TABLE dim ADD COLUMN before UInt8")
    twins.run("ALTER TABLE dim RENAME COLUMN before TO after SETTINGS alter_sync = 0")
    twins.begin()
    twins.write("dim", "(3, 'new', 0)")
    assert "has yet to change" in twins.stage("ev", "(1, 1)").fails("TARGET_HAS_VIEWS").error["message"]
    twins.write("ev", "(1, 1)", committed_reads=1)
    twins.run("SYSTEM START MERGES dim")
    until(lambda: twins.engine.value("SELECT count() FROM system.mutations WHERE NOT is_done") == "0")
    twins.write("ev", "(2, 3)")
    assert twins.commit() == ["1 old", "2 new"]


@pytest.mark.slow
def test_a_lightweight_update_is_never_missed(twins):
    twins.usual(JOIN)
    twins.run("ALTER TABLE dim ADD COLUMN more UInt8")
    twins.run("ALTER TABLE dim MODIFY SETTING enable_block_number_column = 1, enable_block_offset_column = 1")
    twins.run("ALTER TABLE v MODIFY QUERY SELECT id, toString(more) AS name FROM {db}.ev JOIN {db}.dim USING uid")
    twins.run("UPDATE dim SET more = 7 WHERE uid = 1 SETTINGS allow_experimental_lightweight_update = 1")
    twins.begin()
    twins.write("dim", "(3, 'new', 0)")
    assert "chxa_committed_reads" in twins.stage("ev", "(1, 1)").fails("TARGET_HAS_VIEWS").error["message"]
    twins.write("ev", "(1, 1)", committed_reads=1)
    assert twins.commit() == ["1 7"]
