/* SPDX-License-Identifier: Apache-2.0
 *
 * Rollback: Initialized or Prepared → Aborting → Aborted.
 *
 * After a crash      recovery finds
 *   before "decide"  the transaction unchanged.
 *   after "decide"   Aborting. It resumes at "clear", which removes any remaining parts.
 *
 * "clear" deletes the parts only when the store has recorded Aborting, so that no commit can follow.
 *
 * A root tells its branches after the decision (branch.h). A root or a branch may hold promised rows
 * if the store has lost its prepare, or the branch's root. Its record then lists them as discarded,
 * and "clear" moves them to lost/. store_restored.h has the rules for a transaction that may have been
 * committed.
 */
#include "op/commit/commit.h"
#include "op/commit/unbind.h"
#include "op/shards/branch_prepare.h"
#include "op/shards/shards.h"
#include "op/txn/answered_writes.h"
#include "op/txn/promise.h"
#include "op/txn/saved.h"
#include "op/txn/store_restored.h"
#include "op/txn/txn.h"
#include "op/txn/txn_writes.h"
#include "op/write/batch.h"
#include "op/write/write.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"

#include <assert.h>
#include <stdlib.h>

struct rollback {
    struct op op;
    char *reason;
    enum causes causes;
    bool is_unasked; /* and it drops answered writes */
    enum store_restored_asker asker;
    struct branch_round *round; /* while "branches" reads; else NULL */
    char **roots;               /* every disk that may have staged parts */
    size_t n_roots;
};

static op_step_run rollback_drain, rollback_branches, rollback_decide, rollback_clear,
    rollback_record;

static const struct op_step rollback_steps[] = {
    /* cancel the writes in flight, wait until they have ended */
    {"drain", rollback_drain, STEP_LEADS, FOR_ALL},
    /* a root: check that no branch has committed */
    {"branches", rollback_branches, STEP_LEADS, FOR_SHARDS},
    /* record Aborting; only Aborted can follow */
    {"decide", rollback_decide, STEP_SENDS, FOR_ALL},
    /* remove the staging folder */
    {"clear", rollback_clear, STEP_SENDS, FOR_ALL},
    /* record Aborted */
    {"record", rollback_record, STEP_SENDS, FOR_ALL},
};

OP_KIND(rollback);

/* Joins the reason and why the transaction is rollback-only; malloc'd, or NULL. Call it before the
 * drain: the batches that the drain cancels are not the cause. */
static char *whole_reason(const struct txn *txn, const char *reason)
{
    struct error lost = {0};
    if (txn->record.state != CHXA_INITIALIZED || batch_check(txn, &lost) == 0)
        return mem_strdup(reason);
    char *whole = mem_printf("%s%s%s", reason ? reason : "", reason ? "; before that: " : "",
                             error_message(&lost));
    error_clear(&lost);
    return whole;
}

void rollback_warn_unasked(const struct chxa_record *record, const char *reason)
{
    log_warn("answered INSERTs are rolled back, and nobody has asked for it",
             "xid=%s user=\"%s\" address=%s reason=\"%s\"", record->xid,
             record->user ? record->user : "", record->address ? record->address : "-", reason);
    metrics_count(METRIC_unasked_rollbacks_total, 1, NULL, NULL);
}

/* The write of an implicit transaction is answered only after the commit. Without its journal, a
 * transaction may have had any. */
static bool has_answered_writes(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    if (record->parent || chxa_has_prefix(record->xid, "insert:") ||
        chxa_has_prefix(record->xid, "token:"))
        return false;
    return txn->n_known || record->n_writes || (record->has_writes && (txn->unread || txn->lost));
}

void rollback_start(struct txn *txn, struct chxa_reason reason)
{
    struct rollback *rollback = mem_alloc(sizeof *rollback);
    rollback->reason = whole_reason(txn, reason.text);
    rollback->causes = reason.causes;
    rollback->is_unasked = reason.text && has_answered_writes(txn);
    rollback->asker = store_restored_asker(txn);
    txn->op = &rollback->op;
    op_start(&rollback->op, &rollback_kind, txn->coord, txn,
             txn->record.state == CHXA_ABORTING ? rollback_clear : rollback_drain);
}

