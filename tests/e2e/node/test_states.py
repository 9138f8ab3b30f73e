# SPDX-License-Identifier: Apache-2.0
"""Every cell of the state table over HTTP, every request twice, and the identities of a write."""
import contextlib
import time

import pytest
from rest import Client, at_once, until
from skipping import Skipping
from stubborn_files import undeletable

COLUMNS = "day Date, key UInt32"
DEFINITION = "ENGINE = MergeTree PARTITION BY day ORDER BY key"
ROWS = b"2024-01-01\t1\n2024-01-02\t2\n"
EVENTS = ("begin", "write", "prepare", "commit", "rollback")

# What the request answers in each state: (status, state after it, replay) or the error's code.
# From proto/PROTOCOL.md.
CELLS = {
    "Unknown": {
        "begin": ((200, 201), "Initialized", False),
        "write": "TXN_NOT_FOUND",
        "prepare": "TXN_NOT_FOUND",
        "commit": "TXN_NOT_FOUND",
        "rollback": "TXN_NOT_FOUND",
    },
    "Initialized": {
        "begin": (200, "Initialized", True),
        "write": (200, "Initialized", False),
        "prepare": (200, "Prepared", False),
        "commit": (200, "Committed", False),
        "rollback": (200, "Aborted", False),
    },
    "Prepared": {
        "begin": "WRONG_STATE",
        "write": "WRONG_STATE",
        "prepare": (200, "Prepared", True),
        "commit": (200, "Committed", False),
        "rollback": (200, "Aborted", False),
    },
    "Committing": {
        "begin": "WRONG_STATE",
        "write": "WRONG_STATE",
        "prepare": "WRONG_STATE",
        "commit": "BLOCKED",
        "rollback": "WRONG_STATE",
    },
    "Committed": {
        "begin": "WRONG_STATE",
        "write": "WRONG_STATE",
        "prepare": "WRONG_STATE",
        "commit": (200, "Committed", True),
        "rollback": "WRONG_STATE",
    },
    "Aborting": {
        "begin": "WRONG_STATE",
        "write": "WRONG_STATE",
        "prepare": "WRONG_STATE",
        "commit": "WRONG_STATE",
        "rollback": (202, "Aborting", True),
    },
    "Aborted": {
        "begin": "WRONG_STATE",
        "write": "WRONG_STATE",
        "prepare": "WRONG_STATE",
        "commit": "WRONG_STATE",
        "rollback": (200, "Aborted", True),
    },
}


ENDS = {"Committing": ("commit", "Committed"), "Aborting": ("rollback", "Aborted")}


def send(client, event, xid, table, wait_ms=None):
    if event == "begin":
        return client.begin(xid)
    if event == "write":
        return client.write(xid, f"INSERT INTO {table} FORMAT TabSeparated", ROWS)
    return getattr(client, event)(xid, wait_ms=wait_ms)


@contextlib.contextmanager
def transaction_in(state, engine, client, xid, table):
    """Brings a transaction into that state, and cleans up what was broken for it."""
    with contextlib.ExitStack() as stack:
        if state != "Unknown":
            client.written(xid, table, ROWS)
        if state in ("Prepared", "Committing", "Committed"):
            client.prepare(xid).ok()
        if state == "Committed":
            client.commit(xid).ok()
        elif state == "Aborted":
            client.rollback(xid).ok()
        elif state == "Committing":
            # A commit that cannot be finished: something stands where a part must go.
            record = client.get(xid).ok()
            obstacle = engine.obstruct(record["writes"][0]["table"], record)
            client.commit(xid).fails("BLOCKED")
            stack.callback(obstacle.rmdir)
        elif state == "Aborting":
            # A rollback that cannot delete: the transaction's staging folder is locked.
            held = [root / "chxa" / path for root in engine.roots() for path in _held_folders(root)]
            assert len(held) == 1
            stack.enter_context(undeletable(held[0]))
            answer = client.rollback(xid, wait_ms=0)
            assert answer.status in (202, 500), answer
            until(lambda: client.get(xid)["state"] == "Aborting")
        yield


def _held_folders(root):
    return sorted(entry.name for entry in (root / "chxa").glob("t-*"))


