# SPDX-License-Identifier: Apache-2.0
"""Drawn jobs (fixtures/drawn_jobs.py) that have each pair of choices. The tier `upgrade` runs 3000."""

import pytest

from drawn_jobs import CI_SEEDS, Drawn, first_seeds
from drawn_runs import fixture_jobs  # noqa: F401


@pytest.mark.sanitized
@pytest.mark.parametrize("half", [0, 1])
def test_drawn_jobs(jobs, half):
    jobs.hold([int(seed) for seed in CI_SEEDS.read_text().split()[half::2]])


@pytest.mark.sanitized
def test_drawn_repeats(jobs):
    within = first_seeds(Drawn, lambda job: any(one.deduplicates and "replicated" in one.text for one in job.twin), 6)
    for seeds in within, first_seeds(Drawn, lambda job: job.runs_again, 6):
        jobs.outcomes.clear()
        jobs.hold(seeds)
        assert jobs.outcomes["equal"]


@pytest.mark.sanitized
def test_drawn_reads_of_own_rows(jobs):
    jobs.hold(first_seeds(Drawn, lambda job: job.own_reads, 16))
    assert jobs.outcomes["equal"]
