# SPDX-License-Identifier: Apache-2.0
"""An overwrite on a replica whose ClickHouse reads from a member of ZooKeeper that lags."""

import pytest

import servers
from days import COLUMNS, LAYOUT, held, insert, make, rows, staged
from like_keeper import CREATE, DELETE, MULTI, SET, SYNC
from proxies import Relay
from rest import Client
from tables import Engine


class Lagging(Relay):
    """While `lags`, ClickHouse finds no partition in ZooKeeper. Its next change or sync ends that."""

    lags = False

    @property
    def port(self):
        return self.listener.getsockname()[1]

    def passed(self, way, data, source, to):
        if way == "up" and int.from_bytes(data[8:12]) in (CREATE, DELETE, MULTI, SET, SYNC):
            self.lags = False
        if way == "up" and self.lags:
            data = data.replace(b"/block_numbers", b"/not_there_yet")
        return super().passed(way, data, source, to)


@pytest.fixture
def engine(lab, home, engine_name):
    member = Lagging(("127.0.0.1", lab.zookeeper.port))
    engine = Engine(servers.clickhouse(engine_name, home / "clickhouse", member, ordinary=False).start(), "dblagging")
    engine.create()
    yield engine
    engine.server.kill()
    member.close()


@pytest.mark.slow
@pytest.mark.versions
@pytest.mark.parametrize("engine_name", ["25.8", "26.12"])
def test_a_new_partition_of_another_replica_is_emptied(engine, start_node):
    client = Client(start_node(engine, "sqlite").url)
    for name, value in (("whole", "all"), ("named", "1,2")):
        table = make(engine, name, "ReplicatedMergeTree", days=())
        path = f"/days/{engine.name}/{engine.database}/{name}"
        other = engine.make(f"{name}2", COLUMNS, f"ENGINE = ReplicatedMergeTree('{path}', 'r2') {LAYOUT}")
        engine.query(f"SYSTEM STOP FETCHES {table}")
        engine.query(f"{insert(other)}\n{rows(0, 2).decode()}")
        xid = staged(client, table, value, rows(1, 1))
        client.prepare(xid).ok()
        engine.server.zookeeper.lags = True
        client.commit(xid).ok()
        engine.query(f"SYSTEM SYNC REPLICA {other}")
        assert held(engine, other) == {(1, 1): 3}
