/* SPDX-License-Identifier: Apache-2.0
 *
 * One request for previews, as its steps share it.
 */
#ifndef CHXA_OP_WRITE_PREVIEW_PREVIEW_PRIVATE_H
#define CHXA_OP_WRITE_PREVIEW_PREVIEW_PRIVATE_H

#include "op/write/job/as_caller.h"
#include "op/write/preview/preview.h"

#define COMMITTED_ADVICE                                                                           \
    "Commit first, or give the statement SETTINGS chxa_committed_reads = 1 to read the committed " \
    "rows"

/* A copy of a struct preview_want. */
struct wanted {
    char *database, *table, *view_database, *view;
    bool has_foreign_policy; /* it has row policies, but none says what the caller may see */
};

struct lending {
    struct op op;       /* it has an xid, but no txn */
    int64_t created_ms; /* of the transaction, because an id can be used again */
    struct access_caller *caller;
    const char *user; /* whose login the statement has */
    char *database;   /* that user's */
    struct wanted *wants;
    size_t n_wants;
    char *text;
    json_t *repeats;
    coord_ask *ask;
    void *ask_arg;
    struct ch_params params;
    struct as_caller asked;
    /* What the statement's settings and roles are */
    bool is_final, is_on_fly, is_sequential;
    json_t *roles;    /* a set */
    size_t n_checked; /* runs of "grants" */
    bool is_strict;   /* as in struct policy_files */
    /* From "load" on */
    size_t at;                /* the want that the step is about */
    struct view_graph *table; /* its table, alone */
    json_t *partitions;       /* of it that the statement needs; NULL: all */
    unsigned n_refills;
    struct previews *previews;
    previews_cb *done;
    void *arg;
};

/* Runs lending->asked.sql, a SELECT of one string, in the statement's session. */
void lending_ask(struct lending *lending, ch_answer_cb *done);
/* Ends the operation with this reason, and with the way out. */
void lending_refuse(struct lending *lending, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

op_step_run preview_session, preview_grants, preview_policies, preview_load, preview_strict;

#endif
