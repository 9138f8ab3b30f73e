/* SPDX-License-Identifier: Apache-2.0
 *
 * See connection.h.
 */
#include "native/connection.h"

#include "base/budget.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "ch/ch_exception.h"
#include "native/statement.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

/* It comes before the login. */
#define HELLO_BYTES_MAX ((size_t)64 * 1024)
/* A packet of logs is the largest that we parse. */
#define SERVER_PACKET_BYTES_MAX ((size_t)16 * 1024 * 1024)
#define ENDING_MS               5000U
/* Connections beyond the limit that are told so. Further ones are only closed. */
#define REFUSALS_MAX 64U
/* After so many sweeps without a byte, a read has ended. */
#define SILENT_SWEEPS_MAX 50U

static const struct config *config_of(const struct connection *connection)
{
    return connection->port->node.config;
}

static void set_state(struct connection *connection, enum connection_state state)
{
    static const char *const names[] = {"hello", "admitting", "greeting", "addendum",
                                        "idle",  "statement", "ending",   "closed"};
    log_debug("native connection", "conn=%p from=%s to=%s", (void *)connection,
              names[connection->state], names[state]);
    enum guard guard =
        connection->inserts == GUARD_UNKNOWN ? connection->statements : connection->inserts;
    /* The client may be back before this connection is freed. */
    if (state >= NATIVE_ENDING && connection->state < NATIVE_ENDING &&
        (config_of(connection)->implicit_transactions || connection->removes_always) &&
        guard != GUARD_PRESENT)
        sql_session_lose(connection->port->node.coord, connection->caller, connection->session_id);
    connection->state = state;
    connection->since_ms = clock_monotonic_ms();
}

/* ---- sending ---- */

void connection_send(struct link *link, struct buf *packets)
{
    link_send(link, packets->data, packets->len);
    buf_clear(packets);
}

/* Over HTTP, a message ends in ". (NAME) (version …)". A native client adds the name by itself. */
static void cut_name(char *message)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    char *last = NULL;
    for (char *at = message; (at = strstr(at, ". ")) != NULL; at++)
        last = at;
    if (last == NULL || !chxa_has_prefix(last, ". (") || message[strlen(message) - 1] != ')')
        return;
    const char *name = last + strlen(". (");
    if (chxa_has_prefix(name + strspn(name, letters), ") (version "))
        *last = '\0';
}

void connection_send_error(struct connection *connection, const struct error *error)
{
    struct buf packet = {0};
    struct ch_exception exception = ch_exception_of(error);
    cut_name(exception.text + exception.text_at);
    server_put_exception(&packet, exception.number, exception.text + exception.text_at);
    connection_send(&connection->client, &packet);
    free(exception.text);
}

/* ---- ending ---- */

static void end_read(struct connection *connection)
{
    sql_turn_leave(&connection->read);
    sql_renamed_clear(&connection->renamed);
}

static void release(struct connection *connection)
{
    struct native_port *port = connection->port;
    if (--connection->n_holds)
        return;
    end_read(connection);
    if (connection->session_id)
        sql_session_close(port->node.coord, connection->caller, connection->session_id);
    LIST_REMOVE(connection, link);
    port_connection_closed(port);
    budget_give(port->node.budget, connection->held);
    buf_clear(&connection->from_client.bytes);
    buf_clear(&connection->from_server.bytes);
    buf_clear(&connection->hello);
    buf_clear(&connection->prompts.entries);
    access_release(connection->caller);
    session_kept_clear(&connection->kept);
    free(connection->session_id);
    free(connection);
}

static void link_closed(struct link *link)
{
    release(link->owner);
}

static void close_now(struct connection *connection, int code, const char *why)
{
    if (connection->state == NATIVE_CLOSED)
        return;
    set_state(connection, NATIVE_CLOSED);
    link_close(&connection->client);
    link_close(&connection->server);
    if (connection->statement)
        statement_abort(connection->statement, code, why);
}

