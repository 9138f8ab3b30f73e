/* SPDX-License-Identifier: Apache-2.0
 *
 * One connection: bytes in, states (the diagram is in http_private.h), back-pressure, time-outs,
 * bytes out.
 *
 * Invariants:
 *   - conn_set_state is the only writer of state.
 *   - A handler's callback never runs inside a call made by the handler. Such calls schedule a turn
 *     with conn_kick, and parsing pauses until that turn.
 *   - The socket is read only when somebody wants the bytes (conn_wants_bytes), so a connection's
 *     memory is bounded: one head (http_head_bytes_max), one read, one answer.
 *   - conn_close is called only from turns of the loop (read, write, timer, kick), never by a
 *     function that handlers call.
 */
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "http/address.h"
#include "http/http_private.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static void conn_advance(struct http_conn *conn);
static void conn_read_end(struct http_conn *conn);
static bool conn_wants_bytes(const struct http_conn *conn);
static void conn_next(struct http_conn *conn);
static void conn_send_tls(struct http_conn *conn);

/* ---- deadlines ---- */

static void conn_timer_fired(uv_timer_t *timer);

/* Sets the timer for the nearest deadline. A timer that is due too early keeps running and rechecks
 * when it fires, so moving a deadline on every byte costs nothing. */
static void conn_timer_update(struct http_conn *conn)
{
    uint64_t due = conn->input_deadline_ms;
    if (conn->write_deadline_ms && (due == 0 || conn->write_deadline_ms < due))
        due = conn->write_deadline_ms;
    if (conn->interim_deadline_ms && (due == 0 || conn->interim_deadline_ms < due))
        due = conn->interim_deadline_ms;
    if (due == 0 || conn->state == CONN_CLOSED || (conn->timer_due_ms && conn->timer_due_ms <= due))
        return;
    uint64_t now = clock_monotonic_ms();
    conn->timer_due_ms = due;
    uv_timer_start(&conn->timer, conn_timer_fired, due > now ? due - now : 0, 0);
}

static void conn_input_within(struct http_conn *conn, uint64_t timeout_ms)
{
    conn->input_deadline_ms = timeout_ms ? clock_monotonic_ms() + timeout_ms : 0;
    conn_timer_update(conn);
}

/* ---- states ---- */

static const char *state_name(enum conn_state state)
{
    static const char *const names[] = {"head", "body", "wait", "drain", "linger", "closed"};
    return names[state];
}

static bool conn_body_done(const struct http_conn *conn)
{
    return conn->parser.stage == HTTP_STAGE_DONE;
}

static void conn_set_state(struct http_conn *conn, enum conn_state state)
{
    const struct config *config = conn->server->config;
    assert(conn->state != CONN_CLOSED);
    log_debug("connection state", "conn=%p from=%s to=%s", (void *)conn, state_name(conn->state),
              state_name(state));
    conn->state = state;
    switch (state) {
    case CONN_HEAD:
        http_parser_start(&conn->parser, config);
        conn_input_within(conn, config->http_keep_alive_ms);
        break;
    case CONN_DRAIN:
        conn_input_within(conn, config->http_body_idle_timeout_ms);
        break;
    case CONN_LINGER:
        conn_input_within(conn, HTTP_LINGER_MS);
        break;
    case CONN_BODY: /* conn_update sets the deadline whenever the handler wants bytes */
    case CONN_WAIT:
    case CONN_CLOSED:
        conn_input_within(conn, 0);
        break;
    }
}

static void conn_free(struct http_conn *conn)
{
    struct http_server *server = conn->server;
    if (conn->prev)
        conn->prev->next = conn->next;
    else
        server->conns = conn->next;
    if (conn->next)
        conn->next->prev = conn->prev;
    http_parser_clear(&conn->parser);
    buf_clear(&conn->rest);
    budget_give(server->budget, conn->held);
    tls_drop(conn->ssl);
    free(conn);
    server_conn_closed(server);
}

static void conn_handle_closed(uv_handle_t *handle)
{
    struct http_conn *conn = handle->data;
    if (--conn->handles == 0)
        conn_free(conn);
}

/* Sends TLS close_notify, but only on a clean close. Without it, the client must assume that the
 * answer was truncated. */
