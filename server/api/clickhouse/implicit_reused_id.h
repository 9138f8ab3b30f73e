/* SPDX-License-Identifier: Apache-2.0
 *
 * A query id that comes again in an implicit transaction, after its rows are gone
 * (op/dedup/kept_rows.h).
 *
 * The new run is staged in "rerun:<hash of the earlier transaction>", and compared with the earlier
 * one. Before its commit, the transaction that the query id names is replaced by a *pointer*: an
 * empty one whose meta names the new run.
 *
 * The same text may select other rows. So a repeat that reads is staged in that way even while the
 * earlier rows are there, and is a retry only if its parts have the same content.
 *
 * After a crash             a retry finds
 *   before the replacement  the earlier run, and goes on with the same new one.
 *   within it               nothing, and is a first run.
 *   after it                the pointer, and is a retry of the new run.
 *
 * Threads: the loop's. A callback may be called at once.
 */
#ifndef CHXA_API_CLICKHOUSE_IMPLICIT_REUSED_ID_H
#define CHXA_API_CLICKHOUSE_IMPLICIT_REUSED_ID_H

#include "api/write_request.h"

/* Begins the xid that a query id names. */
#define IMPLICIT_PREFIX "insert:"

/* The message for another INSERT; it takes the query id and the xid. */
#define IMPLICIT_ID_REUSED                                                                         \
    "another INSERT had the query id %s (transaction %s); nothing of this one was inserted: give " \
    "each INSERT a query id of its own"

/* The message for a statement that reads; it takes the query id, and what became of the first one. */
#define QUERY_ID_PROVES_NOTHING                                                                    \
    "an equal statement had the query id %s, and %s. This one may select other rows, so it has "   \
    "changed nothing. Give each run its own query id, or mark a retry with chxa_write_id"

/* The caller owns it, and starts with it zeroed but for the first three members. */
struct implicit_reused_id {
    struct write_request *in;
    char named[CHXA_XID_BYTES_MAX + 1]; /* by the query id */
    bool needs_equal_rows;              /* it reads, and has no write id or token of its own */
    char xid[CHXA_XID_BYTES_MAX + 1];   /* of the run that the INSERT belongs to */
    struct chxa_record earlier;         /* without its writes */

    /* Private */
    bool is_new;     /* xid is that of a new run, which has no pointer yet */
    bool may_differ; /* it needs equal rows, and nothing shows that it has staged them */
    char query_hash[HASH_HEX_BYTES + 1], body_hash[HASH_HEX_BYTES + 1]; /* of its INSERT */
    coord_cb *done;
    void *arg;
};
void implicit_reused_id_clear(struct implicit_reused_id *rerun);

/* The meta for the begin of a branch of this root, or NULL. */
const char *implicit_reused_id_branch_meta(const char *root);

/* Decides which run an INSERT belongs to, given the record that its begin has found. Returns true
 * if `done` will be called. Without an error, rerun->xid is then the transaction to write in. The
 * reply has no record. */
bool implicit_reused_id_find(struct implicit_reused_id *rerun, const struct chxa_record *found,
                             coord_cb *done, void *arg);

/* Compares a staged new run with the earlier one. Returns false, without a callback, if it is no
 * new run. After an error, the caller rolls it back. So it does if the reply has `replay` and the
 * earlier record, because it is a retry after all. Otherwise the caller commits it. */
bool implicit_reused_id_staged(struct implicit_reused_id *rerun, const struct chxa_record *staged,
                               coord_cb *done, void *arg);

#endif
