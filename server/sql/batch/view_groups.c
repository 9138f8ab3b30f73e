/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_groups.h.
 */
#include "sql/batch/view_groups.h"

#include "base/buf.h"
#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/batch/view_rows.h"
#include "sql/select_text.h"
#include "sql/view_text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* For each aggregate function, the one that joins its results. */
static const struct {
    const char *function, *joined_by;
} functions[] = {
    {"count", "sum"}, {"countIf", "sum"},   {"sum", "sum"},
    {"sumIf", "sum"}, {"min", "min"},       {"max", "max"},
    {"any", "any"},   {"sumMap", "sumMap"}, {"anyLast", "anyLast"},
};

/* ---- text ---- */

/* True if the text has a name that is a key of `names`. */
static bool mentions(const char *text, const json_t *names)
{
    struct insert_lexer lexer = select_lexer(text);
    struct token token = insert_lexer_next(&lexer);
    bool found = false;
    for (; !found && token.kind != TOKEN_END && token.kind != TOKEN_ERROR;
         token = insert_lexer_next(&lexer)) {
        if (token.kind != TOKEN_WORD && token.kind != TOKEN_QUOTED)
            continue;
        char *name = token_name(&lexer, &token);
        found = name == NULL || json_object_get(names, name);
        free(name);
    }
    return found;
}

/* Adds each `expression AS name` or `name` of the list to `into`. False if it has anything else. */
static bool read_list(const char *list, json_t *into)
{
    struct insert_lexer lexer = select_lexer(list);
    bool all = true, more = true, has_alias;
    while (more) {
        char *item = select_until(&lexer, ",", &more);
        struct insert_lexer inner = select_lexer(item);
        char *expression = select_until(&inner, "AS", &has_alias);
        char *name = select_name(has_alias ? item + inner.pos : item);
        if (name == NULL || json_object_set_new(into, name, json_string(expression)))
            all = false;
        free(name);
        free(expression);
        free(item);
    }
    return all;
}

/* Returns the function's name if the expression is one call, with no aggregate in its arguments.
 * The caller frees it. */
static char *only_call(const char *expression)
{
    struct insert_lexer lexer = select_lexer(expression);
    struct token name = insert_lexer_next(&lexer), next = insert_lexer_next(&lexer);
    bool closed = false;
    for (; token_is_char(&lexer, &next, '('); next = insert_lexer_next(&lexer))
        free(select_until(&lexer, ")", &closed)); /* parameters, then arguments */
    if (name.kind != TOKEN_WORD || !closed || next.kind != TOKEN_END ||
        view_rows_of(expression + name.end) != VIEW_ROWS_EACH)
        return NULL;
    return mem_strndup(expression + name.begin, name.end - name.begin);
}

/* True if the GROUP BY has only what the view gives. lexer: behind GROUP. */
static bool groups_by_items(struct insert_lexer lexer, json_t *items)
{
    bool all = true, found;
    insert_lexer_next(&lexer);
    char *list = select_until(&lexer, "SETTINGS", &found);
    size_t n;
    char **keys = select_split(list, &n);
    for (size_t i = 0; all && i < n; i++) {
        char *name = select_name(keys[i]);
        const char *item;
        json_t *value;
        all = strcmp(keys[i], "ALL") == 0 || (name && json_object_get(items, name));
        json_object_foreach (items, item, value)
            all = all || strcmp(json_string_value(value), keys[i]) == 0;
        free(name);
    }
    mem_free_texts(keys, n);
    free(list);
    return all;
}

/* ---- types ---- */

static bool is_integer(const char *type)
{
    return (chxa_has_prefix(type, "Int") && isdigit((unsigned char)type[3])) ||
           chxa_has_prefix(type, "UInt");
}

static bool is_number(const char *type)
{
    return is_integer(type) || chxa_has_prefix(type, "Float") || chxa_has_prefix(type, "Decimal");
}

/* Returns the type of the values, without blanks, for the caller to free. */
static char *bare_type(const char *type)
{
    struct buf bare = {0};
    const char *end = type + strlen(type);
    if (chxa_has_prefix(type, "SimpleAggregateFunction(") && strstr(type, ", ")) {
        type = strstr(type, ", ") + 2;
        end--;
    }
    for (; chxa_has_prefix(type, "LowCardinality(") || chxa_has_prefix(type, "Nullable("); end--)
        type = strchr(type, '(') + 1;
    for (; type < end; type++)
        if (!isspace((unsigned char)*type))
            buf_append(&bare, type, 1);
    return bare.len ? buf_take(&bare) : mem_strdup("");
}

/* Returns the bits of an integer type, or the scale of a Decimal(P, S). */
static unsigned long size_of(const char *type)
{
    const char *before = strrchr(type, is_integer(type) ? 't' : ',');
    return before ? strtoul(before + 1, NULL, 10) : 0;
}

/* True if the cast keeps values apart and in order. For a sum, it is enough that it cuts no fraction
 * off: integers wrap around in any order. */
