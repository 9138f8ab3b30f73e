/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the claim of a staged batch (retried_batch.h) to the transaction that brought equal rows
 * before, and tells whether those rows still count. If that transaction has not ended, as after a
 * crash, it is ended first.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_EARLIER_BATCH_H
#define CHXA_OP_DEDUP_EARLIER_BATCH_H

#include "op/dedup/staged_batch.h"

enum earlier_state {
    EARLIER_UNKNOWN,    /* a lookup has failed: see the error */
    EARLIER_UNCLAIMED,  /* there is no claim */
    EARLIER_FORGED,     /* another user has begun the claim's xid */
    EARLIER_RUNNING,    /* the claim or its transaction has not ended in time */
    EARLIER_GONE,       /* the rows were never committed, or the table no longer remembers them */
    EARLIER_KEPT,       /* the table has the rows, and would drop the batch */
    EARLIER_DOUBTFUL,   /* ClickHouse may drop only some of the batch */
    EARLIER_INCOMPLETE, /* an operator has discarded some of the rows: see the error */
};

struct earlier_batch {
    enum earlier_state state;
    struct chxa_record record; /* if it was committed; without its writes */
    const char *doubt;         /* with EARLIER_DOUBTFUL: the reason, a literal */
    bool may_lag;              /* … which may go away when this replica catches up */
};

/* What it points to must live until the callback. */
struct earlier_question {
    const struct staged_batch *batch;
    const char *claim; /* its xid */
    struct access_caller *caller;
    enum dedup_scope scope;
    bool view_has_window; /* the table of one of its views deduplicates */
};

/* The result is valid during the call, even with an error. */
typedef void earlier_batch_cb(void *arg, int code, struct error *error,
                              const struct earlier_batch *earlier);
void earlier_batch_find(struct coord *coord, const struct earlier_question *question,
                        earlier_batch_cb *done, void *arg);

#endif
