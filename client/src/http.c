/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends one request with libcurl and reads the whole answer. call.c retries and interprets.
 *
 * Threads: a curl handle belongs to one thread while it is out of the pool. The client's lock
 * protects the pool. A handle keeps its most recent connections open; with connections_max only
 * one, so that counting handles counts connections.
 * Signals: CURLOPT_NOSIGNAL, and SIGPIPE is blocked in this thread while curl sends: TLS libraries
 * use write().
 */
#include "client/src/internal.h"
#include "proto/socket.h"
#include "proto/system_cas.h"

#include <curl/curl.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CANCEL_POLL_MS 100u
#define WATCH_MS       2000u /* without progress; then the node gets a ping */

/* ---- the pool: idle handles, linked through CURLOPT_PRIVATE ---- */

static CURL *take_idle(struct chxa_client *client)
{
    char *next = NULL;
    pthread_mutex_lock(&client->lock);
    CURL *curl = client->idle;
    if (curl)
        curl_easy_getinfo(curl, CURLINFO_PRIVATE, &next);
    client->idle = next;
    pthread_mutex_unlock(&client->lock);
    return curl;
}

static void give_back(struct chxa_client *client, CURL *curl)
{
    curl_easy_reset(curl);
    pthread_mutex_lock(&client->lock);
    curl_easy_setopt(curl, CURLOPT_PRIVATE, client->idle);
    client->idle = curl;
    pthread_mutex_unlock(&client->lock);
}

/* Counts the call against connections_max. False: it was cancelled, or its deadline came first. */
static bool enter(const struct cx_call *call)
{
    struct chxa_client *client = call->client;
    unsigned most = client->options.connections_max;
    pthread_mutex_lock(&client->lock);
    while (most && client->in_use >= most && !call->is_aside) {
        uint64_t now = cx_now_ms();
        if (now >= call->deadline || (call->cancel && atomic_load(call->cancel)))
            break;
        cx_cond_wait(&client->given_back, &client->lock, now + CANCEL_POLL_MS);
    }
    bool entered = most == 0 || client->in_use < most;
    client->in_use += entered;
    pthread_mutex_unlock(&client->lock);
    return entered;
}

static void leave(struct chxa_client *client)
{
    pthread_mutex_lock(&client->lock);
    client->in_use--;
    pthread_cond_signal(&client->given_back);
    pthread_mutex_unlock(&client->lock);
}

void cx_http_free_idle(struct chxa_client *client)
{
    CURL *curl;
    while ((curl = take_idle(client)) != NULL)
        curl_easy_cleanup(curl);
}

/* ---- curl's callbacks ---- */

struct transfer {
    CURL *curl;
    struct cx_call *call;
    struct cx_answer *answer;
    const char *origin;
    uint64_t watched; /* when the node last got a ping */
    uint64_t moved;   /* when a byte was last sent or received */
    curl_off_t bytes;
    size_t body_bytes; /* taken from the reader */
    bool head_ended;   /* the blank line after the answer's headers has arrived */
    bool too_long, cancelled, late, given_up;
};

/* Curl accepts truncated headers as complete, so we check for the final blank line ourselves. */
static size_t on_header(char *line, size_t size, size_t n, void *arg)
{
    struct transfer *transfer = arg;
    (void)size; /* always 1 */
    transfer->head_ended = n > 0 && (line[0] == '\r' || line[0] == '\n');
    return n;
}

static size_t on_answer(char *data, size_t size, size_t n, void *arg)
{
    struct transfer *transfer = arg;
    struct cx_buf *text = &transfer->answer->text;
    (void)size; /* always 1 */
    if (n > CX_ANSWER_BYTES_MAX - text->len) {
        transfer->too_long = true;
        return 0;
    }
    cx_buf_put(text, data, n);
    return text->failed ? 0 : n;
}

static size_t on_body(char *buffer, size_t size, size_t n, void *arg)
{
    struct transfer *transfer = arg;
    struct cx_body *body = &transfer->call->body;
    (void)size; /* always 1 */
    body->touched = true;
    ptrdiff_t got = body->read(body->context, buffer, n);
    transfer->moved = cx_now_ms(); /* waiting for the caller is not a stall */
    if (got < 0 || (size_t)got > n) {
        transfer->cancelled = true;
        return CURL_READFUNC_ABORT;
    }
    transfer->answer->body_ended = got == 0;
    transfer->body_bytes += (size_t)got;
    if (got == 0)
        body->len = transfer->body_bytes;
    return (size_t)got;
}

