/* SPDX-License-Identifier: Apache-2.0
 *
 * See wire.h.
 */
#include "native/wire.h"

#include "base/mem.h"

#include <string.h>

#define NUMBER_BYTES_MAX 10U
#define CHECKSUM_BYTES   16U
#define FRAME_HEAD_BYTES 9U /* the method and both sizes */

const char wire_too_large[] = "it is too large";

struct wire wire_over(const char *data, size_t len, size_t bytes_max)
{
    return (struct wire){.data = data, .len = len, .bytes_max = bytes_max};
}

void wire_refuse(struct wire *wire, const char *problem)
{
    if (wire->status != WIRE_OK)
        return;
    wire->status = WIRE_BAD;
    wire->problem = problem;
}

/* ---- reading ---- */

struct wire_text wire_bytes(struct wire *wire, uint64_t len)
{
    if (len > wire->bytes_max - wire->at)
        wire_refuse(wire, wire_too_large);
    if (wire->status == WIRE_OK && len > wire->len - wire->at) {
        wire->status = WIRE_SHORT;
        wire->wanted = wire->at + len;
    }
    if (wire->status != WIRE_OK)
        return (struct wire_text){"", 0};
    wire->at += len;
    return (struct wire_text){wire->data + wire->at - len, len};
}

uint8_t wire_byte(struct wire *wire)
{
    return (uint8_t)*wire_bytes(wire, 1).data;
}

uint32_t wire_u32(struct wire *wire)
{
    uint32_t number = 0;
    for (unsigned shift = 0; shift < 32; shift += 8)
        number |= (uint32_t)wire_byte(wire) << shift;
    return wire->status == WIRE_OK ? number : 0;
}

uint64_t wire_number(struct wire *wire)
{
    uint64_t number = 0;
    for (unsigned i = 0; i < NUMBER_BYTES_MAX; i++) {
        uint8_t byte = wire_byte(wire);
        number |= (uint64_t)(byte & 0x7fU) << (7 * i);
        if (byte < 0x80)
            return wire->status == WIRE_OK ? number : 0;
    }
    wire_refuse(wire, "a number does not end");
    return 0;
}

struct wire_text wire_string(struct wire *wire)
{
    return wire_bytes(wire, wire_number(wire));
}

void wire_skip_numbers(struct wire *wire, size_t n)
{
    while (n-- > 0)
        wire_number(wire);
}

void wire_skip_strings(struct wire *wire, size_t n)
{
    while (n-- > 0)
        wire_string(wire);
}

void wire_skip_block_fields(struct wire *wire)
{
    for (uint64_t field = wire_number(wire); field; field = wire_number(wire)) {
        if (field > 2)
            wire_refuse(wire, "a block has an unknown field");
        wire_bytes(wire, field == 1 ? 1 : sizeof(int32_t));
    }
}

uint32_t wire_skip_frame(struct wire *wire)
{
    wire_bytes(wire, CHECKSUM_BYTES + 1);
    uint32_t bytes = wire_u32(wire), plain_bytes = wire_u32(wire);
    if (bytes < FRAME_HEAD_BYTES)
        wire_refuse(wire, "a compressed frame is shorter than its head");
    else
        wire_bytes(wire, bytes - FRAME_HEAD_BYTES);
    return plain_bytes;
}

struct wire_text wire_since(const struct wire *wire, size_t at)
{
    return (struct wire_text){wire->data + at, wire->at - at};
}

bool wire_is(struct wire_text text, const char *other)
{
    return text.len == strlen(other) && memcmp(text.data, other, text.len) == 0;
}

char *wire_copy(struct wire_text text)
{
    return memchr(text.data, '\0', text.len) ? NULL : mem_strndup(text.data, text.len);
}

/* ---- writing ---- */

void wire_put_byte(struct buf *out, uint8_t byte)
{
    buf_append(out, &byte, 1);
}

void wire_put_u32(struct buf *out, uint32_t number)
{
    for (unsigned shift = 0; shift < 32; shift += 8)
        wire_put_byte(out, (uint8_t)(number >> shift));
}

void wire_put_number(struct buf *out, uint64_t number)
{
    for (; number >= 0x80; number >>= 7U)
        wire_put_byte(out, (uint8_t)(number | 0x80U));
    wire_put_byte(out, (uint8_t)number);
}

void wire_put_string(struct buf *out, struct wire_text text)
{
    wire_put_number(out, text.len);
    wire_put_bytes(out, text);
}

void wire_put_text(struct buf *out, const char *text)
{
    wire_put_string(out, (struct wire_text){text, strlen(text)});
}

void wire_put_bytes(struct buf *out, struct wire_text bytes)
{
    if (bytes.len)
        buf_append(out, bytes.data, bytes.len);
}
