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

#endif
