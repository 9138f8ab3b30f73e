# SPDX-License-Identifier: Apache-2.0
"""With a quorum, a commit succeeds only when that many replicas have the rows."""
from fixtures import store_of_engine as store_name  # noqa: F401


def test_the_begin_records_it(node, client, xid):
    for wrong in (-1, 1001, 1.5, "2", None, True):
        client.begin(xid, quorum=wrong).fails("INVALID_REQUEST")
    assert client.begin(xid, quorum=2).ok(201)["quorum"] == 2
    node.stop()
    node.start()
    assert client.begin(xid, quorum=2).ok()["quorum"] == 2
    client.begin(xid, quorum=3).fails("WRONG_STATE")
    assert client.begin(f"{xid}:none").ok(201)["quorum"] == 0
