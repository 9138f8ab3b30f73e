# SPDX-License-Identifier: Apache-2.0
"""How long a job waits for its commit, and what becomes of a run whose client has given up."""

import concurrent.futures
import re
import socket
import urllib.parse

import pytest

import days
import servers
import versions
from days import held
from deleting import LAYOUT, REPLICATED, month, reload, reloaded, replace
from native_clients import driver, port_of
from operator_calls import post
from rest import read_response, until
from sql_session import SESSION_IS_LOCKED, Session
from tool import Tool

pytestmark = [pytest.mark.versions(since="25.8"), pytest.mark.usefixtures("only_26")]


class AsShipped(servers.Chxad):
    """Nobody has set its wait_ms_default."""

    def command(self):
        self.options.pop("wait_ms_default", None)
        return super().command()


def statements(table, run):
    return f"DELETE FROM {table} WHERE day = 1", f"INSERT INTO {table} SELECT 1, {run}, number FROM numbers(3)"


def replacing(table, run):
    """Unlike a DELETE, it takes the rows of any run that has committed meanwhile."""
    return f"{statements(table, run)[1]} SETTINGS chxa_delete = 'day = 1'"


def reason_has(client, xid, words):
    until(lambda: words in (client.get(xid).json.get("reason") or ""), lambda: client.get(xid))


def ends_as(client, xid, state):
    until(lambda: client.get(xid)["state"] == state, lambda: client.get(xid))
    return client.get(xid)


def send_commit(line, session):
    target = urllib.parse.urlencode(session.parameters)
    line.sendall(f"POST /?{target} HTTP/1.1\r\nHost: x\r\nContent-Length: 6\r\n\r\nCOMMIT".encode())


# ---- the wait ----


def test_a_statement_waits_for_its_mutation(engine, start_node):
    versions.skip_unless_ports(engine.server.version)
    ports = {"native_listen": "127.0.0.1:0", "clickhouse_native": f"127.0.0.1:{engine.server.tcp_port}"}
    node = start_node(engine, "sqlite", kind=AsShipped, implicit_transactions="true", **ports)
    client, tables = days.deleter(node.url), [month(engine, f"t{i}") for i in range(5)]

    def script(table):
        return ["BEGIN TRANSACTION", *statements(table, 1), "COMMIT"]

    def implicit(table):
        return [f"{statements(table, 1)[1]} SETTINGS chxa_delete = 'day = 1'"]

    def over_http(lines, **more):
        session = Session(node, user="admin", **more)
        replies = [session.send(line) for line in lines]
        return next((reply.exception for reply in replies if reply.status != 200), None)

    def over_native(lines, **settings):
        with driver(port_of(node), engine, user="admin", settings=settings) as session:
            for line in lines:
                session.execute(line)

    def n_waiting():
        return sum(one["causes"] == ["mutation_awaited"] for one in client.list(unfinished=1)["transactions"])

    for table in tables:
        engine.query(f"SYSTEM STOP MERGES {table}")
    with concurrent.futures.ThreadPoolExecutor(5) as pool:
        try:
            jobs = [
                pool.submit(over_http, script(tables[0])),
                pool.submit(over_http, implicit(tables[1])),
                pool.submit(over_native, script(tables[2]), chxa_txn_required=1),
                pool.submit(over_native, implicit(tables[3])),
            ]
            until(lambda: n_waiting() == 4 or any(job.done() for job in jobs), n_waiting)
            limited = pool.submit(over_http, script(tables[4]), max_execution_time=31)
            assert limited.result(300) == 319  # so the others have passed wait_ms_default
            assert [job.result() for job in jobs if job.done()] == []
        finally:
            for table in tables:
                engine.query(f"SYSTEM START MERGES {table}")
        assert [job.result() for job in jobs] == [None] * 4
    assert [held(engine, table) for table in tables[:4]] == [reloaded()] * 4
    until(lambda: not client.list(unfinished=1)["transactions"])


