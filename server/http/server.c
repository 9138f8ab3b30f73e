/* SPDX-License-Identifier: Apache-2.0
 *
 * Listening and stopping; see http.h. The server is freed and on_closed is called when its last
 * handle and connection have closed. Unanswered requests live on as orphans, which need no server.
 */
#include "base/mem.h"
#include "http/address.h"
#include "http/http_private.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define LISTEN_BACKLOG 511

static void server_free(struct http_server *server)
{
    void (*on_closed)(void *) = server->on_closed;
    void *arg = server->on_closed_arg;
    free(server->address);
    free(server->read_buffer);
    tls_free(server->tls);
    free(server);
    if (on_closed)
        on_closed(arg);
}

static void server_handle_closed(uv_handle_t *handle)
{
    struct http_server *server = handle->data;
    if (--server->handles == 0)
        server_free(server);
}

/* The stop timer is the last handle. It is closed when no connections are left. */
static void server_close_timer(struct http_server *server)
{
    if (server->stopping && server->n_conns == 0 && !server->finished) {
        server->finished = true;
        uv_close((uv_handle_t *)&server->stop_timer, server_handle_closed);
    }
}

void server_conn_closed(struct http_server *server)
{
    server->n_conns--;
    server_close_timer(server);
}

static void server_connected(uv_stream_t *listener, int status)
{
    if (status == 0)
        conn_accept(listener->data);
}

int http_server_start(uv_loop_t *loop, const struct config *config, struct budget *budget,
                      http_handler *handler, void *arg, struct http_server **ret_server,
                      struct error *error)
{
    struct sockaddr_storage address = {0};
    if (!address_parse(config->listen, &address))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "cannot listen on %s: expected host:port or [IPv6]:port", config->listen);
    struct tls *tls = NULL;
    int code = *config->tls_certificate ? tls_new(config, HTTP_READ_BYTES, &tls, error) : 0;
    if (code)
        return code;
    struct http_server *server = mem_alloc(sizeof *server);
    server->tls = tls;
    server->loop = loop;
    server->config = config;
    server->budget = budget;
    server->handler = handler;
    server->arg = arg;
    server->read_buffer = mem_alloc(HTTP_READ_BYTES);
    server->listener.data = server->stop_timer.data = server;
    uv_tcp_init(loop, &server->listener);
    uv_timer_init(loop, &server->stop_timer);
    server->handles = 2;
    code = uv_tcp_bind(&server->listener, (const struct sockaddr *)&address, 0);
    if (code == 0)
        code = uv_listen((uv_stream_t *)&server->listener, LISTEN_BACKLOG, server_connected);
    if (code < 0) {
        error_set(error, CHXA_E_IO_FAILED, "cannot listen on %s: %s", config->listen,
                  uv_strerror(code));
        http_server_stop(server, 0, NULL, NULL);
        return CHXA_E_IO_FAILED;
    }
    server->address = address_text(&server->listener);
    *ret_server = server;
    return 0;
}

const char *http_server_address(const struct http_server *server)
{
    return server->address;
}

size_t http_server_connections(const struct http_server *server)
{
    return server->n_conns;
}

static void server_reloaded(void *arg)
{
    struct http_server *server = arg;
    if (--server->handles == 0)
        server_free(server);
}

bool http_server_reload(struct http_server *server)
{
    if (server->tls == NULL)
        return false;
    if (tls_reload(server->tls, server->loop, server_reloaded, server))
        server->handles++;
    return true;
}

static void server_stop_expired(uv_timer_t *timer)
{
    struct http_server *server = timer->data;
    for (struct http_conn *conn = server->conns, *next; conn; conn = next) {
        next = conn->next; /* conn_close only frees on a later turn */
        conn_close(conn);
    }
}

void http_server_stop(struct http_server *server, uint64_t deadline_ms,
                      void (*on_closed)(void *arg), void *arg)
{
    assert(!server->stopping);
    server->stopping = true;
    server->on_closed = on_closed;
    server->on_closed_arg = arg;
    uv_close((uv_handle_t *)&server->listener, server_handle_closed);
    uv_timer_start(&server->stop_timer, server_stop_expired, deadline_ms, 0);
    for (struct http_conn *conn = server->conns, *next; conn; conn = next) {
        next = conn->next;
        conn_retire(conn);
    }
    server_close_timer(server);
}
