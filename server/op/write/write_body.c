/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves a write's bytes: from its client into a batch, or into the INSERT of a scratch table.
 *
 * The body is streamed: coord_write_data passes it to the upload, and `flow` pauses the client while
 * the upload's buffer is full. We must detect a truncated body ourselves, because ClickHouse answers
 * 200 to it.
 */
#include "op/write/write_private.h"

#include "base/budget.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/txn/answered_writes.h"
#include "op/txn/write_limits.h"
#include "op/write/delete/write_delete.h"
#include "op/write/job/unread_values.h"
#include "op/write/job/write_claims.h"
#include "op/write/write_names.h"
#include "scratch/outbox.h"
#include "tables/table_replace.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

/* ---- called by the HTTP layer ---- */

static void hold_back(struct coord_write *write, bool hold)
{
    if (write->held_back == hold)
        return;
    write->held_back = hold;
    write->flow(write->flow_arg, !hold);
}

/* Resumes the step that waits for the body, on a later turn. */
static void go_on(struct coord_write *write)
{
    op_retry(&write->op, NULL, 0);
}

bool coord_write_needs_body(const struct coord_write *write)
{
    const struct insert_head *head = &write->head;
    const char *rest = write->query + head->data_begin;
    /* After FROM INFILE, clickhouse-client sends the statement with its semicolon. */
    const char *no_rows = write->own.filler ? " \t\r\n;" : " \t\r\n";
    return write->verb == HEAD_INSERT && head->source != INSERT_SELECT &&
           rest[strspn(rest, no_rows)] == '\0';
}

void write_drop_kept(struct coord_write *write)
{
    buf_clear(&write->kept);
    budget_hold(write->op.coord->memory, &write->kept_held, 0);
}

bool write_keep(struct coord_write *write, const void *data, size_t len)
{
    const struct coord *coord = write->op.coord;
    /* Buffered bodies must leave enough memory for their INSERT to start. */
    size_t left = coord->memory ? coord->memory->bytes_max / 2 : 0;
    uint64_t most = write->funnel.state == FUNNEL_COLLECTS ? SMALL_BODY_BYTES
                                                           : coord->config->batch_body_bytes_max;
    bool fits = write->kept.len + len <= most && budget_take_leaving(coord->memory, len, left);
    if (!fits) /* the data is already here, and will be uploaded soon */
        budget_take_anyway(coord->memory, len);
    write->kept_held += len;
    buf_append(&write->kept, data, len);
    return fits;
}

/* Passes bytes to the upload, through the guard for VALUES if there is one. Returns false if the
 * upload's buffer is full. */
static bool upload(struct coord_write *write, const void *data, size_t len, bool is_last)
{
    if (write->abort.code)
        return true;
    if (write->values && write_values_put(write->values, &data, &len, is_last, &write->abort)) {
        ch_request_cancel(write->upload);
        return true;
    }
    bool has_room = len == 0 || ch_upload_write(write->upload, data, len);
    if (is_last)
        ch_upload_end(write->upload);
    return has_room;
}

void write_send(struct coord_write *write, const void *data, size_t len)
{
    if (write->upload && !upload(write, data, len, false))
        hold_back(write, true);
}

bool write_collect(struct coord_write *write)
{
    bool is_done = write->body_ended || write->kept_is_full;
    bool begins = !is_done && !write->collects;
    write->collects = !is_done;
    if (begins)
        write->flow(write->flow_arg, true);
    return is_done;
}

void coord_write_data(struct coord_write *write, const void *data, size_t len)
{
    if (write->abort.code || write->op.over)
        return;
    if (write->parts) {
        write_parts_put(write, data, len);
        return;
    }
    hash_update(write->hash, data, len);
    write_repeat_put(write, data, len);
    write->write.body_bytes += len;
    if (write_takes_condition(write, &data, &len))
        return;
    if (write->verb != HEAD_INSERT) {
        coord_write_fail(
            write, CHXA_E_INVALID_REQUEST,
            "a DELETE or TRUNCATE takes no body: put the whole statement into `query`");
        return;
    }
    struct error refusal = {0};
    if (write->unread && unread_values_put(write->unread, data, len, &refusal)) {
        coord_write_fail(write, refusal.code, error_message(&refusal));
        error_clear(&refusal);
        return;
    }
    if (write->collects || (write->kept.len && write->upload == NULL)) {
        if (!write_keep(write, data, len) && write->collects) {
            write->collects = false;
            write->kept_is_full = true;
            hold_back(write, true);
            go_on(write);
        }
        return;
    }
    if (write->replaying || write->upload == NULL)
        return;
    if (write->head.source == INSERT_SELECT) {
        coord_write_fail(write, CHXA_E_INVALID_REQUEST, "an INSERT … SELECT takes no body");
        return;
    }
    write_send(write, data, len);
}

