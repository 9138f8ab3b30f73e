# SPDX-License-Identifier: Apache-2.0
"""No default or view gives a writer what a direct INSERT denies: a dictionary, a source or a column."""

import json

import pytest

import servers
import versions
from callers import PLAIN, insert, new_name, refused, taken, user
from native_clients import driver, port_of, refusal
from rest import Client
from tables import Engine
from tool import Tool

pytestmark = [pytest.mark.versions, pytest.mark.parametrize("engine_name", [versions.WHOLE, versions.USUAL])]

SHOP = ["SELECT, INSERT ON dbshop.*", "CREATE TEMPORARY TABLE ON *.*"]
SOURCES = "REMOTE, FILE ON *.*"
USERS = (
    user("ann", [*SHOP, "INSERT ON chxa_s_by_ann.*", "SELECT(k) ON dbhr.staff", "SELECT(k) ON dbhr.nested"])
    + user("no_inbox", SHOP)
    + user("inserter", ["INSERT ON dbshop.*"])
    + user("trusted", [*SHOP, "SELECT, dictGet ON dbhr.*", "dictGet ON dbshop.*", SOURCES])
)
PAY = "dictGet('dbhr.d', 'pay', k)"


class Shop:
    """The pay of key 1 is 7. Only the user `trusted` and chxad's account may read it."""

    def __init__(self, engine, start_node):
        self.engine = engine
        ports = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{engine.server.tcp_port}"}
        self.node = start_node(engine, "sqlite", clickhouse_user="staging", **ports)
        self.run(
            "CREATE DATABASE dbhr",
            f"CREATE TABLE dbhr.staff {PLAIN} AS SELECT 1 AS k, 7 AS pay",
            "CREATE DICTIONARY dbhr.d (k UInt64, pay UInt8) PRIMARY KEY k"
            " SOURCE(CLICKHOUSE(TABLE 'staff' DB 'dbhr' USER 'admin')) LAYOUT(FLAT()) LIFETIME(0)",
        )

    def run(self, *statements):
        for statement in statements:
            self.engine.query(statement, settings={"database": "dbshop"})

    def table(self, rule="", is_plain=False):
        name = new_name()
        replicated = f"ENGINE = ReplicatedMergeTree('/shop/{self.engine.server.tcp_port}/{name}', 'r') ORDER BY k"
        definition = replicated if versions.replicates(versions.CHOSEN) and not is_plain else PLAIN
        self.run(f"CREATE TABLE {name} (k UInt8, v UInt8 {rule}) {definition}")
        self.source = self.target = f"dbshop.{name}"

    def view(self, select, rule="", security=""):
        self.table(rule)
        self.source = f"dbshop.{new_name()}"
        self.run(
            f"CREATE TABLE {self.source} (k UInt8) ENGINE = Null",
            f"CREATE MATERIALIZED VIEW {new_name()} TO {self.target} {security} AS {select.format(t=self.source)}",
        )

    def write(self, way, name, rows=b"1", **settings):
        statement = f"INSERT INTO {self.source} {'' if b',' in rows else '(k)'} FORMAT CSV"
        reply = insert(way, self.engine, self.node, statement, rows, user=name, insert_deduplicate=0, **settings)
        return reply, taken(self.engine, self.target)

    def stores(self, name, value=7, ways=("direct", "writes"), **more):
        for way in ways:
            reply, rows = self.write(way, name, **more)
            assert reply.ok() and rows == [b"1\t%d" % value]

    def denies(self, name, *words, ways=("direct", "writes"), **more):
        for way in ways:
            reply, rows = self.write(way, name, **more)
            assert refused(reply, "ACCESS_DENIED", *(() if way == "direct" else words)) and rows == []


@pytest.fixture
def shop(lab, engine_name, start_node):
    versions.skip_unless_users(versions.CHOSEN)

    def make():
        server = servers.clickhouse(engine_name, lab.folder / f"shop-{engine_name}", lab.zookeeper)
        grants = [grant.removeprefix("GRANT ") for grant in servers.documented_grants()]
        server.users = USERS + user("staging", [*grants, SOURCES])
        return server

    engine = Engine(lab._once(f"shop {engine_name}", make), "dbshop")
    engine.clean_staged()
    engine.create()
    yield Shop(engine, start_node)
    for database in "dbshop", "dbhr":
        engine.query(f"DROP DATABASE {database} SYNC", settings={"check_table_dependencies": 0})


