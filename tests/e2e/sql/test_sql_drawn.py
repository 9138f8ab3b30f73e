# SPDX-License-Identifier: Apache-2.0
"""Some drawn jobs (fixtures/drawn_jobs.py). The tier `upgrade` runs 500, and compares them with a release."""

from drawn_jobs import Jobs
from promise import fixture_trial  # noqa: F401


def test_drawn_jobs(trial):
    Jobs(trial).hold(range(30))
