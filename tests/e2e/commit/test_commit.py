# SPDX-License-Identifier: Apache-2.0
"""A commit is all or nothing, as far as that can be known before the decision; what cannot go on says so, and no failure on
the way is forgotten.
"""
import contextlib
import http.client
import shutil
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from rest import COMMIT_STEPS, LENT_TABLES, STORE_FAILURES, Client, until
from skipping import Skipping
from meddling_proxy import Proxy
from operator_calls import COLUMNS, DEFINITION, ROWS, lost, post
from stubborn_files import undeletable


def prepared(client, engine, xid, tables, rows=ROWS):
    """A prepared transaction with these rows in each of the tables."""
    client.prepared(xid, [engine.table(name) for name in tables], rows)


def counts(engine, names):
    return [engine.count(engine.table(name)) for name in names]


@contextlib.contextmanager
def renamed(engine, name):
    engine.query(f"RENAME TABLE {engine.table(name)} TO {engine.table('away')}")
    yield
    engine.query(f"RENAME TABLE {engine.table('away')} TO {engine.table(name)}")


@contextlib.contextmanager
def part_taken(engine, name):
    """Somebody moves a staged part away."""
    area = next(root / "chxa" for root in engine.roots() if any((root / "chxa").glob("t-*")))
    part = max(area / path for path in engine.staged_parts())  # of the last table
    part.rename(area.parent / "taken")
    yield
    (area.parent / "taken").rename(part)


TABLES = ("a", "b", "c")


@pytest.mark.sample(1)
@pytest.mark.parametrize("trouble,names", [(renamed, "b"), (renamed, "a"), (part_taken, "c")])
def test_nothing_is_visible_when_one_table_cannot(engine, node, client, xid, trouble, names):
    """Found before the decision: the transaction stays Prepared, and no other table has its rows; it goes on by itself."""
    for name in TABLES:
        engine.make(name, COLUMNS, DEFINITION)
    prepared(client, engine, xid, TABLES)
    with trouble(engine, names):
        others = [name for name in TABLES if trouble is part_taken or name != names]
        answer = client.commit(xid).fails("BLOCKED")
        assert "nothing of it is visible" in answer.error["message"]
        node.stop()
        node.start()
        record = client.get(xid).ok()
        assert record["state"] == "Prepared" and record["blocked"] is True and record["reason"], record
        client.commit(xid).fails("BLOCKED")
        assert counts(engine, others) == [0] * len(others)
        assert client.prepare(xid).ok()["replay"] is True
    if engine.is_old and trouble is renamed:  # there, the RENAME may hide a DROP COLUMN
        assert post(client, xid, "resolve", {"action": "convert"}).ok()["state"] == "Committed"
        engine.clean_staged()
    else:
        assert post(client, xid, "resolve", {"action": "retry"}).ok()["state"] == "Committed"
    assert counts(engine, TABLES) == [2, 2, 2] and engine.staged() == []


@pytest.mark.versions
@pytest.mark.usefixtures("only_26")
def test_it_goes_on_by_itself(engine, store_name, start_node, xid):
    node = start_node(engine, store_name, commit_retry_ms=100)
    client = Client(node.url)
    engine.make("a", COLUMNS, DEFINITION)
    prepared(client, engine, xid, ["a"])
    with renamed(engine, "a"):
        client.commit(xid).fails("BLOCKED")
        node.kill()
        node.start()
    until(lambda: client.get(xid).ok()["state"] == "Committed")
    assert counts(engine, ["a"]) == [2]


def test_a_rollback_comes_first(engine, client, xid):
    """Before the decision a blocked commit gives way."""
    for name in TABLES:
        engine.make(name, COLUMNS, DEFINITION)
    prepared(client, engine, xid, TABLES)
    with renamed(engine, "b"):
        client.commit(xid).fails("BLOCKED")
        assert client.rollback(xid).ok()["state"] == "Aborted"
    client.commit(xid).fails("WRONG_STATE")
    assert counts(engine, TABLES) == [0, 0, 0] and engine.staged() == []


@pytest.mark.usefixtures("only_26")
def test_one_phase_is_refused(engine, client, xid):
    engine.make("a", COLUMNS, DEFINITION)
    client.written(xid, engine.table("a"), ROWS)
    with renamed(engine, "a"):
        client.commit(xid).fails("SCHEMA_CHANGED")
        assert client.get(xid).ok()["state"] == "Initialized"
    client.commit(xid).ok()


