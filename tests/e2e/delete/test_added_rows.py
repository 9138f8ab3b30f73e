# SPDX-License-Identifier: Apache-2.0
"""A job that reads a table and removes rows from it loses no row that a neighbour adds meanwhile."""

import contextlib

import pytest

import days
from deleting import PLAIN, REPLICATED
from jobs import Job
from moving import ADDED, COLUMNS, DELETE, LAYOUT, MOVE, Inbox, inbox  # noqa: F401
from native_clients import start_native  # noqa: F401
from rest import Client, until

pytestmark = pytest.mark.usefixtures("only_26")

# Each moves the day 1, which is alone in its partition.
JOBS = {
    "truncate": (MOVE, "TRUNCATE inbox"),
    "delete": (MOVE, DELETE),
    "erase": (MOVE, "ALTER TABLE inbox DELETE WHERE day = 1"),
    "drop": (MOVE, "ALTER TABLE inbox DROP PARTITION 0"),
    "view": (MOVE.replace("inbox", "over"), DELETE),
    "parameter": ("SET param_t = 'inbox'", MOVE.replace("inbox", "{t:Identifier}"), DELETE),
    "read last": (DELETE, MOVE + " SETTINGS chxa_committed_reads = 1"),
    "temporary": (
        "DROP TEMPORARY TABLE IF EXISTS held",
        "CREATE TEMPORARY TABLE held AS SELECT * FROM inbox",
        DELETE,
        MOVE.replace("inbox", "held"),
    ),
}


@pytest.mark.sample(3)
@pytest.mark.parametrize("name", JOBS)
@pytest.mark.parametrize(
    "kind,port", [(REPLICATED, "http"), pytest.param(PLAIN, "native", marks=pytest.mark.slow)], ids=["http", "native"]
)
def test_a_row_that_arrives_after_the_read(engine, start_native, name: str, kind: str, port: str) -> None:
    inbox = Inbox(engine, start_native(), kind, port)
    with contextlib.closing(inbox.job) as job:
        job.run("BEGIN", *JOBS[name])
        inbox.add(1, 2)
        job.fails("COMMIT", *ADDED)
        assert inbox.keys() == [["1", "2"], []]
        job.run("BEGIN", *JOBS[name], "COMMIT")
    assert inbox.keys() == [[], ["1", "2"]]


def test_a_row_that_arrives_before_the_removal_and_is_merged(inbox: Inbox) -> None:
    inbox.job.run("BEGIN", MOVE)
    inbox.add(1, 2)
    inbox.engine.query(f"OPTIMIZE TABLE {inbox.table} FINAL")
    inbox.job.run(MOVE.replace("= 1", "= 2"), DELETE).fails("COMMIT", *ADDED)
    assert inbox.keys() == [["1", "2"], []]


@pytest.mark.parametrize("port", ["http", "native"])
def test_rows_that_pass_through_the_client(engine, start_native, port: str) -> None:
    inbox = Inbox(engine, start_native(), PLAIN, port)

    def move(job: Job) -> Job:
        keys = job.run("BEGIN").select("SELECT k FROM inbox")
        return job.run(f"INSERT INTO archive SELECT 1, arrayJoin([{', '.join(keys)}])", "TRUNCATE inbox")

    with contextlib.closing(inbox.job) as job:
        move(job)
        inbox.add(1, 2)
        move(job.fails("COMMIT", *ADDED)).run("COMMIT")
    assert inbox.keys() == [[], ["1", "2"]]


def test_a_part_of_a_partition(inbox: Inbox) -> None:
    keep = "INSERT INTO inbox SELECT * FROM inbox WHERE day != 1 SETTINGS chxa_overwrite = '0'"
    reload = "BEGIN", keep, "INSERT INTO inbox VALUES (1, 5)"
    inbox.job.run(*reload)
    inbox.add(2, 2)
    inbox.job.fails("COMMIT", *ADDED).run(*reload, "COMMIT")
    assert inbox.keys() == [["2", "5"], []]


@pytest.mark.parametrize("name,day", [("drop", 11), ("delete", 11), ("delete", 2)])
def test_rows_that_stay_do_not_stop_it(inbox: Inbox, name: str, day: int) -> None:
    inbox.add(1, 3)
    inbox.job.run("BEGIN", *JOBS[name])
    inbox.engine.query(f"OPTIMIZE TABLE {inbox.table} FINAL")
    inbox.add(day, 2)
    inbox.job.run("COMMIT")
    assert inbox.keys() == [["2"], ["1", "3"]]


@pytest.mark.sample(1)
@pytest.mark.parametrize("restarts", ["after the read", "after the prepare"])
def test_a_restart(inbox: Inbox, restarts: str) -> None:
    node, database = inbox.node, inbox.engine.database

    def prepare(xid: str) -> Client:
        client = days.deleter(node.url)
        client.begin(xid).ok(201)
        client.write(xid, MOVE, database=database).ok()
        if restarts == "after the read":
            node.bury()
            client = days.deleter(node.start().url)
        client.write(xid, DELETE, database=database).ok()
        client.prepare(xid).ok()
        if restarts == "after the prepare":
            node.bury()
            client = days.deleter(node.start().url)
        return client

    client = prepare("first")
    inbox.add(1, 2)
    assert ADDED[0] in client.commit("first").fails("BLOCKED").error["message"]
    client.rollback("first").ok()
    prepare("second").commit("second").ok()
    assert inbox.keys() == [[], ["1", "2"]]


