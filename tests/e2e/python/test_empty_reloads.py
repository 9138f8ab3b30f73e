# SPDX-License-Identifier: Apache-2.0
"""A reload whose source has failed changes nothing: in Python, and with `chxa load`."""

import pickle

import pytest

from days import COLUMNS, LAYOUT, deleter, held, make, old, rows, staged
from python_package import chxa, connect, engine_name, library, store_name, tap  # noqa: F401
from tool import Tool

errors = chxa.errors


def load(node, table, *options, data=b"", status=0):
    words = ("load", "--user", "admin", "-t", table.replace("`", ""), "--format", "TSV", *options)
    return Tool(node.url)(*words, input=data, exit=status).err


def reload(node, table, partitions, data=b"", views=None, **options):
    with chxa.transaction(chxa.Node(node.url, user="admin"), **options) as txn:
        txn.overwrite(table, partitions, views=views)
        txn.raw_insert(table, None, data, fmt="TSV")


@pytest.mark.slow
@pytest.mark.both_pairs
def test_the_tool(engine, node, client):
    table = make(engine, "t", "ReplicatedMergeTree")
    for options, data, cause in (
        (["--overwrite", "1", "--txn", "day"], b"", "empty partition 1 of"),
        (["--overwrite", "1,2", "--min-rows", "1"], rows(1, 1), "empty partition 2 of"),
        (["--overwrite", "all", "--dry-run"], b"", "would empty partition"),
        (["--delete", "day = 1"], b"day\trun\tk\n", "would only delete"),
    ):
        said = load(node, table, *options, data=data, status=1)
        assert cause in said
        assert "--min-rows 0" in said
    load(node, table, "--overwrite", "written")
    assert held(engine, table) == old(1, 2, 3)
    assert client.list(unfinished=1).ok()["transactions"] == []
    load(node, table, "--overwrite", "1,9", "--txn", "day", data=rows(1, 1))  # 9 has no old rows either
    load(node, table, "--overwrite", "2", "--min-rows", "0")
    assert held(engine, table) == {(1, 1): 3} | old(3)
    load(node, table, "--delete", "day = 3", "--min-rows", "0")
    load(node, table, "--overwrite", "all", data=rows(2, 2))
    assert held(engine, table) == {(2, 2): 3}


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
def test_python(engine, node, batch):
    table, client = make(engine, "t"), connect(node.url, engine, username="admin")
    empty = library("pandas").DataFrame({"day": [], "run": [], "k": []})

    def delete(insert, **options):
        with chxa.transaction(client, batch=batch, **options) as txn:
            txn.delete("t", "day = 3")
            insert(txn)

    for attempt in (
        lambda: reload(node, table, [1], batch=batch, name="day"),
        lambda: reload(node, table, [1, 2], rows(1, 1), batch=batch),
        lambda: reload(node, table, "all", batch=batch),
        lambda: delete(lambda txn: txn.insert_df("t", empty)),
        lambda: delete(lambda txn: txn.raw_insert("t", None, "day,run,k\n", fmt="CSVWithNames")),
        lambda: delete(lambda txn: pickle.loads(pickle.dumps(txn)).insert_df("t", empty)),
    ):
        with pytest.raises(errors.EmptyReload, match="allow_empty"):
            attempt()
    assert held(engine, table) == old(1, 2, 3)
    reload(node, table, [1, 9], rows(1, 1), batch=batch, name="day")
    reload(node, table, [2], batch=batch, allow_empty=True)
    delete(lambda txn: txn.raw_insert("t", None, rows(1, 3, n=1), fmt="TSV"))
    assert held(engine, table) == {(1, 1): 3, (3, 1): 1}
    delete(lambda txn: txn.insert_df("t", empty), allow_empty=True)
    with chxa.transaction(client) as txn:
        txn.delete("t", "day = 1")
    assert held(engine, table) == {}


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
def test_one_of_two_tables_gets_no_rows(engine, node, batch):
    full, other = make(engine, "full", "ReplicatedMergeTree"), make(engine, "other")
    client = connect(node.url, engine, username="admin")
    empty = library("pandas").DataFrame({"day": [], "run": [], "k": []})

    def delete(day, insert, **options):
        with chxa.transaction(client, batch=batch, **options) as txn:
            for table in full, other:
                txn.delete(table, f"day = {day}")
            txn.insert(full, [(day, 1, 0)], ["day", "run", "k"])
            insert(txn)

    for insert in (
        lambda txn: txn.insert_df("other", empty),
        lambda txn: txn.raw_insert(other, None, b"", fmt="TSV"),
        lambda txn: pickle.loads(pickle.dumps(txn)).insert_df("other", empty),
    ):
        with pytest.raises(errors.EmptyReload, match=r"\.other, which gets no rows.*allow_empty"):
            delete(1, insert)
    assert held(engine, full) == held(engine, other) == old(1, 2, 3)
    delete(1, lambda txn: txn.insert_df("other", empty), allow_empty=True)
    delete(2, lambda txn: None)  # as a job that moves rows does
    delete(3, lambda txn: (txn.insert_df("other", empty), txn.raw_insert(other, None, rows(1, 3, n=1), fmt="TSV")))
    assert [held(engine, full), held(engine, other)] == [{(day, 1): 1 for day in (1, 2, 3)}, {(3, 1): 1}]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_day_without_refunds(engine, node):
    orders, refunds = make(engine, "orders", "ReplicatedMergeTree"), make(engine, "refunds", days=(2,))
    client = connect(node.url, engine, username="admin")

    def reload_day(day, n_orders, **options):
        with chxa.transaction(client, **options) as txn:
            for table in "orders", refunds:
                txn.delete(table, f"day = {day}")
            txn.insert("orders", [(day, 1, k) for k in range(n_orders)], ["day", "run", "k"])
            txn.insert("refunds", [], ["day", "run", "k"])

    reload_day(1, 2)
    reload_day(9, 0)  # a holiday
    load(node, orders, "--delete", "day = 9")
    with pytest.raises(errors.EmptyReload, match="refunds, which gets no rows"):
        reload_day(2, 2, allow_empty=["orders"])
    with pytest.raises(errors.EmptyReload, match="orders, which gets no rows"):
        reload_day(2, 0, allow_empty=["refunds"])
    assert [held(engine, orders), held(engine, refunds)] == [{(1, 1): 2} | old(2, 3), old(2)]
    reload_day(2, 2, allow_empty=["refunds"])
    assert [held(engine, orders), held(engine, refunds)] == [{(1, 1): 2, (2, 1): 2} | old(3), {}]
    with pytest.raises(errors.Misuse, match="list of tables"):
        chxa.transaction(client, allow_empty=[1])


