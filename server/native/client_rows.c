/* SPDX-License-Identifier: Apache-2.0
 *
 * See client_rows.h. A block in a packet is one of the format Native, with some fields before it and
 * a byte after each column's type.
 */
#include "native/client_rows.h"

#include "base/mem.h"
#include "format/batch_binary.h"
#include "format/body_decode.h"
#include "native/client_packet.h"

#include <stdlib.h>
#include <string.h>

/* Of one block, which is parsed again after each. A frame usually has 1 MiB. */
#define FRAMES_MAX 4U

static const char other_columns[] = "a block has other columns than the INSERT";

static bool is_column(const struct batch_column *column, struct wire_text name,
                      struct wire_text type)
{
    return wire_is(name, column->name) && column->type && type.len == column->type_len &&
           memcmp(type.data, column->type, type.len) == 0;
}

/* Copies one column to `block` in the format Native. Refuses an unexpected column, or one whose
 * length it cannot measure. */
static void read_column(struct wire *wire, const struct rows_form *form, size_t place,
                        uint64_t rows, struct buf *block)
{
    struct wire_text name = wire_string(wire), type = wire_string(wire);
    if (form->columns && !is_column(&form->columns[place], name, type))
        wire_refuse(wire, other_columns);
    if (form->revision >= WIRE_CUSTOM_COLUMNS && wire_byte(wire))
        wire_refuse(wire, "a block has a column in a special form");
    if (wire->status != WIRE_OK)
        return;
    size_t bytes =
        native_column_bytes(type.data, type.len, rows, wire->data + wire->at, wire->len - wire->at);
    if (bytes == 0)
        wire_refuse(wire, "a block has a column of an unknown length");
    wire_put_string(block, name);
    wire_put_string(block, type);
    wire_put_bytes(block, wire_bytes(wire, bytes));
}

/* Copies one uncompressed block to `block` in the format Native. Returns its rows; 0 for the empty
 * block at the end. */
static uint64_t read_block(struct wire *wire, const struct rows_form *form, struct buf *block)
{
    wire_skip_block_fields(wire);
    uint64_t columns = wire_number(wire), rows = wire_number(wire);
    if (columns == 0 && rows == 0)
        return 0;
    if (columns == 0 || (form->columns && columns != form->n_columns))
        wire_refuse(wire, other_columns);
    if (rows == 0)
        wire_refuse(wire, "a block has no rows");
    wire_put_number(block, columns);
    wire_put_number(block, rows);
    for (size_t i = 0; i < columns && wire->status == WIRE_OK; i++)
        read_column(wire, form, i, rows, block);
    return rows;
}

/* Decompresses one frame, and appends it to `plain`. */
static void read_frame(struct wire *wire, struct buf *plain)
{
    size_t at = wire->at, bytes = wire_skip_frame(wire), len = 0;
    if (bytes == 0 || bytes > wire->bytes_max - plain->len)
        wire_refuse(wire, wire_too_large);
    if (wire->status != WIRE_OK)
        return;
    struct body_decoder *decoder = body_decoder_new(BODY_NATIVE);
    struct error error = {0};
    char *decoded = mem_alloc(bytes);
    body_decoder_put(decoder, wire->data + at, wire->at - at);
    if (body_decoder_take(decoder, decoded, bytes, &len, &error) || len != bytes)
        wire_refuse(wire, "a frame cannot be decoded");
    else
        buf_append(plain, decoded, len);
    free(decoded);
    error_clear(&error);
    body_decoder_free(decoder);
}

/* Reads one compressed block, and returns its rows. A frame does not say whether its block ends
 * with it, so the block is parsed again after each. */
static uint64_t read_frames(struct wire *wire, const struct rows_form *form, struct buf *block)
{
    struct buf plain = {0};
    struct wire inner = {.status = WIRE_SHORT};
    uint64_t rows = 0;
    for (unsigned i = 0; i < FRAMES_MAX && inner.status == WIRE_SHORT; i++) {
        read_frame(wire, &plain);
        if (wire->status != WIRE_OK)
            break;
        inner = wire_over(plain.data, plain.len, wire->bytes_max);
        buf_clear(block);
        rows = read_block(&inner, form, block);
    }
    if (inner.status != WIRE_OK || inner.at != plain.len)
        wire_refuse(wire, "the frames are not one block of known columns");
    buf_clear(&plain);
    return rows;
}

uint64_t client_rows_read(struct wire *wire, const struct rows_form *form, struct buf *native)
{
    struct buf block = {0};
    if (wire_number(wire) != CLIENT_DATA || wire_string(wire).len)
        wire_refuse(wire, "it has no rows for the INSERT");
    uint64_t rows = (form->is_compressed ? read_frames : read_block)(wire, form, &block);
    if (native->len + block.len > wire->bytes_max)
        wire_refuse(wire, wire_too_large);
    if (wire->status == WIRE_OK)
        wire_put_bytes(native, (struct wire_text){block.data, block.len});
    buf_clear(&block);
    return wire->status == WIRE_OK ? rows : 0;
}

uint64_t client_rows_read_all(struct wire wire, const struct rows_form *form, struct buf *native)
{
    uint64_t total = 0, rows;
    while ((rows = client_rows_read(&wire, form, native)) > 0)
        total += rows;
    return wire.status == WIRE_OK && wire.at == wire.len ? total : 0;
}
