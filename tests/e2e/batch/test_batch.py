# SPDX-License-Identifier: Apache-2.0
"""Batched writes: many small ones in one INSERT, and what is left of a transaction when that goes wrong."""
import collections
import os
import random

import pytest

import servers
from clickhouse_http import ask
from rest import Client, until
from skipping import Skipping

COLUMNS = "day Date, key UInt32, text String"
DEFINITION = "ENGINE = MergeTree PARTITION BY day ORDER BY key"


def tsv(first, rows):
    return b"".join(b"2024-01-01\t%d\tvalue\n" % key for key in range(first, first + rows))


@pytest.fixture
def node(engine, store_name, start_node):
    """Only what a test does ends a batch, however long the machine takes for it."""
    return start_node(engine, store_name, batch_idle_ms=20000, batch_age_ms=60000)


@pytest.fixture
def insert(table):
    return f"INSERT INTO {table} FORMAT TabSeparated"


def count(engine, table):
    return int(engine.value(f"SELECT count() FROM {table}"))


def keys(engine, table):
    return int(engine.value(f"SELECT uniqExact(key) FROM {table}"))


def test_many_writes_are_one_insert(engine, client, xid, table, insert):
    assert client.begin(xid, batch=True).ok(201)["batch"] is True
    for n in range(50):
        answer = client.write(xid, insert, tsv(n * 10, 10), write_id=f"w{n}").ok()
        assert answer["batched"] is True and answer["replay"] is False, answer
        assert answer["body_bytes"] == len(tsv(n * 10, 10))
    assert count(engine, table) == 0
    client.prepare(xid).ok()
    record = client.get(xid).ok()
    assert record["batch"] is True
    assert len(record["writes"]) == 1 and record["rows"] == 500, record
    assert count(engine, table) == 0
    client.commit(xid).ok()
    assert (count(engine, table), keys(engine, table)) == (500, 500)


def test_one_phase(engine, client, xid, table, insert):
    client.written(xid, insert, tsv(0, 10), batch=True)
    assert client.commit(xid).ok()["rows"] == 10
    assert count(engine, table) == 10


def test_a_write_id_is_known_again(engine, client, xid, table, insert):
    client.begin(xid, batch=True).ok(201)
    client.write(xid, insert, tsv(0, 10), write_id="a").ok()
    again = client.write(xid, insert, tsv(0, 10), write_id="a").ok()
    assert again["batched"] is True and again["replay"] is True, again
    client.write(xid, insert, tsv(1, 10), write_id="a").fails("WRITE_ID_REUSED")
    client.write(xid, insert + " ", tsv(0, 10), write_id="a").fails("WRITE_ID_REUSED")
    client.commit(xid).ok()
    assert count(engine, table) == 10


def test_refused_rows_end_the_transaction(engine, client, xid, table, insert):
    client.written(xid, insert, tsv(0, 10), batch=True)
    client.write(xid, insert, b"2024-01-01\tno number\tx\n").ok()
    refused = client.prepare(xid).fails("ROLLBACK_ONLY")
    assert "no number" in refused.error["message"] or "Cannot parse" in refused.error["message"], refused
    client.write(xid, insert, tsv(10, 10)).fails("ROLLBACK_ONLY")
    client.commit(xid).fails("ROLLBACK_ONLY")
    record = client.get(xid).ok()
    assert record["state"] == "Initialized" and "roll back" in record["reason"], record
    client.rollback(xid).ok()
    assert client.get(xid).ok()["reason"] == record["reason"]
    assert count(engine, table) == 0


def test_a_time_out_keeps_what_was_lost(engine, start_node, store_name, xid, insert):
    node = start_node(engine, store_name, kind=Skipping)
    client = Client(node.url)
    client.written(xid, insert, b"2024-01-01\tno number\tx\n", batch=True)
    client.prepare(xid).fails("ROLLBACK_ONLY")
    node.skip(601)
    # Not by a GET, which is a request for it, too.
    until(lambda: sum(client.metrics(r'transitions_total\{state="Aborted"')))
    assert client.get(xid).ok()["state"] == "Aborted"
    reason = client.get(xid)["reason"]
    assert "time-out" in reason and "INSERT of a batch" in reason


