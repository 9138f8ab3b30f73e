# SPDX-License-Identifier: Apache-2.0
"""chxad dies while it merges the parts of writes that were not batched."""

import signal

import pytest

from life import Chxad
from rest import Client, until
from twins import Twins, tables

COLUMNS = "k UInt32, v UInt32, at DateTime DEFAULT now()"
NEWEST_WINS = "ReplacingMergeTree(at) ORDER BY k"
WRITES = [("(k, v) FORMAT CSV", f"0,{n}\n1,{n}\n{n + 2},{n}\n".encode()) for n in range(4)]


@pytest.mark.sample(2)
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("fault", ["compact.merge:sent", "compact.note:before", "compact.note:after"])
@pytest.mark.parametrize("place", [0, 1], ids=["owner", "member"])
def test_all_rows_are_stored_once(start_shards, place, fault):
    """A member goes on. An owner has lost its batches, so the client writes again."""
    shards = start_shards(kind=Chxad, parts_per_partition_max=2)
    node, client = shards.nodes[place], shards.client
    node.stop()
    node.extra = {"CHXA_FAULT": fault}
    node.start()
    until(lambda: all(each["live"] for each in client.request("GET", "/v1/nodes").ok()["nodes"]))
    twins = Twins(shards.engines, client, tables(columns=COLUMNS, cluster="all", engine=NEWEST_WINS))
    client.begin(xid := "first", batch=True).ok(201)
    twins.write_each(xid, "@d", WRITES)
    try:
        client.prepare(xid)
    except ConnectionError:
        assert place == 0
    assert node.process.wait(60) == -signal.SIGKILL
    node.bury()
    node.extra = {}
    node.start()
    client = Client(shards.nodes[0].url)
    if place == 0:
        assert client.commit(xid).code in ("ROLLBACK_ONLY", "WRONG_STATE")
        client.rollback(xid).ok()
        assert shards.counts(twins.ours + "t") == [0, 0]
        client.begin(xid := "second", batch=True).ok(201)
        for rest, body in WRITES:
            client.write(xid, twins.fill(f"INSERT INTO @d {rest}"), body).ok()
    until(lambda: client.commit(xid).status == 200, lambda: client.get(xid))
    assert twins.same("SELECT k, v FROM @t FINAL") == shards.counts(twins.ours + "t") == [3, 3]
    until(lambda: not shards.staged(), shards.staged)
