/* SPDX-License-Identifier: Apache-2.0
 *
 * A copy reads its holder's record, and obeys it (copies.h has the table): when it is told to, and
 * every few seconds. It ends with an ordinary commit or rollback.
 *
 * Its commit begins only when each part is either done in the journal, or certain not to be in the
 * table, now or later. So that commit knows nothing of the owner. After a crash before it, the next
 * look starts over.
 *
 * A copy's files are deleted only if cover.h has proven each part, or its own commit has attached
 * the rest; if the holder's record says that it was rolled back; or if the copy is spare (copies.h).
 * Whenever else it ends, they move to lost/.
 */
#include "op/copies/copies.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "op/copies/copies_state.h"
#include "op/copies/cover.h"
#include "op/shards/branch.h"
#include "op/shards/shards.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct copy_look {
    struct op op;
    coord_cb *done; /* NULL: answered */
    void *arg;
    uint64_t wait_ms;
    char *holder_xid;
    struct chxa_record holder; /* without its writes; the state is UNKNOWN if there is none */
    bool is_only_look;         /* no other look runs */
    struct cover *cover;       /* the copy's, while is_only_look; or NULL */
    enum txn_event event;      /* for "obey" */
    bool sets_aside, is_spent;
    bool stays; /* its holder does not name it, but may still lose its own parts */
    char *reason;
};

static op_step_run copy_look_copy, copy_look_holder, copy_look_cover, copy_look_obey;

static const struct op_step copy_look_steps[] = {
    /* load the copy */
    {"copy", copy_look_copy, STEP_LEADS, FOR_COPIES},
    /* read the holder's record from the store */
    {"holder", copy_look_holder, STEP_READS, FOR_COPIES},
    /* find out what the replica has; or withdraw the offers */
    {"cover", copy_look_cover, STEP_LEADS, FOR_COPIES},
    /* commit or roll back, if it is time */
    {"obey", copy_look_obey, STEP_LEADS, FOR_COPIES},
};

OP_KIND(copy_look);

void coord_look_copy(struct coord *coord, const char *xid, uint64_t wait_ms, coord_cb *done,
                     void *arg)
{
    struct copy_look *look = mem_alloc(sizeof *look);
    look->done = done;
    look->arg = arg;
    look->wait_ms = wait_ms;
    look->op.xid = mem_strdup(xid);
    op_start(&look->op, &copy_look_kind, coord, NULL, NULL);
}

/* Returns the copy's transaction, or NULL if it has ended meanwhile. */
static struct txn *find_copy(const struct copy_look *look)
{
    struct txn *txn = txn_find(look->op.coord, look->op.xid);
    return txn && txn->loaded && txn->record.copy_of && txn_is_open(txn) ? txn : NULL;
}

static void answer(void *arg, const struct coord_reply *reply)
{
    struct copy_look *look = arg;
    const struct txn *txn = find_copy(look);
    struct coord_reply shown = *reply;
    struct chxa_record record;
    if (txn && reply->code == 0 && txn->record.state == CHXA_PREPARED) {
        record = *reply->record; /* shallow */
        record.cover = (char *)(uintptr_t)txn->copies->found;
        shown.record = &record;
    }
    look->done(look->arg, &shown);
    look->done = NULL;
    op_end(&look->op, 0);
}

static void answer_as_it_is(struct copy_look *look)
{
    coord_get(look->op.coord, look->op.xid, answer, look);
}

/* ---- copy, holder ---- */

static void copy_loaded(void *arg, const struct coord_reply *reply)
{
    struct copy_look *look = arg;
    struct txn *txn = find_copy(look);
    bool is_final = reply->code == 0 && chxa_state_kind(reply->record->state) == CHXA_KIND_FINAL;
    if (reply->code || is_final || (txn && txn->copies->looking)) {
        answer(look, reply);
    } else if (txn == NULL || !txn_is_ours(txn)) {
        op_fail(&look->op, CHXA_E_WRONG_STATE, "transaction %s is not a copy at this node",
                look->op.xid);
    } else if (txn->record.state == CHXA_COMMITTING || txn->record.state == CHXA_ABORTING) {
        look->event = txn->record.state == CHXA_COMMITTING ? TXN_COMMIT : TXN_ROLLBACK;
        if (look->wait_ms && !txn->record.blocked) /* a blocked commit keeps its own pace */
            op_goto(&look->op, copy_look_obey);
        else
            answer(look, reply);
    } else {
        look->is_only_look = txn->copies->looking = true;
        look->holder_xid = mem_strdup(txn->record.copy_of);
        op_next(&look->op);
    }
}

