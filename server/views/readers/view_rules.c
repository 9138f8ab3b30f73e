/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_rules.h.
 */
#include "views/readers/view_rules.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_shared.h"
#include "proto/member.h"
#include "tables/hidden/account_grants.h"
#include "views/readers/policy_files.h"

#include <stdlib.h>
#include <string.h>

#define APPLIES "SELECT toUInt8(apply_to_all), apply_to_list, apply_to_except, "

static const char *const queries[] = {
    [RULES_POLICIES] = APPLIES "name, database, table, select_filter, toUInt8(is_restrictive)"
                               " FROM system.row_policies WHERE select_filter != ''"
                               " AND NOT startsWith(short_name, '" OWN_POLICY_PREFIX "')",
    [RULES_ROLES] = "SELECT user_name, role_name, granted_role_name,"
                    " toUInt8(granted_role_is_default) FROM system.role_grants",
    [RULES_FUNCTIONS] = "SELECT name, create_query FROM system.functions WHERE create_query != ''",
    [RULES_PLAIN_VIEWS] =
        "SELECT name, if(engine = 'View', as_select, concat(engine, '(')), database,"
        " engine_full"
        " FROM system.tables WHERE " CH_LOCAL_DATABASES
        " AND lower(database) != 'information_schema' AND"
        " engine IN ('View', 'Distributed', 'Merge', 'Buffer', 'Alias')",
    [RULES_USERS] = "SELECT name FROM system.users",
    [RULES_PROFILES] = APPLIES "name FROM system.settings_profiles",
    [RULES_SETTINGS] =
        "SELECT profile_name, user_name, role_name, inherit_profile, setting_name,"
        " (SELECT mapFromArrays(groupArray(name),"
        " arrayMap(text -> toNullable(text), groupArray(`default`)))"
        " FROM system.settings)[ifNull(setting_name, '')],"
        " value, min, max, writability, if((SELECT count() FROM system.settings"
        " WHERE name = 'session_timezone' AND changed) = 0, timezone(), '')"
        " FROM system.settings_profile_elements ORDER BY `index`"
        " UNION ALL SELECT NULL, name, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,"
        " '' FROM system.users",
};
#define N_QUERIES (sizeof queries / sizeof *queries)

/* Asks for two parts in one request. Each row has its part, and then the columns of both. */
#define ROLES_AND_PROFILES                                                                         \
    "SELECT 'role', *, 0, [], [], '' FROM (%s) UNION ALL SELECT 'profile', NULL, NULL, '', 0, * "  \
    "FROM (%s)"
#define COLUMNS_OF_EACH 4U

struct rules_load {
    struct ch_client *client;
    struct view_graph *graph;
    view_rules_cb *done;
    void *arg;
    json_t *rules;
    size_t part; /* that is being asked for */
    struct view_rules_wants wants;
    struct view_rules_kept *kept;
    uint64_t asked_ms, n_drops; /* when that part was asked for */
    bool with_profiles;         /* it is RULES_ROLES, and that query has the profiles too */
    uv_work_t work;
    struct policy_files files;
};

/* ---- reading the rules ---- */

bool view_policy_covers(const json_t *policy, const char *database, const char *table)
{
    const char *own = member_at(policy, POLICY_TABLE);
    return (database == NULL || strcmp(member_at(policy, POLICY_DATABASE), database) == 0) &&
           (table == NULL || *own == '\0' || strcmp(own, table) == 0);
}

bool view_filters_may_name(const char *filters, const char *table)
{
    if (strpbrk(table, "'`\\\b\f\n\r\t"))
        return strchr(filters, '\\') != NULL;
    for (const char *at = strstr(filters, table); at; at = strstr(at + 1, table))
        if (at > filters && strchr("'.`", at[-1]) && strchr("'`", at[strlen(table)]))
            return true;
    return false;
}

