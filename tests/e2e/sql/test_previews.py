# SPDX-License-Identifier: Apache-2.0
"""The previews that a statement reads: their rows, their cost, and their end. A twin gets the direct statements."""

import itertools
import os

import pytest

import versions
from fixtures import sqlite as store_name  # noqa: F401
from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from rest import Client, until
from skipping import Skipping
from sql_session import Session
from tables import Engine, literal
from tenants import OLD_HABITS, ONLY, fixture_tenants  # noqa: F401

pytestmark = pytest.mark.usefixtures("only_26")

USER = "twin"
COLUMNS = "d UInt32, k UInt32, v UInt32, loud String MATERIALIZED toString(v), twice UInt64 ALIAS v * 2"
DAYS = "MergeTree PARTITION BY d ORDER BY k"
ALL = "SELECT d, k, v, loud, twice FROM t ORDER BY ALL"
FINAL = "SELECT d, k, v FROM t FINAL ORDER BY ALL"
WAY_OUT = "chxa_committed_reads = 1"
NOT_IMPLEMENTED, ACCESS_DENIED = 48, 497
LENIENT = {"allow_deprecated_syntax_for_merge_tree": 1, "allow_suspicious_primary_key": 1}
_numbers = itertools.count(1)


class Twins:
    """Two databases with a table `t`. One gets its statements in a transaction, and the other directly."""

    def __init__(self, engine, node):
        self.engine, self.twin = engine, Engine(engine.server, f"{engine.database}_twin")
        self.session = Session(node, user=USER, database=engine.database)
        self.direct = Session(engine.server, user="admin", database=self.twin.database, mutations_sync=2)

    def others(self, *statements, **settings):
        """Another client sends these to both."""
        for statement, side in itertools.product(statements, (self.engine, self.twin)):
            text = statement.replace("{path}", f"'/previews/{side.database}/{next(_numbers)}', 'r'")
            side.query(text, settings={"database": side.database, "mutations_sync": 2, **LENIENT, **settings})

    def make(self, definition=DAYS, days=3, columns=COLUMNS):
        """Each day has the keys 0 and 1. Only a mutation changes a part."""
        merges = f"{',' if 'SETTINGS' in definition else ' SETTINGS'} max_bytes_to_merge_at_max_space_in_pool = 1"
        self.others(f"CREATE TABLE t ({columns}) ENGINE = {definition}{merges * ('ORDER BY' in definition)}")
        self.others(f"INSERT INTO t (d, k, v) SELECT intDiv(number, 2), number % 2, number FROM numbers({2 * days})")
        self.session.begin()

    def run(self, *statements):
        self.session.run(*statements)
        self.direct.run(*statements)

    def read(self, *queries, **settings):
        for query in queries:
            ours, theirs = (side.send(query, **settings).ok().body for side in (self.session, self.direct))
            assert ours == theirs, query

    def previews(self):
        """{name: {partition: its parts}}"""
        own = f"database = 'chxa_s_by_{USER}'"
        found = {name: {} for (name,) in self.engine.rows(f"SELECT name FROM system.tables WHERE {own}")}
        parts = f"SELECT table, partition_id, name FROM system.parts WHERE active AND rows > 0 AND {own} ORDER BY ALL"
        for table, partition, part in self.engine.rows(parts):
            found.setdefault(table, {}).setdefault(partition, []).append(part)
        return found

    def held(self):
        """Of the only preview that has rows."""
        (partitions,) = filter(None, self.previews().values())
        return partitions


@pytest.fixture
def node(engine, start_node):  # noqa: F811
    return start_node(engine, "sqlite", kind=Skipping)


@pytest.fixture
def twins(engine, node):  # noqa: F811
    twins = Twins(engine, node)
    twins.twin.create()
    yield twins
    twins.twin.drop()


# ---- their rows ----

ENGINES = {
    "replicated": "ReplicatedReplacingMergeTree({path}) PARTITION BY d ORDER BY k",
    "descending": "ReplacingMergeTree PARTITION BY d ORDER BY k DESC SETTINGS allow_experimental_reverse_key = 1",
    "unsorted": "ReplacingMergeTree ORDER BY tuple()",
    "summing": "SummingMergeTree(v) PARTITION BY d PRIMARY KEY d ORDER BY (d, k)",
    "wide": "ReplacingMergeTree(v) PARTITION BY d ORDER BY (d, k) SETTINGS min_bytes_for_wide_part = 0",
}


