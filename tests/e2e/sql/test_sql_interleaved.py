# SPDX-License-Identifier: Apache-2.0
"""Jobs and a direct client whose statements take turns (fixtures/interleavings.py). The tier `upgrade` runs 2100."""

import pytest

from interleaving_runs import LAYOUTS, fixture_interleavings  # noqa: F401

# Movers that overlap or race, an UPDATE, later rows, a new view, and a refused commit on the native port.
SEEDS = (0, 15, 16, 31, 35, 36, 43, 51, 55, 56)


@pytest.mark.sanitized
@pytest.mark.parametrize("layout", LAYOUTS)
def test_drawn_interleavings(interleavings):
    interleavings.start_nodes().hold(SEEDS)
    assert interleavings.outcomes["committed"]
    assert interleavings.outcomes["refused for a conflict"]
    assert interleavings.n_reads or not interleavings.reads
