/* SPDX-License-Identifier: Apache-2.0
 *
 * Routing: finds the route, reads its parameters and body, and calls its handler. See api.h.
 */
#include "api/api.h"

#include "api/api_private.h"
#include "api/caller.h"
#include "api/progress.h"
#include "api/relay/relay.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/shards/peers.h"
#include "proto/json_exact.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ID_RULE "1-280 characters of A-Z a-z 0-9 . _ : -"

enum { READY, ALWAYS };
#define ANY NULL

static const struct api_route routes[] = {
#define HTTP_ROUTE(method, pattern, ...) {#method, pattern, __VA_ARGS__},
#include "api/routes.def"
#undef HTTP_ROUTE
};
static const struct api_route other = {.pattern = "other"};
/* Any path that is not ours goes to ClickHouse. */
static const struct api_route proxied = {
    .pattern = "/", .handler = api_clickhouse, .access = PROXIED};

#define N_ROUTES (sizeof routes / sizeof routes[0])

/* True if the path matches the pattern. Copies out the {…} segment, truncated to one byte more than
 * the longest valid id. */
static bool route_fits(const char *pattern, const char *path, char ret_xid[CHXA_XID_BYTES_MAX + 2])
{
    const char *hole = strchr(pattern, '{');
    ret_xid[0] = '\0';
    if (hole == NULL)
        return strcmp(pattern, path) == 0;
    size_t before = (size_t)(hole - pattern);
    if (strncmp(pattern, path, before) != 0)
        return false;
    const char *segment = path + before;
    size_t len = strcspn(segment, "/");
    if (len == 0 || strcmp(segment + len, strchr(hole, '}') + 1) != 0)
        return false;
    if (len > CHXA_XID_BYTES_MAX + 1)
        len = CHXA_XID_BYTES_MAX + 1;
    memcpy(ret_xid, segment, len);
    ret_xid[len] = '\0';
    return true;
}

static bool method_fits(const char *route_method, const char *method)
{
    return strcmp(route_method, method) == 0 ||
           (strcmp(route_method, "GET") == 0 && strcmp(method, "HEAD") == 0);
}

/* ---- parameters of the route ---- */

/* Returns false if it has answered with an error. */
static bool read_params(struct api_call *call)
{
    const char *known = call->route->params, *sink = http_request_param(call->request, "sink");
    const struct http_head *head = http_request_head(call->request);
    for (size_t i = 0; known && i < head->n_params; i++) {
        if (!chxa_has_word(known, head->params[i].name, strncmp) &&
            !chxa_has_word(CALLER_PARAMS, head->params[i].name, strncasecmp)) {
            api_answer_error(call, CHXA_E_INVALID_REQUEST, "unknown parameter %s",
                             head->params[i].name);
            return false;
        }
    }
    if (*call->xid && sink && !chxa_xid_valid(sink)) {
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "sink must be " ID_RULE);
        return false;
    }
    call->wait_ms = call->api->config->wait_ms_default;
    if (known && !api_param_number(call, "wait_ms", 0, INT64_MAX, &call->wait_ms))
        return false;
    if (call->wait_ms > call->api->config->wait_ms_max)
        call->wait_ms = call->api->config->wait_ms_max;
    return true;
}

/* ---- a JSON body ---- */

/* Rejects unknown fields, and reads those that routes share: reason and meta. */
static int read_fields(struct api_call *call, json_t *body, struct error *error)
{
    const char *key;
    json_t *value;
    json_object_foreach (body, key, value)
        if (!chxa_has_word(call->route->fields, key, strncmp))
            return error_set(error, CHXA_E_INVALID_REQUEST, "unknown field \"%.100s\"", key);
    value = json_object_get(body, "reason");
    call->reason = value ? json_string_value(value) : http_request_param(call->request, "reason");
    if (call->reason ? !chxa_reason_valid(call->reason) : value != NULL)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "reason must be 1-%u bytes of UTF-8 text without control characters",
                         CHXA_REASON_BYTES_MAX);
    value = json_object_get(body, "meta");
    call->meta = chxa_json_dump(value, JSON_COMPACT | JSON_ENCODE_ANY);
    if (value && strlen(call->meta) > call->api->config->meta_bytes_max)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "meta is longer than %zu bytes (meta_bytes_max)",
                         call->api->config->meta_bytes_max);
    return 0;
}

/* The Java client reads answers up to 100 levels deep, and a meta lies a few levels down. */
#define META_DEPTH_MAX 90u
/* Besides meta: a recover's two lists of 10 000 ids, with room to report a list that is longer. */
#define BODY_VALUES_MAX 30000u
/* The notes of a read list each part of each shard, with about this many bytes for a value. */
constexpr size_t NOTE_VALUE_BYTES = 16;
/* Of a prepare that lists no writes, besides its meta. */
#define UNLISTED_BYTES_MAX 4096u

