/* SPDX-License-Identifier: Apache-2.0
 *
 * What only commit/ knows of the node and of a transaction.
 */
#ifndef CHXA_OP_COMMIT_COMMIT_STATE_H
#define CHXA_OP_COMMIT_COMMIT_STATE_H

#include "op/txn/txn.h"
#include "tables/replica_quorum.h"

struct coord_commits {
    struct merge_wakes *wakes;
    json_t *types;                    /* those that an ATTACH accepts, see table_types.h */
    struct replica_listings listings; /* for the commits that wait for a quorum */
    STAILQ_HEAD(, spent) spent;       /* see spent.h; the first one is being removed */
    size_t n_spent;
    uint64_t overtaken_due_ms; /* monotonic: the next overtaken_sweep */
};

/* It lasts for one operation, except for `tried`. */
struct txn_commit {
    json_t *tried; /* {shape: monotonic ms} of the last prepare's dry runs (dry_run.h); or NULL */
    bool decide_anyway; /* an operator asked to discard: decide although it is blocked */
    struct quorum_wait *quorum_wait; /* the commit has come to wait for other replicas; or NULL */
    char *waiver;                    /* an operator's reason for ending that wait; or NULL */
    /* commit_hold.c */
    json_t *here, *on_shards;  /* its footprints; NULL until another commit may clash */
    uint64_t claim_ms;         /* monotonic: until then, appends wait for this commit */
    bool claim_binds_branches; /* … also those whose root has decided */
    uint64_t ticket;           /* grows with each commit that begins to wait; 0: it has not */
    /* commit_runs.c */
    int64_t later_ms; /* when the last run that supersedes this one was asked for; 0: none does */
    /* overtaken.c */
    char *overtaken;     /* why it is; or NULL */
    int64_t insisted_ms; /* when an operator has asked for it all the same; or 0 */
};

#endif
