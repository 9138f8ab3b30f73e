/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes a transaction's record in the store, and then in memory.
 */
#ifndef CHXA_OP_TXN_TXN_STORE_H
#define CHXA_OP_TXN_TXN_STORE_H

#include "op/txn/txn.h"

/* Sets the record's ended_by and ended_from; NULL: the node decided. */
void record_ender(struct chxa_record *record, const struct access_caller *caller);

/* Sets changed_ms to now, but never back. A client that saw the later time could otherwise wrongly
 * conclude that history_starts_ms covers the transaction. */
void txn_stamp(struct chxa_record *record);

/*
 * Stores the record in `state`, with a new op id, owner URL, epoch and time. On success, updates
 * memory too. The change that ends Initialized also stores txn->encoded. The sink fences every
 * change from Initialized, except to Aborting. done gets a code as in store_settle.h:
 *   CONFLICT  Someone else changed or removed the record. If op is txn->op, memory now has the
 *             store's record, and all pointers into the old one are invalid. Otherwise the
 *             transaction is marked stale.
 *   UNKNOWN   The transaction is marked stale. Retrying is safe: the version check applies the
 *             change only once.
 */
typedef void txn_stored_cb(struct op *op, int code);
void txn_store_state(struct op *op, enum chxa_state state, struct chxa_reason reason, bool blocked,
                     txn_stored_cb *done);
/* The same, but `amend` changes further fields first, such as given_reason, discarding, heuristic
 * or discarded. */
typedef void txn_amend(struct op *op, struct chxa_record *record);
void txn_store_amended(struct op *op, enum chxa_state state, struct chxa_reason reason,
                       bool blocked, txn_amend *amend, txn_stored_cb *done);

#endif
