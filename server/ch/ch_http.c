/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests to ClickHouse: libcurl's multi interface driven by libuv. See ch_http.h.
 *
 * A request's life:
 *
 *   QUEUED ──start_queued──> RUNNING ──multi_collect──> FINISHED ──request_deliver──> DELIVERED
 *      └───────────────request_detach (cancel, time-out, refusal)────^
 *
 * Invariants:
 *  - QUEUED requests are in their kind's queue, RUNNING ones in client->running and in the multi
 *    handle; the others in no list.
 *  - User callbacks are called from the loop, never from inside a curl callback, so they may start,
 *    cancel and close anything. Only a proxied answer is delivered from inside curl, as it arrives.
 *  - A request is freed in the close callback of its timer, after its done callback.
 *  - Nothing is sent twice: curl tries another connection when a kept-alive one turns out dead, and
 *    curl_before_request refuses that once any byte of the request was sent. (curl checks an idle
 *    connection before using it, so this happens only if the server closes it at that moment.)
 *  - Uploads never use the last quarter of the connections, so that the statements that finish a
 *    transaction do not wait behind the bodies of slow clients.
 *  - A queued upload buffers no rows, unless the caller ignores ch_upload_takes. It reserves memory
 *    from the budget when it starts.
 *  - A free connection goes to the query or upload that has waited longest, so neither kind starves.
 *  - A proxied request never waits in a queue: it runs, or is refused. Nor does a download, because
 *    the upload that it feeds may hold the last connection.
 */
#include "ch/ch_http.h"

#include "base/clock.h"
#include "base/fault.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "ch/ch_codes.h"
#include "ch/ch_response.h"
#include "proto/socket.h"
#include "proto/system_cas.h"
#include "proto/text.h"
#include "sql/sql.h"

#include <assert.h>
#include <curl/curl.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

/* ClickHouse keeps so much of a result in memory until the query ends, and the rest in a file. */
#define RESULT_BUFFER_BYTES         16777216u
#define UPLOAD_BUFFER_BYTES_DEFAULT ((size_t)256 * 1024)
#define UPLOAD_BUFFER_BYTES_MIN     ((size_t)16 * 1024)
/* The most that one ch_upload_write call receives. */
#define UPLOAD_READ_BYTES ((size_t)256 * 1024)
/* The size of curl's upload buffer; curl allows 16 KiB to 2 MiB. */
#define CURL_BUFFER_BYTES_MIN 16384l
#define CURL_BUFFER_BYTES_MAX 131072l
/* Do not reuse a connection that was idle for longer. ClickHouse 18.16 closes it after 3 s, and a
 * request that races with the close has an unknown outcome. curl counts whole seconds. */
#define CONNECTION_IDLE_S_MAX 1l
/* A name may get a new address while something still answers at the old one. So no request starts
 * on an older connection, and no connection with an older answer of DNS. */
#define CONNECTION_AGE_S_MAX 3l
#define ADDRESS_AGE_S_MAX    1l
/* A longer statement goes at the head of an upload's body. */
#define URL_SQL_BYTES_MAX ((size_t)4 * 1024)
/* How long to wait for the rest of an answer that began before the upload ended. */
#define EARLY_ANSWER_MS_MAX 2000u
/* Limit for an answer read directly from the socket after a send failed. */
#define LATE_ANSWER_BYTES_MAX ((size_t)64 * 1024)
/* Limit for an answer's headers. */
#define HEAD_BYTES_MAX ((size_t)1024 * 1024)
/* Further headers of a proxied answer are dropped. */
#define PROXY_HEADERS_MAX 256u
/* Of its progress headers only the last ones are kept, because the exception's code follows them. */
#define PROXY_PROGRESS_MAX 32u
/* Memory reserved for a proxied answer in transit. */
#define PROXY_ANSWER_BYTES ((size_t)64 * 1024)

enum request_state { REQUEST_QUEUED, REQUEST_RUNNING, REQUEST_FINISHED, REQUEST_DELIVERED };
enum request_kind { REQUEST_QUERY, REQUEST_UPLOAD, REQUEST_DOWNLOAD, REQUEST_PROXY, REQUEST_KINDS };

TAILQ_HEAD(request_list, ch_request);

struct ch_request {
    TAILQ_ENTRY(ch_request) link;
    TAILQ_ENTRY(ch_request) due_link;
    struct ch_client *client;
    enum request_kind kind;
    enum request_state state;
    uv_timer_t timer; /* the deadline; in FINISHED: the delivery */
    uint64_t timeout_ms;
    ch_answer_cb *done;
    void *arg;
    const char *verb; /* for the metrics; NULL: not counted */
    uint64_t started_us;
    bool is_call; /* see ch_call */
    bool is_health_check;
    bool is_patient;
    bool limits_retries;
    struct ch_shape shape;

    CURL *easy;
    struct curl_slist *own_headers; /* for a proxied request or another account; owned */
    char *sql;                      /* body of a query */
    curl_socket_t socket;           /* last one curl used for it */
    char reason[CURL_ERROR_SIZE];
    bool is_closed;

    /* the body that the user streams */
    bool ended;      /* the user has written all of it */
    bool paused;     /* curl_read ran out of data */
    bool blocked;    /* the user waits for on_drain */
    bool deaf;       /* answered or closed: curl stopped reading, but waits for more body */
    bool early;      /* answered before the body ended: further writes are dropped */
    bool due;        /* in client->due */
    size_t held;     /* bytes charged to the memory budget while it runs */
    bool told_short; /* its wait for memory was counted in the metrics */
    void (*on_drain)(void *arg);
    struct buf body; /* curl has consumed the bytes before body_at */
    size_t body_at;

    /* a proxied answer, or a download */
    const struct ch_proxy_handler *proxy;
    ch_data_cb *on_data;
    struct buf came; /* downloaded, and not yet given to on_data */
    uint64_t told_bytes;
    bool held_up;       /* the user asked to pause */
    bool answer_paused; /* curl is paused, too */

    struct ch_response response;
    size_t head_bytes;
    struct buf late; /* answer found in the socket after sending failed */
    bool body_too_long;
    enum fault_end end;
    uint64_t slow_ms;
    int code;
    struct error error;
};

/* A socket that curl wants watched. */
struct watch {
    struct ch_client *client;
    uv_poll_t poll;
    curl_socket_t socket;
    int events;
    bool closed;
};

struct ch_client {
    uv_loop_t *loop;
    CURLM *multi;          /* NULL after cleanup */
    uv_timer_t curl_timer; /* curl's own */
    uv_timer_t kick;       /* runs client_progress on the next turn */
    size_t n_handles;      /* open libuv handles: both timers and the watches */
    char *url;             /* scheme://host:port/? and the parameters that are always sent */
    struct buf overrides;  /* more parameters, see ch_client_override */
    bool limits_retries;   /* see ch_client_limit_retries */
    bool hushes;           /* see ch_client_hush */
    size_t shared_bytes;   /* the start of them that uploads get */
    struct curl_slist *query_headers, *upload_headers;
    char *ca_file, *certificate_file, *key_file; /* or NULL */
    char *user;
    struct ch_client_config config;

    struct request_list queued[REQUEST_KINDS], running, due;
    size_t n_running[REQUEST_KINDS], n_queued;
    size_t n_requests; /* not freed yet */
    uint64_t n_answers;
    uint64_t queue_moved_ms; /* when the last query left the queue (monotonic) */
    char *given_up;          /* see ch_client_give_up */
    bool closing;
    void (*on_closed)(void *arg);
    void *on_closed_arg;
};

static void request_start(struct ch_request *request);
static void start_queued(struct ch_client *client);
static int classify(struct ch_request *request, CURLcode result);
static void client_try_free(struct ch_client *client);
static void client_progress(struct ch_client *client);

/* ---- the end of a request ---- */

static void request_free(uv_handle_t *handle)
{
    struct ch_request *request = handle->data;
    struct ch_client *client = request->client;

    curl_easy_cleanup(request->easy);
    curl_slist_free_all(request->own_headers);
    free(request->sql);
    buf_clear(&request->body);
    ch_response_clear(&request->response);
    buf_clear(&request->late);
    buf_clear(&request->came);
    error_clear(&request->error);
    free(request);
    client->n_requests--;
    client_try_free(client);
}

