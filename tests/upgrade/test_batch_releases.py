# SPDX-License-Identifier: Apache-2.0
"""A transaction with `batch` whose shards run two releases."""

import pytest

import old_data
import released
from rest import until

pytestmark = pytest.mark.parametrize("engine_name", ["25.8"])


@pytest.mark.parametrize("place", [0, 1], ids=["old-owner", "old-member"])
def test_the_limit_on_parts_holds_where_nobody_would_merge_them(start_shards, place):
    shards = start_shards(parts_per_partition_max=2)
    node = shards.nodes[place]
    node.stop()
    node.__class__ = released.kind("78173cc")
    node.start()
    client = old_data.PlainClient(shards.nodes[0].url)
    write = ("x", f"INSERT INTO {shards.make('t', 'k UInt32')} VALUES", b"(0 + 1)")
    client.begin("x", batch=True).ok(201)
    until(lambda: client.write(*write).code != "MEMBER_UNAVAILABLE")
    client.write(*write).ok()
    message = client.write(*write).fails("TOO_MANY_PARTS").error["message"]
    assert ("It was not batched, because its VALUES" in message) == (place == 1)
    client.commit("x").ok()
    assert shards.counts("t_local") == [0, 2]
