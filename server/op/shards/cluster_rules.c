/* SPDX-License-Identifier: Apache-2.0
 *
 * See cluster_rules.h.
 */
#include "op/shards/cluster_rules.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/shards/peers.h"
#include "op/txn/coordinator.h"
#include "sql/sql.h"

#include <stdlib.h>

#define TIMEOUT_MS       10000U
#define WARNING_PAUSE_MS 600000U

enum { CLUSTER, ADDRESS };

struct inquiry {
    struct coord *coord;
    struct view_graph *graph;
    json_t *servers; /* rows */
    size_t at;
    json_t *found;
    view_rules_cb *done;
    void *arg;
};

static struct inquiry *inquiry_new(struct coord *coord, json_t *found, view_rules_cb *done,
                                   void *arg)
{
    struct inquiry *inquiry = mem_alloc(sizeof *inquiry);
    *inquiry = (struct inquiry){.coord = coord, .found = mem_made(found), .done = done, .arg = arg};
    return inquiry;
}

static void inquiry_end(void *arg, int code, struct error *error, json_t *result)
{
    struct inquiry *inquiry = arg;
    inquiry->done(inquiry->arg, code, error, result);
    view_graph_release(inquiry->graph);
    json_decref(inquiry->servers);
    json_decref(inquiry->found);
    free(inquiry);
}

/* ---- asking ---- */

/* A refusal would stop the views whenever one replica is down, without any sign of a policy. */
static void warn_untold(const struct inquiry *inquiry, const struct error *error)
{
    static uint64_t quiet_until_ms;
    const struct ch_table *table = &inquiry->graph->tables[0];
    if (clock_monotonic_ms() < quiet_until_ms)
        return;
    quiet_until_ms = clock_monotonic_ms() + WARNING_PAUSE_MS;
    log_warn("a view reads from a server whose row policies chxad cannot see",
             "table=\"%s.%s\" server=%s error=\"%s\"", table->database, table->table,
             ch_text(inquiry->servers, inquiry->at, ADDRESS), error_message(error));
}

static peer_answer_cb node_answered;

static void ask_next(struct inquiry *inquiry)
{
    struct coord *coord = inquiry->coord;
    for (; inquiry->at < ch_row_count(inquiry->servers); inquiry->at++) {
        const char *address = ch_text(inquiry->servers, inquiry->at, ADDRESS);
        struct error error = {0};
        char *node;
        if (peers_is_own(coord->peers, address))
            continue;
        if (peers_choose(coord->peers, &address, 1, &node, &error) == 0) {
            const struct peer_request request = {
                .node = node, .method = "GET", .path = "/v1/policies", .timeout_ms = TIMEOUT_MS};
            peers_ask(coord->peers, &request, node_answered, inquiry);
            free(node);
            return;
        }
        warn_untold(inquiry, &error);
        error_clear(&error);
    }
    view_rules_load(coord->client, inquiry->graph, inquiry->found, inquiry_end, inquiry);
}

static void node_answered(void *arg, const struct peer_answer *answer)
{
    struct inquiry *inquiry = arg;
    if (answer->code) {
        warn_untold(inquiry, answer->error);
    } else if (json_array_size(json_object_get(answer->body, "policies"))) {
        json_object_set_new(answer->body, "cluster",
                            json_string(ch_text(inquiry->servers, inquiry->at, CLUSTER)));
        json_array_append(inquiry->found, answer->body);
    }
    inquiry->at++;
    ask_next(inquiry);
}

static void servers_listed(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    inquiry->servers = json_incref(answer->rows);
    if (answer->code)
        inquiry_end(inquiry, answer->code, answer->error, NULL);
    else
        ask_next(inquiry);
}

void cluster_rules_load(struct coord *coord, struct view_graph *graph, view_rules_cb *done,
                        void *arg)
{
    struct inquiry *inquiry = inquiry_new(coord, json_array(), done, arg);
    struct buf clusters = {0};
    inquiry->graph = view_graph_hold(graph);
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++)
        for (size_t i = 0; i < view->reads.n; i++)
            if (view->reads.items[i].cluster)
                sql_put(&clusters, clusters.len ? ", %q" : "%q", view->reads.items[i].cluster);
    if (clusters.len)
        ch_select_tables(coord->client, CH_JSON_ROWS("tt"), servers_listed, inquiry,
                         "SELECT DISTINCT named, concat(host_name, ':', toString(port)) AS address"
                         " FROM system.clusters ARRAY JOIN [%s] AS named WHERE cluster ="
                         " arrayFold((text, m) -> replaceAll(text, concat('{', m.1, '}'), m.2),"
                         " (SELECT groupArray((macro, substitution)) FROM system.macros), named)"
                         " ORDER BY named, address",
                         buf_str(&clusters));
    else
        ask_next(inquiry);
    buf_clear(&clusters);
}

/* ---- telling ---- */

static void roles_read(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    json_object_set(inquiry->found, "roles", answer->rows);
    inquiry_end(inquiry, answer->code, answer->error,
                answer->code ? NULL : json_incref(inquiry->found));
}

static void policies_read(void *arg, const struct ch_answer *answer)
{
    struct inquiry *inquiry = arg;
    json_object_set(inquiry->found, "policies", answer->rows);
    if (answer->code)
        inquiry_end(inquiry, answer->code, answer->error, NULL);
    else
        view_rules_ask(inquiry->coord->client, RULES_ROLES, roles_read, inquiry);
}

void cluster_rules_tell(struct coord *coord, view_rules_cb *done, void *arg)
{
    view_rules_ask(coord->client, RULES_POLICIES, policies_read,
                   inquiry_new(coord, json_object(), done, arg));
}
