/* SPDX-License-Identifier: Apache-2.0
 *
 * The coordinator's lifecycle: creation, store events, timers, shutdown. Also the helpers that all
 * operations share: operation ids, part numbers, storing a state.
 */
#include "op/coord.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "base/record_branch.h"
#include "op/shards/branch.h"
#include "op/shards/peers.h"
#include "op/txn/stated.h"
#include "op/txn/txn.h"
#include "op/write/batch.h"
#include "store/store_settle.h"
#include "tables/merge_wake.h"
#include "tables/table_schema.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#define SWEEP_MS   250u
#define ASK_MAX_MS 5000u

void op_next_or_end(struct op *op, int code, struct error *error)
{
    if (code) {
        error_move(&op->error, error);
        op_end(op, code);
    } else {
        op_next(op);
    }
}

void op_worked(struct op *op)
{
    op_next_or_end(op, op->work_code, &op->work_error);
}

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

/* ---- ClickHouse health check ---- */

/* Makes every operation that is backing off retry now. */
static void wake_all(struct coord *coord)
{
    struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link)
        if (txn->op)
            op_wake(txn->op);
}

/* The capabilities probed at startup are valid for that ClickHouse version only. An empty answer is
 * ignored: the account may have limits that truncate results. */
static void check_version(struct coord *coord, const char *now)
{
    const char *before = coord->caps.version;
    size_t len = strcspn(now, "\n");
    if (len == 0 || (strlen(before) == len && memcmp(before, now, len) == 0))
        return;
    log_error("ClickHouse has another version now: exiting, to be started again",
              "before=%s now=%.*s", before, (int)len, now);
    coord->on_outdated(coord->on_ready_arg);
}

static void clickhouse_answered(void *arg, const struct ch_answer *answer)
{
    struct coord *coord = arg;
    uint64_t now_ms = clock_monotonic_ms(), away_ms = now_ms - coord->seen_ms;
    uint64_t down_ms = coord->config->clickhouse_down_ms;
    coord->asking = false;
    if (coord->stopping)
        return;
    if (answer->code == 0)
        check_version(coord, answer->body);
    if (answer->code == 0 || answer->code == CHXA_E_CLICKHOUSE_REJECTED) {
        coord->seen_ms = now_ms;
        if (coord->clickhouse_down)
            log_info("ClickHouse answers again", "%s", "");
        mem_replace(&coord->clickhouse_down, NULL);
        if (coord->missed)
            wake_all(coord);
        coord->missed = false;
        return;
    }
    coord->missed = true;
    if (down_ms == 0 || away_ms < down_ms)
        return;
    if (coord->clickhouse_down == NULL)
        log_error("ClickHouse does not answer", "away_ms=%llu error=\"%s\"",
                  (unsigned long long)away_ms, error_message(answer->error));
    free(coord->clickhouse_down);
    coord->clickhouse_down =
        mem_printf("ClickHouse has not answered for %llu s: %s",
                   (unsigned long long)(away_ms / 1000), error_message(answer->error));
}

/* Sends one check at a time: after a pause if the last one was answered, else at once. An exception
 * counts as an answer. */
