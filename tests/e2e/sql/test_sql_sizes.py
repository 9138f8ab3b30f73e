# SPDX-License-Identifier: Apache-2.0
"""Statements and views beyond ClickHouse's default max_query_size."""

import pytest

from inbox_users import engine, node  # noqa: F401
from sql_session import Session, keys

PLAIN = "ENGINE = MergeTree ORDER BY k"


def evens(count):
    return ", ".join(str(2 * number) for number in range(count))


@pytest.mark.slow
@pytest.mark.both_pairs
def test_a_long_view(engine, node, only_26):
    source, target = engine.make("t", "k UInt32", PLAIN), engine.make("odd", "k UInt32", PLAIN)
    select = f"SELECT k FROM {source} WHERE k NOT IN ({evens(45_000)})"
    create = f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {target} AS {select}"
    engine.server.query(create, settings={"max_query_size": 10**6})
    Session(node, user="eraser").begin().run(f"INSERT INTO {source} VALUES (1), (2), (3)", "COMMIT")
    assert keys(engine, target) == [1, 3]


def test_a_long_list_goes_into_a_temporary_table(engine, node, only_26):
    table, long = engine.make("t", "k UInt32", PLAIN), evens(150_000)
    insert = f"INSERT INTO {table} SELECT number FROM numbers(4) WHERE number IN "
    session = Session(node, user="eraser", max_query_size=10**7).begin()
    refusal = session.send(f"{insert}({long})")
    assert refusal.status == 400 and b"may have 1 MiB" in refusal.body and b"temporary table" in refusal.body
    session.run("ROLLBACK", "CREATE TEMPORARY TABLE chosen (k UInt32)")
    session.run("INSERT INTO chosen FORMAT TSV\n" + long.replace(", ", "\n"))
    session.begin().run(f"{insert}(SELECT k FROM chosen)", "COMMIT")
    assert keys(engine, table) == [0, 2]
