/* SPDX-License-Identifier: Apache-2.0
 *
 * What an INSERT says to ClickHouse, on its client's connection. See statement.h.
 *
 * ClickHouse answers a Cancel like a success, and keeps the blocks so far. We cannot parse all rows,
 * so we believe a success only if the client's last bytes look like the end of its rows, and a Ping
 * then gets its Pong. Rows could end in such bytes, but then ClickHouse would take the Ping for more
 * of them. The same test says after an error whether the client's next byte begins a packet.
 */
#include "native/statement.h"

#include "base/budget.h"
#include "base/clock.h"
#include "base/mem.h"
#include "sql/insert_head.h"

#include <stdlib.h>
#include <string.h>

/* The rows have ended, so ClickHouse answers at once, or takes the Ping for a row. */
#define PONG_MS 10000U

static const char cancelled[] = "the INSERT was cancelled, and none of its rows were kept";

static bool is_running(const struct exchange *exchange)
{
    return exchange->state != EXCHANGE_NONE && exchange->state != EXCHANGE_OVER;
}

bool statement_listens(const struct native_statement *statement)
{
    return is_running(&statement->exchange);
}

static void set_state(struct exchange *exchange, enum exchange_state state)
{
    exchange->state = state;
    exchange->since_ms = clock_monotonic_ms();
}

/* ---- the end ---- */

static void ended(uv_handle_t *later)
{
    struct native_statement *statement = later->data;
    statement->exchange.state = EXCHANGE_NONE;
    statement->exchange.done(statement);
}

/* Ends the exchange, and calls `done` later. A close callback is libuv's cheapest way to do
 * that. */
static void end(struct native_statement *statement)
{
    struct exchange *exchange = &statement->exchange;
    set_state(exchange, EXCHANGE_OVER);
    uv_idle_init(statement->connection->port->listener.loop, &exchange->later);
    exchange->later.data = statement;
    uv_close((uv_handle_t *)&exchange->later, ended);
}

/* Fails a running exchange, and closes the link to ClickHouse, which then stops the statement. */
void exchange_break(struct native_statement *statement, int code, const char *why)
{
    struct exchange *exchange = &statement->exchange;
    if (!is_running(exchange))
        return;
    if (exchange->error.code == 0)
        error_set(&exchange->error, code, "%s", why);
    statement->is_lost = true;
    link_close(&statement->connection->server);
    end(statement);
}

/* ---- the start ---- */

void exchange_begin(struct native_statement *statement, enum exchange_state state,
                    void (*done)(struct native_statement *statement))
{
    struct exchange *exchange = &statement->exchange;
    error_clear(&exchange->error);
    buf_clear(&exchange->answer);
    exchange->ch_code = 0;
    exchange->done = done;
    set_state(exchange, state);
    if (statement->abort.code)
        exchange_break(statement, statement->abort.code, error_message(&statement->abort));
}

void exchange_skip(struct native_statement *statement,
                   void (*done)(struct native_statement *statement))
{
    statement->exchange.done = done;
    end(statement);
}

static void start(struct native_statement *statement, enum exchange_state state,
                  const struct client_query *query, void (*done)(struct native_statement *))
{
    struct connection *connection = statement->connection;
    struct buf packet = {0};
    client_query_put(&packet, connection->revision, query);
    connection_send(&connection->server, &packet);
    exchange_begin(statement, state, done);
}

void exchange_ask(struct native_statement *statement, const char *sql,
                  void (*done)(struct native_statement *statement))
{
    const struct client_query query = client_query_own(&statement->query, sql);
    start(statement, EXCHANGE_ASKING, &query, done);
}

void exchange_select(struct native_statement *statement, const struct coord_fill *select,
                     void (*done)(struct native_statement *statement))
{
    struct client_query query = client_query_own(&statement->query, select->sql);
    struct buf settings = {0};
    wire_put_bytes(&settings, query.settings);
    for (size_t i = 0; i < select->n_settings; i++)
        client_setting_put(&settings, select->settings[i].name, select->settings[i].value);
    query.settings = (struct wire_text){buf_str(&settings), settings.len};
    query.parameters = statement->query.parameters;
    start(statement, EXCHANGE_ASKING, &query, done);
    buf_clear(&settings);
}

