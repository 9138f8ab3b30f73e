/* SPDX-License-Identifier: Apache-2.0
 *
 * See waiters.h.
 */
#include "op/txn/waiters.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/txn/patience.h"
#include "op/txn/promise.h"
#include "op/txn/upward.h"

#include <stdlib.h>

/* ---- answers ---- */

static void waiter_closed(uv_handle_t *handle)
{
    struct waiter *waiter = handle->data;
    chxa_record_clear(&waiter->begin);
    free(waiter->meta);
    json_decref(waiter->keep);
    json_decref(waiter->stated.names);
    free(waiter->given_reason);
    access_release(waiter->caller);
    free(waiter);
}

static void waiter_answer(struct waiter *waiter, struct coord_reply *reply)
{
    TAILQ_REMOVE(&waiter->txn->waiters, waiter, link);
    if (reply->code)
        metrics_error(reply->code);
    if (!waiter->told)
        waiter->done(waiter->arg, reply);
    uv_close((uv_handle_t *)&waiter->timer, waiter_closed);
}

void waiter_hand_over(struct waiter *waiter)
{
    waiter->told = true;
    waiter_answer(waiter, &(struct coord_reply){0});
}

static void answer_error(struct waiter *waiter, const struct error *error)
{
    struct txn *txn = waiter->txn;
    bool may_not_exist = txn->stale && txn->read_epoch == 0; /* the answer to its begin was lost */
    struct coord_reply reply = {
        .code = error->code,
        .error = error,
        .record = txn->loaded && txn->record.state != CHXA_UNKNOWN && !may_not_exist ? &txn->record
                                                                                     : NULL,
    };
    waiter_answer(waiter, &reply);
}

void waiter_answer_error(struct waiter *waiter, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    struct error error = {.code = code, .message = mem_vprintf(format, args)};
    va_end(args);
    answer_error(waiter, &error);
    error_clear(&error);
}

/* True if an identical request got 202 and is still queued. */
static bool is_repeated(const struct waiter *waiter)
{
    const struct waiter *other;
    TAILQ_FOREACH (other, &waiter->txn->waiters, link)
        if (other->told && other->event == waiter->event && other->resolve == waiter->resolve &&
            other->role == waiter->role)
            return true;
    return false;
}

void waiter_answer_record(struct waiter *waiter, bool replay, bool pending)
{
    struct txn *txn = waiter->txn;
    struct chxa_record shown = txn->record; /* a copy: a worker may be reading the original */
    struct coord_reply reply = {.record = &shown, .replay = replay, .pending = pending};
    bool in_line = pending && !waiter->started && !waiter->joined;
    shown.reason = txn_reason(txn);
    shown.causes = txn_causes(txn);
    shown.progress = txn->progress;
    txn->promised = txn->promised || (pending && !in_line && txn->op);
    if (pending)
        patience_note_pending(waiter);
    if (in_line && !is_repeated(waiter)) {
        /* It is queued behind another operation. A 202 is a promise, so it stays queued. */
        waiter->done(waiter->arg, &reply);
        waiter->told = true;
        waiter_overtake(waiter); /* now: the next turn may be too late */
    } else {
        waiter_answer(waiter, &reply);
    }
    free(shown.reason);
}

bool waiter_wants_convert(const struct waiter *waiter)
{
    return waiter->resolve == COORD_RESOLVE_CONVERT || waiter->resolve == COORD_RESOLVE_TRY;
}

static void answer_error_to(struct txn *txn, enum txn_event event, bool converts,
                            const struct error *error)
{
    struct waiter *waiter, *next;
    for (waiter = TAILQ_FIRST(&txn->waiters); waiter; waiter = next) {
        next = TAILQ_NEXT(waiter, link);
        bool of_convert = txn->convert && waiter_wants_convert(waiter);
        bool comes_later = txn->discard_asked && waiter->resolve == COORD_RESOLVE_DISCARD;
        bool is_heard = waiter->started || waiter->joined; /* the others have not had their turn */
        if (waiter->event == event && !waiter->read_only && of_convert == converts &&
            !comes_later && is_heard)
            answer_error(waiter, error);
    }
}

void txn_answer_error(struct txn *txn, enum txn_event event, const struct error *error)
{
    txn->heard_ms = 0; /* whoever looks now may be an operator */
    answer_error_to(txn, event, false, error);
}

void txn_join_repeats(struct txn *txn, enum txn_event event)
{
    struct waiter *waiter;
    TAILQ_FOREACH (waiter, &txn->waiters, link) {
        if (waiter->event != event && !waiter->read_only)
            return; /* those behind it keep their turn */
        waiter->joined |= !waiter->read_only && !waiter->resolve &&
                          waiter->role == WAITER_ORDINARY &&
                          access_owns(waiter->caller, txn->record.user);
    }
}

void txn_answer_not_converted(struct txn *txn, const struct error *error)
{
    answer_error_to(txn, TXN_COMMIT, true, error);
}

