# SPDX-License-Identifier: Apache-2.0
"""client/python: every method follows the USE, SET and SET ROLE of its client, also in workers and at other nodes."""

import asyncio
import io
import multiprocessing
import pickle
import threading

import pytest

from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from python_package import chxa, engine_name, library, store_name, tap  # noqa: F401

errors = chxa.errors
WAYS = ["plain", "fork", "pickle", "ticket"]


class Twins:
    """The user's default database and another one each have a table t, with one old row."""

    def __init__(self, engine, user, url):  # noqa: F811
        self.engine, self.url = engine, url
        self.usual, self.other, self.user = engine.database, f"{engine.database}_2", user.name
        engine.query(f"CREATE DATABASE {self.other}")
        for database, note in ((self.usual, "Int8"), (self.other, "String")):
            columns = f"day UInt8, note Nullable({note})"
            engine.query(f"CREATE TABLE {database}.t ({columns}) ENGINE = MergeTree PARTITION BY day ORDER BY day")
            engine.query(f"INSERT INTO {database}.t VALUES (1, '0')")
        user.manage(f"ALTER USER {user.name} DEFAULT DATABASE {self.usual}")
        user.revoke("INSERT ON db*.*")
        user.manage(f"CREATE ROLE {user.name}_writer, {user.name}_reader")
        user.manage(f"GRANT INSERT, ALTER DELETE, ALTER UPDATE ON db*.* TO {user.name}_writer")
        user.grant(f"{user.name}_writer", f"{user.name}_reader")
        user.grant(f"ALTER DELETE ON {user.database}.*")
        self.client = self.connect()
        self.client.command(f"USE {self.other}")
        self.client.command("SET format_csv_null_representation = 'NA'")

    def connect(self, **options):
        return library("clickhouse_connect").get_client(dsn=self.url, username=self.user, **options)

    def through(self, way, txn, work):
        if way != "fork":
            makers = {"pickle": lambda: pickle.loads(pickle.dumps(txn)), "plain": lambda: txn}
            work(makers.get(way, lambda: chxa.join(self.connect(), txn.ticket))())
            return
        process = multiprocessing.get_context("fork").Process(target=work, args=(txn,))
        process.start()
        process.join(60)
        assert process.exitcode == 0

    def notes(self):
        select = "SELECT ifNull(toString(note), 'NULL') AS n FROM {}.t ORDER BY n".format
        return [[note for (note,) in self.engine.rows(select(database))] for database in (self.usual, self.other)]


@pytest.fixture
def twins(engine, ida, tap):  # noqa: F811
    made = Twins(engine, ida, tap.url)
    yield made
    ida.manage(f"DROP ROLE {ida.name}_writer, {ida.name}_reader")
    engine.query(f"DROP DATABASE {made.other}")


def insert(txn):
    txn.insert("t", [[1, "a"]])
    txn.raw_insert("t", insert_block="1,NA\n", fmt="CSV")


@pytest.mark.slow
@pytest.mark.parametrize("way", WAYS)
def test_a_reload_follows_use_and_set(twins, way):
    for remove in (lambda txn: txn.overwrite("t", [1]), lambda txn: txn.delete("t", "day = 1")):
        with chxa.transaction(twins.client) as txn:
            remove(txn)
            twins.through(way, txn, insert)
        assert twins.notes() == [["0"], ["NULL", "a"]]


@pytest.mark.both_pairs
def test_a_worker_finds_the_table_on_each_version(engine, node):  # noqa: F811
    table = engine.make("t", "day UInt8, note Nullable(String)", "ENGINE = MergeTree ORDER BY day")
    client = library("clickhouse_connect").get_client(dsn=node.url)
    client.command(f"USE {engine.database}")
    client.command("SET format_csv_null_representation = 'NA'")
    with chxa.transaction(client) as txn:
        insert(txn)
        insert(pickle.loads(pickle.dumps(txn)))
    assert engine.rows(f"SELECT count(), count(note) FROM {table}") == [["4", "2"]]


def test_in_asyncio(twins):
    async def run():
        login = {"username": twins.user, "session_id": twins.client.params["session_id"]}
        client = await library("clickhouse_connect").get_async_client(dsn=twins.url, **login)
        async with client, chxa.aio.transaction(client) as txn:
            await asyncio.gather(txn.insert("t", [[1, "a"]]), txn.insert("t", [[1, "b"]]))

    asyncio.run(run())
    assert twins.notes() == [["0"], ["0", "a", "b"]]


@pytest.mark.parametrize("way", ["plain", "ticket"])
def test_a_role_limits_the_inserts(twins, way):
    twins.client.command(f"SET ROLE {twins.user}_reader")
    with pytest.raises(errors.AccessDenied), chxa.transaction(twins.client) as txn:
        twins.through(way, txn, insert)
    assert twins.notes() == [["0"], ["0"]]


def test_a_fail_over_takes_the_session_along(twins, node, tap):  # noqa: F811
    both = chxa.Node(twins.client, others=[node.url])
    tap.passed = lambda *_: False
    with chxa.transaction(both) as txn:
        txn.overwrite("t", [1])
        insert(txn)
    assert both.url == node.url
    assert twins.notes() == [["0"], ["NULL", "a"]]


def test_a_change_within_the_block_counts_or_is_refused(twins):
    def run(way):
        twins.client.command(f"USE {twins.usual}")
        with chxa.transaction(twins.client) as txn:
            twins.client.command(f"USE {twins.other}")
            twins.through(way, txn, lambda writer: writer.raw_insert("t", insert_block="1,7\n", fmt="CSV"))

    with pytest.raises(errors.Misuse, match="before the transaction"):
        run("pickle")
    run("plain")
    assert twins.notes() == [["0"], ["0", "7"]]


def test_a_rerun_in_another_database_is_no_replay(twins):
    def run():
        with chxa.transaction(twins.client, "day") as txn:
            txn.raw_insert("t", insert_block="1,7\n", fmt="CSV")

    run()
    run()
    twins.client.command(f"USE {twins.usual}")
    with pytest.raises(errors.WriteIdReused):
        run()
    assert twins.notes() == [["0"], ["0", "7"]]


def test_threads_of_one_session_send_rows_at_the_same_time(twins):
    both_send = threading.Barrier(2, timeout=60)

    class Meeting(io.BytesIO):
        def read(self, size):
            if self.tell() == 0:
                both_send.wait()
            return super().read(size)

    with chxa.transaction(twins.client) as txn:
        threads = [
            threading.Thread(target=txn.raw_insert, args=("t", None, Meeting(row), None, "CSV"))
            for row in (b"1,a\n", b"1,b\n")
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    assert twins.notes() == [["0"], ["0", "a", "b"]]


def test_an_insert_beside_a_stream_of_the_same_client(twins):
    def copy(client):
        select = "SELECT generateUUIDv4() FROM numbers(3e6)"
        with chxa.transaction(client) as txn, client.query_row_block_stream(select) as stream:
            next(stream)
            txn.insert(f"{twins.other}.t", [[1, "a"]])

    with pytest.raises(Exception, match="SESSION_IS_LOCKED"):  # as client.insert does
        copy(twins.client)
    copy(twins.connect(autogenerate_session_id=False))
    assert twins.notes() == [["0"], ["0", "a"]]
