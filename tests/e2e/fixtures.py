# SPDX-License-Identifier: Apache-2.0
"""Servers for the tests of e2e/, fault/ and java/: each folder's conftest.py takes all of this.

ClickHouse and ZooKeeper start once, when the first test wants them, and are shared. chxad starts anew
for each test, with a store of its own (a file, or a path in ZooKeeper) and a database of its own in
ClickHouse, so that a test sees nothing of the others and every test also starts and stops the server.
"""
import faulthandler
import itertools
import os
import signal
import sys
import time

import pytest

import pairs
import servers
import versions
from rest import Client
from shards import shards, start_shards  # noqa: F401
from tables import Engine

ENGINES = ("18.16", "26.7")
STORES = ("sqlite", "zookeeper")
TEST_SECONDS = 180

_numbers = itertools.count(1)


class TestTooSlow(Exception):
    pass


def pytest_configure():
    """A run that is told to end (by its time limit, say) stops its servers and removes its folders."""

    def terminated(*_):
        raise KeyboardInterrupt("SIGTERM")

    signal.signal(signal.SIGTERM, terminated)


def pytest_collection_modifyitems(config, items):
    config.hook.pytest_deselected(items=[item for item in items if not versions.is_wanted(item)])
    items[:] = [item for item in items if versions.is_wanted(item)]
    pairs.pytest_collection_modifyitems(config, items)


@pytest.fixture(autouse=True)
def time_limit(request):
    """No test hangs the run: past its limit it fails where it stands."""
    seconds = 800 if request.node.get_closest_marker("big") else TEST_SECONDS

    def too_slow(*_):
        faulthandler.dump_traceback(file=sys.__stderr__)
        raise TestTooSlow(f"not done after {seconds} s")

    before = signal.signal(signal.SIGALRM, too_slow)
    signal.alarm(seconds)
    yield
    signal.alarm(0)
    signal.signal(signal.SIGALRM, before)


def renew_time_limit():
    """For a test of hundreds of cases, whose time depends on the machine: each case has the limit of a test."""
    signal.alarm(TEST_SECONDS)


@pytest.fixture(scope="session")
def folder():
    folder = servers.Folder("chxa-e2e-")
    yield folder.path
    folder.remove()


class Lab:
    """Starts each server when it is first asked for."""

    def __init__(self, folder):
        self.folder = folder
        self.running = {}

    def _once(self, name, make):
        if name not in self.running:
            self.running[name] = make().start()
        server = self.running[name]
        assert server.process.poll() is None, f"{name} died:\n{server.log_tail()}"
        return server

    @property
    def zookeeper(self):
        return self._once("zookeeper", lambda: servers.ZooKeeper(self.folder / "zookeeper"))

    def clickhouse(self, engine, replica="r1"):
        kind = servers.ClickHouse18 if engine == "18.16" else servers.ClickHouse26
        return self._once(f"{engine} {replica}", lambda: kind(self.folder / f"{kind.name}-{replica}", self.zookeeper, replica))

    def stop(self):
        for server in reversed(list(self.running.values())):
            server.stop()


@pytest.fixture(scope="session")
def lab(folder):
    lab = Lab(folder)
    yield lab
    lab.stop()


@pytest.fixture(params=ENGINES)
def engine_name(request):
    return request.param


@pytest.fixture(params=STORES)
def store_name(request):
    return request.param


@pytest.fixture
def sqlite():
    """For tests whose subject the store does not see: from fixtures import sqlite as store_name."""
    return "sqlite"


@pytest.fixture
def store_of_engine(engine_name):
    """The same, with both stores, each with one engine."""
    return {"18.16": "zookeeper", "26.7": "sqlite"}[engine_name]


def store_uri(store_name, lab, folder):
    """A store of the folder's own."""
    if store_name == "sqlite":
        return f"sqlite:{folder}/chxa.db"
    return f"zookeeper:{lab.zookeeper.address}/{folder.name}-{os.getpid()}"


@pytest.fixture
def home(folder):
    """An empty folder."""
    home = folder / f"home-{next(_numbers)}"
    home.mkdir()
    return home


