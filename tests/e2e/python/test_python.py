# SPDX-License-Identifier: Apache-2.0
"""client/python: chxa.transaction and chxa.Sink, with pandas and Arrow."""
import contextlib
import datetime
import decimal
import gzip
import io
import subprocess

import pytest

from python_package import chxa, connect, engine_name, library, shop, store_name  # noqa: F401
from replicas import ROW, TwoReplicas
from rest import at_once, until
from servers import BUILD

errors = chxa.errors


class Oops(Exception):
    pass


@pytest.mark.slow
def test_commits_at_the_end_and_leaves_the_client_alone(shop, client):
    headers, params = dict(shop.client.headers), dict(shop.client.params)
    with chxa.transaction(shop.client, "day-1") as txn:
        shop.write(txn, [1, 2])
        assert shop.numbers() == []
        assert (shop.client.headers, shop.client.params) == (headers, params)
        shop.client.insert("orders", [[9, "row 9"]])
        assert shop.column("orders") == [9]
    assert (shop.column("orders"), shop.column("lines")) == ([1, 2, 9], [1, 2])
    assert (txn.xid, txn.rows, txn.replay) == ("day-1", 4, False)
    assert [write["write_id"] for write in client.get("day-1").ok()["writes"]] == ["1", "2"]
    with pytest.raises(errors.Misuse, match="it is committed"):
        shop.write(txn, [3])


def test_stores_what_a_direct_insert_stores(engine, node):
    columns = "n Nullable(Int64), s LowCardinality(String), t DateTime64(3, 'UTC'), d Decimal(9, 2), a Array(Int64), " \
              "left_out String DEFAULT 'x'"
    direct, staged = (engine.make(name, columns, "ENGINE = MergeTree ORDER BY s") for name in ("direct", "sta ged"))
    time = datetime.datetime(2026, 12, 25, 1, 2, 3, 4000, datetime.UTC)
    names = ["n", "s", "t", "d", "a"]
    rows = [[n if n % 2 else None, f"é\t{n}", time, decimal.Decimal("1.25"), [n]] for n in range(3)]
    table = library("pyarrow").Table.from_pylist([dict(zip(names, row)) for row in rows])
    frame = table.to_pandas().astype({"n": "Int64"})

    def insert_all(into, name):
        into.insert(name, rows, names)
        into.insert_df(name, frame)
        into.insert_df(name, frame[:0])
        into.insert_arrow(name, table, database=engine.database)
        into.raw_insert(f"`{name}`", ["n", "s"], "1;text\n", {"format_csv_delimiter": ";"}, "CSV")
        into.raw_insert(f"`{name}`", ["s"], gzip.compress(b"packed\n"), fmt="TSV", compression="gzip")
        into.raw_insert(f"`{name}`", ["s"], (chunk for chunk in (b"gene", b"rated\n")), fmt="TSV")
        into.raw_insert(f"`{name}`", ["s"], io.BytesIO(b"file\n"), fmt="TSV")

    for number, compress in enumerate(("lz4", "zstd", "gzip", False)):
        insert_all(connect(engine.server.url, engine, compress=compress), "direct")
        with chxa.transaction(connect(node.url, engine, compress=compress), f"load-{number}") as txn:
            insert_all(txn, "sta ged")
    assert engine.count(staged) == 4 * 13
    assert sorted(engine.rows(f"SELECT * FROM {staged}")) == sorted(engine.rows(f"SELECT * FROM {direct}"))


@pytest.mark.sample(1)
@pytest.mark.parametrize("kind", [Oops, KeyboardInterrupt])
def test_after_an_exception_only_the_next_run_counts(shop, client, kind):
    for prepare in (False, True):
        with pytest.raises(kind), chxa.transaction(shop.client, "day-1") as txn:
            shop.write(txn, [1, 2])
            if prepare:
                txn.prepare()
            raise kind
        assert client.get(txn.xid).ok()["state"] == "Aborted" and shop.numbers() == []
    assert not shop.load("day-1", [2, 3]).replay
    assert shop.numbers() == [2, 3]


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("batch", [False, True])
def test_after_a_success_nothing_is_loaded_and_other_rows_are_reported(shop, client, batch):
    shop.load("day-1", [1, 2], batch=batch)
    for _ in ("with the record", "when the node has forgotten it"):
        assert shop.load("day-1", [1, 2], batch=batch).replay
        with pytest.raises(errors.WriteIdReused, match="committed day-1 with other rows"):
            shop.load("day-1", [1, 2, 3])
        with pytest.raises(errors.WriteIdReused), chxa.transaction(shop.client, "day-1") as txn:
            txn.insert_df("orders", shop.frame([1, 2]))
        assert shop.load("day-1", [7], compare=False).replay
        with chxa.transaction(shop.client, "day-1") as txn:
            txn.prepare()
            with pytest.raises(errors.WrongState):
                txn.rollback()
        assert shop.numbers() == [1, 2]
        client.forget("day-1")


