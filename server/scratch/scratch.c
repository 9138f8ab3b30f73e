/* SPDX-License-Identifier: Apache-2.0
 *
 * See scratch.h. The states of a table, or of a whole mirror:
 *
 *   CREATING <─> IDLE <──> LENT
 *      │           │         │
 *      └───────────┴─────────┴────> RETIRED <──> DROPPING ──> gone
 *
 * CREATING: mirror.c, and again while its grants are checked. RETIRED: until its query is gone from
 * system.processes. A new inbox skips IDLE: it is made for the borrower that found none.
 *
 * Each step starts the next step, or calls entry_retire or entry_free; then it calls step_ended. An
 * unknown outcome always leads to entry_retire, so a statement that still runs can only affect a
 * table that is never lent again.
 *
 * Threads: the loop's; only scratch_is_untouched and scratch_list run on a worker, on tables that are lent.
 */
#include "scratch/scratch.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "proto/text.h"
#include "scratch/audit_name.h"
#include "scratch/mirror.h"
#include "sql/sql.h"
#include "tables/table_ids.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/random.h>

#define TICK_MS       250u
#define BORROWERS_MAX 65536u
#define RETRY_MS_MIN  250u
#define RETRY_MS_MAX  30000u
#define BOUND_IDLE_MS 1000u
#define UNBIND_MS     2000u
#define PAUSE_MS      5000u
#define EVICTED_MAX   16384u
#define BULKY_BYTES   (256u << 20)
#define SHORT_LOAN_MS 250u
/* With fewer, the writes of a burst end one by one, and their prepares share fewer queries. */
#define ENOUGH_COPIES 24u

enum entry_state { ENTRY_CREATING, ENTRY_IDLE, ENTRY_LENT, ENTRY_RETIRED, ENTRY_DROPPING };

struct entry {
    TAILQ_ENTRY(entry) link;
    struct scratch_pool *pool;
    struct view_graph *graph; /* the originals */
    enum scratch_use use;
    struct scratch *tables;      /* the copies, lent to the borrower */
    char *name;                  /* unique among tables, databases and queries */
    char *home;                  /* an inbox's database; else NULL */
    char *user;                  /* whose database that is */
    struct inbox_columns listed; /* of a plain inbox */
    struct borrower *owner;      /* who waits for this inbox */
    enum entry_state state;
    uint64_t since_ms; /* when it entered the state */
    uint64_t loan; /* the pool's count at its last loan, or at that of the entry that it replaces */
    uint64_t interval;           /* the most loans from one of its own to the next */
    bool has_successor;          /* its replacement has been started */
    bool was_used;               /* since its grants were last checked */
    bool may_be_unmoved;         /* an inbox that has failed may still be in the node's database */
    bool promised;               /* in grow: reserved for a borrower, or unavailable */
    size_t n_dropped;            /* DROP statements completed */
    const void *asker;           /* of scratch_unbind, who waits for the DROP; only compared */
    const struct entry *checker; /* whose running CHECK GRANT it waits for, perhaps its own */
    /* Its last statement or INSERT, or NULL. A retired entry is not dropped while that runs. */
    char *query_id;
    uint64_t retry_at_ms; /* RETIRED: when to try dropping it */
    uint64_t retry_ms;
    struct ch_request *request; /* the statement that runs */
    void (*emptied)(void *arg); /* of scratch_empty */
    void *arg;
};

/* A request for a table. It also holds the result until the callback runs on a later turn. */
struct borrower {
    TAILQ_ENTRY(borrower) link;
    struct view_graph *graph;
    enum scratch_use use;
    const struct inbox_columns *listed; /* of a plain inbox */
    scratch_cb *done;
    void *arg;
    uint64_t deadline_ms;
    struct error error;
    struct scratch *scratch;
};
TAILQ_HEAD(borrowers, borrower);

/* The state of scratch_pool_start. */
struct starting {
    scratch_done_cb *done; /* NULL: not starting */
    void *arg;
    struct ch_request *request;
    json_t *leftovers; /* to drop: each row is a name, and an inbox in it or "" */
    size_t at;
    size_t n_closing; /* statements of privacy_put_close that were sent */
};

struct scratch_pool {
    struct ch_client *client;
    struct scratch_config config; /* .database is owned */
    char *database;
    const struct ch_caps *caps; /* set by scratch_pool_start */
    bool ready;
    bool is_private;
    json_t *closed; /* its keys: the users' databases that this process has closed */
    struct starting starting;
    TAILQ_HEAD(entries, entry) entries; /* most recently used first */
    struct borrowers waiting;           /* first come, first served */
    struct borrowers answered;
    size_t n_entries, n_waiting;
    uint64_t name_token, name_number;
    uv_timer_t tick;   /* reaping, deadlines */
    uv_timer_t answer; /* runs answer_all on the next turn */
    unsigned handles_open;
    bool closing, deadline_passed;
    uint64_t close_deadline_ms;
    void (*on_closed)(void *arg);
    void *closed_arg;
    uint64_t created, dropped, loans;
    json_t *evicted; /* {shape: loan} of the entries that had to make room, oldest first */
    struct part_watcher *watcher;
};

/* Called after every step. Serves waiting borrowers, and frees a closing pool once it is idle. */
static void step_ended(struct scratch_pool *pool);
static void try_close(struct scratch_pool *pool);

/* ---- answers: on the next turn ---- */

static void answer_all(uv_timer_t *timer)
{
    struct scratch_pool *pool = timer->data;
    struct borrowers now = TAILQ_HEAD_INITIALIZER(now); /* callbacks may queue new answers */
    struct borrower *borrower;
    TAILQ_CONCAT(&now, &pool->answered, link);
    while ((borrower = TAILQ_FIRST(&now)) != NULL) {
        TAILQ_REMOVE(&now, borrower, link);
        borrower->done(borrower->arg, borrower->error.code, &borrower->error, borrower->scratch);
        view_graph_release(borrower->graph);
        error_clear(&borrower->error);
        free(borrower);
    }
    try_close(pool);
}

static void schedule(struct scratch_pool *pool, struct borrower *borrower)
{
    TAILQ_INSERT_TAIL(&pool->answered, borrower, link);
    if (!uv_is_active((uv_handle_t *)&pool->answer))
        uv_timer_start(&pool->answer, answer_all, 0, 0);
}

/* Takes the borrower off the queue, and schedules its callback. */
static void answer(struct scratch_pool *pool, struct borrower *borrower)
{
    TAILQ_REMOVE(&pool->waiting, borrower, link);
    pool->n_waiting--;
    schedule(pool, borrower);
}

static bool same_graph(const struct view_graph *a, const struct view_graph *b)
{
    return a == b || strcmp(a->shape, b->shape) == 0;
}

static bool fits(const struct entry *entry, const struct borrower *borrower)
{
    return entry->use == borrower->use && same_graph(entry->graph, borrower->graph);
}

/* Returns the first borrower that waits for such an entry, or NULL. */
static struct borrower *find_borrower(const struct entry *entry)
{
    struct borrower *borrower;
    TAILQ_FOREACH (borrower, &entry->pool->waiting, link)
        if (fits(entry, borrower))
            break;
    return borrower;
}

