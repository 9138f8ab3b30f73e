# SPDX-License-Identifier: Apache-2.0
"""0.4.0 noted nothing of where a load's parts went, so only later loads are checked for deleted rows."""

import pytest

from loading import Loader


@pytest.mark.parametrize("engine_name", ["26.12"])
def test_loads_of_two_releases(engine, node_of, tmp_path):
    node = node_of(engine)
    node.run("b05027a")
    table = Loader(engine, node, tmp_path, "t", "k UInt32")

    def load(xid, status=0):
        table.run("a.csv", "1\n", ("--txn", xid), status)
        return table.take_rows()

    assert load("old") == [[1]]
    node.run("c4d4f8c")
    assert load("noted") == [[1]]
    node.run()
    assert [load("noted", 5), load("old")] == [[], []]
