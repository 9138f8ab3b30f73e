/* SPDX-License-Identifier: Apache-2.0
 *
 * See cluster.h. A load asks for the server's macros, then for the shards of the cluster that the
 * engine clause names, and then, if there are several, for the type of the key.
 */
#include "tables/cluster.h"

#include "base/hash.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "sql/distributed_engine.h"
#include "sql/sql.h"

#include <assert.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#define MACRO_LEVELS_MAX 10u /* as in ClickHouse */

struct route_load {
    struct ch_client *client;
    char *database, *table, *engine_full; /* of the Distributed table */
    cluster_route_cb *done;
    void *arg;
    struct cluster_route *route;
    struct error error;
};

/* ---- the route ---- */

/* The numbers that begin a line of shards_text. The address follows them, and perhaps a tab and the
 * user. */
enum field { FIELD_SHARD, FIELD_WEIGHT, FIELD_REPLICATION, FIELD_LOCAL, N_FIELDS };

void cluster_put_shards(const struct cluster_route *route, struct buf *sql)
{
    static_assert(CLUSTER_INTERNAL == 0 && CLUSTER_NOT_INTERNAL == 1 && CLUSTER_UNTOLD == 2,
                  "the query gives these numbers");
    sql_put(sql,
            "(SELECT arrayStringConcat(groupArray(concat(toString(shard_num), ' ',"
            " toString(shard_weight), ' ', %s, ' ', toString(is_local), ' ', host_name, ':',"
            " toString(port), if(user = 'default', '', concat('\\t', user)))), '\\n')"
            " FROM system.clusters WHERE cluster = %q)",
            route->tells_replication ? "if(internal_replication, '0', '1')" : "'2'",
            route->cluster);
}

static void add_replica(struct cluster_route *route, char *line)
{
    uint32_t fields[N_FIELDS];
    for (size_t i = 0; i < N_FIELDS; i++)
        fields[i] = (uint32_t)strtoul(line, &line, 10);
    if (route->n_shards == 0 || route->shards[route->n_shards - 1].number != fields[FIELD_SHARD]) {
        route->shards = mem_grow(route->shards, route->n_shards, sizeof *route->shards);
        route->shards[route->n_shards++] = (struct cluster_shard){
            .number = fields[FIELD_SHARD],
            .weight = fields[FIELD_WEIGHT],
            .replication = (enum cluster_replication)fields[FIELD_REPLICATION],
        };
    }
    struct cluster_shard *shard = &route->shards[route->n_shards - 1];
    shard->replicas = mem_grow(shard->replicas, shard->n_replicas, sizeof *shard->replicas);
    const char *address = strsep(&line, "\t");
    shard->replicas[shard->n_replicas++] =
        (struct cluster_replica){.address = mem_strdup(address + strspn(address, " ")),
                                 .user = mem_strdup(line),
                                 .is_local = fields[FIELD_LOCAL] != 0};
}

static void read_shards(struct cluster_route *route, const char *text)
{
    char *lines = mem_strdup(text), *at = lines, *line;
    route->shards_text = mem_strdup(text);
    while ((line = strsep(&at, "\n")) != NULL)
        if (*line)
            add_replica(route, line);
    free(lines);
}

struct cluster_route *cluster_route_copy(const struct cluster_route *route)
{
    if (route == NULL)
        return NULL;
    struct cluster_route *copy = mem_alloc(sizeof *copy);
    *copy = (struct cluster_route){
        .cluster = mem_strdup(route->cluster),
        .database = mem_strdup(route->database),
        .table = mem_strdup(route->table),
        .key = mem_strdup(route->key),
        .key_bits = route->key_bits,
        .tells_replication = route->tells_replication,
        .fingerprint = mem_strdup(route->fingerprint),
    };
    read_shards(copy, route->shards_text);
    return copy;
}