def test_sound_tables_are_finished(engine, client, xid):
    """Found after the decision: one table cannot be finished, and does not keep the others."""
    for name in TABLES:
        engine.make(name, COLUMNS, DEFINITION)
    prepared(client, engine, xid, TABLES)
    obstacle = engine.obstruct("a", client.get(xid).ok())
    client.commit(xid).fails("BLOCKED")
    assert client.get(xid).ok()["state"] == "Committing"
    assert counts(engine, TABLES)[1:] == [2, 2]
    obstacle.rmdir()
    client.commit(xid).ok()
    assert counts(engine, TABLES) == [2, 2, 2] and engine.staged() == []


@pytest.mark.slow
@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
@pytest.mark.parametrize("replicated", [False, True])
@pytest.mark.own_account
def test_rights_of_the_service_account(engine, store_name, start_node, folder, xid, replicated):
    """Those that deploy/docs/security.md lists are enough, and without one that it lists a write is refused."""
    password = folder / "password"
    password.write_text("secret")
    node = start_node(engine, store_name, clickhouse_user="chxa", clickhouse_password_file=password)
    client = Client(node.url)
    kind = f"ReplicatedMergeTree('/tables/{engine.database}/a', 'r1')" if replicated else "MergeTree"
    engine.make("a", COLUMNS, DEFINITION.replace("MergeTree", kind))
    for number in range(2):
        prepared(client, engine, f"{xid}.{number}", ["a"])
        client.commit(f"{xid}.{number}").ok()
    assert counts(engine, ["a"]) == [4]
    engine.query("CREATE DATABASE IF NOT EXISTS private")
    engine.query("CREATE OR REPLACE TABLE private.a (a UInt8) ENGINE = MergeTree ORDER BY a")
    client.begin(xid).ok(201)
    answer = client.write(xid, "INSERT INTO private.a FORMAT TSV", b"1\n")
    assert answer.status == 422, answer
    engine.query("DROP DATABASE private")


# ---- what was answered 202 ----


@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.parametrize("verb,end", [("commit", "Committed"), ("rollback", "Aborted"), ("prepare", "Prepared")])
@pytest.mark.sample(1)
def test_what_was_promised_is_recorded_in_the_end(engine, store_name, start_node, xid, verb, end):
    """The store cannot be written when the request comes: 202 says that it goes on, and it does."""
    node = start_node(engine, store_name, commit_retry_ms=50)
    client = Client(node.url)
    engine.make("a", COLUMNS, DEFINITION)
    client.written(xid, engine.table("a"), ROWS)
    if verb == "commit":
        client.prepare(xid).ok()
    other = sqlite3.connect(node.store.partition(":")[2], isolation_level=None)
    other.execute("BEGIN IMMEDIATE")
    getattr(client, verb)(xid, wait_ms=0).ok(202)
    until(lambda: sum(client.metrics(STORE_FAILURES)), node.log_tail)
    other.execute("ROLLBACK")
    other.close()
    until(lambda: client.get(xid).ok()["state"] == end, node.log_tail)
    assert counts(engine, ["a"]) == [2 if verb == "commit" else 0]


def test_a_refusal_after_the_answer(client, engine, xid):
    """Who does not wait for the end of a commit finds out by looking."""
    table = engine.make("a", "key UInt32, value UInt8", "ENGINE = MergeTree ORDER BY key")
    client.written(xid, table, b"1\t2\n")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN value String")
    engine.server.freeze()  # or the refusal may come before the 202 is safe on the disk
    try:
        client.commit(xid, wait_ms=0).ok(202)
    finally:
        engine.server.thaw()
    until(lambda: client.get(xid).ok()["reason"] is not None)
    found = client.get(xid).ok()
    assert found["state"] == "Initialized" and "column value was" in found["reason"]
    client.rollback(xid).ok()
    assert client.get(xid).ok()["reason"] is None


