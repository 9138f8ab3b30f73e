/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS for the tests of server/http: a certificate made in memory, and a thread that speaks TLS to
 * the server for a client that does not. With it the tests of plain HTTP run over TLS as they are:
 * a program that defines HTTP_OVER_TLS before http_client.h has one behind every connection.
 */
#ifndef CHXA_TESTS_TLS_CLIENT_H
#define CHXA_TESTS_TLS_CLIENT_H

#include <check.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

/* Writes a new key and its certificate into the file, instead of what is there. */
static inline void tls_make_certificate(int fd, long seconds)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    X509_set_version(certificate, 2);
    X509_gmtime_adj(X509_getm_notBefore(certificate), -1000);
    X509_gmtime_adj(X509_getm_notAfter(certificate), seconds);
    X509_set_pubkey(certificate, key);
    ck_assert_int_gt(X509_sign(certificate, key, EVP_sha256()), 0);
    ck_assert_int_eq(ftruncate(fd, 0), 0);
    lseek(fd, 0, SEEK_SET);
    FILE *file = fdopen(dup(fd), "w");
    ck_assert(PEM_write_X509(file, certificate));
    ck_assert(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL));
    ck_assert_int_eq(fclose(file), 0);
    X509_free(certificate);
    EVP_PKEY_free(key);
}

/* The path of a file in memory with both. It lives as long as the process. */
static inline char *tls_new_file(int *ret_fd)
{
    char *path;
    /* Relays may still run when the process exits, and would use what OpenSSL frees then. */
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
    *ret_fd = memfd_create("certificate", MFD_CLOEXEC);
    tls_make_certificate(*ret_fd, 30 * 86400);
    ck_assert_int_gt(asprintf(&path, "/proc/self/fd/%d", *ret_fd), 0);
    return path;
}

/* One for all connections, or the test of an idle connection's memory would count it each time. */
static SSL_CTX *tls_client_context;

static inline void tls_make_client_context(void)
{
    tls_client_context = SSL_CTX_new(TLS_client_method());
    SSL_CTX_clear_mode(tls_client_context, SSL_MODE_AUTO_RETRY); /* tickets come before answers */
}

/* The client's side of a connection; version 0: the newest. Certificates are not verified here. */
static inline SSL *tls_client(int fd, int version)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, tls_make_client_context);
    SSL *ssl = SSL_new(tls_client_context);
    SSL_set_max_proto_version(ssl, version);
    SSL_set_fd(ssl, fd);
    return ssl;
}

static inline SSL *tls_connect(int fd, int version)
{
    SSL *ssl = tls_client(fd, version);
    ck_assert_int_eq(SSL_connect(ssl), 1);
    return ssl;
}

/* ---- the thread ---- */

struct tls_relay {
    int plain, wire;
};

/* What the client sends. A close is a half-close: the answer may still come. */
static inline bool relay_up(struct tls_relay *relay, SSL *ssl)
{
    char bytes[65536];
    ssize_t n = recv(relay->plain, bytes, sizeof bytes, 0);
    if (n > 0)
        return SSL_write(ssl, bytes, (int)n) > 0;
    if (n == 0) {
        SSL_shutdown(ssl);
        shutdown(relay->wire, SHUT_WR);
    } else { /* a reset */
        struct linger linger = {1, 0};
        setsockopt(relay->wire, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
    }
    return false;
}

/* What the server sends; false at its end. */
static inline bool relay_down(struct tls_relay *relay, SSL *ssl)
{
    char bytes[16384];
    int n = SSL_read(ssl, bytes, sizeof bytes);
    if (n <= 0)
        return SSL_get_error(ssl, n) == SSL_ERROR_WANT_READ;
    for (ssize_t at = 0, sent; at < n; at += sent)
        if ((sent = send(relay->plain, bytes + at, (size_t)(n - at), MSG_NOSIGNAL)) < 0)
            return false;
    return true;
}

static inline void *relay_run(void *arg)
{
    struct tls_relay *relay = arg;
    SSL *ssl = tls_client(relay->wire, 0);
    bool shaken = SSL_connect(ssl) == 1; /* a server that stops closes what is not answered */
    struct pollfd fds[] = {{relay->wire, POLLIN, 0}, {relay->plain, POLLIN, 0}};
    while (shaken && poll(fds, 2, -1) > 0) {
        if (fds[1].revents && !relay_up(relay, ssl)) {
            fds[1].fd = -1;
            struct linger linger;
            socklen_t bytes = sizeof linger;
            getsockopt(relay->wire, SOL_SOCKET, SO_LINGER, &linger, &bytes);
            if (linger.l_onoff)
                break;
        }
        if (fds[0].revents && !relay_down(relay, ssl))
            break;
    }
    SSL_free(ssl);
    close(relay->wire);
    close(relay->plain);
    free(relay);
    return NULL;
}

/* Takes a connection to the server; returns one that speaks plain HTTP. */
static inline int tls_relay(int wire)
{
    struct tls_relay *relay = malloc(sizeof *relay);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t bytes = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, bytes), 0);
    ck_assert_int_eq(listen(listener, 1), 0);
    getsockname(listener, (struct sockaddr *)&address, &bytes);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, bytes), 0);
    *relay = (struct tls_relay){accept(listener, NULL, NULL), wire};
    close(listener);
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, relay_run, relay), 0);
    pthread_detach(thread);
    return fd;
}

#endif