/* A fallback: the last write to end wakes the operation. */
#define DRAIN_POLL_MS 50u

static void rollback_drain(struct op *op)
{
    if (op->tries == 1)
        write_cancel_all(op->txn);
    if (op->txn->writes_in_flight)
        op_retry(op, NULL, DRAIN_POLL_MS);
    else
        op_goto(op, chxa_record_is_root(&op->txn->record) ? rollback_branches : rollback_decide);
}

static void rollback_later(struct op *op)
{
    op_retry(op, NULL, op_backoff_ms(op->tries, op->coord->config->commit_retry_ms, 60000));
}

/* Returns the error of a record that could not be read, or 0. One that cannot be decoded shows
 * nothing, now or later. */
static int judge_branches(struct op *op, struct branch_round *round, enum txn_doubt *ret_doubt)
{
    *ret_doubt = DOUBT_NONE;
    for (size_t i = 0; round && i < round->n_replies; i++) {
        const struct branch_reply *reply = &round->replies[i];
        if (reply->error.code == CHXA_E_INVALID_RECORD)
            continue;
        if (reply->error.code)
            return error_set(&op->error, reply->error.code, "%s: %s", reply->name,
                             error_message(&reply->error));
        enum txn_doubt doubt = store_restored_judge_branch(op->txn, reply->state, reply->causes);
        if (doubt != DOUBT_NONE && *ret_doubt != DOUBT_DECIDED)
            *ret_doubt = doubt;
    }
    return 0;
}

static void rollback_branches(struct op *op)
{
    struct rollback *rollback = (struct rollback *)op;
    struct txn *txn = op->txn;
    if (rollback->round == NULL) {
        rollback->round = branch_round_new(op->coord, chxa_branches_elsewhere(&txn->record));
        if (rollback->round)
            branch_round_read(rollback->round);
    }
    if (rollback->round && branch_round_ends_step(rollback->round, op))
        return;
    enum txn_doubt doubt;
    int code = judge_branches(op, rollback->round, &doubt);
    branch_round_free(rollback->round);
    rollback->round = NULL;
    if (code == 0)
        code = store_restored_check_root(txn, doubt, rollback->asker, &op->error);
    if (code == 0) {
        txn_note(txn, NULL);
        op_next(op);
    } else if (txn_insists(op, code)) {
        txn_note(txn, "%s", error_message(&op->error));
        rollback_later(op);
    } else {
        op_end(op, code);
    }
}

static void rollback_decided(struct op *op, int code)
{
    const struct rollback *rollback = (struct rollback *)op;
    enum chxa_state state = op->txn->record.state;
    if (state == CHXA_ABORTING) {
        if (rollback->is_unasked)
            rollback_warn_unasked(&op->txn->record, rollback->reason);
        if (op->txn->record.token)
            branches_tell(op->txn);
        op_next(op);
    } else if (state != CHXA_INITIALIZED && state != CHXA_PREPARED) {
        op_end(op, 0);                          /* somebody else ended it */
    } else if (code == CHXA_E_STORE_CONFLICT) { /* an earlier change, whose answer was lost */
        op_retry(op, NULL, 0);
    } else if (!txn_insists(op, code)) {
        op_end(op, code);
    } else {
        txn_note(op->txn, "%s", error_message(&op->error));
        rollback_later(op);
    }
}

static void encode_work(struct op *op)
{
    const struct chxa_record *record = &op->txn->record;
    /* The list only shows what was rolled back. If encoding fails, roll back without it. */
    (void)chxa_writes_encode(record->writes, record->n_writes, &op->txn->encoded);
}

