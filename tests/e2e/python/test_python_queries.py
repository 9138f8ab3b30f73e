# SPDX-License-Identifier: Apache-2.0
"""client/python: within a transaction's block, the queries of its client see its changes."""

import asyncio
import gc
import pickle
import threading
import weakref

import pytest

from python_package import chxa, connect, engine_name, library, shop, store_name, tap  # noqa: F401

errors = chxa.errors
COUNT = "SELECT count() AS n FROM orders"
LONG = list(range(3000))  # so the client sends a form


def first_block(stream):
    with stream:
        return next(stream)


def external():
    kind = library("clickhouse_connect.driver.external").ExternalData
    return kind(data=b"7\n", file_name="seven", fmt="CSV", structure="k UInt8")


def in_a_temporary_table(client, *statements):
    for statement in statements:
        client.command(statement)
    return client.command("SELECT max(n) FROM counted")


WAYS = {
    "command": lambda c, sql: c.command(f"/* a comment */ {sql}"),
    "query": lambda c, sql: c.query(f"WITH 'INSERT INTO' AS words {sql}").first_row[0],
    "query_np": lambda c, sql: c.query_np(sql)[0][0],
    "query_df": lambda c, sql: c.query_df(sql).n[0],
    "query_arrow": lambda c, sql: c.query_arrow(sql)["n"][0].as_py(),
    "query_df_arrow": lambda c, sql: c.query_df_arrow(sql).n[0],
    "raw_query": lambda c, sql: int(c.raw_query(sql)),
    "raw_stream": lambda c, sql: int(c.raw_stream(sql).read()),
    "query_rows_stream": lambda c, sql: first_block(c.query_rows_stream(sql))[0],
    "query_row_block_stream": lambda c, sql: first_block(c.query_row_block_stream(sql))[0][0],
    "query_column_block_stream": lambda c, sql: first_block(c.query_column_block_stream(sql))[0][0],
    "query_np_stream": lambda c, sql: first_block(c.query_np_stream(sql))[0][0],
    "query_df_stream": lambda c, sql: first_block(c.query_df_stream(sql)).n[0],
    "query_arrow_stream": lambda c, sql: first_block(c.query_arrow_stream(sql))["n"][0].as_py(),
    "query_df_arrow_stream": lambda c, sql: first_block(c.query_df_arrow_stream(sql)).n[0],
    "a context": lambda c, sql: c.query(context=c.create_query_context(sql)).first_row[0],
    "external data": lambda c, sql: c.query(f"{sql} WHERE 7 IN seven", external_data=external()).first_row[0],
    "a form": lambda c, sql: c.query(f"{sql} WHERE has({{a:Array(UInt16)}}, 7)", {"a": LONG}).first_row[0],
}


def row(number):
    return [[number, f"row {number}"]]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_each_way_to_query(shop, engine, node):
    client = shop.client
    assert {name for name in dir(client) if name.startswith("query_") and callable(getattr(client, name))} <= set(WAYS)
    shop.load("old", [1])
    with chxa.transaction(client) as txn:
        assert client.command(COUNT) == 1
        txn.insert("orders", row(2))
        for name, way in WAYS.items():
            in_form = name == "external data"  # whose table might have the bare name
            assert way(client, f"SELECT count() AS n FROM {engine.table('orders')}" if in_form else COUNT) == 2, name
            assert way(client, "SELECT count() AS n FROM lines") == 1, name
        assert txn.query(f"{COUNT} WHERE length(text) < {{n:UInt8}}", {"n": 9}).first_row[0] == 2
        assert pickle.loads(pickle.dumps(txn)).query(COUNT).first_row[0] == 2
        with pytest.raises(Exception, match="would miss"):
            WAYS["external data"](client, COUNT)
        assert client.command(f"{COUNT} SETTINGS chxa_committed_reads = 1") == 1
        with pytest.raises(errors.Misuse, match="takes a SELECT"):
            txn.query("INSERT INTO orders VALUES (3, 'row 3')")
        txn.rollback()
        assert client.command(COUNT) == 1


