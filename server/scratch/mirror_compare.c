/* SPDX-License-Identifier: Apache-2.0
 *
 * See mirror_compare.h.
 */
#include "scratch/mirror_compare.h"

#include "base/mem.h"
#include "ch/ch_bytes.h"
#include "proto/member.h"
#include "proto/text.h"
#include "scratch/outbox.h"
#include "scratch/seal.h"
#include "sql/sql.h"
#include "sql/sql_same.h"
#include "sql/table_engine.h"
#include "sql/table_text.h"
#include "sql/view_text.h"

#include <stdlib.h>
#include <string.h>

enum cell { CELL_KIND, CELL_DATABASE, CELL_NAME, CELL_TEXTS };
enum table_text { TEXT_CREATE, TEXT_ENGINE };
enum column_text { COLUMN_NAME, COLUMN_TYPE, COLUMN_KIND, COLUMN_EXPRESSION };

/* ---- the query ---- */

static void put_which(const struct mirror_copies *copies, bool with_views, const char *column,
                      struct buf *sql)
{
    const struct view_graph *graph = copies->graph;
    struct buf databases = {0}, names = {0};
    for (size_t i = 0; i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        sql_put(&databases, i ? ", %q, %q" : "%q, %q", table->database, copies->tables[i].database);
        sql_put(&names, i ? ", %q, %q" : "%q, %q", table->table, copies->tables[i].name);
    }
    for (size_t i = 0; with_views && i < graph->n_views; i++) {
        sql_put(&databases, ", %q, %q", graph->views[i].database, copies->view_databases[i]);
        sql_put(&names, ", %q", graph->views[i].name);
    }
    sql_put(sql, " WHERE database IN (%s) AND %s IN (%s)", buf_str(&databases), column,
            buf_str(&names));
    buf_clear(&databases);
    buf_clear(&names);
}

void mirror_compare_put_sql(const struct mirror_copies *copies, struct buf *sql)
{
    buf_puts(sql, "SELECT 'table', database, name, [hex(create_table_query), hex(engine_full)]"
                  " FROM system.tables");
    put_which(copies, true, "name", sql);
    buf_puts(sql, " UNION ALL SELECT 'column', database, table, [hex(name), hex(type),"
                  " hex(default_kind), hex(default_expression)] FROM system.columns");
    put_which(copies, false, "table", sql);
}

/* Returns the texts of each row of that kind and table, for the caller to decref. */
static json_t *texts_of(const json_t *rows, const char *kind, const char *database,
                        const char *name)
{
    json_t *texts = json_array();
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        if (strcmp(member_at(row, CELL_NAME), name) == 0 &&
            strcmp(member_at(row, CELL_DATABASE), database) == 0 &&
            strcmp(member_at(row, CELL_KIND), kind) == 0)
            json_array_append(texts, json_array_get(row, CELL_TEXTS));
    }
    return texts;
}

/* Returns a table's CREATE or engine clause from the rows, or "" if there is no such table. */
static const char *text_of(const json_t *rows, const char *database, const char *name,
                           enum table_text which)
{
    json_t *found = texts_of(rows, "table", database, name);
    const char *text = member_at(json_array_get(found, 0), which); /* `rows` holds it */
    json_decref(found);
    return text;
}

/* ---- tables ---- */

struct pair {
    const struct ch_table *table;
    const struct scratch *copy;
    struct sql_sameness rules;
};

static bool is_same_column(const json_t *original, const json_t *copy, const struct pair *pair)
{
    for (size_t i = COLUMN_NAME; i < COLUMN_EXPRESSION; i++)
        if (strcmp(member_at(original, i), member_at(copy, i)) != 0)
            return false;
    return sql_same(member_at(original, COLUMN_EXPRESSION), member_at(copy, COLUMN_EXPRESSION),
                    &pair->rules);
}

static char *compare_columns(const json_t *rows, const struct pair *pair)
{
    json_t *originals = texts_of(rows, "column", pair->table->database, pair->table->table);
    json_t *copies = texts_of(rows, "column", pair->copy->database, pair->copy->name);
    size_t n = json_array_size(originals);
    char *what = NULL;
    /* Our own column is not the last on 18.16, which lists the columns by their kind. */
    const char *added = pair->table->route ? OUTBOX_SHARD_COLUMN : SEAL_COLUMN_NAME;
    for (size_t i = 0; json_array_size(copies) > n && i <= n; i++)
        if (strcmp(member_at(json_array_get(copies, i), COLUMN_NAME), added) == 0)
            json_array_remove(copies, i);
    for (size_t i = 0; i < n && what == NULL; i++)
        if (!is_same_column(json_array_get(originals, i), json_array_get(copies, i), pair))
            what =
                mem_printf("the column %s", member_at(json_array_get(originals, i), COLUMN_NAME));
    if (what == NULL && (n == 0 || n != json_array_size(copies)))
        what = mem_strdup("the number of columns");
    json_decref(originals);
    json_decref(copies);
    return what;
}

