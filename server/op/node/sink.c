/* SPDX-License-Identifier: Apache-2.0
 *
 * Sink recovery, for a restarted writer: fence the previous writer, commit the transactions that
 * the new one lists as decided, and roll back the rest.
 *
 * The operation has no record of its own. "raise" is one change to the sink's entry, and the rest
 * are ordinary commits and rollbacks. After a crash, repeating the request finishes the job.
 *
 * The commits run one after the other, in the order of their begins, because a later row may replace
 * an earlier one of its key. If one does not finish, and may still do so later, the rest are not
 * started. That includes one that another node owns, so the order holds between nodes too.
 *
 * An unlisted transaction is rolled back only if an older epoch began it. A repeated or late
 * request must not touch transactions that the same writer has begun since. A writer that does not
 * know all of the sink's prepared transactions (a rescaled job) also lists the ones to roll back,
 * and the rest stay. Another node's transactions get NOT_OWNER, with the owner's current URL, unless
 * that node is gone and this one can stand in (op/copies/stand_in.h).
 */
#include "op/node/node.h"
#include "op/txn/txn.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "store/store_settle.h"

#include <stdlib.h>
#include <string.h>

#define PAGE 500u

struct sink_recover {
    struct op op;
    coord_sink_cb *done;
    void *arg;
    char *sink;
    struct access_caller *caller; /* a counted reference */
    uint64_t epoch, deadline_ms;
    bool others_stay;
    struct coord_sink_txn *txns; /* those listed in the order given, then the others */
    size_t n_txns, n_listed;
    const char **sorted; /* the listed xids, sorted for lookup */
    size_t in_flight;
    struct coord_sink_txn **line; /* the commits that may still add rows, in their order */
    size_t n_line, turn;
    char *after; /* page token */
    struct store_sink state;
};

static op_step_run sink_recover_raise, sink_recover_list, sink_recover_look, sink_recover_end,
    sink_recover_owners, sink_recover_read;

static const struct op_step sink_recover_steps[] = {
    /* fence: older writers can no longer begin or prepare */
    {"raise", sink_recover_raise, STEP_SENDS, FOR_ALL},
    /* list the sink's unfinished transactions on all nodes */
    {"list", sink_recover_list, STEP_READS, FOR_ALL},
    /* read the records of those that the request lists */
    {"look", sink_recover_look, STEP_LEADS, FOR_ALL},
    /* commit ours one by one, roll back the others meanwhile, wait for all */
    {"end", sink_recover_end, STEP_LEADS | STEP_SENDS, FOR_ALL},
    /* look up the current URLs of the other owners */
    {"owners", sink_recover_owners, STEP_READS, FOR_ALL},
    /* read the last committed checkpoint */
    {"read", sink_recover_read, STEP_READS, FOR_ALL},
};

OP_KIND(sink_recover);

static void add_txn(struct sink_recover *recover, const char *xid, enum txn_event event)
{
    recover->txns = mem_grow(recover->txns, recover->n_txns, sizeof *recover->txns);
    recover->txns[recover->n_txns++] =
        (struct coord_sink_txn){.recover = recover, .xid = mem_strdup(xid), .event = event};
}

void coord_sink_recover(struct coord *coord, const struct coord_sink_recover *params,
                        coord_sink_cb *done, void *arg)
{
    struct sink_recover *recover = mem_alloc(sizeof *recover);
    recover->done = done;
    recover->arg = arg;
    recover->sink = mem_strdup(params->sink);
    recover->caller = access_hold(params->caller);
    recover->epoch = params->epoch;
    recover->deadline_ms = clock_monotonic_ms() + params->wait_ms;
    recover->others_stay = params->others_stay;
    for (size_t i = 0; i < params->n_commit; i++)
        add_txn(recover, params->commit[i], TXN_COMMIT);
    for (size_t i = 0; i < params->n_rollback; i++)
        add_txn(recover, params->rollback[i], TXN_ROLLBACK);
    recover->n_listed = recover->n_txns;
    recover->sorted = mem_array(recover->n_listed, sizeof *recover->sorted);
    for (size_t i = 0; i < recover->n_listed; i++)
        recover->sorted[i] = recover->txns[i].xid;
    if (recover->n_listed)
        qsort(recover->sorted, recover->n_listed, sizeof *recover->sorted, mem_compare_texts);
    op_start(&recover->op, &sink_recover_kind, coord, NULL, NULL);
}