static void give_error(struct borrower *borrower, struct error *error)
{
    /* A table may have been created, but none of the borrower's rows were sent. */
    if (error->code == CHXA_E_CLICKHOUSE_UNKNOWN)
        error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(error));
    error_move(&borrower->error, error);
}

/* Fails the first borrower that waits for such an entry, if any. Clears *error. */
static void fail_borrower(const struct entry *entry, struct error *error)
{
    struct borrower *borrower = find_borrower(entry);
    assert(borrower == NULL || error->code);
    if (borrower) {
        give_error(borrower, error);
        answer(entry->pool, borrower);
    }
    error_clear(error);
}

/* Makes the borrowers that wait for such an entry wait for `now` instead. */
static void move_borrowers(const struct entry *entry, struct view_graph *now)
{
    struct borrower *borrower;
    while ((borrower = find_borrower(entry)) != NULL) {
        view_graph_release(borrower->graph);
        borrower->graph = view_graph_hold(now);
    }
}

/* ---- statements ---- */

/* ---- one table ---- */

static void entry_set_state(struct entry *entry, enum entry_state state)
{
    static const char *const names[] = {"creating", "idle", "lent", "retired", "dropping"};
    log_debug("scratch table", "name=%s from=%s to=%s", entry->name, names[entry->state],
              names[state]);
    entry->state = state;
    entry->since_ms = clock_monotonic_ms();
}

/* Frees the entry without dropping its tables. */
static void entry_free(struct entry *entry)
{
    struct scratch_pool *pool = entry->pool;
    assert(entry->request == NULL);
    TAILQ_REMOVE(&pool->entries, entry, link);
    pool->n_entries -= entry->home == NULL;
    for (size_t i = 0; i < entry->graph->n_tables + entry->graph->n_swaps; i++) {
        struct scratch *table = &entry->tables[i];
        free(table->database);
        free(table->name);
        free(table->funnel.table);
        free(table->funnel.view);
        mem_free_texts(table->paths, table->n_paths);
        free(table->last.name);
        json_decref(table->holds);
        json_decref(table->ids);
        part_watch_remove(table->watch);
    }
    free(entry->tables);
    view_graph_release(entry->graph);
    free(entry->name);
    free(entry->home);
    free(entry->user);
    inbox_columns_clear(&entry->listed);
    free(entry->query_id);
    free(entry);
}

/* ---- dropping ---- */

static void retire_again(struct entry *entry)
{
    entry_set_state(entry, ENTRY_RETIRED);
    entry->retry_at_ms = clock_monotonic_ms() + entry->retry_ms;
    entry->retry_ms = entry->retry_ms * 2 > RETRY_MS_MAX ? RETRY_MS_MAX : entry->retry_ms * 2;
}

static void drop_statement(struct entry *entry);

static bool has_own_policies(const struct entry *entry)
{
    return entry->pool->is_private && entry->graph->n_views;
}

/* Describes the policies of a mirror's databases. The caller frees *ret_names, its list of them. */
static struct privacy privacy_of(const struct entry *entry, char ***ret_names)
{
    const struct scratch_pool *pool = entry->pool;
    size_t n = mirror_databases(entry->graph);
    *ret_names = mem_array(n, sizeof **ret_names);
    for (size_t i = 0; i < n; i++)
        (*ret_names)[i] = mirror_database(entry->graph, pool->database, entry->name, i);
    return (struct privacy){*ret_names, n, ch_client_user(pool->client), NULL, pool->config.node};
}

/* Returns how many DROPs remove its tables: those of a mirror's databases, and then that of an inbox. */
static size_t places_of(const struct entry *entry)
{
    return mirror_databases(entry->graph) + (entry->home && entry->graph->n_views);
}

/* Returns the name of what must be dropped before the entry's table, or NULL. A mirror's funnel goes
 * with its database. */
static char **funnel_to_drop(struct entry *entry)
{
    struct funnel *funnel = &entry->tables[0].funnel;
    if (entry->graph->n_views || funnel->table == nullptr)
        return nullptr;
    return funnel->view ? &funnel->view : &funnel->table;
}

static void dropped(void *arg, const struct ch_answer *answer)
{
    struct entry *entry = arg;
    struct scratch_pool *pool = entry->pool;
    entry->request = NULL;
    bool gone = answer->code == 0 || answer->ch_code == CH_UNKNOWN_TABLE ||
                answer->ch_code == CH_UNKNOWN_DATABASE;
    size_t n_places = places_of(entry);
    if (gone && funnel_to_drop(entry)) {
        mem_replace(funnel_to_drop(entry), nullptr);
        drop_statement(entry);
        return;
    }
    if (entry->may_be_unmoved && (gone || answer->ch_code == CH_ACCESS_DENIED)) {
        entry->may_be_unmoved = false;
        drop_statement(entry);
        return;
    }
    /* A policy that we may not drop must not keep its entry's place in the pool. */
    gone = gone || (entry->n_dropped == n_places && answer->ch_code == CH_ACCESS_DENIED);
    if (gone && ++entry->n_dropped < n_places + has_own_policies(entry)) {
        drop_statement(entry);
        return;
    }
    if (gone) {
        pool->dropped++;
        entry_free(entry);
    } else {
        log_debug("scratch table not dropped", "name=%s error=\"%s\"", entry->name,
                  error_message(answer->error));
        retire_again(entry);
    }
    step_ended(pool);
}

static void drop_policies(struct entry *entry)
{
    char **names;
    struct buf sql = {0};
    const struct privacy privacy = privacy_of(entry, &names);
    privacy_put_drop(&privacy, &sql);
    entry->request = ch_run(entry->pool->client, NULL, dropped, entry, "%b", &sql);
    mem_free_texts(names, privacy.n_databases);
}

static void drop_statement(struct entry *entry)
{
    struct scratch_pool *pool = entry->pool;
    if (entry->n_dropped == places_of(entry)) {
        drop_policies(entry);
    } else if (entry->graph->n_views && entry->n_dropped < mirror_databases(entry->graph)) {
        char *database =
            mirror_database(entry->graph, pool->database, entry->name, entry->n_dropped);
        entry->request = ch_run(pool->client, &pool->caps->drop_params, dropped, entry,
                                "DROP DATABASE IF EXISTS %i", database);
        free(database);
    } else {
        const char *home = entry->home && !entry->may_be_unmoved ? entry->home : pool->database;
        const char *name = funnel_to_drop(entry) ? *funnel_to_drop(entry) : entry->name;
        entry->request = ch_run(pool->client, &pool->caps->drop_params, dropped, entry,
                                "DROP TABLE IF EXISTS %t", home, name);
    }
}

static void entry_drop(struct entry *entry)
{
    entry_set_state(entry, ENTRY_DROPPING);
    entry->n_dropped = 0;
    drop_statement(entry);
}

