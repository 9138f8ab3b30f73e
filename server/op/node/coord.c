/* SPDX-License-Identifier: Apache-2.0
 *
 * The coordinator's lifecycle: creation, store events, timers, shutdown.
 */
#include "op/coord.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/audit/audit.h"
#include "op/commit/commit.h"
#include "op/copies/copies.h"
#include "op/node/node.h"
#include "op/node/node_state.h"
#include "op/repair/repair.h"
#include "op/session/session.h"
#include "op/shards/branch.h"
#include "op/shards/peers.h"
#include "op/shards/shards.h"
#include "op/txn/expected_writes.h"
#include "op/txn/kept_writes.h"
#include "op/txn/roots.h"
#include "op/txn/txn.h"
#include "op/txn/upward.h"
#include "op/write/batch.h"
#include "op/write/preview/preview.h"
#include "op/write/write.h"
#include "record/record_branch.h"
#include "store/store_settle.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#define SWEEP_MS 250u

const struct ch_caps *coord_caps(const struct coord *coord)
{
    return &coord->caps;
}

struct caller_profiles *coord_profiles(struct coord *coord)
{
    return coord->profiles;
}

struct store *coord_store(struct coord *coord)
{
    return coord->store;
}

void coord_wake_all(struct coord *coord)
{
    struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link)
        if (txn->op)
            op_wake(txn->op);
}

/* ---- time-outs ---- */

static const char *expired(const struct txn *txn, uint64_t now_ms)
{
    uint64_t idle_ms = txn->coord->config->idle_timeout_ms;
    if (now_ms >= txn->expires_ms)
        return "transaction time-out: not prepared within timeout_ms or transaction_timeout_ms";
    /* A branch is idle while its root gets rows for other shards. */
    if (txn->record.parent == NULL && txn->writes_in_flight == 0 &&
        now_ms >= txn->touched_ms + idle_ms)
        return "idle time-out: no request within idle_timeout_ms";
    return NULL;
}

static void looked(void *arg, const struct coord_reply *reply)
{
    (void)arg, (void)reply; /* after a failure, the next look tries again */
}

static void sweep(uv_timer_t *timer)
{
    struct coord *coord = timer->data;
    uint64_t now_ms = clock_monotonic_ms(), passed_ms = now_ms - coord->swept_ms;
    coord->swept_ms = now_ms;
    batch_sweep(coord);
    kept_writes_trim(coord);
    if (coord->halted)
        return;
    health_sweep(coord, now_ms, passed_ms);
    resign_sweep(coord);
    if (coord->stopping)
        return;
    rule_changes_sweep(coord, now_ms);
    write_sweep(coord, now_ms);
    previews_sweep(coord);
    audits_sweep(coord);
    commits_sweep(coord);
    /* While the store is down, nothing can be recorded and no client is served. Recovery resets the
     * idle times. */
    if (!coord->recovered || !coord->store_ready)
        return;
    retention_start(coord);
    bindings_sweep(coord, now_ms);
    copies_sweep(coord, now_ms);
    struct txn *txn, *next;
    for (txn = TAILQ_FIRST(&coord->txns); txn; txn = next) {
        next = TAILQ_NEXT(txn, link);
        if (txn->record.parent && !txn->newer && txn_is_ours(txn) &&
            branch_look_is_due(txn, now_ms))
            (txn->record.copy_of ? coord_look_copy : coord_look)(coord, txn_xid(txn), 0, looked,
                                                                 NULL);
        copy_audit_sweep(txn, now_ms);
        if (txn->op || txn->newer || !txn->loaded || !txn_is_ours(txn))
            continue;
        if (txn->stale) {
            txn_pump(txn);
            continue;
        }
        if (txn->noted || txn->doubt || txn_next(txn->record.state, TXN_EXPIRE).verdict != TXN_GO)
            continue;
        const char *why = expired(txn, now_ms);
        if (why)
            rollback_start(txn, (struct chxa_reason){why, CAUSE_TIMED_OUT});
    }
}

