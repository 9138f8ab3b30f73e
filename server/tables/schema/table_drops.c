/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_drops.h.
 */
#include "tables/schema/table_drops.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/view_text.h"
#include "tables/schema/table_renames.h"
#include "tables/schema/table_schema_private.h"

#include <stdlib.h>
#include <string.h>

#define KEPT  "finished_mutations_to_keep"
#define LIGHT "enable_block_offset_column" /* a lightweight UPDATE needs it */

#define DECIMAL  10
#define MS_PER_S 1000

/* A row for each command, by the mutations' ids. COMMAND is "" unless it is new and may matter. The last
 * two are the server's defaults. */
enum { ID, COMMAND, IS_NEW, SERVER_KEPT, SERVER_LIGHT };

void table_drops_put_query(const struct ch_caps *caps, const struct ch_table *now, int64_t since_ms,
                           struct buf *sql)
{
    struct buf since_s = {0};
    const char *defaults = now->replicated && caps->has_replicated_settings
                               ? "replicated_merge_tree_settings"
                               : "merge_tree_settings";
    buf_printf(&since_s, "%u", (uint32_t)(since_ms / MS_PER_S));
    sql_put(sql,
            "SELECT mutation_id, if(is_new AND match(command,"
            " '^[(]?((DROP|CLEAR|MATERIALIZE) COLUMN|UPDATE) '), command, ''),"
            " toUInt8(toUInt32(create_time) >= %b) AS is_new,"
            " (SELECT sum(toUInt64OrZero(value)) FROM system.%s WHERE name = '" KEPT "'),"
            " (SELECT sum(toUInt64OrZero(value)) FROM system.%s WHERE name = '" LIGHT "')"
            " FROM system.mutations WHERE database = %q AND table = %q ORDER BY mutation_id",
            &since_s, defaults, defaults, now->database, now->table);
}

static const char *command_at(const json_t *rows, size_t i)
{
    const char *command = ch_text(rows, i, COMMAND);
    return command + (*command == '(');
}

bool table_drops_lists(const json_t *rows, const char *column)
{
    bool is_dropped = false;
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *command = command_at(rows, i);
        if (chxa_has_prefix(command, "MATERIALIZE ") ||
            (chxa_has_prefix(command, "UPDATE ") && view_text_has_name(command, column)))
            return false;
        is_dropped = is_dropped || table_renames_is_drop(command, column);
    }
    return is_dropped;
}

/* Says which stored column the table's rows have lacked, so that a merge may have computed it; malloc'd,
 * or NULL. */
static char *doubt_columns(const json_t *rows, const json_t *before, json_t *columns)
{
    const char *name = NULL;
    const json_t *column = NULL;
    json_object_foreach (columns, name, column) {
        bool is_new = find_column(json_object_get(before, "columns"), name) == NULL ||
                      json_object_get(json_object_get(before, "added"), name);
        for (size_t i = 0; !is_new && i < ch_row_count(rows); i++)
            is_new = table_renames_is_drop(command_at(rows, i), name);
        if (is_new && find_column(columns, name))
            return mem_printf("the column %s is new", name);
    }
    return NULL;
}

/* True if a mutation may have changed values. A lightweight DELETE is listed as an UPDATE too. */
static bool has_update(const json_t *rows)
{
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        const char *command = command_at(rows, i);
        if (*command && !chxa_has_prefix(command, "DROP ") &&
            !chxa_has_prefix(command, "UPDATE _row_exists = 0 "))
            return true;
    }
    return false;
}

static uint64_t setting_of(const struct ch_table *now, const char *name, const json_t *rows,
                           size_t server_column)
{
    uint64_t value = 0;
    return table_engine_number(now->engine_plain, name, &value) ? value
                                                                : ch_number(rows, 0, server_column);
}

/* True if no new mutation of a replicated table is missing. ZooKeeper numbers them from 0, so there is a
 * gap for one that was forgotten or killed, or that this replica has not loaded. */
static bool has_no_gap(const json_t *rows)
{
    uint64_t next = 0;
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        uint64_t number = strtoull(ch_text(rows, i, ID), NULL, DECIMAL);
        if (number > next && ch_number(rows, i, IS_NEW))
            return false;
        next = number + 1;
    }
    return true;
}

/* True if another table has forgotten no new mutation. It forgets the oldest first, and only those
 * beyond its limit. */
static bool has_forgotten_none(const json_t *rows, uint64_t limit)
{
    uint64_t n = 0;
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        if (!ch_number(rows, i, IS_NEW))
            return true;
        n += i == 0 || strcmp(ch_text(rows, i, ID), ch_text(rows, i - 1, ID)) != 0;
    }
    return limit == 0 || n < limit;
}

static bool may_lack_mutation(const json_t *rows, const struct ch_table *now)
{
    return now->replicated ? !has_no_gap(rows)
                           : !has_forgotten_none(rows, setting_of(now, KEPT, rows, SERVER_KEPT));
}

char *table_drops_doubt(const json_t *rows, const char *staged, const struct ch_table *now)
{
    if (has_update(rows))
        return mem_strdup("the table has had an UPDATE, or another backfill");
    if (setting_of(now, LIGHT, rows, SERVER_LIGHT))
        return mem_strdup("the table allows lightweight UPDATEs, which ClickHouse does not list");
    if (may_lack_mutation(rows, now))
        return mem_strdup("system.mutations may lack a mutation that was killed or forgotten");
    json_t *before = json_loads(staged, 0, NULL);
    json_t *after = json_loads(now->schema, 0, NULL);
    char *doubt = doubt_columns(rows, before, json_object_get(after, "columns"));
    json_decref(before);
    json_decref(after);
    return doubt;
}

char *table_drops_replaced(const json_t *rows, const char *staged, const struct ch_table *now)
{
    json_t *before = json_loads(staged, 0, NULL);
    json_t *columns = json_object_get(before, "columns");
    const json_t *column = NULL;
    const char *name = NULL;
    char *why = NULL;
    json_object_foreach (columns, name, column)
        for (size_t i = 0; why == NULL && i < ch_row_count(rows); i++)
            if (table_renames_is_drop(command_at(rows, i), name) && find_column(columns, name))
                why = mem_printf("the column %s was dropped and added again", name);
    json_decref(before);
    /* ClickHouse never forgets its last mutation, so an empty list is complete. */
    if (why == NULL && ch_row_count(rows) && may_lack_mutation(rows, now))
        why = mem_strdup("system.mutations may lack a mutation that was killed or forgotten, so "
                         "columns may have swapped their names, or were dropped and added again");
    return why;
}