static void processes_seen(void *arg, const struct ch_answer *answer)
{
    struct entry *entry = arg;
    struct scratch_pool *pool = entry->pool;
    entry->request = NULL;
    if (answer->code == 0 && ch_number(answer->rows, 0, 0) == 0 && !pool->deadline_passed) {
        mem_replace(&entry->query_id, NULL);
        entry_drop(entry);
        return;
    }
    retire_again(entry);
    step_ended(pool);
}

/* Drops a retired entry, unless its query is still running. */
static void entry_reap(struct entry *entry)
{
    assert(entry->state == ENTRY_RETIRED && entry->request == NULL);
    if (entry->query_id == NULL)
        entry_drop(entry);
    else
        entry->request =
            ch_select(entry->pool->client, CH_ROW("n"), processes_seen, entry,
                      "SELECT count() FROM system.processes WHERE query_id = %q", entry->query_id);
}

/* The entry is never lent again. It is dropped once query_id, if given, has ended. */
static void entry_retire(struct entry *entry, const char *query_id)
{
    mem_replace(&entry->query_id, query_id && *query_id ? query_id : NULL);
    entry->retry_at_ms = clock_monotonic_ms();
    entry->retry_ms = RETRY_MS_MIN;
    entry_set_state(entry, ENTRY_RETIRED);
    /* A closing pool abandons the tables that it cannot drop in time. */
    if (!entry->pool->deadline_passed && (entry->query_id == NULL || entry->pool->closing))
        entry_reap(entry);
}

/* ---- creating ---- */

/* Removes what mirror_make has left, after it ended with this code. */
static void entry_discard(struct entry *entry, int code)
{
    bool known = chxa_error_outcome_known(code) && code != CHXA_E_CANCELLED;
    if (entry->query_id)
        entry_retire(entry, known ? NULL : entry->query_id);
    else /* nothing was made */
        entry_free(entry);
}

static void entry_made(void *arg, int code, struct error *error, struct view_graph *now)
{
    struct entry *entry = arg;
    struct scratch_pool *pool = entry->pool;
    if (now)
        move_borrowers(entry, now);
    if (code || now || pool->closing) {
        fail_borrower(entry, error);
        entry_discard(entry, code);
    } else {
        pool->created++;
        entry_set_state(entry, ENTRY_IDLE);
    }
    step_ended(pool);
}

static struct entry *entry_new(struct scratch_pool *pool, struct view_graph *graph,
                               enum scratch_use use)
{
    struct entry *entry = mem_alloc(sizeof *entry);
    entry->pool = pool;
    entry->use = use;
    entry->graph = view_graph_hold(graph);
    entry->tables = mem_array(graph->n_tables + graph->n_swaps, sizeof *entry->tables);
    entry->name = scratch_pool_name(pool);
    entry->since_ms = clock_monotonic_ms();
    entry->retry_ms = RETRY_MS_MIN;
    TAILQ_INSERT_TAIL(&pool->entries, entry, link);
    return entry;
}

static void entry_make(struct entry *entry, mirror_cb *done)
{
    struct scratch_pool *pool = entry->pool;
    char **names;
    const struct privacy privacy = privacy_of(entry, &names);
    const struct privacy of_home = {&entry->home, 1, privacy.account, entry->user, NULL};
    bool has_open_home =
        pool->is_private && entry->home && json_object_get(pool->closed, entry->home) == NULL;
    const struct mirror_params params = {
        .privacy = has_own_policies(entry) ? &privacy : NULL,
        .home_privacy = has_open_home ? &of_home : NULL,
        .client = pool->client,
        .tables = pool->config.tables,
        .caps = pool->caps,
        .graph = entry->graph,
        .use = entry->use,
        .database = pool->database,
        .home = entry->home,
        .listed = entry->listed.n ? &entry->listed : NULL,
        .is_trial = entry->listed.is_trial,
        .name = entry->name,
        .fsync = pool->config.fsync,
        .running = &entry->request,
        .query_id = &entry->query_id,
    };
    mirror_make(&params, entry->tables, done, entry);
    mem_free_texts(names, privacy.n_databases);
}

/* Starts creating a table, which then becomes ENTRY_IDLE. */
static struct entry *entry_create(struct scratch_pool *pool, struct view_graph *graph,
                                  enum scratch_use use)
{
    struct entry *entry = entry_new(pool, graph, use);
    const json_t *loan = json_object_get(pool->evicted, graph->shape);
    entry->loan = loan ? (uint64_t)json_integer_value(loan) : pool->loans;
    json_object_del(pool->evicted, graph->shape);
    pool->n_entries++;
    entry_make(entry, entry_made);
    return entry;
}

static void entry_lend(struct entry *entry, struct borrower *borrower)
{
    assert(entry->use == borrower->use && entry->tables[0].ids == NULL);
    entry_set_state(entry, ENTRY_LENT);
    entry->was_used = true;
    uint64_t interval = ++entry->pool->loans - entry->loan;
    entry->interval = interval > entry->interval ? interval : entry->interval;
    entry->loan = entry->pool->loans;
    view_graph_replace(&entry->graph, borrower->graph); /* it may name a newer table's folder */
    for (size_t i = 0; i < entry->graph->n_tables; i++)
        entry->tables[i].schema = entry->graph->tables[i].schema;
    borrower->scratch = entry->tables;
}

/* ---- inboxes ---- */

static mirror_cb inbox_made;

static void inbox_create(struct scratch_pool *pool, const char *user, struct borrower *owner)
{
    struct entry *entry = entry_new(pool, owner->graph, owner->use);
    inbox_columns_copy(owner->listed, &entry->listed);
    if (entry->listed.is_trial) {
        char *name = mem_printf(DRY_RUN_PREFIX "%s", entry->name);
        free(entry->name);
        entry->name = name;
    }
    entry->home = inbox_database(pool->database, user);
    entry->user = mem_strdup(user);
    entry->owner = owner;
    entry_make(entry, inbox_made);
}

static void inbox_made(void *arg, int code, struct error *error, struct view_graph *now)
{
    struct entry *entry = arg;
    struct scratch_pool *pool = entry->pool;
    struct borrower *owner = entry->owner;
    entry->owner = NULL;
    if (code == 0 && pool->closing)
        code = error_set(error, CHXA_E_CANCELLED, "the node is stopping");
    entry->may_be_unmoved = (code || now) && entry->graph->n_views == 0;
    if (code) {
        give_error(owner, error);
        schedule(pool, owner);
        entry_discard(entry, code);
    } else if (now && entry->graph->n_views) { /* it may be unable to feed the new ones */
        error_set(&owner->error, CHXA_E_SCHEMA_CHANGED, "a table or a view was altered meanwhile");
        schedule(pool, owner);
        entry_discard(entry, 0);
    } else if (now) {
        view_graph_replace(&owner->graph, now);
        inbox_create(pool, entry->user, owner);
        entry_discard(entry, 0);
    } else {
        pool->created++;
        json_object_set_new_nocheck(pool->closed, entry->home, json_true());
        entry_lend(entry, owner);
        schedule(pool, owner);
    }
    step_ended(pool);
}

