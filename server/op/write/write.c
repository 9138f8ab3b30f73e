/* SPDX-License-Identifier: Apache-2.0
 *
 * Write: one all-or-nothing INSERT in an Initialized transaction.
 *
 * After a crash      recovery finds
 *   before "link"    rows in a scratch table only, which is dropped at startup.
 *   before "record"  staged parts that no write lists. They are removed with the folder.
 *   after "record"   the whole write in the journal. After a power cut, it rolls back.
 *
 * Only the first write changes the store: it sets has_writes before anything is staged. If the
 * journal later goes missing (a lost disk, a manual cleanup), we know that writes were lost, and do
 * not mistake the transaction for an empty one.
 *
 * If the table has materialized views, the INSERT goes into a mirror (scratch/mirror.h) of the table and
 * the views' targets. Each table's parts are staged separately, and recorded in one journal line.
 *
 * If one of these tables is Distributed, its copy is an outbox. Its parts are not staged, but
 * forwarded to their shards (write_forward.h). Each of those shares is a write again, and the
 * journal's line names them all. A crash before that line leaves shares that the prepare drops.
 *
 * A statement that reads must not run with the node's account. So its caller runs it into an inbox
 * (write_inbox.h), which is then staged, or copied like a client's body. A crash leaves only the
 * inbox, which is dropped at startup.
 *
 * Another node may send finished parts in the place of rows (write_parts.h). For recovery, "unpack" is
 * like "link".
 *
 * With `batch`, a small body is buffered and joined with others (batch.h). A body that is too large
 * or cannot be joined waits for the batches that it meets, then runs as its own INSERT.
 */
#include "op/write/write_private.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/copies/unfit.h"
#include "op/shards/branch.h"
#include "op/shards/share_take.h"
#include "op/txn/answered_writes.h"
#include "op/txn/txn_writes.h"
#include "op/txn/upward.h"
#include "op/write/delete/late_delete.h"
#include "op/write/delete/sight.h"
#include "op/write/delete/write_delete.h"
#include "op/write/job/own_rows.h"
#include "op/write/write.h"
#include "op/write/write_state.h"
#include "record/record_overwrite.h"
#include "tables/hidden/account_grants.h"
#include "views/clock_keys.h"

#include <stdlib.h>
#include <string.h>

