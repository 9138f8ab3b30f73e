/* SPDX-License-Identifier: Apache-2.0
 *
 * One socket of a native connection: the client's, which may have TLS, or that to ClickHouse.
 *
 * A link holds only what the kernel has not taken yet. Its owner stops reading the other link while
 * link_is_full, so a connection holds at most one read in each direction.
 *
 * Threads: the loop's. No callback runs inside a call of the owner.
 */
#ifndef CHXA_NATIVE_LINK_H
#define CHXA_NATIVE_LINK_H

#include "http/tls.h"

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define LINK_READ_BYTES ((size_t)256 * 1024)

struct link;

/* What all links of a port use, within one call. */
struct link_buffers {
    char read[LINK_READ_BYTES];
    int pipe[2]; /* -1: there is none, so links copy */
};

struct link_handler {
    void (*got)(struct link *link, const char *data, size_t len);
    /* It has connected, a write is done, or is_over was set. */
    void (*changed)(struct link *link);
    void (*closed)(struct link *link);
};

struct link {
    uv_tcp_t tcp;
    const struct link_handler *handler;
    void *owner;
    struct link_buffers *buffers;
    struct link *onward; /* see link_pass */
    struct tls *tls;     /* or NULL */
    struct ssl_st *ssl;
    uv_connect_t connect;
    uv_shutdown_t shutdown;
    size_t n_writes;
    unsigned n_quiet;           /* its owner counts it up, and a read resets it */
    uint64_t read_ms, wrote_ms; /* monotonic: the last progress, or the start of the wait for it */
    bool is_connected, is_reading, is_closing;
    bool is_over; /* nothing more can be read */
    int failure;  /* libuv's code, if that is not for an ordinary end */
};

/* Returns new buffers for a port's links. They are never freed. */
struct link_buffers *link_buffers_new(void);

/* Initialises a zeroed link. It must then be closed in any case. */
void link_init(struct link *link, uv_loop_t *loop, struct link_buffers *buffers,
               const struct link_handler *handler, void *owner);
bool link_accept(struct link *link, uv_stream_t *listener, struct tls *tls);
void link_connect(struct link *link, const struct sockaddr_storage *address);

/* Starts or stops reading. */
void link_read(struct link *link, bool wanted);
/* Lets the link's input go straight to `onward`, without `got`, which saves two copies. NULL turns
 * that off. */
void link_pass(struct link *link, struct link *onward);
/* Sends the bytes, and copies what it cannot write at once. A failure shows when the link is
 * read. */
void link_send(struct link *link, const void *data, size_t len);
bool link_is_full(const struct link *link);
/* Ends the stream that it sends, after what is queued. */
void link_end(struct link *link);
/* Closes the link, and drops what is queued. Calling it again is harmless. */
void link_close(struct link *link);

#endif
