/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a login could write in the transaction that it prepares, ends or forgets. The name of
 * the transaction's user does not show that: a second password may be a token with fewer grants.
 *
 * A login that has written into one of the tables at this node passes without a request. ClickHouse is
 * asked about any other, unless nothing suggests a token.
 *
 * A user's only password passes even without the grants, because it is the one that has written. Its
 * grants may have been revoked since, or be those of some columns, or of a role that the write chose.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_NODE_MAY_END_H
#define CHXA_OP_NODE_MAY_END_H

#include "op/txn/waiters.h"

/* Returns false if the waiter may be served. Otherwise it has left its queue: it comes back when
 * ClickHouse has allowed it, or gets an error. access_owns must have passed it. */
bool may_end_asks(struct waiter *waiter);

#endif
