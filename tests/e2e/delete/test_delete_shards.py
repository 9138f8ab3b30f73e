# SPDX-License-Identifier: Apache-2.0
"""DELETE through a Distributed table, and ON CLUSTER: every server loses its rows, or none does."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import versions
from callers import user
from days import COLUMNS, LAYOUT, appended, begin, deleter, insert, old, rows, waits
from deleting import REPLICATED, mutations, reload
from native_clients import driver, port_of
from python_package import chxa
from rest import Client, until
from sharded_days import held_by, make
from skipping import Skipping
from sql_session import Session
from tool import Tool

pytestmark = pytest.mark.usefixtures("only_26")
UNTOUCHED = [old(1, 2, 3)] * 2


@pytest.fixture
def shards(start_shards):
    return start_shards(connect=deleter)


def reloaded(run):
    return [{(1, run): 2, **old(2, 3)}, {(1, run): 1, **old(2, 3)}]


def refusal(shards, code, *statements, client=None):
    """Returns the message for the last statement. Each INSERT without a query gets a day's rows."""
    client = client or shards.client
    xid = begin(client)
    *answers, last = (
        client.write(xid, one, rows(1, 1) if "FORMAT" in one else b"", database=shards.database) for one in statements
    )
    assert all(answer.ok() for answer in answers)
    client.rollback(xid).ok()
    return last.fails(code).error["message"]


def run_job(shards, *statements, name="admin"):
    Session(shards.nodes[0], user=name, database=shards.database).begin().run(*statements, "COMMIT")


@pytest.mark.versions(since="25.8")
def test_a_day_is_loaded_again(shards):
    client, table = shards.client, make(shards, "t", engine=REPLICATED)
    client.rollback(reload(client, table)).ok()
    xid = reload(client, table)
    assert client.prepare(xid, writes=["delete", "insert"]).ok()["deletes"]
    assert held_by(shards, "t") == UNTOUCHED
    assert client.commit(xid).ok()["heuristic"] is None
    assert held_by(shards, "t") == reloaded(1)

    xid = begin(client)  # the condition is too long for a URL, and the second shard gets no row
    condition = "day = 1 AND k IN (SELECT number FROM numbers(25000))"
    client.write(xid, insert(table), rows(2, 1, n=1), delete=condition).ok()
    client.commit(xid).ok()
    assert held_by(shards, "t") == [{(1, 2): 1, **old(2, 3)}, old(2, 3)]


@pytest.mark.versions(since="25.8")
def test_on_cluster(shards):
    versions.skip_unless_ports(shards.servers[0].version)
    make(shards, "t")
    for run, statement in enumerate(
        (
            "DELETE FROM t_local ON CLUSTER '{cluster}' WHERE day IN (SELECT min(day) FROM t)",
            "ALTER TABLE t_local ON CLUSTER replicas DELETE IN PARTITION 1 WHERE 1",
            'ALTER TABLE t_local ON CLUSTER "all" DROP PARTITION 1, DROP PARTITION 7',
        ),
        1,
    ):
        run_job(shards, statement, f"INSERT INTO t SELECT 1, {run}, number FROM numbers(3)")
        assert held_by(shards, "t") == reloaded(run), statement
    run_job(shards, "DELETE FROM t_local ON CLUSTER first WHERE day = 1")
    assert held_by(shards, "t") == [old(2, 3), reloaded(3)[1]]
    run_job(shards, "TRUNCATE TABLE t_local ON CLUSTER `all` SYNC", "INSERT INTO t VALUES (4, 4, 0)")
    assert held_by(shards, "t") == [{(4, 4): 1}, {}]


def test_a_removal_needs_no_sharding_key_and_no_columns(shards):
    make(shards, "t", key="")
    shards.query_all("ALTER TABLE {db}.t ADD COLUMN gone String")
    run_job(shards, "DELETE FROM t WHERE day = 1")
    run_job(shards, "ALTER TABLE t_local ON CLUSTER 'all' DROP PARTITION 2", "INSERT INTO t_local VALUES (2, 1, 0)")
    assert held_by(shards, "t") == [{(2, 1): 1, **old(3)}, old(3)]
    assert "no sharding key" in refusal(shards, "TARGET_UNSUPPORTED", insert("t"))


