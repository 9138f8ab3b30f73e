/* SPDX-License-Identifier: Apache-2.0
 *
 * Drops writes of an open transaction whose rows are there already, with the rows of their views. Their entries
 * stay, without rows, shares or claims, and name the earlier transaction in `repeats`. So to its client, and to
 * the rest of chxad, such a write is an INSERT that had no rows.
 *
 * One line of the journal empties all of them, and only then are their parts deleted. The prepare's step "keep"
 * drops their shares.
 *
 * After a crash     recovery finds Initialized, and
 *   before "note"   the writes with their parts. The next prepare judges them again.
 *   after "note"    the empty writes, and perhaps parts that their line "link" explains.
 *
 * tests/model/claim.pml is the model.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_DEDUP_DROP_REPEATS_H
#define CHXA_OP_DEDUP_DROP_REPEATS_H

#include "op/txn/txn.h"

/* Returns why the write with this first entry cannot be dropped although it is a repeat, or NULL. */
const char *drop_repeats_obstacle(const struct txn *txn, const struct chxa_write *first);

/* After an error, the transaction has the same writes. */
typedef void drop_repeats_cb(void *arg, int code, struct error *error);
/* Call it from the transaction's prepare or commit, before anything is promised.
 * repeats: {write id: the transaction that has its rows}; it must live until the callback. */
void drop_repeats(struct txn *txn, const json_t *repeats, drop_repeats_cb *done, void *arg);

#endif
