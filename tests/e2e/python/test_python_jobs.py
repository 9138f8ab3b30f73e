# SPDX-License-Identifier: Apache-2.0
"""client/python in a scheduled job: its names, Polars, threads, slow and empty sources, and second runs."""
import gc
import pickle
import re
import shlex
import threading
import time

import pytest

from guarded_server import PASSWORDS, account, guarded, guarded_servers  # noqa: F401
from python_package import chxa, connect, engine_name, library, shop, store_name, tap  # noqa: F401
from rest import Client, at_once, until
from tool import Tool

errors = chxa.errors


@pytest.mark.slow
def test_names_of_schedulers_stay_apart(shop, client):
    stored = {  # they are in users' stores
        "a_b": "once:a_b",
        "x" * 250: "once:" + "x" * 250,
        "scheduled__2026-06-11T04:40:00+00:00": "once:scheduled__2026-06-11T04:40:00_00:00.8419b55607c3793c",
    }
    names = [*stored, "a b", "a/b", "a+b", "2026-06-11|zürich", "x" * 251, "x" * 1000]
    for replay in (False, True):
        for number, name in enumerate(names):
            with chxa.transaction(shop.client, name) as txn:
                txn.raw_insert("orders", insert_block=f"{number},row {number}\n", fmt="CSV")
            assert txn.replay == replay
    assert shop.column("orders") == list(range(len(names)))
    assert all(client.sink(sink).ok()["checkpoint"] for sink in stored.values())
    with chxa.Sink(shop.client, "topic/7").transaction(5):
        pass
    assert [chxa.Sink(shop.client, name).offsets for name in ("topic/7", "topic_7")] == [5, None]


def test_a_load_of_the_first_release_is_replayed(shop, client):
    """This is the digest that it stored for these inserts."""
    shop.client.database = None
    meta = {"sha256": "5d35e853ab4f975668e84cf1f929e536a6a932e21dc3662b96b509007e26a623"}
    client.begin("day-1", sink="once:day-1", epoch=1, meta=meta).ok(201)
    client.commit("day-1").ok()
    with chxa.transaction(shop.client, "day-1") as txn:
        txn.insert("t", [[1, "one"]], ["n", "text"], "db", column_type_names=["UInt64", "String"])
        txn.raw_insert("db.t", insert_block="2,two\n", fmt="CSV", settings={"max_threads": 1})
    assert txn.replay


@pytest.mark.slow
@pytest.mark.versions
def test_polars_stores_what_a_direct_insert_stores(engine, node):
    polars, pandas = library("polars"), library("pandas")
    columns = "n Nullable(Int64), s String, c LowCardinality(String), a Array(Float64), t DateTime64(6, 'UTC')"
    direct, staged = (engine.make(name, columns, "ENGINE = MergeTree ORDER BY s") for name in ("direct", "staged"))
    frame = polars.DataFrame({"n": [1, None], "s": ["é", ""], "c": ["x", "y"], "a": [[0.5], []], "t": [1, 10**15]})
    frame = frame.cast({"t": polars.Datetime("us", "UTC"), "c": polars.Categorical})
    backed = frame.to_arrow().to_pandas(types_mapper=pandas.ArrowDtype)
    client = connect(node.url, engine)
    for df in (frame, backed):
        client.insert_df_arrow("direct", df)
    for chunked in (frame, polars.concat([frame[:1], frame[1:]], rechunk=False)):  # the second run is a replay
        with chxa.transaction(client, "day-1") as txn:
            assert [txn.insert_df_arrow("staged", df) for df in (chunked, backed, frame[:0])] == [2, 2, 0]
            for wrong, advice in (frame.lazy(), "LazyFrame"), (pandas.DataFrame({"n": [1]}), "use insert_df:"):
                with pytest.raises(errors.Misuse, match=advice):
                    txn.insert_df_arrow("staged", wrong)
            with pytest.raises(errors.Misuse, match="insert_df_arrow"):
                txn.insert_df("staged", frame)
    assert engine.count(staged) == 4
    assert sorted(engine.rows(f"SELECT * FROM {staged}")) == sorted(engine.rows(f"SELECT * FROM {direct}"))


@pytest.mark.slow
@pytest.mark.versions
def test_threads_need_no_special_client(shop):
    nothing = "SELECT 0, '' WHERE sleep(0.3)"
    with chxa.transaction(shop.client, "day-1") as txn:
        at_once(6, lambda i: shop.write(txn, [i]) if i else txn.insert_select("orders", nothing))
    assert shop.numbers() == [1, 2, 3, 4, 5]