static void inbox_lend(struct scratch_pool *pool, const char *user, struct borrower *borrower)
{
    struct entry *entry;
    TAILQ_FOREACH (entry, &pool->entries, link)
        if (entry->state == ENTRY_IDLE && entry->home && strcmp(entry->user, user) == 0 &&
            fits(entry, borrower) && inbox_columns_equal(&entry->listed, borrower->listed))
            break;
    if (entry) {
        entry_lend(entry, borrower);
        schedule(pool, borrower);
    } else {
        inbox_create(pool, user, borrower);
    }
}

/* Keeps the most recently used ones. */
static void drop_surplus_inboxes(struct scratch_pool *pool)
{
    struct entry *entry;
    size_t n = 0;
    TAILQ_FOREACH (entry, &pool->entries, link)
        if (entry->state == ENTRY_IDLE && entry->home && ++n > pool->config.tables_max)
            entry_drop(entry);
}

/* ---- lending ---- */

static bool has_more_parts(const struct entry *entry, size_t n)
{
    for (size_t i = 0; i < entry->graph->n_tables; i++)
        if (entry->tables[i].n_parts > n)
            return true;
    return false;
}

/* Creates the replacement of a table that will be dropped, so that no write has to wait. */
static void make_successor(struct scratch_pool *pool, struct entry *entry)
{
    if (!entry->has_successor && !entry->tables[0].binds && !pool->closing &&
        pool->n_entries < pool->config.tables_max) {
        entry->has_successor = true;
        struct entry *successor = entry_create(pool, entry->graph, entry->use);
        successor->loan = entry->loan;
        successor->interval = entry->interval;
    }
}

/* Lends the most recently used table first, so that surplus tables expire. */
static void lend(struct scratch_pool *pool)
{
    struct entry *entry;
    TAILQ_FOREACH (entry, &pool->entries, link) {
        struct borrower *borrower =
            entry->state == ENTRY_IDLE && !entry->home ? find_borrower(entry) : NULL;
        if (borrower == NULL)
            continue;
        entry_lend(entry, borrower);
        if (has_more_parts(entry, pool->config.parts_max * 3 / 4))
            make_successor(pool, entry);
        answer(pool, borrower);
    }
}

/* Drops the idle table whose next loan is furthest away, or longest overdue. The least recently used
 * one would not do: a job that writes its tables in turn needs that one next. False: none is idle. */
static bool evict(struct scratch_pool *pool)
{
    struct entry *entry, *chosen = NULL;
    uint64_t furthest = 0;
    TAILQ_FOREACH (entry, &pool->entries, link) {
        uint64_t due = entry->loan + entry->interval;
        uint64_t distance = due > pool->loans ? due - pool->loans : pool->loans - due;
        if (entry->state == ENTRY_IDLE && !entry->promised && distance >= furthest) {
            chosen = entry;
            furthest = distance;
        }
    }
    if (chosen == NULL)
        return false;
    if (json_object_size(pool->evicted) == EVICTED_MAX)
        json_object_del(pool->evicted, json_object_iter_key(json_object_iter(pool->evicted)));
    json_object_set_new(pool->evicted, chosen->graph->shape,
                        json_integer((json_int_t)chosen->loan));
    entry_drop(chosen);
    chosen->promised = true;
    return true;
}

/* True if a borrower had better wait than get a new copy, which costs as much as several small
 * writes. A long loan does not count, so nobody waits for a stalled upload. Loans share
 * ClickHouse's processors, so more of them may last longer: else each new copy would call for more. */
static bool has_enough(const struct scratch_pool *pool, const struct borrower *borrower)
{
    const struct entry *entry;
    uint64_t now = clock_monotonic_ms();
    size_t n = 0, n_lent = 0;
    TAILQ_FOREACH (entry, &pool->entries, link)
        n_lent += entry->state == ENTRY_LENT && entry->home == NULL && fits(entry, borrower);
    uint64_t short_ms =
        n_lent > ENOUGH_COPIES ? SHORT_LOAN_MS * n_lent / ENOUGH_COPIES : SHORT_LOAN_MS;
    TAILQ_FOREACH (entry, &pool->entries, link) {
        bool is_free_soon = entry->state == ENTRY_CREATING || entry->state == ENTRY_IDLE ||
                            (entry->state == ENTRY_LENT && now - entry->since_ms < short_ms);
        n += is_free_soon && entry->home == NULL && fits(entry, borrower);
    }
    return n >= ENOUGH_COPIES;
}

/* Creates tables for the first n borrowers. If the pool is full, it makes room. */
static void grow(struct scratch_pool *pool, size_t n)
{
    struct borrower *borrower;
    struct entry *entry;
    json_t *enough = mem_made(json_object()); /* {shape: the use that gets no more copies} */
    size_t leaving = 0;
    TAILQ_FOREACH (entry, &pool->entries, link) {
        entry->promised =
            entry->home || (entry->state != ENTRY_IDLE && entry->state != ENTRY_CREATING);
        leaving += entry->state == ENTRY_DROPPING && entry->home == NULL;
    }
    TAILQ_FOREACH (borrower, &pool->waiting, link) {
        if (n-- == 0)
            break;
        const json_t *sated = json_object_get(enough, borrower->graph->shape);
        if (sated && json_integer_value(sated) == borrower->use)
            continue;
        TAILQ_FOREACH (entry, &pool->entries, link)
            if (!entry->promised && fits(entry, borrower))
                break;
        if (entry == NULL && has_enough(pool, borrower)) {
            json_object_set_new(enough, borrower->graph->shape, json_integer(borrower->use));
            continue;
        }
        if (entry == NULL && pool->n_entries < pool->config.tables_max)
            entry = entry_create(pool, borrower->graph, borrower->use);
        if (entry) {
            entry->promised = true;
            continue;
        }
        if (leaving) {
            leaving--;
            continue;
        }
        if (!evict(pool))
            break;
    }
    json_decref(enough);
}

static void step_ended(struct scratch_pool *pool)
{
    if (!pool->closing && pool->n_waiting) {
        /* Serve the oldest borrower first, so that a busy target cannot monopolize the pool. */
        grow(pool, 1);
        lend(pool);
        grow(pool, SIZE_MAX);
    }
    try_close(pool);
}

/* Its error is set if the pool cannot serve it. */
static struct borrower *borrower_new(struct scratch_pool *pool, struct view_graph *graph,
                                     enum scratch_use use, scratch_cb *done, void *arg)
{
    struct borrower *borrower = mem_alloc(sizeof *borrower);
    *borrower = (struct borrower){.graph = view_graph_hold(graph),
                                  .use = use,
                                  .done = done,
                                  .arg = arg,
                                  .deadline_ms = clock_monotonic_ms() + pool->config.timeout_ms};
    if (pool->closing)
        error_set(&borrower->error, CHXA_E_CANCELLED, "the node is stopping");
    else if (!pool->ready)
        error_set(&borrower->error, CHXA_E_NOT_READY,
                  "the scratch tables are not ready yet: try again");
    else if (pool->n_waiting >= BORROWERS_MAX)
        error_set(&borrower->error, CHXA_E_BUSY,
                  "too many writes wait for a scratch table (scratch_tables_max): try again");
    return borrower;
}

