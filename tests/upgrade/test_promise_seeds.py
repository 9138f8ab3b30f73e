# SPDX-License-Identifier: Apache-2.0
"""1000 drawn workloads (e2e/fixtures/promise.py), or others:

CHXA_SEEDS=200-299,417 tests/run tests/upgrade/test_promise_seeds.py
"""

import os

import pytest

from promise import fixture_trial  # noqa: F401

RANGES = [text.split("-") for text in os.environ.get("CHXA_SEEDS", "0-999").split(",")]
SEEDS = [seed for ends in RANGES for seed in range(int(ends[0]), int(ends[-1]) + 1)]
GROUPS = [SEEDS[at : at + 100] for at in range(0, len(SEEDS), 100)]


@pytest.mark.parametrize("seeds", GROUPS, ids=lambda seeds: f"{seeds[0]}-{seeds[-1]}")
def test_drawn_workloads(trial, seeds):
    trial.keeps(seeds)
