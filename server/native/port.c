/* SPDX-License-Identifier: Apache-2.0
 *
 * Listening and stopping; see native.h.
 */
#include "native/connection.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"

#define LISTEN_BACKLOG 511
#define SWEEP_MS       100U

static void sweep(uv_timer_t *timer)
{
    struct native_port *port = timer->data;
    uint64_t now_ms = clock_monotonic_ms();
    struct connection *connection;
    LIST_FOREACH (connection, &port->connections, link) /* none is freed in this turn */
        connection_sweep(connection, now_ms);
    if (port->n_connections)
        return;
    uv_timer_stop(timer);
    if (port->stop_ms)
        port->on_closed(port->on_closed_arg);
}

static void accepted(uv_stream_t *listener, int status)
{
    struct native_port *port = listener->data;
    if (status < 0)
        return;
    if (!uv_is_active((uv_handle_t *)&port->timer))
        uv_timer_start(&port->timer, sweep, SWEEP_MS, SWEEP_MS);
    metrics_set(METRIC_native_connections, (double)++port->n_connections, NULL);
    connection_accept(port);
}

void port_connection_closed(struct native_port *port)
{
    metrics_set(METRIC_native_connections, (double)--port->n_connections, NULL);
}

static int read_address(const char *key, const char *text, struct sockaddr_storage *ret_address,
                        struct error *error)
{
    if (address_parse(text, ret_address))
        return 0;
    return error_set(error, CHXA_E_INVALID_REQUEST,
                     "%s = \"%s\": expected an IP address or localhost, and a port", key, text);
}

int native_start(uv_loop_t *loop, const struct native_node *node, struct native_port **ret_port,
                 struct error *error)
{
    const struct config *config = node->config;
    struct sockaddr_storage address = {0}, clickhouse = {0};
    struct tls *tls = NULL;
    if (read_address("native_listen", config->native_listen, &address, error) ||
        read_address("clickhouse_native", config->clickhouse_native, &clickhouse, error) ||
        (*config->tls_certificate && tls_new(config, LINK_READ_BYTES, &tls, error)))
        return error->code;
    struct native_port *port = *ret_port = mem_alloc(sizeof *port);
    port->node = *node;
    port->clickhouse = clickhouse;
    port->tls = tls;
    port->buffers = link_buffers_new();
    LIST_INIT(&port->connections);
    uv_tcp_init(loop, &port->listener);
    uv_timer_init(loop, &port->timer);
    port->listener.data = port->timer.data = port;
    int status = uv_tcp_bind(&port->listener, (const struct sockaddr *)&address, 0);
    if (status == 0)
        status = uv_listen((uv_stream_t *)&port->listener, LISTEN_BACKLOG, accepted);
    if (status < 0)
        return error_set(error, CHXA_E_IO_FAILED, "cannot listen on %s: %s", config->native_listen,
                         uv_strerror(status));
    port->address = address_text(&port->listener);
    metrics_set(METRIC_native_connections, 0, NULL);
    return 0;
}

const char *native_address(const struct native_port *port)
{
    return port->address;
}

static void reloaded(void *arg)
{
    (void)arg;
}

void native_reload(struct native_port *port)
{
    if (port->tls)
        tls_reload(port->tls, port->listener.loop, reloaded, NULL);
}

void native_stop(struct native_port *port, uint64_t deadline_ms, void (*on_closed)(void *arg),
                 void *arg)
{
    port->stop_ms = clock_monotonic_ms() + deadline_ms;
    port->on_closed = on_closed;
    port->on_closed_arg = arg;
    uv_close((uv_handle_t *)&port->listener, NULL);
    uv_timer_start(&port->timer, sweep, 0, SWEEP_MS);
}