/* ---- raise ---- */

static void raised(void *arg, const struct store_result *result)
{
    struct sink_recover *recover = arg;
    if (result->code == 0)
        txn_fence_older(recover->op.coord, recover->sink, recover->epoch);
    if (result->code == CHXA_E_FENCED)
        op_fail(&recover->op, result->code, "sink %s has a newer epoch than %llu", recover->sink,
                (unsigned long long)recover->epoch);
    else if (result->code == CHXA_E_ACCESS_DENIED)
        txn_refuse_sink(&recover->op, recover->caller, recover->sink);
    else if (result->code)
        op_fail(&recover->op, result->code,
                "cannot record the new epoch of sink %s in the store: %s", recover->sink,
                chxa_error_text(result->code));
    else
        op_next(&recover->op);
}

static void sink_recover_raise(struct op *op)
{
    struct sink_recover *recover = (struct sink_recover *)op;
    const struct access_caller *caller = recover->caller;
    store_settle_sink_raise(op->coord->store, recover->sink,
                            caller && !caller->is_operator ? caller->user : NULL, recover->epoch,
                            clock_monotonic_ms() + op->coord->config->store_timeout_ms, raised,
                            recover);
    op_sent(op);
}

/* ---- list ---- */

/* Chooses the action for an unfinished transaction that is not listed. */
static enum txn_event other_event(const struct sink_recover *recover,
                                  const struct chxa_record *record)
{
    if (record->sink_epoch >= recover->epoch)
        return TXN_EVENT_COUNT; /* this writer's own */
    if (record->state == CHXA_COMMITTING)
        return TXN_COMMIT; /* already decided */
    return recover->others_stay ? TXN_EVENT_COUNT : TXN_ROLLBACK;
}

static void take_record(struct coord_sink_txn *txn, const struct chxa_record *record)
{
    if (record == NULL)
        return;
    txn->state = record->state;
    txn->sink_number = record->sink_number;
    mem_replace(&txn->owner, record->owner);
    mem_replace(&txn->owner_url, record->owner_url);
}

static void take_other(struct sink_recover *recover, const struct chxa_record *record)
{
    const char *xid = record->xid;
    if (recover->n_listed && bsearch(&xid, recover->sorted, recover->n_listed,
                                     sizeof *recover->sorted, mem_compare_texts))
        return;
    add_txn(recover, xid, other_event(recover, record));
    take_record(&recover->txns[recover->n_txns - 1], record);
}

static void listed(void *arg, const struct store_result *result)
{
    struct sink_recover *recover = arg;
    struct op *op = &recover->op;
    if (result->code) {
        op_fail(op, result->code, "cannot list the transactions of sink %s: %s", recover->sink,
                chxa_error_text(result->code));
        return;
    }
    for (size_t i = 0; i < result->n_records; i++)
        take_other(recover, &result->records[i]);
    mem_replace(&recover->after, result->next);
    if (recover->after)
        op_goto(op, sink_recover_list);
    else
        op_next(op);
}

static void sink_recover_list(struct op *op)
{
    struct sink_recover *recover = (struct sink_recover *)op;
    struct store_filter filter = {
        .sink = recover->sink, .unfinished = true, .after = recover->after, .limit = PAGE};
    store_list(op->coord->store, &filter, listed, recover);
}

/* ---- look ---- */

static void one_answered(struct sink_recover *recover)
{
    if (--recover->in_flight == 0)
        op_next(&recover->op);
}

