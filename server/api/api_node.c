/* SPDX-License-Identifier: Apache-2.0
 *
 * Endpoints about the node itself: liveness, readiness, metrics, the list of nodes, and
 * retiring one.
 */
#include "api/api_private.h"
#include "api/relay/relay.h"
#include "base/log.h"
#include "base/metrics.h"
#include "proto/text.h"

#include <string.h>

void api_healthz(struct api_call *call)
{
    api_answer(call, 200, NULL, 0, "text/plain", "ok\n", 3);
}

void api_readyz(struct api_call *call)
{
    const char *why = coord_trouble(call->api->coord);
    if (why)
        api_answer_error(call, CHXA_E_NOT_READY, "%s", why);
    else
        api_answer(call, 200, NULL, 0, "text/plain", "ready\n", 6);
}

void api_metrics(struct api_call *call)
{
    struct buf page = {0};
    metrics_render(&page);
    api_answer(call, 200, NULL, 0, METRICS_CONTENT_TYPE, buf_str(&page), page.len);
    buf_clear(&page);
}

static json_t *addresses_json(const char *addresses)
{
    json_t *array = json_array();
    for (const char *at = addresses; at && *at;) {
        size_t len = strcspn(at, ",");
        json_array_append_new(array, json_stringn(at, len));
        at += len + (at[len] == ',');
    }
    return array;
}

json_t *api_nodes_json(const struct store_result *result)
{
    json_t *nodes = json_array();
    for (size_t i = 0; i < result->n_nodes; i++) {
        const struct store_node *node = &result->nodes[i];
        if (node->retired)
            continue;
        json_array_append_new(nodes, json_pack("{s:s,s:s?,s:I,s:b,s:s?,s:o}", "node", node->name,
                                               "url", node->url, "epoch", (json_int_t)node->epoch,
                                               "live", node->live, "version", node->version,
                                               "addresses", addresses_json(node->addresses)));
    }
    return nodes;
}

json_t *api_caller_json(const struct api_call *call)
{
    const struct access_caller *caller = call->caller;
    return json_pack("{s:s?,s:s}", "user", caller->user, "role",
                     caller->is_operator       ? "operator"
                     : access_sees_all(caller) ? "watcher"
                                               : "user");
}

static void answer_nodes(void *arg)
{
    struct api_call *call = arg;
    json_t *nodes = call->answer;
    call->answer = NULL;
    api_answer_json(call, 200,
                    json_pack("{s:o,s:b,s:o*}", "nodes", nodes, "relays",
                              call->api->config->forward, "caller",
                              call->is_watcher_asked ? api_caller_json(call) : nullptr));
}

static void nodes_listed(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    if (result->code) {
        api_answer_code(call, result->code);
        return;
    }
    const char *check = http_request_param(call->request, "check");
    call->answer = api_nodes_json(result);
    if (check)
        coord_check_up(call->api->coord, call->answer, strcmp(check, "all") == 0, answer_nodes,
                       call);
    else
        answer_nodes(call);
}

/* If ClickHouse cannot tell, the caller has only an ordinary user's rights for now. */
static void watcher_told(void *arg, int, struct error *)
{
    struct api_call *call = arg;
    if (coord_not_ready(call->api->coord))
        api_answer_code(call, CHXA_E_NOT_READY);
    else
        store_nodes(coord_store(call->api->coord), nodes_listed, call);
}

void api_nodes(struct api_call *call)
{
    if (http_request_param(call->request, "caller"))
        api_ask_watcher(call, watcher_told, call);
    else
        store_nodes(coord_store(call->api->coord), nodes_listed, call);
}

/* ---- retire ---- */

static const char *retire_name(const struct api_call *call)
{
    return http_request_param(call->request, "name");
}

static void answer_retired(struct api_call *call)
{
    api_answer_json(call, 200, json_pack("{s:s}", "node", retire_name(call)));
}

static void refuse_running(struct api_call *call)
{
    api_answer_error(call, CHXA_E_OWNER_ALIVE,
                     "node %s runs, or was killed less than session_timeout_ms ago",
                     retire_name(call));
}

static void retire_stored(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    if (result->code == CHXA_E_OWNER_ALIVE) {
        refuse_running(call);
    } else if (result->code == CHXA_E_INVALID_REQUEST) {
        api_answer_error(call, result->code, "only a node of a ZooKeeper store can be retired");
    } else if (result->code) {
        api_answer_code(call, result->code);
    } else {
        log_warn("an operator retired a node", "node=%s", retire_name(call));
        answer_retired(call);
    }
}

/* The other nodes end a retired node's copies, unless one has begun to attach. */
static bool has_open(const struct store_result *result)
{
    for (size_t i = 0; i < result->n_records; i++)
        if (result->records[i].copy_of == NULL || result->records[i].state == CHXA_COMMITTING)
            return true;
    return false;
}

static void retire_list(struct api_call *call, const char *after);

static void retire_open_listed(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    const char *name = retire_name(call), *dry_run = http_request_param(call->request, "dry_run");
    if (result->code)
        api_answer_code(call, result->code);
    else if (!has_open(result) && result->next)
        retire_list(call, result->next);
    else if (has_open(result))
        api_answer_error(
            call, CHXA_E_WRONG_STATE,
            "node %s has open transactions: start it, or end them. Any node can commit or roll "
            "back one that has a copy; abandon only the others. chxa list "
            "--branches --owner %s shows them",
            name, name);
    else if (dry_run && strcmp(dry_run, "1") == 0)
        answer_retired(call);
    else
        store_retire(coord_store(call->api->coord), name, retire_stored, call);
}

static void retire_list(struct api_call *call, const char *after)
{
    const struct store_filter filter = {
        .owner = retire_name(call), .unfinished = true, .after = after, .limit = 100};
    store_list(coord_store(call->api->coord), &filter, retire_open_listed, call);
}

static void retire_nodes_listed(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    const struct store_node *node = NULL;
    for (size_t i = 0; result->code == 0 && i < result->n_nodes; i++)
        if (strcmp(result->nodes[i].name, retire_name(call)) == 0)
            node = &result->nodes[i];
    if (result->code)
        api_answer_code(call, result->code);
    else if (node == NULL)
        api_answer_error(call, CHXA_E_ROUTE_NOT_FOUND, "there is no node named %s",
                         retire_name(call));
    else if (node->live)
        refuse_running(call);
    else
        retire_list(call, NULL);
}

void api_retire_node(struct api_call *call)
{
    const char *name = retire_name(call), *dry_run = http_request_param(call->request, "dry_run");
    if (name == NULL || !chxa_name_valid(name))
        api_answer_error(call, CHXA_E_INVALID_REQUEST,
                         "name must be the name of a node, as listed by GET /v1/nodes");
    else if (dry_run && strcmp(dry_run, "0") != 0 && strcmp(dry_run, "1") != 0)
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "dry_run must be 0 or 1");
    else
        store_nodes(coord_store(call->api->coord), retire_nodes_listed, call);
}
