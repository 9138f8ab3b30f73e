/* SPDX-License-Identifier: Apache-2.0
 *
 * See share_upgrade.h. It asks one member after the other, first the newer one, and changes nothing.
 */
#include "op/shards/share_upgrade.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/shards/peers.h"
#include "proto/member.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "tables/table_replace.h"
#include "views/other_sources.h"

#include <stdlib.h>
#include <string.h>

/* A view's own table may have another name on each server. */
#define SHARED_NAME "database, if(startsWith(table, '.inner_id.'), '', table)"

/* The columns of the first answer. TIMES: [database, table, column] of the times without a zone. */
enum described { DEFINITIONS, TIMES, ENGINE, LARGEST_BYTES };

struct comparison {
    const struct share_origin *origin;
    const struct cluster_route *route;
    json_t *answers;
    old_members_cb *done;
    void *arg;
    const char *newer;       /* the node that the others are compared with; or NULL */
    json_t *nodes;           /* yet to be asked; the first one is being asked */
    json_t *row;             /* its first answer; NULL until that has come */
    json_t *wanted;          /* the newer node's description */
    uint64_t drop_bytes_max; /* 0: no limit */
    bool has_views;          /* their tables lose rows, too */
    struct error error;
};

/* Returns the name of the node that is being asked. */
static const char *node_of(const struct comparison *comparison)
{
    return member_at(comparison->nodes, 0);
}

static bool overwrite_is(const struct comparison *comparison, const char *value)
{
    return strcmp(comparison->origin->overwrite.value, value) == 0;
}

/* True if the shards' definitions must be equal. Only overwrite=all without views does not need
 * that. */
static bool definitions_matter(const struct comparison *comparison)
{
    return comparison->has_views || !overwrite_is(comparison, OVERWRITE_ALL);
}

/* ---- the queries ---- */

/* Appends a condition for the share's table, and for those that lose rows with it. */
static void put_tables(const struct comparison *comparison, struct buf *sql)
{
    const json_t *answer = json_object_get(comparison->answers, node_of(comparison));
    const json_t *tables = json_object_get(answer, "overwritten");
    sql_put(sql, "database IN (%q", comparison->route->database);
    for (size_t i = 0; i < json_array_size(tables); i++)
        sql_put(sql, ", %q", member_at(json_array_get(tables, i), 0));
    sql_put(sql, ") AND ((database = %q AND table = %q)", comparison->route->database,
            comparison->route->table);
    for (size_t i = 0; i < json_array_size(tables); i++)
        sql_put(sql, " OR (database = %q AND table = %q)", member_at(json_array_get(tables, i), 0),
                member_at(json_array_get(tables, i), 1));
    buf_puts(sql, ")");
}

/* Appends a subquery for the definitions of all views and forwarding tables. All count, because any
 * may be another source (views/other_sources.h). */
static void put_views(const struct comparison *comparison, struct buf *sql)
{
    buf_puts(sql, ", (SELECT arraySort(groupArray(if(engine = 'MaterializedView',"
                  " concat(extract(create_table_query, '^[^(]*'), as_select), create_table_query)))"
                  " FROM system.tables WHERE engine IN ('MaterializedView', 'Null', ");
    buf_puts(sql, OTHER_SOURCES_PASSING ") AND ");
    other_sources_put_databases(comparison->origin->txn->coord->config->database, sql);
    buf_puts(sql, ")");
}

