# SPDX-License-Identifier: Apache-2.0
"""Drawn jobs (fixtures/drawn_jobs.py) that have each pair of choices. The tier `upgrade` runs 3000."""

import pytest

from drawn_jobs import CI_SEEDS
from drawn_runs import fixture_jobs  # noqa: F401


@pytest.mark.sanitized
@pytest.mark.parametrize("half", [0, 1])
def test_drawn_jobs(jobs, half):
    jobs.hold([int(seed) for seed in CI_SEEDS.read_text().split()[half::2]])
