# SPDX-License-Identifier: Apache-2.0
"""With chxa_batch, small INSERTs on the native port are joined, and store what they store directly."""

import pytest

from all_types import cells, source_of_all_types
from clickhouse_driver.block import RowOrientedBlock
from native_clients import (  # noqa: F401
    PLAIN,
    driver,
    keys,
    last_words,
    node,
    open_insert,
    port_of,
    refusal,
    run_script,
    send_keys,
    start_native,
)
from rest import Client, until
from skipping import Skipping

INSERT = "INSERT INTO t VALUES"
STAYS_OPEN = {"batch_idle_ms": 20_000, "batch_age_ms": 600_000}


def batched(node):
    return sum(Client(node.url).metrics("batched_writes_total"))


def begin(engine, node, **settings):
    session = driver(port_of(node), engine, settings=settings)
    session.execute("BEGIN TRANSACTION SETTINGS chxa_batch = 1")
    return session


def join(engine, node, xid):
    """Returns a connection that has written the keys 1 and 2 into a new transaction, the second one in a batch."""
    Client(node.url).begin(xid, batch=True).ok(201)
    session = driver(port_of(node), engine, settings={"chxa_txn": xid})
    for k in (1, 2):
        session.execute(INSERT, [(k,)])
    assert batched(node) == 1
    return session


@pytest.mark.both_pairs
@pytest.mark.versions
def test_large_inserts_keep_their_place_among_small_ones(engine, start_native):
    table = engine.make("t", "k UInt32, turn UInt8", "ENGINE = ReplacingMergeTree ORDER BY k")
    node = start_native(batch_body_bytes_max=2000)
    session, expected = begin(engine, node, insert_block_size=100), {}
    for turn, size in enumerate([3, 250, 1000, 200, 0, 100]):
        rows = [(k, turn) for k in range(size)]
        session.execute(INSERT, rows)
        expected |= rows
    assert batched(node) == 3 and engine.count(table) == 0
    session.execute("COMMIT")
    assert dict(session.execute("SELECT * FROM t FINAL")) == expected


@pytest.mark.parametrize("ending", ["cancel", "close", "pause"])
@pytest.mark.sample(1)
def test_a_half_sent_insert_fails_alone(engine, start_native, xid, ending):
    table, node = engine.make("t", "k UInt32", PLAIN), start_native(kind=Skipping, native_rows_idle_timeout_ms=60_000)
    link = open_insert(join(engine, node, xid), INSERT)
    send_keys(link, 90, 91)
    if ending == "close":
        link.disconnect()
    elif ending == "cancel":
        link.send_cancel()
        assert "cancelled" in last_words(link)
    else:
        until(lambda: len(Client(node.url).get(xid).ok()["writes"]) == 2)
        node.skip(61)
        assert "native_rows_idle_timeout_ms" in last_words(link)
    Client(node.url).commit(xid).ok()
    assert keys(engine, table) == [1, 2]


@pytest.mark.slow
def test_a_rollback_ends_a_half_sent_insert(engine, node, client, xid):
    table = engine.make("t", "k UInt32", PLAIN)
    link = open_insert(join(engine, node, xid), INSERT)
    client.rollback(xid).ok()
    assert "rolled back" in last_words(link)
    assert keys(engine, table) == []


@pytest.mark.slow
def test_a_repeat_and_a_block_of_another_type(engine, node, client, xid):
    table = engine.make("t", "k UInt32", PLAIN)
    session, named = join(engine, node, xid), {"settings": {"chxa_write_id": "w"}}
    for _ in range(2):
        session.execute(INSERT, [(3,)], **named)
    link = open_insert(session, INSERT)
    send_keys(link, 4)
    link.send_data(RowOrientedBlock([("k", "UInt8")], [(5,)]))
    send_keys(link)
    assert last_words(link) is None and batched(node) == 2
    assert "another body" in refusal(session, INSERT, [(90,)], **named).message
    client.commit(xid).ok()
    assert keys(engine, table) == [1, 2, 3, 4, 5]


@pytest.mark.slow
def test_a_bad_row_fails_the_commit(engine, node):
    table, session = engine.make("t", "k UInt32, CONSTRAINT lucky CHECK k != 13", PLAIN), begin(engine, node)
    for k in (1, 2, 13):
        session.execute(INSERT, [(k,)])
    assert "lucky" in refusal(session, "COMMIT").message
    assert keys(engine, table) == []


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_restart_of_clickhouse_fails_the_commit(engine, start_native, xid):
    table, node = engine.make("t", "k UInt32", PLAIN), start_native(**STAYS_OPEN)
    join(engine, node, xid)
    engine.server.kill()
    engine.server.spawn()
    engine.server.wait_up()
    Client(node.url).commit(xid).fails("ROLLBACK_ONLY")
    assert keys(engine, table) == []


@pytest.mark.slow
def test_an_alter_between_inserts(engine, node):
    table, session = engine.make("t", "k UInt32", PLAIN), begin(engine, node)
    for k in (1, 2):
        session.execute(INSERT, [(k,)])
    engine.query(f"ALTER TABLE {table} ADD COLUMN s String")
    for k in (3, 4):
        session.execute(INSERT, [(k, "x")])
    session.execute("COMMIT")
    assert session.execute("SELECT * FROM t ORDER BY k") == [(1, ""), (2, ""), (3, "x"), (4, "x")]
    assert batched(node) == 2


