/* SPDX-License-Identifier: Apache-2.0
 *
 * See on_cluster.h. One query returns four lists, and a second one the replicas' hosts, if they count.
 */
#include "tables/delete/on_cluster.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/distributed_engine.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "tables/hosts/replica_hosts.h"

#include <stdlib.h>
#include <string.h>

#define IS_PLAIN_DATABASE                                                                          \
    "database IN (SELECT name FROM system.databases WHERE engine IN ('Atomic', 'Ordinary', "       \
    "'Replicated'))"
#define SPREADERS "system.tables WHERE " IS_PLAIN_DATABASE " AND engine = 'Distributed'"

enum { LIST_MACROS, LIST_CLUSTERS, LIST_TABLES, LIST_SPREADERS };
enum { CLUSTER_NAME, CLUSTER_SERVERS, CLUSTER_N_SERVERS, CLUSTER_N_SHARDS, CLUSTER_N_LOCAL };
enum { TABLE_DATABASE, TABLE_NAME, TABLE_ENGINE, TABLE_N_REPLICAS };
enum {
    SPREADER_IS_USABLE = TABLE_ENGINE + 1
}; /* the account sees its columns, not just its name */

struct search {
    struct ch_client *client;
    const struct ch_caps *caps;
    struct on_cluster statement;
    json_t *lists;
    const json_t *cluster;
    json_t *spreader; /* the Distributed table; or NULL */
    bool has_shards;  /* the cluster has several, or that table's has */
    bool has_hosts;   /* the replicas' hosts were compared with its servers */
    bool is_proven;   /* … and each has one */
    on_cluster_cb *done;
    void *arg;
};

static uint64_t number_at(const json_t *row, size_t column)
{
    return strtoull(member_at(row, column), NULL, 10);
}

static const json_t *find_cluster(const struct search *search, const char *name)
{
    const json_t *clusters = json_array_get(search->lists, LIST_CLUSTERS);
    const json_t *found = NULL;
    char *expanded = mem_strdup(name);
    cluster_expand_macros(&expanded, json_array_get(search->lists, LIST_MACROS));
    for (size_t i = 0; i < json_array_size(clusters); i++)
        if (strcmp(member_at(json_array_get(clusters, i), CLUSTER_NAME), expanded) == 0)
            found = json_array_get(clusters, i);
    free(expanded);
    return found;
}

static bool is_named(const struct search *search, const char *database, const char *table)
{
    return strcmp(database, search->statement.database) == 0 &&
           strcmp(table, search->statement.table) == 0;
}

/* Returns 0 unless the Distributed table reaches the statement's table on the same servers. A higher
 * number is better: the job's rows probably go through one of the same database, and with a key. */
static int rank_of(struct search *search, const json_t *spreader)
{
    struct distributed_engine engine;
    if (!distributed_engine_read(member_at(spreader, TABLE_ENGINE), &engine))
        return 0;
    const json_t *cluster = find_cluster(search, engine.cluster);
    int rank = 0;
    if (is_named(search, engine.database, engine.table) &&
        strcmp(member_at(cluster, CLUSTER_SERVERS), member_at(search->cluster, CLUSTER_SERVERS)) ==
            0) {
        bool is_near = strcmp(member_at(spreader, TABLE_DATABASE), search->statement.database) == 0;
        rank = 1 + (is_near ? 4 : 0) + (*engine.key ? 2 : 0) + (cluster == search->cluster);
        search->has_shards |= number_at(cluster, CLUSTER_N_SHARDS) > 1;
    }
    free(engine.cluster);
    free(engine.database);
    free(engine.table);
    free(engine.key);
    return rank;
}

static void choose_spreader(struct search *search)
{
    const json_t *spreaders = json_array_get(search->lists, LIST_SPREADERS);
    int best = 0;
    search->spreader = NULL;
    search->has_shards = number_at(search->cluster, CLUSTER_N_SHARDS) > 1;
    for (size_t i = 0; i < json_array_size(spreaders); i++) {
        json_t *spreader = json_array_get(spreaders, i);
        int rank = rank_of(search, spreader);
        if (rank > best && number_at(spreader, SPREADER_IS_USABLE)) {
            best = rank;
            search->spreader = spreader;
        }
    }
}

static const json_t *named_table(const struct search *search)
{
    return json_array_get(json_array_get(search->lists, LIST_TABLES), 0);
}

static bool has_enough_replicas(const struct search *search)
{
    uint64_t n_servers = number_at(search->cluster, CLUSTER_N_SERVERS);
    return number_at(search->cluster, CLUSTER_N_LOCAL) > 0 &&
           (n_servers == 1 || number_at(named_table(search), TABLE_N_REPLICAS) >= n_servers);
}

static bool needs_proof(const struct search *search)
{
    return search->has_shards && number_at(search->cluster, CLUSTER_N_SERVERS) > 1;
}

static bool is_spreader(const json_t *table)
{
    return chxa_has_prefix(member_at(table, TABLE_ENGINE), TABLE_DISTRIBUTED "(");
}