static const struct op_step write_steps[] = {
    /* with an epoch: check that it is still the sink's newest */
    {"fence", write_fence, STEP_READS, FOR_SOME},
    /* check that the transaction is ours and accepts writes */
    {"admit", write_admit, STEP_LEADS, FOR_ALL},
    /* known write_id: check that statement and body are the same */
    {"compare", write_compare, STEP_LEADS, FOR_SOME},
    /* check that the node's account sees all tables, and that the caller may insert */
    {"access", write_access, STEP_LEADS, FOR_ALL},
    /* if query parameters name tables that are checked: ask the session for them */
    {"names", write_names, STEP_READS, FOR_SQL},
    /* ON CLUSTER: find the table that reaches all its servers */
    {"cluster", write_cluster, STEP_READS, FOR_DELETE},
    /* load the table's definition, unless it is as last seen */
    {"target", write_target, STEP_READS | STEP_CACHED, FOR_ALL},
    /* load its materialized views, their targets and policies */
    {"views", write_views, STEP_READS, FOR_SOME},
    /* DROP PARTITION, IN PARTITION: find the ids */
    {"drops", write_drops, STEP_READS, FOR_SQL},
    /* per table that loses rows: check it, and the caller */
    {"overwrite", write_overwrite, STEP_LEADS, FOR_OVERWRITE},
    /* check its database */
    {"database", write_database, STEP_READS, FOR_OVERWRITE},
    /* a share: ask when ZooKeeper got a replicated table */
    {"born", write_born, STEP_LEADS | STEP_READS, FOR_OVERWRITE},
    /* views=overwrite without views here: ask if other replicas have some */
    {"replicas", write_replicas, STEP_LEADS | STEP_READS, FOR_OVERWRITE},
    /* check the node's own grant */
    {"account", write_account, STEP_READS, FOR_OVERWRITE},
    /* read its partition key, and check the ids */
    {"key", write_key, STEP_READS, FOR_OVERWRITE},
    /* it may read: wait for its VALUES, and check that a DELETE on shards gets the keys of all */
    {"query", write_query, STEP_READS, FOR_SQL},
    /* note which rows the tables have that it reads */
    {"note", write_note_reads, STEP_READS, FOR_SQL},
    /* after other writes: let it read previews of the tables that they have changed */
    {"rename", write_rename, STEP_READS, FOR_SQL},
    /* an overwrite of a table that the job has read: check that no row policy hides rows there */
    {"blind", write_blind, STEP_READS, FOR_DELETE},
    /* check who can read scratch tables, and decide whether the statement needs an inbox */
    {"source", write_source, STEP_LEADS, FOR_ALL},
    /* inbox: check that the caller may fill one */
    {"grant", write_grant, STEP_READS, FOR_INBOX},
    /* inbox: decide whether it is a full copy of the table */
    {"kind", write_inbox_kind, STEP_LEADS, FOR_INBOX},
    /* add the settings of the caller's profile */
    {"profile", write_profile, STEP_LEADS | STEP_CACHED, FOR_SOME},
    /* TRUNCATE, DROP PARTITION: check the limit on what they remove */
    {"size", write_size, STEP_READS, FOR_SQL},
    /* replicated: find the quorum, check that it can be reached */
    {"quorum", write_quorum, STEP_READS, FOR_SOME},
    /* outbox: check the settings; for a batch, the members */
    {"shards", write_shards, STEP_LEADS, FOR_SHARDS},
    /* with `batch`: join a small write with others */
    {"batch", write_batch, STEP_LEADS, FOR_SOME},
    /* to join unasked, on the native port: check that the user has no quota */
    {"quota", write_quota, STEP_LEADS | STEP_READS, FOR_SQL},
    /* find out whether its table would drop a repeat */
    {"repeats", write_join_scope, STEP_LEADS | STEP_CACHED, FOR_SQL},
    /* the first such write: set `batch` in the store */
    {"joining", write_note_joining, STEP_SENDS, FOR_SQL},
    /* put it into a batch */
    {"join", write_join, STEP_LEADS, FOR_SQL},
    /* a DELETE: check the caller, and freeze the condition */
    {"freeze", write_freeze, STEP_LEADS, FOR_DELETE},
    /* lock a disk that gets its first rows; first write: create the transaction's journal */
    {"journal", write_journal, STEP_SENDS, FOR_SOME},
    /* first write: set has_writes in the store */
    {"announce", write_announce, STEP_SENDS, FOR_SOME},
    /* outbox: store the token that names shares and branches */
    {"root", root_announce, STEP_READS, FOR_SHARDS},
    /* if a table may deduplicate: find out whether the settings let it */
    {"scope", write_scope, STEP_LEADS | STEP_CACHED, FOR_ALL},
    /* borrow the inbox */
    {"inbox", write_inbox, STEP_CHANGES, FOR_INBOX},
    /* run the caller's statement into it; if it is full, link next */
    {"fill", write_fill, STEP_SENDS, FOR_INBOX},
    /* list its parts: their rows are the body from now on */
    {"count", write_count_inbox, STEP_READS, FOR_INBOX},
    /* outbox: wait until scratch tables are left for its shares */
    {"turn", write_turn, STEP_LEADS, FOR_SHARDS},
    /* borrow empty copies of the table and its views' targets */
    {"scratch", write_scratch, STEP_CHANGES, FOR_ALL},
    /* bring the previews among them up to date */
    {"preview", write_preview, STEP_LEADS, FOR_PREVIEW},
    /* stream the body into the copy */
    {"insert", write_insert, STEP_SENDS, FOR_ALL},
    /* hard-link the new parts into the staging area */
    {"link", write_link, STEP_SENDS, FOR_ALL},
    /* a copy that has got ids: truncate it, or it would drop a retry */
    {"empty", write_empty, STEP_SENDS, FOR_DEDUP},
    /* outbox: send each shard its rows */
    {"forward", write_forward, STEP_LEADS, FOR_SHARDS},
    /* a DELETE after an INSERT: check that it matches no staged row */
    {"late", write_late, STEP_LEADS, FOR_DELETE},
    /* a removal: note which rows it is meant for */
    {"sight", write_sight, STEP_LEADS, FOR_DELETE},
    /* if a table may deduplicate: make the claims, and end here if they are an earlier write's */
    {"repeat", write_repeat, STEP_READS, FOR_SQL},
    /* … or drop the rows, if a direct INSERT has stored them */
    {"direct", write_direct, STEP_LEADS, FOR_SQL},
    /* append a line to the journal: now the write exists */
    {"record", write_record, STEP_SENDS, FOR_ALL},
};