static void on_delivery_timer(uv_timer_t *timer);

static void request_deliver(struct ch_request *request)
{
    assert(request->state == REQUEST_FINISHED);
    const struct ch_response *response = &request->response;
    const char *text;
    int ch_code = 0;
    if (request->end == FAULT_SLOW) {
        request->end = FAULT_NONE;
        uv_timer_start(&request->timer, on_delivery_timer, request->slow_ms, 0);
        return;
    }
    if (fault_loses(request->end))
        request->code = error_set(&request->error, CHXA_E_CLICKHOUSE_UNKNOWN, "%s", FAULT_TEXT);
    if (request->code)
        ch_response_exception(response, &ch_code, &text);
    if (request->verb &&
        (request->code == 0 || request->code == CHXA_E_CLICKHOUSE_REJECTED || ch_code))
        request->client->n_answers++;
    json_t *rows = NULL;
    if (request->code == 0 && request->shape.columns)
        request->code = ch_rows_read(request->shape, buf_str(&response->body), response->body.len,
                                     &rows, &request->error);
    struct ch_answer answer = {
        .code = request->code,
        .http_status = response->status,
        .ch_code = ch_code,
        .body = buf_str(&response->body),
        .body_bytes = response->body.len,
        .rows = rows,
        .summary = response->summary ? response->summary : "",
        .reason = request->reason,
        .is_closed = request->is_closed,
        .error = &request->error,
    };
    uv_timer_stop(&request->timer);
    request->state = REQUEST_DELIVERED;
    if (request->verb)
        metrics_clickhouse(request->verb, request->code,
                           clock_monotonic_us() - request->started_us);
    request->done(request->arg, &answer);
    json_decref(rows);
    uv_close((uv_handle_t *)&request->timer, request_free);
}

/* Removes the request from its list and from curl. The caller has set its code and error. */
static void request_detach(struct ch_request *request)
{
    struct ch_client *client = request->client;

    if (request->state == REQUEST_QUEUED) {
        TAILQ_REMOVE(&client->queued[request->kind], request, link);
        client->n_queued--;
    } else {
        assert(request->state == REQUEST_RUNNING);
        TAILQ_REMOVE(&client->running, request, link);
        client->n_running[request->kind]--;
        curl_multi_remove_handle(client->multi, request->easy);
        buf_clear(&request->body);
        budget_give(client->config.budget, request->held);
        request->held = 0;
    }
    if (request->due) {
        TAILQ_REMOVE(&client->due, request, due_link);
        request->due = false;
    }
    request->state = REQUEST_FINISHED;
    uv_timer_stop(&request->timer);
}

static void on_delivery_timer(uv_timer_t *timer)
{
    request_deliver(timer->data);
}

/* Ends a request from inside an API call. The callback comes on a later turn. */
static void request_finish_later(struct ch_request *request)
{
    request_detach(request);
    uv_timer_start(&request->timer, on_delivery_timer, 0, 0);
    start_queued(request->client);
}

/* True if any byte was sent. The headers go first, so we check only those. */
static bool was_sent(const struct ch_request *request)
{
    long head_bytes = 0;
    curl_easy_getinfo(request->easy, CURLINFO_REQUEST_SIZE, &head_bytes);
    return head_bytes > 0;
}

static void on_request_timeout(uv_timer_t *timer)
{
    struct ch_request *request = timer->data;
    unsigned long long ms = request->timeout_ms;
    uint64_t stood_ms = clock_monotonic_ms() - request->client->queue_moved_ms;

    if (request->state == REQUEST_QUEUED && request->is_patient && stood_ms < ms) {
        uv_timer_start(timer, on_request_timeout, ms - stood_ms, 0);
        return;
    }
    if (request->state == REQUEST_QUEUED)
        request->code = error_set(&request->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                                  "waited %llu ms for other requests to ClickHouse to end "
                                  "(clickhouse_connections_max, body_memory_bytes_max): try again",
                                  ms);
    else if (request->response.head_done)
        request->code = classify(request, CURLE_OPERATION_TIMEDOUT);
    else if (was_sent(request))
        request->code = error_set(&request->error, CHXA_E_CLICKHOUSE_UNKNOWN,
                                  "no answer from ClickHouse within %llu ms", ms);
    else
        request->code = error_set(&request->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                                  "no connection to ClickHouse within %llu ms", ms);
    request_detach(request);
    start_queued(request->client);
    request_deliver(request);
}

static void give_time(struct ch_request *request)
{
    if (request->timeout_ms)
        uv_timer_start(&request->timer, on_request_timeout, request->timeout_ms, 0);
}

/* Sets the error for a request that ended without a complete response. */
static int classify_failure(struct ch_request *request, CURLcode result)
{
    struct error *error = &request->error;
    const char *reason = *request->reason ? request->reason : curl_easy_strerror(result);

    long number = 0;
    curl_easy_getinfo(request->easy, CURLINFO_OS_ERRNO, &number);
    request->is_closed = result == CURLE_COULDNT_CONNECT && number == ECONNREFUSED;

    if (!was_sent(request)) {
        bool untrusted =
            result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT_BADFILE;
        return error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "cannot reach ClickHouse: %s%s",
                         reason,
                         untrusted ? "; check clickhouse_ca, and the name in clickhouse" : "");
    }
    if (request->body_too_long)
        return error_set(error, CHXA_E_CLICKHOUSE_UNKNOWN,
                         "ClickHouse's answer is longer than %zu bytes",
                         request->response.body.bytes_max);
    if (result == CURLE_ABORTED_BY_CALLBACK)
        return error_set(error, CHXA_E_CLICKHOUSE_UNKNOWN,
                         "ClickHouse closed the connection before it answered");
    if (request->response.head_done)
        return error_set(error, CHXA_E_CLICKHOUSE_UNKNOWN,
                         "ClickHouse's answer (HTTP %d) was cut short: %s",
                         request->response.status, reason);
    return error_set(error, CHXA_E_CLICKHOUSE_UNKNOWN, "ClickHouse's answer was lost: %s", reason);
}

bool ch_refuses_login(int ch_code)
{
    return ch_code_is(ch_code, CH_KIND_LOGIN);
}

/* The same number also stands for ZooKeeper's answers, such as a missing right. */
static bool is_cut_from_keeper(int ch_code, const char *text)
{
    return ch_code == CH_KEEPER_EXCEPTION &&
           (strstr(text, "Connection loss") || strstr(text, "Session expired") ||
            strstr(text, "Operation timeout") || strstr(text, "connecting to ZooKeeper"));
}

/* If the answer is to be JSON, ClickHouse puts its exception into an empty result. */
static int fail_with_exception(struct ch_request *request, int ch_code, const char *text)
{
    json_t *result = request->shape.is_json ? json_loads(text, 0, NULL) : NULL;
    const char *inner = json_string_value(json_object_get(result, "exception"));
    text = inner ? inner : text;
    int code = request->limits_retries && is_cut_from_keeper(ch_code, text)
                   ? CHXA_E_CLICKHOUSE_UNAVAILABLE
                   : CHXA_E_CLICKHOUSE_REJECTED;
    error_set(&request->error, code, "%.*s", (int)ch_response_trimmed(text), text);
    json_decref(result);
    return code;
}

