# SPDX-License-Identifier: Apache-2.0
"""A DELETE that a release has stored is committed whole."""

import pytest

import days
import released
from deleting import month, reload, reloaded

FIRST = "c4d4f8c"  # the first release with DELETE

pytestmark = pytest.mark.parametrize(("engine_name", "store_name"), [("25.8", "zookeeper")])


@pytest.mark.parametrize("is_prepared", [True, False], ids=["prepared", "open"])
@pytest.mark.parametrize("revision", released.REVISIONS[released.REVISIONS.index(FIRST) :])
def test_the_delete_of_a_release(engine, node_of, revision, is_prepared):
    table, node = month(engine), node_of(engine)
    client = node.run(revision)
    xid = reload(client, table)
    if is_prepared:
        client.prepare(xid).ok()
    node.run().commit(xid).ok()
    assert days.held(engine, table) == reloaded()