@pytest.fixture
def store(store_name, lab, home):
    return store_uri(store_name, lab, home)


@pytest.fixture
def engine(lab, engine_name):
    """The ClickHouse under test, with a database of its own (engine.database), dropped at the end."""
    engine = Engine(lab.clickhouse(engine_name), f"db{next(_numbers)}")
    # No chxad runs between two tests: what another test's nodes left held is nobody's.
    engine.clean_staged()
    engine.create()
    yield engine
    engine.drop()


@pytest.fixture
def table(engine, request):
    """Its file's COLUMNS and DEFINITION."""
    return engine.make("t", request.module.COLUMNS, request.module.DEFINITION)


@pytest.fixture
def only_18(engine_name):
    if engine_name != "18.16":
        pytest.skip("18.16 only")


@pytest.fixture
def only_26(engine_name):
    if engine_name != "26.7":
        pytest.skip("26.7 only")


@pytest.fixture
def start_node(lab, home):
    """start_node(engine, store_name, name="n1", **options): starts chxad; all are stopped at the end.

    Nodes with the same `group` share a store.
    """
    started = []

    def start(engine, store_name, name="n1", group=0, kind=servers.Chxad, **options):
        shared = home / f"{home.name}-{group}"
        shared.mkdir(exist_ok=True)
        server = kind(shared / name, name, store_uri(store_name, lab, shared), getattr(engine, "server", engine), options)
        started.append(server)
        return server.start()

    yield start
    for server in reversed(started):
        status = server.stop()
        assert status == 0, f"{server.name} ended with {status} on SIGTERM:\n{server.log_tail(40)}"
        assert "ERROR: AddressSanitizer" not in server.log_tail(1000), server.log_tail(60)


@pytest.fixture
def start_pair(lab, start_node):
    """start_pair(engine_name, **options): n1 and n2 on one ZooKeeper, each with a ClickHouse of its own: (engines, nodes).

    n1's is of that version, n2's always 18.16; both have a clean staging area and an empty database.
    """
    started = []

    def start(engine_name="18.16", **options):
        other = "r2" if engine_name == "18.16" else "r1"
        engines = [Engine(lab.clickhouse(engine_name), "pair1"), Engine(lab.clickhouse("18.16", other), "pair2")]
        for engine in engines:
            engine.clean_staged()
            engine.create()
        nodes = [start_node(engine, "zookeeper", name, **options) for engine, name in zip(engines, ("n1", "n2"))]
        started.append((engines, nodes))
        return engines, nodes

    yield start
    for engines, nodes in started:
        for node in nodes:
            node.stop()
        for engine in engines:
            engine.clean_staged()
            engine.drop()


@pytest.fixture
def node(engine, store_name, start_node):
    """chxad on the engine and store under test."""
    return start_node(engine, store_name)


@pytest.fixture
def lonely(home, store):
    """chxad whose ClickHouse is not there: alive, and not ready."""

    class Nothing:
        url = f"http://127.0.0.1:{servers.free_port()}"

    node = servers.Chxad(home, "n1", store, Nothing)
    node.address = f"127.0.0.1:{servers.free_port()}"
    node.spawn()
    try:
        deadline = time.monotonic() + 10
        while True:
            try:
                Client(node.url).request("GET", "/healthz").ok()
                break
            except OSError:
                assert time.monotonic() < deadline, node.log_tail(20)
                time.sleep(0.05)
        yield node
    finally:
        node.kill()


@pytest.fixture
def client(node):
    return Client(node.url)


@pytest.fixture
def xid(request):
    return f"e2e:{next(_numbers)}"


def pytest_runtest_logreport(report):
    """Names a failure at once: the report comes only when the whole tier has ended."""
    if report.failed and "PYTEST_XDIST_WORKER" not in os.environ:
        print(f"\n-- {report.nodeid} has failed", flush=True)


@pytest.hookimpl(tryfirst=True, hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """A failed test shows the end of chxad's log."""
    outcome = yield
    report = outcome.get_result()
    if report.failed and call.when == "call":
        for name, value in item.funcargs.items():
            if isinstance(value, servers.Chxad):
                report.sections.append((f"log of chxad ({name})", value.log_tail(40)))
