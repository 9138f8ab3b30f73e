# SPDX-License-Identifier: Apache-2.0
"""A commit whose rows an ALTER has missed is no success, and keeps their values."""

import pytest

from advised import Operator
from clickhouse_http import ask
from meddling_proxy import Proxy
from native_clients import driver, port_of, refusal, start_native  # noqa: F401
from rest import Client, until

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("only_26")]
REPLICATED = "ReplicatedMergeTree('/renamed/{database}/{table}', 'r')"


def make(engine, name, kind="MergeTree"):
    table = engine.make(name, "a UInt8, b UInt8", f"ENGINE = {kind} PARTITION BY a % 2 ORDER BY a")
    engine.query(f"INSERT INTO {table} VALUES (0, 0)")
    return table


def rename(engine, table, names="b TO x"):
    engine.query(f"ALTER TABLE {table} RENAME COLUMN {names} SETTINGS alter_sync = 2, mutations_sync = 2")


@pytest.mark.both_pairs
@pytest.mark.parametrize("kind", ["MergeTree", REPLICATED], ids=["plain", "replicated"])
@pytest.mark.parametrize("when", ["before", "new partition", "lost answer", "after"])
def test_the_outcome_tells_whether_values_are_missing(engine, start_node, xid, kind, when):
    table, later, key = make(engine, "t", kind), make(engine, "later"), 3 if when == "new partition" else 2
    words = b"later` ATTACH PART" if when == "after" else b"ATTACH PART"
    proxy = Proxy(engine.server.http_port, words, lambda: rename(engine, table), lose=when in ("lost answer", "after"))
    node = start_node(engine, "sqlite", clickhouse=proxy.url)
    client = Client(node.url)
    client.begin(xid).ok(201)
    for each in table, later:
        client.write(xid, f"INSERT INTO {each} FORMAT TSV", b"%d\t7\n" % key).ok()
    outcome = client.commit(xid).ok()["heuristic"]
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    assert (outcome, engine.value(f"SELECT x FROM {table} WHERE a = {key}")) in ((None, "7"), ("hazard", "0"))
    if outcome:  # as the manual and the advice say
        operator = Operator(node.url)
        operator.reads(xid, "delete those rows, give the column its old name again")
        engine.query(f"ALTER TABLE {table} DELETE WHERE a = {key} SETTINGS mutations_sync = 2")
        rename(engine, table, "x TO b")
        restored = operator.restores(client, xid)
        operator.follows(restored, "If they are missing", status=3)
        operator.follows(restored, "convert the rows")
        assert [engine.value(f"SELECT groupArray(b) FROM {each} WHERE a > 0") for each in (table, later)] == ["[7]"] * 2
    proxy.close()


@pytest.mark.both_pairs
@pytest.mark.parametrize("kind", ["MergeTree", REPLICATED], ids=["plain", "replicated"])
@pytest.mark.parametrize(
    ("change", "when", "misses"),
    [
        ("MODIFY COLUMN b String", "before", True),
        ("MODIFY COLUMN b String", "after", False),
        ("DROP COLUMN b", "before", False),
        ("MODIFY COLUMN b Int64", "before", False),
        ("MODIFY COLUMN b DEFAULT 9", "before", False),
    ],
)
def test_another_alter_that_has_missed_the_parts(engine, start_node, xid, kind, change, when, misses):
    table, later = make(engine, "t", kind), make(engine, "later")
    alter = f"ALTER TABLE {table} {change} SETTINGS alter_sync = 2, mutations_sync = 2"
    words = b"later` ATTACH PART" if when == "after" else b"ATTACH PART"
    proxy = Proxy(engine.server.http_port, words, lambda: engine.query(alter), lose=when == "after")
    node = start_node(engine, "sqlite", clickhouse=proxy.url)
    client = Client(node.url)
    client.begin(xid).ok(201)
    for each in table, later:
        client.write(xid, f"INSERT INTO {each} FORMAT TSV", b"3\t7\n").ok()
    record = client.commit(xid).ok()
    assert (record["heuristic"], record["causes"]) == (("hazard", ["alter_missed"]) if misses else (None, []))
    if misses:
        operator = Operator(node.url)
        operator.reads(xid, "drop their parts")
        part = engine.value(f"SELECT _part FROM {table} WHERE a = 3")
        engine.query(f"ALTER TABLE {table} DROP PART '{part}'")
        restored = operator.restores(client, xid)
        operator.follows(restored, "If they are missing", status=3)
        operator.follows(restored, "convert the rows")
    assert engine.rows(f"SELECT * FROM {table} WHERE a = 3") == [["3"] if "DROP" in change else ["3", "7"]]
    proxy.close()


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("way", ["COMMIT", "implicit", "query id", "native"])
def test_clickhouses_clients_get_an_error(engine, start_native, way):  # noqa: F811
    table = make(engine, "t", REPLICATED)
    proxy = Proxy(engine.server.http_port, b"ATTACH PART", lambda: rename(engine, table))
    node = start_native(clickhouse=proxy.url, implicit_transactions="true")
    insert = f"INSERT INTO {table} VALUES (2, 7)"
    if way == "native":
        message = refusal(driver(port_of(node), engine), f"INSERT INTO {table} VALUES", [(2, 7)]).message
    elif way == "COMMIT":
        replies = [ask(node.url, body=text, session_id="s") for text in ("BEGIN", insert, "COMMIT", "COMMIT")]
        assert [reply.status for reply in replies] == [200, 200, 409, 409]
        message = replies[2].body.decode()
    else:
        named = {"query_id": "load"} if way == "query id" else {}
        message = ask(node.url, body=insert, **named).body.decode()
        rename(engine, table, "x TO b")
        again = ask(node.url, body=insert, **named)
        assert (again.status, b"may lack some of what it wrote" in again.body) == (409 if named else 422, True)
    proxy.close()
    assert "had a column renamed" in message
    assert engine.count(table) == 2


@pytest.mark.versions
@pytest.mark.both_pairs
def test_a_swap_that_has_left_the_history_blocks(engine, client, xid):
    """An operator's conversion then stores the row by the names of its columns."""
    settings = "finished_mutations_to_keep = 1, cleanup_delay_period = 1, max_cleanup_delay_period = 1"
    table = engine.make("swapped", "k UInt64, a UInt8, b UInt8", f"ENGINE = MergeTree ORDER BY k SETTINGS {settings}")
    client.prepared(xid, f"INSERT INTO {table} (k, a, b) FORMAT TSV", b"1\t2\t3\n")
    for old, new in ("ac", "ba", "cb"):
        engine.query(f"ALTER TABLE {table} RENAME COLUMN {old} TO {new}")
    engine.query(f"ALTER TABLE {table} DELETE WHERE k = 0 SETTINGS mutations_sync = 1")
    until(lambda: engine.value(f"SELECT count() FROM system.mutations WHERE database = '{engine.database}'") == "1")
    assert "may have swapped their names" in client.commit(xid).fails("BLOCKED").error["message"]
    assert engine.count(table) == 0
    client.request("POST", client.path(xid, "resolve"), b'{"action": "convert"}').ok()
    assert engine.rows(f"SELECT k, a, b FROM {table}") == [["1", "2", "3"]]
