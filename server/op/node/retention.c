/* SPDX-License-Identifier: Apache-2.0
 *
 * Retention: removes the records of finished transactions after retention_ms, in the background.
 * Until then, a late retry still gets the true answer.
 *
 * Our own `checkpointed` records go after sink_retention_ms, in a first pass. Their sink answers for
 * them, so they do not move the start of history.
 *
 * A round may stop at any point; the next round finds the rest. The records of a page are removed
 * in parallel, each by its listed version, so a changed record stays. After each page the round
 * pauses for as long as the page took. An upgraded store lists only what has expired. Until then
 * ZooKeeper reads every record, so the rounds are rare, and there is no first pass.
 *
 * A node also removes the records of stopped nodes, using its own retention_ms. It keeps those that
 * were abandoned, ended by a stand-in, converted or partly discarded: the owner may still have their parts, and needs
 * the records to set them aside when it returns.
 *
 * The record of a root or a branch stays while the other is unfinished (branch.h). So does that
 * of converted rows, whose commit would take them for lost.
 *
 * Time is measured by the store's age (store.h), which only grows while a node is running. So no
 * change to a wall clock can expire a record early.
 */
#include "op/commit/commit.h"
#include "op/node/growth/growth.h"
#include "op/node/node.h"
#include "op/node/node_state.h"
#include "op/node/upgrade.h"
#include "op/shards/branch.h"
#include "op/txn/txn.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define PAGE            100u
#define INTERVAL_MIN_MS 1000u
#define INTERVAL_MAX_MS 3600000u
#define INDEXED_MAX_MS  180000u /* the count must be recent, for store_bytes_max */

struct retention {
    struct op op;
    char **running; /* names of the running nodes */
    size_t n_running;
    bool first_pass;
    bool counts_first;       /* store_bytes_max needs a size, and the first round may be long */
    uint64_t page_ms;        /* monotonic: when the page was asked for */
    struct chxa_record *old; /* this page's records to remove */
    size_t n_old;
    char *next;       /* next page token, for records and later for sinks; or NULL */
    size_t in_flight; /* removals, or questions of "spare" */
    size_t n_removed; /* in this pass */
    bool failed;      /* a store request failed: list no more records */
};

static op_step_run retention_age, retention_nodes, retention_list, retention_spare,
    retention_history, retention_remove, retention_sinks, retention_count;

static const struct op_step retention_steps[] = {
    /* save the store's age */
    {"age", retention_age, STEP_CHANGES, FOR_RETENTION},
    /* find the running nodes */
    {"nodes", retention_nodes, STEP_READS, FOR_RETENTION},
    /* list a page of expired records */
    {"list", retention_list, STEP_READS, FOR_RETENTION},
    /* keep those that a root or a branch still needs */
    {"spare", retention_spare, STEP_READS, FOR_RETENTION},
    /* move the start of history past the newest of them */
    {"history", retention_history, STEP_CHANGES, FOR_RETENTION},
    /* remove them; back to list */
    {"remove", retention_remove, STEP_CHANGES, FOR_RETENTION},
    /* remove the expired entries of forgotten sinks */
    {"sinks", retention_sinks, STEP_CHANGES, FOR_RETENTION},
    /* count the records that are left, and compare their size with the budget (growth/growth.h) */
    {"count", retention_count, STEP_READS, FOR_RETENTION},
};

OP_KIND(retention);

void retention_start(struct coord *coord)
{
    const struct config *config = coord->config;
    bool is_upgraded = store_is_upgraded(coord->store);
    bool first_pass = is_upgraded && config->sink_retention_ms < config->retention_ms;
    uint64_t now_ms = clock_monotonic_ms();
    uint64_t interval_ms = (first_pass ? config->sink_retention_ms : config->retention_ms) / 20;
    metrics_set(METRIC_store_upgraded, is_upgraded, NULL);
    if (coord->node->retention == NULL && store_upgrade_due(coord->store))
        upgrade_store_start(coord);
    if (coord->node->retention || now_ms < coord->node->retention_due_ms)
        return;
    if (interval_ms < INTERVAL_MIN_MS)
        interval_ms = INTERVAL_MIN_MS;
    if (interval_ms > INTERVAL_MAX_MS)
        interval_ms = INTERVAL_MAX_MS;
    if (is_upgraded && interval_ms > INDEXED_MAX_MS)
        interval_ms = INDEXED_MAX_MS;
    coord->node->retention_due_ms = now_ms + interval_ms;
    struct retention *retention = mem_alloc(sizeof *retention);
    retention->first_pass = first_pass;
    retention->counts_first = config->store_bytes_max && coord->node->budget.size.bytes == 0;
    coord->node->retention = &retention->op;
    op_start(&retention->op, &retention_kind, coord, NULL, NULL);
}

/* ---- age, nodes ---- */