/* Returns the column of that name, or NULL. */
static json_t *find_column(const json_t *columns, const char *name)
{
    for (size_t i = 0; i < json_array_size(columns); i++)
        if (strcmp(member_at(json_array_get(columns, i), COLUMN_NAME), name) == 0)
            return json_array_get(columns, i);
    return NULL;
}

static char *compare_inbox(const json_t *rows, const struct pair *pair,
                           const struct inbox_columns *listed)
{
    json_t *originals = texts_of(rows, "column", pair->table->database, pair->table->table);
    json_t *copies = texts_of(rows, "column", pair->copy->database, pair->copy->name);
    char *what = NULL;
    for (size_t i = 0; i < listed->n && what == NULL; i++)
        if (find_column(copies, listed->names[i]) == NULL)
            what = mem_printf("the column %s", listed->names[i]);
    for (size_t i = 0; i < json_array_size(copies) && what == NULL; i++) {
        const json_t *copy = json_array_get(copies, i);
        const char *name = member_at(copy, COLUMN_NAME);
        json_t *original = find_column(originals, name);
        if (inbox_columns_have(listed, name) &&
            strcmp(member_at(original, COLUMN_KIND), "EPHEMERAL") == 0)
            json_array_set_new(original, COLUMN_KIND, json_string("DEFAULT"));
        if (!is_same_column(original, copy, pair))
            what = mem_printf("the column %s", name);
    }
    json_decref(originals);
    json_decref(copies);
    return what;
}

/* The settings add_minmax_index_for_… make these, and we compare the settings. Whether a CREATE
 * lists them depends on the table's ALTERs. */
#define IMPLICIT_INDEX "INDEX auto_minmax_index_"

/* Returns what the list of a CREATE says beyond system.columns. Only constraints matter in a table
 * that keeps no rows. */
static char *list_beyond_columns(const char *create, bool keeps_rows)
{
    static const char *const kinds[] = {"CONSTRAINT ", "INDEX ", "PROJECTION "};
    char *list = table_engine_columns_of(create);
    const char *end = list ? list + strlen(list) : NULL, *next;
    struct buf text = {0};
    for (const char *at = list; at && at < end && (next = table_text_element(at, end));
         at = next + 1) {
        at += strspn(at, " \n");
        const char *from = keeps_rows && *at == '`' ? table_text_behind(at, next, "TTL") : NULL;
        for (size_t i = 0; i < (keeps_rows ? sizeof kinds / sizeof kinds[0] : 1); i++)
            if (strncmp(at, kinds[i], strlen(kinds[i])) == 0)
                from = at;
        if (from && strncmp(at, IMPLICIT_INDEX, strlen(IMPLICIT_INDEX)) != 0 &&
            !chxa_has_prefix(at, "CONSTRAINT " INBOX_GUARD " "))
            buf_printf(&text, "%.*s; ", (int)(next - from), from);
    }
    char *beyond = mem_strdup(buf_str(&text));
    buf_clear(&text);
    free(list);
    return beyond;
}

static bool is_same_list(const json_t *rows, const struct pair *pair)
{
    const struct ch_table *table = pair->table;
    if (strcmp(table->engine, TABLE_ALIAS) == 0) /* it has the list of another table */
        return true;
    char *original = list_beyond_columns(text_of(rows, table->database, table->table, TEXT_CREATE),
                                         table->n_disks);
    char *copy = list_beyond_columns(
        text_of(rows, pair->copy->database, pair->copy->name, TEXT_CREATE), table->n_disks);
    bool same = sql_same(original, copy, &pair->rules);
    free(original);
    free(copy);
    return same;
}

