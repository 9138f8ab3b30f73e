/* SPDX-License-Identifier: Apache-2.0
 *
 * The framing of a request body: Content-Length or chunked, strictly (RFC 9112 section 7.1),
 * without copying a byte. Chunk extensions and trailers are checked, bounded and dropped.
 *
 * No sockets and no clock, for the fuzzer. Threads: any, one at a time per object.
 */
#ifndef CHXA_HTTP_BODY_H
#define CHXA_HTTP_BODY_H

#include "http/head.h"

#define HTTP_EXTRA_BYTES_MAX 65536u /* chunk extensions and trailer, per body */

enum http_chunk_state { HTTP_CHUNK_SIZE, HTTP_CHUNK_DATA, HTTP_CHUNK_DATA_END, HTTP_CHUNK_TRAILER };

struct http_body {
    enum http_framing framing;
    enum http_chunk_state state;
    uint64_t remaining; /* bytes left in the chunk, or of the Content-Length */
    bool cr;            /* the last byte of a line was a CR */
    bool in_extension;  /* past the chunk size */
    unsigned digits;    /* chunk size digits read so far */
    size_t line_bytes;
    size_t extra_bytes;
    bool done;
};

void http_body_init(struct http_body *body, enum http_framing framing, uint64_t content_length);

/* Consumes *ret_used bytes. The last *ret_len of them (maybe 0), at *ret_data, are content. Call
 * again with the rest until len is used up or body->done. False: the framing is broken, and
 * *ret_reason (static) says how; do not call it again. */
bool http_body_next(struct http_body *body, const char *data, size_t len, size_t *ret_used,
                    const char **ret_data, size_t *ret_len, const char **ret_reason);

#endif