def test_a_commit_is_sent_again_after_its_client_has_timed_out(engine, start_node):
    node, table = start_node(engine, "sqlite"), month(engine)
    client, session = days.deleter(node.url), Session(node, user="admin").begin()
    session.run(*statements(table, 1))
    engine.query(f"SYSTEM STOP MERGES {table}")
    with client.raw() as first, client.raw() as second:
        send_commit(first, session)
        reason_has(client, session.xid, "waiting for the mutation")
        session.fails("COMMIT", number=SESSION_IS_LOCKED)
        first.shutdown(socket.SHUT_WR)
        send_commit(second, session)
        assert b"still running" in read_response(first).body
        engine.query(f"SYSTEM START MERGES {table}")
        assert read_response(second).status == 200
    assert held(engine, table) == reloaded()


# ---- the order ----


class Replicas:
    def __init__(self, pair):
        self.pair, self.nodes, self.table = pair, pair.nodes, pair.table("t")
        self.clients = [days.deleter(node.url) for node in pair.nodes]
        kind = f"{REPLICATED}('/runs/{pair.database}', '{{replica}}')"
        pair.query_all(f"CREATE TABLE {self.table} ({days.COLUMNS}) ENGINE = {kind} {LAYOUT}")
        pair.engines[1].query(f"{days.insert(self.table)}\n{days.rows(0, 1, 2).decode()}")

    def slow_reload(self, **fields):
        """Reloads day 2 at the second node, whose mutations do not run."""
        self.pair.engines[1].query(f"SYSTEM STOP MERGES {self.table}")
        xid = reload(self.clients[1], self.table, day=2, **fields)
        days.waits(self.clients[1], xid, "waiting for the mutation")
        return xid

    def rival(self):
        """The same, but it keeps its turn: the first replica does not fetch its rows, which have a quorum."""
        self.pair.engines[0].query(f"SYSTEM SYNC REPLICA {self.table}")
        self.pair.engines[0].query(f"SYSTEM STOP FETCHES {self.table}")
        xid = reload(self.clients[1], self.table, day=2, quorum=2)
        days.waits(self.clients[1], xid, "waiting for a quorum")
        return xid

    def mutate(self):
        self.pair.engines[0].query(f"SYSTEM START FETCHES {self.table}")
        self.pair.engines[1].query(f"SYSTEM START MERGES {self.table}")

    def end_with(self, run):
        def seen():
            return [held(engine, self.table) for engine in self.pair.engines]

        until(lambda: seen() == [{(1, run): 3, (2, 1): 3}] * 2, seen)


@pytest.fixture
def replicas(start_shards):
    return Replicas(start_shards(1, 2))


@pytest.mark.sample(1)
@pytest.mark.parametrize("asks", [{}, {"quorum": 2}, {"settings": {"lightweight_deletes_sync": 1}}])
def test_a_rival_counts_until_its_rows_are_placed(replicas, asks):
    alone = {"lightweight_deletes_sync": 1}
    slow = replicas.slow_reload(**asks)
    replicas.nodes[1].bury()
    replicas.clients[0].commit(reload(replicas.clients[0], replicas.table, 2, settings=alone), wait_ms=30_000).ok()
    replicas.nodes[1].start()
    replicas.mutate()
    assert ends_as(replicas.clients[1], slow, "Committed")["heuristic"] is None
    replicas.end_with(2)


def test_a_placed_run_ends_although_a_later_one_has_deleted_its_rows(replicas):
    slow, first = replicas.slow_reload(quorum=2), replicas.clients[0]
    replicas.nodes[1].bury()
    replicas.mutate()
    running = f"SELECT count() FROM system.mutations WHERE database = '{replicas.pair.database}' AND NOT is_done"
    until(lambda: [engine.value(running) for engine in replicas.pair.engines] == ["0", "0"])
    later = days.begin(first)
    first.write(later, f"ALTER TABLE {replicas.table} DELETE WHERE 1", mutations_sync=2).ok()
    first.commit(later, wait_ms=30_000).ok()
    replicas.nodes[1].start()
    assert ends_as(replicas.clients[1], slow, "Committed")["heuristic"] is None
    assert held(replicas.pair.engines[1], replicas.table) == {}


