# SPDX-License-Identifier: Apache-2.0
"""What others do to tables beside a transaction: they drop theirs, and they rename its own."""
import threading

import pytest

from fixtures import store_of_engine as store_name
from rest import at_once


COLUMNS, DEFINITION = "key UInt32, name String", "ENGINE = MergeTree ORDER BY key"
ROWS = b"1\ta\n2\tb\n"


@pytest.mark.slow
def test_others_are_dropped(only_18, engine, client, xid):
    """18.16 answers questions for one table with "Table x doesn't exist" when x, any other, is dropped meanwhile."""
    for number in range(100):  # the more there are, the longer it looks at them, and the more often that happens
        engine.make(f"static{number}", "key UInt32", "ENGINE = Memory")
    over = threading.Event()

    def work(number):
        while number and not over.is_set():
            engine.query(f"DROP TABLE {engine.make(f'dropped{number}', 'key UInt32', 'ENGINE = Memory')}")
        try:
            for each in range(15 if number == 0 else 0):
                table = engine.make(f"t{each}", COLUMNS, DEFINITION)
                client.prepared(f"{xid}.{each}", table, ROWS)
                client.commit(f"{xid}.{each}").ok()
                assert engine.count(table) == 2
        finally:
            over.set()

    at_once(5, work)


@pytest.mark.own_account
def test_it_is_renamed(only_26, engine, client, xid):
    """Whoever is told that the table is missing is told its new name, also one that begins like an exception."""
    table, away = engine.make("t", COLUMNS, DEFINITION), "`Code: 1. DB::x`.away"
    engine.query("CREATE DATABASE `Code: 1. DB::x`")
    insert = f"INSERT INTO {table} FORMAT TabSeparated"
    its_name = f"t was renamed: it is now {away.replace('`', '')}"
    prepared, written = f"{xid}.prepared", f"{xid}.written"
    for each in (prepared, written):
        client.written(each, insert, ROWS)
    client.prepare(prepared).ok()
    engine.query(f"RENAME TABLE {table} TO {away}")
    for replaced in (False, True):
        if replaced:
            engine.make("t", COLUMNS, DEFINITION)
        answers = [client.prepare(written).fails("SCHEMA_CHANGED"), client.commit(prepared).fails("BLOCKED")]
        if not replaced:
            client.begin(xid).ok((200, 201))
            answers.append(client.write(xid, insert, ROWS).fails("TARGET_NOT_FOUND"))
        for answer in answers:
            assert its_name in answer.error["message"], answer
        assert its_name in client.get(prepared).ok()["reason"]
    engine.query(f"DROP TABLE {table} SYNC")
    engine.query(f"RENAME TABLE {away} TO {table}")
    engine.query("DROP DATABASE `Code: 1. DB::x`")
    for each in (written, prepared):
        client.commit(each).ok()
    assert engine.count(table) == 4


def test_it_is_replaced_while_chxad_is_down(only_26, engine, node, client, xid):
    """A view had written to it before the client did, and still the commit knows which table the client's rows are for."""
    table, source = engine.make("t", COLUMNS, DEFINITION), engine.make("source", COLUMNS, DEFINITION)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {table} AS SELECT * FROM {source}")
    client.begin(xid).ok(201)
    for each in (source, table):
        client.write(xid, f"INSERT INTO {each} FORMAT TabSeparated", ROWS).ok()
    client.prepare(xid).ok()
    node.kill()
    engine.query(f"RENAME TABLE {table} TO {engine.table('away')}")
    engine.make("t", COLUMNS, DEFINITION)
    node.start()
    assert "t was renamed: it is now" in client.commit(xid).fails("BLOCKED").error["message"]
    client.rollback(xid).ok()