# More columns; a view's SELECT; what follows the table's name; and whether the INSERTs are joined.
CASES = [
    ("s String DEFAULT toString(toDateTime(k))", "", "(k) VALUES", True),
    ("s String DEFAULT toString(toDateTime(k))", "", "(k) SETTINGS session_timezone = 'Asia/Dubai' VALUES", True),
    ("s String DEFAULT toString(toDateTime(k))", "", "(k) SETTINGS session_timezone = DEFAULT VALUES", False),
    ("e UInt32 EPHEMERAL, m UInt64 MATERIALIZED e * 2", "", "(e) VALUES", True),
    ("s String DEFAULT currentUser()", "", "(k) VALUES", False),
    ("n UInt64 DEFAULT rowNumberInBlock()", "", "(k) VALUES", False),
    ("s String", "", "(* EXCEPT (s)) VALUES", False),
    ("s String", "k + 1", "(k) VALUES", True),
    ("s String", "count()", "(k) VALUES", False),
]


@pytest.mark.slow
@pytest.mark.both_pairs
def test_as_direct_inserts(engine, node):
    seen = engine.make("seen", "k UInt64", PLAIN)
    direct, ours = (driver(port, engine) for port in (engine.server.tcp_port, port_of(node)))
    for session in (direct, ours):
        session.execute(
            "SET session_timezone = 'Asia/Tokyo', asterisk_include_materialized_columns = 1, async_insert = 0"
        )
    for number, (columns, select, rest, joins) in enumerate(CASES):
        table, stored, before = engine.make(f"t{number}", f"k UInt32, {columns}", PLAIN), [], batched(node)
        if select:
            engine.query(
                f"CREATE MATERIALIZED VIEW {engine.table(f'v{number}')} TO {seen} AS SELECT {select} AS k FROM {table}"
            )
        ours.execute("BEGIN TRANSACTION SETTINGS chxa_batch = 1")
        for session in (direct, ours):
            for k in range(3):
                session.execute(f"INSERT INTO {table} {rest}", [(k,), (k + 10,)])
            if session is ours:
                session.execute("COMMIT")
            stored.append([sorted(direct.execute(f"SELECT * FROM {one}")) for one in (table, seen)])
            for one in (table, seen):
                engine.query(f"TRUNCATE TABLE {one}")
        assert stored[1] == stored[0] and batched(node) - before == 2 * joins, (columns, select, rest)


def run_batched(engine, node, home, statements, *flags):
    script = ";\n".join(["BEGIN TRANSACTION", *statements, "COMMIT"])
    done = run_script(port_of(node), engine, home, script, "--param_chxa_batch=1", "--async_insert=0", *flags)
    assert done.returncode == 0, done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("method", ["", "lz4", "zstd"])
def test_clickhouse_client(engine, node, home, method):
    """One block fills two frames, and one is too large for a batch."""
    table, sizes = engine.make("t", "k UInt32", PLAIN), [1, 2, 300_000, 900_000, 3]
    for size in sizes:
        home.joinpath(f"{size}.bin").write_bytes(b"".join(k.to_bytes(4, "little") for k in range(size)))
    statements = [f"INSERT INTO t FROM INFILE '{size}.bin' FORMAT RowBinary" for size in sizes]
    flags = ["--compression=1", f"--network_compression_method={method}"] if method else ["--compression=0"]
    run_batched(engine, node, home, [*statements, "INSERT INTO t VALUES (1 - 1)"], *flags)
    assert batched(node) == 4
    assert (
        engine.value(f"SELECT count(), sum(k) FROM {table}") == f"{sum(sizes) + 1}\t{sum(sum(range(n)) for n in sizes)}"
    )


@pytest.mark.slow
@pytest.mark.big
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_every_type(engine, node, home):
    """A table for each, because one column of an unknown length keeps an INSERT out of batches."""
    samples, settings = source_of_all_types(engine)
    statements = []
    for place, sample in enumerate(samples):
        for name in (f"t{place}", f"direct{place}"):
            engine.query(f"CREATE TABLE {engine.table(name)} (k UInt8, c {sample.type}) {PLAIN}", settings=settings)
        for half in ("k = 0", "k > 0"):
            file = f"'rows{len(statements)}'"
            select = f"SELECT k, c{place} AS c FROM source WHERE {half} INTO OUTFILE {file} FORMAT Native"
            statements.append((select, f"{place} FROM INFILE {file} FORMAT Native"))
    flags = [f"--{name}={value}" for name, value in settings.items()]
    script = "".join(f"{select}; INSERT INTO direct{rest};\n" for select, rest in statements)
    done = run_script(engine.server.tcp_port, engine, home, script, *flags)
    assert done.returncode == 0, done.stderr
    run_batched(engine, node, home, [f"INSERT INTO t{rest}" for _, rest in statements], *flags)
    assert batched(node) > len(samples) / 2
    for place, sample in enumerate(samples):
        ours, direct = (
            cells(engine, engine.table(f"{name}{place}"), {"c": sample}, settings) for name in ("t", "direct")
        )
        assert ours == direct
