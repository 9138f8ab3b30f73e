/* SPDX-License-Identifier: Apache-2.0
 *
 * See hidden_rows.h. A client's text has aliases, parameters and bare names, so we do not resolve it: a table
 * counts as read if its name and its database's appear, there or in what that names.
 */
#include "op/write/delete/hidden_rows.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "sql/delete/condition.h"
#include "sql/delete/monotone.h"
#include "sql/sql.h"
#include "sql/walk.h"
#include "views/readers/view_policies.h"

#include <stdlib.h>
#include <string.h>

#define FILTERS "(SELECT value FROM system.settings WHERE name = 'additional_table_filters')"

enum { ROW_KIND, ROW_DATABASE, ROW_NAME, ROW_TEXT };

/* What one subquery may read. */
struct reach {
    json_t *names;  /* as keys; true for those that stand where a table or a database can */
    bool reads_any; /* through a Merge table, or a name that we do not know */
    bool is_monotone;
    const char *query; /* the subquery; NULL if it reads through a view or the like */
};

static bool has_policies(const json_t *rules)
{
    return json_array_size(json_array_get(rules, RULES_POLICIES)) > 0;
}

void hidden_rows_put_query(struct buf *sql, const json_t *rules)
{
    const char *is_needed = has_policies(rules) ? "1" : FILTERS " != '{}'";
    buf_printf(
        sql,
        "SELECT 'filters', '', '', " FILTERS
        " UNION ALL SELECT 'function', '', name, create_query FROM system.functions"
        " WHERE %s AND create_query != ''"
        " UNION ALL SELECT 'table', database, name, multiIf(engine = 'View', as_select,"
        " engine = 'MaterializedView', splitByString(' (', create_table_query)[1], engine_full)"
        " FROM system.tables WHERE %s AND " CH_LOCAL_DATABASES " AND engine IN"
        " ('View', 'MaterializedView', 'Distributed', 'Merge', 'Buffer', 'Alias')",
        is_needed, is_needed);
}

/* ---- what a subquery reads ---- */

static bool may_be_table(const struct reach *reach, const char *name)
{
    return json_is_true(json_object_get(reach->names, name));
}

/* Adds a name, and also the two halves of a 'database.table'. */
static void add_name(struct reach *reach, const char *name, bool is_table)
{
    const char *dot = strchr(name, '.');
    json_object_set_new_nocheck(reach->names, name,
                                json_boolean(is_table || may_be_table(reach, name)));
    if (dot && is_table) {
        json_object_setn_new_nocheck(reach->names, name, (size_t)(dot - name), json_true());
        json_object_set_new_nocheck(reach->names, dot + 1, json_true());
    }
}

/* Returns the name or the string in a token, malloc'd; or NULL. */
static char *text_of(struct insert_lexer lexer, struct token token)
{
    if (token.kind == TOKEN_STRING && lexer.text[token.begin] == '\'')
        token.kind = TOKEN_QUOTED;
    return token_name(&lexer, &token);
}

static void add_text(struct reach *reach, const char *text, const struct ch_params *params)
{
    bool lacks_value = false; /* the last parameter is one of the session */
    reach->is_monotone = reach->is_monotone && monotone_query(text);
    for (struct walk walk = walk_of(text); walk_next(&walk);) {
        char *name = text_of(walk.lexer, walk.token);
        char *key = name && walk_is_behind(&walk, "{") ? mem_printf("param_%s", name) : NULL;
        const char *value = key ? ch_params_find(params->items, params->n, key) : NULL;
        bool is_target = walk_is_behind(&walk, "TO"); /* of a materialized view */
        if (name)
            add_name(reach, value ? value : name, value || walk.may_be_table || is_target);
        reach->reads_any |= walk_is_behind(&walk, "merge") && walk_is_at(&walk, "(");
        reach->reads_any |= lacks_value && walk_is_at(&walk, "Identifier");
        lacks_value = key ? value == NULL : lacks_value;
        free(key);
        free(name);
    }
}

/* table "": any of the database */
static bool may_read(const struct reach *reach, const char *database, const char *table)
{
    return reach->reads_any ||
           (may_be_table(reach, database) && (*table == '\0' || may_be_table(reach, table)));
}

