/* SPDX-License-Identifier: Apache-2.0
 *
 * A call, as every handler uses it: its access check, its parameters, its answer. See api_private.h.
 * api.c calls the handlers, and both call this file; it knows a handler only through the route.
 */
#include "api/api_private.h"
#include "api/caller.h"
#include "api/relay/relay.h"
#include "api/seen.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "http/reply.h"
#include "page/page.h"
#include "proto/json_exact.h"
#include "proto/text.h"
#include "sql/sql.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Limit for a refused request's path and error in the log. */
#define LOGGED_BYTES_MAX 1000u

/* ---- answering ---- */

void api_answer(struct api_call *call, int status, const struct http_field *headers,
                size_t n_headers, const char *content_type, const char *body, size_t len)
{
    metrics_http(call->route->pattern, status, clock_monotonic_us() - call->started_us);
    http_request_reply(call->request, status, headers, n_headers, content_type, body, len);
    api_call_free(call);
}

void api_call_free(struct api_call *call)
{
    if (call->caller)
        call->caller->line = (struct access_line){0};
    session_release(call->caller);
    access_release(call->caller);
    session_clear(&call->session);
    session_guard_clear(&call->guard);
    json_decref(call->body);
    free(call->meta);
    error_clear(&call->refusal);
    free(call);
}

static const struct http_field page_headers[] = {
    {"Content-Type", "text/html; charset=utf-8"},
    /* Allow only our own style and forms, even if something is injected into the page. */
    {"Content-Security-Policy", "default-src 'none'; style-src 'self'; form-action 'self'; "
                                "base-uri 'none'; frame-ancestors 'none'"},
    {"X-Content-Type-Options", "nosniff"},
    /* Not "no-referrer": a form would then have no Origin. */
    {"Referrer-Policy", "same-origin"},
    {"Cache-Control", "no-store"},
    {"Vary", "Accept"},
    {"X-Accel-Buffering", "no"}, /* nginx would hold back a page that grows */
};
constexpr size_t PAGE_HEADERS = sizeof page_headers / sizeof page_headers[0];

void api_answer_page(struct api_call *call, int status, const struct http_field *more,
                     size_t n_more, const struct buf *text)
{
    struct http_field headers[PAGE_HEADERS + 3];
    for (size_t i = 0; i < PAGE_HEADERS + n_more; i++)
        headers[i] = i < PAGE_HEADERS ? page_headers[i] : more[i - PAGE_HEADERS];
    api_answer(call, status, headers + 1, PAGE_HEADERS - 1 + n_more, headers[0].value,
               buf_str(text), text->len);
}

void api_start_page(struct api_call *call)
{
    http_reply_start(call->request, 200, page_headers, PAGE_HEADERS, -1, nullptr, nullptr);
}

void api_end_page(struct api_call *call)
{
    metrics_http(call->route->pattern, 200, clock_monotonic_us() - call->started_us);
    http_reply_end(call->request, true);
    api_call_free(call);
}

static void answer_json_with(struct api_call *call, int status, const struct http_field *headers,
                             size_t n_headers, json_t *value)
{
    if (value == NULL) {
        api_answer_code(call, CHXA_E_INVALID_RECORD);
        return;
    }
    if (call->api->config->forward)
        relay_hide_urls(value);
    char *text = chxa_json_dump(value, JSON_COMPACT);
    json_decref(value);
    struct buf line = {0}; /* ends with a newline, for terminals */
    buf_printf(&line, "%s\n", text);
    free(text);
    api_answer(call, status, headers, n_headers, "application/json", line.data, line.len);
    buf_clear(&line);
}

