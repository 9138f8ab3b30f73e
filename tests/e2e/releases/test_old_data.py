# SPDX-License-Identifier: Apache-2.0
"""The stored data of each release opens whole. tests/upgrade/make_fixtures.py has stored it."""

import json

import pytest

import old_data
import servers
import snapshot
from old_samples import FIXTURES, engine  # noqa: F401


@pytest.mark.parametrize("store_name", ["sqlite", "zookeeper"])
@pytest.mark.parametrize("revision", ["8f42924", "7a0c8d8", "7470137", "78173cc"])
def test_every_state(revision, store_name, engine, store, home):
    old_data.make_tables(engine)
    engine.query(f"INSERT INTO {engine.table('t')} VALUES (1, 'v')")
    snapshot.put(json.loads((FIXTURES / f"{revision}-{store_name}.json").read_text()), engine, store)
    node = servers.Chxad(home / "n1", "n1", store, engine.server).start()
    try:
        old_data.check(node, engine)
    finally:
        assert node.stop() == 0, node.log_tail()