static int on_seek(void *arg, curl_off_t offset, int origin)
{
    struct transfer *transfer = arg;
    struct cx_body *body = &transfer->call->body;
    if (!body->touched && offset == 0 && origin == SEEK_SET)
        return CURL_SEEKFUNC_OK;
    if (offset != 0 || origin != SEEK_SET || body->rewind == NULL ||
        body->rewind(body->context) != 0)
        return CURL_SEEKFUNC_CANTSEEK;
    transfer->answer->body_ended = false;
    transfer->body_bytes = 0;
    return CURL_SEEKFUNC_OK;
}

/* True if the body holds rows, however few. A small JSON request body is not an upload. */
static bool uploads(const struct cx_call *call)
{
    return call->body.there && !call->body.json;
}

/* An upload never times out while it makes progress, or a large load could not finish. After the
 * last byte of a streamed body, the node gets at least deadline_ms to answer. An in-memory body
 * also times out at the call's deadline, once it stalls. */
static bool is_late(const struct transfer *transfer, uint64_t now)
{
    const struct cx_call *call = transfer->call;
    const struct chxa_client_options *options = &call->client->options;
    uint64_t still = now - transfer->moved, may = options->stall_timeout_ms;
    if (!uploads(call))
        return false;
    if (call->body.read && transfer->answer->body_ended && options->deadline_ms > may)
        may = options->deadline_ms;
    return still >= may || (!call->body.read && now >= call->deadline && still >= 500);
}

/* Curl calls this at least once a second. */
static int on_progress(void *arg, curl_off_t down_all, curl_off_t down, curl_off_t up_all,
                       curl_off_t up)
{
    struct transfer *transfer = arg;
    const struct cx_call *call = transfer->call;
    uint64_t now = cx_now_ms();
    (void)down_all;
    (void)up_all;
    if (call->cancel && atomic_load(call->cancel)) {
        transfer->cancelled = true;
        return 1;
    }
    if (down + up != transfer->bytes) {
        transfer->bytes = down + up;
        transfer->moved = now;
    }
    long head_bytes = 0;
    curl_easy_getinfo(transfer->curl, CURLINFO_REQUEST_SIZE, &head_bytes);
    transfer->late = !(call->is_long && head_bytes) && is_late(transfer, now);
    if (call->is_watched && head_bytes && !transfer->late && !transfer->given_up &&
        now - transfer->moved >= WATCH_MS && now - transfer->watched >= WATCH_MS) {
        transfer->given_up = cx_away_gives_up(call, transfer->origin);
        transfer->watched = cx_now_ms();
    }
    return transfer->late || transfer->given_up;
}

/* ---- the request ---- */

static bool add_header(struct curl_slist **list, const char *name, const char *value)
{
    struct cx_buf line = {0};
    cx_buf_puts(&line, name);
    cx_buf_puts(&line, value);
    struct curl_slist *more = line.failed ? NULL : curl_slist_append(*list, line.data);
    cx_wipe(line.data, line.len);
    cx_buf_clear(&line);
    if (more)
        *list = more;
    return more != NULL;
}

static bool make_headers(const struct cx_call *call, struct curl_slist **ret_list)
{
    const struct cx_body *body = &call->body;
    const char *bearer = call->client->options.bearer_token;
    bool ok = add_header(ret_list, "Accept: ", "application/json");
    if (body->there)
        ok = ok && add_header(ret_list, "Content-Type: ",
                              body->json ? "application/json" : "application/octet-stream");
    if (body->read)
        ok = ok && add_header(ret_list, "Transfer-Encoding: ", "chunked");
    if (body->content_encoding)
        ok = ok && add_header(ret_list, "Content-Encoding: ", body->content_encoding);
    if (call->checkpointed)
        ok = ok && add_header(ret_list, "X-Chxa-Retention: ", "checkpoint");
    if (call->fail_over)
        ok = ok && add_header(ret_list, "X-Chxa-Fail-Over: ", call->fail_over);
    if (call->n_writes) {
        char count[sizeof "18446744073709551615"];
        snprintf(count, sizeof count, "%llu", (unsigned long long)call->n_writes);
        ok = ok && add_header(ret_list, "X-Chxa-Writes: ", count);
    }
    if (bearer)
        ok = ok && add_header(ret_list, "Authorization: Bearer ", bearer);
    return ok;
}

