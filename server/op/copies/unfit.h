/* SPDX-License-Identifier: Apache-2.0
 *
 * A node is *unfit* for a table that is missing or read-only here, while another node can write to
 * it. That concerns only clients that know other nodes, and say so in their begin (txn->fails_over).
 *
 * An unfit node rolls back their transactions that need the table, as a stand-in would after its
 * loss; one without writes may then move (move.c). It also sends their next begins elsewhere, so
 * that a job does not come back when it restarts.
 *
 * All of this is in memory. After a restart, the next write finds out again.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_COPIES_UNFIT_H
#define CHXA_OP_COPIES_UNFIT_H

#include "op/txn/txn.h"

/* Checks whether this node is unfit for a table that has failed a write or a prepare. Returns true
 * if it has ended the step, which then runs again while the nodes are asked, and fails if this one
 * is unfit. txn->unfit then asks for the rollback. The error is retryable, because that rollback is
 * not decided yet. */
[[nodiscard]] bool unfit_ends_step(struct op *op, const char *database, const char *table);

#endif
