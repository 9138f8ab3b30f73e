# SPDX-License-Identifier: Apache-2.0
"""On a full disk, the ATTACH of 18.16 leaves an empty columns.txt. Processes die before chxad has restored it."""

import re
from pathlib import Path

import pytest

import servers
from full_disk import Disk
from life import Life
from rest import until
from tables import Engine

PLAIN, REPLICATED = "MergeTree", "ReplicatedMergeTree('/cut/{}', 'r')"


@pytest.fixture
def full(home, lab, kind):
    """A prepared transaction with one row, on a disk that has just filled up."""
    server = servers.ClickHouse18(home / "clickhouse", lab.zookeeper)
    disk = Disk(home / "full", server)
    engine = Engine(server.start(), "db_cut")
    engine.create()
    table = engine.make("t", "k UInt64", f"ENGINE = {kind.format(home.name)} ORDER BY k")
    life = Life(home / "chxad", f"sqlite:{home}/chxa.db", engine)
    life.client.prepared("a", table, b"1\n")
    disk.fill(server.folder / "data")
    yield engine, disk, life, table
    life.server.kill()
    server.kill()


def die_at(life, place):
    life.arm(place)
    with pytest.raises(OSError):
        life.client.commit("a")
    life.dead()


def restart_both(engine, disk, life):
    engine.server.kill()
    disk.free()
    engine.server.start()
    life.start()


def assert_row_outlasts_a_restart(engine, life, table):
    until(lambda: life.client.commit("a").status == 200, lambda: life.client.get("a"))
    engine.server.stop()
    engine.server.start()
    assert engine.value(f"SELECT k FROM {table}") == "1"


@pytest.mark.sample(3)
@pytest.mark.parametrize("kind", [PLAIN, REPLICATED], ids=["plain", "replicated"])
@pytest.mark.parametrize("place", ["attach:after", "sync:before", "sync:sent", "sync:after"])
def test_chxad_is_killed(full, place):
    engine, disk, life, table = full
    die_at(life, f"commit.{place}")
    disk.free()
    life.start()
    assert_row_outlasts_a_restart(engine, life, table)


@pytest.mark.parametrize("kind", [PLAIN])
def test_chxad_is_killed_between_the_link_and_the_rename(full):
    engine, disk, life, table = full
    die_at(life, "commit.sync:before")
    [cut] = engine.server.folder.glob("data/**/db_cut/t/all_*/columns.txt")
    [staged] = engine.server.folder.glob("data/chxa/t-a/*/columns.txt")
    assert cut.read_bytes() == b""
    cut.with_name("columns.txt.tmp").hardlink_to(staged)
    disk.free()
    life.start()
    assert_row_outlasts_a_restart(engine, life, table)


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("kind", "place"), [(PLAIN, "after"), (REPLICATED, "before"), (REPLICATED, "after")], ids=lambda text: text[:10]
)
def test_clickhouse_is_killed_too(full, place):
    engine, disk, life, table = full
    die_at(life, f"commit.sync:{place}")
    restart_both(engine, disk, life)
    assert_row_outlasts_a_restart(engine, life, table)


@pytest.mark.parametrize("kind", [PLAIN])
def test_a_plain_table_loses_the_part_before_the_repair(full):
    """A DROP PARTITION would leave the same, so the operator decides. The rows are still staged."""
    engine, disk, life, table = full
    die_at(life, "commit.sync:before")
    restart_both(engine, disk, life)
    advice = r"^hazard: .* to the file (\S+journal)\..* add '(back \d+ ;)': the rows are still staged"
    found = until(lambda: re.search(advice, life.client.get("a").ok()["reason"] or ""), lambda: life.client.get("a"))
    assert engine.count(table) == 0
    with Path(found[1]).open("a") as journal:
        print(found[2], file=journal)
    assert_row_outlasts_a_restart(engine, life, table)
