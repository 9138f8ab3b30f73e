/* SPDX-License-Identifier: Apache-2.0
 *
 * See stand_in.h. Each change leads back to "read", so every step starts from the store's record.
 * After a crash, the next request or the sweep of any node does the same.
 */
#include "op/copies/stand_in.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/copies/copies.h"
#include "op/copies/copies_state.h"
#include "op/shards/branch_round.h"
#include "op/shards/peers.h"
#include "op/txn/store_restored.h"
#include "op/txn/txn_writes.h"
#include "store/store_settle.h"

#include <stdlib.h>
#include <string.h>

#define TURN_POLL_MS   2u
#define PAUSE_FIRST_MS 10u
#define PAUSE_MAX_MS   500u
#define SAME_BYTES     4096u  /* of a reason; the store cuts a long one */
#define ASK_MAX_MS     30000u /* no 202 may come before the decision, so slow checks fail */

struct stand_in {
    struct op op;
    coord_cb *done;
    void *arg;
    enum txn_event event;
    struct access_caller *caller; /* a counted reference */
    char *reason;
    char *waiver; /* until it is passed on */
    uint64_t quorum, deadline_ms;
    struct chxa_record record; /* as last read; .xid is NULL until then */
    struct chxa_record next;   /* for "record" */
    struct branch_round *round;
    unsigned pauses;
    bool gives_up;
    bool is_sent;     /* the round's answers are not judged yet */
    bool changed;     /* it has changed the record's state */
    bool has_blocked; /* it has stored a reason. Once is enough: the words may differ each time */
    char *waiting;    /* for whom, if it ends with that */
    enum causes waiting_causes;
};

static op_step_run stand_in_read, stand_in_parent, stand_in_history, stand_in_branches,
    stand_in_ask, stand_in_gather, stand_in_record;

static const struct op_step stand_in_steps[] = {
    /* read the record, and choose what to do */
    {"read", stand_in_read, STEP_READS, FOR_COPIES},
    /* a branch or a copy: read the record that it obeys */
    {"parent", stand_in_parent, STEP_READS, FOR_COPIES},
    /* a rollback: check that the store has not gone back */
    {"history", stand_in_history, STEP_READS, FOR_COPIES},
    /* and that no branch has committed */
    {"branches", stand_in_branches, STEP_LEADS, FOR_COPIES},
    /* a commit: have the copy and the branches check */
    {"ask", stand_in_ask, STEP_SENDS, FOR_COPIES},
    /* wait until they have finished */
    {"gather", stand_in_gather, STEP_SENDS, FOR_COPIES},
    /* store the change; back to read */
    {"record", stand_in_record, STEP_SENDS, FOR_COPIES},
};

OP_KIND(stand_in);

static bool has_parts(const struct chxa_record *record)
{
    return chxa_record_removes(record) || record->old_writes || record->total_parts ||
           chxa_record_totals(record).parts;
}

bool stand_in_is_due(const struct coord *coord, const struct chxa_record *record,
                     enum txn_event event)
{
    bool is_open =
        record->state != CHXA_UNKNOWN && chxa_state_kind(record->state) != CHXA_KIND_FINAL;
    if (!is_open || record->parent || !coord->peers || !peers_is_gone(coord->peers, record->owner))
        return false;
    if (record->copies)
        return true;
    if (event == TXN_ROLLBACK)
        return record->state != CHXA_COMMITTING;
    return event == TXN_COMMIT && record->state != CHXA_INITIALIZED && !has_parts(record);
}

void stand_in(struct coord *coord, const struct stand_in_request *request, coord_cb *done,
              void *arg)
{
    struct stand_in *stand_in = mem_alloc(sizeof *stand_in);
    stand_in->done = done;
    stand_in->arg = arg;
    stand_in->event = request->event;
    stand_in->caller = access_hold(request->caller);
    stand_in->reason = mem_strdup(request->reason);
    stand_in->waiver = mem_strdup(request->waiver);
    stand_in->quorum = request->quorum;
    stand_in->gives_up = request->gives_up;
    stand_in->deadline_ms = clock_monotonic_ms() + request->wait_ms;
    stand_in->op.xid = mem_strdup(request->xid);
    op_start(&stand_in->op, &stand_in_kind, coord, NULL, NULL);
}

