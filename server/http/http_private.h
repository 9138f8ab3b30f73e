/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared by the files that implement http.h: server.c (listening, stopping), connection.c (bytes in
 * and out, states, time-outs), request.c (the handlers' API). Nobody else includes this.
 *
 * Lifetimes. A connection is freed in the close callback of its last handle. A request belongs to
 * its connection while that lives (request->conn set); then it is an orphan until the handler has
 * replied. It is freed on a turn of its own: when its answer is written, or, as an orphan, in
 * request_deferred. So no function that a handler calls frees an object that is still in use on the
 * stack.
 */
#ifndef CHXA_HTTP_HTTP_PRIVATE_H
#define CHXA_HTTP_HTTP_PRIVATE_H

#include "base/buf.h"
#include "http/head.h"
#include "http/http.h"
#include "http/parser.h"
#include "http/reply.h"
#include "http/tls.h"

#include <netinet/in.h>

/* One read, into the loop's shared buffer. Heads are read in small steps, because what follows a
 * head (pipelined requests, the start of a body) is kept per connection. */
#define HTTP_READ_BYTES      (256u * 1024u)
#define HTTP_READ_HEAD_BYTES (16u * 1024u)
/* For chunked bodies. A pause may leave this much unparsed per connection. */
#define HTTP_READ_CHUNK_BYTES (128u * 1024u)
/* A head or collected body up to this size does not count against the budget. */
#define HTTP_FREE_BYTES (32u * 1024u)
#define HTTP_LINGER_MS  2000u
/* High-water mark for the unsent bytes of a streamed reply. */
#define HTTP_REPLY_BYTES  (256u * 1024u)
#define HTTP_REFUSALS_MAX 64u /* connections above http_connections_max that get BUSY */

#define HTTP_CONTINUE "HTTP/1.1 100 Continue\r\n\r\n"

#define HTTP_TLS_REPLIES_MAX 64u /* TLS protocol replies that a client may leave unread */

struct http_conn;

struct http_server {
    uv_loop_t *loop;
    const struct config *config;
    struct tls *tls; /* NULL: plain HTTP */
    struct budget *budget;
    http_handler *handler;
    void *arg;
    uv_tcp_t listener;
    uv_timer_t stop_timer;
    char *address;           /* owned */
    char *read_buffer;       /* owned, HTTP_READ_BYTES; used only between alloc and read callback */
    struct http_conn *conns; /* list of all connections */
    size_t n_conns;
    unsigned handles; /* open listener and timer, plus a running reload */
    bool stopping;
    bool finished; /* the last handle is closing */
    void (*on_closed)(void *arg);
    void *on_closed_arg;
};

/*
 *          HEAD <───────────────────────────────┐
 *            │ head complete: handler called    │ answer written, body over
 *            ├─────────────no body──────> WAIT ─┤
 *            v                             ^    │ the same, but to be closed
 *          BODY ──body over or broken──────┤    v
 *            │                             │  LINGER ──client closed, limit──> CLOSED
 *            └──replied early──> DRAIN ────┘
 *                                   └──over a limit──> LINGER
 *
 * Any state goes to CLOSED when the connection breaks, the client does not take its answer, or the
 * server's stop deadline passes.
 */
enum conn_state {
    CONN_HEAD,   /* between requests, or in the middle of a head */
    CONN_BODY,   /* the handler was called, and the body has not ended */
    CONN_WAIT,   /* nothing to parse until the answer is written */
    CONN_DRAIN,  /* answered; the rest of the body is discarded */
    CONN_LINGER, /* our side is shut; bytes are thrown away until the client closes */
    CONN_CLOSED, /* handles are closing */
};

struct http_conn {
    uv_tcp_t tcp;
    struct ssl_st *ssl; /* between the socket and conn_take / conn_write; NULL: plain HTTP */
    uv_timer_t timer;
    uv_idle_t kick; /* open only while a conn_advance is scheduled */
    struct http_server *server;
    struct http_conn *prev;
    struct http_conn *next;
    enum conn_state state;
    struct http_parser parser;
    size_t held;     /* budget reserved for the incomplete head */
    struct buf rest; /* bytes read and not parsed yet, from rest_at on */
    size_t rest_at;
    struct http_request *request;   /* until its answer is written */
    char address[INET6_ADDRSTRLEN]; /* the client's */
    size_t drained_bytes;
    uint64_t input_deadline_ms; /* loop's time; 0: none */
    uint64_t write_deadline_ms;
    uint64_t interim_deadline_ms;
    uint64_t timer_due_ms; /* 0: not running */
    size_t write_left;     /* size of the write queue when write_deadline_ms was set */
    unsigned writes;       /* not finished yet */
    size_t write_bytes;    /* their size, including sent bytes that libuv has not reported */
    unsigned tls_replies;  /* TLS protocol replies since the write queue was last empty */
    unsigned handles;      /* not closed yet */
    bool reading;          /* uv_read_start is on */
    bool eof;              /* the client has shut its side */
    bool ended;            /* TLS close_notify arrived; eof follows once the input is used */
    bool surplus;          /* over http_connections_max: to be refused */
    bool failed;           /* a write failed: to be closed on the next turn */
    bool reset;            /* close with a reset, which cannot look like a complete answer */
    bool kicked;
    bool close_after; /* no further request on this connection */
};

struct http_request {
    struct http_conn *conn; /* NULL: an orphan */
    uv_loop_t *loop;
    struct http_head head;
    char address[INET6_ADDRSTRLEN];
    uint64_t received_bytes;
    uint64_t bytes_max;
    struct http_body_handler reader;
    void *reader_arg;
    void (*gone)(struct http_request *request, void *arg);
    void *gone_arg;
    uint64_t interim_ms;   /* see http_request_keep_waiting; 0: no more are sent */
    uint64_t n_interims;   /* each was a 100 Continue that the client did not expect */
    uint64_t interims_max; /* 0: no limit */
    unsigned n_probes;     /* calls of http_request_probe since the client has shut its side */
    struct budget *budget; /* the server's, which a request may outlive */
    size_t held;           /* budget reserved for the head and the collected body */
    bool no_memory;
    struct buf collected;
    void (*collect_done)(struct http_request *request, void *arg, int code, const char *body,
                         size_t len);
    void *collect_arg;
    uv_idle_t turn; /* open only while request_deferred is scheduled */
    bool deferred;
    bool reading; /* http_request_read was called */
    bool paused;
    bool reads_on;   /* body callbacks continue after the reply has begun */
    bool body_over;  /* on_end or on_abort was called, or will never be */
    bool body_whole; /* for an orphan: the whole body had arrived */
    bool continue_sent;
    bool replied;   /* the reply has begun */
    bool piecewise; /* the reply is streamed, and has not ended */
    /* for a streamed reply */
    void (*drain)(struct http_request *request, void *arg);
    void *drain_arg;
    bool drain_owed;
    bool reply_chunked;
    bool reply_bodiless;       /* HEAD, 204, 304: data is dropped */
    uint64_t reply_bytes_left; /* when not chunked */
};

/* ---- connection.c ---- */

void conn_accept(struct http_server *server);
/* Closes the connection. Its request, if any, is notified and becomes an orphan. */
void conn_close(struct http_conn *conn);
/* Schedules conn_advance for a later turn. */
void conn_kick(struct http_conn *conn);
/* Closes the connection now if it is idle, else after its answer is written. */
void conn_retire(struct http_conn *conn);
/* Starts or stops reading from the socket, depending on the state and the request. */
void conn_update(struct http_conn *conn);
/* Copies and sends. A failure closes the connection on a later turn. */
void conn_write(struct http_conn *conn, const void *data, size_t len, const void *more,
                size_t more_len);
/* Starts the next interval of http_request_keep_waiting. */
void conn_await_interim(struct http_conn *conn);
/* The handler has replied, or begun to. Decides what happens to the unread body. */
void conn_replied(struct http_conn *conn);
/* A streamed reply has ended. Unless `whole`, the connection closes after the last write. */
void conn_reply_over(struct http_conn *conn, bool whole);
/* True if, so far, the connection will stay open for another request. */
bool conn_keeps_alive(const struct http_conn *conn);

/* ---- request.c ---- */

struct http_request *request_new(struct http_conn *conn, struct http_head *head);
/* Calls `closed` and frees the request. Call it only from the loop, never inside a handler. */
void request_free(struct http_request *request);
void request_orphan(struct http_request *request, bool body_whole);
/* The number of requests that have outlived their connection. */
size_t request_orphans(void);
/* Some of the reply was sent. */
void request_drained(struct http_request *request);
void request_deliver(struct http_request *request, const char *data, size_t len);
void request_body_end(struct http_request *request);
void request_body_abort(struct http_request *request, int code);

/* ---- server.c ---- */

void server_conn_closed(struct http_server *server);

#endif