void cluster_route_free(struct cluster_route *route)
{
    if (route == NULL)
        return;
    for (size_t i = 0; i < route->n_shards; i++) {
        for (size_t j = 0; j < route->shards[i].n_replicas; j++) {
            free(route->shards[i].replicas[j].address);
            free(route->shards[i].replicas[j].user);
        }
        free(route->shards[i].replicas);
    }
    free(route->shards);
    free(route->cluster);
    free(route->database);
    free(route->table);
    free(route->key);
    free(route->shards_text);
    free(route->fingerprint);
    free(route);
}

int cluster_check_key(const struct cluster_route *route, const char *database, const char *table,
                      struct error *error)
{
    if (route == NULL || route->n_shards == 1 || *route->key)
        return 0;
    return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                     "rows for the Distributed table %s.%s cannot be staged, it has %zu shards and "
                     "no sharding key: give its engine one, such as rand(). To only delete, name "
                     "the shards' table and its cluster",
                     database, table, route->n_shards);
}

uint64_t cluster_weight(const struct cluster_route *route)
{
    uint64_t total = 0;
    for (size_t i = 0; i < route->n_shards; i++)
        total += route->shards[i].weight;
    return total;
}

size_t cluster_shard_n_replicas(const struct cluster_shard *shard)
{
    return shard->replication == CLUSTER_INTERNAL ? 1 : shard->n_replicas;
}

int cluster_shard_needs_all(const struct cluster_route *route, const struct cluster_shard *shard,
                            bool replicated, bool *ret_all, struct error *error)
{
    bool copies_itself = replicated || shard->n_replicas == 1;
    if (!copies_itself && shard->replication == CLUSTER_UNTOLD)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "shard %u of the cluster %s has several replicas, and this version of "
                         "ClickHouse does not say whether each gets the rows "
                         "(internal_replication): make %s.%s a Replicated table",
                         shard->number, route->cluster, route->database, route->table);
    *ret_all = !copies_itself && shard->replication == CLUSTER_NOT_INTERNAL;
    return 0;
}

/* ---- loading ---- */

/* Returns shards_text without the users, malloc'd, for the fingerprint. Records hold that, and a
 * change of user moves no row. */
static char *without_users(const char *text)
{
    struct buf out = {0};
    for (const char *tab; (tab = strchr(text, '\t')) != NULL; text = tab + strcspn(tab, "\n"))
        buf_append(&out, text, (size_t)(tab - text));
    buf_puts(&out, text);
    return buf_take(&out);
}

static void load_end(struct route_load *load)
{
    struct cluster_route *route = load->route;
    if (load->error.code) {
        cluster_route_free(route);
        route = NULL;
    } else {
        struct hash *hash = hash_new();
        char *shards = without_users(route->shards_text);
        const char *texts[] = {route->cluster, route->database, route->table, route->key, shards};
        for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
            hash_text(hash, texts[i]);
        free(shards);
        hash_update(hash, &route->key_bits, sizeof route->key_bits);
        route->fingerprint = mem_alloc(HASH_HEX_BYTES + 1);
        hash_final(hash, route->fingerprint);
    }
    load->done(load->arg, load->error.code, &load->error, route);
    error_clear(&load->error);
    free(load->database);
    free(load->table);
    free(load->engine_full);
    free(load);
}

__attribute__((format(printf, 2, 3))) static void refuse(struct route_load *load,
                                                         const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *why = mem_vprintf(format, args);
    va_end(args);
    error_set(&load->error, CHXA_E_TARGET_UNSUPPORTED,
              "rows for the Distributed table %s.%s cannot be staged, %s", load->database,
              load->table, why);
    free(why);
    load_end(load);
}

/* True if the query has failed. It then ends the load. */
static bool has_failed(struct route_load *load, const struct ch_answer *answer)
{
    if (answer->code == 0)
        return false;
    error_move(&load->error, answer->error);
    load_end(load);
    return true;
}

static void key_described(void *arg, const struct ch_answer *answer)
{
    struct route_load *load = arg;
    struct cluster_route *route = load->route;
    const json_t *rows = answer->rows;
    if (has_failed(load, answer))
        return;
    const char *type = ch_text(rows, 0, 1);
    route->key_bits = distributed_key_bits(type);
    if (route->key_bits)
        load_end(load);
    else
        refuse(load,
               "its sharding key %s is a %s: use an integer of up to 64 bits, such as "
               "cityHash64(…)",
               route->key, type);
}