void coord_write_encoded(struct coord_write *write, const void *data, size_t len)
{
    if (write->as_sent == NULL)
        return;
    write->is_encoded = true;
    hash_update(write->as_sent, data, len);
}

void coord_write_end(struct coord_write *write)
{
    if (write->abort.code || write->op.over)
        return;
    write->body_ended = true;
    if (write->parts)
        write_parts_wake(write);
    else if (write->replaying || write->collects)
        go_on(write);
    else if (write->upload)
        upload(write, "", 0, true);
}

void coord_write_fail(struct coord_write *write, int code, const char *message)
{
    if (write->abort.code || (write->body_ended && !write->is_long) || write->op.over)
        return;
    error_set(&write->abort, code, "%s", message);
    if (write->parts)
        write_parts_wake(write);
    else if (write->freezing)
        ch_request_cancel(write->freezing);
    else if (write->is_filling)
        write->own.filler->stop(write->arg, &write->abort);
    else if (write->upload && write->watch)
        write_watch_stop(write->watch);
    else if (write->upload)
        ch_request_cancel(write->upload);
    else if ((write->replaying && !repeats_into_inbox(write)) || write->collects)
        go_on(write);
    else if (write->forward)
        forward_cancel(write->forward);
}

void write_note_batch(struct coord_write *write, size_t n_writes, uint64_t partitions_max,
                      json_t *sent)
{
    if (write->forward)
        forward_note_batch(write->forward, n_writes, partitions_max, sent);
}

/* ---- batch ---- */

/* The end of an INSERT takes ClickHouse some milliseconds. */
#define BATCH_POLL_MS 2u

char *write_printable(char *text)
{
    for (char *c = text; c && *c; c++)
        if (*c < ' ' || *c > '~')
            *c = '?';
    return text;
}

void write_keep_apart(struct coord_write *write, char *reason)
{
    if (reason == NULL)
        return;
    free(write->not_batched);
    write->not_batched = write_printable(reason);
    write->may_batch = false;
}

static void batch_taken(struct batch_item *item, int code, const struct error *error)
{
    struct coord_write *write =
        (struct coord_write *)((char *)item - offsetof(struct coord_write, item));
    struct op *op = &write->op;
    struct batch_known known = {.write_id = write->write_id, .body_bytes = write->write.body_bytes};
    write_drop_kept(write);
    if (code) {
        op_fail(op, code, "%s", error_message(error));
        return;
    }
    write->batched = true;
    if (item->number) {
        known.rows = item->header.n_rows;
        known.body_bytes = item->len;
    }
    memcpy(known.query_hash, write->write.query_hash, sizeof known.query_hash);
    hash_final(write->hash, known.body_hash);
    write->hash = NULL;
    batch_remember(op->txn, &known);
    op_end(op, 0);
}

/* Continues as a separate INSERT, after the batches that it meets have ended. */
static void batch_not(struct coord_write *write)
{
    struct op *op = &write->op;
    if (write->own.filler)
        write_blocks_drop(write);
    /* The subqueries of a DELETE may name any table. */
    const struct view_graph *graph = write->condition ? NULL : write->graph;
    if (follows_batches(write) && batch_end_before(op->txn, graph, &write->behind))
        op_retry(op, NULL, BATCH_POLL_MS);
    else
        op_goto(op, write->condition ? write_freeze : write_journal);
}

/* Returns why the body that was collected cannot join a batch, or NULL. */
static char *check_collected(struct coord_write *write)
{
    const struct op *op = &write->op;
    const struct write_insert insert = insert_for_batch(write);
    if (write->renamed[TEXT_QUERY] || write->renamed[TEXT_VALUES])
        return mem_strdup("it reads what its transaction has changed");
    if (write->kept_is_full)
        return mem_strdup(WRITE_TOO_LARGE_TO_BATCH);
    if (!write->body_ended)
        return mem_strdup("its blocks had to go through an inbox");
    char *reason = batch_rules_check_body(&insert, &op->coord->caps, clock_defaults_of(write),
                                          &write->kept, &write->item.header);
    if (reason == NULL && write_limits_are_near(op->txn, write->target, batch_count(op->txn)))
        return mem_strdup("the transaction is near a limit on its parts");
    if (reason == NULL && write_repeat_bars_batch(write))
        return mem_strdup("an earlier write may have had its " INSERT_TOKEN " and its rows");
    return reason;
}

