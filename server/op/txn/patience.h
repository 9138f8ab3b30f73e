/* SPDX-License-Identifier: Apache-2.0
 *
 * How long a client waits for its commit, and whether it still does.
 *
 * A REST client gets 202 after wait_ms, and asks again. A client in SQL would get an error then, and
 * its job would fail while the commit goes on. So it waits longer, as it does for a direct DELETE.
 */
#ifndef CHXA_OP_TXN_PATIENCE_H
#define CHXA_OP_TXN_PATIENCE_H

#include "op/txn/waiters.h"

/* True if the request is a commit in SQL that waits on, although its wait_ms is over. */
bool patience_lasts(const struct waiter *waiter);
/* Ends the wait of a statement whose client has hung up. False: there is none. */
bool patience_end_deserted(const struct txn *txn);

/* A client that polls may be silent for so long. */
#define PATIENCE_SILENT_MS 10000

/* Returns the wall clock, but later than at the last call, so that this node's requests have an order.
 * Only a clock that is set back by over a minute breaks that. */
int64_t patience_now_ms(struct coord *coord);
/* Notes that the request is about to be answered with "still running". */
void patience_note_pending(const struct waiter *waiter);
/* True if a client is connected and waits for the commit, or has lately polled, later than after_ms. */
bool patience_is_awaited(const struct txn *txn, int64_t after_ms);

#endif
