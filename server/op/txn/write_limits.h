/* SPDX-License-Identifier: Apache-2.0
 *
 * The node's limits on a transaction's parts. They refuse the write that would pass them, so the
 * earlier writes can still be committed. With `batch`, a write that was not batched must cost only
 * time. So the prepare merges a partition that has too many parts instead (op/commit/compact.h).
 * Private to server/op.
 */
#ifndef CHXA_OP_WRITE_LIMITS_H
#define CHXA_OP_WRITE_LIMITS_H

#include "op/txn/txn.h"
#include "staging/part_files.h"

#define BATCH_PARTITIONS_SETTING "max_partitions_per_insert_block"

/* Checks the parts that one INSERT has left in a scratch table, before they are staged. 0 or
 * TOO_MANY_PARTS. Any thread. */
int write_limits_of_insert(const struct config *config, const struct part_list *parts,
                           bool old_syntax, struct error *error);

/* Staged entries that the record does not list yet. */
struct write_pending {
    const struct chxa_write **entries; /* the write's own, then those of writes being recorded */
    size_t n_own, n;
    bool answered; /* the INSERT of a batch: only the size of the record can refuse it */
    bool is_share;
    bool may_merge;                 /* its root has `batch` */
    const struct view_graph *graph; /* has a table for each of its own entries */
};
/* Checks that the pending entries keep the transaction within its limits. 0 or TOO_MANY_PARTS. With
 * `batch`, and for a share, raises target->fullest. */
int write_limits_check(const struct txn *txn, struct txn_target *target,
                       const struct write_pending *pending, struct error *error);

/* True if another batch might pass a limit. The write must then run by itself, because a batched
 * write is answered before its parts are known. open: the batches whose rows are not staged yet. */
bool write_limits_are_near(const struct txn *txn, const struct txn_target *target, size_t open);

/* Returns how many more parts of the target fit. A member tells that to the sender of the share. */
size_t write_limits_room(const struct txn *txn, const struct txn_target *target);
/* Notes a member's room for the sender's own target, the Distributed table. */
void write_limits_note_room(const struct txn *txn, struct txn_target *target, size_t room);

#endif
