/* SPDX-License-Identifier: Apache-2.0
 *
 * The text of an answer: status line, headers, the error object. Pure; any thread.
 */
#ifndef CHXA_HTTP_REPLY_H
#define CHXA_HTTP_REPLY_H

#include "base/buf.h"
#include "http/http.h"

#include <jansson.h>

struct http_reply {
    int status;
    const struct http_field *headers;
    size_t n_headers;
    const char *content_type; /* or NULL */
    int64_t body_bytes;       /* -1: unknown */
    bool chunked;             /* for an unknown length; false: send until the connection closes */
    bool keep_alive;
    uint64_t keep_alive_ms;
};

/* Appends the head. Drops entries of reply->headers that have no value or an invalid character, and
 * those that we set ourselves: Content-Length, Transfer-Encoding, Connection, Keep-Alive, Date, and
 * Content-Type if content_type is set. */
void http_reply_head(struct buf *out, const struct http_reply *reply);
/* False for a status that has no body (1xx, 204, 304). */
bool http_reply_has_body(int status);
/* {"error":{"code","message","retryable","outcome"}}, as a value or appended as a line. */
json_t *http_error_json(const struct error *error);
void http_reply_error_json(struct buf *out, const struct error *error);

#endif
