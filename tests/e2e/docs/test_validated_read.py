# SPDX-License-Identifier: Apache-2.0
"""The validated read of visibility.md, beside reloads that tear a plain read."""

import pytest

from clickhouse_http import ask
from reloading import examples
from rest import until

pytestmark = pytest.mark.own_account


@pytest.fixture
def whole(shards, only_26):
    page = {}
    exec(examples(shards, "A validated read", "visibility.md")[0], page)
    return lambda read, nodes=shards.nodes, **more: page["whole"](read, [node.url for node in nodes], {}, **more)


def prepare_reload(shards, run):
    table = shards.table("t")
    for statement in (
        f"BEGIN TRANSACTION 'run-{run}'",
        f"DELETE FROM {shards.table('t_local')} ON CLUSTER all WHERE k < 9",
        f"INSERT INTO {table} VALUES (0, {run}), (1, {run})",
    ):
        ask(shards.nodes[0].url, body=statement, session_id=f"{shards.database}-{run}").ok()
    ask(shards.nodes[0].url, body=f"PREPARE TRANSACTION 'run-{run}'", session_id=f"{shards.database}-{run}").ok()
    return f"run-{run}"


def test_reloads(shards, whole):
    table = shards.make("t", "k UInt8, run UInt8")
    shards.client.commit(prepare_reload(shards, 1)).ok()
    meanwhile = []

    def read():
        first = shards.servers[0].value(f"SELECT groupArray(run) FROM {table} WHERE k = 0")
        while meanwhile:
            shards.client.commit(prepare_reload(shards, meanwhile.pop())).ok()
        return first, shards.servers[0].value(f"SELECT groupArray(run) FROM {table} WHERE k = 1")

    meanwhile.append(2)
    assert read() == ("[1]", "[2]")
    meanwhile.append(3)
    assert whole(read) == ("[3]", "[3]")

    # The whole read falls into one commit, whose mutation waits on the other shard.
    xid = prepare_reload(shards, 4)
    shards.servers[1].query(f"SYSTEM STOP MERGES {shards.table('t_local')}")
    shards.client.commit(xid, wait_ms=0)
    until(lambda: read() in (("[4]", "[3,4]"), ("[4]", "[4,3]")), read)
    with pytest.raises(TimeoutError):
        whole(read, seconds=0.5)
    shards.servers[1].query(f"SYSTEM START MERGES {shards.table('t_local')}")
    assert whole(read) == ("[4]", "[4]")

    shards.nodes[1].stop()
    with pytest.raises(TimeoutError):
        whole(read, seconds=0.2)
