/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a statement read what its transaction has changed. It gets a preview of each such table
 * (op/write/preview/preview.h), and their names go into its text (sql/job/table_rename.h).
 *
 *   check ──> drain the batches ──> borrow previews ──> look for repeats ──> rename
 *                                          └────────────there are others──┘
 *
 * Invariants
 *   - The check (missed_rows.h) is of the renamed text. So a name that has stayed is refused, and
 *     never reads the old rows.
 *   - A preview leaves out the INSERTs that the commit would drop as repeats. An earlier INSERT has
 *     its claims before its rows appear, so we look for them after the preview has got its rows.
 *
 * Note the statement's reads first (noted_reads.h), because the new text no longer names those tables.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_JOB_OWN_ROWS_H
#define CHXA_OP_WRITE_JOB_OWN_ROWS_H

#include "op/txn/txn.h"
#include "sql/job/table_rename.h"

/* What it points to must live until the callback, except for `statement` and `params`. */
struct own_question {
    struct named_text text;
    bool is_fixed;                 /* the text cannot be replaced, so it is only checked */
    const struct chxa_target *own; /* as for missed_rows_changed */
    json_t *kept;                  /* as in struct missed_question */
    /* The rest is as in struct preview_request, where `statement` is called `text`. */
    struct access_caller *caller;
    const char *statement;
    coord_ask *ask;
    void *ask_arg;
    const struct ch_params *params;
};

/* A renamed text, and the previews that it reads. */
struct own_rows {
    struct buf text;
    json_t *tables; /* {quoted name of a preview: "database.table"} */
    struct previews *previews;
};

/* rows: NULL after an error, or if the text may run as it is. TARGET_UNSUPPORTED: it would miss changes.
 * Others as for previews_acquire and taken_claims_foresee. The error may be moved out. */
typedef void own_rows_cb(void *arg, int code, struct error *error, struct own_rows *rows);
/* Returns true, without calling done, if the text is known to read no changed table. Otherwise the
 * callback comes on a later turn. The transaction may be freed meanwhile. */
bool own_rows_find(struct txn *txn, const struct own_question *question, own_rows_cb *done,
                   void *arg);
/* Call it when the statement has ended. NULL is fine. */
void own_rows_free(struct own_rows *rows);

#endif