def test_a_worker_knows_what_may_be_empty(engine, node):
    table, client = make(engine, "t"), chxa.Node(node.url, user="admin")
    with pytest.raises(errors.EmptyReload), chxa.transaction(client, allow_empty=["other"]) as txn:
        chxa.join(client, txn.ticket).overwrite(table, [1])
    with chxa.transaction(client, allow_empty=[table]) as txn:
        chxa.join(client, txn.ticket).overwrite(table, [1])
    assert held(engine, table) == old(2, 3)


@pytest.mark.slow
def test_a_delete_asks_about_views(engine, node):
    table, daily, client = make(engine, "t"), make(engine, "daily"), chxa.Node(node.url, user="admin")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {daily} AS SELECT * FROM {table}")

    def reload_day(run, *tables, views=None, settings=None):
        with chxa.transaction(client) as txn:
            for each in tables:
                txn.delete(each, "day = 1", views=views)
            txn.raw_insert(table, None, rows(run, 1), settings, "TSV")

    with pytest.raises(errors.TargetHasViews, match=r"\.daily\. Delete from them too"):
        reload_day(1, table)
    assert held(engine, table) == held(engine, daily) == old(1, 2, 3)
    for run in 1, 2:
        reload_day(run, table, daily)
    reload_day(3, table, settings={"chxa_views": "skip"})
    reload_day(4, table, views="apply")
    assert held(engine, daily) == {(1, 2): 3, (1, 4): 3} | old(2, 3)
    with pytest.raises(errors.Blocked, match="rows were added"), chxa.transaction(client) as txn:
        txn.delete(table, "day = 1", views="apply")  # it is still a DELETE, which takes no later row
        txn.raw_insert(table, None, rows(5, 1), fmt="TSV")
        engine.query(f"INSERT INTO {table} VALUES (1, 6, 0)")
    assert txn._node.find(txn.xid)["state"].startswith("Abort")
    with pytest.raises(errors.Blocked, match="rows were added"), chxa.transaction(client, "again") as txn:
        txn.delete(table, "day = 1")
        engine.query(f"INSERT INTO {table} VALUES (1, 7, 0)")
    with chxa.transaction(client, "again") as txn:  # without an insert, it just deletes
        txn.delete(table, "day = 1")
    assert held(engine, table) == old(2, 3)
    with chxa.Sink(client, "changes").transaction(1) as txn:  # a sink's batch may have only deletes
        txn.delete(table, "day = 2", views="apply")
    assert held(engine, table) == old(3)


