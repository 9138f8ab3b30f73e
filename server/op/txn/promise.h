/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the promise of a 202 to a commit across a restart. Private to server/op.
 *
 * Until the decision, the store does not know of the commit, and it may be the store that the commit
 * waits for. So the request is noted in the transaction's folder before the 202 is sent, and
 * recovery sends it again. The note is taken back when the commit fails, and before a rollback gets
 * its own 202.
 */
#ifndef CHXA_OP_PROMISE_H
#define CHXA_OP_PROMISE_H

#include "op/txn/txn.h"
#include "op/txn/waiters.h"

/* Returns true if a 202 must wait until the note is written or removed, and starts that if need be.
 * Call it before a 202, and again when the waiter's timer fires. It fires as soon as the disk is
 * done, and waiter->unpromised is then set if the disk has failed. */
bool promise_is_pending(struct waiter *waiter);

/* Removes the note of a commit that has failed, so that no later process continues it. */
void promise_take_back(struct txn *txn);

/* Returns true, and retries the step later, if the note is being changed. Call it first in a step
 * that decides or blocks a commit, or removes the folder. */
[[nodiscard]] bool promise_ends_step(struct op *op);

/* Sends the commit that recovery has found in txn->request. */
void promise_resume(struct txn *txn);

#endif
