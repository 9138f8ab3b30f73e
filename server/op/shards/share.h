/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends one share: the rows that an outbox has for one shard, to one member. Private to server/op.
 *
 * At the member, a share is an ordinary write (write.c) into the root or the branch. Its body is
 * streamed from the outbox, part after part. Every attempt has a new write_id, and is never
 * repeated. A share that fails, or whose answer is lost, may be staged all the same: no write names
 * it, so the prepare drops it (record/record_branch.h).
 *
 * With a DELETE, every shard gets a share, whose body begins with the frozen condition. So a member has
 * the condition and the rows, or neither.
 *
 * The rows are counted three times: in the outbox's parts, by the SELECTs that read them, and by the
 * member's INSERT. A difference fails the share.
 *
 * The member answers with an object:
 *   bytes, parts  what it has staged, for the table and its views
 *   rows_least, rows_most
 *                 bounds on the rows that it has read (write_count.h)
 *   shares        the shares that these rows have caused in turn
 *   room          the parts that still fit into the fullest partition (write_limits.h)
 *   joins         its views, and those of later hops, allow batches (batch_rules.h)
 *   reads         what these views read (op/write/write_unseen.c)
 *   reads_id      they, or defaults, have read the query id
 *   key_sources   what their merges compare (views/clock_keys.h)
 *   partitions    the ids of those that the table itself has got rows for, with commas between them
 *   claims        those of the share (op/txn/claim.h), if the request has insert_deduplicate
 *   overwritten   [database, table, replicated] of each table that loses rows
 *   partition_by  of a table that loses rows: see partition_key_describe
 *   hosts         where the replicas of its tables are (op/write/job/write_hosts.c)
 *   condition     the hash of the DELETE that it has staged
 *   combining     "database.table" of those, also behind views, whose engines combine rows
 *   replicated    the table is a Replicated one
 *   distributed   the table is a Distributed one
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_SHARE_H
#define CHXA_OP_SHARE_H

#include "op/txn/txn.h"
#include "tables/cluster.h"

/* The causes of a member's error that its write passes on. The others would seem to be the owner's. */
#define CAUSES_OF_SHARES CAUSE_REPLICAS_LACKING

struct share_delete {
    const char *condition, *hash; /* NULL: the write has no DELETE */
    const char *zone;             /* of this server */
};

/* The write that has filled the outbox. It is in flight until all its shares have ended. */
struct share_origin {
    struct txn *txn;
    struct access_caller *caller; /* whose grants are checked; or NULL */
    const struct ch_param *settings;
    size_t n_settings;
    struct coord_share as_share;      /* hop 0: it is no share itself */
    struct coord_overwrite overwrite; /* for the INSERT's own table: every shard gets a share */
    struct share_delete deletion;     /* likewise */
    bool only_removes;                /* its statement is no INSERT */
    bool skip_views;
    bool wants_claims; /* for the INSERT's own table */
    const char *token; /* or NULL */
    bool has_settings; /* its INSERT had some, also if members do not get them */
};

struct share_rows {
    const struct ch_table *table; /* the Distributed table */
    const struct scratch *outbox;
    const struct cluster_shard *shard;
    char *view;      /* the view that made the rows, here or at an earlier hop; or NULL */
    char *definers;  /* as in struct coord_share */
    bool has_secret; /* their cluster has one */
    char **parts;    /* the outbox's, in the order of the INSERT */
    size_t n_parts;
    uint64_t rows;
};

/* Returns what the share of these rows overwrites, or NULL. */
static inline const char *share_overwrite(const struct share_origin *origin,
                                          const struct share_rows *rows)
{
    return rows->view ? NULL : origin->overwrite.value;
}

/* Returns the condition of its DELETE, or NULL. */
static inline const char *share_condition(const struct share_origin *origin,
                                          const struct share_rows *rows)
{
    return rows->view ? NULL : origin->deletion.condition;
}

struct share;

/* Valid during the callback. */
struct share_result {
    struct share *share;
    const struct share_rows *rows;
    int code;
    struct error *error; /* names neither shard nor table; may be moved out */
    bool spoiled;        /* the outbox could not be read: do not use it again */
    const char *node, *write_id;
    const json_t *answer;
    bool needs_all; /* the shard's other replicas must get these rows too */
};
typedef void share_cb(void *arg, const struct share_result *result);

/* Starts sending the rows to `replica` or, if that is NULL, to the shard's member (share_member.h).
 * If the member fails before it has any rows of the transaction, another replica is tried. The
 * arguments must live until the callback. */
struct share *share_start(const struct share_origin *origin, const struct share_rows *rows,
                          const struct cluster_replica *replica, share_cb *done, void *arg);
/* Stops the share. The callback still comes, usually with CANCELLED. */
void share_cancel(struct share *share);

#endif