def test_an_overwrite_that_waits_for_a_replica_holds_up_nobody(replicas):
    (first, second), table = replicas.clients, replicas.table
    replicas.pair.query_all(f"SYSTEM SYNC REPLICA {table}")
    replicas.pair.engines[0].query(f"SYSTEM STOP REPLICATION QUEUES {table}")
    slow = days.staged(second, table, "0", days.rows(1, 1, 2), insert_quorum=2)
    days.waits(second, slow, "waiting for a quorum")
    replicas.nodes[1].bury()
    replicas.pair.engines[0].query(f"SYSTEM START REPLICATION QUEUES {table}")
    first.commit(days.staged(first, table, "0", days.rows(2, 1) + days.rows(1, 2)), wait_ms=30_000).ok()
    replicas.nodes[1].start()
    assert ends_as(second, slow, "Committed")["heuristic"] is None
    replicas.end_with(2)


def test_the_runs_of_one_node_keep_their_order(replicas):
    slow, client, xids = replicas.rival(), replicas.clients[0], []
    for run in 2, 3, 4:
        session = Session(replicas.nodes[0], user="admin").begin()
        session.run(replacing(replicas.table, run))
        with client.raw() as line:
            send_commit(line, session)
            reason_has(client, session.xid, slow)
        xids.append(session.xid)
    replicas.mutate()
    for xid in xids:
        ends_as(client, xid, "Committed")
    replicas.end_with(4)


def supersede(replicas, later):
    """The later run, which has begun already, commits at the second node while the first one is stopped."""
    replicas.nodes[0].bury()
    replicas.mutate()
    replicas.clients[1].write(later, days.insert(replicas.table), days.rows(3, 1), delete="day = 1").ok()
    replicas.clients[1].commit(later).ok()
    replicas.nodes[0].start()


@pytest.mark.sample(1)
@pytest.mark.parametrize("is_prepared", [False, True])
def test_a_promised_run_does_not_return_after_a_later_one(replicas, is_prepared):
    later = days.begin(replicas.clients[1])
    slow, client = replicas.rival(), replicas.clients[0]
    xid = replace(client, replicas.table, 2)
    if is_prepared:
        client.prepare(xid).ok()
    days.waits(client, xid, slow)
    supersede(replicas, later)
    if is_prepared:
        until(lambda: client.get(xid)["blocked"], lambda: client.get(xid))
        assert "roll this one back" in " ".join(Tool(replicas.nodes[0].url)("show", xid).out.split())
    assert ends_as(client, xid, "Prepared" if is_prepared else "Aborted")["causes"] == ["superseded"]
    replicas.end_with(3)
    if is_prepared:
        until(lambda: client.commit(xid).status == 200)
        replicas.end_with(2)


@pytest.mark.sample(1)
@pytest.mark.parametrize("client_does", ["hang up", "wait", "poll", "show"])
def test_a_superseded_run_commits_only_while_its_client_waits(replicas, client_does):
    """The earlier run also reloads another table, where it waits for a rival."""
    (first, second), table = replicas.clients, replicas.table
    other = replicas.pair.table("other")
    kind = f"{REPLICATED}('/runs/{replicas.pair.database}-other', '{{replica}}')"
    replicas.pair.query_all(f"CREATE TABLE {other} ({days.COLUMNS}) ENGINE = {kind} {LAYOUT}")
    slow = replicas.rival()
    session = Session(replicas.nodes[0], user="admin").begin()
    session.run(replacing(other, 2), replacing(table, 2))
    later, has_given_up = reload(second, other, 3), client_does in ("hang up", "show")
    with first.raw() as line:
        if client_does in ("poll", "show"):
            first.commit(session.xid, wait_ms=0).ok(202)
        else:
            send_commit(line, session)
        reason_has(first, session.xid, slow)
        if client_does == "hang up":
            line.close()
        second.commit(later).ok()
        if client_does == "poll":  # that commit may have been slow
            first.commit(session.xid, wait_ms=0).ok(202)
        replicas.mutate()
        if client_does == "show":
            chxa = Tool(replicas.nodes[0].url)
            until(lambda: re.search("Aborted|Committed", chxa("show", session.xid, "--user", "admin").out), pause=1)
        ends_as(first, session.xid, "Aborted" if has_given_up else "Committed")
        assert client_does != "wait" or read_response(line).status == 200
    if has_given_up:
        assert first.get(session.xid)["causes"] == ["superseded"]
        replicas.end_with(0)
        assert held(replicas.pair.engines[1], other) == {(1, 3): 3}
    else:
        replicas.end_with(2)
        assert held(replicas.pair.engines[0], other) == {(1, 2): 3}


