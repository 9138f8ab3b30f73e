/* SPDX-License-Identifier: Apache-2.0
 *
 * shards/ works with other nodes. branch.h describes how a transaction spans them.
 */
#ifndef CHXA_OP_SHARDS_SHARDS_H
#define CHXA_OP_SHARDS_SHARDS_H

#include "op/txn/txn.h"

/* Sets the shares that count in the next prepare. keep: an object with their write ids as its keys.
 * It adds a reference. */
void shares_keep(struct txn *txn, json_t *keep);
/* Schedules a branch's first look at its root, BRANCH_LOOK_MS from now. Call it after the begin. */
void branch_begun(struct txn *txn);
/* True if the branch's last look found no root. */
bool branch_is_orphaned(const struct txn *txn);
/* Marks a copy as orphaned, so that its rollback moves its rows to lost/, as a branch's does. */
void branch_set_orphaned(struct txn *txn);
/* True for a branch that was restored before its root, and has not seen it since. */
bool branch_lacks_root(const struct txn *txn);

void shards_open(struct coord *coord);
void shards_txn_new(struct txn *txn);
void shards_txn_reused(struct txn *txn);
void shards_txn_free(struct txn *txn);

#endif
