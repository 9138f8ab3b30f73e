# SPDX-License-Identifier: Apache-2.0
"""For the stories in which a lossless ALTER follows the decision."""

import itertools

# The faults of the conversion's write and prepare are those of any other.
ALTERED_STEPS = ("convert.", "commit.")

_serial = itertools.count(1)


def alter_after_decision(life, xid, fault, query, tables):
    """Kills the node when it has decided, gives the column s another type and default, and arms the fault."""
    life.dies_in("commit.decide:after", lambda c: c.commit(xid))
    number = next(_serial)
    for table in tables:
        kind = "LowCardinality(String)" if number % 2 else "String"
        query(f"ALTER TABLE {table} MODIFY COLUMN s {kind} DEFAULT '{number}'")
    life.arm(fault)
    life.start()
