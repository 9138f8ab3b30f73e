/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies the state table to the requests that wait for a transaction (txn/waiters.h).
 *
 * answer_waiter takes each waiter in order: it answers, starts an operation, or leaves the waiter
 * queued. Requests keep their order of arrival, except for reads and for a rollback that overtakes
 * an undecided operation.
 */
#include "op/commit/commit.h"
#include "op/copies/copies.h"
#include "op/copies/stand_in.h"
#include "op/node/node.h"
#include "op/node/node_state.h"
#include "op/repair/repair.h"
#include "op/shards/branch.h"
#include "op/shards/shards.h"
#include "op/txn/answered_writes.h"
#include "op/txn/expected_writes.h"
#include "op/txn/promise.h"
#include "op/txn/store_restored.h"
#include "op/txn/txn.h"
#include "op/txn/upward.h"
#include "op/write/batch.h"
#include "op/write/write.h"
#include "proto/member.h"
#include "store/store_settle.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"

#include <stdlib.h>
#include <string.h>

static void refuse(struct waiter *waiter)
{
    struct error error = {0};
    record_refuses(&waiter->txn->record, waiter->event, &error);
    waiter_answer_error(waiter, error.code, "%s", error_message(&error));
    error_clear(&error);
}

/* Checks for lost writes up front, so that even a request that does not wait gets the error. */
static bool refuse_lost(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    struct error lost = {0};
    bool promises = waiter->event == TXN_PREPARE || waiter->event == TXN_COMMIT;
    if (!promises || txn->record.state != CHXA_INITIALIZED || batch_check(txn, &lost) == 0)
        return false;
    waiter_answer_error(waiter, lost.code, "%s", error_message(&lost));
    error_clear(&lost);
    return true;
}

/* The store would refuse it, too, but only after the syncs and copies. A writer that does not wait
 * that long would start them again and again. */
static bool refuse_fenced(struct waiter *waiter)
{
    const struct txn *txn = waiter->txn;
    bool promises = waiter->event == TXN_PREPARE || waiter->event == TXN_COMMIT;
    if (!promises || !txn->fenced || txn->record.state != CHXA_INITIALIZED || txn->noted ||
        txn->doubt)
        return false;
    waiter_answer_error(waiter, CHXA_E_FENCED,
                        "transaction %s was begun by epoch %llu of sink %s, which has a newer "
                        "epoch now",
                        txn_xid(txn), (unsigned long long)txn->record.sink_epoch, txn->record.sink);
    return true;
}

static void start_operation(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    waiter->started = true;
    txn->promised = waiter->told; /* it got 202 while queued */
    mem_replace(&txn->given_reason, waiter->given_reason);
    txn_set_ender(txn, waiter->caller);
    txn->new_quorum = waiter->quorum;
    txn->asked_ms = waiter->asked_ms;
    json_decref(txn->named);
    txn->named = json_incref(waiter->stated.names);
    if (waiter->event != TXN_BEGIN)
        mem_replace(&txn->new_meta, waiter->meta);
    switch (waiter->event) {
    case TXN_BEGIN:
        if (txn->coord->n_txns > txn->coord->config->transactions_max) {
            waiter_answer_error(waiter, CHXA_E_BUSY,
                                "the node has %zu open transactions (transactions_max)",
                                txn->coord->n_txns - 1);
            txn->loaded = false; /* a begin skips the read; the next waiter needs it */
            txn_pump(txn);
        } else {
            begin_start(txn, waiter);
        }
        break;
    case TXN_PREPARE:
        if (waiter->keep)
            shares_keep(txn, waiter->keep);
        txn->may_change_values = waiter->may_change_values;
        if (waiter->role == WAITER_CHECKS)
            commit_start_check(txn);
        else if (waiter->role == WAITER_TRIES)
            convert_start_trial(txn);
        else
            prepare_start(txn, false);
        break;
    case TXN_COMMIT:
        if (txn->record.state == CHXA_INITIALIZED)
            prepare_start(txn, true);
        else
            commit_start(txn, false);
        break;
    case TXN_ROLLBACK:
        rollback_start(txn, NO_REASON);
        break;
    default:
        abort();
    }
}