struct ch_answer exchange_answer(struct exchange *exchange)
{
    return (struct ch_answer){.code = exchange->error.code,
                              .ch_code = exchange->ch_code,
                              .body = buf_str(&exchange->answer),
                              .body_bytes = exchange->answer.len,
                              .summary = "",
                              .reason = "",
                              .error = &exchange->error};
}

void exchange_fill(struct native_statement *statement, const struct coord_fill *fill,
                   void (*done)(struct native_statement *statement))
{
    struct client_query query = statement->query;
    struct client_setting setting;
    struct buf settings = {0};
    while (client_setting_next(&query.settings, &setting)) {
        char *name = wire_copy(setting.name);
        if (name == NULL || !insert_setting_refused(name) || insert_setting_selects(name))
            wire_put_bytes(&settings, setting.bytes);
        free(name);
    }
    for (size_t i = 0; i < fill->n_settings; i++)
        client_setting_put(&settings, fill->settings[i].name, fill->settings[i].value);
    query.settings = (struct wire_text){buf_str(&settings), settings.len};
    query.sql = (struct wire_text){fill->sql, strlen(fill->sql)};
    query.id = (struct wire_text){fill->query_id, strlen(fill->query_id)};
    statement->exchange.form = (struct rows_form){
        statement->connection->revision, query.is_compressed, fill->columns, fill->n_columns};
    /* After a denied attempt, an INSERT … SELECT runs again into another table. */
    statement->exchange.written_rows = statement->exchange.inserted_rows = 0;
    start(statement, EXCHANGE_FILLING, &query, done);
    buf_clear(&settings);
}

/* ---- the client's bytes ---- */

bool exchange_reserve(struct native_statement *statement, size_t bytes)
{
    struct budget *budget = statement->connection->port->node.budget;
    struct exchange *exchange = &statement->exchange;
    size_t more = bytes > exchange->held ? bytes - exchange->held : 0;
    if (!budget_take_leaving(budget, more, budget ? budget->bytes_max / 2 : 0))
        return false;
    exchange->held += more;
    return true;
}

static void drop_kept(struct native_statement *statement)
{
    buf_clear(&statement->exchange.kept);
    budget_hold(statement->connection->port->node.budget, &statement->exchange.held, 0);
}

/* Keeps a copy of the rows while they fit the limits. The write may want them, or we must count
 * them: ClickHouse does not tell an old client how many it has got. */
static void keep_rows(struct native_statement *statement, const char *data, size_t len)
{
    const struct connection *connection = statement->connection;
    struct exchange *exchange = &statement->exchange;
    if ((exchange->form.columns || connection->revision < WIRE_INSERT_EVENTS) &&
        exchange->kept.len + len == exchange->client_bytes &&
        exchange->client_bytes <= connection->port->node.config->batch_body_bytes_max &&
        exchange_reserve(statement, exchange->client_bytes))
        buf_append(&exchange->kept, data, len);
    else
        drop_kept(statement);
}

static struct wire kept_wire(const struct native_statement *statement)
{
    const struct buf *kept = &statement->exchange.kept;
    return wire_over(kept->data, kept->len,
                     statement->connection->port->node.config->batch_body_bytes_max);
}

uint64_t exchange_count(const struct native_statement *statement)
{
    const struct exchange *exchange = &statement->exchange;
    if (exchange->written_rows || statement->head.reads)
        return exchange->written_rows;
    if (exchange->inserted_rows)
        return exchange->inserted_rows;
    const struct rows_form any = {exchange->form.revision, exchange->form.is_compressed, NULL, 0};
    struct buf blocks = {0};
    uint64_t rows = client_rows_read_all(kept_wire(statement), &any, &blocks);
    buf_clear(&blocks);
    return rows;
}

void exchange_give_blocks(struct native_statement *statement)
{
    const struct rows_form *form = &statement->exchange.form;
    struct buf blocks = {0};
    if (form->columns && client_rows_read_all(kept_wire(statement), form, &blocks))
        coord_write_blocks(statement->write, blocks.data, blocks.len);
    buf_clear(&blocks);
}

