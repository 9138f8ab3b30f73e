/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of transactions in memory, with each one's record and reason.
 */
#include "op/txn/txn.h"
#include "op/txn/answered_writes.h"
#include "op/txn/kept_writes.h"
#include "op/txn/promise.h"
#include "op/txn/store_restored.h"
#include "op/txn/txn_claims.h"
#include "op/txn/upward.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "core/txn_time.h"
#include "proto/text.h"

#include <assert.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

const char *txn_xid(const struct txn *txn)
{
    return txn->record.xid;
}

bool txn_is_ours(const struct txn *txn)
{
    return txn->record.owner && strcmp(txn->record.owner, txn->coord->config->node) == 0;
}

static int by_xid(const void *a, const void *b)
{
    return strcmp(((const struct txn *)a)->record.xid, ((const struct txn *)b)->record.xid);
}

struct txn *txn_find(struct coord *coord, const char *xid)
{
    struct txn probe = {.record = {.xid = (char *)(uintptr_t)xid}};
    void *node = tfind(&probe, &coord->by_xid, by_xid);
    return node ? *(struct txn **)node : NULL;
}

struct txn *txn_ensure(struct coord *coord, const char *xid)
{
    struct txn *txn = txn_find(coord, xid);
    if (txn)
        return txn;
    txn = mem_alloc(sizeof *txn);
    txn->coord = coord;
    txn->record.xid = mem_strdup(xid);
    txn->touched_ms = clock_monotonic_ms();
    TAILQ_INIT(&txn->waiters);
    TAILQ_INIT(&txn->targets);
    requests_txn_new(txn);
    mem_made(tsearch(txn, &coord->by_xid, by_xid));
    TAILQ_INSERT_TAIL(&coord->txns, txn, link);
    coord->n_txns++;
    return txn;
}

void txn_free(struct txn *txn)
{
    struct coord *coord = txn->coord;
    if (txn->pumping)
        TAILQ_REMOVE(&coord->pumps, txn, pump_link);
    tdelete(txn, &coord->by_xid, by_xid);
    TAILQ_REMOVE(&coord->txns, txn, link);
    coord->n_txns--;
    struct txn_target *target;
    while ((target = TAILQ_FIRST(&txn->targets)) != NULL) {
        TAILQ_REMOVE(&txn->targets, target, link);
        view_graph_release(target->alone);
        view_graph_release(target->graph);
        free(target->quorums);
        free(target->quorum_key);
        json_decref(target->rules);
        free(target);
    }
    requests_txn_free(txn);
    answered_writes_clear(txn);
    error_clear(&txn->load_error);
    kept_writes_put(txn);
    json_decref(txn->places);
    chxa_record_clear(&txn->record);
    free(txn->home);
    free(txn->noted);
    free(txn->unfit);
    free(txn->newer);
    free(txn->request);
    free(txn->encoded);
    free(txn->note);
    free(txn->progress);
    free(txn->new_meta);
    free(txn->new_copy);
    json_decref(txn->stale_claims);
    free(txn->repeated);
    free(txn->read_beside);
    json_decref(txn->named);
    free(txn->given_reason);
    access_release(txn->ender);
    free(txn);
}

void txn_set_ender(struct txn *txn, struct access_caller *caller)
{
    access_hold(caller);
    access_release(txn->ender);
    txn->ender = caller;
}

void txn_refuse_sink(struct op *op, struct access_caller *caller, const char *sink)
{
    if (caller)
        caller->wants_operator = true;
    op_fail(op, CHXA_E_ACCESS_DENIED,
            "sink %s belongs to another user. An operator can release it with chxa recover, which "
            "starts a newer epoch",
            sink);
}

bool txn_is_open(const struct txn *txn)
{
    enum chxa_state_kind kind = chxa_state_kind(txn->record.state);
    return kind == CHXA_KIND_ACTIVE || kind == CHXA_KIND_IN_DOUBT;
}

bool prepare_runs(const struct txn *txn)
{
    return txn->drain != NULL;
}

bool prepare_drains(const struct txn *txn)
{
    return prepare_runs(txn) && txn->op->kind->steps[txn->op->at].run == txn->drain &&
           txn->writes_in_flight > 0;
}