static bool is_own(const struct stand_in *stand_in)
{
    const char *owner = stand_in->record.owner;
    return owner && strcmp(owner, stand_in->op.coord->config->node) == 0;
}

static void leave_to_owner(struct stand_in *stand_in)
{
    op_end(&stand_in->op, record_is_elsewhere(&stand_in->record, &stand_in->op.error));
}

[[nodiscard]] static bool read_failure_ends_step(struct stand_in *stand_in, int code)
{
    if (code)
        op_fail(&stand_in->op, code, "cannot read transaction %s from the store: %s",
                stand_in->op.xid, chxa_error_text(code));
    return code != 0;
}

/* ---- the changes; each returns the record for "record" ---- */

static struct chxa_record *change_to(struct stand_in *stand_in, enum chxa_state state)
{
    const struct chxa_record *record = &stand_in->record;
    struct chxa_record *next = &stand_in->next;
    struct coord *coord = stand_in->op.coord;
    bool decides = record->state == CHXA_INITIALIZED || record->state == CHXA_PREPARED;
    chxa_record_clear(next);
    chxa_record_copy(record, next);
    next->version = record->version;
    next->state = state;
    next->blocked = false;
    free(next->op_id);
    next->op_id = coord_op_id(coord);
    if (record->state != CHXA_ABORTING)
        chxa_record_set_reason(next, NO_REASON);
    if (state != record->state) {
        txn_stamp(next);
        mem_replace(&next->ended_by_node, coord->config->node);
    }
    if (decides && stand_in->reason)
        chxa_record_give_reason(next, stand_in->reason, 0);
    if (decides && stand_in->event != TXN_FINISH)
        record_ender(next, stand_in->caller);
    return next;
}

static struct chxa_record *roll_back(struct stand_in *stand_in)
{
    struct chxa_record *next = change_to(stand_in, CHXA_ABORTED);
    next->has_writes = stand_in->record.n_writes > 0; /* an Initialized one's are at its owner */
    return next;
}

static void decide(struct stand_in *stand_in)
{
    struct chxa_record *next = change_to(stand_in, CHXA_COMMITTING);
    if (stand_in->quorum > next->quorum)
        next->quorum = stand_in->quorum;
    if (next->copy)
        mem_replace(&next->picked, CHXA_PICKED_UNSENT);
}

static void finish(struct stand_in *stand_in)
{
    struct chxa_record *next = change_to(stand_in, CHXA_COMMITTED);
    const struct branch_round *round = stand_in->round;
    branch_round_outcome(round, false, next);
    for (size_t i = 0; round && i < round->n_replies; i++) {
        if (!round->replies[i].is_copy || round->replies[i].state == CHXA_COMMITTED)
            continue;
        record_discard_all(next, &stand_in->record); /* an operator has given up the copy */
        if (!chxa_picked_unsent(next))
            next->heuristic = CHXA_HEURISTIC_HAZARD;
    }
}

/* ---- read ---- */

static void new_round(struct stand_in *stand_in, bool with_copy)
{
    const struct chxa_record *record = &stand_in->record;
    json_t *others = chxa_record_is_root(record) ? chxa_branches_elsewhere(record) : json_array();
    if (with_copy)
        chxa_copy_append(record, others);
    branch_round_free(stand_in->round);
    stand_in->round = branch_round_new(stand_in->op.coord, others);
    stand_in->is_sent = false;
}

static void commit(struct stand_in *stand_in)
{
    const struct chxa_record *record = &stand_in->record;
    bool is_operators = record->discarding || record->converted_to;
    if ((has_parts(record) && record->copy == NULL) || (is_operators && !record->picked) ||
        (record->state == CHXA_PREPARED && store_restored_is_noted(record) && !is_own(stand_in))) {
        leave_to_owner(stand_in);
        return;
    }
    new_round(stand_in, true);
    op_goto(&stand_in->op, record->state == CHXA_PREPARED ? stand_in_ask : stand_in_gather);
}

