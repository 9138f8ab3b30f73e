/* SPDX-License-Identifier: Apache-2.0
 *
 * See retried_batch.h, which also says what a crash leaves behind.
 *
 * If the operation ends with an error of its own, the batch's transaction is still open, and the
 * caller rolls it back.
 */
#include "op/dedup/retried_batch.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/dedup/dedup_state.h"
#include "op/dedup/earlier_batch.h"
#include "op/dedup/part_claims.h"
#include "op/dedup/partial_repeat.h"
#include "op/dedup/reused_id.h"
#include "proto/member.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

/* How long to wait for a fetch or for another node's commit. These seldom take longer, and many
 * clients would not retry after an error. */
#define PAUSE_MS   100U
#define PAUSES_MAX 20U

#define STILL_RUNNING "That INSERT has not ended"

struct batch_check {
    struct op op;                  /* op.xid is the batch's transaction */
    TAILQ_ENTRY(batch_check) link; /* in coord->dedup->batches, if `claim` is set */
    struct dedup_insert insert;
    struct staged_batch batch;
    enum dedup_scope scope;
    bool is_async;
    bool has_window;      /* the first table would deduplicate the batch */
    bool view_has_window; /* the table of a view would */
    size_t n_views_read;
    char *claim;                 /* its xid; NULL: the batch needs none, as with a token */
    enum partial_repeat partial; /* the result of "parts" */
    struct error partial_error;  /* … or why there is none */
    unsigned n_pauses;
    json_t *note; /* from dedup_note, or NULL */
    /* For the caller */
    struct chxa_record committed; /* the transaction that has stored the rows */
    bool is_repeat;
    const struct coord_reply *reply; /* only during end_with_reply */
    coord_cb *done;
    void *arg;
};

static op_step_run find_scope, read_window, read_view_window, join_queue, find_earlier,
    forget_old_claim, begin_claim, check_parts, commit_rows, commit_claim, commit_unclaimed,
    close_unused_claim, drop_or_refuse, roll_back_repeat, forget_repeat;