def errors_counted(client):
    lines = client.request("GET", "/metrics").ok().body.decode().splitlines()
    return [line for line in lines if line.startswith("chxa_errors_total")]


def test_a_rollback_loses_nothing(engine, node, client, xid, table, insert):
    """It ends the INSERT that batches: that is no failure, and nobody is told of one."""
    before = errors_counted(client)
    client.written(xid, insert, tsv(0, 10), batch=True)
    client.rollback(xid).ok()
    record = client.get(xid).ok()
    assert record["state"] == "Aborted" and record["reason"] is None, record
    assert "level=warn" not in node.log_tail(4), node.log_tail(4)
    assert errors_counted(client) == before
    assert count(engine, table) == 0


def test_what_fails_before_an_answer_harms_nothing(engine, client, xid, table, insert):
    client.begin(xid, batch=True).ok(201)
    client.write(xid, f"INSERT INTO {engine.table('missing')} FORMAT TabSeparated", tsv(0, 10)).fails("TARGET_NOT_FOUND")
    client.write(xid, insert, tsv(0, 10)).ok()
    client.commit(xid).ok()
    assert count(engine, table) == 10


def test_a_restart_ends_it(engine, start_node, store_name, xid, table, insert):
    node = start_node(engine, store_name)
    client = Client(node.url)
    client.begin(xid, batch=True).ok(201)
    client.begin(f"{xid}.prepared", batch=True).ok(201)
    for name in (xid, f"{xid}.prepared"):
        client.write(name, insert, tsv(0, 10), write_id="a").ok()
    client.prepare(f"{xid}.prepared").ok()
    node.bury()
    node.start()
    client = Client(node.url)
    assert client.begin(xid, batch=True).ok()["replay"] is True
    assert "the node restarted" in client.get(xid).ok()["reason"]
    client.prepare(xid).fails("ROLLBACK_ONLY")
    client.commit(xid).fails("ROLLBACK_ONLY")
    client.write(xid, insert, tsv(0, 10), write_id="a").fails("ROLLBACK_ONLY")
    client.rollback(xid).ok()
    client.commit(f"{xid}.prepared").ok()
    assert count(engine, table) == 10


def test_an_insert_ends_after_a_pause(engine, start_node, store_name, xid, table, insert):
    client = Client(start_node(engine, store_name, batch_idle_ms=100).url)
    client.written(xid, insert, tsv(0, 10), batch=True)
    until(lambda: client.get(xid).ok()["writes"])
    client.write(xid, insert, tsv(10, 10)).ok()
    client.prepare(xid).ok()
    assert [write["rows"] for write in client.get(xid).ok()["writes"]] == [10, 10]
    client.commit(xid).ok()
    assert keys(engine, table) == 20


def test_what_cannot_be_joined_keeps_its_place(engine, client, xid, insert):
    """The last row of a key wins: so the order of the writes shows."""
    table = engine.make("r", COLUMNS, "ENGINE = ReplacingMergeTree PARTITION BY day ORDER BY key")
    joined = f"INSERT INTO {table} FORMAT TabSeparated"
    client.written(xid, joined, b"2024-01-01\t1\tfirst\n", batch=True)
    assert client.write(xid, joined, b"2024-01-01\t1\tsecond\\\\\n").ok().json.get("batched")
    alone = client.write(xid, f"INSERT INTO {table} VALUES", b"('2024-01-01', 1, 'th' || 'ird')").ok()
    assert "batched" not in alone.json and alone["rows"] == 1
    client.write(xid, joined, b"2024-01-01\t1\tfourth\n").ok()
    large = b"2024-01-01\t1\tlarge\n" * 500000
    assert client.write(xid, joined, large).ok()["body_bytes"] == len(large)
    client.write(xid, joined, b"2024-01-01\t2\tother\n2024-01-01\t1\tlast\n").ok()
    client.prepare(xid).ok()
    writes = client.get(xid).ok()["writes"]
    assert [write["seq"] for write in writes] == [1, 2, 3, 4, 5], writes
    client.commit(xid).ok()
    engine.query(f"OPTIMIZE TABLE {table} FINAL")
    assert engine.value(f"SELECT text FROM {table} WHERE key = 1") == "last"


