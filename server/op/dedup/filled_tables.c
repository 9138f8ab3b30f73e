/* SPDX-License-Identifier: Apache-2.0
 *
 * See filled_tables.h.
 */
#include "op/dedup/filled_tables.h"

#include "base/mem.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"
#include "record/record_summary.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

static bool has_partition(const struct filled *filled, const char *id)
{
    for (size_t i = 0; i < filled->n_partitions; i++)
        if (strcmp(filled->partitions[i], id) == 0)
            return true;
    return false;
}

static void add_partition(struct filled *filled, const char *id)
{
    if (has_partition(filled, id))
        return;
    filled->partitions = mem_grow(filled->partitions, filled->n_partitions, sizeof(char *));
    filled->partitions[filled->n_partitions++] = mem_strdup(id);
}

void filled_tables_list(struct filled_tables *tables, const struct chxa_record *record)
{
    chxa_record_copy(record, &tables->record);
    tables->filled = mem_array(record->n_writes + 1, sizeof *tables->filled);
    tables->n_parts = mem_made(json_object());
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        struct buf key = {};
        if (chxa_write_part_count(write) == 0)
            continue;
        sql_table(&key, write->target.database, write->target.table);
        struct filled *filled = &tables->filled[tables->n_filled++];
        *filled = (struct filled){.database = mem_strdup(write->target.database),
                                  .table = mem_strdup(write->target.table),
                                  .key = buf_take(&key),
                                  .by_view = write->view != nullptr,
                                  .write_id = mem_strdup(write->write_id),
                                  .n_parts = chxa_write_part_count(write)};
        filled->first_part = (size_t)member_number(tables->n_parts, filled->key);
        size_t end = filled->first_part + filled->n_parts;
        json_object_set_new(tables->n_parts, filled->key, json_integer((json_int_t)end));
        for (size_t j = 0; j < write->n_parts; j++)
            add_partition(filled, write->parts[j].partition_id);
        json_t *listed =
            write->listed_parts ? chxa_summary_show_parts(write->listed_parts) : nullptr;
        for (size_t j = 0; j < json_array_size(listed); j++)
            add_partition(filled, member_text(json_array_get(listed, j), "partition_id"));
        json_decref(listed);
    }
}

const json_t *filled_noted(const struct filled_tables *tables, const struct filled *filled)
{
    return json_object_get(tables->note, filled->key);
}

/* ---- a selection ---- */

/* A missing set has everything. */
static bool is_in(const json_t *set, const char *key)
{
    return set == nullptr || json_object_get(set, key);
}

/* Returns the noted parts of the entry's table if they are in the order of its writes, or else NULL. */
static const json_t *parts_in_order(const struct filled_tables *all, const struct filled *entry)
{
    const json_t *parts = json_object_get(filled_noted(all, entry), "parts");
    bool has_all = json_array_size(parts) == (size_t)member_number(all->n_parts, entry->key);
    return has_all && !all->record.overwrites ? parts : nullptr;
}

static struct filled *table_for(struct filled_tables *tables, const struct filled *entry)
{
    for (size_t i = 0; i < tables->n_filled; i++)
        if (strcmp(tables->filled[i].key, entry->key) == 0)
            return &tables->filled[i];
    tables->filled = mem_grow(tables->filled, tables->n_filled, sizeof *tables->filled);
    tables->filled[tables->n_filled] = (struct filled){.database = mem_strdup(entry->database),
                                                       .table = mem_strdup(entry->table),
                                                       .key = mem_strdup(entry->key),
                                                       .by_view = true,
                                                       .parts = mem_made(json_array())};
    return &tables->filled[tables->n_filled++];
}

/* Adds what the entry has, or may have, in these partitions. Returns its table, or NULL if that is nothing. */
static struct filled *add_entry(struct filled_tables *tables, const struct filled_tables *all,
                                const struct filled *entry, json_t *partitions)
{
    bool has_any = entry->n_partitions == 0;
    for (size_t i = 0; !has_any && i < entry->n_partitions; i++)
        has_any = is_in(partitions, entry->partitions[i]);
    if (!has_any)
        return nullptr;
    struct filled *table = table_for(tables, entry);
    table->by_view &= entry->by_view;
    for (size_t i = 0; i < entry->n_partitions; i++)
        if (is_in(partitions, entry->partitions[i]))
            add_partition(table, entry->partitions[i]);
    for (void *at = entry->n_partitions ? nullptr : json_object_iter(partitions); at;
         at = json_object_iter_next(partitions, at))
        add_partition(table, json_object_iter_key(at));
    const json_t *parts = parts_in_order(all, entry);
    for (size_t i = 0; parts && i < entry->n_parts; i++) {
        json_t *part = json_array_get(parts, entry->first_part + i);
        if (!is_in(partitions, member_at(part, 0)))
            continue;
        json_array_append(table->parts, part);
        add_partition(table, member_at(part, 0));
    }
    return table;
}

