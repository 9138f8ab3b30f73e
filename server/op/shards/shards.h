/* SPDX-License-Identifier: Apache-2.0
 *
 * shards/ works with other nodes. branch.h describes how a transaction spans them.
 */
#ifndef CHXA_OP_SHARDS_SHARDS_H
#define CHXA_OP_SHARDS_SHARDS_H

#include "op/txn/txn.h"

/* The shares that count in the next prepare: an object with their write ids as its keys. */
void shares_keep(struct txn *txn, json_t *keep);
/* Call it after the begin. The first look at a root is due BRANCH_LOOK_MS later. */
void branch_begun(struct txn *txn);
/* True if the branch's last look found no root. */
bool branch_is_orphaned(const struct txn *txn);
/* The rollback of a copy then moves its rows to lost/, too. */
void branch_set_orphaned(struct txn *txn);
/* True for a branch that was restored before its root, and has not seen it since. */
bool branch_lacks_root(const struct txn *txn);

void shards_open(struct coord *coord);
void shards_txn_new(struct txn *txn);
void shards_txn_reused(struct txn *txn);
void shards_txn_free(struct txn *txn);

#endif