/* Ends with what the state table says to the request. */
static void answer_by_state(struct stand_in *stand_in)
{
    struct op *op = &stand_in->op;
    bool refuses = stand_in->event != TXN_FINISH &&
                   txn_next(stand_in->record.state, stand_in->event).verdict == TXN_REFUSE;
    op_end(op, refuses ? record_refuses(&stand_in->record, stand_in->event, &op->error) : 0);
}

static void judge_root(struct stand_in *stand_in)
{
    struct op *op = &stand_in->op;
    const struct chxa_record *record = &stand_in->record;
    enum txn_event event = stand_in->event;
    bool commits = event == TXN_COMMIT ||
                   (event == TXN_FINISH && (record->blocked || record->state == CHXA_COMMITTING));
    bool is_lost = record->state == CHXA_INITIALIZED && (record->copies || stand_in->gives_up) &&
                   event != TXN_FINISH;
    if (record->state == CHXA_ABORTING) {
        roll_back(stand_in);
        op_goto(op, stand_in_record);
    } else if (is_lost || (event == TXN_ROLLBACK && record->state != CHXA_COMMITTING)) {
        op_goto(op, stand_in_history);
    } else if (record->state == CHXA_INITIALIZED) {
        leave_to_owner(stand_in);
    } else if (commits) {
        commit(stand_in);
    } else {
        answer_by_state(stand_in);
    }
}

static void was_read(void *arg, const struct store_result *result)
{
    struct stand_in *stand_in = arg;
    struct op *op = &stand_in->op;
    struct chxa_record *record = &stand_in->record;
    chxa_record_clear(record);
    if (read_failure_ends_step(stand_in, result->code))
        return;
    *record = *result->record;
    record->version = result->version;
    *result->record = (struct chxa_record){0};
    /* An owner stands in for itself only in a commit. An Initialized record has just moved here. */
    bool has_owner = is_own(stand_in) ? record->state == CHXA_INITIALIZED
                                      : !peers_is_gone(op->coord->peers, record->owner);
    if (chxa_state_kind(record->state) == CHXA_KIND_FINAL)
        answer_by_state(stand_in);
    else if (has_owner)
        leave_to_owner(stand_in);
    else if (record->parent)
        op_next(op);
    else
        judge_root(stand_in);
}

static void stand_in_read(struct op *op)
{
    store_get(op->coord->store, op->xid, was_read, op);
}

/* ---- parent ---- */

/* Rolls back a copy that its holder does not need, or whose node is retired, and else leaves it to
 * its owner. A copy of committed rows may be the last one, and its node may only be restarting. So
 * it stays until an operator retires that node. Should the node return then, it keeps the rows. */
static void judge_copy(struct stand_in *stand_in, const struct chxa_record *holder)
{
    struct op *op = &stand_in->op;
    const struct chxa_record *copy = &stand_in->record;
    const struct store_node *node = peers_find(op->coord->peers, copy->owner);
    bool is_same = holder->token && strcmp(holder->token, copy->token) == 0;
    bool is_unwanted = is_same && holder->state != CHXA_INITIALIZED && !holder->abandoned_by &&
                       (holder->state == CHXA_ABORTING || holder->state == CHXA_ABORTED ||
                        (!chxa_copy_is(holder, copy->xid) && copy_is_spare(copy, holder)));
    bool is_over = !is_same || holder->picked || chxa_state_kind(holder->state) == CHXA_KIND_FINAL;
    if (copy->state == CHXA_COMMITTING || !(is_unwanted || (is_over && node && node->retired))) {
        leave_to_owner(stand_in);
        return;
    }
    struct chxa_record *next = roll_back(stand_in);
    const char *why = is_unwanted ? "its holder does not need it" : "its node is retired";
    chxa_record_set_reason(next, (struct chxa_reason){.text = why});
    if (!is_unwanted)
        mem_replace(&next->abandoned_by, op->coord->config->node);
    op_goto(op, stand_in_record);
}

