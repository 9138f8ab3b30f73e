# SPDX-License-Identifier: Apache-2.0
"""A table that takes INSERTs can be copied, whatever its history: each schema gets what a direct INSERT gives it."""


import pytest

import servers
from fixtures import sqlite as store_name  # noqa: F401
from rest import Client, until
from tables import Engine

pytestmark = [pytest.mark.usefixtures("only_26"), pytest.mark.versions]

C, M = "(k UInt32, s String)", "ENGINE = MergeTree ORDER BY k"
T, OTHER = f"CREATE TABLE t {C} {M}", f"CREATE TABLE o {C} {M}"
ROWS = b"1,a\n2,b\n3,c\n"
DICTIONARY = [
    f"CREATE TABLE ds (k UInt64, n String) {M}",
    "INSERT INTO ds VALUES (1, 'one'), (3, 'three')",
    "CREATE DICTIONARY di (k UInt64, n String) PRIMARY KEY k SOURCE(CLICKHOUSE(TABLE ds DB '{db}'))"
    " LAYOUT(FLAT()) LIFETIME(0)",
]
JOIN = ["CREATE TABLE j (k UInt32, n String) ENGINE = Join(ANY, LEFT, k)", "INSERT INTO j VALUES (2, 'two')"]
SET = ["CREATE TABLE st (k UInt32) ENGINE = Set", "INSERT INTO st VALUES (2)"]
SECRET = "hex(encrypt('aes-128-ecb', s, 'sixteen-byte-key'))"
# What a version does not know is left out.
LENIENT = (
    "allow_materialized_view_with_bad_select",
    "allow_experimental_alias_table_engine",
    "allow_suspicious_ttl_expressions",
)


def view(select, name="v", to="o"):
    return f"CREATE MATERIALIZED VIEW {name} TO {to} AS {select}"


OLD = "OLD TABLE t "
LATER_CHECKS = (
    "allow_dimensions_outside_sorting_key",
    "allow_floating_point_partition_key",
    "allow_suspicious_indices",
)


def attached(definition):
    """As a table of an older version is loaded, without the checks of a CREATE."""
    return OLD + definition


SCHEMAS = {
    "dimension outside the key": [
        attached(
            "(k UInt32, s String, v SimpleAggregateFunction(sum, UInt64)) ENGINE = AggregatingMergeTree ORDER BY k"
        )
    ],
    "float in the partition key": [attached(f"{C} {M} PARTITION BY k / 2")],
    "old table behind a view": [
        attached(f"(k UInt32, s String, INDEX i (s, s) TYPE set(1) GRANULARITY 1) {M} PARTITION BY k / 2"),
        OTHER,
        view("SELECT k, s FROM t"),
    ],
    "star and a new column": [T, OTHER, view("SELECT * FROM t"), "ALTER TABLE t ADD COLUMN x UInt8 DEFAULT 7"],
    "view with a spare column": [T, OTHER, view("SELECT k, s, k + 1 FROM t")],
    "target lost a column": [T, OTHER, view("SELECT k, s FROM t"), "ALTER TABLE o DROP COLUMN s"],
    "short dictionary in a view": [
        *DICTIONARY,
        T,
        OTHER,
        view("SELECT k, dictGet('di', 'n', toUInt64(k)) AS s FROM t"),
    ],
    "short Join in a view": [*JOIN, T, OTHER, view("SELECT k, joinGet('j', 'n', k) AS s FROM t")],
    "bare Join in a view": [*JOIN, T, OTHER, view("SELECT k, joinGet(j, 'n', k) AS s FROM t")],
    "short Join in a default": [
        *JOIN,
        f"CREATE TABLE t (k UInt32, s String, n String DEFAULT joinGet('j', 'n', k)) {M}",
    ],
    "secret in a Null table": [
        f"CREATE TABLE n (k UInt32, s String, e String DEFAULT {SECRET}) ENGINE = Null",
        T,
        OTHER,
        view("SELECT * FROM t", "into_null", "n"),
        view("SELECT k, e AS s FROM n"),
    ],
    "secret in a default": [f"CREATE TABLE t (k UInt32, s String, e String DEFAULT {SECRET}) {M}"],
    "secret in the key": [
        f"CREATE TABLE t {C} ENGINE = ReplacingMergeTree ORDER BY (k, {SECRET}) COMMENT 'ENGINE = x'"
    ],
    "secret in a view": [T, OTHER, view(f"SELECT k, {SECRET} AS s FROM (SELECT k, concat(s, '!') AS s FROM t)")],
    "secret in an old table": [attached(f"(k UInt32, s String, e String DEFAULT {SECRET}) {M} PARTITION BY k / 2")],
}
HMAC = [T, OTHER, view("SELECT k, hex(HMAC('sha256', t.s, 'key')) AS s FROM t")]
WIDE = f"CREATE TABLE o (k UInt32, s String, d UInt32 DEFAULT k + 1, m UInt32 MATERIALIZED k * 2) {M}"
LOG = f"CREATE TABLE log {C} {M}"
ALIASES = {
    "alias": [WIDE, "CREATE TABLE t ENGINE = Alias({db}, o)"],
    "alias by a short name": [OTHER, "CREATE TABLE t ENGINE = Alias(o)"],
    "chain of aliases": [OTHER, "CREATE TABLE t ENGINE = Alias('{db}.a')", "CREATE TABLE a ENGINE = Alias(o)"],
    "alias and an ephemeral column": [
        f"CREATE TABLE o (k UInt32, s String EPHEMERAL 'e', d String DEFAULT s, m String MATERIALIZED s) {M}",
        "CREATE TABLE t ENGINE = Alias(o)",
    ],
    "views on both": [
        WIDE,
        LOG,
        "CREATE TABLE t ENGINE = Alias(o)",
        view("SELECT k, 'alias' AS s FROM t", "vt", "log"),
        view("SELECT k, toString(m) AS s FROM o", "vo", "log"),
    ],
    "alias as a view's target": [
        T,
        WIDE,
        LOG,
        "CREATE TABLE a ENGINE = Alias(o)",
        view("SELECT * FROM t", to="a"),
        view("SELECT k, toString(d) AS s FROM o", "vo", "log"),
    ],
}
PACKED = "SETTINGS " + ", ".join(f"min_{each}_for_full_part_storage = 1000000" for each in ("bytes", "rows", "level"))
SLOW = ("old table", "target lost", "bare Join", "secret in a Null", "secret in a default", "secret in an old")
CASES = [
    *(
        pytest.param(schema, id=name, marks=[pytest.mark.slow] if name.startswith(SLOW) else [])
        for name, schema in SCHEMAS.items()
    ),
    *(pytest.param(schema, id=name, marks=pytest.mark.versions(since="26.3")) for name, schema in ALIASES.items()),
    pytest.param(HMAC, id="key of HMAC", marks=pytest.mark.versions(since="26.3")),
    pytest.param([f"{T} {PACKED}"], id="packed parts", marks=pytest.mark.versions(since="26.9")),
    pytest.param(
        [T, f"{OTHER} {PACKED}", view("SELECT * FROM t")],
        id="packed behind a view",
        marks=pytest.mark.versions(since="26.9"),
    ),
]


