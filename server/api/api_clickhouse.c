/* SPDX-License-Identifier: Apache-2.0
 *
 * ClickHouse's own HTTP interface, at "/". An INSERT that names or asks for a transaction (or, with
 * implicit_transactions, any INSERT) is staged; everything else is proxied to ClickHouse. The start
 * of the statement decides. It may be in the URL or in the body, which may be compressed:
 *
 *   SNIFFING ──an INSERT──> WRITING ──> answered as ClickHouse would
 *      └──anything else──> FORWARDING ──> ClickHouse's own answer
 *
 * A request with a session may be WAITING before either (callers/session.h).
 *
 * BEGIN, COMMIT and the like are answered here. They, and every statement of a session that is bound
 * to a transaction, first wait for their ruling (op/session/session.h).
 *
 * A BEGIN that fails must bind its session, or the next INSERT would go straight into its table. So a
 * request with a session that is refused early is still read, and one that we could not read is
 * judged by ClickHouse's answer. For the same reason, a session that is bound at another node takes no
 * INSERT here.
 *
 * This file admits the request. clickhouse/proxy.h lists the files that do the rest.
 */
#include "api/clickhouse/proxy.h"

#include "api/caller.h"
#include "api/relay/relay.h"
#include "api/request_options.h"
#include "base/hash.h"
#include "base/mem.h"
#include "op/shards/peers.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- parameters and headers ---- */

/* Returns the URL parameter, else the header, else NULL. Empty values count as missing. */
static const char *named(const struct http_request *request, const char *param, const char *header)
{
    const char *value = http_request_param(request, param);
    if (value == NULL || *value == '\0')
        value = http_request_header(request, header);
    return value && *value ? value : NULL;
}

/* URL parameters, or headers. */
struct names {
    const char *what;
    int (*compare)(const char *, const char *, size_t);
    const char *prefix; /* our names start with this */
    const char *insert; /* ClickHouse's names that decide where an INSERT's rows go */
};
static const struct names param_names = {
    "parameter",
    strncmp,
    OPTION_PREFIX,
    "query query_id database decompress session_id",
};
static const struct names header_names = {
    "header",
    strncasecmp,
    "X-Chxa-",
    "Content-Encoding Content-Type X-ClickHouse-Database X-ClickHouse-Query-Id",
};

static bool is_known(const struct names *names, const char *name)
{
    if (names == &param_names)
        return option_find(name) != NULL;
    for (size_t i = 0; i < OPTION_COUNT; i++)
        if (strcasecmp(option_rows[i].header, name) == 0)
            return true;
    return chxa_has_word(PEERS_ADDRESSEE " " RELAY_MARK " " WRITE_RELAYED_SESSION, name,
                         strncasecmp);
}

/* A name with our prefix must be known, unique and have a value: a typo would leave a write outside
 * its transaction. Duplicates are refused because ClickHouse and we could read them differently. */
static int check_names(const struct names *names, const struct http_field *fields, size_t n,
                       bool staged, struct error *error)
{
    for (size_t i = 0; i < n; i++) {
        const char *name = fields[i].name;
        bool own = strncasecmp(name, names->prefix, strlen(names->prefix)) == 0;
        if (own && !is_known(names, name))
            return error_set(error, CHXA_E_INVALID_REQUEST, "%.100s is not a %s of chxad", name,
                             names->what);
        if (own && *fields[i].value == '\0')
            return error_set(error, CHXA_E_INVALID_REQUEST, "%.100s is empty", name);
        if (!own && !(staged && chxa_has_word(names->insert, name, names->compare)))
            continue;
        for (size_t j = 0; j < i; j++)
            if (names->compare(fields[j].name, name, strlen(name) + 1) == 0)
                return error_set(error, CHXA_E_INVALID_REQUEST, "%.100s is given twice", name);
    }
    return 0;
}

int proxy_check_names(const struct proxy *proxy, struct error *error)
{
    const struct http_head *head = http_request_head(proxy->request);
    bool staged = proxy_is_staged(proxy);
    int code = check_names(&param_names, head->params, head->n_params, staged, error);
    return code ? code : check_names(&header_names, head->headers, head->n_headers, staged, error);
}

