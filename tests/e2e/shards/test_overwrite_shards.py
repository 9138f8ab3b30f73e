# SPDX-License-Identifier: Apache-2.0
"""Overwrite of a Distributed table: every shard loses the partitions, also one that gets no rows."""

import pytest

from callers import user
from days import COLUMNS, LAYOUT, appended, begin, deleter, held, insert, old, rows, slow_reader, staged, waits
from rest import Client, until
from sharded_days import held_by, make

pytestmark = pytest.mark.usefixtures("only_26")


@pytest.fixture
def shards(start_shards):
    return start_shards(connect=deleter)


def test_the_three_values(shards):
    client, table = shards.client, make(shards, "t")
    copy = shards.table("copy_local")
    make(shards, "copy")
    shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.v TO {copy} AS SELECT * FROM {{db}}.t_local")
    client.write(begin(client), insert(table), overwrite="1").fails("TARGET_HAS_VIEWS")

    xid = begin(client)
    client.write(xid, insert(table), rows(1, 1, n=1), "even").ok()
    client.write(xid, insert(table), b"", "overwrite", overwrite="written", views="overwrite").ok()
    client.write(xid, insert(table), rows(1, 2, n=1, first=1), "odd").ok()
    client.write(xid, insert(table), rows(1, 3), "dropped").ok()
    client.prepare(xid, writes=["even", "overwrite", "odd"]).ok()
    client.commit(xid).ok()
    assert held_by(shards, "t") == held_by(shards, "copy") == [{(1, 1): 1, **old(3)}, {(2, 1): 1, **old(3)}]

    xid = staged(client, table, "3", views="skip")
    client.write(xid, insert(table), rows(2, 2, n=1, first=1)).ok()
    client.commit(xid).fails("OUTSIDE_OVERWRITE")
    client.rollback(xid).ok()
    client.commit(staged(client, table, "3", views="skip")).ok()
    assert held_by(shards, "t") == [{(1, 1): 1}, {(2, 1): 1}]
    client.commit(staged(client, table, "all", rows(3, 4, n=1), views="overwrite")).ok()
    assert held_by(shards, "t") == held_by(shards, "copy") == [{(4, 3): 1}, {}]


@pytest.mark.slow
def test_copies_and_what_is_refused(shards):
    client = shards.client
    client.commit(staged(client, make(shards, "each", cluster="copies"), "1,2", rows(1, 1))).ok()
    assert held_by(shards, "each") == [{(1, 1): 3, **old(3)}] * 2
    client.commit(staged(client, make(shards, "uneven", cluster="uneven"), "all", rows(1, 1))).ok()
    assert held_by(shards, "uneven") == [{}, {(1, 1): 3}]

    one = make(shards, "one", cluster="replicas")
    shards.query_all(f"CREATE TABLE {{db}}.outer AS {one} ENGINE = Distributed('first', {shards.database}, 'each')")
    shards.query_all(f"CREATE TABLE {{db}}.source ({COLUMNS}) ENGINE = MergeTree {LAYOUT}")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.uneven AS SELECT * FROM {db}.source")
    xid = begin(client)
    for table in (one, shards.table("outer"), shards.table("source")):
        client.write(xid, insert(table), rows(2, 1), overwrite="1", views="overwrite").fails("TARGET_UNSUPPORTED")
    client.commit(xid).ok()  # the shares of the refused writes do not count
    assert held_by(shards, "one") == [old(1, 2, 3)] * 2

    xid = staged(client, make(shards, "far", cluster="last"), "1")
    client.write(xid, insert(shards.table("far_local")), rows(1, 1)).ok()
    client.commit(xid).fails("INVALID_REQUEST")
    client.rollback(xid).ok()
    until(lambda: not shards.staged(), shards.staged)


@pytest.mark.slow
def test_a_date_is_no_id_of_a_time(shards):
    table = shards.make("t", "k UInt64, at DateTime", "PARTITION BY toStartOfHour(at) ORDER BY at")
    xid = begin(shards.client)
    for body in (b"", b"1\t2026-12-20 00:00:00\n"):
        shards.client.write(xid, insert(table), body, overwrite="20261220").fails("OUTSIDE_OVERWRITE")
    shards.client.rollback(xid).ok()
    until(lambda: not shards.staged(), shards.staged)


@pytest.mark.slow
def test_replicas_with_a_quorum(start_shards):
    shards = start_shards(n_shards=2, n_replicas=2, connect=deleter)
    table = shards.make("t", COLUMNS, LAYOUT, engine="ReplicatedMergeTree")
    for run, value, body in ((0, "all", rows(0, 1, 2, n=2)), (1, "written", rows(1, 1, n=1))):
        xid = begin(shards.client, quorum=2)
        shards.client.write(xid, insert(table), body, overwrite=value).ok()
        assert shards.client.commit(xid).ok()["overwrites"], run
    assert held_by(shards, "t") == [{(1, 1): 1, (2, 0): 1}] * 2 + [{(2, 0): 1}] * 2