/* Checks that a listed transaction belongs to this sink. An unknown xid needs no rollback. */
static void looked(void *arg, const struct coord_reply *reply)
{
    struct coord_sink_txn *txn = arg;
    const struct chxa_record *record = reply->record;
    bool is_other =
        reply->code == 0 && (record->sink == NULL || strcmp(record->sink, txn->recover->sink) != 0);
    if (!is_other || access_sees(txn->recover->caller, record->user))
        take_record(txn, record);
    if (is_other)
        error_set(&txn->error, CHXA_E_INVALID_REQUEST, "transaction %s does not belong to sink %s",
                  txn->xid, txn->recover->sink);
    else if (reply->code && (reply->code != CHXA_E_TXN_NOT_FOUND || txn->event == TXN_COMMIT))
        error_set(&txn->error, reply->code, "%s", error_message(reply->error));
    one_answered(txn->recover);
}

static void sink_recover_look(struct op *op)
{
    struct sink_recover *recover = (struct sink_recover *)op;
    recover->in_flight = recover->n_listed + 1; /* the last one until all are started */
    for (size_t i = 0; i < recover->n_listed; i++)
        coord_get(op->coord, recover->txns[i].xid, looked, &recover->txns[i]);
    one_answered(recover);
}

/* ---- end ---- */

/* True for a commit whose rows may yet reach their tables. One whose record could not be read counts. */
static bool may_add_rows(const struct coord_sink_txn *txn)
{
    int code = txn->error.code;
    return txn->event == TXN_COMMIT && txn->state != CHXA_ABORTING &&
           chxa_state_kind(txn->state) != CHXA_KIND_FINAL && code != CHXA_E_TXN_NOT_FOUND &&
           code != CHXA_E_INVALID_REQUEST && code != CHXA_E_FENCED;
}

static int by_begin(const void *a, const void *b)
{
    const struct coord_sink_txn *left = *(struct coord_sink_txn *const *)a;
    const struct coord_sink_txn *right = *(struct coord_sink_txn *const *)b;
    if (left->sink_number != right->sink_number)
        return left->sink_number < right->sink_number ? -1 : 1;
    return (left > right) - (left < right);
}

static void finish_one(struct coord_sink_txn *txn, coord_cb *done)
{
    struct sink_recover *recover = txn->recover;
    uint64_t now_ms = clock_monotonic_ms();
    recover->in_flight++;
    coord_finish(recover->op.coord, recover->caller, txn->xid, txn->event, NULL, NULL,
                 recover->deadline_ms > now_ms ? recover->deadline_ms - now_ms : 0, done, txn);
}

static void take_reply(struct coord_sink_txn *txn, const struct coord_reply *reply)
{
    take_record(txn, reply->record);
    txn->pending = reply->pending;
    if (reply->code)
        error_set(&txn->error, reply->code, "%s", error_message(reply->error));
}

static void ended(void *arg, const struct coord_reply *reply)
{
    struct coord_sink_txn *txn = arg;
    take_reply(txn, reply);
    one_answered(txn->recover);
}

/* Leaves the commits behind `first` for the next request. They are pending only if that one is: an
 * answer with 202 would tell the client that it only has to wait. */
static void hold_the_rest(struct sink_recover *recover, const struct coord_sink_txn *first)
{
    while (recover->turn < recover->n_line) {
        struct coord_sink_txn *txn = recover->line[recover->turn++];
        if (txn->error.code)
            continue;
        txn->pending = first->pending;
        if (!txn->pending)
            error_set(&txn->error, CHXA_E_BUSY,
                      "transaction %s must be committed first: see its error, and then send the "
                      "request again",
                      first->xid);
    }
}

static void committed(void *arg, const struct coord_reply *reply);

static void commit_next(struct sink_recover *recover)
{
    if (recover->turn == recover->n_line)
        return;
    struct coord_sink_txn *txn = recover->line[recover->turn++];
    if (txn->error.code)
        hold_the_rest(recover, txn);
    else
        finish_one(txn, committed);
}

static void committed(void *arg, const struct coord_reply *reply)
{
    struct coord_sink_txn *txn = arg;
    take_reply(txn, reply);
    if ((reply->code || reply->pending) && may_add_rows(txn))
        hold_the_rest(txn->recover, txn);
    else
        commit_next(txn->recover);
    one_answered(txn->recover);
}