def load_old_table(engine, definition, settings):
    """Creates it with the checks lifted, and edits its file. From 26.12 on, only a short ATTACH skips them."""
    known = engine.value(f"SELECT name FROM system.merge_tree_settings WHERE name IN {LATER_CHECKS}").split()
    lifted, table = ", ".join(f"{name} = 1" for name in known), engine.table("t")
    engine.query(f"CREATE TABLE {table} {definition} SETTINGS {lifted}", settings=settings)
    path = engine.value(f"SELECT metadata_path FROM system.tables WHERE database = '{engine.database}' AND name = 't'")
    file = engine.server.folder / "data" / path
    engine.query(f"DETACH TABLE {table} SYNC")
    assert lifted in file.read_text()
    file.write_text(file.read_text().replace(f"{lifted}, ", ""))
    engine.query(f"ATTACH TABLE {table}")


def run(engine, *statements):
    known = engine.value(f"SELECT name FROM system.settings WHERE name IN {LENIENT}").split()
    for statement in statements:
        text = statement.replace("{db}", engine.database)
        settings = {"database": engine.database, **dict.fromkeys(known, 1)}
        if text.startswith(OLD):
            load_old_table(engine, text.removeprefix(OLD), settings)
        else:
            engine.query(text, settings=settings)


def take_rows(engine):
    """Returns the rows of the tables that a case fills, and empties them."""
    names = f"SELECT name FROM system.tables WHERE database = '{engine.database}' AND engine != 'Alias'"
    names += " AND name IN ('t', 'o', 'log')"
    found = {}
    for name in engine.value(names).split():
        select = f"SELECT * FROM {engine.table(name)}"
        found[name] = sorted(
            engine.rows(select, settings={"asterisk_include_materialized_columns": 1, "database": engine.database})
        )
        engine.query(f"TRUNCATE TABLE {engine.table(name)}")
    return found


def write(client, engine, xid, **options):
    client.begin(xid).ok((200, 201))
    return client.write(xid, "INSERT INTO t (k, s) FORMAT CSV", ROWS, database=engine.database, **options)


