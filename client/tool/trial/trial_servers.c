/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out where a trial runs: the node that gets its jobs, and the servers of its cluster
 * (trial.h). It changes nothing.
 */
#include "trial.h"

#include "client/tool/ask.h"

#include <stdlib.h>
#include <string.h>

/* ---- nodes ---- */

bool trial_reaches(struct trial *trial, const char *url, struct chxa_error *ret_error)
{
    char *text;
    int code =
        chxa_request(ask_quick(trial->tool), url, "GET", "/healthz", NULL, &text, NULL, ret_error);
    chxa_free(text);
    return code != CHXA_ERR_UNREACHABLE && code != CHXA_ERR_LOST;
}

static struct trial_server server_of(const struct trial *trial, const json_t *node)
{
    if (strcmp(member_text(node, "node"), trial->home.node) == 0)
        return trial->home;
    return (struct trial_server){.node = member_text(node, "node"),
                                 .url = member_text(node, "url"),
                                 .chxad = member_text(node, "version")};
}

static const json_t *node_named(const struct trial *trial, const char *name)
{
    const json_t *node;
    size_t i;
    json_array_foreach (trial->nodes, i, node)
        if (member_true(node, "live") && strcmp(member_text(node, "node"), name) == 0)
            return node;
    return NULL;
}

bool trial_find_node(const struct trial *trial, const char *name, struct trial_server *ret_server)
{
    const json_t *node = node_named(trial, name);
    if (node)
        *ret_server = server_of(trial, node);
    return node != NULL;
}

/* Finds the running node whose ClickHouse has this "host:port" in system.clusters. */
static bool find_address(const struct trial *trial, const char *address,
                         struct trial_server *ret_server)
{
    const json_t *node;
    size_t i;
    json_array_foreach (trial->nodes, i, node) {
        const json_t *addresses = json_object_get(node, "addresses");
        for (size_t j = 0; j < json_array_size(addresses); j++)
            if (strcmp(member_at(addresses, j), address) == 0 &&
                trial_find_node(trial, member_text(node, "node"), ret_server))
                return true;
    }
    return false;
}

/* ---- ClickHouse's own addresses ---- */

/* Tells servers apart. The UUID alone would not, because a copied disk has the same one. */
#define IDENTITY_SQL                                                                               \
    "SELECT concat(toString(serverUUID()), ' ', hostName(), ' ', toString(tcpPort()))"

/* Asks which server each URL of --clickhouse leads to. Returns why one does not say, or NULL. */
static const char *identify_direct_urls(struct trial *trial)
{
    const struct tool_list *given = &trial->tool->options->clickhouse;
    for (size_t i = 0; i < given->n; i++) {
        const char *url = given->items[i], *identity;
        struct chxa_error error;
        if (!trial_reaches(trial, url, &error))
            return tool_printf("--clickhouse %s cannot be reached: %s", url, error.message);
        struct trial_answer answer = trial_select_at(trial, url, IDENTITY_SQL);
        if (!trial_next_row(&answer, &identity, 1))
            return tool_printf("--clickhouse %s does not run the trial's SQL: %s", url,
                               answer.error ? answer.error : "its answer has no row");
        json_object_set_new(trial->direct_urls, identity, json_string(url));
    }
    return NULL;
}

void trial_find_direct_url(struct trial *trial, struct trial_server *server)
{
    const char *identity;
    if (server->direct_url || json_object_size(trial->direct_urls) == 0)
        return;
    struct trial_answer answer = trial_select_at(trial, server->url, IDENTITY_SQL);
    if (trial_next_row(&answer, &identity, 1))
        server->direct_url = json_string_value(json_object_get(trial->direct_urls, identity));
}

/* ---- the home ---- */

/* Reports why no trial can run here. */
static int refuse(struct trial *trial, const char *why)
{
    if (trial->tool->document)
        json_object_set_new(trial->tool->document, "reason", json_string(why));
    tool_complain("%s", why);
    return TOOL_FAILED;
}

static const char *finding_text(const json_t *doctor, const char *name)
{
    const json_t *finding;
    size_t i;
    json_array_foreach (json_object_get(doctor, "checks"), i, finding)
        if (strcmp(member_text(finding, "name"), name) == 0)
            return member_text(finding, "message");
    return "";
}

