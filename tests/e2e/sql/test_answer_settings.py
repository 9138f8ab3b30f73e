# SPDX-License-Identifier: Apache-2.0
"""The settings that reshape an answer or name a format do not reach chxad's own queries."""

import pytest

from callers import PLAIN, insert, refused
from inbox_users import engine  # noqa: F401
from sql_session import Session, keys

pytestmark = [pytest.mark.versions(since="26.11"), pytest.mark.parametrize("store_name", ["sqlite"])]

SETTINGS = {
    "output_format": "JSON",
    "framing_output_format": "EventStream",
    "compression": "gz",
    "select": "k + 10",
    "filter": "k = 1",
    "order": "k DESC",
    "sort": "-k",
    "page": "2",
    "format": "CSV",
    "input_format": "CSV",
}


@pytest.fixture
def tables(engine):
    table = engine.make("t", "k UInt64", "ENGINE = MergeTree PARTITION BY k % 100 ORDER BY k")
    source, copies = (engine.make(name, "k UInt64", PLAIN) for name in ("source", "copies"))
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('copying')} TO {copies} AS SELECT k FROM {source}")
    engine.query(f"INSERT INTO {table} VALUES (1), (2), (3)")
    return table, source, copies


@pytest.mark.slow
@pytest.mark.sample(4)
@pytest.mark.parametrize("place", ["URL", "session"])
@pytest.mark.parametrize("name", SETTINGS)
def test_a_job_stores_what_it_does_without_them(engine, node, tables, name, place):
    table, source, copies = tables
    session = Session(node, user="twin", **({name: SETTINGS[name]} if place == "URL" else {}))
    if place == "session":
        session.run(f"SET `{name}` = '{SETTINGS[name]}'", *(["SET limit = 1"] if name == "page" else []))
    row = '"5"' if SETTINGS[name] == "CSV" else "5"
    session.begin().run(
        f"DELETE FROM {table} WHERE k IN (SELECT number AS k FROM numbers(3))",
        f"INSERT INTO {table} FORMAT TSV\n{row}\n",
        f"INSERT INTO {source} SELECT 7 AS k",
        "COMMIT",
    )
    assert (keys(engine, table), keys(engine, source), keys(engine, copies)) == ([3, 5], [7], [7])
    session.begin().run(f"ALTER TABLE {table} DROP PARTITION 3", "COMMIT")
    assert keys(engine, table) == [5]


@pytest.mark.parametrize("profile", ["compressed", "framed"])
def test_a_named_profile_with_them_is_refused(engine, node, tables, profile):
    """No parameter overrides such a profile, so chxad could not read its settings."""
    statement = f"INSERT INTO {tables[0]} SELECT 4"
    reply = insert("writes", engine, node, statement, user="twin", profile=profile)
    refused(reply, "SETTING_REFUSED")
    insert("writes", engine, node, statement, user="twin", profile="lossy").ok()
    assert keys(engine, tables[0]) == [1, 2, 3, 4]


def test_a_query_keeps_its_own(engine, node, tables):
    _, source, copies = tables
    select = "SELECT number AS k FROM numbers(3) SETTINGS filter = 'k > 0', `select` = 'k + 10'"
    Session(node, user="twin").begin().run(f"INSERT INTO {source} {select}", "COMMIT")
    assert keys(engine, source) == keys(engine, copies) == [11, 12]


def test_no_statement_runs_in_the_background(engine, node, tables):
    table = tables[0]
    for statement in f"DELETE FROM {table} WHERE 1", f"INSERT INTO {table} SELECT 4", f"INSERT INTO {table} VALUES (4)":
        session = Session(node, user="twin").begin()
        refused = session.send(statement, run_query_in_background=1)
        assert refused.headers["X-Chxa-Error"] == "SETTING_REFUSED" and b"run_query_in_background" in refused.body
        session.run("ROLLBACK")
    assert keys(engine, table) == [1, 2, 3]
