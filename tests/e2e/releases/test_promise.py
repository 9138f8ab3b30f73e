# SPDX-License-Identifier: Apache-2.0
"""Some drawn workloads (fixtures/promise.py). The tier `upgrade` runs 1000."""

import pytest

from promise import fixture_trial  # noqa: F401


@pytest.mark.slow
def test_drawn_workloads(trial):
    """Today's build refuses none of these but for a known reason, so no release is built."""
    trial.keeps([*range(19), *range(20, 37)])
