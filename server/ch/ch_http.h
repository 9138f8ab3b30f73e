/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP requests to the node's own ClickHouse, and calls to other nodes, with libcurl on the libuv
 * loop. Only ch_http.c uses curl. Statements are sent with wait_end_of_query=1 and
 * send_progress_in_http_headers=0.
 *
 * Threads: the loop's. A request's done callback runs exactly once, even on cancel, and never
 * inside the call that started it. The request is freed afterwards.
 *
 * A 200 can still be a failure: it has a non-empty X-ClickHouse-Exception-Code header, or its text
 * body starts with `Code: N, e.displayText()` (18.16) or `Code: N. DB::Exception`, or ends with
 * `__exception__`. So no line of a result may start with a name that users choose. Make the query
 * add a prefix, or select only names with a known prefix.
 *
 * An answer without a length (neither Content-Length nor chunked) counts as truncated. So does an
 * empty one whose summary counts rows: ClickHouse sends that if it cannot write its temporary file.
 *
 * A statement is sent at most once: curl may not retry on another connection after any byte was
 * sent. Redirects and proxy environment variables are ignored. With https, the process must ignore
 * SIGPIPE.
 *
 * Seen on real servers: an INSERT starts, and appears in system.processes, only after 256 KiB of
 * body (max_query_size) have arrived or the body has ended, cleanly or not. 26.7 gives up on a body
 * that is idle for 30 s (exception 209; http_receive_timeout, which only the profile can set).
 *
 * Errors delivered:
 *   CLICKHOUSE_REJECTED     Outcome known: an exception, a 3xx or a 4xx. The message has the text
 *                           (up to answer_bytes_max), ch_code the number (0: none). An INSERT may
 *                           have written some blocks into the scratch table.
 *   CLICKHOUSE_UNAVAILABLE  Outcome known: nothing ran. Connection refused, DNS, the node's login
 *                           refused, queue full, or timeout while queued for a connection or
 *                           memory. Also a SELECT whose answer lacks the statement's shape.
 *   CLICKHOUSE_UNKNOWN      Outcome unknown: the answer was lost, timed out, was truncated, exceeds
 *                           answer_bytes_max, or is a 5xx without a ClickHouse exception.
 *   CANCELLED               By ch_request_cancel or ch_client_close. Outcome unknown if sent.
 */
#ifndef CHXA_CH_CH_HTTP_H
#define CHXA_CH_CH_HTTP_H

#include "base/budget.h"
#include "base/buf.h"
#include "base/error.h"
#include "ch/ch_params.h"
#include "ch/ch_rows.h"

#include <stdint.h>
#include <uv.h>

struct ch_client;
struct ch_request;

struct ch_client_config {
    const char *url;     /* http://host:port or https://…, as base/config_table.c checks it */
    const char *ca_file; /* https: CAs to trust instead of the system's, or NULL */
    const char *certificate_file, *key_file; /* https: the client's certificate, or NULL */
    const char *user; /* service account or NULL: sent as X-ClickHouse-User / X-ClickHouse-Key */
    const char *password; /* or NULL */
    uint64_t connect_timeout_ms;
    uint64_t timeout_ms; /* of a statement that names no other; 0: none */
    /* Concurrent requests; more are queued. A quarter is reserved for ch_query, so that slow
     * uploads do not delay the statements that finish a transaction. */
    size_t connections_max;
    size_t proxy_connections_max; /* counted separately; more get BUSY */
    size_t queue_max;             /* queued requests; more get CLICKHOUSE_UNAVAILABLE */
    /* A longer exception is truncated; any other longer answer is CLICKHOUSE_UNKNOWN. */
    size_t answer_bytes_max;
    size_t upload_buffer_bytes; /* per streaming request, high-water mark; default 256 KiB */
    /* Limits the memory of uploads and proxied requests; may be NULL. The client sets on_room. */
    struct budget *budget;
};

int ch_client_new(uv_loop_t *loop, const struct ch_client_config *config,
                  struct ch_client **ret_client, struct error *error);