static bool is_at_least(const char *version, long year, long month)
{
    char *end;
    long its_year = strtol(version, &end, 10);
    return its_year > year || (its_year == year && *end && strtol(end + 1, NULL, 10) >= month);
}

/* Asks the first node that answers about itself. *ret_store is the doctor's line on its store. */
static int find_home(struct trial *trial, const char **ret_store)
{
    struct tool *tool = trial->tool;
    struct tool_list urls = ask_urls(tool);
    struct chxa_error error;
    json_t *doctor, *nodes;
    size_t at = 0;
    while (!trial_reaches(trial, urls.items[at], &error))
        if (++at == urls.n)
            return ask_failed(tool, "trial", &error);
    const char *url = urls.items[at];
    const char *path = ask_query_add("/v1/doctor", "database", trial->database);
    if (ask(tool, url, "GET", path, NULL, &doctor, &error) != TOOL_OK)
        return ask_failed(tool, "trial", &error);
    if (!member_true(doctor, "ready"))
        return refuse(trial, tool_printf("%s is not ready: chxa doctor says why", url));
    /* If the node passes no SELECT on, `inspect` reports that. */
    struct trial_answer answer = trial_select_at(trial, url, "SELECT version()");
    const char *version;
    if (trial_next_row(&answer, &version, 1) && !is_at_least(version, 24, 8))
        return refuse(trial, "a trial needs ClickHouse 24.8 or newer: run chxa doctor --self-test");
    if (ask(tool, url, "GET", "/v1/nodes", NULL, &nodes, &error) != TOOL_OK)
        return ask_failed(tool, "trial", &error);

    trial->nodes = json_object_get(nodes, "nodes");
    trial->user = member_text(doctor, "user");
    trial->home = (struct trial_server){.node = member_text(doctor, "node"), .url = url};
    const json_t *node = node_named(trial, trial->home.node);
    trial->home.chxad = member_text(node, "version");
    /* The given address may be a load balancer's, and all statements must reach one server. */
    if (node && json_array_size(trial->nodes) > 1 &&
        trial_reaches(trial, member_text(node, "url"), &error))
        trial->home.url = member_text(node, "url");
    *ret_store = finding_text(doctor, "store");
    return TOOL_OK;
}

/* Finds the server's direct URL and version. Returns why the trial cannot run there, or NULL. */
static const char *inspect(struct trial *trial, struct trial_server *server)
{
    enum { VERSION, MAY_CREATE, ENGINE, FIELDS };
    const char *row[FIELDS];
    trial_find_direct_url(trial, server);
    struct trial_answer answer = trial_select(
        trial, server,
        tool_printf(
            "SELECT version(), getSetting('readonly') = 0 AND getSetting('allow_ddl') ? 1 : 0, "
            "max(engine) FROM system.databases WHERE name = %s",
            trial_string(trial->database)));
    if (!trial_next_row(&answer, row, FIELDS))
        return tool_printf("%s does not run the trial's SQL: %s", server->node,
                           answer.error ? answer.error : "its answer has no row");
    if (strcmp(row[MAY_CREATE], "1") != 0)
        return tool_printf("at %s, %s cannot create tables: the user's profile has readonly or "
                           "allow_ddl = 0, or chxad has proxy = reads. In that case, add "
                           "--clickhouse with the URL of its ClickHouse",
                           server->node, trial->user);
    server->clickhouse = row[VERSION];
    if (*row[ENGINE] == '\0')
        return tool_printf("at %s, the database %s does not exist, or %s has no grant on it",
                           server->node, trial->database, trial->user);
    if (strcmp(row[ENGINE], "Atomic") != 0 && strcmp(row[ENGINE], "Ordinary") != 0)
        return tool_printf("at %s, the database %s has the engine %s: name an Atomic one",
                           server->node, trial->database, row[ENGINE]);
    return NULL;
}

/* Names the store and ClickHouse's coordination service. Only Keeper has filtered lists. Without the
 * grant to read them, or to see the store's address, the report is less exact. */