def test_a_client_that_always_sends_forms(shop, engine, node):
    client = connect(node.url, engine, form_encode_query_params=True)
    with chxa.transaction(client) as txn:
        txn.insert("orders", row(1))
        assert client.query(f"{COUNT} WHERE length(text) < {{n:UInt8}}", {"n": 9}).first_row[0] == 1


@pytest.mark.own_account
def test_a_list_as_a_parameter(shop):
    select, ids = "SELECT * FROM orders WHERE n IN {ids:Array(UInt64)}", {"ids": LONG[2:]}
    with chxa.transaction(shop.client) as txn:
        txn.insert("orders", row(1) + row(2))
        assert txn.query(select, ids).result_rows == [(2, "row 2")]
        assert txn.insert_select("lines", select, parameters=ids) == 1


def test_a_watermark_follows_the_new_rows(shop):
    client = shop.client
    for last in 3, 6:
        with chxa.transaction(client) as txn:
            done = client.command("SELECT max(n) FROM lines")
            txn.insert("orders", [row(n)[0] for n in range(done + 1, last + 1)])
            txn.insert("lines", row(client.command("SELECT max(n) FROM orders")))
    assert (shop.column("orders"), shop.column("lines")) == ([1, 2, 3, 4, 5, 6], [3, 6])


def test_a_failed_check_commits_nothing(shop):
    with pytest.raises(ValueError, match="doubles"), chxa.transaction(shop.client) as txn:
        txn.insert("orders", row(1) + row(1))
        if shop.client.command("SELECT count() - uniqExact(n) FROM orders"):
            raise ValueError("doubles")
    assert shop.numbers() == []


@pytest.mark.own_account
def test_after_the_prepare_and_in_an_audit(shop, engine):
    shop.load("old", [1])
    with chxa.transaction(shop.client) as txn:
        txn.insert("orders", row(2))
        txn.prepare()
        with pytest.raises(Exception, match="would miss"):
            shop.client.command(COUNT)
        new = txn.audit()[engine.table("orders").replace("`", "")]
        assert shop.client.command(f"SELECT count() FROM {new} WHERE n NOT IN (SELECT n FROM orders)") == 1


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
def test_statements_that_run_at_once(shop, engine, node, batch):
    """They cannot see the changes, so they may read only other tables."""
    engine.make("log", "n UInt64, text String", "ENGINE = MergeTree ORDER BY n")
    engine.query(f"CREATE VIEW {engine.table('shown')} AS SELECT * FROM {engine.table('orders')}")
    client = connect(node.url.replace("//", "//admin:@"), engine)
    shop.load("old", [1])
    with chxa.transaction(client, batch=batch) as txn:
        client.command("INSERT INTO log SELECT * FROM shown")
        txn.insert("orders", row(2))
        for statement in (
            "INSERT INTO log SELECT * FROM orders",
            f"INSERT INTO log SELECT * FROM `{engine.database}`.`orders`",
            "INSERT INTO log SELECT * FROM {t:Identifier}",
            "INSERT INTO log SELECT * FROM shown",
            "INSERT INTO log VALUES ((SELECT max(n) FROM orders), '')",
            "DELETE FROM log WHERE n IN (SELECT n FROM orders)",
            "ALTER TABLE log REPLACE PARTITION tuple() FROM orders",
            "CREATE TABLE copy ORDER BY n AS SELECT * FROM orders",
        ):
            with pytest.raises(errors.Misuse, match="txn.insert_select"):
                client.command(statement, {"t": "orders"} if "{t" in statement else None)
        for statement in (
            "EXCHANGE TABLES log AND orders",
            "ALTER TABLE orders MOVE PARTITION tuple() TO TABLE log",
            "ALTER TABLE `orders` UPDATE text = '' WHERE 1",
            "ALTER TABLE orders DELETE WHERE 1",
            f"/* all */ DELETE FROM {engine.table('orders')} WHERE 1",
            "truncate orders",
            "OPTIMIZE TABLE orders FINAL",
        ):
            with pytest.raises(errors.Misuse, match="txn.overwrite"):
                client.command(statement)
        client.command("DELETE FROM log WHERE text = 'orders'")
        client.command("ALTER TABLE orders ADD COLUMN IF NOT EXISTS n UInt64")
        client.insert("log", row(3))
        client.raw_insert("log", insert_block="4,select from orders\n", fmt="CSV")
        client.command("INSERT INTO log VALUES (5, 'select from orders')")
        client.command("INSERT INTO log SELECT n + 5, text FROM lines")
        client.command("CREATE VIEW later AS SELECT * FROM orders")
        assert in_a_temporary_table(client, f"CREATE TEMPORARY TABLE counted AS {COUNT}") == 2
        empty = "DROP TEMPORARY TABLE IF EXISTS counted", "CREATE TEMPORARY TABLE counted (n UInt64)"
        assert in_a_temporary_table(client, *empty, f"INSERT INTO counted {COUNT}") == 2
        txn.rollback()
    assert engine.rows(f"SELECT arraySort(groupArray(n)) FROM {engine.table('log')}") == [["[1,3,4,5,6]"]]


