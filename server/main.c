/* SPDX-License-Identifier: Apache-2.0
 *
 * chxad: starts the components, and shuts them down.
 *
 * Start order: configuration, loop, ClickHouse client, HTTP (so that /healthz and /readyz answer),
 * coordinator, native port, store. After recovery, chxad prints "chxad ready on <address>".
 *
 * SIGTERM and SIGINT refuse new work and give running work stop_timeout_ms to finish. The rest can
 * be resumed. A second signal exits at once, which is safe, as is kill -9. SIGHUP reloads the TLS
 * certificate and the account's password.
 */
#include "api/api.h"
#include "base/clock.h"
#include "base/config.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "ch/account_reload.h"
#include "native/native.h"
#include "op/shards/peers.h"

#include <jansson.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define START_WAIT_MS 5000u /* as in chxad.service and install.md */

struct daemon {
    uv_loop_t loop;
    struct config config;
    struct ch_client *client;
    struct coord *coord;
    struct http_server *http;
    struct native_port *native; /* or NULL */
    struct store *store;
    struct api api;
    struct access *access;
    struct budget body_memory;
    char *address, *url;
    uv_signal_t sigterm, sigint, sighup;
    uv_timer_t start_timer;
    unsigned stopping_parts; /* the ports and the coordinator: still winding down */
    bool stopping;
};

/* sd_notify(3)'s protocol: one datagram to $NOTIFY_SOCKET. Nothing happens without systemd. */
static void notify_systemd(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    if (path == NULL || strlen(path) < 2 || strlen(path) >= sizeof to.sun_path)
        return;
    memcpy(to.sun_path, path, strlen(path));
    if (to.sun_path[0] == '@')
        to.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    ssize_t sent = sendto(fd, state, strlen(state), MSG_NOSIGNAL, (struct sockaddr *)&to,
                          (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path)));
    if (sent < 0)
        log_warn("cannot notify systemd", "state=%s", state);
    close(fd);
}

static void collect_metrics(void *arg)
{
    struct daemon *daemon = arg;
    if (!daemon->stopping) /* when stopping, this request may outlive the HTTP server */
        metrics_set(METRIC_http_connections, (double)http_server_connections(daemon->http), NULL);
    metrics_set(METRIC_body_memory_bytes, (double)daemon->body_memory.bytes, NULL);
}

static void ready(void *arg)
{
    struct daemon *daemon = arg;
    metrics_set(METRIC_start_time_seconds, (double)clock_wall_ms() / 1000.0, NULL);
    if (daemon->native)
        printf("chxad native port on %s\n", native_address(daemon->native));
    printf("chxad ready on %s\n", daemon->address);
    fflush(stdout);
    log_info("ready", "address=%s url=%s version=%s", daemon->address, daemon->url, CHXA_VERSION);
    uv_timer_stop(&daemon->start_timer);
    notify_systemd("READY=1\nSTATUS=");
}

/* ClickHouse or the store may be down indefinitely. Do not keep systemd waiting. */
static void start_takes_long(uv_timer_t *timer)
{
    (void)timer;
    notify_systemd("READY=1\nSTATUS=not ready: the log says what chxad waits for");
}

/* Exits as if by kill -9, which is always safe. The supervisor restarts chxad, which then waits for
 * the lock. */
static _Noreturn void outdated(void *arg)
{
    (void)arg;
    _exit(EXIT_FAILURE);
}

/* ---- stopping ---- */

static void client_closed(void *arg)
{
    struct daemon *daemon = arg;
    uv_stop(&daemon->loop);
}

static void store_closed(void *arg)
{
    struct daemon *daemon = arg;
    ch_client_close(daemon->client, client_closed, daemon);
}

static void part_stopped(void *arg)
{
    struct daemon *daemon = arg;
    if (--daemon->stopping_parts > 0)
        return;
    coord_halt(daemon->coord);
    peers_halt(coord_peers(daemon->coord));
    store_close(daemon->store, store_closed, daemon);
}

static void signalled(uv_signal_t *handle, int number)
{
    struct daemon *daemon = handle->data;
    if (daemon->stopping) {
        log_warn("second signal: exiting without waiting for running operations", "signal=%d",
                 number);
        _exit(1);
    }
    log_info("stopping", "signal=%d timeout_ms=%llu", number,
             (unsigned long long)daemon->config.stop_timeout_ms);
    notify_systemd("STOPPING=1");
    daemon->stopping = true;
    uv_timer_stop(&daemon->start_timer);
    daemon->stopping_parts = daemon->native ? 3 : 2;
    coord_stop(daemon->coord, daemon->config.stop_timeout_ms, part_stopped, daemon);
    http_server_stop(daemon->http, daemon->config.stop_timeout_ms, part_stopped, daemon);
    if (daemon->native)
        native_stop(daemon->native, daemon->config.stop_timeout_ms, part_stopped, daemon);
}

static void reload(uv_signal_t *handle, int number)
{
    struct daemon *daemon = handle->data;
    (void)number;
    if (daemon->stopping)
        return;
    if (daemon->native)
        native_reload(daemon->native);
    bool has_password = account_reload(&daemon->config, daemon->client);
    if (!http_server_reload(daemon->http) && !has_password)
        log_info("SIGHUP: nothing to reload, because neither tls_certificate nor "
                 "clickhouse_password_file is set",
                 "%s", "");
}

