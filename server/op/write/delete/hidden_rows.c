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
#include "views/readers/view_readers.h"

#include <stdlib.h>
#include <string.h>

#define FILTERS "(SELECT value FROM system.settings WHERE name = 'additional_table_filters')"

#define KEYS_ADVICE                                                                                \
    "Store the keys of the rows that are to go in a temporary table, and delete WHERE key IN "     \
    "(SELECT key FROM that table)"

enum { ROW_KIND, ROW_DATABASE, ROW_NAME, ROW_TEXT };

/* What one subquery may read. */
struct reach {
    json_t *names;  /* as keys; true for those that stand where a table or a database can */
    bool reads_any; /* through a Merge table, or a name that we do not know */
    bool is_monotone;
    const char *query; /* the subquery; NULL if it reads through a view or the like */
    struct buf texts;  /* the subquery, and the definitions that it reaches */
};

void hidden_rows_put_query(struct buf *sql)
{
    buf_puts(
        sql,
        "SELECT 'filters', '', '', " FILTERS
        " UNION ALL SELECT 'function', '', name, create_query FROM system.functions"
        " WHERE create_query != ''"
        " UNION ALL SELECT 'table', database, name, multiIf(engine = 'View', as_select,"
        " engine = 'MaterializedView', splitByString(' (', create_table_query)[1], engine_full)"
        " FROM system.tables WHERE " CH_LOCAL_DATABASES " AND engine IN"
        " ('View', 'MaterializedView', 'Distributed', 'Merge', 'Buffer', 'Alias')");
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
    buf_printf(&reach->texts, "%s\n", text);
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
                if (*database)
                    sql_put(&reach->texts, "FROM %t\n", database, name);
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
        "could remove other rows than a direct DELETE. " KEYS_ADVICE,
        kind, name);
}

/* Returns a copy of the rules, in which two kinds of filter hide nothing: those that the subquery
 * repeats, and for a monotone one, those that are meant to keep rows from some users only. */
static json_t *rules_in_effect(const struct reach *reach, const json_t *rules)
{
    json_t *copy = mem_made(json_deep_copy(rules));
    const json_t *policies = json_array_get(copy, RULES_POLICIES);
    for (size_t i = 0; i < json_array_size(policies); i++) {
        json_t *policy = json_array_get(policies, i);
        if ((reach->query && monotone_repeats(reach->query, member_at(policy, POLICY_FILTER))) ||
            (reach->is_monotone && !view_policy_hides_from_all(rules, policy)))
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
    for (size_t i = 0; code == 0 && !reach->is_monotone && i < ch_row_count(facts->rows); i++)
        if (strcmp(ch_text(facts->rows, i, ROW_KIND), "filters") == 0)
            code = check_filters(reach, ch_text(facts->rows, i, ROW_TEXT), error);
    return code;
}

int hidden_rows_check(const struct hidden_rows *facts, struct buf *traced, struct error *error)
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
        code = check_reach(&reach, facts, error);
        if (!reach.is_monotone)
            buf_puts(traced, buf_str(&reach.texts));
        buf_clear(&reach.texts);
        json_decref(reach.names);
        free(subquery);
    }
    return code;
}

/* ---- on other servers ---- */

/* Returns a policy of that server that hides rows from the caller, or NULL. The caller may arrive there without
 * its roles. The policies of the cluster's user hold in a direct DELETE too, unless they ask who the user is. */
static const char *policy_of_read(const json_t *rules, const struct view_read *read,
                                  const struct view_user *caller)
{
    const struct view_user nobody = {.name = VIEW_NOBODY}, bare = {.name = caller->name};
    const struct view_user link = {
        .name = member_at(json_array_get(json_array_get(rules, RULES_CLUSTER_USERS), 0), 0)};
    const struct view_sight sights[] = {{rules, read, &nobody, caller, false},
                                        {rules, read, &nobody, &bare, false},
                                        {rules, read, &link, &link, false}};
    const char *found = NULL;
    for (size_t i = 0; found == NULL && i < sizeof sights / sizeof *sights; i++)
        found = view_policies_differ(&sights[i]);
    return found;
}

static int check_server(const json_t *own, const json_t *server, const struct view_user *caller,
                        struct error *error)
{
    json_t *rules = view_readers_rules_at(own, server);
    struct view_reads reads = view_readers_reads_at(server);
    const char *found = reads.n ? NULL : policy_of_read(rules, &(struct view_read){0}, caller);
    for (size_t i = 0; found == NULL && i < reads.n; i++)
        found = policy_of_read(rules, &reads.items[i], caller);
    int code = found ? refuse("on another server, the row policy", found, error) : 0;
    view_reads_clear(&reads);
    json_decref(rules);
    return code;
}

int hidden_rows_check_far(const json_t *rules, const struct view_user *caller, struct error *error)
{
    static const char *const unknown[] = {"untold", "nodeless", "hidden"};
    const json_t *servers = json_array_get(rules, RULES_FAR);
    for (size_t i = 0; i < json_array_size(servers); i++) {
        const json_t *server = json_array_get(servers, i);
        if (json_object_get(server, "policies") && check_server(rules, server, caller, error))
            return error->code;
        for (size_t j = 0; j < sizeof unknown / sizeof *unknown; j++)
            if (json_object_get(server, unknown[j]) && !member_true(server, "has_addresses"))
                return error_set(
                    error, j ? CHXA_E_INVALID_QUERY : CHXA_E_MEMBER_UNAVAILABLE,
                    "a subquery of this DELETE reads from %s, where a row policy could make it "
                    "remove more than a direct DELETE, and %s. " KEYS_ADVICE,
                    member_text(server, unknown[j]),
                    j == 2 ? member_text(server, "why") : "no node answers beside that server");
    }
    return 0;
}