void write_batch(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    if (write->may_batch && !(write->inbox ? write_blocks_collect : write_collect)(write))
        return;
    if (write->may_batch)
        write_keep_apart(write, check_collected(write));
    if (write->may_batch && write->join.is_due)
        op_next(op);
    else
        write_batch_or_not(write);
}

void write_batch_or_not(struct coord_write *write)
{
    if (write->may_batch) {
        const struct write_insert insert = insert_for_batch(write);
        struct coord_write_params params = {
            .query = insert.query,
            .database = write->client_database,
            .skip_views = write->skip_views,
            .committed_reads = write->committed_reads,
            .settings = write->settings.items,
            .n_settings = write->settings.n,
            .share = {.writer = write->share.writer},
        };
        write->item.data = write->kept.data;
        write->item.len = write->kept.len;
        write->item.graph = write->graph;
        write->item.sent = clock_defaults_of(write);
        write->item.taken = batch_taken;
        batch_put(write->op.txn, &params, &write->item);
    } else {
        batch_not(write);
    }
}

/* ---- insert ---- */

static void upload_drained(void *arg)
{
    hold_back(arg, false);
}

void write_upload(struct coord_write *write, struct ch_statement *statement, ch_answer_cb *done)
{
    struct op *op = &write->op;
    write_name_statement(write, statement->n_account > 0);
    statement->query_id = write->query_id;
    statement->timeout_ms = write->is_long ? CH_NO_TIMEOUT : 0;
    if (write->is_long)
        write_watch_statement(write, statement->n_account ? write->caller : NULL);
    write->upload = ch_upload(op->coord->client, statement, upload_drained, done, write);
    op_sent(op);
    write->held_back = !ch_upload_takes(write->upload);
    if (write->held_back)
        write_watch_start(write);
    if (write->kept.len) {
        upload(write, write->kept.data, write->kept.len, false);
        write_drop_kept(write);
    }
    if (write->body_ended)
        upload(write, "", 0, true);
    else if (!write->held_back)
        write->flow(write->flow_arg, true);
}

void write_upload_ended(struct coord_write *write, const struct ch_answer *answer)
{
    write->upload = NULL;
    write_watch_answered(write->watch, answer);
    if (!ch_answer_count(answer, "written_rows", &write->rows_written))
        write->rows_written = WRITE_COUNT_UNKNOWN;
}

/* Skips the parts that a rejected INSERT left, so that the next write does not stage them. */
static void look_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    for (size_t i = 0; i < n_filled(write) && op->work_code == 0; i++) {
        struct part_list left = {0};
        op->work_code = scratch_list(&write->scratch[i], &left, &op->work_error);
        part_list_clear(&left);
    }
}

static void looked(struct op *op)
{
    ((struct coord_write *)op)->retire = op->work_code != 0;
    op_end(op, op->error.code);
}

static void inserted(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    write_upload_ended(write, answer);
    ch_answer_count(answer, "read_rows", &write->funnel.rows_read);
    bool missing = scratch_is_missing(write->scratch, answer);
    /* Retire the scratch table unless we learn what the INSERT left, or may still leave, in it. */
    write->retire = answer->code != CHXA_E_CLICKHOUSE_UNAVAILABLE;
    if (write_gave_up(write))
        return;
    if (missing) {
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                "somebody has dropped the scratch table %s.%s: try again", write->scratch->database,
                write->scratch->name);
        return;
    }
    if (answer->code == CHXA_E_CLICKHOUSE_UNKNOWN) {
        /* The rows may be in the scratch table, which is retired: for the client nothing has
         * happened. */
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(answer->error));
    } else if (answer->code == 0 && !write->body_ended) {
        /* ClickHouse reported success early. The rest of the body would be lost. */
        op_fail(op, CHXA_E_CLICKHOUSE_REJECTED, "ClickHouse answered before all rows were sent");
    } else if (answer->code == CHXA_E_CLICKHOUSE_REJECTED) {
        error_move(&op->error, answer->error);
        if (answer->ch_code == CH_SOCKET_TIMEOUT && !write->head.reads)
            error_set(&op->error, CHXA_E_REQUEST_TIMEOUT,
                      "the rows paused for longer than ClickHouse's http_receive_timeout, so none "
                      "were kept: send them again. %s",
                      error_message(&op->error));
        else if (ch_may_repeat(answer->ch_code, error_message(&op->error),
                               write->caller && write->head.reads))
            error_set(&op->error, CHXA_E_BUSY, "ClickHouse is overloaded: try again. %s",
                      error_message(&op->error));
        write_settings_explain(answer->ch_code, &op->error);
        if (write->values)
            write_values_explain(write->values, &op->error);
        write_name_tables(write, &op->error);
        view_filters_explain(&write->plan.filters, answer->ch_code, &op->error);
        op_blocking(op, look_work, looked);
    } else {
        op_next_or_end(op, answer->code, answer->error);
    }
}

