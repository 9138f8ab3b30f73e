/* SPDX-License-Identifier: Apache-2.0
 *
 * See footprint.h. Each table has two sets of partition ids. `true` is the set of all. A table
 * in which appends clash is ORDERED.
 */
#include "op/commit/order/footprint.h"

#include "base/mem.h"
#include "op/shards/share_overwrite.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "record/record_overwrite.h"

#include <stdlib.h>
#include <string.h>

#define FILLS    "fills"
#define REPLACES "replaces"
#define ORDERED  "ordered"

static json_t *set_of(const json_t *footprint, const char *table, const char *kind)
{
    return json_object_get(json_object_get(footprint, table), kind);
}

/* Adds partitions to the table's set FILLS or REPLACES. `ids` are separated by commas; NULL means
 * all. */
static void add_partitions(json_t *footprint, const char *table, const char *kind, const char *ids)
{
    if (json_object_get(footprint, table) == NULL)
        json_object_set_new(footprint, table, json_pack("{s:{},s:{}}", FILLS, REPLACES));
    if (ids == NULL)
        json_object_set_new(json_object_get(footprint, table), kind, json_true());
    else if (json_is_object(set_of(footprint, table, kind)))
        overwrite_ids_add(set_of(footprint, table, kind), ids);
}

json_t *footprint_here(const struct chxa_record *record)
{
    json_t *footprint = mem_made(json_object());
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        char *table = mem_printf("%s.%s", entry->target.database, entry->target.table);
        for (size_t j = 0; j < entry->n_parts; j++)
            add_partitions(footprint, table, FILLS, entry->parts[j].partition_id);
        if (entry->condition) /* it may match rows in any partition */
            add_partitions(footprint, table, REPLACES, NULL);
        if (entry->overwrite && entry == overwrite_find(record, &entry->target)) {
            json_t *ids = overwrite_partitions(record, entry);
            char *text = ids ? overwrite_ids_text(ids) : NULL;
            add_partitions(footprint, table, REPLACES, text);
            free(text);
            json_decref(ids);
        }
        free(table);
    }
    return footprint;
}

/* Adds the partitions that a share fills and replaces, in its table and in those of its views.
 * `value` is the `overwrite` of the share's write. A share without a table is only in the footprint
 * of its own node. */
static void add_share(json_t *footprint, const struct chxa_share *share, const char *value,
                      const json_t *written)
{
    if (share->table == NULL)
        return;
    bool replaces = value && share->overwrites;
    if (replaces && strcmp(value, OVERWRITE_WRITTEN) == 0)
        value = member_text(written, share->id);
    else if (replaces && strcmp(value, OVERWRITE_ALL) == 0)
        value = NULL;
    json_t *tables = mem_made(json_pack("{s:s?}", share->table, share->partitions));
    json_object_update(tables, share->views);
    const char *table = NULL;
    const json_t *ids = NULL;
    json_object_foreach (tables, table, ids) {
        add_partitions(footprint, table, FILLS, json_string_value(ids));
        if (replaces)
            add_partitions(footprint, table, REPLACES, value);
    }
    json_decref(tables);
    if (share->deletes)
        add_partitions(footprint, share->table, REPLACES, NULL);
}

/* Marks the share's tables in which the order of the parts decides which row wins. */
static void mark_ordered(json_t *footprint, const struct chxa_share *share)
{
    const json_t *tables = share->combining;
    for (size_t i = 0; i < json_array_size(tables); i++) {
        add_partitions(footprint, member_at(tables, i), FILLS, "");
        json_object_set_new(json_object_get(footprint, member_at(tables, i)), ORDERED, json_true());
    }
}

