/* SPDX-License-Identifier: Apache-2.0
 *
 * See walk.h.
 */
#include "op/session/walk.h"

#include "base/mem.h"
#include "op/txn/coordinator.h"
#include "record/record_summary.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

char *walk_key(const struct chxa_write *write)
{
    struct buf key = {0};
    sql_table(&key, write->target.database, write->target.table);
    return buf_take(&key);
}

static void add_partition(struct filled *filled, const char *id)
{
    for (size_t i = 0; i < filled->n_partitions; i++)
        if (strcmp(filled->partitions[i], id) == 0)
            return;
    filled->partitions = mem_grow(filled->partitions, filled->n_partitions, sizeof(char *));
    filled->partitions[filled->n_partitions++] = mem_strdup(id);
}

void walk_begin(struct walk *walk, const struct chxa_record *record)
{
    chxa_record_copy(record, &walk->record);
    walk->filled = mem_array(record->n_writes + 1, sizeof *walk->filled);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (chxa_write_part_count(write) == 0)
            continue;
        struct filled *filled = &walk->filled[walk->n_filled++];
        filled->database = mem_strdup(write->target.database);
        filled->table = mem_strdup(write->target.table);
        filled->key = walk_key(write);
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

void walk_narrow(struct walk *walk)
{
    struct filled *all = walk->filled;
    bool has_direct = false;
    size_t n = 0;
    for (size_t i = 0; i < walk->n_filled; i++)
        has_direct |= !all[i].by_view;
    for (size_t i = 0; i < walk->n_filled; i++) {
        size_t same = 0;
        while (same < n && strcmp(all[same].key, all[i].key) != 0)
            same++;
        for (size_t j = 0; same < n && j < all[i].n_partitions; j++)
            add_partition(&all[same], all[i].partitions[j]);
        if (same < n || (has_direct && all[i].by_view))
            filled_clear(&all[i]);
        else
            all[n++] = all[i];
    }
    walk->n_filled = n;
}

bool walk_on(struct walk *walk, table_window_cb *done)
{
    const struct coord *coord = walk->coord;
    if (walk->at == walk->n_filled)
        return false;
    const struct filled *filled = &walk->filled[walk->at];
    table_window_load(coord->client, &coord->caps, filled->database, filled->table,
                      (const char *const *)filled->partitions, filled->n_partitions, done, walk);
    return true;
}

void walk_clear(struct walk *walk)
{
    for (size_t i = 0; i < walk->n_filled; i++)
        filled_clear(&walk->filled[i]);
    free(walk->filled);
    chxa_record_clear(&walk->record);
    json_decref(walk->note);
}

const json_t *walk_noted(const struct walk *walk)
{
    return json_object_get(walk->note, walk->filled[walk->at].key);
}
