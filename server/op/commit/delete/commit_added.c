/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps that run the check of added_rows.h: "added" as late as possible before the decision, and
 * "recheck" before a removal that comes late. The step table is in commit.c. Neither changes the state.
 * "added" also repeats the check of an empty reload (op/write/delete/reload_check.h).
 */
#include "op/commit/commit_private.h"

#include "base/clock.h"
#include "op/commit/commit_overwrite.h"
#include "op/commit/commit_state.h"
#include "op/commit/delete/added_rows.h"
#include "op/commit/delete/commit_delete.h"
#include "op/commit/order/commit_runs.h"
#include "op/write/delete/reload_check.h"
#include "record/record_delete.h"

#define PROMPT_MS 500U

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
    commit_end_check(commit);
    if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE) {
        commit_begin_attempt(commit);
        txn_note(commit->op.txn, "waiting for ClickHouse: %s", error_message(error));
        commit_wait(commit, commit_quiet);
    } else if (code) {
        error_move(&commit->trouble, error);
        commit_continue_pass(commit);
    } else {
        op_next(&commit->op);
    }
}

static void reload_checked(void *arg, int code, struct error *error)
{
    struct error late = {};
    if (code == CHXA_E_EMPTY_RELOAD)
        error_set_caused(&late, CHXA_E_BLOCKED, CAUSE_ROWS_CHANGED,
                         "rows were added after the reload was checked, so roll back, and run the "
                         "job again: %s",
                         error_message(error));
    else if (code == CHXA_E_BUSY) /* a replica lags */
        error_set(&late, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(error));
    checked(arg, late.code ? late.code : code, late.code ? &late : error);
    error_clear(&late);
}

static void removals_checked(void *arg, int code, struct error *error)
{
    struct op *op = arg;
    if (code)
        checked(op, code, error);
    else
        reload_check(op->coord, op->xid, (struct reload_question){.is_repeated = true},
                     reload_checked, op);
}

/* A run that has lost its turn for good ends as such, whatever has become of its rows. */
void commit_added(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (op->txn->give_way) {
        txn_give_way(op);
    } else if (!commit_must_check_added(commit)) {
        op_next(op);
    } else if (op->txn->deciding || !runs_superseded_ends_step(commit)) {
        commit->checked_added = true;
        commit_begin_check(commit);
        added_rows_check(op->txn, removals_checked, op);
    }
}

static void rechecked(void *arg, int code, struct error *error)
{
    struct commit *commit = arg;
    if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE)
        commit_wait_for_clickhouse(commit, error);
    else if (code == CHXA_E_BLOCKED || code == CHXA_E_PARTS_LOST)
        commit_cannot_overwrite(commit, error);
    else if (code)
        commit_trouble(commit, error);
    else if (commit_table(commit)->overwrite)
        op_goto(&commit->op, commit_mark);
    else
        commit_arm_unless_orphaned(commit);
}

/* No check can cover the last moment, as without chxa. A second one so soon would only block the commits
 * of jobs that a writer has just missed. */
void commit_recheck(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_delete *deletion = commit_table(commit)->deletion;
    uint64_t checked_ms = op->txn->unadded_ms;
    if (deletion && deletion->change) /* the check would blame others for the ALTER's effect */
        commit_refuse_change(commit);
    else if (checked_ms && clock_monotonic_ms() - checked_ms < PROMPT_MS)
        rechecked(op, 0, NULL);
    else
        added_rows_check_table(op->txn, commit_table(commit)->target, commit_parts_sent(commit),
                               rechecked, op);
}
