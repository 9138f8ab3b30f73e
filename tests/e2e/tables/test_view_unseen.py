# SPDX-License-Identifier: Apache-2.0
"""A write is refused if its views would miss staged rows that they see in a direct INSERT."""

import pytest

from callers import PLAIN, taken
from fixtures import sqlite as store_name  # noqa: F401

pytestmark = pytest.mark.usefixtures("only_26")


def make_view(engine, source, known):
    """`seen` tells for each new row whether `known` has it."""
    for name in "ev", "mid", "cust", "seen":
        engine.make(name, "k UInt8", PLAIN)
    for statement in (
        f"CREATE DICTIONARY live (k UInt8) PRIMARY KEY k SOURCE(CLICKHOUSE(TABLE 'cust' DB '{engine.database}'))"
        " LAYOUT(DIRECT())",
        f"CREATE MATERIALIZED VIEW kept {PLAIN} AS SELECT k FROM cust",
        "CREATE VIEW shown AS SELECT k FROM cust",
        "CREATE MATERIALIZED VIEW timed REFRESH EVERY 1 YEAR APPEND TO cust EMPTY AS SELECT toUInt8(0) AS k WHERE 0",
        "CREATE VIEW again AS SELECT k FROM ev",
        "CREATE MATERIALIZED VIEW first TO mid AS SELECT k FROM ev",
        f"CREATE MATERIALIZED VIEW v TO seen AS SELECT s.k IN (SELECT o.k FROM {known} AS o) AS k FROM {source} AS s",
    ):
        engine.query(statement, settings={"database": engine.database})


def write(engine, client, xid, name):
    return client.write(xid, f"INSERT INTO {engine.table(name)} FORMAT TSV", b"7\n")


@pytest.mark.parametrize("source, known", [("ev", "again"), ("ev", "merge('{}', '^e.$')"), ("mid", "ev")])
@pytest.mark.sample(1)
def test_the_rows_of_the_write_itself(engine, client, xid, source, known):
    make_view(engine, source, known.format(engine.database))
    engine.query(f"INSERT INTO {engine.table('ev')} VALUES (7)")
    assert taken(engine, engine.table("seen")) == [b"1"]
    client.begin(xid).ok(201)
    assert "this write changes" in write(engine, client, xid, "ev").fails("TARGET_HAS_VIEWS").error["message"]


MERGES = [f"merge({where}, '^{name}')" for where in ("'{}'", "REGEXP('^{}$')") for name in ("cu", "shown")]


@pytest.mark.parametrize("known", ["live", *MERGES])
@pytest.mark.parametrize("batch", [False, True])
@pytest.mark.sample(1)
def test_the_rows_of_an_earlier_write(engine, client, xid, known, batch):
    make_view(engine, "ev", known.format(engine.database))
    client.begin(xid, batch=batch).ok(201)
    for name in "ev", "ev", "cust":
        write(engine, client, xid, name).ok()
    assert "commit that first" in write(engine, client, xid, "ev").fails("TARGET_HAS_VIEWS").error["message"]
    client.commit(xid).ok()
    client.begin(f"{xid}:next").ok(201)
    write(engine, client, f"{xid}:next", "ev").ok()
    client.commit(f"{xid}:next").ok()
    assert taken(engine, engine.table("seen")) == [b"0", b"0", b"1"]


@pytest.mark.slow
@pytest.mark.parametrize("known", ["cust", "shown", "kept", "timed"])
def test_a_table_that_the_view_names_shows_them(engine, client, xid, known):
    make_view(engine, "ev", known)
    client.begin(xid).ok(201)
    for name in "ev", "cust", "ev":
        write(engine, client, xid, name).ok()
    client.commit(xid).ok()
    assert taken(engine, engine.table("seen")) == [b"0", b"1"]


def make_rule(engine, table, kind, layout="DIRECT()"):
    """`known` tells for each new row of the table whether `cust` has it."""
    for name in "ev", "cust", "seen":
        engine.make(name, "k UInt8", PLAIN)
    lifetime = "" if layout == "DIRECT()" else "LIFETIME(0)"
    for statement in (
        f"CREATE DICTIONARY live (k UInt8) PRIMARY KEY k SOURCE(CLICKHOUSE(TABLE 'cust' DB '{engine.database}'))"
        f" LAYOUT({layout}) {lifetime}",
        f"ALTER TABLE {table} ADD COLUMN known UInt8 {kind} dictHas(live, k)",
    ):
        engine.query(statement, settings={"database": engine.database})
    if table == "seen":
        select = f"SELECT k FROM {engine.table('ev')}"
        engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {engine.table('seen')} AS {select}")


@pytest.mark.parametrize(
    "table, kind, layout, batch",
    [
        ("ev", "MATERIALIZED", "DIRECT()", False),
        ("ev", "DEFAULT", "CACHE(SIZE_IN_CELLS 10)", True),
        ("seen", "DEFAULT", "DIRECT()", False),
    ],
)
@pytest.mark.sample(1)
def test_a_rule_that_asks_a_dictionary(engine, client, xid, table, kind, layout, batch):
    make_rule(engine, table, kind, layout)
    insert = f"INSERT INTO {engine.table('ev')} (k) FORMAT TSV"
    client.begin(xid, batch=batch).ok(201)
    write(engine, client, xid, "cust").ok()
    assert "the rule of known in" in client.write(xid, insert, b"7\n").fails("TARGET_HAS_VIEWS").error["message"]
    client.commit(xid).ok()
    client.begin(f"{xid}:next").ok(201)
    client.write(f"{xid}:next", insert, b"7\n").ok()
    client.commit(f"{xid}:next").ok()
    assert engine.server.query(f"SELECT known FROM {engine.table(table)}", raw=True) == b"1\n"


@pytest.mark.slow
@pytest.mark.parametrize("kind, layout", [("ALIAS", "DIRECT()"), ("DEFAULT", "DIRECT()"), ("MATERIALIZED", "FLAT()")])
def test_a_rule_that_misses_nothing(engine, client, xid, kind, layout):
    """An ALIAS and a column that is sent are not computed, and a FLAT dictionary answers from memory."""
    make_rule(engine, "ev", kind, layout)
    client.begin(xid).ok(201)
    write(engine, client, xid, "cust").ok()
    rows = b"\7\1" if kind == "DEFAULT" else b"\7"
    client.write(xid, f"INSERT INTO {engine.table('ev')} FORMAT RowBinary", rows).ok()


@pytest.mark.slow
@pytest.mark.parametrize("batch", [False, True])
def test_the_views_of_a_sink_see_its_rows(engine, client, xid, batch):
    make_view(engine, "ev", "cust")
    client.begin(xid, sink="stream", epoch=1, batch=batch).ok(201)
    write(engine, client, xid, "cust").ok()
    write(engine, client, xid, "ev").ok()
    client.commit(xid).ok()
    assert taken(engine, engine.table("seen")) == [b"1"]


@pytest.mark.slow
@pytest.mark.own_account
def test_a_table_that_the_write_overwrites(engine, client, xid):
    make_view(engine, "ev", "seen")
    client.begin(xid).ok(201)
    answer = client.write(
        xid, f"INSERT INTO {engine.table('ev')} FORMAT TSV", b"7\n", overwrite="written", views="overwrite"
    )
    assert "this write changes" in answer.fails("TARGET_HAS_VIEWS").error["message"]
