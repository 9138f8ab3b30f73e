# SPDX-License-Identifier: Apache-2.0
"""Previews on every version, also on those without CHECK GRANT, where only chxad's own account gets them."""

import pytest

from fixtures import sqlite as store_name  # noqa: F401
from sql_session import Session

pytestmark = [pytest.mark.slow, pytest.mark.versions, pytest.mark.all_engines, pytest.mark.own_account]


def test_a_select_and_a_view_see_both_kinds_of_rows(engine, node):
    known = engine.make("known", "k UInt32", "ENGINE = MergeTree PARTITION BY k % 2 ORDER BY k")
    events, out = (engine.make(name, "k UInt32", "ENGINE = MergeTree ORDER BY k") for name in ("events", "out"))
    select = f"SELECT k FROM {events} WHERE k IN (SELECT k FROM {known})"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('v')} TO {out} AS {select}")
    engine.query(f"INSERT INTO {known} VALUES (1), (2)")
    session = Session(node).begin()
    assert session.run(f"INSERT INTO {known} VALUES (4)", f"SELECT sum(k) FROM {known}").body == b"7\n"
    engine.query(f"INSERT INTO {known} VALUES (8)")
    assert session.run(f"SELECT sum(k) FROM {known}").body == b"15\n"
    session.run(f"INSERT INTO {events} VALUES (1), (3), (4)", "COMMIT")
    assert engine.value(f"SELECT sum(k) FROM {out}") == "5"
