/* SPDX-License-Identifier: Apache-2.0
 *
 * Routing and answering; see api.h.
 */
#include "api/api.h"

#include "api/api_private.h"
#include "api/caller.h"
#include "api/old_names.h"
#include "api/page.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "base/record.h"
#include "http/reply.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ID_RULE "1-280 characters of A-Z a-z 0-9 . _ : -"
/* Limit for a refused request's path and error in the log. */
#define LOGGED_BYTES_MAX 1000u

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

/* ---- answering ---- */

void api_answer(struct api_call *call, int status, const struct http_field *headers,
                size_t n_headers, const char *content_type, const char *body, size_t len)
{
    metrics_http(call->route->pattern, status, clock_monotonic_us() - call->started_us);
    struct http_field *all = old_names_add_headers(headers, &n_headers);
    http_request_reply(call->request, status, all, n_headers, content_type, body, len);
    free(all);
    api_call_free(call);
}

void api_call_free(struct api_call *call)
{
    access_release(call->caller);
    json_decref(call->body);
    free(call->meta);
    error_clear(&call->refusal);
    free(call);
}

static void answer_json_with(struct api_call *call, int status, const struct http_field *headers,
                             size_t n_headers, json_t *value)
{
    if (value == NULL) {
        api_answer_code(call, CHXA_E_INVALID_RECORD);
        return;
    }
    old_names_add(value);
    char *text = json_dumps(value, JSON_COMPACT);
    json_decref(value);
    struct buf line = {0}; /* ends with a newline, for terminals */
    buf_printf(&line, "%s\n", text);
    free(text);
    api_answer(call, status, headers, n_headers, "application/json", line.data, line.len);
    buf_clear(&line);
}

void api_answer_json(struct api_call *call, int status, json_t *value)
{
    answer_json_with(call, status, NULL, 0, value);
}

json_t *api_error_json(const struct error *error, const struct chxa_record *record)
{
    json_t *answer = http_error_json(error);
    if (record && record->owner) {
        json_object_set_new(answer, "xid", json_string(record->xid));
        json_object_set_new(answer, "state", json_string(chxa_state_name(record->state)));
        json_object_set_new(answer, "owner", json_string(record->owner));
        json_object_set_new(answer, "owner_url", json_string(record->owner_url));
    }
    return answer;
}

static void answer_error_with(struct api_call *call, int status, const struct error *error,
                              const struct chxa_record *record, const struct http_field *more)
{
    struct http_field headers[3];
    size_t n = 0;
    if (call->fail) {
        call->fail(call, error);
        return;
    }
    if (more)
        headers[n++] = *more;
    if (status == 401) /* a browser then asks for a password */
        headers[n++] = (struct http_field){"WWW-Authenticate", "Basic realm=\"ClickHouse\""};
    if (chxa_error_retryable(error->code))
        headers[n++] = (struct http_field){"Retry-After", "1"};
    if (strncmp(call->route->pattern, "/ui/", 4) == 0) {
        struct buf page = {0};
        page_put_error(&page, call->api->config->node, chxa_error_name(error->code),
                       error_message(error));
        api_answer_page(call, status, headers, n, &page);
        buf_clear(&page);
        return;
    }
    answer_json_with(call, status, headers, n, api_error_json(error, record));
}

void api_answer_error(struct api_call *call, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    struct error error = {code, mem_vprintf(format, args)};
    va_end(args);
    metrics_error(code);
    answer_error_with(call, chxa_error_http(code), &error, NULL, NULL);
    error_clear(&error);
}

void api_answer_code(struct api_call *call, int code)
{
    json_decref(call->answer);
    api_answer_error(call, code, "%s", chxa_error_text(code));
}

/* ---- another node's transaction ---- */

/* An answer that names the owner. We first look up the owner's current address, which may have
 * changed since the record was written. */
struct owner_answer {
    struct api_call *call;
    struct chxa_record record;
    bool redirect;
};

static void owner_known(void *arg, const struct store_result *result)
{
    struct owner_answer *answer = arg;
    struct api_call *call = answer->call;
    struct chxa_record *record = &answer->record;
    bool live = false;
    for (size_t i = 0; result->code == 0 && i < result->n_nodes; i++) {
        const struct store_node *node = &result->nodes[i];
        if (strcmp(node->name, record->owner) != 0)
            continue;
        live = node->live;
        if (node->live && node->url && *node->url)
            mem_replace(&record->owner_url, node->url);
    }
    struct error error = {0};
    error_set(&error, CHXA_E_NOT_OWNER, "transaction %s is owned by node %s at %s%s%s", record->xid,
              record->owner, record->owner_url, answer->redirect ? "" : ": write there",
              live || result->code ? "" : " (which is not running now)");
    char *location =
        mem_printf("%s%s", record->owner_url, http_request_head(call->request)->target);
    const struct http_field header = {"Location", location};
    answer_error_with(call, answer->redirect ? 307 : chxa_error_http(error.code), &error, record,
                      answer->redirect ? &header : NULL);
    free(location);
    error_clear(&error);
    chxa_record_clear(record);
    free(answer);
}