static void copy_look_copy(struct op *op)
{
    coord_get(op->coord, op->xid, copy_loaded, op);
}

/* Keeps the holder's record. Only "not found" says that the holder is gone, so any other error
 * fails the look. */
static void holder_read(void *arg, const struct store_result *result)
{
    struct copy_look *look = arg;
    if (result->code && result->code != CHXA_E_TXN_NOT_FOUND) {
        op_fail(&look->op, result->code, "cannot read transaction %s from the store: %s",
                look->holder_xid, chxa_error_text(result->code));
        return;
    }
    if (result->record) {
        chxa_record_copy(result->record, &look->holder);
        look->holder.version = result->version;
    }
    op_next(&look->op);
}

static void copy_look_holder(struct op *op)
{
    store_get(op->coord->store, ((struct copy_look *)op)->holder_xid, holder_read, op);
}

/* ---- cover ---- */

static void tell(struct txn *txn, enum cover_verdict verdict, const char *reason)
{
    struct txn_copies *state = txn->copies;
    bool is_news = reason && (txn->note == NULL || strcmp(txn->note, reason) != 0);
    if (verdict == COVER_STUCK && is_news)
        log_error("a copy waits for an operator", "xid=%s reason=\"%s\"", txn_xid(txn), reason);
    if (reason)
        txn_note_caused(txn, verdict == COVER_STUCK ? CAUSE_ATTACH_UNKNOWN : 0, "%s", reason);
    else
        txn_note(txn, NULL);
    state->has_looked = true;
    mem_replace(&state->stuck, verdict == COVER_STUCK ? reason : NULL);
    state->found = verdict == COVER_DROPPED ? CHXA_COVER_DROPPED
                   : verdict == COVER_STUCK ? CHXA_COVER_STUCK
                                            : NULL;
}

static void covered(void *arg, enum cover_verdict verdict, const char *reason)
{
    struct copy_look *look = arg;
    struct txn *txn = find_copy(look);
    enum chxa_state state = look->holder.state;
    bool is_decided = state == CHXA_COMMITTING || state == CHXA_COMMITTED;
    /* While its owner runs, the holder waits for its quorum itself. */
    bool ends = verdict == COVER_WHOLE ? state == CHXA_COMMITTED || look->wait_ms > 0
                                       : verdict >= COVER_READY && !look->stays;
    if (txn) {
        uint64_t *since_ms = &txn->copies->uncovered_ms;
        *since_ms = !is_decided || verdict >= COVER_READY ? 0
                    : *since_ms                           ? *since_ms
                                                          : clock_monotonic_ms();
        tell(txn, verdict, ends ? NULL : reason);
    }
    if (!ends) {
        answer_as_it_is(look);
        return;
    }
    look->event = verdict <= COVER_WHOLE ? TXN_COMMIT : TXN_ROLLBACK;
    look->sets_aside = look->sets_aside || (verdict > COVER_WHOLE && look->reason == NULL);
    look->is_spent = verdict == COVER_WHOLE && state == CHXA_COMMITTED;
    if (look->reason == NULL)
        look->reason = reason ? mem_strdup(reason)
                       : verdict == COVER_WHOLE
                           ? mem_strdup("its replica has the rows")
                           : mem_printf("it stands in for %s", look->holder_xid);
    op_next(&look->op);
}

/* True if this node has a newer copy of the same holder. Only one attempt to make a copy runs at a
 * time, so the older attempt is over. */
static bool has_successor(const struct coord *coord, const struct chxa_record *copy)
{
    const struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link)
        if (txn->record.copy_of && strcmp(txn->record.copy_of, copy->copy_of) == 0 &&
            strcmp(txn->record.token, copy->token) == 0 && copy_is_newer(txn_xid(txn), copy->xid))
            return true;
    return false;
}