@pytest.mark.parametrize("state", CELLS)
@pytest.mark.sample(2)
def test_every_cell(engine, client, xid, state):
    """One transaction per cell; the request is sent twice and must have one effect."""
    for number, event in enumerate(EVENTS):
        table = engine.make(f"t{number}", COLUMNS, DEFINITION)
        name = f"{xid}.{event}"
        expected = CELLS[state][event]
        with transaction_in(state, engine, client, name, table):
            answer = send(client, event, name, table, wait_ms=200 if state == "Aborting" else None)
            if isinstance(expected, str):
                answer.fails(expected)
                if expected == "WRONG_STATE":
                    assert state in answer.error["message"], answer
                if state != "Unknown":
                    assert client.get(name).ok()["state"] == state
            else:
                status, after, replay = expected
                if state == "Aborting" and answer.status == 500:
                    answer.fails("IO_FAILED")
                else:
                    answer.ok(status)
                    if event != "write":
                        assert answer["state"] == after, answer
                    if state != "Aborting":
                        assert answer["replay"] is replay, answer
                assert client.get(name).ok()["state"] == after
                if event != "write":
                    again = send(client, event, name, table, wait_ms=200)
                    if state != "Aborting":
                        assert again.ok()["replay"] is True and again["state"] == after
        # Whatever happened, it can be ended, and the rows are there once or not at all.
        if state in ENDS:
            until(lambda: getattr(client, ENDS[state][0])(name).status == 200)
            assert client.get(name).ok()["state"] == ENDS[state][1]
        last = client.get(name)
        if last.status == 200 and last["state"] in ("Initialized", "Prepared"):
            client.rollback(name).ok()
        committed = last.status == 200 and client.get(name)["state"] == "Committed"
        assert engine.count(table) == (2 if committed else 0)
    assert engine.staged() == []


def test_every_request_twice(engine, table, client, xid):
    statement = f"INSERT INTO {table} FORMAT TabSeparated"

    first, second = client.begin(xid).ok((200, 201)), client.begin(xid).ok()
    assert (first["replay"], second["replay"]) == (False, True)
    assert first["created_ms"] == second["created_ms"]

    first = client.write(xid, statement, ROWS, write_id="w1").ok()
    second = client.write(xid, statement, ROWS, write_id="w1").ok()
    assert (first["replay"], second["replay"]) == (False, True)
    assert first["rows"] == second["rows"] == 2
    assert first["seq"] == second["seq"] == 1

    for verb, state in ((client.prepare, "Prepared"), (client.commit, "Committed")):
        first, second = verb(xid).ok(), verb(xid).ok()
        assert (first["replay"], second["replay"]) == (False, True)
        assert first["state"] == second["state"] == state
        assert first["rows"] == second["rows"] == 2
    assert engine.count(table) == 2

    client.forget(xid).ok((200, 204))
    client.forget(xid).fails("TXN_NOT_FOUND")
    assert engine.count(table) == 2


def test_write_id(engine, table, client, xid):
    statement = f"INSERT INTO {table} FORMAT TabSeparated"
    client.begin(xid).ok((200, 201))
    client.write(xid, statement, ROWS, write_id="w1").ok()
    # Another body, another statement: not the same write.
    client.write(xid, statement, ROWS + b"2024-01-03\t3\n", write_id="w1").fails("WRITE_ID_REUSED")
    client.write(xid, statement.replace("TabSeparated", "CSV"), ROWS, write_id="w1").fails("WRITE_ID_REUSED")
    # The same body under another id is another write.
    client.write(xid, statement, ROWS, write_id="w2").ok()
    # Without an id each request is a write of its own.
    client.write(xid, statement, ROWS).ok()
    client.write(xid, statement, ROWS).ok()
    client.commit(xid).ok()
    assert engine.count(table) == 8