def test_servers_that_are_all_replicas(shards):
    path = f"/all/{shards.home.name}/{shards.database}"
    shards.query_all(f"CREATE TABLE {{db}}.t_local ({COLUMNS}) ENGINE = {REPLICATED}('{path}', '{{replica}}') {LAYOUT}")
    run_job(shards, "TRUNCATE t_local ON CLUSTER 'all'", "INSERT INTO t_local VALUES (1, 0, 0), (2, 0, 0)")
    shards.query_all("SYSTEM SYNC REPLICA {db}.t_local")
    for name, over in ("t", "replicas"), ("split", "all"):
        shards.query_all(f"CREATE TABLE {{db}}.{name} ({COLUMNS}) ENGINE = Distributed('{over}', {{db}}, t_local, k)")
    for run, named in enumerate(("t_local ON CLUSTER replicas", "t"), 1):
        delete = f"DELETE FROM {named} WHERE day = 1 SETTINGS lightweight_deletes_sync = 2"
        run_job(shards, delete, f"INSERT INTO t VALUES (1, {run}, 0), (1, {run}, 1)")
        assert held_by(shards, "t") == [{(1, run): 2, (2, 0): 1}] * 2
    stale = ("DELETE FROM t_local WHERE 1", "INSERT INTO t SELECT * FROM t")
    assert "would miss" in refusal(shards, "TARGET_UNSUPPORTED", *stale)
    answer = shards.client.commit(reload(shards.client, shards.table("split"))).fails("INVALID_REQUEST")
    assert "another replica" in answer.error["message"]


def test_shards_whose_tables_have_replicas_elsewhere(shards):
    """Each has as many replicas as the cluster has servers, and no macro in its path."""
    versions.skip_unless_ports(shards.servers[0].version)
    for place, engine in enumerate(shards.engines):
        path = f"/apart/{shards.home.name}/{shards.database}/{place}"
        for name in "t_local", "spare":
            engine.make(name, COLUMNS, f"ENGINE = {REPLICATED}('{path}', '{name}') {LAYOUT}")
    shards.query_all("INSERT INTO {db}.t_local VALUES (1, 0, 0)")
    truncate = "TRUNCATE t_local ON CLUSTER 'all'"
    shards.servers[0].query(refusal(shards, "TARGET_UNSUPPORTED", truncate).partition("such jobs: ")[2])
    run_job(shards, truncate)
    assert held_by(shards, "t") == [{}, {}]


def test_a_partition_needs_equal_keys(shards):
    make(shards, "t")
    shards.engines[1].query(f"DROP TABLE {shards.table('t_local')} SYNC")
    shards.engines[1].make("t_local", COLUMNS, "ENGINE = MergeTree PARTITION BY run ORDER BY k")
    shards.engines[1].query(f"{insert(shards.table('t_local'))}\n{rows(0, 1, 2, 3).decode()}")
    assert "only a WHERE" in refusal(shards, "OUTSIDE_OVERWRITE", "DELETE FROM t IN PARTITION 1 WHERE 1")
    assert held_by(shards, "t") == UNTOUCHED
    run_job(shards, "DELETE FROM t WHERE day = 1")
    assert held_by(shards, "t") == [old(2, 3)] * 2


