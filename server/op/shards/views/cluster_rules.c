/* SPDX-License-Identifier: Apache-2.0
 *
 * See cluster_rules.h. We ask about all remote reads in parallel, and each answer may name further
 * ones.
 */
#include "op/shards/views/cluster_rules.h"

#include "base/mem.h"
#include "op/shards/peers.h"
#include "op/shards/shards_state.h"
#include "op/shards/views/cluster_tell.h"
#include "op/shards/views/remote_reads.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS 10000U
#define HOPS_MAX   5 /* ClickHouse's max_distributed_depth; it also ends a circle */

struct inquiry {
    struct coord *coord;
    struct view_graph *graph;
    struct view_rules_wants wants;
    /* The remote reads by their JSON text, so that none is asked about twice. One that another
     * server has named has the view and the cluster of the first on its path, the number of `hops`
     * since, and `lacks_roles` after a cluster without a secret. */
    json_t *remote_reads;
    size_t n_running;
    json_t *told;   /* as keys of shard_key: the reads for which we know a replica's policies */
    json_t *served; /* likewise: those for which a replica has a node, even one that is down */
    json_t *found;
    view_rules_cb *done;
    void *arg;
};

struct question {
    struct inquiry *inquiry;
    const json_t *remote_read;
};

/* Passes the rules or the error to the callback, and frees the inquiry. */
static void inquiry_end(void *arg, int code, struct error *error, json_t *result)
{
    struct inquiry *inquiry = arg;
    inquiry->done(inquiry->arg, code, error, result);
    view_graph_release(inquiry->graph);
    json_decref(inquiry->remote_reads);
    json_decref(inquiry->told);
    json_decref(inquiry->served);
    json_decref(inquiry->found);
    free(inquiry);
}

/* ---- what is found ---- */

/* True if that server reads as the same user as ours, which takes a secret on every hop. */
static bool has_our_reader(const json_t *remote_read)
{
    return member_true(remote_read, "has_secret") && !member_true(remote_read, "lacks_roles");
}

/* Copies the members that say which view and cluster a remote read started from. `to` keeps its own
 * definer, if it has one. */
static void copy_origin(json_t *to, const json_t *remote_read)
{
    static const char *const keys[] = {"view", "cluster", "has_addresses"};
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
        json_object_set(to, keys[i], json_object_get(remote_read, keys[i]));
    if (json_object_get(to, "definer") == NULL)
        json_object_set(to, "definer", json_object_get(remote_read, "definer"));
}

/* Copies the members that say as whom the other server reads. */
static void copy_login(json_t *to, const json_t *remote_read)
{
    json_object_set(to, "has_secret", json_object_get(remote_read, "has_secret"));
    json_object_set(to, "user", json_object_get(remote_read, "user"));
}

/* Adds an entry for RULES_FAR that has the server's address under `key`. Returns it, borrowed. */
static json_t *add_finding(struct inquiry *inquiry, const json_t *remote_read, const char *key)
{
    json_t *entry = mem_made(json_pack("{s:s}", key, member_text(remote_read, "address")));
    copy_origin(entry, remote_read);
    json_array_append_new(inquiry->found, entry);
    return entry;
}

/* Returns a text (malloc'd) that is the same for this read at each replica of its shard. */
static char *shard_key(const json_t *remote_read)
{
    json_t *shared = mem_made(json_deep_copy(remote_read));
    json_object_del(shared, "address");
    json_object_del(shared, "is_local");
    json_object_del(shared, "user");
    char *key = mem_made(json_dumps(shared, JSON_SORT_KEYS));
    json_decref(shared);
    return key;
}

static void mark_shard(json_t *shards, const json_t *remote_read)
{
    char *key = shard_key(remote_read);
    json_object_set_new(shards, key, json_true());
    free(key);
}

static bool has_shard(const json_t *shards, const json_t *remote_read)
{
    char *key = shard_key(remote_read);
    bool has = member_true(shards, key);
    free(key);
    return has;
}

/* Notes that the read goes to our own server, so that the local rules apply to it. */
static void note_own_server(struct inquiry *inquiry, const json_t *remote_read)
{
    mark_shard(inquiry->told, remote_read);
    if (member_true(remote_read, "is_call"))
        return;
    json_t *entry = add_finding(inquiry, remote_read, "is_own");
    copy_login(entry, remote_read);
    json_object_set(entry, "is_local", json_object_get(remote_read, "is_local"));
}

/* ---- the answers ---- */

