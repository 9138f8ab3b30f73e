/* SPDX-License-Identifier: Apache-2.0
 *
 * write/ stages rows. coord.h has what a client calls, and write.c the table of steps.
 */
#ifndef CHXA_OP_WRITE_WRITE_H
#define CHXA_OP_WRITE_WRITE_H

#include "op/txn/txn.h"

/* How the query id of each write begins: see coord_query_id. */
#define COORD_WRITE_IDS "chxa:write:"

/* Cancels every write of the transaction (a rollback does not wait for bodies). */
void write_cancel_all(struct txn *txn);
/* Cancels every running write, for a prepare that lists its writes. The listed ones were answered,
 * so they do not run. */
void write_cancel_unlisted(struct txn *txn);
/* Fails the running writes because the sink has a newer epoch. */
void write_fence_all(struct txn *txn);

void write_open(struct coord *coord);
/* Renews what writes know about the readers of scratch tables, if that is due. */
void write_sweep(struct coord *coord, uint64_t now_ms);
void write_txn_new(struct txn *txn);
void write_txn_free(struct txn *txn);

#endif