void txn_set_state(struct txn *txn, enum chxa_state state)
{
    assert(txn_edge_exists(txn->record.state, state));
    const struct access_caller *by = txn->ender;
    struct chxa_totals sum = chxa_record_totals(&txn->record);
    if (txn->record.parent) /* with its root, so that one search finds the whole transaction */
        log_info("transaction", "xid=%s root=%s from=%s to=%s writes=%zu rows=%llu reason=\"%s\"",
                 txn_xid(txn), txn->record.parent, chxa_state_name(txn->record.state),
                 chxa_state_name(state), sum.inserts, (unsigned long long)sum.rows,
                 txn->record.reason ? txn->record.reason : "");
    else
        log_info(
            "transaction",
            txn->record.reason
                ? "xid=%s from=%s to=%s writes=%zu rows=%llu user=\"%s\" address=%s reason=\"%s\""
                : "xid=%s from=%s to=%s writes=%zu rows=%llu user=\"%s\" address=%s%s",
            txn_xid(txn), chxa_state_name(txn->record.state), chxa_state_name(state), sum.inserts,
            (unsigned long long)sum.rows, by && by->user ? by->user : "", by ? by->address : "",
            txn->record.reason ? txn->record.reason : "");
    txn->record.state = state;
    metrics_transition(state);
}

static void forget_places(struct txn *txn)
{
    json_decref(txn->places);
    txn->places = NULL;
}

void txn_take_record(struct txn *txn, struct chxa_record *record)
{
    assert(strcmp(record->xid, txn->record.xid) == 0);
    /* Recovery skips transactions that are open in memory, so it may have missed these parts. */
    if (txn->read_epoch && txn_is_open(txn) && txn_is_ours(txn) &&
        (record->state == CHXA_UNKNOWN || record->abandoned_by ||
         (record->ended_by_node && chxa_state_kind(record->state) == CHXA_KIND_FINAL)))
        txn->ended_elsewhere = true;
    store_restored_notice(txn, record);
    /* The store does not have the writes yet. They are in memory or in the journal. */
    bool is_same = txn->record.state == CHXA_INITIALIZED && record->state == CHXA_INITIALIZED &&
                   txn->record.created_ms == record->created_ms && !txn->record.old_writes &&
                   !record->old_writes;
    if (is_same) {
        record->writes = txn->record.writes;
        record->n_writes = txn->record.n_writes;
        txn->record.writes = NULL;
        txn->record.n_writes = 0;
    }
    if (txn->record.created_ms != record->created_ms) { /* the xid was reused */
        txn->expires_ms = 0;
        txn->fenced = false;
        requests_txn_reused(txn);
        json_object_clear(txn->stale_claims);
        mem_replace(&txn->repeated, NULL);
        mem_replace(&txn->read_beside, NULL);
        mem_replace(&txn->noted, NULL);
    }
    /* The tree is ordered by the xid string's content, so the string may be replaced while it is in
     * the tree. */
    chxa_record_clear(&txn->record);
    txn->record = *record;
    *record = (struct chxa_record){0};
    if (!is_same) {
        txn->n_parts = chxa_record_totals(&txn->record).parts;
        mem_replace(&txn->encoded, NULL);
        forget_places(txn);
    }
    txn->loaded = true;
    txn->stale = txn->deciding = false;
    txn->read_epoch = store_epoch(txn->coord->store);
    const struct chxa_record *now = &txn->record;
    txn->unread = now->state == CHXA_INITIALIZED && now->has_writes && txn_is_ours(txn) &&
                  (txn->unread || !is_same);
    if (txn->expires_ms == 0 && now->state != CHXA_UNKNOWN) {
        /* Read the wall clock only once: it may jump while the transaction runs. */
        uint64_t total_ms =
            txn_time_total_ms(now->timeout_ms, txn->coord->config->transaction_timeout_ms);
        txn->expires_ms =
            clock_monotonic_ms() + txn_time_left_ms(now->created_ms, clock_wall_ms(), total_ms);
    }
}

bool txn_take_answer(struct txn *txn, const struct store_result *result)
{
    struct chxa_record none = {.xid = mem_strdup(txn_xid(txn)), .state = CHXA_UNKNOWN};
    bool tells = result->record || result->code == CHXA_E_TXN_NOT_FOUND;
    if (tells)
        txn_take_record(txn, result->record ? result->record : &none);
    chxa_record_clear(&none);
    return tells;
}

/* Takes ownership of the note, which may be NULL. */
static void set_note(struct txn *txn, char *note, enum causes causes)
{
    if (note && (txn->note == NULL || strcmp(txn->note, note) != 0))
        log_info("transaction waits", "xid=%s state=%s reason=\"%s\"", txn_xid(txn),
                 chxa_state_name(txn->record.state), note);
    free(txn->note);
    txn->note = note;
    txn->note_causes = causes;
}

void txn_note(struct txn *txn, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    set_note(txn, format ? mem_vprintf(format, args) : NULL, 0);
    va_end(args);
}