static int refuse_unreached(const struct on_cluster *statement, struct error *error)
{
    struct buf text = {0};
    char *name = mem_printf("%s_all", statement->table);
    sql_put(
        &text,
        "not all servers of the cluster %s are known to be replicas of %s.%s. If they are, leave "
        "ON CLUSTER out. Otherwise a transaction reaches them "
        "through a Distributed table. Create one on each server that takes such jobs: CREATE TABLE "
        "%t AS %t "
        "ENGINE = Distributed(%q, %q, %q, rand())",
        statement->cluster, statement->database, statement->table, statement->database, name,
        statement->database, statement->table, statement->cluster, statement->database,
        statement->table);
    error_set(error, CHXA_E_TARGET_UNSUPPORTED, "%s", buf_str(&text));
    buf_clear(&text);
    free(name);
    return error->code;
}

static int judge(struct search *search, struct on_cluster_way *way, struct error *error)
{
    const struct on_cluster *statement = &search->statement;
    const json_t *named = named_table(search);
    if (search->cluster == NULL)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "system.clusters does not list the cluster %.200s", statement->cluster);
    if (named == NULL && search->spreader == NULL)
        return error_set(error, CHXA_E_TARGET_NOT_FOUND, "this server has no table %s.%s",
                         statement->database, statement->table);
    if (is_spreader(named))
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "%s.%s is a Distributed table: with ON CLUSTER, name the shards' table",
                         statement->database, statement->table);
    if (has_enough_replicas(search) && (search->is_proven || !needs_proof(search)))
        return 0;
    if (search->spreader == NULL)
        return refuse_unreached(statement, error);
    way->database = member_at(search->spreader, TABLE_DATABASE);
    way->table = member_at(search->spreader, TABLE_NAME);
    return 0;
}

/* failure: or NULL. */
static void search_end(struct search *search, struct error *failure)
{
    struct on_cluster_way way = {0};
    struct error error = {0};
    if (failure)
        search->done(search->arg, failure->code, failure, &way);
    else
        search->done(search->arg, judge(search, &way, &error), &error, &way);
    error_clear(&error);
    json_decref(search->lists);
    free(search);
}

static void choose(struct search *search);

static void grant_checked(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    if (ch_denies(answer)) {
        json_array_set_new(search->spreader, SPREADER_IS_USABLE, json_string("0"));
        choose(search);
    } else {
        search_end(search, answer->code ? answer->error : NULL);
    }
}

static void hosts_known(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    struct cluster_shard all = {0};
    char *servers = mem_strdup(member_at(search->cluster, CLUSTER_SERVERS));
    for (char *rest = servers; rest;) {
        all.replicas = mem_grow(all.replicas, all.n_replicas, sizeof *all.replicas);
        all.replicas[all.n_replicas++] = (struct cluster_replica){.address = strsep(&rest, " ")};
    }
    search->has_hosts = true;
    search->is_proven = replica_hosts_lack(answer->rows, &all, 1) == NULL;
    free(all.replicas);
    free(servers);
    if (answer->code)
        search_end(search, answer->error);
    else
        choose(search);
}

/* The account also sees other people's Distributed tables, so ask about one from
 * another database. */
static void choose(struct search *search)
{
    search->cluster = find_cluster(search, search->statement.cluster);
    if (search->cluster)
        choose_spreader(search);
    const char *database = member_at(search->spreader, TABLE_DATABASE);
    if (!search->has_hosts && needs_proof(search) && has_enough_replicas(search))
        replica_hosts_load(search->client, search->statement.database, search->statement.table,
                           hosts_known, search);
    else if (search->spreader && search->caps->asks_grants &&
             strcmp(database, search->statement.database) != 0)
        ch_run(search->client, NULL, grant_checked, search, "CHECK GRANT SELECT ON %t", database,
               member_at(search->spreader, TABLE_NAME));
    else
        search_end(search, NULL);
}

static void listed(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    search->lists = json_incref(json_array_get(answer->rows, 0));
    if (answer->code)
        search_end(search, answer->error);
    else
        choose(search);
}

void on_cluster_find(struct ch_client *client, const struct ch_caps *caps,
                     const struct on_cluster *statement, on_cluster_cb *done, void *arg)
{
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){
        .client = client, .caps = caps, .statement = *statement, .done = done, .arg = arg};
    ch_select_tables(
        client, CH_JSON_ROW("aaaa"), listed, search,
        "WITH (SELECT max(total_replicas) FROM system.replicas WHERE database = %q AND table = %q)"
        " AS n_replicas"
        " SELECT (SELECT groupArray([concat('{', macro, '}'), substitution]) FROM system.macros),"
        " (SELECT groupArray(one) FROM (SELECT [cluster,"
        " arrayStringConcat(arraySort(groupUniqArray(concat(host_name, ':', toString(port)))), ' "
        "'),"
        " toString(uniqExact(host_name, port)), toString(uniqExact(shard_num)),"
        " toString(sum(is_local))] AS one FROM system.clusters GROUP BY cluster)),"
        " (SELECT groupArray([database, name, engine_full,"
        " toString(assumeNotNull(n_replicas))]) FROM system.tables WHERE database = %q"
        " AND name = %q),"
        " (SELECT arraySort(groupArray([database, name, engine_full, toString((database, name) IN"
        " (SELECT database, table FROM system.columns WHERE " IS_PLAIN_DATABASE
        " AND table IN (SELECT name FROM " SPREADERS ")))])) FROM " SPREADERS ")",
        statement->database, statement->table, statement->database, statement->table);
}