/* ---- metrics ---- */

static void collect_metrics(void *arg)
{
    struct coord *coord = arg;
    struct coord_stats stats;
    coord_stats(coord, &stats);
    for (int state = CHXA_INITIALIZED; state < CHXA_STATE_COUNT; state++) {
        if (chxa_state_kind((enum chxa_state)state) == CHXA_KIND_FINAL)
            continue;
        const char *name = chxa_state_name((enum chxa_state)state);
        metrics_set(METRIC_transactions, (double)stats.by_state[state], name);
        metrics_set(METRIC_transaction_oldest_seconds, (double)stats.oldest_ms[state] / 1000.0,
                    name);
    }
    metrics_set(METRIC_transactions_blocked, (double)stats.blocked, NULL);
    metrics_set(METRIC_ready, coord->not_ready == NULL && coord->store_trouble == NULL, NULL);
    metrics_set(METRIC_clickhouse_up,
                coord->node->seen_ms && !coord->node->clickhouse_down && !coord->silence, NULL);
    branch_collect_metrics(coord);
    copies_collect_metrics(coord);
    metrics_set(METRIC_uploads_waiting, (double)ch_uploads_waiting(coord->client), NULL);
    metrics_set(METRIC_batches, (double)batch_count_open(coord), NULL);
    metrics_set(METRIC_staged_parts, (double)stats.staged_parts, NULL);
    metrics_set(METRIC_staged_bytes, (double)stats.staged_bytes, NULL);
    metrics_set(METRIC_scratch_tables, (double)stats.scratch.idle, "idle");
    metrics_set(METRIC_scratch_tables, (double)stats.scratch.lent, "lent");
    metrics_set(METRIC_scratch_tables, (double)stats.scratch.retired, "retired");
    metrics_set(METRIC_scratch_tables, (double)stats.scratch.creating, "creating");
    metrics_set(METRIC_scratch_tables, (double)stats.scratch.waiting, "waiting");
    metrics_count_to(METRIC_scratch_changes_total, stats.scratch.created, "created");
    metrics_count_to(METRIC_scratch_changes_total, stats.scratch.dropped, "dropped");
}

/* ---- lifecycle ---- */

struct coord *coord_new(uv_loop_t *loop, const struct config *config, const char *url,
                        struct budget *memory, struct ch_client *client)
{
    struct coord *coord = mem_alloc(sizeof *coord);
    coord->loop = loop;
    coord->config = config;
    coord->url = url;
    coord->memory = memory;
    coord->client = client;
    coord->roots = mem_array(COORD_ROOTS_MAX, sizeof *coord->roots);
    coord->locks = mem_array(COORD_ROOTS_MAX, sizeof *coord->locks);
    coord->tables = table_cache_new(client);
    coord->profiles = caller_profiles_new(client, config, &coord->caps);
    coord->node = mem_alloc(sizeof *coord->node);
    bindings_open(coord);
    audits_open(coord);
    repair_open(coord);
    commits_open(coord);
    write_open(coord);
    copies_open(coord);
    shards_open(coord);
    TAILQ_INIT(&coord->txns);
    TAILQ_INIT(&coord->pumps);
    uv_timer_init(loop, &coord->pump_timer);
    uv_timer_init(loop, &coord->node->sweep_timer);
    uv_timer_init(loop, &coord->node->stop_timer);
    coord->pump_timer.data = coord->node->sweep_timer.data = coord->node->stop_timer.data = coord;
    uv_timer_start(&coord->node->sweep_timer, sweep, SWEEP_MS, SWEEP_MS);
    coord->swept_ms = clock_monotonic_ms();
    if (getrandom(&coord->random_id, sizeof coord->random_id, 0) != sizeof coord->random_id)
        abort();
    coord_set_not_ready(coord, "waiting for the store");
    metrics_collect_add(collect_metrics, coord);
    struct scratch_config scratch = {
        .database = coord->config->database,
        .node = coord->config->node,
        .lasting = ACCESS_OPERATORS,
        .tables = coord->tables,
        .tables_max = config->scratch_tables_max,
        .idle_ms = config->scratch_idle_ms,
        .rows_idle_ms = config->scratch_rows_idle_ms,
        .parts_max = config->scratch_parts_max,
        .fsync = config->fsync,
        .insert_ids = COORD_WRITE_IDS,
        .timeout_ms = config->clickhouse_timeout_ms,
    };
    if (scratch_pool_new(loop, client, &scratch, &coord->pool) != 0)
        abort();
    return coord;
}

