# SPDX-License-Identifier: Apache-2.0
"""3000 drawn jobs (e2e/fixtures/drawn_jobs.py), or others:

CHXA_SEEDS=600-699,817 tests/run tests/upgrade/test_job_seeds.py
"""

import pytest

import released
from drawn_jobs import OnReplicatedShards, first_seeds
from drawn_runs import fixture_jobs  # noqa: F401
from promise import with_seeds


@with_seeds("0-2999")
def test_drawn_jobs(jobs, seeds):
    jobs.hold(seeds)
    if seeds[0] < 500:
        jobs.hold_against(released.kind(released.REVISIONS[-1]))


@pytest.mark.parametrize("jobs", [OnReplicatedShards], indirect=True)
def test_drawn_repeats_on_shards(jobs):
    jobs.hold(first_seeds(OnReplicatedShards, lambda job: job.repeats_on_shards, 45))
    assert jobs.outcomes["equal"]
    jobs.outcomes.clear()
    jobs.hold(first_seeds(OnReplicatedShards, lambda job: job.runs_again, 45))
    assert jobs.outcomes["equal"]
