/* SPDX-License-Identifier: Apache-2.0
 *
 * ClickHouse's own HTTP interface, at "/". An INSERT that names a transaction (or, with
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
 * judged by ClickHouse's answer.
 *
 * An INSERT with a transaction of its own (implicit) is also begun, committed, and rolled back when
 * it fails:
 *
 *   begin ──> write ──> commit ──> answered
 *     │          └──failed──> rollback ──> answered with the write's error
 *     └──Committed before, by the same query id──> compare ──> answered again, or refused
 */
#include "api/caller.h"
#include "api/implicit_token.h"
#include "api/relay.h"
#include "api/request_options.h"
#include "api/write_request.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "callers/named_query.h"
#include "ch/ch_exception.h"
#include "http/reply.h"
#include "op/session/once.h"
#include "op/session/session.h"
#include "op/shards/peers.h"
#include "sql/insert_head.h"
#include "sql/insert_lexer.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Limit for the raw body while we look for the statement, so empty frames cannot fill memory. */
#define RAW_BYTES_MAX ((size_t)4 * 1024 * 1024)
/* Bytes to decode at a time. */
#define SNIFF_BYTES ((size_t)16 * 1024)
/* Applies to a proxied request and to its answer. */
#define HEADERS_MAX          256u
#define CH_READONLY          "164"
#define CH_SESSION_IS_LOCKED 373
/* What ClickHouse says to a BEGIN: not implemented, a syntax error, or an unknown setting. */
#define CH_REFUSES_BEGIN "48 62 115"
/* The id of an implicit transaction, from its query id. */
#define IMPLICIT_XID "insert:%s"

enum proxy_state { PROXY_SNIFFING, PROXY_WAITING, PROXY_WRITING, PROXY_FORWARDING };

struct proxy {
    struct api_call *call;
    struct api *api;              /* same as call->api */
    struct http_request *request; /* same as call->request */
    enum proxy_state state;
    struct write_request in; /* the options and the body; used in every state */

    /* from the request */
    char xid[CHXA_XID_BYTES_MAX + 1]; /* "": none was named */
    bool implicit;                    /* none was named, so an INSERT gets its own */
    bool begun_anew;                  /* begun again, because the earlier one was rolled back */
    bool needs_txn;                   /* none was named, and an INSERT without one is refused */
    bool reads_only;                  /* forwarded with readonly=2 */
    char write_id[CHXA_XID_BYTES_MAX + 1];
    char *query_id; /* returned in the answer; owned */

    /* transactions in SQL */
    struct sql_turn sql;
    struct txn_statement statement;
    char *insert;       /* its text, until the ruling has come */
    bool is_ruled;      /* an error now leaves the session's transaction as it is */
    bool is_locked;     /* the answer is that the session is */
    bool is_relayed;    /* we have tried to pass the statement to the transaction's owner */
    struct error cause; /* why we cannot take the statement */
    bool is_stranger;   /* … its login cannot be checked now */

    /* SNIFFING */
    struct buf raw;   /* the undecoded body, in case we must forward it */
    struct buf text;  /* the URL's query and the body's beginning */
    size_t body_at;   /* offset of the body in text */
    size_t try_again; /* parse text again when it reaches this length */

    /* WAITING */
    struct error abort; /* why the body has failed meanwhile; later, a KILL QUERY */

    /* WRITING */
    struct named_query query;
    struct implicit_token token;
    struct chxa_totals totals; /* of the committed transaction, while its token is noted */
    struct error failure;      /* why the implicit transaction is being rolled back */

    /* FORWARDING */
    struct ch_request *forwarded;
    int answer_status; /* 0: no head yet */
    struct session_turn turn;
    bool is_unread;  /* its statement has not been seen yet */
    bool may_begin;  /* it may be a BEGIN that we could not take */
    bool is_stopped; /* ClickHouse has refused it as such, or for our readonly */
};

static void read_body(struct proxy *proxy);
static void refuse_begin(struct proxy *proxy);

/* Pauses the body, and keeps what still arrives. */
static void begin_waiting(struct proxy *proxy)
{
    proxy->state = PROXY_WAITING;
    if (proxy->in.reading && !proxy->in.body_over)
        http_request_pause(proxy->request);
}

/* Frees the buffers used for sniffing. */
static void forget_beginning(struct proxy *proxy)
{
    buf_clear(&proxy->raw);
    buf_clear(&proxy->text);
    proxy->in.beside = 0;
    write_request_count(&proxy->in);
}

static void proxy_free(struct proxy *proxy)
{
    buf_clear(&proxy->raw);
    buf_clear(&proxy->text);
    error_clear(&proxy->failure);
    error_clear(&proxy->abort);
    error_clear(&proxy->cause);
    session_turn_leave(&proxy->turn);
    sql_turn_leave(&proxy->sql);
    free(proxy->insert);
    free(proxy->token.meta);
    free(proxy->query_id);
    free(proxy);
}

/* ---- answers in ClickHouse's format, which its clients parse ---- */

/* Frees the proxy. */
static void answer(struct proxy *proxy, int status, const struct http_field *headers,
                   size_t n_headers, const char *text)
{
    http_request_on_gone(proxy->request, NULL, NULL);
    write_request_close(&proxy->in);
    named_query_end(&proxy->query);
    api_answer(proxy->call, status, headers, n_headers, "text/plain; charset=UTF-8", text,
               strlen(text));
    proxy_free(proxy);
}

/* An empty 200, with one header that tells what was written. */
static void answer_written(struct proxy *proxy, bool replay, const char *name, const char *value)
{
    const char *xid = *proxy->xid ? proxy->xid : NULL;
    if (proxy->query_id == NULL)
        proxy->query_id = mem_strdup(*proxy->write_id ? proxy->write_id : xid);
    const struct http_field headers[] = {{"X-ClickHouse-Query-Id", proxy->query_id},
                                         {"X-Chxa-Transaction", xid},
                                         {name, value},
                                         {"X-Chxa-Replay", "true"}};
    answer(proxy, 200, headers, replay ? 4 : 3, "");
}

static void answer_rows(struct proxy *proxy, bool replay, uint64_t rows, uint64_t bytes)
{
    char summary[256];
    snprintf(summary, sizeof summary,
             "{\"read_rows\":\"%" PRIu64 "\",\"read_bytes\":\"%" PRIu64
             "\",\"written_rows\":\"%" PRIu64 "\",\"written_bytes\":\"%" PRIu64
             "\",\"total_rows_to_read\":\"0\",\"result_rows\":\"%" PRIu64
             "\",\"result_bytes\":\"%" PRIu64 "\"}",
             rows, bytes, rows, bytes, rows, bytes);
    answer_written(proxy, replay, "X-ClickHouse-Summary", summary);
}

