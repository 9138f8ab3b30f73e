# SPDX-License-Identifier: Apache-2.0
"""0.4.0 reads a record that notes where a load's parts went. It writes no such note."""

import pytest

from loading import Loader


@pytest.mark.parametrize("engine_name", ["26.12"])
def test_loads_of_both_releases(engine, node_of, tmp_path):
    node = node_of(engine)
    node.run()
    table = Loader(engine, node, tmp_path, "t", "k UInt32")

    def load(xid, status=0, *options):
        table.run("a.csv", "1\n", ("--txn", xid, *options), status)
        return table.take_rows()

    assert load("new") == [[1]]
    assert node.run("b05027a").get("new").ok()["rows"] == 1
    assert [load("new", 1), load("new", 0, "--accept-deleted"), load("old")] == [[], [], [[1]]]
    node.run("c4d4f8c")
    assert load("noted") == [[1]]
    node.run()
    assert [load("new", 5), load("noted", 5), load("old")] == [[], [], []]
