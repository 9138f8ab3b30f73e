# SPDX-License-Identifier: Apache-2.0
"""Runs the program that uses chxa-jdbc."""

import pytest

import servers
from conftest import OLDEST, compile_programs, sources_in


@pytest.fixture(scope="session")
def jdbc(jars, flink):
    trouble = servers.ROOT / "tests" / "java" / "flink" / "Trouble.java"
    return compile_programs("jdbc", f"{jars['jdbc']}:{jars['core']}:{flink(OLDEST)}", *sources_in("jdbc"), trouble)
