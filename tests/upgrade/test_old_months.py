# SPDX-License-Identifier: Apache-2.0
"""Earlier releases of chxa load sent the names of months as they are. Today's resumes their loads all the same."""

import subprocess

import pytest

import released
from loading import Loader


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("revision", released.REVISIONS[released.REVISIONS.index("78173cc") :])
def test_a_load_with_names_of_months(revision, engine, node, tmp_path):
    loader = Loader(engine, node, tmp_path, "t", "id UInt8, at DateTime")
    options = ("--txn", "x", "--setting", "date_time_input_format=best_effort")
    rows = "id,at\n1,25 Mar 2026 10:05\n"
    program = released.checkout(revision) / "build" / "chxa"
    command = [program, *loader.words, *options, "--prepare-only", loader.file("a.csv", rows)]
    subprocess.run(command, env=loader.tool.environment, check=True)
    assert "differs from" in loader.run("a.csv", rows.replace("25", "26"), options, 5).err
    loader.run("a.csv", rows, options, 0)
    assert engine.count(loader.table) == 1
    loader.loads("a.csv", rows, [[1, "2026-03-25 10:05:00"]], *options)