static size_t meta_bytes_max(const struct api_call *call)
{
    return chxa_has_word(call->route->fields, "meta", strncmp) ? call->api->config->meta_bytes_max
                                                               : 0;
}

static size_t body_bytes_max(const struct api_call *call)
{
    /* JSON may escape each byte of meta as \u00XX. */
    return call->route->body_bytes + 6 * meta_bytes_max(call);
}

/* A parsed value takes up to a hundred times the memory of its text, so count them first. */
static int parse_body(struct api_call *call, const char *text, size_t len, struct error *error)
{
    struct chxa_json_shape shape = chxa_json_measure(text, len);
    size_t values_max = BODY_VALUES_MAX + meta_bytes_max(call);
    bool may_list = chxa_has_word(call->route->fields, "writes", strncmp);
    if (may_list)
        values_max += call->api->config->writes_per_transaction_max;
    if (call->route->handler == api_branch_added)
        values_max += call->route->body_bytes / NOTE_VALUE_BYTES;
    json_error_t where = {0};
    if (shape.depth > 1 + META_DEPTH_MAX)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "a field of the body, such as meta, may be nested at most %u levels deep",
                         META_DEPTH_MAX);
    if (shape.values > values_max)
        return error_set(error, CHXA_E_INVALID_REQUEST, "the body has more than %zu JSON values",
                         values_max);
    call->body = len ? chxa_json_load(text, len, JSON_REJECT_DUPLICATES, &where) : json_object();
    if (!json_is_object(call->body))
        return error_set(error, CHXA_E_INVALID_REQUEST, "the body must be a JSON object: %s",
                         where.text);
    size_t unlisted_max = body_bytes_max(call) - call->route->body_bytes + UNLISTED_BYTES_MAX;
    if (may_list && len > unlisted_max && json_object_get(call->body, "writes") == NULL)
        return error_set(error, CHXA_E_BODY_TOO_LARGE,
                         "the body is larger than %zu bytes, the most for this request (set by "
                         "meta_bytes_max)",
                         unlisted_max);
    return read_fields(call, call->body, error);
}

static void body_read(struct http_request *request, void *arg, int code, const char *text,
                      size_t len)
{
    struct api_call *call = arg;
    struct error error = {0};
    (void)request;
    if (code == CHXA_E_BODY_TOO_LARGE)
        error_set(&error, code, "the body is larger than %zu bytes, the most for this request%s",
                  body_bytes_max(call), meta_bytes_max(call) ? " (set by meta_bytes_max)" : "");
    else if (code)
        error_set(&error, code, "%s", chxa_error_text(code));
    else
        parse_body(call, len ? text : "", len, &error);
    if (error.code)
        api_answer_error(call, error.code, "%s", error_message(&error));
    else
        call->route->handler(call);
    error_clear(&error);
}

static void read_body(struct api_call *call)
{
    if (call->route->body_bytes)
        http_request_collect(call->request, body_bytes_max(call), body_read, call);
    else
        call->route->handler(call);
}

/* True if the request asks about one node, and names another than this one. */
static bool is_for_other_node(const struct api_call *call)
{
    const char *node = http_request_param(call->request, RELAY_TO);
    bool takes_it = call->route->params || call->route->handler == api_readyz;
    return takes_it && node && strcmp(node, call->api->config->node) != 0;
}

/* Any node can abandon or move a transaction, or forget a finished one. */
static void find_node(struct api_call *call)
{
    const struct api_route *route = call->route;
    if (strstr(route->pattern, "/v1/transactions/{xid}") && route->handler != api_abandon &&
        route->handler != api_forget && route->handler != api_move)
        relay_or(call, call->xid, read_body, NULL);
    else
        read_body(call);
}

/* ---- routing ---- */

static void answer_no_route(struct api_call *call, const char *path, const char *method,
                            const char *allowed)
{
    if (*allowed == '\0') {
        api_answer_error(call, CHXA_E_ROUTE_NOT_FOUND, "no such resource: %s", path);
        return;
    }
    struct error error = {0};
    error_set(&error, CHXA_E_METHOD_NOT_ALLOWED, "the method %s is not allowed here, only %s",
              method, allowed);
    metrics_error(error.code);
    struct http_field header = {"Allow", allowed};
    api_answer_error_with(call, chxa_error_http(error.code), &error, NULL, &header);
    error_clear(&error);
}

