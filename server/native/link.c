/* SPDX-License-Identifier: Apache-2.0
 *
 * See link.h.
 */
#include "native/link.h"

#include "base/clock.h"
#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The kernel probes an idle peer after so long, so that a dead machine's connection ends. */
#define PROBE_SECONDS 60U

struct queued {
    uv_write_t request;
    char data[];
};

static uv_stream_t *stream_of(struct link *link)
{
    return (uv_stream_t *)&link->tcp;
}

static void set_over(struct link *link, int status)
{
    if (link->is_over)
        return;
    link_read(link, false);
    link->is_over = true;
    link->failure = status == UV_EOF ? 0 : status;
}

struct link_buffers *link_buffers_new(void)
{
    struct link_buffers *buffers = mem_alloc(sizeof *buffers);
    if (pipe2(buffers->pipe, O_NONBLOCK | O_CLOEXEC) < 0)
        buffers->pipe[0] = buffers->pipe[1] = -1;
    else /* a smaller pipe only takes more calls */
        fcntl(buffers->pipe[0], F_SETPIPE_SZ, (int)LINK_READ_BYTES);
    return buffers;
}

void link_init(struct link *link, uv_loop_t *loop, struct link_buffers *buffers,
               const struct link_handler *handler, void *owner)
{
    uv_tcp_init(loop, &link->tcp);
    link->tcp.data = link;
    link->handler = handler;
    link->owner = owner;
    link->buffers = buffers;
}

/* ---- connecting ---- */

static void set_connected(struct link *link)
{
    link->is_connected = true;
    uv_tcp_nodelay(&link->tcp, 1);
    uv_tcp_keepalive(&link->tcp, 1, PROBE_SECONDS);
}

bool link_accept(struct link *link, uv_stream_t *listener, struct tls *tls)
{
    if (uv_accept(listener, stream_of(link)) < 0)
        return false;
    link->tls = tls;
    link->ssl = tls ? tls_accept(tls) : NULL;
    set_connected(link);
    return true;
}

static void connected(uv_connect_t *request, int status)
{
    struct link *link = request->handle->data;
    if (link->is_closing)
        return;
    if (status < 0)
        set_over(link, status);
    else
        set_connected(link);
    link->handler->changed(link);
}

void link_connect(struct link *link, const struct sockaddr_storage *address)
{
    int status =
        uv_tcp_connect(&link->connect, &link->tcp, (const struct sockaddr *)address, connected);
    if (status < 0)
        set_over(link, status);
}

/* ---- sending ---- */

static void written(uv_write_t *request, int status)
{
    struct link *link = request->handle->data;
    (void)status;
    free(request);
    link->n_writes--;
    link->wrote_ms = clock_monotonic_ms();
    if (!link->is_closing)
        link->handler->changed(link);
}

/* Writes the bytes to the socket, and queues the rest. A failed write does not end the link,
 * because the peer's last bytes may still wait to be read. The read ends it. */
static void send_raw(struct link *link, const char *data, size_t len)
{
    uv_buf_t piece = {.base = (char *)(uintptr_t)data, .len = len};
    int sent = len && link->n_writes == 0 ? uv_try_write(stream_of(link), &piece, 1) : 0;
    size_t done = sent > 0 ? (size_t)sent : 0;
    if (done == len || (sent < 0 && sent != UV_EAGAIN))
        return;
    struct queued *queued = mem_realloc(NULL, sizeof *queued + len - done);
    memcpy(queued->data, data + done, len - done);
    piece = (uv_buf_t){.base = queued->data, .len = len - done};
    if (uv_write(&queued->request, stream_of(link), &piece, 1, written) < 0)
        free(queued);
    else if (link->n_writes++ == 0)
        link->wrote_ms = clock_monotonic_ms();
}

static void send_tls_output(struct link *link)
{
    send_raw(link, tls_output(link->tls)->data, tls_output(link->tls)->len);
    tls_sent(link->tls);
}

void link_send(struct link *link, const void *data, size_t len)
{
    if (link->is_closing || !link->is_connected || len == 0)
        return;
    if (link->ssl == NULL) {
        send_raw(link, data, len);
    } else if (tls_is_shaken(link->ssl) && tls_encrypt(link->tls, link->ssl, data, len)) {
        send_tls_output(link);
    } else {
        tls_sent(link->tls);
        set_over(link, UV_EPROTO);
    }
}