void txn_note_caused(struct txn *txn, enum causes causes, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    set_note(txn, mem_vprintf(format, args), causes);
    va_end(args);
}

/* What the clean-up after a commit waits for is no concern of its clients. */
static bool shows_note(const struct txn *txn)
{
    return txn->note && txn->record.state != CHXA_COMMITTED;
}

enum causes txn_causes(const struct txn *txn)
{
    enum causes stored = txn->record.causes, doubt = store_restored_cause(txn);
    if (shows_note(txn))
        return txn->note_causes | doubt | (stored & (CAUSES_HAZARD | CAUSES_GIVEN));
    return doubt | (doubt && !txn->record.blocked ? stored & CAUSES_GIVEN : stored);
}

char *txn_reason(const struct txn *txn)
{
    struct error lost = {0};
    if (txn->newer || shows_note(txn))
        return mem_strdup(txn->newer ? txn->newer : txn->note);
    if (store_restored_reason(txn) && !txn->record.blocked)
        return mem_strdup(store_restored_reason(txn));
    if (txn->coord->loading && txn->op && txn->record.reason == NULL && txn_is_open(txn))
        return mem_strdup(txn->coord->loading);
    if (txn->record.state != CHXA_INITIALIZED || !txn_is_ours(txn) || !batch_check(txn, &lost))
        return mem_strdup(txn->record.reason);
    char *reason = mem_strdup(error_message(&lost));
    error_clear(&lost);
    return reason;
}

static char *state_text(const struct chxa_record *record)
{
    const char *name = chxa_state_name(record->state);
    const char *reason = record->reason ? record->reason : record->given_reason;
    bool rolled_back = record->state == CHXA_ABORTING || record->state == CHXA_ABORTED;
    return rolled_back && reason ? mem_printf("%s (%s)", name, reason) : mem_strdup(name);
}

char *txn_state_text(const struct txn *txn)
{
    return state_text(&txn->record);
}

int record_refuses(const struct chxa_record *record, enum txn_event event, struct error *error)
{
    if (record->state == CHXA_UNKNOWN)
        return error_set(error, CHXA_E_TXN_NOT_FOUND, "transaction %s does not exist", record->xid);
    char *state = state_text(record);
    error_set(error, CHXA_E_WRONG_STATE, "%s is not possible: transaction %s is %s%s",
              txn_event_name(event), record->xid, state,
              event == TXN_BEGIN ? "; use a new id for new rows" : "");
    free(state);
    return error->code;
}

int record_is_elsewhere(const struct chxa_record *record, struct error *error)
{
    return error_set(error, CHXA_E_NOT_OWNER, "transaction %s is owned by node %s at %s",
                     record->xid, record->owner, record->owner_url);
}

void coord_tell_reason(struct coord *coord, struct chxa_record *record)
{
    struct txn *txn = txn_find(coord, record->xid);
    if (txn == NULL || !txn->loaded || !txn_is_ours(txn) || txn->record.state != record->state)
        return;
    free(record->reason);
    record->reason = txn_reason(txn);
    record->causes = txn_causes(txn);
    mem_replace(&record->progress, txn->progress);
    record->tries = txn->record.tries;
    record->next_try_ms = txn->record.next_try_ms;
    /* A running write may go to another table. */
    if (record->state == CHXA_INITIALIZED && txn->writes_in_flight == 0)
        chxa_record_sum(record, &txn->record);
}

/* ---- loading ---- */

static void txn_loaded(void *arg, const struct store_result *result)
{
    struct txn *txn = arg;
    txn->loading = false;
    error_clear(&txn->load_error);
    if (result->format > CHXA_RECORD_FORMAT)
        error_set(&txn->load_error, result->code,
                  "the record of transaction %s has format %u, but this chxad reads formats up to "
                  "%u: ask a node of the newer release",
                  txn_xid(txn), result->format, CHXA_RECORD_FORMAT);
    else if (!txn_take_answer(txn, result))
        error_set(&txn->load_error, result->code, "%s", chxa_error_text(result->code));
    txn_pump(txn);
}

static void head_loaded(void *arg, const struct store_result *result)
{
    struct txn *txn = arg;
    if (result->record == NULL) {
        txn_loaded(txn, result);
    } else if (kept_writes_take(txn, result->record)) {
        txn->loading = false;
        error_clear(&txn->load_error);
        txn_pump(txn);
    } else {
        store_get(txn->coord->store, txn_xid(txn), txn_loaded, txn);
    }
}

