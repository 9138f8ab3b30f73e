# SPDX-License-Identifier: Apache-2.0
"""What a reload costs ClickHouse and its ZooKeeper. A check that adds a statement must show here."""

import re
import time
import types

import pytest

from days import begin, held
from deleting import PLAIN, REPLICATED, client, eraser, month, mutations, reload, reloaded  # noqa: F401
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


@pytest.mark.sample(1)
@pytest.mark.parametrize("kind, n_statements", [(REPLICATED, 29), (PLAIN, 26)])
def test_the_statements_of_a_small_reload(engine, eraser, start_node, kind, n_statements):
    """The cheapest run counts, because a merge may meet the others."""
    table, recorder = month(engine, kind=kind), Unhurried(engine)
    node = start_node(types.SimpleNamespace(url=recorder.url, account=engine.server.account), "sqlite", kind=Skipping)
    client = eraser.client(node)
    time.sleep(0.1)  # a younger definition file proves nothing
    node.stop_clock()
    runs = []
    for run in range(1, 6):
        client.commit(reload(client, table, run)).ok()
        runs.append(recorder.take())
    sent = min(runs, key=len)
    assert len(sent) == n_statements, "\n".join(sent)
    assert held(engine, table) == reloaded(5)


def test_a_large_delete_reads_only_the_columns_of_its_condition(engine, client):
    def selected():
        return int(engine.value("SELECT value FROM system.events WHERE event = 'SelectedBytes'"))

    table = engine.make("t", "day UInt8, text String", "ENGINE = MergeTree ORDER BY day")
    engine.query(f"INSERT INTO {table} SELECT 1, repeat('x', 100) FROM numbers(500000)")
    before, xid = selected(), begin(client)
    client.write(xid, f"DELETE FROM {table} WHERE day = 1").ok()
    client.commit(xid).ok()
    assert selected() - before < 15_000_000  # of 50
    assert engine.count(table) == 0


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