static int classify(struct ch_request *request, CURLcode result)
{
    struct ch_response *response = &request->response;
    struct error *error = &request->error;
    int number = 0;
    const char *text = "";

    int status = response->head_done ? response->status : 0;
    if (request->is_call) /* an error may come before the body has ended */
        return status >= 300 || (status && result == CURLE_OK)
                   ? 0
                   : classify_failure(request, result ? result : CURLE_GOT_NOTHING);
    if (status && ch_response_exception(response, &number, &text)) {
        if (ch_response_trimmed(text) == 0)
            return error_set(error, CHXA_E_CLICKHOUSE_REJECTED,
                             "ClickHouse answered with exception %d and no text", number);
        if (request->own_headers == NULL && ch_refuses_login(number)) /* nothing was done */
            return error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                             "ClickHouse refuses chxad's own account: check clickhouse_user and "
                             "clickhouse_password_file. %.*s",
                             (int)ch_response_trimmed(text), text);
        return fail_with_exception(request, number, text);
    }
    text = buf_str(&response->body);
    if (status >= 300 && status < 500)
        return error_set(error, CHXA_E_CLICKHOUSE_REJECTED, "ClickHouse answered HTTP %d: %.*s",
                         status, (int)ch_response_trimmed(text), text);
    if (status >= 500)
        return error_set(error, CHXA_E_CLICKHOUSE_UNKNOWN, "ClickHouse answered HTTP %d: %.*s",
                         status, (int)ch_response_trimmed(text), text);
    if (result != CURLE_OK || !response->head_done)
        return classify_failure(request, result ? result : CURLE_GOT_NOTHING);
    if (status != 200)
        return error_set(error, CHXA_E_CLICKHOUSE_UNKNOWN, "ClickHouse answered HTTP %d", status);
    if (!response->chunked && !response->has_length)
        return error_set(error, CHXA_E_CLICKHOUSE_UNKNOWN,
                         "ClickHouse's answer has no length: it may have been cut short");
    if (request->kind == REQUEST_QUERY && ch_response_lost_rows(response, request->sql))
        return error_set(error, CHXA_E_CLICKHOUSE_UNKNOWN,
                         "ClickHouse sent none of its answer's rows: check that the disk of its "
                         "tmp_path is not full");
    return 0;
}

static size_t body_left(const struct ch_request *request)
{
    return request->body.len - request->body_at;
}

static bool request_writable(const struct ch_request *request)
{
    return request->early || body_left(request) < request->client->config.upload_buffer_bytes / 2;
}

/* Forwards an answer that was recovered from the socket. Returns false instead if it is a success
 * that may be truncated. */
static bool proxy_tell_late(struct ch_request *request)
{
    const struct ch_response *response = &request->response;
    int exception = 0;
    const char *text;
    char number[16];
    bool failed = ch_response_exception(response, &exception, &text) || response->status >= 300;
    if (!failed && !(response->has_length && response->body.len == response->length))
        return false;
    snprintf(number, sizeof number, "%d", exception);
    struct ch_param headers[2];
    size_t n = 0;
    if (exception)
        headers[n++] = (struct ch_param){"X-ClickHouse-Exception-Code", number};
    if (response->encoding)
        headers[n++] = (struct ch_param){"Content-Encoding", response->encoding};
    request->proxy->on_head(request->arg, response->status, headers, n,
                            (int64_t)response->body.len);
    request->proxy->on_data(request->arg, response->body.data, response->body.len);
    return true;
}

/* An answer may be complete even if ClickHouse closed before it read the whole body. */
static int proxy_classify(struct ch_request *request, CURLcode result)
{
    const struct ch_response *response = &request->response;
    bool whole = response->has_length && request->told_bytes == response->length;
    if (response->head_done && (result == CURLE_OK || whole))
        return 0;
    return classify_failure(request, result ? result : CURLE_GOT_NOTHING);
}

static void download_tell(struct ch_request *request)
{
    if (request->came.len == 0)
        return;
    request->held_up = !request->on_data(request->arg, request->came.data, request->came.len);
    buf_consume(&request->came, request->came.len);
}

static void request_end(struct ch_request *request, CURLcode result)
{
    struct ch_response *response = &request->response;
    bool late = result != CURLE_OK && !response->head_done && request->late.len &&
                ch_response_raw(response, request->late.data, request->late.len);
    if (!request->proxy)
        request->code = classify(request, result);
    else if (!late || !proxy_tell_late(request))
        request->code = proxy_classify(request, result);
    request_detach(request);
    start_queued(request->client);
    if (request->code == 0)
        download_tell(request);
    request_deliver(request);
}

/* Runs the work deferred from curl's callbacks. */
static void request_serve(struct ch_request *request)
{
    if (request->kind == REQUEST_DOWNLOAD) {
        if (!request->held_up)
            download_tell(request);
        if (!request->held_up)
            ch_proxy_resume(request);
        return;
    }
    if (request->deaf) {
        /* curl would not check the connection again until the user sent more data. Only then would
         * it report whether a chunked proxied answer is complete. So we assume that an error text
         * is complete, and that a result is not. */
        const struct ch_response *response = &request->response;
        bool whole = request->proxy && response->head_done && !response->has_length &&
                     (!response->chunked || response->status >= 300);
        request_end(request, whole ? CURLE_OK : CURLE_PARTIAL_FILE);
        return;
    }
    if (request->blocked && request_writable(request)) {
        request->blocked = false;
        if (!request->ended && !request->early)
            uv_timer_stop(&request->timer);
        if (request->on_drain && !request->ended)
            request->on_drain(request->arg);
    }
}

/* Ends the requests that curl has finished, then runs the deferred callbacks. */
static void multi_collect(struct ch_client *client)
{
    if (client->multi == NULL)
        return;
    CURLMsg *message;
    int left;
    while ((message = curl_multi_info_read(client->multi, &left)) != NULL) {
        if (message->msg != CURLMSG_DONE)
            continue;
        CURLcode result = message->data.result;
        struct ch_request *request = NULL;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, (char **)&request);
        request_end(request, result);
    }
    struct ch_request *request;
    while ((request = TAILQ_FIRST(&client->due))) {
        TAILQ_REMOVE(&client->due, request, due_link);
        request->due = false;
        request_serve(request);
    }
}

/* ---- curl's callbacks ---- */

static void request_make_due(struct ch_request *request)
{
    if (!request->due) {
        TAILQ_INSERT_TAIL(&request->client->due, request, due_link);
        request->due = true;
    }
}

/* False for hop-by-hop headers (RFC 9110 section 7.6.1, plus those listed in Connection), and for
 * headers that curl or our own answer sets. Connection cannot remove the identity headers:
 * ClickHouse must see the caller that chxad authenticated. */
static bool is_proxied(const struct ch_param *headers, size_t n_headers, const char *name)
{
    static const char hop[] =
        "Connection Keep-Alive Proxy-Authenticate Proxy-Authorization Proxy-Connection TE Trailer "
        "Transfer-Encoding Upgrade Content-Length Host Expect";
    static const char who[] = "Authorization X-ClickHouse-User X-ClickHouse-Key X-Forwarded-For";
    bool stays = chxa_has_word(hop, name, strncasecmp),
         goes = chxa_has_word(who, name, strncasecmp);
    for (size_t i = 0; i < n_headers && !stays && !goes; i++)
        stays = strcasecmp(headers[i].name, "Connection") == 0 &&
                chxa_has_word(headers[i].value, name, strncasecmp);
    return !stays;
}

static void proxy_tell_head(struct ch_request *request)
{
    const struct ch_response *response = &request->response;
    struct ch_param headers[PROXY_HEADERS_MAX], kept[PROXY_HEADERS_MAX];
    struct curl_header *header = NULL;
    size_t n = 0, n_kept = 0;
    while (n < PROXY_HEADERS_MAX &&
           (header = curl_easy_nextheader(request->easy, CURLH_HEADER, -1, header)))
        if (header->amount - header->index <= PROXY_PROGRESS_MAX ||
            strcasecmp(header->name, "X-ClickHouse-Progress") != 0)
            headers[n++] = (struct ch_param){header->name, header->value};
    for (size_t i = 0; i < n; i++)
        if (is_proxied(headers, n, headers[i].name))
            kept[n_kept++] = headers[i];
    request->proxy->on_head(request->arg, response->status, kept, n_kept,
                            response->has_length ? (int64_t)response->length : -1);
}

static size_t curl_header(char *line, size_t size, size_t count, void *arg)
{
    struct ch_request *request = arg;
    const struct ch_response *response = &request->response;
    bool trailer = response->head_done;

    request->head_bytes += size * count;
    if (request->head_bytes > HEAD_BYTES_MAX)
        return 0;
    ch_response_line(&request->response, line, size * count);
    if (request->proxy && response->head_done && !trailer)
        proxy_tell_head(request);
    if (request->kind == REQUEST_UPLOAD && !request->early && response->head_done &&
        (response->status >= 300 || response->header_exception)) {
        request->early = true;
        uv_timer_start(&request->timer, on_request_timeout, EARLY_ANSWER_MS_MAX, 0);
        request_make_due(request);
    }
    return size * count;
}