/* A client that names no transaction knows only ClickHouse's statuses, and drops its rows at a 4xx. */
static int status_of(const struct proxy *proxy, int code, int ch_code)
{
    if (proxy->in.is_implicit && code == CHXA_E_CLICKHOUSE_REJECTED &&
        ch_exception_retry_status(ch_code))
        return ch_exception_retry_status(ch_code);
    /* A direct INSERT would have succeeded, and so will the next try. */
    if (proxy->in.is_implicit && (code == CHXA_E_SCHEMA_CHANGED || code == CHXA_E_STORE_CONFLICT))
        return 503;
    return chxa_error_http(code);
}

static sql_cb ruled;

/* "Code: N. DB::Exception: …". In a bound session, its transaction is rolled back first. */
static void answer_error(struct api_call *call, const struct error *error)
{
    struct proxy *proxy = call->proxy;
    if (proxy->sql.is_bound && !proxy->is_ruled) {
        begin_waiting(proxy);
        sql_turn_fail(&proxy->sql, error, ruled, proxy);
        return;
    }
    struct ch_exception exception =
        proxy->is_locked
            ? ch_exception_new(CH_SESSION_IS_LOCKED, "SESSION_IS_LOCKED", error_message(error))
            : ch_exception_of(error);
    char *text = mem_printf("%s\n", exception.text);
    free(exception.text);
    char number_text[16];
    snprintf(number_text, sizeof number_text, "%d", exception.number);
    const struct http_field headers[] = {{"X-ClickHouse-Query-Id", proxy->query_id},
                                         {"X-ClickHouse-Exception-Code", number_text},
                                         {"X-Chxa-Error", chxa_error_name(error->code)},
                                         {"Retry-After", "1"}};
    answer(proxy, status_of(proxy, error->code, exception.number), headers,
           chxa_error_retryable(error->code) ? 4 : 3, text);
    free(text);
}

static void answer_failure(struct proxy *proxy, struct error *error)
{
    api_answer_error(proxy->call, error->code, "%s", error_message(error));
    error_clear(error);
}

/* ---- proxying, streamed in both directions ---- */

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

