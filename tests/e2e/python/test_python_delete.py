# SPDX-License-Identifier: Apache-2.0
"""client/python: txn.delete, also in replays, workers and sinks."""

import asyncio
import datetime
import hashlib
import zoneinfo
from concurrent.futures import ThreadPoolExecutor

import pytest

from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from python_package import chxa, connect, engine_name, library, store_name  # noqa: F401
from reloading import OLD, cents  # noqa: F401

errors = chxa.errors


@pytest.fixture
def client(engine, ida, node):
    return connect(node.url, engine, username=ida.name)


def add(txn, amount):
    txn.raw_insert("orders", None, f"7,2026-12-25,{amount}\n", fmt="CSV")


def test_a_replay_deletes_nothing(client, cents):
    def load(name, amount, tenant=7):
        with chxa.transaction(client, name, batch=True) as txn:
            txn.delete("orders", "tenant = {tenant:UInt8} AND day = '2026-12-25'", {"tenant": tenant})
            add(txn, amount)
        return txn.replay, cents()

    assert load("first", 10) == (False, [1, 2, 10])
    assert load("second", 20) == (False, [1, 2, 20])
    assert load("first", 10) == (True, [1, 2, 20])
    with pytest.raises(errors.WriteIdReused):
        load("first", 10, tenant=8)
    assert cents() == [1, 2, 20]


def test_a_named_load_keeps_the_digest_of_older_releases(engine, node, cents):
    admin, table = chxa.Node(node.url, user="admin"), engine.table("orders")
    with chxa.transaction(admin, "old") as txn:
        txn.delete(table, "cents = 4")
    context = "(None, [('chxa_views', 'skip')])\nNone\n"
    write = f"{context}INSERT INTO {table} SETTINGS chxa_delete = 'cents = 4' FORMAT TabSeparated\n"
    digest = hashlib.sha256(hashlib.sha256(write.encode()).hexdigest().encode()).hexdigest()
    assert (admin.find("old")["meta"]["sha256"], cents()) == (digest, [1, 2, 3])


@pytest.mark.slow
def test_a_condition_means_what_it_does_directly(engine, ida, client, cents):
    table = engine.make("texts", "s String", "ENGINE = MergeTree ORDER BY s")
    client.insert("texts", [[text] for text in ("it's", "a_b", "axb", "\\", "\n", "ü", "7", "stays")])
    many = ", ".join(f"'{n}'" for n in range(15000))
    conditions = ["s = 'it''s' -- why", r"s LIKE 'a\_b'", "s IN ('\\\\',\n'\\n', 'ü')", f"s IN ({many})"]
    for number, condition in enumerate(conditions):
        expected = ida.rows(f"SELECT s FROM {table} WHERE NOT ({condition}\n) ORDER BY s")
        with chxa.transaction(client, f"texts-{number}") as txn:
            txn.delete("texts", condition)
        assert ida.rows(f"SELECT s FROM {table} ORDER BY s") == expected
    assert expected == [["axb"], ["stays"]]


@pytest.mark.slow
def test_a_later_row_fails_the_commit(client, cents):
    hasty = chxa.Node(client, wait_seconds=20)
    with pytest.raises(errors.Blocked, match="run the job again") as raised, chxa.transaction(hasty, "late") as txn:
        txn.delete("orders", "tenant = 7 AND day = '2026-12-25'")
        add(txn, 10)
        with chxa.transaction(client, "other") as other:
            add(other, 20)
    assert not raised.value.retryable
    assert (hasty.find(txn.xid)["state"], cents()) == ("Aborted", [*OLD, 20])


def test_a_refused_delete_leaves_the_transaction_open(client, cents):
    with chxa.transaction(client, "refused") as txn:
        for wrong in ("", " ", None, True):
            with pytest.raises(errors.Misuse):
                txn.delete("orders", wrong)
        with pytest.raises(errors.InvalidQuery):
            txn.delete("orders", "rand() % 2")
        add(txn, 10)
        with pytest.raises(errors.InvalidRequest, match="first"):
            txn.delete("orders", "1")
    assert cents() == [*OLD, 10]


@pytest.mark.slow
def test_other_ways(engine, ida, node, client, cents):
    with chxa.transaction(client, "no-rows", allow_empty=True) as txn:
        txn.insert("orders", [], settings={"chxa_delete": "cents = 1"})
        txn.prepare()
        assert ([engine.count(name) for name in txn.audit().values()], cents()) == ([0], OLD)
    with chxa.transaction(client, "worker") as txn:
        chxa.join(client, txn.ticket).delete("orders", "cents IN (SELECT 2)")
        add(txn, 10)
    with chxa.Sink(client, "feed").transaction(1) as txn:
        txn.delete("orders", "cents = 3")

    async def delete():
        async with chxa.aio.transaction(chxa.Node(node.url, user=ida.name), "async") as txn:
            await txn.delete(engine.table("orders"), "cents = 4")

    asyncio.run(delete())
    assert cents() == [10]