static size_t proxy_tell_data(struct ch_request *request, const char *data, size_t len)
{
    if (!request->response.head_done)
        return 0; /* another protocol's data, after an unsolicited 101 */
    if (request->held_up) {
        request->answer_paused = true;
        return CURL_WRITEFUNC_PAUSE;
    }
    request->told_bytes += len;
    request->held_up = !request->proxy->on_data(request->arg, data, len);
    return len;
}

static size_t download_keep(struct ch_request *request, const char *data, size_t len)
{
    if (request->came.len && request->came.len + len > UPLOAD_READ_BYTES) {
        request->answer_paused = true;
        return CURL_WRITEFUNC_PAUSE;
    }
    buf_append(&request->came, data, len);
    request_make_due(request);
    return len;
}

static size_t curl_body(char *data, size_t size, size_t count, void *arg)
{
    struct ch_request *request = arg;
    size_t len = size * count;
    if (request->proxy)
        return proxy_tell_data(request, data, len);
    if (request->on_data && request->response.status == 200 && !request->response.header_exception)
        return download_keep(request, data, len);
    ch_response_body(&request->response, data, len);
    /* A truncated error text is still useful; a truncated result is not. */
    if (request->response.body_cut && request->response.status < 300) {
        request->body_too_long = true;
        return 0;
    }
    return len;
}

static size_t curl_read(char *to, size_t size, size_t count, void *arg)
{
    struct ch_request *request = arg;

    /* Stop sending after an answer: more data would cause a reset that hides the rest of it. */
    size_t left = request->early ? 0 : body_left(request), room = size * count;
    size_t len = left < room ? left : room;
    if (len)
        memcpy(to, request->body.data + request->body_at, len);
    request->body_at += len;
    if (len && request->blocked && !request->ended)
        give_time(request); /* restart the timeout: the server is still reading */
    if (request->blocked && request_writable(request))
        request_make_due(request);
    if (len == 0 && (request->early || !request->ended)) {
        request->paused = true;
        return CURL_READFUNC_PAUSE;
    }
    return len;
}

static int curl_before_request(void *arg, char *ip, char *local_ip, int port, int local_port)
{
    (void)ip, (void)local_ip, (void)port, (void)local_port;
    struct ch_request *request = arg;
    return was_sent(request) ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

/* ClickHouse may send an error in the middle of an upload and close. If a send then fails, curl
 * gives up without reading the answer, so we read it from the socket. With https the answer is
 * encrypted, and therefore lost. */
static int curl_close_socket(void *arg, curl_socket_t socket)
{
    struct ch_client *client = arg;
    struct ch_request *request;

    TAILQ_FOREACH (request, &client->running, link) {
        if (request->socket == socket && request->response.status == 0 && was_sent(request))
            break;
    }
    if (strncmp(client->url, "https:", 6) == 0)
        request = NULL;
    char chunk[4096];
    while (request && request->late.len < LATE_ANSWER_BYTES_MAX) {
        ssize_t got = recv(socket, chunk, sizeof chunk, MSG_DONTWAIT);
        if (got <= 0)
            break;
        buf_append(&request->late, chunk, (size_t)got);
    }
    return close(socket);
}

/* ---- curl on the loop ---- */

/* Called for each closed libuv handle. Frees the client after the last one. */
static void handle_gone(struct ch_client *client)
{
    if (--client->n_handles > 0)
        return;
    void (*on_closed)(void *arg) = client->on_closed;
    void *on_closed_arg = client->on_closed_arg;
    curl_slist_free_all(client->query_headers);
    curl_slist_free_all(client->upload_headers);
    free(client->ca_file);
    free(client->certificate_file);
    free(client->key_file);
    free(client->url);
    free(client->given_up);
    buf_clear(&client->overrides);
    free(client->user);
    free(client);
    curl_global_cleanup();
    if (on_closed)
        on_closed(on_closed_arg);
}

static void timer_closed(uv_handle_t *handle)
{
    handle_gone(handle->data);
}

static void watch_closed(uv_handle_t *handle)
{
    struct watch *watch = handle->data;
    struct ch_client *client = watch->client;
    free(watch);
    handle_gone(client);
}

static void on_socket_ready(uv_poll_t *poll, int status, int events);

static void watch_start(struct watch *watch)
{
    int error = uv_poll_start(&watch->poll, watch->events, on_socket_ready);
    assert(error == 0);
}

static void on_socket_ready(uv_poll_t *poll, int status, int events)
{
    struct watch *watch = poll->data;
    struct ch_client *client = watch->client;
    int ready = 0;
    int running;

    /* On a socket error, libuv stops polling and reports no events. Let curl read first, then find
     * the error itself. */
    if (status < 0)
        events = watch->events;
    if (events & (UV_READABLE | UV_DISCONNECT))
        ready |= CURL_CSELECT_IN;
    if (events & UV_WRITABLE)
        ready |= CURL_CSELECT_OUT;
    curl_multi_socket_action(client->multi, watch->socket, ready, &running);
    if (status < 0 && !watch->closed && !uv_is_active((uv_handle_t *)poll))
        watch_start(watch);
    client_progress(client);
}

/* what: the events that curl waits for (CURL_POLL_…). */
static int curl_watch_socket(CURL *easy, curl_socket_t socket, int what, void *arg,
                             void *socket_arg)
{
    struct ch_client *client = arg;
    struct watch *watch = socket_arg;
    struct ch_request *request = NULL;

    curl_easy_getinfo(easy, CURLINFO_PRIVATE, (char **)&request);
    if (request) {
        bool waits = request->paused || (request->proxy && request->response.head_done);
        if (waits && !request->answer_paused && !(what & CURL_POLL_IN)) {
            request->deaf = true;
            request_make_due(request);
        }
        if (what != CURL_POLL_REMOVE)
            request->socket = socket;
    }
    if (what == CURL_POLL_REMOVE) {
        if (watch) {
            watch->closed = true;
            uv_close((uv_handle_t *)&watch->poll, watch_closed);
            curl_multi_assign(client->multi, socket, NULL);
        }
        return 0;
    }
    if (!watch) {
        watch = mem_alloc(sizeof *watch);
        watch->client = client;
        watch->socket = socket;
        watch->poll.data = watch;
        if (uv_poll_init_socket(client->loop, &watch->poll, socket) != 0)
            abort(); /* out of memory, as in base/mem.h */
        client->n_handles++;
        curl_multi_assign(client->multi, socket, watch);
    }
    watch->events =
        (what & CURL_POLL_IN ? UV_READABLE : 0) | (what & CURL_POLL_OUT ? UV_WRITABLE : 0);
    watch_start(watch);
    return 0;
}

static void on_curl_timer(uv_timer_t *timer)
{
    struct ch_client *client = timer->data;
    int running;
    curl_multi_socket_action(client->multi, CURL_SOCKET_TIMEOUT, 0, &running);
    client_progress(client);
}

static int curl_set_timer(CURLM *multi, long timeout_ms, void *arg)
{
    (void)multi;
    struct ch_client *client = arg;
    if (timeout_ms < 0)
        uv_timer_stop(&client->curl_timer);
    else
        uv_timer_start(&client->curl_timer, on_curl_timer, (uint64_t)timeout_ms, 0);
    return 0;
}

static void on_kick(uv_timer_t *timer)
{
    client_progress(timer->data);
}

static void client_kick(struct ch_client *client)
{
    uv_timer_start(&client->kick, on_kick, 0, 0);
}

static curl_socket_t open_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *address)
{
    (void)arg, (void)purpose;
    return chxa_socket_open(address->family, address->socktype, address->protocol, &address->addr);
}

/* ---- starting ---- */

