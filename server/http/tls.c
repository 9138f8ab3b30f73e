/* SPDX-License-Identifier: Apache-2.0
 *
 * See tls.h. OpenSSL reads from `in` and writes to `out` through a BIO of ours. Both are used only
 * within one call of this file, so that all connections can share them, and an idle connection
 * holds no buffers.
 */
#include "http/tls.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"

#include <assert.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define OUTPUT_KEPT_BYTES (512u * 1024u)
#define EXPIRES_SOON_S    (14 * 86400)

struct tls {
    const struct config *config;
    SSL_CTX *context; /* for new connections; existing ones keep a reference to theirs */
    BIO_METHOD *method;
    const char *in;
    size_t in_len;
    struct buf out;
    char *plain; /* decrypted input; capacity plain_bytes */
    size_t plain_bytes;
    /* a reload */
    uv_work_t work; /* while loading, the worker owns this, next and error */
    bool loading, again;
    SSL_CTX *next;
    struct error error;
    void (*done)(void *arg);
    void *arg;
};

/* ---- the files ---- */

/* A key with a passphrase is refused; OpenSSL would ask for it on the terminal. */
static int no_passphrase(char *to, int room, int writing, void *arg)
{
    (void)to, (void)room, (void)writing, (void)arg;
    return -1;
}

static const char *reason_text(unsigned long number)
{
    const char *reason = ERR_reason_error_string(number);
    return ERR_SYSTEM_ERROR(number) ? strerror(ERR_GET_REASON(number))
           : reason                 ? reason
                                    : "unknown error";
}

static int file_wrong(const char *key, const char *path, struct error *error)
{
    error_set(error, CHXA_E_INVALID_REQUEST, "%s = \"%s\": cannot use it: %s", key, path,
              reason_text(ERR_peek_error())); /* the first error is the cause */
    ERR_clear_error();
    return CHXA_E_INVALID_REQUEST;
}

static int clients_need_certificate(SSL_CTX *context, const char *path, struct error *error)
{
    STACK_OF(X509_NAME) *names = SSL_load_client_CA_file(path);
    if (names == NULL || SSL_CTX_load_verify_file(context, path) != 1) {
        sk_X509_NAME_pop_free(names, X509_NAME_free);
        return file_wrong("tls_client_ca", path, error);
    }
    SSL_CTX_set_client_CA_list(context, names);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    return 0;
}

/* Any thread. */
static int context_load(const struct config *config, SSL_CTX **ret_context, struct error *error)
{
    SSL_CTX *context = mem_made(SSL_CTX_new(TLS_server_method()));
    ERR_clear_error();
    SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    /* Clients keep their sessions in tickets. A new context has new ticket keys, so every client
     * must authenticate again after a reload. */
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_session_id_context(context, (const unsigned char *)"chxad", 5);
    SSL_CTX_set_default_passwd_cb(context, no_passphrase);
    int code = 0;
    if (SSL_CTX_use_certificate_chain_file(context, config->tls_certificate) != 1)
        code = file_wrong("tls_certificate", config->tls_certificate, error);
    else if (SSL_CTX_use_PrivateKey_file(context, config->tls_key, SSL_FILETYPE_PEM) != 1)
        code = file_wrong("tls_key", config->tls_key, error);
    else if (SSL_CTX_get0_certificate(context) == NULL) /* OpenSSL has a slot for each key type */
        code = error_set(error, CHXA_E_INVALID_REQUEST,
                         "tls_key = \"%s\": the key does not belong to tls_certificate",
                         config->tls_key);
    else if (*config->tls_client_ca)
        code = clients_need_certificate(context, config->tls_client_ca, error);
    if (code)
        SSL_CTX_free(context);
    else
        *ret_context = context;
    return code;
}

/* Clients and other nodes connect to our URL, and check its host against the certificate. */
static void check_host(const struct config *config, X509 *certificate)
{
    const char *url = *config->advertise ? config->advertise : config->listen;
    const char *slashes = strstr(url, "://");
    char *host = mem_strdup(slashes ? slashes + 3 : url);
    char *start = host + (*host == '[');
    start[strcspn(start, *host == '[' ? "]" : ":/")] = '\0';
    if (X509_check_host(certificate, start, 0, 0, NULL) != 1 &&
        X509_check_ip_asc(certificate, start, 0) != 1)
        log_warn("the TLS certificate is not for this node's URL, so clients refuse it: set "
                 "advertise to https:// and a name in the certificate",
                 "file=\"%s\" url=\"%s\"", config->tls_certificate, url);
    free(host);
}

static void context_use(struct tls *tls, SSL_CTX *context)
{
    SSL_CTX_free(tls->context);
    tls->context = context;
    X509 *certificate = SSL_CTX_get0_certificate(context);
    check_host(tls->config, certificate);
    struct tm end = {0};
    ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end);
    time_t expires = timegm(&end);
    char text[32];
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &end);
    metrics_set(METRIC_tls_certificate_expires_seconds, (double)expires, NULL);
    int64_t left = (int64_t)expires - (int64_t)(clock_wall_ms() / 1000);
    if (left < EXPIRES_SOON_S)
        log_warn(left < 0 ? "the TLS certificate has expired: clients refuse it"
                          : "the TLS certificate expires soon: replace it, then send SIGHUP",
                 "file=\"%s\" expires=%s", tls->config->tls_certificate, text);
    else
        log_info("TLS certificate loaded", "file=\"%s\" expires=%s", tls->config->tls_certificate,
                 text);
}