static void conn_end_tls(struct http_conn *conn)
{
    if (conn->ssl == NULL || conn->failed)
        return;
    tls_end(conn->server->tls, conn->ssl);
    conn_send_tls(conn);
}

void conn_close(struct http_conn *conn)
{
    if (conn->state == CONN_CLOSED)
        return;
    bool body_whole = conn_body_done(conn);
    if (conn->state == CONN_HEAD)
        conn_end_tls(conn);
    conn_set_state(conn, CONN_CLOSED);
    conn->write_deadline_ms = 0;
    if (!conn->reset || uv_tcp_close_reset(&conn->tcp, conn_handle_closed) < 0)
        uv_close((uv_handle_t *)&conn->tcp, conn_handle_closed);
    uv_close((uv_handle_t *)&conn->timer, conn_handle_closed);
    struct http_request *request = conn->request;
    conn->request = NULL;
    if (request)
        request_orphan(request, body_whole);
}

static void conn_kicked(uv_handle_t *handle)
{
    struct http_conn *conn = handle->data;
    conn->kicked = false;
    if (conn->state == CONN_CLOSED)
        conn_handle_closed(handle);
    else {
        conn->handles--;
        conn_advance(conn);
    }
}

/* A close callback is libuv's cheapest "on the next turn". */
void conn_kick(struct http_conn *conn)
{
    if (conn->kicked || conn->state == CONN_CLOSED)
        return;
    conn->kicked = true;
    conn->handles++;
    uv_idle_init(conn->server->loop, &conn->kick);
    conn->kick.data = conn;
    uv_close((uv_handle_t *)&conn->kick, conn_kicked);
}

/* ---- output ---- */

struct conn_out {
    uv_write_t req;
    struct http_conn *conn;
    size_t len;
    char data[];
};

static void conn_write_progress(struct http_conn *conn)
{
    conn->write_left = uv_stream_get_write_queue_size((uv_stream_t *)&conn->tcp);
    conn->write_deadline_ms =
        conn->writes ? clock_monotonic_ms() + conn->server->config->http_write_timeout_ms : 0;
    conn_timer_update(conn);
}

/* If the answer is complete and written, frees the request and returns true. */
static bool conn_answered(struct http_conn *conn)
{
    struct http_request *request = conn->request;
    if (conn->writes || conn->state == CONN_LINGER || /* the write was TLS's closing alert */
        (request && (!request->replied || request->piecewise)))
        return false;
    conn->request = NULL;
    if (request)
        request_free(request);
    if (conn->state == CONN_WAIT || conn->close_after)
        conn_next(conn);
    return true;
}

static void conn_written(uv_write_t *req, int status)
{
    struct conn_out *out = (struct conn_out *)req->data;
    struct http_conn *conn = out->conn;
    conn->writes--;
    conn->write_bytes -= out->len;
    if (conn->writes == 0)
        conn->tls_replies = 0;
    free(out);
    if (conn->state == CONN_CLOSED)
        return;
    if (status < 0) {
        conn_close(conn);
        return;
    }
    conn_write_progress(conn);
    if (conn->request && conn->request->piecewise)
        request_drained(conn->request);
    if (conn_answered(conn) && conn->state != CONN_CLOSED)
        conn_advance(conn);
}

/* Sends raw bytes, bypassing TLS. */
static void conn_send(struct http_conn *conn, const void *data, size_t len, const void *more,
                      size_t more_len)
{
    struct conn_out *out = mem_alloc(sizeof *out + len + more_len);
    out->conn = conn;
    out->len = len + more_len;
    out->req.data = out;
    memcpy(out->data, data, len);
    if (more_len)
        memcpy(out->data + len, more, more_len);
    uv_buf_t buf = uv_buf_init(out->data, (unsigned)(len + more_len));
    if (uv_write(&out->req, (uv_stream_t *)&conn->tcp, &buf, 1, conn_written) < 0) {
        free(out);
        conn->failed = true;
        conn_kick(conn);
        return;
    }
    conn->write_bytes += out->len;
    if (conn->writes++ == 0)
        conn_write_progress(conn);
}

static void conn_send_tls(struct http_conn *conn)
{
    struct tls *tls = conn->server->tls;
    if (tls_output(tls)->len)
        conn_send(conn, tls_output(tls)->data, tls_output(tls)->len, NULL, 0);
    tls_sent(tls);
}

