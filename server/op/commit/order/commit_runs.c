/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a job's failed run from replacing its next one. A commit goes on when its client gives up, so it
 * may get its turn only after the retry has succeeded. The model is tests/model/runs.pml.
 *
 * A *run* is a commit that removes rows, and is no branch. Runs that replace the same partition have the
 * order in which they were asked for.
 *   - At one node, a run waits for the earlier ones, unless they are blocked.
 *   - Nodes have no common queue. A run is *superseded* once a later one is decided (removals.h).
 *   - A superseded run is decided only while its client waits for it, because the later one is then no
 *     retry. Otherwise it is rolled back. If it is prepared, it is blocked until somebody ends it.
 *
 * overtaken.h has a stricter rule for a prepared run, if the later one began only after its last write.
 *
 * After a crash, an undecided run goes on only if it has a promise, which has its time; or if it is
 * blocked, and its record then says whether it is superseded.
 */
#include "op/commit/order/commit_runs.h"

#include "base/clock.h"
#include "op/commit/commit_state.h"
#include "op/commit/order/footprint.h"
#include "op/commit/order/removals.h"
#include "op/txn/patience.h"
#include "record/record_delete.h"

#include <stdlib.h>

#define POLL_MS 100U

static bool is_undecided_run(const struct txn *txn)
{
    enum chxa_state state = txn->record.state;
    return txn->asked_ms && (state == CHXA_INITIALIZED || state == CHXA_PREPARED) &&
           txn->record.parent == NULL && removal_in(&txn->record) && !commit_completes_removal(txn);
}

/* Returns a table that `txn` contests with an earlier, undecided run, malloc'd; or NULL. */
static char *contested_with_earlier(const struct txn *txn, const struct txn *other)
{
    bool is_earlier = other->asked_ms < txn->asked_ms && is_undecided_run(other);
    return is_earlier ? footprint_contested(&txn->record, &other->record) : NULL;
}

static void supersede(struct txn *txn, int64_t later_ms)
{
    if (later_ms > txn->asked_ms && later_ms > txn->commit->later_ms)
        txn->commit->later_ms = later_ms;
}

void runs_resume(struct txn *txn)
{
    txn->asked_ms = txn->record.changed_ms;
    if (chxa_record_has_cause(&txn->record, CAUSE_SUPERSEDED))
        txn->commit->later_ms = patience_now_ms(txn->coord);
}

bool runs_must_wait(const struct commit *commit)
{
    struct txn *txn = commit->op.txn;
    struct txn *other = NULL;
    if (!is_undecided_run(txn))
        return false;
    TAILQ_FOREACH (other, &txn->coord->txns, link) {
        char *table = other->record.blocked ? NULL : contested_with_earlier(txn, other);
        if (table == NULL)
            continue;
        txn_note(txn, "waiting for the commit of transaction %s, which %s %s and came first",
                 txn_xid(other), delete_in(&other->record) ? "deletes from" : "overwrites", table);
        free(table);
        if (!commit->was_held) /* what it has waited for may be back */
            op_wake(other->op);
        return true;
    }
    return false;
}

void runs_take_removals(struct commit *commit, const char *removals)
{
    struct txn *txn = commit->op.txn;
    json_t *replaced = footprint_replaced(&txn->record);
    supersede(txn, removals_latest_ms(removals, replaced));
    free(commit->removals);
    commit->removals = removals_add(removals, replaced, txn->asked_ms, txn->record.created_ms,
                                    txn_xid(txn), commit->serial);
    json_decref(replaced);
}

/* True for a run that got its 202 a moment ago, and has waited for nobody. A client may start the
 * commits of several days in that way, and the small ones then pass the large ones. */
static bool is_under_way(const struct commit *commit)
{
    const struct txn *txn = commit->op.txn;
    return txn->heard_ms && !commit->has_waited && commit->blocks == 0 &&
           clock_wall_ms() < txn->asked_ms + PATIENCE_SILENT_MS;
}

/* Ends the step of a superseded run whose client is gone. */
static void give_up(struct commit *commit)
{
    struct op *op = &commit->op;
    commit->given_up_ms = 0;
    if (op->txn->record.state == CHXA_PREPARED) {
        error_set_caused(&commit->trouble, CHXA_E_BLOCKED, CAUSE_SUPERSEDED,
                         RUNS_SUPERSEDED
                         ". Roll it back if that was the job's next run, and else commit it again");
        op_goto(op, commit_block);
    } else {
        op_end(op,
               error_set_caused(&op->error, CHXA_E_WRONG_STATE, CAUSE_SUPERSEDED, RUNS_SUPERSEDED));
    }
}

bool runs_superseded_ends_step(struct commit *commit)
{
    struct txn *txn = commit->op.txn;
    int64_t later_ms = txn->commit->later_ms;
    if (later_ms == 0 || is_under_way(commit) || patience_is_awaited(txn, later_ms)) {
        commit->given_up_ms = 0;
        return false;
    }
    uint64_t now_ms = clock_monotonic_ms();
    if (commit->given_up_ms == 0)
        commit->given_up_ms = now_ms + (txn->record.blocked ? 0 : PATIENCE_SILENT_MS);
    if (now_ms >= commit->given_up_ms) {
        give_up(commit);
        return true;
    }
    txn_note_caused(txn, CAUSE_SUPERSEDED,
                    RUNS_SUPERSEDED ". It commits only if it is asked again");
    commit->was_held = true;
    txn_pump(txn); /* a rollback need not wait */
    op_retry(&commit->op, NULL, POLL_MS);
    return true;
}

void runs_decide(const struct txn *txn)
{
    struct txn *other = NULL;
    if (!is_undecided_run(txn))
        return;
    TAILQ_FOREACH (other, &txn->coord->txns, link) {
        char *table = contested_with_earlier(txn, other);
        if (table) {
            supersede(other, txn->asked_ms);
            op_wake(other->op); /* so that its record says so */
        }
        free(table);
    }
}