MARK = b"\xef\xbb\xbf"


def native(*rows):
    """One block of both columns; without a row the empty one that ends the reading."""
    if not rows:
        return b"\0\0"
    columns = b"".join(b"\1" + name + b"\6String" + b"".join(bytes([len(row)]) + row for row in rows) for name in (b"a", b"b"))
    return bytes([2, len(rows)]) + columns


# Bodies of which a server reads other rows in the middle of an INSERT than at its beginning, or that hide the next one's.
APART = {
    "TabSeparated": [
        MARK + b"1\tx\n", b"a\tb\n1\tx\n", b"b\ta\n", b"A\tb\n", b"1\tx\r\n", b"1\tx\n2\ty\r\n", b"1\t\0", b"1\tx\\\\\n", b"1\tx\\\n2",
    ],
    "TSKV": [MARK + b"a=1\tb=2\n", b"a=1\n\n", b"\nb=1", b"a=1\tb=\\\\"],
    "CSV": [
        MARK + b"1,x\n", b"a,b\n1,x\n", b'"b" , "a"\n1,x\n', b"1,x\r\n", b"1,x\r", b"1,x\n\r", b"1,x'y\n2,'abc\n", b"1,'abc", b'1,"abc',
        b'1,"a\n""\nb"', b"1,p'\n2,r's\n", b"1,x,\n", b"1,x\n ",
    ],
    "JSONEachRow": [MARK + b'{"a":"1"}', b'{"a":"1"};{"a":"2"}', b'[{"a":"1"}]', b'{"a":"1"},{"b":"}"}', b'{"a":"1"} {}', b'{"a":"1"};'],
    "Native": [native(b"1") + native(), native(), native(b"1"), native(b"2") + native(b"3")],
    "RowBinary": [b"\x011\x01x", b"\x011\x00\x00\x00"],
    "Values": [
        b"('1','x');", b"('1','x'),", b"('1','x') -- c", b"('1','x')/**/", b"('1',lower('X'))", b"(1,'x')", b"('1','x'),('2','y", b"('1','x'),(",
        b"('1','x');('2','y')", b"('1','\\x41')", b"('1',NULL)", b"('1','\\N')", b"('1',$$x$$)", b"('1','x'", b"('1')",
    ],
}
PIECES = {
    "TabSeparated": [b"a", b"b", b"'", b'"', b" ", b"\t", b"\t", b"\t", b"\n", b"\n", b"\r\n", b"\\n", b"\\\\", b"\\", b"\0", b"", b"\\N"],
    "TSKV": [b"a=", b"b=", b"x", b"\t", b"\n", b"\\\\", b"\\n", b"\r", b"=", b"\0", b" ", b"a=1\tb=2\n"],
    "CSV": [b"a", b"b", b"'", b'"', b'"', b" ", b"\t", b",", b",", b",", b"\n", b"\n", b"\r\n", b"\r", b"\\", b"\0", b'"a","b"\n', b"'x,y'", b'""', b";"],
    "JSONEachRow": [b'{"a":"x"}', b'{"b":"}{"}', b"{}", b",", b"\n", b" ", b'{"a":"\\""}', b'{"a":"y","b":"\\\\"}', b"\r\n", b";", b"]", b'{"a":"\0"}'],
    "RowBinary": [b"\0", b"\0", b"\x01x", b"\x01\n", b"\x02\\\n", b"\x01\r", b"\x03 a "],
    "Native": [native(b"1"), native(b""), native(b"2", b"3"), native()],
    "Values": [b"('a','b')", b"('it''s','(')", b"( '\\'' , '\\\\' )\n", b",", b"\n", b"('\0',')')", b"('','a,b')", b" ", b"('a'", b",'b')", b"(1,2)", b";"],
}
ROUNDS = int(os.environ.get("CHXA_BATCH_ROUNDS", "1"))


def random_body(chance, kind):
    return b"".join(chance.choice(PIECES[kind]) for _ in range(chance.randrange(1, 9)))


