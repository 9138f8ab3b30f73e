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
#include "op/dedup/partial_repeat.h"
#include "op/txn/txn_claims.h"

#include <stdlib.h>
#include <string.h>

/* How long to wait for a fetch or for another node's commit. */
#define PAUSE_MS   100U
#define PAUSES_MAX 20U

struct batch_check {
    struct op op; /* op.xid is the batch's transaction */
    const struct dedup_insert *insert;
    struct partial_repeat_question question;
    bool is_alone;                   /* the INSERT involves no other table, shard or replica */
    struct chxa_record record;       /* for the caller; without its writes */
    const struct coord_reply *reply; /* only while it ends with that of the commit */
    coord_cb *done;
    void *arg;
};

static op_step_run find_scope, check_parts, commit_rows, roll_back_repeat, forget_repeat;

static const struct op_step retried_batch_steps[] = {
    /* with a token: check that the INSERT's settings allow deduplication */
    {"scope", find_scope, STEP_LEADS, FOR_DEDUP},
    /* … and whether ClickHouse would drop any of the parts */
    {"parts", check_parts, STEP_LEADS, FOR_DEDUP},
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
    const char *token = insert->setting(insert->arg, INSERT_TOKEN);
    const struct chxa_totals totals = chxa_record_totals(record);
    const struct chxa_write *only = record->n_writes == 1 ? record->writes : NULL;
    struct batch_check *check = mem_alloc(sizeof *check);
    *check = (struct batch_check){.op.xid = mem_strdup(record->xid),
                                  .insert = insert,
                                  .is_alone = only && !only->shares && only->quorum <= 1 &&
                                              record->quorum <= 1,
                                  .done = done,
                                  .arg = arg};
    check->question = (struct partial_repeat_question){.xid = check->op.xid, .token = token};
    chxa_record_copy(record, &check->record);
    check->record.total_rows = totals.rows;
    check->record.total_bytes = totals.bytes;
    bool is_checked = token && *token && record->state == CHXA_INITIALIZED;
    op_start(&check->op, &retried_batch_kind, coord, NULL, is_checked ? find_scope : commit_rows);
}

/* ---- a token ---- */

static void end_busy(struct batch_check *check, const struct error *cause)
{
    op_fail(&check->op, CHXA_E_BUSY,
            "chxad cannot tell yet whether these rows repeat an INSERT: try again. %s",
            error_message(cause));
}

static void scope_found(void *arg, int code, struct error *error, enum dedup_scope scope,
                        bool is_async)
{
    struct batch_check *check = arg;
    check->question.is_async = is_async;
    check->question.with_views = scope == DEDUP_VIEWS_TOO;
    if (code)
        end_busy(check, error);
    else
        op_goto(&check->op, scope == DEDUP_NOWHERE ? commit_rows : check_parts);
}

static void find_scope(struct op *op)
{
    dedup_find_scope(op->coord, ((struct batch_check *)op)->insert, scope_found, op);
}

static const char *describe(enum partial_repeat found)
{
    if (found == REPEAT_ALL)
        return "a table has its rows from a direct INSERT, but its views, other shards "
               "or other replicas may not";
    return found == REPEAT_SOME
               ? "a direct INSERT had its token, but the table may not have all of its rows"
               : "its token has reached this table or its views before, under another "
                 "table's name or through another node";
}

static void parts_checked(void *arg, int code, const struct error *error, enum partial_repeat found)
{
    struct batch_check *check = arg;
    struct op *op = &check->op;
    bool is_transient =
        code == CHXA_E_BUSY || code == CHXA_E_NOT_OWNER || code == CHXA_E_WRONG_STATE;
    if (is_transient && op->tries <= PAUSES_MAX)
        op_retry(op, NULL, PAUSE_MS);
    else if (code)
        end_busy(check, error);
    else if (found == REPEAT_NONE)
        op_next(op);
    else if (found == REPEAT_ALL && check->is_alone)
        op_goto(op, roll_back_repeat);
    else
        op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                "this INSERT looks like a repeat of an earlier one. chxad cannot tell whether "
                "ClickHouse would drop all of it, because %s. Nothing was inserted. " REPEAT_ADVICE,
                describe(found));
}

static void check_parts(struct op *op)
{
    partial_repeat_find(op->coord, &((struct batch_check *)op)->question, parts_checked, op);
}

/* ---- the commit ---- */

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
             strcmp(check->record.xid, op->xid) == 0 ? "direct" : check->record.xid);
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