void exchange_clear(struct native_statement *statement)
{
    struct exchange *exchange = &statement->exchange;
    drop_kept(statement);
    buf_clear(&exchange->answer);
    buf_clear(&exchange->collect.theirs);
    buf_clear(&exchange->collect.rows);
    error_clear(&exchange->error);
}

void exchange_note_rows(struct native_statement *statement, const char *data, size_t len)
{
    struct exchange *exchange = &statement->exchange;
    exchange->client_bytes += len;
    rows_tail_add(&exchange->tail, data, len);
    if (statement->write) /* a temporary table has none */
        coord_write_data(statement->write, data, len);
}

bool statement_takes_rows(struct native_statement *statement, const char *data, size_t len)
{
    struct exchange *exchange = &statement->exchange;
    uint64_t bytes_max = statement->connection->port->node.config->body_bytes_max;
    if (statement->is_lost)
        return true;
    if (exchange->state != EXCHANGE_FILLING || collect_holds_rows(exchange))
        return false;
    if (bytes_max && exchange->client_bytes + len > bytes_max) {
        exchange_break(statement, CHXA_E_BODY_TOO_LARGE,
                       "the rows, as they are sent, are larger than body_bytes_max: split them "
                       "into several INSERTs");
        return true;
    }
    exchange_note_rows(statement, data, len);
    keep_rows(statement, data, len);
    link_send(&statement->connection->server, data, len);
    return true;
}

static bool has_all_rows(const struct native_statement *statement)
{
    const struct exchange *exchange = &statement->exchange;
    if (!exchange->has_header)
        return exchange->client_bytes == 0 && !exchange->collect.has_prompted;
    return rows_tail_ends(&exchange->tail, statement->query.is_compressed);
}

static bool ends_in_cancel(const struct exchange *exchange)
{
    return exchange->tail.len && exchange->tail.data[exchange->tail.len - 1] == CLIENT_CANCEL;
}

/* ---- ClickHouse's packets ---- */

static void take_exception(struct exchange *exchange, const struct server_packet *packet)
{
    exchange->ch_code = packet->code;
    error_set(&exchange->error, CHXA_E_CLICKHOUSE_REJECTED, "Code: %d. %.*s", packet->code,
              (int)packet->text.len, packet->text.data);
}

static void take_answer(struct native_statement *statement, const struct server_packet *packet)
{
    struct exchange *exchange = &statement->exchange;
    if (packet->kind == SERVER_DATA && packet->rows == 1 && exchange->answer.len == 0) {
        struct wire wire = wire_over(packet->text.data, packet->text.len, packet->text.len);
        wire_put_bytes(&exchange->answer, wire_string(&wire));
    }
    if (packet->kind == SERVER_EXCEPTION)
        take_exception(exchange, packet);
    if (packet->kind == SERVER_EXCEPTION || packet->kind == SERVER_END)
        end(statement);
}

/* Sends a Ping after the INSERT's answer, to learn whether ClickHouse has read all that was sent.
 * Breaks the exchange instead if the client has neither ended nor cancelled its rows. */
static void confirm(struct native_statement *statement)
{
    static const char ping = CLIENT_PING;
    struct exchange *exchange = &statement->exchange;
    bool is_whole = has_all_rows(statement);
    if (!is_whole && exchange->error.code == 0)
        error_set(&exchange->error, CHXA_E_CANCELLED, "%s", cancelled);
    if (!is_whole && !ends_in_cancel(exchange)) {
        exchange_break(statement, exchange->error.code, "");
        return;
    }
    set_state(exchange, EXCHANGE_CONFIRMING);
    link_send(&statement->connection->server, &ping, 1);
}

