# SPDX-License-Identifier: Apache-2.0
"""A user needs INSERT on the tables behind a Distributed table, at each member.

The Distributed tables are in the database front, the local ones in back and hidden: 18.16 grants only databases.
"""

import pytest

from rest import Client
from test_access import basic, user_xml
from test_shares import COLUMNS, insert, rows

GRANTS = {
    "alice": (["front", "back"], ["INSERT ON front.*", "INSERT ON back.t"]),
    "bob": (["front"], ["INSERT ON front.*"]),
    "carl": (["front"], ["INSERT ON front.*", "INSERT(k) ON back.t"]),
}
CHECKS = r'http_requests_total\{route="/v1/target"'


def users_xml(is_old, names=GRANTS):
    return "".join(user_xml(name, "pw", *GRANTS[name], is_old).replace("bound", "default") for name in names)


def client_of(shards, name):
    return Client(shards.nodes[0].url, headers=basic(name, "pw"))


def counts(shards, table):
    return [int(count) for count in shards.query_all(f"SELECT count() FROM {table}")]


@pytest.fixture
def start_guarded(start_shards, engine_name):
    def start(**options):
        shards = start_shards(users=users_xml(engine_name == "18.16"), **options)
        for database in ("front", "back", "hidden"):
            shards.query_all(f"DROP DATABASE IF EXISTS {database}")
            shards.query_all(f"CREATE DATABASE {database}")
        for name, database in (("t", "back"), ("by_v", "hidden")):
            shards.query_all(f"CREATE TABLE {database}.{name} ({COLUMNS}) ENGINE = MergeTree ORDER BY k")
        shards.query_all(f"CREATE TABLE front.t ({COLUMNS}) ENGINE = Distributed('all', back, t, k)")
        shards.query_all(f"CREATE TABLE back.by_v ({COLUMNS}) ENGINE = Distributed('all', hidden, by_v, v)")
        return shards

    return start


@pytest.mark.any_pair
def test_each_member_checks_the_callers_grant(start_guarded, xid):
    shards = start_guarded()
    shards.query_all("CREATE MATERIALIZED VIEW back.feed TO back.by_v AS SELECT k, v FROM back.t")
    alice = client_of(shards, "alice")
    for batch in (False, True):
        for name in ("bob", "carl"):
            client, one = client_of(shards, name), f"{xid}.{name}.{batch}"
            client.begin(one, batch=batch).ok(201)
            for key in (0, 1):
                if batch:  # after this, the node would batch
                    shards.client.written(f"{one}.{key}", "front.t", rows([0, 1]))
                message = client.write(one, insert("front.t"), rows([key])).fails("ACCESS_DENIED").error["message"]
                assert f"shard {key + 1}" in message and f"user {name} may not insert into back.t" in message
            assert client.commit(one).ok()["rows"] == 0
        alice.written(f"{xid}.{batch}", "front.t", rows([0, 1]), batch=batch)
        checks = shards.clients[1].metrics(CHECKS)
        assert ("batched" in alice.write(f"{xid}.{batch}", insert("front.t"), rows([0, 1])).ok().json) == batch
        assert shards.clients[1].metrics(CHECKS) == checks != []
    share = next(write["write_id"] for write in alice.get(f"{xid}.False")["writes"] if write["database"] == "back")
    alice.write(f"{xid}.False", insert("back.t"), rows([2]), f"{share}x", share_hop=1).fails("ACCESS_DENIED")
    for batch in (False, True):
        alice.commit(f"{xid}.{batch}").ok()
    assert (counts(shards, "back.t"), counts(shards, "hidden.by_v")) == ([4, 4], [8, 0])


@pytest.mark.slow
@pytest.mark.any_pair
@pytest.mark.parametrize("shard_access", ["caller", "node"])
def test_a_user_who_exists_on_one_server(start_guarded, xid, shard_access):
    shards = start_guarded(shard_access=shard_access)
    far = shards.servers[1]

    def restart_with(names):
        far.stop()
        far.users = users_xml(shards.is_old, names)
        far.write_users()
        far.start()

    restart_with(["alice"])
    try:
        bob = client_of(shards, "bob")
        bob.begin(xid).ok(201)
        bob.write(xid, insert("front.t"), rows([0])).fails("ACCESS_DENIED")
        answer = bob.write(xid, insert("front.t"), rows([1]))
        if shard_access == "caller":
            assert "shard_access" in answer.fails("ACCESS_DENIED").error["message"]
        bob.commit(xid).ok()
        assert counts(shards, "back.t") == [0, shard_access == "node"]
    finally:
        restart_with(GRANTS)


@pytest.mark.slow
@pytest.mark.any_pair
@pytest.mark.parametrize("batch", [False, True])
def test_a_second_distributed_table_hides_no_table_from_the_check(start_guarded, xid, batch):
    shards = start_guarded()
    shards.query_all(f"CREATE TABLE front.twice ({COLUMNS}) ENGINE = Distributed('first', front, t)")
    assert shards.client.written(f"{xid}.node", "front.twice", rows([0, 1]))["rows"] == 2
    bob = client_of(shards, "bob")
    bob.begin(xid, batch=batch).ok(201)
    answer = bob.write(xid, insert("front.twice"), rows([0, 1]))
    refusal = bob.prepare(xid).fails("ROLLBACK_ONLY") if batch else answer.fails("ACCESS_DENIED")
    assert "Distributed table itself" in refusal.error["message"]
    assert shards.client.commit(f"{xid}.node").ok()["rows"] == 2
    assert counts(shards, "back.t") == [1, 1]