static void set_options(struct ch_request *request, struct curl_slist *headers)
{
    struct ch_client *client = request->client;
    CURL *easy = request->easy;

    curl_easy_setopt(easy, CURLOPT_PRIVATE, request);
    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, request->reason);
    curl_easy_setopt(easy, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1l);
    curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1l); /* never join a resolver thread here */
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(easy, CURLOPT_FOLLOWLOCATION, 0l);
    curl_easy_setopt(easy, CURLOPT_PROXY, "");
    curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(easy, CURLOPT_TCP_NODELAY, 1l);
    curl_easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1l);
    const char *cas = client->ca_file ? client->ca_file : chxa_system_cas();
    if (cas)
        curl_easy_setopt(easy, CURLOPT_CAINFO, cas);
    if (client->ca_file)
        curl_easy_setopt(easy, CURLOPT_CAPATH, NULL); /* or the system's CAs stay trusted */
    if (client->certificate_file) {
        curl_easy_setopt(easy, CURLOPT_SSLCERT, client->certificate_file);
        curl_easy_setopt(easy, CURLOPT_SSLKEY, client->key_file);
    }
    curl_easy_setopt(easy, CURLOPT_MAXAGE_CONN, CONNECTION_IDLE_S_MAX);
    curl_easy_setopt(easy, CURLOPT_MAXLIFETIME_CONN, CONNECTION_AGE_S_MAX);
    curl_easy_setopt(easy, CURLOPT_DNS_CACHE_TIMEOUT, ADDRESS_AGE_S_MAX);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)client->config.connect_timeout_ms);
    curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, curl_header);
    curl_easy_setopt(easy, CURLOPT_HEADERDATA, request);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, curl_body);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, request);
    curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, curl_before_request);
    curl_easy_setopt(easy, CURLOPT_PREREQDATA, request);
    curl_easy_setopt(easy, CURLOPT_CLOSESOCKETFUNCTION, curl_close_socket);
    curl_easy_setopt(easy, CURLOPT_CLOSESOCKETDATA, client);
    curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(easy, CURLOPT_READFUNCTION, curl_read);
    curl_easy_setopt(easy, CURLOPT_READDATA, request);
}

static void set_statement_options(struct ch_request *request)
{
    CURL *easy = request->easy;
    size_t bytes = request->client->config.upload_buffer_bytes / 2;
    long buffer_bytes = bytes > (size_t)CURL_BUFFER_BYTES_MAX   ? CURL_BUFFER_BYTES_MAX
                        : bytes < (size_t)CURL_BUFFER_BYTES_MIN ? CURL_BUFFER_BYTES_MIN
                                                                : (long)bytes;

    curl_easy_setopt(easy, CURLOPT_POST, 1l);
    if (request->kind == REQUEST_UPLOAD) {
        curl_easy_setopt(easy, CURLOPT_UPLOAD_BUFFERSIZE, buffer_bytes);
        return;
    }
    curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)strlen(request->sql));
    curl_easy_setopt(easy, CURLOPT_POSTFIELDS, request->sql);
}

/* ClickHouse refuses long URLs (18.16: over 16 KiB), but also accepts the statement at the start of
 * the body. */
static bool sql_in_body(const struct ch_request *request, const struct ch_statement *statement)
{
    return request->kind == REQUEST_UPLOAD && strlen(statement->sql) > URL_SQL_BYTES_MAX;
}

/* Returns false if curl is out of memory, or a string exceeds curl's limit of 8 MB. */
static bool put_param(struct buf *url, const char *name, const char *value)
{
    char *key = curl_easy_escape(NULL, name, 0), *text = curl_easy_escape(NULL, value, 0);
    bool fits = key && text;
    if (fits)
        buf_printf(url, "&%s=%s", key, text);
    curl_free(key);
    curl_free(text);
    return fits;
}

/* Returns false for the same reasons as put_param. */
static bool set_url(struct ch_request *request, const struct ch_statement *statement)
{
    const struct ch_client *client = request->client;
    struct buf url = {0};
    bool fits = true;
    buf_puts(&url, client->url);
    bool is_clients = request->kind == REQUEST_UPLOAD && !statement->is_own;
    if (statement->n_account == 0)
        buf_append(&url, buf_str(&client->overrides),
                   is_clients ? client->shared_bytes : client->overrides.len);
    if (statement->query_id)
        fits = put_param(&url, "query_id", statement->query_id);
    request->limits_retries =
        client->limits_retries && statement->n_account == 0 && statement->shape.columns;
    if (request->limits_retries)
        fits = fits && put_param(&url, CH_READ_RETRIES, CH_READ_RETRIES_MAX);
    if (client->hushes && statement->is_routine)
        fits = fits && put_param(&url, CH_LOG_QUERIES, "0");
    for (size_t i = 0; i < statement->n_params; i++)
        fits = fits && put_param(&url, statement->params[i].name, statement->params[i].value);
    /* It takes no FORMAT, and from 26.11 on the other user's profile may choose one. */
    if (statement->n_account && chxa_has_prefix(statement->sql, "CHECK GRANT ") &&
        !ch_params_find(statement->params, statement->n_params, "default_format"))
        fits = fits && put_param(&url, "default_format", "TabSeparated");
    if (request->end == FAULT_REFUSED)
        fits = fits && put_param(&url, FAULT_SETTING, "1");
    if (request->kind == REQUEST_UPLOAD && !sql_in_body(request, statement))
        fits = fits && put_param(&url, "query", statement->sql);
    fits = fits && curl_easy_setopt(request->easy, CURLOPT_URL, buf_str(&url)) == CURLE_OK;
    buf_clear(&url);
    return fits;
}

static struct ch_request *request_new(struct ch_client *client, enum request_kind kind,
                                      ch_answer_cb *done, void *arg)
{
    struct ch_request *request = mem_alloc(sizeof *request);
    request->client = client;
    request->kind = kind;
    request->state = REQUEST_QUEUED;
    request->started_us = clock_monotonic_us();
    request->done = done;
    request->arg = arg;
    request->socket = CURL_SOCKET_BAD;
    request->response.body.bytes_max = client->config.answer_bytes_max;
    request->easy = mem_made(curl_easy_init());
    uv_timer_init(client->loop, &request->timer);
    request->timer.data = request;
    client->n_requests++;
    return request;
}

static struct ch_request *statement_new(struct ch_client *client, enum request_kind kind,
                                        const struct ch_statement *statement, ch_answer_cb *done,
                                        void *arg)
{
    struct ch_request *request = request_new(client, kind, done, arg);
    if (statement->timeout_ms != CH_NO_TIMEOUT)
        request->timeout_ms =
            statement->timeout_ms ? statement->timeout_ms : client->config.timeout_ms;
    request->shape = statement->shape;
    request->verb = sql_verb(statement->sql);
    request->is_health_check = statement->is_health_check;
    request->is_patient = statement->is_patient;
    request->end = fault_effect_starts(FAULT_CLICKHOUSE);
    if (kind != REQUEST_QUERY && request->end == FAULT_OVERTAKEN)
        request->end = FAULT_ANSWER_LOST;
    request->slow_ms = fault_slow_ms();
    if (kind != REQUEST_UPLOAD)
        request->sql = mem_printf("%s%s", statement->sql, ch_shape_format(statement->shape));
    return request;
}

static void append_header(struct curl_slist **list, const char *header)
{
    *list = mem_made(curl_slist_append(*list, header));
}

static void append_field(struct curl_slist **list, const struct ch_param *header)
{
    /* curl writes a header without a value only when it is given as "Name;" */
    char *line = *header->value ? mem_printf("%s: %s", header->name, header->value)
                                : mem_printf("%s;", header->name);
    append_header(list, line);
    free(line);
}

static struct curl_slist *make_headers(bool upload, const struct ch_param *account,
                                       size_t n_account)
{
    struct curl_slist *list = NULL;
    append_header(&list, "Accept: */*");
    append_header(&list, "User-Agent: chxad/" CHXA_VERSION);
    /* Waiting for 100 Continue costs a round trip, and ClickHouse reads a refused body anyway. */
    append_header(&list, "Expect:");
    append_header(&list, "Content-Type: text/plain; charset=UTF-8");
    for (size_t i = 0; i < n_account; i++)
        append_field(&list, &account[i]);
    if (upload)
        append_header(&list, "Transfer-Encoding: chunked");
    return list;
}

