# SPDX-License-Identifier: Apache-2.0
"""A user needs INSERT on the tables behind a Distributed table, at each member.

The Distributed tables are in the database dbfront, the local ones in dbback and dbhidden: 18.16 grants only databases.
"""

import pytest

from days import insert
from guarded_server import basic, user_xml
from rest import Client
from sharded_rows import COLUMNS, rows

GRANTS = {
    "alice": (["dbfront", "dbback"], ["INSERT ON dbfront.*", "INSERT ON dbback.t"]),
    "bob": (["dbfront"], ["INSERT ON dbfront.*"]),
    "carl": (["dbfront"], ["INSERT ON dbfront.*", "INSERT(k) ON dbback.t"]),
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
        for database in ("dbfront", "dbback", "dbhidden"):
            shards.query_all(f"DROP DATABASE IF EXISTS {database}")
            shards.query_all(f"CREATE DATABASE {database}")
        for name, database in (("t", "dbback"), ("by_v", "dbhidden")):
            shards.query_all(f"CREATE TABLE {database}.{name} ({COLUMNS}) ENGINE = MergeTree ORDER BY k")
        shards.query_all(f"CREATE TABLE dbfront.t ({COLUMNS}) ENGINE = Distributed('all', dbback, t, k)")
        shards.query_all(f"CREATE TABLE dbback.by_v ({COLUMNS}) ENGINE = Distributed('all', dbhidden, by_v, v)")
        return shards

    return start


def test_each_member_checks_the_callers_grant(start_guarded, xid):
    shards = start_guarded()
    shards.query_all("CREATE MATERIALIZED VIEW dbback.feed TO dbback.by_v AS SELECT k, v FROM dbback.t")
    alice = client_of(shards, "alice")
    for batch in (False, True):
        for name in ("bob", "carl"):
            client, one = client_of(shards, name), f"{xid}.{name}.{batch}"
            client.begin(one, batch=batch).ok(201)
            for key in (0, 1):
                if batch:  # after this, the node would batch
                    shards.client.written(f"{one}.{key}", "dbfront.t", rows([0, 1]))
                message = client.write(one, insert("dbfront.t"), rows([key])).fails("ACCESS_DENIED").error["message"]
                assert f"shard {key + 1}" in message and f"user {name} may not insert into dbback.t" in message
            assert client.commit(one).ok()["rows"] == 0
        alice.written(f"{xid}.{batch}", "dbfront.t", rows([0, 1]), batch=batch)
        checks = shards.clients[1].metrics(CHECKS)
        assert ("batched" in alice.write(f"{xid}.{batch}", insert("dbfront.t"), rows([0, 1])).ok().json) == batch
        assert shards.clients[1].metrics(CHECKS) == checks != []
    share = next(write["write_id"] for write in alice.get(f"{xid}.False")["writes"] if write["database"] == "dbback")
    alice.write(f"{xid}.False", insert("dbback.t"), rows([2]), f"{share}x", share_hop=1).fails("ACCESS_DENIED")
    for batch in (False, True):
        alice.commit(f"{xid}.{batch}").ok()
    assert (counts(shards, "dbback.t"), counts(shards, "dbhidden.by_v")) == ([4, 4], [8, 0])


@pytest.mark.slow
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
        bob.write(xid, insert("dbfront.t"), rows([0])).fails("ACCESS_DENIED")
        answer = bob.write(xid, insert("dbfront.t"), rows([1]))
        if shard_access == "caller":
            assert "shard_access" in answer.fails("ACCESS_DENIED").error["message"]
        bob.commit(xid).ok()
        assert counts(shards, "dbback.t") == [0, shard_access == "node"]
    finally:
        restart_with(GRANTS)


@pytest.mark.slow
@pytest.mark.own_account
@pytest.mark.parametrize("batch", [False, True])
def test_a_second_distributed_table_hides_no_table_from_the_check(start_guarded, xid, batch):
    shards = start_guarded()
    shards.query_all(f"CREATE TABLE dbfront.twice ({COLUMNS}) ENGINE = Distributed('first', dbfront, t)")
    assert shards.client.written(f"{xid}.node", "dbfront.twice", rows([0, 1]))["rows"] == 2
    bob = client_of(shards, "bob")
    bob.begin(xid, batch=batch).ok(201)
    answer = bob.write(xid, insert("dbfront.twice"), rows([0, 1]))
    refusal = bob.prepare(xid).fails("ROLLBACK_ONLY") if batch else answer.fails("ACCESS_DENIED")
    assert "Distributed table itself" in refusal.error["message"]
    assert shards.client.commit(f"{xid}.node").ok()["rows"] == 2
    assert counts(shards, "dbback.t") == [1, 1]
