/* SPDX-License-Identifier: Apache-2.0
 *
 * The prepare of a transaction with `compact` merges the staged parts of each partition into one. One
 * ATTACH then makes the whole partition visible. Any prepare does so with rows that were staged
 * uncombined (op/txn/uncombined.h). With `batch`, it merges each partition that has more parts than
 * parts_per_partition_max (op/txn/write_limits.h).
 *
 * The merged part takes the place of the partition's last part in the record. Each entry that has
 * lost a part names that partition in `merged`, and keeps its rows and bytes. It can no longer be
 * dropped by itself.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_COMMIT_COMPACT_H
#define CHXA_OP_COMMIT_COMPACT_H

#include "op/txn/txn.h"

/* True if the transaction has parts of the target to merge. */
bool compact_is_due(const struct txn *txn, const struct chxa_target *target);

/*
 * Merges them. Call it from the transaction's prepare, when no write is running. table: the target as
 * it is now. It must fit the staged parts, and live until the callback.
 *
 * The transaction has the same rows after an error, which may be moved out. CLICKHOUSE_REJECTED: the
 * merge has failed. PARTS_LOST: a staged part is missing. Other errors may be temporary.
 */
typedef void compact_cb(void *arg, int code, struct error *error);
void compact_start(struct txn *txn, const struct chxa_target *target, const struct ch_table *table,
                   compact_cb *done, void *arg);

#endif