static int read_names(struct proxy *proxy, struct error *error)
{
    struct http_request *request = proxy->request;
    struct options *options = &proxy->in.options;
    if (request_options_read(request, NULL, options, error))
        return error->code;
    const char *xid = options->txn, *write_id = options->write_id;
    const char *query_id = named(request, "query_id", "X-ClickHouse-Query-Id");
    if (xid)
        memcpy(proxy->xid, xid, strlen(xid) + 1);
    bool has_none = xid == NULL && !proxy->sql.is_bound;
    proxy->implicit = has_none && !options->txn_required &&
                      (proxy->api->config->implicit_transactions || options_remove_rows(options));
    proxy->needs_txn = has_none && !proxy->implicit && options_need_txn(options);
    if (write_id == NULL && query_id && !chxa_xid_valid(query_id)) {
        /* ClickHouse accepts any text as a query id; write ids are stricter. */
        char hash[HASH_HEX_BYTES + 1];
        hash_of(query_id, strlen(query_id), hash);
        snprintf(proxy->write_id, sizeof proxy->write_id, "sha256:%s", hash);
    } else if (write_id || query_id) {
        snprintf(proxy->write_id, sizeof proxy->write_id, "%s", write_id ? write_id : query_id);
    }
    proxy->query_id = mem_strdup(query_id);
    return 0;
}

/* ---- entry point ---- */

/* We only parse POST and PUT, and no forms, whose statement is in one of the parts. The rest is
 * forwarded read-only. ClickHouse enforces that by itself for a GET. */
static void forward_unread(struct proxy *proxy, const char *query)
{
    proxy->reads_only = true;
    if (!proxy->sql.is_bound) {
        sql_turn_leave(&proxy->sql);
        proxy_forward(proxy);
        return;
    }
    enum txn_verb verb = proxy_read_verb(proxy, query, strlen(query), true);
    if (verb == VERB_INSERT)
        api_answer_error(proxy->call, CHXA_E_METHOD_NOT_ALLOWED,
                         "inside a transaction, send an INSERT and its rows as a plain POST");
    else
        proxy_ask_ruling(proxy->call);
}

static void serve_here(struct api_call *call)
{
    struct proxy *proxy = call->proxy;
    struct http_request *request = proxy->request;
    const struct http_head *head = http_request_head(request);
    const char *query = http_request_param(request, "query");
    struct error error = {0};
    if (!proxy_is_staged(proxy) && !proxy_may_control(request)) {
        proxy_try_unbound(proxy, false);
        return;
    }
    /* Another path may be a ClickHouse handler with a predefined statement. */
    if ((*proxy->xid || proxy->sql.is_bound) && !proxy_is_get(request) &&
        strcmp(head->path, "/") != 0) {
        api_answer_error(proxy->call, CHXA_E_INVALID_REQUEST,
                         "inside a transaction, send statements to the path /");
        return;
    }
    bool posts = strcmp(head->method, "POST") == 0 || strcmp(head->method, "PUT") == 0;
    if (!posts || proxy_has_form(request)) {
        forward_unread(proxy, query ? query : "");
        return;
    }
    if (query && *query) {
        buf_printf(&proxy->text, "%s\n", query);
        proxy->body_at = proxy->text.len;
    }
    if (write_request_open(&proxy->in, proxy->call, &error)) {
        proxy_stop_sniffing(proxy, &error);
        return;
    }
    if (http_request_body_bytes(request) == 0) {
        proxy->in.body_over = true;
        proxy_decide(proxy, true);
    } else if (proxy->body_at == 0 || !proxy_decide(proxy, false)) {
        proxy_read_body(proxy);
    }
}

/* Takes the error of a request whose statement is still unread. False: that cannot be a BEGIN. */
static bool refuses_later(struct proxy *proxy, struct error *error)
{
    if (!proxy_may_bind(proxy) || !proxy_may_control(proxy->request))
        return false;
    error_move(&proxy->cause, error);
    serve_here(proxy->call);
    return true;
}

