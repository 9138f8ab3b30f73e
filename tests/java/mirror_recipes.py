# SPDX-License-Identifier: Apache-2.0
"""The statements of deploy/docs/mirror.md with a test's addresses, and the servers that the tier cdc shares."""

import re
import shutil

import pytest

import servers
from conftest import NEWEST, OLDEST, resolve
from connect_worker import DistributedWorker
from flink_sessions import Session
from manual_pages import blocks
from rest import until
from source_servers import MySql, Postgres

SQL = "mirror mysql postgres from_mysql from_postgres job from_topic compare truncate".split()
CONNECTORS = "mysql postgres sink".split()


class Recipe:
    """For one source. Creates the page's table there, in a database that is named like the test's in ClickHouse."""

    def __init__(self, source, database, nodes):
        self.source, self.database = source, database
        self.addresses = {"3306": source.port, "5432": source.port}
        self.addresses["http://127.0.0.1:8124"] = ",".join(node.url for node in nodes)
        self.addresses["/var/lib/flink"] = nodes[0].folder / "flink"
        if source.name == "postgres":
            source.query(f"CREATE DATABASE {database}")
            self.query(self.sql("postgres"))
        else:
            source.query(self.sql("mysql"))

    def _block(self, kind, names, name):
        block = dict(zip(names, blocks("mirror.md", kind, self.database), strict=True))[name]
        return re.sub("|".join(self.addresses), lambda found: str(self.addresses[found[0]]), block)

    def sql(self, name):
        return self._block("sql", SQL, name)

    def statements(self, name):
        return [statement.strip() for statement in self.sql(name).split(";\n") if statement.strip()]

    def connector(self, name):
        """Its name and its configuration."""
        config = dict(line.split("=", 1) for line in self._block("properties", CONNECTORS, name).splitlines())
        if name == "sink" and self.source.name == "postgres":
            config["topics"] = f"{self.database}.public.orders"
        return config.pop("name"), config

    def uses(self, broker):
        self.addresses["127.0.0.1:9092"] = broker.address

    def query(self, statement):
        return self.source.query(statement, self.database)

    def drop_slots(self):
        """PostgreSQL has only ten."""

        def drop():
            slots = f"FROM pg_replication_slots WHERE database = '{self.database}'"
            self.query(f"SELECT pg_drop_replication_slot(slot_name) {slots} AND NOT active")
            return self.query(f"SELECT count(*) {slots}") == "0\n"

        until(drop, "a slot is still in use", pause=0.5)


class RestartingSession(Session):
    """Each run kills it, and most of a start is the loading of classes."""

    java = [*Session.java, "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"]


def shared_source(kind):
    folder = servers.Folder(f"chxa-{kind.name}-")
    server = kind(folder.path).start()
    yield server
    server.stop()
    folder.remove()


@pytest.fixture(scope="module")
def mysql():
    yield from shared_source(MySql)


@pytest.fixture(scope="module")
def postgres():
    yield from shared_source(Postgres)


@pytest.fixture(scope="module")
def cdc_flink(jars, folder):
    session = RestartingSession(folder / "flink-cdc", OLDEST, jars["flink"], resolve("flink_cdc.xml", "flink-cdc"))
    yield session
    session.kill()


@pytest.fixture(scope="module")
def kafka_flink(jars, folder):
    """The example's jar has Flink's connector for Kafka."""
    session = RestartingSession(folder / "flink-kafka", NEWEST, jars["flink"], jars["pipeline"])
    yield session
    session.kill()


@pytest.fixture(scope="module")
def shared_worker(request, folder, broker, jars):
    name = f"worker-{request.module.__name__}"
    worker = DistributedWorker(folder / name, broker, jars["connect"], name)
    (worker.plugins / "debezium").mkdir()
    for jar in resolve("connect_cdc.xml", "debezium").split(":"):
        shutil.copy(jar, worker.plugins / "debezium")
    yield worker.start()
    worker.kill()


@pytest.fixture
def worker(shared_worker):
    yield shared_worker
    for name in shared_worker.ok("GET", "/connectors"):
        shared_worker.ok("DELETE", f"/connectors/{name}")


def await_connectors(worker, condition, told=str):
    """As rest.until, but it does not wait for a task that has failed."""

    def check():
        status, connectors = worker.rest("GET", "/connectors?expand=status")
        for connector in connectors.values() if status == 200 else ():
            for task in connector["status"]["tasks"]:
                assert task["state"] != "FAILED", re.sub(r"(?m)^\t.*\n", "", task["trace"])
        return condition()

    return until(check, lambda: f"{told()}\n{worker.log_tail()}", 300, 1)
