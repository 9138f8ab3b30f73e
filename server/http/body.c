/* SPDX-License-Identifier: Apache-2.0
 *
 * See body.h. A chunked body is made of lines, each ended by CRLF, and of data:
 *
 *   SIZE ──> DATA ──> DATA_END ──> SIZE …
 *     └──size 0──> TRAILER ──> TRAILER … ──an empty line──> done
 */
#include "http/body.h"

#include "proto/text.h"

#include <string.h>

void http_body_init(struct http_body *body, enum http_framing framing, uint64_t content_length)
{
    *body = (struct http_body){.framing = framing};
    if (framing == HTTP_FRAMING_LENGTH)
        body->remaining = content_length;
    body->done = framing == HTTP_FRAMING_NONE;
}

static bool is_control(unsigned char c)
{
    return (c < 0x20 && c != '\t') || c == 0x7f;
}

/* Consumes one digit of the size, or one byte of the extensions after it. */
static const char *chunk_size(struct http_body *body, unsigned char c)
{
    int value = chxa_hex_value((char)c);
    if (body->in_extension)
        return is_control(c) ? "a chunk extension contains a control character or a bare LF" : NULL;
    body->in_extension = c == ';' && body->digits > 0;
    if (body->in_extension)
        return NULL;
    if (value < 0)
        return "a chunk size is not hexadecimal";
    /* 15 digits are 2^60 bytes: enough, and no overflow. */
    if (++body->digits > 15)
        return "a chunk size has too many digits";
    body->remaining = body->remaining * 16 + (unsigned)value;
    return NULL;
}

static void end_line(struct http_body *body)
{
    switch (body->state) {
    case HTTP_CHUNK_SIZE:
        body->state = body->remaining ? HTTP_CHUNK_DATA : HTTP_CHUNK_TRAILER;
        body->digits = 0;
        body->in_extension = false;
        break;
    case HTTP_CHUNK_DATA_END:
        body->state = HTTP_CHUNK_SIZE;
        break;
    case HTTP_CHUNK_TRAILER:
        body->done = body->line_bytes == 0;
        break;
    case HTTP_CHUNK_DATA:
        break;
    }
    body->line_bytes = 0;
    body->cr = false;
}

static const char *chunk_byte(struct http_body *body, unsigned char c)
{
    bool trailer = body->state == HTTP_CHUNK_TRAILER;
    if (body->cr && c != '\n')
        return "a line is not ended by CRLF";
    if (body->cr) {
        end_line(body);
        return NULL;
    }
    body->cr = c == '\r';
    if (body->cr)
        return body->state == HTTP_CHUNK_SIZE && body->digits == 0 ? "a chunk size is missing"
                                                                   : NULL;
    if (body->state == HTTP_CHUNK_DATA_END)
        return "a chunk is not ended by CRLF";
    if ((trailer || body->in_extension) && ++body->extra_bytes > HTTP_EXTRA_BYTES_MAX)
        return "the chunk extensions and the trailer are too long";
    bool first = body->line_bytes++ == 0;
    if (!trailer)
        return chunk_size(body, c);
    return is_control(c) || (first && strchr(" \t:", c)) ? "a trailer is malformed" : NULL;
}

/* Consumes up to len bytes of the current chunk or body. */
static size_t take(struct http_body *body, size_t len)
{
    size_t take_bytes = len < body->remaining ? len : (size_t)body->remaining;
    body->remaining -= take_bytes;
    if (body->remaining == 0) {
        if (body->framing == HTTP_FRAMING_LENGTH)
            body->done = true;
        else
            body->state = HTTP_CHUNK_DATA_END;
    }
    return take_bytes;
}

bool http_body_next(struct http_body *body, const char *data, size_t len, size_t *ret_used,
                    const char **ret_data, size_t *ret_len, const char **ret_reason)
{
    size_t used = 0;
    size_t content = 0;
    while (used < len && !body->done && content == 0) {
        if (body->framing == HTTP_FRAMING_LENGTH || body->state == HTTP_CHUNK_DATA) {
            content = take(body, len - used);
            *ret_data = data + used;
            used += content;
            continue;
        }
        const char *reason = chunk_byte(body, (unsigned char)data[used++]);
        if (reason) {
            *ret_reason = reason;
            return false;
        }
    }
    *ret_used = used;
    *ret_len = content;
    return true;
}
