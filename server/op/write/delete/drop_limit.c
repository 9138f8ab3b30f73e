/* SPDX-License-Identifier: Apache-2.0
 *
 * The limits on how much a write may remove.
 *
 * As in ClickHouse, a TRUNCATE meets max_table_size_to_drop and a DROP PARTITION
 * max_partition_size_to_drop, at the statement: the caller's value, or else the server's. Each shard
 * checks its own table. Any other overwrite keeps the caller's limit for its commit to check
 * (op/commit/commit_overwrite.c).
 */
#include "op/write/delete/write_delete.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "ch/ch_exception.h"
#include "proto/text.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "tables/table_replace.h"

#include <stdlib.h>
#include <string.h>

enum { LARGE_TABLE, LARGE_PARTITION, LARGE_BYTES, LARGE_LIMIT };

static const char *limit_name(const struct coord_write *write)
{
    return write->overwrite.by == COORD_BY_TRUNCATE ? TABLE_TRUNCATE_LIMIT : TABLE_DROP_LIMIT;
}

/* The profile's value becomes a setting of the write, so that its shares get it too. */
int write_take_drop_limit(struct coord_write *write, const struct caller_profile *profile)
{
    const struct write_insert insert = insert_of(write);
    const char *name = limit_name(write);
    const char *value = write_setting(&insert, NULL, name);
    if (value == NULL && profile) {
        value = ch_params_find(profile->drop_limits.items, profile->drop_limits.n, name);
        ch_params_add(&write->settings, name, value);
    }
    if (value == NULL || table_drop_limit_parse(value, &write->drop_bytes_max))
        return 0;
    return error_set(&write->op.error, CHXA_E_SETTING_REFUSED,
                     "a write that removes rows needs %s as a number of bytes, not %.100s", name,
                     value);
}

/* Sets op.error to the exception that ClickHouse has for this. */
static int refuse(struct coord_write *write, const json_t *rows, size_t row)
{
    const char *id = ch_text(rows, row, LARGE_PARTITION);
    char *message = mem_printf(
        "%s%s%s%s has %llu bytes, and %s is %llu. To remove it all the same, give the statement "
        "SETTINGS %s = 0",
        *id ? "partition " : "", id, *id ? " of " : "", ch_text(rows, row, LARGE_TABLE),
        (unsigned long long)ch_number(rows, row, LARGE_BYTES), limit_name(write),
        (unsigned long long)ch_number(rows, row, LARGE_LIMIT), limit_name(write));
    struct ch_exception exception =
        ch_exception_new(CH_TABLE_SIZE_EXCEEDS_MAX_DROP_SIZE_LIMIT,
                         "TABLE_SIZE_EXCEEDS_MAX_DROP_SIZE_LIMIT", message);
    error_set(&write->op.error, CHXA_E_CLICKHOUSE_REJECTED, "%s", exception.text);
    free(exception.text);
    free(message);
    return write->op.error.code;
}

#define WINDOW     "non_replicated_deduplication_window"
#define HAS_WINDOW "#" /* in the place of a partition's id */

/* Appends a row if the write's own table has a window that only ClickHouse's own statement clears. */
static void put_window(const struct coord_write *write, struct buf *sql)
{
    const struct ch_table *table = &write->graph->tables[0];
    uint64_t blocks = UINT64_MAX;
    if (table->replicated || table->n_disks == 0)
        return;
    table_engine_number(table->engine_plain, WINDOW, &blocks);
    if (blocks)
        sql_put(sql,
                " UNION ALL SELECT concat(%q, '.', %q), '" HAS_WINDOW "', 0, 0"
                " FROM system.merge_tree_settings WHERE name = '" WINDOW "'%s",
                table->database, table->table, blocks == UINT64_MAX ? " AND value != '0'" : "");
}

static void sizes_known(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    for (size_t row = 0; row < ch_row_count(answer->rows); row++) {
        const char *id = ch_text(answer->rows, row, LARGE_PARTITION);
        if (strcmp(id, HAS_WINDOW) == 0) {
            op_fail(
                &write->op, CHXA_E_TARGET_UNSUPPORTED,
                "%s has a " WINDOW ", which a transaction cannot clear, so ClickHouse would "
                "later drop the removed rows as duplicates. Use DELETE or chxa_overwrite, which "
                "leave that window as it is",
                ch_text(answer->rows, row, 0));
            return;
        }
        if (*id == '\0' || chxa_has_word(write->overwrite.value, id, strncmp)) {
            op_end(&write->op, refuse(write, answer->rows, row));
            return;
        }
    }
    op_next_or_end(&write->op, answer->code, answer->error);
}

/* Appends the limit as an expression. The node's account has no profile to take it from. */
static void put_limit(const struct coord_write *write, struct buf *sql)
{
    const struct write_insert insert = insert_of(write);
    const char *name = limit_name(write);
    if (write_setting(&insert, NULL, name)) {
        buf_printf(sql, "%llu", (unsigned long long)write->drop_bytes_max);
        return;
    }
    buf_puts(sql, "toUInt64(coalesce(");
    if (write->share.hop == 0 && (write->caller == NULL || write->caller->is_node))
        sql_put(sql, "(SELECT value FROM system.settings WHERE name = %q AND changed), ", name);
    sql_put(sql, "(SELECT value FROM system.server_settings WHERE name = %q), '0'))", name);
}

/* Asks for the partitions that are too large, or for the tables if the write empties them. */
void write_size(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct buf tables = {0};
    struct buf limit = {0};
    for (size_t i = 0; write->write.by_statement && i < n_filled(write); i++) {
        const struct chxa_write *entry = i ? &write->views[i - 1] : &write->write;
        const struct chxa_write *earlier = overwrite_find(&op->txn->record, &entry->target);
        /* Directly, a table is empty after its TRUNCATE. */
        bool is_empty =
            earlier && earlier->by_statement && strcmp(earlier->overwrite, OVERWRITE_ALL) == 0;
        if (entry->overwrite && entry->target.n_roots && !is_empty)
            sql_put(&tables, "%s(database = %q AND table = %q)", tables.len ? " OR " : "",
                    entry->target.database, entry->target.table);
    }
    if (tables.len == 0) {
        op_next(op);
        return;
    }
    struct buf window = {0};
    put_limit(write, &limit);
    put_window(write, &window);
    ch_select_tables(
        op->coord->client, CH_ROWS("ttnn"), sizes_known, write,
        "SELECT concat(database, '.', table) AS whose, %s AS id, sum(bytes_on_disk) AS "
        "total, %b AS most FROM system.parts WHERE active AND (%b) GROUP BY whose, id "
        "HAVING most > 0 AND total > most%b",
        strcmp(write->overwrite.value, OVERWRITE_ALL) == 0 ? "''" : "partition_id", &limit, &tables,
        &window);
}
