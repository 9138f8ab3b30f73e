# SPDX-License-Identifier: Apache-2.0
"""The stored data of each release opens whole. tests/upgrade/make_fixtures.py has stored it."""

import json

import pytest

import old_data
import servers
import snapshot
import stored
from old_samples import FIXTURES, engine  # noqa: F401
from rest import Client

REVISIONS = sorted({path.name.split("-")[0] for path in FIXTURES.glob("*.json")})


@pytest.mark.parametrize("store_name", ["sqlite", "zookeeper"])
@pytest.mark.parametrize("revision", REVISIONS)
def test_every_state(revision, store_name, engine, store, home):
    old_data.make_tables(engine)
    engine.query(f"INSERT INTO {engine.table('t')} VALUES (1, 'v')")
    snapshot.put(json.loads((FIXTURES / f"{revision}-{store_name}.json").read_text()), engine, store)
    node = servers.Chxad(home / "n1", "n1", store, engine.server).start()
    try:
        old_data.check(node, engine)
    finally:
        assert node.stop() == 0, node.log_tail()


ALTERED = "upgraded.t was altered after rows were staged: the column hazard_class is gone"
# Their samples have records of a format that stores no causes.
WITHOUT_CAUSES = ("8f42924", "7a0c8d8", "7470137", "78173cc", "b05027a", "c4d4f8c", "6897112c", "13e12d9e", "e5b44660")
REASONS = {
    "aborted": ({"reason": "idle time-out"}, ["timed_out"]),
    "job:1": ({"given_reason": ALTERED}, []),
    "prepared": ({"reason": ALTERED}, ["table_altered"]),
    "unwanted": ({"given_reason": "restored from lost/"}, ["restored"]),
}


@pytest.mark.sample(1)
@pytest.mark.parametrize("store_name", ["sqlite"])
@pytest.mark.parametrize("revision", WITHOUT_CAUSES)
def test_causes(revision, store_name, engine, store, home):
    """The samples have no reasons, so they get some here. In the tier `upgrade`, the releases write their own."""
    old_data.make_tables(engine)
    snapshot.put(json.loads((FIXTURES / f"{revision}-{store_name}.json").read_text()), engine, store)
    with stored.opened(store) as records:
        for xid, (fields, _) in REASONS.items():
            records.set_text(xid, json.dumps({**stored.record(records, xid), **fields}))
    node = servers.Chxad(home / "n1", "n1", store, engine.server).start()
    try:
        for xid, record in old_data.listed(Client(node.url)).items():
            assert record["causes"] == (REASONS[xid][1] if xid in REASONS else []), record
    finally:
        assert node.stop() == 0, node.log_tail()
        engine.clean_staged()