def test_the_same_rows_for_another_database_are_reported(shop, engine, node):
    other = connect(node.url, engine)
    other.database = "default"
    with chxa.transaction(shop.client, "day-1") as txn:
        txn.raw_insert("orders", insert_block="1,row 1\n", fmt="CSV")
    for target, settings in ((other, None), (shop.client, {"format_csv_delimiter": " "})):
        with pytest.raises(errors.WriteIdReused), chxa.transaction(target, "day-1") as txn:
            txn.raw_insert("orders", insert_block="1,row 1\n", fmt="CSV", settings=settings)


def test_a_retired_name_loads_again(shop, node):
    shop.load("day-1", [1])
    subprocess.run([BUILD / "chxa", "retire", "once:day-*", "--force", "--url", node.url], check=True)
    assert not shop.load("day-1", [2]).replay
    assert shop.numbers() == [1, 2]


def test_a_prepared_load_waits_for_its_decision(shop, client):
    txn = chxa.transaction(shop.client, "day-1")
    shop.write(txn, [1, 2])
    txn.prepare()
    with pytest.raises(Oops), chxa.transaction(shop.client, "day-1"):
        raise Oops
    with pytest.raises(errors.WriteIdReused, match="prepared day-1 with other rows"):
        shop.load("day-1", [3])
    assert client.get("day-1").ok()["state"] == "Prepared" and shop.numbers() == []
    assert shop.load("day-1", [1, 2]).replay
    assert shop.numbers() == [1, 2]

    txn = chxa.transaction(shop.client, "day-2")
    shop.write(txn, [4])
    txn.prepare()
    with chxa.transaction(shop.client, "day-2") as again:
        again.rollback()
    shop.load("day-2", [5])
    assert shop.numbers() == [1, 2, 5]


def test_a_newer_run_fences_the_older(shop):
    old = chxa.transaction(shop.client, "day-1")
    shop.write(old, [1])
    shop.load("day-1", [2])
    with pytest.raises(errors.Fenced):
        shop.write(old, [3])
    with pytest.raises((errors.Fenced, errors.WrongState)):
        old.commit()
    assert shop.numbers() == [2]


@pytest.mark.slow
def test_runs_at_once_load_once(shop, engine, node):
    clients = [connect(node.url, engine) for _ in range(4)]

    def run(day, i):
        try:
            shop.load(f"day-{day}", [day], clients[i])
        except (errors.Fenced, errors.WrongState):
            pass

    for day in range(5):
        at_once(4, lambda i: run(day, i))
        shop.load(f"day-{day}", [day])
    assert shop.numbers() == list(range(5))


@pytest.mark.slow
def test_threads_share_a_transaction(shop, engine, node):
    shared = connect(node.url, engine, autogenerate_session_id=False)
    for _ in range(2):
        with chxa.transaction(shared, "day-1") as txn:
            at_once(4, lambda i: shop.write(txn, [i]))
    assert shop.numbers() == [0, 1, 2, 3]


def test_a_refused_write_leaves_no_rows(shop):
    class BrokenFile(io.BytesIO):
        def read(self, size):
            if self.tell():
                raise OSError("bad sector")
            return super().read(size)

    with chxa.transaction(shop.client, "day-1") as txn:
        with pytest.raises(errors.ClickhouseRejected, match="Cannot parse"):
            txn.raw_insert("orders", insert_block="7,row 7\nx,y\n", fmt="CSV")
        with pytest.raises(errors.TargetNotFound):
            txn.raw_insert("nowhere", insert_block=b"7,row 7\n" * 2_000_000, fmt="CSV")
        with pytest.raises(OSError, match="bad sector"):
            txn.raw_insert("orders", insert_block=BrokenFile(b"7,row 7\n"), fmt="CSV")
        with pytest.raises(library("clickhouse_connect.driver.exceptions").DataError):
            txn.insert("orders", [[7, "row 7"], [-1, "negative"]])
        shop.write(txn, [1])
    assert shop.numbers() == [1]


def test_a_refusal_arrives_while_a_url_node_still_sends(node, engine):
    with pytest.raises(errors.TargetNotFound), chxa.transaction(chxa.Node(node.url, retry_seconds=0), "day-1") as txn:
        txn.raw_insert(f"{engine.database}.nowhere", insert_block=b"7,row 7\n" * 8_000_000, fmt="CSV")


def test_a_refused_commit_is_rolled_back(shop, engine, client):
    with pytest.raises(errors.SchemaChanged), chxa.transaction(shop.client, "day-1") as txn:
        shop.write(txn, [1])
        engine.query(f"ALTER TABLE {engine.table('orders')} MODIFY COLUMN text LowCardinality(String)")
    assert client.get("day-1").ok()["state"] == "Aborted"
    shop.load("day-1", [1])
    assert shop.numbers() == [1]


def test_a_blocked_commit_is_never_rolled_back(shop, engine, client):
    hasty = chxa.Node(shop.client, wait_seconds=0.5)
    with pytest.raises((errors.Blocked, errors.Pending)) as raised, chxa.transaction(hasty, "day-1") as txn:
        shop.write(txn, [1])
        obstacle = engine.obstruct("orders", client.get("day-1").ok())
    assert not raised.value.outcome_known
    until(lambda: client.get("day-1").ok()["state"] == "Committing")
    obstacle.rmdir()
    assert shop.load("day-1", [1]).replay
    assert shop.numbers() == [1]


