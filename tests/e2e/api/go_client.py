# SPDX-License-Identifier: Apache-2.0
"""clickhouse-go inside transactions, as test_clients.py has it for the other clients.

It has a tier of its own, because Go takes minutes to fetch and compile.
"""
import re

import pytest

from go_compiler import go_programs
from real_clients import check, run
from servers import ROOT

pytestmark = pytest.mark.only_in("go")


@pytest.mark.big
@pytest.mark.own_account  # it creates its table
@pytest.mark.parametrize("engine_name, store_name", [("26.12", "sqlite")])
def test_go(engine, node):
    folder = go_programs()
    line = re.search(r"\| Go, clickhouse-go \| `(.*)`", (ROOT / "deploy" / "docs" / "clients.md").read_text())[1]
    assert line.replace('"load-43"', "xid") in (folder / "main.go").read_text()
    seen = run(["./client"], folder, node, engine)
    check(seen, 10_001, engine)
    assert seen["ping"] is True
    assert "Cannot parse" in seen["bad_row"] and "649" in seen["no_transaction"]
