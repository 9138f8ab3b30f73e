/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_window.h. Each line of the answer has a kind, two texts and four numbers.
 */
#include "tables/table_window.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/text.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define N_NUMBERS 4U

struct load {
    table_window_cb *done;
    void *arg;
};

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

/* The table's own value of a setting, or else the server's. */
static void put_setting(struct buf *sql, const char *name, const char *defaults)
{
    sql_put(sql,
            "toUInt64OrZero(extract(concat(engine_full, (SELECT concat(' %s = ', max(value))"
            " FROM system.%s WHERE name = %q)), ' %s = \\'?([0-9]+)'))",
            name, defaults, name, name);
}

static void put_table(struct buf *sql, const struct ch_caps *caps, const char *database,
                      const char *table)
{
    const char *replicated =
        caps->has_replicated_settings ? "replicated_merge_tree_settings" : "merge_tree_settings";
    sql_put(sql,
            "SELECT 'table' AS kind, engine AS a, toString(%s) AS b,"
            " toUInt64(multiIf(engine LIKE 'Replicated%sMergeTree', ",
            caps->has_uuid ? "uuid" : "toUInt32(metadata_modification_time)", "%");
    put_setting(sql, "replicated_deduplication_window", replicated);
    buf_puts(sql, ", engine LIKE '%MergeTree', ");
    put_setting(sql, "non_replicated_deduplication_window", "merge_tree_settings");
    buf_puts(sql, ", 0)) AS c, ");
    put_setting(sql, "replicated_deduplication_window_seconds", replicated);
    sql_put(sql,
            " AS d, toUInt64(length(dependencies_table)) AS e,"
            " toUInt64(toUInt32(now()) - uptime()) AS f"
            " FROM system.tables WHERE database = %q AND name = %q"
            " UNION ALL SELECT 'queue', hex(zookeeper_path), '', toUInt64(queue_size), 0, 0, 0"
            " FROM system.replicas WHERE database = %q AND table = %q",
            database, table, database, table);
}

static void put_parts(struct buf *sql, const char *database, const char *table,
                      const char *const *partitions, size_t n_partitions)
{
    buf_puts(sql, " UNION ALL SELECT 'parts', if(partition_id IN (''");
    for (size_t i = 0; i < n_partitions; i++)
        sql_put(sql, ", %q", partitions[i]);
    sql_put(sql,
            "), partition_id, '') AS id, '', toUInt64(min(min_block_number)),"
            " toUInt64(max(max_block_number)), toUInt64(toUInt32(min(modification_time))),"
            " toUInt64(toUInt32(max(modification_time))) FROM system.parts"
            " WHERE database = %q AND table = %q AND active AND rows > 0 GROUP BY id",
            database, table);
}

static void read_row(const json_t *rows, size_t row, struct table_window *window)
{
    const char *kind = ch_text(rows, row, 0), *a = ch_text(rows, row, 1),
               *b = ch_text(rows, row, 2);
    uint64_t n[N_NUMBERS];
    for (size_t i = 0; i < N_NUMBERS; i++)
        n[i] = ch_number(rows, row, 3 + i);
    if (strcmp(kind, "table") == 0) {
        window->engine = a;
        window->identity = b;
        window->blocks = n[0];
        window->seconds = n[1];
        window->n_views = n[2];
        window->started_s = n[3];
    } else if (strcmp(kind, "queue") == 0) {
        window->path = a;
        window->queued = n[0];
    } else {
        window->last_block = n[1] > window->last_block ? n[1] : window->last_block;
        window->partitions =
            mem_grow(window->partitions, window->n_partitions, sizeof *window->partitions);
        window->partitions[window->n_partitions++] =
            (struct window_partition){a, n[0], n[1], n[2], n[3]};
    }
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct load *load = arg;
    struct table_window window = {.path = ""};
    for (size_t i = 0; i < ch_row_count(answer->rows); i++)
        read_row(answer->rows, i, &window);
    load->done(load->arg, answer->code, answer->error, &window);
    free(window.partitions);
    free(load);
}

void table_window_load(struct ch_client *client, const struct ch_caps *caps, const char *database,
                       const char *table, const char *const *partitions, size_t n_partitions,
                       table_window_cb *done, void *arg)
{
    struct load *load = mem_alloc(sizeof *load);
    struct buf sql = {0};
    *load = (struct load){done, arg};
    put_table(&sql, caps, database, table);
    if (n_partitions)
        put_parts(&sql, database, table, partitions, n_partitions);
    ch_select_tables(client, CH_ROWS("tttnnnn"), answered, load, "%b", &sql);
}