/* Commits or rolls back a branch, as its root says. Leaves one that waits, or an orphan, to its
 * owner. An orphan's rows must be kept, and its owner or an operator sees to that. */
static void judge_branch(struct stand_in *stand_in, const struct chxa_record *root)
{
    enum branch_verdict verdict = branch_judge(&stand_in->record, root);
    if (verdict == BRANCH_COMMITS) {
        stand_in->quorum = root->quorum;
        commit(stand_in);
    } else if (verdict == BRANCH_ROLLS_BACK) {
        mem_replace(&stand_in->reason, "its root needs none of its rows");
        roll_back(stand_in);
        op_goto(&stand_in->op, stand_in_record);
    } else {
        leave_to_owner(stand_in);
    }
}

static void parent_read(void *arg, const struct store_result *result)
{
    struct stand_in *stand_in = arg;
    const struct chxa_record none = {.state = CHXA_UNKNOWN};
    if (result->code != CHXA_E_TXN_NOT_FOUND && read_failure_ends_step(stand_in, result->code))
        return;
    if (stand_in->record.copy_of)
        judge_copy(stand_in, result->record ? result->record : &none);
    else
        judge_branch(stand_in, result->record ? result->record : &none);
}

static void stand_in_parent(struct op *op)
{
    const struct chxa_record *record = &((struct stand_in *)op)->record;
    store_get(op->coord->store, record->copy_of ? record->copy_of : record->parent, parent_read,
              op);
}

/* ---- history, branches ---- */

/* Goes on with the rollback, unless the store may have forgotten a commit of the transaction. It is
 * then left to its owner, because only its folder shows whether it was committed
 * (store_restored.h). */
static void history_read(void *arg, const struct store_result *result)
{
    struct stand_in *stand_in = arg;
    if (read_failure_ends_step(stand_in, result->code))
        return;
    if (stand_in->record.created_ms < result->version ||
        store_restored_is_noted(&stand_in->record)) {
        leave_to_owner(stand_in);
        return;
    }
    new_round(stand_in, false);
    if (stand_in->round)
        branch_round_read(stand_in->round);
    op_next(&stand_in->op);
}

static void stand_in_history(struct op *op)
{
    store_history_get(op->coord->store, history_read, op);
}

static void stand_in_branches(struct op *op)
{
    struct stand_in *stand_in = (struct stand_in *)op;
    struct branch_round *round = stand_in->round;
    if (round && branch_round_ends_step(round, op))
        return;
    for (size_t i = 0; round && i < round->n_replies; i++) {
        const struct branch_reply *reply = &round->replies[i];
        if (read_failure_ends_step(stand_in, reply->error.code))
            return;
        if (reply->missing || reply->state == CHXA_COMMITTING || reply->state == CHXA_COMMITTED) {
            leave_to_owner(stand_in);
            return;
        }
    }
    struct chxa_record *next = roll_back(stand_in);
    bool is_wanted = stand_in->event != TXN_ROLLBACK && stand_in->event != TXN_EXPIRE;
    if (is_wanted && !stand_in->record.has_writes && !stand_in->record.old_writes) {
        next->reason = mem_printf("it had no write yet: node %s is gone", next->owner);
        next->causes |= CAUSE_LEFT_EMPTY;
    } else if (stand_in->event != TXN_ROLLBACK) {
        next->reason = mem_printf(
            "node %s is gone, with rows that were not prepared: write them again", next->owner);
        next->causes |= CAUSE_LEFT_WITH_ROWS;
    }
    op_goto(op, stand_in_record);
}

/* ---- ask, gather ---- */

/* Sends the request, unless it is out. Returns true, and ends the step, while answers are missing. */
[[nodiscard]] static bool round_ends_step(struct stand_in *stand_in,
                                          const struct branch_request *request)
{
    if (stand_in->round == NULL)
        return false;
    if (!stand_in->is_sent) {
        branch_round_send(stand_in->round, request);
        op_sent(&stand_in->op);
    }
    stand_in->is_sent = branch_round_ends_step(stand_in->round, &stand_in->op);
    return stand_in->is_sent;
}