/* A client with one address can still end its transaction, at the node that has the copy. Behind a
 * load balancer, its next try gets there anyway. */
static void answer_not_ready(struct api_call *call, const char *why)
{
    api_handler *handler = call->route->handler;
    bool may_redirect = (handler == api_commit || handler == api_rollback) &&
                        !call->api->config->forward &&
                        http_request_header(call->request, PEERS_ADDRESSEE) == NULL;
    struct chxa_record shown;
    struct error error = {0};
    if (!may_redirect || !coord_find_stand_in(call->api->coord, call->xid, &shown)) {
        error_set_caused(&error, CHXA_E_NOT_READY, coord_not_ready_causes(call->api->coord), "%s",
                         why);
        api_answer_failure(call, &error);
        return;
    }
    error_set(&error, CHXA_E_NOT_OWNER, "%s", why);
    char *location = mem_printf("%s%s", shown.owner_url, http_request_head(call->request)->target);
    api_answer_error_with(call, 307, &error, &shown, &(struct http_field){"Location", location});
    free(location);
    error_clear(&error);
}

static void dispatch(struct api_call *call)
{
    const struct api_route *route = call->route;
    const char *why = coord_not_ready(call->api->coord);
    bool named = strchr(route->pattern, '{') != NULL;
    if (named && !chxa_xid_valid(call->xid) && strstr(route->pattern, "{sink}"))
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "a sink's name is " ID_RULE);
    else if (named && !chxa_xid_valid(call->xid))
        api_answer_code(call, CHXA_E_INVALID_XID);
    else if (!route->always && why)
        answer_not_ready(call, why);
    else if (!read_params(call))
        return;
    else if (is_for_other_node(call))
        api_check_access(call, USER, relay_to_node); /* that node checks the route's access */
    else
        api_check_access(call, route->access, find_node);
}

/* /v1/…, /v2/… are reserved for current and future versions of this API. */
static bool is_versioned(const char *path)
{
    return path[0] == '/' && path[1] == 'v' && path[2] >= '0' && path[2] <= '9';
}

/* True for "/ui" without its slash. "/" belongs to ClickHouse, but a browser gets our page. Browsers list text/html first in Accept.
 * So does Java's HttpURLConnection, which some drivers use; we recognise it by image/gif. */
static bool wants_page(const struct http_request *request)
{
    const struct http_head *head = http_request_head(request);
    const char *accept = http_request_header(request, "Accept");
    static const char html[] = "text/html";
    if (strcmp(head->path, "/ui") == 0)
        return true;
    if (strcmp(head->path, "/") != 0 || head->n_params || !accept ||
        !method_fits("GET", head->method))
        return false;
    const char *rest = accept + sizeof html - 1;
    return strncmp(accept, html, sizeof html - 1) == 0 && (*rest == '\0' || *rest == ',') &&
           strstr(rest, "image/gif") == NULL;
}

void api_handle(struct http_request *request, void *arg)
{
    struct api_call *call = mem_alloc(sizeof *call);
    call->api = arg;
    call->request = request;
    call->route = &other;
    call->started_us = clock_monotonic_us();
    const char *path = wants_page(request) ? "/ui/" : http_request_head(request)->path;
    const char *method = http_request_head(request)->method;
    struct buf allowed = {0};
    char xid[CHXA_XID_BYTES_MAX + 2];
    bool found = false;
    for (size_t i = 0; i < N_ROUTES && !found; i++) {
        if (!route_fits(routes[i].pattern, path, xid))
            continue;
        found = method_fits(routes[i].method, method);
        if (found)
            call->route = &routes[i];
        else
            buf_printf(&allowed, "%s%s", allowed.len ? ", " : "", routes[i].method);
    }
    progress_start(request, call->api->config);
    const char *addressee = http_request_header(request, PEERS_ADDRESSEE);
    if (addressee && strcmp(addressee, call->api->config->node) != 0) {
        api_answer_error(
            call, CHXA_E_MEMBER_UNAVAILABLE,
            "its URL leads to node %s: set advertise to a URL that reaches only node %.64s",
            call->api->config->node, addressee);
    } else if (found) {
        /* An overlong id is left empty, so it stays invalid. */
        memcpy(call->xid, xid, strlen(xid) <= CHXA_XID_BYTES_MAX ? strlen(xid) + 1 : 0);
        dispatch(call);
    } else if (allowed.len == 0 && !is_versioned(path)) {
        call->route = &proxied;
        api_clickhouse(call);
    } else {
        answer_no_route(call, path, method, buf_str(&allowed));
    }
    buf_clear(&allowed);
}