/* Returns the clause without what a copy must change, and without empty parentheses after the name. */
static char *engine_in_common(const char *engine_full, const struct ch_table *table,
                              const struct mirror_copies *copies)
{
    const struct ch_caps *caps = copies->caps;
    char *plain = table_engine_plain(engine_full);
    if (plain == NULL)
        return mem_strdup(engine_full);
    if (copies->has_sealed_key) {
        char *sealed = seal_engine(plain);
        free(plain);
        plain = sealed;
    }
    char *pinned = table->tiered ? table_engine_on_disk(plain, "") : NULL;
    char *changed = mem_printf("table_disk = 0, disk = 0, storage_policy = 0%s%s",
                               *caps->scratch_settings ? ", " : "", caps->scratch_settings);
    char *common = table_engine_with_settings(pinned ? pinned : plain, "", changed);
    char *after_name = common + strcspn(common, "( ");
    if (strncmp(after_name, "()", 2) == 0)
        memmove(after_name, after_name + 2, strlen(after_name + 2) + 1);
    free(changed);
    free(pinned);
    free(plain);
    return common;
}

/* True if both tables have the same engine clause, apart from what a copy must change. Disks are
 * not compared, because the parts' paths show where they are. */
static bool is_same_engine(const json_t *rows, const struct pair *pair,
                           const struct mirror_copies *copies)
{
    const struct ch_table *table = pair->table;
    struct sql_sameness rules = pair->rules;
    char *original =
        engine_in_common(text_of(rows, table->database, table->table, TEXT_ENGINE), table, copies);
    char *copy = engine_in_common(
        text_of(rows, pair->copy->database, pair->copy->name, TEXT_ENGINE), table, copies);
    rules.may_add_settings = true;
    bool same = sql_same(original, copy, &rules);
    free(original);
    free(copy);
    return same;
}

static char *compare_table(const struct mirror_copies *copies, const json_t *rows, size_t i)
{
    const struct ch_table *table = &copies->graph->tables[i];
    const struct pair pair = {table, &copies->tables[i], {.database = table->database}};
    bool is_full = copies->listed == NULL;
    char *what =
        is_full ? compare_columns(rows, &pair) : compare_inbox(rows, &pair, copies->listed);
    if (what == NULL && is_full && !is_same_list(rows, &pair))
        what = mem_strdup("an index, a projection, a constraint or a column's TTL");
    if (what == NULL && is_full && table->n_disks && !is_same_engine(rows, &pair, copies))
        what = mem_strdup("its engine, a key, its TTL or a setting");
    char *why = what ? mem_printf("the scratch table for %s.%s differs from it in %s",
                                  table->database, table->table, what)
                     : NULL;
    free(what);
    return why;
}

/* ---- views ---- */

/* Returns the SELECT within a view's CREATE, or "" if the text is no view's. */
static const char *select_of(const char *create)
{
    char *database = NULL, *table = NULL;
    size_t select;
    bool is_view = view_text_read(create, &database, &table, &select);
    free(database);
    free(table);
    return is_view ? create + select : "";
}

static char *compare_view(const struct mirror_copies *copies, const json_t *rows, size_t i)
{
    const struct view *view = &copies->graph->views[i];
    if (strncmp(view->definition, TABLE_ALIAS, strlen(TABLE_ALIAS)) == 0) /* it is made up */
        return NULL;
    const char *original = select_of(text_of(rows, view->database, view->name, TEXT_CREATE));
    const char *create = text_of(rows, copies->view_databases[i], view->name, TEXT_CREATE);
    const struct sql_sameness rules = {
        .database = view->database, .mirror = copies->mirror, .may_unquote = copies->is_inbox};
    struct buf fed = {};
    char *definer = copies->is_inbox ? view_reads_definer(create) : NULL;
    if (copies->is_inbox)
        inbox_put_fed(view, original, copies->tables, &fed);
    bool same = *original && definer == NULL &&
                sql_same(copies->is_inbox ? buf_str(&fed) : original, select_of(create), &rules);
    buf_clear(&fed);
    free(definer);
    return same ? NULL
                : mem_printf("the copy of the view %s.%s has another SELECT", view->database,
                             view->name);
}

char *mirror_compare(const struct mirror_copies *copies, const json_t *rows)
{
    char *why = NULL;
    ch_bytes_decode(rows, CELL_TEXTS, CH_BYTES_RAW);
    for (size_t i = 0; i < copies->graph->n_tables && why == NULL; i++)
        why = compare_table(copies, rows, i);
    for (size_t i = 0; i < copies->graph->n_views && why == NULL; i++)
        why = compare_view(copies, rows, i);
    return why;
}