bool link_is_full(const struct link *link)
{
    return link->n_writes > 0;
}

void link_end(struct link *link)
{
    if (link->is_closing || !link->is_connected)
        return;
    if (link->ssl && link->failure == 0) {
        tls_end(link->tls, link->ssl);
        send_tls_output(link);
    }
    uv_shutdown(&link->shutdown, stream_of(link), NULL);
}

/* ---- reading ---- */

void link_pass(struct link *link, struct link *onward)
{
    link->onward = onward;
}

static bool can_splice(const struct link *link)
{
    const struct link *onward = link->onward;
    return onward && link->buffers->pipe[0] >= 0 && link->ssl == NULL && onward->ssl == NULL &&
           onward->is_connected && !onward->is_closing && !link_is_full(onward);
}

/* Moves input to the onward link through the pipe, which is empty again afterwards. Returns what
 * libuv's read would. */
static ssize_t splice_onward(struct link *link)
{
    struct link_buffers *buffers = link->buffers;
    uv_os_fd_t from = -1, to = -1;
    uv_fileno((uv_handle_t *)&link->tcp, &from);
    uv_fileno((uv_handle_t *)&link->onward->tcp, &to);
    ssize_t n = splice(from, NULL, buffers->pipe[1], NULL, LINK_READ_BYTES, SPLICE_F_NONBLOCK);
    if (n < 0)
        return errno == EAGAIN || errno == EINTR ? 0 : uv_translate_sys_error(errno);
    if (n == 0)
        return UV_EOF;
    ssize_t sent = splice(buffers->pipe[0], NULL, to, NULL, (size_t)n, SPLICE_F_NONBLOCK);
    size_t left = (size_t)(sent > 0 ? n - sent : n);
    if (left && read(buffers->pipe[0], buffers->read, left) != (ssize_t)left)
        abort(); /* the rest would go to another client */
    send_raw(link->onward, buffers->read, left);
    return n;
}

/* Gives libuv the shared read buffer, or an empty one if the link can splice. libuv then reads
 * nothing, and reports UV_ENOBUFS. */
static void allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    const struct link *link = handle->data;
    (void)suggested;
    *ret_buf =
        (uv_buf_t){.base = link->buffers->read, .len = can_splice(link) ? 0 : LINK_READ_BYTES};
}

static void was_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct link *link = stream->data;
    const char *data = buf->base;
    size_t len = n > 0 ? (size_t)n : 0;
    if (n == UV_ENOBUFS && can_splice(link))
        n = splice_onward(link);
    int status = n < 0 ? (int)n : 0;
    if (len && link->ssl) {
        enum tls_input input = tls_decrypt(link->tls, link->ssl, data, len, &data, &len);
        send_tls_output(link);
        status = input == TLS_MORE ? 0 : input == TLS_ENDED ? UV_EOF : UV_EPROTO;
    }
    if (n > 0) {
        link->read_ms = clock_monotonic_ms();
        link->n_quiet = 0;
    }
    if (len)
        link->handler->got(link, data, len);
    if (status < 0)
        set_over(link, status);
    if (n != 0 && !link->is_closing)
        link->handler->changed(link);
}

void link_read(struct link *link, bool wanted)
{
    wanted = wanted && link->is_connected && !link->is_over && !link->is_closing;
    if (wanted == link->is_reading)
        return;
    link->is_reading = wanted;
    link->read_ms = clock_monotonic_ms();
    if (wanted)
        uv_read_start(stream_of(link), allocate, was_read);
    else
        uv_read_stop(stream_of(link));
}

/* ---- closing ---- */

static void closed(uv_handle_t *handle)
{
    struct link *link = handle->data;
    tls_drop(link->ssl);
    link->ssl = NULL;
    link->handler->closed(link);
}

void link_close(struct link *link)
{
    if (link->is_closing)
        return;
    set_over(link, UV_EOF);
    link->is_closing = true;
    uv_close((uv_handle_t *)&link->tcp, closed);
}