static void ask_clickhouse(struct coord *coord, uint64_t now_ms)
{
    uint64_t down_ms = coord->config->clickhouse_down_ms;
    uint64_t timeout_ms = down_ms && down_ms < ASK_MAX_MS ? down_ms : ASK_MAX_MS;
    uint64_t pause_ms = down_ms && down_ms / 4 < ASK_MAX_MS ? down_ms / 4 : ASK_MAX_MS;
    if (coord->seen_ms == 0 || coord->asking ||
        (!coord->missed && now_ms < coord->seen_ms + pause_ms))
        return;
    coord->asking = true;
    struct ch_statement statement = {.sql = "SELECT version() FORMAT TabSeparated",
                                     .timeout_ms = timeout_ms};
    ch_query(coord->client, &statement, clickhouse_answered, coord);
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

static void sweep(uv_timer_t *timer)
{
    struct coord *coord = timer->data;
    uint64_t now_ms = clock_monotonic_ms();
    coord->swept_ms = now_ms;
    batch_sweep(coord);
    if (coord->stopping)
        return;
    ask_clickhouse(coord, now_ms);
    merge_wakes_send(coord->wakes);
    /* While the store is down, nothing can be recorded and no client is served. Recovery resets the
     * idle times. */
    if (!coord->recovered || !coord->store_ready)
        return;
    retention_start(coord);
    struct txn *txn, *next;
    for (txn = TAILQ_FIRST(&coord->txns); txn; txn = next) {
        next = TAILQ_NEXT(txn, link);
        if (txn->record.parent && !txn->newer && txn_is_ours(txn))
            branch_sweep(txn, now_ms);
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
            rollback_start(txn, why);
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
    if (coord->seen_ms)
        metrics_set(METRIC_clickhouse_up, coord->clickhouse_down == NULL, NULL);
    branch_collect_metrics(coord);
    metrics_set(METRIC_batches, (double)coord->n_batches, NULL);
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
    coord->tables = table_cache_new(client);
    coord->profiles = caller_profiles_new(client, config, &coord->caps);
    coord->wakes = merge_wakes_new(client, &coord->caps, config->clickhouse_timeout_ms);
    coord->types = mem_made(json_object());
    TAILQ_INIT(&coord->txns);
    TAILQ_INIT(&coord->pumps);
    uv_timer_init(loop, &coord->pump_timer);
    TAILQ_INIT(&coord->batches);
    TAILQ_INIT(&coord->rounds);
    uv_timer_init(loop, &coord->sweep_timer);
    uv_timer_init(loop, &coord->stop_timer);
    coord->pump_timer.data = coord->sweep_timer.data = coord->stop_timer.data = coord;
    uv_timer_start(&coord->sweep_timer, sweep, SWEEP_MS, SWEEP_MS);
    coord->swept_ms = clock_monotonic_ms();
    if (getrandom(&coord->random_id, sizeof coord->random_id, 0) != sizeof coord->random_id)
        abort();
    coord->not_ready = mem_strdup("waiting for the store");
    metrics_collect_add(collect_metrics, coord);
    struct scratch_config scratch = {
        .database = coord->config->database,
        .tables = coord->tables,
        .tables_max = config->scratch_tables_max,
        .idle_ms = config->scratch_idle_ms,
        .rows_idle_ms = config->scratch_rows_idle_ms,
        .parts_max = config->scratch_parts_max,
        .fsync = config->fsync,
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

const char *coord_trouble(const struct coord *coord)
{
    return coord->not_ready       ? coord->not_ready
           : coord->store_trouble ? coord->store_trouble
                                  : coord->clickhouse_down;
}

const char *coord_error_text(const struct coord *coord, int code)
{
    bool is_store = code == CHXA_E_STORE_UNAVAILABLE || code == CHXA_E_STORE_UNKNOWN;
    return is_store && coord->store_trouble ? coord->store_trouble : chxa_error_text(code);
}

void coord_on_ready(struct coord *coord, void (*ready)(void *arg), void (*outdated)(void *arg),
                    void *arg)
{
    coord->on_outdated = outdated;
    coord->on_ready = ready;
    coord->on_ready_arg = arg;
}

void coord_set_not_ready(struct coord *coord, const char *why)
{
    mem_replace(&coord->not_ready, why);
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
        wake_all(coord); /* a commit that sleeps must reread its record, too */
        break;
    }
    case STORE_LOST: {
        char *why = mem_printf("the store cannot be used, waiting for it: %s", detail);
        coord->store_ready = false;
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
        wake_all(coord);
        break;
    case STORE_REFUSED:
        coord_set_not_ready(coord, "another process holds this node's lock");
        log_warn("node lock refused", "detail=\"%s\"", detail);
        /* We lost our session (suspended or cut off), and another process took over as this node.
         * It is waiting for the staging areas, which we have locked. */
        if (coord->n_locks) {
            log_error("another process now runs as this node: exiting", "%s", "");
            coord->on_outdated(coord->on_ready_arg);
        }
        break;
    }
}

static void pool_closed(void *arg)
{
    struct coord *coord = arg;
    coord->pool = NULL;
    coord->on_stopped(coord->on_stopped_arg);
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
    if (anything_runs(coord) && clock_monotonic_ms() < coord->stop_deadline_ms)
        return;
    uv_timer_stop(timer);
    struct txn *txn;
    struct leaving *leaving = mem_alloc(sizeof *leaving);
    *leaving = (struct leaving){coord, 1};
    TAILQ_FOREACH (txn, &coord->txns, link) {
        write_cancel_all(txn);
        leaving->n_changes += stated_leave(txn, left_in_store, leaving);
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
    coord->on_stopped = on_stopped;
    coord->on_stopped_arg = arg;
    coord->stop_deadline_ms = clock_monotonic_ms() + deadline_ms;
    batch_end_all(coord);
    uv_timer_start(&coord->stop_timer, stop_check, 0, 10);
}

void coord_halt(struct coord *coord)
{
    assert(coord->stopping && coord->pool == NULL);
    coord->halted = true;
}

/* ---- for the operations ---- */

char *coord_op_id(struct coord *coord)
{
    return mem_printf(
        "%s-%llu-%016llx-%llu", coord->config->node, (unsigned long long)store_epoch(coord->store),
        (unsigned long long)coord->random_id, (unsigned long long)++coord->op_counter);
}

uint64_t coord_number(struct coord *coord)
{
    uint64_t number = atomic_fetch_add(&coord->next_number, 1);
    assert(number >= PART_NUMBER_FIRST);
    return number;
}

char *coord_query_id(struct coord *coord, const char *xid, const char *kind)
{
    char *prefix = coord_query_prefix(xid, kind);
    char *id = mem_printf("%s%llu:%llu", prefix, (unsigned long long)store_epoch(coord->store),
                          (unsigned long long)++coord->op_counter);
    free(prefix);
    return id;
}

char *coord_query_prefix(const char *xid, const char *kind)
{
    return mem_printf("chxa:%s:%zu:%s:", kind, strlen(xid), xid);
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

struct state_change {
    struct op *op;
    struct chxa_record record;
    txn_stored_cb *done;
};

static void state_stored(void *arg, const struct store_result *result)
{
    struct state_change *change = arg;
    struct op *op = change->op;
    struct txn *txn = op->txn;
    int code = result->code;
    if (code == 0) {
        struct chxa_record *now = &txn->record, next = change->record;
        enum chxa_state state = next.state;
        next.state = now->state; /* txn_set_state changes it */
        next.version = result->version;
        next.writes = now->writes;
        next.n_writes = now->n_writes;
        now->writes = NULL;
        now->n_writes = 0;
        chxa_record_clear(now);
        *now = next;
        change->record = (struct chxa_record){0};
        txn->stale = false;
        if (now->state != state) {
            txn_set_state(txn, state);
            mem_replace(&txn->encoded, NULL);
            txn_pump(txn); /* serve the waiters for this decision */
        }
    } else {
        error_set(&op->error, code, "cannot record %s in the store: %s",
                  chxa_state_name(change->record.state), coord_error_text(op->coord, code));
        if (txn->op == op && txn_take_answer(txn, result))
            code = CHXA_E_STORE_CONFLICT;
        else if (code == CHXA_E_STORE_UNKNOWN || code == CHXA_E_STORE_CONFLICT)
            txn->stale = true;
        txn->fenced |= code == CHXA_E_FENCED;
    }
    txn->deciding = txn->deciding && txn->stale; /* an earlier try may be in the store, too */
    txn_stored_cb *done = change->done;
    chxa_record_clear(&change->record);
    free(change);
    done(op, code);
}

void txn_stamp(struct chxa_record *record)
{
    int64_t now_ms = clock_wall_ms();
    if (now_ms > record->changed_ms)
        record->changed_ms = now_ms;
}

void txn_store_state(struct op *op, enum chxa_state state, const char *reason, bool blocked,
                     txn_stored_cb *done)
{
    txn_store_amended(op, state, reason, blocked, NULL, done);
}

void record_ender(struct chxa_record *record, const struct access_caller *caller)
{
    const char *user = caller ? caller->user : NULL;
    mem_replace(&record->ended_by, user);
    mem_replace(&record->ended_from, user && *caller->address ? caller->address : NULL);
}

void txn_store_amended(struct op *op, enum chxa_state state, const char *reason, bool blocked,
                       txn_amend *amend, txn_stored_cb *done)
{
    struct txn *txn = op->txn;
    struct coord *coord = op->coord;
    struct state_change *change = mem_alloc(sizeof *change);
    change->op = op;
    change->done = done;
    chxa_record_copy(&txn->record, &change->record);
    struct chxa_record *record = &change->record;
    assert(record->state == state || txn_edge_exists(record->state, state));
    if (record->state != state)
        txn_stamp(record);
    if (record->state != state && state == CHXA_PREPARED)
        record->prepared_ms = record->changed_ms;
    record->state = state;
    record->node_epoch = store_epoch(coord->store);
    record->blocked = blocked;
    mem_replace(&record->owner_url, coord->url);
    mem_replace(&record->reason, reason);
    bool decides =
        txn->record.state != state && (state == CHXA_COMMITTING || state == CHXA_ABORTING);
    if (decides && txn->given_reason)
        mem_replace(&record->given_reason, txn->given_reason);
    if (decides)
        record_ender(record, txn->ender);
    txn->deciding = decides && state == CHXA_COMMITTING;
    if (txn->new_quorum > record->quorum) /* only a commit that has yet to decide brings one */
        record->quorum = txn->new_quorum;
    if (amend)
        amend(op, record);
    free(record->op_id);
    record->op_id = coord_op_id(coord);
    bool ends_writes = txn->record.state == CHXA_INITIALIZED && state != CHXA_INITIALIZED;
    if (ends_writes) {
        record->has_writes = txn->encoded != NULL;
        chxa_record_sum(record, &txn->record);
    }
    /* A prepared transaction is a promise, so a newer writer does not fence it. */
    bool is_fenced = txn->record.state == CHXA_INITIALIZED && state != CHXA_ABORTING;
    if (ends_writes && is_fenced && txn->new_meta)
        mem_replace(&record->meta, txn->new_meta);
    char *summary = store_summary(coord->store, record, &txn->record);
    const char *writes = ends_writes ? txn->encoded : summary;
    store_settle_cas(coord->store, record, writes, is_fenced,
                     clock_monotonic_ms() + coord->config->store_timeout_ms, state_stored, change);
    free(summary);
    op_sent(op);
}

bool target_equal(const struct chxa_target *a, const struct chxa_target *b)
{
    return strcmp(a->database, b->database) == 0 && strcmp(a->table, b->table) == 0;
}

/* Adds those targets that are not there yet. */
static size_t add_targets(const struct chxa_record *record, bool of_views,
                          const struct chxa_target **targets, size_t n)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_target *target = &record->writes[i].target;
        size_t j = 0;
        while (j < n && !target_equal(targets[j], target))
            j++;
        if (j == n && (record->writes[i].view != NULL) == of_views)
            targets[n++] = target;
    }
    return n;
}

const struct chxa_target **txn_targets(const struct txn *txn, size_t *ret_n)
{
    const struct chxa_record *record = &txn->record;
    const struct chxa_target **targets = mem_array(record->n_writes, sizeof *targets);
    *ret_n = add_targets(record, false, targets, 0);
    *ret_n = add_targets(record, true, targets, *ret_n);
    return targets;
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

struct chxa_part *record_parts(const struct chxa_record *record, const struct chxa_target *target,
                               size_t *ret_n)
{
    struct chxa_part *parts = mem_array(chxa_record_totals(record).parts, sizeof *parts);
    size_t n = 0;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (target && !target_equal(&write->target, target))
            continue;
        for (size_t j = 0; j < write->n_parts; j++)
            parts[n++] = write->parts[j];
    }
    *ret_n = n;
    return parts;
}

bool record_names_part(const struct chxa_record *record, uint64_t number, uint64_t inode)
{
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; j < record->writes[i].n_parts; j++)
            if (record->writes[i].parts[j].number == number &&
                record->writes[i].parts[j].inode == inode)
                return true;
    return false;
}

/* Checks that every schema under which rows were staged for this target fits the current table. */
int txn_check_schema(const struct txn *txn, const struct chxa_target *target,
                     const struct ch_table *now, struct error *error)
{
    const struct chxa_record *record = &txn->record;
    if (now->moved_to)
        return error_set(error, CHXA_E_SCHEMA_CHANGED,
                         "the table %s.%s was renamed: it is now %s, and another has its name",
                         target->database, target->table, now->moved_to);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_target *staged = &record->writes[i].target;
        if (staged->schema == NULL || !target_equal(staged, target))
            continue;
        char *why = NULL;
        char *copied = txn->copied ? table_schema_take_folder(staged->schema, now->schema) : NULL;
        bool fits = table_schema_compatible_on(txn->coord->caps.version,
                                               copied ? copied : staged->schema, now->schema, &why);
        free(copied);
        if (!fits) {
            error_set(error, CHXA_E_SCHEMA_CHANGED, "%s.%s was altered after rows were staged: %s",
                      target->database, target->table, why);
            free(why);
            return error->code;
        }
    }
    return 0;
}

/* Returns the table's paths in the order of the target's roots, which part->disk indexes. An entry
 * is NULL if the table no longer uses that disk. */
char **table_paths_by_root(const struct ch_table *table, const struct chxa_target *target)
{
    char **paths = mem_array(target->n_roots, sizeof *paths);
    for (size_t i = 0; i < target->n_roots; i++)
        for (size_t j = 0; j < table->n_disks && paths[i] == NULL; j++)
            if (strcmp(target->roots[i], table->disks[j].root) == 0)
                paths[i] = mem_strdup(table->disks[j].table_path);
    return paths;
}

static void add_root(char **roots, size_t *n, const char *root)
{
    for (size_t i = 0; i < *n; i++)
        if (strcmp(roots[i], root) == 0)
            return;
    roots[(*n)++] = mem_strdup(root);
}

char **txn_roots(const struct txn *txn, bool with_node, size_t *ret_n)
{
    const struct coord *coord = txn->coord;
    const struct chxa_record *record = &txn->record;
    size_t most = coord->n_roots, n = 0;
    for (size_t i = 0; i < record->n_writes; i++)
        most += record->writes[i].target.n_roots;
    char **roots = mem_array(most + 1, sizeof *roots);
    if (txn->home)
        add_root(roots, &n, txn->home);
    for (size_t i = 0; with_node && i < coord->n_roots; i++)
        add_root(roots, &n, coord->roots[i]);
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; j < record->writes[i].target.n_roots; j++)
            add_root(roots, &n, record->writes[i].target.roots[j]);
    *ret_n = n;
    return roots;
}

void txn_add_write(struct txn *txn, struct chxa_write *write)
{
    struct chxa_record *record = &txn->record;
    if (write->seq > txn->last_seq)
        txn->last_seq = write->seq;
    txn->n_parts += write->n_parts;
    if (write->view == NULL || chxa_is_share(record, write->write_id)) {
        struct batch_known known = {.write_id = write->write_id, .body_bytes = write->body_bytes};
        memcpy(known.query_hash, write->query_hash, sizeof known.query_hash);
        memcpy(known.body_hash, write->body_hash, sizeof known.body_hash);
        batch_remember(txn, &known);
    }
    record->writes = mem_realloc(record->writes, (record->n_writes + 1) * sizeof *record->writes);
    size_t at = record->n_writes++;
    for (; at && record->writes[at - 1].seq > write->seq; at--)
        record->writes[at] = record->writes[at - 1];
    record->writes[at] = *write;
    *write = (struct chxa_write){0};
}
