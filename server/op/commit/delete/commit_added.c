/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit step "added", which runs the check of added_rows.h as late as possible before the decision.
 * The step table is in commit.c. After a crash, recovery finds the old state.
 */
#include "op/commit/commit_private.h"

#include "op/commit/commit_state.h"
#include "op/commit/delete/added_rows.h"
#include "record/record_delete.h"

/* A branch is checked by its root. With a doubt, the new rows may be the transaction's own. */
bool commit_must_check_added(const struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    return !commit->checked_added && !commit_is_decided(commit) && txn->record.parent == NULL &&
           !txn->commit->decide_anyway && txn->doubt == DOUBT_NONE && removal_in(&txn->record);
}

static void checked(void *arg, int code, struct error *error)
{
    struct commit *commit = arg;
    if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE) {
        commit_begin_attempt(commit);
        txn_note(commit->op.txn, "waiting for ClickHouse: %s", error_message(error));
        commit_wait(commit, commit_quiet);
        return;
    }
    commit->checked_added = true;
    if (code)
        error_move(&commit->trouble, error);
    commit_continue_pass(commit);
}

void commit_added(struct op *op)
{
    if (op->txn->give_way)
        txn_give_way(op);
    else
        added_rows_check(op->txn, checked, op);
}
