/* SPDX-License-Identifier: Apache-2.0
 *
 * See batch.h.
 */
#include "op/write/batch.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/txn/answered_writes.h"
#include "op/txn/txn_writes.h"
#include "op/write/write_private.h"
#include "op/write/write_state.h"

#include <assert.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

/* An INSERT that has joined unasked. */
struct joined {
    uint64_t number;
    size_t n_rows;
};

struct batch {
    TAILQ_ENTRY(batch) link;   /* in txn->write->batches */
    TAILQ_ENTRY(batch) by_use; /* in coord->writes->batches (LRU order) until it ends */
    struct txn *txn;
    uint64_t number; /* in the transaction, from 1 */
    char *query, *client_database, *writer;
    bool skip_views, committed_reads;
    struct ch_params settings;
    struct view_graph *graph; /* a counted reference */
    struct batch_header header;
    uint64_t partitions_max;
    json_t *sent;               /* as in each of its items; a counted reference */
    struct coord_write *insert; /* NULL: waiting for an earlier batch */
    bool wants;                 /* the INSERT takes bytes now */
    bool ending;                /* closed to new writes; the INSERT ends when the queue is empty */
    bool ended;                 /* the INSERT's body is complete */
    size_t n_taken;
    struct joined *joined; /* one for each of them; or NULL */
    uint64_t opened_ms, used_ms;
    TAILQ_HEAD(batch_items, batch_item) queue;
};

/* ---- one batch ---- */

static void close_to_more(struct batch *batch)
{
    struct coord *coord = batch->txn->coord;
    if (batch->ending)
        return;
    batch->ending = true;
    TAILQ_REMOVE(&coord->writes->batches, batch, by_use);
    coord->writes->n_batches--;
}

static void batch_free(struct batch *batch)
{
    close_to_more(batch);
    TAILQ_REMOVE(&batch->txn->write->batches, batch, link);
    ch_params_clear(&batch->settings);
    free(batch->query);
    free(batch->client_database);
    free(batch->writer);
    view_graph_release(batch->graph);
    json_decref(batch->sent);
    free(batch->joined);
    free(batch);
}

/* Feeds queued bodies to the INSERT while it accepts them. Ends it once a closed batch is empty. */
static void feed(struct batch *batch)
{
    struct batch_item *item;
    while (batch->wants && !batch->ended && (item = TAILQ_FIRST(&batch->queue)) != NULL) {
        TAILQ_REMOVE(&batch->queue, item, link);
        if (item->number) {
            batch->joined = mem_grow(batch->joined, batch->n_taken, sizeof *batch->joined);
            batch->joined[batch->n_taken] = (struct joined){item->number, item->header.n_rows};
        }
        size_t skipped = batch->n_taken++ ? item->header.bytes : 0;
        if (batch->n_taken > 1 && item->header.gap)
            coord_write_data(batch->insert, item->header.gap, strlen(item->header.gap));
        coord_write_data(batch->insert, item->data + skipped, item->len - skipped);
        metrics_count(METRIC_batched_writes_total, 1, NULL, NULL);
        item->taken(item, 0, NULL);
    }
    if (batch->ending && batch->wants && !batch->ended && TAILQ_EMPTY(&batch->queue)) {
        batch->ended = true;
        write_note_batch(batch->insert, batch->n_taken, batch->partitions_max, batch->sent);
        coord_write_end(batch->insert);
    }
}

static void insert_flow(void *arg, bool want)
{
    struct batch *batch = arg;
    batch->wants = want;
    if (want)
        feed(batch);
}

static void insert_done(void *arg, const struct coord_reply *reply);

