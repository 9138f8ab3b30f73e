# SPDX-License-Identifier: Apache-2.0
"""With prefer_localhost_replica = 0, ClickHouse sends the rows of its own shard to itself, as the cluster's user."""

import pytest

from callers import PLAIN, insert, post, taken, user
from shards import cluster_xml
from tenants import BOSS, engine_name  # noqa: F401

pytestmark = [pytest.mark.slow, pytest.mark.own_account]

OFF = {"prefer_localhost_replica": 0}
PROFILES = (
    "<far><prefer_localhost_replica>0</prefer_localhost_replica></far>"
    "<tokyo><session_timezone>Asia/Tokyo</session_timezone></tokyo>"
)


def with_profile(name, profile):
    return user(name).replace("<profile>default", f"<profile>{profile}")


USERS = BOSS + user("ann") + user("link") + with_profile("fay", "far") + with_profile("staging", "far")
USERS += with_profile("tokyo", "tokyo")
# The writer, the statement's settings, those in the URL, and whether ClickHouse connects to itself.
WRITERS = (
    ("ann", "", {}, False),
    ("ann", "", OFF, True),
    ("ann", "SETTINGS prefer_localhost_replica = false", {}, True),
    ("fay", "", {}, True),
    ("fay", "SETTINGS prefer_localhost_replica = 1", {}, False),
    ("staging", "", {}, True),
)


def cluster_of(name, engine, cluster_user):
    return cluster_xml(name, [[engine.server]]).replace("</port>", f"</port><user>{cluster_user}</user>")


def diagnosis(shards, writer):
    parameters = {"database": shards.database, "table": "spread", "user": writer}
    return post(shards.nodes[0].url, "/v1/doctor/table", b"", parameters).ok().body.decode()


def limit_view(engine, *more):
    """t has a view into `seen`, which stores 1 for the user link, and 3 for the others."""
    for statement in (
        f"CREATE TABLE t (k UInt8) {PLAIN}",
        "CREATE TABLE seen AS t",
        f"CREATE TABLE allowed {PLAIN} AS SELECT arrayJoin([1, 2]) AS k",
        "CREATE MATERIALIZED VIEW v TO seen AS SELECT k * (SELECT sum(k) FROM allowed) AS k FROM t",
        "CREATE ROW POLICY p ON allowed USING k = 1 TO link",
        *more,
    ):
        engine.query(statement, settings={"user": "boss", "database": engine.database})


def compare(shards, cluster_user, table, local, far):
    """A write stores `local` in the table, or `far` if ClickHouse would connect to itself."""
    here = shards.engines[0]
    shards.clickhouses.define(cluster_of("own", here, cluster_user))
    spread = here.make("spread", "k UInt8", f"ENGINE = Distributed(own, {shards.database}, t)")
    for writer, clause, settings, connects in WRITERS:
        for way in "direct", "writes", "batch":
            statement, case = f"INSERT INTO {spread} {clause} FORMAT TSV", (writer, clause, settings, way)
            insert(
                way, here, shards.nodes[0], statement, b"1\n", user=writer, insert_distributed_sync=1, **settings
            ).ok()
            assert taken(here, table) == (far if connects else local), case
        if not clause and not settings:
            assert '"failed"' not in diagnosis(shards, writer), writer


@pytest.mark.parametrize("account", ["default", "staging"])
def test_that_users_settings(start_shards, account):
    shards = start_shards(users=USERS, profiles=PROFILES, clickhouse_user=account)
    table = shards.engines[0].make("t", "k UInt8, v UInt8 DEFAULT toHour(toDateTime(k))", PLAIN)
    compare(shards, "tokyo", table, [b"1\t0"], [b"1\t9"])


@pytest.mark.parametrize("account", ["default", "staging"])
def test_that_users_policies(start_shards, account):
    shards = start_shards(users=USERS, profiles=PROFILES, clickhouse_user=account)
    here, db = shards.engines[0], shards.database
    limit_view(here)
    compare(shards, "link", shards.table("seen"), [b"3"], [b"1"])
    here.query(f"DROP ROW POLICY p ON {db}.allowed", settings={"user": "boss"})
    for way in "direct", "writes", "batch":
        statement = f"INSERT INTO {shards.table('spread')} FORMAT TSV"
        insert(way, here, shards.nodes[0], statement, b"1\n", user="fay", insert_distributed_sync=1).ok()
        assert taken(here, shards.table("seen")) == [b"3"], way


@pytest.mark.parametrize("entry", ["t", "viewed", "onward"])
def test_the_user_stays_behind_another_server(start_shards, entry):
    """Rows that came over a connection go on to that server's own shard as the same user."""
    shards = start_shards(users=USERS, profiles=PROFILES, shard_access="node")
    (here, there), db = shards.engines, shards.database
    shards.clickhouses.define(cluster_of("far", there, "link") + cluster_of("own", there, "default"))
    limit_view(
        there,
        f"CREATE TABLE onward AS t ENGINE = Distributed(own, {db}, t)",
        "CREATE TABLE viewed AS t",
        "CREATE MATERIALIZED VIEW w TO onward AS SELECT k FROM viewed",
    )
    spread = here.make("spread", "k UInt8", f"ENGINE = Distributed(far, {db}, {entry})")

    def send(way):
        statement = f"INSERT INTO {spread} FORMAT TSV"
        return insert(way, here, shards.nodes[0], statement, b"1\n", user="ann", insert_distributed_sync=1)

    for way in "direct", "writes", "batch":
        send(way).ok()
        assert taken(there, shards.table("seen")) == [b"1"], way

    there.query(f"DROP ROW POLICY p ON {db}.allowed", settings={"user": "boss"})
    assert '"failed"' not in diagnosis(shards, "ann")
    for way in "direct", "writes", "batch":
        send(way).ok()
        assert taken(there, shards.table("seen")) == [b"3"], way