json_t *footprint_on_shards(const struct chxa_record *record)
{
    json_t *footprint = mem_made(json_object());
    if (!chxa_record_is_root(record))
        return footprint;
    json_t *written = shares_written(record);
    json_t *nodes = chxa_branches_of(record);
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        const struct chxa_shares shares = chxa_shares_of(record, write);
        for (size_t j = 0; j < shares.n; j++) {
            add_share(footprint, &shares.items[j], write->overwrite, written);
            if (json_array_size(nodes) > 1)
                mark_ordered(footprint, &shares.items[j]);
        }
    }
    json_decref(nodes);
    json_decref(written);
    return footprint;
}

static bool has_any(const json_t *set)
{
    return json_is_true(set) || json_object_size(set) > 0;
}

/* True if the two sets have a partition in common. */
static bool sets_intersect(json_t *a, const json_t *b)
{
    if (json_is_true(a) || json_is_true(b))
        return has_any(a) && has_any(b);
    for (void *at = json_object_iter(a); at; at = json_object_iter_next(a, at))
        if (json_object_get(b, json_object_iter_key(at)))
            return true;
    return false;
}

bool footprints_clash(const json_t *a, const json_t *b, const char *table)
{
    bool is_ordered = set_of(a, table, ORDERED) && set_of(b, table, ORDERED);
    return (is_ordered && sets_intersect(set_of(a, table, FILLS), set_of(b, table, FILLS))) ||
           sets_intersect(set_of(a, table, REPLACES), set_of(b, table, REPLACES)) ||
           sets_intersect(set_of(a, table, FILLS), set_of(b, table, REPLACES)) ||
           sets_intersect(set_of(b, table, FILLS), set_of(a, table, REPLACES));
}

const char *footprints_both_replace(json_t *a, const json_t *b)
{
    for (void *at = json_object_iter(a); at; at = json_object_iter_next(a, at)) {
        const char *table = json_object_iter_key(at);
        if (sets_intersect(set_of(a, table, REPLACES), set_of(b, table, REPLACES)))
            return table;
    }
    return NULL;
}

bool footprint_replaces(const json_t *footprint, const char *table)
{
    return has_any(set_of(footprint, table, REPLACES));
}

json_t *footprint_replaced_ids(const json_t *footprint, const char *table)
{
    json_t *set = set_of(footprint, table, REPLACES);
    return json_is_object(set) ? set : nullptr;
}

/* Adds what `footprint` replaces to `replaced`, and releases it. */
static void take_replaced(json_t *replaced, json_t *footprint)
{
    const char *table = NULL;
    const json_t *unused = NULL;
    json_object_foreach (footprint, table, unused) {
        json_t *set = set_of(footprint, table, REPLACES);
        json_t *before = set_of(replaced, table, REPLACES);
        if (json_is_true(set) || (before == NULL && has_any(set)))
            json_object_set_new(replaced, table, json_pack("{s:O}", REPLACES, set));
        else if (json_is_object(before))
            json_object_update(before, set);
    }
    json_decref(footprint);
}

json_t *footprint_replaced(const struct chxa_record *record)
{
    json_t *replaced = mem_made(json_object());
    take_replaced(replaced, footprint_here(record));
    take_replaced(replaced, footprint_on_shards(record));
    return replaced;
}

json_t *footprint_replaced_blindly(const struct chxa_record *record)
{
    struct chxa_record rest = *record; /* shallow */
    rest.writes = mem_array(record->n_writes, sizeof *rest.writes);
    rest.n_writes = 0;
    for (size_t i = 0; i < record->n_writes; i++)
        if (!record->writes[i].is_delete)
            rest.writes[rest.n_writes++] = record->writes[i];
    json_t *replaced = footprint_replaced(&rest);
    free(rest.writes);
    return replaced;
}

char *footprint_contested(const struct chxa_record *a, const struct chxa_record *b)
{
    json_t *of_a = footprint_replaced(a);
    json_t *of_b = footprint_replaced(b);
    char *table = mem_strdup(footprints_both_replace(of_a, of_b));
    json_decref(of_a);
    json_decref(of_b);
    return table;
}