/* Appends the first query for a node. Its one row has the columns of enum described. */
static void put_description(const struct comparison *comparison, struct buf *sql)
{
    struct buf tables = {0};
    put_tables(comparison, &tables);
    sql_put(sql,
            "SELECT hex(sipHash128((SELECT arraySort(groupArray([" SHARED_NAME ", partition_key]))"
            " FROM system.tables WHERE %s), (SELECT arraySort(groupArray([" SHARED_NAME ", name,"
            " type, default_kind, default_expression])) FROM system.columns WHERE %s)",
            buf_str(&tables), buf_str(&tables));
    if (comparison->has_views)
        put_views(comparison, sql);
    sql_put(sql,
            ")), (SELECT arraySort(groupArray([database, table, name])) FROM system.columns WHERE"
            " %s AND match(type, '^DateTime[0-9()]*$') AND default_kind != 'EPHEMERAL'),"
            " (SELECT any(engine) FROM system.tables WHERE database = %q AND name = %q),"
            " (SELECT toString(max(size)) FROM (SELECT sum(bytes_on_disk) AS size FROM system.parts"
            " WHERE active AND %s GROUP BY database, table, partition_id))",
            buf_str(&tables), comparison->route->database, comparison->route->table,
            buf_str(&tables));
    buf_clear(&tables);
}

/* Appends the second query: the time zones of the server, and of the DateTime columns that name
 * none. No system table shows those (see partition_key.times). */
static void put_zones(const json_t *times, struct buf *sql)
{
    buf_puts(sql, "SELECT [serverTimezone()");
    for (size_t i = 0; i < json_array_size(times); i++) {
        const json_t *time = json_array_get(times, i);
        sql_put(sql, ", (SELECT timezoneOf(any(%i)) FROM %t WHERE 0)", member_at(time, 2),
                member_at(time, 0), member_at(time, 1));
    }
    buf_puts(sql, "]");
}

/* ---- the answers ---- */

static void refuse(struct comparison *comparison, int code, const char *why)
{
    error_set(&comparison->error, code,
              "node %s runs 0.3.0, which cannot check this overwrite of %s.%s, and %s. Upgrade "
              "that node first",
              node_of(comparison), comparison->route->database, comparison->route->table, why);
}

/* Sets the error unless the old node's tables equal the newer node's, and neither cancelling rows
 * nor the limit on dropping can matter there. */
static void check_old_member(struct comparison *comparison, const json_t *description)
{
    uint64_t largest = strtoull(member_at(comparison->row, LARGEST_BYTES), NULL, 10);
    if (definitions_matter(comparison) && comparison->newer == NULL)
        refuse(comparison, CHXA_E_NOT_READY, "no shard has a newer node to compare it with");
    else if (definitions_matter(comparison) && !json_equal(description, comparison->wanted))
        refuse(comparison, CHXA_E_OUTSIDE_OVERWRITE,
               "its partition keys, columns, time zones or views differ from another shard's");
    else if (overwrite_is(comparison, OVERWRITE_WRITTEN) &&
             table_engine_cancels(member_at(comparison->row, ENGINE)))
        refuse(comparison, CHXA_E_NOT_READY,
               "with \"written\" it would keep a partition whose new rows cancel");
    else if (comparison->drop_bytes_max && largest > comparison->drop_bytes_max)
        refuse(comparison, CHXA_E_NOT_READY, "it has a partition over " TABLE_DROP_LIMIT);
}

static void ask_next(struct comparison *comparison);

/* Takes one of a node's two answers. After the second, keeps the newer node's description or checks
 * an old node's against it, and moves on to the next node. */
static void take_answer(struct comparison *comparison, const json_t *rows)
{
    json_t *row = json_array_get(rows, 0);
    if (row == NULL) {
        error_set(&comparison->error, CHXA_E_NOT_READY,
                  "a shard's node runs 0.3.0, so this overwrite must compare the shards' tables, "
                  "but node %s did not answer that query. Upgrade all nodes first, or check that "
                  "its setting proxy is not none",
                  node_of(comparison));
    } else if (comparison->row == NULL) {
        comparison->row = json_incref(row);
    } else {
        json_t *description =
            mem_made(json_pack("[s,O]", member_at(comparison->row, DEFINITIONS), row));
        if (comparison->newer && comparison->wanted == NULL)
            comparison->wanted = json_incref(description);
        else
            check_old_member(comparison, description);
        json_decref(description);
        json_decref(comparison->row);
        comparison->row = NULL;
        json_array_remove(comparison->nodes, 0);
    }
}

