/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a job that takes the keys of its DELETE from one shard, and its new rows from all. See
 * write_delete.h.
 *
 * The subquery of a DELETE on shards runs once, on this server. If it reads a shards' table, the DELETE
 * misses the keys of the other shards. That is right for a job whose rows are all here. But an INSERT that
 * reads the same table on several shards shows that they are not, and would store the others twice.
 *
 * We trace what the INSERT reads, then what the subqueries read, and then look at the cluster. Each
 * query is sent only if the one before has left a doubt.
 */
#include "op/write/delete/write_delete.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

enum { READ_DATABASE, READ_TABLE, READ_CLUSTER };
enum { LIST_MACROS, LIST_CLUSTERS };

struct search {
    struct coord_write *write;
    json_t *spread; /* [[database, table, cluster], …] that the INSERT reads */
    void (*passed)(struct coord_write *write);
};

/* Appends the SELECTs that stand for the subqueries of the transaction's DELETEs on shards. */
static void put_subqueries(const struct coord_write *write, struct buf *sql)
{
    const struct chxa_record *record = &write->op.txn->record;
    for (size_t i = 0; i <= record->n_writes; i++) {
        const struct chxa_write *entry = i < record->n_writes ? &record->writes[i] : &write->write;
        if (entry->subqueries)
            buf_printf(sql, "%s%s", sql->len ? " UNION ALL " : "", entry->subqueries);
    }
}

bool write_may_mix_keys(const struct coord_write *write)
{
    struct buf sql = {0};
    if (write->head.reads && write->caller && write->share.hop == 0 && !write->replaying)
        put_subqueries(write, &sql);
    bool may_mix = sql.len > 0;
    buf_clear(&sql);
    return may_mix;
}

static void finish(struct search *search, int code, struct error *error)
{
    struct search ended = *search;
    json_decref(search->spread);
    free(search);
    if (write_gave_up(ended.write))
        return;
    if (code)
        op_next_or_end(&ended.write->op, code, error);
    else
        ended.passed(ended.write);
}

static bool is_among(const json_t *names, const char *name)
{
    for (size_t i = 0; i < json_array_size(names); i++)
        if (strcmp(member_at(names, i), name) == 0)
            return true;
    return false;
}

static void clusters_listed(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    const json_t *lists = json_array_get(answer->rows, 0);
    struct error error = {0};
    if (answer->code)
        error_copy(&error, answer->error);
    for (size_t i = 0; error.code == 0 && i < json_array_size(search->spread); i++) {
        const json_t *read = json_array_get(search->spread, i);
        char *cluster = mem_strdup(member_at(read, READ_CLUSTER));
        char *table =
            mem_printf("%s.%s", member_at(read, READ_DATABASE), member_at(read, READ_TABLE));
        cluster_expand_macros(&cluster, json_array_get(lists, LIST_MACROS));
        if (is_among(json_array_get(lists, LIST_CLUSTERS), cluster))
            error_set(
                &error, CHXA_E_INVALID_QUERY,
                "the INSERT reads %s on all shards of the cluster %s, but a subquery of the "
                "transaction's DELETE reads it only on this one, so the old rows of the others "
                "would stay. Roll back, and let the DELETE read the Distributed table over %s",
                table, cluster, table);
        free(cluster);
        free(table);
    }
    finish(search, error.code, &error);
    error_clear(&error);
}

/* True if the subqueries read that table on this server alone. */
static bool is_read_here(const struct view_reads *reads, const json_t *spread)
{
    for (size_t i = 0; i < reads->n; i++) {
        const struct view_read *read = &reads->items[i];
        if (read->cluster == NULL &&
            view_read_names(read, member_at(spread, READ_DATABASE), member_at(spread, READ_TABLE)))
            return true;
    }
    return false;
}

static void subqueries_traced(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct search *search = arg;
    for (size_t i = json_array_size(search->spread); code == 0 && i > 0; i--)
        if (!is_read_here(&graph->views->reads, json_array_get(search->spread, i - 1)))
            json_array_remove(search->spread, i - 1);
    if (code || json_array_size(search->spread) == 0) {
        finish(search, code, error);
        return;
    }
    ch_select_tables(
        search->write->op.coord->client, CH_JSON_ROW("aa"), clusters_listed, search,
        "SELECT (SELECT groupArray([concat('{', macro, '}'), substitution]) FROM system.macros),"
        " (SELECT groupArray(cluster) FROM (SELECT cluster FROM system.clusters GROUP BY cluster"
        " HAVING uniqExact(shard_num) > 1 AND max(is_local)))");
}

static void insert_traced(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct search *search = arg;
    struct coord *coord = search->write->op.coord;
    const char *current = write_current_database(search->write);
    for (size_t i = 0; code == 0 && i < graph->views->reads.n; i++) {
        const struct view_read *read = &graph->views->reads.items[i];
        if (read->cluster && !read->has_addresses && read->table &&
            view_read_gets_rows(read, current))
            json_array_append_new(search->spread,
                                  json_pack("[s, s, s]", read->database ? read->database : current,
                                            read->table, read->cluster));
    }
    if (code || json_array_size(search->spread) == 0) {
        finish(search, code, error);
        return;
    }
    struct buf select = {0};
    put_subqueries(search->write, &select);
    view_graph_trace(coord->client, &coord->caps, buf_str(&select), subqueries_traced, search);
    buf_clear(&select);
}

void write_check_keys(struct coord_write *write, const struct query_tables *tables,
                      void (*passed)(struct coord_write *write))
{
    struct coord *coord = write->op.coord;
    char *select = query_tables_select(tables, write_current_database(write));
    if (select == NULL) {
        passed(write);
        return;
    }
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){write, mem_made(json_array()), passed};
    view_graph_trace(coord->client, &coord->caps, select, insert_traced, search);
    free(select);
}