/* Hands the request to a stand-in, if the owner is gone. */
static bool stands_in(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    bool waives = waiter->resolve == COORD_RESOLVE_WAIVE && txn->record.state == CHXA_COMMITTING;
    if ((waiter->resolve && !waives) || waiter->told ||
        !stand_in_is_due(txn->coord, &txn->record, waiter->event))
        return false;
    const struct stand_in_request request = {.xid = txn_xid(txn),
                                             .event = waiter->event,
                                             .caller = waiter->caller,
                                             .reason = waiter->given_reason,
                                             .waiver = waives ? waiter->given_reason : NULL,
                                             .quorum = waiter->quorum,
                                             .wait_ms = uv_timer_get_due_in(&waiter->timer)};
    stand_in(txn->coord, &request, waiter->done, waiter->arg);
    waiter_hand_over(waiter);
    return true;
}

/* Refuses requests for another node's open transaction. Finished ones never change, so any node can
 * answer for them. */
static bool answer_foreign(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    if (txn->record.state == CHXA_UNKNOWN || txn_is_ours(txn) || waiter->event == TXN_BEGIN ||
        chxa_state_kind(txn->record.state) == CHXA_KIND_FINAL)
        return false;
    if (stands_in(waiter))
        return true;
    struct error error = {0};
    record_is_elsewhere(&txn->record, &error);
    waiter_answer_error(waiter, error.code, "%s", error_message(&error));
    error_clear(&error);
    return true;
}

static void forgotten(void *arg, const struct store_result *result)
{
    struct waiter *waiter = arg;
    struct txn *txn = waiter->txn;
    if (result->code == 0) {
        if (waiter->caller) /* the node itself forgets many */
            log_info("transaction forgotten", "xid=%s", txn_xid(txn));
        waiter_answer_record(waiter, false, false);
    } else {
        waiter_answer_error(waiter, result->code, "%s", chxa_error_text(result->code));
    }
    txn->stale = true;
    txn_pump(txn);
}

/* A rollback is answered before its branches and its copy have ended, which seldom takes longer. */
#define FORGET_PAUSE_MS   50U
#define FORGET_PAUSES_MAX 40U

static void forget_again(uv_timer_t *timer)
{
    struct waiter *waiter = timer->data;
    waiter->started = false;
    waiter->txn->stale = true;
    txn_pump(waiter->txn);
}

static void remove_record(void *arg, int code, const struct error *error)
{
    struct waiter *waiter = arg;
    struct txn *txn = waiter->txn;
    if (code == CHXA_E_WRONG_STATE && txn->record.state == CHXA_ABORTED &&
        txn->record.parent == NULL && waiter->n_pauses++ < FORGET_PAUSES_MAX) {
        uv_timer_start(&waiter->timer, forget_again, FORGET_PAUSE_MS, 0);
        return;
    }
    if (code) {
        waiter_answer_error(waiter, code, "transaction %s cannot be forgotten yet: %s",
                            txn_xid(txn), error_message(error));
        txn_pump(txn);
        return;
    }
    store_settle_remove(txn->coord->store, txn_xid(txn), waiter->begin.version,
                        clock_monotonic_ms() + txn->coord->config->store_timeout_ms, forgotten,
                        waiter);
}

static void answer_forget(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    if (chxa_state_kind(txn->record.state) != CHXA_KIND_FINAL) {
        waiter_answer_error(waiter, CHXA_E_WRONG_STATE,
                            "only a finished transaction can be forgotten: %s is %s", txn_xid(txn),
                            chxa_state_name(txn->record.state));
        return;
    }
    waiter->started = true;
    waiter->begin.version = txn->record.version;
    waiter->begin.created_ms = txn->record.created_ms;
    if (!branch_may_hold(txn->coord, &txn->record, remove_record, waiter))
        remove_record(waiter, 0, NULL);
}

/* The removal was sent to the store. Only `forgotten` may answer this waiter. */
static bool is_being_forgotten(const struct waiter *waiter)
{
    return waiter->forget && waiter->started;
}

static void answer_read(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    if (is_being_forgotten(waiter))
        return;
    bool is_another =
        waiter->begin.created_ms && txn->record.created_ms != waiter->begin.created_ms;
    if (txn->record.state == CHXA_UNKNOWN || is_another)
        waiter_answer_error(waiter, CHXA_E_TXN_NOT_FOUND, "transaction %s does not exist",
                            txn_xid(txn));
    else if (waiter->forget)
        answer_forget(waiter);
    else
        waiter_answer_record(waiter, false, false);
}

