# SPDX-License-Identifier: Apache-2.0
"""What the tests of client/python share. The package and its libraries are imported into the test's own process."""
import importlib
import multiprocessing
import os
import sys
import threading

import pytest

from clients import install
from proxies import Relay
from rest import split_url
from servers import ROOT

PACKAGE = ROOT / "client" / "python"
sys.path.append(str(PACKAGE))
chxa = importlib.import_module("chxa")
PIP_OPTIONS = ["install", "--quiet", "--disable-pip-version-check", "--no-compile", "-r", "requirements.txt"]


def environment():
    """The virtual environment with clickhouse-connect, pandas, Polars, pyarrow and aiohttp."""
    return install("python_package", [sys.executable, "-m", "venv", "venv"], ["venv/bin/pip", *PIP_OPTIONS]) / "venv"


def library(name):
    """CHXA_CLICKHOUSE_CONNECT=oldest or newest chooses that version of clickhouse-connect."""
    folders = [next(environment().glob("lib/*/site-packages"))]
    if end := os.environ.get("CHXA_CLICKHOUSE_CONNECT"):
        pip = [environment() / "bin" / "pip", *PIP_OPTIONS, "--no-deps", "--target", "lib"]
        folders.append(install(f"python_package_{end}", pip) / "lib")
    sys.path[:0] = [str(folder) for folder in reversed(folders) if str(folder) not in sys.path]
    return importlib.import_module(name)


@pytest.fixture
def engine_name():
    """clickhouse-connect cannot connect to 18.16."""
    return "26.7"


@pytest.fixture
def store_name():
    return "sqlite"


def connect(url, engine, **options):
    for name in ("pandas", "pyarrow"):
        library(name)
    return library("clickhouse_connect").get_client(dsn=url, database=engine.database, **options)


class Shop:
    """Two tables, and a load that gives both the same numbers: one from pandas, one from Arrow."""

    def __init__(self, engine, node):
        self.engine = engine
        for name in ("orders", "lines"):
            engine.make(name, "n UInt64, text String", "ENGINE = MergeTree ORDER BY n")
        self.client = connect(node.url, engine)

    @staticmethod
    def frame(numbers):
        return library("pandas").DataFrame({"n": list(numbers), "text": [f"row {n}" for n in numbers]})

    def write(self, txn, numbers):
        txn.insert_df("orders", self.frame(numbers))
        txn.insert_arrow("lines", library("pyarrow").Table.from_pandas(self.frame(numbers)))

    def load(self, name, numbers, client=None, **options):
        with chxa.transaction(client or self.client, name, **options) as txn:
            self.write(txn, numbers)
        return txn

    def column(self, name):
        rows = self.engine.rows(f"SELECT n, text FROM {self.engine.table(name)} ORDER BY n")
        assert all(text == f"row {n}" for n, text in rows)
        return [int(n) for n, _ in rows]

    def numbers(self):
        orders = self.column("orders")
        assert orders == self.column("lines")
        return orders


@pytest.fixture
def shop(engine, node):
    return Shop(engine, node)


class Tap(Relay):
    """Before a node. At the place that `arm` names, it calls a function and cuts the connection.

    There are two places for each piece of a request or an answer: before it is passed on, and after.
    """

    def __init__(self, node):
        self.lock = threading.Lock()
        self.arm(None)
        self.sent = b""
        super().__init__(split_url(node.url))

    def arm(self, place, action=lambda: None):
        with self.lock:
            self.place, self.action, self.seen, self.fired = place, action, 0, False

    def passed(self, way, data, source, to):
        self.sent += data if way == "up" else b""
        return self.goes_on() and super().passed(way, data, source, to) and self.goes_on()

    def goes_on(self):
        with self.lock:
            self.seen += 1
            if self.seen - 1 != self.place:
                return True
            self.fired = True
            self.action()
            return False


@pytest.fixture
def tap(node):
    tap = Tap(node)
    yield tap
    tap.close()


def run_and_kill(tap, place, client, script):
    """Runs script() in a process of its own, which gets SIGKILL at that place. False: it came to its end first."""
    client.close_connections()
    context = multiprocessing.get_context("fork")
    go = context.Event()
    process = context.Process(target=lambda: go.wait() and script())
    process.start()
    tap.arm(place, process.kill)
    go.set()
    process.join(60)
    assert process.exitcode in (0, -9)
    tap.arm(None)
    return process.exitcode != 0
