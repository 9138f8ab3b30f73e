# SPDX-License-Identifier: Apache-2.0
"""chxa load --delete: resumed loads, replays and refusals."""

import pytest

from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from reloading import BAD, OLD, cents  # noqa: F401
from tool import Tool

DAY = ("--delete", "tenant = 7 AND day = '2026-12-25'")


@pytest.fixture
def load(engine, ida, node):
    def run(amounts, *words, exit=0):
        rows = "".join(f"7,2026-12-25,{amount}\n" for amount in amounts).encode()
        command = ("load", "-t", f"{engine.database}.orders", "--format", "CSV", *words)
        return Tool(node.url)(*command, input=rows, exit=exit, CHXA_USER=ida.name)

    return run


def test_a_named_load_deletes_once(load, cents):
    def others_are_refused():
        for other in ((), ("--delete", "1")):
            assert "was begun with" in load([10], *other, "--txn", "first", exit=5).err

    assert "still open" in load([10, BAD], *DAY, "--txn", "first", exit=1).err
    others_are_refused()
    load([10], *DAY, "--txn", "first", "--prepare-only")
    others_are_refused()
    assert cents() == OLD
    load([10], *DAY, "--txn", "first")
    assert cents() == [1, 2, 10]
    load([20], *DAY)
    assert "nothing was loaded again" in load([10], *DAY, "--txn", "first").out
    others_are_refused()
    load([30], "--txn", "append", "--prepare-only")
    assert "without --delete" in load([30], *DAY, "--txn", "append", exit=5).err
    assert cents() == [1, 2, 20]


@pytest.mark.slow
def test_refusals_and_a_load_without_rows(load, cents):
    two_databases = ("--setting", "database=a", "--setting", "database=b")
    for wrong in (("--delete", "1"), ("--overwrite", "all"), ("-t", "other"), two_databases):
        load([10], *DAY, *wrong, exit=2)
    load([10], "--delete", " ", exit=2)
    for condition, words in (("nothing = 1", "nothing"), ("rand() % 2", "determin"), ("0; SELECT 1", "end of")):
        assert words in load([10], "--delete", condition, exit=1).err
    assert "session_timezone" in load([10], *DAY, "--setting", "session_timezone=Asia/Tokyo", exit=1).err
    load([10], *DAY, "--dry-run")
    assert cents() == OLD
    assert "only deletes" in load([], "--delete", "cents = {n:UInt8}", "--setting", "param_n=3").err
    assert cents() == [1, 2, 4]


@pytest.mark.slow
def test_with_a_select(engine, ida, node, cents):
    query = f"INSERT INTO {engine.database}.orders SELECT 7, '2026-12-25', 10"
    for _ in range(2):
        Tool(node.url)("load", "--query", query, *DAY, "--txn", "select", CHXA_USER=ida.name)
        assert cents() == [1, 2, 10]
