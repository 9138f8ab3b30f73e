/* SPDX-License-Identifier: Apache-2.0
 *
 * Abandon: an operator ends a transaction of another node that is gone for good.
 *
 * It takes one atomic change (store_abandon). The change proves that nobody holds the owner's lock,
 * raises the owner's epoch to fence a process that was only suspended, and replaces the record.
 * After a crash it is either done or not, and repeating the request shows which.
 *
 * A transaction without a commit decision becomes Aborted. A decided commit is never undone. It
 * becomes Committed with the outcome `hazard` and all parts listed as discarded, because this node
 * cannot know which ones the owner attached. If the owner returns, it obeys (recover.c,
 * commit_blocked.c): it attaches nothing more, and sets its remaining parts aside.
 *
 * The branches of an abandoned root follow it by themselves (branch.h). Nobody gathers their outcomes
 * any more, so a decided root is `hazard` even if it has no parts of its own. If it removes rows, the next
 * run still waits for them (commit_rivals.c).
 */
#include "op/txn/txn.h"
#include "op/txn/txn_store.h"
#include "op/txn/txn_writes.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "store/store_settle.h"

#include <stdlib.h>
#include <string.h>

#define CONFLICTS_MAX 5u

struct abandon {
    struct op op;
    coord_cb *done;
    void *arg;
    char *reason;
    struct access_caller *caller;
    struct chxa_record record; /* as read; .xid is NULL until then */
    struct chxa_record next;   /* the record to store */
    unsigned conflicts;
    bool replay;
};

static op_step_run abandon_read, abandon_record;

static const struct op_step abandon_steps[] = {
    /* read the record, check that it may be abandoned */
    {"read", abandon_read, STEP_READS, FOR_ALL},
    /* atomically fence the absent owner and end the transaction */
    {"record", abandon_record, STEP_SENDS, FOR_ALL},
};

OP_KIND(abandon);

void coord_abandon(struct coord *coord, struct access_caller *caller, const char *xid,
                   const char *reason, coord_cb *done, void *arg)
{
    struct abandon *abandon = mem_alloc(sizeof *abandon);
    abandon->done = done;
    abandon->arg = arg;
    abandon->reason = mem_strdup(reason);
    abandon->caller = access_hold(caller);
    abandon->op.xid = mem_strdup(xid);
    op_start(&abandon->op, &abandon_kind, coord, NULL, NULL);
}

/* ---- read ---- */

static void was_read(void *arg, const struct store_result *result)
{
    struct abandon *abandon = arg;
    struct op *op = &abandon->op;
    if (result->code == CHXA_E_TXN_NOT_FOUND) {
        op_fail(op, result->code, "transaction %s does not exist", op->xid);
        return;
    }
    if (result->code) {
        op_fail(op, result->code, "%s", chxa_error_text(result->code));
        return;
    }
    chxa_record_clear(&abandon->record);
    abandon->record = *result->record;
    *result->record = (struct chxa_record){0};
    const struct chxa_record *record = &abandon->record;
    bool finished = chxa_state_kind(record->state) == CHXA_KIND_FINAL;
    bool was_rolled_back =
        record->state == CHXA_ABORTED && record->ended_by_node; /* by a stand-in */
    abandon->replay = (finished && record->abandoned_by) || was_rolled_back;
    if (abandon->replay)
        op_end(op, 0);
    else if (finished)
        op_fail(op, CHXA_E_WRONG_STATE,
                "transaction %s is %s: only an unfinished transaction can be abandoned", op->xid,
                chxa_state_name(record->state));
    else if (strcmp(record->owner, op->coord->config->node) == 0)
        op_fail(
            op, CHXA_E_OWNER_ALIVE,
            "this node owns transaction %s and is running: commit, roll back or resolve it here",
            op->xid);
    else
        op_next(op);
}

static void abandon_read(struct op *op)
{
    struct abandon *abandon = (struct abandon *)op;
    store_get(op->coord->store, op->xid, was_read, abandon);
}

/* ---- record ---- */

static void was_recorded(void *arg, const struct store_result *result)
{
    struct abandon *abandon = arg;
    struct op *op = &abandon->op;
    const struct chxa_record *record = &abandon->record;
    if (result->code == 0) {
        log_warn("transaction abandoned", "xid=%s owner=%s from=%s to=%s reason=\"%s\"", op->xid,
                 record->owner, chxa_state_name(record->state),
                 chxa_state_name(abandon->next.state), abandon->reason);
        metrics_transition(abandon->next.state);
        op_next(op);
    } else if (result->code == CHXA_E_STORE_CONFLICT && ++abandon->conflicts < CONFLICTS_MAX) {
        op_goto(op, abandon_read); /* changed by another operator, or by the owner */
    } else if (result->code == CHXA_E_OWNER_ALIVE) {
        op_fail(op, result->code,
                "node %s (%s) is still running: end transaction %s there. To abandon it, stop that "
                "node first",
                record->owner, record->owner_url, op->xid);
    } else {
        op_fail(op, result->code, "cannot record %s in the store: %s",
                chxa_state_name(abandon->next.state), chxa_error_text(result->code));
    }
}

static void abandon_record(struct op *op)
{
    struct abandon *abandon = (struct abandon *)op;
    const struct chxa_record *record = &abandon->record;
    struct chxa_record *next = &abandon->next;
    chxa_record_clear(next);
    chxa_record_copy(record, next);
    next->version = record->version;
    /* A decided commit is never undone. It ends as Committed and lists what may be missing. */
    next->state = record->state == CHXA_COMMITTING ? CHXA_COMMITTED : CHXA_ABORTED;
    txn_stamp(next);
    next->blocked = next->discarding = false;
    /* The writes of an Initialized transaction were lost with its owner. */
    next->has_writes = record->n_writes > 0;
    chxa_record_set_reason(next, NO_REASON);
    chxa_record_give_reason(next, abandon->reason, 0);
    mem_replace(&next->abandoned_by, op->coord->config->node);
    record_ender(next, abandon->caller);
    free(next->op_id);
    next->op_id = coord_op_id(op->coord);
    if (next->state == CHXA_COMMITTED)
        record_discard_all(next, record);
    if (next->state == CHXA_COMMITTED &&
        (next->n_discarded || next->branches || chxa_record_removes(next)))
        next->heuristic = CHXA_HEURISTIC_HAZARD;
    store_settle_abandon(op->coord->store, next,
                         clock_monotonic_ms() + op->coord->config->store_timeout_ms, was_recorded,
                         abandon);
    op_sent(op);
}

/* ---- the answer ---- */

static void abandon_finished(struct op *op, int code)
{
    struct abandon *abandon = (struct abandon *)op;
    struct chxa_record shown = abandon->replay || code ? abandon->record : abandon->next;
    shown.writes = abandon->record.writes;
    shown.n_writes = abandon->record.n_writes;
    struct coord_reply reply = {
        .code = code,
        .error = &op->error,
        .record = shown.xid ? &shown : NULL,
        .replay = abandon->replay,
    };
    if (code)
        metrics_error(code);
    abandon->done(abandon->arg, &reply);
}

static void abandon_release(struct op *op)
{
    struct abandon *abandon = (struct abandon *)op;
    chxa_record_clear(&abandon->record);
    chxa_record_clear(&abandon->next);
    free(abandon->reason);
    access_release(abandon->caller);
    free(abandon);
}