void scratch_acquire_inbox(struct scratch_pool *pool, struct view_graph *graph, const char *user,
                           const struct inbox_columns *listed, enum scratch_use use,
                           scratch_cb *done, void *arg)
{
    struct borrower *borrower = borrower_new(pool, graph, use, done, arg);
    assert(graph->n_views == 0 || listed->n == 0);
    borrower->listed = listed;
    if (borrower->error.code)
        schedule(pool, borrower);
    else
        inbox_lend(pool, user, borrower);
}

void scratch_acquire(struct scratch_pool *pool, struct view_graph *graph, enum scratch_use use,
                     scratch_cb *done, void *arg)
{
    struct borrower *borrower = borrower_new(pool, graph, use, done, arg);
    TAILQ_INSERT_TAIL(&pool->waiting, borrower, link);
    pool->n_waiting++;
    if (borrower->error.code)
        answer(pool, borrower);
    else
        step_ended(pool);
}

int scratch_tampered(const struct scratch *scratch, const char *did, struct error *error)
{
    return error_set(error, CHXA_E_IO_FAILED,
                     "another program %s the scratch table %s.%s; none of the rows were kept: try "
                     "again",
                     did, scratch->database, scratch->name);
}

/* Sets scratch->ids to those that are live in its log. */
static int read_ids(struct scratch *scratch, struct error *error)
{
    json_t *live = mem_made(json_object()), *part;
    const char *id;
    int code = table_ids_read(scratch->paths, scratch->n_paths, UINT64_MAX, live, error);
    json_decref(scratch->ids);
    scratch->ids = code || json_object_size(live) ? mem_made(json_object()) : nullptr;
    json_object_foreach (live, id, part) {
        const char *name = json_string_value(part);
        if (json_object_get(scratch->ids, name) == nullptr)
            json_object_set_new(scratch->ids, name, json_array());
        json_array_append_new(json_object_get(scratch->ids, name), json_string(id));
    }
    json_decref(live);
    return code;
}

/* Lists the parts that have ids. Block numbers would not do: a TRUNCATE leaves some folders for a while, and
 * a restart after it begins the numbers anew. */
static int list_by_ids(struct scratch *scratch, struct part_list *parts, struct error *error)
{
    size_t n = 0;
    bool lacks_id = false;
    if (read_ids(scratch, error) || part_list_read(&(struct part_entry){}, scratch->paths,
                                                   scratch->n_paths, false, parts, error))
        return error->code;
    for (struct part_entry *part = parts->entries; part < parts->entries + parts->n_entries;
         part++) {
        if (json_object_get(scratch->ids, part->name)) {
            parts->entries[n++] = *part;
        } else {
            lacks_id |= part->max_block > scratch->last.max_block;
            free(part->name);
        }
    }
    parts->n_entries = n;
    if (lacks_id || n != json_object_size(scratch->ids))
        return scratch_tampered(scratch, "added or removed parts of", error);
    return 0;
}

int scratch_list(struct scratch *scratch, struct part_list *ret_parts, struct error *error)
{
    struct part_list parts = {0};
    int code = scratch->keeps_ids ? list_by_ids(scratch, &parts, error)
                                  : part_list_read(&scratch->last, scratch->paths, scratch->n_paths,
                                                   scratch->old_syntax, &parts, error);
    if (code == 0 && part_list_is_merged(&parts))
        code = scratch_tampered(scratch, "merged parts of", error);
    if (code == 0 && parts.n_entries && part_watch_is_foreign(scratch->watch, &parts))
        code = scratch_tampered(scratch, "added parts to", error);
    /* If the last part is gone, ClickHouse may have restarted its block numbers. */
    if (code == 0 && scratch->last.name && !scratch->keeps_ids &&
        !part_remains(&scratch->last, scratch->paths, scratch->n_paths))
        code = scratch_tampered(scratch, "emptied", error);
    if (code) {
        part_list_clear(&parts);
        return code;
    }
    if (parts.n_entries) {
        free(scratch->last.name);
        scratch->last = parts.entries[parts.n_entries - 1];
        scratch->last.name = mem_strdup(scratch->last.name);
    }
    scratch->n_parts += parts.n_entries;
    *ret_parts = parts;
    return 0;
}

bool scratch_is_untouched(const struct scratch_pool *pool, struct scratch *scratch)
{
    struct part_list parts = {0};
    struct error ignored = {0};
    if (scratch->watch == NULL)
        scratch->watch = part_watch_add(pool->watcher, scratch->paths, scratch->n_paths);
    bool is_untouched = (!scratch->keeps_ids && part_watch_is_quiet(scratch->watch)) ||
                        (scratch_list(scratch, &parts, &ignored) == 0 && parts.n_entries == 0);
    part_list_clear(&parts);
    error_clear(&ignored);
    return is_untouched;
}

static struct entry *entry_lent(const struct scratch_pool *pool, const struct scratch *scratch)
{
    struct entry *entry = TAILQ_FIRST(&pool->entries);
    while (entry && entry->tables != scratch)
        entry = TAILQ_NEXT(entry, link);
    assert(entry && entry->state == ENTRY_LENT);
    return entry;
}

static void truncated(void *arg, const struct ch_answer *answer)
{
    struct entry *entry = arg;
    entry->request = nullptr;
    if (answer->code == 0) {
        json_decref(entry->tables->ids);
        entry->tables->ids = nullptr;
    } else {
        log_debug("scratch table not emptied", "name=%s error=\"%s\"", entry->name,
                  error_message(answer->error));
    }
    entry->emptied(entry->arg);
}

void scratch_empty(struct scratch_pool *pool, struct scratch *scratch, void (*done)(void *arg),
                   void *arg)
{
    struct entry *entry = entry_lent(pool, scratch);
    assert(scratch->ids && entry->request == nullptr);
    entry->emptied = done;
    entry->arg = arg;
    entry->request = ch_run(pool->client, &pool->caps->drop_params, truncated, entry,
                            "TRUNCATE TABLE %t", scratch->database, scratch->name);
}

void scratch_release(struct scratch_pool *pool, struct scratch *scratch)
{
    struct entry *entry = entry_lent(pool, scratch);
    if (pool->closing || scratch->ids || has_more_parts(entry, pool->config.parts_max)) {
        entry_retire(entry, NULL);
    } else {
        entry_set_state(entry, ENTRY_IDLE);
        TAILQ_REMOVE(&pool->entries, entry, link);
        TAILQ_INSERT_HEAD(&pool->entries, entry, link);
        if (entry->home)
            drop_surplus_inboxes(pool);
    }
    step_ended(pool);
}

bool scratch_is_missing(const struct scratch *scratch, const struct ch_answer *answer)
{
    if (answer->ch_code != CH_UNKNOWN_TABLE && answer->ch_code != CH_UNKNOWN_DATABASE)
        return false;
    /* The missing table may be one that a SELECT reads. The message names it first. What follows
     * may name a scratch table that exists. */
    static const char *const after_name[] = {" in scope ", "Maybe you meant",
                                             "while pushing to view"};
    const char *text = error_message(answer->error), *end = text + strlen(text);
    for (size_t i = 0; i < sizeof after_name / sizeof *after_name; i++) {
        const char *found = strstr(text, after_name[i]);
        if (found != NULL && found < end)
            end = found;
    }
    size_t len = strlen(scratch->database);
    for (const char *at = text; (at = strstr(at, scratch->database)) != NULL; at += len)
        if (at < end && strchr(". `'", at[len]))
            return true;
    return false;
}