/* The body's buffer is a power of two that fits the high-water mark plus one read. Add curl's
 * buffer, and the remainder of a read whose next chunk has to wait. */
size_t ch_upload_memory(const struct ch_client *client)
{
    size_t full = client->config.upload_buffer_bytes + UPLOAD_READ_BYTES, buffer = 1;
    while (buffer < full)
        buffer *= 2;
    return buffer + (size_t)CURL_BUFFER_BYTES_MAX + UPLOAD_READ_BYTES / 2;
}

/* One upload may always run, so that writes that hold memory while they wait can finish. The last
 * quarter of the budget is reserved for decompressing bodies, which cannot wait. */
static bool has_memory(struct ch_request *request)
{
    struct ch_client *client = request->client;
    struct budget *budget = client->config.budget;
    size_t bytes = ch_upload_memory(client);
    if (client->n_running[REQUEST_UPLOAD] == 0) {
        budget_take_anyway(budget, bytes);
    } else if (!budget_take_leaving(budget, bytes, budget ? budget->bytes_max / 4 : 0)) {
        if (!request->told_short)
            metrics_count(METRIC_body_memory_short_total, 1, "waited", NULL);
        request->told_short = true;
        return false;
    }
    request->held = bytes;
    return true;
}

/* Uploads leave a quarter of the connections to the queries. */
static size_t uploads_max(const struct ch_client *client)
{
    size_t max = client->config.connections_max;
    return max > 1 ? max - (max + 3) / 4 : 1;
}

static bool has_room(const struct ch_client *client, enum request_kind kind)
{
    const size_t *running = client->n_running;
    size_t max = client->config.connections_max;
    if (kind == REQUEST_DOWNLOAD)
        return true;
    if (kind == REQUEST_PROXY)
        return running[REQUEST_PROXY] < client->config.proxy_connections_max;
    return running[REQUEST_QUERY] + running[REQUEST_UPLOAD] < max &&
           (kind == REQUEST_QUERY || running[REQUEST_UPLOAD] < uploads_max(client));
}

char *ch_upload_obstacle(const struct ch_client *client)
{
    if (client->n_running[REQUEST_UPLOAD] >= uploads_max(client))
        return mem_printf("one of %zu uploads (clickhouse_connections_max)", uploads_max(client));
    if (TAILQ_EMPTY(&client->queued[REQUEST_UPLOAD]))
        return NULL;
    if (has_room(client, REQUEST_UPLOAD))
        return mem_strdup("memory (body_memory_bytes_max)");
    return mem_printf("one of %zu connections (clickhouse_connections_max)",
                      client->config.connections_max);
}

size_t ch_uploads_waiting(const struct ch_client *client)
{
    const struct ch_request *request;
    size_t n = 0;
    TAILQ_FOREACH (request, &client->queued[REQUEST_UPLOAD], link)
        n++;
    return n;
}

static void request_enqueue(struct ch_request *request)
{
    TAILQ_INSERT_TAIL(&request->client->queued[request->kind], request, link);
    request->client->n_queued++;
}

static void request_refuse(struct ch_request *request, int code, const char *why)
{
    request->code = error_set(&request->error, code, "%s", why);
    request_finish_later(request);
}

/* Queues or refuses a new request. Either way, the callback comes later. */
static void request_submit(struct ch_request *request, bool has_url)
{
    struct ch_client *client = request->client;
    bool upload = request->kind == REQUEST_UPLOAD;
    const char *refusal = NULL;

    if (client->closing)
        refusal = "the client is closing";
    else if (fault_prevents(request->end))
        refusal = FAULT_TEXT;
    else if (!has_url)
        refusal = "the request cannot be made: out of memory, or the statement is too long";
    else if (!request->is_health_check && client->given_up)
        refusal = client->given_up;
    else if (!request->is_health_check && !has_room(client, request->kind) &&
             client->n_queued >= client->config.queue_max)
        refusal = "too many requests to ClickHouse are waiting";

    request_enqueue(request);
    if (refusal) {
        request_refuse(request, client->closing ? CHXA_E_CANCELLED : CHXA_E_CLICKHOUSE_UNAVAILABLE,
                       refusal);
        return;
    }
    set_options(request, request->own_headers ? request->own_headers
                         : upload             ? client->upload_headers
                                              : client->query_headers);
    set_statement_options(request);
    give_time(request);
    if (request->is_health_check)
        request_start(request);
    start_queued(client);
    request->blocked = upload && request->state == REQUEST_QUEUED;
}

static void statement_submit(struct ch_request *request, const struct ch_statement *statement)
{
    if (statement->n_account)
        request->own_headers =
            make_headers(request->kind == REQUEST_UPLOAD, statement->account, statement->n_account);
    request_submit(request, set_url(request, statement));
}

static void request_start(struct ch_request *request)
{
    struct ch_client *client = request->client;

    TAILQ_REMOVE(&client->queued[request->kind], request, link);
    client->n_queued--;
    TAILQ_INSERT_TAIL(&client->running, request, link);
    client->n_running[request->kind]++;
    request->state = REQUEST_RUNNING;
    if (request->kind == REQUEST_UPLOAD && !request->ended)
        uv_timer_stop(&request->timer);
    CURLMcode result = curl_multi_add_handle(client->multi, request->easy);
    if (result != CURLM_OK)
        abort(); /* out of memory, as in base/mem.h */
}

/* Returns the query or upload that must start now, or NULL. An upload has got its memory. */
static struct ch_request *next_queued(struct ch_client *client)
{
    struct ch_request *query = TAILQ_FIRST(&client->queued[REQUEST_QUERY]);
    struct ch_request *upload = TAILQ_FIRST(&client->queued[REQUEST_UPLOAD]);
    if (upload && (query == NULL || upload->started_us < query->started_us) &&
        has_room(client, REQUEST_UPLOAD) && has_memory(upload))
        return upload;
    return has_room(client, REQUEST_QUERY) ? query : NULL;
}

static void start_queued(struct ch_client *client)
{
    struct ch_request *request;

    while ((request = TAILQ_FIRST(&client->queued[REQUEST_DOWNLOAD])))
        request_start(request);
    while ((request = next_queued(client))) {
        request_start(request);
        if (request->kind == REQUEST_QUERY)
            client->queue_moved_ms = clock_monotonic_ms();
        if (request->is_patient)
            give_time(request);
        if (request->blocked) {
            request_make_due(request);
            client_kick(client);
        }
    }
}

/* ---- interface ---- */

static void nobody(void *arg, const struct ch_answer *answer)
{
    (void)arg;
    (void)answer;
}

struct ch_request *ch_query(struct ch_client *client, const struct ch_statement *statement,
                            ch_answer_cb *done, void *arg)
{
    struct ch_request *request = statement_new(client, REQUEST_QUERY, statement, done, arg);
    if (request->end == FAULT_OVERTAKEN)
        ch_query(client, statement, nobody, NULL);
    statement_submit(request, statement);
    return request;
}

/* Compacts the buffer only when it is drained or full, so each byte moves about once. */
static void body_put(struct ch_request *request, const void *data, size_t len)
{
    struct buf *body = &request->body;
    if (request->body_at && (request->body_at == body->len || body->len + len >= body->cap)) {
        buf_consume(body, request->body_at);
        request->body_at = 0;
    }
    buf_append(body, data, len);
}

struct ch_request *ch_upload(struct ch_client *client, const struct ch_statement *statement,
                             void (*on_drain)(void *arg), ch_answer_cb *done, void *arg)
{
    struct ch_request *request = statement_new(client, REQUEST_UPLOAD, statement, done, arg);
    request->on_drain = on_drain;
    if (sql_in_body(request, statement)) {
        buf_puts(&request->body, statement->sql);
        buf_puts(&request->body, "\n");
    }
    statement_submit(request, statement);
    return request;
}

static void upload_resume(struct ch_request *request)
{
    if (request->paused && request->state == REQUEST_RUNNING && !request->early) {
        request->paused = false;
        curl_easy_pause(request->easy, request->answer_paused ? CURLPAUSE_RECV : CURLPAUSE_CONT);
    }
}

