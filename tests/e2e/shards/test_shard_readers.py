# SPDX-License-Identifier: Apache-2.0
"""Whose row policies hold on a shard depends on the way of the rows, which only their sender knows."""

import json

import pytest

from callers import PLAIN, insert, post, refused, taken, user
from clickhouse_http import ask
from shards import cluster_xml
from sql_session import Session
from tenants import BOSS, engine_name  # noqa: F401

pytestmark = [pytest.mark.slow, pytest.mark.own_account]

POLICY = "the row policy p ON"
ALL, LIMITED = [b"3"], [b"1"]
USERS = BOSS + user("ann") + user("link") + user("dora") + user("staging")


class Lab:
    """Two servers. Each has a table t, whose view stores ALL in `seen`, or LIMITED under the policy."""

    def __init__(self, start_shards):
        self.shards = start_shards(users=USERS, shard_access="node", clickhouse_user="staging", access_cache_ms=0)
        self.here, self.there = self.shards.engines
        self.db = self.shards.database
        clusters = ""
        for place, engine in ("own", self.here), ("far", self.there):
            clusters += cluster_xml(f"{place}_plain", [[engine.server]])
            for kind, head in ("link", ""), ("secret", "<secret>s</secret>"):
                text = cluster_xml(f"{place}_{kind}", [[engine.server]])
                clusters += text.replace("</port>", "</port><user>link</user>").replace(">", f">{head}", 1)
            self.run(engine, f"CREATE TABLE t (k UInt8) {PLAIN}", "CREATE TABLE seen AS t")
            self.run(engine, f"CREATE TABLE allowed {PLAIN} AS SELECT arrayJoin([1, 2]) AS k")
        # With a default_database, ClickHouse does not take its own address for a local one.
        clusters += cluster_xml("unseen", [[self.here.server]]).replace(
            "</port>", "</port><user>link</user><default_database>default</default_database>"
        )
        self.shards.clickhouses.define(clusters)

    def run(self, engine, *statements):
        for statement in statements:
            engine.query(statement, settings={"user": "boss", "database": self.db})

    def view(self, engine, definer="", joined="allowed", clause=""):
        select = f"SELECT k * (SELECT sum(k) FROM {joined} {clause}) AS k FROM t"
        self.run(engine, "DROP VIEW IF EXISTS v", f"CREATE MATERIALIZED VIEW v TO seen {definer} AS {select}")

    def spread(self, engine, name, cluster, table="t"):
        self.run(engine, f"CREATE OR REPLACE TABLE {name} AS t ENGINE = Distributed({cluster}, {self.db}, {table})")

    def limit(self, engine, whom, table="allowed", condition="k = 1"):
        self.run(engine, f"CREATE ROW POLICY OR REPLACE p ON {table} USING {condition} TO {whom}")

    def forget_link(self, engine):
        """Each server stays in a cluster, because its node learns its address from that."""
        own, far = cluster_xml("own_plain", [[self.here.server]]), cluster_xml("far_plain", [[self.there.server]])
        engine.server.configure(own + far)
        engine.query("SYSTEM RELOAD CONFIG")
        assert engine.query("SELECT count() FROM system.clusters WHERE user = 'link'").strip() == "0"

    def compare(self, table, engine, direct, accepts, depends_on_rows=False, **settings):
        """A write stores the rows of the direct INSERT, or nothing. The doctor knows which, or warns."""
        statement = f"INSERT INTO {self.db}.{table} FORMAT TSV"
        node = self.shards.nodes[0]
        for way in "direct", "writes", "batch":
            reply = insert(way, self.here, node, statement, b"1\n", user="ann", insert_distributed_sync=1, **settings)
            stores = accepts or way == "direct"
            assert reply.ok() if stores else refused(reply, POLICY)
            assert taken(engine, f"{self.db}.seen") == (direct if stores else []), way
        if not settings:
            asked = {"database": self.db, "table": table, "user": "ann"}
            found = post(node.url, "/v1/doctor/table", b"", asked).ok().body.decode()
            verdict = '"warning"' if depends_on_rows else '"failed"'
            assert ('"failed"' not in found) if accepts else (verdict in found and POLICY in found), found


@pytest.fixture(name="lab")
def fixture_lab(start_shards):
    return Lab(start_shards)


def test_a_cluster_that_the_shard_does_not_know(lab):
    lab.view(lab.there)
    lab.spread(lab.here, "spread", "far_link")
    lab.forget_link(lab.there)
    lab.limit(lab.there, "link")
    lab.compare("spread", lab.there, LIMITED, True)
    lab.limit(lab.there, "dora")
    lab.compare("spread", lab.there, ALL, True)