static CURLcode set_body(CURL *curl, struct transfer *transfer)
{
    const struct cx_call *call = transfer->call;
    const struct cx_body *body = &call->body;
    CURLcode rc = CURLE_OK;
    if (body->read) {
        rc = curl_easy_setopt(curl, CURLOPT_POST, 1L);
        curl_easy_setopt(curl, CURLOPT_READFUNCTION, on_body);
        curl_easy_setopt(curl, CURLOPT_READDATA, transfer);
        curl_easy_setopt(curl, CURLOPT_SEEKFUNCTION, on_seek);
        curl_easy_setopt(curl, CURLOPT_SEEKDATA, transfer);
        /* If a reused connection were dead, we would lose a body that cannot be rewound. */
        curl_easy_setopt(curl, CURLOPT_FRESH_CONNECT, (long)(body->rewind == NULL));
    } else if (body->there || strcmp(call->method, "POST") == 0) {
        rc = curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)body->len);
        curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body->len ? body->data : "");
        transfer->answer->body_ended = true; /* we cannot tell, so assume it is all sent */
    }
    if (strcmp(call->method, "GET") != 0)
        curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, call->method);
    return rc;
}

static curl_socket_t open_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *address)
{
    (void)arg, (void)purpose;
    return chxa_socket_open(address->family, address->socktype, address->protocol, &address->addr);
}

/* Ignores the environment: no proxy, no netrc, and no protocol but HTTP(S). */
static CURLcode set_texts(CURL *curl, const struct chxa_client *client, const char *url)
{
    const struct chxa_client_options *options = &client->options;
    const struct {
        CURLoption option;
        const char *text; /* NULL: not set */
    } texts[] = {
        {CURLOPT_URL, url},
        {CURLOPT_USERAGENT, client->agent},
        {CURLOPT_PROXY, ""},
#if LIBCURL_VERSION_NUM >= 0x075500
        {CURLOPT_PROTOCOLS_STR, "http,https"},
#endif
        {CURLOPT_CAINFO, options->ca_file ? options->ca_file : chxa_system_cas()},
        {CURLOPT_SSLCERT, options->cert_file},
        {CURLOPT_SSLKEY, options->key_file},
        {CURLOPT_USERNAME, options->user},
        {CURLOPT_PASSWORD, options->user && !options->password ? "" : options->password},
    };
    CURLcode rc = CURLE_OK;
    for (size_t i = 0; rc == CURLE_OK && i < sizeof texts / sizeof texts[0]; i++)
        if (texts[i].text)
            rc = curl_easy_setopt(curl, texts[i].option, texts[i].text);
    if (options->ca_file) /* otherwise the system's CAs would stay trusted */
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    return rc;
}

static CURLcode set_options(CURL *curl, struct transfer *transfer, const char *url,
                            struct curl_slist *headers, char *words)
{
    const struct cx_call *call = transfer->call;
    CURLcode rc = set_texts(curl, call->client, url);
#if LIBCURL_VERSION_NUM < 0x075500
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 1L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 2L);
    curl_easy_setopt(curl, CURLOPT_HTTPAUTH, (long)CURLAUTH_BASIC);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 0L);
    curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(curl, CURLOPT_HTTP09_ALLOWED, 0L);
    curl_easy_setopt(curl, CURLOPT_MAXAGE_CONN, 60L);
    curl_easy_setopt(curl, CURLOPT_DNS_CACHE_TIMEOUT, 1L); /* a new pod has a new address */
    curl_easy_setopt(curl, CURLOPT_TCP_KEEPALIVE, 1L);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, words);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, transfer);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_answer);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, transfer);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, transfer);
    const struct chxa_client_options *options = &call->client->options;
    uint64_t left = call->deadline > transfer->moved ? call->deadline - transfer->moved : 1;
    uint64_t connect_ms = options->connect_timeout_ms < left ? options->connect_timeout_ms : left;
    uint64_t all_ms = options->request_timeout_ms < left ? options->request_timeout_ms : left;
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long)connect_ms);
    if (!uploads(call))
        curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)all_ms);
    else
        curl_easy_setopt(curl, CURLOPT_UPLOAD_BUFFERSIZE, 262144L);
    return rc == CURLE_OK ? set_body(curl, transfer) : rc;
}

/* ---- the answer ---- */