/* If the transaction is rollback-only, the INSERT fails with that error. */
static void start_insert(struct batch *batch)
{
    struct ch_params settings = {0};
    for (size_t i = 0; i < batch->settings.n; i++)
        if (!batch->partitions_max ||
            strcmp(batch->settings.items[i].name, BATCH_PARTITIONS_SETTING) != 0)
            ch_params_add_item(&settings, batch->settings.items[i]);
    if (batch->partitions_max)
        ch_params_add(&settings, BATCH_PARTITIONS_SETTING, "0");
    struct coord_write_params params = {
        .xid = txn_xid(batch->txn),
        .query = batch->query,
        .database = batch->client_database,
        .skip_views = batch->skip_views,
        .committed_reads = batch->committed_reads,
        .settings = settings.items,
        .n_settings = settings.n,
        .share = {.writer = batch->writer},
        .flow = insert_flow,
        .batches = true,
    };
    batch->insert = coord_write_start(batch->txn->coord, &params, insert_done, batch);
    ch_params_clear(&settings);
}

static void fail_queue(struct batch *batch, int code, const struct error *error)
{
    struct batch_item *item;
    while ((item = TAILQ_FIRST(&batch->queue)) != NULL) {
        TAILQ_REMOVE(&batch->queue, item, link);
        item->taken(item, code, error);
    }
}

/* Returns the text for txn->lost. It names the INSERT and the row, if ClickHouse names a row. */
static char *blame_joined(const struct batch *batch, const char *message)
{
    static const char mark[] = "(at row ";
    const struct joined *first = batch->joined, *last = first + batch->n_taken - 1, *bad = first;
    const char *named = strstr(message, mark);
    size_t row = named ? strtoull(named + strlen(mark), NULL, 10) : 0;
    for (; bad <= last && row > bad->n_rows; bad++)
        row -= bad->n_rows;
    struct buf text = {0};
    if (row && bad <= last)
        buf_printf(&text, "row %zu of INSERT %" PRIu64, row, bad->number);
    else if (first == last)
        buf_printf(&text, "INSERT %" PRIu64, first->number);
    else
        buf_printf(&text, "one of the INSERTs %" PRIu64 " to %" PRIu64, first->number,
                   last->number);
    buf_printf(
        &text,
        " of this transaction, into %s.%s, has failed after its response, because chxad joins "
        "small INSERTs. Roll back. To get each error at once, begin with chxa_batch = 0. "
        "ClickHouse counts rows from INSERT %" PRIu64 " on: %s",
        batch->graph->tables[0].database, batch->graph->tables[0].table, first->number, message);
    return buf_take(&text);
}

/* If the failed INSERT had acknowledged writes, the transaction becomes rollback-only. Otherwise
 * only the queued writes fail. */
static void insert_failed(struct batch *batch, const struct coord_reply *reply)
{
    struct txn *txn = batch->txn;
    struct error lost = {0};
    if (batch->n_taken && txn->lost == NULL) {
        txn->lost =
            batch->joined
                ? blame_joined(batch, error_message(reply->error))
                : mem_printf("the INSERT of a batch into %s.%s failed after its %zu writes were "
                             "answered: roll back and write the rows again. %s",
                             batch->graph->tables[0].database, batch->graph->tables[0].table,
                             batch->n_taken, error_message(reply->error));
        if (txn->op == NULL || prepare_runs(txn)) /* a rollback cancels it on purpose */
            log_warn("the INSERT of batched writes failed", "xid=%s writes=%zu code=%s",
                     txn_xid(txn), batch->n_taken, chxa_error_name(reply->code));
    }
    if (batch->n_taken) {
        error_set(&lost, CHXA_E_ROLLBACK_ONLY, "%s", txn->lost);
        fail_queue(batch, lost.code, &lost);
        error_clear(&lost);
    } else {
        fail_queue(batch, reply->code, reply->error);
    }
}

static size_t count_partitions(const struct chxa_write *entry)
{
    json_t *ids = json_object();
    for (size_t i = 0; i < entry->n_parts; i++)
        json_object_set_new(ids, entry->parts[i].partition_id, json_true());
    size_t n = json_object_size(ids);
    json_decref(ids);
    return n;
}

/* The INSERT ran without max_partitions_per_insert_block. Fails it if it has so many partitions
 * that one of its writes must have exceeded the limit. Its entries are the record's last ones. */
