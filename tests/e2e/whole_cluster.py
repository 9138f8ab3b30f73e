# SPDX-License-Identifier: Apache-2.0
"""Two shards of two replicas as an operator has them: whole servers with a DDL queue and a folder for backups, users
that SQL has made, and nodes whose account has only the documented grants."""

import pytest

import servers
import versions
from rest import Client, until
from shards import ClickHouses, Shards

BOSS = "<boss><password/><networks><ip>127.0.0.1</ip></networks><access_management>1</access_management></boss>"
SETTINGS = "<distributed_ddl><path>/ddl</path></distributed_ddl><backups><allowed_path>{}</allowed_path></backups>"
ANN = {"X-ClickHouse-User": "ann"}

pytestmark = [
    pytest.mark.parametrize("engine_name", ["26.7"]),
    pytest.mark.versions,
    pytest.mark.skipif(versions.CHOSEN != "25.8", reason="needs the whole server 25.8"),
]


def as_boss(cluster, *statements):
    for server in cluster.servers:
        for statement in statements:
            server.query(statement, settings={"user": "boss"})


@pytest.fixture
def cluster(lab, home, engine_name):
    """The nodes log in as `node`, and the clients as `ann`."""
    if "whole cluster" not in lab.running:
        own = {"users": BOSS, "settings": SETTINGS.format(lab.folder)}
        lab.running["whole cluster"] = ClickHouses(lab.folder / "whole", lab.zookeeper, engine_name, 2, 2, **own)
    made = Shards(lab.running["whole cluster"].start(), home, f"zookeeper:{lab.zookeeper.address}/{home.name}")
    grants = [f"{grant} TO node" for grant in servers.documented_grants()]
    as_boss(made, "CREATE USER OR REPLACE node IDENTIFIED BY 'old'", *grants)
    as_boss(made, "CREATE USER OR REPLACE ann", "GRANT SELECT, INSERT ON *.* TO ann")
    (home / "password").write_text("old")
    login = {"clickhouse_user": "node", "clickhouse_password_file": home / "password"}
    yield made.start_nodes(connect=lambda url: Client(url, headers=ANN), session_timeout_ms=10000, **login)
    for node in made.nodes:
        print(f"---- log of {node.node}\n{node.log_tail(30)}")  # pytest shows it if the test has failed
    made.close()


def rows(keys):
    return "".join(f"{key}\n" for key in keys).encode()


def holds(cluster, name, keys_by_server):
    """Waits until each server's table has exactly these keys."""

    def read():
        found = cluster.query_all(f"SELECT k FROM {{db}}.{name} ORDER BY k")
        return [[int(key) for key in keys.split()] for keys in found]

    until(lambda: read() == keys_by_server, read, seconds=60)


def by_shard(keys):
    even, odd = ([key for key in keys if key % 2 == rest] for rest in (0, 1))
    return [even, even, odd, odd]
