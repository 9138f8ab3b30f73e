/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps "views" and "columns", with which each attempt begins. The step table is in commit.c.
 *
 * They find the changes that no table's structure shows (changed_views.h, changed_columns.h). After one
 * of them the staged rows are *outdated*: the commit attaches no more of them, and converts or blocks as
 * after an ALTER. Nothing is stored, so recovery looks again.
 */
#include "op/commit/commit_private.h"

#include "op/commit/changed/changed_columns.h"
#include "op/commit/commit_state.h"
#include "op/copies/copies.h"

/* An operator who discards or converts has accepted the rows that are staged. */
static bool heeds_changes(const struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    return !commit->obey && !txn->record.converted_to && !txn->record.placed &&
           !txn->record.discarding && !txn->commit->decide_anyway && !copy_is_spent(txn);
}

/* On an empty disk every view is new, and "check" will find that there are no rows to convert. */
bool commit_must_find_changes(const struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    bool has_lost_rows = txn->lost_disk && txn->record.total_parts && !commit_is_decided(commit);
    return !commit->knows_changes && txn->record.n_writes && !has_lost_rows &&
           heeds_changes(commit);
}

bool commit_is_outdated(const struct commit *commit)
{
    return commit->outdated.code && heeds_changes(commit);
}

bool commit_refuses_outdated(struct commit *commit)
{
    bool refuses = commit_is_decided(commit) && commit_is_outdated(commit);
    if (refuses)
        error_copy(&commit->op.error, &commit->outdated);
    return refuses;
}

/* Any other failure blocks the commit like a changed view. */
static void views_known(struct op *op, int code)
{
    struct commit *commit = (struct commit *)op;
    error_clear(&commit->outdated);
    if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE) {
        commit_wait_for_clickhouse(commit, &commit->views.error);
        return;
    }
    if (commit->views.error.code)
        error_copy(&commit->outdated, &commit->views.error);
    op_next(op);
}

void commit_views(struct op *op)
{
    changed_views_find(op, &((struct commit *)op)->views, views_known);
}

static void columns_known(struct op *op, int code, struct error *error)
{
    struct commit *commit = (struct commit *)op;
    if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    if (code && commit->views.error.code)
        error_set_caused(&commit->outdated, code, error->causes, "%s; %s", error_message(error),
                         error_message(&commit->views.error));
    else if (code)
        error_move(&commit->outdated, error);
    commit->needs_operator = code || (commit->views.error.code && !commit->views.can_replay);
    commit->knows_changes = true;
    op_goto(op, commit_check);
}

void commit_columns(struct op *op)
{
    changed_columns_find(op, &((struct commit *)op)->views, columns_known);
}