def assert_as_direct(client, engine, xid):
    engine.query("INSERT INTO t (k, s) FORMAT CSV", ROWS, settings={"database": engine.database})
    direct = take_rows(engine)
    assert all(direct.values())
    write(client, engine, xid).ok()
    client.prepare(xid).ok()
    assert not any(take_rows(engine).values())
    client.commit(xid).ok()
    assert take_rows(engine) == direct


@pytest.mark.parametrize("schema", CASES)
@pytest.mark.sample(5)
def test_as_a_direct_insert(engine, node, client, xid, schema):
    run(engine, *schema)
    assert_as_direct(client, engine, xid)
    assert "sixteen" not in client.get(xid).body.decode() + node.log_tail(1000)


def test_a_secret_changes(engine, client, xid):
    """The system tables show the same text before and after."""
    run(engine, f"CREATE TABLE t (k UInt32, s String, e String DEFAULT {SECRET}) {M}")
    assert_as_direct(client, engine, f"{xid}.1")
    run(engine, f"ALTER TABLE t MODIFY COLUMN e DEFAULT {SECRET.replace('key', 'KEY')}")
    assert_as_direct(client, engine, f"{xid}.2")


def test_a_short_name_follows_the_insert(engine, client, xid):
    """The view is in one database, and its Join table in the INSERT's."""
    other = f"{engine.database}_views"
    engine.query(f"CREATE DATABASE {other}")
    try:
        run(engine, *JOIN, T, OTHER, view("SELECT k, joinGet('j', 'n', k) AS s FROM t", f"{other}.v", "{db}.o"))
        assert_as_direct(client, engine, xid)
    finally:
        engine.query(f"DROP DATABASE {other} SYNC")


@pytest.mark.versions(since="26.3")
def test_aliases_that_lead_nowhere(engine, client, xid):
    run(engine, "CREATE TABLE t ENGINE = Alias(o)")
    assert "o does not exist" in write(client, engine, xid).fails("TARGET_NOT_FOUND").error["message"]
    run(engine, f"CREATE TABLE o {C} ENGINE = Memory")
    assert "Memory" in write(client, engine, xid).fails("TARGET_UNSUPPORTED").error["message"]


@pytest.mark.versions(since="26.3")
def test_an_alias_without_its_views(engine, client, xid):
    run(engine, *ALIASES["views on both"])
    write(client, engine, xid, views="skip").ok()
    client.commit(xid).ok()
    assert {name: len(rows) for name, rows in take_rows(engine).items()} == {"o": 3, "log": 0}


def test_a_table_that_is_not_loaded_yet(engine, client, xid):
    """In a database that loads lazily, a write and a commit may be the first to use a table."""
    if engine.server.version in ("24.8", "25.8"):
        pytest.skip("no database loads lazily")
    engine.drop()
    engine.query(f"CREATE DATABASE {engine.database} ENGINE = Atomic SETTINGS lazy_load_tables = 1")
    reload = (f"DETACH DATABASE {engine.database}", f"ATTACH DATABASE {engine.database}")
    run(engine, T)
    for step in (lambda: write(client, engine, xid), lambda: client.prepare(xid), lambda: client.commit(xid)):
        for statement in reload:
            engine.query(statement)
        step().ok()
    assert len(take_rows(engine)["t"]) == 3


BOUND = {
    "default": (
        [*DICTIONARY, f"CREATE TABLE t (k UInt32, s String, n String DEFAULT dictGet('di', 'n', toUInt64(k))) {M}"],
        ["ALTER TABLE t MODIFY COLUMN n REMOVE DEFAULT", "DROP DICTIONARY di"],
    ),
    "Join": (
        [*JOIN, f"CREATE TABLE t (k UInt32, s String, n String MATERIALIZED joinGet('{{db}}.j', 'n', k)) {M}"],
        ["DROP TABLE t", "DROP TABLE j"],
    ),
    "Set behind a view": (
        [*SET, T, f"CREATE TABLE o (k UInt32, s String, n UInt8 DEFAULT k IN {{db}}.st) {M}", view("SELECT * FROM t")],
        ["DROP DATABASE {db}"],
    ),
}


@pytest.mark.parametrize(("name", "end"), [*((name, "commit") for name in BOUND), ("default", "rollback")])
@pytest.mark.sample(2)
def test_copies_do_not_block_ddl(engine, client, xid, name, end):
    schema, ddl = BOUND[name]
    run(engine, *schema)
    write(client, engine, xid).ok()
    getattr(client, end)(xid).ok()
    run(engine, *ddl)