json_t *view_rules_current_roles(const json_t *rules, const struct view_user *user)
{
    json_t *roles = mem_made(json_object()), *grant;
    size_t i;
    for (i = 0; i < user->n_roles; i++)
        json_object_set_new(roles, user->roles[i].value, json_true());
    json_array_foreach (json_array_get(rules, RULES_ROLES), i, grant)
        if (user->n_roles == 0 && *user->name &&
            strcmp(member_at(grant, ROLE_OF_USER), user->name) == 0 &&
            json_integer_value(json_array_get(grant, ROLE_IS_DEFAULT)))
            json_object_set_new(roles, member_at(grant, ROLE_NAME), json_true());
    return roles;
}

json_t *view_rules_roles(const json_t *rules, const struct view_user *user)
{
    json_t *roles = view_rules_current_roles(rules, user), *grant;
    size_t i, before;
    do {
        before = json_object_size(roles);
        json_array_foreach (json_array_get(rules, RULES_ROLES), i, grant)
            if (json_object_get(roles, member_at(grant, ROLE_OF_ROLE)))
                json_object_set_new(roles, member_at(grant, ROLE_NAME), json_true());
    } while (json_object_size(roles) > before);
    return roles;
}

json_t *view_rules_granted_roles(const json_t *rules, const char *user)
{
    struct ch_params granted = {0};
    const json_t *row;
    size_t i;
    json_array_foreach (json_array_get(rules, RULES_ROLES), i, row)
        if (strcmp(member_at(row, ROLE_OF_USER), user) == 0)
            ch_params_add(&granted, "role", member_at(row, ROLE_NAME));
    json_t *roles = view_rules_roles(rules, &(struct view_user){user, granted.items, granted.n});
    ch_params_clear(&granted);
    return roles;
}

static bool lists_user_or_role(const json_t *names, const char *user, const json_t *roles)
{
    for (size_t i = 0; i < json_array_size(names); i++)
        if (strcmp(member_at(names, i), user) == 0 || json_object_get(roles, member_at(names, i)))
            return true;
    return false;
}

bool view_rule_applies(const json_t *rule, const char *user, const json_t *roles)
{
    return *user && !lists_user_or_role(json_array_get(rule, RULE_EXCEPT), user, roles) &&
           (json_integer_value(json_array_get(rule, RULE_TO_ALL)) ||
            lists_user_or_role(json_array_get(rule, RULE_TO), user, roles));
}

/* ---- what is needed ---- */

bool view_rules_exist(const struct ch_caps *caps, const struct view_graph *graph)
{
    return graph->n_views && !caps->lacks_access_control;
}

/* True if a table that the views read has a policy with this text in its filter. */
static bool has_filter(const struct rules_load *load, const char *text)
{
    const json_t *policies = json_array_get(load->rules, RULES_POLICIES), *policy;
    size_t i;
    json_array_foreach (policies, i, policy)
        for (size_t j = 0; j < load->graph->n_views; j++) {
            const struct view_reads *reads = &load->graph->views[j].reads;
            for (size_t k = 0; k < reads->n; k++)
                if (!reads->items[k].is_unread &&
                    view_policy_covers(policy, reads->items[k].database, reads->items[k].table) &&
                    strcasestr(member_at(policy, POLICY_FILTER), text))
                    return true;
        }
    return false;
}

/* True if a policy covers a table that the views read here, or a server that they read has any. */
static bool has_any_filter(const struct rules_load *load)
{
    if (load->wants.all_policies)
        return json_array_size(json_array_get(load->rules, RULES_POLICIES)) > 0;
    const json_t *far = json_array_get(load->rules, RULES_FAR);
    for (size_t i = 0; i < json_array_size(far); i++)
        if (json_object_get(json_array_get(far, i), "policies"))
            return true;
    return has_filter(load, "");
}

/* True if the view reads from a cluster through a plain view that has a definer. */
static bool reads_cluster_as_definer(const struct view *view)
{
    for (size_t i = 0; i < view->reads.n; i++)
        if (view->reads.items[i].cluster && view->reads.items[i].definer)
            return true;
    return false;
}

/* True if this part of the rules can matter to the graph, given the parts that are loaded so
 * far. */
