# SPDX-License-Identifier: Apache-2.0
"""Over the store's budget, a branch goes early only with its root."""

import pytest

from old_data import listed
from rest import until
from sql_session import Session


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
def test_a_branch_goes_with_its_root(start_shards):
    shards = start_shards(store_bytes_budget=1, sink_retention_ms=1000)
    table = shards.make("t", "k UInt64")
    for xid in ("first", None, None, "last"):
        session = Session(shards.nodes[0], insert_deduplicate=0)  # or its record must stay, to know a repeat
        session.begin(xid).run(f"INSERT INTO {table} VALUES (1), (2)", "COMMIT")

    def roots():
        records = listed(shards.clients[0], branches=1)
        return sorted(record.get("parent") or xid for xid, record in records.items())

    until(lambda: roots() == ["first", "first", "last", "last"], roots, seconds=40, pause=0.5)
    assert shards.counts("t_local") == [4, 4]