void api_answer_json(struct api_call *call, int status, json_t *value)
{
    char idle_ms[24]; /* tells clients how often to keep a transaction alive */
    snprintf(idle_ms, sizeof idle_ms, "%llu",
             (unsigned long long)call->api->config->idle_timeout_ms);
    const struct http_field header = {"X-Chxa-Idle-Timeout-Ms", idle_ms};
    answer_json_with(call, status, &header, 1, value);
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

void api_answer_error_with(struct api_call *call, int status, const struct error *error,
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
    struct error error = {.code = code, .message = mem_vprintf(format, args)};
    va_end(args);
    api_answer_failure(call, &error);
}

void api_answer_failure(struct api_call *call, struct error *error)
{
    metrics_error(error->code);
    api_answer_error_with(call, chxa_error_http(error->code), error, NULL, NULL);
    error_clear(error);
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
    error_set(&error, CHXA_E_NOT_OWNER, "transaction %s is owned by node %s at %s%s%s%s",
              record->xid, record->owner, record->owner_url,
              answer->redirect ? "" : ": write there",
              live || result->code ? "" : " (which is not running now)",
              answer->redirect || call->api->config->forward ? "" : API_BALANCER_ADVICE);
    char *location =
        mem_printf("%s%s", record->owner_url, http_request_head(call->request)->target);
    const struct http_field header = {"Location", location};
    api_answer_error_with(call, answer->redirect ? 307 : chxa_error_http(error.code), &error,
                          record, answer->redirect ? &header : NULL);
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

static json_t *checkpoint_json(const struct store_checkpoint *last)
{
    if (last->xid == NULL)
        return json_null();
    json_t *meta =
        last->meta ? chxa_json_load(last->meta, strlen(last->meta), JSON_DECODE_ANY, NULL) : NULL;
    return json_pack("{s:s,s:I,s:I,s:I,s:I,s:o}", "xid", last->xid, "epoch",
                     (json_int_t)last->epoch, "sink_number", (json_int_t)last->number, "created_ms",
                     (json_int_t)last->created_ms, "committed_ms", (json_int_t)last->committed_ms,
                     "meta", meta ? meta : json_null());
}

json_t *api_sink_json(const char *name, const struct store_sink *sink)
{
    return json_pack("{s:s,s:I,s:o}", "sink", name, "epoch", (json_int_t)sink->epoch, "checkpoint",
                     checkpoint_json(&sink->checkpoint));
}

static api_handler read_sink;

static void sink_read(void *arg, const struct store_result *result)
{
    struct api_call *call = arg;
    const char *sink = http_request_param(call->request, "sink");
    if (result->code) {
        api_answer_code(call, result->code);
        return;
    }
    if (seen_is_withheld(call, result->sink->user, "sink", sink, read_sink))
        return;
    json_object_set_new(call->answer, "sink", api_sink_json(sink, result->sink));
    api_answer_with_history(call, call->status, call->answer);
}

static void read_sink(struct api_call *call)
{
    store_sink_get(coord_store(call->api->coord), http_request_param(call->request, "sink"),
                   sink_read, call);
}

/* Answers that the store has no such transaction. The transaction may never have begun, or may be
 * finished and forgotten. So that nobody mistakes this for "rolled back", the answer says how far
 * back the records go and, on request, what the sink committed last. We read the start of the
 * history after the failed lookup, because it is raised before a record is removed. */
static void answer_not_found(struct api_call *call, const struct error *error)
{
    const char *sink = http_request_param(call->request, "sink");
    call->status = chxa_error_http(error->code);
    call->answer = api_error_json(error, NULL);
    if (sink)
        read_sink(call);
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
    if (reply->code == CHXA_E_NOT_OWNER && call->api->config->forward) {
        relay_answer_missed(call, call->xid, reply->record);
        return;
    }
    if (reply->code == CHXA_E_NOT_OWNER && reply->record) {
        answer_owner(call, reply->record, redirect);
        return;
    }
    if (reply->code) {
        bool is_seen = reply->record && access_sees(call->caller, reply->record->user);
        api_answer_error_with(call, chxa_error_http(reply->code), reply->error,
                              is_seen ? reply->record : NULL, NULL);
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

struct session_name api_session_name(const struct api_call *call)
{
    const char *check = http_request_param(call->request, "session_check");
    const char *close = http_request_param(call->request, "close_session");
    return (struct session_name){
        .id = http_request_param(call->request, "session_id"),
        .timeout = http_request_param(call->request, "session_timeout"),
        .checks = check && strcmp(check, "1") == 0,
        .closes = close && *close && !chxa_has_word("0 false", close, strncasecmp),
    };
}

void api_hold_session(struct api_call *call, enum session_binding binding)
{
    const struct session_name name = api_session_name(call);
    session_hold(call->api->sessions, call->caller, &name, binding);
}

/* ---- access checks ---- */

/* Logs a refused request. Truncates path and error, so that strangers cannot flood the log. */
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

/* Logs the refusal, and answers with it. An anonymous request gets 401, so that a browser prompts
 * for a login. */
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
    bool between_nodes =
        call->operates && call->caller->is_node &&
        (strncmp(call->route->pattern, "/v1/branches/", 13) == 0 ||
         call->route->handler == api_replicas || call->route->handler == api_policies ||
         call->route->handler == api_other_sources || call->route->handler == api_session_news);
    if (call->operates && !between_nodes)
        log_info("request of an operator", "user=\"%s\" address=%s method=%s path=\"%s\"",
                 call->caller->user ? call->caller->user : "", call->caller->address,
                 http_request_head(call->request)->method, http_request_head(call->request)->path);
    api_hold_session(call, SESSION_FREE);
    call->then(call);
}

void api_ask_watcher(struct api_call *call, access_cb *done, void *arg)
{
    bool is_asked = call->is_watcher_asked;
    call->is_watcher_asked = true;
    if (is_asked || access_watch(call->caller, done, arg))
        done(arg, 0, NULL);
}

static void watcher_told(void *arg, int code, struct error *error)
{
    struct api_call *call = arg;
    struct error refusal = {0};
    if (code == 0 && !access_sees_all(call->caller)) {
        struct buf text = {0};
        sql_put(&text, "%s. To let user %s see what operators see: GRANT SELECT ON %t TO %i",
                call->refusal.code ? error_message(&call->refusal) : "this is only for operators",
                call->caller->user, call->api->config->database, ACCESS_OPERATORS,
                call->caller->user);
        code = error_set(&refusal, CHXA_E_ACCESS_DENIED, "%s", buf_str(&text));
        error = &refusal;
        buf_clear(&text);
    }
    error_clear(&call->refusal);
    if (code == 0 && coord_not_ready(call->api->coord)) /* the store may be gone */
        api_answer_code(call, CHXA_E_NOT_READY);
    else if (code == 0)
        call->then(call);
    else {
        json_decref(call->answer);
        api_refuse(call, error);
    }
    error_clear(&refusal);
}

void api_check_watcher(struct api_call *call, api_handler *then)
{
    call->then = then;
    api_ask_watcher(call, watcher_told, call);
}

static void let_in(void *arg, int code, struct error *error)
{
    struct api_call *call = arg;
    if (code == 0 && call->route->access == WATCHER)
        api_check_watcher(call, call->then);
    else if (code || !call->operates || access_operate(call->caller, allowed, call))
        allowed(call, code, error);
}

void api_check_access(struct api_call *call, enum api_access access, api_handler *then)
{
    bool open = access == OPEN || access == PROXIED ||
                (access == METRICS && call->api->config->metrics_open);
    bool changes = access == OWNER && call->route->handler != api_audit;
    struct error error = {0};
    call->then = then;
    call->operates = access == OPERATOR;
    if (open)
        then(call);
    else if (call->caller == NULL && caller_read(call->request, call->api->config,
                                                 call->api->access, &call->caller, &error))
        api_refuse(call, &error);
    else if (changes ? access_enter_to_transact(call->caller, let_in, call)
                     : access_enter(call->caller, let_in, call))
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