def test_the_secret_is_that_of_the_senders_cluster(lab):
    lab.view(lab.there, "DEFINER = staging")
    lab.limit(lab.there, "ann")
    for used, beside, has_secret in ("far_link", "far_secret", False), ("far_secret", "far_link", True):
        lab.spread(lab.here, "spread", used)
        lab.spread(lab.there, "beside", beside)
        lab.compare("spread", lab.there, ALL if has_secret else LIMITED, True)


def test_with_a_secret_no_other_user_takes_part(lab):
    lab.view(lab.there)
    lab.spread(lab.here, "spread", "far_secret")
    for whom, direct in ("link, default", ALL), ("ann, staging", LIMITED):
        lab.limit(lab.there, whom)
        lab.compare("spread", lab.there, direct, True)


def test_the_doctor_asks_for_the_writer(lab):
    """With shard_access = node, it logs in to the shard as chxad's account."""
    lab.view(lab.there)
    lab.spread(lab.here, "spread", "far_plain")
    lab.limit(lab.there, "staging", "t")
    lab.compare("spread", lab.there, ALL, True)
    lab.limit(lab.there, "ann")
    lab.compare("spread", lab.there, LIMITED, True)
    lab.limit(lab.there, "ann, staging", condition="k = 1 OR currentUser() != 'ann'")
    lab.compare("spread", lab.there, LIMITED, False)


@pytest.mark.parametrize("cluster", ["own_secret", "own_plain"])
def test_a_join_over_a_connection_to_the_own_server(lab, cluster):
    lab.spread(lab.here, "joined", cluster, "allowed")
    lab.view(lab.here, "DEFINER = dora", "joined")
    lab.limit(lab.here, "ann")
    lab.compare("t", lab.here, ALL, True)
    lab.compare("t", lab.here, LIMITED, False, prefer_localhost_replica=0)
    lab.view(lab.here, "DEFINER = dora", "joined", "SETTINGS prefer_localhost_replica = 0")
    lab.compare("t", lab.here, LIMITED, False)


@pytest.mark.parametrize("hops", [1, 2])
def test_a_definer_before_the_distributed_table(lab, hops):
    """Only policies on what the shard's views read count."""
    lab.view(lab.here)
    lab.spread(lab.here, "hop1", "own_plain")
    lab.spread(lab.here, "hop2", "own_plain", "hop1")
    lab.run(lab.here, "CREATE TABLE entry AS t", "CREATE TABLE unread AS t")
    lab.run(lab.here, f"CREATE MATERIALIZED VIEW w TO hop{hops} DEFINER = dora AS SELECT k FROM entry")
    lab.limit(lab.here, "ann", "unread")
    lab.compare("entry", lab.here, ALL, True)
    lab.limit(lab.here, "dora")
    lab.compare("entry", lab.here, LIMITED, False, depends_on_rows=True)


def test_an_own_address_that_is_not_local(lab):
    assert lab.here.query("SELECT is_local FROM system.clusters WHERE cluster = 'unseen'").strip() == "0"
    lab.view(lab.here)
    lab.spread(lab.here, "spread", "unseen")
    lab.compare("spread", lab.here, ALL, True)
    lab.limit(lab.here, "link")
    lab.compare("spread", lab.here, LIMITED, True)


def test_a_join_at_an_own_address_that_is_not_local(lab):
    lab.spread(lab.here, "joined", "unseen", "allowed")
    lab.view(lab.here, "DEFINER = dora", "joined")
    lab.compare("t", lab.here, ALL, True)
    lab.limit(lab.here, "ann")
    lab.compare("t", lab.here, LIMITED, False)


def test_a_join_whose_second_hop_has_a_user_of_its_own(lab):
    lab.spread(lab.there, "onward", "own_link", "allowed")
    lab.spread(lab.here, "joined", "far_plain", "onward")
    lab.view(lab.here, joined="joined")
    lab.forget_link(lab.here)
    lab.compare("t", lab.here, ALL, True)
    lab.limit(lab.here, "link", condition="k = 1 OR currentUser() != 'ann'")
    lab.compare("t", lab.here, LIMITED, False)


def test_a_join_through_a_plain_view_whose_definer_avoids_the_own_server(lab):
    lab.spread(lab.here, "joined", "own_secret", "allowed")
    lab.run(lab.here, "CREATE USER OR REPLACE fay", "GRANT SELECT ON *.* TO fay")
    lab.run(lab.here, "CREATE VIEW shown DEFINER = fay AS SELECT k FROM joined")
    lab.view(lab.here, joined="shown")
    lab.limit(lab.here, "ann")
    lab.compare("t", lab.here, ALL, True)
    lab.run(lab.here, "ALTER USER fay SETTINGS prefer_localhost_replica = 0")
    lab.compare("t", lab.here, LIMITED, False)
    lab.run(lab.here, "DROP VIEW v SYNC", "DROP VIEW shown SYNC", "DROP USER fay")


