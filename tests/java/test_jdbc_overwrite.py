# SPDX-License-Identifier: Apache-2.0
"""An INSERT with chxa_overwrite through chxa-jdbc replaces what it names, or is refused. It never just appends."""

import urllib.parse

import pytest

from conftest import JVM, run
from jdbc_program import jdbc  # noqa: F401
from jdbc_servers import PASSWORD, USER, engine, secured_node, secured_server  # noqa: F401

WRONG = ["chxa_overwrite = ''", "chxa_overwrite = NULL", "chxa_overwite = '1'",
         "chxa_overwrite = '1', chxa_overwrite = 'all'"]


@pytest.mark.slow
@pytest.mark.parametrize("row_binary", ["false", "true"])
def test_overwrite(engine, secured_node, jdbc, row_binary):
    table = engine.make("t", "day UInt8", "ENGINE = MergeTree PARTITION BY day ORDER BY day")
    engine.query(f"INSERT INTO {table} VALUES (1), (2), (3)")
    properties = {"user": USER, "password": PASSWORD, "beta.row_binary_for_simple_insert": row_binary}
    url = f"jdbc:chxa:{secured_node().url}/{engine.database}?{urllib.parse.urlencode(properties)}"
    wrong = [f"INSERT INTO t (day) SETTINGS {settings} VALUES (?)" for settings in WRONG]
    wrong.append("INSERT INTO t (day) VALUES (?) SETTINGS chxa_overwrite = '1'")
    right = ["INSERT INTO t (day) SETTINGS chxa_overwrite = '1' VALUES (?)",
             "INSERT INTO t (day) SETTINGS chxa_overwrite = '2' VALUES (? + (SELECT 1))"]  # the driver evaluates it
    with_and_without_autocommit = run([*JVM, "-cp", jdbc, "Overwrites", url, *wrong, *right]).splitlines()
    # With autocommit, chxad gets the subquery itself, and this user has no inbox for it.
    assert with_and_without_autocommit == ["refused refused"] * len(wrong) + ["stored stored", "refused stored"]
    assert engine.query(f"SELECT day FROM {table} ORDER BY day").split() == ["1", "1", "2", "2", "3"]