def accepted_alone(engine, table, kind, bodies):
    """Those that ClickHouse takes one by one, and their rows."""
    taken = []
    for body in bodies:
        try:
            engine.server.query(f"INSERT INTO {table} FORMAT {kind}", body)
            taken.append(body)
        except servers.ClickHouseError:
            pass
    return taken, rows_of(engine, table)


def rows_of(engine, table):
    rows = collections.Counter(map(tuple, engine.rows(f"SELECT a, b FROM {table}")))
    engine.query(f"TRUNCATE TABLE {table}")
    return rows


def written(client, xid, statement, bodies):
    """How many of them were batched; None when ClickHouse refused them together."""
    client.begin(xid, batch=True).ok(201)
    answers = [client.write(xid, statement, body) for body in bodies]
    end = client.commit(xid)
    if end.status != 200:
        end.fails("ROLLBACK_ONLY")
        client.rollback(xid).ok()
        return None
    return sum("batched" in answer.ok().json for answer in answers)


@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.parametrize("kind", PIECES)
@pytest.mark.own_account  # only it may end VALUES within a comment
@pytest.mark.sample(1)
def test_rows_are_those_of_the_bodies_alone(engine, client, xid, kind):
    """Bodies that ClickHouse accepts one by one are the same rows when they are batched, or, seldom, refused."""
    alone, target = [engine.make(name, "a String, b String", "ENGINE = MergeTree ORDER BY a") for name in ("alone", "target")]
    batched, refused, groups = 0, 0, ROUNDS * 6
    for number in range(groups):
        chance = random.Random(f"{kind} {number}")
        bodies = chance.sample(APART[kind], 2) + [random_body(chance, kind) for _ in range(7)]
        chance.shuffle(bodies)
        bodies, once = accepted_alone(engine, alone, kind, bodies)
        n = written(client, f"{xid}.{number}", f"INSERT INTO {target} FORMAT {kind}", bodies)
        together = rows_of(engine, target)
        batched, refused = batched + (n or 0), refused + (n is None)
        assert n is None or once == together, (number, once - together, together - once, bodies)
    assert batched and refused * 4 <= groups, (batched, refused, groups)


# A type: literals of it, and what is not quite one.
LITERALS = {
    "Int64": (["1", "-5", "9223372036854775807"], ["'7'", "1+1", "2.0", "+3", "0x10"]),
    "UInt8": (["0", "255"], ["300", "-1", "true"]),
    "Float64": (["1.5", "-2", "1e3", "0.1"], ["'0.1'", "1/3", ".5"]),
    "Decimal(18, 4)": (["0.1", "-12345.6789", "3", "99999999999999.9999"], ["0.123456789", "'0.1'", "0.1+0.2", "1e2"]),
    "String": (["'a'", "''", "'it''s \\' (1,2);'"], ["5", "concat('a', 'b')", "'\\x41'"]),
    "Date": (["'2024-02-29'"], ["'2024-2-3'", "toDate(19000)", "19000"]),
    "DateTime": (["'2024-02-29 23:59:59'"], ["1700000000", "'2024-02-29'", "toDateTime('2024-01-01 00:00:00')"]),
    "Nullable(Int32)": (["NULL", "-7"], ["null", "'7'", "nullIf(1, 1)"]),
}


def random_rows(chance):
    odd = chance.randrange(3) == 0  # has some that are no plain literals
    rows = []
    for _ in range(chance.randrange(1, 4)):
        values = [chance.choice(good + (bad if odd and chance.randrange(4) == 0 else [])) for good, bad in LITERALS.values()]
        rows.append("(" + chance.choice([",", " , ", ",\n"]).join(values) + ")")
    return (chance.choice([",", ", ", "\n,\n"]).join(rows) + chance.choice(["", "", "\n", ",", ";"] if odd else ["", "\n"])).encode()