def test_a_blocked_run_stays_behind_across_a_restart(engine, start_node):
    node, table, other = start_node(engine, "sqlite"), month(engine, kind="MergeTree"), month(engine, "u", "MergeTree")
    client = days.deleter(node.url)
    xid, later = reload(client, table, 2), reload(client, table, 3)
    client.write(xid, days.insert(other), days.rows(2, 4)).ok()
    client.prepare(xid).ok()
    engine.query(f"RENAME TABLE {other} TO {engine.database}.away")
    client.commit(xid).fails("BLOCKED")
    client.commit(later).ok()
    until(lambda: client.get(xid)["causes"] == ["superseded"], lambda: client.get(xid))
    node.bury()
    engine.query(f"RENAME TABLE {engine.database}.away TO {other}")
    node.start()
    reason_has(client, xid, "Roll it back")
    client.rollback(xid).ok()
    assert held(engine, table) == reloaded(3)


# ---- an old run that nobody has asked for ----

REMOVALS = {  # of day 1, or of more
    "overwrite": [("INSERT INTO {table} FORMAT TSV", {"overwrite": "0"})],
    "chxa_delete": [("INSERT INTO {table} SETTINGS chxa_delete = 'day >= {run} - 2' FORMAT TSV", {})],
    "TRUNCATE": [("TRUNCATE TABLE {table}", {}), ("INSERT INTO {table} FORMAT TSV", {})],
    "DELETE": [("DELETE FROM {table} WHERE 1", {}), ("INSERT INTO {table} FORMAT TSV", {})],
}


def run_of(client, table, removal, run):
    xid = days.begin(client)
    for sql, options in REMOVALS[removal]:
        body = days.rows(run, 1) if sql.startswith("INSERT") else b""
        client.write(xid, sql.format(table=table, run=run), body, **options).ok()
    return xid


def is_overtaken(client, old, later):
    error = client.commit(old).fails("BLOCKED").error
    assert error["causes"] == ["superseded", "overtaken"] and later in error["message"], error


@pytest.mark.sample(2)
@pytest.mark.parametrize("removal", REMOVALS)
def test_a_prepared_run_does_not_replace_a_later_one(engine, start_node, removal):
    node, table = start_node(engine, "sqlite"), month(engine, kind="MergeTree")
    client = days.deleter(node.url)
    old = run_of(client, table, removal, 1)
    client.prepare(old).ok()
    later = run_of(client, table, removal, 2)
    client.commit(later).ok()
    node.bury()
    node.start()
    shown = " ".join(Tool(node.url)("show", old, "--user", "admin").out.split())
    assert f"transaction {later} began after" in shown and "roll this one back" in shown
    for _ in range(2):
        is_overtaken(client, old, later)
    post(client, old, "resolve", {"action": "retry"}).fails("BLOCKED")
    assert held(engine, table) == {(1, 2): 3}
    if removal == "overwrite":
        post(client, old, "resolve", {"action": "replace_later"}).fails("INVALID_REQUEST")
        Tool(node.url)("resolve", old, "--replace-later", "--reason", "run 2 was wrong", "--user", "admin")
        assert (client.get(old)["given_reason"], held(engine, table)) == ("run 2 was wrong", {(1, 1): 3})
    else:
        client.rollback(old).ok()
        assert held(engine, table) == {(1, 2): 3}