bool ch_upload_takes(const struct ch_request *request)
{
    return request->state != REQUEST_QUEUED;
}

bool ch_upload_write(struct ch_request *request, const void *data, size_t len)
{
    assert(request->kind != REQUEST_QUERY && !request->ended);
    if (request->state >= REQUEST_FINISHED || request->early)
        return true;
    if (len) {
        body_put(request, data, len);
        upload_resume(request);
    }
    request->blocked = request->state == REQUEST_QUEUED ||
                       body_left(request) >= request->client->config.upload_buffer_bytes;
    if (request->blocked && request->state == REQUEST_RUNNING)
        give_time(request);
    return !request->blocked;
}

void ch_upload_end(struct ch_request *request)
{
    assert(request->kind != REQUEST_QUERY && !request->ended);
    request->ended = true;
    if (request->state >= REQUEST_FINISHED || request->early)
        return;
    give_time(request);
    upload_resume(request);
}

void ch_request_cancel(struct ch_request *request)
{
    if (request->state >= REQUEST_FINISHED)
        return;
    request->code =
        error_set(&request->error, CHXA_E_CANCELLED, "%s",
                  was_sent(request) ? "the request to ClickHouse was cancelled after it was sent"
                                    : "the request to ClickHouse was cancelled before it was sent");
    request_finish_later(request);
}

/* ---- downloads ---- */

struct ch_request *ch_download(struct ch_client *client, const struct ch_statement *statement,
                               ch_data_cb *on_data, ch_answer_cb *done, void *arg)
{
    struct ch_request *request = statement_new(client, REQUEST_DOWNLOAD, statement, done, arg);
    request->on_data = on_data;
    curl_easy_setopt(request->easy, CURLOPT_BUFFERSIZE, CURL_BUFFER_BYTES_MAX);
    statement_submit(request, statement);
    return request;
}

void ch_download_resume(struct ch_request *request)
{
    if (!request->held_up || request->state != REQUEST_RUNNING)
        return;
    request->held_up = false;
    request_make_due(request);
    client_kick(request->client);
}

/* ---- calls ---- */

static bool set_call_url(struct ch_request *request, const struct ch_call *call)
{
    const char *base = request->client->url;
    struct buf url = {0};
    bool fits = true;
    buf_append(&url, base, (size_t)(strrchr(base, '/') - base));
    buf_puts(&url, call->path);
    size_t query_at = url.len;
    for (size_t i = 0; i < call->n_params; i++)
        fits = fits && put_param(&url, call->params[i].name, call->params[i].value);
    if (url.len > query_at)
        url.data[query_at] = '?';
    fits = fits && curl_easy_setopt(request->easy, CURLOPT_URL, buf_str(&url)) == CURLE_OK;
    curl_easy_setopt(request->easy, CURLOPT_PATH_AS_IS, 1l); /* ".." is a valid id */
    buf_clear(&url);
    return fits;
}

struct ch_request *ch_call(struct ch_client *client, const struct ch_call *call, ch_answer_cb *done,
                           void *arg)
{
    struct ch_request *request =
        request_new(client, call->streams ? REQUEST_UPLOAD : REQUEST_QUERY, done, arg);
    request->is_call = true;
    request->timeout_ms = call->timeout_ms;
    request->on_drain = call->on_drain;
    request->end = fault_effect_starts(FAULT_CLICKHOUSE);
    if (request->end == FAULT_OVERTAKEN)
        request->end = FAULT_ANSWER_LOST;
    if (request->end == FAULT_REFUSED)
        request->end = FAULT_ERROR;
    request->slow_ms = fault_slow_ms();
    request->sql = mem_strdup(call->body ? call->body : "");
    request->own_headers = make_headers(call->streams, call->headers, call->n_headers);
    curl_easy_setopt(request->easy, CURLOPT_CUSTOMREQUEST, call->method);
    request_submit(request, set_call_url(request, call));
    return request;
}

struct ch_request *ch_call_refused(struct ch_client *client, struct error *error,
                                   ch_answer_cb *done, void *arg)
{
    struct ch_request *request = request_new(client, REQUEST_UPLOAD, done, arg);
    request->code = error->code;
    error_move(&request->error, error);
    request_enqueue(request);
    request_finish_later(request);
    return request;
}

/* ---- proxied requests ---- */

static struct curl_slist *proxy_headers(const struct ch_proxy_request *from)
{
    struct curl_slist *list = NULL;
    for (size_t i = 0; i < from->n_headers; i++) {
        const struct ch_param *header = &from->headers[i];
        if (!is_proxied(from->headers, from->n_headers, header->name))
            continue;
        append_field(&list, header);
    }
    /* Listing these headers, even empty, keeps curl from adding its defaults. */
    append_header(&list, "Accept:");
    append_header(&list, "Content-Type:");
    append_header(&list, "User-Agent:");
    append_header(&list, "Expect:");
    /* curl sends no body with HEAD, so ClickHouse must not wait for one. */
    if (from->body_bytes < 0 && strcmp(from->method, "HEAD") != 0)
        append_header(&list, "Transfer-Encoding: chunked");
    return list;
}

static void proxy_method(CURL *easy, const struct ch_proxy_request *from)
{
    if (strcmp(from->method, "HEAD") == 0) {
        curl_easy_setopt(easy, CURLOPT_NOBODY, 1l);
        return;
    }
    /* Without a length, some servers would wait for a body until the connection ends. */
    bool may_be_empty = strcmp(from->method, "GET") == 0 || strcmp(from->method, "DELETE") == 0;
    if (from->body_bytes != 0 || !may_be_empty)
        curl_easy_setopt(easy, CURLOPT_POST, 1l);
    if (from->body_bytes >= 0)
        curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)from->body_bytes);
    if (strcmp(from->method, "POST") != 0)
        curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, from->method);
}

/* Never refuses a request without a body: it may be a health check. */
static bool proxy_has_memory(struct ch_request *request, int64_t body_bytes)
{
    struct ch_client *client = request->client;
    size_t bytes = ch_upload_memory(client);
    if (body_bytes >= 0 && (uint64_t)body_bytes + PROXY_ANSWER_BYTES < bytes)
        bytes = (size_t)body_bytes + PROXY_ANSWER_BYTES;
    if (body_bytes == 0 || client->n_running[REQUEST_PROXY] == 0) {
        budget_take_anyway(client->config.budget, bytes);
    } else if (!budget_take(client->config.budget, bytes)) {
        metrics_count(METRIC_body_memory_short_total, 1, "refused", NULL);
        return false;
    }
    request->held = bytes;
    return true;
}

struct ch_request *ch_proxy(struct ch_client *client, const struct ch_proxy_request *from,
                            const struct ch_proxy_handler *handler, ch_answer_cb *done, void *arg)
{
    struct ch_request *request = request_new(client, REQUEST_PROXY, done, arg);
    CURL *easy = request->easy;
    request->proxy = handler;
    request->timeout_ms = from->timeout_ms;
    request->on_drain = handler->on_drain;
    request->own_headers = proxy_headers(from);
    set_options(request, request->own_headers);
    proxy_method(easy, from);
    curl_easy_setopt(easy, CURLOPT_FRESH_CONNECT, 1l);
    curl_easy_setopt(easy, CURLOPT_FORBID_REUSE, 1l);
    curl_easy_setopt(easy, CURLOPT_URL, client->url);
    request_enqueue(request);
    give_time(request);
    if (curl_easy_setopt(easy, CURLOPT_REQUEST_TARGET, from->target) != CURLE_OK)
        request_refuse(request, CHXA_E_BUSY, "the request is too long");
    else if (client->given_up)
        request_refuse(request, CHXA_E_CLICKHOUSE_UNAVAILABLE, client->given_up);
    else if (client->closing || !has_room(client, REQUEST_PROXY))
        request_refuse(
            request, CHXA_E_BUSY,
            "too many requests to ClickHouse at once (proxy_connections_max): try again");
    else if (!proxy_has_memory(request, from->body_bytes))
        request_refuse(request, CHXA_E_BUSY,
                       "running requests use all of body_memory_bytes_max: try again");
    else
        request_start(request);
    return request;
}