static void reload_work(uv_work_t *work)
{
    struct tls *tls = work->data;
    context_load(tls->config, &tls->next, &tls->error);
}

static void reload_worked(uv_work_t *work, int status)
{
    struct tls *tls = work->data;
    assert(status == 0); /* nobody cancels it */
    if (tls->next)
        context_use(tls, tls->next);
    else
        log_error("cannot load the new TLS certificate: still using the old one", "reason=\"%s\"",
                  error_message(&tls->error));
    tls->next = NULL;
    error_clear(&tls->error);
    if (tls->again) {
        tls->again = false;
        uv_queue_work(work->loop, work, reload_work, reload_worked);
        return;
    }
    tls->loading = false;
    tls->done(tls->arg);
}

bool tls_reload(struct tls *tls, uv_loop_t *loop, void (*done)(void *arg), void *arg)
{
    if (tls->loading) {
        tls->again = true;
        return false;
    }
    tls->loading = true;
    tls->done = done;
    tls->arg = arg;
    tls->work.data = tls;
    uv_queue_work(loop, &tls->work, reload_work, reload_worked);
    return true;
}

/* ---- encrypting and decrypting ---- */

static int wire_read(BIO *bio, char *to, int room)
{
    struct tls *tls = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    size_t len = tls->in_len < (size_t)room ? tls->in_len : (size_t)room;
    if (len == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    memcpy(to, tls->in, len);
    tls->in += len;
    tls->in_len -= len;
    return (int)len;
}

static int wire_write(BIO *bio, const char *data, int len)
{
    struct tls *tls = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    buf_append(&tls->out, data, (size_t)len);
    return len;
}

static long wire_control(BIO *bio, int command, long number, void *arg)
{
    (void)bio, (void)number, (void)arg;
    return command == BIO_CTRL_FLUSH;
}

int tls_new(const struct config *config, size_t read_bytes_max, struct tls **ret_tls,
            struct error *error)
{
    SSL_CTX *context;
    int code = context_load(config, &context, error);
    if (code)
        return code;
    struct tls *tls = mem_alloc(sizeof *tls);
    tls->config = config;
    tls->plain_bytes = read_bytes_max + TLS_RECORD_BYTES;
    tls->plain = mem_alloc(tls->plain_bytes);
    tls->method = mem_made(BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "chxad"));
    BIO_meth_set_read(tls->method, wire_read);
    BIO_meth_set_write(tls->method, wire_write);
    BIO_meth_set_ctrl(tls->method, wire_control);
    context_use(tls, context);
    *ret_tls = tls;
    return 0;
}

void tls_free(struct tls *tls)
{
    if (tls == NULL)
        return;
    assert(!tls->loading);
    SSL_CTX_free(tls->context);
    BIO_meth_free(tls->method);
    buf_clear(&tls->out);
    free(tls->plain);
    free(tls);
}

SSL *tls_accept(struct tls *tls)
{
    SSL *ssl = mem_made(SSL_new(tls->context));
    BIO *bio = mem_made(BIO_new(tls->method));
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl, bio, bio);
    SSL_set_accept_state(ssl);
    return ssl;
}

void tls_drop(SSL *ssl)
{
    SSL_free(ssl);
}

bool tls_is_new(const SSL *ssl)
{
    return SSL_in_before(ssl);
}

bool tls_is_shaken(const SSL *ssl)
{
    return SSL_is_init_finished(ssl);
}

enum tls_input tls_decrypt(struct tls *tls, SSL *ssl, const char *data, size_t len,
                           const char **ret_plain, size_t *ret_len)
{
    size_t plain = 0, got;
    tls->in = data;
    tls->in_len = len;
    ERR_clear_error();
    while (SSL_read_ex(ssl, tls->plain + plain, tls->plain_bytes - plain, &got))
        plain += got;
    tls->in_len = 0;
    *ret_plain = tls->plain;
    *ret_len = plain;
    switch (SSL_get_error(ssl, 0)) {
    case SSL_ERROR_WANT_READ:
        return TLS_MORE;
    case SSL_ERROR_ZERO_RETURN:
        return TLS_ENDED;
    default:
        log_debug("TLS failed", "reason=\"%s\"", reason_text(ERR_peek_error()));
        return TLS_FAILED;
    }
}

bool tls_encrypt(struct tls *tls, SSL *ssl, const void *data, size_t len)
{
    size_t written = 0;
    assert(tls->in_len == 0);
    ERR_clear_error();
    return len == 0 || (SSL_write_ex(ssl, data, len, &written) && written == len);
}

void tls_end(struct tls *tls, SSL *ssl)
{
    assert(tls->in_len == 0);
    ERR_clear_error();
    if (SSL_is_init_finished(ssl))
        SSL_shutdown(ssl);
}

const struct buf *tls_output(const struct tls *tls)
{
    return &tls->out;
}

void tls_sent(struct tls *tls)
{
    tls->out.len = 0;
    if (tls->out.cap > OUTPUT_KEPT_BYTES)
        buf_clear(&tls->out);
}
