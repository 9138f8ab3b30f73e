# SPDX-License-Identifier: Apache-2.0
"""`chxa load` says why it waits, also into a pipe, and a signal ends each wait before the commit."""

import contextlib
import signal
import subprocess

import pytest

from callers import PLAIN
from meddling_proxy import Proxy
from rest import Client, split_url, until
from tool import Tool

INTERRUPTED = 130
pytestmark = [pytest.mark.parametrize("engine_name", ["25.8"]), pytest.mark.parametrize("store_name", ["sqlite"])]


@pytest.fixture
def load(engine, home):
    table, file = engine.make("t", "k UInt64", PLAIN), home / "day.csv"
    file.write_text("1\n2\n")
    return "load", "--table", table, file


@contextlib.contextmanager
def running(url, *words):
    with Tool(url).start(*words, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def terminate(process):
    process.send_signal(signal.SIGTERM)
    assert process.wait(60) == INTERRUPTED
    return process.stderr.read()


def test_the_node_is_down(engine, node, load):
    node.stop()
    with running(node.url, *load) as process:
        assert "waiting: UNREACHABLE" in process.stderr.readline()
        assert "nothing was loaded" in terminate(process)


def test_the_store_is_full(engine, store_name, start_node, load):
    node = start_node(engine, store_name, store_bytes_max="50kB")
    client = Client(node.url)
    for number in range(25):
        if client.begin(f"fill-{number}", meta="x" * 10_000).status != 201:
            break
        client.commit(f"fill-{number}").ok()
    node.stop()
    node.start()
    until(lambda: client.metrics("store_bytes"))
    for xid in "load:day", "load:day.csv:123", "load:0123456789abcdef":
        client.begin(xid).fails("BUSY")
    with running(node.url, *load, "--txn", "day") as process:
        assert "store_bytes_max" in process.stderr.readline()
        assert "nothing was loaded" in terminate(process)
    assert "committed, 2 rows" in Tool(node.url)(*load).out
    assert engine.count(engine.table("t")) == 2


@pytest.mark.sample(2)
@pytest.mark.parametrize("request_", ["/v1/target", "/writes", "/prepare", "/commit"])
def test_the_node_is_silent(engine, node, client, load, request_):
    """The node does not get that request until the tool has reacted to the signal."""
    is_commit = request_ == "/commit"

    def signal_and_wait():
        until(lambda: started)[0].send_signal(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            started[0].wait(3 if is_commit else 60)

    started = []
    proxy = Proxy(split_url(node.url)[1], request_.encode(), signal_and_wait)
    node.stop()
    node.options["advertise"] = proxy.url
    node.start()
    # With --meta, the first request for the target comes after the begin.
    with contextlib.closing(proxy), running(proxy.url, *load, "--txn", "day", "--meta", "{}") as process:
        started.append(process)
        assert ("too late to stop" if is_commit else "is rolled back") in process.stderr.read()
        assert process.wait() == (0 if is_commit else INTERRUPTED)
    assert client.get("day")["state"] == ("Committed" if is_commit else "Aborted")
    assert engine.count(engine.table("t")) == (2 if is_commit else 0)


def test_a_killed_load_blocks_no_rerun(engine, node, client, home):
    """The tool is killed just before its commit, which never arrives."""
    kind = f"ENGINE = ReplicatedMergeTree('/killed/{engine.database}', 'r1') ORDER BY k"
    table, file = engine.make("t", "k UInt64", kind), home / "day.csv"
    file.write_text("1\n2\n")
    words, started = ("load", "--table", table, file), []

    def kill():
        until(lambda: started)[0].kill()
        node.stop()

    proxy = Proxy(split_url(node.url)[1], b"/commit", kill)
    node.stop()
    node.options["advertise"] = proxy.url
    node.start()
    with contextlib.closing(proxy), running(proxy.url, *words) as process:
        started.append(process)
        assert process.wait(60) == -signal.SIGKILL
        until(lambda: node.process is None or node.process.poll() is not None)
    del node.options["advertise"]
    node.start()
    assert engine.count(table) == 0 and "committed, 2 rows" in Tool(node.url)(*words).out
    assert "skipped" in Tool(node.url)(*words).err and engine.count(table) == 2


def test_a_signal_ends_the_wait_for_fewer_parts(engine, node, load):
    table = engine.table("t")
    engine.query(f"ALTER TABLE {table} MODIFY SETTING parts_to_throw_insert = 1")
    engine.query(f"INSERT INTO {table} VALUES (0)")
    with running(node.url, *load) as process:
        assert "waiting: BUSY" in process.stderr.readline()
        assert "is rolled back" in terminate(process)
    assert engine.count(table) == 1