/* A repeated begin is a replay only if it comes from the same writer. */
static bool refuse_other_writer(struct waiter *waiter)
{
    const struct txn *txn = waiter->txn;
    const struct chxa_record *record = &txn->record, *asked = &waiter->begin;
    const char *has = record->sink ? record->sink : "";
    bool same_sink = strcmp(asked->sink ? asked->sink : "", has) == 0;
    if (same_sink && (record->sink == NULL || asked->sink_epoch == record->sink_epoch))
        return false;
    if (same_sink && asked->sink_epoch < record->sink_epoch)
        waiter_answer_error(waiter, CHXA_E_FENCED,
                            "transaction %s was begun by epoch %llu of sink %s", txn_xid(txn),
                            (unsigned long long)record->sink_epoch, has);
    else
        waiter_answer_error(waiter, CHXA_E_WRONG_STATE,
                            "begin is not possible: transaction %s was begun by %s%s, epoch %llu",
                            txn_xid(txn), record->sink ? "sink " : "a writer without a sink", has,
                            (unsigned long long)record->sink_epoch);
    return true;
}

/* A repeated begin changes nothing, so it must not seem to grant a larger quorum. */
static bool refuse_other_quorum(struct waiter *waiter)
{
    const struct txn *txn = waiter->txn;
    if (waiter->begin.quorum <= 1 || waiter->begin.quorum <= txn->record.quorum)
        return false;
    waiter_answer_error(waiter, CHXA_E_WRONG_STATE,
                        "begin is not possible: transaction %s was begun with quorum %llu",
                        txn_xid(txn), (unsigned long long)txn->record.quorum);
    return true;
}

static bool refuse_other_options(struct waiter *waiter)
{
    const struct chxa_record *record = &waiter->txn->record;
    struct txn_options asked = txn_options_of(&waiter->begin);
    asked.batch = false; /* it promises nothing, and every release has accepted such a begin */
    const struct option_row *row = txn_options_lacking(asked, record);
    if (row)
        waiter_answer_error(waiter, CHXA_E_WRONG_STATE,
                            "begin is not possible: transaction %s was begun %s", record->xid,
                            row->lacking);
    return row != NULL;
}

static void answer_waive(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    bool has_branches = txn->record.branches && txn->record.state == CHXA_COMMITTING && txn->op;
    if (!commit_awaits_quorum(txn) && !has_branches) {
        waiter_answer_error(waiter, CHXA_E_WRONG_STATE, "transaction %s does not wait for a quorum",
                            txn_xid(txn));
        return;
    }
    commit_waive(txn, waiter->given_reason);
    waiter->joined = true;
    op_wake(txn->op);
}

static void answer_replace(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    if (!chxa_record_has_cause(&txn->record, CAUSE_OVERTAKEN)) {
        waiter_answer_error(waiter, CHXA_E_WRONG_STATE,
                            "no later run has overtaken transaction %s: see its reason",
                            txn_xid(txn));
        return;
    }
    commit_replace_later(txn, waiter->given_reason);
    txn_set_ender(txn, waiter->caller);
    waiter->joined = true;
    if (txn->op) /* none while the node stops */
        op_wake(txn->op);
}

static void refuse_picked(struct waiter *waiter)
{
    json_t *copy = chxa_copy_read(&waiter->txn->record);
    waiter_answer_error(waiter, CHXA_E_WRONG_STATE,
                        "node %s attaches the rows of transaction %s: resolve %s there",
                        member_text(copy, "node"), txn_xid(waiter->txn), member_text(copy, "id"));
    json_decref(copy);
}

/* Wakes a blocked commit. If that is undecided, a request with a reason becomes the one that decides. */
static void retry_blocked(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    if (waiter->given_reason && txn->record.state == CHXA_PREPARED && !txn->discard_asked) {
        mem_replace(&txn->given_reason, waiter->given_reason);
        txn_set_ender(txn, waiter->caller);
    }
    op_wake(txn->op);
}