@pytest.mark.slow
@pytest.mark.parametrize("definition", ENGINES.values(), ids=ENGINES)
@pytest.mark.sample(2)
def test_each_read_has_the_staged_rows_behind_the_committed_ones(twins, definition):
    twins.make(definition)
    twins.others("ALTER TABLE t ADD COLUMN more UInt8 DEFAULT 7", "DELETE FROM t WHERE v = 4")
    (folder,) = twins.engine.paths("t")
    files = {path: path.read_bytes() for path in folder.glob("*_*_*_*/*") if path.is_file()}
    committed = twins.engine.fingerprint(twins.engine.table("t"))
    for rows in "(1, 1, 10), (7, 1, 11)", "(1, 1, 12), (0, 5, 13)":
        twins.run(f"INSERT INTO t (d, k, v) VALUES {rows}")
        twins.read(ALL, FINAL, "SELECT count(), sum(more) FROM t")
    assert twins.engine.fingerprint(twins.engine.table("t")) == committed
    assert files and [path for path, was in files.items() if path.exists() and path.read_bytes() != was] == []


REMOVALS = {
    "deletes": ("DELETE FROM t WHERE d = 1 AND k = 0", "DELETE FROM t WHERE v = 4"),
    "mutation": ("ALTER TABLE t DELETE WHERE d IN (1, 2)",),
    "no match": ("DELETE FROM t WHERE v = 1000",),
    "drop": ("ALTER TABLE t DROP PARTITION 1",),
    "truncate": ("TRUNCATE TABLE t",),
}


@pytest.mark.slow
@pytest.mark.parametrize("removals", REMOVALS.values(), ids=REMOVALS)
@pytest.mark.sample(2)
def test_a_removal_spares_the_staged_rows(twins, removals):
    """With over 16 parts, those without a match come after the mutation."""
    twins.make(days=20 if "ALTER" in removals[0] else 3)
    for removal in removals:
        twins.run(removal)
        twins.read("SELECT * FROM t WHERE d = 1 ORDER BY ALL", ALL, "SELECT count() FROM t")
    twins.run("INSERT INTO t VALUES (1, 0, 4), (2, 0, 1000)")
    twins.read(ALL)
    if "DELETE" in removals[0]:
        twins.others("INSERT INTO t VALUES (0, 9, 9), (1, 9, 9), (99, 9, 9)")
        twins.direct.run("DELETE FROM t WHERE d = 1 AND k = 9 AND " + str(int("ALTER" in removals[0])))
        twins.read(ALL)


def test_a_delete_in_a_table_with_a_projection(twins):
    twins.make(columns="d UInt32, k UInt32, v UInt32, PROJECTION sums (SELECT k, sum(v) GROUP BY k)")
    twins.session.run("DELETE FROM t WHERE v = 3")
    twins.direct.run("ALTER TABLE t DELETE WHERE v = 3")
    twins.run("INSERT INTO t VALUES (1, 1, 3), (1, 0, 30)")
    twins.read("SELECT k, sum(v) FROM t GROUP BY k ORDER BY k", force_optimize_projection=1)


def test_an_overwrite_replaces_its_partitions(twins):
    twins.make()
    twins.session.run("INSERT INTO t SETTINGS chxa_overwrite = 'written' VALUES (1, 5, 5)")
    twins.direct.run("ALTER TABLE t DROP PARTITION 1", "INSERT INTO t VALUES (1, 5, 5)")
    twins.read(ALL)


def test_a_table_with_the_old_syntax(twins):
    twins.make("ReplacingMergeTree(day, k, 8192)", columns="d UInt32, k UInt32, v UInt32, day Date DEFAULT toDate(d)")
    twins.run("INSERT INTO t (d, k, v) VALUES (1, 1, 10)")
    twins.read(FINAL)


# ---- their cost ----


def test_a_read_links_only_what_has_changed(twins):
    twins.make()
    twins.run("INSERT INTO t VALUES (1, 5, 5)")
    twins.read(ALL)
    first = twins.held()
    twins.read(ALL)
    assert twins.held() == first
    twins.others("INSERT INTO t VALUES (0, 6, 6), (1, 6, 6)")
    twins.read(ALL)
    second = twins.held()
    assert (second["2"], second["0"][:1], len(second["0"]), len(second["1"])) == (first["2"], first["0"], 2, 3)
    twins.others("ALTER TABLE t DROP PARTITION 0", "ALTER TABLE t UPDATE v = 8 WHERE k = 6")
    twins.read(ALL)
    (name,) = twins.previews()
    twins.engine.query(f"ALTER TABLE chxa_s_by_{USER}.{name} DROP PARTITION 2")
    twins.read(ALL)
    twins.others("ALTER TABLE t ADD COLUMN more UInt8 DEFAULT 7")
    twins.read("SELECT * FROM t ORDER BY ALL")


