/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes the rows of a small INSERT without ClickHouse, so that they can join a batch. See statement.h.
 *
 * A client sends rows only after a prompt (prompts.h). So the first INSERT of its kind goes into an
 * inbox, and we repeat its prompt for the following ones. Nobody knows then how large they will be.
 * If the rows turn out too many, or are anything but plain blocks of the expected columns, the INSERT
 * goes into an inbox after all: ClickHouse gets the kept bytes, and the client does not get again
 * what we have said in its place.
 */
#include "native/statement.h"

#include "base/clock.h"

#include <string.h>

/* A packet is parsed again whenever more of it arrives. This limits the time for that. */
#define READS_MAX 256U

/* Hashes all that a prompt depends on. */
static void make_key(const struct native_statement *statement, const char *of_write,
                     char ret_key[HASH_HEX_BYTES + 1])
{
    const struct client_query *query = &statement->query;
    struct hash *hash = hash_new();
    hash_text(hash, of_write);
    hash_update(hash, &query->is_compressed, sizeof query->is_compressed);
    hash_update(hash, query->settings.data, query->settings.len);
    hash_final(hash, ret_key);
}

bool collect_start(struct native_statement *statement, const struct coord_collect *what,
                   void (*done)(struct native_statement *statement))
{
    struct connection *connection = statement->connection;
    struct collect *collect = &statement->exchange.collect;
    make_key(statement, what->key, collect->key);
    if (!prompts_find(&connection->prompts, collect->key, clock_monotonic_ms(), &collect->ours))
        return false;
    statement->exchange.form = (struct rows_form){
        connection->revision, statement->query.is_compressed, what->columns, what->n_columns};
    collect->has_prompted = true;
    link_send(&connection->client, collect->ours.packets.data, collect->ours.packets.len);
    exchange_begin(statement, EXCHANGE_COLLECTING, done);
    return true;
}

/* ---- the client's packets ---- */

/* Returns the size limit for a collected INSERT: the lower of batch_body_bytes_max and
 * body_bytes_max. */
static size_t bytes_max_of(const struct config *config)
{
    bool is_tighter =
        config->body_bytes_max && config->body_bytes_max < config->batch_body_bytes_max;
    return is_tighter ? config->body_bytes_max : config->batch_body_bytes_max;
}

/* Sends the client an events packet for its block, if ClickHouse would. The client may be waiting
 * for it. */
static void answer_block(struct native_statement *statement)
{
    struct collect *collect = &statement->exchange.collect;
    struct buf packet = {0};
    if (!collect->ours.has_events)
        return;
    collect->n_answered++;
    server_put_events(&packet);
    connection_send(&statement->connection->client, &packet);
}

/* Parses one Data packet of the client, and keeps both its rows and its bytes. Returns WIRE_SHORT
 * if it is incomplete, and WIRE_BAD if the INSERT cannot be collected. */
static enum wire_status take_packet(struct native_statement *statement)
{
    struct exchange *exchange = &statement->exchange;
    struct collect *collect = &exchange->collect;
    struct input *input = &statement->connection->from_client;
    size_t bytes_max = bytes_max_of(statement->connection->port->node.config);
    size_t sent = exchange->kept.len + input->bytes.len;
    if (input->bytes.len == 0 || input->bytes.len < input->wanted)
        return WIRE_SHORT;
    input->wanted = 0;
    if (++collect->n_reads > READS_MAX || sent > bytes_max)
        return WIRE_BAD;
    struct wire wire = wire_over(input->bytes.data, input->bytes.len, bytes_max);
    uint64_t rows = client_rows_read(&wire, &exchange->form, &collect->rows);
    if (!exchange_reserve(statement, sent + wire.wanted + collect->rows.len))
        return WIRE_BAD;
    input->wanted = wire.wanted;
    if (wire.status != WIRE_OK)
        return wire.status;
    collect->is_whole = rows == 0;
    exchange_note_rows(statement, wire.data, wire.at);
    buf_append(&exchange->kept, wire.data, wire.at);
    input_consume(input, wire.at);
    answer_block(statement);
    return WIRE_OK;
}

bool collect_advance(struct native_statement *statement)
{
    enum wire_status status = WIRE_OK;
    while (status == WIRE_OK && !statement->exchange.collect.is_whole)
        status = take_packet(statement);
    return status != WIRE_SHORT;
}

/* ---- an INSERT that goes into an inbox ---- */

bool collect_holds_rows(const struct exchange *exchange)
{
    return exchange->collect.has_prompted && !exchange->has_header;
}

/* Sends ClickHouse the packets that we have collected, if its prompt equals the one that the client
 * got from us. Otherwise the table has changed, and the INSERT fails. */
static void send_kept_packets(struct native_statement *statement)
{
    struct exchange *exchange = &statement->exchange;
    const struct buf *theirs = &exchange->collect.theirs;
    struct wire_text ours = exchange->collect.ours.packets;
    if (theirs->len == ours.len && memcmp(theirs->data, ours.data, ours.len) == 0)
        link_send(&statement->connection->server, exchange->kept.data, exchange->kept.len);
    else
        exchange_break(statement, CHXA_E_SCHEMA_CHANGED,
                       "the table was altered during the INSERT, and none of its rows were kept");
}

bool collect_passes(struct native_statement *statement, enum server_packet_kind kind,
                    struct wire_text bytes)
{
    struct collect *collect = &statement->exchange.collect;
    if (kind == SERVER_EVENTS) {
        collect->n_events++;
        return collect->n_events > collect->n_answered;
    }
    if (*collect->key == '\0' || statement->exchange.has_header || kind == SERVER_LOG ||
        kind == SERVER_PROGRESS)
        return true;
    wire_put_bytes(&collect->theirs, bytes);
    if (collect->has_prompted && kind == SERVER_DATA)
        send_kept_packets(statement);
    return !collect->has_prompted;
}

void collect_learn(struct native_statement *statement)
{
    const struct collect *collect = &statement->exchange.collect;
    const struct prompt prompt = {{collect->theirs.data, collect->theirs.len},
                                  collect->n_events > 0};
    if (prompt.packets.len && statement->exchange.has_header && !collect->has_prompted)
        prompts_add(&statement->connection->prompts, collect->key, clock_monotonic_ms(), &prompt);
}