static bool cast_keeps(const char *from_type, const char *to_type, bool for_sum)
{
    char *from = bare_type(from_type), *to = bare_type(to_type);
    bool keeps = strcmp(from, to) == 0 ||
                 (chxa_has_prefix(from, "DateTime") && !chxa_has_prefix(from, "DateTime64") &&
                  chxa_has_prefix(to, "DateTime"));
    if (for_sum && (is_integer(from) || chxa_has_prefix(to, "Float")))
        keeps = is_number(from) && is_number(to);
    else if (is_integer(from) && is_integer(to))
        keeps = keeps || (size_of(from) < size_of(to) && (*from == 'U' || *to == 'I'));
    else if (chxa_has_prefix(from, "Decimal(") && chxa_has_prefix(to, "Decimal("))
        keeps = size_of(from) <= size_of(to);
    free(from);
    free(to);
    return keeps;
}

/* ---- columns ---- */

static bool ignores_order(const char *function)
{
    static const char *const prefixes[] = {"count", "sum",      "min",    "max",        "avg",
                                           "uniq",  "quantile", "median", "groupBitmap"};
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++)
        if (strncasecmp(function, prefixes[i], strlen(prefixes[i])) == 0)
            return true;
    return false;
}

/* True if merges of a column of `type` continue the aggregate function, whose result has the type
 * `given`. Without GROUP BY (has_keys), a view gives a row even if its WHERE leaves none. That
 * row's zeros change no sum, but would change a min, say. */
static bool merges_continue(const char *function, const char *given, const char *type, bool sums,
                            bool has_keys)
{
    const char *simple = strstr(function, "SimpleState");
    size_t len = simple ? (size_t)(simple - function) : strlen(function);
    if (simple == NULL && strstr(function, "State"))
        return chxa_has_prefix(type, "AggregateFunction(");
    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        if (strlen(functions[i].function) != len ||
            strncasecmp(function, functions[i].function, len) != 0)
            continue;
        bool adds = strcmp(functions[i].joined_by, "sum") == 0;
        char *wanted = mem_printf("SimpleAggregateFunction(%s,", functions[i].joined_by);
        bool fits = chxa_has_prefix(type, wanted) || (adds && sums && is_number(type));
        free(wanted);
        return fits && (adds || has_keys) && cast_keeps(given, type, adds);
    }
    return false;
}

/* True if the table's merges join the view's groups correctly in every column.
 * items: the view's expressions by name. keeps_order: the view gives one row for each of their
 * keys, and reads the source's rows in their order. Otherwise anyLast and its like would lose the
 * writes' order. */
static bool columns_merge(json_t *items, const json_t *types, const struct table_structure *table,
                          bool has_keys, bool keeps_order)
{
    const char *sorting = table->sorting_key;
    const char *partition = table->partition_key, *name;
    bool sums = strcmp(table->engine, "SummingMergeTree") == 0, good = true;
    bool needs_order = false;
    json_t *value;
    json_t *keys = json_object(), *aggregates = json_object();
    read_list(sorting, keys); /* a key may have expressions too */
    read_list(partition, keys);
    json_object_foreach (items, name, value) {
        const char *given = member_text(types, name);
        const char *type = structure_column(table, name).type;
        if (view_rows_of(json_string_value(value)) == VIEW_ROWS_EACH) {
            keeps_order = keeps_order && cast_keeps(given, type, false);
            continue;
        }
        char *function = only_call(json_string_value(value));
        good = good && function && merges_continue(function, given, type, sums, has_keys);
        needs_order = needs_order || (function && !ignores_order(function));
        json_object_set(aggregates, name, value);
        free(function);
    }
    json_object_foreach (items, name, value)
        if (json_object_get(aggregates, name) == NULL)
            good = good && json_object_get(keys, name) &&
                   !mentions(json_string_value(value), aggregates);
    structure_foreach (table, column)
        if (json_object_get(items, column->name) == NULL && column->is_stored)
            good = good && *column->rule == '\0';
    good = good && !mentions(sorting, aggregates) && !mentions(partition, aggregates);
    good = good && (keeps_order || !needs_order);
    json_decref(aggregates);
    json_decref(keys);
    return good;
}

bool view_groups_merge(const char *select, const json_t *types, const struct table_structure *table)
{
    struct insert_lexer lexer = select_lexer(select);
    struct token first = insert_lexer_next(&lexer);
    json_t *items = json_object();
    const char *engine = table->engine;
    bool has_source, has_keys;
    char *list = select_until(&lexer, "FROM", &has_source);
    char *source = select_until(&lexer, "GROUP", &has_keys);
    bool merges =
        types &&
        (strcmp(engine, "SummingMergeTree") == 0 || strcmp(engine, "AggregatingMergeTree") == 0) &&
        *table->arguments == '\0' && token_is_word(&lexer, &first, "SELECT") && has_source &&
        view_rows_of(source) == VIEW_ROWS_EACH &&
        view_rows_of(select + lexer.pos) == VIEW_ROWS_EACH && read_list(list, items) &&
        columns_merge(items, types, table, has_keys,
                      !view_text_joins(select) && groups_by_items(lexer, items));
    free(source);
    free(list);
    json_decref(items);
    return merges;
}
