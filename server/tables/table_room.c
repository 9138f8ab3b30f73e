/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_room.h.
 */
#include "tables/table_room.h"

#include "base/clock.h"
#include "base/fault.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_shared.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "staging/arrivals/arrivals.h"

#include <stdlib.h>
#include <string.h>

/* How long the server's settings serve to skip a query. Each query reads them again. */
#define SETTINGS_KEPT_MS 60000u
/* Other writers are not expected to add ROOM_MIN parts within ROOM_KEPT_MS. */
#define ROOM_KEPT_MS 1000u
#define ROOM_MIN     50u
#define ROOMS        4096u

/* The settings, and then what the table has. 0: the server lacks the setting, or it is off. */
enum figure {
    DELAY,
    THROW,
    TOTAL,
    INACTIVE_DELAY,
    INACTIVE_THROW,
    LARGE_BYTES,
    DELAY_MAX_S,
    SETTINGS,
    PARTS = SETTINGS,
    FULLEST, /* active parts in the fullest partition */
    FULLEST_BYTES,
    INACTIVE, /* the most inactive parts in a partition */
    FIGURES
};

static const char *const names[FIGURES] = {
    [DELAY] = "parts_to_delay_insert",
    [THROW] = "parts_to_throw_insert",
    [TOTAL] = "max_parts_in_total",
    [INACTIVE_DELAY] = "inactive_parts_to_delay_insert",
    [INACTIVE_THROW] = "inactive_parts_to_throw_insert",
    [LARGE_BYTES] = "max_avg_part_size_for_too_many_parts",
    [DELAY_MAX_S] = "max_delay_to_insert",
    [PARTS] = "parts",
    [FULLEST] = "fullest",
    [FULLEST_BYTES] = "bytes",
    [INACTIVE] = "inactive",
};

struct figures {
    uint64_t of[FIGURES];
};

struct room {
    char *shape; /* of the table */
    uint64_t answered_ms;
    uint64_t parts;           /* that we may still add within ROOM_KEPT_MS */
    struct arrivals arrivals; /* before the query */
    uint64_t arrivals_max;    /* with fewer new ones, no limit applies */
};

struct table_rooms {
    struct {
        struct figures settings;
        uint64_t until_ms;
    } server[2];              /* for plain and for replicated tables */
    struct room rooms[ROOMS]; /* by the hash of the shape; a collision costs a query */
};

struct table_rooms *table_rooms_new(void)
{
    return mem_alloc(sizeof(struct table_rooms));
}

/* ---- the rules ---- */

static void apply_own_settings(const struct ch_table *table, struct figures *figures)
{
    for (size_t i = 0; i < SETTINGS; i++)
        table_engine_number(table->engine_plain, names[i], &figures->of[i]);
}

/* Each count with the limits that apply to it; a delay comes with the limit that ends it. */
static const struct rule {
    enum figure count, delay, refusal;
    const char *what;
} rules[] = {
    {PARTS, TOTAL, TOTAL, "active parts"},
    {FULLEST, DELAY, THROW, "active parts in a partition"},
    {INACTIVE, INACTIVE_DELAY, INACTIVE_THROW, "inactive parts in a partition"},
};

#define N_RULES (sizeof rules / sizeof rules[0])

/* Returns how many parts may be added before any limit applies. */
static uint64_t room_left(const uint64_t *of)
{
    uint64_t room = UINT64_MAX;
    for (size_t i = 0; i < N_RULES * 2; i++) {
        const struct rule *rule = &rules[i / 2];
        uint64_t limit = of[i % 2 ? rule->delay : rule->refusal], count = of[rule->count];
        uint64_t left = limit > count ? limit - count : 0;
        if (limit && left < room)
            room = left;
    }
    return room;
}

/* Fails with BUSY if an INSERT would be refused, or else raises *delay_ms to its delay. The delay
 * grows evenly from the first limit to the second, as in ClickHouse since 23.1. */
