# SPDX-License-Identifier: Apache-2.0
"""500 drawn jobs (e2e/fixtures/drawn_jobs.py), or others:

CHXA_SEEDS=200-299,417 tests/run tests/upgrade/test_job_seeds.py
"""

from drawn_jobs import LAX_RELEASE, Jobs
from promise import fixture_trial, with_seeds  # noqa: F401


@with_seeds("0-499")
def test_drawn_jobs(trial, seeds):
    Jobs(trial).hold(seeds, LAX_RELEASE)
