/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_window.h. Each line of the answer has a kind, three texts and four numbers. The query has no
 * subquery, because ClickHouse would spend most of its time on analysing those.
 */
#include "tables/table_window.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"

#include <stdlib.h>
#include <string.h>

#define N_NUMBERS 4U

enum setting { PLAIN_BLOCKS, REPLICATED_BLOCKS, REPLICATED_SECONDS, SETTINGS };

static const char *const names[SETTINGS] = {
    [PLAIN_BLOCKS] = TABLE_PLAIN_WINDOW,
    [REPLICATED_BLOCKS] = "replicated_deduplication_window",
    [REPLICATED_SECONDS] = "replicated_deduplication_window_seconds",
};

/* The defaults of the node's ClickHouse. They are kept for TABLE_CACHE_MS, unless it restarts. */
static struct defaults {
    uint64_t values[SETTINGS];
    uint64_t started_s;
    uint64_t until_ms; /* monotonic */
} kept;

struct load {
    struct ch_client *client;
    const struct ch_caps *caps;
    char *sql;  /* without the defaults */
    char *wake; /* makes a lazy database load the table; NULL once it is sent */
    bool asks_defaults;
    struct defaults defaults;
    const char *engine_full; /* in the answer */
    table_window_cb *done;
    void *arg;
};

bool table_window_may_be_unlisted(const struct ch_caps *caps)
{
    return caps->has_lazy_tables && ch_version_compare(caps->version, "26.11") < 0;
}

bool table_window_passes_on(const struct table_window *window)
{
    return window->n_views ||
           (window->engine && chxa_has_word("Alias Distributed", window->engine, strncmp));
}

const struct window_partition *table_window_partition(const struct table_window *window,
                                                      const char *id)
{
    for (size_t i = 0; i < window->n_partitions; i++)
        if (strcmp(window->partitions[i].id, id) == 0)
            return &window->partitions[i];
    return NULL;
}

bool table_window_has_passed(const struct table_window *window,
                             const struct window_partition *partition, uint64_t block,
                             uint64_t written_s)
{
    bool is_replicated = chxa_has_prefix(window->engine, "Replicated");
    /* A replicated table numbers the blocks of each partition. */
    uint64_t last = is_replicated ? partition->last_block : window->last_block;
    return last > block && (last - block >= window->blocks ||
                            (is_replicated && partition->newest_s > written_s + window->seconds));
}

static void put_defaults(struct buf *sql, const struct ch_caps *caps)
{
    static const char select[] = " UNION ALL SELECT 'setting', name, value, '', 0, 0, 0, 0";
    sql_put(sql, "%s FROM system.merge_tree_settings WHERE name = %q", select, names[PLAIN_BLOCKS]);
    sql_put(sql, "%s FROM system.%smerge_tree_settings WHERE name IN (%q, %q)", select,
            caps->has_replicated_settings ? "replicated_" : "", names[REPLICATED_BLOCKS],
            names[REPLICATED_SECONDS]);
}

static void put_table(struct buf *sql, const struct ch_caps *caps, const char *database,
                      const char *table, bool with_parts)
{
    /* A lazy table may also be loaded while the query runs. A count that is unknown is not 0. */
    const char *rows = with_parts && caps->has_lazy_tables
                           ? "if(engine LIKE '%MergeTree', ifNull(total_rows, 1), 0)"
                           : "0";
    sql_put(sql,
            "SELECT 'table' AS kind, engine, toString(%s) AS identity, engine_full,"
            " length(dependencies_table) AS a, toUInt32(now()) AS b, uptime() AS c, %s AS d"
            " FROM system.tables WHERE database = %q AND name = %q"
            " UNION ALL SELECT 'replica', hex(zookeeper_path), '', '', 0, 0, 0, 0"
            " FROM system.replicas WHERE database = %q AND table = %q",
            caps->has_uuid ? "uuid" : "toUInt32(metadata_modification_time)", rows, database, table,
            database, table);
}

static void put_parts(struct buf *sql, const char *database, const char *table,
                      const char *const *partitions, size_t n_partitions)
{
    bool wants_all = n_partitions == TABLE_ALL_PARTITIONS;
    buf_printf(sql, " UNION ALL SELECT 'parts', if(partition_id %s (''",
               wants_all ? "NOT IN" : "IN");
    for (size_t i = 0; !wants_all && i < n_partitions; i++)
        sql_put(sql, ", %q", partitions[i]);
    sql_put(sql,
            "), partition_id, '') AS id, '', '', toUInt64(min(min_block_number)),"
            " toUInt64(max(max_block_number)), toUInt32(max(modification_time)), 0"
            " FROM system.parts"
            " WHERE database = %q AND table = %q AND active AND rows > 0 GROUP BY id",
            database, table);
}