@pytest.mark.parametrize("verb", ["prepare", "commit"])
def test_a_refusal_reaches_who_asks_again(client, engine, node, xid, verb):
    """If each request started the work anew, one that is shorter than the work would never hear of its end."""
    table = engine.make("a", "key UInt32, value UInt8", "ENGINE = MergeTree ORDER BY key")
    client.written(xid, table, b"1\t2\n")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN value String")
    last = client.connect()
    engine.server.freeze()
    try:
        for _ in range(2):
            getattr(client, verb)(xid, wait_ms=0).ok(202)
        last.request("POST", Client.path(xid, verb))
        client.get(xid).ok()
    finally:
        engine.server.thaw()
    assert b"column value was" in last.getresponse().read()
    assert node.log_tail(100).count(f'msg="operation failed" xid={xid} ') == 1
    client.rollback(xid).ok()


@pytest.mark.parametrize("engine_name,store_name", [("26.12", "sqlite")])
def test_what_was_promised_behind_a_prepare(engine, store_name, start_node, xid):
    """A commit that stands in line is answered 202. When its turn comes, the store cannot record it."""
    node = start_node(engine, store_name, kind=Skipping, commit_retry_ms=50)
    client = Client(node.url)
    table = engine.make("a", COLUMNS, DEFINITION)
    client.begin(xid).ok((200, 201))
    slow = client.connect()
    slow.putrequest("POST", Client.path(xid, "writes", query=f"INSERT INTO {table} FORMAT TabSeparated"))
    slow.putheader("Content-Length", str(len(ROWS)))
    slow.endheaders(ROWS[:5])
    until(lambda: sum(client.metrics(LENT_TABLES)))
    prepare = threading.Thread(target=client.prepare, args=(xid,))
    prepare.start()  # waits for the write
    until(lambda: client.write(xid, f"INSERT INTO {table} FORMAT TabSeparated").code == "WRONG_STATE")
    client.commit(xid, wait_ms=0).ok(202)
    assert client.get(xid).ok()["state"] == "Initialized"  # who only looks stands in no line
    with contextlib.closing(sqlite3.connect(node.store.partition(":")[2], isolation_level=None)) as other:
        other.execute(
            "CREATE TRIGGER refuse BEFORE UPDATE ON txns WHEN NEW.record LIKE '%Committing%' BEGIN SELECT RAISE(ABORT, 'full'); END"
        )
        slow.send(ROWS[5:])
        assert slow.getresponse().status in (200, 201)
        prepare.join()
        for _ in range(2):
            client.wait_for_more(STORE_FAILURES)
            node.skip(11)  # beyond store_timeout_ms
        client.wait_for_more(STORE_FAILURES)
        assert client.get(xid).ok()["state"] == "Prepared"
        other.execute("DROP TRIGGER refuse")
    until(lambda: client.get(xid).ok()["state"] == "Committed", node.log_tail)


# ---- failures on the way ----


def in_the_alter(engine, start_node, hook, **options):
    """A node whose first ATTACH reaches ClickHouse after hook() has run."""
    proxy = Proxy(engine.server.http_port, b"ATTACH PART", hook)
    return proxy, start_node(engine, "sqlite", clickhouse=proxy.url, **options)


def test_stolen_while_the_journal_cannot_be_written(engine, start_node, xid):
    """A part is taken from detached/ within the ATTACH, and that cannot be noted: still it does not count as attached,
    although the table gets others that equal it."""
    until(lambda: int(engine.value("SELECT uptime()")) >= 2)
    engine.make("a", COLUMNS, DEFINITION)
    detached = engine.paths("a")[0] / "detached"
    journal = next(root / "chxa" / f"t-{xid}" / "journal" for root in engine.roots())
    with contextlib.ExitStack() as stack:

        def steal():
            shutil.rmtree(sorted(detached.iterdir())[1])
            stack.enter_context(undeletable(journal))

        proxy, node = in_the_alter(engine, start_node, steal, commit_retry_ms=100)
        client = Client(node.url)
        prepared(client, engine, xid, ["a"] * 4)
        client.commit(xid).fails("BLOCKED")
        client.wait_for_more(COMMIT_STEPS, 3)  # it tries again
        assert client.get(xid).ok()["state"] == "Committing"
    until(lambda: "no longer known" in client.commit(xid).fails("BLOCKED").error["message"], node.log_tail)
    answer = post(client, xid, "resolve", {"action": "discard", "reason": "stolen"}).ok()
    proxy.close()
    assert answer["discarded_parts"] == 1 and engine.count(engine.table("a")) == answer["rows"] - answer["discarded_rows"]
    engine.clean_staged()