static void check_partitions(struct batch *batch, const char *write_id)
{
    const struct chxa_record *record = &batch->txn->record;
    for (size_t i = record->n_writes; i > 0; i--) {
        const struct chxa_write *entry = &record->writes[i - 1];
        struct error error = {0};
        if (strcmp(entry->write_id, write_id) != 0)
            return;
        size_t n = entry->n_parts > batch->partitions_max ? count_partitions(entry) : 0;
        if (n == 0 || (n - 1) / batch->n_taken < batch->partitions_max)
            continue;
        error_set(&error, CHXA_E_CLICKHOUSE_REJECTED,
                  "Too many partitions for single INSERT block (more than %llu) in %s.%s: raise "
                  "%s, or split the write",
                  (unsigned long long)batch->partitions_max, entry->target.database,
                  entry->target.table, BATCH_PARTITIONS_SETTING);
        insert_failed(batch, &(struct coord_reply){.code = error.code, .error = &error});
        error_clear(&error);
    }
}

/* True if a later write with that graph must wait for the batch. */
static bool goes_before(const struct batch *batch, const struct view_graph *graph)
{
    return batch_rules_meet(batch->graph, graph) || view_graph_reads_from(graph, batch->graph) ||
           view_graph_reads_from(batch->graph, graph);
}

/* Starts the INSERT of a waiting batch, unless it must follow an earlier one. */
static void start_if_first(struct batch *batch)
{
    const struct batch *earlier = TAILQ_FIRST(&batch->txn->write->batches);
    while (earlier != batch && !goes_before(earlier, batch->graph))
        earlier = TAILQ_NEXT(earlier, link);
    if (earlier == batch)
        start_insert(batch);
}

static void insert_done(void *arg, const struct coord_reply *reply)
{
    struct batch *batch = arg, *next;
    struct txn *txn = batch->txn;
    txn->n_batch_inserts += reply->code == 0;
    if (reply->code)
        insert_failed(batch, reply);
    else if (batch->partitions_max && batch->n_taken && reply->write)
        check_partitions(batch, reply->write->write_id);
    assert(TAILQ_EMPTY(&batch->queue));
    batch_free(batch);
    TAILQ_FOREACH (next, &txn->write->batches, link)
        if (next->insert == NULL)
            start_if_first(next);
}

/* ---- choosing a batch ---- */

static void end_batch(struct batch *batch)
{
    close_to_more(batch);
    if (batch->insert)
        feed(batch);
}

static bool same_text(const char *a, const char *b)
{
    return strcmp(a ? a : "", b ? b : "") == 0;
}

static bool suits(const struct batch *batch, const struct coord_write_params *params,
                  const struct batch_item *item)
{
    if (batch->ending || strcmp(batch->header.key, item->header.key) != 0 ||
        strcmp(batch->graph->shape, item->graph->shape) != 0 ||
        batch->partitions_max != item->partitions_max || batch->skip_views != params->skip_views ||
        batch->committed_reads != params->committed_reads || !json_equal(batch->sent, item->sent) ||
        strcmp(batch->query, params->query) != 0 ||
        !same_text(batch->writer, params->share.writer) ||
        !same_text(batch->client_database, params->database))
        return false;
    return ch_params_equal(&batch->settings, params->settings, params->n_settings);
}

void batch_sweep(struct coord *coord)
{
    uint64_t now_ms = clock_monotonic_ms();
    struct batch *batch, *next;
    for (batch = TAILQ_FIRST(&coord->writes->batches); batch; batch = next) {
        next = TAILQ_NEXT(batch, by_use);
        if (now_ms - batch->used_ms >= coord->config->batch_idle_ms ||
            now_ms - batch->opened_ms >= coord->config->batch_age_ms)
            end_batch(batch);
    }
}

/* Open batches must leave connections and scratch tables for ordinary writes. */
static size_t batches_max(const struct config *config)
{
    size_t connections = config->clickhouse_connections_max * 3 / 8;
    size_t tables = config->scratch_tables_max / 2, most = config->batches_max;
    most = most < connections ? most : connections;
    most = most < tables ? most : tables;
    return most ? most : 1;
}

