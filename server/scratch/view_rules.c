/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_rules.h.
 */
#include "scratch/view_rules.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "proto/member.h"
#include "scratch/policy_files.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define WARNING_PAUSE_MS 600000U

#define APPLIES "SELECT toUInt8(apply_to_all), apply_to_list, apply_to_except, "

#define POLICIES APPLIES "name, database, table, select_filter, toUInt8(is_restrictive)"
#define ROLES    "SELECT user_name, role_name, granted_role_name, toUInt8(granted_role_is_default)"

static const char *const queries[] = {
    [RULES_POLICIES] = POLICIES " FROM system.row_policies WHERE select_filter != ''",
    [RULES_FAR_POLICIES] = POLICIES,
    [RULES_FAR_ROLES] = ROLES,
    [RULES_ROLES] = ROLES " FROM system.role_grants",
    [RULES_FUNCTIONS] = "SELECT name, create_query FROM system.functions WHERE create_query != ''",
    [RULES_PLAIN_VIEWS] = "SELECT name, as_select FROM system.tables"
                          " WHERE engine = 'View' AND lower(database) != 'information_schema'",
    [RULES_CLUSTER_USERS] = "SELECT DISTINCT user FROM system.clusters",
    [RULES_PROFILES] = APPLIES "name FROM system.settings_profiles",
    [RULES_SETTINGS] = "SELECT profile_name, user_name, role_name, inherit_profile, setting_name,"
                       " (SELECT mapFromArrays(groupArray(name), groupArray(`default`))"
                       " FROM system.settings)[ifNull(setting_name, '')],"
                       " value, min, max, writability"
                       " FROM system.settings_profile_elements ORDER BY `index`",
};
#define N_QUERIES (sizeof queries / sizeof *queries)

struct rules_load {
    struct ch_client *client;
    struct view_graph *graph;
    view_rules_cb *done;
    void *arg;
    json_t *rules;
    json_t *clusters; /* that the views read, as keys */
    size_t part;      /* that is being asked for */
    bool is_hidden;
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

json_t *view_rules_roles(const json_t *rules, const struct view_user *user)
{
    json_t *roles = mem_made(json_object()), *grant;
    size_t i, before;
    for (i = 0; i < user->n_roles; i++)
        json_object_set_new(roles, user->roles[i].value, json_true());
    do {
        before = json_object_size(roles);
        json_array_foreach (json_array_get(rules, RULES_ROLES), i, grant) {
            bool is_default = user->n_roles == 0 && *user->name &&
                              strcmp(member_at(grant, ROLE_OF_USER), user->name) == 0 &&
                              json_integer_value(json_array_get(grant, ROLE_IS_DEFAULT));
            if (is_default || json_object_get(roles, member_at(grant, ROLE_OF_ROLE)))
                json_object_set_new(roles, member_at(grant, ROLE_NAME), json_true());
        }
    } while (json_object_size(roles) > before);
    return roles;
}

static bool lists(const json_t *names, const char *user, const json_t *roles)
{
    for (size_t i = 0; i < json_array_size(names); i++)
        if (strcmp(member_at(names, i), user) == 0 || json_object_get(roles, member_at(names, i)))
            return true;
    return false;
}

bool view_rule_applies(const json_t *rule, const char *user, const json_t *roles)
{
    return *user && !lists(json_array_get(rule, RULE_EXCEPT), user, roles) &&
           (json_integer_value(json_array_get(rule, RULE_TO_ALL)) ||
            lists(json_array_get(rule, RULE_TO), user, roles));
}

/* Returns [cluster, server]. */
static const json_t *place_of(const json_t *far_row)
{
    return json_array_get(far_row, json_array_size(far_row) - 1);
}

static json_t *rows_at(const json_t *far_rows, const json_t *place)
{
    json_t *rows = mem_made(json_array()), *row;
    size_t i;
    json_array_foreach (far_rows, i, row)
        if (json_equal(place_of(row), place))
            json_array_append(rows, row);
    return rows;
}

json_t *view_rules_by_server(const json_t *rules, const char *cluster)
{
    const json_t *policies = json_array_get(rules, RULES_FAR_POLICIES);
    json_t *servers = mem_made(json_object());
    for (size_t i = 0; i < json_array_size(policies); i++) {
        const json_t *place = place_of(json_array_get(policies, i));
        if (strcmp(member_at(place, 0), cluster) != 0 ||
            json_object_get(servers, member_at(place, 1)))
            continue;
        json_t *own = mem_made(json_array());
        for (size_t part = 0; part < RULES_PARTS; part++)
            json_array_append(own, json_array_get(rules, part));
        json_array_set_new(own, RULES_POLICIES, rows_at(policies, place));
        json_array_set_new(own, RULES_ROLES,
                           rows_at(json_array_get(rules, RULES_FAR_ROLES), place));
        json_object_set_new(servers, member_at(place, 1), own);
    }
    return servers;
}

/* ---- what is needed ---- */

bool view_rules_exist(const struct ch_caps *caps, const struct view_graph *graph)
{
    return graph->n_views && caps->has_parallel_quorum;
}

/* True if a table that the views read has a policy with this text in its filter. */
static bool has_filter_in(const struct rules_load *load, size_t part, const char *text)
{
    const json_t *policy;
    size_t i;
    json_array_foreach (json_array_get(load->rules, part), i, policy)
        for (size_t j = 0; j < load->graph->n_views; j++) {
            const struct view_reads *reads = &load->graph->views[j].reads;
            for (size_t k = 0; k < reads->n; k++)
                if (view_policy_covers(policy, reads->items[k].database, reads->items[k].table) &&
                    strcasestr(member_at(policy, POLICY_FILTER), text))
                    return true;
        }
    return false;
}

static bool has_filter(const struct rules_load *load, const char *text)
{
    return has_filter_in(load, RULES_POLICIES, text) ||
           has_filter_in(load, RULES_FAR_POLICIES, text);
}

static json_t *clusters_of(const struct view_graph *graph)
{
    json_t *clusters = mem_made(json_object());
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++)
        for (size_t i = 0; i < view->reads.n; i++)
            if (view->reads.items[i].cluster && *view->reads.items[i].cluster)
                json_object_set_new(clusters, view->reads.items[i].cluster, json_true());
    return clusters;
}