bool scratch_awaits(const struct scratch_pool *pool, const char *query_id)
{
    const struct entry *entry;
    TAILQ_FOREACH (entry, &pool->entries, link)
        if (entry->query_id && strcmp(entry->query_id, query_id) == 0)
            return true;
    return false;
}

void scratch_retire(struct scratch_pool *pool, struct scratch *scratch, const char *query_id)
{
    entry_retire(entry_lent(pool, scratch), query_id);
    step_ended(pool);
}

bool scratch_unbind(struct scratch_pool *pool, const struct ch_table *table, const void *asker)
{
    bool waits = false;
    struct entry *entry;
    TAILQ_FOREACH (entry, &pool->entries, link) {
        const struct ch_table *original = &entry->graph->tables[0];
        if (!entry->tables[0].binds || strcmp(original->table, table->table) != 0 ||
            strcmp(original->database, table->database) != 0)
            continue;
        if (entry->state == ENTRY_IDLE && !pool->deadline_passed) {
            entry->asker = asker;
            entry_drop(entry);
        }
        waits = waits || (entry->state == ENTRY_DROPPING && entry->asker == asker &&
                          clock_monotonic_ms() - entry->since_ms < UNBIND_MS);
    }
    return waits;
}

/* ---- time ---- */

static bool has_expired(const struct entry *entry, uint64_t now)
{
    uint64_t idle_ms = now - entry->since_ms;
    return idle_ms >= entry->pool->config.idle_ms ||
           (entry->tables[0].binds && idle_ms >= BOUND_IDLE_MS);
}

/* Lends the tables again, or retires them: the next write then makes a copy, and reports what is missing. */
static void grants_checked(void *arg, const struct ch_answer *answer)
{
    struct entry *checker = arg;
    struct scratch_pool *pool = checker->pool;
    struct entry *entry;
    checker->request = NULL;
    TAILQ_FOREACH (entry, &pool->entries, link) {
        if (entry->checker != checker)
            continue;
        entry->checker = NULL;
        if (ch_grants(answer) && !pool->closing) {
            entry_set_state(entry, ENTRY_IDLE);
            entry->since_ms -= PAUSE_MS;
        } else {
            entry_retire(entry, NULL);
        }
    }
    step_ended(pool);
}

/* Returns the entry that is checking the grants on the same originals, or NULL. */
static const struct entry *find_checker(const struct entry *entry)
{
    const struct entry *other;
    TAILQ_FOREACH (other, &entry->pool->entries, link)
        if (other->checker == other && same_graph(other->graph, entry->graph))
            break;
    return other;
}

/* Asks whether the account may still insert into the originals, which a commit needs. */
static void check_grants(struct entry *entry)
{
    struct buf grants = {0};
    entry->was_used = false;
    for (size_t i = 0; entry->pool->caps->asks_grants && i < entry->graph->n_tables; i++) {
        const struct ch_table *table = &entry->graph->tables[i];
        if (table->n_disks)
            sql_put(&grants, "%sINSERT ON %t", grants.len ? ", " : "", table->database,
                    table->table);
    }
    if (grants.len == 0)
        return;
    entry_set_state(entry, ENTRY_CREATING);
    entry->checker = find_checker(entry);
    if (entry->checker) {
        buf_clear(&grants);
        return;
    }
    entry->checker = entry;
    entry->request =
        ch_run(entry->pool->client, NULL, grants_checked, entry, "CHECK GRANT %b", &grants);
}

/* True if the copies may keep much disk space from being freed. A preview links a whole table, and
 * nobody has measured the parts of an outbox or of a refused INSERT. An inbox keeps only small writes. */
static bool is_bulky(const struct entry *entry)
{
    uint64_t bytes = 0;
    for (const struct scratch *table = entry->tables;
         table < entry->tables + entry->graph->n_tables; table++) {
        if (table->n_staged < table->n_parts && entry->home == NULL)
            return true;
        bytes += table->staged_bytes;
    }
    return bytes > BULKY_BYTES || entry->graph->n_swaps;
}

static void tend_idle(struct entry *entry, uint64_t now)
{
    uint64_t rows_ms = entry->pool->config.rows_idle_ms;
    if (rows_ms > PAUSE_MS && is_bulky(entry))
        rows_ms = PAUSE_MS;
    bool is_stale = rows_ms && now - entry->since_ms >= rows_ms;
    if (has_expired(entry, now) || (is_stale && entry->home)) {
        entry_drop(entry);
    } else if (is_stale && has_more_parts(entry, 0)) {
        make_successor(entry->pool, entry);
        entry_drop(entry);
    } else if (entry->was_used && now - entry->since_ms >= PAUSE_MS) {
        check_grants(entry);
    }
}

/* The queue is FIFO, so it is sorted by deadline. */
static void expire(struct scratch_pool *pool, uint64_t now)
{
    struct borrower *borrower;
    while ((borrower = TAILQ_FIRST(&pool->waiting)) != NULL && borrower->deadline_ms <= now) {
        if (pool->n_entries < pool->config.tables_max)
            error_set(&borrower->error, CHXA_E_BUSY,
                      "ClickHouse did not make a scratch table in time: try again");
        else
            error_set(&borrower->error, CHXA_E_BUSY,
                      "no scratch table became free in time; all %zu are in use "
                      "(scratch_tables_max): try again",
                      pool->n_entries);
        answer(pool, borrower);
    }
}

static void tick(uv_timer_t *timer)
{
    struct scratch_pool *pool = timer->data;
    struct entry *entry;
    uint64_t now = clock_monotonic_ms();
    bool cancels = pool->closing && !pool->deadline_passed && now >= pool->close_deadline_ms;
    pool->deadline_passed = pool->deadline_passed || cancels;
    TAILQ_FOREACH (entry, &pool->entries, link) {
        if (cancels && entry->request)
            ch_request_cancel(entry->request);
        if (pool->deadline_passed)
            continue;
        if (entry->state == ENTRY_RETIRED && entry->request == NULL && entry->retry_at_ms <= now)
            entry_reap(entry);
        else if (entry->state == ENTRY_IDLE)
            tend_idle(entry, now);
    }
    expire(pool, now);
    step_ended(pool); /* a loan may have become a long one */
}

/* ---- startup: create and close the database, drop leftovers ---- */

static void start_end(struct scratch_pool *pool, struct error *error)
{
    struct starting ended = pool->starting;
    pool->starting = (struct starting){0};
    pool->ready = pool->ready || error->code == 0;
    json_decref(ended.leftovers);
    ended.done(ended.arg, error->code, error);
    try_close(pool);
}