static void answer_owner(struct api_call *call, const struct chxa_record *record, bool redirect)
{
    struct owner_answer *answer = mem_alloc(sizeof *answer);
    answer->call = call;
    answer->redirect = redirect;
    chxa_record_copy(record, &answer->record);
    store_nodes(coord_store(call->api->coord), owner_known, answer);
}

/* ---- unknown transactions ---- */

static void history_read(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    if (result->code) {
        api_answer_code(call, result->code);
        return;
    }
    json_object_set_new(call->answer, "history_starts_ms", json_integer(result->version));
    api_answer_json(call, call->status, call->answer);
}

void api_answer_with_history(struct api_call *call, int status, json_t *value)
{
    call->status = status;
    call->answer = value;
    store_history_get(coord_store(call->api->coord), history_read, call);
}

static void sink_read(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    const char *sink = http_request_param(call->request, "sink");
    if (result->code) {
        api_answer_code(call, result->code);
        return;
    }
    json_object_set_new(call->answer, "sink", api_sink_json(sink, result->sink));
    api_answer_with_history(call, call->status, call->answer);
}

/* The transaction may never have begun, or may be finished and forgotten. So that nobody mistakes
 * this for "rolled back", the answer says how far back the records go and, on request, what the
 * sink committed last. We read the start of the history after the failed lookup, because it is
 * raised before a record is removed. */
static void answer_not_found(struct api_call *call, const struct error *error)
{
    const char *sink = http_request_param(call->request, "sink");
    call->status = chxa_error_http(error->code);
    call->answer = api_error_json(error, NULL);
    if (sink)
        store_sink_get(coord_store(call->api->coord), sink, sink_read, call);
    else
        api_answer_with_history(call, call->status, call->answer);
}

void api_answer_reply(struct api_call *call, const struct coord_reply *reply, bool redirect)
{
    if (api_asks_operator(call, reply->code, reply->error))
        return;
    if (reply->code == CHXA_E_TXN_NOT_FOUND) {
        answer_not_found(call, reply->error);
        return;
    }
    if (reply->code == CHXA_E_NOT_OWNER && reply->record) {
        answer_owner(call, reply->record, redirect);
        return;
    }
    if (reply->code) {
        answer_error_with(call, chxa_error_http(reply->code), reply->error, reply->record, NULL);
        return;
    }
    json_t *json = chxa_record_to_json(reply->record, CHXA_SHOWN_TOTALS);
    json_object_set_new(json, "replay", json_boolean(reply->replay));
    int status = reply->pending ? 202 : call->status ? call->status : 200;
    api_answer_json(call, status, json);
}

void api_answered(void *arg, const struct coord_reply *reply)
{
    api_answer_reply(arg, reply, true);
}

/* ---- parameters ---- */

bool api_param_number(struct api_call *call, const char *name, uint64_t min, uint64_t max,
                      uint64_t *ret)
{
    const char *text = http_request_param(call->request, name);
    if (text == NULL || chxa_number(text, min, max, ret))
        return true;
    api_answer_error(call, CHXA_E_INVALID_REQUEST, "%s must be a whole number from %llu to %llu",
                     name, (unsigned long long)min, (unsigned long long)max);
    return false;
}

/* ---- access checks ---- */

/* Truncates path and error, so that strangers cannot flood the log. */
static void log_refusal(const struct api_call *call, const struct error *error)
{
    const struct http_head *head = http_request_head(call->request);
    const char *user = call->caller ? call->caller->user : NULL;
    char *path = chxa_text_repair(head->path, LOGGED_BYTES_MAX);
    char *why = chxa_text_repair(error_message(error), LOGGED_BYTES_MAX);
    log_warn("request refused", "user=\"%s\" address=%s method=%s path=\"%s\" code=%s error=\"%s\"",
             user ? user : "", http_request_address(call->request), head->method, path,
             chxa_error_name(error->code), why);
    free(path);
    free(why);
}

/* An anonymous request gets 401, so that a browser prompts for a login. */
void api_refuse(struct api_call *call, const struct error *error)
{
    bool unnamed = error->code == CHXA_E_ACCESS_DENIED && call->caller && call->caller->anonymous;
    log_refusal(call, error);
    api_answer_error(call, unnamed ? CHXA_E_UNAUTHENTICATED : error->code, "%s",
                     error_message(error));
}

