/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_filters.h. A table's new rows and its stored rows have separate entries, because the first
 * are in the mirror.
 */
#include "views/readers/view_filters.h"

#include "base/mem.h"
#include "ch/ch_codes.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "views/view_swaps.h"

#include <stdlib.h>
#include <string.h>

/* What the INSERT throws, with the entry's index. */
#define SPLIT_ROW "chxa: the readers of table %zu disagree"

/* ---- collecting ---- */

static bool is_entry_for(const json_t *entry, const char *database, const char *table)
{
    return strcmp(member_text(entry, "table"), table) == 0 &&
           strcmp(member_text(entry, "database"), database) == 0;
}

/* Returns the entry for the table's new rows (is_source) or for its stored rows, or NULL. */
static json_t *find_entry(const struct view_filters *filters, const char *database,
                          const char *table, bool is_source)
{
    json_t *entry;
    size_t i;
    json_array_foreach (filters->tables, i, entry)
        if (is_entry_for(entry, database, table) && member_true(entry, "is_source") == is_source)
            return entry;
    return NULL;
}

static void set_text(json_t *object, const char *key, const char *text)
{
    json_object_set_new_nocheck(object, key, json_string_nocheck(text));
}

static void set_view(json_t *object, const char *key, const struct view *view)
{
    char *name = mem_printf("%s.%s", view->database, view->name);
    set_text(object, key, name);
    free(name);
}

void view_filters_add(struct view_filters *filters, const struct view *view,
                      const struct view_read *read, const char *filter, const char *policy)
{
    json_t *entry = find_entry(filters, read->database, read->table, read->is_source);
    if (filters->tables == NULL)
        filters->tables = mem_made(json_array());
    if (entry == NULL) {
        entry = mem_made(json_pack("{s:b}", "is_source", read->is_source));
        set_text(entry, "database", read->database);
        set_text(entry, "table", read->table);
        json_array_append_new(filters->tables, entry);
    }
    json_object_set_new_nocheck(member_object(entry, "filters"), filter, json_true());
    if (*filter) {
        set_view(entry, "view", view);
        set_text(entry, "policy", policy);
    }
}

void view_filters_keep_bare(struct view_filters *filters, const char *table)
{
    if (filters->bare == NULL)
        filters->bare = mem_made(json_object());
    json_object_set_new_nocheck(filters->bare, table ? table : "", json_true());
}

void view_filters_add_read(struct view_filters *filters, const struct view *view, const char *table)
{
    if (filters->reads == NULL)
        filters->reads = mem_made(json_object());
    set_view(filters->reads, table, view);
}

void view_filters_clear(struct view_filters *filters)
{
    json_decref(filters->tables);
    json_decref(filters->bare);
    json_decref(filters->reads);
    *filters = (struct view_filters){0};
}

/* ---- checking ---- */

/* True if at least one reader of the entry's table needs a filter. */
static bool is_filtered(const json_t *entry)
{
    return json_object_get(entry, "policy") != NULL;
}

/* True if the readers of the entry's table do not all have the same filter. */
static bool readers_disagree(const json_t *entry)
{
    return json_object_size(json_object_get(entry, "filters")) > 1;
}

/* True if the entry filters stored rows that something else in the write must read unfiltered. */
static bool limits_unfiltered_read(const struct view_filters *filters, const json_t *entry)
{
    return is_filtered(entry) && !member_true(entry, "is_source") &&
           (json_object_get(filters->bare, "") ||
            json_object_get(filters->bare, member_text(entry, "table")));
}

int view_filters_check(const struct view_filters *filters, const struct view_graph *graph,
                       struct error *error)
{
    const json_t *entry;
    size_t i;
    json_array_foreach (filters->tables, i, entry)
        if (limits_unfiltered_read(filters, entry))
            return error_set(
                error, CHXA_E_TARGET_HAS_VIEWS,
                "the materialized view %s needs the filter of the row policy %s, which would also "
                "limit another read of this write: its SELECT, a filter, a dictionary, or one that "
                "goes through a cluster, a Merge table or a plain view's DEFINER. Give the view a "
                "DEFINER who is exempt, or write with views=skip",
                member_text(entry, "view"), member_text(entry, "policy"));
    for (i = 0; i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        if (json_object_get(filters->reads, table->table))
            return error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                             "a row policy of the materialized view %s reads %s.%s, and would miss "
                             "what this write changes there: give the view a DEFINER who is "
                             "exempt, or write with views=skip",
                             member_text(filters->reads, table->table), table->database,
                             table->table);
    }
    return 0;
}