static bool finds_table_changed(const struct branch_round *round, bool at_copy)
{
    for (size_t i = 0; i < round->n_replies; i++)
        if ((round->replies[i].is_copy || !at_copy) &&
            round->replies[i].error.code == CHXA_E_SCHEMA_CHANGED)
            return true;
    return false;
}

static bool has_reason(const struct chxa_record *record, const char *reason)
{
    return record->reason && strncmp(record->reason, reason, SAME_BYTES) == 0;
}

/* Fails a commit that the copy or a branch has not agreed to. If a table has changed, first records
 * the commit as blocked, as its owner would, because that needs a person. The sweep then tries
 * again. */
static void refuse_commit(struct stand_in *stand_in, int code)
{
    const struct chxa_record *record = &stand_in->record;
    char *whom = branch_round_explain(stand_in->round);
    char *reason = mem_printf(
        "node %s cannot commit, and nobody can stand in for it now: %s%s", record->owner, whom,
        finds_table_changed(stand_in->round, true)
            ? ". Undo that change, or start the node again. Or abandon the transaction: chxa "
              "fsck then says how to restore its copy, whose rows can be converted"
            : "");
    bool blocks = code == CHXA_E_BLOCKED && finds_table_changed(stand_in->round, false) &&
                  record->copies && record->parent == NULL && !is_own(stand_in);
    if (blocks && !stand_in->has_blocked && !(record->blocked && has_reason(record, reason))) {
        struct chxa_record *next = change_to(stand_in, CHXA_PREPARED);
        next->blocked = true;
        if (stand_in->quorum > next->quorum)
            next->quorum = stand_in->quorum;
        chxa_record_set_reason(next, (struct chxa_reason){reason, record->causes});
        op_goto(&stand_in->op, stand_in_record);
    } else {
        op_fail(&stand_in->op, code, "%s", reason);
    }
    free(reason);
    free(whom);
}

static void stand_in_ask(struct op *op)
{
    struct stand_in *stand_in = (struct stand_in *)op;
    const struct chxa_record *record = &stand_in->record;
    struct branch_round *round = stand_in->round;
    const struct branch_request request = {
        .action = "check",
        .wait_ms = BRANCH_PREPARE_WAIT_MS,
        .quorum = stand_in->quorum > record->quorum ? stand_in->quorum : record->quorum,
        .tries_copies = record->copies > 0,
    };
    if (round_ends_step(stand_in, &request))
        return;
    int code = 0;
    bool pending = false;
    for (size_t i = 0; round && i < round->n_replies; i++) {
        struct branch_reply *reply = &round->replies[i];
        branch_reply_pass_committed(reply);
        reply->settled = reply->error.code == 0 && !reply->pending;
        pending = pending || reply->pending;
        if (reply->error.code && code != CHXA_E_SETTING_REFUSED)
            code = reply->error.code;
    }
    if (code) {
        bool keeps = code == CHXA_E_SETTING_REFUSED || code == CHXA_E_MEMBER_UNAVAILABLE;
        refuse_commit(stand_in, keeps ? code : CHXA_E_BLOCKED);
    } else if (pending && clock_monotonic_us() - op->started_us > UINT64_C(1000) * ASK_MAX_MS) {
        refuse_commit(stand_in, CHXA_E_MEMBER_UNAVAILABLE);
    } else if (pending) {
        op_retry(op, NULL, PAUSE_FIRST_MS);
    } else {
        decide(stand_in);
        op_goto(op, stand_in_record);
    }
}

/* Settles the reply of a finished branch or copy, and gives it an error if that is gone or blocked.
 * Returns true if it needs an operator. */