static void age_kept(void *arg, const struct store_result *result)
{
    if (result->code)
        op_end(arg, 0);
    else
        op_goto(arg, ((struct retention *)arg)->counts_first ? retention_count : retention_nodes);
}

static void retention_age(struct op *op)
{
    store_age_keep(op->coord->store, age_kept, op);
}

static void nodes_known(void *arg, const struct store_result *result)
{
    struct retention *retention = arg;
    if (result->code) {
        op_end(&retention->op, 0);
        return;
    }
    retention->running = mem_array(result->n_nodes, sizeof *retention->running);
    for (size_t i = 0; i < result->n_nodes; i++)
        if (result->nodes[i].live)
            retention->running[retention->n_running++] = mem_strdup(result->nodes[i].name);
    op_next(&retention->op);
}

static void retention_nodes(struct op *op)
{
    store_nodes(op->coord->store, nodes_known, op);
}

/* ---- list, spare, history, remove ---- */

static void old_clear(struct retention *retention)
{
    for (size_t i = 0; i < retention->n_old; i++)
        chxa_record_clear(&retention->old[i]);
    free(retention->old);
    retention->old = NULL;
    retention->n_old = 0;
}

static bool runs(const struct retention *retention, const char *node)
{
    for (size_t i = 0; i < retention->n_running; i++)
        if (strcmp(retention->running[i], node) == 0)
            return true;
    return false;
}

static bool is_to_go(const struct retention *retention, const struct chxa_record *record)
{
    if (strcmp(record->owner, retention->op.coord->config->node) == 0)
        return commit_origin_of(retention->op.coord, record->xid) == NULL;
    return !runs(retention, record->owner) && strstr(record->xid, CHXA_TAIL_CONVERTED) == NULL &&
           record->abandoned_by == NULL && record->ended_by_node == NULL &&
           record->converted_to == NULL && record->n_discarded == 0;
}

static void listed(void *arg, const struct store_result *result)
{
    struct retention *retention = arg;
    retention->failed = result->code != 0;
    mem_replace(&retention->next, result->next);
    bool any_token = false;
    retention->old = mem_array(result->n_records, sizeof *retention->old);
    for (size_t i = 0; i < result->n_records; i++) {
        struct chxa_record *record = &result->records[i];
        assert(chxa_state_kind(record->state) == CHXA_KIND_FINAL);
        if (!is_to_go(retention, record))
            continue;
        any_token = any_token || record->token;
        retention->old[retention->n_old++] = *record;
        *record = (struct chxa_record){0};
    }
    op_goto(&retention->op, any_token ? retention_spare : retention_history);
}

static void retention_list(struct op *op)
{
    struct retention *retention = (struct retention *)op;
    const struct config *config = op->coord->config;
    uint64_t age_ms = store_age_ms(op->coord->store);
    uint64_t kept_ms = retention->first_pass ? config->sink_retention_ms : config->retention_ms;
    struct store_filter filter = {
        .finished_before_age_ms = age_ms - kept_ms,
        .checkpointed = retention->first_pass,
        .owner = retention->first_pass ? config->node : NULL,
        .skip_unreadable = true,
        .after = retention->next,
        .limit = PAGE,
    };
    retention->page_ms = clock_monotonic_ms();
    if (age_ms > kept_ms)
        store_list(op->coord->store, &filter, listed, retention);
    else
        op_goto(op, retention_count);
}

struct question {
    struct retention *retention;
    struct chxa_record *record;
};

static void one_judged(struct retention *retention)
{
    if (--retention->in_flight > 0)
        return;
    size_t n = 0;
    for (size_t i = 0; i < retention->n_old; i++)
        if (retention->old[i].xid)
            retention->old[n++] = retention->old[i];
    retention->n_old = n;
    op_next(&retention->op);
}

static void hold_known(void *arg, int code, const struct error *error)
{
    struct question *question = arg;
    (void)error;
    if (code)
        chxa_record_clear(question->record);
    one_judged(question->retention);
    free(question);
}

static void retention_spare(struct op *op)
{
    struct retention *retention = (struct retention *)op;
    retention->in_flight = 1; /* until all are asked */
    for (size_t i = 0; i < retention->n_old; i++) {
        struct question *question = mem_alloc(sizeof *question);
        *question = (struct question){retention, &retention->old[i]};
        if (branch_may_hold(op->coord, question->record, hold_known, question))
            retention->in_flight++;
        else
            free(question);
    }
    one_judged(retention);
}

static void history_raised(void *arg, const struct store_result *result)
{
    struct retention *retention = arg;
    if (result->code) {
        retention->failed = true;
        old_clear(retention);
    }
    op_next(&retention->op);
}