def test_a_simple_select_links_only_its_partitions(twins):
    twins.make(days=30)
    twins.run("INSERT INTO t VALUES (20, 5, 5), (77, 5, 5)")
    twins.read("SELECT * FROM t WHERE d = 3 ORDER BY k")
    twins.read("SELECT sum(v) FROM t x WHERE x.d IN (4, {day:UInt32})", "SELECT k FROM t WHERE d = 77", param_day=5)
    assert set(twins.held()) == {"3", "4", "5", "20", "77"}
    twins.others("ALTER TABLE t DROP PARTITION 3", "INSERT INTO t VALUES (6, 6, 6)")
    twins.read("SELECT * FROM t WHERE d = 3", "SELECT * FROM t WHERE d IN (6, 20) ORDER BY ALL", ALL)


@pytest.mark.parametrize(
    ("query", "settings"),
    [
        ("SELECT * FROM t WHERE v = 6 OR d = 3 AND k = 1 ORDER BY ALL", {"final": 1}),
        ("SELECT d + 1 AS d, k FROM t WHERE d = 3 ORDER BY ALL", {}),
        ("SELECT k FROM t WHERE d = (SELECT min(v) FROM t WHERE d = 77) ORDER BY ALL", {}),
        ("SELECT count() FROM t AS a, t AS b WHERE a.d = 3", {}),
    ],
)
@pytest.mark.sample(1)
def test_any_other_select_gets_all_partitions(twins, query, settings):
    twins.make("ReplacingMergeTree PARTITION BY d ORDER BY k", days=30)
    twins.run("INSERT INTO t VALUES (77, 5, 5)")
    twins.read(query, **settings)
    assert len(twins.held()) == 31


@pytest.mark.slow
def test_too_many_files_are_refused(twins):
    twins.make(days=30)
    twins.run("INSERT INTO t VALUES (1, 5, 5)")
    (part,) = twins.engine.paths("t")[0].glob("9_*")
    for number in range(200_000):
        if number % 50_000 == 0:
            (source := part / f"source{number}").touch()
        os.link(source, part / str(number))
    twins.session.fails(ALL, "over 200000 files", WAY_OUT, number=NOT_IMPLEMENTED)
    twins.read("SELECT * FROM t WHERE d = 1 ORDER BY ALL")


# ---- what is refused ----


def assert_refused(session, query, why, number=NOT_IMPLEMENTED, **settings):
    """The way out works, and the transaction stays open."""
    session.fails(query, why, WAY_OUT, number=number, **settings)
    session.send(f"{query} SETTINGS {WAY_OUT}", **settings).ok()


@pytest.mark.slow
def test_what_links_cannot_show_is_refused(twins):
    settings = "SETTINGS enable_block_number_column = 1, enable_block_offset_column = 1"
    definition = f"ReplicatedMergeTree({{path}}) PARTITION BY d ORDER BY k {settings}"
    twins.make(definition, columns="d UInt32, k UInt32, v UInt32")
    twins.run("INSERT INTO t VALUES (1, 5, 5)")
    query, table = "SELECT sum(v) FROM t", twins.engine.table("t")
    twins.read(query)
    assert_refused(twins.session, "SELECT _part FROM t", "_part")
    assert_refused(twins.session, query, "select_sequential_consistency", select_sequential_consistency=1)
    twins.engine.query(f"SYSTEM STOP MERGES {table}")
    twins.engine.query(f"ALTER TABLE {table} UPDATE v = v WHERE 1", settings={"mutations_sync": 0})
    until(lambda: twins.engine.rows(f"SELECT 1 FROM system.mutations WHERE database = '{twins.engine.database}'"))
    twins.read(query)
    assert_refused(twins.session, query, "has yet to change", apply_mutations_on_fly=1)
    twins.engine.query(f"SYSTEM START MERGES {table}")
    twins.engine.query(f"UPDATE {table} SET v = 99 WHERE k = 0", settings={"allow_experimental_lightweight_update": 1})
    assert_refused(twins.session, query, "lightweight UPDATE")
    twins.session.run("COMMIT")


