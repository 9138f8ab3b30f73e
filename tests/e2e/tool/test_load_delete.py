# SPDX-License-Identifier: Apache-2.0
"""chxa load --delete: resumed loads, replays, views and refusals."""

import re
import subprocess

import pytest

import servers
from granted import ida  # noqa: F401
from inbox_users import engine  # noqa: F401
from reloading import BAD, COLUMNS, OLD, cents, examples  # noqa: F401
from tool import Tool

DAY = ("--delete", "tenant = 7 AND day = '2026-12-25'")


@pytest.fixture
def load(engine, ida, node):
    def run(amounts, *words, exit=0):
        rows = "".join(f"7,2026-12-25,{amount}\n" for amount in amounts).encode()
        command = ("load", "-t", f"{engine.database}.orders", "--format", "CSV", *words)
        return Tool(node.url)(*command, input=rows, exit=exit, CHXA_USER=ida.name)

    return run


def test_a_named_load_starts_over_if_others_have_changed_its_day(engine, load, cents):
    load([10], *DAY, "--txn", "first", "--prepare-only")
    engine.query(f"INSERT INTO {engine.table('orders')} VALUES (7, '2026-12-25', 5)")
    assert "the same command starts over" in load([10], *DAY, "--txn", "first", exit=5).err
    assert cents() == [*OLD, 5]
    load([10], *DAY, "--txn", "first")
    assert cents() == [1, 2, 10]


@pytest.mark.slow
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
    load([], "--delete", "cents = {n:UInt8}", "--setting", "param_n=3", "--min-rows", 0)
    assert cents() == [1, 2, 4]


@pytest.mark.slow
def test_with_a_select(engine, ida, node, cents):
    query = f"INSERT INTO {engine.database}.orders SELECT 7, '2026-12-25', 10"
    for _ in range(2):
        Tool(node.url)("load", "--query", query, *DAY, "--txn", "select", CHXA_USER=ida.name)
        assert cents() == [1, 2, 10]


def add_view(engine, name, day="day", source="orders"):
    """Makes a table of daily sums, and its view. Returns a function that reads the total."""
    kind = f"ENGINE = SummingMergeTree ORDER BY (tenant, {day})"
    table = engine.make(name, f"tenant UInt8, {day} Date, cents Int64", kind)
    select = f"SELECT tenant, day AS {day}, cents FROM {engine.table(source)}"
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table(name + '_mv')} TO {table} AS {select}")
    return lambda: int(engine.rows(f"SELECT sum(cents) FROM {table}")[0][0])


@pytest.mark.slow
def test_each_table_of_a_view_needs_an_option(engine, ida, node, load, cents, tmp_path):
    daily, sales = add_view(engine, "daily"), add_view(engine, "sales", "sold_on", source="daily")
    db = engine.database
    one = ("--delete-from", f"{db}.daily")
    refusal = load([10], *DAY, "--txn", "day", exit=1).err
    for words in (f"{db}.daily", f"{db}.sales", "--delete-from", "--views-apply", "--views-skip"):
        assert words in refusal
    refusal = load([10], *DAY, *one, "--txn", "day", "--prepare-only", exit=1).err
    assert f"{db}.sales" in refusal and f"{db}.daily" not in refusal
    assert "TARGET_HAS_VIEWS" in load([10], *DAY, "--json", exit=1).out
    assert f"--delete-from {db}.sales" in load([10], *DAY, "--delete-from", f"{db}.sales", exit=1).err
    assert (cents(), daily(), sales()) == (OLD, 0, 0)

    (tmp_path / "day.csv").write_text("7,2026-12-25,10\n")
    environment = {**Tool(node.url).environment, "CHXA_USER": ida.name, "PATH": f"{servers.BUILD}:/usr/bin:/bin"}
    for _ in range(2):
        subprocess.run(["sh", "-c", examples(engine, "A script")[1]], cwd=tmp_path, env=environment, check=True)
        assert (cents(), daily(), sales()) == ([1, 2, 10], 10, 10)
    load([20], *DAY, *one, "--views-apply", "--txn", "day")
    assert (cents(), daily(), sales()) == ([1, 2, 20], 20, 30)
    load([40], *DAY, "--views-skip")
    assert (cents(), daily(), sales()) == ([1, 2, 40], 20, 30)
    assert f"{db}.sales" in load([], *DAY, *one, "--min-rows", 0, exit=1).err  # although it gets no rows
    load([], *DAY, *one, "--min-rows", 0, "--views-apply")
    assert (cents(), daily(), sales()) == ([1, 2], 0, 30)


@pytest.mark.slow
def test_delete_from_in_a_resumed_load(engine, load, cents):
    daily, table = add_view(engine, "daily"), f"`{engine.database}`.`daily`"
    one = ("--delete-from", table)
    load([10], *one, exit=2)
    for wrong in ("", f"{table} WHERE ", f"{table} day = 1", "`open"):
        load([10], *DAY, "--delete-from", wrong, exit=2)
    for amounts, status in (([10, BAD], 1), ([10], 0)):
        load(amounts, *DAY, *one, "--txn", "first", exit=status)
        for other in ((), one * 2, ("--delete-from", f"{table} where 1")):
            assert "was begun with" in load([10], *DAY, *other, "--txn", "first", exit=5).err
    load([20], "--delete", f"tenant = 7 AND day = (SELECT max(day) FROM {engine.table('orders')})", *one)
    assert "nothing was loaded again" in load([10], *DAY, *one, "--txn", "first").out
    assert (cents(), daily()) == ([1, 2, 20], 20)


@pytest.mark.slow
def test_an_inner_table_behind_a_null_table(engine, load, cents):
    relay, view = engine.make("relay", COLUMNS, "ENGINE = Null"), engine.table("kept")
    orders = engine.table("orders")
    engine.query(f"CREATE MATERIALIZED VIEW {engine.table('relay_mv')} TO {relay} AS SELECT * FROM {orders}")
    engine.query(f"CREATE MATERIALIZED VIEW {view} ENGINE = MergeTree ORDER BY day AS SELECT * FROM {relay}")
    (inner,) = re.findall(r"views: (\S+)\. ", load([10], *DAY, exit=1).err)
    assert ".inner" in inner
    load([10], *DAY, "--delete-from", view, exit=1)
    for _ in range(2):
        load([10], *DAY, "--delete-from", inner)
        assert (cents(), engine.count(view)) == ([1, 2, 10], 1)