/* A close with unread input would reset the connection, and the client could miss our answer. */
static void end(struct connection *connection)
{
    if (connection->state >= NATIVE_ENDING)
        return;
    set_state(connection, NATIVE_ENDING);
    link_close(&connection->server);
    link_end(&connection->client);
}

static void refuse(struct connection *connection, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static void refuse(struct connection *connection, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    struct error error = {.code = code, .message = mem_vprintf(format, args)};
    va_end(args);
    log_info("native connection refused", "address=%s code=%s error=\"%s\"", connection->address,
             chxa_error_name(code), error_message(&error));
    metrics_error(code);
    connection_send_error(connection, &error);
    error_clear(&error);
    end(connection);
}

/* ---- input ---- */

void input_consume(struct input *input, size_t len)
{
    input->wanted = 0;
    if (len == input->bytes.len)
        buf_clear(&input->bytes);
    else
        buf_consume(&input->bytes, len);
}

static struct wire input_wire(const struct input *input, size_t bytes_max)
{
    struct wire wire = wire_over(buf_str(&input->bytes), input->bytes.len, bytes_max);
    if (input->bytes.len < input->wanted) {
        wire.status = WIRE_SHORT;
        wire.wanted = input->wanted;
    }
    return wire;
}

struct wire connection_peek_server(struct connection *connection, bool is_compressed,
                                   struct server_packet *ret_packet)
{
    struct wire wire = input_wire(&connection->from_server, SERVER_PACKET_BYTES_MAX);
    server_packet_read(&wire, connection->revision, is_compressed, ret_packet);
    connection->from_server.wanted = wire.wanted;
    return wire;
}

/* True if the client's packet is whole and good. Refuses a bad one. */
static bool is_read(struct connection *connection, const struct wire *wire)
{
    connection->from_client.wanted = wire->wanted;
    if (wire->problem == wire_too_large && connection->state == NATIVE_IDLE)
        refuse(connection, CHXA_E_BODY_TOO_LARGE,
               "a statement may have 1 MiB with its settings. If it contains its rows, send them "
               "as data after the statement instead: with async_insert, clickhouse-client puts "
               "them into the statement");
    else if (wire->status == WIRE_BAD)
        refuse(connection, CHXA_E_INVALID_REQUEST, "chxad cannot take this packet: %s",
               wire->problem);
    return wire->status == WIRE_OK;
}

static void pass_on(struct input *input, size_t len, struct link *to)
{
    link_send(to, input->bytes.data, len);
    input_consume(input, len);
}

/* ---- the handshake ---- */

static void connect_server(struct connection *connection)
{
    set_state(connection, NATIVE_GREETING);
    link_connect(&connection->server, &connection->port->clickhouse);
}

static void admitted(void *arg, int code, struct error *error)
{
    struct connection *connection = arg;
    if (connection->state == NATIVE_ADMITTING && code)
        refuse(connection, code, "%s", error_message(error));
    else if (connection->state == NATIVE_ADMITTING)
        connect_server(connection);
    connection_advance(connection);
    release(connection);
}

static int make_caller(struct connection *connection, const struct client_hello *hello,
                       struct error *error)
{
    char *user = wire_copy(hello->user), *password = wire_copy(hello->password);
    const struct access_credentials credentials = {user && *user ? user : "default", password,
                                                   connection->address, NULL};
    if (user && password)
        access_caller_new(connection->port->node.access, &credentials, &connection->caller, error);
    else
        error_set(error, CHXA_E_UNAUTHENTICATED, "the user's name or password has a NUL");
    free(user);
    free(password);
    return error->code;
}

static bool read_hello(struct connection *connection)
{
    struct wire wire = input_wire(&connection->from_client, HELLO_BYTES_MAX);
    struct client_hello hello;
    struct error error = {0};
    client_hello_read(&wire, &hello);
    if (!is_read(connection, &wire))
        return false;
    if (connection->port->n_connections > config_of(connection)->http_connections_max)
        error_set(&error, CHXA_E_BUSY, "the native port has http_connections_max connections");
    if (error.code || make_caller(connection, &hello, &error)) {
        refuse(connection, error.code, "%s", error_message(&error));
        error_clear(&error);
        return false;
    }
    connection->revision = hello.revision < WIRE_NEWEST ? hello.revision : WIRE_NEWEST;
    wire_put_bytes(&connection->hello, hello.before);
    wire_put_number(&connection->hello, connection->revision);
    wire_put_bytes(&connection->hello, hello.after);
    input_consume(&connection->from_client, wire.at);
    set_state(connection, NATIVE_ADMITTING);
    if (access_proxy(connection->caller, admitted, connection))
        connect_server(connection);
    else
        connection->n_holds++;
    return true;
}

static void pass_refusal(struct connection *connection)
{
    pass_on(&connection->from_server, connection->from_server.bytes.len, &connection->client);
    end(connection);
}

static void refuse_for_address(struct connection *connection)
{
    refuse(connection, CHXA_E_UNAUTHENTICATED,
           "ClickHouse has let user %s in from %s over HTTP, but not on its native port, where it "
           "sees chxad's address. If the user is limited to some hosts, add chxad's: ALTER USER "
           "`%s` ADD HOST LOCAL",
           connection->caller->user, connection->address, connection->caller->user);
}

static void login_compared(void *arg, int code, struct error *error)
{
    struct connection *connection = arg;
    (void)error;
    if (connection->state == NATIVE_ADMITTING && code)
        pass_refusal(connection);
    else if (connection->state == NATIVE_ADMITTING)
        refuse_for_address(connection);
    connection_advance(connection);
    release(connection);
}

/* ClickHouse blames the password for a wrong address too. Over HTTP it is told the client's. */
static void compare_login(struct connection *connection)
{
    set_state(connection, NATIVE_ADMITTING);
    if (access_enter(connection->caller, login_compared, connection))
        refuse_for_address(connection);
    else
        connection->n_holds++;
}

/* The rest of ClickHouse's Hello passes unparsed. */
static bool read_greeting(struct connection *connection)
{
    const char *where = config_of(connection)->clickhouse_native;
    struct server_packet packet;
    struct buf start = {0};
    if (connection->server.is_connected)
        connection_send(&connection->server, &connection->hello);
    struct wire wire = connection_peek_server(connection, false, &packet);
    if (wire.status == WIRE_SHORT && !connection->server.is_over)
        return false;
    if (wire.status == WIRE_SHORT) {
        refuse(connection, CHXA_E_CLICKHOUSE_UNAVAILABLE,
               "cannot reach ClickHouse at %s (clickhouse_native): %s", where,
               uv_strerror(connection->server.failure ? connection->server.failure : UV_EOF));
    } else if (wire.status == WIRE_OK && packet.kind == SERVER_EXCEPTION) {
        (ch_refuses_login(packet.code) ? compare_login : pass_refusal)(connection);
    } else if (wire.status == WIRE_BAD || packet.kind != SERVER_HELLO) {
        refuse(connection, CHXA_E_CLICKHOUSE_UNAVAILABLE,
               "%s (clickhouse_native) is not a native port of ClickHouse without TLS", where);
    } else if (packet.revision < WIRE_OLDEST) {
        refuse(connection, CHXA_E_TARGET_UNSUPPORTED,
               "this ClickHouse is too old for chxad's native port, which needs revision 54429: "
               "use HTTP");
    } else {
        if (packet.revision < connection->revision)
            connection->revision = packet.revision;
        wire_put_bytes(&start, packet.before);
        wire_put_number(&start, connection->revision);
        input_consume(&connection->from_server, wire.at);
        connection_send(&connection->client, &start);
        set_state(connection, NATIVE_ADDENDUM);
    }
    return true;
}

static bool read_addendum(struct connection *connection)
{
    struct wire wire = input_wire(&connection->from_client, HELLO_BYTES_MAX);
    client_addendum_read(&wire, connection->revision);
    if (!is_read(connection, &wire))
        return false;
    pass_on(&connection->from_client, wire.at, &connection->server);
    set_state(connection, NATIVE_IDLE);
    return true;
}

/* ---- between statements ---- */

static bool read_packet(struct connection *connection)
{
    struct input *input = &connection->from_client;
    struct wire wire = input_wire(input, STATEMENT_BYTES_MAX);
    struct client_query query;
    if (link_is_full(&connection->server) || link_is_full(&connection->client))
        return false;
    enum client_packet_kind kind = client_packet_read(&wire, connection->revision, &query);
    if (!is_read(connection, &wire))
        return false;
    connection->since_ms = clock_monotonic_ms();
    if (kind != CLIENT_CANCEL)
        end_read(connection);
    if (kind != CLIENT_QUERY) {
        pass_on(input, wire.at, &connection->server);
        return true;
    }
    connection->statement = statement_start(connection, wire_since(&wire, 0));
    input_consume(input, wire.at);
    if (connection->statement) {
        connection->n_holds++;
        set_state(connection, NATIVE_STATEMENT);
    }
    return true;
}

void connection_resume(struct connection *connection, bool is_lost)
{
    connection->statement = NULL;
    if (is_lost)
        end(connection);
    else if (connection->state == NATIVE_STATEMENT)
        set_state(connection, NATIVE_IDLE);
    connection_advance(connection);
    release(connection);
}

/* ---- events ---- */

static bool passes_answers(const struct connection *connection)
{
    return connection->state == NATIVE_ADDENDUM || connection->state == NATIVE_IDLE;
}

/* Returns true if there may be more to do. */
static bool take_step(struct connection *connection)
{
    if (passes_answers(connection)) {
        pass_on(&connection->from_server, connection->from_server.bytes.len, &connection->client);
        if (connection->server.is_over)
            end(connection);
    }
    switch (connection->state) {
    case NATIVE_HELLO:
        return read_hello(connection);
    case NATIVE_GREETING:
        return read_greeting(connection);
    case NATIVE_ADDENDUM:
        return read_addendum(connection);
    case NATIVE_IDLE:
        return read_packet(connection);
    case NATIVE_STATEMENT:
        statement_advance(connection->statement);
        return false;
    default:
        return false;
    }
}

/* A client that waits is still read, a little, so that we notice if it goes. */
static bool wants_client(const struct connection *connection)
{
    const struct input *input = &connection->from_client;
    if (connection->state == NATIVE_ENDING)
        return true;
    return !link_is_full(&connection->server) &&
           (input->bytes.len < HELLO_BYTES_MAX || input->bytes.len < input->wanted);
}

void connection_advance(struct connection *connection)
{
    while (take_step(connection))
        continue;
    if (connection->state == NATIVE_ENDING) {
        buf_clear(&connection->from_client.bytes);
        buf_clear(&connection->from_server.bytes);
    }
    size_t bytes = connection->from_client.bytes.cap + connection->from_server.bytes.cap;
    if (!budget_hold(connection->port->node.budget, &connection->held, bytes)) {
        static const char why[] = "running requests use all of body_memory_bytes_max: try again";
        metrics_count(METRIC_body_memory_short_total, 1, "refused", NULL);
        if (connection->statement)
            close_now(connection, CHXA_E_BUSY, why);
        else if (connection->state < NATIVE_ENDING)
            refuse(connection, CHXA_E_BUSY, "%s", why);
    }
    if (connection->client.is_over)
        close_now(connection, CHXA_E_BODY_TRUNCATED, "the client has closed its connection");
    link_pass(&connection->server, passes_answers(connection) ? &connection->client : NULL);
    link_read(&connection->client, wants_client(connection));
    link_read(&connection->server,
              !link_is_full(&connection->client) &&
                  (connection->statement == NULL || statement_listens(connection->statement)));
}

static void link_changed(struct link *link)
{
    connection_advance(link->owner);
}

static void client_sent(struct link *link, const char *data, size_t len)
{
    struct connection *connection = link->owner;
    struct buf *waiting = &connection->from_client.bytes;
    if (waiting->len == 0 && connection->state == NATIVE_IDLE)
        connection->since_ms = clock_monotonic_ms();
    if (connection->state >= NATIVE_ENDING ||
        (waiting->len == 0 && connection->statement &&
         statement_takes_rows(connection->statement, data, len)))
        return;
    buf_append(waiting, data, len);
}

static void server_sent(struct link *link, const char *data, size_t len)
{
    struct connection *connection = link->owner;
    if (passes_answers(connection))
        link_send(&connection->client, data, len);
    else
        buf_append(&connection->from_server.bytes, data, len);
}

void connection_accept(struct native_port *port)
{
    static const struct link_handler of_client = {client_sent, link_changed, link_closed};
    static const struct link_handler of_server = {server_sent, link_changed, link_closed};
    struct connection *connection = mem_alloc(sizeof *connection);
    uv_loop_t *loop = port->listener.loop;
    connection->port = port;
    connection->since_ms = clock_monotonic_ms();
    connection->n_holds = 2;
    LIST_INSERT_HEAD(&port->connections, connection, link);
    link_init(&connection->client, loop, port->buffers, &of_client, connection);
    link_init(&connection->server, loop, port->buffers, &of_server, connection);
    if (!link_accept(&connection->client, (uv_stream_t *)&port->listener, port->tls) ||
        port->n_connections > port->node.config->http_connections_max + REFUSALS_MAX) {
        close_now(connection, CHXA_E_BUSY, "");
        return;
    }
    address_of_peer(&connection->client.tcp, connection->address);
    connection_advance(connection);
}

/* ---- deadlines ---- */

static void sweep_state(struct connection *connection, uint64_t now_ms)
{
    const struct config *config = config_of(connection);
    enum connection_state state = connection->state;
    uint64_t waited_ms = now_ms > connection->since_ms ? now_ms - connection->since_ms : 0;
    bool is_within_packet = state == NATIVE_IDLE && connection->from_client.bytes.len &&
                            !link_is_full(&connection->client) &&
                            !link_is_full(&connection->server);
    if (state == NATIVE_STATEMENT)
        statement_sweep(connection->statement, now_ms);
    else if (state == NATIVE_ENDING && waited_ms >= ENDING_MS && !link_is_full(&connection->client))
        close_now(connection, CHXA_E_CANCELLED, "");
    else if (state == NATIVE_GREETING && waited_ms >= config->clickhouse_timeout_ms)
        refuse(connection, CHXA_E_CLICKHOUSE_UNAVAILABLE,
               "ClickHouse does not answer at %s (clickhouse_native)", config->clickhouse_native);
    else if ((state == NATIVE_HELLO || state == NATIVE_ADDENDUM || is_within_packet) &&
             waited_ms >= config->http_head_timeout_ms)
        refuse(connection, CHXA_E_REQUEST_TIMEOUT,
               "the packet did not arrive within http_head_timeout_ms");
}

void connection_sweep(struct connection *connection, uint64_t now_ms)
{
    const struct link *client = &connection->client;
    uint64_t stop_ms = connection->port->stop_ms;
    enum connection_state before = connection->state;
    if ((connection->read.is_bound || connection->renamed.text) && !link_is_full(client) &&
        ++connection->server.n_quiet >= SILENT_SWEEPS_MAX)
        end_read(connection);
    if (stop_ms && (now_ms >= stop_ms || (connection->statement == NULL && !link_is_full(client))))
        close_now(connection, CHXA_E_NOT_READY, "the node is stopping");
    else if (link_is_full(client) &&
             now_ms >= client->wrote_ms + config_of(connection)->http_write_timeout_ms)
        close_now(connection, CHXA_E_REQUEST_TIMEOUT, "the client does not read its answer");
    else
        sweep_state(connection, now_ms);
    if (connection->state != before || connection->statement)
        connection_advance(connection);
}
