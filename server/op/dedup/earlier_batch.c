/* SPDX-License-Identifier: Apache-2.0
 *
 * See earlier_batch.h. The *claimant* is the transaction that the claim names.
 */
#include "op/dedup/earlier_batch.h"

#include "base/mem.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/reused_id.h"
#include "op/dedup/rows_left.h"
#include "op/session/outcome.h"
#include "proto/member.h"
#include "scratch/outbox.h"

#include <stdlib.h>
#include <string.h>

struct search {
    struct op op;
    struct earlier_question question;
    const struct staged_batch *batch;
    json_t *meta;          /* of the claim; see staged_batch_claim_meta */
    enum txn_event ending; /* for a claimant that has not ended */
    struct earlier_batch earlier;
    earlier_batch_cb *done;
    void *arg;
};

static op_step_run read_claim, close_claim, judge_claimant, end_claimant, read_sharding_key,
    find_own_rows;

static const struct op_step earlier_batch_steps[] = {
    /* read the claim; end if there is none */
    {"claim", read_claim, STEP_LEADS, FOR_DEDUP},
    /* if a crash has left it open: commit it */
    {"close", close_claim, STEP_LEADS, FOR_DEDUP},
    /* read the claimant; if it is committed, find out whether its rows still count */
    {"judge", judge_claimant, STEP_LEADS, FOR_DEDUP},
    /* if it has not ended: roll it back or wait for its commit, and then judge it likewise */
    {"end", end_claimant, STEP_LEADS, FOR_DEDUP},
    /* if shards may have its rows: check that equal rows would have gone to our own shard too */
    {"key", read_sharding_key, STEP_READS | STEP_CACHED, FOR_DEDUP},
    /* … and look for the batch's rows there, because an equal statement may make other rows */
    {"rows", find_own_rows, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(earlier_batch);

void earlier_batch_find(struct coord *coord, const struct earlier_question *question,
                        earlier_batch_cb *done, void *arg)
{
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.op.xid = mem_strdup(question->batch->record.xid),
                              .question = *question,
                              .batch = question->batch,
                              .earlier.state = EARLIER_UNKNOWN,
                              .done = done,
                              .arg = arg};
    op_start(&search->op, &earlier_batch_kind, coord, NULL, NULL);
}

static void end_with(struct search *search, enum earlier_state state)
{
    search->earlier.state = state;
    op_end(&search->op, search->op.error.code);
}

static void end_in_doubt(struct search *search, const char *doubt)
{
    search->earlier.doubt = doubt;
    end_with(search, EARLIER_DOUBTFUL);
}

/* True if the reply has no record to go by; the operation has then ended. `if_missing` is the
 * result if the transaction does not exist. */
static bool missing_record_ends_step(struct search *search, const struct coord_reply *reply,
                                     enum earlier_state if_missing)
{
    if (reply->code == CHXA_E_TXN_NOT_FOUND)
        end_with(search, if_missing);
    else if (!dedup_failure_ends_step(&search->op, reply->code, reply->error) && reply->pending)
        end_with(search, EARLIER_RUNNING);
    return reply->code || reply->pending;
}

static bool is_ours(const struct search *search, const struct chxa_record *record)
{
    return strcmp(record->owner, search->op.coord->config->node) == 0;
}

/* ---- the claim ---- */

static void claim_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    const struct chxa_record *record = reply->record;
    if (missing_record_ends_step(search, reply, EARLIER_UNCLAIMED))
        return;
    if (!staged_batch_has_user_of(search->batch, record)) {
        end_with(search, EARLIER_FORGED);
    } else if (record->state == CHXA_INITIALIZED && is_ours(search, record)) {
        op_goto(&search->op, close_claim);
    } else {
        search->meta = record->meta ? json_loads(record->meta, 0, NULL) : NULL;
        op_goto(&search->op, judge_claimant);
    }
}

static void read_claim(struct op *op)
{
    struct search *search = (struct search *)op;
    coord_get(op->coord, search->question.claim, claim_read, search);
}

static void close_claim(struct op *op)
{
    struct search *search = (struct search *)op;
    coord_finish(op->coord, search->question.caller, search->question.claim, TXN_COMMIT, NULL, NULL,
                 op->coord->config->wait_ms_default, claim_read, search);
}

/* ---- the claimant ---- */

/* True if the views got other input than from the claimant. An engine that sums or replaces can
 * make equal parts of different batches, but views get each row. Their output alone does not tell,
 * because a view may use now(). */
static bool is_new_to_views(const struct search *search)
{
    const char *sent = json_string_value(json_object_get(search->meta, "sent"));
    return sent && (search->batch->selects || strcmp(sent, search->batch->sent) != 0) &&
           json_integer_value(json_object_get(search->meta, "viewed")) != search->batch->views_hash;
}

/* True if a view that deduplicates by itself got no rows from the claimant. It would store
 * these. */
static bool has_new_view(const struct search *search)
{
    const json_t *earlier = json_object_get(search->meta, "fired");
    const char *view;
    json_t *unused;
    json_object_foreach (search->batch->views, view, unused)
        if (search->question.scope == DEDUP_VIEWS_TOO && json_object_get(earlier, view) == NULL)
            return true;
    return false;
}

