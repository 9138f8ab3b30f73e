/* SPDX-License-Identifier: Apache-2.0
 *
 * See server_packet.h.
 */
#include "native/server_packet.h"

#include <string.h>

/* ClickHouse starts another frame after so many bytes, and nothing says whether one follows. */
#define FRAME_BYTES_MAX (1U << 20U)

/* Returns the size of one value, for the fixed types in logs and profile events. 0: another
 * type. */
static size_t bytes_of(struct wire_text type)
{
    static const struct {
        const char *name;
        size_t bytes;
    } types[] = {{"Int8", 1},     {"UInt8", 1},     {"Enum8(", 1}, {"UInt32", 4},
                 {"DateTime", 4}, {"DateTime(", 4}, {"Int64", 8},  {"UInt64", 8}};
    const char *bracket = memchr(type.data, '(', type.len);
    if (bracket)
        type.len = (size_t)(bracket - type.data) + 1;
    for (size_t i = 0; i < sizeof types / sizeof *types; i++)
        if (wire_is(type, types[i].name))
            return types[i].bytes;
    return 0;
}

static void skip_values(struct wire *wire, struct wire_text type, uint64_t rows)
{
    if (wire_is(type, "String")) {
        for (uint64_t i = 0; i < rows && wire->status == WIRE_OK; i++)
            wire_string(wire);
    } else if (rows > wire->bytes_max) {
        wire_refuse(wire, wire_too_large);
    } else if (rows && bytes_of(type) == 0) {
        wire_refuse(wire, "a block has a column of an unknown type");
    } else {
        wire_bytes(wire, rows * bytes_of(type));
    }
}

/* Three columns of a block of profile events. */
struct events {
    struct wire threads, names, values;
};

static void note_column(struct events *events, struct wire_text name, struct wire_text values)
{
    const struct wire column = wire_over(values.data, values.len, values.len);
    if (wire_is(name, "thread_id"))
        events->threads = column;
    else if (wire_is(name, "name"))
        events->names = column;
    else if (wire_is(name, "value"))
        events->values = column;
}

static uint64_t read_u64(struct wire *wire)
{
    uint64_t low = wire_u32(wire);
    return low | (uint64_t)wire_u32(wire) << 32U;
}

/* Returns the sum of the InsertedRows events of thread 0, which stands for the whole query. */
static uint64_t inserted_rows(struct events *events)
{
    uint64_t rows = 0;
    while (events->names.status == WIRE_OK) {
        uint64_t thread = read_u64(&events->threads), value = read_u64(&events->values);
        if (wire_is(wire_string(&events->names), "InsertedRows") && thread == 0)
            rows += value;
    }
    return rows;
}

static void read_block(struct wire *wire, uint64_t revision, struct server_packet *packet)
{
    struct events events = {0};
    wire_skip_block_fields(wire);
    uint64_t columns = wire_number(wire);
    packet->rows = wire_number(wire);
    for (uint64_t i = 0; i < columns && wire->status == WIRE_OK; i++) {
        struct wire_text name = wire_string(wire), type = wire_string(wire);
        if (revision >= WIRE_CUSTOM_COLUMNS && wire_byte(wire))
            wire_refuse(wire, "a block has a column in a special form");
        if (wire_is(type, "Nullable(String)")) { /* it starts with a byte for each row */
            wire_bytes(wire, packet->rows);
            type = (struct wire_text){"String", strlen("String")};
        }
        size_t at = wire->at;
        skip_values(wire, type, packet->rows);
        packet->text = wire_since(wire, wire_is(type, "String") ? at : wire->at);
        note_column(&events, name, wire_since(wire, at));
    }
    if (packet->kind == SERVER_EVENTS)
        packet->inserted = inserted_rows(&events);
}

static void read_exception(struct wire *wire, struct server_packet *packet)
{
    packet->code = (int)(wire_u32(wire) & (uint32_t)INT32_MAX);
    wire_string(wire);
    packet->text = wire_string(wire);
    wire_string(wire);
    while (wire_byte(wire)) { /* its causes */
        wire_u32(wire);
        wire_skip_strings(wire, 3);
    }
}

/* Returns how many numbers a Progress packet has before the written rows. */
static size_t numbers_before(uint64_t revision)
{
    return revision >= WIRE_TOTAL_BYTES ? 4 : 3;
}

/* Returns how many numbers it has after them. */
static size_t numbers_behind(uint64_t revision)
{
    return revision >= WIRE_ELAPSED ? 2 : 1;
}

void server_packet_read(struct wire *wire, uint64_t revision, bool is_compressed,
                        struct server_packet *ret_packet)
{
    struct server_packet packet = {.kind = (enum server_packet_kind)wire_byte(wire)};
    switch (packet.kind) {
    case SERVER_HELLO:
        wire_string(wire);
        wire_skip_numbers(wire, 2);
        packet.before = wire_since(wire, 0);
        packet.revision = wire_number(wire);
        break;
    case SERVER_DATA:
    case SERVER_TOTALS:
    case SERVER_EXTREMES:
        wire_string(wire);
        if (!is_compressed)
            read_block(wire, revision, &packet);
        else if (wire_skip_frame(wire) >= FRAME_BYTES_MAX)
            wire_refuse(wire, "the table's columns fill more than one frame: turn compression off");
        break;
    case SERVER_LOG:
    case SERVER_EVENTS:
        wire_string(wire);
        read_block(wire, revision, &packet);
        break;
    case SERVER_EXCEPTION:
        read_exception(wire, &packet);
        break;
    case SERVER_PROGRESS:
        wire_skip_numbers(wire, numbers_before(revision));
        packet.rows = wire_number(wire);
        wire_skip_numbers(wire, numbers_behind(revision));
        break;
    case SERVER_PROFILE:
        wire_skip_numbers(wire, revision >= WIRE_AGGREGATED ? 8 : 6);
        break;
    case SERVER_COLUMNS:
        wire_skip_strings(wire, 2);
        break;
    case SERVER_TIMEZONE:
        wire_string(wire);
        break;
    case SERVER_PONG:
    case SERVER_END:
        break;
    default:
        wire_refuse(wire, "chxad does not know its kind");
    }
    *ret_packet = packet;
}

void server_put_exception(struct buf *out, int code, const char *message)
{
    wire_put_number(out, SERVER_EXCEPTION);
    wire_put_u32(out, (uint32_t)code);
    wire_put_text(out, "DB::Exception");
    wire_put_text(out, message);
    wire_put_text(out, ""); /* the stack */
    wire_put_byte(out, 0);  /* no cause follows */
}

void server_put_progress(struct buf *out, uint64_t revision)
{
    wire_put_number(out, SERVER_PROGRESS);
    for (size_t i = 0; i < numbers_before(revision) + 1 + numbers_behind(revision); i++)
        wire_put_number(out, 0);
}

void server_put_events(struct buf *out)
{
    static const char empty_block[] = {1, 0, 2, '\xff', '\xff', '\xff', '\xff', 0, 0, 0};
    wire_put_number(out, SERVER_EVENTS);
    wire_put_text(out, "");
    wire_put_bytes(out, (struct wire_text){empty_block, sizeof empty_block});
}

void server_put_end(struct buf *out)
{
    wire_put_number(out, SERVER_END);
}