void txn_load(struct txn *txn)
{
    txn->loading = true;
    txn->n_reads++;
    if (kept_writes_exist(txn->coord, txn_xid(txn)))
        store_get_head(txn->coord->store, txn_xid(txn), head_loaded, txn);
    else
        store_get(txn->coord->store, txn_xid(txn), txn_loaded, txn);
}

struct refresh {
    struct txn *txn;
    txn_refreshed_cb *done;
    void *arg;
};

static void refreshed(void *arg, const struct store_result *result)
{
    struct refresh *refresh = arg;
    txn_loaded(refresh->txn, result);
    refresh->done(refresh->arg, refresh->txn, refresh->txn->load_error.code);
    free(refresh);
}

bool txn_refresh(struct txn *txn, txn_refreshed_cb *done, void *arg)
{
    if (txn->op || txn->writes_in_flight || txn->loading)
        return false;
    struct refresh *refresh = mem_alloc(sizeof *refresh);
    *refresh = (struct refresh){txn, done, arg};
    txn->loading = true;
    txn->n_reads++;
    store_get_ours(txn->coord->store, txn_xid(txn), refreshed, refresh);
    return true;
}

/* ---- the end of an operation ---- */

void txn_give_way(struct op *op)
{
    if (op->txn->stale) /* the store may have recorded the decision */
        op_fail(op, CHXA_E_STORE_UNKNOWN, "%s", chxa_error_text(CHXA_E_STORE_UNKNOWN));
    else
        op_fail(op, CHXA_E_WRONG_STATE, "transaction %s is not committed: a rollback was asked for",
                txn_xid(op->txn));
}

bool txn_insists(const struct op *op, int code)
{
    const struct txn *txn = op->txn;
    return chxa_error_retryable(code) && !txn->coord->stopping &&
           (txn->promised || txn->record.blocked);
}

bool txn_has_new_rows(const struct txn *txn)
{
    const char *xid = txn_xid(txn);
    const char *tail = strrchr(xid, ':');
    if (tail == NULL || strcmp(tail, CHXA_TAIL_CONVERTED) != 0)
        return !txn->record.copy_of && !chxa_record_has_cause(&txn->record, CAUSES_OF_RESTORE);
    char *head = mem_strndup(xid, (size_t)(tail - xid));
    const struct txn *origin = txn_find(txn->coord, head);
    free(head);
    return origin == NULL || !txn_is_open(origin) || origin->record.state == CHXA_INITIALIZED;
}

void txn_op_finished(struct txn *txn, struct op *op, enum txn_event event, int code)
{
    assert(txn->op == op);
    txn->op = NULL;
    forget_places(txn);
    txn->touched_ms = clock_monotonic_ms();
    /* Clients that got 202 see the failure when they poll. */
    mem_replace(&txn->note, code && txn->promised ? error_message(&op->error) : NULL);
    txn->note_causes = op->error.causes;
    if (txn->note && !chxa_error_retryable(code) && (event == TXN_PREPARE || event == TXN_COMMIT))
        txn_join_repeats(txn, event);
    mem_replace(&txn->new_meta, NULL);
    mem_replace(&txn->new_copy, NULL);
    mem_replace(&txn->given_reason, NULL);
    txn->new_quorum = 0;
    txn->asked_ms = txn->heard_ms = 0;
    requests_op_ended(txn);
    txn->record.tries = 0;
    txn->record.next_try_ms = 0;
    txn_set_ender(txn, NULL);
    txn->discard_asked = txn->promised = false;
    txn->commit_waits = txn->give_way = false;
    if (event == TXN_ROLLBACK || code == 0)
        mem_replace(&txn->unfit, NULL);
    /* Recovery has passed it by while the operation ran, and a stand-in may have ended it. */
    if (code && txn->read_epoch && txn->read_epoch != store_epoch(txn->coord->store))
        txn->stale = true;
    if (event == TXN_BEGIN && chxa_error_retryable(code))
        txn->coord->unsure_begins = true;
    if (code && event == TXN_COMMIT && !txn->coord->stopping)
        promise_take_back(txn);
    /* An implicit INSERT's exact repeat is dropped, and its client gets a success. */
    if (code && !(txn->repeated && chxa_has_prefix(txn_xid(txn), INSERT_XID_PREFIX)))
        log_warn("operation failed", "xid=%s op=%s step=%s state=%s code=%s error=\"%s\"",
                 txn_xid(txn), op->kind->name, op->kind->steps[op->at].name,
                 chxa_state_name(txn->record.state), chxa_error_name(code),
                 error_message(&op->error));
    if (code)
        txn_answer_error(txn, event, &op->error);
    txn_pump(txn);
}