static void retention_history(struct op *op)
{
    const struct retention *retention = (struct retention *)op;
    int64_t youngest_ms = 0;
    for (size_t i = 0; i < retention->n_old; i++)
        if (retention->old[i].changed_ms > youngest_ms)
            youngest_ms = retention->old[i].changed_ms;
    if (retention->n_old && !retention->first_pass)
        store_history_raise(op->coord->store, youngest_ms + 1, history_raised, op);
    else
        op_next(op);
}

static void page_removed(struct retention *retention)
{
    struct op *op = &retention->op;
    old_clear(retention);
    if (retention->next && !retention->failed) {
        op_retry(op, retention_list, clock_monotonic_ms() - retention->page_ms);
        return;
    }
    const struct config *config = op->coord->config;
    bool was_first = retention->first_pass;
    if (retention->n_removed)
        log_info(
            "records of finished transactions removed", "count=%zu retention_ms=%llu",
            retention->n_removed,
            (unsigned long long)(was_first ? config->sink_retention_ms : config->retention_ms));
    mem_replace(&retention->next, NULL);
    retention->n_removed = 0;
    retention->first_pass = false;
    op_goto(op, was_first ? retention_list : retention_sinks);
}

static void removed(void *arg, const struct store_result *result)
{
    struct retention *retention = arg;
    if (result->code == 0)
        retention->n_removed++;
    else if (result->code != CHXA_E_STORE_CONFLICT && result->code != CHXA_E_TXN_NOT_FOUND)
        retention->failed = true;
    if (--retention->in_flight == 0)
        page_removed(retention);
}

/* A lost answer needs no follow-up: if the record is still there, the next round finds it. */
static void retention_remove(struct op *op)
{
    struct retention *retention = (struct retention *)op;
    retention->in_flight = retention->n_old;
    for (size_t i = 0; i < retention->n_old; i++)
        store_remove(op->coord->store, retention->old[i].xid, retention->old[i].version, removed,
                     retention);
    if (retention->n_old == 0)
        page_removed(retention);
}

/* ---- sinks ---- */

static uint64_t sinks_kept_ms(const struct config *config)
{
    return config->retention_ms > STORE_SINK_KEPT_MS ? config->retention_ms : STORE_SINK_KEPT_MS;
}

static void sinks_done(struct retention *retention)
{
    if (retention->next)
        op_retry(&retention->op, retention_sinks, clock_monotonic_ms() - retention->page_ms);
    else
        op_next(&retention->op);
}

static void sink_removed(void *arg, const struct store_result *result)
{
    struct retention *retention = arg;
    (void)result; /* on failure, the sink is in use again or the next round retries */
    if (--retention->in_flight == 0)
        sinks_done(retention);
}

static void sinks_listed(void *arg, const struct store_result *result)
{
    struct retention *retention = arg;
    struct store *store = retention->op.coord->store;
    uint64_t kept_ms = sinks_kept_ms(retention->op.coord->config), age_ms = store_age_ms(store);
    mem_replace(&retention->next, result->next);
    for (size_t i = 0; i < result->n_sinks; i++) {
        const struct store_sink_entry *entry = &result->sinks[i];
        uint64_t forgotten_ms = entry->sink.forgotten_age_ms;
        if (forgotten_ms == 0 || age_ms < forgotten_ms + kept_ms)
            continue;
        retention->in_flight++;
        store_sink_forget(store, entry->name, &entry->sink, sink_removed, retention);
    }
    if (retention->in_flight == 0)
        sinks_done(retention);
}

static void retention_sinks(struct op *op)
{
    struct retention *retention = (struct retention *)op;
    uint64_t kept_ms = sinks_kept_ms(op->coord->config), age_ms = store_age_ms(op->coord->store);
    retention->page_ms = clock_monotonic_ms();
    if (age_ms > kept_ms)
        store_sinks_forgotten(op->coord->store, age_ms - kept_ms, retention->next, PAGE,
                              sinks_listed, retention);
    else
        op_next(op);
}

/* ---- count ---- */

static void counted(void *arg, const struct store_result *result)
{
    struct retention *retention = arg;
    struct op *op = &retention->op;
    bool was_first = retention->counts_first;
    retention->counts_first = false;
    if (result->code == 0) {
        metrics_set(METRIC_store_records, (double)result->version, store_kind(op->coord->store));
        store_budget_counted(op->coord, &result->size);
    }
    if (was_first)
        op_goto(op, retention_nodes);
    else
        op_next(op);
}

static void retention_count(struct op *op)
{
    store_count(op->coord->store, counted, op);
}

/* ---- the end ---- */

static void retention_finished(struct op *op, int code)
{
    (void)code;
    op->coord->node->retention = NULL;
}

static void retention_release(struct op *op)
{
    struct retention *retention = (struct retention *)op;
    old_clear(retention);
    mem_free_texts(retention->running, retention->n_running);
    free(retention->next);
    free(retention);
}
