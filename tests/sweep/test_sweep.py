# SPDX-License-Identifier: Apache-2.0
"""Every entry of ClickHouse's catalogues, in pieces of a minute or so. CHXA_SWEEP_ONLY=PATTERN chooses entries."""
import os
import re
import zlib

import pytest

import servers
import versions
from rig import rig  # noqa: F401
from sweeps import SWEEPS, Choice
from verdicts import Tally

PIECES = {"types": 2, "states": 4, "formats": 1, "callers": 4, "accounts": 4, "tables": 2}
ONLY = os.environ.get("CHXA_SWEEP_ONLY")
RESULTS = servers.BUILD / "logs" / "sweep"


def pieces(count):
    """Chosen entries have a name of their own, so that a later run does not take them for a whole piece."""
    return [f"only{zlib.crc32(ONLY.encode())}"] if ONLY else range(count)


@pytest.mark.parametrize(
    ("version", "kind", "piece"),
    [(versions.CHOSEN, kind, piece) for kind, count in PIECES.items() for piece in pieces(count)],
)
def test_sweep(rig, version, kind, piece):
    choice = Choice(re.compile(ONLY).fullmatch) if ONLY else Choice(bool, piece, PIECES[kind])
    tally = Tally(kind)
    try:
        SWEEPS[kind](rig, tally, choice)
    finally:
        tally.save(RESULTS / ("only" if ONLY else version) / f"{kind}-{piece}.tsv")
    if ONLY and not tally.lines:
        pytest.skip("no entry of this catalogue was chosen")
    tally.check()