/* If the statement failed or the pool is closing, fails the startup and returns true. */
static bool start_failed(struct scratch_pool *pool, const struct ch_answer *answer)
{
    pool->starting.request = NULL;
    if (answer->code == 0 && pool->closing)
        error_set(answer->error, CHXA_E_CANCELLED, "the node is stopping");
    else if (answer->code == 0)
        return false;
    start_end(pool, answer->error);
    return true;
}

/* The same for a statement about policies. If ClickHouse refuses it for good, the startup goes on, and
 * the databases stay open. */
static bool policy_failed(struct scratch_pool *pool, const struct ch_answer *answer)
{
    if (answer->code != CHXA_E_CLICKHOUSE_REJECTED || ch_refusal_passes(answer->ch_code) ||
        ch_lacks_keeper(answer->ch_code))
        return start_failed(pool, answer);
    log_info(
        "cannot close the scratch databases with row policies, so writes check who can read them",
        "error=\"%s\"", error_message(answer->error));
    pool->is_private = false;
    return start_failed(pool, &(struct ch_answer){.error = &(struct error){0}});
}

static void orphans_dropped(void *arg, const struct ch_answer *answer)
{
    if (!policy_failed(arg, answer))
        start_end(arg, &(struct error){0});
}

/* Drops the policies that have lost their databases. One more name, which no mirror has, shows whether
 * the account's grants reach the mirrors. */
static void orphans_listed(void *arg, const struct ch_answer *answer)
{
    struct scratch_pool *pool = arg;
    if (answer->ch_code != CH_ACCESS_DENIED && start_failed(pool, answer))
        return;
    struct buf sql = {0};
    char **names = mem_array(ch_row_count(answer->rows) + 1, sizeof *names);
    size_t n = 0;
    names[n++] = mem_printf("%s_s_0", pool->database);
    for (size_t i = 0; i < ch_row_count(answer->rows); i++)
        if (mirror_owns(pool->database, ch_text(answer->rows, i, 0)))
            names[n++] = mem_strdup(ch_text(answer->rows, i, 0));
    privacy_put_drop(&(struct privacy){names, n, .node = pool->config.node}, &sql);
    pool->starting.request = ch_run(pool->client, NULL, orphans_dropped, pool, "%b", &sql);
    mem_free_texts(names, n);
}

static void leftover_dropped(void *arg, const struct ch_answer *answer);

static struct ch_params drop_params_at_once(const struct ch_caps *caps)
{
    struct ch_params params = {0};
    for (size_t i = 0; i < caps->drop_params.n; i++) {
        const struct ch_param *param = &caps->drop_params.items[i];
        ch_params_add(&params, param->name,
                      strstr(param->name, "synchronously") ? "0" : param->value);
    }
    return params;
}

struct ch_request *scratch_drop_in_use(struct ch_client *client, const struct ch_caps *caps,
                                       const char *database, const char *name, ch_answer_cb *done,
                                       void *arg)
{
    struct ch_params params = drop_params_at_once(caps);
    struct ch_request *request =
        ch_run(client, &params, done, arg, "DROP TABLE IF EXISTS %t", database, name);
    ch_params_clear(&params);
    return request;
}

/* True if one of the leftovers is an inbox that feeds this database of a mirror. */
static bool is_fed(const struct scratch_pool *pool, const char *database)
{
    const char *name = database + strlen(pool->database) + 1;
    for (size_t i = 0; i < ch_row_count(pool->starting.leftovers); i++) {
        const char *inbox = ch_text(pool->starting.leftovers, i, 1);
        if (*inbox && chxa_has_prefix(name, inbox) && strchr("_", name[strlen(inbox)]))
            return true;
    }
    return false;
}

static void drop_next_leftover(struct scratch_pool *pool)
{
    struct error none = {0};
    const json_t *rows = pool->starting.leftovers;
    while (pool->starting.at < ch_row_count(rows)) {
        const char *name = ch_text(rows, pool->starting.at, 0);
        const char *inbox = ch_text(rows, pool->starting.at++, 1);
        if (inbox_owns(pool->database, name) &&
            (scratch_owns(inbox) || audit_name_matches(inbox))) {
            pool->starting.request =
                scratch_drop_in_use(pool->client, pool->caps, name, inbox, leftover_dropped, pool);
            return;
        }
        bool is_table = scratch_owns(name);
        if (!is_table && !mirror_owns(pool->database, name))
            continue;
        struct ch_params at_once = drop_params_at_once(pool->caps);
        pool->starting.request =
            is_table
                ? ch_run(pool->client, &pool->caps->drop_params, leftover_dropped, pool,
                         "DROP TABLE IF EXISTS %t", pool->database, name)
                : ch_run(pool->client, is_fed(pool, name) ? &at_once : &pool->caps->drop_params,
                         leftover_dropped, pool, "DROP DATABASE IF EXISTS %i", name);
        ch_params_clear(&at_once);
        return;
    }
    if (!pool->is_private) {
        start_end(pool, &none);
        return;
    }
    struct buf sql = {0};
    privacy_put_orphans(pool->config.node, &sql);
    pool->starting.request =
        ch_select(pool->client, CH_ROWS("t"), orphans_listed, pool, "%b", &sql);
}

static void leftover_dropped(void *arg, const struct ch_answer *answer)
{
    struct scratch_pool *pool = arg;
    pool->starting.request = NULL;
    if (answer->code != CHXA_E_CLICKHOUSE_REJECTED) {
        if (start_failed(pool, answer))
            return;
        pool->dropped++;
    }
    drop_next_leftover(pool);
}

/* ClickHouse refuses if it finds only statements of other users. */
static void inserts_killed(void *arg, const struct ch_answer *answer)
{
    struct scratch_pool *pool = arg;
    pool->starting.request = NULL;
    if (answer->code == CHXA_E_CLICKHOUSE_REJECTED || !start_failed(pool, answer))
        drop_next_leftover(pool);
}

/* An INSERT … SELECT of an earlier process could run for hours, and delay its table's DROP. It may
 * have its client's query id. */
static void leftovers_listed(void *arg, const struct ch_answer *answer)
{
    struct scratch_pool *pool = arg;
    if (start_failed(pool, answer))
        return;
    pool->starting.leftovers = json_incref(answer->rows);
    if (ch_row_count(answer->rows) && pool->config.insert_ids)
        pool->starting.request =
            ch_run(pool->client, NULL, inserts_killed, pool,
                   "KILL QUERY WHERE position(query_id, %q) = 1 OR match(query, '(?i)INTO "
                   "+(TABLE +)?`%s(`[.]`|_)s_') ASYNC",
                   pool->config.insert_ids, pool->config.database);
    else
        drop_next_leftover(pool);
}

