/* SPDX-License-Identifier: Apache-2.0
 *
 * Decompresses request bodies (Content-Encoding, or ClickHouse's native blocks) incrementally, in
 * bounded memory. The caller takes only as much as it has room for, so a body that expands a
 * thousandfold costs time but no memory.
 *
 * Threads: any, one at a time per object.
 */
#ifndef CHXA_CH_BODY_DECODE_H
#define CHXA_CH_BODY_DECODE_H

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>

enum body_coding {
    BODY_CLEAR,
    BODY_GZIP,    /* RFC 1952, any number of members */
    BODY_DEFLATE, /* zlib (RFC 1950) or raw deflate: clients send both under this name */
    BODY_ZSTD,    /* RFC 8878, any number of frames */
    BODY_LZ4,     /* LZ4 frame format 1.6, any number of frames */
    BODY_BR,      /* RFC 7932 */
    BODY_NATIVE,  /* ClickHouse's blocks, as with decompress=1: LZ4, ZSTD or none in each */
};

/* Parses a Content-Encoding, ignoring case. NULL, "" and "identity" are BODY_CLEAR. False for an
 * unknown coding or a list of several. */
bool body_coding_of(const char *content_encoding, enum body_coding *ret_coding);

struct body_decoder;

struct body_decoder *body_decoder_new(enum body_coding coding);
void body_decoder_free(struct body_decoder *decoder);
/* Adds input (copied). Call it only when body_decoder_take has used up the previous input. */
void body_decoder_put(struct body_decoder *decoder, const void *data, size_t len);
/* Decodes up to `room` (> 0) bytes into `to`. *ret_len 0: more input is needed.
 * UNSUPPORTED_ENCODING: the input is not valid in this coding. */
int body_decoder_take(struct body_decoder *decoder, void *to, size_t room, size_t *ret_len,
                      struct error *error);
/* Memory in use: state, windows, blocks, input. Changes with body_decoder_put and _take. */
size_t body_decoder_memory(const struct body_decoder *decoder);
/* Call this after all input is decoded. BODY_TRUNCATED: the input ends inside a frame or block; or
 * `needed` is set, the input was empty, and the coding requires at least one frame. */
int body_decoder_end(const struct body_decoder *decoder, bool needed, struct error *error);

#endif