void conn_write(struct http_conn *conn, const void *data, size_t len, const void *more,
                size_t more_len)
{
    if (conn->state == CONN_CLOSED || conn->failed)
        return;
    if (conn->ssl == NULL) {
        conn_send(conn, data, len, more, more_len);
    } else if (tls_encrypt(conn->server->tls, conn->ssl, data, len) &&
               tls_encrypt(conn->server->tls, conn->ssl, more, more_len)) {
        conn_send_tls(conn);
    } else {
        tls_sent(conn->server->tls);
        conn->failed = true;
        conn_kick(conn);
    }
}

/* Answers with an error when there is no valid request, then closes. Clears the error. */
static void conn_refuse(struct http_conn *conn, struct error *error)
{
    static const struct http_field retry = {"Retry-After", "1"};
    struct http_head none = {.method = ""};
    struct buf json = {0};
    http_reply_error_json(&json, error);
    conn->close_after = true;
    conn->request = request_new(conn, &none);
    conn_set_state(conn, CONN_WAIT);
    http_request_reply(conn->request, chxa_error_http(error->code), &retry,
                       chxa_error_retryable(error->code) ? 1 : 0, "application/json", json.data,
                       json.len);
    buf_clear(&json);
    error_clear(error);
}

bool conn_keeps_alive(const struct http_conn *conn)
{
    const struct http_request *request = conn->request;
    if (conn->close_after || conn->server->stopping || !request->head.keep_alive)
        return false;
    if (conn->eof && conn->rest.len == conn->rest_at)
        return false;
    if (conn_body_done(conn))
        return true;
    /* Without a 100 Continue, we cannot know whether the client will send its body. */
    if (request->head.expect_continue && !request->continue_sent)
        return false;
    return request->reads_on || conn->parser.framing != HTTP_FRAMING_LENGTH ||
           conn->parser.remaining <= conn->server->config->http_drain_bytes_max;
}

void conn_replied(struct http_conn *conn)
{
    if (conn->state == CONN_BODY && !conn->request->reads_on) {
        conn_set_state(conn, conn_body_done(conn) || conn->close_after ? CONN_WAIT : CONN_DRAIN);
        conn_kick(conn);
    }
}

void conn_reply_over(struct http_conn *conn, bool whole)
{
    /* If only the close marks the answer's end, reset, so that a truncated answer does not look
     * complete. Otherwise send what we have: ClickHouse's last bytes say what failed. */
    if (!whole && conn->request->reply_chunked && conn->request->head.minor == 0)
        conn->failed = conn->reset = true;
    conn->close_after = conn->close_after || !whole;
    conn_kick(conn);
}

/* ---- the end of a connection ---- */

static void conn_shut(uv_shutdown_t *req, int status)
{
    (void)status;
    free(req);
}

/* RFC 9112 section 9.6: closing with unread bytes resets the connection, and the client may lose
 * the answer. So we shut down our side, read a bounded amount, then close. */
static void conn_linger(struct http_conn *conn)
{
    uv_shutdown_t *shut = mem_alloc(sizeof *shut);
    conn_end_tls(conn);
    if (conn->eof || uv_shutdown(shut, (uv_stream_t *)&conn->tcp, conn_shut) < 0) {
        free(shut);
        conn_close(conn);
        return;
    }
    conn_set_state(conn, CONN_LINGER);
}

/* Called after the answer is written, and the body has ended or been abandoned. */
static void conn_next(struct http_conn *conn)
{
    assert(conn->request == NULL && conn->writes == 0);
    if (conn->close_after || conn->server->stopping)
        conn_linger(conn);
    else
        conn_set_state(conn, CONN_HEAD);
}

/* Nothing more will be parsed on this connection. */
static void conn_give_up_input(struct http_conn *conn)
{
    conn->close_after = true;
    if (conn->request == NULL && conn->writes == 0)
        conn_linger(conn);
    else
        conn_set_state(conn, CONN_WAIT);
}

void conn_retire(struct http_conn *conn)
{
    conn->close_after = true;
    if (conn->state == CONN_HEAD)
        conn_close(conn);
    else if (conn->state == CONN_DRAIN) /* answered: there is nothing to wait for */
        conn_give_up_input(conn);
    conn_update(conn);
}