@pytest.mark.slow
@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.parametrize("listed", [False, True])
@pytest.mark.sample(1)
def test_values_are_those_of_the_bodies_alone(engine, client, xid, listed):
    """Of every type, as JDBC and home-made clients send them: to the last digit what each body alone would be."""
    names = [f"c{number}" for number in range(len(LITERALS))]
    columns = ", ".join(f"{name} {kind}" for name, kind in zip(names, LITERALS))
    alone, target = [engine.make(name, columns + ", z String MATERIALIZED c4", "ENGINE = MergeTree ORDER BY c0") for name in ("alone", "target")]
    order = f" ({', '.join(names)})" if listed else ""
    batched = 0
    for number in range(ROUNDS * 8):
        chance = random.Random(f"values {number}")
        bodies = []
        for _ in range(10):
            body = random_rows(chance)
            try:
                engine.server.query(f"INSERT INTO {alone}{order} VALUES", body)
                bodies.append(body)
            except servers.ClickHouseError:
                pass
        n = written(client, f"{xid}.{number}", f"INSERT INTO {target}{order} VALUES", bodies)
        once, together = [sorted(engine.rows(f"SELECT * FROM {table}")) for table in (alone, target)]
        assert n is not None and once == together, (number, bodies)
        batched += n
        for table in (alone, target):
            engine.query(f"TRUNCATE TABLE {table}")
    assert batched > ROUNDS * 8, batched


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_values_are_one_insert(engine, node, client, xid, table):
    client.begin(xid, batch=True).ok(201)
    for number in range(20):
        rows = b"('2024-01-01', %d, 'a'), ('2024-01-01', %d, 'b')" % (2 * number, 2 * number + 1)
        assert client.write(xid, f"INSERT INTO {table} VALUES", rows).ok()["batched"] is True
    for number in range(20):  # the statement with its rows in one body, as JDBC sends it
        statement = b"INSERT INTO %s (key, text) VALUES (%d,'x')" % (table.encode(), 100 + number)
        assert ask(node.url, body=statement, headers={"X-Chxa-Transaction": xid}).ok().headers["X-Chxa-Batched"] == "true"
    client.prepare(xid).ok()
    assert [write["rows"] for write in client.get(xid).ok()["writes"]] == [40, 20]
    client.commit(xid).ok()
    assert (count(engine, table), keys(engine, table)) == (60, 60)


TORN = {"TSKV": (b"a=1\tb=2\n", b"a=3"), "CSV": (b"1,2\n", b"3,"), "TSV": (b"1\t2\n", b"3\t")}


@pytest.mark.sample(1)
@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.parametrize("kind", TORN)
def test_a_torn_last_row_is_refused_as_ever(engine, client, xid, kind):
    """A newline behind it would make it whole. ClickHouse itself judges it, at the end of an INSERT of its own."""
    table = engine.make("t", "a UInt32, b UInt32", "ENGINE = MergeTree ORDER BY a")
    whole, torn = TORN[kind]
    statement = f"INSERT INTO {table} FORMAT {kind}"
    try:
        engine.server.query(statement, whole + torn)
        plain = int(engine.value(f"SELECT count() FROM {table}"))
    except servers.ClickHouseError:
        plain = 0
    engine.query(f"TRUNCATE TABLE {table}")
    client.begin(xid, batch=True).ok(201)
    answer = client.write(xid, statement, whole + torn)
    assert answer.ok()["rows"] == plain if plain else answer.fails("CLICKHOUSE_REJECTED")
    assert client.write(xid, statement, whole).ok()["batched"]
    client.commit(xid).ok()
    assert engine.count(table) == plain + 1


@pytest.mark.parametrize("store_name", ["sqlite"])
def test_settings_that_bodies_do_not_share(engine, client, xid, table):
    client.begin(xid, batch=True).ok(201)
    statement = f"INSERT INTO {table} FORMAT CSV"
    rows = b"2024-01-01,%d,x\n"
    assert client.write(xid, statement, rows % 1, max_threads="1").ok().json.get("batched")
    alone = client.write(xid, statement, rows % 2 + b"broken\n", input_format_allow_errors_num="1").ok()
    assert alone["rows"] == 1
    if not engine.is_old:
        clause = f"INSERT INTO {table} SETTINGS input_format_csv_skip_first_lines = 1 FORMAT CSV"
        assert client.write(xid, clause, rows % 9 + rows % 3).ok()["rows"] == 1
    # A line behind the head is the first row.
    assert "batched" not in client.write(xid, f"INSERT INTO {table} (key) FORMAT TSV\n\n4", b"").json
    client.rollback(xid).ok()
