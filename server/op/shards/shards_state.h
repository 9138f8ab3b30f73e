/* SPDX-License-Identifier: Apache-2.0
 *
 * What only shards/ knows of the node and of a transaction.
 */
#ifndef CHXA_OP_SHARDS_SHARDS_STATE_H
#define CHXA_OP_SHARDS_SHARDS_STATE_H

#include "op/txn/txn.h"
#include "views/readers/view_rules.h"

struct coord_shards {
    struct slot_line *slots;     /* made by the first write that has shares, see slot.h */
    struct share_grants *grants; /* likewise, see share_access.h */
    json_t *joining; /* likewise: by table, whether its members allow batches (write_forward.c) */
    json_t *hosts;   /* by replica_id, see member_keep_hosts; or NULL */
    TAILQ_HEAD(, branch_round) rounds; /* requests of roots to their branches */
    json_t *awaited;                   /* {node: roots that wait for it}, for the metric; or NULL */
    struct view_rules_kept rules;      /* for views/cluster_rules.h */
};

struct txn_shards {
    json_t *members;  /* by shard, see share_member.h; NULL until needed */
    json_t *begun;    /* {node: xid} of the branches that this process has begun; or NULL */
    json_t *keep;     /* the last prepare's shares, as in struct waiter; or NULL */
    uint64_t look_ms; /* monotonic: when a branch next looks at its root */
    bool orphaned;    /* its last look found no root */
    bool has_root;    /* a branch: its last look found its root in the store */
};

#endif
