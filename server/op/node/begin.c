/* SPDX-License-Identifier: Apache-2.0
 *
 * Begin: Unknown → Initialized. The only step creates the record. A crash before it leaves nothing.
 * A crash after it leaves an empty Initialized transaction, which times out.
 */
#include "op/copies/copies.h"
#include "op/node/growth/growth.h"
#include "op/node/node.h"
#include "op/shards/peers.h"
#include "op/shards/shards.h"
#include "op/txn/txn.h"
#include "op/write/batch.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "core/txn_time.h"
#include "store/store_settle.h"

#include <stdlib.h>

struct begin {
    struct op op;
    struct chxa_record record; /* the record to create */
};

static op_step_run begin_record;

static const struct op_step begin_steps[] = {
    {"record", begin_record, STEP_SENDS, FOR_ALL},
};

OP_KIND(begin);

void begin_start(struct txn *txn, const struct waiter *waiter)
{
    struct coord *coord = txn->coord;
    struct begin *begin = mem_alloc(sizeof *begin);
    struct chxa_record *record = &begin->record;
    chxa_record_copy(&waiter->begin, record);
    record->xid = mem_strdup(txn_xid(txn));
    record->state = CHXA_INITIALIZED;
    record->owner = mem_strdup(coord->config->node);
    record->owner_url = mem_strdup(coord->url);
    record->node_epoch = store_epoch(coord->store);
    record->op_id = coord_op_id(coord);
    record->created_ms = record->changed_ms = clock_wall_ms();
    if (record->timeout_ms)
        record->timeout_ms =
            (int64_t)txn_time_total_ms(record->timeout_ms, coord->config->transaction_timeout_ms);
    txn->op = &begin->op;
    op_start(&begin->op, &begin_kind, coord, txn, NULL);
}

static void begin_recorded(void *arg, const struct store_result *result)
{
    struct begin *begin = arg;
    struct op *op = &begin->op;
    struct txn *txn = op->txn;
    if (result->code == 0) {
        begin->record.version = result->version;
        begin->record.replaces = 0;
        begin->record.sink_number = result->sink_number;
        txn_take_record(txn, &begin->record);
        batch_begin(txn);
        branch_begun(txn);
        copies_begun(txn);
        if (txn->record.sink)
            txn_fence_older(op->coord, txn->record.sink, txn->record.sink_epoch);
        metrics_transition(CHXA_INITIALIZED);
        op_next(op);
    } else if (result->code == CHXA_E_STORE_CONFLICT && result->record != NULL) {
        /* The xid exists: apply the state table again, to the existing record. */
        txn_take_record(txn, result->record);
        struct waiter *waiter;
        TAILQ_FOREACH (waiter, &txn->waiters, link)
            waiter->started = waiter->started && waiter->read_only;
        op_next(op);
    } else if (result->code == CHXA_E_ACCESS_DENIED) {
        txn->loaded = false;
        txn_refuse_sink(op, NULL, begin->record.sink);
    } else {
        txn->loaded = false; /* the record was never read */
        op_fail(op, result->code, "cannot record the transaction in the store: %s",
                coord_error_text(op->coord, result->code));
        if (result->code != CHXA_E_STORE_UNKNOWN)
            return;
        /* The store may have the record, which then needs its timeout. The sweep rereads it. */
        txn_take_record(txn, &begin->record);
        txn->stale = true;
        txn->read_epoch = 0;
    }
}

/* Refuses a branch of an outdated node, whose shares would lack what we check them by. */
static int check_parent(const struct begin *begin, struct error *error)
{
    const char *owner = begin->record.parent_owner;
    return owner ? peers_check_release(begin->op.coord->peers, owner, error) : 0;
}

/* A full store refuses only new ids, so that a repeat still learns its outcome. */
static void read_while_full(void *arg, const struct store_result *result)
{
    struct op *op = arg;
    if (result->code) {
        op->txn->loaded = false;
        op_end(op, op->error.code);
        return;
    }
    error_clear(&op->error);
    begin_recorded(op,
                   &(struct store_result){.code = CHXA_E_STORE_CONFLICT, .record = result->record});
}

static void begin_record(struct op *op)
{
    struct begin *begin = (struct begin *)op;
    struct coord *coord = op->coord;
    if (copies_begin(coord, &begin->record, &op->error) || check_parent(begin, &op->error)) {
        op->txn->loaded = false; /* the record was never read */
        op_end(op, op->error.code);
        return;
    }
    if (store_budget_check(coord, &begin->record, &op->error)) {
        store_get(coord->store, op->xid, read_while_full, op);
        return;
    }
    store_settle_create(coord->store, &begin->record,
                        clock_monotonic_ms() + coord->config->store_timeout_ms, begin_recorded,
                        begin);
    op_sent(op);
}

static void begin_finished(struct op *op, int code)
{
    txn_op_finished(op->txn, op, TXN_BEGIN, code);
}

static void begin_release(struct op *op)
{
    struct begin *begin = (struct begin *)op;
    chxa_record_clear(&begin->record);
    free(begin);
}