def test_a_write_again_when_it_is_past_writing(engine, table, client, xid):
    """Its answer was lost, or somebody asks whether these rows are in: the first answer again, for the same write only."""
    statement = f"INSERT INTO {table} FORMAT TabSeparated"
    client.begin(xid).ok((200, 201))
    first = client.write(xid, statement, ROWS, write_id="w1").ok()

    def again():
        answer = client.write(xid, statement, ROWS, write_id="w1").ok()
        assert answer["replay"] is True and answer["seq"] == first["seq"] and answer["rows"] == 2
        client.write(xid, statement, ROWS.replace(b"1", b"2"), write_id="w1").fails("WRITE_ID_REUSED")
        client.write(xid, statement.replace("TabSeparated", "CSV"), ROWS, write_id="w1").fails("WRITE_ID_REUSED")
        client.write(xid, statement, ROWS, write_id="w2").fails("WRONG_STATE")
        client.write(xid, statement, ROWS).fails("WRONG_STATE")

    client.prepare(xid).ok()
    again()
    client.commit(xid).ok()
    again()
    assert engine.count(table) == 2 and engine.staged() == []
    # What was rolled back is in no table: no success is told of it.
    client.begin(f"{xid}.2").ok(201)
    client.write(f"{xid}.2", statement, ROWS, write_id="w1").ok()
    client.rollback(f"{xid}.2").ok()
    client.write(f"{xid}.2", statement, ROWS, write_id="w1").fails("WRONG_STATE")


def test_same_write_id_at_the_same_time(engine, table, client, xid):
    """A client that gave up and sent again while the first is still running: one write."""
    statement = f"INSERT INTO {table} FORMAT TabSeparated"
    body = b"".join(b"2024-01-01\t%d\n" % key for key in range(20_000))
    client.begin(xid).ok((200, 201))
    answers = at_once(6, lambda _: client.write(xid, statement, body, write_id="w"))
    # Those that met the first one still running may be told to come back; nobody is told a lie.
    assert {answer.status for answer in answers} <= {200, 503}
    assert sum(answer.status == 200 and not answer["replay"] for answer in answers) == 1
    assert client.write(xid, statement, body, write_id="w").ok()["replay"] is True
    client.commit(xid).ok()
    assert engine.count(table) == 20_000


def test_commit_by_many_at_once(engine, table, client, xid):
    client.prepared(xid, table, ROWS)
    assert [answer.ok()["state"] for answer in at_once(8, lambda _: client.commit(xid))] == ["Committed"] * 8
    assert engine.count(table) == 2


def test_commit_and_rollback_race(engine, table, client, xid):
    """Exactly one wins, and everybody is told which."""
    for attempt in range(5):
        name = f"{xid}.{attempt}"
        before = engine.count(table)
        client.prepared(name, table, ROWS)
        answers = at_once(2, lambda number: (client.commit, client.rollback)[number](name))
        assert sorted(answer.status for answer in answers) == [200, 409], answers
        won = "Committed" if answers[0].status == 200 else "Aborted"
        assert client.get(name).ok()["state"] == won
        assert engine.count(table) - before == (2 if won == "Committed" else 0)
    assert engine.staged() == []


def test_wait_ms(engine, table, client, xid):
    """Past wait_ms the answer is 202 and the state; the commit goes on by itself."""
    client.written(xid, table, ROWS)
    # Not waited for at all, so the decision may not even be recorded yet.
    answer = client.commit(xid, wait_ms=0).ok((200, 202))
    assert answer["state"] in ("Initialized", "Committing", "Committed")
    until(lambda: client.get(xid).ok()["state"] == "Committed")
    assert engine.count(table) == 2
    client.commit(xid, wait_ms="soon").fails("INVALID_REQUEST")
    client.commit(xid, wait_ms=-1).fails("INVALID_REQUEST")
    client.commit(xid, wait_ms=2**62).ok()  # cut to wait_ms_max


def test_begin_with_fields(engine, client, xid):
    meta = {"offsets": {"topic-0": 12345678901234567, "ü": None}, "text": "a\"b\\c\n"}
    client.begin(xid, timeout_ms=60_000, meta=meta).ok((200, 201))
    record = client.get(xid).ok()
    assert record["meta"] == meta
    assert record["timeout_ms"] == 60_000


@pytest.mark.parametrize(
    "name", ["a", "A.b_c:d-9", "x" * 280, "0", "-", "_", "...", "job/1".replace("/", ":")]
)
@pytest.mark.sample(2)
def test_good_xids(engine, table, client, name):
    client.written(name, table, ROWS)
    assert client.get(name).ok()["xid"] == name
    client.commit(name).ok()
    assert engine.count(table) == 2