void coord_set_store(struct coord *coord, struct store *store)
{
    coord->store = store;
}

void coord_set_peers(struct coord *coord, struct peers *peers)
{
    coord->peers = peers;
}

struct peers *coord_peers(struct coord *coord)
{
    return coord->peers;
}

const char *coord_not_ready(const struct coord *coord)
{
    return coord->not_ready;
}

enum causes coord_not_ready_causes(const struct coord *coord)
{
    return coord->silence || coord->node->awaits_clickhouse ? CAUSE_CLICKHOUSE_AWAY : 0;
}

const char *coord_trouble(const struct coord *coord)
{
    return coord->not_ready       ? coord->not_ready
           : coord->store_trouble ? coord->store_trouble
           : coord->loading       ? coord->loading
                                  : coord->node->clickhouse_down;
}

void coord_on_ready(struct coord *coord, void (*ready)(void *arg), void (*outdated)(void *arg),
                    void *arg)
{
    coord->node->on_outdated = outdated;
    coord->node->on_ready = ready;
    coord->node->on_ready_arg = arg;
}

void coord_tell_not_ready(struct coord *coord)
{
    mem_replace(&coord->not_ready, coord->silence ? coord->silence : coord->node->waits_for);
    coord->n_outages += coord->not_ready != NULL;
}

void coord_set_not_ready(struct coord *coord, const char *why)
{
    mem_replace(&coord->node->waits_for, why);
    coord->node->awaits_clickhouse = false;
    coord_tell_not_ready(coord);
}

void coord_store_event(void *arg, enum store_event event, const char *detail)
{
    struct coord *coord = arg;
    switch (event) {
    case STORE_READY: {
        uint64_t first = PART_NUMBER_FIRST + store_epoch(coord->store) * PART_NUMBERS_PER_EPOCH;
        if (atomic_load(&coord->next_number) < first)
            atomic_store(&coord->next_number, first);
        coord->store_ready = true;
        mem_replace(&coord->store_trouble, NULL);
        log_info("store ready", "epoch=%llu detail=\"%s\"",
                 (unsigned long long)store_epoch(coord->store), detail);
        if (coord->peers)
            peers_store_ready(coord->peers);
        recover_again(coord);
        coord_wake_all(coord); /* a commit that sleeps must reread its record, too */
        break;
    }
    case STORE_LOST: {
        coord->store_ready = false;
        if (resign_is_done(coord)) /* the node has said why already */
            break;
        char *why = mem_printf("the store cannot be used, waiting for it: %s", detail);
        coord_set_not_ready(coord, why);
        log_warn("store cannot be used", "detail=\"%s\"", detail);
        free(why);
        break;
    }
    case STORE_STUCK:
        free(coord->store_trouble);
        coord->store_trouble = mem_printf("the store accepts no changes: %s", detail);
        log_error("the store accepts no changes", "detail=\"%s\"", detail);
        break;
    case STORE_WORKS:
        mem_replace(&coord->store_trouble, NULL);
        log_info("the store accepts changes again", "detail=\"%s\"", detail);
        coord_wake_all(coord);
        break;
    case STORE_REFUSED:
        coord_set_not_ready(coord, "another process holds this node's lock");
        log_warn("node lock refused", "detail=\"%s\"", detail);
        /* We lost our session (suspended or cut off), and another process took over as this node.
         * It is waiting for the staging areas, which we have locked. */
        if (coord->n_locks) {
            log_error("another process now runs as this node: exiting", "%s", "");
            coord->node->on_outdated(coord->node->on_ready_arg);
        }
        break;
    }
}