static bool is_needed(const struct rules_load *load, size_t part)
{
    bool needs_settings = load->wants.settings_of != NULL;
    for (size_t i = 0; i < load->graph->n_views; i++)
        needs_settings = needs_settings || load->graph->views[i].definer ||
                         (reads_cluster_as_definer(&load->graph->views[i]) && has_any_filter(load));
    switch (part) {
    case RULES_POLICIES:
        return load->graph->n_views != 0 || load->wants.all_policies;
    case RULES_ROLES:
        return needs_settings || has_any_filter(load);
    case RULES_FUNCTIONS:
    case RULES_PLAIN_VIEWS:
        return has_filter(load, "(") || has_filter(load, " IN ");
    case RULES_CLUSTER_USERS:
        return false; /* only another server's rules have them */
    case RULES_USERS:
        return load->wants.users && has_any_filter(load);
    default:
        return needs_settings;
    }
}

/* ---- loading ---- */

/* Passes the rules or the error to the callback, and frees the load. */
static void load_end(struct rules_load *load, struct error *error)
{
    load->done(load->arg, error->code, error, error->code ? NULL : json_incref(load->rules));
    json_decref(load->rules);
    view_graph_release(load->graph);
    policy_files_clear(&load->files);
    free(load);
}

/* Reads ClickHouse's configuration files, on a worker thread. */
static void read_files(uv_work_t *work)
{
    struct rules_load *load = work->data;
    const struct view_graph *graph = load->graph;
    load->files = policy_files_read(
        graph->n_tables ? graph->tables[0].server_path : load->wants.server_path, false);
}

/* Adds what the files say to the rules, and ends the load. */
static void files_read(uv_work_t *work, int status)
{
    struct rules_load *load = work->data;
    struct error error = {0};
    if (status != 0)
        error_set(&error, CHXA_E_CANCELLED, "the node is stopping");
    json_array_set_new(load->rules, RULES_ARE_STRICT, json_boolean(load->files.are_strict));
    load_end(load, &error);
    error_clear(&error);
}

/* Sends the query for one part. It declares no column types, because they differ from part to part,
 * and many may be NULL. */
void view_rules_ask(struct ch_client *client, enum view_rules_part part, ch_answer_cb *done,
                    void *arg)
{
    ch_select_shared(client, CH_JSON_ROWS(""), done, arg, "%s", queries[part]);
}

static ch_answer_cb part_answered;

/* True for the parts that the node caches between writes. Policies are never cached. */
static bool may_keep(size_t part)
{
    return part == RULES_ROLES || part == RULES_PROFILES || part == RULES_SETTINGS;
}

#define KNOWN_MAX 100000u

/* Notes a user, or the definer of a view. Returns true if it is new. */
static bool note_user(struct view_rules_kept *kept, const struct view *view, const char *user)
{
    if (user == NULL)
        return false;
    char *key = view ? mem_printf("%s\n%s.%s\n%s", user, view->database, view->name, view->identity)
                     : mem_strdup(user);
    bool is_new = json_object_get(kept->known, key) == NULL;
    if (is_new)
        json_object_set_new_nocheck(kept->known, key, json_true());
    free(key);
    return is_new;
}

/* Drops the kept rows if they may be older than a view or a user that they would be used for. A user
 * without rows would count as having no settings. */
static void drop_outdated(const struct rules_load *load)
{
    struct view_rules_kept *kept = load->kept;
    const struct view_graph *graph = load->graph;
    if (kept->known == NULL)
        kept->known = mem_made(json_object());
    if (json_object_size(kept->known) > KNOWN_MAX)
        json_object_clear(kept->known);
    bool has_new = note_user(kept, NULL, load->wants.settings_of);
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++) {
        has_new |= note_user(kept, view, view->definer);
        for (size_t i = 0; i < view->reads.n; i++)
            has_new |= note_user(kept, view, view->reads.items[i].definer);
    }
    if (!has_new)
        return;
    kept->n_drops++;
    for (size_t part = 0; part < RULES_PARTS; part++) {
        json_decref(kept->rows[part]);
        kept->rows[part] = NULL;
    }
}

/* True if the kept rows of that part are young enough. */
static bool is_kept(const struct rules_load *load, size_t part)
{
    return load->kept->rows[part] &&
           clock_monotonic_ms() - load->kept->read_ms[part] < load->wants.age_ms;
}