static void ask_once(struct inquiry *inquiry, json_t *remote_read);

/* Notes if something on the other server asks for the user or the roles, and would get ours.
 * currentUser() is our user on all of a cluster's servers, but the roles are ours only with a
 * secret. An ALIAS column is computed by the server that names its table. */
static void note_user_functions(struct inquiry *inquiry, const json_t *remote_read,
                                const json_t *asks)
{
    bool runs_before = member_true(asks, "alias");
    if (member_true(asks, "user") && (runs_before || !member_true(remote_read, "is_call")))
        add_finding(inquiry, remote_read, "asks_user");
    if (member_true(asks, "roles") && !member_true(remote_read, "lacks_roles") &&
        (runs_before || member_true(remote_read, "has_secret")))
        add_finding(inquiry, remote_read, "asks_roles");
}

/* Notes that the account lacks a grant on the server that is read. `why` names it. */
static void note_hidden(struct inquiry *inquiry, const json_t *remote_read, const char *why)
{
    mark_shard(inquiry->told, remote_read);
    json_object_set_new(add_finding(inquiry, remote_read, "hidden"), "why", json_string(why));
}

/* Adds a node's answer to the findings if its server has policies, or it has not listed them. */
static void take_policies(struct inquiry *inquiry, const json_t *remote_read, json_t *answer)
{
    const json_t *policies = json_object_get(answer, "policies");
    if (policies)
        mark_shard(inquiry->told, remote_read);
    else
        note_hidden(inquiry, remote_read,
                    "chxad's account may not see the row policies: run chxa doctor there");
    if (json_array_size(policies)) {
        copy_origin(answer, remote_read);
        copy_login(answer, remote_read);
        json_array_append(inquiry->found, answer);
    }
}

/* Asks about the servers from which the other server reads, up to HOPS_MAX deep. */
static void follow_further_reads(struct inquiry *inquiry, const json_t *remote_read,
                                 const json_t *further)
{
    int64_t hops = member_number(remote_read, "hops") + 1;
    if (hops == HOPS_MAX && json_array_size(further))
        note_hidden(inquiry, remote_read,
                    "the read goes on to a sixth server, or in a circle, and chxad checks the row "
                    "policies of only five. Read from a table that is nearer to the rows");
    for (size_t i = 0; hops < HOPS_MAX && i < json_array_size(further); i++) {
        json_t *next = json_array_get(further, i);
        copy_origin(next, remote_read);
        json_object_del(next, "is_elsewhere");
        json_object_set_new(next, "hops", json_integer(hops));
        json_object_set_new(next, "lacks_roles", json_boolean(!has_our_reader(remote_read)));
        ask_once(inquiry, next);
    }
}

/* Adds an answer to the findings. That changes the answer, and may start further questions. */
static void take_answer(struct inquiry *inquiry, const json_t *remote_read, json_t *answer)
{
    note_user_functions(inquiry, remote_read, json_object_get(answer, "asks"));
    if (member_true(remote_read, "is_call")) {
        mark_shard(inquiry->told, remote_read);
    } else {
        take_policies(inquiry, remote_read, answer);
        follow_further_reads(inquiry, remote_read, json_object_get(answer, "further"));
    }
}

/* Counts one question as ended. After the last, notes the shards whose policies must be known and are
 * not, and loads this server's rules. */
static void question_ended(struct inquiry *inquiry)
{
    const char *text;
    const json_t *remote_read;
    if (--inquiry->n_running)
        return;
    json_object_foreach (inquiry->remote_reads, text, remote_read)
        if (!has_shard(inquiry->told, remote_read))
            add_finding(inquiry, remote_read,
                        has_our_reader(remote_read) || has_shard(inquiry->served, remote_read)
                            ? "untold"
                            : "nodeless");
    view_rules_load(inquiry->coord->client, inquiry->graph, inquiry->found, inquiry->wants,
                    &inquiry->coord->shards->rules, inquiry_end, inquiry);
}

/* ---- the questions ---- */

/* Handles one node's answer or failure, and frees the answer. */
static void told(void *arg, int code, struct error *error, json_t *answer)
{
    struct question *question = arg;
    struct inquiry *inquiry = question->inquiry;
    const json_t *remote_read = question->remote_read;
    if (code == CHXA_E_ACCESS_DENIED)
        note_hidden(inquiry, remote_read, error_message(error));
    else if (code == 0)
        take_answer(inquiry, remote_read, answer);
    json_decref(answer);
    free(question);
    question_ended(inquiry);
}