def test_a_restart_after_a_select(inbox: Inbox) -> None:
    node, database = inbox.node, inbox.engine.database

    def read(xid: str) -> Client:
        client = days.deleter(node.url)
        client.begin(xid).ok(201)
        client.request("POST", f"/?database={database}&chxa_txn={xid}", b"SELECT k FROM inbox").ok()
        return client

    def move(xid: str, keys: str) -> Client:
        read(xid)
        node.bury()
        client = days.deleter(node.start().url)
        client.write(xid, f"INSERT INTO archive SELECT 1, arrayJoin([{keys}])", database=database).ok()
        client.write(xid, DELETE, database=database).ok()
        return client

    client = move("first", "1")
    inbox.add(1, 2)
    assert ADDED[0] in client.commit("first").fails("BLOCKED").error["message"]
    client.rollback("first").ok()
    move("second", "1, 2").commit("second").ok()
    assert inbox.keys() == [[], ["1", "2"]]
    read("undone").rollback("undone").ok()
    read("empty").commit("empty").ok()
    until(lambda: not inbox.engine.staged(), inbox.engine.staged)


def test_a_row_at_another_replica(start_shards) -> None:
    shards = start_shards(n_shards=1, n_replicas=2)
    for name in "inbox", "archive":
        shards.make(name, COLUMNS, LAYOUT, engine=REPLICATED)
    here, there = shards.engines
    table = shards.table("inbox_local")
    job = Job(shards.nodes[0], "http", shards.database, "admin")
    move = "BEGIN", "INSERT INTO archive_local SELECT * FROM inbox_local", "TRUNCATE inbox_local"
    here.query(f"SYSTEM STOP FETCHES {table}")
    there.query(f"INSERT INTO {table} VALUES (1, 1)")
    here.query(f"INSERT INTO {table} VALUES (1, 2)")
    job.run(*move).fails("COMMIT", "lags")
    job.run(*move)  # the row that it has not read has the lower block
    here.query(f"SYSTEM START FETCHES {table}")
    until(lambda: here.count(table) == 2)
    job.fails("COMMIT", *ADDED).run(*move, "COMMIT")
    until(lambda: shards.counts("archive_local") + shards.counts("inbox_local") == [2, 2, 0, 0])


@pytest.mark.sample(1)
@pytest.mark.parametrize("removal", [DELETE, "TRUNCATE inbox_local ON CLUSTER 'all'"], ids=["delete", "truncate"])
def test_a_row_at_any_shard(start_shards, removal: str) -> None:
    shards = start_shards(connect=days.deleter)
    for name in "inbox", "archive":
        shards.make(name, COLUMNS, LAYOUT, engine=REPLICATED)
    shards.query_all("INSERT INTO {db}.inbox_local VALUES (1, 0)")
    job = Job(shards.nodes[0], "http", shards.database, "admin")
    for k, engine in enumerate(shards.engines, 1):
        job.run("BEGIN", MOVE, removal)
        engine.query(f"INSERT INTO {shards.table('inbox_local')} VALUES (1, {k})")
        job.fails("COMMIT", *ADDED)
    shards.nodes[1].stop()
    job.run("BEGIN", "CREATE TEMPORARY TABLE n AS SELECT count() FROM inbox")
    shards.nodes[1].start()
    until(lambda: all(node["live"] for node in shards.client.request("GET", "/v1/nodes")["nodes"]))
    job.run(removal).fails("COMMIT", "did not answer")
    job.run("BEGIN", MOVE, removal, "COMMIT")
    assert (sum(shards.counts("archive_local")), shards.counts("inbox_local")) == (4, [0, 0])


@pytest.mark.parametrize("removal", [DELETE, "TRUNCATE inbox_local ON CLUSTER 'all'"], ids=["delete", "truncate"])
def test_the_read_goes_to_a_replica_that_lags(start_shards, removal: str) -> None:
    shards = start_shards(n_shards=1, n_replicas=2, connect=days.deleter)
    shards.make("archive", COLUMNS, LAYOUT, engine=REPLICATED)
    shards.make("inbox", COLUMNS, LAYOUT, engine=REPLICATED)
    here, there = shards.engines
    table = shards.table("inbox_local")
    shards.query_all(f"CREATE TABLE {{db}}.far AS {table} ENGINE = Distributed('last', {{db}}, inbox_local)")
    job, move = Job(shards.nodes[0], "http", shards.database, "admin"), ("BEGIN", MOVE.replace("inbox", "far"))
    there.query(f"SYSTEM STOP FETCHES {table}")
    here.query(f"INSERT INTO {table} VALUES (1, 1)")
    job.run(*move)
    there.query(f"SYSTEM START FETCHES {table}")
    there.query(f"SYSTEM SYNC REPLICA {table}")
    job.run(removal).fails("COMMIT", *ADDED)
    shards.nodes[1].stop()
    job.run(*move)
    shards.nodes[1].start()
    until(lambda: all(node["live"] for node in shards.client.request("GET", "/v1/nodes")["nodes"]))
    job.run(removal).fails("COMMIT", "each replica has a running chxad")
    job.run(*move, removal, "COMMIT")
    until(lambda: shards.counts("archive_local") + shards.counts("inbox_local") == [1, 1, 0, 0])
