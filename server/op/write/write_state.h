/* SPDX-License-Identifier: Apache-2.0
 *
 * What only write/ knows of the node and of a transaction.
 */
#ifndef CHXA_OP_WRITE_WRITE_STATE_H
#define CHXA_OP_WRITE_WRITE_STATE_H

#include "op/txn/txn.h"

struct coord_writes {
    TAILQ_HEAD(, batch) batches; /* open batches, least recently used first */
    size_t n_batches;
    json_t *granted;                /* {hash of needs: until_ms}, see write_grants.c; or NULL */
    struct readers *readers;        /* see write_readers.c; or NULL */
    uint64_t readers_ms;            /* when they were loaded (monotonic) */
    uint64_t renewal_ms;            /* when to load them again; 0: once a write needs them */
    json_t *inboxes;                /* a set: the users' databases that have passed a survey */
    json_t *unfed;                  /* {user and shape: until_ms}, see write_inbox.c */
    TAILQ_HEAD(, preview) previews; /* see preview/preview.h */
    uint64_t quiet_until_ms;        /* no warning of a waiting write before then (monotonic) */
    bool distrusts_funnels;         /* one has miscounted: see write_funnel.c */
};

/* See job/noted_reads.h. */
struct txn_reads {
    int64_t created_ms; /* of the record that they belong to */
    json_t *notes;      /* or NULL */
    json_t *traced;     /* a set: each query_tables_select that they cover */
};
void txn_reads_clear(struct txn_reads *reads);

struct txn_write {
    struct txn_reads reads;
    json_t *kept_reads;               /* see job/missed_rows.h */
    TAILQ_HEAD(, coord_write) writes; /* those in flight */
    json_t *pasts;                    /* by table, see write_written.c; or NULL */
    json_t *keys;                     /* of its writes, see job/write_repeat.c; or NULL */
    uint64_t last_batch;
    TAILQ_HEAD(batch_list, batch) batches; /* in the order of their first write */
};

#endif