/* True if the current part needs no query: the rules have it, or get it from the kept rows. */
static bool take_from_cache(struct rules_load *load)
{
    const struct view_rules_kept *kept = load->kept;
    if (json_is_array(json_array_get(load->rules, load->part)))
        return true;
    if (!is_kept(load, load->part) || (load->part == RULES_ROLES && has_any_filter(load)))
        return false;
    json_array_set(load->rules, load->part, kept->rows[load->part]);
    json_array_set_new(load->rules, RULES_ARE_KEPT, json_true());
    return true;
}

/* Sends the query for the next part that is needed and not cached. After the last one, reads
 * ClickHouse's files if policies may matter, and ends the load. */
static void load_next(struct rules_load *load)
{
    while (load->part < N_QUERIES && (!is_needed(load, load->part) || take_from_cache(load)))
        load->part++;
    if (load->part < N_QUERIES) {
        load->asked_ms = clock_monotonic_ms();
        load->n_drops = load->kept->n_drops;
        load->with_profiles = load->part == RULES_ROLES && is_needed(load, RULES_PROFILES) &&
                              !is_kept(load, RULES_PROFILES);
        if (load->with_profiles)
            ch_select_shared(load->client, CH_JSON_ROWS("t"), part_answered, load,
                             ROLES_AND_PROFILES, queries[RULES_ROLES], queries[RULES_PROFILES]);
        else
            view_rules_ask(load->client, (enum view_rules_part)load->part, part_answered, load);
    } else if (has_any_filter(load)) {
        load->work.data = load;
        uv_queue_work(ch_client_loop(load->client), &load->work, read_files, files_read);
    } else {
        load_end(load, &(struct error){0});
    }
}

/* Gives the rules the rows of a part, and keeps them for the node unless it has newer ones. */
static void take_rows(struct rules_load *load, size_t part, json_t *rows)
{
    struct view_rules_kept *kept = load->kept;
    json_array_set(load->rules, part, rows);
    if (may_keep(part) && load->n_drops == kept->n_drops && load->asked_ms >= kept->read_ms[part]) {
        json_decref(kept->rows[part]);
        kept->rows[part] = json_incref(rows);
        kept->read_ms[part] = load->asked_ms;
    }
}

/* Splits the answer to ROLES_AND_PROFILES, and takes both parts. */
static void take_roles_and_profiles(struct rules_load *load, const json_t *rows)
{
    json_t *roles = mem_made(json_array()), *profiles = mem_made(json_array()), *row;
    size_t i;
    json_array_foreach (rows, i, row) {
        bool is_role = strcmp(member_at(row, 0), "role") == 0;
        size_t first = is_role ? 1 : 1 + COLUMNS_OF_EACH;
        json_t *own = mem_made(json_array());
        for (size_t j = first; j < first + COLUMNS_OF_EACH; j++)
            json_array_append(own, json_array_get(row, j));
        json_array_append_new(is_role ? roles : profiles, own);
    }
    take_rows(load, RULES_ROLES, roles);
    take_rows(load, RULES_PROFILES, profiles);
    json_decref(roles);
    json_decref(profiles);
}

/* Stores the rows of one part, and goes on to the next. */
static void part_answered(void *arg, const struct ch_answer *answer)
{
    struct rules_load *load = arg;
    if (account_grants_explain(load->client, answer->code, answer->error)) {
        load_end(load, answer->error);
        return;
    }
    if (load->with_profiles)
        take_roles_and_profiles(load, answer->rows);
    else
        take_rows(load, load->part, answer->rows);
    load_next(load);
}

void view_rules_load(struct ch_client *client, struct view_graph *graph, json_t *far,
                     struct view_rules_wants wants, struct view_rules_kept *kept,
                     view_rules_cb *done, void *arg)
{
    struct rules_load *load = mem_alloc(sizeof *load);
    *load = (struct rules_load){.client = client,
                                .graph = view_graph_hold(graph),
                                .wants = wants,
                                .kept = kept,
                                .done = done,
                                .arg = arg,
                                .rules = mem_made(json_array())};
    while (json_array_size(load->rules) < RULES_PARTS)
        json_array_append_new(load->rules, json_null());
    if (far)
        json_array_set(load->rules, RULES_FAR, far);
    drop_outdated(load);
    load_next(load);
}