const char *view_filters_doubt(const struct view_filters *filters)
{
    const json_t *entry;
    size_t i;
    json_array_foreach (filters->tables, i, entry)
        if (readers_disagree(entry) || limits_unfiltered_read(filters, entry))
            return member_text(entry, "policy");
    return NULL;
}

/* Returns a policy of `one` whose table has other filters in `other`, or NULL. */
static const char *missing_in(const struct view_filters *one, const struct view_filters *other)
{
    const json_t *entry;
    size_t i;
    json_array_foreach (one->tables, i, entry) {
        const json_t *like =
            find_entry(other, member_text(entry, "database"), member_text(entry, "table"),
                       member_true(entry, "is_source"));
        if (is_filtered(entry) &&
            !json_equal(json_object_get(entry, "filters"), json_object_get(like, "filters")))
            return member_text(entry, "policy");
    }
    return NULL;
}

const char *view_filters_differ(const struct view_filters *one, const struct view_filters *other)
{
    const char *policy = missing_in(one, other);
    return policy ? policy : missing_in(other, one);
}

/* ---- the INSERT ---- */

/* Appends the filter for one table. If its readers have several, the expression throws on a row
 * that passes only some of them. It sums the filters instead of joining them with AND, because
 * ClickHouse would apply one of them first, and so hide a row from the comparison. */
static void put_filter(const json_t *entry, size_t index, struct buf *out)
{
    json_t *filters = json_object_get(entry, "filters"), *unused;
    const char *filter;
    struct buf sum = {0};
    if (!readers_disagree(entry)) {
        buf_puts(out, json_object_iter_key(json_object_iter(filters)));
        return;
    }
    json_object_foreach (filters, filter, unused)
        buf_printf(&sum, "%sif(%s, 1, 0)", sum.len ? " + " : "", *filter ? filter : "1");
    buf_printf(out, "throwIf((%s) %% %zu != 0, '" SPLIT_ROW "') + %s > 0", buf_str(&sum),
               json_object_size(filters), index, buf_str(&sum));
    buf_clear(&sum);
}

/* Appends 'database.table':'filter' to a map literal. The caller adds the closing brace. */
static void put_map_entry(struct buf *map, const char *database, const char *table,
                          const char *filter)
{
    char *name = mem_printf("%s.%s", database, table);
    sql_put(map, "%s%q:%q", map->len ? "," : "{", name, filter);
    free(name);
}

char *view_filters_setting(const struct view_filters *filters, const struct view_graph *graph,
                           const struct scratch *copies)
{
    const struct scratch *previews = copies + graph->n_tables;
    struct buf map = {0}, filter = {0};
    const json_t *entry;
    size_t at;
    json_array_foreach (filters->tables, at, entry) {
        bool is_source = member_true(entry, "is_source");
        if (!is_filtered(entry))
            continue;
        put_filter(entry, at, &filter);
        for (size_t i = 0; is_source && i < graph->n_tables; i++)
            if (is_entry_for(entry, graph->tables[i].database, graph->tables[i].table))
                put_map_entry(&map, copies[i].database, copies[i].name, buf_str(&filter));
        for (size_t i = 0; !is_source && i < view_swaps_previews(graph); i++)
            if (is_entry_for(entry, graph->swaps[i].database, graph->swaps[i].name))
                put_map_entry(&map, previews[i].database, previews[i].name, buf_str(&filter));
        if (!is_source)
            put_map_entry(&map, member_text(entry, "database"), member_text(entry, "table"),
                          buf_str(&filter));
        buf_clear(&filter);
    }
    if (map.len)
        buf_puts(&map, "}");
    return map.len ? buf_take(&map) : NULL;
}

void view_filters_explain(const struct view_filters *filters, int ch_code, struct error *error)
{
    const json_t *entry;
    size_t i;
    json_array_foreach (filters->tables, i, entry) {
        char *thrown = mem_printf("Exception: " SPLIT_ROW, i);
        if (ch_code == CH_FUNCTION_THROW_IF_VALUE_IS_NON_ZERO &&
            strstr(error_message(error), thrown))
            error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                      "the row policy %s hides a row from the materialized view %s, but not from "
                      "every user as whom views may read %s.%s. In a transaction, all views must "
                      "see the same rows of a table: give them the same DEFINER, or write with "
                      "views=skip",
                      member_text(entry, "policy"), member_text(entry, "view"),
                      member_text(entry, "database"), member_text(entry, "table"));
        free(thrown);
    }
}
