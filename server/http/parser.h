/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses one request with llhttp: its head, then the framing of its body. Content is not copied.
 * Chunk extensions and trailers are checked and dropped.
 *
 * llhttp gets a line at a time, after lines.h has checked it; head.h checks the complete head. A
 * request gets the same verdict however its bytes are cut into reads.
 *
 * No sockets and no clock in here, so that a fuzzer can drive it.
 * Threads: any, one at a time per object.
 */
#ifndef CHXA_HTTP_PARSER_H
#define CHXA_HTTP_PARSER_H

#include "base/buf.h"
#include "http/head.h"
#include "http/lines.h"

#include <llhttp.h>

enum http_stage {
    HTTP_STAGE_IDLE, /* nothing but empty lines so far */
    HTTP_STAGE_HEAD,
    HTTP_STAGE_BODY,
    HTTP_STAGE_DONE,
};

/* Zero-initialise. It must not move once it is started. */
struct http_parser {
    llhttp_t llhttp;
    struct http_lines lines;
    const struct config *limits;
    enum http_stage stage;
    struct buf text; /* of the incomplete head: the target, then names and values, each with NUL */
    size_t text_bytes; /* its memory; stays when the complete head has taken it */
    enum http_framing framing;
    uint64_t remaining; /* bytes left in the chunk, or of the Content-Length */
};

/* Begins the next request. limits must outlive the parser. */
void http_parser_start(struct http_parser *parser, const struct config *limits);
void http_parser_clear(struct http_parser *parser);

/* Consumes *ret_used bytes: all, unless the head ends here. Then the stage is BODY or DONE, and
 * *ret_head is the caller's. Do not go on after an error: INVALID_REQUEST, URI_TOO_LONG,
 * HEADERS_TOO_LARGE, EXPECTATION_FAILED. */
int http_parser_head(struct http_parser *parser, const char *data, size_t len, size_t *ret_used,
                     struct http_head *ret_head, struct error *error);

/* Consumes *ret_used bytes. The last *ret_content of them (maybe 0) are content. Call again with
 * the rest until the stage is DONE. Do not go on after INVALID_REQUEST: the framing is broken. */
int http_parser_body(struct http_parser *parser, const char *data, size_t len, size_t *ret_used,
                     size_t *ret_content, struct error *error);

#endif