/* Applies an operator's action to a decided or blocked commit. */
static void answer_resolve(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    const struct chxa_record *record = &txn->record;
    bool waits = record->state == CHXA_PREPARED && record->blocked;
    bool discards = waiter->resolve == COORD_RESOLVE_DISCARD;
    bool tries = waiter->resolve == COORD_RESOLVE_TRY;
    bool converts = waiter_wants_convert(waiter) && record->converted_to == NULL;
    if (record->state == CHXA_UNKNOWN) {
        waiter_answer_error(waiter, CHXA_E_TXN_NOT_FOUND, "transaction %s does not exist",
                            txn_xid(txn));
    } else if (record->state == CHXA_COMMITTED) {
        waiter_answer_record(waiter, true, false);
    } else if (record->picked && waiter->resolve != COORD_RESOLVE_RETRY) {
        refuse_picked(waiter);
    } else if (waiter->resolve == COORD_RESOLVE_WAIVE) {
        answer_waive(waiter);
    } else if (record->state != CHXA_COMMITTING && !waits) {
        waiter_answer_error(waiter, CHXA_E_WRONG_STATE,
                            "only a blocked commit can be resolved: transaction %s is %s",
                            txn_xid(txn), chxa_state_name(record->state));
    } else if (waiter->resolve == COORD_RESOLVE_REPLACE && waits) {
        answer_replace(waiter);
    } else if ((converts || discards) && !record->blocked && !record->discarding) {
        waiter_answer_error(waiter, CHXA_E_WRONG_STATE,
                            "transaction %s is not blocked: there is nothing to %s", txn_xid(txn),
                            discards ? "give up" : "convert");
    } else if (!commit_can_convert(txn) && (converts || (discards && waits))) {
        waiter_answer_error(waiter, CHXA_E_BLOCKED,
                            "transaction %s %s, so its rows cannot be %s: %s, "
                            "and run the job again",
                            txn_xid(txn),
                            record->overwrites ? "overwrites partitions" : "has a DELETE",
                            converts ? "converted" : "discarded",
                            waits                ? "roll it back"
                            : record->overwrites ? "fix the table or discard the overwrite"
                                                 : "fix the table or discard its rows");
    } else if (converts && record->discarding) {
        waiter_answer_error(
            waiter, CHXA_E_WRONG_STATE,
            "an operator has given up the rows of transaction %s that cannot be attached",
            txn_xid(txn));
    } else if (converts && txn->convert && convert_only_tries(txn) != tries) {
        waiter_answer_error(waiter, CHXA_E_BUSY,
                            "another conversion of transaction %s is running, or being tried",
                            txn_xid(txn));
    } else {
        if (discards && !record->discarding) {
            txn->discard_asked = true;
            mem_replace(&txn->given_reason, waiter->given_reason);
            txn_set_ender(txn, waiter->caller);
        }
        if (waits && discards)
            commit_decide_anyway(txn);
        waiter->joined = true;
        if (txn->convert == NULL && (converts || waiter->resolve == COORD_RESOLVE_CONVERT))
            txn->may_change_values = waiter->may_change_values;
        if (converts && txn->convert == NULL && !txn->coord->stopping)
            convert_start(txn, waiter->caller, waiter->given_reason, tries);
        else if (txn->op && waiter->resolve == COORD_RESOLVE_RETRY)
            retry_blocked(waiter);
        else if (txn->op)
            op_wake(txn->op);
    }
}

/* Serves a waiter while an undecided commit is blocked. Returns true if it was handled. */
static bool answer_beside_blocked(struct waiter *waiter)
{
    if (waiter->resolve) {
        answer_resolve(waiter);
    } else if (waiter->event == TXN_COMMIT) {
        waiter->joined = true;
        retry_blocked(waiter);
    } else {
        return waiter->event == TXN_ROLLBACK; /* it waits until the commit has given way */
    }
    return true;
}

/* For a read, the API decides who may see the record. */
static bool refuse_other_user(struct waiter *waiter)
{
    const struct txn *txn = waiter->txn;
    const struct chxa_record *record = &txn->record;
    bool looks = waiter->read_only && !waiter->forget;
    if (looks || waiter->started || waiter->joined || record->state == CHXA_UNKNOWN ||
        access_owns(waiter->caller, record->user))
        return false;
    waiter_answer_error(waiter, CHXA_E_ACCESS_DENIED, TXN_OTHER_USER, txn_xid(txn),
                        waiter->caller->user);
    return true;
}

/* Does not wait for the request's turn: a 202 would promise what can never be done. */
static bool refuse_at_once(struct waiter *waiter)
{
    struct error error = {0};
    if (branch_refuses(waiter, &error) == 0 && expected_writes_check(waiter, &error) == 0 &&
        store_restored_check(waiter, &error) == 0)
        return false;
    waiter_answer_error(waiter, error.code, "%s", error_message(&error));
    error_clear(&error);
    return true;
}