@pytest.mark.slow
def test_a_default(shop):
    shop.table(f"DEFAULT {PAY}")
    shop.denies("ann", "dictGet ON dbhr.d")
    shop.denies("no_inbox", "GRANT dictGet ON", ways=("direct", "writes", "batch"))
    shop.stores("trusted")
    shop.denies("inserter", "dictGet", ways=("direct", "writes", "batch"))
    report = Tool(shop.node.url).json("doctor", shop.source, "--user", "ann", exit=7)
    assert "GRANT dictGet ON `dbhr`.`d` TO `ann`" in report["nodes"][0]["tables"][0]["grants"]


@pytest.mark.slow
@pytest.mark.parametrize("has_view", [False, True])
@pytest.mark.sample(1)
def test_a_default_that_no_row_needs(shop, has_view):
    shop.table(f"DEFAULT {PAY}")
    if has_view:
        shop.run(f"CREATE MATERIALIZED VIEW copy {PLAIN} AS SELECT k FROM {shop.source}")
    shop.stores("ann", 5, ways=("direct", "writes", "batch"), rows=b"1,5")
    shop.stores("no_inbox", 5, rows=b"1,5", input_format_defaults_for_omitted_fields=0)
    insert("writes", shop.engine, shop.node, f"INSERT INTO {shop.source} VALUES", b"(1, 5)", user="ann").ok()
    assert taken(shop.engine, shop.target) == [b"1\t5"]
    for name in "ann", "no_inbox":
        shop.denies(name, "dictGet", rows=b"1,5\n1,\\N")
    shop.denies("ann", "dictGet")


@pytest.mark.slow
@pytest.mark.parametrize(
    "rule",
    [
        f", m UInt8 MATERIALIZED {PAY}",
        f"DEFAULT e, e UInt8 EPHEMERAL {PAY}",
        f", CONSTRAINT c CHECK {PAY} = 7",
        ", CONSTRAINT c CHECK k + 6 IN (SELECT pay FROM dbhr.staff)",
    ],
    ids=["MATERIALIZED", "EPHEMERAL", "constraint", "subquery"],
)
def test_other_rules(shop, rule):
    shop.table(rule)
    shop.denies("no_inbox", "dbhr")
    shop.stores("trusted", 7 if "DEFAULT" in rule else 0)


JOINS = "SELECT k, pay AS v FROM {{t}} AS e JOIN {} AS j USING k"
# The SELECT, and what it needs.
DENIED = {
    "dictGet": (f"SELECT k, {PAY} AS v FROM {{t}}",),
    "a star in an array": (JOINS.format("(SELECT k, [*][2] AS x FROM dbhr.staff)").replace("pay AS v", "x AS v"),),
    "a named constant": ("WITH 'dbhr.d' AS n SELECT k, dictGet(n, 'pay', k) AS v FROM {t}",),
    "a computed name": ("SELECT k, dictGet(concat('dbhr', '.d'), 'pay', k) AS v FROM {t}",),
    "a joined dictionary": (JOINS.format("dbhr.d"),),
    "dictionary()": (JOINS.format("dictionary('dbhr.d')"),),
    "the engine": (JOINS.format("own"), "CREATE TABLE own (k UInt64, pay UInt8) ENGINE = Dictionary('dbhr.d')"),
    "a plain view": (JOINS.format("own"), f"CREATE VIEW own AS SELECT 1 AS k, {PAY} AS pay"),
    "an ALIAS": (JOINS.format("own"), f"CREATE TABLE own (k UInt8, pay UInt8 ALIAS {PAY}) {PLAIN} AS SELECT 1"),
    "file()": (
        JOINS.format("file('pay.csv', CSV, 'k UInt8, pay UInt8')"),
        "INSERT INTO FUNCTION file('pay.csv') SELECT 1, 7",
    ),
    "a table behind IN": ("SELECT k, 7 * ((k, 7) IN dbhr.staff) AS v FROM {t}",),
    "a Nested": (
        JOINS.format("(SELECT k, n.x[1] AS pay FROM dbhr.nested)"),
        f"CREATE TABLE dbhr.nested (k UInt8, n Nested(x UInt8)) {PLAIN} AS SELECT 1, [7]",
    ),
}