/* Called with the result of the login check, or directly if ClickHouse will do the check. */
static void let_in(void *arg, int code, struct error *refusal)
{
    struct proxy *proxy = arg;
    if (code) {
        if (!chxa_error_retryable(code) || !refuses_later(proxy, refusal))
            api_refuse(proxy->call, refusal);
        return;
    }
    api_hold_session(proxy->call, !proxy->sql.is_bound            ? SESSION_FREE
                                  : sql_turn_batches(&proxy->sql) ? SESSION_BATCHED
                                                                  : SESSION_BOUND);
    if (*proxy->xid && !proxy->sql.is_bound) {
        relay_statement_or(proxy->call, proxy->xid, serve_here, proxy_served_elsewhere);
    } else if (proxy->implicit && *proxy->write_id) { /* an earlier try may have begun it */
        char *xid = mem_printf(IMPLICIT_XID, proxy->write_id);
        relay_or(proxy->call, xid, serve_here, proxy_served_elsewhere);
        free(xid);
    } else {
        serve_here(proxy->call);
    }
}

static void check_login(struct proxy *proxy)
{
    struct access_caller *caller = proxy->call->caller; /* NULL: the request needs no login */
    /* A GET stages nothing, so ClickHouse says whether it needs a login. */
    bool only_passes = proxy->implicit && !*proxy->write_id && proxy_is_get(proxy->request);
    if (caller == NULL || proxy->sql.is_bound ||
        (proxy_is_staged(proxy) && !only_passes ? access_enter(caller, let_in, proxy)
                                                : access_proxy(caller, let_in, proxy)))
        let_in(proxy, 0, NULL);
}

static void stray_checked(void *arg)
{
    struct proxy *proxy = arg;
    proxy->bound_at = mem_strdup(sql_stray_node(&proxy->sql));
    proxy->needs_txn = proxy->bound_at != NULL;
    proxy->implicit &= !proxy->needs_txn;
    check_login(proxy);
}

static void check_request(struct proxy *proxy)
{
    const struct http_head *head = http_request_head(proxy->request);
    struct error error = {0};
    if (head->n_headers >= HEADERS_MAX) { /* forwarding could drop the header that names the user */
        api_answer_code(proxy->call, CHXA_E_HEADERS_TOO_LARGE);
        return;
    }
    int code = read_names(proxy, &error);
    bool staged = proxy_is_staged(proxy);
    if (code || proxy_check_names(proxy, &error)) {
        if (!refuses_later(proxy, &error))
            proxy_answer_failure(proxy, &error);
        return;
    }
    if (staged && !proxy->implicit) /* no INSERT of it can be stored outside of a transaction */
        check_login(proxy);
    else if (sql_stray_check(&proxy->sql, stray_checked, proxy))
        stray_checked(proxy);
}

/* From here on, any error ends the session's transaction. A wrong password must not do that, and
 * neither must a limited token. */
static void owner_known(void *arg, int code, struct error *refusal)
{
    struct proxy *proxy = arg;
    if (code) {
        proxy->is_ruled = !chxa_error_retryable(code);
        api_refuse(proxy->call, refusal);
        return;
    }
    proxy->sql.on_rollback = (struct sql_stop){proxy_interrupt, proxy};
    sql_turn_take(&proxy->sql);
    check_request(proxy);
}

static void find_session(void *arg)
{
    struct proxy *proxy = arg;
    struct access_caller *caller = proxy->call->caller;
    sql_turn_open(&proxy->sql, proxy->api->coord, caller,
                  http_request_param(proxy->request, "session_id"));
    if (!proxy->sql.is_bound)
        check_request(proxy);
    else if (access_enter_to_transact(caller, owner_known, proxy))
        owner_known(proxy, 0, NULL);
}

void api_clickhouse(struct api_call *call)
{
    if (call->proxy) { /* second call: an operator acts on another user's transaction */
        if (txn_verb_controls(call->proxy->statement.verb))
            proxy_ask_ruling(call);
        else
            write_request_start(&call->proxy->in, proxy_written, call->proxy);
        return;
    }
    struct proxy *proxy = mem_alloc(sizeof *proxy);
    struct error error = {0};
    call->proxy = proxy;
    call->fail = proxy_answer_error;
    proxy->call = call;
    proxy->api = call->api;
    proxy->request = call->request;
    bool open = call->route->access == OPEN && proxy_is_ping(call->request);
    if (!open &&
        caller_read(call->request, call->api->config, call->api->access, &call->caller, &error)) {
        api_refuse(call, &error);
        error_clear(&error);
        return;
    }
    if (call->caller)
        call->caller->line = proxy_line(proxy);
    if (http_request_param(call->request, "session_id") == NULL ||
        sql_sessions_load(call->api->coord, find_session, proxy))
        find_session(proxy);
}