/* Returns true if the following waiters may be served. */
static bool answer_waiter(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    if (waiter->read_only) {
        if (!txn->loaded || (txn->op && txn->record.state == CHXA_UNKNOWN))
            return false; /* a begin has not yet learned what the store has */
        /* Another node may already tell the new state. */
        if (!txn->storing || strcmp(store_kind(txn->coord->store), "sqlite") == 0)
            answer_read(waiter);
        return true;
    }
    if (txn->newer) {
        waiter_answer_error(waiter, CHXA_E_INVALID_RECORD, "%s", txn->newer);
        return true;
    }
    if ((waiter->role == WAITER_TRIES && txn->op && txn->op == txn->convert) ||
        (waiter->role == WAITER_CHECKS && commit_only_checks(txn)))
        waiter->started = true; /* its root asks again after a 202 */
    /* After a takeover, the operation only cleans up, which may take long. */
    bool is_busy = txn->op && !(txn->record.state == CHXA_COMMITTED && txn->record.ended_by_node);
    if (waiter->joined && is_busy)
        return true;
    if (txn->op && txn->commit_waits && txn->record.state == CHXA_PREPARED) {
        if (answer_beside_blocked(waiter))
            return true;
    } else if (is_busy) {
        enum chxa_state_kind kind = chxa_state_kind(txn->record.state);
        bool decided = kind == CHXA_KIND_IN_DOUBT && txn->record.state != CHXA_PREPARED;
        if (!decided || waiter->started)
            return decided;
    }
    if (answer_foreign(waiter))
        return true;
    if (waiter->resolve && !waiter->joined) {
        answer_resolve(waiter);
        return true;
    }
    /* The commit ended meanwhile. A dry run must not start another. */
    if (waiter->resolve == COORD_RESOLVE_TRY) {
        waiter_answer_record(waiter, false, false);
        return true;
    }
    struct txn_cell cell = txn_next(txn->record.state, waiter->event);
    if (waiter->event == TXN_BEGIN && cell.verdict == TXN_REPLAY && !waiter->started &&
        (refuse_other_writer(waiter) || refuse_other_quorum(waiter) ||
         refuse_other_options(waiter) || stands_in(waiter)))
        return true;
    if ((waiter->role == WAITER_CHECKS || waiter->role == WAITER_TRIES) &&
        cell.verdict == TXN_REPLAY && !waiter->started)
        cell.verdict = TXN_GO;
    if (txn->record.state == CHXA_ABORTED && waiter->begin.replaces &&
        waiter->begin.replaces == txn->record.version)
        cell.verdict = TXN_GO;
    txn->fails_over = txn->fails_over || waiter->fails_over;
    switch (cell.verdict) {
    case TXN_GO:
        if (refuse_lost(waiter) || refuse_fenced(waiter))
            return true;
        start_operation(waiter);
        return txn->op == NULL && txn->loaded;
    case TXN_REPLAY:
        waiter_answer_record(waiter, !waiter->started, false);
        return true;
    case TXN_JOIN:
        waiter->joined = true;
        if (txn->op) /* none while the node stops */
            op_wake(txn->op);
        return true;
    case TXN_REFUSE:
        refuse(waiter);
        return true;
    }
    abort();
}

/* A read that began before the request came may lack what another node has since told its client. A
 * begin of an unknown id needs no read. */
static bool needs_newer_read(const struct waiter *waiter)
{
    const struct txn *txn = waiter->txn;
    bool creates =
        waiter->event == TXN_BEGIN && !waiter->read_only && txn->record.state == CHXA_UNKNOWN;
    bool changes_elsewhere =
        !txn_is_ours(txn) && chxa_state_kind(txn->record.state) != CHXA_KIND_FINAL;
    return changes_elsewhere && waiter->n_reads == txn->n_reads && !creates && !waiter->started &&
           txn->op == NULL && txn->writes_in_flight == 0;
}

/* Once a waiter has to wait, only reads and unauthorized requests behind it are answered. */
static void answer_waiters(struct txn *txn)
{
    struct waiter *waiter, *next;
    bool in_line = false;
    for (waiter = TAILQ_FIRST(&txn->waiters); waiter; waiter = next) {
        next = TAILQ_NEXT(waiter, link);
        if (needs_newer_read(waiter)) {
            txn_load(txn);
            return;
        }
        if (refuse_other_user(waiter) || refuse_at_once(waiter))
            continue;
        waiter_overtake(waiter);
        if (!in_line || (waiter->read_only && !waiter->forget))
            in_line = !answer_waiter(waiter) || in_line;
    }
}

