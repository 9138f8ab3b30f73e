# SPDX-License-Identifier: Apache-2.0
"""Stores what each release leaves, for tests/e2e/releases/test_old_data.py. A release's files are made once:

tests/run upgrade -- -o python_files=make_fixtures.py -k REVISION
"""

import json

import pytest

import old_data
import released
import snapshot
from old_samples import FIXTURES, engine  # noqa: F401


@pytest.mark.parametrize("store_name", ["sqlite", "zookeeper"])
@pytest.mark.parametrize("revision", released.REVISIONS)
def test_make(revision, store_name, engine, node_of):  # noqa: F811
    old_data.make_tables(engine)
    node = node_of(engine)
    old_data.leave(node.run(revision), engine, revision)
    node.kill()
    taken = snapshot.take(engine, node.store)
    assert taken["parts"]
    FIXTURES.mkdir(exist_ok=True)
    (FIXTURES / f"{revision}-{store_name}.json").write_text(json.dumps(taken, indent=0) + "\n")