@pytest.mark.parametrize("case", DENIED)
@pytest.mark.sample(2)
def test_a_view(shop, case):
    select, *statements = DENIED[case]
    shop.run(*statements)
    shop.view(select)
    shop.denies("ann", "GRANT")
    shop.stores("trusted")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["'own'", "own", "currentDatabase() || '.own'"])
def test_a_dictionary_without_its_database(shop, name):
    empty = "PRIMARY KEY k SOURCE(NULL()) LAYOUT(FLAT()) LIFETIME(0)"
    shop.run(f"CREATE DICTIONARY own (k UInt64, v UInt8 DEFAULT 3) {empty}")
    shop.view(f"SELECT k, 1 + dictGet({name}, 'v', k) AS v FROM {{t}}")
    shop.denies("ann", "dbshop.own", database="dbshop")
    shop.stores("trusted", 4, database="dbshop")
    shop.table(is_plain=True)  # on a replica of 25.8, an ALTER with currentDatabase() hangs
    shop.run(f"ALTER TABLE {shop.source} MODIFY COLUMN v DEFAULT 1 + dictGet({name}, 'v', k)")
    shop.denies("no_inbox", "dbshop.own", database="dbshop")
    shop.stores("trusted", 4, database="dbshop")


@pytest.mark.slow
def test_a_column_that_holds_a_dictionarys_name(shop):
    shop.table("DEFAULT dictGet(n, 'pay', k), n String EPHEMERAL 'dbhr.d'")
    shop.denies("no_inbox", "GRANT dictGet ON ")
    shop.denies("trusted", "name that in a string", ways=["writes"])


@pytest.mark.slow
def test_a_batch_on_the_native_port(shop):
    """Without a batch, the statement itself would compute the default."""
    shop.table(f"DEFAULT {PAY}")
    session = driver(port_of(shop.node), shop.engine, user="ann")
    session.execute("BEGIN TRANSACTION SETTINGS chxa_batch = 1")
    session.execute(f"INSERT INTO {shop.source} VALUES", [(1, 5)])
    assert "GRANT dictGet ON " in refusal(session, f"INSERT INTO {shop.source} (k) VALUES", [(1,)]).message


@pytest.mark.slow
def test_a_definers_star(shop):
    shop.view(*DENIED["a star in an array"], security="DEFINER = ann")
    shop.denies("trusted", "ann")
    shop.view(JOINS.format("(SELECT k, k * 2. * length('.*') AS x FROM dbhr.staff)").replace("pay AS v", "x AS v"))
    shop.stores("ann", 4)


@pytest.mark.slow
def test_a_default_of_a_views_table(shop):
    shop.view("SELECT * FROM {t}", f"DEFAULT {PAY}")
    shop.denies("ann", "GRANT dictGet ON")
    if shop.engine.server.version.startswith("24.8"):  # its views need the writer's SELECT
        for way in "direct", "writes":
            assert refused(shop.write(way, "inserter")[0], "ACCESS_DENIED", "SELECT", shop.source)
    else:
        shop.denies("inserter", "dictGet")
    shop.view("SELECT k, 5 AS v FROM {t}", f"DEFAULT {PAY}")
    shop.stores("ann", 5)
    shop.view("SELECT k FROM {t}", f"DEFAULT {PAY}", "DEFINER = trusted")
    shop.stores("ann")


@pytest.mark.slow
def test_only_a_reader_may_compare_other_rows_with_a_load(shop):
    for name, answers in ("inserter", ["unsure", "unsure", "gone"]), ("ann", ["kept", "gone", "gone"]):
        shop.table()
        client, load = Client(shop.node.url, headers={"X-ClickHouse-User": name}), new_name()
        client.written(load, shop.source, b"1\t1\n")
        client.commit(load).ok()
        shop.run(
            f"INSERT INTO {shop.source} VALUES (2, 7)",
            f"ALTER TABLE {shop.source} DELETE WHERE k = 1 SETTINGS mutations_sync = 2",
        )
        for guess, answer in zip((b"2\t7\n", b"2\t8\n", b"1\t1\n"), answers, strict=True):
            repeat, body = new_name(), json.dumps({"repeats": load, "same_bytes": True}).encode()
            client.written(repeat, shop.source, guess)
            assert client.request("POST", client.path(repeat, "check-rows"), body).ok()["rows"] == answer
            client.rollback(repeat).ok()
