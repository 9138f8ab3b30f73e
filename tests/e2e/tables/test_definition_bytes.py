# SPDX-License-Identifier: Apache-2.0
"""A copy of a definition equals its original, byte for byte. The expected rows are those of a direct INSERT."""

import pytest

import versions
from fixtures import store_of_engine as store_name  # noqa: F401
from twins import Twins, tables

pytestmark = pytest.mark.versions

M = "ENGINE = MergeTree ORDER BY k"
KS = "k UInt8, s String"
ROWS = b"1\t\xff\xd8abc\n2\tx\n3\t\x90\n4\ta\xff\n5\t\xef\xbf\xbd\n"
INSERT = "INSERT INTO @t FORMAT TSV"


def behind(select):
    return [
        f"CREATE TABLE @t ({KS}) {M}",
        f"CREATE TABLE @u ({KS}) {M}",
        f"CREATE MATERIALIZED VIEW @v TO @u AS {select}",
    ]


# The tables, and a query that shows a wrong copy.
CASES = {
    "filter": (behind(r"SELECT k, s FROM @t WHERE substring(s, 1, 2) = '\xFF\xD8'"), "SELECT k FROM @u"),
    "value": (behind(r"SELECT k, concat('\0\0\xFF\xFF\\x41é\xC3', s) AS s FROM @t"), "SELECT k, hex(s) FROM @u"),
    "replacement": (behind(r"SELECT k, s FROM @t WHERE s = '\xEF\xBF\xBD'"), "SELECT k FROM @u"),
    "partition": (
        [rf"CREATE TABLE @t ({KS}) ENGINE = MergeTree PARTITION BY s >= '\x80' ORDER BY k"],
        r"SELECT k FROM @t WHERE s >= '\x80'",
    ),
    "key": (
        [rf"CREATE TABLE @t ({KS}) ENGINE = MergeTree ORDER BY position(s, '\xFF')"],
        r"SELECT k FROM @t WHERE position(s, '\xFF') = 2",
    ),
    "column": (
        [r"CREATE TABLE @t (`gr\xF6sse` UInt8, s String) ENGINE = MergeTree ORDER BY `gr\xF6sse`"],
        r"SELECT `gr\xF6sse` + 0 AS k, hex(s) FROM @t",
    ),
    "behind a view": (
        [
            f"CREATE TABLE @t ({KS}) {M}",
            rf"CREATE TABLE @u ({KS}) ENGINE = MergeTree PARTITION BY s >= '\x80' ORDER BY k",
            f"CREATE TABLE @w ({KS}) {M}",
            "CREATE MATERIALIZED VIEW @v TO @u AS SELECT k, s FROM @t",
            "CREATE MATERIALIZED VIEW @x TO @w AS SELECT k, s FROM @t",
        ],
        r"SELECT k FROM @u WHERE s >= '\x80'",
    ),
}


@pytest.mark.slow
def test_bytes_that_are_not_utf_8(engine, client):
    # 24.8 cannot load a part whose serialization.json names such a column, nor one of a direct INSERT.
    dense = " SETTINGS ratio_of_defaults_for_sparse_serialization = 1" * (engine.server.version == "24.8")
    for name, (statements, select) in CASES.items():
        creates = [statements[0] + dense] if name == "column" else statements
        twins = Twins([engine], client, creates).load(INSERT, ROWS)
        assert twins.read(select) == twins.read(select, twins.direct) != [[]], name


@pytest.mark.usefixtures("only_26")
def test_definitions_that_differ_only_in_such_a_byte(engine, client, xid):
    table = engine.make("t", rf"{KS}, d Date DEFAULT today()", rf"{M} TTL d + 100 WHERE s = '\x80'")
    client.written(xid, f"INSERT INTO {table} (k, s) FORMAT TSV", ROWS)
    engine.query(rf"ALTER TABLE {table} MODIFY TTL d + 100 WHERE s = '\x90'")
    client.prepare(xid).fails("SCHEMA_CHANGED")


def test_names_that_are_not_utf_8_are_refused(engine, client, xid):
    odd, source = rf"{engine.database}.`m\xFCll`", engine.make("t", KS, M)
    engine.query(f"CREATE TABLE {odd} ({KS}) {M}")
    client.begin(xid).ok(201)
    assert (
        "not UTF-8"
        in client.write(xid, f"INSERT INTO {odd} FORMAT TSV", ROWS).fails("TARGET_UNSUPPORTED").error["message"]
    )
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {odd} AS SELECT * FROM {source}")
    assert (
        "not UTF-8"
        in client.write(xid, f"INSERT INTO {source} FORMAT TSV", ROWS).fails("TARGET_HAS_VIEWS").error["message"]
    )
    source = engine.make("u", KS, M)
    engine.query(rf"CREATE MATERIALIZED VIEW {engine.database}.`v\xFC` {M} AS SELECT * FROM {source}")
    assert (
        "not UTF-8"
        in client.write(xid, f"INSERT INTO {source} FORMAT TSV", ROWS).fails("TARGET_HAS_VIEWS").error["message"]
    )
    client.commit(xid).ok()


def test_such_bytes_in_a_distributed_table(shards):
    versions.skip_unless_ports(shards.servers[0].version)
    columns = r"k Int64, s String, d String DEFAULT '\xFE'"
    twins = Twins(shards.engines, shards.client, tables(r"position(s, '\xFF')", columns, cluster="all"))
    assert twins.load(body=ROWS).same("SELECT k, hex(s), hex(d) FROM @t") == [4, 1]
    twins = Twins(shards.engines, shards.client, tables(columns=r"k Int64, s String, `gr\xF6sse` UInt8"))
    twins.refuses("TARGET_UNSUPPORTED", "differs from it in the column gr.*not UTF-8")