def test_inserts_return_their_rows_and_the_end_states_them(shop, engine, tap):
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {engine.table('lines')} AS "
                 f"SELECT * FROM {engine.table('orders')}")
    tapped, frame = connect(tap.url, engine), shop.frame([1, 2, 3])
    for name, batch, raw in ("day-1", False, 2), ("day-1", False, None), ("day-2", True, None):
        tap.sent = b""
        with chxa.transaction(tapped, name, batch=batch) as txn:
            assert txn.insert("orders", [[1, "row 1"]]).written_rows == 1
            assert [txn.insert_df("orders", df) for df in (frame, frame[:0])] == [3, 0]
            assert txn.insert_arrow("orders", library("pyarrow").Table.from_pandas(frame)) == 3
            assert txn.raw_insert("orders", insert_block="1,row 1\n2,row 2\n", fmt="CSV") == raw
            assert pickle.loads(pickle.dumps(txn)).raw_insert("orders", insert_block="", fmt="CSV") in (0, None)
            txn.prepare()
        assert re.findall(rb"X-Chxa-Writes: (\d+)", tap.sent) == ([] if txn.replay else [b"5", b"5"])
    assert len(shop.numbers()) == 18
    tap.sent = b""
    with chxa.Sink(tapped, "job").transaction() as txn:
        shop.write(txn, [1])
    assert re.findall(rb"X-Chxa-Writes: (\d+)", tap.sent) == [b"2"]


@pytest.mark.own_account
def test_the_job_that_replaces_a_day_keeps_its_rows_and_logs_the_replay(shop, engine, caplog):
    for replay in (False, True):
        with chxa.transaction(shop.client, "day-1") as txn:
            if not txn.replay:
                shop.client.command("ALTER TABLE orders DROP PARTITION tuple()")
            txn.insert_df("orders", shop.frame([1, 2]))
        warnings = [record.message for record in caplog.records if record.name == "chxa"]
        assert warnings == ["an earlier run has committed day-1, so this run is a replay and loads nothing"] * replay
        assert shop.column("orders") == [1, 2]


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("first, name", [([], "day 1"), ([1], "day-1")])
def test_the_message_says_how_to_free_a_name(shop, node, first, name):
    shop.load(name, first)
    with pytest.raises(errors.WriteIdReused, match="with other rows" if first else "with no rows") as raised:
        shop.load(name, [2])
    command = shlex.split(re.search("`chxa (retire .*)`", str(raised.value))[1])
    Tool(node.url)(*command, "--force")
    assert not shop.load(name, [2]).replay
    assert shop.numbers() == [*first, 2]


def test_only_a_living_transaction_outlasts_the_idle_time_out(engine, start_node, request):
    gc.freeze()  # a collection of all that pytest holds would stop the threads for longer than the time-out
    request.addfinalizer(gc.unfreeze)
    node = start_node(engine, "sqlite", idle_timeout_ms=9000)
    table, client = engine.make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n"), Client(node.url)
    url = chxa.Node(node.url)
    with chxa.transaction(url, "slow") as txn, chxa.Sink(url, "job").transaction({"next": 1}) as of_sink:
        txn.raw_insert(table, insert_block="1\n", fmt="CSV")
        limited = chxa.transaction(url, "limited", timeout_seconds=1)
        chxa.transaction(url, "dropped")
        gc.collect()
        until(lambda: client.get("dropped")["state"] == "Aborted")
        time.sleep(0.5)
        for writer in (txn, of_sink):
            writer.raw_insert(table, insert_block="2\n", fmt="CSV")
    assert engine.count(table) == 3
    for call in (lambda: limited.raw_insert(table, insert_block="3\n", fmt="CSV"), limited.commit):
        with pytest.raises(errors.WrongState, match="transaction time-out"):
            call()
    ours = {f"chxa keeps {xid} alive" for xid in ("slow", "limited", "dropped", of_sink.xid)}
    until(lambda: not ours & {thread.name for thread in threading.enumerate()})


@pytest.mark.slow
@pytest.mark.versions
def test_workers_need_no_further_grant(guarded, account, start_node):
    """alice may insert into only one column of `narrow`."""
    node = start_node(guarded, "sqlite", **account)
    client = connect(node.url, guarded, username="alice", password=PASSWORDS["alice"])
    for _ in ("the load", "its replay"):
        with chxa.transaction(client, "day-1") as txn:
            for writer in (txn, pickle.loads(pickle.dumps(txn))):
                writer.insert("narrow", [[20000]], ["day"], column_type_names=["Date"])
                writer.insert("clicks", [[20000]], ["day"])
    assert [guarded.count(guarded.table(name)) for name in ("narrow", "clicks")] == [2, 2]
