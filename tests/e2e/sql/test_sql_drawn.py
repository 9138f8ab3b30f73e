# SPDX-License-Identifier: Apache-2.0
"""Drawn jobs (fixtures/drawn_jobs.py) that have each pair of choices. The tier `upgrade` runs 3000."""

import itertools

import pytest

from drawn_jobs import CI_SEEDS, HIDING, Drawn
from drawn_runs import fixture_jobs  # noqa: F401


@pytest.mark.sanitized
@pytest.mark.parametrize("half", [0, 1])
def test_drawn_jobs(jobs, half):
    jobs.hold([int(seed) for seed in CI_SEEDS.read_text().split()[half::2]])


@pytest.mark.sanitized
def test_drawn_repeats(jobs):
    """A repeat counts only after several choices, so those seeds may have none."""

    def first_seeds(has_repeat):
        drawn = (job for job in map(Drawn, itertools.count()) if not HIDING & job.made.items())
        return [job.seed for job in itertools.islice(filter(has_repeat, drawn), 6)]

    within = first_seeds(lambda job: any(one.deduplicates and "replicated" in one.text for one in job.twin))
    for seeds in within, first_seeds(lambda job: job.runs_again):
        jobs.outcomes.clear()
        jobs.hold(seeds)
        assert jobs.outcomes["equal"]
