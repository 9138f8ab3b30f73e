# SPDX-License-Identifier: Apache-2.0
"""client/python with the oldest and the newest clickhouse-connect that its page names."""
import os
import re
import subprocess

import pytest

from clients import CLIENTS, oldest_python, pytest_on
from python_package import PACKAGE, library
from servers import ROOT

FILES = (*(f"test_python{subject}.py" for subject in ("", "_aio", "_jobs", "_workers", "_queries")), __file__)
CHOSEN = os.environ.get("CHXA_CLICKHOUSE_CONNECT")


def pinned(end=None):
    folder = f"python_package_{end}" if end else "python_package"
    return re.search(r"clickhouse-connect==(\S+)", (CLIENTS / folder / "requirements.txt").read_text())[1]


def test_the_stated_range_is_the_tested_one():
    assert f"clickhouse-connect {pinned('oldest')} to {pinned()}" in (PACKAGE / "README.md").read_text()
    assert f'"clickhouse-connect>={pinned("oldest").removesuffix(".0")},' in (PACKAGE / "pyproject.toml").read_text()
    assert library("clickhouse_connect.common").version() == pinned(CHOSEN)


@pytest.mark.slow
def test_all_works_with_the_oldest():
    """On the oldest Python, because that clickhouse-connect has no build for the newest one."""
    folder = ROOT / "tests" / "e2e"
    options = ["-p", "no:cacheprovider", "-c", folder / "pytest.ini", "--rootdir", folder.parent]
    options += ["-k", "not test_all_works_with_the_oldest"]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    done = subprocess.run(
        [pytest_on(oldest_python()), "-B", "-m", "pytest", *options, *(folder / "python" / name for name in FILES)],
        env={**environment, "CHXA_CLICKHOUSE_CONNECT": "oldest"},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout[-6000:] + done.stderr[-2000:]
