# SPDX-License-Identifier: Apache-2.0
"""clickhouse-go reads as a user with readonly = 1, under each setting against stray INSERTs."""

import shutil
import subprocess

import pytest

from clients import CLIENTS
from dashboards import check_driver, engine, node  # noqa: F401
from go_compiler import GO

pytestmark = pytest.mark.only_in("tools")


def test_a_dashboard(engine, node, tmp_path):
    for name in ("go/go.mod", "reader/main.go"):
        shutil.copy(CLIENTS / name, tmp_path)
    subprocess.run([*GO, "build", "-mod=mod", "-buildvcs=false", "-o", "reader"], cwd=tmp_path, check=True)
    check_driver([tmp_path / "reader"], engine, node)