/* Sends the next statement that closes the database. After the last one, lists the leftovers. */
static void close_database(void *arg, const struct ch_answer *answer)
{
    struct scratch_pool *pool = arg;
    const struct privacy privacy = {&pool->database, 1, .account = ch_client_user(pool->client)};
    struct buf sql = {0};
    if (pool->starting.n_closing ? policy_failed(pool, answer) : start_failed(pool, answer))
        return;
    if (pool->is_private && privacy_put_close(&privacy, pool->starting.n_closing++, &sql))
        pool->starting.request = ch_run(pool->client, NULL, close_database, pool, "%b", &sql);
    else
        pool->starting.request = ch_select(
            pool->client, CH_ROWS("tt"), leftovers_listed, pool,
            "SELECT name AS a, '' AS b FROM system.tables WHERE database = %q AND "
            "match(name, '^(" DRY_RUN_PREFIX
            ")?s_') ORDER BY a DESC UNION ALL SELECT name, '' FROM system.databases "
            "WHERE position(name, '%s_s_') = 1 AND position(name, '%s" INBOX_INFIX "') != 1 "
            "UNION ALL SELECT database, name FROM system.tables "
            "WHERE position(database, '%s" INBOX_INFIX "') = 1",
            pool->database, pool->database, pool->database, pool->database);
}

/* A policy on the database would also empty the tables that users keep there. */
static void tables_listed(void *arg, const struct ch_answer *answer)
{
    struct scratch_pool *pool = arg;
    for (size_t i = 0; pool->is_private && i < ch_row_count(answer->rows); i++) {
        const char *name = ch_text(answer->rows, i, 0);
        pool->is_private = scratch_owns(name) || strcmp(name, pool->config.lasting) == 0;
        if (!pool->is_private)
            log_info("the scratch database has another table, so it stays open, and writes check "
                     "who can read it",
                     "database=%s table=\"%s\"", pool->database, name);
    }
    close_database(pool, answer);
}

static void database_created(void *arg, const struct ch_answer *answer)
{
    struct scratch_pool *pool = arg;
    if (answer->code || !pool->is_private)
        close_database(pool, answer);
    else if (!start_failed(pool, answer))
        pool->starting.request =
            ch_select(pool->client, CH_ROWS("t"), tables_listed, pool,
                      "SELECT name FROM system.tables WHERE database = %q", pool->database);
}

void scratch_pool_start(struct scratch_pool *pool, const struct ch_caps *caps,
                        scratch_done_cb *done, void *arg)
{
    assert(!pool->closing && pool->starting.done == NULL && TAILQ_EMPTY(&pool->entries));
    pool->caps = caps;
    pool->is_private = pool->config.node && !caps->lacks_access_control;
    pool->starting = (struct starting){.done = done, .arg = arg};
    pool->starting.request = ch_run(pool->client, NULL, database_created, pool,
                                    "CREATE DATABASE IF NOT EXISTS %i", pool->database);
}

/* ---- the pool ---- */

bool scratch_pool_is_private(const struct scratch_pool *pool)
{
    return pool->is_private;
}

int scratch_pool_new(uv_loop_t *loop, struct ch_client *client, const struct scratch_config *config,
                     struct scratch_pool **ret_pool)
{
    assert(config->tables_max > 0 && config->timeout_ms > 0);
    struct scratch_pool *pool = mem_alloc(sizeof *pool);
    pool->client = client;
    pool->config = *config;
    pool->database = mem_strdup(config->database);
    pool->config.database = pool->database;
    pool->watcher = part_watcher_new();
    pool->evicted = mem_made(json_object());
    pool->closed = mem_made(json_object());
    if (getrandom(&pool->name_token, sizeof pool->name_token, 0) != sizeof pool->name_token)
        abort();
    TAILQ_INIT(&pool->entries);
    TAILQ_INIT(&pool->waiting);
    TAILQ_INIT(&pool->answered);
    pool->tick.data = pool->answer.data = pool;
    uv_timer_init(loop, &pool->tick);
    uv_timer_init(loop, &pool->answer);
    pool->handles_open = 2;
    uv_timer_start(&pool->tick, tick, TICK_MS, TICK_MS);
    *ret_pool = pool;
    return 0;
}

static void handle_closed(uv_handle_t *handle)
{
    struct scratch_pool *pool = handle->data;
    if (--pool->handles_open > 0)
        return;
    void (*on_closed)(void *arg) = pool->on_closed;
    void *arg = pool->closed_arg;
    part_watcher_free(pool->watcher);
    json_decref(pool->evicted);
    json_decref(pool->closed);
    free(pool->database);
    free(pool);
    if (on_closed)
        on_closed(arg);
}

/* Frees the pool when it is closing and nothing is left to wait for. */
static void try_close(struct scratch_pool *pool)
{
    struct entry *entry;
    if (!pool->closing || pool->starting.done || !TAILQ_EMPTY(&pool->answered) ||
        uv_is_closing((uv_handle_t *)&pool->tick))
        return;
    TAILQ_FOREACH (entry, &pool->entries, link) {
        bool at_rest = entry->state == ENTRY_IDLE || entry->state == ENTRY_RETIRED;
        if (!at_rest || entry->request || !pool->deadline_passed)
            return;
    }
    while ((entry = TAILQ_FIRST(&pool->entries)) != NULL)
        entry_free(entry);
    uv_close((uv_handle_t *)&pool->tick, handle_closed);
    uv_close((uv_handle_t *)&pool->answer, handle_closed);
}

void scratch_pool_close(struct scratch_pool *pool, uint64_t deadline_ms,
                        void (*on_closed)(void *arg), void *arg)
{
    struct borrower *borrower;
    struct entry *entry;
    assert(!pool->closing);
    pool->closing = true;
    pool->close_deadline_ms = clock_monotonic_ms() + deadline_ms;
    pool->on_closed = on_closed;
    pool->closed_arg = arg;
    while ((borrower = TAILQ_FIRST(&pool->waiting)) != NULL) {
        error_set(&borrower->error, CHXA_E_CANCELLED, "the node is stopping");
        answer(pool, borrower);
    }
    if (pool->starting.request)
        ch_request_cancel(pool->starting.request);
    TAILQ_FOREACH (entry, &pool->entries, link) {
        if (entry->state == ENTRY_IDLE)
            entry_drop(entry);
        else if (entry->state == ENTRY_RETIRED && entry->request == NULL)
            entry_reap(entry);
    }
    try_close(pool);
}

void scratch_pool_stats(const struct scratch_pool *pool, struct scratch_stats *ret_stats)
{
    const struct entry *entry;
    struct scratch_stats stats = {
        .waiting = pool->n_waiting, .created = pool->created, .dropped = pool->dropped};
    TAILQ_FOREACH (entry, &pool->entries, link) {
        stats.idle += entry->state == ENTRY_IDLE;
        stats.lent += entry->state == ENTRY_LENT;
        stats.retired += entry->state == ENTRY_RETIRED || entry->state == ENTRY_DROPPING;
        stats.creating += entry->state == ENTRY_CREATING;
    }
    *ret_stats = stats;
}

bool scratch_pool_made(const struct scratch_pool *pool, const char *name)
{
    char *prefix = mem_printf("s_%" PRIx64 "_", pool->name_token);
    bool ours = strncmp(name, prefix, strlen(prefix)) == 0;
    free(prefix);
    return ours;
}

char *scratch_pool_name(struct scratch_pool *pool)
{
    return mem_printf("s_%" PRIx64 "_%" PRIu64, pool->name_token, ++pool->name_number);
}
