# SPDX-License-Identifier: Apache-2.0
"""chxad dies after an ATTACH, and ClickHouse moves the parts to another disk before it is back."""

import pytest

from evidence import empty, insert_and_merge, restart
from half_committed import DEFINITION, Half
from rest import until
from tables import Engine
from tiered_tables import Tiered

pytestmark = pytest.mark.parametrize("store_name", ["sqlite"])
MONTHS = (202401, 202402, 202403)


@pytest.fixture(scope="module")
def server(folder):
    server = Tiered(folder / "moving").start()
    yield server
    server.kill()


@pytest.fixture
def engine(server):
    engine = Engine(server, "moving")
    engine.create()
    yield engine
    engine.drop()
    engine.clean_staged()


def half_done(engine, store, home, policy, fault="commit.attach:after"):
    return Half(engine, store, home, f"{DEFINITION} SETTINGS storage_policy = '{policy}'", fault)


def move(half, disk):
    for month in MONTHS:
        half.engine.query(f"ALTER TABLE {half.table} MOVE PARTITION {month} TO DISK '{disk}'")
    until(lambda: not list(half.engine.paths(half.name)[0].glob("2024*")), "the originals are removed", seconds=60)


@pytest.mark.parametrize(
    ("policy", "disk", "then"),
    [
        ("tiered", "cold", "reboot"),
        pytest.param("tiered", "cold", "nothing", marks=pytest.mark.slow),
        pytest.param("tiered", "cold", "merge", marks=pytest.mark.slow),
        pytest.param("three", "first", "nothing", marks=pytest.mark.slow),
    ],
)
def test_they_are_found(engine, store, home, policy, disk, then):
    half = half_done(engine, store, home, policy)
    move(half, disk)
    if then == "merge":
        insert_and_merge(half)
    if then == "reboot":
        restart(half, machine=True)
    half.start()
    half.ends_well()


@pytest.mark.slow
def test_a_volume_that_was_added_meanwhile(engine, store, home):
    """These parts have no mark, so the equal ones may be somebody else's. They are not sent again."""
    half = half_done(engine, store, home, "hot")
    engine.query(f"ALTER TABLE {half.table} MODIFY SETTING storage_policy = 'tiered'")
    move(half, "cold")
    restart(half, machine=True)
    half.start()
    assert "no longer known" in half.life.client.commit(half.xid).fails("BLOCKED").error["message"]
    assert engine.count(half.table) == 20
    half.life.stop()


@pytest.mark.slow
def test_clones_that_a_power_cut_took_are_sent_again(engine, store, home):
    half = half_done(engine, store, home, "tiered", "commit.send:after")
    empty(engine.paths(half.name)[0] / "detached")
    restart(half, machine=True)
    half.start()
    half.ends_well()