@pytest.mark.parametrize("name", ["x" * 281, "a b", "a%b", "ü", "a'b", "a`b", "a\\b", "a\nb", "a;b", "a*"])
@pytest.mark.sample(4)
def test_bad_xids(engine_name, store_name, client, name):
    for answer in (client.begin(name), client.commit(name), client.get(name)):
        answer.fails("INVALID_XID")


def test_idle_timeout_aborts_only_what_is_not_prepared(engine, store_name, start_node, xid):
    node = start_node(engine, store_name, kind=Skipping)
    client = Client(node.url)
    table = engine.make("t", COLUMNS, DEFINITION)
    for name in ("open", "prepared"):
        client.written(f"{xid}.{name}", table, ROWS)
    client.prepare(f"{xid}.prepared").ok()
    node.skip(601)
    until(lambda: client.get(f"{xid}.open")["state"] == "Aborted")
    record = client.get(f"{xid}.open").ok()
    assert record["state"] == "Aborted" and record["reason"]
    client.commit(f"{xid}.open").fails("WRONG_STATE")
    time.sleep(1)
    assert client.get(f"{xid}.prepared").ok()["state"] == "Prepared"
    client.commit(f"{xid}.prepared").ok()
    assert engine.count(table) == 2


@pytest.mark.slow
@pytest.mark.all_pairs
def test_restart_keeps_what_was_prepared(engine, store_name, start_node, xid):
    """A stop and a start between prepare and commit, and one between begin and write."""
    node = start_node(engine, store_name)
    table = engine.make("t", COLUMNS, DEFINITION)
    statement = f"INSERT INTO {table} FORMAT TabSeparated"
    client = Client(node.url)
    for name in ("prepared", "open", "done"):
        client.begin(f"{xid}.{name}").ok((200, 201))
        client.write(f"{xid}.{name}", statement, ROWS, write_id="w").ok()
    client.prepare(f"{xid}.prepared").ok()
    client.commit(f"{xid}.done").ok()

    assert node.stop() == 0
    node.start()
    client = Client(node.url)
    assert client.get(f"{xid}.prepared").ok()["state"] == "Prepared"
    assert client.commit(f"{xid}.prepared").ok()["state"] == "Committed"
    assert client.commit(f"{xid}.done").ok()["replay"] is True
    assert client.get(f"{xid}.open").ok()["state"] == "Initialized"
    assert client.write(f"{xid}.open", statement, ROWS, write_id="w").ok()["replay"] is True
    client.write(f"{xid}.open", statement, ROWS, write_id="w2").ok()
    client.commit(f"{xid}.open").ok()
    assert engine.count(table) == 2 + 2 + 4
    assert engine.staged() == []


def test_limits_of_parts(engine, store_name, start_node, xid):
    """Over all writes of a transaction, and in one partition; what went too far leaves nothing."""
    limits = {"parts_per_transaction_max": 3, "parts_per_partition_max": 2}
    client = Client(start_node(engine, store_name, **limits).url)
    table = engine.make("t", "a UInt32", "ENGINE = MergeTree PARTITION BY a % 2 ORDER BY a")
    statement = f"INSERT INTO {table} FORMAT TabSeparated"
    client.begin(xid).ok((200, 201))
    assert client.write(xid, statement, b"1\n2\n").ok()["parts"] == 2
    client.write(xid, statement, b"3\n4\n").fails("TOO_MANY_PARTS")
    client.write(xid, statement, b"3\n").ok()
    assert len(engine.staged_parts()) == 3
    client.commit(xid).ok()
    assert engine.count(table) == 3
    client.begin(f"{xid}.2").ok((200, 201))
    for row in (b"1\n", b"3\n"):
        client.write(f"{xid}.2", statement, row).ok()
    refused = client.write(f"{xid}.2", statement, b"5\n").fails("TOO_MANY_PARTS")
    assert "parts_per_partition_max" in refused.error["message"]
    client.rollback(f"{xid}.2").ok()
    assert engine.count(table) == 3