/* Takes the noted parts of the table's partitions. If the note lists none, any part there may have the rows. */
static void guess_parts(const struct filled_tables *tables, struct filled *table)
{
    const json_t *listed = json_object_get(filled_noted(tables, table), "parts");
    for (size_t i = 0; i < json_array_size(listed); i++) {
        json_t *part = json_array_get(listed, i);
        if (table->n_partitions == 0 || has_partition(table, member_at(part, 0)))
            json_array_append(table->parts, part);
    }
    for (size_t i = 0; listed == nullptr && i < table->n_partitions; i++)
        json_array_append_new(table->parts, json_pack("[s, s]", table->partitions[i], ""));
}

static bool is_named(const json_t *only, const struct filled *entry)
{
    const char *database = member_text(only, "database");
    return strcmp(entry->table, member_text(only, "table")) == 0 &&
           (*database == '\0' || strcmp(entry->database, database) == 0);
}

void filled_tables_select(const struct filled_tables *all, const json_t *only,
                          struct filled_tables *ret_tables)
{
    const struct filled *end = all->filled + all->n_filled;
    const json_t *now = json_object_get(only, "now"), *writes = json_object_get(only, "writes");
    const char *name = member_text(only, "table");
    json_t *chosen = mem_made(json_object());
    bool has_direct = false;
    for (const struct filled *entry = all->filled; entry < end; entry++)
        has_direct |= !entry->by_view && is_in(writes, entry->write_id);
    for (const struct filled *entry = all->filled; entry < end; entry++) {
        bool is_asked = *name ? is_named(only, entry) : !entry->by_view || !has_direct;
        struct filled *table =
            is_asked && is_in(writes, entry->write_id)
                ? add_entry(ret_tables, all, entry, json_object_get(only, "partitions"))
                : nullptr;
        if (table == nullptr)
            continue;
        table->is_asked = true;
        json_object_set_new(chosen, entry->write_id, json_true());
        if (now) {
            mem_replace(&table->database, member_at(now, 0));
            mem_replace(&table->table, member_at(now, 1));
        }
    }
    /* Without a table's name, the views count even if the INSERT's own table is on other shards. */
    for (const struct filled *entry = all->filled; member_true(only, "with_views") && entry < end;
         entry++)
        if (is_in(*name ? chosen : writes, entry->write_id) &&
            (*name ? !is_named(only, entry) : entry->by_view && has_direct))
            add_entry(ret_tables, all, entry, nullptr);
    ret_tables->note = json_incref(all->note);
    ret_tables->record = (struct chxa_record){.owner = mem_strdup(all->record.owner),
                                              .picked = mem_strdup(all->record.picked),
                                              .created_ms = all->record.created_ms,
                                              .changed_ms = all->record.changed_ms};
    for (size_t i = 0; i < ret_tables->n_filled; i++) {
        struct filled *table = &ret_tables->filled[i];
        table->forgets = !table->is_asked && member_true(only, "views_forget");
        if (json_array_size(table->parts) == 0)
            guess_parts(ret_tables, table);
    }
    json_decref(chosen);
}

static void filled_clear(struct filled *filled)
{
    free(filled->database);
    free(filled->table);
    free(filled->key);
    free(filled->write_id);
    mem_free_texts(filled->partitions, filled->n_partitions);
    json_decref(filled->parts);
}

void filled_tables_clear(struct filled_tables *tables)
{
    for (size_t i = 0; i < tables->n_filled; i++)
        filled_clear(&tables->filled[i]);
    free(tables->filled);
    chxa_record_clear(&tables->record);
    json_decref(tables->note);
    json_decref(tables->n_parts);
    *tables = (struct filled_tables){};
}