def test_each_statement_checks_its_rights(engine, node, ida):  # noqa: F811
    table = engine.make("t", "k UInt32, s String", "ENGINE = MergeTree ORDER BY k")
    engine.query(f"INSERT INTO {table} VALUES (1, 'old')")
    session, query = Session(node, user=ida.name), f"SELECT sum(k) FROM {table}"
    session.begin().run(f"INSERT INTO {table} VALUES (2, 'new')")

    def assert_allowed():
        assert session.run(query).body == b"3\n"

    def assert_denied(why, **settings):
        assert_refused(session, query, why, ACCESS_DENIED, **settings)
        until(lambda: not engine.rows(f"SHOW TABLES FROM {ida.database}"))

    def policy(text):
        ida.manage(f"CREATE ROW POLICY OR REPLACE {text.replace(' ON t ', f' ON {table} ')}")

    assert_allowed()
    for right, lost in (f"SELECT(s) ON {table}", table), (f"SELECT ON {ida.database}.*", f"`{ida.database}`.*"):
        ida.revoke(right)
        assert_denied(f"GRANT SELECT ON {lost} TO")
        ida.grant(right)
    role = f"{ida.name}_role"
    ida.manage(f"CREATE ROLE {role}, {role}2")
    ida.manage(f"GRANT {role}, {role}2 TO {ida.name}")
    try:
        policy("some ON t USING k = 7 TO eraser")
        assert_allowed()
        policy(f"some ON t USING k = 7 TO {ida.name}")
        assert_denied("row policy")
        policy(f"every ON t USING 1 TO {role}")
        session.run(f"SET ROLE {role}")
        assert_allowed()
        session.run(f"SET ROLE {role}2")
        assert_denied("row policy")
        session.run(f"SET ROLE {role}")
        policy(f"some ON t USING k = 7 AS RESTRICTIVE TO {role}")
        assert_denied("row policy")
        ida.manage(f"DROP ROW POLICY some, every ON {table}")
        filters = literal(f"{{'{engine.database}.t': 'k = 7'}}")
        ida.manage(f"ALTER USER {ida.name} SETTINGS additional_table_filters = {filters}")
        reply = Session(node, user=ida.name, chxa_txn=session.xid).send(query)
        assert reply.status >= 400 and b"additional_table_filters" in reply.body, reply
    finally:
        ida.manage(f"DROP ROW POLICY IF EXISTS some, every ON {table}")
        ida.manage(f"DROP ROLE {role}, {role}2")


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("tenants", [OLD_HABITS], indirect=True, ids=["strict"])
def test_a_server_that_shows_no_row_without_a_policy(tenants):
    tenants.run("GRANT SELECT ON chxa_s_by_ann.* TO ann")
    tenants.run("GRANT SHOW USERS, SHOW ROLES, SHOW SETTINGS PROFILES ON *.* TO staging")
    session = Session(tenants.node, user="ann", database=tenants.engine.database).begin()
    assert session.run("INSERT INTO cust VALUES (3, 'ann')", "SELECT sum(k) FROM cust").body == b"6\n"
    tenants.run(ONLY + "dora")
    assert_refused(session, "SELECT sum(k) FROM cust", "row policy", ACCESS_DENIED)
    tenants.run("DROP ROW POLICY p ON cust")
    session.run("ROLLBACK")


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_rows_that_went_to_shards_are_refused(shards):
    table = shards.make("t", "k UInt32")
    session = Session(shards.nodes[0]).begin()
    session.run(f"INSERT INTO {table} VALUES (1), (2)")
    assert_refused(session, f"SELECT count() FROM {shards.table('t_local')}", "Distributed")
    assert_refused(session, f"SELECT count() FROM {table}", "temporary table")
    session.run("ROLLBACK")


def test_nobody_else_sees_the_staged_rows(twins, node):
    twins.make()
    twins.run("INSERT INTO t VALUES (1, 5, 555)")
    twins.read(ALL)
    (name,) = twins.previews()
    for user in "eraser", "keeper":  # an ordinary user, and an operator
        other = Session(node, user=user, database=twins.engine.database)
        assert b"555" not in other.send(ALL).ok().body + other.send(ALL, chxa_txn=twins.session.xid).body
        if user == "eraser" or versions.is_whole(twins.engine.server.version):  # which can keep chxad's policies
            assert b"555" not in other.send(f"SELECT v FROM chxa_s_by_{USER}.{name}").body


# ---- their end ----


@pytest.mark.parametrize("end", ["kill", "prepare", "idle", "COMMIT", "ROLLBACK", "stop"])
@pytest.mark.sample(3)
def test_no_preview_is_left(twins, node, end):
    twins.make()
    twins.run("INSERT INTO t VALUES (1, 5, 5)")
    twins.read(ALL)
    assert twins.held()
    if end == "kill":
        node.kill()
        node.start()
        assert twins.previews() == {}
    elif end == "stop":
        assert node.stop() == 0 and twins.previews() == {}
        node.start()
    elif end == "prepare":
        Client(node.url, headers={"X-ClickHouse-User": USER}).prepare(twins.session.xid).ok()
    elif end == "idle":
        node.idle(61)
    else:
        twins.session.run(end)
    until(lambda: twins.previews() == {}, node.log_tail)
