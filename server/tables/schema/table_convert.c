/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_convert.h.
 */
#include "tables/schema/table_convert.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/table_text.h"
#include "tables/schema/table_renames.h"
#include "tables/schema/table_schema_private.h"
#include "tables/table.h"

#include <stdlib.h>
#include <string.h>

/* Returns `wide` with a member "added", which lists the columns that parts of `narrow` lack, so
 * that they get their defaults. The text is malloc'd, or NULL if such a column has a TTL. */
static char *widened(const char *narrow, const char *wide)
{
    json_t *before = json_loads(narrow, 0, NULL), *after = json_loads(wide, 0, NULL);
    json_t *columns = json_object_get(after, "columns"), *added = json_object(), *column;
    const char *name;
    bool has_ttl = false;
    json_object_update(added, json_object_get(before, "added"));
    json_object_update(added, json_object_get(after, "added"));
    json_object_foreach (columns, name, column)
        if (!find_column(json_object_get(before, "columns"), name)) {
            json_object_set_new(added, name, json_true());
            has_ttl = has_ttl || strstr(member_at(column, COLUMN_RULE), "TTL ");
        }
    json_object_set_new(after, "added", added);
    char *text = has_ttl ? NULL : json_dumps(after, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(before);
    json_decref(after);
    return text;
}

static bool fits(const char *staged, const char *now)
{
    json_t *before = json_loads(staged, 0, NULL), *after = json_loads(now, 0, NULL);
    char *why = schema_compare_rows(before, after);
    bool is_alike = why == NULL;
    free(why);
    json_decref(before);
    json_decref(after);
    return is_alike;
}

char *table_schema_merge(const char *a, const char *b)
{
    return fits(a, b) ? widened(a, b) : fits(b, a) ? widened(b, a) : NULL;
}

/* Returns a stored column of `from` that `in` does not store, or NULL. */
static const char *missing_column(json_t *from, const json_t *in)
{
    const char *name;
    json_t *each;
    json_object_foreach (from, name, each)
        if (find_column(from, name) && !find_column(in, name))
            return name;
    return NULL;
}

#define RENAMED "the column %s was renamed to %s"

/* Returns a reason to refuse the conversion if a column was renamed, or NULL. The conversion goes
 * by names. So it would put a renamed column's values into the column that has its old name now, or
 * a dropped column's into the one that took its name. */
static char *find_renamed(const json_t *before, const json_t *after)
{
    const json_t *known = json_object_get(before, "alters"),
                 *new = json_object_get(after, "columns");
    json_t *old = json_object_get(before, "columns"), *listed = json_object_get(after, "alters");
    const char **alters = mem_array(json_object_size(listed), sizeof *alters), *key;
    size_t n = 0;
    json_t *each;
    json_object_foreach (listed, key, each)
        if (known && !json_object_get(known, key)) /* the first release's schemas have no list */
            alters[n++] = key;
    /* A rebuilt table's own column may take the name that the staged rows have for it. */
    bool is_rebuilt = strcmp(member_text(before, "uuid"), member_text(after, "uuid")) != 0;
    char *why = NULL;
    json_object_foreach (old, key, each) {
        char *name = table_renames_follow(alters, n, key);
        char *origin = table_renames_origin(alters, n, key);
        if (name && strcmp(name, key) != 0 && find_column(new, name))
            why = mem_printf(RENAMED, key, name);
        else if (origin && strcmp(origin, key) != 0 && find_column(new, key) &&
                 (!is_rebuilt || find_column(old, origin)))
            why = mem_printf(RENAMED, origin, key);
        free(name);
        free(origin);
        if (why)
            break;
    }
    free(alters);
    return why;
}

bool table_schema_has_renames(const char *staged, const char *now, char **why)
{
    json_t *before = json_loads(staged, 0, NULL);
    json_t *after = json_loads(now, 0, NULL);
    char *alter = schema_compare_alters(before, after);
    char *renamed = find_renamed(before, after);
    bool has_renames = alter != NULL;
    if (renamed)
        mem_replace(why, renamed);
    free(renamed);
    free(alter);
    json_decref(before);
    json_decref(after);
    return has_renames;
}

static void put_key(struct buf *sql, const char *clause, const char *key)
{
    if (*key)
        buf_printf(sql, " %s (%s)", clause, key);
}

/* Lists the settings of `from` that `other` lacks or has otherwise. The disk is not ours to choose. */
static char *differing_settings(const json_t *from, const json_t *other)
{
    json_t *pieces = json_object_get(from, "pieces"), *each;
    struct buf list = {0};
    const char *name;
    json_object_foreach (pieces, name, each)
        if (chxa_has_prefix(name, PIECE_SETTING) && strcmp(name, PIECE_SETTING "disk") != 0 &&
            !json_equal(each, json_object_get(json_object_get(other, "pieces"), name)))
            buf_printf(&list, "%s%s = %s", list.len ? ", " : "", name + strlen(PIECE_SETTING),
                       json_string_value(each));
    return buf_take(&list);
}

/* Appends the table's current settings, but with the old values of those that the parts may depend
 * on. */
static void put_settings(struct buf *sql, const json_t *before, const json_t *after,
                         const struct ch_table *now)
{
    char *old = differing_settings(before, after), *new = differing_settings(after, before);
    char *engine =
        table_engine_with_settings(now->engine_full, old, schema_is_old(before) ? "" : new);
    const char *settings;
    table_engine_clauses(engine, &settings);
    buf_printf(sql, " %s", settings);
    free(engine);
    free(old);
    free(new);
}

static void put_engine(struct buf *sql, const json_t *before, const struct ch_table *now)
{
    const char *arguments = member_text(before, "arguments"),
               *sorting = member_text(before, "sorting_key");
    buf_printf(sql, " ENGINE = %s", member_text(before, "engine"));
    if (*arguments)
        buf_printf(sql, "(%s)", arguments);
    if (!now->old_syntax) { /* the old syntax has the keys in its arguments */
        put_key(sql, "PARTITION BY", member_text(before, "partition_key"));
        if (strcmp(member_text(before, "primary_key"), sorting) != 0)
            put_key(sql, "PRIMARY KEY", member_text(before, "primary_key"));
        put_key(sql, "ORDER BY", *sorting ? sorting : "tuple()");
        put_key(sql, "SAMPLE BY", member_text(before, "sampling_key"));
    }
}

/* Returns the length of a column's rule without its TTL. */
static size_t schema_default_len(const char *rule)
{
    const char *end = rule + strlen(rule), *ttl = table_text_behind(rule, end, "TTL");
    return (size_t)((ttl ? ttl - strlen(" TTL") : end) - rule);
}

static bool names_ephemeral(const char *rule, json_t *columns)
{
    const char *name;
    json_t *column;
    json_object_foreach (columns, name, column)
        if (chxa_has_prefix(member_at(column, COLUMN_RULE), "EPHEMERAL") &&
            schema_names(rule, name))
            return true;
    return false;
}

bool table_keeps_rows_as_sent(const struct ch_table *table)
{
    bool keeps = strcmp(table->engine, "MergeTree") == 0;
    structure_foreach (table->structure, column)
        keeps = keeps && !chxa_has_prefix(column->rule, "EPHEMERAL");
    return keeps;
}

/* True for a MATERIALIZED column with a new expression or a changed alias in it, unless that needs
 * values which no part stores: those of an EPHEMERAL column, or of rows that the engine has added
 * up. The others keep their values: now() or a dictionary would give different ones. */
static bool is_computed_again(const json_t *before, const json_t *after, const char *name)
{
    json_t *columns = json_object_get(after, "columns");
    const char *was = member_at(find_column(json_object_get(before, "columns"), name), COLUMN_RULE);
    const char *is = member_at(find_column(columns, name), COLUMN_RULE);
    const char *engine = member_text(before, "engine");
    bool has_whole_rows = strcmp(engine, "MergeTree") == 0 || strstr(engine, "Replacing") ||
                          strstr(engine, "Collapsing");
    return has_whole_rows && chxa_has_prefix(was, "MATERIALIZED ") &&
           chxa_has_prefix(is, "MATERIALIZED ") && !names_ephemeral(is, columns) &&
           (schema_default_len(was) != schema_default_len(is) ||
            strncmp(was, is, schema_default_len(is)) != 0 || schema_redefined(before, after, was));
}

static void put_columns(struct buf *sql, struct buf *carried, const json_t *before,
                        const json_t *after, bool keeps_values)
{
    const json_t *added = json_object_get(before, "added"),
                 *new = json_object_get(after, "columns");
    const char *separator = "", *name;
    json_t *old = json_object_get(before, "columns"), *each;
    json_object_foreach (old, name, each) {
        const json_t *column = find_column(old, name), *now = find_column(new, name);
        if (column == NULL)
            continue;
        sql_put(sql, "%s%i %s", separator, name, member_at(column, COLUMN_TYPE));
        if (json_object_get(added, name))
            buf_printf(sql, " %s", member_at(column, COLUMN_RULE));
        separator = ", ";
        if (now && (keeps_values || !is_computed_again(before, after, name)))
            sql_put(carried, "%s%i", carried->len ? separator : "", name);
    }
}

json_t *table_schema_gone(const char *staged, const char *now)
{
    json_t *before = json_loads(staged, 0, NULL), *after = json_loads(now, 0, NULL);
    json_t *old = json_object_get(before, "columns"), *gone = mem_made(json_array()), *each;
    const char *name;
    json_object_foreach (old, name, each)
        if (find_column(old, name) && !find_column(json_object_get(after, "columns"), name))
            json_array_append_new(gone, json_string(name));
    json_decref(before);
    json_decref(after);
    return gone;
}

/* ClickHouse lets no ALTER change the ids. */
bool table_schema_same_partitions(const char *staged, const char *now)
{
    json_t *before = json_loads(staged, 0, NULL);
    json_t *after = json_loads(now, 0, NULL);
    const char *key = member_text(before, "partition_key");
    bool is_same = strcmp(key, member_text(after, "partition_key")) == 0 &&
                   !schema_names_retyped(before, after, key);
    json_decref(before);
    json_decref(after);
    return is_same || table_schema_same_table(staged, now);
}

bool table_schema_old_table(const char *staged, const struct ch_table *now, bool saw_drops,
                            bool keeps_values, const char *database, const char *name,
                            struct buf *ret_sql, char **ret_columns, char **ret_why)
{
    json_t *before = json_loads(staged, 0, NULL), *after = json_loads(now->schema, 0, NULL);
    json_t *old = json_object_get(before, "columns"), *new = json_object_get(after, "columns");
    const char *gone = missing_column(old, new), *added = missing_column(new, old);
    char *renamed = find_renamed(before, after);
    *ret_why = renamed ? mem_printf("%s: rename it back first", renamed) : NULL;
    free(renamed);
    if (*ret_why == NULL && gone && added && !saw_drops)
        *ret_why = mem_printf("the column %s is gone and %s is new: the column may have been "
                              "renamed or copied. If it was not, add %s again until the commit has "
                              "ended. If it was renamed, rename it back until then",
                              gone, added, gone);
    if (*ret_why == NULL) {
        struct buf carried = {0};
        sql_put(ret_sql, "CREATE TABLE %t (", database, name);
        put_columns(ret_sql, &carried, before, after, keeps_values);
        buf_puts(ret_sql, ")");
        put_engine(ret_sql, before, now);
        put_settings(ret_sql, before, after, now);
        if (carried.len)
            *ret_columns = mem_strdup(buf_str(&carried));
        else
            *ret_why = mem_strdup("no column of the old structure is left");
        buf_clear(&carried);
    }
    json_decref(before);
    json_decref(after);
    return *ret_why == NULL;
}

/* Finds the minus signs of numbers, but not those of dates or exponents. */
#define MINUS "(?:^|[^0-9A-Za-z])-[0-9]"

/* A value fits if it keeps its text, or comes back when it is converted to its old type. A number that
 * has wrapped between signed and unsigned comes back too, so its sign must also stay. */
static void put_misfit(struct buf *sql, const char *name, const char *was, const char *is)
{
    struct buf old = {0}, new = {0}, back = {0};
    sql_put(&old, "ifNull(toString(%i), 'NULL')", name);
    sql_put(&new, "ifNull(toString(CAST(%i, %q)), 'NULL')", name, is);
    sql_put(&back, "ifNull(toString(CAST(CAST(%i, %q), %q)), 'NULL')", name, is, was);
    sql_put(sql,
            "(%s != %s AND (%s != %s OR length(extractAll(%s, %q)) != length(extractAll(%s, %q))))",
            new.data, old.data, back.data, old.data, new.data, MINUS, old.data, MINUS);
    buf_clear(&old);
    buf_clear(&new);
    buf_clear(&back);
}

char *table_schema_put_misfit(const char *staged, const char *now, struct buf *sql)
{
    json_t *before = json_loads(staged, 0, NULL), *after = json_loads(now, 0, NULL);
    json_t *old = json_object_get(before, "columns"), *each;
    struct buf names = {0};
    const char *name;
    json_object_foreach (old, name, each) {
        const char *was = member_at(find_column(old, name), COLUMN_TYPE);
        const char *is =
            member_at(find_column(json_object_get(after, "columns"), name), COLUMN_TYPE);
        if (*was == '\0' || *is == '\0' || strcmp(was, is) == 0 ||
            is_computed_again(before, after, name))
            continue;
        buf_puts(sql, names.len ? " OR " : "");
        put_misfit(sql, name, was, is);
        buf_printf(&names, "%s%s %s", names.len ? " or " : "", name, is);
    }
    json_decref(before);
    json_decref(after);
    return names.len ? buf_take(&names) : NULL;
}

char *table_schema_misplaced(const char *staged, const struct ch_table *now)
{
    json_t *before = json_loads(staged, 0, NULL);
    /* A released revision noted neither the copies nor the replication. */
    bool may_be_copies = schema_is_old(before) && !table_schema_same_table(staged, now->schema);
    bool has_copies = member_number(before, "copies") > 1;
    bool was_replicated = member_true(before, "replicated");
    json_decref(before);
    if (now->replicated && !was_replicated && (has_copies || may_be_copies))
        return mem_printf("it is a Replicated table, and each server of its shard %s staged the "
                          "same rows, which would double them. Roll back and write them again",
                          has_copies ? "has" : "may have");
    if (!now->replicated && was_replicated && has_copies)
        return mem_strdup("it is no longer a Replicated table, so the other servers of its shard "
                          "would not get the rows. Roll back and write them again");
    return NULL;
}
