# SPDX-License-Identifier: Apache-2.0
"""The tier cdc: the statements of deploy/docs/mirror.md run as they are, and do what the page says."""

import functools
import re

import pytest

import servers
from conftest import with_options
from mirror_recipes import *  # noqa: F403
from mirror_recipes import Recipe, await_connectors
from rest import until
from tables import Engine

pytestmark = [pytest.mark.only_in("cdc"), pytest.mark.big, pytest.mark.parametrize("engine_name", ["25.8"])]

PAGE = (servers.ROOT / "deploy" / "docs" / "mirror.md").read_text()
FLINK = {"parallelism.default": 2, "restart-strategy.type": "none"}


class Orders:
    """The page's table at the source, and its mirror."""

    def __init__(self, source, engine, node):
        self.recipe, self.engine = Recipe(source, engine.database, [node]), engine
        self.table = engine.table("orders")
        self.run("mirror")
        self.recipe.query("INSERT INTO orders VALUES (1, 'Ada', 9.99), (2, 'Bob', NULL), (3, 'Cy', 0.5), (4, 'Ada', 1)")

    def run(self, name):
        for statement in self.recipe.statements(name):
            self.engine.query(statement)

    def differences(self, **settings):
        (query,) = self.recipe.statements("compare")
        if self.recipe.source.name == "postgres":
            other = re.search(r"`(FROM postgresql\(.*?\))`", PAGE)[1].replace("shop", self.engine.database)
            query = re.sub(r"FROM mysql\(.*\)", other.replace("5432", str(self.recipe.source.port)), query)
        return self.engine.query(query, settings=settings).replace("\t", " ").splitlines()

    def follow(self, wait):
        """The snapshot, and then each kind of change."""
        wait(lambda: not self.differences(), self.differences)
        self.recipe.query(
            "UPDATE orders SET amount = NULL WHERE id = 1; UPDATE orders SET customer = 'Dee' WHERE id = 2; "
            "UPDATE orders SET id = 5 WHERE id = 3; DELETE FROM orders WHERE id = 4; "
            "INSERT INTO orders VALUES (6, 'Eve', 2)"
        )
        wait(lambda: not self.differences(), self.differences)
        assert self.engine.count(f"{self.table} FINAL") == 4

    def job(self, way=None, *changes):
        """changes: pairs of an old and a new text."""
        statements = self.recipe.statements(way or f"from_{self.recipe.source.name}") + self.recipe.statements("job")
        for old, new in changes:
            assert any(old in statement for statement in statements), old
            statements = [statement.replace(old, new) for statement in statements]
        return statements


@pytest.fixture(params=["mysql", "postgres"])
def orders(request, engine, node):
    orders = Orders(request.getfixturevalue(request.param), engine, node)
    yield orders
    if request.param == "postgres":
        orders.recipe.drop_slots()


@pytest.fixture
def session(cdc_flink, orders):
    cdc_flink.wait = functools.partial(cdc_flink.until, pause=1)
    yield cdc_flink
    cdc_flink.cancel()


of_postgres = pytest.mark.parametrize("orders", ["postgres"], indirect=True)


def test_the_comparison(orders, engine_name, home, request):
    """On a ClickHouse of its own, which has a user with just the grants of the page."""
    grants = re.search(r"needs the grants `(.*?)`, and `(\w+)` or `(\w+)`", PAGE)
    grants = f"SELECT, {grants[1]}, {grants[2 if orders.recipe.source.name == 'mysql' else 3]}"
    server = servers.KINDS[engine_name](home / "clickhouse")
    server.users = (
        "<comparer><password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile>"
        f"<grants><query>GRANT {grants} ON *.*</query></grants></comparer>"
    )
    request.addfinalizer(server.stop)
    orders.engine = Engine(server.start(), orders.engine.database)
    orders.run("mirror")
    assert len(orders.differences(user="comparer")) == 4
    rows = (
        "(1, 'Ada', 9.99, 1, 0), (2, 'Bob', NULL, 1, 0), (3, 'Cy', 0.51, 1, 0), (4, 'Ada', 1, 1, 1), (5, 'X', 1, 1, 0)"
    )
    orders.engine.query(f"INSERT INTO {orders.table} VALUES {rows}")
    assert orders.differences() == [
        "only in the mirror 3 Cy 0.51",
        "only in the source 3 Cy 0.5",
        "only in the source 4 Ada 1",
        "only in the mirror 5 X 1",
    ]


