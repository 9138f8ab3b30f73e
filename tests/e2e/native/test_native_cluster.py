# SPDX-License-Identifier: Apache-2.0
"""A script of clickhouse-client over two shards, and with a second replica."""

import pytest

import days
from native_clients import driver, port_of, refusal, run_script
from rest import Client

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("engine_name", ["25.8"])]


@pytest.fixture
def cluster(start_shards):
    """Only now are the servers' ports known."""
    cluster = start_shards()
    node = cluster.nodes[0]
    assert node.stop() == 0
    node.options |= {"native_listen": "127.0.0.1:0", "clickhouse_native": cluster.servers[0].address}
    node.start()
    return cluster


def run(cluster, home, port, script, *flags):
    result = run_script(port, cluster.engines[0], home, script, "--distributed_foreground_insert=1", *flags)
    assert result.returncode == 0, result.stderr[-3000:]


def test_shards_replicas_and_views(cluster, home):
    home.joinpath("rows.csv").write_text("".join(f"{k},v{k}\n" for k in range(1000)))
    script = """
        INSERT INTO {0} (k, s) FROM INFILE 'rows.csv';
        INSERT INTO {0} (k) VALUES (5000);
        INSERT INTO {0} (k) SELECT number FROM numbers(7);
        INSERT INTO {0}_copy FROM INFILE 'rows.csv' SETTINGS insert_quorum = 2 FORMAT CSV;
    """
    undone = "BEGIN TRANSACTION; INSERT INTO ours (k) VALUES (1), (2); ROLLBACK"
    found = {}
    for name, port, form in (
        ("direct", cluster.servers[0].tcp_port, "{}"),
        ("ours", port_of(cluster.nodes[0]), f"BEGIN TRANSACTION; {{}} COMMIT; {undone}"),
    ):
        table = f"{{db}}.{name}"
        cluster.make(name, "k UInt32, s String DEFAULT 'x', u UInt64 DEFAULT k * 3")
        replicated = f"ReplicatedMergeTree('/native/{table}', '{{replica}}') ORDER BY k"
        cluster.query_all(f"CREATE TABLE {table}_copy (k UInt32, s String) ENGINE = {replicated}")
        states = f"SELECT k % 3 AS g, uniqState(s) AS q FROM {table}_local GROUP BY g"
        cluster.query_all(f"CREATE MATERIALIZED VIEW {table}_view ENGINE = AggregatingMergeTree ORDER BY g AS {states}")
        run(cluster, home, port, form.format(script.format(name)))
        found[name] = [
            cluster.query_all(f"SELECT * FROM {table}_local ORDER BY ALL"),
            cluster.query_all(f"SELECT * FROM {table}_copy ORDER BY ALL"),
            cluster.query_all(f"SELECT g, uniqMerge(q) FROM {table}_view GROUP BY g ORDER BY g"),
        ]
    assert found["ours"] == found["direct"]
    assert cluster.counts("ours_local") == [505, 503] and cluster.counts("ours_copy") == [1000, 1000]


def test_an_overwrite_reaches_a_shard_without_rows(cluster, home):
    table = cluster.make("t", days.COLUMNS, days.LAYOUT)
    cluster.engines[0].query(days.insert(table), days.rows(0, 1, 2, n=4), settings={"insert_distributed_sync": 1})
    script = "BEGIN TRANSACTION; INSERT INTO t SETTINGS chxa_overwrite = '1' VALUES (1, 1, 0); COMMIT"
    run(cluster, home, port_of(cluster.nodes[0]), script, "--user", "admin")
    found = [days.held(engine, engine.table("t_local")) for engine in cluster.engines]
    assert found == [{(1, 1): 1, (2, 0): 2}, {(2, 0): 2}]


def test_batches_reach_their_shards(cluster, home):
    inserts = "".join(f"INSERT INTO {{0}} (k) VALUES ({k}), ({k + 11});\n" for k in range(4))
    for name in ("direct", "ours"):
        cluster.make(name, "k UInt32, u UInt64 DEFAULT k * 3")
    run(cluster, home, cluster.servers[0].tcp_port, inserts.format("direct"))
    script = f"BEGIN TRANSACTION; {inserts.format('ours')} COMMIT"
    run(cluster, home, port_of(cluster.nodes[0]), script, "--param_chxa_batch=1")
    ours, direct = (cluster.query_all(f"SELECT * FROM {{db}}.{name}_local ORDER BY k") for name in ("ours", "direct"))
    assert ours == direct and all(direct)
    # The first INSERT shows that the shards allow batches, and the second how ClickHouse asks for rows.
    assert Client(cluster.nodes[0].url).metrics("batched_writes_total") == [2]


def test_the_time_keeps_rows_apart_on_the_shards(cluster, home):
    """Only the Distributed table knows of the time, and only the shards know of the key."""
    cluster.make("t", "k UInt32, at DateTime64(9)", "ORDER BY (k, at)", engine="ReplacingMergeTree")
    cluster.query_all("ALTER TABLE {db}.t MODIFY COLUMN at DEFAULT now64(9)")
    script = f"BEGIN TRANSACTION; {'INSERT INTO t (k) VALUES (1), (2);' * 5} COMMIT"
    run(cluster, home, port_of(cluster.nodes[0]), script, "--param_chxa_batch=1")
    assert cluster.query_all("SELECT count() FROM {db}.t_local FINAL") == ["5", "5"]


def test_shards_store_the_query_id_of_the_client(cluster):
    cluster.make("t", "k UInt32")
    cluster.query_all("ALTER TABLE {db}.t_local ADD COLUMN id String DEFAULT initialQueryID()")
    session = driver(port_of(cluster.nodes[0]), cluster.engines[0])
    session.execute("BEGIN TRANSACTION")
    refused = refusal(session, "INSERT INTO t (k) VALUES", [(1,), (2,)], query_id="first")
    assert "give the Distributed table a column" in refused.message
    cluster.query_all("ALTER TABLE {db}.t ADD COLUMN id String DEFAULT initialQueryID()")
    session.execute("BEGIN TRANSACTION SETTINGS chxa_batch = 1")
    for k in (2, 4, 6):
        session.execute("INSERT INTO t (k) VALUES", [(k,), (k + 1,)], query_id=f"id{k}")
    session.execute("COMMIT")
    assert cluster.query_all("SELECT id FROM {db}.t_local ORDER BY k") == ["id2\nid4\nid6"] * 2
