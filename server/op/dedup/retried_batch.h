/* SPDX-License-Identifier: Apache-2.0
 *
 * Commits an implicit transaction. If the commit is refused as an exact repeat (op/txn/txn_claims.h),
 * it drops the batch and reports success, as ClickHouse does.
 *
 * After a crash, the batch's transaction is decided with its claim, or is left open without one.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_RETRIED_BATCH_H
#define CHXA_OP_DEDUP_RETRIED_BATCH_H

#include "op/dedup/dedup.h"

/* Commits, drops or refuses the batch. The INSERT must live until the callback.
 * record: from the reply to the transaction's only write.
 * The reply is that of a commit. For a repeat, it has `replay`, and a record without writes that has
 * the earlier transaction's id. */
void retried_batch_commit(struct coord *coord, const struct dedup_insert *insert,
                          const struct chxa_record *record, coord_cb *done, void *arg);

/* True if a begin has found the caller's open transaction, as an earlier process has staged it. The
 * hashes of its rows have died with that process, so nothing could tell whether they repeat others. */
bool retried_batch_lacks_hashes(const struct coord *coord, struct access_caller *caller,
                                const struct coord_reply *begun);

#endif