static void node_answered(void *arg, const struct peer_answer *answer)
{
    told(arg, answer->code, answer->error, answer->code ? NULL : json_incref(answer->body));
}

/* Asks a node what the read involves on its server. If that is this node, it sends no request. */
static void ask_node(struct inquiry *inquiry, const json_t *remote_read, const char *node)
{
    struct coord *coord = inquiry->coord;
    struct question *question = mem_alloc(sizeof *question);
    *question = (struct question){.inquiry = inquiry, .remote_read = remote_read};
    inquiry->n_running++;
    if (strcmp(node, coord->config->node) == 0) {
        cluster_tell(coord, member_text(remote_read, "reads"), told, question);
        return;
    }
    json_t *body = mem_made(json_pack("{s:s}", "reads", member_text(remote_read, "reads")));
    const struct peer_request request = {.node = node,
                                         .method = "POST",
                                         .path = "/v1/policies",
                                         .body = body,
                                         .timeout_ms = TIMEOUT_MS};
    peers_ask(coord->peers, &request, node_answered, question);
    json_decref(body);
}

/* True if the read goes straight to our own server. The graph already has what is read there. */
static bool is_known_locally(const struct inquiry *inquiry, const json_t *remote_read,
                             const char *node)
{
    return member_number(remote_read, "hops") == 0 &&
           strcmp(node, inquiry->coord->config->node) == 0;
}

/* True if any node has published the address, even one that does not run. */
static bool has_node(struct coord *coord, const char *address)
{
    size_t n;
    const struct store_node *nodes = store_directory(coord->store, &n);
    for (size_t i = 0; i < n; i++)
        if (peers_stands_at(coord->peers, nodes[i].name, address))
            return true;
    return false;
}

/* Finds the node beside the server that is read, and asks it. */
static void ask_node_of_server(struct inquiry *inquiry, const json_t *remote_read)
{
    const char *address = member_text(remote_read, "address");
    struct error error = {0};
    char *node = NULL;
    int code = peers_choose(inquiry->coord->peers, &address, 1, &node, &error);
    if (code && member_true(remote_read, "is_call") && member_true(remote_read, "is_local")) {
        node = mem_strdup(inquiry->coord->config->node);
        code = 0;
    }
    if (code == 0 || has_node(inquiry->coord, address))
        mark_shard(inquiry->served, remote_read);
    if (code == 0 && is_known_locally(inquiry, remote_read, node))
        note_own_server(inquiry, remote_read);
    else if (code == 0)
        ask_node(inquiry, remote_read, node);
    error_clear(&error);
    free(node);
}

/* Starts asking about a remote read, unless an equal one was started before. */
static void ask_once(struct inquiry *inquiry, json_t *remote_read)
{
    char *text = json_dumps(remote_read, JSON_SORT_KEYS);
    if (text && json_object_get(inquiry->remote_reads, text) == NULL) {
        json_object_set(inquiry->remote_reads, text, remote_read);
        if (member_true(remote_read, "is_elsewhere"))
            add_finding(inquiry, remote_read, "is_elsewhere");
        ask_node_of_server(inquiry, remote_read);
    }
    free(text);
}

/* Asks about each of the graph's remote reads. n_running starts at 1, so that the inquiry cannot
 * end inside the loop. */
static void remote_reads_listed(void *arg, int code, struct error *error, json_t *remote_reads)
{
    struct inquiry *inquiry = arg;
    if (code) {
        inquiry_end(inquiry, code, error, NULL);
        return;
    }
    inquiry->n_running = 1;
    for (size_t i = 0; i < json_array_size(remote_reads); i++)
        ask_once(inquiry, json_array_get(remote_reads, i));
    question_ended(inquiry);
}

void cluster_rules_load(struct coord *coord, struct view_graph *graph,
                        struct view_rules_wants wants, view_rules_cb *done, void *arg)
{
    struct inquiry *inquiry = mem_alloc(sizeof *inquiry);
    *inquiry = (struct inquiry){.coord = coord,
                                .graph = view_graph_hold(graph),
                                .wants = wants,
                                .remote_reads = mem_made(json_object()),
                                .told = mem_made(json_object()),
                                .served = mem_made(json_object()),
                                .found = mem_made(json_array()),
                                .done = done,
                                .arg = arg};
    remote_reads_list(coord->client, graph, remote_reads_listed, inquiry);
}