static void conn_abort_body(struct http_conn *conn, int code)
{
    conn->close_after = true;
    conn_set_state(conn, CONN_WAIT);
    request_body_abort(conn->request, code);
}

/* ---- input ---- */

static void conn_dispatch(struct http_conn *conn, struct http_head *head)
{
    struct http_server *server = conn->server;
    conn->drained_bytes = 0;
    conn->request = request_new(conn, head);
    conn->request->held = conn->held;
    conn->held = 0;
    conn_set_state(conn, conn_body_done(conn) ? CONN_WAIT : CONN_BODY);
    server->handler(conn->request, server->arg);
}

/* Reserves the memory of a long head, complete or not. */
static int conn_hold_head(struct http_conn *conn, struct error *error)
{
    size_t held = conn->parser.text_bytes > HTTP_FREE_BYTES ? conn->parser.text_bytes : 0;
    if (budget_hold(conn->server->budget, &conn->held, held))
        return 0;
    metrics_count(METRIC_body_memory_short_total, 1, "refused", NULL);
    return error_set(error, CHXA_E_BUSY,
                     "running requests use all of body_memory_bytes_max: try again");
}

static size_t conn_input_head(struct http_conn *conn, const char *data, size_t len)
{
    struct http_parser *parser = &conn->parser;
    struct http_head head = {0};
    struct error error = {0};
    size_t used;
    bool idle = parser->stage == HTTP_STAGE_IDLE;
    if (http_parser_head(parser, data, len, &used, &head, &error) || conn_hold_head(conn, &error)) {
        http_head_clear(&head);
        http_parser_clear(parser);
        conn_refuse(conn, &error);
        return len;
    }
    if (parser->stage >= HTTP_STAGE_BODY)
        conn_dispatch(conn, &head);
    else if (idle && parser->stage == HTTP_STAGE_HEAD)
        conn_input_within(conn, conn->server->config->http_head_timeout_ms);
    return used;
}

/* False if the framing is broken. */
static bool conn_parse_body(struct http_conn *conn, const char *data, size_t len, size_t *ret_used,
                            size_t *ret_content)
{
    struct error error = {0};
    if (http_parser_body(&conn->parser, data, len, ret_used, ret_content, &error) == 0)
        return true;
    log_debug("invalid request body", "conn=%p reason=\"%s\"", (void *)conn, error_message(&error));
    error_clear(&error);
    return false;
}

static size_t conn_input_body(struct http_conn *conn, const char *data, size_t len)
{
    struct http_request *request = conn->request;
    if (!request->reading || request->paused)
        return 0;
    size_t used;
    size_t content_len;
    if (!conn_parse_body(conn, data, len, &used, &content_len)) {
        conn_abort_body(conn, CHXA_E_BODY_TRUNCATED);
        return len;
    }
    if (request->bytes_max && content_len > request->bytes_max - request->received_bytes) {
        conn_abort_body(conn, CHXA_E_BODY_TOO_LARGE);
        return len;
    }
    if (content_len)
        request_deliver(request, data + used - content_len, content_len);
    if (request->no_memory) {
        conn_abort_body(conn, CHXA_E_BUSY);
        return len;
    }
    if (conn_body_done(conn) && conn->state == CONN_BODY)
        conn_set_state(conn, CONN_WAIT);
    return used;
}

static size_t conn_input_drain(struct http_conn *conn, const char *data, size_t len)
{
    size_t used;
    size_t content_len;
    bool sound = conn_parse_body(conn, data, len, &used, &content_len);
    if (sound)
        conn->drained_bytes += used;
    if (!sound || conn->drained_bytes > conn->server->config->http_drain_bytes_max) {
        conn_give_up_input(conn);
        return len;
    }
    if (conn_body_done(conn)) {
        conn_set_state(conn, CONN_WAIT);
        if (conn->request == NULL && conn->writes == 0)
            conn_next(conn);
    }
    return used;
}

static size_t conn_input_linger(struct http_conn *conn, size_t len)
{
    conn->drained_bytes += len;
    if (conn->drained_bytes > conn->server->config->http_drain_bytes_max)
        conn_close(conn);
    return len;
}

/* Dispatches bytes by state, until a kick is pending or nobody wants more. Returns the number of
 * bytes consumed. */
