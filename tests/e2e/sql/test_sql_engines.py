# SPDX-License-Identifier: Apache-2.0
"""Transactions in SQL work on every engine, and with both stores."""

import pytest

from sql_session import Session, insert, keys

COLUMNS = "k UInt32"
DEFINITION = "ENGINE = MergeTree ORDER BY k"


@pytest.mark.all_engines
def test_a_script_and_a_restart(engine, node, table):
    session = Session(node).begin()
    session.run(f"USE {engine.database}", insert("t", 1), insert(table, 2), "COMMIT")
    session.begin().run(insert(table, 3))
    node.stop()
    node.start()
    session.fails(insert(table, 4), "restarted")
    session.fails("COMMIT", "Aborted")
    assert keys(engine, table) == [1, 2]
