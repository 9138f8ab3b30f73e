/* SPDX-License-Identifier: Apache-2.0
 *
 * See clock_keys.h.
 */
#include "views/clock_keys.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "tables/table_order.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Deeper brackets count as part of the expression around them. */
#define DEPTH_MAX 32U

static const char clocks[] =
    "now now64 nowInBlock nowInBlock64 current_timestamp localtimestamp UTCTimestamp UTC_timestamp "
    "initialQueryStartTime initial_query_start_time";

/* True if the text may call a function such as now(). This quick test saves parsing an ordinary
 * table. */
static bool may_have_clock(const char *text)
{
    return strcasestr(text, "now") || strcasestr(text, "timestamp(") ||
           strcasestr(text, "StartTime(") || strcasestr(text, "start_time(");
}

/* True for the MergeTree engines whose merges combine rows, such as ReplacingMergeTree. */
static bool combines_rows(const struct ch_table *table)
{
    return strstr(table->engine, "MergeTree") && strcmp(table->engine, "MergeTree") != 0;
}

/* True if a column of this type is an aggregate that could compare or compute with a time. min,
 * max, any and anyLast of a time do not count, because they only keep one of their values. */
static bool computes_with_time(const char *type)
{
    static const char call[] = "AggregateFunction(";
    const char *function = strstr(type, call);
    if (function == NULL)
        return false;
    function += strlen(call);
    size_t len = strcspn(function, ",");
    char *name = mem_strndup(function, len);
    const char *value = function + len + strspn(function + len, ", ");
    bool keeps = chxa_has_word("min max any anyLast", name, strncmp) &&
                 (chxa_has_prefix(value, "Date") || chxa_has_prefix(value, "Nullable(Date"));
    free(name);
    return !keeps;
}

/* ---- names ---- */

static bool is_last(const struct token *token)
{
    return token->kind == TOKEN_END || token->kind == TOKEN_ERROR;
}

/* Returns the token's unquoted name (malloc'd), or NULL if it is no word or quoted name. */
static char *name_of(struct insert_lexer *lexer, const struct token *token)
{
    bool is_name = token->kind == TOKEN_WORD || token->kind == TOKEN_QUOTED;
    return is_name ? token_name(lexer, token) : NULL;
}

/* Adds every word and quoted name in an SQL text to the set. */
static void add_names(json_t *names, const char *text, size_t len)
{
    struct insert_lexer lexer = {.text = text, .len = len};
    for (struct token at = insert_lexer_next(&lexer); !is_last(&at);
         at = insert_lexer_next(&lexer)) {
        char *name = name_of(&lexer, &at);
        if (name)
            json_object_set_new(names, name, json_true());
        free(name);
    }
}

/* True if the set has the name of a function such as now(). Frees the set. */
static bool has_clock(json_t *names)
{
    bool has = false;
    const char *name;
    json_t *unused;
    json_object_foreach (names, name, unused)
        has = has || chxa_has_word(clocks, name, strncasecmp);
    json_decref(names);
    return has;
}

static bool calls_clock(const char *rule)
{
    json_t *names = mem_made(json_object());
    add_names(names, rule, strlen(rule));
    return has_clock(names);
}

/* Adds the names of the columns and functions that the table's merges compare. */
static void add_keys(json_t *names, const struct ch_table *table)
{
    const char *key = table->structure->sorting_key, *arguments = table->structure->arguments;
    if (combines_rows(table) && table_order_matters(table->structure)) {
        add_names(names, key, strlen(key));
        add_names(names, arguments, strlen(arguments));
    }
    bool has_any_version = strstr(table->engine, "Graphite"); /* the server's config names it */
    structure_foreach (table->structure, column)
        if (has_any_version || computes_with_time(column->type))
            json_object_set_new(names, column->name, json_true());
}

/* True if each view that fills the table is known to select the column, with a type that has no NULL. */
static bool views_fill(const struct view_graph *graph, size_t table, const char *column)
{
    for (size_t i = 0; i < graph->n_views; i++) {
        const char *type = member_text(graph->views[i].types, column);
        if (graph->views[i].target == table && (*type == '\0' || strstr(type, "Nullable")))
            return false;
    }
    return true;
}

/* For each of the table's columns in `names`, adds the names in its default, if that can run. If a
 * default of the first table calls a clock, its column is added to `sent` instead: the write must
 * send it. */
