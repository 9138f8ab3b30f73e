/* SPDX-License-Identifier: Apache-2.0
 *
 * See cluster_tell.h.
 */
#include "op/shards/views/cluster_tell.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/shards/views/remote_reads.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"
#include "sql/user_functions.h"
#include "views/readers/policy_files.h"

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
    struct view_graph *graph;
    size_t part; /* that is being read */
    json_t *answer;
    uv_work_t work;
    char *server_path;
    struct policy_files files;
    view_rules_cb *done;
    void *arg;
};

/* Passes the answer or the error to the callback, and frees the state. */
static void telling_end(struct telling *telling, struct error *error)
{
    telling->done(telling->arg, error->code, error,
                  error->code ? NULL : json_incref(telling->answer));
    view_graph_release(telling->graph);
    json_decref(telling->answer);
    policy_files_clear(&telling->files);
    free(telling->server_path);
    free(telling);
}

static void read_files(uv_work_t *work)
{
    struct telling *telling = work->data;
    telling->files = policy_files_read(*telling->server_path ? telling->server_path : NULL, true);
}

/* Tells from ClickHouse's files whether a policy that the account may not see can cover a read. */
static void files_read(uv_work_t *work, int status)
{
    struct telling *telling = work->data;
    const struct view_reads *reads = &telling->graph->views->reads;
    struct error error = {0};
    bool hides = false;
    for (size_t i = 0; i < reads->n; i++)
        hides |= !reads->items[i].is_unread &&
                 policy_files_may_cover(telling->files.text, &reads->items[i]);
    json_object_set_new(telling->answer, "hides_policies", json_boolean(hides));
    if (status != 0)
        error_set(&error, CHXA_E_CANCELLED, "the node is stopping");
    telling_end(telling, &error);
    error_clear(&error);
}

static void path_read(void *arg, const struct ch_answer *answer)
{
    struct telling *telling = arg;
    if (answer->code) {
        telling_end(telling, answer->error);
        return;
    }
    telling->server_path = mem_strdup(ch_text(answer->rows, 0, 0));
    telling->work.data = telling;
    uv_queue_work(ch_client_loop(telling->client), &telling->work, read_files, files_read);
}

/* Adds one part of the access rules to the answer, and asks for the next. Ends early if there are
 * no policies, because the other parts then do not matter. If the account may not read them, the
 * files must tell. */
static void part_read(void *arg, const struct ch_answer *answer)
{
    struct telling *telling = arg;
    json_object_set(telling->answer, told_parts[telling->part++], answer->rows);
    if (answer->ch_code == CH_ACCESS_DENIED) {
        json_object_del(telling->answer, "policies");
        ch_select(telling->client, CH_JSON_ROWS("t"), path_read, telling,
                  "SELECT " POLICY_FILES_PATH);
    } else if (answer->code == 0 && telling->part < sizeof told_parts / sizeof *told_parts &&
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

void cluster_tell(struct coord *coord, const char *reads, view_rules_cb *done, void *arg)
{
    struct telling *telling = mem_alloc(sizeof *telling);
    *telling = (struct telling){
        .client = coord->client, .answer = mem_made(json_object()), .done = done, .arg = arg};
    view_graph_trace(coord->client, &coord->caps, reads, reads_traced, telling);
}