static int judge(const struct ch_table *table, const uint64_t *of, uint64_t *delay_ms,
                 struct error *error)
{
    bool large =
        of[LARGE_BYTES] && of[FULLEST] && of[FULLEST_BYTES] / of[FULLEST] > of[LARGE_BYTES];
    for (const struct rule *rule = rules; rule < rules + N_RULES; rule++) {
        uint64_t count = of[rule->count], delay = of[rule->delay], refusal = of[rule->refusal];
        if (rule->count == FULLEST && large)
            continue;
        if (refusal && count >= refusal)
            return error_set(
                error, CHXA_E_BUSY,
                "%s.%s has too many parts: %llu %s, and %s is %llu. Its merges are "
                "behind: try again. Only the table's limit counts, not a setting of the "
                "INSERT: raise it with ALTER TABLE … MODIFY SETTING",
                table->database, table->table, (unsigned long long)count, rule->what,
                names[rule->refusal], (unsigned long long)refusal);
        if (delay == 0 || count < delay)
            continue;
        uint64_t ms = of[DELAY_MAX_S] * 1000;
        ms = refusal ? ms * (count - delay + 1) / (refusal - delay) : ms;
        *delay_ms = ms > *delay_ms ? ms : *delay_ms;
    }
    return 0;
}

/* ---- the query ---- */

struct asking {
    struct table_rooms *rooms;
    struct ch_client *client;
    const struct ch_caps *caps;
    const struct ch_table *table;
    size_t n_parts;
    uv_work_t work;
    struct arrivals arrivals;
    char *fault_step;
    table_room_cb *done;
    void *arg;
};

static struct room *room_of(struct table_rooms *rooms, const struct ch_table *table)
{
    const char digits[] = {table->shape[0], table->shape[1], table->shape[2], '\0'};
    return &rooms->rooms[strtoul(digits, NULL, 16) % ROOMS];
}

/* Returns the figures in the answer. Each row is a name and a number. */
static struct figures figures_read(const json_t *rows)
{
    struct figures figures = {0};
    for (size_t row = 0; row < ch_row_count(rows); row++)
        for (size_t i = 0; i < FIGURES; i++)
            if (strcmp(ch_text(rows, row, 0), names[i]) == 0)
                figures.of[i] = ch_number(rows, row, 1);
    return figures;
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct asking *asking = arg;
    const struct ch_table *table = asking->table;
    uint64_t now_ms = clock_monotonic_ms(), delay_ms = 0;
    int code = answer->code;
    if (code == 0) {
        struct figures figures = figures_read(answer->rows);
        asking->rooms->server[table->replicated].settings = figures;
        asking->rooms->server[table->replicated].until_ms = now_ms + SETTINGS_KEPT_MS;
        apply_own_settings(table, &figures);
        struct room *room = room_of(asking->rooms, table);
        uint64_t left = room_left(figures.of);
        mem_replace(&room->shape, table->shape);
        room->parts = left > asking->n_parts ? left - asking->n_parts : 0;
        room->answered_ms = now_ms;
        code = judge(table, figures.of, &delay_ms, answer->error);
        figures.of[INACTIVE] += figures.of[FULLEST]; /* one merge or DROP may outdate them all */
        room->arrivals = asking->arrivals;
        room->arrivals_max = room_left(figures.of);
    }
    asking->done(asking->arg, code, answer->error, delay_ms);
    free(asking);
}

