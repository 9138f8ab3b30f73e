/* SPDX-License-Identifier: Apache-2.0
 *
 * Passes a request on to ClickHouse, streamed in both directions.
 */
#include "api/clickhouse/proxy.h"

#include "base/clock.h"
#include "base/metrics.h"
#include "callers/caller_readonly.h"
#include "ch/ch_codes.h"
#include "ch/ch_version.h"
#include "http/reply.h"
#include "sql/insert_head.h"
#include "sql/setting.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* True if ClickHouse's exception is one that we answer ourselves: its refusal of a BEGIN, or of a
 * change under our readonly. */
static bool is_ours_to_answer(const struct proxy *proxy, long ch_code)
{
    if (proxy->may_begin)
        return ch_code == CH_NOT_IMPLEMENTED || ch_code == CH_SYNTAX_ERROR ||
               ch_code == CH_UNKNOWN_SETTING;
    return ch_code == CH_READONLY && !(proxy->readonly && strcmp(proxy->readonly, "1") == 0);
}

/* Resumes reading ClickHouse's response, because the client has caught up. */
static void answer_drained(struct http_request *request, void *arg)
{
    struct proxy *proxy = arg;
    (void)request;
    ch_proxy_resume(proxy->forwarded);
}

/* True if a crafted link could control the answer: its text with a statement, or its Content-Type
 * with a setting. ClickHouse's own pages use other parameters. */
static bool is_chosen_by_link(const struct http_head *head)
{
    static const char names[] = "query http_response_headers session_id";
    for (size_t i = 0; i < head->n_params; i++)
        if (chxa_has_word(names, head->params[i].name, strncasecmp))
            return true;
    return false;
}

/* Passes ClickHouse's status and headers to the client, unless it is an exception that we answer
 * ourselves. */
static void answer_head(void *arg, int status, const struct ch_param *from, size_t n_from,
                        int64_t body_bytes)
{
    struct proxy *proxy = arg;
    struct http_field headers[HEADERS_MAX];
    size_t n = 0;
    session_turn_answered(&proxy->turn, status == 200);
    long ch_code = 0;
    for (size_t i = 0; i < n_from; i++)
        if (strcasecmp(from[i].name, "X-ClickHouse-Exception-Code") == 0)
            ch_code = strtol(from[i].value, NULL, 10);
    proxy->is_stopped =
        (proxy->reads_only || proxy->may_begin) && is_ours_to_answer(proxy, ch_code);
    if (proxy->is_temporary && (ch_code || status != 200))
        sql_turn_abort(&proxy->sql);
    if (proxy->is_stopped)
        return;
    /* Without a last chunk to wait for, the client's next statement may come before answer_end. */
    if (body_bytes >= 0 || strcmp(http_request_head(proxy->request)->method, "HEAD") == 0) {
        sql_turn_leave(&proxy->sql);
        sql_renamed_clear(&proxy->renamed);
    }
    /* Scripts in such an answer would run with the rights of this node's page, and with the
     * browser's saved password. Other sites must not read data with that password either. */
    bool is_chosen = is_chosen_by_link(http_request_head(proxy->request));
    if (is_chosen)
        headers[n++] = (struct http_field){"Content-Security-Policy", "sandbox"};
    for (size_t i = 0; i < n_from && n < HEADERS_MAX; i++)
        if (!is_chosen || strcasecmp(from[i].name, "Access-Control-Allow-Credentials") != 0)
            headers[n++] = (struct http_field){from[i].name, from[i].value};
    proxy->answer_status = status;
    http_request_read_on(proxy->request);
    /* The answer to a HEAD has a Content-Length, but no body. */
    http_reply_start(proxy->request, status, headers, n, body_bytes, answer_drained, proxy);
}

/* Passes a piece of the response to the client, or discards it if we answer ourselves. False asks
 * for a pause. */
static bool answer_data(void *arg, const void *data, size_t len)
{
    struct proxy *proxy = arg;
    return proxy->is_stopped || http_reply_data(proxy->request, data, len);
}

/* Resumes reading the client's body, because ClickHouse has caught up. */
static void body_drained(void *arg)
{
    struct proxy *proxy = arg;
    if (proxy->in.reading && !proxy->in.body_over)
        http_request_resume(proxy->request);
}

/* Ends the response, and frees the request. If nothing of ClickHouse's was passed on, sends our own
 * error. */
