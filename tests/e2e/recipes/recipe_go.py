# SPDX-License-Identifier: Apache-2.0
"""Go's database/sql: however a load ends, the next borrower of its connection gets a transaction of its own."""

import re
import shutil
import subprocess

import pytest

from clients import CLIENTS
from go_compiler import GO
from recipes import PAGE, run, start_kitchen  # noqa: F401

pytestmark = pytest.mark.only_in("tools")


def test_loads_that_fail_in_a_pool_of_one(start_kitchen, tmp_path):
    kitchen = start_kitchen("implicit_transactions")
    kitchen.engine.make("orders", "id Int64, CONSTRAINT lucky CHECK id != 13", "ENGINE = MergeTree ORDER BY id")
    shutil.copy(CLIENTS / "go" / "go.mod", tmp_path)
    program = CLIENTS.joinpath("go_pool", "main.go").read_text() + kitchen.recipe("Go", "go")
    tmp_path.joinpath("main.go").write_text(program)
    subprocess.run([*GO, "build", "-mod=mod", "-buildvcs=false", "-o", "pool"], cwd=tmp_path, check=True)
    said = run(["./pool", kitchen.adapt(re.search(r"`(clickhouse://\S+)`", PAGE)[1])], tmp_path)
    for cause in "gave up", "lucky", "context canceled", "panicked", "outside: code: 649":
        assert cause in said, said
    assert kitchen.column("orders") == list(range(8))