static void read_row(struct load *load, const json_t *rows, size_t row, struct table_window *window)
{
    const char *kind = ch_text(rows, row, 0), *a = ch_text(rows, row, 1),
               *b = ch_text(rows, row, 2);
    uint64_t n[N_NUMBERS];
    for (size_t i = 0; i < N_NUMBERS; i++)
        n[i] = ch_number(rows, row, 4 + i);
    if (strcmp(kind, "table") == 0) {
        window->engine = a;
        window->identity = b;
        window->n_views = n[0];
        window->started_s = n[1] - n[2];
        window->is_unlisted = n[3] > 0;
        load->engine_full = ch_text(rows, row, 3);
    } else if (strcmp(kind, "setting") == 0) {
        for (size_t i = 0; i < SETTINGS; i++)
            if (strcmp(a, names[i]) == 0)
                load->defaults.values[i] = strtoull(b, NULL, 10);
    } else if (strcmp(kind, "replica") == 0) {
        window->path = a;
    } else {
        window->last_block = n[1] > window->last_block ? n[1] : window->last_block;
        window->partitions =
            mem_grow(window->partitions, window->n_partitions, sizeof *window->partitions);
        window->partitions[window->n_partitions++] = (struct window_partition){a, n[0], n[1], n[2]};
    }
}

/* Returns the table's own value of a setting, or else the server's. */
static uint64_t value_of(const struct load *load, enum setting setting)
{
    uint64_t value = load->defaults.values[setting];
    table_engine_number(load->engine_full, names[setting], &value);
    return value;
}

static ch_answer_cb answered;

static void ask(struct load *load, bool with_defaults)
{
    struct buf defaults = {0};
    load->asks_defaults = with_defaults;
    load->defaults = with_defaults ? (struct defaults){0} : kept;
    if (with_defaults)
        put_defaults(&defaults, load->caps);
    ch_select_tables(load->client, CH_ROWS("ttttnnnn"), answered, load, "%s%b", load->sql,
                     &defaults);
}

static void woken(void *arg, const struct ch_answer *answer)
{
    if (answer->code)
        answered(arg, answer);
    else
        ask(arg, true);
}

static void load_end(struct load *load, int code, struct error *error, struct table_window *window)
{
    load->done(load->arg, code, error, window);
    free(window->partitions);
    free(load->sql);
    free(load->wake);
    free(load);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct load *load = arg;
    struct table_window window = {.path = ""};
    for (size_t i = 0; i < ch_row_count(answer->rows); i++)
        read_row(load, answer->rows, i, &window);
    window.is_unlisted &= window.n_partitions == 0;
    /* Until its first use, a lazy table shows neither its engine, nor its replica, nor its parts. */
    bool is_unloaded = window.engine && strcmp(window.engine, "TableProxy") == 0;
    bool is_replicated = window.engine && chxa_has_prefix(window.engine, "Replicated");
    if (load->wake && (is_unloaded || window.is_unlisted || (is_replicated && !*window.path))) {
        ch_select_tables(load->client, CH_ROWS("n"), woken, load, "%s", load->wake);
        mem_replace(&load->wake, NULL);
        free(window.partitions);
        return;
    }
    if (is_unloaded) { /* it would look like one without a window */
        struct error error = {};
        error_set(&error, CHXA_E_BUSY, "ClickHouse has not loaded the table yet");
        load_end(load, error.code, &error, &window);
        error_clear(&error);
        return;
    }
    if (load->asks_defaults && window.engine) {
        kept = load->defaults;
        kept.started_s = window.started_s;
        kept.until_ms = clock_monotonic_ms() + TABLE_CACHE_MS;
    } else if (window.started_s > load->defaults.started_s + 1) { /* both are rounded */
        free(window.partitions);
        ask(load, true);
        return;
    }
    if (window.engine && strstr(window.engine, "MergeTree")) {
        window.blocks = value_of(load, is_replicated ? REPLICATED_BLOCKS : PLAIN_BLOCKS);
        window.seconds = value_of(load, REPLICATED_SECONDS);
    }
    load_end(load, answer->code, answer->error, &window);
}

void table_window_load(struct ch_client *client, const struct ch_caps *caps, const char *database,
                       const char *table, const char *const *partitions, size_t n_partitions,
                       table_window_cb *done, void *arg)
{
    struct load *load = mem_alloc(sizeof *load);
    struct buf sql = {0};
    put_table(&sql, caps, database, table, n_partitions > 0);
    if (n_partitions)
        put_parts(&sql, database, table, partitions, n_partitions);
    *load = (struct load){
        .client = client, .caps = caps, .sql = buf_take(&sql), .done = done, .arg = arg};
    sql_put(&sql, "SELECT 1 FROM %t LIMIT 0", database, table);
    load->wake = buf_take(&sql);
    ask(load, clock_monotonic_ms() >= kept.until_ms);
}