def test_no_table_is_half_replaced(shards):
    make(shards, "t"), make(shards, "keys"), make(shards, "unshared", cluster="replicas")
    for statement in "DELETE FROM t_local WHERE 1", "ALTER TABLE t_local DROP PARTITION 1":
        assert "ON CLUSTER 'all'" in refusal(shards, "INVALID_REQUEST", statement, insert("t"))
    delete, drop = "DELETE FROM t_local ON CLUSTER 'all' WHERE", "ALTER TABLE t_local ON CLUSTER 'all' DROP PARTITION"
    for code, words, *statements in (
        ("INVALID_QUERY", "other rows on each server", f"{delete} k NOT IN (SELECT k FROM keys_local)"),
        ("INVALID_QUERY", "only this shard's rows", f"{delete} k NOT IN (SELECT max(k) FROM t_local)"),
        ("INVALID_QUERY", "cannot call getMacro", f"{delete} toString(k % 2 + 1) != getMacro('shard')"),
        ("TARGET_UNSUPPORTED", "chxa_committed_reads", f"{delete} 1", "INSERT INTO t SELECT * FROM t_local"),
        ("INVALID_REQUEST", "matches rows that its transaction", insert("t"), f"{delete} 1"),
        ("INVALID_REQUEST", "the TRUNCATE first", insert("t_local"), "TRUNCATE t_local ON CLUSTER 'all'"),
        ("INVALID_REQUEST", "the DROP PARTITION first", insert("t"), f"{drop} 1"),
        ("INVALID_REQUEST", "no body", "INSERT INTO t_local SETTINGS chxa_delete='ON CLUSTER all WHERE 1' FORMAT TSV"),
        ("TARGET_UNSUPPORTED", "`.`t_local` ON CLUSTER 'all'", "TRUNCATE t"),
        ("TARGET_UNSUPPORTED", "`.`t_local` ON CLUSTER 'all'", "ALTER TABLE t DROP PARTITION 1"),
        ("TARGET_UNSUPPORTED", "name the shards' table", "TRUNCATE t ON CLUSTER 'all'"),
        ("TARGET_UNSUPPORTED", "does not list", "TRUNCATE t_local ON CLUSTER none"),
        ("TARGET_UNSUPPORTED", "keep their old ones", "DELETE FROM unshared WHERE 1"),
    ):
        assert words in refusal(shards, code, *statements), statements
    assert held_by(shards, "t") == UNTOUCHED

    delete = "DELETE FROM t_local ON CLUSTER last WHERE day = 1"
    advised = refusal(shards, "TARGET_UNSUPPORTED", delete).partition("such jobs: ")[2]
    shards.servers[0].query(advised)
    run_job(shards, delete)
    assert held_by(shards, "t") == [old(1, 2, 3), old(2, 3)]


def test_no_write_fills_shards_that_a_truncate_has_missed(shards):
    make(shards, "t")
    assert "ON CLUSTER 'all'" in refusal(shards, "INVALID_REQUEST", "TRUNCATE t_local", insert("t"))
    assert held_by(shards, "t") == UNTOUCHED


def test_a_statement_that_fails_on_one_shard_deletes_on_none(shards):
    client, table = shards.client, make(shards, "t")
    xid = begin(client)
    for place, server in enumerate(shards.servers):  # the delay lets the other shard stage its share
        check = f"run != {7 + place} + sleep(0.3)"
        server.query(f"ALTER TABLE {shards.table('t_local')} ADD CONSTRAINT c CHECK {check}")
    for run in 7, 8:
        client.write(xid, insert(table), rows(run, 2), delete="day = 2").fails("CLICKHOUSE_REJECTED")
    client.write(xid, insert(table), rows(1, 1), "good", delete="day = 1").ok()
    client.prepare(xid, writes=["good"]).ok()
    client.commit(xid).ok()
    assert held_by(shards, "t") == reloaded(1)


def test_a_shard_that_cannot_delete_prevents_the_decision(shards):
    client, table = shards.client, make(shards, "t")
    xid = reload(client, table)
    client.prepare(xid).ok()
    shards.servers[1].query(f"ALTER TABLE {shards.table('t_local')} ADD PROJECTION p (SELECT * ORDER BY run)")
    assert "shard 2" in client.commit(xid).fails("BLOCKED").error["message"]
    client.rollback(xid).ok()
    assert (held_by(shards, "t"), [mutations(engine) for engine in shards.engines]) == (UNTOUCHED, [0, 0])


def dry_runs(shards):
    """How many each node has ended."""
    return [sum(client.metrics('step_seconds_count{op="dry_run",step="drop"')) for client in shards.clients]


@pytest.fixture
def timeless(start_shards):
    """Its nodes' clocks stand still, so a dry run stays recent on a busy machine."""
    shards = start_shards(connect=deleter, kind=Skipping)
    for node in shards.nodes:
        node.stop_clock()
    return shards