@pytest.mark.slow
@pytest.mark.parametrize("server_zone", ["UTC", "America/New_York"])
def test_parameters_are_bound_as_in_a_direct_delete(engine, ida, client, cents, server_zone):
    client.server_tz = zoneinfo.ZoneInfo(server_zone)  # as the client of such a server has it
    ida.grant("ALTER UPDATE ON db*.*")
    stamp, noon = library("pandas").Timestamp, datetime.datetime(2026, 12, 25, 12)
    tokyo = noon.replace(tzinfo=zoneinfo.ZoneInfo("Asia/Tokyo"))
    cases = [
        *(("at = {d:DateTime}", {"d": moment}) for moment in (noon, tokyo, stamp(noon), stamp(tokyo))),
        ("at = {d:DateTime('Europe/Berlin')}", {"d": tokyo}),
        ("at < {d:DateTime64(6)}", {"d": tokyo.replace(microsecond=5)}),
        ("toDate(at) IN {d:Array(Date)}", {"d": [noon.date(), datetime.date(2026, 12, 26)]}),
        ("s IN {s:Array(String)}", {"s": ["it's\\1"]}),
        ("at = %(d)s AND s LIKE 'it%%'", {"d": tokyo}),
        ("toDate(at) = %s OR s IN %s", (noon.date(), ("it's\\1", "') OR ('1"))),
        ("s LIKE '%1'", None),
    ]
    rows = [[int(tokyo.timestamp()) + 3600 * (n - 36), f"it's\\{n}"] for n in range(72)]
    for number, (condition, parameters) in enumerate(cases):
        direct, staged = (
            engine.make(f"{name}{number}", "at DateTime, s String", "ENGINE = MergeTree ORDER BY at") for name in "ds"
        )
        for table in (direct, staged):
            client.insert(table, rows)
        client.command(f"DELETE FROM {direct} WHERE {condition}", parameters)
        with chxa.transaction(client, f"bound-{number}") as txn:
            txn.delete(staged, condition, parameters)
        expected = ida.rows(f"SELECT * FROM {direct} ORDER BY at")
        assert 0 < len(expected) < len(rows), condition
        assert ida.rows(f"SELECT * FROM {staged} ORDER BY at") == expected, condition


@pytest.mark.slow
def test_parameters_without_a_client(engine, ida, node, cents):
    with chxa.transaction(chxa.Node(node.url, user=ida.name), "url") as txn:
        for wrong in (("cents = %s", (1,)), ("day < {d:DateTime}", {"d": datetime.datetime(2027, 1, 1)})):
            with pytest.raises(errors.Misuse):
                txn.delete(engine.table("orders"), *wrong)
        txn.delete(engine.table("orders"), "cents = {n:UInt8}", {"n": 4})
    assert cents() == [1, 2, 3]


@pytest.mark.slow
@pytest.mark.parametrize("way", ["plain", "worker", "asyncio"])
def test_queries_run_in_the_session(engine, ida, node, client, cents, way):
    """A lasting table has the name of the temporary one, and no rows."""
    engine.make("stage", "tenant UInt8, day Date", "ENGINE = MergeTree ORDER BY day")
    ida.grant("TABLE ENGINE ON Memory")
    client.command("CREATE TEMPORARY TABLE stage AS SELECT 7 AS tenant, toDate('2026-12-25') AS day")
    where, select = "(tenant, day) IN (SELECT * FROM stage)", "SELECT *, {} + sleep(0.2) FROM stage".format

    async def in_tasks():
        login = {"username": ida.name, "database": engine.database, "session_id": client.params["session_id"]}
        async with (
            await library("clickhouse_connect").get_async_client(dsn=node.url, **login) as other,
            chxa.aio.transaction(other, "day") as txn,
        ):
            await txn.delete("orders", where)
            await asyncio.gather(*(txn.insert_select("orders", select(amount)) for amount in (10, 20, 30)))

    if way == "asyncio":
        asyncio.run(in_tasks())
    else:
        with chxa.transaction(client, "day") as txn, ThreadPoolExecutor() as pool:
            writer = txn if way == "plain" else chxa.join(client, txn.ticket)
            writer.delete("orders", where)
            queries = [pool.submit(writer.insert_select, "orders", select(amount)) for amount in (10, 20)]
            add(writer, 30)
            assert [query.result() for query in queries] == [1, 1]
    assert cents() == [1, 2, 10, 20, 30]