static void answer_end(void *arg, const struct ch_answer *end)
{
    struct proxy *proxy = arg;
    struct api_call *call = proxy->call;
    if (proxy->is_stopped) {
        proxy->is_ruled = false; /* it was no read */
        proxy->forwarded = NULL;
        http_request_on_gone(proxy->request, NULL, NULL);
        if (proxy->may_begin) {
            proxy_refuse_begin(proxy);
            return;
        }
        api_answer_error(call, CHXA_E_METHOD_NOT_ALLOWED,
                         "Cannot execute query in readonly mode. chxad has set readonly = 2, "
                         "because it cannot read "
                         "multipart/form-data, or another method than POST and PUT, and an INSERT "
                         "there would bypass "
                         "its transaction. Send the statement, and its rows, as a plain POST");
        return;
    }
    if (proxy->answer_status == 0) {
        const struct error *error = proxy->abort.code ? &proxy->abort : end->error;
        proxy->forwarded = NULL;
        api_answer_error(call, error->code, "%s", error_message(error));
        return;
    }
    http_request_on_gone(proxy->request, NULL, NULL);
    metrics_http(call->route->pattern, proxy->answer_status,
                 clock_monotonic_us() - call->started_us);
    if (proxy->is_temporary && end->code)
        sql_turn_abort(&proxy->sql);
    http_reply_end(proxy->request, end->code == 0);
    write_request_close(&proxy->in);
    proxy_free(proxy);
    api_call_free(call);
}

static void client_gone(struct http_request *request, void *arg)
{
    struct proxy *proxy = arg;
    (void)request;
    if (proxy->forwarded)
        ch_request_cancel(proxy->forwarded); /* ClickHouse sees it and may stop the query */
}

/* True if ClickHouse gets the decoded body, because we have changed its statement. */
static bool replaces_body(const struct proxy *proxy)
{
    return proxy->is_rewritten && proxy->raw.len;
}

/* Returns the path and query string for ClickHouse (malloc'd): without the chxa_ parameters, and
 * with the proxy's changes, unless that is NULL. */
static char *make_target(const struct http_head *head, const struct proxy *proxy)
{
    const char *readonly = proxy ? proxy->readonly : NULL;
    bool drops_implicit = proxy && proxy->implicit_setting == IMPLICIT_DROPPED;
    const char *target = head->target;
    size_t path = strcspn(target, "?"), n = 0;
    struct buf out = {0};
    buf_append(&out, target, path);
    if (readonly)
        buf_printf(&out, "?readonly=%s", readonly);
    for (const char *pair = target + path; *pair;) {
        size_t len = strcspn(++pair, "&");
        const char *name = len ? head->params[n++].name : ""; /* decoded */
        bool is_replaced = proxy && proxy->is_rewritten && strcmp(name, "query") == 0;
        if (strncmp(name, "chxa_", 5) != 0 && !(is_replaced && proxy->body_at == 0) &&
            !(readonly && strcmp(name, "readonly") == 0) &&
            !(drops_implicit && strcmp(name, INSERT_IMPLICIT) == 0) &&
            !(proxy && replaces_body(proxy) && strcmp(name, "decompress") == 0)) {
            buf_puts(&out, out.len == path ? "?" : "&");
            if (is_replaced) {
                buf_puts(&out, "query=");
                sql_file_name(&out, proxy->text.data, proxy->body_at - 1); /* as in a URL */
            } else {
                buf_append(&out, pair, len);
            }
        }
        pair += len;
    }
    return buf_take(&out);
}

bool proxy_is_ping(const struct http_request *request)
{
    char *target = make_target(http_request_head(request), NULL);
    bool plain = strcmp(target, "/ping") == 0 || strcmp(target, "/") == 0;
    free(target);
    return plain && proxy_is_get(request) && http_request_body_bytes(request) == 0;
}

/* Returns why the request may not be proxied, or NULL if it may. */
static const char *refusal(const struct proxy *proxy)
{
    const struct http_request *request = proxy->request;
    if (proxy->api->config->proxy == API_PROXY_NONE && !proxy_is_ping(request))
        return *proxy->xid ? "inside a transaction only INSERTs are allowed here (proxy = none)"
                           : "only INSERTs with a transaction (chxa_txn) are allowed here "
                             "(proxy = none)";
    /* 18.16 lets a form's field override the URL's readonly. The other tested versions take no
     * setting from a form. */
    const char *version = coord_caps(proxy->api->coord)->version;
    if (proxy->api->config->proxy == API_PROXY_READS && proxy_has_form(request) &&
        (version == NULL || ch_version_compare(version, "24.8") < 0))
        return "multipart forms are not allowed here, because before ClickHouse 24.8 they may "
               "change data "
               "(proxy = reads)";
    return NULL;
}

