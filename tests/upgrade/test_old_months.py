# SPDX-License-Identifier: Apache-2.0
"""Before 0.5.0, chxa load sent the names of months unchanged. A repeat of such a load is refused, and doubles none."""

import subprocess

import pytest

import released
from loading import Loader


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("revision", ["b05027a", released.REVISIONS[-1]])
def test_a_load_with_names_of_months(revision, engine, node, tmp_path):
    loader = Loader(engine, node, tmp_path, "t", "id UInt8, at DateTime")
    options = ("--txn", "x", "--setting", "date_time_input_format=best_effort")
    rows = "id,at\n1,25 Mar 2026 10:05\n"
    program = released.checkout(revision) / "build" / "chxa"
    command = [program, *loader.words, *options, "--prepare-only", loader.file("a.csv", rows)]
    subprocess.run(command, env=loader.tool.environment, check=True)
    assert "differs from" in loader.run("a.csv", rows.replace("25", "26"), options, 5).err
    if revision == "b05027a":
        assert "do not load them again" in loader.run("a.csv", rows, options, 5).err
        loader.tool("commit", "x")
    else:
        loader.run("a.csv", rows, options, 0)
    loader.run("a.csv", rows, options, 5 if revision == "b05027a" else 0)
    assert loader.take_rows() == [[1, "2026-03-25 10:05:00"]]
