/* SPDX-License-Identifier: Apache-2.0
 *
 * See cluster_tell.h.
 */
#include "op/shards/views/cluster_tell.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/shards/views/remote_reads.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"
#include "sql/user_functions.h"
#include "tables/hidden/account_grants.h"

#include <stdlib.h>
#include <string.h>

static const char *const told_parts[] = {
    [RULES_POLICIES] = "policies",
    [RULES_ROLES] = "roles",
    [RULES_FUNCTIONS] = "functions",
    [RULES_PLAIN_VIEWS] = "views",
};

struct telling {
    struct ch_client *client;
    const struct ch_caps *caps;
    char *reads;
    struct view_graph *graph;
    size_t part; /* that is being read */
    json_t *answer;
    view_rules_cb *done;
    void *arg;
};

/* Passes the answer or the error to the callback, and frees the state. */
static void telling_end(struct telling *telling, struct error *error)
{
    account_grants_explain(telling->client, error->code, error);
    telling->done(telling->arg, error->code, error,
                  error->code ? NULL : json_incref(telling->answer));
    view_graph_release(telling->graph);
    json_decref(telling->answer);
    free(telling->reads);
    free(telling);
}

/* Adds one part of the access rules to the answer, and asks for the next. Ends early if there are
 * no policies, because the other parts then do not matter. */
static void part_read(void *arg, const struct ch_answer *answer)
{
    struct telling *telling = arg;
    json_object_set(telling->answer, told_parts[telling->part++], answer->rows);
    if (answer->code == 0 && telling->part < sizeof told_parts / sizeof *told_parts &&
        json_array_size(json_object_get(telling->answer, "policies"))) {
        view_rules_ask(telling->client, (enum view_rules_part)telling->part, part_read, telling);
    } else {
        telling_end(telling, answer->error);
    }
}

/* True if the read is a remote() of which no address is this server's. */
static bool is_elsewhere(const json_t *remote_reads, const struct view_read *read)
{
    const json_t *remote_read;
    size_t i;
    json_array_foreach (remote_reads, i, remote_read)
        if (read->has_addresses && member_true(remote_read, "is_elsewhere") &&
            strcmp(member_text(remote_read, "cluster"), read->cluster) == 0)
            return true;
    return false;
}

/* Returns the answer's `reads`: the tables that give rows on this server. */
static json_t *reads_of(const struct view *view, const json_t *remote_reads)
{
    json_t *reads = mem_made(json_array());
    for (size_t i = 0; i < view->reads.n; i++) {
        const struct view_read *read = &view->reads.items[i];
        if (!read->is_unread && !is_elsewhere(remote_reads, read))
            json_array_append_new(
                reads,
                json_pack("{s:o*, s:o*, s:o*, s:o*, s:b}", "database", json_string(read->database),
                          "table", json_string(read->table), "pattern", json_string(read->pattern),
                          "definer", json_string(read->definer), "knows_user", read->knows_user));
    }
    return reads;
}

/* Returns the answer's `asks`: whether the definitions that are read ask for the user or the
 * roles. */
static json_t *asks_of(const struct view *view)
{
    bool has_alias = false;
    for (size_t i = 0; i < view->reads.n; i++) {
        const struct view_read *read = &view->reads.items[i];
        has_alias = has_alias || (read->is_direct && read->knows_user && !read->is_plain_view);
    }
    unsigned asks = user_functions_in(view->reached);
    return json_pack("{s:b, s:b, s:b}", "user", (asks & USER_ASKS_NAME) != 0, "roles",
                     (asks & USER_ASKS_ROLES) != 0, "alias", has_alias);
}

/* Fills in the answer's `reads`, `further` and `asks`, and then queries the policies. */
static void remote_reads_listed(void *arg, int code, struct error *error, json_t *remote_reads)
{
    struct telling *telling = arg;
    const struct view *view = telling->graph->views;
    if (code) {
        telling_end(telling, error);
        return;
    }
    json_object_set_new(telling->answer, "reads", reads_of(view, remote_reads));
    json_object_set(telling->answer, "further", remote_reads);
    if (user_functions_are_in(view->reached))
        json_object_set_new(telling->answer, "asks", asks_of(view));
    view_rules_ask(telling->client, RULES_POLICIES, part_read, telling);
}

/* Takes the graph of what the tables read here, and lists the further servers that it reaches. */
static void reads_traced(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct telling *telling = arg;
    telling->graph = view_graph_hold(graph);
    if (code)
        telling_end(telling, error);
    else
        remote_reads_list(telling->client, graph, remote_reads_listed, telling);
}

static void sight_told(void *arg, int code, struct error *error)
{
    struct telling *telling = arg;
    if (code)
        telling_end(telling, error);
    else
        view_graph_trace(telling->client, telling->caps, telling->reads, reads_traced, telling);
}

void cluster_tell(struct coord *coord, const char *reads, view_rules_cb *done, void *arg)
{
    struct telling *telling = mem_alloc(sizeof *telling);
    *telling = (struct telling){.client = coord->client,
                                .caps = &coord->caps,
                                .reads = mem_strdup(reads),
                                .answer = mem_made(json_object()),
                                .done = done,
                                .arg = arg};
    if (coord->caps.sees_all_tables)
        sight_told(telling, 0, NULL);
    else
        account_grants_ask(coord->client, &coord->caps, sight_told, telling);
}