uv_loop_t *ch_client_loop(const struct ch_client *client);
/* The name of the node's account. */
const char *ch_client_user(const struct ch_client *client);
/* The age of the oldest ch_query that ClickHouse is working on, or 0. */
uint64_t ch_client_waited_ms(const struct ch_client *client);
/* For the requests that are sent from now on. It must have no line break. */
void ch_client_set_password(struct ch_client *client, const char *password);
/* The number of statements that ClickHouse has answered so far, also with an exception. */
uint64_t ch_client_answers(const struct ch_client *client);
/* Ends the waiting requests as if they had timed out, and refuses later ones, with this reason.
 * NULL: send them again. Health checks go on. So does an ALTER of ours that was sent: a
 * frozen server may still carry it out, and only its answer tells when that is over. */
void ch_client_give_up(struct ch_client *client, const char *why);
/* Cancels all requests, runs their callbacks, frees the client, then calls on_closed. */
void ch_client_close(struct ch_client *client, void (*on_closed)(void *arg), void *arg);

/* Sends these settings with every later query of the node's account. An upload of a client's rows
 * gets only the first n_shared. A statement's own params come after them, and win. */
void ch_client_override(struct ch_client *client, const struct ch_param *settings, size_t n,
                        size_t n_shared);

/* Without its ZooKeeper, ClickHouse retries a read of system.zookeeper for over two minutes, by the
 * setting that INSERTs have for that. No copy can take over meanwhile. With `limits`, the account's
 * queries for rows get 1.5 seconds of retries, and then CLICKHOUSE_UNAVAILABLE. */
#define CH_READ_RETRIES     "insert_keeper_max_retries"
#define CH_READ_RETRIES_MAX "4"
void ch_client_limit_retries(struct ch_client *client, bool limits);
/* With `hushes`, routine statements stay out of system.query_log. */
#define CH_LOG_QUERIES "log_queries"
void ch_client_hush(struct ch_client *client, bool hushes);

struct ch_answer {
    int code;         /* 0 or an error above */
    int http_status;  /* 0 when there was no response */
    int ch_code;      /* ClickHouse's exception number, 0: none */
    const char *body; /* NUL-terminated; valid during the callback */
    size_t body_bytes;
    json_t *rows;        /* if the statement has a shape, and code is 0; incref to keep them */
    const char *summary; /* X-ClickHouse-Summary or "" */
    const char *reason;  /* curl's words for a failed connection, or "" */
    bool is_closed;      /* nothing listens at that address */
    struct error *error; /* set if code is not 0; may be moved out */
};
typedef void ch_answer_cb(void *arg, const struct ch_answer *answer);

/* True if this exception means that ClickHouse refused the user, password or address. */
bool ch_refuses_login(int ch_code);

struct ch_statement {
    const char *sql;               /* copied; an upload sends it in the URL, unless it is long */
    const char *query_id;          /* or NULL */
    const struct ch_param *params; /* copied */
    size_t n_params;
    const struct ch_param *account; /* ch_query only: login headers of another user; copied */
    size_t n_account;
    struct ch_shape shape; /* ch_query only: adds the FORMAT clause, and reads the rows */
    bool is_health_check;  /* ch_query only: it is never queued */
    bool is_routine;       /* even an idle node sends it, see ch_client_hush */
    bool is_own;           /* ch_upload only: no client has sent it, so it gets all overrides */
    /* For the whole request, including time in the queue; 0: the client's. An upload gets this long
     * in the queue, and again as described at ch_upload. */
    uint64_t timeout_ms;
    /* ch_query only: its time starts anew whenever the queue of queries moves. So a short timeout
     * finds a ClickHouse that hangs, and does not end a wait behind a crowd. */
    bool is_patient;
};
#define CH_NO_TIMEOUT UINT64_MAX

/* Runs a statement without a streamed body. Never NULL. */
struct ch_request *ch_query(struct ch_client *client, const struct ch_statement *statement,
                            ch_answer_cb *done, void *arg);

/*
 * Runs `INSERT INTO … FORMAT X` with a streamed, chunked body. The statement goes in the URL or, if
 * it is long, before the data. After ch_upload_write returned false, on_drain (may be NULL) is
 * called when less than half of upload_buffer_bytes is buffered. timeout_ms counts from
 * ch_upload_end and, while the buffer is full, from the last progress.
 */
struct ch_request *ch_upload(struct ch_client *client, const struct ch_statement *statement,
                             void (*on_drain)(void *arg), ch_answer_cb *done, void *arg);
/* False while the upload waits for a connection or for memory. Do not write before on_drain, so
 * that queued uploads use no memory. */
