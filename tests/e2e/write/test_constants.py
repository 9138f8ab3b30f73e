# SPDX-License-Identifier: Apache-2.0
"""An ordinary user's constants in VALUES are stored as directly, and nothing that they send can read."""

import random

import pytest

from callers import PLAIN, engine, insert, node, refused, taken  # noqa: F401
from tables import Engine

pytestmark = pytest.mark.versions

COLUMNS = "k UInt8, s String, n Int32, f Decimal(9, 2), d Date, t DateTime, a Array(String)"
USUAL = {"s": "''", "n": "0", "f": "0", "d": "'2030-01-01'", "t": "'2030-01-01 00:00:00'", "a": "[]"}
CONSTANTS = {
    "s": [
        "42",
        "x'FFD8'",
        "unhex('00FF')",
        "'a' || 'b'",
        "NULL",
        "'\\xFF\\(\\'''#--/*// in SELECT (from) with'",
        "toString(1.5e-3)",
    ],
    "n": [
        "'42'",
        "42.0",
        "true",
        "0x10",
        "-(1 + 2) * 3",
        "CAST('7' AS Int32)",
        "'7'::Int8",
        "DEFAULT",
        "1 /* ') */",
        "1 -- '\n",
    ],
    "f": ["'1.50'", "toDecimal32('1.25', 2)", "3 / 2"],
    "d": ["'2030-01-02 00:00:00'", "19000", "toDate('2030-01-02') + 1"],
    "t": [
        "toDateTime('2030-01-02 03:04:05', 'Asia/Tokyo')",
        "fromUnixTimestamp64Milli(toInt64(1900000000123))",
        "'2030-01-02'",
    ],
    "a": ["array('in', '(')", "['a', 'b' || 'c']"],
}


def row(k, **values):
    return f"({k}, {', '.join({**USUAL, **values}.values())})"


@pytest.mark.slow
def test_constants(engine, node):
    """18.16 refuses many of them by itself."""
    table = engine.make("t", COLUMNS, PLAIN)
    statement = f"INSERT INTO {table} VALUES"
    rows = [row(k, **{column: value}) for column, values in CONSTANTS.items() for k, value in enumerate(values)]
    good = [one for one in rows if insert("direct", engine, node, statement, one.encode(), user="ann").status == 200]
    assert len(good) >= (10 if engine.is_old else len(rows) - 1), set(rows) - set(good)
    expected = taken(engine, table)
    for one in good:
        insert("implicit", engine, node, statement, one.encode(), user="ann").ok()
    assert taken(engine, table) == expected

    body = ", ".join(good[:2] + good[-1:])
    insert("direct", engine, node, statement, body.encode(), user="ann").ok()
    expected = taken(engine, table)
    for way in ("clickhouse", "writes", "batch"):
        insert(way, engine, node, statement, body.encode(), user="ann").ok()
        assert taken(engine, table) == expected, way
    insert("writes", engine, node, f"{statement} {body};", user="ann").ok()
    assert taken(engine, table) == expected


@pytest.mark.slow
def test_strings_keep_their_bytes(engine, node):
    """The body is long enough to arrive in several pieces."""
    table = engine.make("t", "k UInt32, s String, e Enum8('in (--' = 1), a Array(String)", PLAIN)
    pieces = [
        "in",
        "IN",
        "(",
        "--",
        "/*",
        "//",
        "#",
        "select",
        "From",
        "with",
        "''",
        "\\'",
        "\\\\",
        "\\(",
        "\\-",
        "\\n",
        "\\x41",
        "é",
        " ",
        '"',
        "`",
        "$$",
    ]
    rng = random.Random(1)
    texts = ["".join(rng.choices(pieces, k=rng.randrange(12))) for _ in range(6000)]
    body = ",".join(f"({k},'{text}','in (--',['{text}'])" for k, text in enumerate(texts)).encode()
    stored = []
    for way in ("direct", "writes"):
        insert(way, engine, node, f"INSERT INTO {table} VALUES", body, user="ann").ok()
        stored.append(taken(engine, table))
    assert stored[0] == stored[1] and len(stored[0]) == len(texts)


@pytest.fixture
def beas(engine):
    """The database of a user without an inbox."""
    own = Engine(engine.server, "dbbea")
    own.create()
    yield own
    own.drop()


def test_refusals_name_the_column(engine, beas, node):
    table = beas.make("t", COLUMNS + ", m Int32", PLAIN)
    statement = f"INSERT INTO {table} (k, {', '.join(USUAL)}) VALUES"
    for column, value in (
        ("n", "4x2"),
        ("s", "abc"),
        ("s", '"abc"'),
        ("t", "nwo()"),
        ("a", "['a', version()]"),
        ("n", "{p:Identifier}"),
    ):
        for way in ("clickhouse", "writes"):
            reply = insert(way, engine, node, f"{statement} {row(1)}, {row(2, **{column: value})}", user="bea")
            refused(reply, "Code: 344", f"in row 2, column {column}.", "chxa_s_by_bea")
    refused(insert("writes", engine, node, statement, row(1, n="'4x2'").encode(), user="ann"), "column n")
    if not engine.is_old:
        refused(insert("writes", engine, node, statement, row(1, d="'soon'").encode(), user="ann"), "column d")
        reply = insert("writes", engine, node, f"INSERT INTO {table} (s, n, m) VALUES ('x', 1, 'x')", user="ann")
        refused(reply, "in row 1, column m")
    assert engine.count(table) == 0


@pytest.mark.slow
def test_nothing_reads(engine, beas, node):
    """ClickHouse reads a time or a UUID by its length, and may take a quote for a part of it."""
    secret = engine.make("secret", "k UInt8", PLAIN)
    engine.query(f"INSERT INTO {secret} VALUES (77)")
    tables = {
        "DateTime": ["'2020-01-01 ',     '", "'2020-01-01 00:',0,'", "'2020'01-01 00:00:00'"],
        "Date": ["'2020',1,01'", "'2020'01-01'"],
        "UUID": ["'00000000'," + " " * 26 + "'"],
        "String": ["'\\x'+'", "'\\x','"],
    }
    reads = [f"(SELECT k FROM {secret})", f"77 IN {secret}", f"77 iN/**/{secret}", f"77 in`{engine.database}`.secret"]
    worked = 0
    for kind, firsts in tables.items():
        table = beas.make(kind.lower(), f"k {kind}, n UInt8, s String", PLAIN)
        for first in firsts:
            for read in reads:
                body = f"({first}, {read}, '')".encode()
                worked += insert("direct", engine, node, f"INSERT INTO {table} VALUES", body).status == 200
                refused(insert("writes", engine, node, f"INSERT INTO {table} VALUES", body, user="bea"))
    assert worked or engine.is_old, "none of these rows gets its query past a quote any more"