@pytest.mark.slow
def test_a_server_that_protects_what_views_name(engine_name, home, start_node, xid):
    server = servers.KINDS[engine_name](home / "protective")
    check = "<check_referential_table_dependencies>1</check_referential_table_dependencies>"
    server.with_own = lambda users: users.replace("<profiles><default>", f"<profiles><default>{check}")
    engine = Engine(server.start(), "default")
    try:
        run(engine, DICTIONARY[0], T, OTHER, view("SELECT k, s FROM t WHERE k NOT IN (SELECT k FROM ds)"))
        with pytest.raises(servers.ClickHouseError, match="630"):
            run(engine, "DROP TABLE ds")
        node = start_node(engine, "sqlite")
        assert_as_direct(Client(node.url), engine, xid)
        run(engine, "DROP VIEW v", "DROP TABLE ds")
        node.stop()
    finally:
        server.stop()


@pytest.mark.slow
def test_an_open_transaction_blocks_ddl_for_a_moment_only(engine, client, xid):
    schema, ddl = BOUND["default"]
    run(engine, *schema)
    write(client, engine, xid).ok()
    until(lambda: not [name for name in engine.scratch_tables() if name.startswith("s_")], "the copy is dropped")
    run(engine, *ddl)


@pytest.fixture
def guest(engine, start_node, home):
    """A client whose user is not the node's, so that ClickHouse is asked what it may insert."""
    (home / "password").write_text("secret")
    node = start_node(engine, "sqlite", clickhouse_user="chxa", clickhouse_password_file=home / "password")
    return Client(node.url, headers={"X-ClickHouse-User": "default"})


def test_the_documented_grants_cover_dictionaries(engine, guest, xid):
    run(engine, *BOUND["default"][0], OTHER, view("SELECT k, dictGet('di', 'n', toUInt64(k)) AS s FROM t"))
    assert_as_direct(guest, engine, xid)


@pytest.fixture(params=["alone", "namesakes"])
def lookups(request, engine):
    """j, st and di. Their namesakes in the database `default` hold other values."""
    run(engine, *JOIN, *SET, *DICTIONARY)
    if request.param == "namesakes":
        for statement in (*JOIN, *SET, *DICTIONARY):
            other = statement.replace("{db}", "default").replace("(2", "(1").replace("'one'", "'wrong'")
            engine.query(other, settings={"database": "default"})
    yield
    if request.param == "namesakes":
        for name in ("DICTIONARY default.di", "TABLE default.ds", "TABLE default.st", "TABLE default.j"):
            engine.query(f"DROP {name} SYNC", settings={"check_table_dependencies": 0})


SHORT_NAMES = (
    "CREATE TABLE t (k UInt32, s String, a String DEFAULT joinGet('j', 'n', k),"
    " b String MATERIALIZED joinGet('j', 'n', k), c String MATERIALIZED dictGet('di', 'n', toUInt64(k)),"
    " d UInt8 MATERIALIZED k IN st, CONSTRAINT by_join CHECK (joinGet('j', 'n', k) = 'two') = (k = 2),"
    " CONSTRAINT by_dictionary CHECK dictGet('di', 'n', toUInt64(k)) != 'wrong',"
    f" CONSTRAINT by_set CHECK (k IN st) = (k = 2)) {M}"
)


@pytest.mark.sample(1)
def test_short_names_of_a_guest(engine, guest, lookups, xid):
    run(engine, SHORT_NAMES)
    assert_as_direct(guest, engine, f"{xid}.1")
    run(engine, OTHER, view("SELECT k, joinGet('j', 'n', k) AS s FROM t"))
    assert_as_direct(guest, engine, f"{xid}.2")


@pytest.mark.parametrize("lookups", ["namesakes"], indirect=True)
def test_a_short_name_in_a_ttl(engine, guest, lookups, xid):
    """ClickHouse looks it up in `default`, and refuses the CREATE if it is not there."""
    run(engine, f"{T} TTL toDate('2100-01-01') + k * length(joinGet('j', 'n', k))", "SYSTEM STOP MERGES t")
    engine.query("INSERT INTO t (k, s) FORMAT CSV", ROWS, settings={"database": engine.database})
    write(guest, engine, xid).ok()
    guest.commit(xid).ok()
    direct, staged = engine.rows(
        f"SELECT rows, delete_ttl_info_max FROM system.parts WHERE database = '{engine.database}' AND table = 't'"
    )
    assert staged == direct


@pytest.mark.sample(1)
def test_short_names_in_a_conversion(engine, client, lookups, xid):
    run(engine, SHORT_NAMES)
    write(client, engine, xid).ok()
    client.prepare(xid).ok()
    run(engine, "ALTER TABLE t MODIFY COLUMN s LowCardinality(String)")
    assert client.commit(xid).ok()["converted_to"]
    converted = take_rows(engine)
    engine.query("INSERT INTO t (k, s) FORMAT CSV", ROWS, settings={"database": engine.database})
    assert converted == take_rows(engine) and len(converted["t"]) == 3