def test_a_reload_with_rows_sends_no_further_request(engine, node, tap):
    table, client = make(engine, "t"), chxa.Node(tap.url, user="admin")
    with chxa.Sink(client, "days").transaction(1) as txn:
        txn.overwrite(table, [1])
        txn.raw_insert(table, None, rows(1, 1), fmt="TSV")
    with chxa.transaction(client) as txn:
        txn.delete(table, "day = 2")
        txn.raw_insert(table, None, rows(1, 2), fmt="TSV")
    assert tap.sent.count(b"/commit") == 2 and b"check-reload" not in tap.sent


def test_the_tables_of_views(engine, node):
    source, odd = engine.make("source", COLUMNS, "ENGINE = Null"), make(engine, "odd")
    kept = make(engine, "kept")
    for name, to, where in (("v", odd, "k % 2"), ("w", kept, "1")):
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table(name)} TO {to} AS SELECT * FROM {source} WHERE {where}")
    with pytest.raises(errors.EmptyReload, match="partition 2"):
        reload(node, source, [1, 2], rows(1, 1), "overwrite")
    reload(node, source, [1], rows(1, 1, n=1), "overwrite")  # a view may leave all rows out
    assert [held(engine, odd), held(engine, kept)] == [old(2, 3), {(1, 1): 1} | old(2, 3)]


def test_a_replica_that_lacks_the_day(engine, node):
    path = f"ENGINE = ReplicatedMergeTree('/empty/{engine.name}/{engine.database}', '{{}}') {LAYOUT}"
    here, there = (engine.make(name, COLUMNS, path.format(name)) for name in ("here", "there"))
    engine.query(f"SYSTEM STOP FETCHES {here}")
    engine.query(f"INSERT INTO {there} VALUES (1, 0, 0)")
    engine.query(f"SYSTEM SYNC REPLICA {here} PULL")
    with pytest.raises(errors.EmptyReload):
        reload(node, here, [1])
    assert engine.count(there) == 1


def test_the_request(engine, node):
    admin = deleter(node.url)
    xid = staged(admin, make(engine, "t"), "all", rows(1, 1, 2), allow_empty=None)

    def check(body=None):
        return admin.request("POST", admin.path(xid, "check-reload"), body)

    check().ok()
    check(b'{"every_partition": true}').fails("EMPTY_RELOAD")
    admin.rollback(xid).ok()
    check().fails("WRONG_STATE")


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_on_shards(start_shards):
    shards = start_shards()
    table, node = shards.make("t", COLUMNS, LAYOUT, key="k"), shards.nodes[0]
    load(node, table, data=rows(0, 1, 2, n=1, first=1))  # only the other shard has rows
    assert "partition 2" in load(node, table, "--overwrite", "1,2", data=rows(1, 1, n=1), status=1)
    with pytest.raises(errors.EmptyReload), chxa.transaction(chxa.Node(node.url, user="admin")) as txn:
        txn.delete(table, "day = 2")
        txn.raw_insert(table, None, b"", fmt="TSV")
    reload(node, table, [1, 9], rows(1, 1, n=1))
    assert held(shards.engines[0], table) == {(1, 1): 1, (2, 0): 1}


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_two_tables_on_shards(start_shards):
    """One is filled by a view, and only on the other shard."""
    shards = start_shards()
    table, copy, other = (shards.make(name, COLUMNS, LAYOUT, key="k") for name in ("t", "copy", "other"))
    shards.query_all("CREATE MATERIALIZED VIEW {db}.v TO {db}.copy_local AS SELECT * FROM {db}.t_local")
    load(shards.nodes[0], other, data=rows(0, 1, n=1, first=1))

    def delete(*tables):
        with chxa.transaction(chxa.Node(shards.nodes[0].url, user="admin")) as txn:
            for each in tables:
                txn.delete(each, "day = 1")
            txn.raw_insert(table, None, rows(1, 1, n=1, first=1), fmt="TSV")
            txn.raw_insert(other, None, b"", fmt="TSV")

    with pytest.raises(errors.EmptyReload, match="other, which gets no rows"):
        delete(table, copy, other)
    delete(table, copy)
    assert held(shards.engines[0], copy) == {(1, 1): 1}