static size_t conn_input(struct http_conn *conn, const char *data, size_t len)
{
    size_t used = 0;
    while (used < len && !conn->kicked) {
        size_t step = 0;
        switch (conn->state) {
        case CONN_HEAD:
            step = conn_input_head(conn, data + used, len - used);
            break;
        case CONN_BODY:
            step = conn_input_body(conn, data + used, len - used);
            break;
        case CONN_DRAIN:
            step = conn_input_drain(conn, data + used, len - used);
            break;
        case CONN_LINGER:
            step = conn_input_linger(conn, len - used);
            break;
        case CONN_WAIT:
        case CONN_CLOSED:
            break;
        }
        if (step == 0)
            break;
        used += step;
    }
    return used;
}

/* Reports the end of the body to the handler, once all of it is delivered. */
static void conn_body_progress(struct http_conn *conn)
{
    struct http_request *request = conn->request;
    if (request == NULL || conn->kicked || !request->reading || request->body_over ||
        (request->replied && !request->reads_on))
        return;
    if (request->bytes_max && request->head.content_length > request->bytes_max)
        conn_abort_body(conn, CHXA_E_BODY_TOO_LARGE);
    else if (conn_body_done(conn) && !request->paused)
        request_body_end(request);
}

/* Processes buffered input for as long as somebody consumes it. */
static void conn_advance(struct http_conn *conn)
{
    if (conn->failed) {
        conn_close(conn);
        return;
    }
    /* A streamed reply's last piece may have been written before http_reply_end. */
    if (conn->request && conn->request->replied)
        conn_answered(conn);
    if (conn->state == CONN_CLOSED)
        return;
    conn_body_progress(conn);
    while (conn->rest.len > conn->rest_at && !conn->kicked) {
        size_t used =
            conn_input(conn, conn->rest.data + conn->rest_at, conn->rest.len - conn->rest_at);
        conn->rest_at += used;
        conn_body_progress(conn);
        if (used == 0)
            break;
    }
    if (conn->state == CONN_CLOSED)
        return;
    if (conn->rest_at == conn->rest.len || (conn->state == CONN_WAIT && conn->close_after)) {
        buf_clear(&conn->rest);
        conn->rest_at = 0;
    }
    if (conn->state == CONN_HEAD && conn->eof && conn->rest.len == 0) {
        conn_close(conn);
        return;
    }
    if (conn->ended && conn_wants_bytes(conn))
        conn_read_end(conn);
    else
        conn_update(conn);
}

/* ---- reading from the socket ---- */

static bool conn_wants_bytes(const struct http_conn *conn)
{
    const struct http_request *request = conn->request;
    size_t rest = conn->rest.len - conn->rest_at;
    if (conn->eof || conn->failed)
        return false;
    switch (conn->state) {
    case CONN_HEAD:
    case CONN_DRAIN:
    case CONN_LINGER:
        return rest == 0;
    case CONN_BODY:
        return rest == 0 && request->reading && !request->paused;
    case CONN_WAIT: /* read the next request, and detect a disconnect */
        return rest < HTTP_READ_HEAD_BYTES && !conn->close_after;
    case CONN_CLOSED:
        break;
    }
    return false;
}

static size_t conn_read_bytes(const struct http_conn *conn)
{
    switch (conn->state) {
    case CONN_BODY:
    case CONN_DRAIN: /* do not read past a body of known length */
        if (conn->parser.framing != HTTP_FRAMING_LENGTH)
            return HTTP_READ_CHUNK_BYTES;
        size_t more = conn->ssl ? TLS_RECORD_BYTES : 0; /* the rest of its last TLS record */
        return conn->parser.remaining + more < HTTP_READ_BYTES
                   ? (size_t)conn->parser.remaining + more
                   : HTTP_READ_BYTES;
    case CONN_LINGER:
        return HTTP_READ_BYTES;
    case CONN_HEAD:
    case CONN_WAIT:
    case CONN_CLOSED:
        break;
    }
    return HTTP_READ_HEAD_BYTES;
}

/* Connections share the server's buffer: libuv fills it and calls conn_read at once. */
static void conn_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    struct http_conn *conn = handle->data;
    (void)suggested;
    *ret_buf = uv_buf_init(conn->server->read_buffer, (unsigned)conn_read_bytes(conn));
}