OP_KIND(write);

/* A stream of parts runs no INSERT. It shares admission and the journal with the table above. */
static const struct op_step write_steps_for_parts[] = {
    {"admit", write_admit, STEP_LEADS, FOR_ALL},
    /* read the head of the stream */
    {"head", write_parts_head, STEP_LEADS, FOR_COPIES},
    /* check that our table is another replica of the sender's */
    {"replica", write_parts_table, STEP_READS, FOR_COPIES},
    {"journal", write_journal, STEP_SENDS, FOR_SOME},
    {"announce", write_announce, STEP_SENDS, FOR_SOME},
    /* check the files, and stage them */
    {"unpack", write_parts_unpack, STEP_SENDS, FOR_COPIES},
    /* append a line to the journal: now the write exists */
    {"enter", write_parts_record, STEP_SENDS, FOR_COPIES},
};

/* The name is a label of chxa_step_seconds. */
static const struct op_kind parts_kind = {
    "write", write_steps_for_parts, sizeof write_steps_for_parts / sizeof write_steps_for_parts[0],
    write_finished, write_release};

void coord_write_take_options(struct coord_write_params *params, const struct options *options)
{
    const char *views = options->views;
    params->write_id = options->write_id;
    params->has_write_id = options->write_id != NULL;
    params->writer.is_given =
        options->epoch && chxa_number(options->epoch, 0, INT64_MAX, &params->writer.epoch);
    params->skip_views = views && strcmp(views, "skip") == 0;
    params->committed_reads =
        options->committed_reads && strcmp(options->committed_reads, "1") == 0;
    params->overwrite.value = options->overwrite;
    params->condition = options->delete;
    if (views)
        params->overwrite.views =
            strcmp(views, "overwrite") == 0 ? COORD_VIEWS_OVERWRITE : COORD_VIEWS_KEEP;
    params->reload = (struct coord_reload){
        .by_option = options_remove_rows(options),
        .allows_empty = options->allow_empty && strcmp(options->allow_empty, "1") == 0,
        .needs_rows = options->allow_empty && strcmp(options->allow_empty, "0") == 0,
        .names_views = views != nullptr,
        .applies = views && !params->skip_views,
    };
    params->needs = options->begin;
}