void txn_answer_tried(struct txn *txn)
{
    struct waiter *waiter, *next;
    for (waiter = TAILQ_FIRST(&txn->waiters); waiter; waiter = next) {
        next = TAILQ_NEXT(waiter, link);
        if (waiter->resolve == COORD_RESOLVE_TRY && waiter->joined)
            waiter_answer_record(waiter, false, false);
    }
}

/* ---- the queue ---- */

/* Moves a rollback ahead of an undecided operation that is waiting. Once the rollback got 202, it
 * overtakes any undecided operation: its client must never find the rows in the tables. */
void waiter_overtake(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    enum chxa_state state = txn->record.state;
    if (waiter->event != TXN_ROLLBACK || waiter->started || txn->op == NULL ||
        (state != CHXA_INITIALIZED && state != CHXA_PREPARED) ||
        (!txn->commit_waits && !op_sleeps(txn->op) && !txn->merge && !waiter->told))
        return;
    txn->give_way = true;
    if (txn->merge)
        ch_request_cancel(txn->merge);
    TAILQ_REMOVE(&txn->waiters, waiter, link);
    TAILQ_INSERT_HEAD(&txn->waiters, waiter, link);
    /* Only once. An operation that does not give way, such as another rollback, may pump before it
     * sleeps again. Two timers that restart each other at once keep libuv from ever polling. */
    if (waiter->has_woken || !op_sleeps(txn->op))
        return;
    waiter->has_woken = true;
    op_wake(txn->op);
}

static void pump_fired(uv_timer_t *timer)
{
    struct coord *coord = timer->data;
    if (coord->halted)
        return;
    TAILQ_HEAD(, txn) now;
    TAILQ_INIT(&now);
    TAILQ_CONCAT(&now, &coord->pumps, pump_link);
    struct txn *txn;
    while ((txn = TAILQ_FIRST(&now)) != NULL) {
        TAILQ_REMOVE(&now, txn, pump_link);
        txn->pumping = false;
        requests_serve(txn);
    }
}

void txn_pump(struct txn *txn)
{
    if (txn->pumping)
        return;
    struct coord *coord = txn->coord;
    txn->pumping = true;
    TAILQ_INSERT_TAIL(&coord->pumps, txn, pump_link);
    if (!uv_is_active((uv_handle_t *)&coord->pump_timer))
        uv_timer_start(&coord->pump_timer, pump_fired, 0, 0);
}

#define OVERDUE_POLL_MS 10u
#define PATIENT_POLL_MS 250u

/* Answers a waiter whose wait_ms has passed, normally with 202. wait_ms only limits the wait for
 * the operation. So this tries again later while there is no true answer yet: while the record is
 * being read (that has its own deadline), before the waiter was examined, or for a rollback while a
 * commit decision is being stored. */
static void waiter_timed_out(uv_timer_t *timer)
{
    struct waiter *waiter = timer->data;
    struct txn *txn = waiter->txn;
    bool too_late = waiter->event == TXN_ROLLBACK && txn->deciding;
    if (txn->loading || !txn->loaded || txn->pumping || too_late) {
        uv_timer_start(timer, waiter_timed_out, OVERDUE_POLL_MS, 0);
        return;
    }
    if (patience_lasts(waiter)) {
        uv_timer_start(timer, waiter_timed_out, PATIENT_POLL_MS, 0);
        return;
    }
    if (waiter->role != WAITER_OBEYS && promise_is_pending(waiter)) /* the root has that request */
        return;
    if (waiter->unpromised)
        waiter_answer_error(waiter, CHXA_E_STORE_UNKNOWN,
                            "the request is not done yet, and chxad cannot save it on the disk to "
                            "continue it after a restart: send it again");
    else if (txn->record.state != CHXA_UNKNOWN)
        waiter_answer_record(waiter, false, true);
    else
        waiter_answer_error(waiter, CHXA_E_STORE_UNAVAILABLE,
                            "the store did not answer within wait_ms");
    txn_pump(txn);
}

void txn_hurry(struct waiter *waiter)
{
    waiter->is_hurried = true;
    uv_timer_start(&waiter->timer, waiter_timed_out, 0, 0);
}

/* ---- requests ---- */

static void enqueue(struct waiter *waiter, struct coord *coord, const char *xid)
{
    struct txn *txn = txn_ensure(coord, xid);
    waiter->txn = txn;
    waiter->n_reads = txn->n_reads;
    TAILQ_INSERT_TAIL(&txn->waiters, waiter, link);
    txn_pump(txn);
}

static struct waiter *waiter_add(struct coord *coord, struct access_caller *caller, const char *xid,
                                 enum txn_event event, coord_cb *done, void *arg)
{
    struct waiter *waiter = mem_alloc(sizeof *waiter);
    waiter->event = event;
    waiter->came_ms = clock_monotonic_ms();
    waiter->caller = access_hold(caller);
    waiter->done = done;
    waiter->arg = arg;
    uv_timer_init(coord->loop, &waiter->timer);
    waiter->timer.data = waiter;
    enqueue(waiter, coord, xid);
    return waiter;
}