@pytest.mark.slow
def test_the_caller_needs_the_right_on_every_shard(start_shards):
    grants = ["SELECT, INSERT ON *.*", "ALTER DELETE ON *.*"]
    shards = start_shards(users=user("ann", grants[:1]) + user("bob", grants))
    ann, bob = (Client(shards.nodes[0].url, headers={"X-ClickHouse-User": name}) for name in ("ann", "bob"))
    for cluster in ("first", "last"):
        table = make(shards, cluster, cluster=cluster)
        xid = begin(ann)
        answer = ann.write(xid, insert(table), rows(1, 1), overwrite="all").fails("ACCESS_DENIED")
        assert "GRANT ALTER DELETE" in answer.error["message"]
        ann.commit(xid).ok()
        assert held_by(shards, cluster) == [old(1, 2, 3)] * 2
    bob.commit(staged(bob, table, "all", rows(1, 1))).ok()
    assert held_by(shards, "last") == [old(1, 2, 3), {(1, 1): 3}]


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_commits_through_one_node_have_one_order(shards, engine_name):
    """A reader delays the second shard. The first one must not run ahead, or the branches would race."""
    client, table, source = shards.client, make(shards, "t"), make(shards, "source")
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.t_local AS SELECT * FROM {db}.source_local")
    first = staged(client, table, "written", rows(1, 1, 2, n=2))
    later = [
        appended(client, table, rows(2, 1, n=2)),
        appended(client, source, rows(3, 1, n=2)),
        staged(client, table, "1", rows(4, 1, n=2)),
        staged(client, table, "1", rows(5, 1, n=2)),
    ]
    with slow_reader(shards.engines[1], shards.table("t_local")):
        waits(client, first, "A running SELECT")
        for xid in later:
            waits(client, xid, f"transaction {first},")
        client.commit(appended(client, table, rows(6, 3, n=2))).ok()
        assert held_by(shards, "t") == [{(1, 1): 1, (2, 1): 1, (3, 6): 1, **old(3)}] * 2
    for xid in (first, *later):
        client.commit(xid).ok()
    here, there = held_by(shards, "t")
    assert here == there
    assert len({(1, 1), (1, 4), (1, 5)} & set(here)) == 1


@pytest.mark.slow
def test_queued_rows_go_if_they_are_flushed_first(shards):
    table, engine = make(shards, "t"), shards.engines[0]
    engine.query(f"SYSTEM STOP DISTRIBUTED SENDS {table}")
    engine.query(insert(table), rows(7, 1), settings={"distributed_foreground_insert": 0})
    assert (1, 7) not in held_by(shards, "t")[1]
    shards.query_all(f"SYSTEM FLUSH DISTRIBUTED {table}")
    assert (1, 7) in held_by(shards, "t")[1]
    shards.client.commit(staged(shards.client, table, "1")).ok()
    assert held_by(shards, "t") == [old(2, 3)] * 2


def make_apart(shards, name, *layouts):
    """Each shard has a type and a key of its own for the column `at`, and a row for each of two days."""
    table, local = shards.make(name, "at DateTime, k UInt8"), shards.table(f"{name}_local")
    for engine, (kind, key) in zip(shards.engines, layouts, strict=True):
        engine.query(f"REPLACE TABLE {local} (at {kind}, k UInt8) ENGINE = MergeTree PARTITION BY {key} ORDER BY k")
        engine.query(f"INSERT INTO {local} VALUES ('2026-12-01 12:00:00', 0), ('2026-12-02 12:00:00', 0)")
    return table


@pytest.mark.slow
def test_the_shards_must_be_partitioned_alike(shards):
    client, daily, row = shards.client, ("DateTime", "toDate(at)"), b"2026-12-01 22:00:00\t0\n"
    unlike = [("DateTime", key) for key in ("toStartOfMonth(at)", "toYYYYMM(at)", "tuple()", "(toDate(at), k)")]
    for number, other in enumerate([*unlike, ("DateTime('Asia/Tokyo')", "toDate(at)")]):
        table, xid = make_apart(shards, f"unlike{number}", daily, other), begin(client)
        for value in ("20261201", "written"):
            answer = client.write(xid, insert(table), row, overwrite=value).fails("OUTSIDE_OVERWRITE")
        assert "make them alike" in answer.error["message"]
        client.commit(xid).ok()
        assert shards.counts(f"unlike{number}_local") == [2, 2]
        client.commit(staged(client, table, "all", row)).ok()
        assert shards.counts(f"unlike{number}_local") == [1, 0]
    for number, other in enumerate([("DateTime('Etc/UTC')", "toDate(at)"), ("DateTime64(3)", "toYYYYMMDD(at)")]):
        client.commit(staged(client, make_apart(shards, f"alike{number}", daily, other), "written", row)).ok()
        assert shards.counts(f"alike{number}_local") == [2, 1]


