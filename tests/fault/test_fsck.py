# SPDX-License-Identifier: Apache-2.0
"""fsck beside commits: what is on its way is no finding."""
import concurrent.futures

import pytest

from life import Life
from rest import until


@pytest.fixture
def life(engine, store, home):
    life = Life(home, store, engine)
    yield life
    life.stop()


def begun(life, engine):
    table = engine.make("t", "a UInt64", "ENGINE = MergeTree ORDER BY a")
    life.client.written("a", f"INSERT INTO {table} FORMAT CSV", b"1\n")


def findings(life):
    return life.client.request("GET", "/v1/fsck").ok()["findings"]


@pytest.mark.parametrize("engine_name", ["26.12"])
@pytest.mark.parametrize(
    "fault",
    [
        "commit.clear:before:delay=1500",  # the folder is there all the time
        "commit.clear:before:delay=400,fsck.judge:before:delay=1000",  # it was there when fsck looked
    ],
)
def test_a_commit_that_clears_up(life, engine, fault):
    """The folder of a committed transaction is removed behind its record."""
    begun(life, engine)
    life.arm(fault)
    life.client.commit("a", wait_ms=0)
    until(lambda: life.client.get("a").ok()["state"] == "Committed", seconds=60, pause=0.01)
    assert findings(life) == []
    assert life.fired()


@pytest.mark.parametrize("engine_name", ["26.12"])
def test_a_commit_that_began_meanwhile(life, engine):
    """Its parts stand in detached/ when fsck looks, and the store did not know it when fsck asked."""
    life.arm("fsck.tables:before:delay=1000,commit.send:before:delay=600000")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        told = pool.submit(findings, life)
        until(lambda: "fsck.tables:before" in life.visits(), seconds=60, pause=0.01)
        begun(life, engine)
        life.client.commit("a", wait_ms=0).ok(202)
        assert told.result() == []
    assert "commit.send:after" not in life.visits()
    life.server.kill()
