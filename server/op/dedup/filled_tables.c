/* SPDX-License-Identifier: Apache-2.0
 *
 * See filled_tables.h.
 */
#include "op/dedup/filled_tables.h"

#include "base/mem.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"
#include "record/record_overwrite.h"
#include "record/record_summary.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

char *filled_tables_key(const struct chxa_write *write)
{
    struct buf key = {0};
    sql_table(&key, write->target.database, write->target.table);
    return buf_take(&key);
}

/* Adds a partition id to the table's list, unless it is there. */
static void add_partition(struct filled *filled, const char *id)
{
    for (size_t i = 0; i < filled->n_partitions; i++)
        if (strcmp(filled->partitions[i], id) == 0)
            return;
    filled->partitions = mem_grow(filled->partitions, filled->n_partitions, sizeof(char *));
    filled->partitions[filled->n_partitions++] = mem_strdup(id);
}

void filled_tables_list(struct filled_tables *tables, const struct chxa_record *record)
{
    chxa_record_copy(record, &tables->record);
    tables->filled = mem_array(record->n_writes + 1, sizeof *tables->filled);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (chxa_write_part_count(write) == 0)
            continue;
        struct filled *filled = &tables->filled[tables->n_filled++];
        filled->database = mem_strdup(write->target.database);
        filled->table = mem_strdup(write->target.table);
        filled->key = filled_tables_key(write);
        filled->by_view = write->view != NULL;
        for (size_t j = 0; j < write->n_parts; j++)
            add_partition(filled, write->parts[j].partition_id);
        json_t *listed = write->listed_parts ? chxa_summary_show_parts(write->listed_parts) : NULL;
        for (size_t j = 0; j < json_array_size(listed); j++)
            add_partition(filled, json_string_value(
                                      json_object_get(json_array_get(listed, j), "partition_id")));
        json_decref(listed);
    }
}

static void filled_clear(struct filled *filled)
{
    free(filled->database);
    free(filled->table);
    free(filled->key);
    mem_free_texts(filled->partitions, filled->n_partitions);
}

void filled_tables_merge(struct filled_tables *tables, bool with_views)
{
    struct filled *all = tables->filled;
    bool has_direct = false;
    size_t n = 0;
    for (size_t i = 0; i < tables->n_filled; i++)
        has_direct |= !all[i].by_view;
    for (size_t i = 0; i < tables->n_filled; i++) {
        size_t same = 0;
        while (same < n && strcmp(all[same].key, all[i].key) != 0)
            same++;
        for (size_t j = 0; same < n && j < all[i].n_partitions; j++)
            add_partition(&all[same], all[i].partitions[j]);
        if (same < n)
            all[same].by_view &= all[i].by_view;
        if (same < n || (has_direct && all[i].by_view && !with_views))
            filled_clear(&all[i]);
        else
            all[n++] = all[i];
    }
    tables->n_filled = n;
}

void filled_tables_keep(struct filled_tables *tables, const char *partition)
{
    struct filled *first = tables->filled;
    mem_free_texts(first->partitions, first->n_partitions);
    first->partitions = NULL;
    first->n_partitions = 0;
    add_partition(first, partition);
}

bool filled_may_have(const struct filled *filled, const char *id)
{
    bool may = filled->n_partitions == 0;
    for (size_t i = 0; i < filled->n_partitions; i++)
        may |= strcmp(filled->partitions[i], id) == 0;
    return may;
}

/* Returns false if none of these partitions is left. An empty set stands for all. */
static bool keep_partitions(struct filled *filled, json_t *ids)
{
    struct filled kept = {0};
    const char *id;
    json_t *unused;
    if (json_object_size(ids) == 0)
        return true;
    json_object_foreach (ids, id, unused)
        if (filled_may_have(filled, id))
            add_partition(&kept, id);
    mem_free_texts(filled->partitions, filled->n_partitions);
    filled->partitions = kept.partitions;
    filled->n_partitions = kept.n_partitions;
    return kept.n_partitions != 0;
}

void filled_tables_narrow(struct filled_tables *tables, const json_t *only)
{
    struct filled *all = tables->filled;
    for (size_t i = 0; member_true(only, "with_views") && i < tables->n_filled; i++)
        if (all[i].by_view)
            return;
    json_t *ids = mem_made(json_object());
    size_t n = 0;
    overwrite_ids_add(ids, member_text(only, "partitions"));
    for (size_t i = 0; i < tables->n_filled; i++) {
        if (strcmp(all[i].table, member_text(only, "table")) == 0 && keep_partitions(&all[i], ids))
            all[n++] = all[i];
        else
            filled_clear(&all[i]);
    }
    tables->n_filled = n;
    json_decref(ids);
}

bool filled_tables_load(const struct coord *coord, const struct filled_tables *tables,
                        table_window_cb *done, void *arg)
{
    if (tables->at == tables->n_filled)
        return false;
    const struct filled *filled = &tables->filled[tables->at];
    table_window_load(coord->client, &coord->caps, filled->database, filled->table,
                      (const char *const *)filled->partitions, filled->n_partitions, done, arg);
    return true;
}

void filled_tables_clear(struct filled_tables *tables)
{
    for (size_t i = 0; i < tables->n_filled; i++)
        filled_clear(&tables->filled[i]);
    free(tables->filled);
    chxa_record_clear(&tables->record);
    json_decref(tables->note);
}

const json_t *filled_tables_noted(const struct filled_tables *tables)
{
    return json_object_get(tables->note, tables->filled[tables->at].key);
}