static bool is_needed(const struct rules_load *load)
{
    bool has_definer = false;
    for (size_t i = 0; i < load->graph->n_views; i++)
        has_definer = has_definer || load->graph->views[i].definer;
    switch (load->part) {
    case RULES_POLICIES:
        return true;
    case RULES_FAR_POLICIES:
        return json_object_size(load->clusters) > 0;
    case RULES_FAR_ROLES:
        return has_filter_in(load, RULES_FAR_POLICIES, "");
    case RULES_ROLES:
        return has_definer || has_filter(load, "");
    case RULES_FUNCTIONS:
    case RULES_PLAIN_VIEWS:
        return has_filter(load, "(") || has_filter(load, " IN ");
    case RULES_CLUSTER_USERS:
        return has_filter(load, "");
    default:
        return has_definer;
    }
}

/* ---- loading ---- */

static void load_end(struct rules_load *load, struct error *error)
{
    load->done(load->arg, error->code, error, error->code ? NULL : json_incref(load->rules));
    json_decref(load->rules);
    json_decref(load->clusters);
    view_graph_release(load->graph);
    free(load->files.text);
    free(load);
}

static void read_files(uv_work_t *work)
{
    struct rules_load *load = work->data;
    load->files = policy_files_read(load->graph->tables[0].server_path, load->is_hidden);
}

static void files_read(uv_work_t *work, int status)
{
    struct rules_load *load = work->data;
    struct error error = {0};
    if (status != 0)
        error_set(&error, CHXA_E_CANCELLED, "the node is stopping");
    json_array_set_new(load->rules, RULES_ARE_STRICT, json_boolean(load->files.are_strict));
    json_array_set_new(load->rules, RULES_ARE_HIDDEN, json_boolean(load->is_hidden));
    if (load->files.text)
        json_array_set_new(load->rules, RULES_FILES, json_string_nocheck(load->files.text));
    load_end(load, &error);
    error_clear(&error);
}

static bool is_far(const struct rules_load *load)
{
    return load->part == RULES_FAR_POLICIES || load->part == RULES_FAR_ROLES;
}

/* A view does not read from a server that is down, either. */
static char *far_query(const struct rules_load *load)
{
    struct buf sql = {0};
    const char *cluster;
    json_t *each;
    json_object_foreach (load->clusters, cluster, each)
        sql_put(&sql, "%s%s, [%q, toString(serverUUID())] FROM clusterAllReplicas(%q, system.%s",
                sql.len ? " UNION ALL " : "SELECT * FROM (", queries[load->part], cluster, cluster,
                load->part == RULES_FAR_ROLES ? "role_grants)"
                                              : "row_policies) WHERE select_filter != ''");
    buf_puts(&sql, ") ORDER BY ALL SETTINGS skip_unavailable_shards = 1");
    return buf_take(&sql);
}

/* Without any sign of a policy, a refusal would stop all views that join a Distributed table. */
static void pass_over_far(struct rules_load *load, const struct error *error)
{
    static uint64_t quiet_until_ms;
    load->part++;
    if (clock_monotonic_ms() < quiet_until_ms)
        return;
    quiet_until_ms = clock_monotonic_ms() + WARNING_PAUSE_MS;
    log_warn("a view reads from servers whose row policies chxad may not see",
             "table=\"%s.%s\" error=\"%s\"", load->graph->tables[0].database,
             load->graph->tables[0].table, error_message(error));
}

static ch_answer_cb answered;

static void load_next(struct rules_load *load)
{
    while (load->part < N_QUERIES && (load->is_hidden || !is_needed(load)))
        load->part++;
    if (load->part < N_QUERIES) {
        char *far = is_far(load) ? far_query(load) : NULL;
        /* The columns differ, and many may be NULL. */
        ch_select_tables(load->client, CH_JSON_ROWS(""), answered, load, "%s",
                         far ? far : queries[load->part]);
        free(far);
    } else if (load->is_hidden || has_filter(load, "")) {
        load->work.data = load;
        uv_queue_work(ch_client_loop(load->client), &load->work, read_files, files_read);
    } else {
        load_end(load, &(struct error){0});
    }
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct rules_load *load = arg;
    if (answer->code && answer->ch_code != CH_ACCESS_DENIED) {
        load_end(load, answer->error);
        return;
    }
    if (answer->code && is_far(load))
        pass_over_far(load, answer->error);
    else if (answer->code)
        load->is_hidden = true;
    else
        json_array_set(load->rules, load->part++, answer->rows);
    load_next(load);
}

void view_rules_load(struct ch_client *client, struct view_graph *graph, view_rules_cb *done,
                     void *arg)
{
    struct rules_load *load = mem_alloc(sizeof *load);
    *load = (struct rules_load){.client = client,
                                .graph = view_graph_hold(graph),
                                .done = done,
                                .arg = arg,
                                .clusters = clusters_of(graph),
                                .rules = mem_made(json_array())};
    while (json_array_size(load->rules) < RULES_PARTS)
        json_array_append_new(load->rules, json_null());
    load_next(load);
}