def test_two_transactions_of_one_client(shop):
    client = shop.client
    with chxa.transaction(client) as outer, chxa.transaction(client) as inner:
        outer.insert("orders", row(1))
        inner.insert("lines", row(1))
        assert client.command(COUNT) == 1
        assert client.command("SELECT count() FROM lines") == 1
        with pytest.raises(errors.Misuse, match="txn.query"):
            client.command("SELECT count() FROM orders, lines")


@pytest.mark.parametrize(("has_session", "count"), [(True, 1), (False, 0)])
def test_another_thread(shop, engine, node, has_session, count):
    """A client without a session is meant to be shared, so that thread may do another job."""
    client, seen = connect(node.url, engine, autogenerate_session_id=has_session), []
    with chxa.transaction(client) as txn:
        txn.insert("orders", row(1))
        thread = threading.Thread(target=lambda: seen.append(client.command(COUNT)))
        thread.start()
        thread.join()
        assert seen == [count] and client.command(COUNT) == 1


def test_a_client_at_another_node_than_its_transaction(shop, engine, node, tap):
    client = connect(tap.url, engine)
    both = chxa.Node(client, others=[node.url])
    both.url = node.url
    with chxa.transaction(both) as txn:
        txn.insert("orders", row(1))
        assert client.command("SELECT count() FROM lines") == 0
        with pytest.raises(errors.Misuse, match="txn.query"):
            client.command(COUNT)
        assert txn.query(COUNT).first_row[0] == 1


def test_the_client_is_not_kept(shop, engine, node):
    client = connect(node.url, engine)
    with chxa.transaction(client) as txn:
        txn.insert("orders", row(1))
    reference = weakref.ref(client)
    del client, txn
    gc.collect()
    assert reference() is None


def test_each_task_sees_its_own_transaction(shop, engine, node):
    async def arrow(client):
        async with await client.query_arrow_stream(COUNT) as stream:
            return [batch["n"][0].as_py() async for batch in stream]

    async def first(result):
        return (await result).first_row[0]

    async def job(client, numbers, all_written):
        async with chxa.aio.transaction(client) as txn:
            await asyncio.gather(*(txn.insert("orders", row(n)) for n in numbers))
            await all_written.wait()
            count = len(numbers)
            form = f"{COUNT} WHERE has({{a:Array(UInt16)}}, 7)", {"a": LONG}
            assert await asyncio.create_task(client.command(COUNT)) == count
            assert await first(txn.query(COUNT)) == count
            assert await first(client.query(*form)) == count
            assert await arrow(client) == [count]
            with pytest.raises(errors.Misuse, match="txn.insert_select"):
                await client.command("INSERT INTO lines SELECT * FROM orders")
            await all_written.wait()

    async def bystander(client, all_written):
        await all_written.wait()
        assert await client.command(COUNT) == 0
        await all_written.wait()

    async def main():
        client = await library("clickhouse_connect").get_async_client(dsn=node.url, database=engine.database)
        barrier = asyncio.Barrier(3)
        async with client, asyncio.TaskGroup() as tasks:
            for task in job(client, [1], barrier), job(client, [2, 3], barrier), bystander(client, barrier):
                tasks.create_task(task)

    asyncio.run(main())
    assert shop.column("orders") == [1, 2, 3]
