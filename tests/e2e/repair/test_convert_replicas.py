# SPDX-License-Identifier: Apache-2.0
"""Tables become replicas, or stop being replicas, between the prepare and the commit. No row doubles or is left out."""
import pytest

import versions

ROWS = b"".join(b"%d\n" % k for k in range(10))
PLAIN, REPLICATED = "MergeTree", "ReplicatedMergeTree('/{path}', '{replica}')"

pytestmark = [
    pytest.mark.versions,
    pytest.mark.usefixtures("only_26"),
    pytest.mark.skipif(not versions.replicates(versions.CHOSEN), reason="this package cannot replicate"),
]


def replace(shards, kind):
    shards.query_all("DROP TABLE IF EXISTS {db}.t_local SYNC")
    engine = kind.replace("{path}", f"{shards.home.name}/{shards.database}")
    shards.query_all(f"CREATE TABLE {{db}}.t_local (k UInt32) ENGINE = {engine} ORDER BY k")


def blocked(shards, cluster, before, after):
    """Both servers are one shard in the clusters `copies` and `replicas`."""
    table = shards.make("t", "k UInt32", cluster=cluster)
    replace(shards, before)
    shards.client.prepared("load", table, ROWS)
    replace(shards, after)
    shards.client.commit("load").fails("BLOCKED")


def convert(client, xid="load"):
    return client.request("POST", client.path(xid, "resolve", wait_ms=60000), b'{"action": "convert"}')


@pytest.mark.slow
@pytest.mark.parametrize(
    "before, after, why, counts",
    [(PLAIN, REPLICATED, "would double", [10, 10]), (REPLICATED, PLAIN, "would not get the rows", None)],
    ids=["copies become replicas", "replicas become copies"],
)
@pytest.mark.sample(1)
def test_it_is_refused(shards, before, after, why, counts):
    blocked(shards, "copies", before, after)
    assert why in convert(shards.client).fails("BLOCKED").error["message"]
    assert (shards.client.get("load")["state"], shards.counts("t_local")) == ("Prepared", [0, 0])
    if counts:
        replace(shards, before)
        convert(shards.client).ok()
        assert shards.counts("t_local") == counts
    else:
        shards.client.rollback("load").ok()


@pytest.mark.slow
def test_a_branch_refuses_too(shards):
    table = shards.make("t", "k UInt32", cluster="copies")
    shards.client.prepared("load", table, ROWS)
    shards.servers[1].query(f"DROP TABLE {shards.table('t_local')} SYNC")
    engine = f"ReplicatedMergeTree('/{shards.home.name}', 'r2')"
    shards.engines[1].make("t_local", "k UInt32", f"ENGINE = {engine} ORDER BY k")
    shards.client.commit("load").fails("BLOCKED")
    assert "would double" in convert(shards.client).fails("BLOCKED").error["message"]
    assert shards.client.rollback("load").ok() and shards.counts("t_local") == [0, 0]


@pytest.mark.slow
def test_rows_that_one_server_has_staged_are_converted(shards):
    blocked(shards, "replicas", PLAIN, REPLICATED)
    convert(shards.client).ok()
    shards.query_all("SYSTEM SYNC REPLICA {db}.t_local")
    assert shards.counts("t_local") == [10, 10]


@pytest.mark.slow
@pytest.mark.versions(since="25.8")
def test_a_table_that_is_attached_as_replicated(shards):
    """It keeps its UUID. A replica would take the second of two equal parts for a repeat."""
    engine, client = shards.engines[0], shards.client
    table = engine.make("t", "k UInt32", "ENGINE = MergeTree ORDER BY k")
    client.prepared("load", [table, table], ROWS)
    for statement in ("DETACH TABLE {}", "ATTACH TABLE {} AS REPLICATED", "SYSTEM RESTORE REPLICA {}"):
        engine.query(statement.format(table))
    assert "nothing of it is visible" in client.commit("load").fails("BLOCKED").error["message"]
    convert(client).ok()
    assert engine.count(table) == 20
