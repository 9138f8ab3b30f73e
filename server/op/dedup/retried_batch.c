/* SPDX-License-Identifier: Apache-2.0
 *
 * See retried_batch.h.
 *
 * If the operation ends with an error of its own, the batch's transaction is still open, and the
 * caller rolls it back.
 */
#include "op/dedup/retried_batch.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/txn/txn_claims.h"

#include <stdlib.h>
#include <string.h>

struct batch_check {
    struct op op; /* op.xid is the batch's transaction */
    const struct dedup_insert *insert;
    struct chxa_record record;       /* for the caller; without its writes */
    const struct coord_reply *reply; /* only while it ends with that of the commit */
    coord_cb *done;
    void *arg;
};

static op_step_run commit_rows, roll_back_repeat, forget_repeat;

static const struct op_step retried_batch_steps[] = {
    /* commit the rows, and end unless they are a repeat */
    {"commit", commit_rows, STEP_LEADS, FOR_DEDUP},
    /* roll the repeat back */
    {"rollback", roll_back_repeat, STEP_LEADS, FOR_DEDUP},
    /* remove its record, and report success */
    {"forget", forget_repeat, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(retried_batch);

bool retried_batch_lacks_hashes(const struct coord *coord, struct access_caller *caller,
                                const struct coord_reply *begun)
{
    const struct chxa_record *record = begun->record;
    if (begun->code || record == NULL || record->state != CHXA_INITIALIZED ||
        strcmp(record->owner, coord->config->node) != 0 || !access_owns(caller, record->user))
        return false;
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].n_parts)
            return record->writes[i].parts[0].content == 0;
    return false;
}

void retried_batch_commit(struct coord *coord, const struct dedup_insert *insert,
                          const struct chxa_record *record, coord_cb *done, void *arg)
{
    const struct chxa_totals totals = chxa_record_totals(record);
    struct batch_check *check = mem_alloc(sizeof *check);
    *check = (struct batch_check){
        .op.xid = mem_strdup(record->xid), .insert = insert, .done = done, .arg = arg};
    chxa_record_copy(record, &check->record);
    check->record.total_rows = totals.rows;
    check->record.total_bytes = totals.bytes;
    op_start(&check->op, &retried_batch_kind, coord, NULL, NULL);
}

static void committed(void *arg, const struct coord_reply *reply)
{
    struct batch_check *check = arg;
    const struct txn *txn = txn_find(check->op.coord, check->op.xid);
    if (reply->code == CHXA_E_REPEATED && txn && txn->repeated) {
        mem_replace(&check->record.xid, txn->repeated);
        op_next(&check->op);
    } else {
        check->reply = reply;
        op_end(&check->op, 0);
    }
}

/* An implicit transaction must have exactly one write. */
static void commit_rows(struct op *op)
{
    coord_commit(op->coord, ((struct batch_check *)op)->insert->caller, op->xid, 0, 1, NULL, NULL,
                 op->coord->config->wait_ms_default, committed, op);
}

/* Goes on even after an error, because a transaction that is left open times out. */
static void tidied(void *arg, const struct coord_reply *reply)
{
    (void)reply;
    op_next(arg);
}

static void roll_back_repeat(struct op *op)
{
    coord_finish(op->coord, ((struct batch_check *)op)->insert->caller, op->xid, TXN_ROLLBACK, NULL,
                 NULL, op->coord->config->wait_ms_default, tidied, op);
}

static void forget_repeat(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    log_info("a repeated INSERT is not stored again", "xid=%s earlier=%s", op->xid,
             check->record.xid);
    coord_forget(op->coord, check->insert->caller, op->xid, tidied, check);
}

static void retried_batch_finished(struct op *op, int code)
{
    struct batch_check *check = (struct batch_check *)op;
    const struct coord_reply reply = {
        .code = code, .error = &op->error, .record = &check->record, .replay = code == 0};
    check->done(check->arg, check->reply ? check->reply : &reply);
}

static void retried_batch_release(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    chxa_record_clear(&check->record);
    free(check);
}
