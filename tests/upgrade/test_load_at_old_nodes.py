# SPDX-License-Identifier: Apache-2.0
"""Today's chxa load at a node of the previous release."""

import pytest

import released
from loading import Loader

pytestmark = pytest.mark.own_account


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("revision", released.REVISIONS[-1:])
def test_a_database_among_the_settings(engine, start_node, tmp_path, revision):
    node = start_node(engine, "sqlite", kind=released.kind(revision))
    table = Loader(engine, node, tmp_path, "t", "id UInt8")
    table.loads("a.csv", "id\n1\n", [[1]], "--setting", f"database={engine.database}")
