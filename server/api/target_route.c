/* SPDX-License-Identifier: Apache-2.0
 *
 * See target_route.h. We ask for the table's engine, then for its route, and then for the engine of
 * the shards' table, which a server outside the cluster does not have.
 */
#include "api/target_route.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "tables/table.h"

#include <stdlib.h>
#include <string.h>

struct inquiry {
    struct ch_client *client;
    char *database, *table;
    json_t *answer;
    target_route_cb *done;
    void *arg;
};

static void inquiry_end(struct inquiry *inquiry, int code, struct error *error)
{
    inquiry->done(inquiry->arg, code, error);
    free(inquiry->database);
    free(inquiry->table);
    free(inquiry);
}

static void ask_engine(struct inquiry *inquiry, const char *database, const char *table,
                       ch_answer_cb *done)
{
    ch_select_tables(
        inquiry->client, CH_JSON_ROWS("ttt"), done, inquiry,
        "SELECT engine, engine_full, sorting_key FROM system.tables WHERE database = %q"
        " AND name = %q",
        database, table);
}

static void local_table_came(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    const json_t *rows = answer->rows;
    if (ch_row_count(rows))
        json_object_set_new(json_object_get(inquiry->answer, "route"), "local",
                            json_pack("{s:s, s:s, s:s}", "engine", ch_text(rows, 0, 0),
                                      "engine_full", ch_text(rows, 0, 1), "sorting_key",
                                      ch_text(rows, 0, 2)));
    inquiry_end(inquiry, answer->code, answer->error);
}

static json_t *shard_json(const struct cluster_shard *shard)
{
    json_t *replicas = json_array();
    for (size_t i = 0; i < shard->n_replicas; i++)
        json_array_append_new(replicas, json_string(shard->replicas[i].address));
    json_t *value = json_pack("{s:I, s:I, s:o}", "shard", (json_int_t)shard->number, "weight",
                              (json_int_t)shard->weight, "replicas", replicas);
    if (shard->replication != CLUSTER_UNTOLD)
        json_object_set_new(value, "internal_replication",
                            json_boolean(shard->replication == CLUSTER_INTERNAL));
    return value;
}

static void route_came(void *arg, int code, struct error *error, struct cluster_route *route)
{
    struct inquiry *inquiry = arg;
    code = code ? code : cluster_check_key(route, inquiry->database, inquiry->table, error);
    if (code) {
        cluster_route_free(route);
        inquiry_end(inquiry, code, error);
        return;
    }
    json_t *shards = json_array();
    for (size_t i = 0; i < route->n_shards; i++)
        json_array_append_new(shards, shard_json(&route->shards[i]));
    json_object_set_new(inquiry->answer, "route",
                        json_pack("{s:s, s:s, s:s, s:s, s:o}", "cluster", route->cluster,
                                  "database", route->database, "table", route->table,
                                  "sharding_key", route->key, "shards", shards));
    ask_engine(inquiry, route->database, route->table, local_table_came);
    cluster_route_free(route);
}

static void engine_came(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    const json_t *rows = answer->rows;
    if (ch_row_count(rows) && strcmp(ch_text(rows, 0, 0), TABLE_DISTRIBUTED) == 0)
        cluster_route_load(inquiry->client, inquiry->database, inquiry->table, ch_text(rows, 0, 1),
                           route_came, inquiry);
    else
        inquiry_end(inquiry, answer->code, answer->error);
}

void target_route_add(struct ch_client *client, const char *database, const char *table,
                      json_t *answer, target_route_cb *done, void *arg)
{
    struct inquiry *inquiry = mem_alloc(sizeof *inquiry);
    *inquiry = (struct inquiry){client, mem_strdup(database), mem_strdup(table), answer, done, arg};
    ask_engine(inquiry, database, table, engine_came);
}