@pytest.mark.sample(1)
@pytest.mark.versions
@pytest.mark.parametrize("path", [None, "/tables/%s", "second:/tables/%s"])
def test_the_answer_to_an_attach_is_lost(engine, start_node, xid, path):
    """Each row once, also in a table on an auxiliary ZooKeeper, which is another one than ClickHouse's own tables ask."""
    if engine.is_old and path and path.startswith("second:"):
        pytest.skip("18.16 has one ZooKeeper")
    if path and not engine.is_old:  # makes the node under which the other one has its own
        engine.make("b", COLUMNS, DEFINITION.replace("MergeTree", f"ReplicatedMergeTree('/second/{engine.database}', 'r1')"))
    kind = f"ReplicatedMergeTree('{path % engine.database}', 'r1')" if path else "MergeTree"
    engine.make("a", COLUMNS, DEFINITION.replace("MergeTree", kind))
    proxy = Proxy(engine.server.http_port, b"ATTACH PART", lambda: None, lose=True)
    client = Client(start_node(engine, "sqlite", clickhouse=proxy.url, commit_retry_ms=100).url)
    if engine.server.version == "24.8" and path and path.startswith("second:"):  # chxad could not look there
        client.begin(xid).ok(201)
        client.write(xid, f"INSERT INTO {engine.table('a')} FORMAT CSV", b"").fails("TARGET_UNSUPPORTED")
        proxy.close()
        return
    prepared(client, engine, xid, ["a", "a"])
    client.commit(xid).ok()
    assert proxy.loses and counts(engine, ["a"]) == [4]
    assert engine.staged() == [] and engine.detached("a") == []
    proxy.close()


def test_two_questions_are_lost(engine, start_node, xid):
    """How long ZooKeeper's lists are is asked until it is known: without it, nobody could tell that an ALTER never arrived."""

    def lost():
        raise ConnectionError

    kind = f"ReplicatedMergeTree('/tables/{engine.database}', 'r1')"
    engine.make("a", COLUMNS, DEFINITION.replace("MergeTree", kind))
    behind = Proxy(engine.server.http_port, b"ATTACH PART", lost)
    proxy = Proxy(int(behind.url.rpartition(":")[2]), b"numChildren", lost)
    client = Client(start_node(engine, "sqlite", clickhouse=proxy.url, commit_retry_ms=100).url)
    prepared(client, engine, xid, ["a", "a"])
    client.commit(xid).ok()
    assert behind.hook is None and counts(engine, ["a"]) == [4]
    proxy.close()
    behind.close()


@pytest.mark.usefixtures("only_26")
def test_another_table_gets_the_name_within_the_attach(engine, start_node, xid):
    """Whether ClickHouse has attached the parts is not known, and in the new table nothing tells."""
    engine.make("a", COLUMNS, DEFINITION)

    def replace():
        engine.query(f"RENAME TABLE {engine.table('a')} TO {engine.table('away')}")
        engine.make("a", COLUMNS, DEFINITION)

    proxy = Proxy(engine.server.http_port, b"ATTACH PART", replace, lose=True)
    client = Client(start_node(engine, "sqlite", clickhouse=proxy.url, commit_retry_ms=100).url)
    prepared(client, engine, xid, ["a", "a"])
    client.commit(xid).fails("BLOCKED")
    assert client.get(xid).ok()["state"] == "Committing"
    engine.query(f"DROP TABLE {engine.table('a')}" + ("" if engine.is_old else " SYNC"))
    engine.query(f"RENAME TABLE {engine.table('away')} TO {engine.table('a')}")
    until(lambda: client.get(xid).ok()["state"] == "Committed")
    assert counts(engine, ["a"]) == [4]
    assert engine.staged() == [] and engine.detached("a") == []
    proxy.close()


