# SPDX-License-Identifier: Apache-2.0
"""What the files of the tier spark share: one JVM, and a ClickHouse with ordinary users."""

import contextlib
import itertools
import os

import pytest

import servers
import spark_session
from callers import user
from rest import Client
from tables import Engine

PASSWORD = "Tr0ub4dor-and-3"
LOGIN = {"user": "loader", "password": PASSWORD}
USERS = (user("loader", ["SELECT, INSERT, ALTER DELETE ON *.*"]) + user("appender", ["INSERT ON *.*"])).replace(
    "<password/>", f"<password>{PASSWORD}</password>")
_numbers = itertools.count()


@pytest.fixture
def engine(lab, engine_name, home):
    def make():
        server = servers.clickhouse(engine_name, lab.folder / f"spark-{engine_name}", lab.zookeeper)
        server.users = USERS
        return server

    engine = Engine(lab._once(f"spark {engine_name}", make), home.name.replace("home-", "db"))
    engine.clean_staged()
    engine.create()
    yield engine
    engine.drop()


@pytest.fixture
def spark(jars, folder):
    """With settings of its own."""
    session = spark_session.start(jars["spark"], folder / "spark").newSession()
    yield session
    for query in session.streams.active:
        query.stop()


class Target:
    """A table with the columns n and s, unless it is given others."""

    def __init__(self, engine, node, name="t", columns="n Int64, s String", clauses="ORDER BY n"):
        self.engine, self.node, self.client = engine, node, Client(node.url)
        self.table = f"{engine.database}.{name}"
        self.options = {"url": node.url, "table": self.table, **LOGIN}
        engine.query(f"CREATE TABLE {self.table} ({columns}) ENGINE = MergeTree {clauses}",
                     settings={"enable_time_time64_type": 1})

    def save(self, rows, mode="append", **options):
        """An underscore in an option's name is a hyphen."""
        options = {name.replace("_", "-"): value for name, value in options.items()}
        rows.write.format("chxa").mode(mode).options(**{**self.options, **options}).save()

    def in_catalog(self, spark):
        """Its name in a new catalog."""
        catalog = f"ch{next(_numbers)}"
        spark.conf.set(f"spark.sql.catalog.{catalog}", "chxa.spark.ChxaCatalog")
        for name in ("url", *LOGIN):
            spark.conf.set(f"spark.sql.catalog.{catalog}.{name}", self.options[name])
        return f"{catalog}.{self.table}"

    def rows(self, columns="*"):
        return self.engine.rows(f"SELECT {columns} FROM {self.table} ORDER BY n")

    def open(self):
        return self.client.list(unfinished=1)["transactions"]

    def staged_rows(self):
        """Of all writes that the node has ever taken."""
        return self.client.metrics("write_rows_total")[0]

    def has_exactly(self, count):
        """Of spark_session.numbers, each once."""
        right = f"uniqExactIf(n, n < {count} AND s = concat('row ', toString(n)))"
        assert self.engine.rows(f"SELECT count(), {right} FROM {self.table}") == [[str(count)] * 2]


@pytest.fixture
def target(engine, node):
    """Nothing is left open at the end."""
    target = Target(engine, node)
    yield target
    assert target.open() == []


@contextlib.contextmanager
def fails(*phrases):
    try:
        yield
    except Exception as error:  # PySpark has many classes for what the JVM throws
        text = str(error)
    else:
        text = "it has succeeded"
    assert all(phrase in text for phrase in phrases) and PASSWORD not in text, f"{phrases}: {text[:3000]}"


@pytest.fixture
def forwarding(engine, store_name, start_node):
    """A node whose clients stay with the address that they were given."""
    return start_node(engine, store_name, forward="true")


def add_file(source, first, count=100):
    """For spark_session.stream_of, which takes the files by their times."""
    source.mkdir(exist_ok=True)
    path = source / f"{first}.txt"
    path.write_text("".join(f"{n}\n" for n in range(first, first + count)))
    os.utime(path, (10**9 + first,) * 2)
