/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit step "explain": a net under the record. The step table is in commit.c.
 *
 * The commit attaches the parts that the record names, and then removes the folder. If the record
 * had lost a write, that would delete promised rows behind a plain Committed. So a part that nothing
 * explains (staging/part_explain.h) blocks the commit. If an operator gives it up, the outcome is
 * `hazard`, and the part moves to lost/.
 */
#include "op/commit/commit_private.h"

#include "base/mem.h"
#include "staging/part_explain.h"

#include <stdlib.h>

static void explain_work(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    char name[STAGING_DIR_BYTES_MAX + 1], *first = NULL;
    size_t n = 0;
    staging_dir_name(op->xid, name);
    for (size_t i = 0; op->work_code == 0 && i < commit->n_roots; i++) {
        struct part_numbers parts = {.n = 0};
        op->work_code =
            staged_unexplained(commit->roots[i], &op->txn->record, &parts, &op->work_error);
        if (parts.n && first == NULL)
            first = mem_printf("%s/chxa/%s/%llu", commit->roots[i], name,
                               (unsigned long long)parts.numbers[0]);
        n += parts.n;
        free(parts.numbers);
    }
    mem_replace(&commit->unexplained, NULL);
    if (n)
        commit->unexplained =
            mem_printf("hazard: the transaction's folder has %zu staged parts that its record does "
                       "not name and its journal does not explain; the first is %s",
                       n, first);
    free(first);
}

static void explained(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct chxa_record *record = &op->txn->record;
    commit->explained = op->work_code == 0;
    if (op->work_code)
        error_move(&commit->trouble, &op->work_error);
    else if (commit->unexplained && record->state == CHXA_INITIALIZED)
        error_set_caused(&commit->trouble, CHXA_E_PARTS_LOST, CAUSE_PARTS_UNEXPLAINED,
                         "%s. Roll back and write the rows again", commit->unexplained);
    else if (commit->unexplained && !record->discarding)
        error_set_caused(&commit->trouble, CHXA_E_BLOCKED, CAUSE_PARTS_UNEXPLAINED,
                         "%s. A client may count on their rows: see operations.md, \"Staged parts "
                         "that nothing explains\"",
                         commit->unexplained);
    commit_continue_pass(commit);
}

void commit_explain(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    commit_find_roots(commit, true);
    if (commit->n_roots) {
        op_blocking(op, explain_work, explained);
    } else {
        commit->explained = true;
        commit_continue_pass(commit);
    }
}