#define FORWARDED_FOR "X-Forwarded-For"

/* Joins the request's X-Forwarded-For headers, and appends the client's address (malloc'd).
 * ClickHouse reads only one X-Forwarded-For header, and treats its last address as the client's. */
static char *make_forwarded_for(const struct http_request *request)
{
    const struct http_head *head = http_request_head(request);
    struct buf route = {0};
    for (size_t i = 0; i < head->n_headers; i++)
        if (strcasecmp(head->headers[i].name, FORWARDED_FOR) == 0)
            buf_printf(&route, "%s, ", head->headers[i].value);
    buf_puts(&route, http_request_address(request));
    return buf_take(&route);
}

/* Returns whether the statement leaves its session as it is, is a SET, or may change it in another
 * way. */
static enum session_effect effect_of(const struct proxy *proxy, const char *text, size_t len)
{
    if (proxy_has_form(proxy->request))
        return SESSION_MAY_CHANGE;
    if (len == 0 || insert_head_keeps_session(text, len))
        return SESSION_KEEPS;
    return txn_statement_sort(text, len, true) == VERB_SET ? SESSION_SETS : SESSION_MAY_CHANGE;
}

/* Notes if the statement is a BEGIN in a GET, a PUT or a form, which we cannot take. Our advice
 * then replaces ClickHouse's error. */
static void note_begin(struct proxy *proxy, const char *text, size_t len)
{
    static const char field[] = "name=\"query\"\r\n\r\n";
    struct txn_statement statement;
    if (!proxy_may_bind(proxy))
        return;
    const char *in_form =
        proxy_has_form(proxy->request) ? memmem(text, len, field, strlen(field)) : NULL;
    size_t at = in_form ? (size_t)(in_form - text) + strlen(field) : 0;
    txn_statement_read(text + at, len - at, true, &statement);
    if (statement.verb != VERB_BEGIN)
        return;
    proxy->may_begin = true;
    error_set(&proxy->cause, CHXA_E_METHOD_NOT_ALLOWED, "send BEGIN as a plain POST to the path /");
}

void proxy_note_statement(struct proxy *proxy, const char *text, size_t len)
{
    proxy->is_unread = false;
    note_begin(proxy, text, len);
    session_turn_affects(&proxy->turn, effect_of(proxy, text, len));
}

/* Sends the request to ClickHouse, without our own headers and parameters, and starts streaming its
 * body. Refuses it if the setting `proxy` forbids it. */
static void forward_now(void *arg)
{
    struct proxy *proxy = arg;
    static const struct ch_proxy_handler handler = {answer_head, answer_data, body_drained};
    struct http_request *request = proxy->request;
    const struct http_head *head = http_request_head(request);
    const char *why = refusal(proxy);
    struct ch_param headers[HEADERS_MAX];
    size_t n = 0;
    proxy->state = PROXY_FORWARDING;
    if (why) {
        api_answer_error(proxy->call, CHXA_E_METHOD_NOT_ALLOWED, "%s", why);
        return;
    }
    if (proxy->abort.code) {
        proxy_answer_error(proxy->call, &proxy->abort);
        return;
    }
    session_turn_affects(&proxy->turn, proxy->turn.effect);
    char *route = make_forwarded_for(request);
    headers[n++] = (struct ch_param){FORWARDED_FOR, route};
    for (size_t i = 0; i < head->n_headers && n < HEADERS_MAX; i++)
        if (strncasecmp(head->headers[i].name, "X-Chxa-", 7) != 0 &&
            strcasecmp(head->headers[i].name, FORWARDED_FOR) != 0 &&
            !(replaces_body(proxy) && strcasecmp(head->headers[i].name, "Content-Encoding") == 0))
            headers[n++] = (struct ch_param){head->headers[i].name, head->headers[i].value};
    char *target = make_target(head, proxy);
    struct ch_proxy_request to = {
        .method = head->method,
        .target = target,
        .headers = headers,
        .n_headers = n,
        .body_bytes = http_request_body_bytes(request),
    };
    if (replaces_body(proxy)) {
        buf_clear(&proxy->raw);
        buf_append(&proxy->raw, proxy->text.data + proxy->body_at,
                   proxy->text.len - proxy->body_at);
        to.body_bytes = (int64_t)proxy->raw.len;
    }
    http_request_on_gone(request, client_gone, proxy);
    proxy->forwarded = ch_proxy(proxy->api->clickhouse, &to, &handler, answer_end, proxy);
    free(target);
    free(route);
    if (proxy->raw.len)
        ch_upload_write(proxy->forwarded, proxy->raw.data, proxy->raw.len);
    body_decoder_free(proxy->in.decoder);
    proxy->in.decoder = NULL;
    proxy_forget_beginning(proxy);
    if (proxy->in.body_over)
        ch_upload_end(proxy->forwarded);
    else if (to.body_bytes != 0)
        proxy_read_body(proxy);
}

