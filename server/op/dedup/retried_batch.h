/* SPDX-License-Identifier: Apache-2.0
 *
 * Commits an implicit transaction, unless it repeats a batch that its table would drop
 * (implicit_deduplication). Shippers send no id, so the checksums of the staged parts name the
 * batch.
 *
 * Its *claim* is an empty transaction, "rows:<hash>", whose meta names the one that has the rows.
 * It is begun before their commit, and committed after it, with their note (dedup.h).
 *
 * After a crash             the repeat finds
 *   before the claim        nothing, and is stored.
 *   before the decision     an open transaction. It rolls that back, and is stored.
 *   after the decision      a commit. It waits for that, and is dropped.
 *
 * A batch is dropped only if its table still has the earlier rows. In doubt, it is refused.
 *
 * Any other batch is refused if ClickHouse may drop one of its parts, or dropped if it is proven to
 * repeat a direct INSERT (partial_repeat.h). An INSERT with a token gets only this check, also
 * without implicit_deduplication.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_RETRIED_BATCH_H
#define CHXA_OP_DEDUP_RETRIED_BATCH_H

#include "base/hash.h"
#include "op/dedup/dedup.h"

/* Returns a new hash for the INSERT's bytes, or NULL if none is needed. The caller frees it. The
 * write's own fingerprint cannot serve, because it has a random key. */
struct hash *retried_batch_hash_new(const struct config *config);

/* Returns the meta for the begin of an implicit transaction that has no other, or NULL. It makes
 * the commit note the parts' block numbers, which their claims need. */
const char *retried_batch_meta(const struct config *config);

/* Commits, drops or refuses the batch. What `insert` points to must live until the callback.
 * sent: from retried_batch_hash_new; this function frees it.
 * record: from the reply to the transaction's only write.
 * The reply is that of a commit, but its record may lack the writes. For a repeat, it has `replay`
 * and the earlier record. */
void retried_batch_commit(struct coord *coord, const struct dedup_insert *insert, struct hash *sent,
                          const struct chxa_record *record, coord_cb *done, void *arg);

/* True if a begin has found the caller's open transaction, as an earlier process has staged it. The
 * hashes of its rows have died with that process, so nothing could tell whether they repeat others. */
bool retried_batch_lacks_hashes(const struct coord *coord, struct access_caller *caller,
                                const struct coord_reply *begun);

#endif