static void take_of_insert(struct native_statement *statement, const struct server_packet *packet,
                           struct wire_text bytes)
{
    struct exchange *exchange = &statement->exchange;
    if (packet->kind == SERVER_EXCEPTION)
        take_exception(exchange, packet);
    if (packet->kind == SERVER_EXCEPTION || packet->kind == SERVER_END) {
        confirm(statement);
        return;
    }
    if (collect_passes(statement, packet->kind, bytes))
        link_send(&statement->connection->client, bytes.data, bytes.len);
    exchange->has_header |= packet->kind == SERVER_DATA;
    if (packet->kind == SERVER_PROGRESS)
        exchange->written_rows += packet->rows;
    exchange->inserted_rows += packet->inserted;
}

/* Handles ClickHouse's next packet. Returns false if no whole packet waits. */
static bool take_packet(struct native_statement *statement)
{
    struct connection *connection = statement->connection;
    enum exchange_state state = statement->exchange.state;
    struct server_packet packet;
    struct wire wire = connection_peek_server(
        connection, state == EXCHANGE_FILLING && statement->query.is_compressed, &packet);
    if (wire.status == WIRE_BAD) {
        char *why = mem_printf("chxad cannot take a packet of ClickHouse: %s", wire.problem);
        exchange_break(statement, CHXA_E_TARGET_UNSUPPORTED, why);
        free(why);
    }
    if (wire.status != WIRE_OK)
        return false;
    if (state == EXCHANGE_ASKING)
        take_answer(statement, &packet);
    else if (state == EXCHANGE_FILLING)
        take_of_insert(statement, &packet, wire_since(&wire, 0));
    else if (state == EXCHANGE_CONFIRMING && packet.kind == SERVER_PONG)
        end(statement);
    else
        exchange_break(
            statement, CHXA_E_BODY_TRUNCATED,
            "ClickHouse ended the INSERT before it had read all rows, so none were kept");
    input_consume(&connection->from_server, wire.at);
    return true;
}

static void pass_early_rows(struct native_statement *statement)
{
    struct input *early = &statement->connection->from_client;
    if (early->bytes.len && statement_takes_rows(statement, early->bytes.data, early->bytes.len))
        input_consume(early, early->bytes.len);
}

void statement_advance(struct native_statement *statement)
{
    struct connection *connection = statement->connection;
    struct input *early = &connection->from_client;
    if (statement->exchange.state == EXCHANGE_COLLECTING && collect_advance(statement))
        end(statement);
    pass_early_rows(statement);
    if (statement->is_filled && statement->write && early->bytes.len &&
        *early->bytes.data == CLIENT_CANCEL) {
        input_consume(early, 1);
        statement_abort(statement, CHXA_E_CANCELLED, cancelled);
    }
    while (is_running(&statement->exchange) && take_packet(statement))
        pass_early_rows(statement);
    if (connection->server.is_over)
        exchange_break(statement, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                       "ClickHouse has closed the connection, and none of the INSERT's rows were "
                       "kept");
}

static bool waits_for_rows(const struct native_statement *statement)
{
    const struct exchange *exchange = &statement->exchange;
    return exchange->state == EXCHANGE_COLLECTING ||
           (exchange->state == EXCHANGE_FILLING && exchange->has_header &&
            !has_all_rows(statement));
}

void exchange_sweep(struct native_statement *statement, uint64_t now_ms)
{
    const struct config *config = statement->connection->port->node.config;
    const struct exchange *exchange = &statement->exchange;
    const struct link *client = &statement->connection->client;
    uint64_t sent_ms = client->read_ms > exchange->since_ms ? client->read_ms : exchange->since_ms;
    if ((exchange->state == EXCHANGE_ASKING &&
         now_ms >= exchange->since_ms + config->clickhouse_timeout_ms) ||
        (exchange->state == EXCHANGE_CONFIRMING && now_ms >= exchange->since_ms + PONG_MS))
        exchange_break(statement, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                       "ClickHouse does not answer, and none of the INSERT's rows were kept");
    else if (waits_for_rows(statement) && client->is_reading &&
             now_ms >= sent_ms + config->native_rows_idle_timeout_ms)
        exchange_break(statement, CHXA_E_REQUEST_TIMEOUT,
                       "the rows paused for longer than native_rows_idle_timeout_ms, so none were "
                       "kept");
}