static char *figures_sql(const struct ch_caps *caps, const struct ch_table *table)
{
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT figure.1 AS name, toString(figure.2) AS value FROM (SELECT arrayJoin([(%q, "
            "sum(n)), (%q, max(n)), (%q, argMax(size, n)), (%q, max(old))]) AS figure FROM (SELECT "
            "countIf(active) AS n, sumIf(bytes_on_disk, active) AS size, countIf(NOT active) AS old"
            " FROM system.parts WHERE database = %q AND table = %q GROUP BY partition))"
            " UNION ALL SELECT name, value FROM system.%s WHERE name",
            names[PARTS], names[FULLEST], names[FULLEST_BYTES], names[INACTIVE], table->database,
            table->table,
            table->replicated && caps->has_replicated_settings ? "replicated_merge_tree_settings"
                                                               : "merge_tree_settings");
    for (size_t i = 0; i < SETTINGS; i++)
        sql_put(&sql, i ? ", %q" : " IN (%q", names[i]);
    buf_puts(&sql, ")");
    return buf_take(&sql);
}

/* ---- without a query ---- */

/* True if the table's folder has too few subfolders to reach a limit. Every part is a subfolder, so
 * their number bounds all counts. */
static bool has_few_folders(const struct table_rooms *rooms, const struct ch_table *table)
{
    struct figures figures = rooms->server[table->replicated].settings;
    if (table->n_disks != 1 || table->tiered || table->stamp.subfolders == 0 ||
        clock_monotonic_ms() >= rooms->server[table->replicated].until_ms)
        return false;
    apply_own_settings(table, &figures);
    figures.of[PARTS] = figures.of[FULLEST] = figures.of[INACTIVE] = table->stamp.subfolders;
    return room_left(figures.of) > 0;
}

static bool takes_known_room(struct table_rooms *rooms, const struct ch_table *table,
                             size_t n_parts)
{
    struct room *room = room_of(rooms, table);
    if (room->parts < ROOM_MIN || clock_monotonic_ms() >= room->answered_ms + ROOM_KEPT_MS ||
        strcmp(room->shape, table->shape) != 0)
        return false;
    room->parts = room->parts > n_parts ? room->parts - n_parts : 0;
    return true;
}

/* Counts the arrivals on all of the table's disks, on a worker thread. */
static void count_arrivals(uv_work_t *work)
{
    struct asking *asking = work->data;
    const struct ch_table *table = asking->table;
    size_t n = table->hides_parts ? 0 : table->n_disks + table->n_cold;
    char **paths = mem_array(n, sizeof *paths);
    for (size_t i = 0; i < n; i++)
        paths[i] =
            i < table->n_disks ? table->disks[i].table_path : table->cold_paths[i - table->n_disks];
    asking->arrivals = arrivals_count(paths, n);
    free(paths);
}

/* True if too few parts have arrived to fill the room that the last query found. It leaves ROOM_MIN for
 * parts that were in the folder then, but not yet active. */
static bool has_few_arrivals(const struct asking *asking)
{
    const struct room *room = room_of(asking->rooms, asking->table);
    return room->arrivals_max > ROOM_MIN && strcmp(room->shape, asking->table->shape) == 0 &&
           clock_monotonic_ms() < room->answered_ms + SETTINGS_KEPT_MS &&
           arrivals_between(room->arrivals, asking->arrivals) < room->arrivals_max - ROOM_MIN;
}

static void arrivals_counted(uv_work_t *work, int status)
{
    struct asking *asking = work->data;
    (void)status; /* nobody cancels it */
    if (has_few_arrivals(asking)) {
        asking->done(asking->arg, 0, &(struct error){0}, 0);
        free(asking->fault_step);
        free(asking);
        return;
    }
    char *sql = figures_sql(asking->caps, asking->table);
    fault_step_resume(asking->fault_step);
    ch_select_shared(asking->client, CH_ROWS("tn"), answered, asking, "%s", sql);
    fault_step(NULL, NULL);
    free(sql);
}

bool table_room_check(struct table_rooms *rooms, struct ch_client *client,
                      const struct ch_caps *caps, const struct ch_table *table, size_t n_parts,
                      table_room_cb *done, void *arg)
{
    if (takes_known_room(rooms, table, n_parts) || has_few_folders(rooms, table))
        return true;
    struct asking *asking = mem_alloc(sizeof *asking);
    *asking = (struct asking){.rooms = rooms,
                              .client = client,
                              .caps = caps,
                              .table = table,
                              .n_parts = n_parts,
                              .work.data = asking,
                              .fault_step = fault_step_take(),
                              .done = done,
                              .arg = arg};
    uv_queue_work(ch_client_loop(client), &asking->work, count_arrivals, arrivals_counted);
    return false;
}