static void amend_outcome(struct op *op, struct chxa_record *record)
{
    const struct txn *txn = op->txn;
    bool promised =
        txn->record.state == CHXA_PREPARED ? branch_is_orphaned(txn) : txn->noted != NULL;
    store_restored_amend(op, record);
    if (!promised || (!shares_matter(txn) && !op->coord->history.rebooted))
        return;
    record_discard_all(record, &txn->record);
    if (record->copy_of)
        log_error("hazard: the rows of a copy move to lost/", "xid=%s reason=\"%s\"", op->xid,
                  txn->given_reason ? txn->given_reason : "");
    else if (record->parent)
        log_error("hazard: the store has lost the root or the prepare of a branch: its rows move "
                  "to lost/",
                  "xid=%s root=%s", op->xid, record->parent);
    else if (!op->coord->history.rebooted)
        log_error("hazard: the store may have lost the prepare of a root: its rows move to lost/",
                  "xid=%s", op->xid);
    else
        log_error("hazard: the store may have lost a prepare, and the machine was restarted: the "
                  "rows move to lost/",
                  "xid=%s", op->xid);
}

static void encoded(struct op *op)
{
    const struct rollback *rollback = (const struct rollback *)op;
    txn_store_amended(op, CHXA_ABORTING, (struct chxa_reason){rollback->reason, rollback->causes},
                      false, amend_outcome, rollback_decided);
}

static void rollback_decide(struct op *op)
{
    const struct chxa_record *record = &op->txn->record;
    mem_replace(&op->txn->encoded, NULL);
    if (record->state == CHXA_INITIALIZED && record->n_writes)
        op_blocking(op, encode_work, encoded);
    else
        encoded(op);
}

static void clear_work(struct op *op)
{
    struct rollback *rollback = (struct rollback *)op;
    const struct chxa_record *record = &op->txn->record;
    if (record->n_discarded == 0)
        op->work_code = staged_remove(op->xid, rollback->roots, rollback->n_roots, &op->work_error);
    for (size_t i = 0; record->n_discarded && op->work_code == 0 && i < rollback->n_roots; i++) {
        bool kept;
        op->work_code = saved_put_away(rollback->roots[i], op->xid, record, &kept, &op->work_error);
    }
}

static void rollback_cleared(struct op *op)
{
    if (op->work_code == 0) {
        txn_note(op->txn, NULL);
        op_next(op);
        return;
    }
    txn_note(op->txn, "cannot remove the staged rows yet: %s", error_message(&op->work_error));
    rollback_later(op);
}

static void rollback_clear(struct op *op)
{
    struct rollback *rollback = (struct rollback *)op;
    assert(op->txn->record.state == CHXA_ABORTING);
    if (promise_ends_step(op) || unbind_ends_step(op))
        return;
    if (saved_is_moving_back(op->coord, op->xid)) {
        op_retry(op, NULL, RESTORE_POLL_MS);
        return;
    }
    if (rollback->roots == NULL)
        rollback->roots = txn_roots(op->txn, true, &rollback->n_roots);
    op_blocking(op, clear_work, rollback_cleared);
    op_sent(op);
}

static void rollback_recorded(struct op *op, int code)
{
    if (op->txn->record.state != CHXA_ABORTING) {
        op_next(op);
        return;
    }
    txn_note(op->txn, "cannot record the rollback in the store yet: %s",
             coord_error_text(op->coord, code));
    rollback_later(op);
}

static void rollback_record(struct op *op)
{
    txn_store_state(op, CHXA_ABORTED, chxa_record_reason(&op->txn->record), false,
                    rollback_recorded);
}

static void rollback_finished(struct op *op, int code)
{
    branch_round_free(((struct rollback *)op)->round);
    txn_op_finished(op->txn, op, TXN_ROLLBACK, code);
}

static void rollback_release(struct op *op)
{
    struct rollback *rollback = (struct rollback *)op;
    mem_free_texts(rollback->roots, rollback->n_roots);
    free(rollback->reason);
    free(rollback);
}
