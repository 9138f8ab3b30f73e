/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares a transaction's writes with those that its client says were answered. Private to
 * server/op.
 *
 * Until the prepare, only the owner's disk lists the writes. If that disk goes back in time, the
 * list is whole and shorter. The client knows better, and so does the store if the node was stopped
 * in order.
 *
 * A client that names its writes also disowns all others. The prepare drops those as it drops the
 * shares of failed writes (branch_prepare.h). The journal still lists them. So after a crash, a
 * prepare without names gets all writes, or finds that parts are missing: never some of them.
 */
#ifndef CHXA_OP_EXPECTED_WRITES_H
#define CHXA_OP_EXPECTED_WRITES_H

#include "op/txn/txn.h"
#include "op/txn/waiters.h"

/* For a prepare or commit that has not started. PARTS_LOST if the transaction does not have what
 * the request states, INVALID_REQUEST if it cannot have names. Changes nothing. */
int expected_writes_check(const struct waiter *waiter, struct error *error);

/* Marks the client's writes that are not in `names` as dropped, and forgets their shares. */
void expected_writes_drop_others(struct txn *txn, const json_t *names);

/* PARTS_LOST if the views of that graph may have seen a dropped write, in a write that stays.
 * REPEATED if it was dropped as a repeat. */
int expected_writes_check_seen(const struct txn *txn, const struct view_graph *graph,
                               struct error *error);

/* For a node that stops: notes in the store how many entries the journal has. Returns false, without
 * a callback, if there is nothing to note. */
bool expected_writes_leave(struct txn *txn, store_result_cb *done, void *arg);
/* Call it when the journal was read. Makes the transaction rollback-only if that has fewer. */
void expected_writes_resume(struct txn *txn);

#endif
