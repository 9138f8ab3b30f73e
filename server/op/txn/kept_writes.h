/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the writes of a Committed transaction for some seconds, while its client repeats them.
 *
 * A finished transaction leaves memory after each request. Without this cache, each repeated write
 * would read and decode all writes, so a load that runs again would cost the square of its files.
 *
 * Invariant: each request still reads the record from the store. The kept writes are used only if
 * that is the very version which they belong to.
 */
#ifndef CHXA_OP_TXN_KEPT_WRITES_H
#define CHXA_OP_TXN_KEPT_WRITES_H

#include "op/txn/txn.h"

/* Makes txn->places, which has the index in record.writes for each write_id. That is only a hint,
 * because the writes may change. Call it when a write is repeated. */
void kept_writes_index(struct txn *txn);
/* Takes the writes of a transaction that is about to be freed, if it is Committed and indexed. */
void kept_writes_put(struct txn *txn);
bool kept_writes_exist(struct coord *coord, const char *xid);
/* Gives the transaction this record, which lacks its writes, together with the kept ones. False:
 * none are kept for that version. Either way, they leave the cache. */
bool kept_writes_take(struct txn *txn, struct chxa_record *head);
/* Frees what is too old, or too much. */
void kept_writes_trim(struct coord *coord);

#endif