void coord_begin(struct coord *coord, const char *xid, const struct coord_begin *params,
                 coord_cb *done, void *arg)
{
    const struct access_caller *caller = params->caller;
    struct waiter *waiter = waiter_add(coord, params->caller, xid, TXN_BEGIN, done, arg);
    waiter->txn->touched_ms = clock_monotonic_ms(); /* coord_get does not reset the idle time */
    waiter->begin = (struct chxa_record){
        .user = mem_strdup(caller ? caller->signature : params->user),
        .address = mem_strdup(caller && *caller->address ? caller->address : NULL),
        .timeout_ms = params->timeout_ms,
        .sink = mem_strdup(params->sink),
        .sink_epoch = params->epoch,
        .meta = mem_strdup(params->meta),
        .checkpointed = params->checkpointed,
        .quorum = params->quorum,
        .copy_of = mem_strdup(params->copy_of),
        .token = mem_strdup(params->token),
        .parent = mem_strdup(params->parent),
        .parent_owner = mem_strdup(params->parent_owner),
    };
    txn_options_put(params->options, &waiter->begin);
    waiter->fails_over = params->fails_over;
    if (params->moved) {
        waiter->begin.replaces = params->moved->version;
        waiter->begin.sink_number = params->moved->sink_number;
        mem_replace(&waiter->begin.address, params->moved->address);
    }
    /* A begin skips the read: if the xid exists, the create returns its record. */
    struct txn *txn = waiter->txn;
    if (!txn->loaded && !txn->loading && TAILQ_FIRST(&txn->waiters) == waiter)
        txn->loaded = true;
}

struct waiter *txn_request(struct coord *coord, struct access_caller *caller, const char *xid,
                           enum txn_event event, const char *reason, const char *meta,
                           uint64_t wait_ms, coord_cb *done, void *arg)
{
    struct waiter *waiter = waiter_add(coord, caller, xid, event, done, arg);
    waiter->given_reason = mem_strdup(reason);
    waiter->meta = mem_strdup(meta);
    waiter->asked_ms = event == TXN_COMMIT ? patience_now_ms(coord) : 0;
    waiter->txn->touched_ms = clock_monotonic_ms();
    uv_timer_start(&waiter->timer, waiter_timed_out, wait_ms, 0);
    return waiter;
}

void coord_finish(struct coord *coord, struct access_caller *caller, const char *xid,
                  enum txn_event event, const char *reason, const char *meta, uint64_t wait_ms,
                  coord_cb *done, void *arg)
{
    txn_request(coord, caller, xid, event, reason, meta, wait_ms, done, arg);
}

void coord_prepare(struct coord *coord, struct access_caller *caller, const char *xid,
                   struct coord_stated stated, const char *meta, uint64_t wait_ms, coord_cb *done,
                   void *arg)
{
    json_incref(stated.names);
    txn_request(coord, caller, xid, TXN_PREPARE, NULL, meta, wait_ms, done, arg)->stated = stated;
}

void coord_resolve(struct coord *coord, struct access_caller *caller, const char *xid,
                   enum coord_resolve action, const char *reason, uint64_t wait_ms, coord_cb *done,
                   void *arg)
{
    struct waiter *waiter = waiter_add(coord, caller, xid, TXN_COMMIT, done, arg);
    waiter->resolve = action;
    waiter->given_reason = mem_strdup(reason);
    uv_timer_start(&waiter->timer, waiter_timed_out, wait_ms, 0);
}

void coord_convert(struct coord *coord, struct access_caller *caller, const char *xid, bool tries,
                   bool may_change_values, const char *reason, uint64_t wait_ms, coord_cb *done,
                   void *arg)
{
    struct waiter *waiter = waiter_add(coord, caller, xid, TXN_COMMIT, done, arg);
    waiter->resolve = tries ? COORD_RESOLVE_TRY : COORD_RESOLVE_CONVERT;
    waiter->may_change_values = may_change_values;
    waiter->given_reason = mem_strdup(reason);
    uv_timer_start(&waiter->timer, waiter_timed_out, wait_ms, 0);
}

void coord_get(struct coord *coord, const char *xid, coord_cb *done, void *arg)
{
    waiter_add(coord, NULL, xid, TXN_BEGIN, done, arg)->read_only = true;
}

void coord_forget(struct coord *coord, struct access_caller *caller, const char *xid,
                  coord_cb *done, void *arg)
{
    coord_forget_seen(coord, caller, xid, 0, done, arg);
}

void coord_forget_seen(struct coord *coord, struct access_caller *caller, const char *xid,
                       int64_t created_ms, coord_cb *done, void *arg)
{
    struct waiter *waiter = waiter_add(coord, caller, xid, TXN_BEGIN, done, arg);
    waiter->read_only = waiter->forget = true;
    waiter->begin.created_ms = created_ms;
}
