/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS between the socket and connection.c. It decrypts what libuv has read, and encrypts what
 * libuv will write. It does no I/O of its own, so connection.c's limits, time-outs and
 * back-pressure hold for TLS as they do without it.
 *
 * Threads: the loop's. Only files are read on another one.
 */
#ifndef CHXA_HTTP_TLS_H
#define CHXA_HTTP_TLS_H

#include "base/buf.h"
#include "base/config.h"
#include "base/error.h"

#include <stddef.h>
#include <uv.h>

/* OpenSSL buffers an incomplete record, so one read can yield this much extra plaintext. */
#define TLS_RECORD_BYTES (17u * 1024u)

struct ssl_st; /* OpenSSL's SSL: one connection */
struct tls;    /* the certificate in use, and buffers that all connections share */

/* Loads the configured files; config must outlive the result. read_bytes_max: the largest input to
 * tls_decrypt. INVALID_REQUEST: the message names the bad file. */
int tls_new(const struct config *config, size_t read_bytes_max, struct tls **ret_tls,
            struct error *error);
void tls_free(struct tls *tls);
/* Reloads the files on a worker thread, for new connections. If they are bad, it logs that and
 * keeps the old certificate. tls must live until done is called, on a later turn. False: a reload
 * is already running; it will read the files once more, and this call's done is not called. */
bool tls_reload(struct tls *tls, uv_loop_t *loop, void (*done)(void *arg), void *arg);

/* ---- one connection ---- */

struct ssl_st *tls_accept(struct tls *tls);
void tls_drop(struct ssl_st *ssl);            /* NULL is allowed */
bool tls_is_new(const struct ssl_st *ssl);    /* nothing was received yet */
bool tls_is_shaken(const struct ssl_st *ssl); /* the handshake is over */

enum tls_input {
    TLS_MORE,  /* more may come */
    TLS_ENDED, /* the client sent close_notify */
    TLS_FAILED /* the input is not TLS or was tampered with, or the client is refused */
};
/* Consumes all of data. *ret_plain is valid until the next call. Always send tls_output afterwards:
 * it may have the next handshake message, or the reason for a refusal. */
enum tls_input tls_decrypt(struct tls *tls, struct ssl_st *ssl, const char *data, size_t len,
                           const char **ret_plain, size_t *ret_len);
/* After the handshake. False: the connection is broken. */
bool tls_encrypt(struct tls *tls, struct ssl_st *ssl, const void *data, size_t len);
/* Adds close_notify to the output. Without it, the client treats the stream as truncated. */
void tls_end(struct tls *tls, struct ssl_st *ssl);
/* The bytes to send after the calls above. Call tls_sent before serving another connection. */
const struct buf *tls_output(const struct tls *tls);
void tls_sent(struct tls *tls);

#endif