static void follow_defaults(json_t *names, const struct view_graph *graph, size_t table,
                            json_t *sent)
{
    structure_foreach (graph->tables[table].structure, column) {
        const char *name = column->name, *rule = column->rule;
        if (json_object_get(names, name) == NULL)
            continue;
        if (table == 0 && calls_clock(rule))
            json_object_set_new(sent, name, json_true());
        else if (table == 0 || !chxa_has_prefix(rule, "DEFAULT") || !views_fill(graph, table, name))
            add_names(names, rule, strlen(rule));
    }
}

/* For each `expression AS name` whose name is in the set, adds the names in the expression. That
 * includes WITH clauses and subqueries. */
static void follow_aliases(json_t *names, const char *select)
{
    struct insert_lexer lexer = select_lexer(select);
    size_t begins[DEPTH_MAX] = {0}, depth = 0;
    for (struct token at = insert_lexer_next(&lexer); !is_last(&at);
         at = insert_lexer_next(&lexer)) {
        size_t begin = begins[depth < DEPTH_MAX ? depth : DEPTH_MAX - 1];
        bool ends_item = token_is_char(&lexer, &at, ',');
        if (token_is_word(&lexer, &at, "AS")) {
            at = insert_lexer_next(&lexer);
            char *name = name_of(&lexer, &at);
            if (name && json_object_get(names, name))
                add_names(names, select + begin, at.begin - begin);
            free(name);
            ends_item = true;
        }
        if (token_is_char(&lexer, &at, '(') || token_is_char(&lexer, &at, '[')) {
            depth++;
            ends_item = true;
        } else if (depth && (token_is_char(&lexer, &at, ')') || token_is_char(&lexer, &at, ']'))) {
            depth--;
        }
        if (ends_item && depth < DEPTH_MAX)
            begins[depth] = at.end;
    }
}

/* ---- the graph ---- */

/* True if the merges of any table may compare values, here or on the shards (`behind`). */
static bool may_have_key(const struct view_graph *graph, const json_t *behind)
{
    bool found = json_object_size(behind) > 0;
    for (size_t i = 0; i < graph->n_tables; i++)
        found = found || combines_rows(&graph->tables[i]) ||
                strstr(graph->tables[i].schema, "AggregateFunction(");
    return found;
}

/* Returns a new set with all names that the tables' keys depend on. It follows defaults and aliases
 * until no name is added. `sent` gets the columns that a write must send, as in follow_defaults. */
static json_t *find_sources(const struct view_graph *graph, json_t *behind, json_t *sent)
{
    json_t *names = mem_made(json_object());
    if (!may_have_key(graph, behind))
        return names;
    json_object_update(names, behind);
    for (size_t i = 0; i < graph->n_tables; i++)
        add_keys(names, &graph->tables[i]);
    for (size_t known = 0; known < json_object_size(names);) {
        known = json_object_size(names);
        for (size_t i = 0; i < graph->n_tables; i++)
            follow_defaults(names, graph, i, sent);
        for (size_t i = 0; i < graph->n_views; i++) {
            follow_aliases(names, graph->views[i].definition + graph->views[i].select);
            follow_aliases(names, graph->views[i].reached);
        }
    }
    return names;
}

json_t *clock_keys_sources(const struct view_graph *graph, json_t *behind)
{
    json_t *sent = mem_made(json_object());
    json_t *names = find_sources(graph, behind, sent);
    json_decref(sent);
    return names;
}

json_t *clock_keys_defaults(const struct view_graph *graph, json_t *behind)
{
    json_t *sent = mem_made(json_object());
    bool may = false;
    if (!may_have_key(graph, behind))
        return sent;
    for (size_t i = 0; i < graph->n_tables; i++)
        may = may || may_have_clock(graph->tables[i].schema);
    for (size_t i = 0; i < graph->n_views; i++)
        may = may || may_have_clock(graph->views[i].definition) ||
              may_have_clock(graph->views[i].reached);
    if (!may || !has_clock(find_sources(graph, behind, sent)))
        return sent;
    json_decref(sent);
    return NULL;
}

bool clock_keys_need_types(const struct view_graph *graph, const struct view *view)
{
    const struct ch_table *target = &graph->tables[view->target];
    return (graph->clock_defaults == NULL || target->route) && may_have_clock(target->schema);
}
