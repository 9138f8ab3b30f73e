# SPDX-License-Identifier: Apache-2.0
"""Who may overwrite, and which servers and tables cannot be overwritten."""

import pytest

import servers
from callers import user
from days import COLUMNS, LAYOUT, begin, held, insert, make, old, rows, staged
from rest import Client
from tables import Engine

BASIC = ["SELECT, INSERT ON *.*"]
NODE = [*BASIC, "ALL ON chxa.*", "ALL ON chxa_s_*.*", "TABLE ENGINE ON *"]


@pytest.fixture
def guarded(lab, home):
    """A server of its own, which drops no partition of more than 5000 bytes."""
    server = servers.clickhouse("25.8", home / "clickhouse", lab.zookeeper, ordinary=False)
    server.settings += "<max_partition_size_to_drop>5000</max_partition_size_to_drop>"
    server.users = (
        user("ann", BASIC)
        + user("bob", [*BASIC, "ALTER DELETE ON db.t", "ALTER DELETE ON db.other"])
        + user("node", [*NODE, "ALTER DELETE ON db.t", "ALTER DELETE ON db.copy"])
    )
    engine = Engine(server.start(), "db")
    engine.create()
    yield engine
    server.kill()


@pytest.mark.slow
def test_rights_and_limits(guarded, start_node):
    node = start_node(guarded, "sqlite", clickhouse_user="node")
    ann, bob = (Client(node.url, headers={"X-ClickHouse-User": name}) for name in ("ann", "bob"))
    table, copy, other = (make(guarded, name) for name in ("t", "copy", "other"))
    guarded.query(f"CREATE MATERIALIZED VIEW db.v TO {copy} AS SELECT * FROM {table}")
    for client, into, views, grant in (
        (ann, table, "skip", "`db`.`t` TO `ann`"),
        (bob, table, "overwrite", "`db`.`copy` TO `bob`"),
        (bob, other, None, "`db`.`other` TO `node`"),
    ):
        answer = client.write(begin(client), insert(into), rows(1, 1), overwrite="1", views=views)
        assert answer.fails("ACCESS_DENIED").error["message"].endswith(f"GRANT ALTER DELETE ON {grant}")
    bob.commit(staged(bob, table, "1", rows(1, 1), views="apply")).ok()
    assert held(guarded, table) == {(1, 1): 3, **old(2, 3)}

    guarded.query(f"INSERT INTO {table} SELECT 2, 9, rand64() FROM numbers(2000)")
    xid = staged(bob, table, "2,3", rows(2, 3), views="skip")
    assert "max_partition_size_to_drop" in bob.commit(xid).fails("BLOCKED").error["message"]
    bob.rollback(xid).ok()
    assert held(guarded, table) == {(1, 1): 3, (2, 9): 2000, **old(2, 3)}

    guarded.query("CREATE DATABASE shared ENGINE = Replicated('/shared', 's1', 'r1')")
    guarded.query(f"CREATE TABLE shared.t ({COLUMNS}) ENGINE = MergeTree {LAYOUT}")
    guarded.make("void", COLUMNS, "ENGINE = Null")
    guarded.query(f"CREATE MATERIALIZED VIEW db.w TO {copy} AS SELECT * FROM db.void")
    own = Client(node.url, headers={"X-ClickHouse-User": "node"})
    for into, value, views in (("shared.t", "1", None), ("db.void", "1", "apply"), ("db.void", "written", "overwrite")):
        own.write(begin(own), insert(into), overwrite=value, views=views).fails("TARGET_UNSUPPORTED")
    xid = staged(own, "db.void", "1,3", rows(3, 1), views="overwrite")
    own.commit(xid).fails("OUTSIDE_OVERWRITE")  # the rows from db.t would go
    own.rollback(xid).ok()
    guarded.query("DROP TABLE db.v")
    own.commit(staged(own, "db.void", "1,3", rows(3, 1), views="overwrite")).ok()
    assert held(guarded, copy) == {(1, 3): 3, (2, 9): 2000, **old(2)}
    node.stop()


@pytest.mark.slow
def test_the_oldest_clickhouse(engine, client, only_18):
    table = engine.make("t", COLUMNS, f"ENGINE = MergeTree {LAYOUT}")
    client.write(begin(client), insert(table), rows(1, 1), overwrite="1").fails("TARGET_UNSUPPORTED")
