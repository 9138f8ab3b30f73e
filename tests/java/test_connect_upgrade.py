# SPDX-License-Identifier: Apache-2.0
"""Today's Connect sink and chxad continue at the offsets that the released ones have stored."""

import importlib.util

import pytest

import servers
from conftest import run
from connect_driver import BY_N, Connect, connect  # noqa: F401
from rest import Client


@pytest.fixture
def released():
    """The module of the tier upgrade, whose folder cannot be on the path: it has a conftest of its own."""
    spec = importlib.util.spec_from_file_location("released", servers.ROOT / "tests" / "upgrade" / "released.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.big
@pytest.mark.parametrize(
    ("revision", "version", "left_open"),
    [
        ("7a0c8d8", "0.1.0", 1),
        ("7470137", "0.2.0", 0),
        ("78173cc", "0.3.0", 0),
        ("b05027a", "0.4.0", 0),
        ("c4d4f8c", "0.5.0", 0),
        ("6897112c", "0.6.0", 0),
        ("13e12d9e", "0.7.0", 0),
        ("e5b44660", "0.8.0", 0),
        ("9bb90780", "0.9.0", 0),
    ],
)
def test_released_offsets(revision, version, left_open, engine, start_node, connect, released):
    """0.2.0 has not begun a transaction for ten small records when it crashes."""
    java = released.checkout(revision) / "client" / "java"
    jar = java / "connect" / "target" / f"kafka-connect-chxa-{version}.jar"
    if not jar.exists():
        run(["mvn", "-B", "-q", "package", "-pl", "connect", "-am"], cwd=java)
    table = engine.make("t", "n Int64", BY_N)
    records = [{"n": n} for n in range(30)]

    old, node = Connect(jar, engine.database), start_node(engine, "sqlite", kind=released.kind(revision))
    old.append(records[:10])
    task = old.start(node, {"sink.commit.interval.ms": 3_600_000})
    task.send("poll", records=100)
    task.send("commit")
    old.append(records[10:20])
    task.send("poll", records=100)
    old.crash()
    assert engine.count(table) == 10
    assert len(Client(node.url).list(unfinished=1).ok()["transactions"]) == left_open
    node.stop()

    node = start_node(engine, "sqlite")
    assert not connect.load(node, records)  # its group has no offsets
    assert engine.rows(f"SELECT n FROM {table} ORDER BY n") == [[str(n)] for n in range(30)]
    assert not Client(node.url).list(unfinished=1).ok()["transactions"]
