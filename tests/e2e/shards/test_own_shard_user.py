# SPDX-License-Identifier: Apache-2.0
"""With prefer_localhost_replica = 0, ClickHouse sends the rows of its own shard to itself, as the cluster's user."""

import pytest

from callers import PLAIN, insert, refused, taken, user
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


def compare(shards, cluster_user, table, local, far, *words):
    """A write stores `local` in the table, or is refused with the words where a direct INSERT stores `far`."""
    here = shards.engines[0]
    own = cluster_xml("own", [[here.server]]).replace("</port>", f"</port><user>{cluster_user}</user>")
    shards.clickhouses.define(own)
    spread = here.make("spread", "k UInt8", f"ENGINE = Distributed(own, {shards.database}, t)")
    for writer, clause, settings, connects in WRITERS:
        for way in "direct", "writes", "batch":
            statement, case = f"INSERT INTO {spread} {clause} FORMAT TSV", (writer, clause, settings, way)
            reply = insert(
                way, here, shards.nodes[0], statement, b"1\n", user=writer, insert_distributed_sync=1, **settings
            )
            if way != "direct" and connects:
                refused(reply, *words)
            assert taken(here, table) == (local if not connects else far if way == "direct" else []), case


@pytest.mark.parametrize("account", ["default", "staging"])
def test_that_users_settings(start_shards, account):
    shards = start_shards(users=USERS, profiles=PROFILES, clickhouse_user=account)
    table = shards.engines[0].make("t", "k UInt8, v UInt8 DEFAULT toHour(toDateTime(k))", PLAIN)
    compare(shards, "tokyo", table, [b"1\t0"], [b"1\t9"], "the cluster's user tokyo", "session_timezone")


@pytest.mark.parametrize("account", ["default", "staging"])
def test_that_users_policies(start_shards, account):
    shards = start_shards(users=USERS, profiles=PROFILES, clickhouse_user=account)
    here, db = shards.engines[0], shards.database
    for statement in (
        f"CREATE TABLE t (k UInt8) {PLAIN}",
        "CREATE TABLE seen AS t",
        f"CREATE TABLE allowed {PLAIN} AS SELECT arrayJoin([1, 2]) AS k",
        "CREATE MATERIALIZED VIEW v TO seen AS SELECT k * (SELECT sum(k) FROM allowed) AS k FROM t",
        "CREATE ROW POLICY p ON allowed USING k = 1 TO link",
    ):
        here.query(statement, settings={"user": "boss", "database": db})
    compare(shards, "link", shards.table("seen"), [b"3"], [b"1"], "the row policy p ON")
    here.query(f"DROP ROW POLICY p ON {db}.allowed", settings={"user": "boss"})
    for way in "direct", "writes", "batch":
        statement = f"INSERT INTO {shards.table('spread')} FORMAT TSV"
        insert(way, here, shards.nodes[0], statement, b"1\n", user="fay", insert_distributed_sync=1).ok()
        assert taken(here, shards.table("seen")) == [b"3"], way