struct coord_write *coord_write_start(struct coord *coord, const struct coord_write_params *params,
                                      coord_cb *done, void *arg)
{
    struct coord_write *write = mem_alloc(sizeof *write);
    write->done = done;
    write->arg = arg;
    write->probe = params->probe;
    write->flow = params->flow;
    write->flow_arg = arg;
    write->query = mem_strdup(params->query);
    write->write_id = params->write_id ? mem_strdup(params->write_id) : coord_op_id(coord);
    write->client_database = mem_strdup(params->database);
    if (params->writer.is_given) {
        write->names_epoch = true;
        write->sink = mem_strdup(params->writer.sink);
        write->epoch = params->writer.epoch;
    }
    write->body_bytes_told = params->body_bytes;
    write->skip_views = params->skip_views;
    write->committed_reads = params->committed_reads || coord->config->committed_reads;
    write->asks_committed = params->committed_reads;
    write->needs = params->needs;
    write->overwrite.views = params->overwrite.views;
    write->overwrite.by = params->overwrite.by;
    if (params->overwrite.value)
        write->overwrite.value = mem_made(overwrite_parse(params->overwrite.value));
    write->reload = params->reload;
    write->condition = mem_strdup(params->condition);
    write->caller = access_hold(params->caller);
    write->batches = params->batches;
    write->share = params->share;
    write->share.view = mem_strdup(params->share.view);
    write->share.user = mem_strdup(params->share.user);
    write->share.definers = mem_strdup(params->share.definers);
    write->share.writer = mem_strdup(params->share.writer);
    write->share.tried_as = mem_strdup(params->share.tried_as);
    write->share.zone = mem_strdup(params->share.zone);
    write->is_trial = params->is_trial;
    write->only_plans = params->only_plans;
    write->parts = params->is_parts ? write_parts_new() : NULL;
    ch_params_add_all(&write->settings, params->settings, params->n_settings);
    ch_params_add_all(&write->own.params, params->own.params, params->own.n_params);
    write->own.reads = params->own.reads;
    write->own.filler = params->own.filler;
    write->own.ask = params->own.ask;
    write->own.has_tables = params->own.has_tables;
    write->own.temporary = mem_made(json_array());
    for (size_t i = 0; i < params->own.n_temporary; i++)
        json_array_append_new(write->own.temporary, json_string_nocheck(params->own.temporary[i]));
    write->created_ms = params->created_ms;
    write->repeat = (struct write_repeat){.insert = params->share.hop ? NULL : params->dedup,
                                          .has_write_id = params->has_write_id};
    if (params->token && *params->token)
        write->repeat.token = mem_strdup(params->token);
    write->rows_sent = WRITE_COUNT_UNKNOWN;
    write->hash = hash_new_fingerprint(NULL);
    write->op.xid = mem_strdup(params->xid);
    op_start(&write->op, write->parts ? &parts_kind : &write_kind, coord, NULL,
             write->names_epoch ? NULL : write_admit);
    return write;
}

void write_cancel(struct coord_write *write, int code, const char *message)
{
    coord_write_fail(write, code, message);
    if (write->forward == NULL)
        return;
    if (write->abort.code == 0)
        error_set(&write->abort, code, "%s", message);
    if (write->slot.line && !write->slot.held)
        op_wake(&write->op);
    forward_cancel(write->forward);
}

void write_cancel_all(struct txn *txn)
{
    struct coord_write *write;
    TAILQ_FOREACH (write, &txn->write->writes, link)
        write_cancel(write, txn->unfit ? CHXA_E_CLICKHOUSE_UNAVAILABLE : CHXA_E_WRONG_STATE,
                     txn->unfit ? txn->unfit : "the transaction is being rolled back");
}

void write_cancel_unlisted(struct txn *txn)
{
    struct coord_write *write;
    TAILQ_FOREACH (write, &txn->write->writes, link)
        write_cancel(write, CHXA_E_WRONG_STATE, "the prepare of the transaction has begun");
}

void write_fence_all(struct txn *txn)
{
    struct coord_write *write;
    /* A batch is acknowledged already: the prepare reports the fence. Shares end with their write. */
    TAILQ_FOREACH (write, &txn->write->writes, link)
        if (!write->batches && write->share.hop == 0)
            write_cancel(write, CHXA_E_FENCED,
                         "its sink has a newer epoch now, because another writer has taken over");
}