def test_an_old_run_whose_chxa_delete_came_without_rows(engine, node):
    client, table = days.deleter(node.url), month(engine, kind="MergeTree")
    old = days.begin(client)
    client.write(old, days.insert(table), b"", delete="day >= 0").ok()
    client.write(old, days.insert(table), days.rows(1, 1)).ok()
    client.prepare(old).ok()
    later = run_of(client, table, "chxa_delete", 3)
    client.commit(later).ok()
    is_overtaken(client, old, later)
    client.rollback(old).ok()
    assert held(engine, table) == {(1, 3): 3}


def test_runs_that_overtake_nobody(engine, node):
    """They overlap, commit in their order, or replace other rows."""
    client, table, other = days.deleter(node.url), days.make(engine, "t"), month(engine, "u", "MergeTree")
    early = days.begin(client)
    first = days.staged(client, table, "1", days.rows(1, 1))
    second, elsewhere = days.staged(client, table, "1", days.rows(2, 1)), days.begin(client)
    client.write(elsewhere, days.insert(table), days.rows(1, 2), overwrite="2").ok()
    client.write(elsewhere, f"DELETE FROM {other} WHERE day = 1").ok()
    client.write(early, days.insert(table), days.rows(3, 1), overwrite="1").ok()
    for xid in first, second, elsewhere:
        client.prepare(xid).ok()
    another_day = reload(client, other, day=2)
    for xid in early, first, second, another_day, days.staged(client, table, "3", days.rows(1, 3)), elsewhere:
        client.commit(xid).ok()
    assert held(engine, table) == {(1, 2): 3, (2, 1): 3, (3, 1): 3}


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [("25.8", "zookeeper")])
def test_more_prepared_days_than_the_store_names(engine, node):
    """Long ids let 70 days fill the removals."""
    client, table = days.deleter(node.url), days.make(engine, "t", "ReplicatedMergeTree")
    runs = {day: f"{day:0>250}" for day in range(1, 71)}
    for day, xid in runs.items():
        client.begin(xid).ok(201)
        client.write(xid, days.insert(table), days.rows(1, day), overwrite=day).ok()
        client.prepare(xid).ok()
    for xid in reversed(runs.values()):
        client.commit(xid).ok()
    assert held(engine, table) == {(day, 1): 3 for day in runs}


@pytest.mark.sample(1)
@pytest.mark.parametrize("is_asked", [False, True])
def test_the_later_run_is_at_another_node(replicas, is_asked):
    (first, second), table = replicas.clients, replicas.table
    old = run_of(first, table, "overwrite", 1)
    first.prepare(old).ok()
    if is_asked:  # before it has looked by itself
        replicas.nodes[0].bury()
    later = run_of(second, table, "overwrite", 2)
    second.commit(later).ok()
    if is_asked:
        replicas.nodes[0].start()
    else:
        reason_has(first, old, later)
    is_overtaken(first, old, later)
    post(first, old, "resolve", {"action": "replace_later", "reason": "test"}).ok()
    assert held(replicas.pair.engines[0], table) == {(1, 1): 3}


def test_a_prepared_run_on_shards(shards):
    table, client = shards.make("t", "k UInt8, v Int32"), days.deleter(shards.nodes[0].url)
    old = days.staged(client, table, "all", b"2\t1\n3\t1\n")
    client.prepare(old).ok()
    other = days.deleter(shards.nodes[1].url)
    later = days.staged(other, table, "all", b"2\t2\n3\t2\n")
    other.commit(later).ok()
    is_overtaken(client, old, later)
    client.rollback(old).ok()
    assert shards.engines[0].rows(f"SELECT v FROM {table}") == [["2"], ["2"]]
