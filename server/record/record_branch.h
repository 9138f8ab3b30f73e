/* SPDX-License-Identifier: Apache-2.0
 *
 * What a record says about a transaction over several nodes. op/shards/branch.h has the protocol.
 *
 *   root    The client's transaction. It has a `token` and no `parent`.
 *   branch  What another node holds of it: a transaction with the same token, and the root's xid as
 *           its `parent`.
 *   share   Rows for one shard: an ordinary write into the root or a branch, whose write_id begins
 *           with chxa_share_prefix. It counts only if a client's write in the root names it.
 *   holder  A root or a branch that has parts.
 *   copy    The same parts at the node of another replica (op/copies/copies.h): a branch whose
 *           `copy_of` is the holder's xid. No root lists it.
 *
 * A client's write names all its shares in `shares` (record_share.h), those at the root's own node too.
 * The root's `branches` sums them by node. The entry of the root's own node has the root's xid:
 *   [{"xid": "branch.<token>.n2", "node": "n2", "shards": [2], "rows": 10, "bytes": 990, …}]
 *
 * A holder names its copy in `copy`, with what each table was like at the prepare:
 *   {"id": "copy.<token>.n1.7", "node": "n2", "tables": [{"database": "d", "table": "t",
 *    "version": 3, "replica": "r1", "born": 812, "lost": 0, "log": 17, "ids": 30}]}
 * `version` is its metadata version, `born` the zxid that created the holder's replica, and `lost`
 * its lost_part_count. `log` and `ids` are a struct replica_counts.
 *
 * Pure; any thread. The caller frees every result.
 */
#ifndef CHXA_RECORD_BRANCH_H
#define CHXA_RECORD_BRANCH_H

#include "record/record.h"

#define CHXA_TOKEN_BYTES 32u /* lower-case hex */

static inline bool chxa_record_is_root(const struct chxa_record *record)
{
    return record->token && record->parent == NULL;
}

/* Returns "branch.<token>.<node>". */
char *chxa_branch_xid(const char *token, const char *node);
/* Returns the token in such an xid, or NULL if the xid is not that of a branch at this node. */
char *chxa_branch_token(const char *xid, const char *node);

/* Returns "share.<token>.", with which the write_id of each share begins. */
char *chxa_share_prefix(const char *token);
/* True if this is the write_id of a share in that root or branch. */
bool chxa_is_share(const struct chxa_record *record, const char *write_id);
/* True if it has the form of one, with any token. */
bool chxa_looks_like_share(const char *write_id);
/* Returns the write's shares if they count, and else none. A write that is a share itself may have
 * caused shares too, but the client's write names those if they count. */
struct chxa_shares chxa_shares_of(const struct chxa_record *root, const struct chxa_write *write);
/* Returns an array with the ids of the shares that count at the node. The root must have its
 * writes. */
json_t *chxa_shares_at(const struct chxa_record *root, const char *node);

/* Sums the shares of the root's writes, as `branches` has them. */
json_t *chxa_branches_sum(const struct chxa_record *root);
/* Returns the stored `branches` or, while the root is Initialized, that sum. Always an array. */
json_t *chxa_branches_of(const struct chxa_record *root);
/* Returns the same array without the root's own entry. */
json_t *chxa_branches_elsewhere(const struct chxa_record *root);
/* True if the root's stored `branches` has this xid. */
bool chxa_branches_list(const struct chxa_record *root, const char *xid);

/* ---- copies ---- */

#define CHXA_PICKED_UNSENT  "unsent"  /* the owner cannot have attached a part */
#define CHXA_PICKED_DROPPED "dropped" /* it can attach none any more: its replica is gone */

#define CHXA_COVER_DROPPED "dropped" /* the copy can be picked for that reason */
#define CHXA_COVER_STUCK   "stuck"   /* it waits for an operator, as its reason says */

/* Returns "copy.<token>.<the holder's node>.<number>". */
char *chxa_copy_xid(const struct chxa_record *holder, uint64_t number);
/* Returns the token in such an xid, or NULL if the xid is not that of a copy. */
char *chxa_copy_token(const char *xid);

/* Returns the holder's `copy`, parsed, or NULL. */
json_t *chxa_copy_read(const struct chxa_record *holder);
/* Returns the table's entry in a parsed `copy`, borrowed, or NULL. */
const json_t *chxa_copy_table(const json_t *copy, const struct chxa_target *target);
bool chxa_picked_unsent(const struct chxa_record *holder);
/* True if the holder names this copy. */
bool chxa_copy_is(const struct chxa_record *holder, const char *xid);
/* Appends the holder's copy, if it has one, to entries as in `branches`. */
void chxa_copy_append(const struct chxa_record *holder, json_t *branches);

#endif