bool write_gave_up(struct coord_write *write)
{
    if (write->abort.code == 0)
        return false;
    if (write->abort.code == CHXA_E_WRONG_STATE && write->names_epoch && !write->is_over) {
        write->is_over = true; /* the newer writer may have rolled it back: then say FENCED */
        op_goto(&write->op, write_fence);
        return true;
    }
    error_move(&write->op.error, &write->abort);
    write->abort.code = write->op.error.code;
    op_end(&write->op, write->op.error.code);
    return true;
}

bool write_finds_unfit(struct coord_write *write, const char *database, const char *table)
{
    bool is_clients = !write->batches && write->share.hop == 0 && !write->is_trial;
    return is_clients && unfit_ends_step(&write->op, database, table);
}

/* ---- the end ---- */

static void give_scratch_back(struct coord_write *write, int code)
{
    slot_leave(&write->slot);
    write_watch_end(write->watch);
    write_inbox_return(write, code);
    for (size_t i = 0; i < TEXT_COUNT; i++) {
        own_rows_free(write->renamed[i]);
        write->renamed[i] = NULL;
    }
    if (write->scratch == NULL)
        return;
    if (write->retire || write->is_trial)
        scratch_retire(write->op.coord->pool, write->scratch, write->query_id);
    else
        scratch_release(write->op.coord->pool, write->scratch);
    write->scratch = NULL;
}

static void log_failure(const struct coord_write *write, int code)
{
    const struct op *op = &write->op;
    if ((write->batches || write->share.hop) && write->abort.code)
        return; /* a batch or a share was cancelled: no client's write failed here */
    if (write->is_trial)
        return;
    log_warn("write failed", "xid=%s write_id=%s step=%s code=%s error=\"%s\"", op->xid,
             write->write_id, op->kind->steps[op->at].name, chxa_error_name(code),
             error_message(&op->error));
    metrics_error(code);
}

/* A client's write counts once, at the node that got it. A share adds only its parts. */
static void count_write(const struct coord_write *write)
{
    if (write->share.hop)
        metrics_count(METRIC_write_part_bytes_total, write->write.bytes, NULL, NULL);
    else
        metrics_write(write->write.rows, write->write.bytes, write->write.body_bytes);
}

/* shown: room for reply->write, if the recorded entry lacks what its shares have staged. */
static void reply_what(const struct coord_write *write, struct chxa_write *shown,
                       struct coord_reply *reply)
{
    const struct txn *txn = write->op.txn;
    if (write->parts) {
        reply->share = write_parts_answer(write->parts);
        return;
    }
    if (write->share.hop) {
        const struct write_insert insert = insert_of(write);
        reply->share =
            write->replaying
                ? json_object()
                : share_answer(txn, write->target, write->graph, write->write_id,
                               batch_rules_share_joins(&insert, clock_defaults_of(write)) &&
                                   !write->reads_id,
                               write->rows_read);
        json_object_set(reply->share, "reads", write->reads);
        json_object_set(reply->share, "hosts", write->hosts);
        if (write->reads_id || forward_reads_id(write->forward))
            json_object_set_new(reply->share, "reads_id", json_true());
        if (write->replaying)
            return;
        json_object_set_new(reply->share, "key_sources",
                            clock_keys_sources(write->graph, forward_key_sources(write->forward)));
        json_object_set_new(reply->share, "claims", claims_encode(&write->repeat.claims));
        share_answer_add_replicas(reply->share, &txn->record, write->graph, write->write_id,
                                  write->born);
        if (write_removes(write)) {
            char *key = partition_key_describe(write->graph->tables[0].structure);
            json_object_set_new(reply->share, "partition_by", json_string(key));
            free(key);
        }
        if (write->keys)
            share_answer_add_key(reply->share, write->graph, write->keys);
        return;
    }
    reply->write = write_find(txn, write->write_id);
    reply->not_batched = write->replaying ? NULL : write->not_batched;
    if (!write->replaying && reply->write && reply->write->body_bytes > SMALL_BODY_BYTES)
        reply->slow_parsing = write->funnel.obstacle;
    if (reply->write && reply->write->shares) {
        *shown = *reply->write;
        forward_add_totals(shown);
        reply->write = shown;
    }
    const struct batch_known *known = reply->write ? NULL : batch_find(txn, write->write_id);
    if (known) {
        reply->batched = known->write_id;
        reply->body_bytes = known->body_bytes;
        reply->rows = known->rows;
    }
}

