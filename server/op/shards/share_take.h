/* SPDX-License-Identifier: Apache-2.0
 *
 * The member's side of a share (share.h): what write.c does differently for it. Private to
 * server/op.
 */
#ifndef CHXA_OP_SHARE_TAKE_H
#define CHXA_OP_SHARE_TAKE_H

#include "op/txn/txn.h"
#include "op/txn/write_count.h"
#include "sql/key/partition_key.h"

/* Checks every write. Only nodes send shares, and only under the ids of shares. No other write may
 * have such an id or go into a branch, because the prepare would drop it. */
int share_admit(const struct txn *txn, struct access_caller *caller, const char *write_id,
                const struct coord_share *share, struct error *error);

/* Returns the answer to a share that is recorded in the transaction. */
json_t *share_answer(const struct txn *txn, const struct txn_target *target,
                     const struct view_graph *graph, const char *write_id, bool joins,
                     struct write_count read);
/* Adds "replicas" (share_replicas.h). born: one for each of the graph's tables; or NULL. */
void share_answer_add_replicas(json_t *answer, const struct chxa_record *record,
                               const struct view_graph *graph, const char *write_id,
                               const uint64_t *born);
/* Adds the partition key of an overwrite, which the sender compares with those of the other shards. */
void share_answer_add_key(json_t *answer, const struct view_graph *graph,
                          const struct partition_key *keys);

#endif