def test_flink_cdc_and_loading_again(orders, session, engine, tmp_path):
    sums = engine.make(
        "changes_by_customer", "customer String, n UInt64", "ENGINE = SummingMergeTree ORDER BY customer"
    )
    engine.query(
        f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {sums} "
        f"AS SELECT customer, count() AS n FROM {orders.table} GROUP BY customer"
    )
    session.run(orders.job(), FLINK)
    orders.follow(session.wait)
    session.savepoint(tmp_path)
    orders.recipe.query("DELETE FROM orders WHERE id = 6")
    orders.run("truncate")
    if orders.recipe.source.name == "postgres":
        orders.recipe.query(re.search(r"`(SELECT pg_drop.*?)`", PAGE)[1].replace("shop", engine.database))
    session.run(orders.job(None, ("-orders'", "-orders-2'")), FLINK)
    session.wait(lambda: not orders.differences(), orders.differences)
    session.savepoint(tmp_path)
    assert engine.value(f"SELECT sum(n) FROM {sums}") == "3"


@of_postgres
def test_more_columns_in_the_key_and_a_truncate(orders, session, engine):
    engine.query(f"DROP TABLE {orders.table} SYNC")
    engine.query(orders.recipe.statements("mirror")[1].replace("ORDER BY id", "ORDER BY (customer, id)"))
    *before, mirror, insert = orders.job()
    session.run([*before, mirror.replace("KEY (id)", "KEY (customer, id)"), insert], FLINK)
    orders.follow(session.wait)
    orders.recipe.query("TRUNCATE orders; INSERT INTO orders VALUES (7, 'Flo', 1)")
    session.wait(lambda: engine.count(f"{orders.table} FINAL") == 5)
    assert [row[:18] for row in orders.differences()] == ["only in the mirror"] * 4


@of_postgres
def test_without_the_full_replica_identity(orders, session):
    """With the sink print, which shows that the source is at fault."""
    orders.recipe.query(
        "ALTER TABLE orders REPLICA IDENTITY DEFAULT; "
        "UPDATE orders SET customer = (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 400) n) WHERE id = 1"
    )
    for mode, words in ("all", "REPLICA IDENTITY"), ("upsert", "__debezium_unavailable_value"):
        *before, mirror, insert = orders.job(None, ("'slot.name'", f"'changelog-mode' = '{mode}', 'slot.name'"))
        mirror = mirror.split("WITH")[0] + with_options({"connector": "print"})
        session.run([*before, mirror, insert], FLINK)

        def update(words=words):
            orders.recipe.query("UPDATE orders SET amount = amount + 1 WHERE id = 1")
            return words in session.log() and ("-- the job has failed" in session.log()) == (words[0] == "R")

        until(update, session.log, 200, 2)
        session.cancel()
        orders.recipe.drop_slots()


def test_debezium_and_connect(orders, broker, worker):
    orders.recipe.uses(broker)
    worker.create(*orders.recipe.connector(orders.recipe.source.name))
    worker.create(*orders.recipe.connector("sink"))
    orders.follow(functools.partial(await_connectors, worker))


@pytest.mark.parametrize("orders", ["mysql"], indirect=True)
def test_debeziums_topic_and_flink(orders, broker, worker, kafka_flink):
    orders.recipe.uses(broker)
    name, source = orders.recipe.connector("mysql")
    worker.create(name, {**source, "decimal.handling.mode": "string"})
    await_connectors(worker, lambda: list(broker.folder.glob(f"log/{orders.engine.database}.*.orders-0")))
    kafka_flink.run(orders.job("from_topic"), FLINK)
    try:
        orders.follow(functools.partial(kafka_flink.until, pause=1))
    finally:
        kafka_flink.cancel()
