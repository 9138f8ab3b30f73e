/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps an old, prepared run from replacing a later one, whoever asks for its commit. The model is
 * tests/model/overtaken.pml.
 *
 * A prepared run is *overtaken* once a run that began after its last write is decided, and both replace
 * the same rows. It is then blocked until it is rolled back, or until an operator says that it is to replace
 * the later one. That needs no request for its commit, so whoever finds it is told to roll it back.
 *
 *   - At its own node, the later run waits until the old one's record says so. A branch does that too, and
 *     counts as begun with its first write. So on shards, a run may overtake one that it overlaps.
 *   - Of other nodes' runs it learns from the removals (removals.h): before its decision, and while it is idle.
 *
 * A DELETE statement clashes only with the same condition at its own node. Otherwise only its rows can
 * tell, and its commit looks at those (delete/added_rows.h).
 */
#ifndef CHXA_OP_COMMIT_ORDER_OVERTAKEN_H
#define CHXA_OP_COMMIT_ORDER_OVERTAKEN_H

#include "op/commit/commit_private.h"

/* Learns from its record whether a run whose commit starts is overtaken. */
void overtaken_resume(struct txn *txn);
/* Learns it from the store's removals. */
void overtaken_take_removals(struct txn *txn, const char *removals);
/* Returns true, and blocks the commit, if it is overtaken. */
[[nodiscard]] bool overtaken_ends_step(struct commit *commit);
/* Blocks this node's runs that `txn` is about to overtake. Returns true, and says why, until their
 * records say so. */
bool overtaken_must_wait(struct txn *txn);
/* Reads the removals now and then, while a prepared run is idle. */
void overtaken_sweep(struct coord *coord);

#endif