static void own_server_answered(void *arg, const struct ch_answer *answer)
{
    struct comparison *comparison = arg;
    if (answer->code)
        error_move(&comparison->error, answer->error);
    else
        take_answer(comparison, answer->rows);
    ask_next(comparison);
}

static void peer_answered(void *arg, const struct peer_answer *answer)
{
    take_answer(arg, answer->code ? NULL : json_object_get(answer->body, "data"));
    ask_next(arg);
}

static void comparison_free(struct comparison *comparison)
{
    json_decref(comparison->nodes);
    json_decref(comparison->row);
    json_decref(comparison->wanted);
    error_clear(&comparison->error);
    free(comparison);
}

/* Sends the current node's next query. After an error or the last node, calls back and frees the
 * comparison. */
static void ask_next(struct comparison *comparison)
{
    struct coord *coord = comparison->origin->txn->coord;
    struct buf sql = {0};
    if (comparison->error.code || json_array_size(comparison->nodes) == 0) {
        comparison->done(comparison->arg, &comparison->error);
        comparison_free(comparison);
        return;
    }
    if (comparison->row)
        put_zones(json_array_get(comparison->row, TIMES), &sql);
    else
        put_description(comparison, &sql);
    const struct ch_shape shape = CH_JSON_ROWS(comparison->row ? "a" : "tatt");
    char *query = mem_printf("%s%s", buf_str(&sql), ch_shape_format(shape));
    const struct peer_request request = {
        .node = node_of(comparison),
        .method = "GET",
        .path = "/",
        .params = &(struct ch_param){"query", query},
        .n_params = 1,
        .timeout_ms = coord->config->clickhouse_timeout_ms,
    };
    if (strcmp(request.node, coord->config->node) == 0)
        ch_select_tables(coord->client, shape, own_server_answered, comparison, "%s",
                         buf_str(&sql));
    else
        peers_ask(coord->peers, &request, peer_answered, comparison);
    free(query);
    buf_clear(&sql);
}

/* ---- the start ---- */

/* True if the member's answer says that it overwrites any table other than the share's own. */
static bool loses_other_tables(const struct cluster_route *route, const json_t *answer)
{
    const json_t *tables = json_object_get(answer, "overwritten");
    const json_t *first = json_array_get(tables, 0);
    return json_array_size(tables) > 1 || strcmp(member_at(first, 0), route->database) != 0 ||
           strcmp(member_at(first, 1), route->table) != 0;
}

bool old_members_check(const struct share_origin *origin, const struct cluster_route *route,
                       json_t *answers, old_members_cb *done, void *arg)
{
    struct comparison *comparison = mem_alloc(sizeof *comparison);
    *comparison = (struct comparison){
        .origin = origin, .route = route, .answers = answers, .done = done, .arg = arg};
    comparison->nodes = mem_made(json_array());
    const char *node = NULL;
    const json_t *answer = NULL;
    json_object_foreach (answers, node, answer) {
        if (json_object_get(answer, "views") == NULL) { /* 0.3.0 does not tell them */
            json_array_append_new(comparison->nodes, json_string(node));
            comparison->has_views |= loses_other_tables(route, answer);
        } else if (!comparison->newer || strcmp(node, origin->txn->coord->config->node) == 0) {
            comparison->newer = node;
        }
    }
    for (size_t i = 0; i < origin->n_settings; i++)
        if (strcmp(origin->settings[i].name, TABLE_DROP_LIMIT) == 0)
            table_drop_limit_parse(origin->settings[i].value, &comparison->drop_bytes_max);
    if (json_array_size(comparison->nodes) == 0 ||
        (!definitions_matter(comparison) && comparison->drop_bytes_max == 0)) {
        comparison_free(comparison);
        return false;
    }
    if (comparison->newer)
        json_array_insert_new(comparison->nodes, 0, json_string(comparison->newer));
    ask_next(comparison);
    return true;
}
