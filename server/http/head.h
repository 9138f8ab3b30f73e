/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the head of a request. No sockets and no clock in here, so that a fuzzer can drive it.
 *
 * Two passes. http_head_scan checks bytes as they arrive, refuses invalid input (bare CR or LF,
 * control characters, obs-fold, too many bytes) and finds the end. http_head_parse then splits the
 * complete head, in place, and validates it.
 *
 * Threads: any, one at a time per object.
 */
#ifndef CHXA_HTTP_HEAD_H
#define CHXA_HTTP_HEAD_H

#include "base/config.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HTTP_PARAMS_MAX 1024u /* URL parameters; more get a 400 */

/* Zero-initialise for each head. */
struct http_head_scan {
    bool done;           /* the empty line that ends the head was seen */
    bool cr;             /* the last byte was a CR */
    size_t bytes;        /* counted so far, leading empty lines included */
    size_t lines;        /* complete lines, including the request line */
    size_t line_bytes;   /* length of the current line */
    size_t target_bytes; /* length of the request target */
    unsigned spaces;     /* in the request line */
};

/* Scans the next bytes. *ret_used of them belong to the head: all, unless the head ends here. The
 * first *ret_skip of those are leading empty lines; do not pass them to http_head_parse. Errors:
 * INVALID_REQUEST, URI_TOO_LONG, HEADERS_TOO_LARGE. */
int http_head_scan(struct http_head_scan *scan, const struct config *limits, const char *data,
                   size_t len, size_t *ret_used, size_t *ret_skip, struct error *error);

/* True for a valid method or header name (RFC 9110 section 5.6.2). */
bool http_is_token(const char *text);

enum http_framing { HTTP_FRAMING_NONE, HTTP_FRAMING_LENGTH, HTTP_FRAMING_CHUNKED };

struct http_field {
    const char *name;
    const char *value;
};

struct http_head {
    char *bytes;                /* owned; the strings below point into it */
    const char *method;         /* static */
    const char *target;         /* as sent */
    struct http_field *headers; /* owned array, in order, as sent */
    size_t n_headers;
    char *decoded;             /* owned; path and parameters point into it */
    const char *path;          /* percent-decoded */
    struct http_field *params; /* owned array, in order, form-decoded */
    size_t n_params;
    unsigned minor; /* HTTP/1.minor */
    bool keep_alive;
    bool expect_continue;
    enum http_framing framing;
    uint64_t content_length; /* with HTTP_FRAMING_LENGTH, at least 1 */
};

/* Parses a string that http_head_scan found complete. Always takes ownership of bytes. Errors leave
 * *ret_head untouched: INVALID_REQUEST, EXPECTATION_FAILED. */
int http_head_parse(char *bytes, struct http_head *ret_head, struct error *error);
void http_head_clear(struct http_head *head);
/* First value of a header, or NULL. */
const char *http_head_header(const struct http_head *head, const char *name);

/* ---- target.c: the request target's path and parameters ---- */

/* Fills decoded, path and params from head->target. After INVALID_REQUEST, head still needs
 * http_head_clear. */
int http_target_decode(struct http_head *head, struct error *error);

#endif