static void shards_listed(void *arg, const struct ch_answer *answer)
{
    struct route_load *load = arg;
    struct cluster_route *route = load->route;
    const json_t *rows = answer->rows;
    if (has_failed(load, answer))
        return;
    read_shards(route, ch_text(rows, 0, 0));
    uint64_t weight = cluster_weight(route);
    if (route->n_shards == 0) {
        refuse(load, "system.clusters does not list its cluster %s: add it to remote_servers",
               route->cluster);
    } else if (route->n_shards == 1 || *route->key == '\0') {
        load_end(load);
    } else if (weight == 0 || weight > CLUSTER_WEIGHT_MAX) {
        refuse(load, "the weights of the cluster %s add up to %llu: make that 1 to %u",
               route->cluster, (unsigned long long)weight, CLUSTER_WEIGHT_MAX);
    } else {
        /* Without the setting, this fails if this server lacks the shards' table. */
        ch_select_tables(load->client, CH_JSON_ROW("tt"), key_described, load,
                         "DESCRIBE (SELECT %s FROM %t SETTINGS prefer_localhost_replica = 0)",
                         route->key, load->database, load->table);
    }
}

void cluster_expand_macros(char **text, const json_t *rows)
{
    for (size_t level = 0; level < MACRO_LEVELS_MAX && strchr(*text, '{'); level++)
        for (size_t i = 0; i < json_array_size(rows); i++) {
            const json_t *row = json_array_get(rows, i);
            const char *name = member_at(row, 0), *at = *name ? strstr(*text, name) : NULL;
            if (at == NULL)
                continue;
            char *expanded = mem_printf("%.*s%s%s", (int)(at - *text), *text, member_at(row, 1),
                                        at + strlen(name));
            free(*text);
            *text = expanded;
        }
}

static void macros_listed(void *arg, const struct ch_answer *answer)
{
    struct route_load *load = arg;
    struct cluster_route *route = load->route;
    struct distributed_engine engine;
    const json_t *rows = answer->rows;
    if (has_failed(load, answer))
        return;
    bool understood = distributed_engine_read(load->engine_full, &engine);
    if (understood) {
        route->cluster = engine.cluster;
        route->database = engine.database;
        route->table = engine.table;
        route->key = engine.key;
        cluster_expand_macros(&route->cluster, rows);
    }
    for (size_t i = 0; i < json_array_size(rows); i++)
        route->tells_replication |= *ch_text(rows, i, 0) == '\0';
    if (!understood) {
        refuse(load,
               "its engine is %s: create it as Distributed(cluster, database, table, key), with "
               "plain names",
               load->engine_full);
    } else if (*route->database == '\0') {
        refuse(load, "its engine names no database, and leaves that to each replica's "
                     "default_database: name the database in the engine");
    } else {
        struct buf sql = {0};
        cluster_put_shards(route, &sql);
        ch_select_tables(load->client, CH_JSON_ROW("t"), shards_listed, load, "SELECT %b", &sql);
    }
}

void cluster_route_load(struct ch_client *client, const char *database, const char *table,
                        const char *engine_full, cluster_route_cb *done, void *arg)
{
    struct route_load *load = mem_alloc(sizeof *load);
    *load = (struct route_load){
        .client = client,
        .database = mem_strdup(database),
        .table = mem_strdup(table),
        .engine_full = mem_strdup(engine_full),
        .done = done,
        .arg = arg,
        .route = mem_alloc(sizeof *load->route),
    };
    /* A row without a name says that system.clusters has the column. */
    ch_select_tables(client, CH_JSON_ROWS("tt"), macros_listed, load,
                     "SELECT concat('{', macro, '}') AS braced, substitution FROM system.macros"
                     " UNION ALL SELECT '', '' FROM system.columns WHERE database = 'system'"
                     " AND table = 'clusters' AND name = 'internal_replication'");
}
