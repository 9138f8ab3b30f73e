/* SPDX-License-Identifier: Apache-2.0
 *
 * The numbers and strings of ClickHouse's native protocol, and the revisions that changed a packet
 * which chxad reads. Pure; any thread.
 *
 * A packet does not state its length. So a parser runs over the bytes that have arrived, and is run
 * again when there are more. Once it has run short or has failed, every read returns nothing, and
 * the parser need only look at the status at its end.
 */
#ifndef CHXA_NATIVE_WIRE_H
#define CHXA_NATIVE_WIRE_H

#include "base/buf.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum wire_revision {
    WIRE_OLDEST = 54429, /* settings are sent as text */
    WIRE_SECRET = 54441,
    WIRE_TRACE = 54442,
    WIRE_DEPTH = 54448,
    WIRE_START_TIME = 54449,
    WIRE_REPLICAS = 54453,
    WIRE_CUSTOM_COLUMNS = 54454,
    WIRE_INSERT_EVENTS = 54456,
    WIRE_ADDENDUM = 54458,
    WIRE_PARAMETERS = 54459,
    WIRE_ELAPSED = 54460,
    WIRE_TOTAL_BYTES = 54463,
    WIRE_AGGREGATED = 54469,
    WIRE_CHUNKS = 54470,
    WIRE_REPLICAS_VERSION = 54471,
    WIRE_ROLES = 54472,
    WIRE_SCRIPT_LINES = 54475,
    WIRE_TOKEN = 54476,
    WIRE_NEWEST = 54479, /* that of 25.8; newer clients and servers are held to it */
};

enum wire_status { WIRE_OK, WIRE_SHORT, WIRE_BAD };

/* Borrowed from the parser's input; not NUL-terminated. */
struct wire_text {
    const char *data;
    size_t len;
};

struct wire {
    const char *data;
    size_t len, at;
    size_t bytes_max; /* of the packet */
    enum wire_status status;
    size_t wanted;       /* WIRE_SHORT: another run is pointless with fewer bytes */
    const char *problem; /* WIRE_BAD: a static phrase, or wire_too_large */
};

extern const char wire_too_large[];

struct wire wire_over(const char *data, size_t len, size_t bytes_max);
/* Fails the parser, unless it has stopped already. */
void wire_refuse(struct wire *wire, const char *problem);

struct wire_text wire_bytes(struct wire *wire, uint64_t len);
uint8_t wire_byte(struct wire *wire);
uint32_t wire_u32(struct wire *wire);
uint64_t wire_number(struct wire *wire);
struct wire_text wire_string(struct wire *wire);
void wire_skip_numbers(struct wire *wire, size_t n);
void wire_skip_strings(struct wire *wire, size_t n);
/* Skips what a block has before its number of columns. */
void wire_skip_block_fields(struct wire *wire);
/* Skips one frame of compressed bytes, and returns how many it stands for. */
uint32_t wire_skip_frame(struct wire *wire);
/* Returns the bytes that were read since that offset. */
struct wire_text wire_since(const struct wire *wire, size_t at);

bool wire_is(struct wire_text text, const char *other);
/* Returns the text as a malloc'd string, or NULL if it has a NUL. */
char *wire_copy(struct wire_text text);

void wire_put_byte(struct buf *out, uint8_t byte);
void wire_put_u32(struct buf *out, uint32_t number);
void wire_put_number(struct buf *out, uint64_t number);
void wire_put_string(struct buf *out, struct wire_text text);
void wire_put_text(struct buf *out, const char *text);
/* Appends the bytes without a length before them. */
void wire_put_bytes(struct buf *out, struct wire_text bytes);

#endif