static bool judge_end(const struct stand_in *stand_in, struct branch_reply *reply)
{
    const struct chxa_record *record = &stand_in->record;
    bool is_gone =
        reply->missing || (reply->is_copy && reply->state == CHXA_ABORTED && !record->picked);
    reply->settled = !is_gone && chxa_state_kind(reply->state) == CHXA_KIND_FINAL;
    if (is_gone)
        error_set_caused(&reply->error, CHXA_E_BLOCKED, CAUSE_ATTACH_UNKNOWN,
                         "hazard: %s is gone. Start node %s again, or abandon transaction %s",
                         reply->xid, record->owner, record->xid);
    else if (reply->blocked)
        error_set(&reply->error, CHXA_E_BLOCKED, "%s is blocked: %s", reply->xid,
                  reply->reason ? reply->reason : "");
    return is_gone || reply->blocked ||
           (reply->cover && strcmp(reply->cover, CHXA_COVER_STUCK) == 0);
}

/* Handles a commit that has not finished: stores why, and then fails if it is blocked, or else
 * looks again until the deadline. Everybody can read in the store why a commit is blocked, or that
 * it waits for a quorum: both may need an operator. An owner that has not picked its copy stores
 * its own reason. */
static void end_unfinished(struct stand_in *stand_in, bool blocked)
{
    struct op *op = &stand_in->op;
    const struct chxa_record *record = &stand_in->record;
    char *whom = branch_round_explain(stand_in->round);
    enum causes causes = branch_round_causes(stand_in->round);
    bool lacks_quorum = causes & CAUSE_QUORUM_AWAITED;
    bool is_stored = blocked == record->blocked &&
                     (blocked ? has_reason(record, whom)
                              : lacks_quorum == !!(record->causes & CAUSE_QUORUM_AWAITED));
    free(stand_in->waiting);
    stand_in->waiting = mem_printf("waiting for %s", whom);
    stand_in->waiting_causes = causes;
    if (!is_stored && (record->picked || !is_own(stand_in)) && !stand_in->has_blocked) {
        struct chxa_record *next = change_to(stand_in, CHXA_COMMITTING);
        next->blocked = blocked;
        const struct chxa_reason reason = {blocked ? whom : stand_in->waiting, causes};
        chxa_record_set_reason(next, blocked || lacks_quorum ? reason : NO_REASON);
        op_goto(op, stand_in_record);
    } else if (blocked) {
        op_end(op, error_set_caused(&op->error, CHXA_E_BLOCKED, causes,
                                    "the commit is decided but blocked: %s", whom));
    } else if (clock_monotonic_ms() < stand_in->deadline_ms && !op->coord->stopping) {
        op_retry(op, stand_in_read,
                 op_backoff_ms(++stand_in->pauses, PAUSE_FIRST_MS, PAUSE_MAX_MS));
    } else {
        op_end(op, 0);
    }
    free(whom);
}

/* Sends an operator's waiver of the quorum, if there is one, to the copy and the branches. Returns
 * true, and ends the step, while answers are missing. The look after it shows the result. */
[[nodiscard]] static bool waiver_ends_step(struct stand_in *stand_in)
{
    if (stand_in->waiver == NULL || stand_in->round == NULL)
        return false;
    if (!stand_in->is_sent) {
        branch_round_waive(stand_in->round, stand_in->waiver);
        op_sent(&stand_in->op);
    }
    stand_in->is_sent = branch_round_ends_step(stand_in->round, &stand_in->op);
    if (!stand_in->is_sent)
        mem_replace(&stand_in->waiver, NULL);
    return stand_in->is_sent;
}

static void stand_in_gather(struct op *op)
{
    struct stand_in *stand_in = (struct stand_in *)op;
    struct branch_round *round = stand_in->round;
    const struct branch_request request = {
        .action = "look", .wait_ms = BRANCH_COMMIT_WAIT_MS, .reads = true};
    if (waiver_ends_step(stand_in))
        return;
    if (round_ends_step(stand_in, &request))
        return;
    bool finished = true, blocked = false, picks = false;
    for (size_t i = 0; round && i < round->n_replies; i++) {
        struct branch_reply *reply = &round->replies[i];
        blocked = judge_end(stand_in, reply) || blocked;
        finished = finished && reply->settled;
        picks = picks || (reply->cover && strcmp(reply->cover, CHXA_COVER_DROPPED) == 0);
    }
    if (finished) {
        finish(stand_in);
        op_goto(op, stand_in_record);
    } else if (picks && stand_in->record.picked == NULL) {
        mem_replace(&change_to(stand_in, CHXA_COMMITTING)->picked, CHXA_PICKED_DROPPED);
        op_goto(op, stand_in_record);
    } else {
        end_unfinished(stand_in, blocked);
    }
}

