/* SPDX-License-Identifier: Apache-2.0
 *
 * An HTTP/1.1 server on libuv: connections, limits, time-outs, streaming bodies with back-pressure,
 * one request at a time per connection (a pipelined one waits until the answer before it is sent).
 *
 * Threads: the loop's. A handler runs when the head is complete; the body is still unread.
 *
 * Rules:
 * - 400 and close: Content-Length together with Transfer-Encoding, a duplicate or malformed
 *   Content-Length, bare LF in a head, obs-fold, any transfer coding but chunked, HTTP/0.9 and 2.
 * - Oversized requests get 413, 414 or 431, and slow heads 408; the connection is then closed.
 * - An idle body calls the handler's on_abort with REQUEST_TIMEOUT.
 * - A POST or PUT without a length has an empty body (RFC 9112, 6.3). A handler that needs a body
 *   answers LENGTH_REQUIRED (411, then close).
 * - Expect: 100-continue is answered when the handler starts reading, or by a 4xx (then close).
 * - An unread body is drained up to http_drain_bytes_max; beyond that the connection is closed.
 * - A client that half-closes after a complete request still gets its answer.
 * - This layer's errors are sent as {"error":{…}}, like all others.
 */
#ifndef CHXA_HTTP_HTTP_H
#define CHXA_HTTP_HTTP_H

#include "base/budget.h"
#include "base/error.h"
#include "http/head.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct http_server;
/* The handler owns a request until it has replied, even if the client disconnects. The server frees
 * the request after the answer is written or lost. */
struct http_request;

typedef void http_handler(struct http_request *request, void *arg);

/* Listens on config->listen (port 0: the kernel chooses). The http_… keys set the limits; config
 * must outlive the server. budget (may be NULL) limits long heads and collected bodies; beyond it,
 * clients get BUSY. The process must ignore SIGPIPE. Errors: INVALID_REQUEST if the address is not
 * "host:port" or "[v6]:port", IO_FAILED if it cannot be bound. */
int http_server_start(uv_loop_t *loop, const struct config *config, struct budget *budget,
                      http_handler *handler, void *arg, struct http_server **ret_server,
                      struct error *error);
/* The bound address, such as "127.0.0.1:8124". */
const char *http_server_address(const struct http_server *server);
/* Reads the files of the TLS certificate again; connections stay open (tls.h). False: the server
 * speaks plain HTTP. */
bool http_server_reload(struct http_server *server);
/* Open client connections, for the gauge. */
size_t http_server_connections(const struct http_server *server);
/* Stops accepting, closes idle connections, and gives running requests deadline_ms to finish. Then
 * it closes the rest, frees the server, and calls on_closed on a later turn. An unanswered request
 * stays valid: its handler must still reply, and the loop must keep running for that. */
void http_server_stop(struct http_server *server, uint64_t deadline_ms,
                      void (*on_closed)(void *arg), void *arg);

/* ---- the request; returned strings live as long as it does ---- */

/* The path never had an encoded NUL or '/': those get a 400 before the handler runs. */
const struct http_head *http_request_head(const struct http_request *request);
/* First value of a URL parameter, form-decoded; NULL when absent. */
const char *http_request_param(const struct http_request *request, const char *name);
/* First value of a header, name case-insensitive; NULL when absent. */
const char *http_request_header(const struct http_request *request, const char *name);
/* The client's IP address; "" if it could not be determined. */
const char *http_request_address(const struct http_request *request);
/* Content-Length; -1 when chunked; 0 when there is no body. */
int64_t http_request_body_bytes(const struct http_request *request);

/* ---- the body ---- */

struct http_body_handler {
    /* Some bytes, valid during the call. */
    void (*on_data)(struct http_request *request, void *arg, const char *data, size_t len);
    /* The body is complete. Exactly one of on_end and on_abort is called, unless the handler
     * replies first: a reply stops all body callbacks. */
    void (*on_end)(struct http_request *request, void *arg);
    /* The body failed: BODY_TRUNCATED (client gone or framing broken), REQUEST_TIMEOUT,
     * BODY_TOO_LARGE, or BUSY (collected bodies only). The handler must still reply; the reply is
     * sent if the connection works. */
    void (*on_abort)(struct http_request *request, void *arg, int code);
};
/* Starts reading (sends 100 Continue if asked for). bytes_max 0: no limit. Callbacks on later
 * turns. */
void http_request_read(struct http_request *request, const struct http_body_handler *handler,
                       uint64_t bytes_max, void *arg);
/* Call this before http_reply_start to keep receiving the body until http_reply_end. */
void http_request_read_on(struct http_request *request);
/* Back-pressure. While paused, the socket is not read, the idle time-out does not run, and a
 * disconnect goes unnoticed. No body callback runs, except on_abort when the server stops and
 * closes the connection. After resume, callbacks start on a later turn. */
void http_request_pause(struct http_request *request);
void http_request_resume(struct http_request *request);
/* Reads a small body into memory, then calls done with 0 or a code of on_abort. The body is
 * NUL-terminated, and valid during the call. */
void http_request_collect(struct http_request *request, size_t bytes_max,
                          void (*done)(struct http_request *request, void *arg, int code,
                                       const char *body, size_t len),
                          void *arg);

/* ---- the answer ---- */

/* Copies and sends the answer. Adds Content-Length, Date, Connection and Keep-Alive, and drops some
 * headers (see reply.h). HEAD gets no body. Call it exactly once per request, even if the client is
 * gone. Do not use the request afterwards. */
void http_request_reply(struct http_request *request, int status, const struct http_field *headers,
                        size_t n_headers, const char *content_type, const void *body, size_t len);
/*
 * Starts a streamed answer. Follow it with any number of http_reply_data calls, then
 * http_reply_end. If the client is gone (see http_request_on_gone), they discard the data.
 * body_bytes -1: chunked, or for HTTP/1.0 until the connection closes. Body callbacks stop, unless
 * http_request_read_on was called. After http_reply_data returned false, drain (may be NULL) is
 * called on a later turn, when there is room again.
 */
void http_reply_start(struct http_request *request, int status, const struct http_field *headers,
                      size_t n_headers, int64_t body_bytes,
                      void (*drain)(struct http_request *request, void *arg), void *arg);
/* Copies the data. False: the buffer is full, so wait for drain. */
bool http_reply_data(struct http_request *request, const void *data, size_t len);
/* If `whole` is false, or less than body_bytes was written, the connection is closed early, so that
 * the client sees a truncated answer. Do not use the request afterwards. */
void http_reply_end(struct http_request *request, bool whole);
/* Calls `gone` once if the connection is lost (reset, or stop deadline) before the reply is
 * complete. The handler must still reply. A half-close does not count. NULL unregisters. */
void http_request_on_gone(struct http_request *request,
                          void (*gone)(struct http_request *request, void *arg), void *arg);
/* True if the client has neither closed the connection nor shut its side. It sends nothing. */
bool http_request_is_awaited(const struct http_request *request);
/* For an answer that takes long: finds out whether a client that has shut its side is gone, and if
 * so calls `gone` later. Call it every second or so. It may send 100 Continue. */
void http_request_probe(struct http_request *request);
/* Sends 100 Continue in each interval while the client waits for its answer, so that its read
 * time-out does not expire. HTTP/1.0 gets nothing. */
void http_request_keep_waiting(struct http_request *request, uint64_t interval_ms);
/* Ends that after so many of them. */
void http_request_limit_interims(struct http_request *request, uint64_t n_max);

#endif