static void answer_head(void *arg, int status, const struct ch_param *from, size_t n_from,
                        int64_t body_bytes)
{
    struct proxy *proxy = arg;
    struct http_field headers[HEADERS_MAX];
    size_t n = 0;
    session_turn_answered(&proxy->turn, status == 200);
    for (size_t i = 0; (proxy->reads_only || proxy->may_begin) && i < n_from; i++)
        if (strcasecmp(from[i].name, "X-ClickHouse-Exception-Code") == 0)
            proxy->is_stopped = chxa_has_word(proxy->may_begin ? CH_REFUSES_BEGIN : CH_READONLY,
                                              from[i].value, strncmp);
    if (proxy->is_stopped)
        return;
    /* Without a last chunk to wait for, the client's next statement may come before answer_end. */
    if (body_bytes >= 0 || strcmp(http_request_head(proxy->request)->method, "HEAD") == 0)
        sql_turn_leave(&proxy->sql);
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

static bool answer_data(void *arg, const void *data, size_t len)
{
    struct proxy *proxy = arg;
    return proxy->is_stopped || http_reply_data(proxy->request, data, len);
}

static void body_drained(void *arg)
{
    struct proxy *proxy = arg;
    if (proxy->in.reading && !proxy->in.body_over)
        http_request_resume(proxy->request);
}

static void answer_end(void *arg, const struct ch_answer *end)
{
    struct proxy *proxy = arg;
    struct api_call *call = proxy->call;
    if (proxy->is_stopped) {
        proxy->is_ruled = false; /* it was no read */
        proxy->forwarded = NULL;
        http_request_on_gone(proxy->request, NULL, NULL);
        if (proxy->may_begin) {
            refuse_begin(proxy);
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
        api_answer_error(call, end->code, "%s", error_message(end->error));
        return;
    }
    http_request_on_gone(proxy->request, NULL, NULL);
    metrics_http(call->route->pattern, proxy->answer_status,
                 clock_monotonic_us() - call->started_us);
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

/* Returns the target without our own parameters. */
static char *make_target(const struct http_head *head, bool reads_only)
{
    const char *target = head->target;
    size_t path = strcspn(target, "?"), n = 0;
    struct buf out = {0};
    buf_append(&out, target, path);
    if (reads_only)
        buf_puts(&out, "?readonly=2");
    for (const char *pair = target + path; *pair;) {
        size_t len = strcspn(++pair, "&");
        const char *name = len ? head->params[n++].name : ""; /* decoded */
        if (strncmp(name, "chxa_", 5) != 0 && !(reads_only && strcmp(name, "readonly") == 0)) {
            buf_puts(&out, out.len == path ? "?" : "&");
            buf_append(&out, pair, len);
        }
        pair += len;
    }
    return buf_take(&out);
}

/* ClickHouse also reads parameters, including the statement, from multipart/form-data. */
static bool has_form(const struct http_request *request)
{
    static const char form[] = "multipart/form-data";
    const char *type = http_request_header(request, "Content-Type");
    return type && strncasecmp(type, form, sizeof form - 1) == 0;
}

static bool reads(const struct http_request *request)
{
    const char *method = http_request_head(request)->method;
    return strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
}

/* True for a client's health check. The match is exact: 18.16 runs the SQL in /ping?query=…. */
static bool is_ping(const struct http_request *request)
{
    char *target = make_target(http_request_head(request), false);
    bool plain = strcmp(target, "/ping") == 0 || strcmp(target, "/") == 0;
    free(target);
    return plain && reads(request) && http_request_body_bytes(request) == 0;
}

/* Returns why the request may not be proxied, or NULL if it may. */
static const char *refusal(const struct proxy *proxy)
{
    const struct http_request *request = proxy->request;
    if (proxy->api->config->proxy == API_PROXY_NONE && !is_ping(request))
        return *proxy->xid ? "inside a transaction only INSERTs are allowed here (proxy = none)"
                           : "only INSERTs with a transaction (chxa_txn) are allowed here "
                             "(proxy = none)";
    /* 18.16 lets a form's parameter override the URL's. */
    if (proxy->api->config->proxy == API_PROXY_READS && has_form(request))
        return "multipart forms are not allowed here, because they could change data "
               "(proxy = reads)";
    return NULL;
}

#define FORWARDED_FOR "X-Forwarded-For"

/* ClickHouse reads only one X-Forwarded-For header, and treats its last address as the client's. */
static char *make_route(const struct http_request *request)
{
    const struct http_head *head = http_request_head(request);
    struct buf route = {0};
    for (size_t i = 0; i < head->n_headers; i++)
        if (strcasecmp(head->headers[i].name, FORWARDED_FOR) == 0)
            buf_printf(&route, "%s, ", head->headers[i].value);
    buf_puts(&route, http_request_address(request));
    return buf_take(&route);
}

static enum session_effect effect_of(const struct proxy *proxy, const char *text, size_t len)
{
    if (has_form(proxy->request))
        return SESSION_MAY_CHANGE;
    if (len == 0 || insert_head_keeps_session(text, len))
        return SESSION_KEEPS;
    return txn_statement_sort(text, len, true) == VERB_SET ? SESSION_SETS : SESSION_MAY_CHANGE;
}

/* True if the request has a session that a BEGIN would bind. */
static bool may_bind(const struct proxy *proxy)
{
    const char *id = http_request_param(proxy->request, "session_id");
    return id && *id && !proxy->sql.is_bound && !proxy->is_ruled;
}

/* Notices a BEGIN in a GET, a PUT or a form. */
static void note_begin(struct proxy *proxy, const char *text, size_t len)
{
    static const char field[] = "name=\"query\"\r\n\r\n";
    struct txn_statement statement;
    if (!may_bind(proxy))
        return;
    const char *in_form = has_form(proxy->request) ? memmem(text, len, field, strlen(field)) : NULL;
    size_t at = in_form ? (size_t)(in_form - text) + strlen(field) : 0;
    txn_statement_read(text + at, len - at, true, &statement);
    if (statement.verb != VERB_BEGIN)
        return;
    proxy->may_begin = true;
    error_set(&proxy->cause, CHXA_E_METHOD_NOT_ALLOWED, "send BEGIN as a plain POST to the path /");
}

/* Takes the first bytes of a statement that was forwarded unread. */
static void note_statement(struct proxy *proxy, const char *text, size_t len)
{
    proxy->is_unread = false;
    note_begin(proxy, text, len);
    session_turn_affects(&proxy->turn, effect_of(proxy, text, len));
}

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
        answer_error(proxy->call, &proxy->abort);
        return;
    }
    session_turn_affects(&proxy->turn, proxy->turn.effect);
    char *route = make_route(request);
    headers[n++] = (struct ch_param){FORWARDED_FOR, route};
    for (size_t i = 0; i < head->n_headers && n < HEADERS_MAX; i++)
        if (strncasecmp(head->headers[i].name, "X-Chxa-", 7) != 0 &&
            strcasecmp(head->headers[i].name, FORWARDED_FOR) != 0)
            headers[n++] = (struct ch_param){head->headers[i].name, head->headers[i].value};
    /* Other sites' pages can trigger HEAD and OPTIONS, and ClickHouse runs the statement in their
     * URL too. It already treats a GET as read-only. */
    bool from_anywhere = head->n_params && (strcmp(head->method, "HEAD") == 0 ||
                                            strcmp(head->method, "OPTIONS") == 0);
    bool reads_only =
        (proxy->api->config->proxy == API_PROXY_READS || proxy->reads_only || from_anywhere) &&
        strcmp(head->method, "GET") != 0 && !is_ping(request);
    char *target = make_target(head, reads_only);
    struct ch_proxy_request to = {
        .method = head->method,
        .target = target,
        .headers = headers,
        .n_headers = n,
        .body_bytes = http_request_body_bytes(request),
    };
    http_request_on_gone(request, client_gone, proxy);
    proxy->forwarded = ch_proxy(proxy->api->clickhouse, &to, &handler, answer_end, proxy);
    free(target);
    free(route);
    if (proxy->raw.len)
        ch_upload_write(proxy->forwarded, proxy->raw.data, proxy->raw.len);
    body_decoder_free(proxy->in.decoder);
    proxy->in.decoder = NULL;
    forget_beginning(proxy);
    if (proxy->in.body_over)
        ch_upload_end(proxy->forwarded);
    else if (to.body_bytes != 0)
        read_body(proxy);
}

static void forward(struct proxy *proxy)
{
    const char *query = http_request_param(proxy->request, "query");
    const char *text = proxy->text.len || query == NULL ? buf_str(&proxy->text) : query;
    size_t len = proxy->text.len ? proxy->text.len : strlen(text);
    proxy->is_unread = len == 0;
    note_begin(proxy, text, len);
    proxy->turn = (struct session_turn){
        .go = forward_now, .arg = proxy, .effect = effect_of(proxy, text, len)};
    if (session_turn_take(proxy->call->caller, &proxy->turn))
        forward_now(proxy);
    else
        begin_waiting(proxy);
}

/* ---- staged INSERTs ---- */

/* Answers with the coordinator's error. */
static void answer_reply_error(struct proxy *proxy, const struct coord_reply *reply)
{
    const struct chxa_record *record = reply->record;
    struct error error = {0};
    if (reply->code == CHXA_E_NOT_OWNER && proxy->api->config->forward) {
        relay_answer_missed(proxy->call, proxy->xid, record);
        return;
    }
    if (reply->code == CHXA_E_NOT_OWNER && record && record->owner_url)
        error_set(&error, reply->code, "transaction %s is owned by node %s: write at %s",
                  proxy->xid, record->owner, record->owner_url);
    else if (reply->code == CHXA_E_WRITE_ID_REUSED && *proxy->token.xid)
        error_set(&error, reply->code,
                  "another INSERT had this " INSERT_TOKEN " (transaction %s); nothing of this one "
                  "was inserted: give each INSERT a token of its own",
                  proxy->xid);
    else if (reply->code == CHXA_E_WRITE_ID_REUSED && proxy->implicit)
        error_set(&error, reply->code,
                  "another INSERT had the query id %s (transaction %s); nothing of this one "
                  "was inserted: give each INSERT a query id of its own",
                  proxy->write_id, proxy->xid);
    answer_error(proxy->call, error.code ? &error : reply->error);
    error_clear(&error);
}

static void begin_implicit(struct proxy *proxy);

static void forgotten(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    (void)reply; /* on failure, retention removes the record */
    if (proxy->failure.code)
        answer_error(proxy->call, &proxy->failure);
    else
        begin_implicit(proxy);
}

static void rolled_back(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    if (reply->code || reply->pending)
        forgotten(proxy, reply); /* the transaction's timeout will end it */
    else
        coord_forget(proxy->api->coord, proxy->call->caller, proxy->xid, forgotten, proxy);
}

/* True if a failed implicit transaction must be kept. Either a retry of the INSERT may still
 * succeed with it, or somebody else wrote under this query id, and only they may roll back. */
static bool leaves_it(const struct proxy *proxy, int code)
{
    if (code == CHXA_E_WRITE_ID_REUSED)
        return true;
    return *proxy->write_id && (!chxa_error_outcome_known(code) || chxa_error_retryable(code));
}

/* Rolls back and forgets an implicit transaction, so that a later INSERT can reuse its id. */
static void remove_implicit(struct proxy *proxy)
{
    coord_finish(proxy->api->coord, proxy->call->caller, proxy->xid, TXN_ROLLBACK, NULL, NULL,
                 proxy->api->config->wait_ms_default, rolled_back, proxy);
}

/* Handles a failure before the commit decision. */
static void implicit_failed(struct proxy *proxy, const struct coord_reply *reply)
{
    if (leaves_it(proxy, reply->code)) {
        answer_reply_error(proxy, reply);
        return;
    }
    error_set(&proxy->failure, reply->code, "%s", error_message(reply->error));
    remove_implicit(proxy);
}

static void token_noted(void *arg)
{
    struct proxy *proxy = arg;
    answer_rows(proxy, false, proxy->totals.rows, proxy->totals.bytes);
}

static void answer_committed(struct proxy *proxy, const struct coord_reply *reply)
{
    proxy->totals = chxa_record_totals(reply->record);
    if (reply->record->n_writes == 0)
        proxy->totals = (struct chxa_totals){.rows = reply->record->total_rows,
                                             .bytes = reply->record->total_bytes};
    snprintf(proxy->xid, sizeof proxy->xid, "%s",
             reply->record->xid); /* of a repeat, the earlier */
    if (*proxy->token.xid && !reply->replay)
        implicit_token_note(proxy->call, reply->record, token_noted, proxy);
    else
        answer_rows(proxy, reply->replay, proxy->totals.rows, proxy->totals.bytes);
}

static void committed(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    const struct chxa_record *record = reply->record;
    if (reply->code && record && record->state == CHXA_INITIALIZED)
        implicit_failed(proxy, reply);
    else if (reply->code)
        answer_reply_error(proxy, reply);
    else if (reply->pending) /* maybe still undecided; a retry of the INSERT joins this commit */
        api_answer_error(proxy->call, CHXA_E_CLICKHOUSE_UNKNOWN,
                         "the INSERT is still being committed, and its outcome is not known yet. "
                         "If it has a query_id, send it again to find out");
    else
        answer_committed(proxy, reply);
}

static const char *setting_of(const void *arg, const char *name)
{
    const struct proxy *proxy = arg;
    return write_params_setting(&proxy->in.taken, proxy->call, name);
}

static void commit_implicit(struct proxy *proxy, const struct chxa_record *record)
{
    const struct write_params *params = &proxy->in.taken;
    const struct dedup_insert insert = {
        proxy->call->caller, &params->head,      setting_of,       proxy,
        params->settings,    params->n_settings, params->statement};
    struct hash *sent = proxy->in.sent;
    proxy->in.sent = NULL;
    once_commit(proxy->api->coord, &insert, sent, record, committed, proxy);
}

static void written(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    const struct coord_reply killed = {.code = proxy->abort.code, .error = &proxy->abort};
    if (killed.code && !reply->replay)
        reply = &killed;
    if (api_asks_operator(proxy->call, reply->code, reply->error))
        return;
    if (reply->code == 0 && !reply->replay && proxy->sql.is_bound)
        sql_turn_staged(&proxy->sql);
    if (reply->code == CHXA_E_WRITE_ID_REUSED && proxy->token.drops_any)
        answer_rows(proxy, true, 0, 0);
    else if (reply->code && proxy->implicit)
        implicit_failed(proxy, reply);
    else if (reply->code)
        answer_reply_error(proxy, reply);
    else if (proxy->implicit)
        commit_implicit(proxy, reply->record);
    else if (reply->batched) /* the row and byte counts are not known yet */
        answer_written(proxy, reply->replay, "X-Chxa-Batched", "true");
    else
        answer_rows(proxy, reply->replay, reply->write->rows, reply->write->bytes);
}

/* The xid derives from the query id. If that transaction already committed, we compare its INSERT
 * with this one and replay the answer. If it rolled back (on timeout, say), we start over. */
static void begun(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    enum chxa_state state = reply->record ? reply->record->state : CHXA_UNKNOWN;
    bool is_there = reply->code == CHXA_E_WRONG_STATE;
    if (reply->code == 0 || (is_there && (state == CHXA_COMMITTED || state == CHXA_COMMITTING))) {
        write_request_start(&proxy->in, written, proxy);
    } else if (is_there && (state == CHXA_ABORTED || state == CHXA_ABORTING) &&
               !proxy->begun_anew) {
        proxy->begun_anew = true;
        remove_implicit(proxy);
    } else {
        answer_reply_error(proxy, reply);
    }
}

static void begin_implicit(struct proxy *proxy)
{
    const struct coord_begin params = {.caller = proxy->call->caller,
                                       .meta = proxy->token.meta,
                                       .options = proxy->in.options.begin};
    coord_begin(proxy->api->coord, proxy->xid, &params, begun, proxy);
}

static void token_found(void *arg, int code, struct error *error)
{
    struct proxy *proxy = arg;
    if (code) {
        answer_failure(proxy, error);
        return;
    }
    if (*proxy->token.xid) {
        if (proxy->query_id == NULL)
            proxy->query_id = mem_strdup(*proxy->write_id ? proxy->write_id : proxy->xid);
        memcpy(proxy->xid, proxy->token.xid, sizeof proxy->xid);
        memcpy(proxy->write_id, IMPLICIT_TOKEN_WRITE, sizeof IMPLICIT_TOKEN_WRITE);
        proxy->in.params.write_id = proxy->write_id;
    }
    begin_implicit(proxy);
}

static void name_implicit(struct proxy *proxy)
{
    char *made = *proxy->write_id ? NULL : coord_op_id(proxy->api->coord);
    int bytes =
        snprintf(proxy->xid, sizeof proxy->xid, IMPLICIT_XID, made ? made : proxy->write_id);
    free(made);
    proxy->in.sent = once_hash_new(proxy->api->config);
    const char *token = write_params_setting(&proxy->in.taken, proxy->call, INSERT_TOKEN);
    if (proxy->in.params.overwrite.value && token && *token)
        api_answer_error(proxy->call, CHXA_E_SETTING_REFUSED,
                         "an overwrite takes no " INSERT_TOKEN ": give it a query_id instead");
    else if (bytes >= (int)sizeof proxy->xid)
        api_answer_error(proxy->call, CHXA_E_INVALID_REQUEST, "the query id is too long");
    else if (implicit_token_find(proxy->call, &proxy->in.taken,
                                 *proxy->write_id ? proxy->xid : NULL, &proxy->token, token_found,
                                 proxy))
        begin_implicit(proxy);
}

/* After its body, a write may be past stopping. Its transaction is not, if that is ours to end. */
static bool stop_insert(void *arg, const struct error *why)
{
    struct proxy *proxy = arg;
    if (proxy->in.write == NULL || (proxy->in.ended && !proxy->implicit && !proxy->sql.is_bound))
        return false;
    error_set(&proxy->abort, why->code, "%s", error_message(why));
    coord_write_fail(proxy->in.write, why->code, error_message(why));
    return true;
}

static int name_query(struct proxy *proxy, struct error *error)
{
    proxy->query = (struct named_query){
        .id = proxy->query_id,
        .caller = proxy->call->caller,
        .replaces = setting_of(proxy, "replace_running_query"),
        .xid = proxy->implicit ? "" : proxy->xid,
        .may_share = !proxy->implicit && !proxy->sql.is_bound && !proxy->in.taken.head.reads,
        .stop = stop_insert,
        .arg = proxy,
    };
    return named_query_start(&proxy->query, error);
}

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
    proxy->implicit =
        has_none && !options->txn_required && proxy->api->config->implicit_transactions;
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

/* Validates the INSERT before anything is begun. */
static int check_insert(struct proxy *proxy, const char *statement, struct error *error)
{
    const char *why = coord_not_ready(proxy->api->coord);
    if (proxy->needs_txn)
        return error_set(
            error, CHXA_E_INVALID_REQUEST,
            "this INSERT requires a transaction, but names none (chxa_txn); nothing was inserted");
    if (why)
        return error_set(error, CHXA_E_NOT_READY, "%s", why);
    proxy->in.is_implicit = proxy->implicit;
    int code = write_request_name(&proxy->in, proxy->xid, statement, NULL, error);
    proxy->in.params.write_id = *proxy->write_id ? proxy->write_id : NULL;
    return code;
}

/* True if an INSERT in this request must be staged or refused, never forwarded. */
static bool is_staged(const struct proxy *proxy)
{
    return *proxy->xid || proxy->implicit || proxy->needs_txn || proxy->sql.is_bound;
}

/* ---- transactions in SQL ---- */

static void start_insert(struct proxy *proxy);

static void ask_ruling(struct api_call *call)
{
    struct proxy *proxy = call->proxy;
    const struct sql_request request = {
        .statement = proxy->statement,
        .caller = call->caller,
        .named = proxy->in.options.txn,
        /* A BEGIN with a bad option was meant for chxad, too. */
        .requires_txn =
            proxy->in.options.txn_required || proxy->cause.code == CHXA_E_INVALID_REQUEST,
        .options = proxy->in.options.begin,
        .session_id = http_request_param(proxy->request, "session_id"),
        .cause = proxy->cause.code ? &proxy->cause : NULL,
        .is_stranger = proxy->is_stranger,
    };
    proxy->is_ruled = sql_turn_run(&proxy->sql, &request, ruled, proxy);
    if (proxy->is_ruled)
        forward(proxy);
    else
        begin_waiting(proxy);
}

static void served_elsewhere(struct api_call *call)
{
    write_request_close(&call->proxy->in);
    proxy_free(call->proxy);
}

/* Any node and any operator may end a prepared transaction. Returns true if it sees to that. */
static bool ends_another_way(struct proxy *proxy, const struct sql_reply *reply)
{
    enum txn_verb verb = proxy->statement.verb;
    if (verb != VERB_COMMIT_PREPARED && verb != VERB_ROLLBACK_PREPARED)
        return false;
    if (reply->error->code != CHXA_E_NOT_OWNER || !proxy->api->config->forward)
        return api_asks_operator(proxy->call, reply->error->code, reply->error);
    if (proxy->is_relayed) {
        relay_answer_missed(proxy->call, reply->xid, NULL);
        return true;
    }
    proxy->is_relayed = true;
    relay_read_or(proxy->call, reply->xid, &proxy->raw, ask_ruling, served_elsewhere);
    return true;
}

static void ruled(void *arg, const struct sql_reply *reply)
{
    struct proxy *proxy = arg;
    proxy->is_ruled = reply->action != SQL_STAGE;
    proxy->is_locked = reply->refusal == SQL_LOCKED;
    if (reply->action == SQL_PASS) {
        forward(proxy);
    } else if (reply->refusal == SQL_ACCEPTED) {
        snprintf(proxy->xid, sizeof proxy->xid, "%s", reply->xid);
        if (reply->action == SQL_STAGE)
            start_insert(proxy);
        else
            answer_rows(proxy, reply->replay, 0, 0);
    } else if (!ends_another_way(proxy, reply)) {
        answer_error(proxy->call, reply->error);
    }
}

static void session_touched(void *arg)
{
    struct proxy *proxy = arg;
    session_turn_leave(&proxy->turn);
    ask_ruling(proxy->call);
}

static void controller_known(void *arg, int code, struct error *refusal)
{
    struct proxy *proxy = arg;
    proxy->turn = (struct session_turn){.go = session_touched, .arg = proxy, .is_unsent = true};
    if (code && chxa_error_retryable(code) && proxy->statement.verb == VERB_BEGIN &&
        may_bind(proxy)) {
        proxy->is_stranger = true;
        error_move(&proxy->cause, refusal);
        ask_ruling(proxy->call);
    } else if (code) {
        api_refuse(proxy->call, refusal);
    } else if (session_turn_take(proxy->call->caller, &proxy->turn)) {
        session_touched(proxy);
    }
}

/* ClickHouse never sees such a statement, so it neither checks the login nor renews the session. */
static void control(struct proxy *proxy)
{
    begin_waiting(proxy);
    if (proxy->sql.is_bound || access_enter(proxy->call->caller, controller_known, proxy))
        controller_known(proxy, 0, NULL);
}

/* Answers with proxy->cause, and binds the session. */
static void refuse_begin(struct proxy *proxy)
{
    metrics_error(proxy->cause.code);
    session_turn_leave(&proxy->turn);
    sql_turn_leave(&proxy->sql);
    sql_turn_open(&proxy->sql, proxy->api->coord, proxy->call->caller,
                  http_request_param(proxy->request, "session_id"));
    proxy->statement = (struct txn_statement){.verb = VERB_BEGIN};
    proxy->is_ruled = proxy->sql.is_bound; /* another request has bound it meanwhile */
    if (proxy->is_ruled)
        answer_error(proxy->call, &proxy->cause);
    else
        control(proxy);
}

/* Answers with proxy->cause. */
static void refuse_statement(struct proxy *proxy, bool may_be_begin)
{
    if (may_be_begin && may_bind(proxy))
        refuse_begin(proxy);
    else
        api_answer_error(proxy->call, proxy->cause.code, "%s", error_message(&proxy->cause));
}

/* ---- classifying the statement ---- */

static void session_known(void *arg, int code, struct error *error)
{
    struct proxy *proxy = arg;
    /* A temporary table takes no transaction, and the client has asked for none. */
    if (code == 0 && proxy->implicit && proxy->in.params.overwrite.value == NULL &&
        write_params_is_temporary(&proxy->in.taken, proxy->call) &&
        http_request_param(proxy->request, "close_session") == NULL &&
        http_request_header(proxy->request, WRITE_RELAYED_SESSION) == NULL) {
        forward(proxy);
        return;
    }
    proxy->state = PROXY_WRITING;
    forget_beginning(proxy);
    if (code || write_request_take_session(&proxy->in, error) || name_query(proxy, error))
        answer_failure(proxy, error);
    else if (proxy->abort.code)
        answer_error(proxy->call, &proxy->abort);
    else if (proxy->implicit)
        name_implicit(proxy);
    else
        write_request_start(&proxy->in, written, proxy);
}

static void start_insert(struct proxy *proxy)
{
    struct error error = {0};
    int code = check_insert(proxy, proxy->insert, &error);
    mem_replace(&proxy->insert, NULL);
    if (proxy->sql.is_bound)
        session_doubt(proxy->api->sessions, proxy->call->caller,
                      http_request_param(proxy->request, "session_id"));
    if (code || write_request_read_session(&proxy->in, session_known, proxy))
        session_known(proxy, code, &error);
}

/* Stages the INSERT in text[0, len). The rows received so far start at offset `rows`. */
static void stage(struct proxy *proxy, const struct insert_head *head, size_t len, size_t rows)
{
    const char *text = buf_str(&proxy->text);
    proxy->insert = mem_strndup(text, len < head->end ? len : head->end);
    if (rows < proxy->text.len)
        buf_append(&proxy->in.rows, text + rows, proxy->text.len - rows);
    begin_waiting(proxy); /* until the coordinator wants rows */
    if (proxy->sql.is_bound)
        ask_ruling(proxy->call);
    else
        start_insert(proxy);
}

/* Stages or refuses the INSERT, or returns false if it needs more text. `whole`: the text contains
 * the entire body. */
static bool try_insert(struct proxy *proxy, bool whole)
{
    struct insert_head head = {0};
    struct error error = {0};
    const char *text = buf_str(&proxy->text);
    size_t len = proxy->text.len, in_url = proxy->body_at ? proxy->body_at - 1 : 0;
    bool done = true;
    if (in_url && insert_head_parse_with(text, in_url, write_params_find, proxy->request, &head,
                                         &error) == 0) {
        stage(proxy, &head, in_url, proxy->body_at);
        insert_head_clear(&head);
        return true;
    }
    error_clear(&error);
    int code = insert_head_parse_with(text, len, write_params_find, proxy->request, &head, &error);
    if (code == 0 && (whole || (head.source != INSERT_SELECT && head.data_begin < len)))
        stage(proxy, &head, head.data_begin,
              head.end == len ? insert_head_rows(text, len, &head) : len);
    else if (whole)
        answer_failure(proxy, &error);
    else
        done = false;
    insert_head_clear(&head);
    error_clear(&error);
    return done;
}

static void refuse_unreadable(struct proxy *proxy)
{
    const char *problem = insert_head_problem(buf_str(&proxy->text), proxy->text.len);
    api_answer_error(proxy->call, CHXA_E_INVALID_QUERY,
                     "chxad does not know this kind of statement%s%s: inside a transaction it "
                     "forwards only statements that cannot insert rows",
                     problem ? ", because it has " : "", problem ? problem : "");
}

/* True if the request may begin or end a transaction. */
static bool may_control(const struct http_request *request)
{
    const struct http_head *head = http_request_head(request);
    return strcmp(head->method, "POST") == 0 && strcmp(head->path, "/") == 0 && !has_form(request);
}

/* Sets proxy->statement. Only a bound session needs more than the verbs that control it. */
static enum txn_verb read_verb(struct proxy *proxy, const char *text, size_t len, bool whole)
{
    struct txn_statement *statement = &proxy->statement;
    txn_statement_read(text, len, whole, statement);
    if (txn_verb_controls(statement->verb) && !may_control(proxy->request)) /* it is ClickHouse's */
        *statement = (struct txn_statement){.verb = statement->problem ? VERB_OTHER : VERB_READ};
    else if (statement->verb == VERB_OTHER && proxy->sql.is_bound)
        statement->verb = txn_statement_sort(text, len, whole);
    return statement->verb;
}

/* Takes a statement that is not about the session's transaction. Returns false if it needs more
 * text. */
static bool try_unbound(struct proxy *proxy, bool whole)
{
    bool has_all = whole || (proxy->text.len < SNIFF_BYTES &&
                             (int64_t)proxy->raw.len == http_request_body_bytes(proxy->request));
    sql_turn_leave(&proxy->sql);
    if (has_all && named_query_kill(proxy->call->caller, buf_str(&proxy->text), proxy->text.len)) {
        answer(proxy, 200, NULL, 0, "");
        return true;
    }
    if (!is_staged(proxy)) {
        forward(proxy);
        return true;
    }
    switch (insert_head_kind(buf_str(&proxy->text), proxy->text.len, whole)) {
    case INSERT_KIND_OTHER:
        forward(proxy);
        return true;
    case INSERT_KIND_INSERT:
        return try_insert(proxy, whole);
    case INSERT_KIND_UNREADABLE:
        refuse_unreadable(proxy);
        return true;
    case INSERT_KIND_UNDECIDED:
        break;
    }
    return false;
}

static bool try_statement(struct proxy *proxy, bool whole)
{
    enum txn_verb verb = read_verb(proxy, buf_str(&proxy->text), proxy->text.len, whole);
    if (verb == VERB_UNDECIDED)
        return false;
    if (verb == VERB_INSERT)
        return try_insert(proxy, whole);
    if (proxy->cause.code)
        refuse_statement(proxy, verb == VERB_BEGIN);
    else if (txn_verb_controls(verb))
        control(proxy);
    else if (proxy->sql.is_bound)
        ask_ruling(proxy->call);
    else
        return try_unbound(proxy, whole);
    return true;
}

/* If no INSERT would be staged, ClickHouse may make sense of what we cannot read. */
static void stop_sniffing(struct proxy *proxy, struct error *error)
{
    const char *text = buf_str(&proxy->text);
    struct txn_statement start, all;
    txn_statement_read(text, proxy->text.len, false, &start);
    txn_statement_read(text, proxy->text.len, true, &all);
    /* A body that has used up the budget before its first word is too large for a BEGIN. */
    bool may_be_begin = txn_verb_controls(all.verb)
                            ? all.verb == VERB_BEGIN
                            : start.verb == VERB_UNDECIDED && error->code != CHXA_E_BUSY;
    proxy->may_begin = may_be_begin && may_bind(proxy);
    bool passes = !is_staged(proxy) && !proxy->cause.code && !txn_verb_controls(all.verb);
    if (proxy->cause.code == 0)
        error_set(&proxy->cause, error->code, "%s%s", error_message(error),
                  proxy->may_begin && all.verb != VERB_BEGIN ? ". This statement may be a BEGIN"
                                                             : "");
    error_clear(error);
    if (passes)
        try_unbound(proxy, false);
    else
        refuse_statement(proxy, may_be_begin);
}

/* True if a comment that we cannot read may hide a BEGIN. */
static bool hides_begin(const struct proxy *proxy, struct error *error)
{
    struct insert_lexer lexer = {.text = buf_str(&proxy->text), .len = proxy->text.len};
    if (!may_bind(proxy) || insert_lexer_next(&lexer).kind != TOKEN_ERROR ||
        !(strcasestr(lexer.text, "BEGIN") || strcasestr(lexer.text, "TRANSACTION")))
        return false;
    error_set(error, CHXA_E_INVALID_QUERY, "chxad cannot read the statement, because it has %s",
              lexer.problem);
    return true;
}

/* Returns true once the request is staged, forwarded or refused. The proxy may then be freed. */
static bool decide(struct proxy *proxy, bool whole)
{
    struct error error = {0};
    if (!whole && proxy->text.len < proxy->try_again)
        return false;
    proxy->try_again = proxy->text.len + proxy->text.len / 8 + 1; /* do not reparse at every byte */
    if (whole && hides_begin(proxy, &error)) {
        stop_sniffing(proxy, &error);
        return true;
    }
    if (try_statement(proxy, whole))
        return true;
    if (proxy->text.len < STATEMENT_BYTES_MAX)
        return false;
    error_set(&error, CHXA_E_INVALID_QUERY,
              "the first MiB of the body does not contain the whole head of the statement");
    stop_sniffing(proxy, &error);
    return true;
}

/* Decodes the bytes received so far, until the statement can be classified. */
static void sniff(struct proxy *proxy, bool whole)
{
    char piece[SNIFF_BYTES];
    struct error error = {0};
    size_t len = 0;
    int code;
    proxy->in.beside = proxy->raw.cap + proxy->text.cap;
    while ((code = write_request_decode(&proxy->in, piece, sizeof piece, &len, &error)) == 0 &&
           len) {
        buf_append(&proxy->text, piece, len);
        proxy->in.beside = proxy->raw.cap + proxy->text.cap;
        if (decide(proxy, false))
            return;
    }
    if (code) /* if only the budget was short, this may still show the verb */
        buf_append(&proxy->text, piece, len);
    else if (whole)
        code = body_decoder_end(proxy->in.decoder, false, &error);
    if (code)
        stop_sniffing(proxy, &error);
    else if (whole)
        decide(proxy, true);
}

/* The first piece of a plain body mostly decides, so a proxied request needs no budget for it. */
static bool passes_at_once(struct proxy *proxy, const char *data, size_t len)
{
    if (is_staged(proxy) || proxy->cause.code || !proxy->in.clear || proxy->text.len ||
        read_verb(proxy, data, len, false) != VERB_OTHER)
        return false;
    buf_append(&proxy->text, data, len < SNIFF_BYTES ? len : SNIFF_BYTES);
    return try_unbound(proxy, false);
}

static void sniff_more(struct proxy *proxy, const char *data, size_t len)
{
    struct error error = {0};
    buf_append(&proxy->raw, data, len);
    if (proxy->raw.len > RAW_BYTES_MAX) {
        error_set(&error, CHXA_E_INVALID_QUERY,
                  "the first 4 MiB of the body do not contain a statement");
        stop_sniffing(proxy, &error);
    } else if (!passes_at_once(proxy, data, len)) {
        body_decoder_put(proxy->in.decoder, data, len);
        sniff(proxy, false);
    }
}

/* ---- the body ---- */

static void body_data(struct http_request *request, void *arg, const char *data, size_t len)
{
    struct proxy *proxy = arg;
    switch (proxy->state) {
    case PROXY_SNIFFING:
        sniff_more(proxy, data, len);
        break;
    case PROXY_WAITING: /* the body is paused */
        break;
    case PROXY_WRITING:
        write_request_body.on_data(request, &proxy->in, data, len);
        break;
    case PROXY_FORWARDING:
        if (proxy->is_unread)
            note_statement(proxy, data, len);
        if (!ch_upload_write(proxy->forwarded, data, len))
            http_request_pause(request);
        break;
    }
}

static void body_end(struct http_request *request, void *arg)
{
    struct proxy *proxy = arg;
    proxy->in.body_over = true;
    switch (proxy->state) {
    case PROXY_SNIFFING:
        sniff(proxy, true);
        break;
    case PROXY_WAITING:
        break;
    case PROXY_WRITING:
        write_request_body.on_end(request, &proxy->in);
        break;
    case PROXY_FORWARDING:
        ch_upload_end(proxy->forwarded);
        break;
    }
}

static void body_abort(struct http_request *request, void *arg, int code)
{
    struct proxy *proxy = arg;
    struct error error = {0};
    switch (proxy->state) {
    case PROXY_SNIFFING:
        write_request_abort_error(proxy->api->config, code, &error);
        answer_failure(proxy, &error);
        break;
    case PROXY_WAITING:
        write_request_abort_error(proxy->api->config, code, &proxy->abort);
        break;
    case PROXY_WRITING:
        write_request_body.on_abort(request, &proxy->in, code);
        break;
    case PROXY_FORWARDING:
        ch_request_cancel(proxy->forwarded);
        break;
    }
}

static void read_body(struct proxy *proxy)
{
    static const struct http_body_handler handler = {body_data, body_end, body_abort};
    if (proxy->in.reading) {
        http_request_resume(proxy->request);
        return;
    }
    proxy->in.reading = true;
    bool may_write = proxy->state != PROXY_FORWARDING && is_staged(proxy);
    uint64_t bytes_max = may_write ? proxy->api->config->body_bytes_max : 0;
    http_request_read(proxy->request, &handler, bytes_max, proxy);
}

/* ---- entry point ---- */

/* We only parse POST and PUT, and no forms, whose statement is in one of the parts. The rest is
 * forwarded read-only. ClickHouse enforces that by itself for a GET. */
static void forward_unread(struct proxy *proxy, const char *query)
{
    proxy->reads_only = true;
    if (!proxy->sql.is_bound) {
        sql_turn_leave(&proxy->sql);
        forward(proxy);
        return;
    }
    enum txn_verb verb = read_verb(proxy, query, strlen(query), true);
    if (verb == VERB_INSERT)
        api_answer_error(proxy->call, CHXA_E_METHOD_NOT_ALLOWED,
                         "inside a transaction, send an INSERT and its rows as a plain POST");
    else
        ask_ruling(proxy->call);
}

static void serve_here(struct api_call *call)
{
    struct proxy *proxy = call->proxy;
    struct http_request *request = proxy->request;
    const struct http_head *head = http_request_head(request);
    const char *query = http_request_param(request, "query");
    struct error error = {0};
    if (!is_staged(proxy) && !may_control(request)) {
        try_unbound(proxy, false);
        return;
    }
    /* Another path may be a ClickHouse handler with a predefined statement. */
    if ((*proxy->xid || proxy->sql.is_bound) && !reads(request) && strcmp(head->path, "/") != 0) {
        api_answer_error(proxy->call, CHXA_E_INVALID_REQUEST,
                         "inside a transaction, send statements to the path /");
        return;
    }
    bool posts = strcmp(head->method, "POST") == 0 || strcmp(head->method, "PUT") == 0;
    if (!posts || has_form(request)) {
        forward_unread(proxy, query ? query : "");
        return;
    }
    if (query && *query) {
        buf_printf(&proxy->text, "%s\n", query);
        proxy->body_at = proxy->text.len;
    }
    if (write_request_open(&proxy->in, proxy->call, &error)) {
        stop_sniffing(proxy, &error);
        return;
    }
    if (http_request_body_bytes(request) == 0) {
        proxy->in.body_over = true;
        decide(proxy, true);
    } else if (proxy->body_at == 0 || !decide(proxy, false)) {
        read_body(proxy);
    }
}

/* Takes the error of a request whose statement is still unread. False: that cannot be a BEGIN. */
static bool refuses_later(struct proxy *proxy, struct error *error)
{
    if (!may_bind(proxy) || !may_control(proxy->request))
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
    api_hold_session(proxy->call, proxy->sql.is_bound);
    if (*proxy->xid && !proxy->sql.is_bound) {
        relay_or(proxy->call, proxy->xid, serve_here, served_elsewhere);
    } else if (proxy->implicit && *proxy->write_id) { /* an earlier try may have begun it */
        char *xid = mem_printf(IMPLICIT_XID, proxy->write_id);
        relay_or(proxy->call, xid, serve_here, served_elsewhere);
        free(xid);
    } else {
        serve_here(proxy->call);
    }
}

static void check_request(struct proxy *proxy)
{
    struct access_caller *caller = proxy->call->caller; /* NULL: the request needs no login */
    const struct http_head *head = http_request_head(proxy->request);
    struct error error = {0};
    if (head->n_headers >= HEADERS_MAX) { /* forwarding could drop the header that names the user */
        api_answer_code(proxy->call, CHXA_E_HEADERS_TOO_LARGE);
        return;
    }
    int code = read_names(proxy, &error);
    bool staged = is_staged(proxy);
    if (code || check_names(&param_names, head->params, head->n_params, staged, &error) ||
        check_names(&header_names, head->headers, head->n_headers, staged, &error)) {
        if (!refuses_later(proxy, &error))
            answer_failure(proxy, &error);
        return;
    }
    if (caller == NULL || proxy->sql.is_bound ||
        (staged ? access_enter(caller, let_in, proxy) : access_proxy(caller, let_in, proxy)))
        let_in(proxy, 0, NULL);
}

/* From here on, any error ends the session's transaction. A wrong password must not do that. */
static void owner_known(void *arg, int code, struct error *refusal)
{
    struct proxy *proxy = arg;
    if (code) {
        proxy->is_ruled = !chxa_error_retryable(code);
        api_refuse(proxy->call, refusal);
        return;
    }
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
    else if (access_enter(caller, owner_known, proxy))
        owner_known(proxy, 0, NULL);
}

void api_clickhouse(struct api_call *call)
{
    if (call->proxy) { /* second call: an operator acts on another user's transaction */
        if (txn_verb_controls(call->proxy->statement.verb))
            ask_ruling(call);
        else
            write_request_start(&call->proxy->in, written, call->proxy);
        return;
    }
    struct proxy *proxy = mem_alloc(sizeof *proxy);
    struct error error = {0};
    call->proxy = proxy;
    call->fail = answer_error;
    proxy->call = call;
    proxy->api = call->api;
    proxy->request = call->request;
    bool open = call->route->access == OPEN && is_ping(call->request);
    if (!open &&
        caller_read(call->request, call->api->config, call->api->access, &call->caller, &error)) {
        api_refuse(call, &error);
        error_clear(&error);
        return;
    }
    if (http_request_param(call->request, "session_id") == NULL ||
        sql_sessions_load(call->api->coord, find_session, proxy))
        find_session(proxy);
}
