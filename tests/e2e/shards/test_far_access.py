# SPDX-License-Identifier: Apache-2.0
"""A writer's policies and grants hold on other servers, also while the node there gives no answer."""

import pytest

import versions
from callers import PLAIN, insert, refused, taken, user
from shards import cluster_xml

pytestmark = [pytest.mark.versions, pytest.mark.parametrize("engine_name", [versions.WHOLE, versions.USUAL])]

# The policy is on a table that only the last server reads, through a view.
POLICY = "<databases><dbfar><hidden><filter>k = 1</filter></hidden></dbfar></databases>"
USERS = user("ann", ["SELECT, INSERT ON db*.*"], POLICY) + user("bob", ["SELECT, INSERT ON *.*"])
OLD_HABITS = """<access_control_improvements>
<select_from_system_db_requires_grant>false</select_from_system_db_requires_grant>
</access_control_improvements>"""


def summing(shards, cluster):
    """Returns a function that writes a row whose view sums the cluster's table."""
    here, there = shards.engines
    there.query("CREATE DATABASE IF NOT EXISTS dbfar")
    there.query(f"CREATE TABLE IF NOT EXISTS dbfar.hidden {PLAIN} AS SELECT arrayJoin([1, 2]) AS k")
    there.query(f"CREATE VIEW IF NOT EXISTS {shards.table('far')} AS SELECT k FROM dbfar.hidden")
    near = here.make(f"near_{cluster}", "k UInt8", f"ENGINE = Distributed({cluster}, {shards.database}, far)")
    table, seen = (here.make(f"{name}_{cluster}", "k UInt8", PLAIN) for name in ("ev", "seen"))
    select = f"SELECT total AS k FROM {table} AS e CROSS JOIN (SELECT sum(k) AS total FROM {near}) AS s"
    here.query(f"CREATE MATERIALIZED VIEW {here.table(f'v_{cluster}')} TO {seen} AS {select}")

    def write(name, *refusal, way="writes"):
        reply = insert(way, here, shards.nodes[0], f"INSERT INTO {table} FORMAT TSV", b"1", user=name)
        assert refused(reply, *refusal) if refusal else reply.ok()
        return taken(here, seen)

    return write


@pytest.fixture(autouse=True)
def needs_users():
    versions.skip_unless_users(versions.CHOSEN)


@pytest.mark.slow
@pytest.mark.sample(1)
def test_a_node_that_gives_no_answer(start_shards):
    shards = start_shards(users=USERS)
    write = summing(shards, "last")
    assert write("ann", way="direct") == [b"1"]
    assert write("ann", "row policy") == []
    assert write("bob") == write("bob", way="direct") == [b"3"]
    shards.nodes[1].kill()  # it still holds its lock, and its last answer may be outdated
    assert write("ann", "MEMBER_UNAVAILABLE") == write("bob", "MEMBER_UNAVAILABLE") == []


@pytest.mark.sample(1)
def test_a_node_that_has_never_answered(start_shards):
    shards = start_shards(users=USERS)
    write = summing(shards, "last")
    shards.nodes[1].stop()
    assert write("ann", "MEMBER_UNAVAILABLE") == []
    shards.clickhouses.define(cluster_xml("pair", [[engine.server for engine in shards.engines]]))
    shards.engines[0].query(f"CREATE TABLE {shards.table('far')} {PLAIN} AS SELECT 3 AS k")
    assert summing(shards, "pair")("bob") == [b"3"]  # another replica answers


@pytest.mark.slow
def test_an_account_that_may_not_see_the_policies(start_shards, engine_name):
    if engine_name != versions.WHOLE:
        pytest.skip("only a whole server has that setting")
    shards = start_shards(users=USERS, settings=OLD_HABITS)
    write = summing(shards, "last")
    assert write("ann", "GRANT SHOW ROW POLICIES") == []


@pytest.mark.slow
def test_a_dictionary_in_the_shards_table(start_shards):
    shards = start_shards(users=USERS)
    here, name = shards.engines[0], f"{shards.database}.d"
    empty = "PRIMARY KEY k SOURCE(NULL()) LAYOUT(FLAT()) LIFETIME(0)"
    shards.query_all(f"CREATE DICTIONARY {name} (k UInt64, v UInt8 DEFAULT 7) {empty}")
    shards.query_all(f"CREATE TABLE {{db}}.own (k UInt8, v UInt8 DEFAULT dictGet('{name}', 'v', k)) {PLAIN}")
    spread = here.make("spread", "k UInt8", f"ENGINE = Distributed(all, {shards.database}, own, k)")
    source = here.make("source", "k UInt8", "ENGINE = Null")
    here.query(f"CREATE MATERIALIZED VIEW {here.table('v')} TO {spread} DEFINER = admin AS SELECT k FROM {source}")
    for way in "direct", "writes":
        refused(insert(way, here, shards.nodes[0], f"INSERT INTO {spread} FORMAT TSV", b"0", user="bob"), "dictGet")
        insert(way, here, shards.nodes[0], f"INSERT INTO {source} FORMAT TSV", b"0", user="bob").ok()
        assert taken(here, here.table("own")) == [b"0\t7"]


@pytest.mark.slow
def test_a_table_function_for_a_cluster(start_shards):
    shards = start_shards(users=USERS)
    here = shards.engines[0]
    shards.engines[1].make("far", "k UInt8", PLAIN)
    table = here.make("ev", "k UInt8", PLAIN)
    select = f"SELECT k FROM {table} WHERE k IN (SELECT k FROM cluster('last', {shards.table('far')}))"
    here.query(f"CREATE MATERIALIZED VIEW {here.table('v')} {PLAIN} AS {select}")
    for way in "direct", "writes":
        refused(insert(way, here, shards.nodes[0], f"INSERT INTO {table} FORMAT TSV", b"0", user="bob"), "REMOTE")