@pytest.mark.sample(1)
@pytest.mark.parametrize("action,heuristic,rows", [("discard", "mixed", 2), ("convert", None, 3)])
def test_what_is_attached_and_merged_is_not_given_up(only_18, engine, start_node, xid, action, heuristic, rows):
    """Half of a commit is in the table, merged; the table is altered, and an operator sees to the other half."""
    table = engine.make("a", "key UInt32, value UInt8", "ENGINE = MergeTree ORDER BY key SETTINGS old_parts_lifetime = 1")
    node = start_node(engine, "sqlite", attach_parts_max=1, auto_convert="false")
    client = Client(node.url)
    prepared(client, engine, xid, ["a", "a"], b"1\t1\n")
    obstacle = engine.paths("a")[0] / "detached" / client.get(xid).ok()["writes"][1]["parts"][0]["name"]
    obstacle.mkdir()
    client.commit(xid).fails("BLOCKED")
    engine.query(f"INSERT INTO {table} VALUES (2, 2)")
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    engine.query(f"ALTER TABLE {table} MODIFY COLUMN value UInt16")
    folder = engine.paths("a")[0]
    until(lambda: not any(path.name.endswith("_0") for path in folder.glob("all_*")))
    node.kill()
    node.start()
    answer = post(client, xid, "resolve", {"action": action, "reason": "altered"}).ok()
    assert (answer["discarded_parts"], answer["heuristic"]) == (1, heuristic) and engine.count(table) == rows
    obstacle.rmdir()
    engine.clean_staged()


@pytest.mark.sample(1)
@pytest.mark.parametrize("stuck", [0, 2])
def test_a_part_that_cannot_be_moved_back(engine, start_node, xid, stuck):
    """One part of a refused ATTACH sticks in detached/: it is not given up before it has left."""
    engine.make("a", "key UInt32", "ENGINE = MergeTree ORDER BY key")
    detached = engine.paths("a")[0] / "detached"
    with contextlib.ExitStack() as stack:

        def damage():
            path = sorted(detached.iterdir())[stuck]
            for part in (path, engine.roots()[0] / "chxa" / engine.staged_parts()[stuck]):  # and its original
                (part / "checksums.txt").unlink()
                (part / "columns.txt").unlink()
                (part / "columns.txt").write_bytes(b"broken")
            stack.enter_context(undeletable(path))

        proxy, node = in_the_alter(engine, start_node, damage, commit_retry_ms=60000)
        client = Client(node.url)
        client.begin(xid).ok((200, 201))
        for key in range(3):
            client.write(xid, f"INSERT INTO {engine.table('a')} FORMAT TabSeparated", b"%d\n" % key).ok()
        client.prepare(xid).ok()
        client.commit(xid).fails("BLOCKED")
        post(client, xid, "resolve", {"action": "discard", "reason": "damaged"}, wait_ms=1000)
        until(lambda: "cannot be moved back" in (client.get(xid).ok()["reason"] or ""), lambda: client.get(xid))
        assert client.get(xid).ok()["state"] == "Committing"
        until(lambda: len(engine.detached("a")) == 1)
    client.commit(xid, wait_ms=1000)
    answer = post(client, xid, "resolve", {"action": "retry"}).ok()
    given_up = 0 if engine.is_old else 1  # 18.16 mends such a part once it can write there
    assert answer["discarded_parts"] == given_up == len(lost(engine))
    assert engine.detached("a") == [] and engine.count(engine.table("a")) == 3 - given_up
    proxy.close()
    engine.clean_staged()


@pytest.mark.sample(1)
@pytest.mark.parametrize("engine_name", ["26.12"])
@pytest.mark.parametrize("state", ["Prepared", "Committing"])
def test_a_discard_that_comes_before_a_failure(engine, start_node, xid, state):
    """A try of the commit is under way, and fails: the discard is not answered with that failure."""
    proxy = Proxy(engine.server.http_port, b"toString(uuid) = ", None)  # the last question of such a try
    client = Client(start_node(engine, "sqlite", clickhouse=proxy.url, commit_retry_ms=100).url)
    engine.make("a", COLUMNS, DEFINITION)
    prepared(client, engine, xid, ["a"])
    if state == "Committing":
        engine.obstruct("a", client.get(xid).ok())
        client.commit(xid).fails("BLOCKED")
    engine.query(f"DROP TABLE {engine.table('a')} SYNC")
    client.commit(xid).fails("BLOCKED")
    assert client.get(xid).ok()["state"] == state
    answers = []
    with ThreadPoolExecutor() as pool:

        def discard():
            answers.append(pool.submit(post, client, xid, "resolve", {"action": "discard", "reason": "x"}))
            time.sleep(0.2)

        proxy.hook = discard
        until(lambda: client.get(xid).ok()["state"] == "Committed")
        assert answers[0].result().ok()["discarded_parts"] == 2
    proxy.close()
    engine.clean_staged()
