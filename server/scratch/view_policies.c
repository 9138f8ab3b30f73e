/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_policies.h. A user sees the rows that pass any of their permissive filters, and all
 * restrictive ones. We compare the texts of these filters. Equal filters still differ if they ask who
 * the user is, read a table whose own policies differ, or one that stands for tables that we do not see.
 */
#include "scratch/view_policies.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/user_functions.h"

#include <stdlib.h>
#include <string.h>

struct comparison {
    const struct view_sight *sight;
    const json_t *policies;
    json_t *direct_roles, *staged_roles;
    json_t *tables; /* [database, table] to compare; "" is a table without a policy of its own */
};

static void add_table(struct comparison *comparison, const json_t *policy, const char *table)
{
    json_t *pair = json_pack("[s, o]", member_at(policy, POLICY_DATABASE),
                             json_string_nocheck(table ? table : member_at(policy, POLICY_TABLE)));
    size_t i = 0, n = json_array_size(comparison->tables);
    while (i < n && !json_equal(json_array_get(comparison->tables, i), pair))
        i++;
    if (i == n)
        json_array_append(comparison->tables, pair);
    json_decref(pair);
}

/* Returns the filters that limit the user, as the keys of two objects: [permissive, restrictive]. */
static json_t *filters_of(const struct comparison *comparison, const json_t *table,
                          const char *user, const json_t *roles)
{
    json_t *any = mem_made(json_object()), *all = mem_made(json_object()), *policy;
    bool sees_all = *user == '\0';
    size_t i;
    json_array_foreach (comparison->policies, i, policy) {
        if (!view_policy_covers(policy, member_at(table, 0), member_at(table, 1)) ||
            !view_rule_applies(policy, user, roles))
            continue;
        const char *filter = member_at(policy, POLICY_FILTER);
        bool restricts = json_integer_value(json_array_get(policy, POLICY_RESTRICTS));
        if (chxa_choice(filter, "1|true|1 = 1|1=1") < 0)
            json_object_set_new(restricts ? all : any, filter, json_true());
        else if (!restricts)
            sees_all = true;
    }
    if (json_object_size(any) == 0 &&
        json_is_true(json_array_get(comparison->sight->rules, RULES_ARE_STRICT)))
        json_object_set_new(any, "0", json_true());
    if (sees_all)
        json_object_clear(any);
    return mem_made(json_pack("[o, o]", any, all));
}

/* Returns the filter with the functions and plain views that it names, at any depth (malloc'd). */
static char *expand(const json_t *rules, const char *filter)
{
    struct buf text = {0};
    const json_t *named;
    size_t i, before;
    buf_puts(&text, filter);
    do {
        before = text.len;
        for (size_t part = RULES_FUNCTIONS; part <= RULES_PLAIN_VIEWS; part++)
            json_array_foreach (json_array_get(rules, part), i, named)
                if (view_text_has_name(buf_str(&text), member_at(named, 0)) &&
                    !strstr(buf_str(&text), member_at(named, 1)))
                    buf_printf(&text, "\n%s", member_at(named, 1));
    } while (text.len > before);
    return buf_take(&text);
}

static void add_named(struct comparison *comparison, const char *text)
{
    const json_t *policy;
    size_t i;
    json_array_foreach (comparison->policies, i, policy) {
        const char *table = member_at(policy, POLICY_TABLE);
        if (view_text_has_name(text, *table ? table : member_at(policy, POLICY_DATABASE)))
            add_table(comparison, policy, NULL);
    }
}

static bool has_subquery(const char *text)
{
    const char *in = strstr(text, " IN ");
    while (in && strchr("(['", in[4]))
        in = strstr(in + 1, " IN ");
    return in || strcasestr(text, "SELECT");
}

/* remote() is not among them: it reads as a user of its own. */
static bool reads_unseen_tables(const char *text)
{
    static const char *const calls[] = {"Distributed(", "cluster(", "clusterAllReplicas(",
                                        "Merge(",       "Buffer(",  "Alias("};
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++)
        for (const char *at = text; (at = strcasestr(at, calls[i])) != NULL; at++)
            if (at > text && strchr(" \n", at[-1]))
                return true;
    return false;
}

/* For a filter that both have. Adds the tables that it may read. */
static bool filter_differs(struct comparison *comparison, const char *filter)
{
    const struct view_sight *sight = comparison->sight;
    char *text = expand(sight->rules, filter);
    if (strcasestr(text, "SELECT") || strcasestr(text, " IN "))
        add_named(comparison, text);
    bool differs =
        strstr(text, HEADER_FUNCTION) ||
        (!sight->is_one_user && (sight->read->knows_user || user_functions_are_in(text) ||
                                 (has_subquery(text) && reads_unseen_tables(text))));
    free(text);
    return differs;
}

static bool has_filter(const json_t *filters, const json_t *policy)
{
    size_t kind = json_integer_value(json_array_get(policy, POLICY_RESTRICTS)) != 0;
    return json_object_get(json_array_get(filters, kind), member_at(policy, POLICY_FILTER));
}

static const char *compare_table(struct comparison *comparison, const json_t *table)
{
    const struct view_sight *sight = comparison->sight;
    json_t *direct = filters_of(comparison, table, sight->direct->name, comparison->direct_roles);
    json_t *staged = filters_of(comparison, table, sight->staged->name, comparison->staged_roles);
    const json_t *policy;
    const char *found = NULL;
    size_t i;
    json_array_foreach (comparison->policies, i, policy) {
        if (!view_policy_covers(policy, member_at(table, 0), member_at(table, 1)))
            continue;
        bool limits = has_filter(direct, policy);
        if (limits != has_filter(staged, policy) ||
            (limits && filter_differs(comparison, member_at(policy, POLICY_FILTER))) ||
            (found == NULL && !json_equal(direct, staged)))
            found = member_at(policy, RULE_NAME);
    }
    json_decref(direct);
    json_decref(staged);
    return found;
}

const char *view_policies_differ(const struct view_sight *sight)
{
    struct comparison comparison = {
        .sight = sight,
        .policies = json_array_get(sight->rules, RULES_POLICIES),
        .tables = mem_made(json_array()),
    };
    const json_t *policy;
    const char *found = NULL;
    size_t i;
    json_array_foreach (comparison.policies, i, policy) {
        const char *pattern = sight->read->pattern, *table = member_at(policy, POLICY_TABLE);
        if (view_policy_covers(policy, sight->read->database, sight->read->table) &&
            (pattern == NULL || *table == '\0' || view_read_matches(pattern, table)))
            add_table(&comparison, policy, sight->read->table);
    }
    if (json_array_size(comparison.tables)) {
        comparison.direct_roles = view_rules_roles(sight->rules, sight->direct);
        comparison.staged_roles = view_rules_roles(sight->rules, sight->staged);
    }
    for (i = 0; found == NULL && i < json_array_size(comparison.tables); i++)
        found = compare_table(&comparison, json_array_get(comparison.tables, i));
    json_decref(comparison.direct_roles);
    json_decref(comparison.staged_roles);
    json_decref(comparison.tables);
    return found;
}
