# SPDX-License-Identifier: Apache-2.0
"""A replicated table's description is kept, and yet the very next request notices each change."""

import pytest

import servers
from meddling_proxy import Proxy
from rest import Client, at_once, until
from tenants import fixture_tenants  # noqa: F401

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])

ROW = b"1\t2\n"
WARM = 3


class Kept:
    """Two replicas on one server. The node has written into `here` so often that it keeps its description."""

    def __init__(self, engine, node, zookeeper=""):
        self.engine, self.client = engine, Client(node.url)
        self.path = f"{zookeeper}/kept/{engine.server.folder.name}/{engine.database}"
        self.here, self.there = (
            engine.make(name, "k UInt32, v UInt32", f"ENGINE = ReplicatedMergeTree('{self.path}', '{name}') ORDER BY k")
            for name in ("here", "there")
        )
        for i in range(WARM):
            self.client.prepared(f"warm-{i}", self.here, ROW)
            self.client.commit(f"warm-{i}").ok()

    def write(self, xid, row=ROW):
        self.client.begin(xid).ok(201)
        return self.client.write(xid, f"INSERT INTO {self.here} FORMAT TSV", row)

    def delete_many_keys(self):
        """From now on, the node asks ZooKeeper for renames."""
        keys = tuple(range(9, 999))
        self.engine.query(f"ALTER TABLE {self.here} DELETE WHERE k IN {keys} SETTINGS mutations_sync = 2")
        self.client.prepared("after-delete", self.here, ROW)
        self.client.commit("after-delete").ok()

    def alter_there(self):
        self.engine.query(f"ALTER TABLE {self.there} MODIFY COLUMN v String SETTINGS alter_sync = 2")

    def rename_while_it_lags(self):
        self.engine.query(f"SYSTEM STOP REPLICATION QUEUES {self.here}")
        self.engine.query(f"ALTER TABLE {self.there} RENAME COLUMN v TO w SETTINGS alter_sync = 0")
        listed = f"SELECT count() FROM system.mutations WHERE database = '{self.engine.database}' AND table = 'here'"
        until(lambda: self.engine.value(f"{listed} AND command LIKE '%RENAME%'") == "1")

    def detach(self):
        self.engine.query(f"DETACH TABLE {self.here}")

    def exchange(self):
        self.engine.query(f"EXCHANGE TABLES {self.here} AND {self.there}")


@pytest.fixture(name="kept")
def fixture_kept(engine, start_node):
    return Kept(engine, start_node(engine, "sqlite"))


@pytest.mark.sample(3)
@pytest.mark.parametrize("change", [Kept.rename_while_it_lags, Kept.alter_there, Kept.detach, Kept.exchange])
@pytest.mark.parametrize("request_name", ["prepare", "commit"])
def test_a_change_before_the_request(kept, xid, change, request_name):
    kept.write(xid).ok()
    if request_name == "prepare":
        change(kept)
        kept.client.prepare(xid).fails("SCHEMA_CHANGED")
    else:
        kept.client.prepare(xid).ok()
        change(kept)
        kept.client.commit(xid).fails("BLOCKED")
        assert kept.client.get(xid)["state"] == "Prepared"


def test_a_rename_between_the_two_passes_of_a_commit(engine, start_node, xid):
    proxy = Proxy(engine.server.http_port, b"FROM system.zookeeper", None)
    node = start_node(engine, "sqlite", clickhouse=proxy.url)
    kept = Kept(engine, node)
    kept.client.prepared(xid, kept.here, ROW)
    proxy.hook = kept.rename_while_it_lags
    assert "RENAME COLUMN" in kept.client.commit(xid).fails("BLOCKED").error["message"]
    assert engine.count(kept.here) == WARM