static void catch_signals(struct daemon *daemon)
{
    signal(SIGPIPE, SIG_IGN); /* writing to a client that went away is an error, not a signal */
    uv_signal_init(&daemon->loop, &daemon->sigterm);
    uv_signal_init(&daemon->loop, &daemon->sigint);
    uv_signal_init(&daemon->loop, &daemon->sighup);
    daemon->sigterm.data = daemon->sigint.data = daemon->sighup.data = daemon;
    uv_signal_start(&daemon->sigterm, signalled, SIGTERM);
    uv_signal_start(&daemon->sigint, signalled, SIGINT);
    uv_signal_start(&daemon->sighup, reload, SIGHUP);
}

/* ---- starting ---- */

static const char *none_if_empty(const char *text)
{
    return *text ? text : NULL;
}

static int start_client(struct daemon *daemon, struct error *error)
{
    const struct config *config = &daemon->config;
    struct ch_client_config client = {
        .url = config->clickhouse,
        .ca_file = none_if_empty(config->clickhouse_ca),
        .user = none_if_empty(config->clickhouse_user),
        .password = none_if_empty(config->clickhouse_password),
        .connect_timeout_ms = config->clickhouse_connect_timeout_ms,
        .timeout_ms = config->clickhouse_timeout_ms,
        .connections_max = config->clickhouse_connections_max,
        .proxy_connections_max = config->proxy_connections_max,
        .queue_max = config->clickhouse_queue_max,
        .answer_bytes_max = config->clickhouse_answer_bytes_max,
        .upload_buffer_bytes = config->upload_buffer_bytes,
        .budget = &daemon->body_memory,
    };
    daemon->body_memory.bytes_max = config->body_memory_bytes_max;
    return ch_client_new(&daemon->loop, &client, &daemon->client, error);
}

static int start_http(struct daemon *daemon, struct error *error)
{
    const struct config *config = &daemon->config;
    int code = http_server_start(&daemon->loop, config, &daemon->body_memory, api_handle,
                                 &daemon->api, &daemon->http, error);
    if (code)
        return code;
    daemon->address = mem_strdup(http_server_address(daemon->http));
    metrics_collect_add(collect_metrics, daemon);
    daemon->url =
        *config->advertise
            ? mem_strdup(config->advertise)
            : mem_printf("%s://%s", *config->tls_certificate ? "https" : "http", daemon->address);
    return 0;
}

static void make_coord(struct daemon *daemon)
{
    const struct config *config = &daemon->config;
    daemon->coord =
        coord_new(&daemon->loop, config, daemon->url, &daemon->body_memory, daemon->client);
    coord_on_ready(daemon->coord, ready, outdated, daemon);
    access_new(daemon->client, config, coord_caps(daemon->coord), &daemon->access);
    daemon->api = (struct api){
        .coord = daemon->coord,
        .access = daemon->access,
        .sessions = sessions_new(daemon->client, config, coord_caps(daemon->coord)),
        .config = config,
        .budget = &daemon->body_memory,
        .clickhouse = daemon->client,
    };
}

static int start_native(struct daemon *daemon, struct error *error)
{
    const struct native_node node = {
        .config = &daemon->config,
        .coord = daemon->coord,
        .access = daemon->access,
        .sessions = daemon->api.sessions,
        .budget = &daemon->body_memory,
    };
    if (*daemon->config.native_listen == '\0')
        return 0;
    return native_start(&daemon->loop, &node, &daemon->native, error);
}

static int start_store(struct daemon *daemon, struct error *error)
{
    int code = store_open(&daemon->loop, &daemon->config, daemon->url, coord_store_event,
                          daemon->coord, &daemon->store, error);
    if (code)
        return code;
    coord_set_store(daemon->coord, daemon->store);
    coord_set_peers(daemon->coord, peers_new(&daemon->config, daemon->client, daemon->store));
    return 0;
}

static void *json_alloc(size_t bytes)
{
    return mem_realloc(NULL, bytes);
}

int main(int argc, char *argv[])
{
    static struct daemon daemon;
    int exit_code = 0;
    /* jansson reports a failed allocation as a syntax error, or silently drops text. */
    json_set_alloc_funcs(json_alloc, free);
    if (!config_start(argc, argv, &daemon.config, &exit_code))
        return exit_code;
    log_set_level((enum log_level)daemon.config.log_level);
    char threads[24];
    snprintf(threads, sizeof threads, "%llu", (unsigned long long)daemon.config.threads);
    setenv("UV_THREADPOOL_SIZE", threads, 1); /* read by libuv at its first use */
    if (uv_loop_init(&daemon.loop) != 0)
        return 1;
    catch_signals(&daemon);

    /* No callback fires before the loop runs, so the API can get its coordinator after the socket
     * is bound. The coordinator needs the socket's URL. */
    struct error error = {0};
    if (start_client(&daemon, &error) != 0 || start_http(&daemon, &error) != 0)
        goto failed;
    make_coord(&daemon);
    if (start_native(&daemon, &error) != 0 || start_store(&daemon, &error) != 0)
        goto failed;
    uv_timer_init(&daemon.loop, &daemon.start_timer);
    uv_timer_start(&daemon.start_timer, start_takes_long, START_WAIT_MS, 0);
    uv_run(&daemon.loop, UV_RUN_DEFAULT);

    return 0; /* nothing is freed: worker threads may still be running */

failed:
    fprintf(stderr, "chxad: %s\n", error_message(&error));
    int status = error.code == CHXA_E_INVALID_REQUEST ? 2 : 1;
    error_clear(&error);
    return status;
}
