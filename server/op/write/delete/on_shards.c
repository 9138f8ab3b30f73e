/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes a write that removes rows to every server. See write_delete.h.
 *
 * With ON CLUSTER, the target becomes the table that reaches the cluster (tables/delete/on_cluster.h).
 * For a Distributed target, partitions and conditions are worked out once, on this server's table
 * behind it. Each shard gets the result in a share (op/shards/share.h), and commits as one node does.
 * ClickHouse would evaluate a condition on each server, so one that may differ between them is refused.
 */
#include "op/write/delete/write_delete.h"

#include "base/mem.h"
#include "record/record_branch.h"
#include "record/record_overwrite.h"
#include "sql/delete/condition.h"
#include "tables/delete/on_cluster.h"

#include <stdlib.h>
#include <string.h>

void write_spread_clear(struct write_spread *spread)
{
    free(spread->cluster);
    free(spread->database);
    free(spread->zone);
    ch_table_clear(&spread->stored);
    buf_clear(&spread->arriving);
}

const char *write_named_database(const struct coord_write *write)
{
    return write->spread.database ? write->spread.database : write->write.target.database;
}

/* ---- cluster ---- */

static void way_found(void *arg, int code, struct error *error, const struct on_cluster_way *way)
{
    struct coord_write *write = arg;
    struct chxa_target *target = &write->write.target;
    mem_replace(&write->spread.cluster, NULL);
    if (write_gave_up(write))
        return;
    if (way->table) {
        write->spread.database = target->database;
        target->database = mem_strdup(way->database);
        mem_replace(&target->table, way->table);
    }
    op_next_or_end(&write->op, code, error);
}

static void find_way(struct coord_write *write)
{
    const struct on_cluster statement = {write->spread.cluster, write->write.target.database,
                                         write->write.target.table};
    on_cluster_find(write->op.coord->client, &write->op.coord->caps, &statement, way_found, write);
}

void write_cluster(struct op *op)
{
    write_check_cluster_access((struct coord_write *)op, find_way);
}

/* ---- the shards' table ---- */

const struct ch_table *write_stored_table(const struct coord_write *write)
{
    return write->spread.stored.table ? &write->spread.stored : &write->graph->tables[0];
}

/* Refuses a condition that would judge all shards by this one. */
static int check_alike(struct coord_write *write, struct error *error)
{
    const struct cluster_route *route = write->graph->tables[0].route;
    if (write->condition == NULL || route->n_shards == 1)
        return 0;
    const char *call = condition_asks_server(write->condition);
    if (call)
        return error_set(error, CHXA_E_INVALID_QUERY,
                         "all shards get one condition, so it cannot call %s: use one transaction "
                         "at a node of each shard, which deletes from %s.%s without ON CLUSTER",
                         call, route->database, route->table);
    return 0;
}

static void stored_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct coord_write *write = arg;
    const struct cluster_route *route = write->graph->tables[0].route;
    if (write_gave_up(write))
        return;
    if (code == CHXA_E_TARGET_NOT_FOUND) {
        op_fail(&write->op, CHXA_E_TARGET_UNSUPPORTED,
                "this server lacks the shards' table %s.%s: send the transaction to a node of one "
                "of the shards",
                route->database, route->table);
    } else if (code) {
        op_next_or_end(&write->op, code, error);
    } else if (check_alike(write, &write->op.error)) {
        op_end(&write->op, write->op.error.code);
    } else {
        ch_table_copy(table, &write->spread.stored);
        write_plan_removal(write);
    }
}

bool write_loads_stored(struct coord_write *write)
{
    struct coord *coord = write->op.coord;
    const struct cluster_route *route = write->graph->tables[0].route;
    bool needs = write->condition || (write->drops && write->spread.database);
    if (route == NULL || !needs || write->share.hop || write->spread.stored.table)
        return false;
    table_cache_load(coord->tables, &coord->caps, TABLE_KNOWN, route->database, route->table, NULL,
                     stored_loaded, write);
    return true;
}

/* ---- a table that would be half replaced ---- */

/* True if this server is in that cluster of the write's. Another one may have a table of the same name. */
static bool is_own_cluster(const struct view_graph *graph, const char *cluster)
{
    bool is_own = false;
    for (size_t i = 0; i < graph->n_tables; i++) {
        const struct cluster_route *route = graph->tables[i].route;
        for (size_t j = 0; route && strcmp(route->cluster, cluster) == 0 && j < route->n_shards;
             j++)
            for (size_t k = 0; k < route->shards[j].n_replicas; k++)
                is_own |= route->shards[j].replicas[k].is_local;
    }
    return is_own;
}

/* Says what is wrong if another node of this cluster gets rows for that table; malloc'd, or NULL. */
static char *filled_elsewhere(const struct coord_write *write, const struct chxa_target *table)
{
    char *name = mem_printf("%s.%s", table->database, table->table);
    char *what = NULL;
    for (size_t i = 0; what == NULL && i < write->write.sent.n; i++) {
        const struct chxa_share *share = &write->write.sent.items[i];
        const char *node = share->node;
        const char *cluster = share->cluster;
        bool fills = share->table == NULL || strcmp(share->table, name) == 0 ||
                     json_object_get(share->views, name);
        if (fills && strcmp(node, write->op.coord->config->node) != 0 &&
            is_own_cluster(write->graph, cluster))
            what = mem_printf(
                "the transaction removes rows from %s only at this node, but sends new ones to "
                "node %s too. Let the job remove them ON CLUSTER '%s'. If all its servers are "
                "replicas of that table, insert into the table itself",
                name, node, cluster);
    }
    free(name);
    return what;
}

static int check_filled_elsewhere(const struct coord_write *write, const struct chxa_write *entry,
                                  struct error *error)
{
    char *what = filled_elsewhere(write, &entry->target);
    int code = what ? error_set(error, CHXA_E_INVALID_REQUEST, "roll back: %s", what) : 0;
    free(what);
    return code;
}

int write_check_reach(const struct coord_write *write, struct error *error)
{
    const struct chxa_record *record = &write->op.txn->record;
    int code = 0;
    for (size_t i = 0; code == 0 && write->write.shares && i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if ((entry->condition || entry->truncates) && entry->target.n_roots &&
            !chxa_is_share(record, entry->write_id))
            code = check_filled_elsewhere(write, entry, error);
    }
    return code;
}

/* ---- at a member ---- */

bool write_takes_condition(struct coord_write *write, const void **data, size_t *len)
{
    size_t lacking = write->share.condition_bytes - write->spread.arriving.len;
    if (lacking == 0)
        return false;
    size_t n = *len < lacking ? *len : lacking;
    buf_append(&write->spread.arriving, *data, n);
    *data = (const char *)*data + n;
    *len -= n;
    return *len == 0;
}

bool write_condition_ends_step(struct coord_write *write)
{
    if (write->share.condition_bytes == 0)
        return false;
    if (!write_collect(write))
        return true;
    mem_replace(&write->condition, buf_str(&write->spread.arriving));
    if (strlen(write->condition) == write->share.condition_bytes)
        return false;
    op_fail(&write->op, CHXA_E_BODY_TRUNCATED, "the share ends within the condition of its DELETE");
    return true;
}