static const struct op_step retried_batch_steps[] = {
    /* check that the INSERT's settings allow deduplication; with a token, go on at "parts" */
    {"scope", find_scope, STEP_LEADS, FOR_DEDUP},
    /* ask whether the first table deduplicates */
    {"window", read_window, STEP_READS, FOR_DEDUP},
    /* if not, or with shards: ask the same of the views' tables */
    {"views", read_view_window, STEP_READS, FOR_DEDUP},
    /* name the claim, and wait for equal batches that this node is already checking */
    {"queue", join_queue, STEP_LEADS, FOR_DEDUP},
    /* look for an equal batch; if its rows still count, refuse or go on at "rollback" */
    {"earlier", find_earlier, STEP_LEADS, FOR_DEDUP},
    /* if they no longer count: remove its claim */
    {"unclaim", forget_old_claim, STEP_LEADS, FOR_DEDUP},
    /* begin the claim */
    {"claim", begin_claim, STEP_LEADS, FOR_DEDUP},
    /* check whether ClickHouse would drop any of the parts; if so, go on at "close" */
    {"parts", check_parts, STEP_LEADS, FOR_DEDUP},
    /* commit the rows, and make their note */
    {"commit", commit_rows, STEP_LEADS, FOR_DEDUP},
    /* commit the claim with that note, and end */
    {"note", commit_claim, STEP_LEADS, FOR_DEDUP},

    /* a batch that needs no claim: commit the rows, and end */
    {"unclaimed", commit_unclaimed, STEP_LEADS, FOR_DEDUP},

    /* a batch that "parts" has stopped: commit its claim, so that it is not left open */
    {"close", close_unused_claim, STEP_LEADS, FOR_DEDUP},
    /* … and refuse it, unless it is proven to repeat a direct INSERT */
    {"decide", drop_or_refuse, STEP_LEADS, FOR_DEDUP},

    /* a repeat: roll it back */
    {"rollback", roll_back_repeat, STEP_LEADS, FOR_DEDUP},
    /* … remove its record, and report success */
    {"forget", forget_repeat, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(retried_batch);

void dedup_open(struct coord *coord)
{
    coord->dedup = mem_alloc(sizeof *coord->dedup);
    TAILQ_INIT(&coord->dedup->batches);
}

struct hash *retried_batch_hash_new(const struct config *config)
{
    return config->implicit_deduplication ? hash_new() : NULL;
}

const char *retried_batch_meta(const struct config *config)
{
    return config->implicit_deduplication ? reused_id_meta : NULL;
}

/* Commits an implicit transaction, which must have exactly one write. */
static void commit(struct coord *coord, struct access_caller *caller, const char *xid,
                   coord_cb *done, void *arg)
{
    coord_commit(coord, caller, xid, 0, 1, NULL, NULL, coord->config->wait_ms_default, done, arg);
}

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

void retried_batch_commit(struct coord *coord, const struct dedup_insert *insert, struct hash *sent,
                          const struct chxa_record *record, coord_cb *done, void *arg)
{
    struct staged_batch batch;
    if (!staged_batch_describe(insert, sent, record, &batch)) {
        commit(coord, insert->caller, record->xid, done, arg);
        return;
    }
    struct batch_check *check = mem_alloc(sizeof *check);
    *check = (struct batch_check){.op.xid = mem_strdup(record->xid),
                                  .insert = *insert,
                                  .batch = batch,
                                  .done = done,
                                  .arg = arg};
    op_start(&check->op, &retried_batch_kind, coord, NULL, NULL);
}

/* ---- what several steps need ---- */

/* Commits or rolls back a transaction as the INSERT's user. */
static void finish(struct batch_check *check, const char *xid, enum txn_event event,
                   const char *meta, coord_cb *done)
{
    coord_finish(check->op.coord, check->insert.caller, xid, event, NULL, meta,
                 check->op.coord->config->wait_ms_default, done, check);
}

/* Goes on to the next step, even if the request has failed. It only tidied up: a transaction that
 * it has left open times out. */
static void tidied(void *arg, const struct coord_reply *reply)
{
    (void)reply;
    op_next(arg);
}

/* Starts the checks again after a pause. Returns false if the batch has waited long enough. */
static bool pause_ends_step(struct batch_check *check)
{
    if (check->n_pauses++ >= PAUSES_MAX)
        return false;
    check->partial = REPEAT_NONE;
    error_clear(&check->partial_error);
    op_retry(&check->op, check->claim ? find_earlier : check_parts, PAUSE_MS);
    return true;
}

/* Ends with BUSY, which tells the client to try again. */
static void end_busy(struct batch_check *check, const char *cause)
{
    op_fail(&check->op, CHXA_E_BUSY,
            "chxad cannot tell yet whether these rows repeat an INSERT: try again. %s", cause);
}

/* Retries after an error that may soon go away, and otherwise ends with BUSY. */
static void retry_or_end(struct batch_check *check, int code, const char *cause)
{
    bool is_transient =
        code == CHXA_E_BUSY || code == CHXA_E_NOT_OWNER || code == CHXA_E_WRONG_STATE;
    if (!is_transient || !pause_ends_step(check))
        end_busy(check, cause);
}

/* True if a request has failed or is still running; the step is then over. */
static bool failure_ends_step(struct batch_check *check, const struct coord_reply *reply)
{
    if (reply->code)
        retry_or_end(check, reply->code, error_message(reply->error));
    else if (reply->pending)
        end_busy(check, STILL_RUNNING);
    return reply->code || reply->pending;
}

/* Ends with the error for a batch that can be neither stored nor dropped safely. */
static void refuse(struct batch_check *check, const char *cause)
{
    char *earlier = check->partial != REPEAT_NONE
                        ? mem_strdup(check->partial == REPEAT_ITSELF ? "itself" : "an earlier one")
                        : mem_printf("transaction %s, which was committed", check->committed.xid);
    op_fail(&check->op, CHXA_E_TARGET_UNSUPPORTED,
            "this INSERT looks like a repeat of %s. chxad cannot "
            "tell whether ClickHouse would drop all of it, because %s. Nothing was inserted. To "
            "store the rows again, set insert_deduplicate = 0, or deduplicate_insert = 'disable' "
            "if ClickHouse has that setting",
            earlier, cause);
    free(earlier);
}

/* Ends, and gives the caller the reply of the commit unchanged. */
static void end_with_reply(void *arg, const struct coord_reply *reply)
{
    struct batch_check *check = arg;
    check->reply = reply;
    op_end(&check->op, 0);
}

static void set_committed(struct batch_check *check, const struct chxa_record *record)
{
    chxa_record_clear(&check->committed);
    chxa_record_copy(record, &check->committed);
}

/* ---- whether ClickHouse would deduplicate ---- */

static void scope_found(void *arg, int code, struct error *error, enum dedup_scope scope,
                        bool is_async)
{
    struct batch_check *check = arg;
    check->scope = scope;
    check->is_async = is_async;
    if (code)
        end_busy(check, error_message(error));
    else if (scope < check->batch.needed_scope)
        op_goto(&check->op, commit_unclaimed);
    else if (check->batch.token)
        op_goto(&check->op, check_parts);
    else
        op_goto(&check->op, check->batch.table ? read_window : join_queue);
}

static void find_scope(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    dedup_find_scope(op->coord, &check->insert, scope_found, check);
}

/* Adds the table to the hash that names the claim. With shards, the hash has the Distributed table
 * instead, so that it is the same at every node. */
static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct batch_check *check = arg;
    struct staged_batch *batch = &check->batch;
    char name[HASH_HEX_BYTES + 1];
    if (code) {
        end_busy(check, error_message(error));
        return;
    }
    check->has_window = window->blocks && (!batch->is_by_view || check->scope == DEDUP_VIEWS_TOO);
    if (!batch->is_sharded && check->has_window) {
        part_claims_window_name(check->op.coord, window, batch->database, batch->table, name);
        hash_text(batch->rows, name);
    } else if (!batch->is_sharded) {
        hash_text(batch->rows, batch->database);
        hash_text(batch->rows, batch->table);
    }
    op_next(&check->op);
}

static void read_window(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    table_window_load(op->coord->client, &op->coord->caps, check->batch.database,
                      check->batch.table, NULL, 0, window_read, check);
}

/* Adds the window of a view's table to that hash. An equal batch for another shard's table of the
 * same name is then no repeat. */
static void view_window_read(void *arg, int code, struct error *error,
                             const struct table_window *window)
{
    struct batch_check *check = arg;
    if (code) {
        end_busy(check, error_message(error));
        return;
    }
    const json_t *table = json_array_get(check->batch.view_tables, check->n_views_read++);
    char name[HASH_HEX_BYTES + 1];
    check->view_has_window = window->blocks != 0;
    if (check->view_has_window && !check->batch.is_sharded) {
        part_claims_window_name(check->op.coord, window, member_at(table, 0), member_at(table, 1),
                                name);
        hash_text(check->batch.rows, name);
    }
    op_goto(&check->op, read_view_window);
}

/* Reads the windows of the views' tables until it finds one, because such a table may drop a repeat
 * that the first table stores. If no table here has a window, those of other shards still may. */
static void read_view_window(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    const json_t *table = json_array_get(check->batch.view_tables, check->n_views_read);
    if (table && check->scope == DEDUP_VIEWS_TOO && !check->view_has_window &&
        (check->batch.is_sharded || !check->has_window))
        table_window_load(op->coord->client, &op->coord->caps, member_at(table, 0),
                          member_at(table, 1), NULL, 0, view_window_read, check);
    else if (check->has_window || check->view_has_window)
        op_next(op);
    else
        op_goto(op, check->batch.is_sharded ? check_parts : commit_unclaimed);
}

/* ---- whether an equal batch came before ---- */

/* Returns the oldest batch with this claim, or NULL. Only that one runs; the others wait in
 * "queue". */
static struct batch_check *first_of(const struct coord *coord, const char *claim)
{
    struct batch_check *check;
    TAILQ_FOREACH (check, &coord->dedup->batches, link)
        if (strcmp(check->claim, claim) == 0)
            break;
    return check;
}

/* Queues the batch. If it is not the first, retried_batch_finished of the one before continues
 * it. */
static void join_queue(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    char digest[HASH_HEX_BYTES + 1];
    hash_final(check->batch.rows, digest);
    check->batch.rows = NULL;
    check->claim = mem_printf("rows:%s", digest);
    TAILQ_INSERT_TAIL(&op->coord->dedup->batches, check, link);
    if (first_of(op->coord, check->claim) == check)
        op_next(op);
}

static void earlier_found(void *arg, int code, struct error *error,
                          const struct earlier_batch *earlier)
{
    struct batch_check *check = arg;
    switch (earlier->state) {
    case EARLIER_UNCLAIMED:
        op_goto(&check->op, begin_claim);
        break;
    case EARLIER_GONE:
        op_goto(&check->op, forget_old_claim);
        break;
    case EARLIER_FORGED:
        op_goto(&check->op, commit_unclaimed);
        break;
    case EARLIER_KEPT:
        set_committed(check, &earlier->record);
        op_goto(&check->op, roll_back_repeat);
        break;
    case EARLIER_DOUBTFUL:
        set_committed(check, &earlier->record);
        if (!earlier->may_lag || !pause_ends_step(check))
            refuse(check, earlier->doubt);
        break;
    case EARLIER_RUNNING:
        end_busy(check, STILL_RUNNING);
        break;
    case EARLIER_INCOMPLETE:
        op_end(&check->op, error_copy(&check->op.error, error));
        break;
    case EARLIER_UNKNOWN:
        retry_or_end(check, code, error_message(error));
        break;
    }
}

static void find_earlier(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    const struct earlier_question question = {.batch = &check->batch,
                                              .claim = check->claim,
                                              .caller = check->insert.caller,
                                              .scope = check->scope,
                                              .view_has_window = check->view_has_window};
    earlier_batch_find(op->coord, &question, earlier_found, check);
}

/* ---- storing a new batch ---- */

static void old_claim_forgotten(void *arg, const struct coord_reply *reply)
{
    struct batch_check *check = arg;
    if (reply->code == CHXA_E_TXN_NOT_FOUND || !failure_ends_step(check, reply))
        op_next(&check->op);
}

static void forget_old_claim(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    coord_forget(op->coord, check->insert.caller, check->claim, old_claim_forgotten, check);
}

static void claim_begun(void *arg, const struct coord_reply *reply)
{
    struct batch_check *check = arg;
    if (failure_ends_step(check, reply))
        return;
    if (strcmp(reply->record->owner, check->op.coord->config->node) != 0)
        retry_or_end(check, CHXA_E_BUSY, "Another node is storing equal rows");
    else
        op_next(&check->op);
}

/* Begins the batch's claim. It must come before the claims of the parts: after a crash, it leads
 * the repeat to the open transaction that holds those, which the repeat then rolls back. */
static void begin_claim(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    char *meta = staged_batch_claim_meta(&check->batch, NULL);
    const struct coord_begin params = {
        .caller = check->insert.caller, .meta = meta, .options.copies = 1};
    coord_begin(op->coord, check->claim, &params, claim_begun, check);
    free(meta);
}

static void parts_checked(void *arg, int code, const struct error *error, enum partial_repeat found)
{
    struct batch_check *check = arg;
    check->partial = found;
    if (code)
        error_set(&check->partial_error, code, "%s", error_message(error));
    if (code == 0 && found == REPEAT_NONE)
        op_goto(&check->op, check->claim ? commit_rows : commit_unclaimed);
    else
        op_goto(&check->op, check->claim ? close_unused_claim : drop_or_refuse);
}

static void check_parts(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    const struct partial_repeat_question question = {.xid = op->xid,
                                                     .token = check->batch.token,
                                                     .is_async = check->is_async,
                                                     .with_views = check->scope == DEDUP_VIEWS_TOO,
                                                     .sent = *check->batch.sent ? check->batch.sent
                                                                                : NULL};
    partial_repeat_find(op->coord, &question, parts_checked, check);
}

/* Keeps the note. An error does not fail the INSERT, because its rows are committed. */
static void note_made(void *arg, int code, struct error *error, json_t *note)
{
    struct batch_check *check = arg;
    (void)error;
    check->note = code ? NULL : json_incref(note);
    op_next(&check->op);
}

static void ignored(void *arg, const struct coord_reply *reply)
{
    (void)arg, (void)reply;
}

/* Starts to make the note, while the record with its writes is valid. If the commit has failed or
 * is still running, closes the claim in the background, and ends. */
static void rows_committed(void *arg, const struct coord_reply *reply)
{
    struct batch_check *check = arg;
    struct coord *coord = check->op.coord;
    if (reply->code || reply->pending) {
        coord_finish(coord, check->insert.caller, check->claim, TXN_COMMIT, NULL, NULL,
                     coord->config->wait_ms_default, ignored, NULL);
        end_with_reply(check, reply);
        return;
    }
    set_committed(check, reply->record);
    dedup_note(coord, reply->record, note_made, check);
}

static void commit_rows(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    commit(op->coord, check->insert.caller, op->xid, rows_committed, check);
}

/* Ends with success even after an error, because the table has the rows. */
static void claim_committed(void *arg, const struct coord_reply *reply)
{
    (void)reply;
    op_end(arg, 0);
}

static void commit_claim(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    char *meta = staged_batch_claim_meta(&check->batch, check->note);
    finish(check, check->claim, TXN_COMMIT, meta, claim_committed);
    free(meta);
}

static void commit_unclaimed(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    commit(op->coord, check->insert.caller, op->xid, end_with_reply, check);
}

/* ---- storing nothing ---- */

/* Commits the claim. It stops no later batch, because the transaction that it names has not been
 * committed. */
static void close_unused_claim(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    finish(check, check->claim, TXN_COMMIT, NULL, tidied);
}

/* Returns what "parts" has found, as the reason for a refusal. */
static const char *describe_partial(const struct batch_check *check)
{
    if (check->partial == REPEAT_ALL)
        return "a table has its rows from a direct INSERT, but its views, other shards "
               "or other replicas may not";
    if (check->partial == REPEAT_SOME)
        return check->batch.token ? "a direct INSERT had its token, but the table may not have "
                                    "all of its rows"
                                  : "the table has some of its rows from a direct INSERT";
    if (check->batch.token)
        return "its token has reached this table or its views before, under another "
               "table's name or through another node";
    if (check->partial == REPEAT_ITSELF)
        return "its rows make several equal parts, of which ClickHouse keeps one";
    return "the table has an equal part from another batch, another user or a direct INSERT";
}

static void drop_or_refuse(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    if (check->partial_error.code) {
        retry_or_end(check, check->partial_error.code, error_message(&check->partial_error));
    } else if (check->partial == REPEAT_ALL && check->batch.is_alone) {
        /* Reply with the repeat's own record, because a direct INSERT has none. */
        set_committed(check, &check->batch.record);
        check->committed.total_rows = check->batch.totals.rows;
        check->committed.total_bytes = check->batch.totals.bytes;
        op_next(op);
    } else {
        refuse(check, describe_partial(check));
    }
}

static void roll_back_repeat(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    check->is_repeat = true;
    finish(check, op->xid, TXN_ROLLBACK, NULL, tidied);
}

static void forget_repeat(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    log_info("a repeated INSERT is not stored again", "xid=%s earlier=%s", op->xid,
             check->partial == REPEAT_ALL ? "direct" : check->committed.xid);
    coord_forget(op->coord, check->insert.caller, op->xid, tidied, check);
}

/* ---- the end ---- */

/* Replies to the caller, and continues the next equal batch. */
static void retried_batch_finished(struct op *op, int code)
{
    struct batch_check *check = (struct batch_check *)op;
    struct coord_reply reply = {.record = &check->committed, .replay = check->is_repeat};
    if (code)
        reply =
            (struct coord_reply){.code = code, .error = &op->error, .record = &check->batch.record};
    check->done(check->arg, check->reply ? check->reply : &reply);
    if (check->claim == NULL)
        return;
    TAILQ_REMOVE(&op->coord->dedup->batches, check, link);
    struct batch_check *next = first_of(op->coord, check->claim);
    if (next)
        op_next(&next->op);
}

static void retried_batch_release(struct op *op)
{
    struct batch_check *check = (struct batch_check *)op;
    staged_batch_clear(&check->batch);
    chxa_record_clear(&check->committed);
    error_clear(&check->partial_error);
    json_decref(check->note);
    free(check->claim);
    free(check);
}
