/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit of tables that get a DELETE: commit_delete.c queues its mutation, and commit_await.c waits
 * for it. The step table is in commit.c.
 */
#ifndef CHXA_OP_COMMIT_DELETE_COMMIT_DELETE_H
#define CHXA_OP_COMMIT_DELETE_COMMIT_DELETE_H

#include "op/commit/commit_private.h"
#include "staging/delete/staging_delete.h"

struct commit_delete {
    const struct chxa_write *entry; /* the table's first with a condition */
    struct staged_note note;        /* what the journal says: see staging/delete/staging_delete.h */
    char *fence;                    /* the name of the last one; or NULL */
    struct joined_delete joined;    /* only from "arm" to "queue" */
    char *tried;                    /* the table's shape at its last dry run; or NULL */
    char *change;      /* an ALTER after which the condition may mean other rows; or NULL */
    bool was_armed;    /* this operation has named a fence */
    bool is_confirmed; /* ClickHouse has just accepted the statement with that fence */
    bool is_found;     /* by commit_search_mutation */
    bool is_abandoned; /* nobody will learn whether the mutation has finished */
    char *old_part;    /* for "review": it is from before the mutation */
    op_step_run *searched;
};

/* Returns NULL if the table gets no DELETE. The result points into the record. */
struct commit_delete *commit_delete_new(const struct chxa_record *record,
                                        const struct chxa_target *target);
/* NULL is fine. */
void commit_delete_free(struct commit_delete *deletion);

op_step_run commit_try, commit_bar, commit_hush, commit_find, commit_arm, commit_fence,
    commit_queue, commit_enter, commit_place, commit_await, commit_review, commit_persist;

/* Reads the journal for the current table, as a part of "look". Worker thread. */
int commit_delete_look(struct commit *commit, struct error *error);
/* Fails the step because of the current table's `change`. */
void commit_refuse_change(struct commit *commit);
/* True if the table must get its mutation before any of its parts. */
bool commit_owes_delete(const struct commit_table *table);
/* Makes a table current whose mutation may be running. False: there is none. */
bool commit_find_awaited(struct commit *commit);
/* True if the step "place" is due before "await". */
bool commit_must_place(struct commit *commit);

/* Returns the text that only the current table's mutation has; malloc'd. Without a fence, all mutations
 * that any attempt of this commit has queued have it. */
char *commit_delete_tag(const struct commit *commit);
/* Returns how that text begins for all tables of a transaction; malloc'd. */
char *commit_delete_tag_of(const char *xid);
/* Looks for that text where ClickHouse stores its mutations, and calls `searched`. That reads is_found,
 * or else op->work_code and op->work_error. */
void commit_search_mutation(struct commit *commit, op_step_run *searched);

#endif