bool ch_upload_takes(const struct ch_request *request);
/* Names the limit that keeps uploads waiting, for "waits for …"; malloc'd. NULL: none waits, and a
 * new one would get a connection. */
char *ch_upload_obstacle(const struct ch_client *client);
size_t ch_uploads_waiting(const struct ch_client *client);
/* Bytes that a running upload reserves from the budget, including the caller's last read. */
size_t ch_upload_memory(const struct ch_client *client);
/* Copies all the data. False: wait for on_drain, because the buffer is full or the request is still
 * queued. Data is discarded if the server has already answered with an error. Do not call this
 * after done. */
bool ch_upload_write(struct ch_request *request, const void *data, size_t len);
/* Sends the terminating chunk. Without this call the statement never completes. */
void ch_upload_end(struct ch_request *request);
/* Closes the connection, so that ClickHouse sees a broken body; done gets CANCELLED. 18.16 inserts
 * a truncated body anyway, so the caller must retire the table that it wrote to. */
void ch_request_cancel(struct ch_request *request);

/* The next piece of a result, at most 256 KiB. Return false to pause until ch_download_resume. The
 * last piece comes even so. */
typedef bool ch_data_cb(void *arg, const void *data, size_t len);
/* Runs a SELECT, and streams its result. ClickHouse sends it when the query has succeeded, so it is
 * whole if done gets 0. A download is never queued, and is not counted in connections_max or in the
 * budget: the caller limits how many run. */
struct ch_request *ch_download(struct ch_client *client, const struct ch_statement *statement,
                               ch_data_cb *on_data, ch_answer_cb *done, void *arg);
void ch_download_resume(struct ch_request *request);

/* ---- calls to a server that is not ClickHouse ---- */

struct ch_call {
    const char *method, *path;
    const struct ch_param *params;
    size_t n_params;
    const struct ch_param *headers; /* the client's own login is not sent */
    size_t n_headers;
    const char *body; /* or NULL */
    bool streams;     /* the body follows, as after ch_upload */
    void (*on_drain)(void *arg);
    uint64_t timeout_ms; /* as in ch_statement, but 0: none */
};
/* Queued and limited like a statement; `call` is copied. done gets 0 for an answer of any status. */
struct ch_request *ch_call(struct ch_client *client, const struct ch_call *call, ch_answer_cb *done,
                           void *arg);
/* A request that is never sent: done gets this error, which is moved. It discards a body. */
struct ch_request *ch_call_refused(struct ch_client *client, struct error *error,
                                   ch_answer_cb *done, void *arg);

/* ---- proxied requests ---- */

struct ch_proxy_request {
    const char *method; /* GET, HEAD, POST, PUT, DELETE, OPTIONS … */
    const char *target; /* "/?query=…" */
    const struct ch_param *headers;
    size_t n_headers;
    int64_t body_bytes;  /* 0: none, -1: not known */
    uint64_t timeout_ms; /* for a request without a body; 0: none */
};

/* on_head and on_data run inside curl: they must not call any function of this header. */
struct ch_proxy_handler {
    /* Called once, with the answer's head. body_bytes -1: unknown. */
    void (*on_head)(void *arg, int status, const struct ch_param *headers, size_t n_headers,
                    int64_t body_bytes);
    /* The next piece of the body. Return false to pause until ch_proxy_resume. */
    bool (*on_data)(void *arg, const void *data, size_t len);
    void (*on_drain)(void *arg); /* as for ch_upload */
};

/*
 * Proxies a request unchanged, and streams both directions with back-pressure. It adds nothing, in
 * particular not the node's credentials. In both directions it drops framing headers and hop-by-hop
 * headers (RFC 9110 section 7.6.1), including those named in Connection. Chunk boundaries may
 * change. Write the body, if any, with ch_upload_write and ch_upload_end; the upload continues
 * until the answer ends.
 *
 * Each request opens a new connection, because a reused one could turn out dead after sending.
 *
 * done gets 0 if the answer is complete. Errors before on_head: BUSY, CLICKHOUSE_UNAVAILABLE,
 * CLICKHOUSE_UNKNOWN, CANCELLED. An error after on_head means that the answer is truncated. `from`
 * is copied; `handler` must live until done.
 */
struct ch_request *ch_proxy(struct ch_client *client, const struct ch_proxy_request *from,
                            const struct ch_proxy_handler *handler, ch_answer_cb *done, void *arg);
void ch_proxy_resume(struct ch_request *request);

#endif
