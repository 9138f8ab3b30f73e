/* SPDX-License-Identifier: Apache-2.0
 *
 * See promise.h.
 *
 * After a crash in "note", recovery finds the whole request, and commits; or none or a part of it,
 * and does not. Both are right, because the client has no answer yet.
 */
#include "op/txn/promise.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "staging/staging_request.h"

#include <stdlib.h>
#include <string.h>

#define TRIES    3u
#define RETRY_MS 20u
#define POLL_MS  5u

struct promise {
    struct op op;
    char *text;   /* the record with the request's fields; NULL: take the note back */
    char **roots; /* the first one is the transaction's home */
    size_t n_roots;
};

static op_step_run promise_note;

static const struct op_step promise_steps[] = {
    /* write the request into the transaction's folder, or remove it */
    {"note", promise_note, STEP_SENDS, FOR_ALL},
};

OP_KIND(promise);

/* Returns the text of the note, or NULL if the request's fields do not fit a record. */
static char *request_text(const struct waiter *waiter)
{
    struct chxa_record record = waiter->txn->record; /* borrows everything */
    char *text = NULL;
    record.meta = waiter->meta;
    record.quorum = waiter->quorum;
    record.changed_ms = waiter->txn->asked_ms ? waiter->txn->asked_ms : waiter->asked_ms;
    record.given_reason = waiter->given_reason;
    return chxa_record_encode(&record, &text) == 0 ? text : NULL;
}

/* Starts to write the note, and takes ownership of the text. NULL: it removes the note. */
static void promise_start(struct txn *txn, char *text)
{
    struct promise *promise = mem_alloc(sizeof *promise);
    promise->text = text;
    if (txn->home == NULL)
        txn->home = mem_strdup(txn->coord->roots[0]);
    promise->roots = txn_roots(txn, true, &promise->n_roots);
    txn->promise = &promise->op;
    txn->request_note = REQUEST_UNSURE;
    op_start(&promise->op, &promise_kind, txn->coord, txn, NULL);
}

static bool is_undecided(const struct txn *txn)
{
    enum chxa_state state = txn->record.state;
    return (state == CHXA_INITIALIZED || state == CHXA_PREPARED) && txn_is_ours(txn);
}

static bool is_rolling_back(const struct txn *txn)
{
    const struct waiter *waiter;
    TAILQ_FOREACH (waiter, &txn->waiters, link)
        if (waiter->event == TXN_ROLLBACK && waiter->told)
            return true;
    return txn->op && strcmp(txn->op->kind->name, "rollback") == 0;
}

bool promise_is_pending(struct waiter *waiter)
{
    struct txn *txn = waiter->txn;
    bool commits = waiter->event == TXN_COMMIT && !waiter->resolve;
    if ((!commits && waiter->event != TXN_ROLLBACK) || !is_undecided(txn) ||
        txn->coord->n_roots == 0 || waiter->unpromised)
        return false;
    if (commits && (txn->record.blocked || is_rolling_back(txn)))
        return false; /* the store has the request, or it will be refused */
    if (txn->promise == NULL && txn->request_note != (commits ? REQUEST_NOTED : REQUEST_NONE)) {
        char *text = commits ? request_text(waiter) : NULL;
        waiter->unpromised = commits && text == NULL;
        if (!waiter->unpromised)
            promise_start(txn, text);
    }
    waiter->overdue = txn->promise != NULL;
    return waiter->overdue;
}

void promise_take_back(struct txn *txn)
{
    txn->request_void = txn->promise != NULL;
    if (txn->promise == NULL && txn->request_note != REQUEST_NONE && is_undecided(txn))
        promise_start(txn, NULL);
}

bool promise_ends_step(struct op *op)
{
    if (op->txn->promise)
        op_retry(op, NULL, POLL_MS);
    return op->txn->promise != NULL;
}

static void resumed(void *arg, const struct coord_reply *reply)
{
    (void)arg, (void)reply; /* a failure becomes the transaction's reason */
}

void promise_resume(struct txn *txn)
{
    struct chxa_record asked = {0};
    if (txn->request && is_undecided(txn) && txn->newer == NULL &&
        chxa_record_decode(txn->request, strlen(txn->request), &asked) == 0 &&
        asked.created_ms == txn->record.created_ms) {
        log_info("continuing a commit that was answered 202", "xid=%s", txn_xid(txn));
        txn->request_note = REQUEST_NOTED;
        struct waiter *waiter = txn_request(txn->coord, NULL, txn_xid(txn), TXN_COMMIT,
                                            asked.given_reason, asked.meta, 0, resumed, NULL);
        waiter->quorum = asked.quorum;
        waiter->asked_ms = asked.changed_ms;
        waiter->is_resumed = true;
    }
    chxa_record_clear(&asked);
    mem_replace(&txn->request, NULL);
}

/* ---- note ---- */

static void note_work(struct op *op)
{
    const struct promise *promise = (const struct promise *)op;
    bool durable = op->coord->config->fsync;
    if (promise->text)
        op->work_code =
            staged_request_put(promise->roots[0], op->xid, promise->text, durable, &op->work_error);
    for (size_t i = 0; !promise->text && op->work_code == 0 && i < promise->n_roots; i++)
        op->work_code = staged_request_remove(promise->roots[i], op->xid, durable, &op->work_error);
}

static void noted(struct op *op)
{
    if (op->work_code && op->tries < TRIES)
        op_retry(op, NULL, RETRY_MS);
    else
        op_worked(op);
}

static void promise_note(struct op *op)
{
    op_blocking(op, note_work, noted);
    op_sent(op);
}

static void promise_finished(struct op *op, int code)
{
    struct txn *txn = op->txn;
    struct waiter *waiter;
    txn->promise = NULL;
    if (code)
        log_error("cannot note the request to commit, or take it back", "xid=%s error=\"%s\"",
                  op->xid, error_message(&op->error));
    else
        txn->request_note = ((struct promise *)op)->text ? REQUEST_NOTED : REQUEST_NONE;
    TAILQ_FOREACH (waiter, &txn->waiters, link)
        if (waiter->overdue) {
            waiter->overdue = false;
            waiter->unpromised = code != 0;
            txn_hurry(waiter);
        }
    if (txn->request_void)
        promise_take_back(txn);
    if (txn->op == NULL)
        txn_pump(txn);
}

static void promise_release(struct op *op)
{
    struct promise *promise = (struct promise *)op;
    mem_free_texts(promise->roots, promise->n_roots);
    free(promise->text);
    free(promise);
}