static void conn_read_end(struct http_conn *conn)
{
    conn->eof = true;
    switch (conn->state) {
    case CONN_BODY:
        conn_abort_body(conn, CHXA_E_BODY_TRUNCATED);
        break;
    case CONN_DRAIN:
        conn_give_up_input(conn);
        break;
    case CONN_LINGER:
        conn_close(conn);
        break;
    case CONN_HEAD:
    case CONN_WAIT: /* a half-close: the answer still goes out */
    case CONN_CLOSED:
        break;
    }
    if (conn->state != CONN_CLOSED)
        conn_advance(conn);
}

static void conn_take(struct http_conn *conn, const char *data, size_t len)
{
    size_t used = conn->rest.len == conn->rest_at ? conn_input(conn, data, len) : 0;
    if (conn->state == CONN_CLOSED)
        return;
    if (used < len) {
        buf_consume(&conn->rest, conn->rest_at);
        conn->rest_at = 0;
        buf_append(&conn->rest, data + used, len - used);
    }
    if (conn->state == CONN_BODY)
        conn->input_deadline_ms = 0; /* conn_update restarts the timeout */
    conn_advance(conn);
}

static void conn_refuse_surplus(struct http_conn *conn)
{
    struct error error = {0};
    error_set(&error, CHXA_E_BUSY,
              "%zu connections are open, or closed with their requests still running "
              "(http_connections_max): try again",
              conn->server->config->http_connections_max);
    conn_refuse(conn, &error);
}

/* Refuses plain HTTP on a TLS port, in plain text so the client can read it. Ignores the input. */
static void conn_refuse_plain(struct http_conn *conn)
{
    struct error error = {0};
    tls_drop(conn->ssl);
    conn->ssl = NULL;
    error_set(&error, CHXA_E_INVALID_REQUEST, "this port speaks TLS: use https:// in the URL");
    conn_refuse(conn, &error);
    conn_advance(conn);
}

static void conn_take_tls(struct http_conn *conn, const char *data, size_t len)
{
    const char *plain;
    size_t plain_len;
    bool shaken = tls_is_shaken(conn->ssl);
    enum tls_input input = tls_decrypt(conn->server->tls, conn->ssl, data, len, &plain, &plain_len);
    if (tls_output(conn->server->tls)->len && ++conn->tls_replies > HTTP_TLS_REPLIES_MAX)
        input = TLS_FAILED; /* the client keeps requesting new keys without reading */
    conn_send_tls(conn);
    if (!shaken && tls_is_shaken(conn->ssl)) {
        conn_input_within(conn, conn->server->config->http_keep_alive_ms);
        if (conn->surplus)
            conn_refuse_surplus(conn);
    }
    conn->ended = input == TLS_ENDED;
    conn_take(conn, plain, plain_len);
    if (input != TLS_FAILED || conn->state == CONN_CLOSED)
        return;
    if (conn->state == CONN_HEAD) /* let the client read the TLS alert */
        conn_give_up_input(conn);
    else
        conn_close(conn);
    conn_update(conn);
}

static void conn_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct http_conn *conn = stream->data;
    if (n == 0 || conn->state == CONN_CLOSED)
        return;
    if (n == UV_EOF)
        conn_read_end(conn);
    else if (n < 0)
        conn_close(conn);
    else if (conn->ssl == NULL || conn->state == CONN_LINGER)
        conn_take(conn, buf->base, (size_t)n);
    else if (tls_is_new(conn->ssl) && buf->base[0] >= 'A' && buf->base[0] <= 'Z')
        conn_refuse_plain(conn);
    else
        conn_take_tls(conn, buf->base, (size_t)n);
}

void conn_update(struct http_conn *conn)
{
    if (conn->state == CONN_CLOSED)
        return;
    bool wants = conn_wants_bytes(conn);
    if (wants && conn->ended) { /* report TLS's EOF on a later turn, like a socket's */
        conn_kick(conn);
        wants = false;
    }
    if (wants && !conn->reading) {
        if (uv_read_start((uv_stream_t *)&conn->tcp, conn_allocate, conn_read) < 0) {
            conn->failed = true;
            conn_kick(conn);
            return;
        }
    } else if (!wants && conn->reading) {
        uv_read_stop((uv_stream_t *)&conn->tcp);
    }
    conn->reading = wants;
    if (conn->state == CONN_BODY && (!wants || conn->input_deadline_ms == 0))
        conn_input_within(conn, wants ? conn->server->config->http_body_idle_timeout_ms : 0);
}

