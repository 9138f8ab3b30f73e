# SPDX-License-Identifier: Apache-2.0
"""1000 drawn workloads (e2e/fixtures/promise.py), or others:

CHXA_SEEDS=200-299,417 tests/run tests/upgrade/test_promise_seeds.py
"""

from promise import fixture_trial, with_seeds  # noqa: F401


@with_seeds("0-999")
def test_drawn_workloads(trial, seeds):
    trial.keeps(seeds)