/* Waiters that got 202 keep their turn: the sweep retries the read. */
static void fail_waiters(struct txn *txn)
{
    struct waiter *waiter, *next;
    for (waiter = TAILQ_FIRST(&txn->waiters); waiter; waiter = next) {
        next = TAILQ_NEXT(waiter, link);
        if (!is_being_forgotten(waiter) && !(waiter->told && txn_is_ours(txn)))
            waiter_answer_error(waiter, txn->load_error.code, "%s",
                                error_message(&txn->load_error));
    }
}

static bool is_wanted_aborted(const struct txn *txn)
{
    const struct waiter *waiter;
    TAILQ_FOREACH (waiter, &txn->waiters, link)
        if (waiter->event == TXN_ROLLBACK)
            return true;
    return false;
}

/* Resumes a decided transaction (after a lost answer or a restart) or a blocked commit, whatever
 * the request. Waits for recovery to finish, because the rows may still be in lost/. */
static void resume_decided(struct txn *txn)
{
    if (txn->op || txn->newer || !txn_is_ours(txn) || txn->coord->stopping ||
        !txn->coord->recovered)
        return;
    bool obeys = txn->node->obey && txn->record.state == CHXA_COMMITTED;
    txn->node->obey = false;
    if (txn->record.state == CHXA_COMMITTING || obeys)
        commit_start(txn, true);
    else if (txn->record.state == CHXA_PREPARED && txn->record.blocked && !is_wanted_aborted(txn))
        commit_start(txn, false);
    else if (txn->record.state == CHXA_ABORTING)
        rollback_start(txn, NO_REASON);
}

/* The rollback cancels the running writes, but one of them may be setting has_writes. */
static void leave_if_unfit(struct txn *txn)
{
    if (txn->unfit == NULL || txn->op || txn->record.state != CHXA_INITIALIZED ||
        !txn_is_ours(txn) || txn->coord->stopping)
        return;
    bool has_rows = txn->record.has_writes || txn->announcing;
    char *reason = has_rows
                       ? mem_printf("%s. The rows were not prepared: write them again", txn->unfit)
                       : mem_printf("it had no write yet: %s", txn->unfit);
    rollback_start(
        txn, (struct chxa_reason){reason, has_rows ? CAUSE_LEFT_WITH_ROWS : CAUSE_LEFT_EMPTY});
    free(reason);
}

/* Our open transactions stay in memory. All others are freed when idle. */
static void txn_drop_if_idle(struct txn *txn)
{
    if (txn->op || txn->convert || txn->promise || txn->loading || txn->writes_in_flight ||
        txn->node->obey || !TAILQ_EMPTY(&txn->waiters))
        return;
    if (txn_is_open(txn) && txn_is_ours(txn))
        return;
    struct coord *coord = txn->coord;
    bool ended_elsewhere = txn->ended_elsewhere;
    txn_free(txn);
    if (ended_elsewhere)
        recover_again(coord);
}

void requests_serve(struct txn *txn)
{
    if (txn->load_error.code) {
        fail_waiters(txn);
        error_clear(&txn->load_error);
        txn_drop_if_idle(txn);
        return;
    }
    bool fresh = txn->loaded && !(txn->stale && txn->op == NULL && txn->writes_in_flight == 0);
    if (txn->loading)
        return;
    if (!fresh) {
        if (!TAILQ_EMPTY(&txn->waiters) || (txn_is_open(txn) && txn_is_ours(txn)))
            txn_load(txn);
        else
            txn_drop_if_idle(txn);
        return;
    }
    resume_decided(txn);
    leave_if_unfit(txn);
    answer_waiters(txn);
    txn_drop_if_idle(txn);
}

/* ---- the folders' states ---- */

void requests_txn_new(struct txn *txn)
{
    txn->node = mem_alloc(sizeof *txn->node);
    repair_txn_new(txn);
    commits_txn_new(txn);
    write_txn_new(txn);
    copies_txn_new(txn);
    shards_txn_new(txn);
}

void requests_txn_free(struct txn *txn)
{
    shards_txn_free(txn);
    copies_txn_free(txn);
    write_txn_free(txn);
    commits_txn_free(txn);
    repair_txn_free(txn);
    free(txn->node);
}

void requests_txn_reused(struct txn *txn)
{
    shards_txn_reused(txn);
}

void requests_op_ended(struct txn *txn)
{
    commits_op_ended(txn);
    convert_drop_spare(txn);
}
