/* SPDX-License-Identifier: Apache-2.0
 *
 * Lends previews to a statement of an open transaction. A *preview* shows a table as it would be if
 * the transaction committed now (fill.h). It stands in the caller's own database, so the
 * statement reads it with the caller's login.
 *
 * Invariants
 *   - A caller gets one only if they own the transaction, and may read every row and column of the
 *     table. That is asked for each statement, before any table is made.
 *   - It is sealed like an inbox (scratch/seal.h).
 *   - It serves one statement at a time, and does not change until that has released it.
 *   - It is dropped once the transaction is no longer Initialized, after a minute without a
 *     statement, and at the node's next start.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_PREVIEW_PREVIEW_H
#define CHXA_OP_WRITE_PREVIEW_PREVIEW_H

#include "op/txn/txn.h"

struct preview_want {
    const char *database, *table; /* the table that has the rows */
    /* Or NULL. The materialized view that the statement names in its place. */
    const char *view_database, *view;
};

/* All of it is copied, but `ask_arg`, which must live until the callback. */
struct preview_request {
    struct access_caller *caller;
    const struct preview_want *wants; /* a table may come twice, and then gets one preview */
    size_t n_wants;
    /* All the text that will read the previews, before it is renamed. If that is a simple SELECT, they
     * get only the partitions that it needs. */
    const char *text;
    /* Or NULL. A set of the writes that the commit would drop as repeats. The previews leave them out. */
    const json_t *repeats;
    /* The way into the statement's session, with its settings and parameters, as in job/as_caller.h:
     * its native connection, or else the parameters of its URL. */
    coord_ask *ask;
    void *ask_arg;
    const struct ch_params *params;
};

/* The previews that one statement holds. */
struct previews;

/*
 * `previews` is NULL after an error. The error may be moved out. Its message names the table and a
 * way out, and says nothing about the transaction's state.
 *   ACCESS_DENIED       the caller may not see the staged rows, or all of the table
 *   TARGET_UNSUPPORTED  no preview can show this table, or serve this statement
 *   WRONG_STATE         the transaction is no longer Initialized
 *   CANCELLED           the client has left
 * Others as in scratch_acquire and as_caller_explain.
 */
typedef void previews_cb(void *arg, int code, struct error *error, struct previews *previews);
/* Brings a preview of each table up to date. It shows the writes that the record has, so end the
 * batches first. The callback comes exactly once, on a later turn. The transaction may end and be
 * freed meanwhile. */
void previews_acquire(struct txn *txn, const struct preview_request *request, previews_cb *done,
                      void *arg);
/* Returns the quoted `database`.`name` of the preview for the i-th want. It lives until the release. */
const char *previews_name(const struct previews *previews, size_t i);
/* Call it when the statement has ended, in whichever way. NULL is fine. */
void previews_release(struct previews *previews);

/* Drops the previews that are no longer needed. Call it four times a second, and when the node stops. */
void previews_sweep(struct coord *coord);

#endif
