# SPDX-License-Identifier: Apache-2.0
"""What a small reload costs ClickHouse and its ZooKeeper. A check that adds a statement must show here."""

import re
import time
import types

import pytest

from days import held
from deleting import client, eraser, month, mutations, reload, reloaded  # noqa: F401
from inbox_users import engine, node  # noqa: F401
from recorder import Recorder
from rest import until
from skipping import Skipping

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


class Unhurried(Recorder):
    """Holds each poll until its answer is yes, so that a busy machine changes no count."""

    def __init__(self, engine):
        self.engine = engine
        super().__init__(engine.server.http_port)

    def passed(self, way, data, source, to):
        if way == "up" and b"system.processes" in data:
            until(lambda: self.engine.count("system.processes WHERE query_id LIKE 'chxa:delete:%'") == 0)
        if way == "up" and (tag := re.search(rb"position\(command, 'chxa [^']*'\)", data)):
            until(lambda: self.engine.count(f"system.mutations WHERE is_done AND {tag[0].decode()} > 0"))
        return super().passed(way, data, source, to)


def test_the_statements_of_a_small_reload(engine, eraser, start_node):
    table, recorder = month(engine), Unhurried(engine)
    node = start_node(types.SimpleNamespace(url=recorder.url, account=engine.server.account), "sqlite", kind=Skipping)
    client = eraser.client(node)
    time.sleep(0.1)  # a younger definition file proves nothing
    node.stop_clock()
    for run in 1, 2, 3:
        recorder.take()
        client.commit(reload(client, table, run)).ok()
    sent = recorder.take()
    assert len(sent) == 31, "\n".join(sent)
    assert held(engine, table) == reloaded(3)


def test_finished_mutations_are_not_read_again(engine, client):
    def received():
        return int(engine.value("SELECT value FROM system.events WHERE event = 'ZooKeeperBytesReceived'"))

    table = month(engine)
    earlier = f"ALTER TABLE {table} DELETE IN PARTITION 9 WHERE toString(k) = '{'0' * 50_000}'"
    for left in reversed(range(100)):
        engine.query(f"{earlier} SETTINGS mutations_sync = {int(left == 0)}")
    assert mutations(engine) == 100
    before = received()
    client.commit(reload(client, table)).ok()
    print(size := received() - before, "bytes from ZooKeeper")
    assert size < 1_000_000
    assert held(engine, table) == reloaded()