static void pool_closed(void *arg)
{
    struct coord *coord = arg;
    coord->pool = NULL;
    coord->node->on_stopped(coord->node->on_stopped_arg);
}

/* The changes of the store that a stop waits for. */
struct leaving {
    struct coord *coord;
    size_t n_changes;
};

/* A failure is harmless: records are kept a little longer, or a check is left to the client. */
static void left_in_store(void *arg, const struct store_result *result)
{
    struct leaving *leaving = arg;
    (void)result;
    if (--leaving->n_changes)
        return;
    scratch_pool_close(leaving->coord->pool, 1000, pool_closed, leaving->coord);
    free(leaving);
}

static bool anything_runs(const struct coord *coord)
{
    const struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link)
        if (txn->writes_in_flight || txn->promise || (txn->op && !op_sleeps(txn->op)) ||
            (txn->convert && !op_sleeps(txn->convert)))
            return true;
    return false;
}

/* Running writes and operations get until the deadline; whatever is left is resumable by design. */
static void stop_check(uv_timer_t *timer)
{
    struct coord *coord = timer->data;
    if (anything_runs(coord) && clock_monotonic_ms() < coord->node->stop_deadline_ms)
        return;
    uv_timer_stop(timer);
    previews_sweep(coord);
    struct txn *txn;
    struct leaving *leaving = mem_alloc(sizeof *leaving);
    *leaving = (struct leaving){coord, 1};
    TAILQ_FOREACH (txn, &coord->txns, link) {
        write_cancel_all(txn);
        leaving->n_changes += expected_writes_leave(txn, left_in_store, leaving);
    }
    /* Save the age, so that records expire even if the node restarts between retention rounds. */
    if (store_is_ready(coord->store))
        store_age_keep(coord->store, left_in_store, leaving);
    else
        left_in_store(leaving, NULL);
}

void coord_stop(struct coord *coord, uint64_t deadline_ms, void (*on_stopped)(void *arg), void *arg)
{
    coord->stopping = true;
    coord_set_not_ready(coord, "the node is stopping");
    coord->node->on_stopped = on_stopped;
    coord->node->on_stopped_arg = arg;
    coord->node->stop_deadline_ms = clock_monotonic_ms() + deadline_ms;
    batch_end_all(coord);
    uv_timer_start(&coord->node->stop_timer, stop_check, 0, 10);
}

void coord_halt(struct coord *coord)
{
    assert(coord->stopping && coord->pool == NULL);
    coord->halted = true;
}

void txn_fence_older(struct coord *coord, const char *sink, uint64_t epoch)
{
    struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link) {
        const struct chxa_record *record = &txn->record;
        if (txn->fenced || record->state != CHXA_INITIALIZED || record->sink == NULL ||
            record->sink_epoch >= epoch || strcmp(record->sink, sink) != 0)
            continue;
        txn->fenced = true;
        write_fence_all(txn);
    }
}

void coord_stats(struct coord *coord, struct coord_stats *ret_stats)
{
    *ret_stats = (struct coord_stats){0};
    int64_t now_ms = clock_wall_ms();
    const struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link) {
        if (!txn->loaded || !txn_is_ours(txn))
            continue;
        ret_stats->by_state[txn->record.state]++;
        ret_stats->writes_in_flight += txn->writes_in_flight;
        ret_stats->blocked += txn->record.blocked;
        struct chxa_totals staged = chxa_record_totals(&txn->record);
        ret_stats->staged_parts += staged.parts;
        ret_stats->staged_bytes += staged.bytes;
        int64_t age_ms = now_ms - txn->record.changed_ms;
        if (age_ms > ret_stats->oldest_ms[txn->record.state])
            ret_stats->oldest_ms[txn->record.state] = age_ms;
    }
    if (coord->pool)
        scratch_pool_stats(coord->pool, &ret_stats->scratch);
}
