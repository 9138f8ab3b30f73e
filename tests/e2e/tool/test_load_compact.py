# SPDX-License-Identifier: Apache-2.0
"""chxa load --compact, and with it chxa_start_options.compact of libchxa."""

import pytest

from days import held, make, old, rows
from tool import Tool


@pytest.mark.slow
@pytest.mark.own_account
def test_files_become_one_part_for_each_partition(engine, node, client, tmp_path):
    table, chxa = make(engine, "t", days=(1,)), Tool(node.url)
    files = [tmp_path / "a.tsv", tmp_path / "b.csv"]
    files[0].write_bytes(rows(1, 1, 2))
    files[1].write_bytes(rows(1, 1, 2).replace(b"\t", b","))
    load, name = ("load", "-t", f"{engine.database}.t", *files, "--txn"), engine.database
    chxa(*load, f"{name}-plain", "--prepare-only")
    assert client.get(f"{name}-plain").ok()["parts"] == 4
    assert "without --compact" in chxa(*load, f"{name}-plain", "--compact", exit=5).err
    client.rollback(f"{name}-plain").ok()

    chxa(*load, name, "--compact", "--prepare-only")
    assert client.get(name).ok()["parts"] == 2
    assert "in one step" in chxa("show", name).out
    for _ in range(2):
        chxa(*load, name, "--compact")
        assert held(engine, table) == {**old(1), (1, 1): 6, (2, 1): 6}
