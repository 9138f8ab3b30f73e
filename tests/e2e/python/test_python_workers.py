# SPDX-License-Identifier: Apache-2.0
"""client/python: other processes insert into one transaction, and each insert that returns is stored once."""
import concurrent.futures
import contextlib
import itertools
import multiprocessing
import pickle
import re
import subprocess
import sys
import time

import pytest

import python_tasks
from certificates import Authority
from python_package import PACKAGE, chxa, connect, engine_name, run_and_kill, shop, store_name, tap  # noqa: F401
from replicas import ROW, TwoReplicas
from rest import Client

errors = chxa.errors
FORK = multiprocessing.get_context("fork")


def in_forks(*tasks):
    """Their exit codes."""
    processes = [FORK.Process(target=task) for task in tasks]
    for process in processes:
        process.start()
    for process in processes:
        process.join(60)
    return [process.exitcode for process in processes]


def insert_in_forks(txn, numbers):
    assert in_forks(*(lambda n=n: python_tasks.insert(txn, n) for n in numbers)) == [0] * len(numbers)


def worker_of(txn):
    return pickle.loads(pickle.dumps(txn))


@pytest.mark.versions
@pytest.mark.parametrize("batch", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_forks_store_every_insert_and_a_replay_compares_them(shop, client, batch):
    def run(numbers, **options):
        with chxa.transaction(shop.client, "day-1", batch=batch, **options) as txn:
            python_tasks.insert(txn, 1)
            insert_in_forks(txn, numbers)
            python_tasks.insert(txn, 2)
        return txn

    assert run([6, 7, 8]).rows == 5
    assert run([8, 7, 6]).replay
    with pytest.raises(errors.WriteIdReused):
        run([6, 7, 8, 8])
    assert run([9], compare=False).replay
    with chxa.transaction(shop.client, "day-1") as txn:  # it does not matter who inserts
        for number in (1, 2, 6, 7, 8):
            python_tasks.insert(txn, number)
    assert shop.column("orders") == [1, 2, 6, 7, 8]
    assert client.list(unfinished=1).ok()["transactions"] == []


@pytest.mark.parametrize("method", ["fork", "spawn", pytest.param("forkserver", marks=pytest.mark.slow)])
@pytest.mark.sample(1)
def test_pools_take_the_transaction_as_an_argument(shop, method):
    with concurrent.futures.ProcessPoolExecutor(1 + (method == "fork"), multiprocessing.get_context(method)) as pool:
        for _ in ("the load", "its replay"):
            with chxa.transaction(shop.client, "day-1") as txn:
                assert list(pool.map(python_tasks.insert, itertools.repeat(txn), [0, 1, 2])) == [1, 1, 1]
        with chxa.Sink(shop.client, "job").transaction(4) as txn:
            pool.submit(python_tasks.insert, txn, 3).result()
        with pytest.raises(errors.WrongState, match="is Committed") as raised:
            pool.submit(python_tasks.insert, txn, 4).result()
    assert raised.value.outcome_known and shop.column("orders") == [0, 1, 2, 3]


def test_another_program_joins_with_the_ticket(shop, engine, node):
    program = "import chxa, sys; print(chxa.join(chxa.Node(sys.argv[1]), sys.argv[2]).raw_insert(sys.argv[3], " \
              "insert_block='1,row 1', fmt='CSV'))"
    for said in ("1", "None"):
        with chxa.transaction(shop.client, "day 1/a") as txn:
            command = [sys.executable, "-Bc", program, node.url, txn.ticket, engine.table("orders")]
            assert subprocess.check_output(command, cwd=PACKAGE, text=True).strip() == said
            python_tasks.insert(chxa.join(shop.client, txn.ticket), 2)
    assert shop.column("orders") == [1, 2]
    with pytest.raises(errors.Misuse, match="ticket"):
        chxa.join(shop.client, txn.xid)


def test_workers_of_a_killed_run_are_fenced(shop):
    old = worker_of(chxa.transaction(shop.client, "day-1"))
    python_tasks.insert(old, 1)
    with chxa.transaction(shop.client, "day-1") as txn:
        with pytest.raises(errors.Fenced):
            python_tasks.insert(old, 2)
        insert_in_forks(txn, [1, 2])
    assert shop.column("orders") == [1, 2]


@pytest.mark.parametrize("batch", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_worker_that_is_killed_and_run_again_never_doubles(shop, engine, tap, batch):
    """It dies before its write, or before its receipt. Without a write_id the job fails if rows may have arrived."""
    tapped, expected = connect(tap.url, engine), []
    victims = (rb"chxa_txn=day-", rb"%3A[0-9a-f]{64}")
    for number, (write_id, victim) in enumerate(itertools.product(("part 1", None), victims)):
        with contextlib.suppress(errors.FailedBefore), chxa.transaction(tapped, f"day-{number}", batch=batch) as txn:
            task = FORK.Process(target=python_tasks.insert, args=(txn, number, write_id))

            def passed(way, data, source, to):
                if not re.search(victim, data):
                    return type(tap).passed(tap, way, data, source, to)
                task.kill()
                return False

            tap.passed = passed
            task.start()
            task.join(60)
            del tap.passed
            assert task.exitcode == -9
            python_tasks.insert(worker_of(txn), number, write_id)
            python_tasks.insert(worker_of(txn), 10 + number, "twice")
            python_tasks.insert(txn, 10 + number, "twice")
        expected += [number, 10 + number] if txn.rows else []
        assert bool(txn.rows) == bool(write_id or (b"day" in victim and not batch))
    assert shop.column("orders") == sorted(expected)


@pytest.mark.slow
def test_after_a_kill_of_the_whole_job_the_next_run_stores_each_row_once(shop, engine, tap):
    tapped, replays = connect(tap.url, engine), set()

    def job(client, day):
        with chxa.transaction(client, f"day-{day}") as txn:
            for writer, write_id in ((worker_of(txn), "a"), (worker_of(txn), "b"), (txn, None)):
                python_tasks.insert(writer, day, write_id)
        return txn.replay

    for place in itertools.count(0, 3):
        killed = run_and_kill(tap, place, tapped, lambda: job(tapped, place))
        replays.add(job(shop.client, place))
        if not killed:
            break
    assert replays == {False, True} and shop.column("orders") == sorted([*range(0, place + 1, 3)] * 3)


@pytest.mark.parametrize("batch", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_task_that_runs_twice_needs_a_write_id(shop, batch):
    def run(*write_ids):
        with chxa.transaction(shop.client, batch=batch) as txn:
            for write_id in write_ids:
                python_tasks.insert(worker_of(txn), 1, write_id)
                if not batch:  # equal, but without rows
                    worker_of(txn).raw_insert("orders", insert_block="n,text\n", fmt="CSVWithNames")
        return shop.column("orders")

    for write_ids in ((None, None), ("a", None)):
        with pytest.raises(errors.FailedBefore, match="same rows twice.*write_id"):
            run(*write_ids)
    assert run("a", "a") == [1]
    assert run("a", "b") == [1, 1, 1]


def test_a_write_id_is_for_one_set_of_rows(shop):
    for _ in ("the load", "its replay"):
        with chxa.transaction(shop.client, "day-1") as txn:
            python_tasks.insert(txn, 1)
            for writer in (worker_of(txn), worker_of(txn), txn):
                assert python_tasks.insert(writer, 2, "1") == 1
            if not txn.replay:
                with pytest.raises(errors.WriteIdReused):
                    python_tasks.insert(worker_of(txn), 3, "1")
    assert shop.column("orders") == [1, 2]


def test_a_fork_that_leaves_does_not_end_the_transaction(shop):
    def enter():
        with pytest.raises(errors.Misuse, match="needs no `with`"), txn:
            pass

    with chxa.transaction(shop.client, "day-1") as txn:
        assert in_forks(enter, lambda: txn.__exit__(SystemExit, SystemExit(0), None)) == [0, 0]
        python_tasks.insert(txn, 1)
    assert shop.column("orders") == [1]


def test_a_program_that_continues_in_its_fork_commits_there(shop):
    txn = chxa.transaction(shop.client, "day-1")
    python_tasks.insert(txn, 1)
    assert in_forks(lambda: (python_tasks.insert(txn, 2), txn.commit())) == [0]
    assert shop.column("orders") == [1, 2]


@pytest.mark.slow
def test_slow_workers_outlast_the_idle_time_out(engine, start_node):
    node = start_node(engine, "sqlite", idle_timeout_ms=1500)
    table = engine.make("orders", "n UInt64, text String", "ENGINE = MergeTree ORDER BY n")
    for _ in ("the load", "its replay"):
        with chxa.transaction(connect(node.url, engine), "day-1") as txn:
            python_tasks.insert(worker_of(txn), 1)
            time.sleep(3.5)
            python_tasks.insert(worker_of(txn), 2)
    assert engine.count(table) == 2


def test_a_worker_has_the_login_of_the_client(engine, start_node, home):
    authority = Authority(home)
    certificate, key = authority.issue()
    node = start_node(engine, "sqlite", tls_certificate=certificate, tls_key=key)
    table = engine.make("orders", "n UInt64, text String", "ENGINE = MergeTree ORDER BY n")
    login = {"secure": True, "ca_cert": authority.certificate, "username": "chxa", "password": "secret"}
    with chxa.transaction(connect(node.url, engine, settings={"format_csv_delimiter": ";"}, **login), "day-1") as txn:
        assert "secret" not in txn.ticket
        insert_in_forks(txn, [1])
        worker_of(txn).raw_insert("orders", insert_block="2;row 2\n", fmt="CSV")
    assert engine.rows(f"SELECT * FROM {table} ORDER BY n") == [["1", "row 1"], ["2", "row 2"]]


@pytest.mark.slow
@pytest.mark.parametrize("forward", [False, True])
def test_a_worker_at_another_node(start_pair, forward):
    engines, nodes = start_pair(forward=str(forward).lower())
    table = engines[0].make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    for name in ("day-1", "day-1"):
        with chxa.transaction(chxa.Node(nodes[0].url), name) as txn:
            for node in nodes:
                elsewhere = node is nodes[1] and not forward
                with pytest.raises(errors.NotOwner) if elsewhere else contextlib.nullcontext():
                    chxa.join(chxa.Node(node.url), txn.ticket).raw_insert(table, None, node.url[-5:], fmt="CSV")
    assert engines[0].count(table) == 1 + forward
    assert Client(nodes[0].url).list(unfinished=1).ok()["transactions"] == []


def twice_through_workers(node, table, rows, **options):
    for replay in (False, True):
        with chxa.transaction(chxa.Node(node.url), "day-1", **options) as txn:
            for write_id in "ab":
                worker_of(txn).raw_insert(table, insert_block=rows, fmt="CSV", write_id=write_id)
        assert txn.replay == replay


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
def test_workers_write_to_shards(start_shards, batch):
    shards = start_shards()
    table = shards.make("t", "key UInt64", "ORDER BY key", "key", "all")
    twice_through_workers(shards.nodes[0], table, "0\n1\n", batch=batch)
    assert shards.query_all("SELECT groupArray(key) FROM {db}.t_local") == ["[0,0]", "[1,1]"]


@pytest.mark.slow
def test_workers_write_to_replicas(engine, node):
    pair = TwoReplicas(engine)
    pair.fetch()
    twice_through_workers(node, pair.here, ROW, quorum=2)
    assert engine.count(pair.here) == engine.count(pair.there) == 2