/* Returns why the copy must roll back, or NULL. */
static char *judge(struct copy_look *look, const struct chxa_record *copy)
{
    const struct chxa_record *holder = &look->holder;
    bool is_gone = holder->token == NULL || strcmp(holder->token, copy->token) != 0;
    bool is_named = !is_gone && chxa_copy_is(holder, copy->xid);
    bool is_rolled_back = holder->state == CHXA_ABORTING || holder->state == CHXA_ABORTED;
    bool is_given_up = holder->converted_to == NULL && (holder->discarding || holder->n_discarded);
    look->sets_aside = is_gone || (is_named ? is_rolled_back && holder->abandoned_by : is_given_up);
    if (is_gone)
        return mem_printf("the store has no transaction %s any more", look->holder_xid);
    if (is_rolled_back)
        return mem_printf("transaction %s was rolled back", look->holder_xid);
    if (holder->state == CHXA_INITIALIZED)
        return NULL;
    bool is_failed_try = copy->state == CHXA_INITIALIZED && has_successor(look->op.coord, copy);
    /* A named copy was prepared. One that is not has lost that to a store that went back. */
    if (is_named ? copy->state == CHXA_INITIALIZED
                 : is_given_up || is_failed_try || copy_is_spare(copy, holder))
        return mem_printf("transaction %s does not need it", look->holder_xid);
    look->sets_aside = !is_named && holder->state == CHXA_COMMITTED;
    if (look->sets_aside)
        return mem_printf("transaction %s has ended, and its tables may lack rows", holder->xid);
    look->stays = !is_named;
    return NULL;
}

static void copy_look_cover(struct op *op)
{
    struct copy_look *look = (struct copy_look *)op;
    struct txn *txn = find_copy(look);
    look->reason = txn ? judge(look, &txn->record) : NULL;
    look->event = TXN_ROLLBACK;
    if (txn == NULL || (look->reason == NULL && (look->holder.state == CHXA_INITIALIZED ||
                                                 txn->record.state == CHXA_INITIALIZED))) {
        answer_as_it_is(look);
        return;
    }
    /* No offer is made before the decision. */
    if (txn->record.state == CHXA_INITIALIZED || look->holder.state == CHXA_ABORTING ||
        look->holder.state == CHXA_ABORTED) {
        op_next(op);
        return;
    }
    look->cover = txn->copies->cover ? txn->copies->cover : cover_new(txn, !txn->copies->is_new);
    txn->copies->cover = NULL;
    if (look->reason || look->stays)
        cover_withdraw(look->cover, covered, look);
    else
        cover_pass(look->cover, &look->holder, look->wait_ms > 0, covered, look);
}

/* ---- obey ---- */

/* Asserts that the holder's record allows this end of the copy. */
static void guard_end(const struct copy_look *look, const struct chxa_record *copy)
{
    enum chxa_state state = look->holder.state;
    bool is_needed = chxa_copy_is(&look->holder, copy->xid) && copy->state != CHXA_INITIALIZED &&
                     state != CHXA_ABORTING && state != CHXA_ABORTED;
    if (look->event == TXN_COMMIT)
        assert(state == CHXA_COMMITTING || state == CHXA_COMMITTED);
    else
        assert(!is_needed || look->sets_aside);
    assert(!look->is_spent || state == CHXA_COMMITTED);
}

static void copy_look_obey(struct op *op)
{
    struct copy_look *look = (struct copy_look *)op;
    struct txn *txn = find_copy(look);
    if (txn == NULL) {
        answer_as_it_is(look);
        return;
    }
    if (look->is_only_look) /* else it only waits for an end that is decided */
        guard_end(look, &txn->record);
    if (look->sets_aside)
        branch_set_orphaned(txn);
    txn->copies->spent = txn->copies->spent || look->is_spent;
    struct waiter *waiter = txn_request(op->coord, NULL, op->xid, look->event, look->reason, NULL,
                                        look->wait_ms, answer, look);
    waiter->role = WAITER_OBEYS;
    waiter->quorum = look->event == TXN_COMMIT ? look->holder.quorum : 0;
    op_sent(op);
}

static void copy_look_finished(struct op *op, int code)
{
    struct copy_look *look = (struct copy_look *)op;
    struct txn *txn = txn_find(op->coord, op->xid);
    if (txn && look->is_only_look && txn->copies->looking) {
        txn->copies->looking = false;
        txn->copies->cover = look->cover ? look->cover : txn->copies->cover;
        look->cover = NULL;
    }
    if (look->done)
        look->done(look->arg, &(struct coord_reply){.code = code, .error = &op->error});
}

static void copy_look_release(struct op *op)
{
    struct copy_look *look = (struct copy_look *)op;
    cover_free(look->cover);
    chxa_record_clear(&look->holder);
    free(look->holder_xid);
    free(look->reason);
    free(look);
}
