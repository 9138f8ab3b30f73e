# SPDX-License-Identifier: Apache-2.0
"""Samples of test_crash.py's stories, on a store with the habits of ClickHouse Keeper (tests/lib/like_keeper.py)."""

import pytest

import like_keeper
from crash_matrix import sample_of, tell_all, visited_by
from crash_stories import SAMPLE, OneNode


@pytest.fixture
def keeper(lab):
    keeper = like_keeper.LikeKeeper(lab.zookeeper)
    yield keeper
    keeper.close()


@pytest.fixture
def world(engine, keeper, home):
    world = OneNode(engine, home, lambda folder: f"zookeeper:{keeper.address}/keeper-{folder.name}", "MergeTree")
    yield world
    world.end_life()
    world.zookeeper.stop()
    world.zookeeper.close()


@pytest.mark.slow
@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize("story", ["commit", "rollback", "sink", "recover", "half"])
def test_sample(world, keeper, engine_name, story):
    faults = sample_of(visited_by(world, story, (engine_name, "keeper")), SAMPLE[story])
    keeper.chances = like_keeper.ALL
    tell_all(world, story, faults)
    assert keeper.seen["overtaken"] and keeper.seen["answered twice"], keeper.seen