static void allowed(void *arg, int code, struct error *error)
{
    struct api_call *call = arg;
    if (code) {
        api_refuse(call, error);
        return;
    }
    if (call->operates)
        log_info("request of an operator", "user=\"%s\" address=%s method=%s path=\"%s\"",
                 call->caller->user ? call->caller->user : "", call->caller->address,
                 http_request_head(call->request)->method, http_request_head(call->request)->path);
    call->then(call);
}

static void let_in(void *arg, int code, struct error *error)
{
    struct api_call *call = arg;
    if (code || !call->operates || access_operate(call->caller, allowed, call))
        allowed(call, code, error);
}

/* Calls `then` if the caller has this access. Otherwise refuses the request. */
static void check_access(struct api_call *call, enum api_access access, api_handler *then)
{
    bool open = access == OPEN || access == PROXIED ||
                (access == METRICS && call->api->config->metrics_open);
    struct error error = {0};
    call->then = then;
    call->operates = access == OPERATOR;
    if (open)
        then(call);
    else if (call->caller == NULL && caller_read(call->request, call->api->config,
                                                 call->api->access, &call->caller, &error))
        api_refuse(call, &error);
    else if (access_enter(call->caller, let_in, call))
        let_in(call, 0, NULL);
    error_clear(&error);
}

static void operator_told(void *arg, int code, struct error *error)
{
    struct api_call *call = arg;
    if (code == CHXA_E_ACCESS_DENIED)
        error_set(error, code, "%s (%s)", error_message(&call->refusal), error_message(error));
    error_clear(&call->refusal);
    allowed(call, code, error);
}

bool api_asks_operator(struct api_call *call, int code, const struct error *error)
{
    struct access_caller *caller = call->caller;
    if (code != CHXA_E_ACCESS_DENIED || caller == NULL || !caller->wants_operator)
        return false;
    caller->wants_operator = false;
    error_set(&call->refusal, code, "%s", error_message(error));
    call->then = call->route->handler;
    call->operates = true;
    if (access_operate(caller, operator_told, call))
        operator_told(call, 0, NULL);
    return true;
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
    if (old_names_read(body, call->route->fields, error))
        return error->code;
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
    call->meta = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    if (value && strlen(call->meta) > call->api->config->meta_bytes_max)
        return error_set(error, CHXA_E_INVALID_REQUEST, "meta is longer than %zu bytes",
                         call->api->config->meta_bytes_max);
    return 0;
}

static void body_read(struct http_request *request, void *arg, int code, const char *text,
                      size_t len)
{
    struct api_call *call = arg;
    struct error error = {0};
    json_error_t where = {0};
    json_t *body = call->body =
        len ? json_loadb(text, len, JSON_REJECT_DUPLICATES, &where) : json_object();
    (void)request;
    if (code)
        error_set(&error, code, "%s", chxa_error_text(code));
    else if (!json_is_object(body))
        error_set(&error, CHXA_E_INVALID_REQUEST, "the body must be a JSON object: %s", where.text);
    else
        read_fields(call, body, &error);
    if (error.code)
        api_answer_error(call, error.code, "%s", error_message(&error));
    else
        call->route->handler(call);
    error_clear(&error);
}

static void read_body(struct api_call *call)
{
    const struct api_route *route = call->route;
    /* JSON may escape each byte of meta as \u00XX. */
    size_t meta_bytes =
        chxa_has_word(route->fields, "meta", strncmp) ? 6 * call->api->config->meta_bytes_max : 0;
    if (route->body_bytes)
        http_request_collect(call->request, route->body_bytes + meta_bytes, body_read, call);
    else
        route->handler(call);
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
    answer_error_with(call, chxa_error_http(error.code), &error, NULL, &header);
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
        api_answer_error(call, CHXA_E_NOT_READY, "%s", why);
    else if (!read_params(call))
        return;
    else
        check_access(call, route->access, read_body);
}

/* /v1/…, /v2/… are reserved for current and future versions of this API. */
static bool is_versioned(const char *path)
{
    return path[0] == '/' && path[1] == 'v' && path[2] >= '0' && path[2] <= '9';
}

/* "/" belongs to ClickHouse, but a browser gets our page. Browsers list text/html first in Accept.
 * So does Java's HttpURLConnection, which some drivers use; we recognise it by image/gif. */
static bool wants_page(const struct http_request *request)
{
    const struct http_head *head = http_request_head(request);
    const char *accept = http_request_header(request, "Accept");
    static const char html[] = "text/html";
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
    if (found) {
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