static void write_finished(struct op *op, int code)
{
    struct coord_write *write = (struct coord_write *)op;
    struct txn *txn = op->txn;
    code = account_grants_explain(op->coord->client, code, &op->error);
    struct coord_reply reply = {.code = code, .error = &op->error, .replay = write->replaying};
    struct chxa_write shown;
    give_scratch_back(write, code);
    if (txn) {
        TAILQ_REMOVE(&txn->write->writes, write, link);
        txn->writes_in_flight--;
        if (code) /* it may have called a function that is yet to be created */
            json_object_clear(txn->write->kept_reads);
        txn->touched_ms = clock_monotonic_ms();
        reply.record = &txn->record;
    } else { /* it was not admitted */
        const struct txn *known = txn_find(op->coord, op->xid);
        if (known && known->loaded && known->record.state != CHXA_UNKNOWN)
            reply.record = &known->record;
    }
    if (code == CHXA_E_TOO_MANY_PARTS && write->not_batched)
        error_set(&op->error, code, "%s. It was not batched, because %s", error_message(&op->error),
                  write->not_batched);
    if (code) {
        log_failure(write, code);
    } else {
        if (!write->replaying && !write->batched) {
            count_write(write);
            txn_add_write(txn, &write->write); /* empties the entry, so nothing may read it later */
            for (size_t i = 1; i < n_filled(write); i++)
                if (changes_table(&write->views[i - 1]))
                    txn_add_write(txn, &write->views[i - 1]);
        }
        write_join_count(write);
        write_repeat_remember(write);
        reply_what(write, &shown, &reply);
    }
    write->done(write->arg, &reply);
    json_decref(reply.share);
    if (txn && txn->op && txn->writes_in_flight == 0)
        op_wake(txn->op); /* it is draining the writes */
    if (txn)
        txn_pump(txn);
    op->txn = NULL;
}

static void write_release(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    ch_params_clear(&write->settings);
    ch_params_clear(&write->own.params);
    json_decref(write->names);
    json_decref(write->own.temporary);
    forward_free(write->forward);
    write_inbox_free(write->inbox);
    write_parts_free(op->coord, write->parts);
    write_values_free(write->values);
    free(write->unread);
    mem_free_text(write->share.view);
    mem_free_text(write->share.user);
    mem_free_text(write->share.definers);
    mem_free_text(write->share.writer);
    mem_free_text(write->share.tried_as);
    mem_free_text(write->share.zone);
    write_spread_clear(&write->spread);
    view_plan_clear(&write->plan);
    write_overwrite_clear(write);
    write_drop_kept(write);
    for (size_t i = 1; i < n_filled(write); i++)
        chxa_write_clear(&write->views[i - 1]);
    free(write->views);
    view_graph_release(write->graph);
    json_decref(write->rules);
    json_decref(write->hosts);
    json_decref(write->reads);
    write_previews_free(write->previews);
    view_graph_release(write->seen);
    chxa_write_clear(&write->write);
    insert_head_clear(&write->head);
    hash_free(write->hash);
    hash_free(write->as_sent);
    free(write->funnel.obstacle);
    ch_params_clear(&write->funnel.params);
    write_repeat_clear(&write->repeat);
    json_decref(write->join.sent);
    json_decref(write->sight);
    free(write->drops);
    free(write->partition);
    error_clear(&write->abort);
    error_clear(&write->unwritable);
    free(write->query);
    free(write->condition);
    free(write->query_id);
    free(write->write_id);
    free(write->client_database);
    access_release(write->caller);
    free(write->sink);
    free(write->not_batched);
    free(write);
}