/* Ends with the verdict on a batch without shards. */
static void tables_judged(void *arg, int code, struct error *error, enum dedup_verdict verdict,
                          bool is_unpartitioned, bool has_window)
{
    struct search *search = arg;
    (void)is_unpartitioned, (void)has_window;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    /* A replica that has not read its log yet has no tasks, so DEDUP_LAGS misses it. */
    search->earlier.may_lag = verdict == DEDUP_UNKNOWN && !is_ours(search, &search->earlier.record);
    if (verdict == DEDUP_STORES)
        end_with(search, EARLIER_GONE);
    else if (verdict == DEDUP_LAGS)
        op_fail(&search->op, CHXA_E_BUSY, "This replica may not have its rows yet");
    else if (verdict == DEDUP_UNKNOWN)
        end_in_doubt(search, "only some of the earlier rows may be left in the table, or in its "
                             "deduplication window");
    else if (search->batch->doubt)
        end_in_doubt(search, search->batch->doubt);
    else if (is_new_to_views(search) || has_new_view(search))
        end_in_doubt(search, "it gives the table the same rows, but its views other ones");
    else
        end_with(search, EARLIER_KEPT);
}

/* Takes the verdict on a batch with shards. We cannot see their windows, so the earlier rows count
 * until all of them are gone. */
static void shards_judged(void *arg, int code, struct error *error, enum reused_id_verdict verdict)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (verdict == REUSED_NEW)
        end_with(search, EARLIER_GONE);
    else if (verdict == REUSED_SPLIT && search->question.view_has_window && !search->batch->selects)
        end_in_doubt(search, "its views' tables may still have the earlier rows");
    else if (search->batch->distributed.table)
        op_goto(&search->op, read_sharding_key);
    else
        end_in_doubt(search, search->batch->doubt);
}

/* Starts to judge the rows of a committed claimant. This is no step of its own, because it needs
 * the record's writes, which are valid only during the reply. */
static void judge_rows(struct search *search, const struct chxa_record *record)
{
    const struct staged_batch *batch = search->batch;
    json_t *note = json_object_get(search->meta, "note");
    chxa_record_copy(record, &search->earlier.record);
    if (batch->is_sharded) {
        const struct reused_id_question question = {
            .record = record, .note = record->meta ? NULL : note, .repeat = batch->record.xid};
        reused_id_judge(search->op.coord, &question, shards_judged, search);
    } else {
        const struct dedup_question question = {.record = record,
                                                .note = note,
                                                .scope = search->question.scope,
                                                .repeat = batch->record.xid,
                                                .database = batch->database,
                                                .table = batch->table,
                                                .parts = json_object_get(search->meta, "parts")};
        dedup_judge(search->op.coord, &question, tables_judged, search);
    }
}

/* True if the record is that of the claimant, and neither a later one with its xid nor our own. */
static bool is_earlier(const struct search *search, const struct chxa_record *record)
{
    return record->created_ms == json_integer_value(json_object_get(search->meta, "created_ms")) &&
           strcmp(record->xid, search->batch->record.xid) != 0;
}

static void claimant_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    const struct chxa_record *record = reply->record;
    if (missing_record_ends_step(search, reply, EARLIER_GONE))
        return;
    if (!is_earlier(search, record) || record->heuristic == CHXA_HEURISTIC_ROLLED_BACK ||
        record->state == CHXA_ABORTING || record->state == CHXA_ABORTED) {
        end_with(search, EARLIER_GONE);
    } else if (outcome_check(record, &search->op.error)) {
        end_with(search, EARLIER_INCOMPLETE);
    } else if (record->state != CHXA_COMMITTED) {
        search->ending = record->state == CHXA_INITIALIZED ? TXN_ROLLBACK : TXN_COMMIT;
        op_goto(&search->op, end_claimant);
    } else {
        judge_rows(search, record);
    }
}

static void judge_claimant(struct op *op)
{
    struct search *search = (struct search *)op;
    const char *xid = member_text(search->meta, "xid");
    if (chxa_xid_valid(xid))
        coord_get(op->coord, xid, claimant_read, search);
    else
        end_with(search, EARLIER_GONE);
}

static void end_claimant(struct op *op)
{
    struct search *search = (struct search *)op;
    coord_finish(op->coord, search->question.caller, member_text(search->meta, "xid"),
                 search->ending, NULL, NULL, op->coord->config->wait_ms_default, claimant_read,
                 search);
}

/* ---- our own shard ---- */

/* True if an equal batch must have given our shard some of the rows that it gets now. With rand()
 * as the key, the chance against that must be below exp(-64), less than that of two equal
 * hashes. */
static bool own_shard_can_tell(const struct search *search, const char *key)
{
    double rows = (double)search->batch->own_rows;
    return outbox_key_is_steady(key) ||
           (strcmp(key, "rand()") == 0 && rows * rows >= 64 * (double)search->batch->totals.rows);
}

static void sharding_key_read(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (table->route && own_shard_can_tell(search, table->route->key))
        op_next(&search->op);
    else
        end_in_doubt(search, search->batch->doubt);
}

static void read_sharding_key(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct chxa_target *distributed = &search->batch->distributed;
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, distributed->database,
                     distributed->table, NULL, sharding_key_read, search);
}

static void own_rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (left == LEFT_NONE)
        end_with(search, EARLIER_GONE);
    else
        end_in_doubt(search, search->batch->doubt);
}

/* Looks in our own shard's table for the rows that the new batch has staged for it. If none is
 * there, the earlier batch does not count. Otherwise the result is in doubt. */
static void find_own_rows(struct op *op)
{
    struct search *search = (struct search *)op;
    rows_left_find(op->coord, op->xid, search->batch->database, search->batch->table,
                   own_rows_found, search);
}

/* ---- the end ---- */

static void earlier_batch_finished(struct op *op, int code)
{
    struct search *search = (struct search *)op;
    search->done(search->arg, code, &op->error, &search->earlier);
}

static void earlier_batch_release(struct op *op)
{
    struct search *search = (struct search *)op;
    chxa_record_clear(&search->earlier.record);
    json_decref(search->meta);
    free(search);
}