def test_rows_that_an_operator_gave_up_are_reported(shop, engine, client):
    txn = chxa.transaction(shop.client, "day-1")
    shop.write(txn, [1])
    txn.prepare()
    engine.query(f"DROP TABLE {engine.table('lines')} SYNC")
    client.commit("day-1").fails("BLOCKED")
    client.request("POST", client.path("day-1", "resolve"), b'{"action": "discard", "reason": "dropped"}').ok()
    with pytest.raises(errors.Heuristic, match="mixed"):
        txn.commit()
    with pytest.raises(errors.Heuristic), chxa.transaction(shop.client, "day-1"):
        pass


def test_wrong_use_is_explained(shop, engine, node, client):
    for name in ("", "..", " ", "a\nb", "x" * 1001, 7):
        with pytest.raises(errors.InvalidXid):
            chxa.transaction(shop.client, name)
    with pytest.raises(errors.BadAnswer, match="is not chxad"):
        chxa.transaction(connect(engine.server.url, engine), "day-1")
    with pytest.raises(errors.Unauthenticated):
        chxa.transaction(chxa.Node(node.url, user="chxa", password="wrong"), "day-1")
    with pytest.raises(errors.Misuse, match="get_client"):
        chxa.transaction(object(), "day-1")
    with pytest.raises(errors.Misuse, match="raw_insert"):
        shop.load("day-1", [1], chxa.Node(node.url))
    client.begin("by-curl").ok(201)
    for _ in range(2):
        with pytest.raises(errors.WrongState, match="another client"):
            shop.load("by-curl", [1])
    assert client.get("by-curl").ok()["state"] == "Initialized" and shop.numbers() == []


def test_options_reach_the_node(shop, client):
    with chxa.transaction(shop.client, "day-1", quorum=2, batch=True, timeout_seconds=30) as txn:
        record = client.get("day-1").ok()
        assert (record["quorum"], record["batch"], record["timeout_ms"]) == (2, True, 30_000)
        txn.rollback()
    with chxa.Sink(shop.client, "job", quorum=2).transaction() as txn:
        assert client.get(txn.xid).ok()["quorum"] == 2
        txn.rollback()


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("first_quorum", [2, 0])
def test_no_run_succeeds_before_the_quorum(shop, engine, first_quorum):
    pair = TwoReplicas(engine)

    def run(quorum, wait_seconds):
        with chxa.transaction(chxa.Node(shop.client, wait_seconds=wait_seconds), "day-1", quorum=quorum) as txn:
            txn.raw_insert(pair.here, insert_block=ROW, fmt="CSV")

    with pytest.raises(errors.Pending) if first_quorum else contextlib.nullcontext():
        run(first_quorum, 1 if first_quorum else None)
    with pytest.raises(errors.Pending) as raised:
        run(2, 1)
    assert not raised.value.outcome_known and engine.count(pair.there) == 0
    pair.fetch()
    run(2, None)
    assert engine.count(pair.here) == engine.count(pair.there) == 1


def test_sink_keeps_offsets_with_the_rows(shop):
    sink = chxa.Sink(shop.client, "job")
    assert sink.offsets is None
    with sink.transaction({"next": 2}) as txn:
        shop.write(txn, [1])
    with sink.transaction() as txn:
        shop.write(txn, [2])
        txn.offsets["next"] = 3
        with pytest.raises(errors.Misuse, match="end it first"):
            sink.transaction()
    with pytest.raises(Oops), sink.transaction() as txn:
        shop.write(txn, [3])
        txn.offsets["next"] = 4
        raise Oops
    with pytest.raises(errors.Misuse, match="after the prepare"), sink.transaction() as txn:
        txn.prepare()
        txn.offsets = {"next": 5}
    with pytest.raises(TypeError), sink.transaction() as txn:
        shop.write(txn, [3])
        txn.offsets = {"next": object()}
    with sink.transaction():
        pass
    assert sink.offsets == chxa.Sink(shop.client, "job").offsets == {"next": 3}
    assert shop.numbers() == [1, 2]
    with pytest.raises(errors.Fenced):
        sink.transaction()


@pytest.mark.sample(1)
@pytest.mark.parametrize("decision, numbers", [(None, []), (False, []), (True, [1])])
def test_sink_settles_a_prepared_transaction(shop, client, decision, numbers):
    txn = chxa.Sink(shop.client, "job").transaction(2)
    shop.write(txn, [1])
    txn.prepare()
    asked = []

    def decide(xid, offsets):
        asked.append((xid, offsets))
        return decision

    sink = chxa.Sink(shop.client, "job", prepared=None if decision is None else decide)
    assert asked == ([] if decision is None else [(txn.xid, 2)])
    assert (sink.offsets, shop.numbers()) == (2 if decision else None, numbers)
    assert client.sink("job").ok()["open"] == []