/* ---- time-outs ---- */

static void conn_input_expired(struct http_conn *conn)
{
    struct error error = {0};
    conn->input_deadline_ms = 0;
    switch (conn->state) {
    case CONN_HEAD:
        if (conn->parser.stage == HTTP_STAGE_IDLE) {
            conn_close(conn);
            return;
        }
        error_set(&error, CHXA_E_REQUEST_TIMEOUT,
                  "the request head was not complete within %llu ms",
                  (unsigned long long)conn->server->config->http_head_timeout_ms);
        conn_refuse(conn, &error);
        break;
    case CONN_BODY:
        conn_abort_body(conn, CHXA_E_REQUEST_TIMEOUT);
        break;
    case CONN_DRAIN:
        conn_give_up_input(conn);
        break;
    case CONN_LINGER:
        conn_close(conn);
        return;
    case CONN_WAIT:
    case CONN_CLOSED:
        return;
    }
    if (conn->state != CONN_CLOSED)
        conn_advance(conn);
}

void conn_await_interim(struct http_conn *conn)
{
    conn->interim_deadline_ms = clock_monotonic_ms() + conn->request->interim_ms;
    conn_timer_update(conn);
}

static void conn_interim_expired(struct http_conn *conn)
{
    struct http_request *request = conn->request;
    conn->interim_deadline_ms = 0;
    if (request == NULL || request->replied || request->interim_ms == 0)
        return;
    /* While we wait for its body, the client does not wait for us. */
    if (conn->writes == 0 && (conn->state == CONN_WAIT || request->paused)) {
        if (++request->n_interims == request->interims_max)
            request->interim_ms = 0;
        conn_write(conn, HTTP_CONTINUE, strlen(HTTP_CONTINUE), NULL, 0);
    }
    conn_await_interim(conn);
}

static void conn_timer_fired(uv_timer_t *timer)
{
    struct http_conn *conn = timer->data;
    uint64_t now = clock_monotonic_ms();
    conn->timer_due_ms = 0;
    if (conn->write_deadline_ms && now >= conn->write_deadline_ms) {
        if (uv_stream_get_write_queue_size((uv_stream_t *)&conn->tcp) >= conn->write_left) {
            log_debug("the client does not read its answer", "conn=%p", (void *)conn);
            conn_close(conn);
            return;
        }
        conn_write_progress(conn);
    }
    if (conn->interim_deadline_ms && now >= conn->interim_deadline_ms)
        conn_interim_expired(conn);
    if (conn->input_deadline_ms && now >= conn->input_deadline_ms)
        conn_input_expired(conn);
    conn_timer_update(conn);
}

/* ---- accepting ---- */

void conn_accept(struct http_server *server)
{
    struct http_conn *conn = mem_alloc(sizeof *conn);
    conn->server = server;
    conn->tcp.data = conn->timer.data = conn;
    uv_tcp_init(server->loop, &conn->tcp);
    uv_timer_init(server->loop, &conn->timer);
    conn->handles = 2;
    conn->next = server->conns;
    if (conn->next)
        conn->next->prev = conn;
    server->conns = conn;
    server->n_conns++;
    /* Far over the limit, we close without sending a refusal. */
    bool is_flood = server->n_conns > server->config->http_connections_max + HTTP_REFUSALS_MAX;
    if (uv_accept((uv_stream_t *)&server->listener, (uv_stream_t *)&conn->tcp) < 0 || is_flood) {
        conn_close(conn);
        return;
    }
    uv_tcp_nodelay(&conn->tcp, 1);
    address_of_peer(&conn->tcp, conn->address);
    conn_set_state(conn, CONN_HEAD);
    /* Count requests whose client has disconnected, so reconnecting cannot bypass the limit. */
    conn->surplus = server->n_conns + request_orphans() > server->config->http_connections_max;
    if (server->tls) {
        conn->ssl = tls_accept(server->tls);
        conn_input_within(conn, server->config->http_head_timeout_ms);
    } else if (conn->surplus) {
        conn_refuse_surplus(conn);
    }
    conn_update(conn);
}