/* One thread rejects a Time or Time64 that spans two of its buffers. Several get whole rows. */
static bool needs_one_thread(const struct coord_write *write)
{
    uint64_t bytes = write->body_ended ? write->write.body_bytes : write->body_bytes_told;
    return bytes > 0 && bytes <= SMALL_BODY_BYTES && write->graph->n_views == 0 &&
           write->head.source != INSERT_SELECT && !write->inbox &&
           !write->graph->tables[0].has_time_of_day;
}

/* True if the INSERT's blocks must become parts in their order. A client's SELECT gets the threads
 * that it would get directly, but that of a conversion has an order to keep. */
static bool needs_order(const struct coord_write *write)
{
    bool selects = write->caller && insert_of(write).head->source == INSERT_SELECT;
    return write->batches || (!selects && batch_rules_need_order(write->graph));
}

/* False for a setting of the write that the node replaces, or applies by itself. */
static bool is_for_insert(const struct coord_write *write, const char *name, bool is_unlimited)
{
    return !(is_unlimited &&
             strcmp(name, write->op.coord->caps.unlimited_params.items->name) == 0) &&
           !(write->is_uncombined && strcmp(name, WRITE_COMBINES) == 0) &&
           strcmp(name, TABLE_DROP_LIMIT) != 0;
}

void write_insert(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    if (write->verb == HEAD_DELETE && write->forward == NULL) {
        write->rows_written = 0; /* it has no rows, and "freeze" has tried its settings */
        if (write_collect(write))
            op_next(op);
        return;
    }
    if (!write_funnel_decide(write))
        return;
    const struct write_insert insert = insert_of(write);
    struct buf sql = {0};
    write->values = write_values_new(&insert, write->caller);
    const char *name =
        write->funnel.state == FUNNEL_TAKEN ? write->scratch->funnel.table : write->scratch->name;
    insert_head_rewrite(insert.query,
                        write->values ? insert.head->data_begin : strlen(insert.query), insert.head,
                        write->scratch->database, name, &sql);
    if (write->values && write_values_begin(write->values, &sql, &op->error)) {
        buf_clear(&sql);
        op_end(op, op->error.code);
        return;
    }
    const struct ch_caps *caps = &op->coord->caps;
    bool guest = write->caller && !write->caller->is_node;
    struct ch_params params = {0};
    for (size_t i = 0; needs_one_thread(write) && i < caps->one_thread_params.n; i++)
        if (write_setting(&insert, NULL, caps->one_thread_params.items[i].name) == NULL)
            ch_params_add_item(&params, caps->one_thread_params.items[i]);
    bool is_unlimited = caps->unlimited_params.n && outbox_has_all_partitions(write->graph);
    write->is_uncombined = write_must_not_combine(write);
    for (size_t i = 0; i < write->settings.n; i++)
        if (is_for_insert(write, write->settings.items[i].name, is_unlimited))
            ch_params_add_item(&params, write->settings.items[i]);
    if (needs_order(write) && write_settings_may_order(caps))
        write_settings_order(&params);
    if (write->is_uncombined)
        ch_params_add(&params, WRITE_COMBINES, "0");
    if (is_unlimited)
        ch_params_append(&params, &caps->unlimited_params);
    for (size_t i = 0; guest && i < caps->guest_params.n; i++)
        if (!write->values ||
            !chxa_has_prefix(caps->guest_params.items[i].name, "input_format_values_"))
            ch_params_add_item(&params, caps->guest_params.items[i]);
    if (write->share.hop)
        ch_params_append(&params, &caps->share_params);
    if (write->funnel.state == FUNNEL_TAKEN)
        ch_params_append(&params, &write->funnel.params);
    ch_params_append(&params, &caps->insert_params);
    write_claims_ask_ids(write, write->scratch, &params);
    char *filters =
        view_filters_setting(&write->plan.filters, write_graph_to_mirror(write), write->scratch);
    ch_params_add(&params, VIEW_FILTERS_SETTING, filters);
    free(filters);
    ch_params_add(&params, "database", write->client_database);
    struct ch_statement statement = {
        .sql = buf_str(&sql),
        .params = params.items,
        .n_params = params.n,
        .is_own = write->caller == NULL && write->head.source == INSERT_SELECT, /* a conversion */
    };
    write_upload(write, &statement, inserted);
    ch_params_clear(&params);
    buf_clear(&sql);
}
