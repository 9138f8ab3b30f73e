# SPDX-License-Identifier: Apache-2.0
"""What others do to the node behind its back, or through it, and must not get: rows of somebody else's write, a
second statement, a false Committed, a dead server."""
import shutil

import pytest
from rest import COMMIT_STEPS, Client, until
from meddling_proxy import Proxy

COLUMNS = "key UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY key PARTITION BY tuple()"


@pytest.mark.own_account
def test_write_into_a_scratch_table(engine, table, client, xid):
    """The rows would be taken for those of the write that has that table."""
    client.written(xid, table, b"1\n")
    other = f"{xid}.other"
    client.begin(other).ok((200, 201))
    scratch = engine.scratch_tables()
    assert scratch
    for name in scratch:
        answer = client.write(other, f"INSERT INTO chxa.{name} FORMAT TabSeparated", b"666\n")
        assert "stages rows in" in answer.fails("TARGET_UNSUPPORTED").error["message"]
        client.write(other, f"INSERT INTO {name} FORMAT TabSeparated", b"666\n", database="chxa").fails(
            "TARGET_UNSUPPORTED"
        )
    client.commit(other).ok()
    client.write(xid, f"INSERT INTO {table} FORMAT TabSeparated", b"2\n").ok()
    client.commit(xid).ok()
    assert engine.value(f"SELECT count(), sum(key) FROM {table}") == "2\t3"


def test_scratch_table_is_optimized(engine, table, client, xid):
    """A merge of it holds the rows of earlier writes, of whatever transaction."""
    statement = f"INSERT INTO {table} FORMAT TabSeparated"
    other = f"{xid}.other"
    for name in (other, xid):
        client.begin(name).ok((200, 201))
    for key in (100, 200):
        client.write(other, statement, b"%d\n" % key).ok()
    for name in engine.scratch_tables():
        engine.query(f"OPTIMIZE TABLE chxa.{name} FINAL")
    client.rollback(other).ok()
    for key in range(3):
        answer = client.write(xid, statement, b"%d\n" % key, write_id=str(key))
        while answer.status != 200:
            assert "scratch table" in answer.fails("IO_FAILED").error["message"]
            answer = client.write(xid, statement, b"%d\n" % key, write_id=str(key))
    client.commit(xid).ok()
    assert engine.value(f"SELECT count(), sum(key) FROM {table}") == "3\t3"


@pytest.mark.parametrize("second", ["INSERT INTO {live} SELECT 6", "DROP TABLE {live}"])
def test_second_statement(engine, table, client, xid, second):
    live = engine.make("live", COLUMNS, DEFINITION)
    client.begin(xid).ok((200, 201))
    client.write(xid, f"INSERT INTO {table} SELECT 5 PARALLEL WITH {second.format(live=live)}").fails("INVALID_QUERY")
    client.commit(xid).ok()
    assert engine.count(live) == 0
    assert engine.count(table) == 0


def test_attached_table_is_dropped_while_the_commit_is_blocked(engine, store_name, start_node, xid):
    """Its folder cannot be made durable any more, and need not be."""
    client = Client(start_node(engine, store_name, commit_retry_ms=100).url)
    first = engine.make("first", COLUMNS, DEFINITION)
    second = engine.make("second", COLUMNS, DEFINITION)
    client.begin(xid).ok((200, 201))
    for table in (first, second):
        client.write(xid, f"INSERT INTO {table} FORMAT TabSeparated", b"1\n").ok()
    client.prepare(xid).ok()
    obstacle = engine.obstruct("second", client.get(xid).ok())
    client.commit(xid).fails("BLOCKED")
    assert engine.count(first) == 1
    engine.query(f"DROP TABLE {first}" + ("" if engine.is_old else " SYNC"))
    obstacle.rmdir()
    until(lambda: client.get(xid)["state"] == "Committed")
    assert engine.count(second) == 1
    until(lambda: not engine.staged())  # that is removed behind the record


@pytest.mark.parametrize("stolen", ["first", "middle", "last", "all"])
@pytest.mark.sample(2)
def test_part_deleted_from_detached_before_its_attach(engine, table, store_name, start_node, xid, stolen):
    """Somebody tidies up detached/ in the middle of a commit: rows are lost, and Committed would be a lie."""
    detached = engine.paths("t")[0] / "detached"

    def steal():
        names = sorted(entry.name for entry in detached.iterdir())
        assert len(names) == 5
        for name in {"first": names[:1], "middle": names[2:3], "last": names[4:], "all": names}[stolen]:
            shutil.rmtree(detached / name)

    proxy = Proxy(engine.server.http_port, b"ATTACH PART", steal)
    client = Client(start_node(engine, store_name, clickhouse=proxy.url, commit_retry_ms=50).url)
    client.begin(xid).ok((200, 201))
    for key in range(5):
        client.write(xid, f"INSERT INTO {table} FORMAT TabSeparated", b"%d\n" % key).ok()
    client.prepare(xid).ok()
    assert "hazard" in client.commit(xid).fails("BLOCKED").error["message"]
    client.wait_for_more(COMMIT_STEPS, 3)  # it tries again
    assert client.get(xid)["state"] == "Committing"
    assert client.get(xid)["blocked"] is True
    assert client.commit(xid).fails("BLOCKED")
    assert engine.detached("t") == []
    proxy.close()