/* Adds the definitions of the views, functions and tables that it names, at any depth. */
static void add_definitions(struct reach *reach, const struct hidden_rows *facts)
{
    size_t n = ch_row_count(facts->rows);
    bool *is_added = mem_array(n, sizeof *is_added);
    for (bool has_grown = true; has_grown;) {
        has_grown = false;
        for (size_t i = 0; i < n; i++) {
            const char *database = ch_text(facts->rows, i, ROW_DATABASE);
            const char *name = ch_text(facts->rows, i, ROW_NAME);
            bool is_named = *database ? may_read(reach, database, name)
                                      : *name && json_object_get(reach->names, name);
            if (is_named && !is_added[i]) {
                /* A grant on single columns shows a view, but not its text. */
                reach->reads_any |= *ch_text(facts->rows, i, ROW_TEXT) == '\0';
                add_text(reach, ch_text(facts->rows, i, ROW_TEXT), facts->params);
                is_added[i] = has_grown = true;
                reach->query = NULL;
            }
        }
    }
    free(is_added);
}

/* ---- what may be hidden there ---- */

static int refuse(const char *kind, const char *name, struct error *error)
{
    return error_set(
        error, CHXA_E_INVALID_QUERY,
        "%s %s may hide rows from a subquery of this DELETE, but does not protect them, so it "
        "could remove more "
        "than a direct DELETE. Store the keys of the rows that are to go in a temporary table, and "
        "delete WHERE key IN (SELECT key FROM that table)",
        kind, name);
}

/* Returns a copy of the rules, in which two kinds of filter hide nothing: those that the subquery
 * repeats, and those whose rows nobody sees. */
static json_t *rules_in_effect(const struct reach *reach, const json_t *rules)
{
    json_t *copy = mem_made(json_deep_copy(rules));
    const json_t *policies = json_array_get(copy, RULES_POLICIES);
    for (size_t i = 0; i < json_array_size(policies); i++) {
        json_t *policy = json_array_get(policies, i);
        if ((reach->query && monotone_repeats(reach->query, member_at(policy, POLICY_FILTER))) ||
            view_policy_hides_from_all(rules, policy))
            json_array_set_new(policy, POLICY_FILTER, json_string("1"));
    }
    return copy;
}

static int check_policies(const struct reach *reach, const struct hidden_rows *facts,
                          struct error *error)
{
    static const struct view_user nobody = {.name = VIEW_NOBODY};
    json_t *rules = rules_in_effect(reach, facts->rules);
    const json_t *policies = json_array_get(rules, RULES_POLICIES);
    const char *found = NULL;
    for (size_t i = 0; found == NULL && i < json_array_size(policies); i++) {
        const char *database = member_at(json_array_get(policies, i), POLICY_DATABASE);
        const char *table = member_at(json_array_get(policies, i), POLICY_TABLE);
        if (!may_read(reach, database, table))
            continue;
        struct view_read read = {.database = mem_strdup(database), .table = mem_strdup(table)};
        found = view_policies_differ(&(struct view_sight){
            .rules = rules, .read = &read, .direct = &nobody, .staged = &facts->caller});
        free(read.database);
        free(read.table);
    }
    int code = found ? refuse("the row policy", found, error) : 0;
    json_decref(rules);
    return code;
}

/* Reads {'table':'filter',…}, whose keys may also be aliases. */
static int check_filters(const struct reach *reach, const char *filters, struct error *error)
{
    int code = 0;
    for (struct walk walk = walk_of(filters); code == 0 && walk_next(&walk);) {
        char *key = walk_is_at(&walk, ":") ? text_of(walk.lexer, walk.before) : NULL;
        const char *dot = key ? strchr(key, '.') : NULL;
        if (key && (reach->reads_any || strchr(key, '`') ||
                    json_object_get(reach->names, dot ? dot + 1 : key)))
            code = refuse("the setting additional_table_filters for", key, error);
        free(key);
    }
    return code;
}

static int check_reach(const struct reach *reach, const struct hidden_rows *facts,
                       struct error *error)
{
    int code = check_policies(reach, facts, error);
    for (size_t i = 0; code == 0 && i < ch_row_count(facts->rows); i++)
        if (strcmp(ch_text(facts->rows, i, ROW_KIND), "filters") == 0)
            code = check_filters(reach, ch_text(facts->rows, i, ROW_TEXT), error);
    return code;
}

int hidden_rows_check(const struct hidden_rows *facts, struct error *error)
{
    int code = 0;
    size_t begin = 0;
    size_t end = 0;
    for (size_t at = 0; code == 0 && condition_find_subquery(facts->condition + at, &begin, &end);
         at += end) {
        char *subquery = mem_strndup(facts->condition + at + begin, end - begin);
        struct reach reach = {.names = mem_made(json_object()),
                              .query = subquery,
                              .is_monotone = monotone_place(facts->condition, at + begin)};
        add_name(&reach, facts->database, true);
        add_text(&reach, subquery, facts->params);
        add_definitions(&reach, facts);
        code = reach.is_monotone ? 0 : check_reach(&reach, facts, error);
        json_decref(reach.names);
        free(subquery);
    }
    return code;
}