def test_the_doctor_knows_that_each_replica_gets_the_rows(lab):
    for engine in lab.here, lab.there:
        lab.spread(engine, "onward", "far_plain", "seen")
        lab.run(engine, "CREATE MATERIALIZED VIEW v TO onward AS SELECT k FROM t")
    node, asked = lab.shards.nodes[0], {"database": lab.db, "table": "spread", "user": "ann"}
    lab.spread(lab.here, "spread", "copies")
    cause = "each replica would pass the same rows on"
    refused(insert("writes", lab.here, node, f"INSERT INTO {lab.db}.spread FORMAT TSV", b"1\n", user="ann"), cause)
    (shard,) = json.loads(post(node.url, "/v1/doctor/table", b"", asked).ok().body)["shards"]
    assert shard["status"] == "failed" and shard["message"].count(cause) == 2, shard


@pytest.mark.parametrize("read", ["spread", "merged"])
def test_a_policy_that_reads_another_server_with_in(lab, read):
    lab.view(lab.here)
    lab.spread(lab.here, "spread", "far_secret", "allowed")
    lab.run(lab.here, f"CREATE TABLE merged AS t ENGINE = Merge({lab.db}, '^spread$')")
    lab.limit(lab.here, "ann, staging", condition=f"k IN {lab.db}.{read}")
    lab.limit(lab.there, "ann")
    lab.compare("t", lab.here, LIMITED, False)
    lab.limit(lab.here, "ann, staging")
    lab.compare("t", lab.here, LIMITED, True)


def test_a_policy_behind_more_hops_than_chxad_follows(lab):
    """Each table exists only on the server that it is read at, so no node sees further than one hop."""
    table = "allowed"
    for hop in range(6):
        engine, cluster = (lab.here, "far_secret") if hop % 2 else (lab.there, "own_secret")
        lab.spread(engine, f"hop{hop}", cluster, table)
        table = f"hop{hop}"
    lab.limit(lab.here, "ann")
    lab.run(lab.here, "CREATE MATERIALIZED VIEW v TO seen AS SELECT k * (SELECT sum(k) FROM hop5) AS k FROM t"
            " SETTINGS max_distributed_depth = 9")
    statement = f"INSERT INTO {lab.db}.t FORMAT TSV"

    def write(way):
        return insert(way, lab.here, lab.shards.nodes[0], statement, b"1\n", user="ann", max_distributed_depth=9)

    assert write("direct").ok() and taken(lab.here, f"{lab.db}.seen") == LIMITED
    assert refused(write("writes"), "a sixth server") and taken(lab.here, f"{lab.db}.seen") == []


@pytest.mark.parametrize("cluster", ["far_secret", "far_link"])
def test_a_policy_of_another_server_on_what_a_delete_reads(lab, cluster):
    lab.spread(lab.here, "spread", cluster, "allowed")
    lab.run(lab.here, "CREATE VIEW shown AS SELECT k FROM spread", "INSERT INTO t VALUES (1), (2), (3)")
    ann = Session(lab.shards.nodes[0], user="ann", database=lab.db)
    delete = "DELETE FROM t WHERE k NOT IN (SELECT k FROM {})"

    def left():
        return lab.here.value(f"SELECT arraySort(groupArray(k)) FROM {lab.db}.t")

    lab.limit(lab.there, "dora")
    ann.begin().run(delete.format("spread"), "COMMIT")
    lab.limit(lab.there, "ann")
    ask(lab.here.server.url, body=delete.format("spread"), user="ann", database=lab.db,
        allow_nondeterministic_mutations=1).ok()
    assert left() == "[1,2]"
    for read in "spread", "shown", f"cluster({cluster}, {lab.db}.allowed)":
        ann.begin().fails(delete.format(read), "on another server, the row policy p ON", number=62)
        ann.run("ROLLBACK")
    lab.shards.nodes[1].stop()
    assert refused(ann.begin().send(delete.format("spread")), "no node answers", "temporary table")
    ann.run("ROLLBACK", "CREATE TEMPORARY TABLE gone AS SELECT k FROM spread")
    ann.begin().run("DELETE FROM t WHERE k IN (SELECT k FROM gone)", "COMMIT")
    assert left() == "[2]"