static enum cx_end judge(CURLcode rc, const struct transfer *transfer)
{
    bool sent = transfer->answer->request_sent;
    if (transfer->answer->text.failed || rc == CURLE_OUT_OF_MEMORY)
        return CX_NO_MEMORY;
    if (transfer->too_long)
        return CX_GARBAGE;
    if (transfer->cancelled)
        return CX_CANCELLED;
    switch (rc) {
    case CURLE_OK:
        return transfer->head_ended ? CX_ANSWERED : CX_LOST;
    case CURLE_WEIRD_SERVER_REPLY:
    case CURLE_BAD_CONTENT_ENCODING:
    case CURLE_UNSUPPORTED_PROTOCOL:
        return CX_GARBAGE;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_SSL_ISSUER_ERROR:
        return sent ? CX_LOST : CX_UNTRUSTED;
    default:
        return sent ? CX_LOST : CX_UNREACHABLE;
    }
}

static void read_answer(CURL *curl, struct cx_answer *answer)
{
    const char *where = NULL;
    curl_off_t seconds = 0;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &answer->status);
    curl_easy_getinfo(curl, CURLINFO_RETRY_AFTER, &seconds);
    curl_easy_getinfo(curl, CURLINFO_REDIRECT_URL, &where);
    if (seconds > 0)
        answer->retry_after_ms =
            (uint64_t)seconds > UINT32_MAX ? UINT32_MAX : (uint64_t)seconds * 1000;
    if (where == NULL || !cx_url_cut(where, answer->location))
        answer->location[0] = '\0';
}

/* Like curl_easy_perform, but a broken connection does not raise SIGPIPE. */
static CURLcode perform(CURL *curl)
{
    sigset_t pipe_only, before, pending;
    sigemptyset(&pipe_only);
    sigaddset(&pipe_only, SIGPIPE);
    sigpending(&pending);
    pthread_sigmask(SIG_BLOCK, &pipe_only, &before);
    CURLcode rc = curl_easy_perform(curl);
    struct timespec now = {0};
    if (!sigismember(&pending, SIGPIPE))
        while (sigtimedwait(&pipe_only, NULL, &now) < 0 && errno == EINTR)
            continue; /* discard a SIGPIPE that we caused */
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return rc;
}

static void run(CURL *curl, struct transfer *transfer, const char *url, struct curl_slist *headers)
{
    char words[CURL_ERROR_SIZE] = "";
    struct cx_answer *answer = transfer->answer;
    transfer->curl = curl;
    CURLcode rc = set_options(curl, transfer, url, headers, words);
    if (rc == CURLE_OK)
        rc = perform(curl);
    long head_bytes = 0;
    curl_easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &head_bytes);
    answer->request_sent = head_bytes > 0;
    answer->end = judge(rc, transfer);
    answer->timed_out = rc == CURLE_OPERATION_TIMEDOUT;
    if (answer->end == CX_ANSWERED)
        read_answer(curl, answer);
    else if (transfer->given_up)
        snprintf(answer->why, sizeof answer->why, "no answer, and none to a ping");
    else if (transfer->late)
        snprintf(answer->why, sizeof answer->why,
                 "no data was transferred for too long (stall_timeout_ms, deadline_ms)");
    else
        snprintf(answer->why, sizeof answer->why, "%.200s",
                 *words ? words : curl_easy_strerror(rc));
}

void cx_http_perform(struct cx_call *call, const char *origin, const char *target,
                     struct cx_answer *ret_answer)
{
    if (!enter(call)) {
        *ret_answer = (struct cx_answer){.end = CX_UNREACHABLE,
                                         .why = "all connections are in use (connections_max)"};
        return;
    }
    *ret_answer = (struct cx_answer){.end = CX_NO_MEMORY};
    struct transfer transfer = {
        .call = call, .answer = ret_answer, .origin = origin, .moved = cx_now_ms()};
    struct curl_slist *headers = NULL;
    struct cx_buf url = {0};
    cx_buf_puts(&url, origin);
    cx_buf_puts(&url, target);
    CURL *curl = NULL;
    if (!url.failed && make_headers(call, &headers) && (curl = take_idle(call->client)) == NULL)
        curl = curl_easy_init();
    if (curl) {
        if (call->client->options.connections_max)
            curl_easy_setopt(curl, CURLOPT_MAXCONNECTS, 1L);
        run(curl, &transfer, url.data, headers);
        give_back(call->client, curl);
    }
    leave(call->client);
    for (struct curl_slist *line = headers; line; line = line->next)
        cx_wipe(line->data, strlen(line->data));
    curl_slist_free_all(headers);
    cx_buf_clear(&url);
}
