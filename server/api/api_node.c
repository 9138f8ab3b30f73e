/* SPDX-License-Identifier: Apache-2.0
 *
 * Endpoints about the node itself: liveness, readiness, metrics, the list of nodes.
 */
#include "api/api_private.h"
#include "base/metrics.h"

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
        json_array_append_new(nodes, json_pack("{s:s,s:s?,s:I,s:b,s:s?,s:o}", "node", node->name,
                                               "url", node->url, "epoch", (json_int_t)node->epoch,
                                               "live", node->live, "version", node->version,
                                               "addresses", addresses_json(node->addresses)));
    }
    return nodes;
}

static void nodes_listed(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    if (result->code)
        api_answer_code(call, result->code);
    else
        api_answer_json(call, 200, json_pack("{s:o}", "nodes", api_nodes_json(result)));
}

void api_nodes(struct api_call *call)
{
    store_nodes(coord_store(call->api->coord), nodes_listed, call);
}
