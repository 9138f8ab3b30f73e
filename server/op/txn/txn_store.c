/* SPDX-License-Identifier: Apache-2.0
 *
 * See txn_store.h.
 */
#include "op/txn/txn_store.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/txn/txn_claims.h"
#include "op/txn/waiters.h"
#include "record/record_branch.h"
#include "store/store_settle.h"

#include <assert.h>
#include <stdlib.h>

struct state_change {
    struct op *op;
    struct chxa_record record;
    txn_stored_cb *done;
};

static void state_stored(void *arg, const struct store_result *result)
{
    struct state_change *change = arg;
    struct op *op = change->op;
    struct txn *txn = op->txn;
    int code = result->code;
    if (txn->record.state != change->record.state || txn->storing)
        txn_pump(txn); /* serve the waiters for this change */
    txn->storing = false;
    if (code == 0) {
        struct chxa_record *now = &txn->record, next = change->record;
        enum chxa_state state = next.state;
        next.state = now->state; /* txn_set_state changes it */
        next.version = result->version;
        next.serial = 0;
        mem_replace(&next.removals, NULL);
        mem_replace(&next.claims, NULL);
        next.writes = now->writes;
        next.n_writes = now->n_writes;
        now->writes = NULL;
        now->n_writes = 0;
        chxa_record_clear(now);
        *now = next;
        change->record = (struct chxa_record){0};
        txn->stale = false;
        if (now->state != state) {
            txn_set_state(txn, state);
            mem_replace(&txn->encoded, NULL);
        }
    } else {
        error_set(&op->error, code, "cannot record %s in the store: %s",
                  chxa_state_name(change->record.state), coord_error_text(op->coord, code));
        if (txn->op == op && txn_take_answer(txn, result))
            code = CHXA_E_STORE_CONFLICT;
        else if (code == CHXA_E_STORE_UNKNOWN || code == CHXA_E_STORE_CONFLICT)
            txn->stale = true;
        txn->fenced |= code == CHXA_E_FENCED;
    }
    /* An earlier try may be in the store, too. BUSY shows that none is, or ever can be. */
    txn->deciding = txn->deciding && txn->stale && code != CHXA_E_BUSY;
    txn_stored_cb *done = change->done;
    chxa_record_clear(&change->record);
    free(change);
    done(op, code);
}

void txn_stamp(struct chxa_record *record)
{
    int64_t now_ms = clock_wall_ms();
    if (now_ms > record->changed_ms)
        record->changed_ms = now_ms;
}

void txn_store_state(struct op *op, enum chxa_state state, struct chxa_reason reason, bool blocked,
                     txn_stored_cb *done)
{
    txn_store_amended(op, state, reason, blocked, NULL, done);
}

void record_ender(struct chxa_record *record, const struct access_caller *caller)
{
    const char *user = caller ? caller->user : NULL;
    mem_replace(&record->ended_by, user);
    mem_replace(&record->ended_from, user && *caller->address ? caller->address : NULL);
}

void txn_store_amended(struct op *op, enum chxa_state state, struct chxa_reason reason,
                       bool blocked, txn_amend *amend, txn_stored_cb *done)
{
    struct txn *txn = op->txn;
    struct coord *coord = op->coord;
    struct state_change *change = mem_alloc(sizeof *change);
    change->op = op;
    change->done = done;
    chxa_record_copy(&txn->record, &change->record);
    struct chxa_record *record = &change->record;
    assert(record->state == state || txn_edge_exists(record->state, state));
    if (record->state != state)
        txn_stamp(record);
    if (record->state != state && state == CHXA_PREPARED)
        record->prepared_ms = record->changed_ms;
    record->state = state;
    record->node_epoch = store_epoch(coord->store);
    record->blocked = blocked;
    mem_replace(&record->owner_url, coord->url);
    chxa_record_set_reason(record, reason);
    bool decides =
        txn->record.state != state && (state == CHXA_COMMITTING || state == CHXA_ABORTING);
    if (decides && txn->given_reason)
        chxa_record_give_reason(record, txn->given_reason, 0);
    if (decides)
        record_ender(record, txn->ender);
    txn->storing = txn->record.state != state;
    txn->deciding = decides && state == CHXA_COMMITTING;
    if (txn->new_quorum > record->quorum) /* only a commit that has yet to decide brings one */
        record->quorum = txn->new_quorum;
    if (amend)
        amend(op, record);
    /* The copy has the parts as they were staged, and would attach all of them. */
    if (record->picked == NULL && (record->discarding || record->converted_to))
        mem_replace(&record->copy, NULL);
    free(record->op_id);
    record->op_id = coord_op_id(coord);
    bool ends_writes = txn->record.state == CHXA_INITIALIZED && state != CHXA_INITIALIZED;
    if (ends_writes) {
        record->has_writes = txn->encoded != NULL;
        chxa_record_sum(record, &txn->record);
        mem_replace(&record->copy, txn->new_copy);
    }
    /* A prepared transaction is a promise, so a newer writer does not fence it. */
    bool is_fenced = txn->record.state == CHXA_INITIALIZED && state != CHXA_ABORTING;
    if (ends_writes && is_fenced && txn->new_meta)
        mem_replace(&record->meta, txn->new_meta);
    if (ends_writes && is_fenced)
        record->claims = txn_claims_encode(txn);
    char *summary = store_summary(record, &txn->record);
    const char *writes = ends_writes ? txn->encoded : summary;
    store_settle_cas(coord->store, record, writes, is_fenced,
                     clock_monotonic_ms() + coord->config->store_timeout_ms, state_stored, change);
    free(summary);
    op_sent(op);
}