@pytest.mark.sample(1)
@pytest.mark.parametrize("zookeeper", ["", "second:"])
@pytest.mark.parametrize("before", ["prepare", "attach"])
def test_a_rename_after_long_mutations(engine, start_node, xid, zookeeper, before):
    engine.make("root", "k UInt8", f"ENGINE = ReplicatedMergeTree('/second/{engine.database}', 'r') ORDER BY k")
    proxy = Proxy(engine.server.http_port, b"system.mutations", None)
    kept = Kept(engine, start_node(engine, "sqlite", clickhouse=proxy.url), zookeeper)
    kept.delete_many_keys()
    proxy.hook = lambda: None
    kept.client.prepared(xid, kept.here, ROW)
    assert proxy.hook, "it has read system.mutations"
    if before == "prepare":
        kept.write("open").ok()
        kept.rename_while_it_lags()
        refused = kept.client.prepare("open").fails("SCHEMA_CHANGED")
    else:
        proxy.words, proxy.hook = b"SELECT name, cversion", kept.rename_while_it_lags
        refused = kept.client.commit(xid).fails("BLOCKED")
    assert "RENAME COLUMN" in refused.error["message"]
    assert engine.count(kept.here) == WARM + 1


def test_the_next_write_has_a_new_column_and_a_new_view(kept, engine):
    seen = engine.make("seen", "k UInt32", "ENGINE = MergeTree ORDER BY k")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {seen} AS SELECT k FROM {kept.here}")
    kept.write("viewed").ok()
    kept.client.commit("viewed").ok()
    engine.query(f"ALTER TABLE {kept.there} ADD COLUMN w UInt32 SETTINGS alter_sync = 2")
    kept.write("wider", b"1\t2\t7\n").ok()
    kept.client.commit("wider").ok()
    assert (engine.count(seen), engine.value(f"SELECT sum(w) FROM {kept.here}")) == (2, "7")


@pytest.mark.slow
def test_a_replica_that_has_become_read_only(kept, engine, xid):
    kept.write(xid).ok()
    kept.detach()
    engine.query(f"SYSTEM DROP REPLICA 'here' FROM TABLE {kept.there}")
    engine.query(f"ATTACH TABLE {kept.here}")
    assert "read-only" in kept.client.prepare(xid).fails("CLICKHOUSE_UNAVAILABLE").error["message"]


@pytest.mark.parametrize(
    ("grants", "state"),
    [("ALL", "Prepared"), ("SELECT, INSERT, ALTER, SHOW", "Prepared"), ("SELECT, INSERT, ALTER", "Committing")],
)
@pytest.mark.slow
def test_a_grant_of_the_nodes_account(tenants, xid, grants, state):
    """If the account can still see the table, only its ATTACH meets the missing grant."""
    kept = Kept(tenants.engine, tenants.node)
    kept.client.prepared(xid, kept.here, ROW)
    tenants.run(f"REVOKE {grants} ON db*.* FROM staging")
    kept.client.commit(xid).fails("BLOCKED")
    assert (kept.client.get(xid)["state"], tenants.engine.count(kept.here)) == (state, WARM)
    tenants.run(*(f"{grant} TO staging" for grant in servers.documented_grants()))
    until(lambda: kept.client.get(xid)["state"] == "Committed", seconds=60)
    assert tenants.engine.count(kept.here) == WARM + 1


@pytest.mark.slow
def test_a_kept_scratch_table_needs_the_grant_too(tenants, xid):
    kept = Kept(tenants.engine, tenants.node)
    tenants.run("REVOKE INSERT ON db*.* FROM staging")
    scratch = "SELECT count() FROM system.tables WHERE database = 'chxa' AND startsWith(name, 's_')"
    until(lambda: tenants.engine.value(scratch) == "0", seconds=60)
    assert "GRANT SELECT, INSERT" in kept.write(xid).error["message"]


@pytest.mark.slow
def test_jobs_that_share_their_queries(kept, engine):
    def checkpoint(job):
        kept.client.prepared(f"job-{job}", kept.here, ROW)
        kept.client.commit(f"job-{job}").ok()

    at_once(8, checkpoint)
    assert engine.count(kept.here) == WARM + 8