static struct batch *batch_new(struct txn *txn, const struct coord_write_params *params,
                               const struct batch_item *item)
{
    struct coord *coord = txn->coord;
    struct batch *batch = mem_alloc(sizeof *batch);
    batch->txn = txn;
    batch->number = ++txn->write->last_batch;
    batch->query = mem_strdup(params->query);
    batch->client_database = mem_strdup(params->database);
    batch->writer = mem_strdup(params->share.writer);
    batch->skip_views = params->skip_views;
    batch->committed_reads = params->committed_reads;
    ch_params_add_all(&batch->settings, params->settings, params->n_settings);
    batch->graph = view_graph_hold(item->graph);
    batch->header = item->header;
    batch->partitions_max = item->partitions_max;
    batch->sent = json_incref(item->sent);
    batch->opened_ms = clock_monotonic_ms();
    TAILQ_INIT(&batch->queue);
    if (coord->writes->n_batches >= batches_max(coord->config) &&
        !TAILQ_EMPTY(&coord->writes->batches))
        end_batch(TAILQ_FIRST(&coord->writes->batches));
    TAILQ_INSERT_TAIL(&txn->write->batches, batch, link);
    TAILQ_INSERT_TAIL(&coord->writes->batches, batch, by_use);
    coord->writes->n_batches++;
    return batch;
}

void batch_put(struct txn *txn, const struct coord_write_params *params, struct batch_item *item)
{
    /* A batch is open only until a later write meets it. So joining one overtakes no write. */
    struct batch *batch;
    TAILQ_FOREACH (batch, &txn->write->batches, link)
        if (suits(batch, params, item))
            break;
    if (batch == NULL) {
        batch_end_before(txn, item->graph, &(uint64_t){0});
        batch = batch_new(txn, params, item);
        start_if_first(batch);
    }
    TAILQ_INSERT_TAIL(&batch->queue, item, link);
    struct coord *coord = batch->txn->coord;
    batch->used_ms = clock_monotonic_ms();
    TAILQ_REMOVE(&coord->writes->batches, batch, by_use);
    TAILQ_INSERT_TAIL(&coord->writes->batches, batch, by_use);
    if (prepare_runs(txn))
        end_batch(batch);
    else if (batch->insert)
        feed(batch);
}

void batch_end(struct txn *txn)
{
    struct batch *batch;
    TAILQ_FOREACH (batch, &txn->write->batches, link)
        end_batch(batch);
}

bool batch_end_before(struct txn *txn, const struct view_graph *graph, uint64_t *behind)
{
    if (*behind == 0)
        *behind = txn->write->last_batch;
    struct batch *batch;
    bool any = false;
    TAILQ_FOREACH (batch, &txn->write->batches, link)
        if (batch->number <= *behind && (graph == NULL || goes_before(batch, graph))) {
            end_batch(batch);
            any = true;
        }
    return any;
}

size_t batch_count(const struct txn *txn)
{
    const struct batch *batch;
    size_t n = 0;
    TAILQ_FOREACH (batch, &txn->write->batches, link)
        n++;
    return n;
}

const struct ch_table *batch_filled(const struct txn *txn, const char *table)
{
    const struct batch *batch;
    TAILQ_FOREACH (batch, &txn->write->batches, link)
        for (size_t i = 0; i < batch->graph->n_tables; i++)
            if (strcmp(batch->graph->tables[i].table, table) == 0)
                return &batch->graph->tables[i];
    return NULL;
}

size_t batch_count_open(const struct coord *coord)
{
    return coord->writes->n_batches;
}

/* ---- lifecycle ---- */

void batch_end_all(struct coord *coord)
{
    struct batch *batch;
    while ((batch = TAILQ_FIRST(&coord->writes->batches)) != NULL)
        end_batch(batch);
}

void batch_begin(struct txn *txn)
{
    assert(TAILQ_EMPTY(&txn->write->batches));
    answered_writes_clear(txn);
    txn->begun_ms = txn->record.created_ms;
    txn->joining = (struct txn_joining){};
    struct txn_target *target;
    TAILQ_FOREACH (target, &txn->targets, link)
        target->joining = (struct target_joining){};
}

void batch_clear(struct txn *txn)
{
    struct batch *batch;
    while ((batch = TAILQ_FIRST(&txn->write->batches)) != NULL)
        batch_free(batch);
}