/* ---- record ---- */

static void tell_change(const struct stand_in *stand_in)
{
    const struct chxa_record *record = &stand_in->record, *next = &stand_in->next;
    if (next->blocked)
        log_error("commit blocked", "xid=%s state=%s reason=\"%s\"", record->xid,
                  chxa_state_name(next->state), next->reason);
    else
        log_warn("stood in for the owner", "xid=%s owner=%s from=%s to=%s picked=%s", record->xid,
                 record->owner, chxa_state_name(record->state), chxa_state_name(next->state),
                 next->picked ? next->picked : "no");
    if (next->state != record->state)
        metrics_transition(next->state);
    if (chxa_state_kind(next->state) == CHXA_KIND_FINAL && record->copy_of == NULL)
        metrics_count(METRIC_takeovers_total, 1, chxa_state_name(next->state), NULL);
}

static void was_recorded(void *arg, const struct store_result *result)
{
    struct stand_in *stand_in = arg;
    struct op *op = &stand_in->op;
    op->coord->copies->changing = false;
    if (result->code == 0) {
        tell_change(stand_in);
        stand_in->has_blocked = stand_in->next.blocked;
        stand_in->changed = stand_in->changed || stand_in->next.state != stand_in->record.state;
        copies_sweep_soon(op->coord, stand_in->record.owner); /* it keeps the promise of a 202 */
    }
    if (result->code == 0 || result->code == CHXA_E_STORE_CONFLICT)
        op_goto(op, stand_in_read);
    else if (result->code == CHXA_E_OWNER_ALIVE)
        leave_to_owner(stand_in);
    else
        op_fail(op, result->code, "cannot record %s in the store: %s",
                chxa_state_name(stand_in->next.state), coord_error_text(op->coord, result->code));
}

static void stand_in_record(struct op *op)
{
    struct stand_in *stand_in = (struct stand_in *)op;
    struct coord *coord = op->coord;
    uint64_t deadline_ms = clock_monotonic_ms() + coord->config->store_timeout_ms;
    if (coord->copies->changing) {
        op_retry(op, NULL, TURN_POLL_MS);
        return;
    }
    coord->copies->changing = true;
    if (is_own(stand_in))
        store_settle_cas(coord->store, &stand_in->next, NULL, false, deadline_ms, was_recorded, op);
    else
        store_settle_abandon(coord->store, &stand_in->next, deadline_ms, was_recorded, op);
    op_sent(op);
}

/* ---- the answer ---- */

static void stand_in_finished(struct op *op, int code)
{
    struct stand_in *stand_in = (struct stand_in *)op;
    struct chxa_record shown = stand_in->record; /* shallow */
    bool pending = code == 0 && shown.state == CHXA_COMMITTING;
    if (pending && stand_in->waiting) {
        shown.reason = stand_in->waiting;
        shown.causes |= stand_in->waiting_causes;
    }
    branch_round_free(stand_in->round);
    bool is_sweep = stand_in->event == TXN_FINISH || stand_in->event == TXN_EXPIRE;
    if (code && !is_sweep && !is_own(stand_in))
        metrics_error(code);
    stand_in->done(stand_in->arg, &(struct coord_reply){.code = code,
                                                        .error = &op->error,
                                                        .record = shown.xid ? &shown : NULL,
                                                        .replay = !stand_in->changed && !pending,
                                                        .pending = pending});
}

static void stand_in_release(struct op *op)
{
    struct stand_in *stand_in = (struct stand_in *)op;
    chxa_record_clear(&stand_in->record);
    chxa_record_clear(&stand_in->next);
    access_release(stand_in->caller);
    free(stand_in->reason);
    free(stand_in->waiver);
    free(stand_in->waiting);
    free(stand_in);
}