@pytest.mark.slow
def test_written_keeps_two_clusters_apart(shards):
    client, near, far = shards.client, make(shards, "t", cluster="first"), shards.table("far")
    shards.query_all(f"CREATE TABLE {far} AS {near} ENGINE = Distributed('last', {shards.database}, 't_local')")
    xid = staged(client, near, "written", rows(1, 1))
    client.write(xid, insert(far), rows(1, 2), overwrite="written").ok()
    client.commit(xid).ok()
    assert held_by(shards, "t") == [{(1, 1): 3, **old(2, 3)}, {(2, 1): 3, **old(1, 3)}]


@pytest.mark.slow
def test_one_replicated_table_behind_two_nodes(shards):
    """The REPLACE of one node would delete the rows that the other one attaches."""
    client, table, one = shards.client, make(shards, "t"), shards.table("one")
    path = f"/{shards.home.name}/{shards.database}/one"
    shards.query_all(f"CREATE TABLE {one} ({COLUMNS}) ENGINE = ReplicatedMergeTree('{path}', '{{replica}}') {LAYOUT}")
    shards.query_all(f"CREATE MATERIALIZED VIEW {{db}}.v TO {one} AS SELECT * FROM {{db}}.t_local")
    for cluster in "all", "last":
        engine = f"Distributed('{cluster}', {shards.database}, one, k)"
        shards.query_all(f"CREATE TABLE {shards.table(f'to_{cluster}')} AS {one} ENGINE = {engine}")
    shards.engines[0].query(f"{insert(one)}\n{rows(0, 1, 2).decode()}")

    def in_one():
        shards.query_all(f"SYSTEM SYNC REPLICA {one}")
        return held(shards.engines[0], one)

    def with_append(into):
        xid = staged(client, one, "1", rows(1, 1))
        client.write(xid, insert(into), rows(2, 1)).ok()
        return xid

    for xid in (
        staged(client, shards.table("to_all"), "written", rows(1, 1, n=1)),
        staged(client, table, "1", rows(1, 1), views="overwrite"),
        with_append(shards.table("to_last")),
        with_append(table),
    ):
        assert ".one, which would delete the rows" in client.commit(xid).fails("INVALID_REQUEST").error["message"]
        client.rollback(xid).ok()
    assert in_one() == old(1, 2) and held_by(shards, "t") == [old(1, 2, 3)] * 2

    xid = staged(client, table, "1", rows(1, 1), views="skip")
    client.write(xid, insert(one), rows(1, 1), overwrite="1").ok()
    client.commit(xid).ok()
    client.commit(staged(client, shards.table("to_all"), "2")).ok()
    assert in_one() == {(1, 1): 3} and held_by(shards, "t") == [{(1, 1): n, **old(2, 3)} for n in (2, 1)]


@pytest.mark.slow
def test_another_source_on_one_shard(shards):
    table, sums, other = (make(shards, name) for name in ("t", "sums", "other"))
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.sums_local AS SELECT * FROM {db}.t_local")
    shards.engines[1].query(f"CREATE MATERIALIZED VIEW {shards.table('w')} TO {sums} AS SELECT * FROM {other}")
    xid = staged(shards.client, table, "1", rows(1, 1), views="overwrite")
    assert ".other through " in shards.client.commit(xid).fails("OUTSIDE_OVERWRITE").error["message"]
    shards.client.rollback(xid).ok()
    assert held_by(shards, "t") == held_by(shards, "sums") == [old(1, 2, 3)] * 2


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_appends_have_one_order_if_the_engine_combines_rows(shards, engine_name):
    """An overwrite of another table delays the first commit's branch, which the later ones would overtake."""
    client, far = shards.client, deleter(shards.nodes[1].url)
    table = make(shards, "t", engine="ReplacingMergeTree")
    sums = make(shards, "sums", engine="SummingMergeTree")
    source, plain, gate = (make(shards, name) for name in ("source", "plain", "gate"))
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.t_local AS SELECT * FROM {db}.source_local")
    first = begin(client)
    for each in table, plain, sums, gate:
        client.write(first, insert(each), rows(1, 1)).ok()
    later = [appended(client, each, rows(run, 1)) for run, each in enumerate((table, source, table, source), 2)]
    with slow_reader(shards.engines[1], shards.table("gate_local")):
        delay = staged(far, shards.table("gate_local"), "1")
        waits(far, delay, "A running SELECT")
        waits(client, first, delay)
        for xid in later:
            waits(client, xid, "which also writes into")
        for each, body in (table, rows(6, 2)), (plain, rows(6, 1)), (sums, rows(6, 1)), (table, rows(6, 1, n=1)):
            client.commit(appended(client, each, body)).ok()
    for xid in (first, *later):
        client.commit(xid).ok()
    winners = f"SELECT run FROM {shards.table('t_local')} FINAL WHERE day = 1 AND k = {{}}"
    assert [engine.value(winners.format(k)) for k, engine in enumerate(shards.engines)] == ["5", "5"]
