/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks a request's lines before llhttp parses them: our limits, and what Debian's llhttp 8.1
 * lets pass although a proxy in front of us could read it differently. That is:
 *
 *   - a bare CR or LF, and some control characters
 *   - any two bytes in place of the CRLF after a chunk
 *   - a folded header (obs-fold), and a header without a name
 *   - extra spaces in the request line, a request line without a version, and RTSP
 *
 * Its strict build checks some of these, but also refuses UTF-8 in a URL, which curl sends as typed
 * and ClickHouse accepts. Both builds refuse a valid list of chunk extensions (";a=b;c=d"), so the
 * extensions, which nobody reads, are checked here and kept from llhttp.
 *
 * Threads: any, one at a time per object.
 */
#ifndef CHXA_HTTP_LINES_H
#define CHXA_HTTP_LINES_H

#include "base/config.h"

#include <stdbool.h>
#include <stddef.h>

#define HTTP_EXTRA_BYTES_MAX 65536u /* chunk extensions and trailer, per body */
/* 2^60 bytes. llhttp reads any number of leading zeros. */
#define HTTP_CHUNK_DIGITS_MAX 15u

enum http_line_kind {
    HTTP_LINE_REQUEST, /* or an empty line before it */
    HTTP_LINE_HEADER,
    HTTP_LINE_CHUNK_SIZE,
    HTTP_LINE_CHUNK_END, /* the empty line after a chunk's data */
    HTTP_LINE_TRAILER,
};

/* Zero-initialise for each request. */
struct http_lines {
    /* Of the current line. The caller sets it where only llhttp knows what comes next: after the
     * head, and after a chunk's size. */
    enum http_line_kind kind;
    bool cr;           /* the last byte was a CR */
    bool in_extension; /* past the chunk size */
    size_t line_bytes;
    size_t head_bytes; /* leading empty lines included */
    size_t target_bytes;
    size_t extra_bytes;
    size_t n_headers;
    unsigned spaces; /* in the request line */
    bool in_version; /* past the first byte after the second space */
};

/* Bytes that have passed. */
struct http_lines_run {
    size_t len;
    bool is_extension; /* not for llhttp */
};

/* Checks bytes up to the end of the current line, or to the start or end of its chunk extensions.
 * Sets *ret_run also after an error: INVALID_REQUEST, URI_TOO_LONG, HEADERS_TOO_LARGE. */
int http_lines_check(struct http_lines *lines, const struct config *limits, const char *data,
                     size_t len, struct http_lines_run *ret_run, struct error *error);

#endif