/* Forwards the request as soon as its session is free. It does so even if the session's check has
 * failed, because the commit's own check will then find what the statement has changed. */
static void session_confirmed(void *arg, int code, struct error *error)
{
    struct proxy *proxy = arg;
    (void)code;
    (void)error;
    if (session_turn_take(proxy->call->caller, &proxy->turn))
        forward_now(proxy);
    else
        proxy_begin_waiting(proxy);
}

/* True for a read with implicit_transaction = 1. Drivers send an INSERT's settings with their DESCRIBE
 * too, which a server without transactions would refuse. */
static bool reads_implicitly(const struct proxy *proxy, const char *text, size_t len)
{
    const char *value = http_request_param(proxy->request, INSERT_IMPLICIT);
    return value && strcmp(setting_normal(value), "1") == 0 && !proxy_has_form(proxy->request) &&
           insert_head_kind(text, len, false) == INSERT_KIND_OTHER;
}

static void own_known(void *arg, int code, struct error *error, bool has_own)
{
    struct proxy *proxy = arg;
    (void)error; /* ClickHouse will say what is wrong */
    proxy->implicit_setting = code || has_own ? IMPLICIT_PASSED : IMPLICIT_DROPPED;
    proxy_forward(proxy);
}

static bool needs_readonly(const struct proxy *proxy)
{
    const struct http_head *head = http_request_head(proxy->request);
    /* Other sites' pages can trigger HEAD and OPTIONS, and ClickHouse runs the statement in their
     * URL too. It already treats a GET as read-only. */
    bool from_anywhere = head->n_params && (strcmp(head->method, "HEAD") == 0 ||
                                            strcmp(head->method, "OPTIONS") == 0);
    return (proxy->api->config->proxy == API_PROXY_READS || proxy->reads_only || from_anywhere) &&
           strcmp(head->method, "GET") != 0 && !proxy_is_ping(proxy->request);
}

static void readonly_known(void *arg, const char *readonly)
{
    struct proxy *proxy = arg;
    proxy->readonly = readonly;
    proxy_forward(proxy);
}

void proxy_forward(struct proxy *proxy)
{
    if (proxy_checks_read(proxy))
        return;
    if (proxy->readonly == NULL && needs_readonly(proxy)) {
        proxy->readonly =
            caller_readonly(proxy->api->clickhouse, proxy->call->caller, readonly_known, proxy);
        if (proxy->readonly == NULL) {
            proxy_begin_waiting(proxy);
            return;
        }
    }
    const char *query = http_request_param(proxy->request, "query");
    const char *text = proxy->text.len || query == NULL ? buf_str(&proxy->text) : query;
    size_t len = proxy->text.len ? proxy->text.len : strlen(text);
    if (proxy->implicit_setting == IMPLICIT_UNJUDGED && reads_implicitly(proxy, text, len)) {
        proxy_begin_waiting(proxy);
        sql_find_clickhouses_own(proxy->api->coord, own_known, proxy);
        return;
    }
    proxy->is_unread = len == 0;
    note_begin(proxy, text, len);
    proxy->turn = (struct session_turn){
        .go = forward_now, .arg = proxy, .effect = effect_of(proxy, text, len)};
    bool keeps = proxy->turn.effect == SESSION_KEEPS && !api_session_name(proxy->call).closes;
    if (keeps || session_confirm(proxy->call->caller, session_confirmed, proxy))
        session_confirmed(proxy, 0, NULL);
    else
        proxy_begin_waiting(proxy);
}