void ch_proxy_resume(struct ch_request *request)
{
    request->held_up = false;
    if (request->answer_paused && request->state == REQUEST_RUNNING) {
        request->answer_paused = false;
        curl_easy_pause(request->easy, request->paused ? CURLPAUSE_SEND : CURLPAUSE_CONT);
    }
}

/* ---- client ---- */

static bool header_value_ok(const char *value)
{
    return !value || !value[strcspn(value, "\r\n")];
}

static void set_key(struct curl_slist **list, const char *password)
{
    static const char name[] = "X-ClickHouse-Key";
    struct curl_slist *added = NULL, *at = *list;
    append_field(&added, &(struct ch_param){name, password});
    while (at->next && strncmp(at->data, name, strlen(name)) != 0)
        at = at->next;
    if (strncmp(at->data, name, strlen(name)) != 0) {
        at->next = added;
        return;
    }
    char *old = at->data; /* running requests point to the list, so its entries stay */
    at->data = added->data;
    added->data = old;
    curl_slist_free_all(added);
}

void ch_client_set_password(struct ch_client *client, const char *password)
{
    set_key(&client->query_headers, password);
    set_key(&client->upload_headers, password);
}

static void client_has_memory(void *arg)
{
    client_kick(arg);
}

int ch_client_new(uv_loop_t *loop, const struct ch_client_config *config,
                  struct ch_client **ret_client, struct error *error)
{
    assert(config->connections_max > 0 && config->answer_bytes_max > 0);
    if (!header_value_ok(config->user) || !header_value_ok(config->password))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "the user or password of ClickHouse contains a line break");
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        return error_set(error, CHXA_E_INTERNAL, "libcurl cannot be initialized");
    struct ch_client *client = mem_alloc(sizeof *client);
    client->loop = loop;
    client->config = *config;
    client->config.url = client->config.user = client->config.password = NULL;
    client->config.ca_file = client->config.certificate_file = client->config.key_file = NULL;
    client->user = mem_strdup(config->user && *config->user ? config->user : "default");
    client->certificate_file = mem_strdup(config->certificate_file);
    client->key_file = mem_strdup(config->key_file);
    client->ca_file = config->ca_file ? mem_strdup(config->ca_file) : NULL;
    client->url =
        mem_printf("%s/?buffer_size=%u&wait_end_of_query=1&send_progress_in_http_headers=0",
                   config->url, RESULT_BUFFER_BYTES);
    if (client->config.upload_buffer_bytes == 0)
        client->config.upload_buffer_bytes = UPLOAD_BUFFER_BYTES_DEFAULT;
    if (client->config.upload_buffer_bytes < UPLOAD_BUFFER_BYTES_MIN)
        client->config.upload_buffer_bytes = UPLOAD_BUFFER_BYTES_MIN;
    struct ch_param account[2];
    size_t n_account = 0;
    if (config->user && *config->user)
        account[n_account++] = (struct ch_param){"X-ClickHouse-User", config->user};
    if (config->password && *config->password)
        account[n_account++] = (struct ch_param){"X-ClickHouse-Key", config->password};
    client->query_headers = make_headers(false, account, n_account);
    client->upload_headers = make_headers(true, account, n_account);
    TAILQ_INIT(&client->running);
    for (size_t kind = 0; kind < REQUEST_KINDS; kind++)
        TAILQ_INIT(&client->queued[kind]);
    TAILQ_INIT(&client->due);
    uv_timer_init(loop, &client->curl_timer);
    uv_timer_init(loop, &client->kick);
    client->curl_timer.data = client->kick.data = client;
    client->n_handles = 2;
    client->multi = mem_made(curl_multi_init());
    curl_multi_setopt(client->multi, CURLMOPT_SOCKETFUNCTION, curl_watch_socket);
    curl_multi_setopt(client->multi, CURLMOPT_SOCKETDATA, client);
    curl_multi_setopt(client->multi, CURLMOPT_TIMERFUNCTION, curl_set_timer);
    curl_multi_setopt(client->multi, CURLMOPT_TIMERDATA, client);
    curl_multi_setopt(client->multi, CURLMOPT_PIPELINING, (long)CURLPIPE_NOTHING);
    curl_multi_setopt(client->multi, CURLMOPT_MAXCONNECTS,
                      (long)(config->connections_max + config->proxy_connections_max));
    if (config->budget) {
        config->budget->on_room = client_has_memory;
        config->budget->on_room_arg = client;
    }
    *ret_client = client;
    return 0;
}

/* Finishes closing the client once all requests are freed. */
static void client_try_free(struct ch_client *client)
{
    if (!client->closing || client->n_requests > 0 || client->multi == NULL)
        return;
    curl_multi_cleanup(client->multi); /* closes idle connections and their watches */
    client->multi = NULL;
    uv_close((uv_handle_t *)&client->curl_timer, timer_closed);
    uv_close((uv_handle_t *)&client->kick, timer_closed);
}

/* Call whenever curl may have finished a request: from the loop, never from a curl callback. */
static void client_progress(struct ch_client *client)
{
    if (client->multi)
        start_queued(client);
    multi_collect(client);
    client_try_free(client);
}

static void cancel_all(struct request_list *list)
{
    struct ch_request *request;
    while ((request = TAILQ_FIRST(list)))
        ch_request_cancel(request);
}

static void give_up_all(struct request_list *list, const char *why)
{
    struct ch_request *request, *next;
    for (request = TAILQ_FIRST(list); request; request = next) {
        next = TAILQ_NEXT(request, link);
        bool is_sent = was_sent(request);
        if (request->is_health_check || request->response.head_done ||
            (is_sent && request->verb && strcmp(request->verb, "alter") == 0))
            continue;
        request->code = error_set(
            &request->error, is_sent ? CHXA_E_CLICKHOUSE_UNKNOWN : CHXA_E_CLICKHOUSE_UNAVAILABLE,
            "%s", why);
        request_detach(request);
        uv_timer_start(&request->timer, on_delivery_timer, 0, 0);
    }
}

void ch_client_give_up(struct ch_client *client, const char *why)
{
    mem_replace(&client->given_up, why);
    if (why == NULL)
        return;
    for (size_t kind = 0; kind < REQUEST_KINDS; kind++)
        give_up_all(&client->queued[kind], why);
    give_up_all(&client->running, why);
}

uint64_t ch_client_answers(const struct ch_client *client)
{
    return client->n_answers;
}

void ch_client_override(struct ch_client *client, const struct ch_param *settings, size_t n,
                        size_t n_shared)
{
    buf_clear(&client->overrides);
    client->shared_bytes = 0;
    for (size_t i = 0; i < n; i++) {
        if (!put_param(&client->overrides, settings[i].name, settings[i].value))
            abort(); /* out of memory, as in base/mem.h */
        if (i < n_shared)
            client->shared_bytes = client->overrides.len;
    }
}

void ch_client_limit_retries(struct ch_client *client, bool limits)
{
    client->limits_retries = limits;
}

void ch_client_hush(struct ch_client *client, bool hushes)
{
    client->hushes = hushes;
}

uint64_t ch_client_waited_ms(const struct ch_client *client)
{
    uint64_t now_us = clock_monotonic_us(), first_us = now_us;
    const struct ch_request *request;
    TAILQ_FOREACH (request, &client->running, link)
        if (request->kind == REQUEST_QUERY && request->started_us < first_us)
            first_us = request->started_us;
    return (now_us - first_us) / 1000;
}

const char *ch_client_user(const struct ch_client *client)
{
    return client->user;
}

uv_loop_t *ch_client_loop(const struct ch_client *client)
{
    return client->loop;
}

void ch_client_close(struct ch_client *client, void (*on_closed)(void *arg), void *arg)
{
    if (!client)
        return;
    assert(!client->closing);
    client->closing = true;
    client->on_closed = on_closed;
    client->on_closed_arg = arg;
    for (size_t kind = 0; kind < REQUEST_KINDS; kind++)
        cancel_all(&client->queued[kind]);
    cancel_all(&client->running);
    if (client->config.budget)
        client->config.budget->on_room = NULL;
    client_kick(client); /* defers on_closed to a later turn */
}
