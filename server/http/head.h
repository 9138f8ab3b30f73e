/* SPDX-License-Identifier: Apache-2.0
 *
 * The head of a request, and what it must say to be served. parser.h makes it.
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

/* Checks a head that llhttp has accepted, and fills in expect_continue, path and params. After an
 * error, head still needs http_head_clear. Errors: INVALID_REQUEST, EXPECTATION_FAILED. */
int http_head_check(struct http_head *head, struct error *error);
void http_head_clear(struct http_head *head);
/* First value of a header, or NULL. */
const char *http_head_header(const struct http_head *head, const char *name);

/* ---- target.c: the request target's path and parameters ---- */

/* Fills decoded, path and params from head->target. After INVALID_REQUEST, head still needs
 * http_head_clear. */
int http_target_decode(struct http_head *head, struct error *error);

#endif
