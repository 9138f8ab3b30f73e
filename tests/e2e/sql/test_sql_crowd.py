# SPDX-License-Identifier: Apache-2.0
"""Many sessions beside a slow ClickHouse: chxad's own queries leave room for their INSERTs."""

import collections
import contextlib
import time

import pytest

from proxies import Relay
from rest import at_once, split_url
from sql_session import Session, insert, keys

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY k"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


class SlowServer(Relay):
    """Delays each request, and counts those that touch a session or ask for progress."""

    seconds = 0

    def __init__(self, target):
        self.counts = collections.Counter()
        super().__init__(target)

    def passed(self, way, data, source, to):
        if way == "up" and data.startswith(b"POST "):
            time.sleep(self.seconds)
        if way == "up":
            self.counts["touches"] += data.endswith(b"SELECT 1") and b"session_id=" in data
            self.counts["polls"] += b"total_rows_approx" in data
        return super().passed(way, data, source, to)


@pytest.mark.parametrize("n_clients, seconds", [(40, 0.2), pytest.param(200, 0.5, marks=pytest.mark.slow)])
def test_all_clients_proceed(engine, start_node, table, n_clients, seconds):
    """The node knows no rights yet. Behind 200 clients, its question about them waits longer than its time-out."""
    with contextlib.closing(SlowServer(split_url(engine.server.url))) as server:
        node = start_node(engine, "sqlite", clickhouse=server.url, clickhouse_connections_max=8)
        server.seconds = seconds

        def script(key):
            statement = insert(table, key) if key % 4 else f"INSERT INTO {table} SELECT {key}"
            # 200 clients cause some 3000 requests, which the delay alone stretches to three minutes.
            Session(node, timeout=400).begin().run(statement, "COMMIT")

        begun = time.monotonic()
        at_once(n_clients, script)
        took = time.monotonic() - begun
        print(f"{took:.0f} s, {dict(server.counts)}")
        node.stop()
    assert keys(engine, table) == [*range(n_clients)]
    # BEGIN and COMMIT touch the session, and so does a waiting statement every 20 seconds.
    assert n_clients <= server.counts["touches"] <= n_clients * (4 + took / 20), server.counts
    assert server.counts["polls"] <= 6 * (took + 1), "only a running statement has progress"