static void sink_recover_end(struct op *op)
{
    struct sink_recover *recover = (struct sink_recover *)op;
    recover->in_flight = 1; /* until all are started */
    recover->line = mem_array(recover->n_txns, sizeof(struct coord_sink_txn *));
    for (size_t i = 0; i < recover->n_txns; i++) {
        struct coord_sink_txn *txn = &recover->txns[i];
        if (may_add_rows(txn))
            recover->line[recover->n_line++] = txn;
        else if (txn->event != TXN_EVENT_COUNT && txn->state != CHXA_UNKNOWN && !txn->error.code)
            finish_one(txn, ended);
    }
    if (recover->n_line)
        qsort(recover->line, recover->n_line, sizeof(struct coord_sink_txn *), by_begin);
    commit_next(recover);
    op_sent(op);
    one_answered(recover);
}

/* ---- owners ---- */

static void owners_known(void *arg, const struct store_result *result)
{
    struct sink_recover *recover = arg;
    for (size_t i = 0; result->code == 0 && i < result->n_nodes; i++) {
        const struct store_node *node = &result->nodes[i];
        for (size_t j = 0; node->live && node->url && *node->url && j < recover->n_txns; j++) {
            struct coord_sink_txn *txn = &recover->txns[j];
            if (txn->owner && strcmp(txn->owner, node->name) == 0)
                mem_replace(&txn->owner_url, node->url);
        }
    }
    op_next(&recover->op); /* on failure, keep the URLs from the records */
}

static void sink_recover_owners(struct op *op)
{
    struct sink_recover *recover = (struct sink_recover *)op;
    for (size_t i = 0; i < recover->n_txns; i++)
        if (recover->txns[i].error.code == CHXA_E_NOT_OWNER) {
            store_nodes(op->coord->store, owners_known, recover);
            return;
        }
    op_next(op);
}

/* ---- read, and the answer ---- */

static void state_read(void *arg, const struct store_result *result)
{
    struct sink_recover *recover = arg;
    if (result->code) {
        op_fail(&recover->op, result->code, "cannot read sink %s from the store: %s", recover->sink,
                chxa_error_text(result->code));
        return;
    }
    recover->state = *result->sink;
    *result->sink = (struct store_sink){0};
    op_next(&recover->op);
}

static void sink_recover_read(struct op *op)
{
    struct sink_recover *recover = (struct sink_recover *)op;
    store_sink_get(op->coord->store, recover->sink, state_read, recover);
}

static void sink_recover_finished(struct op *op, int code)
{
    struct sink_recover *recover = (struct sink_recover *)op;
    struct coord_sink_reply reply = {.code = code, .error = &op->error};
    size_t failed = 0, pending = 0;
    if (code == 0) {
        reply.sink = &recover->state;
        reply.txns = recover->txns;
        reply.n_txns = recover->n_txns;
    }
    for (size_t i = 0; i < reply.n_txns; i++) {
        failed += recover->txns[i].error.code != 0;
        pending += recover->txns[i].pending;
    }
    reply.complete = failed + pending == 0;
    if (reply.code)
        log_warn("cannot recover the sink", "sink=%s epoch=%llu code=%s error=\"%s\"",
                 recover->sink, (unsigned long long)recover->epoch, chxa_error_name(reply.code),
                 error_message(reply.error));
    else
        log_info("sink recovered",
                 "sink=%s epoch=%llu listed=%zu others=%zu others_stay=%d failed=%zu pending=%zu",
                 recover->sink, (unsigned long long)recover->epoch, recover->n_listed,
                 recover->n_txns - recover->n_listed, recover->others_stay, failed, pending);
    recover->done(recover->arg, &reply);
}

static void sink_recover_release(struct op *op)
{
    struct sink_recover *recover = (struct sink_recover *)op;
    for (size_t i = 0; i < recover->n_txns; i++) {
        struct coord_sink_txn *txn = &recover->txns[i];
        free(txn->xid);
        free(txn->owner);
        free(txn->owner_url);
        error_clear(&txn->error);
    }
    free(recover->txns);
    free(recover->sorted);
    free(recover->line);
    free(recover->after);
    free(recover->sink);
    access_release(recover->caller);
    store_sink_clear(&recover->state);
    free(recover);
}
