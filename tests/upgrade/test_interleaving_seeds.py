# SPDX-License-Identifier: Apache-2.0
"""2100 drawn interleavings (e2e/fixtures/interleavings.py), or others. Each layout takes every third seed.

CHXA_SEEDS=600-699,817 tests/run tests/upgrade/test_interleaving_seeds.py
"""

import pytest

import released
from interleaving_runs import LAYOUTS, fixture_interleavings  # noqa: F401
from promise import with_seeds


@pytest.mark.parametrize("layout", LAYOUTS)
@with_seeds("0-2099")
def test_drawn_interleavings(interleavings, layout, seeds):
    interleavings.start_nodes().hold([seed for seed in seeds if LAYOUTS[seed % 3] == layout])


@pytest.mark.parametrize("layout", ["plain"])
def test_they_find_the_faults_of_a_release(interleavings):
    """0.9.0 archives rows twice, misses an UPDATE, deletes a later row, and lets a new view change another's rows."""
    harms = {31: "'archive'", 36: "it lacks [('t'", 16: "a later row", 55: "'latest'"}
    interleavings.reads = False
    interleavings.start_nodes(kind=released.kind("9bb90780")).run(harms)
    assert [seed for seed, harm in harms.items() if harm not in interleavings.faults.get(seed, "")] == []