static void name_services(struct trial *trial, const char *store)
{
    const char *row[2];
    struct trial_answer answer =
        trial_select(trial, &trial->home,
                     "SELECT concat(host, ':', toString(port)), "
                     "arrayExists(flag -> toString(flag) = 'FILTERED_LIST', enabled_feature_flags) "
                     "FROM system.zookeeper_connection WHERE name = 'default'");
    if (trial_next_row(&answer, row, 2))
        trial->replication = strcmp(row[1], "1") == 0 ? "ClickHouse Keeper" : "ZooKeeper";
    if (strncmp(store, "sqlite", strlen("sqlite")) == 0)
        trial->store = "SQLite";
    else if (trial->replication && strstr(store, row[0]))
        trial->store = trial->replication;
    else
        trial->store = "ZooKeeper or Keeper";
}

/* ---- the cluster ---- */

static void add_server(struct trial_setup *setup, struct trial_server server)
{
    setup->servers = tool_grow(setup->servers, setup->n_servers, sizeof server);
    setup->servers[setup->n_servers++] = server;
}

static bool has_node(const struct trial_setup *setup, const char *node)
{
    for (size_t i = 0; i < setup->n_servers; i++)
        if (strcmp(setup->servers[i].node, node) == 0)
            return true;
    return false;
}

/* Adds the cluster's servers to the setup. Returns why the trial cannot use them, or NULL. */
static const char *find_shards(struct trial *trial, struct trial_setup *setup)
{
    enum { SHARD, ADDRESS, IS_LOCAL, IS_REPLICATED, FIELDS };
    const char *row[FIELDS], *why;
    struct chxa_error error;
    struct trial_answer answer = trial_select(
        trial, &trial->home,
        tool_printf("SELECT shard_num, concat(host_name, ':', toString(port)), is_local, "
                    "internal_replication FROM system.clusters WHERE cluster = %s "
                    "ORDER BY shard_num, replica_num",
                    trial_string(trial->cluster)));
    if (answer.error)
        return trial_grants_explain(trial, TRIAL_SHARDS, NEED_CLUSTER, &answer) ? TRIAL_LACKS_GRANT
                                                                                : answer.error;
    while (trial_next_row(&answer, row, FIELDS)) {
        struct trial_server server = trial->home;
        if (!find_address(trial, row[ADDRESS], &server) && strcmp(row[IS_LOCAL], "1") != 0)
            return tool_printf("no node runs beside the server %s: see chxa nodes", row[ADDRESS]);
        if (has_node(setup, server.node))
            return tool_printf("the cluster lists the server of %s twice", server.node);
        if (!trial_reaches(trial, server.url, &error))
            return tool_printf("%s cannot be reached from here: %s", server.node, error.message);
        if ((why = inspect(trial, &server)) != NULL)
            return why;
        server.shard = (unsigned)strtoul(row[SHARD], NULL, 10);
        server.is_replicated = strcmp(row[IS_REPLICATED], "1") == 0;
        add_server(setup, server);
    }
    if (setup->n_servers == 0)
        return tool_printf("system.clusters has no cluster %s", trial->cluster);
    if (!has_node(setup, trial->home.node))
        return tool_printf("the server of %s is not in the cluster %s: give the --url of a node "
                           "that is",
                           trial->home.node, trial->cluster);
    return NULL;
}

int trial_survey(struct trial *trial)
{
    struct trial_setup *setups = trial->setups, *shards = &setups[TRIAL_SHARDS];
    const char *store = "";
    int rc = find_home(trial, &store);
    if (rc != TOOL_OK)
        return rc;
    const char *why = identify_direct_urls(trial);
    if (why)
        return refuse(trial, why);
    why = inspect(trial, &trial->home);
    trial->has_wildcards = trial->home.clickhouse && is_at_least(trial->home.clickhouse, 24, 10);
    /* Without any grant, the user cannot see the database. The report then has the GRANTs. */
    if (why && (!trial->has_wildcards || trial_grants_suffice(trial, TRIAL_PLAIN, NEED_TABLES)))
        return refuse(trial, why);
    setups[TRIAL_PLAIN].obstacle = setups[TRIAL_REPLICATED].obstacle = why;
    name_services(trial, store);

    add_server(&setups[TRIAL_PLAIN], trial->home);
    add_server(&setups[TRIAL_REPLICATED], trial->home);
    setups[TRIAL_REPLICATED].servers->is_replicated = true;
    if (trial->cluster == NULL)
        shards->left_out = "add --cluster NAME to try shards, and several replicas";
    else
        shards->obstacle = find_shards(trial, shards);
    if (shards->obstacle)
        shards->n_servers = 0;
    return TOOL_OK;
}
