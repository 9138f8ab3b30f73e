# SPDX-License-Identifier: Apache-2.0
"""What a tool sends for an implicit transaction works as it does at ClickHouse itself."""

import pytest

from clickhouse_http import ask, packed
from sql_session import keys

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY k"

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.fixture
def node(engine, start_node):
    return start_node(engine, "sqlite", implicit_transactions="true")


@pytest.mark.slow
def test_every_name_of_an_encoding(engine, node, table):
    names = {"gz": "gzip", "GZ": "gzip", "zst": "zstd", "brotli": "br", "auto": "clear", "none": "clear"}
    for key, (name, packing) in enumerate(names.items()):
        body = packed(packing, b"%d\n" % key)[2]
        for url in (engine.server.url, node.url):
            ask(url, body=body, headers={"Content-Encoding": name}, query=f"INSERT INTO {table} FORMAT TSV").ok()
    assert keys(engine, table) == sorted(2 * [*range(len(names))])


@pytest.mark.slow
def test_the_statuses_on_which_shippers_retry(engine, node, table):
    slow = engine.make("slow", "k UInt32, nap UInt8 MATERIALIZED sleepEachRow(0.2)", DEFINITION)
    cases = [
        (slow, "1\n", {"max_execution_time": 0.1}, [408, 408]),
        (table, "1\n" * 3_000_000, {"max_memory_usage": 10_000_000}, [500, 500]),
        (table, "one\n", {}, [400, 422]),
    ]
    for target, rows, settings, statuses in cases:
        query = f"INSERT INTO {target} FORMAT TSV"
        replies = [ask(url, body=rows, query=query, **settings) for url in (engine.server.url, node.url)]
        assert [reply.status for reply in replies] == statuses, replies


@pytest.mark.slow
def test_the_status_of_each_exception(engine, node):
    """Not of LOGICAL_ERROR, which may end a server."""
    retried = (408, 429, 500, 503)
    codes = engine.query("SELECT number FROM numbers(1, 1010) WHERE errorCodeToName(number) != '' AND number != 49")
    table = engine.make("t", "k UInt32", DEFINITION)
    for code in codes.split():
        statement = f"INSERT INTO {table} SELECT throwIf(materialize(1), 'no', toInt32({code}))"
        direct, ours = (
            ask(url, body=statement, allow_custom_error_code_in_throwif=1) for url in (engine.server.url, node.url)
        )
        assert ours.status >= 400 and (ours.status in retried) == (direct.status in retried), (direct, ours)


def test_a_constraint_names_the_real_table(engine, node, table):
    picky = engine.make("picky", "k UInt32, CONSTRAINT lucky CHECK k != 13", DEFINITION)
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('view')} TO {picky} AS SELECT k FROM {table}")
    for target in (picky, table):
        reply = ask(node.url, body=f"INSERT INTO {target} VALUES (13)")
        assert reply.exception == 469 and f"for table {engine.database}.picky ".encode() in reply.body, reply