def test_one_phase_makes_one_dry_run_on_each_shard(timeless):
    client, table = timeless.client, make(timeless, "t", engine=REPLICATED)
    client.commit(reload(client, table)).ok()
    assert (dry_runs(timeless), held_by(timeless, "t")) == ([1, 1], reloaded(1))

    for place, server in enumerate(timeless.servers):  # between two phases, a row may come that the condition fails on
        xid = begin(client)
        client.write(xid, f"DELETE FROM {table} WHERE throwIf(run = {7 + place}) = 0 AND day = 1").ok()
        client.prepare(xid).ok()
        server.query(f"INSERT INTO {timeless.table('t_local')} VALUES (1, {7 + place}, 0)")
        assert "code 395" in client.commit(xid).fails("BLOCKED").error["message"]
        client.rollback(xid).ok()


@pytest.mark.parametrize("meanwhile", ["altered", "long ago"])
@pytest.mark.parametrize("place", [0, 1], ids=["root", "branch"])
@pytest.mark.sample(2)
def test_one_phase_repeats_a_dry_run_that_is_outdated(timeless, place, meanwhile):
    client, table, local = timeless.client, make(timeless, "t"), timeless.table("t_local")
    xid, other = reload(client, table), timeless.servers[1 - place]
    with ThreadPoolExecutor(1) as pool:
        other.freeze()
        try:
            commit = pool.submit(client.commit, xid)
            until(lambda: dry_runs(timeless)[place])
            if meanwhile == "altered":
                timeless.servers[place].query(f"ALTER TABLE {local} ADD PROJECTION p (SELECT * ORDER BY run)")
            else:
                timeless.nodes[place].idle(6)
        finally:
            other.thaw()
    if meanwhile == "altered":
        assert "344" in commit.result().error["message"]  # SUPPORT_IS_DISABLED
        client.rollback(xid).ok()
        assert (held_by(timeless, "t"), [mutations(engine) for engine in timeless.engines]) == (UNTOUCHED, [0, 0])
    else:
        commit.result().ok()
        assert held_by(timeless, "t") == reloaded(1)
    assert dry_runs(timeless)[place] == 2


@pytest.mark.parametrize("slow", [pytest.param(0, marks=pytest.mark.slow), 1])
def test_others_go_on_while_a_mutation_runs(shards, slow):
    client, table, local = shards.client, make(shards, "t"), shards.table("t_local")
    shards.servers[slow].query(f"SYSTEM STOP MERGES {local}")
    first = reload(client, table)
    waits(client, first, "waiting for the mutation")
    for sink in shards.clients:
        sink.commit(appended(sink, table, rows(5, 4, n=2))).ok()
    second = reload(shards.clients[1], table, 2)
    waits(shards.clients[1], second, "waiting for the mutation")
    assert client.get(first)["placed"]
    shards.servers[slow].query(f"SYSTEM START MERGES {local}")
    assert [client.commit(first).ok()["heuristic"], shards.clients[1].commit(second).ok()["heuristic"]] == [None] * 2
    assert held_by(shards, "t") == [{**held, (4, 5): 2} for held in reloaded(2)]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_with_two_copies(start_shards):
    shards = start_shards(n_replicas=2, connect=deleter, copies=2)
    client, table = shards.client, shards.make("t", COLUMNS, LAYOUT, engine=REPLICATED)
    client.commit(reload(client, table)).ok()
    shards.query_all("SYSTEM STOP MERGES {db}.t_local")
    xid = reload(client, table, 2)
    waits(client, xid, "waiting for the mutation")
    client.commit(appended(client, table, rows(5, 4, n=2))).ok()
    shards.query_all("SYSTEM START MERGES {db}.t_local")
    client.commit(xid).ok()
    assert not any((1, 1) in held for held in held_by(shards, "t"))
    until(lambda: held_by(shards, "t") == [{(1, 2): n, (4, 5): 1} for n in (2, 2, 1, 1)])


def test_chxa_load(shards):
    make(shards, "t"), make(shards, "copy")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.copy_local AS SELECT * FROM {db}.t_local")
    tool, copy = Tool(shards.nodes[0].url), f"{shards.database}.copy"
    load = ("load", "--user", "admin", "-t", f"{shards.database}.t", "--format", "TSV", "--delete", "day = 1", "-")
    assert "copy_local. Delete" in tool(*load, input=rows(1, 1, n=1, first=1), exit=1).err
    for run, named in enumerate((copy, f"{copy}_local ON CLUSTER '{{cluster}}' WHERE day < 2"), 1):
        tool(*load, "--delete-from", named, input=rows(run, 1))
        assert held_by(shards, "t") == held_by(shards, "copy") == reloaded(run)


