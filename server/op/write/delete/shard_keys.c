/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a DELETE on shards that would take its keys from one of them. See write_delete.h.
 *
 * Its subqueries run once, on this server. So each table that they read here must be whole: either
 * all servers have replicas of it, or no other shard has a table of that name.
 */
#include "op/write/delete/write_delete.h"

#include "base/mem.h"
#include "op/shards/peers.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/hosts/replica_hosts.h"

#include <stdlib.h>
#include <string.h>

#define PEER_TIMEOUT_MS 30000U

struct search {
    struct coord_write *write;
    const struct cluster_route *route;
    struct view_graph *traced;
    size_t n_read; /* how many of its reads were looked at */
    const struct view_read *read;
    const char *database; /* of that read */
    size_t n_asked;       /* how many shards were asked for it */
    void (*passed)(struct coord_write *write);
};

static void finish(struct search *search, int code, struct error *error)
{
    struct search ended = *search;
    view_graph_release(search->traced);
    free(search);
    if (write_gave_up(ended.write))
        return;
    if (code)
        op_next_or_end(&ended.write->op, code, error);
    else
        ended.passed(ended.write);
}

static void next_read(struct search *search);
static void next_shard(struct search *search);

static void shard_answered(void *arg, const struct peer_answer *answer)
{
    struct search *search = arg;
    struct error error = {0};
    if (answer->code == CHXA_E_TARGET_NOT_FOUND) {
        next_shard(search);
        return;
    }
    if (answer->code)
        error_move(&error, answer->error);
    else
        error_set(&error, CHXA_E_INVALID_QUERY,
                  "a subquery of the DELETE reads %s.%s, which may have other rows on each server, "
                  "and would see only this shard's rows: read a Distributed table over it. If this "
                  "server has all the keys, read them from a temporary table",
                  search->database, search->read->table);
    finish(search, error.code, &error);
    error_clear(&error);
}

/* Asks a node at one of these servers whether it has the table. */
static void ask_shard(struct search *search, const char *const *addresses, size_t n)
{
    struct peers *peers = search->write->op.coord->peers;
    struct error error = {0};
    char *node = NULL;
    char *insert = sql_text("INSERT INTO %t FORMAT Native", search->database, search->read->table);
    if (peers_choose(peers, addresses, n, &node, &error))
        finish(search, error.code, &error);
    else
        peers_ask(peers,
                  &(struct peer_request){.node = node,
                                         .method = "GET",
                                         .path = "/v1/target",
                                         .params = &(struct ch_param){"query", insert},
                                         .n_params = 1,
                                         .timeout_ms = PEER_TIMEOUT_MS},
                  shard_answered, search);
    error_clear(&error);
    free(insert);
    free(node);
}

/* This shard's other servers count only if each would run the DELETE by itself. */
static void next_shard(struct search *search)
{
    const struct coord_write *write = search->write;
    bool runs_on_each = write->spread.database && !write_stored_table(write)->replicated;
    size_t n = 0;
    while (n == 0 && search->n_asked < search->route->n_shards) {
        const struct cluster_shard *shard = &search->route->shards[search->n_asked++];
        const char **addresses = mem_array(shard->n_replicas, sizeof *addresses);
        for (size_t i = 0; i < shard->n_replicas; i++)
            if (!peers_is_own(write->op.coord->peers, shard->replicas[i].address))
                addresses[n++] = shard->replicas[i].address;
        if (n < shard->n_replicas && !runs_on_each)
            n = 0;
        if (n)
            ask_shard(search, addresses, n);
        free((void *)addresses);
    }
    if (n == 0)
        next_read(search);
}

static void hosts_known(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    if (answer->code)
        finish(search, answer->code, answer->error);
    else if (replica_hosts_lack(answer->rows, search->route->shards, search->route->n_shards))
        next_shard(search);
    else
        next_read(search);
}

static void next_read(struct search *search) // NOLINT(misc-no-recursion): once for each read
{
    const struct view_reads *reads = &search->traced->views->reads;
    const char *current = write_named_database(search->write);
    while (search->n_read < reads->n) {
        const struct view_read *read = &reads->items[search->n_read++];
        if (read->cluster || !read->keeps_rows || !view_read_gets_rows(read, current))
            continue;
        search->read = read;
        search->database = read->database ? read->database : current;
        search->n_asked = 0;
        if (read->is_on_all_shards)
            replica_hosts_load(search->write->op.coord->client, search->database, read->table,
                               hosts_known, search);
        else
            next_shard(search);
        return;
    }
    finish(search, 0, NULL);
}

static void traced(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct search *search = arg;
    if (code) {
        finish(search, code, error);
        return;
    }
    search->traced = view_graph_hold(graph);
    next_read(search);
}

void write_check_keys(struct coord_write *write, void (*passed)(struct coord_write *write))
{
    struct coord *coord = write->op.coord;
    const struct cluster_route *route = write->graph->tables[0].route;
    struct query_tables tables = {0};
    if (write->condition && write->spread.stored.table &&
        (route->n_shards > 1 || write->spread.database))
        query_tables_add(&tables, write->condition, strlen(write->condition), write_find_name,
                         write);
    for (size_t i = 0; i < json_array_size(write->own.temporary); i++)
        json_object_del(tables.bare, member_at(write->own.temporary, i));
    char *select = query_tables_select(&tables, write_named_database(write));
    query_tables_clear(&tables);
    if (select == NULL) {
        passed(write);
        return;
    }
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.write = write, .route = route, .passed = passed};
    view_graph_trace(coord->client, &coord->caps, select, traced, search);
    free(select);
}