def test_python(shards):
    table, node = make(shards, "t"), chxa.Node(shards.nodes[0].url, user="admin")
    for run, named, cluster in (1, table, None), (2, shards.table("t_local"), "{cluster}"):
        with chxa.transaction(node, f"run{run}") as txn:
            txn.delete(named, "day = {day:UInt8} AND 'a' != ''", {"day": 1}, cluster=cluster)
            txn.raw_insert(table, insert_block=rows(run, 1), fmt="TabSeparated")
        assert held_by(shards, "t") == reloaded(run)


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_on_the_native_port(shards):
    make(shards, "t")
    node = shards.nodes[0]
    node.stop()
    node.options.update(native_listen="127.0.0.1:0", clickhouse_native=shards.servers[0].address)
    native = driver(port_of(node.start()), shards.engines[0], user="admin")
    native.execute("CREATE TEMPORARY TABLE chosen AS SELECT 1 AS day")
    for run, named in enumerate(("t", "t_local ON CLUSTER 'all'"), 1):
        native.execute("BEGIN TRANSACTION")
        native.execute(f"DELETE FROM {named} WHERE day IN (SELECT day FROM chosen)")
        native.execute("INSERT INTO t VALUES", [(1, run, k) for k in range(3)])
        native.execute("COMMIT")
        assert held_by(shards, "t") == reloaded(run)


@pytest.mark.parametrize("engine_name", ["25.8"])
def test_the_caller_needs_the_right_on_every_shard(start_shards):
    shards = start_shards(users=user("boss", more="<access_management>1</access_management>"), access_cache_ms=0)
    make(shards, "t")
    ann, local = Client(shards.nodes[0].url, headers={"X-ClickHouse-User": "ann"}), shards.table("t_local")
    delete = "DELETE FROM t_local ON CLUSTER 'all' WHERE day = 1"

    def manage(statement, *places):
        for place in places:
            shards.servers[place].query(statement, settings={"user": "boss"})

    manage("CREATE USER OR REPLACE ann", 0, 1)
    manage(f"GRANT SELECT, INSERT ON {shards.database}.*, ALTER DELETE, INSERT ON chxa_s_by_ann.* TO ann", 0, 1)
    manage("GRANT CLUSTER ON *.* TO ann", 0)
    for place in 0, 1:
        for statement in delete, "INSERT INTO t SETTINGS chxa_delete = '1' FORMAT TSV":
            assert "GRANT ALTER DELETE" in refusal(shards, "ACCESS_DENIED", statement, client=ann)
        manage(f"GRANT ALTER DELETE ON {local} TO ann", place)
    manage(f"REVOKE INSERT ON {shards.database}.* FROM ann", 0, 1)
    run_job(shards, delete, name="ann")
    assert held_by(shards, "t") == [old(2, 3)] * 2


def test_a_delete_after_an_insert(shards):
    """Each member checks its own rows. The one new row is at the second shard."""
    table, client = make(shards, "t"), shards.client
    xid, local = appended(client, table, rows(1, 4, n=1, first=1)), shards.table("t_local")
    for words, statement, body, options in (
        ("matches rows that its transaction", f"DELETE FROM {table} WHERE day = 4", b"", {}),
        ("ON CLUSTER", f"DELETE FROM {local} WHERE day = 4", b"", {}),
        ("chxa_delete", insert(table), rows(1, 4, n=1), {"delete": "day = 4"}),
    ):
        assert words in client.write(xid, statement, body, **options).fails("INVALID_REQUEST").error["message"]
    client.write(xid, f"DELETE FROM {table} WHERE day = 1").ok()
    client.write(xid, insert(table), rows(1, 1)).ok()
    client.write(xid, f"DELETE FROM {local} ON CLUSTER 'all' WHERE day = 2").ok()
    client.commit(xid).ok()
    assert held_by(shards, "t") == [{(1, 1): 2, **old(3)}, {(1, 1): 1, **old(3), (4, 1): 1}]
